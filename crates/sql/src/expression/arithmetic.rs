//! `+`, `-`, `*`, `/` and `%`, and signs.

use bigdecimal::Zero;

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
        let Some(sql_type) = value.sql_type().filter(|own| own.is_number()).cloned() else {
            let name = value.sql_type().map_or("NULL", SqlType::base_name);
            let standard = Self::standard_sign(expression, is_minus, value).filter(|_| self.mode().is_postgres());
            return standard.ok_or_else(|| unsupported(name));
        };
        let (node, mode) = (value.node, self.mode());
        if !is_minus {
            return Ok(Typed::new(expression, sql_type, node));
        }
        let node: Node = Box::new(move |context| match node(context)? {
            Value::Null if mode.allows_null() => Ok(Value::Null),
            Value::Integer(i32::MIN) | Value::Bigint(i64::MIN) => Err(overflow()),
            Value::Integer(value) => Ok(Value::Integer(-value)),
            Value::Bigint(value) => Ok(Value::Bigint(-value)),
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
    Ok(Typed::new(expression, result, node(operator, scale, left, right, mode)))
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

pub(super) fn node(operator: Operator, scale: u32, left: Node, right: Node, mode: Mode) -> Node {
    Box::new(move |context| apply(operator, scale, mode, (left(context)?, right(context)?)))
}

/// Both operands already have the type of the result; decimals have digits of their own.
#[inline(always)]
fn apply(operator: Operator, scale: u32, mode: Mode, operands: (Value, Value)) -> Result<Value, FunctionError> {
    match operands {
        (Value::Null, _) | (_, Value::Null) if mode.allows_null() => Ok(Value::Null),
        (Value::Integer(left), Value::Integer(right)) => {
            i32::try_from(checked(operator, left.into(), right.into())?).map(Value::Integer).map_err(|_| overflow())
        }
        (Value::Bigint(left), Value::Bigint(right)) => checked(operator, left, right).map(Value::Bigint),
        (_, Value::Double(0.0)) if mode.is_standard() && matches!(operator, Operator::Divide | Operator::Modulo) => {
            Err(division_by_zero())
        }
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

pub(super) fn division_by_zero() -> FunctionError {
    FunctionError::new("Division by zero")
}

pub(crate) fn overflow() -> FunctionError {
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

pub(super) fn double(operator: Operator, left: f64, right: f64) -> f64 {
    match operator {
        Operator::Add => left + right,
        Operator::Subtract => left - right,
        Operator::Multiply => left * right,
        Operator::Modulo => left % right,
        _ => left / right,
    }
}
