//! `DELIMITED`: the values of a row between delimiters, as Apache Commons CSV reads and writes them.

use std::fmt::Write as _;
use std::iter::Peekable;
use std::str::Chars;

use super::{FormatError, text};
use crate::types::{Field, SqlType};
use crate::value::Value;

const QUOTE: char = '"';
/// Room for a number in a new line.
const USUAL_DIGITS: usize = 14;

/// The format `DELIMITED`.
#[derive(Debug)]
pub(super) struct Delimited {
    delimiter: char,
    columns: Vec<Field>,
    /// Whether fields are read by [`parse_standard`].
    pub(super) is_standard: bool,
}

impl Delimited {
    pub(super) fn new(delimiter: char, columns: &[Field]) -> Result<Self, FormatError> {
        let has_parts =
            |sql_type: &SqlType| matches!(sql_type, SqlType::Array(_) | SqlType::Map(..) | SqlType::Struct(_));
        match columns.iter().find(|column| has_parts(&column.sql_type)) {
            None => Ok(Self { delimiter, columns: columns.to_vec(), is_standard: false }),
            Some(Field { name, sql_type }) => Err(FormatError::Columns(format!(
                "DELIMITED cannot store the {} column `{name}`",
                sql_type.base_name()
            ))),
        }
    }

    pub(super) fn serialize(&self, row: &[Value]) -> Result<Vec<u8>, FormatError> {
        let size = |value: &Value| if let Value::String(text) = value { text.len() } else { USUAL_DIGITS };
        let mut line = String::with_capacity(row.iter().map(size).sum::<usize>() + row.len().saturating_sub(1));
        for (place, (column, value)) in self.columns.iter().zip(row).enumerate() {
            if place > 0 {
                line.push(self.delimiter);
            }
            if !text::fits(&column.sql_type, value) {
                let Field { name, sql_type } = column;
                return Err(FormatError::Serialize(format!(
                    "Cannot encode a DELIMITED record: the value of `{name}` is not of type {sql_type}"
                )));
            }
            match value {
                Value::String(text) => self.push(&mut line, text, place == 0),
                // Digits need no quotes. Writing to a string does not fail.
                Value::Bigint(number) | Value::Timestamp(number) if self.has_plain_digits(*number) => {
                    let _ = write!(line, "{number}");
                }
                other => {
                    if let Some(text) = text::write(&column.sql_type, other) {
                        self.push(&mut line, &text, place == 0);
                    }
                }
            }
        }
        Ok(line.into_bytes())
    }

    /// Whether a number stands without quotes at any place.
    fn has_plain_digits(&self, number: i64) -> bool {
        number >= 0 && !self.delimiter.is_ascii_digit()
    }

    /// Appends a text, in quotes where Apache Commons CSV has them.
    fn push(&self, line: &mut String, text: &str, is_first: bool) {
        let needs_quotes = match text.chars().next() {
            None => is_first,
            Some(first) => {
                (is_first && !first.is_ascii_alphanumeric())
                    || first <= '#'
                    || text.ends_with(|last| last <= ' ')
                    || has_marks(text.as_bytes())
                    || text.contains(self.delimiter)
            }
        };
        if !needs_quotes {
            line.push_str(text);
            return;
        }
        line.push(QUOTE);
        for letter in text.chars() {
            line.push(letter);
            if letter == QUOTE {
                line.push(QUOTE);
            }
        }
        line.push(QUOTE);
    }

    pub(super) fn deserialize(&self, topic: &str, bytes: &[u8]) -> Result<Vec<Value>, FormatError> {
        let bytes = bytes.strip_prefix(b"\xef\xbb\xbf").filter(|_| self.is_standard).unwrap_or(bytes);
        if let Some(row) = self.plain_row(bytes) {
            return Ok(row);
        }
        let failed = |cause: String| FormatError::Deserialize(format!("Cannot decode a DELIMITED record: {cause}"));
        let line = String::from_utf8_lossy(bytes);
        let fields = self.fields(&line).map_err(failed)?;
        if fields.len() != self.columns.len() {
            let has_other =
                line.contains(|letter: char| letter != self.delimiter && matches!(letter, ',' | ';' | '\t' | '|'));
            let hint = if has_other { ". Check VALUE_DELIMITER" } else { "" };
            return Err(failed(format!(
                "A record of topic {topic} needs {} fields, but has {}{hint}",
                self.columns.len(),
                fields.len()
            )));
        }
        let value = |(column, field): (&Field, &String)| {
            self.value(&column.sql_type, field).map_err(|cause| failed(format!("{cause}, column: `{}`", column.name)))
        };
        self.columns.iter().zip(&fields).map(value).collect()
    }

