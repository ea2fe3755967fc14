//! [`Scanner`]: validates a stream of JSON, and returns one value at a time.
//!
//! A value is copied without the white space between its tokens and is not otherwise changed, so numbers keep their
//! digits. Only the current value is in memory.

use std::borrow::Cow;
use std::io::BufRead;

use encoding_rs::Encoding;

use super::error::InvalidFile;
use super::options::quoted;
use super::record::too_long;
use super::rows::MAX_ROW_BYTES;
use super::source::{MALFORMED, Utf8Input};
use crate::tree::MAX_DEPTH;

/// Concatenated files can have one before any value.
pub(super) const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// Whether a text starts with an object or an array of objects, as no CSV file does.
pub(super) fn starts_with_object(text: &str) -> bool {
    let text = text.replace(char::is_whitespace, "");
    text.starts_with("{\"") || text.starts_with("[{")
}

/// The text of a JSON string.
pub(super) fn unquoted(json: &str) -> Cow<'_, str> {
    let text = &json[1..json.len() - 1];
    if text.contains('\\') { serde_json::from_str::<String>(json).map_or(text.into(), Cow::Owned) } else { text.into() }
}

/// The text of a record.
#[derive(Debug)]
pub(super) struct Value {
    /// The line on which it starts, from 1. It is 0 in a binary file.
    pub(super) line: u64,
    pub(super) json: String,
    /// The start, the colon and the end of each member, if the value is an object.
    pub(super) members: Vec<[usize; 3]>,
}

impl Value {
    /// The name and the value of each member, both as JSON.
    pub(super) fn members(&self) -> impl Iterator<Item = (&str, &str)> {
        self.members.iter().map(|&[start, colon, end]| (&self.json[start..colon], &self.json[colon + 1..end]))
    }
}

/// One pass over a file.
pub(super) struct Scanner {
    input: Utf8Input,
    encoding: &'static Encoding,
    buffer: Vec<u8>,
    /// The next byte in `buffer`, and its position in the file.
    at: usize,
    pub(super) line: u64,
    column: u64,
    /// Whether the file consists of arrays whose elements are returned.
    splits_arrays: bool,
    is_in_array: bool,
    /// The number of values at the top level that have started.
    pub(super) top_values: u64,
    /// The last byte of the previous value.
    previous: Option<u8>,
    /// The current value so far, with its first line.
    json: Vec<u8>,
    members: Vec<[usize; 3]>,
    first_line: u64,
    /// Whether the current value is validated without being copied.
    is_skipping: bool,
}

impl Scanner {
    pub(super) fn new(input: Box<dyn BufRead + Send>, encoding: &'static Encoding, splits_arrays: bool) -> Self {
        Self {
            input: Utf8Input::new(input, encoding),
            encoding,
            buffer: Vec::new(),
            at: 0,
            line: 1,
            column: 1,
            splits_arrays,
            is_in_array: false,
            top_values: 0,
            previous: None,
            json: Vec::new(),
            members: Vec::new(),
            first_line: 1,
            is_skipping: false,
        }
    }

    /// The next value, or `None` at the end of a valid file.
    pub(super) fn read(&mut self) -> Result<Option<Value>, InvalidFile> {
        let is_found = if self.splits_arrays { self.find_element()? } else { self.find_value()? };
        if is_found { self.read_value().map(Some) } else { Ok(None) }
    }

    /// The value that starts at the next token.
    pub(super) fn read_value(&mut self) -> Result<Value, InvalidFile> {
        self.skip_space()?;
        self.first_line = self.line;
        self.value(0)?;
        let json = str::from_utf8(&self.json).map_err(|error| self.invalid(&error.to_string()))?.to_owned();
        self.previous = self.json.pop();
        self.json.clear();
        let members = self.members.clone();
        self.members.clear();
        Ok(Value { line: self.first_line, json, members })
    }

    /// Validates the value that starts at the next token, whatever its size.
    pub(super) fn skip_value(&mut self) -> Result<(), InvalidFile> {
        self.is_skipping = true;
        self.value(0)?;
        (self.is_skipping, self.previous) = (false, Some(0));
        Ok(())
    }

    /// Advances to the next item of the object or array that ends with `end`; false after its end.
    pub(super) fn find_item(&mut self, end: u8, is_first: bool) -> Result<bool, InvalidFile> {
        match self.skip_space()? {
            Some(next) if next == end => self.previous = Some(end),
            _ if is_first => return Ok(true),
            Some(b',') => {}
            _ => return Err(self.unexpected(if end == b'}' { "',' or '}'" } else { "',' or ']'" })),
        }
        let is_end = self.buffer[self.at] == end;
        self.skip_byte();
        Ok(!is_end)
    }

