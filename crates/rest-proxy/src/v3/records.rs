//! The records of version 3: each key and value names its own format and schema.

use std::collections::BTreeSet;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;
use ottla_client::{Delivery, Error, RecordMetadata};
use ottla_http::{Answer, ApiError as _, StatusCode};
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};

use crate::fault::Fault;
use crate::format::Format;
use crate::produce::{self, Record};
use crate::proxy::Proxy;
use crate::rest::{Call, instant, integer, parse};
use crate::schemas::{Registered, Subject, SubjectName, Wanted};
use crate::traffic::Traffic;

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Request<'b> {
    /// Of an entry in a batch.
    #[serde(default)]
    id: Option<String>,
    #[serde(default, deserialize_with = "integer")]
    partition_id: Option<i32>,
    #[serde(default)]
    headers: Vec<Header>,
    #[serde(borrow)]
    key: Option<Data<'b>>,
    #[serde(borrow)]
    value: Option<Data<'b>>,
    #[serde(default, deserialize_with = "instant")]
    timestamp: Option<i64>,
}

#[derive(Debug, Deserialize)]
struct Header {
    name: String,
    value: Option<String>,
}

/// A key or a value.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Data<'b> {
    #[serde(rename = "type")]
    format: Option<String>,
    subject: Option<String>,
    subject_name_strategy: Option<SubjectName>,
    #[serde(default, deserialize_with = "integer")]
    schema_id: Option<i32>,
    #[serde(default, deserialize_with = "integer")]
    schema_version: Option<i32>,
    schema: Option<String>,
    #[serde(borrow)]
    data: Option<&'b RawValue>,
}

/// The format that a key or value names, and its schema.
type Named = (Option<Format>, Option<(Subject, Wanted)>);

impl Data<'_> {
    /// The format that is named, and the schema; a format without schemas has none.
    fn schema(&self, topic: &str, is_key: bool) -> Result<Named, Fault> {
        let refused = |cause: &str| Err(Fault::bad_request(cause));
        let given =
            |name| Format::parse(name).ok_or_else(|| Fault::bad_request(format_args!("type={name} is unknown")));
        let format = self.format.as_deref().map(given).transpose()?;
        if self.subject.is_some() && self.subject_name_strategy.is_some() {
            return refused("'subject' conflicts with 'subject_name_strategy'. Remove one of them.");
        }
        let ways = [self.schema_id.is_some(), self.schema_version.is_some(), self.schema.is_some()];
        if ways.into_iter().filter(|is_given| *is_given).count() > 1 {
            return refused("'schema', 'schema_id' and 'schema_version' each select a schema. Keep just one of them.");
        }
        let schema_type = format.map(Format::schema_type);
        if schema_type == Some(None) {
            let has_schema = ways.contains(&true) || self.subject.is_some() || self.subject_name_strategy.is_some();
            return if has_schema { refused("a format without schemas has no subject") } else { Ok((format, None)) };
        }
        let wanted = match (self.schema_id, self.schema_version, &self.schema, schema_type.flatten()) {
            (None, None, Some(text), Some(schema_type)) => Wanted::Text(schema_type, text.clone()),
            (_, _, Some(_), None) => return refused("'schema' requires the 'type' AVRO, JSONSCHEMA or PROTOBUF."),
            (_, _, _, Some(_)) => return refused("A schema-based 'type' requires 'schema'."),
            (Some(id), ..) => Wanted::Id(id),
            (None, Some(version), ..) => Wanted::Version(version),
            (None, None, None, None) => Wanted::Latest,
        };
        let name = self.subject_name_strategy.unwrap_or_default();
        let subject = match &self.subject {
            Some(subject) => Subject::Named(subject.clone()),
            None => Subject::Of { topic: topic.to_owned(), is_key, name },
        };
        Ok((format, Some((subject, wanted))))
    }
}

/// What a response says about a key or a value.
#[derive(Debug)]
struct Shown {
    format: Format,
    schema: Option<Arc<Registered>>,
    size: usize,
}

impl Shown {
    fn json(&self) -> Value {
        let mut shown = json!({ "type": self.format.name().to_ascii_uppercase(), "size": self.size });
        if let Some(schema) = &self.schema {
            shown["subject"] = schema.subject.as_str().into();
            shown["schema_id"] = schema.id.into();
            shown["schema_version"] = schema.version.into();
        }
        shown
    }
}

