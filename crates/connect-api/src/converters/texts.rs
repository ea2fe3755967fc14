//! The converters of texts, bytes and booleans.

use std::sync::Arc;

use bytes::Bytes;

use super::class::ConverterClass;
use super::{Role, header};
use crate::config::{Config, ConfigKey, ConfigType, Importance, Valid};
use crate::data::{Data, Schema, Type, Value, java_text};
use crate::{Converter, DataError, Work};

const ENCODING: ConfigKey = ConfigKey {
    name: "converter.encoding",
    kind: ConfigType::String,
    default: Some("UTF-8"),
    valid: Valid::OneOf(&[
        "UTF-8",
        "UTF8",
        "ISO-8859-1",
        "LATIN1",
        "US-ASCII",
        "ASCII",
        "UTF-16",
        "UTF-16BE",
        "UTF-16LE",
    ]),
    importance: Importance::High,
    doc: "The character encoding of strings.",
};

/// The class of the converter of texts.
pub(super) static STRING: ConverterClass = ConverterClass {
    name: "org.apache.kafka.connect.storage.StringConverter",
    properties: &[ENCODING],
    uses_registry: false,
    make: |config, role, _| {
        let schema = Arc::new(Schema::new(Type::String).optional());
        Ok(Arc::new(StringConverter {
            schema,
            encoding: Encoding::from_config(config)?,
            is_header: role == Role::Header,
        }))
    },
};

/// The class of the converter that leaves bytes as they are.
pub(super) static BYTE_ARRAY: ConverterClass = ConverterClass {
    name: "org.apache.kafka.connect.converters.ByteArrayConverter",
    properties: &[],
    uses_registry: false,
    make: |_, role, _| {
        let schema = Arc::new(Schema::new(Type::Bytes).optional());
        Ok(Arc::new(ByteArrayConverter { schema, is_header: role == Role::Header }))
    },
};

/// The class of the converter of booleans.
pub(super) static BOOLEAN: ConverterClass = ConverterClass {
    name: "org.apache.kafka.connect.converters.BooleanConverter",
    properties: &[],
    uses_registry: false,
    make: |_, _, _| Ok(Arc::new(BooleanConverter { schema: Arc::new(Schema::new(Type::Boolean).optional()) })),
};

/// A character set.
#[derive(Debug, Clone, Copy)]
enum Encoding {
    Utf8,
    /// One byte for each character up to this one.
    Bytes(char),
    /// Two bytes for each unit. Without a mark at the front, the high byte is first.
    Utf16 {
        big_endian: bool,
        marked: bool,
    },
}

impl Encoding {
    fn from_config(config: &Config) -> Result<Self, DataError> {
        Ok(match config.string(&ENCODING)?.to_ascii_uppercase().as_str() {
            "ISO-8859-1" | "LATIN1" => Self::Bytes('\u{ff}'),
            "US-ASCII" | "ASCII" => Self::Bytes('\u{7f}'),
            "UTF-16" => Self::Utf16 { big_endian: true, marked: true },
            "UTF-16BE" => Self::Utf16 { big_endian: true, marked: false },
            "UTF-16LE" => Self::Utf16 { big_endian: false, marked: false },
            _ => Self::Utf8,
        })
    }

    fn encode(self, text: String) -> Option<Vec<u8>> {
        match self {
            Self::Utf8 => Some(text.into_bytes()),
            Self::Bytes(last) => text.chars().map(|c| u8::try_from(c).ok().filter(|_| c <= last)).collect(),
            Self::Utf16 { big_endian, marked } => {
                let units = marked.then_some(0xfeff).into_iter().chain(text.encode_utf16());
                Some(units.flat_map(|unit| if big_endian { unit.to_be_bytes() } else { unit.to_le_bytes() }).collect())
            }
        }
    }

    fn decode(self, bytes: &[u8]) -> Option<String> {
        match self {
            Self::Utf8 => str::from_utf8(bytes).ok().map(str::to_owned),
            Self::Bytes(last) => bytes.iter().map(|byte| Some(char::from(*byte)).filter(|c| *c <= last)).collect(),
            Self::Utf16 { big_endian, marked } => match bytes {
                [0xfe, 0xff, rest @ ..] if marked => String::from_utf16be(rest).ok(),
                [0xff, 0xfe, rest @ ..] if marked => String::from_utf16le(rest).ok(),
                _ if big_endian => String::from_utf16be(bytes).ok(),
                _ => String::from_utf16le(bytes).ok(),
            },
        }
    }
}

#[derive(Debug)]
struct StringConverter {
    schema: Arc<Schema>,
    encoding: Encoding,
    is_header: bool,
}

