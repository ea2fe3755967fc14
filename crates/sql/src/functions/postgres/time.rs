//! Functions of dates, times and intervals, with microseconds. The time zone of the session is UTC.

use bigdecimal::{BigDecimal, ToPrimitive};
use ottla_env::time::wall_clock_ms;

use super::variant;
use crate::functions::standard_string::text;
use crate::functions::standard_time::{parse_leniently, time_in};
use crate::functions::{Call, Function, FunctionError, Overload, datetime};
use crate::time::{
    DAY_MICROS, Part, Span, TimeError, Zone, checked_timestamp, exact_time, is_microsecond, microseconds,
};
use crate::types::SqlType;
use crate::value::Value;

/// The overloads of a function of a date part and a time.
macro_rules! of_part {
    ($result:literal, $body:ident) => {
        &[
            Overload::new(concat!("STRING, TIMESTAMP -> ", $result), $body),
            Overload::new(concat!("STRING, DATE -> ", $result), $body),
            Overload::new(concat!("STRING, TIME -> ", $result), $body),
            Overload::new(concat!("STRING, INTERVAL -> ", $result), $body),
            Overload::new(concat!("STRING, STRING -> ", $result), $body),
        ]
    };
}

pub(super) const SCALARS: &[Function] = &[
    variant("NOW", &[Overload::new("-> TIMESTAMPTZ", now)]),
    variant("LOCALTIMESTAMP", &[Overload::new("-> TIMESTAMP", now)]),
    variant("EXTRACT", of_part!("NUMERIC", extract)),
    variant("DATE_PART", of_part!("DOUBLE", extract)),
    variant(
        "EPOCH",
        &[
            Overload::new("TIMESTAMP -> DOUBLE", extract),
            Overload::new("TIME -> DOUBLE", extract),
            Overload::new("INTERVAL -> DOUBLE", extract),
        ],
    ),
    variant(
        "DATE_TRUNC",
        &[
            Overload::new("STRING, TIMESTAMP -> TIMESTAMP", truncate),
            Overload::new("STRING, DATE -> TIMESTAMPTZ", truncate),
            Overload::new("STRING, TIMESTAMP, STRING -> TIMESTAMPTZ", truncate),
        ],
    ),
    variant(
        "TO_INTERVAL",
        &[
            Overload::new("STRING -> INTERVAL", interval),
            Overload::new("INTERVAL -> INTERVAL", interval),
            Overload::new("DOUBLE, STRING -> INTERVAL", interval),
            Overload::new("STRING, STRING -> INTERVAL", interval),
        ],
    ),
    variant(
        "TO_TIMESTAMP",
        &[
            Overload::new("STRING, STRING -> TIMESTAMPTZ", parse_leniently),
            Overload::new("DOUBLE -> TIMESTAMPTZ", |call| {
                let [Value::Double(seconds)] = *call.arguments else { return Err(call.mismatch()) };
                // PostgreSQL rounds the seconds since 2000.
                let micros = ((seconds - 946_684_800.0) * 1e6).round_ties_even().to_i64();
                Ok(checked_timestamp(micros.and_then(|micros| micros.checked_add(946_684_800_000_000)))?)
            }),
        ],
    ),
    variant(
        "PARSE_TIME",
        &[Overload::new("STRING, STRING -> TIME", |call| {
            datetime::parse(call, "time", |pattern, text, zone| {
                let time = Value::Time(pattern.parse_time(text)?);
                exact_time(pattern.parse_micros(text, zone)?).map(|_| time)
            })
        })],
    ),
    variant(
        "PARSE_TIMESTAMP",
        &[
            Overload::new("STRING, STRING -> TIMESTAMP", parse_timestamp),
            Overload::new("STRING, STRING, STRING -> TIMESTAMP", parse_timestamp),
        ],
    ),
];

fn now(_: &Call<'_>) -> Result<Value, FunctionError> {
    Ok(checked_timestamp(wall_clock_ms().checked_mul(1_000))?)
}

fn micros(value: &Value) -> Result<i64, TimeError> {
    microseconds(value).ok_or_else(TimeError::out_of_range)
}

fn parse_timestamp(call: &Call<'_>) -> Result<Value, FunctionError> {
    datetime::parse(call, "timestamp", |pattern, text, zone| checked_timestamp(Some(pattern.parse_micros(text, zone)?)))
}

