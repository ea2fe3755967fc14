//! [`Dataflow`]: the operators of one task, or of a pull query, with the changes that wait for them.
//!
//! A change passes the operators without state at once, and waits in the queue of the next one with state. The last
//! operator that has work runs first, so no queue holds more than one batch. A *flush* then empties the buffers and
//! settles the marks, from the first operator to the last.

use std::borrow::Cow;
use std::collections::{BTreeMap, VecDeque};
use std::fmt::Write as _;
use std::sync::Arc;

use bytes::Bytes;
use twox_hash::XxHash3_64;

use super::aggregate::Groups;
use super::encoding::{Reader, canonicalize, corrupt, put_int, put_row};
use super::groups::HashGroups;
use super::operator::{BATCH_ROWS, Change, Context, Marks, Produced, row_weight};
use super::program::{Action, Program, holds, project};
use super::sort_sample::SortSample;
use super::state::{State, Store, Writes};
use super::{Buffer, Result, Row};
use crate::value::Value;

/// The bytes that one call of [`Dataflow::run`] reads and emits, after which it leaves the rest for the next call.
const STEP_BYTES: usize = if cfg!(test) { 300 } else { 1 << 20 };
/// The size of the buffers at which they are flushed without waiting for a commit.
const BUFFER_BYTES: usize = if cfg!(test) { 2_000 } else { 8 << 20 };
/// The size at which a record for a repartition topic takes no more rows.
const RECORD_BYTES: usize = if cfg!(test) { 40 } else { 64 << 10 };
/// The number of marks at which an operator with a limit settles them without waiting for a flush.
const EARLY_MARKS: usize = 4_096;
/// The changes after which it does so even if they have few marks.
const EARLY_CHANGES: usize = if cfg!(test) { 7 } else { 16_384 };
/// The memory of a buffered entry, beside its bytes.
const ENTRY_OVERHEAD: usize = 96;
const SEVERAL_ROWS: &str =
    "A subquery in an expression returned more than one row. Use an aggregate function, or a join with ROW_NUMBER";

/// What the caller must carry out.
#[derive(Debug)]
pub(crate) enum Effect {
    /// A record for a partition of a stage. An empty one only makes its task look for work.
    Send { stage: usize, partition: i32, value: Vec<u8> },
    /// A record of the view. `None` is a tombstone.
    Record { key: String, row: Option<Row> },
    /// A change of the result of a pull query.
    Change { row: Row, weight: i64 },
    /// The error of an expression, with the weight of its row.
    Error { message: String, weight: i64 },
    /// An entry of the store. It must be written before the next call.
    Write { key: Bytes, value: Option<Bytes> },
}

/// Which task of a view this is.
#[derive(Debug, Clone)]
pub(crate) struct TaskPlace {
    /// `None` for a task that reads a source.
    pub(crate) stage: Option<usize>,
    pub(crate) partition: i32,
    /// The number of partitions of each stage.
    pub(crate) partitions: Vec<i32>,
}

/// What a task holds for one step of its program.
#[derive(Default)]
pub(super) struct Slot {
    sort_sample: SortSample,
    pub(super) queue: VecDeque<Change>,
    pub(super) marks: Marks,
    /// Whether its marks or its buffer are being emptied. It takes no changes meanwhile.
    pub(super) is_settling: bool,
    groups: Groups,
    hashed: HashGroups,
    /// The rows that it has numbered.
    numbered: i64,
    rows: Buffer<Vec<u8>, (Row, i64)>,
    applied: usize,
    expired_to: Vec<u8>,
    may_expire: bool,
    has_ended: bool,
}

