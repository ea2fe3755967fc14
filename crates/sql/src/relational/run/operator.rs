//! [`Operator`]: what the operators with state have in common.
//!
//! Every key of an operator begins with its number and a byte for the kind of entry. No call emits or keeps more than
//! one batch of rows, so that a hot key cannot exhaust the memory, and a commit can follow any call.

use std::collections::BTreeMap;

use super::encoding::{Reader, after, is_identical, put_int, put_row};
use super::state::{Entry, State};
use super::{Result, Row};
use crate::value::Value;

/// The limits of a batch.
pub(super) const BATCH_ROWS: usize = if cfg!(test) { 3 } else { 256 };
pub(super) const BATCH_BYTES: usize = 1 << 20;
/// The entries of the expiry index cover this much time each.
const EXPIRY_GRANULARITY_MS: i64 = if cfg!(test) { 4 } else { 1_000 };

const ROWS: u8 = 0;
const EXPIRY_INDEX: u8 = 1;

/// A change that waits for an operator.
#[derive(Debug, Clone)]
pub(super) struct Change {
    /// The input of the operator that it comes from.
    pub(super) side: usize,
    pub(super) row: Row,
    pub(super) weight: i64,
    /// Where the operator continues. It is empty before the first batch.
    pub(super) cursor: Vec<u8>,
}

/// The keys from which an operator must bring its output up to date, each with data of its own.
pub(super) type Marks = BTreeMap<Vec<u8>, Vec<u8>>;

pub(super) trait Operator: Send + Sync {
    /// Returns the rest of the change if one batch has not completed it.
    fn apply(&self, change: Change, context: &mut Context<'_>) -> Result<Option<Change>>;

    /// Does one batch of the work for a mark, which has been removed. It may leave a new one for the rest.
    fn settle(&self, _key: Vec<u8>, _data: &[u8], _context: &mut Context<'_>) -> Result<()> {
        Ok(())
    }

    /// Deletes one batch of the entries that the clock has passed. Returns whether there may be more.
    fn expire(&self, context: &mut Context<'_>) -> Result<bool> {
        let end = context.key_at(context.clock_ms);
        let expired = batch(context.state.scan(&context.expired_to.clone().max(context.key()), &end))?;
        expired.iter().for_each(|(key, _)| context.state.delete(key));
        *context.expired_to = expired.last().map_or(end, |(key, _)| key.to_vec());
        Ok(!expired.is_empty())
    }

    /// Whether its marks should be settled early, because that lets it discard later rows.
    fn is_limited(&self) -> bool {
        false
    }
}

/// What one call of an operator produces.
#[derive(Default)]
pub(super) struct Produced {
    pub(super) changes: Vec<(Row, i64)>,
    /// The records of a view by key. `None` is a tombstone.
    pub(super) records: Vec<(String, Option<Row>)>,
    /// Each has the weight of its row, so that it is retracted with that row.
    pub(super) errors: Vec<(String, i64)>,
    pub(super) late: u64,
    /// The bytes of the entries that it has read.
    pub(super) cost: usize,
}

pub(super) struct Context<'c> {
    pub(super) state: State<'c>,
    pub(super) number: u16,
    /// The watermark minus the grace period.
    pub(super) clock_ms: i64,
    pub(super) marks: &'c mut Marks,
    /// No entry before this key is left to expire. Deleted entries make scans slow.
    pub(super) expired_to: &'c mut Vec<u8>,
    /// Whether each input has ended, as those of a pull query do.
    pub(super) has_ended: [bool; 2],
    pub(super) out: &'c mut Produced,
}

/// An event time column, and how long after its value rows are expected.
#[derive(Debug, Clone, Copy)]
pub(super) struct TimeColumn {
    pub(super) index: usize,
    pub(super) lag_ms: i64,
}

/// The number in a time or an integer, in its own unit.
pub(super) fn ticks(value: &Value) -> Option<i64> {
    match value {
        Value::Bigint(ticks) | Value::Timestamp(ticks) | Value::Micros(ticks) => Some(*ticks),
        _ => None,
    }
}

