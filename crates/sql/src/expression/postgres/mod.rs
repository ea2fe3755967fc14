//! The operators and conversions of PostgreSQL.
//!
//! The compiler picks them under [`Rules::Standard`](crate::functions::Rules::Standard), and in ksqlDB's statements
//! for operands whose type only standard SQL has, such as the columns of a materialized view.

mod arithmetic;
mod call;
mod cast;
mod temporal;
#[cfg(test)]
mod tests;
mod text;

pub(crate) use cast::{comparison_key, standard_conversion};
pub(crate) use text::standard_text;

use self::cast::is_instant;
use super::compiler::{OPAQUE, Typed};
use super::decimal;
use super::error::TypeError;
use super::mode::Mode;
use super::node::{Node, constant};
use crate::ast::Expression;
use crate::functions::decimal_of;
use crate::time::{Interval, Span};
use crate::types::SqlType;
use crate::value::Value;

/// The type of `CASE`, `COALESCE` or `UNION` for values of two types. Each number keeps its scale.
pub(crate) fn standard_common_type(left: &SqlType, right: &SqlType) -> Option<SqlType> {
    use SqlType::{Array, Bigint, Decimal, Double, Integer, Map, Numeric, Struct, TimestampMicros, TimestampTz};
    Some(match (left, right) {
        _ if left == right => left.clone(),
        (Integer | Bigint, Integer | Bigint) => Bigint,
        _ if left.is_number() && right.is_number() => match (decimal_of(left), decimal_of(right)) {
            _ if *left == Double || *right == Double => Double,
            (Some(Decimal { scale, .. }), Some(Decimal { scale: other, .. })) if scale == other => {
                decimal::widened(left, right)?
            }
            _ => Numeric,
        },
        _ if is_instant(left) && is_instant(right) => {
            if *left == TimestampTz || *right == TimestampTz {
                TimestampTz
            } else {
                TimestampMicros
            }
        }
        _ if Interval::is_type(left) && Interval::is_type(right) => Span::sql_type(),
        (Array(left), Array(right)) => SqlType::array(standard_common_type(left, right)?),
        (Map(key, value), Map(other_key, other_value)) => {
            SqlType::map(standard_common_type(key, other_key)?, standard_common_type(value, other_value)?)
        }
        (Struct(left), Struct(right)) if left.iter().map(|it| &it.name).eq(right.iter().map(|it| &it.name)) => {
            let fields = left.iter().zip(&**right).map(|(left, right)| {
                Some((left.name.as_str(), standard_common_type(&left.sql_type, &right.sql_type)?))
            });
            SqlType::structure(fields.collect::<Option<Vec<_>>>()?)
        }
        _ => return None,
    })
}

/// The common type of alternatives. `NULL` and string literals take that of the others, or else are text.
pub(super) fn common_of<'a, 'e: 'a>(all: impl IntoIterator<Item = &'a Typed<'e>>) -> Result<SqlType, TypeError> {
    let (known, unknown): (Vec<_>, Vec<_>) = all.into_iter().partition(|typed| typed.known_type().is_some());
    let mut known = known.into_iter().filter_map(|typed| Some((typed, typed.sql_type()?)));
    let first = known.next().map_or(SqlType::String, |(_, sql_type)| sql_type.clone());
    let common = known.try_fold(first, |common, (typed, own)| {
        standard_common_type(&common, own).ok_or_else(|| TypeError::Coercion {
            target: common,
            source_type: own.to_string(),
            expression: typed.shape.expression.to_string(),
        })
    })?;
    // The number in a string has its own scale.
    Ok(if common.is_decimal() && unknown.iter().any(|typed| typed.sql_type().is_some()) {
        SqlType::Numeric
    } else {
        common
    })
}

/// The type in which two operands are compared.
pub(super) fn compared_type(left: &Typed<'_>, right: &Typed<'_>) -> Option<SqlType> {
    // `ROWTIME` is a timestamp, unless it is compared with a number.
    let is_time = |typed: &Typed<'_>| match typed.literal() {
        Some(Value::String(text)) => text.trim().parse::<i64>().is_err(),
        _ => typed.sql_type().is_some_and(is_instant),
    };
    if left.is_time_column() && is_time(right) || right.is_time_column() && is_time(left) {
        return Some(SqlType::TimestampTz);
    }
    match (left.known_type(), right.known_type()) {
        // As in ksqlDB, a text column is read as the time with which it is compared.
        (Some(SqlType::String), Some(time)) | (Some(time), Some(SqlType::String)) if time.is_timestamp() => {
            Some(SqlType::TimestampTz)
        }
        (Some(SqlType::String), Some(time @ (SqlType::Date | SqlType::Time)))
        | (Some(time @ (SqlType::Date | SqlType::Time)), Some(SqlType::String)) => Some(time.clone()),
        _ => common_of([left, right]).ok(),
    }
}

impl<'e> Typed<'e> {
    /// The type, unless the context decides it: that of `NULL` and of a string literal.
    pub(super) fn known_type(&self) -> Option<&SqlType> {
        self.sql_type().filter(|_| !matches!(self.literal(), Some(Value::String(_))))
    }

    /// Whether ksqlDB lacks the type.
    pub(super) fn has_standard_type(&self) -> bool {
        self.sql_type().is_some_and(|own| !own.is_of_ksqldb() || *own == Span::sql_type())
    }

    /// The part converted as by PostgreSQL's `CAST`. A literal is converted now.
    pub(super) fn cast_to(self, to: &SqlType) -> Result<Self, TypeError> {
        let this = if is_instant(to) || *to == SqlType::Time { self.timed() } else { self };
        let Some(from) = this.sql_type().filter(|from| !cast::keeps_values(from, to)) else {
            return Ok(Self::new(&OPAQUE, to.clone(), this.node));
        };
        let convert =
            standard_conversion(from, to).ok_or_else(|| TypeError::Cast { from: from.clone(), to: to.clone() })?;
        let node: Node = match (this.literal(), this.node) {
            (Some(value), _) => constant(convert(value).map_err(|error| TypeError::Result(error.0))?),
            (None, node) => Box::new(move |context| convert(&node(context)?)),
        };
        Ok(Self::new(&OPAQUE, to.clone(), node))
    }

    /// Gives `NULL` or a string literal the type that its place requires.
    pub(super) fn resolved(self, to: &SqlType, mode: Mode) -> Result<Self, TypeError> {
        if mode.is_postgres() && self.known_type().is_none() { self.cast_to(to) } else { Ok(self) }
    }

    /// Gives `ROWTIME` and the bounds of windows the type of timestamps.
    fn timed(self) -> Self {
        if self.is_time_column() { self.into_time(SqlType::Timestamp) } else { self }
    }

    /// `NULL`, as the result of an operator whose operands have no type either.
    fn untyped_null(expression: &'e Expression) -> Self {
        let mut typed = Self::new(expression, SqlType::String, constant(Value::Null));
        typed.shape.sql_type = None;
        typed
    }
}
