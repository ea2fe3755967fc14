//! Opens connections: tries the addresses of a name, and negotiates versions on each.

use std::future::Future;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt};
use ottla_env::log_limit::LogLimit;
use ottla_env::net::{self, TcpStream};
use ottla_env::time;
use ottla_protocol::messages::api_versions_request::ApiVersionsRequest;
use ottla_security::Transport;

use super::shared::OnLost;
use super::{Address, Boxed, Connection, ConnectionOptions, versions};
use crate::error::ConnectionError;
use crate::metrics::Traffic;
use crate::requests::Request;

/// An attempt that is this old no longer holds up the next address of the name. It goes on beside the next one.
const NEXT_ADDRESS_AFTER: Duration = Duration::from_secs(1);
/// The newest ApiVersions request that every service understands. Some reset the connection at a newer one instead of
/// answering UNSUPPORTED_VERSION.
const SAFE_API_VERSIONS: i16 = 3;
/// Idle time before the first TCP keepalive probe. Azure drops idle connections silently after 240 s, AWS after 350 s.
const KEEPALIVE_IDLE: Duration = Duration::from_secs(60);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(10);
const KEEPALIVE_PROBES: u32 = 6;

/// Limits the warnings about the addresses of other nodes.
static WARNINGS: LogLimit = LogLimit::new();

impl Connection {
    /// Connects and negotiates versions (ApiVersions, KIP-511). Tries all addresses of the name.
    ///
    /// # Errors
    /// When the name does not resolve, no address accepts, the peer speaks no Kafka, or all of it takes longer than
    /// [`ConnectionOptions::setup_timeout`].
    pub async fn connect(address: &Address, options: &ConnectionOptions) -> Result<Self, ConnectionError> {
        Self::open(address, None, options).await
    }

    /// As [`Self::connect`], from one node of a cluster to another. Uses the last known addresses while DNS is
    /// unavailable. A negative `node_id` accepts any node.
    ///
    /// # Errors
    /// As [`Self::connect`], and when the address belongs to an Ottla node with another id.
    #[doc(hidden)]
    pub async fn connect_to_node(
        node_id: i32,
        address: &Address,
        options: &ConnectionOptions,
    ) -> Result<Self, ConnectionError> {
        Self::open(address, Some(node_id).filter(|id| *id >= 0), options).await
    }

    fn open<'a>(
        address: &'a Address,
        node: Option<i32>,
        options: &'a ConnectionOptions,
    ) -> Boxed<'a, Result<Self, ConnectionError>> {
        Box::pin(async move {
            time::timeout(options.setup_timeout, Self::connect_to_any(address, node, options)).await.unwrap_or_else(
                |_| Err(ConnectionError::ConnectTimeout { address: address.to_string(), after: options.setup_timeout }),
            )
        })
    }

    async fn connect_to_any(
        address: &Address,
        node: Option<i32>,
        options: &ConnectionOptions,
    ) -> Result<Self, ConnectionError> {
        let resolve_error =
            |source| ConnectionError::Resolve { address: address.to_string(), source: Arc::new(source) };
        let candidates = resolve(address, node).await.map_err(resolve_error)?;
        let attempts =
            candidates.clone().into_iter().map(|candidate| Self::connect_to(candidate, address, node, options));
        let connected = tokio::select! {
            biased;
            connected = first_success(attempts, NEXT_ADDRESS_AFTER) => connected,
            moved = Self::connect_to_new_address(candidates, address, node, options) => Some(Ok(moved)),
        };
        connected.unwrap_or_else(|| {
            let source = std::io::Error::new(std::io::ErrorKind::NotFound, "the host name has no address");
            Err(resolve_error(source))
        })
    }

    /// Resolves the name again and again, and connects to an address that was not tried. A container that restarts
    /// gets a new address, and the old one answers nothing.
    async fn connect_to_new_address(
        mut tried: Vec<SocketAddr>,
        address: &Address,
        node: Option<i32>,
        options: &ConnectionOptions,
    ) -> Self {
        let mut pause = NEXT_ADDRESS_AFTER;
        loop {
            time::sleep(pause).await;
            if node.is_none() {
                pause += pause / 2;
            }
            let candidates = net::resolve(&address.host, address.port).await.unwrap_or_default();
            let Some(new) = candidates.into_iter().find(|candidate| !tried.contains(candidate)) else { continue };
            tried.push(new);
            if let Ok(connection) = Box::pin(Self::connect_to(new, address, node, options)).await {
                return connection;
            }
        }
    }

    /// As [`Self::connect`]; counts the connection in `traffic`, and calls `on_lost` when it is lost later.
    pub(crate) async fn connect_watched(
        address: &Address,
        options: &ConnectionOptions,
        on_lost: OnLost,
        traffic: Arc<Traffic>,
    ) -> Result<Self, ConnectionError> {
        let connection = Self::connect(address, options).await.inspect_err(|_| traffic.connection_failed())?;
        connection.inner.shared.count_in(traffic);
        connection.inner.shared.watch(on_lost);
        Ok(connection)
    }

    /// Counts the connection and its requests in `traffic` from now on.
    #[doc(hidden)]
    pub fn count_in(&self, traffic: Arc<Traffic>) {
        self.inner.shared.count_in(traffic);
    }

    /// Keeps the connection open until it is lost. Only for a connection from [`Self::connect`].
    #[doc(hidden)]
    pub async fn lost(self) {
        let lost = Arc::new(tokio::sync::Notify::new());
        let notify = Arc::clone(&lost);
        self.inner.shared.watch(Arc::new(move || notify.notify_one()));
        lost.notified().await;
    }

    async fn connect_to(
        candidate: SocketAddr,
        address: &Address,
        node: Option<i32>,
        options: &ConnectionOptions,
    ) -> Result<Self, ConnectionError> {
        match Self::handshake(candidate, address, node, options, ApiVersionsRequest::MAX_VERSION).await {
            Err(ConnectionError::Lost { .. }) => {
                Self::handshake(candidate, address, node, options, SAFE_API_VERSIONS).await
            }
            outcome => outcome,
        }
    }

    async fn handshake(
        candidate: SocketAddr,
        address: &Address,
        node: Option<i32>,
        options: &ConnectionOptions,
        newest: i16,
    ) -> Result<Self, ConnectionError> {
        let refused = |source| ConnectionError::Connect { address: address.to_string(), source: Arc::new(source) };
        let stream = TcpStream::connect(candidate).await.map_err(refused)?;
        stream.set_keepalive(KEEPALIVE_IDLE, KEEPALIVE_INTERVAL, KEEPALIVE_PROBES).map_err(refused)?;
        let transport = match &options.security {
            None => Transport::from(stream),
            Some(security) => {
                security.secure(stream, &address.host).await.map_err(|error| not_secured(address, error))?
            }
        };
        let connection = Self::over(transport, address, options);
        let versions = versions::negotiate(&connection, newest, node.is_some()).await?;
        if let Some((expected, found)) = node.zip(versions.node_id).filter(|(expected, found)| expected != found) {
            if let Some(suppressed) = WARNINGS.allow("wrong_node") {
                tracing::warn!(event = "wrong_node", %address, resolved = %candidate, expected, found, suppressed,
                    "the address of a node leads to another node; check DNS and the advertised listeners");
            }
            return Err(refused(io::Error::other(format!("{candidate} is node {found}, not node {expected}"))));
        }
        // Only this function sets it, once per connection.
        let _ = connection.inner.shared.versions.set(versions);
        connection.authenticate().await?;
        Ok(connection)
    }
}

