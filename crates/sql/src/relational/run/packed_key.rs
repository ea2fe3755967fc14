//! [`PackedKey`]: a short key in a fixed number of bytes, which is compared without following pointers.
//!
//! Each value is a type byte and its contents. A string's contents start with its length. Zeros fill the rest.

use crate::value::Value;

/// Lets an enum of a packed key and a boxed slice fit in 32 bytes.
const SIZE: usize = 31;

const NULL: u8 = 1;
const BOOLEAN: u8 = 2;
const INTEGER: u8 = 3;
const BIGINT: u8 = 4;
const DOUBLE: u8 = 5;
const STRING: u8 = 6;
const TIME: u8 = 7;
const DATE: u8 = 8;
const TIMESTAMP: u8 = 9;

/// Two packed keys are equal exactly if their values are.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct PackedKey([u8; SIZE]);

impl PackedKey {
    /// `None` if the values are too long, or have another type. Equal decimals can have different digits, for example.
    #[inline]
    pub(super) fn new(values: &[Value]) -> Option<Self> {
        let mut bytes = [0; SIZE];
        let mut rest = &mut bytes[..];
        for value in values {
            let mut put = |head: &[u8], contents: &[u8]| {
                rest.split_off_mut(..head.len())?.copy_from_slice(head);
                rest.split_off_mut(..contents.len()).map(|place| place.copy_from_slice(contents))
            };
            match value {
                Value::Null => put(&[NULL], &[]),
                Value::Boolean(value) => put(&[BOOLEAN], &[u8::from(*value)]),
                Value::Integer(number) => put(&[INTEGER], &number.to_le_bytes()),
                Value::Bigint(number) => put(&[BIGINT], &number.to_le_bytes()),
                Value::Double(number) => put(&[DOUBLE], &number.to_le_bytes()),
                Value::String(text) => put(&[STRING, u8::try_from(text.len()).ok()?], text.as_bytes()),
                Value::Time(time) => put(&[TIME], &time.to_le_bytes()),
                Value::Date(days) => put(&[DATE], &days.to_le_bytes()),
                Value::Micros(time) => put(&[TIMESTAMP], &time.to_le_bytes()),
                _ => None,
            }?;
        }
        Some(Self(bytes))
    }

    pub(super) fn values(&self) -> Vec<Value> {
        let mut rest = &self.0[..];
        Vec::from_iter(std::iter::from_fn(|| next_value(&mut rest)))
    }
}

fn next_value(bytes: &mut &[u8]) -> Option<Value> {
    fn take<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
        bytes.split_off(..N)?.try_into().ok()
    }
    Some(match *bytes.split_off_first()? {
        NULL => Value::Null,
        BOOLEAN => Value::Boolean(take(bytes)? == [1]),
        INTEGER => Value::Integer(i32::from_le_bytes(take(bytes)?)),
        BIGINT => Value::Bigint(i64::from_le_bytes(take(bytes)?)),
        DOUBLE => Value::Double(f64::from_le_bytes(take(bytes)?)),
        STRING => {
            let length = usize::from(*bytes.split_off_first()?);
            Value::string(String::from_utf8_lossy(bytes.split_off(..length)?))
        }
        TIME => Value::Time(i32::from_le_bytes(take(bytes)?)),
        DATE => Value::Date(i32::from_le_bytes(take(bytes)?)),
        TIMESTAMP => Value::Micros(i64::from_le_bytes(take(bytes)?)),
        _ => return None,
    })
}
