//! Functions of dates and times.

use std::fmt::Display;

use ottla_env::time::wall_clock_ms;

use super::{Call, Function, FunctionError, Overload, milliseconds};
use crate::time::{Moment, Pattern, TimeError, Zone, checked_timestamp};
use crate::value::Value;

/// Milliseconds of a day.
const DAY_MS: i64 = 86_400_000;
/// The category of all of them.
const CATEGORY: &str = "DATE / TIME";

pub(super) const fn function(
    name: &'static str,
    description: &'static str,
    overloads: &'static [Overload],
) -> Function {
    Function { name, category: CATEGORY, description, overloads }
}

pub(crate) const SCALARS: &[Function] = &[
    function(
        "CONVERT_TZ",
        "The local time in the second zone that corresponds to a TIMESTAMP in the first zone.",
        &[Overload::new("TIMESTAMP, STRING, STRING -> TIMESTAMP", convert_tz)],
    ),
    function(
        "DATEADD",
        "The DATE that is a given number of time units later.",
        &[Overload::new("INTERVALUNIT, INTEGER, DATE -> DATE", |call| shift(call, 1))],
    ),
    function(
        "DATESUB",
        "The DATE that is a given number of time units earlier.",
        &[Overload::new("INTERVALUNIT, INTEGER, DATE -> DATE", |call| shift(call, -1))],
    ),
    function(
        "DATETOSTRING",
        "Formats a number of days since 1970-01-01 with a pattern.",
        &[Overload::new("INTEGER, STRING -> STRING", format)],
    ),
    function("FORMAT_DATE", "Formats a DATE with a pattern.", &[Overload::new("DATE, STRING -> STRING", format)]),
    function("FORMAT_TIME", "Formats a TIME with a pattern.", &[Overload::new("TIME, STRING -> STRING", format)]),
    function(
        "FORMAT_TIMESTAMP",
        "Formats a TIMESTAMP with a pattern, in UTC or in a time zone.",
        &[
            Overload::new("TIMESTAMP, STRING -> STRING", format),
            Overload::new("TIMESTAMP, STRING, STRING -> STRING", format),
        ],
    ),
    function(
        "FROM_DAYS",
        "The DATE for a day number, where day 0 is 1970-01-01.",
        &[Overload::new("INTEGER -> DATE", |call| match call.arguments {
            [Value::Integer(days)] => Ok(Value::Date(*days)),
            _ => Err(call.mismatch()),
        })],
    ),
    function(
        "FROM_UNIXTIME",
        "Converts milliseconds since 1970-01-01 UTC to a TIMESTAMP.",
        &[Overload::new("BIGINT -> TIMESTAMP", |call| match call.arguments {
            [Value::Bigint(ms)] => Ok(Value::Timestamp(*ms)),
            _ => Err(call.mismatch()),
        })],
    ),
    function(
        "PARSE_DATE",
        "Parses a string as a DATE using a pattern.",
        &[Overload::new("STRING, STRING -> DATE", |call| {
            parse(call, "date", |pattern, text, _| pattern.parse_lenient_day(text).map(Value::Date))
        })],
    ),
    function(
        "PARSE_TIME",
        "Parses a string as a TIME using a pattern.",
        &[Overload::new("STRING, STRING -> TIME", |call| {
            parse(call, "time", |pattern, text, _| pattern.parse_time(text).map(Value::Time))
        })],
    ),
    function(
        "PARSE_TIMESTAMP",
        "Parses a string as a TIMESTAMP using a pattern. The time zone defaults to UTC.",
        &[
            Overload::new("STRING, STRING -> TIMESTAMP", parse_timestamp),
            Overload::new("STRING, STRING, STRING -> TIMESTAMP", parse_timestamp),
        ],
    ),
    function(
        "STRINGTODATE",
        "Parses a date using a pattern, and returns the days since 1970-01-01.",
        &[Overload::new("STRING, STRING -> INTEGER", |call| {
            parse(call, "date", |pattern, text, _| pattern.parse_day(text).map(Value::Integer))
        })],
    ),
    function(
        "STRINGTOTIMESTAMP",
        "Parses a timestamp using a pattern, and returns the milliseconds since 1970-01-01 UTC.",
        &[
            Overload::new("STRING, STRING -> BIGINT", string_to_timestamp),
            Overload::new("STRING, STRING, STRING -> BIGINT", string_to_timestamp),
        ],
    ),
    function(
        "TIMEADD",
        "The TIME that is a given number of time units later.",
        &[Overload::new("INTERVALUNIT, INTEGER, TIME -> TIME", |call| shift(call, 1))],
    ),
    function(
        "TIMESUB",
        "The TIME that is a given number of time units earlier.",
        &[Overload::new("INTERVALUNIT, INTEGER, TIME -> TIME", |call| shift(call, -1))],
    ),
    function(
        "TIMESTAMPADD",
        "The TIMESTAMP that is a given number of time units later.",
        &[Overload::new("INTERVALUNIT, INTEGER, TIMESTAMP -> TIMESTAMP", |call| shift(call, 1))],
    ),
    function(
        "TIMESTAMPSUB",
        "The TIMESTAMP that is a given number of time units earlier.",
        &[Overload::new("INTERVALUNIT, INTEGER, TIMESTAMP -> TIMESTAMP", |call| shift(call, -1))],
    ),
    function(
        "TIMESTAMPTOSTRING",
        "Formats milliseconds since 1970-01-01 UTC with a pattern, in UTC or in a time zone.",
        &[Overload::new("BIGINT, STRING -> STRING", format), Overload::new("BIGINT, STRING, STRING -> STRING", format)],
    ),
    function(
        "UNIX_DATE",
        "The current date or the given DATE, as days since 1970-01-01.",
        &[Overload::new("-> INTEGER", unix_date), Overload::new("DATE -> INTEGER", unix_date)],
    ),
    function(
        "UNIX_TIMESTAMP",
        "The current time or the given TIMESTAMP, as milliseconds since 1970-01-01 UTC.",
        &[Overload::new("-> BIGINT", unix_timestamp), Overload::new("TIMESTAMP -> BIGINT", unix_timestamp)],
    ),
];

