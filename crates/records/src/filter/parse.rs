//! Reads a [`Condition`].

use std::cmp::Ordering;

use super::compare::instant;
use super::condition::{Condition, Path, Root, Test};
use super::needle::Needle;
use crate::tree::Tree;

/// How deeply parentheses contain each other at most.
const MAX_DEPTH: usize = 50;

/// A text that is not a condition.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{cause} at character {at}; a condition looks like customer.city = 'Rome' AND offset > 100")]
pub struct InvalidCondition {
    cause: String,
    at: usize,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Token {
    /// A name, a keyword or a number.
    Word(String),
    /// Text in single quotes.
    Text(String),
    /// A name in double quotes or backticks.
    Name(String),
    /// `=`, `(` and the like.
    Sign(&'static str),
}

const SIGNS: &[&str] = &["!=", "<>", "<=", ">=", "=", "<", ">", "(", ")", ",", "."];

/// Reads a condition.
///
/// # Errors
/// What is expected, and where.
pub(crate) fn parse(text: &str) -> Result<Condition, InvalidCondition> {
    let mut parser = Parser { tokens: tokens(text)?, at: 0, depth: 0, end: text.chars().count() + 1 };
    let condition = parser.any()?;
    if parser.at < parser.tokens.len() { Err(parser.expected("AND, OR or the end")) } else { Ok(condition) }
}

fn tokens(text: &str) -> Result<Vec<(usize, Token)>, InvalidCondition> {
    let mut tokens: Vec<(usize, Token)> = Vec::new();
    let (mut rest, mut at) = (text, 1);
    loop {
        let spaces = rest.find(|c: char| !c.is_whitespace()).unwrap_or(rest.len());
        let (space, trimmed) = rest.split_at_checked(spaces).unwrap_or((rest, ""));
        at += space.chars().count();
        rest = trimmed;
        let fault = |cause: &str| InvalidCondition { cause: cause.to_owned(), at };
        let Some(first) = rest.chars().next() else { return Ok(tokens) };
        let (token, length) = if matches!(first, '\'' | '"' | '`') {
            let (quoted, length) = quoted(rest, first).ok_or_else(|| fault("missing closing quote"))?;
            (if first == '\'' { Token::Text(quoted) } else { Token::Name(quoted) }, length)
        } else if let Some(sign) = SIGNS.iter().find(|sign| rest.starts_with(**sign)) {
            (Token::Sign(sign), sign.len())
        } else {
            // A number may have a point, a name does not: `lines.0.name` has three names.
            let is_name = matches!(tokens.last(), Some((_, Token::Sign("."))));
            let is_number = !is_name && (first.is_ascii_digit() || matches!(first, '-' | '+'));
            let is_part = |c: char| {
                c.is_alphanumeric() || matches!(c, '_' | '-' | '@' | '$') || is_number && matches!(c, '.' | '+')
            };
            let length = rest.find(|c| !is_part(c)).unwrap_or(rest.len());
            if length == 0 {
                return Err(fault(&format!("unexpected `{first}`")));
            }
            (Token::Word(rest.get(..length).unwrap_or_default().to_owned()), length)
        };
        tokens.push((at, token));
        let (taken, after) = rest.split_at_checked(length).unwrap_or((rest, ""));
        at += taken.chars().count();
        rest = after;
    }
}

/// The text between two quotation marks, with its length. A doubled mark stands for one.
fn quoted(text: &str, mark: char) -> Option<(String, usize)> {
    let mut found = String::new();
    let mut chars = text.char_indices().skip(1).peekable();
    while let Some((at, c)) = chars.next() {
        if c != mark {
            found.push(c);
        } else if chars.next_if(|(_, next)| *next == mark).is_some() {
            found.push(mark);
        } else {
            return Some((found, at + 1));
        }
    }
    None
}

/// Whether a word at the start of a test can be a field of the value. Other names need quotes, or the prefix `value.`.
fn is_field_name(word: &str) -> bool {
    !word.starts_with(|c: char| c.is_ascii_digit() || matches!(c, '-' | '+'))
        && !["and", "or", "true", "false", "null"].iter().any(|keyword| keyword.eq_ignore_ascii_case(word))
}

struct Parser {
    /// Each with the place where it begins.
    tokens: Vec<(usize, Token)>,
    at: usize,
    depth: usize,
    end: usize,
}

impl Parser {
    fn expected(&self, what: &str) -> InvalidCondition {
        let at = self.tokens.get(self.at).map_or(self.end, |(at, _)| *at);
        InvalidCondition { cause: format!("expected {what}"), at }
    }

    fn peek(&self) -> Option<&Token> {
        self.tokens.get(self.at).map(|(_, token)| token)
    }

    fn take_sign(&mut self, sign: &str) -> bool {
        let is_next = matches!(self.peek(), Some(Token::Sign(next)) if *next == sign);
        self.at += usize::from(is_next);
        is_next
    }

    /// Takes a keyword, in letters of any case.
    fn take_word(&mut self, word: &str) -> bool {
        let is_next = matches!(self.peek(), Some(Token::Word(next)) if next.eq_ignore_ascii_case(word));
        self.at += usize::from(is_next);
        is_next
    }

    fn any(&mut self) -> Result<Condition, InvalidCondition> {
        if self.depth == MAX_DEPTH {
            return Err(self.expected("a simpler condition"));
        }
        self.depth += 1;
        let mut parts = vec![self.all()?];
        while self.take_word("or") {
            parts.push(self.all()?);
        }
        self.depth -= 1;
        Ok(if parts.len() == 1 { parts.remove(0) } else { Condition::Any(parts) })
    }

    fn all(&mut self) -> Result<Condition, InvalidCondition> {
        let mut parts = vec![self.part()?];
        while self.take_word("and") {
            parts.push(self.part()?);
        }
        Ok(if parts.len() == 1 { parts.remove(0) } else { Condition::All(parts) })
    }

    fn part(&mut self) -> Result<Condition, InvalidCondition> {
        if self.take_word("not") {
            let mut count = 1;
            while self.take_word("not") {
                count += 1;
            }
            let part = self.part()?;
            return Ok(if count % 2 == 1 { Condition::Not(Box::new(part)) } else { part });
        }
        if self.take_sign("(") {
            let inner = self.any()?;
            return if self.take_sign(")") { Ok(inner) } else { Err(self.expected("`)`")) };
        }
        let path = self.path()?;
        let test = self.test(path.root)?;
        Ok(Condition::Field(path, test))
    }

    fn path(&mut self) -> Result<Path, InvalidCondition> {
        let root = match self.peek() {
            Some(Token::Word(word)) => match word.to_ascii_lowercase().as_str() {
                "key" => Some(Root::Key),
                "value" => Some(Root::Value),
                "header" | "headers" => Some(Root::Headers),
                "offset" => Some(Root::Offset),
                "partition" => Some(Root::Partition),
                "timestamp" | "time" => Some(Root::Timestamp),
                "topic" => Some(Root::Topic),
                _ => None,
            },
            _ => None,
        };
        let word = match self.peek() {
            Some(Token::Word(word)) if root.is_some() => Some(word.clone()),
            _ => None,
        };
        let (root, mut names) = match (root, self.peek()) {
            (Some(root), _) => (root, Vec::new()),
            (None, Some(Token::Name(name))) => (Root::Value, vec![name.clone()]),
            (None, Some(Token::Word(name))) if is_field_name(name) => (Root::Value, vec![name.clone()]),
            _ => {
                return Err(
                    self.expected("a field name, or key, value, headers, offset, partition, timestamp or topic")
                );
            }
        };
        self.at += 1;
        while self.take_sign(".") {
            match self.peek() {
                Some(Token::Word(name) | Token::Name(name)) => names.push(name.clone()),
                _ => return Err(self.expected("a field name")),
            }
            self.at += 1;
        }
        let last_name =
            names.iter().rfind(|name| name.parse::<usize>().is_err()).map(|name| Needle::new(name.as_bytes()));
        let bare_name = word.filter(|_| root != Root::Value || names.is_empty());
        Ok(Path { root, names, last_name, bare_name })
    }

    fn test(&mut self, root: Root) -> Result<Test, InvalidCondition> {
        let ordered = [
            ("<=", Ordering::Less, true),
            ("<", Ordering::Less, false),
            (">=", Ordering::Greater, true),
            (">", Ordering::Greater, false),
        ];
        for (sign, order, or_equal) in ordered {
            if self.take_sign(sign) {
                return Ok(Test::Ordered(order, or_equal, self.operand(root)?));
            }
        }
        if self.take_sign("=") {
            return Ok(Test::Equals(vec![self.operand(root)?]));
        }
        if self.take_sign("!=") || self.take_sign("<>") {
            return Ok(Test::Differs(vec![self.operand(root)?]));
        }
        if self.take_word("contains") {
            return Ok(Test::Contains(Needle::new(self.literal()?.scalar().unwrap_or_default().as_bytes())));
        }
        if self.take_word("like") {
            let pattern = self.literal()?;
            return Ok(Test::Like(pattern.scalar().unwrap_or_default().split('%').map(str::to_owned).collect()));
        }
        if self.take_word("is") {
            let is_null = !self.take_word("not");
            return if self.take_word("null") { Ok(Test::IsNull(is_null)) } else { Err(self.expected("NULL")) };
        }
        let is_in = !self.take_word("not");
        if self.take_word("in") && self.take_sign("(") {
            let mut values = vec![self.operand(root)?];
            while self.take_sign(",") {
                values.push(self.operand(root)?);
            }
            let test = if is_in { Test::Equals(values) } else { Test::Differs(values) };
            return if self.take_sign(")") { Ok(test) } else { Err(self.expected("`,` or `)`")) };
        }
        Err(self.expected("=, !=, <, <=, >, >=, CONTAINS, LIKE, IN (…) or IS NULL"))
    }

    /// A literal to compare with. For `timestamp`: milliseconds, or a time that may end after the year, month or hour.
    fn operand(&mut self, root: Root) -> Result<Tree, InvalidCondition> {
        let fault = self.expected("a time such as '2026-12-22T12:00:00Z', or Unix time in milliseconds with 13 digits");
        let literal = self.literal()?;
        if root != Root::Timestamp {
            return Ok(literal);
        }
        let text = literal.scalar().unwrap_or_default();
        // Any other number is more likely in another unit, or a date without hyphens. -1 means no timestamp.
        let ms = text.parse::<i64>().ok().filter(|ms| matches!(ms, -1 | 0 | 1_000_000_000_000..10_000_000_000_000));
        let mut times = ["", "-01-01", "-01", ":00"].into_iter().map(|rest| format!("{text}{rest}"));
        let time = times.find(|time| instant(time).is_some()).filter(|_| !matches!(literal, Tree::Number(_)));
        time.map(Tree::Text).or_else(|| ms.map(Tree::number)).ok_or(fault)
    }

    fn literal(&mut self) -> Result<Tree, InvalidCondition> {
        let literal = match self.peek() {
            Some(Token::Text(text)) => Some(Tree::Text(text.clone())),
            Some(Token::Word(word)) => match word.to_ascii_lowercase().as_str() {
                "true" => Some(Tree::Bool(true)),
                "false" => Some(Tree::Bool(false)),
                number => number.parse::<f64>().ok().filter(|n| n.is_finite()).map(|_| Tree::Number(word.clone())),
            },
            _ => None,
        };
        let literal = literal.ok_or_else(|| self.expected(self.instead_of_literal()))?;
        self.at += 1;
        Ok(literal)
    }

    /// What was expected in place of the next token, which is not a literal.
    fn instead_of_literal(&self) -> &'static str {
        match self.tokens.get(..=self.at) {
            // A hyphen is part of a name, so `a->b` is read as `a- > b`.
            Some([.., (_, Token::Word(name)), (_, Token::Sign(">")), _]) if name.ends_with('-') => {
                "a period instead of -> before the field"
            }
            Some([.., (_, Token::Name(_))]) => "text in single quotes",
            _ => "'text', a number, true or false",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_names_are_fields_of_the_value() {
        for name in ["city", "user.name", "items.0.name", "\"a b\"", "`key`", "@timestamp", "keys", "城市"] {
            assert_eq!(parse(&format!("NOT {name} = 1")).unwrap(), parse(&format!("NOT value.{name} = 1")).unwrap());
        }
        for name in ["key", "Value", "headers", "header", "offset", "partition", "timestamp", "time", "topic"] {
            assert!(matches!(parse(&format!("{name} = 0")), Ok(Condition::Field(path, _)) if path.names.is_empty()));
        }
    }

    #[test]
    fn what_is_wrong_is_named_with_its_place() {
        for (text, cause) in [
            ("", "expected a field name, or key, value, headers, offset, partition, timestamp or topic at character 1"),
            (
                "1 = n",
                "expected a field name, or key, value, headers, offset, partition, timestamp or topic at character 1",
            ),
            ("city = \"Rome\"", "expected text in single quotes at character 8"),
            ("user->name = 'ann'", "expected a period instead of -> before the field at character 7"),
            ("value.city = Rome", "expected 'text', a number, true or false at character 14"),
            ("value.city = 'Rome", "missing closing quote at character 14"),
            ("value. = 1", "expected a field name at character 8"),
            ("value.é ? 1", "unexpected `?` at character 9"),
            ("offset = 1 offset", "expected AND, OR or the end at character 12"),
            ("(offset = 1", "expected `)` at character 12"),
            ("offset IN (1 2)", "expected `,` or `)` at character 14"),
        ] {
            let refused = parse(text).unwrap_err().to_string();
            assert!(refused.starts_with(&format!("{cause}; ")), "{refused}");
        }
        for time in ["2027", "20270102", "'20270102'", "1799439401", "1799439401000000"] {
            assert!(parse(&format!("timestamp > {time}")).unwrap_err().to_string().contains("13 digits"), "{time}");
        }
        assert!(parse(&"(".repeat(100_000)).is_err() && parse(&"not ".repeat(100_000)).is_err());
        assert!(parse("value.a = 'it''s'").is_ok_and(|condition| format!("{condition:?}").contains("it's")));
    }
}
