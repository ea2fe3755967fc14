//! `ottla cluster describe --events`: the events of the nodes.

use std::path::Path;
use std::process::ExitCode;

use anyhow::Context as _;
use ottla_admin::report::{self, ClusterEvent};
use ottla_controller::timeline;
use ottla_tools::date_time::Utc;

use crate::cli::connect::ConnectArgs;
use crate::output::{OutputArgs, Table};

/// Number of the last events in the table. JSON and YAML have all events.
const SHOWN_MAX: usize = 50;

/// Shows the timeline from the brokers, or from a directory with a metadata log.
pub(super) async fn run(
    connect: &ConnectArgs,
    metadata_log: Option<&Path>,
    output: &OutputArgs,
) -> anyhow::Result<ExitCode> {
    let events = match metadata_log {
        Some(dir) => read(dir)?,
        None => {
            let admin = connect.admin().await?;
            report::events(&admin).await?.context(
                "no broker in this cluster provides an event history; read the metadata log of a node with --metadata-log DIR",
            )?
        }
    };
    output.show(&events, || tables(&events))?;
    if let Some(missing) = events.first().and_then(|event| event.not_checked.as_deref()) {
        crate::output::note(missing);
    }
    Ok(ExitCode::SUCCESS)
}

fn read(dir: &Path) -> anyhow::Result<Vec<ClusterEvent>> {
    let events = timeline::read_directory(dir).with_context(|| format!("cannot read {}", dir.display()))?;
    Ok(serde_json::from_value(serde_json::to_value(events)?)?)
}

fn tables(events: &[ClusterEvent]) -> Vec<Table> {
    let earlier = events.len().saturating_sub(SHOWN_MAX);
    let mut table = Table::new(&["TIME", "EVENT", "NOTICED", "NEW LEADERS", "KNOWN AFTER"]);
    for event in events.iter().skip(earlier) {
        table.row([Utc(event.time_ms).to_string(), told(event), noticed(event), leaders(event), known(event)]);
    }
    match earlier {
        0 => vec![table],
        _ => vec![
            table.titled(format!("showing the last {SHOWN_MAX} events; use -o json to include {earlier} earlier ones")),
        ],
    }
}

fn told(event: &ClusterEvent) -> String {
    let node = event.node.unwrap_or(-1);
    match event.change.as_str() {
        "controller_elected" => format!("controller {node} elected in epoch {}", event.epoch),
        "controller_started" => format!("controller {node} started"),
        "broker_started" => format!("broker {node} started"),
        "broker_active" => format!("broker {node} active"),
        "broker_stopping" => format!("broker {node} shutting down"),
        "broker_fenced" => format!("broker {node} fenced"),
        "broker_removed" => format!("broker {node} unregistered"),
        "leaders_elected" => "partition leaders elected".to_owned(),
        other => other.replace('_', " "),
    }
}

fn noticed(event: &ClusterEvent) -> String {
    match (&event.cause, event.controller) {
        (Some(cause), Some(controller)) => format!("controller {controller}: {cause}"),
        (Some(cause), None) => cause.clone(),
        (None, _) if matches!(event.change.as_str(), "broker_fenced" | "controller_elected") => {
            "cause unknown".to_owned()
        }
        (None, _) => "-".to_owned(),
    }
}

/// Brokers with the number of partitions that they lead after the event.
fn leaders(event: &ClusterEvent) -> String {
    let count = |(broker, partitions): (&i32, &u32)| format!("{broker}: {partitions}");
    let mut told: Vec<String> = event.leaders.iter().map(count).collect();
    if event.leaderless > 0 {
        told.push(format!("none: {}", event.leaderless));
    }
    or_dash(&told)
}

/// Brokers with the time until they had applied the event.
fn known(event: &ClusterEvent) -> String {
    let after = |(broker, ms): (&i32, &i64)| format!("{broker}: {ms} ms");
    or_dash(&event.known.iter().map(after).collect::<Vec<_>>())
}

fn or_dash(parts: &[String]) -> String {
    if parts.is_empty() { "-".to_owned() } else { parts.join(", ") }
}
