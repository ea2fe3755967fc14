//! The format of Ottla's own text files: a line with the version, a line with the CRC-32C of the rest, and words.

use std::str::{FromStr, SplitAsciiWhitespace};

/// The content of a file with this body.
pub(crate) fn seal(version: &str, body: &str) -> String {
    format!("{version}\n{:08x}\n{body}", checksum(body))
}

/// Checks the version and the checksum, and returns the body.
pub(crate) fn body<'a>(text: &'a str, versions: &[&str]) -> Result<&'a str, String> {
    let mut lines = text.splitn(3, '\n');
    let [version, crc, body] = [(); 3].map(|()| lines.next().unwrap_or_default());
    if !versions.contains(&version) {
        return Err("unsupported version".to_owned());
    }
    if crc == format!("{:08x}", checksum(body)) { Ok(body) } else { Err("checksum mismatch".to_owned()) }
}

pub(crate) fn checksum(body: &str) -> u32 {
    crc_fast::crc32_iscsi(body.as_bytes())
}

/// Splits text into words.
pub(crate) struct Words<'a>(pub(crate) SplitAsciiWhitespace<'a>);

impl Words<'_> {
    pub(crate) fn next<T: FromStr>(&mut self) -> Option<T> {
        self.0.next()?.parse().ok()
    }

    /// Reads a count, then that many elements.
    pub(crate) fn list<T>(&mut self, read: impl Fn(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        let count: u32 = self.next()?;
        (0..count).map(|_| read(self)).collect()
    }
}
