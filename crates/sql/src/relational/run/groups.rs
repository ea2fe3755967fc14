//! [`HashGroups`]: `GROUP BY` for a pull query. The groups stay in memory, and are emitted after the last row.

use super::accumulator::{Accumulator, Aggregator};
use super::aggregate::Aggregate;
use super::blocks::Blocks;
use super::encoding::{Reader, put_int, put_slice};
use super::key_set::KeySet;
use super::operator::{BATCH_BYTES, BATCH_ROWS, Produced, row_weight};
use super::{Result, Row};
use crate::value::Value;

#[derive(Default)]
pub(super) struct HashGroups {
    keys: KeySet,
    /// The number of rows of each group.
    rows: Vec<i64>,
    accumulators: Blocks<Accumulator>,
    /// For each group and call, the entries of its rows with their weights. Empty unless a call needs them.
    entries: Blocks<Vec<u8>>,
    /// The number of a group, the index of a call with `DISTINCT`, and an argument that it has had.
    seen: KeySet,
    /// The number of groups that have been emitted.
    emitted: usize,
    /// The memory of the groups without `keys` and `seen`.
    bytes: usize,
    scratch: (Row, Vec<u8>),
}

/// How a call takes a row.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Method {
    Accumulate,
    /// The same, unless the group has had its argument.
    Distinct,
    /// The state of a registered function is kept as the extreme of its accumulator.
    Register,
    /// Its entry is kept until the end.
    Collect,
}

fn method(aggregate: &Aggregate, (call, has_values): &(Aggregator, bool)) -> Method {
    match has_values {
        false => Method::Accumulate,
        true if aggregate.has_retractions => Method::Collect,
        true if !call.function.needs_values() => Method::Distinct,
        true if call.registered.is_some() && call.order.is_empty() && !call.is_distinct => Method::Register,
        true => Method::Collect,
    }
}

impl HashGroups {
    pub(super) fn bytes(&self) -> usize {
        self.bytes + self.keys.bytes + self.seen.bytes
    }

    pub(super) fn has_rows(&self) -> bool {
        self.emitted < self.rows.len()
    }

    pub(super) fn add_group(&mut self, aggregate: &Aggregate) {
        self.rows.push(0);
        self.accumulators.push(aggregate.calls.iter().map(|(call, _)| {
            let mut state = Accumulator::default();
            call.registered.iter().for_each(|registered| state.set_extreme(registered.initial()));
            state
        }));
        self.bytes += 2 * size_of::<i64>() + aggregate.calls.len() * size_of::<Accumulator>();
        if aggregate.calls.iter().any(|call| method(aggregate, call) == Method::Collect) {
            self.entries.push(aggregate.calls.iter().map(|_| Vec::new()));
            self.bytes += aggregate.calls.len() * size_of::<Vec<u8>>();
        }
    }

