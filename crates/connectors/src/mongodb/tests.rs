//! The tasks and a real server, which is killed between.

use std::sync::Arc;

use ottla_connect_api::config::Config;
use ottla_connect_api::connector::{Plugin as _, SinkRecord, SourceKey, SourceRecord, SourceTask};
use ottla_connect_api::data::{Data, Record, Value};
use ottla_connect_api::sink::{Sink, SinkContext};
use ottla_env::task::Runtime;

use super::Mongo;
use super::bson::{Bson, Document, Style};
use super::client::{Access, Client};
use crate::testing::{self, Stored, batch, open_with, places};
use server::MongoDb;

mod connections;
mod gaps;
mod rejections;
#[allow(dead_code, reason = "the tests with a worker use the rest")]
#[path = "../../tests/systems/mongodb.rs"]
mod server;

/// A machine with other tests needs some time to start a server.
const PATIENT: &str = "replicaSet=rs&serverSelectionTimeoutMS=300000";

fn config(server: &MongoDb, user: &str, properties: &[(&str, &str)]) -> Config {
    let access = server.access(user, PATIENT);
    let own = properties.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
    Config(access.into_iter().map(|(name, value)| (name.to_owned(), value)).chain(own).collect())
}

fn client(server: &MongoDb) -> Client {
    Client::new(Access::new(&config(server, "", &[])).unwrap())
}

async fn run(client: &mut Client, command: &str) -> Document {
    client.read("shop", &Document::from_json(command).unwrap()).await.unwrap()
}

/// Waits until each server has what the primary has, so that the others elect one without it.
async fn all_are_members(client: &mut Client) {
    let has_role = |member: &Bson| {
        let state = member.as_document().and_then(|member| member.get("stateStr"));
        state.and_then(Bson::as_str).is_some_and(|state| ["PRIMARY", "SECONDARY"].contains(&state))
    };
    loop {
        let status = client.read("admin", &Document::default().with("replSetGetStatus", 1)).await.unwrap();
        if status.get("members").and_then(Bson::as_array).unwrap().iter().all(has_role) {
            return;
        }
        ottla_env::time::sleep(std::time::Duration::from_millis(100)).await;
    }
}

/// The documents of a collection in the order of their ids, as JSON.
async fn documents(client: &mut Client, collection: &str) -> Vec<String> {
    let find = format!("{{find: '{collection}', sort: {{_id: 1}}, batchSize: 10000}}");
    let answer = run(client, &find).await;
    let found = answer.look_up("cursor.firstBatch").and_then(Bson::as_array).unwrap();
    found.iter().map(|document| document.to_json(Style::Relaxed)).collect()
}

/// Inserts documents with these ids.
async fn insert(client: &mut Client, ids: std::ops::Range<i32>) {
    for id in ids {
        run(client, &format!("{{insert: 'orders', documents: [{{_id: {id}}}]}}")).await;
    }
}

fn source(server: &MongoDb, properties: &[(&str, &str)], stored: Option<SourceKey>) -> Box<dyn SourceTask> {
    let own = [("database", "shop"), ("collection", "orders"), ("poll.await.time.ms", "100")];
    let config = config(server, "", &[&own[..], properties].concat());
    assert_eq!(Mongo::Source.check(&config), []);
    Mongo::Source.source_task(config, Arc::new(Stored(stored))).unwrap()
}

/// So many records, and the last position.
async fn polled(task: &mut dyn SourceTask, count: usize) -> (Vec<Record>, SourceKey) {
    let (mut records, mut position) = (Vec::new(), SourceKey::new());
    while records.len() < count {
        for SourceRecord { source_offset, record, .. } in task.poll().await.unwrap() {
            if !source_offset.is_empty() {
                position = source_offset;
            }
            if !record.topic.is_empty() {
                records.push(record);
            }
        }
    }
    (records, position)
}

fn keys(records: &[Record]) -> Vec<Value> {
    records.iter().map(|record| record.key.value.clone()).collect()
}

