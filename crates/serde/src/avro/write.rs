//! Writes binary data.

use std::borrow::Cow;

use ottla_protocol::varint;
use ottla_schemas::avro::types::{Definition, Field, Kind, Primitive, Type};
use ottla_schemas::avro::{Fault, LogicalType, Schema};

use super::defaults::default_of;
use super::{Budget, MAX_VALUES, has_choice, is_null, type_name};
use crate::value::{Invalid, Value, decimal_bytes, parse_time};

type Written = Result<(), Invalid>;

pub(super) fn write(schema: &Schema, value: &Value<'_>, out: &mut Vec<u8>) -> Written {
    let root = schema.root();
    // Serializers write top-level `bytes` without a length.
    if root.kind == Kind::Primitive(Primitive::Bytes) {
        out.extend_from_slice(&bytes_of(value, schema.logical_type(root))?);
        return Ok(());
    }
    Encoder { schema, out, budget: Budget::new(MAX_VALUES) }.value(root, value)
}

struct Encoder<'a> {
    schema: &'a Schema,
    out: &'a mut Vec<u8>,
    budget: Budget,
}

impl<'a> Encoder<'a> {
    fn value(&mut self, of: &'a Type, value: &Value<'_>) -> Written {
        self.budget.enter()?;
        let written = self.content(of, value);
        self.budget.leave(written)
    }

    fn content(&mut self, of: &'a Type, value: &Value<'_>) -> Written {
        let schema = self.schema;
        match (&of.kind, value) {
            (Kind::Union(branches), _) => self.union(branches, value),
            (Kind::Primitive(primitive), _) => self.primitive(*primitive, schema.logical_type(of), value),
            (Kind::Array(item_type), Value::Array(items)) => self.array(item_type, items),
            (Kind::Map(value_type), Value::Map(entries)) => self.map(value_type, entries),
            (Kind::Named(id), _) => match (&schema.named_type(*id).definition, value) {
                (Definition::Record { fields, .. }, Value::Map(entries)) => self.record(fields, entries),
                (Definition::Enum { symbols, .. }, Value::String(symbol)) => self.symbol(symbols, symbol),
                (Definition::Fixed { size }, _) => self.fixed(*size, schema.logical_type(of), value),
                _ => Err(value.unexpected(type_name(schema, of))),
            },
            _ => Err(value.unexpected(type_name(schema, of))),
        }
    }

    fn primitive(&mut self, primitive: Primitive, logical: Option<LogicalType>, value: &Value<'_>) -> Written {
        match (primitive, value) {
            (Primitive::Null, Value::Null) => {}
            (Primitive::Boolean, Value::Bool(value)) => self.out.push(u8::from(*value)),
            (Primitive::Int | Primitive::Long, _) => {
                let number = match (value, logical) {
                    (Value::Integer(number), _) => i64::try_from(*number).ok(),
                    (Value::Time(number, _), _) => Some(*number),
                    (Value::String(text), Some(logical)) => Some(parse_time(text, logical)?),
                    _ => return Err(value.unexpected(primitive.name())),
                };
                let number = number.filter(|number| primitive == Primitive::Long || i32::try_from(*number).is_ok());
                varint::write(self.out, number.ok_or_else(|| Invalid::new(Fault::IntegerOutOfRange))?);
            }
            (Primitive::Float, _) => self.out.extend_from_slice(&value.to_float()?.to_le_bytes()),
            (Primitive::Double, _) => self.out.extend_from_slice(&value.to_double()?.to_le_bytes()),
            (Primitive::Bytes, _) => self.bytes(&bytes_of(value, logical)?),
            (Primitive::String, Value::String(text)) => self.bytes(text.as_bytes()),
            _ => return Err(value.unexpected(primitive.name())),
        }
        Ok(())
    }

