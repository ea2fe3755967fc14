//! Expressions, by precedence.

use std::borrow::Cow;

use super::error::{EXPRESSION, NAME, OPERATOR};
use super::lexer::Kind;
use super::literal::unquoted;
use super::standard::{binary, call, like_ignoring_case};
use super::variables::Replacement;
use super::{ParseError, Parser, Result, words};
use crate::ast::relational::{AggregateCall, Usage};
use crate::ast::{Expression, Operator, TimeUnit};
use crate::time::{format_timestamp, iso_date, iso_timestamp, parse_time};
use crate::types::SqlType;
use crate::value::Value;

/// How strongly operators bind, the weakest first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Level {
    Or,
    And,
    Not,
    /// Comparisons and `IS`, `IN`, `LIKE`, `BETWEEN`. They do not follow one another: `a = b = c` is no expression.
    Predicate,
    /// As in PostgreSQL, also `~` and its variants.
    Concatenate,
    Add,
    Multiply,
}

/// Operators between two expressions with their levels.
const OPERATORS: [(&str, Operator, Level); 15] = [
    ("OR", Operator::Or, Level::Or),
    ("AND", Operator::And, Level::And),
    ("=", Operator::Equal, Level::Predicate),
    ("<>", Operator::NotEqual, Level::Predicate),
    ("!=", Operator::NotEqual, Level::Predicate),
    ("<", Operator::Less, Level::Predicate),
    ("<=", Operator::LessOrEqual, Level::Predicate),
    (">", Operator::Greater, Level::Predicate),
    (">=", Operator::GreaterOrEqual, Level::Predicate),
    ("||", Operator::Concatenate, Level::Concatenate),
    ("+", Operator::Add, Level::Add),
    ("-", Operator::Subtract, Level::Add),
    ("*", Operator::Multiply, Level::Multiply),
    ("/", Operator::Divide, Level::Multiply),
    ("%", Operator::Modulo, Level::Multiply),
];

/// The functions that take a unit. In other calls, `DAYS` is a column.
const WITH_UNIT: [&str; 6] = ["DATEADD", "DATESUB", "TIMEADD", "TIMESUB", "TIMESTAMPADD", "TIMESTAMPSUB"];

/// Units that are reserved words. `DAY` as an argument is a column.
const UNITS: [(&str, TimeUnit); 8] = [
    ("MILLISECONDS", TimeUnit::Milliseconds),
    ("MILLISECOND", TimeUnit::Milliseconds),
    ("SECONDS", TimeUnit::Seconds),
    ("MINUTES", TimeUnit::Minutes),
    ("HOURS", TimeUnit::Hours),
    ("DAYS", TimeUnit::Days),
    ("MONTHS", TimeUnit::Months),
    ("YEARS", TimeUnit::Years),
];

impl Level {
    /// The next stronger level.
    fn above(self) -> Self {
        match self {
            Self::Or => Self::And,
            Self::And => Self::Not,
            Self::Not => Self::Predicate,
            Self::Predicate => Self::Concatenate,
            Self::Concatenate => Self::Add,
            Self::Add | Self::Multiply => Self::Multiply,
        }
    }
}

