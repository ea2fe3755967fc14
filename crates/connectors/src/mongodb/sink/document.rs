//! [`SinkDocument`]: key and value of a record as documents.

use ottla_connect_api::DataError;
use ottla_connect_api::data::{DAY_MS, Data, Decimal, Logical, Schema, Type, Value, java_text};

use crate::mongodb::bson::{Binary, Bson, Document, decimal};
use crate::unavailable::{PLACEHOLDER, is_placeholder};

/// Key and value of a record as documents. A key that is no document is an error only where it is needed.
#[derive(Debug, Clone)]
pub(super) struct SinkDocument {
    key: Side,
    value: Side,
}

#[derive(Debug, Clone)]
enum Side {
    Absent,
    Data(Data),
    Document(Document),
}

impl Side {
    fn new(data: Data) -> Self {
        if data.value == Value::Null { Self::Absent } else { Self::Data(data) }
    }

    /// The document; `None` without data.
    fn get(&mut self, name: &str) -> Result<Option<&mut Document>, DataError> {
        if let Self::Data(data) = self {
            let document = document(std::mem::replace(data, Data::NULL));
            *self = Self::Document(document.map_err(|error| error.context(format_args!("the record's {name}")))?);
        }
        Ok(if let Self::Document(document) = self { Some(document) } else { None })
    }
}

impl SinkDocument {
    pub(super) fn new(key: Data, value: Data) -> Self {
        Self { key: Side::new(key), value: Side::new(value) }
    }

    pub(super) fn has_key(&self) -> bool {
        !matches!(self.key, Side::Absent)
    }

    pub(super) fn has_value(&self) -> bool {
        !matches!(self.value, Side::Absent)
    }

    pub(super) fn key(&mut self) -> Result<Option<&mut Document>, DataError> {
        self.key.get("key")
    }

    pub(super) fn value(&mut self) -> Result<Option<&mut Document>, DataError> {
        self.value.get("value")
    }

    /// The key of a record that needs one.
    pub(super) fn needed_key(&mut self) -> Result<&mut Document, DataError> {
        self.key()?.ok_or_else(|| DataError::new("the record has no key"))
    }

    /// The value of a record that needs one.
    pub(super) fn needed_value(&mut self) -> Result<&mut Document, DataError> {
        self.value()?.ok_or_else(|| DataError::new("the record has no value"))
    }
}

/// Makes a document of a struct, a map, a text in Extended JSON, or the bytes of a document.
fn document(data: Data) -> Result<Document, DataError> {
    let schema = data.schema.as_deref();
    match data.value {
        Value::String(text) => Ok(Document::from_json(&text)?),
        Value::Bytes(bytes) => Ok(Document::from_bytes(&bytes)?),
        value @ (Value::Struct(_) | Value::Map(_)) => match bson(schema, value)? {
            Bson::Document(document) => Ok(document),
            other => Err(DataError::new(format!("type {} cannot be converted to a document", other.type_name()))),
        },
        value => Err(DataError::new(format!("type {} cannot be converted to a document", value.type_name()))),
    }
}

/// A value with the type that MongoDB has for it.
fn bson(schema: Option<&Schema>, value: Value) -> Result<Bson, DataError> {
    let logical = schema.and_then(Schema::logical);
    Ok(match (value, logical) {
        (Value::Null, _) => match schema.filter(|schema| !schema.is_optional).and_then(|schema| schema.default.clone())
        {
            Some(default) if default != Value::Null => bson(schema, default)?,
            _ => Bson::Null,
        },
        (Value::Bytes(bytes), Some(Logical::Decimal { scale })) => {
            let number = Decimal::from_bytes(&bytes, scale);
            let number = number.and_then(|number| decimal(&number.to_string()));
            Bson::Decimal128(number.ok_or_else(|| DataError::new("a decimal number has more than 34 digits"))?)
        }
        (Value::Int32(days), Some(Logical::Date)) => Bson::DateTime(i64::from(days) * DAY_MS),
        (Value::Int32(ms), Some(Logical::Time)) => Bson::DateTime(ms.into()),
        (Value::Int64(ms), Some(Logical::Timestamp)) => Bson::DateTime(ms),
        (Value::Int8(number), _) => Bson::Int32(number.into()),
        (Value::Int16(number), _) => Bson::Int32(number.into()),
        (Value::Int32(number), _) => Bson::Int32(number),
        (Value::Int64(number), _) => Bson::Int64(number),
        (Value::Float32(number), _) => Bson::Double(number.into()),
        (Value::Float64(number), _) => Bson::Double(number),
        (Value::Boolean(value), _) => Bson::Boolean(value),
        (Value::String(text), _) => Bson::String(text),
        (Value::Bytes(bytes), _) => Bson::Binary(Binary::generic(bytes.into())),
        (Value::Array(elements), _) => {
            let items =
                if let Some(Type::Array(items)) = schema.map(|schema| &schema.kind) { Some(&**items) } else { None };
            Bson::Array(elements.into_iter().map(|element| bson(items, element)).collect::<Result<_, _>>()?)
        }
        (Value::Map(entries), _) => {
            let types = if let Some(Type::Map(keys, values)) = schema.map(|schema| &schema.kind) {
                (Some(&**keys), Some(&**values))
            } else {
                (None, None)
            };
            let entry = |(name, value)| {
                let name = if let Value::String(name) = name { name } else { java_text(types.0, &name) };
                Ok::<_, DataError>((name, bson(types.1, value)?))
            };
            Bson::Document(Document(entries.into_iter().map(entry).collect::<Result<_, _>>()?))
        }
        (Value::Struct(values), _) => {
            let fields = schema.map(Schema::fields).unwrap_or_default();
            if fields.len() != values.len() {
                return Err(DataError::new("a struct does not match its schema"));
            }
            let field = |(field, value): (&ottla_connect_api::data::Field, Value)| {
                let value = bson(Some(&field.schema), value);
                let value = value.map_err(|error| error.context(&field.name))?;
                Ok::<_, DataError>((field.name.clone(), value))
            };
            Bson::Document(Document(fields.iter().zip(values).map(field).collect::<Result<_, _>>()?))
        }
    })
}

/// Whether a field has the placeholder for a value that the source could not read.
pub(super) fn is_unavailable(field: &Bson) -> bool {
    /// Copies only values with the size of a placeholder.
    fn value(bson: &Bson) -> Option<Value> {
        let length = PLACEHOLDER.len();
        Some(match bson {
            Bson::String(text) if (length..3 * length).contains(&text.len()) => Value::String(text.clone()),
            Bson::Binary(binary) if binary.bytes.len() == length => Value::Bytes(binary.bytes.clone().into()),
            Bson::Array(elements) if [1, length].contains(&elements.len()) => {
                Value::Array(elements.iter().map(value).collect::<Option<_>>()?)
            }
            Bson::Document(Document(fields)) if let [(name, inner)] = &fields[..] => {
                let inner = value(inner)?;
                Value::Map(vec![(Value::String(name.clone()), inner)])
            }
            other => Value::Int64(other.as_i64()?),
        })
    }
    value(field).is_some_and(|value| is_placeholder(&value))
}

/// Removes the fields that are null, also within documents and arrays of documents.
pub(super) fn remove_nulls(document: &mut Document) {
    document.0.retain_mut(|(_, value)| {
        match value {
            Bson::Document(inner) => remove_nulls(inner),
            Bson::Array(elements) => elements.iter_mut().for_each(|element| {
                if let Bson::Document(inner) = element {
                    remove_nulls(inner);
                }
            }),
            _ => {}
        }
        *value != Bson::Null
    });
}
