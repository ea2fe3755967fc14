//! [`RetentionMarker`]: makes the retention of an output topic count from the time of the write.
//!
//! Results keep their event timestamps, by which brokers would delete old ones before the next reader has seen them.
//! However, retention deletes only the oldest segments, and stops at the first one with a recent timestamp. The marker
//! of an empty transaction has the current time, and no consumer returns it. It therefore retains all later records for
//! `retention.ms`, after which they expire as usual.

use std::time::Duration;

use ottla_client::admin::ConfigResource;
use ottla_client::cluster::Lane;
use ottla_client::connection::Connection;
use ottla_client::{Admin, Cluster, Error, ErrorCode, Uuid};
use ottla_env::diagnostic::Diagnostics;
use ottla_env::time::Instant;
use ottla_env::{random, time};
use ottla_protocol::messages::add_partitions_to_txn_request::{AddPartitionsToTxnRequest, AddPartitionsToTxnTopic};
use ottla_protocol::messages::end_txn_request::EndTxnRequest;
use ottla_protocol::messages::find_coordinator_request::FindCoordinatorRequest;
use ottla_protocol::messages::init_producer_id_request::InitProducerIdRequest;

use crate::OutputRecord;
use crate::window::millis;

/// A record can lose one part in this many of its retention, so that markers are rare and live input needs none.
const TOLERANCE_DIVISOR: i64 = 10;
const MIN_TOLERANCE_MS: i64 = 100;
/// The tolerance if the retention cannot be read.
const DEFAULT_TOLERANCE_MS: i64 = 60_000;
/// How long the configuration of the topic is cached, and how long the thread waits for it.
const CONFIG_MAX_AGE: Duration = Duration::from_secs(30);
const CONFIG_TIMEOUT: Duration = Duration::from_secs(2);
/// How long the thread waits for the markers, and how long it writes without them after a failure.
const TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_INTERVAL: Duration = Duration::from_secs(60);
/// The key type of transaction coordinators.
const TRANSACTION: i8 = 1;
/// The last versions with a single key, for clients, and with explicitly added partitions.
const LAST_FIND_COORDINATOR: i16 = 3;
const LAST_ADD_PARTITIONS: i16 = 3;
const LAST_END_TXN: i16 = 4;

/// A topic ID with partition numbers.
type Partitions = (Uuid, Vec<i32>);

pub(super) struct RetentionMarker {
    cluster: Cluster,
    topic: String,
    transactional_id: String,
    /// The age up to which a record needs no marker, and when it was determined.
    tolerance: Option<(i64, Instant)>,
    marked: Option<(Partitions, Instant)>,
    failed_at: Option<Instant>,
}

impl RetentionMarker {
    pub(super) fn new(cluster: Cluster, topic: String, transactional_id: String) -> Self {
        Self { cluster, topic, transactional_id, tolerance: None, marked: None, failed_at: None }
    }

    /// Writes markers if some of these records have old timestamps, unless there are recent markers.
    pub(super) async fn precede(&mut self, records: &[OutputRecord]) {
        let timestamps = records.iter().filter(|record| *record.topic == *self.topic).filter_map(|r| r.timestamp_ms);
        let age_ms = timestamps.min().map_or(0, |oldest_ms| time::wall_clock_ms().saturating_sub(oldest_ms));
        if age_ms <= MIN_TOLERANCE_MS || self.failed_at.is_some_and(|at| at.elapsed() < RETRY_INTERVAL) {
            return;
        }
        let tolerance_ms = match self.tolerance.filter(|(_, at)| at.elapsed() < CONFIG_MAX_AGE) {
            Some((tolerance_ms, _)) => tolerance_ms,
            None => self.tolerance.insert((Box::pin(self.read_tolerance()).await, Instant::now())).0,
        };
        if age_ms <= tolerance_ms {
            return;
        }
        let timed_out = |_| Err(Error::Timeout { what: "writing markers".to_owned(), after: TIMEOUT, last: None });
        if let Err(error) = time::timeout(TIMEOUT, Box::pin(self.mark(tolerance_ms))).await.unwrap_or_else(timed_out) {
            self.failed_at = Some(Instant::now());
            self.report(&error);
        }
    }

    async fn read_tolerance(&self) -> i64 {
        let (admin, topic) = (Admin::with_cluster(self.cluster.clone()), ConfigResource::Topic(self.topic.clone()));
        let Ok(Ok(configs)) = time::timeout(CONFIG_TIMEOUT, admin.describe_configs(&topic)).await else {
            return DEFAULT_TOLERANCE_MS;
        };
        let value = |name: &str| configs.iter().find(|config| config.name == name)?.value.as_deref();
        let deletes = value("cleanup.policy").is_none_or(|policy| policy.contains("delete"));
        match value("retention.ms").and_then(|value| value.parse::<i64>().ok()) {
            Some(retention_ms) if deletes && retention_ms >= 0 => {
                MIN_TOLERANCE_MS.max(retention_ms / TOLERANCE_DIVISOR)
            }
            Some(_) => i64::MAX,
            None => DEFAULT_TOLERANCE_MS,
        }
    }

