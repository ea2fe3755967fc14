//! Kafka's wire protocol without I/O: frames, APIs, messages, record batches, error codes, ids.
//!
//! ```text
//!   frame    header of a request or response, and the offset of its body           frame, api
//!   body     bytes ── reader ──> messages::<module>::<Message>  (borrows)           reader, message, messages
//!            messages::<module>::<Message> ── writer ──> bytes + holes for records   writer
//!   records  batches, decoded in place or decompressed with a limit                   record_batch, records, compression
//!            message sets from before Kafka 0.11                                     legacy_records
//!   tables   the same definitions as data, for tools that print records                           schema
//!   words    error codes, uuids, the keys of control records, the codes of ACLs        error_code, ids, control_record, acl
//!   fields   the tags of all fields that Ottla adds to messages                       tagged_fields
//!            the search for keys that ListOffsets can carry                          key_search
//!            retries and expiration in DescribeShareGroupOffsets                      share_status
//!            the clients of a topic, and the progress of a group                      topic_clients, group_progress
//!   schemas  the ids of schemas in keys, values and headers                          schema_id
//!   texts    hexadecimal digits, numbers as Java prints them                           hex, java
//!            numbers and times in record headers                                      header_value
//!   dates    days since the Unix epoch as year, month and day                         calendar
//!            dates and times as text                                                  iso8601
//! ```
//!
//! The crate has no socket, file, clock or configuration. Untrusted bytes cannot make it panic, and every allocation
//! has a limit: 16 times the frame for a message, and an argument for decompressed records.

#![deny(clippy::indexing_slicing)]

pub mod acl;
pub mod api;
#[doc(hidden)]
pub mod calendar;
pub mod compression;
pub mod control_record;
#[doc(hidden)]
pub mod delay;
pub mod error_code;
pub mod frame;
#[doc(hidden)]
pub mod group_progress;
pub mod header_value;
pub mod hex;
pub mod ids;
#[doc(hidden)]
pub mod iso8601;
pub mod java;
pub mod key_search;
pub mod legacy_records;
pub mod message;
pub mod messages;
#[doc(hidden)]
pub mod mirror;
pub mod reader;
pub mod record_batch;
pub mod records;
#[doc(hidden)]
pub mod remote_log_status;
pub mod schema;
pub mod schema_id;
pub mod share_status;
#[doc(hidden)]
pub mod tagged_fields;
#[doc(hidden)]
pub mod topic_clients;
pub mod varint;
pub mod writer;

pub use error_code::ErrorCode;
pub use ids::Uuid;
