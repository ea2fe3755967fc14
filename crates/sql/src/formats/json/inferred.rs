//! [`InferredObject`]: columns that are inferred from sample records. A value is read only if it has the inferred type.

use hashbrown::HashMap;
use ottla_env::diagnostic::Diagnostic;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

use super::compact::compact;
use super::locate::Target;
use super::read::{Elements, Members, parts, unquoted};
use super::spellings::FieldSpellings;
use crate::catalog::schema::is_system_column;
use crate::formats::{decimal, text};
use crate::functions::limit;
use crate::time::{checked_timestamp, iso_date, iso_micros, iso_timestamp};
use crate::types::{Field, SqlType};
use crate::value::Value;

/// Limits of the inferred type. A nested value beyond them is JSON text, and a top-level field has no column.
pub(super) const MAX_FIELDS: usize = 2_000;
const MAX_NESTED_FIELDS: usize = 10_000;
pub(super) const MAX_NAME_BYTES: usize = 1_000;
const MAX_DEPTH: usize = 16;
/// In plan version 1, numbers with a larger scale are treated as floating point, unless they have more digits
/// than a `DOUBLE` prints.
const MAX_FIXED_SCALE: u32 = 9;
const DOUBLE_DIGITS: u32 = 17;
const MIN_PRECISION: u32 = 38;
const MAX_PRECISION: u32 = 1_000;

/// What the sampled numbers are like. Only the views of plan version 1 have counts of digits.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
struct Digits {
    whole: u32,
    scale: u32,
    significant: u32,
    has_exponent: bool,
    exceeds_bigint: bool,
    /// False in the views of plan version 1, which keep the types of ksqlDB.
    is_standard: bool,
    /// Whether a value is `"NaN"` or an infinity.
    has_nan: bool,
}

/// Whether a string is a number, and if so, whether it is finite. `"007"` is not a number.
fn quoted_number(text: &str) -> Option<bool> {
    match text {
        "NaN" | "Infinity" | "-Infinity" => Some(false),
        _ => (text.starts_with(|first| matches!(first, '-' | '0'..='9')) && parts::<IgnoredAny>(text).is_ok())
            .then_some(true),
    }
}

impl Digits {
    #[inline]
    fn sql_type(&self) -> SqlType {
        let precision = self.whole.saturating_add(self.scale).max(MIN_PRECISION);
        if self.has_nan {
            SqlType::Double
        } else if !self.exceeds_bigint {
            SqlType::Bigint
        } else if self.is_standard {
            SqlType::Numeric
        } else if self.has_exponent
            || precision > MAX_PRECISION
            || (self.scale > MAX_FIXED_SCALE && self.significant <= DOUBLE_DIGITS)
        {
            SqlType::Double
        } else {
            SqlType::Decimal { precision, scale: self.scale }
        }
    }
}

/// What the sampled strings contain.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
struct Text {
    has_dates: bool,
    has_timestamps: bool,
    /// Whether a view of plan version 1 truncates timestamps to milliseconds.
    is_truncated: bool,
    has_others: bool,
    /// As in [`Digits`].
    is_standard: bool,
    has_offsets: bool,
    /// Whether a string is not a number.
    has_words: bool,
    has_nan: bool,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
enum Kind {
    /// The sample has only nulls.
    Unknown,
    Boolean,
    Number(Digits),
    Text(Text),
    Array(Box<Kind>),
    Object(InferredObject),
    /// Values of different types, which are read as text.
    Mixed,
    /// Numbers and other values. Only `*` reads them as text, because the order of text is not that of the numbers.
    Conflicting,
}

impl Kind {
    /// Widens the type to hold a valid JSON value. `nested` counts the nested fields of all columns.
    fn observe(&mut self, json: &str, depth: usize, nested: &mut usize) {
        let first = json.bytes().next().unwrap_or(b'n');
        if matches!(self, Self::Unknown) {
            *self = match first {
                b'n' => return,
                b't' | b'f' => Self::Boolean,
                b'"' => Self::Text(Text { is_standard: true, ..Text::default() }),
                b'[' => Self::Array(Box::new(Self::Unknown)),
                b'{' => Self::Object(InferredObject::default()),
                _ => Self::Number(Digits { is_standard: true, ..Digits::default() }),
            };
        }
        match (&mut *self, first) {
            (_, b'n') | (Self::Boolean, b't' | b'f') => {}
            (Self::Number(digits), b'-' | b'0'..=b'9') => digits.exceeds_bigint |= json.parse::<i64>().is_err(),
            (Self::Number(digits), b'"') if let Some(is_finite) = quoted_number(json.trim_matches('"')) => {
                digits.exceeds_bigint = true;
                digits.has_nan |= !is_finite;
            }
            (&mut Self::Text(Text { has_words: false, has_nan, .. }), b'-' | b'0'..=b'9') => {
                *self = Self::Number(Digits { exceeds_bigint: true, is_standard: true, has_nan, ..Digits::default() });
            }
            (Self::Text(kind), b'"') => {
                let text = unquoted(json).unwrap_or_default();
                kind.has_words = kind.has_words || quoted_number(&text).is_none();
                kind.has_nan |= !kind.has_words && quoted_number(&text) == Some(false);
                match iso_micros(&text) {
                    None => kind.has_others = true,
                    Some((_, offset)) => {
                        kind.has_dates = true;
                        kind.has_timestamps |= iso_date(&text).is_none();
                        kind.has_offsets |= offset.is_some();
                    }
                }
            }
            (Self::Array(kind), b'[') if depth < MAX_DEPTH => {
                for element in parts::<Elements<'_>>(json).map(|all| all.0).unwrap_or_default() {
                    kind.observe(element.get(), depth + 1, nested);
                }
            }
            (Self::Object(object), b'{') if depth < MAX_DEPTH => {
                if object.observe_at(json, depth + 1, nested) != Some(true) {
                    *self = Self::Mixed;
                }
            }
            (Self::Number(_) | Self::Conflicting, _) | (_, b'-' | b'0'..=b'9') => *self = Self::Conflicting,
            _ => *self = Self::Mixed,
        }
    }

