//! `GROUP BY` in two steps: [`Groups`] combines changes in memory, and [`Aggregate`] merges them into the state.
//!
//! ```text
//! group | 0                  the number of rows, and the accumulators
//! group | 1 | call | value   the number of rows with the value, for DISTINCT, and for MIN and MAX with retractions
//! ```

use super::accumulator::{Accumulator, Aggregator};
use super::encoding::{Reader, after, corrupt, put_int, put_row, put_slice, put_sorted};
use super::operator::{BATCH_ROWS, Change, Context, Operator, TimeColumn, with_int};
use super::{Buffer, Result, Row};
use crate::ast::SortOrder;
use crate::relational::plan::Function;
use crate::value::Value;

/// The size at which the values of a group are continued in another partial aggregate.
const PARTIAL_BYTES: usize = if cfg!(test) { 12 } else { 32 << 10 };
/// The memory of a buffered group or value, beside its bytes.
const ENTRY_OVERHEAD: usize = 96;

pub(super) struct Aggregate {
    /// The positions of the keys in the input of [`Groups`].
    pub(super) keys: Vec<usize>,
    /// The same in a partial aggregate, which begins with them.
    pub(super) key_positions: Vec<usize>,
    /// Each function, with whether its values are stored one by one.
    pub(super) calls: Vec<(Aggregator, bool)>,
    pub(super) has_retractions: bool,
    /// Refers to the keys.
    pub(super) time: Option<TimeColumn>,
}

/// The number of rows of a group and its accumulators, or a change of them.
#[derive(Clone)]
struct Totals {
    rows: i64,
    accumulators: Vec<Accumulator>,
}

struct Partial {
    totals: Totals,
    /// The weights of the values that are stored one by one, by the end of their keys.
    values: Buffer<Vec<u8>, i64>,
}

/// The changes since the last flush, by the bytes of their keys.
#[derive(Default)]
pub(super) struct Groups {
    partials: Buffer<Vec<u8>, Partial>,
    pub(super) bytes: usize,
    scratch: Vec<u8>,
}

/// The order in which the best value of a function comes first.
fn order_of(call: &Aggregator) -> SortOrder {
    SortOrder { is_descending: call.function == Function::Max, nulls_first: false }
}

/// The call and the value at the end of a key.
fn read_value<'a>(aggregate: &'a Aggregate, bytes: &[u8]) -> Result<(usize, &'a Aggregator, Value)> {
    let mut reader = Reader(bytes);
    let index: usize = reader.number()?;
    let (call, _) = aggregate.calls.get(index).ok_or_else(corrupt)?;
    let value = match order_of(call).is_descending {
        true => Reader(&Vec::from_iter(reader.0.iter().map(|byte| !byte))).value()?,
        false => reader.value()?,
    };
    Ok((index, call, value))
}

impl Groups {
    pub(super) fn is_empty(&self) -> bool {
        self.partials.is_empty()
    }

    pub(super) fn add(&mut self, aggregate: &Aggregate, row: &[Value], weight: i64) {
        self.scratch.clear();
        put_row(&mut self.scratch, aggregate.keys.iter().map(|index| &row[*index]));
        let partial = match self.partials.get_mut(&self.scratch) {
            Some(partial) => partial,
            None => {
                self.bytes += aggregate.group_bytes(&self.scratch);
                let partial = Partial { totals: aggregate.empty(), values: Buffer::default() };
                self.partials.entry(self.scratch.clone()).or_insert(partial)
            }
        };
        partial.totals.rows += weight;
        for (index, ((call, has_values), state)) in
            aggregate.calls.iter().zip(&mut partial.totals.accumulators).enumerate()
        {
            let value = if weight == 0 { &Value::Null } else { call.argument(row) };
            if !has_values {
                let before = state.extreme.weight();
                call.add(state, value, weight);
                self.bytes = (self.bytes + state.extreme.weight()).saturating_sub(before);
            } else if !value.is_null() {
                self.scratch.clear();
                put_int(&mut self.scratch, index as i64);
                put_sorted(&mut self.scratch, value, order_of(call));
                if let Some(known) = partial.values.get_mut(&self.scratch) {
                    *known += weight;
                } else {
                    self.bytes += self.scratch.len() + ENTRY_OVERHEAD;
                    partial.values.insert(self.scratch.clone(), weight);
                }
            }
        }
    }

    /// Removes a batch of groups. Each becomes its keys with a partial aggregate, or several if `splits` allows it.
    pub(super) fn drain(&mut self, aggregate: &Aggregate, splits: bool, out: &mut Vec<(Row, i64)>) -> Result<()> {
        for (key, Partial { mut totals, mut values }) in std::iter::from_fn(|| self.partials.pop()).take(BATCH_ROWS) {
            let of_values: usize = values.keys().map(|value| value.len() + ENTRY_OVERHEAD).sum();
            self.bytes = self.bytes.saturating_sub(aggregate.group_bytes(&key) + of_values);
            values.sort_unstable_keys();
            let mut values = values.into_iter().filter(|(_, weight)| *weight != 0).peekable();
            loop {
                let mut bytes = Vec::with_capacity(32);
                aggregate.write(&totals, &mut bytes);
                let limit = if splits { bytes.len() + PARTIAL_BYTES } else { usize::MAX };
                while let Some((value, weight)) = values.next_if(|_| bytes.len() < limit) {
                    put_slice(&mut bytes, &value);
                    put_int(&mut bytes, weight);
                }
                let mut row = Reader(&key).row(aggregate.keys.len())?;
                row.push(Value::Bytes(bytes.into()));
                out.push((row, 1));
                if values.peek().is_none() {
                    break;
                }
                totals = aggregate.empty();
            }
        }
        if self.partials.is_empty() {
            *self = Self::default();
        }
        Ok(())
    }
}

