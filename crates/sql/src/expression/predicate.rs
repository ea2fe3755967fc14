//! Conditions: comparisons, `AND`, `OR`, `NOT`, `BETWEEN`, `IN`, `LIKE` and `CASE`.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use super::checks::ValueChecks;
use super::coercion::common_type;
use super::comparison::{self, Comparison};
use super::comparison_key;
use super::compiler::{Compiler, Typed};
use super::error::TypeError;
use super::like::Pattern;
use super::mode::Mode;
use super::node::{Node, constant, truth};
use super::postgres::common_of;
use super::standard::{Conversions, common_number};
use crate::ast::{Expression, Operator};
use crate::functions::FunctionError;
use crate::time::{NamedDate, iso_timestamp, time_of_day};
use crate::types::SqlType;
use crate::value::Value;

impl Compiler<'_> {
    /// A condition.
    pub(super) fn predicate<'e>(&self, expression: &'e Expression) -> Result<Typed<'e>, TypeError> {
        Ok(Typed::new(expression, SqlType::Boolean, self.condition_node(expression)?))
    }

    fn condition_node(&self, expression: &Expression) -> Result<Node, TypeError> {
        match expression {
            Expression::Not(value) => self.not(value),
            Expression::Between { value, low, high } => self.between(value, low, high),
            Expression::In { value, list } => self.within(value, list),
            Expression::Like { value, pattern, escape } => self.like(value, pattern, *escape),
            Expression::IsNull { value, is_negated } => self.is_null(value, *is_negated),
            _ => Err(TypeError::Misplaced(expression.to_string())),
        }
    }

    fn is_null(&self, value: &Expression, is_negated: bool) -> Result<Node, TypeError> {
        let node = self.compile(value)?.node;
        Ok(Box::new(move |context| Ok(Value::Boolean(node(context)?.is_null() != is_negated))))
    }

    fn not(&self, value: &Expression) -> Result<Node, TypeError> {
        let value = operand(self.compile(value)?, &SqlType::Boolean, self.mode())?;
        let mode = self.mode();
        Ok(Box::new(move |context| Ok(boolean(truth(&value, context, mode.allows_null())?.map(|value| !value)))))
    }

    fn between(&self, value: &Expression, low: &Expression, high: &Expression) -> Result<Node, TypeError> {
        let value = self.compile(value)?;
        let mode = self.mode();
        let checks = text_checks(self.checks, Operator::Less, [&value]);
        let (least, low) = comparison(Operator::GreaterOrEqual, &value, self.compile(low)?, mode)?;
        let (greatest, high) = comparison(Operator::LessOrEqual, &value, self.compile(high)?, mode)?;
        let value = value.node;
        if let Some(checks) = checks {
            return Ok(Box::new(move |context| {
                let value = value(context)?;
                let within = |comparison: &Comparison, operator: Operator, bound: Value| {
                    checks.compared(operator, &value, &bound);
                    comparison.truth(operator, &value, &bound, mode)
                };
                let above = within(&least, Operator::GreaterOrEqual, low(context)?)?;
                connect(true, above, || within(&greatest, Operator::LessOrEqual, high(context)?))
            }));
        }
        Ok(Box::new(move |context| {
            let value = value(context)?;
            let above = least.truth(Operator::GreaterOrEqual, &value, &low(context)?, mode)?;
            connect(true, above, || greatest.truth(Operator::LessOrEqual, &value, &high(context)?, mode))
        }))
    }

    /// All elements get the type that they have in common with the value.
    fn within(&self, value: &Expression, list: &[Expression]) -> Result<Node, TypeError> {
        let value = self.compile(value)?;
        let is_null = |element: &&Expression| matches!(element, Expression::Literal(Value::Null));
        let has_null = list.contains(&Expression::Literal(Value::Null));
        let unknown = if self.mode().has_standard_nulls() { None } else { Some(false) };
        let list = list.iter().filter(|element| !is_null(element)).map(|element| self.compile(element));
        let list = list.collect::<Result<Vec<_>, _>>()?;
        let is_standard = self.mode().is_postgres() || [&value].into_iter().chain(&list).any(Typed::has_standard_type);
        let all = [&value].into_iter().chain(&list);
        let common = if is_standard { Some(common_of(all)?) } else { common_type(all.map(|typed| &typed.shape))? };
        let Some(common) = common else { return Ok(constant(boolean(unknown))) };
        let common = if is_standard && common.is_decimal() { SqlType::Numeric } else { common };
        let key = comparison_key(&common).filter(|_| is_standard).map(Arc::new);
        let convert = |typed: Typed<'_>| {
            let node = if is_standard { typed.cast_to(&common)?.node } else { typed.converted(&common)? };
            Ok::<Node, TypeError>(match key.clone() {
                Some(key) => Box::new(move |context| key(&node(context)?)),
                None => node,
            })
        };
        let conversions = Conversions { is_postgres: is_standard, ..self.mode().conversions() };
        let checks = list.iter().find_map(|element| text_checks(self.checks, Operator::Equal, [&value, element]));
        let literals = list.iter().filter_map(Typed::literal);
        let times = BTreeMap::from_iter(literals.filter_map(|literal| Some((time_in(literal)?, literal.clone()))));
        let value = convert(value)?;
        let (mut constants, mut others) = (HashSet::new(), Vec::new());
        for element in list {
            match element.literal().map(|literal| converted(&element, literal, &common, conversions)) {
                Some(literal) => {
                    let literal = literal?;
                    constants.insert(key.as_ref().and_then(|key| key(&literal).ok()).unwrap_or(literal));
                }
                None => others.push(convert(element)?),
            }
        }
        Ok(Box::new(move |context| {
            let value = value(context)?;
            if value.is_null() || constants.contains(&value) {
                return Ok(boolean(if value.is_null() { unknown } else { Some(true) }));
            }
            let mut has_null = has_null;
            for element in &others {
                let element = element(context)?;
                if element == value {
                    return Ok(Value::Boolean(true));
                }
                if let Some(checks) = &checks {
                    checks.compared(Operator::Equal, &value, &element);
                }
                has_null |= element.is_null();
            }
            if let Some(checks) = &checks
                && let Some(same_time) = time_in(&value).and_then(|time| times.get(&time))
            {
                checks.compared(Operator::Equal, &value, same_time);
            }
            Ok(boolean(if has_null { unknown } else { Some(false) }))
        }))
    }

    fn like(&self, value: &Expression, pattern: &Expression, escape: Option<char>) -> Result<Node, TypeError> {
        let value = operand(self.compile(value)?, &SqlType::String, self.mode())?;
        let mode = self.mode();
        let escape = escape.or(mode.is_postgres().then_some('\\'));
        let missing = move || {
            if mode.allows_null() { Ok(Value::Null) } else { Err(FunctionError::new("An operand of LIKE is null")) }
        };
        if let Expression::Literal(Value::String(pattern)) = pattern {
            let pattern = Pattern::parse(pattern, escape);
            return Ok(Box::new(move |context| match value(context)? {
                Value::String(text) => Ok(Value::Boolean(pattern.as_ref().map_err(Clone::clone)?.matches(&text))),
                _ => missing(),
            }));
        }
        let pattern = operand(self.compile(pattern)?, &SqlType::String, self.mode())?;
        Ok(Box::new(move |context| match (value(context)?, pattern(context)?) {
            (Value::String(text), Value::String(pattern)) => {
                Ok(Value::Boolean(Pattern::parse(&pattern, escape)?.matches(&text)))
            }
            _ => missing(),
        }))
    }

    /// The first branch whose condition is true. Conditions and results after it are not computed.
    pub(super) fn case<'e>(
        &self,
        expression: &'e Expression,
        operand: Option<&Expression>,
        branches: &[(Expression, Expression)],
        otherwise: Option<&Expression>,
    ) -> Result<Typed<'e>, TypeError> {
        let operand = operand.map(|operand| self.compile(operand)).transpose()?;
        let (mut common, mut nodes) = (None, Vec::with_capacity(branches.len()));
        let (mut compiled, mode) = (Vec::with_capacity(branches.len()), self.mode());
        for (condition, result) in branches {
            compiled.push((self.condition(operand.as_ref(), condition)?, self.compile(result)?));
        }
        let otherwise = otherwise.map(|otherwise| self.compile(otherwise)).transpose()?;
        let results = || compiled.iter().map(|(_, result)| result).chain(&otherwise);
        let is_standard = mode.is_postgres() || results().any(Typed::has_standard_type);
        let standard = is_standard.then(|| common_of(results())).transpose()?;
        let number = common_number(&Vec::from_iter(results().filter_map(Typed::sql_type))).filter(|_| mode.is_analytic);
        let coerced = |result| match &standard {
            Some(common) => Typed::cast_to(result, common),
            None => result.coerced(number.as_ref()),
        };
        for (condition, result) in compiled {
            let result = coerced(result)?;
            match (&common, result.sql_type()) {
                (None, own) => common = own.cloned(),
                (Some(common), Some(own)) if common != own => {
                    let result = result.shape.expression.to_string();
                    return Err(TypeError::CaseResult { result, actual: own.clone(), expected: common.clone() });
                }
                _ => {}
            }
            nodes.push((condition, result.node));
        }
        let otherwise = otherwise.map(coerced).transpose()?;
        let default = otherwise.as_ref().and_then(Typed::sql_type);
        let sql_type = match (common, default) {
            (Some(expected), Some(actual)) if expected != *actual => {
                return Err(TypeError::CaseDefault { expected, actual: actual.clone() });
            }
            (common, default) => common.or_else(|| default.cloned()).ok_or(TypeError::CaseNull)?,
        };
        let operand = operand.map_or_else(|| constant(Value::Null), |operand| operand.node);
        let otherwise = otherwise.map_or_else(|| constant(Value::Null), |otherwise| otherwise.node);
        let node: Node = Box::new(move |context| {
            let operand = operand(context)?;
            for (condition, result) in &nodes {
                let is_met = match condition {
                    Condition::True(condition) => truth(condition, context, mode.allows_null())? == Some(true),
                    Condition::Equal(comparison, value, checks) => {
                        let value = value(context)?;
                        if let Some(checks) = checks {
                            checks.compared(Operator::Equal, &operand, &value);
                        }
                        comparison.holds(Operator::Equal, &operand, &value)?
                    }
                };
                if is_met {
                    return result(context);
                }
            }
            otherwise(context)
        });
        Ok(Typed::new(expression, sql_type, node))
    }

    fn condition(&self, operand: Option<&Typed<'_>>, condition: &Expression) -> Result<Condition, TypeError> {
        let typed = self.compile(condition)?;
        if let Some(operand) = operand {
            let checks = text_checks(self.checks, Operator::Equal, [operand, &typed]);
            let (comparison, value) = comparison(Operator::Equal, operand, typed, self.mode())?;
            return Ok(Condition::Equal(comparison, value, checks));
        }
        let typed = typed.resolved(&SqlType::Boolean, self.mode())?;
        if typed.sql_type() == Some(&SqlType::Boolean) {
            return Ok(Condition::True(typed.node));
        }
        Err(TypeError::Condition { condition: condition.to_string(), actual: typed.type_name() })
    }
}

