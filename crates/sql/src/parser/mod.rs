//! Reads statements.
//!
//! ```text
//! text ── lexer ── tokens ── statement ── source, query, relational ── expression ── types
//!                               variables: what replaces ${name}
//! ```
//!
//! A parser looks at the next token with `Parser::take`, which also notes what may stand there; an error lists it.

mod error;
mod expression;
mod grouping;
mod index;
mod lexer;
mod literal;
mod name_hints;
mod paths;
mod postgres;
mod query;
mod relational;
mod source;
mod standard;
mod statement;
mod tables;
mod types;
mod variables;
mod window;
mod words;

use std::borrow::Cow;
use std::collections::BTreeMap;

pub use error::{Cause, ParseError};
pub(crate) use name_hints::unknown_column_hint;
pub(crate) use postgres::{
    Command, CopyFormat, CopyOptions, Dialect, Found, INFORMATION_SCHEMA, Modes, PG_CATALOG, PUBLIC, UNNAMED,
    parameter_index, parse_command, presented, presented_among,
};
pub(crate) use types::hides_built_in_type;
pub use words::{Name, is_reserved};

use crate::ast::{Expression, Parsed, Statement};
use crate::types::SqlType;
use lexer::{Kind, Token};

/// The types of `CREATE TYPE`, by name.
pub type Types = BTreeMap<String, SqlType>;
/// The variables of `DEFINE`, by name. `${NAME}` and `${name}` are the same variable.
pub type Variables = BTreeMap<String, String>;

/// Maximum number of bytes in a text, before and after variables are replaced.
pub const LENGTH_MAX: usize = 1 << 20;
/// Maximum depth of what is nested: a list of operators counts once for each, a parenthesis [`NESTED`] times.
const DEPTH_MAX: usize = 500;
/// What a recursion of the parser adds to the depth.
const NESTED: usize = 5;

/// Reads all statements of a text. Each ends with a semicolon.
///
/// A `CREATE TYPE` or `DEFINE` holds for the statements after it.
pub fn parse(text: &str, types: &Types, variables: &Variables) -> Result<Vec<Parsed>, ParseError> {
    let mut parser = Parser::new(text, types, variables)?;
    let mut statements = Vec::new();
    while parser.current().kind != Kind::End {
        let parsed = parser.parsed()?;
        parser.want(";")?;
        parser.remember(&parsed.statement);
        statements.push(parsed);
    }
    Ok(statements)
}

/// The spelling of each name in a statement, before conversion to upper case; `None` if it has several.
pub(crate) fn spellings(text: &str) -> BTreeMap<String, Option<String>> {
    let mut found = BTreeMap::new();
    for token in lexer::tokens(text).unwrap_or_default() {
        let written = text.get(token.start..token.end).unwrap_or_default();
        let (name, spelling) = match token.kind {
            Kind::Word | Kind::DigitWord => (written.to_uppercase(), written.to_owned()),
            Kind::QuotedName => (literal::unquoted(written), literal::unquoted(written)),
            _ => continue,
        };
        found.entry(name).or_insert_with(|| Some(spelling.clone())).take_if(|known| *known != spelling);
    }
    found
}

/// The topics that a name in a statement can mean, in their order of precedence.
pub(crate) fn topic_names(name: &str, statement: &str) -> Vec<String> {
    let mut names = vec![name.to_owned(), name.to_ascii_lowercase()];
    names.dedup();
    names.extend(spellings(statement).remove(name).flatten().filter(|typed| !names.contains(typed)));
    names
}

/// Cuts a text after its semicolons, without reading the statements. The last piece may have none.
pub fn split(text: &str) -> Result<Vec<&str>, ParseError> {
    let (mut pieces, mut start, mut end) = (Vec::new(), None, 0);
    for token in lexer::tokens(text)? {
        let is_last = token.kind == Kind::End;
        if !is_last {
            start = start.or(Some(token.start));
            end = token.end;
        }
        if is_last || text.get(token.start..token.end) == Some(";") {
            pieces.extend(start.take().and_then(|start| text.get(start..end)));
        }
    }
    Ok(pieces)
}

