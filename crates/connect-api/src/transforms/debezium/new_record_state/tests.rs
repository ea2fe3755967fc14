use super::*;

fn structure(name: &str, fields: &[(&str, Schema)]) -> Schema {
    let field = |(name, schema): &(&str, Schema)| Field { name: (*name).to_owned(), schema: Arc::new(schema.clone()) };
    Schema::new(Type::Struct(fields.iter().map(field).collect())).named(name)
}

fn text(text: &str) -> Value {
    Value::String(text.to_owned())
}

/// An event of a table with an id and a name.
fn event(operation: &str, before: Value, after: Value) -> Record {
    let row = [("id", Schema::new(Type::Int32)), ("name", Schema::new(Type::String).optional())];
    let row = structure("shop.public.t.Value", &row).optional();
    let source = structure("Source", &[("lsn", Schema::new(Type::Int64).optional())]);
    let fields = [("before", row.clone()), ("after", row), ("source", source), ("op", Schema::new(Type::String))];
    let value = vec![before, after, Value::Struct(vec![Value::Int64(9)]), text(operation)];
    Record {
        topic: "shop.public.t".to_owned(),
        partition: None,
        key: Data::NULL,
        value: Data {
            schema: Some(Arc::new(structure("shop.public.t.Envelope", &fields))),
            value: Value::Struct(value),
        },
        timestamp_ms: None,
        headers: Vec::new(),
    }
}

fn row(id: i32, name: &str) -> Value {
    Value::Struct(vec![Value::Int32(id), text(name)])
}

fn apply(properties: &[(&str, &str)], record: Record) -> Option<Record> {
    let config = Config(properties.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect());
    ExtractNewRecordState::new(&config).unwrap().apply(record, None).unwrap()
}

fn fields(record: &Record) -> Vec<&str> {
    record.value.schema.as_ref().unwrap().fields().iter().map(|field| field.name.as_str()).collect()
}

#[test]
fn the_row_after_a_change_is_left() {
    let record = apply(&[], event("c", Value::Null, row(1, "a"))).unwrap();
    assert_eq!(record.value.value, row(1, "a"));
    assert!(!record.value.schema.as_ref().unwrap().is_optional);
    let properties =
        [("add.fields", "op,source.lsn:POSITION,none"), ("add.headers", "lsn"), ("route.by.field", "name")];
    let record = apply(&properties, event("u", Value::Null, row(1, "a"))).unwrap();
    assert_eq!(fields(&record), ["id", "name", "__op", "__POSITION"]);
    assert_eq!(record.value.value, Value::Struct(vec![Value::Int32(1), text("a"), text("u"), Value::Int64(9)]));
    assert_eq!((record.topic.as_str(), record.headers[0].0.as_str()), ("a", "__lsn"));
}

#[test]
fn deleted_rows_are_what_the_mode_makes_of_them() {
    let deleted = || event("d", row(1, "a"), Value::Null);
    let tombstone = || Record { value: Data::NULL, ..deleted() };
    let mode = |mode| [("delete.tombstone.handling.mode", mode)];
    for (name, keeps_delete, keeps_tombstone) in [
        ("drop", false, false),
        ("tombstone", true, false),
        ("delete-to-tombstone", true, false),
        ("rewrite", true, false),
        ("rewrite-with-tombstone", true, true),
    ] {
        assert_eq!(apply(&mode(name), deleted()).is_some(), keeps_delete, "{name}");
        assert_eq!(apply(&mode(name), tombstone()).is_some(), keeps_tombstone, "{name}");
    }
    assert_eq!(apply(&[], deleted()).unwrap().value, Data::NULL);
    let rewritten = apply(&mode("rewrite"), deleted()).unwrap();
    assert_eq!(rewritten.value.value, Value::Struct(vec![Value::Int32(1), text("a"), text("true")]));
}

#[test]
fn a_truncate_event_stops_the_task_unless_it_may_be_dropped() {
    let truncation = || event("t", Value::Null, Value::Null);
    let error = ExtractNewRecordState::new(&Config::default()).unwrap().apply(truncation(), None).unwrap_err();
    assert_eq!(error.class, crate::ErrorClass::NeedsOperator);
    assert_eq!(apply(&[("drop.truncate.events", "true")], truncation()), None);
}

#[test]
fn a_header_names_fields_to_drop() {
    let mut record = event("c", Value::Null, row(1, "a"));
    let names = Value::Array(vec![text("id"), text("name")]);
    record.headers.push(("drop".to_owned(), Data { schema: None, value: names }));
    let kept = apply(&[("drop.fields.header.name", "drop")], record.clone()).unwrap();
    assert_eq!(fields(&kept), ["id"], "a required field stays");
    let all = [("drop.fields.header.name", "drop"), ("drop.fields.keep.schema.compatible", "false")];
    assert!(fields(&apply(&all, record).unwrap()).is_empty());
}

#[test]
fn other_records_pass() {
    let mut record = event("c", Value::Null, row(1, "a"));
    record.value.schema = Some(Arc::new(Schema::new(Type::String)));
    record.value.value = text("x");
    assert_eq!(apply(&[("add.headers", "op")], record.clone()), Some(record));
}