    fn sql_type(&self) -> SqlType {
        match self {
            Self::Boolean => SqlType::Boolean,
            Self::Number(digits) => digits.sql_type(),
            Self::Unknown | Self::Text(Text { has_others: true, .. }) | Self::Mixed | Self::Conflicting => {
                SqlType::String
            }
            Self::Text(Text { has_offsets: true, .. }) => SqlType::TimestampTz,
            Self::Text(Text { has_timestamps: true, is_standard: true, .. }) => SqlType::TimestampMicros,
            Self::Text(Text { has_timestamps: true, .. }) => SqlType::Timestamp,
            Self::Text(_) => SqlType::Date,
            Self::Array(element) => SqlType::array(element.sql_type()),
            Self::Object(object) => SqlType::Struct(object.fields().into()),
        }
    }

    fn warnings(&self, warnings: &mut Vec<Diagnostic>) {
        match self {
            Self::Array(element) => element.warnings(warnings),
            Self::Object(object) => object.warnings(warnings),
            _ => {}
        }
    }

    /// Reads a valid JSON value; `None` if it does not have the type.
    fn read(&self, json: &str) -> Option<Value> {
        match (self, json.bytes().next()?) {
            (_, b'n') => Some(Value::Null),
            (Self::Boolean, first @ (b't' | b'f')) => Some(Value::Boolean(first == b't')),
            (Self::Number(digits), b'-' | b'0'..=b'9') => match digits.sql_type() {
                SqlType::Bigint => json.strip_suffix(".0").unwrap_or(json).parse().ok().map(Value::Bigint),
                SqlType::Decimal { precision, scale } => {
                    let value = Value::Decimal(decimal::parse(json, precision, scale).ok()?);
                    if precision > MIN_PRECISION { limit::made(value).ok() } else { Some(value) }
                }
                SqlType::Numeric => limit::made(Value::Decimal(decimal::numeric(json).ok()?)).ok(),
                _ => json.parse().ok().map(Value::Double),
            },
            (Self::Number(digits @ Digits { is_standard: true, .. }), b'"') => {
                let text = json.trim_matches('"');
                quoted_number(text).and_then(|_| text::parse(&digits.sql_type(), text).ok()?)
            }
            (Self::Text(Text { has_others: true, .. }) | Self::Unknown | Self::Mixed | Self::Conflicting, b'"') => {
                unquoted(json).ok().map(Value::string)
            }
            (Self::Text(Text { has_timestamps: true, is_standard: true, .. }), b'"') => {
                let (local, offset) = iso_micros(&unquoted(json).ok()?)?;
                checked_timestamp(Some(local - offset.unwrap_or(0))).ok()
            }
            (Self::Text(Text { has_timestamps: true, is_truncated, .. }), b'"') => {
                let (ms, is_exact) = iso_timestamp(&unquoted(json).ok()?)?;
                (is_exact || *is_truncated).then_some(Value::Timestamp(ms))
            }
            (Self::Text(_), b'"') => iso_date(&unquoted(json).ok()?).map(Value::Date),
            (Self::Mixed | Self::Conflicting, _) => Some(Value::string(compact(json))),
            (Self::Array(kind), b'[') => {
                let elements = parts::<Elements<'_>>(json).ok()?.0;
                elements.iter().map(|element| kind.read(element.get())).collect::<Option<_>>().map(Value::Array)
            }
            (Self::Object(object), b'{') => {
                limit::absent(object.members.len()).ok()?;
                let mut values = vec![Value::Null; object.members.len()];
                for (name, json) in parts::<Members<'_>>(json).ok()?.0 {
                    match object.target(&name) {
                        Target::Unused => {}
                        Target::Column { index, .. } => *values.get_mut(index)? = object.read(index, json.get())?,
                        Target::Unexpected => return None,
                    }
                }
                Some(Value::Struct(values.into()))
            }
            _ => None,
        }
    }
}

