//! `ottla cluster`. Commands that move replicas or change the voters print a plan, and carry it out with `--execute`.

pub(super) mod can_stop;
pub(super) mod clients;
mod describe;
mod elect;
mod events;
mod explain;
mod join;
mod moves;
mod progress;
mod quorum;
mod reassign;
mod remove;
mod replicate;

use std::process::ExitCode;

use clap::Subcommand;

use super::units::count;

/// A command for the cluster.
#[derive(Debug, Subcommand)]
pub(crate) enum ClusterCommand {
    /// Show brokers, the controller quorum, and partitions that are offline or under-replicated
    Describe(describe::DescribeArgs),
    /// Explain the partition moves made by automatic balancing (ottla.auto.balance)
    Explain(explain::ExplainArgs),
    /// Generate the files for a new node on this machine
    Join(join::JoinArgs),
    /// Raise the replication factor and min.insync.replicas of existing, internal and future topics
    Replicate(replicate::ReplicateArgs),
    /// Redistribute topic replicas across brokers
    Reassign(reassign::ReassignArgs),
    /// Cordon a broker, and move all its replicas to other brokers
    Drain(remove::RemoveArgs),
    /// Drain a node, remove its vote, and unregister it after you have stopped it
    Remove(remove::RemoveArgs),
    /// List the reassignments in progress with their remaining time, change their throttle, or cancel them
    Moves(progress::MovesArgs),
    /// Check whether a node may stop now, or wait until it may
    CanStop(can_stop::CanStopArgs),
    /// List the requests, bytes, errors and throttle time of each client in the last minute
    Clients(clients::ClientsArgs),
    /// Move partition leadership back to the preferred replicas
    ElectLeaders(elect::ElectArgs),
    /// Add or remove voters of the controller quorum
    #[command(subcommand)]
    Quorum(quorum::QuorumCommand),
}

pub(crate) async fn run(command: ClusterCommand) -> anyhow::Result<ExitCode> {
    match command {
        ClusterCommand::Describe(args) => describe::run(args).await,
        ClusterCommand::Explain(args) => explain::run(args).await,
        ClusterCommand::Join(args) => join::run(args).await,
        ClusterCommand::Replicate(args) => replicate::run(args).await,
        ClusterCommand::Reassign(args) => reassign::run(args).await,
        ClusterCommand::Drain(args) => Box::pin(remove::drain(args)).await,
        ClusterCommand::Remove(args) => Box::pin(remove::run(args)).await,
        ClusterCommand::Moves(args) => Box::pin(progress::run(args)).await,
        ClusterCommand::CanStop(args) => can_stop::run(args).await,
        ClusterCommand::Clients(args) => clients::run(args).await,
        ClusterCommand::ElectLeaders(args) => elect::run(args).await,
        ClusterCommand::Quorum(command) => quorum::run(command).await,
    }
}

/// Remark after a plan that was not carried out.
pub(super) const ONLY_A_PLAN: &str = "nothing was changed; add --execute to apply the plan";

/// Node ids, such as `1,2,3`.
pub(super) fn ids(ids: &[i32]) -> String {
    if ids.is_empty() { "-".to_owned() } else { ids.iter().map(i32::to_string).collect::<Vec<_>>().join(",") }
}
