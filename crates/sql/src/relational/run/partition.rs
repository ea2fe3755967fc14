//! Recomputes the window functions of a whole partition, for those that a [`Walk`](super::walk::Walk) cannot continue.

use std::collections::VecDeque;
use std::ops::Range;

use super::accumulator::{Accumulator, Aggregator};
use super::encoding::{Reader, after, row_bytes};
use super::operator::{Context, row_weight, ticks};
use super::over::{Function, Over, Stored, TIE_BYTES};
use super::{Result, Row};
use crate::ast::relational::{Exclusion, FrameUnits};
use crate::relational::plan::Frame;
use crate::value::Value;

/// The size of the rows of a partition, and that of their results.
const MAX_BYTES: usize = 64 << 20;
/// The maximum number of values read in a partition by functions that recompute each frame.
const MAX_READS: usize = 10_000_000;

struct Partition<'p> {
    over: &'p Over,
    rows: Vec<Row>,
    /// The number of each row's group of peers, and the index of each group's first row followed by the number of rows.
    groups: Vec<usize>,
    starts: Vec<usize>,
}

type Results = Vec<Result<Value, String>>;

/// Brings the results of the rows with a prefix up to date.
pub(super) fn run(over: &Over, prefix: &[u8], context: &mut Context<'_>) -> Result<()> {
    let mut partition = Partition { over, rows: Vec::new(), groups: Vec::new(), starts: Vec::new() };
    let (mut entries, mut bytes) = (Vec::<super::Entry>::new(), 0);
    for entry in context.state.scan(prefix, &after(prefix)) {
        let (key, value) = entry?;
        let (row, peers) = (Reader(Stored::read(&value)?.row).row(over.width)?, |key: &[u8]| key.len() - TIE_BYTES);
        bytes += key.len() + value.len() + row_weight(&row);
        if bytes > MAX_BYTES {
            return Err(too_large().into());
        }
        if entries.last().is_none_or(|(last, _)| last[..peers(last)] != key[..peers(&key)]) {
            partition.starts.push(entries.len());
        }
        partition.groups.push(partition.starts.len() - 1);
        partition.rows.push(row);
        entries.push((key, value));
    }
    partition.starts.push(entries.len());
    context.out.cost += bytes;
    let columns = over.functions.iter().map(|function| partition.compute(function).map(Vec::into_iter));
    let mut columns = columns.collect::<Result<Vec<_>, _>>()?;
    for ((key, value), mut row) in entries.into_iter().zip(partition.rows) {
        let (stored, mut errors) = (Stored::read(&value)?, Vec::new());
        row.extend(columns.iter_mut().filter_map(Iterator::next).map(|result| {
            result.unwrap_or_else(|error| {
                errors.push(Value::string(error));
                Value::Null
            })
        }));
        let errors = Value::Array(errors.into());
        let computed = row_bytes(row[over.width..].iter().chain([&errors]));
        if *stored.computed != *computed {
            let old = (!stored.computed.is_empty()).then(|| Reader(stored.computed).row(over.functions.len() + 1));
            context.replace_errors(old.transpose()?.and_then(|mut old| old.pop()), &errors);
            context.replace(over.emitted(&stored)?, Some(row));
            context.state.put(&key, Some(&Stored { computed: &computed, ..stored }.bytes()), true);
        }
    }
    Ok(())
}

fn too_large() -> String {
    "A partition is too large for its window function or frame. Add PARTITION BY, or use a frame that ends at a row \
     near the current one with COUNT, SUM, AVG, MIN or MAX"
        .to_owned()
}

