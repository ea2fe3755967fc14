//! [`Column`]: chooses the type of a CSV column, and converts its cells.
//!
//! A column has the only type and notation that fit all of its cells. Otherwise it stays text, unless a schema or an
//! option requires another type.

use std::borrow::Cow;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ottla_protocol::hex;

use super::date::{self, ORDERS, Order};
use super::error::{Fix, InvalidFile};
use super::evidence::{Evidence, Example, Notations, POINTS, is_placeholder, protected_text};
use super::number::{self, Doubt};
use super::options::{Options, argument, quoted};
use super::rows::trimmed;
use super::value::Scalar;
use crate::export::without_guards;

/// The type of a column.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Text,
    Number,
    Boolean,
    Date,
    Time,
    Timestamp,
    /// Never detected. The value is `0x` with hexadecimal digits, as Avro fields take bytes.
    Base64,
}

impl Kind {
    pub(super) const ALL: [Self; 7] =
        [Self::Text, Self::Number, Self::Boolean, Self::Date, Self::Time, Self::Timestamp, Self::Base64];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Text => "text",
            Self::Number => "number",
            Self::Boolean => "boolean",
            Self::Date => "date",
            Self::Time => "time",
            Self::Timestamp => "timestamp",
            Self::Base64 => "base64",
        }
    }
}

/// The notations that the user specified, as indexes into [`POINTS`] and [`ORDERS`].
#[derive(Debug, Clone, Copy)]
pub(super) struct Locale {
    point: Option<usize>,
    order: Option<usize>,
    delimiter: u8,
    /// The decimal separator for columns that allow both.
    default_point: Option<usize>,
    /// The date order for columns that allow several.
    default_order: Option<usize>,
    /// Whether the file quotes all text and nothing else, as Ottla's export does.
    quotes_text: bool,
    /// See [`Options::is_import`].
    is_import: bool,
}

impl Locale {
    pub(super) fn new(options: &Options, delimiter: u8) -> Result<Self, InvalidFile> {
        let index = |flag: &str, given: Option<&str>, known: &[&str]| {
            let invalid = || InvalidFile::new(format!("{flag} must be one of {known:?}"));
            given.map(|given| known.iter().position(|name| *name == given).ok_or_else(invalid)).transpose()
        };
        Ok(Self {
            point: index("--decimal-separator", options.decimal_separator.as_deref(), &[".", ","])?,
            order: index("--date-order", options.date_order.as_deref(), &ORDERS.map(Order::name))?,
            delimiter,
            default_point: None,
            default_order: None,
            quotes_text: false,
            is_import: options.is_import,
        })
    }

    /// Adopts the notations that some columns require, if no column requires another.
    pub(super) fn learn(&mut self, columns: &[Column], has_quoted_header: bool) {
        let of_kind = |kinds: &'static [Kind]| {
            let may_have = move |column: &&Column| column.required().is_none_or(|kind| kinds.contains(&kind));
            columns.iter().filter(may_have).map(|column| &column.cells)
        };
        let usual = b",;".iter().position(|delimiter| *delimiter == self.delimiter);
        let requires = |point: usize, is_certain: bool| {
            of_kind(&[Kind::Number]).any(|cells| {
                let fractions = if is_certain { cells.has_certain_fraction } else { cells.has_fraction };
                fractions[point] && cells.numbers.misfit.is_none() && cells.numbers.possible() == [point]
            })
        };
        // Spreadsheets with decimal commas do not delimit with commas.
        let is_likely = |point: usize| requires(point, usual != Some(point)) || usual == Some(0) && point == 0;
        self.default_point = (0..POINTS.len()).find(|point| is_likely(*point) && !requires(1 - point, false));
        let dated = of_kind(&[Kind::Date, Kind::Timestamp]).filter(|cells| cells.dates.misfit.is_none());
        let mut orders =
            dated.map(|cells| cells.dates.possible()).filter(|orders| orders.len() == 1).map(|orders| orders[0]);
        self.default_order = orders.next().filter(|first| orders.all(|order| order == *first));
        self.quotes_text = has_quoted_header && columns.iter().any(|column| column.cells.has_unquoted);
    }
}

/// Why the cells do not determine a notation.
struct Objection {
    cell: Example,
    cause: String,
    fix: Option<Fix>,
}

fn object<T>(cell: &Example, cause: impl Into<String>, fix: impl Into<Option<Fix>>) -> Result<T, Objection> {
    Err(Objection { cell: cell.clone(), cause: cause.into(), fix: fix.into() })
}

