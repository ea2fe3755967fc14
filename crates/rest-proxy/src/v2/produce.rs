//! Writing records to a topic or to one of its partitions.

use std::fmt;
use std::sync::Arc;

use ottla_client::{Error, RecordMetadata};
use ottla_http::{Answer, Counted, StatusCode};
use serde::de::{Error as _, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;

use super::topics::number;
use crate::fault::{self, Fault};
use crate::format::Format;
use crate::produce::{self, Record};
use crate::proxy::Proxy;
use crate::rest::{Call, integer, parse};
use crate::schemas::{Registered, Subject, SubjectName, Wanted};

/// Most records of a request.
const MAX_RECORDS: usize = 50_000;
/// Bytes that a record takes besides its data, from its request until its outcome is sent.
const RECORD_BYTES: usize = 512;
/// Most bytes of an error in an outcome.
const ERROR_BYTES: usize = 400;

#[derive(Debug, Deserialize)]
struct Request<'b> {
    #[serde(borrow, default, deserialize_with = "bounded")]
    records: Option<Vec<Given<'b>>>,
    key_schema: Option<String>,
    value_schema: Option<String>,
    #[serde(default, deserialize_with = "integer")]
    key_schema_id: Option<i32>,
    #[serde(default, deserialize_with = "integer")]
    value_schema_id: Option<i32>,
}

/// A record of a request.
#[derive(Debug, Default)]
struct Given<'b> {
    partition: Option<i32>,
    key: Option<&'b RawValue>,
    value: Option<&'b RawValue>,
    /// A member that records do not have: its data would be lost.
    unknown: Option<String>,
}

/// Reads records until there are too many.
fn bounded<'de: 'b, 'b, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Vec<Given<'b>>>, D::Error> {
    struct Records;
    impl<'de> Visitor<'de> for Records {
        type Value = Option<Vec<Given<'de>>>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a list of records")
        }

        fn visit_unit<E>(self) -> Result<Self::Value, E> {
            Ok(None)
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<Self::Value, A::Error> {
            let mut records = Vec::new();
            while let Some(record) = elements.next_element()? {
                if records.len() == MAX_RECORDS {
                    return Err(A::Error::custom(format_args!("a request can contain at most {MAX_RECORDS} records")));
                }
                records.push(record);
            }
            Ok(Some(records))
        }
    }
    deserializer.deserialize_any(Records)
}

/// What became of a record.
#[derive(Debug, Default, Serialize)]
struct Outcome<'e> {
    partition: Option<i32>,
    offset: Option<i64>,
    error_code: Option<u32>,
    error: Option<&'e str>,
}

/// The response as it grows. Its status depends on all outcomes, so nothing is sent before the last one.
#[derive(Debug)]
struct Outcomes {
    status: StatusCode,
    json: Vec<u8>,
}

impl Outcomes {
    fn new() -> Self {
        Self { status: StatusCode::OK, json: b"{\"offsets\":[".to_vec() }
    }

    /// Adds the outcome of the next record.
    fn add(&mut self, written: Result<RecordMetadata, Error>) -> Result<(), Fault> {
        let error = match written {
            Ok(RecordMetadata { partition, offset, .. }) => {
                return self.write(&Outcome { partition: Some(partition), offset: Some(offset), ..Outcome::default() });
            }
            Err(error) => error,
        };
        let code = fault::code_of(&error);
        self.status = match code {
            fault::AUTHENTICATION => StatusCode::UNAUTHORIZED,
            fault::AUTHORIZATION => StatusCode::FORBIDDEN,
            _ => self.status,
        };
        let mut cause = error.to_string();
        cause.truncate(cause.floor_char_boundary(ERROR_BYTES));
        self.write(&Outcome { error_code: Some(code), error: Some(&cause), ..Outcome::default() })
    }

    fn write(&mut self, outcome: &Outcome<'_>) -> Result<(), Fault> {
        if self.json.last() == Some(&b'}') {
            self.json.push(b',');
        }
        serde_json::to_writer(&mut self.json, outcome).map_err(|error| Fault::new(500, error.to_string()))
    }

