//! A native Kafka client: producer, consumer, admin client.
//!
//! ```no_run
//! use std::time::Duration;
//!
//! use ottla_client::{Consumer, ConsumerConfig, Producer, ProducerConfig, ProducerRecord};
//!
//! # async fn run() -> Result<(), Box<dyn std::error::Error>> {
//! let mut config = ProducerConfig::default();
//! config.set("bootstrap.servers", "localhost:9092")?;
//! let producer = Producer::connect(config).await?;
//! let written = producer.send(ProducerRecord::new("orders", b"one coffee")).await?.await?;
//! println!("written to {}-{} at offset {}", written.topic, written.partition, written.offset);
//! producer.close(Duration::from_secs(10)).await?;
//!
//! let mut config = ConsumerConfig::default();
//! config.set("bootstrap.servers", "localhost:9092")?;
//! config.set("group.id", "kitchen")?;
//! config.set("auto.offset.reset", "earliest")?;
//! let mut consumer = Consumer::connect(config).await?;
//! consumer.subscribe(["orders"])?;
//! let record = consumer.recv().await?;
//! println!("{:?}", record.value);
//! consumer.close().await?;
//! # Ok(())
//! # }
//! ```
//!
//! The client runs on an ordinary tokio runtime, such as that of `#[tokio::main]`. It works with every Kafka cluster
//! from version 2.1 on. Properties have Kafka's names and defaults ([`config`]). A named timeout bounds every wait, a
//! named limit all memory.
//!
//! ```text
//!   Producer   Consumer   Admin
//!        └────────┼────────┘
//!              Cluster          brokers, leaders, retries
//!                 │
//!             Connection        one socket: frames, versions, timeouts
//! ```
//!
//! The directory `examples/` of this package has whole programs: `produce`, `consume_group`, `transaction`,
//! `share_consumer` and `admin`.

pub mod admin;
pub mod backoff;
pub mod cluster;
pub mod config;
pub mod connection;
pub mod consumer;
mod coordinator;
#[doc(hidden)]
pub mod end_offsets;
pub mod error;
mod keys;
pub mod lag;
#[doc(hidden)]
pub mod leaders;
pub mod metrics;
mod offsets;
pub mod producer;
mod range;
pub mod requests;
pub mod rights;
#[doc(hidden)]
pub mod state_topic;
pub mod streams_group;
mod topic_partition;
pub mod trace;

pub use ottla_protocol::compression::Compression;
pub use ottla_protocol::record_batch::TimestampType;
pub use ottla_protocol::{ErrorCode, Uuid};

pub use admin::Admin;
pub use cluster::Cluster;
pub use config::{ClientConfig, ConsumerConfig, ProducerConfig};
pub use consumer::{
    AcknowledgeType, CommitHandle, Completion, Consumer, ConsumerGroupMetadata, ConsumerRecord, OffsetAndMetadata,
    ShareConsumer, SharedRecord,
};
pub use error::{ConnectionError, Error};
#[doc(hidden)]
pub use keys::KeySample;
pub use keys::{FoundKeys, KeyOffsets, KeyPartitions, KeyQuery, KeyReader};
pub use offsets::FoundOffset;
pub use producer::{Delivery, Outgoing, Producer, ProducerRecord, RecordMetadata, Sent, TransactionRecovery};
#[doc(hidden)]
pub use range::Prefetched;
pub use range::{Piece, RangeReader, RecordView};
pub use topic_partition::TopicPartition;
