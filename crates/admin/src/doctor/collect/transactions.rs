//! Searches for hanging transactions.

use std::sync::Arc;
use std::time::Duration;

use ottla_client::Admin;
use ottla_client::cluster::TopicView;
use ottla_env::time;

use super::Collected;
use crate::doctor::finding::named;
use crate::transactions::find_in;

const TIMEOUT: Duration = Duration::from_secs(5);
const WHAT: &str = "hanging transactions";

/// Adds the hanging transactions of the topics to the facts.
pub async fn read(admin: &Admin, topics: Vec<Arc<TopicView>>, collected: &mut Collected) {
    let Ok(outcome) = time::timeout(TIMEOUT, Box::pin(find_in(admin, topics, false))).await else {
        collected.not_checked.push(format!("{WHAT}: no result within {TIMEOUT:?}; run `ottla txn explain`"));
        return;
    };
    let Some(search) = collected.note(WHAT, outcome) else { return };
    if let Some(error) = search.not_checked.values().next() {
        let topics: Vec<String> = search.not_checked.keys().cloned().collect();
        collected.not_checked.push(format!("{WHAT} in {}: {error}", named(&topics)));
    }
    let mut recent = Vec::new();
    for found in search.open {
        if found.is_abandoned(time::wall_clock_ms()) {
            collected.facts.hanging_transactions.push((found.tp, found.first_offset));
        } else if found.is_hanging() {
            recent.push(found.tp.to_string());
        }
    }
    if !recent.is_empty() {
        let why = "no coordinator lists the producer for this user, but it may still be running";
        collected.not_checked.push(format!("{WHAT} in {}: {why}", named(&recent)));
    }
}
