//! Finds the expressions of a push or persistent query that can have another result than in standard SQL.
//!
//! In ksqlDB, a comparison with null is false instead of unknown. That does not matter where only true counts, as in
//! `WHERE a = 1`, or if the operands cannot be null. `SUM` and `AVG` report a group of only nulls when it occurs.

use super::walk::children;
use crate::ast::{Expression, Operator, Query, SourceKind};
use crate::catalog::Catalog;
use crate::catalog::schema::{is_pseudo_column, is_window_bound};
use crate::functions::canonical;
use crate::value::Value;

/// The maximum number of expressions that are remembered as not null.
const MAX_NON_NULL: usize = 100;

/// What the enclosing expression distinguishes in the result of a condition.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Use {
    IsTrue,
    IsFalse,
    Value,
}

struct Finder<'q> {
    /// The expressions that are not null wherever the current one matters.
    non_null: Vec<&'q Expression>,
    /// The primary key of the only source, if that is a table.
    keys: Vec<&'q str>,
    messages: Vec<String>,
    limit: usize,
}

/// At most `limit` messages.
pub(super) fn of(query: &Query, catalog: &Catalog, limit: usize) -> Vec<String> {
    let source = catalog.source(&query.from.source);
    let table = source.filter(|source| source.kind == SourceKind::Table && query.joins.is_empty());
    let keys = table.into_iter().flat_map(|table| table.schema.key()).map(|key| key.name.as_str()).collect();
    let mut finder = Finder { non_null: Vec::new(), keys, messages: Vec::new(), limit };
    if let Some(filter) = &query.filter {
        finder.check(filter, Use::IsTrue);
        finder.assume(filter, Use::IsTrue);
    }
    // A row whose group is null is dropped.
    finder.non_null.extend(query.group_by.iter().take(MAX_NON_NULL));
    let values = query.select_and_filter().filter(|part| query.filter.as_ref().is_none_or(|f| !std::ptr::eq(f, *part)));
    values.chain(&query.group_by).chain(&query.partition_by).for_each(|value| finder.check(value, Use::Value));
    query.having.iter().for_each(|having| finder.check(having, Use::IsTrue));
    finder.messages
}

/// The operands of a chain of one operator.
fn operands(expression: &Expression, wanted: Operator) -> Vec<&Expression> {
    let (mut open, mut found) = (vec![expression], Vec::new());
    while let Some(next) = open.pop() {
        match next {
            Expression::Binary { operator, left, right } if *operator == wanted => open.extend([&**right, &**left]),
            other => found.push(other),
        }
    }
    found
}

fn is_comparison(expression: &Expression) -> bool {
    use Operator::{Equal, Greater, GreaterOrEqual, Less, LessOrEqual, NotEqual};
    matches!(
        expression,
        Expression::Binary { operator: Equal | NotEqual | Less | LessOrEqual | Greater | GreaterOrEqual, .. }
            | Expression::Between { .. }
            | Expression::In { .. }
    )
}

impl<'q> Finder<'q> {
    fn remember(&mut self, values: impl IntoIterator<Item = &'q Expression>) {
        let room = MAX_NON_NULL.saturating_sub(self.non_null.len());
        self.non_null.extend(values.into_iter().filter(|value| !matches!(value, Expression::Literal(_))).take(room));
    }

    /// Remembers the operands without which a condition is false, or for [`Use::IsTrue`], not true.
    fn assume(&mut self, condition: &'q Expression, usage: Use) {
        for part in operands(condition, Operator::And) {
            match part {
                Expression::IsNull { value, is_negated: true } => self.remember([&**value]),
                _ if usage != Use::IsTrue => {}
                Expression::In { value, .. } | Expression::Like { value, .. } => self.remember([&**value]),
                _ if is_comparison(part) => self.remember(children(part)),
                _ => {}
            }
        }
    }

    /// Remembers the operands without which a condition is true.
    fn assume_not_true(&mut self, condition: &'q Expression) {
        for part in operands(condition, Operator::Or) {
            if let Expression::IsNull { value, is_negated: false } = part {
                self.remember([&**value]);
            }
        }
    }

