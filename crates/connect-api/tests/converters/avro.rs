//! `AvroConverter`. The expected schemas and bytes are those of Confluent's converter.

use std::sync::Arc;

use ottla_connect_api::converters::{Role, SchemaTranslator, find};
use ottla_connect_api::data::{Data, Field, Logical, Schema, Type, Value};
use ottla_connect_api::{Converter, MemorySchemaStore};
use ottla_schemas::{Schema as AnySchema, SchemaType};

use super::{config, data, now, show};

fn converter(properties: &[(&str, &str)]) -> (Arc<dyn Converter>, Arc<MemorySchemaStore>) {
    let store = Arc::new(MemorySchemaStore::default());
    let java_defaults = [("ignore.default.for.nullables", "false")];
    let mut properties = [&java_defaults, properties].concat();
    properties.push(("schema.registry.url", "http://registry"));
    let class = find("io.confluent.connect.avro.AvroConverter").unwrap();
    (class.make(&config(&properties), Role::Value, Some(store.clone())).unwrap(), store)
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn text(text: &str) -> Value {
    Value::String(text.to_owned())
}

fn new(kind: Type) -> Arc<Schema> {
    Arc::new(Schema::new(kind))
}

fn fields<const N: usize>(fields: [(&str, Schema); N]) -> Type {
    Type::Struct(fields.map(|(name, schema)| Field { name: name.to_owned(), schema: Arc::new(schema) }).into())
}

fn with_default(mut schema: Schema, default: Value) -> Schema {
    schema.default = Some(default);
    schema
}

const DECIMAL: &str = r#"{"type":"bytes","scale":2,"precision":64,"connect.version":1,"connect.parameters":{"scale":"2"},"connect.name":"org.apache.kafka.connect.data.Decimal","logicalType":"decimal"}"#;

#[test]
fn values_have_the_schema_and_the_bytes_of_confluents_converter() {
    let mut described = Schema::new(Type::Int32).named("N");
    (described.version, described.doc) = (Some(2), Some("d".to_owned()));
    described.parameters.insert("p".to_owned(), "q".to_owned());
    let entry = r#""fields":[{"name":"key","type":"int"},{"name":"value","type":"string"}]"#;
    let pairs = || Schema::new(Type::Map(new(Type::Int32), new(Type::String)));
    let pair = || Value::Map(vec![(Value::Int32(1), text("a"))]);
    let cases = [
        (Schema::new(Type::Int8), Value::Int8(1), r#"{"type":"int","connect.type":"int8"}"#, "02"),
        (Schema::new(Type::Int64), Value::Int64(1), "\"long\"", "02"),
        (Schema::new(Type::Float32), Value::Float32(1.5), "\"float\"", "0000c03f"),
        (Schema::new(Type::Bytes), Value::Bytes(vec![1, 2].into()), "\"bytes\"", "0102"),
        (Schema::new(Type::String).optional(), text("x"), r#"["null","string"]"#, "020278"),
        (
            with_default(Schema::new(Type::Int32), Value::Int32(5)),
            Value::Int32(1),
            r#"{"type":"int","connect.default":5}"#,
            "02",
        ),
        (
            described,
            Value::Int32(1),
            r#"{"type":"int","connect.doc":"d","connect.version":2,"connect.parameters":{"p":"q"},"connect.name":"N"}"#,
            "02",
        ),
        (Logical::Decimal { scale: 2 }.schema(), Value::Bytes(vec![0xfb, 0x1e].into()), DECIMAL, "fb1e"),
        (
            Logical::Timestamp.schema().optional(),
            Value::Int64(5),
            r#"["null",{"type":"long","connect.version":1,"connect.name":"org.apache.kafka.connect.data.Timestamp","logicalType":"timestamp-millis"}]"#,
            "020a",
        ),
        (
            Schema::new(Type::Map(new(Type::String), Arc::new(Schema::new(Type::Int32).optional()))),
            Value::Map(vec![(text("a"), Value::Int32(1))]),
            r#"{"type":"map","values":["null","int"]}"#,
            "020261020200",
        ),
        (
            pairs(),
            pair(),
            &format!(
                r#"{{"type":"array","items":{{"type":"record","name":"MapEntry","namespace":"io.confluent.connect.avro",{entry}}}}}"#
            ),
            "0202026100",
        ),
        (
            pairs().named("com.x.M"),
            pair(),
            &format!(
                r#"{{"type":"array","items":{{"type":"record","name":"M","namespace":"com.x",{entry},"connect.internal.type":"MapEntry"}},"connect.name":"com.x.M"}}"#
            ),
            "0202026100",
        ),
    ];
    for (schema, value, avro, bytes) in cases {
        let (converter, store) = converter(&[]);
        let data = data(schema, value);
        let written = now(converter.to_bytes("t", &data)).unwrap().unwrap();
        assert_eq!(store.last().unwrap(), ("t-value".to_owned(), avro.to_owned()));
        assert_eq!(hex(&written), format!("0000000001{bytes}"), "{avro}");
        assert_eq!(now(converter.to_data("t", Some(&written))).unwrap(), data, "{avro}");
    }
}

#[test]
fn values_without_a_schema_are_anything() {
    let list = Value::Array(vec![Value::Int64(1), text("a")]);
    let cases = [
        (Value::Int32(5), "00000000020a00000000"),
        (list, "0000000000000002040000000000020200000000000000000002026100000000"),
        (
            Value::Map(vec![(text("a"), Value::Boolean(true))]),
            "0000000000000000020200000000000002026100000201000000000000000000",
        ),
    ];
    let (converter, _) = converter(&[]);
    for (value, bytes) in cases {
        let data = Data { schema: None, value };
        let written = now(converter.to_bytes("t", &data)).unwrap().unwrap();
        assert_eq!(hex(&written), format!("0000000001{bytes}"));
        assert_eq!(now(converter.to_data("t", Some(&written))).unwrap(), data);
    }
    assert_eq!(now(converter.to_bytes("t", &Data::NULL)).unwrap(), None);
    assert_eq!(now(converter.to_data("t", None)).unwrap(), Data::NULL);
}

/// A record with nested, repeated and unnamed structs.
fn record() -> Data {
    let inner = || Schema::new(fields([("n", Schema::new(Type::Float64).optional())])).named("com.x.Inner");
    let mut schema = Schema::new(fields([
        ("a", Schema::new(Type::Int32)),
        ("c", with_default(Schema::new(Type::Int64).optional(), Value::Int64(7))),
        ("e", with_default(Schema::new(Type::String), text("x"))),
        ("l", Schema::new(Type::Array(Arc::new(inner())))),
        ("j", inner().optional()),
        ("an", Schema::new(fields([("z", Schema::new(Type::Int32))]))),
        ("an2", Schema::new(fields([("w", Schema::new(Type::Int32))]))),
    ]))
    .named("com.x.Rec");
    (schema.version, schema.doc) = (Some(3), Some("A record".to_owned()));
    let one = |value| Value::Struct(vec![value]);
    let inner = one(Value::Float64(1.5));
    let values = vec![
        Value::Int32(1),
        Value::Null,
        Value::Null,
        Value::Array(vec![inner]),
        Value::Null,
        one(Value::Int32(1)),
        one(Value::Int32(2)),
    ];
    data(schema, Value::Struct(values))
}

#[test]
fn a_record_defines_each_type_once_and_nulls_become_defaults() {
    let (converter, store) = converter(&[]);
    let written = now(converter.to_bytes("t", &record())).unwrap().unwrap();
    assert_eq!(
        store.last().unwrap().1,
        concat!(
            r#"{"type":"record","name":"Rec","namespace":"com.x","fields":[{"name":"a","type":"int"},"#,
            r#"{"name":"c","type":[{"type":"long","connect.default":7},"null"],"default":7},"#,
            r#"{"name":"e","type":{"type":"string","connect.default":"x"},"default":"x"},"#,
            r#"{"name":"l","type":{"type":"array","items":{"type":"record","name":"Inner","#,
            r#""fields":[{"name":"n","type":["null","double"],"default":null}],"connect.name":"com.x.Inner"}}},"#,
            r#"{"name":"j","type":["null","Inner"],"default":null},"#,
            r#"{"name":"an","type":{"type":"record","name":"ConnectDefault","namespace":"io.confluent.connect.avro","fields":[{"name":"z","type":"int"}]}},"#,
            r#"{"name":"an2","type":{"type":"record","name":"ConnectDefault2","namespace":"io.confluent.connect.avro","fields":[{"name":"w","type":"int"}]}}],"#,
            r#""connect.doc":"A record","connect.version":3,"connect.name":"com.x.Rec"}"#,
        )
    );
    assert_eq!(hex(&written), "000000000102000e02780202000000000000f83f00000204");
    let mut expected = record();
    if let Value::Struct(values) = &mut expected.value {
        (values[1], values[2]) = (Value::Int64(7), text("x"));
    }
    assert_eq!(now(converter.to_data("t", Some(&written))).unwrap(), expected);
    let requests = store.requests();
    let record = record();
    for _ in 0..3 {
        now(converter.to_bytes("t", &record)).unwrap();
    }
    assert_eq!(store.requests(), requests);
}

#[test]
fn properties_name_subjects_and_shape_schemas() {
    let strategy = |name| ("value.subject.name.strategy", name);
    let cases = [
        (strategy("io.confluent.kafka.serializers.subject.RecordNameStrategy"), "com.x.Rec"),
        (strategy("io.confluent.kafka.serializers.subject.TopicRecordNameStrategy"), "t-com.x.Rec"),
        (("connect.meta.data", "false"), "t-value"),
    ];
    for (property, subject) in cases {
        let (converter, store) = converter(&[property]);
        now(converter.to_bytes("t", &record())).unwrap();
        assert_eq!(store.last().unwrap().0, subject);
        assert_eq!(store.last().unwrap().1.contains("\"connect."), property.0 != "connect.meta.data");
    }
    let odd = data(
        Schema::new(fields([("1 x-é", Schema::new(Type::Int32))])).named("a-b.c d"),
        Value::Struct(vec![Value::Int32(1)]),
    );
    let (scrubbing, store) = converter(&[("scrub.invalid.names", "true")]);
    now(scrubbing.to_bytes("t", &odd)).unwrap();
    assert_eq!(
        store.last().unwrap().1,
        r#"{"type":"record","name":"c_d","namespace":"a_b","fields":[{"name":"x1_x__C3_A9","type":"int"}],"connect.name":"a-b.c d"}"#
    );
    assert!(now(converter(&[]).0.to_bytes("t", &odd)).is_err());
    assert!(now(converter(&[("auto.register.schemas", "false")]).0.to_bytes("t", &record())).is_err());
}

#[test]
fn the_latest_schema_can_write_the_data() {
    let (converter, store) = converter(&[("auto.register.schemas", "false"), ("use.latest.version", "true")]);
    let latest = r#"{"type":"record","name":"R","fields":[{"name":"new","type":["null","int"],"default":null},{"name":"a","type":["null","long"]}]}"#;
    store.add("t-value", SchemaType::Avro, latest).unwrap();
    let record =
        data(Schema::new(fields([("a", Schema::new(Type::Int32))])).named("R"), Value::Struct(vec![Value::Int32(5)]));
    assert_eq!(hex(&now(converter.to_bytes("t", &record)).unwrap().unwrap()), "000000000100020a");
    let other =
        data(Schema::new(fields([("a", Schema::new(Type::String))])).named("R"), Value::Struct(vec![text("x")]));
    assert!(now(converter.to_bytes("t", &other)).is_err());
}

#[test]
fn schemas_of_other_writers_are_understood() {
    let record =
        r#"{"type":"record","name":"x.R","doc":"rd","fields":[{"name":"a","type":"int","doc":"fd","default":5}]}"#;
    let cases = [
        (r#"["null","int","string"]"#, "0406616263", "struct?:Union Struct{string=abc}"),
        (r#"["string"]"#, "0006616263", "string abc"),
        (r#"{"type":"enum","name":"x.E","symbols":["B","A"]}"#, "02", "string:E A"),
        (r#"{"type":"fixed","name":"x.F","size":2}"#, "0001", "bytes:F AAE="),
        (
            r#"{"type":"fixed","name":"x.F","size":3,"logicalType":"decimal","precision":5,"scale":2}"#,
            "fffb1e",
            "bytes:Decimal -12.50",
        ),
        (r#"{"type":"long","logicalType":"timestamp-micros"}"#, "02", "int64 1"),
        (record, "02", "struct:R Struct{a=1}"),
    ];
    let (converter, store) = converter(&[]);
    for (schema, payload, expected) in cases {
        let id = store.add("other", SchemaType::Avro, schema).unwrap();
        let payload = (0..payload.len()).step_by(2).map(|i| u8::from_str_radix(&payload[i..i + 2], 16).unwrap());
        let bytes: Vec<u8> = std::iter::once(0).chain(id.to_be_bytes()).chain(payload).collect();
        let data = now(converter.to_data("t", Some(&bytes))).unwrap();
        assert_eq!(show(&data), expected, "{schema}");
    }
    let schema = now(converter.to_data("t", Some(&[0, 0, 0, 0, 7, 2]))).unwrap().schema.unwrap();
    let parameters: Vec<_> = schema.parameters.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
    assert_eq!(
        parameters,
        [("io.confluent.connect.avro.field.doc.a", "fd"), ("io.confluent.connect.avro.record.doc", "rd")]
    );
    assert_eq!(schema.fields()[0].schema.default, Some(Value::Int32(5)));
}

#[test]
fn hostile_data_and_schemas_are_refused() {
    let (converter, store) = converter(&[]);
    let recursive = r#"{"type":"record","name":"Node","fields":[{"name":"next","type":["null","Node"]}]}"#;
    let mut wide = "\"int\"".to_owned();
    for i in 0..40 {
        wide = format!(
            r#"{{"type":"record","name":"R{i}","fields":[{{"name":"a","type":{wide}}},{{"name":"b","type":"{}"}}]}}"#,
            if i == 0 { "int".to_owned() } else { format!("R{}", i - 1) }
        );
    }
    for schema in [recursive, &wide, "\"null\""] {
        let id = store.add("other", SchemaType::Avro, schema).unwrap();
        let bytes: Vec<u8> = std::iter::once(0).chain(id.to_be_bytes()).chain([0; 9]).collect();
        assert!(now(converter.to_data("t", Some(&bytes))).is_err());
    }
    for bytes in [&[][..], &[0, 0, 0, 0], &[1, 0, 0, 0, 1, 0], &[0, 0, 0, 0, 99, 0]] {
        assert!(now(converter.to_data("t", Some(bytes))).is_err());
    }
}

#[test]
fn an_enum_stays_one_with_enhanced_support() {
    let (converter, store) = converter(&[("enhanced.avro.schema.support", "true")]);
    let text = r#"{"type":"enum","name":"E","namespace":"x","symbols":["A","B"]}"#;
    store.add("other", SchemaType::Avro, text).unwrap();
    let data = now(converter.to_data("t", Some(&[0, 0, 0, 0, 1, 2]))).unwrap();
    assert_eq!(show(&data), "string:E B");
    let written = now(converter.to_bytes("t", &data)).unwrap().unwrap();
    assert_eq!(written.last(), Some(&2));
    assert!(store.last().unwrap().1.starts_with(text.trim_end_matches('}')));
}

#[test]
fn data_is_written_with_the_schema_that_the_configuration_names() {
    let (converter, store) = converter(&[("auto.register.schemas", "false"), ("use.schema.id", "7")]);
    let record =
        |kind| data(Schema::new(fields([("a", Schema::new(kind))])).named("R"), Value::Struct(vec![Value::Int32(5)]));
    let missing = now(converter.to_bytes("t", &record(Type::Int32))).unwrap_err();
    assert_eq!(missing.to_string(), "the schema registry has no schema 7");
    let registered =
        r#"{"type":"record","name":"R","fields":[{"name":"b","type":"int","default":1},{"name":"a","type":"long"}]}"#;
    store.add_with_id("other", 7, SchemaType::Avro, registered, Vec::new()).unwrap();
    assert_eq!(hex(&now(converter.to_bytes("t", &record(Type::Int32))).unwrap().unwrap()), "0000000007020a");
    let unfit = now(converter.to_bytes("t", &record(Type::String))).unwrap_err();
    assert_eq!(unfit.to_string(), "the registered schema 7 cannot read the data");
}

#[test]
fn schemas_are_translated_without_data() {
    for (language, text) in [
        (SchemaType::Avro, r#"{"type":"record","name":"R","fields":[{"name":"a","type":"int"}],"connect.name":"R"}"#),
        (
            SchemaType::Json,
            r#"{"type":"object","title":"R","properties":{"a":{"type":"integer","connect.index":0,"connect.type":"int32"}}}"#,
        ),
    ] {
        let translator = SchemaTranslator::new(language, &config(&[])).unwrap();
        let schema = translator.to_connect(&AnySchema::parse(language, text, &[]).unwrap(), None).unwrap();
        assert_eq!(schema, Schema::new(fields([("a", Schema::new(Type::Int32))])).named("R"));
        assert_eq!(translator.from_connect(&schema).unwrap().canonical(), text);
    }
    let translator = SchemaTranslator::new(SchemaType::Protobuf, &config(&[])).unwrap();
    let text = "syntax = \"proto3\"; message A { int32 a = 1; } message B { string b = 1; }";
    let schema = AnySchema::parse(SchemaType::Protobuf, text, &[]).unwrap();
    assert_eq!(translator.to_connect(&schema, None).unwrap().fields()[0].name, "a");
    assert_eq!(translator.to_connect(&schema, Some("B")).unwrap().fields()[0].name, "b");
    assert!(translator.to_connect(&schema, Some("C")).is_err());
}

/// Unlike Confluent's converter, this one avoids attributes that Avro libraries reject.
#[test]
fn decimals_beyond_the_scales_of_avro_have_valid_schemas() {
    for (scale, attributes) in [(-2, r#""bytes","connect."#), (5, r#""scale":5,"precision":5"#)] {
        let (converter, store) = converter(&[]);
        let mut schema = Logical::Decimal { scale }.schema();
        schema.parameters.insert("connect.decimal.precision".to_owned(), "3".to_owned());
        let data = data(schema, Value::Bytes(vec![7].into()));
        let written = now(converter.to_bytes("t", &data)).unwrap().unwrap();
        let (_, text) = store.last().unwrap();
        assert!(text.contains(attributes) && text.contains("logicalType") == (scale > 0), "{text}");
        assert_eq!(now(converter.to_data("t", Some(&written))).unwrap(), data);
    }
}

#[test]
fn a_decimal_keeps_its_value_if_the_registered_scale_differs() {
    let decimal = r#""logicalType":"decimal","precision":4,"scale":2,"connect.parameters":{"scale":"1"}"#;
    let bytes = format!(r#"{{"type":"bytes",{decimal}}}"#);
    for latest in
        [format!(r#"["null",{bytes}]"#), bytes, format!(r#"{{"type":"fixed","name":"F","size":3,{decimal}}}"#)]
    {
        let (converter, store) = converter(&[
            ("auto.register.schemas", "false"),
            ("use.latest.version", "true"),
            ("latest.compatibility.strict", "false"),
        ]);
        store.add("t-value", SchemaType::Avro, &latest).unwrap();
        let write = |scale, unscaled: u8| {
            now(converter
                .to_bytes("t", &data(Logical::Decimal { scale }.schema(), Value::Bytes(vec![unscaled].into()))))
        };
        for (scale, unscaled, expected) in [(1, 15, " 1.50"), (1, 0xff, " -0.10"), (2, 15, " 0.15"), (3, 120, " 0.12")]
        {
            let written = write(scale, unscaled).unwrap();
            let read = show(&now(converter.to_data("t", written.as_deref())).unwrap());
            assert!(read.ends_with(expected), "{latest}: {read}");
        }
        for scale in [0, 3] {
            assert!(write(scale, 125).unwrap_err().message.contains("whose scale is 2"));
        }
    }
}

#[test]
fn a_scale_that_only_connect_parameters_have_applies_to_writers_and_readers() {
    for kind in
        [r#""logicalType":"decimal","precision":4"#, r#""connect.name":"org.apache.kafka.connect.data.Decimal""#]
    {
        let (converter, store) = converter(&[("auto.register.schemas", "false"), ("use.latest.version", "true")]);
        let latest = format!(r#"{{"type":"bytes",{kind},"connect.parameters":{{"scale":"2"}}}}"#);
        store.add("t-value", SchemaType::Avro, &latest).unwrap();
        for (scale, expected) in [(1, " 10.00"), (2, " 1.00")] {
            let number = data(Logical::Decimal { scale }.schema(), Value::Bytes(vec![100].into()));
            let written = now(converter.to_bytes("t", &number)).unwrap();
            let read = show(&now(converter.to_data("t", written.as_deref())).unwrap());
            assert!(read.ends_with(expected), "{latest}: {read}");
        }
    }
}
