//! Reads the metadata partitions that the partitions of this broker need.
//!
//! ```text
//!   a partition is assigned ──> offsets of its metadata partition ──> consumer, from the log start ──> store
//! ```

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use ottla_client::admin::OffsetSpec;
use ottla_client::{
    Admin, ClientConfig, Cluster, Consumer, ConsumerConfig, ConsumerRecord, Error, ErrorCode, FoundOffset,
    TopicPartition,
};
use ottla_env::log_limit::LogLimit;
use ottla_env::time;

use super::RemoteLogMetadataManager;
use super::failure::Failure;
use super::store::PartitionId;
use super::topic::TOPIC;

/// One wait for records when all partitions are ready.
const IDLE: Duration = Duration::from_secs(60);
/// One wait for records before. The end of a metadata partition can be reached without a record.
const STEP: Duration = Duration::from_millis(500);
/// Pause after a failure.
const PAUSE: Duration = Duration::from_secs(1);
/// Longest ListOffsets call. Partitions that are assigned meanwhile wait for it.
const LOCATE_PATIENCE: Duration = Duration::from_secs(5);

/// One line a second for records that change nothing. Whoever may write to the topic can write any number of them.
static IGNORED: LogLimit = LogLimit::new();

/// Metadata partitions that can be read from their log start.
#[derive(Default)]
struct Located {
    /// Each with the partitions that wait for it, and with its offsets.
    found: Vec<(i32, Vec<PartitionId>, Range<i64>)>,
    /// Error of the partitions whose offsets were not found.
    failure: Option<Error>,
}

/// Reads the metadata partitions that the partitions of this broker need.
pub(super) struct Reader<'a> {
    manager: &'a RemoteLogMetadataManager,
    config: ConsumerConfig,
    cluster: Cluster,
    consumer: Consumer,
    /// What the consumer reads.
    partitions: BTreeMap<i32, TopicPartition>,
    /// Finds offsets while the consumer reads on, so that a metadata partition without a leader does not hold up the
    /// others.
    locating: Option<BoxFuture<'a, Located>>,
    locating_failure: Failure,
    reading_failure: Failure,
}

impl<'a> Reader<'a> {
    /// A reader without partitions.
    pub(super) fn new(manager: &'a RemoteLogMetadataManager, config: ConsumerConfig) -> Result<Self, Error> {
        let cluster = Cluster::lazy(&config.client)?;
        Ok(Self {
            manager,
            consumer: Consumer::with_cluster(config.clone(), cluster.clone()),
            config,
            cluster,
            partitions: BTreeMap::new(),
            locating: None,
            locating_failure: Failure::default(),
            reading_failure: Failure::default(),
        })
    }

    /// Reads for ever.
    pub(super) async fn run(mut self) {
        self.restart();
        self.manager.assigned.notify_one();
        loop {
            let patience = if self.manager.store.read().is_loading() { STEP } else { IDLE };
            let polled = tokio::select! {
                biased;
                () = self.manager.assigned.notified(), if self.locating.is_none() => {
                    self.locate(Duration::ZERO);
                    continue;
                }
                located = outcome(&mut self.locating) => {
                    self.begin(located);
                    continue;
                }
                polled = self.consumer.poll(patience) => polled,
            };
            match polled {
                Ok(records) => {
                    self.reading_failure.end();
                    self.replay(&records);
                }
                Err(error) => {
                    self.reading_failure.log(format!("cannot read {TOPIC}: {error}"));
                    time::sleep(PAUSE).await;
                }
            }
        }
    }

    /// Asks for the offsets of the metadata partitions that new partitions need.
    fn locate(&mut self, after: Duration) {
        let unread = self.manager.store.read().unread();
        if unread.is_empty() {
            // Partitions were stopped.
            self.assign();
            return;
        }
        let (config, manager) = (self.config.client.clone(), self.manager);
        self.locating = Some(
            async move {
                time::sleep(after).await;
                let mut located = locate(config, unread).await;
                if located.found.is_empty()
                    && let Ok(Err(error)) = time::timeout(LOCATE_PATIENCE, manager.recreate_topic()).await
                {
                    located.failure = Some(error);
                }
                located
            }
            .boxed(),
        );
    }

