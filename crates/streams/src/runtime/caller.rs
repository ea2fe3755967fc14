//! [`Caller`]: tells a serde whether it may wait for a service.

use std::sync::Arc;

use super::application::Application;

tokio::task_local! {
    static CURRENT: (Arc<Application>, Caller);
}

/// The code that is calling a serde.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Caller {
    /// A stream thread. It queues a source record again after a transient [`SerdeFailure`](crate::serde::SerdeFailure).
    Tasks,
    /// The task of the global stores, which fails on any error.
    GlobalTask,
    /// One of these, in an application that is stopping.
    Stopping,
    /// Code outside a running application, such as the test driver.
    Other,
}

impl Caller {
    /// The caller on this thread.
    #[must_use]
    pub fn current() -> Self {
        let current =
            CURRENT.try_with(|(application, caller)| if application.orders().stops { Self::Stopping } else { *caller });
        current.unwrap_or(Self::Other)
    }

    pub(super) fn scope<F: Future>(self, application: Arc<Application>, work: F) -> impl Future<Output = F::Output> {
        CURRENT.scope((application, self), Box::pin(work))
    }
}
