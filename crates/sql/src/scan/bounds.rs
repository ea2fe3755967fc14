//! [`Bounds`]: the partitions, offsets and timestamps that a `WHERE` clause can match. The clause is still evaluated.

use std::ops::RangeInclusive;

use super::filter::Columns;
use crate::ast::{Expression, Operator, SourceKind};
use crate::catalog::Source;
use crate::catalog::schema::{ROWOFFSET, ROWPARTITION, ROWTIME};
use crate::expression::compile;
use crate::functions::{Registry, Rules};
use crate::planner::is_volatile;
use crate::time::DAY_MS;
use crate::value::Value;

const ALL: RangeInclusive<i64> = i64::MIN..=i64::MAX;

#[derive(Debug)]
pub(crate) enum Bounds {
    Any,
    Partitions(RangeInclusive<i64>),
    Records(Limits),
    And(Box<Bounds>, Box<Bounds>),
    Or(Vec<Bounds>),
}

/// The records of a partition that can match.
#[derive(Debug, Clone)]
pub(crate) struct Limits {
    pub(crate) offsets: RangeInclusive<i64>,
    pub(crate) timestamps: RangeInclusive<i64>,
}

/// The value of an integer, or the milliseconds of a time, if an expression has the same one for all rows.
fn constant(expression: &Expression, functions: &Registry) -> Option<i64> {
    let compiled = compile(expression, &Columns(&[], None), functions.with_rules(Rules::Standard)).ok()?;
    match compiled.evaluate(&[]).ok().filter(|_| !is_volatile(expression))? {
        Value::Integer(number) => Some(number.into()),
        Value::Bigint(number) => Some(number),
        Value::Date(days) => Some(i64::from(days) * DAY_MS),
        Value::Micros(micros) => (micros % 1_000 == 0).then_some(micros / 1_000),
        _ => None,
    }
}

impl Bounds {
    /// Without a source, the bounds are those of an undeclared topic.
    pub(crate) fn new(filter: &Expression, source: Option<&Source>, functions: &Registry) -> Self {
        let of = |part: &Expression| Self::new(part, source, functions);
        let compared = |left: &Expression, operator: Operator, right: &Expression| {
            Self::comparison(left, operator, right, source, functions).unwrap_or(Self::Any)
        };
        match filter {
            Expression::Binary { operator: Operator::And, left, right } => Self::And(of(left).into(), of(right).into()),
            Expression::Binary { operator: Operator::Or, left, right } => Self::Or(vec![of(left), of(right)]),
            Expression::Binary { operator, left, right } => compared(left, *operator, right),
            Expression::Between { value, low, high } => Self::And(
                compared(value, Operator::GreaterOrEqual, low).into(),
                compared(value, Operator::LessOrEqual, high).into(),
            ),
            Expression::In { value, list } => {
                Self::Or(list.iter().map(|one| compared(value, Operator::Equal, one)).collect())
            }
            _ => Self::Any,
        }
    }

    fn comparison(
        left: &Expression,
        operator: Operator,
        right: &Expression,
        source: Option<&Source>,
        functions: &Registry,
    ) -> Option<Self> {
        let (name, other, is_flipped) = match (left, right) {
            (Expression::Column { name, .. }, other) => (name.as_str(), other, false),
            (other, Expression::Column { name, .. }) => (name.as_str(), other, true),
            _ => return None,
        };
        // With a TIMESTAMP column, ROWTIME is not the timestamp that brokers index. In a table, a record at any
        // position can replace a matching row.
        let is_table = source.is_some_and(|source| source.kind == SourceKind::Table);
        if !(matches!(name, ROWPARTITION | ROWOFFSET) && !is_table
            || (name == ROWTIME && source.is_none_or(|source| source.timestamp.is_none())))
        {
            return None;
        }
        let value = constant(other, functions)?;
        let (low, high) = match (operator, is_flipped) {
            (Operator::Equal, _) => (value, value),
            (Operator::Less, false) | (Operator::Greater, true) => (i64::MIN, value.saturating_sub(1)),
            (Operator::LessOrEqual, false) | (Operator::GreaterOrEqual, true) => (i64::MIN, value),
            (Operator::Greater, false) | (Operator::Less, true) => (value.saturating_add(1), i64::MAX),
            (Operator::GreaterOrEqual, false) | (Operator::LessOrEqual, true) => (value, i64::MAX),
            _ => return None,
        };
        let last = if is_table { i64::MAX } else { high };
        Some(match name {
            ROWPARTITION => Self::Partitions(low..=high),
            ROWOFFSET => Self::Records(Limits { offsets: low..=last, timestamps: ALL }),
            _ => Self::Records(Limits { offsets: ALL, timestamps: low..=last }),
        })
    }

    /// `None` if no record of the partition can match.
    pub(crate) fn of_partition(&self, partition: i32) -> Option<Limits> {
        type Range = RangeInclusive<i64>;
        let combine = |a: Limits, b: Limits, with: fn(Range, Range) -> Range| Limits {
            offsets: with(a.offsets, b.offsets),
            timestamps: with(a.timestamps, b.timestamps),
        };
        match self {
            Self::Partitions(range) if !range.contains(&i64::from(partition)) => None,
            Self::Any | Self::Partitions(_) => Some(Limits { offsets: ALL, timestamps: ALL }),
            Self::Records(limits) => Some(limits.clone()),
            Self::And(left, right) => {
                let (left, right) = (left.of_partition(partition)?, right.of_partition(partition)?);
                Some(combine(left, right, |a, b| *a.start().max(b.start())..=*a.end().min(b.end())))
            }
            Self::Or(all) => {
                let limits = all.iter().filter_map(|one| one.of_partition(partition));
                limits.reduce(|left, right| {
                    combine(left, right, |a, b| *a.start().min(b.start())..=*a.end().max(b.end()))
                })
            }
        }
    }
}