pub(super) fn ticks_per_ms(model: &Value) -> i64 {
    if matches!(model, Value::Micros(_)) { 1_000 } else { 1 }
}

/// The millisecond that contains a time.
pub(super) fn millis(value: &Value) -> Option<i64> {
    ticks(value).map(|ticks| ticks.div_euclid(ticks_per_ms(value)))
}

/// A value with the type of another one.
pub(super) fn with_ticks(model: &Value, ticks: i64) -> Value {
    match model {
        Value::Timestamp(_) => Value::Timestamp(ticks),
        Value::Micros(_) => Value::Micros(ticks),
        _ => Value::Bigint(ticks),
    }
}

impl TimeColumn {
    /// The time after which the row is late.
    pub(super) fn of(self, row: &[Value]) -> Option<i64> {
        millis(&row[self.index]).map(|ms| ms.saturating_add(self.lag_ms))
    }
}

/// Collects one batch of entries.
pub(super) fn batch(entries: impl Iterator<Item = Result<Entry>>) -> Result<Vec<Entry>> {
    let (mut all, mut bytes) = (Vec::new(), 0);
    for entry in entries.take(BATCH_ROWS) {
        let (key, value) = entry?;
        bytes += key.len() + value.len();
        all.push((key, value));
        if bytes >= BATCH_BYTES {
            break;
        }
    }
    Ok(all)
}

/// Whether [`batch`] may have left entries out.
pub(super) fn is_full(batch: &[Entry]) -> bool {
    batch.len() == BATCH_ROWS || batch.iter().map(|(key, value)| key.len() + value.len()).sum::<usize>() >= BATCH_BYTES
}

/// The memory of a row.
pub(super) fn row_weight(row: &[Value]) -> usize {
    size_of::<Row>() + row.iter().map(Value::weight).sum::<usize>()
}

/// How many copies of a row fit in a batch.
pub(super) fn copies_per_batch(row: &[Value]) -> usize {
    (BATCH_BYTES / row_weight(row)).clamp(1, BATCH_ROWS)
}

/// The product of two weights.
pub(super) fn times(left: i64, right: i64) -> Result<i64> {
    // The margin keeps sums of weights in range.
    let product = left.checked_mul(right).filter(|product| product.unsigned_abs() < 1 << 48);
    product.ok_or_else(|| "a join has produced more than 2^48 copies of one row".into())
}

impl Change {
    /// Limits the change to one batch of copies, and returns the rest.
    pub(super) fn split_off(&mut self) -> Option<Self> {
        if self.weight.abs() == 1 {
            return None;
        }
        let most = copies_per_batch(&self.row) as i64;
        let rest = self.weight - self.weight.clamp(-most, most);
        self.weight -= rest;
        (rest != 0).then(|| Self { weight: rest, ..self.clone() })
    }
}

