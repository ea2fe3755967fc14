//! A hung device. The simulation has one thread, so a file operation cannot block. It takes effect instead, and its
//! caller waits afterward. The locks that a blocked thread would hold are therefore not modeled.

use std::time::Duration;

use super::context::Context;

/// Runs `work`. If it writes to a hung device, also returns the time until the device recovers.
pub(super) fn detect<T>(work: impl FnOnce() -> T) -> (T, Option<Duration>) {
    let context = Context::current();
    let before = context.with_host(|host, _| host.disk.faults.hung_effects);
    let result = work();
    let state = context.world.state.lock();
    let faults = &state.hosts[context.host].disk.faults;
    let hung = faults.hung.as_ref().filter(|_| faults.hung_effects > before);
    (result, hung.and_then(|(_, until_ns)| until_ns.checked_sub(state.now_ns)).map(Duration::from_nanos))
}

/// Suspends the current task after this poll.
pub(super) fn suspend_task(duration: Duration) {
    let world = Context::current().world;
    let state = &mut *world.state.lock();
    state.task_resumes_ns = state.now_ns + duration.as_nanos() as u64;
}

/// As [`crate::task::holding`].
pub(crate) fn holding<T>(guard: impl Send + 'static, work: impl FnOnce() -> T) -> T {
    let (result, hang) = detect(work);
    if let Some(duration) = hang {
        suspend_task(duration);
        super::task::spawn("hung file operation", async move {
            let _guard = guard;
            super::time::sleep(duration).await;
        });
    }
    result
}
