//! Expressions of standard SQL that ksqlDB lacks. Each becomes a function call or an operator that ksqlDB has.
//!
//! None of their keywords is reserved: each is recognized only where it could not be a name.

use super::lexer::Kind;
use super::{Parser, Result};
use crate::ast::{Expression, Operator};
use crate::functions::fold_case;
use crate::time::Interval;
use crate::types::SqlType;
use crate::value::Value;

pub(super) fn call<const N: usize>(name: &str, arguments: [Expression; N]) -> Expression {
    Expression::Call { name: name.to_owned(), arguments: arguments.into() }
}

pub(super) fn binary(operator: Operator, left: Expression, right: Expression) -> Expression {
    Expression::Binary { operator, left: Box::new(left), right: Box::new(right) }
}

fn text(text: impl AsRef<str>) -> Expression {
    Expression::Literal(Value::string(text))
}

/// `ILIKE`. A constant pattern stays constant, so that it is compiled once.
pub(super) fn like_ignoring_case(value: Expression, pattern: Expression, escape: Option<char>) -> Expression {
    let lower = |operand| match operand {
        Expression::Literal(Value::String(constant)) => Box::new(text(fold_case(&constant))),
        other => Box::new(call("CASEFOLD", [other])),
    };
    Expression::Like { value: lower(value), pattern: lower(pattern), escape: escape.map(|c| c.to_ascii_lowercase()) }
}

