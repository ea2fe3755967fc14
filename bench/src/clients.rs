//! Loads that need a whole client: transactions, groups, logins. The client is `ottla-client`, for every broker alike.

mod groups;
mod logins;
mod transactions;

use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use tokio::runtime::Runtime;

use crate::broker::{Kind, port};
use crate::client::Load;
use crate::process;
use crate::run::{Run, measured};
use crate::stage::{self, Stage};

/// Properties of the listener that clients log in to. Apache Kafka does not start without the second.
const SCRAM: &str = "sasl.enabled.mechanisms=SCRAM-SHA-256";
const SCRAM_LOGIN: &str = "listener.name.second.scram-sha-256.sasl.jaas.config=\
    org.apache.kafka.common.security.scram.ScramLoginModule required;";

/// A broker with a compiler is warmed up for so long.
const WARM_UP: Duration = Duration::from_secs(30);
/// Time for a broker to give back memory before its resident set is read.
const REST: Duration = Duration::from_secs(5);

/// What the clients do.
#[derive(Clone, Copy, PartialEq)]
pub enum Work {
    /// One producer commits a transaction each millisecond, for so many seconds.
    Transactions {
        /// Seconds of a full run.
        seconds: u32,
    },
    /// Consumers of one group each commit an offset as soon as the commit before is acknowledged.
    Commits {
        /// Commits of a full run, of all groups together.
        commits: u32,
    },
    /// Members join a group at once, until each partition has its owner.
    Rebalance {
        /// The value of `group.protocol`.
        protocol: &'static str,
        /// Members.
        members: u32,
        /// Partitions of the topic.
        partitions: u32,
    },
    /// Groups with committed offsets, and no members.
    IdleGroups {
        /// Groups.
        groups: u32,
    },
    /// Connections that log in by SCRAM-SHA-256 at a fixed rate.
    Logins {
        /// Logins a second.
        per_second: u32,
        /// Logins of a full run.
        logins: u32,
    },
}

impl Work {
    /// The figure that its row is about.
    pub fn unit(self) -> &'static str {
        match self {
            Self::Transactions { .. } => "time, µs/record",
            Self::Commits { .. } => "time, µs/commit",
            Self::Rebalance { .. } => "time, ms",
            Self::IdleGroups { .. } => "resident memory added, MiB",
            Self::Logins { .. } => "broker CPU, ns/login",
        }
    }

    /// Properties of the broker beyond those that all have.
    fn properties(self, kind: &Kind) -> Vec<String> {
        match self {
            // Members act on each answer: a pause between two heartbeats would be all that is measured.
            Self::Rebalance { .. } => [
                "group.initial.rebalance.delay.ms=0",
                "group.consumer.min.heartbeat.interval.ms=100",
                "group.consumer.heartbeat.interval.ms=100",
            ]
            .map(str::to_owned)
            .to_vec(),
            Self::Logins { .. } => kind.second_listener("SASL_PLAINTEXT", &[SCRAM, SCRAM_LOGIN]),
            _ => Vec::new(),
        }
    }

    /// The same work, smaller.
    fn scaled(self, scale: f64) -> Self {
        let share = |number: u32| ((f64::from(number) * scale) as u32).max(1);
        match self {
            Self::Transactions { seconds } => Self::Transactions { seconds: share(seconds) },
            Self::Commits { commits } => Self::Commits { commits: share(commits) },
            Self::Rebalance { protocol, members, partitions } => {
                Self::Rebalance { protocol, members: share(members), partitions: share(partitions) }
            }
            Self::IdleGroups { groups } => Self::IdleGroups { groups: share(groups) },
            Self::Logins { per_second, logins } => Self::Logins { per_second, logins: share(logins) },
        }
    }

    async fn load(self) -> Result<Load> {
        match self {
            Self::Transactions { seconds } => transactions::run(Duration::from_secs(seconds.into())).await,
            Self::Commits { commits } => groups::commit(commits).await,
            Self::Rebalance { protocol, members, partitions } => groups::rebalance(protocol, members, partitions).await,
            Self::IdleGroups { groups } => groups::fill(groups).await,
            Self::Logins { per_second, logins } => logins::run(per_second, logins).await,
        }
    }
}

/// One run of one broker.
pub fn run<'a>(kind: &'a Kind, work: Work, scale: f64, stage: &mut Option<Stage<'a>>) -> Result<Run> {
    let work = work.scaled(scale);
    let properties = work.properties(kind);
    let properties: Vec<&str> = properties.iter().map(String::as_str).collect();
    let (broker, is_new) = stage::broker(kind, &properties, stage)?;
    let runtime = Runtime::new()?;
    let is_about_memory = matches!(work, Work::IdleGroups { .. });
    if kind.has_compiler() && is_new && !is_about_memory {
        let began = Instant::now();
        while began.elapsed() < WARM_UP.mul_f64(scale.min(1.0)) {
            runtime.block_on(work.load())?;
        }
    }
    let before = process::resident_mib(broker.id())?.0;
    let run = measured(broker, |_| runtime.block_on(work.load()))?;
    let figure = match work {
        Work::Transactions { .. } | Work::Commits { .. } => 1e6 / run.per_second,
        // The load counts as one message.
        Work::Rebalance { .. } => 1e3 / run.per_second,
        Work::Logins { .. } => run.cpu_ns,
        Work::IdleGroups { .. } => {
            std::thread::sleep(REST);
            process::resident_mib(broker.id())?.0 - before
        }
    };
    Ok(Run { figure, ..run })
}

fn bootstrap() -> String {
    format!("127.0.0.1:{}", port())
}

/// What a load was, from its beginning until now.
fn since(began: Instant, messages: u64) -> Result<Load> {
    let milliseconds = u64::try_from(began.elapsed().as_millis()).context("a run of more than an age")?;
    Ok(Load { messages, milliseconds, ..Load::default() })
}
