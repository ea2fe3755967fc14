//! The serdes with a mock of a registry. `compat/python/typed_records.py` tests them with a real one.

#![allow(clippy::unwrap_used)]

use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};

use ottla_client::{ConsumerRecord, TimestampType};
use ottla_env::net::TcpListener;
use ottla_env::task;
use ottla_serde::InvalidRecordCause::{Malformed, ReaderMismatch, UnknownSchema};
use ottla_serde::{AvroSerde, ErrorKind, JsonSchemaSerde, ProtobufSerde, SchemaRegistry};
use ottla_streams::serde::StringSerde;
use ottla_streams::{Consumed, HandlerResponse, InputRecord, StreamsBuilder, TaskConfig, TopologyTestDriver};
use serde_json::json;

const PROTO: &str = r#"syntax = "proto3"; package shop;
    message Other {} message Count { repeated int64 numbers = 1; int32 small = 2; }"#;
const NORMALIZED: &str =
    r#"syntax = "proto3"; package shop; message Outer { map<string, string> tags = 1; message Inner {} }"#;

/// An Avro record without fields, whose documentation takes 1 MiB.
fn large_schema() -> String {
    json!({"type": "record", "name": "Large", "doc": "x".repeat(1 << 20), "fields": []}).to_string()
}

/// A registry with five schemas, and large ones with the IDs 100000 to 100999. Unless `status` is 200, it fails all
/// requests with that status.
async fn registry(status: &Arc<AtomicU16>, properties: &[(&str, &str)]) -> SchemaRegistry {
    let socket = TcpListener::bind("127.0.0.1:0".parse().unwrap()).await.unwrap();
    let (url, status) = (format!("http://{}", socket.local_addr().unwrap()), Arc::clone(status));
    task::spawn("registry", async move {
        while let Ok((stream, _)) = socket.accept().await {
            let mut request = vec![0; 4096];
            let length = stream.read(&mut request).await.unwrap();
            let request = String::from_utf8_lossy(&request[..length]).into_owned();
            let (status, body) = match (status.load(Ordering::Relaxed), request.split([' ', '?']).nth(1)) {
                (200, Some("/schemas/ids/1")) => (200, json!({"schema": "\"long\""})),
                (200, Some("/schemas/ids/2")) => (200, json!({"schema": PROTO, "schemaType": "PROTOBUF"})),
                (200, Some("/schemas/ids/3")) => {
                    (200, json!({"schema": r#"{"type": ["number", "null"], "minimum": 0}"#, "schemaType": "JSON"}))
                }
                (200, Some("/schemas/ids/4")) => (200, json!({"schema": NORMALIZED, "schemaType": "PROTOBUF"})),
                (200, Some("/schemas/ids/5")) => {
                    (200, json!({"schema": r#"{"items": {"maximum": 9007199254740992}}"#, "schemaType": "JSON"}))
                }
                (200, Some("/subjects/t-value/versions")) => (200, json!({"id": 4})),
                (200, Some(path)) if path.starts_with("/schemas/ids/100") => (200, json!({"schema": large_schema()})),
                (200, _) => (404, json!({"error_code": 40403})),
                (status, _) => (status, json!({})),
            };
            stream.write_all(format!("HTTP/1.1 {status} Status\r\n\r\n{body}").as_bytes()).await.unwrap();
        }
    });
    let common = [("schema.registry.url", url.as_str()), ("max.retries", "0")];
    SchemaRegistry::new(common.into_iter().chain(properties.iter().copied())).unwrap()
}

async fn writing_with(id: &str) -> SchemaRegistry {
    registry(&Arc::new(AtomicU16::new(200)), &[("auto.register.schemas", "false"), ("use.schema.id", id)]).await
}

fn record(value: &[u8]) -> ConsumerRecord {
    ConsumerRecord {
        topic: "orders".into(),
        partition: 3,
        offset: 7,
        leader_epoch: 0,
        timestamp_ms: 0,
        timestamp_type: TimestampType::CreateTime,
        key: None,
        value: Some(value.to_vec().into()),
        headers: Vec::new(),
    }
}

/// The long 21 with schema 1.
const VALID: &[u8] = &[0, 0, 0, 0, 1, 42];

#[tokio::test]
async fn a_bad_record_has_a_position_and_is_not_retriable() {
    let serde = AvroSerde::<i64>::for_values(&writing_with("1").await);
    let cases: [(&[u8], _); 6] = [
        (b"", Malformed),
        (b"text", Malformed),
        (&VALID[..5], Malformed),
        (&[0, 0, 0, 0, 9, 42], UnknownSchema),
        (&[0, 0, 0, 0, 2, 0], ReaderMismatch),
        (&[0, 0, 0, 0, 1, 42, 0], ReaderMismatch),
    ];
    let text = AvroSerde::<String>::for_values(&writing_with("1").await).decode(&record(VALID)).await;
    assert_eq!(text.unwrap_err().invalid_record_cause(), Some(ReaderMismatch));
    for (bytes, cause) in cases {
        let error = serde.decode(&record(bytes)).await.unwrap_err();
        assert_eq!((error.invalid_record_cause(), error.is_malformed()), (Some(cause), cause == Malformed));
        assert_eq!(error.kind(), ErrorKind::InvalidRecord, "{error}");
        assert_eq!((error.topic(), error.partition(), error.offset()), (Some("orders"), Some(3), Some(7)));
    }
    assert_eq!(serde.decode(&ConsumerRecord { value: None, ..record(b"") }).await, Ok(None));
}

#[tokio::test]
async fn an_outage_is_retriable_and_does_not_affect_cached_schemas() {
    let status = Arc::new(AtomicU16::new(503));
    let serde = AvroSerde::<i64>::for_values(&registry(&status, &[]).await);
    assert!(serde.decode(&record(VALID)).await.unwrap_err().is_retriable());
    status.store(401, Ordering::Relaxed);
    assert_eq!(serde.decode(&record(VALID)).await.unwrap_err().kind(), ErrorKind::Registry);
    for next in [200, 503] {
        status.store(next, Ordering::Relaxed);
        assert_eq!(serde.decode(&record(VALID)).await, Ok(Some(21)));
    }
}

#[tokio::test]
async fn the_cache_of_schemas_is_bounded() {
    let status = Arc::new(AtomicU16::new(200));
    let serde = AvroSerde::<serde_json::Value>::for_values(&registry(&status, &[]).await);
    let records = (100_000..100_070_i32).map(|id| record(&[&[0], &id.to_be_bytes()[..]].concat()));
    for record in records.clone() {
        assert_eq!(serde.decode(&record).await, Ok(Some(json!({}))));
    }
    status.store(503, Ordering::Relaxed);
    let mut cached = 0;
    for record in records {
        cached += usize::from(serde.decode(&record).await.is_ok());
    }
    assert!((1..64).contains(&cached), "{cached} schemas of 1 MiB are cached");
}

#[tokio::test]
async fn the_schema_id_can_be_in_a_header() {
    let serde = AvroSerde::<i64>::for_values(&writing_with("1").await);
    let headers = vec![("__value_schema_id".into(), Some(VALID[..5].to_vec().into()))];
    assert_eq!(serde.decode(&ConsumerRecord { headers: headers.clone(), ..record(&[42]) }).await, Ok(Some(21)));
    // A stream processor has copied the header to a record with a prefix.
    assert_eq!(serde.decode(&ConsumerRecord { headers, ..record(VALID) }).await, Ok(Some(21)));
}

#[tokio::test]
async fn json_is_validated_in_both_directions() {
    let serde = JsonSchemaSerde::<f64>::for_values(&writing_with("3").await);
    assert_eq!(serde.encode("t", &1.5).await.unwrap(), b"\0\0\0\0\x031.5");
    for invalid in [-1.0, f64::NAN] {
        assert_eq!(serde.encode("t", &invalid).await.unwrap_err().kind(), ErrorKind::InvalidValue);
    }
    for (bytes, cause) in [(b"\0\0\0\0\x03-1", ReaderMismatch), (b"\0\0\0\0\x03{1", Malformed)] {
        assert_eq!(serde.decode(&record(bytes)).await.unwrap_err().invalid_record_cause(), Some(cause));
    }
    assert_eq!(serde.decode(&record(b"\0\0\0\0\x03-1")).await.unwrap_err().kind(), ErrorKind::InvalidRecord);
}

#[tokio::test]
async fn a_json_number_without_a_fraction_is_an_integer_if_it_is_exact() {
    let serde = JsonSchemaSerde::<i64>::for_values(&writing_with("3").await);
    for (text, expected) in [("1.0", Some(1)), ("2e3", Some(2000)), ("1.5", None), ("1.00000000000000001", None)] {
        let read = serde.decode(&record(&[b"\0\0\0\0\x03", text.as_bytes()].concat())).await;
        assert_eq!(read.ok().flatten(), expected, "{text}");
    }
    let serde = JsonSchemaSerde::<Vec<i64>>::for_values(&writing_with("5").await);
    let read = async |text: &str| serde.decode(&record(&[b"\0\0\0\0\x05", text.as_bytes()].concat())).await;
    assert_eq!(read("[-0.0, 9007199254740992.0]").await.unwrap(), Some(vec![0, 1 << 53]));
    for (text, cause) in [("[9007199254740993.0]", "out of range"), (r#"[1.0, "x"]"#, r#"string "x""#)] {
        let error = read(text).await.unwrap_err().to_string();
        assert!(error.contains(cause), "{error}");
    }
}

#[derive(PartialEq, prost::Message)]
struct Wide {
    #[prost(int64, repeated, tag = "1")]
    numbers: Vec<i64>,
    #[prost(int64, tag = "2")]
    small: i64,
    #[prost(bool, tag = "3")]
    undeclared: bool,
}

#[derive(PartialEq, prost::Message)]
struct Narrow {
    #[prost(int32, repeated, tag = "1")]
    numbers: Vec<i32>,
}

impl prost::Name for Wide {
    const NAME: &'static str = "Count";
    const PACKAGE: &'static str = "shop";
}

impl prost::Name for Narrow {
    const NAME: &'static str = "Count";
    const PACKAGE: &'static str = "shop";
}

#[tokio::test]
async fn protobuf_integers_are_exact_or_errors() {
    let registry = writing_with("2").await;
    let (wide, narrow) = (ProtobufSerde::<Wide>::for_values(&registry), ProtobufSerde::<Narrow>::for_values(&registry));
    for number in (0..63).flat_map(|bits| [1_i64 << bits, (1 << bits) - 1, -(1 << bits), -(1 << bits) - 1]) {
        let message = Wide { numbers: vec![number], ..Wide::default() };
        let written = record(&wide.encode("t", &message).await.unwrap());
        assert_eq!(wide.decode(&written).await, Ok(Some(message)));
        let expected = i32::try_from(number).ok().map(|number| Narrow { numbers: vec![number] });
        assert_eq!(narrow.decode(&written).await.ok().flatten(), expected, "{number}");
        let small = Wide { small: number, ..Wide::default() };
        assert_eq!(wide.encode("t", &small).await.is_ok(), expected.is_some(), "{number}");
    }
}

#[tokio::test]
async fn protobuf_indexes_are_those_of_the_normalized_schema() {
    #[derive(prost::Message)]
    struct Inner {}

    impl prost::Name for Inner {
        const NAME: &'static str = "Outer.Inner";
        const PACKAGE: &'static str = "shop";
    }

    let text = r#"syntax = "proto3"; package shop; message Outer { repeated TagsEntry tags = 1;
        message TagsEntry { option map_entry = true; string key = 1; string value = 2; } message Inner {} }"#;
    // A registry also normalizes if its own configuration says so.
    let registry = registry(&Arc::new(AtomicU16::new(200)), &[]).await;
    let serde = ProtobufSerde::<Inner>::for_values(&registry).with_schema(text).unwrap();
    assert_eq!(serde.encode("t", &Inner {}).await.unwrap(), [0, 0, 0, 0, 4, 4, 0, 0]);

    #[derive(prost::Message)]
    struct Outer {}

    impl prost::Name for Outer {
        const NAME: &'static str = "Outer";
        const PACKAGE: &'static str = "shop";
    }

    let text = r#"syntax = "proto3"; package shop;
        message TagsEntry { option map_entry = true; string key = 1; string value = 2; }
        message Outer { repeated TagsEntry tags = 1; message Inner {} }"#;
    let serde = ProtobufSerde::<Outer>::for_values(&registry).with_schema(text).unwrap();
    assert_eq!(serde.encode("t", &Outer {}).await.unwrap(), [0, 0, 0, 0, 4, 0]);
}

#[tokio::test]
async fn protobuf_rejects_other_messages_and_undeclared_fields() {
    let serde = ProtobufSerde::<Wide>::for_values(&writing_with("2").await);
    let other = serde.decode(&record(&[0, 0, 0, 0, 2, 0])).await.unwrap_err();
    assert!(other.to_string().contains("shop.Other"), "{other}");
    let undeclared = serde.encode("t", &Wide { undeclared: true, ..Wide::default() }).await.unwrap_err();
    assert_eq!(undeclared.kind(), ErrorKind::InvalidValue);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_handler_skips_bad_records_but_never_sees_a_failure_of_the_registry() {
    let status = Arc::new(AtomicU16::new(200));
    let builder = StreamsBuilder::new();
    let serde = AvroSerde::<i64>::for_values(&registry(&status, &[]).await);
    let numbers = builder.stream_with::<String, i64>("in", Consumed::with(StringSerde, serde));
    numbers.values().map(|number| number.to_string()).to("out");
    let handler: ottla_streams::DeserializationExceptionHandler = Arc::new(|_, _| HandlerResponse::resume());
    let config = TaskConfig { deserialization_exception_handler: handler, ..TaskConfig::new("test") };
    let driver = TopologyTestDriver::with_config(&builder.build().unwrap(), config, 0).unwrap();
    let cases: [(u16, &[u8], bool); 4] =
        [(503, VALID, false), (403, VALID, false), (200, b"text", true), (200, VALID, true)];
    for (next, bytes, succeeds) in cases {
        status.store(next, Ordering::Relaxed);
        let ConsumerRecord { key, value, headers, .. } = record(bytes);
        let input = InputRecord { topic: "in".into(), partition: 0, offset: 0, timestamp_ms: 0, key, value, headers };
        assert_eq!(driver.pipe_record(input).is_ok(), succeeds, "{next}");
    }
    assert_eq!(driver.read("out").and_then(|record| record.value), Some("21".into()));
    assert_eq!(driver.read("out"), None);
}

#[test]
fn a_property_is_obeyed_or_refused_by_name() {
    for (name, value) in [
        ("schema.reflection", "true"),
        ("auto.register.schemas", "yes"),
        ("use.latest.version", "true"),
        ("value.subject.name.strategy", "com.example.Mine"),
        ("basic.auth.credentials.source", "SASL_INHERIT"),
        ("schema.registry.ssl.provider", "x"),
        ("schema.registry.url", "localhost"),
    ] {
        let error = SchemaRegistry::new([("schema.registry.url", "http://localhost:8081"), (name, value)]).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Config);
        assert!(error.to_string().contains(name), "{error}");
    }
}
