//! `GROUP BY` in two steps: [`Groups`] combines changes in memory, and [`Aggregate`] merges them into the state.
//!
//! ```text
//! group | 0                  the number of rows, and the accumulators
//! group | 1 | call | value   the number of rows with the value, for the calls that store their values
//! group | 2                  the row that was emitted and its errors, if a call is computed from its values
//! ```

use super::accumulator::{Accumulator, Aggregator};
use super::encoding::{Reader, after, corrupt, put_int, put_row, put_slice, row_bytes};
use super::operator::{BATCH_ROWS, Change, Context, Operator, TimeColumn, with_int};
use super::{Buffer, Result, Row};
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
            if !has_values {
                let before = state.heap_bytes();
                call.add_row(state, row, weight);
                self.bytes = (self.bytes + state.heap_bytes()).saturating_sub(before);
            } else if call.takes(row) {
                self.scratch.clear();
                put_int(&mut self.scratch, index as i64);
                call.put_entry(&mut self.scratch, row);
                if let Some(known) = partial.values.get_mut(&self.scratch) {
                    *known += weight;
                } else {
                    self.bytes += self.scratch.len() + ENTRY_OVERHEAD;
                    partial.values.insert(self.scratch.clone(), weight);
                }
            }
        }
    }

    /// Removes a batch of groups. Each becomes its keys with one or more partial aggregates.
    pub(super) fn drain(&mut self, aggregate: &Aggregate, out: &mut Vec<(Row, i64)>) -> Result<()> {
        for (key, Partial { mut totals, mut values }) in std::iter::from_fn(|| self.partials.pop()).take(BATCH_ROWS) {
            let of_values: usize = values.keys().map(|value| value.len() + ENTRY_OVERHEAD).sum();
            self.bytes = self.bytes.saturating_sub(aggregate.group_bytes(&key) + of_values);
            values.sort_unstable_keys();
            let mut values = values.into_iter().filter(|(_, weight)| *weight != 0).peekable();
            loop {
                let mut bytes = Vec::with_capacity(32);
                aggregate.write(&totals, &mut bytes);
                let limit = bytes.len() + PARTIAL_BYTES;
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
            let mut entry = Reader(value);
            let index: usize = entry.number()?;
            let (call, _) = self.calls.get(index).ok_or_else(corrupt)?;
            // Without retractions, only the existence of a distinct value matters.
            if old > 0 && !self.has_retractions && call.is_distinct {
                continue;
            }
            let new = old + weight;
            context.state.put(&key, (new != 0).then(|| with_int(&[], new)).as_deref(), old != 0);
            if call.function.needs_values() && !call.is_distinct {
                totals.accumulators[index].count += weight;
            } else if (old > 0) != (new > 0) {
                let (value, state) = (call.first_of(entry.0)?, &mut totals.accumulators[index]);
                call.add(state, &value, if new > 0 { 1 } else { -1 });
                if new <= 0 && call.function.is_extreme() && *state.extreme() == value {
                    // An equal number with another scale can come earlier.
                    lost_extremes.push((
                        index,
                        if call.has_plain_entries() { key.clone() } else { with_int(&key[..prefix], index as i64) },
                    ));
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
            let (call, start) = (&self.calls[index].0, with_int(&lost[..prefix], index as i64).len());
            totals.accumulators[index]
                .set_extreme(next.map_or(Ok(Value::Null), |(key, _)| call.first_of(&key[start..]))?);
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
        let is_deferred = self.calls.iter().any(|(call, _)| call.function.needs_values());
        let old = stored.as_ref().filter(|_| !is_deferred).and_then(|_| self.result(&keys, &totals, -1, context));
        totals.rows += change.rows;
        for (((call, _), state), other) in self.calls.iter().zip(&mut totals.accumulators).zip(&change.accumulators) {
            call.merge(state, other);
        }
        self.merge_values(values_key, reader, &mut totals, context)?;
        // The rest of a group's values can follow its last row in another partial aggregate.
        let is_used = keys.is_empty() || totals.rows != 0 || totals.accumulators.iter().any(|state| state.count != 0);
        let mut value = Vec::with_capacity(32);
        self.write(&totals, &mut value);
        if stored.as_deref() != Some(&value) {
            context.state.put(&key, is_used.then_some(&value), stored.is_some());
        }
        if is_deferred {
            context.marks.insert(key, row_bytes(&keys));
        } else {
            let new = self.result(&keys, &totals, 1, context);
            context.replace(old, new);
        }
        Ok(None)
    }

    /// Computes a group that has changed from all its values. The data of the mark is its keys.
    fn settle(&self, key: Vec<u8>, data: &[u8], context: &mut Context<'_>) -> Result<()> {
        let (group, keys) = (&key[..key.len() - 1], Reader(data).row(self.keys.len())?);
        let totals = context.state.get(&key)?.map(|stored| self.read(&mut Reader(&stored))).transpose()?;
        let (mut new, mut errors) = (None, Vec::new());
        if let Some(totals) = totals.filter(|totals| totals.rows > 0 || keys.is_empty()) {
            let row = new.insert(keys);
            for (index, ((call, _), state)) in self.calls.iter().zip(&totals.accumulators).enumerate() {
                let result = if call.function.needs_values() {
                    let (prefix, mut fold) = (with_int(&[group, &[1]].concat(), index as i64), call.fold(state.count));
                    for entry in context.state.scan(&prefix, &after(&prefix)) {
                        let (key, copies) = entry?;
                        context.out.cost += key.len();
                        fold.add_entry(&key[prefix.len()..], Reader(&copies).int()?)?;
                    }
                    fold.finish()
                } else {
                    call.result(state, totals.rows)
                };
                row.push(result.unwrap_or_else(|error| {
                    errors.push(Value::string(error));
                    Value::Null
                }));
            }
        }
        let (key, errors) = ([group, &[2]].concat(), Value::Array(errors.into()));
        let stored = context.state.get(&key)?;
        let mut old =
            stored.as_ref().map(|stored| Reader(stored).row(self.keys.len() + self.calls.len() + 1)).transpose()?;
        let value = new.as_ref().map(|row| row_bytes(row.iter().chain([&errors])));
        if value.as_deref() != stored.as_deref() {
            context.state.put(&key, value.as_deref(), stored.is_some());
        }
        context.replace_errors(old.as_mut().and_then(Vec::pop), &errors);
        context.replace(old, new);
        Ok(())
    }
}
