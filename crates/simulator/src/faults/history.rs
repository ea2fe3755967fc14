//! The faults so far, and what clients may expect despite them.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use ottla_env::time::Instant;

use crate::plan::Fault;
use crate::servers::{Role, Server};
use crate::world::{World, seconds};

/// After a fault ends, its server needs this long to restart and to rejoin the ISRs.
const RECOVERY: Duration = seconds(20);

impl Fault {
    /// For how long this fault may delay a client.
    pub(crate) fn tolerance(self) -> Duration {
        seconds(match self {
            Self::WrongClock | Self::DnsOutage | Self::FailingStore => 0,
            Self::FullDisk | Self::Restart | Self::ResetConnections => 10,
            Self::Crash | Self::PowerFailure | Self::Replace | Self::StalledClients | Self::SoleSurvivor => 15,
            Self::Outage | Self::DamagedFile | Self::SlowDisk | Self::SlowLinks | Self::OldDisk | Self::FailingDisk => {
                30
            }
            // The server is silent, so clients wait for their request timeouts.
            Self::Freeze | Self::Isolation | Self::PeerIsolation | Self::OneWayCut | Self::StaleDns => 70,
            Self::RandomLinks | Self::LateRequests | Self::LateMetadata => 70,
            // As above, after `log.dir.failure.timeout.ms`.
            Self::HungDisk => 90,
        })
    }

    /// Whether the server may be unable to do its work.
    fn disables(self) -> bool {
        !matches!(self, Self::WrongClock | Self::FailingStore | Self::StalledClients)
    }

    /// Whether clients can reach a server that cannot reach a peer. Kafka's consumers keep using it.
    fn is_partial(self) -> bool {
        matches!(self, Self::PeerIsolation | Self::OneWayCut | Self::StaleDns | Self::DnsOutage)
    }
}

struct Entry {
    fault: Fault,
    servers: Vec<Arc<Server>>,
    began: Instant,
    ended: Option<Instant>,
}

impl Entry {
    fn affects(&self, server: &Server) -> bool {
        self.servers.iter().any(|own| own.name == server.name)
    }

    /// How much of this fault's tolerance was left when a later one began, if both still last on the same servers.
    fn covers(&self, later: &Self) -> Duration {
        let coincide = self.ended.or(later.ended).is_none() && later.servers.iter().all(|server| self.affects(server));
        if coincide {
            (self.began + self.fault.tolerance()).saturating_duration_since(later.began)
        } else {
            Duration::ZERO
        }
    }

    fn lasted_until(&self, ago: Duration) -> bool {
        self.ended.is_none_or(|ended| ended.elapsed() < ago)
    }
}

pub(crate) struct History {
    began: Instant,
    entries: Vec<Entry>,
    /// By role, the last time at which too few servers were healthy.
    insufficient_at: [Instant; 4],
    /// Whether too many nodes have failed at once since all were healthy. The only eligible replica of a partition can
    /// then be on any of them.
    needs_all_nodes: bool,
    /// The node on which a fault has destroyed data that may not have been copied again.
    pub(super) lost_copies_of: Option<i32>,
}

impl Default for History {
    fn default() -> Self {
        Self {
            began: Instant::now(),
            entries: Vec::new(),
            insufficient_at: [Instant::now(); 4],
            needs_all_nodes: false,
            lost_copies_of: None,
        }
    }
}

impl History {
    pub(crate) fn begin(&mut self, fault: Fault, servers: Vec<Arc<Server>>) -> usize {
        self.entries.push(Entry { fault, servers, began: Instant::now(), ended: None });
        self.entries.len() - 1
    }

    pub(crate) fn end(&mut self, index: usize) {
        self.entries[index].ended = Some(Instant::now());
    }

    pub(super) fn count(&self, fault: Fault) -> usize {
        self.entries.iter().filter(|entry| entry.fault == fault).count()
    }

    /// Whether all faults so far have only stopped processes, so that no request was delayed.
    pub(crate) fn has_only_stopped(&self) -> bool {
        self.entries.iter().all(|entry| matches!(entry.fault, Fault::Crash | Fault::PowerFailure | Fault::Restart))
    }

    /// Whether a coordinator may recently have been replaced without learning it, and have kept accepting heartbeats.
    pub(crate) fn may_hide_an_election(&self) -> bool {
        use Fault::{LateMetadata, LateRequests, RandomLinks, SlowLinks};
        self.entries.iter().filter(|entry| entry.servers[0].role == Role::Node).any(|entry| {
            (entry.fault.is_partial() || matches!(entry.fault, SlowLinks | RandomLinks | LateRequests | LateMetadata))
                && entry.ended.unwrap_or_else(Instant::now) > entry.began + seconds(1)
                && entry.lasted_until(seconds(5))
        })
    }

    /// Whether a node has crashed within two seconds after a time.
    pub(crate) fn has_crash_soon_after(&self, time: Instant) -> bool {
        let crashes = |fault| matches!(fault, Fault::Crash | Fault::PowerFailure | Fault::Outage | Fault::SoleSurvivor);
        self.entries.iter().any(|entry| crashes(entry.fault) && (time..time + seconds(2)).contains(&entry.began))
    }

    pub(crate) fn clear(&mut self) {
        self.entries.clear();
    }

    /// Whether a fault of this kind has happened.
    pub(crate) fn contains(&self, fault: Fault) -> bool {
        self.entries.iter().any(|entry| entry.fault == fault)
    }

