//! The encoder of binary data.

use std::borrow::Cow;
use std::collections::HashMap;

use ottla_protocol::varint;
use serde_json::Number;

use super::Schema;
use super::data::{Fault, InvalidData, MAX_DEPTH};
use super::types::{Definition, Field, Kind, NamedId, Primitive, Type};
use crate::json::Json;

/// Writes a value, in the JSON of [`super::decode()`]. Members that are no fields of their record are left out.
///
/// # Errors
/// When the value does not fit the schema, or is nested too deeply.
pub fn encode(schema: &Schema, value: &Json) -> Result<Vec<u8>, InvalidData> {
    let mut encoder = Encoder { schema, out: Vec::new(), positions: HashMap::new(), depth: 0 };
    encoder.value(&schema.root, value)?;
    Ok(encoder.out)
}

struct Encoder<'a> {
    schema: &'a Schema,
    out: Vec<u8>,
    /// The places of symbols and of branches by name. The key is the address of their list.
    positions: HashMap<usize, HashMap<Cow<'a, str>, usize>>,
    depth: usize,
}

impl<'a> Encoder<'a> {
    fn value(&mut self, schema_type: &'a Type, value: &Json) -> Result<(), InvalidData> {
        if self.depth >= MAX_DEPTH {
            return Err(Fault::TooDeep.into());
        }
        self.depth += 1;
        match &schema_type.kind {
            Kind::Primitive(primitive) => self.primitive(*primitive, value)?,
            Kind::Array(items) => self.array(items, value)?,
            Kind::Map(values) => self.map(values, value)?,
            Kind::Union(branches) => self.union(branches, value)?,
            Kind::Named(id) => self.named(*id, value)?,
        }
        self.depth -= 1;
        Ok(())
    }

    fn primitive(&mut self, primitive: Primitive, value: &Json) -> Result<(), Fault> {
        match (primitive, value) {
            (Primitive::Null, Json::Null) => {}
            (Primitive::Boolean, Json::Bool(value)) => self.out.push(u8::from(*value)),
            (Primitive::Int, Json::Number(number)) => {
                self.long(i32::try_from(integer(number)?).map_err(|_| Fault::IntegerOutOfRange)?.into());
            }
            (Primitive::Long, Json::Number(number)) => self.long(integer(number)?),
            (Primitive::Float, value) => {
                #[expect(clippy::cast_possible_truncation, reason = "a float holds fewer digits")]
                self.out.extend((decimal(value)? as f32).to_le_bytes());
            }
            (Primitive::Double, value) => self.out.extend(decimal(value)?.to_le_bytes()),
            (Primitive::Bytes, Json::String(text)) => {
                let bytes = bytes(text)?;
                self.length(bytes.len());
                self.out.extend(bytes);
            }
            (Primitive::String, Json::String(text)) => self.string(text),
            _ => return Err(Fault::Expected(primitive.name())),
        }
        Ok(())
    }

    fn array(&mut self, items: &'a Type, value: &Json) -> Result<(), InvalidData> {
        let elements = value.as_array().ok_or(Fault::Expected("array"))?;
        if !elements.is_empty() {
            self.length(elements.len());
        }
        for (i, element) in elements.iter().enumerate() {
            self.value(items, element).map_err(|error| error.within(i))?;
        }
        self.length(0);
        Ok(())
    }

    fn map(&mut self, values: &'a Type, value: &Json) -> Result<(), InvalidData> {
        let members = value.as_object().ok_or(Fault::Expected("map"))?;
        if !members.is_empty() {
            self.length(members.len());
        }
        for (key, value) in members {
            self.string(key);
            self.value(values, value).map_err(|error| error.within(key))?;
        }
        self.length(0);
        Ok(())
    }

    fn union(&mut self, branches: &'a [Type], value: &Json) -> Result<(), InvalidData> {
        let (name, value) = match value {
            Json::Null => ("null", value),
            Json::Object(members) => match &**members {
                [(name, value)] => (&**name, value),
                _ => return Err(Fault::Expected("one branch of a union").into()),
            },
            _ => return Err(Fault::Expected("null or the named branch of a union").into()),
        };
        let schema = self.schema;
        let names = || branches.iter().map(|branch| schema.branch_name(branch)).collect();
        let position = self.position(branches.as_ptr() as usize, names, name)?;
        self.length(position);
        let branch = branches.get(position).ok_or_else(|| Fault::UnknownName(name.to_owned()))?;
        self.value(branch, value)
    }

