//! [`Values`]: keys with their values as records.

use std::sync::Arc;

use ottla_connect_api::DataError;
use ottla_connect_api::data::{Data, Field, Record, Schema, Type, Value};
use ottla_env::time;

use super::connection::{Connection, Reply, command, error, refusal};
use super::text::{BINARY, is_text, refuse};

/// A key in Redis.
pub(super) type Key = Vec<u8>;

/// The fields of a record, of which it has the first three and that of its type.
const FIELDS: [&str; 9] = ["key", "ttl", "type", "hash", "string", "json", "list", "set", "zset"];

/// Keys with their values as records.
#[derive(Debug)]
pub(super) struct Values {
    topic: String,
    is_tolerant: bool,
    text: Arc<Schema>,
    value: Arc<Schema>,
}

/// The command for the value of a type, and the field with it.
fn query(kind: &str) -> Option<(&'static str, &'static [&'static str])> {
    Some(match kind {
        "hash" => ("hash", &["HGETALL"]),
        "string" => ("string", &["GET"]),
        "ReJSON-RL" => ("json", &["JSON.GET"]),
        "list" => ("list", &["LRANGE", "0", "-1"]),
        "set" => ("set", &["SMEMBERS"]),
        "zset" => ("zset", &["ZRANGE", "0", "-1", "WITHSCORES"]),
        _ => return None,
    })
}

fn text(reply: &Reply) -> String {
    match reply {
        Reply::BulkString(text) => String::from_utf8_lossy(text).into_owned(),
        Reply::SimpleString(text) => text.clone(),
        Reply::Int(number) => number.to_string(),
        _ => String::new(),
    }
}

/// Texts that follow each other in pairs.
fn pairs(elements: &[Reply]) -> impl Iterator<Item = (String, String)> {
    elements.as_chunks().0.iter().map(|[name, value]| (text(name), text(value)))
}

/// Fails with the first error that says nothing about a key, as that of a server that starts. A key that has another
/// type by now is read again.
fn check(replies: &[Reply]) -> Result<(), DataError> {
    let error = replies.iter().filter_map(error).find(|error| !error.starts_with("WRONGTYPE"));
    error.map_or(Ok(()), |error| Err(refusal(error)))
}

/// The value of a field. `None` if the key has another type by now.
fn value(field: &str, reply: &Reply) -> Option<Value> {
    Some(match (field, reply) {
        ("string" | "json", Reply::BulkString(_)) => Value::String(text(reply)),
        ("list" | "set", Reply::Array(elements)) => {
            Value::Array(elements.iter().map(|element| Value::String(text(element))).collect())
        }
        ("hash", Reply::Array(elements)) => {
            Value::Map(pairs(elements).map(|(name, value)| (Value::String(name), Value::String(value))).collect())
        }
        ("zset", Reply::Array(elements)) => {
            let score = |score: String| Value::Float64(score.parse().unwrap_or_default());
            Value::Map(pairs(elements).map(|(member, of)| (score(of), Value::String(member))).collect())
        }
        _ => return None,
    })
}

impl Values {
    pub(super) fn new(topic: String, is_tolerant: bool) -> Self {
        let text = || Arc::new(Schema::new(Type::String));
        let list = || Schema::new(Type::Array(text()));
        let schema = |name: &str| match name {
            "key" | "type" => Schema::new(Type::String),
            "ttl" => Schema::new(Type::Int64).optional(),
            "hash" => Schema::new(Type::Map(text(), text())).optional(),
            "list" | "set" => list().optional(),
            "zset" => Schema::new(Type::Map(Arc::new(Schema::new(Type::Float64)), text())).optional(),
            _ => Schema::new(Type::String).optional(),
        };
        let fields = FIELDS.map(|name| Field { name: name.to_owned(), schema: Arc::new(schema(name)) });
        let value = Schema::new(Type::Struct(fields.into())).named("com.redis.kafka.connect.keys.Value");
        Self { topic, is_tolerant, text: text(), value: Arc::new(value) }
    }

    /// Reads keys, and makes a record of each. One that is gone has no value.
    pub(super) async fn records(&self, connection: &mut Connection, keys: &[Key]) -> Result<Vec<Record>, DataError> {
        let commands = keys.iter().flat_map(|key| [command(&[b"PTTL", key]), command(&[b"TYPE", key])]).collect();
        let heads = connection.ask(commands).await?;
        check(&heads)?;
        let heads: Vec<(i64, String)> = heads
            .as_chunks()
            .0
            .iter()
            .map(|[ttl, kind]| (if let Reply::Int(ttl) = ttl { *ttl } else { -1 }, text(kind)))
            .collect();
        let mut commands = Vec::new();
        let queries: Vec<_> = heads.iter().map(|(_, kind)| query(kind)).collect();
        for (key, words) in keys.iter().zip(&queries).filter_map(|(key, query)| Some((key, query.as_ref()?.1))) {
            let mut words = words.iter().map(|word| word.as_bytes());
            let name = words.next().unwrap_or_default();
            commands.push(command(&[name, key.as_slice()].into_iter().chain(words).collect::<Vec<_>>()));
        }
        let replies = connection.ask(commands).await?;
        check(&replies)?;
        let mut replies = replies.into_iter();
        let mut records = Vec::with_capacity(keys.len());
        for ((key, (ttl, kind)), query) in keys.iter().zip(heads).zip(queries) {
            let reply = query.and_then(|_| replies.next());
            let (Ok(name), true) = (str::from_utf8(key), reply.as_ref().is_none_or(is_text)) else {
                self.refuse(key, BINARY)?;
                continue;
            };
            let mut found = None;
            if let Some((field, _)) = query {
                // A key that has changed in the meantime is read again.
                let Some(value) = reply.and_then(|reply| value(field, &reply)) else { continue };
                found = Some((field, value));
            } else if !matches!(kind.as_str(), "none" | "") {
                self.refuse(key, &format!("has the unsupported type {kind}"))?;
                continue;
            }
            records.push(self.record(name.to_owned(), ttl, kind, found));
        }
        Ok(records)
    }

    fn refuse(&self, key: &[u8], cause: &str) -> Result<(), DataError> {
        refuse(&format!("key {} {cause}; exclude it with redis.keys.pattern", key.escape_ascii()), self.is_tolerant)
    }

    fn record(&self, key: String, ttl: i64, kind: String, found: Option<(&str, Value)>) -> Record {
        let value = match kind.as_str() {
            "none" | "" => Data::NULL,
            _ => {
                let (field, mut value) = found.unwrap_or(("", Value::Null));
                let member = |name: &str| match name {
                    "key" => Value::String(key.clone()),
                    "ttl" => Value::Int64(ttl),
                    "type" => Value::String(kind.clone()),
                    name if name == field => std::mem::replace(&mut value, Value::Null),
                    _ => Value::Null,
                };
                let members = FIELDS.map(member).into();
                Data { schema: Some(Arc::clone(&self.value)), value: Value::Struct(members) }
            }
        };
        Record {
            topic: self.topic.clone(),
            partition: None,
            key: Data { schema: Some(Arc::clone(&self.text)), value: Value::String(key) },
            value,
            timestamp_ms: Some(time::wall_clock_ms()),
            headers: Vec::new(),
        }
    }
}
