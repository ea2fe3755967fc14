//! Tasks with a REST catalog.

use ottla_connect_api::connector::{Offsets, Plugin as _};
use ottla_connect_api::data::{Data, Schema, Type, Value};
use ottla_connect_api::sink::Sink;

use super::server::{CatalogServer, Fault};
use super::{ROUTED, commit, config, numbers, numbers_in, object, put, record, rows, run, write};
use crate::iceberg::IcebergSink;
use crate::iceberg::format::metadata::MAIN;
use crate::testing::{batch, open};

fn task(uri: &str, properties: &[(&str, &str)]) -> Box<dyn Sink> {
    let basic = [
        ("iceberg.catalog.type", "rest"),
        ("iceberg.catalog.uri", uri),
        ("iceberg.catalog.warehouse", "my lake"),
        ("iceberg.catalog.credential", "me:s:x"),
        ("iceberg.tables.auto-create-enabled", "true"),
        ("iceberg.tables.evolve-schema-enabled", "true"),
    ];
    let config = config(&[&basic, properties].concat());
    assert_eq!(IcebergSink.check(&config), []);
    open(&IcebergSink, config)
}

fn stored(server: &CatalogServer) -> Vec<i64> {
    numbers_in(&server.table("shop.orders"), MAIN)
}

#[test]
fn a_commit_is_repeated_until_the_table_has_it_once() {
    let directory = tempfile::tempdir().unwrap();
    run(async {
        let (server, http, uri) = CatalogServer::start(directory.path().to_str().unwrap()).await;
        let mut task = task(&uri, &[]);
        write(&mut *task, numbers(0, 0..2)).await;
        server.faults.lock().extend([Fault::Conflict, Fault::Busy, Fault::LostResponse]);
        write(&mut *task, numbers(0, 2..4)).await;
        assert!(server.faults.lock().is_empty());
        assert_eq!(stored(&server), [0, 1, 2, 3]);
        assert_eq!(server.table("shop.orders").history(MAIN).count(), 2);
        let seen = server.seen.lock().clone();
        assert_eq!(
            seen[..3],
            [
                "POST /lake/v1/oauth/tokens",
                "GET /lake/v1/config?warehouse=my%20lake",
                "GET /lake/v1/w/namespaces/shop/tables/orders"
            ]
        );
        http.stop().await;
    });
}

#[test]
fn a_commit_that_takes_too_long_keeps_its_files_for_the_next_one() {
    let directory = tempfile::tempdir().unwrap();
    run(async {
        let (server, http, uri) = CatalogServer::start(directory.path().to_str().unwrap()).await;
        let limits =
            [("iceberg.control.commit.timeout-ms", "1"), ("iceberg.control.commit.max-consecutive-failures", "2")];
        let mut task = task(&uri, &limits);
        write(&mut *task, numbers(0, 0..2)).await;
        server.faults.lock().push_back(Fault::Busy);
        put(&mut *task, batch(numbers(0, 2..3))).await;
        assert_eq!(commit(&mut *task).await, Offsets::new());
        assert_eq!((stored(&server).len(), task.offsets().unwrap()[&("orders".to_owned(), 0)]), (2, 2));
        write(&mut *task, numbers(0, 3..4)).await;
        assert_eq!((stored(&server), task.offsets().unwrap()[&("orders".to_owned(), 0)]), (vec![0, 1, 2, 3], 4));
        server.faults.lock().extend([Fault::Busy, Fault::Busy]);
        task.put(batch(numbers(0, 4..5))).await.unwrap();
        commit(&mut *task).await;
        assert!(task.finish_commit().await.unwrap_err().cause().message.contains("2 consecutive commits failed"));
        http.stop().await;
    });
}

#[test]
fn a_revoked_token_and_endless_schema_conflicts_lose_no_record() {
    let directory = tempfile::tempdir().unwrap();
    run(async {
        let (server, http, uri) = CatalogServer::start(directory.path().to_str().unwrap()).await;
        let mut task = task(&uri, &[]);
        write(&mut *task, numbers(0, 0..1)).await;
        *server.token.lock() += 1;
        server.faults.lock().extend([Fault::Conflict; 11]);
        let wider = || vec![record(0, 1, object(&[("n", Value::Int64(1)), ("m", Value::Int64(1))]))];
        let rewind = task.put(batch(wider())).await.unwrap().rewind;
        assert_eq!(rewind, [(("orders".to_owned(), 0), 1)].into());
        write(&mut *task, wider()).await;
        assert_eq!(stored(&server), [0, 1]);
        http.stop().await;
    });
}

