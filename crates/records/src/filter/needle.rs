//! [`Needle`]: finds text in bytes.

use memchr::{memchr, memchr2};

/// Bytes from the most frequent ones in text to the less frequent ones, without capital letters. All others are rare.
const FREQUENT: &[u8] = b" e0t1a\"o,i2ns:r.5h4l368d79u-cm_fpgwyb{}vk[]/";
/// Positions that are compared in one step, with SIMD instructions.
const BLOCK: usize = 32;

/// Text or bytes to find. Letters match in both cases.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Needle {
    /// The text in lower case.
    bytes: Vec<u8>,
    /// The places of the two rarest bytes.
    rarest: (usize, usize),
    /// The text with all letters in lower case, if it has letters with a case outside ASCII.
    folded: Option<String>,
}

/// Unlike `str::to_lowercase`, maps a letter in the same way wherever it stands in a word.
fn folded(text: &str) -> String {
    text.chars().flat_map(char::to_uppercase).flat_map(char::to_lowercase).collect()
}

/// The bit in which lower and upper case differ; 0 for bytes that are not letters.
fn case_bit(byte: u8) -> u8 {
    if byte.is_ascii_lowercase() { 0x20 } else { 0 }
}

impl Needle {
    pub(crate) fn new(bytes: &[u8]) -> Self {
        let bytes = bytes.to_ascii_lowercase();
        let rank = |byte: &u8| FREQUENT.iter().position(|known| known == byte).unwrap_or(FREQUENT.len());
        let mut places: Vec<usize> = (0..bytes.len()).collect();
        places.sort_by_key(|at| std::cmp::Reverse(bytes.get(*at).map(rank)));
        let first = places.first().copied().unwrap_or_default();
        let rarest = (first, places.get(1).copied().unwrap_or(first));
        let has_case = |c: char| !c.is_ascii() && (c.is_lowercase() || c.is_uppercase());
        let folded = str::from_utf8(&bytes).ok().filter(|text| text.contains(has_case)).map(folded);
        Self { bytes, rarest, folded }
    }

    /// Whether the text has no other characters than these.
    pub(crate) fn has_only(&self, characters: &[u8]) -> bool {
        self.bytes.iter().all(|byte| characters.contains(byte))
    }

    pub(super) fn is_ascii(&self) -> bool {
        self.bytes.is_ascii()
    }

    /// Whether the text begins with `0x`.
    pub(super) fn has_hex_prefix(&self) -> bool {
        self.bytes.starts_with(b"0x")
    }

    /// Whether the text has no characters that separate values in JSON.
    pub(crate) fn is_within_text(&self) -> bool {
        !self.bytes.iter().any(|byte| b"\":,{}[]\\".contains(byte))
    }

    /// Whether `hay` has the needle.
    pub(crate) fn is_in(&self, hay: &[u8]) -> bool {
        let is_in_folded = |text: &String| !hay.is_ascii() && folded(&String::from_utf8_lossy(hay)).contains(text);
        self.is_in_bytes(hay) || self.folded.as_ref().is_some_and(is_in_folded)
    }

    /// As [`Self::is_in`], ignoring only the case of ASCII letters.
    fn is_in_bytes(&self, hay: &[u8]) -> bool {
        let Some(last) = hay.len().checked_sub(self.bytes.len()) else { return false };
        let (first, second) = self.rarest;
        let (Some(&one), Some(&other)) = (self.bytes.get(first), self.bytes.get(second)) else { return true };
        if self.bytes.len() == 1 {
            return memchr2(one, one.to_ascii_uppercase(), hay).is_some();
        }
        // The last block overlaps the one before it, so that no position is compared alone.
        let Some(last_block) = (last + 1).checked_sub(BLOCK) else {
            return (0..=last).any(|at| self.is_at(hay, at));
        };
        let (one_bit, other_bit) = (case_bit(one), case_bit(other));
        let is_pair = |(a, b): (&u8, &u8)| (a | one_bit == one) & (b | other_bit == other);
        let mut at = 0;
        loop {
            let block = |place: usize| hay.get(at + place..).and_then(|rest| rest.first_chunk::<BLOCK>());
            let (Some(ones), Some(others)) = (block(first), block(second)) else { return false };
            let pairs = || ones.iter().zip(others);
            if pairs().fold(false, |any, pair| any | is_pair(pair))
                && pairs().enumerate().any(|(i, pair)| is_pair(pair) && self.is_at(hay, at + i))
            {
                return true;
            }
            if at == last_block {
                return false;
            }
            at = (at + BLOCK).min(last_block);
        }
    }

