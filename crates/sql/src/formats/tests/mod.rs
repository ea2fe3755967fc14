//! What the formats of the schema registry do, as ksqlDB's test cases have it.

mod evolution;
mod exact;
mod noise;
mod outage;

use std::sync::Arc;

use ottla_connect_api::MemorySchemaStore;
use ottla_schemas::{Import, SchemaType};

use super::*;
use crate::types::{Field, SqlType};
use crate::value::Value;

fn columns(columns: &[(&str, SqlType)]) -> Vec<Field> {
    columns.iter().map(|(name, sql_type)| Field { name: (*name).to_owned(), sql_type: sql_type.clone() }).collect()
}

fn with(part: Part, properties: &[(&str, &str)]) -> Format {
    let properties = properties.iter().map(|(name, text)| ((*name).to_owned(), Value::string(text))).collect();
    Format::of(part, &properties, None, "S").unwrap().unwrap()
}

fn value_layout(format: Format, list: &[(&str, SqlType)], wraps: Option<bool>) -> Layout {
    Layout::of_value(format, columns(list), wraps, None).unwrap()
}

/// What a row becomes after it was written and read.
fn again(layout: &Layout, row: &[Value]) -> Vec<Value> {
    let serde = layout.serde(Some(Arc::new(MemorySchemaStore::default()))).unwrap();
    let bytes = serde.serialize("t", row).unwrap().unwrap();
    serde.deserialize("t", Some(&bytes)).unwrap().unwrap()
}

const WITH_REGISTRY: [FormatName; 4] =
    [FormatName::Avro, FormatName::JsonSr, FormatName::Protobuf, FormatName::ProtobufNosr];

#[test]
fn rows_of_all_types_are_read_as_they_were_written() {
    let decimal = SqlType::Decimal { precision: 6, scale: 2 };
    let types = columns(&[
        ("I", SqlType::Integer),
        ("L", SqlType::Bigint),
        ("D", SqlType::Double),
        ("B", SqlType::Boolean),
        ("S", SqlType::String),
        ("Y", SqlType::Bytes),
        ("N", decimal),
        ("T", SqlType::Time),
        ("E", SqlType::Date),
        ("W", SqlType::Timestamp),
        ("A", SqlType::array(SqlType::Bigint)),
        ("M1", SqlType::map(SqlType::String, SqlType::Integer)),
        ("M2", SqlType::map(SqlType::String, SqlType::String)),
        ("R", SqlType::structure([("F", SqlType::Integer), ("G", SqlType::structure([("H", SqlType::String)]))])),
    ]);
    let row = [
        Value::Integer(-1),
        Value::Bigint(400_000_000_000),
        Value::Double(1.5),
        Value::Boolean(true),
        Value::string("é"),
        Value::Bytes(vec![0, 200].into()),
        Value::Decimal("-12.50".parse().unwrap()),
        Value::Time(86_399_999),
        Value::Date(-7),
        Value::Timestamp(1_700_000_000_123),
        Value::Array([Value::Bigint(1), Value::Bigint(2)].into()),
        Value::map([(Value::string("k"), Value::Integer(1))]),
        Value::map([(Value::string("k"), Value::string("v"))]),
        Value::Struct([Value::Integer(5), Value::Struct([Value::string("x")].into())].into()),
    ];
    for name in WITH_REGISTRY.into_iter().chain([FormatName::Json]) {
        let layout = Layout::of_value(name.into(), types.clone(), None, None).unwrap();
        assert_eq!(again(&layout, &row), row, "{name}");
    }
}

