//! `+`, `-`, `*`, `/` and `%`, and signs.

use std::sync::Arc;

use bigdecimal::Zero;

use super::checks::{Checker, ValueChecks};
use super::compiler::{Compiler, Typed};
use super::decimal;
use super::error::TypeError;
use super::mode::Mode;
use super::node::Node;
use crate::ast::{Expression, Operator};
use crate::functions::{FunctionError, decimal_of, limit};
use crate::types::SqlType;
use crate::value::Value;

/// In standard SQL, the scale of a quotient exceeds that of its dividend by at most this number.
const QUOTIENT_DIGITS: u32 = 16;

impl Compiler<'_> {
    pub(super) fn sign<'e>(
        &self,
        expression: &'e Expression,
        is_minus: bool,
        value: &'e Expression,
    ) -> Result<Typed<'e>, TypeError> {
        let value = self.compile(value)?;
        let unsupported = |operand| TypeError::Sign { expression: expression.to_string(), operand };
        let sql_type = value.sql_type().ok_or_else(|| unsupported("NULL"))?.clone();
        if !sql_type.is_number() {
            return Err(unsupported(sql_type.base_name()));
        }
        let (node, mode) = (value.node, self.mode());
        if !is_minus {
            return Ok(Typed::new(expression, sql_type, node));
        }
        let node: Node = Box::new(move |context| match node(context)? {
            Value::Null if mode.allows_null() => Ok(Value::Null),
            Value::Integer(i32::MIN) | Value::Bigint(i64::MIN) if mode.is_analytic => Err(overflow()),
            Value::Integer(value) => Ok(Value::Integer(value.wrapping_neg())),
            Value::Bigint(value) => Ok(Value::Bigint(value.wrapping_neg())),
            Value::Double(value) => Ok(Value::Double(-value)),
            Value::Decimal(value) => Ok(Value::Decimal(-value)),
            _ => Err(null_operand()),
        });
        Ok(Typed::new(expression, sql_type, node))
    }
}

/// An operator between two numbers, or `+` between strings.
pub(super) fn arithmetic<'e>(
    expression: &'e Expression,
    operator: Operator,
    left: Typed<'e>,
    right: Typed<'e>,
    mode: Mode,
    checker: Option<&Checker>,
) -> Result<Typed<'e>, TypeError> {
    let name = |typed: &Typed<'_>| typed.sql_type().map_or("NULL", SqlType::base_name);
    let unsupported =
        || TypeError::Arithmetic { expression: expression.to_string(), left: name(&left), right: name(&right) };
    let types = left.sql_type().zip(right.sql_type());
    if types.is_none() {
        let name = |typed: &Typed<'_>| typed.sql_type().map_or_else(|| "null".to_owned(), ToString::to_string);
        let (left, right) = (name(&left), name(&right));
        return Err(TypeError::NullArithmetic { expression: expression.to_string(), left, right });
    }
    let mut result = types.and_then(|(left, right)| result_type(operator, left, right)).ok_or_else(unsupported)?;
    if mode.is_standard()
        && operator == Operator::Divide
        && let SqlType::Decimal { precision, scale } = &mut result
    {
        // The scale of ksqlDB's quotients grows with the divisor's precision, which is 38 for an inferred column.
        let own = if let Some(SqlType::Decimal { scale, .. }) = left.sql_type() { *scale } else { 0 };
        let excess = scale.saturating_sub(own.saturating_add(QUOTIENT_DIGITS));
        (*precision, *scale) = (*precision - excess, *scale - excess);
    }
    let operand = |typed: &Typed<'_>| match (&result, typed.sql_type()) {
        // Operands keep the digits that they have.
        (SqlType::Decimal { .. }, Some(own)) => decimal_of(own).unwrap_or_else(|| result.clone()),
        _ => result.clone(),
    };
    let (left_type, right_type) = (operand(&left), operand(&right));
    let (left, right) = (left.converted(&left_type)?, right.converted(&right_type)?);
    let scale = if let SqlType::Decimal { scale, .. } = &result { *scale } else { 0 };
    let checker = checker.filter(|_| operator == Operator::Divide && result != SqlType::Double);
    let is_floored = checker.is_some_and(|checker| checker.is_floored(expression));
    let node = match checker.and_then(|checker| checker.of_division(expression, scale)) {
        Some(checks) => reporting_division(scale, left, right, mode, checks, is_floored),
        None => node(operator, scale, left, right, mode),
    };
    Ok(Typed::new(expression, result, node))
}

fn null_operand() -> FunctionError {
    FunctionError::new("An operand of an arithmetic expression is null")
}

