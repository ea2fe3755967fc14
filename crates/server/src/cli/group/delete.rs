//! `ottla group delete`.

use std::process::ExitCode;

use clap::Args;
use ottla_admin::explain::delay::group_purpose;
use serde::Serialize;
use serde_json::json;

use crate::cli::connect::ConnectArgs;
use crate::cli::preview::confirm_each;
use crate::output::{self, OutputArgs};

/// Flags of `delete`.
#[derive(Debug, Args)]
pub(crate) struct DeleteArgs {
    /// Groups
    #[arg(required = true, value_name = "GROUP")]
    groups: Vec<String>,
    /// Delete without asking for confirmation
    #[arg(long, short = 'y')]
    yes: bool,
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Serialize)]
struct Deleted<'a> {
    group: &'a str,
    deleted: bool,
}

pub(super) async fn run(args: DeleteArgs) -> anyhow::Result<ExitCode> {
    let admin = args.connect.admin().await?;
    if !args.yes && output::is_interactive() {
        let groups = args.groups.iter().map(|group| json!({ "group": group }));
        let question = format!("Delete {} and all committed offsets?", args.groups.join(", "));
        confirm_each(&args.connect, &admin, "delete_group", groups, &question).await?;
    } else {
        args.groups.iter().filter_map(|group| group_purpose(group)).for_each(|purpose| output::note(&purpose));
    }
    let mut first_error = None;
    for group in &args.groups {
        match admin.delete_group(group).await {
            Ok(()) => args.output.done(&Deleted { group, deleted: true }, &format!("deleted group {group}"))?,
            Err(error) => drop(first_error.get_or_insert(error)),
        }
    }
    match first_error {
        Some(error) => Err(error.into()),
        None => Ok(ExitCode::SUCCESS),
    }
}
