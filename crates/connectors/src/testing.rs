//! Helpers for the unit tests and the integration tests.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use ottla_connect_api::config::Config;
use ottla_connect_api::connector::{Errant, Guard, OffsetReader, Origin, Plugin, SinkRecord, SourceKey};
use ottla_connect_api::data::{Data, Field, Record, Schema, Value};
use ottla_connect_api::sink::{Sink, SinkBatch, SinkContext};
use ottla_connect_api::{DataError, Work};
use ottla_http::{Handler, HttpServer};

/// Of two properties with the same name, the later one counts.
pub(crate) fn config(properties: &[(&str, &str)]) -> Config {
    Config(properties.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect())
}

pub(crate) fn text(text: &str) -> Value {
    Value::String(text.to_owned())
}

pub(crate) fn field(name: &str, schema: Schema) -> Field {
    Field { name: name.to_owned(), schema: Arc::new(schema) }
}

/// An object without a schema.
pub(crate) fn object(members: &[(&str, Value)]) -> Data {
    Data { schema: None, value: Value::Map(members.iter().map(|(name, value)| (text(name), value.clone())).collect()) }
}

pub(crate) fn record(topic: &str, key: Data, value: Data) -> Record {
    Record { topic: topic.to_owned(), partition: None, key, value, timestamp_ms: None, headers: Vec::new() }
}

/// The source offset that the worker has stored, for any partition.
#[derive(Debug, Clone)]
pub(crate) struct Stored(pub(crate) Option<SourceKey>);

impl OffsetReader for Stored {
    fn offset<'a>(&'a self, _: &'a SourceKey) -> Work<'a, Result<Option<SourceKey>, DataError>> {
        Box::pin(async { Ok(self.0.clone()) })
    }
}

/// Starts an HTTP server on a free loopback port.
pub(crate) async fn serve(handler: Arc<impl Handler>) -> HttpServer {
    HttpServer::start("mock", vec![SocketAddr::from((Ipv4Addr::LOCALHOST, 0))], handler).await.unwrap()
}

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
