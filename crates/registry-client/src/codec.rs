//! [`Codec`]: JSON to the bytes of a schema, and back.

mod fractions;
pub(crate) mod keys;

use ottla_connect_api::StoredSchema;
use ottla_connect_api::framing::is_avro_value;
use ottla_schemas::json::Json;
use ottla_schemas::{InvalidSchema, Schema, SchemaType, avro, json_schema, protobuf};
use serde_json::value::RawValue;

/// Encodes JSON as the bytes of a schema, and decodes it.
#[derive(Debug)]
pub struct Codec(Language);

#[derive(Debug)]
enum Language {
    Avro(avro::Schema),
    Json { validator: json_schema::Validator, title: Option<String> },
    Protobuf { schema: protobuf::Schema, codec: protobuf::Codec },
}

impl Codec {
    /// Reads a registered schema.
    ///
    /// # Errors
    /// When the schema is not valid.
    pub fn new((schema_type, text, imports): &StoredSchema) -> Result<Self, InvalidSchema> {
        Ok(Self(match Schema::parse(*schema_type, text, imports)? {
            Schema::Avro(schema) => Language::Avro(schema),
            Schema::Json(schema) => {
                let title = schema.node(schema.root()).title.clone();
                Language::Json { validator: json_schema::Validator::new(schema), title }
            }
            Schema::Protobuf(schema) => Language::Protobuf { codec: protobuf::Codec::new(&schema), schema },
        }))
    }

    /// The language of the schema.
    #[must_use]
    pub fn schema_type(&self) -> SchemaType {
        match &self.0 {
            Language::Avro(_) => SchemaType::Avro,
            Language::Json { .. } => SchemaType::Json,
            Language::Protobuf { .. } => SchemaType::Protobuf,
        }
    }

    /// Whether the schema is Avro, and the bytes are exactly one of its values.
    #[doc(hidden)]
    #[must_use]
    pub fn is_avro_value(&self, bytes: &[u8]) -> bool {
        matches!(&self.0, Language::Avro(schema) if is_avro_value(schema, bytes))
    }

    /// Bytes of memory that it takes, about.
    #[must_use]
    pub fn memory_bytes(&self) -> usize {
        match &self.0 {
            Language::Avro(schema) => schema.memory_bytes(),
            Language::Json { validator, .. } => validator.memory_bytes(),
            Language::Protobuf { schema, .. } => schema.memory_bytes(),
        }
    }

    /// The name of the record that the schema describes.
    #[must_use]
    pub fn record_name(&self) -> Option<String> {
        match &self.0 {
            Language::Avro(schema) => match &schema.root().kind {
                avro::types::Kind::Named(_) => Some(schema.branch_name(schema.root()).into_owned()),
                _ => None,
            },
            Language::Json { title, .. } => title.clone(),
            Language::Protobuf { schema, .. } => schema.message_name(&[]),
        }
    }

    /// The name of the record in the data after a schema id. In Protobuf the message indexes select it.
    #[doc(hidden)]
    #[must_use]
    pub fn record_name_in(&self, mut data: &[u8]) -> Option<String> {
        let Language::Protobuf { schema, .. } = &self.0 else { return self.record_name() };
        schema.message_name(&protobuf::read_message_indexes(&mut data)?)
    }

    /// The full names of the messages of a Protobuf schema, each followed by its nested messages.
    #[doc(hidden)]
    pub fn message_names(&self) -> impl Iterator<Item = String> {
        let schema = if let Language::Protobuf { schema, .. } = &self.0 { Some(schema) } else { None };
        schema.into_iter().flat_map(protobuf::Schema::message_names)
    }

    /// The data after the id of the schema. That of Protobuf is of the schema's first message.
    ///
    /// # Errors
    /// When the JSON does not fit the schema, with the reason.
    pub fn encode(&self, text: &RawValue) -> Result<Vec<u8>, String> {
        self.encode_as(None, text)
    }

    /// As [`Self::encode`], with a choice of the Protobuf message.
    #[doc(hidden)]
    pub fn encode_as(&self, message: Option<&str>, text: &RawValue) -> Result<Vec<u8>, String> {
        // JSON Schema data is written as it was sent.
        if self.schema_type() != SchemaType::Json
            && let Some(revealed) = fractions::reveal(text.get(), self.schema_type() == SchemaType::Protobuf)
        {
            self.encode_as(message, &RawValue::from_string(revealed).map_err(|error| error.to_string())?)?;
        }
        let value = &Json::parse(text.get()).map_err(|error| error.to_string())?;
        match &self.0 {
            Language::Avro(schema) => avro::encode(schema, value).or_else(|error| {
                let expanded = fractions::expand_exact(text.get()).ok_or_else(|| error.to_string())?;
                let value = Json::parse(&expanded).map_err(|error| error.to_string())?;
                avro::encode(schema, &value).map_err(|error| error.to_string())
            }),
            Language::Json { validator, .. } => {
                validator.check(value).map_err(|error| error.to_string())?;
                // A large number in `value` is rounded.
                Ok(compact(text))
            }
            Language::Protobuf { schema, codec } => {
                let message = message.map(str::to_owned).or_else(|| schema.message_name(&[]));
                let message = message.ok_or("the schema has no message")?;
                let indexes = schema.message_indexes(&message).unwrap_or_default();
                let mut data = protobuf::write_message_indexes(&indexes);
                data.extend(codec.encode(&message, value).map_err(|error| format!("{error} in message {message}"))?);
                Ok(data)
            }
        }
    }

