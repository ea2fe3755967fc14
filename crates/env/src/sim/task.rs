//! Tasks, threads and blocking work on the simulated executor.

use std::future::Future;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context as TaskContext, Poll, Waker};
use std::time::Duration;

use parking_lot::Mutex;

use super::context::Context;
use super::executor::{self, block_on};
use super::thread::ThreadTask;
use super::world::World;
use crate::share::Share;
use crate::task::{JoinError, panic_message};

/// Stores the result of a task.
struct Outcome<T> {
    result: Option<Result<T, JoinError>>,
    finished: bool,
    waiting: Option<Waker>,
}

type Shared<T> = Arc<Mutex<Outcome<T>>>;

#[derive(Debug)]
pub(crate) struct JoinHandle<T> {
    world: Arc<World>,
    task: u64,
    name: &'static str,
    outcome: Shared<T>,
}

impl<T> std::fmt::Debug for Outcome<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Outcome").field("finished", &self.finished).finish_non_exhaustive()
    }
}

impl<T> JoinHandle<T> {
    pub(crate) fn abort(&self) {
        if !self.is_finished() {
            executor::abort(&self.world, self.task);
        }
    }

    pub(crate) fn is_finished(&self) -> bool {
        self.outcome.lock().finished
    }
}

impl<T> Future for JoinHandle<T> {
    type Output = Result<T, JoinError>;

    fn poll(self: Pin<&mut Self>, cx: &mut TaskContext<'_>) -> Poll<Self::Output> {
        let mut outcome = self.outcome.lock();
        if outcome.finished {
            return Poll::Ready(outcome.result.take().unwrap_or(Err(JoinError::Aborted(self.name))));
        }
        outcome.waiting = Some(cx.waker().clone());
        Poll::Pending
    }
}

/// The future of a task with the storage for its result. Dropping it early stores an abort.
struct Running<F: Future> {
    name: &'static str,
    world: Arc<World>,
    future: Option<Pin<Box<F>>>,
    outcome: Shared<F::Output>,
}

impl<F: Future> Running<F> {
    fn finish(&mut self, result: Result<F::Output, JoinError>) {
        // Drop the future before the waiting tasks learn of the end.
        self.future = None;
        if let Err(JoinError::Panicked(name, message)) = &result
            && Arc::strong_count(&self.outcome) == 1
        {
            self.world.state.lock().lost_panics.push(format!("{name}: {message}"));
        }
        let waiting = {
            let mut outcome = self.outcome.lock();
            outcome.result = Some(result);
            outcome.finished = true;
            outcome.waiting.take()
        };
        if let Some(waiting) = waiting {
            waiting.wake();
        }
    }
}

impl<F: Future> Future for Running<F> {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut TaskContext<'_>) -> Poll<()> {
        let Some(future) = self.future.as_mut() else { return Poll::Ready(()) };
        let result = match catch_unwind(AssertUnwindSafe(|| future.as_mut().poll(cx))) {
            Ok(Poll::Pending) => return Poll::Pending,
            Ok(Poll::Ready(output)) => Ok(output),
            Err(payload) => Err(JoinError::Panicked(self.name, panic_message(&*payload))),
        };
        self.finish(result);
        Poll::Ready(())
    }
}

// The future is boxed, so moving `Running` does not move it.
impl<F: Future> Unpin for Running<F> {}

impl<F: Future> Drop for Running<F> {
    fn drop(&mut self) {
        if self.future.is_some() {
            self.finish(Err(JoinError::Aborted(self.name)));
        }
    }
}

