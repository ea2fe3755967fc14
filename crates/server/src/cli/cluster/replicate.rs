//! `ottla cluster replicate`: sets the replication of a whole cluster, for existing and future topics.
//!
//! `min.insync.replicas` is lowered before replicas are removed, and raised after the new replicas are in sync, so
//! producers with `acks=all` are not rejected in between. The exception is a topic that already has a higher
//! `min.insync.replicas` than it has replicas; the plan names it.

mod settings;

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, anyhow, bail, ensure};
use clap::Args;
use ottla_balance::layout::Layout;
use ottla_balance::{hidden_topics, reassign};
use ottla_client::Admin;
use ottla_client::admin::{ConfigResource, NewTopic};
use ottla_env::time::{self, Instant};
use ottla_metadata::config::replication_defaults::FACTOR;
use ottla_tools::placement::{Move, Target};

use self::settings::{Current, Goal, MIN_ISR};
use super::moves::{self, MoveArgs};
use super::{ONLY_A_PLAN, count};
use crate::cli::connect::ConnectArgs;
use crate::output::{self, OutputArgs};

/// Time for the brokers to apply a change.
const APPLY_TIMEOUT: Duration = Duration::from_secs(10);
const POLL: Duration = Duration::from_millis(100);

/// Flags of `replicate`.
#[derive(Debug, Args)]
pub(crate) struct ReplicateArgs {
    /// Number of replicas per partition
    #[arg(long, short = 'r', value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=32767))]
    replication_factor: u16,
    /// Cluster-wide min.insync.replicas [default: 2 with three or more replicas, otherwise 1]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    min_insync_replicas: Option<u16>,
    /// Also lower values that exceed the target, before shrinking a cluster
    #[arg(long)]
    lower: bool,
    /// Brokers to place the replicas of changed partitions on [default: all active brokers that are not cordoned]
    #[arg(long, value_delimiter = ',', value_name = "ID,…")]
    brokers: Vec<i32>,
    #[command(flatten)]
    moving: MoveArgs,
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    output: OutputArgs,
}

pub(super) async fn run(args: ReplicateArgs) -> anyhow::Result<ExitCode> {
    let factor = usize::from(args.replication_factor);
    let min_isr = args.min_insync_replicas.map_or((factor - 1).clamp(1, 2), usize::from);
    ensure!(min_isr <= factor, "--min-insync-replicas {min_isr} exceeds the replication factor {factor}");
    let goal = Goal { factor, min_isr, may_lower: args.lower };
    let admin = args.connect.admin().await?;
    let brokers = admin.describe_cluster().await?.brokers;
    let targets = reassign::targets(&admin, &brokers, &args.brokers).await?;
    ensure!(factor <= targets.len(), "{factor} replicas require {factor} active brokers, not {}", targets.len());
    let active: Vec<i32> = brokers.iter().filter(|broker| !broker.is_fenced).map(|broker| broker.id).collect();
    let layout = Layout::of(&admin, active.iter().copied()).await?;
    if let Some(hidden) = hidden_topics::summary(&layout.hidden) {
        bail!("cannot replicate {hidden}: run the command with Describe on all topics");
    }
    let planned = place(&layout, targets, goal)?;
    // Future topics get replicas on any broker, so all brokers have to match.
    args.moving.check_all_configs(&admin).await?;
    let plan = settings::plan(&Current::read(&admin, &active, &layout).await?, goal);
    for change in plan.before.iter().chain(&plan.after) {
        change.apply(&admin, true).await?;
        output::note(&change.to_string());
    }
    plan.warnings.iter().for_each(|warning| output::note(&format!("warning: {warning}")));
    if !args.moving.is_executed() {
        let has_moves = planned.iter().any(|planned| planned.from != planned.to);
        let code = moves::run(&admin, planned, &layout, &args.moving, &args.output).await?;
        if !has_moves {
            output::note(ONLY_A_PLAN);
        }
        return Ok(code);
    }
    if args.lower {
        let question = format!("Lower the replication factor of all topics to {factor}, and {MIN_ISR} to {min_isr}?");
        args.moving.confirm(&args.connect, &admin, &planned, &question).await?;
    } else {
        args.moving.confirm_removals(&args.connect, &admin, &planned).await?;
    }
    for change in &plan.before {
        change.apply(&admin, false).await?;
    }
    let code = moves::run(&admin, planned, &layout, &args.moving, &args.output).await?;
    retry(async || check_partitions(&admin, goal).await).await.context("run the command again to finish")?;
    for change in &plan.after {
        change.apply(&admin, false).await?;
    }
    retry(async || check_brokers(&admin, &active, goal).await).await?;
    check_controller(&admin, goal).await?;
    let voters = admin.describe_quorum().await?.voters.len();
    if voters < 3 && factor > 1 {
        output::note(&format!("warning: a quorum of {} cannot tolerate the loss of a voter", count(voters, "voter")));
    }
    Ok(code)
}

