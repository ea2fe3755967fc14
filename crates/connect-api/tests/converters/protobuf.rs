//! `ProtobufConverter`. The expected schemas, bytes and values are those of Confluent's converter.

use std::sync::Arc;

use ottla_connect_api::converters::{ProtobufCodec, Role, find};
use ottla_connect_api::data::{Data, Decimal, Field, Logical, Schema, Type, Value};
use ottla_connect_api::{Converter, MemorySchemaStore};
use ottla_schemas::SchemaType;

use super::{config, data, now, show};

fn converter(properties: &[(&str, &str)]) -> (Arc<dyn Converter>, Arc<MemorySchemaStore>) {
    let store = Arc::new(MemorySchemaStore::default());
    let java_defaults = [("ignore.default.for.nullables", "false"), ("optional.for.nullables", "false")];
    let mut properties = [&java_defaults, properties].concat();
    properties.push(("schema.registry.url", "http://registry"));
    let class = find("io.confluent.connect.protobuf.ProtobufConverter").unwrap();
    (class.make(&config(&properties), Role::Value, Some(store.clone())).unwrap(), store)
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn bytes(hex: &str) -> Vec<u8> {
    (0..hex.len()).step_by(2).map(|i| u8::from_str_radix(&hex[i..i + 2], 16).unwrap()).collect()
}

fn text(text: &str) -> Value {
    Value::String(text.to_owned())
}

fn new(kind: Type) -> Arc<Schema> {
    Arc::new(Schema::new(kind))
}

fn fields<const N: usize>(fields: [(&str, Schema); N]) -> Schema {
    let fields = fields.map(|(name, schema)| Field { name: name.to_owned(), schema: Arc::new(schema) });
    Schema::new(Type::Struct(fields.into()))
}

/// A record with a field of most types.
fn record() -> Data {
    let inner = || fields([("n", Schema::new(Type::Float64).optional())]).named("com.x.Inner");
    let mut defaulted = Schema::new(Type::Int64).optional();
    defaulted.default = Some(Value::Int64(7));
    let schema = fields([
        ("a", Schema::new(Type::Int32)),
        ("b", Schema::new(Type::String).optional()),
        ("c", defaulted),
        ("i8", Schema::new(Type::Int8)),
        ("l", Schema::new(Type::Array(Arc::new(inner())))),
        ("i", inner()),
        ("m", Schema::new(Type::Map(new(Type::String), new(Type::Int32)))),
        ("m2", Schema::new(Type::Map(new(Type::Int32), Arc::new(inner()))).named("Named")),
        ("y", Schema::new(Type::Bytes)),
        ("f", Schema::new(Type::Float32)),
        ("ok", Schema::new(Type::Boolean)),
        ("li", Schema::new(Type::Array(new(Type::Int32)))),
    ]);
    let one = |number| Value::Struct(vec![Value::Float64(number)]);
    let values = vec![
        Value::Int32(1),
        Value::Null,
        Value::Null,
        Value::Int8(2),
        Value::Array(vec![one(1.5)]),
        Value::Struct(vec![Value::Null]),
        Value::Map(vec![(text("k"), Value::Int32(5))]),
        Value::Map(vec![(Value::Int32(1), one(2.0))]),
        Value::Bytes(vec![1].into()),
        Value::Float32(1.5),
        Value::Boolean(true),
        Value::Array(vec![Value::Int32(1), Value::Int32(2)]),
    ];
    data(schema.named("com.x.Rec"), Value::Struct(values))
}

const RECORD: &str = r#"syntax = "proto3";
package com.x;

message Rec {
  int32 a = 1;
  string b = 2;
  int64 c = 3;
  int32 i8 = 4 [(confluent.field_meta) = {
    params: [
      {
        key: "connect.type",
        value: "int8"
      }
    ]
  }];
  repeated Inner l = 5;
  Inner i = 6;
  repeated ConnectDefault1Entry m = 7;
  repeated NamedEntry m2 = 8;
  bytes y = 9;
  float f = 10;
  bool ok = 11;
  repeated int32 li = 12;

  message Inner {
    double n = 1;
  }
  message ConnectDefault1Entry {
    string key = 1;
    int32 value = 2;
  }
  message NamedEntry {
    int32 key = 1;
    Inner value = 2;
  
    message Inner {
      double n = 1;
    }
  }
}
"#;

#[test]
fn a_record_has_the_schema_and_the_bytes_of_confluents_converter() {
    let (plain, store) = converter(&[]);
    let written = now(plain.to_bytes("t", &record())).unwrap().unwrap();
    assert_eq!(store.last().unwrap(), ("t-value".to_owned(), RECORD.to_owned()));
    let expected = "0000000001000801180720022a0909000000000000f83f32003a050a016b1005420d080112090900000000000000404a0101550000c03f580162020102";
    assert_eq!(hex(&written), expected);
    assert_eq!(
        show(&now(plain.to_data("t", Some(&written))).unwrap()),
        "struct:Rec Struct{a=1,b=,c=7,i8=2,l=[Struct{n=1.5}],i=Struct{n=0.0},m={k=5},m2={1=Struct{n=2.0}},y=AQ==,f=1.5,ok=true,li=[1, 2]}"
    );

    let (labelled, store) = converter(&[("optional.for.nullables", "true")]);
    let written = now(labelled.to_bytes("t", &record())).unwrap().unwrap();
    assert_eq!(hex(&written), expected);
    assert!(store.last().unwrap().1.contains("  optional string b = 2;\n  optional int64 c = 3;\n"));
    let back = now(labelled.to_data("t", Some(&written))).unwrap();
    assert_eq!(
        show(&back),
        "struct:Rec Struct{a=1,c=7,i8=2,l=[Struct{n=1.5}],i=Struct{},m={k=5},m2={1=Struct{n=2.0}},y=AQ==,f=1.5,ok=true,li=[1, 2]}"
    );

    let (wrapped, store) = converter(&[("wrapper.for.nullables", "true")]);
    let written = now(wrapped.to_bytes("t", &record())).unwrap().unwrap();
    assert_eq!(
        hex(&written),
        "00000000010008011a02080720022a0b0a0909000000000000f83f32003a050a016b1005420f0801120b0a090900000000000000404a0101550000c03f580162020102"
    );
    assert!(store.last().unwrap().1.contains("  google.protobuf.StringValue b = 2;\n"));
    assert_eq!(show(&now(wrapped.to_data("t", Some(&written))).unwrap()), show(&back));
}

#[test]
fn single_values_are_in_googles_messages() {
    let cases =
        [(Schema::new(Type::Int32), Value::Int32(1), "02080801"), (Schema::new(Type::String), text("x"), "020e0a0178")];
    for (schema, value, expected) in cases {
        let (converter, store) = converter(&[]);
        let data = data(schema, value);
        let written = now(converter.to_bytes("t", &data)).unwrap().unwrap();
        assert_eq!(hex(&written), format!("0000000001{expected}"));
        assert!(
            store
                .last()
                .unwrap()
                .1
                .starts_with("syntax = \"proto3\";\npackage google.protobuf;\n\noption java_package")
        );
        assert_eq!(now(converter.to_data("t", Some(&written))).unwrap(), data);
    }
    let (converter, _) = converter(&[]);
    assert_eq!(now(converter.to_bytes("t", &data(Schema::new(Type::String).optional(), Value::Null))).unwrap(), None);
    assert!(
        now(converter.to_bytes("t", &data(Schema::new(Type::Array(new(Type::Int32))), Value::Array(Vec::new()))))
            .is_err()
    );
    assert!(now(converter.to_bytes("t", &Data { schema: None, value: Value::Int32(5) })).is_err());
}

#[test]
fn logical_types_are_messages() {
    let schema = fields([
        ("d", Logical::Decimal { scale: 2 }.schema()),
        ("t", Logical::Timestamp.schema()),
        ("dt", Logical::Date.schema()),
        ("tm", Logical::Time.schema()),
    ]);
    let decimal = Value::Bytes(Decimal::parse("-12.50").unwrap().to_bytes().into());
    let values =
        Value::Struct(vec![decimal, Value::Int64(1_700_000_000_123), Value::Int32(1), Value::Int32(3_723_004)]);
    let (converter, store) = converter(&[]);
    let written = now(converter.to_bytes("t", &data(schema.named("L"), values.clone()))).unwrap().unwrap();
    assert_eq!(
        hex(&written),
        "0000000001000a080a02fb1e10041802120b0880e2cfaa0610c0a9d33a1a0708b20f10011802220b080110021803208092f401"
    );
    assert!(
        store
            .last()
            .unwrap()
            .1
            .contains("import \"confluent/type/decimal.proto\";\nimport \"google/protobuf/timestamp.proto\";\n")
    );
    assert_eq!(now(converter.to_data("t", Some(&written))).unwrap().value, values);
}

#[test]
fn schemas_of_other_writers_are_understood() {
    let message = concat!(
        "syntax = \"proto3\"; package p; message M { int32 a = 1; string b = 2; E e = 3; repeated int32 l = 4; map<string,int32> m = 5; ",
        "N n = 6; oneof o { string s = 7; int32 i = 8; } optional int32 q = 9; uint32 u = 10; sint64 z = 11; ",
        "message N { bytes y = 1; } enum E { X = 0; Y = 5; } }"
    );
    let wrappers = concat!(
        "syntax = \"proto3\"; import \"google/protobuf/wrappers.proto\"; import \"google/protobuf/timestamp.proto\"; ",
        "message W { google.protobuf.StringValue s = 1; google.protobuf.Timestamp t = 2; google.protobuf.Int32Value i = 3; }"
    );
    let known = concat!(
        "syntax = \"proto3\"; import \"google/protobuf/duration.proto\"; import \"google/type/money.proto\"; ",
        "message K { google.protobuf.Duration took = 1; google.type.Money price = 2; }"
    );
    let proto2 = "syntax = \"proto2\"; message W { required int32 a = 1; optional int32 b = 2 [default = 5]; repeated string c = 3; }";
    let full = "0008011201621805220201022a050a016b100732030a0101400350075803";
    let cases = [
        (
            message,
            full,
            &[][..],
            "struct:M Struct{o_0=Struct{i=3},a=1,b=b,e=Y,l=[1, 2],m={k=7},n=Struct{y=AQ==},u=7,z=-2}",
        ),
        (message, "00", &[], "struct:M Struct{a=0,b=,e=X,l=[],m={},u=0,z=0}"),
        (
            message,
            "000801",
            &[("enhanced.protobuf.schema.support", "true")],
            "struct:M Struct{a=1,b=,e=X,l=[],m={},u=0,z=0}",
        ),
        (message, "001805", &[("int.for.enums", "true")], "struct:M Struct{a=0,b=,e=5,l=[],m={},u=0,z=0}"),
        (message, "004003", &[("flatten.unions", "true")], "struct:M Struct{i=3,a=0,b=,e=X,l=[],m={},u=0,z=0}"),
        (
            message,
            "004003",
            &[("generate.index.for.unions", "false")],
            "struct:M Struct{o=Struct{i=3},a=0,b=,e=X,l=[],m={},u=0,z=0}",
        ),
        (message, "0400000a0101", &[], "struct:N Struct{y=AQ==}"),
        (
            wrappers,
            "000a030a0178120208011a00",
            &[],
            "struct:W Struct{s=Struct{value=x},t=Thu Jan 01 00:00:01 UTC 1970,i=Struct{value=0}}",
        ),
        (
            wrappers,
            "000a030a0178120208011a00",
            &[("wrapper.for.nullables", "true")],
            "struct:W Struct{s=x,t=Thu Jan 01 00:00:01 UTC 1970,i=0}",
        ),
        (
            known,
            "000a02080512021001",
            &[],
            "struct:K Struct{took=Struct{seconds=5,nanos=0},price=Struct{currency_code=,units=1,nanos=0}}",
        ),
        (proto2, "000801", &[], "struct:W Struct{a=1,c=[]}"),
    ];
    for (schema, payload, properties, expected) in cases {
        let (converter, store) = converter(properties);
        store.add("other", SchemaType::Protobuf, schema).unwrap();
        let framed = [&[0, 0, 0, 0, 1][..], &bytes(payload)].concat();
        assert_eq!(show(&now(converter.to_data("t", Some(&framed))).unwrap()), expected, "{payload} {properties:?}");
    }
}

#[test]
fn a_message_is_written_back_as_it_was_read() {
    let message = concat!(
        "syntax = \"proto3\"; message M { E e = 3; oneof o { string s = 7; int32 i = 8; } uint32 u = 10; sint64 z = 11; ",
        "enum E { X = 0; Y = 5; } }"
    );
    let (converter, store) = converter(&[]);
    store.add("other", SchemaType::Protobuf, message).unwrap();
    let framed = [&[0, 0, 0, 0, 1][..], &bytes("001805400350075803")].concat();
    let data = now(converter.to_data("t", Some(&framed))).unwrap();
    let written = now(converter.to_bytes("t", &data)).unwrap().unwrap();
    // The schema is the registered one, so it has its id.
    assert_eq!(hex(&written), "0000000001001805400350075803");
    assert!(
        store.last().unwrap().1.contains("uint32 u = 10;") && store.last().unwrap().1.contains("oneof o {"),
        "{}",
        store.last().unwrap().1
    );
}

#[test]
fn a_property_that_would_change_the_data_is_refused_if_it_is_not_supported() {
    for (name, value) in
        [("generalized.sum.type.support", "true"), ("use.schema.id", "-5"), ("optional.for.proto2", "false")]
    {
        let properties = config(&[("schema.registry.url", "http://registry"), (name, value)]);
        let problems = find("Protobuf").unwrap().check(&properties);
        assert_eq!(problems.iter().map(|problem| problem.name.as_str()).collect::<Vec<_>>(), [name]);
    }
}

#[test]
fn names_and_schemas_that_protobuf_lacks_are_refused() {
    let odd = data(
        fields([("a } message b { int32 c", Schema::new(Type::Int32))]).named("x.R"),
        Value::Struct(vec![Value::Int32(1)]),
    );
    assert!(now(converter(&[]).0.to_bytes("t", &odd)).is_err());
    let (scrubbing, store) = converter(&[("scrub.invalid.names", "true")]);
    now(scrubbing.to_bytes("t", &odd)).unwrap();
    assert!(store.last().unwrap().1.contains("int32 a__7D_message_b__7B_int32_c = 1;"), "{}", store.last().unwrap().1);

    let (converter, store) = converter(&[]);
    store
        .add("other", SchemaType::Protobuf, "syntax = \"proto3\"; message Node { Node next = 1; int32 v = 2; }")
        .unwrap();
    for framed in [&[0, 0, 0, 0, 1, 0][..], &[0, 0, 0, 0, 1], &[0, 0, 0, 0, 1, 2, 9]] {
        assert!(now(converter.to_data("t", Some(framed))).is_err());
    }
}

#[test]
fn a_codec_without_a_registry_writes_the_message_alone() {
    let schema = fields([("a", Schema::new(Type::Int32).optional())]).named("R");
    let codec = ProtobufCodec::new(&config(&[]), Arc::new(schema)).unwrap();
    let written = codec.encode(&Value::Struct(vec![Value::Int32(5)])).unwrap().unwrap();
    assert_eq!(hex(&written), "0805");
    assert_eq!(codec.decode(&written).unwrap().value, Value::Struct(vec![Value::Int32(5)]));
    assert_eq!(codec.encode(&Value::Null).unwrap(), None);
    assert!(codec.decode(&[8]).is_err());
    assert!(
        ProtobufCodec::new(&config(&[]), Arc::new(Schema::new(Type::Array(Schema::new(Type::Int32).into())))).is_err()
    );
}

#[test]
fn a_partial_date_does_not_become_another_date() {
    let (converter, store) = converter(&[]);
    let text = "syntax = \"proto3\"; import \"google/type/date.proto\"; message M { google.type.Date d = 1; }";
    store.add("t-value", SchemaType::Protobuf, text).unwrap();
    // 1970-01-02, the year 1970 alone, and 1970-02-30.
    for (date, expected) in
        [("0708b20f10011802", Value::Int32(1)), ("0308b20f", Value::Null), ("0708b20f1002181e", Value::Null)]
    {
        let (record, reported) =
            (bytes(&format!("0000000001000a{date}")), ottla_env::diagnostic::Diagnostics::default());
        let read = reported.sync_scope(|| now(converter.to_data("t", Some(&record)))).unwrap();
        assert_eq!(reported.count("partial_date"), u64::from(expected == Value::Null));
        assert_eq!(read.value, Value::Struct(vec![expected]));
    }
}
