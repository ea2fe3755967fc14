//! Starts the threads of an application, and decides what follows when one fails.
//!
//! ```text
//!   global stores are complete ──> threads ──error──> ReplaceThread: a new one
//!                                     │               ShutdownClient, ShutdownApplication: all stop
//!                                     └──close──> NotRunning          └──> Error
//! ```

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::ErrorCode;
use ottla_client::streams_group::{Member, MemberOptions, Topology};
use ottla_env::diagnostic::Diagnostics;
use ottla_env::task::{self, JoinError};
use ottla_env::{random, time};
use parking_lot::Mutex;
use tokio::sync::mpsc;

use super::application::{Application, ThreadReport};
use super::caller::Caller;
use super::cleaner;
use super::error::RuntimeError;
use super::global::GlobalFeeder;
use super::handlers::{UncaughtExceptionHandler, UncaughtExceptionResponse};
use super::state::State;
use super::thread::{MAX_QUERIES, Query, StreamThread};
use super::{backlog, group, partitions, retention, watermark, window_changelogs, work_memory};
use crate::GlobalTask;

/// How long a member waits until the coordinator has heard that all members shall stop.
const SHUTDOWN_REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// An application with the way to its threads.
pub(crate) struct Supervised {
    pub(crate) application: Arc<Application>,
    on_exception: UncaughtExceptionHandler,
    /// The error that ended the last thread that failed.
    pub(crate) error: Mutex<Option<RuntimeError>>,
    /// Takes queries to each thread.
    pub(crate) queries: Mutex<BTreeMap<usize, mpsc::Sender<Query>>>,
    work_memory: work_memory::Limits,
}

impl Supervised {
    pub(crate) fn new(application: Arc<Application>, on_exception: UncaughtExceptionHandler) -> Self {
        let work_memory = work_memory::Limits::of_query();
        Self { application, on_exception, error: Mutex::new(None), queries: Mutex::default(), work_memory }
    }

    /// Notes an error, and stops all threads.
    pub(super) fn fail(&self, error: RuntimeError) {
        tracing::error!(application = self.application.config.application_id, %error, "the application is shutting down");
        *self.error.lock() = Some(error);
        self.application.state.become_state(State::PendingError);
        self.application.stop();
    }
}

/// Spawns a task whose serdes and processors report to the caller's [`Diagnostics`], if it has any.
pub(super) fn spawn_in_scope<T: Send + 'static>(
    name: &'static str,
    future: impl Future<Output = T> + Send + 'static,
) -> task::JoinHandle<T> {
    match Diagnostics::current() {
        Some(diagnostics) => task::spawn(name, diagnostics.scope(Box::pin(future))),
        None => task::spawn(name, future),
    }
}

/// Runs an application until all its threads have ended.
pub(crate) async fn run(supervised: Arc<Supervised>, global: GlobalTask) {
    let application = Arc::clone(&supervised.application);
    match start_global(&application, global).await {
        Ok(feeder) => {
            let follow = feeder.map(|feeder| follow_global(Arc::clone(&supervised), feeder));
            let follow = follow.map(|follow| spawn_in_scope("streams-global", follow));
            let clean = task::spawn("streams-cleaner", cleaner::run(Arc::clone(&application)));
            let keep = task::spawn("streams-retention", retention::run(Arc::clone(&application)));
            let watch = task::spawn("streams-watch", watch_cluster(Arc::clone(&application)));
            let threads = (1..=application.config.num_stream_threads)
                .map(|number| spawn_in_scope("streams-supervisor", supervise(Arc::clone(&supervised), number)));
            for running in threads.collect::<Vec<_>>().into_iter().chain(follow).chain([clean, keep, watch]) {
                if let Err(error) = running.await {
                    supervised.fail(RuntimeError::Panicked(error.to_string()));
                }
            }
        }
        Err(error) => supervised.fail(error),
    }
    supervised.queries.lock().clear();
    application.threads.lock().clear();
    let is_full = matches!(&*supervised.error.lock(), Some(RuntimeError::StateFull(full)) if full.is_of_disk());
    if let Some(disk) = application.disk.as_ref().filter(|_| is_full) {
        // Others need the place.
        task::blocking_here(|| disk.clear());
    }
    // The supervisor drops its hold on the lock of `state.dir` before it reports NOT_RUNNING or ERROR.
    // The next KafkaStreams instance may open `state.dir` as soon as the closed one is dropped.
    let state = Arc::clone(&application.state);
    drop((application, supervised));
    // One of the two is an arrow of the diagram.
    let has_failed = state.become_state(State::Error);
    if !has_failed {
        state.become_state(State::PendingShutdown);
        state.become_state(State::NotRunning);
    }
}

/// Follows the partitions, the backlogs, the watermarks and the changelogs of windows until the application stops.
async fn watch_cluster(application: Arc<Application>) {
    let mut orders = application.orders.subscribe();
    tokio::select! {
        biased;
        _ = orders.wait_for(|orders| orders.stops) => {}
        () = partitions::watch(&application) => {}
        () = backlog::watch(&application), if application.config.throttle.is_some() => {}
        () = watermark::poll::run(&application), if application.has_windows => {}
        () = window_changelogs::run(&application), if application.has_windows => {}
    }
}

/// Restores the global stores; `None` if the topology has none.
async fn start_global(
    application: &Arc<Application>,
    global: GlobalTask,
) -> Result<Option<GlobalFeeder>, RuntimeError> {
    if application.topology.global_topics().is_empty() {
        return Ok(None);
    }
    let mut feeder = GlobalFeeder::new(Arc::clone(application), global)?;
    Caller::GlobalTask.scope(Arc::clone(application), feeder.restore()).await?;
    Ok(Some(feeder))
}

