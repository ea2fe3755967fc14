//! The checks behind the warnings about a topic. Whether it is compacted is cached.

use std::time::Duration;

use ottla_client::Error;
use ottla_client::admin::{ConfigEntry, ConfigResource};
use ottla_env::diagnostic::Diagnostic;
use ottla_env::time::Instant;

use super::stores::DELETED_ROWS;
use crate::server::engine::Engine;

pub(super) const DEFAULT_TOMBSTONE_RETENTION: Duration = Duration::from_hours(24);

impl Engine {
    /// The configuration of a topic, which is empty if the server may not read it.
    async fn topic_config(&self, topic: &str) -> Result<Vec<ConfigEntry>, Error> {
        let resource = ConfigResource::Topic(topic.to_owned());
        let entries = Box::pin(self.admin.describe_configs(&resource)).await;
        entries.or_else(|error| if error.is_retriable() { Err(error) } else { Ok(Vec::new()) })
    }

    /// `None` if the brokers do not respond.
    pub(in crate::server) async fn is_compacted(&self, topic: &str) -> Option<bool> {
        if let Some(known) = self.topic_checks.is_compacted.get(topic, Instant::now()) {
            return Some(known);
        }
        let entries = self.topic_config(topic).await.ok()?;
        let policy =
            entries.iter().find(|entry| entry.name == "cleanup.policy").and_then(|entry| entry.value.as_deref());
        let is_compacted = policy.is_some_and(|policy| policy.contains("compact"));
        self.topic_checks.is_compacted.put(topic, is_compacted, Instant::now());
        Some(is_compacted)
    }

    /// Whether retention never deletes records of a topic. `None` if the brokers do not respond.
    pub(in crate::server) async fn is_only_compacted(&self, topic: &str) -> Option<bool> {
        let entries = self.topic_config(topic).await.ok()?;
        Some(
            entries.iter().any(|entry| {
                entry.name == "cleanup.policy" && entry.value.as_deref().map(str::trim) == Some("compact")
            }),
        )
    }

    /// How long a topic keeps its tombstones; forever unless it is compacted. `None` if the brokers do not respond.
    pub(super) async fn tombstone_retention(&self, topic: &str) -> Option<Duration> {
        let entries = self.topic_config(topic).await.ok()?;
        let value =
            |name: &str| entries.iter().find(|entry| entry.name == name).and_then(|entry| entry.value.as_deref());
        let retention = value("delete.retention.ms").and_then(|ms| ms.parse().ok()).map(Duration::from_millis);
        let is_compacted = value("cleanup.policy").is_none_or(|policy| policy.contains("compact"));
        Some(if is_compacted { retention.unwrap_or(DEFAULT_TOMBSTONE_RETENTION) } else { Duration::MAX })
    }

    /// Warns if compaction may have removed the tombstone of a row that a scan of this duration had already read.
    pub(in crate::server) async fn tombstone_warning(&self, topic: &str, elapsed: Duration) -> Option<Diagnostic> {
        let cause = match self.tombstone_retention(topic).await {
            None => "the brokers did not report delete.retention.ms in time".to_owned(),
            Some(retention) if elapsed < retention => return None,
            Some(retention) => format!("the scan outlasted delete.retention.ms={}", retention.as_millis()),
        };
        Some(Diagnostic::warning(DELETED_ROWS, topic, format!("The result may contain deleted rows: {cause}")))
    }

    /// Warns if a query reads all records of a topic that is compacted.
    pub(super) async fn compaction_warning(&self, topic: &str) -> Option<Diagnostic> {
        let message = match self.is_compacted(topic).await {
            Some(false) => return None,
            Some(true) => "The topic is compacted, and may still contain superseded records",
            None => {
                "The brokers did not report in time whether the topic is compacted, so it may contain superseded records"
            }
        };
        Some(Diagnostic::warning("superseded_records", topic, message).with_remedy("CREATE TABLE omits them"))
    }
}