#[derive(Debug, Clone)]
struct Member {
    name: String,
    upper: String,
    kind: Kind,
    is_used: bool,
}

/// The fields of JSON objects, in order of appearance. A materialized view stores them with its plan.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(from = "Vec<(String, Kind)>", into = "Vec<(String, Kind)>")]
pub(crate) struct InferredObject {
    members: Vec<Member>,
    indexes: HashMap<String, usize>,
    /// The number of nested fields. Only the top-level object counts them.
    nested: usize,
    /// Whether the query names its fields, so that new ones do not matter.
    ignores_new: bool,
    /// Whether new fields do not matter even where the query uses a whole object.
    is_fixed: bool,
    /// Whether the query names its fields, and can therefore depend on their types.
    needs_types: bool,
}

impl From<Vec<(String, Kind)>> for InferredObject {
    fn from(stored: Vec<(String, Kind)>) -> Self {
        let member = |(name, kind): (String, Kind)| Member { upper: name.to_uppercase(), name, kind, is_used: true };
        let members = Vec::from_iter(stored.into_iter().map(member));
        let indexes = members.iter().enumerate().map(|(index, member)| (member.name.clone(), index)).collect();
        Self { members, indexes, ..Self::default() }
    }
}

impl From<InferredObject> for Vec<(String, Kind)> {
    fn from(object: InferredObject) -> Self {
        object.members.into_iter().map(|member| (member.name, member.kind)).collect()
    }
}

impl InferredObject {
    /// Adds a sample record. Returns whether it is a JSON object.
    pub(crate) fn observe(&mut self, text: &str) -> bool {
        let mut nested = self.nested;
        let outcome = self.observe_at(text.trim_start_matches('\u{feff}').trim_end_matches('\0'), 0, &mut nested);
        self.nested = nested;
        outcome.is_some()
    }