#[test]
fn no_record_is_skipped_when_the_catalog_changes_its_prefix() {
    let directory = tempfile::tempdir().unwrap();
    run(async {
        let (server, _http, uri) = CatalogServer::start(directory.path().to_str().unwrap()).await;
        let row = |n| vec![record(0, n, object(&[("table", super::text("shop.orders")), ("n", Value::Int64(n))]))];
        write(&mut *task(&uri, &[]), row(0)).await;
        let mut task = task(&uri, &ROUTED);
        write(&mut *task, row(1)).await;
        *server.prefix.lock() = Some("before-a-write");
        task.put(batch(row(2))).await.unwrap();
        *server.prefix.lock() = Some("before-a-commit");
        commit(&mut *task).await;
        assert_eq!(stored(&server), [0, 1, 2]);
    });
}

#[test]
fn a_changed_name_mapping_is_used_before_the_next_commit() {
    let directory = tempfile::tempdir().unwrap();
    run(async {
        let (server, _http, uri) = CatalogServer::start(directory.path().to_str().unwrap()).await;
        let mut task = task(&uri, &[]);
        put(&mut *task, batch(numbers(0, 0..1))).await;
        server.tables.lock().get_mut("shop.orders").unwrap()["properties"]["schema.name-mapping.default"] =
            r#"[{"field-id": 1, "names": ["n", "number"]}]"#.into();
        write(&mut *task, vec![record(0, 1, object(&[("number", Value::Int64(1))]))]).await;
        assert_eq!(stored(&server), [0, 1]);
    });
}

#[test]
fn a_deeply_nested_value_is_stored_or_reported_and_the_table_remains_readable() {
    let structs = |depth| (0..depth).fold(super::text("leaf"), |inner, _| object(&[("a", inner)]).value);
    let lists = (0..105).fold(super::text("leaf"), |inner, _| Value::Array(vec![inner]));
    for (value, fits) in [(structs(40), true), (structs(41), false), (structs(105), false), (lists, true)] {
        // The first record creates the table, and the second one adds a column.
        for place in 0..2 {
            let directory = tempfile::tempdir().unwrap();
            run(async {
                let (server, _http, uri) = CatalogServer::start(directory.path().to_str().unwrap()).await;
                let mut records = numbers(0, 0..3);
                records[place].record.value = object(&[("n", Value::Int64(9)), ("deep", value.clone())]);
                let errant = write(&mut *task(&uri, &[]), records).await;
                assert!(
                    errant.iter().all(|errant| errant.cause.message.contains("deep is nested too deeply")),
                    "{errant:?}"
                );
                let rows = rows(&server.table("shop.orders"), MAIN);
                assert_eq!((rows.len(), errant.len()), if fits { (3, 0) } else { (2, 1) });
                assert_eq!(rows.iter().any(|row| row.to_string().contains("leaf")), fits);
            });
        }
    }
}

#[test]
fn a_field_whose_schema_is_too_deep_is_reported() {
    let directory = tempfile::tempdir().unwrap();
    run(async {
        let (server, _http, uri) = CatalogServer::start(directory.path().to_str().unwrap()).await;
        let deep = (0..105).fold(Schema::new(Type::Int64), |inner, _| Schema::new(Type::Array(inner.into())));
        let schema = Some(Schema::new(Type::Struct(vec![super::field("deep", deep)])).into());
        let mut records = numbers(0, 0..3);
        records[1].record.value = Data { schema, value: Value::Struct(vec![Value::Array(Vec::new())]) };
        let errant = write(&mut *task(&uri, &[]), records).await;
        assert!(errant[0].cause.message.contains("deep: the table has no column"), "{errant:?}");
        assert_eq!(stored(&server), [0, 2]);
    });
}
