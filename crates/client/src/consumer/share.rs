//! The share consumer: a member of a share group (KIP-932). Members read the same partitions, and each record goes to
//! one of them until it is acknowledged.
//!
//! ```text
//!   poll ──> heartbeats (partitions) ──> fetch per broker, with the acknowledgements of earlier records ──> records
//! ```
//!
//! A poll accepts the records of the poll before, unless [`ShareConsumer::acknowledge`] said otherwise. Records that
//! are not acknowledged in time go to another member.

mod acknowledgements;
mod fetch;
mod membership;
mod metrics;

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt};
use ottla_env::time::{self, Instant};
use ottla_env::{random, task};

pub use acknowledgements::AcknowledgeType;

use super::record::ConsumerRecord;
use crate::TopicPartition;
use crate::backoff::Backoff;
use crate::cluster::{Cluster, Topics};
use crate::config::ConsumerConfig;
use crate::coordinator::Coordinator;
use crate::error::Error;
use crate::trace::{ConsumerTracer, Propagator};
use acknowledgements::{Acknowledgements, Acquired};
use fetch::{Fetched, Session};
use membership::Membership;

/// A record of a share group.
#[derive(Debug, Clone)]
pub struct SharedRecord {
    /// The record.
    pub record: ConsumerRecord,
    /// Number of deliveries, this one included.
    pub delivery_count: i16,
}

/// Records of a response that no poll has returned yet.
struct Waiting {
    records: Vec<SharedRecord>,
    acquired: Vec<(TopicPartition, Vec<Acquired>)>,
}

/// A member of a share group. Every call takes it mutably, so one task uses it at a time.
pub struct ShareConsumer {
    config: Arc<ConsumerConfig>,
    cluster: Cluster,
    membership: Membership,
    /// Share sessions by broker; `None` while a request is in flight.
    sessions: BTreeMap<i32, Option<Session>>,
    requests: FuturesUnordered<task::JoinHandle<Fetched>>,
    waiting: VecDeque<Waiting>,
    /// Topics of the subscription.
    topics: Vec<String>,
    /// The metadata request in flight.
    refreshing: Option<task::JoinHandle<Result<(), Error>>>,
    refresh_backoff: Backoff,
    /// Records of the last poll, and those that are acknowledged but not sent.
    acknowledgements: Acknowledgements,
    meter: metrics::Meter,
}

impl fmt::Debug for ShareConsumer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ShareConsumer").field("group_id", &self.config.group_id).finish_non_exhaustive()
    }
}

impl ShareConsumer {
    /// Joins the share group `group.id`, and subscribes to topics.
    ///
    /// # Errors
    /// When no bootstrap server can be reached, or `group.id` is missing.
    pub async fn connect<T: Into<String>>(
        config: ConsumerConfig,
        topics: impl IntoIterator<Item = T>,
    ) -> Result<Self, Error> {
        let missing = || Error::IllegalState("a share consumer requires a group.id".to_owned());
        let group = config.group_id.clone().ok_or_else(missing)?;
        let cluster = Cluster::connect(&config.client).await?;
        let topics: Vec<String> = topics.into_iter().map(Into::into).collect();
        let membership = Membership::join(Coordinator::new(cluster.clone(), &group), topics.clone(), &config);
        Ok(Self {
            waiting: VecDeque::new(),
            topics,
            refreshing: None,
            refresh_backoff: cluster.backoff(),
            config: Arc::new(config),
            cluster,
            membership,
            sessions: BTreeMap::new(),
            requests: FuturesUnordered::new(),
            acknowledgements: Acknowledgements::default(),
            meter: metrics::Meter::default(),
        })
    }

    /// The cluster that it reads from.
    #[must_use]
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// Returns a value that creates a [`process` span](crate::trace) for each record that the application passes to it.
    #[must_use]
    pub fn tracer(&self, propagator: impl Propagator) -> ConsumerTracer {
        ConsumerTracer::new(&self.config, propagator)
    }

