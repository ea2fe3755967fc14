//! Schemas of each language, and data for them.
//!
//! An input is the text of a schema. After a zero byte follows a rest, which a target reads in every way that works: as
//! a second schema to compare with, as a value in JSON, and as the bytes of a record.

use std::sync::LazyLock;

use ottla_schemas::json::Json;
use ottla_schemas::json_schema::Validator;
use ottla_schemas::protobuf::Codec;
use ottla_schemas::{avro, json_schema, protobuf};

/// A schema with fields of many kinds, for [`protobuf_data`].
const ORDER: &str = include_str!("../corpus/protobuf_schema/order");

/// The text of a schema, the rest as a text, and the rest as it is.
fn parts(data: &[u8]) -> (String, String, &[u8]) {
    let mut parts = data.splitn(2, |byte| *byte == 0);
    let (text, rest) = (parts.next().unwrap_or_default(), parts.next().unwrap_or_default());
    (String::from_utf8_lossy(text).into_owned(), String::from_utf8_lossy(rest).into_owned(), rest)
}

/// An Avro schema: its canonical text is the same schema, and data of one fits the other.
pub fn avro_schema(data: &[u8]) {
    let (text, rest, mut bytes) = parts(data);
    let Ok(schema) = avro::Schema::parse(&text, &[]) else { return };
    let canonical = schema.canonical();
    let again = avro::Schema::parse(&canonical, &[]);
    let again = again.unwrap_or_else(|error| panic!("{text}\nbecame\n{canonical}\n{error}"));
    assert_eq!(again.canonical(), canonical, "{text}");
    let _ = (schema.check_new(), schema.normalized(), schema.formatted("resolved"));
    let found = avro::incompatibilities(&schema, &again);
    assert!(found.iter().all(|found| found.description.contains("too large")), "{text}: {found:?}");
    if let Ok(other) = avro::Schema::parse(&rest, &[]) {
        let _ = (avro::incompatibilities(&schema, &other), avro::incompatibilities(&other, &schema));
    }
    for value in [Json::parse(&rest).ok(), avro::decode(&schema, &mut bytes).ok()].into_iter().flatten() {
        let Ok(written) = avro::encode(&schema, &value) else { continue };
        let read = avro::decode(&schema, &mut &*written).expect("what was written can be read");
        assert_eq!(avro::encode(&schema, &read).as_ref(), Ok(&written), "{text} {value}");
    }
}

/// A JSON schema: its canonical text is the same schema, and values are checked.
pub fn json_schema(data: &[u8]) {
    let (text, rest, _) = parts(data);
    let value = Json::parse(&rest).ok();
    if let Some(value) = &value {
        let written = value.to_string();
        assert_eq!(Json::parse(&written).expect("it was written").to_string(), written);
    }
    let Ok(schema) = json_schema::Schema::parse(&text, &[]) else { return };
    let canonical = schema.canonical();
    let again = json_schema::Schema::parse(&canonical, &[]);
    let again = again.unwrap_or_else(|error| panic!("{text}\nbecame\n{canonical}\n{error}"));
    assert_eq!(again.canonical(), canonical, "{text}");
    let _ = (schema.normalized(), json_schema::incompatibilities(&schema, &again).len());
    if let Ok(other) = json_schema::Schema::parse(&rest, &[]) {
        let _ = (json_schema::incompatibilities(&schema, &other), json_schema::incompatibilities(&other, &schema));
    }
    let validator = Validator::new(schema);
    let _ = value.map(|value| validator.check(&value));
}

/// A schema of Protobuf: its canonical text is the same schema. Values and records are of its first message.
pub fn protobuf_schema(data: &[u8]) {
    let (text, rest, bytes) = parts(data);
    let Ok(schema) = protobuf::Schema::parse(&text, &[]) else { return };
    let canonical = schema.canonical();
    let again = protobuf::Schema::parse(&canonical, &[]);
    let again = again.unwrap_or_else(|error| panic!("{text}\nbecame\n{canonical}\n{error}"));
    assert_eq!(again.canonical(), canonical, "{text}");
    let _ = (schema.normalized(), schema.formatted("serialized"), protobuf::incompatibilities(&schema, &again).len());
    if bytes.is_empty() {
        return;
    }
    if let Ok(other) = protobuf::Schema::parse(&rest, &[]) {
        let _ = (protobuf::incompatibilities(&schema, &other), protobuf::incompatibilities(&other, &schema));
    } else if let Some(message) = schema.message_name(&[0]) {
        let codec = Codec::new(&schema);
        let _ = (codec.decode(&message, bytes), Json::parse(&rest).map(|value| codec.encode(&message, &value)));
    }
}

/// A message of Protobuf: its JSON is the same message.
pub fn protobuf_data(data: &[u8]) {
    static CODEC: LazyLock<Codec> =
        LazyLock::new(|| Codec::new(&protobuf::Schema::parse(ORDER, &[]).expect("it is a schema")));
    let Ok(json) = CODEC.decode("p.Order", data) else { return };
    let written = CODEC.encode("p.Order", &json).unwrap_or_else(|error| panic!("{json}: {error}"));
    assert_eq!(CODEC.decode("p.Order", &written).as_ref(), Ok(&json), "{data:?}");
}
