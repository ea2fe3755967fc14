//! Limits of a simulated process: few file descriptors, so that every run of a small cluster meets the limit.

use super::context::Context;

pub(crate) fn descriptor_limit() -> u64 {
    Context::current().world.state.lock().descriptor_limit
}

/// A simulated process uses nothing of its own.
pub(crate) fn usage() -> Option<crate::process::Usage> {
    None
}

/// No effect: a run uses the process of its test.
pub(crate) fn refuse_huge_pages() {}

/// A simulated process has one thread.
pub(crate) fn check_threads(_: usize) -> std::io::Result<()> {
    Ok(())
}

/// The number of power cuts before.
pub(crate) fn boot_id() -> Option<String> {
    Some(Context::current().with_host(|host, _| host.disk.power_cuts().to_string()))
}