    /// Says what became of a record of the last poll. Without a call it is accepted.
    pub fn acknowledge(&mut self, record: &ConsumerRecord, kind: AcknowledgeType) {
        self.acknowledgements.decide(&record.topic_partition(), record.offset, kind);
    }

    /// Accepts the records of the last poll, and returns the next ones as soon as there are some, or none after
    /// `timeout`.
    ///
    /// # Errors
    /// When the group or a partition cannot be read. The next poll goes on.
    pub async fn poll(&mut self, timeout: Duration) -> Result<Vec<SharedRecord>, Error> {
        let deadline = Instant::now() + timeout;
        self.acknowledgements.complete();
        loop {
            if let Some(error) = self.membership.failure() {
                return Err(error);
            }
            while let Some(Waiting { records, acquired }) = self.waiting.pop_front() {
                for (partition, acquired) in acquired {
                    self.acknowledgements.acquired(partition, acquired);
                }
                if !records.is_empty() {
                    self.meter.returned(records.len());
                    return Ok(records);
                }
            }
            self.refresh_if_needed();
            self.start_fetches();
            tokio::select! {
                biased;
                Some(fetched) = self.requests.next() => self.fetched(fetched.map_err(task_ended)?)?,
                refreshed = end_of(&mut self.refreshing) => match refreshed {
                    Ok(()) if self.knows_assignment() => self.refresh_backoff.reset(),
                    Ok(()) => {}
                    Err(error) => tracing::debug!(%error, "the share consumer cannot fetch metadata"),
                },
                () = self.membership.changed() => {}
                () = time::sleep_until(deadline) => return Ok(Vec::new()),
            }
        }
    }

    /// Whether metadata has the leaders of all assigned partitions. It lacks those that were added or deleted since.
    fn knows_assignment(&self) -> bool {
        let view = self.cluster.view();
        let leader = |id, partition| view.leader(&view.topic_by_id(id)?.name, partition);
        self.membership.partitions().iter().all(|(id, partition)| leader(*id, *partition).is_some())
    }

    /// Begins to fetch metadata if it is outdated, or lacks the leader of an assigned partition.
    fn refresh_if_needed(&mut self) {
        let is_needed = self.cluster.needs_refresh() || !self.knows_assignment();
        if !is_needed || self.refreshing.is_some() {
            return;
        }
        // A refresh drops topics that no client has used for a while.
        self.topics.iter().for_each(|topic| self.cluster.use_topic(topic));
        let is_first = self.refresh_backoff.attempts() == 0;
        let pause = self.refresh_backoff.next(random::next_u64());
        let cluster = self.cluster.clone();
        self.refreshing = Some(task::spawn("share-metadata", async move {
            if !is_first {
                time::sleep(pause).await;
            }
            cluster.refresh(Topics::Used, false).await.map(drop)
        }));
    }

    /// Starts a fetch from each broker that leads an assigned partition, or has acknowledgements to get. Waits while
    /// the metadata is outdated: the old leader would refuse again and again.
    fn start_fetches(&mut self) {
        if self.refreshing.is_some() && self.cluster.needs_refresh() {
            return;
        }
        let mut by_broker: BTreeMap<i32, Vec<fetch::Partition>> = BTreeMap::new();
        let view = self.cluster.view();
        let assigned = self.membership.partitions();
        self.meter.assigned(&assigned);
        for (topic_id, partition) in assigned {
            let Some(topic) = view.topic_by_id(topic_id) else { continue };
            let Some((leader, _)) = view.leader(&topic.name, partition) else { continue };
            let partition = TopicPartition::new(&*topic.name, partition);
            by_broker.entry(leader).or_default().push(fetch::Partition { topic_id, partition });
        }
        for broker in self.sessions.keys() {
            by_broker.entry(*broker).or_default();
        }
        for (broker, partitions) in by_broker {
            let Some(session) = self.sessions.entry(broker).or_insert_with(|| Some(Session::default())).take() else {
                continue;
            };
            if partitions.is_empty() && session.is_empty() {
                self.sessions.insert(broker, Some(session));
                continue;
            }
            let request = session.request(partitions, &mut self.acknowledgements);
            self.meter.acknowledged(std::mem::take(&mut self.acknowledgements.taken), false);
            let (cluster, config) = (self.cluster.clone(), Arc::clone(&self.config));
            let member = Arc::clone(self.membership.member_id());
            self.requests.push(task::spawn("share-fetch", async move {
                fetch::send(&cluster, &config, &member, broker, request).await
            }));
        }
    }

