//! [`commands`]: what a record does to a Redis server.

use ottla_connect_api::DataError;
use ottla_connect_api::converters::JsonConverter;
use ottla_connect_api::data::{Data, Field, Logical, Record, Schema, Type, Value, java_text};
use redis::Cmd;
use redis::cluster_routing::Slot;

use super::connection::command;
use super::properties::TTL;
use super::settings::{Kind, Target};

/// The commands of a record.
#[derive(Debug)]
pub(super) struct Commands {
    pub(super) list: Vec<Cmd>,
    /// The slot of their key in a Redis Cluster.
    pub(super) slot: Slot,
}

/// Makes the commands of a record. `None` if it changes nothing.
///
/// # Errors
/// When the record does not fit the type of the target.
pub(super) fn commands(target: &Target, json: &JsonConverter, record: &Record) -> Result<Option<Commands>, DataError> {
    let key = target_key(target, record)?;
    let slot = Slot::for_key(&key);
    let value = &record.value;
    if value.value == Value::Null {
        let removal = match target.kind {
            Kind::Hash | Kind::Json | Kind::Text => command(&[b"DEL", &key]),
            Kind::List => command(&[b"LREM", &key, b"0", &member(record)?]),
            Kind::Set => command(&[b"SREM", &key, &member(record)?]),
            Kind::SortedSet => command(&[b"ZREM", &key, &member(record)?]),
            Kind::Stream | Kind::TimeSeries => return Ok(None),
        };
        return Ok(Some(Commands { list: vec![removal], slot }));
    }
    let write = match target.kind {
        Kind::Hash => with_fields(&[b"HSET", &key], value)?,
        Kind::Stream => with_fields(&[b"XADD", &key, b"*"], value)?,
        Kind::Json => command(&[b"JSON.SET", &key, b"$", &document(json, value)?]),
        Kind::Text => command(&[b"SET", &key, plain("value", value)?]),
        Kind::List => command(&[b"RPUSH", &key, &member(record)?]),
        Kind::Set => command(&[b"SADD", &key, &member(record)?]),
        Kind::SortedSet => command(&[b"ZADD", &key, number(value)?.to_string().as_bytes(), &member(record)?]),
        Kind::TimeSeries => {
            let (time, sample) = (time(&record.key)?.to_string(), number(value)?.to_string());
            command(&[b"TS.ADD", &key, time.as_bytes(), sample.as_bytes()])
        }
    };
    let expiry = ttl(record).or(target.ttl).map(|seconds| command(&[b"EXPIRE", &key, seconds.to_string().as_bytes()]));
    Ok(Some(Commands { list: std::iter::once(write).chain(expiry).collect(), slot }))
}

/// The key in Redis: of the collection, or of the record.
fn target_key(target: &Target, record: &Record) -> Result<Vec<u8>, DataError> {
    let keyspace = target.keyspace.replace("${topic}", &record.topic);
    if target.kind.is_collection() {
        return Ok(keyspace.into_bytes());
    }
    let key = match &record.key.value {
        Value::Null => return Err(DataError::new("the record has no key to build the Redis key from")),
        key => text(record.key.schema.as_deref(), key),
    };
    let begin =
        if keyspace.is_empty() { Vec::new() } else { [keyspace, target.separator.clone()].concat().into_bytes() };
    Ok([begin, key].concat())
}

/// A value as text, as Java prints it. Bytes are themselves.
fn text(schema: Option<&Schema>, value: &Value) -> Vec<u8> {
    match value {
        Value::Bytes(bytes) if schema.is_none_or(|schema| schema.logical().is_none()) => bytes.to_vec(),
        value => java_text(schema, value).into_bytes(),
    }
}

/// A text or bytes, as they are.
fn plain<'d>(what: &str, data: &'d Data) -> Result<&'d [u8], DataError> {
    match &data.value {
        Value::String(text) => Ok(text.as_bytes()),
        Value::Bytes(bytes) => Ok(bytes),
        other => Err(DataError::new(format!(
            "the record's {what} is of type {}, but Redis requires strings: use StringConverter or ByteArrayConverter to pass it through unchanged",
            other.type_name()
        ))),
    }
}

