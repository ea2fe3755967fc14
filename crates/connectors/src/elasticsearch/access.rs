//! [`Access`]: the nodes, and [`Client`]: requests to them.

use std::io::Write as _;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use ottla_connect_api::config::{Config, InvalidConfig};
use ottla_connect_api::{DataError, Health};
use ottla_env::backoff::Backoff;
use ottla_env::random;
use ottla_env::time::{self, Instant};
use ottla_http::header::{ACCEPT, CONTENT_ENCODING, CONTENT_TYPE, HeaderValue};
use ottla_http::{Call, FullResponse, HttpClient, Method, Request, SslConfig, Uri, basic_authorization};
use parking_lot::Mutex;

use super::properties as keys;
use crate::retry;

/// Most characters of a response that an error shows.
const SHOWN: usize = 500;
/// The longest wait before a request is repeated.
const MAX_BACKOFF: Duration = Duration::from_hours(24);

/// The longest wait for an answer. `read.timeout.ms=0` means no limit.
const MAX_PATIENCE: Duration = Duration::from_hours(24);

/// How the nodes are reached.
#[derive(Debug, Clone)]
pub(super) struct Access {
    nodes: Vec<HttpClient>,
    timeout: Duration,
    compresses: bool,
    retries: u32,
    backoff: Duration,
}

/// Sends requests to one node after the other.
#[derive(Debug)]
pub(super) struct Client {
    access: Access,
    next: AtomicUsize,
    pub(super) health: Health,
    /// The latest end of a `Retry-After`, which also applies to the other requests of the task.
    not_before: Mutex<Instant>,
}

/// The waits before the repetitions of a request.
#[derive(Debug, Clone)]
pub(super) struct Pauses {
    left: u32,
    longest: Backoff,
}

impl Access {
    /// Reads the properties. Those of TLS begin with `ssl_prefix`.
    pub(super) fn new(config: &Config, ssl_prefix: &str, has_ssl: bool) -> Result<Self, InvalidConfig> {
        let (user, password) = (config.string(&keys::USER)?, config.string(&keys::PASSWORD)?);
        let api_key = config.string(&keys::API_KEY)?;
        if user.is_empty() != password.is_empty() {
            return Err(config.invalid(&keys::USER, "connection.username and connection.password must be set together"));
        }
        let authorization = match (user.is_empty(), api_key.is_empty()) {
            (true, true) => None,
            (true, false) => Some(format!("ApiKey {api_key}")),
            (false, true) => Some(basic_authorization(&format!("{user}:{password}"))),
            (false, false) => {
                return Err(config.invalid(&keys::API_KEY, "cannot be combined with a username and password"));
            }
        };
        let ssl = if has_ssl { config.below(ssl_prefix) } else { Config::default() };
        let ssl = SslConfig::read(|name| ssl.0.get(name).cloned());
        let node = |url: &String| {
            let url = if url.contains("://") { url.clone() } else { format!("http://{url}") };
            HttpClient::with_ssl(url.trim_end_matches('/'), authorization.as_deref(), &ssl)
                // The addresses can have passwords.
                .map_err(|error| InvalidConfig { value: None, ..config.invalid(&keys::URL, error.to_string()) })
        };
        let timeout = match (config.int(&keys::CONNECT_TIMEOUT)?, config.int(&keys::READ_TIMEOUT)?) {
            (_, 0) => MAX_PATIENCE,
            (connect, read) => {
                Duration::from_millis(connect.unsigned_abs().into()) + Duration::from_millis(read.unsigned_abs().into())
            }
        };
        Ok(Self {
            nodes: config.list(&keys::URL)?.iter().map(node).collect::<Result<_, _>>()?,
            timeout,
            compresses: config.boolean(&keys::COMPRESSION)?,
            retries: config.int(&keys::RETRIES)?.unsigned_abs(),
            backoff: Duration::from_millis(config.long(&keys::BACKOFF)?.unsigned_abs()),
        })
    }

    /// Asks a node once whether it knows the user. Returns the status of its answer.
    pub(super) async fn login(&self) -> std::io::Result<u16> {
        let Some(node) = self.nodes.first() else { return Ok(200) };
        let call = Call { method: Method::GET, path: "/", body: None, media_type: "application/json" };
        node.send(&call).await.map(|(status, _)| status)
    }
}

impl Iterator for Pauses {
    type Item = Duration;

