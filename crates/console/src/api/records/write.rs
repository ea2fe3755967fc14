//! Writes the record of a form, or the records of a file.

use hyper::StatusCode;
use ottla_actions::Fault;
use ottla_audit::Outcome;
use ottla_client::ProducerConfig;
use ottla_config::text::is_blank;
use ottla_http::ApiError as _;
use ottla_records::load::{Loader, SizeLimits};
use ottla_records::{Encoder, Error, NewRecord, Records, SchemaId, Side, Text};
use serde::Deserialize;
use serde_json::{Value, json};

use super::effect::LoadEffect;
use super::import::{self, Upload};

/// A record to write.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct Written {
    key: Option<String>,
    /// Without one the record is a tombstone.
    value: Option<String>,
    /// Headers in order.
    headers: Vec<(String, Option<HeaderValue>)>,
    /// Without one the key decides.
    partition: Option<i32>,
    /// Whether key and value are hexadecimal.
    hex: bool,
    /// The subject whose latest schema the key is JSON of.
    key_subject: Option<String>,
    /// The subject whose latest schema the value is JSON of.
    value_subject: Option<String>,
    /// The schema that the key is JSON of, in place of a subject.
    key_schema_id: Option<i32>,
    /// The schema that the value is JSON of, in place of a subject.
    value_schema_id: Option<i32>,
    /// The Protobuf message of the key.
    key_message: Option<String>,
    /// The Protobuf message of the value.
    value_message: Option<String>,
    /// Whether to refuse text where the newest records have data of a schema, and an ambiguous value of a union.
    careful: bool,
}

#[derive(Debug, Deserialize)]
#[serde(untagged, expecting = "a string, or an object with `hex`")]
enum HeaderValue {
    Text(String),
    Bytes { hex: String },
}

impl Written {
    fn text(&self, side: Side) -> Text {
        let schema = match side {
            Side::Key => (&self.key_subject, self.key_schema_id),
            Side::Value => (&self.value_subject, self.value_schema_id),
        };
        match schema {
            (Some(subject), _) => Text::Subject(subject.clone()),
            (None, Some(id)) => Text::Schema(id),
            (None, None) if self.hex => Text::Hex,
            (None, None) => Text::Plain,
        }
    }

    fn header_bytes(&self) -> Result<Vec<Header>, Fault> {
        let header = |(name, value): &(String, Option<HeaderValue>)| {
            let bytes = value.as_ref().map(|value| match value {
                HeaderValue::Text(text) => Encoder::Plain.encode(text),
                HeaderValue::Bytes { hex } => Encoder::Hex.encode(hex),
            });
            let invalid = |misfit| Fault::invalid(format!("header {name}: {misfit}")).at("headers");
            Ok((name.clone(), bytes.transpose().map_err(invalid)?))
        };
        self.headers.iter().map(header).collect()
    }
}

type Header = (String, Option<Vec<u8>>);

/// Saved JSON lines or a file to write.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Lines {
    lines: Option<Vec<String>>,
    /// A file that is read as by `ottla import`.
    file: Option<Upload>,
    /// A file that is read as by `ottla produce --csv`.
    csv: Option<Upload>,
    #[serde(default)]
    validate_only: bool,
    #[serde(default)]
    keep_timestamps: bool,
    #[serde(default)]
    keep_partitions: bool,
}

fn parsed<'b, T: Deserialize<'b>>(body: &'b [u8]) -> Result<T, Fault> {
    serde_json::from_slice(body).map_err(|error| Fault::invalid(error.to_string()))
}

/// Writes one record, and returns its place.
pub(in crate::api) async fn produce(records: &Records, topic: &str, body: &[u8]) -> Result<Value, Fault> {
    let written: Written = parsed(body)?;
    let mut record =
        NewRecord { headers: written.header_bytes()?, partition: written.partition, ..NewRecord::default() };
    for (side, text) in [(Side::Key, &written.key), (Side::Value, &written.value)] {
        let Some(text) = text else { continue };
        let kind = written.text(side);
        if written.careful && matches!(kind, Text::Plain | Text::Hex) {
            check_readers(records, topic, side).await?;
        }
        let message = if side == Side::Key { &written.key_message } else { &written.value_message };
        let encoder = Encoder::new(&kind, records.decoder().schemas()).await?;
        let encoded = encoder.encode_as(text, message.as_deref()).map_err(|misfit| Error::Misfit { side, misfit })?;
        if let Some(cause) = encoded.ambiguity.filter(|_| written.careful) {
            return Err(Fault::new(StatusCode::CONFLICT, cause).at(side.name()));
        }
        let bytes = encoded.bytes;
        if side == Side::Key { record.key = Some(bytes) } else { record.value = Some(bytes) }
    }
    let (places, failure) = records.write(topic, &[record]).await?;
    let place = match (places.into_iter().next(), failure) {
        (Some(place), _) => place,
        (None, failure) => {
            return Err(failure.map_or_else(|| Fault::invalid("no record was written"), Fault::from));
        }
    };
    Ok(json!({
        "topic": &*place.topic,
        "partition": place.partition,
        "offset": place.offset,
        "timestamp": place.timestamp_ms,
    }))
}