    fn fetched(&mut self, fetched: Fetched) -> Result<(), Error> {
        self.meter.fetched(&fetched);
        self.sessions.insert(fetched.broker, Some(fetched.session));
        if fetched.has_moved {
            self.cluster.mark_stale();
        }
        fetched.lost.iter().for_each(|partition| self.acknowledgements.forget(partition));
        self.acknowledgements.failed = fetched.unacknowledged.or(self.acknowledgements.failed.take());
        self.waiting.push_back(Waiting { records: fetched.records?, acquired: fetched.acquired });
        Ok(())
    }

    /// Accepts the records of the last poll, and waits until the brokers have stored their acknowledgements and those
    /// still in flight. Like Java's `commitSync`, it does not report the failures of earlier acknowledgements.
    ///
    /// # Errors
    /// When a broker does not answer or has lost the share session, as after a restart. The records may be delivered
    /// again, and the consumer remains usable.
    pub async fn commit(&mut self) -> Result<(), Error> {
        self.acknowledgements.failed = None;
        self.acknowledgements.complete();
        self.end_requests().await?;
        for (broker, session) in &mut self.sessions {
            if let Some(session) = session {
                let member = self.membership.member_id();
                let sent = fetch::acknowledge(
                    &self.cluster,
                    &self.config,
                    member,
                    *broker,
                    session,
                    &mut self.acknowledgements,
                    false,
                )
                .await;
                self.meter.acknowledged(std::mem::take(&mut self.acknowledgements.taken), sent.is_err());
                sent?;
            }
        }
        self.acknowledgements.check_stored()
    }

    /// Waits for the fetches in flight. The next polls return their records.
    async fn end_requests(&mut self) -> Result<(), Error> {
        while let Some(fetched) = self.requests.next().await {
            self.fetched(fetched.map_err(task_ended)?)?;
        }
        Ok(())
    }

    /// Accepts the records of the last poll, ends the sessions and leaves the group.
    ///
    /// # Errors
    /// When the acknowledgements of the last poll, or those still in flight, may not be stored. As in [`Self::commit`],
    /// earlier failures are not reported. The consumer is closed in any case.
    pub async fn close(mut self) -> Result<(), Error> {
        self.acknowledgements.failed = None;
        self.acknowledgements.complete();
        let mut outcome = self.end_requests().await;
        // Ending a session returns the records that no poll has seen. An explicit release would start their backoff.
        for (broker, session) in &mut self.sessions {
            if let Some(session) = session {
                let member = self.membership.member_id();
                let last = fetch::acknowledge(
                    &self.cluster,
                    &self.config,
                    member,
                    *broker,
                    session,
                    &mut self.acknowledgements,
                    true,
                )
                .await;
                self.meter.acknowledged(std::mem::take(&mut self.acknowledgements.taken), last.is_err());
                outcome = outcome.and(last);
            }
        }
        outcome.and(self.acknowledgements.check_stored()).and(self.membership.leave().await)
    }
}

fn task_ended(cause: task::JoinError) -> Error {
    Error::IllegalState(format!("a share consumer task terminated: {cause}"))
}

/// The outcome of a task, if there is one.
async fn end_of(running: &mut Option<task::JoinHandle<Result<(), Error>>>) -> Result<(), Error> {
    let Some(handle) = running else { return std::future::pending().await };
    let outcome = handle.await;
    *running = None;
    outcome.map_err(task_ended)?
}
