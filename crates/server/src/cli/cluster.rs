//! `ottla cluster describe|explain|join|replicate|reassign|drain|elect-leaders|quorum`. Commands that change something
//! print a plan, and carry it out with `--execute`.

mod describe;
mod elect;
mod events;
mod explain;
mod join;
mod moves;
mod quorum;
mod reassign;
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
    /// Move all replicas off a broker before decommissioning it
    Drain(reassign::DrainArgs),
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
        ClusterCommand::Drain(args) => reassign::drain(args).await,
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
