//! [`Comparison`]: how values of two types are compared.

use std::borrow::Cow;
use std::cmp::Ordering;

use super::cast::{Conversion, conversion};
use super::compiler::Typed;
use super::mode::Mode;
use super::postgres::compared_type;
use super::{comparison_key, decimal, standard_conversion};
use crate::ast::Operator;
use crate::functions::{FunctionError, Rules, decimal_of};
use crate::time::{Interval, checked_timestamp, microseconds};
use crate::types::SqlType;
use crate::value::Value;

/// Compares values of two types that are not null.
pub(super) struct Comparison {
    /// Makes the left side comparable; without it, it already is.
    left: Option<Conversion>,
    /// The same for the right side.
    right: Option<Conversion>,
    /// Structs with other fields are never equal.
    is_hopeless: bool,
    /// Whether NaN equals itself, and is greater than all numbers.
    orders_nan: bool,
}

/// ksqlDB's name of an operator that compares, for errors.
pub(super) fn name(operator: Operator) -> &'static str {
    match operator {
        Operator::Equal => "EQUAL",
        Operator::NotEqual => "NOT_EQUAL",
        Operator::Less => "LESS_THAN",
        Operator::LessOrEqual => "LESS_THAN_OR_EQUAL",
        Operator::Greater => "GREATER_THAN",
        Operator::GreaterOrEqual => "GREATER_THAN_OR_EQUAL",
        Operator::Distinct => "IS_DISTINCT_FROM",
        Operator::NotDistinct => "IS_NOT_DISTINCT_FROM",
        _ => "an operator that does not compare",
    }
}

fn is_time(sql_type: &SqlType) -> bool {
    matches!(sql_type, SqlType::Time | SqlType::Date | SqlType::Timestamp)
}

impl Comparison {
    /// The comparison of two types, unless an operator does not have it.
    pub(super) fn new(operator: Operator, left: &SqlType, right: &SqlType, mode: Mode) -> Option<Self> {
        use SqlType::{Array, Boolean, Bytes, Date, Decimal, Double, Map, String, Struct, Time, Timestamp};
        let is_equality =
            matches!(operator, Operator::Equal | Operator::NotEqual | Operator::Distinct | Operator::NotDistinct);
        let common = match (left, right) {
            (Double, Decimal { .. }) | (Decimal { .. }, Double) if mode.is_standard() => Double,
            (Decimal { .. }, _) | (_, Decimal { .. }) if left.is_number() && right.is_number() => {
                return Some(Self {
                    left: to_decimal(left),
                    right: to_decimal(right),
                    is_hopeless: false,
                    orders_nan: false,
                });
            }
            _ if left.is_number() && right.is_number() => {
                if [left, right].contains(&&Double) {
                    Double
                } else {
                    SqlType::Bigint
                }
            }
            (String, String) => String,
            (Bytes, Bytes) => Bytes,
            (Time, Time | String) | (String, Time) => Time,
            (Timestamp, Date | Timestamp | String) | (Date | String, Timestamp) => Timestamp,
            (Date, Date | String) | (String, Date) => Date,
            (Boolean, Boolean) | (Array(_), Array(_)) | (Map(..), Map(..)) if is_equality => {
                return Some(Self { left: None, right: None, is_hopeless: false, orders_nan: false });
            }
            (Struct(_), Struct(_))
                if left == right
                    && *left == Interval::sql_type()
                    && (mode.rules != Rules::Version1 || !is_equality) =>
            {
                let length = |value: &Value| {
                    Ok(Interval::of(value).map_or(Value::Null, |interval| Value::Bigint(interval.nominal_ms())))
                };
                return Some(Self {
                    left: Some(Box::new(length)),
                    right: Some(Box::new(length)),
                    is_hopeless: false,
                    orders_nan: false,
                });
            }
            (Struct(_), Struct(_)) if is_equality => {
                return Some(Self { left: None, right: None, is_hopeless: left != right, orders_nan: false });
            }
            _ => return None,
        };
        debug_assert!(left.is_number() || is_time(&common) || left == right, "other types are not converted");
        let convert = |from: &SqlType| (*from != common).then(|| mode.conversions().between(from, &common)).flatten();
        Some(Self { left: convert(left), right: convert(right), is_hopeless: false, orders_nan: false })
    }

