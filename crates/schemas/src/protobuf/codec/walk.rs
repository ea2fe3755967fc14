//! Checks data on the wire, for serdes whose messages another library encodes.

use super::types::{Count, Types, ValueType};
use super::{Codec, Fault, InvalidData, MAX_DEPTH};
use crate::protobuf::model::Scalar;
use crate::protobuf::wire::{Fields, Value};

impl Codec {
    /// Calls `visit` with each varint of a declared field, and the field numbers that lead to it.
    ///
    /// # Errors
    /// When the data is malformed, or a value does not fit its field. If `is_strict`, also on an undeclared field.
    #[doc(hidden)]
    pub fn walk(
        &self,
        message: &str,
        data: &[u8],
        is_strict: bool,
        visit: &mut dyn FnMut(&[u32], u64),
    ) -> Result<(), InvalidData> {
        Walk { types: &self.types, is_strict, path: Vec::new(), visit }.message(self.types.find(message)?, data)
    }
}

struct Walk<'a> {
    types: &'a Types,
    is_strict: bool,
    path: Vec<u32>,
    visit: &'a mut dyn FnMut(&[u32], u64),
}

impl Walk<'_> {
    fn message(&mut self, message: usize, data: &[u8]) -> Result<(), InvalidData> {
        if self.path.len() > MAX_DEPTH {
            return Err(Fault::TooDeep.into());
        }
        let types = self.types;
        let message = types.messages.get(message).ok_or(Fault::Malformed)?;
        for field in Fields::new(data) {
            let (number, value) = field.map_err(|_| Fault::Malformed)?;
            let Some(plan) = message.by_number.get(&number).and_then(|index| message.fields.get(*index)) else {
                if self.is_strict {
                    return Err(Fault::UnknownField(number.to_string()).into());
                }
                continue;
            };
            self.path.push(number);
            let walked = match (plan.count, value) {
                (Count::Map(key), Value::Bytes(entry)) => self.entry(key, plan.value, entry),
                (Count::Repeated { .. }, Value::Bytes(items)) => self.repeated(plan.value, items),
                _ => self.value(plan.value, value),
            };
            walked.map_err(|error| error.within(&plan.name))?;
            self.path.pop();
        }
        Ok(())
    }

    fn entry(&mut self, key: Scalar, of: ValueType, entry: &[u8]) -> Result<(), InvalidData> {
        for field in Fields::new(entry) {
            let (number, value) = field.map_err(|_| Fault::Malformed)?;
            self.path.push(number);
            self.value(if number == 1 { ValueType::Scalar(key) } else { of }, value)?;
            self.path.pop();
        }
        Ok(())
    }

    /// One item with a length, or packed numbers.
    fn repeated(&mut self, of: ValueType, bytes: &[u8]) -> Result<(), InvalidData> {
        let scalar = match of {
            ValueType::Scalar(Scalar::String | Scalar::Bytes) | ValueType::Message(_) | ValueType::Group(_) => {
                return self.value(of, Value::Bytes(bytes));
            }
            ValueType::Scalar(scalar) => scalar,
            ValueType::Enum(_) => Scalar::Int32,
        };
        let mut items = Fields::new(bytes);
        while !items.is_empty() {
            self.value(of, items.scalar(scalar).ok_or(Fault::Malformed)?)?;
        }
        Ok(())
    }

    fn value(&mut self, of: ValueType, value: Value<'_>) -> Result<(), InvalidData> {
        let scalar = match (of, value) {
            (ValueType::Message(message), Value::Bytes(data)) | (ValueType::Group(message), Value::Group(data)) => {
                return self.message(message, data);
            }
            (ValueType::Message(_) | ValueType::Group(_), _) => return Err(Fault::Expected("a message").into()),
            (ValueType::Enum(_), _) => Scalar::Int32,
            (ValueType::Scalar(scalar), _) => scalar,
        };
        let fits = match (scalar, value) {
            (Scalar::Int32, _) => value.int32().is_some(),
            (Scalar::Uint32 | Scalar::Sint32, Value::Varint(number)) => u32::try_from(number).is_ok(),
            (Scalar::Bool, Value::Varint(number)) => number <= 1,
            (Scalar::Int64 | Scalar::Uint64 | Scalar::Sint64, Value::Varint(_))
            | (Scalar::Double | Scalar::Fixed64 | Scalar::Sfixed64, Value::Fixed64(_))
            | (Scalar::Float | Scalar::Fixed32 | Scalar::Sfixed32, Value::Fixed32(_))
            | (Scalar::String | Scalar::Bytes, Value::Bytes(_)) => true,
            _ => false,
        };
        if !fits {
            return Err(Fault::Expected("a value of the field's type").into());
        }
        if let Value::Varint(number) = value {
            (self.visit)(&self.path, number);
        }
        Ok(())
    }
}