    fn named(&mut self, id: NamedId, value: &Json) -> Result<(), InvalidData> {
        match &self.schema.named_type(id).definition {
            Definition::Record { fields, .. } => self.record(fields, value),
            Definition::Enum { symbols, .. } => {
                let symbol = value.as_str().ok_or(Fault::Expected("enum"))?;
                let names = || symbols.iter().map(|symbol| Cow::Borrowed(&**symbol)).collect();
                let position = self.position(symbols.as_ptr() as usize, names, symbol)?;
                self.length(position);
                Ok(())
            }
            Definition::Fixed { size } => {
                let bytes = value.as_str().map(bytes).transpose()?.filter(|bytes| bytes.len() == *size);
                self.out.extend(bytes.ok_or(Fault::Expected("a fixed value of the correct size"))?);
                Ok(())
            }
        }
    }

    fn record(&mut self, fields: &'a [Field], value: &Json) -> Result<(), InvalidData> {
        let members = value.as_object().ok_or(Fault::Expected("record"))?;
        let mut by_name = None;
        for (i, field) in fields.iter().enumerate() {
            let in_order = members.get(i).filter(|(name, _)| *name == field.name).map(|(_, value)| value);
            let value = in_order.or_else(|| {
                let by_name = by_name.get_or_insert_with(|| {
                    members.iter().map(|(name, value)| (&**name, value)).collect::<HashMap<&str, &Json>>()
                });
                by_name.get(&*field.name).copied()
            });
            let value = value.ok_or_else(|| Fault::MissingField(field.name.clone()))?;
            self.value(&field.field_type, value).map_err(|error| error.within(&field.name))?;
        }
        Ok(())
    }

    /// The place of a name in the list at an address.
    fn position(&mut self, list: usize, names: impl FnOnce() -> Vec<Cow<'a, str>>, name: &str) -> Result<usize, Fault> {
        let positions = self.positions.entry(list).or_insert_with(|| names().into_iter().zip(0..).collect());
        positions.get(name).copied().ok_or_else(|| Fault::UnknownName(name.to_owned()))
    }

    fn string(&mut self, text: &str) {
        self.length(text.len());
        self.out.extend(text.as_bytes());
    }

    fn length(&mut self, length: usize) {
        self.long(i64::try_from(length).unwrap_or(i64::MAX));
    }

    fn long(&mut self, number: i64) {
        varint::write(&mut self.out, number);
    }
}

fn bytes(text: &str) -> Result<Vec<u8>, Fault> {
    text.chars()
        .map(|c| u8::try_from(c).map_err(|_| Fault::Expected("one character from U+0000 to U+00FF per byte")))
        .collect()
}

/// An integer can be written with a fraction of zero.
fn integer(number: &Number) -> Result<i64, Fault> {
    let whole = |number: &f64| number.fract() == 0.0 && (-(2_f64.powi(63))..2_f64.powi(63)).contains(number);
    #[expect(clippy::cast_possible_truncation, reason = "the number is whole and in range")]
    let from_decimal = || number.as_f64().filter(|_| number.is_f64()).filter(whole).map(|number| number as i64);
    match from_decimal() {
        // The parser may already have rounded it.
        Some(large) if large.unsigned_abs() >= 1 << f64::MANTISSA_DIGITS => {
            Err(Fault::Expected("an integer in range, without a fraction or an exponent from 2^53 on"))
        }
        exact => number.as_i64().or(exact).ok_or(Fault::IntegerOutOfRange),
    }
}

fn decimal(value: &Json) -> Result<f64, Fault> {
    match value {
        Json::Number(number) => number.as_f64(),
        Json::String(text) => match &**text {
            "NaN" => Some(f64::NAN),
            "Infinity" => Some(f64::INFINITY),
            "-Infinity" => Some(f64::NEG_INFINITY),
            _ => None,
        },
        _ => None,
    }
    .ok_or(Fault::Expected("a number"))
}
