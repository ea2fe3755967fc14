//! Values of SQL from data of Kafka Connect.

use std::sync::Arc;

use bigdecimal::BigDecimal;
use bigdecimal::num_bigint::BigInt;
use ottla_connect_api::converters::projection::ANY_BRANCH;
use ottla_connect_api::data::{
    DATE, DAY_MS, Field as ConnectField, Logical, Schema, TIME, TIMESTAMP, Type, Value as ConnectValue, java_text,
};

use super::is_field_of;
use crate::expression::decimal::numeric;
use crate::formats::{Part, decimal, text};
use crate::functions::limit;
use crate::time::{checked_timestamp, iso_date, iso_timestamp};
use crate::types::{Field, SqlType};
use crate::value::Value;

/// The values of columns that a record has. A field can have a column's name in another case. Columns without a
/// field get the defaults of `target`, or else null.
pub(super) fn record(
    columns: &[Field],
    fields: &[ConnectField],
    values: &[ConnectValue],
    part: Part,
    target: Option<&Schema>,
    path: &dyn Fn() -> String,
) -> Result<Vec<Value>, String> {
    limit::absent(columns.len().saturating_sub(fields.len())).map_err(|error| error.0)?;
    let mut row = vec![Value::Null; columns.len()];
    let targets = target.map(Schema::fields).unwrap_or_default();
    let has_defaults = targets.iter().any(|field| field.schema.default.is_some());
    let mut is_absent = if has_defaults { vec![true; columns.len()] } else { Vec::new() };
    for (next, (field, item)) in fields.iter().zip(values).filter(|(field, _)| !field.name.is_empty()).enumerate() {
        let Some(place) = column_of(columns, &field.name, next) else { continue };
        if let (Some(column), Some(slot)) = (columns.get(place), row.get_mut(place)) {
            let is_nested = matches!(column.sql_type, SqlType::Array(_) | SqlType::Map(..) | SqlType::Struct(_));
            let own = || targets.iter().find(|field| field.name == column.name).map(|field| &*field.schema);
            // A scalar depends only on whether there is a target.
            let inner = if is_nested { own() } else { target };
            *slot =
                value(&column.sql_type, &field.schema, item, part, inner, &|| format!("{}->{}", path(), column.name))?;
        }
        if has_defaults {
            is_absent[place] = false;
        }
    }
    for (next, field) in targets.iter().enumerate() {
        if let Some(default) = &field.schema.default
            && let Some(place) = column_of(columns, &field.name, next).filter(|place| is_absent[*place])
        {
            row[place] = value(&columns[place].sql_type, &field.schema, default, part, Some(&field.schema), path)?;
            limit::absent(row[place].weight() / size_of::<Value>()).map_err(|error| error.0)?;
        }
    }
    Ok(row)
}

/// The place of the column for a field. `next` is tried first.
fn column_of(columns: &[Field], name: &str, next: usize) -> Option<usize> {
    if columns.get(next).is_some_and(|column| column.name == name) {
        return Some(next);
    }
    let exact = columns.iter().position(|column| column.name == name);
    exact.or_else(|| columns.iter().position(|column| is_field_of(name, &column.name)))
}

/// The branch of a union that is read into a column of a single type.
pub(super) fn branch<'d>(schema: &'d Schema, data: &'d ConnectValue) -> Option<(&'d Schema, &'d ConnectValue)> {
    let (ConnectValue::Struct(values), Some(ANY_BRANCH)) = (data, schema.name.as_deref()) else { return None };
    let mut branches = schema.fields().iter().map(|field| &*field.schema).zip(values);
    branches.find(|(_, value)| !matches!(value, ConnectValue::Null))
}