fn ids(ids: std::ops::Range<i32>) -> Vec<Value> {
    ids.map(|id| Value::String(format!(r#"{{"_id": {id}}}"#))).collect()
}

#[test]
#[ignore = "deep: starts MongoDB"]
fn each_change_is_there_once_though_the_server_is_killed() {
    Runtime::new(2).unwrap().block_on(async {
        let Some(mut server) = MongoDb::start().await else { return };
        let mut client = client(&server);
        insert(&mut client, 0..10).await;
        let copies = [("startup.mode", "copy_existing")];
        let mut task = source(&server, &copies, None);
        let (records, _) = polled(&mut *task, 10).await;
        assert_eq!(keys(&records), ids(0..10), "what exists is copied");
        insert(&mut client, 10..20).await;
        assert_eq!(keys(&polled(&mut *task, 10).await.0), ids(10..20));

        server.kill();
        server.run_again().await;
        insert(&mut client, 20..40).await;
        let (records, position) = polled(&mut *task, 20).await;
        assert_eq!(keys(&records), ids(20..40), "the stream goes on after its last event");
        task.stop().await;

        insert(&mut client, 40..50).await;
        server.kill();
        server.run_again().await;
        let mut task = source(&server, &copies, Some(position));
        assert_eq!(keys(&polled(&mut *task, 10).await.0), ids(40..50), "another task goes on, and copies nothing");
        run(&mut client, "{drop: 'orders'}").await;
        insert(&mut client, 50..51).await;
        let (records, _) = polled(&mut *task, 2).await;
        assert_eq!(keys(&records)[1..], ids(50..51), "the collection is a new one");
        task.stop().await;
    });
}

#[test]
#[ignore = "deep: starts MongoDB"]
fn each_change_is_there_once_though_the_primary_is_another() {
    Runtime::new(2).unwrap().block_on(async {
        let Some(mut servers) = MongoDb::start_members(3).await else { return };
        let mut client = client(&servers);
        run(&mut client, "{create: 'orders'}").await;
        let mut task = source(&servers, &[], None);
        assert!(task.poll().await.unwrap().iter().all(|record| record.record.topic.is_empty()), "the stream is open");
        // One of them is the primary.
        for (member, first) in [0, 10, 20].into_iter().enumerate() {
            all_are_members(&mut client).await;
            servers.kill_member(member);
            insert(&mut client, first..first + 10).await;
            assert_eq!(keys(&polled(&mut *task, 10).await.0), ids(first..first + 10));
            servers.run_again().await;
        }
        task.stop().await;
    });
}

#[test]
#[ignore = "deep: starts MongoDB"]
fn a_connector_that_stops_before_the_first_change_misses_none() {
    Runtime::new(2).unwrap().block_on(async {
        let Some(server) = MongoDb::start().await else { return };
        let mut client = client(&server);
        let mut task = source(&server, &[], None);
        let first = task.poll().await.unwrap();
        assert!(first.iter().all(|record| record.record.topic.is_empty()), "a position without a record");
        task.stop().await;
        insert(&mut client, 0..3).await;
        let mut task = source(&server, &[], Some(first[0].source_offset.clone()));
        assert_eq!(keys(&polled(&mut *task, 3).await.0), ids(0..3));
        task.stop().await;
    });
}

#[test]
#[ignore = "deep: starts MongoDB"]
fn an_event_above_16_mb_arrives_whole_and_so_does_the_backlog() {
    Runtime::new(2).unwrap().block_on(async {
        let Some(server) = MongoDb::start().await else { return };
        let mut client = client(&server);
        let properties = [("change.stream.full.document", "updateLookup"), ("errors.tolerance", "all")];
        let set = |text: &str| format!("{{update: 'orders', updates: [{{q: {{}}, u: {{$set: {{a: '{text}'}}}}}}]}}");
        insert(&mut client, 0..1).await;
        let start = source(&server, &properties, None).poll().await.unwrap().remove(0).source_offset;
        run(&mut client, &set(&"x".repeat(9 << 20))).await;
        let (records, after_large) = polled(&mut *source(&server, &properties, Some(start.clone())), 1).await;
        let Value::String(event) = &records[0].value.value else { panic!("the default format is a string") };
        assert!(event.len() > 18 << 20 && !event.contains("splitEvent"));

        insert(&mut client, 1..11).await;
        assert_eq!(keys(&polled(&mut *source(&server, &properties, Some(start)), 11).await.0), ids(0..11));

        // The offset remains valid when the event no longer splits.
        run(&mut client, &set("small")).await;
        let mut task = source(&server, &properties[..1], Some(after_large));
        assert!(keys(&polled(&mut *task, 11).await.0).windows(10).any(|found| found == ids(1..11)));
    });
}

fn record(offset: i64, key: &str, value: &str) -> SinkRecord {
    let data = |text: &str| match text {
        "" => Data::NULL,
        text => Data { schema: None, value: Value::String(text.to_owned()) },
    };
    SinkRecord { record: testing::record("orders", data(key), data(value)), partition: 0, offset }
}

fn sink(server: &MongoDb, properties: &[(&str, &str)]) -> Box<dyn Sink> {
    sink_with(server, properties, &mut SinkContext::default())
}

fn sink_with(server: &MongoDb, properties: &[(&str, &str)], context: &mut SinkContext) -> Box<dyn Sink> {
    let config = config(server, "", &[&[("database", "shop")], properties].concat());
    assert_eq!(Mongo::Sink.check(&config), []);
    open_with(&Mongo::Sink, config, context)
}

#[test]
#[ignore = "deep: starts MongoDB"]
fn each_document_is_written_once_though_the_server_is_killed() {
    Runtime::new(2).unwrap().block_on(async {
        let Some(mut server) = MongoDb::start().await else { return };
        let inserts = [
            ("writemodel.strategy", "com.mongodb.kafka.connect.sink.writemodel.strategy.InsertOneDefaultStrategy"),
            ("max.batch.size", "100"),
        ];
        let mut task = sink(&server, &inserts);
        let records = |from: i64| (from..from + 2_000).map(|n| record(n, "", &format!("{{n: {n}}}")));
        task.put(batch(records(0))).await.unwrap();
        // The server dies while the next records are on their way.
        let killed = async {
            ottla_env::time::sleep(std::time::Duration::from_millis(30)).await;
            server.kill();
            server.run_again().await;
        };
        let (written, ()) = tokio::join!(task.put(batch(records(2_000))), killed);
        assert_eq!(written.unwrap().rejected, []);
        let mut client = client(&server);
        let count = run(&mut client, "{count: 'orders'}").await;
        assert_eq!(count.get("n").and_then(Bson::as_i64), Some(4_000));
    });
}

#[test]
#[ignore = "deep: starts MongoDB"]
fn documents_are_replaced_deleted_and_refused() {
    Runtime::new(2).unwrap().block_on(async {
        let Some(server) = MongoDb::start().await else { return };
        let mut client = client(&server);
        run(&mut client, "{createIndexes: 'orders', indexes: [{key: {n: 1}, name: 'n', unique: true}]}").await;
        let by_key = [
            ("document.id.strategy", "com.mongodb.kafka.connect.sink.processor.id.strategy.FullKeyStrategy"),
            ("delete.on.null.values", "true"),
        ];
        let mut task = sink(&server, &by_key);
        let records = vec![
            record(0, "{k: 1}", "{n: 1}"),
            record(1, "{k: 2}", "{n: 1}"),
            record(2, "{k: 3}", "{n: 3, a: {$date: 0}}"),
            record(3, "{k: 4}", "{n: 4}"),
            record(4, "{k: 3}", "{n: 5}"),
            record(5, "{k: 4}", ""),
            record(6, "no document", "{n: 6}"),
        ];
        let errant = task.put(batch(records)).await.unwrap().rejected;
        assert_eq!(places(&errant), [1, 6], "{errant:?}");
        assert!(errant[0].cause.message.contains("duplicate key"), "{errant:?}");
        let expected = [r#"{"_id": {"k": 1}, "n": 1}"#, r#"{"_id": {"k": 3}, "n": 5}"#];
        assert_eq!(documents(&mut client, "orders").await, expected);

        let series = [
            ("collection", "series"),
            ("timeseries.timefield", "at"),
            ("timeseries.metafield", "who"),
            ("timeseries.timefield.auto.convert", "true"),
        ];
        let mut task = sink(&server, &series);
        let values =
            ["{_id: 1, at: 1000, who: 'a'}", "{_id: 2, at: '1970-01-01 00:00:02', who: 'a'}", "{_id: 3, at: 'x'}"];
        let records = values.iter().zip(0..).map(|(value, n)| record(n, "", value));
        assert_eq!(places(&task.put(batch(records)).await.unwrap().rejected), [2], "x is no date");
        let expected =
            [1, 2].map(|n| format!(r#"{{"at": {{"$date": "1970-01-01T00:00:0{n}Z"}}, "who": "a", "_id": {n}}}"#));
        assert_eq!(documents(&mut client, "series").await, expected);
        run(&mut client, "{drop: 'series'}").await;
        task.put(batch([record(3, "", values[0])])).await.unwrap();
        let listed = run(&mut client, "{listCollections: 1, filter: {name: 'series'}}").await.to_json(Style::Relaxed);
        assert!(listed.contains("timeField"), "{listed}");
        let mut task = sink(&server, &[("collection", "orders"), ("timeseries.timefield", "at")]);
        let refused = task.put(batch([record(0, "", "{at: 1}")])).await.unwrap_err();
        assert!(refused.cause().message.contains("not a time series"), "{refused}");
    });
}

#[test]
#[ignore = "deep: starts MongoDB"]
fn users_log_in_with_old_and_new_passwords() {
    Runtime::new(2).unwrap().block_on(async {
        let Some(server) = MongoDb::start().await else { return };
        let mut client = client(&server);
        for (user, mechanism) in [("old", "SCRAM-SHA-1"), ("new", "SCRAM-SHA-256")] {
            let create =
                format!("{{createUser: '{user}', pwd: 'sharp&short', roles: [], mechanisms: ['{mechanism}']}}");
            client.read("admin", &Document::from_json(&create).unwrap()).await.unwrap();
        }
        let login = async |user: &str| Mongo::Sink.login(&config(&server, user, &[("database", "shop")])).await;
        assert_eq!(login("old:sharp%26short@").await, []);
        assert_eq!(login("new:sharp%26short@").await, []);
        for wrong in ["old:x@", "new:x@", "nobody:x@"] {
            let mut refused = Vec::new();
            // A login that times out reports no error, so it is retried.
            for _ in 0..10 {
                refused = login(wrong).await;
                if !refused.is_empty() {
                    break;
                }
            }
            assert!(refused.len() == 1 && refused[0].cause.contains("uthentication failed"), "{wrong}: {refused:?}");
        }
    });
}

#[test]
#[ignore = "deep: starts MongoDB"]
fn a_scan_that_outlasts_the_timeout_is_reported_and_completes() {
    Runtime::new(2).unwrap().block_on(async {
        let Some(server) = MongoDb::start().await else { return };
        let mut client = client(&server);
        insert(&mut client, 0..1).await;
        let slow = r#"[{"$match": {"$expr": {"$function": {"lang": "js", "args": ["$documentKey._id"],
            "body": "function(id) { sleep(3000); return true; }"}}}}]"#;
        let access = server.access("", &format!("{PATIENT}&socketTimeoutMS=1000"));
        let own: Vec<_> =
            access.iter().map(|(name, value)| (*name, value.as_str())).chain([("pipeline", slow)]).collect();
        let mut task = source(&server, &own, None);
        task.poll().await.unwrap();
        insert(&mut client, 1..2).await;
        let health = task.health();
        let reported = async {
            while health.outage().is_none() {
                ottla_env::time::sleep(std::time::Duration::from_millis(20)).await;
            }
        };
        let both = async { tokio::join!(polled(&mut *task, 1), reported).0 };
        let (records, _) = ottla_env::time::timeout(std::time::Duration::from_mins(2), both).await.unwrap();
        assert_eq!(keys(&records), ids(1..2));
    });
}

#[test]
#[ignore = "deep: starts MongoDB"]
fn collections_on_all_pages_of_the_listing_are_copied() {
    Runtime::new(2).unwrap().block_on(async {
        let Some(server) = MongoDb::start().await else { return };
        let mut client = client(&server);
        for id in 0..5 {
            run(&mut client, &format!("{{insert: 'c{id}', documents: [{{_id: {id}}}]}}")).await;
        }
        let mut task = source(&server, &[("collection", ""), ("startup.mode", "copy_existing")], None);
        let (mut records, _) = polled(&mut *task, 5).await;
        records.sort_by(|a, b| a.topic.cmp(&b.topic));
        assert_eq!(keys(&records), ids(0..5));
        task.stop().await;
    });
}

#[test]
#[ignore = "deep: starts MongoDB"]
fn an_unmatched_update_is_counted_and_a_view_rejects_no_record() {
    Runtime::new(2).unwrap().block_on(async {
        let Some(server) = MongoDb::start().await else { return };
        let mut client = client(&server);
        insert(&mut client, 0..1).await;
        let handler = ("change.data.capture.handler", "com.mongodb.kafka.connect.sink.cdc.mongodb.ChangeStreamHandler");
        let update = |id: i64| {
            let changes = "updateDescription: {updatedFields: {n: 1}, removedFields: []}";
            record(id, "", &format!("{{operationType: 'update', documentKey: {{_id: {id}}}, {changes}}}"))
        };
        let diagnostics = ottla_env::diagnostic::Diagnostics::default();
        diagnostics.scope(sink(&server, &[handler]).put(batch((0..3).map(update)))).await.unwrap();
        let counts: Vec<_> = diagnostics.list().iter().map(|entry| (entry.code.to_string(), entry.count)).collect();
        assert_eq!(counts, [("update_unmatched".to_owned(), 2)]);
        run(&mut client, "{create: 'shown', viewOn: 'orders', pipeline: []}").await;
        let mut task = sink(&server, &[("collection", "shown"), ("errors.tolerance", "all")]);
        assert!(task.put(batch([record(0, "", "{n: 1}")])).await.is_err());
    });
}
