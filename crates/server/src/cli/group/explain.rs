//! `ottla group explain`.

use std::process::ExitCode;

use clap::Args;
use ottla_admin::date_time::Utc;
use ottla_admin::explain::group::{Explained, of, owned, summary};

use crate::cli::connect::ConnectArgs;
use crate::output::{OutputArgs, Table, one_line};

/// Flags of `explain`.
#[derive(Debug, Args)]
pub(crate) struct ExplainArgs {
    /// Group ID
    #[arg(value_name = "GROUP")]
    group: String,
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    output: OutputArgs,
}

pub(super) async fn run(args: ExplainArgs) -> anyhow::Result<ExitCode> {
    let admin = args.connect.admin().await?;
    let explained = of(&admin, &args.group).await?;
    args.output.show(&explained, || tables(&explained))?;
    Ok(ExitCode::SUCCESS)
}

fn tables(group: &Explained) -> Vec<Table> {
    let age = |ms: Option<i64>| ms.map_or_else(|| "-".to_owned(), |ms| (ms / 1000).to_string());
    let mut members = Table::new(&["MEMBER", "CLIENT", "HOST", "OWNS", "LAG", "SECONDS BEHIND"]).titled(summary(group));
    for m in &group.members {
        let id = m
            .instance_id
            .as_ref()
            .map_or_else(|| m.member_id.clone(), |name| format!("{} (static {name})", m.member_id));
        let owns = if m.partitions.is_empty() { "-".to_owned() } else { owned(&m.partitions) };
        let lag = format!("{}{}", if m.is_lag_partial { "at least " } else { "" }, m.lag);
        members.row([id, m.client_id.clone(), m.host.clone(), owns, lag, age(m.lag_ms)]);
    }
    let told = group.explanation.iter().map(|sentence| Table::new(&[]).titled(one_line(sentence)));
    let mut rebalances = Table::new(&["REBALANCE", "TOOK MS", "REASON"]);
    for one in &group.rebalances {
        let took = one.duration_ms.map_or_else(|| "running".to_owned(), |ms| ms.to_string());
        rebalances.row([Utc(one.started_ms).to_string(), took, one_line(&one.reason)]);
    }
    let rebalances = (!group.rebalances.is_empty()).then_some(rebalances);
    std::iter::once(members).chain(rebalances).chain(told).collect()
}
