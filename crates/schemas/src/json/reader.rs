//! Parses JSON into a [`Node`], or directly into any other type that implements [`Build`].
//!
//! The syntax is a constant parameter, so that the checks of one syntax cost nothing in another.

use std::borrow::Cow;

use super::node::Node;

/// How deeply values are nested at most.
pub const MAX_DEPTH: usize = 500;

/// The syntax of RFC 8259. An error in a string, a number or a word has the position of its start.
pub const STANDARD: u8 = 0;
/// The standard syntax with Java's comments, as in Avro schemas.
pub const COMMENTS: u8 = 1;
/// The syntax of Kafka's `JsonConverter`: a number may begin with zeros, and half of a surrogate pair becomes a
/// question mark. An error has the position of the unexpected character.
pub const KAFKA: u8 = 2;

/// Why a text is not JSON. Each caller has its own wording.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SyntaxError {
    /// What is wrong.
    pub cause: Cause,
    /// The position in bytes.
    pub at: usize,
}

/// What is missing or wrong.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cause {
    /// Expected a value.
    Value,
    /// Expected a string, such as the name of a member.
    OpeningQuote,
    /// A string does not end.
    ClosingQuote,
    /// A string has a control character or an invalid escape sequence.
    InvalidString,
    /// Expected a colon.
    Colon,
    /// Expected a comma or this closing bracket.
    CommaOr(u8),
    /// Expected the end of the text.
    End,
    /// There are more than [`MAX_DEPTH`] levels.
    TooDeep,
}

/// A type that the parser builds, from the innermost values outward.
pub trait Build<'t>: Sized {
    /// The name of a member.
    type Name: From<Cow<'t, str>>;

    /// Converts a value that is not an array or an object. `None` rejects it.
    fn from_scalar(scalar: Node<'t>) -> Option<Self>;

    /// An array.
    fn from_elements(elements: Vec<Self>) -> Self;

    /// An object. The members are in order, and names may be repeated.
    fn from_members(members: Vec<(Self::Name, Self)>) -> Self;
}

impl<'t> Build<'t> for Node<'t> {
    type Name = Cow<'t, str>;

    #[inline]
    fn from_scalar(scalar: Self) -> Option<Self> {
        Some(scalar)
    }

    #[inline]
    fn from_elements(elements: Vec<Self>) -> Self {
        Self::Array(elements)
    }

    #[inline]
    fn from_members(members: Vec<(Self::Name, Self)>) -> Self {
        Self::Object(members)
    }
}

/// Reads a text that is one value.
///
/// # Errors
/// When the text is not one JSON value, or nested too deeply.
pub fn parse<'t, V: Build<'t>, const SYNTAX: u8>(text: &'t str) -> Result<V, SyntaxError> {
    let mut reader = Reader::<SYNTAX>::new(text);
    let value = reader.value(0)?;
    reader.end()?;
    Ok(value)
}

/// Reads the tokens of a text.
#[derive(Debug)]
pub struct Reader<'t, const SYNTAX: u8> {
    text: &'t str,
    at: usize,
}

impl<'t, const SYNTAX: u8> Reader<'t, SYNTAX> {
    /// A reader at the start of a text.
    #[inline]
    pub fn new(text: &'t str) -> Self {
        Self { text, at: 0 }
    }

