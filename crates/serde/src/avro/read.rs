//! Reads binary data with the writer's schema, and resolves it against the reader's schema if there is one.

use std::borrow::Cow;

use ottla_protocol::varint;
use ottla_schemas::avro::types::{Definition, Field, Kind, NamedId, Primitive, Type};
use ottla_schemas::avro::{Fault, LogicalType, Schema};

use super::defaults::default_of;
use super::{Budget, in_branch, type_name};
use crate::value::{Invalid, Value, convert_time};

/// The number of values that any record may have, and the number that each of its bytes adds.
const FREE_VALUES: usize = 100_000;
const VALUES_PER_BYTE: usize = 16;

type Read<'a> = Result<Value<'a>, Invalid>;

pub(super) fn read<'a>(writer: &'a Schema, reader: Option<&'a Schema>, data: &'a [u8]) -> Read<'a> {
    let budget = Budget::new(data.len().saturating_mul(VALUES_PER_BYTE).saturating_add(FREE_VALUES));
    let is_raw = writer.root().kind == Kind::Primitive(Primitive::Bytes);
    let mut decoder = Decoder { writer, reader: reader.unwrap_or(writer), data, is_raw, budget };
    let value = decoder.value(writer.root(), reader.map(Schema::root))?;
    match decoder.data.len() {
        0 => Ok(value),
        left => Err(Invalid::new(format!("{left} bytes remain after the value"))),
    }
}

struct Decoder<'a> {
    writer: &'a Schema,
    reader: &'a Schema,
    data: &'a [u8],
    /// Serializers write top-level `bytes` without a length.
    is_raw: bool,
    budget: Budget,
}