fn unix_date(call: &Call<'_>) -> Result<Value, FunctionError> {
    match call.arguments {
        [] => {
            let today = i32::try_from(wall_clock_ms().div_euclid(DAY_MS)).map_err(out_of_range)?;
            Ok(Value::Integer(today))
        }
        [Value::Date(days)] => Ok(Value::Integer(*days)),
        _ => Err(call.mismatch()),
    }
}

fn unix_timestamp(call: &Call<'_>) -> Result<Value, FunctionError> {
    match call.arguments {
        [] => Ok(Value::Bigint(wall_clock_ms())),
        [time] => milliseconds(time).map(Value::Bigint).ok_or_else(|| call.mismatch()),
        _ => Err(call.mismatch()),
    }
}

fn convert_tz(call: &Call<'_>) -> Result<Value, FunctionError> {
    let [timestamp, Value::String(from), Value::String(to)] = call.arguments else {
        return Err(call.mismatch());
    };
    let zone = |id: &str| Zone::parse(id).map_err(|error| FunctionError(format!("Cannot use the time zone: {error}")));
    let ms = milliseconds(timestamp).ok_or_else(|| call.mismatch())?;
    moved(timestamp, zone(to)?.offset_ms(ms) - zone(from)?.offset_ms(ms))
}

/// Adds milliseconds to a timestamp.
fn moved(timestamp: &Value, ms: i64) -> Result<Value, FunctionError> {
    match timestamp {
        Value::Micros(micros) => Ok(checked_timestamp(ms.checked_mul(1_000).and_then(|by| micros.checked_add(by)))?),
        _ => milliseconds(timestamp)
            .and_then(|own| own.checked_add(ms))
            .map(Value::Timestamp)
            .ok_or_else(|| out_of_range("the timestamp")),
    }
}

/// Adds a number of units, or subtracts it with a `direction` of -1.
fn shift(call: &Call<'_>, direction: i64) -> Result<Value, FunctionError> {
    let [Value::String(unit), Value::Integer(interval), start] = call.arguments else {
        return Err(call.mismatch());
    };
    let duration = i64::from(*interval) * unit_ms(unit)? * direction;
    match start {
        Value::Timestamp(_) | Value::Micros(_) => moved(start, duration),
        // As in ksqlDB, the part of a day that is left over is cut off.
        Value::Date(days) => {
            let days = (i64::from(*days) * DAY_MS + duration) / DAY_MS;
            i32::try_from(days).map(Value::Date).map_err(out_of_range)
        }
        Value::Time(ms) => {
            let ms = (i64::from(*ms) + duration).rem_euclid(DAY_MS);
            i32::try_from(ms).map(Value::Time).map_err(out_of_range)
        }
        _ => Err(call.mismatch()),
    }
}

fn out_of_range(cause: impl Display) -> FunctionError {
    FunctionError(format!("The result is out of range: {cause}"))
}