async fn follow_global(supervised: Arc<Supervised>, feeder: GlobalFeeder) {
    if let Err(error) = Caller::GlobalTask.scope(Arc::clone(&supervised.application), feeder.follow()).await {
        supervised.fail(error);
    }
}

/// Runs a thread, and others in its place for as long as the handler wants that.
async fn supervise(supervised: Arc<Supervised>, number: usize) {
    let application = &supervised.application;
    let mut backoff = application.cluster.backoff();
    // Fixed counts are sent only when the declared topology has failed. Once a group has stored them, Apache Kafka and
    // brokers of 0.4.0 refuse the members of earlier versions.
    let mut fixes_partitions = false;
    while !application.orders().stops {
        let member = match Box::pin(join_group(application, number, fixes_partitions)).await {
            Ok(Some(member)) => Arc::new(member),
            Ok(None) => return,
            Err(error) => return supervised.fail(error),
        };
        let (sender, queries) = mpsc::channel(MAX_QUERIES);
        supervised.queries.lock().insert(number, sender);
        let thread = run_thread(Arc::clone(application), number, Arc::clone(&member), queries, fixes_partitions);
        let thread = work_memory::QUERY.scope(supervised.work_memory.clone(), Box::pin(thread));
        let outcome = match spawn_in_scope("stream-thread", thread).await {
            Ok(outcome) => outcome,
            Err(JoinError::Panicked(_, message)) => Err(RuntimeError::Panicked(message)),
            Err(JoinError::Aborted(_)) => return,
        };
        // A thread ends early without an error to join with fixed counts. If the coordinator refuses the declared
        // topology, the group may already have them.
        let is_refused =
            matches!(&outcome, Err(RuntimeError::Client(e)) if e.code() == Some(ErrorCode::InvalidRequest));
        fixes_partitions =
            !fixes_partitions && (outcome.is_ok() || is_refused) && group::can_fix_partitions(application);
        let replaces = match outcome {
            Ok(()) if application.orders().stops => false,
            Ok(()) => {
                application.report(number, ThreadReport::default());
                false
            }
            Err(error) => {
                application.report(number, ThreadReport::default());
                application.failure.lock().record(error.clone(), []);
                decide(&supervised, number, error, &member).await
            }
        };
        if let Err(error) = member.leave().await {
            tracing::warn!(thread = number, %error, "failed to leave the group; the member will be removed after the session timeout");
        }
        if replaces {
            time::sleep(backoff.next(random::next_u64())).await;
        }
        if let Some(wait) = application.before_restart.as_ref().filter(|_| replaces) {
            let mut orders = application.orders.subscribe();
            tokio::select! {
                biased;
                _ = orders.wait_for(|orders| orders.stops) => {}
                () = wait() => {}
            }
        }
    }
}

async fn run_thread(
    application: Arc<Application>,
    number: usize,
    member: Arc<Member>,
    queries: mpsc::Receiver<Query>,
    fixes_partitions: bool,
) -> Result<(), RuntimeError> {
    let thread = StreamThread::connect(Arc::clone(&application), number, member, queries, fixes_partitions).await?;
    Caller::Tasks.scope(application, thread.run()).await
}

/// Joins the group. Returns `None` if the application stops first.
async fn join_group(
    application: &Application,
    thread: usize,
    fixes_partitions: bool,
) -> Result<Option<Member>, RuntimeError> {
    if !fixes_partitions {
        return join(application, thread, Arc::clone(&application.group_topology)).map(Some);
    }
    let mut orders = application.orders.subscribe();
    tokio::select! {
        biased;
        _ = orders.wait_for(|orders| orders.stops) => Ok(None),
        fixed = group::with_fixed_partitions(application) => join(application, thread, Arc::new(fixed)).map(Some),
    }
}

fn join(application: &Application, thread: usize, topology: Arc<Topology>) -> Result<Member, RuntimeError> {
    let config = &application.config;
    let options = MemberOptions {
        group_id: config.application_id.clone(),
        instance_id: config.group_instance_id.as_ref().map(|instance| format!("{instance}-{thread}")),
        process_id: application.process_id.clone(),
        topology,
        endpoint: config.application_server.clone(),
        client_tags: config.client_tags.clone(),
        max_poll_interval: config.max_poll_interval()?,
        offsets: application.dormant_offsets(),
    };
    Ok(Member::join(&application.cluster.with_own_connections(), options))
}

/// Asks the handler what follows. Returns whether another thread takes the place of the one that failed.
async fn decide(supervised: &Supervised, number: usize, error: RuntimeError, member: &Member) -> bool {
    let application = &supervised.application;
    application.metrics.failed_threads.add(1);
    tracing::error!(application = application.config.application_id, thread = number, %error, "a thread failed");
    let response = match &error {
        // Another thread would meet the same.
        RuntimeError::ShutdownRequested(_) | RuntimeError::StateFull(_) => UncaughtExceptionResponse::ShutdownClient,
        error => (supervised.on_exception)(error),
    };
    match response {
        UncaughtExceptionResponse::ReplaceThread => {
            *supervised.error.lock() = Some(error);
            return true;
        }
        UncaughtExceptionResponse::ShutdownApplication => {
            if time::timeout(SHUTDOWN_REQUEST_TIMEOUT, member.shut_down_application()).await.is_err() {
                tracing::warn!(thread = number, "failed to send the application shutdown request to the coordinator");
            }
        }
        UncaughtExceptionResponse::ShutdownClient => {}
    }
    supervised.fail(error);
    false
}