    /// Reads the name of a member and its colon, and returns the name as JSON.
    pub(super) fn read_name(&mut self) -> Result<String, InvalidFile> {
        if self.skip_space()? != Some(b'"') {
            return Err(self.unexpected("a field name in double quotes"));
        }
        let name = self.read_value()?.json;
        if self.skip_space()? != Some(b':') {
            return Err(self.unexpected("':'"));
        }
        self.skip_byte();
        Ok(name)
    }

    /// Skips what can precede a value at the top level, and returns the next byte.
    pub(super) fn skip_separators(&mut self) -> Result<Option<u8>, InvalidFile> {
        while self.skip_space()?.is_some() && self.buffer[self.at..].starts_with(BYTE_ORDER_MARK) {
            self.at += BYTE_ORDER_MARK.len();
        }
        self.peek()
    }

    /// Advances to the next value at the top level; false at the end.
    pub(super) fn find_value(&mut self) -> Result<bool, InvalidFile> {
        let line = self.line;
        let Some(first) = self.skip_separators()? else { return Ok(false) };
        self.top_values += 1;
        // Only objects and arrays can share a line. Otherwise `2026-01-05` would be several numbers.
        let may_follow = |last: u8| matches!((last, first), (b'}' | b']', b'{' | b'['));
        match self.line > line || self.previous.is_none_or(may_follow) {
            true => Ok(true),
            false => Err(self.unexpected("the end of the line")),
        }
    }

    /// Advances to the next element of an array at the top level; false at the end.
    fn find_element(&mut self) -> Result<bool, InvalidFile> {
        loop {
            if self.is_in_array && self.find_item(b']', false)? {
                return Ok(true);
            }
            self.is_in_array = false;
            let Some(first) = self.skip_separators()? else { return Ok(false) };
            self.top_values += 1;
            if first != b'[' {
                return Err(self.unexpected("another array or the end of the file"));
            }
            self.skip_byte();
            self.is_in_array = true;
            if self.skip_space()? != Some(b']') {
                return Ok(true);
            }
        }
    }

    fn value(&mut self, depth: usize) -> Result<(), InvalidFile> {
        match self.skip_space()? {
            _ if depth == MAX_DEPTH => Err(self.invalid(&format!("a record can have at most {MAX_DEPTH} levels"))),
            Some(b'{') => self.items(b'}', depth),
            Some(b'[') => self.items(b']', depth),
            Some(b'"') => self.string(),
            Some(b'-' | b'0'..=b'9') => self.number(),
            _ => self.word(),
        }
    }

    /// An object or an array, which ends with `end`.
    fn items(&mut self, end: u8, depth: usize) -> Result<(), InvalidFile> {
        self.copy(1)?;
        if self.skip_space()? == Some(end) {
            return self.copy(1);
        }
        loop {
            match end {
                b'}' => self.member(depth)?,
                _ => self.value(depth + 1)?,
            }
            self.skip_space()?;
            if !self.copy_if(b",")? {
                return self.require(&[end], if end == b'}' { "',' or '}'" } else { "',' or ']'" });
            }
        }
    }

    fn member(&mut self, depth: usize) -> Result<(), InvalidFile> {
        if self.skip_space()? != Some(b'"') {
            return Err(self.unexpected("a field name in double quotes"));
        }
        let start = self.json.len();
        self.string()?;
        let colon = self.json.len();
        self.skip_space()?;
        self.require(b":", "':'")?;
        self.value(depth + 1)?;
        if depth == 0 && !self.is_skipping {
            self.members.push([start, colon, self.json.len()]);
        }
        Ok(())
    }

    fn string(&mut self) -> Result<(), InvalidFile> {
        self.copy(1)?;
        loop {
            self.copy_while(|byte| !matches!(byte, 0..=0x1f | b'"' | b'\\' | MALFORMED))?;
            if !self.copy_if(b"\\")? {
                return self.require(b"\"", "the closing quote");
            }
            if self.copy_if(b"u")? {
                for _ in 0..4 {
                    self.require(b"0123456789abcdefABCDEF", "a hexadecimal digit")?;
                }
            } else {
                self.require(b"\"\\/bfnrt", "an escape sequence after the backslash")?;
            }
        }
    }

    fn number(&mut self) -> Result<(), InvalidFile> {
        self.copy_if(b"-")?;
        if !self.copy_if(b"0")? {
            self.digits()?;
        }
        if self.copy_if(b".")? {
            self.digits()?;
        }
        if self.copy_if(b"eE")? {
            self.copy_if(b"+-")?;
            self.digits()?;
        }
        Ok(())
    }

    fn digits(&mut self) -> Result<(), InvalidFile> {
        if !self.peek()?.is_some_and(|byte| byte.is_ascii_digit()) {
            return Err(self.unexpected("a digit"));
        }
        self.copy_while(|byte| byte.is_ascii_digit())
    }

