//! `JsonConverter`.

use std::sync::Arc;

use ottla_connect_api::config::Config;
use ottla_connect_api::converters::JsonConverter;
use ottla_connect_api::data::{Data, Decimal, Field, Logical, Schema, Type, Value};

use super::{converter, data, now, read, written};

fn text(text: &str) -> Value {
    Value::String(text.to_owned())
}

/// A record with a field of most types.
fn record() -> Data {
    let inner = Schema::new(Type::Struct(vec![Field {
        name: "n".to_owned(),
        schema: Arc::new(Schema::new(Type::Float64).optional()),
    }]));
    let mut defaulted = Schema::new(Type::Int64).optional();
    defaulted.default = Some(Value::Int64(7));
    let new = |kind| Arc::new(Schema::new(kind));
    let fields = [
        ("a", Schema::new(Type::Int32), Value::Int32(1)),
        ("b", Schema::new(Type::String).optional(), Value::Null),
        ("c", defaulted, Value::Null),
        (
            "d",
            Logical::Decimal { scale: 2 }.schema(),
            Value::Bytes(Decimal::parse("-12.50").unwrap().to_bytes().into()),
        ),
        ("t", Logical::Timestamp.schema(), Value::Int64(1_700_000_000_123)),
        ("x", Schema::new(Type::Bytes), Value::Bytes(vec![0, 1, 255].into())),
        ("l", Schema::new(Type::Array(new(Type::Int8))), Value::Array(vec![Value::Int8(1), Value::Int8(-2)])),
        (
            "m",
            Schema::new(Type::Map(new(Type::String), new(Type::Boolean))),
            Value::Map(vec![(text("y"), Value::Boolean(true))]),
        ),
        (
            "k",
            Schema::new(Type::Map(new(Type::Int32), Arc::new(Schema::new(Type::String).optional()))),
            Value::Map(vec![(Value::Int32(1), text("one")), (Value::Int32(2), Value::Null)]),
        ),
        ("i", inner.named("Inner"), Value::Struct(vec![Value::Float64(1e21)])),
    ];
    let (fields, values): (Vec<_>, Vec<_>) = fields
        .map(|(name, schema, value)| (Field { name: name.to_owned(), schema: Arc::new(schema) }, value))
        .into_iter()
        .unzip();
    let mut schema = Schema::new(Type::Struct(fields)).named("com.x.Rec");
    (schema.version, schema.doc) = (Some(3), Some("A record".to_owned()));
    data(schema, Value::Struct(values))
}

const SCHEMA: &str = concat!(
    r#"{"type":"struct","fields":[{"type":"int32","optional":false,"field":"a"},{"type":"string","optional":true,"field":"b"},"#,
    r#"{"type":"int64","optional":true,"default":7,"field":"c"},{"type":"bytes","optional":false,"#,
    r#""name":"org.apache.kafka.connect.data.Decimal","version":1,"parameters":{"scale":"2"},"field":"d"},"#,
    r#"{"type":"int64","optional":false,"name":"org.apache.kafka.connect.data.Timestamp","version":1,"field":"t"},"#,
    r#"{"type":"bytes","optional":false,"field":"x"},"#,
    r#"{"type":"array","items":{"type":"int8","optional":false},"optional":false,"field":"l"},"#,
    r#"{"type":"map","keys":{"type":"string","optional":false},"values":{"type":"boolean","optional":false},"optional":false,"field":"m"},"#,
    r#"{"type":"map","keys":{"type":"int32","optional":false},"values":{"type":"string","optional":true},"optional":false,"field":"k"},"#,
    r#"{"type":"struct","fields":[{"type":"double","optional":true,"field":"n"}],"optional":false,"name":"Inner","field":"i"}],"#,
    r#""optional":false,"name":"com.x.Rec","version":3,"doc":"A record"}"#,
);
const PAYLOAD: &str = concat!(
    r#"{"a":1,"b":null,"c":null,"d":"+x4=","t":1700000000123,"x":"AAH/","l":[1,-2],"m":{"y":true},"#,
    r#""k":[[1,"one"],[2,null]],"i":{"n":1.0E21}}"#,
);

