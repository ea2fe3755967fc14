//! [`ThreadLimits`]: the number of threads of a persistent query that does not set `num.stream.threads`.
//!
//! Every query has one thread. The others are *additional*: a server has a limited number for all its queries.

use std::time::Duration;

use ottla_client::{Admin, Error};
use ottla_env::share::Share;
use ottla_env::task::Workers;
use ottla_env::{process, time};
use ottla_streams::Topology;

use super::session::MAX_THREADS;
use crate::ast::SourceKind;
use crate::planner::{Operation, QueryPlan, Settings, Step};

/// The names of the property in a session and on a server.
const NAMES: [&str; 2] = ["num.stream.threads", "ksql.streams.num.stream.threads"];
/// The consumers and the producer of a thread run beside it, on other workers.
const CPUS_PER_THREAD: usize = 2;
/// An eighth of the state memory is for input. A thread with a backlog counts 8 MiB there, and needs room for records.
const MEMORY_PER_THREAD: u64 = 128 << 20;
/// Bounds what threads may hold even if the budgets are full, such as one batch from each broker.
const MEMORY_PER_ADDITIONAL: u64 = 32 << 20;
/// More than there are CPUs, because queries are rarely all busy at once.
const ADDITIONAL_PER_CPU: usize = 2;
/// Additional threads may use this fraction of the connections. The rest is for first threads and for readers.
const PART_OF_CONNECTIONS: usize = 4;
/// Two for each of a thread's consumers, and one for its producer.
const CONNECTIONS_PER_BROKER: usize = 5;
/// For the coordinators of its group and its transactions.
const COORDINATOR_CONNECTIONS: usize = 2;
/// For the metadata requests of a query's clients.
const METADATA_CONNECTIONS: usize = 3;
/// This fraction of the connections is kept for pull and push queries.
const PART_FOR_READERS: usize = 8;
/// How long a starting query waits for metadata before it settles for one thread.
const METADATA_TIMEOUT: Duration = Duration::from_secs(5);

/// The resources of a server for the threads of its queries.
#[derive(Debug, Clone, Copy)]
pub(super) struct ThreadLimits {
    cpus: usize,
    /// `ottla.sql.state.memory.max.bytes`.
    memory_bytes: u64,
    connections: usize,
}

/// The queries of a server when one of them starts.
#[derive(Debug, Clone, Copy)]
pub(super) struct Load {
    /// All persistent queries, including those that have yet to start.
    pub(super) queries: usize,
    /// The additional threads that the other queries have.
    pub(super) additional: usize,
}

impl ThreadLimits {
    /// The limits of the server on whose runtime this is called. It has a worker for each CPU, or one if simulated.
    pub(super) fn of_server(memory_bytes: u64) -> Self {
        let (cpus, _) = Workers::current().busy();
        // A standalone server also needs descriptors for its clients and its state.
        let standalone = || usize::try_from(process::descriptor_limit() / 2).unwrap_or(usize::MAX);
        let connections = Share::current().map_or_else(standalone, |share| share.limits().connections);
        Self { cpus, memory_bytes, connections }
    }

    /// The threads for a query; `None` if it keeps the value of its properties.
    pub(super) async fn choose(
        &self,
        admin: &Admin,
        plan: &QueryPlan,
        settings: &Settings,
        load: Load,
    ) -> Option<usize> {
        // No request is needed if even the most favorable answer would allow only one thread.
        if NAMES.iter().any(|name| settings.get(name).is_some()) || self.threads(load, usize::MAX, 1) == 1 {
            return None;
        }
        let described = time::timeout(METADATA_TIMEOUT, partitions_and_brokers(admin, plan)).await;
        let Ok(Ok((partitions, brokers))) = described else {
            tracing::warn!(query = plan.id, "cannot describe the sources of a query; it starts with one thread");
            return None;
        };
        Some(self.threads(load, partitions, brokers))
    }

    /// Refuses a materialized view for which the server has no connections beside those of its `queries`.
    pub(super) fn admit(&self, queries: usize, brokers: usize) -> Result<(), String> {
        let each = brokers * CONNECTIONS_PER_BROKER + COORDINATOR_CONNECTIONS + METADATA_CONNECTIONS;
        let most = (self.connections - self.connections / PART_FOR_READERS) / each;
        if queries < most {
            return Ok(());
        }
        Err(format!(
            "The SQL server may open {} connections to brokers, which suffice for {most} persistent queries and views. \
             Drop another one, or raise the limit of open files (ulimit -n) and restart the server",
            self.connections
        ))
    }

