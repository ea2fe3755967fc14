//! GET from the HTTP address of a node, whose metrics `ottla top` and `ottla doctor` read.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_client::ClientConfig;
use ottla_client::config::ConfigError;
use ottla_client::connection::Address;
use ottla_env::net;
use ottla_http::{HttpClient, Request, StatusCode, basic_authorization, header, is_loopback};
use ottla_security::ClientSecurity;

/// Largest response: a node with 20,000 partitions writes some 20 MB of metrics.
const RESPONSE_MAX: usize = 64 << 20;
/// Time for a request with its response.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Whether all bootstrap servers are addresses of this machine's loopback.
pub async fn is_local(servers: &[String]) -> bool {
    for server in servers {
        let Some(address) = Address::parse(server) else { return false };
        let found = net::resolve(&address.host, address.port).await.unwrap_or_default();
        if found.is_empty() || !found.iter().all(|address| address.ip().is_loopback()) {
            return false;
        }
    }
    true
}

/// The HTTP server of a broker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Target {
    is_secure: bool,
    host: String,
    port: u16,
}

/// The HTTP server of a broker by its `ottla.http.listener`; `None` if it cannot be reached from here.
pub fn target(listener: &str, advertised: &str, is_local: bool) -> Option<Target> {
    let (scheme, address) = listener.split_once("://").unwrap_or(("http", listener));
    let (host, port) = address.trim_end_matches('/').rsplit_once(':')?;
    let port = port.parse().ok().filter(|port| *port > 0)?;
    let host = match host.trim_start_matches('[').trim_end_matches(']') {
        "" | "0.0.0.0" | "::" => advertised,
        "localhost" | "127.0.0.1" | "::1" if !is_local => return None,
        host => host,
    };
    Some(Target { is_secure: scheme.eq_ignore_ascii_case("https"), host: host.to_owned(), port })
}

impl Target {
    /// Asks for a path. The `ssl.*` properties of the command hold for HTTPS, too. If the server requires a login, it
    /// gets the command's password, unless that would cross a network unencrypted.
    pub async fn get(&self, path: &str, config: &ClientConfig) -> io::Result<String> {
        let Self { is_secure, host, port } = self;
        let is_private = *is_secure || is_loopback(host);
        let host = if host.contains(':') { format!("[{host}]") } else { host.clone() };
        let (scheme, tls) =
            if *is_secure { ("https", security(config).map_err(io::Error::other)?.tls()) } else { ("http", None) };
        let client = HttpClient::parse(&format!("{scheme}://{host}:{port}"), None, || Ok(tls));
        let client = client.map_err(io::Error::other)?.with_largest_answer(RESPONSE_MAX);
        let mut request = Request::get(path).body(Bytes::new()).map_err(io::Error::other)?;
        let response = client.request(request.clone(), TIMEOUT).await?;
        let login = (response.0 == StatusCode::UNAUTHORIZED && is_private).then(|| config.security.password());
        let Some((user, password)) = login.flatten() else { return text(response) };
        let login = basic_authorization(&format!("{user}:{}", password.reveal()));
        request.headers_mut().insert(header::AUTHORIZATION, login.parse().map_err(io::Error::other)?);
        text(client.request(request, TIMEOUT).await?)
    }
}

/// The body of a response with status 200.
fn text((status, body): (u16, Vec<u8>)) -> io::Result<String> {
    let body = String::from_utf8_lossy(&body);
    match status {
        200 => Ok(body.into_owned()),
        _ => Err(io::Error::other(format!("status {status}: {}", body.trim()))),
    }
}

/// TLS without SASL, whatever the Kafka listener has.
fn security(config: &ClientConfig) -> Result<Arc<ClientSecurity>, ConfigError> {
    let mut security = config.security.clone();
    security.set("security.protocol", "SSL")?;
    Ok(security.resolve()?.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_has_the_status_and_the_body() {
        assert_eq!(text((200, "a 1\n".into())).unwrap(), "a 1\n");
        assert_eq!(text((403, "unknown host\n".into())).unwrap_err().to_string(), "status 403: unknown host");
    }

    #[test]
    fn the_address_is_that_of_the_listener_or_the_advertised_host() {
        let found = |listener: &str, is_local| {
            let Target { is_secure, host, port } = target(listener, "kafka-1", is_local)?;
            Some((is_secure, host, port))
        };
        assert_eq!(found(":8080", false), Some((false, "kafka-1".to_owned(), 8080)));
        assert_eq!(found("https://0.0.0.0:8443", false), Some((true, "kafka-1".to_owned(), 8443)));
        assert_eq!(found("10.0.0.1:8080", false), Some((false, "10.0.0.1".to_owned(), 8080)));
        assert_eq!(found("[::1]:8080", true), Some((false, "::1".to_owned(), 8080)));
        assert_eq!((found("127.0.0.1:8080", false), found("", true), found("127.0.0.1:0", true)), (None, None, None));
    }
}