    fn word(&mut self) -> Result<(), InvalidFile> {
        let (start, column) = (self.json.len(), self.column);
        let is_skipping = std::mem::take(&mut self.is_skipping);
        self.copy_while(|byte| byte.is_ascii_alphabetic())?;
        self.is_skipping = is_skipping;
        let cause = match &self.json[start..] {
            b"true" | b"false" | b"null" => {
                self.json.truncate(if is_skipping { start } else { usize::MAX });
                return Ok(());
            }
            b"" => return Err(self.unexpected("a value")),
            word => format!("expected a value, but found {}", quoted(&String::from_utf8_lossy(word))),
        };
        self.column = column;
        Err(self.invalid(&cause))
    }

    #[inline]
    fn peek(&mut self) -> Result<Option<u8>, InvalidFile> {
        if self.at == self.buffer.len() {
            self.refill()?;
        }
        Ok(self.buffer.get(self.at).copied())
    }

    #[cold]
    fn refill(&mut self) -> Result<(), InvalidFile> {
        self.at = 0;
        self.buffer.clear();
        let line = self.line;
        self.input.append_to(&mut self.buffer).map_err(|error| InvalidFile::in_line(line, error))
    }

    pub(super) fn skip_byte(&mut self) {
        self.at += 1;
        self.column += 1;
    }

    /// Returns the next byte that is not white space.
    #[inline]
    pub(super) fn skip_space(&mut self) -> Result<Option<u8>, InvalidFile> {
        match self.buffer.get(self.at) {
            Some(&next) if next > b' ' => Ok(Some(next)),
            _ => self.skip_some_space(),
        }
    }

    fn skip_some_space(&mut self) -> Result<Option<u8>, InvalidFile> {
        let mut follows_cr = false;
        loop {
            let next = self.peek()?;
            match next {
                Some(b' ' | b'\t') => self.column += 1,
                Some(b'\n') if follows_cr => {}
                Some(b'\r' | b'\n') => (self.line, self.column) = (self.line + 1, 1),
                _ => return Ok(next),
            }
            follows_cr = next == Some(b'\r');
            self.at += 1;
        }
    }

    /// Moves bytes from the buffer to the value. Each counts as a column.
    #[inline(always)]
    fn copy(&mut self, length: usize) -> Result<(), InvalidFile> {
        if self.json.len() + length > MAX_ROW_BYTES {
            return Err(self.too_long());
        }
        if !self.is_skipping {
            self.json.extend_from_slice(&self.buffer[self.at..self.at + length]);
        }
        self.column += length as u64;
        self.at += length;
        Ok(())
    }

    #[cold]
    fn too_long(&self) -> InvalidFile {
        let cause = format!("{}; if it contains an array of records, select that with --records", too_long());
        InvalidFile::in_line(self.first_line, cause)
    }

    fn copy_while(&mut self, test: impl Fn(u8) -> bool + Copy) -> Result<(), InvalidFile> {
        while self.peek()?.is_some_and(test) {
            let bytes = self.buffer[self.at..].iter().take_while(|byte| test(**byte));
            // Bytes that continue a character have no column.
            let (length, continuations) =
                bytes.fold((0, 0), |(all, some), byte| (all + 1, some + u64::from(matches!(byte, 0x80..=0xbf))));
            self.copy(length)?;
            self.column -= continuations;
        }
        Ok(())
    }

    /// Copies the next byte if it is one of `allowed`.
    #[inline(always)]
    fn copy_if(&mut self, allowed: &[u8]) -> Result<bool, InvalidFile> {
        match self.peek()? {
            Some(byte) if allowed.contains(&byte) => self.copy(1).map(|()| true),
            _ => Ok(false),
        }
    }

    #[inline(always)]
    fn require(&mut self, allowed: &[u8], expected: &str) -> Result<(), InvalidFile> {
        if self.copy_if(allowed)? { Ok(()) } else { Err(self.unexpected(expected)) }
    }

    /// The error for the byte that `peek` has returned.
    fn unexpected(&self, expected: &str) -> InvalidFile {
        match &self.buffer[self.at..] {
            [] if self.json.is_empty() => {
                let open = if self.splits_arrays { "array" } else { "value" };
                InvalidFile::in_line(self.line, format!("the file ends before the {open} is closed"))
            }
            [] => InvalidFile::in_line(self.first_line, "the file ends within the record that starts here"),
            [MALFORMED, ..] => self.invalid(&Utf8Input::malformed(self.encoding)),
            rest => {
                let found = String::from_utf8_lossy(rest).chars().next().unwrap_or_default();
                self.invalid(&format!("expected {expected}, but found {found:?}"))
            }
        }
    }

    pub(super) fn invalid(&self, cause: &str) -> InvalidFile {
        let start = match self.first_line < self.line && !self.json.is_empty() {
            true => format!(" (the record starts in line {})", self.first_line),
            false => String::new(),
        };
        InvalidFile::new(format!("line {}, column {}: {cause}{start}", self.line, self.column))
    }
}
