//! Carries out the automatic balance of partitions (`ottla.auto.balance`).
//!
//! ```text
//!   metadata image, timeline ──> facts ──┐
//!   sizes, writes, disks ────────────────┴──> ottla_balance::plan ──> throttle, AlterPartitionReassignments
//!   ended reassignments ──> rests ───────┘              └──> report    for `ottla cluster explain`
//! ```
//! The active broker with the lowest id plans the moves. All brokers know its id from the metadata, so no election is
//! needed, and the next broker takes over when it stops. Moves are ordinary reassignments: administrators see them, and
//! can cancel them.

mod facts;
mod rests;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use ottla_admin::report::{Balance, LastEvents, PartitionMove};
use ottla_balance::mismatch::Values;
use ottla_balance::plan::{Facts, Partition, Plan, Planned, Policy, plan_with_configs};
use ottla_balance::{throttle, usage};
use ottla_broker::Broker;
use ottla_client::{Admin, Cluster};
use ottla_env::task::JoinHandle;
use ottla_env::{supervisor, time};
use ottla_metadata::config::day_window::DayWindow;
use ottla_metadata::image::{ConfigResourceType, MetadataImage, PartitionRegistration};

use crate::schema_registry;
pub(crate) use rests::Rests;

/// Timeout of a check, because a broker may not answer.
const PATIENCE: Duration = Duration::from_secs(60);
/// Number of the last moves in the report.
const MOVES_MAX: usize = 200;

/// Shortest pause between two checks while moves complete.
const PAUSE_MIN: Duration = Duration::from_millis(500);
/// The pause lasts at least this many times as long as the last check, which queries every partition.
const PAUSE_FACTOR: u32 = 4;

const COPYING: &str = "copying";

/// Follows the metadata, and plans moves while this broker is the active broker with the lowest id.
struct Balancer {
    broker: Arc<Broker>,
    rests: Arc<Rests>,
    window: Option<DayWindow>,
    /// Whether the last plan had moves: the next ones finish it.
    goes_on: bool,
    /// Moves that this broker began.
    moves: VecDeque<PartitionMove>,
    /// The last report without its moves.
    report: Option<Balance>,
}

/// Starts to balance the cluster of a broker.
pub(crate) fn start(broker: &Arc<Broker>, rests: Arc<Rests>) -> JoinHandle<()> {
    let window = broker.config.ottla_auto_balance_window.as_deref().and_then(DayWindow::parse);
    let (broker, moves) = (Arc::clone(broker), VecDeque::new());
    let balancer = Balancer { broker, rests, window, goes_on: false, moves, report: None };
    supervisor::spawn("automatic balance", balancer.run())
}

impl Balancer {
    async fn run(mut self) {
        let interval = Duration::from_millis(self.broker.config.ottla_auto_balance_check_interval_ms);
        let mut has_decided = false;
        let mut pause = PAUSE_MIN;
        loop {
            let _ = time::timeout(interval, self.move_completed(pause)).await;
            let began = time::Instant::now();
            let image = self.broker.image();
            self.follow(&image);
            let first =
                image.cluster.brokers.values().filter(|broker| broker.is_active()).map(|broker| broker.id).min();
            // Another broker may have planned until now. By the next check, it knows that this broker has taken over.
            let decides = first == Some(self.broker.config.node_id);
            if decides && has_decided {
                let outcome = match time::timeout(PATIENCE, self.check(&image)).await {
                    Ok(outcome) => outcome,
                    Err(_) => Err(anyhow::anyhow!("the brokers did not respond within {} s", PATIENCE.as_secs())),
                };
                if let Err(error) = outcome {
                    tracing::warn!(
                        event = "balance_check_failed",
                        "automatic balancing cannot check the cluster: {error:#}"
                    );
                    if let Some(report) = &mut self.report {
                        report.notes = vec![format!("the last check failed: {error:#}")];
                    }
                }
            }
            has_decided = decides;
            pause = PAUSE_MIN.max(began.elapsed() * PAUSE_FACTOR);
            self.publish();
        }
    }