/// Reads one expression.
pub fn parse_expression(text: &str, types: &Types) -> Result<Expression, ParseError> {
    let mut parser = Parser::new(text, types, &Variables::new())?;
    let expression = parser.expression()?;
    if parser.current().kind == Kind::End { Ok(expression) } else { Err(parser.unexpected()) }
}

/// Reads the text of a type.
pub(crate) fn parse_type(text: &str) -> Result<SqlType> {
    Parser::new(text, &Types::new(), &Variables::new())?.sql_type()
}

type Result<T, E = ParseError> = std::result::Result<T, E>;

struct Parser<'a> {
    text: &'a str,
    tokens: Vec<Token>,
    position: usize,
    /// What may stand at the position, as far as it was looked for.
    expected: Vec<&'static str>,
    /// The same for the token before it, which may be a misspelt keyword that was taken for a name.
    expected_before: Vec<&'static str>,
    depth: usize,
    /// The position at which the last expression without operators began.
    operand_start: usize,
    /// How many types those of `CREATE TYPE` have brought into the text.
    expanded: usize,
    types: Cow<'a, Types>,
    /// By name in upper case.
    variables: Variables,
    replaced: variables::Replaced,
    /// Whether the current query is standard SQL.
    is_standard: bool,
    /// Whether a type such as `VARCHAR(20)` has been read.
    has_type_length: bool,
    /// The tokens of the current standard query whose expressions have been copied, once for each copy.
    copied: usize,
    paths: paths::Paths,
    /// Set in the session of a PostgreSQL client.
    postgres: Option<postgres::Postgres<'a>>,
}

impl<'a> Parser<'a> {
    fn new(text: &'a str, types: &'a Types, variables: &Variables) -> Result<Self> {
        if text.len() > LENGTH_MAX {
            return Err(ParseError::invalid(text, 0, format!("the text is longer than {LENGTH_MAX} bytes")));
        }
        Ok(Self {
            text,
            tokens: lexer::tokens(text)?,
            position: 0,
            expected: Vec::new(),
            expected_before: Vec::new(),
            depth: 0,
            operand_start: 0,
            expanded: 0,
            types: Cow::Borrowed(types),
            variables: variables.iter().map(|(name, value)| (name.to_ascii_uppercase(), value.clone())).collect(),
            replaced: variables::Replaced::default(),
            is_standard: false,
            has_type_length: false,
            copied: 0,
            paths: paths::Paths::default(),
            postgres: None,
        })
    }

    /// Notes what a statement means for those after it.
    fn remember(&mut self, statement: &Statement) {
        match statement {
            Statement::CreateType { name, sql_type, .. } if !self.types.contains_key(name) => {
                self.types.to_mut().insert(name.clone(), sql_type.clone());
            }
            Statement::DropType { name, .. } if self.types.contains_key(name) => {
                self.types.to_mut().remove(name);
            }
            Statement::Define { name, value } => {
                self.variables.insert(name.to_ascii_uppercase(), value.clone());
            }
            Statement::Undefine(name) => {
                self.variables.remove(&name.to_ascii_uppercase());
            }
            _ => {}
        }
        self.replaced.clear();
    }

    /// The token after the next `ahead` ones.
    fn peek(&self, ahead: usize) -> Token {
        let end = Token { kind: Kind::End, start: self.text.len(), end: self.text.len() };
        self.tokens.get(self.position + ahead).copied().unwrap_or(end)
    }

    fn current(&self) -> Token {
        self.peek(0)
    }

