//! Splits SQL text into tokens. A token is a range of the text; words stay as they are written.

use super::error::{Cause, ParseError};

/// What a token is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// A keyword or a name: `orders`.
    Word,
    /// A name that begins with a digit: `1st`.
    DigitWord,
    /// A name in backticks or double quotes.
    QuotedName,
    /// A string in single quotes. After `E`, it can have escapes with a backslash.
    Text,
    /// `12`.
    Integer,
    /// `1.5`.
    Decimal,
    /// `1.5E3`.
    Float,
    /// `${name}`.
    Variable,
    /// `$1`.
    Parameter,
    /// An operator or a punctuation mark.
    Symbol,
    /// The end of the text.
    End,
}

/// A token with its place in the text, in bytes.
#[derive(Debug, Clone, Copy)]
pub(super) struct Token {
    pub(super) kind: Kind,
    pub(super) start: usize,
    pub(super) end: usize,
}

/// Symbols of several characters, the longer ones first.
const LONG_SYMBOLS: [&str; 17] =
    ["!~~*", "!~~", "~~*", "~~", "!~*", "!~", "~*", "::", "<>", "!=", "<=", ">=", "||", ":=", "->", "=>", "${"];
const SYMBOLS: &str = "=<>+-*/%&~()[],;.";

/// Splits a text. The last token is [`Kind::End`].
pub(super) fn tokens(text: &str) -> Result<Vec<Token>, ParseError> {
    let mut tokens = Vec::new();
    let mut start = 0;
    loop {
        start += blank(text, start)?;
        let rest = text.get(start..).unwrap_or_default();
        let Some(first) = rest.chars().next() else {
            tokens.push(Token { kind: Kind::End, start, end: start });
            return Ok(tokens);
        };
        let (kind, length) = match first {
            '\'' => (Kind::Text, quoted(rest, first)),
            'E' | 'e' if rest[1..].starts_with('\'') => (Kind::Text, escaped(rest)),
            '$' if let digits @ 1.. = run(&rest[1..], |c| c.is_ascii_digit()) => (Kind::Parameter, 1 + digits),
            '`' | '"' => (Kind::QuotedName, quoted(rest, first)),
            '0'..='9' | '.' => number(rest),
            _ if is_word_start(first) => (Kind::Word, word(rest)),
            _ => symbol(rest),
        };
        if length == 0 {
            let cause = match first {
                '\'' | 'E' | 'e' => Cause::Unclosed("the quote '"),
                '`' => Cause::Unclosed("the quote `"),
                '"' => Cause::Unclosed("the quote \""),
                '$' => Cause::Invalid("a variable must be written as ${name}".to_owned()),
                '^' => Cause::Invalid("unexpected character '^'; write POWER(a, b)".to_owned()),
                _ => Cause::Invalid(format!("unexpected character {first:?}")),
            };
            return Err(ParseError::new(text, start, cause));
        }
        tokens.push(Token { kind, start, end: start + length });
        start += length;
    }
}

fn is_word_start(c: char) -> bool {
    c.is_alphabetic() || c == '_'
}

fn is_word_part(c: char) -> bool {
    // The ranges have the combining marks of Latin, Indic, Thai and Japanese text.
    c.is_alphanumeric()
        || matches!(c, '_' | '@' | '\u{300}'..='\u{36f}' | '\u{900}'..='\u{eff}' | '\u{3099}' | '\u{309a}')
}

/// The length of a run of characters.
fn run(text: &str, is_part: impl Fn(char) -> bool) -> usize {
    text.find(|c| !is_part(c)).unwrap_or(text.len())
}

fn word(text: &str) -> usize {
    run(text, is_word_part)
}

/// Whether a text is a name without quotes, or would be if it were not a reserved word.
pub(super) fn is_word(text: &str) -> bool {
    text.starts_with(is_word_start) && word(text) == text.len()
}

/// The length of white space and comments.
fn blank(text: &str, start: usize) -> Result<usize, ParseError> {
    let all = text.get(start..).unwrap_or_default();
    let mut rest = all;
    loop {
        rest = rest.trim_start();
        if rest.starts_with("--") {
            rest = rest.split_once('\n').map_or("", |(_, after)| after);
        } else if let Some(comment) = rest.strip_prefix("/*") {
            let Some((_, after)) = comment.split_once("*/") else {
                let at = start + all.len() - rest.len();
                return Err(ParseError::new(text, at, Cause::Unclosed("the comment /*")));
            };
            rest = after;
        } else {
            return Ok(all.len() - rest.len());
        }
    }
}

