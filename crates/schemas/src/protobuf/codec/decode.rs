//! The decoder.

use std::collections::{BTreeMap, HashMap};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;

use super::types::{Count, EnumType, FieldPlan, Types, ValueType};
use super::{Fault, InvalidData, MAX_DEPTH};
use crate::allowance::Allowance;
use crate::json::Json;
use crate::protobuf::model::Scalar;
use crate::protobuf::wire::{Fields, Value};

/// Values and names that a byte of a record may make. Fields that the data lacks appear in JSON.
const COST_PER_BYTE: usize = 16;
/// Bytes of a constant's name that cost nothing beside its value.
const SHORT_NAME: usize = 64;

pub(super) fn decode(types: &Types, message: usize, data: &[u8]) -> Result<Json, InvalidData> {
    Decoder { types, allowance: Allowance::of(data, COST_PER_BYTE) }.message(message, data, 0)
}

pub(super) struct Decoder<'t> {
    pub(super) types: &'t Types,
    allowance: Allowance,
}

/// What a field has so far.
enum Slot<'d> {
    One(Json),
    Many(Vec<Json>),
    Map(Vec<(String, Json)>, HashMap<String, usize>),
    /// The parts of a message, which add up to one.
    Parts(Vec<&'d [u8]>),
}

impl<'t> Decoder<'t> {
    /// Counts a value or a name.
    fn spend(&mut self, name: &str) -> Result<(), Fault> {
        self.allowance.spend(name).ok_or(Fault::TooManyValues)
    }

    /// The JSON of a constant, which copies its name.
    fn constant(&mut self, declared: usize, number: Option<i32>) -> Result<Option<Json>, Fault> {
        let types = self.types;
        let Some(declared) = types.enums.get(declared) else { return Ok(None) };
        let json = constant(declared, number.unwrap_or(declared.default));
        // The value has paid for a name of ordinary length.
        if let Json::String(name) = &json
            && name.len() > SHORT_NAME
        {
            self.spend(name)?;
        }
        Ok(Some(json))
    }

    pub(super) fn message(&mut self, message: usize, data: &[u8], depth: usize) -> Result<Json, InvalidData> {
        let types = self.types;
        let Some(message) = types.messages.get(message) else { return Err(Fault::Malformed.into()) };
        if depth > MAX_DEPTH {
            return Err(Fault::TooDeep.into());
        }
        let mut slots: BTreeMap<usize, Slot<'_>> = BTreeMap::new();
        let mut oneofs: HashMap<&str, usize> = HashMap::new();
        for field in Fields::new(data) {
            let (number, value) = field.map_err(|_| Fault::Malformed)?;
            let known = message.by_number.get(&number).and_then(|place| Some((*place, message.fields.get(*place)?)));
            let Some((place, plan)) = known else { continue };
            self.spend("")?;
            if self.occurrence(&mut slots, place, plan, value, depth).map_err(|error| error.within(&plan.name))?
                && let Some(oneof) = &plan.oneof
                && let Some(other) = oneofs.insert(oneof, place).filter(|other| *other != place)
            {
                // The last member of a oneof counts.
                slots.remove(&other);
            }
        }
        for place in message.always.iter().filter(|_| message.known.is_none()) {
            if let (Some(plan), false) = (message.fields.get(*place), slots.contains_key(place)) {
                slots.insert(*place, self.missing(plan)?);
            }
        }
        let mut members = Vec::with_capacity(slots.len());
        for (place, slot) in slots {
            let Some(plan) = message.fields.get(place) else { continue };
            self.spend(&plan.name)?;
            let value = self.finished(plan, slot, depth).map_err(|error| error.within(&plan.name))?;
            members.push((plan.name.clone(), value));
        }
        match message.known {
            Some(known) => known.decoded(self, members, depth),
            None => Ok(Json::Object(members)),
        }
    }

