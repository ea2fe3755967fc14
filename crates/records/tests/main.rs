//! Records decoded with the schemas of a registry. The bytes are those of Confluent's serializers for Python.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod searches;

use std::sync::Arc;

use ottla_client::{ConsumerRecord, TimestampType};
use ottla_env::net::TcpListener;
use ottla_env::task::{self, Runtime};
use ottla_protocol::hex;
use ottla_records::{Decoder, Filter, Part, Schemas, Side};
use serde_json::json;

const AVRO: &str = r#"{"type":"record","name":"Order","fields":[{"name":"amount","type":{"type":"bytes","logicalType":"decimal","precision":12,"scale":2}},{"name":"at","type":{"type":"long","logicalType":"timestamp-millis"}},{"name":"note","type":["null","string"]}]}"#;
const JSON: &str = r#"{"type":"object","title":"O","properties":{"n":{"type":"integer"}}}"#;
const PROTOBUF: &str = "syntax = \"proto3\"; package shop; message Other {} \
                        message Order { string customer_name = 1; int64 id = 2; }";

/// A registry with these schemas by path. It counts its requests, and does not answer to other paths.
async fn serve(
    schemas: &'static [(&'static str, &'static str, &'static str)],
) -> (String, Arc<parking_lot::Mutex<u32>>) {
    let socket = TcpListener::bind("127.0.0.1:0".parse().unwrap()).await.unwrap();
    let url = format!("http://{}", socket.local_addr().unwrap());
    let count = Arc::new(parking_lot::Mutex::new(0));
    let counted = Arc::clone(&count);
    task::spawn("registry", async move {
        let mut silent = Vec::new();
        while let Ok((stream, _)) = socket.accept().await {
            let mut request = vec![0; 4096];
            let n = stream.read(&mut request).await.unwrap();
            let request = String::from_utf8_lossy(&request[..n]).into_owned();
            *counted.lock() += 1;
            let requested = request.split([' ', '?']).nth(1).unwrap_or_default();
            let found = schemas.iter().find(|(path, ..)| *path == requested);
            let answer = match found {
                Some((_, language, text)) => {
                    format!("HTTP/1.1 200 OK\r\n\r\n{}", json!({ "schemaType": language, "schema": text }))
                }
                None if requested == "/schemas/ids/404" => {
                    "HTTP/1.1 404 Not Found\r\n\r\n{\"error_code\":40403}".to_owned()
                }
                None => {
                    silent.push(stream);
                    continue;
                }
            };
            stream.write_all(answer.as_bytes()).await.unwrap();
        }
    });
    (url, count)
}

fn record(value: &str, header: Option<&str>) -> ConsumerRecord {
    let bytes = |digits: &str| bytes::Bytes::from(hex::decode(digits).unwrap());
    ConsumerRecord {
        topic: Arc::from("orders"),
        partition: 0,
        offset: 0,
        leader_epoch: 0,
        timestamp_ms: 0,
        timestamp_type: TimestampType::CreateTime,
        key: None,
        value: Some(bytes(value)),
        headers: header
            .map(|header| (b"__value_schema_id".as_slice().into(), Some(bytes(header))))
            .into_iter()
            .collect(),
    }
}

async fn value(decoder: &Decoder, record: &ConsumerRecord) -> Part {
    decoder.part(record, Side::Value).await
}

#[test]
fn values_are_decoded_by_the_id_or_the_guid_of_their_schema() {
    Runtime::new(1).unwrap().block_on(async {
        let (url, count) = serve(&[
            ("/schemas/ids/1", "AVRO", AVRO),
            ("/schemas/guids/7e7e5517-4ca0-485e-8b2d-2fb75c6ca340", "AVRO", AVRO),
            ("/schemas/ids/2", "JSON", JSON),
            ("/schemas/ids/3", "PROTOBUF", PROTOBUF),
            ("/schemas/guids/7eb8c906-a9d2-4ced-8d76-40d3285dc130", "PROTOBUF", PROTOBUF),
        ])
        .await;
        let decoder = Decoder::new(Schemas::at(&url).unwrap().map(Arc::new));
        let order = r#"{"amount":339.58,"at":"2026-12-22T12:00:59Z","note":"tea"}"#;
        let customer = r#"{"customerName":"Eva","id":"7"}"#;
        for (bytes, header, text) in [
            ("0000000001060084a6f0c182dad3680206746561", None, order),
            ("060084a6f0c182dad3680206746561", Some("017e7e55174ca0485e8b2d2fb75c6ca340"), order),
            ("00000000027b226e223a357d", None, r#"{"n":5}"#),
            ("000000000302020a034576611007", None, customer),
            ("0a034576611007", Some("017eb8c906a9d24ced8d7640d3285dc1300202"), customer),
        ] {
            for _ in 0..2 {
                let part = value(&decoder, &record(bytes, header)).await;
                assert_eq!((part.text().as_deref(), part.problem.as_deref()), (Some(text), None), "{bytes}");
            }
        }
        assert_eq!(*count.lock(), 5, "each schema is asked for once");
        let avro = record("0000000001060084a6f0c182dad3680206746561", None);
        assert_eq!(value(&decoder, &avro).await.to_json(99), json!({ "text": order, "schema_id": 1 }));
        for (condition, holds) in [
            ("value.amount > 339", true),
            ("value.amount = '339.58' AND value.note = 'tea'", true),
            ("value.at < '2026-12-22'", false),
            ("value.note = 'ink'", false),
        ] {
            let filter = Filter::default().with_condition(condition).unwrap();
            assert_eq!(filter.matches(&decoder, &avro).await, holds, "{condition}");
        }
        for (text, is_there) in [("339.58", true), ("Amount", true), ("TEA", true), ("ink", false), ("340", false)] {
            let filter = Filter::default().with_part(text).unwrap();
            assert_eq!(filter.matches(&decoder, &avro).await, is_there, "{text}, as people see it");
        }
    });
}

#[test]
fn a_missing_schema_and_a_silent_registry_leave_the_bytes_with_the_reason() {
    Runtime::new(1).unwrap().block_on(async {
        let (url, requests) = serve(&[]).await;
        let decoder = Decoder::new(Schemas::at(&url).unwrap().map(Arc::new));
        let missing = value(&decoder, &record("0000000194ff", None)).await.to_json(99);
        let reason = "the schema registry has no schema 404";
        assert_eq!(missing, json!({ "hex": "0000000194ff", "schema_id": 404, "schema_error": reason }));
        let before = *requests.lock();
        for id in 5..50 {
            let part = value(&decoder, &record(&format!("00000000{id:02x}ff"), None)).await;
            assert!(part.problem.unwrap().contains("did not respond"), "{id}");
        }
        assert!(*requests.lock() <= before + 1, "one request for all records");
        let alone = value(&Decoder::default(), &record("0000000005ff", None)).await;
        assert_eq!(alone.problem.as_deref(), Some("no schema registry is configured"));
    });
}
