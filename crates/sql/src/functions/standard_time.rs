//! The date and time functions of PostgreSQL and DuckDB.

use ottla_env::time::wall_clock_ms;

use super::datetime::function;
use super::{Body, Call, Function, FunctionError, Overload};
use crate::time::{
    DAY_MS, Day, Interval, Part, Template, TimeError, checked_timestamp, iso_timestamp, microseconds, time_of_day,
};
use crate::types::SqlType;
use crate::value::Value;

/// The functions that are also written without parentheses, unless a column has their name.
pub(crate) const WITHOUT_PARENTHESES: [&str; 4] =
    ["CURRENT_DATE", "CURRENT_TIME", "CURRENT_TIMESTAMP", "LOCALTIMESTAMP"];

macro_rules! interval {
    () => {
        "STRUCT<MONTHS INTEGER, DAYS BIGINT, MILLISECONDS BIGINT>"
    };
}

/// A function that extracts one part from values of the listed types.
macro_rules! part {
    ($name:literal, $part:ident, $description:literal, $($input:literal),+) => {
        function($name, $description, &[$(Overload::new(concat!($input, " -> BIGINT"), |call| extract(call, Part::$part))),+])
    };
}

pub(crate) const SCALARS: &[Function] = &[
    part!("YEAR", Year, "The year.", "TIMESTAMP"),
    part!("QUARTER", Quarter, "The quarter, from 1 to 4.", "TIMESTAMP"),
    part!("MONTH", Month, "The month, from 1 to 12.", "TIMESTAMP"),
    part!("WEEK", Week, "The ISO 8601 week number.", "TIMESTAMP"),
    part!("DAY", Day, "The day of the month.", "TIMESTAMP"),
    part!("DAYOFWEEK", DayOfWeek, "The day of the week, from 0 for Sunday to 6.", "TIMESTAMP"),
    part!("ISODOW", IsoDayOfWeek, "The day of the week, from 1 for Monday to 7.", "TIMESTAMP"),
    part!("DAYOFYEAR", DayOfYear, "The day of the year, from 1.", "TIMESTAMP"),
    part!(
        "HOUR",
        Hour,
        "The hour, from 0 to 23. A string must contain a time of day or a timestamp.",
        "TIMESTAMP",
        "TIME",
        "STRING"
    ),
    part!("MINUTE", Minute, "The minute.", "TIMESTAMP", "TIME", "STRING"),
    part!("SECOND", Second, "The second, without its fraction.", "TIMESTAMP", "TIME", "STRING"),
    function("NOW", "The current time.", &[Overload::new("-> TIMESTAMP", |call| result(call, wall_clock_ms()))]),
    function(
        "CURRENT_DATE",
        "The current date in UTC.",
        &[Overload::new("-> DATE", |call| result(call, wall_clock_ms()))],
    ),
    function(
        "CURRENT_TIME",
        "The current time of day in UTC.",
        &[Overload::new("-> TIME", |call| result(call, wall_clock_ms()))],
    ),
    function(
        "DATE",
        "The date of a timestamp.",
        &[Overload::new("TIMESTAMP -> DATE", |call| result(call, ms(call, 0)?))],
    ),
    function(
        "DATE_PART",
        "A part of a date, a time or an interval, as in DATE_PART('year', d) or EXTRACT(YEAR FROM d).",
        &[
            Overload::new("STRING, TIMESTAMP -> BIGINT", |call| extract(call, part(call)?)),
            Overload::new("STRING, TIME -> BIGINT", |call| extract(call, part(call)?)),
            Overload::new("STRING, STRING -> BIGINT", |call| match call.arguments {
                [Value::String(name), _] => extract(call, Part::parse(name)?),
                _ => Err(call.mismatch()),
            }),
            Overload::new(concat!("STRING, ", interval!(), " -> BIGINT"), |call| extract(call, part(call)?)),
        ],
    ),
    function(
        "DATE_TRUNC",
        "The start of the unit that contains a time, as in DATE_TRUNC('month', d). Weeks start on Monday.",
        &[Overload::new("STRING, DATE -> DATE", truncate), Overload::new("STRING, TIMESTAMP -> TIMESTAMP", truncate)],
    ),
    function(
        "DATE_DIFF",
        "The number of unit boundaries from the first time to the second, as in DATE_DIFF('day', ordered, shipped). Weeks are counted as seven days.",
        &[Overload::new("STRING, TIMESTAMP, TIMESTAMP -> BIGINT", |call| {
            Ok(Value::Bigint(part(call)?.between(ms(call, 1)?, ms(call, 2)?)?))
        })],
    ),
    function(
        "DAYNAME",
        "The English name of the day.",
        &[Overload::new("TIMESTAMP -> STRING", |call| print(call, Template::strftime("%A")))],
    ),
    function(
        "MONTHNAME",
        "The English name of the month.",
        &[Overload::new("TIMESTAMP -> STRING", |call| print(call, Template::strftime("%B")))],
    ),
    function(
        "EPOCH",
        "The seconds since 1970-01-01 UTC, or the seconds of an interval. Also written as EXTRACT(EPOCH FROM t).",
        &[
            Overload::new("TIMESTAMP -> DOUBLE", epoch),
            Overload::new("TIME -> DOUBLE", epoch),
            Overload::new(concat!(interval!(), " -> DOUBLE"), epoch),
        ],
    ),
    function(
        "EPOCH_MS",
        "Converts between a timestamp and the milliseconds since 1970-01-01 UTC.",
        &[
            Overload::new("TIMESTAMP -> BIGINT", |call| ms(call, 0).map(Value::Bigint)),
            Overload::new("BIGINT -> TIMESTAMP", |call| ms(call, 0).map(Value::Timestamp)),
        ],
    ),
    function(
        "LAST_DAY",
        "The last day of the month.",
        &[Overload::new("TIMESTAMP -> DATE", |call| {
            let last = Interval { months: 1, ms: -DAY_MS }.after(Part::Month.truncate(ms(call, 0)?)?);
            result(call, last.ok_or_else(TimeError::out_of_range)?)
        })],
    ),
    function(
        "MAKE_DATE",
        "The date with a year, month and day.",
        &[Overload::new("BIGINT, BIGINT, BIGINT -> DATE", make_date)],
    ),
    function(
        "STRFTIME",
        "Formats a time with a format of DuckDB, such as '%Y-%m-%d %H:%M'.",
        &[
            Overload::new("TIMESTAMP, STRING -> STRING", |call| print(call, Template::strftime(format(call)?))),
            Overload::new("STRING, TIMESTAMP -> STRING", |call| print(call, Template::strftime(format(call)?))),
        ],
    ),
    function(
        "STRPTIME",
        "Parses a string with a format of STRFTIME.",
        &[Overload::new("STRING, STRING -> TIMESTAMP", |call| parse(call, Template::strftime))],
    ),
    function(
        "TO_CHAR",
        "Formats a time with a format of PostgreSQL, such as 'YYYY-MM-DD HH24:MI'.",
        &[Overload::new("TIMESTAMP, STRING -> STRING", |call| print(call, Template::postgresql(format(call)?)))],
    ),
    function(
        "TO_DATE",
        "Parses a string with a format of TO_CHAR. As in PostgreSQL, any separator matches, and trailing text is ignored.",
        &[Overload::new("STRING, STRING -> DATE", parse_leniently)],
    ),
    function(
        "TO_INTERVAL",
        "Parses an interval such as '1 day 2 hours', or takes a number and a unit. Also written as INTERVAL '1 day' or INTERVAL 1 DAY.",
        &[
            Overload::new(concat!("STRING -> ", interval!()), |call| Ok(Interval::parse(format(call)?)?.to_value())),
            Overload::new(concat!("DOUBLE, STRING -> ", interval!()), interval_of_units),
            Overload::new(concat!("STRING, STRING -> ", interval!()), interval_of_units),
        ],
    ),
    function(
        "TO_TIMESTAMP",
        "Parses a string like TO_DATE, or converts the seconds since 1970-01-01 UTC.",
        &[
            Overload::new("STRING, STRING -> TIMESTAMP", parse_leniently),
            Overload::new("DOUBLE -> TIMESTAMP", |call| match call.arguments {
                [Value::Double(seconds)] if seconds.abs() < 9e15 => result(call, (seconds * 1e3).round() as i64),
                _ => Err(TimeError::out_of_range().into()),
            }),
        ],
    ),
];

