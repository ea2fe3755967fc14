//! Parses texts with a [`Pattern`].

use super::TimeError;
use super::calendar::DAY_MS;
use super::fields::{Field, Fields};
use super::names;
use super::pattern::{Item, Number, OffsetStyle, Pattern, Sign, Style};
use super::zone::Zone;

/// Characters of the id of a zone.
const MAX_ZONE: usize = 64;

impl Pattern {
    /// The timestamp of a text. What the pattern does not have is as at the Unix epoch, the zone is the given one.
    pub fn parse_timestamp(&self, text: &str, zone: &Zone) -> Result<i64, TimeError> {
        let fields = self.parse(text, false)?;
        fields.timestamp(zone).map_err(|error| unresolved(text, &error))
    }

    /// As [`Self::parse_timestamp`], in microseconds.
    pub(crate) fn parse_micros(&self, text: &str, zone: &Zone) -> Result<i64, TimeError> {
        let fields = self.parse(text, false)?;
        let ms = fields.timestamp(zone).map_err(|error| unresolved(text, &error))?;
        let nanos = fields.get(Field::NanoOfDay).or(fields.get(Field::NanoOfSecond)).unwrap_or(0);
        Ok(ms.saturating_mul(1_000).saturating_add((nanos % 1_000_000 + 500) / 1_000))
    }

    /// The time of day of a text, in milliseconds. It is an error if the pattern has a date.
    pub fn parse_time(&self, text: &str) -> Result<i32, TimeError> {
        let fields = self.parse(text, false)?;
        if fields.has_date() {
            return Err(TimeError::new("A pattern for a TIME cannot read parts of a date"));
        }
        let time = fields.time().map_err(|error| unresolved(text, &error))?;
        let time = time.and_then(|time| i32::try_from(time % DAY_MS).ok());
        time.ok_or_else(|| TimeError(format!("Text '{text}' has no complete time")))
    }

    /// The day of a text, in days since the Unix epoch.
    pub fn parse_day(&self, text: &str) -> Result<i32, TimeError> {
        let date = self.parse(text, false)?.date().map_err(|error| unresolved(text, &error))?;
        let date = date.and_then(|date| i32::try_from(date).ok());
        date.ok_or_else(|| TimeError(format!("Text '{text}' has no complete date")))
    }

    /// The day of a text as Java's `SimpleDateFormat` reads it: `2021-2-30` is 2 March. It is an error if the text has
    /// a time.
    pub fn parse_lenient_day(&self, text: &str) -> Result<i32, TimeError> {
        let timestamp = self.parse(text, true)?.lenient_timestamp();
        let timestamp = timestamp.ok_or_else(|| TimeError(format!("Text '{text}' is beyond the range of dates")))?;
        if timestamp % DAY_MS != 0 {
            return Err(TimeError::new("A pattern for a DATE cannot read parts of a time"));
        }
        i32::try_from(timestamp / DAY_MS).map_err(|_| TimeError(format!("Text '{text}' is beyond the range of dates")))
    }

    fn parse(&self, text: &str, is_lenient: bool) -> Result<Fields, TimeError> {
        let mut parser = Parser { text, position: 0, fields: Fields::default(), is_lenient };
        if parser.items(&self.items).is_none() {
            return Err(TimeError(format!("'{text}' does not match the pattern at offset {}", parser.position)));
        }
        if parser.position < text.len() && !is_lenient {
            let index = parser.position;
            return Err(TimeError(format!("'{text}' continues past the pattern at offset {index}")));
        }
        Ok(parser.fields)
    }
}

fn unresolved(text: &str, cause: &TimeError) -> TimeError {
    TimeError(format!("'{text}' is not a valid date or time: {cause}"))
}

/// Reads a text from left to right, in any case. A method that finds something else returns `None`.
struct Parser<'a> {
    text: &'a str,
    position: usize,
    fields: Fields,
    /// As Java's `SimpleDateFormat` reads: numbers have any length, names are short or in full, and the text may go on.
    is_lenient: bool,
}

