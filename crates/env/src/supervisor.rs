//! Runs the tasks and threads without which a node cannot work, and reports a panic so that the process exits.
//!
//! Nothing is restarted, because a panic may have left shared state half updated. Other replicas take over instead.

use std::future::poll_fn;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use tokio::sync::SetOnce;

use crate::task::{self, JoinError, JoinHandle, Thread};

static FAILURE: SetOnce<JoinError> = SetOnce::const_new();

/// Starts a task. It may return or be aborted; only a panic is a failure.
pub fn spawn(name: &'static str, work: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
    spawn_boxed(name, Box::pin(work))
}

fn spawn_boxed(name: &'static str, mut work: std::pin::Pin<Box<dyn Future<Output = ()> + Send>>) -> JoinHandle<()> {
    task::spawn(name, poll_fn(move |cx| supervised(name, || work.as_mut().poll(cx))))
}

/// Starts a thread.
///
/// # Errors
/// As [`task::thread`].
pub fn thread(name: &'static str, body: impl FnOnce() + Send + 'static) -> io::Result<Thread> {
    task::thread(name, move || supervised(name, body))
}

/// Waits until a supervised task or thread of this process has panicked.
pub async fn failed() -> &'static JoinError {
    FAILURE.wait().await
}

fn supervised<T>(name: &'static str, work: impl FnOnce() -> T) -> T {
    let outcome = catch_unwind(AssertUnwindSafe(|| {
        #[cfg(debug_assertions)]
        inject_panic(name);
        work()
    }));
    outcome.unwrap_or_else(|panic| {
        // Only the first failure is kept.
        let _ = FAILURE.set(JoinError::Panicked(name, task::panic_message(&*panic)));
        resume_unwind(panic)
    })
}

/// Lets tests of a debug binary select a task that panics.
#[cfg(debug_assertions)]
fn inject_panic(name: &str) {
    static SELECTED: std::sync::LazyLock<Option<String>> =
        std::sync::LazyLock::new(|| std::env::var("INJECT_PANIC_IN_TASK").ok());
    assert!(SELECTED.as_deref() != Some(name), "injected");
}