/// Rejects a constant date part or format, which would otherwise fail for every row of a persistent query.
pub(crate) fn check_constants(name: &str, constants: &[Option<&str>]) -> Result<(), TimeError> {
    match (name, constants) {
        ("DATE_PART", [Some(part), _]) => Part::parse(part).map(drop),
        ("DATE_TRUNC" | "DATE_DIFF", [Some(part), ..]) | ("TO_INTERVAL", [_, Some(part)]) => {
            Part::parse(part)?.length().map(drop)
        }
        ("TO_CHAR" | "TO_DATE" | "TO_TIMESTAMP", [_, Some(format)]) => Template::postgresql(format).map(drop),
        ("STRFTIME" | "STRPTIME", [_, Some(format)]) | ("STRFTIME", [Some(format), _]) => {
            Template::strftime(format).map(drop)
        }
        _ => Ok(()),
    }
}

/// The milliseconds of a time since the Unix epoch or since midnight.
pub(crate) fn milliseconds(value: &Value) -> Option<i64> {
    match value {
        Value::Timestamp(ms) | Value::Bigint(ms) => Some(*ms),
        Value::Micros(micros) => Some(micros.div_euclid(1_000)),
        Value::Date(days) => Some(i64::from(*days) * DAY_MS),
        Value::Time(ms) => Some((*ms).into()),
        _ => None,
    }
}

