//! The decoder of binary data.

use ottla_protocol::varint;

use super::Schema;
use super::data::{Fault, InvalidData, MAX_DEPTH};
use super::types::{Definition, Kind, NamedId, Primitive, Type};
use crate::allowance::Allowance;
use crate::json::Json;
use crate::json::node::last_of_each_key;

/// Values and names that a byte of a record may make.
const COST_PER_BYTE: usize = 8;

/// Reads a value, and leaves what follows it in `data`.
///
/// The JSON names the branch of a union, as in `{"string": "x"}`, unless it is `null`. Each byte is a character up to
/// `ÿ`. Numbers that JSON does not have are the strings `NaN`, `Infinity` and `-Infinity`.
///
/// # Errors
/// When the data does not fit the schema, or has too many or too deeply nested values.
pub fn decode(schema: &Schema, data: &mut &[u8]) -> Result<Json, InvalidData> {
    let allowance = Allowance::of(data, COST_PER_BYTE);
    let mut decoder = Decoder { schema, data, allowance, depth: 0 };
    let value = decoder.value(&schema.root)?;
    *data = decoder.data;
    Ok(value)
}

struct Decoder<'s, 'd> {
    schema: &'s Schema,
    data: &'d [u8],
    allowance: Allowance,
    depth: usize,
}

impl<'d> Decoder<'_, 'd> {
    fn value(&mut self, schema_type: &Type) -> Result<Json, InvalidData> {
        self.spend("")?;
        if self.depth >= MAX_DEPTH {
            return Err(Fault::TooDeep.into());
        }
        self.depth += 1;
        let value = match &schema_type.kind {
            Kind::Primitive(primitive) => self.primitive(*primitive)?,
            Kind::Array(items) => self.array(items)?,
            Kind::Map(values) => self.map(values)?,
            Kind::Union(branches) => self.union(branches)?,
            Kind::Named(id) => self.named(*id)?,
        };
        self.depth -= 1;
        Ok(value)
    }

    fn primitive(&mut self, primitive: Primitive) -> Result<Json, Fault> {
        Ok(match primitive {
            Primitive::Null => Json::Null,
            Primitive::Boolean => Json::Bool(self.take(1)? == [1]),
            Primitive::Int => Json::Number(i32::try_from(self.long()?).map_err(|_| Fault::IntegerOutOfRange)?.into()),
            Primitive::Long => Json::Number(self.long()?.into()),
            Primitive::Float => decimal(f32::from_le_bytes(self.array_of_bytes()?).into()),
            Primitive::Double => decimal(f64::from_le_bytes(self.array_of_bytes()?)),
            Primitive::Bytes => {
                let length = self.length()?;
                characters(self.take(length)?)
            }
            Primitive::String => Json::String(self.string()?),
        })
    }

    fn array(&mut self, items: &Type) -> Result<Json, InvalidData> {
        let mut elements = Vec::new();
        while let Some(count) = self.block()? {
            for _ in 0..count {
                elements.push(self.value(items).map_err(|error| error.within(elements.len()))?);
            }
        }
        Ok(Json::Array(elements))
    }

    fn map(&mut self, values: &Type) -> Result<Json, InvalidData> {
        let mut members = Vec::new();
        while let Some(count) = self.block()? {
            for _ in 0..count {
                let key = self.string()?;
                let value = self.value(values).map_err(|error| error.within(&key))?;
                members.push((key, value));
            }
        }
        Ok(Json::Object(last_of_each_key(members)))
    }

    fn union(&mut self, branches: &[Type]) -> Result<Json, InvalidData> {
        let branch = self.element(branches)?;
        if branch.kind == Kind::Primitive(Primitive::Null) {
            return Ok(Json::Null);
        }
        let name = self.schema.branch_name(branch);
        self.spend(&name)?;
        Ok(Json::Object(vec![(name.into_owned(), self.value(branch)?)]))
    }

    fn named(&mut self, id: NamedId) -> Result<Json, InvalidData> {
        match &self.schema.named_type(id).definition {
            Definition::Record { fields, .. } => {
                let mut members = Vec::new();
                for field in fields {
                    self.spend(&field.name)?;
                    let value = self.value(&field.field_type).map_err(|error| error.within(&field.name))?;
                    members.push((field.name.clone(), value));
                }
                Ok(Json::Object(members))
            }
            Definition::Enum { symbols, .. } => {
                let symbol = self.element(symbols)?;
                self.spend(symbol)?;
                Ok(Json::String(symbol.clone()))
            }
            Definition::Fixed { size } => Ok(characters(self.take(*size)?)),
        }
    }

    /// Reads the number of items that follow, or `None` at the end of an array or a map.
    fn block(&mut self) -> Result<Option<u64>, Fault> {
        let count = self.long()?;
        if count < 0 {
            // The number of bytes, for readers that skip them.
            self.long()?;
        }
        Ok(Some(count.unsigned_abs()).filter(|count| *count > 0))
    }

    /// Reads the number of an element.
    fn element<'t, T>(&mut self, elements: &'t [T]) -> Result<&'t T, Fault> {
        let index = self.long()?;
        usize::try_from(index).ok().and_then(|index| elements.get(index)).ok_or(Fault::UnknownIndex(index))
    }

    fn string(&mut self) -> Result<String, Fault> {
        let length = self.length()?;
        Ok(String::from_utf8_lossy(self.take(length)?).into_owned())
    }

    fn length(&mut self) -> Result<usize, Fault> {
        usize::try_from(self.long()?).map_err(|_| Fault::NegativeLength)
    }

    fn long(&mut self) -> Result<i64, Fault> {
        let fault = if self.data.len() < varint::MAX_BYTES { Fault::EndsEarly } else { Fault::IntegerOutOfRange };
        varint::take_signed(&mut self.data).ok_or(fault)
    }

    fn array_of_bytes<const N: usize>(&mut self) -> Result<[u8; N], Fault> {
        self.take(N)?.try_into().map_err(|_| Fault::EndsEarly)
    }

    fn take(&mut self, length: usize) -> Result<&'d [u8], Fault> {
        let (taken, rest) = self.data.split_at_checked(length).ok_or(Fault::EndsEarly)?;
        self.data = rest;
        Ok(taken)
    }

    /// Counts a value or a name.
    fn spend(&mut self, name: &str) -> Result<(), Fault> {
        self.allowance.spend(name).ok_or(Fault::TooManyValues)
    }
}

fn characters(bytes: &[u8]) -> Json {
    Json::String(bytes.iter().map(|byte| char::from(*byte)).collect())
}

fn decimal(value: f64) -> Json {
    let special = if value.is_nan() {
        "NaN"
    } else if value > 0.0 {
        "Infinity"
    } else {
        "-Infinity"
    };
    serde_json::Number::from_f64(value).map_or_else(|| Json::String(special.to_owned()), Json::Number)
}
