//! The states of an application.
//!
//! ```text
//!   Created ──start──> Rebalancing <──> Running
//!                          │    └───────┤
//!                        close        all threads failed
//!                          v            v
//!                  PendingShutdown   PendingError ──> Error
//!                          v
//!                      NotRunning
//! ```

use std::fmt;
use std::sync::Arc;

use ottla_env::watch;
use parking_lot::Mutex;

/// A state of an application.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum State {
    /// Not started.
    Created,
    /// Tasks move, or restore their stores.
    Rebalancing,
    /// All threads process records.
    Running,
    /// Closes.
    PendingShutdown,
    /// Closed.
    NotRunning,
    /// Closes after an error.
    PendingError,
    /// Closed after an error.
    Error,
}

impl State {
    /// Whether the application neither runs nor will run.
    #[must_use]
    pub fn has_ended(self) -> bool {
        matches!(self, Self::NotRunning | Self::Error)
    }

    fn may_become(self, next: Self) -> bool {
        match self {
            Self::Created => matches!(next, Self::Rebalancing | Self::PendingShutdown),
            Self::Rebalancing => matches!(next, Self::Running | Self::PendingShutdown | Self::PendingError),
            Self::Running => matches!(next, Self::Rebalancing | Self::PendingShutdown | Self::PendingError),
            Self::PendingShutdown => next == Self::NotRunning,
            Self::PendingError => next == Self::Error,
            Self::NotRunning | Self::Error => false,
        }
    }
}

impl fmt::Display for State {
    /// Kafka's name.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Created => "CREATED",
            Self::Rebalancing => "REBALANCING",
            Self::Running => "RUNNING",
            Self::PendingShutdown => "PENDING_SHUTDOWN",
            Self::NotRunning => "NOT_RUNNING",
            Self::PendingError => "PENDING_ERROR",
            Self::Error => "ERROR",
        })
    }
}

/// Gets the new state and the one before.
pub type StateListener = Arc<dyn Fn(State, State) + Send + Sync>;

/// The state of one application, and who wants to know of changes.
pub(crate) struct StateKeeper {
    application_id: String,
    state: watch::Sender<State>,
    listener: Mutex<Option<StateListener>>,
}

impl StateKeeper {
    pub(crate) fn new(application_id: &str) -> Self {
        Self {
            application_id: application_id.to_owned(),
            state: watch::Sender::new(State::Created),
            listener: Mutex::new(None),
        }
    }

    pub(crate) fn get(&self) -> State {
        *self.state.borrow()
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<State> {
        self.state.subscribe()
    }

    pub(crate) fn listen(&self, listener: StateListener) {
        *self.listener.lock() = Some(listener);
    }

    /// Changes the state if the diagram of the module has the arrow. Returns whether it has.
    pub(crate) fn become_state(&self, next: State) -> bool {
        let mut before = next;
        let changed = self.state.send_if_modified(|state| {
            before = *state;
            let may = state.may_become(next);
            if may {
                *state = next;
            }
            may
        });
        if changed {
            tracing::info!(application = self.application_id, from = %before, to = %next, "application state changed");
            let listener = self.listener.lock().clone();
            if let Some(listener) = listener {
                listener(next, before);
            }
        }
        changed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_state_changes_only_along_the_arrows_and_tells_the_listener() {
        let keeper = StateKeeper::new("app");
        let seen = Arc::new(Mutex::new(Vec::new()));
        let told = Arc::clone(&seen);
        keeper.listen(Arc::new(move |new, old| told.lock().push((old, new))));
        assert!(!keeper.become_state(State::Running), "it has no tasks yet");
        assert!(keeper.become_state(State::Rebalancing));
        assert!(keeper.become_state(State::Running));
        assert!(keeper.become_state(State::PendingShutdown));
        assert!(!keeper.become_state(State::Running), "closing is final");
        assert!(keeper.become_state(State::NotRunning));
        assert!(keeper.get().has_ended());
        let names: Vec<String> = seen.lock().iter().map(|(_, new)| new.to_string()).collect();
        assert_eq!(names, ["REBALANCING", "RUNNING", "PENDING_SHUTDOWN", "NOT_RUNNING"]);
    }
}
