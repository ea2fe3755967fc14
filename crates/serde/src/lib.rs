//! Kafka records as Rust types.
//!
#![doc = include_str!("../README.md")]
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod avro;
mod config;
mod error;
mod format;
mod json;
#[cfg(feature = "prost")]
mod protobuf;
mod registry;
mod schema;
#[cfg(feature = "streams")]
mod streams;
mod typed;
mod value;

pub use avro::Avro;
pub use error::{Error, ErrorKind, InvalidRecordCause};
pub use format::{Decode, Encode, Format};
pub use json::JsonSchema;
#[cfg(feature = "prost")]
pub use protobuf::Protobuf;
pub use registry::SchemaRegistry;
pub use schema::Schema;
pub use typed::RegistrySerde;

/// A serde for [`Avro`].
pub type AvroSerde<T> = RegistrySerde<T, Avro>;
/// A serde for [`JsonSchema`].
pub type JsonSchemaSerde<T> = RegistrySerde<T, JsonSchema>;
/// A serde for [`Protobuf`].
#[cfg(feature = "prost")]
pub type ProtobufSerde<T> = RegistrySerde<T, Protobuf>;
