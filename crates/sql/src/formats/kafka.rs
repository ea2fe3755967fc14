//! `KAFKA`: one value in the bytes of Kafka's serializers.

use std::sync::Arc;

use bytes::Bytes;

use super::{FormatError, text};
use crate::types::SqlType;
use crate::value::Value;

/// Whether Kafka has a serializer for a type.
pub(super) fn supports(sql_type: &SqlType) -> bool {
    matches!(sql_type, SqlType::Integer | SqlType::Bigint | SqlType::Double | SqlType::String | SqlType::Bytes)
}

/// Whether it is a type of standard SQL that is stored as text.
fn is_text(sql_type: &SqlType) -> bool {
    matches!(sql_type, SqlType::Numeric | SqlType::TimestampMicros | SqlType::TimestampTz)
}

/// The format `KAFKA`: one value in the bytes of Kafka's serializers.
#[derive(Debug)]
pub(super) struct KafkaValue {
    sql_type: SqlType,
}

impl KafkaValue {
    pub(super) fn new(sql_type: &SqlType) -> Result<Self, FormatError> {
        if !supports(sql_type) && !is_text(sql_type) {
            let name = sql_type.base_name();
            return Err(FormatError::Columns(format!("KAFKA cannot store a column of type {name}")));
        }
        Ok(Self { sql_type: sql_type.clone() })
    }

    pub(super) fn serialize(&self, row: &[Value]) -> Result<Option<Vec<u8>>, FormatError> {
        Ok(Some(match (&self.sql_type, row) {
            (_, [Value::Null]) => return Ok(None),
            (SqlType::Integer, [Value::Integer(number)]) => number.to_be_bytes().to_vec(),
            (SqlType::Bigint, [Value::Bigint(number)]) => number.to_be_bytes().to_vec(),
            (SqlType::Double, [Value::Double(number)]) => number.to_be_bytes().to_vec(),
            (SqlType::String, [Value::String(text)]) => text.as_bytes().to_vec(),
            (SqlType::Bytes, [Value::Bytes(bytes)]) => bytes.to_vec(),
            (own, [value])
                if is_text(own)
                    && let Some(text) = text::write(own, value) =>
            {
                text.into_bytes()
            }
            _ => {
                return Err(FormatError::Serialize(format!(
                    "Cannot encode a KAFKA record: the column needs type {}",
                    self.sql_type
                )));
            }
        }))
    }

    pub(super) fn deserialize(&self, topic: &str, bytes: &[u8]) -> Result<Value, FormatError> {
        let size = |expected: usize| {
            FormatError::Deserialize(format!(
                "Cannot decode a KAFKA record of topic {topic}: its length must be {expected} bytes"
            ))
        };
        Ok(match self.sql_type {
            SqlType::Integer => Value::Integer(i32::from_be_bytes(bytes.try_into().map_err(|_| size(4))?)),
            SqlType::Bigint => Value::Bigint(i64::from_be_bytes(bytes.try_into().map_err(|_| size(8))?)),
            SqlType::Double => Value::Double(f64::from_be_bytes(bytes.try_into().map_err(|_| size(8))?)),
            SqlType::Bytes => Value::Bytes(Bytes::copy_from_slice(bytes)),
            ref own if is_text(own) => {
                let value = text::parse(own, &String::from_utf8_lossy(bytes)).ok().flatten();
                value.ok_or_else(|| {
                    FormatError::Deserialize(format!("Cannot decode a KAFKA record of topic {topic} as {own}"))
                })?
            }
            _ => Value::String(match std::str::from_utf8(bytes) {
                Ok(text) => Arc::from(text),
                Err(_) => Arc::from(String::from_utf8_lossy(bytes)),
            }),
        })
    }
}
