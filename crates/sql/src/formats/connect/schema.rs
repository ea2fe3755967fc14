//! Schemas of Kafka Connect for types of SQL, and back.

use std::cell::Cell;
use std::sync::Arc;

use ottla_connect_api::data::{Field as ConnectField, Logical, Schema, Type};

use crate::types::{Field, SqlType};

/// The parameter of a decimal number with all its digits.
const PRECISION: &str = "connect.decimal.precision";
/// The digits of a decimal number without the parameter.
const DEFAULT_PRECISION: u32 = 64;

/// The names of the strings for the types of standard SQL. Connect's decimals have a fixed scale, and its timestamps
/// only milliseconds.
pub(super) const NUMERIC: &str = ottla_connect_api::capture::NUMERIC;
pub(super) const LOCAL_TIMESTAMP: &str = "io.debezium.time.IsoTimestamp";
pub(super) const ZONED_TIMESTAMP: &str = "io.debezium.time.ZonedTimestamp";

/// The schema of a type. Null is always a value.
pub(super) fn of_type(sql_type: &SqlType) -> Schema {
    let schema = match sql_type {
        SqlType::Boolean => Schema::new(Type::Boolean),
        SqlType::Integer => Schema::new(Type::Int32),
        SqlType::Bigint => Schema::new(Type::Int64),
        SqlType::Double => Schema::new(Type::Float64),
        SqlType::Decimal { precision, scale } => {
            let mut schema = Logical::Decimal { scale: i32::try_from(*scale).unwrap_or(i32::MAX) }.schema();
            schema.parameters.insert(PRECISION.to_owned(), precision.to_string());
            schema
        }
        SqlType::String => Schema::new(Type::String),
        SqlType::Bytes => Schema::new(Type::Bytes),
        SqlType::Time => Logical::Time.schema(),
        SqlType::Date => Logical::Date.schema(),
        SqlType::Timestamp => Logical::Timestamp.schema(),
        SqlType::Numeric => Schema::new(Type::String).named(NUMERIC),
        SqlType::TimestampMicros => Schema::new(Type::String).named(LOCAL_TIMESTAMP),
        SqlType::TimestampTz => Schema::new(Type::String).named(ZONED_TIMESTAMP),
        SqlType::Array(element) => Schema::new(Type::Array(of_type(element).into())),
        SqlType::Map(key, value) => Schema::new(Type::Map(of_type(key).into(), of_type(value).into())),
        SqlType::Struct(fields) => of_columns(fields),
    };
    schema.optional()
}

/// The schema of a record with a field for each column.
pub(super) fn of_columns(columns: &[Field]) -> Schema {
    let field = |column: &Field| ConnectField { name: column.name.clone(), schema: of_type(&column.sql_type).into() };
    Schema::new(Type::Struct(columns.iter().map(field).collect()))
}

/// Reads the types of a schema that the schema registry has.
#[derive(Debug, Default)]
pub(in crate::formats) struct TypeReader {
    /// Whether names keep their case. Otherwise they are in upper case, as those without backticks.
    pub(in crate::formats) keeps_case: bool,
    /// The fields that SQL has no type for, with the reason. They are left out.
    pub(in crate::formats) skipped: Vec<String>,
}

impl TypeReader {
    /// The type of a schema. The error names a type that SQL does not have.
    pub(super) fn sql_type(&mut self, schema: &Schema) -> Result<SqlType, String> {
        Ok(match (&schema.kind, schema.logical()) {
            (Type::Int32, Some(Logical::Time)) => SqlType::Time,
            (Type::Int32, Some(Logical::Date)) => SqlType::Date,
            (Type::Int64, Some(Logical::Timestamp)) => SqlType::Timestamp,
            (Type::Bytes, Some(Logical::Decimal { scale })) => decimal(schema, scale)?,
            (Type::Int8 | Type::Int16 | Type::Int32, _) => SqlType::Integer,
            (Type::Int64, _) => SqlType::Bigint,
            (Type::Float32 | Type::Float64, _) => SqlType::Double,
            (Type::Boolean, _) => SqlType::Boolean,
            (Type::String, _) => SqlType::String,
            (Type::Bytes, _) => SqlType::Bytes,
            (Type::Array(element), _) => SqlType::array(self.sql_type(element)?),
            (Type::Map(key, value), _) => {
                let (key, value) = (self.sql_type(key)?, self.sql_type(value)?);
                if matches!(
                    key,
                    SqlType::Double
                        | SqlType::Decimal { .. }
                        | SqlType::Bytes
                        | SqlType::Array(_)
                        | SqlType::Map(..)
                        | SqlType::Struct(_)
                ) {
                    return Err(format!("A MAP cannot have keys of type {key}"));
                }
                SqlType::map(SqlType::String, value)
            }
            (Type::Struct(fields), _) => SqlType::Struct(self.fields(fields).into()),
        })
    }