    /// As [`Self::is_in`]. If `hay` is JSON, its escape sequences also count as the characters that they stand for.
    pub(crate) fn is_in_text(&self, hay: &[u8]) -> bool {
        self.is_in(hay) || is_json(hay) && memchr(b'\\', hay).is_some() && self.is_in(&unescaped(hay))
    }

    fn is_at(&self, hay: &[u8], at: usize) -> bool {
        hay.get(at..at + self.bytes.len()).is_some_and(|here| here.eq_ignore_ascii_case(&self.bytes))
    }
}

/// Whether bytes begin like a JSON object, array or string.
pub(super) fn is_json(bytes: &[u8]) -> bool {
    matches!(trimmed(bytes).first(), Some(b'{' | b'[' | b'"'))
}

/// Whether bytes begin like JSON that has fields. A log line such as `[INFO] started` does not.
pub(super) fn has_fields(bytes: &[u8]) -> bool {
    match trimmed(bytes) {
        [b'[', rest @ ..] => is_json(rest),
        other => other.starts_with(b"{"),
    }
}

/// The bytes after a byte order mark and white space.
fn trimmed(bytes: &[u8]) -> &[u8] {
    bytes.strip_prefix(b"\xef\xbb\xbf").unwrap_or(bytes).trim_ascii_start()
}

fn unescaped(mut json: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(json.len());
    while let Some((before, rest)) = memchr(b'\\', json).and_then(|at| json.split_at_checked(at)) {
        let (character, length) = escape(rest).unwrap_or(('\\', 1));
        out.extend_from_slice(before);
        out.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
        json = rest.get(length..).unwrap_or_default();
    }
    out.extend_from_slice(json);
    out
}

/// The character and the length of the escape sequence at the start.
fn escape(json: &[u8]) -> Option<(char, usize)> {
    let character = match json.get(1)? {
        b'b' => '\u{8}',
        b'f' => '\u{c}',
        b'n' => '\n',
        b'r' => '\r',
        b't' => '\t',
        byte @ (b'"' | b'/' | b'\\') => char::from(*byte),
        _ => {
            let unit = |bytes: &[u8]| u16::from_str_radix(str::from_utf8(bytes.strip_prefix(b"\\u")?).ok()?, 16).ok();
            let character = char::decode_utf16(json.chunks(6).map_while(unit)).next()?.ok()?;
            return Some((character, 6 * character.len_utf16()));
        }
    };
    Some((character, 2))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_found_in_any_case_and_at_any_place() {
        let is_in = |needle: &str, hay: &str| Needle::new(needle.as_bytes()).is_in(hay.as_bytes());
        for needle in ["an order", "TEA", "order for", "n", "An ORDER for tea", ""] {
            assert!(is_in(needle, "An ORDER for tea"), "{needle}");
        }
        for (needle, hay) in [("order", "orde"), ("tea", "te"), ("x", ""), ("ab", "ba"), ("aab", "abab")] {
            assert!(!is_in(needle, hay), "{needle}");
        }
        assert!(is_in("aab", "aaab") && is_in("é", "café"));
        assert!(is_in("åse", "for ÅSE") && is_in("Åse", "åse") && is_in("ΟΔΟΣ", "οδος") && !is_in("åse", "Äse"));
        // At each place of several blocks.
        for at in 0..100 {
            let hay = format!("{}Rome{}", "re".repeat(at), "mo".repeat(100 - at));
            assert!(is_in("rome", &hay) && !is_in("rome!", &hay), "{at}");
        }
        assert!(Needle::new(&[0, 0xff]).is_in(&[1, 0, 0xff, 2]) && !Needle::new(&[0, 0xff]).is_in(&[0, 1, 0xff]));
    }
}
