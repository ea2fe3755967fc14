//! [`Signature`]: the parameters and the result of a function, read from its words.

use std::collections::BTreeMap;
use std::fmt;

use crate::time::Span;
use crate::types::SqlType;

/// What the variables of a signature stand for in a call.
pub type Variables = BTreeMap<char, SqlType>;

/// An argument of a call, as far as it decides about the signature.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Argument {
    /// An expression of a type.
    Typed(SqlType),
    /// `NULL`, which fits every parameter.
    Null,
    /// A unit of time.
    Unit,
    /// A lambda with so many parameters.
    Lambda(usize),
}

/// As in an error.
impl fmt::Display for Argument {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Typed(sql_type) => sql_type.fmt(f),
            Self::Null => f.write_str("null"),
            Self::Unit => f.write_str("INTERVALUNIT"),
            Self::Lambda(_) => f.write_str("LAMBDA"),
        }
    }
}

/// The type of a parameter or of a result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Pattern {
    /// A type without parts, or the interval of standard SQL. `TIMESTAMP` stands for all timestamps.
    Simple(SqlType),
    /// A decimal with any digits.
    Decimal,
    /// Any type.
    Any,
    /// A unit of time.
    Unit,
    /// A type that is the same wherever the letter stands.
    Variable(char),
    /// An array.
    Array(Box<Pattern>),
    /// A map.
    Map(Box<Pattern>, Box<Pattern>),
    /// A struct; without fields, any struct.
    Struct(Vec<(String, Pattern)>),
    /// A lambda: parameters and result.
    Lambda(Vec<Pattern>, Box<Pattern>),
}

/// As the signature has it.
impl fmt::Display for Pattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Simple(SqlType::Struct(_)) => f.write_str("interval"),
            Self::Simple(sql_type) => sql_type.fmt(f),
            Self::Decimal => f.write_str("DECIMAL"),
            Self::Any => f.write_str("ANY"),
            Self::Unit => f.write_str("INTERVALUNIT"),
            Self::Variable(name) => write!(f, "{name}"),
            Self::Array(element) => write!(f, "ARRAY<{element}>"),
            Self::Map(key, value) => write!(f, "MAP<{key}, {value}>"),
            Self::Struct(fields) if fields.is_empty() => f.write_str("STRUCT"),
            Self::Struct(fields) => {
                let fields: Vec<String> = fields.iter().map(|(name, field)| format!("{name} {field}")).collect();
                write!(f, "STRUCT<{}>", fields.join(", "))
            }
            Self::Lambda(parameters, result) => {
                let parameters: Vec<String> = parameters.iter().map(ToString::to_string).collect();
                write!(f, "LAMBDA ({}) => {result}", parameters.join(", "))
            }
        }
    }
}

impl Pattern {
    /// Whether its type depends on the call.
    #[must_use]
    pub fn has_variables(&self) -> bool {
        match self {
            Self::Variable(_) => true,
            Self::Array(element) => element.has_variables(),
            Self::Map(key, value) => key.has_variables() || value.has_variables(),
            Self::Struct(fields) => fields.iter().any(|(_, field)| field.has_variables()),
            Self::Lambda(parameters, result) => parameters.iter().any(Self::has_variables) || result.has_variables(),
            Self::Simple(_) | Self::Decimal | Self::Any | Self::Unit => false,
        }
    }

    /// Whether a type is exactly of this form. What variables stand for is noted.
    pub fn bind(&self, actual: &SqlType, variables: &mut Variables) -> bool {
        match (self, actual) {
            (Self::Variable(name), _) => variables.entry(*name).or_insert_with(|| actual.clone()) == actual,
            (Self::Array(element), SqlType::Array(actual)) => element.bind(actual, variables),
            (Self::Map(key, value), SqlType::Map(actual_key, actual_value)) => {
                key.bind(actual_key, variables) && value.bind(actual_value, variables)
            }
            _ => self.takes(actual, false),
        }
    }

    /// Whether a value of a type can be given, if need be after an implicit conversion.
    #[must_use]
    pub fn takes(&self, actual: &SqlType, with_conversion: bool) -> bool {
        match (self, actual) {
            (Self::Any | Self::Variable(_), _) | (Self::Decimal, SqlType::Decimal { .. } | SqlType::Numeric) => true,
            (Self::Simple(SqlType::Timestamp), _) if actual.is_timestamp() => true,
            (Self::Decimal, SqlType::Integer | SqlType::Bigint) => with_conversion,
            (Self::Simple(wanted), _) => wanted == actual || with_conversion && converts(actual, wanted),
            (Self::Array(element), SqlType::Array(actual)) => element.takes(actual, with_conversion),
            (Self::Map(key, value), SqlType::Map(actual_key, actual_value)) => {
                key.takes(actual_key, with_conversion) && value.takes(actual_value, with_conversion)
            }
            (Self::Struct(fields), SqlType::Struct(actual)) => {
                let takes = |(name, field): &(String, Self)| {
                    actual.iter().any(|actual| actual.name == *name && field.takes(&actual.sql_type, false))
                };
                fields.is_empty() || fields.len() == actual.len() && fields.iter().all(takes)
            }
            _ => false,
        }
    }

