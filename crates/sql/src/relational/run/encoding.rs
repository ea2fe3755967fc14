//! The bytes of values in state and in repartition topics. This is a stored format.
//!
//! Values of one type sort like their bytes, equal values have equal bytes, and no value is a prefix of another. The
//! exception is `NUMERIC`, whose values keep their scales: see [`SortKey`] and `Symbols::key`.

use bigdecimal::BigDecimal;
use bigdecimal::num_bigint::{BigInt, Sign};
use bytes::Bytes;
use sha2::{Digest as _, Sha256};

use super::{Result, Row};
use crate::ast::SortOrder;
use crate::types::SqlType;
use crate::value::Value;

/// Ends an array, a map or a struct.
const END: u8 = 1;
const FALSE: u8 = 2;
const TRUE: u8 = 3;
const INTEGER: u8 = 4;
const BIGINT: u8 = 5;
const DOUBLE: u8 = 6;
const DECIMAL: u8 = 7;
const STRING: u8 = 8;
const BYTES: u8 = 9;
const TIME: u8 = 10;
const DATE: u8 = 11;
const TIMESTAMP: u8 = 12;
const ARRAY: u8 = 13;
const MAP: u8 = 14;
const STRUCT: u8 = 15;
const NULL: u8 = 16;
const MICROS: u8 = 17;
/// No type is nested more deeply.
const MAX_DEPTH: usize = 200;
pub(crate) const DIGEST_BYTES: usize = 16;

/// A byte with the sign and the length, and then the significant bytes.
pub(crate) fn put_int(out: &mut Vec<u8>, number: i64) {
    let length = 8 - (if number < 0 { !number } else { number }).leading_zeros() as usize / 8;
    out.push(if number < 0 { 0x7f - length as u8 } else { 0x80 + length as u8 });
    out.extend_from_slice(&number.to_be_bytes()[8 - length..]);
}

/// Bytes after their length. They do not sort.
pub(crate) fn put_slice(out: &mut Vec<u8>, bytes: &[u8]) {
    put_int(out, bytes.len() as i64);
    out.extend_from_slice(bytes);
}

pub(super) fn put_big(out: &mut Vec<u8>, number: &BigInt) {
    let (sign, mut magnitude) = number.to_bytes_be();
    if sign == Sign::Minus {
        magnitude.iter_mut().for_each(|byte| *byte = !*byte);
    }
    put_int(out, magnitude.len() as i64 * if sign == Sign::Minus { -1 } else { 1 });
    out.extend_from_slice(&magnitude);
}

/// A zero byte is followed by 255 within the text, and by 1 at its end.
fn put_text(out: &mut Vec<u8>, tag: u8, mut bytes: &[u8]) {
    out.push(tag);
    while let Some(zero) = memchr::memchr(0, bytes) {
        out.extend_from_slice(&bytes[..=zero]);
        out.push(0xff);
        bytes = &bytes[zero + 1..];
    }
    out.extend_from_slice(bytes);
    out.extend_from_slice(&[0, 1]);
}

pub(super) fn put_value(out: &mut Vec<u8>, value: &Value) {
    let mut number = |tag: u8, number: i64| {
        out.push(tag);
        put_int(out, number);
    };
    match value {
        Value::Integer(value) => number(INTEGER, (*value).into()),
        Value::Bigint(value) => number(BIGINT, *value),
        Value::Time(value) => number(TIME, (*value).into()),
        Value::Date(value) => number(DATE, (*value).into()),
        Value::Timestamp(value) => number(TIMESTAMP, *value),
        Value::Micros(value) => number(MICROS, *value),
        Value::Double(value) => number(DOUBLE, ordered_bits(canonical_double(*value).to_bits() as i64)),
        Value::Null => out.push(NULL),
        Value::Boolean(value) => out.push(if *value { TRUE } else { FALSE }),
        Value::Decimal(value) => {
            let (digits, scale) = value.as_bigint_and_scale();
            out.push(DECIMAL);
            put_big(out, &digits);
            put_int(out, scale);
        }
        Value::String(text) => put_text(out, STRING, text.as_bytes()),
        Value::Bytes(bytes) => put_text(out, BYTES, bytes),
        Value::Array(all) => put_nested(out, ARRAY, all.iter()),
        Value::Struct(all) => put_nested(out, STRUCT, all.iter()),
        Value::Map(all) => put_nested(out, MAP, all.iter().flat_map(|(key, value)| [key, value])),
    }
}

