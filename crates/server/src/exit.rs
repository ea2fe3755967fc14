//! Exit codes of the process, and the error message that goes with them.

use std::ffi::c_int;
use std::process::ExitCode;
use std::sync::atomic::{AtomicU8, Ordering};

use crate::cli::advice;
use crate::output;

/// Success.
pub(crate) const DONE: u8 = 0;
/// The operation failed, or a part of it.
pub(crate) const FAILURE: u8 = 1;
/// The command line is wrong; clap ends with this number too.
pub(crate) const USAGE: u8 = 2;
/// The server stopped because it could not go on.
pub(crate) const FAILED: u8 = 3;
/// A signal ended the process before its work was finished.
pub(crate) const CUT_SHORT: u8 = 4;
/// No broker could be reached.
pub(crate) const UNREACHABLE: u8 = 5;
/// `log verify` found damaged records, or a backup is damaged.
pub(crate) const DAMAGE: u8 = 6;
/// `log verify` found damage without loss of records.
pub(crate) const REPAIRABLE: u8 = 7;
/// `doctor` found something serious, or `migrate check` or `cluster can-stop` something that blocks.
pub(crate) const SERIOUS: u8 = 8;
/// `apply --check` found differences.
pub(crate) const DRIFT: u8 = 9;

/// The list of exit codes in the man page and in the manual.
pub(crate) const HELP: &str = "Exit status:
  0  success
  1  the operation failed, fully or in part
  2  invalid command line
  3  the server \
stopped because of a fatal error
  4  interrupted by a signal before completion
  5  no broker could be \
reached
  6  `log verify` found corrupt records, or a backup is damaged
  7  `log verify` found problems, but no corrupt records
  8  \
`doctor` or `migrate check` found a serious problem, or a node may not stop
  9  `apply --check` found differences";

/// Prints the error with a hint, and returns its exit code.
pub(crate) fn code_of(outcome: anyhow::Result<ExitCode>) -> ExitCode {
    let error = match outcome.and_then(|code| crate::printing::check().map(|()| code)) {
        Ok(code) => return code,
        Err(e) => e,
    };
    if output::is_closed(&error) {
        return ExitCode::SUCCESS;
    }
    output::error(&error, advice::for_error(&error).as_deref());
    if error.is::<ottla_backup::Damage>() {
        return ExitCode::from(DAMAGE);
    }
    let unreachable = error
        .chain()
        .any(|e| matches!(e.downcast_ref::<ottla_client::Error>(), Some(ottla_client::Error::Bootstrap { .. })));
    ExitCode::from(if unreachable { UNREACHABLE } else { FAILURE })
}

/// Makes the process skip the destructors of C libraries when `main` returns `code`. A background thread may still be
/// logging in with Kerberos, whose library aborts if it is used after its destructor.
///
/// Calling `_exit` directly would skip the standard library's last flush of standard output.
#[allow(unsafe_code, reason = "declares two functions of the C library")]
pub(crate) fn without_destructors(code: ExitCode) -> ExitCode {
    static STATUS: AtomicU8 = AtomicU8::new(0);
    unsafe extern "C" {
        safe fn atexit(handler: extern "C" fn()) -> c_int;
        safe fn _exit(status: c_int) -> !;
    }
    extern "C" fn exit_now() {
        _exit(STATUS.load(Ordering::Relaxed).into())
    }
    STATUS.store((0..=u8::MAX).find(|status| ExitCode::from(*status) == code).unwrap_or(FAILURE), Ordering::Relaxed);
    // The last handler runs first.
    atexit(exit_now);
    code
}
