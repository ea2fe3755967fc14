//! The spans of the client crate with OpenTelemetry, and the metrics of a share consumer.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use opentelemetry::Context;
use opentelemetry::propagation::TextMapPropagator;
use opentelemetry::trace::{SpanKind, Status, TraceContextExt, TracerProvider};
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::propagation::TraceContextPropagator;
use opentelemetry_sdk::trace::{SdkTracerProvider, Span, SpanData, SpanProcessor};
use ottla_client::admin::{ConfigChange, ConfigResource};
use ottla_client::{ConsumerConfig, ConsumerRecord, Producer, ProducerRecord, ShareConsumer, TopicPartition};
use parking_lot::Mutex;
use tracing::Instrument;
use tracing_subscriber::layer::SubscriberExt;

use crate::support::{Node, eventually, with_node};

#[allow(dead_code, unreachable_pub, reason = "`main` and its arguments are for `cargo run --example`")]
#[path = "../../client/examples/trace_propagation.rs"]
mod trace_propagation;

use trace_propagation::OpenTelemetry;

const TRACE_ID: &str = "0123456789abcdef0011223344556677";
const TRACEPARENT: &str = "00-0123456789abcdef0011223344556677-8899aabbccddeeff-01";

/// The spans that have ended.
#[derive(Debug, Clone, Default)]
struct Spans(Arc<Mutex<Vec<SpanData>>>);

impl Spans {
    /// Removes the only span with this name.
    fn take(&self, name: &str) -> SpanData {
        let mut named = Vec::from_iter(self.0.lock().extract_if(.., |span| span.name == name));
        assert_eq!(named.len(), 1, "spans named {name}");
        named.remove(0)
    }
}

impl SpanProcessor for Spans {
    fn on_start(&self, _: &mut Span, _: &Context) {}

    fn on_end(&self, span: SpanData) {
        self.0.lock().push(span);
    }

    fn force_flush(&self) -> OTelSdkResult {
        Ok(())
    }

    fn shutdown_with_timeout(&self, _: Duration) -> OTelSdkResult {
        Ok(())
    }
}

fn attribute(span: &SpanData, name: &str) -> Option<String> {
    span.attributes.iter().find(|pair| pair.key.as_str() == name).map(|pair| pair.value.to_string())
}

fn headers(record: &ConsumerRecord) -> Vec<(String, String)> {
    let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).unwrap();
    record.headers.iter().map(|(key, value)| (text(key), text(value.as_deref().unwrap()))).collect()
}

/// Reads a record of the topic `orders`, and returns it with its `process` span.
async fn process(node: &Node, offset: i64) -> (ConsumerRecord, tracing::Span) {
    let (mut consumer, partition) = (node.consumer("kitchen", &[]).await, TopicPartition::new("orders", 0));
    consumer.assign([partition.clone()]);
    consumer.seek(&partition, offset).unwrap();
    let record = consumer.recv().await.unwrap();
    let span = consumer.tracer(OpenTelemetry).process_span(&record);
    (record, span)
}

/// Writes a record with these headers to `orders`, and returns its offset.
async fn write(producer: &Producer, headers: &[(&str, Option<&[u8]>)]) -> i64 {
    let record = ProducerRecord::new("orders", b"v").with_headers(headers);
    producer.send(record).await.unwrap().wait().await.unwrap().offset
}

async fn the_example_has_one_trace(node: &Node, spans: &Spans) {
    trace_propagation::run(&node.server.address().to_string(), "orders").await.unwrap();
    let (checkout, send, process) = (spans.take("checkout"), spans.take("send orders"), spans.take("process orders"));
    assert_eq!(send.parent_span_id, checkout.span_context.span_id());
    assert_eq!(process.parent_span_id, send.span_context.span_id());
    assert_eq!(process.span_context.trace_id(), checkout.span_context.trace_id());
    assert_eq!((&send.span_kind, &process.span_kind), (&SpanKind::Producer, &SpanKind::Consumer));
    for (span, operation) in [(&send, "send"), (&process, "process")] {
        for (name, value) in [
            ("messaging.system", "kafka"),
            ("messaging.operation.name", operation),
            ("messaging.operation.type", operation),
            ("messaging.destination.name", "orders"),
            ("messaging.destination.partition.id", "0"),
            ("messaging.kafka.offset", "0"),
            ("messaging.client.id", "ottla-client"),
        ] {
            assert_eq!(attribute(span, name).as_deref(), Some(value), "{name} of {operation}");
        }
        let text = format!("{span:?}");
        assert!(!text.contains("one coffee") && !text.contains("table 7"), "{text}");
    }
}

/// OpenTelemetry's own propagator reads the headers that result.
async fn a_foreign_trace_continues_with_its_state(node: &Node, spans: &Spans, traced: &Producer) {
    let foreign = [("traceparent", Some(TRACEPARENT.as_bytes())), ("tracestate", Some("a=1,b=2".as_bytes()))];
    let (_, span) = process(node, write(&node.producer(&[]).await, &foreign).await).await;
    let offset = write(traced, &[]).instrument(span).await;
    let (processed, send) = (spans.take("process orders"), spans.take("send orders"));
    assert_eq!(attribute(&processed, "messaging.consumer.group.name").as_deref(), Some("kitchen"));
    assert_eq!(processed.parent_span_id.to_string(), "8899aabbccddeeff");

    let (record, _) = process(node, offset).await;
    let context = TraceContextPropagator::new().extract(&headers(&record).into_iter().collect::<HashMap<_, _>>());
    let sent = context.span().span_context().clone();
    assert_eq!(sent.trace_id().to_string(), TRACE_ID);
    assert_eq!(sent.span_id(), send.span_context.span_id());
    assert_eq!(sent.trace_state().header(), "a=1,b=2");
}

