//! Sends a record and processes it in the same OpenTelemetry trace, and prints the trace context on both sides.
//!
//! Run it with a broker at hand: `cargo run -p ottla-client --example trace_propagation -- localhost:9092 my-topic`

use opentelemetry::Context;
use opentelemetry::trace::{SpanContext, SpanId, TraceContextExt, TraceFlags, TraceId, TracerProvider};
use opentelemetry_sdk::trace::SdkTracerProvider;
use ottla_client::trace::{Propagator, TraceContext};
use ottla_client::{Consumer, ConsumerConfig, Producer, ProducerConfig, ProducerRecord, TopicPartition};
use tracing::{Instrument, Span};
use tracing_opentelemetry::OpenTelemetrySpanExt;
use tracing_subscriber::layer::SubscriberExt;

/// Connects the client to `tracing-opentelemetry`. Copy it into an application.
#[derive(Debug, Clone, Copy)]
pub struct OpenTelemetry;

impl Propagator for OpenTelemetry {
    fn context_of(&self, span: &Span) -> Option<TraceContext> {
        let own = span.context().span().span_context().clone();
        let context = TraceContext::new(own.trace_id().to_bytes(), own.span_id().to_bytes(), own.trace_flags().to_u8());
        Some(context?.with_state(&own.trace_state().header()))
    }

    fn set_parent(&self, span: &Span, parent: &TraceContext) {
        let (trace_id, span_id) = (TraceId::from_bytes(parent.trace_id()), SpanId::from_bytes(parent.span_id()));
        let state = parent.state().parse().unwrap_or_default();
        let remote = SpanContext::new(trace_id, span_id, TraceFlags::new(parent.flags()), true, state);
        // This fails only if the subscriber does not export the span.
        let _ = span.set_parent(Context::new().with_remote_span_context(remote));
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    // An application adds its exporter here.
    let provider = SdkTracerProvider::builder().build();
    let layer = tracing_opentelemetry::layer().with_tracer(provider.tracer("example"));
    tracing::subscriber::set_global_default(tracing_subscriber::registry().with(layer))?;

    let mut args = std::env::args().skip(1);
    let server = args.next().unwrap_or_else(|| "localhost:9092".to_owned());
    let topic = args.next().unwrap_or_else(|| "ottla-example".to_owned());
    run(&server, &topic).await
}

/// Sends a record in the span `checkout`, and processes it.
pub async fn run(server: &str, topic: &str) -> Result<(), Box<dyn std::error::Error>> {
    let mut config = ProducerConfig::default();
    config.set("bootstrap.servers", server)?;
    let producer = Producer::connect(config).await?.with_tracing(OpenTelemetry);
    let checkout = async {
        print_context("checkout");
        producer.send(ProducerRecord::new(topic, b"one coffee").with_key(b"table 7")).await?.await
    };
    let written = checkout.instrument(tracing::info_span!("checkout")).await?;

    let mut config = ConsumerConfig::default();
    config.set("bootstrap.servers", server)?;
    let mut consumer = Consumer::connect(config).await?;
    let partition = TopicPartition::new(topic, written.partition);
    consumer.assign([partition.clone()]);
    consumer.seek(&partition, written.offset)?;
    let tracer = consumer.tracer(OpenTelemetry);
    let record = consumer.recv().await?;
    tracer.process_span(&record).in_scope(|| print_context("process"));
    Ok(())
}

fn print_context(name: &str) {
    if let Some(context) = OpenTelemetry.context_of(&Span::current()) {
        println!("{name:8} {}", context.traceparent());
    }
}
