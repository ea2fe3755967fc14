//! Runs source tasks without a worker.

use std::sync::Arc;
use std::time::Duration;

use ottla_connect_api::DataError;
use ottla_connect_api::connector::{Plugin, SourceKey, SourceRecord, SourceTask};
use ottla_env::time;

use crate::testing::{Stored, config};

/// Creates a task. Of two properties with the same name, the later one counts.
pub(crate) fn source(
    plugin: &dyn Plugin,
    properties: &[(&str, &str)],
    offset: Option<SourceKey>,
) -> Box<dyn SourceTask> {
    let config = config(properties);
    assert_eq!([plugin.check(&config), plugin.refused(&config)].concat(), []);
    plugin.source_task(config, Arc::new(Stored(offset))).unwrap()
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
