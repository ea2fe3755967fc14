//! Administrative operations and reports for any Kafka cluster.
//!
//! The command line, the console, the MCP server, the REST proxy and Kafka's tools parse their input, call this crate
//! and format the result. Every operation takes the caller's [`ottla_client::Admin`], and so has that user's rights.

pub mod acls;
#[doc(hidden)]
pub mod apply;
#[doc(hidden)]
pub mod configs;
pub mod date_time;
#[doc(hidden)]
pub mod doctor;
#[doc(hidden)]
pub mod endpoints;
mod error;
#[doc(hidden)]
pub mod explain;
#[doc(hidden)]
pub mod moves;
#[doc(hidden)]
pub mod node_http;
pub mod offsets;
pub mod redrive;
#[doc(hidden)]
pub mod removal;
pub mod report;
#[doc(hidden)]
pub mod restart;
#[doc(hidden)]
pub mod security;
#[doc(hidden)]
pub mod topics;
#[doc(hidden)]
pub mod transactions;
#[doc(hidden)]
pub mod units;
#[doc(hidden)]
pub mod voters;

pub use error::AdminError;
