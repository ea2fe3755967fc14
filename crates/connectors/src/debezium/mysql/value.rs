//! Values of columns as records have them.

use std::net::{Ipv4Addr, Ipv6Addr};

use mysql_async::Value as Raw;
use ottla_connect_api::data::{DAY_MS, Decimal, Moment, Value};
use ottla_protocol::hex;

use super::super::schemas::point_value;
use super::super::temporal::{DAY_US, iso_moment};
use super::charset::Charset;
use super::kind::Kind;
use super::settings::Forms;

const SECOND_US: i64 = 1_000_000;
/// The hexadecimal digits of a UUID between its hyphens.
const UUID: [std::ops::Range<usize>; 5] = [0..4, 4..6, 6..8, 8..10, 10..16];

/// Where a value has been read.
#[derive(Debug, Clone, Copy)]
pub(super) enum Origin<'o> {
    /// A query. Its text is UTF-8.
    Query,
    /// The binary log. Its text has the character set of the column.
    Log(&'o Charset),
}

impl Kind {
    /// Converts a column's value. Returns `None` if a record cannot hold it. MySQL's zero date `0000-00-00` becomes
    /// null.
    pub(super) fn value(&self, raw: Raw, origin: Origin<'_>, forms: &Forms) -> Option<Value> {
        let text = |bytes: Vec<u8>| match origin {
            Origin::Query => String::from_utf8(bytes).ok(),
            Origin::Log(charset) => charset.decode(bytes),
        };
        Some(match (self, raw) {
            (_, Raw::NULL) => Value::Null,
            (Self::Whole { bits, is_unsigned }, raw) => whole(*bits, *is_unsigned, raw, forms)?,
            (Self::Float, Raw::Float(value)) => Value::Float32(value),
            (Self::WideFloat | Self::Double, Raw::Float(value)) => Value::Float64(value.into()),
            (Self::Double, Raw::Double(value)) => Value::Float64(value),
            (Self::Decimal { scale, .. }, Raw::Bytes(digits)) => {
                // Queries pad a ZEROFILL column, but the log does not.
                let padding = digits.windows(2).take_while(|pair| matches!(pair, [b'0', b'0'..=b'9'])).count();
                forms.decimal.value(str::from_utf8(digits.get(padding..)?).ok()?, *scale)?
            }
            (Self::Bits(1), Raw::Bytes(bits)) => Value::Boolean(bits.last().is_some_and(|bits| *bits != 0)),
            (Self::Bits(_), Raw::Bytes(mut bits)) => {
                bits.reverse();
                Value::Bytes(bits.into())
            }
            (Self::Date, Raw::Date(year, month, day, ..)) => match days(year, month, day) {
                Some(days) => forms.time.date(i32::try_from(days).ok()?),
                None => Value::Null,
            },
            (Self::Time(digits), Raw::Time(is_negative, days, hours, minutes, seconds, us)) => {
                let time = i64::from(days) * DAY_US + of_day(hours, minutes, seconds, us);
                let time = if is_negative { -time } else { time };
                forms.time.has_time(*digits, time).then(|| forms.time.time(*digits, time))?
            }
            (Self::Moment(digits), raw @ Raw::Date(..)) => match moment(&raw) {
                Some(us) => forms.time.moment(*digits, us),
                None => Value::Null,
            },
            (Self::Timestamp(digits), raw) => timestamp(*digits, &raw)?,
            (Self::Year, Raw::Int(year)) => Value::Int32(year.try_into().ok()?),
            (Self::Year, Raw::UInt(year)) => Value::Int32(year.try_into().ok()?),
            // The driver adds 1900 to the zero year too. Other years start at 1901.
            (Self::Year, Raw::Bytes(year)) if year == b"1900" => Value::Int32(0),
            (Self::Year, Raw::Bytes(year)) => Value::Int32(str::from_utf8(&year).ok()?.parse().ok()?),
            (Self::Text, Raw::Bytes(bytes)) => Value::String(text(bytes)?),
            (Self::Json, Raw::Bytes(bytes)) => Value::String(String::from_utf8(bytes).ok()?),
            (Self::Bytes { length }, Raw::Bytes(mut bytes)) => {
                bytes.resize(bytes.len().max(*length), 0);
                forms.binary.value(&bytes)
            }
            // The binary log has the number of an ENUM's option, from 1. MySQL writes 0 for an invalid option.
            (Self::Enum(options), Raw::Int(number)) => {
                let place = usize::try_from(number).ok()?.checked_sub(1);
                Value::String(place.map_or(Some(String::new()), |place| options.get(place).cloned())?)
            }
            (Self::Set(options), Raw::Bytes(bits)) if matches!(origin, Origin::Log(_)) => {
                let has = |place: usize| bits.get(place / 8).is_some_and(|byte| byte >> (place % 8) & 1 == 1);
                let chosen = options.iter().enumerate().filter(|(place, _)| has(*place));
                Value::String(chosen.map(|(_, option)| option.as_str()).collect::<Vec<_>>().join(","))
            }
            (Self::Enum(_) | Self::Set(_), Raw::Bytes(text)) => Value::String(String::from_utf8(text).ok()?),
            (Self::Uuid | Self::Inet4 | Self::Inet6, Raw::Bytes(mut bytes)) => match origin {
                Origin::Query => Value::String(String::from_utf8(bytes).ok()?),
                Origin::Log(_) => {
                    bytes.resize(16, 0);
                    Value::String(match self {
                        Self::Inet4 => Ipv4Addr::from(*bytes.first_chunk::<4>()?).to_string(),
                        Self::Inet6 => inet6(Ipv6Addr::from(*bytes.first_chunk::<16>()?)),
                        _ => uuid(&bytes),
                    })
                }
            },
            (Self::Point | Self::Geometry, Raw::Bytes(bytes)) => shape(self, &bytes)?,
            (Self::Vector, Raw::Bytes(bytes)) => {
                let numbers = bytes.as_chunks().0.iter();
                Value::Array(numbers.map(|number| Value::Float32(f32::from_le_bytes(*number))).collect())
            }
            _ => return None,
        })
    }