pub(super) fn spawn_on<F>(world: &Arc<World>, host: usize, name: &'static str, future: F) -> JoinHandle<F::Output>
where
    F: Future + Send + 'static,
    F::Output: Send + 'static,
{
    let outcome = Arc::new(Mutex::new(Outcome { result: None, finished: false, waiting: None }));
    let running =
        Running { name, world: Arc::clone(world), future: Some(Box::pin(future)), outcome: Arc::clone(&outcome) };
    let task = executor::add(world, name, host, Box::pin(running));
    JoinHandle { world: Arc::clone(world), task, name, outcome }
}

pub(crate) fn spawn<F>(name: &'static str, future: F) -> JoinHandle<F::Output>
where
    F: Future + Send + 'static,
    F::Output: Send + 'static,
{
    let context = Context::current();
    spawn_on(&context.world, context.host, name, future)
}

/// Duration of a switch to the blocking pool and back.
const BLOCKING_HOP: Duration = Duration::from_micros(20);

/// Runs the work as a task of its own, so that other tasks can run in between, and so that it completes even if the
/// caller is dropped.
pub(crate) async fn blocking<T: Send + 'static>(name: &'static str, work: impl FnOnce() -> T + Send + 'static) -> T {
    let outcome = spawn(name, async move {
        let disk_delay = Context::current().with_host(|host, rng| match host.disk_delay.as_micros() {
            0 => Duration::ZERO,
            longest => Duration::from_micros(rng.below(longest as u64)),
        });
        let frozen_until_ns = Context::current().with_host(|host, _| host.frozen_until_ns);
        let frozen = Duration::from_nanos(frozen_until_ns.saturating_sub(Context::current().world.state.lock().now_ns));
        super::time::sleep(BLOCKING_HOP + disk_delay + frozen).await;
        let (result, hang) = detect_hang(|| catch_unwind(AssertUnwindSafe(work)));
        if let Some(duration) = hang {
            super::time::sleep(duration).await;
        }
        result
    });
    match outcome.await {
        Ok(Ok(value)) => value,
        Ok(Err(payload)) => std::panic::resume_unwind(payload),
        Err(error) => panic!("{name} found its host gone: {error}"),
    }
}

/// Runs `work`. If it writes to a hung device, also returns the time until the device recovers.
///
/// The simulation has one thread, so a file operation cannot block. It takes effect instead, and its caller waits
/// afterward. The locks that a blocked thread would hold are therefore not modeled.
pub(super) fn detect_hang<T>(work: impl FnOnce() -> T) -> (T, Option<Duration>) {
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
    let (result, hang) = detect_hang(work);
    if let Some(duration) = hang {
        suspend_task(duration);
        spawn("hung file operation", async move {
            let _guard = guard;
            super::time::sleep(duration).await;
        });
    }
    result
}

/// Simulated work finds a place at once.
pub(crate) async fn blocking_first<T: Send + 'static>(
    name: &'static str,
    work: impl FnOnce() -> T + Send + 'static,
) -> T {
    blocking(name, work).await
}

pub(crate) fn blocking_here<T>(work: impl FnOnce() -> T) -> T {
    work()
}

pub(crate) fn wait<F: Future>(future: F) -> F::Output {
    block_on(future).expect("not called by destructors of a killed thread")
}

#[derive(Debug)]
pub(crate) struct Thread(JoinHandle<()>);

impl Thread {
    pub(crate) fn join(self) -> Result<(), JoinError> {
        let name = self.0.name;
        block_on(self.0).unwrap_or(Err(JoinError::Aborted(name)))
    }
}

pub(crate) fn thread(name: &'static str, body: impl FnOnce() + Send + 'static) -> io::Result<Thread> {
    Ok(Thread(spawn(name, ThreadTask::start(name, body)?)))
}

pub(crate) async fn yield_now() {
    let mut yielded = false;
    std::future::poll_fn(|cx| {
        if std::mem::replace(&mut yielded, true) {
            return Poll::Ready(());
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

/// A stop signal for threads. Clones share the signal.
#[derive(Clone, Debug)]
pub struct StopSignal(Arc<tokio::sync::watch::Sender<bool>>);

impl Default for StopSignal {
    fn default() -> Self {
        Self(Arc::new(tokio::sync::watch::Sender::new(false)))
    }
}

impl StopSignal {
    /// Creates a signal that is not set.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the signal and wakes all waiting threads.
    pub fn stop(&self) {
        self.0.send_replace(true);
    }

    /// Whether the signal is set.
    #[must_use]
    pub fn is_stopped(&self) -> bool {
        *self.0.borrow()
    }

    /// Blocks the thread until the signal is set, at most for `duration`. Returns whether it is set.
    #[must_use]
    pub fn wait_timeout(&self, duration: Duration) -> bool {
        let mut request = self.0.subscribe();
        let made = super::time::timeout(duration, async move { request.wait_for(|made| *made).await.is_ok() });
        // A thread that is being killed must stop, too.
        block_on(made).is_none_or(|made| made.unwrap_or(false))
    }
}

/// Replaces the workers of a runtime.
#[derive(Clone, Debug)]
pub struct Workers(());

impl Workers {
    /// The one simulated worker.
    #[must_use]
    pub fn current() -> Self {
        Self(())
    }

    /// Simulated work takes no time.
    #[must_use]
    pub fn busy(&self) -> (usize, Duration) {
        (1, Duration::ZERO)
    }
}

/// Replaces a runtime: tasks run on the simulated executor.
#[derive(Debug)]
pub struct Runtime(());

impl Runtime {
    /// Ignores `worker_threads`: only one thread runs at a time.
    ///
    /// # Errors
    /// None.
    pub fn new(_worker_threads: usize) -> io::Result<Self> {
        Ok(Self(()))
    }

    /// Ignores the share, too: simulated hosts have no limits of their own.
    ///
    /// # Errors
    /// None.
    pub fn with_share(worker_threads: usize, _share: Share) -> io::Result<Self> {
        Self::new(worker_threads)
    }

    /// Runs all tasks until `future` is done.
    ///
    /// # Panics
    /// On a thread that is being killed.
    pub fn block_on<F: Future>(&self, future: F) -> F::Output {
        block_on(future).expect("not called by destructors of a killed thread")
    }

    /// No effect: tasks end with their host.
    pub fn shut_down(self, _patience: Duration) {}
}

pub(crate) async fn terminate() {
    let signals = Context::current().with_host(|host, _| Arc::clone(&host.terminations));
    signals.notified().await;
}
