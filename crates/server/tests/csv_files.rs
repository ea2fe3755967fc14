//! CSV import from the command line and the console, and export with fields as columns.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::io::Write as _;
use std::process::Stdio;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ottla_client::ProducerRecord;
use ottla_client::admin::OffsetSpec;
use serde_json::json;

use crate::records::with_registry;
use crate::saved_records::{command, register, run};
use crate::support::http::post;

#[test]
fn the_command_and_the_console_write_all_rows_or_none() {
    with_registry(|node, http, registry| async move {
        node.create("t", &[("max.message.bytes", "100000")]).await;
        let file = format!("zip;amount\n{}", "01067;1.234,50\n".repeat(600));
        let pipe = |file: &str| {
            let mut command = command(&node, &registry, "produce t --csv --key-column zip");
            let mut child = command.stdin(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
            child.stdin.take().unwrap().write_all(file.as_bytes()).unwrap();
            String::from_utf8(child.wait_with_output().unwrap().stderr).unwrap()
        };
        let upload = async |file: &str, validate_only: bool| {
            let csv = json!({ "base64": STANDARD.encode(file), "options": { "key_column": "zip" } });
            post(http, "/api/topics/t/records/file", &json!({ "csv": csv, "validate_only": validate_only })).await
        };
        for last in ["1;2;3".to_owned(), format!("{};1", "x".repeat(100_000))] {
            let invalid = format!("{file}{last}\n");
            assert!(pipe(&invalid).contains("nothing was written to t: line 602"));
            assert!(upload(&invalid, false).await.body.contains("line 602"));
        }
        assert!(pipe(&format!("{file}1\n1;2;3\n")).trim_end().ends_with(" --ragged --skip-line 603"));
        assert_eq!(upload(&file, true).await.json()["summary"]["columns"][0], json!(["zip", "text, identifiers"]));
        assert_eq!(run(&node, &registry, "produce t --csv --dry-run", &file).unwrap().0.lines().count(), 600);
        for without_csv in ["produce t --dry-run", "produce t --dry-run x", "produce t --dry-run --json"] {
            assert!(run(&node, &registry, without_csv, "{\"value\":1}").is_err(), "{without_csv}");
        }
        node.create("c", &[("cleanup.policy", "compact")]).await;
        assert!(run(&node, &registry, "produce c --csv", &file).unwrap_err().contains("--key-column"));
        assert_eq!(node.offset("t", OffsetSpec::Latest).await, 0);

        assert!(
            pipe(&file)
                .ends_with("amount  decimal, decimal separator ','\n600 rows validated\n600 records written to t\n")
        );
        assert_eq!(upload(&file, false).await.json()["written"], 600);
        let stored = run(&node, &registry, "consume t --from-beginning -e --print-key", "").unwrap().0;
        assert_eq!(stored, "01067\t{\"zip\":\"01067\",\"amount\":1234.50}\n".repeat(1_200));
    });
}

#[test]
fn the_console_accepts_three_megabytes_and_rejects_a_larger_request() {
    with_registry(|node, http, _| async move {
        node.create("t", &[]).await;
        let upload = async |rows: usize| {
            let file = format!("text\n{}", format!("{}\n", "x".repeat(9_999)).repeat(rows));
            let csv = json!({ "base64": STANDARD.encode(file), "options": { "delimiter": "," } });
            post(http, "/api/topics/t/records/file", &json!({ "csv": csv })).await
        };
        assert_eq!(upload(320).await.status, 413);
        let answer = upload(300).await.json();
        assert_eq!(answer["written"], 300);
        assert_eq!(answer["preview"].as_array().unwrap().len(), 3);
        assert_eq!(node.offset("t", OffsetSpec::Latest).await, 300);
    });
}

#[test]
#[ignore = "deep: converts 64 MiB in a debug build"]
fn the_console_limits_the_records_that_a_small_file_expands_to() {
    with_registry(|node, http, _| async move {
        node.create("t", &[]).await;
        let file = format!("{}\n{}", "n".repeat(1_000), "x\n".repeat(70_000));
        let answer =
            post(http, "/api/topics/t/records/file", &json!({ "csv": { "base64": STANDARD.encode(file) } })).await;
        assert!(answer.body.contains("the records exceed"), "{answer:?}");
        let member = crate::import::gzip("{}".repeat(100_000).as_bytes());
        let upload = json!({ "file": { "base64": STANDARD.encode(member.repeat(21)) } });
        let answer = post(http, "/api/topics/t/records/file", &upload).await;
        assert!(answer.body.contains("more than 2000000 records"), "{answer:?}");
    });
}

#[test]
fn an_export_has_the_fields_of_all_records() {
    with_registry(|node, http, registry| async move {
        node.create("t", &[]).await;
        run(&node, &registry, "produce t -Z", "{\"a\":1.50}\n{\"a\":\"=x\",\"b\":{\"c\":2},\"b.c\":3}\nplain\n\n")
            .unwrap();
        let (csv, notes) =
            run(&node, &registry, "consume t --from-beginning -e -o csv-fields --print-offset", "").unwrap();
        let lines = ["_offset,a,b.c,b.c_2,_value,_tombstone", "0,1.50,,,,", "1,'=x,2,3,,", "2,,,,plain,", "3,,,,,true"];
        assert_eq!(csv.replace('"', "").lines().collect::<Vec<_>>(), lines);
        assert!(notes.contains("b.c_2") && !notes.contains("transaction"), "{notes}");
        assert!(run(&node, &registry, "consume t -e -g g -o csv-fields", "").unwrap_err().contains("--group"));
        assert!(run(&node, &registry, "consume t -e -o csv-fields", "").unwrap_err().contains("--from-beginning"));

        node.create("p", &[]).await;
        register(&registry, "p-value", "PROTOBUF", "syntax = \"proto3\"; message M { int64 n = 1; }").await;
        run(&node, &registry, "produce p --csv --schema", "n\n0\n7\n").unwrap();
        let (csv, _) = run(&node, &registry, "consume p --from-beginning -e -o csv-fields", "").unwrap();
        assert_eq!(csv, "\"n\"\r\n0\r\n7\r\n");
        let without_registry = run(&node, &http.to_string(), "consume p --from-beginning -e -o csv-fields", "");
        assert!(without_registry.unwrap_err().contains("cannot export p-0 offset 0"));

        register(&registry, "t-key", "AVRO", "\"long\"").await;
        run(&node, &registry, "produce t --csv --key-column n --key-schema", "n\n7\n").unwrap();
        let export = "consume t --offset 4 -e -o csv-fields --print-key";
        assert_eq!(run(&node, &registry, export, "").unwrap().0, "\"_key\",\"n\"\r\n\"7\",7\r\n");
        assert!(run(&node, &http.to_string(), export, "").unwrap_err().contains("cannot export t-0 offset 4"));

        let producer = crate::transactions::transactional(&node, "x").await;
        producer.begin_transaction().unwrap();
        producer.send(ProducerRecord::new("t", b"{}")).await.unwrap().wait().await.unwrap();
        let (_, notes) = run(&node, &registry, export, "").unwrap();
        assert!(notes.contains("open transaction") && notes.contains("t-0 offset 5"), "{notes}");
    });
}
