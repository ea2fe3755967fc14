//! Helpers for the unit tests and the integration tests.

use std::sync::Arc;

use ottla_connect_api::config::Config;
use ottla_connect_api::connector::{Errant, Guard, Origin, Plugin, SinkRecord};
use ottla_connect_api::sink::{Sink, SinkBatch, SinkContext};

/// Creates a sink task and opens it, as the worker does.
pub(crate) fn open(plugin: &dyn Plugin, config: Config) -> Box<dyn Sink> {
    open_with(plugin, config, &mut SinkContext::default())
}

pub(crate) fn open_with(plugin: &dyn Plugin, config: Config, context: &mut SinkContext) -> Box<dyn Sink> {
    let mut task = plugin.sink(config).unwrap();
    task.open(context);
    task
}

pub(crate) fn guarded(guard: impl Guard + 'static) -> SinkContext {
    let mut context = SinkContext::default();
    context.guard = Some(Arc::new(guard));
    context
}

pub(crate) fn batch(records: impl IntoIterator<Item = SinkRecord>) -> SinkBatch {
    SinkBatch::new(records.into_iter().collect())
}

/// A batch whose topics all have this ID.
pub(crate) fn batch_with_topic_id(records: Vec<SinkRecord>, id: Option<&str>) -> SinkBatch {
    let mut batch = SinkBatch::new(records);
    for run in batch.records.chunk_by(|a, b| a.record.topic == b.record.topic) {
        let topic = run[0].record.topic.as_str().into();
        batch.origins.push(Origin { topic, topic_id: id.map(str::to_owned), records: run.len() });
    }
    batch
}

pub(crate) fn places(rejected: &[Errant]) -> Vec<usize> {
    rejected.iter().map(|errant| errant.place).collect()
}
