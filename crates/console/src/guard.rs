//! [`Guard`]: who may ask for what. Pure.
//!
//! A web page of anybody runs in the browser of an operator. It must reach neither the console nor the metrics:
//!
//! * its requests name its own site in `Origin` or `Sec-Fetch-Site` (CSRF);
//! * if its host name suddenly resolves to this node, the requests name that host in `Host` (DNS rebinding).
//!
//! Other machines get the metrics, and the console only under host names that the operator has listed.

use std::net::IpAddr;

use ottla_http::{host_of, is_loopback};

/// What the console may do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    /// Read, and write records.
    Full,
    /// Read.
    ReadOnly,
    /// Nothing: no pages and no JSON.
    None,
}

/// The part of the server that a request is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Area {
    /// Health: for everybody, since it names nothing.
    Health,
    /// Metrics.
    Metrics,
    /// The console and its JSON.
    Console,
}

/// The origin of a request.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Caller<'r> {
    pub(crate) peer: IpAddr,
    pub(crate) host: Option<&'r str>,
    pub(crate) origin: Option<&'r str>,
    /// `Sec-Fetch-Site`, which browsers set and pages cannot change.
    pub(crate) fetch_site: Option<&'r str>,
    /// Whether a page of another site may have caused the request by a mere link.
    pub(crate) is_navigation: bool,
}

/// Who may ask for what.
#[derive(Debug, Clone)]
pub(crate) struct Guard {
    pub(crate) access: Access,
    /// Host names under which browsers on other machines may open the console.
    pub(crate) console_hosts: Vec<String>,
    /// Other host names of this node.
    pub(crate) own_hosts: Vec<String>,
}

impl Guard {
    /// Checks a request.
    ///
    /// # Errors
    /// A sentence with the reason, and with the property that would allow it.
    pub(crate) fn check(&self, area: Area, caller: &Caller<'_>) -> Result<(), String> {
        if area == Area::Health {
            return Ok(());
        }
        let Some(authority) = caller.host else { return Err("the request has no Host header".to_owned()) };
        let host = host_of(authority);
        let is_named = |names: &[String]| names.iter().any(|name| name.eq_ignore_ascii_case(host));
        let is_known = match area {
            Area::Console => is_loopback(host) || is_named(&self.console_hosts),
            // Only a name can be rebound to another address.
            _ => is_loopback(host) || is_ip(host) || is_named(&self.own_hosts) || is_named(&self.console_hosts),
        };
        if !is_known {
            return Err(format!("unknown host `{host}`: add it to ottla.console.hosts if it is a name of this node"));
        }
        if area == Area::Console && self.console_hosts.is_empty() && !unmapped(caller.peer).is_loopback() {
            return Err(
                "the console is only accessible from this machine: list the node's host names in ottla.console.hosts"
                    .into(),
            );
        }
        let is_same_origin = |origin: &str| origin.split_once("://").is_some_and(|(_, from)| from == authority);
        if caller.origin.is_some_and(|origin| !is_same_origin(origin)) {
            return Err("cross-site requests are not allowed".to_owned());
        }
        match caller.fetch_site {
            None | Some("same-origin" | "none") => Ok(()),
            Some(_) if caller.is_navigation => Ok(()),
            Some(_) => Err("cross-site requests are not allowed".to_owned()),
        }
    }
}

fn is_ip(host: &str) -> bool {
    host.parse::<IpAddr>().is_ok()
}

/// The IPv4 address that a socket for both kinds shows as IPv6.
fn unmapped(ip: IpAddr) -> IpAddr {
    ip.to_canonical()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn guard(console_hosts: &[&str]) -> Guard {
        let owned = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
        Guard { access: Access::Full, console_hosts: owned(console_hosts), own_hosts: owned(&["kafka-1.example.com"]) }
    }

    fn caller<'r>(peer: &str, host: &'r str) -> Caller<'r> {
        let peer = peer.parse().unwrap();
        Caller { peer, host: Some(host), origin: None, fetch_site: None, is_navigation: false }
    }

    #[test]
    fn only_this_machine_gets_the_console_without_a_further_word() {
        let guard = guard(&[]);
        for host in ["localhost:8080", "127.0.0.1:8080", "[::1]:8080", "LOCALHOST"] {
            assert_eq!(guard.check(Area::Console, &caller("127.0.0.1", host)), Ok(()), "{host}");
        }
        assert_eq!(guard.check(Area::Console, &caller("::ffff:127.0.0.1", "localhost")), Ok(()));
        assert!(guard.check(Area::Console, &caller("10.0.0.7", "localhost:8080")).is_err());
        assert!(guard.check(Area::Console, &caller("10.0.0.7", "kafka-1.example.com:8080")).is_err());
    }

    #[test]
    fn a_rebound_name_reaches_nothing() {
        for area in [Area::Console, Area::Metrics] {
            let refused = guard(&[]).check(area, &caller("127.0.0.1", "evil.example:8080")).unwrap_err();
            assert!(refused.contains("evil.example") && refused.contains("ottla.console.hosts"), "{refused}");
        }
        assert_eq!(guard(&[]).check(Area::Health, &caller("10.0.0.7", "evil.example")), Ok(()));
    }

    #[test]
    fn prometheus_reads_from_everywhere_under_every_name_of_the_node() {
        for host in ["10.0.0.5:8080", "kafka-1.example.com:8080", "localhost"] {
            assert_eq!(guard(&[]).check(Area::Metrics, &caller("10.0.0.7", host)), Ok(()), "{host}");
        }
    }

    #[test]
    fn listed_names_open_the_console_to_other_machines() {
        let guard = guard(&["kafka.example.com"]);
        assert_eq!(guard.check(Area::Console, &caller("10.0.0.7", "kafka.example.com:8080")), Ok(()));
        assert!(guard.check(Area::Console, &caller("10.0.0.7", "other.example.com")).is_err());
    }

    #[test]
    fn pages_of_other_sites_are_refused() {
        let from = |origin, fetch_site, is_navigation| {
            let caller = Caller { origin, fetch_site, is_navigation, ..caller("127.0.0.1", "localhost:8080") };
            guard(&[]).check(Area::Console, &caller)
        };
        assert_eq!(from(Some("http://localhost:8080"), Some("same-origin"), false), Ok(()));
        assert!(from(Some("http://localhost:3000"), None, false).is_err(), "another port is another site");
        assert!(from(Some("null"), None, false).is_err());
        assert!(from(None, Some("cross-site"), false).is_err());
        assert_eq!(from(None, Some("cross-site"), true), Ok(()), "a link to the console");
    }
}
