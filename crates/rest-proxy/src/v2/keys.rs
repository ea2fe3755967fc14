//! The newest record of a key, its history, or its state at a time; and the newest records of several keys.
//!
//! Confluent's proxy does not have this address. Keys are text in the path, unless `key_format` says otherwise. Keys
//! and values in the response have the format that the `Accept` header names. Without one they are readable: data of a
//! schema and JSON as JSON, other text as a string, and other bytes in base64.
//!
//! A look-up that cannot search the whole topic is an error. If a list has reached a limit, its last record has
//! `"truncated":true`.

use std::sync::Arc;

use jiff::Timestamp;
use ottla_client::{ConsumerRecord, FoundKeys, KeyPartitions, KeyQuery, KeyReader};
use ottla_connect_api::framing::Side;
use ottla_http::{Answer, Counted};
use ottla_registry_client::KeySchemas;
use serde_json::value::{RawValue, to_raw_value};

use crate::fault::Fault;
use crate::format::Format;
use crate::proxy::{Proxy, is_topic_name};
use crate::rest::{Call, key_scope};
use crate::schemas::{Subject, SubjectName, Wanted};

/// Most records of a response.
const MAX_RECORDS: usize = 100;
/// Number of keys that are looked up at the same time.
const KEYS_TOGETHER: usize = 16;
/// Most bytes of their values.
const MAX_BYTES: usize = 16 << 20;
/// Bytes of a partition that a request may read where the brokers have no index by key.
const MAX_READ: u64 = 64 << 20;

/// Answers with the newest record of one key, or with a list of its records if the request has a `limit`.
pub(super) async fn find(call: &Call<'_>, topic: &str, key: &str) -> Result<Answer, Fault> {
    let limit: Option<usize> = call.query.parsed("limit")?;
    let query = KeyQuery { most: limit.unwrap_or(1).clamp(1, MAX_RECORDS), ..query(call, topic)? };
    let mut schemas = None;
    let found = search(call, topic, &[encodings(call, topic, key, &mut schemas).await?], &query).await?;
    let is_truncated = found.is_truncated && limit.is_some();
    let found = found.complete()?.concat();
    if found.is_empty()
        && let Some(hint) = hint(call, topic, schemas.as_deref(), limit.is_some()).await
    {
        return Err(hint);
    }
    if limit.is_none() {
        let scope = key_scope(call).map(|scope| format!(" {scope}")).unwrap_or_default();
        let Some(newest) = found.first() else {
            return Err(Fault::no_key(format!("Key not found.{scope}")));
        };
        if newest.value.is_none() {
            let cause = format!("The key was deleted at offset {} of partition {}.", newest.offset, newest.partition);
            return Err(Fault::no_key(cause + &scope));
        }
    }
    answer(call, &found, limit.is_some(), is_truncated).await
}

/// Answers with the newest records of several keys (`key`), or of those that begin with a text (`prefix`). Leaves out
/// keys that do not exist or were deleted.
pub(super) async fn find_many(call: &Call<'_>, topic: &str) -> Result<Answer, Fault> {
    let (limit, query) =
        (call.query.parsed("limit")?.unwrap_or(MAX_RECORDS).clamp(1, MAX_RECORDS), query(call, topic)?);
    let keys: Vec<&str> = call.query.all("key").collect();
    let (mut is_truncated, mut schemas) = (false, None);
    let mut found = match call.query.given("prefix") {
        Some(prefix) if keys.is_empty() => {
            let query = KeyQuery { most: limit, ..query };
            let found = call.proxy.keys.search_prefix(topic, prefix.as_bytes(), &query).await?;
            is_truncated = found.is_truncated;
            found.complete()?.concat()
        }
        None if (1..=MAX_RECORDS).contains(&keys.len()) => {
            let mut bytes = Vec::with_capacity(keys.len());
            for key in &keys {
                bytes.push(encodings(call, topic, key, &mut schemas).await?);
            }
            let mut found = Vec::new();
            for together in bytes.chunks(KEYS_TOGETHER) {
                found.extend(search(call, topic, together, &query).await?.complete()?.into_iter().flatten());
                check_size(&found)?;
            }
            found
        }
        _ => {
            return Err(Fault::bad_request(format_args!(
                "the request requires prefix=… or up to {MAX_RECORDS} key=… parameters"
            )));
        }
    };
    if (found.is_empty() || schemas.is_some() && found.len() < keys.len())
        && let Some(hint) = hint(call, topic, schemas.as_deref(), true).await
    {
        return Err(hint);
    }
    found.retain(|record| record.value.is_some());
    if is_truncated && found.is_empty() {
        return Err(Fault::bad_request(format_args!(
            "the lookup is incomplete: the first {limit} keys with this prefix were deleted; use a longer prefix"
        )));
    }
    is_truncated |= found.len() > limit;
    found.truncate(limit);
    check_size(&found)?;
    answer(call, &found, true, is_truncated).await
}