/// `EXTRACT`, `DATE_PART`, and `EPOCH`, which has no name of a part.
fn extract(call: &Call<'_>) -> Result<Value, FunctionError> {
    let (digits, scale) = match call.arguments {
        [time] => part_of("epoch", time)?,
        [Value::String(name), Value::String(text)] => part_of(name, &time_in(text)?)?,
        [Value::String(name), time] => part_of(name, time)?,
        _ => return Err(call.mismatch()),
    };
    Ok(match call.returns {
        SqlType::Double => Value::Double(digits as f64 / 10_f64.powi(scale)),
        _ => Value::Decimal(BigDecimal::new(digits.into(), scale.into())),
    })
}

/// The digits and the scale of a date part.
fn part_of(name: &str, time: &Value) -> Result<(i128, i32), TimeError> {
    let span = Span::of(time);
    let micros = span.map_or_else(|| micros(time), |span| Ok(span.micros))?;
    if name.eq_ignore_ascii_case("epoch") {
        return Ok(match (span, time) {
            // A year has 365.25 days here, not twelve months of 30.
            (Some(span), _) => (span.length() + i128::from(span.months / 12) * i128::from(DAY_MICROS * 21 / 4), 6),
            (None, Value::Date(_)) => ((micros / 1_000_000).into(), 0),
            _ => (micros.into(), 6),
        });
    }
    let of_minute = i128::from(if span.is_some() { micros % 60_000_000 } else { micros.rem_euclid(60_000_000) });
    if is_microsecond(name) {
        return Ok((of_minute, 0));
    }
    let whole = match (Part::parse(name)?, span) {
        (Part::Second, _) => return Ok((of_minute, 6)),
        (Part::Millisecond, _) => return Ok((of_minute, 3)),
        (part, None) if part.is_of_clock() || !matches!(time, Value::Time(_)) => part.of(micros.div_euclid(1_000)),
        (Part::Decade, Some(span)) => (span.months / 120).into(),
        (Part::Year, Some(span)) => (span.months / 12).into(),
        (Part::Month, Some(span)) => (span.months % 12).into(),
        (Part::Day, Some(span)) => span.days.into(),
        (Part::Hour, Some(_)) => micros / 3_600_000_000,
        (Part::Minute, Some(_)) => micros / 60_000_000 % 60,
        _ => return Err(TimeError::new("The value does not have this date part")),
    };
    Ok((whole.into(), 0))
}

fn truncate(call: &Call<'_>) -> Result<Value, FunctionError> {
    let [Value::String(unit), time, zone @ ..] = call.arguments else { return Err(call.mismatch()) };
    let zone = if zone.is_empty() { None } else { Some(Zone::named(text(call, 2)?)?) };
    let instant = micros(time)?;
    if is_microsecond(unit) {
        return Ok(Value::Micros(instant));
    }
    let (part, ms) = (Part::parse(unit)?, instant.div_euclid(1_000));
    let offset = zone.as_ref().map_or(0, |zone| zone.offset_ms(ms));
    let start = part.truncate(ms + offset)?;
    // A unit below a day keeps its offset, which tells the two occurrences of a repeated hour apart.
    let start = match zone.filter(|_| !part.is_of_clock()) {
        Some(zone) => start.checked_mul(1_000).and_then(|local| zone.instant_of(local)),
        None => (start - offset).checked_mul(1_000),
    };
    Ok(checked_timestamp(start)?)
}

/// `AT TIME ZONE`: the local time of an instant, or the instant of a local time.
pub(in crate::functions) fn timezone(call: &Call<'_>) -> Result<Value, FunctionError> {
    let [zone, time] = call.arguments else { return Err(call.mismatch()) };
    let zone = match Span::of(zone) {
        Some(Span { months: 0, days: 0, micros }) if (-DAY_MICROS..DAY_MICROS).contains(&micros) => {
            Zone::fixed((micros / 1_000_000) as i32)?
        }
        Some(_) => return Err(FunctionError::new("A zone offset must not exceed 18 hours")),
        None => Zone::named(text(call, 0)?)?,
    };
    let micros = micros(time)?;
    Ok(checked_timestamp(match call.returns {
        SqlType::TimestampTz => zone.instant_of(micros),
        _ => micros.checked_add(zone.offset_ms(micros.div_euclid(1_000)) * 1_000),
    })?)
}

fn interval(call: &Call<'_>) -> Result<Value, FunctionError> {
    let span = match call.arguments {
        [Value::String(text)] => Span::parse(text)?,
        [interval] => return Ok(interval.clone()),
        [Value::Double(count), Value::String(unit)] => Span::of_units(*count, unit)?,
        [Value::String(count), Value::String(unit)] => {
            let invalid = |_| FunctionError(format!("'{count:.100}' is not a number"));
            Span::of_units(count.trim().parse().map_err(invalid)?, unit)?
        }
        _ => return Err(call.mismatch()),
    };
    Ok(span.to_value())
}
