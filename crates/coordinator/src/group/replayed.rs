//! The state of a group that its records define, in two versions: after the committed writes, and after all writes.

use crate::runtime::WriteId;

/// A state that only records change.
pub(crate) trait Replay: Clone + Default {
    /// What a record changes.
    type Change;

    /// Applies a record.
    fn apply(&mut self, change: &Self::Change);
}

/// The state of a group after its committed writes, and after all its writes.
#[derive(Debug)]
pub(crate) struct Replayed<S: Replay> {
    committed: S,
    latest: S,
    /// Uncommitted writes, oldest first.
    pending: Vec<(WriteId, Vec<S::Change>)>,
}

impl<S: Replay> Default for Replayed<S> {
    fn default() -> Self {
        Self { committed: S::default(), latest: S::default(), pending: Vec::new() }
    }
}

impl<S: Replay> Replayed<S> {
    /// The state after all writes.
    pub(crate) fn latest(&self) -> &S {
        &self.latest
    }

    /// The state after the committed writes.
    pub(crate) fn committed(&self) -> &S {
        &self.committed
    }

    /// Replays a record of a log that is loaded.
    pub(crate) fn load(&mut self, change: &S::Change) {
        self.latest.apply(change);
        self.committed.apply(change);
    }

    /// Applies a change that is about to be written, and adds it to `changes`.
    pub(crate) fn change(&mut self, change: S::Change, changes: &mut Vec<S::Change>) {
        self.latest.apply(&change);
        changes.push(change);
    }

    /// Notes the write with changes that are applied already.
    pub(crate) fn written(&mut self, write: WriteId, changes: Vec<S::Change>) {
        self.pending.push((write, changes));
    }

    /// Handles a committed write, and all earlier ones.
    pub(crate) fn commit(&mut self, write: WriteId) {
        let count = self.pending.partition_point(|(id, _)| *id <= write);
        for (_, changes) in self.pending.drain(..count) {
            changes.iter().for_each(|change| self.committed.apply(change));
        }
    }

    /// Undoes a write that was not appended: replays the others on the committed state.
    pub(crate) fn undo(&mut self, write: WriteId) {
        self.pending.retain(|(id, _)| *id != write);
        self.discard_unwritten();
    }

    /// Undoes the changes that are in no write.
    pub(crate) fn discard_unwritten(&mut self) {
        self.latest = self.committed.clone();
        for (_, changes) in &self.pending {
            changes.iter().for_each(|change| self.latest.apply(change));
        }
    }
}
