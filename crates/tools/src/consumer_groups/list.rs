//! `kafka-consumer-groups --list`.

use ottla_client::Admin;
use ottla_client::admin::ListedGroup;

use super::Options;
use crate::group_actions::chosen;
use crate::groups::capital;
use crate::text::{listed, padded, print};

/// States of groups, as brokers name them.
const STATES: [&str; 7] =
    ["PreparingRebalance", "CompletingRebalance", "Stable", "Dead", "Empty", "Assigning", "Reconciling"];
/// Types of groups of consumers.
const TYPES: [&str; 2] = ["Consumer", "Classic"];

/// Groups of consumers, of the classic and the consumer protocol.
pub(super) async fn consumer_groups(admin: &Admin) -> anyhow::Result<Vec<ListedGroup>> {
    let mut groups = listed(admin.group_listing().await?);
    groups.retain(|group| ["consumer", ""].contains(&group.protocol_type.as_str()));
    Ok(groups)
}

pub(super) async fn run(options: &Options, admin: &Admin) -> anyhow::Result<()> {
    let states = chosen(options.state.as_deref(), &STATES, "state")?;
    let types = chosen(options.r#type.as_deref(), &TYPES, "types")?;
    let mut groups = consumer_groups(admin).await?;
    let is_in =
        |list: &[String], value: &str| list.is_empty() || list.iter().any(|item| item.eq_ignore_ascii_case(value));
    groups.retain(|group| is_in(&states, &group.state) && is_in(&types, &group.group_type));
    if options.state.is_none() && options.r#type.is_none() {
        return print(&groups.iter().map(|group| format!("{}\n", group.id)).collect::<String>());
    }
    let width = groups.iter().map(|group| group.id.chars().count().max(15)).max().unwrap_or(15) + 10;
    let line = |id: &str, group_type: &str, state: &str| {
        let mut cells = vec![id];
        cells.extend(options.r#type.as_ref().map(|_| group_type));
        cells.extend(options.state.as_ref().map(|_| state));
        format!("{}\n", padded(&cells, &[width, 20, 20]))
    };
    let mut text = line("GROUP", "TYPE", "STATE");
    for group in &groups {
        let state = if group.state.is_empty() { "Unknown" } else { &group.state };
        text += &line(&group.id, &capital(&group.group_type), state);
    }
    print(&text)
}
