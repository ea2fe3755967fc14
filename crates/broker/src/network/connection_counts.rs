//! Connection limits: `max.connections`, `max.connections.per.ip` and its overrides. Changed limits apply to new
//! connections only. Kafka class: `ConnectionQuotas`.
//!
//! At `max.connections` a new connection waits until another one closes. Above the limit of its address it is closed.
//! Connections between nodes have a total of their own, so that clients cannot keep replicas or voters apart.
//! A listener that clients share with replication has a reserve for brokers instead.
//!
//! Both totals end below the process's limit of file descriptors, so that logs can always open their files.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use arc_swap::ArcSwap;
use ottla_env::collections::HashMap;
use ottla_env::log_limit::LogLimit;
use ottla_env::{net, process, task, time};
use ottla_metadata::config::DynamicBrokerConfig;
use ottla_storage::LogManager;
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::descriptors::DescriptorLoan;

/// Pause before host names that did not resolve are looked up again.
const LOOK_UP_AGAIN: Duration = Duration::from_secs(10);

/// Connections of each kind that are accepted whatever the process's limit of file descriptors is. Each node opens up
/// to five connections to the active controller.
const LEAST: u32 = 40;

/// Sixteenths of the process's file descriptors for connections of clients.
const OF_CLIENTS: u64 = 5;

/// Time after which a waiting connection looks again for an unused one that it can replace.
const LOOK_AGAIN: Duration = Duration::from_secs(1);

/// Configured connection limits.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Limits {
    /// Connections of clients.
    total: u32,
    /// Connections between nodes.
    nodes: u32,
    /// Whether file descriptors limit the totals, and not `max.connections`.
    is_of_process: bool,
    per_address: u32,
    /// Overrides by address.
    addresses: HashMap<IpAddr, u32>,
    /// Overrides by host name, with the addresses that the name resolved to.
    hosts: Vec<Host>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Host {
    name: String,
    limit: u32,
    addresses: Vec<IpAddr>,
}

/// A part of the process's file descriptors.
fn share(sixteenths: u64) -> u32 {
    u32::try_from(process::descriptor_limit() / 16 * sixteenths).unwrap_or(u32::MAX).max(LEAST)
}

impl Limits {
    /// Reads the limits from the configuration.
    #[must_use]
    pub fn of(config: &DynamicBrokerConfig) -> Self {
        let mut limits = Self {
            total: config.max_connections.min(share(OF_CLIENTS)),
            nodes: config.max_connections.min(share(1)),
            is_of_process: config.max_connections > share(OF_CLIENTS),
            per_address: config.max_connections_per_ip,
            addresses: HashMap::default(),
            hosts: Vec::new(),
        };
        for (host, limit) in &config.max_connections_per_ip_overrides {
            match host.parse::<IpAddr>() {
                Ok(address) => {
                    limits.addresses.insert(address.to_canonical(), *limit);
                }
                Err(_) => limits.hosts.push(Host { name: host.clone(), limit: *limit, addresses: Vec::new() }),
            }
        }
        limits
    }

    /// Limit of an address. An override by address precedes one by host name.
    fn of_address(&self, address: IpAddr) -> u32 {
        let of_host = || self.hosts.iter().find(|host| host.addresses.contains(&address)).map(|host| host.limit);
        self.addresses.get(&address).copied().or_else(of_host).unwrap_or(self.per_address)
    }

    /// Copies the resolved addresses of host names that `others` contains too.
    fn know(&mut self, others: &Self) {
        for host in &mut self.hosts {
            if let Some(known) = others.hosts.iter().find(|known| known.name == host.name) {
                host.addresses.clone_from(&known.addresses);
            }
        }
    }
}

/// Whose connections a listener accepts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Peers {
    /// Clients, and brokers if they have no listener of their own.
    Clients,
    /// Brokers or controllers only.
    Nodes,
    /// Connections beyond the limit for clients on a shared listener. Only those of brokers are served.
    Reserve,
}

/// The limit that a new connection exceeds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(super) enum Refused {
    #[error("max.connections or the file descriptor limit for connections reached ({0})")]
    Total(u32),
    #[error("max.connections.per.ip or its override ({0}) reached for this address")]
    Address(u32),
}

#[derive(Debug, Default)]
struct Open {
    clients: u32,
    nodes: u32,
    reserve: u32,
    by_address: HashMap<IpAddr, u32>,
}