    /// Takes in a value, unless it has another encoding than its field.
    fn occurrence<'d>(
        &mut self,
        slots: &mut BTreeMap<usize, Slot<'d>>,
        place: usize,
        plan: &FieldPlan,
        value: Value<'d>,
        depth: usize,
    ) -> Result<bool, InvalidData> {
        match (plan.count, value) {
            (Count::Map(key), Value::Bytes(entry)) => {
                let (key, value) = self.map_entry(key, plan.value, entry, depth)?;
                let slot = slots.entry(place).or_insert_with(|| Slot::Map(Vec::new(), HashMap::new()));
                let Slot::Map(members, places) = slot else { return Ok(false) };
                let known = places.get(&key).and_then(|place| members.get_mut(*place));
                if let Some((_, known)) = known {
                    *known = value;
                } else {
                    places.insert(key.clone(), members.len());
                    members.push((key, value));
                }
            }
            (Count::Map(_), _) => return Ok(false),
            (Count::Repeated { .. }, _) => {
                let elements = self.elements(plan.value, value, depth)?;
                let slot = slots.entry(place).or_insert_with(|| Slot::Many(Vec::new()));
                if let Slot::Many(values) = slot {
                    values.extend(elements);
                }
            }
            (Count::Implicit | Count::Optional, _) => {
                let part = match (plan.value, value) {
                    (ValueType::Message(_), Value::Bytes(part)) | (ValueType::Group(_), Value::Group(part)) => part,
                    _ => {
                        let Some(value) = self.single(plan.value, value, depth)? else { return Ok(false) };
                        slots.insert(place, Slot::One(value));
                        return Ok(true);
                    }
                };
                if let Slot::Parts(parts) = slots.entry(place).or_insert_with(|| Slot::Parts(Vec::new())) {
                    parts.push(part);
                }
            }
        }
        Ok(true)
    }

    fn missing(&mut self, plan: &FieldPlan) -> Result<Slot<'static>, Fault> {
        Ok(match plan.count {
            Count::Map(_) => Slot::Map(Vec::new(), HashMap::new()),
            Count::Repeated { .. } => Slot::Many(Vec::new()),
            Count::Implicit | Count::Optional => Slot::One(self.default(plan.value)?),
        })
    }

    fn finished(&mut self, plan: &FieldPlan, slot: Slot<'_>, depth: usize) -> Result<Json, InvalidData> {
        match (slot, plan.value) {
            (Slot::One(value), _) => Ok(value),
            (Slot::Many(values), _) => Ok(Json::Array(values)),
            (Slot::Map(members, _), _) => Ok(Json::Object(members)),
            (Slot::Parts(parts), ValueType::Message(message) | ValueType::Group(message)) => match parts.as_slice() {
                [part] => self.message(message, part, depth + 1),
                parts => self.message(message, &parts.concat(), depth + 1),
            },
            (Slot::Parts(_), _) => Err(Fault::Malformed.into()),
        }
    }

    fn map_entry(
        &mut self,
        key_type: Scalar,
        value_type: ValueType,
        entry: &[u8],
        depth: usize,
    ) -> Result<(String, Json), InvalidData> {
        let (mut key, mut value) = (None, None);
        for field in Fields::new(entry) {
            match field.map_err(|_| Fault::Malformed)? {
                (1, found) => key = scalar(key_type, found),
                (2, found) => value = Some(found),
                _ => {}
            }
        }
        let key = match key.unwrap_or_else(|| default_scalar(key_type)) {
            Json::String(key) => key,
            other => other.to_string(),
        };
        self.spend(&key)?;
        let found = match value {
            Some(value) => self.single(value_type, value, depth).map_err(|error| error.within(&key))?,
            None => None,
        };
        let value = match (found, value_type) {
            (Some(value), _) => value,
            (None, ValueType::Message(message)) => self.message(message, &[], depth + 1)?,
            (None, value_type) => self.default(value_type)?,
        };
        Ok((key, value))
    }

    /// The values of one occurrence. Packed scalars are several.
    fn elements(&mut self, value_type: ValueType, value: Value<'_>, depth: usize) -> Result<Vec<Json>, InvalidData> {
        let (packed, scalar) = match (value_type, value) {
            (ValueType::Scalar(scalar), Value::Bytes(packed)) if !matches!(scalar, Scalar::String | Scalar::Bytes) => {
                (packed, scalar)
            }
            (ValueType::Enum(_), Value::Bytes(packed)) => (packed, Scalar::Int32),
            _ => return Ok(self.single(value_type, value, depth)?.into_iter().collect()),
        };
        let mut values = Vec::new();
        let mut packed = Fields::new(packed);
        while !packed.is_empty() {
            self.spend("")?;
            let next = packed.scalar(scalar).ok_or(Fault::Malformed)?;
            values.extend(self.single(value_type, next, depth)?);
        }
        Ok(values)
    }

    /// The JSON of a value, or `None` if it has another encoding than its type.
    fn single(&mut self, value_type: ValueType, value: Value<'_>, depth: usize) -> Result<Option<Json>, InvalidData> {
        Ok(match (value_type, value) {
            (ValueType::Scalar(scalar), value) => self::scalar(scalar, value),
            (ValueType::Enum(declared), Value::Varint(number)) => {
                // Numbers of 32 bits may come with more.
                self.constant(declared, Some(number as i32))?
            }
            (ValueType::Message(message), Value::Bytes(data)) | (ValueType::Group(message), Value::Group(data)) => {
                Some(self.message(message, data, depth + 1)?)
            }
            _ => None,
        })
    }

    fn default(&mut self, value_type: ValueType) -> Result<Json, Fault> {
        Ok(match value_type {
            ValueType::Scalar(scalar) => default_scalar(scalar),
            ValueType::Enum(declared) => self.constant(declared, None)?.unwrap_or(Json::Null),
            ValueType::Message(_) | ValueType::Group(_) => Json::Null,
        })
    }
}

