//! [`ColumnType`]: which values a target column stores unchanged.

use ottla_connect_api::DataError;
use ottla_connect_api::data::{Decimal, Schema, Type};

use super::super::clock::Clock;
use super::super::dialect::Dialect;
use super::super::value::{Cell, DAY_US, parse_timestamp, timestamp_us};
use super::notations;
use super::zones::ZonedText;
use crate::database::collisions::{StoredKey, truncate};
use crate::database::conversions::{Destination, Loss};
use crate::database::precision::{Precision, rounded, time_unit};
use crate::warnings;

/// The types whose columns can change a value without an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
enum Kind {
    Integer,
    Number(Precision),
    /// MySQL's `FLOAT(10,2)` and `DOUBLE(10,2)`, with the scale.
    ScaledFloat(Precision, i32),
    /// A date, with or without a time of day.
    Timestamp(Precision),
    Time(Precision),
    Interval(Precision),
    Char,
    Varchar,
    Bit,
    /// INTEGER or NUMERIC affinity: a number is stored as a 64-bit integer if possible, and otherwise as a double.
    SqliteNumeric,
    SqliteReal,
    SqliteText,
    #[default]
    Other,
}

/// The type of a target column. For an array, the checks apply to its elements.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct ColumnType {
    /// As the catalog prints it, such as `numeric(9,2)`.
    declared: String,
    kind: Kind,
    /// The first number in parentheses.
    length: Option<u32>,
    is_mysql: bool,
}

impl ColumnType {
    pub(super) fn parse(dialect: Dialect, declared: &str) -> Self {
        let declared = declared.to_ascii_lowercase();
        let mut arguments = declared.split(['(', ')']).nth(1).unwrap_or_default().split(',');
        let length: Option<u32> = arguments.next().and_then(|number| number.parse().ok());
        let scale: Option<i32> = arguments.next().and_then(|number| number.parse().ok());
        let seconds = Precision::Second(length.unwrap_or(if dialect == Dialect::Postgres { 6 } else { 0 }));
        let has = |parts: &[&str]| parts.iter().any(|part| declared.contains(part));
        let kind = match (dialect, declared.split(['(', ' ', '[']).next().unwrap_or_default(), scale) {
            (Dialect::Sqlite, ..) if has(&["int"]) => Kind::SqliteNumeric,
            (Dialect::Sqlite, ..) if has(&["char", "clob", "text"]) => Kind::SqliteText,
            (Dialect::Sqlite, "" | "any", _) => Kind::Other,
            (Dialect::Sqlite, ..) if has(&["blob"]) => Kind::Other,
            (Dialect::Sqlite, ..) if has(&["real", "floa", "doub"]) => Kind::SqliteReal,
            (Dialect::Sqlite, ..) => Kind::SqliteNumeric,
            (_, "tinyint" | "smallint" | "mediumint" | "int" | "integer" | "bigint", _) => Kind::Integer,
            (_, "float", Some(scale)) => Kind::ScaledFloat(Precision::Float32, scale),
            (_, "double", Some(scale)) => Kind::ScaledFloat(Precision::Float64, scale),
            (_, "numeric" | "decimal", Some(scale)) => Kind::Number(Precision::Scale(scale)),
            (_, "bit", _) => Kind::Bit,
            (_, "money", _) => Kind::Number(Precision::Scale(2)),
            (_, "real" | "float", _) => Kind::Number(Precision::Float32),
            (_, "double", _) => Kind::Number(Precision::Float64),
            (_, "date", _) => Kind::Timestamp(Precision::Day),
            (_, "timestamp" | "datetime", _) => Kind::Timestamp(seconds),
            (_, "time", _) => Kind::Time(seconds),
            (_, "interval", _) => Kind::Interval(seconds),
            (_, "varchar" | "character", _) if has(&["var"]) => Kind::Varchar,
            (_, "char" | "character", _) => Kind::Char,
            _ => Kind::Other,
        };
        Self { declared, kind, length, is_mysql: dialect == Dialect::Mysql }
    }

    /// Whether trailing spaces are padding rather than part of the value.
    pub(super) fn is_padded(&self) -> bool {
        self.kind == Kind::Char
    }

