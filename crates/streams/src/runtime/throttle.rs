//! [`Throttle`]: lets the owner of an application decide how much it may write.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;

/// Lets the owner of an application decide how much it may write. The tasks wait when they have used up a [`Grant`].
/// They can exceed it by one slice of work, and by what their caches hold.
#[doc(hidden)]
#[derive(Debug)]
pub struct Throttle {
    state: Mutex<State>,
    owner: Arc<Notify>,
}

/// What an application may do until its next grant.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Grant {
    /// The bytes that it may write.
    pub bytes: u64,
    /// The most unread bytes in all its repartition topics.
    pub backlog_bytes: u64,
    /// Whether space is scarce, so that processed records should be deleted without delay.
    pub is_tight: bool,
}

impl Grant {
    /// What an application may do before its owner knows the free space.
    pub const FIRST: Self = Self { bytes: 1 << 20, ..Self::UNLIMITED };
    /// No restriction.
    pub const UNLIMITED: Self = Self { bytes: u64::MAX, backlog_bytes: u64::MAX, is_tight: false };
}

#[derive(Debug)]
struct State {
    written: u64,
    /// The value of `written` from which the grant counts.
    since: u64,
    grant: Grant,
}

impl State {
    fn wants_grant(&self) -> bool {
        self.written - self.since >= self.grant.bytes / 2
    }
}

impl Throttle {
    /// A throttle with [`Grant::FIRST`]. It notifies `owner` when half of a grant is used.
    #[must_use]
    pub fn new(owner: Arc<Notify>) -> Self {
        Self { state: Mutex::new(State { written: 0, since: 0, grant: Grant::FIRST }), owner }
    }

    /// The bytes that the application has written since its start.
    #[must_use]
    pub fn written(&self) -> u64 {
        self.state.lock().written
    }

    /// Whether half of the grant is used.
    #[must_use]
    pub fn wants_grant(&self) -> bool {
        self.state.lock().wants_grant()
    }

    /// Replaces the grant. It includes the bytes since [`Self::written`] returned `since`.
    pub fn grant(&self, since: u64, grant: Grant) {
        let mut state = self.state.lock();
        (state.since, state.grant) = (since.min(state.written), grant);
        if grant.bytes > 0 && state.wants_grant() {
            self.owner.notify_one();
        }
    }

    /// The grant, with the bytes that are left of it.
    pub(super) fn rest(&self) -> Grant {
        let state = self.state.lock();
        Grant { bytes: state.grant.bytes.saturating_sub(state.written - state.since), ..state.grant }
    }

    pub(super) fn count(&self, bytes: u64) {
        let mut state = self.state.lock();
        let has_asked = state.wants_grant();
        state.written += bytes;
        if !has_asked && state.wants_grant() {
            self.owner.notify_one();
        }
    }
}