/// The value of data. `path` says where it is, for errors. Only queries of undeclared topics have a `target`.
pub(super) fn value(
    sql_type: &SqlType,
    schema: &Schema,
    data: &ConnectValue,
    part: Part,
    target: Option<&Schema>,
    path: &dyn Fn() -> String,
) -> Result<Value, String> {
    let (schema, data) = branch(schema, data).unwrap_or((schema, data));
    let target = target.map(|target| match &target.kind {
        Type::Array(inner) | Type::Map(_, inner) => &**inner,
        _ => target,
    });
    Ok(match (sql_type, &schema.kind, data) {
        (_, _, ConnectValue::Null) => Value::Null,
        (_, _, ConnectValue::Int64(number @ ..0)) if is_unsigned(schema) => {
            let digits = number.cast_unsigned().to_string();
            let value = text::parse(sql_type, &digits).ok().flatten().filter(|_| *sql_type != SqlType::Bytes);
            value.ok_or_else(|| format!("The number {digits} does not fit {sql_type}, at {}", path()))?
        }
        // A timestamp of Protobuf with more digits than milliseconds.
        (_, Type::Int64, ConnectValue::String(text))
            if !matches!(sql_type, SqlType::TimestampMicros | SqlType::TimestampTz) =>
        {
            let ms = iso_timestamp(text).ok_or_else(|| format!("Invalid date-time at {}", path()))?.0;
            value(sql_type, schema, &ConnectValue::Int64(ms), part, target, path)?
        }
        (SqlType::Boolean, _, ConnectValue::Boolean(value)) => Value::Boolean(*value),
        (SqlType::String, _, ConnectValue::String(text)) => Value::string(text),
        (SqlType::String, _, ConnectValue::Bytes(bytes)) if schema.logical().is_none() => {
            Value::string(str::from_utf8(bytes).map_err(|_| mismatch(sql_type, schema, path))?)
        }
        (SqlType::String, Type::Bytes | Type::Array(_) | Type::Map(..) | Type::Struct(_), _) => {
            return Err(mismatch(sql_type, schema, path));
        }
        (SqlType::Bytes, _, ConnectValue::String(text)) => Value::Bytes(text.clone().into()),
        // Dates and times are numbers here.
        (SqlType::String, _, data) => Value::string(java_text(None, data)),
        (SqlType::Bytes, _, ConnectValue::Bytes(bytes)) => Value::Bytes(bytes.clone()),
        (SqlType::Decimal { .. } | SqlType::Numeric, _, data) if let Some(number) = exact_number(schema, data) => {
            let number = match *sql_type {
                SqlType::Decimal { precision, scale } => decimal::fit(&number, precision, scale),
                _ => numeric(number).map_err(|error| error.0),
            };
            let number = number.map_err(|cause| format!("{cause}, path: {}", path()))?;
            limit::made(Value::Decimal(number)).map_err(|error| error.0)?
        }
        (SqlType::Date, _, ConnectValue::String(text)) => {
            Value::Date(iso_date(text).ok_or_else(|| format!("Invalid date at {}", path()))?)
        }
        (SqlType::Timestamp, _, ConnectValue::String(text)) => {
            Value::Timestamp(iso_timestamp(text).ok_or_else(|| format!("Invalid date-time at {}", path()))?.0)
        }
        (SqlType::Numeric | SqlType::TimestampMicros | SqlType::TimestampTz, _, ConnectValue::String(text)) => {
            // Protobuf writes a null as an empty string.
            let value = if text.is_empty() { Ok(Some(Value::Null)) } else { text::parse(sql_type, text) };
            let value = value.map_err(|cause| format!("{cause}, path: {}", path()))?;
            value.ok_or_else(|| format!("Invalid date-time at {}", path()))?
        }
        (SqlType::TimestampMicros | SqlType::TimestampTz, _, ConnectValue::Int64(ms))
            if time_unit(schema).is_none() =>
        {
            text::of_milliseconds(i128::from(*ms) * 1_000).map_err(|cause| format!("{cause}, path: {}", path()))?
        }
        // The shortest decimal form makes the float 19.99 equal to the literal 19.99.
        (SqlType::Double, _, ConnectValue::Float32(number)) if target.is_some() => {
            Value::Double(number.to_string().parse().unwrap_or(f64::NAN))
        }
        (SqlType::Double, _, ConnectValue::Float32(number)) => Value::Double((*number).into()),
        (SqlType::Double, _, ConnectValue::Float64(number)) => Value::Double(*number),
        (SqlType::Array(element), Type::Array(items), ConnectValue::Array(elements)) => {
            let path = || format!("{}->ARRAY", path());
            Value::Array(
                elements
                    .iter()
                    .map(|data| value(element, items, data, part, target, &path))
                    .collect::<Result<_, _>>()?,
            )
        }
        (SqlType::Map(key, item), Type::Map(keys, items), ConnectValue::Map(entries)) => {
            let (key_path, item_path) = (|| format!("{}->MAP_KEY", path()), || format!("{}->MAP_VAL", path()));
            let entry = |(own_key, own_item): &(ConnectValue, ConnectValue)| {
                Ok((
                    value(key, keys, own_key, part, None, &key_path)?,
                    value(item, items, own_item, part, target, &item_path)?,
                ))
            };
            Value::map(entries.iter().map(entry).collect::<Result<Vec<_>, String>>()?)
        }
        (SqlType::Struct(columns), Type::Struct(fields), ConnectValue::Struct(values)) => {
            Value::Struct(Arc::from(record(columns, fields, values, part, target, path)?))
        }
        (sql_type, _, data) => {
            integer(sql_type, schema, data, part).ok_or_else(|| match (data, time_unit(schema)) {
                (ConnectValue::Int64(number), Some(_)) => {
                    format!("The time {number} does not fit {sql_type}, at {}", path())
                }
                _ => mismatch(sql_type, schema, path),
            })?
        }
    })
}

/// The name of Debezium's struct of a scale and digits.
pub(super) const VARIABLE_SCALE: &str = "io.debezium.data.VariableScaleDecimal";