    /// Writes the data after the id of the schema as JSON.
    ///
    /// # Errors
    /// When the data does not fit the schema, with the reason.
    pub fn decode(&self, mut data: &[u8], json: &mut Vec<u8>) -> Result<(), String> {
        let value = match &self.0 {
            Language::Avro(schema) => avro::decode(schema, &mut data).map_err(|error| error.to_string()),
            Language::Json { .. } => {
                let text: &RawValue = serde_json::from_slice(data).map_err(|error| error.to_string())?;
                json.extend(text.get().as_bytes());
                return Ok(());
            }
            Language::Protobuf { schema, codec } => {
                let indexes = protobuf::read_message_indexes(&mut data).ok_or("the data has no message indexes")?;
                let message =
                    schema.message_name(&indexes).ok_or("the schema does not define the message type of the data")?;
                codec.decode(&message, data).map_err(|error| error.to_string())
            }
        };
        serde_json::to_writer(json, &value?).map_err(|error| error.to_string())
    }
}

/// JSON without white space between its parts.
#[must_use]
pub fn compact(json: &RawValue) -> Vec<u8> {
    let json = json.get().as_bytes();
    let (mut kept, mut start) = (Vec::with_capacity(json.len()), 0);
    let (mut in_string, mut is_escaped) = (false, false);
    for (at, byte) in json.iter().enumerate() {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' => is_escaped = true,
            b'"' => in_string = !in_string,
            b' ' | b'\t' | b'\n' | b'\r' if !in_string => {
                kept.extend_from_slice(&json[start..at]);
                start = at + 1;
            }
            _ => {}
        }
    }
    kept.extend_from_slice(&json[start..]);
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_avro_long_can_have_an_exponent_if_it_is_exact() {
        let codec = Codec::new(&(SchemaType::Avro, r#""long""#.to_owned(), Vec::new())).unwrap();
        let encode = |text: &str| codec.encode(&RawValue::from_string(text.to_owned()).unwrap());
        assert_eq!(encode("-1.5e18").unwrap(), encode("-1500000000000000000").unwrap());
        assert_eq!(encode("9007199254740992.0").unwrap(), encode("9007199254740992").unwrap());
        for rounded in ["9007199254740993.0", "9007199254740992.5", "1e19"] {
            assert!(encode(rounded).is_err(), "{rounded}");
        }
    }

    #[test]
    fn only_a_floating_point_field_rounds_a_fraction() {
        let avro = r#"{"type":"record","name":"R","fields":[{"name":"n","type":"long"},{"name":"d","type":"double"}]}"#;
        let protobuf = "syntax = \"proto3\"; message R { int64 n = 1; double d = 2; }";
        for (schema_type, schema) in [(SchemaType::Avro, avro), (SchemaType::Protobuf, protobuf)] {
            let codec = Codec::new(&(schema_type, schema.to_owned(), Vec::new())).unwrap();
            let encode =
                |n: &str, d: &str| codec.encode(&RawValue::from_string(format!(r#"{{"n":{n},"d":{d}}}"#)).unwrap());
            assert_eq!(encode("1.0", "1.00000000000000001").unwrap(), encode("1", "1").unwrap());
            assert!(encode("1.00000000000000001", "1").is_err() && encode("\"1.00000000000000001\"", "1").is_err());
        }
    }

    #[test]
    fn data_of_each_language_goes_there_and_back() {
        for (schema_type, schema, json, name) in [
            (
                SchemaType::Avro,
                r#"{"type":"record","name":"a.User","fields":[{"name":"name","type":"string"},{"name":"age","type":["null","int"]}]}"#,
                r#"{"name":"Eva","age":{"int":7}}"#,
                Some("a.User"),
            ),
            (
                SchemaType::Json,
                r#"{"title":"User","type":"object","required":["name"]}"#,
                r#"{"name":"Eva","id":12345678901234567890123,"price":1.10,"size":1E2}"#,
                Some("User"),
            ),
            (
                SchemaType::Protobuf,
                "syntax = \"proto3\"; package a; message User { string name = 1; int32 age = 2; } message Other {}",
                r#"{"name":"Eva","age":7}"#,
                Some("a.User"),
            ),
        ] {
            let codec = Codec::new(&(schema_type, schema.to_owned(), Vec::new())).unwrap();
            let text = |json: &str| RawValue::from_string(json.to_owned()).unwrap();
            let (data, mut read) = (codec.encode(&text(json)).unwrap(), Vec::new());
            codec.decode(&data, &mut read).unwrap();
            assert_eq!(String::from_utf8(read).unwrap(), json, "{schema_type}");
            assert_eq!((codec.record_name().as_deref(), codec.schema_type()), (name, schema_type));
            assert!(codec.encode(&text("[1]")).is_err(), "{schema_type}");
        }
    }
}