/// The inverse of [`milliseconds`].
pub(crate) fn time_of_type(ms: i64, sql_type: &SqlType) -> Option<Value> {
    match sql_type {
        SqlType::Date => ms.div_euclid(DAY_MS).try_into().ok().map(Value::Date),
        SqlType::Time => ms.rem_euclid(DAY_MS).try_into().ok().map(Value::Time),
        _ => Some(Value::Timestamp(ms)),
    }
}

fn ms(call: &Call<'_>, index: usize) -> Result<i64, FunctionError> {
    call.arguments.get(index).and_then(milliseconds).ok_or_else(|| call.mismatch())
}

fn result(call: &Call<'_>, ms: i64) -> Result<Value, FunctionError> {
    Ok(time_of_type(ms, call.returns).ok_or_else(TimeError::out_of_range)?)
}

/// As [`result`], without losing the microseconds of a timestamp of standard SQL.
fn exact_result(call: &Call<'_>, micros: i64) -> Result<Value, FunctionError> {
    if call.returns.is_of_ksqldb() {
        result(call, micros.div_euclid(1_000))
    } else {
        Ok(checked_timestamp(Some(micros))?)
    }
}

/// The last string among the arguments.
fn format<'a>(call: &Call<'a>) -> Result<&'a str, FunctionError> {
    let string = |value: &'a Value| if let Value::String(text) = value { Some(&**text) } else { None };
    call.arguments.iter().rev().find_map(string).ok_or_else(|| call.mismatch())
}

fn part(call: &Call<'_>) -> Result<Part, FunctionError> {
    Ok(Part::parse(format(call)?)?)
}