#[test]
fn single_columns_are_wrapped_or_not() {
    let ids = [("ID", SqlType::structure([("F", SqlType::Integer)]))];
    let row = [Value::Struct([Value::Integer(1)].into())];
    for name in [FormatName::Avro, FormatName::JsonSr, FormatName::ProtobufNosr, FormatName::Json] {
        for wraps in [None, Some(true), Some(false)] {
            assert_eq!(again(&value_layout(name.into(), &ids, wraps), &row), row, "{name}");
        }
        let texts = Layout::of_key(name.into(), columns(&[("K", SqlType::String)]));
        assert_eq!(again(&texts, &[Value::string("k")]), [Value::string("k")], "{name}");
        let serde = texts.serde(Some(Arc::new(MemorySchemaStore::default()))).unwrap();
        assert_eq!(serde.serialize("t", &[Value::Null]), Ok(None));
        assert_eq!(serde.deserialize("t", None), Ok(None));
    }
    let refused = |name: FormatName, wraps, list| Layout::of_value(name.into(), list, Some(wraps), None).unwrap_err();
    let one = || columns(&[("A", SqlType::Integer)]);
    let two = columns(&[("A", SqlType::Integer), ("B", SqlType::Integer)]);
    assert_eq!(
        refused(FormatName::Kafka, true, one()).to_string(),
        "WRAP_SINGLE_VALUE=true cannot be combined with format KAFKA."
    );
    assert_eq!(
        refused(FormatName::Protobuf, false, one()).to_string(),
        "WRAP_SINGLE_VALUE=false cannot be combined with format PROTOBUF."
    );
    assert_eq!(refused(FormatName::Json, true, two).to_string(), "WRAP_SINGLE_VALUE requires exactly one value column");
}

#[test]
fn fields_of_protobuf_can_be_null_if_the_statement_says_how() {
    let types = [
        ("I", SqlType::Integer),
        ("S", SqlType::String),
        ("B", SqlType::Boolean),
        ("A", SqlType::array(SqlType::Integer)),
    ];
    let nulls = vec![Value::Null; 4];
    let defaults = [Value::Integer(0), Value::string(""), Value::Boolean(false), Value::Array([].into())];
    for format in ["PROTOBUF", "PROTOBUF_NOSR"] {
        let layout = value_layout(with(Part::Value, &[("VALUE_FORMAT", format)]), &types, None);
        assert_eq!(again(&layout, &nulls), defaults, "{format}");
        for representation in ["OPTIONAL", "WRAPPER"] {
            let property = ("VALUE_PROTOBUF_NULLABLE_REPRESENTATION", representation);
            let layout = value_layout(with(Part::Value, &[("VALUE_FORMAT", format), property]), &types, None);
            assert_eq!(again(&layout, &nulls)[..3], nulls[..3], "{format} {representation}");
            assert_eq!(again(&layout, &defaults), defaults, "{format} {representation}");
        }
    }
}