    /// The type to which an argument is converted. It is the argument's own where that fits.
    #[must_use]
    pub fn converted(&self, actual: &SqlType) -> SqlType {
        match (self, actual) {
            (Self::Simple(SqlType::Timestamp), _) if actual.is_timestamp() => actual.clone(),
            (Self::Simple(wanted), _) => wanted.clone(),
            (Self::Decimal, _) => decimal_of(actual).unwrap_or_else(|| actual.clone()),
            (Self::Array(element), SqlType::Array(actual)) => SqlType::array(element.converted(actual)),
            (Self::Map(key, value), SqlType::Map(actual_key, actual_value)) => {
                SqlType::map(key.converted(actual_key), value.converted(actual_value))
            }
            _ => actual.clone(),
        }
    }

    /// The type that it stands for, once the variables are known. A decimal without digits has none.
    #[must_use]
    pub fn resolve(&self, variables: &Variables) -> Option<SqlType> {
        Some(match self {
            Self::Simple(sql_type) => sql_type.clone(),
            Self::Variable(name) => variables.get(name)?.clone(),
            Self::Array(element) => SqlType::array(element.resolve(variables)?),
            Self::Map(key, value) => SqlType::map(key.resolve(variables)?, value.resolve(variables)?),
            Self::Struct(fields) => {
                let fields: Option<Vec<_>> =
                    fields.iter().map(|(name, field)| Some((name.as_str(), field.resolve(variables)?))).collect();
                SqlType::structure(fields?)
            }
            Self::Decimal | Self::Any | Self::Unit | Self::Lambda(..) => return None,
        })
    }
}

/// The decimal that holds every number of a type without a point.
#[must_use]
pub(crate) fn decimal_of(sql_type: &SqlType) -> Option<SqlType> {
    match sql_type {
        SqlType::Integer => Some(SqlType::Decimal { precision: 10, scale: 0 }),
        SqlType::Bigint => Some(SqlType::Decimal { precision: 19, scale: 0 }),
        SqlType::Decimal { .. } => Some(sql_type.clone()),
        _ => None,
    }
}

/// Whether ksqlDB converts a type to another without `CAST`.
fn converts(from: &SqlType, to: &SqlType) -> bool {
    match from {
        SqlType::Integer => matches!(to, SqlType::Bigint | SqlType::Double),
        SqlType::Bigint | SqlType::Decimal { .. } | SqlType::Numeric => matches!(to, SqlType::Double),
        SqlType::String => matches!(to, SqlType::Time | SqlType::Date | SqlType::Timestamp | SqlType::Bytes),
        _ => false,
    }
}

/// Parameters and result of a function.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Signature {
    /// Parameters.
    pub parameters: Vec<Pattern>,
    /// The parameter that may stand any number of times, or not at all.
    pub repeated: Option<usize>,
    /// Result.
    pub result: Pattern,
}

impl Signature {
    /// Which parameter an argument of so many is for.
    #[must_use]
    pub fn parameter(&self, index: usize, arguments: usize) -> Option<&Pattern> {
        let Some(repeated) = self.repeated else {
            return self.parameters.get(index).filter(|_| arguments == self.parameters.len());
        };
        let after = self.parameters.len() - repeated - 1;
        let end = arguments.checked_sub(after).filter(|end| *end >= repeated)?;
        self.parameters.get(if index < repeated {
            index
        } else if index < end {
            repeated
        } else {
            index - end + repeated + 1
        })
    }

    /// What the variables stand for, if a call can have these arguments. The results of lambdas are not known yet.
    #[must_use]
    pub fn accept(&self, arguments: &[Argument], with_conversion: bool) -> Option<Variables> {
        let least = self.parameters.len() - usize::from(self.repeated.is_some());
        if arguments.len() < least || self.repeated.is_none() && arguments.len() > least {
            return None;
        }
        let mut variables = Variables::new();
        let fits = arguments.iter().enumerate().all(|(index, argument)| {
            let Some(parameter) = self.parameter(index, arguments.len()) else { return false };
            match argument {
                Argument::Null => !matches!(parameter, Pattern::Lambda(..) | Pattern::Unit),
                Argument::Unit => *parameter == Pattern::Unit,
                Argument::Lambda(count) => {
                    matches!(parameter, Pattern::Lambda(parameters, _) if parameters.len() == *count)
                }
                Argument::Typed(actual) if parameter.has_variables() => parameter.bind(actual, &mut variables),
                Argument::Typed(actual) => parameter.takes(actual, with_conversion),
            }
        });
        fits.then_some(variables)
    }