    /// The whole response. `memory` counts it until it is sent.
    fn end(mut self, schemas: [Option<i32>; 2], memory: Counted) -> Answer {
        let [key, value] = schemas.map(|id| id.map_or("null".to_owned(), |id| id.to_string()));
        self.json.extend(format!("],\"key_schema_id\":{key},\"value_schema_id\":{value}}}").into_bytes());
        Answer { status: self.status, body: self.json, memory, ..Answer::default() }
    }
}

#[derive(Deserialize)]
#[serde(field_identifier, rename_all = "lowercase")]
enum Member {
    Partition,
    Key,
    Value,
    Unknown(String),
}

#[derive(Deserialize)]
struct Partition(#[serde(deserialize_with = "integer")] Option<i32>);

impl<'de: 'b, 'b> Deserialize<'de> for Given<'b> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Members;
        impl<'de> Visitor<'de> for Members {
            type Value = Given<'de>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a record")
            }

            fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Given<'de>, A::Error> {
                let mut given = Given::default();
                while let Some(member) = members.next_key()? {
                    match member {
                        Member::Partition => given.partition = members.next_value::<Partition>()?.0,
                        Member::Key => given.key = Some(members.next_value()?),
                        Member::Value => given.value = Some(members.next_value()?),
                        Member::Unknown(name) => {
                            members.next_value::<IgnoredAny>()?;
                            given.unknown = Some(name);
                        }
                    }
                }
                Ok(given)
            }
        }
        deserializer.deserialize_map(Members)
    }
}

pub(super) async fn produce(call: Call<'_>, topic: &str, partition: Option<&str>) -> Result<Answer, Fault> {
    let proxy = Arc::clone(call.proxy);
    let partition = partition.map(number).transpose()?;
    let format = call.format.unwrap_or(Format::Binary);
    let mut counted = Counted::default();
    let (records, schemas) = records(&proxy, topic, partition, format, &call.body, &mut counted).await?;
    let partitions = proxy.writable(topic).await?.ok_or_else(Fault::no_topic)?.partitions.len();
    let sent = produce::send(&proxy, topic, partitions, records).await;
    // The producer has the records now.
    drop(call);
    let mut outcomes = Outcomes::new();
    for sent in sent {
        outcomes.add(produce::written(&proxy.traffic, sent).await)?;
    }
    Ok(outcomes.end(schemas.map(|schema| schema.map(|schema| schema.id)), counted))
}

type Schemas = [Option<Arc<Registered>>; 2];

/// Reads a request. A wrong record refuses all of them.
async fn records(
    proxy: &Proxy,
    topic: &str,
    partition: Option<i32>,
    format: Format,
    body: &[u8],
    counted: &mut Counted,
) -> Result<(Vec<Record>, Schemas), Fault> {
    let Request { records, key_schema, value_schema, key_schema_id, value_schema_id } = parse(body)?;
    let records = records.filter(|records| !records.is_empty());
    let records = records.ok_or_else(|| Fault::new(422, "records must contain at least one element"))?;
    if !proxy.requests.add(counted, records.len() * RECORD_BYTES) {
        return Err(Fault::busy());
    }
    if let Some(unknown) = records.iter().find_map(|record| record.unknown.as_ref()) {
        return Err(Fault::new(422, format!("Unknown record field \"{unknown}\"")));
    }
    let schema = async |is_key, id: Option<i32>, text: Option<String>| {
        let Some(schema_type) = format.schema_type() else { return Ok(None) };
        let subject = Subject::Of { topic: topic.to_owned(), is_key, name: SubjectName::Topic };
        let wanted = id.map(Wanted::Id).or_else(|| text.map(|text| Wanted::Text(schema_type, text)));
        let Some(wanted) = wanted else { return Ok(None) };
        // A schema would be registered for a topic that nobody can write.
        proxy.writable(topic).await?.ok_or_else(Fault::no_topic)?;
        // The language is that of the schema, whatever the media type says.
        proxy.schemas.for_writing(subject, wanted).await.map(Some)
    };
    let key = schema(true, key_schema_id, key_schema).await?;
    let value = schema(false, value_schema_id, value_schema).await?;
    let record = |given: Given<'_>| {
        Ok(Record {
            partition: given.partition.or(partition),
            key: produce::bytes(proxy, format, key.as_deref(), given.key, true)?,
            value: produce::bytes(proxy, format, value.as_deref(), given.value, false)?,
            ..Record::default()
        })
    };
    let records = records.into_iter().map(record).collect::<Result<_, Fault>>()?;
    Ok((records, [key, value]))
}

