//! Values of SQL as data of Kafka Connect.

use bigdecimal::BigDecimal;
use bigdecimal::num_bigint::BigInt;
use ottla_connect_api::converters::projection::ANY_JSON;
use ottla_connect_api::data::{Field as ConnectField, Logical, Schema, Type, Value as ConnectValue};

use super::is_field_of;
use crate::formats::decimal;
use crate::time::format_micros;
use crate::types::{Field, SqlType};
use crate::value::Value;

/// The record of a row. The schema can be another than that of the columns: it must have a field for each column, and
/// its other fields have their defaults.
pub(super) fn record(columns: &[Field], schema: &Schema, row: &[Value]) -> Result<ConnectValue, String> {
    let fields = schema.fields();
    let value = |place: usize, field: &ConnectField| {
        // Most schemas have the order of the columns.
        let is_it = |column: &Field| column.name == field.name;
        let place = Some(place).filter(|place| columns.get(*place).is_some_and(is_it));
        let named = || columns.iter().position(|column| is_field_of(&field.name, &column.name));
        match place.or_else(|| columns.iter().position(is_it)).or_else(named) {
            Some(place) => match (columns.get(place), row.get(place)) {
                (Some(column), Some(item)) => value(&column.sql_type, &field.schema, item)
                    .map_err(|cause| format!("{cause}, field: {}", field.name)),
                _ => Err(format!("The row has no value for the field {}", field.name)),
            },
            None if field.schema.is_optional || field.schema.default.is_some() => {
                Ok(field.schema.default.clone().unwrap_or(ConnectValue::Null))
            }
            None => Err(format!(
                "The registered schema requires field {}, which has neither a column nor a default",
                field.name
            )),
        }
    };
    let values = fields.iter().enumerate().map(|(place, field)| value(place, field));
    values.collect::<Result<_, _>>().map(ConnectValue::Struct)
}

/// The data of a value.
pub(super) fn value(sql_type: &SqlType, schema: &Schema, value: &Value) -> Result<ConnectValue, String> {
    Ok(match (sql_type, &schema.kind, value) {
        (_, _, Value::Null) => ConnectValue::Null,
        (_, Type::Boolean, Value::Boolean(value)) => ConnectValue::Boolean(*value),
        (_, Type::Int32, Value::Integer(number) | Value::Time(number) | Value::Date(number)) => {
            ConnectValue::Int32(*number)
        }
        (_, Type::Int64, Value::Bigint(number) | Value::Timestamp(number)) => ConnectValue::Int64(*number),
        (_, Type::Float64, Value::Double(number)) => ConnectValue::Float64(*number),
        (_, Type::String, _) if schema.name.as_deref() == Some(ANY_JSON) => {
            return Err("A value cannot be written to an untyped or recursive part of a JSON Schema".to_owned());
        }
        // Stored statements have STRUCT<> for a JSON dictionary.
        (SqlType::Struct(fields), Type::Map(..), _) if fields.is_empty() => ConnectValue::Map(Vec::new()),
        (_, Type::String, Value::String(text)) => ConnectValue::String(text.as_ref().to_owned()),
        // Debezium ends a timestamp without a time zone with `Z`, too.
        (_, Type::String, Value::Micros(micros)) => ConnectValue::String(format_micros(*micros) + "Z"),
        (SqlType::Numeric, Type::String, Value::Decimal(number)) => ConnectValue::String(number.to_plain_string()),
        (_, Type::Int64, Value::Micros(micros))
            if micros % 1_000 == 0 && schema.logical() == Some(Logical::Timestamp) =>
        {
            ConnectValue::Int64(micros / 1_000)
        }
        (_, Type::Bytes, Value::Bytes(bytes)) => ConnectValue::Bytes(bytes.clone()),
        (SqlType::Decimal { precision, .. }, Type::Bytes, Value::Decimal(number)) => match schema.logical() {
            Some(Logical::Decimal { scale }) => ConnectValue::Bytes(unscaled(number, *precision, scale)?.into()),
            _ => return Err(unfit(sql_type, schema)),
        },
        (SqlType::Array(element), Type::Array(items), Value::Array(elements)) => ConnectValue::Array(
            elements.iter().map(|item| self::value(element, items, item)).collect::<Result<_, _>>()?,
        ),
        (SqlType::Map(key, item), Type::Map(keys, items), Value::Map(entries)) => {
            let entry = |(own_key, own_item): &(Value, Value)| {
                Ok::<_, String>((self::value(key, keys, own_key)?, self::value(item, items, own_item)?))
            };
            ConnectValue::Map(entries.iter().map(entry).collect::<Result<_, _>>()?)
        }
        (SqlType::Struct(fields), Type::Struct(_), Value::Struct(values)) => record(fields, schema, values)?,
        _ => return Err(unfit(sql_type, schema)),
    })
}

/// The integer that counts the smallest unit of a decimal number, in two's complement.
fn unscaled(number: &BigDecimal, precision: u32, scale: i32) -> Result<Vec<u8>, String> {
    let scale = u32::try_from(scale).map_err(|_| format!("Unsupported decimal scale {scale}"))?;
    let (digits, _): (BigInt, i64) = decimal::fit(number, precision.max(scale), scale)?.into_bigint_and_exponent();
    Ok(digits.to_signed_bytes_be())
}

fn unfit(sql_type: &SqlType, schema: &Schema) -> String {
    format!("A value of type {sql_type} does not match type {}", schema.kind.name())
}