    /// Reads the metadata partitions whose offsets were found, and asks again for the others.
    fn begin(&mut self, located: Located) {
        self.locating = None;
        if !located.found.is_empty() {
            for (metadata_partition, waiting, offsets) in located.found {
                self.manager.store.write().begin(metadata_partition, &waiting, offsets);
            }
            self.restart();
        }
        match located.failure {
            None => self.locating_failure.end(),
            Some(error) => {
                self.locating_failure.log(format!("cannot find the offsets of {TOPIC}: {error}"));
                self.locate(PAUSE);
            }
        }
    }

    /// Reads from the positions of the store on, with a new consumer: brokers hold a fetch until there are records, and
    /// a consumer has one fetch at a time.
    fn restart(&mut self) {
        self.consumer = Consumer::with_cluster(self.config.clone(), self.cluster.clone());
        for (partition, position) in self.assign() {
            if let Some(partition) = self.partitions.get(&partition) {
                // The partition is assigned, so the consumer does not refuse.
                let _ = self.consumer.seek(partition, position);
            }
        }
        self.manager.replayed.send_replace(());
    }

    /// Gives the consumer the metadata partitions of the store. Returns their positions there.
    fn assign(&mut self) -> BTreeMap<i32, i64> {
        let topic: Arc<str> = TOPIC.into();
        let positions = self.manager.store.read().positions();
        let partition = |partition| (partition, TopicPartition { topic: Arc::clone(&topic), partition });
        self.partitions = positions.keys().copied().map(partition).collect();
        self.consumer.assign(self.partitions.values().cloned());
        positions
    }

    fn replay(&mut self, records: &[ConsumerRecord]) {
        let mut ignored = None;
        let mut store = self.manager.store.write();
        for record in records {
            // A record without a value deletes one with its key from a compacted topic.
            let Some(value) = &record.value else { continue };
            if let Err(reason) = store.replay(record.partition, record.offset, value) {
                ignored = ignored.or(Some((record, reason)));
            }
        }
        for (metadata_partition, partition) in &self.partitions {
            if let Some(position) = self.consumer.position(partition) {
                store.advance(*metadata_partition, position);
            }
        }
        drop(store);
        self.manager.replayed.send_replace(());
        if let Some((ConsumerRecord { partition, offset, .. }, reason)) = ignored
            && IGNORED.allow("record").is_some()
        {
            tracing::warn!("{TOPIC}-{partition}, offset {offset}: {reason}");
        }
    }
}

/// Waits for the outcome of a future; for ever if there is none.
async fn outcome<T>(future: &mut Option<BoxFuture<'_, T>>) -> T {
    match future {
        Some(future) => future.await,
        None => std::future::pending().await,
    }
}

/// Finds log start and end of metadata partitions.
async fn locate(config: ClientConfig, unread: BTreeMap<i32, Vec<PartitionId>>) -> Located {
    let mut located = Located::default();
    let partition = |partition| TopicPartition::new(TOPIC, partition);
    let (starts, ends) = match offsets(config, unread.keys().copied().map(partition)).await {
        Ok(offsets) => offsets,
        Err(error) => return Located { failure: Some(error), ..located },
    };
    for (metadata_partition, waiting) in unread {
        let partition = partition(metadata_partition);
        match (starts.get(&partition), ends.get(&partition)) {
            (Some(Ok(start)), Some(Ok(end))) => {
                located.found.push((metadata_partition, waiting, start.offset..end.offset));
            }
            (Some(Err(error)), _) | (_, Some(Err(error))) => located.failure = Some(error.clone()),
            _ => {
                let code = ErrorCode::UnknownTopicOrPartition.code();
                located.failure = Some(Error::broker(partition.to_string(), code, None));
            }
        }
    }
    located
}

type Offsets = BTreeMap<TopicPartition, Result<FoundOffset, Error>>;

/// First offsets and ends of partitions.
async fn offsets(
    mut config: ClientConfig,
    partitions: impl Iterator<Item = TopicPartition>,
) -> Result<(Offsets, Offsets), Error> {
    config.default_api_timeout = config.default_api_timeout.min(LOCATE_PATIENCE);
    let admin = Admin::with_cluster(Cluster::lazy(&config)?);
    let mut wanted: BTreeMap<_, _> = partitions.map(|partition| (partition, OffsetSpec::Earliest)).collect();
    let starts = admin.list_offsets(&wanted).await?;
    wanted.values_mut().for_each(|spec| *spec = OffsetSpec::Latest);
    Ok((starts, admin.list_offsets(&wanted).await?))
}