pub(crate) struct Dataflow {
    pub(super) program: Arc<Program>,
    /// `None` for a pull query.
    pub(super) place: Option<TaskPlace>,
    pub(super) slots: Vec<Slot>,
    pub(super) writes: Writes,
    /// No step after this one has a queue or is settling.
    pub(super) last_busy: Option<usize>,
    pub(super) is_flushing: bool,
    pub(super) clock_ms: i64,
    /// The clock after the current flush.
    pub(super) next_clock_ms: i64,
    is_expiring: bool,
    /// The records of a view without retractions have keys that consist of a prefix and a number.
    pub(super) sequence: (String, i64),
    /// The clock and the number that the state has.
    pub(super) saved: (i64, i64),
    /// Whether the task has ever processed a record, and whether its store has unfinished work.
    pub(super) has_started: bool,
    pub(super) is_suspended: bool,
    batches: BTreeMap<(usize, i32), Vec<u8>>,
    records: Buffer<String, Option<Row>>,
    /// The bytes of `batches`, `records`, and the rows of the slots, or more.
    buffered: usize,
    produced: Produced,
    scratch: Vec<u8>,
    pub(super) effects: Vec<Effect>,
}

impl Slot {
    fn has_work(&self) -> bool {
        self.is_settling || !self.queue.is_empty()
    }

    fn has_buffer(&self) -> bool {
        !self.groups.is_empty() || self.hashed.has_rows() || !self.rows.is_empty()
    }
}

impl Dataflow {
    pub(crate) fn new(program: Arc<Program>, place: Option<TaskPlace>) -> Self {
        let mut slots = Vec::from_iter(program.steps.iter().map(|_| Slot::default()));
        for (step, slot) in program.steps.iter().zip(&mut slots).filter(|_| place.is_none()) {
            // An aggregation without keys has a row even for an empty input.
            if let Action::Group(aggregate) = &step.action
                && aggregate.keys.is_empty()
            {
                slot.hashed.add_group(aggregate);
            }
        }
        let mut writes = Writes::default();
        writes.is_permanent = place.is_none();
        Self {
            program,
            place,
            slots,
            writes,
            last_busy: None,
            is_flushing: false,
            clock_ms: i64::MIN,
            next_clock_ms: i64::MIN,
            is_expiring: false,
            sequence: (String::new(), 0),
            saved: (i64::MIN, 0),
            has_started: false,
            is_suspended: false,
            batches: BTreeMap::new(),
            records: Buffer::default(),
            buffered: 0,
            produced: Produced::default(),
            scratch: Vec::new(),
            effects: Vec::new(),
        }
    }

    /// Adds a row of an input, which has the columns of [`Plan::fields_of`](crate::relational::Plan::fields_of).
    pub(crate) fn add(&mut self, input: usize, row: &mut [Value]) {
        row.iter_mut().for_each(canonicalize);
        let program = Arc::clone(&self.program);
        if let [(only, _)] = program.scans[input][..] {
            return self.forward(&program, only, &*row, 1);
        }
        for (scan, columns) in &program.scans[input] {
            self.forward(&program, *scan, Row::from_iter(columns.iter().map(|index| row[*index].clone())), 1);
        }
    }

    /// Sets the prefix of the keys for the rows that the next source record adds to the view.
    pub(crate) fn set_origin(&mut self, origin: std::fmt::Arguments<'_>) {
        if matches!(self.program.steps.last().map(|step| &step.action), Some(Action::Append(_))) {
            self.sequence.0.clear();
            (_, self.sequence.1) = (self.sequence.0.write_fmt(origin), 0);
        }
    }

    /// Adds the changes of a record of a repartition topic.
    pub(crate) fn receive(&mut self, value: &[u8]) -> Result<()> {
        let (program, mut reader) = (Arc::clone(&self.program), Reader(value));
        self.begin(&program);
        while !reader.0.is_empty() {
            let (index, weight) = (reader.number::<usize>()?, reader.int()?);
            let is_own = |step: &&super::program::Step| {
                matches!(step.action, Action::Exchange { .. }) && step.stage == self.stage()
            };
            let width = program.steps.get(index).filter(is_own).ok_or_else(corrupt)?.width;
            self.forward(&program, index, reader.row(width)?, weight);
        }
        Ok(())
    }

    pub(super) fn stage(&self) -> Option<usize> {
        self.place.as_ref()?.stage
    }

