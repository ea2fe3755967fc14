//! [`Batch`]: runs the operators of a pull query in memory, and sorts and pages their result.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use super::dataflow::{Dataflow, Effect};
use super::encoding::{put_row, put_sort_keys};
use super::program::Program;
use super::{NoStore, Row};
use crate::relational::Plan;
use crate::scan::weight;
use crate::value::Value;

/// The distinct error messages that a query keeps.
const MAX_ERRORS: usize = 100;
/// The size of the ready rows at which the caller should take them.
const READY_BYTES: usize = 512 << 10;

pub(crate) struct Batch {
    dataflow: Dataflow,
    program: Arc<Program>,
    /// Whether it keeps no rows.
    pub(crate) is_row_wise: bool,
    /// The number of columns without those that only serve for sorting.
    width: usize,
    /// Whether a row of the result can be retracted, and whether any row can.
    result_is_retracted: bool,
    has_retractions: bool,
    /// The rows that are still to be skipped, and those that may follow.
    offset: u64,
    left: u64,
    /// Rows that are never retracted, with their sort keys and copies: at most twice as many as are needed.
    candidates: Vec<(Vec<u8>, Row, i64)>,
    /// A row with this sort key or a later one is beyond the limit.
    cutoff: Option<Vec<u8>>,
    /// Rows that can be retracted, by their sort keys and their values.
    changing: BTreeMap<Vec<u8>, (Row, i64)>,
    /// The memory of the rows that wait for the end.
    held_bytes: usize,
    /// After the end, the rows that are not ready yet, from the last one to the first.
    sorted: Option<Vec<(Vec<u8>, Row, i64)>>,
    ready: VecDeque<Row>,
    ready_bytes: usize,
    /// A row whose copies have not all become ready.
    repeated: VecDeque<(Row, u64)>,
    /// An error counts only while the weight of its rows is positive.
    errors: BTreeMap<String, i64>,
    scratch: Vec<u8>,
}

impl Batch {
    pub(crate) fn new(plan: &Plan, program: Arc<Program>) -> Self {
        let mut dataflow = Dataflow::new(Arc::clone(&program), None);
        dataflow.end_input(None);
        let (candidates, cutoff, changing, held_bytes, sorted) = Default::default();
        let (ready, ready_bytes, repeated, errors, scratch) = Default::default();
        Self {
            dataflow,
            program,
            is_row_wise: plan.is_row_wise(),
            width: plan.names.len(),
            result_is_retracted: !plan.is_append_only(),
            has_retractions: plan.operators.iter().any(|operator| !operator.is_append_only),
            offset: plan.page.0,
            left: plan.page.1.unwrap_or(u64::MAX),
            candidates,
            cutoff,
            changing,
            held_bytes,
            sorted,
            ready,
            ready_bytes,
            repeated,
            errors,
            scratch,
        }
    }

    pub(crate) fn program(&self) -> &Program {
        &self.program
    }

    /// Adds a row with the [fields](crate::relational::Reading::fields) of an input. It must not [be busy](Self::work).
    #[inline]
    pub(crate) fn add(&mut self, input: usize, row: &mut [Value]) -> Result<(), String> {
        self.dataflow.add(input, row);
        self.collect()
    }

    pub(crate) fn needs_input(&self, input: usize) -> bool {
        self.left > 0 && self.dataflow.needs_input(input)
    }

    pub(crate) fn end_input(&mut self, input: usize) {
        self.dataflow.end_input(Some(input));
    }

    pub(crate) fn is_busy(&self) -> bool {
        let has_work = self.dataflow.is_busy() || self.sorted.as_ref().is_some_and(|rows| !rows.is_empty());
        !self.repeated.is_empty() || has_work && self.left > 0
    }

    /// Does a bounded amount of work. Returns false if it was not busy.
    #[inline]
    pub(crate) fn work(&mut self) -> Result<bool, String> {
        if let Some((row, copies)) = self.repeated.pop_front() {
            (copies > 1).then(|| self.repeated.push_front((row.clone(), copies - 1)));
            self.make_ready(row);
        } else if self.dataflow.is_busy() && self.left > 0 {
            self.dataflow.run(&NoStore).map_err(|error| error.to_string())?;
            self.collect()?;
        } else if let Some((key, row, copies)) = self.sorted.as_mut().and_then(Vec::pop).filter(|_| self.left > 0) {
            self.held_bytes = self.held_bytes.saturating_sub(key.len() + weight(&row));
            self.emit(row, copies);
        } else {
            return Ok(false);
        }
        Ok(true)
    }