/// A named column. Call `observe` for every cell, then `decide`, then `convert`.
#[derive(Debug, Default)]
pub(super) struct Column {
    pub(super) index: usize,
    pub(super) name: String,
    /// The type from `--type`.
    pub(super) requested: Option<Kind>,
    /// The type from the schema. After `decide`, the final type.
    pub(super) kind: Option<Kind>,
    /// The index of the decimal separator or the date order.
    notation: usize,
    cells: Evidence,
    /// The number of cells above the first number, date or boolean, except placeholders.
    pub(super) leading_texts: u64,
    /// Whether the field holds bytes and all cells are valid Base64.
    pub(super) may_be_base64: bool,
    /// Why the column stays text, although most of its cells have another type.
    pub(super) kept_as_text: Option<String>,
}

impl Column {
    pub(super) fn new(index: usize, name: &str) -> Self {
        Self { index, name: name.to_owned(), ..Self::default() }
    }

    pub(super) fn required(&self) -> Option<Kind> {
        self.requested.or(self.kind)
    }

    pub(super) fn is_quoted(&self) -> bool {
        !self.cells.has_unquoted
    }

    pub(super) fn is_empty(&self) -> bool {
        self.cells.count == 0
    }

    pub(super) fn cell_count(&self) -> u64 {
        self.cells.count
    }

    /// The most frequent type other than text, the number of its cells, and that of the others except placeholders.
    /// `None` if there is no such type, or if the column has identifiers or a required type that accepts words.
    pub(super) fn value_counts(&self) -> Option<(Kind, u64, u64)> {
        let cells = &self.cells;
        let numbers = if cells.has_identifier && !cells.has_fraction.contains(&true) { 0 } else { cells.numbers.count };
        [(Kind::Boolean, cells.booleans), (Kind::Date, cells.dates.count), (Kind::Number, numbers)]
            .into_iter()
            .max_by_key(|(_, values)| *values)
            .filter(|(_, values)| {
                *values > 0 && !matches!(self.required(), Some(Kind::Text | Kind::Base64 | Kind::Boolean))
            })
            .map(|(kind, values)| (kind, values, cells.count - cells.all_placeholders - values))
    }

    /// Whether the cells so far are all numbers or all dates, and more than `rows`.
    pub(super) fn is_typed_in_more_than(&self, rows: usize) -> bool {
        let fits = |notations: &Notations| notations.misfit.is_none() && notations.count > rows as u64;
        self.required().unwrap_or_else(|| self.usual_kind()) != Kind::Text
            && (fits(&self.cells.numbers) || fits(&self.cells.dates))
    }

    /// Takes a trimmed cell that is not null into account. Returns whether it is a number or a date.
    pub(super) fn observe(&mut self, line: u64, cell: &str, is_quoted: bool) -> bool {
        let values = self.cells.numbers.count + self.cells.dates.count;
        self.cells.count += 1;
        self.cells.has_unquoted |= !is_quoted;
        self.may_be_base64 = self.may_be_base64 && STANDARD.decode(cell).is_ok();
        if !matches!(self.requested, Some(Kind::Text | Kind::Base64)) {
            self.cells.add(line, cell, matches!(self.required(), Some(Kind::Date | Kind::Timestamp)));
        }
        let now = self.cells.numbers.count + self.cells.dates.count;
        if now + self.cells.booleans == 0 {
            self.leading_texts = self.cells.count - self.cells.all_placeholders;
        }
        now > values
    }

    /// Chooses the type and the notation. Fails only if a type is required and its notation is ambiguous.
    pub(super) fn decide(&mut self, locale: Locale) -> Result<(), InvalidFile> {
        let Evidence { has_unquoted, placeholders, unit, .. } = &self.cells;
        let is_quoted_text = locale.quotes_text && !has_unquoted && (!placeholders.is_empty() || unit.is_some());
        let mut kind = self.required().unwrap_or_else(|| if is_quoted_text { Kind::Text } else { self.usual_kind() });
        if kind == Kind::Text && self.required().is_none() && !is_quoted_text {
            (kind, self.kept_as_text) = self.time_or_chinese_date(locale);
        }
        let notation = match kind {
            Kind::Number if self.cells.numbers.count > 0 => self.decimal_separator(locale),
            Kind::Date | Kind::Timestamp if self.cells.dates.count > 0 => self.date_order(locale),
            _ => Ok(0),
        };
        match notation {
            Ok(notation) => self.notation = notation,
            Err(Objection { cell, cause, fix }) if self.required().is_some() => {
                return Err(self.invalid(&cell, &cause).fixed_by(fix));
            }
            Err(Objection { cell, cause, .. }) => {
                (kind, self.kept_as_text) =
                    (Kind::Text, Some(format!("{} in line {} {cause}", quoted(&cell.text), cell.line)));
            }
        }
        self.kind = Some(kind);
        Ok(())
    }

