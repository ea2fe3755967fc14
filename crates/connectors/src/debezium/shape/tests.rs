use super::super::source::source_schema;
use super::*;
use crate::testing::config;

fn common(properties: &[(&str, &str)]) -> Common {
    Common::new(&config(&[&[("topic.prefix", "shop")], properties].concat()), "postgresql").unwrap()
}

fn shape(common: &Common) -> Shape {
    let column = |name: &str, kind: Type| Column {
        name: name.to_owned(),
        schema: Schema::new(kind),
        origin: SourceType::default(),
    };
    let columns = [column("name", Type::String), column("id", Type::Int32)];
    let id = TableId { schema: "public".to_owned(), table: "t".to_owned() };
    Shape::new(common, &id, &columns, &["id".to_owned()], &source_schema("Source", Vec::new())).unwrap()
}

fn row(name: &str, id: i32) -> Row {
    vec![Value::String(name.to_owned()), Value::Int32(id)]
}

fn events(shape: &Shape, change: Change) -> Vec<Event> {
    shape.events(change).into_iter().flatten().collect()
}

#[test]
fn a_row_with_another_key_is_deleted_and_created() {
    let shape = shape(&common(&[]));
    let all = events(&shape, Change::Update(Some(row("a", 1)), row("a", 2)));
    let operations: Vec<&str> = all.iter().map(|event| event.operation.code()).collect();
    assert_eq!(operations, ["d", "c"]);
    let [deleted, created] = all.as_slice() else { panic!("{all:?}") };
    assert_eq!(deleted.headers, [(NEW_KEY.to_owned(), created.key.clone())]);
    assert_eq!(created.headers, [(OLD_KEY.to_owned(), deleted.key.clone())]);
    assert_eq!(created.key.value, Value::Struct(vec![Value::Int32(2)]));
    let same = events(&shape, Change::Update(Some(row("a", 1)), row("b", 1)));
    assert_eq!(same.len(), 1);
    let skipping = common(&[("skip.messages.without.change", "true")]);
    let skips = |after| shape.skips_unchanged(&skipping, &Change::Update(Some(row("a", 1)), after));
    assert_eq!([row("a", 1), row("b", 1), row("a", 2)].map(skips), [true, false, false]);
}

#[test]
fn records_have_the_columns_that_the_configuration_shows() {
    let common = common(&[("column.exclude.list", r"public\.t\.id"), ("column.mask.with.1.chars", ".*name")]);
    let shape = shape(&common);
    let event = events(&shape, Change::Create(row("a", 1))).remove(0);
    assert_eq!(event.key.value, Value::Struct(vec![Value::Int32(1)]), "a key has its columns in any case");
    assert_eq!(event.after, Value::Struct(vec![Value::String("a".to_owned())]), "only text is masked");
    let record = shape.record(event, (Value::Null, Value::Null), 5, &[]);
    assert_eq!(record.topic, "shop.public.t");
    let schema = record.value.schema.as_ref().unwrap();
    assert_eq!(schema.name.as_deref(), Some("shop.public.t.Envelope"));
    let fields: Vec<&str> = schema.fields().iter().map(|field| field.name.as_str()).collect();
    assert_eq!(fields, ["before", "after", "source", "transaction", "op", "ts_ms", "ts_us", "ts_ns"]);
    let Value::Struct(values) = &record.value.value else { panic!("{record:?}") };
    assert_eq!(values[5..], [Value::Int64(5), Value::Int64(5_000), Value::Int64(5_000_000)]);
    assert_eq!(tombstone(&record).key, record.key);
}

#[test]
fn a_deleted_row_has_a_tombstone_and_skipped_operations_have_no_records() {
    let made = |properties: &[(&str, &str)], change: &Change| {
        let common = common(properties);
        let mut count = 0;
        let fields = || {
            count += 1;
            (Value::Null, Value::Int64(count))
        };
        shape(&common).records(&common, change.clone(), 5, fields).len()
    };
    let moved = Change::Update(Some(row("a", 1)), row("a", 2));
    assert_eq!(made(&[], &moved), 3, "the old row with its tombstone, and the new one");
    assert_eq!(made(&[("tombstones.on.delete", "false")], &moved), 2);
    assert_eq!(made(&[("skipped.operations", "d")], &moved), 1);
    assert_eq!(made(&[], &Change::Update(Some(row("a", 1)), row("a", 1))), 1);
}

#[test]
fn equal_rows_have_equal_texts() {
    let shape = shape(&common(&[]));
    let text = |row: &Row, columns: &[&str]| {
        shape.values_of(row, &columns.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>())
    };
    assert_eq!(text(&row("a", 1), &["id"]), text(&row("b", 1), &["id"]));
    assert_ne!(text(&row("a", 1), &["id", "name"]), text(&row("b", 1), &["id", "name"]));
    assert_ne!(text(&row("a", 1), &["id"]), text(&row("a", 1), &["other"]));
}

#[test]
fn only_the_changes_of_tables_with_a_key_are_row_changes() {
    let (is_row_change, common) = (row_changes(&config(&[])).unwrap(), common(&[]));
    let moved = Change::Update(Some(row("a", 1)), row("a", 2));
    let records = shape(&common).records(&common, moved, 5, || (Value::Null, Value::Null));
    assert_eq!(records.iter().map(is_row_change).collect::<Vec<_>>(), [true; 3]);
    for (skipped, is_compacted) in [("", true), ("t", true), ("d,T", true), ("none", false), ("d", false)] {
        let is_row_change = row_changes(&config(&[("skipped.operations", skipped)])).unwrap();
        assert_eq!(is_row_change(&records[0]), is_compacted, "{skipped}");
    }
    assert!(row_changes(&config(&[("transforms.a.type", "io.debezium.transforms.outbox.EventRouter")])).is_none());
    assert!(!is_row_change(&Record { key: Data::NULL, ..records[0].clone() }));
    assert!(!is_row_change(&transactions::TransactionTopic::new(&common.names).record("7", 5, None)));
}