#[test]
fn registered_schemas_are_those_of_ksqldb() {
    let schema = |layout: Layout| layout.schema().unwrap().unwrap().canonical();
    let types = [("I", SqlType::Integer), ("M", SqlType::map(SqlType::String, SqlType::Bigint))];
    assert_eq!(
        schema(value_layout(FormatName::Avro.into(), &types, None)),
        concat!(
            r#"{"type":"record","name":"KsqlDataSourceSchema","namespace":"io.confluent.ksql.avro_schemas","fields":[{"name":"I","type":["null","int"],"default":null},"#,
            r#"{"name":"M","type":["null",{"type":"array","items":{"type":"record","name":"KsqlDataSourceSchema_M","fields":[{"name":"key","type":["null","string"],"default":null},"#,
            r#"{"name":"value","type":["null","long"],"default":null}],"connect.internal.type":"MapEntry"},"connect.name":"io.confluent.ksql.avro_schemas.KsqlDataSourceSchema_M"}],"default":null}],"#,
            r#""connect.name":"io.confluent.ksql.avro_schemas.KsqlDataSourceSchema"}"#
        )
    );
    assert_eq!(
        schema(value_layout(FormatName::Protobuf.into(), &types[..1], None)),
        "syntax = \"proto3\";\n\nmessage ConnectDefault1 {\n  int32 I = 1;\n}\n"
    );
    assert_eq!(
        schema(value_layout(FormatName::JsonSr.into(), &types[..1], None)),
        r#"{"type":"object","properties":{"I":{"connect.index":0,"oneOf":[{"type":"null"},{"type":"integer","connect.type":"int32"}]}}}"#
    );
    let decimal =
        schema(value_layout(FormatName::Protobuf.into(), &[("N", SqlType::Decimal { precision: 6, scale: 4 })], None));
    let one_line = decimal.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(one_line.contains(r#"{ value: "6", key: "precision" }, { value: "4", key: "scale" }"#), "{one_line}");
    let named = with(Part::Value, &[("VALUE_FORMAT", "PROTOBUF"), ("VALUE_SCHEMA_FULL_NAME", "a.B")]);
    assert!(schema(value_layout(named, &types[..1], None)).contains("package a;\n\nmessage B {"));
    let key = Layout::of_key(with(Part::Key, &[("KEY_FORMAT", "AVRO")]), columns(&[("K", SqlType::String)]));
    assert_eq!(schema(key), "\"string\"");
    assert!(value_layout(FormatName::Json.into(), &types, None).schema().unwrap().is_none());
}

#[test]
fn columns_are_refused_with_the_reason() {
    let store = || Some(Arc::new(MemorySchemaStore::default()) as Arc<dyn ottla_connect_api::SchemaStore>);
    let key = |name: FormatName, sql_type| {
        Layout::of_key(name.into(), columns(&[("K", sql_type)])).serde(store()).unwrap_err().to_string()
    };
    let value = |name: FormatName, column: &str, sql_type| {
        value_layout(name.into(), &[(column, sql_type)], None).serde(store()).unwrap_err().to_string()
    };
    let map = || SqlType::map(SqlType::Integer, SqlType::Double);
    assert_eq!(
        key(FormatName::Kafka, SqlType::Boolean),
        "Key format KAFKA cannot be used for [`K` BOOLEAN KEY]: KAFKA cannot store a column of type BOOLEAN"
    );
    assert!(
        key(FormatName::Delimited, SqlType::array(SqlType::Double))
            .ends_with(": DELIMITED cannot store the ARRAY column `K`")
    );
    assert!(
        key(FormatName::None, SqlType::String).ends_with("NONE stores no data, but the columns are [`K` STRING KEY]")
    );
    assert!(key(FormatName::Json, SqlType::array(map())).contains("a key cannot contain a MAP"));
    assert!(value(FormatName::Avro, "M", map()).ends_with("A MAP in AVRO requires keys of type STRING"));
    assert!(value(FormatName::JsonSr, "M", map()).ends_with("A MAP in JSON requires keys of type STRING"));
    assert!(value(FormatName::Protobuf, "M", map()).contains("A MAP in PROTOBUF requires keys of type STRING"));
    assert!(
        value(FormatName::Avro, "1A", SqlType::Double)
            .ends_with("Avro does not allow this name: 1A must start with a letter or an underscore")
    );
}

#[test]
fn columns_come_from_the_schema_registry() {
    let store = MemorySchemaStore::default();
    let record = r#"{"type":"record","name":"R","fields":[
        {"name":"c1","type":"boolean"},{"name":"c2","type":{"type":"enum","name":"E","symbols":["A"]}},{"name":"c3","type":"float"},
        {"name":"c4","type":{"type":"map","values":"long"}},{"name":"c5","type":{"type":"record","name":"N","fields":[{"name":"f1","type":"int"}]}},
        {"name":"c6","type":{"type":"bytes","logicalType":"decimal","precision":4,"scale":2}},{"name":"c7","type":{"type":"int","logicalType":"date"}}]}"#;
    let id = store.add("t-value", SchemaType::Avro, record).unwrap();
    let avro = with(Part::Value, &[("VALUE_FORMAT", "AVRO")]);
    let infer = |format: &Format, wrapping| format.infer(Part::Value, wrapping, "t", &store);
    let inferred = infer(&avro, Wrapping::Default).unwrap();
    let list = |columns: &[Field]| {
        columns.iter().map(|column| format!("{} {}", column.name, column.sql_type)).collect::<Vec<_>>().join(", ")
    };
    assert_eq!(
        list(&inferred.columns),
        "C1 BOOLEAN, C2 STRING, C3 DOUBLE, C4 MAP<STRING, BIGINT>, C5 STRUCT<`F1` INTEGER>, C6 DECIMAL(4, 2), C7 DATE"
    );
    assert_eq!((inferred.schema_id, inferred.schema_name.as_deref()), (id, Some("R")));
    let by_id = with(Part::Value, &[("VALUE_FORMAT", "AVRO"), ("VALUE_SCHEMA_ID", "1")]);
    assert!(list(&infer(&by_id, Wrapping::Default).unwrap().columns).starts_with("c1 BOOLEAN, "));
    assert!(list(&infer(&avro, Wrapping::Unwrapped).unwrap().columns).starts_with("ROWVAL STRUCT<`C1` BOOLEAN, "));

    let refusal =
        |properties: &[(&str, &str)]| infer(&with(Part::Value, properties), Wrapping::Default).unwrap_err().to_string();
    assert!(
        refusal(&[("VALUE_FORMAT", "PROTOBUF")]).starts_with(
            "Value schema of topic t is AVRO, but the statement uses PROTOBUF. Write VALUE_FORMAT='AVRO'."
        )
    );
    assert!(
        refusal(&[("VALUE_FORMAT", "AVRO"), ("VALUE_SCHEMA_ID", "9")])
            .contains("subject t-value has no schema with ID 9.")
    );
    let missing = avro.infer(Part::Key, Wrapping::Unwrapped, "t", &store).unwrap_err().to_string();
    assert!(missing.starts_with("Cannot infer columns for the keys of topic 't': subject t-key has no schema."));
    store.add("t-value", SchemaType::Avro, "\"int\"").unwrap();
    assert!(refusal(&[("VALUE_FORMAT", "AVRO")]).contains("read it with WRAP_SINGLE_VALUE=false"));
}

