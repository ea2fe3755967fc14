//! The types of columns for records: of their schema, or of a value without one.

use ottla_connect_api::data::{Logical, Schema, Type as ConnectType, Value};

use crate::iceberg::format::types::{Field, MAX_PRECISION, Type};

/// How deeply types contain each other at most.
const MAX_DEPTH: usize = 100;
/// The parameter of a schema with the number of digits of its decimals.
const PRECISION: &str = "connect.decimal.precision";

/// The type for values of a schema. `None` if no column has such values, as with a struct without fields. With
/// `forces_optional`, nothing is required.
pub(crate) fn of_schema(schema: &Schema, forces_optional: bool) -> Option<Type> {
    of_schema_at(schema, forces_optional, 0)
}

/// The fields of a struct. Those that no column has are left out.
pub(crate) fn fields(schema: &Schema, forces_optional: bool) -> Vec<Field> {
    fields_at(schema, forces_optional, 0)
}

fn fields_at(schema: &Schema, forces_optional: bool, depth: usize) -> Vec<Field> {
    let field = |field: &ottla_connect_api::data::Field| {
        let kind = of_schema_at(&field.schema, forces_optional, depth + 1)?;
        let doc = field.schema.doc.clone();
        Some(Field { doc, ..Field::new(&field.name, !forces_optional && !field.schema.is_optional, kind) })
    };
    schema.fields().iter().filter_map(field).collect()
}

fn of_schema_at(schema: &Schema, forces_optional: bool, depth: usize) -> Option<Type> {
    if depth >= MAX_DEPTH {
        return None;
    }
    let part = |name: &str, part: &Schema| {
        let kind = of_schema_at(part, forces_optional, depth + 1)?;
        Some(Box::new(Field::new(name, name == "key" || !forces_optional && !part.is_optional, kind)))
    };
    Some(match (schema.logical(), &schema.kind) {
        (Some(Logical::Decimal { scale }), _) => {
            let precision = schema.parameters.get(PRECISION).and_then(|precision| precision.parse::<u32>().ok());
            // A negative scale adds zeros to the digits.
            let digits = precision.unwrap_or_default().saturating_add(scale.min(0).unsigned_abs());
            match scale.max(0).unsigned_abs() {
                scale if scale.max(digits) > MAX_PRECISION => Type::String,
                scale => Type::Decimal { precision: MAX_PRECISION, scale },
            }
        }
        (Some(Logical::Date), _) => Type::Date,
        (Some(Logical::Time), _) => Type::Time,
        (Some(Logical::Timestamp), _) => Type::Timestamp { has_zone: true },
        (_, ConnectType::Boolean) => Type::Boolean,
        (_, ConnectType::Int8 | ConnectType::Int16 | ConnectType::Int32) => Type::Int,
        (_, ConnectType::Int64) => Type::Long,
        (_, ConnectType::Float32) => Type::Float,
        (_, ConnectType::Float64) => Type::Double,
        (_, ConnectType::String) if schema.name.as_deref() == Some("uuid") => Type::Uuid,
        (_, ConnectType::String) => Type::String,
        (_, ConnectType::Bytes) => Type::Binary,
        (_, ConnectType::Array(items)) => Type::List(part("element", items)?),
        (_, ConnectType::Map(keys, values)) => Type::Map(part("key", keys)?, part("value", values)?),
        (_, ConnectType::Struct(_)) => Type::Struct(fields_at(schema, forces_optional, depth)).with_fields()?,
    })
}

/// The type for a value without a schema. An object is a struct. `None` while nothing is known, as with an empty list.
pub(crate) fn of_value(value: &Value) -> Option<Type> {
    of_value_at(value, 0)
}

fn of_value_at(value: &Value, depth: usize) -> Option<Type> {
    Some(match value {
        Value::Null | Value::Struct(_) => return None,
        // A string column stores the remaining levels as JSON.
        Value::Array(_) | Value::Map(_) if depth >= MAX_DEPTH => Type::String,
        Value::String(_) => Type::String,
        Value::Boolean(_) => Type::Boolean,
        Value::Int8(_) | Value::Int16(_) | Value::Int32(_) | Value::Int64(_) => Type::Long,
        Value::Float32(_) | Value::Float64(_) => Type::Double,
        Value::Bytes(_) => Type::Binary,
        Value::Array(elements) => {
            let element =
                elements.iter().filter_map(|element| of_value_at(element, depth + 1)).reduce(|mut all, next| {
                    all.include(next);
                    all
                })?;
            Type::List(Box::new(Field::new("element", false, element)))
        }
        Value::Map(entries) => {
            let field = |(key, value): &(Value, Value)| {
                let Value::String(name) = key else { return None };
                Some(Field::new(name, false, of_value_at(value, depth + 1)?))
            };
            Type::Struct(entries.iter().filter_map(field).collect()).with_fields()?
        }
    })
}

