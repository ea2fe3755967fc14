//! [`RetentionMarker`]: makes the retention of an output topic count from the time of the write.
//!
//! Results keep their event timestamps, by which brokers would delete old ones before the next reader has seen them.
//! However, retention deletes only the oldest segments, and stops at the first one with a recent timestamp. The marker
//! of an empty transaction has the current time, and no consumer returns it. It therefore retains all later records for
//! `retention.ms`, after which they expire as usual. In a compacted topic, the marker itself lasts only for
//! `delete.retention.ms`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ottla_client::admin::{ConfigEntry, ConfigResource};
use ottla_client::cluster::Lane;
use ottla_client::connection::Connection;
use ottla_client::producer::partition_of_key;
use ottla_client::{Admin, Cluster, Error, ErrorCode, Uuid};
use ottla_env::diagnostic::{Diagnostic, Diagnostics};
use ottla_env::time::Instant;
use ottla_env::{random, time};
use ottla_protocol::messages::add_partitions_to_txn_request::{AddPartitionsToTxnRequest, AddPartitionsToTxnTopic};
use ottla_protocol::messages::end_txn_request::EndTxnRequest;
use ottla_protocol::messages::find_coordinator_request::FindCoordinatorRequest;
use ottla_protocol::messages::init_producer_id_request::InitProducerIdRequest;

use crate::window::millis;
use crate::{OutputRecord, TargetPartition};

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
/// A thread with transactions waits for one part in this many of their timeout, because its own may be open.
const TIMEOUT_DIVISOR: u32 = 3;
/// The key type of transaction coordinators.
const TRANSACTION: i8 = 1;
/// The last versions with a single key, for clients, and with explicitly added partitions.
const LAST_FIND_COORDINATOR: i16 = 3;
const LAST_ADD_PARTITIONS: i16 = 3;
const LAST_END_TXN: i16 = 4;

pub(super) struct RetentionMarker {
    cluster: Cluster,
    topic: String,
    transactional_id: String,
    timeout: Duration,
    /// The age up to which a record needs no marker, and when it was determined.
    tolerance: Option<(i64, Instant)>,
    /// Why markers do not last for the retention, according to the same configuration.
    compaction: Option<Diagnostic>,
    /// The recent markers, by topic ID and partition.
    marked: BTreeMap<(Uuid, i32), Instant>,
    failed_at: Option<Instant>,
}

impl RetentionMarker {
    /// `transaction_timeout` is that of the thread's own transactions, if it has any.
    pub(super) fn new(
        cluster: Cluster,
        topic: String,
        transactional_id: String,
        transaction_timeout: Option<Duration>,
    ) -> Self {
        let timeout = transaction_timeout.map_or(TIMEOUT, |own| TIMEOUT.min(own / TIMEOUT_DIVISOR));
        Self {
            cluster,
            topic,
            transactional_id,
            timeout,
            tolerance: None,
            compaction: None,
            marked: BTreeMap::new(),
            failed_at: None,
        }
    }

