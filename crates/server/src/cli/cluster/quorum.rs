//! `ottla cluster quorum add|remove`.

use std::process::ExitCode;

use anyhow::{Context as _, bail};
use clap::{Args, Subcommand};
use ottla_admin::voters::{self, AUTO_JOIN};
use ottla_client::Admin;
use ottla_client::admin::QuorumDescription;
use ottla_client::connection::Address;
use serde::Serialize;

use super::{ONLY_A_PLAN, count, ids};
use crate::cli::connect::ConnectArgs;
use crate::output::{self, OutputArgs};

/// A change of the voters.
#[derive(Debug, Subcommand)]
pub(crate) enum QuorumCommand {
    /// Make a running controller a voter
    Add(AddArgs),
    /// Remove a controller from the voters
    Remove(RemoveArgs),
}

/// Flags of `add`.
#[derive(Debug, Args)]
pub(crate) struct AddArgs {
    /// Node ID of the controller, which must already be replicating the metadata log
    node: i32,
    /// Address of its controller listener
    #[arg(value_name = "HOST:PORT")]
    address: String,
    #[command(flatten)]
    change: ChangeArgs,
}

/// Flags of `remove`.
#[derive(Debug, Args)]
pub(crate) struct RemoveArgs {
    /// Node ID of the controller
    node: i32,
    #[command(flatten)]
    change: ChangeArgs,
}

/// Flags of both.
#[derive(Debug, Args)]
struct ChangeArgs {
    /// Execute the plan
    #[arg(long)]
    execute: bool,
    /// Skip the confirmation of a removal
    #[arg(long, short = 'y')]
    yes: bool,
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Serialize)]
struct Change {
    voters: Vec<i32>,
    new_voters: Vec<i32>,
    /// Number of new voters that may fail without an interruption.
    may_fail: usize,
    executed: bool,
}

impl ChangeArgs {
    /// Prints the voters before and after. Returns whether to go on.
    fn show(&self, quorum: &QuorumDescription, new_voters: Vec<i32>) -> anyhow::Result<bool> {
        let voters: Vec<i32> = quorum.voters.iter().map(|voter| voter.id).collect();
        let may_fail = new_voters.len().saturating_sub(1) / 2;
        let change = Change { voters, new_voters, may_fail, executed: self.execute };
        let loss = count(may_fail, "voter");
        let (before, after) = (ids(&change.voters), ids(&change.new_voters));
        let sentence = format!("voters change from {before} to {after}; the quorum will tolerate the loss of {loss}");
        self.output.done(&change, &sentence)?;
        if !self.execute {
            output::note(ONLY_A_PLAN);
        }
        Ok(self.execute)
    }
}

async fn describe(admin: &Admin) -> anyhow::Result<QuorumDescription> {
    let quorum = admin.describe_quorum().await?;
    voters::check_dynamic(&quorum)?;
    Ok(quorum)
}

pub(super) async fn run(command: QuorumCommand) -> anyhow::Result<ExitCode> {
    match command {
        QuorumCommand::Add(args) => add(args).await?,
        QuorumCommand::Remove(args) => remove(args).await?,
    }
    Ok(ExitCode::SUCCESS)
}

async fn add(args: AddArgs) -> anyhow::Result<()> {
    let AddArgs { node, address, change } = args;
    let address = Address::parse(&address).with_context(|| format!("`{address}` is not HOST:PORT"))?;
    let admin = change.connect.admin().await?;
    let quorum = describe(&admin).await?;
    let mut voters: Vec<i32> = quorum.voters.iter().map(|voter| voter.id).collect();
    if voters.contains(&node) {
        bail!("node {node} is already a voter");
    }
    // After a disk replacement the leader may still list the previous directory of the node.
    let observers = quorum.observers.iter().filter(|observer| observer.id == node);
    let observer = observers.max_by_key(|observer| observer.last_fetch_ms).with_context(|| {
        format!(
            "node {node} is not replicating the metadata log; start it with controller.quorum.bootstrap.servers first"
        )
    })?;
    voters.push(node);
    voters.sort_unstable();
    if change.show(&quorum, voters)? {
        let listener = quorum.listener.as_deref().unwrap_or("CONTROLLER");
        admin.add_voter(node, observer.directory_id, listener, &address).await?;
        output::note(&format!("node {node} is a voter"));
    }
    Ok(())
}

async fn remove(args: RemoveArgs) -> anyhow::Result<()> {
    let RemoveArgs { node, change } = args;
    let admin = change.connect.admin().await?;
    // The checks follow the question, because a voter can stop while the command waits for the answer.
    if change.execute {
        change.connect.confirm(&format!("Remove node {node} from the controller quorum?"), change.yes)?;
    }
    let quorum = describe(&admin).await?;
    let voter = quorum.voters.iter().find(|voter| voter.id == node);
    let voter = voter.with_context(|| format!("node {node} is not a voter"))?;
    let departure = voters::departure(&admin, &admin.describe_cluster().await?.brokers, &quorum, voter).await?;
    match departure.rejoins {
        Some(true) => return Err(departure.refusal(node).into()),
        Some(false) => {}
        None => output::note(&format!(
            "if node {node} is still running with {AUTO_JOIN}=true, it will become a voter again"
        )),
    }
    let others = quorum.voters.iter().map(|voter| voter.id).filter(|id| *id != node).collect();
    if change.show(&quorum, others)? {
        admin.remove_voter(node, voter.directory_id).await?;
        output::note(&format!("node {node} is no longer a voter"));
    }
    Ok(())
}
