//! `ottla audit`: searches the audit log of a cluster.

pub(super) mod forward;

use std::process::ExitCode;

use clap::Args;
use ottla_actions::catalog::search_audit_log;
use ottla_audit::{DEFAULT_LIMIT, Event, MAX_LIMIT, Report};
use ottla_env::time;
use ottla_tools::date_time::Utc;
use serde_json::{Value, json};

use super::connect::ConnectArgs;
use super::units;
use crate::output::{OutputArgs, Table, note};

/// Characters of the details that the table shows.
const MAX_DETAILS: usize = 120;

/// Arguments of `ottla audit`.
#[derive(Debug, Args)]
pub(crate) struct AuditArgs {
    /// Name of a topic, group, user, subject, connector or other resource, or a prefix followed by `*`
    #[arg(value_name = "RESOURCE")]
    resource: Option<String>,
    /// Only events of this principal, such as `alice` or `User:alice`
    #[arg(long, value_name = "PRINCIPAL")]
    user: Option<String>,
    /// Only operations whose name contains this text, such as `delete`
    #[arg(long, value_name = "TEXT")]
    operation: Option<String>,
    /// Kind of event
    #[arg(long, default_value = "change", value_parser = ["change", "login", "denial", "access", "gap", "all"])]
    kind: String,
    /// Only events with this outcome
    #[arg(long, value_parser = ["success", "partial", "denied", "failed", "unknown"])]
    outcome: Option<String>,
    /// Earliest time: an age such as `2h` or `7d`, a UTC date such as `2026-01-31T12:30`, or Unix time
    #[arg(long, value_name = "TIME", value_parser = time_or_age)]
    since: Option<i64>,
    /// Latest time, in the same forms
    #[arg(long, value_name = "TIME", value_parser = time_or_age)]
    until: Option<i64>,
    /// Maximum number of events; the newest are shown
    #[arg(long, value_name = "N", default_value_t = DEFAULT_LIMIT as u64, value_parser = clap::value_parser!(u64).range(1..=MAX_LIMIT as u64))]
    limit: u64,
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    output: OutputArgs,
}

fn time_or_age(text: &str) -> Result<i64, String> {
    let age = || units::period(text).map(|ms| time::wall_clock_ms().saturating_sub(ms));
    units::timestamp(text).or_else(|expected| age().map_err(|_| format!("{expected}, or an age such as 2h")))
}

pub(super) async fn run(args: AuditArgs) -> anyhow::Result<ExitCode> {
    crate::output::time_range(args.since, args.until);
    let conditions = json!({
        "resource": args.resource, "principal": args.user, "operation": args.operation, "kind": args.kind,
        "outcome": args.outcome, "since_ms": args.since, "until_ms": args.until, "limit": args.limit,
    });
    let admin = args.connect.admin().await?;
    let report = search_audit_log(&admin, conditions).await?;
    args.output.show(&report, || vec![table(&report)])?;
    if report.truncated {
        note("more events match: raise --limit, or set --until to see older ones");
    }
    for warning in &report.warnings {
        let until = warning.until_ms.map(|ms| format!(" (up to {})", Utc(ms))).unwrap_or_default();
        note(&format!("warning: node {}: {}{until}", warning.node, warning.message));
    }
    let missing: Vec<String> =
        report.unavailable.iter().map(|node| format!("node {}: {}", node.node, node.message)).collect();
    anyhow::ensure!(missing.is_empty(), "the result may be incomplete: {}", missing.join("; "));
    Ok(ExitCode::SUCCESS)
}

fn table(report: &Report) -> Table {
    let mut table =
        Table::new(&["TIME", "PRINCIPAL", "ADDRESS", "SERVER", "OPERATION", "RESOURCE", "OUTCOME", "DETAILS"]);
    for event in &report.events {
        let cells = [
            Utc(event.time_ms).to_string(),
            event.principal.clone(),
            event.address.map(|address| address.to_string()).unwrap_or_default(),
            match (&event.reported_by, event.node) {
                (Some(sender), _) => format!("{} (reported by {sender})", event.server),
                (None, Some(node)) => format!("{} {node}", event.server),
                (None, None) => event.server.clone(),
            },
            event.action.operation.clone(),
            format!("{}:{}", event.action.resource_type, event.action.resource).trim_matches(':').to_owned(),
            plain(&json!(event.outcome)),
            details(event),
        ];
        // A line break or a change of direction in a name must not imitate another event.
        table.row(cells.map(|cell| if cell.is_empty() { "-".to_owned() } else { cell.replace(changes_layout, " ") }));
    }
    table
}

fn plain(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

fn details(event: &Event) -> String {
    let mut parts = Vec::from_iter((event.count > 1).then(|| format!("{} times", event.count)));
    parts.extend(event.error.clone());
    match &event.action.details {
        Value::Null => {}
        Value::Object(fields) => parts.extend(fields.iter().map(|(name, value)| format!("{name}={}", plain(value)))),
        other => parts.push(plain(other)),
    }
    let text = parts.join(", ");
    text.char_indices().nth(MAX_DETAILS).map_or_else(|| text.clone(), |(end, _)| format!("{}…", &text[..end]))
}

/// Whether a character starts a row or column, or changes the direction of text.
fn changes_layout(c: char) -> bool {
    matches!(c, '\n' | '\t' | '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}
