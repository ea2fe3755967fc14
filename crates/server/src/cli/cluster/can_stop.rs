//! `ottla cluster can-stop`.

use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use ottla_admin::restart::{self, Question};
use ottla_admin::units::period;

use crate::cli::connect::{self, ConnectArgs};
use crate::exit;
use crate::output::{self, OutputArgs, Table};

/// A broker that is starting accepts connections long before it responds.
pub(in crate::cli) const TIMEOUTS: [(&str, &str); 2] =
    [("socket.connection.setup.timeout.ms", "5000"), ("default.api.timeout.ms", "15000")];

/// Flags of `can-stop`.
#[derive(Debug, Args)]
pub(crate) struct CanStopArgs {
    /// Node ID of a broker or controller
    node: i32,
    /// Wait until the node may stop, for at most this time
    #[arg(long, value_name = "DURATION", num_args = 0..=1, default_missing_value = "30m", value_parser = period)]
    wait: Option<i64>,
    /// Accept that partitions with too few replicas, or a quorum of one or two voters, are unavailable meanwhile
    #[arg(long)]
    allow_downtime: bool,
    /// Require the other nodes to be healthy even if this one is down, because they are restarted after it
    #[arg(long)]
    rolling: bool,
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    output: OutputArgs,
}

pub(super) async fn run(args: CanStopArgs) -> anyhow::Result<ExitCode> {
    let (admin, node) = (connect::lazy(args.connect.endpoints(&TIMEOUTS, &[])?.kafka)?, args.node);
    let question = Question { node: Some(node), allows_downtime: args.allow_downtime, is_rolling: args.rolling };
    // A negative period means no limit.
    let patience = u64::try_from(args.wait.unwrap_or(0)).map_or(Duration::MAX, Duration::from_millis);
    let decision = restart::check(&admin, question, patience, |why| output::note(&format!("waiting: {why}"))).await?;
    args.output.show(&decision, || {
        let mut lines =
            vec![format!("node {node} {}", if decision.may_stop { "may stop" } else { "may not stop now" })];
        lines.extend(decision.obstacles.iter().chain(&decision.downtime).map(|reason| format!("  {reason}")));
        vec![Table::new(&[]).titled(lines.join("\n"))]
    })?;
    if !decision.may_stop && decision.obstacles.is_empty() {
        output::note("add replicas or voters, or accept this with --allow-downtime");
    }
    Ok(ExitCode::from(if decision.may_stop { exit::DONE } else { exit::SERIOUS }))
}
