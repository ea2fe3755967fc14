//! Tracks which columns follow the event time, so that operators can release their state by the watermark.

use std::collections::BTreeMap;

use super::bind::Symbols;
use super::plan::{Closing, Join, Sql, TimeRange};
use crate::ast::{Expression, Operator};
use crate::functions::canonical;
use crate::planner::column;
use crate::time::Interval;
use crate::value::Value;

/// The largest constant in a time condition: 100 years, so that time arithmetic cannot overflow.
const MAX_OFFSET_MS: i64 = 36_525 * 86_400_000;

/// A column whose value plus `lag_ms` is never earlier than the clock, except in a late row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Time {
    /// In a row, all columns of one group have the same sum, like the start and end of a window.
    pub(super) group: usize,
    pub(super) lag_ms: i64,
    /// Whether it is a bound of a time window. Grouping by any other time must not make a row late.
    pub(super) is_window: bool,
}

/// The time columns of an operator, by ID.
#[derive(Debug, Clone, Default)]
pub(super) struct Times(pub(super) BTreeMap<String, Time>);

impl Times {
    pub(super) fn closing(&self, id: &str) -> Option<Closing> {
        self.0.get(id).map(|time| Closing { column: id.to_owned(), lag_ms: time.lag_ms })
    }

    /// The first bound of a time window among some keys.
    pub(super) fn closing_among(&self, keys: &[String]) -> Option<Closing> {
        keys.iter().filter(|id| self.0.get(*id).is_some_and(|time| time.is_window)).find_map(|id| self.closing(id))
    }

    /// The columns that keep their bound after an operator that accepts changes until `delay_ms` after `closing`.
    pub(super) fn after(&self, closing: Option<&Closing>, delay_ms: i64) -> Self {
        let group = closing.and_then(|closing| self.0.get(&closing.column)).map(|time| time.group);
        let kept = self.0.iter().filter(|(_, time)| Some(time.group) == group);
        Self(kept.map(|(id, time)| (id.clone(), Time { lag_ms: time.lag_ms + delay_ms, ..*time })).collect())
    }

    /// The time of an expression that is a time column, possibly converted or moved by a constant.
    pub(super) fn of(&self, expression: &Expression, symbols: &Symbols<'_>) -> Option<Time> {
        let (id, offset_ms) = shifted(expression, symbols)?;
        self.0.get(id).map(|time| Time { lag_ms: time.lag_ms - offset_ms, ..*time })
    }
}

/// Whether an expression is a column of milliseconds as a `TIMESTAMP`.
pub(super) fn is_converted(expression: &Expression, id: &str) -> bool {
    matches!(expression, Expression::Call { name, arguments } if canonical(name) == "FROM_UNIXTIME" && *arguments == [column(id)])
}

/// The column and the milliseconds of `column + constant`.
fn shifted<'e>(expression: &'e Expression, symbols: &Symbols<'_>) -> Option<(&'e str, i64)> {
    let constant = |operand: &Expression| {
        let ms = match symbols.constant(operand)? {
            Value::Integer(ms) => ms.into(),
            Value::Bigint(ms) => ms,
            other => Interval::of(&other).filter(|interval| interval.months == 0 && interval.micros() % 1_000 == 0)?.ms,
        };
        (-MAX_OFFSET_MS..=MAX_OFFSET_MS).contains(&ms).then_some(ms)
    };
    let (base, offset_ms) = match expression {
        Expression::Column { name, .. } => return Some((name, 0)),
        Expression::Call { name, arguments } if canonical(name) == "FROM_UNIXTIME" => (arguments.first()?, 0),
        Expression::Binary { operator: Operator::Subtract, left, right } => (&**left, -constant(right)?),
        Expression::Binary { operator: Operator::Add, left, right } => match constant(right) {
            Some(ms) => (&**left, ms),
            None => (&**right, constant(left)?),
        },
        _ => return None,
    };
    shifted(base, symbols).map(|(id, ms)| (id, ms + offset_ms))
}

/// The range within which the times of matching rows differ, if the join has both a lower and an upper bound for it.
pub(super) fn join_range(join: &Join, sides: [&Times; 2], symbols: &Symbols<'_>) -> Option<TimeRange> {
    use Operator::{Equal, Greater, GreaterOrEqual, Less, LessOrEqual};
    // Each comparison has the form `left + offset OPERATOR right + offset`.
    let keys = join.keys.iter().map(|[left, right]| ((left.as_str(), 0), Equal, (right.as_str(), 0)));
    let comparisons = join.conditions.iter().filter_map(|Sql(condition)| {
        let Expression::Binary { operator, left, right } = condition else { return None };
        let (left, right) = (shifted(left, symbols)?, shifted(right, symbols)?);
        Some(match (sides[0].0.contains_key(left.0), *operator) {
            (true, operator) => (left, operator, right),
            (false, Less | LessOrEqual) => (right, GreaterOrEqual, left),
            (false, Greater | GreaterOrEqual) => (right, LessOrEqual, left),
            (false, operator) => (right, operator, left),
        })
    });
    let mut ranges = BTreeMap::new();
    for ((left, left_ms), operator, (right, right_ms)) in keys.chain(comparisons) {
        let Some((left_time, right_time)) = sides[0].0.get(left).zip(sides[1].0.get(right)) else { continue };
        let range = ranges.entry((left_time.group, right_time.group)).or_insert(TimeRange {
            columns: [sides[0].closing(left)?, sides[1].closing(right)?],
            min_ms: i64::MIN,
            max_ms: i64::MAX,
        });
        let difference_ms = (right_ms - right_time.lag_ms) - (left_ms - left_time.lag_ms);
        if matches!(operator, Equal | Greater | GreaterOrEqual) {
            range.min_ms = range.min_ms.max(difference_ms);
        }
        if matches!(operator, Equal | Less | LessOrEqual) {
            range.max_ms = range.max_ms.min(difference_ms);
        }
    }
    let bounded = ranges.into_values().filter(|range| range.min_ms > i64::MIN && range.max_ms < i64::MAX);
    bounded.min_by_key(|range| range.max_ms - range.min_ms)
}

impl TimeRange {
    /// How long after its own time a row of an input can still get a match.
    pub(super) fn delay_ms(&self, side: usize) -> i64 {
        if side == 0 { -self.min_ms } else { self.max_ms }.max(0)
    }
}