    /// The type of at least half of the cells.
    fn usual_kind(&self) -> Kind {
        let cells = &self.cells;
        if cells.is_usual(cells.numbers.count) && (!cells.has_identifier || cells.has_fraction.contains(&true)) {
            Kind::Number
        } else if cells.is_usual(cells.dates.count) {
            if cells.has_time { Kind::Timestamp } else { Kind::Date }
        } else if cells.booleans > 0 && cells.booleans + cells.common_placeholders == cells.count {
            Kind::Boolean
        } else {
            Kind::Text
        }
    }

    /// The type of a column that would otherwise be text, and why it stays text although most cells have such a type.
    fn time_or_chinese_date(&self, locale: Locale) -> (Kind, Option<String>) {
        let cells = &self.cells;
        let dated = if cells.has_time { Kind::Timestamp } else { Kind::Date };
        let all = [(Kind::Time, &cells.times, "a time of day"), (dated, &cells.chinese_dates, "a Chinese date")];
        let Some((kind, found, noun)) = all.into_iter().find(|(_, found, _)| cells.is_usual(found.count)) else {
            return (Kind::Text, None);
        };
        let cause = match &found.misfit {
            Some(cell) => format!("{} in line {} is not {noun}", quoted(&cell.text), cell.line),
            None if locale.is_import => return (kind, None),
            None => format!("only `ottla import` or {} converts it", Fix::Type(self.name.clone(), kind.name())),
        };
        (Kind::Text, Some(cause))
    }

    /// Whether the name is a time of day or a Chinese date, like the cells. Call `decide` first.
    pub(super) fn is_named_by_value(&self) -> bool {
        match self.kind {
            Some(Kind::Time) => date::time_of_day(&self.name).is_some(),
            Some(Kind::Date | Kind::Timestamp) => date::chinese(&self.name).is_some(),
            _ => false,
        }
    }

    fn decimal_separator(&self, locale: Locale) -> Result<usize, Objection> {
        let (cells, as_number) = (&self.cells, Fix::Type(self.name.clone(), "number"));
        let possible = self.notations(&cells.numbers, Kind::Number, locale.point, "--decimal-separator")?;
        if let Some(cell) = &cells.other_unit {
            return object(cell, "has another unit than earlier rows", Fix::SkipLine(cell.line));
        }
        let is_quantity = cells.unit.is_some() || possible.len() == 1 && cells.has_certain_fraction[possible[0]];
        let is_open = |doubt: Doubt| match doubt {
            Doubt::Percent => true,
            // Codes such as `008.45` are never negative.
            Doubt::LeadingZeros => cells.has_padded_integer || !(locale.is_import && cells.has_negative_fraction),
            _ => !is_quantity,
        };
        if let (Some((doubt, cell)), None) = (cells.doubts.iter().find(|(doubt, _)| is_open(*doubt)), self.requested) {
            return object(cell, format!("{}; {as_number} converts it", doubt.cause()), as_number);
        }
        let is_grouped =
            is_quantity || cells.numbers.ambiguous.is_some() && locale.point.or(locale.default_point) == Some(1);
        match (possible.as_slice(), &cells.numbers.ambiguous, &cells.numbers.failures[0]) {
            // IP addresses and article numbers look like integers with thousands separators.
            ([1], _, Some(cell)) if !cells.has_fraction[1] && !is_grouped && self.required().is_none() => {
                object(cell, format!("{}; {as_number} converts it", Doubt::Code.cause()), None)
            }
            ([1], _, Some(cell)) if locale.point.is_none() && locale.delimiter == b',' && !is_quantity => {
                object(cell, "can be a list or a number; --decimal-separator , converts it", Fix::DecimalSeparator(','))
            }
            ([_, _], Some(_), _) if let Some(point) = locale.default_point => Ok(point),
            ([_, _], Some(cell), _) => {
                let [a, b] = POINTS.map(|point| number::parse(&cell.text, point).map(|n| n.json).unwrap_or_default());
                let cause =
                    format!("is ambiguous; use --decimal-separator . for {a}, or --decimal-separator , for {b}");
                object(cell, cause, Fix::DecimalSeparator(if locale.delimiter == b';' { ',' } else { '.' }))
            }
            _ => Ok(possible[0]),
        }
    }