    /// Waits until a move of this broker has completed, so that the next one need not wait for the check interval.
    async fn move_completed(&self, pause: Duration) {
        let copying = || self.moves.iter().filter(|moved| moved.state == COPYING);
        if copying().next().is_none() {
            return std::future::pending().await;
        }
        loop {
            time::sleep(pause).await;
            let image = self.broker.image();
            let is_done = |moved: &PartitionMove| {
                registration(&image, moved).is_some_and(|now| !now.is_reassigning() && now.replicas == moved.to)
            };
            if copying().any(is_done) {
                return;
            }
        }
    }

    /// Updates the states of the moves that this broker began.
    fn follow(&mut self, image: &MetadataImage) {
        for moved in self.moves.iter_mut().filter(|moved| moved.state == COPYING) {
            let state = match registration(image, moved) {
                Some(partition) if partition.is_reassigning() => continue,
                Some(partition) if partition.replicas == moved.to => "done",
                Some(_) => "cancelled",
                None => "topic deleted",
            };
            state.clone_into(&mut moved.state);
        }
    }

    fn publish(&self) {
        let report = self.report.as_ref().map(|report| {
            let report = Balance { moves: self.moves.iter().cloned().collect(), ..report.clone() };
            report.to_json()
        });
        self.broker.server.set_balance_report(report);
    }

    /// Checks the cluster, and begins the planned moves.
    async fn check(&mut self, image: &MetadataImage) -> anyhow::Result<()> {
        let now_ms = time::wall_clock_ms();
        let own = schema_registry::client(&self.broker, "auto-balance").context("this broker is not registered")?;
        let admin = Admin::with_cluster(Cluster::lazy(&own)?);
        let active: Vec<i32> = image.cluster.brokers.values().filter(|b| b.is_active()).map(|b| b.id).collect();
        let usage = usage::usage(&admin, &active, now_ms).await?;
        let events = self.broker.server.controller.timeline().await.unwrap_or_default();
        let facts = facts::facts(image, usage, &LastEvents::read(&events), self.rests.at(now_ms), now_ms);
        let is_idle = !facts.partitions.values().any(Partition::is_moving);
        if is_idle {
            self.end_throttle(&admin, image).await?;
        }
        let plan = match self.obstacle(image, now_ms) {
            Some(note) => Plan { notes: vec![note], ..Plan::default() },
            None => plan_with_configs(&facts, &self.policy(), self.goes_on, &self.configs(&admin, &active).await?),
        };
        self.goes_on = !plan.moves.is_empty() || self.goes_on && !is_idle;
        self.report = Some(self.describe(&facts, plan.notes));
        if plan.moves.is_empty() { Ok(()) } else { self.begin(&admin, plan.moves, now_ms).await }
    }

    /// The configurations that the plan compares; none if the operator allows a mismatch.
    async fn configs(&self, admin: &Admin, active: &[i32]) -> anyhow::Result<BTreeMap<i32, Values>> {
        let allowed = self.broker.config.settings.get("ottla.auto.balance.allow.config.mismatch");
        let mut configs = BTreeMap::new();
        if !allowed.is_some_and(|setting| setting.value.trim().eq_ignore_ascii_case("true")) {
            for id in active {
                configs.insert(*id, Values::describe(admin, *id).await?);
            }
        }
        Ok(configs)
    }

    fn policy(&self) -> Policy {
        let config = &self.broker.config;
        Policy {
            moves_max: config.ottla_auto_balance_max_moves,
            gone_after_ms: config.ottla_auto_balance_gone_after_ms,
        }
    }

    fn describe(&self, facts: &Facts, notes: Vec<String>) -> Balance {
        let (broker, time_ms) = (self.broker.config.node_id, facts.now_ms);
        Balance { broker, time_ms, notes, brokers: facts::brokers(facts), moves: Vec::new() }
    }

