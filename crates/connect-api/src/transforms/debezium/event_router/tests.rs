use super::*;

fn text(text: &str) -> Value {
    Value::String(text.to_owned())
}

fn structure(name: &str, fields: &[(&str, Schema)]) -> Arc<Schema> {
    let field = |(name, schema): &(&str, Schema)| Field { name: (*name).to_owned(), schema: Arc::new(schema.clone()) };
    Arc::new(Schema::new(Type::Struct(fields.iter().map(field).collect())).named(name))
}

/// A new row of an outbox table with a payload.
fn event(operation: &str, payload: Value) -> Record {
    let string = || Schema::new(Type::String).optional();
    let columns = [
        ("id", string()),
        ("aggregatetype", string()),
        ("aggregateid", string()),
        ("type", string()),
        ("payload", string()),
        ("at", Schema::new(Type::Int64).named("io.debezium.time.MicroTimestamp")),
        ("part", Schema::new(Type::Int32)),
    ];
    let row = structure("shop.public.outbox.Value", &columns);
    let values =
        vec![text("e1"), text("Order"), text("7"), text("Created"), payload, Value::Int64(5_000), Value::Int32(3)];
    let fields =
        [("after", Schema::clone(&row)), ("op", Schema::new(Type::String)), ("ts_ms", Schema::new(Type::Int64))];
    let value = vec![Value::Struct(values), text(operation), Value::Int64(99)];
    Record {
        topic: "shop.public.outbox".to_owned(),
        partition: None,
        key: Data::NULL,
        value: Data { schema: Some(structure("shop.public.outbox.Envelope", &fields)), value: Value::Struct(value) },
        timestamp_ms: None,
        headers: Vec::new(),
    }
}

fn apply(properties: &[(&str, &str)], record: Record) -> Result<Option<Record>, DataError> {
    let config = Config(properties.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect());
    EventRouter::new(&config).unwrap().apply(record, None)
}

#[test]
fn a_row_becomes_a_record_of_its_topic() {
    let record = apply(&[], event("c", text("{}"))).unwrap().unwrap();
    assert_eq!(record.topic, "outbox.event.Order");
    assert_eq!((record.key.value, record.value.value), (text("7"), text("{}")));
    assert_eq!((record.headers[0].0.as_str(), &record.headers[0].1.value), ("id", &text("e1")));
    assert_eq!(record.timestamp_ms, Some(99));
    let properties = [
        ("table.fields.additional.placement", "type:header:eventType,type:envelope,part:partition"),
        ("table.field.event.timestamp", "at"),
        ("route.topic.replacement", "${routedByValue}.events"),
    ];
    let record = apply(&properties, event("r", text("x"))).unwrap().unwrap();
    assert_eq!((record.topic.as_str(), record.partition, record.timestamp_ms), ("Order.events", Some(3), Some(5)));
    assert_eq!(record.headers[1].0, "eventType");
    assert_eq!(record.value.value, Value::Struct(vec![text("x"), text("Created")]));
    assert_eq!(record.value.schema.unwrap().name.as_deref(), Some("shop.public.outbox.Order.Value"));
}

#[test]
fn payloads_may_be_expanded_or_empty() {
    let expands = [("table.expand.json.payload", "true")];
    let record = apply(&expands, event("c", text(r#"{"a":1}"#))).unwrap().unwrap();
    assert_eq!(record.value.value, Value::Struct(vec![Value::Int32(1)]));
    let tombstones = [("route.tombstone.on.empty.payload", "true")];
    for payload in [Value::Null, text(" ")] {
        assert_eq!(apply(&tombstones, event("c", payload)).unwrap().unwrap().value, Data::NULL);
    }
}

#[test]
fn only_new_rows_are_events() {
    assert_eq!(apply(&[], event("d", Value::Null)), Ok(None));
    assert_eq!(apply(&[], event("u", text("x"))), Ok(None));
    assert!(apply(&[("table.op.invalid.behavior", "fatal")], event("u", text("x"))).is_err());
    for column in ["table.field.event.payload", "table.field.event.key"] {
        assert!(apply(&[(column, "none")], event("c", text("x"))).unwrap_err().message.contains("none"), "{column}");
    }
    let wrong = Config([("table.fields.additional.placement".to_owned(), "type:nowhere".to_owned())].into());
    assert!(EventRouter::new(&wrong).unwrap_err().cause.contains("nowhere"));
}
