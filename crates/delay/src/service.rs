//! [`Service`]: runs a worker for each waiting partition that a process is assigned.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZero;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::{Admin, ClientConfig, Cluster, TopicPartition};
use ottla_env::share::{Limits, Room, Share};
use ottla_env::task::{self, JoinHandle, Runtime};
use ottla_env::{process, watch};
use ottla_metrics::Exposition;
use parking_lot::Mutex;

use crate::error::Error;
use crate::memory::Memory;
use crate::session::Assignment;
use crate::topics::Names;
use crate::waiting_log::BATCH_LIMIT;
use crate::{metrics, worker};

const MAX_THREADS: usize = 4;
/// The connections of all workers may use this fraction of the file descriptors.
const PART_OF_DESCRIPTORS: u64 = 8;
/// Connections that are set aside for a partition with its own. It uses about five, and more while it starts; the
/// remainder is for the partitions that share connections.
const CONNECTIONS_PER_PARTITION: usize = 16;

/// Delivers delayed records. It has no thread or connection before its first partition.
#[derive(Debug)]
pub struct Service {
    owner: String,
    memory: Arc<Memory>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// Separate threads, so that reading a long log does not delay a broker's requests.
    runtime: Option<Runtime>,
    workers: BTreeMap<(Names, i32), Worker>,
    /// The client of the partitions for which the connection limit leaves none of their own.
    shared: Option<Admin>,
    is_stopped: bool,
}

#[derive(Debug)]
struct Worker {
    assignment: Arc<Assignment>,
    task: JoinHandle<()>,
    has_own_connections: bool,
}

impl Service {
    /// `owner` identifies the process among all that deliver. `max_bytes` limits the schedules of all partitions.
    #[must_use]
    pub fn new(owner: String, max_bytes: usize) -> Self {
        Self { owner, memory: Memory::new(max_bytes), state: Mutex::default() }
    }

    /// Delivers from exactly these partitions from now on.
    ///
    /// # Errors
    /// When the client properties are invalid, or threads cannot be started.
    pub fn assign(&self, client: &ClientConfig, partitions: &BTreeSet<(Names, i32)>) -> Result<(), Error> {
        let State { runtime, workers, shared, is_stopped } = &mut *self.state.lock();
        workers.retain(|key, Worker { assignment, .. }| {
            assignment.stopping.send_replace(!partitions.contains(key));
            partitions.contains(key)
        });
        for key @ (names, partition) in partitions {
            if *is_stopped || workers.contains_key(key) {
                continue;
            }
            let threads = match runtime {
                Some(runtime) => runtime.workers(),
                None => runtime.insert(start_threads()?).workers(),
            };
            let mut separate = workers.values().filter(|worker| worker.has_own_connections);
            let limit = max_connections() / CONNECTIONS_PER_PARTITION;
            let has_own_connections = separate.clone().count() < limit;
            let admin = if has_own_connections {
                match separate.find(|worker| worker.assignment.names == *names) {
                    Some(sibling) => sibling.assignment.admin.clone(),
                    None => Admin::with_cluster(connect(client)?),
                }
            } else if let Some(admin) = shared {
                admin.clone()
            } else {
                tracing::warn!(
                    event = "delay_connections_shared",
                    partitions = partitions.len(),
                    limit,
                    "further waiting partitions share connections and are slower; raise the file descriptor limit"
                );
                shared.insert(Admin::with_cluster(connect(client)?.sharing_connections())).clone()
            };
            let assignment = Arc::new(Assignment {
                admin,
                names: names.clone(),
                partition: TopicPartition::new(names.waiting.as_str(), *partition),
                owner: self.owner.clone(),
                memory: self.memory.part(),
                stopping: watch::Sender::new(false),
                report: Mutex::default(),
            });
            let task = threads.enter(|| task::spawn("delayed delivery", worker::run(Arc::clone(&assignment))));
            workers.insert(key.clone(), Worker { assignment, task, has_own_connections });
        }
        Ok(())
    }

    /// Finishes the current transactions, and stops all workers.
    pub async fn stop(&self) {
        let workers = {
            let mut state = self.state.lock();
            state.is_stopped = true;
            std::mem::take(&mut state.workers)
        };
        for worker in workers.values() {
            worker.assignment.stopping.send_replace(true);
        }
        for worker in workers.into_values() {
            // A panic has already been logged.
            let _ = worker.task.await;
        }
    }

    /// Writes the metrics of the partitions that this process owns.
    pub fn metrics(&self, out: &mut Exposition) {
        let assignments: Vec<_> = self.state.lock().workers.values().map(|w| Arc::clone(&w.assignment)).collect();
        metrics::write(&assignments, out);
    }
}

impl Drop for Service {
    fn drop(&mut self) {
        if let Some(runtime) = self.state.get_mut().runtime.take() {
            runtime.shut_down(Duration::ZERO);
        }
    }
}

fn max_connections() -> usize {
    usize::try_from(process::descriptor_limit() / PART_OF_DESCRIPTORS).unwrap_or(usize::MAX)
}

fn start_threads() -> Result<Runtime, Error> {
    let threads = std::thread::available_parallelism().map_or(1, NonZero::get).min(MAX_THREADS);
    let connections = max_connections();
    let room = Room::new(BATCH_LIMIT.0, threads, BATCH_LIMIT.1);
    let share = Share::with_room("delay service", Limits { blocking: MAX_THREADS, connections, threads }, room);
    Runtime::with_share(threads, share).map_err(|error| Error::Invalid(format!("cannot start threads: {error}")))
}

/// Uses shorter timeouts than a client's defaults, because each wait makes records late. A request to an
/// unresponsive broker ends early enough for its operation to retry with the new leader or coordinator.
fn connect(client: &ClientConfig) -> Result<Cluster, Error> {
    let mut client = client.clone();
    for (name, value) in [
        ("retry.backoff.ms", "10"),
        ("request.timeout.ms", "4000"),
        ("socket.connection.setup.timeout.ms", "4000"),
        ("default.api.timeout.ms", "10000"),
    ] {
        if !client.explicit.contains(name) {
            client.set(name, value).map_err(ottla_client::Error::from)?;
        }
    }
    Ok(Cluster::lazy(&client)?)
}