#[test]
fn a_record_has_kafkas_envelope_and_leads_back_to_the_record() {
    let json = converter("org.apache.kafka.connect.json.JsonConverter", &[]);
    let expected = format!(r#"{{"schema":{SCHEMA},"payload":{PAYLOAD}}}"#);
    for _ in 0..2 {
        assert_eq!(written(&*json, &record()).unwrap(), expected);
        assert_eq!(now(json.to_data("t", Some(expected.as_bytes()))).unwrap(), record());
    }
}

#[test]
fn properties_change_what_is_written() {
    let written = |name, value| written(&*converter("Json", &[(name, value)]), &record()).unwrap();
    assert_eq!(written("schemas.enable", "false"), PAYLOAD);
    assert!(written("replace.null.with.default", "true").contains(r#""b":null,"c":7,"#));
    assert!(written("decimal.format", "numeric").contains(r#""d":-12.50,"#));
}

#[test]
fn decimals_as_strings_keep_their_digits() {
    let json = converter("Json", &[("schemas.enable", "false"), ("decimal.format", "STRING")]);
    assert!(written(&*json, &record()).unwrap().contains(r#""d":"-12.50","#));
}

#[test]
fn texts_and_numbers_are_written_as_kafka_does() {
    let cases = [
        (text("a\"\\/\n\t\u{1}\u{7f}€\u{2028}😀<>&'"), "\"a\\\"\\\\/\\n\\t\\u0001\u{7f}€\u{2028}\\uD83D\\uDE00<>&'\""),
        (Value::Float64(f64::NAN), "\"NaN\""),
        (Value::Float64(1e7), "1.0E7"),
        (Value::Float32(0.1), "0.1"),
        (Value::Bytes(vec![1, 2, 3].into()), "\"AQID\""),
        (Value::Map(vec![(text("a"), Value::Int64(1)), (Value::Int32(2), text("b"))]), r#"[["a",1],[2,"b"]]"#),
        (Value::Map(Vec::new()), "{}"),
        (Value::Null, "-"),
    ];
    let json = converter("JsonConverter", &[("schemas.enable", "false")]);
    for (value, expected) in cases {
        assert_eq!(written(&*json, &Data { schema: None, value }).unwrap(), expected);
    }
    assert_eq!(written(&*json, &data(Schema::new(Type::String).optional(), Value::Null)).unwrap(), "null");
    assert!(written(&*json, &data(Schema::new(Type::String), Value::Null)).is_err());
    assert!(written(&*json, &data(Schema::new(Type::Int32), text("x"))).is_err());
}

#[test]
fn json_without_a_schema_is_read_as_kafka_does() {
    let cases = [
        ("", Some("null")),
        ("  ", Some("null")),
        ("null", Some("null")),
        ("1", Some("int64 1")),
        ("1.0", Some("float64 1.0")),
        ("1e3", Some("float64 1000.0")),
        ("007", Some("int64 7")),
        ("[1,\"a\",null]", Some("[int64 1, string a, null]")),
        ("{\"a\":{\"b\":[]}}", Some("{string a: {string b: []}}")),
        ("{\"a\":1,\"a\":2}", Some("{string a: int64 2}")),
        ("\"\\ud83d\\ude00 \\ud83d \\u00e9\"", Some("string 😀 ? é")),
        ("\u{feff}1", Some("int64 1")),
        ("{a:1}", None),
        ("[1,]", None),
        ("NaN", None),
        ("// c\n1", None),
        ("\"a\nb\"", None),
        ("1.", None),
        ("+1", None),
        (".5", None),
    ];
    let json = converter("Json", &[("schemas.enable", "false")]);
    for (text, expected) in cases {
        assert_eq!(read(&*json, text).ok().as_deref(), expected, "{text}");
    }
    assert!(read(&*json, &"[".repeat(100_000)).is_err());
}

/// Texts that begin with a value, and have more than white space after it.
const MORE_THAN_A_VALUE: [&str; 13] = [
    "2026-12-22 14:10:33 INFO",
    "2026 12",
    "12,5",
    "12.5.1",
    "1\0",
    "true,1",
    "null x",
    "nullx",
    "\"a\",\"b\"",
    "[1]2",
    "{\"a\":1}}",
    "{\"a\":1}\n{\"a\":2}",
    "{\"a\":1} x",
];

/// Kafka reads a value from most of these, and forgets the rest.
#[test]
fn a_text_that_only_begins_with_a_value_is_an_error() {
    let schemaless = converter("Json", &[("schemas.enable", "false")]);
    let configured = converter("Json", &[("schema.content", r#"{"type":"int32"}"#)]);
    let with_schemas = converter("Json", &[]);
    for text in MORE_THAN_A_VALUE {
        assert!(read(&*schemaless, text).is_err(), "{text}");
        assert!(read(&*configured, text).is_err(), "{text}");
        let payload = format!(r#"{{"schema":null,"payload":{text}}}"#);
        assert!(read(&*with_schemas, &payload).is_err(), "{payload}");
    }
    assert_eq!(read(&*schemaless, " 12.5 \t\r\n").unwrap(), "float64 12.5");
    assert_eq!(read(&*configured, " 12 \t\r\n").unwrap(), "int32 12");
    let envelope = r#"{"schema":null,"payload":12}"#;
    assert_eq!(read(&*with_schemas, &format!(" {envelope} \r\n")).unwrap(), "int64 12");
    for rest in [envelope, "}", "x"] {
        assert!(read(&*with_schemas, &format!("{envelope}{rest}")).is_err(), "{rest}");
    }
}

#[test]
fn json_with_a_schema_is_read_as_kafka_does() {
    let decimal = r#"{"type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}}"#;
    let strings = r#"{"type":"map","keys":{"type":"string"},"values":{"type":"string"}}"#;
    let cases = [
        ("null", "1", Some("int64 1")),
        (r#"{"type":"int32"}"#, "5", Some("int32 5")),
        (r#"{"type":"float"}"#, "1", Some("float32 1.0")),
        (r#"{"type":"double"}"#, "1e400", Some("float64 Infinity")),
        (r#"{"type":"bytes"}"#, "\"AAH/\"", Some("bytes AAH/")),
        (r#"{"type":"bytes"}"#, "\"A*\"", None),
        (r#"{"type":"int32","optional":true}"#, "null", Some("int32? null")),
        (r#"{"type":"int32"}"#, "null", None),
        (r#"{"type":"int32","default":4}"#, "null", Some("int32 4")),
        (r#"{"type":"int32","default":null}"#, "1", None),
        (decimal, "\"BOI=\"", Some("bytes:Decimal 12.50")),
        (decimal, "12.5", Some("bytes:Decimal 12.50")),
        (decimal, "12.505", None),
        (r#"{"type":"int32","name":"org.apache.kafka.connect.data.Date"}"#, "\"3\"", None),
        (strings, r#"{"a":"b"}"#, Some("{string: string} {a=b}")),
        (strings, "[]", None),
        (
            r#"{"type":"map","keys":{"type":"int32"},"values":{"type":"string"}}"#,
            r#"[[1,"a"]]"#,
            Some("{int32: string} {1=a}"),
        ),
        (
            r#"{"type":"struct","name":"R","fields":[{"field":"a","type":"int32"}]}"#,
            r#"{"z":5,"a":1}"#,
            Some("struct:R Struct{a=1}"),
        ),
        (r#"{"type":"struct","fields":[{"field":"a","type":"string"}]}"#, "{}", None),
        (r#"{"type":"what"}"#, "1", None),
        ("{}", "1", None),
        (r#"{"type":"array"}"#, "1", None),
        (r#"{"type":"int32","optional":"true","version":"1","name":5}"#, "1", Some("int32 1")),
        (r#"{"type":"int32","parameters":{"a":1}}"#, "1", None),
    ];
    let json = converter("Json", &[]);
    for (schema, payload, expected) in cases {
        let text = format!(r#"{{"schema":{schema},"payload":{payload}}}"#);
        assert_eq!(read(&*json, &text).ok().as_deref(), expected, "{text}");
    }
    for text in [
        "",
        "1",
        r#"{"schema":null,"payload":1,"x":1}"#,
        r#"{"schema":null,"payload":}"#,
        r#"{"schema":null,"payload":1 x}"#,
    ] {
        assert!(read(&*json, text).is_err(), "{text}");
    }
}

#[test]
fn only_a_change_event_without_a_schema_has_a_header_by_which_its_row_can_be_read() {
    let field = |name: &str, schema: &Schema| Field { name: name.to_owned(), schema: Arc::new(schema.clone()) };
    let (plain, string) = (record(), Schema::new(Type::String));
    let (row, source) =
        (Schema::clone(plain.schema.as_ref().unwrap()), Type::Struct(vec![field("connector", &string)]));
    let fields = vec![
        field("before", &row.clone().optional()),
        field("after", &row),
        field("source", &Schema::new(source).optional()),
        field("op", &string),
    ];
    let values = vec![Value::Null, plain.value.clone(), Value::Null, text("c")];
    let event = data(Schema::new(Type::Struct(fields)), Value::Struct(values));
    let properties = [("schemas.enable", "false"), ("row.schema.header", "true")];
    let (writer, reader) = (converter("Json", &properties), JsonConverter::new(&Config::default()).unwrap());
    let (header, bytes) = (writer.schema_header(&event).unwrap().unwrap(), writer.bytes_now(&event).unwrap().unwrap());
    let read = reader.read_described(header.as_bytes(), bytes.as_deref().unwrap()).unwrap();
    assert_eq!(read.value, Value::Struct(vec![plain.value.clone(), text("c")]));
    assert_eq!(writer.schema_header(&plain).unwrap(), None);
    for one in properties {
        assert_eq!(converter("Json", &[one]).schema_header(&event).unwrap(), None);
    }
    assert_eq!(converter("Json", &properties[..1]).bytes_now(&event).unwrap().unwrap(), bytes);
}

#[test]
fn a_cached_schema_changes_neither_values_nor_errors() {
    let schema =
        r#"{"type":"struct","fields":[{"field":"a","type":"int32"},{"field":"payload","type":"int32","default":0}]}"#;
    let (cached, uncached) = (converter("Json", &[]), converter("Json", &[("schemas.cache.size", "0")]));
    let cases = [
        (r#"{"a":1}"#, Some("struct Struct{a=1,payload=0}")),
        (r#" {"a":1,"z":0,"a":2} "#, Some("struct Struct{a=2,payload=0}")),
        (r#"{"a":1,"payload":2}"#, Some("struct Struct{a=1,payload=2}")),
        (r#"{"a":1},"payload":{"a":3}"#, Some("struct Struct{a=3,payload=0}")),
        (r#"{"a":1},"x":1"#, None),
        (r#"{"a":"1"}"#, None),
        (r#" {"a":1,}"#, None),
        (r#"{"a":1}}"#, None),
        ("", None),
    ];
    for (payload, expected) in cases {
        let text = format!(r#"{{"schema":{schema},"payload":{payload}}}"#);
        let found = read(&*cached, &text);
        assert_eq!(found.as_deref().ok(), expected, "{text}");
        assert_eq!(found, read(&*uncached, &text), "{text}");
    }
}

/// Kafka makes 0, false, a null or the lowest bits of such values.
#[test]
fn a_payload_of_another_type_than_its_schema_is_an_error() {
    let json = converter("Json", &[]);
    let cases = [
        ("int32", "\"5\""),
        ("int32", "5.7"),
        ("int8", "300"),
        ("int64", "true"),
        ("string", "5"),
        ("boolean", "\"true\""),
    ];
    for (kind, payload) in cases {
        let text = format!(r#"{{"schema":{{"type":"{kind}"}},"payload":{payload}}}"#);
        assert!(read(&*json, &text).is_err(), "{text}");
    }
}

#[test]
fn a_configured_schema_replaces_the_envelope_when_reading() {
    let schema = r#"{"type":"struct","fields":[{"field":"a","type":"int32"}]}"#;
    let json = converter("Json", &[("schema.content", schema)]);
    assert_eq!(read(&*json, r#"{"a":1}"#).unwrap(), "struct Struct{a=1}");
    assert!(read(&*json, "").is_err());
    let number = data(Schema::new(Type::Int32), Value::Int32(5));
    assert_eq!(written(&*json, &number).unwrap(), r#"{"schema":{"type":"int32","optional":false},"payload":5}"#);
}

#[test]
fn empty_objects_do_not_fill_a_wide_struct_without_end() {
    let fields: Vec<String> = (0..100)
        .map(|field| {
            format!(r#"{{"field":"f{field}","type":"string","optional":true,"default":"{}"}}"#, "x".repeat(1_000))
        })
        .collect();
    let schema = format!(r#"{{"type":"array","items":{{"type":"struct","fields":[{}]}}}}"#, fields.join(","));
    let objects = |count: usize| {
        let text = format!(r#"{{"schema":{schema},"payload":[{}]}}"#, vec!["{}"; count].join(","));
        read(&*converter("org.apache.kafka.connect.json.JsonConverter", &[]), &text).map(drop)
    };
    assert_eq!(objects(10), Ok(()));
    assert!(objects(300_000).unwrap_err().message.contains("filling in the missing fields"));
}

#[test]
fn the_defaults_of_a_schema_have_one_limit() {
    let items =
        format!(r#"{{"type":"struct","fields":[{{"field":"s","type":"string","default":"{}"}}]}}"#, "x".repeat(20_000));
    let array = format!(r#""type":"array","items":{items},"default":[{}]"#, vec!["{}"; 2_000].join(","));
    let nested = |levels: usize| {
        let wrap = |inner: String, _| format!(r#""type":"struct","default":{{}},"fields":[{{"field":"f",{inner}}}]"#);
        let text = format!(r#"{{"schema":{{{}}},"payload":null}}"#, (0..levels).fold(array.clone(), wrap));
        now(converter("org.apache.kafka.connect.json.JsonConverter", &[]).to_data("t", Some(text.as_bytes()))).map(drop)
    };
    assert_eq!(nested(1), Ok(()));
    assert!(nested(10).unwrap_err().message.contains("filling in the missing fields"));
}
