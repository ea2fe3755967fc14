//! Finds the schema of a record's key or value, for all readers. [`ottla_protocol::schema_id`] describes the formats.

use std::borrow::Cow;

use bytes::Bytes;
pub use ottla_protocol::schema_id::{SchemaId, Side};
use ottla_schemas::avro;

/// The headers of a consumed record.
pub type Headers = [(Bytes, Option<Bytes>)];

/// Identifies the schema of a record. An ID is unique only within a context, which the registry finds by the subject.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct SchemaKey {
    pub id: SchemaId,
    /// If no context has the ID under this subject, the default context applies.
    pub subject: Option<String>,
}

impl SchemaKey {
    /// The key of an ID that was found in a topic.
    #[must_use]
    pub fn new(id: SchemaId, topic: &str, side: Side) -> Self {
        Self { id, subject: matches!(id, SchemaId::Id(_)).then(|| [topic, "-", side.name()].concat()) }
    }

    #[must_use]
    pub fn in_subject(id: i32, subject: &str) -> Self {
        Self { id: SchemaId::Id(id), subject: Some(subject.to_owned()) }
    }
}

/// The key of an ID in the default context.
impl From<SchemaId> for SchemaKey {
    fn from(id: SchemaId) -> Self {
        Self { id, subject: None }
    }
}

/// A schema ID and the data that it describes.
pub type Located<'r> = (SchemaId, Cow<'r, [u8]>);

/// The schema of a key or value, and its data, which starts with the message indexes in Protobuf.
/// As in broker-side validation, the last schema ID header takes precedence over a prefix.
pub fn schema_of<'r>(
    side: Side,
    bytes: &'r [u8],
    headers: impl Iterator<Item = (&'r [u8], Option<&'r [u8]>)>,
) -> Option<(SchemaId, Cow<'r, [u8]>)> {
    let header = headers.filter(|(name, _)| *name == side.header().as_bytes()).last();
    if let Some((id, indexes)) = header.and_then(|(_, value)| SchemaId::split(value?)) {
        let data = if indexes.is_empty() { Cow::Borrowed(bytes) } else { Cow::Owned([indexes, bytes].concat()) };
        return Some((id, data));
    }
    SchemaId::split(bytes).map(|(id, data)| (id, Cow::Borrowed(data)))
}

/// As [`schema_of`], for a consumed record.
#[must_use]
pub fn schema_in<'r>(side: Side, bytes: &'r [u8], headers: &'r Headers) -> Option<(SchemaId, Cow<'r, [u8]>)> {
    schema_of(side, bytes, headers.iter().map(|(name, value)| (&**name, value.as_deref())))
}

/// As [`schema_in`], but ignores a header that a stream processor copied to a record with a prefix.
/// If the data can have a prefix, `describes` tells whether the header's schema is Avro and [`is_avro_value`] holds.
/// JSON and Protobuf never start with a zero byte.
///
/// # Errors
/// When `describes` fails.
pub async fn verified_schema<'r, E, F: Future<Output = Result<bool, E>>>(
    side: Side,
    bytes: &'r [u8],
    headers: &'r Headers,
    describes: impl FnOnce(SchemaId) -> F,
) -> Result<Option<(SchemaId, Cow<'r, [u8]>)>, E> {
    let found = schema_in(side, bytes, headers);
    match competing_prefix(bytes, found.as_ref()) {
        Some((header, prefix)) if !Box::pin(describes(header)).await? => Ok(Some(prefix)),
        _ => Ok(found),
    }
}

/// As [`verified_schema`], for readers that look up schemas without waiting.
///
/// # Errors
/// When `describes` fails.
pub fn verified_schema_of<'r, E>(
    side: Side,
    bytes: &'r [u8],
    headers: impl Iterator<Item = (&'r [u8], Option<&'r [u8]>)>,
    describes: impl FnOnce(SchemaId) -> Result<bool, E>,
) -> Result<Option<Located<'r>>, E> {
    let found = schema_of(side, bytes, headers);
    match competing_prefix(bytes, found.as_ref()) {
        Some((header, prefix)) if !describes(header)? => Ok(Some(prefix)),
        _ => Ok(found),
    }
}

/// If `found` came from a header and the bytes can also have a prefix: the header's ID, and what the prefix gives.
fn competing_prefix<'r>(bytes: &'r [u8], found: Option<&Located<'_>>) -> Option<(SchemaId, Located<'r>)> {
    let (header, _) = found.filter(|(_, data)| data.len() >= bytes.len())?;
    let (prefix, rest) = SchemaId::split(bytes)?;
    matches!(prefix, SchemaId::Id(_)).then_some((*header, (prefix, Cow::Borrowed(rest))))
}

/// Whether the bytes are exactly one value of a schema. Serializers write top-level `bytes` without a length.
#[must_use]
pub fn is_avro_value(schema: &avro::Schema, mut bytes: &[u8]) -> bool {
    schema.root().kind == avro::types::Kind::Primitive(avro::types::Primitive::Bytes)
        || (avro::decode(schema, &mut bytes).is_ok() && bytes.is_empty())
}
