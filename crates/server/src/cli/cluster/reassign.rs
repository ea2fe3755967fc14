//! `ottla cluster reassign` and `drain`.

use std::collections::BTreeSet;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{anyhow, bail};
use clap::Args;
use ottla_balance::layout::Layout;
use ottla_balance::{hidden_topics, reassign};
use ottla_client::{Admin, TopicPartition};
use ottla_env::time::{self, Instant};
use ottla_tools::placement::Move;

use super::count;
use super::moves::{self, MoveArgs};
use crate::cli::connect::ConnectArgs;
use crate::output::{self, OutputArgs};

/// Flags of `reassign`.
#[derive(Debug, Args)]
pub(crate) struct ReassignArgs {
    /// Topics [default: all]
    topics: Vec<String>,
    /// Brokers to place replicas on [default: all active brokers]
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

/// Flags of `drain`.
#[derive(Debug, Args)]
pub(crate) struct DrainArgs {
    /// Node ID of the broker
    node: i32,
    #[command(flatten)]
    moving: MoveArgs,
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    output: OutputArgs,
}

/// Longest delay of a broker's metadata after a change.
const METADATA_DELAY: Duration = Duration::from_secs(2);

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

pub(super) async fn drain(args: DrainArgs) -> anyhow::Result<ExitCode> {
    let (admin, node) = (args.connect.admin().await?, args.node);
    let brokers = admin.describe_cluster().await?.brokers;
    let Some(drained) = brokers.iter().find(|broker| broker.id == node) else {
        bail!("the cluster has no broker {node}");
    };
    let others = reassign::targets(&brokers, &[])?.into_iter().filter(|target| target.id != node);
    let on_it = partitions_on(&admin, node).await?;
    let layout = Layout::of(&admin, brokers.iter().filter(|broker| !broker.is_fenced).map(|broker| broker.id)).await?;
    let partitions = on_it.into_iter().filter_map(|partition| {
        let from = layout.replicas.get(&partition)?.clone();
        Some((partition, from))
    });
    // An earlier command may have begun to move a replica.
    let (to_move, under_way): (Vec<_>, Vec<_>) = partitions.partition(|(_, from)| from.contains(&node));
    let planned = layout.planner(others.collect()).place_all(to_move, None);
    let mut planned = planned.map_err(|why| {
        anyhow!("broker {node} cannot be drained: {why}; add a broker, or see `ottla cluster replicate --lower`")
    })?;
    planned.extend(under_way.into_iter().map(|(partition, from)| Move { partition, to: from.clone(), from }));
    args.moving.confirm_removals(&args.connect, &admin, &planned).await?;
    let mut code = moves::run(&admin, planned, &layout, &args.moving, &args.output).await?;
    // Moves can be refused, and new topics get replicas on the broker meanwhile. The metadata of a broker may be a
    // little older.
    let due = Instant::now() + METADATA_DELAY;
    let mut left = partitions_on(&admin, node).await?;
    while args.moving.is_executed() && Instant::now() < due && !left.is_empty() {
        time::sleep(METADATA_DELAY / 20).await;
        left = partitions_on(&admin, node).await?;
    }
    // A fenced broker does not list its logs, so it may have any of the topics that are hidden on the others.
    let hidden = if drained.is_fenced { layout.hidden } else { hidden_topics::on_broker(&admin, node).await? };
    if let Some(hidden) = hidden_topics::summary(&hidden) {
        bail!("broker {node} may still have replicas of {hidden}: run the command with Describe on all topics");
    }
    match left.len() {
        0 => {
            output::note(&format!("broker {node} has no replicas and can be stopped"));
            if drained.is_fenced {
                output::note(
                    "the broker is fenced, so only topics that this user is authorized to describe were checked",
                );
            }
            let quorum = admin.describe_quorum().await.ok();
            if quorum.is_some_and(|quorum| quorum.voters.iter().any(|voter| voter.id == node)) {
                output::note(&format!(
                    "node {node} is also a voter; before you stop it, see `ottla cluster quorum remove {node}`"
                ));
            }
        }
        left => {
            output::note(&format!("broker {node} still has {}, so it must keep running", count(left, "replica")));
            if args.moving.is_executed() {
                code = ExitCode::from(crate::exit::FAILURE);
            }
        }
    }
    Ok(code)
}

/// Partitions with a replica on a broker, also those whose reassignment will remove it: it may be the only one with the
/// records.
async fn partitions_on(admin: &Admin, node: i32) -> anyhow::Result<BTreeSet<TopicPartition>> {
    let topics = admin.list_topics().await?;
    let partitions = topics.iter().flat_map(|topic| topic.partitions.iter().map(move |p| (topic, p)));
    let on_it = partitions.filter(|(_, p)| p.replicas.contains(&node));
    Ok(on_it.map(|(topic, p)| TopicPartition { topic: Arc::clone(&topic.name), partition: p.partition }).collect())
}