/// Refuses text if the newest records of the topic have a schema.
async fn check_readers(records: &Records, topic: &str, side: Side) -> Result<(), Fault> {
    let schema = match records.newest_schema(topic, side).await.map_err(Fault::from) {
        // A producer needs no permission to read.
        Err(fault) if fault.status() == StatusCode::FORBIDDEN => None,
        found => found?,
    };
    let Some(schema) = schema else { return Ok(()) };
    let schema = match schema {
        SchemaId::Id(id) => format!("schema {id}"),
        guid @ SchemaId::Guid(_) => format!("the schema {guid}"),
    };
    let reason = format!(
        "the latest {}s in {topic} use {schema}: consumers that expect a schema will fail on a record without one",
        side.name()
    );
    Err(Fault::new(StatusCode::CONFLICT, reason).at(side.name()))
}

/// Writes saved lines if all are valid. Returns how many records were written, and the index of a line that failed.
pub(in crate::api) async fn load(records: &Records, topic: &str, body: &[u8]) -> Result<(Value, LoadEffect), Fault> {
    let Lines { lines, file, csv, validate_only, keep_timestamps, keep_partitions } = parsed(body)?;
    if !(validate_only && file.as_ref().or(csv.as_ref()).is_some_and(|upload| upload.new_topic)) {
        crate::report::view(records.admin(), topic).await?;
    }
    let is_import = file.is_some();
    let lines = match (lines, file, csv) {
        (Some(lines), None, None) => lines,
        (None, Some(mut upload), None) | (None, None, Some(mut upload)) if !keep_timestamps && !keep_partitions => {
            upload.options.is_import = is_import;
            return Box::pin(import::load(records, topic, upload, validate_only)).await;
        }
        _ => return Err(Fault::invalid("expected either `lines`, or `file` or `csv` without the `keep_` options")),
    };
    let mut loader = Loader::new(records.decoder().clone(), keep_timestamps);
    if keep_partitions {
        loader.keep_partitions(records.admin(), topic).await?;
    }
    let limits = SizeLimits::new(records.admin(), topic, &ProducerConfig::default()).await;
    let (mut new, mut timestamps, mut indexes) = (Vec::new(), Vec::new(), Vec::new());
    let mut answer = json!({ "written": 0, "error": null });
    for (i, line) in lines.iter().enumerate() {
        if is_blank(line.as_bytes()) {
            continue;
        }
        let checked = loader.read(line.as_bytes()).await.and_then(|loaded| {
            limits.check(loaded.record.key.as_deref(), loaded.record.value.as_deref(), &loaded.record.headers)?;
            Ok(loaded)
        });
        let loaded = match checked {
            Ok(loaded) => loaded,
            Err(cause) => {
                let answer = json!({ "written": 0, "error": { "line": i, "cause": cause } });
                return Ok((answer, LoadEffect::Stopped(Outcome::Failed, None)));
            }
        };
        if let Some(cause) = loaded.ambiguity.filter(|_| answer.get("warning").is_none()) {
            answer["warning"] = json!({ "line": i, "cause": cause });
        }
        new.push(loaded.record);
        timestamps.push(loaded.timestamp_ms);
        indexes.push(i);
    }
    if validate_only {
        return Ok((answer, LoadEffect::Validated));
    }
    let (places, failure) = records.write_at(topic, &new, &timestamps).await?;
    answer["written"] = json!(places.len());
    let Some(error) = failure else { return Ok((answer, LoadEffect::Written)) };
    answer["error"] = json!({ "line": indexes.get(places.len()), "cause": error.to_string() });
    let code = if let Error::Client(error) = error { error.code() } else { None };
    Ok((answer, LoadEffect::stopped(!places.is_empty(), code)))
}
