//! `ottla group reset-offsets`.

use std::process::ExitCode;

use clap::Args;
use ottla_admin::explain::delay::group_purpose;
use ottla_admin::offsets::{Plan, Position};

use crate::cli::connect::ConnectArgs;
use crate::cli::units;
use crate::output::{self, OutputArgs, Table};

/// Flags of `reset-offsets`.
#[derive(Debug, Args)]
pub(crate) struct ResetOffsetsArgs {
    /// Group ID
    group: String,
    /// A topic, or topic:partition; repeatable [default: all topics with committed offsets]
    #[arg(long = "topic", short = 't', value_name = "TOPIC[:PARTITION]")]
    topics: Vec<String>,
    #[command(flatten)]
    target: Target,
    /// Apply the new offsets instead of only showing them
    #[arg(long)]
    execute: bool,
    /// Skip the confirmation
    #[arg(long, short = 'y')]
    yes: bool,
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    output: OutputArgs,
}

/// New position.
#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
struct Target {
    /// Reset to the earliest offset
    #[arg(long)]
    to_earliest: bool,
    /// Reset to the latest offset
    #[arg(long)]
    to_latest: bool,
    /// Reset to this offset
    #[arg(long, value_name = "OFFSET")]
    to_offset: Option<i64>,
    /// Reset to the first record at or after this time: Unix time in milliseconds or a UTC date, such as 2026-01-31
    #[arg(long, value_name = "TIME", value_parser = units::timestamp)]
    to_timestamp: Option<i64>,
    /// Shift forward by N records, or backward if N is negative; from the log start if nothing is committed
    #[arg(long, value_name = "N", allow_hyphen_values = true)]
    shift_by: Option<i64>,
}

impl Target {
    /// The position that the flag names.
    fn position(&self) -> Position {
        match (self.to_offset, self.shift_by, self.to_timestamp) {
            (Some(offset), ..) => Position::Offset(offset),
            (_, Some(by), _) => Position::Shift(by),
            (.., Some(ms)) => Position::Time(ms),
            _ if self.to_latest => Position::Latest,
            _ => Position::Earliest,
        }
    }
}

pub(super) async fn run(args: ResetOffsetsArgs) -> anyhow::Result<ExitCode> {
    let admin = args.connect.admin().await?;
    let plan = Plan::new(&admin, &args.group, &args.topics, args.target.position()).await?;
    if let Some(purpose) = group_purpose(&args.group) {
        output::note(&purpose);
    }
    if let Some(warning) = plan.warning(args.target.position()) {
        output::note(&format!("warning: {warning}"));
    }
    if args.execute {
        let partitions = units::count(plan.moves.len(), "partition");
        args.connect.confirm(&format!("Reset the offsets of group {} in {partitions}?", args.group), args.yes)?;
        plan.execute(&admin, &args.group).await?;
    }
    args.output.show(&plan.moves, || {
        let mut table = Table::new(&["TOPIC", "PARTITION", "FROM", "TO"]).titled(format!("group {}", args.group));
        for m in &plan.moves {
            let from = m.from.map_or_else(|| "-".to_owned(), |n| n.to_string());
            table.row([m.topic.clone(), m.partition.to_string(), from, m.to.to_string()]);
        }
        vec![table]
    })?;
    if !args.execute {
        output::note("nothing was changed; add --execute to apply the new offsets");
    }
    Ok(ExitCode::SUCCESS)
}