    fn value(&self, sql_type: &SqlType, field: &str) -> Result<Value, String> {
        if self.is_standard && *sql_type != SqlType::String {
            parse_standard(sql_type, field.trim_ascii())
        } else {
            parse(sql_type, field)
        }
    }

    /// The row of a line without quotes and line breaks, as most are. `None` for another line, and for one that is no
    /// row.
    fn plain_row(&self, bytes: &[u8]) -> Option<Vec<Value>> {
        let line = std::str::from_utf8(bytes).ok().filter(|line| !line.is_empty() && !has_marks(bytes))?;
        let (mut fields, mut row) = (line.split(self.delimiter), Vec::with_capacity(self.columns.len()));
        for column in &self.columns {
            row.push(self.value(&column.sql_type, fields.next()?).ok()?);
        }
        fields.next().is_none().then_some(row)
    }

    /// The texts of the only line that is not blank. They are at most one more than there are columns. ksqlDB forgets
    /// further lines; here they are an error.
    fn fields(&self, text: &str) -> Result<Vec<String>, String> {
        let mut letters = text.trim_start_matches(['\r', '\n']).chars().peekable();
        if letters.peek().is_none() {
            return Err("The record is empty".to_owned());
        }
        let mut fields = Vec::with_capacity(self.columns.len());
        loop {
            let (field, goes_on) = if letters.next_if_eq(&QUOTE).is_some() {
                self.quoted(&mut letters)?
            } else {
                self.plain(&mut letters)
            };
            fields.push(field);
            if !goes_on && !letters.all(char::is_whitespace) {
                return Err("The record contains more than one line".to_owned());
            }
            if !goes_on || fields.len() > self.columns.len() {
                return Ok(fields);
            }
        }
    }

    /// A field up to the delimiter or the end of the line, and whether another one follows.
    fn plain(&self, letters: &mut Peekable<Chars<'_>>) -> (String, bool) {
        let mut field = String::new();
        for letter in letters {
            match letter {
                _ if letter == self.delimiter => return (field, true),
                '\r' | '\n' => break,
                _ => field.push(letter),
            }
        }
        (field, false)
    }

    /// The same for a field in quotes, which are doubled inside it.
    fn quoted(&self, letters: &mut Peekable<Chars<'_>>) -> Result<(String, bool), String> {
        let mut field = String::new();
        loop {
            match letters.next() {
                None => return Err("A quoted field has no closing quote".to_owned()),
                Some(QUOTE) if letters.next_if_eq(&QUOTE).is_none() => break,
                Some(letter) => field.push(letter),
            }
        }
        loop {
            match letters.next() {
                Some(letter) if letter == self.delimiter => return Ok((field, true)),
                None | Some('\r' | '\n') => return Ok((field, false)),
                Some(letter) if letter.is_whitespace() => {}
                Some(_) => return Err("A closing quote must be followed by the delimiter".to_owned()),
            }
        }
    }
}

/// Whether a text has quotes or line breaks. It looks at all bytes, because a loop without an exit takes many at a
/// time.
fn has_marks(text: &[u8]) -> bool {
    text.iter().fold(false, |found, byte| found | matches!(byte, b'"' | b'\r' | b'\n'))
}

/// As [`parse`], with ISO 8601 times and integers such as `7.0`. An unknown boolean is an error instead of false.
fn parse_standard(sql_type: &SqlType, field: &str) -> Result<Value, String> {
    let is_any = |words: [&str; 5]| words.iter().any(|word| field.eq_ignore_ascii_case(word));
    match sql_type {
        SqlType::Boolean if is_any(["true", "t", "yes", "y", "1"]) => Ok(Value::Boolean(true)),
        SqlType::Boolean if is_any(["false", "f", "no", "n", "0"]) => Ok(Value::Boolean(false)),
        SqlType::Boolean if !field.is_empty() => Err("The string is not a valid BOOLEAN".to_owned()),
        SqlType::Integer | SqlType::Bigint => {
            // Three zeros could follow a thousands separator.
            let whole = field.strip_suffix(".0").or_else(|| field.strip_suffix(".00"));
            parse(sql_type, whole.filter(|whole| !whole.is_empty()).unwrap_or(field))
        }
        _ => text::iso(sql_type, field).map_or_else(|| parse(sql_type, field), Ok),
    }
}

