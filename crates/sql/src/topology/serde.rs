//! Rows and keys in topics and stores.

use std::sync::Arc;

use bytes::Bytes;
use ottla_connect_api::framing::Side;
use ottla_env::error_class::DataError;
use ottla_streams::{BoxError, Header, Serde};

use super::log::{Logger, Outcome};
use super::row::Row;
use crate::formats::{FormatError, JsonColumns, RowSerde};
use crate::registry::reading_source;

/// Ends the message of a deserialization error that does not skip its record.
const STORED_WITH_NULLS: &str = "The row is stored with NULL in the columns that the query does not use";

/// A serde of `ottla-streams` over a format. What it refuses goes to the processing log.
#[derive(Debug, Clone)]
pub(super) struct LoggedSerde {
    pub(super) serde: Arc<RowSerde>,
    pub(super) logger: Logger,
    /// The side whose schema ID header describes the query's input, and must not be copied to serialized rows.
    pub(super) stale_header: Option<Side>,
}

impl LoggedSerde {
    /// A failure of the registry skips no record, and appears in the status of the query instead.
    fn log_skipped(&self, topic: &str, bytes: &[u8], error: &FormatError) {
        if !error.is_registry_failure() {
            self.logger.deserialization(Outcome::Skipped, topic, bytes, &error.to_string());
        }
    }
}

impl Serde<Row> for LoggedSerde {
    fn serialize(&self, topic: &str, headers: &mut Vec<Header>, row: &Row) -> Result<Option<Bytes>, BoxError> {
        if let Some(side) = self.stale_header {
            headers.retain(|(name, _)| **name != *side.header().as_bytes());
        }
        match self.serde.serialize(topic, row) {
            Ok(bytes) => Ok(bytes.map(Bytes::from)),
            Err(error) if error.is_registry_failure() => Err(error.into()),
            Err(error) => {
                self.logger.serialization(topic, row, &error.to_string());
                Err(DataError::invalid_record(error).into())
            }
        }
    }

    fn deserialize(&self, topic: &str, headers: &[Header], bytes: &[u8]) -> Result<Option<Row>, BoxError> {
        self.serde.deserialize_with_headers(topic, headers, Some(bytes)).map_err(|error| {
            self.log_skipped(topic, bytes, &error);
            error.into()
        })
    }
}

/// The serde of a source's values. A record that cannot be read is read again without what the query does not use.
#[derive(Debug)]
pub(super) struct SourceSerde {
    pub(super) all: LoggedSerde,
    pub(super) used: Option<RowSerde>,
    /// Whether the rows are stored, so that a replacement of the query could see the unused columns.
    pub(super) is_stored: bool,
    /// Whether the JSON text `null` is a tombstone.
    pub(super) null_deletes: bool,
}

impl Serde<Row> for SourceSerde {
    fn serialize(&self, topic: &str, headers: &mut Vec<Header>, row: &Row) -> Result<Option<Bytes>, BoxError> {
        self.all.serialize(topic, headers, row)
    }

    fn deserialize(&self, topic: &str, headers: &[Header], bytes: &[u8]) -> Result<Option<Row>, BoxError> {
        if self.null_deletes && JsonColumns::is_null(bytes) {
            return Ok(None);
        }
        reading_source(|| self.read(topic, headers, bytes))
    }
}

impl SourceSerde {
    fn read(&self, topic: &str, headers: &[Header], bytes: &[u8]) -> Result<Option<Row>, BoxError> {
        let Some(used) = &self.used else { return self.all.deserialize(topic, headers, bytes) };
        self.all.serde.deserialize_with_headers(topic, headers, Some(bytes)).or_else(|first| {
            if first.is_registry_failure() {
                return Err(BoxError::from(first));
            }
            let row = used
                .deserialize_with_headers(topic, headers, Some(bytes))
                .inspect_err(|error| self.all.log_skipped(topic, bytes, error))?;
            if self.is_stored {
                self.all.logger.deserialization(
                    Outcome::Failed,
                    topic,
                    bytes,
                    &format!("{first}. {STORED_WITH_NULLS}"),
                );
            }
            Ok(row)
        })
    }
}

/// A serde for internal keys that are partitioned like those of a source topic, whose bytes have another schema id.
#[derive(Debug)]
pub(super) struct PartitionedLike {
    pub(super) internal: LoggedSerde,
    pub(super) source: LoggedSerde,
}

impl Serde<Row> for PartitionedLike {
    fn serialize(&self, topic: &str, headers: &mut Vec<Header>, key: &Row) -> Result<Option<Bytes>, BoxError> {
        self.internal.serialize(topic, headers, key)
    }

    fn deserialize(&self, topic: &str, headers: &[Header], bytes: &[u8]) -> Result<Option<Row>, BoxError> {
        self.internal.deserialize(topic, headers, bytes)
    }

    fn partition_key(&self, topic: &str, key: &Row) -> Result<Option<Bytes>, BoxError> {
        self.source.serialize(topic, &mut Vec::new(), key)
    }
}