impl Parser<'_> {
    /// Whether `~` or `~~`, which is `LIKE`, comes next, also with `!` before it or `*` after it.
    pub(super) fn is_regex_operator(&self) -> bool {
        ["~", "~*", "!~", "!~*", "~~", "~~*", "!~~", "!~~*"].iter().any(|operator| self.is(0, operator))
    }

    /// One of these operators with its pattern, which `operand` reads.
    pub(super) fn regex_match(
        &mut self,
        value: Expression,
        operand: fn(&mut Self) -> Result<Expression>,
    ) -> Result<Expression> {
        let token = self.advance();
        let operator = self.text_of(token);
        let found = match (self.nested(operand)?, operator.trim_start_matches('!')) {
            (pattern, "~") => call("REGEXP_LIKE", [value, pattern]),
            (pattern, "~*") => call("REGEXP_LIKE", [value, pattern, text("i")]),
            (pattern, "~~") => Expression::Like { value: Box::new(value), pattern: Box::new(pattern), escape: None },
            (pattern, _) => like_ignoring_case(value, pattern, None),
        };
        Ok(if operator.starts_with('!') { Expression::Not(Box::new(found)) } else { found })
    }

    /// Whether `ILIKE` is an operator here, and not the alias of a column.
    pub(super) fn is_ilike(&self, ahead: usize) -> bool {
        self.is(ahead, "ILIKE") && !self.is(ahead + 1, ",") && !self.is(ahead + 1, "FROM")
    }

    /// Whether `->>` comes next, or `->` with a constant key.
    pub(super) fn is_json_operator(&self) -> bool {
        self.is_standard
            && self.is(0, "->")
            && (self.is(1, ">") || matches!(self.peek(1).kind, Kind::Text | Kind::Integer))
    }

    /// A path such as `->'a'->0->>'b'`. There is no type for JSON, so its result must be text.
    pub(super) fn json_path(
        &mut self,
        value: Expression,
        operand: fn(&mut Self) -> Result<Expression>,
    ) -> Result<Expression> {
        let mut arguments = vec![value];
        while !self.take_all(&["->", ">"]) {
            if !self.take("->") {
                return Err(self.invalid("A JSON path must end with ->>, which returns text"));
            }
            arguments.push(Expression::Literal(self.literal()?));
        }
        arguments.push(self.literal_if()?.map_or_else(|| self.nested(operand), |key| Ok(Expression::Literal(key)))?);
        Ok(Expression::Call { name: "JSON_EXTRACT_PATH_TEXT".to_owned(), arguments })
    }

    /// A number that standard SQL reads as `NUMERIC`, unlike ksqlDB: one with an exponent, or beyond `BIGINT`.
    pub(super) fn exact_number(&mut self) -> Option<Expression> {
        let digits = self.text_of(self.current());
        let is_exact = match self.current().kind {
            Kind::Float => true,
            Kind::Integer => digits.parse::<i64>().is_err(),
            _ => false,
        };
        (self.is_standard && is_exact).then(|| {
            self.advance();
            Expression::Cast(Box::new(text(digits)), SqlType::Numeric)
        })
    }

    /// The comparison of two rows, such as `(a, b) = (c, d)` or `(a, b) IN ((1, 2))`, after the first comma.
    pub(super) fn row_comparison(&mut self, first: Expression) -> Result<Expression> {
        let left = Vec::from_iter(std::iter::once(first).chain(self.list(Self::expression)?));
        self.want(")")?;
        let is_list = (self.is(0, "IN") || self.is(1, "IN")) && !self.encloses_query(1 + usize::from(self.is(1, "IN")));
        if !(is_list || ["=", "<>", "!="].iter().any(|operator| self.is(0, operator))) {
            return Err(self.invalid("Row values support only =, <> and IN with a list: compare each column instead"));
        }
        let is_negated = self.take("NOT") || self.take("<>") || self.take("!=");
        let _ = self.take("IN") || self.take("=");
        let row = |parser: &mut Self| {
            let (start, right) = (parser.position, parser.parenthesized(Self::expression)?);
            // Each row copies the left side, and lengthens a chain of operators.
            parser.deeper(1 + right.len() / 2 + (parser.position - start) / 1_000)?;
            let equalities = left.iter().zip(&right).map(|(a, b)| binary(Operator::Equal, a.clone(), b.clone()));
            let all = equalities.reduce(|all, next| binary(Operator::And, all, next));
            all.filter(|_| left.len() == right.len()).ok_or_else(|| parser.invalid("The rows differ in length"))
        };
        if left.iter().any(|operand| !matches!(operand, Expression::Column { .. } | Expression::Literal(_))) && is_list
        {
            return Err(self.invalid("A row before IN can contain only columns and constants"));
        }
        let rows = if is_list { self.parenthesized(row)? } else { vec![row(self)?] };
        let any = rows.into_iter().reduce(|all, next| binary(Operator::Or, all, next));
        let any = any.ok_or_else(|| self.expecting("a row"))?;
        Ok(if is_negated { Expression::Not(Box::new(any)) } else { any })
    }

    /// `COLLATE` with a collation that compares text as the engine does.
    pub(super) fn collation(&mut self) -> Result<()> {
        self.advance();
        self.skip_type_schema()?;
        let name = self.text_of(self.current());
        match ["default", "\"default\"", "\"C\"", "\"POSIX\""].iter().any(|known| known.eq_ignore_ascii_case(name)) {
            true => self.want_kind(self.current().kind, "a collation").map(drop),
            false => Err(self.invalid("Only the collation \"C\" is supported")),
        }
    }

    /// The type after `AS` or `::`. The value has been read since the size was `start`.
    pub(super) fn cast_of(&mut self, value: Expression, start: usize) -> Result<Expression> {
        self.skip_type_schema()?;
        if let Some(cast) = self.object_cast(&value, start)? {
            return Ok(cast);
        }
        if let Some(cast) = self.cast_without_type(&value)? {
            return Ok(cast);
        }
        if self.is(0, "INTERVAL") && !self.types.contains_key("INTERVAL") {
            self.advance();
            return Ok(call("TO_INTERVAL", [value]));
        }
        Ok(Expression::Cast(Box::new(value), self.sql_type()?))
    }

    pub(super) fn is_interval(&self) -> bool {
        self.is(0, "INTERVAL") && (matches!(self.peek(1).kind, Kind::Text | Kind::Integer) || self.is(1, "("))
    }

    /// `INTERVAL '1 day'`, `INTERVAL '1' DAY`, `INTERVAL 1 DAY` or `INTERVAL (n) DAY`.
    pub(super) fn interval(&mut self) -> Result<Expression> {
        self.advance();
        let (count, factor) = match self.current().kind {
            Kind::Text => (self.string()?, None),
            Kind::Integer => (self.want_kind(Kind::Integer, "an integer")?.to_owned(), None),
            _ => {
                self.want("(")?;
                let factor = self.expression()?;
                self.want(")")?;
                ("1".to_owned(), Some(factor))
            }
        };
        if count.trim().parse::<f64>().is_err() {
            if ["YEAR", "MONTH", "DAY", "HOUR", "MINUTE", "SECOND"].iter().any(|unit| self.is(0, unit)) {
                return Err(self.invalid("a unit can follow only a number, as in INTERVAL '90' MINUTE"));
            }
            return Ok(call("TO_INTERVAL", [text(count)]));
        }
        let unit = self.text_of(self.current()).to_ascii_lowercase();
        if Interval::parse(&format!("1 {unit}")).is_err() {
            return Err(self.expecting("a unit such as DAY"));
        }
        self.advance();
        // The precision in `DAY (3)` only limits the number of digits.
        if self.is(0, "(") && self.peek(1).kind == Kind::Integer && self.is(2, ")") {
            self.skip(3);
        }
        Ok(match factor {
            Some(factor) => call("TO_INTERVAL", [factor, text(unit)]),
            None if count.trim().parse::<i64>().is_ok() => call("TO_INTERVAL", [text(format!("{count} {unit}"))]),
            None => call("TO_INTERVAL", [text(count), text(unit)]),
        })
    }

    /// Whether a keyword occurs directly within the next parentheses, before any comma.
    fn has_inside(&self, keyword: &str) -> bool {
        let mut depth = 0;
        for ahead in 0..self.tokens.len().saturating_sub(self.position) {
            match self.text_of(self.peek(ahead)) {
                "(" | "[" => depth += 1,
                ")" | "]" | "," if depth == 1 => break,
                ")" | "]" => depth -= 1,
                _ if depth == 1 && self.is(ahead, keyword) && !self.is(ahead - 1, "DISTINCT") => return true,
                _ => {}
            }
        }
        false
    }

    /// The parentheses of a function whose arguments are separated by keywords, if this is one.
    pub(super) fn keyword_call(&mut self, name: &str) -> Result<Option<Expression>> {
        let read: fn(&mut Self) -> Result<Expression> = match name {
            "EXTRACT" => Self::extract,
            "POSITION" => Self::position_in,
            "MOD" => Self::modulo,
            "SUBSTRING" if self.has_inside("FROM") => Self::substring_from,
            "TRIM" if self.has_inside("FROM") => Self::trim_from,
            "TRY_CAST" if self.has_inside("AS") => Self::try_cast,
            _ => return Ok(None),
        };
        self.want("(")?;
        let expression = read(self)?;
        self.want(")").map(|()| Some(expression))
    }

    fn extract(&mut self) -> Result<Expression> {
        let part = match self.current().kind {
            Kind::Text => self.string()?,
            _ => self.want_kind(Kind::Word, "a date part such as YEAR")?.to_owned(),
        };
        // A call is printed with a comma.
        if !self.take(",") {
            self.want("FROM")?;
        }
        Ok(call("EXTRACT", [text(part.to_ascii_lowercase()), self.expression()?]))
    }

    fn position_in(&mut self) -> Result<Expression> {
        let wanted = self.value_expression()?;
        self.want("IN")?;
        Ok(call("STRPOS", [self.expression()?, wanted]))
    }

    fn modulo(&mut self) -> Result<Expression> {
        let dividend = self.expression()?;
        self.want(",")?;
        Ok(binary(Operator::Modulo, dividend, self.expression()?))
    }

    fn substring_from(&mut self) -> Result<Expression> {
        let value = self.expression()?;
        self.want("FROM")?;
        let start = self.expression()?;
        Ok(if self.take("FOR") {
            call("SUBSTR", [value, start, self.expression()?])
        } else {
            call("SUBSTR", [value, start])
        })
    }

    fn trim_from(&mut self) -> Result<Expression> {
        let sides = [("LEADING", "LTRIM"), ("TRAILING", "RTRIM"), ("BOTH", "BTRIM")];
        let name = sides.into_iter().find(|(side, _)| self.take(side)).map_or("BTRIM", |(_, name)| name);
        let characters = if self.is(0, "FROM") { text(" ") } else { self.expression()? };
        self.want("FROM")?;
        Ok(call(name, [self.expression()?, characters]))
    }

    fn try_cast(&mut self) -> Result<Expression> {
        let value = Box::new(self.expression()?);
        self.want("AS")?;
        Ok(call("TRY_CAST", [Expression::Cast(value, self.sql_type()?)]))
    }
}
