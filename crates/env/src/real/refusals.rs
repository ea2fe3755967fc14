//! What the system refuses for a moment: file descriptors above the limit, threads, memory of the kernel.
//!
//! Most callers get the error, and try again later ([`is_refusal`]). [`patiently`] is for calls between two states of
//! the disk or of a component, after which a caller could not go on.

use std::io;
use std::time::Duration;

use parking_lot::Mutex;

use super::watchdog::watched;
use crate::fs::{is_refusal, is_want_of_descriptors};

/// File descriptors that are kept for calls which need one for a moment.
const SPARES: usize = 4;
/// File descriptors that are kept for the metadata log.
const RESERVED: usize = 8;

const ATTEMPTS: u32 = 100;
/// With [`ATTEMPTS`], a call waits for a second.
const PAUSE: Duration = Duration::from_millis(10);

static SPARE: Mutex<Vec<std::fs::File>> = Mutex::new(Vec::new());

static RESERVE: Mutex<Vec<std::fs::File>> = Mutex::new(Vec::new());

/// Repeats a call while the system refuses it. A descriptor that the call opens must be closed soon: it may be a spare
/// one.
pub(super) fn patiently<T>(mut call: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    crate::time::retry_blocking(
        ATTEMPTS,
        || watched(&mut call),
        |error| {
            let frees_spare = || is_want_of_descriptors(error) && SPARE.lock().pop().is_some();
            is_refusal(error).then(|| if frees_spare() { Duration::ZERO } else { PAUSE })
        },
    )
}

/// As [`patiently`], for a call that needs a file descriptor. It first takes back the spare ones that earlier calls
/// have used.
pub(super) fn with_spare_descriptors<T>(call: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    refill(&SPARE, SPARES);
    patiently(call)
}

fn refill(descriptors: &Mutex<Vec<std::fs::File>>, count: usize) {
    let mut descriptors = descriptors.lock();
    while descriptors.len() < count
        && let Ok(file) = std::fs::File::open("/dev/null")
    {
        descriptors.push(file);
    }
}

/// Runs an operation on the metadata log. While it fails for lack of file descriptors, it is repeated with reserved
/// ones, which connections cannot use up.
///
/// # Errors
/// The last error of `call`.
#[doc(hidden)]
pub fn with_reserved_descriptors<T, E>(
    mut call: impl FnMut() -> Result<T, E>,
    lacks_descriptors: impl Fn(&E) -> bool,
) -> Result<T, E> {
    // The descriptors of the real process must not influence a simulation.
    #[cfg(debug_assertions)]
    if crate::sim::is_running() {
        return call();
    }
    let mut outcome = call();
    while outcome.as_ref().is_err_and(&lacks_descriptors) && RESERVE.lock().pop().is_some() {
        outcome = call();
    }
    refill(&RESERVE, RESERVED);
    outcome
}

#[cfg(test)]
mod tests {
    use rustix::io::Errno;

    use super::*;

    #[test]
    fn a_refused_call_is_repeated_and_a_failed_one_is_not() {
        let calls = |errno: Errno, refusals: u32| {
            let mut count = 0;
            let outcome = with_spare_descriptors(|| {
                count += 1;
                if count > refusals { Ok(count) } else { Err(io::Error::from(errno)) }
            });
            (outcome.is_ok(), count)
        };
        for errno in [Errno::MFILE, Errno::NFILE, Errno::NOMEM, Errno::AGAIN] {
            assert_eq!(calls(errno, 6), (true, 7), "{errno}");
        }
        assert_eq!(calls(Errno::IO, 1), (false, 1));
        assert_eq!(calls(Errno::NOSPC, 1), (false, 1));
    }
}