    fn date_order(&self, locale: Locale) -> Result<usize, Objection> {
        let cells = &self.cells;
        let mut possible = self.notations(&cells.dates, Kind::Date, locale.order, "--date-order")?;
        // No locale writes the month first with periods.
        let has_periods = cells
            .dates
            .ambiguous
            .as_ref()
            .is_some_and(|cell| cell.text.split(' ').next().is_some_and(|day| day.matches('.').count() == 2));
        let usual =
            locale.default_order.or((has_periods && (!cells.has_short_year || locale.delimiter == b';')).then_some(0));
        if let Some(order) = usual.filter(|order| cells.dates.ambiguous.is_some() && possible.contains(order)) {
            possible = vec![order];
        }
        let (cell, cause) = match (&cells.dates.ambiguous, &cells.unclear_century[possible[0]]) {
            (Some(cell), _) if possible.len() > 1 => (cell, "is ambiguous"),
            (_, Some(cell)) if locale.order.is_none() => (cell, "has no century"),
            _ => return Ok(possible[0]),
        };
        let choice = |order: Order| date::parse(&cell.text, order).map(|date| (order.name(), date.day));
        let mut choices: Vec<_> = possible.iter().filter_map(|index| choice(ORDERS[*index])).collect();
        // With the name of a month, two orders give the same date.
        choices.dedup_by(|a, b| a.1 == b.1 && cell.text.chars().take(6).any(char::is_alphabetic));
        let choices: Vec<_> = choices.iter().map(|(order, day)| format!("--date-order {order} for {day}")).collect();
        object(cell, format!("{cause}; use {}", choices.join(", ")), Fix::DateOrder(ORDERS[possible[0]].name()))
    }

    /// The notations that fit all cells and the user's choice: at least one.
    fn notations(
        &self,
        cells: &Notations,
        kind: Kind,
        chosen: Option<usize>,
        flag: &str,
    ) -> Result<Vec<usize>, Objection> {
        // If the type is required, the conversion reports each misfit.
        if let (Some(cell), None) = (&cells.misfit, self.required()) {
            return object(cell, format!("is not a {}", kind.name()), None);
        }
        let mut possible = cells.possible();
        possible.retain(|index| chosen.is_none_or(|chosen| chosen == *index));
        let (failure, other) = match chosen {
            Some(index) => (cells.failures[index].as_ref(), flag),
            None => (cells.failures.iter().flatten().max_by_key(|cell| cell.line), "the notation of earlier rows"),
        };
        match failure.filter(|_| possible.is_empty()) {
            Some(cell) => object(cell, format!("does not match {other}"), Fix::SkipLine(cell.line)),
            None => Ok(possible),
        }
    }

    /// Whether a trimmed cell is a text such as `n/a` among numbers, dates or booleans.
    pub(super) fn is_missing(&self, cell: &str) -> bool {
        !self.cells.placeholders.is_empty() && self.kind != Some(Kind::Text) && is_placeholder(cell)
    }

