//! Runs the permanent tasks of a broker, and reports a panic so that the node exits.
//!
//! The task is not restarted, because it may have left shared state half updated. Other replicas take over instead.

use std::panic::AssertUnwindSafe;

use futures_util::FutureExt;
use ottla_env::task::{self, JoinError, JoinHandle};
use tokio::sync::watch;

/// Watches tasks without which the broker cannot work.
#[derive(Debug, Default)]
pub(crate) struct Supervisor {
    failure: watch::Sender<Option<JoinError>>,
}

impl Supervisor {
    /// Starts a task. It may return or be aborted; only a panic is a failure.
    pub(crate) fn spawn(&self, name: &'static str, work: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
        let failure = self.failure.clone();
        let supervised = AssertUnwindSafe(work).catch_unwind().map(move |outcome| {
            if let Err(panic) = outcome {
                failure.send_replace(Some(JoinError::Panicked(name, task::panic_message(&*panic))));
                std::panic::resume_unwind(panic);
            }
        });
        task::spawn(name, supervised)
    }

    /// Waits until a task has panicked. Returns its name and the message.
    pub(crate) async fn failed(&self) -> String {
        // The channel is open as long as `self` exists.
        let _ = self.failure.subscribe().wait_for(Option::is_some).await;
        self.failure.borrow().as_ref().map(ToString::to_string).unwrap_or_default()
    }
}
