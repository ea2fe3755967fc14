//! Lets a scenario see each call that a host makes to its disk or to another store, and fail it with any error.

use std::fmt;
use std::path::Path;

pub use rustix::io::Errno;

/// A call that is about to be made.
#[derive(Debug, Clone, Copy)]
pub struct Call<'a> {
    /// The name of the task, thread or blocking work.
    pub task: &'static str,
    /// Such as `open`, `read` or `sync`.
    pub operation: &'a str,
    pub path: &'a Path,
    /// The virtual time.
    pub at_ms: u64,
}

/// Returns the error of a call that must fail. It runs under the lock of the simulation, so it cannot use this crate.
pub(super) struct Interceptor(pub(super) Box<dyn FnMut(Call<'_>) -> Option<Errno> + Send>);

impl fmt::Debug for Interceptor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Interceptor")
    }
}
