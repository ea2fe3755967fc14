//! `CREATE OR REPLACE MATERIALIZED VIEW`. Each step is a record of the command topic, so any server can continue it.
//!
//! ```text
//!              old query       new query         readers
//!   building   writes topic    writes staging    topic
//!   switching  stopped         stopped           staging; the topic receives the difference
//!   finished   deleted         writes topic      topic
//! ```

mod difference;
mod rules;
mod start;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_env::diagnostic::Diagnostic;
use ottla_env::task;
use ottla_env::time::{self, Instant};
use ottla_streams::BoxError;

use super::command::{Command, CommandId};
use super::discovery;
use super::engine::Engine;
use super::fault::Fault;
use super::metastore::{Metastore, PersistentQuery};
use super::reports::VIEW_CATCHING_UP;
use crate::catalog::schema::quoted;
pub(super) use rules::{Replacement, Step};
pub(super) use start::{check_current, create_staging_topic};

/// How long the statement waits for the switch.
const STATEMENT_TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The pause after a failed step is as long as that step, within these limits.
const MIN_RETRY_PAUSE: Duration = Duration::from_secs(2);
const MAX_RETRY_PAUSE: Duration = Duration::from_secs(30);
/// How long the staging topic remains for the scans that have begun during the switch.
const STAGING_RETENTION: Duration = Duration::from_secs(60);

impl Engine {
    /// Runs a task for each replacement of the service. Returns when the journal has stopped.
    pub(super) async fn replace_views(self: &Arc<Self>) {
        let (mut journal, mut tasks) = (self.journal.clone(), BTreeMap::new());
        loop {
            let state = journal.state();
            tasks.retain(|id, _| state.queries.get(id).is_some_and(|query| query.is_staged()));
            for (id, _) in state.queries.iter().filter(|(_, query)| query.is_staged()) {
                let start =
                    || task::spawn("view replacement", Arc::clone(self).replace_view(id.clone())).abort_on_drop();
                tasks.entry(id.clone()).or_insert_with(start);
            }
            let Some(_) = journal.changed().await else { return };
        }
    }

    async fn replace_view(self: Arc<Self>, id: String) {
        while let Some(query) = self.journal.state().queries.get(&id).cloned() {
            if self.journal.is_read() {
                Box::pin(self.advance(&query)).await;
            }
            time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Deletes the staging topics of finished replacements. Returns when the journal has stopped.
    pub(super) async fn delete_staging_topics(&self) {
        let (mut journal, mut deleted) = (self.journal.clone(), BTreeSet::new());
        loop {
            let state = journal.state();
            let finished = state.queries.values().filter(|query| query.replacement.is_some() && !query.is_staged());
            let finished = BTreeSet::from_iter(finished.map(|query| query.staging_topic()));
            let remaining = Vec::from_iter(&finished - &deleted);
            if remaining.is_empty() {
                let Some(_) = journal.changed().await else { return };
                continue;
            }
            time::sleep(STAGING_RETENTION).await;
            if self.delete_topics(&remaining).await.is_ok() {
                deleted = finished;
            }
        }
    }

    /// Whether this server writes the differences: the first of the service. Two that assume so only delay each other.
    async fn leads_replacements(&self) -> bool {
        let servers = discovery::servers(&self.config.service_id, &self.admin).await.unwrap_or_default();
        servers.first().is_none_or(|first| *first == self.config.host())
    }

    /// Takes the next step of a replacement if it is ready for it.
    async fn advance(self: &Arc<Self>, query: &PersistentQuery) {
        let (id, began) = (query.plan.id.clone(), Instant::now());
        let step = async {
            let step = match &query.replacement {
                // The first wait can end with a position that was current some seconds ago.
                Some(Replacement::Building { .. })
                    if self.has_caught_up(query).await && self.has_caught_up(query).await =>
                {
                    Step::Switch { query: id.clone() }
                }
                Some(Replacement::Switching { replaced })
                    if self.leads_replacements().await
                        && self.has_no_members(&replaced.application).await?
                        && self.has_no_members(&query.application()).await? =>
                {
                    Step::Finish { query: id.clone(), ends: Box::pin(self.write_difference(query)).await? }
                }
                _ => return Ok(()),
            };
            let view = query.plan.entry.as_ref().and_then(|entry| entry.sink.as_deref()).unwrap_or_default();
            let (key, command) = (CommandId(format!("table/{}/replace", quoted(view))), Command::of_step(step.clone()));
            let check = move |state: &Metastore| state.clone().advance(&step).map(drop).map_err(Fault::from);
            Ok::<_, BoxError>(self.write_command(&key, command, Arc::new(check)).await?)
        };
        let Err(error) = step.await.map_err(|error| error.to_string()) else { return };
        // Another server may have taken the step.
        if !self.journal.state().queries.get(&id).is_some_and(|now| std::ptr::eq(&**now, query)) {
            return;
        }
        tracing::warn!(query = id, error, "cannot continue the replacement of a view; retrying");
        self.queries.get(&id).into_iter().for_each(|running| *running.switch_error.lock() = Some(error.clone()));
        time::sleep(began.elapsed().clamp(MIN_RETRY_PAUSE, MAX_RETRY_PAUSE)).await;
    }

    /// Waits for the replacement with this query, so that the next statement sees the new result of a small view.
    pub(super) async fn await_replacement(&self, id: &str) -> Result<Option<Diagnostic>, Fault> {
        let began = Instant::now();
        let has_failed = || self.queries.get(id).is_some_and(|running| running.status() == "ERROR");
        let canceled = || Fault::server(format!("The replacement was canceled, because its query {id} has ended"));
        while self.journal.state().queries.get(id).ok_or_else(canceled)?.is_staged() {
            if began.elapsed() >= STATEMENT_TIMEOUT || has_failed() {
                let message = format!("The view keeps its previous result until {id} has caught up");
                let remedy = format!("SHOW QUERIES shows its progress and errors, and TERMINATE {id}; cancels it");
                return Ok(Some(Diagnostic::warning(VIEW_CATCHING_UP, id, message).with_remedy(remedy)));
            }
            time::sleep(POLL_INTERVAL).await;
        }
        Ok(None)
    }
}
