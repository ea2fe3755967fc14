//! The topic `__remote_log_metadata`: creates it with Kafka's settings, and checks one that exists.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_client::admin::{ConfigResource, NewTopic};
use ottla_client::{Admin, Error, ErrorCode};
use ottla_env::time;

use super::config::RemoteLogMetadataConfig;

/// Its name.
pub(super) const TOPIC: &str = "__remote_log_metadata";

/// Time for brokers to learn of a new topic.
const SOON: Duration = Duration::from_millis(100);

/// Why the topic cannot be used.
#[derive(Debug, thiserror::Error)]
pub(super) enum TopicError {
    /// A request failed.
    #[error("cannot reach {TOPIC}: {0}")]
    Client(#[from] Error),
    /// A cluster with fewer brokers than replicas.
    #[error("cannot create {TOPIC} with remote.log.metadata.topic.replication.factor={replication_factor}: {error}")]
    Create { error: Error, replication_factor: i16 },
    /// Brokers with other numbers of partitions would look for records in different partitions.
    #[error(
        "{TOPIC} has {found} partitions, but remote.log.metadata.topic.num.partitions is {expected}. Set it to {found} on \
         every broker. Segments that were copied with another number of partitions cannot be found"
    )]
    Partitions { found: usize, expected: i32 },
    /// Its records have no keys, which compacted topics refuse.
    #[error("{TOPIC} has cleanup.policy={0}, which rejects records without keys. Set it to delete")]
    Policy(String),
}

/// Creates the topic if it is missing, and checks one that exists.
pub(super) async fn prepare(admin: &Admin, config: &RemoteLogMetadataConfig) -> Result<(), TopicError> {
    let found = loop {
        if let Some(found) = partitions(admin).await? {
            break found;
        }
        match create(admin, config).await {
            Ok(()) => return Ok(()),
            // Another broker was faster, and the broker that was asked does not know the topic yet.
            Err(error) if error.code() == Some(ErrorCode::TopicAlreadyExists) => time::sleep(SOON).await,
            Err(error) => {
                return Err(TopicError::Create { error, replication_factor: config.replication_factor });
            }
        }
    };
    if usize::try_from(config.partitions) != Ok(found) {
        return Err(TopicError::Partitions { found, expected: config.partitions });
    }
    check_configs(admin, config).await
}

/// The number of partitions; `None` if there is no such topic.
pub(super) async fn partitions(admin: &Admin) -> Result<Option<usize>, Error> {
    let views = admin.describe_topics(&[TOPIC.to_owned()]).await?;
    match views.first().map(|view| (view.error, view.partitions.len())) {
        None | Some((ErrorCode::UnknownTopicOrPartition, _)) => Ok(None),
        Some((ErrorCode::None, partitions)) => Ok(Some(partitions)),
        Some((code, _)) => Err(Error::broker(format!("topic {TOPIC}"), code.code(), None)),
    }
}

pub(super) async fn create(admin: &Admin, config: &RemoteLogMetadataConfig) -> Result<(), Error> {
    let configs = [
        ("cleanup.policy", "delete".to_owned()),
        ("retention.ms", config.retention_ms.to_string()),
        ("retention.bytes", "-1".to_owned()),
        ("min.insync.replicas", config.min_isr.to_string()),
        ("remote.storage.enable", "false".to_owned()),
    ];
    let topic = NewTopic {
        name: TOPIC.to_owned(),
        partitions: Some(config.partitions),
        replication_factor: Some(config.replication_factor),
        configs: configs.into_iter().map(|(name, value)| (name.to_owned(), value)).collect(),
        ..NewTopic::default()
    };
    for created in admin.create_topics(&[topic], false).await?.into_values() {
        let created = created?;
        tracing::info!(
            "Topic {TOPIC} created. TopicId: {}, numPartitions: {}, replicationFactor: {}",
            created.id,
            config.partitions,
            config.replication_factor,
        );
    }
    Ok(())
}

async fn check_configs(admin: &Admin, config: &RemoteLogMetadataConfig) -> Result<(), TopicError> {
    let entries = admin.describe_configs(&ConfigResource::Topic(TOPIC.to_owned())).await?;
    let mut values: BTreeMap<_, _> = entries.into_iter().filter_map(|e| Some((e.name, e.value?))).collect();
    if let Some(policy) = values.remove("cleanup.policy").filter(|policy| policy.contains("compact")) {
        return Err(TopicError::Policy(policy));
    }
    if let Some(retention) = values.remove("retention.ms").filter(|value| *value != config.retention_ms.to_string()) {
        tracing::warn!(
            "{TOPIC} has retention.ms={retention}, but remote.log.metadata.topic.retention.ms is {}: remote \
             segments are lost when their metadata records are deleted",
            config.retention_ms,
        );
    }
    if let Some(retention) = values.remove("retention.bytes").filter(|value| value != "-1") {
        tracing::warn!(
            "{TOPIC} has retention.bytes={retention}: remote segments are lost when their metadata records are deleted. Set it to -1"
        );
    }
    Ok(())
}
