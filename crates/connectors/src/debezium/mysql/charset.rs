//! [`Charset`]: how text is written in the binary log.

use std::collections::BTreeMap;
use std::sync::Arc;

use mysql_async::prelude::Queryable as _;
use mysql_async::{Conn, Row};

use super::catalog::text;
use super::error::CaptureError;
use super::server::Server;

/// Letters that are asked for at a time.
const AT_ONCE: usize = 4_000;
/// Stands between letters that are asked for together. All character sets have it at the same place.
const BETWEEN: char = '\n';
/// The first letter beyond 16 bits, and its code in GB 18030, which numbers these letters one after the other.
const FIRST_WIDE: (u32, [u8; 4]) = (0x1_0000, [0x90, 0x30, 0x81, 0x30]);

/// How text is written in the binary log.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) enum Charset {
    #[default]
    Utf8,
    /// Units of two bytes.
    Utf16 {
        is_little: bool,
    },
    Utf32,
    /// Codes of one to four bytes, by their number, with their letters. No code begins with another one.
    Codes(Arc<[(u32, char)]>),
}

impl Charset {
    pub(super) fn decode(&self, bytes: Vec<u8>) -> Option<String> {
        match self {
            Self::Utf8 => String::from_utf8(bytes).ok(),
            Self::Utf16 { is_little } => {
                let unit =
                    |pair: &[u8; 2]| if *is_little { u16::from_le_bytes(*pair) } else { u16::from_be_bytes(*pair) };
                let units: Vec<u16> = bytes.as_chunks().0.iter().map(unit).collect();
                String::from_utf16(&units).ok()
            }
            Self::Utf32 => bytes.as_chunks().0.iter().map(|unit| char::from_u32(u32::from_be_bytes(*unit))).collect(),
            Self::Codes(codes) => {
                let (mut text, mut rest) = (String::with_capacity(bytes.len()), bytes.as_slice());
                while !rest.is_empty() {
                    let (letter, len) = first(codes, rest)?;
                    text.push(letter);
                    rest = rest.get(len..)?;
                }
                Some(text)
            }
        }
    }
}

/// The first letter of a text, and the bytes that it takes.
fn first(codes: &[(u32, char)], text: &[u8]) -> Option<(char, usize)> {
    let mut code = 0;
    for (byte, len) in text.iter().zip(1..=4) {
        code = code << 8 | u32::from(*byte);
        if let Ok(place) = codes.binary_search_by_key(&code, |(code, _)| *code) {
            return Some((codes.get(place)?.1, len));
        }
    }
    let place = |[a, b, c, d]: [u8; 4]| {
        let digit = |byte: u8, first: u8| byte.checked_sub(first).map(u32::from);
        Some(((digit(a, 0x81)? * 10 + digit(b, 0x30)?) * 126 + digit(c, 0x81)?) * 10 + digit(d, 0x30)?)
    };
    let wide = place(*text.first_chunk()?)?.checked_sub(place(FIRST_WIDE.1)?)?;
    char::from_u32(FIRST_WIDE.0 + wide).map(|letter| (letter, 4))
}

/// The character sets that were needed.
#[derive(Debug, Default)]
pub(super) struct Charsets {
    known: BTreeMap<String, Charset>,
    /// The names of the character sets of collations.
    collations: BTreeMap<u16, String>,
}

impl Charsets {
    /// The character set with a name. The server tells the letters of most.
    pub(super) async fn get(&mut self, server: &Server, name: &str) -> Result<Charset, CaptureError> {
        if let Some(known) = self.known.get(name) {
            return Ok(known.clone());
        }
        let charset = match name {
            "utf8" | "utf8mb3" | "utf8mb4" | "ascii" | "binary" => Charset::Utf8,
            "ucs2" | "utf16" => Charset::Utf16 { is_little: false },
            "utf16le" => Charset::Utf16 { is_little: true },
            "utf32" => Charset::Utf32,
            _ => learn(&mut server.connect().await?, name).await?,
        };
        self.known.insert(name.to_owned(), charset.clone());
        Ok(charset)
    }

    /// The character set of a collation, which the log has as a number.
    pub(super) async fn of_collation(&mut self, server: &Server, collation: u16) -> Result<Charset, CaptureError> {
        let name = match self.collations.get(&collation) {
            Some(name) => name.clone(),
            None => {
                let mut connection = server.connect().await?;
                let sql =
                    |view| format!("SELECT character_set_name FROM information_schema.{view} WHERE id = {collation}");
                let mut name = ask(&mut connection, &sql("collations")).await?;
                if name.is_none() && server.is_mariadb {
                    // Only this view has the IDs of the UCA 14 collations.
                    name = ask(&mut connection, &sql("collation_character_set_applicability")).await?;
                }
                let name =
                    name.ok_or_else(|| CaptureError::data(format!("the server has no collation with ID {collation}")))?;
                self.collations.entry(collation).or_insert(name).clone()
            }
        };
        self.get(server, &name).await
    }
}