impl Open {
    fn total(&mut self, peers: Peers) -> &mut u32 {
        match peers {
            Peers::Clients => &mut self.clients,
            Peers::Nodes => &mut self.nodes,
            Peers::Reserve => &mut self.reserve,
        }
    }
}

/// Open connections by client address. All listeners share it.
#[derive(Debug)]
pub struct ConnectionCounts {
    open: Mutex<Open>,
    /// Notified when a connection closes or the limits change.
    changed: Notify,
    limits: ArcSwap<Limits>,
    next_id: AtomicU64,
    loan: DescriptorLoan,
    warnings: LogLimit,
}

impl ConnectionCounts {
    /// Starts without connections.
    #[must_use]
    pub fn new(limits: Limits) -> Self {
        Self {
            open: Mutex::default(),
            changed: Notify::new(),
            limits: ArcSwap::from_pointee(limits),
            next_id: AtomicU64::new(0),
            loan: DescriptorLoan::new(share(OF_CLIENTS)),
            warnings: LogLimit::new(),
        }
    }

    /// Lets segment files use the file descriptors that the current clients leave.
    pub(super) async fn lend_descriptors(&self, logs: &Arc<LogManager>) {
        let clients = self.open.lock().clients;
        self.loan.adjust(clients, logs).await;
    }

    /// Whether clients have reached their limit.
    pub(crate) fn is_full(&self) -> bool {
        self.open.lock().clients >= self.limits.load().total
    }

    /// Sets the limits for new connections. Host names that resolved before keep their addresses.
    pub(crate) fn set_limits(&self, mut limits: Limits) {
        limits.know(&self.limits.load());
        self.limits.store(Arc::new(limits));
        self.changed.notify_waiters();
    }

    /// As [`Self::enter`], but waits while `max.connections` are open. `make_room` may close an idle connection.
    /// Its argument says whether the process has no file descriptors for more connections.
    pub(super) async fn wait_and_enter(
        &self,
        address: IpAddr,
        peers: Peers,
        make_room: impl Fn(bool),
    ) -> Result<u64, Refused> {
        self.wait_until(|| self.enter(address, peers), make_room).await
    }

    /// Waits until a connection in the reserve can count as a client.
    pub(super) async fn leave_reserve(&self, make_room: impl Fn(bool)) {
        let transfer = || {
            let (limit, mut open) = (self.limits.load().total, self.open.lock());
            if open.clients >= limit {
                return Err(Refused::Total(limit));
            }
            (open.clients, open.reserve) = (open.clients + 1, open.reserve - 1);
            Ok(())
        };
        // The address has been counted already, so nothing refuses the connection.
        let _ = self.wait_until(transfer, make_room).await;
        self.changed.notify_waiters();
    }

    async fn wait_until<T>(
        &self,
        enter: impl Fn() -> Result<T, Refused>,
        make_room: impl Fn(bool),
    ) -> Result<T, Refused> {
        loop {
            // Subscribe before the check, so that no closed connection in between is missed.
            let changed = self.changed.notified();
            tokio::pin!(changed);
            changed.as_mut().enable();
            match enter() {
                Err(Refused::Total(limit)) => {
                    let is_of_process = self.limits.load().is_of_process;
                    if let Some(suppressed) = self.warnings.allow("total") {
                        tracing::warn!(
                            event = "max_connections_reached",
                            limit,
                            limited_by = if is_of_process { "ulimit -n" } else { "max.connections" },
                            suppressed,
                            "connection limit reached; new connections wait or replace idle ones"
                        );
                    }
                    make_room(is_of_process);
                    let _ = time::timeout(LOOK_AGAIN, changed).await;
                }
                entered => return entered,
            }
        }
    }

    /// Counts a new connection and returns its id. IPv4 addresses that a dual-stack socket maps to IPv6 count as IPv4.
    fn enter(&self, address: IpAddr, peers: Peers) -> Result<u64, Refused> {
        let address = address.to_canonical();
        let limits = self.limits.load();
        let mut open = self.open.lock();
        let total = match peers {
            Peers::Clients => limits.total,
            Peers::Nodes => limits.nodes,
            Peers::Reserve => limits.nodes.max(LEAST),
        };
        if *open.total(peers) >= total {
            return Err(Refused::Total(total));
        }
        let count = open.by_address.get(&address).copied().unwrap_or_default();
        let limit = limits.of_address(address);
        if count >= limit {
            return Err(Refused::Address(limit));
        }
        open.by_address.insert(address, count + 1);
        *open.total(peers) += 1;
        Ok(self.next_id.fetch_add(1, Ordering::Relaxed))
    }

