//! Expressions of standard SQL that ksqlDB lacks. Each becomes a function call or an operator that ksqlDB has.
//!
//! None of their keywords is reserved: each is recognized only where it could not be a name.

use super::lexer::Kind;
use super::{Parser, Result};
use crate::ast::{AGGREGATE_FILTER, Expression, Operator};
use crate::functions::fold_case;
use crate::time::Interval;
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
    /// Whether `~`, `~*`, `!~` or `!~*` comes next.
    pub(super) fn is_regex_operator(&self) -> bool {
        ["~", "~*", "!~", "!~*"].iter().any(|operator| self.is(0, operator))
    }

    /// One of these operators with its pattern, which `operand` reads.
    pub(super) fn regex_match(
        &mut self,
        value: Expression,
        operand: fn(&mut Self) -> Result<Expression>,
    ) -> Result<Expression> {
        let token = self.advance();
        let operator = self.text_of(token);
        let mut arguments = vec![value, self.nested(operand)?];
        arguments.extend(operator.ends_with('*').then(|| text("i")));
        let found = Expression::Call { name: "REGEXP_LIKE".to_owned(), arguments };
        Ok(if operator.starts_with('!') { Expression::Not(Box::new(found)) } else { found })
    }

    /// Whether `ILIKE` is an operator here, and not the alias of a column.
    pub(super) fn is_ilike(&self, ahead: usize) -> bool {
        self.is(ahead, "ILIKE") && !self.is(ahead + 1, ",") && !self.is(ahead + 1, "FROM")
    }

    /// The type after `AS` or `::`.
    pub(super) fn cast_of(&mut self, value: Expression) -> Result<Expression> {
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
        self.want("FROM")?;
        Ok(call("DATE_PART", [text(part.to_ascii_lowercase()), self.expression()?]))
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

    /// Adds `WITHIN GROUP (ORDER BY …)` and `FILTER (WHERE …)` to the arguments of the preceding call.
    pub(super) fn aggregate_clauses(&mut self, name: &str, arguments: &mut Vec<Expression>) -> Result<()> {
        if matches!(name, "PERCENTILE_CONT" | "PERCENTILE_DISC") && self.take_all(&["WITHIN", "GROUP"]) {
            ["(", "ORDER", "BY"].into_iter().try_for_each(|word| self.want(word))?;
            let (value, order) = self.sort_key()?;
            self.want(")")?;
            arguments.insert(0, value);
            arguments.extend(order.is_descending.then_some(Expression::Literal(Value::Boolean(true))));
        }
        if self.is(1, "(") && self.take_pull_only("FILTER", "FILTER") {
            self.advance();
            // DuckDB does not require the keyword.
            self.take("WHERE");
            arguments.push(call(AGGREGATE_FILTER, [self.expression()?]));
            self.want(")")?;
        }
        Ok(())
    }
}