/// A decimal number or an integer.
fn exact_number(schema: &Schema, data: &ConnectValue) -> Option<BigDecimal> {
    let decimal = |digits: &[u8], scale: i32| BigDecimal::new(BigInt::from_signed_bytes_be(digits), scale.into());
    Some(match (schema.logical(), data) {
        (Some(Logical::Decimal { scale }), ConnectValue::Bytes(digits)) => decimal(digits, scale),
        (None, ConnectValue::Int32(number)) => (*number).into(),
        (None, ConnectValue::Int64(number)) => (*number).into(),
        (None, ConnectValue::Struct(fields)) => match &fields[..] {
            [ConnectValue::Int32(scale), ConnectValue::Bytes(digits)] => decimal(digits, *scale),
            _ => return None,
        },
        _ => return None,
    })
}

/// Whether a Protobuf field has values up to 2^64, of which Connect makes the upper half negative.
pub(super) fn is_unsigned(schema: &Schema) -> bool {
    schema
        .parameters
        .get("io.confluent.connect.protobuf.Type")
        .is_some_and(|name| name == "uint64" || name == "fixed64")
}

/// A whole number, if the column can hold it.
fn integer(sql_type: &SqlType, schema: &Schema, data: &ConnectValue, part: Part) -> Option<Value> {
    let number = match data {
        ConnectValue::Int8(number) => i64::from(*number),
        ConnectValue::Int16(number) => i64::from(*number),
        ConnectValue::Int32(number) => i64::from(*number),
        ConnectValue::Int64(number) => *number,
        ConnectValue::Float32(number) => whole((*number).into())?,
        ConnectValue::Float64(number) => whole(*number)?,
        _ => return None,
    };
    Some(match sql_type {
        SqlType::Integer => Value::Integer(i32::try_from(number).ok()?),
        SqlType::Bigint => Value::Bigint(number),
        SqlType::Double => Value::Double(number as f64),
        _ => return temporal(sql_type, schema, number, part),
    })
}

fn whole(number: f64) -> Option<i64> {
    (number.fract() == 0.0 && number.abs() < i64::MAX as f64).then_some(number as i64)
}

/// The SQL type of a logical date or time, and the number of its units in a millisecond. A date counts days.
pub(super) fn time_unit(schema: &Schema) -> Option<(SqlType, i64)> {
    Some(match schema.name.as_deref()? {
        DATE | "io.debezium.time.Date" => (SqlType::Date, 1),
        TIME => (SqlType::Time, 1),
        "time-micros" | "io.debezium.time.MicroTime" => (SqlType::Time, 1_000),
        "io.debezium.time.NanoTime" => (SqlType::Time, 1_000_000),
        TIMESTAMP => (SqlType::TimestampTz, 1),
        "timestamp-micros" => (SqlType::TimestampTz, 1_000),
        "timestamp-nanos" => (SqlType::TimestampTz, 1_000_000),
        "local-timestamp-millis" | "io.debezium.time.Timestamp" => (SqlType::TimestampMicros, 1),
        "local-timestamp-micros" | "io.debezium.time.MicroTimestamp" => (SqlType::TimestampMicros, 1_000),
        "local-timestamp-nanos" | "io.debezium.time.NanoTimestamp" => (SqlType::TimestampMicros, 1_000_000),
        _ => return None,
    })
}

/// A date or a time in the unit of its column. A number without a logical type already has that unit.
fn temporal(sql_type: &SqlType, schema: &Schema, number: i64, part: Part) -> Option<Value> {
    // Only the timestamps in values may lose digits: it would merge distinct keys.
    let may_round = part == Part::Value && sql_type.is_timestamp();
    if matches!(sql_type, SqlType::TimestampMicros | SqlType::TimestampTz) {
        let micros = match time_unit(schema) {
            Some((SqlType::Date, _)) => number.checked_mul(DAY_MS * 1_000),
            Some((_, 1_000_000)) => number
                .checked_add(500)
                .filter(|_| may_round || number % 1_000 == 0)
                .map(|nanos| nanos.div_euclid(1_000)),
            unit => number.checked_mul(1_000 / unit.map_or(1, |(_, units)| units)),
        };
        return checked_timestamp(micros).ok();
    }
    let divided = |units: i64| (may_round || number % units == 0).then(|| number.div_euclid(units));
    let millis = match time_unit(schema) {
        Some((SqlType::Date, _)) => Some(number.checked_mul(DAY_MS)?),
        Some((_, units)) => Some(divided(units)?),
        None => None,
    };
    Some(match (sql_type, millis) {
        (SqlType::Timestamp, _) => Value::Timestamp(millis.unwrap_or(number)),
        (SqlType::Time, _) => Value::Time(millis.unwrap_or(number).try_into().ok()?),
        (SqlType::Date, None) => Value::Date(number.try_into().ok()?),
        (SqlType::Date, Some(millis)) if millis % DAY_MS == 0 => Value::Date((millis / DAY_MS).try_into().ok()?),
        _ => return None,
    })
}

fn mismatch(sql_type: &SqlType, schema: &Schema, path: &dyn Fn() -> String) -> String {
    let expected = super::schema::of_type(sql_type).kind.name();
    format!("Found {} where {expected} is needed, at {}", schema.kind.name(), path())
}