/// The length of a text in quotes, in which two quotes stand for one; 0 if it has no end.
fn quoted(text: &str, quote: char) -> usize {
    let mut end = 1;
    while let Some(next) = text.get(end..).and_then(|rest| rest.find(quote)) {
        end += next + 1;
        if !text.get(end..).unwrap_or_default().starts_with(quote) {
            return end;
        }
        end += 1;
    }
    0
}

/// The length of `E'…'`; 0 if it has no end.
fn escaped(text: &str) -> usize {
    let (bytes, mut end) = (text.as_bytes(), 2);
    while let Some(rest) = bytes.get(end..) {
        end += match rest {
            [] => break,
            [b'\\', ..] | [b'\'', b'\'', ..] => 2,
            [b'\'', ..] => return end + 1,
            _ => 1,
        };
    }
    0
}

/// A number, a name that begins with a digit, or a point.
fn number(text: &str) -> (Kind, usize) {
    let digits = |from: usize| run(text.get(from..).unwrap_or_default(), |c| c.is_ascii_digit());
    let whole = digits(0);
    let has_point = text.get(whole..).unwrap_or_default().starts_with('.');
    let end = if has_point { whole + 1 + digits(whole + 1) } else { whole };
    if end == 1 && has_point {
        return (Kind::Symbol, 1);
    }
    let exponent = exponent(text.get(end..).unwrap_or_default());
    let name = word(text);
    match (has_point, exponent) {
        (false, _) if name > end + exponent => (Kind::DigitWord, name),
        (false, 0) => (Kind::Integer, end),
        (true, 0) => (Kind::Decimal, end),
        _ => (Kind::Float, end + exponent),
    }
}

/// The length of `E-5`, or 0.
fn exponent(text: &str) -> usize {
    let Some(after) = text.strip_prefix(['e', 'E']) else { return 0 };
    let digits = after.strip_prefix(['+', '-']).unwrap_or(after);
    match run(digits, |c| c.is_ascii_digit()) {
        0 => 0,
        length => text.len() - digits.len() + length,
    }
}

/// A symbol or a variable; the length is 0 if it is neither.
fn symbol(text: &str) -> (Kind, usize) {
    match LONG_SYMBOLS.into_iter().find(|symbol| text.starts_with(symbol)) {
        Some("${") => {
            let name = text.get(2..).unwrap_or_default();
            let length = if name.starts_with(is_word_start) { word(name) } else { 0 };
            let is_closed = length > 0 && name.get(length..).unwrap_or_default().starts_with('}');
            (Kind::Variable, if is_closed { length + 3 } else { 0 })
        }
        Some(symbol) => (Kind::Symbol, symbol.len()),
        None => (Kind::Symbol, usize::from(text.starts_with(|c| SYMBOLS.contains(c)))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each token with the first letter of its kind.
    fn split(text: &str) -> String {
        let tokens = tokens(text).unwrap();
        let name = |token: &Token| format!("{:?}:{}", token.kind, &text[token.start..token.end]);
        tokens.iter().map(name).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn the_longest_token_wins() {
        for (text, expected) in [
            ("a->b", "Word:a Symbol:-> Word:b End:"),
            ("1 12.5 .5 1. 1e5 1E-5 2.5e+3", {
                "Integer:1 Decimal:12.5 Decimal:.5 Decimal:1. Float:1e5 Float:1E-5 Float:2.5e+3 End:"
            }),
            ("1e 1e5x 2nd a.b", "DigitWord:1e DigitWord:1e5x DigitWord:2nd Word:a Symbol:. Word:b End:"),
            ("'it''s' `a``b` \"c\"", "Text:'it''s' QuotedName:`a``b` QuotedName:\"c\" End:"),
            ("${x}<>1", "Variable:${x} Symbol:<> Integer:1 End:"),
            ("a -- b\n/* c -- */ d --", "Word:a Word:d End:"),
        ] {
            assert_eq!(split(text), expected, "{text}");
        }
    }

    #[test]
    fn errors_name_the_character_and_its_place() {
        for (text, expected) in [
            ("a\n 'b", "line 2:2: the quote ' is not closed"),
            ("a /* b", "line 1:3: the comment /* is not closed"),
            ("a ? b", "line 1:3: unexpected character '?'"),
            ("${a b}", "line 1:1: a variable must be written as ${name}"),
        ] {
            assert_eq!(tokens(text).unwrap_err().to_string(), expected);
        }
    }
}