/// The record's key as an element of a collection.
fn member(record: &Record) -> Result<Vec<u8>, DataError> {
    plain("key", &record.key).map(<[u8]>::to_vec)
}

fn document(json: &JsonConverter, data: &Data) -> Result<Vec<u8>, DataError> {
    match plain("value", data) {
        Ok(text) => Ok(text.to_vec()),
        Err(_) => Ok(json.write(data)?.unwrap_or_default()),
    }
}

fn number(data: &Data) -> Result<f64, DataError> {
    let is_decimal = matches!(data.schema.as_deref().and_then(Schema::logical), Some(Logical::Decimal { .. }));
    let number = match &data.value {
        Value::Int8(_)
        | Value::Int16(_)
        | Value::Int32(_)
        | Value::Int64(_)
        | Value::Float32(_)
        | Value::Float64(_) => java_text(None, &data.value).parse().ok(),
        Value::Bytes(_) if is_decimal => java_text(data.schema.as_deref(), &data.value).parse().ok(),
        _ => None,
    };
    number.ok_or_else(|| DataError::new("the record's value is not a number"))
}

/// The time of a sample in milliseconds.
fn time(key: &Data) -> Result<i64, DataError> {
    match key.value {
        Value::Int8(time) => Ok(time.into()),
        Value::Int16(time) => Ok(time.into()),
        Value::Int32(time) => Ok(time.into()),
        Value::Int64(time) => Ok(time),
        _ => Err(DataError::new("the record's key must be an integer because it is used as the sample timestamp")),
    }
}

/// Adds the fields of an object to a command.
fn with_fields(words: &[&[u8]], data: &Data) -> Result<Cmd, DataError> {
    let fields = fields(data)?;
    if fields.is_empty() {
        return Err(DataError::new("the record's value has no fields"));
    }
    let fields = fields.iter().flat_map(|(name, value)| [name.as_slice(), value.as_slice()]);
    Ok(command(&words.iter().copied().chain(fields).collect::<Vec<_>>()))
}

/// Names and values.
type Fields = Vec<(Vec<u8>, Vec<u8>)>;

fn fields(data: &Data) -> Result<Fields, DataError> {
    match (&data.value, data.schema.as_deref().map(|schema| &schema.kind)) {
        (Value::Struct(values), Some(Type::Struct(fields))) => Ok(fields
            .iter()
            .zip(values)
            .map(|(field, value)| (field.name.clone().into_bytes(), member_text(field, value)))
            .collect()),
        (Value::Map(entries), kind) => {
            let (keys, values) = match kind {
                Some(Type::Map(keys, values)) => (Some(&**keys), Some(&**values)),
                _ => (None, None),
            };
            Ok(entries.iter().map(|(key, value)| (text(keys, key), text(values, value))).collect())
        }
        _ => Err(DataError::new("the record's value is not an object with fields")),
    }
}

/// The value of a field of a struct. Null is an empty text, unless the schema has a default.
fn member_text(field: &Field, value: &Value) -> Vec<u8> {
    let value = match (value, &field.schema.default) {
        (Value::Null, Some(default)) => default,
        (value, _) => value,
    };
    match value {
        Value::Null => Vec::new(),
        value => text(Some(&field.schema), value),
    }
}

/// The seconds in the header of a record, if it has some.
fn ttl(record: &Record) -> Option<i64> {
    let (_, header) = record.headers.iter().find(|(name, _)| name == TTL.name)?;
    let header = text(header.schema.as_deref(), &header.value);
    let seconds = String::from_utf8(header).ok().and_then(|text| text.trim().parse().ok());
    if seconds.is_none() {
        tracing::warn!(topic = record.topic, "the redis.key.ttl header of a record is not a number");
    }
    seconds.filter(|seconds| *seconds > 0)
}
