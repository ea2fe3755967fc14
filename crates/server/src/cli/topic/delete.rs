//! `ottla topic delete`.

use std::process::ExitCode;

use clap::Args;
use ottla_admin::topics::is_internal;
use ottla_client::Admin;
use ottla_protocol::ErrorCode;
use serde::Serialize;
use serde_json::json;

use crate::cli::connect::ConnectArgs;
use crate::cli::preview::confirm_each;
use crate::output::{OutputArgs, is_interactive};

/// Flags of `delete`.
#[derive(Debug, Args)]
pub(crate) struct DeleteArgs {
    /// Topic names
    #[arg(required = true, value_name = "TOPIC")]
    topics: Vec<String>,
    /// Do not fail if a topic does not exist
    #[arg(long)]
    if_exists: bool,
    /// Delete without asking for confirmation; required for internal topics if there is no terminal
    #[arg(long, short = 'y')]
    yes: bool,
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Serialize)]
struct Deleted {
    name: String,
    deleted: bool,
}

/// Asks at a terminal. Without one, internal topics are refused: the brokers store their own state in them.
async fn ask(connect: &ConnectArgs, admin: &Admin, topics: &[String]) -> anyhow::Result<()> {
    let known = admin.describe_topics(topics).await?;
    let internal: Vec<&str> = known.iter().filter(|topic| is_internal(topic)).map(|topic| &*topic.name).collect();
    let others = topics.iter().filter(|topic| !internal.contains(&topic.as_str()));
    let others = Vec::from_iter(others.map(|topic| json!({ "topic": topic })));
    let internal = internal.join(", ");
    anyhow::ensure!(
        internal.is_empty() || is_interactive(),
        "{internal}: internal topics store the committed offsets of all groups, transaction state or the locations of remote segments; add -y to delete them"
    );
    if !is_interactive() {
        return Ok(());
    }
    let loss = if internal.is_empty() { "" } else { ", and the state of all groups, transactions or remote segments" };
    let question = format!("Delete {} and all records{loss}?", topics.join(", "));
    confirm_each(connect, admin, "delete_topic", others, &question).await
}

pub(super) async fn run(args: DeleteArgs) -> anyhow::Result<ExitCode> {
    let admin = args.connect.admin().await?;
    if !args.yes {
        ask(&args.connect, &admin, &args.topics).await?;
    }
    let mut first_error = None;
    for (name, outcome) in admin.delete_topics(&args.topics).await? {
        match outcome {
            Ok(()) => {
                let sentence = format!("deleted topic {name}");
                args.output.done(&Deleted { name, deleted: true }, &sentence)?;
            }
            Err(e) if args.if_exists && e.code() == Some(ErrorCode::UnknownTopicOrPartition) => {
                let sentence = format!("topic {name} does not exist");
                args.output.done(&Deleted { name, deleted: false }, &sentence)?;
            }
            Err(e) => drop(first_error.get_or_insert(e)),
        }
    }
    match first_error {
        Some(e) => Err(e.into()),
        None => Ok(ExitCode::SUCCESS),
    }
}
