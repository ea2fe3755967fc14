//! Tasks and threads of tokio and the operating system, or of the simulated executor.

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use super::{is_simulated, on_value, real, sim};
use crate::share::Share;
use crate::task::JoinError;

#[derive(Debug)]
pub(crate) enum JoinHandle<T> {
    Real(real::task::JoinHandle<T>),
    Simulated(sim::task::JoinHandle<T>),
}

impl<T> JoinHandle<T> {
    pub(crate) fn abort(&self) {
        match self {
            Self::Real(handle) => handle.abort(),
            Self::Simulated(handle) => handle.abort(),
        }
    }

    pub(crate) fn is_finished(&self) -> bool {
        match self {
            Self::Real(handle) => handle.is_finished(),
            Self::Simulated(handle) => handle.is_finished(),
        }
    }
}

impl<T> Future for JoinHandle<T> {
    type Output = Result<T, JoinError>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        match self.get_mut() {
            Self::Real(handle) => Pin::new(handle).poll(cx),
            Self::Simulated(handle) => Pin::new(handle).poll(cx),
        }
    }
}

pub(crate) fn spawn<F>(name: &'static str, future: F) -> JoinHandle<F::Output>
where
    F: Future + Send + 'static,
    F::Output: Send + 'static,
{
    if is_simulated() {
        JoinHandle::Simulated(sim::task::spawn(name, future))
    } else {
        JoinHandle::Real(real::task::spawn(name, future))
    }
}

pub(crate) async fn blocking<T: Send + 'static>(name: &'static str, work: impl FnOnce() -> T + Send + 'static) -> T {
    if is_simulated() { sim::task::blocking(name, work).await } else { real::task::blocking(name, work).await }
}

pub(crate) async fn blocking_at<T: Send + 'static>(
    places: std::sync::Arc<tokio::sync::Semaphore>,
    name: &'static str,
    work: impl FnOnce() -> T + Send + 'static,
) -> T {
    if is_simulated() {
        sim::task::blocking(name, work).await
    } else {
        real::task::blocking_at(places, name, work).await
    }
}

pub(crate) async fn blocking_first<T: Send + 'static>(
    name: &'static str,
    work: impl FnOnce() -> T + Send + 'static,
) -> T {
    if is_simulated() {
        sim::task::blocking_first(name, work).await
    } else {
        real::task::blocking_first(name, work).await
    }
}

pub(crate) fn blocking_here<T>(work: impl FnOnce() -> T) -> T {
    if is_simulated() { sim::task::blocking_here(work) } else { real::task::blocking_here(work) }
}

pub(crate) fn wait<F: Future>(future: F) -> F::Output {
    if is_simulated() { sim::task::wait(future) } else { real::task::wait(future) }
}

#[derive(Debug)]
pub(crate) enum Thread {
    Real(real::task::Thread),
    Simulated(sim::task::Thread),
}

impl Thread {
    pub(crate) fn join(self) -> Result<(), JoinError> {
        match self {
            Self::Real(thread) => thread.join(),
            Self::Simulated(thread) => thread.join(),
        }
    }
}

pub(crate) fn thread(name: &'static str, body: impl FnOnce() + Send + 'static) -> io::Result<Thread> {
    if is_simulated() {
        sim::task::thread(name, body).map(Thread::Simulated)
    } else {
        real::task::thread(name, body).map(Thread::Real)
    }
}

pub(crate) async fn yield_now() {
    if is_simulated() { sim::task::yield_now().await } else { real::task::yield_now().await }
}

pub(crate) async fn terminate() {
    if is_simulated() { sim::task::terminate().await } else { real::task::terminate().await }
}

#[derive(Clone, Debug)]
pub enum StopSignal {
    Real(real::task::StopSignal),
    Simulated(sim::task::StopSignal),
}

impl Default for StopSignal {
    fn default() -> Self {
        Self::new()
    }
}

impl StopSignal {
    #[must_use]
    pub fn new() -> Self {
        if is_simulated() {
            Self::Simulated(sim::task::StopSignal::new())
        } else {
            Self::Real(real::task::StopSignal::new())
        }
    }
}

on_value! { StopSignal:
    fn stop(&self);
    #[must_use]
    fn is_stopped(&self) -> bool;
    #[must_use]
    fn wait_timeout(&self, duration: Duration) -> bool;
}

#[derive(Clone, Debug)]
pub enum Workers {
    Real(real::task::Workers),
    Simulated(sim::task::Workers),
}

impl Workers {
    #[must_use]
    pub fn current() -> Self {
        if is_simulated() {
            Self::Simulated(sim::task::Workers::current())
        } else {
            Self::Real(real::task::Workers::current())
        }
    }

    #[doc(hidden)]
    pub fn enter<T>(&self, act: impl FnOnce() -> T) -> T {
        match self {
            Self::Real(workers) => workers.enter(act),
            Self::Simulated(_) => act(),
        }
    }
}

on_value! { Workers:
    #[must_use]
    fn busy(&self) -> (usize, Duration);
}

#[derive(Debug)]
pub enum Runtime {
    Real(real::task::Runtime),
    Simulated(sim::task::Runtime),
}

impl Runtime {
    pub fn new(worker_threads: usize) -> io::Result<Self> {
        if is_simulated() {
            sim::task::Runtime::new(worker_threads).map(Self::Simulated)
        } else {
            real::task::Runtime::new(worker_threads).map(Self::Real)
        }
    }

    #[doc(hidden)]
    pub fn with_watchdog(worker_threads: usize, max_blocked: usize) -> io::Result<Self> {
        if is_simulated() {
            Self::new(worker_threads)
        } else {
            real::task::Runtime::with_watchdog(worker_threads, max_blocked).map(Self::Real)
        }
    }

    pub fn with_share(worker_threads: usize, share: Share) -> io::Result<Self> {
        if is_simulated() {
            sim::task::Runtime::with_share(worker_threads, share).map(Self::Simulated)
        } else {
            real::task::Runtime::with_share(worker_threads, share).map(Self::Real)
        }
    }

    pub fn block_on<F: Future>(&self, future: F) -> F::Output {
        match self {
            Self::Real(runtime) => runtime.block_on(future),
            Self::Simulated(runtime) => runtime.block_on(future),
        }
    }

    #[doc(hidden)]
    #[must_use]
    pub fn workers(&self) -> Workers {
        match self {
            Self::Real(runtime) => Workers::Real(runtime.workers()),
            Self::Simulated(_) => Workers::Simulated(sim::task::Workers::current()),
        }
    }

    pub fn shut_down(self, patience: Duration) {
        match self {
            Self::Real(runtime) => runtime.shut_down(patience),
            Self::Simulated(runtime) => runtime.shut_down(patience),
        }
    }
}
