//! `ottla group describe`: members, their partitions, and the lag.

use std::process::ExitCode;

use clap::Args;
use ottla_admin::report::{self, Group};
use serde::Serialize;

use crate::cli::connect::ConnectArgs;
use crate::cli::units::count;
use crate::output::{OutputArgs, Table};

/// Flags of `describe`.
#[derive(Debug, Args)]
pub(crate) struct DescribeArgs {
    /// Groups
    #[arg(required = true, value_name = "GROUP")]
    groups: Vec<String>,
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Serialize)]
struct Described {
    #[serde(flatten)]
    group: Group,
    is_lag_partial: bool,
}

pub(super) async fn run(args: DescribeArgs) -> anyhow::Result<ExitCode> {
    let admin = args.connect.admin().await?;
    let mut described = Vec::new();
    let mut first_error = None;
    for group in &args.groups {
        match report::group(&admin, group).await {
            Ok(found) => described.push(Described { is_lag_partial: found.is_lag_partial(), group: found }),
            Err(error) => drop(first_error.get_or_insert(error)),
        }
    }
    if !described.is_empty() {
        args.output.show(&described, || described.iter().map(|d| table(&d.group)).collect())?;
    }
    first_error.map_or(Ok(ExitCode::SUCCESS), |error| Err(error.into()))
}

fn table(d: &Group) -> Table {
    let assignor = if d.assignor.is_empty() { String::new() } else { format!(", assignor {}", d.assignor) };
    let lag = match d.unavailable_partitions().len() {
        0 if d.is_lag_partial() => format!("at least {} (excluding partitions without a commit)", d.total_lag),
        0 => d.total_lag.to_string(),
        n => format!("at least {} ({} unavailable)", d.total_lag, count(n, "partition")),
    };
    let title = format!("group {}, {}, {}{assignor}, lag {lag}", d.group, d.state, count(d.members, "member"));
    let head = ["TOPIC", "PARTITION", "COMMITTED", "END", "LAG", "MEMBER", "HOST", "CLIENT"];
    let mut table = Table::new(&head).titled(title);
    let number = |n: Option<i64>| n.map_or_else(|| "-".to_owned(), |n| n.to_string());
    let text = |s: &Option<String>| s.clone().unwrap_or("-".to_owned());
    for p in &d.partitions {
        let offsets = [number(p.committed_offset), number(p.end_offset), number(p.lag)];
        let place = [p.topic.clone(), p.partition.to_string()];
        table.row(place.into_iter().chain(offsets).chain([text(&p.member_id), text(&p.host), text(&p.client_id)]));
    }
    table
}