    /// Sorts the result. All inputs must have ended, and it must not be busy.
    pub(crate) fn finish(&mut self) -> Result<(), String> {
        self.check_errors()?;
        let mut rows = std::mem::take(&mut self.candidates);
        rows.sort_by(|left, right| left.0.cmp(&right.0));
        rows.extend(std::mem::take(&mut self.changing).into_iter().map(|(key, (row, copies))| (key, row, copies)));
        rows.reverse();
        self.sorted = Some(rows);
        Ok(())
    }

    fn check_errors(&self) -> Result<(), String> {
        self.errors.iter().find(|(_, weight)| **weight > 0).map_or(Ok(()), |(message, _)| Err(message.clone()))
    }

    #[inline]
    fn collect(&mut self) -> Result<(), String> {
        if !self.dataflow.has_effects() {
            return Ok(());
        }
        let mut effects = self.dataflow.take_effects();
        for effect in &effects {
            if let Effect::Error { message, weight } = effect {
                if !self.has_retractions || self.errors.len() >= MAX_ERRORS {
                    return Err(message.clone());
                }
                *self.errors.entry(message.clone()).or_default() += weight;
                self.errors.retain(|_, weight| *weight != 0);
            }
        }
        for effect in effects.drain(..) {
            match effect {
                Effect::Change { row, weight } if self.result_is_retracted => self.change(row, weight),
                Effect::Change { row, weight } if !self.program.order.is_empty() => self.offer(row, weight),
                Effect::Change { row, weight } => self.check_errors().map(|()| self.emit(row, weight))?,
                _ => {}
            }
        }
        self.dataflow.effects = effects;
        Ok(())
    }

    fn change(&mut self, row: Row, change: i64) {
        let mut key = Vec::new();
        put_sort_keys(&mut key, &self.program.order, &row);
        put_row(&mut key, &row);
        let bytes = key.len() + weight(&row);
        let known = self.changing.remove(&key).map_or(0, |(_, known)| known);
        self.held_bytes -= if known == 0 { 0 } else { bytes.min(self.held_bytes) };
        if known + change != 0 {
            self.held_bytes += bytes;
            self.changing.insert(key, (row, known + change));
        }
    }

    fn offer(&mut self, row: Row, copies: i64) {
        self.scratch.clear();
        put_sort_keys(&mut self.scratch, &self.program.order, &row);
        if self.cutoff.as_ref().is_some_and(|cutoff| self.scratch >= *cutoff) {
            return;
        }
        self.held_bytes += self.scratch.len() + weight(&row);
        self.candidates.push((self.scratch.clone(), row, copies));
        let needed = usize::try_from(self.left.saturating_add(self.offset)).unwrap_or(usize::MAX);
        if self.candidates.len() / 2 >= needed {
            self.candidates.sort_by(|left, right| left.0.cmp(&right.0));
            self.held_bytes -=
                self.candidates.drain(needed..).map(|(key, row, _)| key.len() + weight(&row)).sum::<usize>();
            self.cutoff = self.candidates.last().map(|(key, ..)| key.clone());
        }
    }

    fn emit(&mut self, mut row: Row, copies: i64) {
        let copies = u64::try_from(copies).unwrap_or(0);
        let skipped = copies.min(self.offset);
        let sent = (copies - skipped).min(self.left);
        (self.offset, self.left) = (self.offset - skipped, self.left - sent);
        row.truncate(self.width);
        match sent {
            0 => {}
            1 if self.repeated.is_empty() => self.make_ready(row),
            _ => self.repeated.push_back((row, sent)),
        }
    }

    fn make_ready(&mut self, row: Row) {
        self.ready_bytes += weight(&row);
        self.ready.push_back(row);
    }

    /// Whether it has made all rows up to its limit ready.
    pub(crate) fn is_at_limit(&self) -> bool {
        self.left == 0 && self.repeated.is_empty()
    }

    /// Whether the caller should take the rows before it continues.
    pub(crate) fn is_full(&self) -> bool {
        self.ready_bytes >= READY_BYTES
    }

    pub(crate) fn take_rows(&mut self) -> VecDeque<Row> {
        self.ready_bytes = 0;
        std::mem::take(&mut self.ready)
    }

    pub(crate) fn ready_bytes(&self) -> usize {
        self.ready_bytes
    }

    /// The memory of its state, and what most of it is for.
    pub(crate) fn state_bytes(&self) -> (usize, &'static str) {
        let parts = [
            (self.dataflow.group_bytes(), "groups"),
            (self.dataflow.buffered_bytes(), "joins and window functions"),
            (self.held_bytes, "sorted rows"),
        ];
        (parts.iter().map(|(bytes, _)| bytes).sum(), parts.into_iter().max().map_or("", |(_, what)| what))
    }
}
