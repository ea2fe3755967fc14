//! [`adopt`]: the schema of records, as `output.schema.value` gives it in Avro.

use std::sync::Arc;

use ottla_connect_api::DataError;
use ottla_connect_api::data::{Field, Schema, Type, Value};
use ottla_schemas::avro::Schema as AvroSchema;
use ottla_schemas::avro::types::{Definition, Kind, NamedId, Primitive, Type as AvroType};
use ottla_schemas::json::Json;

/// Reads one schema.
struct Adopter<'a> {
    avro: &'a AvroSchema,
    /// The records around the current type.
    open: Vec<NamedId>,
}

/// The schema of a struct.
///
/// # Errors
/// When the text is no schema of a record, or has a type that no value of MongoDB is checked against.
pub(super) fn adopt(text: &str) -> Result<Schema, DataError> {
    let avro = AvroSchema::parse(text, &[]).map_err(|error| DataError::new(error.to_string()))?;
    let schema = Adopter { avro: &avro, open: Vec::new() }.schema(avro.root(), None)?;
    if schema.fields().is_empty() { Err(DataError::new("the schema is not a record schema")) } else { Ok(schema) }
}

impl Adopter<'_> {
    fn schema(&mut self, avro: &AvroType, default: Option<&Json>) -> Result<Schema, DataError> {
        let mut schema = match &avro.kind {
            Kind::Primitive(primitive) => Schema::new(match primitive {
                Primitive::Null => return Err(DataError::new("a field cannot have a null-only type")),
                Primitive::Boolean => Type::Boolean,
                Primitive::Int => Type::Int32,
                Primitive::Long => Type::Int64,
                Primitive::Float => Type::Float32,
                Primitive::Double => Type::Float64,
                Primitive::Bytes => Type::Bytes,
                Primitive::String => Type::String,
            }),
            Kind::Array(items) => Schema::new(Type::Array(self.schema(items, None)?.into())),
            Kind::Map(values) => {
                Schema::new(Type::Map(Arc::new(Schema::new(Type::String)), self.schema(values, None)?.into()))
            }
            Kind::Union(branches) => return self.union(branches),
            Kind::Named(id) => self.record(*id)?,
        };
        if let Some(default) = default {
            let value = value(&schema.kind, default);
            schema.default =
                Some(value.ok_or_else(|| DataError::new(format!("the default {default} has the wrong type")))?);
        }
        Ok(schema)
    }

    /// An optional value.
    fn union(&mut self, branches: &[AvroType]) -> Result<Schema, DataError> {
        let is_null = |branch: &AvroType| branch.kind == Kind::Primitive(Primitive::Null);
        match branches {
            [null, other] | [other, null] if is_null(null) && !is_null(other) => {
                Ok(self.schema(other, None)?.optional())
            }
            _ => Err(DataError::new("a union must consist of null and one other type")),
        }
    }

    fn record(&mut self, id: NamedId) -> Result<Schema, DataError> {
        let named = self.avro.named_type(id);
        let Definition::Record { fields, .. } = &named.definition else {
            let kind = named.definition.kind_name();
            return Err(DataError::new(format!(
                "{}: the type {kind} is not supported: use string or bytes",
                named.name
            )));
        };
        if self.open.contains(&id) {
            return Err(DataError::new(format!("{} is recursive", named.name)));
        }
        self.open.push(id);
        let field = |field: &ottla_schemas::avro::types::Field| {
            let schema = self.schema(&field.field_type, field.default.as_ref());
            let schema = schema.map_err(|error| error.context(&field.name))?;
            Ok::<_, DataError>(Field { name: field.name.clone(), schema: schema.into() })
        };
        let fields = fields.iter().map(field).collect::<Result<_, _>>()?;
        self.open.pop();
        Ok(Schema::new(Type::Struct(fields)).named(named.name.to_string()))
    }
}

/// The value of a default.
fn value(kind: &Type, default: &Json) -> Option<Value> {
    let number = || if let Json::Number(number) = default { Some(number) } else { None };
    Some(match kind {
        Type::Boolean => Value::Boolean(if let Json::Bool(value) = default { *value } else { return None }),
        Type::Int32 => Value::Int32(number()?.as_i64()?.try_into().ok()?),
        Type::Int64 => Value::Int64(number()?.as_i64()?),
        Type::Float32 => Value::Float32(number()?.as_f64()? as f32),
        Type::Float64 => Value::Float64(number()?.as_f64()?),
        Type::String => Value::String(default.as_str()?.to_owned()),
        // Each character is a byte.
        Type::Bytes => {
            let bytes: Option<Vec<u8>> = default.as_str()?.chars().map(|letter| u8::try_from(letter).ok()).collect();
            Value::Bytes(bytes?.into())
        }
        Type::Array(_) if default.as_array()?.is_empty() => Value::Array(Vec::new()),
        Type::Map(..) if default.as_object()?.is_empty() => Value::Map(Vec::new()),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_becomes_a_struct() {
        let text = r#"{"type": "record", "name": "a.Order", "fields": [
            {"name": "id", "type": "long"}, {"name": "note", "type": ["null", "string"]},
            {"name": "tags", "type": {"type": "array", "items": "string"}, "default": []}]}"#;
        let schema = adopt(text).unwrap();
        assert_eq!((schema.name.as_deref(), schema.is_optional), (Some("a.Order"), false));
        let [id, note, tags] = schema.fields() else { panic!("three fields") };
        assert_eq!((&id.schema.kind, id.schema.is_optional), (&Type::Int64, false));
        assert_eq!((&note.schema.kind, note.schema.is_optional), (&Type::String, true));
        assert_eq!(tags.schema.default, Some(Value::Array(Vec::new())));
    }

    #[test]
    fn types_that_are_not_checked_are_refused() {
        for (kind, cause) in [
            (r#"{"type": "enum", "name": "e", "symbols": ["a"]}"#, "enum"),
            (r#"["int", "string"]"#, "union"),
            (r#"["null", "r"]"#, "is recursive"),
        ] {
            let text = format!(r#"{{"type": "record", "name": "r", "fields": [{{"name": "f", "type": {kind}}}]}}"#);
            let refused = adopt(&text).unwrap_err();
            assert!(refused.message.contains(cause), "{refused}");
        }
        assert!(adopt(r#""string""#).is_err());
    }
}
