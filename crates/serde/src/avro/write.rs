//! Writes binary data.

use std::borrow::Cow;

use ottla_protocol::varint;
use ottla_schemas::avro::types::{Definition, Field, Kind, Primitive, Type};
use ottla_schemas::avro::{Fault, LogicalType, Schema};

use super::defaults::default_of;
use super::union::Union;
use super::{Budget, MAX_VALUES, type_name};
use crate::value::{Invalid, Value, big_decimal_bytes, closest, decimal_bytes, parse_time, uuid_bytes};

type Written = Result<(), Invalid>;

pub(super) fn write(schema: &Schema, value: &Value<'_>, out: &mut Vec<u8>) -> Written {
    let root = schema.root();
    // Serializers write top-level `bytes` without a length.
    if root.kind == Kind::Primitive(Primitive::Bytes) {
        out.extend_from_slice(&bytes_of(&value.plain(), schema.logical_type(root))?);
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
        let plain = value.plain();
        let (schema, named, value) = (self.schema, value, &*plain);
        match (&of.kind, value) {
            (Kind::Union(branches), _) => self.union(branches, named),
            (Kind::Primitive(primitive), _) => self.primitive(*primitive, schema.logical_type(of), value),
            (Kind::Array(item_type), Value::Array(items)) => self.array(item_type, items),
            (Kind::Map(value_type), Value::Map(entries) | Value::Struct(entries)) => self.map(value_type, entries),
            (Kind::Named(id), _) => match (&schema.named_type(*id).definition, value) {
                (Definition::Record { fields, .. }, Value::Map(entries) | Value::Struct(entries)) => {
                    self.record(fields, entries)
                }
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
            (Primitive::String, Value::String(text)) => {
                if matches!(logical, Some(LogicalType::Uuid)) {
                    uuid_bytes(text)?;
                }
                self.bytes(text.as_bytes());
            }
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

    /// Writes the branch that a value names, or else the only one of the closest kind that accepts it.
    fn union(&mut self, branches: &'a [Type], value: &Value<'_>) -> Written {
        let union = Union { schema: self.schema, branches };
        if let Value::Branch(variant, content) = value {
            return self.branch(branches, union.of_variant(*variant)?, content);
        }
        if let Some(index) = union.of_type(value)? {
            return self.branch(branches, index, value);
        }
        let unit = union.of_unit(value)?;
        let candidates = closest(branches.iter().enumerate().filter_map(|(index, branch)| {
            Some((if unit == Some(index) { 0 } else { union.distance(branch, value)? }, index))
        }));
        let (mut chosen, mut first_error) = (None, None);
        for index in candidates {
            let start = self.out.len();
            if unit == Some(index) {
                self.count(index);
            } else if let Err(error) = self.branch(branches, index, value) {
                self.out.truncate(start);
                first_error.get_or_insert(error);
                continue;
            }
            if let Some(first) = chosen.replace(index) {
                return Err(union.ambiguous(first, index));
            }
        }
        match chosen {
            Some(_) => Ok(()),
            None => Err(first_error.unwrap_or_else(|| value.unexpected("a branch of the union"))),
        }
    }

    fn branch(&mut self, branches: &'a [Type], index: usize, value: &Value<'_>) -> Written {
        self.count(index);
        self.value(&branches[index], value)
    }

    fn bytes(&mut self, bytes: &[u8]) {
        self.count(bytes.len());
        self.out.extend_from_slice(bytes);
    }

    fn count(&mut self, count: usize) {
        varint::write(self.out, count as i64);
    }
}

fn key_of<'v>(key: &'v Value<'_>) -> Result<&'v str, Invalid> {
    match key.unnamed() {
        Value::String(key) => Ok(&**key),
        Value::UnitVariant(key) => Ok(*key),
        _ => Err(key.unexpected("a string as the key")),
    }
}

/// The content of `bytes` or `fixed`.
fn bytes_of<'v>(value: &'v Value<'_>, logical: Option<LogicalType>) -> Result<Cow<'v, [u8]>, Invalid> {
    match (value, logical) {
        (_, Some(LogicalType::Decimal { precision, scale })) => {
            decimal_bytes(&digits_of(value)?, precision, scale).map(Cow::Owned)
        }
        (_, Some(LogicalType::BigDecimal)) => big_decimal_bytes(&digits_of(value)?).map(Cow::Owned),
        (Value::Bytes(bytes) | Value::Fixed(bytes, _), _) => Ok(Cow::Borrowed(&**bytes)),
        (Value::String(text), Some(LogicalType::Uuid)) => Ok(Cow::Owned(uuid_bytes(text)?.to_vec())),
        (Value::String(text), None) => Ok(Cow::Borrowed(text.as_bytes())),
        (Value::Array(items), _) => {
            let byte = |item: &Value<'_>| match &*item.plain() {
                Value::Integer(byte) => u8::try_from(*byte).ok(),
                _ => None,
            };
            let bytes: Option<Vec<u8>> = items.iter().map(byte).collect();
            bytes.map(Cow::Owned).ok_or_else(|| value.unexpected("bytes"))
        }
        _ => Err(value.unexpected("bytes")),
    }
}

fn digits_of(value: &Value<'_>) -> Result<String, Invalid> {
    Ok(match value {
        Value::String(text) => text.to_string(),
        Value::Decimal(text) => text.clone(),
        Value::Integer(number) => number.to_string(),
        Value::Float(number) => number.to_string(),
        Value::Double(number) => number.to_string(),
        _ => return Err(value.unexpected("a decimal")),
    })
}