    /// Returns the value that replaces a zero date in a column that is NOT NULL.
    pub(super) fn zero(&self, forms: &Forms) -> Value {
        match self {
            Self::Date => forms.time.date(0),
            Self::Moment(digits) => forms.time.moment(*digits, 0),
            Self::Timestamp(_) => Value::String(iso_moment(0, None)),
            _ => Value::Null,
        }
    }
}

fn whole(bits: u32, is_unsigned: bool, raw: Raw, forms: &Forms) -> Option<Value> {
    let number: i128 = match raw {
        Raw::Int(number) => number.into(),
        Raw::UInt(number) => number.into(),
        _ => return None,
    };
    // Without `binlog_row_metadata`, the log does not tell which numbers have no sign.
    let (count, half) = (1_i128 << bits, 1_i128 << (bits - 1));
    let number = match is_unsigned {
        true if number < 0 => number + count,
        false if number >= half => number - count,
        _ => number,
    };
    Some(match (bits, is_unsigned) {
        (8, false) => Value::Int8(number.try_into().ok()?),
        (8, true) | (16, false) => Value::Int16(number.try_into().ok()?),
        (16, true) | (24, _) | (32, false) => Value::Int32(number.try_into().ok()?),
        (64, true) if forms.has_precise_numbers => Value::Bytes(Decimal::parse(&number.to_string())?.to_bytes().into()),
        // Debezium lets the greatest numbers become negative.
        (64, true) => Value::Int64(u64::try_from(number).ok()?.cast_signed()),
        _ => Value::Int64(number.try_into().ok()?),
    })
}

fn uuid(bytes: &[u8]) -> String {
    let part = |range: std::ops::Range<usize>| hex::encode(bytes.get(range).unwrap_or_default());
    UUID.map(part).join("-")
}

/// Formats an address like MariaDB, which also abbreviates a single zero group.
fn inet6(address: Ipv6Addr) -> String {
    let groups = address.segments();
    let zeros = |start: &usize| groups.iter().skip(*start).take_while(|group| **group == 0).count();
    let start = (0..groups.len()).rev().max_by_key(zeros).unwrap_or_default();
    let join = |groups: &[u16]| groups.iter().map(|group| format!("{group:x}")).collect::<Vec<_>>().join(":");
    match (zeros(&start), address.to_ipv4()) {
        (0, _) => join(&groups),
        (5, Some(mapped)) => format!("::ffff:{mapped}"),
        (6, Some(compatible)) => format!("::{compatible}"),
        (length, _) => format!("{}::{}", join(groups.split_at(start).0), join(groups.split_at(start + length).1)),
    }
}

