//! Tasks that write into tables of a directory. `rest.rs` has those with a server.

mod bounds;
mod exactly_once;
mod guard;
mod properties;
mod rest;
mod server;
mod values;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use ottla_connect_api::config::Config;
use ottla_connect_api::connector::{Errant, Offsets, Plugin as _, SinkRecord};
use ottla_connect_api::data::{Data, Schema, Type, Value};
use ottla_connect_api::sink::{Sink, SinkBatch, SinkContext};
use ottla_env::{fs, task::Runtime, time};
use parquet::file::reader::{FileReader as _, SerializedFileReader};
use parquet::record::{Field as Cell, Row};
use serde_json::Value as Json;

use super::IcebergSink;
use super::format::manifest::locations;
use super::format::manifest_list::ManifestList;
use super::format::metadata::{MAIN, Metadata};
use crate::testing::{self, batch, field, object, open_with, text};

fn config(properties: &[(&str, &str)]) -> Config {
    let basic = [("name", "lake"), ("iceberg.tables", "shop.orders"), ("iceberg.control.commit.interval-ms", "1")];
    testing::config(&[&basic, properties].concat())
}

/// Sends each record to the existing table that its field `table` names.
const ROUTED: [(&str, &str); 4] = [
    ("iceberg.tables", ""),
    ("iceberg.tables.dynamic-enabled", "true"),
    ("iceberg.tables.route-field", "table"),
    ("iceberg.tables.auto-create-enabled", "false"),
];

/// A task for the tables of a directory, which it makes.
fn task(root: &Path, properties: &[(&str, &str)]) -> Box<dyn Sink> {
    task_with(root, properties, &mut SinkContext::default())
}

fn task_with(root: &Path, properties: &[(&str, &str)], context: &mut SinkContext) -> Box<dyn Sink> {
    let warehouse = root.to_str().unwrap();
    let basic = [
        ("iceberg.catalog.type", "hadoop"),
        ("iceberg.catalog.warehouse", warehouse),
        ("iceberg.tables.auto-create-enabled", "true"),
    ];
    let config = config(&[&basic, properties].concat());
    assert_eq!(IcebergSink.check(&config), []);
    open_with(&IcebergSink, config, context)
}

fn record(partition: i32, offset: i64, value: Data) -> SinkRecord {
    SinkRecord { record: testing::record("orders", Data::NULL, value), partition, offset }
}

/// Records of a partition whose field `n` is `partition * 100 + offset`.
fn numbers(partition: i32, offsets: std::ops::Range<i64>) -> Vec<SinkRecord> {
    let number = |offset: i64| object(&[("n", Value::Int64(i64::from(partition) * 100 + offset))]);
    offsets.map(|offset| record(partition, offset, number(offset))).collect()
}

/// Lets a task commit, as the worker does when it wants to. Returns the offsets from which it must read again.
async fn commit(task: &mut dyn Sink) -> Offsets {
    while !task.wants_commit() {
        time::sleep(Duration::from_millis(1)).await;
    }
    let offsets = task.offsets().unwrap();
    task.committed(offsets).await.unwrap();
    task.finish_commit().await.unwrap().rewind
}

/// Puts a batch into a task, which must not rewind. Returns the rejected records.
async fn put(task: &mut dyn Sink, batch: SinkBatch) -> Vec<Errant> {
    let progress = task.put(batch).await.unwrap();
    assert_eq!(progress.rewind, Offsets::new());
    progress.rejected
}

/// Puts records into a task, and commits them.
async fn write(task: &mut dyn Sink, records: Vec<SinkRecord>) -> Vec<Errant> {
    let errant = put(task, batch(records)).await;
    assert_eq!(commit(task).await, Offsets::new());
    errant
}

/// The newest metadata of a table.
fn metadata(root: &Path, table: &str) -> Metadata {
    let directory = root.join(table).join("metadata");
    let version = fs::read_to_string(directory.join("version-hint.text")).unwrap();
    let json = fs::read(directory.join(format!("v{version}.metadata.json"))).unwrap();
    Metadata::new(serde_json::from_slice(&json).unwrap()).unwrap()
}

/// The locations of a table's data files.
fn files(table: &Metadata, branch: &str) -> Vec<String> {
    let Some(snapshot) = table.head(branch).and_then(|id| table.snapshot(id)) else { return Vec::new() };
    let list = ManifestList::read(&fs::read(snapshot["manifest-list"].as_str().unwrap()).unwrap()).unwrap();
    list.locations().iter().flat_map(|manifest| locations(&fs::read(manifest).unwrap())).collect()
}

/// A row with its numbers. What else it has is text.
fn json(row: &Row) -> Json {
    let value = |cell: &Cell| match cell {
        Cell::Null => Json::Null,
        Cell::Int(number) => (*number).into(),
        Cell::Long(number) => (*number).into(),
        other => other.to_string().into(),
    };
    row.get_column_iter().map(|(name, cell)| (name.clone(), value(cell))).collect()
}

/// The rows of a table as JSON, sorted by their texts.
fn rows(table: &Metadata, branch: &str) -> Vec<Json> {
    let mut rows = Vec::new();
    for file in files(table, branch) {
        let reader = SerializedFileReader::new(bytes::Bytes::from(fs::read(file).unwrap())).unwrap();
        rows.extend(reader.get_row_iter(None).unwrap().map(|row| json(&row.unwrap())));
    }
    rows.sort_by_key(Json::to_string);
    rows
}

