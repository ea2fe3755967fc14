//! `JsonSchemaConverter`. The expected values are those of Confluent's converter, except for dictionaries, untyped or
//! recursive values, and discriminated unions.

use std::sync::Arc;

use ottla_connect_api::converters::{Role, find};
use ottla_connect_api::data::{Data, Field, Logical, Schema, Type, Value};
use ottla_connect_api::{Converter, MemorySchemaStore};
use ottla_schemas::SchemaType;

use super::{config, data, now, show};

fn converter(properties: &[(&str, &str)]) -> (Arc<dyn Converter>, Arc<MemorySchemaStore>) {
    let store = Arc::new(MemorySchemaStore::default());
    let mut properties = properties.to_vec();
    properties.push(("schema.registry.url", "http://registry"));
    let class = find("io.confluent.connect.json.JsonSchemaConverter").unwrap();
    (class.make(&config(&properties), Role::Value, Some(store.clone())).unwrap(), store)
}

fn text(text: &str) -> Value {
    Value::String(text.to_owned())
}

/// The JSON behind the id 1.
fn payload(bytes: &[u8]) -> &str {
    assert_eq!(bytes[..5], [0, 0, 0, 0, 1]);
    std::str::from_utf8(&bytes[5..]).unwrap()
}

#[test]
fn values_have_the_json_and_the_schema_of_confluents_converter() {
    let mut described = Schema::new(Type::Int32).named("N");
    (described.version, described.doc) = (Some(2), Some("d".to_owned()));
    described.parameters.insert("p".to_owned(), "q".to_owned());
    let mut defaulted = Schema::new(Type::Int32);
    defaulted.default = Some(Value::Int32(5));
    let new = |kind| Arc::new(Schema::new(kind));
    let cases = [
        (Schema::new(Type::Int8), Value::Int8(1), r#"{"type":"integer","connect.type":"int8"}"#, "1"),
        (Schema::new(Type::Float64), Value::Float64(1e10), r#"{"type":"number","connect.type":"float64"}"#, "1.0E10"),
        (Schema::new(Type::String), text("x"), r#"{"type":"string"}"#, r#""x""#),
        (
            Schema::new(Type::Bytes),
            Value::Bytes(vec![1, 2].into()),
            r#"{"type":"string","connect.type":"bytes"}"#,
            r#""AQI=""#,
        ),
        (Schema::new(Type::String).optional(), Value::Null, r#"{"oneOf":[{"type":"null"},{"type":"string"}]}"#, "null"),
        (defaulted, Value::Int32(1), r#"{"type":"integer","default":5,"connect.type":"int32"}"#, "1"),
        (
            described,
            Value::Int32(1),
            r#"{"type":"integer","title":"N","description":"d","connect.version":2,"connect.type":"int32","connect.parameters":{"p":"q"}}"#,
            "1",
        ),
        (
            Logical::Decimal { scale: 2 }.schema(),
            Value::Bytes(vec![0xfb, 0x1e].into()),
            r#"{"type":"string","title":"org.apache.kafka.connect.data.Decimal","connect.version":1,"connect.type":"bytes","connect.parameters":{"scale":"2"}}"#,
            r#""+x4=""#,
        ),
        (
            Schema::new(Type::Map(new(Type::String), Arc::new(Schema::new(Type::Int32).optional()))),
            Value::Map(vec![(text("a"), Value::Int32(1))]),
            r#"{"type":"object","connect.type":"map","additionalProperties":{"oneOf":[{"type":"null"},{"type":"integer","connect.type":"int32"}]}}"#,
            r#"{"a":1}"#,
        ),
        (
            Schema::new(Type::Map(new(Type::Int32), new(Type::String))),
            Value::Map(vec![(Value::Int32(1), text("a"))]),
            r#"{"type":"array","connect.type":"map","items":{"type":"object","properties":{"key":{"type":"integer","connect.index":0,"connect.type":"int32"},"value":{"type":"string","connect.index":1}}}}"#,
            r#"[{"key":1,"value":"a"}]"#,
        ),
    ];
    for (schema, value, json_schema, json) in cases {
        let (converter, store) = converter(&[]);
        let data = data(schema, value);
        let written = now(converter.to_bytes("t", &data)).unwrap().unwrap();
        assert_eq!(store.last().unwrap(), ("t-value".to_owned(), json_schema.to_owned()));
        assert_eq!(payload(&written), json);
        assert_eq!(now(converter.to_data("t", Some(&written))).unwrap(), data, "{json_schema}");
    }
}

#[test]
fn a_struct_keeps_the_order_of_its_fields() {
    let field = |name: &str, schema| Field { name: name.to_owned(), schema: Arc::new(schema) };
    let inner = Schema::new(Type::Struct(vec![field("n", Schema::new(Type::Float64).optional())])).named("Inner");
    let fields = vec![field("z", Schema::new(Type::Int32)), field("a", inner.optional())];
    let record = data(
        Schema::new(Type::Struct(fields)).named("com.x.Rec"),
        Value::Struct(vec![Value::Int32(1), Value::Struct(vec![Value::Null])]),
    );
    let strategy = "io.confluent.kafka.serializers.subject.RecordNameStrategy";
    let (converter, store) =
        converter(&[("value.subject.name.strategy", strategy), ("object.additional.properties", "false")]);
    let written = now(converter.to_bytes("t", &record)).unwrap().unwrap();
    assert_eq!(payload(&written), r#"{"z":1,"a":{"n":null}}"#);
    assert_eq!(
        store.last().unwrap(),
        (
            "com.x.Rec".to_owned(),
            concat!(
                r#"{"type":"object","additionalProperties":false,"title":"com.x.Rec","properties":{"z":{"type":"integer","connect.index":0,"connect.type":"int32"},"#,
                r#""a":{"connect.index":1,"oneOf":[{"type":"null"},{"type":"object","additionalProperties":false,"title":"Inner","#,
                r#""properties":{"n":{"connect.index":0,"oneOf":[{"type":"null"},{"type":"number","connect.type":"float64"}]}}}]}}}"#
            )
            .to_owned()
        )
    );
    assert_eq!(now(converter.to_data("t", Some(&written))).unwrap(), record);
}

#[test]
fn schemas_of_other_writers_are_understood() {
    let members = r#"{"type":"object","title":"T","properties":{"b":{"type":"string"},"a":{"type":"integer","default":3}},"required":["b"]}"#;
    let objects = r#"{"oneOf":[{"type":"string"},{"type":"object","properties":{"a":{"type":"integer"}}},{"type":"object","properties":{"b":{"type":"integer"}}}]}"#;
    let all = r#"{"allOf":[{"type":"object","properties":{"a":{"type":"integer"}}},{"type":"object","properties":{"b":{"type":"integer"}}}]}"#;
    let reference =
        r##"{"definitions":{"d":{"type":"string"}},"type":"object","properties":{"a":{"$ref":"#/definitions/d"}}}"##;
    let recursive = r##"{"type":"object","properties":{"next":{"$ref":"#"}}}"##;
    let cases = [
        (r#"{"type":"integer"}"#, "5", Some("int64 5")),
        (r#"{"type":"number"}"#, "5", Some("float64 5.0")),
        (r#"{"type":["string","null"]}"#, "null", Some("string? null")),
        (
            r#"{"type":["string","integer"]}"#,
            "5",
            Some("struct:OneOf Struct{io.confluent.connect.json.OneOf.field.1=5}"),
        ),
        (r#"{"enum":["b","a"]}"#, r#""a""#, Some("string a")),
        (r#"{"type":"string","enum":["b","a"]}"#, r#""a""#, Some("string a")),
        (r#"{"type":"string","minLength":1,"format":"date"}"#, r#""2020-01-01""#, Some("string 2020-01-01")),
        (members, r#"{"b":"x","z":1}"#, Some("struct:T Struct{b=x,a=3}")),
        (objects, r#"{"b":1}"#, Some("struct:OneOf Struct{io.confluent.connect.json.OneOf.field.2=Struct{b=1}}")),
        (all, r#"{"a":1,"b":2}"#, Some("struct Struct{a=1,b=2}")),
        (reference, r#"{"a":"1"}"#, Some("struct Struct{a=1}")),
        (r#"{"type":"array","items":{"type":"integer"}}"#, "[1]", Some("[int64] [1]")),
        (r#"{"type":"array"}"#, "[1]", Some("[string?:AnyJson] [1]")),
        (r#"{"type":"integer"}"#, r#""5""#, None),
        (r#"{"type":"integer"}"#, "5 \n", Some("int64 5")),
        (r#"{"type":"integer"}"#, "12,5", None),
        (r#"{"type":"integer"}"#, "2026-12-22 14:10:33 INFO", None),
        (recursive, r#"{"next":{"next":{}}}"#, Some(r#"struct Struct{next={"next":{}}}"#)),
        (r#"{"patternProperties":{"^n":{"type":"integer"}}}"#, r#"{"a":"x"}"#, Some("{string: string?:AnyJson} {a=x}")),
        (r#"{"enum":[1,2]}"#, "1", Some("string?:AnyJson 1")),
        (r#"{"enum":["a",null]}"#, "null", Some("string? null")),
        ("{}", "1", Some("string?:AnyJson 1")),
        (r#"{"additionalProperties":{"type":"integer"}}"#, r#"{"a":1}"#, Some("{string: int64} {a=1}")),
    ];
    for (schema, json, expected) in cases {
        let (converter, store) = converter(&[("preserve.additional.properties", "false")]);
        store.add("other", SchemaType::Json, schema).unwrap();
        let bytes = [&[0, 0, 0, 0, 1], json.as_bytes()].concat();
        let read = now(converter.to_data("t", Some(&bytes))).map(|data| show(&data));
        assert_eq!(read.ok().as_deref(), expected, "{schema}");
    }
}

#[test]
fn members_that_are_not_required_can_be_optional() {
    let (converter, store) = converter(&[("use.optional.for.nonrequired", "true")]);
    store
        .add(
            "other",
            SchemaType::Json,
            r#"{"type":"object","properties":{"b":{"type":"string"},"a":{"type":"integer"}},"required":["b"]}"#,
        )
        .unwrap();
    let data = now(converter.to_data("t", Some(b"\0\0\0\0\x01{\"b\":\"x\"}"))).unwrap();
    let optional: Vec<_> = data.schema.unwrap().fields().iter().map(|field| field.schema.is_optional).collect();
    assert_eq!((optional, data.value), (vec![false, true], Value::Struct(vec![text("x"), Value::Null])));
}

#[test]
fn a_null_without_a_schema_is_no_data() {
    let (converter, _) = converter(&[]);
    assert_eq!(now(converter.to_bytes("t", &Data::NULL)).unwrap(), None);
    assert_eq!(now(converter.to_data("t", None)).unwrap(), Data::NULL);
    assert!(now(converter.to_bytes("t", &Data { schema: None, value: Value::Int32(5) })).is_err());
}

fn read_with(properties: &[(&str, &str)], schema: &str, json: &str) -> Result<Data, String> {
    let (converter, store) = converter(properties);
    store.add("other", SchemaType::Json, schema).unwrap();
    now(converter.to_data("t", Some(&[&[0, 0, 0, 0, 1], json.as_bytes()].concat()))).map_err(|error| error.message)
}

#[test]
fn a_union_takes_the_branch_that_the_value_is_valid_for() {
    let branch = |k, n| format!(r#"{{"properties":{{"k":{{"const":"{k}"}},"n":{{"type":"{n}"}}}}}}"#);
    let schema = format!(r#"{{"oneOf":[{},{}]}}"#, branch("paid", "integer"), branch("refund", "number"));
    for n in [9.0, 9.75] {
        let read = read_with(&[], &schema, &format!(r#"{{"k":"refund","n":{n}}}"#)).unwrap();
        assert_eq!(
            read.value,
            Value::Struct(vec![Value::Null, Value::Struct(vec![text("refund"), Value::Float64(n)])])
        );
    }
    // Each element takes a thousand validation steps.
    let costly = format!(r#"{{"items":{{"anyOf":[{{"allOf":[{}]}},{{}}]}}}}"#, ["{}"; 1_000].join(","));
    let read = |count| read_with(&[], &costly, &format!("{:?}", vec![1; count]));
    assert!(read(10).is_ok() && read(2_000).unwrap_err().contains("too complex"));
}

#[test]
fn undeclared_properties_and_nulls_can_be_preserved() {
    let schema = r#"{"properties":{"a":{"oneOf":[{"type":"null"},{"type":"string","default":"new"}]}}}"#;
    let json = r#"{"a":null,"b":[1.10]}"#;
    assert!(read_with(&[], schema, json).unwrap_err().contains("does not declare the property b"));
    let lossy = [("preserve.additional.properties", "false"), ("ignore.default.for.nullables", "false")];
    assert_eq!(read_with(&lossy, schema, json).unwrap().value, Value::Struct(vec![text("new")]));
    let exact = [("preserve.additional.properties", "true")];
    let expected = vec![Value::Null, Value::Map(vec![(text("b"), text("[1.10]"))])];
    assert_eq!(read_with(&exact, schema, json).unwrap().value, Value::Struct(expected));
}

#[test]
fn evicted_schemas_are_loaded_again() {
    let (converter, store) = converter(&[("schemas.cache.config", "2")]);
    for id in 1..=5 {
        store.add("other", SchemaType::Json, &format!(r#"{{"type":"integer","title":"T{id}"}}"#)).unwrap();
    }
    for id in (1..=5).chain(1..=5) {
        assert_eq!(
            show(&now(converter.to_data("t", Some(&[0, 0, 0, 0, id, b'7']))).unwrap()),
            format!("int64:T{id} 7")
        );
    }
    assert!(store.requests() > 5);
}
