//! Records whose schema is not the one that the columns were derived from. `compat/python/evolution` generates more.

use bytes::Bytes;
use ottla_registry_client::Codec;

use super::*;

/// Reads column `A` from a record that has the first of a subject's versions.
pub(super) fn read(schema_type: SchemaType, versions: &[&str], json: &str, sql_type: SqlType) -> Option<Value> {
    let (format, start, end) = match schema_type {
        SchemaType::Avro => (FormatName::Avro, r#"{"type":"record","name":"R","fields":["#, "]}"),
        SchemaType::Json => (FormatName::JsonSr, r#"{"properties":{"#, "}}"),
        SchemaType::Protobuf => {
            (FormatName::Protobuf, r#"syntax = "proto3"; import "google/protobuf/timestamp.proto"; message R {"#, "}")
        }
    };
    let store = Arc::new(MemorySchemaStore::default());
    for fields in versions {
        store.add("t-value", schema_type, &[start, fields, end].concat()).unwrap();
    }
    let codec = Codec::new(&(schema_type, [start, versions[0], end].concat(), Vec::new())).unwrap();
    let bytes = [vec![0, 0, 0, 0, 1], codec.encode(serde_json::from_str(json).unwrap()).unwrap()].concat();
    let serde = value_layout(format.into(), &[("A", sql_type)], None).serde(Some(store.clone())).unwrap();
    let (row, requests) = (serde.deserialize("t", Some(&bytes)), store.requests());
    assert_eq!(
        (&serde.deserialize("t", Some(&bytes)), store.requests()),
        (&row, requests),
        "a schema is resolved once"
    );
    row.ok()??.pop()
}

#[test]
fn avro_values_are_converted_or_rejected() {
    let logical = |kind, name| format!(r#"{{"type":"{kind}","logicalType":"{name}"}}"#);
    for (kind, json, sql_type, expected) in [
        (r#""long""#, "4294967298", SqlType::Integer, None),
        (r#""double""#, "2.5", SqlType::Bigint, None),
        (r#""int""#, "2", SqlType::Double, Some(Value::Double(2.0))),
        (&logical("long", "timestamp-micros"), "-1", SqlType::Timestamp, Some(Value::Timestamp(-1))),
        (&logical("long", "timestamp-micros"), "7000", SqlType::Bigint, Some(Value::Bigint(7_000))),
        (&logical("long", "timestamp-nanos"), "7000000", SqlType::Timestamp, Some(Value::Timestamp(7))),
        (&logical("long", "time-micros"), "7000", SqlType::Time, Some(Value::Time(7))),
        (&logical("int", "date"), "1", SqlType::Timestamp, Some(Value::Timestamp(86_400_000))),
        (&logical("long", "timestamp-millis"), "7", SqlType::Date, None),
    ] {
        let field = format!(r#"{{"name":"a","type":{kind}}}"#);
        assert_eq!(read(SchemaType::Avro, &[&field], &format!(r#"{{"a":{json}}}"#), sql_type), expected, "{kind}");
    }
}

#[test]
fn a_field_without_a_column_can_have_any_type() {
    for (schema_type, fields, other) in [
        (SchemaType::Avro, r#"{"name":"b","type":["null","R"]},{"name":"a","type":"int"}"#, "null"),
        (SchemaType::Protobuf, "int32 a = 1; R b = 2;", "{}"),
        (SchemaType::Json, r#""a":{"type":"integer"},"b":{"type":"integer"}"#, "1e30"),
    ] {
        let json = format!(r#"{{"a":2,"b":{other}}}"#);
        assert_eq!(read(schema_type, &[fields], &json, SqlType::Integer), Some(Value::Integer(2)));
    }
}

#[test]
fn only_renamed_fields_fill_other_columns() {
    let read = |schema_type, versions: &[&str]| read(schema_type, versions, r#"{"c":2}"#, SqlType::Integer).unwrap();
    let aliased = |name, alias| format!(r#"{{"name":"{name}","type":"int","aliases":["{alias}"]}}"#);
    assert_eq!(
        read(SchemaType::Avro, &[&aliased("c", "d"), &aliased("b", "c"), &aliased("a", "b")]),
        Value::Integer(2)
    );
    assert_eq!(read(SchemaType::Avro, &[&aliased("c", "d"), &aliased("a", "b")]), Value::Null);
    assert_eq!(read(SchemaType::Protobuf, &["int32 c = 1;", "int64 a = 1;"]), Value::Integer(2));
    assert_eq!(read(SchemaType::Protobuf, &["int32 c = 1;", "int32 a = 1; int32 c = 2;"]), Value::Null);
    assert_eq!(read(SchemaType::Protobuf, &["int32 c = 1;", "", "int32 a = 1;"]), Value::Null);
    assert_eq!(read(SchemaType::Protobuf, &["int32 c = 1;", "string a = 1;"]), Value::Null);
}

#[test]
fn a_dictionary_is_read_as_its_column_declares() {
    let field = r#""a":{"type":"object","additionalProperties":{"type":"integer"}}"#;
    let read = |sql_type| read(SchemaType::Json, &[field], r#"{"a":{"k":1}}"#, sql_type).unwrap();
    assert_eq!(
        read(SqlType::map(SqlType::String, SqlType::Bigint)),
        Value::map([(Value::string("k"), Value::Bigint(1))])
    );
    assert_eq!(read(SqlType::structure([("K", SqlType::Integer)])), Value::Struct([Value::Integer(1)].into()));
    assert_eq!(read(SqlType::String), Value::string(r#"{"k":1}"#));

    // Statements of earlier releases have STRUCT<>, and can write with the schema's ID.
    let store = Arc::new(MemorySchemaStore::default());
    let id = store.add("t-value", SchemaType::Json, &format!(r#"{{"properties":{{{field}}}}}"#)).unwrap();
    let format = Format::from(FormatName::JsonSr).with_schema_id(id);
    let serde = value_layout(format, &[("a", SqlType::Struct([].into()))], None).serde(Some(store)).unwrap();
    let row = serde.deserialize("t", Some(b"\0\0\0\0\x01{\"a\":{\"k\":1}}")).unwrap().unwrap();
    assert_eq!(serde.serialize("t", &row).unwrap().unwrap(), b"\0\0\0\0\x01{\"a\":{}}");
}

#[test]
fn the_last_header_identifies_the_schema_if_it_describes_the_data() {
    let store = Arc::new(MemorySchemaStore::default());
    store.add("t-key", SchemaType::Avro, r#""int""#).unwrap();
    store.add("other", SchemaType::Json, "{}").unwrap();
    let serde =
        Layout::of_key(FormatName::Avro.into(), columns(&[("K", SqlType::Integer)])).serde(Some(store)).unwrap();
    let header = |name: &'static str, id| (Bytes::from(name), Some(Bytes::from(vec![0, 0, 0, 0, id])));
    let headers = [header("__key_schema_id", 2), header("__key_schema_id", 1), header("__value_schema_id", 2)];
    let (unknown, prefixed) = ([header("__key_schema_id", 9)], &[0, 0, 0, 0, 1, 14]);
    for (headers, bytes) in
        [(&headers[..], &[14][..]), (&headers[..1], prefixed), (&headers, prefixed), (&unknown, prefixed)]
    {
        assert_eq!(serde.deserialize_with_headers("t", headers, Some(bytes)), Ok(Some(vec![Value::Integer(7)])));
    }
}

#[test]
fn a_map_with_an_explicit_entry_message_is_read() {
    let fields = "repeated AEntry a = 1; message AEntry { option map_entry = true; string key = 1; int32 value = 2; }";
    let read =
        read(SchemaType::Protobuf, &[fields], r#"{"a":{"k":1}}"#, SqlType::map(SqlType::String, SqlType::Integer));
    assert_eq!(read, Some(Value::map([(Value::string("k"), Value::Integer(1))])));
}

#[test]
fn a_key_is_never_truncated() {
    let store = Arc::new(MemorySchemaStore::default());
    store.add("t-key", SchemaType::Avro, r#"{"type":"long","logicalType":"timestamp-micros"}"#).unwrap();
    let serde =
        Layout::of_key(FormatName::Avro.into(), columns(&[("K", SqlType::Timestamp)])).serde(Some(store)).unwrap();
    assert_eq!(serde.deserialize("t", Some(&[0, 0, 0, 0, 1, 0xd0, 0x0f])), Ok(Some(vec![Value::Timestamp(1)])));
    assert!(serde.deserialize("t", Some(&[0, 0, 0, 0, 1, 0xd2, 0x0f])).is_err());
}

#[test]
fn a_column_can_declare_some_branches_of_a_union() {
    let union = |count| {
        let branches = Vec::from_iter((0..count).map(|k| format!(r#"{{"properties":{{"k":{{"const":{k}}}}}}}"#)));
        format!(r#""a":{{"oneOf":[{}]}}"#, branches.join(","))
    };
    let names = ["io.confluent.connect.json.OneOf.field.1", "io.confluent.connect.json.OneOf.field.2"];
    let column = SqlType::structure(names.map(|name| (name, SqlType::structure([("K", SqlType::Integer)]))));
    for (k, last) in [(0, Value::Null), (2, Value::Struct([Value::Integer(2)].into()))] {
        let read = read(SchemaType::Json, &[&union(3), &union(2)], &format!(r#"{{"a":{{"k":{k}}}}}"#), column.clone());
        assert_eq!(read, Some(Value::Struct([Value::Null, last].into())));
    }
}
