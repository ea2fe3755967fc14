//! The readers that process records: the Rust consumer, Streams, persistent queries and sinks.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::Consumer;
use ottla_env::diagnostic::Diagnostics;
use ottla_serde::{AvroSerde, SchemaRegistry};
use ottla_streams::runtime::{KafkaStreams, State, StreamsConfig};
use ottla_streams::serde::BytesSerde;
use ottla_streams::{Consumed, StreamsBuilder};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::input::{Input, read_topic, request_json};
use super::{Reader, Report};
use crate::support::service::Service;

/// By default, a consumer notices an added partition only after five minutes.
pub(super) const METADATA_MAX_AGE: &str = "metadata.max.age.ms=500";

#[derive(Serialize, Deserialize)]
struct Row {
    id: i32,
}

fn serde(input: &Input<'_>) -> AvroSerde<Row> {
    let properties = [("schema.registry.url", input.gateway_url()), ("max.retries", "0".to_owned())];
    AvroSerde::for_values(&SchemaRegistry::new(properties).unwrap())
}

fn messages(diagnostics: &Diagnostics) -> String {
    diagnostics.list().iter().map(|diagnostic| format!("{diagnostic}\n")).collect()
}

#[derive(Default)]
pub(super) struct RustConsumer(Option<(Consumer, AvroSerde<Row>)>);

impl Reader for RustConsumer {
    const NAME: &str = "consumer";
    const STARTS_AT_END: bool = true;

    async fn start(&mut self, input: &Input<'_>) {
        let properties = [("isolation.level", "read_committed"), METADATA_MAX_AGE.split_once('=').unwrap()];
        let mut consumer = input.cluster.node.consumer(&input.name, &properties).await;
        consumer.subscribe([input.topic.as_str()]).unwrap();
        self.0 = Some((consumer, serde(input)));
    }

    async fn stop(&mut self) {
        self.0.take().unwrap().0.close().await.unwrap();
    }

    async fn report(&mut self, _: &Input<'_>) -> Report {
        let ((consumer, serde), diagnostics) = (self.0.as_mut().unwrap(), Diagnostics::default());
        let polled = diagnostics.scope(consumer.poll(Duration::from_millis(200))).await;
        let mut report = Report { diagnostics: messages(&diagnostics), ..Report::default() };
        let records = polled.inspect_err(|error| report.diagnostics += &error.to_string()).unwrap_or_default();
        for (index, record) in records.iter().enumerate() {
            match serde.decode(record).await {
                Ok(row) => report.ids.extend(row.map(|row| row.id)),
                Err(error) if error.is_malformed() => {}
                Err(error) => {
                    report.diagnostics += &error.to_string();
                    for unread in records[index..].iter().rev() {
                        consumer.seek(&unread.topic_partition(), unread.offset).unwrap();
                    }
                    break;
                }
            }
        }
        report
    }
}

#[derive(Default)]
pub(super) struct Streams {
    application: Option<(KafkaStreams, TempDir)>,
    ids: Arc<Mutex<BTreeSet<i32>>>,
    diagnostics: Diagnostics,
}

impl Reader for Streams {
    const NAME: &str = "streams";

    async fn start(&mut self, input: &Input<'_>) {
        let (builder, ids, state) = (StreamsBuilder::new(), Arc::clone(&self.ids), TempDir::new().unwrap());
        let rows = builder.stream_with::<Vec<u8>, Row>(&input.topic, Consumed::with(BytesSerde, serde(input)));
        rows.values().for_each(move |row| ids.lock().extend([row.id]));
        let mut config = StreamsConfig::new(&input.name);
        config.set("bootstrap.servers", &input.broker().to_string()).unwrap();
        config.set("state.dir", state.path().to_str().unwrap()).unwrap();
        let handler = "org.apache.kafka.streams.errors.LogAndContinueExceptionHandler";
        config.set("deserialization.exception.handler", handler).unwrap();
        let application = KafkaStreams::new(builder.build().unwrap(), config).unwrap();
        self.diagnostics.sync_scope(|| application.start()).unwrap();
        self.application = Some((application, state));
    }

    async fn stop(&mut self) {
        self.application.take().unwrap().0.close(Duration::from_secs(60)).await.unwrap();
    }

    async fn report(&mut self, _: &Input<'_>) -> Report {
        let (application, _) = self.application.as_ref().unwrap();
        let error = application.error().or(application.failure()).map(|error| error.to_string());
        let diagnostics = messages(&self.diagnostics) + &error.or(application.blocked()).unwrap_or_default();
        Report { ids: self.ids.lock().clone(), diagnostics, has_stopped: application.state() == State::Error }
    }
}

/// A SQL server with the stream `input`.
#[derive(Default)]
pub(super) struct SqlServer {
    running: Option<(Service, SocketAddr)>,
    state: Option<TempDir>,
}

