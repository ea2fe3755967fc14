//! Reads the text files of users: UTF-8 with an optional byte order mark, and with LF, CRLF or CR as line ends.
//!
//! [`read`] and [`decode`] take a whole file; [`Lines`] takes a stream.

use std::io::{self, BufRead, BufReader, Read};
use std::path::Path;

/// The error message for a file in UTF-16.
pub const UTF_16: &str = "the file is UTF-16: save it as UTF-8";
/// Maximum length of a line of a stream.
const MAX_LINE_BYTES: usize = 1 << 30;
/// Most lines of one of [`Lines::batches`].
const BATCH_LINES: usize = 512;

/// Whether a text begins like UTF-16: with its byte order mark, or with an ASCII character of two bytes.
#[must_use]
pub fn is_utf_16(bytes: &[u8]) -> bool {
    matches!(bytes, [0xff, 0xfe, ..] | [0xfe, 0xff, ..] | [0, ..] | [_, 0, ..])
}

/// Removes a leading UTF-8 byte order mark.
#[must_use]
pub fn without_mark(bytes: &[u8]) -> &[u8] {
    bytes.strip_prefix(b"\xef\xbb\xbf").unwrap_or(bytes)
}

/// Removes everything that Java or Rust trims from a value.
pub fn trimmed(value: &str) -> &str {
    value.trim_matches(|c: char| c.is_whitespace() || c.is_control())
}

/// Whether a line has only white space. Concatenated files can have a byte order mark on any line.
#[must_use]
pub fn is_blank(line: &[u8]) -> bool {
    without_mark(line).trim_ascii().is_empty()
}

/// Converts all line ends to LF.
pub(crate) fn with_line_feeds(text: &str) -> String {
    text.replace("\r\n", "\n").replace('\r', "\n")
}

/// Returns the text without a byte order mark. Line ends are unchanged.
///
/// # Errors
/// `InvalidData` if the text is not UTF-8.
pub fn utf_8(bytes: &[u8]) -> io::Result<&str> {
    if is_utf_16(bytes) {
        return Err(invalid(UTF_16));
    }
    std::str::from_utf8(without_mark(bytes)).map_err(|_| invalid("the file is not UTF-8"))
}

/// Returns the text without a byte order mark, and with LF as line ends.
///
/// # Errors
/// As [`utf_8`].
pub fn decode(bytes: &[u8]) -> io::Result<String> {
    utf_8(bytes).map(with_line_feeds)
}

/// Reads a file with `read`, usually `ottla_env::fs::read`, and decodes it.
///
/// # Errors
/// Those of `read`, and those of [`decode`] with the path.
pub fn read<P: AsRef<Path>>(path: P, read: impl FnOnce(P) -> io::Result<Vec<u8>>) -> io::Result<String> {
    let name = path.as_ref().display().to_string();
    decode(&read(path)?).map_err(|error| invalid(&format!("read {name}: {error}")))
}

fn invalid(cause: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, cause)
}

/// The lines of a stream, without line ends and without the byte order mark of the first. A line is returned as soon as
/// its end has arrived.
#[derive(Debug)]
pub struct Lines<R> {
    input: R,
    ends_at_cr: bool,
    /// The byte that ended the previous line.
    previous_end: Option<u8>,
}

impl<R: BufRead> Lines<R> {
    /// Lines that end with LF, CRLF or CR.
    pub fn new(input: R) -> Self {
        Self { input, ends_at_cr: true, previous_end: None }
    }

    /// Lines of arbitrary bytes, in which a CR without LF is data.
    pub fn of_bytes(input: R) -> Self {
        Self { ends_at_cr: false, ..Self::new(input) }
    }

    fn read(&mut self) -> io::Result<Option<Vec<u8>>> {
        let (mut line, mut end) = (Vec::new(), None);
        let mut follows_cr = self.previous_end == Some(b'\r');
        while end.is_none() {
            let buffer = match self.input.fill_buf() {
                Ok([]) => break,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                filled => filled?,
            };
            if std::mem::take(&mut follows_cr) && buffer.starts_with(b"\n") {
                self.input.consume(1);
                continue;
            }
            let at = line_end(buffer, self.ends_at_cr);
            let (part, rest) = buffer.split_at(at.unwrap_or(buffer.len()));
            if line.len() + part.len() > MAX_LINE_BYTES {
                return Err(invalid(&format!("a line is longer than {MAX_LINE_BYTES} bytes")));
            }
            line.extend_from_slice(part);
            end = rest.first().copied();
            let taken = part.len() + usize::from(end.is_some());
            self.input.consume(taken);
        }
        if end.is_some() && line.ends_with(b"\r") {
            line.pop();
        }
        if self.previous_end.replace(end.unwrap_or(b'\n')).is_none() {
            line = without_mark(&line).to_vec();
        }
        Ok((end.is_some() || !line.is_empty()).then_some(line))
    }
}