impl Converter for StringConverter {
    fn to_bytes<'a>(&'a self, _: &'a str, data: &'a Data) -> Work<'a, Result<Option<Vec<u8>>, DataError>> {
        let text = match &data.value {
            Value::Null => None,
            Value::String(text) => Some(text.clone()),
            value => Some(java_text(data.schema.as_deref(), value)),
        };
        let unfit = || DataError::new("the text has a character that converter.encoding lacks; set it to UTF-8");
        Box::pin(std::future::ready(text.map(|text| self.encoding.encode(text).ok_or_else(unfit)).transpose()))
    }

    fn to_data<'a>(&'a self, _: &'a str, bytes: Option<&'a [u8]>) -> Work<'a, Result<Data, DataError>> {
        let value = match bytes.map(|bytes| self.encoding.decode(bytes)) {
            None => Ok(Value::Null),
            Some(Some(text)) => Ok(Value::String(text)),
            Some(None) if self.is_header => {
                return Box::pin(std::future::ready(Ok(bytes.map_or(Data::NULL, header::binary))));
            }
            Some(None) => Err(DataError::new(
                "the bytes are not valid text in converter.encoding, which is UTF-8 by default; set it to their \
                 encoding, or use ByteArrayConverter",
            )),
        };
        Box::pin(std::future::ready(value.map(|value| Data { schema: Some(self.schema.clone()), value })))
    }
}

#[derive(Debug)]
struct ByteArrayConverter {
    schema: Arc<Schema>,
    is_header: bool,
}

impl ByteArrayConverter {
    fn write(&self, data: &Data) -> Result<Option<Vec<u8>>, DataError> {
        match &data.value {
            Value::Null => check_schema("ByteArrayConverter", data, &Type::Bytes).map(|()| None),
            Value::Bytes(bytes) => {
                check_schema("ByteArrayConverter", data, &Type::Bytes).map(|()| Some(bytes.to_vec()))
            }
            // Transformations add headers that are not bytes.
            _ if self.is_header => header::bytes(data),
            other => Err(unfit("ByteArrayConverter", other)),
        }
    }
}

impl Converter for ByteArrayConverter {
    fn to_bytes<'a>(&'a self, _: &'a str, data: &'a Data) -> Work<'a, Result<Option<Vec<u8>>, DataError>> {
        Box::pin(std::future::ready(self.write(data)))
    }

    fn bytes_now(&self, data: &Data) -> Option<Result<Option<Vec<u8>>, DataError>> {
        Some(self.write(data))
    }

    fn to_data<'a>(&'a self, _: &'a str, bytes: Option<&'a [u8]>) -> Work<'a, Result<Data, DataError>> {
        let value = bytes.map_or(Value::Null, |bytes| Value::Bytes(Bytes::copy_from_slice(bytes)));
        Box::pin(std::future::ready(Ok(Data { schema: Some(self.schema.clone()), value })))
    }
}

#[derive(Debug)]
struct BooleanConverter {
    schema: Arc<Schema>,
}

impl Converter for BooleanConverter {
    fn to_bytes<'a>(&'a self, _: &'a str, data: &'a Data) -> Work<'a, Result<Option<Vec<u8>>, DataError>> {
        let bytes = match &data.value {
            Value::Null => check_schema("BooleanConverter", data, &Type::Boolean).map(|()| None),
            Value::Boolean(value) => {
                check_schema("BooleanConverter", data, &Type::Boolean).map(|()| Some(vec![u8::from(*value)]))
            }
            other => Err(unfit("BooleanConverter", other)),
        };
        Box::pin(std::future::ready(bytes))
    }

    fn to_data<'a>(&'a self, _: &'a str, bytes: Option<&'a [u8]>) -> Work<'a, Result<Data, DataError>> {
        let value = match bytes {
            None => Ok(Value::Null),
            Some([0]) => Ok(Value::Boolean(false)),
            Some([1]) => Ok(Value::Boolean(true)),
            Some(_) => Err(DataError::new("BooleanConverter requires one byte, 0 or 1")),
        };
        let data = value.map(|value| Data { schema: Some(self.schema.clone()), value });
        Box::pin(std::future::ready(data))
    }
}

fn check_schema(converter: &str, data: &Data, kind: &Type) -> Result<(), DataError> {
    match &data.schema {
        Some(schema) if schema.kind != *kind => {
            Err(DataError::new(format!("{converter} cannot convert data with a schema of type {}", schema.kind.name())))
        }
        _ => Ok(()),
    }
}

fn unfit(converter: &str, value: &Value) -> DataError {
    DataError::new(format!("{converter} cannot convert a value of type {}", value.type_name()))
}