    fn array(&mut self, item_type: &'a Type, items: &[Value<'_>]) -> Written {
        self.count(items.len());
        for (index, item) in items.iter().enumerate() {
            self.value(item_type, item).map_err(|error| error.within(index))?;
        }
        self.out.extend((!items.is_empty()).then_some(0_u8));
        Ok(())
    }

    fn map(&mut self, value_type: &'a Type, entries: &[(Value<'_>, Value<'_>)]) -> Written {
        self.count(entries.len());
        for (key, value) in entries {
            let key = key_of(key)?;
            self.budget.spend(0)?;
            self.bytes(key.as_bytes());
            self.value(value_type, value).map_err(|error| error.within(key))?;
        }
        self.out.extend((!entries.is_empty()).then_some(0_u8));
        Ok(())
    }

    fn record(&mut self, fields: &'a [Field], entries: &[(Value<'_>, Value<'_>)]) -> Written {
        let mut values = vec![None; fields.len()];
        for (index, (key, value)) in entries.iter().enumerate() {
            let name = key_of(key)?;
            let place = Some(index)
                .filter(|index| fields.get(*index).is_some_and(|field| field.name == name))
                .or_else(|| fields.iter().position(|field| field.name == name))
                .ok_or_else(|| Invalid::new(format!("the schema has no field '{name:.100}'")))?;
            if values[place].replace(value).is_some() {
                return Err(Invalid::new(format!("the field '{name:.100}' occurs twice")));
            }
        }
        for (field, value) in fields.iter().zip(values) {
            self.budget.spend(field.name.len())?;
            let written = match value {
                Some(value) => self.value(&field.field_type, value),
                None => {
                    let default = default_of(self.schema, field, &mut self.budget)?;
                    self.value(&field.field_type, &default)
                }
            };
            written.map_err(|error| error.within(&field.name))?;
        }
        Ok(())
    }

    fn symbol(&mut self, symbols: &[String], symbol: &str) -> Written {
        let index = symbols.iter().position(|known| known == symbol);
        self.count(index.ok_or_else(|| Invalid::new(Fault::UnknownName(symbol.to_owned())))?);
        Ok(())
    }

    fn fixed(&mut self, size: usize, logical: Option<LogicalType>, value: &Value<'_>) -> Written {
        let bytes = bytes_of(value, logical)?;
        let is_decimal = matches!(logical, Some(LogicalType::Decimal { .. }));
        let Some(padding) = size.checked_sub(bytes.len()).filter(|padding| is_decimal || *padding == 0) else {
            return Err(Invalid::new(format!("expected {size} bytes, found {}", bytes.len())));
        };
        self.budget.spend(padding)?;
        let sign: u8 = if bytes.first().is_some_and(|first| *first >= 0x80) { 0xff } else { 0 };
        self.out.extend(std::iter::repeat_n(sign, padding));
        self.out.extend_from_slice(&bytes);
        Ok(())
    }

    /// Writes the branch that a variant names. Any other value goes into the first branch of its own kind that accepts
    /// it, or else into the first one to which it converts.
    fn union(&mut self, branches: &'a [Type], value: &Value<'_>) -> Written {
        let (schema, start) = (self.schema, self.out.len());
        let (name, value) =
            if let Value::Branch(name, value) = value { (Some(*name), &**value) } else { (None, value) };
        let mut first_error = None;
        for wants_own_kind in [true, false] {
            for (index, branch) in branches.iter().enumerate() {
                let is_candidate = match name {
                    Some(name) => type_name(schema, branch).eq_ignore_ascii_case(name),
                    None => is_null(branch) == matches!(value, Value::Null),
                };
                if !is_candidate || is_own_kind(schema, branch, value) != wants_own_kind {
                    continue;
                }
                self.count(index);
                let Err(error) = self.value(branch, value) else { return Ok(()) };
                self.out.truncate(start);
                if !has_choice(branches) {
                    return Err(error);
                }
                first_error.get_or_insert(error);
            }
        }
        Err(match (first_error, name) {
            (Some(error), _) => error,
            (None, Some(name)) => Invalid::new(Fault::UnknownName(name.to_owned())),
            (None, None) => value.unexpected("a branch of the union"),
        })
    }

    fn bytes(&mut self, bytes: &[u8]) {
        self.count(bytes.len());
        self.out.extend_from_slice(bytes);
    }

    fn count(&mut self, count: usize) {
        varint::write(self.out, count as i64);
    }
}

/// Whether a branch takes a value without a conversion.
fn is_own_kind(schema: &Schema, branch: &Type, value: &Value<'_>) -> bool {
    match (&branch.kind, value) {
        (Kind::Primitive(Primitive::Int | Primitive::Long), Value::Integer(_))
        | (Kind::Primitive(Primitive::Float), Value::Float(_))
        | (Kind::Primitive(Primitive::Double), Value::Double(_))
        | (Kind::Primitive(Primitive::String), Value::String(_))
        | (Kind::Primitive(Primitive::Bytes), Value::Bytes(_))
        | (Kind::Array(_), Value::Array(_)) => true,
        (Kind::Named(id), Value::Map(_)) => matches!(schema.named_type(*id).definition, Definition::Record { .. }),
        _ => false,
    }
}

fn key_of<'v>(key: &'v Value<'_>) -> Result<&'v str, Invalid> {
    if let Value::String(key) = key { Ok(&**key) } else { Err(key.unexpected("a string as the key")) }
}

/// The content of `bytes` or `fixed`.
fn bytes_of<'v>(value: &'v Value<'_>, logical: Option<LogicalType>) -> Result<Cow<'v, [u8]>, Invalid> {
    if let Some(LogicalType::Decimal { precision, scale }) = logical {
        let text = match value {
            Value::String(text) => text.to_string(),
            Value::Decimal(text) => text.clone(),
            Value::Integer(number) => number.to_string(),
            Value::Float(number) => number.to_string(),
            Value::Double(number) => number.to_string(),
            _ => return Err(value.unexpected("a decimal")),
        };
        return decimal_bytes(&text, precision, scale).map(Cow::Owned);
    }
    match value {
        Value::Bytes(bytes) => Ok(Cow::Borrowed(&**bytes)),
        Value::String(text) => Ok(Cow::Borrowed(text.as_bytes())),
        Value::Array(items) => {
            let byte = |item: &Value<'_>| if let Value::Integer(byte) = item { u8::try_from(*byte).ok() } else { None };
            let bytes: Option<Vec<u8>> = items.iter().map(byte).collect();
            bytes.map(Cow::Owned).ok_or_else(|| value.unexpected("bytes"))
        }
        _ => Err(value.unexpected("bytes")),
    }
}
