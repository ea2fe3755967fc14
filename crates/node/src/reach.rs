//! [`Reach`]: whom the Kafka listeners admit at each address of the node. The HTTP servers admit no more.

use std::net::IpAddr;
use std::sync::Arc;

use ottla_broker::lifecycle::BoundListener;
use ottla_broker::security::node_security::NodeSecurity;
use ottla_metadata::config::BrokerConfig;

/// The listeners for clients. Those of a node without a broker are its controller listeners.
#[derive(Debug)]
pub(crate) struct Reach {
    pub(crate) config: Arc<BrokerConfig>,
    security: Arc<NodeSecurity>,
    /// Names and bound addresses.
    listeners: Vec<(String, IpAddr)>,
}

/// Whether a client that reaches the node at `local` also reaches a socket that is bound to `bound`. A client on
/// loopback runs on this machine, and reaches all.
fn reaches(local: IpAddr, bound: IpAddr) -> bool {
    local.is_loopback() || local == bound || bound.is_unspecified() && (bound.is_ipv6() || local.is_ipv4())
}

impl Reach {
    pub(crate) fn new(config: &Arc<BrokerConfig>, bound: &[BoundListener], security: &Arc<NodeSecurity>) -> Self {
        let listeners =
            bound.iter().filter(|bound| bound.listener.is_controller != config.roles.broker).filter_map(|bound| {
                Some((bound.listener.name.clone(), bound.socket.local_addr().ok()?.ip().to_canonical()))
            });
        Self { config: Arc::clone(config), security: Arc::clone(security), listeners: listeners.collect() }
    }

    fn at(&self, local: IpAddr) -> impl Iterator<Item = &str> {
        self.listeners.iter().filter(move |(_, bound)| reaches(local, *bound)).map(|(name, _)| name.as_str())
    }

    /// Whether a listener at this address currently admits clients without a login and without a certificate.
    pub(crate) fn admits_anonymous(&self, local: IpAddr) -> bool {
        self.at(local).any(|listener| self.security.admits_anonymous(listener))
    }

    /// Whether a listener at this address accepts every password that the node accepts. All listeners share the SCRAM
    /// users, but each has its own PLAIN users.
    pub(crate) fn accepts_passwords(&self, local: IpAddr) -> bool {
        let offered = Vec::from_iter(self.at(local).flat_map(|listener| self.security.mechanisms(listener)));
        let elsewhere = self.listeners.iter().filter(|(_, bound)| !reaches(local, *bound));
        let mut others = elsewhere.flat_map(|(listener, _)| self.security.mechanisms(listener));
        !offered.is_empty()
            && others.all(|name| name != "PLAIN" && (!name.starts_with("SCRAM") || offered.contains(&name)))
    }

    /// Whether the node has neither an authorizer nor a listener that requires authentication.
    pub(crate) fn is_unsecured(&self) -> bool {
        self.config.authorizer_class_name.is_empty()
            && self.listeners.iter().all(|(listener, _)| self.security.admits_anonymous(listener))
    }

    /// The addresses to which the listeners are bound.
    pub(crate) fn addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.listeners.iter().map(|(_, bound)| *bound)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_reaches_the_sockets_at_its_address() {
        for (local, bound, expected) in [
            ("192.0.2.1", "192.0.2.1", true),
            ("192.0.2.1", "10.0.0.1", false),
            ("192.0.2.1", "127.0.0.1", false),
            ("192.0.2.1", "0.0.0.0", true),
            ("192.0.2.1", "::", true),
            ("2001:db8::1", "0.0.0.0", false),
            ("::1", "10.0.0.1", true),
        ] {
            assert_eq!(reaches(local.parse().unwrap(), bound.parse().unwrap()), expected, "{local} {bound}");
        }
    }
}