/// One NaN for all, and 0.0 for -0.0.
pub(super) fn canonical_double(value: f64) -> f64 {
    if value.is_nan() { f64::NAN } else { value + 0.0 }
}

/// Makes a value equal to the one that is read from its bytes, so that a row and its retraction have the same results.
#[inline]
pub(super) fn canonicalize(value: &mut Value) {
    match value {
        Value::Double(number) => *number = canonical_double(*number),
        Value::Array(_) | Value::Struct(_) | Value::Map(_) => canonicalize_nested(value),
        _ => {}
    }
}

fn canonicalize_nested(value: &mut Value) {
    fn differs(value: &Value) -> bool {
        match value {
            Value::Double(number) => number.to_bits() != canonical_double(*number).to_bits(),
            Value::Array(all) | Value::Struct(all) => all.iter().any(differs),
            Value::Map(all) => all.iter().any(|(key, value)| differs(key) || differs(value)),
            _ => false,
        }
    }
    if differs(value)
        && let Ok(read) = Reader(&row_bytes([&*value])).value()
    {
        *value = read;
    }
}

/// Maps the bits of a double to an integer with the same order, and back.
fn ordered_bits(bits: i64) -> i64 {
    if bits < 0 { bits ^ i64::MAX } else { bits }
}

fn put_nested<'v>(out: &mut Vec<u8>, tag: u8, values: impl Iterator<Item = &'v Value>) {
    out.push(tag);
    put_row(out, values);
    out.push(END);
}

pub(crate) fn put_row<'v>(out: &mut Vec<u8>, values: impl IntoIterator<Item = &'v Value>) {
    values.into_iter().for_each(|value| put_value(out, value));
}

pub(super) fn row_bytes<'v>(values: impl IntoIterator<Item = &'v Value>) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(256);
    put_row(&mut bytes, values);
    bytes
}

/// A column by which rows are sorted.
#[derive(Debug, Clone, Copy)]
pub(super) struct SortKey {
    pub(super) index: usize,
    pub(super) order: SortOrder,
    is_numeric: bool,
}

impl SortKey {
    pub(super) fn new(index: usize, order: SortOrder, sql_type: &SqlType) -> Self {
        Self { index, order, is_numeric: *sql_type == SqlType::Numeric }
    }

    /// Writes bytes that sort like a value of the column. They cannot be read.
    pub(super) fn put(self, out: &mut Vec<u8>, value: &Value) {
        let start = out.len();
        match value {
            Value::Null => return out.push(if self.order.nulls_first { 0 } else { 0xff }),
            Value::Decimal(number) if self.is_numeric => put_numeric(out, number),
            _ => put_value(out, value),
        }
        if self.order.is_descending {
            out[start..].iter_mut().for_each(|byte| *byte = !*byte);
        }
    }
}

pub(super) fn put_sort_keys(out: &mut Vec<u8>, keys: &[SortKey], row: &[Value]) {
    keys.iter().for_each(|key| key.put(out, &row[key.index]));
}

/// Whether [`put_comparable`] supports the values of a type.
pub(crate) fn is_comparable(sql_type: &SqlType) -> bool {
    !matches!(sql_type, SqlType::Array(_) | SqlType::Map(..) | SqlType::Struct(_))
}

/// Writes bytes that are equal if the values are, also for integers of different sizes and for different scales.
pub(crate) fn put_comparable(out: &mut Vec<u8>, value: &Value) {
    match value {
        Value::Integer(number) => put_value(out, &Value::Bigint((*number).into())),
        Value::Decimal(number) => put_numeric(out, number),
        _ => put_value(out, value),
    }
}

/// The sign, the number of digits before the point, and the digits without trailing zeros.
fn put_numeric(out: &mut Vec<u8>, number: &BigDecimal) {
    let (digits, scale) = number.as_bigint_and_scale();
    out.extend([DECIMAL, digits.sign() as u8]);
    if digits.sign() == Sign::NoSign {
        return;
    }
    let (start, text) = (out.len(), digits.magnitude().to_string());
    put_int(out, text.len() as i64 - scale);
    out.extend(text.trim_end_matches('0').bytes().chain([0]));
    if digits.sign() == Sign::Minus {
        out[start..].iter_mut().for_each(|byte| *byte = !*byte);
    }
}