    /// A random part of a time that doubles, so that tasks do not ask all at once.
    fn next(&mut self) -> Option<Duration> {
        self.left = self.left.checked_sub(1)?;
        let millis = u64::try_from(self.longest.advance().as_millis()).unwrap_or(u64::MAX);
        Some(Duration::from_millis(millis / 2 + random::below(millis / 2 + 1)))
    }
}

fn shown(body: &[u8]) -> String {
    String::from_utf8_lossy(body).chars().take(SHOWN).collect()
}

fn failed(error: impl std::fmt::Display) -> DataError {
    DataError::new(error.to_string())
}

impl Client {
    pub(super) fn new(access: Access, health: Health) -> Self {
        Self { access, next: AtomicUsize::new(0), health, not_before: Mutex::new(Instant::now()) }
    }

    pub(super) fn pauses(&self) -> Pauses {
        Pauses { left: self.access.retries, longest: Backoff::new(self.access.backoff, MAX_BACKOFF) }
    }

    /// Sends a request, again while a node is out of reach or busy. Returns any other response.
    pub(super) async fn ask(
        &self,
        method: Method,
        path: &str,
        media_type: &'static str,
        body: Vec<u8>,
    ) -> Result<(u16, Vec<u8>), DataError> {
        let mut request = Request::new(Bytes::new());
        *request.method_mut() = method;
        request.headers_mut().insert(ACCEPT, HeaderValue::from_static("application/json"));
        if !body.is_empty() {
            request.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(media_type));
        }
        *request.body_mut() = if self.access.compresses && !body.is_empty() {
            request.headers_mut().insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
            let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
            encoder.write_all(&body).map_err(failed)?;
            encoder.finish().map_err(failed)?.into()
        } else {
            body.into()
        };
        let (mut pauses, mut patience) = (self.pauses(), Backoff::new(self.access.timeout, MAX_PATIENCE));
        loop {
            let not_before = *self.not_before.lock();
            if not_before > Instant::now() {
                time::sleep_until(not_before).await;
                // Another request may have extended the wait.
                continue;
            }
            let error = match self.send(&request, path, patience.delay()).await? {
                Ok(response) => {
                    let error = retry::http_error(&response, format!("the node returned status {}", response.status));
                    if !error.is_retriable() {
                        self.health.working();
                        return Ok((response.status, response.body));
                    }
                    DataError { message: format!("{error}: {}", shown(&response.body)), ..error }
                }
                Err(error) => DataError::retriable(format!("the node cannot be reached: {error}")),
            };
            if let Some(delay) = error.retry_after {
                self.postpone(delay);
            }
            retry::wait(&self.health, error, &mut pauses).await?;
            // Nodes that are overloaded would never answer otherwise.
            patience.advance();
        }
    }

    /// Delays all requests for at least this long.
    fn postpone(&self, delay: Duration) {
        let mut not_before = self.not_before.lock();
        *not_before = (Instant::now() + delay).max(*not_before);
    }

    /// Sends a request to the next node.
    async fn send(
        &self,
        request: &Request<Bytes>,
        path: &str,
        patience: Duration,
    ) -> Result<std::io::Result<FullResponse>, DataError> {
        let nodes = &self.access.nodes;
        let place = self.next.fetch_add(1, Ordering::Relaxed) % nodes.len().max(1);
        let node = nodes.get(place).ok_or_else(|| DataError::new("connection.url does not specify a node"))?;
        let mut request = request.clone();
        *request.uri_mut() = format!("{}{path}", node.base().trim_end_matches('/')).parse::<Uri>().map_err(failed)?;
        Ok(node.request_full(request, patience).await)
    }

    /// As [`Self::ask`], for a request that must succeed.
    pub(super) async fn expect(&self, method: Method, path: &str, body: Vec<u8>) -> Result<Vec<u8>, DataError> {
        match self.ask(method.clone(), path, "application/json", body).await? {
            (200..=299, answer) => Ok(answer),
            (status, answer) => {
                Err(DataError::new(format!("{method} {path} returned status {status}: {}", shown(&answer))))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shorter_retry_after_does_not_replace_a_longer_one() {
        let config = Config([("connection.url".to_owned(), "127.0.0.1:9200".to_owned())].into());
        let client = Client::new(Access::new(&config, "", false).unwrap(), Health::default());
        let (start, long) = (Instant::now(), Duration::from_secs(600));
        client.postpone(long);
        client.postpone(Duration::from_secs(1));
        assert!(*client.not_before.lock() >= start + long);
    }
}