    /// Checks that the column stores a value unchanged, and gives the value the form that the column parses.
    pub(super) fn convert(
        &self,
        cell: &mut Cell,
        schema: &Schema,
        clock: &Clock,
        to: Destination<'_>,
    ) -> Result<(), DataError> {
        let declared = &self.declared;
        match (self.kind, &mut *cell) {
            (Kind::Other, _) => return self.check_zone(cell, clock, to),
            (_, Cell::Array(elements)) => {
                let schema = if let Type::Array(element) = &schema.kind { element } else { schema };
                return elements.iter_mut().try_for_each(|cell| self.convert(cell, schema, &Clock::default(), to));
            }
            _ => {}
        }
        if let Some(decoded) = self.decode(cell, schema, to)? {
            *cell = decoded;
        }
        self.check_zone(cell, clock, to)?;
        self.check_basic_time(cell, clock, to)?;
        let is_exact = self.keeps(cell, clock);
        if !is_exact && self.nearly_keeps(cell) {
            to.adjust(warnings::DIGITS_DROPPED, Loss::KeyRounding)?;
        } else if !(is_exact || (self.only_rounds(cell) && to.accepts_rounding())) {
            let remedy = match self.kind {
                Kind::SqliteNumeric | Kind::SqliteReal => "declare the column as TEXT",
                _ => "change the column's type with ALTER TABLE",
            };
            to.lose(format_args!("a column of type {declared} cannot store the value exactly: {remedy}"))?;
        }
        let converted = match (self.kind, &*cell) {
            // PostgreSQL does not parse 100.00 or 1e+15 as an integer.
            (Kind::Integer, Cell::Single(_) | Cell::Double(_) | Cell::Decimal(_)) => {
                Decimal::parse(&cell.text()).and_then(|number| integer(&number)).map(Cell::Whole)
            }
            // SQLite parses a number with a decimal point as a double, even if the fraction is zero.
            (Kind::SqliteNumeric, Cell::Decimal(number)) if !Precision::Scale(0).keeps_decimal(number) => None,
            (Kind::SqliteNumeric, Cell::Decimal(number)) => integer(number).map(Cell::Whole),
            // SQLite stores NaN as NULL, and may print only 15 digits of a double.
            (Kind::SqliteText, Cell::Single(number)) if number.is_nan() => Some(Cell::Text(cell.text())),
            (Kind::SqliteText, Cell::Double(number)) if format!("{number:.14e}").parse() != Ok(*number) => {
                Some(Cell::Text(cell.text()))
            }
            _ => None,
        };
        if let Some(converted) = converted {
            *cell = converted;
        }
        Ok(())
    }

    /// Checks a timestamp without separators. Any loss counts as rounding, because earlier releases accept it.
    fn check_basic_time(&self, cell: &Cell, clock: &Clock, to: Destination<'_>) -> Result<(), DataError> {
        let (Kind::Timestamp(_) | Kind::Time(_), Cell::Text(text)) = (self.kind, cell) else { return Ok(()) };
        match notations::extended_time(text).map(Cell::Text).filter(|time| !self.keeps(time, clock)) {
            Some(time) if to.is_key || self.nearly_keeps(&time) => {
                to.adjust(warnings::DIGITS_DROPPED, Loss::KeyRounding)
            }
            Some(_) if !to.accepts_rounding() => {
                to.lose("the column cannot store the value exactly: change its type with ALTER TABLE")
            }
            _ => Ok(()),
        }
    }

    /// The declared type and the value that it reads from a string, if other strings can have the same value.
    pub(super) fn normalize(&self, cell: &Cell) -> Option<(&str, String)> {
        let Cell::Text(text) = cell else { return None };
        let value = match (self.kind, self.declared.as_str()) {
            (Kind::Integer, _) if !self.is_mysql => text.trim().parse::<i64>().ok()?.to_string(),
            (Kind::Integer | Kind::Number(_) | Kind::ScaledFloat(..) | Kind::SqliteNumeric | Kind::SqliteReal, _)
            | (_, "numeric") => notations::number(text)?,
            (Kind::Char, _) | (Kind::Other, "bpchar") => text.trim_end_matches(' ').to_owned(),
            (Kind::Timestamp(Precision::Day), _) => notations::extended_time(text)?.split_once('T')?.0.to_owned(),
            _ => return None,
        };
        Some((&self.declared, value))
    }