    /// Why no partition may move now.
    fn obstacle(&self, image: &MetadataImage, now_ms: i64) -> Option<String> {
        if self.window.is_some_and(|window| !window.contains(now_ms)) {
            let window = self.broker.config.ottla_auto_balance_window.as_deref().unwrap_or_default();
            return Some(format!("moves start only from {window} UTC (ottla.auto.balance.window)"));
        }
        let own = self.broker.config.ottla_auto_balance_throttled_rate.to_string();
        let other = throttled_rates(image).find(|rate| **rate != own)?;
        Some(format!(
            "an administrator has throttled replication to {other} bytes per second; moves will start once the throttle is removed, as with `ottla cluster moves --no-throttle`"
        ))
    }

    /// Begins moves within the throttle.
    async fn begin(&mut self, admin: &Admin, moves: Vec<Planned>, now_ms: i64) -> anyhow::Result<()> {
        let changes: Vec<_> = moves.iter().map(|planned| planned.change.clone()).collect();
        throttle::set(admin, &changes, self.broker.config.ottla_auto_balance_throttled_rate).await?;
        let wanted: BTreeMap<_, _> = changes.into_iter().map(|change| (change.partition, Some(change.to))).collect();
        let outcomes = admin.alter_partition_reassignments(&wanted).await?;
        for Planned { change, bytes, why } in moves {
            let refused = outcomes.get(&change.partition).and_then(|outcome| outcome.as_ref().err());
            let partition = change.partition.to_string();
            match refused {
                Some(error) => {
                    tracing::warn!(
                        event = "partition_stays",
                        partition,
                        "the cluster rejected a partition move: {error}"
                    );
                }
                None => tracing::info!(
                    event = "partition_moves",
                    partition,
                    from = ?change.from,
                    to = ?change.to,
                    bytes,
                    "moving a partition: {why}"
                ),
            }
            if self.moves.len() == MOVES_MAX {
                self.moves.pop_front();
            }
            let state = refused.map_or_else(|| COPYING.to_owned(), ToString::to_string);
            let (from, to) = (change.from, change.to);
            self.moves.push_back(PartitionMove { time_ms: now_ms, partition, from, to, bytes, why, state });
        }
        Ok(())
    }

    /// Removes the throttle of earlier moves, also of those that another broker began. The throttle of an administrator
    /// stays.
    async fn end_throttle(&self, admin: &Admin, image: &MetadataImage) -> anyhow::Result<()> {
        let own = self.broker.config.ottla_auto_balance_throttled_rate.to_string();
        if !throttled_rates(image).any(|rate| *rate == own) {
            return Ok(());
        }
        let throttled = image.configs.iter().filter(|(resource, configs)| {
            resource.kind == ConfigResourceType::Topic && configs.contains_key(throttle::LEADERS)
        });
        let topics: BTreeSet<String> = throttled.map(|(resource, _)| resource.name.clone()).collect();
        throttle::remove(admin, &topics).await
    }
}

/// The current state of a moved partition.
fn registration<'i>(image: &'i MetadataImage, moved: &PartitionMove) -> Option<&'i PartitionRegistration> {
    let (topic, number) = moved.partition.rsplit_once('-')?;
    image.topics.partition(topic, number.parse().ok()?)
}

/// The replication throttles of the active brokers. A stopped broker keeps its throttle, since only the broker itself
/// accepts the request that removes it.
fn throttled_rates(image: &MetadataImage) -> impl Iterator<Item = &String> {
    let active = image.cluster.brokers.values().filter(|broker| broker.is_active()).map(|broker| Some(broker.id));
    let configs = active.chain([None]).filter_map(|id| image.configs.broker(id));
    configs.flat_map(|configs| throttle::RATES.iter().filter_map(move |name| configs.get(*name)))
}