    fn text_of(&self, token: Token) -> &'a str {
        self.text.get(token.start..token.end).unwrap_or_default()
    }

    /// Whether a keyword or a symbol comes after the next `ahead` tokens.
    fn is(&self, ahead: usize, expected: &str) -> bool {
        let token = self.peek(ahead);
        matches!(token.kind, Kind::Word | Kind::Symbol) && self.text_of(token).eq_ignore_ascii_case(expected)
    }

    fn advance(&mut self) -> Token {
        let token = self.current();
        self.position += 1;
        self.expected_before = std::mem::take(&mut self.expected);
        token
    }

    fn skip(&mut self, count: usize) {
        for _ in 0..count {
            self.advance();
        }
    }

    /// Takes a keyword or a symbol if it comes next.
    fn take(&mut self, expected: &'static str) -> bool {
        let is_next = self.is(0, expected);
        if is_next {
            self.advance();
        } else {
            self.expected.push(expected);
        }
        is_next
    }

    /// Takes a keyword or a symbol, which must come next.
    fn want(&mut self, expected: &'static str) -> Result<()> {
        if self.take(expected) { Ok(()) } else { Err(self.unexpected()) }
    }

    /// Takes several keywords if all of them come next.
    fn take_all(&mut self, expected: &[&'static str]) -> bool {
        let are_next = expected.iter().enumerate().all(|(ahead, word)| self.is(ahead, word));
        if are_next {
            self.skip(expected.len());
        } else {
            self.expected.extend(expected.first());
        }
        are_next
    }

    /// Takes a token of a kind, which must come next.
    fn want_kind(&mut self, kind: Kind, name: &'static str) -> Result<&'a str> {
        if self.current().kind != kind {
            return Err(self.expecting(name));
        }
        let token = self.advance();
        Ok(self.text_of(token))
    }

    /// Reads elements with commas between them.
    fn list<T>(&mut self, element: impl Fn(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        let mut elements = vec![element(self)?];
        while self.take(",") {
            elements.push(element(self)?);
        }
        Ok(elements)
    }

    /// Reads what may have itself inside, to a bounded depth.
    fn nested<T>(&mut self, inner: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.deeper(NESTED)?;
        let result = inner(self);
        self.depth -= NESTED;
        result
    }

    fn deeper(&mut self, by: usize) -> Result<()> {
        if self.depth + by > DEPTH_MAX {
            return Err(self.invalid("the statement is nested too deeply. For a long chain of OR, write IN (…)"));
        }
        self.depth += by;
        Ok(())
    }

    /// The current token is not what the grammar wants.
    fn unexpected(&mut self) -> ParseError {
        let token = self.current();
        let mut expected = std::mem::take(&mut self.expected);
        let mut known = std::collections::BTreeSet::new();
        expected.retain(|expected| known.insert(*expected));
        let hint = self.dialect_hint(&expected).or_else(|| self.hint(&expected));
        let text = self.text_of(token);
        let found = match text.char_indices().nth(error::FOUND_MAX) {
            Some((end, _)) => format!("{}…", text.get(..end).unwrap_or_default()),
            None => text.to_owned(),
        };
        let found = (token.kind != Kind::End).then_some(found);
        ParseError::new(self.text, token.start, Cause::Syntax { found, expected, hint })
    }

    /// The current token is not the one thing that may stand here, beside what was looked for before.
    fn expecting(&mut self, expected: &'static str) -> ParseError {
        self.expected.push(expected);
        self.unexpected()
    }

    /// What was probably meant by the current token, or by the one before.
    fn hint(&self, expected: &[&'static str]) -> Option<String> {
        let word = |token: Token| (token.kind == Kind::Word).then(|| self.text_of(token));
        let before = self.position.checked_sub(1).and_then(|index| self.tokens.get(index)).copied();
        let misspelt = |word: &str, expected: &[&'static str]| {
            let keyword = error::resembling(word, expected)?;
            Some(format!("Did you mean {keyword} instead of {word}?"))
        };
        let current = word(self.current());
        let is = |found: Option<&str>, wanted: &str| found.is_some_and(|found| found.eq_ignore_ascii_case(wanted));
        if is(current, "EXCLUDE") {
            return Some("EXCLUDE is not supported: list the columns".to_owned());
        }
        let can_be_name = expected.contains(&error::NAME) || expected.contains(&error::EXPRESSION);
        let reserved =
            current.filter(|word| can_be_name && words::is_keyword(word) && !word.eq_ignore_ascii_case("FROM"));
        current
            .and_then(|word| misspelt(word, expected))
            .or_else(|| before.and_then(word).and_then(|word| misspelt(word, &self.expected_before)))
            .or_else(|| {
                reserved.map(|word| format!("{word} is a reserved word: enclose it in backticks to use it as a name"))
            })
    }

    /// The current token has no possible meaning.
    fn invalid(&self, cause: impl Into<String>) -> ParseError {
        ParseError::invalid(self.text, self.current().start, cause.into())
    }
}
