//! Decodes, searches and writes records for users.
//!
//! ```text
//!                      ┌─ Decoder ── Schemas ── schema registry
//!   Records ── Filter ─┤
//!      │               └─ the definitions of Kafka's internal topics
//!      ├── find    pages of a search, newest first
//!      ├── of_key  the newest record of a key
//!      ├── write   text, bytes, or data of a schema
//!      ├── import  the rows, values or lines of a file as records
//!      ├── export  fields as columns of CSV or Parquet
//!      └── file    records as JSON lines and CSV, and back
//! ```
//!
//! * [`Records`] is a client of any Kafka cluster. The console, the command line and assistants show what it returns.
//! * [`Tree`] is a decoded value: JSON that keeps every digit.
//! * [`Format`] is the data of one schema, with the [`form::Input`] in which a person enters it.

#![cfg_attr(test, allow(clippy::unwrap_used))]

mod avro;
mod clock;
mod decoder;
mod error;
#[doc(hidden)]
pub mod export;
mod file;
mod filter;
pub mod form;
mod format;
mod framing;
#[doc(hidden)]
pub mod import;
mod internal;
mod key;
#[doc(hidden)]
pub mod load;
mod place;
mod schemas;
mod search;
mod shown;
#[doc(hidden)]
pub mod stream;
mod topic;
mod tree;
mod wording;
mod write;

use std::sync::Arc;

use ottla_client::{Admin, KeyReader, RangeReader};

pub use decoder::{Content, Decoded, Decoder, Part};
pub use error::Error;
pub use file::{CSV_HEADER, CsvColumns, InvalidLine, csv_line, json_line, read_line};
pub use filter::{Coverage, Filter, InvalidCondition, InvalidFilter};
pub use format::{Encoded, Format, Misfit};
pub use framing::{SchemaId, Side};
pub use schemas::{Latest, Schemas};
pub use search::{Damage, Page, Start, Wanted};
pub use tree::{NotJson, Tree};
pub use write::{Encoder, NewRecord, Text};

/// The records of a cluster. Clones share connections and schemas.
#[derive(Debug, Clone)]
pub struct Records {
    admin: Admin,
    ranges: Arc<RangeReader>,
    keys: Arc<KeyReader>,
    decoder: Decoder,
}

impl Records {
    /// The records of a cluster, with the permissions of the client's user.
    #[must_use]
    pub fn new(admin: &Admin, decoder: Decoder) -> Self {
        let ranges = RangeReader::committed(admin.cluster()).without_wait_for_repair();
        let keys = KeyReader::new(admin.cluster());
        Self { admin: admin.clone(), ranges: Arc::new(ranges), keys: Arc::new(keys), decoder }
    }

    /// Replaces the decoder.
    #[must_use]
    pub fn with_decoder(self, decoder: Decoder) -> Self {
        Self { decoder, ..self }
    }

    /// The client.
    #[must_use]
    pub fn admin(&self) -> &Admin {
        &self.admin
    }

    /// The decoder.
    #[must_use]
    pub fn decoder(&self) -> &Decoder {
        &self.decoder
    }

    fn ranges(&self) -> &RangeReader {
        &self.ranges
    }
}