    fn value<V: Build<'t>>(&mut self, depth: usize) -> Result<V, SyntaxError> {
        self.skip_blanks();
        match self.peek() {
            _ if depth >= MAX_DEPTH => Err(self.error(Cause::TooDeep)),
            Some(b'{') => self.object(depth),
            Some(b'[') => self.array(depth),
            _ => self.scalar(),
        }
    }

    fn object<V: Build<'t>>(&mut self, depth: usize) -> Result<V, SyntaxError> {
        self.at += 1;
        let mut members = Vec::new();
        let mut goes_on = !self.take_after_blanks(b'}');
        while goes_on {
            let name = self.name()?;
            members.push((V::Name::from(name), self.value(depth + 1)?));
            goes_on = self.goes_on(b'}')?;
        }
        Ok(V::from_members(members))
    }

    fn array<V: Build<'t>>(&mut self, depth: usize) -> Result<V, SyntaxError> {
        self.at += 1;
        let mut elements = Vec::new();
        let mut goes_on = !self.take_after_blanks(b']');
        while goes_on {
            elements.push(self.value(depth + 1)?);
            goes_on = self.goes_on(b']')?;
        }
        Ok(V::from_elements(elements))
    }

    #[inline]
    fn scalar<V: Build<'t>>(&mut self) -> Result<V, SyntaxError> {
        let invalid = self.error(Cause::Value);
        let scalar = match self.peek() {
            Some(b'"') => Node::String(self.string()?),
            Some(b'n') if self.take_word("null") => Node::Null,
            Some(b't') if self.take_word("true") => Node::Bool(true),
            Some(b'f') if self.take_word("false") => Node::Bool(false),
            _ => Node::Number(self.number().map_err(|error| if SYNTAX == KAFKA { error } else { invalid })?),
        };
        if SYNTAX != KAFKA && self.is_malformed(&scalar) {
            return Err(invalid);
        }
        V::from_scalar(scalar).ok_or(invalid)
    }

    /// Whether the scalar that was just read has a leading zero, or is only the start of a token such as `1.2.3`.
    fn is_malformed(&self, scalar: &Node<'_>) -> bool {
        let next = self.peek().unwrap_or(b' ');
        let continues_word = SYNTAX == COMMENTS && (next.is_ascii_alphanumeric() || b"+-.".contains(&next));
        match scalar {
            Node::String(_) => false,
            Node::Number(text) => {
                let has_leading_zero = matches!(text.trim_start_matches('-').as_bytes(), [b'0', b'0'..=b'9', ..]);
                has_leading_zero || continues_word || b"+-.eE".contains(&next)
            }
            _ => continues_word,
        }
    }

    /// Reads the name of a member with its colon.
    #[inline]
    pub fn name(&mut self) -> Result<Cow<'t, str>, SyntaxError> {
        self.skip_blanks();
        let name = self.string()?;
        if self.take_after_blanks(b':') { Ok(name) } else { Err(self.error(Cause::Colon)) }
    }

    /// Reads a comma, or the end of an array or object.
    #[inline]
    pub fn goes_on(&mut self, end: u8) -> Result<bool, SyntaxError> {
        if self.take_after_blanks(b',') {
            return Ok(true);
        }
        if self.take(end) { Ok(false) } else { Err(self.error(Cause::CommaOr(end))) }
    }

    /// Reads white space up to the end of the text.
    #[inline]
    pub fn end(&mut self) -> Result<(), SyntaxError> {
        self.skip_blanks();
        if self.peek().is_none() { Ok(()) } else { Err(self.error(Cause::End)) }
    }

    /// Reads a number. As in Kafka, it may begin with zeros.
    #[inline]
    pub fn number(&mut self) -> Result<&'t str, SyntaxError> {
        let start = self.at;
        self.take(b'-');
        self.digits()?;
        if self.take(b'.') {
            self.digits()?;
        }
        if self.take(b'e') || self.take(b'E') {
            let _signed = self.take(b'+') || self.take(b'-');
            self.digits()?;
        }
        Ok(self.text.get(start..self.at).unwrap_or_default())
    }

    #[inline]
    fn digits(&mut self) -> Result<(), SyntaxError> {
        let start = self.at;
        while self.peek().is_some_and(|byte| byte.is_ascii_digit()) {
            self.at += 1;
        }
        if self.at > start { Ok(()) } else { Err(self.error(Cause::Value)) }
    }

    /// Reads a string with its quotes.
    #[inline]
    pub fn string(&mut self) -> Result<Cow<'t, str>, SyntaxError> {
        let quote = self.at;
        if !self.take(b'"') {
            return Err(self.error(Cause::OpeningQuote));
        }
        let start = self.unescaped();
        if self.take(b'"') {
            return Ok(Cow::Borrowed(start));
        }
        if SYNTAX == KAFKA { self.rest_of_string(start) } else { self.strict_string(quote) }.map(Cow::Owned)
    }

    /// Reads the string that starts at `quote`. Half of a surrogate pair is an error.
    fn strict_string(&mut self, quote: usize) -> Result<String, SyntaxError> {
        self.at = quote;
        let (rest, mut is_escaped) = (self.rest(), false);
        let length = rest.bytes().skip(1).position(|byte| {
            let is_end = byte == b'"' && !is_escaped;
            is_escaped = byte == b'\\' && !is_escaped;
            is_end
        });
        let token = length.and_then(|length| rest.get(..length + 2)).ok_or(self.error(Cause::ClosingQuote))?;
        let text = serde_json::from_str(token).map_err(|_| self.error(Cause::InvalidString))?;
        self.at += token.len();
        Ok(text)
    }

    /// Reads up to the next quote, backslash or control character.
    #[inline]
    fn unescaped(&mut self) -> &'t str {
        let rest = self.rest();
        let length = rest.bytes().position(|byte| matches!(byte, b'"' | b'\\' | 0..0x20)).unwrap_or(rest.len());
        self.at += length;
        rest.get(..length).unwrap_or_default()
    }

    /// Reads a string from its first escape sequence to its end.
    fn rest_of_string(&mut self, start: &str) -> Result<String, SyntaxError> {
        let mut text = start.to_owned();
        while self.take(b'\\') {
            text.push(self.escape()?);
            text.push_str(self.unescaped());
        }
        if self.take(b'"') { Ok(text) } else { Err(self.error(Cause::InvalidString)) }
    }

    fn escape(&mut self) -> Result<char, SyntaxError> {
        let letter = self.peek().ok_or(self.error(Cause::InvalidString))?;
        let letter = match letter {
            b'"' | b'\\' | b'/' => char::from(letter),
            b'b' => '\u{8}',
            b'f' => '\u{c}',
            b'n' => '\n',
            b'r' => '\r',
            b't' => '\t',
            b'u' => return self.unicode_escape(),
            _ => return Err(self.error(Cause::InvalidString)),
        };
        self.at += 1;
        Ok(letter)
    }

    /// Reads `u` and four digits. Half of a surrogate pair becomes a question mark.
    fn unicode_escape(&mut self) -> Result<char, SyntaxError> {
        let high = self.unit()?;
        if !(0xd800..0xdc00).contains(&high) {
            return Ok(char::from_u32(high).unwrap_or('?'));
        }
        let after = self.at;
        if self.take_word("\\")
            && let Ok(low @ 0xdc00..0xe000) = self.unit()
        {
            return Ok(char::from_u32(0x1_0000 + ((high - 0xd800) << 10) + (low - 0xdc00)).unwrap_or('?'));
        }
        self.at = after;
        Ok('?')
    }

    fn unit(&mut self) -> Result<u32, SyntaxError> {
        let digits = self.text.get(self.at + 1..self.at + 5).filter(|_| self.peek() == Some(b'u'));
        let digits = digits.filter(|digits| digits.bytes().all(|digit| digit.is_ascii_hexdigit()));
        let unit =
            digits.and_then(|digits| u32::from_str_radix(digits, 16).ok()).ok_or(self.error(Cause::InvalidString))?;
        self.at += 5;
        Ok(unit)
    }

    /// Moves behind a value without looking for errors in it, and returns its text.
    pub fn skip_value(&mut self) -> &'t str {
        let (start, mut open) = (self.at, 0_usize);
        let mut is_in_string = false;
        while let Some(byte) = self.peek() {
            match byte {
                b'\\' if is_in_string => self.at += 1,
                b'"' => is_in_string = !is_in_string,
                _ if is_in_string => {}
                b'{' | b'[' => open += 1,
                b'}' | b']' | b',' if open == 0 => break,
                b'}' | b']' => open -= 1,
                _ => {}
            }
            self.at += 1;
        }
        self.text.get(start..self.at).unwrap_or_default()
    }

    /// Skips white space, and comments if the syntax has them.
    #[inline]
    pub fn skip_blanks(&mut self) {
        loop {
            while matches!(self.peek(), Some(b' ' | b'\t' | b'\n' | b'\r')) {
                self.at += 1;
            }
            if SYNTAX != COMMENTS || !self.take_comment() {
                return;
            }
        }
    }

    /// An unterminated comment is not read, so that the next error has its position.
    fn take_comment(&mut self) -> bool {
        let rest = self.rest();
        let length = match rest.as_bytes() {
            [b'/', b'/', ..] => rest.find(['\n', '\r']).unwrap_or(rest.len()),
            [b'/', b'*', ..] => rest.find("*/").map_or(0, |end| end + 2),
            _ => 0,
        };
        self.at += length;
        length > 0
    }

    #[inline]
    fn rest(&self) -> &'t str {
        self.text.get(self.at..).unwrap_or_default()
    }

    /// The next byte.
    #[inline]
    pub fn peek(&self) -> Option<u8> {
        self.text.as_bytes().get(self.at).copied()
    }

    /// Reads a byte if it is the next one.
    #[inline]
    pub fn take(&mut self, byte: u8) -> bool {
        let is_next = self.peek() == Some(byte);
        self.at += usize::from(is_next);
        is_next
    }

    /// Reads a byte if it is the next one after white space.
    #[inline]
    pub fn take_after_blanks(&mut self, byte: u8) -> bool {
        self.skip_blanks();
        self.take(byte)
    }

    /// Reads a word if it is next.
    #[inline]
    pub fn take_word(&mut self, word: &str) -> bool {
        let is_next = self.rest().starts_with(word);
        self.at += if is_next { word.len() } else { 0 };
        is_next
    }

    #[inline]
    fn error(&self, cause: Cause) -> SyntaxError {
        SyntaxError { cause, at: self.at }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rewritten<const SYNTAX: u8>(text: &str) -> Result<String, usize> {
        let mut out = String::new();
        parse::<Node<'_>, SYNTAX>(text).map_err(|error| error.at)?.write(&mut out);
        Ok(out)
    }

    #[test]
    fn each_syntax_has_its_leniency_and_its_error_positions() {
        let repeated = r#"{"a":1.50,"a":"\n"}"#;
        for (text, expected) in [
            (repeated, [Ok(repeated); 3]),
            ("[-07]", [Err(1), Err(1), Ok("[-07]")]),
            (r#"["\ud800"]"#, [Err(1), Err(1), Ok(r#"["?"]"#)]),
            ("[1 /* a */, 2] // b", [Err(3), Ok("[1,2]"), Err(3)]),
            ("[1.]", [Err(1), Err(1), Err(3)]),
            ("[1.2.3]", [Err(1), Err(1), Err(4)]),
            ("[truex]", [Err(5), Err(1), Err(5)]),
            (r#"["a\x"]"#, [Err(1), Err(1), Err(4)]),
        ] {
            let found = [rewritten::<STANDARD>(text), rewritten::<COMMENTS>(text), rewritten::<KAFKA>(text)];
            assert_eq!(found, expected.map(|result| result.map(str::to_owned)), "{text}");
        }
    }
}