impl<'a> Parser<'a> {
    fn rest(&self) -> &'a str {
        self.text.get(self.position..).unwrap_or("")
    }

    fn items(&mut self, items: &[Item]) -> Option<()> {
        items.iter().try_for_each(|item| self.item(item))
    }

    fn item(&mut self, item: &Item) -> Option<()> {
        match item {
            Item::Literal(literal) => self.literal(literal),
            Item::Number(number) => self.number(*number),
            Item::Fraction(digits) => self.fraction(*digits),
            Item::Text(field, style) => self.name(*field, *style),
            Item::Offset(style) => self.offset(*style),
            Item::LocalOffset { is_full } => self.local_offset(*is_full),
            Item::ZoneId => self.zone(false),
            Item::ZoneName { .. } => self.zone(true),
            Item::Padded(width, item) => self.padded(*width, item),
            Item::Optional(items) => {
                let before = (self.position, self.fields.clone());
                if self.items(items).is_none() {
                    (self.position, self.fields) = before;
                }
                Some(())
            }
        }
    }

    fn literal(&mut self, literal: &str) -> Option<()> {
        let is_there = names::starts_with_ignoring_case(self.rest(), literal);
        is_there.then(|| self.position += literal.len())
    }

    /// The digits from an offset in the rest, at most so many.
    fn digits(&self, from: usize, most: usize) -> &'a str {
        let digits = self.rest().get(from..).unwrap_or("");
        let length = digits.bytes().take(most).take_while(u8::is_ascii_digit).count();
        digits.get(..length).unwrap_or("")
    }

    fn number(&mut self, number: Number) -> Option<()> {
        if self.is_lenient {
            return self.lenient_number(number);
        }
        let Number { field, least, most, sign, reserved } = number;
        let signed = self.rest().starts_with(['+', '-']);
        let is_negative = self.rest().starts_with('-');
        let may_have_sign = match sign {
            Sign::Both => true,
            Sign::Minus => is_negative,
            Sign::Never | Sign::Century => false,
        };
        if signed && !may_have_sign {
            return None;
        }
        // All digits may belong together, or leave some to the numbers that follow.
        let found = self.digits(usize::from(signed), most + reserved).len();
        let length = if reserved > 0 { found.saturating_sub(reserved).max(least) } else { found };
        let digits = self.digits(usize::from(signed), length.min(most));
        let is_long = digits.len() > least;
        if digits.len() < least || (sign == Sign::Both && !is_negative && signed != is_long) {
            return None;
        }
        let value: i64 = digits.parse().ok()?;
        let value = if is_negative { -value } else { value };
        let value = if sign == Sign::Century { 2_000 + value } else { value };
        self.set(field, value, usize::from(signed) + digits.len())
    }

    fn lenient_number(&mut self, number: Number) -> Option<()> {
        self.position = self.text.len() - self.rest().trim_start().len();
        let digits = self.digits(0, if number.reserved > 0 { number.least } else { usize::MAX });
        let value = i64::from(digits.parse::<i32>().ok()?);
        let is_century = number.sign == Sign::Century && value < 100;
        self.set(number.field, if is_century { 2_000 + value } else { value }, digits.len())
    }

    fn set(&mut self, field: Field, value: i64, length: usize) -> Option<()> {
        self.fields.set(field, value).then(|| self.position += length)
    }

    fn fraction(&mut self, count: usize) -> Option<()> {
        let digits = self.digits(0, count);
        let nanos: i64 = format!("{digits:0<9}").parse().ok()?;
        if self.is_lenient {
            // `SimpleDateFormat` takes the digits for milliseconds.
            let digits = self.digits(0, usize::MAX);
            return self.set(Field::NanoOfSecond, i64::from(digits.parse::<i32>().ok()?) * 1_000_000, digits.len());
        }
        (digits.len() == count).then_some(())?;
        self.set(Field::NanoOfSecond, nanos, count)
    }

    fn name(&mut self, field: Field, style: Style) -> Option<()> {
        let mut found = names::value(field, style, self.rest());
        if self.is_lenient {
            found = names::value(field, Style::Full, self.rest()).or(found);
            found = found.or_else(|| names::value(field, Style::Short, self.rest()));
        }
        let (value, length) = found?;
        self.set(field, value, length)
    }

    fn set_zone(&mut self, zone: Zone, length: usize) -> Option<()> {
        self.position += length;
        self.fields.zone = Some(zone);
        Some(())
    }

    fn offset(&mut self, style: OffsetStyle) -> Option<()> {
        if names::starts_with_ignoring_case(self.rest(), style.zero) {
            return self.set_zone(Zone::utc(), style.zero.len());
        }
        self.signed_offset(style, 2)
    }

    /// An offset with a sign, and with at least so many digits for its hours.
    fn signed_offset(&mut self, style: OffsetStyle, hour_digits: usize) -> Option<()> {
        let sign = match self.rest().chars().next()? {
            '+' => 1,
            '-' => -1,
            _ => return None,
        };
        let hours = self.digits(1, 2);
        let mut seconds = hours.parse::<i32>().ok().filter(|_| hours.len() >= hour_digits)? * 3_600;
        let mut length = 1 + hours.len();
        for (unit, is_allowed, is_needed) in [(60, true, style.needs_minutes), (1, style.may_have_seconds, false)] {
            let colon = usize::from(style.has_colon);
            let has_colon = !style.has_colon || self.rest().get(length..).unwrap_or("").starts_with(':');
            let digits = self.digits(length + colon, 2);
            match digits.parse::<i32>() {
                Ok(value) if is_allowed && has_colon && digits.len() == 2 && value < 60 => {
                    seconds += value * unit;
                    length += colon + 2;
                }
                _ if is_needed => return None,
                _ => break,
            }
        }
        self.set_zone(Zone::fixed(sign * seconds).ok()?, length)
    }

    fn local_offset(&mut self, is_full: bool) -> Option<()> {
        names::starts_with_ignoring_case(self.rest(), "GMT").then(|| self.position += 3)?;
        if !self.rest().starts_with(['+', '-']) {
            return self.set_zone(Zone::utc(), 0);
        }
        let style = OffsetStyle { has_colon: true, needs_minutes: is_full, may_have_seconds: true, zero: "" };
        self.signed_offset(style, if is_full { 2 } else { 1 })
    }

    /// The longest id or name of a zone.
    fn zone(&mut self, may_be_name: bool) -> Option<()> {
        if may_be_name && let Some((name, region)) = names::leading_zone_name(self.rest()) {
            return self.set_zone(Zone::parse(region).ok()?, name.len());
        }
        let is_part = |byte: &u8| byte.is_ascii_alphanumeric() || b"/_+-:".contains(byte);
        let longest = self.rest().bytes().take(MAX_ZONE).take_while(is_part).count();
        let candidates = (1..=longest).rev().filter_map(|length| Some((length, self.rest().get(..length)?)));
        let (zone, length) = candidates.into_iter().find_map(|(length, id)| {
            let region = names::region_of(id).filter(|_| may_be_name).and_then(Zone::region);
            Some((region.or_else(|| Zone::parse(id).ok())?, length))
        })?;
        self.set_zone(zone, length)
    }

    fn padded(&mut self, width: usize, item: &Item) -> Option<()> {
        let end = self.position + width;
        let part = self.text.get(..end)?;
        let position = end - part.get(self.position..)?.trim_start_matches(' ').len();
        let mut inner =
            Parser { text: part, position, fields: std::mem::take(&mut self.fields), is_lenient: self.is_lenient };
        let result = inner.item(item);
        self.fields = inner.fields;
        self.position = inner.position;
        result.filter(|()| self.position == end)
    }
}
