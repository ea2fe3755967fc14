//! Prints a [`Moment`] with a [`Pattern`].

use super::TimeError;
use super::calendar::{DAY_MS, Day, day_of_week};
use super::fields::{Field, MS_NANOS};
use super::names;
use super::pattern::{Item, Number, OffsetStyle, Pattern, Sign};
use super::zone::{Zone, offset_text};

/// What a pattern prints: a date, a time, or a timestamp in a zone.
#[derive(Debug, Clone, Copy)]
pub struct Moment<'a> {
    /// Days since the Unix epoch.
    date: Option<i64>,
    /// Milliseconds of the day.
    time: Option<i64>,
    /// Microseconds of the millisecond.
    micros: i64,
    /// The zone, with the timestamp.
    zone: Option<(&'a Zone, i64)>,
}

impl<'a> Moment<'a> {
    /// A timestamp in a zone.
    #[must_use]
    pub fn timestamp(timestamp: i64, zone: &'a Zone) -> Self {
        let local = timestamp.saturating_add(zone.offset_ms(timestamp));
        let (date, time) = (local.div_euclid(DAY_MS), local.rem_euclid(DAY_MS));
        Self { date: Some(date), time: Some(time), micros: 0, zone: Some((zone, timestamp)) }
    }

    /// A timestamp of microseconds in a zone.
    pub(crate) fn micros(timestamp: i64, zone: &'a Zone) -> Self {
        Self { micros: timestamp.rem_euclid(1_000), ..Self::timestamp(timestamp.div_euclid(1_000), zone) }
    }

    /// A date in days since the Unix epoch.
    #[must_use]
    pub fn date(date: i32) -> Self {
        Self { date: Some(i64::from(date)), time: None, micros: 0, zone: None }
    }

    /// A time of day in milliseconds.
    #[must_use]
    pub fn time(time: i32) -> Self {
        Self { date: None, time: Some(i64::from(time)), micros: 0, zone: None }
    }

    fn field(&self, field: Field) -> Result<i64, TimeError> {
        let value = if field.is_of_date() {
            self.date.map(|date| date_field(date, field))
        } else {
            let nanos = if matches!(field, Field::NanoOfSecond | Field::NanoOfDay) { self.micros * 1_000 } else { 0 };
            self.time.map(|time| time_field(time, field) + nanos)
        };
        value.ok_or_else(|| TimeError(format!("The value has no {}", field.name())))
    }

    fn zone(&self) -> Result<(&'a Zone, i64), TimeError> {
        self.zone.ok_or_else(|| TimeError::new("The value has no time zone"))
    }
}

fn date_field(date: i64, field: Field) -> i64 {
    let day = Day::from_epoch(date);
    // The week that begins on a Sunday, as in the United States.
    let week_of = |first: i64| (date - (first - day_of_week(first) % 7)) / 7 + 1;
    let first_of = |year: i64| Day { year, month: 1, day: 1 }.to_epoch();
    let next_week_year = first_of(day.year + 1);
    let is_in_next_week_year = date >= next_week_year - day_of_week(next_week_year) % 7;
    match field {
        Field::Era => i64::from(day.year > 0),
        Field::YearOfEra if day.year <= 0 => 1 - day.year,
        Field::Year | Field::YearOfEra => day.year,
        Field::WeekYear => day.year + i64::from(is_in_next_week_year),
        Field::WeekOfYear if is_in_next_week_year => 1,
        Field::WeekOfYear => week_of(first_of(day.year)),
        Field::WeekOfMonth => week_of(date - day.day + 1),
        Field::WeekdayInMonth => (day.day - 1) % 7 + 1,
        Field::Quarter => (day.month - 1) / 3 + 1,
        Field::Month => day.month,
        Field::DayOfYear => day.day_of_year(),
        Field::DayOfWeek => day_of_week(date),
        Field::LocalDayOfWeek => day_of_week(date) % 7 + 1,
        _ => day.day,
    }
}

fn time_field(time: i64, field: Field) -> i64 {
    let hour = time / 3_600_000;
    let clock = |hour: i64, hours: i64| if hour % hours == 0 { hours } else { hour % hours };
    match field {
        Field::HalfOfDay => hour / 12,
        Field::HourOfHalf => hour % 12,
        Field::ClockHourOfHalf => clock(hour, 12),
        Field::HourOfDay => hour,
        Field::ClockHourOfDay => clock(hour, 24),
        Field::Minute => time / 60_000 % 60,
        Field::Second => time / 1_000 % 60,
        Field::NanoOfSecond => time % 1_000 * MS_NANOS,
        Field::NanoOfDay => time * MS_NANOS,
        _ => time,
    }
}