    fn can_be_null(&self, expression: &Expression) -> bool {
        let any_part = || children(expression).into_iter().any(|part| self.can_be_null(part));
        match expression {
            _ if is_comparison(expression) || self.non_null.contains(&expression) => false,
            Expression::Literal(value) => value.is_null(),
            Expression::Column { name, .. } => {
                !is_pseudo_column(name) && !is_window_bound(name) && !self.keys.contains(&name.as_str())
            }
            Expression::Binary {
                operator: Operator::Concatenate | Operator::Distinct | Operator::NotDistinct, ..
            }
            | Expression::IsNull { .. }
            | Expression::Array(_)
            | Expression::Map(_)
            | Expression::Struct(_)
            | Expression::Unit(_) => false,
            Expression::Field(..) | Expression::Subscript(..) | Expression::Case { otherwise: None, .. } => true,
            Expression::Call { name, arguments } => match canonical(name).as_str() {
                "COUNT" | "COUNT_DISTINCT" | "SUM" | "AVG" | "CONCAT" | "INSTR" => false,
                "COALESCE" | "IFNULL" | "GREATEST" | "LEAST" => arguments.iter().all(|part| self.can_be_null(part)),
                "NULLIF" | "TRY_CAST" => true,
                _ => any_part(),
            },
            _ => any_part(),
        }
    }

    fn report(&mut self, message: String) {
        if self.messages.len() < self.limit && !self.messages.contains(&message) {
            self.messages.push(message);
        }
    }

    /// Reports one operand that can be null.
    fn report_null(&mut self, operands: &[&Expression], describe: fn(&str) -> String) {
        if let Some(operand) = operands.iter().find(|operand| self.can_be_null(operand)) {
            self.report(describe(&format!("{:.100}", operand.to_string())));
        }
    }

    fn check(&mut self, expression: &'q Expression, usage: Use) {
        if self.messages.len() >= self.limit {
            return;
        }
        let known = self.non_null.len();
        let is = |constant: &Expression, truth: bool| *constant == Expression::Literal(Value::Boolean(truth));
        match expression {
            Expression::Not(value) => {
                let negated = match usage {
                    Use::IsTrue => Use::IsFalse,
                    Use::IsFalse => Use::IsTrue,
                    Use::Value => Use::Value,
                };
                self.check(value, negated);
            }
            Expression::Binary { operator: operator @ (Operator::And | Operator::Or), .. } => {
                if *operator == Operator::And {
                    self.assume(expression, usage);
                } else {
                    self.assume_not_true(expression);
                }
                operands(expression, *operator).into_iter().for_each(|part| self.check(part, usage));
            }
            Expression::Binary { operator: Operator::Distinct | Operator::NotDistinct, left, right }
                if is(right, true) =>
            {
                self.check(left, Use::IsTrue);
            }
            Expression::Call { name, arguments }
                if let ("COALESCE" | "IFNULL", [value, default]) = (name.as_str(), arguments.as_slice())
                    && is(default, false) =>
            {
                self.check(value, Use::IsTrue);
            }
            Expression::Call { name, arguments }
                if let ("FILTER", [all, Expression::Lambda { body, .. }]) = (name.as_str(), arguments.as_slice()) =>
            {
                self.check(all, Use::Value);
                self.check(body, Use::IsTrue);
            }
            Expression::Case { operand: None, branches, otherwise } => {
                for (condition, result) in branches {
                    self.check(condition, Use::IsTrue);
                    let before = self.non_null.len();
                    self.assume(condition, Use::IsTrue);
                    self.check(result, usage);
                    self.non_null.truncate(before);
                    self.assume_not_true(condition);
                }
                otherwise.iter().for_each(|result| self.check(result, usage));
            }
            _ => self.check_value(expression, usage).into_iter().for_each(|part| self.check(part, Use::Value)),
        }
        self.non_null.truncate(known);
    }

    /// Checks an expression without its operands, and returns them.
    fn check_value(&mut self, expression: &'q Expression, usage: Use) -> Vec<&'q Expression> {
        let parts = children(expression);
        match expression {
            _ if usage != Use::IsTrue && is_comparison(expression) => self.report_null(&parts, |operand| {
                format!(
                    "As in ksqlDB, a comparison is false if {operand} is null, so its negation is true. In a pull query, \
                     both are null. Use IS NULL or IS NOT NULL to handle that case"
                )
            }),
            Expression::Binary { operator: Operator::Concatenate, .. } => self.report_null(&parts, |operand| {
                format!(
                    "As in ksqlDB, || ignores {operand} if it is null. In a pull query, the result is null. Write CONCAT \
                     to ignore a null, or + to get null"
                )
            }),
            _ => {}
        }
        parts
    }
}