    /// Lets the operators release the state for earlier times, once the changes so far have passed them.
    pub(crate) fn raise_clock(&mut self, clock_ms: i64) {
        if clock_ms > self.next_clock_ms {
            (self.next_clock_ms, self.is_flushing) = (clock_ms, true);
        }
    }

    pub(crate) fn clock_ms(&self) -> i64 {
        self.clock_ms
    }

    /// Ends an input of a pull query, whose rows must have been processed. [`Self::run`] then completes the operators
    /// whose inputs have all ended.
    pub(crate) fn end_input(&mut self, input: Option<usize>) {
        for (step, slot) in self.program.steps.iter().zip(&mut self.slots) {
            slot.has_ended |= matches!(step.action, Action::Scan(own) if own == input);
        }
        self.is_flushing = true;
    }

    /// Whether further rows of an input can change the result of a pull query.
    pub(crate) fn needs_input(&self, input: usize) -> bool {
        let steps = &self.program.steps;
        let is_full = |index: usize| matches!(steps[index].action, Action::Number(Some(limit)) if self.slots[index].numbered >= limit);
        let path =
            |scan: usize| std::iter::successors(Some(scan), |index| steps[*index].consumer.map(|(next, _)| next));
        !self.program.has_limits || self.program.scans[input].iter().any(|(scan, _)| !path(*scan).any(is_full))
    }

    /// The memory of the groups of a pull query.
    pub(crate) fn group_bytes(&self) -> usize {
        self.slots.iter().map(|slot| slot.hashed.bytes()).sum()
    }

    /// As [`Self::effects`], with the vector that holds them.
    pub(super) fn take_effects(&mut self) -> Vec<Effect> {
        self.effects.extend(self.produced.errors.drain(..).map(|(message, weight)| Effect::Error { message, weight }));
        std::mem::take(&mut self.effects)
    }

    pub(crate) fn has_effects(&self) -> bool {
        !self.effects.is_empty() || !self.produced.errors.is_empty()
    }

    /// Whether [`Self::run`] has work.
    pub(crate) fn is_busy(&self) -> bool {
        self.last_busy.is_some() || self.is_flushing || self.is_expiring
    }

    /// The memory that a flush frees.
    pub(crate) fn buffered_bytes(&self) -> usize {
        // Saved work that has been finished must be deleted by the next commit.
        let is_stale = self.is_suspended && !self.is_busy();
        // Suspended marks are not counted, because a flush has just failed to free them.
        let mark_bytes = if self.is_suspended { 0 } else { 2 * ENTRY_OVERHEAD };
        let of_slot = |slot: &Slot| slot.groups.bytes + slot.marks.len() * mark_bytes;
        usize::from(is_stale) + self.buffered + self.writes.bytes + self.slots.iter().map(of_slot).sum::<usize>()
    }