    /// `partitions` is that of the largest source. The query has at least as many tasks.
    fn threads(&self, load: Load, partitions: usize, brokers: usize) -> usize {
        let by_memory = |each: u64| usize::try_from(self.memory_bytes / each).unwrap_or(usize::MAX);
        let useful = (self.cpus / CPUS_PER_THREAD).min(by_memory(MEMORY_PER_THREAD)).min(partitions).min(MAX_THREADS);
        let by_connections =
            self.connections / PART_OF_CONNECTIONS / (brokers * CONNECTIONS_PER_BROKER + COORDINATOR_CONNECTIONS);
        let of_server = (self.cpus * ADDITIONAL_PER_CPU).min(by_memory(MEMORY_PER_ADDITIONAL)).min(by_connections);
        let additional = (of_server / load.queries.max(1)).min(of_server.saturating_sub(load.additional));
        useful.clamp(1, 1 + additional)
    }
}

async fn partitions_and_brokers(admin: &Admin, plan: &QueryPlan) -> Result<(usize, usize), Error> {
    let sources = admin.describe_topics(&Vec::from_iter(plan.topics())).await?;
    let partitions = sources.iter().map(|source| source.partitions.len()).max().unwrap_or(0);
    Ok((partitions, admin.describe_cluster().await?.brokers.len()))
}

/// Whether a query moves rows to other partitions, and has windows or writes a stream that other queries can window.
/// Only the tasks of one thread stay close in event time, so with more threads such state could grow to the windows of
/// a whole backlog, and more rows could be late.
pub(super) fn needs_single_thread(plan: &QueryPlan, topology: &Topology) -> bool {
    let repartitions = topology.subtopologies("").iter().any(|part| !part.repartition_source_topics.is_empty());
    let writes_stream = plan.steps.kind == SourceKind::Stream;
    repartitions && topology.has_windows() || writes_stream && (repartitions || changes_key(&plan.steps))
}

fn changes_key(step: &Step) -> bool {
    matches!(step.operation, Operation::SelectKey { .. }) || step.inputs().into_iter().any(changes_key)
}

#[cfg(test)]
mod tests {
    use super::*;

    const LARGE: ThreadLimits = ThreadLimits { cpus: 64, memory_bytes: 64 << 30, connections: 1 << 18 };
    const ALONE: Load = Load { queries: 1, additional: 0 };

    #[test]
    fn a_view_is_refused_if_its_connections_would_exceed_the_limit() {
        let limits = ThreadLimits { connections: 256, ..LARGE };
        assert_eq!(
            [(21, 1), (22, 1), (10, 3), (11, 3)].map(|(queries, brokers)| limits.admit(queries, brokers).is_ok()),
            [true, false, true, false]
        );
        assert!(limits.admit(22, 1).unwrap_err().contains("ulimit -n"));
    }

    /// Starts queries in turn in a cluster of three brokers. `queries` has the size of the service at each start.
    fn start(limits: ThreadLimits, queries: impl Iterator<Item = usize>) -> Vec<usize> {
        let mut started = Vec::<usize>::new();
        for queries in queries {
            let additional = started.iter().map(|threads| threads - 1).sum();
            started.push(limits.threads(Load { queries, additional }, 100, 3));
        }
        started
    }

    #[test]
    fn a_query_has_threads_for_the_cpus_within_its_partitions_and_the_memory() {
        let by_cpus = [1, 2, 3, 4, 16, 192].map(|cpus| ThreadLimits { cpus, ..LARGE }.threads(ALONE, 100, 3));
        assert_eq!(by_cpus, [1, 1, 1, 2, 8, MAX_THREADS]);
        assert_eq!([0, 1, 6].map(|partitions| LARGE.threads(ALONE, partitions, 3)), [1, 1, 6]);
        let by_memory = [0, 255 << 20, 256 << 20, 1 << 30, u64::MAX]
            .map(|memory_bytes| ThreadLimits { memory_bytes, ..LARGE }.threads(ALONE, 100, 3));
        assert_eq!(by_memory, [1, 1, 2, 8, MAX_THREADS]);
    }

    #[test]
    fn additional_threads_leave_most_connections_to_others() {
        let threads = |connections, brokers| ThreadLimits { connections, ..LARGE }.threads(ALONE, 100, brokers);
        assert_eq!([threads(16, 1), threads(32, 3), threads(256, 3), threads(256, 30)], [1, 1, 4, 1]);
    }

    #[test]
    fn queries_share_the_additional_threads_of_their_server() {
        let limits = ThreadLimits { cpus: 16, ..LARGE };
        assert_eq!(start(limits, std::iter::repeat_n(10, 10)), [4; 10], "after a restart, the shares are equal");
        assert_eq!(start(limits, 1..=7), [8, 8, 8, 8, 5, 1, 1]);
        assert_eq!(start(limits, std::iter::repeat_n(200, 200)), [1; 200]);
        let embedded = ThreadLimits { memory_bytes: 256 << 20, ..LARGE };
        assert_eq!(start(embedded, 1..=200).iter().sum::<usize>(), 200 + 8);
    }
}
