//! Runs source tasks without a worker.

use std::sync::Arc;
use std::time::Duration;

use ottla_connect_api::config::Config;
use ottla_connect_api::connector::{OffsetReader, Plugin, SourceKey, SourceRecord, SourceTask};
use ottla_connect_api::{DataError, Work};
use ottla_env::time;

use crate::support::config;

/// The offset of a connector with one source partition.
#[derive(Debug)]
pub(crate) struct Offset(pub(crate) Option<SourceKey>);

impl OffsetReader for Offset {
    fn offset<'a>(&'a self, _: &'a SourceKey) -> Work<'a, Result<Option<SourceKey>, DataError>> {
        Box::pin(async { Ok(self.0.clone()) })
    }
}

/// Creates a task. Of two properties with the same name, the later one counts.
pub(crate) fn source(
    plugin: &dyn Plugin,
    properties: &[(&str, &str)],
    offset: Option<SourceKey>,
) -> Box<dyn SourceTask> {
    let config = Config(config(properties));
    assert_eq!([plugin.check(&config), plugin.refused(&config)].concat(), []);
    plugin.source_task(config, Arc::new(Offset(offset))).unwrap()
}

/// The next records that have a topic, at least one.
pub(crate) async fn poll(task: &mut dyn SourceTask) -> Result<Vec<SourceRecord>, DataError> {
    let next = async {
        loop {
            let mut records = task.poll().await?;
            records.retain(|record| !record.record.topic.is_empty());
            if !records.is_empty() {
                return Ok(records);
            }
        }
    };
    time::timeout(Duration::from_mins(2), next).await.unwrap()
}