/// A record on its way.
#[derive(Debug)]
pub(super) struct Sent {
    delivery: Result<Delivery, Error>,
    traffic: Arc<Traffic>,
    key: Option<Shown>,
    value: Option<Shown>,
}

async fn data(
    proxy: &Proxy,
    topic: &str,
    data: Option<&Data<'_>>,
    is_key: bool,
) -> Result<(Option<Vec<u8>>, Option<Shown>), Fault> {
    let Some(data) = data else { return Ok((None, None)) };
    let (format, schema) = data.schema(topic, is_key)?;
    let schema = match schema {
        Some((subject, wanted)) => Some(proxy.schemas.for_writing(subject, wanted).await?),
        None => None,
    };
    let format = schema.as_ref().map(|schema| schema.format()).or(format).unwrap_or(Format::Binary);
    let bytes = produce::bytes(proxy, format, schema.as_deref(), data.data, is_key)?;
    let size = bytes.as_ref().map_or(0, Vec::len);
    Ok((bytes, Some(Shown { format, schema, size })))
}

fn header(Header { name, value }: Header) -> Result<(String, Option<Vec<u8>>), Fault> {
    let invalid = |_| Fault::bad_request(format_args!("the header {name} is not base64"));
    let value = value.map(|value| STANDARD.decode(value)).transpose().map_err(invalid)?;
    Ok((name, value))
}

/// Reads an object, and gives its record to the producer.
pub(super) async fn send(proxy: &Proxy, topic: &str, object: &[u8]) -> Result<Sent, Fault> {
    let request: Request<'_> = parse(object)?;
    send_parsed(proxy, topic, request).await
}

async fn send_parsed(proxy: &Proxy, topic: &str, request: Request<'_>) -> Result<Sent, Fault> {
    if request.partition_id.is_some_and(|partition| partition < 0) {
        return Err(Fault::no_partition());
    }
    let absent = || Fault::new(40403, "No such topic or partition exists.");
    let partitions = proxy.writable(topic).await?.ok_or_else(absent)?.partitions.len();
    let (key, shown_key) = data(proxy, topic, request.key.as_ref(), true).await?;
    let (value, shown_value) = data(proxy, topic, request.value.as_ref(), false).await?;
    let headers = request.headers.into_iter().map(header).collect::<Result<_, _>>()?;
    let record = Record { partition: request.partition_id, key, value, headers, timestamp_ms: request.timestamp };
    let delivery = produce::send(proxy, topic, partitions, vec![record]).await.remove(0);
    Ok(Sent { delivery, traffic: Arc::clone(&proxy.traffic), key: shown_key, value: shown_value })
}

impl Sent {
    /// Waits for the outcome, and tells of it.
    pub(super) async fn report(self, cluster: &str, topic: &str) -> Result<Value, Fault> {
        let RecordMetadata { partition, offset, timestamp_ms, .. } =
            produce::written(&self.traffic, self.delivery).await?;
        let mut report =
            json!({ "cluster_id": cluster, "topic_name": topic, "partition_id": partition, "offset": offset });
        if let Ok(time) = Timestamp::from_millisecond(timestamp_ms) {
            report["timestamp"] = time.to_string().into();
        }
        for (name, shown) in [("key", &self.key), ("value", &self.value)] {
            if let Some(shown) = shown {
                report[name] = shown.json();
            }
        }
        Ok(report)
    }
}

/// The error of a record, as it stands among the reports of others.
pub(super) fn report(fault: &Fault) -> Value {
    match fault.status() {
        StatusCode::UNPROCESSABLE_ENTITY if fault.code != 422 => {
            json!({ "error_code": 422, "message": format!("{} (error code {})", fault.message, fault.code) })
        }
        _ => json!({ "error_code": fault.code, "message": fault.message }),
    }
}

#[derive(Debug, Deserialize)]
struct Batch<'b> {
    #[serde(borrow, default)]
    entries: Vec<Request<'b>>,
}

