//! Clusters of three nodes on this machine, each a broker and a controller: what replication costs, and how long
//! producers wait when a node goes.
//!
//! ```text
//!   cluster.rs   three processes and their topics        failover.rs   a producer that finds the next leader by itself
//!   outage.rs    a leader is killed, paused, stopped     many.rs       thousands of partitions: memory, and the controller is killed
//! ```
//! Every round begins with three empty directories. Apache Kafka runs with its defaults and the heap of its start
//! script.

mod cluster;
mod failover;
mod many;
mod outage;

use anyhow::Result;

use crate::broker::Kind;
use crate::loader::{OpenLoop, RECORDS, Running, VALUE_BYTES};
use crate::process::Usage;
use crate::run::{Run, cost, warm_up};
use crate::stage::TOPIC;
use crate::wire::Replicas;
use crate::workload::Figure;
pub use cluster::{NODES, Trio};

/// What is done to three nodes.
#[derive(PartialEq)]
pub enum Trial {
    /// The start of all three on empty directories, until a record with three replicas is acknowledged.
    Start,
    /// Requests of our loader to a partition with three replicas.
    Load {
        /// Connections, partitions, rate.
        load: OpenLoop,
        /// Requests of a full run.
        requests: u64,
        /// What is shown.
        shows: Figure,
    },
    /// The leader of a partition is killed so many times.
    Kill {
        /// Kills of a full run.
        times: u32,
    },
    /// The process of the leader stands still for ten seconds, so many times.
    Pause {
        /// Pauses of a full run.
        times: u32,
    },
    /// A broker stops in order while producers send to its partitions.
    Stop {
        /// Partitions that it leads.
        partitions: u32,
        /// Whether it is the active controller too.
        is_controller: bool,
    },
    /// The active controller is killed in a cluster of so many partitions.
    NextTopic {
        /// Partitions, each with three replicas.
        partitions: u32,
    },
    /// The memory of the nodes before that.
    Memory {
        /// Partitions, each with three replicas.
        partitions: u32,
    },
}

impl Trial {
    /// Whether one run has the figures of both.
    pub fn is_measured_with(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Load { load: a, requests: m, .. }, Self::Load { load: b, requests: n, .. }) => (a, m) == (b, n),
            (Self::Memory { partitions: n }, Self::NextTopic { partitions: m }) => n == m,
            _ => self == other,
        }
    }

    /// What a row of this trial shows of a run.
    pub fn figure(&self, run: &Run) -> f64 {
        match self {
            Self::Load { shows: Figure::Latency(percentile), .. } => {
                run.latency_us.get(*percentile).copied().unwrap_or_default()
            }
            Self::Load { .. } => run.cpu_ns,
            Self::Memory { .. } => run.resident_mib,
            _ => run.figure,
        }
    }

    /// Whether its topics have thousands of partitions.
    pub fn has_many_partitions(&self) -> bool {
        matches!(self, Self::NextTopic { .. } | Self::Memory { .. })
    }

    /// The unit of the figure.
    pub fn unit(&self) -> &'static str {
        match self {
            Self::Start => "first acknowledged record, ms",
            Self::Load { shows: Figure::Latency(_), .. } => "latency, µs",
            Self::Load { .. } => "CPU of all brokers, ns/message",
            Self::Kill { .. } | Self::Pause { .. } => "longest time without an acknowledgement, ms",
            Self::Stop { .. } => "latency, ms",
            Self::NextTopic { .. } => "next topic created, ms",
            Self::Memory { .. } => "resident of the largest node, MiB",
        }
    }

    /// What loads the brokers.
    pub fn loader(&self) -> &'static str {
        if matches!(self, Self::Load { .. }) { "our loader" } else { "our probe" }
    }
}

/// Starts three nodes, tries them, and kills them.
pub fn run(kind: &Kind, trial: &Trial, scale: f64) -> Result<Run> {
    let share = |number: u32| ((f64::from(number) * scale) as u32).max(1);
    match trial {
        Trial::Start => {
            let trio = Trio::start(kind)?;
            Ok(Run { figure: trio.first_record().as_secs_f64() * 1_000.0, ..Run::default() })
        }
        Trial::Load { load, requests, .. } => loaded(kind, *load, *requests, scale),
        Trial::Kill { times } => outage::kill(kind, share(*times)),
        Trial::Pause { times } => outage::pause(kind, share(*times)),
        Trial::Stop { partitions, is_controller } => outage::stop(kind, *partitions, *is_controller, scale),
        Trial::NextTopic { partitions } | Trial::Memory { partitions } => many::run(kind, share(*partitions)),
    }
}

/// The first node leads the partition, and our loader sends to it.
fn loaded(kind: &Kind, load: OpenLoop, requests: u64, scale: f64) -> Result<Run> {
    let mut trio = Trio::start(kind)?;
    trio.create(TOPIC, 1, Replicas::On(&[1, 2, 3]))?;
    trio.wait_until_in_sync(TOPIC)?;
    trio.choose(0);
    let mut loader = Running::connect(TOPIC, load)?;
    let requests = ((requests as f64 * scale) as u64).max(1_000);
    let records = u64::from(RECORDS);
    warm_up(kind, true, requests * records, VALUE_BYTES as u32, scale, &mut |messages| {
        loader.run(messages.div_ceil(records))
    })?;
    let ids = trio.ids();
    let before = Usage::of(&ids)?;
    let load = loader.run(requests)?;
    trio.check_alive()?;
    cost(&ids, &before, &load)
}