/// Days since the Unix epoch. `None` for a date with a zero, or one such as 31 February.
fn days(year: u16, month: u8, day: u8) -> Option<i64> {
    let moment = Moment { year: year.into(), month: month.into(), day: day.into(), ms: 0 };
    let ms = (month > 0 && day > 0).then(|| moment.to_ms())?;
    (day <= 28 || Moment::from_ms(ms).day == moment.day).then_some(ms / DAY_MS)
}

/// The microseconds of a time of day.
fn of_day(hours: u8, minutes: u8, seconds: u8, us: u32) -> i64 {
    (i64::from(hours) * 3_600 + i64::from(minutes) * 60 + i64::from(seconds)) * SECOND_US + i64::from(us)
}

/// Microseconds since the Unix epoch.
fn moment(raw: &Raw) -> Option<i64> {
    let Raw::Date(year, month, day, hours, minutes, seconds, us) = *raw else { return None };
    Some(days(year, month, day)? * DAY_US + of_day(hours, minutes, seconds, us))
}

/// A timestamp: a query has it as a date in UTC, the log in seconds since the Unix epoch. The log's have all digits of
/// the column.
fn timestamp(digits: i32, raw: &Raw) -> Option<Value> {
    let digits = usize::try_from(digits).ok()?;
    let us = match raw {
        Raw::Date(..) => {
            return Some(moment(raw).map_or(Value::Null, |us| Value::String(iso_moment(us, None))));
        }
        Raw::Int(seconds) => seconds.checked_mul(SECOND_US)?,
        Raw::Bytes(text) => {
            let text = str::from_utf8(text).ok()?;
            let (seconds, us) = text.split_once('.').unwrap_or((text, "0"));
            // The driver reads the seconds as signed, but MariaDB 11.5 and later allow dates after 2038.
            i64::from(seconds.parse::<i32>().ok()?.cast_unsigned())
                .checked_mul(SECOND_US)?
                .checked_add(us.parse().ok()?)?
        }
        _ => return None,
    };
    Some(if us == 0 { Value::Null } else { Value::String(iso_moment(us, Some(digits))) })
}

/// Converts a `TIMESTAMP` from a query to its form in the log.
pub(super) fn logged_timestamp(raw: Raw) -> Raw {
    moment(&raw).map_or(raw, |us| {
        // Like the driver, this wraps after 2038.
        Raw::Bytes(format!("{}.{:06}", (us / SECOND_US) as i32, us % SECOND_US).into_bytes())
    })
}

/// A shape in MySQL's form: the number of its coordinate system, and well-known binary.
fn shape(kind: &Kind, bytes: &[u8]) -> Option<Value> {
    let (system, wkb) = bytes.split_first_chunk::<4>()?;
    let system = match i32::from_le_bytes(*system) {
        0 => Value::Null,
        system => Value::Int32(system),
    };
    if *kind == Kind::Geometry {
        return Some(Value::Struct(vec![Value::Bytes(wkb.to_vec().into()), system, Value::Null]));
    }
    // A byte order and a type stand before the coordinates.
    let coordinate = |from: usize| Some(f64::from_le_bytes(wkb.get(from..from + 8)?.try_into().ok()?));
    let Value::Struct(mut fields) = point_value(coordinate(5)?, coordinate(13)?) else { return None };
    if let Some(field) = fields.last_mut() {
        *field = system;
    }
    Some(Value::Struct(fields))
}

#[cfg(test)]
mod tests {
    use super::super::super::temporal::TimeMode;
    use super::*;

    fn read(column_type: &str, raw: Raw, origin: Origin<'_>) -> Value {
        Kind::parse(column_type).0.value(raw, origin, &Forms::default()).unwrap()
    }

    fn logged(column_type: &str, raw: Raw) -> Value {
        read(column_type, raw, Origin::Log(&Charset::Utf8))
    }

    fn text(text: &str) -> Value {
        Value::String(text.to_owned())
    }

    #[test]
    fn numbers_without_a_sign_are_whole() {
        assert_eq!(logged("tinyint unsigned", Raw::Int(-56)), Value::Int16(200));
        assert_eq!(logged("bigint unsigned", Raw::UInt(u64::MAX)), Value::Int64(-1));
        let precise = Forms { has_precise_numbers: true, ..Forms::default() };
        let value = Kind::parse("bigint unsigned").0.value(Raw::Int(-1), Origin::Query, &precise);
        assert_eq!(value, Some(Value::Bytes(vec![0, 255, 255, 255, 255, 255, 255, 255, 255].into())));
    }

