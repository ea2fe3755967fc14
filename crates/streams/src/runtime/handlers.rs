//! [`Handlers`]: the functions with which an application decides about errors, and hears of changes.

use std::pin::Pin;
use std::sync::Arc;

use ottla_client::Error;

use super::changelogs::{RestoreListener, RestoreProgress};
use super::collector::{ProductionExceptionHandler, ProductionExceptionResponse};
use super::error::RuntimeError;
use super::state::{State, StateListener};
use crate::{
    BoxError, DeserializationExceptionHandler, ErrorContext, HandlerResponse, InputRecord, OutputRecord,
    ProcessingExceptionHandler,
};

/// What follows when a thread has ended with an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UncaughtExceptionResponse {
    /// Another thread takes its place.
    ReplaceThread,
    /// This instance stops, and other instances get its tasks.
    ShutdownClient,
    /// All instances stop.
    ShutdownApplication,
}

/// Decides what follows when a thread has ended with an error.
pub type UncaughtExceptionHandler = Arc<dyn Fn(&RuntimeError) -> UncaughtExceptionResponse + Send + Sync>;

pub(crate) type AfterJoin = Arc<dyn Fn() -> Pin<Box<dyn Future<Output = Result<bool, String>> + Send>> + Send + Sync>;

pub(crate) type BeforeRestart = Arc<dyn Fn() -> Pin<Box<dyn Future<Output = ()> + Send>> + Send + Sync>;

/// The functions with which an application decides about errors, and hears of changes. Without a handler an error
/// stops the instance.
///
/// ```
/// use ottla_streams::runtime::{Handlers, UncaughtExceptionResponse};
///
/// let handlers = Handlers::default()
///     .on_uncaught_exception(|_| UncaughtExceptionResponse::ReplaceThread)
///     .on_state_change(|now, before| println!("{before} -> {now}"));
/// ```
#[derive(Clone, Default)]
pub struct Handlers {
    pub(crate) uncaught: Option<UncaughtExceptionHandler>,
    pub(crate) before_restart: Option<BeforeRestart>,
    pub(crate) after_join: Option<AfterJoin>,
    pub(crate) production: Option<ProductionExceptionHandler>,
    pub(crate) deserialization: Option<DeserializationExceptionHandler>,
    pub(crate) processing: Option<ProcessingExceptionHandler>,
    pub(crate) state: Option<StateListener>,
    pub(crate) restore: Option<RestoreListener>,
}

impl std::fmt::Debug for Handlers {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Handlers").finish_non_exhaustive()
    }
}

impl Handlers {
    /// Decides what follows when a thread has ended with an error.
    #[must_use]
    pub fn on_uncaught_exception(
        self,
        handler: impl Fn(&RuntimeError) -> UncaughtExceptionResponse + Send + Sync + 'static,
    ) -> Self {
        Self { uncaught: Some(Arc::new(handler)), ..self }
    }

    /// Decides what follows when a record cannot be written (`production.exception.handler`).
    #[must_use]
    pub fn on_production_exception(
        self,
        handler: impl Fn(&OutputRecord, &Error) -> ProductionExceptionResponse + Send + Sync + 'static,
    ) -> Self {
        Self { production: Some(Arc::new(handler)), ..self }
    }

    /// Decides what follows when no serde can read a record. Goes before `deserialization.exception.handler`.
    #[must_use]
    pub fn on_deserialization_exception(
        self,
        handler: impl Fn(&InputRecord, &BoxError) -> HandlerResponse + Send + Sync + 'static,
    ) -> Self {
        Self { deserialization: Some(Arc::new(handler)), ..self }
    }

    /// Decides what follows when a processor fails on a record. Goes before `processing.exception.handler`.
    #[must_use]
    pub fn on_processing_exception(
        self,
        handler: impl Fn(&ErrorContext<'_>, &BoxError) -> HandlerResponse + Send + Sync + 'static,
    ) -> Self {
        Self { processing: Some(Arc::new(handler)), ..self }
    }

    /// Hears of each change of state: the new one, and the one before.
    #[must_use]
    pub fn on_state_change(self, listener: impl Fn(State, State) + Send + Sync + 'static) -> Self {
        Self { state: Some(Arc::new(listener)), ..self }
    }

    /// Hears how far restorations of stores are.
    #[must_use]
    pub fn on_restore(self, listener: impl Fn(&RestoreProgress) + Send + Sync + 'static) -> Self {
        Self { restore: Some(Arc::new(listener)), ..self }
    }

    /// Runs a check whenever a thread has joined the group, before it starts tasks. It is repeated until it returns
    /// true, and an error ends the thread.
    #[doc(hidden)]
    #[must_use]
    pub fn after_join<F: Future<Output = Result<bool, String>> + Send + 'static>(
        self,
        check: impl Fn() -> F + Send + Sync + 'static,
    ) -> Self {
        Self { after_join: Some(Arc::new(move || Box::pin(check()))), ..self }
    }

    /// Delays the replacement of a failed thread until a future has completed.
    #[doc(hidden)]
    #[must_use]
    pub fn before_restart<F: Future<Output = ()> + Send + 'static>(
        self,
        wait: impl Fn() -> F + Send + Sync + 'static,
    ) -> Self {
        Self { before_restart: Some(Arc::new(move || Box::pin(wait()))), ..self }
    }
}
