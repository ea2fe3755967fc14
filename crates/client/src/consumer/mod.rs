//! The consumer: polls records from partitions that it assigns to itself or shares with its group.
//!
//! ```text
//!   poll ──> group (join, assign) ──> assignment (positions) ──> fetch per broker ──> buffer ──> records
//! ```
//!
//! `poll` starts requests and applies their responses. Each request runs on a task of its own, so joins, commits and
//! the next fetch go on while the application works. A consumer that is not polled holds at most one fetch response per
//! broker. The future of `poll` may be dropped at any time (in a `select!`) without losing a record.

mod assignment;
mod assignor;
mod buffer;
mod commits;
pub(crate) mod decode;
pub(crate) mod fetch;
mod fetching;
mod flush;
mod gaps;
mod group;
mod join;
mod locate;
mod memory;
mod metadata;
mod metrics;
mod rebalance;
mod reconcile;
mod record;
mod recreated;
mod recv;
mod requests;
mod seek;
pub(crate) mod session;
mod share;
mod subscription;
mod tracking;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use ottla_env::memory::Pool;
use ottla_env::task;
use ottla_env::time::{self, Instant};

pub use assignor::{Assignments, Assignor, GroupMember};
pub(crate) use group::classic::protocol::decode_assignment;
pub use rebalance::Rebalance;
pub use record::{ConsumerGroupMetadata, ConsumerRecord, OffsetAndMetadata};
pub use share::{AcknowledgeType, ShareConsumer, SharedRecord};
pub use tracking::{CommitHandle, Completion, UnfinishedRecord};

use crate::TopicPartition;
use crate::backoff::Backoff;
use crate::cluster::Cluster;
use crate::config::ConsumerConfig;
use crate::coordinator::Coordinator;
use crate::error::Error;
use assignment::{Assignment, Place, TopicHistory};
use buffer::Buffer;
use decode::Unpacked;
use rebalance::Listeners;
use requests::{Event, Requests};
use session::FetchSession;
use subscription::Group;
use tracking::Tracking;

/// Time between two looks for memory that others use.
const ROOM_PAUSE: Duration = Duration::from_millis(50);

/// A consumer. Every call takes it mutably, so one task uses it at a time. To process records concurrently, see
/// [`Self::commit_handle`].
///
/// A dropped consumer commits nothing, and tries to leave its group in the background. Prefer [`Self::close`].
pub struct Consumer {
    config: Arc<ConsumerConfig>,
    cluster: Cluster,
    coordinator: Option<Arc<Coordinator>>,
    /// The membership of a consumer that subscribes.
    group: Option<Group>,
    listeners: Listeners,
    assignment: Assignment,
    histories: BTreeMap<Arc<str>, TopicHistory>,
    buffer: Buffer,
    memory: Option<memory::FetchMemory>,
    /// What the records take that were returned last.
    returned: Unpacked,
    /// Whether the next records wait for memory that others use.
    lacks_room: bool,
    /// Fetch sessions by broker.
    sessions: BTreeMap<i32, FetchSession>,
    /// Brokers with a fetch in flight.
    fetching: BTreeSet<i32>,
    requests: Requests,
    /// Partitions whose offset a request in flight finds.
    locating: BTreeSet<TopicPartition>,
    refreshing: bool,
    /// See [`Self::denied_topics`].
    denied: BTreeSet<String>,
    refresh_backoff: Backoff,
    committing: bool,
    committed_at: Instant,
    /// See [`Self::commit_handle`].
    tracking: Option<Tracking>,
    /// When [`Self::recv`] last did more than take a record from the buffer.
    driven_at: Instant,
    /// An error that the next poll returns.
    failed: Option<Error>,
    /// See [`Self::with_deletion_code`].
    deletion_code: Option<&'static str>,
    /// The number of partitions that each topic had when this consumer began to read it.
    initial_partitions: BTreeMap<Arc<str>, usize>,
    meter: metrics::Meter,
}

impl fmt::Debug for Consumer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Consumer")
            .field("group_id", &self.config.group_id)
            .field("assignment", &self.assignment.partitions())
            .finish()
    }
}

impl Consumer {
    /// Connects to the cluster.
    ///
    /// # Errors
    /// When properties contradict each other, or no bootstrap server can be reached.
    pub async fn connect(config: ConsumerConfig) -> Result<Self, Error> {
        config.validate()?;
        let cluster = Cluster::connect(&config.client).await?;
        Ok(Self::over(config, cluster))
    }

