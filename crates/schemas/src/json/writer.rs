//! Writes compact JSON from any type that provides a [`View`] of its values.

use std::borrow::Cow;
use std::fmt::{self, Write};

/// The outermost level of a value of type `V`, whose objects have names of type `N`.
#[derive(Debug)]
pub enum View<'v, N, V> {
    /// `null`.
    Null,
    /// `true` or `false`.
    Bool(bool),
    /// The text of a number.
    Number(Cow<'v, str>),
    /// A string.
    String(&'v str),
    /// An array.
    Array(&'v [V]),
    /// The members of an object, in order.
    Object(&'v [(N, V)]),
}

/// How control characters in strings are escaped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Escapes {
    /// Only those that JSON requires, with lowercase hexadecimal digits, as in `serde_json`.
    Standard,
    /// The same with uppercase hexadecimal digits, as in Jackson.
    Jackson,
    /// Also U+007F to U+009F, which terminals interpret as control codes.
    Terminal,
}

/// Writes a value without white space.
///
/// # Errors
/// When `out` fails.
pub fn write<N: AsRef<str>, V>(
    value: &V,
    view: fn(&V) -> View<'_, N, V>,
    escapes: Escapes,
    out: &mut impl Write,
) -> fmt::Result {
    match view(value) {
        View::Null => out.write_str("null"),
        View::Bool(value) => out.write_str(if value { "true" } else { "false" }),
        View::Number(text) => out.write_str(&text),
        View::String(text) => write_string(text, escapes, out),
        View::Array(elements) => {
            out.write_char('[')?;
            for (index, element) in elements.iter().enumerate() {
                out.write_str(if index == 0 { "" } else { "," })?;
                write(element, view, escapes, out)?;
            }
            out.write_char(']')
        }
        View::Object(members) => {
            out.write_char('{')?;
            for (index, (name, value)) in members.iter().enumerate() {
                out.write_str(if index == 0 { "" } else { "," })?;
                write_string(name.as_ref(), escapes, out)?;
                out.write_char(':')?;
                write(value, view, escapes, out)?;
            }
            out.write_char('}')
        }
    }
}

/// Writes a string with its quotes.
pub(crate) fn write_string(text: &str, escapes: Escapes, out: &mut impl Write) -> fmt::Result {
    let is_escaped =
        |c: char| matches!(c, '"' | '\\' | '\0'..='\x1f') || (escapes == Escapes::Terminal && c.is_control());
    out.write_char('"')?;
    let mut written = 0;
    for (at, c) in text.char_indices().filter(|(_, c)| is_escaped(*c)) {
        out.write_str(&text[written..at])?;
        written = at + c.len_utf8();
        match c {
            '"' | '\\' => write!(out, "\\{c}"),
            '\n' => out.write_str("\\n"),
            '\r' => out.write_str("\\r"),
            '\t' => out.write_str("\\t"),
            '\u{8}' => out.write_str("\\b"),
            '\u{c}' => out.write_str("\\f"),
            _ if escapes == Escapes::Jackson => write!(out, "\\u{:04X}", u32::from(c)),
            _ => write!(out, "\\u{:04x}", u32::from(c)),
        }?;
    }
    out.write_str(&text[written..])?;
    out.write_char('"')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn standard_escapes_are_those_of_serde_json() {
        let text: String = ('\0'..='\u{200}').chain(['\u{2028}', '\u{10000}']).collect();
        let mut out = String::new();
        write_string(&text, Escapes::Standard, &mut out).unwrap();
        assert_eq!(out, serde_json::to_string(&text).unwrap());
    }
}