    /// Whether the column drops the UTC offset of a string. In a `DATETIME`, MySQL applies it and MariaDB rejects it.
    fn ignores_zone(&self) -> bool {
        match self.kind {
            Kind::Timestamp(Precision::Day) => true,
            Kind::Timestamp(_) | Kind::Time(_) => self.declared.contains("without time zone"),
            _ => false,
        }
    }

    /// Checks that the local time in the column identifies the record's instant.
    fn check_zone(&self, cell: &Cell, clock: &Clock, to: Destination<'_>) -> Result<(), DataError> {
        // The later of two instants is never rejected, because the source connector reads the local time as that one.
        // As a key, it can still select the row of the earlier one, unless that is rejected.
        let reports_both = to.is_key && !to.rejects_key(Loss::KeyDetail);
        let is_repeated = |us: i64| if reports_both { clock.is_ambiguous(us) } else { clock.repeats(us) };
        match cell {
            Cell::Timestamp(us) if is_repeated(*us) && (self.is_mysql || self.ignores_zone()) => {
                to.adjust(warnings::REPEATED_TIME, Loss::KeyDetail)
            }
            Cell::Text(text) if self.ignores_zone() => match ZonedText::parse(text) {
                // Debezium appends Z to times that have no zone.
                time if time.is_utc() && (!to.is_key || clock.is_utc()) || time.is_in(clock) => Ok(()),
                _ => to.adjust(warnings::OFFSET_DROPPED, Loss::KeyDetail),
            },
            _ => Ok(()),
        }
    }

    /// Whether the column can store a different value of the same type as it stores this one.
    pub(super) fn can_merge(&self, cell: &Cell, schema: &Schema, clock: &Clock) -> bool {
        match (self.kind, cell) {
            (Kind::Timestamp(_) | Kind::Time(_), Cell::Text(_) | Cell::Array(_))
            | (Kind::Number(Precision::Scale(_)), Cell::Double(_) | Cell::Array(_)) => true,
            (Kind::Timestamp(_) | Kind::Time(_) | Kind::Interval(_), Cell::Whole(_)) => time_unit(schema) == Some(1),
            (_, Cell::Timestamp(_)) => !clock.is_utc() && (self.is_mysql || self.ignores_zone()),
            _ => false,
        }
    }

    /// Adds a value to a key. `cell` is the result of [`Self::convert`] for `original`.
    pub(super) fn push_key(&self, key: &mut StoredKey, original: &Cell, cell: &Cell, clock: &Clock) {
        // What an earlier type dropped does not apply after ALTER TABLE.
        key.push(&self.declared, ());
        match (self.kind, original, cell) {
            (_, Cell::Array(originals), Cell::Array(cells)) => {
                key.push(cells.len(), ());
                for (original, cell) in originals.iter().zip(cells) {
                    self.push_key(key, original, cell, &Clock::default());
                }
            }
            (_, Cell::Whole(number), Cell::Text(text)) => key.push(text, number),
            (Kind::Timestamp(_) | Kind::Time(_), _, Cell::Text(text)) => {
                ZonedText::parse(text).push_to(key, self.ignores_zone());
            }
            (_, _, Cell::Timestamp(us)) => {
                let digits = if let Cell::Text(text) = original { truncate(text, 6).1 } else { "" };
                key.push(clock.shown(*us), (clock.repeats(*us), digits));
            }
            (Kind::Number(Precision::Scale(scale)), _, Cell::Double(number)) => {
                key.push(format!("{number:.*}", usize::try_from(scale).unwrap_or_default()), number.to_bits());
            }
            _ => key.push(cell.text(), ()),
        }
    }

