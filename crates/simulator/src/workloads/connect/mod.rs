//! Connect workers that copy a change log through a topic into tables, while an operator changes the connectors.

mod connector;
mod database;
mod plugins;
mod status;
#[cfg(test)]
mod tests;
mod workers;

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, ensure};
use connector::{Connector, SOURCE, State};
use database::{Database, SHARDS, Table, upsert};
use futures_util::future::{LocalBoxFuture, join_all};
use ottla_connect_worker::runtime::Options;
use ottla_env::{task, time};
use plugins::{TOPIC, Writes};

use super::Workload;
use crate::clients::read_topic;
use crate::dice::Dice;
use crate::laws::Law;
use crate::laws::progress::Activity;
use crate::servers::Role;
use crate::world::{World, seconds};

/// Covers a rebalance of the workers, and the 45-second session of a sink's previous consumer.
const LIMIT: Duration = seconds(90);
/// The operator adds workers up to this number.
const MAX_WORKERS: usize = 3;

struct Connect {
    world: &'static World,
    database: &'static Database,
    options: Options,
    /// The source, and then the sinks.
    connectors: Vec<Connector>,
}

pub(super) async fn start(world: &'static World) -> Box<dyn Workload> {
    let (mut dice, database): (_, &Database) = (world.dice("connect"), Box::leak(Box::default()));
    let writes = Writes { latency: Duration::from_millis(dice.pick(&[0, 700, 1_500])), batch: dice.pick(&[1, 3, 7]) };
    let options = workers::configure(world, plugins::all(database, writes), &mut dice).await;
    world.create_topic(TOPIC, SHARDS as i32, &[]).await;
    (0..dice.pick(&[2, 2, 3])).for_each(|_| workers::add(world, &options));
    let names = [SOURCE, "sink-a", "sink-b"].into_iter().take(dice.pick(&[2, 3]));
    let connectors = names.map(|name| Connector::new(world, name, &mut dice)).collect();
    let connect: &Connect = Box::leak(Box::new(Connect { world, database, options, connectors }));
    Law::Progress.eventually("start of Connect", || connect.check_status()).await;
    for connector in &connect.connectors {
        connector.run().await;
    }
    task::spawn("source database", async move {
        while world.next_input(seconds(2)).await {
            *database.changes.lock() += 1;
        }
    });
    let activity = |law, name| Activity::new(world, law, name, Role::Connect, LIMIT);
    for sink in &connect.connectors[1..] {
        task::spawn("sink progress", connect.watch_sink(sink, activity(Law::Progress, "Connect pipeline")));
    }
    let statuses = activity(Law::Truth, "Connect status");
    task::spawn("statuses", async move {
        while world.next_input(seconds(5)).await {
            statuses.record(connect.check_status().await);
        }
    });
    Box::new(connect)
}

impl Workload for &'static Connect {
    fn manage(&self, mut dice: Dice) -> LocalBoxFuture<'_, ()> {
        Box::pin(async move {
            if dice.one_in(8) && self.world.servers(Role::Connect).len() < MAX_WORKERS {
                return workers::add(self.world, &self.options);
            }
            self.connectors[dice.below(self.connectors.len() as u64) as usize].manage(&mut dice).await;
        })
    }

    fn verify(&self) -> LocalBoxFuture<'_, ()> {
        Box::pin(async {
            self.await_statuses("Connect status").await;
            join_all(self.connectors.iter().map(Connector::run)).await;
            self.await_statuses("Connect status").await;
            Law::Safety.eventually("Connect targets", || self.check_data()).await;
            // A new worker builds its state from what compaction has left.
            workers::add(self.world, &self.options);
            self.await_statuses("status on a new Connect worker").await;
            let is_balanced =
                || async { self.check_status().await.and(status::check_balance(self.world, self.database)) };
            Law::Progress.eventually("Connect balance", is_balanced).await;
        })
    }
}

impl Connect {
    async fn watch_sink(&self, sink: &Connector, activity: Activity) {
        let mut best = None;
        while self.world.next_input(seconds(1)).await {
            let progress = self.database.progress(sink.name);
            if progress > best || [&self.connectors[0], sink].iter().any(|part| part.state() != State::Running) {
                activity.succeeded();
            }
            best = best.max(progress);
        }
    }

    async fn check_status(&self) -> anyhow::Result<()> {
        let outcome = status::check(self.world, self.database, &self.connectors).await;
        if outcome.is_err() {
            join_all(self.connectors.iter().map(Connector::reapply_if_in_doubt)).await;
        }
        outcome
    }

    /// Waits until all workers have recovered, and show the right statuses.
    async fn await_statuses(&self, subject: &str) {
        while workers::healthy(self.world).len() < self.world.servers(Role::Connect).len() {
            time::sleep(seconds(1)).await;
        }
        Law::Truth.eventually(subject, || self.check_status()).await;
    }

    async fn check_data(&self) -> anyhow::Result<()> {
        let (count, is_exactly_once) = (*self.database.changes.lock(), self.options.config.is_exactly_once);
        let (mut source, mut topic) = (Table::new(), Table::new());
        for (shard, changes) in self.read_topic().await?.into_iter().enumerate() {
            let mut seen = BTreeSet::new();
            let without_repeats = changes.iter().copied().filter(|change| seen.insert(*change) || is_exactly_once);
            ensure!(without_repeats.eq(0..count), "shard {shard} has {count} changes, but the topic has {changes:?}");
            (0..count).for_each(|change| upsert(&mut source, shard, change));
            changes.into_iter().for_each(|change| upsert(&mut topic, shard, change));
        }
        // Without transactions, nothing fences a delayed Produce request of a task's previous owner.
        let may_be_late = !is_exactly_once && self.world.faults.lock().may_have_delayed(Role::Connect);
        let expected = if may_be_late { &topic } else { &source };
        self.connectors[1..].iter().try_for_each(|sink| self.database.check_target(sink.name, expected))
    }

    /// The committed changes in each partition.
    async fn read_topic(&self) -> anyhow::Result<[Vec<u64>; SHARDS]> {
        let mut changes = <[Vec<u64>; SHARDS]>::default();
        for record in read_topic(self.world.admin().await, self.world.consumer(&[]).await, TOPIC).await? {
            changes[record.partition as usize].push(str::from_utf8(&record.value.context("no value")?)?.parse()?);
        }
        Ok(changes)
    }
}