/// Asks the server for the letters of all codes, so that changes have the same text as a snapshot.
async fn learn(connection: &mut Conn, name: &str) -> Result<Charset, CaptureError> {
    let longest = "SELECT maxlen FROM information_schema.character_sets WHERE character_set_name = ?";
    let longest: Option<u32> = connection.exec_first(longest, (name,)).await?;
    let Some(longest) = longest.filter(|_| name.bytes().all(|letter| letter.is_ascii_alphanumeric())) else {
        return Err(CaptureError::data(format!("the server has no character set {name}")));
    };
    let mut letters = Vec::new();
    for codes in codes(longest).chunks(AT_ONCE) {
        // MySQL has no answer if one of the codes does not exist.
        let found = match ask(connection, &together(codes, name)).await? {
            Some(found) => found,
            None => ask(connection, &apart(codes, name)).await?.unwrap_or_default(),
        };
        let found: Vec<&str> = found.split(BETWEEN).collect();
        if found.len() != codes.len() {
            return Err(CaptureError::data(format!(
                "the server did not return the characters of character set {name}"
            )));
        }
        for (code, text) in codes.iter().zip(found) {
            let mut text = text.chars();
            // A code that does not exist is a question mark.
            if let (Some(letter), None) = (text.next(), text.next())
                && (letter != '?' || *code == u32::from('?'))
            {
                letters.push((*code, letter));
            }
        }
    }
    letters.push((u32::from(BETWEEN), BETWEEN));
    letters.sort_unstable();
    Ok(Charset::Codes(letters.into()))
}

async fn ask(connection: &mut Conn, sql: &str) -> Result<Option<String>, CaptureError> {
    let row: Option<Row> = connection.query_first(sql).await?;
    Ok(row.and_then(|row| text(&row, 0)))
}

fn hex(code: u32) -> String {
    let digits = format!("{code:x}");
    if digits.len() % 2 == 0 { digits } else { format!("0{digits}") }
}

/// Asks for the letters of codes, with a sign between them that is a part of no code.
fn together(codes: &[u32], name: &str) -> String {
    let digits: Vec<String> = codes.iter().map(|code| hex(*code)).collect();
    let digits = digits.join(&hex(BETWEEN.into()));
    format!("SELECT CONVERT(CONVERT(x'{digits}' USING {name}) USING utf8mb4)")
}

/// The same with one conversion for each code, which takes longer.
fn apart(codes: &[u32], name: &str) -> String {
    let letter = |code: &u32| format!("COALESCE(CONVERT(CONVERT(x'{}' USING {name}) USING utf8mb4), '?')", hex(*code));
    let letters: Vec<String> = codes.iter().map(letter).collect();
    format!("SELECT CONCAT_WS(x'{}', {})", hex(BETWEEN.into()), letters.join(", "))
}

/// The codes that a character set may have whose longest have so many bytes, but for that of [`BETWEEN`].
fn codes(longest: u32) -> Vec<u32> {
    let pairs = |first: std::ops::RangeInclusive<u32>, second: std::ops::RangeInclusive<u32>| {
        first.flat_map(move |first| second.clone().map(move |second| first << 8 | second))
    };
    let mut codes: Vec<u32> = (0..=0xff).filter(|code| *code != u32::from(BETWEEN)).collect();
    if longest >= 2 {
        codes.extend(pairs(0x81..=0xfe, 0x40..=0xfe));
    }
    if longest == 3 {
        codes.extend(pairs(0xa1..=0xfe, 0xa1..=0xfe).map(|pair| 0x8f << 16 | pair));
    }
    if longest == 4 {
        let last = pairs(0x81..=0xfe, 0x30..=0x39);
        codes.extend(pairs(0x81..=0x84, 0x30..=0x39).flat_map(|pair| last.clone().map(move |last| pair << 16 | last)));
    }
    codes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_read_in_its_character_set() {
        let latin = (0..=0xff_u8).map(|byte| (u32::from(byte), char::from(byte))).collect();
        assert_eq!(Charset::Codes(latin).decode(b"gr\xf6\xdfe".to_vec()).as_deref(), Some("größe"));
        assert_eq!(Charset::Utf16 { is_little: false }.decode(vec![4, 63, 0, 97]).as_deref(), Some("пa"));
        assert_eq!(Charset::Utf32.decode(vec![0, 1, 0xf9, 0x80]).as_deref(), Some("🦀"));
        assert_eq!(Charset::Utf8.decode(vec![0xff]), None);
    }

    #[test]
    fn codes_have_one_to_four_bytes() {
        let chinese = Charset::Codes([(0x61, 'a'), (0xb0a1, '啊'), (0x8135_f437, 'ḿ')].into());
        let text = b"a\xb0\xa1\x81\x35\xf4\x37\x94\x39\xda\x33a";
        assert_eq!(chinese.decode(text.to_vec()).as_deref(), Some("a啊ḿ💩a"));
        assert_eq!(chinese.decode(b"\xb0".to_vec()), None);
        let has = |longest, code: u32| codes(longest).contains(&code);
        assert!(has(2, 0xb0a1) && has(3, 0x8f_a2af) && has(4, 0x8135_f437) && !has(1, 0xb0a1));
    }
}