    /// How well it describes a call: of two signatures that accept it, the greater one is meant.
    pub(super) fn precision(&self) -> impl Ord + use<> {
        let is_vague = |parameter: &&Pattern| parameter.has_variables() || **parameter == Pattern::Any;
        let vague = self.parameters.iter().filter(is_vague).count();
        (self.repeated.is_none(), self.parameters.len(), std::cmp::Reverse(vague), self.repeated)
    }
}

/// The parameters, as an error lists them.
impl fmt::Display for Signature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, parameter) in self.parameters.iter().enumerate() {
            let comma = if index == 0 { "" } else { ", " };
            let dots = if self.repeated == Some(index) { "..." } else { "" };
            write!(f, "{comma}{parameter}{dots}")?;
        }
        Ok(())
    }
}

/// A signature that cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("The signature \"{signature}\" cannot be read at \"{rest}\"")]
pub struct SignatureError {
    signature: String,
    rest: String,
}

impl std::str::FromStr for Signature {
    type Err = SignatureError;

    fn from_str(text: &str) -> Result<Self, SignatureError> {
        let mut reader = Reader { rest: text.trim_start() };
        reader.signature().ok_or_else(|| SignatureError { signature: text.to_owned(), rest: reader.rest.to_owned() })
    }
}

/// Reads from the front of a text.
struct Reader<'a> {
    rest: &'a str,
}

impl<'a> Reader<'a> {
    fn signature(&mut self) -> Option<Signature> {
        let (mut parameters, mut repeated) = (Vec::new(), None);
        while !self.skip("->") {
            if !parameters.is_empty() && !self.skip(",") {
                return None;
            }
            parameters.push(self.pattern()?);
            if self.skip("...") && repeated.replace(parameters.len() - 1).is_some() {
                return None;
            }
        }
        let result = self.pattern()?;
        self.rest.is_empty().then_some(Signature { parameters, repeated, result })
    }

    /// Takes a symbol, if it is next.
    fn skip(&mut self, symbol: &str) -> bool {
        let rest = self.rest.strip_prefix(symbol);
        self.rest = rest.map_or(self.rest, str::trim_start);
        rest.is_some()
    }

