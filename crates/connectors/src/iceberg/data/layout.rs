//! The columns of a Parquet file for a table: [`parquet()`] for the file, [`rows`] for what divides rows among them.

use std::sync::Arc;

use ottla_connect_api::DataError;
use ottla_connect_api::data::{Field as ConnectField, Schema as ConnectSchema, Type as ConnectType};
use parquet::basic::{DecimalType, LogicalType, Repetition, TimeUnit, Type as Physical};
use parquet::errors::Result as ParquetResult;
use parquet::schema::types::{Type as Parquet, TypePtr};

use crate::iceberg::format::decimal::width;
use crate::iceberg::format::types::{Field, Type};

/// The schema of rows, whose values have the types of Parquet's columns.
pub(crate) fn rows(columns: &[Field]) -> ConnectSchema {
    let field = |column: &Field| ConnectField { name: column.name.clone(), schema: Arc::new(row(column)) };
    ConnectSchema::new(ConnectType::Struct(columns.iter().map(field).collect()))
}

fn row(column: &Field) -> ConnectSchema {
    let kind = match &column.kind {
        Type::Boolean => ConnectType::Boolean,
        Type::Int | Type::Date | Type::Decimal { precision: ..=9, .. } => ConnectType::Int32,
        Type::Long | Type::Time | Type::Timestamp { .. } | Type::Decimal { precision: ..=18, .. } => ConnectType::Int64,
        Type::Float => ConnectType::Float32,
        Type::Double => ConnectType::Float64,
        Type::String => ConnectType::String,
        Type::Decimal { .. } | Type::Uuid | Type::Fixed(_) | Type::Binary => ConnectType::Bytes,
        Type::Struct(fields) => rows(fields).kind,
        Type::List(element) => ConnectType::Array(Arc::new(row(element))),
        Type::Map(key, value) => ConnectType::Map(Arc::new(row(key)), Arc::new(row(value))),
    };
    let schema = ConnectSchema::new(kind);
    if column.is_required { schema } else { schema.optional() }
}

/// The schema of a file. Each column has the id of the table's.
///
/// # Errors
/// When a struct has no fields.
pub(crate) fn parquet(columns: &[Field]) -> Result<Parquet, DataError> {
    let build = || Parquet::group_type_builder("table").with_fields(members(columns)?).build();
    build().map_err(|error| DataError::new(format!("the columns cannot be represented in Parquet: {error}")))
}

fn members(columns: &[Field]) -> ParquetResult<Vec<TypePtr>> {
    columns.iter().map(member).collect()
}

fn member(column: &Field) -> ParquetResult<TypePtr> {
    let repetition = if column.is_required { Repetition::REQUIRED } else { Repetition::OPTIONAL };
    let group = |logical: Option<LogicalType>, fields: Vec<TypePtr>| {
        let group = Parquet::group_type_builder(&column.name).with_id(Some(column.id)).with_repetition(repetition);
        group.with_logical_type(logical).with_fields(fields).build()
    };
    let repeated = |name: &str, fields: Vec<TypePtr>| {
        let group = Parquet::group_type_builder(name).with_repetition(Repetition::REPEATED).with_fields(fields);
        Ok::<_, parquet::errors::ParquetError>(vec![Arc::new(group.build()?)])
    };
    let built = match &column.kind {
        Type::Struct(fields) => group(None, members(fields)?),
        Type::List(element) => group(Some(LogicalType::List), repeated("list", vec![member(element)?])?),
        Type::Map(key, value) => {
            group(Some(LogicalType::Map), repeated("key_value", vec![member(key)?, member(value)?])?)
        }
        kind => {
            let (physical, logical, len) = primitive(kind);
            let mut builder = Parquet::primitive_type_builder(&column.name, physical);
            if let Some(LogicalType::Decimal(DecimalType { scale, precision })) = logical {
                builder = builder.with_scale(scale).with_precision(precision);
            }
            let builder = builder.with_id(Some(column.id)).with_repetition(repetition).with_logical_type(logical);
            builder.with_length(len.and_then(|len| i32::try_from(len).ok()).unwrap_or(-1)).build()
        }
    };
    built.map(Arc::new)
}

/// The type in Parquet, what it means, and the length of values of one length.
fn primitive(kind: &Type) -> (Physical, Option<LogicalType>, Option<usize>) {
    let unit = TimeUnit::MICROS;
    match kind {
        Type::Boolean => (Physical::BOOLEAN, None, None),
        Type::Int => (Physical::INT32, None, None),
        Type::Long => (Physical::INT64, None, None),
        Type::Float => (Physical::FLOAT, None, None),
        Type::Double => (Physical::DOUBLE, None, None),
        Type::Decimal { precision, scale } => {
            let logical = LogicalType::decimal(scale.cast_signed(), precision.cast_signed());
            let (physical, len) = match precision {
                ..=9 => (Physical::INT32, None),
                ..=18 => (Physical::INT64, None),
                _ => (Physical::FIXED_LEN_BYTE_ARRAY, Some(width(*precision))),
            };
            (physical, Some(logical), len)
        }
        Type::Date => (Physical::INT32, Some(LogicalType::Date), None),
        Type::Time => (Physical::INT64, Some(LogicalType::time(false, unit)), None),
        Type::Timestamp { has_zone } => (Physical::INT64, Some(LogicalType::timestamp(*has_zone, unit)), None),
        Type::String => (Physical::BYTE_ARRAY, Some(LogicalType::String), None),
        Type::Uuid => (Physical::FIXED_LEN_BYTE_ARRAY, Some(LogicalType::Uuid), Some(16)),
        Type::Fixed(len) => (Physical::FIXED_LEN_BYTE_ARRAY, None, Some(*len)),
        Type::Binary | Type::Struct(_) | Type::List(_) | Type::Map(..) => (Physical::BYTE_ARRAY, None, None),
    }
}