/// A part that has to be of a type.
fn operand(typed: Typed<'_>, sql_type: &SqlType, mode: Mode) -> Result<Node, TypeError> {
    let typed = typed.resolved(sql_type, mode)?;
    if typed.sql_type() == Some(sql_type) {
        return Ok(typed.node);
    }
    let (expression, actual) = (typed.shape.expression.to_string(), typed.type_name());
    Err(TypeError::Operand { expression, expected: sql_type.base_name(), actual })
}

fn boolean(truth: Option<bool>) -> Value {
    truth.map_or(Value::Null, Value::Boolean)
}

/// `AND` or `OR` in three-valued logic. The right side is computed only if it can decide.
fn connect(
    is_and: bool,
    left: Option<bool>,
    right: impl FnOnce() -> Result<Option<bool>, FunctionError>,
) -> Result<Value, FunctionError> {
    let decisive = Some(!is_and);
    if left == decisive {
        return Ok(boolean(left));
    }
    let right = right()?;
    Ok(boolean(if right == decisive { right } else { left.and(right) }))
}

/// `AND` or `OR`.
pub(super) fn logical<'e>(
    expression: &'e Expression,
    is_and: bool,
    left: Typed<'e>,
    right: Typed<'e>,
    mode: Mode,
) -> Result<Typed<'e>, TypeError> {
    let (left, right) = (operand(left, &SqlType::Boolean, mode)?, operand(right, &SqlType::Boolean, mode)?);
    let node: Node = Box::new(move |context| {
        connect(is_and, truth(&left, context, mode.allows_null())?, || truth(&right, context, mode.allows_null()))
    });
    Ok(Typed::new(expression, SqlType::Boolean, node))
}

