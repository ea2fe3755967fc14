//! The JSON of schema texts: a reader that allows comments, and a writer whose numbers and escapes are Java's.

use ottla_protocol::java;

use crate::json::Json;
use crate::json::node::{Node, last_of_each_key};
use crate::json::reader::{self, Build, COMMENTS, Cause, SyntaxError};
use crate::json::writer::{self, Escapes, View};

/// Reads a text. An error says what is wrong and where.
pub(super) fn parse(text: &str) -> Result<Json, String> {
    reader::parse::<Json, COMMENTS>(text).map_err(|SyntaxError { cause, at }| {
        let (before, rest) = text.split_at_checked(at).unwrap_or((text, ""));
        let cause = match cause {
            _ if rest.starts_with("/*") => "unterminated comment",
            Cause::Value => "expected a JSON value",
            Cause::OpeningQuote | Cause::ClosingQuote => "expected a string",
            Cause::InvalidString => "a string has an invalid character",
            Cause::Colon => "expected ':'",
            Cause::CommaOr(b']') => "expected ']'",
            Cause::CommaOr(_) => "expected '}'",
            Cause::End => "unexpected content after the schema",
            Cause::TooDeep => "JSON is nested too deeply",
        };
        let line = before.matches('\n').count() + 1;
        let column = before.rsplit('\n').next().unwrap_or_default().chars().count() + 1;
        format!("{cause} at line {line}, column {column}")
    })
}

#[doc(hidden)]
impl Build<'_> for Json {
    type Name = String;

    fn from_scalar(scalar: Node<'_>) -> Option<Self> {
        match scalar {
            Node::Number(text) => serde_json::from_str(text).ok().map(Self::Number),
            Node::String(text) => Some(Self::String(text.into_owned())),
            other => Some(other.to_json()),
        }
    }

    fn from_elements(elements: Vec<Self>) -> Self {
        Self::Array(elements)
    }

    fn from_members(members: Vec<(String, Self)>) -> Self {
        Self::Object(last_of_each_key(members))
    }
}

/// Writes compact JSON.
pub(super) fn write(value: &Json, out: &mut String) {
    _ = writer::write(value, view, Escapes::Jackson, out);
}

/// Writes a string with its quotes.
pub(super) fn write_string(text: &str, out: &mut String) {
    _ = writer::write_string(text, Escapes::Jackson, out);
}

/// A number with a fraction or an exponent has the form of Java's `Double.toString`.
fn view(value: &Json) -> View<'_, String, Json> {
    match value {
        Json::Null => View::Null,
        Json::Bool(value) => View::Bool(*value),
        Json::Number(number) => {
            let double = number.as_f64().filter(|_| number.is_f64());
            View::Number(double.map_or_else(|| number.to_string(), java::double).into())
        }
        Json::String(text) => View::String(text),
        Json::Array(elements) => View::Array(elements),
        Json::Object(members) => View::Object(members),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rewritten(text: &str) -> Result<String, String> {
        let mut out = String::new();
        write(&parse(text)?, &mut out);
        Ok(out)
    }

    #[test]
    fn numbers_and_escapes_are_written_as_java_writes_them() {
        for (text, expected) in [
            (
                "[0.0001, 1e7, 9999999.0, 1e-3, 123456789.125, -0.0]",
                "[1.0E-4,1.0E7,9999999.0,0.001,1.23456789125E8,-0.0]",
            ),
            ("[1.10, 1e3, 1E300, 5000000000, -7]", "[1.1,1000.0,1.0E300,5000000000,-7]"),
            (r#""\u0001\u001b\u007f\/é\"\\\n\t\b\f\r""#, "\"\\u0001\\u001B\u{7f}/é\\\"\\\\\\n\\t\\b\\f\\r\""),
            (r#"{"a":1,"b":[],"a":{}}"#, r#"{"a":{},"b":[]}"#),
            ("/* c */ [ // d\n true, /**/ false,null ] // e", "[true,false,null]"),
        ] {
            assert_eq!(rewritten(text).as_deref(), Ok(expected), "{text}");
        }
    }

    #[test]
    fn an_error_says_where_it_is() {
        for (text, expected) in [
            ("", "expected a JSON value at line 1, column 1"),
            ("{\n \"é\" 1}", "expected ':' at line 2, column 6"),
            ("{\"a\":1,}", "expected a string at line 1, column 8"),
            ("[1 2]", "expected ']' at line 1, column 4"),
            ("[1] x", "unexpected content after the schema at line 1, column 5"),
            ("\"a", "expected a string at line 1, column 1"),
            ("/* ", "unterminated comment at line 1, column 1"),
            ("string", "expected a JSON value at line 1, column 1"),
            ("[1e999]", "expected a JSON value at line 1, column 2"),
        ] {
            assert_eq!(rewritten(text), Err(expected.to_owned()), "{text}");
        }
        assert!(rewritten(&"[".repeat(1_000_000)).is_err_and(|cause| cause.starts_with("JSON is nested too deeply")));
    }
}
