//! `ottla group reset-offsets`.

use std::process::ExitCode;

use clap::Args;
use ottla_admin::offsets::Moved;
use serde_json::{Value, json};

use crate::cli::connect::ConnectArgs;
use crate::cli::preview::{Previewed, call_of};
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
    /// Reset to the first record at or after this time: a UTC date such as 2026-01-31T12:30, or Unix time
    #[arg(long, value_name = "TIME", value_parser = units::timestamp)]
    to_timestamp: Option<i64>,
    /// Shift forward by N records, or backward if N is negative; from the log start if nothing is committed
    #[arg(long, value_name = "N", allow_hyphen_values = true)]
    shift_by: Option<i64>,
}

impl Target {
    /// The arguments of the action for the position that the flag names.
    fn arguments(&self) -> Value {
        match (self.to_offset, self.shift_by, self.to_timestamp) {
            (Some(offset), ..) => json!({ "to": "offset", "offset": offset.max(0) }),
            (_, Some(by), _) => json!({ "to": "shift", "shift": by }),
            (.., Some(ms)) => json!({ "to": "time", "time": ottla_admin::date_time::Utc(ms).to_string() }),
            _ if self.to_latest => json!({ "to": "latest" }),
            _ => json!({ "to": "earliest" }),
        }
    }
}

pub(super) async fn run(args: ResetOffsetsArgs) -> anyhow::Result<ExitCode> {
    let admin = args.connect.admin().await?;
    let mut given = args.target.arguments();
    (given["group"], given["topics"]) = (json!(args.group), json!(args.topics));
    let (action, scope, arguments) = call_of(&admin, "reset_group_offsets", &given)?;
    let previewed = Previewed::of(action, &scope, &arguments).await?;
    let moves: Vec<Moved> = serde_json::from_value(previewed.0["moves"].clone())?;
    let table = || {
        let mut table = Table::new(&["TOPIC", "PARTITION", "FROM", "TO"]).titled(format!("group {}", args.group));
        for m in &moves {
            let from = m.from.map_or_else(|| "-".to_owned(), |n| n.to_string());
            table.row([m.topic.clone(), m.partition.to_string(), from, m.to.to_string()]);
        }
        table
    };
    if args.execute && !args.yes && output::is_typed() {
        let question = format!("{}{}Reset the offsets?", table().render(false), previewed.summary());
        args.connect.confirm(&question, false)?;
    } else {
        previewed.summary().lines().for_each(output::note);
    }
    if args.execute {
        action.call(scope, previewed.confirmed(action, &arguments)?).await?;
    }
    args.output.show(&moves, || vec![table()])?;
    if !args.execute {
        output::note("nothing was changed; add --execute to apply the new offsets");
    }
    Ok(ExitCode::SUCCESS)
}