/// An operator that compares.
pub(super) fn compare<'e>(
    expression: &'e Expression,
    operator: Operator,
    left: Typed<'e>,
    right: Typed<'e>,
    mode: Mode,
    checks: Option<&Arc<ValueChecks>>,
) -> Result<Typed<'e>, TypeError> {
    let checks = text_checks(checks, operator, [&left, &right]);
    // Only a constant on the right is converted once.
    let (operator, left, right) = match operator {
        _ if !mode.is_postgres() || left.literal().is_none() => (operator, left, right),
        Operator::Less => (Operator::Greater, right, left),
        Operator::LessOrEqual => (Operator::GreaterOrEqual, right, left),
        Operator::Greater => (Operator::Less, right, left),
        Operator::GreaterOrEqual => (Operator::LessOrEqual, right, left),
        _ => (operator, right, left),
    };
    let left = adapted(left, &right, mode)?;
    let (comparison, right) = comparison(operator, &left, right, mode)?;
    let left = left.node;
    let node: Node = match checks {
        None => {
            Box::new(move |context| comparison.truth(operator, &left(context)?, &right(context)?, mode).map(boolean))
        }
        Some(checks) => Box::new(move |context| {
            let (left, right) = (left(context)?, right(context)?);
            checks.compared(operator, &left, &right);
            comparison.truth(operator, &left, &right, mode).map(boolean)
        }),
    };
    Ok(Typed::new(expression, SqlType::Boolean, node))
}