    /// Converts Debezium's encodings of times and bit strings, which the server would misread.
    fn decode(&self, cell: &Cell, schema: &Schema, to: Destination<'_>) -> Result<Option<Cell>, DataError> {
        let name = schema.name.as_deref().and_then(|name| name.strip_prefix("io.debezium.")).unwrap_or_default();
        Ok(match (self.kind, cell) {
            (Kind::Timestamp(_) | Kind::Time(_) | Kind::Interval(_), Cell::Whole(number)) => {
                let Some(unit) = time_unit(schema) else { return Ok(None) };
                let remedy = if name.ends_with("Duration") {
                    "set interval.handling.mode=string in the source connector"
                } else {
                    "change the column's type with ALTER TABLE"
                };
                let error = || {
                    DataError::new(format!(
                        "a column of type {} cannot store this value of type io.debezium.{name}: {remedy}",
                        self.declared
                    ))
                };
                let nanos = i128::from(*number) * unit;
                if nanos % 1_000 != 0 {
                    to.adjust(warnings::DIGITS_DROPPED, Loss::KeyRounding)?;
                }
                Some(self.decode_time(name, *number, nanos).ok_or_else(error)?)
            }
            // MySQL does not parse the suffix Z.
            (Kind::Timestamp(_) | Kind::Time(_), Cell::Text(text)) if self.is_mysql => match name {
                "time.ZonedTimestamp" => parse_timestamp(text).map(Cell::Timestamp),
                _ if name.starts_with("time.") => text.strip_suffix('Z').map(|text| Cell::Text(text.to_owned())),
                _ => None,
            },
            (Kind::Bit, Cell::Boolean(bit)) => Some(Cell::Whole((*bit).into())),
            // The bytes are little-endian.
            (Kind::Bit | Kind::Integer, Cell::Bytes(bytes)) if name == "data.Bits" => {
                let bytes: Vec<u8> = bytes.iter().rev().copied().collect();
                if self.kind == Kind::Integer {
                    return Ok(Decimal::from_bytes(&[&[0_u8][..], &bytes[..]].concat(), 0).map(Cell::Decimal));
                }
                if self.is_mysql {
                    return Ok(Some(Cell::Bytes(bytes.into())));
                }
                let length = self.length.filter(|_| !self.declared.contains("varying"));
                if length.is_none() {
                    to.lose("change events omit the leading zeros of a bit string: use a column of type bit(n)")?;
                }
                let digits: String = bytes.iter().map(|byte| format!("{byte:08b}")).collect();
                let digits = digits.trim_start_matches('0');
                Some(Cell::Text("0".repeat((length.unwrap_or(1) as usize).saturating_sub(digits.len())) + digits))
            }
            _ => None,
        })
    }

    /// These times have no time zone. They become strings, so that `db.timezone` does not shift them.
    fn decode_time(&self, name: &str, number: i64, nanos: i128) -> Option<Cell> {
        let infinite = timestamp_us(number).filter(|us| [i64::MAX, i64::MIN].contains(us));
        let us = infinite.or_else(|| i64::try_from(nanos.div_euclid(1_000)).ok());
        Some(match self.kind {
            Kind::Timestamp(_) if name == "time.Date" => Cell::Date(i32::try_from(number).ok()?),
            Kind::Timestamp(_) if name.ends_with("Timestamp") => Cell::Text(Cell::Timestamp(us?).text()),
            Kind::Time(_) | Kind::Interval(_) if name.ends_with("Time") => Cell::Text(Cell::Time(us?).text()),
            _ => return None,
        })
    }

    /// Whether a value that is not kept loses only fractional seconds or digits of a floating-point number.
    fn only_rounds(&self, cell: &Cell) -> bool {
        match (self.kind, cell) {
            (Kind::Integer | Kind::Number(_) | Kind::ScaledFloat(..), Cell::Single(_) | Cell::Double(_))
            | (Kind::Timestamp(Precision::Second(_)), Cell::Timestamp(_) | Cell::Text(_))
            | (Kind::Time(_) | Kind::Interval(_), Cell::Time(_)) => true,
            (Kind::Time(_) | Kind::Interval(_), Cell::Text(text)) => !has_date(text),
            _ => false,
        }
    }