/// The milliseconds of a unit.
fn unit_ms(unit: &str) -> Result<i64, FunctionError> {
    Ok(match unit {
        "MILLISECONDS" => 1,
        "SECONDS" => 1_000,
        "MINUTES" => 60_000,
        "HOURS" => 3_600_000,
        "DAYS" => DAY_MS,
        _ => {
            return Err(FunctionError(format!(
                "{unit} is not a valid time unit: use DAYS, HOURS, MINUTES, SECONDS or MILLISECONDS"
            )));
        }
    })
}

fn format(call: &Call<'_>) -> Result<Value, FunctionError> {
    let (value, pattern, zone) = match call.arguments {
        [value, Value::String(pattern)] => (value, pattern, "GMT"),
        [value, Value::String(pattern), Value::String(zone)] => (value, pattern, &**zone),
        _ => return Err(call.mismatch()),
    };
    let text = Zone::parse(zone).and_then(|zone| {
        let moment = match value {
            Value::Timestamp(ms) | Value::Bigint(ms) => Moment::timestamp(*ms, &zone),
            Value::Micros(micros) => Moment::micros(*micros, &zone),
            Value::Date(days) | Value::Integer(days) => Moment::date(*days),
            Value::Time(ms) => Moment::time(*ms),
            _ => return Err(TimeError(call.mismatch().0)),
        };
        Pattern::of(pattern)?.print(&moment)
    });
    let text = text.map_err(|error| FunctionError(format!("Cannot apply pattern '{pattern}': {error}")))?;
    Ok(Value::string(text))
}

/// Reads a text with a pattern, and in a zone if there is one.
pub(super) fn parse(
    call: &Call<'_>,
    kind: &str,
    read: fn(&Pattern, &str, &Zone) -> Result<Value, TimeError>,
) -> Result<Value, FunctionError> {
    let (text, pattern, zone) = match call.arguments {
        [Value::String(text), Value::String(pattern)] => (text, pattern, None),
        [Value::String(text), Value::String(pattern), Value::String(zone)] => (text, pattern, Some(zone)),
        _ => return Err(call.mismatch()),
    };
    let value = zone
        .map_or_else(|| Ok(Zone::utc()), |zone| Zone::parse(zone))
        .and_then(|zone| read(&*Pattern::of(pattern)?, text, &zone));
    value.map_err(|error| FunctionError(format!("Cannot read '{text}' as a {kind} with pattern '{pattern}': {error}")))
}

fn parse_timestamp(call: &Call<'_>) -> Result<Value, FunctionError> {
    parse(call, "timestamp", |pattern, text, zone| pattern.parse_timestamp(text, zone).map(Value::Timestamp))
}

fn string_to_timestamp(call: &Call<'_>) -> Result<Value, FunctionError> {
    parse(call, "timestamp", |pattern, text, zone| pattern.parse_timestamp(text, zone).map(Value::Bigint))
}

#[cfg(test)]
mod tests {
    use super::super::testing;
    use super::*;

    fn call(name: &str, arguments: &[Value]) -> Result<Value, FunctionError> {
        testing::call(SCALARS, name, arguments)
    }

    fn strings<const N: usize>(texts: [&str; N]) -> [Value; N] {
        texts.map(Value::string)
    }

    #[test]
    fn durations_are_added_and_taken_away() {
        for (name, unit, interval, start, expected) in [
            ("TIMESTAMPADD", "MILLISECONDS", 250, Value::Timestamp(600), Value::Timestamp(850)),
            ("TIMESTAMPSUB", "HOURS", 1, Value::Timestamp(0), Value::Timestamp(-3_600_000)),
            ("DATEADD", "DAYS", -30, Value::Date(9), Value::Date(-21)),
            ("DATEADD", "HOURS", 25, Value::Date(2), Value::Date(3)),
            ("DATESUB", "DAYS", 14, Value::Date(6), Value::Date(-8)),
            ("TIMEADD", "MILLISECONDS", 700, Value::Time(86_399_700), Value::Time(400)),
            ("TIMESUB", "MILLISECONDS", 700, Value::Time(400), Value::Time(86_399_700)),
        ] {
            assert_eq!(call(name, &[Value::string(unit), Value::Integer(interval), start]), Ok(expected), "{name}");
        }
        let beyond = [Value::string("DAYS"), Value::Integer(1), Value::Timestamp(i64::MAX)];
        assert!(call("TIMESTAMPADD", &beyond).is_err());
        assert!(call("DATEADD", &[Value::string("DAYS"), Value::Integer(1), Value::Date(i32::MAX)]).is_err());
        assert!(call("DATEADD", &[Value::string("YEARS"), Value::Integer(1), Value::Date(0)]).is_err());
        assert_eq!(call("DATEADD", &[Value::string("DAYS"), Value::Null, Value::Date(0)]), Ok(Value::Null));
    }