#[test]
fn schemas_of_protobuf_can_have_references_and_many_messages() {
    let store = Arc::new(MemorySchemaStore::default());
    let weight = Import {
        name: "weight.proto".to_owned(),
        text: "syntax = \"proto3\"; message Weight { int64 grams = 1; }".to_owned(),
    };
    let text = "syntax = \"proto3\"; import \"weight.proto\"; message Parcel { Weight weight = 1; }";
    store.add_with_id("t-value", 10, SchemaType::Protobuf, text, vec![weight]).unwrap();
    let format = with(Part::Value, &[("VALUE_FORMAT", "PROTOBUF"), ("VALUE_SCHEMA_ID", "10")]);
    let inferred = format.infer(Part::Value, Wrapping::Default, "t", &*store).unwrap();
    assert_eq!(inferred.columns, columns(&[("weight", SqlType::structure([("grams", SqlType::Bigint)]))]));
    let layout = Layout::of_value(format, inferred.columns, None, None).unwrap();
    let serde = layout.serde(Some(store.clone())).unwrap();
    let row = [Value::Struct([Value::Bigint(1)].into())];
    let bytes = serde.serialize("t", &row).unwrap().unwrap();
    assert_eq!(bytes, [0, 0, 0, 0, 10, 0, 10, 2, 8, 1]);
    assert_eq!(serde.deserialize("t", Some(&bytes)).unwrap().unwrap(), row);

    let two = "syntax = \"proto3\"; message A { float c1 = 1; } message B { uint32 c1 = 1; }";
    store.add("t-value", SchemaType::Protobuf, two).unwrap();
    let format = with(Part::Value, &[("VALUE_FORMAT", "PROTOBUF")]);
    let refused = format.infer(Part::Value, Wrapping::Default, "t", &*store).unwrap_err().to_string();
    assert!(refused.ends_with("\n- A\n- B") && refused.contains("select one with VALUE_SCHEMA_FULL_NAME"), "{refused}");
    let format =
        with(Part::Value, &[("VALUE_FORMAT", "PROTOBUF"), ("VALUE_SCHEMA_FULL_NAME", "B")]).with_subject("t-value");
    let columns = format.infer(Part::Value, Wrapping::Default, "t", &*store).unwrap().columns;
    assert_eq!(columns[0].sql_type, SqlType::Bigint);
    let serde = Layout::of_value(format, columns, None, None).unwrap().serde(Some(store)).unwrap();
    assert_eq!(serde.serialize("t", &[Value::Bigint(7)]).unwrap().unwrap(), [0, 0, 0, 0, 11, 2, 2, 8, 7]);
}

