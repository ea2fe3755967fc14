//! Shows planned moves of replicas, carries them out, and shows their progress.

use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use ottla_admin::removal::Options;
use ottla_balance::layout::{BrokerChange, Layout};
use ottla_balance::reassign;
use ottla_client::Admin;
use ottla_env::time::{self, Instant};
use ottla_tools::placement::Move;
use ottla_tools::throttle;
use serde::Serialize;

use super::{ONLY_A_PLAN, count, ids, progress};
use crate::cli::connect::ConnectArgs;
use crate::cli::preview::confirm_unchanged;
use crate::cli::units;
use crate::output::{self, OutputArgs, Table, bytes_of};

/// Longest delay of a broker's metadata after a change.
pub(super) const METADATA_DELAY: Duration = Duration::from_secs(2);

/// Flags of commands that move replicas.
#[derive(Debug, Args)]
pub(crate) struct MoveArgs {
    /// Execute the plan and wait until all replicas are copied
    #[arg(long)]
    execute: bool,
    /// Skip the confirmation of a plan that removes replicas
    #[arg(long, short = 'y')]
    yes: bool,
    /// Throttle replication on each broker to this rate per second, such as 20MB, until the moves complete
    #[arg(long, value_name = "SIZE", value_parser = units::size)]
    throttle: Option<i64>,
    /// Move replicas even between brokers that differ in retention, cleanup policy, size limits or authorizer. This
    /// can delete or expose records
    #[arg(long)]
    allow_config_mismatch: bool,
}

impl MoveArgs {
    pub(super) fn is_executed(&self) -> bool {
        self.execute
    }

    pub(super) fn is_confirmed(&self) -> bool {
        self.yes
    }

    pub(super) fn options(&self) -> Options {
        Options { throttle: self.throttle, allows_config_mismatch: self.allow_config_mismatch }
    }

    /// Asks at a terminal, unless the plan is only shown. Fails if the replicas have changed in the meantime.
    pub(super) async fn confirm(
        &self,
        connect: &ConnectArgs,
        admin: &Admin,
        moves: &[Move],
        question: &str,
    ) -> anyhow::Result<()> {
        if self.yes || !self.execute || !output::is_typed() {
            return Ok(());
        }
        let moved = moves.iter().filter(|planned| planned.from != planned.to);
        let names = Vec::from_iter(BTreeSet::from_iter(moved.map(|planned| planned.partition.topic.to_string())));
        let shown = assignments(admin, &names).await?;
        confirm_unchanged(connect, question, &shown, assignments(admin, &names)).await
    }

    /// Asks if the plan removes a replica from a broker.
    pub(super) async fn confirm_removals(
        &self,
        connect: &ConnectArgs,
        admin: &Admin,
        moves: &[Move],
    ) -> anyhow::Result<()> {
        let removed: usize = moves.iter().map(|m| m.from.iter().filter(|id| !m.to.contains(id)).count()).sum();
        if removed == 0 {
            return Ok(());
        }
        let added = moves.iter().flat_map(Move::added).count();
        let question = format!("Add {} and remove {}?", count(added, "replica"), count(removed, "replica"));
        self.confirm(connect, admin, moves, &question).await
    }

    /// Fails if any two active brokers are configured differently.
    pub(super) async fn check_all_configs(&self, admin: &Admin) -> anyhow::Result<()> {
        if self.allow_config_mismatch { Ok(()) } else { reassign::check_all_configs(admin).await }
    }
}

/// The ID of each topic, with the replicas of its partitions.
async fn assignments(admin: &Admin, topics: &[String]) -> anyhow::Result<BTreeSet<(String, Vec<Vec<i32>>)>> {
    let topics = admin.describe_topics(topics).await?;
    let replicas =
        topics.iter().map(|t| (t.id.to_string(), t.partitions.iter().map(|p| p.replicas.to_vec()).collect()));
    Ok(replicas.collect())
}

#[derive(Serialize)]
pub(super) struct Plan {
    moves: Vec<Planned>,
    /// Size of the replicas to copy.
    bytes: u64,
    brokers: Vec<BrokerChange>,
    executed: bool,
}

#[derive(Serialize)]
struct Planned {
    partition: String,
    from: Vec<i32>,
    to: Vec<i32>,
    /// Size of the replicas to copy.
    bytes: u64,
}

impl Plan {
    pub(super) fn of(moves: &[Move], layout: &Layout, executed: bool) -> Self {
        let shown = moves.iter().map(|planned| Planned {
            partition: planned.partition.to_string(),
            from: planned.from.clone(),
            to: planned.to.clone(),
            bytes: layout.bytes_to_copy(planned),
        });
        let shown: Vec<Planned> = shown.collect();
        let bytes = shown.iter().map(|planned| planned.bytes).sum();
        Self { moves: shown, bytes, brokers: layout.changes(moves), executed }
    }

    pub(super) fn tables(&self) -> Vec<Table> {
        if self.moves.is_empty() { Vec::new() } else { vec![table(self), brokers_table(&self.brokers)] }
    }
}

