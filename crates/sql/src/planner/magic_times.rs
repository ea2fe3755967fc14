//! Texts that are compared with `ROWTIME`, `WINDOWSTART` or `WINDOWEND` are timestamps.

use super::walk::{column_name, rewrite};
use crate::ast::{Expression, Operator};
use crate::catalog::StatementError;
use crate::catalog::schema::{ROWTIME, is_window_bound};
use crate::time::{iso_timestamp, parse_timestamp};
use crate::types::SqlType;
use crate::value::Value;

fn is_time(expression: &Expression) -> bool {
    column_name(expression).is_some_and(|name| name == ROWTIME || is_window_bound(name))
}

/// The string of a `DATE` or `TIMESTAMP` literal, or else the expression itself.
fn without_cast(expression: &Expression) -> &Expression {
    match expression {
        Expression::Cast(text, SqlType::Date | SqlType::Timestamp | SqlType::TimestampTz) => text,
        other => other,
    }
}

fn is_comparison(operator: Operator) -> bool {
    matches!(
        operator,
        Operator::Equal
            | Operator::NotEqual
            | Operator::Less
            | Operator::LessOrEqual
            | Operator::Greater
            | Operator::GreaterOrEqual
            | Operator::Distinct
            | Operator::NotDistinct
    )
}

/// The same condition with milliseconds in place of such texts.
pub(crate) fn convert(condition: &Expression) -> Result<Expression, StatementError> {
    let mut problem = None;
    let mut millis = |expression: &Expression| match without_cast(expression) {
        Expression::Literal(Value::String(text)) => {
            match parse_timestamp(text).or_else(|error| iso_timestamp(text).map(|(ms, _)| ms).ok_or(error)) {
                Ok(time) => Expression::Literal(Value::Bigint(time)),
                Err(error) => {
                    problem.get_or_insert(error);
                    expression.clone()
                }
            }
        }
        _ => expression.clone(),
    };
    let converted = rewrite(condition, &mut |part| match part {
        Expression::Binary { operator, left, right }
            if is_comparison(*operator) && (is_time(left) || is_time(right)) =>
        {
            let (left, right) = (Box::new(millis(left)), Box::new(millis(right)));
            Some(Expression::Binary { operator: *operator, left, right })
        }
        Expression::Between { value, low, high } if is_time(value) => {
            let (low, high) = (Box::new(millis(low)), Box::new(millis(high)));
            Some(Expression::Between { value: value.clone(), low, high })
        }
        Expression::In { value, list } if is_time(value) => {
            // A string of digits is a number here, not a year.
            let element = |one: &Expression| match without_cast(one) {
                Expression::Literal(Value::String(text)) if iso_timestamp(text).is_some() => millis(one),
                _ => one.clone(),
            };
            Some(Expression::In { value: value.clone(), list: list.iter().map(element).collect() })
        }
        _ => None,
    });
    problem.map_or(Ok(converted), |problem| Err(StatementError::new(problem.to_string())))
}