    /// The records of the topic whose timestamps are older than a tolerance.
    fn old<'r>(&self, records: &'r [OutputRecord], tolerance_ms: i64) -> impl Iterator<Item = &'r OutputRecord> {
        let limit_ms = time::wall_clock_ms().saturating_sub(tolerance_ms);
        records.iter().filter(move |r| r.timestamp_ms.is_some_and(|at_ms| at_ms < limit_ms) && *r.topic == *self.topic)
    }

    /// Whether [`Self::precede`] must be called for these records.
    pub(super) fn may_be_due(&self, records: &[OutputRecord]) -> bool {
        self.failed_at.is_none_or(|at| at.elapsed() >= RETRY_INTERVAL)
            && self.old(records, MIN_TOLERANCE_MS).next().is_some()
    }

    /// Writes markers to the partitions of the records with old timestamps, unless they have recent ones.
    pub(super) async fn precede(&mut self, records: &[OutputRecord]) {
        let after = self.timeout;
        let timed_out = |_| Err(Error::Timeout { what: "writing markers".to_owned(), after, last: None });
        if let Err(error) = time::timeout(after, Box::pin(self.mark(records))).await.unwrap_or_else(timed_out) {
            self.failed_at = Some(Instant::now());
            self.report(&error);
        }
    }

    /// The configuration of the topic, which is empty if it cannot be read.
    async fn read_configs(&self) -> Vec<ConfigEntry> {
        let (admin, topic) = (Admin::with_cluster(self.cluster.clone()), ConfigResource::Topic(self.topic.clone()));
        let timeout = CONFIG_TIMEOUT.min(self.timeout / 2);
        time::timeout(timeout, admin.describe_configs(&topic)).await.ok().and_then(Result::ok).unwrap_or_default()
    }

    async fn mark(&mut self, records: &[OutputRecord]) -> Result<(), Error> {
        let tolerance_ms = match self.tolerance.filter(|(_, at)| at.elapsed() < CONFIG_MAX_AGE) {
            Some((tolerance_ms, _)) => tolerance_ms,
            None => {
                let configs = self.read_configs().await;
                self.compaction = marker_compaction_warning(&self.topic, &configs);
                self.tolerance.insert((tolerance_ms(&configs), Instant::now())).0
            }
        };
        if self.old(records, tolerance_ms).next().is_none() {
            return Ok(());
        }
        let view = self.cluster.topic(&self.topic, false, TIMEOUT).await?;
        self.marked.retain(|_, at| millis(at.elapsed()) < tolerance_ms);
        // An offline partition would keep the transaction from completing.
        let online = view.partitions.iter().filter(|found| found.leader >= 0).map(|found| found.partition);
        let mut due = Vec::from_iter(online.filter(|partition| !self.marked.contains_key(&(view.id, *partition))));
        let count = i32::try_from(view.partitions.len()).unwrap_or(i32::MAX);
        if !due.is_empty()
            && let Some(written) = partitions_of(self.old(records, tolerance_ms), count)
        {
            due.retain(|partition| written.contains(partition));
        }
        if due.is_empty() {
            return Ok(());
        }
        if let Some((diagnostics, warning)) = Diagnostics::current().zip(self.compaction.as_ref()) {
            diagnostics.report("output_retention", &warning.subject, |_| warning.clone());
        }
        let began = Instant::now();
        self.retrying(|| self.commit_empty(&due)).await?;
        // The coordinator refuses this request until it has written the markers.
        self.retrying(|| self.init()).await?;
        self.marked.extend(due.into_iter().map(|partition| ((view.id, partition), began)));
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
                        "earlier writes to {topic} were not protected from retention, which may delete those records \
                         by their old timestamps. The first failure was: {error}"
                    ))
                    .with_remedy(
                        "Protection resumes once the server can use transactions. To keep those records, raise \
                         retention.ms above the age of their timestamps",
                    )
            });
        }
    }
}

fn value<'c>(configs: &'c [ConfigEntry], name: &str) -> Option<&'c str> {
    configs.iter().find(|config| config.name == name)?.value.as_deref()
}

/// The age up to which a record needs no marker.
fn tolerance_ms(configs: &[ConfigEntry]) -> i64 {
    let deletes = value(configs, "cleanup.policy").is_none_or(|policy| policy.contains("delete"));
    match value(configs, "retention.ms").and_then(|value| value.parse::<i64>().ok()) {
        Some(retention_ms) if deletes && retention_ms >= 0 => MIN_TOLERANCE_MS.max(retention_ms / TOLERANCE_DIVISOR),
        Some(_) => i64::MAX,
        None => DEFAULT_TOLERANCE_MS,
    }
}

/// Warns if compaction can remove the markers of a topic before its retention has passed.
#[must_use]
pub fn marker_compaction_warning(topic: &str, configs: &[ConfigEntry]) -> Option<Diagnostic> {
    let number = |name| value(configs, name)?.parse::<i64>().ok();
    let (policy, retention_ms) = (value(configs, "cleanup.policy")?, number("retention.ms")?);
    let marker_ms = number("delete.retention.ms")?;
    // No timestamp is older than the epoch.
    let can_expire = policy.contains("delete") && retention_ms < time::wall_clock_ms();
    (can_expire && policy.contains("compact") && marker_ms < retention_ms).then(|| {
        let message = format!(
            "records with old timestamps may stay in {topic} only for delete.retention.ms={marker_ms} after their \
             write, instead of retention.ms={retention_ms}"
        );
        Diagnostic::warning("output_retention", "delete.retention.ms", message)
            .with_remedy("Raise the topic's delete.retention.ms to its retention.ms")
    })
}

/// The partitions that get some records. Returns `None` if the producer is free to choose one.
fn partitions_of<'r>(records: impl Iterator<Item = &'r OutputRecord>, count: i32) -> Option<BTreeSet<i32>> {
    let partition = |record: &OutputRecord| match &record.partition {
        TargetPartition::Number(partition) => Some(*partition),
        TargetPartition::KeyBytes(key) => Some(partition_of_key(key, count)),
        TargetPartition::Key => record.key.as_ref().map(|key| partition_of_key(key, count)),
    };
    records.map(partition).collect()
}