    /// The fields of a record that SQL has types for.
    pub(in crate::formats) fn fields(&mut self, fields: &[ConnectField]) -> Vec<Field> {
        let mut found = Vec::with_capacity(fields.len());
        for field in fields {
            let name = if self.keeps_case { field.name.clone() } else { field.name.to_uppercase() };
            match self.sql_type(&field.schema) {
                Ok(sql_type) => found.push(Field { name, sql_type }),
                Err(cause) => self.skipped.push(format!("{}: {cause}", field.name)),
            }
        }
        found
    }
}

fn decimal(schema: &Schema, scale: i32) -> Result<SqlType, String> {
    let precision = match schema.parameters.get(PRECISION) {
        None => DEFAULT_PRECISION,
        Some(digits) => digits.parse().map_err(|_| format!("Invalid decimal precision: {digits}"))?,
    };
    match u32::try_from(scale) {
        Ok(scale) if precision > 0 && scale <= precision => Ok(SqlType::Decimal { precision, scale }),
        _ => Err(format!("Unsupported decimal with precision {precision} and scale {scale}")),
    }
}

/// The schema with names that Avro allows: records and entries of maps have the names of the fields around them.
///
/// # Errors
/// When a field has a name that Avro does not allow.
pub(super) fn named_for_avro(schema: &Schema, full_name: &str) -> Result<Schema, String> {
    full_name.split('.').try_for_each(check_avro_name)?;
    let mut named = with_avro_names(schema, full_name, &Cell::new(0))?;
    named.is_optional = false;
    if schema.is_optional && !matches!(schema.kind, Type::Array(_) | Type::Map(..) | Type::Struct(_)) {
        named.version = None;
    }
    Ok(named)
}

/// `bytes` counts the names, each of which has those of the fields around it.
fn with_avro_names(schema: &Schema, context: &str, bytes: &Cell<usize>) -> Result<Schema, String> {
    if matches!(schema.kind, Type::Struct(_) | Type::Map(..)) {
        bytes.set(bytes.get() + context.len());
    }
    if bytes.get() > crate::size::MAX_COLUMNS {
        return Err("The column names are too long for this number of structs.".to_owned());
    }
    let mut named = schema.clone();
    named.kind = match &schema.kind {
        Type::Struct(fields) => {
            named.name = schema.name.clone().or_else(|| Some(context.to_owned()));
            let field = |field: &ConnectField| {
                let name = field.name.replace('.', "_");
                check_avro_name(&name)?;
                let schema = with_avro_names(&field.schema, &format!("{context}_{}", field.name), bytes)?;
                Ok::<_, String>(ConnectField { name, schema: schema.into() })
            };
            Type::Struct(fields.iter().map(field).collect::<Result<_, _>>()?)
        }
        Type::Array(items) => Type::Array(with_avro_names(items, context, bytes)?.into()),
        Type::Map(keys, values) => {
            named.name = Some(context.to_owned());
            let part = |schema: &Arc<Schema>, name: &str| with_avro_names(schema, &format!("{context}_{name}"), bytes);
            Type::Map(part(keys, "MapKey")?.into(), part(values, "MapValue")?.into())
        }
        scalar => scalar.clone(),
    };
    Ok(named)
}

fn check_avro_name(name: &str) -> Result<(), String> {
    let fault = match name.chars().next() {
        None => "a name is empty".to_owned(),
        Some(first) if !first.is_alphabetic() && first != '_' => {
            format!("{name} must start with a letter or an underscore")
        }
        _ if !name.chars().all(|letter| letter.is_alphanumeric() || letter == '_') => {
            format!("{name} may contain only letters, digits and underscores")
        }
        _ => return Ok(()),
    };
    Err(format!("Avro does not allow this name: {fault}"))
}
