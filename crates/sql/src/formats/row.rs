//! [`RowSerde`]: the serializer and deserializer of rows.

use std::sync::Arc;

use ottla_connect_api::SchemaStore;
use ottla_connect_api::framing::Headers;
use ottla_streams::runtime::work_memory;

use super::connect::{Connect, Language, ReaderSchema, not_configured};
use super::delimited::Delimited;
use super::json::Json;
use super::kafka::KafkaValue;
use super::{FormatError, FormatName, Layout, Part};
use crate::functions::limit;
use crate::types::{Field, SqlType};
use crate::value::Value;

/// The property with which a query uses [`RowSerde::with_standard_text`]. Statements that were stored without it
/// continue to read records as ksqlDB does.
pub(crate) const STANDARD_TEXT: (&str, &str) = ("ksql.ottla.text.standard", "true");

/// The serializer and deserializer of rows. [`Layout::serde`] makes one, which serves all rows.
#[derive(Debug)]
pub struct RowSerde {
    codec: Codec,
    types: Vec<SqlType>,
}

#[derive(Debug)]
enum Codec {
    /// No data.
    Void,
    Kafka(KafkaValue),
    Delimited(Delimited),
    Json(Json),
    Connect(Connect),
}

impl Codec {
    /// Bytes of memory for each byte of a record, about.
    fn growth(&self) -> usize {
        match self {
            Self::Void | Self::Kafka(_) => 1,
            // Two bytes of a text may become a value.
            Self::Delimited(_) | Self::Json(_) => size_of::<Value>() / 2,
            // One byte may become several values. The converter holds each as JSON, as Connect data and as a SQL value.
            Self::Connect(_) => size_of::<Value>() * 6,
        }
    }
}

impl RowSerde {
    pub(super) fn new(layout: &Layout, registry: Option<Arc<dyn SchemaStore>>) -> Result<Self, FormatError> {
        let codec = match layout.format.name() {
            FormatName::None if layout.columns.is_empty() => Codec::Void,
            _ if layout.part == Part::Key && layout.columns.is_empty() => Codec::Void,
            FormatName::None => {
                return Err(FormatError::Columns(format!(
                    "NONE stores no data, but the columns are {}",
                    layout.column_list()
                )));
            }
            FormatName::Kafka => match layout.columns.as_slice() {
                [] => Codec::Void,
                [only] => Codec::Kafka(KafkaValue::new(&only.sql_type)?),
                _ => {
                    let property = if layout.part == Part::Key { "KEY_FORMAT" } else { "VALUE_FORMAT" };
                    return Err(FormatError::Columns(format!(
                        "KAFKA stores exactly one column, but the columns are {}. Use another format, as in WITH ({property}='JSON')",
                        layout.column_list()
                    )));
                }
            },
            FormatName::Delimited => Codec::Delimited(Delimited::new(layout.format.delimiter(), &layout.columns)?),
            FormatName::Json => Codec::Json(Json::new(layout)?),
            FormatName::Avro | FormatName::JsonSr | FormatName::Protobuf | FormatName::ProtobufNosr => {
                let language = Language::of(&layout.format);
                let language =
                    language.ok_or_else(|| FormatError::Columns("The format does not support schemas".to_owned()))?;
                Codec::Connect(Connect::new(layout, language, registry)?)
            }
        };
        Ok(Self { codec, types: layout.columns.iter().map(|column| column.sql_type.clone()).collect() })
    }

    /// Also reads ISO 8601 dates and times, and the usual spellings of booleans and numbers in `DELIMITED`.
    pub(crate) fn with_standard_text(mut self) -> Self {
        match &mut self.codec {
            Codec::Delimited(line) => line.is_standard = true,
            Codec::Json(json) => json.accept_iso(),
            _ => {}
        }
        self
    }

    /// A deserializer that leaves everything null but `used`, which are some of the columns with some of their fields.
    /// `None` if the format does not use the schema registry.
    pub(crate) fn partial(
        layout: &Layout,
        registry: Option<Arc<dyn SchemaStore>>,
        used: &[Field],
    ) -> Result<Option<Self>, FormatError> {
        let language = Language::of(&layout.format).filter(|_| layout.format.name().infers_schema());
        let Some((language, registry)) = language.zip(registry) else { return Ok(None) };
        let codec = Codec::Connect(Connect::partial(layout, language, registry, used)?);
        Ok(Some(Self { codec, types: layout.columns.iter().map(|column| column.sql_type.clone()).collect() }))
    }

