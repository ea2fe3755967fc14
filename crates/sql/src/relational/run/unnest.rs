//! [`Unnest`]: repeats a row for each element of its arrays and series. It has no state.

use super::Result;
use super::encoding::{Reader, canonicalize};
use super::operator::{Change, Context, Operator, copies_per_batch, with_int};
use super::program::evaluate;
use crate::expression::Compiled;
use crate::value::Value;

/// The longest series, so that one row cannot occupy a view forever.
const MAX_SERIES: i128 = 100_000_000;

pub(super) struct Unnest {
    /// The columns of the input that are passed on.
    pub(super) kept: Vec<usize>,
    pub(super) sets: Vec<Elements>,
    pub(super) has_ordinality: bool,
}

pub(super) enum Elements {
    Array(Compiled),
    /// The start, the end and the step.
    Series(Vec<Compiled>),
}

/// The elements of a set for one row.
enum Evaluated {
    Array(std::sync::Arc<[Value]>),
    Series { start: i128, step: i128, length: usize, is_integer: bool },
}

impl Evaluated {
    fn new(set: &Elements, row: &[Value], weight: i64, errors: &mut Vec<(String, i64)>) -> Option<Self> {
        let operands = match set {
            Elements::Array(array) => {
                return if let Value::Array(all) = evaluate(array, row, weight, errors) {
                    Some(Self::Array(all))
                } else {
                    None
                };
            }
            Elements::Series(operands) => Vec::from_iter(operands.iter().map(|one| evaluate(one, row, weight, errors))),
        };
        let [start, end, step] = match operands[..] {
            [Value::Integer(start), Value::Integer(end), Value::Integer(step)] => [start, end, step].map(i128::from),
            [Value::Bigint(start), Value::Bigint(end), Value::Bigint(step)] => [start, end, step].map(i128::from),
            _ => return None,
        };
        let length = (end - start + step).checked_div(step).filter(|length| *length <= MAX_SERIES);
        let invalid = || format!("GENERATE_SERIES requires a step other than 0, and allows {MAX_SERIES} rows");
        errors.extend(length.is_none().then(|| (invalid(), weight)));
        let is_integer = matches!(operands[0], Value::Integer(_));
        Some(Self::Series { start, step, length: usize::try_from(length?).ok()?, is_integer })
    }

    fn length(&self) -> usize {
        match self {
            Self::Array(all) => all.len(),
            Self::Series { length, .. } => *length,
        }
    }

    fn get(&self, index: usize) -> Value {
        let mut value = match *self {
            _ if index >= self.length() => Value::Null,
            Self::Array(ref all) => all[index].clone(),
            Self::Series { start, step, is_integer: true, .. } => Value::Integer((start + index as i128 * step) as i32),
            Self::Series { start, step, .. } => Value::Bigint((start + index as i128 * step) as i64),
        };
        canonicalize(&mut value);
        value
    }
}

impl Operator for Unnest {
    /// The cursor is the number of rows that have been emitted.
    fn apply(&self, mut change: Change, context: &mut Context<'_>) -> Result<Option<Change>> {
        let done: usize = if change.cursor.is_empty() { 0 } else { Reader(&change.cursor).number()? };
        let errors = if done == 0 { &mut context.out.errors } else { &mut Vec::new() };
        let sets = Vec::from_iter(self.sets.iter().map(|set| Evaluated::new(set, &change.row, change.weight, errors)));
        let length = sets.iter().flatten().map(Evaluated::length).max().unwrap_or(0);
        let kept = Vec::from_iter(self.kept.iter().map(|index| change.row[*index].clone()));
        let end = length.min(done + copies_per_batch(&kept));
        for index in done..end {
            let elements = sets.iter().map(|set| set.as_ref().map_or(Value::Null, |set| set.get(index)));
            let ordinality = self.has_ordinality.then_some(Value::Bigint(index as i64 + 1));
            context.emit(kept.iter().cloned().chain(elements).chain(ordinality).collect(), change.weight);
        }
        change.cursor = with_int(&[], end as i64);
        Ok((end < length).then_some(change))
    }
}