/// The numbers of [`numbers`] that a table has.
fn numbers_in(table: &Metadata, branch: &str) -> Vec<i64> {
    let mut numbers: Vec<i64> = rows(table, branch).iter().map(|row| row["n"].as_i64().unwrap()).collect();
    numbers.sort_unstable();
    numbers
}

fn stored(root: &Path) -> Vec<i64> {
    numbers_in(&metadata(root, "shop/orders"), MAIN)
}

fn run<T>(scenario: impl Future<Output = T>) -> T {
    Runtime::new(2).unwrap().block_on(scenario)
}

#[test]
fn a_table_is_made_and_changes_with_its_records() {
    let directory = tempfile::tempdir().unwrap();
    run(async {
        let properties = [
            ("iceberg.tables.evolve-schema-enabled", "true"),
            ("iceberg.table.shop.orders.partition-by", "truncate(item, 1), bucket(id, 4)"),
            ("iceberg.table.shop.orders.id-columns", "id"),
            ("iceberg.tables.auto-create-props.owner", "shop"),
        ];
        let mut task = task(directory.path(), &properties);
        let narrow = Schema::new(Type::Struct(vec![
            field("id", Schema::new(Type::Int32)),
            field("item", Schema::new(Type::String).optional()),
        ]));
        let wide = Schema::new(Type::Struct(vec![
            field("id", Schema::new(Type::Int64)),
            field("price", Schema::new(Type::Float64)),
        ]));
        let data = |schema: &Arc<Schema>, values: Vec<Value>| Data {
            schema: Some(Arc::clone(schema)),
            value: Value::Struct(values),
        };
        let (narrow, wide) = (Arc::new(narrow), Arc::new(wide));
        let records = vec![
            record(0, 0, data(&narrow, vec![Value::Int32(1), text("cup")])),
            record(0, 1, data(&narrow, vec![Value::Int32(2), text("can")])),
            record(0, 2, data(&wide, vec![Value::Int64(1 << 40), Value::Float64(0.5)])),
            record(0, 3, Data::NULL),
            record(0, 4, data(&narrow, vec![Value::Int32(3), Value::Null])),
        ];
        let [tombstone] = <[_; 1]>::try_from(write(&mut *task, records).await).unwrap();
        assert!(tombstone.place == 3 && tombstone.cause.message.contains("cannot delete"), "{tombstone:?}");
        assert_eq!(task.offsets().unwrap()[&("orders".to_owned(), 0)], 5);
    });
    let table = metadata(directory.path(), "shop/orders");
    let columns = table.schema.fields.iter().map(|field| (field.name.as_str(), field.kind.name(), field.is_required));
    let expected = [("id", "long", true), ("item", "string", false), ("price", "double", false)];
    assert_eq!(columns.collect::<Vec<_>>(), expected.map(|(name, kind, required)| (name, kind.to_owned(), required)));
    assert_eq!((table.schema.identifiers.as_slice(), table.property("owner")), (&[1][..], Some("shop")));
    let rows = rows(&table, MAIN);
    let ids: Vec<i64> = rows.iter().map(|row| row["id"].as_i64().unwrap()).collect();
    assert_eq!((rows.len(), ids.iter().sum::<i64>()), (4, (1 << 40) + 6));
    assert!(files(&table, MAIN).iter().any(|file| file.contains("/item_trunc=c/id_bucket=")));
    let summary = &table.history(MAIN).next().unwrap()["summary"];
    assert_eq!(
        (summary["total-records"].as_str(), summary["kafka.connect.task-id"].as_str()),
        (Some("4"), Some("lake-0"))
    );
}

#[test]
fn records_go_to_the_tables_that_their_field_names() {
    let directory = tempfile::tempdir().unwrap();
    run(async {
        let properties = [
            ("iceberg.tables", ""),
            ("iceberg.tables.dynamic-enabled", "true"),
            ("iceberg.tables.route-field", "source.table"),
            ("iceberg.tables.default-commit-branch", "new"),
        ];
        let mut task = task(directory.path(), &properties);
        let to = |name: &str, offset| {
            let source = object(&[("table", text(name))]).value;
            record(0, offset, object(&[("source", source), ("n", Value::Int64(offset))]))
        };
        let without = record(0, 2, object(&[("n", Value::Int64(2))]));
        let records = vec![to("Shop.A", 0), to("shop.b", 1), without, to("shop.a", 3), record(0, 4, Data::NULL)];
        assert_eq!(testing::places(&write(&mut *task, records).await), [2]);
    });
    for (name, expected) in [("shop/a", vec![0, 3]), ("shop/b", vec![1])] {
        let table = metadata(directory.path(), name);
        assert_eq!((numbers_in(&table, "new"), table.head(MAIN)), (expected, None), "{name}");
    }
}

#[test]
fn a_record_that_does_not_fit_is_reported_and_others_are_written() {
    let directory = tempfile::tempdir().unwrap();
    run(async {
        let mut task = task(directory.path(), &[]);
        let mut records = numbers(0, 0..3);
        records[1].record.value = object(&[("n", text("x"))]);
        let errant = write(&mut *task, records).await;
        assert_eq!((errant.len(), errant[0].place), (1, 1));
        let cause = "shop.orders: n: a value of type string does not fit a column of type long: replace the column with one of a suitable type using ALTER TABLE";
        assert_eq!(errant[0].cause.message, cause);
    });
    assert_eq!(stored(directory.path()), [0, 2]);
}