    /// Makes waiting connections look again for one that they can replace.
    pub(super) fn wake(&self) {
        self.changed.notify_waiters();
    }

    pub(super) fn leave(&self, address: IpAddr, peers: Peers) {
        let address = address.to_canonical();
        let mut open = self.open.lock();
        if let Some(count) = open.by_address.get_mut(&address) {
            *count -= 1;
            if *count == 0 {
                open.by_address.remove(&address);
            }
            *open.total(peers) -= 1;
        }
        drop(open);
        self.changed.notify_waiters();
    }
}

/// Resolves the host names of `max.connections.per.ip.overrides` in the background, and retries until all resolve or
/// the configuration changes. An override applies once its host name resolved.
pub(crate) fn find_hosts(counts: Arc<ConnectionCounts>) {
    let is_unknown = |limits: &Limits| limits.hosts.iter().any(|host| host.addresses.is_empty());
    let mut limits = counts.limits.load_full();
    if !is_unknown(&limits) {
        return;
    }
    task::spawn("hosts of max.connections.per.ip.overrides", async move {
        loop {
            let mut found = Limits::clone(&limits);
            for host in found.hosts.iter_mut().filter(|host| host.addresses.is_empty()) {
                match net::resolve(&host.name, 0).await {
                    Ok(addresses) => host.addresses = addresses.iter().map(|a| a.ip().to_canonical()).collect(),
                    Err(cause) => tracing::warn!(host = host.name, %cause,
                        "cannot resolve a host in max.connections.per.ip.overrides; its limit does not apply yet"),
                }
            }
            let found = Arc::new(found);
            let before = counts.limits.compare_and_swap(&limits, Arc::clone(&found));
            // After a configuration change another task resolves the new host names.
            if !Arc::ptr_eq(&before, &limits) || !is_unknown(&found) {
                return;
            }
            limits = found;
            time::sleep(LOOK_UP_AGAIN).await;
            if !Arc::ptr_eq(&counts.limits.load(), &limits) {
                return;
            }
        }
    });
}

#[cfg(test)]
mod tests {
    use std::future::Future;
    use std::pin::pin;
    use std::task::{Context, Poll, Waker};

    use ottla_env::task::Runtime;
    use ottla_metadata::MetadataImage;
    use ottla_metadata::config::{BrokerConfig, Settings};

    use super::*;

    const CLIENTS: Peers = Peers::Clients;

    fn limits(total: u32, per_address: u32, overrides: &[(IpAddr, u32)]) -> Limits {
        let addresses = overrides.iter().copied().collect();
        Limits { total, nodes: total, is_of_process: false, per_address, addresses, hosts: Vec::new() }
    }

    #[test]
    fn limits_apply_per_address_and_in_total() {
        let counts = ConnectionCounts::new(limits(3, 2, &[]));
        let (a, b): (IpAddr, IpAddr) = ([127, 0, 0, 1].into(), [127, 0, 0, 2].into());
        assert!(counts.enter(a, CLIENTS).is_ok());
        assert!(counts.enter(a, CLIENTS).is_ok());
        assert_eq!(counts.enter(a, CLIENTS), Err(Refused::Address(2)));
        assert!(counts.enter(b, CLIENTS).is_ok());
        assert_eq!(counts.enter(b, CLIENTS), Err(Refused::Total(3)));
        counts.leave(a, CLIENTS);
        assert!(counts.enter(a, CLIENTS).is_ok());
    }

    /// A crowd of connections took all file descriptors, and a log directory went offline for want of one.
    #[test]
    fn connections_leave_descriptors_to_the_logs() {
        let (config, _) = BrokerConfig::from_settings(&Settings::first_run()).unwrap();
        let limits = Limits::of(&DynamicBrokerConfig::resolve(&config, &MetadataImage::default().configs));
        let (connections, all) = (u64::from(limits.total) + u64::from(limits.nodes), process::descriptor_limit());
        assert!(connections <= (all / 2).max(2 * u64::from(LEAST)), "{connections} of {all}");
    }

