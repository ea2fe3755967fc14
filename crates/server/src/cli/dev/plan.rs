//! The addresses and properties of the nodes.

use std::io;
use std::net::SocketAddr;
use std::ops::Range;
use std::path::Path;

use anyhow::{Context as _, bail, ensure};
use ottla_env::net::ReservedPort;

use crate::{free_ports, output};

/// Nodes that vote on the metadata. More voters make every decision slower.
const VOTERS_MAX: usize = 3;
const DEFAULT_PORT: u16 = 9092;

/// The layout of a cluster. Node IDs start at 1.
pub(super) struct Plan {
    /// The client port and the controller port of each node.
    ports: Vec<ReservedPort>,
    /// The number of voters of kept data.
    kept_voters: Option<usize>,
}

impl Plan {
    /// Reserves ports: consecutive ones from `port`, any for 0, or the first free range from 9092 for `None`.
    pub(super) async fn reserve(nodes: u16, port: Option<u16>) -> anyhow::Result<Self> {
        let (count, wanted) = (2 * nodes, port.unwrap_or(DEFAULT_PORT));
        if wanted == 0 {
            let ports = (0..count).map(|_| ReservedPort::any()).collect::<io::Result<_>>();
            return Ok(Self { ports: ports.context("cannot reserve ports")?, kept_voters: None });
        }
        let range = format!("ports {wanted} to {}", wanted + count - 1);
        for first in wanted..=u16::MAX - count {
            match reserve_range(first..first + count).await {
                Ok(ports) => {
                    if first != wanted {
                        output::note(&format!("{range} are not all free; using ports from {first} instead"));
                    }
                    return Ok(Self { ports, kept_voters: None });
                }
                Err(error) if error.kind() == io::ErrorKind::AddrInUse => {
                    ensure!(port.is_none(), "{nodes} nodes need {range}, and not all of them are free");
                }
                Err(error) => return Err(error).context(format!("cannot reserve {range}")),
            }
        }
        bail!("no ports are free")
    }

    pub(super) fn nodes(&self) -> usize {
        self.ports.len() / 2
    }

    /// Whether the first node has the port that clients use by default.
    pub(super) fn has_default_port(&self) -> bool {
        self.address(1).port() == DEFAULT_PORT
    }

    /// The number of voters, which are the first nodes.
    pub(super) fn voters(&self) -> usize {
        // Two voters tolerate no failure, so a cluster of two has one.
        self.kept_voters.unwrap_or(if self.nodes() < VOTERS_MAX { 1 } else { VOTERS_MAX })
    }

    /// Keeps the voters in the properties file of an earlier run. A different set could overwrite committed metadata.
    pub(super) fn keep_voters(&mut self, properties: &str) -> anyhow::Result<()> {
        let quorum = properties.lines().find_map(|line| line.strip_prefix("controller.quorum.voters="));
        let voters = quorum.context("controller.quorum.voters is missing")?.split(',').count();
        ensure!(voters <= self.nodes(), "the cluster has {voters} voters, so --nodes must be at least {voters}");
        self.kept_voters = Some(voters);
        Ok(())
    }

    pub(super) fn address(&self, node: usize) -> SocketAddr {
        self.ports[2 * node - 2].address()
    }

    /// The controller listener of a voter.
    pub(super) fn controller_address(&self, node: usize) -> Option<SocketAddr> {
        (node <= self.voters()).then(|| self.ports[2 * node - 1].address())
    }

    /// Returns the properties file of a node.
    pub(super) fn properties(&self, node: usize, dir: &Path) -> String {
        let voter = |id| Some(format!("{id}@{}", self.controller_address(id)?));
        let quorum = (1..).map_while(voter).collect::<Vec<_>>().join(",");
        let (address, factor) = (self.address(node), self.nodes().min(3));
        let min_isr = if factor == 3 { 2 } else { 1 };
        let (roles, controller) = match self.controller_address(node) {
            Some(address) => ("broker,controller", format!(",CONTROLLER://{address}")),
            None => ("broker", String::new()),
        };
        format!(
            "process.roles={roles}\n\
             node.id={node}\n\
             listeners=PLAINTEXT://{address}{controller}\n\
             controller.listener.names=CONTROLLER\n\
             controller.quorum.voters={quorum}\n\
             log.dirs={}\n\
             default.replication.factor={factor}\n\
             min.insync.replicas={min_isr}\n\
             offsets.topic.replication.factor={factor}\n\
             transaction.state.log.replication.factor={factor}\n\
             transaction.state.log.min.isr={min_isr}\n\
             share.coordinator.state.topic.replication.factor={factor}\n\
             share.coordinator.state.topic.min.isr={min_isr}\n\
             group.initial.rebalance.delay.ms=0\n",
            dir.join("data").display(),
        )
    }
}

async fn reserve_range(range: Range<u16>) -> io::Result<Vec<ReservedPort>> {
    let mut reserved = Vec::new();
    for port in range {
        if free_ports::would_shadow(port).await {
            return Err(io::ErrorKind::AddrInUse.into());
        }
        reserved.push(ReservedPort::at(port)?);
    }
    Ok(reserved)
}

#[cfg(test)]
mod tests {
    use ottla_env::task::Runtime;

    use super::*;

    #[test]
    fn three_nodes_vote_and_others_are_brokers() {
        let plan = |nodes| Runtime::new(1).unwrap().block_on(Plan::reserve(nodes, Some(0))).unwrap();
        let four = plan(4);
        let [a, b, c] = [1, 3, 5].map(|index| four.ports[index].address());
        let first = four.properties(1, Path::new("/n"));
        assert!(first.contains(&format!("controller.quorum.voters=1@{a},2@{b},3@{c}\n")), "{first}");
        assert!(four.properties(4, Path::new("/n")).starts_with("process.roles=broker\n"));
        let two = plan(2);
        let second = two.properties(2, Path::new("/n"));
        assert!(second.contains(&format!("voters=1@{}\n", two.ports[1].address())), "{second}");
        assert!(second.contains("share.coordinator.state.topic.replication.factor=2\n"), "{second}");
    }
}