/// Whether two rows have the same bytes. Equal ones can differ in the scale of a number.
pub(super) fn is_identical(left: Option<&[Value]>, right: Option<&[Value]>) -> bool {
    let has_scale =
        |value: &Value| matches!(value, Value::Decimal(_) | Value::Array(_) | Value::Struct(_) | Value::Map(_));
    left == right
        && left
            .zip(right)
            .is_none_or(|(left, right)| !left.iter().any(has_scale) || row_bytes(left) == row_bytes(right))
}

/// Identifies a row within a key. The hash is cryptographic, so that nobody can make one row replace another.
pub(crate) fn digest(bytes: &[u8]) -> [u8; DIGEST_BYTES] {
    let mut digest = [0; DIGEST_BYTES];
    digest.copy_from_slice(&Sha256::digest(bytes)[..DIGEST_BYTES]);
    digest
}

/// The first key after all that begin with a prefix, which must have a byte below 255.
pub(crate) fn after(prefix: &[u8]) -> Vec<u8> {
    let mut end = prefix[..=prefix.iter().rposition(|byte| *byte < 0xff).unwrap_or(0)].to_vec();
    end.last_mut().into_iter().for_each(|last| *last += 1);
    end
}

#[cold]
pub(super) fn corrupt() -> ottla_streams::BoxError {
    "the state or a repartition topic of the view contains data that the view has not written".into()
}

/// The unread rest of some bytes.
pub(crate) struct Reader<'b>(pub(crate) &'b [u8]);

