//! [`Listener`]: an address of the property `listeners`.

use std::fmt;
use std::io;
use std::net::SocketAddr;

use ottla_env::net;

/// The host for all addresses of the machine.
const ALL: &str = "0.0.0.0";

/// An address of the property `listeners`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Listener {
    /// Whether it has TLS: `https://`.
    pub is_secure: bool,
    /// Host name or IP address; `0.0.0.0` for all.
    pub host: String,
    /// Port.
    pub port: u16,
}

impl fmt::Display for Listener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { is_secure, host, port } = self;
        let scheme = if *is_secure { "https" } else { "http" };
        if host.contains(':') { write!(f, "{scheme}://[{host}]:{port}") } else { write!(f, "{scheme}://{host}:{port}") }
    }
}

impl Listener {
    /// The form of the property.
    pub(crate) const EXPECTED: &str = "http://HOST:PORT or https://HOST:PORT, separated by commas";

    /// A port on all addresses of the machine.
    pub(crate) fn everywhere(port: u16) -> Self {
        Self { is_secure: false, host: ALL.to_owned(), port }
    }

    /// Reads a list: the first address, and the others. `None` if it is empty, or one of its addresses is wrong.
    pub(crate) fn parse_all(listeners: &str) -> Option<(Self, Vec<Self>)> {
        let texts = listeners.split(',').map(str::trim).filter(|text| !text.is_empty());
        let mut all = texts.map(Self::parse).collect::<Option<Vec<_>>>()?.into_iter();
        Some((all.next()?, all.collect()))
    }

    fn parse(listener: &str) -> Option<Self> {
        let (scheme, address) = listener.split_once("://").unwrap_or(("http", listener));
        let is_secure = scheme.eq_ignore_ascii_case("https");
        let (host, port) = address.trim_end_matches('/').rsplit_once(':')?;
        let host = host.trim_start_matches('[').trim_end_matches(']');
        let host = if host.is_empty() { ALL } else { host };
        let listener = Self { is_secure, host: host.to_owned(), port: port.parse().ok()? };
        (is_secure || scheme.eq_ignore_ascii_case("http")).then_some(listener)
    }

    /// Whether it has all addresses of the machine, so that its host names none of them.
    #[must_use]
    pub fn is_everywhere(&self) -> bool {
        matches!(self.host.as_str(), ALL | "::")
    }

    /// The addresses of the host.
    pub(crate) async fn resolve(&self) -> io::Result<Vec<SocketAddr>> {
        net::resolve(&self.host, self.port).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_has_addresses_with_and_without_tls() {
        let (first, others) = Listener::parse_all("HTTP://:8084, https://[::1]:8443/,registry:81,").unwrap();
        let texts: Vec<_> = others.iter().map(Listener::to_string).collect();
        assert_eq!(
            (first.to_string().as_str(), texts),
            ("http://0.0.0.0:8084", vec!["https://[::1]:8443".to_owned(), "http://registry:81".to_owned()])
        );
        assert!(first.is_everywhere() && !others[0].is_everywhere());
        for bad in ["", ",", "http://host", "ftp://host:21", "http://a:1,https://b:x"] {
            assert_eq!(Listener::parse_all(bad), None, "{bad}");
        }
    }
}