    #[test]
    fn zones_move_timestamps() {
        for zones in [["-0100", "+0600"], ["Africa/Cairo", "Asia/Tokyo"]] {
            let [from, to] = strings(zones);
            assert_eq!(call("CONVERT_TZ", &[Value::Timestamp(42), from, to]), Ok(Value::Timestamp(25_200_042)));
        }
        let [from, to] = strings(["Mars/Olympus", "UTC"]);
        assert!(
            call("CONVERT_TZ", &[Value::Timestamp(0), from, to])
                .unwrap_err()
                .0
                .contains("There is no time zone named Mars/Olympus")
        );
    }

    #[test]
    fn values_are_formatted() {
        let [date, time, full] = strings(["dd MMM yyyy", "HH:mm", "yyyy-MM-dd HH:mm:ss zzz"]);
        let [london] = strings(["Europe/London"]);
        for (name, arguments, expected) in [
            ("FORMAT_DATE", vec![Value::Date(20_513), date.clone()], "01 Mar 2026"),
            ("DATETOSTRING", vec![Value::Integer(0), date.clone()], "01 Jan 1970"),
            ("FORMAT_TIME", vec![Value::Time(60_000), time], "00:01"),
            ("FORMAT_TIMESTAMP", vec![Value::Timestamp(1_751_616_927_000), full.clone()], "2025-07-04 08:15:27 GMT"),
            (
                "TIMESTAMPTOSTRING",
                vec![Value::Bigint(1_751_616_927_000), full.clone(), london],
                "2025-07-04 09:15:27 BST",
            ),
        ] {
            assert_eq!(call(name, &arguments), Ok(Value::string(expected)), "{name}");
        }
        let error = call("FORMAT_DATE", &[Value::Date(0), full]).unwrap_err().0;
        assert!(error.contains("pattern 'yyyy-MM-dd HH:mm:ss zzz': The value has no HourOfDay"), "{error}");
    }

    #[test]
    fn strings_are_parsed() {
        let (moment, pattern) = ("2024-06-21 18:05:09", "yyyy-MM-dd HH:mm:ss");
        for (name, arguments, expected) in [
            ("PARSE_DATE", vec!["MAR-2026", "MMM-yyyy"], Value::Date(20_513)),
            ("STRINGTODATE", vec!["17 oct 2025", "dd MMM yyyy"], Value::Integer(20_378)),
            ("PARSE_TIME", vec!["04:30:00 PM", "hh:mm:ss a"], Value::Time(59_400_000)),
            ("PARSE_TIMESTAMP", vec![moment, pattern], Value::Timestamp(1_718_993_109_000)),
            ("PARSE_TIMESTAMP", vec![moment, pattern, "America/Denver"], Value::Timestamp(1_719_014_709_000)),
            ("STRINGTOTIMESTAMP", vec![moment, pattern], Value::Bigint(1_718_993_109_000)),
        ] {
            let arguments: Vec<Value> = arguments.into_iter().map(Value::string).collect();
            assert_eq!(call(name, &arguments), Ok(expected), "{name}");
        }
        let error = call("PARSE_DATE", &strings(["2025-10-17", "iso"])).unwrap_err().0;
        assert!(error.contains("Cannot read '2025-10-17' as a date with pattern 'iso'"), "{error}");
    }

    #[test]
    fn epoch_values_are_converted() {
        assert_eq!(call("FROM_DAYS", &[Value::Integer(-10)]), Ok(Value::Date(-10)));
        assert_eq!(call("FROM_UNIXTIME", &[Value::Bigint(100)]), Ok(Value::Timestamp(100)));
        assert_eq!(call("UNIX_DATE", &[Value::Date(10)]), Ok(Value::Integer(10)));
        assert_eq!(call("UNIX_TIMESTAMP", &[Value::Timestamp(100)]), Ok(Value::Bigint(100)));
        let (Ok(Value::Integer(today)), Ok(Value::Bigint(now))) = (call("UNIX_DATE", &[]), call("UNIX_TIMESTAMP", &[]))
        else {
            panic!("no numbers")
        };
        assert!((0..=1).contains(&(now / DAY_MS - i64::from(today))));
    }
}