/// The type of a result. `+` also joins strings.
fn result_type(operator: Operator, left: &SqlType, right: &SqlType) -> Option<SqlType> {
    use SqlType::{Bigint, Decimal, Double, Integer, String};
    match (left, right) {
        (String, String) if operator == Operator::Add => Some(String),
        _ if !left.is_number() || !right.is_number() => None,
        (Double, _) | (_, Double) => Some(Double),
        (Decimal { .. }, _) | (_, Decimal { .. }) => match (decimal_of(left)?, decimal_of(right)?) {
            (
                Decimal { precision: left_precision, scale: left_scale },
                Decimal { precision: right_precision, scale: right_scale },
            ) => Some(decimal::result(operator, (left_precision, left_scale), (right_precision, right_scale))),
            _ => None,
        },
        (Integer, Integer) => Some(Integer),
        _ => Some(Bigint),
    }
}

fn node(operator: Operator, scale: u32, left: Node, right: Node, mode: Mode) -> Node {
    Box::new(move |context| apply(operator, scale, mode, (left(context)?, right(context)?)))
}

/// A division that reports dropped digits.
fn reporting_division(
    scale: u32,
    left: Node,
    right: Node,
    mode: Mode,
    checks: Arc<ValueChecks>,
    is_floored: bool,
) -> Node {
    Box::new(move |context| {
        let operands = (left(context)?, right(context)?);
        let quotient = apply(Operator::Divide, scale, mode, operands.clone())?;
        checks.divided(&operands.0, &operands.1, &quotient, is_floored);
        Ok(quotient)
    })
}

/// Both operands already have the type of the result; decimals have digits of their own.
#[inline(always)]
fn apply(operator: Operator, scale: u32, mode: Mode, operands: (Value, Value)) -> Result<Value, FunctionError> {
    match operands {
        (Value::Null, _) | (_, Value::Null) if mode.allows_null() => Ok(Value::Null),
        (Value::Integer(left), Value::Integer(right)) if mode.is_analytic => {
            i32::try_from(checked(operator, left.into(), right.into())?).map(Value::Integer).map_err(|_| overflow())
        }
        (Value::Bigint(left), Value::Bigint(right)) if mode.is_analytic => {
            checked(operator, left, right).map(Value::Bigint)
        }
        (_, Value::Double(0.0)) if mode.is_standard() && matches!(operator, Operator::Divide | Operator::Modulo) => {
            Err(division_by_zero())
        }
        (Value::Integer(left), Value::Integer(right)) => integer(operator, left, right).map(Value::Integer),
        (Value::Bigint(left), Value::Bigint(right)) => bigint(operator, left, right).map(Value::Bigint),
        (Value::Double(left), Value::Double(right)) => Ok(Value::Double(double(operator, left, right))),
        (Value::String(left), Value::String(right)) => {
            limit::bytes(left.len() + right.len())?;
            limit::made(Value::string(format!("{left}{right}")))
        }
        (Value::Decimal(left), Value::Decimal(right)) => {
            let value = match operator {
                Operator::Add => left + right,
                Operator::Subtract => left - right,
                Operator::Multiply => left * right,
                Operator::Modulo if right.is_zero() => return Err(division_by_zero()),
                Operator::Modulo => left % right,
                _ => return decimal::divide(&left, &right, scale).map(Value::Decimal),
            };
            Ok(Value::Decimal(value.with_scale(scale.into())))
        }
        _ => Err(null_operand()),
    }
}

fn division_by_zero() -> FunctionError {
    FunctionError::new("Division by zero")
}

fn overflow() -> FunctionError {
    FunctionError::new("The result overflows its integer type. CAST an operand to a wider type")
}

/// Overflow is an error.
fn checked(operator: Operator, left: i64, right: i64) -> Result<i64, FunctionError> {
    let result = match operator {
        Operator::Add => left.checked_add(right),
        Operator::Subtract => left.checked_sub(right),
        Operator::Multiply => left.checked_mul(right),
        _ if right == 0 => return Err(division_by_zero()),
        Operator::Modulo => Some(left.wrapping_rem(right)),
        _ => left.checked_div(right),
    };
    result.ok_or_else(overflow)
}

/// Overflow wraps around.
fn integer(operator: Operator, left: i32, right: i32) -> Result<i32, FunctionError> {
    Ok(match operator {
        Operator::Add => left.wrapping_add(right),
        Operator::Subtract => left.wrapping_sub(right),
        Operator::Multiply => left.wrapping_mul(right),
        _ if right == 0 => return Err(division_by_zero()),
        Operator::Modulo => left.wrapping_rem(right),
        _ => left.wrapping_div(right),
    })
}

/// Overflow wraps around.
fn bigint(operator: Operator, left: i64, right: i64) -> Result<i64, FunctionError> {
    Ok(match operator {
        Operator::Add => left.wrapping_add(right),
        Operator::Subtract => left.wrapping_sub(right),
        Operator::Multiply => left.wrapping_mul(right),
        _ if right == 0 => return Err(division_by_zero()),
        Operator::Modulo => left.wrapping_rem(right),
        _ => left.wrapping_div(right),
    })
}

fn double(operator: Operator, left: f64, right: f64) -> f64 {
    match operator {
        Operator::Add => left + right,
        Operator::Subtract => left - right,
        Operator::Multiply => left * right,
        Operator::Modulo => left % right,
        _ => left / right,
    }
}
