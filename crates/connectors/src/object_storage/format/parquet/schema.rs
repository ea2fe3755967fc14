//! The schema of Parquet for one of Connect.

use std::sync::Arc;

use ottla_connect_api::DataError;
use ottla_connect_api::data::{Field, Logical, Schema, Type};
use parquet::basic::{DecimalType, LogicalType, Repetition, TimeUnit, Type as Physical};
use parquet::schema::types::{Type as Parquet, TypePtr};

use super::failed;

/// How deeply schemas contain each other at most.
const MAX_DEPTH: usize = 100;
/// The parameter with the digits of a decimal number, and their number without it.
const PRECISION: &str = "connect.decimal.precision";
const DEFAULT_PRECISION: i32 = 64;

/// The schema of records.
///
/// # Errors
/// When they are no structs, or Parquet has no such fields.
pub(super) fn root(schema: &Schema) -> Result<Parquet, DataError> {
    let Type::Struct(fields) = &schema.kind else {
        return Err(DataError::new(format!("a Parquet row must be a struct, not {}", schema.kind.name())));
    };
    let name = schema.name.as_deref().unwrap_or("ConnectDefault");
    Parquet::group_type_builder(name).with_fields(members(fields, 0)?).build().map_err(failed)
}

fn members(fields: &[Field], depth: usize) -> Result<Vec<TypePtr>, DataError> {
    if depth >= MAX_DEPTH {
        return Err(DataError::new("the schema is nested too deeply"));
    }
    if fields.is_empty() {
        return Err(DataError::new("a struct without fields cannot be represented in Parquet"));
    }
    fields.iter().map(|field| member(&field.name, &field.schema, field.schema.is_optional, depth)).collect()
}

fn member(name: &str, schema: &Schema, is_optional: bool, depth: usize) -> Result<TypePtr, DataError> {
    let repetition = if is_optional { Repetition::OPTIONAL } else { Repetition::REQUIRED };
    let group = |logical: Option<LogicalType>, fields: Vec<TypePtr>| {
        let group = Parquet::group_type_builder(name).with_repetition(repetition).with_logical_type(logical);
        group.with_fields(fields).build()
    };
    let repeated = |name: &str, fields: Vec<TypePtr>| {
        let group = Parquet::group_type_builder(name).with_repetition(Repetition::REPEATED).with_fields(fields);
        group.build().map(|group| vec![Arc::new(group)]).map_err(failed)
    };
    let inner = |name: &str, schema: &Schema, is_optional| {
        if depth >= MAX_DEPTH {
            return Err(DataError::new("the schema is nested too deeply"));
        }
        member(name, schema, is_optional, depth + 1)
    };
    let built = match &schema.kind {
        Type::Struct(fields) => group(None, members(fields, depth + 1)?),
        Type::Array(items) => {
            let element = inner("element", items, items.is_optional)?;
            group(Some(LogicalType::List), repeated("list", vec![element])?)
        }
        Type::Map(keys, values) => {
            let entry = vec![inner("key", keys, false)?, inner("value", values, values.is_optional)?];
            group(Some(LogicalType::Map), repeated("key_value", entry)?)
        }
        _ => {
            let (physical, logical) = column(schema);
            let mut builder = Parquet::primitive_type_builder(name, physical).with_repetition(repetition);
            if let Some(LogicalType::Decimal(DecimalType { scale, precision })) = logical {
                builder = builder.with_scale(scale).with_precision(precision);
            }
            builder.with_logical_type(logical).build()
        }
    };
    built.map(Arc::new).map_err(failed)
}

/// The types of a value without parts.
fn column(schema: &Schema) -> (Physical, Option<LogicalType>) {
    let integer = |bit_width| Some(LogicalType::integer(bit_width, true));
    let (is_adjusted_to_u_t_c, unit) = (true, TimeUnit::MILLIS);
    match (schema.logical(), &schema.kind) {
        (Some(Logical::Decimal { scale }), _) => {
            let given = schema.parameters.get(PRECISION).and_then(|precision| precision.parse().ok());
            let precision = given.unwrap_or(DEFAULT_PRECISION).max(scale);
            (Physical::BYTE_ARRAY, Some(LogicalType::decimal(scale, precision)))
        }
        (Some(Logical::Date), _) => (Physical::INT32, Some(LogicalType::Date)),
        (Some(Logical::Time), _) => (Physical::INT32, Some(LogicalType::time(is_adjusted_to_u_t_c, unit))),
        (Some(Logical::Timestamp), _) => (Physical::INT64, Some(LogicalType::timestamp(is_adjusted_to_u_t_c, unit))),
        (_, Type::Boolean) => (Physical::BOOLEAN, None),
        (_, Type::Int8) => (Physical::INT32, integer(8)),
        (_, Type::Int16) => (Physical::INT32, integer(16)),
        (_, Type::Int32) => (Physical::INT32, None),
        (_, Type::Int64) => (Physical::INT64, None),
        (_, Type::Float32) => (Physical::FLOAT, None),
        (_, Type::Float64) => (Physical::DOUBLE, None),
        (_, Type::String) => (Physical::BYTE_ARRAY, Some(LogicalType::String)),
        (_, Type::Bytes | Type::Array(_) | Type::Map(..) | Type::Struct(_)) => (Physical::BYTE_ARRAY, None),
    }
}
