//! [`Lines`]: bytes divided into lines. Pure.

use ottla_connect_api::DataError;

/// The longest line. A task fails at a longer one, because it must hold a line whole.
pub(super) const MAX_LINE_BYTES: usize = 64 << 20;

/// Bytes that were read and not yet returned as lines. `\n`, `\r\n` and `\r` end a line.
#[derive(Debug, Default)]
pub(super) struct Lines {
    bytes: Vec<u8>,
    /// The bytes before this are known to have no end of a line.
    searched: usize,
}

impl Lines {
    /// Appends what was read next.
    ///
    /// # Errors
    /// When a line is longer than [`MAX_LINE_BYTES`].
    pub(super) fn push(&mut self, bytes: &[u8]) -> Result<(), DataError> {
        if self.bytes.len() + bytes.len() > MAX_LINE_BYTES {
            return Err(DataError::new(format!("a line is longer than {MAX_LINE_BYTES} bytes")));
        }
        self.bytes.extend_from_slice(bytes);
        Ok(())
    }

    /// Bytes that are not returned.
    pub(super) fn pending(&self) -> usize {
        self.bytes.len()
    }

    /// Removes up to `most` lines that have ended. Each comes with its length in bytes, its end included.
    /// A line that is not valid UTF-8 has no text.
    pub(super) fn take(&mut self, most: usize) -> Vec<(Option<String>, usize)> {
        let mut lines = Vec::new();
        let mut start = 0;
        while lines.len() < most {
            let Some((line, len)) = first_line(self.bytes.get(start..).unwrap_or_default(), self.searched) else {
                // A `\r` at the end may be the first half of an end.
                self.searched = (self.bytes.len() - start).saturating_sub(1);
                break;
            };
            lines.push((str::from_utf8(line).ok().map(str::to_owned), len));
            start += len;
            self.searched = 0;
        }
        self.bytes.drain(..start);
        lines
    }
}

/// The first line, and its length with its end. Looks for the end from `from` on.
fn first_line(bytes: &[u8], from: usize) -> Option<(&[u8], usize)> {
    let end = from + memchr::memchr2(b'\n', b'\r', bytes.get(from..)?)?;
    let len = match (bytes.get(end)?, bytes.get(end + 1)) {
        (b'\n', _) => end + 1,
        (_, Some(b'\n')) => end + 2,
        (_, Some(_)) => end + 1,
        (_, None) => return None,
    };
    Some((bytes.get(..end)?, len))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_ends_as_in_any_system_and_an_open_one_waits() {
        let cases: [(&[&str], &[&str]); 6] = [
            (&["a\nb\n", "c"], &["a", "b"]),
            (&["a\r\nb\r", "\nc\n"], &["a", "b", "c"]),
            (&["a\rb\r"], &["a"]),
            (&["\n\r\n"], &["", ""]),
            (&["long", "er", " line\n"], &["longer line"]),
            (&[""], &[]),
        ];
        for (chunks, expected) in cases {
            let (mut lines, mut found, mut len) = (Lines::default(), Vec::new(), 0);
            for chunk in chunks {
                lines.push(chunk.as_bytes()).unwrap();
                for (line, bytes) in lines.take(usize::MAX) {
                    found.push(line.unwrap());
                    len += bytes;
                }
            }
            assert_eq!(found, expected);
            assert_eq!(len + lines.pending(), chunks.concat().len());
        }
    }

    #[test]
    fn at_most_the_wanted_number_of_lines_is_taken() {
        let mut lines = Lines::default();
        lines.push(b"a\nb\nc\n").unwrap();
        assert_eq!(lines.take(2), [(Some("a".to_owned()), 2), (Some("b".to_owned()), 2)]);
        assert_eq!(lines.take(2), [(Some("c".to_owned()), 2)]);
    }

    #[test]
    fn a_line_without_an_end_does_not_fill_the_memory() {
        let mut lines = Lines::default();
        let chunk = vec![b'a'; MAX_LINE_BYTES / 4];
        (0..4).for_each(|_| lines.push(&chunk).unwrap());
        assert!(lines.push(b"a").is_err());
    }
}