impl Type {
    /// Widens an inferred type, so that it also holds the values of another one.
    pub(crate) fn include(&mut self, other: Self) {
        match (self, other) {
            (Self::Struct(fields), Self::Struct(others)) => {
                for other in others {
                    match fields.iter_mut().find(|field| field.name == other.name) {
                        Some(field) => field.kind.include(other.kind),
                        None => fields.push(other),
                    }
                }
            }
            (Self::List(element), Self::List(other)) => element.kind.include(other.kind),
            (this, other) if *this == other => {}
            (this @ (Self::Long | Self::Double), Self::Long | Self::Double) => *this = Self::Double,
            // A string column stores any value.
            (this, _) => *this = Self::String,
        }
    }

    /// A struct without fields has no column.
    fn with_fields(self) -> Option<Self> {
        Some(self).filter(|kind| !kind.parts().is_empty())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::testing::field;

    #[test]
    fn a_schema_becomes_columns() {
        let schema = Schema::new(ConnectType::Struct(vec![
            field("id", Schema::new(ConnectType::Int16)),
            field("price", Logical::Decimal { scale: 2 }.schema().optional()),
            field("at", Logical::Timestamp.schema()),
            field("key", Schema::new(ConnectType::String).named("uuid")),
            field("tags", Schema::new(ConnectType::Array(Arc::new(Schema::new(ConnectType::String))))),
            field("empty", Schema::new(ConnectType::Struct(Vec::new()))),
        ]));
        let names = |forces_optional| {
            let fields = fields(&schema, forces_optional);
            fields.iter().map(|field| (field.kind.name(), field.is_required)).collect::<Vec<_>>()
        };
        let expected =
            [("int", true), ("decimal(38, 2)", false), ("timestamptz", true), ("uuid", true), ("list", true)];
        assert_eq!(names(false), expected.map(|(name, is_required)| (name.to_owned(), is_required)));
        assert!(names(true).iter().all(|(_, is_required)| !is_required));
    }

    #[test]
    fn a_value_becomes_columns_of_what_it_has() {
        let text = |text: &str| Value::String(text.to_owned());
        let object = Value::Map(vec![
            (text("n"), Value::Int64(1)),
            (text("none"), Value::Null),
            (text("list"), Value::Array(vec![Value::Null, Value::Float64(1.0)])),
            (text("empty"), Value::Map(Vec::new())),
        ]);
        let Some(Type::Struct(fields)) = of_value(&object) else { panic!("no struct") };
        let names: Vec<(&str, String)> = fields.iter().map(|field| (field.name.as_str(), field.kind.name())).collect();
        assert_eq!(names, [("n", "long".to_owned()), ("list", "list".to_owned())]);
        assert_eq!(of_value(&Value::Array(Vec::new())), None);
    }

    #[test]
    fn a_list_has_the_type_of_all_its_elements_in_any_order() {
        let object = |name: &str, value| Value::Map(vec![(Value::String(name.to_owned()), value)]);
        let list = |kind| Type::List(Box::new(Field::new("element", false, kind)));
        let (whole, fraction) = (Value::Int64(1), Value::Float64(2.5));
        for (one, other, expected) in [
            (whole.clone(), fraction.clone(), Type::Double),
            (whole.clone(), Value::Boolean(true), Type::String),
            (Value::Array(vec![whole.clone()]), Value::Array(vec![fraction.clone()]), list(Type::Double)),
            (object("p", whole), object("p", fraction), Type::Struct(vec![Field::new("p", false, Type::Double)])),
        ] {
            for elements in [vec![one.clone(), other.clone()], vec![other, Value::Null, one]] {
                assert_eq!(of_value(&Value::Array(elements)), Some(list(expected.clone())));
            }
        }
    }
}