impl Pattern {
    /// Prints a moment. It is an error if the pattern asks for what the moment does not have.
    pub fn print(&self, moment: &Moment<'_>) -> Result<String, TimeError> {
        let mut text = String::new();
        print_items(&self.items, moment, &mut text)?;
        Ok(text)
    }
}

fn print_items(items: &[Item], moment: &Moment<'_>, text: &mut String) -> Result<(), TimeError> {
    items.iter().try_for_each(|item| print_item(item, moment, text))
}

fn print_item(item: &Item, moment: &Moment<'_>, text: &mut String) -> Result<(), TimeError> {
    match item {
        Item::Literal(literal) => text.push_str(literal),
        Item::Number(number) => text.push_str(&digits(number, moment.field(number.field)?)?),
        Item::Fraction(count) => {
            let nanos = format!("{:09}", moment.field(Field::NanoOfSecond)?);
            text.push_str(nanos.get(..*count).unwrap_or(&nanos));
        }
        Item::Text(field, style) => text.push_str(&names::text(*field, *style, moment.field(*field)?)),
        Item::Offset(style) => {
            let (zone, timestamp) = moment.zone()?;
            text.push_str(&offset(*style, zone.offset_ms(timestamp) / 1_000));
        }
        Item::LocalOffset { is_full } => {
            let (zone, timestamp) = moment.zone()?;
            let seconds = i32::try_from(zone.offset_ms(timestamp) / 1_000).unwrap_or(0);
            let offset = offset_text(seconds, ":", "");
            text.push_str("GMT");
            if *is_full {
                text.push_str(&offset);
            } else {
                // `+08:00` is `+8`, and `+05:30` is `+5:30`.
                let short = offset.strip_suffix(":00").unwrap_or(&offset);
                text.push_str(&short.replacen("+0", "+", 1).replacen("-0", "-", 1));
            }
        }
        Item::ZoneId => text.push_str(moment.zone()?.0.id()),
        Item::ZoneName { is_full } => {
            let (zone, timestamp) = moment.zone()?;
            text.push_str(&zone.name(timestamp, *is_full));
        }
        Item::Padded(width, item) => {
            let mut part = String::new();
            print_item(item, moment, &mut part)?;
            let length = part.chars().count();
            if length > *width {
                return Err(TimeError(format!("{length} characters do not fit the padded width {width}")));
            }
            text.push_str(&format!("{part:>width$}"));
        }
        Item::Optional(items) => {
            let length = text.len();
            if print_items(items, moment, text).is_err() {
                text.truncate(length);
            }
        }
    }
    Ok(())
}

fn digits(number: &Number, value: i64) -> Result<String, TimeError> {
    let Number { field, least, most, sign, .. } = *number;
    let value = if sign == Sign::Century { value.rem_euclid(100) } else { value };
    let digits = format!("{:0least$}", value.unsigned_abs());
    if digits.len() > most || (value < 0 && sign == Sign::Never) {
        return Err(TimeError(format!("The pattern has too few digits for {} {value}", field.name())));
    }
    Ok(match sign {
        _ if value < 0 => format!("-{digits}"),
        Sign::Both if digits.len() > least => format!("+{digits}"),
        _ => digits,
    })
}

fn offset(style: OffsetStyle, seconds: i64) -> String {
    let (sign, rest) = (if seconds < 0 { '-' } else { '+' }, seconds.abs());
    let (hours, minutes, seconds) = (rest / 3_600, rest / 60 % 60, rest % 60);
    let colon = if style.has_colon { ":" } else { "" };
    let mut text = format!("{sign}{hours:02}");
    if style.needs_minutes || minutes > 0 {
        text.push_str(&format!("{colon}{minutes:02}"));
    }
    let has_seconds = style.may_have_seconds && seconds > 0;
    if has_seconds {
        text.push_str(&format!("{colon}{seconds:02}"));
    }
    if hours == 0 && minutes == 0 && !has_seconds { style.zero.to_owned() } else { text }
}
