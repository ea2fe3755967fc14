//! [`Consumers`]: the consumers that clients have created, each known by its group and its name.
//!
//! ```text
//!   request ── Instance ── job ──> task of the instance ── Member ── Consumer
//! ```
//!
//! A task does one job after the other. It ends when nobody has sent a job for `consumer.instance.timeout.ms`, or when
//! the instance is deleted.

mod commits;
mod member;
mod reading;

use std::collections::HashMap;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use ottla_client::{Cluster, ConsumerConfig, Error};
use ottla_env::diagnostic::Diagnostics;
use ottla_env::task::{self, JoinHandle};
use ottla_env::time;
use ottla_http::Memory;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};

use crate::config::RestConfig;
use crate::fault::Fault;
use crate::format::Format;
use crate::proxies::{Limits, MAX_INSTANCES};
use crate::schemas::Schemas;
pub(crate) use member::{Member, Place, Subscription};
pub(crate) use reading::{Bounds, Records};

/// Jobs that wait for an instance. Further requests wait for a place.
const MAX_JOBS: usize = 16;
/// Time for an instance to commit and to leave its group.
const LEAVE_PATIENCE: Duration = Duration::from_secs(5);
/// Time without a job after which an instance gives back memory that other readers wait for.
const IDLE: Duration = Duration::from_secs(5);

/// What a job does with the consumer.
pub(crate) type Work<'m, T> = Pin<Box<dyn Future<Output = Result<T, Fault>> + Send + 'm>>;
type Job = Box<dyn for<'m> FnOnce(&'m mut Member) -> Pin<Box<dyn Future<Output = ()> + Send + 'm>> + Send>;

/// The group and the name of an instance.
type Id = (String, String);

/// The settings of an instance.
#[derive(Debug, Clone)]
pub(crate) struct Settings {
    pub(crate) format: Format,
    /// `consumer.request.timeout.ms`.
    pub(crate) request_timeout: Duration,
    /// `fetch.min.bytes`.
    pub(crate) min_bytes: Option<usize>,
}

/// How requests reach an instance.
#[derive(Debug, Clone)]
pub(crate) struct Instance {
    pub(crate) settings: Settings,
    jobs: mpsc::Sender<Job>,
}

/// A running instance.
#[derive(Debug)]
struct Running {
    instance: Instance,
    /// Differs from that of a later instance with the same name.
    number: u64,
    /// Ends the task when it is dropped.
    alive: oneshot::Sender<()>,
    task: JoinHandle<()>,
    _place: OwnedSemaphorePermit,
}

/// The consumers that clients have created, each known by its group and its name.
#[derive(Debug)]
pub(crate) struct Consumers {
    shared: Arc<Shared>,
    cluster: Cluster,
    config: ConsumerConfig,
    timeout: Duration,
    next: AtomicU64,
    /// Places for the instances of all users.
    places: Arc<Semaphore>,
}

/// What the tasks of the instances need.
#[derive(Debug)]
struct Shared {
    running: Mutex<HashMap<Id, Running>>,
    schemas: Arc<Schemas>,
    memory: Memory,
}

impl Consumers {
    pub(crate) fn new(config: &RestConfig, schemas: Arc<Schemas>, limits: &Limits) -> Result<Self, Error> {
        let (consumer, memory) = (config.consumer()?, limits.responses.clone());
        Ok(Self {
            shared: Arc::new(Shared { running: Mutex::default(), schemas, memory }),
            cluster: Cluster::lazy(&consumer.client)?,
            config: consumer,
            timeout: config.instance_timeout,
            next: AtomicU64::new(0),
            places: Arc::clone(&limits.instances),
        })
    }

    /// The properties that every instance begins with.
    pub(crate) fn config(&self) -> ConsumerConfig {
        self.config.clone()
    }

    /// Starts an instance.
    pub(crate) fn create(&self, id: Id, settings: Settings, config: ConsumerConfig) -> Result<(), Fault> {
        config.validate().map_err(Fault::invalid_consumer)?;
        let mut running = self.shared.running.lock();
        if running.contains_key(&id) {
            return Err(Fault::instance_exists());
        }
        let full = |_| {
            let cause = format!(
                "The proxy has reached its limit of {MAX_INSTANCES} consumer instances. Delete unused instances."
            );
            Fault::new(429, cause)
        };
        let place = Arc::clone(&self.places).try_acquire_owned().map_err(full)?;
        let (jobs, waiting) = mpsc::channel(MAX_JOBS);
        let (alive, deleted) = oneshot::channel();
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        let (schemas, memory) = (Arc::clone(&self.shared.schemas), self.shared.memory.clone());
        let member = Member::new(config, self.cluster.clone(), schemas, memory);
        let (shared, timeout, own) = (Arc::clone(&self.shared), self.timeout, id.clone());
        let task = task::spawn("rest consumer", async move {
            let member = run(member, waiting, deleted, timeout).await;
            shared.forget(&own, number);
            if let Err(error) = member.close().await {
                tracing::debug!(group = own.0, instance = own.1, %error, "a consumer failed to leave its group");
            }
        });
        running.insert(id, Running { instance: Instance { settings, jobs }, number, alive, task, _place: place });
        Ok(())
    }