impl Parser<'_> {
    /// An expression.
    pub(super) fn expression(&mut self) -> Result<Expression> {
        self.nested(|parser| parser.operation(Level::Or))
    }

    /// An expression without comparisons and `AND`, unless they are in parentheses.
    pub(super) fn value_expression(&mut self) -> Result<Expression> {
        self.nested(|parser| parser.operation(Level::Concatenate))
    }

    /// Operators of a level or stronger ones with what is between them.
    fn operation(&mut self, least: Level) -> Result<Expression> {
        let depth = self.depth;
        let mut greatest = Level::Multiply;
        let left = if least <= Level::Not && self.is(0, "NOT") {
            greatest = Level::And;
            self.advance();
            Expression::Not(Box::new(self.nested(|parser| parser.operation(Level::Not))?))
        } else {
            self.signed()?
        };
        let result = self.operators(left, least, greatest);
        self.depth = depth;
        result
    }

    /// The operators after a first operand. Its large stack frame is not in use while that operand is parsed.
    fn operators(&mut self, mut left: Expression, least: Level, mut greatest: Level) -> Result<Expression> {
        loop {
            // What follows contains the expression so far.
            self.deeper(1)?;
            let fits = |level: Level| least <= level && level <= greatest;
            if fits(Level::Predicate) {
                let (result, is_predicate) = self.word_predicate(left)?;
                left = result;
                if is_predicate {
                    // In PostgreSQL, `IS` can also follow a comparison.
                    greatest = if self.is_standard && self.is(0, "IS") { Level::Predicate } else { Level::And };
                    continue;
                }
            }
            if fits(Level::Concatenate) && self.is_regex_operator() {
                left = self.regex_match(left, |parser| parser.operation(Level::Add))?;
                greatest = Level::Concatenate;
                continue;
            }
            if fits(Level::Concatenate) && self.is_standard && self.is(0, "&") {
                self.advance();
                left = call("BITAND", [left, self.nested(|parser| parser.operation(Level::Add))?]);
                greatest = Level::Concatenate;
                continue;
            }
            if fits(Level::Concatenate) && self.is_json_operator() {
                left = self.json_path(left, |parser| parser.operation(Level::Add))?;
                greatest = Level::Concatenate;
                continue;
            }
            let Some((_, operator, own)) = OPERATORS.into_iter().find(|(text, ..)| self.is(0, text)) else { break };
            let level = if self.is_wrapped_operator() { Level::Concatenate } else { own };
            if !fits(level) {
                break;
            }
            self.advance();
            if own == Level::Predicate && self.is_quantifier() {
                (left, greatest) = (self.quantified(left, operator)?, Level::And);
                continue;
            }
            let right = match level {
                // The stronger of two equal levels is the one on the left.
                Level::Multiply => self.signed()?,
                _ => self.nested(|parser| parser.operation(level.above()))?,
            };
            left = Expression::Binary { operator, left: Box::new(left), right: Box::new(right) };
            let ends_predicates = level == Level::Predicate && !(self.is_standard && self.is(0, "IS"));
            greatest = if ends_predicates { Level::And } else { level };
        }
        self.expected.push(OPERATOR);
        Ok(left)
    }

    /// `IS`, `BETWEEN`, `IN` and `LIKE`, if one of them follows a value.
    fn word_predicate(&mut self, value: Expression) -> Result<(Expression, bool)> {
        let is_word = |parser: &Self, ahead| {
            ["BETWEEN", "IN", "LIKE"].iter().any(|word| parser.is(ahead, word)) || parser.is_ilike(ahead)
        };
        if self.is(0, "IS") {
            self.advance();
            return Ok((self.is_predicate(value)?, true));
        }
        let is_negated = self.is(0, "NOT") && is_word(self, 1);
        if is_negated {
            self.advance();
        } else if !is_word(self, 0) {
            return Ok((value, false));
        }
        let value = Box::new(value);
        let predicate = if self.take("BETWEEN") {
            let low = Box::new(self.value_expression()?);
            self.want("AND")?;
            Expression::Between { value, low, high: Box::new(self.value_expression()?) }
        } else if self.take("IN") {
            self.in_predicate(value)?
        } else {
            let ignores_case = self.is(0, "ILIKE");
            self.advance();
            let pattern = Box::new(self.value_expression()?);
            let escape = if self.take("ESCAPE") { Some(self.character()?) } else { None };
            if ignores_case {
                like_ignoring_case(*value, *pattern, escape)
            } else {
                Expression::Like { value, pattern, escape }
            }
        };
        Ok((if is_negated { Expression::Not(Box::new(predicate)) } else { predicate }, true))
    }

    /// What stands after `IN`.
    fn in_predicate(&mut self, value: Box<Expression>) -> Result<Expression> {
        if self.encloses_query(0) {
            return self.subquery(Usage::Any(*value, Operator::Equal));
        }
        self.want("(")?;
        let list = self.list(Self::expression)?;
        self.want(")").map(|()| Expression::In { value, list })
    }

    /// What stands after `IS`.
    fn is_predicate(&mut self, value: Expression) -> Result<Expression> {
        let is_negated = self.take("NOT");
        let value = Box::new(value);
        if self.take("NULL") {
            return Ok(Expression::IsNull { value, is_negated });
        }
        if let Some(truth) = [("TRUE", true), ("FALSE", false)].into_iter().find(|(word, _)| self.take(word)) {
            let operator = if is_negated { Operator::Distinct } else { Operator::NotDistinct };
            return Ok(binary(operator, *value, Expression::Literal(Value::Boolean(truth.1))));
        }
        self.want("DISTINCT")?;
        self.want("FROM")?;
        let operator = if is_negated { Operator::NotDistinct } else { Operator::Distinct };
        Ok(Expression::Binary { operator, left: value, right: Box::new(self.value_expression()?) })
    }

    /// A string of one character.
    fn character(&mut self) -> Result<char> {
        let error = self.invalid("ESCAPE requires exactly one character");
        let text = self.string()?;
        let mut characters = text.chars();
        match (characters.next(), characters.next()) {
            (Some(character), None) => Ok(character),
            _ => Err(error),
        }
    }

    /// An expression with its signs. The minus of a number belongs to the number.
    pub(super) fn signed(&mut self) -> Result<Expression> {
        let is_minus = self.is(0, "-");
        let is_separate = self.is_standard && (self.peek(1).kind == Kind::Float || self.is(2, "::"));
        if (is_minus && (!self.is_number() || is_separate)) || self.is(0, "+") {
            self.advance();
            let value = Box::new(self.nested(Self::signed)?);
            return Ok(Expression::Sign { is_minus, value });
        }
        let start = (self.position, self.size());
        let base = self.primary()?;
        self.suffixes(base, start)
    }

    /// The subscripts, fields and casts after an operand that begins at this position and size.
    fn suffixes(&mut self, mut base: Expression, (start, size): (usize, usize)) -> Result<Expression> {
        let depth = self.depth;
        loop {
            self.deeper(1)?;
            if self.is_standard && self.is(0, "COLLATE") && self.peek(1).kind != Kind::Symbol && !self.is(1, "FROM") {
                self.collation()?;
            } else if self.is(0, "[") {
                self.advance();
                let index = Box::new(self.value_expression()?);
                self.want("]")?;
                base = Expression::Subscript(Box::new(base), index);
            } else if self.is_field_operator() && !self.is(1, "*") && !self.is_json_operator() {
                self.take_field_operator()?;
                base = Expression::Field(Box::new(base), self.name()?);
            } else if self.is(0, "::") {
                self.advance();
                base = self.cast_of(base, size)?;
                base = if self.is_standard { base } else { base.with_double_colon() };
            } else if self.is_standard && self.take_all(&["AT", "TIME", "ZONE"]) {
                base = call("TIMEZONE", [self.primary()?, base]);
            } else {
                self.depth = depth;
                self.operand_start = start;
                return Ok(base);
            }
        }
    }

    /// An expression without operators.
    fn primary(&mut self) -> Result<Expression> {
        if let Some(number) = self.exact_number() {
            return Ok(number);
        }
        if let Some(value) = self.literal_if()? {
            return Ok(Expression::Literal(value));
        }
        if self.current().kind == Kind::Parameter {
            return self.parameter();
        }
        if self.encloses_query(0) {
            return self.subquery(Usage::Scalar);
        }
        if self.is(0, "ARRAY") && self.encloses_query(1) {
            return self.array_of_query();
        }
        if self.is(0, "EXISTS") && self.encloses_query(1) {
            self.advance();
            return self.subquery(Usage::Exists);
        }
        if self.is(0, "(") {
            self.advance();
            let inner = self.expression()?;
            if self.is_standard && self.take(",") {
                return self.row_comparison(inner);
            }
            self.want(")")?;
            return Ok(inner);
        }
        if self.is(0, "CASE") {
            return self.case();
        }
        if self.is(0, "CAST") {
            return self.cast();
        }
        if self.is(0, "ARRAY") && self.is(1, "[") {
            return self.bracketed("]", Self::expression).map(Expression::Array);
        }
        if self.is(0, "MAP") && self.is(1, "(") {
            return self.bracketed(")", |parser| parser.assigned(Self::expression)).map(Expression::Map);
        }
        if self.is(0, "STRUCT") && self.is(1, "(") {
            return self.bracketed(")", |parser| parser.assigned(Self::name)).map(Expression::Struct);
        }
        if self.is_standard && self.is_typed_literal() {
            let sql_type = self.sql_type()?;
            return Ok(Expression::Cast(Box::new(Expression::Literal(Value::string(self.string()?))), sql_type));
        }
        if self.peek(1).kind == Kind::Text && ["DATE", "TIME", "TIMESTAMP"].iter().any(|word| self.is(0, word)) {
            return self.time_literal();
        }
        if self.is_interval() { self.interval() } else { self.named() }
    }

    /// Whether a string with its type before it comes next.
    fn is_typed_literal(&self) -> bool {
        let has_zone = self.is(0, "TIMESTAMP") && self.is(2, "TIME") && self.is(3, "ZONE");
        self.peek(if has_zone { 4 } else { 1 }).kind == Kind::Text
            && ["DATE", "TIME", "TIMESTAMP", "TIMESTAMPTZ", "NUMERIC", "DECIMAL"].iter().any(|word| self.is(0, word))
    }

    /// `DATE '…'`, `TIME '…'` or `TIMESTAMP '…'`, as a cast of the string.
    fn time_literal(&mut self) -> Result<Expression> {
        let start = self.current().start;
        let (sql_type, text) = (self.sql_type()?, self.string()?);
        let valid = match sql_type {
            SqlType::Date => iso_date(&text).map(|_| text),
            SqlType::Time => parse_time(&text).ok().map(|_| text),
            _ => iso_timestamp(&text).map(|(ms, _)| format_timestamp(ms)),
        };
        let invalid = || ParseError::invalid(self.text, start, format!("the string is not an ISO 8601 {sql_type}"));
        let literal = Expression::Literal(Value::string(valid.ok_or_else(invalid)?));
        Ok(Expression::Cast(Box::new(literal), sql_type))
    }

    /// `ARRAY[…]` and the like, whose elements may be none.
    fn bracketed<T>(&mut self, close: &'static str, element: impl Fn(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        self.skip(2);
        if self.take(close) {
            return Ok(Vec::new());
        }
        let elements = self.list(element)?;
        self.want(close)?;
        Ok(elements)
    }

    /// `key := value`.
    fn assigned<K>(&mut self, key: impl Fn(&mut Self) -> Result<K>) -> Result<(K, Expression)> {
        let key = key(self)?;
        self.want(":=")?;
        Ok((key, self.expression()?))
    }

    fn case(&mut self) -> Result<Expression> {
        self.want("CASE")?;
        let read = if self.is_standard { Self::expression } else { Self::value_expression };
        let operand = if self.is(0, "WHEN") { None } else { Some(Box::new(read(self)?)) };
        self.want("WHEN")?;
        let mut branches = Vec::new();
        loop {
            let condition = self.expression()?;
            self.want("THEN")?;
            branches.push((condition, self.expression()?));
            if !self.take("WHEN") {
                break;
            }
        }
        let otherwise = if self.take("ELSE") { Some(Box::new(self.expression()?)) } else { None };
        self.want("END")?;
        Ok(Expression::Case { operand, branches, otherwise })
    }

    fn cast(&mut self) -> Result<Expression> {
        self.want("CAST")?;
        self.want("(")?;
        let (depth, size, value) = (self.depth, self.size(), self.expression()?);
        self.want("AS")?;
        let cast = self.cast_of(value, size)?;
        self.depth = depth;
        self.want(")").map(|()| cast)
    }

    /// A column or a call.
    fn named(&mut self) -> Result<Expression> {
        self.skip_schema()?;
        if let Some(name) = ["LEFT", "RIGHT"].into_iter().find(|name| self.is(0, name) && self.is(1, "(")) {
            self.advance();
            return self.call(name.to_owned());
        }
        let is_keyword = self.current().kind == Kind::Word && words::is_keyword(self.text_of(self.current()));
        if is_keyword || matches!(self.current().kind, Kind::Symbol | Kind::End) {
            return Err(self.expecting(EXPRESSION));
        }
        let name = if self.current().kind == Kind::Variable {
            match self.variable()? {
                Replacement::Literal(value) => return Ok(Expression::Literal(value)),
                Replacement::Name(written) => in_its_case(&written),
            }
        } else {
            self.name()?
        };
        if let Some(call) = self.system_call(&name)? {
            return Ok(call);
        }
        if self.is(0, "(") {
            return self.call(name);
        }
        if self.is_source_period(0) {
            self.take_source_period(&name);
            return Ok(Expression::Column { source: Some(name), name: self.label()? });
        }
        Ok(Expression::Column { source: None, name })
    }

    /// What follows the name of a function.
    fn call(&mut self, name: String) -> Result<Expression> {
        if let Some(expression) = self.keyword_call(&name)? {
            return Ok(expression);
        }
        let mut call = AggregateCall { name, ..AggregateCall::default() };
        self.want("(")?;
        if self.is(1, ")") && self.take("*") {
            call.arguments.push(Expression::Star);
        } else if !self.is(0, ")") {
            call.is_distinct = !(self.is_standard && self.take("ALL")) && self.take_standard("DISTINCT", "DISTINCT")?;
            call.arguments = self.arguments(WITH_UNIT.iter().any(|known| known.eq_ignore_ascii_case(&call.name)))?;
            if self.is_standard {
                call.order_by = self.order_by()?;
            }
        }
        self.want(")")?;
        self.call_clauses(call)
    }

    /// The arguments of a call. Lambdas are the last.
    fn arguments(&mut self, takes_unit: bool) -> Result<Vec<Expression>> {
        let mut arguments = vec![if takes_unit { self.unit_or_expression()? } else { self.expression()? }];
        while self.take(",") {
            let is_after_lambda = matches!(arguments.last(), Some(Expression::Lambda { .. }));
            if is_after_lambda && !self.is_lambda() {
                return Err(self.invalid("only lambdas can follow a lambda argument"));
            }
            arguments.push(if self.is_lambda() { self.lambda()? } else { self.expression()? });
        }
        Ok(arguments)
    }

    pub(super) fn unit(&self) -> Option<TimeUnit> {
        UNITS.into_iter().find(|(word, _)| self.is(0, word)).map(|(_, unit)| unit)
    }

    fn unit_or_expression(&mut self) -> Result<Expression> {
        match self.unit() {
            Some(unit) => {
                self.advance();
                Ok(Expression::Unit(unit))
            }
            None => self.expression(),
        }
    }

    /// Whether `x =>` or `(x, y) =>` comes next.
    fn is_lambda(&self) -> bool {
        if !self.is(0, "(") {
            return self.is(1, "=>");
        }
        let is_name = |ahead| !matches!(self.peek(ahead).kind, Kind::Symbol | Kind::End);
        let mut ahead = 1;
        while is_name(ahead) && self.is(ahead + 1, ",") {
            ahead += 2;
        }
        is_name(ahead) && self.is(ahead + 1, ")") && self.is(ahead + 2, "=>")
    }

    fn lambda(&mut self) -> Result<Expression> {
        let parameters = if self.take("(") {
            let names = self.list(Self::name)?;
            self.want(")")?;
            names
        } else {
            vec![self.name()?]
        };
        self.want("=>")?;
        Ok(Expression::Lambda { parameters, body: Box::new(self.expression()?) })
    }

    /// A name: in upper case, unless it is in quotes.
    pub(super) fn name(&mut self) -> Result<String> {
        self.written_name().map(|written| in_its_case(&written))
    }

    /// A name after `AS` or a period, where PostgreSQL also accepts keywords.
    pub(super) fn label(&mut self) -> Result<String> {
        if self.postgres.is_none() || self.current().kind != Kind::Word {
            return self.name();
        }
        let token = self.advance();
        Ok(self.text_of(token).to_uppercase())
    }

    /// A name as it is written, with its quotes.
    pub(super) fn written_name(&mut self) -> Result<Cow<'_, str>> {
        let token = self.current();
        let text = self.text_of(token);
        match token.kind {
            Kind::Variable => match self.variable()? {
                Replacement::Name(written) => Ok(Cow::Owned(written)),
                Replacement::Literal(_) => Err(self.not_replaceable("a name")),
            },
            Kind::Word if words::is_keyword(text) => Err(self.expecting(NAME)),
            Kind::Word | Kind::DigitWord | Kind::QuotedName => {
                self.advance();
                Ok(Cow::Borrowed(text))
            }
            _ => Err(self.expecting(NAME)),
        }
    }
}

/// A written name in the case in which it is compared.
fn in_its_case(written: &str) -> String {
    if written.starts_with(['`', '"']) { unquoted(written) } else { written.to_uppercase() }
}
