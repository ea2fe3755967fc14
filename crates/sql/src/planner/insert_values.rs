//! `INSERT INTO … VALUES`: the record of a statement.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::Arc;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bigdecimal::BigDecimal;
use ottla_connect_api::SchemaStore;

use super::Planner;
use super::tools::RowScope;
use crate::ast::{Expression, InsertValues, SourceKind};
use crate::catalog::schema::{ROWOFFSET, ROWPARTITION, ROWTIME, quoted};
use crate::catalog::{Coding, Schema, Source, StatementError, kind_name};
use crate::expression::{compile, standard_conversion};
use crate::formats::{Layout, Part};
use crate::functions::limit;
use crate::time::{parse_date, parse_time, parse_timestamp};
use crate::types::{Field, SqlType};
use crate::value::Value;

/// The bytes of a key or a value; none for null.
pub type Data = Option<Vec<u8>>;

/// A row for the topic of a stream or table.
#[derive(Debug, Clone, PartialEq)]
pub struct NewRow {
    /// The stream or table, whose topic and formats count.
    pub source: Arc<Source>,
    /// A value for each column of the key.
    pub key: Vec<Value>,
    /// A value for each column of the value.
    pub value: Vec<Value>,
    /// `ROWTIME`; without it the time of the insertion counts.
    pub timestamp: Option<i64>,
}

impl NewRow {
    /// Key and value as the topic has them.
    pub fn serialize(&self, schemas: Option<Arc<dyn SchemaStore>>) -> Result<(Data, Data), StatementError> {
        let (topic, schema) = (&self.source.topic, &self.source.schema);
        let part = |part, coding: &Coding, columns, row: &[Value]| {
            let layout = Layout { part, format: coding.format.clone(), wrapping: coding.wrapping, columns };
            Ok::<_, StatementError>(layout.serde(schemas.clone())?.serialize(&topic.name, row)?)
        };
        let key = part(Part::Key, &topic.key, schema.key().cloned().collect(), &self.key)?;
        let value = part(Part::Value, &topic.value, schema.value().cloned().collect(), &self.value)?;
        Ok((key, value))
    }
}

fn refuse<T>(cause: impl Into<String>) -> Result<T, StatementError> {
    Err(StatementError::new(cause))
}

impl Planner<'_> {
    /// Computes the row of `INSERT INTO … VALUES`.
    pub fn new_row(&self, insert: &InsertValues) -> Result<NewRow, StatementError> {
        let name = &insert.target;
        let Some(source) = self.catalog.source(name) else {
            let hint = self.catalog.alternatives(name, None);
            return refuse(format!("Cannot insert values: {} does not exist.{hint}", quoted(name)));
        };
        if source.is_windowed() {
            return refuse(format!("Cannot insert values into {name}: only a query can produce windowed rows."));
        }
        if let Some(view) = self.catalog.sources().find(|one| one.topic.name == source.topic.name && one.is_view()) {
            return refuse(format!("{} is a materialized view, which only its query can change.", view.name));
        }
        if source.is_read_only {
            return refuse(format!(
                "Cannot insert values into the {} {name}, which was created with SOURCE.",
                kind_name(source.kind)
            ));
        }
        let headers = source.schema.headers().map(|column| column.field.name.as_str());
        let headers: Vec<&str> = headers
            .filter(|header| insert.columns.is_empty() || insert.columns.iter().any(|name| name == header))
            .collect();
        if !headers.is_empty() {
            return refuse(format!("Cannot insert values into header columns: {}", headers.join(", ")));
        }
        limit::of_row(|| self.row(insert, source))
            .map_err(|error| StatementError::new(format!("No row was written to '{name}'. {error}")))
    }

    fn row(&self, insert: &InsertValues, source: &Arc<Source>) -> Result<NewRow, StatementError> {
        let schema = &source.schema;
        let all = || schema.key().chain(schema.value()).map(|field| field.name.clone()).collect();
        let columns: Vec<String> = if insert.columns.is_empty() { all() } else { insert.columns.clone() };
        if columns.len() != insert.values.len() {
            let list = |texts: Vec<String>| texts.join(", ");
            return refuse(format!(
                "Each column requires a value. Columns: [{}]. Values: [{}]",
                list(columns.iter().map(|name| quoted(name)).collect()),
                list(insert.values.iter().map(ToString::to_string).collect())
            ));
        }
        let mut values = BTreeMap::new();
        for (name, expression) in columns.iter().zip(&insert.values) {
            let sql_type = match (name.as_str(), schema.find(name)) {
                (ROWTIME, _) => &SqlType::Bigint,
                (ROWPARTITION | ROWOFFSET, _) => {
                    return refuse(format!("The value of {} is assigned by the broker.", quoted(name)));
                }
                (_, Some(column)) => &column.field.sql_type,
                (_, None) => return refuse(format!("There is no column {}.", quoted(name))),
            };
            values.insert(name.as_str(), self.value(name, sql_type, expression)?);
        }
        let missing = schema.key().map(|field| field.name.as_str()).filter(|name| !values.contains_key(name));
        let missing: Vec<&str> = missing.collect();
        if source.kind == SourceKind::Table && !missing.is_empty() {
            return refuse(format!("A table row requires a value for its primary key: {}", missing.join(", ")));
        }
        let timestamp = match values.get(ROWTIME) {
            Some(Value::Bigint(time)) => Some(*time),
            _ => None,
        };
        let value_of = |name: &String| values.get(name.as_str()).cloned().unwrap_or(Value::Null);
        Ok(NewRow {
            source: Arc::clone(source),
            key: schema.key().map(|field| value_of(&field.name)).collect(),
            value: schema.value().map(|field| value_of(&field.name)).collect(),
            timestamp,
        })
    }

    fn value(&self, name: &str, sql_type: &SqlType, expression: &Expression) -> Result<Value, StatementError> {
        // SQL has no literals with parts: these were read with the type of the column.
        if let Expression::Literal(value @ (Value::Null | Value::Array(_) | Value::Map(_) | Value::Struct(_))) =
            expression
        {
            return Ok(value.clone());
        }
        let compiled = compile(expression, &RowScope(&Schema::default()), self.functions)?;
        // In a query the argument of a function is null if it has no value. Nobody asked to insert a null.
        let inner = Cell::new(None);
        let value = compiled.evaluate_reporting(&[], &|error| inner.set(Some(error.clone())));
        let value = inner.take().map_or(value, Err).map_err(|error| StatementError::new(error.to_string()))?;
        coerce(&value, compiled.sql_type(), sql_type).ok_or_else(|| {
            let own = compiled.sql_type().map_or_else(|| "null".to_owned(), ToString::to_string);
            let hint = match (sql_type, &value) {
                (SqlType::Timestamp, Value::String(_)) => ". Write a timestamp as yyyy-mm-ddThh:mm:ss[.S]",
                (SqlType::Time, Value::String(_)) => ". Write a time as hh:mm:ss[.S]",
                (SqlType::Date, Value::String(_)) => ". Write a date as yyyy-mm-dd",
                (SqlType::Bytes, Value::String(_)) => ". Write bytes in Base64",
                _ => "",
            };
            StatementError::new(format!(
                "{} has type {sql_type}, but the value {expression} is of type {own}{hint}",
                quoted(name)
            ))
        })
    }
}