impl Context<'_> {
    fn key_in(&self, space: u8) -> Vec<u8> {
        let mut key = Vec::with_capacity(96);
        key.extend_from_slice(&self.number.to_be_bytes());
        key.push(space);
        key
    }

    /// How the keys of the operator's rows begin.
    pub(super) fn key(&self) -> Vec<u8> {
        self.key_in(ROWS)
    }

    fn key_at(&self, time_ms: i64) -> Vec<u8> {
        let mut key = self.key();
        put_int(&mut key, time_ms);
        key
    }

    /// Counts rows as late if their time is before the clock.
    pub(super) fn is_late(&mut self, time_ms: i64, rows: i64) -> bool {
        self.out.late += if time_ms < self.clock_ms { rows.unsigned_abs() } else { 0 };
        time_ms < self.clock_ms
    }

    /// How the keys of a row's group begin, or `None` if it is late. Groups that expire are ordered by their time.
    pub(super) fn group_key(
        &mut self,
        row: &[Value],
        keys: &[usize],
        time: Option<TimeColumn>,
        rows: i64,
    ) -> Option<Vec<u8>> {
        let mut key = match time.map(|time| time.of(row).unwrap_or(i64::MAX)) {
            Some(time_ms) if self.is_late(time_ms, rows) => return None,
            Some(time_ms) => self.key_at(time_ms),
            None => self.key(),
        };
        put_row(&mut key, keys.iter().map(|index| &row[*index]));
        Some(key)
    }

    pub(super) fn emit(&mut self, row: Row, weight: i64) {
        self.out.changes.push((row, weight));
    }

    /// Retracts a row and adds another one, unless they are the same.
    pub(super) fn replace(&mut self, old: Option<Row>, new: Option<Row>) {
        if !is_identical(old.as_deref(), new.as_deref()) {
            self.out.changes.extend(old.map(|old| (old, -1)).into_iter().chain(new.map(|new| (new, 1))));
        }
    }

    /// The same for arrays of error messages.
    pub(super) fn replace_errors(&mut self, old: Option<Value>, new: &Value) {
        for (errors, weight) in [(old.as_ref(), -1), (Some(new), 1)].into_iter().filter(|_| old.as_ref() != Some(new)) {
            let Some(Value::Array(errors)) = errors else { continue };
            let text =
                |error: &Value| if let Value::String(text) = error { Some((text.to_string(), weight)) } else { None };
            self.out.errors.extend(errors.iter().filter_map(text));
        }
    }

    /// The value of a result, or null after an error.
    pub(super) fn or_null(&mut self, result: Result<Value, String>, weight: i64) -> Value {
        result.unwrap_or_else(|error| {
            self.out.errors.push((error, weight));
            Value::Null
        })
    }

    /// Notes that entries with a prefix expire after a time. This is for operators whose keys do not begin with it.
    pub(super) fn schedule_expiry(&mut self, time_ms: i64, prefix: &[u8]) {
        // The clock of a pull query never advances.
        if !self.state.writes.is_permanent {
            let mut key = self.key_in(EXPIRY_INDEX);
            put_int(
                &mut key,
                time_ms.saturating_add(EXPIRY_GRANULARITY_MS - time_ms.rem_euclid(EXPIRY_GRANULARITY_MS)),
            );
            key.extend_from_slice(prefix);
            self.state.put(&key, Some(&[]), true);
        }
    }

    /// Handles due entries of [`Self::schedule_expiry`]. `delete` gets a prefix and a range of times, deletes one batch
    /// of the entries that expire in it, and returns their number. Returns whether there may be more.
    pub(super) fn expire_scheduled(
        &mut self,
        delete: impl Fn(&mut Self, &[u8], std::ops::Range<i64>) -> Result<usize>,
    ) -> Result<bool> {
        let (start, mut last) = (self.key_in(EXPIRY_INDEX), self.key_in(EXPIRY_INDEX));
        put_int(&mut last, self.clock_ms);
        let due = batch(self.state.scan(&self.expired_to.clone().max(start.clone()), &after(&last)))?;
        let mut deleted = 0;
        for (key, _) in &due {
            let mut reader = Reader(&key[start.len()..]);
            let end_ms = reader.int()?;
            loop {
                let count = delete(self, reader.0, end_ms.saturating_sub(EXPIRY_GRANULARITY_MS)..end_ms)?;
                deleted += count;
                if deleted >= BATCH_ROWS {
                    return Ok(true);
                } else if count == 0 {
                    break;
                }
            }
            self.state.delete(key);
            *self.expired_to = key.to_vec();
        }
        Ok(!due.is_empty())
    }

    /// Deletes one batch of the entries in a range, and returns their number.
    pub(super) fn delete_batch(&mut self, from: &[u8], to: &[u8]) -> Result<usize> {
        let found = batch(self.state.scan(from, to))?;
        found.iter().for_each(|(key, _)| self.state.delete(key));
        Ok(found.len())
    }
}

/// A key with a number after it.
pub(super) fn with_int(prefix: &[u8], number: i64) -> Vec<u8> {
    let mut key = Vec::with_capacity(prefix.len() + 32);
    key.extend_from_slice(prefix);
    put_int(&mut key, number);
    key
}

/// The first key after another one.
pub(super) fn successor(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}