    pub(crate) fn effects(&mut self) -> std::vec::Drain<'_, Effect> {
        self.effects.extend(self.produced.errors.drain(..).map(|(message, weight)| Effect::Error { message, weight }));
        self.effects.drain(..)
    }

    /// The number of late rows since the last call.
    pub(crate) fn take_late(&mut self) -> u64 {
        std::mem::take(&mut self.produced.late)
    }

    /// Does a bounded amount of work, and returns the bytes that it has read and emitted.
    pub(crate) fn run(&mut self, store: &dyn Store) -> Result<usize> {
        if !self.is_busy() && (self.place.is_none() || self.buffered_bytes() < BUFFER_BYTES) {
            return Ok(0);
        }
        let program = Arc::clone(&self.program);
        self.produced.cost = 0;
        while self.is_busy() && self.produced.cost < STEP_BYTES {
            self.produced.cost += ENTRY_OVERHEAD;
            match self.last_busy {
                Some(index) if self.slots[index].has_work() => self.step(&program, index, store)?,
                Some(index) => self.last_busy = self.slots[..index].iter().rposition(Slot::has_work),
                None if self.is_flushing => self.continue_flush(&program),
                None => self.expire(&program, store)?,
            }
        }
        if self.place.is_some() && self.buffered_bytes() >= BUFFER_BYTES {
            // A flush would wait for the queues, which a large fan-out keeps busy.
            for (index, slot) in self.slots.iter_mut().enumerate() {
                if slot.has_buffer() || !slot.marks.is_empty() {
                    (slot.is_settling, self.last_busy) = (true, self.last_busy.max(Some(index)));
                }
            }
            self.send_buffers();
        }
        Ok(self.produced.cost)
    }

    /// Begins to settle the first step that holds anything back, or else ends the flush.
    fn continue_flush(&mut self, program: &Program) {
        for (index, step) in program.steps.iter().enumerate() {
            let inputs_have_ended =
                !step.inputs.is_empty() && step.inputs.iter().all(|input| self.slots[*input].has_ended);
            let slot = &mut self.slots[index];
            if (self.place.is_some() || inputs_have_ended) && (slot.has_buffer() || !slot.marks.is_empty()) {
                (slot.is_settling, self.last_busy) = (true, Some(index));
                return;
            }
            slot.has_ended |= inputs_have_ended;
        }
        self.is_flushing = false;
        if self.next_clock_ms > self.clock_ms {
            (self.clock_ms, self.is_expiring) = (self.next_clock_ms, true);
            let stage = self.stage();
            program
                .steps
                .iter()
                .zip(&mut self.slots)
                .for_each(|(step, slot)| slot.may_expire = step.closes && step.stage == stage);
            self.save_progress();
        }
    }

    fn context<'c>(&'c mut self, index: usize, inputs: &[usize], store: &'c dyn Store) -> Context<'c> {
        let has_ended = [0, 1].map(|side| inputs.get(side).is_some_and(|input| self.slots[*input].has_ended));
        let Slot { marks, expired_to, .. } = &mut self.slots[index];
        let (state, out) = (State { writes: &mut self.writes, store }, &mut self.produced);
        Context { state, number: index as u16, clock_ms: self.clock_ms, marks, expired_to, has_ended, out }
    }

    fn expire(&mut self, program: &Program, store: &dyn Store) -> Result<()> {
        let index = self.slots.iter().position(|slot| slot.may_expire);
        self.is_expiring = index.is_some();
        if let Some((index, Action::Operator(operator))) = index.map(|index| (index, &program.steps[index].action)) {
            self.slots[index].may_expire = operator.expire(&mut self.context(index, &[], store))?;
            self.produced.cost += BATCH_ROWS * ENTRY_OVERHEAD;
        }
        Ok(())
    }

    /// Does one batch of a step's work.
    fn step(&mut self, program: &Program, index: usize, store: &dyn Store) -> Result<()> {
        let (step, slot) = (&program.steps[index], &mut self.slots[index]);
        match &step.action {
            Action::Operator(operator) if slot.is_settling => match slot.marks.pop_first() {
                Some((key, data)) => operator.settle(key, &data, &mut self.context(index, &step.inputs, store))?,
                None => (slot.is_settling, slot.applied) = (false, 0),
            },
            Action::Operator(operator) => {
                let Some(change) = slot.queue.pop_front() else { return Ok(()) };
                let rest = operator.apply(change, &mut self.context(index, &step.inputs, store))?;
                let slot = &mut self.slots[index];
                slot.applied += 1;
                slot.is_settling =
                    operator.is_limited() && (slot.marks.len() >= EARLY_MARKS || slot.applied >= EARLY_CHANGES);
                rest.into_iter().for_each(|rest| slot.queue.push_front(rest));
            }
            Action::Append(columns) => {
                let Some(mut change) = slot.queue.pop_front() else { return Ok(()) };
                change.split_off().into_iter().for_each(|rest| slot.queue.push_front(rest));
                self.produced.cost += change.weight.unsigned_abs() as usize * row_weight(&change.row);
                (0..change.weight).for_each(|_| self.append(columns, change.row.clone()));
            }
            _ => {
                self.drain(program, index)?;
                self.slots[index].is_settling = self.slots[index].has_buffer();
            }
        }
        self.deliver(program, index);
        Ok(())
    }

    /// Adds a row to a view without retractions.
    fn append(&mut self, columns: &[usize], mut row: Row) {
        if !columns.iter().copied().eq(0..row.len()) {
            row = columns.iter().map(|index| row[*index].clone()).collect();
        }
        let mut key = String::with_capacity(self.sequence.0.len() + 8);
        key.push_str(&self.sequence.0);
        let _ = write!(key, "-{}", self.sequence.1);
        self.sequence.1 += 1;
        self.effects.push(Effect::Record { key, row: Some(row) });
        // The sequence of a stage is saved by the next flush.
        self.buffered += usize::from(self.stage().is_some());
    }

    /// Takes one batch out of the buffer of a step.
    fn drain(&mut self, program: &Program, index: usize) -> Result<()> {
        let (slot, out) = (&mut self.slots[index], &mut self.produced.changes);
        match &program.steps[index].action {
            Action::Combine(aggregate) => return slot.groups.drain(aggregate, out),
            Action::Group(aggregate) => return slot.hashed.drain(aggregate, &mut self.produced),
            _ => {}
        }
        out.extend(std::iter::from_fn(|| slot.rows.pop()).take(BATCH_ROWS).map(|(_, change)| change));
        if slot.rows.is_empty() {
            slot.rows.shrink_to_fit();
        }
        Ok(())
    }

    /// Moves the contents of all buffers on, without running any operator.
    pub(super) fn drain_all(&mut self) -> Result<()> {
        let program = Arc::clone(&self.program);
        for index in 0..self.slots.len() {
            while self.slots[index].has_buffer() {
                self.drain(&program, index)?;
                self.deliver(&program, index);
            }
        }
        Ok(())
    }

    /// Passes on what a step has produced.
    fn deliver(&mut self, program: &Program, index: usize) {
        let mut changes = std::mem::take(&mut self.produced.changes);
        for (row, weight) in changes.drain(..) {
            self.produced.cost += row_weight(&row);
            self.forward(program, index, row, weight);
        }
        self.produced.changes = changes;
        for (key, row) in self.produced.records.drain(..) {
            let bytes = key.len() + ENTRY_OVERHEAD + row.as_deref().map_or(0, row_weight);
            self.produced.cost += bytes;
            self.buffered += if self.records.insert(key, row).is_none() { bytes } else { 0 };
        }
    }

    /// Takes a row that a step has produced through the following steps, until one keeps it.
    pub(super) fn forward<'r>(
        &mut self,
        program: &Program,
        mut from: usize,
        row: impl Into<Cow<'r, [Value]>>,
        mut weight: i64,
    ) {
        let mut row = row.into();
        while let Some((index, side)) = program.steps[from].consumer {
            if let Some(columns) = &program.steps[index].sort_columns {
                self.slots[index].sort_sample.add(columns, &row, &program.checks);
            }
            let errors = &mut self.produced.errors;
            match &program.steps[index].action {
                Action::Scan(_) | Action::Union => {}
                Action::Filter(condition) if holds(condition, &row, weight, errors) => {}
                Action::Filter(_) => return,
                Action::AtMostOne(count) => {
                    errors.extend(matches!(row[*count], Value::Bigint(2..)).then(|| (SEVERAL_ROWS.to_owned(), weight)));
                }
                Action::Project(computed) => {
                    row = project(computed, &row, weight, errors).into();
                }
                Action::Tumble(windows) => {
                    let Some(start_ms) = windows.starts(&row).next() else { return };
                    let bounds = windows.bounds(&row, start_ms);
                    row.to_mut().extend(bounds);
                }
                Action::Group(aggregate) => match self.slots[index].hashed.add(aggregate, &row, weight) {
                    Ok(Some(distinct)) => (row, weight) = (distinct.into(), 1),
                    outcome => return errors.extend(outcome.err().map(|error| (error, 1))),
                },
                Action::Number(limit) => {
                    let numbered = &mut self.slots[index].numbered;
                    let copies = weight.min(limit.unwrap_or(i64::MAX).saturating_sub(*numbered));
                    for number in std::mem::replace(numbered, *numbered + copies.max(0)) + 1..=*numbered {
                        self.forward(program, index, [&row[..], &[Value::Bigint(number)]].concat(), 1);
                    }
                    return;
                }
                Action::Combine(aggregate) => return self.slots[index].groups.add(aggregate, &row, weight),
                Action::Consolidate => return self.consolidate(index, row.into_owned(), weight),
                Action::Exchange { keys, stage } => return self.exchange(index, keys, *stage, &row, weight),
                Action::Return(columns) => {
                    let is_whole = columns.iter().copied().eq(0..row.len());
                    let row =
                        if is_whole { row.into_owned() } else { columns.iter().map(|at| row[*at].clone()).collect() };
                    return self.effects.push(Effect::Change { row, weight });
                }
                Action::Append(columns) if weight == 1 => return self.append(columns, row.into_owned()),
                Action::Operator(_) | Action::Append(_) => {
                    self.slots[index].queue.push_back(Change {
                        side,
                        row: row.into_owned(),
                        weight,
                        cursor: Vec::new(),
                    });
                    self.last_busy = self.last_busy.max(Some(index));
                    return;
                }
            }
            from = index;
        }
    }

    fn consolidate(&mut self, index: usize, row: Row, weight: i64) {
        use indexmap::map::Entry;
        self.scratch.clear();
        put_row(&mut self.scratch, &row);
        match self.slots[index].rows.entry(self.scratch.clone()) {
            Entry::Vacant(entry) => {
                self.buffered += entry.key().len() + row_weight(&row) + ENTRY_OVERHEAD;
                entry.insert((row, weight));
            }
            Entry::Occupied(entry) if entry.get().1 == -weight => {
                self.buffered = self.buffered.saturating_sub(entry.key().len() + row_weight(&row) + ENTRY_OVERHEAD);
                entry.swap_remove();
            }
            Entry::Occupied(mut entry) => entry.get_mut().1 += weight,
        }
    }

    /// A record of a repartition topic is a list of changes: the step that reads it, the weight, and the row.
    fn exchange(&mut self, index: usize, keys: &[usize], stage: usize, row: &[Value], weight: i64) {
        let partitions =
            self.place.as_ref().and_then(|place| place.partitions.get(stage)).map_or(1, |count| *count as u64);
        self.scratch.clear();
        put_row(&mut self.scratch, keys.iter().map(|index| &row[*index]));
        let partition = (XxHash3_64::oneshot(&self.scratch) % partitions) as i32;
        let batch = self.batches.entry((stage, partition)).or_default();
        let before = batch.len();
        [index as i64, weight].into_iter().for_each(|number| put_int(batch, number));
        put_row(batch, row);
        self.buffered += batch.len() - before;
        if batch.len() >= RECORD_BYTES {
            self.buffered = self.buffered.saturating_sub(batch.len());
            self.effects.push(Effect::Send { stage, partition, value: std::mem::take(batch) });
        }
    }

    /// Turns the buffered records and writes into effects.
    pub(super) fn send_buffers(&mut self) {
        let batches = std::mem::take(&mut self.batches).into_iter().filter(|(_, value)| !value.is_empty());
        self.effects.extend(batches.map(|((stage, partition), value)| Effect::Send { stage, partition, value }));
        self.effects
            .extend(std::mem::take(&mut self.records).into_iter().map(|(key, row)| Effect::Record { key, row }));
        self.save_progress();
        self.effects.extend(self.writes.take().map(|(key, value)| Effect::Write { key, value }));
        self.buffered = 0;
    }

    /// Whether changes that the task has accepted have yet to reach its output.
    pub(super) fn has_unfinished_changes(&self) -> bool {
        self.slots.iter().any(|slot| !slot.queue.is_empty() || !slot.marks.is_empty())
    }
}