    /// A consumer that shares the metadata of an existing cluster handle. It has connections of its own, because
    /// brokers answer a connection in order and delay the responses to fetches and joins.
    #[must_use]
    pub fn with_cluster(config: ConsumerConfig, cluster: Cluster) -> Self {
        Self::over(config, cluster.with_own_connections())
    }

    fn over(config: ConsumerConfig, cluster: Cluster) -> Self {
        let failed = config.validate().err().map(Error::from);
        let coordinator = config.group_id.as_deref().map(|group| Arc::new(Coordinator::new(cluster.clone(), group)));
        Self {
            refresh_backoff: cluster.backoff(),
            config: Arc::new(config),
            cluster,
            coordinator,
            group: None,
            listeners: Listeners::default(),
            assignment: Assignment::default(),
            histories: BTreeMap::new(),
            buffer: Buffer::default(),
            memory: None,
            returned: Unpacked::default(),
            lacks_room: false,
            sessions: BTreeMap::new(),
            fetching: BTreeSet::new(),
            requests: Requests::default(),
            locating: BTreeSet::new(),
            refreshing: false,
            denied: BTreeSet::new(),
            committing: false,
            committed_at: Instant::now(),
            tracking: None,
            driven_at: Instant::now(),
            failed,
            deletion_code: None,
            initial_partitions: BTreeMap::new(),
            meter: metrics::Meter::default(),
        }
    }

    /// Counts fetch responses in a pool until their last record is dropped, and fetches less while the pool is full.
    #[doc(hidden)]
    #[must_use]
    pub fn with_fetch_memory(mut self, pool: Option<Pool>) -> Self {
        self.memory = pool.map(memory::FetchMemory::new);
        self
    }

    /// The cluster that it reads from.
    #[must_use]
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// Reads exactly these partitions, without the group protocol. Partitions that stay keep their position. New ones
    /// begin at the group's committed offset if there is a `group.id`, else as `auto.offset.reset` says.
    ///
    /// Ends a subscription without a commit, unlike [`Self::unsubscribe`].
    pub fn assign(&mut self, partitions: impl IntoIterator<Item = TopicPartition>) {
        self.group = None;
        self.set_assignment(partitions.into_iter().collect());
    }

    fn set_assignment(&mut self, partitions: BTreeSet<TopicPartition>) {
        for tp in &partitions {
            self.cluster.use_topic(&tp.topic);
        }
        self.buffer.retain(|tp| partitions.contains(tp));
        self.report_commits_by_name(&partitions);
        recreated::forget_unassigned(&mut self.histories, &partitions);
        recreated::forget_unassigned(&mut self.initial_partitions, &partitions);
        if let Some(coordinator) = &self.coordinator {
            // Revoked partitions are committed after this call, so their IDs remain until they are assigned again.
            let is_revoked = |tp: &TopicPartition| !partitions.contains(tp) && self.histories.contains_key(&tp.topic);
            coordinator.topic_ids.lock().retain(|tp, _| self.assignment.get(tp).is_some() || is_revoked(tp));
        }
        self.assignment.replace(partitions, Place::Committed);
        self.publish_metrics();
        self.update_tracker();
    }

    /// The assigned partitions.
    #[must_use]
    pub fn assignment(&self) -> BTreeSet<TopicPartition> {
        self.assignment.partitions()
    }

    /// Returns up to `max.poll.records` records as soon as there is one, or none after `timeout`.
    ///
    /// # Errors
    /// When a partition cannot be read: its batches are corrupt, the client may not read it, or it has no offset and
    /// `auto.offset.reset` is `none`. The next poll goes on with the other partitions. When another consumer has taken
    /// over the `group.instance.id`, every poll fails with `FENCED_INSTANCE_ID`. A topic that the client may not even
    /// describe is an error if the consumer has no other topic, and is otherwise logged.
    pub async fn poll(&mut self, timeout: Duration) -> Result<Vec<ConsumerRecord>, Error> {
        self.poll_at_most(usize::MAX, timeout).await
    }

    /// Like [`Self::poll`], with a further limit on the number of records. A limit of zero counts as one.
    #[doc(hidden)]
    pub async fn poll_at_most(&mut self, limit: usize, timeout: Duration) -> Result<Vec<ConsumerRecord>, Error> {
        self.check_untracked("poll", "recv_tracked")?;
        let limit = limit.max(1).min(self.config.max_poll_records);
        let records = self.poll_up_to(limit, timeout).await?;
        // Taking turns leaves a decoded batch in memory for each partition.
        if records.len() == limit && self.memory.as_ref().is_none_or(|memory| !memory.is_full()) {
            self.buffer.rotate();
        }
        Ok(records)
    }

