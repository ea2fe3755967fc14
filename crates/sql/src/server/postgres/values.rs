//! Values in PostgreSQL's text and binary formats.

use std::convert::Infallible;
use std::io::Write as _;

use bigdecimal::BigDecimal;
use bigdecimal::num_bigint::Sign;

use super::results::ResultColumn;
use crate::expression::standard_text;
use crate::json::{self, Order};
use crate::server::system::INT2_VECTOR;
use crate::time::{DAY_MICROS, Span, microseconds, postgres_timestamp};
use crate::types::SqlType;
use crate::value::Value;

/// Binary dates and timestamps count from 2000-01-01.
pub(super) const EPOCH_DAYS: i32 = 10_957;
pub(super) const EPOCH_MICROS: i64 = EPOCH_DAYS as i64 * DAY_MICROS;
pub(super) const NEGATIVE: u16 = 0x4000;

/// Whether the value at an index is binary, given no format code, one for all values, or one for each.
pub(super) fn is_binary(formats: &[i16], index: usize) -> bool {
    formats.get(if formats.len() == 1 { 0 } else { index }) == Some(&1)
}

/// Clients would end a text at that byte. JSON escapes it.
pub(super) fn has_zero_byte(value: &Value, column: &ResultColumn) -> bool {
    match value {
        Value::String(text) => text.as_bytes().contains(&0),
        Value::Array(elements) => column.wire.is_array && elements.iter().any(|one| has_zero_byte(one, column)),
        _ => false,
    }
}

/// The value with text for each `TIMESTAMPTZ`, which in PostgreSQL's JSON has an offset.
fn with_offsets(value: &Value, sql_type: &SqlType) -> Value {
    match (value, sql_type) {
        (_, SqlType::TimestampTz) if let Some(micros) = microseconds(value) => {
            Value::string(postgres_timestamp(micros).replacen(' ', "T", 1) + "+00:00")
        }
        (Value::Array(elements), SqlType::Array(of)) => {
            Value::Array(elements.iter().map(|one| with_offsets(one, of)).collect())
        }
        (Value::Map(entries), SqlType::Map(_, of)) => {
            Value::Map(entries.iter().map(|(key, one)| (key.clone(), with_offsets(one, of))).collect())
        }
        (Value::Struct(values), SqlType::Struct(fields)) => {
            Value::Struct(values.iter().zip(fields.iter()).map(|(one, of)| with_offsets(one, &of.sql_type)).collect())
        }
        _ => value.clone(),
    }
}

/// Writes each value after its length.
pub(super) fn write_row(row: &[Value], columns: &[ResultColumn], formats: &[i16], out: &mut Vec<u8>) {
    for (index, (value, column)) in row.iter().zip(columns).enumerate() {
        with_length(value, out, |out| match value {
            _ if !is_binary(formats, index) || column.wire.base.name == "json" => write_text(value, column, out),
            Value::Array(elements) if column.wire.base.name == INT2_VECTOR => write_vector(elements, out),
            Value::Array(elements) => write_array(elements, column.wire.base.oid, out),
            scalar => write_scalar(scalar, out),
        });
    }
}

fn with_length(value: &Value, out: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>)) {
    let start = out.len();
    out.extend((-1_i32).to_be_bytes());
    if !value.is_null() {
        write(out);
        let length = (out.len() - start - 4) as i32;
        out[start..start + 4].copy_from_slice(&length.to_be_bytes());
    }
}

pub(super) fn write_text(value: &Value, ResultColumn { sql_type, wire, .. }: &ResultColumn, out: &mut Vec<u8>) {
    match value {
        Value::String(text) => out.extend_from_slice(text.as_bytes()),
        Value::Integer(number) => _ = write!(out, "{number}"),
        Value::Bigint(number) => _ = write!(out, "{number}"),
        Value::Array(_) if wire.base.name == INT2_VECTOR => {
            out.extend(standard_text(value, sql_type).trim_matches(['{', '}']).replace(',', " ").bytes());
        }
        _ if wire.base.name == "json" => {
            let Ok(()) = json::append(
                out,
                |_| Ok::<_, Infallible>(()),
                |text| json::write(&with_offsets(value, sql_type), sql_type, Order::Declared, text),
            );
        }
        // The names of the fields identify the type of intervals.
        _ if wire.base.name == "interval" => {
            let sql_type = if wire.is_array { SqlType::array(Span::sql_type()) } else { Span::sql_type() };
            out.extend_from_slice(standard_text(value, &sql_type).as_bytes());
        }
        _ => out.extend_from_slice(standard_text(value, sql_type).as_bytes()),
    }
}