#[cfg(test)]
mod tests {
    use ottla_client::ErrorCode;
    use proptest::prelude::*;
    use serde_json::{Value, json};

    use super::*;
    use crate::edited::{cases, edited_text, in_time};

    proptest! {
        #![proptest_config(cases(500))]

        #[test]
        fn any_request_is_read_or_refused(text in edited_text(&[
            r#"{"records":[{"key":"YQ==","value":{"a":[1,2.5e3]},"partition":"1"},{"value":null}],"value_schema":"\"int\"","key_schema_id":7}"#,
        ])) {
            if let Ok(request) = in_time(&text, || parse::<Request<'_>>(text.as_bytes())) {
                for data in request.records.iter().flatten().flat_map(|record| [record.key, record.value]).flatten() {
                    // What is written as JSON is read back the same.
                    let written = Format::Json.write(data).unwrap();
                    let mut read = Vec::new();
                    Format::Json.read(written.as_deref(), &mut read).unwrap();
                    prop_assert_eq!(read, written.unwrap_or_else(|| b"null".to_vec()), "{}", text);
                    let _ = Format::Binary.write(data);
                }
            }
        }
    }

    #[test]
    fn a_record_has_its_members_in_any_order() {
        let body = br#"{"records": [{"value": {"a": 1}, "partition": "2"}, {"key": null, "kye": [1, 2]}], "key_schema_id": "7"}"#;
        let request: Request<'_> = parse(body).unwrap();
        let records = request.records.unwrap();
        assert_eq!((records[0].partition, records[0].value.unwrap().get()), (Some(2), r#"{"a": 1}"#));
        assert_eq!((records[1].key.unwrap().get(), records[1].unknown.as_deref()), ("null", Some("kye")));
        assert_eq!(request.key_schema_id, Some(7));
        for bad in [r#"{"records": "text"}"#, r#"{"records": ["text"]}"#, r#"{"records": [{"partition": {}}]}"#, "{"] {
            assert_eq!(parse::<Request<'_>>(bad.as_bytes()).unwrap_err().code, 400, "{bad}");
        }
        assert!(parse::<Request<'_>>(br#"{"records": null}"#).unwrap().records.is_none());
    }

    #[test]
    fn outcomes_have_their_order_and_a_bounded_size() {
        let written = |offset| RecordMetadata { topic: "t".into(), partition: 1, offset, timestamp_ms: -1 };
        let mut outcomes = Outcomes::new();
        outcomes.add(Ok(written(7))).unwrap();
        outcomes.add(Err(Error::IllegalState("é".repeat(1_000)))).unwrap();
        outcomes.add(Ok(written(8))).unwrap();
        let answer = outcomes.end([None, Some(3)], Counted::default());
        assert!(answer.body.len() < 3 * RECORD_BYTES);
        let body: Value = serde_json::from_slice(&answer.body).unwrap();
        let offsets: Vec<_> = (0..3).map(|place| body["offsets"][place]["offset"].as_i64()).collect();
        assert_eq!(offsets, [Some(7), None, Some(8)]);
        assert_eq!(body["offsets"][0], json!({ "partition": 1, "offset": 7, "error_code": null, "error": null }));
        assert!(body["offsets"][1]["error"].as_str().unwrap().ends_with("éé"));
        assert_eq!((&body["key_schema_id"], &body["value_schema_id"]), (&json!(null), &json!(3)));

        let mut outcomes = Outcomes::new();
        outcomes.add(Err(Error::broker("topic t", ErrorCode::TopicAuthorizationFailed.code(), None))).unwrap();
        outcomes.add(Ok(written(0))).unwrap();
        assert_eq!(outcomes.end([None, None], Counted::default()).status, StatusCode::FORBIDDEN);
    }

    #[test]
    fn a_request_has_a_bounded_number_of_records() {
        let body = |count: usize| format!(r#"{{"records": [{}]}}"#, vec!["{}"; count].join(","));
        assert_eq!(parse::<Request<'_>>(body(MAX_RECORDS).as_bytes()).unwrap().records.unwrap().len(), MAX_RECORDS);
        assert_eq!(parse::<Request<'_>>(body(MAX_RECORDS + 1).as_bytes()).unwrap_err().code, 400);
    }
}