/// The addresses to try. Only connections between nodes use outdated ones, because they check the id of their peer.
async fn resolve(address: &Address, node: Option<i32>) -> io::Result<Vec<SocketAddr>> {
    let Some(node) = node else { return net::resolve(&address.host, address.port).await };
    let (addresses, failure) = net::resolve_or_last(&address.host, address.port).await?;
    if let Some(cause) = failure
        && let Some(suppressed) = WARNINGS.allow("dns_lookup_failed")
    {
        tracing::warn!(event = "dns_lookup_failed", node, %address, %cause, suppressed,
            "DNS lookup failed; using the last known address of the node");
    }
    Ok(addresses)
}

/// The error of a failed TLS handshake. A certificate that is refused will be refused again.
fn not_secured(address: &Address, error: io::Error) -> ConnectionError {
    match error.kind() {
        ErrorKind::InvalidData | ErrorKind::InvalidInput => {
            ConnectionError::authentication(address.to_string(), format!("the TLS handshake failed: {error}"))
        }
        _ => ConnectionError::Connect { address: address.to_string(), source: Arc::new(error) },
    }
}

/// Starts the attempts one after the other and returns the first success, else the last error; `None` without attempts.
/// The next attempt starts when one fails, or `delay` after the one before.
async fn first_success<T, E, F: Future<Output = Result<T, E>>>(
    attempts: impl ExactSizeIterator<Item = F>,
    delay: Duration,
) -> Option<Result<T, E>> {
    let mut attempts = attempts;
    let mut started = FuturesUnordered::new();
    let mut last = None;
    loop {
        started.extend(attempts.next());
        if started.is_empty() {
            return last;
        }
        let more = attempts.len() > 0;
        tokio::select! {
            biased;
            Some(outcome) = started.next() => match outcome {
                Ok(value) => return Some(Ok(value)),
                Err(e) => last = Some(Err(e)),
            },
            () = time::sleep(delay), if more => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::Pin;

    use ottla_env::task::Runtime;

    use super::*;

    type Attempt = Pin<Box<dyn Future<Output = Result<u8, &'static str>>>>;

    fn race(attempts: Vec<Attempt>) -> Option<Result<u8, &'static str>> {
        let delay = Duration::from_millis(1);
        Runtime::new(1).expect("a runtime").block_on(first_success(attempts.into_iter(), delay))
    }

    #[test]
    fn a_silent_address_does_not_hold_up_the_next_one() {
        let silent = || -> Attempt { Box::pin(std::future::pending()) };
        let outcome = |outcome| -> Attempt { Box::pin(std::future::ready(outcome)) };
        assert_eq!(race(vec![silent(), silent(), outcome(Ok(3))]), Some(Ok(3)));
        assert_eq!(race(vec![outcome(Err("refused")), outcome(Ok(2)), silent()]), Some(Ok(2)));
        assert_eq!(race(vec![outcome(Err("first")), outcome(Err("last"))]), Some(Err("last")));
        assert_eq!(race(Vec::new()), None);
    }
}