fn parse(sql_type: &SqlType, field: &str) -> Result<Value, String> {
    if field.is_empty() {
        return Ok(Value::Null);
    }
    if *sql_type == SqlType::Boolean {
        return Ok(Value::Boolean(field.eq_ignore_ascii_case("true")));
    }
    text::parse(sql_type, field)?.ok_or_else(|| format!("The string is not a valid {sql_type}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn delimited(delimiter: char, types: &[SqlType]) -> Delimited {
        let column = |sql_type: &SqlType| Field { name: "C".to_owned(), sql_type: sql_type.clone() };
        Delimited::new(delimiter, &types.iter().map(column).collect::<Vec<_>>()).unwrap()
    }

    /// What a line becomes after it was read and written.
    fn again(format: &Delimited, line: &str) -> Result<String, String> {
        let row = format.deserialize("t", line.as_bytes()).map_err(|error| error.to_string())?;
        Ok(String::from_utf8(format.serialize(&row).unwrap()).unwrap())
    }

    #[test]
    fn a_first_value_has_quotes_unless_it_begins_with_a_letter_or_digit() {
        let format = delimited(',', &[SqlType::Decimal { precision: 30, scale: 14 }]);
        for (line, written) in [
            (".75", "0.75000000000000"),
            ("-4096.75", "\"-4096.75000000000000\""),
            ("\"-4096.75\"", "\"-4096.75000000000000\""),
            ("0", "0.00000000000000"),
        ] {
            assert_eq!(again(&format, line).as_deref(), Ok(written));
        }
    }

    #[test]
    fn rows_are_read_and_written_as_by_commons_csv() {
        let format = delimited('|', &[SqlType::Bigint, SqlType::String, SqlType::Boolean, SqlType::Double]);
        for (line, written) in [
            ("1|a,b|TRUE|1", "1|a,b|true|1.0"),
            ("\r\n\n1|\"a|b\"|no|1e10", "1|\"a|b\"|false|1.0E10"),
            ("|\"say \"\"hi\"\"\" ||\r\n \n", "|\"say \"\"hi\"\"\"||"),
            ("1|#a||", "1|\"#a\"||"),
            ("1|a ||", "1|\"a \"||"),
            ("1|a\"b||", "1|\"a\"\"b\"||"),
        ] {
            assert_eq!(again(&format, line).as_deref(), Ok(written), "{line}");
        }
        for line in ["", "\n", "1|a", "1|a|b|1|2", "x|a|b|1", "1|\"a|b|1", "1|\"a\"b|c|1"] {
            assert!(again(&format, line).is_err(), "{line}");
        }
        for line in ["1|a||\n2|b||", "1|a||\"1\"\r\nx", "12,5|a||", "2026-12-22 14:10:33|a||", "1|a||12,5"] {
            assert!(again(&format, line).is_err(), "{line}");
        }
    }

    #[test]
    fn only_new_queries_read_the_spellings_of_spreadsheets() {
        let mut format = delimited(',', &[SqlType::Integer, SqlType::Boolean, SqlType::Date]);
        assert_eq!(again(&format, "7,yes,1").as_deref(), Ok("7,false,1"));
        assert!(again(&format, "7,true,1970-01-02").is_err());
        format.is_standard = true;
        assert_eq!(again(&format, "\u{feff}7.0, yes, 1970-01-02\r").as_deref(), Ok("7,true,1"));
        for (line, cause) in [("7,WAHR,1", "BOOLEAN"), ("7.000,1,1", "INTEGER"), ("7;1;1", "VALUE_DELIMITER")] {
            assert!(again(&format, line).unwrap_err().contains(cause), "{line}");
        }
    }

    #[test]
    fn times_are_numbers_and_bytes_are_in_base64() {
        let format = delimited('\t', &[SqlType::Time, SqlType::Date, SqlType::Timestamp, SqlType::Bytes]);
        assert_eq!(again(&format, "86400000\t-1\t-5\teWVz").as_deref(), Ok("86400000\t-1\t-5\teWVz"));
        assert!(again(&format, "86400001\t1\t5\teWVz").unwrap_err().contains("A TIME counts milliseconds"));
        assert!(again(&format, "1\t1\t5\t?").unwrap_err().contains("Base64"));
    }
}