    #[test]
    fn timestamps_have_the_digits_that_debezium_gives_them() {
        let date = Raw::Date(2026, 12, 22, 10, 11, 12, 120_000);
        assert_eq!(read("timestamp(6)", date, Origin::Query), text("2026-12-22T10:11:12.12Z"));
        let seconds = Raw::Bytes(b"1797934272.120000".to_vec());
        assert_eq!(logged("timestamp(6)", seconds), text("2026-12-22T10:11:12.120000Z"));
        assert_eq!(logged("timestamp", Raw::Bytes(b"1797934272".to_vec())), text("2026-12-22T10:11:12Z"));
        assert_eq!(logged("timestamp", Raw::Bytes(b"-1".to_vec())), text("2106-02-07T06:28:15Z"));
        assert_eq!(logged("timestamp", Raw::Bytes(b"0".to_vec())), Value::Null);
    }

    #[test]
    fn dates_with_zeros_are_null_or_the_epoch() {
        let zero = Raw::Date(2020, 1, 0, 0, 0, 0, 0);
        assert_eq!(logged("date", zero), Value::Null);
        assert_eq!(logged("date", Raw::Date(2021, 2, 29, 0, 0, 0, 0)), Value::Null);
        assert_eq!(logged("date", Raw::Date(1970, 1, 31, 0, 0, 0, 0)), Value::Int32(30));
        assert_eq!(Kind::Date.zero(&Forms::default()), Value::Int32(0));
        assert_eq!(logged("time", Raw::Time(true, 1, 1, 1, 2, 0)), Value::Int64(-90_062_000_000));
    }

    #[test]
    fn a_time_that_is_none_of_a_day_has_no_form_in_connects_type_and_in_text() {
        let times = [Raw::Time(true, 0, 12, 34, 56, 0), Raw::Time(false, 34, 22, 59, 59, 0)];
        for (mode, noon) in [(TimeMode::Connect, Value::Int32(43_200_000)), (TimeMode::IsoString, text("12:00:00Z"))] {
            let forms = Forms { time: mode, ..Forms::default() };
            let read = |raw: &Raw| Kind::parse("time").0.value(raw.clone(), Origin::Query, &forms);
            assert_eq!(times.each_ref().map(read), [None, None], "{mode:?}");
            assert_eq!(read(&Raw::Time(false, 0, 12, 0, 0, 0)), Some(noon));
        }
        assert_eq!(logged("time", times[1].clone()), Value::Int64(3_020_399_000_000));
    }

    #[test]
    fn options_are_numbers_in_the_log() {
        let column = "enum('a','b')";
        assert_eq!(logged(column, Raw::Int(2)), text("b"));
        assert_eq!(logged(column, Raw::Int(0)), text(""));
        assert_eq!(read(column, Raw::Bytes(b"b".to_vec()), Origin::Query), text("b"));
        assert_eq!(logged("set('x','y','z')", Raw::Bytes(vec![5])), text("x,z"));
    }

    #[test]
    fn bytes_have_their_order_and_length() {
        let bytes = |bytes: &[u8]| Value::Bytes(bytes.to_vec().into());
        assert_eq!(logged("bit(12)", Raw::Bytes(vec![8, 3])), bytes(&[3, 8]));
        assert_eq!(logged("bit(1)", Raw::Bytes(vec![1])), Value::Boolean(true));
        assert_eq!(logged("binary(4)", Raw::Bytes(vec![1, 2])), bytes(&[1, 2, 0, 0]));
        let id = [0x12, 0x3e, 0x45, 0x67, 0xe8, 0x9b, 0x12, 0xd3, 0xa4, 0x56, 0x42, 0x66, 0x55, 0x44].to_vec();
        assert_eq!(logged("uuid", Raw::Bytes(id)), text("123e4567-e89b-12d3-a456-426655440000"));
    }

    #[test]
    fn points_have_their_coordinates() {
        let mut bytes = vec![0, 0, 0, 0, 1, 1, 0, 0, 0];
        bytes.extend(1.0_f64.to_le_bytes());
        bytes.extend(2.0_f64.to_le_bytes());
        let Value::Struct(fields) = logged("point", Raw::Bytes(bytes.clone())) else { panic!("a point is a struct") };
        assert_eq!((&fields[0], &fields[1], &fields[3]), (&Value::Float64(1.0), &Value::Float64(2.0), &Value::Null));
        bytes[0] = 5;
        let Value::Struct(fields) = logged("geometry", Raw::Bytes(bytes)) else { panic!("a shape is a struct") };
        assert_eq!(fields[1], Value::Int32(5));
    }
}
