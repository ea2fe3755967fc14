//! [`Text`]: JSON that is measured before it takes much memory.
//!
//! Escapes make a string six times as long, and maps as keys of maps double their text with each level.

use std::fmt::Display;
use std::io::{self, Write as _};

use base64::display::Base64Display;
use base64::prelude::BASE64_STANDARD;

/// Bytes that a text may have without being measured first.
const SHORT: usize = 128 << 10;

/// JSON that is being written. Beyond its most bytes, it only has a length.
pub(crate) struct Text<'b> {
    bytes: &'b mut Vec<u8>,
    length: usize,
    most: usize,
    /// Backslashes before each quote and each backslash. JSON inside a string needs them.
    escapes: usize,
}

/// Appends what `write` writes. A long text is written a second time, after `allow` has seen its whole length.
///
/// # Errors
/// That of `allow`. Nothing is appended then.
pub(crate) fn append<E>(
    bytes: &mut Vec<u8>,
    allow: impl FnOnce(usize) -> Result<(), E>,
    write: impl Fn(&mut Text<'_>),
) -> Result<(), E> {
    let start = bytes.len();
    let mut text = Text { bytes, length: start, most: SHORT, escapes: 0 };
    write(&mut text);
    let length = text.length;
    if length > SHORT {
        bytes.truncate(start);
        allow(length)?;
        bytes.reserve_exact(length - start);
        write(&mut Text { bytes, length: start, most: length, escapes: 0 });
    }
    Ok(())
}

impl Text<'_> {
    /// Appends JSON.
    pub(crate) fn push(&mut self, json: &str) {
        self.push_bytes(json.as_bytes());
    }

    /// Appends JSON that is formatted.
    pub(crate) fn show(&mut self, json: impl Display) {
        // Writing to a text does not fail.
        let _ = write!(self, "{json}");
    }

    /// Appends a string with its quotes and escapes.
    pub(crate) fn string(&mut self, string: &str) {
        let _ = serde_json::to_writer(self, string);
    }

    /// Appends bytes as a string in Base64.
    pub(crate) fn base64(&mut self, bytes: &[u8]) {
        self.show(format_args!("\"{}\"", Base64Display::new(bytes, &BASE64_STANDARD)));
    }

    /// Appends items with commas, between two brackets.
    pub(crate) fn list<T>(
        &mut self,
        [open, close]: [&str; 2],
        items: impl IntoIterator<Item = T>,
        write: impl Fn(T, &mut Self),
    ) {
        self.push(open);
        for (index, item) in items.into_iter().enumerate() {
            if index > 0 {
                self.push(",");
            }
            write(item, self);
        }
        self.push(close);
    }

    /// Appends a string whose content is the JSON that `write` writes.
    pub(crate) fn quoted(&mut self, write: impl FnOnce(&mut Self)) {
        self.push("\"");
        let escapes = self.escapes;
        self.escapes = escapes.saturating_mul(2).saturating_add(1);
        write(self);
        self.escapes = escapes;
        self.push("\"");
    }

    fn push_bytes(&mut self, json: &[u8]) {
        if self.escapes == 0 {
            if self.has_place(json.len()) {
                self.bytes.extend_from_slice(json);
            }
            return;
        }
        for byte in json {
            let escapes = if matches!(byte, b'"' | b'\\') { self.escapes } else { 0 };
            if self.has_place(escapes.saturating_add(1)) {
                self.bytes.extend(std::iter::repeat_n(b'\\', escapes).chain([*byte]));
            }
        }
    }

    /// Counts further bytes. Returns whether they are kept.
    fn has_place(&mut self, bytes: usize) -> bool {
        self.length = self.length.saturating_add(bytes);
        self.length <= self.most
    }
}

impl io::Write for Text<'_> {
    fn write(&mut self, json: &[u8]) -> io::Result<usize> {
        self.push_bytes(json);
        Ok(json.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nested(text: &mut Text<'_>, levels: usize) {
        if levels == 0 { text.string("a\n") } else { text.quoted(|text| nested(text, levels - 1)) }
    }

    #[test]
    fn a_long_text_is_refused_before_it_exists() {
        let (long, mut bytes) = ("x".repeat(1 << 20), b"[".to_vec());
        assert_eq!(append(&mut bytes, Err, |text| (0..10).for_each(|_| text.string(&long))), Err((10 << 20) + 21));
        assert!(bytes == b"[" && bytes.capacity() <= SHORT);
        assert_eq!(append(&mut bytes, |_| Ok::<_, ()>(()), |text| text.string(&long)), Ok(()));
        assert!(bytes == format!("[\"{long}\"").as_bytes() && bytes.capacity() == bytes.len());
    }

    #[test]
    fn json_inside_strings_is_escaped_for_each_level() {
        let mut bytes = Vec::new();
        append(&mut bytes, Err, |text| nested(text, 2)).unwrap();
        let expected = (0..3).fold("a\n".to_owned(), |json, _| serde_json::to_string(&json).unwrap());
        assert_eq!(bytes, expected.as_bytes());
        assert_eq!(append(&mut bytes, Err, |text| nested(text, 200)), Err(usize::MAX));
    }
}