    /// The comparison of PostgreSQL, unless it does not compare the operands.
    pub(super) fn standard(operator: Operator, left: &Typed<'_>, right: &Typed<'_>) -> Option<Self> {
        let common = compared_type(left, right)?;
        let orders =
            matches!(operator, Operator::Less | Operator::LessOrEqual | Operator::Greater | Operator::GreaterOrEqual);
        if orders && matches!(common, SqlType::Map(..) | SqlType::Struct(_)) && !Interval::is_type(&common) {
            return None;
        }
        let common = if common.is_decimal() { SqlType::Numeric } else { common };
        let side = |typed: &Typed<'_>| {
            let convert: Option<Conversion> = match typed.sql_type() {
                Some(SqlType::Bigint) if common.is_timestamp() => {
                    Some(Box::new(|ms| Ok(checked_timestamp(microseconds(ms))?)))
                }
                Some(own) if *own != common && !(own.is_decimal() && common.is_decimal()) => {
                    Some(standard_conversion(own, &common)?)
                }
                _ => None,
            };
            Some(match (convert, comparison_key(&common).filter(|_| common != SqlType::Double)) {
                (Some(convert), Some(key)) => Some(Box::new(move |value: &Value| key(&convert(value)?)) as Conversion),
                (convert, key) => convert.or(key),
            })
        };
        Some(Self { left: side(left)?, right: side(right)?, is_hopeless: false, orders_nan: true })
    }

    /// Converts a right side that is the same for all rows. One that cannot be converted stays, and fails with each
    /// row.
    pub(super) fn settle_right(&mut self, value: &Value) -> Result<Value, FunctionError> {
        let settled = comparable(&self.right, value)?.into_owned();
        self.right = None;
        Ok(settled)
    }

    /// The order of two values. In ksqlDB, NaN has none.
    pub(super) fn order(&self, left: &Value, right: &Value) -> Result<Option<Ordering>, FunctionError> {
        if self.is_hopeless {
            return Ok(None);
        }
        let (left, right) = (comparable(&self.left, left)?, comparable(&self.right, right)?);
        Ok(match (left.as_ref(), right.as_ref()) {
            (Value::Double(left), Value::Double(right)) => {
                left.partial_cmp(right).or_else(|| self.orders_nan.then(|| left.is_nan().cmp(&right.is_nan())))
            }
            (left, right) => Some(left.cmp(right)),
        })
    }

    /// As [`Self::holds`]. In standard SQL, a comparison with null is unknown.
    pub(super) fn truth(
        &self,
        operator: Operator,
        left: &Value,
        right: &Value,
        mode: Mode,
    ) -> Result<Option<bool>, FunctionError> {
        let is_unknown = mode.has_standard_nulls()
            && (left.is_null() || right.is_null())
            && !matches!(operator, Operator::Distinct | Operator::NotDistinct);
        if is_unknown { Ok(None) } else { self.holds(operator, left, right).map(Some) }
    }

    /// Whether an operator holds for two values. Null is as in ksqlDB: only `IS DISTINCT FROM` and its opposite know
    /// it.
    pub(super) fn holds(&self, operator: Operator, left: &Value, right: &Value) -> Result<bool, FunctionError> {
        if left.is_null() || right.is_null() {
            return Ok(match operator {
                Operator::Distinct => left.is_null() != right.is_null(),
                Operator::NotDistinct => left.is_null() && right.is_null(),
                _ => false,
            });
        }
        let order = self.order(left, right)?;
        Ok(match operator {
            Operator::Equal | Operator::NotDistinct => order == Some(Ordering::Equal),
            Operator::NotEqual | Operator::Distinct => match order {
                Some(order) => order != Ordering::Equal,
                None => self.is_hopeless,
            },
            Operator::Less => order == Some(Ordering::Less),
            Operator::LessOrEqual => order.is_some_and(Ordering::is_le),
            Operator::Greater => order == Some(Ordering::Greater),
            Operator::GreaterOrEqual => order.is_some_and(Ordering::is_ge),
            _ => false,
        })
    }
}

fn comparable<'v>(convert: &Option<Conversion>, value: &'v Value) -> Result<Cow<'v, Value>, FunctionError> {
    match convert {
        Some(convert) => convert(value).map(Cow::Owned),
        None => Ok(Cow::Borrowed(value)),
    }
}

/// Numbers as decimals with all their digits.
fn to_decimal(from: &SqlType) -> Option<Conversion> {
    match from {
        SqlType::Decimal { .. } => None,
        SqlType::Double => Some(Box::new(|value| match value {
            Value::Double(number) => decimal::of_double(*number).map(Value::Decimal),
            _ => Ok(value.clone()),
        })),
        _ => conversion(from, &decimal_of(from)?),
    }
}