/// Without `key_format`, the text and the numbers that it stands for are different keys, and the first one found is
/// used.
async fn search(call: &Call<'_>, topic: &str, keys: &[Vec<Vec<u8>>], query: &KeyQuery) -> Result<FoundKeys, Fault> {
    Ok(match call.query.get("key_format") {
        Some(_) => call.proxy.keys.search(topic, keys, query).await?,
        None => call.proxy.keys.search_first(topic, keys, query).await?,
    })
}

/// The error for an empty result if the topic's keys have a schema that the look-up did not use.
async fn hint(call: &Call<'_>, topic: &str, schemas: Option<&KeySchemas>, is_list: bool) -> Option<Fault> {
    let advice = match (call.query.given("prefix"), call.query.get("key_format").and_then(Format::parse), schemas) {
        (Some(_), ..) => "a prefix is compared with the bytes of a key",
        (_, Some(Format::Binary), _) => return None,
        (.., Some(_)) => "use key_format=binary",
        _ => "specify the key as JSON with key_format=avro, jsonschema or protobuf, or use key_format=binary",
    };
    // A Java long may look like a key with a schema id, which must not turn an empty list into an error.
    let is_searched = |key: &[u8]| schemas.map_or(is_list && key.len() == size_of::<i64>(), |all| all.has(key));
    match call.proxy.keys.unsearched_schema(topic, &is_searched).await {
        Ok(cause) => cause.map(|cause| Fault::no_key(format!("Key not found, but {cause}: {advice}."))),
        Err(error) => Some(error.into()),
    }
}

/// Refuses a response that would need too much memory.
fn check_size(found: &[ConsumerRecord]) -> Result<(), Fault> {
    let bytes: usize = found.iter().filter_map(|record| record.value.as_ref()).map(|value| value.len()).sum();
    let cause = || Fault::bad_request("the records exceed 16 MiB: request fewer keys");
    if bytes > MAX_BYTES { Err(cause()) } else { Ok(()) }
}

/// The parameters of a look-up.
fn query(call: &Call<'_>, topic: &str) -> Result<KeyQuery, Fault> {
    if !is_topic_name(topic) {
        return Err(Fault::no_topic());
    }
    Ok(KeyQuery {
        partitions: call.query.parsed("partition")?.map_or(KeyPartitions::All, KeyPartitions::One),
        at_ms: call.query.get("at").map(time).transpose()?,
        since_ms: call.query.get("since").map(time).transpose()?,
        bytes: MAX_BYTES,
        read_bytes_max: MAX_READ,
        ..KeyQuery::default()
    })
}

