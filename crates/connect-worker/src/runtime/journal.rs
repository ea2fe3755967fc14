//! [`Journal`]: reads the state, and changes it by records. A change is decided in pure code on the newest state, and
//! holds once its records are replayed. A standalone worker keeps no records; a distributed one writes them to its
//! topics (`topics`).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use ottla_env::watch;
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};

use super::fault::Fault;
use super::record::Record;
use super::state::{Reported, State, Status, Unit};

/// Requests that wait for the journal. Further ones wait for their turn.
pub(crate) const MAX_WAITING: usize = 128;

/// The records of a change, and its result.
pub(crate) type Decided<T> = Result<(Vec<Record>, T), Fault>;

/// A change that waits. It may be decided several times.
pub(crate) trait Change: Send {
    fn decide(&mut self, state: &State) -> Result<Vec<Record>, Fault>;
    fn finish(self: Box<Self>, outcome: Result<(), Fault>);
}

/// What a reader wants to know.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    /// Connectors, tasks and their statuses.
    Connectors,
    /// Those, and the offsets of source connectors. It waits for open transactions of their tasks.
    Offsets,
}

/// What the keeper of the records is asked for.
pub(crate) enum Command {
    /// Read what other workers have written.
    Refresh(Scope, oneshot::Sender<Result<(), Fault>>),
    Change(Box<dyn Change>),
    /// Write records whatever the state is: statuses.
    Write(Vec<Record>),
}

struct Pending<T, F> {
    decide: F,
    decided: Option<T>,
    done: oneshot::Sender<Result<T, Fault>>,
}

impl<T: Send, F: FnMut(&State) -> Decided<T> + Send> Change for Pending<T, F> {
    fn decide(&mut self, state: &State) -> Result<Vec<Record>, Fault> {
        let (records, result) = (self.decide)(state)?;
        self.decided = Some(result);
        Ok(records)
    }

    fn finish(self: Box<Self>, outcome: Result<(), Fault>) {
        let decided = self.decided.ok_or_else(|| Fault::new(500, "The change was not processed"));
        // A client that has gone needs no answer.
        let _ = self.done.send(outcome.and(decided));
    }
}

/// Reads the state, and changes it by records. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct Journal {
    state: watch::Sender<Arc<State>>,
    commands: mpsc::Sender<Command>,
    /// The offset after the last record that was read of the topic with the connectors.
    offset: Arc<AtomicI64>,
    /// The reader's position in that topic, which also advances over transaction markers.
    position: Arc<AtomicI64>,
    /// The statuses of the units that run on this worker.
    own: Arc<Mutex<BTreeMap<Unit, OwnStatus>>>,
    /// Why the internal topics cannot be used.
    pub(crate) failure: watch::Sender<Option<Fault>>,
}

#[derive(Debug)]
struct OwnStatus {
    status: Status,
    /// Whether it is the unit's last record in the status topic.
    is_stored: bool,
}

impl Journal {
    /// A journal with an empty state, and the commands for its keeper.
    pub(crate) fn new() -> (Self, mpsc::Receiver<Command>) {
        let (commands, waiting) = mpsc::channel(MAX_WAITING);
        let (state, offset, position, own, failure) = Default::default();
        (Self { state, commands, offset, position, own, failure }, waiting)
    }

    /// The newest state that was replayed.
    pub(crate) fn state(&self) -> Arc<State> {
        Arc::clone(&self.state.borrow())
    }

    /// How far the topic with the connectors is read. The members of a group compare it.
    pub(crate) fn offset(&self) -> i64 {
        self.offset.load(Ordering::Acquire)
    }

    /// Notes that the topic with the connectors is read so far.
    pub(crate) fn has_read(&self, offset: i64) {
        self.offset.fetch_max(offset, Ordering::AcqRel);
    }

    /// The state includes all records of the config topic before this offset.
    pub(crate) fn config_position(&self) -> i64 {
        self.position.load(Ordering::Acquire)
    }

    pub(crate) fn set_config_position(&self, position: i64) {
        self.position.store(position, Ordering::Release);
    }

    /// Tells of changes of the state.
    pub(crate) fn subscribe(&self) -> watch::Receiver<Arc<State>> {
        self.state.subscribe()
    }

