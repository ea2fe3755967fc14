//! The number of worker threads, from the CPUs and the memory that the process may use.

use std::num::NonZero;

use ottla_metadata::config::BrokerConfig;

const MEMORY_PER_BLOCKED: u64 = 8 << 20;
const MIN_BLOCKED: u64 = 16;
const MAX_BLOCKED: u64 = 512;

/// The number of workers. The standard library applies the affinity mask and the CPU quota of the cgroup.
pub(super) fn count(config: &BrokerConfig, memory_bytes: Option<u64>) -> usize {
    let cpus = std::thread::available_parallelism().map_or(1, NonZero::get);
    let workers = config.worker_threads(cpus, memory_bytes);
    if workers < cpus {
        tracing::info!(
            workers,
            cpus,
            memory_bytes,
            num_network_threads = config.num_network_threads,
            "fewer worker threads than CPUs; to use all, set num.network.threads to the number of CPUs"
        );
    }
    workers
}

/// How many threads may wait for a slow disk before other requests do too. Each can hold compression buffers.
pub(super) fn max_blocked(memory_bytes: Option<u64>) -> usize {
    memory_bytes.map_or(MAX_BLOCKED, |bytes| (bytes / MEMORY_PER_BLOCKED).clamp(MIN_BLOCKED, MAX_BLOCKED)) as usize
}