    /// Adds a change. Returns the row of a new group of `DISTINCT`, which need not wait for the end.
    pub(super) fn add(&mut self, aggregate: &Aggregate, row: &[Value], weight: i64) -> Result<Option<Row>, String> {
        let (group, is_new) = match aggregate.keys[..] {
            [] => (0, false),
            [only] => self.keys.insert(&row[only..=only])?,
            _ => {
                self.scratch.0.clear();
                self.scratch.0.extend(aggregate.keys.iter().map(|index| row[*index].clone()));
                self.keys.insert(&self.scratch.0)?
            }
        };
        if aggregate.calls.is_empty() && !aggregate.has_retractions {
            return Ok(is_new.then(|| aggregate.keys.iter().map(|index| row[*index].clone()).collect()));
        }
        if is_new {
            self.add_group(aggregate);
        }
        self.rows[group] += weight;
        for (index, (own, state)) in aggregate.calls.iter().zip(self.accumulators.get_mut(group)).enumerate() {
            let (call, before) = (&own.0, state.heap_bytes());
            match method(aggregate, own) {
                Method::Accumulate if aggregate.has_retractions => call.add_row(state, row, weight),
                Method::Accumulate => call.append_row(state, row, weight),
                _ if !call.takes(row) => continue,
                Method::Distinct => {
                    let key =
                        [Value::Bigint((group * aggregate.calls.len() + index) as i64), call.argument(row).clone()];
                    if self.seen.insert(&key)?.1 {
                        call.add_row(state, row, 1);
                    }
                }
                Method::Register => {
                    let (arguments, mut value) =
                        (Row::from_iter(call.arguments.iter().map(|at| row[*at].clone())), state.take_extreme());
                    (0..weight).try_for_each(|_| call.add_registered(&mut value, &arguments))?;
                    state.set_extreme(value);
                }
                Method::Collect => {
                    let (entries, entry) = (&mut self.entries.get_mut(group)[index], &mut self.scratch.1);
                    entry.clear();
                    call.put_entry(entry, row);
                    self.bytes -= entries.capacity();
                    if entries.capacity() - entries.len() < entry.len() + 16 {
                        entries.reserve_exact(entry.len() + 16 + entries.len() / 4);
                    }
                    put_slice(entries, entry);
                    put_int(entries, weight);
                    self.bytes += entries.capacity();
                }
            }
            self.bytes = (self.bytes + state.heap_bytes()).saturating_sub(before);
        }
        Ok(None)
    }

    /// Emits one batch of groups.
    pub(super) fn drain(&mut self, aggregate: &Aggregate, out: &mut Produced) -> Result<()> {
        let mut bytes = 0;
        while self.has_rows() && out.changes.len() < BATCH_ROWS && bytes < BATCH_BYTES {
            let (group, rows) = (self.emitted, self.rows[self.emitted]);
            self.emitted += 1;
            if rows <= 0 && !aggregate.keys.is_empty() {
                continue;
            }
            let mut row = if aggregate.keys.is_empty() { Row::new() } else { self.keys.get(group) };
            for (index, (own, state)) in aggregate.calls.iter().zip(self.accumulators.get(group)).enumerate() {
                let result = match method(aggregate, own) {
                    Method::Accumulate | Method::Distinct => own.0.result(state, rows),
                    Method::Register => own.0.registered_result(state.extreme()),
                    Method::Collect => {
                        let entries = std::mem::take(&mut self.entries.get_mut(group)[index]);
                        (self.bytes, bytes) = (self.bytes - entries.capacity(), bytes + entries.len());
                        of_entries(&own.0, &entries, rows, aggregate.has_retractions)?
                    }
                };
                row.push(result.unwrap_or_else(|error| {
                    out.errors.push((error, 1));
                    Value::Null
                }));
            }
            bytes += row_weight(&row);
            out.changes.push((row, 1));
        }
        if !self.has_rows() {
            *self = Self::default();
        }
        Ok(())
    }
}

/// The result of a call for the entries of a group.
fn of_entries(call: &Aggregator, bytes: &[u8], rows: i64, has_retractions: bool) -> Result<Result<Value, String>> {
    let (mut reader, mut entries) = (Reader(bytes), Vec::new());
    while !reader.0.is_empty() {
        entries.push((reader.slice()?, reader.int()?));
    }
    // Without a reason to sort them, the rows keep the order in which they were read.
    if has_retractions || call.is_distinct || !call.order.is_empty() {
        entries.sort_unstable();
        entries.dedup_by(|next, kept| (next.0 == kept.0).then(|| kept.1 += next.1).is_some());
        entries.retain(|(_, copies)| *copies > 0);
    }
    if call.function.needs_values() {
        let mut fold = call.fold(entries.iter().map(|(_, copies)| if call.is_distinct { 1 } else { *copies }).sum());
        return entries.iter().try_for_each(|(entry, copies)| fold.add_entry(entry, *copies)).map(|()| fold.finish());
    }
    let mut state = Accumulator::default();
    for (entry, _) in entries {
        call.add(&mut state, &call.first_of(entry)?, 1);
    }
    Ok(call.result(&state, rows))
}