    /// A broker that restarted could not fetch from one at its limit.
    #[test]
    fn clients_take_no_connection_from_nodes() {
        let counts = ConnectionCounts::new(limits(1, 9, &[]));
        let a: IpAddr = [127, 0, 0, 1].into();
        assert!(counts.enter(a, CLIENTS).is_ok() && counts.enter(a, Peers::Nodes).is_ok());
        assert_eq!(counts.enter(a, Peers::Nodes), Err(Refused::Total(1)), "both are bounded");
        counts.leave(a, Peers::Nodes);
        assert_eq!(counts.enter(a, CLIENTS), Err(Refused::Total(1)));
        assert!(counts.enter(a, Peers::Nodes).is_ok());
    }

    /// Kafka leaves connections above `max.connections` in the queue of the listener.
    #[test]
    fn at_the_total_limit_a_connection_waits_for_another_to_close() {
        // The wait has a timer, which needs a runtime.
        Runtime::new(1).unwrap().block_on(async {
            let counts = ConnectionCounts::new(limits(1, 9, &[]));
            let (a, b): (IpAddr, IpAddr) = ([127, 0, 0, 1].into(), [127, 0, 0, 2].into());
            assert!(counts.enter(a, CLIENTS).is_ok());
            let mut cx = Context::from_waker(Waker::noop());
            let mut waiting = pin!(counts.wait_and_enter(b, CLIENTS, |_| ()));
            assert!(waiting.as_mut().poll(&mut cx).is_pending());
            counts.leave(a, CLIENTS);
            assert!(matches!(waiting.as_mut().poll(&mut cx), Poll::Ready(Ok(_))));
            let mut waiting = pin!(counts.wait_and_enter(a, CLIENTS, |_| ()));
            assert!(waiting.as_mut().poll(&mut cx).is_pending());
            counts.set_limits(limits(2, 9, &[]));
            assert!(waiting.as_mut().poll(&mut cx).is_ready(), "a higher limit");
        });
    }

    /// Host names must not resolve again after a change: with `max.connections.per.ip=0` that closed every connection.
    #[test]
    fn addresses_of_hosts_stay_known_over_a_change() {
        let a: IpAddr = [127, 0, 0, 1].into();
        let host = |limit, addresses| Host { name: "h".into(), limit, addresses };
        let counts = ConnectionCounts::new(Limits { hosts: vec![host(2, vec![a])], ..limits(10, 0, &[]) });
        assert!(counts.enter(a, CLIENTS).is_ok());
        counts.set_limits(Limits { hosts: vec![host(3, Vec::new())], ..limits(9, 0, &[]) });
        assert!(counts.enter(a, CLIENTS).is_ok() && counts.enter(a, CLIENTS).is_ok());
        assert_eq!(counts.enter(a, CLIENTS), Err(Refused::Address(3)), "its new limit");
        counts.set_limits(limits(9, 0, &[]));
        assert_eq!(counts.enter(a, CLIENTS), Err(Refused::Address(0)), "no override");
    }

    #[test]
    fn an_address_of_ipv4_is_the_same_on_a_socket_of_both_kinds() {
        let (a, mapped): (IpAddr, IpAddr) = ([127, 0, 0, 1].into(), "::ffff:127.0.0.1".parse().unwrap());
        let counts = ConnectionCounts::new(limits(10, 9, &[(a, 2)]));
        assert!(counts.enter(mapped, CLIENTS).is_ok() && counts.enter(a, CLIENTS).is_ok());
        assert_eq!(counts.enter(mapped, CLIENTS), Err(Refused::Address(2)));
        counts.leave(mapped, CLIENTS);
        assert!(counts.enter(a, CLIENTS).is_ok());
    }

    #[test]
    fn limits_change_while_connections_are_open() {
        let a: IpAddr = [127, 0, 0, 1].into();
        let counts = ConnectionCounts::new(limits(10, 1, &[]));
        assert!(counts.enter(a, CLIENTS).is_ok());
        assert_eq!(counts.enter(a, CLIENTS), Err(Refused::Address(1)));
        counts.set_limits(limits(10, 1, &[(a, 2)]));
        assert!(counts.enter(a, CLIENTS).is_ok(), "an override");
        counts.set_limits(limits(1, 9, &[]));
        assert_eq!(counts.enter(a, CLIENTS), Err(Refused::Total(1)), "open connections count");
        counts.set_limits(limits(9, 9, &[(a, 0)]));
        assert_eq!(counts.enter(a, CLIENTS), Err(Refused::Address(0)));
    }
}
