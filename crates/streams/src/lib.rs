//! Kafka Streams in Rust: applications that read topics, keep state, and write topics.
//!
//! ```
//! use ottla_streams::{StreamsBuilder, TopologyTestDriver};
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let builder = StreamsBuilder::new();
//! builder
//!     .stream::<String, String>("lines")
//!     .values()
//!     .flat_map(|line| line.split_whitespace().map(str::to_owned).collect())
//!     .group_by(|word| word.clone())
//!     .count()
//!     .to_stream()
//!     .to("words");
//!
//! let driver = TopologyTestDriver::new(&builder.build()?, "word-count")?;
//! driver.create_input_topic::<String, String>("lines").pipe_input(None, "to be or not to be".to_owned(), 0)?;
//! let words = driver.create_output_topic::<String, i64>("words").read_records_to_list()?;
//! assert_eq!(words.last().map(|word| (word.key.as_deref(), word.value)), Some((Some("be"), Some(2))));
//! # Ok(())
//! # }
//! ```
//!
//! ```text
//! StreamsBuilder ─▶ KStream, KTable ─▶ graph ─▶ Topology ─▶ Task ─▶ records for topics and changelogs
//!                                                            ▲
//!                                        a runtime, or the TopologyTestDriver: records and time
//! ```
//!
//! A [`Task`] reads no clock and opens no socket: it gets records and time, and puts records into its outbox.

#![cfg_attr(test, allow(clippy::unwrap_used))]

mod any_error;
#[doc(hidden)]
pub mod batch;
mod builder;
mod config;
mod driver;
mod error;
mod event_time;
mod global;
mod graph;
mod inputs;
mod kstream;
mod ktable;
mod options;
mod processor;
mod record;
pub mod runtime;
pub mod serde;
mod state;
pub mod store;
mod task;
mod task_id;
mod topology;
mod window;

pub use crate::serde::{Serde, SharedSerde};
pub use any_error::Error;
pub use builder::StreamsBuilder;
pub use config::{
    DeserializationExceptionHandler, ErrorAction, ErrorContext, HandlerResponse, ProcessingExceptionHandler, TaskConfig,
};
pub use driver::{TestInputTopic, TestOutputTopic, TestRecord, TopologyTestDriver};
pub use error::{BoxError, ProcessingError, StreamsError, TopologyError};
#[doc(hidden)]
pub use event_time::RecordCounts;
pub use global::{GlobalStores, GlobalTask};
pub use graph::Optimization;
pub use kstream::{
    Branched, BranchedKStream, CogroupedKStream, KGroupedStream, KStream, Rows, SessionWindowedCogroupedKStream,
    SessionWindowedKStream, SlidingWindowedCogroupedKStream, SlidingWindowedKStream, TimeWindowedCogroupedKStream,
    TimeWindowedKStream, Values,
};
pub use ktable::{GlobalKTable, KGroupedTable, KTable, ValueTransformer};
pub use options::{
    AutoOffsetReset, BufferConfig, Consumed, Grouped, Joined, Materialized, Produced, Repartitioned, StreamJoined,
    StreamPartitioner, Suppressed, TimestampExtractor,
};
pub use processor::{
    Context, FixedKeyContext, FixedKeyProcessor, FixedKeyRecord, Processor, Punctuation, PunctuationId, PunctuationType,
};
pub use record::{Header, InputRecord, OutputRecord, Record, RecordMetadata, TargetPartition};
#[doc(hidden)]
pub use state::CloseTimes;
pub use store::{StateStore, StoreBuilder, ValueAndTimestamp};
pub use task::Task;
pub use task_id::TaskId;
#[doc(hidden)]
pub use topology::Flow;
pub use topology::{InternalTopic, SinkTopic, Subtopology, TopicNameExtractor, Topics, Topology};
pub use window::{
    EmitStrategy, JoinWindows, SessionWindows, SlidingWindows, TimeWindows, UnlimitedWindows, Window, Windowed, Windows,
};