/// Prints the plan and, with `--execute`, carries it out.
pub(super) async fn run(
    admin: &Admin,
    planned: Vec<Move>,
    layout: &Layout,
    args: &MoveArgs,
    output: &OutputArgs,
) -> anyhow::Result<ExitCode> {
    let (moves, unchanged): (Vec<Move>, Vec<Move>) =
        planned.into_iter().partition(|planned| planned.from != planned.to);
    if !args.allow_config_mismatch {
        reassign::check_configs(admin, &moves).await?;
    }
    let plan = Plan::of(&moves, layout, args.execute);
    if plan.moves.is_empty() {
        if args.execute {
            // An earlier command may have ended before its moves.
            let throttled = set_throttle(admin, &unchanged, args).await?;
            finish(admin, unchanged, throttled).await?;
        }
        output.done(&plan, "all replicas are already in place or being moved")?;
        return Ok(ExitCode::SUCCESS);
    }
    output.show(&plan, || plan.tables())?;
    if !args.execute {
        output::note(ONLY_A_PLAN);
        return Ok(ExitCode::SUCCESS);
    }
    let throttled = set_throttle(admin, &moves, args).await?;
    let refused = reassign::start(admin, &moves).await?;
    refused.iter().for_each(|error| output::note(&error.to_string()));
    output::note("replication continues even if this command exits; see `ottla cluster moves`");
    finish(admin, moves.iter().cloned().chain(unchanged).collect(), throttled).await?;
    let moved = arrived(admin, &moves).await?;
    output::note(&format!("moved {}", count(moved, "partition")));
    if moved + refused.len() < moves.len() {
        let others = count(moves.len() - moved - refused.len(), "move");
        output::note(&format!("{others} did not complete: canceled, replaced, or the topic was deleted"));
    }
    Ok(if moved == moves.len() { ExitCode::SUCCESS } else { ExitCode::from(crate::exit::FAILURE) })
}

/// The number of partitions that have their new replicas, once no reassignment is in progress for them.
async fn arrived(admin: &Admin, moves: &[Move]) -> anyhow::Result<usize> {
    let due = Instant::now() + METADATA_DELAY;
    loop {
        let topics = admin.list_topics().await?;
        let topics: BTreeMap<_, _> = topics.iter().map(|topic| (&topic.name, topic)).collect();
        let has_arrived = |Move { partition: name, to, .. }: &&Move| {
            topics.get(&name.topic).and_then(|topic| topic.partition(name.partition)).is_some_and(|p| p.replicas == *to)
        };
        let arrived = moves.iter().filter(has_arrived).count();
        if arrived == moves.len() || Instant::now() >= due {
            return Ok(arrived);
        }
        time::sleep(METADATA_DELAY / 20).await;
    }
}

/// Throttles the moves if the flag is there. Returns the topics with throttled replicas, from this command or an
/// earlier one.
async fn set_throttle(admin: &Admin, moves: &[Move], args: &MoveArgs) -> anyhow::Result<Option<BTreeSet<String>>> {
    let Some(rate) = args.throttle else { return Ok(None) };
    let mut topics = throttle::set(admin, moves, rate).await?;
    topics.extend(moves.iter().map(|planned| planned.partition.topic.to_string()));
    Ok(Some(topics))
}

/// Waits until these partitions are copied, and removes the throttle. It stays while replicas of others are copied.
async fn finish(admin: &Admin, moves: Vec<Move>, throttled: Option<BTreeSet<String>>) -> anyhow::Result<()> {
    let partitions = BTreeSet::from_iter(moves.into_iter().map(|planned| planned.partition));
    progress::wait(admin, |partition| partitions.contains(partition)).await?;
    let Some(topics) = throttled else { return Ok(()) };
    if !reassign::remove_throttle(admin, &topics).await? {
        output::note(progress::THROTTLE_REMAINS);
    }
    Ok(())
}

fn table(plan: &Plan) -> Table {
    let title = format!("{} to reassign, {} to copy", count(plan.moves.len(), "partition"), bytes_of(plan.bytes));
    let mut table = Table::new(&["PARTITION", "REPLICAS", "NEW REPLICAS", "TO COPY"]).titled(title);
    for planned in &plan.moves {
        table.row([planned.partition.clone(), ids(&planned.from), ids(&planned.to), bytes_of(planned.bytes)]);
    }
    table
}

fn brokers_table(brokers: &[BrokerChange]) -> Table {
    let mut table = Table::new(&["BROKER", "REPLICAS", "NEW REPLICAS", "SIZE", "NEW SIZE", "TO COPY"]);
    for b in brokers {
        let (replicas, bytes) =
            ([b.broker as usize, b.replicas, b.new_replicas], [b.bytes, b.new_bytes, b.bytes_to_copy]);
        table.row(replicas.iter().map(usize::to_string).chain(bytes.map(bytes_of)));
    }
    table
}
