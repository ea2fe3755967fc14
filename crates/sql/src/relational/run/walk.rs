//! [`Walk`]: recomputes the window functions of one batch of consecutive rows.
//!
//! The results of a row follow from those of the row before it and from the rows nearby. Marks are settled in key
//! order, so the row before the start of a walk is up to date.

use std::collections::VecDeque;

use bytes::Bytes;

use super::accumulator::{Accumulator, Aggregator};
use super::encoding::{Reader, after, is_identical, put_int, put_row};
use super::operator::{BATCH_BYTES, BATCH_ROWS, Context, Marks, Produced};
use super::over::{Function, Mark, Over, Start, Stored, TIE_BYTES, limit_key};
use super::state::{Entry, State};
use super::{Result, Row};
use crate::relational::plan::Frame;
use crate::value::Value;

/// The size of the rows that a frame in `ROWS`, `LAG` or `LEAD` may keep in memory.
const MAX_FRAME_BYTES: usize = 64 << 20;

/// A row near the current one.
struct Near {
    key: Bytes,
    value: Bytes,
    row: Row,
}

/// The results of a row, and what those of the next row are computed from.
#[derive(Default)]
struct Computed {
    results: Row,
    /// The row number, if a function needs it.
    position: i64,
    /// One for each function.
    accumulators: Vec<Accumulator>,
}

pub(super) struct Walk<'w> {
    over: &'w Over,
    state: &'w State<'w>,
    /// How the keys of the partition's rows begin.
    prefix: &'w [u8],
    near: VecDeque<Near>,
    near_bytes: usize,
    /// The index of the current row in `near`.
    current: usize,
    /// The state is read during the walk, so it is written afterward.
    writes: Vec<(Bytes, Option<Vec<u8>>)>,
    out: &'w mut Produced,
    /// For each function, what a sliding `MIN` or `MAX` has read to find its next extreme.
    candidates: Vec<Candidates>,
    /// The number of rows that were read for these.
    searched: usize,
}

/// The values of a range that become the extreme as its start moves on, each with its key.
#[derive(Default)]
struct Candidates {
    values: VecDeque<(Bytes, Value)>,
    /// The end of the range.
    end: Vec<u8>,
}

impl Near {
    fn peers(&self) -> &[u8] {
        &self.key[..self.key.len().saturating_sub(TIE_BYTES)]
    }
}

/// Whether the accumulator of a frame is stored, so that the next row can continue it.
fn is_carried(frame: Frame) -> bool {
    !matches!(frame, Frame::Rows { start: Some(_), .. })
}

impl Over {
    fn write(&self, computed: &Computed) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(32);
        put_row(&mut bytes, &computed.results);
        put_int(&mut bytes, computed.position);
        for (function, state) in self.functions.iter().zip(&computed.accumulators) {
            if let Function::Aggregate(call, frame) = function
                && is_carried(*frame)
            {
                call.write(state, &mut bytes);
            }
        }
        bytes
    }

    fn read(&self, bytes: &[u8]) -> Result<Computed> {
        let mut reader = Reader(bytes);
        let (results, position) = (reader.row(self.functions.len())?, reader.int()?);
        let accumulators = self.functions.iter().map(|function| match function {
            Function::Aggregate(call, frame) if is_carried(*frame) => call.read(&mut reader),
            _ => Ok(Accumulator::default()),
        });
        Ok(Computed { results, position, accumulators: accumulators.collect::<Result<_>>()? })
    }
}