/// Writes several records that are all there. Each has its own outcome.
pub(super) async fn batch(call: &Call<'_>, topic: &str) -> Result<Answer, Fault> {
    let invalid = |cause: &str| Err(Fault::new(42208, cause));
    if call.body.is_empty() {
        return invalid("Send a JSON object in the body.");
    }
    let Batch { entries } = parse(&call.body)?;
    let ids: Option<BTreeSet<String>> = entries.iter().map(|entry| entry.id.clone()).collect();
    match ids {
        _ if entries.is_empty() => return invalid("The batch requires at least one entry."),
        _ if entries.len() > call.proxy.config.batch_max => {
            return invalid("The batch exceeds api.v3.produce.batch.maximum.entries. Split it.");
        }
        None => return invalid("Each entry of the batch requires an ID."),
        Some(ids) if ids.len() < entries.len() => return invalid("Two entries of the batch share an ID."),
        Some(_) => {}
    }
    let cluster = call.path.get(2).copied().unwrap_or_default();
    let (mut sent, mut successes, mut failures) = (Vec::new(), Vec::new(), Vec::new());
    for entry in entries {
        let id = entry.id.clone();
        sent.push((id, send_parsed(call.proxy, topic, entry).await));
    }
    for (id, sent) in sent {
        let outcome = match sent {
            Ok(sent) => sent.report(cluster, topic).await,
            Err(fault) => Err(fault),
        };
        let (list, mut report) = match outcome {
            Ok(report) => (&mut successes, report),
            Err(fault) => (&mut failures, report(&fault)),
        };
        report["id"] = id.into();
        list.push(report);
    }
    Answer::with_status(StatusCode::MULTI_STATUS, &json!({ "successes": successes, "failures": failures }))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::edited::{cases, edited_text, in_time};

    proptest! {
        #![proptest_config(cases(500))]

        #[test]
        fn any_request_is_read_or_refused(text in edited_text(&[
            r#"{"partition_id":"1","timestamp":"2026-03-14T09:26:53Z","headers":[{"name":"a","value":null}],"key":{"type":"BINARY","data":"YQ=="},
                "value":{"type":"AVRO","schema":"\"int\"","subject_name_strategy":"TOPIC_NAME","data":1}}"#,
        ])) {
            if let Ok(request) = in_time(&text, || parse::<Request<'_>>(text.as_bytes())) {
                let _ = [request.key, request.value].map(|data| data.map(|data| data.schema("t", true)));
            }
        }
    }

    fn schema(data: &str) -> Result<Named, u32> {
        parse::<Data<'_>>(data.as_bytes()).unwrap().schema("t", false).map_err(|fault| fault.code)
    }

    #[test]
    fn a_value_names_its_format_or_its_schema() {
        let subject = |name| Subject::Of { topic: "t".to_owned(), is_key: false, name };
        let of_topic = |wanted| Ok((None, Some((subject(SubjectName::Topic), wanted))));
        assert_eq!(schema(r#"{"type": "JSON", "data": {}}"#), Ok((Some(Format::Json), None)));
        assert_eq!(schema(r#"{"data": 1}"#), of_topic(Wanted::Latest));
        assert_eq!(schema(r#"{"schema_id": 7, "data": 1}"#), of_topic(Wanted::Id(7)));
        assert_eq!(schema(r#"{"schema_version": 2, "data": 1}"#), of_topic(Wanted::Version(2)));
        let text = Wanted::Text(ottla_schemas::SchemaType::Avro, "\"int\"".to_owned());
        let avro =
            schema(r#"{"type": "AVRO", "subject_name_strategy": "RECORD_NAME", "schema": "\"int\"", "data": 1}"#);
        assert_eq!(avro, Ok((Some(Format::Avro), Some((subject(SubjectName::Record), text)))));
        for bad in [
            r#"{"type": "BINARY", "subject": "s"}"#,
            r#"{"type": "STRING", "schema_id": 1}"#,
            r#"{"type": "AVRO", "schema_id": 1}"#,
            r#"{"type": "AVRO"}"#,
            r#"{"schema_id": 1, "schema_version": 1}"#,
            r#"{"subject": "s", "subject_name_strategy": "TOPIC_NAME"}"#,
            r#"{"type": "XML"}"#,
        ] {
            assert_eq!(schema(bad), Err(400), "{bad}");
        }
    }
}