    /// Changes the state. What a snapshot holds is copied first.
    pub(crate) fn replay(&self, records: impl IntoIterator<Item = Record>) {
        self.state.send_modify(|state| {
            let state = Arc::make_mut(state);
            records.into_iter().for_each(|record| state.replay(record));
        });
    }

    /// Waits until the state has all that other workers wrote before the call.
    pub(crate) async fn refresh(&self, scope: Scope) -> Result<(), Fault> {
        let (done, refreshed) = oneshot::channel();
        self.command(Command::Refresh(scope, done)).await?;
        refreshed.await.map_err(|_| Fault::stops())?
    }

    /// Decides a change on the newest state, and returns when it is replayed.
    pub(crate) async fn change<T: Send + 'static>(
        &self,
        decide: impl FnMut(&State) -> Decided<T> + Send + 'static,
    ) -> Result<T, Fault> {
        let (done, outcome) = oneshot::channel();
        self.command(Command::Change(Box::new(Pending { decide, decided: None, done }))).await?;
        outcome.await.map_err(|_| Fault::stops())?
    }

    /// Sets the status that the status topic should have for a unit of this worker. `None` releases the unit.
    pub(crate) fn set_own_status(&self, unit: &Unit, status: Option<Status>) {
        match status {
            Some(status) => self.own.lock().insert(unit.clone(), OwnStatus { status, is_stored: false }),
            None => self.own.lock().remove(unit),
        };
    }

    /// Replaces a status in this worker's memory only, unless the unit is known to have moved to another worker.
    pub(crate) fn update_locally(&self, unit: &Unit, status: Status) {
        self.state.send_modify(|state| {
            if state.status(unit).is_some_and(|known| known.worker_id == status.worker_id) {
                Arc::make_mut(state).replay(Record::Status { unit: unit.clone(), status: Some(status) });
            }
        });
    }

    /// The diagnostics in the status of a unit of this worker.
    pub(crate) fn own_diagnostics(&self, unit: &Unit) -> Vec<Reported> {
        self.own.lock().get(unit).map(|own| own.status.diagnostics.clone()).unwrap_or_default()
    }

    /// Returns whether the diagnostics have changed. If so, the status is among [`Self::unstored_statuses`].
    pub(crate) fn set_own_diagnostics(&self, unit: &Unit, diagnostics: Vec<Reported>) -> bool {
        let mut all = self.own.lock();
        let Some(own) = all.get_mut(unit).filter(|own| own.status.diagnostics != diagnostics) else { return false };
        (own.status.diagnostics, own.is_stored) = (diagnostics, false);
        true
    }

    /// Compares stored records with the statuses of this worker's units.
    pub(crate) fn observe_stored(&self, records: &[Record]) {
        let mut own = self.own.lock();
        for record in records {
            if let Record::Status { unit, status } = record
                && let Some(own) = own.get_mut(unit)
            {
                own.is_stored = status.as_ref() == Some(&own.status);
            }
        }
    }

    /// The statuses of this worker's units that were not stored, or have been overwritten.
    pub(crate) fn unstored_statuses(&self) -> Vec<Record> {
        let own = self.own.lock();
        let unstored = own.iter().filter(|(_, own)| !own.is_stored);
        unstored.map(|(unit, own)| Record::Status { unit: unit.clone(), status: Some(own.status.clone()) }).collect()
    }

    /// Replays records that this worker decides alone, and tells the others.
    pub(crate) async fn write(&self, records: Vec<Record>) {
        self.replay(records.iter().cloned());
        // A worker that stops has told its statuses before.
        let _ = self.command(Command::Write(records)).await;
    }

    async fn command(&self, command: Command) -> Result<(), Fault> {
        self.commands.send(command).await.map_err(|_| Fault::stops())
    }
}

/// Serves the commands of a standalone worker, which keeps no records.
pub(crate) async fn keep_nothing(journal: Journal, mut commands: mpsc::Receiver<Command>) {
    while let Some(command) = commands.recv().await {
        match command {
            Command::Refresh(_, done) => drop(done.send(Ok(()))),
            Command::Change(mut change) => {
                let outcome = change.decide(&journal.state()).map(|records| journal.replay(records));
                change.finish(outcome);
            }
            Command::Write(records) => journal.observe_stored(&records),
        }
    }
}
