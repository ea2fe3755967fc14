//! [`Join`]: stores both inputs, and matches each change with the rows of the other one.
//!
//! ```text
//! side | keys | time, with a time range | digest of the row   its weight, the weight of its matches, and the row
//! ```

use super::encoding::{Reader, after, digest, put_int, put_row, row_bytes};
use super::operator::{BATCH_BYTES, Change, Context, Operator, TimeColumn, copies_per_batch, times, with_int};
use super::program::holds;
use super::{Result, Row};
use crate::expression::Compiled;
use crate::relational::plan::{JoinKind, TimeRange};
use crate::value::Value;

pub(super) struct Join {
    pub(super) kind: JoinKind,
    pub(super) keys: [Vec<usize>; 2],
    pub(super) widths: [usize; 2],
    /// They see the columns of both inputs.
    pub(super) conditions: Vec<Compiled>,
    pub(super) time: Option<([TimeColumn; 2], TimeRange)>,
}

fn entry(weight: i64, matches: i64, row: &[u8]) -> Vec<u8> {
    let mut value = Vec::with_capacity(row.len() + 8);
    [weight, matches].into_iter().for_each(|number| put_int(&mut value, number));
    value.extend_from_slice(row);
    value
}

impl Join {
    /// Emits what a row of a preserved input contributes beside its matches.
    fn emit_alone(&self, side: usize, mut row: Row, is_matched: bool, weight: i64, context: &mut Context<'_>) {
        let nulls = std::iter::repeat_n(Value::Null, self.widths[1 - side]);
        match self.kind {
            JoinKind::Mark => row.push(Value::Boolean(is_matched)),
            _ if is_matched => return,
            _ if side == 0 => row.extend(nulls),
            _ => row = nulls.chain(row).collect(),
        }
        context.emit(row, weight);
    }

    /// Matches a change with one batch of a range. Returns the weight of the matches, and where the next batch begins.
    fn probe(
        &self,
        change: &Change,
        from: &[u8],
        to: &[u8],
        context: &mut Context<'_>,
    ) -> Result<(i64, Option<Vec<u8>>)> {
        let (mut found, mut bytes, mut next) = (Vec::new(), 0, None);
        let most = copies_per_batch(&change.row);
        for entry in context.state.scan(from, to) {
            let (key, value) = entry?;
            if found.len() == most || bytes >= BATCH_BYTES {
                next = Some(key.to_vec());
                break;
            }
            bytes += key.len() + value.len();
            found.push((key, value));
        }
        context.out.cost += bytes;
        let (other, mut matches) = (1 - change.side, 0);
        for (key, value) in found {
            let mut reader = Reader(&value);
            let (weight, its_matches, bytes) = (reader.int()?, reader.int()?, reader.0);
            let mut both = Row::with_capacity(self.widths[0] + self.widths[1]);
            both.extend(change.row.iter().filter(|_| other == 1).cloned());
            for _ in 0..self.widths[other] {
                both.push(reader.value()?);
            }
            both.extend(change.row.iter().filter(|_| other == 0).cloned());
            let product = times(change.weight, weight)?;
            if !self.conditions.iter().all(|condition| holds(condition, &both, product, &mut context.out.errors)) {
                continue;
            }
            matches += weight;
            if self.kind.preserves(other) {
                let now = its_matches + change.weight;
                context.state.put(&key, Some(&entry(weight, now, bytes)), true);
                if (its_matches > 0) != (now > 0) {
                    let row = &both[other * self.widths[0]..][..self.widths[other]];
                    self.emit_alone(other, row.to_vec(), its_matches > 0, -weight, context);
                    self.emit_alone(other, row.to_vec(), now > 0, weight, context);
                }
            }
            if self.kind != JoinKind::Mark {
                context.emit(both, product);
            }
        }
        Ok((matches, next))
    }

    fn store(
        &self,
        change: &Change,
        prefix: Vec<u8>,
        time_ms: Option<i64>,
        matches: i64,
        context: &mut Context<'_>,
    ) -> Result<()> {
        let (row, mut key) = (row_bytes(&change.row), prefix);
        if let Some((time_ms, (_, range))) = time_ms.zip(self.time.as_ref()) {
            context.schedule_expiry(time_ms.saturating_add(range.delay_ms(change.side)), &key);
            put_int(&mut key, time_ms);
        }
        key.extend_from_slice(&digest(&row));
        let old = context.state.get(&key)?.map_or(Ok(0), |stored| Reader(&stored).int())?;
        let new = times(old + change.weight, 1)?;
        let matches = if self.kind.preserves(change.side) { matches } else { 0 };
        context.state.put(&key, (new != 0).then(|| entry(new, matches, &row)).as_deref(), old != 0);
        Ok(())
    }
}

impl Operator for Join {
    fn apply(&self, mut change: Change, context: &mut Context<'_>) -> Result<Option<Change>> {
        let (side, keys) = (change.side, self.keys[change.side].iter().map(|index| &change.row[*index]));
        let time_ms = self.time.as_ref().map(|(columns, _)| columns[side].of(&change.row));
        let mut matches = 0;
        // A null matches nothing, so its row is not stored.
        if time_ms != Some(None) && !keys.clone().any(Value::is_null) {
            let time_ms = time_ms.flatten();
            if time_ms.is_some_and(|time_ms| context.is_late(time_ms, change.weight)) {
                return Ok(None);
            }
            let mut prefix = context.key();
            let side_at = prefix.len();
            prefix.push(1 - side as u8);
            put_row(&mut prefix, keys);
            let (mut from, to) = match time_ms.zip(self.time.as_ref()) {
                Some((time_ms, (_, TimeRange { min_ms, max_ms, .. }))) => {
                    let (first, last) = if side == 0 { (-max_ms, -min_ms) } else { (*min_ms, *max_ms) };
                    (
                        with_int(&prefix, time_ms.saturating_add(first)),
                        after(&with_int(&prefix, time_ms.saturating_add(last))),
                    )
                }
                None => (prefix.clone(), after(&prefix)),
            };
            if !change.cursor.is_empty() {
                let mut reader = Reader(&change.cursor);
                (matches, from) = (reader.int()?, reader.0.to_vec());
            }
            let (more, next) = self.probe(&change, &from, &to, context)?;
            matches += more;
            if let Some(next) = next {
                change.cursor = [with_int(&[], matches), next].concat();
                return Ok(Some(change));
            }
            if !context.has_ended[1 - side] {
                prefix[side_at] = side as u8;
                self.store(&change, prefix, time_ms, matches, context)?;
            }
        }
        if self.kind.preserves(side) {
            self.emit_alone(side, change.row, matches > 0, change.weight, context);
        }
        Ok(None)
    }

    fn expire(&self, context: &mut Context<'_>) -> Result<bool> {
        let (Some((_, range)), side_at) = (&self.time, context.key().len()) else { return Ok(false) };
        context.expire_scheduled(|context, prefix, expiry| {
            let delay_ms = range.delay_ms(usize::from(prefix.get(side_at) == Some(&1)));
            let [from, to] =
                [expiry.start, expiry.end].map(|time_ms| with_int(prefix, time_ms.saturating_sub(delay_ms)));
            context.delete_batch(&from, &to)
        })
    }
}
