//! [`Session`]: gives each row the bounds of its session, and replaces the rows when these change.
//!
//! ```text
//! partition | 0 | end                        the start of the session
//! partition | 1 | time | digest of the row   its weight; the weight, start and end that were emitted; and the row
//! ```
//! The time of a row is the start that its session had when the row arrived. It stays within the session, so rows do
//! not move when sessions merge. Times have the unit of their column.

use super::Result;
use super::encoding::{Reader, after, digest, put_int, row_bytes};
use super::operator::{
    Change, Context, Operator, TimeColumn, batch, is_full, successor, ticks, ticks_per_ms, with_int, with_ticks,
};
use crate::value::Value;

pub(super) struct Session {
    pub(super) partition: Vec<usize>,
    pub(super) time: usize,
    pub(super) gap_ms: i64,
    /// The columns of the input that are passed on.
    pub(super) kept: Vec<usize>,
    /// Any value of the type of the bounds.
    pub(super) model: Value,
    pub(super) closing: Option<TimeColumn>,
}

/// How the keys of a partition's sessions and of its rows begin.
fn prefixes(partition: &[u8]) -> [Vec<u8>; 2] {
    [0, 1].map(|kind| [partition, &[kind]].concat())
}

fn entry(numbers: [i64; 4], row: &[u8]) -> Vec<u8> {
    let mut value = Vec::with_capacity(row.len() + 24);
    numbers.into_iter().for_each(|number| put_int(&mut value, number));
    value.extend_from_slice(row);
    value
}

fn read_entry(value: &[u8]) -> Result<([i64; 4], &[u8])> {
    let mut reader = Reader(value);
    Ok(([reader.int()?, reader.int()?, reader.int()?, reader.int()?], reader.0))
}

impl Operator for Session {
    fn apply(&self, Change { row, weight, .. }: Change, context: &mut Context<'_>) -> Result<Option<Change>> {
        let Some(time) = ticks(&row[self.time]) else { return Ok(None) };
        if self.closing.and_then(|closing| closing.of(&row)).is_some_and(|time| context.is_late(time, weight)) {
            return Ok(None);
        }
        let Some(partition) = context.group_key(&row, &self.partition, None, weight) else { return Ok(None) };
        let [sessions, rows] = prefixes(&partition);
        let (reach, mut touched) = (time.saturating_add(self.gap_ms * ticks_per_ms(&self.model)), Vec::new());
        // Sessions are more than the gap apart, so a row touches at most two.
        for found in context.state.scan(&with_int(&sessions, time), &after(&sessions)).take(2) {
            let (key, value) = found?;
            let bounds = (Reader(&value).int()?, Reader(&key[sessions.len()..]).int()?);
            touched.extend((bounds.0 <= reach).then_some(bounds));
        }
        let (start, end) = touched.iter().fold((time, reach), |all, one| (all.0.min(one.0), all.1.max(one.1)));
        for (old_start, old_end) in &touched {
            context.state.delete(&with_int(&sessions, *old_end));
            context.marks.remove(&with_int(&rows, *old_start));
        }
        context.state.put(&with_int(&sessions, end), Some(&with_int(&[], start)), false);
        context.marks.insert(with_int(&rows, start), entry([start, end, rows.len() as i64, 0], &[]));

        let bytes = row_bytes(self.kept.iter().map(|index| &row[*index]));
        let mut key = with_int(&rows, touched.first().map_or(time, |(start, _)| *start));
        key.extend_from_slice(&digest(&bytes));
        let stored = if touched.is_empty() { None } else { context.state.get(&key)? };
        let mut numbers = stored.as_deref().map_or(Ok([0; 4]), |stored| read_entry(stored).map(|found| found.0))?;
        numbers[0] += weight;
        context.state.put(&key, Some(&entry(numbers, &bytes)), stored.is_some());
        Ok(None)
    }

    /// The data of a mark has the bounds of its session, and the length of the prefix of its rows.
    fn settle(&self, from: Vec<u8>, data: &[u8], context: &mut Context<'_>) -> Result<()> {
        let ([start, end, prefix, _], _) = read_entry(data)?;
        let rows = from.get(..usize::try_from(prefix)?).unwrap_or_default();
        let found = batch(context.state.scan(&from, &with_int(rows, end)))?;
        for (key, value) in &found {
            let ([weight, emitted, old_start, old_end], bytes) = read_entry(value)?;
            context.out.cost += value.len();
            if (emitted, old_start, old_end) == (weight, start, end) {
                continue;
            }
            for (bounds, weight) in [([old_start, old_end], -emitted), ([start, end], weight)] {
                if weight != 0 {
                    let mut row = Reader(bytes).row(self.kept.len())?;
                    row.extend(bounds.map(|time| with_ticks(&self.model, time)));
                    context.emit(row, weight);
                }
            }
            context.state.put(key, Some(&entry([weight, weight, start, end], bytes)), true);
        }
        if let Some((last, _)) = found.last().filter(|_| is_full(&found)) {
            context.marks.insert(successor(last), data.to_vec());
        } else if let Some(closing) = self.closing {
            let expiry = end.div_euclid(ticks_per_ms(&self.model)).saturating_add(closing.lag_ms);
            context.schedule_expiry(expiry, &rows[..rows.len().saturating_sub(1)]);
        }
        Ok(())
    }

    fn expire(&self, context: &mut Context<'_>) -> Result<bool> {
        let lag_ms = self.closing.map_or(0, |closing| closing.lag_ms);
        context.expire_scheduled(|context, partition, expiry| {
            let [sessions, rows] = prefixes(partition);
            let ends = [expiry.start, expiry.end].map(|time| time.saturating_sub(lag_ms));
            let [from, to] = ends.map(|end| with_int(&sessions, end.saturating_mul(ticks_per_ms(&self.model))));
            let Some((key, value)) = context.state.scan(&from, &to).next().transpose()? else { return Ok(0) };
            let (start, end) = (Reader(&value).int()?, Reader(&key[sessions.len()..]).int()?);
            let deleted = context.delete_batch(&with_int(&rows, start), &with_int(&rows, end))?;
            if deleted == 0 {
                context.state.delete(&key);
            }
            Ok(deleted.max(1))
        })
    }
}
