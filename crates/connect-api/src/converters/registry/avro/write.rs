//! Values as the JSON that Avro's encoder takes.

use std::collections::HashMap;

use ottla_schemas::avro::types::{Definition, Field as AvroField, Kind, Primitive, Type as AvroType};
use ottla_schemas::avro::{LogicalType, Schema as AvroSchema};
use ottla_schemas::json::Json;
use serde_json::Number;

use super::options::{ANYTHING, Options, UNION};
use crate::DataError;
use crate::data::{Decimal, Logical, Schema, Type, Value};

/// Writes values with a schema of Avro, which can be another than the one made from Connect's schema.
#[derive(Clone, Copy)]
pub(super) struct ValueWriter<'a> {
    pub(super) options: Options,
    pub(super) avro: &'a AvroSchema,
}

impl ValueWriter<'_> {
    pub(super) fn value(self, avro: &AvroType, schema: Option<&Schema>, value: &Value) -> Result<Json, DataError> {
        let rescaled = match value {
            Value::Bytes(bytes) => self.rescaled(avro, schema, bytes)?.map(|bytes| Value::Bytes(bytes.into())),
            _ => None,
        };
        let value = rescaled.as_ref().unwrap_or(value);
        match (&avro.kind, value) {
            (Kind::Union(branches), value) => self.union(branches, schema, value),
            (Kind::Named(id), value) => self.named(avro, &self.avro.named_type(*id).definition, schema, value),
            (Kind::Array(items), Value::Array(elements)) => {
                let inner = if let Some(Type::Array(items)) = kind(schema) { Some(&**items) } else { None };
                elements
                    .iter()
                    .map(|element| self.value(items, inner, element))
                    .collect::<Result<_, _>>()
                    .map(Json::Array)
            }
            (Kind::Array(items), Value::Map(entries)) => self.entries(items, schema, entries),
            (Kind::Map(values), Value::Map(entries)) => {
                let inner = if let Some(Type::Map(_, values)) = kind(schema) { Some(&**values) } else { None };
                let entry = |(key, value): &(Value, Value)| match key {
                    Value::String(key) => Ok((key.clone(), self.value(values, inner, value)?)),
                    _ => Err(DataError::new("a map key is not a string")),
                };
                entries.iter().map(entry).collect::<Result<_, _>>().map(Json::Object)
            }
            (Kind::Primitive(primitive), value) => match (primitive, scalar(value)) {
                (Primitive::String, Some(_)) if !matches!(value, Value::String(_)) => {
                    Err(unfit(self.avro, avro, value))
                }
                (Primitive::Bytes, Some(_)) if !matches!(value, Value::Bytes(_)) => Err(unfit(self.avro, avro, value)),
                (_, Some(json)) => Ok(json),
                (_, None) => Err(unfit(self.avro, avro, value)),
            },
            _ => Err(unfit(self.avro, avro, value)),
        }
    }

    /// The bytes of a decimal in the scale of the Avro type, if that differs from its own.
    pub(super) fn rescaled(
        self,
        avro: &AvroType,
        schema: Option<&Schema>,
        bytes: &[u8],
    ) -> Result<Option<Vec<u8>>, DataError> {
        let Some(Logical::Decimal { scale: own }) = schema.and_then(Schema::logical) else { return Ok(None) };
        let properties = match &avro.kind {
            Kind::Named(id) => &self.avro.named_type(*id).properties,
            _ => &avro.properties,
        };
        let Some(scale) = self.options.scale(properties).filter(|scale| *scale != own) else { return Ok(None) };
        let precision = match self.avro.logical_type(avro) {
            Some(LogicalType::Decimal { precision, .. }) => precision as usize,
            _ => usize::MAX,
        };
        let number = Decimal::from_bytes(bytes, own).and_then(|number| number.with_scale(scale));
        match number.filter(|number| number.precision() <= precision) {
            Some(number) => Ok(Some(number.to_bytes())),
            None => Err(DataError::new(format!(
                "a decimal with scale {own} does not fit the registered schema, whose scale is {scale}: register a \
                 version with scale {own}"
            ))),
        }
    }

    /// The value under the name of its branch.
    fn union(self, branches: &[AvroType], schema: Option<&Schema>, value: &Value) -> Result<Json, DataError> {
        if *value == Value::Null {
            return Ok(Json::Null);
        }
        let not_null = branches.iter().filter(|branch| branch.kind != Kind::Primitive(Primitive::Null));
        let (schema, value, branch) = match (schema, value) {
            // A union is a struct with one field that is not null.
            (Some(schema), Value::Struct(values)) if schema.name.as_deref() == Some(UNION) => {
                let mut fields = schema.fields().iter().zip(values).filter(|(_, value)| **value != Value::Null);
                let Some((field, value)) = fields.next() else { return Ok(Json::Null) };
                let branch = not_null.clone().find(|branch| self.options.branch_name(self.avro, branch) == field.name);
                (Some(&*field.schema), value, branch)
            }
            (schema, value) => {
                let mut fitting = not_null.clone().filter(|branch| self.fits(branch, schema, value));
                (schema, value, fitting.next())
            }
        };
        let branch =
            branch.ok_or_else(|| DataError::new(format!("no union branch matches type {}", value.type_name())))?;
        Ok(Json::Object(vec![(self.avro.branch_name(branch).into_owned(), self.value(branch, schema, value)?)]))
    }

    /// Whether a value can be written as a branch of a union, by its form.
    fn fits(self, branch: &AvroType, schema: Option<&Schema>, value: &Value) -> bool {
        match (&branch.kind, value) {
            (Kind::Primitive(primitive), value) => matches!(
                (primitive, value),
                (Primitive::Boolean, Value::Boolean(_))
                    | (Primitive::Int | Primitive::Long, Value::Int8(_) | Value::Int16(_) | Value::Int32(_))
                    | (Primitive::Long, Value::Int64(_))
                    | (Primitive::Float | Primitive::Double, Value::Float32(_))
                    | (Primitive::Double, Value::Float64(_))
                    | (Primitive::Bytes, Value::Bytes(_))
                    | (Primitive::String, Value::String(_))
            ),
            (Kind::Array(_), Value::Array(_) | Value::Map(_)) | (Kind::Map(_), Value::Map(_)) => true,
            (Kind::Named(id), value) => {
                let named = self.avro.named_type(*id);
                match (&named.definition, value) {
                    (Definition::Record { .. }, Value::Struct(_)) => {
                        let name = schema.and_then(|schema| schema.name.as_ref());
                        name.is_none_or(|name| self.options.full_name(name) == named.name.to_string())
                    }
                    (Definition::Enum { symbols, .. }, Value::String(symbol)) => symbols.contains(symbol),
                    (Definition::Fixed { .. }, Value::Bytes(_)) => true,
                    (Definition::Record { .. }, _) => named.name.to_string() == ANYTHING,
                    _ => false,
                }
            }
            _ => false,
        }
    }

    fn named(
        self,
        avro: &AvroType,
        definition: &Definition,
        schema: Option<&Schema>,
        value: &Value,
    ) -> Result<Json, DataError> {
        match (definition, value) {
            (Definition::Record { fields, .. }, value) if schema.is_none() => self.anything(fields, value),
            (Definition::Record { fields, .. }, Value::Struct(values)) => {
                let own = schema.map_or(&[][..], Schema::fields).iter().zip(values);
                let own: HashMap<String, _> =
                    own.map(|(field, value)| (self.options.name(&field.name), (field, value))).collect();
                let member = |field: &AvroField| {
                    let json = match (own.get(&field.name), &field.default) {
                        (Some((own, value)), _) => {
                            let default = own.schema.default_for_null(self.options.null_is_default);
                            let default = default.filter(|_| **value == Value::Null);
                            self.value(&field.field_type, Some(&own.schema), default.unwrap_or(value))
                        }
                        (None, Some(default)) => Ok(self.with_branches(&field.field_type, default)),
                        (None, None) => Err(DataError::new("the field is missing from the value")),
                    };
                    json.map(|json| (field.name.clone(), json)).map_err(|error| error.context(&field.name))
                };
                fields.iter().map(member).collect::<Result<_, _>>().map(Json::Object)
            }
            (Definition::Enum { .. }, Value::String(symbol)) => Ok(Json::String(symbol.clone())),
            (Definition::Fixed { size }, Value::Bytes(bytes)) => {
                // A decimal number may have fewer bytes; its sign fills the others.
                let is_decimal = schema.is_some_and(|schema| schema.logical().is_some());
                let missing = size.saturating_sub(bytes.len()).min(if is_decimal { *size } else { 0 });
                let sign = if bytes.first().is_some_and(|first| first & 0x80 != 0) { 'ÿ' } else { '\0' };
                let padded = std::iter::repeat_n(sign, missing).chain(bytes.iter().map(|byte| char::from(*byte)));
                Ok(Json::String(padded.collect()))
            }
            _ => Err(unfit(self.avro, avro, value)),
        }
    }

    /// The entries of a map whose keys are no strings.
    fn entries(self, items: &AvroType, schema: Option<&Schema>, entries: &[(Value, Value)]) -> Result<Json, DataError> {
        let (keys, values) = if let Some(Type::Map(keys, values)) = kind(schema) {
            (Some(&**keys), Some(&**values))
        } else {
            (None, None)
        };
        let Some([key_field, value_field]) = self.entry_fields(items) else {
            return Err(DataError::new("the schema of a map has no entries"));
        };
        let entry = |(key, value): &(Value, Value)| {
            Ok(Json::Object(vec![
                ("key".to_owned(), self.value(&key_field.field_type, keys, key)?),
                ("value".to_owned(), self.value(&value_field.field_type, values, value)?),
            ]))
        };
        entries.iter().map(entry).collect::<Result<_, _>>().map(Json::Array)
    }

    fn entry_fields(&self, items: &AvroType) -> Option<&[AvroField; 2]> {
        let Kind::Named(id) = &items.kind else { return None };
        let Definition::Record { fields, .. } = &self.avro.named_type(*id).definition else { return None };
        fields.as_slice().try_into().ok()
    }

    /// The record of a value without a schema: the field of its type is not null.
    fn anything(self, fields: &[AvroField], value: &Value) -> Result<Json, DataError> {
        let name = match value {
            Value::Null => "",
            Value::Int8(_) | Value::Int16(_) | Value::Int32(_) => "int",
            Value::Int64(_) => "long",
            Value::Float32(_) => "float",
            Value::Float64(_) => "double",
            value => value.type_name(),
        };
        let member = |field: &AvroField| {
            let json = if field.name == name { self.value(&field.field_type, None, value)? } else { Json::Null };
            Ok((field.name.clone(), json))
        };
        if !name.is_empty() && !fields.iter().any(|field| field.name == name) {
            return Err(DataError::new(format!("a {name} requires a schema")));
        }
        fields.iter().map(member).collect::<Result<_, _>>().map(Json::Object)
    }

    /// A default in the form of data, where the branch of a union has its name. The first branch is the default's.
    fn with_branches(self, avro: &AvroType, default: &Json) -> Json {
        match (&avro.kind, default) {
            (_, Json::Null) => Json::Null,
            (Kind::Union(branches), default) => match branches.first() {
                Some(first) => {
                    Json::Object(vec![(self.avro.branch_name(first).into_owned(), self.with_branches(first, default))])
                }
                None => Json::Null,
            },
            (Kind::Array(items), Json::Array(elements)) => {
                Json::Array(elements.iter().map(|element| self.with_branches(items, element)).collect())
            }
            (Kind::Map(values), Json::Object(members)) => Json::Object(
                members.iter().map(|(key, value)| (key.clone(), self.with_branches(values, value))).collect(),
            ),
            (Kind::Named(id), Json::Object(_)) => {
                let Definition::Record { fields, .. } = &self.avro.named_type(*id).definition else {
                    return default.clone();
                };
                let member = |field: &AvroField| {
                    Some((field.name.clone(), self.with_branches(&field.field_type, default.get(&field.name)?)))
                };
                Json::Object(fields.iter().filter_map(member).collect())
            }
            _ => default.clone(),
        }
    }
}