/// Plans all partitions. Those that keep their replicas are included, so that the command waits for earlier moves.
fn place(layout: &Layout, targets: Vec<Target>, goal: Goal) -> anyhow::Result<Vec<Move>> {
    let (changed, kept): (Vec<_>, Vec<_>) =
        layout.replicas.clone().into_iter().partition(|(_, replicas)| goal.changes(replicas.len(), goal.factor));
    let mut planner = layout.planner(targets);
    let mut planned = planner.place_all(changed, Some(goal.factor)).map_err(|why| anyhow!(why))?;
    planner.balance(&mut planned);
    planned.extend(kept.into_iter().map(|(partition, from)| Move { partition, to: from.clone(), from }));
    Ok(planned)
}

async fn retry(check: impl AsyncFn() -> anyhow::Result<()>) -> anyhow::Result<()> {
    let deadline = Instant::now() + APPLY_TIMEOUT;
    loop {
        match check().await {
            Err(_) if Instant::now() < deadline => time::sleep(POLL).await,
            result => return result,
        }
    }
}

/// Fails for a partition that was created or refused meanwhile, or whose replicas are not in sync.
async fn check_partitions(admin: &Admin, goal: Goal) -> anyhow::Result<()> {
    for topic in admin.list_topics().await? {
        for p in &topic.partitions {
            let (replicas, in_sync) = (p.replicas.len(), p.isr.len());
            if goal.changes(replicas, goal.factor) || in_sync < goal.min_isr {
                bail!("partition {}-{} has {}, {in_sync} in sync", topic.name, p.partition, count(replicas, "replica"));
            }
        }
    }
    Ok(())
}

/// Fails for a broker that does not apply the new defaults.
async fn check_brokers(admin: &Admin, brokers: &[i32], goal: Goal) -> anyhow::Result<()> {
    for id in brokers {
        let entries = admin.describe_configs(&ConfigResource::Broker(Some(*id))).await?;
        let lacks = |name, wanted| settings::number(&entries, name).is_some_and(|value| goal.changes(value, wanted));
        for (name, wanted) in [(MIN_ISR, goal.min_isr), (FACTOR, goal.factor)] {
            ensure!(!lacks(name, wanted), "broker {id} has a per-broker dynamic {name}: delete it with kafka-configs");
        }
        let lacking: Vec<&str> = settings::STATIC_FACTORS.into_iter().filter(|name| lacks(name, goal.factor)).collect();
        ensure!(
            settings::number(&entries, FACTOR).is_some() || lacking.is_empty(),
            "the existing topics were updated, but broker {id} does not support {FACTOR}. For future topics, set {} \
             to {} in the properties files of the nodes, and restart them",
            lacking.join(", "),
            goal.factor
        );
    }
    Ok(())
}

/// Fails if the active controller, which may be a separate node, does not apply the new default. Creates no topic.
async fn check_controller(admin: &Admin, goal: Goal) -> anyhow::Result<()> {
    let topic = NewTopic { name: "ottla-replication-check".to_owned(), ..NewTopic::default() };
    for outcome in admin.create_topics(&[topic], true).await?.into_values() {
        match outcome.map(|created| usize::try_from(created.replication_factor)) {
            Ok(Ok(factor)) if goal.changes(factor, goal.factor) => bail!(
                "the existing topics were updated, but the active controller gives new topics {}: set \
                 default.replication.factor={} in the properties files of the controllers, and restart them",
                count(factor, "replica"),
                goal.factor
            ),
            Ok(_) => {}
            Err(error) => output::note(&format!("warning: cannot verify the default for new topics: {error}")),
        }
    }
    Ok(())
}