fn constant(declared: &EnumType, number: i32) -> Json {
    match declared.by_number.get(&number) {
        _ if declared.is_null => Json::Null,
        Some(name) => Json::String(name.clone()),
        None => Json::Number(number.into()),
    }
}

fn default_scalar(scalar: Scalar) -> Json {
    match scalar {
        Scalar::String | Scalar::Bytes => Json::String(String::new()),
        Scalar::Bool => Json::Bool(false),
        Scalar::Double | Scalar::Float => floating(0.0),
        Scalar::Int64 | Scalar::Uint64 | Scalar::Fixed64 | Scalar::Sfixed64 | Scalar::Sint64 => {
            Json::String("0".to_owned())
        }
        _ => Json::Number(0.into()),
    }
}

fn scalar(scalar: Scalar, value: Value<'_>) -> Option<Json> {
    let long = |number: &dyn std::fmt::Display| Json::String(number.to_string());
    Some(match (scalar, value) {
        (Scalar::String, Value::Bytes(text)) => Json::String(String::from_utf8_lossy(text).into_owned()),
        (Scalar::Bytes, Value::Bytes(bytes)) => Json::String(BASE64_STANDARD.encode(bytes)),
        (Scalar::Bool, Value::Varint(value)) => Json::Bool(value != 0),
        (Scalar::Int32, Value::Varint(value)) => Json::Number((value as i32).into()),
        (Scalar::Uint32, Value::Varint(value)) => Json::Number((value as u32).into()),
        (Scalar::Sint32, Value::Varint(value)) => Json::Number((unzigzag(value) as i32).into()),
        (Scalar::Int64, Value::Varint(value)) => long(&value.cast_signed()),
        (Scalar::Uint64, Value::Varint(value)) | (Scalar::Fixed64, Value::Fixed64(value)) => long(&value),
        (Scalar::Sint64, Value::Varint(value)) => long(&unzigzag(value)),
        (Scalar::Sfixed64, Value::Fixed64(value)) => long(&value.cast_signed()),
        (Scalar::Fixed32, Value::Fixed32(value)) => Json::Number(value.into()),
        (Scalar::Sfixed32, Value::Fixed32(value)) => Json::Number(value.cast_signed().into()),
        (Scalar::Double, Value::Fixed64(bits)) => floating(f64::from_bits(bits)),
        (Scalar::Float, Value::Fixed32(bits)) => {
            // The shortest decimal that stands for the 32 bits.
            floating(f32::from_bits(bits).to_string().parse().unwrap_or(f64::NAN))
        }
        _ => return None,
    })
}

fn unzigzag(value: u64) -> i64 {
    (value >> 1).cast_signed() ^ -(value & 1).cast_signed()
}

fn floating(value: f64) -> Json {
    let special = || match value {
        f64::INFINITY => "Infinity",
        f64::NEG_INFINITY => "-Infinity",
        _ => "NaN",
    };
    serde_json::Number::from_f64(value).map_or_else(|| Json::String(special().to_owned()), Json::Number)
}