#[test]
fn rows_are_written_with_the_schema_of_an_id() {
    let store = Arc::new(MemorySchemaStore::default());
    let registered = r#"{"type":"record","name":"T","namespace":"org.example","fields":[{"name":"parcelNo","type":"string"},
        {"name":"inner","type":{"type":"record","name":"inner","fields":[{"name":"n","type":"int","default":3}]}},{"name":"other","type":"string","default":"foo"}]}"#;
    store.add_with_id("x", 102, SchemaType::Avro, registered, Vec::new()).unwrap();
    let format = with(Part::Value, &[("VALUE_FORMAT", "AVRO"), ("VALUE_SCHEMA_ID", "102")]);
    let types = [("parcelNo", SqlType::String), ("inner", SqlType::structure([("n", SqlType::Integer)]))];
    let layout = value_layout(format.clone(), &types, None);
    assert_eq!(layout.register("t", &*store, true), Ok(Some(102)));
    assert_eq!(store.last().unwrap().0, "t-value");
    let serde = layout.serde(Some(store.clone())).unwrap();
    let row = [Value::string("e"), Value::Struct([Value::Null].into())];
    assert_eq!(serde.serialize("t", &row).unwrap().unwrap(), [0, 0, 0, 0, 102, 2, b'e', 6, 6, b'f', b'o', b'o']);
    let missing = value_layout(format, &[("x", SqlType::String)], None).serde(Some(store.clone())).unwrap_err();
    assert!(missing.to_string().ends_with("The registered schema has no field x"));

    let layout = value_layout(FormatName::Avro.into(), &types, None);
    assert_eq!(layout.register("t", &*store, false), Ok(Some(102)), "a source keeps the schema of its topic");
    assert_eq!(layout.register("t", &*store, true), Ok(Some(103)));
}

#[test]
fn data_with_another_schema_is_coerced() {
    let store = Arc::new(MemorySchemaStore::default());
    store
        .add(
            "t-value",
            SchemaType::Avro,
            r#"{"type":"record","name":"R","fields":[{"name":"foo","type":"int"},{"name":"x","type":"long"}]}"#,
        )
        .unwrap();
    let read = |name, sql_type| {
        let serde =
            value_layout(FormatName::Avro.into(), &[(name, sql_type)], None).serde(Some(store.clone())).unwrap();
        serde.deserialize("t", Some(&[0, 0, 0, 0, 1, 20, 4])).map(Option::unwrap).map_err(|error| error.to_string())
    };
    assert_eq!(read("FOO", SqlType::String).unwrap(), [Value::string("10")]);
    assert_eq!(read("FOO", SqlType::Bigint).unwrap(), [Value::Bigint(10)]);
    assert_eq!(read("BAR", SqlType::Bigint).unwrap(), [Value::Null]);
    assert_eq!(read("X", SqlType::Integer).unwrap(), [Value::Integer(2)]);
    assert!(read("X", SqlType::Boolean).unwrap_err().ends_with("Found int64 where boolean is needed, at ->X"));
}
