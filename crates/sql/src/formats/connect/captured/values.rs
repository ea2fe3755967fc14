//! The SQL types and values of the columns in Debezium's rows.

use ottla_connect_api::capture::integer;
use ottla_connect_api::data::{DAY_MS, Field as ConnectField, Logical, Schema, TIMESTAMP, Type, Value as ConnectValue};

use super::invalid;
use crate::formats::connect::read::{self, VARIABLE_SCALE, time_unit};
use crate::formats::connect::schema::{LOCAL_TIMESTAMP, NUMERIC, ZONED_TIMESTAMP};
use crate::formats::{Part, ReadError, text};
use crate::time::{DAY_MICROS, Span, checked_timestamp, iso_date};
use crate::types::{Field, SqlType};
use crate::value::Value;

const DURATION: &str = "io.debezium.time.MicroDuration";

pub(super) fn column(field: &ConnectField) -> Field {
    Field { name: field.name.to_uppercase(), sql_type: sql_type(&field.schema) }
}

fn sql_type(schema: &Schema) -> SqlType {
    match (schema.name.as_deref().unwrap_or_default(), &schema.kind) {
        (NUMERIC | VARIABLE_SCALE, _) => SqlType::Numeric,
        // Debezium uses Connect's timestamps only for columns without a time zone.
        (LOCAL_TIMESTAMP | TIMESTAMP, _) => SqlType::TimestampMicros,
        (ZONED_TIMESTAMP, _) => SqlType::TimestampTz,
        ("io.debezium.time.IsoDate", _) => SqlType::Date,
        ("io.debezium.time.IsoTime" | "io.debezium.time.Time", _) => SqlType::Time,
        (DURATION, _) => Span::sql_type(),
        _ if let Some((temporal, _)) = time_unit(schema) => temporal,
        _ if matches!(schema.logical(), Some(Logical::Decimal { .. })) => SqlType::Numeric,
        (_, Type::Boolean) => SqlType::Boolean,
        (_, Type::Int8 | Type::Int16 | Type::Int32) => SqlType::Integer,
        (_, Type::Int64) => SqlType::Bigint,
        (_, Type::Float32 | Type::Float64) => SqlType::Double,
        (_, Type::String) => SqlType::String,
        (_, Type::Bytes) => SqlType::Bytes,
        (_, Type::Array(element)) => SqlType::array(sql_type(element)),
        (_, Type::Map(_, value)) => SqlType::map(SqlType::String, sql_type(value)),
        (_, Type::Struct(fields)) => SqlType::Struct(fields.iter().map(column).collect()),
    }
}

/// The value of a column. Only an integer may have been captured with another type.
pub(super) fn read(column: &Field, schema: &Schema, data: &ConnectValue) -> Result<Value, ReadError> {
    let (Field { name, sql_type: wanted }, own) = (column, sql_type(schema));
    if own != *wanted && *data != ConnectValue::Null && !(own.is_integer() && wanted.is_integer()) {
        return Err(invalid(format!(
            "The column {name} has the type {wanted}, but a row was captured with {own}. After a new snapshot of the \
             table, only a new view that skips the older events can use it"
        )));
    }
    value(wanted, schema, data).map_err(|cause| invalid(format!("The column {name} cannot be read: {cause}")))
}

fn value(sql_type: &SqlType, schema: &Schema, data: &ConnectValue) -> Result<Value, String> {
    let inexact_time = || "a TIME has only milliseconds, and lies within one day".to_owned();
    let out_of_range = || "a date or timestamp must lie in the years 1 to 9999".to_owned();
    match (sql_type, &schema.kind, data, integer(data)) {
        (SqlType::Array(element), Type::Array(items), ConnectValue::Array(all), _) => {
            all.iter().map(|one| value(element, items, one)).collect::<Result<_, _>>().map(Value::Array)
        }
        (SqlType::Struct(_), .., Some(micros)) => Ok(Span::of_elapsed(micros).to_value()),
        (SqlType::Time, .., Some(number)) => {
            let units = time_unit(schema).map_or(1, |(_, units)| units);
            let is_exact = number % units == 0 && (0..=DAY_MS).contains(&(number / units));
            if is_exact { text::time(number / units) } else { Err(inexact_time()) }
        }
        (SqlType::Time, _, ConnectValue::String(time), _) => {
            text::iso(sql_type, time.trim_end_matches('Z')).ok_or_else(inexact_time)
        }
        (SqlType::Date, .., Some(days)) => {
            checked_timestamp(days.checked_mul(DAY_MICROS)).map_err(|_| out_of_range()).and(text::date(days))
        }
        (SqlType::Date, _, ConnectValue::String(date), _) => {
            iso_date(date.trim_end_matches('Z')).map(Value::Date).ok_or_else(out_of_range)
        }
        // As in a key, no digit may be lost. With a target, a float becomes the double with the same digits.
        _ => {
            read::value(sql_type, schema, data, Part::Key, Some(schema), &|| "its value".to_owned()).map_err(|cause| {
                if sql_type.is_timestamp() { format!("{}, and has only microseconds", out_of_range()) } else { cause }
            })
        }
    }
}