impl Walk<'_> {
    pub(super) fn run(over: &Over, from: &[u8], mark: Mark, context: &mut Context<'_>) -> Result<()> {
        let prefix = from.get(..mark.prefix).unwrap_or_default();
        let (state, out) = (&context.state, &mut *context.out);
        let (near, writes, candidates) =
            (VecDeque::new(), Vec::new(), over.functions.iter().map(|_| Candidates::default()).collect());
        let mut walk =
            Walk { over, state, prefix, near, near_bytes: 0, current: 0, writes, out, candidates, searched: 0 };
        walk.walk(from, mark, context.marks)?;
        walk.out.cost += walk.searched * TIE_BYTES;
        let writes = walk.writes;
        writes.iter().for_each(|(key, value)| context.state.put(key, value.as_deref(), true));
        Ok(())
    }

    fn near(&mut self, (key, value): Entry) -> Result<Near> {
        self.near_bytes += value.len();
        self.out.cost += key.len() + value.len();
        if self.near_bytes > MAX_FRAME_BYTES {
            return Err(format!("the rows of a window frame have more than {MAX_FRAME_BYTES} bytes").into());
        }
        Ok(Near { row: Reader(Stored::read(&value)?.row).row(self.over.width)?, key, value })
    }

    /// Reads the rows before the start. Returns the results of the last one that stays as it is.
    fn look_back(&mut self, from: &[u8], start: Start) -> Result<Option<Computed>> {
        let (preceding, following) = self.over.reach();
        let affected = if start == Start::AtChange { following } else { 0 };
        if start != Start::BeyondLimit && from != self.prefix {
            for entry in self.state.scan_back(self.prefix, from).take(affected + preceding.max(1)) {
                let near = self.near(entry?)?;
                self.near.push_front(near);
            }
        }
        self.current = self.near.len().saturating_sub(affected);
        let Some(previous) = self.current.checked_sub(1).map(|index| &self.near[index]) else { return Ok(None) };
        let computed = Stored::read(&previous.value)?.computed;
        (!computed.is_empty()).then(|| self.over.read(computed)).transpose()
    }

    fn walk(&mut self, from: &[u8], mut mark: Mark, marks: &mut Marks) -> Result<()> {
        let ((preceding, following), end) = (self.over.reach(), after(self.prefix));
        let mut previous = self.look_back(from, mark.start)?;
        // Only a row beyond the limit has no results.
        let mut is_beyond = mark.start == Start::BeyondLimit || previous.is_none() && self.current > 0;
        let (mut ahead, cost, mut countdown) = (self.state.scan(from, &end), self.out.cost, preceding);
        for step in 0.. {
            // One more row shows whether the current one has peers.
            while self.near.len() <= self.current + following.max(1)
                && let Some(entry) = ahead.next()
            {
                let near = self.near(entry?)?;
                self.near.push_back(near);
            }
            let Some(key) = self.near.get(self.current).map(|near| near.key.clone()) else { break };
            while let Some(passed) = marks.first_entry().filter(|first| **first.key() <= *key) {
                (mark.horizon, countdown) = (mark.horizon.max(Mark::read(&passed.remove())?.horizon), preceding);
            }
            let is_due = *key < *mark.horizon || countdown > 0;
            if is_beyond && !is_due {
                return Ok(());
            }
            // A later batch must start after this mark, and get beyond the rows that it reads again.
            if *key > *from
                && (step >= BATCH_ROWS + preceding + following + self.searched
                    || self.out.cost - cost >= BATCH_BYTES + self.near_bytes)
            {
                mark.start = if is_beyond { Start::BeyondLimit } else { Start::Continued };
                marks.insert(key.to_vec(), mark.bytes());
                return Ok(());
            }
            countdown -= usize::from(*key >= *mark.horizon && countdown > 0);
            previous = if is_beyond { None } else { Some(self.compute(previous.as_ref())?) };
            if previous.take_if(|computed| self.exceeds_limit(computed)).is_some() {
                let limit_key = limit_key(self.prefix);
                // Rows up to the old limit may have been emitted.
                mark.horizon =
                    mark.horizon.max(self.state.get(&limit_key)?.map_or_else(|| end.clone(), |old| old.to_vec()));
                self.writes.push((limit_key.into(), Some(key.to_vec())));
                is_beyond = true;
            }
            if !self.update(previous.as_ref())? && !is_due && !is_beyond {
                return Ok(());
            }
            self.advance(preceding.max(1));
        }
        // The walk has seen all rows of the partition.
        while marks.first_entry().filter(|first| *first.key() < end).map(|passed| passed.remove()).is_some() {}
        if self.over.limit.is_some()
            && !is_beyond
            && !self.over.is_append_only
            && self.state.get(&limit_key(self.prefix))?.is_some()
        {
            self.writes.push((limit_key(self.prefix).into(), None));
        }
        Ok(())
    }

    fn advance(&mut self, kept: usize) {
        self.current += 1;
        while self.current > kept {
            self.near_bytes -= self.near.pop_front().map_or(0, |near| near.value.len());
            self.current -= 1;
        }
    }

    fn exceeds_limit(&self, computed: &Computed) -> bool {
        self.over.limit.is_some_and(|(index, limit)| computed.results[index] > Value::Bigint(limit))
    }

    /// Stores and emits the results of the current row, or that it is beyond the limit. Returns whether they are new.
    fn update(&mut self, computed: Option<&Computed>) -> Result<bool> {
        let near = &self.near[self.current];
        let (stored, bytes) =
            (Stored::read(&near.value)?, computed.map(|one| self.over.write(one)).unwrap_or_default());
        let is_changed = *stored.computed != *bytes;
        if is_changed {
            let old = self.over.emitted(&stored)?;
            let new = computed.map(|computed| [&near.row[..], &computed.results[..]].concat());
            if !is_identical(old.as_deref(), new.as_deref()) {
                self.out.changes.extend(old.map(|old| (old, -1)).into_iter().chain(new.map(|new| (new, 1))));
            }
        }
        if computed.is_none() && self.over.is_append_only {
            self.writes.push((near.key.clone(), None));
        } else if is_changed {
            self.writes.push((near.key.clone(), Some(Stored { computed: &bytes, ..stored }.bytes())));
        }
        Ok(is_changed)
    }

    /// The row at an offset from the current one.
    fn at(&self, offset: i64) -> Option<&Near> {
        self.near.get(self.current.checked_add_signed(offset as isize)?)
    }

    fn compute(&mut self, previous: Option<&Computed>) -> Result<Computed> {
        let over = self.over;
        let is_peer = self.at(-1).is_some_and(|before| before.peers() == self.near[self.current].peers());
        let has_position =
            over.functions.iter().any(|function| matches!(function, Function::RowNumber | Function::Rank));
        let position = if has_position { previous.map_or(0, |previous| previous.position) + 1 } else { 0 };
        let (mut computed, mut errors) = (Computed { position, ..Computed::default() }, Vec::new());
        for (index, function) in over.functions.iter().enumerate() {
            let (before, mut state) = (previous.map(|previous| &previous.results[index]), Accumulator::default());
            computed.results.push(match (function, before) {
                (Function::Rank | Function::DenseRank, Some(rank)) if is_peer => rank.clone(),
                (Function::RowNumber | Function::Rank, _) => Value::Bigint(position),
                (Function::DenseRank, Some(Value::Bigint(rank))) => Value::Bigint(rank + 1),
                (Function::DenseRank, _) => Value::Bigint(1),
                (Function::Offset { column, offset, default }, _) => match (self.at(*offset), default) {
                    (Some(other), _) => other.row[*column].clone(),
                    (None, default) => {
                        default.map_or(Value::Null, |default| self.near[self.current].row[default].clone())
                    }
                },
                (Function::Aggregate(call, frame), _) => {
                    let previous = previous.map(|previous| &previous.accumulators[index]);
                    state = self.accumulate((index, call, *frame), previous, is_peer)?;
                    call.result(&state, 0).unwrap_or_else(|error| {
                        errors.push((error, 1));
                        Value::Null
                    })
                }
                (Function::Value { .. } | Function::Ntile(_) | Function::PercentRank | Function::CumeDist, _) => {
                    Value::Null
                }
            });
            computed.accumulators.push(state);
        }
        self.out.errors.append(&mut errors);
        Ok(computed)
    }

    /// The accumulator of the current row's frame, given that of the row before it.
    fn accumulate(
        &mut self,
        (index, call, frame): (usize, &Aggregator, Frame),
        previous: Option<&Accumulator>,
        is_peer: bool,
    ) -> Result<Accumulator> {
        let mut state = previous.filter(|_| is_carried(frame)).cloned().unwrap_or_default();
        match frame {
            Frame::Partition | Frame::General { .. } if previous.is_some() => {}
            Frame::Partition | Frame::General { .. } => {
                _ = self.add_range(call, &mut state, self.prefix, &after(self.prefix), 1)?
            }
            Frame::Rows { start, end } => {
                let first = start.unwrap_or(if previous.is_some() { end } else { end.min(0) });
                (first..=end)
                    .filter_map(|offset| self.at(offset))
                    .for_each(|near| call.add_row(&mut state, &near.row, 1));
            }
            Frame::Range { .. } if is_peer => {}
            Frame::Range { preceding } => {
                if let Some(distance) = preceding {
                    self.slide((index, call), &mut state, distance)?;
                }
                let current = &self.near[self.current];
                if self.at(1).is_some_and(|next| next.peers() == current.peers()) {
                    self.add_range(call, &mut state, current.peers(), &after(current.peers()), 1)?;
                } else {
                    call.add_row(&mut state, &current.row, 1);
                }
            }
        }
        Ok(state)
    }

    /// Removes the rows that are in the range of the previous row, but not in that of the current one.
    fn slide(&mut self, (index, call): (usize, &Aggregator), state: &mut Accumulator, distance: i64) -> Result<()> {
        let start_of = |near: &Near| self.over.moved(self.prefix, &near.row, -distance);
        let current = &self.near[self.current];
        // A null is in the range of other nulls only.
        let Some((old, new)) = self.at(-1).and_then(start_of).zip(start_of(current)) else {
            *state = Accumulator::default();
            return Ok(());
        };
        if !self.add_range(call, state, &old, &new, -1)? {
            return Ok(());
        }
        // Each row is read at most once in a walk, however often the extreme leaves the frame.
        let Candidates { values, end } = &mut self.candidates[index];
        for entry in self.state.scan(end.as_slice().max(new.as_slice()), current.peers()) {
            let (key, value) = entry?;
            let row = Reader(Stored::read(&value)?.row).row(self.over.width)?;
            let value = call.argument(&row);
            if !value.is_null() {
                while values.pop_back_if(|(_, known)| call.is_better(value, known)).is_some() {}
                values.push_back((key, value.clone()));
            }
            self.searched += 1;
        }
        *end = current.peers().to_vec();
        while values.pop_front_if(|(key, _)| **key < *new).is_some() {}
        state.set_extreme(values.front().map_or(Value::Null, |(_, value)| value.clone()));
        Ok(())
    }

    /// Adds or retracts the rows between two keys. Returns whether the extreme was retracted.
    fn add_range(
        &self,
        call: &Aggregator,
        state: &mut Accumulator,
        from: &[u8],
        to: &[u8],
        weight: i64,
    ) -> Result<bool> {
        let mut is_lost = false;
        for entry in self.state.scan(from, to) {
            let row = Reader(Stored::read(&entry?.1)?.row).row(call.width())?;
            let value = call.argument(&row);
            is_lost |= weight < 0 && !value.is_null() && value == state.extreme();
            call.add(state, value, weight);
        }
        Ok(is_lost)
    }
}
