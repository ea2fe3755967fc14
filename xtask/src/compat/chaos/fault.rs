//! Failures of processes and of the network between them.

use std::time::Duration;

use anyhow::{Context, Result};

use super::cluster::Cluster;
use super::network::{self, Filter};
use crate::compat::peer::{BROKER_PORT, CONTROLLER_PORT};

/// A silent broker must be fenced, and its partitions moved, within this time: the default session timeout and a
/// second.
pub(super) const FENCING_BOUND_MS: i64 = 10_000;

/// Longer than an election followed by Apache Kafka's default `broker.session.timeout.ms`.
const KAFKA_FAILOVER_MS: u64 = 14_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    /// `SIGKILL`.
    Kill,
    /// `SIGTERM`.
    Stop,
    /// `SIGSTOP`.
    Pause,
    /// The link is down, for clients too.
    Cut,
    /// Packets to and from the other nodes are dropped. This and the following faults do not affect clients.
    Isolate,
    /// Packets to the other nodes are dropped.
    DropSent,
    /// Packets from the other nodes are dropped.
    DropReceived,
    /// The other nodes cannot reach the node's listeners, while its own connections work.
    BlockIncoming,
    /// The node cannot reach the listeners of the other nodes, while their connections work.
    BlockOutgoing,
}

impl Fault {
    pub(super) const ALL: [Self; 9] = [
        Self::Pause,
        Self::Kill,
        Self::DropSent,
        Self::Cut,
        Self::DropReceived,
        Self::Stop,
        Self::BlockIncoming,
        Self::Isolate,
        Self::BlockOutgoing,
    ];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Kill => "kill",
            Self::Stop => "stop",
            Self::Pause => "pause",
            Self::Cut => "cut",
            Self::Isolate => "isolate",
            Self::DropSent => "drop-sent",
            Self::DropReceived => "drop-received",
            Self::BlockIncoming => "block-incoming",
            Self::BlockOutgoing => "block-outgoing",
        }
    }

    pub(super) fn named(name: &str) -> Result<Self> {
        let fault = Self::ALL.into_iter().find(|fault| fault.name() == name);
        fault.with_context(|| format!("unknown fault {name:?}; expected {}", Self::ALL.map(Self::name).join(", ")))
    }

    /// Whether the node can complete no request to another node, so that [`FENCING_BOUND_MS`] applies.
    pub(super) fn silences(self) -> bool {
        !matches!(self, Self::Stop | Self::BlockIncoming | Self::BlockOutgoing)
    }

    /// A random duration that is long enough to cause a failover. One fault in ten lasts much longer.
    ///
    /// A cluster that mixes implementations or versions may wait for the session timeout.
    pub(super) fn duration_ms(self, random: &mut Random, is_mixed: bool) -> u64 {
        let shortest = match self {
            _ if is_mixed => KAFKA_FAILOVER_MS,
            Self::Kill | Self::Stop => 1_500,
            _ => FENCING_BOUND_MS.unsigned_abs() + 500,
        };
        let spread = if random.below(10) == 0 { 8_000 } else { 1_000 };
        shortest + random.below(spread)
    }

    /// Applies the fault to the nodes, waits, and reverts it.
    pub(super) fn cause(self, cluster: &mut Cluster<'_>, nodes: &[usize], duration: Duration) -> Result<()> {
        let wait = || std::thread::sleep(duration);
        let drop_packets = |conditions: &[String]| Filter::dropping(conditions).map(|_filter| wait());
        let set_link = |id, state| network::ip(&format!("link set to-{} {state}", network::namespace(id)));
        let own = network::set(nodes.iter().copied());
        let others = network::set(cluster.ids().filter(|id| !nodes.contains(id)));
        let sent = format!("ip saddr {own} ip daddr {others}");
        let received = format!("ip saddr {others} ip daddr {own}");
        let listeners = format!("tcp dport {{ {BROKER_PORT}, {CONTROLLER_PORT} }}");
        match self {
            Self::Kill | Self::Stop => {
                for &id in nodes {
                    if self == Self::Kill { cluster.node(id).kill()? } else { cluster.node(id).stop()? }
                }
                wait();
                cluster.start_nodes(nodes)
            }
            Self::Pause => {
                nodes.iter().for_each(|&id| cluster.node(id).pause(true));
                wait();
                nodes.iter().for_each(|&id| cluster.node(id).pause(false));
                Ok(())
            }
            Self::Cut => {
                nodes.iter().try_for_each(|&id| set_link(id, "down"))?;
                wait();
                nodes.iter().try_for_each(|&id| set_link(id, "up"))
            }
            Self::Isolate => drop_packets(&[sent, received]),
            Self::DropSent => drop_packets(&[sent]),
            Self::DropReceived => drop_packets(&[received]),
            Self::BlockIncoming => drop_packets(&[format!("{received} {listeners}")]),
            Self::BlockOutgoing => drop_packets(&[format!("{sent} {listeners}")]),
        }
    }
}

/// A linear congruential generator, which is sufficient for choosing faults.
pub(super) struct Random(u64);

impl Random {
    pub(super) fn new() -> Self {
        Self(crate::compat::timeline::now_ms().unsigned_abs())
    }

    pub(super) fn below(&mut self, bound: u64) -> u64 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) % bound
    }
}