    fn nearly_keeps(&self, cell: &Cell) -> bool {
        match (self.kind, cell) {
            (Kind::Number(precision), Cell::Double(number)) => precision.nearly_keeps_double(*number),
            // No type has more than microseconds.
            (Kind::Timestamp(Precision::Second(6)), Cell::Text(_)) => true,
            (Kind::Time(Precision::Second(6)), Cell::Text(text)) => !has_date(text),
            _ => false,
        }
    }

    fn keeps(&self, cell: &Cell, clock: &Clock) -> bool {
        let precision = match (self.kind, cell) {
            // Servers cut excess spaces silently, and reject other excess characters.
            (Kind::Varchar, Cell::Text(text)) => {
                return !self.is_too_long(text) || self.is_too_long(text.trim_end_matches(' '));
            }
            (Kind::Bit | Kind::Char | Kind::Varchar | Kind::SqliteText | Kind::Other, _) => return true,
            (Kind::Time(_), Cell::Timestamp(us)) if !(0..DAY_US).contains(&clock.shown(*us)) => return false,
            (Kind::Time(_), Cell::Text(text)) if has_date(text) => return false,
            (Kind::ScaledFloat(_, scale), _) if !Precision::Scale(scale).keeps_text(&cell.text()) => return false,
            (Kind::ScaledFloat(precision, _), _) => precision,
            (Kind::Time(_), Cell::Date(_)) | (Kind::Timestamp(_), Cell::Time(_)) => return false,
            (Kind::SqliteNumeric | Kind::SqliteReal, Cell::Single(number)) => return !number.is_nan(),
            (Kind::SqliteNumeric | Kind::SqliteReal, Cell::Double(number)) => return !number.is_nan(),
            (Kind::SqliteNumeric, Cell::Whole(_)) => return true,
            (Kind::SqliteNumeric, Cell::Text(text)) if text.parse::<i64>().is_ok() => Precision::Scale(0),
            (Kind::SqliteNumeric, Cell::Decimal(number)) if !Precision::Float64.keeps_decimal(number) => {
                return Precision::Scale(0).keeps_decimal(number) && integer(number).is_some();
            }
            (Kind::SqliteNumeric | Kind::SqliteReal, _) => Precision::Float64,
            (Kind::Integer, _) => Precision::Scale(0),
            (
                Kind::Number(precision)
                | Kind::Timestamp(precision)
                | Kind::Time(precision)
                | Kind::Interval(precision),
                _,
            ) => precision,
        };
        match cell {
            Cell::Whole(number) => precision.keeps_integer(*number),
            Cell::Single(number) => precision.keeps_float(*number),
            Cell::Double(number) => precision.keeps_double(*number),
            Cell::Decimal(number) => precision.keeps_decimal(number),
            Cell::Text(text) => precision.keeps_text(text),
            Cell::Timestamp(i64::MAX | i64::MIN) => true,
            Cell::Time(us) | Cell::Timestamp(us) => precision.keeps_time(i128::from(clock.shown(*us)) * 1_000),
            _ => true,
        }
    }

    fn is_too_long(&self, text: &str) -> bool {
        self.length.is_some_and(|length| text.len() > length as usize && text.chars().count() > length as usize)
    }

    /// Whether a value exceeds the declared length or precision. PostgreSQL's errors for these do not name the column.
    pub(super) fn overflows(&self, cell: &Cell) -> bool {
        match (self.kind, cell) {
            (_, Cell::Array(elements)) => elements.iter().any(|cell| self.overflows(cell)),
            (Kind::Char | Kind::Varchar, _) => self.is_too_long(cell.text().trim_end_matches(' ')),
            (Kind::Number(Precision::Scale(scale)), _) => {
                let number = Decimal::parse(&cell.text()).and_then(|number| number.with_scale(scale));
                number.zip(self.length).is_some_and(|(number, digits)| number.precision() > digits as usize)
            }
            _ => false,
        }
    }
}

/// The nearest 64-bit integer.
fn integer(number: &Decimal) -> Option<i64> {
    rounded(number, 0)?.try_into().ok()
}

/// Whether a time string begins with a date other than the Unix epoch.
fn has_date(text: &str) -> bool {
    matches!(text.as_bytes(), [_, _, _, _, b'-', _, _, b'-', ..]) && !text.starts_with("1970-01-01")
}
