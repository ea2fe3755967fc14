//! `MirrorHeartbeatConnector`: a record in the target at each interval, which shows that the connection of two clusters
//! works.

use std::time::Duration;

use ottla_connect_api::config::Config;
use ottla_connect_api::connector::{Connector, SourceKey, SourceRecord, SourceTask};
use ottla_connect_api::data::Record;
use ottla_connect_api::{DataError, Work};
use ottla_env::time;
use ottla_schemas::json::Json;

use super::policy::HEARTBEATS;
use super::settings::{Job, Settings, Side};
use super::{data, properties as p, records, topics};

/// Creates the topic, and has one task.
#[derive(Debug)]
pub(super) struct HeartbeatConnector {
    settings: Settings,
    /// Runs until the topic is there.
    create: Job,
}

impl HeartbeatConnector {
    pub(super) fn new(config: Config) -> Result<Self, DataError> {
        Ok(Self { settings: Settings::new(config)?, create: Job::new(None, Duration::ZERO) })
    }

    fn has_task(&self) -> Result<bool, DataError> {
        Ok(self.settings.config.boolean(&p::ENABLED)? && self.settings.config.boolean(&p::EMIT_HEARTBEATS)?)
    }

    async fn create_topic(&mut self) {
        let settings = &self.settings;
        let creating = async {
            let target = settings.admin(Side::Target, "heartbeat-target-admin").await?;
            let replicas = settings.config.int(&p::HEARTBEATS_REPLICATION_FACTOR)?;
            topics::create_compacted(&target, Side::Target, HEARTBEATS, replicas).await
        };
        let outcome = creating.await;
        self.create.ended(&outcome, "creating the heartbeats topic");
    }
}

impl Connector for HeartbeatConnector {
    fn task_configs(&mut self, _: usize) -> Work<'_, Result<Vec<Config>, DataError>> {
        Box::pin(async {
            if !self.has_task()? {
                return Ok(Vec::new());
            }
            self.create_topic().await;
            Ok(vec![self.settings.config.clone()])
        })
    }

    fn changed(&mut self) -> Work<'_, ()> {
        Box::pin(async {
            while let Some(due) = self.create.due() {
                time::sleep_until(due).await;
                self.create_topic().await;
            }
            std::future::pending().await
        })
    }
}

/// Writes the heartbeats.
#[derive(Debug)]
pub(super) struct HeartbeatTask {
    settings: Settings,
    beat: Job,
}

impl HeartbeatTask {
    pub(super) fn new(config: Config) -> Result<Self, DataError> {
        let settings = Settings::new(config)?;
        let interval = settings.interval(&p::EMIT_HEARTBEATS, &p::EMIT_HEARTBEATS_INTERVAL)?;
        Ok(Self { beat: Job::new(interval, interval.unwrap_or_default()), settings })
    }

    fn record(&self) -> Result<SourceRecord, DataError> {
        let (source, target) = (&self.settings.source, &self.settings.target);
        let now = time::wall_clock_ms();
        Ok(SourceRecord {
            source_partition: SourceKey::from([
                ("sourceClusterAlias".to_owned(), Json::String(source.clone())),
                ("targetClusterAlias".to_owned(), Json::String(target.clone())),
            ]),
            source_offset: SourceKey::from([("offset".to_owned(), Json::Number(0.into()))]),
            record: Record {
                topic: HEARTBEATS.to_owned(),
                partition: Some(0),
                key: data(Some(records::heartbeat_key(source, target)?.into())),
                value: data(Some(records::heartbeat_value(now).into())),
                timestamp_ms: Some(now),
                headers: Vec::new(),
            },
        })
    }
}

impl SourceTask for HeartbeatTask {
    fn poll(&mut self) -> Work<'_, Result<Vec<SourceRecord>, DataError>> {
        Box::pin(async {
            let Some(due) = self.beat.due() else { return std::future::pending().await };
            time::sleep_until(due).await;
            let record = self.record();
            self.beat.ended(&record, "writing a heartbeat");
            record.map(|record| vec![record])
        })
    }
}
