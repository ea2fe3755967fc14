//! What a statement means in the session of a PostgreSQL client: schemas, the case of names, parameters, and the
//! functions of the system catalog.
//!
//! The text of a parsed statement names each relation as the catalog does, so it needs no session to be read again.

mod command;
mod copy;

pub(crate) use command::{Command, Modes, parse_command};
pub(crate) use copy::{CopyFormat, CopyOptions};

use uuid::Uuid;

use super::lexer::Kind;
use super::literal::unquoted;
use super::words::Name;
use super::{ParseError, Parser, Result, Variables};
use crate::ast::Expression;
use crate::ast::relational::{Alias, Table};
use crate::types::{Field, SqlType};
use crate::value::Value;

/// The schema of all streams, tables, views and topics.
pub(crate) const PUBLIC: &str = "public";
pub(crate) const PG_CATALOG: &str = "pg_catalog";
pub(crate) const INFORMATION_SCHEMA: &str = "information_schema";
/// The name of a result column that has none.
pub(crate) const UNNAMED: &str = "?column?";
/// The protocol counts parameters in 16 bits.
const MAX_PARAMETERS: usize = 65_535;
const MAX_PARAMETER_BYTES: usize = 16 << 20;
/// What the body of a system function can add to the depth of its arguments.
const BODY_DEPTH: usize = 60;
/// Types whose values are OIDs that are written as names.
const OBJECT_TYPES: [&str; 4] = ["REGCLASS", "REGTYPE", "REGNAMESPACE", "REGPROC"];
/// The functions that are called without parentheses.
const SESSION_WORDS: [&str; 5] = ["CURRENT_USER", "SESSION_USER", "CURRENT_ROLE", "CURRENT_SCHEMA", "CURRENT_CATALOG"];

/// What the parser asks about a session.
pub(crate) trait Dialect {
    /// Whether a stream, a table or a view has exactly this name.
    fn is_declared(&self, name: &str) -> bool;

    /// The OID of the system table with a name such as `pg_catalog.pg_class`.
    fn system_table(&self, name: &str) -> Option<i32>;

    /// The expression that defines a system function, in which `$1` is the first argument.
    fn function(&self, name: &str, arguments: usize) -> Option<String>;
}

/// The state of the parser in a session.
pub(super) struct Postgres<'a> {
    dialect: &'a dyn Dialect,
    /// Empty while a statement is only described.
    values: &'a [Expression],
    /// The positions of the tokens that stood within `OPERATOR(…)`.
    wrapped_operators: Vec<usize>,
    found: Found,
}

/// What a statement has beside its syntax tree.
#[derive(Debug, Clone, Default)]
pub(crate) struct Found {
    /// The highest number of a parameter.
    pub(crate) parameters: usize,
    /// How often parameters occur.
    pub(crate) parameter_uses: usize,
    /// The parameters of `LIMIT` and `OFFSET`, from 0.
    pub(crate) counts: Vec<usize>,
    /// The size of the values that have replaced parameters.
    pub(crate) parameter_bytes: usize,
    pub(crate) reads_pg_index: bool,
    /// The quoted aliases in upper case, which clients expect unchanged.
    pub(crate) upper_aliases: Vec<String>,
}

/// The index of a parameter that has no value yet.
pub(crate) fn parameter_index(expression: &Expression) -> Option<usize> {
    let Expression::Call { name, arguments } = expression else { return None };
    name.strip_prefix('$').filter(|_| arguments.is_empty())?.parse::<usize>().ok()?.checked_sub(1)
}

/// A name as PostgreSQL's clients see it: one that needs no quotes is in lower case.
pub(crate) fn presented(name: &str) -> String {
    let lower = name.to_lowercase();
    if lower.to_uppercase() == name { lower } else { name.to_owned() }
}

/// The [presented] name of one of some fields. It keeps its case if another field has the name in lower case.
pub(crate) fn presented_among<'f>(name: &str, mut fields: impl Iterator<Item = &'f Field>) -> String {
    let lower = presented(name);
    if lower != name && fields.any(|field| field.name == lower) { name.to_owned() } else { lower }
}

