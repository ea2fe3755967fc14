//! Which errors of a real server reject a record.

use ottla_env::task::Runtime;

use super::{MongoDb, client, documents, record, run, sink};
use crate::testing::{batch, places};

#[test]
#[ignore = "deep: starts MongoDB"]
fn a_value_that_an_index_cannot_store_rejects_its_record() {
    Runtime::new(2).unwrap().block_on(async {
        let Some(server) = MongoDb::start().await else { return };
        let mut client = client(&server);
        for (name, key, values) in [
            ("flat", "{a: '2d'}", &["{a: [500, 2]}", "{a: [1]}", "{a: ['1', '2']}", "{a: [1, '2']}"][..]),
            ("sphere", "{a: '2dsphere'}", &["{a: [500, 2]}", "{a: 'x'}"]),
            (
                "words",
                "{p: 1, a: 'text'}",
                &["{a: 'x', language: 'zz'}", "{a: 'x', language: 1}", "{p: [1, 2], a: 'x'}"],
            ),
            ("hashed", "{a: 'hashed'}", &["{a: [1]}"]),
            ("pair", "{'a.0': 1, b: 1}", &["{a: [{'0': 1}]}", "{a: [[1]], b: [1]}"]),
        ] {
            run(&mut client, &format!("{{createIndexes: '{name}', indexes: [{{key: {key}, name: 'i'}}]}}")).await;
            let mut task = sink(&server, &[("collection", name)]);
            for value in values {
                let progress = task.put(batch([record(0, "", value)])).await.expect(value);
                assert_eq!(places(&progress.rejected), [0], "{key}: {value}");
            }
        }
    });
}

#[test]
#[ignore = "deep: starts MongoDB"]
fn a_field_that_every_record_lacks_rejects_none() {
    Runtime::new(2).unwrap().block_on(async {
        let Some(server) = MongoDb::start().await else { return };
        let mut client = client(&server);
        let schema = "{required: ['a'], properties: {a: {minimum: 0}}}";
        run(&mut client, &format!("{{create: 'checked', validator: {{$jsonSchema: {schema}}}}}")).await;
        run(&mut client, "{createIndexes: 'unique', indexes: [{key: {a: 1}, name: 'a', unique: true}]}").await;
        let records = |values: &[&str]| batch(values.iter().zip(0..).map(|(value, n)| record(n, "", value)));
        for (name, invalid) in [("checked", "{a: -1}"), ("unique", "{a: 1}")] {
            let mut task = sink(&server, &[("collection", name), ("errors.tolerance", "all")]);
            let error = task.put(records(&["{b: 1}", "{b: 2}", "{b: 3}"])).await.unwrap_err();
            assert!(error.is_retriable() && error.cause().message.contains("none is skipped"), "{error}");
            assert_eq!(places(&task.put(records(&["{a: 1}", "{b: 2}", "{a: 3}"])).await.unwrap().rejected), [1]);
            assert_eq!(places(&task.put(records(&[invalid])).await.unwrap().rejected), [0]);
        }
    });
}

#[test]
#[ignore = "deep: starts MongoDB"]
fn a_truncate_event_stops_a_tolerant_task_after_the_earlier_records() {
    Runtime::new(2).unwrap().block_on(async {
        let Some(server) = MongoDb::start().await else { return };
        let handler = "com.mongodb.kafka.connect.sink.cdc.debezium.rdbms.postgres.PostgresHandler";
        let mut task = sink(&server, &[("change.data.capture.handler", handler), ("errors.tolerance", "all")]);
        let records = [
            record(0, "{id: 1}", "{op: 'c', after: {id: 1, a: 1, long: 'text'}}"),
            record(1, "{id: 1}", "{op: 'u', after: {id: 1, a: null, long: '__debezium_unavailable_value'}}"),
            record(2, "", "{op: 't'}"),
            record(3, "{id: 2}", "{op: 'c', after: {id: 2}}"),
        ];
        let error = task.put(batch(records)).await.unwrap_err();
        assert!(!error.is_retriable() && error.cause().message.contains("offset 2 of orders-0"), "{error}");
        let expected = [r#"{"_id": {"id": 1}, "a": null, "long": "text"}"#];
        assert_eq!(documents(&mut client(&server), "orders").await, expected);
    });
}