    /// Returns whether all members are within the limits; `None` if the text is not an object.
    fn observe_at(&mut self, json: &str, depth: usize, nested: &mut usize) -> Option<bool> {
        let mut is_complete = true;
        for (name, json) in parts::<Members<'_>>(json).ok()?.0 {
            let index = self.indexes.get(&*name).copied().unwrap_or(self.members.len());
            if index == self.members.len() {
                if index >= MAX_FIELDS || name.len() > MAX_NAME_BYTES || (depth > 0 && *nested >= MAX_NESTED_FIELDS) {
                    is_complete = false;
                    continue;
                }
                *nested += usize::from(depth > 0);
                self.indexes.insert(name.to_string(), index);
                self.members.push(Member {
                    upper: name.to_uppercase(),
                    name: name.into_owned(),
                    kind: Kind::Unknown,
                    is_used: true,
                });
            }
            self.members.get_mut(index)?.kind.observe(json.get(), depth, nested);
        }
        Some(is_complete)
    }

    /// The columns. Their names are in upper case, unless that would make them ambiguous.
    pub(crate) fn fields(&self) -> Vec<Field> {
        let field = |member: &Member| {
            let has_twin = self.members.iter().any(|other| other.upper == member.upper && other.name != member.name);
            let mut name =
                if has_twin || is_system_column(&member.upper) { &member.name } else { &member.upper }.clone();
            if is_system_column(&name) {
                name.push('_');
            }
            Field { name, sql_type: member.kind.sql_type() }
        };
        self.members.iter().map(field).collect()
    }

    /// Its size on the heap.
    pub(crate) fn bytes(&self) -> usize {
        let bytes = |Member { name, kind, .. }: &Member| {
            let mut kind = kind;
            while let Kind::Array(element) = kind {
                kind = element;
            }
            let nested = if let Kind::Object(object) = kind { object.bytes() } else { 0 };
            2 * size_of::<Member>() + 3 * name.len() + nested
        };
        self.members.iter().map(bytes).sum()
    }

    /// Notes how the records spell the fields of nested objects.
    pub(crate) fn add_spellings(&self, spellings: &mut FieldSpellings) {
        for member in &self.members {
            let mut kind = &member.kind;
            while let Kind::Array(element) = kind {
                kind = element;
            }
            if let Kind::Object(object) = kind {
                object.members.iter().for_each(|field| spellings.add(&field.upper, &field.name));
                object.add_spellings(spellings);
            }
        }
    }

    /// Ignores the fields that the sample lacked, at any depth.
    pub(crate) fn fix_fields(&mut self) {
        (self.is_fixed, self.ignores_new) = (true, true);
        for Member { kind, .. } in &mut self.members {
            let mut kind = kind;
            while let Kind::Array(element) = kind {
                kind = element;
            }
            if let Kind::Object(object) = kind {
                object.fix_fields();
            }
        }
    }

    /// Reads only `used`: some of the columns with some of their fields. With `is_whole`, a new field is an error.
    pub(crate) fn restrict(&mut self, used: &[Field], is_whole: bool) {
        (self.ignores_new, self.needs_types) = (!is_whole || self.is_fixed, !is_whole);
        for (field, member) in self.fields().into_iter().zip(&mut self.members) {
            let used = used.iter().find(|used| used.name == field.name).map(|used| &used.sql_type);
            member.is_used = used.is_some();
            if let (Kind::Object(object), Some(SqlType::Struct(inner))) = (&mut member.kind, used) {
                object.restrict(inner, used == Some(&field.sql_type));
            }
        }
    }

    /// Adds a warning for each used field whose values may not be read as the user expects.
    pub(crate) fn warnings(&self, warnings: &mut Vec<Diagnostic>) {
        for Member { name, upper, kind, .. } in self.members.iter().filter(|member| member.is_used) {
            kind.warnings(warnings);
            if let Some(twin) = self.members.iter().find(|other| other.upper == *upper && !other.is_used) {
                let message = format!("The query reads the field `{name}`, but not `{}`", twin.name);
                warnings.push(Diagnostic::warning("ambiguous_name", name, message));
            }
        }
    }

    pub(super) fn target(&self, name: &str) -> Target {
        match self.indexes.get(name).copied() {
            Some(index) if self.members.get(index).is_some_and(|member| member.is_used) => {
                Target::Column { index, is_exact: true }
            }
            Some(_) => Target::Unused,
            None => {
                let upper = name.to_uppercase();
                let is_used =
                    !self.ignores_new || self.members.iter().any(|member| member.is_used && member.upper == upper);
                if is_used { Target::Unexpected } else { Target::Unused }
            }
        }
    }

    /// Reads the value of a column; `None` if it does not have the inferred type.
    #[inline]
    pub(super) fn read(&self, index: usize, json: &str) -> Option<Value> {
        if self.refuses(index) && json.starts_with(|first| matches!(first, '-' | '0'..='9')) {
            return None;
        }
        self.members.get(index)?.kind.read(json)
    }

    /// Whether the numbers in a column are errors, because it also has other values.
    #[inline]
    pub(super) fn refuses(&self, index: usize) -> bool {
        self.needs_types && self.members.get(index).is_some_and(|member| matches!(member.kind, Kind::Conflicting))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn type_of(values: &[&str]) -> String {
        let mut object = InferredObject::default();
        assert!(values.iter().all(|value| object.observe(&format!("{{\"a\":{value}}}"))));
        assert!(values.iter().all(|value| object.read(0, value).is_some()), "{values:?}");
        object.fields()[0].sql_type.to_string()
    }

    #[test]
    fn a_type_holds_all_sampled_values() {
        for (values, expected) in [
            (["1", "null"], "BIGINT"),
            (["1", "-0.25"], "NUMERIC"),
            (["1", "true"], "STRING"),
            (["\"2026-12-01 10:00\"", "\"2026-12-01\""], "TIMESTAMP"),
            (["[]", "[{\"b\":true}]"], "ARRAY<STRUCT<`B` BOOLEAN>>"),
        ] {
            assert_eq!(type_of(&values), expected);
        }
    }

    #[test]
    fn values_beyond_the_limits_are_text() {
        let object = |count: usize, value: &str| {
            format!("{{{}}}", Vec::from_iter((0..count).map(|n| format!("\"m{n}\":{value}"))).join(","))
        };
        assert_eq!(type_of(&[&object(MAX_FIELDS + 1, "0")]), "STRING");
        assert_eq!(type_of(&[&object(MAX_NESTED_FIELDS / 100 + 1, &object(100, "0"))]), "STRING");
        assert_eq!(type_of(&[&format!("{}{}", "[".repeat(99), "]".repeat(99))]).matches("ARRAY").count(), MAX_DEPTH);
    }
}