impl<'b> Reader<'b> {
    pub(super) fn take(&mut self, length: usize) -> Result<&'b [u8]> {
        self.0.split_off(..length).ok_or_else(corrupt)
    }

    fn byte(&mut self) -> Result<u8> {
        self.0.split_off_first().copied().ok_or_else(corrupt)
    }

    pub(crate) fn int(&mut self) -> Result<i64> {
        let (length, start) = match self.byte()? {
            header @ 0x80..=0x88 => (header - 0x80, 0),
            header @ 0x77..=0x7f => (0x7f - header, -1),
            _ => return Err(corrupt()),
        };
        Ok(self.take(length.into())?.iter().fold(start, |number, byte| number << 8 | i64::from(*byte)))
    }

    pub(super) fn number<T: TryFrom<i64>>(&mut self) -> Result<T> {
        T::try_from(self.int()?).map_err(|_| corrupt())
    }

    pub(crate) fn slice(&mut self) -> Result<&'b [u8]> {
        let length = self.number()?;
        self.take(length)
    }

    pub(super) fn big(&mut self) -> Result<BigInt> {
        let length = self.int()?;
        let magnitude = self.take(usize::try_from(length.unsigned_abs())?)?;
        Ok(match length < 0 {
            true => BigInt::from_bytes_be(Sign::Minus, &Vec::from_iter(magnitude.iter().map(|byte| !byte))),
            false => BigInt::from_bytes_be(Sign::Plus, magnitude),
        })
    }

    fn text(&mut self) -> Result<std::borrow::Cow<'b, [u8]>> {
        let mut joined = Vec::new();
        loop {
            let part = self.take(memchr::memchr(0, self.0).ok_or_else(corrupt)?)?;
            let is_end = self.take(2)? == [0, 1];
            if is_end && joined.is_empty() {
                return Ok(part.into());
            }
            joined.extend_from_slice(part);
            if is_end {
                return Ok(joined.into());
            }
            joined.push(0);
        }
    }

    pub(super) fn value(&mut self) -> Result<Value> {
        self.value_at(0)
    }

    fn value_at(&mut self, depth: usize) -> Result<Value> {
        Ok(match self.byte()? {
            NULL => Value::Null,
            tag @ (FALSE | TRUE) => Value::Boolean(tag == TRUE),
            INTEGER => Value::Integer(self.number()?),
            BIGINT => Value::Bigint(self.int()?),
            DOUBLE => Value::Double(f64::from_bits(ordered_bits(self.int()?) as u64)),
            DECIMAL => Value::Decimal(BigDecimal::new(self.big()?, self.number::<i16>()?.into())),
            STRING => Value::string(std::str::from_utf8(&self.text()?)?),
            BYTES => Value::Bytes(Bytes::from(self.text()?.into_owned())),
            TIME => Value::Time(self.number()?),
            DATE => Value::Date(self.number()?),
            TIMESTAMP => Value::Timestamp(self.int()?),
            MICROS => Value::Micros(self.int()?),
            tag @ (ARRAY | MAP | STRUCT) if depth < MAX_DEPTH => self.nested(tag, depth + 1)?,
            _ => return Err(corrupt()),
        })
    }

    fn nested(&mut self, tag: u8, depth: usize) -> Result<Value> {
        let mut all = Vec::new();
        while self.0.first() != Some(&END) {
            all.push(self.value_at(depth)?);
        }
        self.byte()?;
        Ok(match tag {
            ARRAY => Value::Array(all.into()),
            STRUCT => Value::Struct(all.into()),
            _ => Value::Map(all.as_chunks().0.iter().map(|[key, value]| (key.clone(), value.clone())).collect()),
        })
    }

    pub(crate) fn row(&mut self, width: usize) -> Result<Row> {
        // Most operators append a column or two.
        let mut row = Row::with_capacity(width + 2);
        for _ in 0..width {
            row.push(self.value()?);
        }
        Ok(row)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sort_key(value: &Value, order: SortOrder, sql_type: &SqlType) -> Vec<u8> {
        let mut bytes = Vec::new();
        SortKey::new(0, order, sql_type).put(&mut bytes, value);
        bytes
    }

    #[test]
    fn numerics_sort_by_their_values_whatever_their_scales() {
        let texts =
            ["-100", "-10.5", "-10.05", "-10", "-0.011", "-0.01", "0", "0.001", "0.1", "1", "1.01", "9.99", "10"];
        let order = SortOrder { is_descending: false, nulls_first: false };
        let key = |text: &str| sort_key(&Value::Decimal(text.parse().unwrap()), order, &SqlType::Numeric);
        assert!(texts.map(key).is_sorted_by(|a, b| a < b));
        assert_eq!([key("1.0"), key("0.00"), key("-10.50")], [key("1"), key("0"), key("-10.5")]);
    }

    /// Lists of values of one type, each in ascending order.
    fn ascending() -> Vec<Vec<Value>> {
        let integers = [i64::MIN, -65_537, -257, -256, -255, -2, -1, 0, 1, 255, 256, i64::MAX];
        let doubles = [f64::NEG_INFINITY, -1e300, -1.5, -f64::MIN_POSITIVE, 0.0, 5e-324, 2.5, f64::INFINITY, f64::NAN];
        let decimals =
            ["-1000000000000000000000.00", "-2.56", "-2.55", "-0.01", "0.00", "0.01", "2.55", "2.56", "655.36"];
        let nested = |values: &[i32]| Value::Array(values.iter().map(|value| Value::Integer(*value)).collect());
        vec![
            integers.map(Value::Bigint).into(),
            doubles.map(Value::Double).into(),
            decimals.map(|text| Value::Decimal(text.parse().unwrap())).into(),
            ["", "\0", "\0\0", "\0a", "a", "a\0", "a\u{1}", "ab", "é"].map(Value::string).into(),
            vec![Value::Boolean(false), Value::Boolean(true)],
            vec![nested(&[]), nested(&[1]), nested(&[1, 0]), nested(&[2])],
            vec![
                Value::map([]),
                Value::map([(Value::string("k"), Value::Struct([Value::Null, Value::Date(-3)].into()))]),
            ],
        ]
    }

    #[test]
    fn values_sort_like_their_bytes_in_both_directions() {
        for (is_descending, nulls_first) in [(false, false), (false, true), (true, false), (true, true)] {
            for mut values in ascending() {
                if is_descending {
                    values.reverse();
                }
                values.insert(if nulls_first { 0 } else { values.len() }, Value::Null);
                let key = |value: &Value| sort_key(value, SortOrder { is_descending, nulls_first }, &SqlType::String);
                assert!(values.iter().map(key).is_sorted_by(|a, b| a < b), "{values:?}");
            }
        }
    }

    #[test]
    fn rows_are_read_back_and_truncated_ones_are_errors() {
        let row = ascending().concat();
        let bytes = row_bytes(&row);
        assert_eq!(Reader(&bytes).row(row.len()).unwrap(), row);
        assert!((0..bytes.len()).all(|length| Reader(&bytes[..length]).row(row.len()).is_err()));
        assert!(Reader(&[ARRAY; 100_000]).value().is_err());
        assert_eq!(
            row_bytes(&[Value::Double(-0.0), Value::Double(-f64::NAN)]),
            row_bytes(&[Value::Double(0.0), Value::Double(f64::NAN)])
        );
    }
}