fn kind(schema: Option<&Schema>) -> Option<&Type> {
    schema.map(|schema| &schema.kind)
}

fn unfit(schema: &AvroSchema, avro: &AvroType, value: &Value) -> DataError {
    DataError::new(format!("a value of type {} does not match {}", value.type_name(), schema.branch_name(avro)))
}

/// The JSON of a value without parts. Each byte is a character.
pub(super) fn scalar(value: &Value) -> Option<Json> {
    let floating = |number: f64, text: String| Number::from_f64(number).map_or(Json::String(text), Json::Number);
    Some(match value {
        Value::Int8(number) => Json::Number((*number).into()),
        Value::Int16(number) => Json::Number((*number).into()),
        Value::Int32(number) => Json::Number((*number).into()),
        Value::Int64(number) => Json::Number((*number).into()),
        Value::Float32(number) => floating((*number).into(), crate::data::java::float(*number)),
        Value::Float64(number) => floating(*number, crate::data::java::double(*number)),
        Value::Boolean(value) => Json::Bool(*value),
        Value::String(text) => Json::String(text.clone()),
        Value::Bytes(bytes) => Json::String(bytes.iter().map(|byte| char::from(*byte)).collect()),
        Value::Null | Value::Array(_) | Value::Map(_) | Value::Struct(_) => return None,
    })
}