    /// Whether a request that a server of this role has sent may have arrived after another server took over its work.
    pub(crate) fn may_have_delayed(&self, role: Role) -> bool {
        use Fault::{Freeze, HungDisk, Isolation, OneWayCut, PeerIsolation};
        self.entries.iter().any(|entry| {
            matches!(entry.fault, Freeze | Isolation | PeerIsolation | OneWayCut | HungDisk)
                && [Role::Node, role].contains(&entry.servers[0].role)
        })
    }

    /// The faults that a server has now.
    pub(crate) fn of(&self, server: &Server) -> Vec<Fault> {
        self.current().filter(|entry| entry.affects(server)).map(|entry| entry.fault).collect()
    }

    /// Whether a server has had the time to recover from all faults that can disable it.
    pub(crate) fn is_healthy(&self, server: &Server) -> bool {
        !self
            .entries
            .iter()
            .any(|entry| entry.fault.disables() && entry.affects(server) && entry.lasted_until(RECOVERY))
    }

    /// Whether no node has had a fault for some time.
    pub(super) fn is_quiet(&self, time: Duration) -> bool {
        !self.entries.iter().any(|entry| entry.servers[0].role == Role::Node && entry.lasted_until(time))
    }

    pub(crate) fn affected_nodes(&self) -> BTreeSet<i32> {
        let servers = self.current().flat_map(|entry| &entry.servers);
        servers.filter(|server| server.role == Role::Node).map(|server| server.id).collect()
    }

    pub(crate) fn is_present(&self, fault: Fault) -> bool {
        self.current().any(|entry| entry.fault == fault)
    }

    pub(crate) fn has_any(&self) -> bool {
        self.current().next().is_some()
    }

    fn current(&self) -> impl Iterator<Item = &Entry> {
        self.entries.iter().filter(|entry| entry.ended.is_none())
    }

    pub(crate) fn last_change(&self) -> Instant {
        self.entries.iter().map(|entry| entry.ended.unwrap_or(entry.began)).max().unwrap_or(self.began)
    }

    /// Determines whether enough servers are healthy now.
    pub(crate) fn update(&mut self, world: &World) {
        let nodes = world.servers(Role::Node);
        let failed: Vec<i32> = nodes.iter().filter(|node| !self.is_healthy(node)).map(|node| node.id).collect();
        let voters = world.plan.deployment.voters;
        let has_majority = failed.iter().filter(|id| voters.contains(id)).count() * 2 < voters.len();
        let has_min_isr = failed.iter().filter(|id| world.plan.deployment.is_broker(**id)).count() <= 1;
        self.needs_all_nodes = !failed.is_empty() && (self.needs_all_nodes || !has_majority || !has_min_isr);
        for role in [Role::Node, Role::Connect, Role::Sql] {
            let is_partial = self.current().any(|entry| entry.fault.is_partial() && entry.servers[0].role == role);
            if self.needs_all_nodes || is_partial || !world.servers(role).iter().any(|server| self.is_healthy(server)) {
                self.insufficient_at[role as usize] = Instant::now();
            }
        }
        // A producer's requests time out at a broker without peers, so it finds the new leader, as Kafka's does.
        let is_partial = |entry: &Entry| entry.fault.is_partial() && entry.fault != Fault::PeerIsolation;
        if self.needs_all_nodes || self.current().any(is_partial) {
            self.insufficient_at[Role::Client as usize] = Instant::now();
        }
    }

    /// Since when enough nodes and enough servers of a role are healthy. `Client` means a producer without
    /// transactions.
    pub(crate) fn sufficient_since(&self, role: Role) -> Instant {
        let nodes = if role == Role::Client { role } else { Role::Node };
        self.insufficient_at[nodes as usize].max(self.insufficient_at[role as usize])
    }

    /// The delay that the faults since a time may cause for the clients of a role.
    pub(crate) fn tolerance(&self, role: Role, since: Instant) -> Duration {
        let matters = |entry: &&Entry| {
            entry.lasted_until(since.elapsed() + RECOVERY + entry.fault.tolerance())
                && [Role::Node, role].contains(&entry.servers[0].role)
        };
        // A client can wait for one server after another, but simultaneous faults of one server delay it only once.
        let entries: Vec<_> = self.entries.iter().filter(matters).collect();
        let delay = |(index, entry): (usize, &&Entry)| {
            let covered = entries[..index].iter().map(|earlier| earlier.covers(entry)).max();
            entry.fault.tolerance().saturating_sub(covered.unwrap_or_default())
        };
        entries.iter().enumerate().map(delay).sum()
    }

    /// A server may exit because of a fault of its own, or because it cannot reach the cluster. The faults of a busy
    /// run are too short for that, unless a disk fails.
    pub(crate) fn explains_exit(&self, server: &Server, is_busy: bool) -> bool {
        if is_busy {
            let breaks_disk =
                |entry: &&Entry| matches!(entry.fault, Fault::FailingDisk | Fault::FullDisk | Fault::HungDisk);
            return self
                .entries
                .iter()
                .filter(breaks_disk)
                .any(|entry| entry.affects(server) && entry.lasted_until(RECOVERY));
        }
        !self.is_healthy(server)
            || !self.entries.is_empty() && self.sufficient_since(Role::Node).elapsed() < seconds(60)
    }
}