fn write_array(elements: &[Value], element_oid: u32, out: &mut Vec<u8>) {
    let (dimensions, has_null) = (u32::from(!elements.is_empty()), elements.iter().any(Value::is_null));
    // A dimension has its length, and the subscript of its first element.
    let header = [dimensions, has_null.into(), element_oid, elements.len() as u32, 1];
    header[..if elements.is_empty() { 3 } else { 5 }].iter().for_each(|number| out.extend(number.to_be_bytes()));
    elements.iter().for_each(|element| with_length(element, out, |out| write_scalar(element, out)));
}

/// An array of `int2` whose first subscript is 0.
fn write_vector(elements: &[Value], out: &mut Vec<u8>) {
    const INT2: u32 = 21;
    [1, 0, INT2, elements.len() as u32, 0].iter().for_each(|number| out.extend(number.to_be_bytes()));
    for element in elements {
        let number = if let Value::Integer(number) = element { *number as i16 } else { 0 };
        with_length(element, out, |out| out.extend(number.to_be_bytes()));
    }
}

fn write_scalar(value: &Value, out: &mut Vec<u8>) {
    match value {
        Value::Boolean(truth) => out.push((*truth).into()),
        Value::Integer(number) => out.extend(number.to_be_bytes()),
        Value::Bigint(number) => out.extend(number.to_be_bytes()),
        Value::Double(number) => out.extend(number.to_be_bytes()),
        Value::Decimal(number) => write_numeric(number, out),
        Value::String(text) => out.extend_from_slice(text.as_bytes()),
        Value::Bytes(bytes) => out.extend_from_slice(bytes),
        Value::Time(ms) => out.extend((i64::from(*ms) * 1_000).to_be_bytes()),
        Value::Date(days) => out.extend(days.saturating_sub(EPOCH_DAYS).to_be_bytes()),
        Value::Timestamp(_) | Value::Micros(_) => {
            out.extend(microseconds(value).unwrap_or(i64::MAX).saturating_sub(EPOCH_MICROS).to_be_bytes());
        }
        _ => {
            let Span { months, days, micros } = Span::of(value).unwrap_or_default();
            out.extend(micros.to_be_bytes().into_iter().chain(days.to_be_bytes()).chain(months.to_be_bytes()));
        }
    }
}

/// The number of digits in base 10,000, the exponent of the first, the sign, the scale, and the digits.
fn write_numeric(number: &BigDecimal, out: &mut Vec<u8>) {
    let scale = number.fractional_digit_count().max(0);
    let groups_after_point = (scale + 3) / 4;
    let (sign, magnitude) = number.with_scale(4 * groups_after_point).into_bigint_and_scale().0.into_parts();
    let decimal = if sign == Sign::NoSign { Vec::new() } else { magnitude.to_radix_be(10) };
    let group = |digits: &[u8]| digits.iter().fold(0, |group, digit| group * 10 + u16::from(*digit));
    let mut groups = Vec::from_iter(decimal.rchunks(4).rev().map(group));
    let weight = if groups.is_empty() { 0 } else { groups.len() as i64 - groups_after_point - 1 };
    groups.truncate(groups.iter().rposition(|group| *group != 0).map_or(0, |last| last + 1));
    let header = [groups.len() as u16, weight as u16, if sign == Sign::Minus { NEGATIVE } else { 0 }, scale as u16];
    header.into_iter().chain(groups).for_each(|word| out.extend(word.to_be_bytes()));
}