    async fn poll_up_to(&mut self, most: usize, timeout: Duration) -> Result<Vec<ConsumerRecord>, Error> {
        let deadline = Instant::now() + timeout;
        loop {
            self.apply_finished_requests();
            // Before requests start: the tracker must see every reset before its new position is known.
            self.update_tracker();
            // Before records are taken: positions then cover only records that the application has had time to process.
            self.drive_group();
            self.start_auto_commit();
            // The next fetch is in flight while the application works on these records.
            self.start_requests();
            if let Some(e) = self.failed.take().or_else(|| self.take_dropped()) {
                return Err(e);
            }
            let records = self.take_buffered(most)?;
            if !records.is_empty() {
                return Ok(records);
            }
            // Positions may have passed transaction markers and aborted records.
            self.update_tracker();
            if !self.wait_until(deadline).await {
                // A caller that polls without a timeout in a loop must let the tasks of the connections run.
                task::yield_now().await;
                return Ok(Vec::new());
            }
        }
    }

    /// Starts the requests that the buffer and the positions need.
    fn start_requests(&mut self) {
        let now_ms = time::monotonic_ms();
        self.start_locating(now_ms);
        self.start_fetches(now_ms);
        self.refresh_if_needed();
    }

    fn apply_finished_requests(&mut self) {
        while let Some(event) = self.requests.finished() {
            self.apply(event);
        }
    }

    fn apply(&mut self, event: Event) {
        match event {
            Event::Fetched(broker, plan, outcome) => self.fetched(broker, plan, outcome),
            Event::Located(asked, places) => self.located(&asked, places),
            Event::Joined(membership, outcome) => self.joined(&membership, outcome),
            Event::Revoked(membership) => self.revoked(&membership),
            Event::Committed(outcome) => self.auto_committed(outcome),
            Event::Refreshed(outcome) => self.refreshed(outcome),
            Event::Panicked(e) => self.failed = Some(Error::IllegalState(format!("a consumer task terminated: {e}"))),
        }
    }

    /// Waits for one event; `false` when the deadline is over.
    async fn wait_until(&mut self, deadline: Instant) -> bool {
        let now_ms = time::monotonic_ms();
        let retry = self.assignment.next_ms(now_ms).map(|at| Duration::from_millis((at - now_ms) as u64));
        let membership = self.group.as_ref().map(|group| group.membership.clone());
        // An application that waits here polls: wake up to renew the time of the last poll.
        let retry = retry.into_iter().chain(membership.is_some().then(|| self.config.max_poll_interval / 3));
        let retry = retry.chain(self.lacks_room.then_some(ROOM_PAUSE)).min();
        let news = async {
            match &membership {
                Some(membership) => membership.news().notified().await,
                None => std::future::pending().await,
            }
        };
        let event = tokio::select! {
            biased;
            event = self.requests.next() => Some(event),
            () = time::sleep_until(deadline) => return false,
            () = news => None,
            () = time::sleep(retry.unwrap_or_default()), if retry.is_some() => None,
        };
        if let Some(event) = event {
            self.apply(event);
        }
        true
    }

    /// Commits positions if `enable.auto.commit` is set, and leaves the group. A consumer that
    /// [tracks its records](Self::commit_handle) first waits for those in progress, and commits the finished ones.
    ///
    /// # Errors
    /// When the last commit or the leave fails. The consumer is closed in any case.
    pub async fn close(mut self) -> Result<(), Error> {
        self.check_commits_by_name().await;
        if self.group.is_some() {
            return self.unsubscribe().await;
        }
        let wants_commit = self.config.enable_auto_commit && self.coordinator.is_some();
        if wants_commit && self.tracking.is_some() {
            let partitions = self.assignment.partitions();
            self.revoke_tracked(&partitions);
            let Some(commit) = self.commit_revoked_records() else { return Ok(()) };
            return commit.await;
        }
        if wants_commit { self.commit().await } else { Ok(()) }
    }

    /// As [`Self::close`], with a time limit. Records in progress get at most half of it, so that the finished ones can
    /// be committed.
    ///
    /// # Errors
    /// Also [`Error::Timeout`], after which the last positions may not be committed.
    pub async fn close_within(mut self, timeout: Duration) -> Result<(), Error> {
        if let Some(tracking) = &mut self.tracking {
            tracking.drain_timeout = tracking.drain_timeout.min(timeout / 2);
        }
        let late = |_| Error::Timeout { what: "closing the consumer".to_owned(), after: timeout, last: None };
        time::timeout(timeout, Box::pin(self.close())).await.map_err(late)?
    }
}
