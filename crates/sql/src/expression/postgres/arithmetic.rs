//! PostgreSQL's arithmetic, signs and `||`.

use bigdecimal::Zero;

use super::{standard_common_type, temporal};
use crate::ast::{Expression, Operator};
use crate::expression::arithmetic::{self, division_by_zero};
use crate::expression::compiler::{Compiler, OPAQUE, Typed};
use crate::expression::decimal::{self, MAX_PRECISION};
use crate::expression::error::TypeError;
use crate::expression::node::Node;
use crate::functions::{FunctionError, decimal_of, limit};
use crate::types::SqlType;
use crate::value::Value;

/// An operator that is null if an operand is.
pub(super) fn strict(
    left: Node,
    right: Node,
    compute: impl Fn(Value, Value) -> Result<Value, FunctionError> + Send + Sync + 'static,
) -> Node {
    Box::new(move |context| match (left(context)?, right(context)?) {
        (Value::Null, _) | (_, Value::Null) => Ok(Value::Null),
        (left, right) => compute(left, right),
    })
}

impl Compiler<'_> {
    /// `+`, `-`, `*`, `/` or `%`.
    pub(in crate::expression) fn standard_arithmetic<'e>(
        &self,
        expression: &'e Expression,
        operator: Operator,
        left: Typed<'e>,
        right: Typed<'e>,
    ) -> Result<Typed<'e>, TypeError> {
        if left.is_temporal() || right.is_temporal() {
            return temporal::arithmetic(expression, operator, left, right);
        }
        let name = |typed: &Typed<'_>| typed.sql_type().map_or("NULL", SqlType::base_name);
        let unsupported =
            || TypeError::Arithmetic { expression: expression.to_string(), left: name(&left), right: name(&right) };
        let of_literal = |other: &SqlType| if other.is_decimal() { SqlType::Numeric } else { other.clone() };
        let result = match (left.known_type(), right.known_type()) {
            (Some(left), Some(right)) => result_type(operator, left, right),
            (Some(known), None) | (None, Some(known)) => Some(of_literal(known)),
            (None, None) if left.sql_type().or(right.sql_type()).is_none() => {
                return Ok(Typed::untyped_null(expression));
            }
            (None, None) => Some(SqlType::String),
        };
        // As in ksqlDB, `+` also joins strings.
        let is_defined =
            |result: &SqlType| result.is_number() || (result, operator) == (&SqlType::String, Operator::Add);
        let result = result.filter(is_defined).ok_or_else(unsupported)?;
        let operands = if result.is_decimal() { &SqlType::Numeric } else { &result };
        let (left, right) = (left.cast_to(operands)?.node, right.cast_to(operands)?.node);
        let node = match operands {
            SqlType::Numeric => strict(left, right, move |left, right| numeric(operator, left, right)),
            SqlType::Double => strict(left, right, move |left, right| double(operator, &left, &right)),
            _ => arithmetic::node(operator, 0, left, right, self.mode()),
        };
        Ok(Typed::new(expression, result, node))
    }

    /// A sign before something that is not a number; `None` if it is not defined.
    pub(in crate::expression) fn standard_sign<'e>(
        expression: &'e Expression,
        is_minus: bool,
        value: Typed<'e>,
    ) -> Option<Typed<'e>> {
        match value.sql_type() {
            None if is_minus => Some(Typed::untyped_null(expression)),
            None => Some(Typed::new(expression, SqlType::Double, value.node)),
            Some(_) => (is_minus && value.is_interval()).then(|| temporal::negated(expression, value)),
        }
    }

    /// `||` of text, bytes or arrays.
    pub(in crate::expression) fn concatenation<'e>(
        &self,
        expression: &'e Expression,
        left: Typed<'e>,
        right: Typed<'e>,
    ) -> Result<Typed<'e>, TypeError> {
        let has = |is: fn(&SqlType) -> bool| [&left, &right].iter().any(|typed| typed.known_type().is_some_and(is));
        if has(|own| matches!(own, SqlType::Array(_))) {
            let (left, right) = (in_array(left), in_array(right));
            let common = super::common_of([&left, &right])?;
            let parts = vec![left.cast_to(&common)?.into(), right.cast_to(&common)?.into()];
            return self.call_with(expression, "ARRAY_CONCAT", parts);
        }
        let is_bytes = has(|own| *own == SqlType::Bytes) && !has(|own| *own != SqlType::Bytes);
        let result = if is_bytes { SqlType::Bytes } else { SqlType::String };
        let node =
            strict(left.cast_to(&result)?.node, right.cast_to(&result)?.node, |left, right| match (left, right) {
                (Value::String(left), Value::String(right)) => {
                    limit::bytes(left.len() + right.len())?;
                    limit::made(Value::string([&*left, &*right].concat()))
                }
                (Value::Bytes(left), Value::Bytes(right)) => {
                    limit::bytes(left.len() + right.len())?;
                    limit::made(Value::Bytes([&*left, &*right].concat().into()))
                }
                _ => Ok(Value::Null),
            });
        Ok(Typed::new(expression, result, node))
    }
}

