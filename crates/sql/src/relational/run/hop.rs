//! [`Hop`]: gives a row the bounds of each window that contains it. It has no state.

use super::Result;
use super::encoding::Reader;
use super::operator::{Change, Context, Operator, copies_per_batch, millis, ticks_per_ms, with_int, with_ticks};
use crate::value::Value;

#[derive(Clone, Copy)]
pub(super) struct Hop {
    pub(super) time: usize,
    pub(super) size_ms: i64,
    pub(super) slide_ms: i64,
}

impl Hop {
    /// The starts of the windows of a row, from the last one to the first.
    pub(super) fn starts(self, row: &[Value]) -> impl Iterator<Item = i64> + use<> {
        let time_ms = millis(&row[self.time]).filter(|ms| ms.unsigned_abs() < 1 << 62);
        let last_ms = time_ms.map(|time_ms| time_ms - time_ms.rem_euclid(self.slide_ms));
        std::iter::successors(last_ms, move |ms| Some(ms - self.slide_ms))
            .take_while(move |start_ms| Some(start_ms + self.size_ms) > time_ms)
    }

    pub(super) fn bounds(self, row: &[Value], start_ms: i64) -> [Value; 2] {
        let time = &row[self.time];
        [start_ms, start_ms + self.size_ms].map(|ms| with_ticks(time, ms.saturating_mul(ticks_per_ms(time))))
    }
}

impl Operator for Hop {
    /// The cursor is the number of windows that have been emitted.
    fn apply(&self, mut change: Change, context: &mut Context<'_>) -> Result<Option<Change>> {
        let done = if change.cursor.is_empty() { 0 } else { Reader(&change.cursor).number()? };
        let (mut starts, most) = (self.starts(&change.row).skip(done), copies_per_batch(&change.row));
        for start_ms in starts.by_ref().take(most) {
            let bounds = self.bounds(&change.row, start_ms);
            context.emit([&change.row[..], &bounds].concat(), change.weight);
        }
        Ok(starts.next().map(|_| {
            change.cursor = with_int(&[], (done + most) as i64);
            change
        }))
    }
}