impl<R: Read> Lines<BufReader<R>> {
    /// The lines in groups that have arrived together: no line waits for the input of a later one. A group has one line
    /// of any length, and at most the content of the buffer after it.
    pub fn batches(mut self) -> impl Iterator<Item = io::Result<Vec<Vec<u8>>>> {
        std::iter::from_fn(move || {
            let mut batch = Vec::new();
            while batch.is_empty() || batch.len() < BATCH_LINES && self.has_buffered_line() {
                match self.next()? {
                    Ok(line) => batch.push(line),
                    Err(error) => return Some(Err(error)),
                }
            }
            Some(Ok(batch))
        })
    }

    fn has_buffered_line(&self) -> bool {
        let buffer = self.input.buffer();
        let rest = buffer.strip_prefix(b"\n").filter(|_| self.previous_end == Some(b'\r')).unwrap_or(buffer);
        line_end(rest, self.ends_at_cr).is_some()
    }
}

fn line_end(bytes: &[u8], ends_at_cr: bool) -> Option<usize> {
    memchr::memchr2(b'\n', if ends_at_cr { b'\r' } else { b'\n' }, bytes)
}

impl<R: BufRead> Iterator for Lines<R> {
    type Item = io::Result<Vec<u8>>;

    fn next(&mut self) -> Option<Self::Item> {
        self.read().transpose()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_and_streams_have_the_same_lines_however_they_are_saved() {
        let expected = ["é", "", " b"];
        for (mark, end) in ["", "\u{feff}"].into_iter().flat_map(|mark| ["\n", "\r\n", "\r"].map(|end| (mark, end))) {
            for (last, capacity) in [("", 1), (end, 1), (end, 2), (end, 99)] {
                let file = format!("{mark}{}{last}", expected.join(end));
                assert_eq!(decode(file.as_bytes()).unwrap().lines().collect::<Vec<_>>(), expected);
                let lines = Lines::new(io::BufReader::with_capacity(capacity, file.as_bytes()));
                assert_eq!(lines.map(Result::unwrap).collect::<Vec<_>>(), expected.map(str::as_bytes), "{file:?}");
            }
        }
        assert_eq!(Lines::new("\u{feff}".as_bytes()).count(), 0);
    }

    #[test]
    fn a_batch_has_the_lines_that_have_arrived() {
        let input = b"a\r\nb\r\n".chain(&b"c\r"[..]).chain(&b"\nd\n\ne"[..]).chain(&b"f"[..]);
        let batches = Vec::from_iter(Lines::new(BufReader::new(input)).batches().map(|b| b.unwrap().join(&b'|')));
        assert_eq!(batches, ["a|b", "c", "d|", "ef"].map(str::as_bytes));
        let empty_lines = Lines::new(BufReader::new(&[b'\n'; BATCH_LINES + 1][..]));
        assert_eq!(Vec::from_iter(empty_lines.batches().map(|batch| batch.unwrap().len())), [BATCH_LINES, 1]);
    }

    #[test]
    fn a_single_cr_is_data_in_lines_of_bytes() {
        let lines: Vec<_> = Lines::of_bytes(&b"a\rb\r\n\xff\r"[..]).map(Result::unwrap).collect();
        assert_eq!(lines, [&b"a\rb"[..], b"\xff\r"]);
    }

    #[test]
    fn other_encodings_are_refused_with_the_path() {
        let error = |bytes: &[u8]| read("f", |_| Ok(bytes.to_vec())).unwrap_err().to_string();
        assert_eq!(error(b"\xff\xfea\0"), "read f: the file is UTF-16: save it as UTF-8");
        assert_eq!(error(b"f\xfcr"), "read f: the file is not UTF-8");
    }
}