    /// The number of instances.
    pub(crate) fn count(&self) -> usize {
        self.shared.running.lock().len()
    }

    /// An instance.
    pub(crate) fn get(&self, id: &Id) -> Result<Instance, Fault> {
        let running = self.shared.running.lock();
        running.get(id).map(|running| running.instance.clone()).ok_or_else(Fault::no_instance)
    }

    /// Ends an instance. Returns when it has left its group.
    pub(crate) async fn delete(&self, id: &Id) -> Result<(), Fault> {
        let running = self.shared.running.lock().remove(id);
        running.ok_or_else(Fault::no_instance)?.end().await;
        Ok(())
    }

    /// Ends all instances.
    pub(crate) async fn stop(&self) {
        let running = std::mem::take(&mut *self.shared.running.lock());
        join_all(running.into_values().map(Running::end)).await;
    }
}

impl Shared {
    fn forget(&self, id: &Id, number: u64) {
        let mut running = self.running.lock();
        if running.get(id).is_some_and(|running| running.number == number) {
            running.remove(id);
        }
    }
}

impl Running {
    async fn end(self) {
        drop(self.alive);
        if time::timeout(LEAVE_PATIENCE, self.task).await.is_err() {
            tracing::debug!("a consumer is slow to leave its group");
        }
    }
}

/// Does the jobs of an instance until it ends.
async fn run(
    mut member: Member,
    mut jobs: mpsc::Receiver<Job>,
    mut deleted: oneshot::Receiver<()>,
    timeout: Duration,
) -> Member {
    loop {
        let job = tokio::select! {
            biased;
            _ = &mut deleted => return member,
            job = next_job(&mut member, &mut jobs, timeout) => job,
        };
        let Some(job) = job else { return member };
        tokio::select! {
            biased;
            _ = &mut deleted => return member,
            () = job(&mut member) => {}
        }
    }
}

/// Waits for a job; `None` when there is none in time.
async fn next_job(member: &mut Member, jobs: &mut mpsc::Receiver<Job>, timeout: Duration) -> Option<Job> {
    let idle = timeout.min(IDLE);
    if let Ok(job) = time::timeout(idle, jobs.recv()).await {
        return job;
    }
    member.consumer.release_decompressed();
    time::timeout(timeout - idle, jobs.recv()).await.ok().flatten()
}

impl Instance {
    /// Lets the task of the instance do something, and waits for the result. The work goes on if the caller goes away.
    pub(crate) async fn ask<T, F>(&self, work: F) -> Result<T, Fault>
    where
        T: Send + 'static,
        F: for<'m> FnOnce(&'m mut Member) -> Work<'m, T> + Send + 'static,
    {
        let (answer, answered) = oneshot::channel();
        let job: Job = Box::new(move |member| {
            Box::pin(async move {
                let _ = answer.send(work(member).await);
            })
        });
        self.send(job, answered).await
    }

    /// Reads records for a response. If the caller goes away, the next response has them.
    pub(crate) async fn read(&self, format: Format, bounds: Bounds, warnings: Diagnostics) -> Result<Records, Fault> {
        let (mut answer, answered) = oneshot::channel();
        let job: Job = Box::new(move |member| {
            Box::pin(async move {
                let gaps = member.gaps.clone();
                let outcome = tokio::select! {
                    biased;
                    () = answer.closed() => return member.put_back(),
                    outcome = gaps.scope(member.read(format, bounds)) => outcome,
                };
                let has_records = outcome.is_ok();
                if has_records {
                    for gap in std::mem::replace(&mut member.gaps, member::new_gaps()).list() {
                        warnings.report("records_deleted", &gap.to_string(), |_| gap.clone());
                    }
                }
                match answer.send(outcome) {
                    Ok(()) if has_records => member.delivered(),
                    _ => member.put_back(),
                }
            })
        });
        self.send(job, answered).await
    }

    async fn send<T>(&self, job: Job, answered: oneshot::Receiver<Result<T, Fault>>) -> Result<T, Fault> {
        self.jobs.send(job).await.map_err(|_| Fault::no_instance())?;
        answered.await.map_err(|_| Fault::no_instance())?
    }
}