/// A response with these records, as a list or as one record.
async fn answer(call: &Call<'_>, found: &[ConsumerRecord], is_list: bool, is_truncated: bool) -> Result<Answer, Fault> {
    let format = call.accepted.format();
    let media = format.and_then(|format| call.accepted.records(format));
    call.proxy.traffic.fetched.add(found.len() as u64);
    let (mut json, mut memory) = (Vec::new(), Counted::default());
    for record in found {
        json.push(if json.is_empty() { b'[' } else { b',' });
        let length = json.len();
        write(call.proxy, format, record, &mut json).await?;
        if !call.proxy.responses.add(&mut memory, json.len() - length) {
            return Err(Fault::busy());
        }
    }
    if is_truncated && json.pop().is_some() {
        json.extend(b",\"truncated\":true}");
    }
    let body = match (is_list, found) {
        (true, []) => b"[]".to_vec(),
        (true, _) => [json, b"]".to_vec()].concat(),
        (false, _) => json.split_off(1),
    };
    Ok(Answer { body, content_type: media, memory, ..Answer::default() })
}

/// Milliseconds since the Unix epoch, or a time in ISO 8601.
fn time(text: &str) -> Result<i64, Fault> {
    let parsed = text.parse().ok().or_else(|| text.parse().ok().map(Timestamp::as_millisecond));
    parsed.ok_or_else(|| Fault::bad_request(format_args!("{text} is not a timestamp such as 2026-03-14T09:26:53Z")))
}

/// The bytes of a key, in each version of its schema if it has one. `known` keeps the versions for the next key.
async fn encodings(
    call: &Call<'_>,
    topic: &str,
    key: &str,
    known: &mut Option<Arc<KeySchemas>>,
) -> Result<Vec<Vec<u8>>, Fault> {
    let Some(name) = call.query.get("key_format") else { return Ok(KeyReader::forms_of(key)) };
    let unknown = || Fault::bad_request(format_args!("key_format={name} is unknown"));
    let format = Format::parse(name).ok_or_else(unknown)?;
    let data: Box<RawValue> = match format {
        Format::String => return Ok(vec![key.as_bytes().to_vec()]),
        Format::Binary => to_raw_value(key).map_err(Fault::bad_request)?,
        _ => RawValue::from_string(key.to_owned()).map_err(Fault::bad_request)?,
    };
    let Some(schema_type) = format.schema_type() else {
        return Ok(vec![format.write(&data)?.ok_or_else(|| Fault::bad_request("the key is null"))?]);
    };
    let versions = match known.take() {
        Some(versions) => Ok(versions),
        None => call.proxy.schemas.registry()?.key_schemas(topic).await,
    };
    let versions = known.insert(versions.map_err(|error| Fault::registry("Cannot load the key schemas", &error))?);
    if let Some(forms) = versions.encode(schema_type, data.get()) {
        if forms.len() > KeySchemas::MAX_FORMS {
            return Err(Fault::bad_request("the key matches too many Protobuf messages: use key_format=binary"));
        }
        return Ok(forms.iter().flat_map(|form| versions.encodings(form)).collect());
    }
    // The latest version reports why the key does not fit.
    let subject = Subject::Of { topic: topic.to_owned(), is_key: true, name: SubjectName::Topic };
    let schema = call.proxy.schemas.find(subject, Wanted::Latest).await?;
    match schema.format() == format {
        true => Ok(versions.encodings(&schema.write(&data)?)),
        false => Err(Fault::bad_request(format_args!("the keys of {topic} are {}", schema.format().name()))),
    }
}

/// Writes a record as JSON.
async fn write(
    proxy: &Proxy,
    format: Option<Format>,
    record: &ConsumerRecord,
    json: &mut Vec<u8>,
) -> Result<(), Fault> {
    json.extend(format!("{{\"topic\":{}", serde_json::Value::from(&*record.topic)).into_bytes());
    for side in [Side::Key, Side::Value] {
        let name = side.name();
        json.extend(format!(",\"{name}\":").into_bytes());
        match format {
            Some(format) => proxy.schemas.read(format, record, side, json).await?,
            None => {
                let found = proxy.schemas.read_any(record, side, json).await;
                json.extend(format!(",\"{name}_format\":\"{}\"", found.name()).into_bytes());
            }
        }
    }
    let ConsumerRecord { partition, offset, timestamp_ms, .. } = record;
    json.extend(format!(",\"partition\":{partition},\"offset\":{offset},\"timestamp\":{timestamp_ms}}}").into_bytes());
    Ok(())
}