async fn an_invalid_header_of_the_application_is_kept_and_ignored(node: &Node, spans: &Spans, traced: &Producer) {
    let (record, span) = process(node, write(traced, &[("TraceParent", Some("?".as_bytes()))]).await).await;
    drop(span);
    assert_eq!(headers(&record), [("TraceParent".to_owned(), "?".to_owned())]);
    assert_eq!(spans.take("process orders").parent_span_id.to_bytes(), [0; 8]);
}

async fn a_record_with_a_context_is_sent_in_a_client_span(spans: &Spans, traced: &Producer) {
    for (name, kind) in [("traceparent", SpanKind::Client), ("tracestate", SpanKind::Producer)] {
        spans.0.lock().clear();
        write(traced, &[(name, Some(TRACEPARENT.as_bytes()))]).await;
        assert_eq!(spans.take("send orders").span_kind, kind, "{name}");
    }
}

async fn tracing_is_off_by_default(node: &Node, spans: &Spans) {
    let offset = write(&node.producer(&[]).await, &[]).instrument(tracing::info_span!("checkout")).await;
    assert!(spans.0.lock().iter().all(|span| span.name == "checkout"));
    assert!(process(node, offset).await.0.headers.is_empty());
}

async fn a_rejected_record_has_an_error(node: &Node, spans: &Spans, traced: &Producer) {
    node.create("small", &[("max.message.bytes", "1000")]).await;
    assert!(traced.send(ProducerRecord::new("small", &[b'x'; 2000])).await.unwrap().wait().await.is_err());
    let send = spans.take("send small");
    assert_eq!(attribute(&send, "error.type").as_deref(), Some("MESSAGE_TOO_LARGE"));
    assert!(matches!(send.status, Status::Error { .. }));
}

/// This is one test, because `tracing` caches for the whole process whether a subscriber wants a span.
#[test]
fn spans_continue_through_the_headers_of_records() {
    let spans = Spans::default();
    let provider = SdkTracerProvider::builder().with_span_processor(spans.clone()).build();
    let layer = tracing_opentelemetry::layer().with_tracer(provider.tracer("test"));
    let _default = tracing::subscriber::set_default(tracing_subscriber::registry().with(layer));
    with_node(&[("offsets.topic.replication.factor", "1")], |node| async move {
        node.create("orders", &[]).await;
        let traced = node.producer(&[]).await.with_tracing(OpenTelemetry);
        the_example_has_one_trace(&node, &spans).await;
        a_foreign_trace_continues_with_its_state(&node, &spans, &traced).await;
        spans.0.lock().clear();
        an_invalid_header_of_the_application_is_kept_and_ignored(&node, &spans, &traced).await;
        a_record_with_a_context_is_sent_in_a_client_span(&spans, &traced).await;
        spans.0.lock().clear();
        tracing_is_off_by_default(&node, &spans).await;
        a_rejected_record_has_an_error(&node, &spans, &traced).await;
        assert_eq!(traced.send_ready(&[ProducerRecord::new("orders", b"v")]).records, 0, "it would have no span");
    });
}

#[test]
fn a_share_consumer_counts_records_and_acknowledgements() {
    let properties = [
        ("offsets.topic.replication.factor", "1"),
        ("share.coordinator.state.topic.replication.factor", "1"),
        ("share.coordinator.state.topic.min.isr", "1"),
        ("share.coordinator.state.topic.num.partitions", "1"),
        ("group.share.min.heartbeat.interval.ms", "200"),
        ("group.share.heartbeat.interval.ms", "200"),
    ];
    with_node(&properties, |node| async move {
        node.create("t", &[]).await;
        node.fill("t", 5, 1).await;
        let (admin, group) = (node.admin().await, ConfigResource::Group("g".to_owned()));
        let reset = "share.auto.offset.reset";
        let change = [(reset.to_owned(), ConfigChange::Set("earliest".to_owned()))];
        admin.alter_configs(&group, &change, false).await.unwrap();
        eventually(reset, async || {
            let configs = admin.describe_configs(&group).await.unwrap();
            configs.iter().any(|config| config.name == reset && config.value.as_deref() == Some("earliest"))
        })
        .await;

        let config = ConsumerConfig { client: node.client(), group_id: Some("g".to_owned()), ..Default::default() };
        let (mut consumer, mut count) = (ShareConsumer::connect(config, ["t"]).await.unwrap(), 0);
        let handle = consumer.metrics_handle();
        eventually("five records", async || {
            count += consumer.poll(Duration::from_millis(100)).await.unwrap().len();
            count == 5
        })
        .await;
        consumer.commit().await.unwrap();
        let metrics = consumer.metrics();
        // A record with a value of one byte is encoded in eight.
        assert_eq!((metrics.records_consumed_total, metrics.bytes_consumed_total), (5, 5 * 8));
        assert_eq!((metrics.acknowledgements_send_total, metrics.acknowledgement_failure_total), (5, 0));
        assert_eq!((metrics.rebalance_total, metrics.assigned_partitions), (1, 1));
        assert_eq!(metrics.fetch_total, metrics.fetch_throttle_time.count);
        consumer.close().await.unwrap();
        assert_eq!((handle.get().records_consumed_total, handle.get().assigned_partitions), (5, 0));
    });
}
