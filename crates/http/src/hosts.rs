//! [`Hosts`]: the names under which a server may be asked.
//!
//! A web page can let its own host name lead to this machine (DNS rebinding). For the browser the server then belongs
//! to the page, which may read everything. Its requests still name the page's host in `Host`.

use std::collections::BTreeMap;
use std::net::IpAddr;

use hyper::{Request, header};

/// Endings of names that the public name servers do not answer.
const PRIVATE: [&str; 3] = [".local", ".internal", ".lan"];

/// Names under which containers reach the loopback address of their host.
const CONTAINER_HOSTS: [&str; 2] = ["host.docker.internal", "host.containers.internal"];

/// Names of a server, beside those that only its own network knows.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Hosts(Vec<String>);

impl Hosts {
    /// Reads names, separated by commas.
    pub(crate) fn parse(list: &str) -> Self {
        Self(list.split(',').map(str::trim).filter(|name| !name.is_empty()).map(str::to_owned).collect())
    }

    /// The private names that a hosts file maps only to loopback addresses, so that no other machine can claim them.
    /// Public names are omitted because block lists map hostile sites to loopback, and `.local` names because some
    /// resolvers ask mDNS for them regardless of the file.
    pub(crate) fn loopback_aliases(file: &str) -> Self {
        let mut names = BTreeMap::new();
        for line in file.to_ascii_lowercase().lines() {
            let mut words = line.split('#').next().unwrap_or_default().split_whitespace();
            let is_loopback = words.next().is_some_and(|ip| ip.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback()));
            for name in words.filter(|name| is_private(name) && name.rsplit('.').next() != Some("local")) {
                *names.entry(name.to_owned()).or_insert(true) &= is_loopback;
            }
        }
        Self(names.into_iter().filter_map(|(name, is_loopback)| is_loopback.then_some(name)).collect())
    }

    /// These names and others.
    pub(crate) fn with(&self, names: impl Iterator<Item = String>) -> Self {
        Self(self.0.iter().cloned().chain(names).collect())
    }

    /// The name of a request's `Host` that a web page may have chosen; `None` if there is no such doubt.
    pub(crate) fn stranger<'r, B>(&self, request: &'r Request<B>) -> Option<&'r str> {
        self.unknown(request).filter(|host| !is_private(host))
    }

    /// The request's `Host`, unless it is an IP address, a loopback name or a configured name. Names such as
    /// `site.local` and `site` are unknown, because any machine on the network can claim them with mDNS or LLMNR.
    pub(crate) fn unknown<'r, B>(&self, request: &'r Request<B>) -> Option<&'r str> {
        let of_header = || request.headers().get(header::HOST).and_then(|host| host.to_str().ok());
        let authority = request.uri().authority().map(|authority| authority.as_str()).or_else(of_header)?;
        let host = host_of(authority);
        let name = host.trim_end_matches('.').to_ascii_lowercase();
        let is_loopback = name.rsplit('.').next() == Some("localhost") || CONTAINER_HOSTS.contains(&name.as_str());
        let is_known =
            is_loopback || host.parse::<IpAddr>().is_ok() || self.0.iter().any(|name| name.eq_ignore_ascii_case(host));
        (!is_known).then_some(host)
    }
}

/// Whether public name servers cannot answer for a name.
fn is_private(host: &str) -> bool {
    !host.trim_end_matches('.').contains('.')
        || PRIVATE.iter().any(|ending| host.to_ascii_lowercase().ends_with(ending))
}

/// Whether a host is `localhost` or a loopback address.
#[must_use]
pub fn is_loopback(host: &str) -> bool {
    host.eq_ignore_ascii_case("localhost") || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
}

/// The host of `host:port`, such as a request's `Host`.
#[must_use]
pub fn host_of(authority: &str) -> &str {
    match authority.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
        Some((v6, _)) => v6,
        None => authority.rsplit_once(':').map_or(authority, |(host, _)| host),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_that_no_other_machine_can_claim_are_aliases() {
        let file = "127.0.1.1\tMyHost myhost.lan myhost.local both # comment\n::1 registry\n192.0.2.1 both other\n\
                    #127.0.0.1 old\n127.0.0.1 ads.example\n0.0.0.0 blocked";
        assert_eq!(Hosts::loopback_aliases(file), Hosts::parse("myhost,myhost.lan,registry"));
    }

    #[test]
    fn names_of_the_local_network_are_unknown_unless_configured() {
        let hosts = Hosts::parse("nas.local");
        let is_unknown = |host| hosts.unknown(&Request::builder().header("host", host).body(()).unwrap()).is_some();
        for host in ["site.local", "site.lan:8081", "site.internal", "site", "site.", "localhost.example"] {
            assert!(is_unknown(host), "{host}");
        }
        for host in ["NAS.local:1", "Localhost.", "a.localhost", "[::1]:1", "10.0.0.1", "host.docker.internal:1"] {
            assert!(!is_unknown(host), "{host}");
        }
    }

    #[test]
    fn a_name_that_a_page_can_bind_to_this_machine_is_a_stranger() {
        let hosts = Hosts::parse("kafka.example.com, other.example.com");
        let stranger = |host: &str| {
            let request = Request::builder().uri("/subjects").header("host", host).body(()).unwrap();
            hosts.stranger(&request).map(str::to_owned)
        };
        for known in
            ["localhost:8081", "127.0.0.1:8081", "[::1]:8081", "registry", "registry:8081", "KAFKA.example.com"]
        {
            assert_eq!(stranger(known), None, "{known}");
        }
        for private in ["kafka.localhost", "host.docker.internal:8081", "nas.local"] {
            assert_eq!(stranger(private), None, "{private}");
        }
        assert_eq!(stranger("evil.example:8081").as_deref(), Some("evil.example"));
        assert_eq!(stranger("evil.example.").as_deref(), Some("evil.example."));
        assert_eq!(hosts.stranger(&Request::builder().body(()).unwrap()), None, "HTTP/1.0");
    }
}