    async fn mark(&mut self, tolerance_ms: i64) -> Result<(), Error> {
        let view = self.cluster.topic(&self.topic, false, TIMEOUT).await?;
        // An offline partition would keep the transaction from completing.
        let online = view.partitions.iter().filter(|partition| partition.leader >= 0);
        let partitions = (view.id, Vec::from_iter(online.map(|partition| partition.partition)));
        let is_recent =
            |(marked, at): &(Partitions, Instant)| *marked == partitions && millis(at.elapsed()) < tolerance_ms;
        if partitions.1.is_empty() || self.marked.as_ref().is_some_and(is_recent) {
            return Ok(());
        }
        let began = Instant::now();
        self.retrying(|| self.commit_empty(&partitions.1)).await?;
        // The coordinator refuses this request until it has written the markers.
        self.retrying(|| self.init()).await?;
        self.marked = Some((partitions, began));
        Ok(())
    }

    async fn retrying<T, F: Future<Output = Result<T, Error>>>(&self, attempt: impl Fn() -> F) -> Result<T, Error> {
        let mut backoff = self.cluster.backoff();
        loop {
            match attempt().await {
                Err(error) if error.is_retriable() || error.code() == Some(ErrorCode::ConcurrentTransactions) => {}
                outcome => return outcome,
            }
            time::sleep(backoff.next(random::next_u64())).await;
        }
    }

    /// Returns the connection to the transaction coordinator, a producer ID and its epoch.
    async fn init(&self) -> Result<(Connection, i64, i16), Error> {
        let (any, id) = (self.cluster.any_broker().await?, self.transactional_id.as_str());
        let request = FindCoordinatorRequest { key: id, key_type: TRANSACTION, ..Default::default() };
        let version = any.version_at_most::<FindCoordinatorRequest<'_>>(LAST_FIND_COORDINATOR)?;
        let response = any.send_at(version, &request, TIMEOUT).await?;
        let found = response.decode()?;
        self.check(found.error_code)?;
        let coordinator = self.cluster.broker(Lane::General, found.node_id).await?;
        let request = InitProducerIdRequest {
            transactional_id: Some(id),
            transaction_timeout_ms: i32::try_from(TIMEOUT.as_millis()).unwrap_or(i32::MAX),
            producer_id: -1,
            producer_epoch: -1,
            ..Default::default()
        };
        let response = coordinator.send(&request).await?;
        let producer = response.decode()?;
        self.check(producer.error_code)?;
        Ok((coordinator, producer.producer_id, producer.producer_epoch))
    }

    /// Commits a transaction without records. A producer would not add any partition to it.
    async fn commit_empty(&self, partitions: &[i32]) -> Result<(), Error> {
        let ((coordinator, producer_id, producer_epoch), id) = (self.init().await?, self.transactional_id.as_str());
        let topic =
            AddPartitionsToTxnTopic { name: &self.topic, partitions: partitions.to_vec(), ..Default::default() };
        let request = AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: id,
            v3_and_below_producer_id: producer_id,
            v3_and_below_producer_epoch: producer_epoch,
            v3_and_below_topics: vec![topic],
            ..Default::default()
        };
        let version = coordinator.version_at_most::<AddPartitionsToTxnRequest<'_>>(LAST_ADD_PARTITIONS)?;
        let response = coordinator.send_at(version, &request, TIMEOUT).await?;
        for topic in &response.decode()?.results_by_topic_v3_and_below {
            topic.results_by_partition.iter().try_for_each(|result| self.check(result.partition_error_code))?;
        }
        let request =
            EndTxnRequest { transactional_id: id, producer_id, producer_epoch, committed: true, ..Default::default() };
        let version = coordinator.version_at_most::<EndTxnRequest<'_>>(LAST_END_TXN)?;
        self.check(coordinator.send_at(version, &request, TIMEOUT).await?.decode()?.error_code)
    }

    fn check(&self, code: i16) -> Result<(), Error> {
        if code == 0 {
            Ok(())
        } else {
            Err(Error::broker(format!("transaction {}", self.transactional_id), code, None))
        }
    }

    fn report(&self, error: &Error) {
        let topic = &self.topic;
        tracing::warn!(topic, %error, "retention can delete new output records by their old timestamps");
        if let Some(diagnostics) = Diagnostics::current() {
            diagnostics.report("output_retention", topic, |first| {
                first
                    .with_message(format!(
                        "retention can delete new records of {topic} by their old timestamps: {error}"
                    ))
                    .with_remedy(
                        "Let the server use transactions, or raise retention.ms above the age of the timestamps",
                    )
            });
        }
    }
}
