//! `ottla cluster reassign`.

use std::process::ExitCode;

use clap::Args;
use ottla_balance::{hidden_topics, reassign};

use super::moves::{self, MoveArgs};
use crate::cli::connect::ConnectArgs;
use crate::output::{self, OutputArgs};

/// Flags of `reassign`.
#[derive(Debug, Args)]
pub(crate) struct ReassignArgs {
    /// Topics [default: all]
    topics: Vec<String>,
    /// Brokers to place replicas on [default: all active brokers that are not cordoned]
    #[arg(long, value_delimiter = ',', value_name = "ID,…")]
    brokers: Vec<i32>,
    /// New replication factor
    #[arg(long, short = 'r')]
    replication_factor: Option<u16>,
    #[command(flatten)]
    moving: MoveArgs,
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    output: OutputArgs,
}

pub(super) async fn run(args: ReassignArgs) -> anyhow::Result<ExitCode> {
    let admin = args.connect.admin().await?;
    let factor = args.replication_factor.map(usize::from);
    let proposal = reassign::propose(&admin, &args.topics, &args.brokers, factor).await?;
    if let Some(hidden) = hidden_topics::summary(&proposal.layout.hidden) {
        output::note(&format!("warning: the plan omits {hidden}"));
    }
    args.moving.confirm_removals(&args.connect, &admin, &proposal.moves).await?;
    moves::run(&admin, proposal.moves, &proposal.layout, &args.moving, &args.output).await
}