impl Partition<'_> {
    fn peers(&self, index: usize) -> Range<usize> {
        self.starts[self.groups[index]]..self.starts[self.groups[index] + 1]
    }

    fn compute(&self, function: &Function) -> Result<Results, String> {
        let count = self.rows.len();
        let each = |value: &dyn Fn(usize) -> Value| Ok((0..count).map(|index| Ok(value(index))).collect());
        match function {
            Function::PercentRank => {
                each(&|index| Value::Double(self.peers(index).start as f64 / (count - 1).max(1) as f64))
            }
            Function::CumeDist => each(&|index| Value::Double(self.peers(index).end as f64 / count as f64)),
            Function::Ntile(buckets) => {
                // The first buckets have one more row than the others.
                let (size, larger) = (count / *buckets as usize, count % *buckets as usize);
                let bucket = |index: usize| match index.checked_sub(larger * (size + 1)) {
                    None => index / (size + 1),
                    Some(rest) => larger + rest / size,
                };
                each(&|index| Value::Integer(bucket(index) as i32 + 1))
            }
            Function::Value { column, position, frame } => each(&|index| {
                let mut rows = self.frame(*frame, index);
                let found = match position {
                    Some(position) => rows.nth(usize::try_from(position - 1).unwrap_or(usize::MAX)),
                    None => rows.next_back(),
                };
                found.map_or(Value::Null, |found| self.rows[found][*column].clone())
            }),
            Function::Aggregate(call, frame) => match frame {
                Frame::General { exclusion: Some(_), .. } => self.read_each_frame(call, *frame),
                _ if call.function.needs_values() => self.read_each_frame(call, *frame),
                _ => Ok(self.slide(call, *frame)),
            },
            Function::RowNumber => each(&|index| Value::Bigint(index as i64 + 1)),
            Function::Rank => each(&|index| Value::Bigint(self.peers(index).start as i64 + 1)),
            Function::DenseRank => each(&|index| Value::Bigint(self.groups[index] as i64 + 1)),
            Function::Offset { column, offset, default } => {
                each(&|index| match index.checked_add_signed(*offset as isize).and_then(|other| self.rows.get(other)) {
                    Some(other) => other[*column].clone(),
                    None => default.map_or(Value::Null, |default| self.rows[index][default].clone()),
                })
            }
        }
    }

    /// The rows between the bounds of a frame. Neither bound decreases from one row to the next.
    fn bounds(&self, frame: Frame, index: usize) -> Range<usize> {
        let (units, start, end) = match frame {
            Frame::Partition => (FrameUnits::Rows, None, None),
            Frame::Rows { start, end } => (FrameUnits::Rows, start, Some(end)),
            Frame::Range { preceding } => (FrameUnits::Range, preceding.map(|distance| -distance), Some(0)),
            Frame::General { units, start, end, .. } => (units, start, end),
        };
        // The first row that is at least this far from the current one.
        let first = |offset: i128| {
            let moved = |from: usize, last: usize| (from as i128 + offset).clamp(0, last as i128) as usize;
            match units {
                FrameUnits::Rows => moved(index, self.rows.len()),
                FrameUnits::Groups => self.starts[moved(self.groups[index], self.starts.len() - 1)],
                FrameUnits::Range => self.first_in_range(index, offset),
            }
        };
        let start = start.map_or(0, |start| first(start.into()));
        let end = match (end, units) {
            (None, _) => self.rows.len(),
            (Some(end), FrameUnits::Range) if end == 0 || self.sort_value(index).is_none() => self.peers(index).end,
            (Some(end), _) => first(i128::from(end) + 1),
        };
        start..end.max(start)
    }

    /// The first sort key as a number that increases from row to row.
    fn sort_value(&self, index: usize) -> Option<i128> {
        let by = self.over.order.first()?;
        ticks(&self.rows[index][by.index]).map(|ticks| i128::from(ticks) * if by.order.is_descending { -1 } else { 1 })
    }

    fn first_in_range(&self, index: usize, offset: i128) -> usize {
        // A null is in the range of other nulls only.
        let Some((own, by)) = self.sort_value(index).filter(|_| offset != 0).zip(self.over.order.first()) else {
            return self.peers(index).start;
        };
        let is_before =
            |start: &usize| self.sort_value(*start).map_or(by.order.nulls_first, |value| value < own + offset);
        self.starts[self.starts[..self.starts.len() - 1].partition_point(is_before)]
    }

    /// The indexes of the rows in a frame.
    fn frame(&self, frame: Frame, index: usize) -> impl DoubleEndedIterator<Item = usize> {
        let Range { start, end } = self.bounds(frame, index);
        let (excluded, keeps_own) = match frame {
            Frame::General { exclusion: Some(Exclusion::CurrentRow), .. } => (index..index + 1, false),
            Frame::General { exclusion: Some(exclusion), .. } => (self.peers(index), exclusion == Exclusion::Ties),
            _ => (end..end, false),
        };
        let own = (keeps_own && (start..end).contains(&index)).then_some(index);
        (start..end.min(excluded.start)).chain(own).chain(start.max(excluded.end)..end)
    }

    /// Adds and retracts each row once.
    fn slide(&self, call: &Aggregator, frame: Frame) -> Results {
        let (mut state, mut held, mut candidates) = (Accumulator::default(), 0..0, VecDeque::<usize>::new());
        let value = |index: usize| call.argument(&self.rows[index]);
        let result = |index: usize| {
            let wanted = self.bounds(frame, index);
            for added in held.end..wanted.end {
                call.add(&mut state, value(added), 1);
                if call.function.is_extreme() && !value(added).is_null() {
                    while candidates.pop_back_if(|known| call.is_better(value(added), value(*known))).is_some() {}
                    candidates.push_back(added);
                }
            }
            (held.start..wanted.start).for_each(|removed| call.add(&mut state, value(removed), -1));
            while candidates.pop_front_if(|known| *known < wanted.start).is_some() {}
            candidates.front().into_iter().for_each(|best| state.set_extreme(value(*best).clone()));
            held = wanted;
            call.result(&state, 0)
        };
        (0..self.rows.len()).map(result).collect()
    }

    fn read_each_frame(&self, call: &Aggregator, frame: Frame) -> Result<Results, String> {
        let (mut results, mut reads, mut bytes) = (Results::new(), 0, 0);
        let excludes = matches!(frame, Frame::General { exclusion: Some(_), .. });
        for index in 0..self.rows.len() {
            let is_same = !excludes && index > 0 && self.bounds(frame, index) == self.bounds(frame, index - 1);
            let result = match results.last().filter(|_| is_same) {
                Some(previous) => previous.clone(),
                None => {
                    reads += self.bounds(frame, index).len();
                    aggregate(call, self.frame(frame, index).map(|index| &self.rows[index]))
                }
            };
            bytes += result.as_ref().map_or(0, Value::weight);
            if reads > MAX_READS || bytes > MAX_BYTES {
                return Err(too_large());
            }
            results.push(result);
        }
        Ok(results)
    }
}

fn aggregate<'r>(call: &Aggregator, rows: impl Iterator<Item = &'r Row>) -> Result<Value, String> {
    let mut rows = Vec::from_iter(rows.filter(|row| call.takes(row)));
    if !call.function.needs_values() {
        let mut state = Accumulator::default();
        rows.iter().for_each(|row| call.add_row(&mut state, row, 1));
        return call.result(&state, 0);
    }
    if !call.order.is_empty() {
        rows.sort_by_cached_key(|row| {
            let mut key = Vec::new();
            super::encoding::put_sort_keys(&mut key, &call.order, row);
            key
        });
    }
    let mut fold = call.fold(rows.len() as i64);
    rows.iter().for_each(|row| fold.add(&Row::from_iter(call.arguments.iter().map(|at| row[*at].clone())), 1));
    fold.finish()
}