impl Aggregate {
    fn empty(&self) -> Totals {
        Totals { rows: 0, accumulators: vec![Accumulator::default(); self.calls.len()] }
    }

    fn group_bytes(&self, key: &[u8]) -> usize {
        key.len() + ENTRY_OVERHEAD + self.calls.len() * size_of::<Accumulator>()
    }

    fn write(&self, totals: &Totals, out: &mut Vec<u8>) {
        put_int(out, totals.rows);
        self.calls.iter().zip(&totals.accumulators).for_each(|((call, _), state)| call.write(state, out));
    }

    fn read(&self, reader: &mut Reader<'_>) -> Result<Totals> {
        Ok(Totals {
            rows: reader.int()?,
            accumulators: self.calls.iter().map(|(call, _)| call.read(reader)).collect::<Result<_>>()?,
        })
    }

    /// The partial aggregate that makes an aggregation without keys emit its row for an empty input.
    pub(super) fn seed(&self) -> Row {
        let mut bytes = Vec::new();
        self.write(&self.empty(), &mut bytes);
        vec![Value::Bytes(bytes.into())]
    }

    /// The row of a group, if it has one.
    fn result(&self, keys: &[Value], totals: &Totals, weight: i64, context: &mut Context<'_>) -> Option<Row> {
        let results =
            self.calls.iter().zip(&totals.accumulators).map(|((call, _), state)| call.result(state, totals.rows));
        (totals.rows > 0 || keys.is_empty())
            .then(|| keys.iter().cloned().chain(results.map(|result| context.or_null(result, weight))).collect())
    }

    /// Updates the values that are stored one by one, and the accumulators for those that appear or disappear.
    fn merge_values(
        &self,
        mut key: Vec<u8>,
        mut reader: Reader<'_>,
        totals: &mut Totals,
        context: &mut Context<'_>,
    ) -> Result<()> {
        let (prefix, mut lost_extremes) = (key.len(), Vec::new());
        while !reader.0.is_empty() {
            let (value, weight) = (reader.slice()?, reader.int()?);
            key.truncate(prefix);
            key.extend_from_slice(value);
            let old = context.state.get(&key)?.map_or(Ok(0), |stored| Reader(&stored).int())?;
            // Without retractions, only the existence of a value matters.
            if old > 0 && !self.has_retractions {
                continue;
            }
            let new = old + weight;
            context.state.put(&key, (new != 0).then(|| with_int(&[], new)).as_deref(), old != 0);
            if (old > 0) != (new > 0) {
                let (index, call, value) = read_value(self, value)?;
                let state = &mut totals.accumulators[index];
                call.add(state, &value, if new > 0 { 1 } else { -1 });
                if new <= 0 && call.has_extreme() && state.extreme == value {
                    lost_extremes.push((index, key.clone()));
                }
            }
        }
        // Better values come earlier in a partial aggregate, so the next extreme follows the one that was retracted.
        for (index, lost) in lost_extremes {
            let end = after(&with_int(&lost[..prefix], index as i64));
            let is_present = |entry: &Result<_>| {
                entry
                    .as_ref()
                    .map_or(true, |(_, count): &super::Entry| Reader(count).int().is_ok_and(|count| count > 0))
            };
            let next = context.state.scan(&lost, &end).find(is_present).transpose()?;
            totals.accumulators[index].extreme =
                next.map_or(Ok(Value::Null), |(key, _)| read_value(self, &key[prefix..]).map(|found| found.2))?;
        }
        Ok(())
    }
}

impl Operator for Aggregate {
    fn apply(&self, Change { row: mut keys, .. }: Change, context: &mut Context<'_>) -> Result<Option<Change>> {
        let Some(Value::Bytes(partial)) = keys.pop() else { return Err(corrupt()) };
        let mut reader = Reader(&partial);
        let change = self.read(&mut reader)?;
        let Some(mut key) = context.group_key(&keys, &self.key_positions, self.time, change.rows) else {
            return Ok(None);
        };
        let values_key = if reader.0.is_empty() { Vec::new() } else { [&key[..], &[1]].concat() };
        key.push(0);
        let stored = context.state.get(&key)?;
        let mut totals = stored.as_ref().map_or_else(|| Ok(self.empty()), |stored| self.read(&mut Reader(stored)))?;
        let old = stored.as_ref().and_then(|_| self.result(&keys, &totals, -1, context));
        totals.rows += change.rows;
        for (((call, _), state), other) in self.calls.iter().zip(&mut totals.accumulators).zip(&change.accumulators) {
            call.merge(state, other);
        }
        self.merge_values(values_key, reader, &mut totals, context)?;
        // The rest of a group's values can follow its last row in another partial aggregate.
        let is_used = keys.is_empty() || totals.rows != 0 || totals.accumulators.iter().any(|state| state.count != 0);
        let mut value = Vec::with_capacity(32);
        self.write(&totals, &mut value);
        // A pull query merges each group once.
        if !context.state.writes.is_permanent && stored.as_deref() != Some(&value) {
            context.state.put(&key, is_used.then_some(&value), stored.is_some());
        }
        let new = self.result(&keys, &totals, 1, context);
        if old != new {
            context.out.changes.extend(old.map(|old| (old, -1)).into_iter().chain(new.map(|new| (new, 1))));
        }
        Ok(None)
    }
}
