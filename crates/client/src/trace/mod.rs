//! Optional `tracing` spans for records, which are connected through the headers of W3C Trace Context.
//!
//! ```no_run
//! use ottla_client::trace::Propagator;
//! use ottla_client::{Consumer, Error, Producer, ProducerRecord};
//! use tracing::Instrument;
//!
//! # async fn cook() {}
//! # async fn f(producer: Producer, mut consumer: Consumer, otel: impl Propagator + Copy) -> Result<(), Error> {
//! let producer = producer.with_tracing(otel);
//! producer.send(ProducerRecord::new("orders", b"one coffee")).await?.await?;
//!
//! let tracer = consumer.tracer(otel);
//! let record = consumer.recv().await?;
//! cook().instrument(tracer.process_span(&record)).await;
//! # Ok(())
//! # }
//! ```
//!
//! The spans of `tracing` have no IDs that are valid outside the process, so a [`Propagator`] connects them to the
//! application's tracing library. The example `trace_propagation` has one for `tracing-opentelemetry`.
//!
//! # Spans
//!
//! The spans have the level `INFO` and the target `ottla_client::trace`. Their fields follow OpenTelemetry's semantic
//! conventions for Kafka, and never contain the key, value or headers of a record.
//!
//! | Field | Span `send` | Span `process` |
//! |---|---|---|
//! | `otel.name` | `send TOPIC` | `process TOPIC` |
//! | `otel.kind` | `producer`, or `client` if the record already has a `traceparent` | `consumer` |
//! | `messaging.system` | `kafka` | `kafka` |
//! | `messaging.operation.name`, `messaging.operation.type` | `send` | `process` |
//! | `messaging.destination.name` | the topic | the topic |
//! | `messaging.destination.partition.id` | the partition, once it is chosen | the partition |
//! | `messaging.kafka.offset` | the offset, once it is known | the offset |
//! | `messaging.kafka.message.tombstone` | `true` without a value | `true` without a value |
//! | `messaging.client.id` | `client.id` | `client.id` |
//! | `messaging.consumer.group.name` | | `group.id` |
//! | `error.type` | Kafka's name of the error, `timeout` or `_OTHER` | for the application to record |
//! | `otel.status_code` | `error` after a failure | for the application to record |

mod context;

use std::fmt;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;

use tracing::Span;
use tracing::field::Empty;

pub use context::TraceContext;
pub(crate) use context::{TRACEPARENT, TRACESTATE};

use crate::config::ConsumerConfig;
use crate::{ConsumerRecord, Error, ErrorCode, ProducerRecord};

/// Connects spans to the library that exports them, such as `tracing-opentelemetry`.
pub trait Propagator: Send + Sync + 'static {
    /// Returns the IDs of a span, or `None` if it has none.
    fn context_of(&self, span: &Span) -> Option<TraceContext>;

    /// Makes a new span, which has not been entered, the child of a span in another process.
    fn set_parent(&self, span: &Span, parent: &TraceContext);
}

/// Creates the spans in which an application processes records. Cheap to clone; it does not borrow its consumer.
#[derive(Clone)]
pub struct ConsumerTracer {
    config: Arc<ConsumerConfig>,
    propagator: Arc<dyn Propagator>,
}

impl fmt::Debug for ConsumerTracer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ConsumerTracer").field("group_id", &self.config.group_id).finish_non_exhaustive()
    }
}

impl ConsumerTracer {
    pub(crate) fn new(config: &Arc<ConsumerConfig>, propagator: impl Propagator) -> Self {
        Self { config: Arc::clone(config), propagator: Arc::new(propagator) }
    }

    /// Returns a `process` span for a record. Its parent is the span that [sent](ConsumerRecord::trace_context) the
    /// record, or the current span if the record has no valid `traceparent` header.
    pub fn process_span(&self, record: &ConsumerRecord) -> Span {
        let span = tracing::info_span!(
            "process",
            "otel.name" = format_args!("process {}", record.topic),
            "otel.kind" = "consumer",
            "otel.status_code" = Empty,
            "error.type" = Empty,
            "messaging.system" = "kafka",
            "messaging.operation.name" = "process",
            "messaging.operation.type" = "process",
            "messaging.destination.name" = &*record.topic,
            "messaging.destination.partition.id" = tracing::field::display(record.partition),
            "messaging.kafka.offset" = record.offset,
            "messaging.kafka.message.tombstone" = record.value.is_none().then_some(true),
            "messaging.client.id" = self.config.client.client_id.as_str(),
            "messaging.consumer.group.name" = self.config.group_id.as_deref()
        );
        if !span.is_disabled()
            && let Some(parent) = record.trace_context()
        {
            self.propagator.set_parent(&span, &parent);
        }
        span
    }
}

/// The `send` span of a record.
#[derive(Debug)]
pub(crate) struct SendSpan(Span);

// `Delivery` must keep these traits, which `Span` lacks. A panic can at worst leave a field of the span unrecorded.
impl UnwindSafe for SendSpan {}
impl RefUnwindSafe for SendSpan {}

impl SendSpan {
    /// `has_context` is true if the record already has a trace context, so that this span is not its producer.
    pub(crate) fn new(client_id: &str, record: &ProducerRecord<'_>, has_context: bool) -> Self {
        let kind = if has_context { "client" } else { "producer" };
        Self(tracing::info_span!(
            "send",
            "otel.name" = format_args!("send {}", record.topic),
            "otel.kind" = kind,
            "otel.status_code" = Empty,
            "error.type" = Empty,
            "messaging.system" = "kafka",
            "messaging.operation.name" = "send",
            "messaging.operation.type" = "send",
            "messaging.destination.name" = record.topic,
            "messaging.destination.partition.id" = Empty,
            "messaging.kafka.offset" = Empty,
            "messaging.kafka.message.tombstone" = record.value.is_none().then_some(true),
            "messaging.client.id" = client_id
        ))
    }

    /// The context for the headers. If a filter has disabled this span, that of the current span connects the trace.
    pub(crate) fn context(&self, propagator: &dyn Propagator) -> Option<TraceContext> {
        propagator.context_of(&self.0).or_else(|| propagator.context_of(&Span::current()))
    }

    pub(crate) fn queued(&self, partition: i32) {
        self.0.record("messaging.destination.partition.id", tracing::field::display(partition));
    }

    /// Records the offset, unless it is unknown.
    pub(crate) fn written(&self, offset: i64) {
        if offset >= 0 {
            self.0.record("messaging.kafka.offset", offset);
        }
    }

    pub(crate) fn failed(&self, error: &Error) {
        let kind = match error {
            Error::Timeout { .. } => "timeout",
            Error::RecordTooLarge { .. } => ErrorCode::MessageTooLarge.name(),
            other => other.code().map_or("_OTHER", |code| code.name()),
        };
        self.0.record("error.type", kind).record("otel.status_code", "error");
    }
}