/// The time of day or the timestamp that a string contains.
pub(super) fn time_in(text: &str) -> Result<Value, FunctionError> {
    let time = time_of_day(text.trim()).and_then(|ms| time_of_type(ms, &SqlType::Time));
    time.or_else(|| iso_timestamp(text.trim()).map(|(ms, _)| Value::Timestamp(ms)))
        .ok_or_else(|| FunctionError(format!("'{text:.100}' is neither a time of day nor an ISO 8601 timestamp")))
}

fn extract(call: &Call<'_>, part: Part) -> Result<Value, FunctionError> {
    let parsed = match call.arguments.last() {
        Some(Value::String(text)) => Some(time_in(text)?),
        _ => None,
    };
    let found = parsed.as_ref().or(call.arguments.last()).and_then(|value| match value {
        Value::Time(_) if !part.is_of_clock() => None,
        Value::Struct(_) => part.of_interval(Interval::of(value)?),
        _ => milliseconds(value).map(|ms| part.of(ms)),
    });
    found.map(Value::Bigint).ok_or_else(|| FunctionError::new("The value does not have this date part"))
}

fn truncate(call: &Call<'_>) -> Result<Value, FunctionError> {
    result(call, part(call)?.truncate(ms(call, 1)?)?)
}

fn epoch(call: &Call<'_>) -> Result<Value, FunctionError> {
    let ms = match call.arguments.first().and_then(Interval::of) {
        // As in PostgreSQL, a year has 365.25 days here, not twelve months of 30.
        Some(interval) => interval.nominal_ms().saturating_add(i64::from(interval.months / 12) * DAY_MS * 21 / 4),
        None => ms(call, 0)?,
    };
    Ok(Value::Double(ms as f64 / 1e3))
}

fn make_date(call: &Call<'_>) -> Result<Value, FunctionError> {
    let [Value::Bigint(year), Value::Bigint(month), Value::Bigint(day)] = *call.arguments else {
        return Err(call.mismatch());
    };
    let date = Day { year, month, day };
    if !matches!((year, month, day), (1..=9_999, 1..=12, 1..=31)) || Day::from_epoch(date.to_epoch()) != date {
        return Err(FunctionError(format!("{year}-{month}-{day} is not a valid date")));
    }
    result(call, date.to_epoch() * DAY_MS)
}

fn print(call: &Call<'_>, template: Result<Template, TimeError>) -> Result<Value, FunctionError> {
    let micros = call.arguments.iter().find_map(microseconds).ok_or_else(TimeError::out_of_range)?;
    Ok(Value::string(template?.print(micros)?))
}

fn parse(call: &Call<'_>, template: fn(&str) -> Result<Template, TimeError>) -> Result<Value, FunctionError> {
    let [Value::String(text), Value::String(format)] = call.arguments else { return Err(call.mismatch()) };
    exact_result(call, template(format)?.parse(text)?)
}

pub(super) fn parse_leniently(call: &Call<'_>) -> Result<Value, FunctionError> {
    let [Value::String(text), Value::String(format)] = call.arguments else { return Err(call.mismatch()) };
    exact_result(call, Template::postgresql(format)?.parse_leniently(text)?)
}

fn interval_of_units(call: &Call<'_>) -> Result<Value, FunctionError> {
    let count = match call.arguments {
        [Value::Double(count), _] => *count,
        [Value::String(text), _] => {
            text.trim().parse().map_err(|_| FunctionError(format!("'{text:.100}' is not a number")))?
        }
        _ => return Err(call.mismatch()),
    };
    Ok(Interval::of_units(count, part(call)?)?.to_value())
}

/// The implementation of a function under [`super::Rules::Version1`], if that differs.
pub(crate) fn version_1_body(name: &str, arguments: usize) -> Option<Body> {
    match (name, arguments) {
        ("TO_DATE" | "TO_TIMESTAMP", 2) => Some(|call| parse(call, Template::postgresql)),
        ("TO_INTERVAL", 1) => Some(|call| Ok(Interval::parse_with(format(call)?, f64::trunc)?.to_value())),
        _ => None,
    }
}
