//! `ottla group list|describe|explain|delete|reset-offsets`, and others that the console has, too.

mod delete;
mod describe;
mod explain;
mod list;
mod reset_offsets;

use std::process::ExitCode;

use clap::Subcommand;

use super::listed::{self, GroupNoun, Listed};

/// A command for groups.
#[derive(Debug, Subcommand)]
pub(crate) enum GroupCommand {
    /// List groups
    List(list::ListArgs),
    /// Show group members, offsets and lag
    Describe(describe::DescribeArgs),
    /// Explain a group's assignments, lag and recent rebalances
    Explain(explain::ExplainArgs),
    /// Delete empty groups and their offsets
    Delete(delete::DeleteArgs),
    /// Reset the offsets of an empty group; a dry run unless --execute is given
    ResetOffsets(reset_offsets::ResetOffsetsArgs),
    #[command(flatten)]
    Listed(Listed<GroupNoun>),
}

pub(crate) async fn run(command: GroupCommand) -> anyhow::Result<ExitCode> {
    match command {
        GroupCommand::List(args) => list::run(args).await,
        GroupCommand::Describe(args) => describe::run(args).await,
        GroupCommand::Explain(args) => explain::run(args).await,
        GroupCommand::Delete(args) => delete::run(args).await,
        GroupCommand::ResetOffsets(args) => reset_offsets::run(args).await,
        GroupCommand::Listed(listed) => listed::run(listed).await,
    }
}