/// The checks for a comparison of strings. Equality needs them only for a time or a date, which can be
/// written in several ways: `'12:00'` is `'12:00:00'`.
fn text_checks<const N: usize>(
    checks: Option<&Arc<ValueChecks>>,
    operator: Operator,
    operands: [&Typed<'_>; N],
) -> Option<Arc<ValueChecks>> {
    let checks = checks?;
    let is_text = operands.iter().all(|operand| operand.sql_type() == Some(&SqlType::String));
    let orders =
        matches!(operator, Operator::Less | Operator::LessOrEqual | Operator::Greater | Operator::GreaterOrEqual);
    let mut literals = operands.iter().filter_map(|operand| operand.literal());
    let has_time = literals.any(|literal| time_in(literal).is_some());
    (is_text && (orders || has_time)).then(|| Arc::clone(checks))
}

/// The time of day or the date in a string, in milliseconds.
fn time_in(value: &Value) -> Option<i64> {
    let Value::String(text) = value else { return None };
    time_of_day(text).or_else(|| Some(NamedDate::parse(text)?.ms)).or_else(|| Some(iso_timestamp(text)?.0))
}

/// Converts an operand that ksqlDB cannot compare with the other one.
fn adapted<'e>(operand: Typed<'e>, other: &Typed<'_>, mode: Mode) -> Result<Typed<'e>, TypeError> {
    let is_instant = |typed: &Typed<'_>| matches!(typed.sql_type(), Some(SqlType::Date | SqlType::Timestamp));
    let is_number_or_boolean = other.sql_type().is_some_and(|own| own.is_number() || *own == SqlType::Boolean);
    match operand.literal() {
        _ if mode.is_postgres() => Ok(operand),
        _ if operand.is_time_column() && is_instant(other) => Ok(operand.into_time(SqlType::Timestamp)),
        _ if other.is_time_column() && is_instant(&operand) => Ok(operand.into_time(SqlType::Bigint)),
        Some(Value::String(_)) if mode.is_analytic && is_number_or_boolean => {
            let common = common_type([&other.shape, &operand.shape])?;
            operand.coerced(common.as_ref())
        }
        _ => Ok(operand),
    }
}

/// How two sides are compared, and the right one made ready for it.
fn comparison(
    operator: Operator,
    left: &Typed<'_>,
    right: Typed<'_>,
    mode: Mode,
) -> Result<(Comparison, Node), TypeError> {
    let right = adapted(right, left, mode)?;
    let is_standard = mode.is_postgres() || left.has_standard_type() || right.has_standard_type();
    let comparison = match (left.sql_type(), right.sql_type()) {
        _ if is_standard => Comparison::standard(operator, left, &right),
        (Some(left), Some(right)) => Comparison::new(operator, left, right, mode),
        _ => {
            let name = |typed: &Typed<'_>| typed.sql_type().map_or("NULL", SqlType::base_name);
            return Err(TypeError::NullComparison {
                left: name(left),
                operator: operator.to_string(),
                right: name(&right),
            });
        }
    };
    let side = |typed: &Typed<'_>| format!("{} ({})", typed.shape.expression, typed.type_name());
    let mut comparison = comparison.ok_or_else(|| TypeError::Comparison {
        left: side(left),
        right: side(&right),
        operator: comparison::name(operator),
    })?;
    let right = match right.literal().filter(|value| !value.is_null()).map(|value| comparison.settle_right(value)) {
        Some(Ok(settled)) => constant(settled),
        Some(Err(error)) if is_standard => return Err(TypeError::Result(error.0)),
        _ => right.node,
    };
    Ok((comparison, right))
}

/// When a branch of `CASE` is taken.
enum Condition {
    /// `CASE WHEN condition`.
    True(Node),
    /// `CASE operand WHEN value`.
    Equal(Comparison, Node, Option<Arc<ValueChecks>>),
}

/// A literal of a list with the common type.
fn converted(element: &Typed<'_>, literal: &Value, to: &SqlType, conversions: Conversions) -> Result<Value, TypeError> {
    let Some(from) = element.sql_type() else { return Ok(Value::Null) };
    let convert =
        conversions.between(from, to).ok_or_else(|| TypeError::Cast { from: from.clone(), to: to.clone() })?;
    let invalid = |_| TypeError::Literal { sql_type: to.base_name(), text: super::to_text(literal, from) };
    convert(literal).map_err(invalid)
}