    fn word(&mut self) -> Option<&'a str> {
        let end = self.rest.find(|c: char| !c.is_ascii_alphanumeric() && c != '_').unwrap_or(self.rest.len());
        let (word, rest) = self.rest.split_at(end);
        self.rest = rest.trim_start();
        (!word.is_empty()).then_some(word)
    }

    fn pattern(&mut self) -> Option<Pattern> {
        if self.skip("(") {
            let mut parameters = vec![self.pattern()?];
            while self.skip(",") {
                parameters.push(self.pattern()?);
            }
            let has_arrow = self.skip(")") && self.skip("=>");
            return if has_arrow { Some(Pattern::Lambda(parameters, Box::new(self.pattern()?))) } else { None };
        }
        let word = self.word()?;
        Some(match word {
            "BOOLEAN" => Pattern::Simple(SqlType::Boolean),
            "INTEGER" => Pattern::Simple(SqlType::Integer),
            "BIGINT" => Pattern::Simple(SqlType::Bigint),
            "DOUBLE" => Pattern::Simple(SqlType::Double),
            "STRING" => Pattern::Simple(SqlType::String),
            "BYTES" => Pattern::Simple(SqlType::Bytes),
            "TIME" => Pattern::Simple(SqlType::Time),
            "DATE" => Pattern::Simple(SqlType::Date),
            "TIMESTAMP" => Pattern::Simple(SqlType::Timestamp),
            "TIMESTAMPTZ" => Pattern::Simple(SqlType::TimestampTz),
            "NUMERIC" => Pattern::Simple(SqlType::Numeric),
            "INTERVAL" => Pattern::Simple(Span::sql_type()),
            "DECIMAL" => Pattern::Decimal,
            "ANY" => Pattern::Any,
            "INTERVALUNIT" => Pattern::Unit,
            "ARRAY" => Pattern::Array(Box::new(self.parts(Self::pattern)?.pop()?)),
            "MAP" => {
                let [key, value]: [Pattern; 2] = self.parts(Self::pattern)?.try_into().ok()?;
                Pattern::Map(Box::new(key), Box::new(value))
            }
            "STRUCT" if self.rest.starts_with('<') => {
                Pattern::Struct(self.parts(|reader| Some((reader.word()?.to_owned(), reader.pattern()?)))?)
            }
            "STRUCT" => Pattern::Struct(Vec::new()),
            _ => {
                let mut letters = word.chars();
                let letter = letters.next().filter(char::is_ascii_uppercase)?;
                letters.next().is_none().then_some(Pattern::Variable(letter))?
            }
        })
    }

    /// What stands between `<` and `>`.
    fn parts<T>(&mut self, part: impl Fn(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        if !self.skip("<") {
            return None;
        }
        let mut parts = vec![part(self)?];
        while self.skip(",") {
            parts.push(part(self)?);
        }
        self.skip(">").then_some(parts)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn signature(text: &str) -> Signature {
        text.parse().unwrap()
    }

    fn typed(types: &[SqlType]) -> Vec<Argument> {
        types.iter().cloned().map(Argument::Typed).collect()
    }

    #[test]
    fn signatures_print_as_they_were_written() {
        for (text, parameters, result) in [
            ("-> DOUBLE", "", "DOUBLE"),
            ("STRING, STRING... -> STRING", "STRING, STRING...", "STRING"),
            ("ARRAY<T>, (T) => R -> ARRAY<R>", "ARRAY<T>, LAMBDA (T) => R", "ARRAY<R>"),
            ("MAP<K, V>,(K,V)=>BOOLEAN->MAP<K,V>", "MAP<K, V>, LAMBDA (K, V) => BOOLEAN", "MAP<K, V>"),
            ("MAP<STRING, V> -> ARRAY<STRUCT<K STRING, V V>>", "MAP<STRING, V>", "ARRAY<STRUCT<K STRING, V V>>"),
            ("T, ANY..., INTEGER -> ARRAY<STRUCT>", "T, ANY..., INTEGER", "ARRAY<STRUCT>"),
        ] {
            let signature = signature(text);
            assert_eq!((signature.to_string().as_str(), signature.result.to_string().as_str()), (parameters, result));
        }
    }

    #[test]
    fn what_is_no_signature_is_refused() {
        for text in
            ["", "STRING", "STRING STRING -> STRING", "MAP<STRING> -> STRING", "ARRAY<T -> T", "-> TT", "t -> T"]
        {
            assert!(text.parse::<Signature>().is_err(), "{text}");
        }
    }

    #[test]
    fn a_parameter_repeats_at_every_place() {
        let signature = signature("BIGINT, STRING..., INTEGER -> STRING");
        let names = |count: usize| -> Vec<String> {
            (0..count).filter_map(|index| signature.parameter(index, count)).map(ToString::to_string).collect()
        };
        assert_eq!(names(2), ["BIGINT", "INTEGER"]);
        assert_eq!(names(4), ["BIGINT", "STRING", "STRING", "INTEGER"]);
        assert_eq!(signature.parameter(0, 1), None);
        assert!(signature.accept(&typed(&[SqlType::Bigint]), true).is_none());
        assert!(signature.accept(&typed(&[SqlType::Bigint, SqlType::String, SqlType::Integer]), false).is_some());
    }

    #[test]
    fn a_variable_is_one_type() {
        let contains = signature("ARRAY<T>, T -> BOOLEAN");
        let array = SqlType::array(SqlType::Integer);
        let found = contains.accept(&typed(&[array.clone(), SqlType::Integer]), false);
        assert_eq!(found, Some(Variables::from([('T', SqlType::Integer)])));
        assert_eq!(contains.accept(&typed(&[array, SqlType::Bigint]), true), None);
    }

    #[test]
    fn numbers_widen_and_texts_become_times() {
        let decimal = SqlType::Decimal { precision: 4, scale: 2 };
        for (parameter, argument, fits) in [
            ("BIGINT", SqlType::Integer, true),
            ("INTEGER", SqlType::Bigint, false),
            ("DECIMAL", SqlType::Bigint, true),
            ("DECIMAL", SqlType::Double, false),
            ("DOUBLE", decimal.clone(), true),
            ("TIMESTAMP", SqlType::String, true),
            ("BYTES", SqlType::String, true),
            ("STRING", SqlType::Integer, false),
            ("ARRAY<DOUBLE>", SqlType::array(SqlType::Integer), true),
        ] {
            let signature = signature(&format!("{parameter} -> STRING"));
            let argument = typed(&[argument]);
            assert_eq!(signature.accept(&argument, true).is_some(), fits, "{parameter} {argument:?}");
            assert_eq!(signature.accept(&argument, false), None);
        }
        assert_eq!(Pattern::Decimal.converted(&SqlType::Integer), SqlType::Decimal { precision: 10, scale: 0 });
        assert_eq!(Pattern::Decimal.converted(&decimal), decimal);
    }
}
