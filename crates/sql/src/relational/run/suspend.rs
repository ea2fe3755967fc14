//! Lets a task commit at any time. Work that it cannot finish first goes into its store, and is resumed from there.
//!
//! ```text
//! 0xfffe | 0                                   the clock, and the number of the next record of the view
//! 0xfffe | 1 | step | 0 | position from the end   a queued change
//! 0xfffe | 1 | step | 1 | key                  a mark
//! ```

use std::collections::BTreeMap;

use super::Result;
use super::dataflow::{Dataflow, Effect};
use super::encoding::{Reader, after, corrupt, put_int, put_row, put_slice};
use super::operator::{Change, with_int};
use super::program::{Action, Program};
use super::state::{State, Store};

const PROGRESS: &[u8] = &[0xff, 0xfe, 0];
const UNFINISHED: &[u8] = &[0xff, 0xfe, 1];
/// The calls of [`Dataflow::run`] with which a flush tries to finish its work.
const FLUSH_STEPS: usize = if cfg!(test) { 2 } else { 16 };

impl Dataflow {
    /// Continues where the task was at its last commit.
    pub(crate) fn restore(&mut self, store: &dyn Store) -> Result<()> {
        let Some((stage, partition)) = self.stage().zip(self.place.as_ref().map(|place| place.partition)) else {
            return Ok(());
        };
        self.sequence.0 = format!("s{stage}-{partition}");
        let Some(progress) = store.get(PROGRESS)? else {
            // Even a task without input must process a record, because only then does a transaction cover its first
            // output.
            self.wake();
            return Ok(());
        };
        let mut reader = Reader(&progress);
        (self.clock_ms, self.sequence.1, self.has_started) = (reader.int()?, reader.int()?, true);
        (self.next_clock_ms, self.saved) = (self.clock_ms, (self.clock_ms, self.sequence.1));
        for entry in store.range(UNFINISHED, &after(UNFINISHED)) {
            let (key, value) = entry?;
            let (mut key, mut value) = (Reader(&key[UNFINISHED.len()..]), Reader(&value));
            let index: usize = key.number()?;
            let (slot, step) = self.slots.get_mut(index).zip(self.program.steps.get(index)).ok_or_else(corrupt)?;
            if key.int()? == 0 {
                let (side, weight, cursor) = (value.number::<usize>()?, value.int()?, value.slice()?.to_vec());
                let width = self.program.steps[*step.inputs.get(side).ok_or_else(corrupt)?].width;
                slot.queue.push_front(Change { side, row: value.row(width)?, weight, cursor });
            } else {
                slot.is_settling = value.int()? != 0;
                slot.marks.insert(key.0.to_vec(), value.0.to_vec());
            }
            (self.last_busy, self.is_flushing, self.is_suspended) = (Some(index), true, true);
        }
        Ok(())
    }

    /// Sends an empty record to the task's own partition. Until the task has processed it, it has a lag.
    fn wake(&mut self) {
        if let Some((stage, place)) = self.stage().zip(self.place.as_ref()) {
            self.effects.push(Effect::Send { stage, partition: place.partition, value: Vec::new() });
        }
    }

    /// Before the first record ever, gives each aggregation without keys its row.
    pub(super) fn begin(&mut self, program: &Program) {
        if std::mem::replace(&mut self.has_started, true) {
            return;
        }
        self.saved.1 = -1;
        self.save_progress();
        for step in &program.steps {
            let (Action::Combine(aggregate), Some((next, _))) = (&step.action, step.consumer) else { continue };
            let is_exchange = matches!(program.steps[next].action, Action::Exchange { .. });
            if aggregate.keys.is_empty() && program.steps[next].stage == self.stage() {
                let from = if is_exchange { next } else { program.steps[next].inputs[0] };
                self.forward(program, from, aggregate.seed(), 1);
            }
        }
    }

    pub(super) fn save_progress(&mut self) {
        let now = (self.clock_ms, self.sequence.1);
        if self.has_started && std::mem::replace(&mut self.saved, now) != now {
            let value = with_int(&with_int(&[], now.0), now.1);
            State { writes: &mut self.writes, store: &super::NoStore }.put(PROGRESS, Some(&value), true);
        }
    }

    /// Makes the effects so far complete, so that a commit can follow.
    pub(crate) fn flush<H: Host>(&mut self, host: &mut H) -> Result<()> {
        self.is_flushing = true;
        // A task without a store cannot leave work, and has little.
        for _ in 0..if self.stage().is_some() { FLUSH_STEPS } else { usize::MAX } {
            self.run(host)?;
            host.carry_out(self)?;
            if !self.is_flushing {
                break;
            }
        }
        self.drain_all()?;
        let is_unfinished = self.has_unfinished_changes();
        if std::mem::replace(&mut self.is_suspended, is_unfinished) || is_unfinished {
            self.save_unfinished(host)?;
        }
        if is_unfinished {
            self.wake();
        }
        self.send_buffers();
        host.carry_out(self)
    }

    /// Replaces the unfinished work in the store by that of now.
    fn save_unfinished(&mut self, store: &dyn Store) -> Result<()> {
        let mut now = BTreeMap::new();
        for (index, slot) in self.slots.iter().enumerate() {
            let [changes, marks] = [0, 1].map(|kind| with_int(&with_int(UNFINISHED, index as i64), kind));
            for (position, change) in (0..).zip(slot.queue.iter().rev()) {
                let mut value = with_int(&[], change.side as i64);
                put_int(&mut value, change.weight);
                put_slice(&mut value, &change.cursor);
                put_row(&mut value, &change.row);
                now.insert(with_int(&changes, position), value);
            }
            for (key, data) in &slot.marks {
                now.insert([&marks[..], key].concat(), [&with_int(&[], slot.is_settling.into()), &data[..]].concat());
            }
        }
        let mut state = State { writes: &mut self.writes, store };
        for (key, value) in state.scan(UNFINISHED, &after(UNFINISHED)).collect::<Result<Vec<_>>>()? {
            match now.get(&*key) {
                Some(same) if **same == *value => _ = now.remove(&*key),
                Some(_) => {}
                None => state.delete(&key),
            }
        }
        now.iter().for_each(|(key, value)| state.put(key, Some(value), true));
        Ok(())
    }
}

/// The store and the output of a task.
pub(crate) trait Host: Store {
    /// Carries out the effects of a dataflow.
    fn carry_out(&mut self, dataflow: &mut Dataflow) -> Result<()>;
}