impl Parser<'_> {
    /// The name after the next `ahead` tokens as PostgreSQL reads it.
    fn folded(&self, ahead: usize) -> Option<String> {
        let token = self.peek(ahead);
        match token.kind {
            Kind::Word | Kind::DigitWord => Some(self.text_of(token).to_lowercase()),
            Kind::QuotedName => Some(unquoted(self.text_of(token))),
            _ => None,
        }
    }

    /// The schema that comes next with its period.
    fn schema(&self) -> Option<&'static str> {
        let name = self.postgres.as_ref().filter(|_| self.is(1, ".")).and_then(|_| self.folded(0))?;
        [PUBLIC, PG_CATALOG, INFORMATION_SCHEMA].into_iter().find(|schema| *schema == name)
    }

    /// Writes a text in place of the next tokens, and takes them.
    fn replace(&mut self, count: usize, text: String) -> Result<()> {
        let place = self.current().start..self.peek(count - 1).end;
        self.replaced.add(place, text).map_err(|cause| self.invalid(cause))?;
        self.skip(count);
        Ok(())
    }

    /// Takes the schema before a function, or before the table of a column.
    pub(super) fn skip_schema(&mut self) -> Result<()> {
        if self.schema().is_some() && (self.is(3, "(") || self.is(3, ".")) {
            self.replace(2, String::new())
        } else {
            Ok(())
        }
    }

    /// Takes the schema before a type.
    pub(super) fn skip_type_schema(&mut self) -> Result<()> {
        if self.schema().is_some() { self.replace(2, String::new()) } else { Ok(()) }
    }

    /// Takes the name of a relation if it has a schema, or differs in case from that in the catalog.
    pub(super) fn relation_name(&mut self) -> Result<Option<String>> {
        let Some(Postgres { dialect, .. }) = self.postgres else { return Ok(None) };
        let at = if self.schema() == Some(PUBLIC) { 2 } else { 0 };
        let is_part_of_topic =
            self.peek(at).end == self.peek(at + 1).start && (self.is(at + 1, ".") || self.is(at + 1, "-"));
        let Some(folded) = self.folded(at).filter(|_| !is_part_of_topic) else { return Ok(None) };
        let (upper, is_quoted) = (folded.to_uppercase(), self.peek(at).kind == Kind::QuotedName);
        let (own, other) = if is_quoted { (&folded, &upper) } else { (&upper, &folded) };
        let is_other = !dialect.is_declared(own) && dialect.is_declared(other) && presented(other) == folded;
        if is_other {
            return self.replace(at + 1, Name(other).to_string()).map(|()| Some(other.clone()));
        }
        if at > 0 {
            self.replace(at, String::new())?;
        }
        Ok(None)
    }

    /// Takes the name of a system table.
    pub(super) fn system_table(&mut self) -> Option<Table> {
        let (dialect, schema) = (self.postgres.as_ref()?.dialect, self.schema());
        let at = if schema.is_some() { 2 } else { 0 };
        let table = self.folded(at).filter(|_| schema != Some(PUBLIC))?;
        let name = format!("{}.{table}", schema.unwrap_or(PG_CATALOG));
        (schema.is_some() || dialect.system_table(&name).is_some()).then(|| {
            self.skip(at + 1);
            self.postgres.iter_mut().for_each(|postgres| postgres.found.reads_pg_index |= table == "pg_index");
            Table::Aliased(Box::new(Table::Named(name)), Alias { name: table.to_uppercase(), columns: Vec::new() })
        })
    }

    /// Takes `$1`, which stands for its value. Without one, it is a call.
    pub(super) fn parameter(&mut self) -> Result<Expression> {
        let written = self.text_of(self.current());
        let number = written[1..].parse::<usize>().ok().filter(|number| (1..=MAX_PARAMETERS).contains(number));
        let (Some(number), Some(postgres)) = (number, &mut self.postgres) else {
            return Err(self.invalid("There is no such parameter"));
        };
        postgres.found.parameters = postgres.found.parameters.max(number);
        postgres.found.parameter_uses += 1;
        let value = postgres.values.get(number - 1).cloned();
        if let Some(Expression::Literal(literal)) = value.as_ref().map(Expression::uncast) {
            postgres.found.parameter_bytes += literal.weight();
        }
        if postgres.found.parameter_bytes > MAX_PARAMETER_BYTES {
            return Err(self.invalid("The query is too large after its parameters are replaced"));
        }
        self.advance();
        Ok(value.unwrap_or_else(|| Expression::Call { name: format!("${number}"), arguments: Vec::new() }))
    }

    /// The operand of `LIMIT`, `OFFSET` or `FETCH` in standard SQL; `None` for null.
    pub(super) fn row_count(&mut self, clause: &str) -> Result<Option<u64>> {
        let (start, operand) = (self.current().start, self.nested(Self::signed)?);
        if let (Some(index), Some(postgres)) = (parameter_index(operand.uncast()), &mut self.postgres) {
            postgres.found.counts.push(index);
            return Ok(None);
        }
        let count = match operand.uncast() {
            Expression::Literal(Value::Null) => return Ok(None),
            Expression::Literal(Value::Integer(count)) => u64::try_from(*count).ok(),
            Expression::Literal(Value::Bigint(count)) => u64::try_from(*count).ok(),
            Expression::Literal(Value::String(count)) => count.trim().parse().ok(),
            _ => None,
        };
        count.map(Some).ok_or_else(|| ParseError::invalid(self.text, start, format!("{clause} requires an integer")))
    }

    /// A call of a system function whose name has been taken, or else nothing.
    pub(super) fn system_call(&mut self, name: &str) -> Result<Option<Expression>> {
        let Some(Postgres { dialect, .. }) = self.postgres else { return Ok(None) };
        let (name, has_parentheses) = (name.to_uppercase(), self.is(0, "("));
        let is_defined = || (0..=4).any(|count| dialect.function(&name, count).is_some());
        if !(has_parentheses && is_defined() || SESSION_WORDS.contains(&name.as_str())) {
            return Ok(None);
        }
        let (start, mut arguments) = (self.size(), Vec::new());
        if has_parentheses && !self.take_all(&["(", ")"]) {
            self.deeper(BODY_DEPTH)?;
            arguments = self.parenthesized(Self::expression)?;
            self.depth -= BODY_DEPTH;
        }
        self.apply(&name, &arguments, start).map(Some)
    }

    /// The body of a system function for its arguments, which were read since the size was `start`.
    fn apply(&mut self, name: &str, arguments: &[Expression], start: usize) -> Result<Expression> {
        let dialect = self.postgres.as_ref().map(|postgres| postgres.dialect);
        let Some((dialect, body)) =
            dialect.and_then(|dialect| Some((dialect, dialect.function(name, arguments.len())?)))
        else {
            return Err(self.invalid(format!("{name} does not accept {} arguments", arguments.len())));
        };
        self.count_copies(body.matches('$').count(), start)?;
        let mut parser = Parser::new(&body, &self.types, &Variables::new())?;
        (parser.postgres, parser.is_standard) = (Some(Postgres::new(dialect, arguments)), true);
        let (expression, size) = (parser.expression()?, parser.size());
        self.copied += size;
        Ok(expression)
    }

    /// A cast to `regclass` or a similar type. It makes a name an OID, and an OID a name.
    pub(super) fn object_cast(&mut self, value: &Expression, start: usize) -> Result<Option<Expression>> {
        let Some(name) = OBJECT_TYPES.into_iter().find(|name| self.postgres.is_some() && self.is(0, name)) else {
            return Ok(None);
        };
        self.advance();
        self.deeper(BODY_DEPTH)?;
        let is_name = match value.uncast() {
            Expression::Literal(Value::String(text)) => text.parse::<u32>().is_err(),
            operand => matches!(value, Expression::Cast(_, SqlType::String)) || parameter_index(operand).is_some(),
        };
        let oid = match value.uncast() {
            _ if !is_name => Expression::Cast(Box::new(value.clone()), SqlType::Integer),
            // Unlike the subquery for any other name, a constant can stand in the condition of an outer join.
            Expression::Literal(Value::String(text))
                if name == "REGCLASS"
                    && let Some(oid) = self.system_oid(text) =>
            {
                Expression::Cast(Box::new(Expression::Literal(Value::Integer(oid))), SqlType::Integer)
            }
            operand if parameter_index(operand).is_some() => {
                let text = Expression::Cast(Box::new(value.clone()), SqlType::String);
                Expression::Cast(Box::new(text), SqlType::Integer)
            }
            _ => self.apply(&format!("TO_{name}"), std::slice::from_ref(value), start)?,
        };
        let is_constant = matches!(value.uncast(), Expression::Literal(_));
        let next_type = if self.is(0, "::") { self.folded(if self.is(2, ".") { 3 } else { 1 }) } else { None };
        match next_type.map_or(!is_name && !is_constant, |next| ["text", "varchar", "name"].contains(&next.as_str())) {
            true => self.apply(&format!("{name}OUT"), &[oid], start).map(Some),
            false => Ok(Some(oid)),
        }
    }

    /// A cast to `json`, `jsonb` or `uuid`, which the engine lacks. It is accepted where their absence changes no
    /// result.
    pub(super) fn cast_without_type(&mut self, value: &Expression) -> Result<Option<Expression>> {
        let is_next = |name: &&str| self.postgres.is_some() && self.is(0, name) && !self.types.contains_key(*name);
        let Some(name) = ["JSON", "JSONB", "UUID"].into_iter().find(is_next) else { return Ok(None) };
        let after = (1..).find(|ahead| !self.is(*ahead, ")")).unwrap_or(1);
        let cast = match (name, value.uncast()) {
            _ if self.is(1, "[") => return Err(self.invalid(format!("An array of {name} is not supported"))),
            ("JSON", _) => value.clone(),
            ("JSONB", _) if self.is(after, "->") => value.clone(),
            ("JSONB", _) => return Err(self.invalid("JSONB is not supported, except before -> or ->>. Use JSON")),
            (_, Expression::Literal(Value::String(text))) => {
                let uuid = Uuid::try_parse(text).map_err(|_| self.invalid("The text is not a valid UUID"))?;
                Expression::Literal(Value::string(uuid.to_string()))
            }
            (_, operand) if *operand == Expression::Literal(Value::Null) || parameter_index(operand).is_some() => {
                value.clone()
            }
            _ => return Err(self.invalid("A cast of a column to UUID is not supported. Compare its text")),
        };
        self.advance();
        Ok(Some(cast))
    }

    fn system_oid(&self, name: &str) -> Option<i32> {
        let dialect = self.postgres.as_ref()?.dialect;
        dialect.system_table(name).or_else(|| dialect.system_table(&format!("{PG_CATALOG}.{name}")))
    }

    /// Whether the next operator was written as `OPERATOR(pg_catalog.+)`, which has the precedence of `||`.
    pub(super) fn is_wrapped_operator(&self) -> bool {
        let is_wrapped = |postgres: &Postgres<'_>| postgres.wrapped_operators.binary_search(&self.position).is_ok();
        self.postgres.as_ref().is_some_and(is_wrapped)
    }

    /// Notes an alias that has just been taken.
    pub(super) fn note_alias(&mut self, alias: &str) {
        let is_quoted = self.tokens[self.position - 1].kind == Kind::QuotedName;
        if let Some(postgres) = self.postgres.as_mut().filter(|_| is_quoted && presented(alias) != alias) {
            postgres.found.upper_aliases.push(alias.to_owned());
        }
    }

    /// The name that PostgreSQL gives to the expression that has been read since the position `start`.
    pub(super) fn column_name(&self, expression: &Expression, start: usize) -> Option<String> {
        self.postgres.as_ref()?;
        let tokens = Vec::from_iter(self.tokens[start..self.position].iter().map(|token| self.text_of(*token)));
        let mut rest = &tokens[..];
        // A cast keeps the name of its operand.
        while let [first, "(", inner @ ..] | [first, ".", inner @ ..] = rest
            && ["CAST", PG_CATALOG].iter().any(|word| word.eq_ignore_ascii_case(first))
        {
            rest = inner;
        }
        let mut depth = 0;
        let outside = rest.iter().filter(|token| {
            let was_outside = depth == 0;
            depth += i32::from(matches!(**token, "(" | "[")) - i32::from(matches!(**token, ")" | "]"));
            was_outside && depth == 0
        });
        let is_end =
            |token: &str| ["::", "AS", "FILTER", "OVER", "WITHIN"].iter().any(|end| end.eq_ignore_ascii_case(token));
        let name = match (expression.uncast(), &Vec::from_iter(outside.copied().take_while(|token| !is_end(token)))[..])
        {
            (Expression::Case { .. }, [first, ..]) if first.eq_ignore_ascii_case("CASE") => "CASE",
            (Expression::Subquery(subquery), []) if let Some(name) = subquery.query.first_name() => return Some(name),
            (Expression::Literal(_), [only]) if ["TRUE", "FALSE", "NULL"].contains(&&*only.to_uppercase()) => UNNAMED,
            (_, [only] | [_, ".", only]) if super::lexer::is_word(only) => only,
            // The value of a parameter is a cast.
            _ if tokens.iter().all(|token| token.starts_with(['$', '(', ')'])) => UNNAMED,
            (Expression::Call { name, .. }, _) if name == "TO_INTERVAL" => "INTERVAL",
            _ if let Expression::Cast(_, sql_type) = expression => sql_type.name_in_postgres(),
            _ => UNNAMED,
        };
        Some(name.to_uppercase())
    }
}

impl<'a> Postgres<'a> {
    fn new(dialect: &'a dyn Dialect, values: &'a [Expression]) -> Self {
        Self { dialect, values, wrapped_operators: Vec::new(), found: Found::default() }
    }
}
