//! The newest record of a key, its history, or its state at a time; and the newest records of several keys.
//!
//! Confluent's proxy does not have this address. Keys are text in the path, unless `key_format` says otherwise. Keys
//! and values in the response have the format that the `Accept` header names. Without one they are readable: data of a
//! schema and JSON as JSON, other text as a string, and other bytes in base64.
//!
//! A look-up that cannot search the whole topic is an error. If a list has reached a limit, its last record has
//! `"truncated":true`.

use ottla_client::{ConsumerRecord, KeyPartitions, KeyQuery, KeyReader};
use ottla_connect_api::framing::Side;
use ottla_http::{Answer, Counted};
use ottla_registry_client::lookup::{KeyForms, KeyPlan, Lookup};
use serde_json::value::{RawValue, to_raw_value};

use crate::fault::Fault;
use crate::format::Format;
use crate::proxy::{Proxy, is_topic_name};
use crate::rest::Call;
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
    let plan = plan(call, topic).await?;
    let mut lookup = Lookup::new(&call.proxy.keys, topic, query, &plan);
    let found = lookup.search(&[forms(call, topic, key, &plan).await?]).await?;
    let is_truncated = found.is_truncated && limit.is_some();
    let found = found.complete()?.concat();
    let scope = report(call, lookup, &plan).await?;
    if limit.is_none() {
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
    let (mut is_truncated, prefix) = (false, call.query.given("prefix"));
    let (plan, most) = if prefix.is_some() { (KeyPlan::default(), limit) } else { (plan(call, topic).await?, 1) };
    let mut lookup = Lookup::new(&call.proxy.keys, topic, KeyQuery { most, ..query }, &plan);
    let mut found = match prefix {
        Some(prefix) if keys.is_empty() => {
            let found = lookup.search_prefix(prefix.as_bytes(), false).await?;
            is_truncated = found.is_truncated;
            found.complete()?.concat()
        }
        None if (1..=MAX_RECORDS).contains(&keys.len()) => {
            let mut bytes = Vec::with_capacity(keys.len());
            for key in &keys {
                bytes.push(forms(call, topic, key, &plan).await?);
            }
            let mut found = Vec::new();
            for together in bytes.chunks(KEYS_TOGETHER) {
                found.extend(lookup.search(together).await?.complete()?.into_iter().flatten());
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
    report(call, lookup, &plan).await?;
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

/// The schemas of the topic's keys, if `key_format` has schemas.
async fn plan(call: &Call<'_>, topic: &str) -> Result<KeyPlan, Fault> {
    if call.query.get("key_format").and_then(Format::parse).is_none_or(|format| format.schema_type().is_none()) {
        return Ok(KeyPlan::default());
    }
    let (registry, sample) = (call.proxy.schemas.registry()?, call.proxy.keys.quick_sample(topic).await);
    let plan = Box::pin(KeyPlan::resolve(registry, topic, sample.as_ref())).await;
    let mut plan = plan.map_err(|error| Fault::registry("Cannot load the key schemas", &error))?;
    plan.add_other_subjects(registry, topic, sample.as_ref()).await;
    Ok(plan)
}

/// Adds the warnings to the headers, because the body can be an empty array. Also returns them for an error message.
async fn report(call: &Call<'_>, lookup: Lookup<'_>, plan: &KeyPlan) -> Result<String, Fault> {
    let report = lookup.report().await?;
    if let Some(cause) = report.unsearched {
        let advice = match call.query.given("prefix") {
            Some(_) => "a prefix is compared with the bytes of a key",
            None if plan.expects_schemas => "use key_format=binary",
            None => "specify the key as JSON with key_format=avro, jsonschema or protobuf, or use key_format=binary",
        };
        return Err(Fault::no_key(format!("Key not found, but {cause}: {advice}.")));
    }
    let mut all = String::new();
    for warning in report.warnings {
        all += &format!(" {warning}.");
        call.diagnostics.report("key_scope", &warning.code, |first| first.with_message(format!("{warning}.")));
    }
    Ok(all)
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

fn time(text: &str) -> Result<i64, Fault> {
    ottla_admin::date_time::timestamp(text).map_err(Fault::bad_request)
}

/// The forms of a key in the request's `key_format`.
async fn forms(call: &Call<'_>, topic: &str, key: &str, plan: &KeyPlan) -> Result<KeyForms, Fault> {
    let Some(name) = call.query.get("key_format") else { return Ok(KeyForms::plain(KeyReader::forms_of(key), false)) };
    let unknown = || Fault::bad_request(format_args!("key_format={name} is unknown"));
    let format = Format::parse(name).ok_or_else(unknown)?;
    let data: Box<RawValue> = match format {
        Format::String => return Ok(KeyForms::plain(vec![key.as_bytes().to_vec()], false)),
        Format::Binary => to_raw_value(key).map_err(Fault::bad_request)?,
        _ => RawValue::from_string(key.to_owned()).map_err(Fault::bad_request)?,
    };
    let Some(schema_type) = format.schema_type() else {
        let bytes = format.write(&data)?.ok_or_else(|| Fault::bad_request("the key is null"))?;
        return Ok(KeyForms::plain(vec![bytes], format == Format::Binary));
    };
    let mut forms = KeyForms::default();
    forms.add_json(plan, schema_type, data.get());
    if let Some(cause) = &forms.omission {
        return Err(Fault::bad_request(cause));
    } else if !forms.typed.is_empty() {
        return Ok(forms);
    }
    // The latest version reports why the key does not fit.
    let subject = Subject::Of { topic: topic.to_owned(), is_key: true, name: SubjectName::Topic };
    let schema = call.proxy.schemas.find(subject, Wanted::Latest).await?;
    let Some(versions) = plan.types.first().filter(|_| schema.format() == format) else {
        return Err(Fault::bad_request(format_args!("the keys of {topic} are {}", schema.format().name())));
    };
    forms.add(versions, &[schema.write(&data)?]);
    Ok(forms)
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