    /// The value of a cell that is not null. `default_zone` is appended to a timestamp without a zone.
    pub(super) fn convert<'c>(
        &self,
        line: u64,
        cell: &'c str,
        default_zone: &str,
        options: &Options,
    ) -> Result<Scalar<'c>, InvalidFile> {
        let (kind, trimmed) = (self.kind.unwrap_or(Kind::Text), trimmed(cell));
        let is_any = |words: [&str; 5]| words.iter().any(|word| word.eq_ignore_ascii_case(trimmed));
        let as_date = || date::parse(trimmed, ORDERS[self.notation]).or_else(|| date::chinese(trimmed));
        let value = match kind {
            Kind::Text => {
                let text = protected_text(cell).unwrap_or(if options.trim { trimmed } else { cell });
                Some(Scalar::Text(if options.unescape_formulas { without_guards(text).into() } else { text.into() }))
            }
            Kind::Base64 => {
                STANDARD.decode(trimmed).ok().map(|b| Scalar::Text(format!("0x{}", hex::encode(&b)).into()))
            }
            Kind::Number => number::parse(trimmed, POINTS[self.notation]).map(|number| Scalar::Number(number.json)),
            Kind::Boolean if is_any(["true", "yes", "t", "y", "1"]) => Some(Scalar::Bool(true)),
            Kind::Boolean => is_any(["false", "no", "f", "n", "0"]).then_some(Scalar::Bool(false)),
            Kind::Time => date::time_of_day(trimmed).map(|time| Scalar::Text(time.into())),
            Kind::Date => as_date()
                .filter(|date| date.zone.is_empty() && date.time.as_deref().is_none_or(|time| time == "00:00:00"))
                .map(|date| Scalar::Text(date.day)),
            Kind::Timestamp => as_date().map(|date| {
                let zone = if date.zone.is_empty() { default_zone } else { &date.zone };
                // A cell such as `2026-01-31T10:00:00` is already the result.
                if zone.is_empty()
                    && matches!(date.day, Cow::Borrowed(_))
                    && trimmed.len() == 19
                    && trimmed.as_bytes()[10] == b'T'
                {
                    return Scalar::Text(trimmed.into());
                }
                Scalar::Text([&date.day, "T", date.time.as_deref().unwrap_or("00:00:00"), zone].concat().into())
            }),
        };
        value.ok_or_else(|| {
            let cell = Example::new(line, trimmed);
            let null = argument(&cell.text.replace(char::is_control, " "));
            self.invalid(&cell, &format!("is not a {}; use --null {null} or --skip-line {line}", kind.name()))
        })
    }

    /// The type, and every choice that affects the values.
    pub(super) fn describe(&self, default_zone: &str, options: &Options) -> String {
        let (kind, cells) = (self.kind.unwrap_or(Kind::Text), &self.cells);
        let mut parts = vec![match kind {
            _ if self.is_empty() => return "empty".to_owned(),
            Kind::Number if cells.has_fraction[self.notation] => "decimal".to_owned(),
            Kind::Number => "integer".to_owned(),
            _ => kind.name().to_owned(),
        }];
        match kind {
            Kind::Number => {
                let matters = self.notation > 0 || cells.numbers.ambiguous.is_some();
                parts.extend(matters.then(|| format!("decimal separator {:?}", POINTS[self.notation])));
                parts.extend(cells.unit.map(|unit| format!("without the sign {unit}")));
                let are_days = cells.serial_dates == cells.numbers.count && is_name_of_date(&self.name);
                parts.extend(are_days.then(|| "possibly a spreadsheet's serial numbers for dates".to_owned()));
            }
            // Durations such as `3:45` look the same.
            Kind::Time if self.requested.is_none() => {
                parts.push(format!("starting with the hour; {} keeps durations", Fix::Type(self.name.clone(), "text")))
            }
            Kind::Date | Kind::Timestamp if cells.dates.count > 0 => {
                let matters = cells.dates.possible().len() < ORDERS.len() || cells.has_short_year;
                parts.extend(matters.then(|| format!("order {}", ORDERS[self.notation].name())));
                parts.extend(cells.has_short_year.then(|| "years from 1969 to 2068".to_owned()));
            }
            Kind::Text if let Some(cause) = &self.kept_as_text => parts.push(format!("because {cause}")),
            Kind::Text if self.may_be_base64 => {
                parts.push(format!("not decoded without {}", Fix::Type(self.name.clone(), "base64")))
            }
            Kind::Text if cells.has_identifier => parts.push("identifiers".to_owned()),
            Kind::Text if cells.numbers.count > 0 => {
                parts.push(format!("numeric in {} of {} rows", cells.numbers.count, cells.count))
            }
            _ => {}
        }
        if kind == Kind::Timestamp && cells.lacks_zone {
            parts.push(if default_zone.is_empty() { "no time zone" } else { "read as UTC" }.to_owned());
        }
        if kind != Kind::Text {
            parts.extend(cells.placeholders.iter().map(|text| format!("{text:?} is null")));
        } else if cells.has_guard && !options.unescape_formulas {
            parts.push("with apostrophes before formulas, which --unescape-formulas removes".to_owned());
        }
        parts.join(", ")
    }

    fn invalid(&self, cell: &Example, cause: &str) -> InvalidFile {
        InvalidFile::in_cell(cell.line, self.index, &self.name, format!("{} {cause}", quoted(&cell.text)))
    }
}

fn is_name_of_date(name: &str) -> bool {
    let endings = ["date", "datum", "day", "time", "timestamp", "created", "updated", "_at", " at", "_on", " on"];
    let name = name.to_lowercase();
    name.starts_with("date") || endings.iter().any(|ending| name.ends_with(ending))
}