/// Wraps an element that is appended to an array.
fn in_array(typed: Typed<'_>) -> Typed<'_> {
    match typed.known_type().cloned() {
        None | Some(SqlType::Array(_)) => typed,
        Some(element) => {
            let node = typed.node;
            let node: Node = Box::new(move |context| Ok(Value::Array([node(context)?].into())));
            Typed::new(&OPAQUE, SqlType::array(element), node)
        }
    }
}

/// A result keeps fixed digits as long as its scale does not depend on the values.
fn result_type(operator: Operator, left: &SqlType, right: &SqlType) -> Option<SqlType> {
    let common = standard_common_type(left, right)?;
    let digits = |own: &SqlType| match decimal_of(own)? {
        SqlType::Decimal { precision, scale } => Some((precision, scale)),
        _ => None,
    };
    if !common.is_decimal() {
        return Some(common);
    }
    let fixed = digits(left).zip(digits(right)).filter(|_| operator != Operator::Divide);
    let fixed = fixed.map(|(left, right)| decimal::result(operator, left, right));
    Some(
        fixed
            .filter(|own| matches!(own, SqlType::Decimal { precision: ..=MAX_PRECISION, .. }))
            .unwrap_or(SqlType::Numeric),
    )
}

fn numeric(operator: Operator, left: Value, right: Value) -> Result<Value, FunctionError> {
    let (Value::Decimal(left), Value::Decimal(right)) = (left, right) else { return Ok(Value::Null) };
    let scales = (left.fractional_digit_count(), right.fractional_digit_count());
    let (value, scale) = match operator {
        Operator::Add => (left + right, scales.0.max(scales.1)),
        Operator::Subtract => (left - right, scales.0.max(scales.1)),
        Operator::Multiply => (left * right, scales.0 + scales.1),
        Operator::Modulo if right.is_zero() => return Err(division_by_zero()),
        Operator::Modulo => (left % right, scales.0.max(scales.1)),
        _ => return decimal::numeric_quotient(&left, &right).map(Value::Decimal),
    };
    // The library drops trailing zeros when an operand is 0 or 1.
    let value = if value.fractional_digit_count() == scale { value } else { value.with_scale(scale) };
    decimal::numeric(value).map(Value::Decimal)
}

fn double(operator: Operator, left: &Value, right: &Value) -> Result<Value, FunctionError> {
    let (&Value::Double(left), &Value::Double(right)) = (left, right) else { return Ok(Value::Null) };
    if right == 0.0 && matches!(operator, Operator::Divide | Operator::Modulo) && !left.is_nan() {
        return Err(division_by_zero());
    }
    let result = arithmetic::double(operator, left, right);
    let underflows =
        || result == 0.0 && left != 0.0 && right != 0.0 && matches!(operator, Operator::Multiply | Operator::Divide);
    if (result.is_infinite() || underflows()) && left.is_finite() && right.is_finite() {
        return Err(FunctionError::new("The result is out of range for DOUBLE"));
    }
    Ok(Value::Double(result))
}