impl SqlServer {
    /// Starts the server. At its first start, it also runs these statements.
    pub(super) async fn start(&mut self, input: &Input<'_>, statements: &str) {
        let is_new = self.state.is_none();
        let state = self.state.get_or_insert_with(|| TempDir::new().unwrap()).path().display();
        let (broker, name, registry) = (input.broker(), &input.name, input.gateway_url());
        let line = format!(
            "sql-server -b {broker} --set listeners=http://127.0.0.1:0 --set ksql.service.id={name} \
             --set ksql.schema.registry.url={registry} --set ksql.streams.state.dir={state}"
        );
        self.running = Some(Service::start(&line).await);
        if is_new {
            let source =
                format!("CREATE STREAM input (id INT) WITH (KAFKA_TOPIC='{}', VALUE_FORMAT='AVRO');", input.topic);
            let response = self.execute(&(source + statements)).await;
            assert!(response.is_array(), "{response}");
        }
    }

    pub(super) async fn stop(&mut self) {
        self.running.take().unwrap().0.stop().await;
    }

    pub(super) fn address(&self) -> SocketAddr {
        self.running.as_ref().unwrap().1
    }

    async fn execute(&self, statements: &str) -> Value {
        request_json(self.address(), "POST /ksql", &json!({ "ksql": statements })).await
    }
}

#[derive(Default)]
pub(super) struct PersistentQuery(SqlServer);

impl Reader for PersistentQuery {
    const NAME: &str = "persistent";

    async fn start(&mut self, input: &Input<'_>) {
        let output = format!("KAFKA_TOPIC='{}-output', VALUE_FORMAT='DELIMITED'", input.name);
        self.0.start(input, &format!("CREATE STREAM output WITH ({output}) AS SELECT id FROM input;")).await;
    }

    async fn stop(&mut self) {
        self.0.stop().await;
    }

    async fn report(&mut self, input: &Input<'_>) -> Report {
        let rows = read_topic(&input.cluster.admin, &format!("{}-output", input.name)).await;
        let ids =
            rows.iter().map(|row| str::from_utf8(row.value.as_ref().unwrap()).unwrap().parse().unwrap()).collect();
        let id = self.0.execute("SHOW QUERIES;").await[0]["queries"][0]["id"].take();
        let query = &self.0.execute(&format!("EXPLAIN {};", id.as_str().unwrap_or_default())).await[0];
        Report {
            ids,
            diagnostics: format!("{}\n{}", query["warnings"], query["queryDescription"]["queryErrors"]),
            has_stopped: false,
        }
    }
}

/// A standalone Connect worker with one connector.
#[derive(Default)]
pub(super) struct Worker {
    running: Option<(Service, SocketAddr)>,
    directory: Option<TempDir>,
}

impl Worker {
    pub(super) async fn start(&mut self, input: &Input<'_>, properties: &str) {
        let directory = self.directory.get_or_insert_with(|| TempDir::new().unwrap()).path();
        let [worker, connector, offsets] = ["worker", "connector", "offsets"].map(|name| directory.join(name));
        let offsets = format!("offset.storage.file.filename={}\nconsumer.{METADATA_MAX_AGE}\n", offsets.display());
        ottla_env::fs::write_atomically(&worker, format!("listeners=http://127.0.0.1:0\n{offsets}")).unwrap();
        let properties = format!("name={} errors.tolerance=all {properties}", input.name);
        ottla_env::fs::write_atomically(&connector, properties.replace(' ', "\n")).unwrap();
        let line = format!("connect standalone {} {} -b {}", worker.display(), connector.display(), input.broker());
        self.running = Some(Service::start(&line).await);
    }

    pub(super) async fn stop(&mut self) {
        self.running.take().unwrap().0.stop().await;
    }

    pub(super) async fn report(&self, input: &Input<'_>, ids: BTreeSet<i32>) -> Report {
        let line = format!("GET /connectors/{}/status", input.name);
        let status = request_json(self.running.as_ref().unwrap().1, &line, &Value::Null).await;
        let task = &status["tasks"][0];
        Report { ids, diagnostics: format!("{task}\n{}", status["connector"]), has_stopped: task["state"] == "FAILED" }
    }
}

#[derive(Default)]
pub(super) struct HttpSink(Worker);

impl Reader for HttpSink {
    const NAME: &str = "sink";

    async fn start(&mut self, input: &Input<'_>) {
        let (topic, url) = (&input.topic, input.gateway_url());
        let properties = format!(
            "connector.class=io.aiven.kafka.connect.http.HttpSinkConnector topics={topic} http.url={url}/sink \
             http.authorization.type=none retry.backoff.ms=200 \
             key.converter=org.apache.kafka.connect.converters.ByteArrayConverter \
             value.converter=io.confluent.connect.avro.AvroConverter value.converter.schema.registry.url={url}"
        );
        self.0.start(input, &properties).await;
    }

    async fn stop(&mut self) {
        self.0.stop().await;
    }

    async fn report(&mut self, input: &Input<'_>) -> Report {
        let ids = input.gateway.received.lock().iter().map(|row| row["id"].as_i64().unwrap() as i32).collect();
        self.0.report(input, ids).await
    }
}