    /// As [`Self::partial`], for the values of an undeclared topic. `has_wildcard` reports fields without a column.
    pub(crate) fn resolving(
        layout: &Layout,
        registry: Option<Arc<dyn SchemaStore>>,
        reader: &Arc<ReaderSchema>,
        used: &[Field],
        has_wildcard: bool,
    ) -> Result<Self, FormatError> {
        let (language, registry) =
            Language::of(&layout.format).zip(registry).ok_or_else(|| not_configured(layout.format.name()))?;
        let codec = Codec::Connect(Connect::resolving(layout, language, registry, reader, used, has_wildcard)?);
        Ok(Self { codec, types: layout.columns.iter().map(|column| column.sql_type.clone()).collect() })
    }

    /// The bytes of a row with a value for each column. `None` is a null, which a single null can be.
    ///
    /// # Errors
    /// When a value does not fit its column, or the schema registry refuses the schema.
    pub fn serialize(&self, topic: &str, row: &[Value]) -> Result<Option<Vec<u8>>, FormatError> {
        self.check_count("serialization", topic, row.len()).map_err(FormatError::Serialize)?;
        limit::writable_row(row, &self.types).map_err(FormatError::Serialize)?;
        match &self.codec {
            Codec::Void => Ok(None),
            Codec::Kafka(value) => value.serialize(row),
            Codec::Delimited(line) => line.serialize(row).map(Some),
            Codec::Json(json) => json.serialize(row),
            Codec::Connect(connect) => connect.serialize(topic, row),
        }
    }

    /// The row of bytes, with a value for each column. A null has no row.
    ///
    /// # Errors
    /// When the bytes are no row of the columns.
    pub fn deserialize(&self, topic: &str, bytes: Option<&[u8]>) -> Result<Option<Vec<Value>>, FormatError> {
        self.deserialize_with_headers(topic, &[], bytes)
    }

    /// Gives the fields that an older Avro key lacks their defaults.
    pub(crate) fn add_key_defaults(&mut self) {
        if let Codec::Connect(connect) = &mut self.codec {
            connect.has_defaults = true;
        }
    }

    /// As [`Self::deserialize`], with the record's headers, which can identify the schema.
    pub(crate) fn deserialize_with_headers(
        &self,
        topic: &str,
        headers: &Headers,
        bytes: Option<&[u8]>,
    ) -> Result<Option<Vec<Value>>, FormatError> {
        let Some(bytes) = bytes else { return Ok(None) };
        work_memory::scope(|| {
            let peak = bytes.len().saturating_mul(self.codec.growth());
            if peak <= work_memory::SMALL_BYTES {
                return self.read(topic, headers, bytes);
            }
            // A converter requests the schema before it decodes the record.
            work_memory::reserve(peak, 0);
            let row = self.read(topic, headers, bytes)?;
            work_memory::reserve_for(row.iter().flatten().map(Value::weight).sum());
            Ok(row)
        })
    }

    #[inline]
    fn read(&self, topic: &str, headers: &Headers, bytes: &[u8]) -> Result<Option<Vec<Value>>, FormatError> {
        let row = match &self.codec {
            Codec::Void => return Ok(None),
            Codec::Kafka(value) => vec![value.deserialize(topic, bytes)?],
            Codec::Delimited(line) => line.deserialize(topic, bytes)?,
            Codec::Json(json) => json.deserialize(topic, bytes)?,
            Codec::Connect(connect) => connect.deserialize(topic, headers, bytes)?,
        };
        self.check_count("deserialization", topic, row.len()).map_err(FormatError::Deserialize)?;
        Ok(Some(row))
    }

    fn check_count(&self, direction: &str, topic: &str, got: usize) -> Result<(), String> {
        if got == self.types.len() {
            return Ok(());
        }
        Err(format!("The {direction} for topic {topic} needs {} columns, but the row has {got}", self.types.len()))
    }
}
