//! Writes binary data.

use std::borrow::Cow;

use ottla_protocol::varint;
use ottla_schemas::avro::types::{Definition, Field, Kind, Primitive, Type};
use ottla_schemas::avro::{Fault, LogicalType, Schema};

use super::defaults::default_of;
use super::{Budget, MAX_VALUES, is_null, type_name};
use crate::value::{Invalid, Value, big_decimal_bytes, decimal_bytes, parse_time, uuid_bytes};

type Written = Result<(), Invalid>;

pub(super) fn write(schema: &Schema, value: &Value<'_>, out: &mut Vec<u8>) -> Written {
    let root = schema.root();
    // Serializers write top-level `bytes` without a length.
    if root.kind == Kind::Primitive(Primitive::Bytes) {
        out.extend_from_slice(&bytes_of(value.unnamed(), schema.logical_type(root))?);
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
        let (schema, named, value) = (self.schema, value, value.unnamed());
        match (&of.kind, value) {
            (Kind::Union(branches), _) => self.union(branches, named),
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

    /// Writes the branch that a variant or a Rust type names. Any other value goes into the first branch of its own
    /// kind that accepts it, or else into the first one to which it converts. Order never decides between named types.
    fn union(&mut self, branches: &'a [Type], value: &Value<'_>) -> Written {
        let schema = self.schema;
        let (name, value) =
            if let Value::Branch(name, value) = value { (Some(*name), &**value) } else { (None, value) };
        let rust_name = shared_name(schema, branches, value);
        let mut first_error = None;
        for wants_own_kind in [true, false] {
            let mut chosen: Option<&Type> = None;
            for (index, branch) in branches.iter().enumerate() {
                let is_named = matches!(branch.kind, Kind::Named(_));
                let is_candidate = match (name, rust_name) {
                    _ if chosen.is_some() && !is_named => false,
                    (Some(name), _) => type_name(schema, branch).eq_ignore_ascii_case(name),
                    (None, Some(name)) => has_name(schema, branch, name),
                    (None, None) => is_null(branch) == matches!(value.unnamed(), Value::Null),
                };
                if !is_candidate || is_own_kind(schema, branch, value) != wants_own_kind {
                    continue;
                }
                let start = self.out.len();
                self.count(index);
                match (self.value(branch, value), chosen) {
                    (Ok(()), Some(first)) => return Err(ambiguous(schema, first, branch)),
                    (Ok(()), None) if is_named => chosen = Some(branch),
                    (Ok(()), None) => return Ok(()),
                    (Err(error), _) => {
                        self.out.truncate(start);
                        first_error.get_or_insert(error);
                    }
                }
            }
            if chosen.is_some() {
                return Ok(());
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

/// Whether a branch is a record, an enum or a fixed type with this name or full name.
fn has_name(schema: &Schema, branch: &Type, name: &str) -> bool {
    let Kind::Named(id) = &branch.kind else { return false };
    let own = &schema.named_type(*id).name;
    match name.rsplit_once('.') {
        Some((namespace, name)) => own.namespace == namespace && own.name == name,
        None => own.name == name,
    }
}

/// The outermost name of a value's type that one of the branches has.
fn shared_name<'v>(schema: &Schema, branches: &[Type], value: &Value<'v>) -> Option<&'v str> {
    let Value::Named(name, inner) = value else { return None };
    let is_shared = branches.iter().any(|branch| has_name(schema, branch, name));
    if is_shared { Some(*name) } else { shared_name(schema, branches, inner) }
}

fn ambiguous(schema: &Schema, first: &Type, second: &Type) -> Invalid {
    let (first, second) = (type_name(schema, first), type_name(schema, second));
    Invalid::new(format!("the value fits both {first} and {second}; name its type or variant like one branch"))
}

/// Whether a branch takes a value without a conversion.
fn is_own_kind(schema: &Schema, branch: &Type, value: &Value<'_>) -> bool {
    let is_struct = matches!(value, Value::Named(..));
    match (&branch.kind, value.unnamed()) {
        (Kind::Primitive(Primitive::Int | Primitive::Long), Value::Integer(_))
        | (Kind::Primitive(Primitive::Float), Value::Float(_))
        | (Kind::Primitive(Primitive::Double), Value::Double(_))
        | (Kind::Primitive(Primitive::String), Value::String(_))
        | (Kind::Primitive(Primitive::Bytes), Value::Bytes(_))
        | (Kind::Array(_), Value::Array(_)) => true,
        (Kind::Map(_), Value::Map(_)) => !is_struct,
        (Kind::Named(id), Value::Map(_)) => {
            is_struct && matches!(schema.named_type(*id).definition, Definition::Record { .. })
        }
        _ => false,
    }
}

fn key_of<'v>(key: &'v Value<'_>) -> Result<&'v str, Invalid> {
    if let Value::String(key) = key.unnamed() { Ok(&**key) } else { Err(key.unexpected("a string as the key")) }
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
            let byte = |item: &Value<'_>| match item.unnamed() {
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
