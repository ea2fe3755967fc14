//! [`SourceOffsets`]: the positions of one source connector. They are in the worker's topic or file, or in a topic of
//! the connector's own (`offsets.storage.topic`), which comes first.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ottla_client::{Admin, Cluster, Consumer, TopicPartition, state_topic};
use ottla_connect_api::config::Config;
use ottla_connect_api::connector::{OffsetReader, SourceKey};
use ottla_connect_api::{DataError, History, HistoryTopic, Work};
use ottla_env::time;

use super::{Entry, Offsets, Positions, key};
use crate::runtime::config::{StorageTopic, WorkerConfig};
use crate::runtime::context::Context;
use crate::runtime::fault::Fault;
use crate::runtime::history::KeptHistory;
use crate::runtime::journal::{Journal, Scope};
use crate::runtime::topics;

/// Time to copy positions into the worker's topic.
const COPY_PATIENCE: Duration = Duration::from_secs(5);

/// The positions of one source connector.
#[derive(Debug)]
pub(crate) struct SourceOffsets {
    connector: String,
    /// Those in the worker's topic or file.
    worker: Arc<Offsets>,
    journal: Journal,
    /// Those in the connector's own topic, with its name.
    own: Option<(String, Offsets)>,
    /// Of the worker, whose cluster has the connector's topics.
    config: Arc<WorkerConfig>,
    /// Whether `worker` has what other workers have stored before.
    is_fresh: AtomicBool,
}

impl SourceOffsets {
    /// Reads the connector's own topic, if it has one. The topic is created if it is missing.
    pub(crate) async fn open(context: &Context, name: &str, connector: &Config) -> Result<Self, Fault> {
        let topic = context.config.own_offsets_topic(connector).map_err(ottla_client::Error::from)?;
        let own = match topic {
            Some(topic) => Some((topic.clone(), read(context, name, connector, topic).await?)),
            None => None,
        };
        Ok(Self {
            connector: name.to_owned(),
            worker: Arc::clone(&context.offsets),
            journal: context.journal.clone(),
            own,
            config: Arc::clone(&context.config),
            is_fresh: AtomicBool::new(false),
        })
    }

    /// Reads what other workers have stored before.
    async fn refresh(&self) -> Result<(), Fault> {
        if !self.is_fresh.load(Ordering::Acquire) {
            self.journal.refresh(Scope::Offsets).await?;
            self.is_fresh.store(true, Ordering::Release);
        }
        Ok(())
    }

    /// All positions.
    pub(crate) async fn all(&self) -> Result<Vec<(SourceKey, SourceKey)>, Fault> {
        self.refresh().await?;
        let mut all = self.own.as_ref().map(|(_, own)| own.of(&self.connector)).unwrap_or_default();
        let own: BTreeSet<String> = all.iter().map(|(partition, _)| key::name(partition)).collect();
        for (partition, position) in self.worker.of(&self.connector) {
            if !own.contains(&key::name(&partition)) {
                all.push((partition, position));
            }
        }
        Ok(all)
    }

    /// Stores positions. They are durable when it returns. Those in the worker's topic are a copy if the connector has
    /// a topic of its own, and nobody needs them but a connector without one.
    pub(crate) async fn store(&self, positions: &Positions) -> Result<(), DataError> {
        let Some((_, own)) = &self.own else { return self.worker.store(&self.connector, positions).await };
        // A position that is forgotten in the first place would come back from the second.
        let (known, forgotten): (Positions, Positions) =
            positions.iter().cloned().partition(|(_, position)| position.is_some());
        if !forgotten.is_empty() {
            self.worker.store(&self.connector, &forgotten).await?;
        }
        own.store(&self.connector, positions).await?;
        self.copy(&known).await;
        Ok(())
    }

    /// The topic that has the positions first.
    pub(crate) fn topic(&self) -> &str {
        self.own.as_ref().map_or(&self.config.offset_topic.name, |(topic, _)| topic)
    }

    /// The records that store positions in that topic.
    pub(crate) fn entries(&self, positions: &Positions) -> Vec<Entry> {
        let offsets = self.own.as_ref().map_or(&*self.worker, |(_, own)| own);
        offsets.entries(&self.connector, positions)
    }

    /// A transaction with these records is committed.
    pub(crate) async fn committed(&self, entries: Vec<Entry>, positions: &Positions) {
        match &self.own {
            Some((_, own)) => {
                own.put(entries);
                self.copy(positions).await;
            }
            None => self.worker.put(entries),
        }
    }

    async fn copy(&self, positions: &Positions) {
        let copied = time::timeout(COPY_PATIENCE, self.worker.store(&self.connector, positions)).await;
        if !matches!(copied, Ok(Ok(()))) {
            tracing::warn!(connector = self.connector, "failed to copy offsets to the worker's topic");
        }
    }
}

impl OffsetReader for SourceOffsets {
    fn offset<'a>(&'a self, partition: &'a SourceKey) -> Work<'a, Result<Option<SourceKey>, DataError>> {
        Box::pin(async {
            if let Some(position) = self.own.as_ref().and_then(|(_, own)| own.position(&self.connector, partition)) {
                return Ok(Some(position));
            }
            // Another worker may have run the task before.
            self.refresh().await.map_err(|fault| DataError::new(fault.message))?;
            Ok(self.worker.position(&self.connector, partition))
        })
    }

    fn stored_partitions(&self) -> Work<'_, Result<Vec<SourceKey>, DataError>> {
        Box::pin(async {
            let all = self.all().await.map_err(|fault| DataError::new(fault.message))?;
            Ok(all.into_iter().map(|(partition, _)| partition).collect())
        })
    }

    fn history(&self, topic: HistoryTopic) -> Work<'_, Result<Option<Box<dyn History>>, DataError>> {
        Box::pin(KeptHistory::serve(&self.config, &self.connector, topic))
    }
}

/// Reads a connector's own topic in the cluster of its records.
async fn read(context: &Context, name: &str, connector: &Config, topic: String) -> Result<Offsets, Fault> {
    let client = |error| Fault::from(ottla_client::Error::from(error));
    let producer = context.config.producer(connector, &format!("connector-offsets-{name}")).map_err(client)?;
    let cluster = Cluster::connect(&producer.client).await?.without_auto_create();
    let admin = Admin::with_cluster(cluster.clone());
    let wanted = StorageTopic { name: topic.clone(), ..context.config.offset_topic.clone() };
    let partitions = topics::ensure(&admin, &wanted).await?;
    let partitions: Vec<_> = (0..partitions).map(|partition| TopicPartition::new(topic.as_str(), partition)).collect();
    let mut reader = context.config.consumer(name, connector, &producer.client.client_id).map_err(client)?;
    reader.set("isolation.level", "read_committed").map_err(client)?;
    reader.set("auto.offset.reset", "earliest").map_err(client)?;
    let mut consumer = Consumer::with_cluster(reader, cluster.clone());
    consumer.assign(partitions.iter().cloned());
    let offsets = Offsets::in_topic(topics::producer(&cluster)?, topic);
    state_topic::await_confirmed_leaders(&admin, &partitions).await?;
    topics::read_to_end(&admin, &mut consumer, partitions, |records| {
        for record in records {
            if let Some(key) = &record.key {
                offsets.replay_of(name, key, record.value.as_deref());
            }
        }
    })
    .await?;
    Ok(offsets)
}