/// A value of a type in another one that it fits without a `CAST`: a wider number, or a time or bytes as text.
fn coerce(value: &Value, own_type: Option<&SqlType>, sql_type: &SqlType) -> Option<Value> {
    Some(match (value, sql_type) {
        (Value::Null, _) => Value::Null,
        (Value::Integer(_), SqlType::Integer)
        | (Value::Bigint(_), SqlType::Bigint)
        | (Value::Double(_), SqlType::Double)
        | (Value::Boolean(_), SqlType::Boolean)
        | (Value::String(_), SqlType::String)
        | (Value::Bytes(_), SqlType::Bytes)
        | (Value::Time(_), SqlType::Time)
        | (Value::Date(_), SqlType::Date)
        | (Value::Timestamp(_), SqlType::Timestamp) => value.clone(),
        (Value::Integer(number), SqlType::Bigint) => Value::Bigint((*number).into()),
        (Value::Integer(number), SqlType::Double) => Value::Double((*number).into()),
        #[expect(clippy::cast_precision_loss, reason = "a double holds fewer digits")]
        (Value::Bigint(number), SqlType::Double) => Value::Double(*number as f64),
        (Value::Decimal(number), SqlType::Double) => Value::Double(number.to_string().parse().ok()?),
        (Value::Integer(number), SqlType::Decimal { precision, scale }) => {
            decimal(&(*number).into(), *precision, *scale)?
        }
        (Value::Bigint(number), SqlType::Decimal { precision, scale }) => {
            decimal(&(*number).into(), *precision, *scale)?
        }
        (Value::Decimal(number), SqlType::Decimal { precision, scale }) => decimal(number, *precision, *scale)?,
        (Value::String(text), SqlType::Decimal { precision, scale }) => {
            decimal(&text.parse().ok()?, *precision, *scale)?
        }
        (Value::String(text), SqlType::Timestamp) => Value::Timestamp(parse_timestamp(text).ok()?),
        (Value::String(text), SqlType::Bytes) => Value::Bytes(BASE64_STANDARD.decode(text.as_bytes()).ok()?.into()),
        (Value::String(text), SqlType::Date) => Value::Date(parse_date(text).ok()?),
        (Value::String(text), SqlType::Time) => Value::Time(parse_time(text).ok()?),
        (Value::Array(values), SqlType::Array(element)) => {
            let Some(SqlType::Array(own)) = own_type else { return None };
            Value::Array(values.iter().map(|value| coerce(value, Some(own), element)).collect::<Option<_>>()?)
        }
        (Value::Map(entries), SqlType::Map(key, value)) => {
            let Some(SqlType::Map(own_key, own_value)) = own_type else { return None };
            let entry = |(name, own): &(Value, Value)| {
                Some((coerce(name, Some(own_key), key)?, coerce(own, Some(own_value), value)?))
            };
            Value::map(entries.iter().map(entry).collect::<Option<Vec<_>>>()?)
        }
        (Value::Struct(values), SqlType::Struct(fields)) => {
            let Some(SqlType::Struct(own)) = own_type else { return None };
            structure(values, own, fields)?
        }
        // A stream has such columns if its query reads a materialized view.
        _ if !sql_type.is_of_ksqldb() => standard_conversion(own_type?, sql_type)?(value).ok()?,
        _ => return None,
    })
}

/// Fields have their places by name. Those that are left out are null, and those that the column lacks are dropped.
fn structure(values: &[Value], own: &[Field], fields: &[Field]) -> Option<Value> {
    let value = |field: &Field| match own.iter().zip(values).find(|(own, _)| own.name == field.name) {
        Some((own, value)) => coerce(value, Some(&own.sql_type), &field.sql_type),
        None => Some(Value::Null),
    };
    limit::absent(fields.len().saturating_sub(own.len())).ok()?;
    Some(Value::Struct(fields.iter().map(value).collect::<Option<_>>()?))
}

fn decimal(number: &BigDecimal, precision: u32, scale: u32) -> Option<Value> {
    let scaled = number.with_scale(scale.into());
    let is_fit = scaled == *number && scaled.digits() <= u64::from(precision.max(1));
    limit::made(is_fit.then_some(Value::Decimal(scaled))?).ok()
}
