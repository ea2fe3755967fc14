//! Locks that may be held during a file operation.
//!
//! A slow disk must not block all workers behind one lock. A worker that does not get such a lock quickly hands its
//! other tasks to another thread. In all other respects these are the locks of `parking_lot`.

use std::time::Duration;

use parking_lot::{MutexGuard, RwLockReadGuard, RwLockWriteGuard};

use crate::task;

/// Longer than a usual append, so that ordinary contention causes no handoff.
const HANDOFF_AFTER: Duration = Duration::from_micros(500);

#[cold]
fn contended<G>(try_for: impl FnOnce(Duration) -> Option<G>, lock: impl Fn() -> G) -> G {
    let mut guard = try_for(HANDOFF_AFTER);
    if guard.is_none() {
        hand_off(&mut || guard = Some(lock()));
    }
    guard.expect("the lock was acquired")
}

/// Not generic, so that it is compiled only once.
fn hand_off(wait: &mut dyn FnMut()) {
    task::blocking_here(wait);
}

/// A mutual exclusion lock.
#[derive(Debug, Default)]
pub struct Mutex<T>(parking_lot::Mutex<T>);

impl<T> Mutex<T> {
    /// Creates the lock.
    pub const fn new(value: T) -> Self {
        Self(parking_lot::Mutex::new(value))
    }

    /// Waits for the lock.
    #[inline]
    pub fn lock(&self) -> MutexGuard<'_, T> {
        self.0.try_lock().unwrap_or_else(|| contended(|time| self.0.try_lock_for(time), || self.0.lock()))
    }

    /// Acquires the lock if it is free.
    #[inline]
    pub fn try_lock(&self) -> Option<MutexGuard<'_, T>> {
        self.0.try_lock()
    }
}

/// A reader-writer lock.
#[derive(Debug, Default)]
pub struct RwLock<T>(parking_lot::RwLock<T>);

impl<T> RwLock<T> {
    /// Creates the lock.
    pub const fn new(value: T) -> Self {
        Self(parking_lot::RwLock::new(value))
    }

    /// Waits for shared access.
    #[inline]
    pub fn read(&self) -> RwLockReadGuard<'_, T> {
        self.0.try_read().unwrap_or_else(|| contended(|time| self.0.try_read_for(time), || self.0.read()))
    }

    /// Waits for exclusive access.
    #[inline]
    pub fn write(&self) -> RwLockWriteGuard<'_, T> {
        self.0.try_write().unwrap_or_else(|| contended(|time| self.0.try_write_for(time), || self.0.write()))
    }
}