impl<'a> Decoder<'a> {
    /// Reads a value of the type `written`. Without `wanted`, it keeps that type.
    fn value(&mut self, written: &'a Type, wanted: Option<&'a Type>) -> Read<'a> {
        self.budget.enter()?;
        let value = match (&written.kind, wanted) {
            (Kind::Union(branches), _) => self.union(branches, wanted),
            (_, Some(wanted)) => self.resolved(written, wanted),
            (_, None) => self.content(written, None),
        };
        self.budget.leave(value)
    }

    fn union(&mut self, branches: &'a [Type], wanted: Option<&'a Type>) -> Read<'a> {
        let branch = self.element(branches)?;
        let value = self.value(branch, wanted)?;
        Ok(if wanted.is_some() { value } else { in_branch(self.writer, branches, branch, value) })
    }

    fn resolved(&mut self, written: &'a Type, wanted: &'a Type) -> Read<'a> {
        let branches =
            if let Kind::Union(branches) = &wanted.kind { &branches[..] } else { std::slice::from_ref(wanted) };
        let best = branches.iter().filter_map(|branch| Some((self.distance(written, branch)?, branch)));
        let Some((_, branch)) = best.min_by_key(|(distance, _)| *distance) else {
            let (written, wanted) = (type_name(self.writer, written), type_name(self.reader, wanted));
            return Err(Invalid::new(format!("{written} cannot be read as {wanted}")));
        };
        let value = self.content(written, Some(branch))?;
        let value = self.promoted(value, branch)?;
        Ok(if matches!(wanted.kind, Kind::Union(_)) { in_branch(self.reader, branches, branch, value) } else { value })
    }

    /// Whether a type can be read as another one. The branch of a union with the lowest number is preferred.
    fn distance(&self, written: &Type, wanted: &Type) -> Option<u8> {
        use Primitive::{Bytes, Double, Float, Int, Long, String};
        match (&written.kind, &wanted.kind) {
            (Kind::Primitive(from), Kind::Primitive(to)) => match (*from, *to) {
                (from, to) if from == to => Some(0),
                (Int, Long)
                | (Int | Long | Float, Double)
                | (Int | Long, Float)
                | (String, Bytes)
                | (Bytes, String) => Some(1),
                _ => None,
            },
            (Kind::Array(_), Kind::Array(_)) | (Kind::Map(_), Kind::Map(_)) => Some(0),
            (Kind::Named(from), Kind::Named(to)) => {
                let (from, to) = (self.writer.named_type(*from), self.reader.named_type(*to));
                let is_same_kind = match (&from.definition, &to.definition) {
                    (Definition::Fixed { size }, Definition::Fixed { size: other }) => size == other,
                    (from, to) => from.kind_name() == to.kind_name(),
                };
                let has_name = from.name.name == to.name.name || to.aliases.contains(&from.name);
                (is_same_kind && has_name).then_some(u8::from(from.name != to.name))
            }
            _ => None,
        }
    }

    /// Converts a value to the reader's primitive and logical type. Promoting an integer can round it.
    fn promoted(&self, value: Value<'a>, wanted: &Type) -> Read<'a> {
        let logical = self.reader.logical_type(wanted);
        let is_decimal = matches!(logical, Some(LogicalType::Decimal { .. } | LogicalType::BigDecimal));
        if is_decimal != matches!(value, Value::Decimal(_)) {
            return Err(Invalid::new("only one of the two schemas has a decimal here"));
        }
        match (value, &wanted.kind, logical) {
            (Value::Time(number, from), _, Some(to)) => Ok(Value::Time(convert_time(number, from, to)?, to)),
            (Value::Integer(number), Kind::Primitive(Primitive::Float), _) => Ok(Value::Float(number as f32)),
            (Value::Integer(number), Kind::Primitive(Primitive::Double), _) => Ok(Value::Double(number as f64)),
            (Value::Time(number, _), Kind::Primitive(Primitive::Float), _) => Ok(Value::Float(number as f32)),
            (Value::Time(number, _), Kind::Primitive(Primitive::Double), _) => Ok(Value::Double(number as f64)),
            (Value::Float(number), Kind::Primitive(Primitive::Double), _) => Ok(Value::Double(number.into())),
            (Value::String(Cow::Borrowed(text)), Kind::Primitive(Primitive::Bytes), _) => {
                Ok(Value::Bytes(Cow::Borrowed(text.as_bytes())))
            }
            (Value::Bytes(Cow::Borrowed(bytes)), Kind::Primitive(Primitive::String), _) => text(bytes),
            (value, _, logical) => value.with_logical_type(logical),
        }
    }

    /// Reads a value of a type that is not a union. `wanted` has the same kind.
    fn content(&mut self, written: &'a Type, wanted: Option<&'a Type>) -> Read<'a> {
        let (wanted_part, wanted_id) = match wanted.map(|wanted| &wanted.kind) {
            Some(Kind::Array(part) | Kind::Map(part)) => (Some(&**part), None),
            Some(Kind::Named(id)) => (None, Some(*id)),
            _ => (None, None),
        };
        let value = match &written.kind {
            Kind::Primitive(primitive) => self.primitive(*primitive),
            Kind::Array(items) => self.array(items, wanted_part),
            Kind::Map(values) => self.map(values, wanted_part),
            Kind::Union(branches) => self.union(branches, wanted),
            Kind::Named(id) => self.named(*id, wanted_id),
        };
        let value = value?.with_logical_type(self.writer.logical_type(written))?;
        if let Value::Decimal(digits) = &value {
            self.budget.spend(digits.len())?;
        }
        Ok(value)
    }

    fn primitive(&mut self, primitive: Primitive) -> Read<'a> {
        Ok(match primitive {
            Primitive::Null => Value::Null,
            Primitive::Boolean => match self.take(1)? {
                [0] => Value::Bool(false),
                [1] => Value::Bool(true),
                _ => return Err(Invalid::new("a boolean is neither 0 nor 1")),
            },
            Primitive::Int => {
                Value::Integer(i32::try_from(self.long()?).map_err(|_| Invalid::new(Fault::IntegerOutOfRange))?.into())
            }
            Primitive::Long => Value::Integer(self.long()?.into()),
            Primitive::Float => Value::Float(f32::from_le_bytes(self.take(4)?.try_into().map_err(Invalid::new)?)),
            Primitive::Double => Value::Double(f64::from_le_bytes(self.take(8)?.try_into().map_err(Invalid::new)?)),
            Primitive::Bytes if self.is_raw => Value::Bytes(Cow::Borrowed(std::mem::take(&mut self.data))),
            Primitive::Bytes => Value::Bytes(Cow::Borrowed(self.bytes()?)),
            Primitive::String => text(self.bytes()?)?,
        })
    }

    fn array(&mut self, written: &'a Type, wanted: Option<&'a Type>) -> Read<'a> {
        let mut items = Vec::new();
        while let Some(count) = self.block()? {
            for _ in 0..count {
                let index = items.len();
                items.push(self.value(written, wanted).map_err(|error| error.within(index))?);
            }
        }
        Ok(Value::Array(items))
    }

    fn map(&mut self, written: &'a Type, wanted: Option<&'a Type>) -> Read<'a> {
        let mut entries = Vec::new();
        while let Some(count) = self.block()? {
            for _ in 0..count {
                let key = std::str::from_utf8(self.bytes()?).map_err(Invalid::new)?;
                self.budget.spend(0)?;
                entries.push((Value::text(key), self.value(written, wanted).map_err(|error| error.within(key))?));
            }
        }
        Ok(Value::Map(entries))
    }

    fn named(&mut self, written: NamedId, wanted: Option<NamedId>) -> Read<'a> {
        let (writer, reader) = (self.writer, self.reader);
        match (&writer.named_type(written).definition, wanted.map(|id| &reader.named_type(id).definition)) {
            (Definition::Record { fields, .. }, Some(Definition::Record { fields: wanted, .. })) => {
                self.resolved_record(fields, wanted)
            }
            (Definition::Record { fields, .. }, _) => {
                let mut entries = Vec::with_capacity(fields.len());
                for field in fields {
                    entries.push((Value::text(&field.name), self.field(field, None)?));
                }
                Ok(Value::Map(entries))
            }
            (Definition::Enum { symbols, .. }, wanted) => {
                let symbol = self.element(symbols)?;
                self.budget.spend(symbol.len())?;
                match wanted {
                    Some(Definition::Enum { symbols, default }) if !symbols.contains(symbol) => {
                        let unknown = || Invalid::new(Fault::UnknownName(symbol.clone()));
                        default.as_deref().map(Value::text).ok_or_else(unknown)
                    }
                    _ => Ok(Value::text(symbol)),
                }
            }
            (Definition::Fixed { size }, _) => Ok(Value::Bytes(Cow::Borrowed(self.take(*size)?))),
        }
    }

    fn resolved_record(&mut self, written: &'a [Field], wanted: &'a [Field]) -> Read<'a> {
        let mut values: Vec<Option<Value<'a>>> = vec![None; wanted.len()];
        for (index, field) in written.iter().enumerate() {
            // A field's own name takes precedence over its aliases.
            let has_alias = |other: &Field| {
                other.aliases.contains(&field.name) && written.iter().all(|sibling| sibling.name != other.name)
            };
            let place = Some(index)
                .filter(|index| wanted.get(*index).is_some_and(|other| other.name == field.name))
                .or_else(|| wanted.iter().position(|other| other.name == field.name))
                .or_else(|| wanted.iter().position(has_alias));
            let value = self.field(field, place.map(|place| &wanted[place].field_type))?;
            if let Some(place) = place {
                values[place] = Some(value);
            }
        }
        let mut entries = Vec::with_capacity(wanted.len());
        for (field, value) in wanted.iter().zip(values) {
            let value = match value {
                Some(value) => value,
                None => default_of(self.reader, field, &mut self.budget)?,
            };
            entries.push((Value::text(&field.name), value));
        }
        Ok(Value::Map(entries))
    }

    fn field(&mut self, field: &'a Field, wanted: Option<&'a Type>) -> Read<'a> {
        self.budget.spend(field.name.len())?;
        self.value(&field.field_type, wanted).map_err(|error| error.within(&field.name))
    }

    /// The number of items that follow, or `None` at the end of an array or a map.
    fn block(&mut self) -> Result<Option<u64>, Invalid> {
        let count = self.long()?;
        if count < 0 {
            // The size of the block in bytes.
            self.long()?;
        }
        Ok(Some(count.unsigned_abs()).filter(|count| *count > 0))
    }

    fn element<T>(&mut self, elements: &'a [T]) -> Result<&'a T, Invalid> {
        let index = self.long()?;
        let element = usize::try_from(index).ok().and_then(|index| elements.get(index));
        element.ok_or_else(|| Invalid::new(Fault::UnknownIndex(index)))
    }

    fn bytes(&mut self) -> Result<&'a [u8], Invalid> {
        let length = usize::try_from(self.long()?).map_err(|_| Invalid::new(Fault::NegativeLength))?;
        self.take(length)
    }

    fn long(&mut self) -> Result<i64, Invalid> {
        varint::take_signed(&mut self.data).ok_or_else(|| Invalid::new("an integer is incomplete or too long"))
    }

    fn take(&mut self, length: usize) -> Result<&'a [u8], Invalid> {
        let (taken, rest) = self.data.split_at_checked(length).ok_or_else(|| Invalid::new(Fault::EndsEarly))?;
        self.data = rest;
        Ok(taken)
    }
}

fn text(bytes: &[u8]) -> Read<'_> {
    std::str::from_utf8(bytes).map(Value::text).map_err(Invalid::new)
}
