//! [`HttpClient`]: sends requests to one server, over HTTP or HTTPS.

use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use hyper::body::Incoming;
use hyper::header::HeaderValue;
use hyper::{Method, Request, Response, header};
use ottla_env::net;
use ottla_env::time;

use super::connection::Connection;
use super::received::{Idle, ReceivedBody};
use super::response::{FullResponse, retry_after};
use super::socks::Socks5;
use super::stream::HyperStream;
use super::tunnel::HttpsProxy;
#[cfg(feature = "client-tls")]
use crate::ssl::{SslConfig, SslError};
use crate::{TlsClientConfig, Transport};

/// Time for a request with its response.
const TIMEOUT: Duration = Duration::from_secs(30);
/// Most bytes of an [`Answer`], unless a client has another limit.
const ANSWER_MAX: usize = 16 << 20;
/// Time for a connection, with its handshakes.
const CONNECT: Duration = Duration::from_secs(10);

/// Status and body of a response.
type Answer = (u16, Vec<u8>);

/// A request.
#[derive(Debug, Clone)]
pub struct Call<'c> {
    /// Method.
    pub method: Method,
    /// The path below that of the server.
    pub path: &'c str,
    /// The body.
    pub body: Option<&'c str>,
    /// The media type of the body, and of the response if the server has it. Responses can be `application/json`, too.
    pub media_type: &'c str,
}

/// A server that cannot be asked. The text has no password.
#[derive(Debug, Clone, thiserror::Error)]
pub enum InvalidServer {
    /// Its address has another form.
    #[error("the address {0} is not http://HOST:PORT or https://HOST:PORT")]
    Address(String),
    /// Its certificate could not be checked.
    #[cfg(feature = "client-tls")]
    #[error(transparent)]
    Ssl(#[from] SslError),
}

/// A request that got no response.
#[derive(Debug, thiserror::Error)]
pub enum NoResponse {
    /// There was no connection, so the server knows nothing of the request.
    #[error("cannot connect to {server}: {cause}")]
    Connect {
        /// Host and port.
        server: String,
        /// The cause.
        cause: io::Error,
    },
    /// The connection broke, or the time was over. The server may have handled the request.
    #[error(transparent)]
    Exchange(#[from] io::Error),
}

impl From<NoResponse> for io::Error {
    fn from(error: NoResponse) -> Self {
        match error {
            NoResponse::Connect { ref cause, .. } => Self::new(cause.kind(), error),
            NoResponse::Exchange(cause) => cause,
        }
    }
}

/// Sends requests to one server, over HTTP or HTTPS. Clones share their connections.
#[derive(Clone)]
pub struct HttpClient {
    host: String,
    port: u16,
    /// The header `Host`, which has no port if it is that of the scheme.
    host_header: HeaderValue,
    /// The path before those of requests.
    base: String,
    authorization: Option<String>,
    /// For an address with `https://`.
    ssl: Option<Arc<TlsClientConfig>>,
    proxy: Option<Arc<Socks5>>,
    https_proxy: Option<Arc<HttpsProxy>>,
    idle: Idle,
    /// Most bytes of an [`Answer`].
    largest_answer: usize,
}

impl std::fmt::Debug for HttpClient {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("HttpClient").field("host", &self.host).field("port", &self.port).finish_non_exhaustive()
    }
}

impl HttpClient {
    /// Reads `http://HOST:PORT/PATH`, where `USER:PASSWORD@` may come before the host. `authorization` is the header of
    /// all requests. With `https://`, the system says whose certificates are trusted.
    ///
    /// # Errors
    /// [`InvalidServer`].
    #[cfg(feature = "client-tls")]
    pub fn new(url: &str, authorization: Option<&str>) -> Result<Self, InvalidServer> {
        Self::with_ssl(url, authorization, &SslConfig::default())
    }

    /// As [`Self::new`], with stores for `https://`.
    ///
    /// # Errors
    /// [`InvalidServer`].
    #[cfg(feature = "client-tls")]
    pub fn with_ssl(url: &str, authorization: Option<&str>, ssl: &SslConfig) -> Result<Self, InvalidServer> {
        Self::with_tls(url, authorization, || ssl.client())
    }

    /// As [`Self::new`], with a TLS configuration that is made if the address has `https://`.
    ///
    /// # Errors
    /// [`InvalidServer`].
    #[cfg(feature = "client-tls")]
    pub fn with_tls(
        url: &str,
        authorization: Option<&str>,
        tls: impl FnOnce() -> Result<Arc<TlsClientConfig>, SslError>,
    ) -> Result<Self, InvalidServer> {
        Self::parse(url, authorization, || Ok(Some(tls()?)))
    }

    /// As [`Self::new`]. An address with `https://` is invalid if `tls` returns no configuration.
    #[doc(hidden)]
    pub fn parse(
        url: &str,
        authorization: Option<&str>,
        tls: impl FnOnce() -> Result<Option<Arc<TlsClientConfig>>, InvalidServer>,
    ) -> Result<Self, InvalidServer> {
        let invalid = || InvalidServer::Address(bare(url).to_owned());
        let (scheme, rest) = url.trim().split_once("://").ok_or_else(invalid)?;
        let is_secure = scheme.eq_ignore_ascii_case("https");
        let (authority, base) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
        let (login, address) = authority.rsplit_once('@').map_or((None, authority), |(login, a)| (Some(login), a));
        let (host, port) = match address.rsplit_once(':') {
            Some((host, port)) if !port.ends_with(']') => (host, port.parse().map_err(|_| invalid())?),
            _ => (address, if is_secure { 443 } else { 80 }),
        };
        let is_plain = |text: &str| text.bytes().all(|byte| byte.is_ascii_graphic());
        if !is_secure && !scheme.eq_ignore_ascii_case("http")
            || host.is_empty()
            || !is_plain(host)
            || !is_plain(base)
            || authorization.is_some_and(|text| text.contains(['\r', '\n']))
        {
            return Err(invalid());
        }
        let is_default_port = port == if is_secure { 443 } else { 80 };
        // Signatures of requests are made with small letters.
        let host = host.to_ascii_lowercase();
        let host_header = if is_default_port { host.clone() } else { format!("{host}:{port}") };
        Ok(Self {
            host,
            port,
            host_header: HeaderValue::from_str(&host_header).map_err(|_| invalid())?,
            base: base.to_owned(),
            authorization: authorization.map(str::to_owned).or_else(|| login.map(basic_authorization)),
            ssl: if is_secure { Some(tls()?.ok_or_else(invalid)?) } else { None },
            proxy: None,
            https_proxy: None,
            idle: Idle::default(),
            largest_answer: ANSWER_MAX,
        })
    }

    /// Sets the most bytes that an answer may have, in place of 16 MiB.
    #[must_use]
    pub fn with_largest_answer(self, bytes: usize) -> Self {
        Self { largest_answer: bytes, ..self }
    }

    /// Connects through a SOCKS5 proxy.
    #[must_use]
    pub fn through(self, proxy: Socks5) -> Self {
        Self { proxy: Some(Arc::new(proxy)), idle: Idle::default(), ..self }
    }

    /// Connects through an HTTP proxy if the address has `https://`, and no SOCKS5 proxy is set.
    #[doc(hidden)]
    #[must_use]
    pub fn with_https_proxy(self, proxy: Option<HttpsProxy>) -> Self {
        let host = self.host.trim_matches(['[', ']']);
        let proxy = proxy.filter(|proxy| self.ssl.is_some() && !proxy.excludes(host, self.port));
        Self { https_proxy: proxy.map(Arc::new), idle: Idle::default(), ..self }
    }

    /// Sends a request. Returns status and body of the response.
    ///
    /// # Errors
    /// When the server cannot be reached, or its response is too large or takes too long.
    pub async fn send(&self, call: &Call<'_>) -> io::Result<Answer> {
        self.send_full(call).await.map(|response| (response.status, response.body))
    }

    /// As [`Self::send`], with the `Retry-After` header of the response.
    #[doc(hidden)]
    pub async fn send_full(&self, call: &Call<'_>) -> io::Result<FullResponse> {
        let Call { method, path, body, media_type } = call;
        let mut request = Request::builder()
            .method(method)
            .uri(format!("{}{path}", self.base.trim_end_matches('/')))
            .header(header::ACCEPT, format!("{media_type}, application/json"));
        if body.is_some() {
            request = request.header(header::CONTENT_TYPE, *media_type);
        }
        let body = Bytes::copy_from_slice(body.unwrap_or_default().as_bytes());
        self.request_full(request.body(body).map_err(invalid_input)?, TIMEOUT).await
    }

    /// Sends a request of any form, whose address is a path of the server. `Host` and `Authorization` are added.
    ///
    /// # Errors
    /// As [`Self::send`].
    pub async fn request(&self, request: Request<Bytes>, timeout: Duration) -> io::Result<Answer> {
        self.request_full(request, timeout).await.map(|response| (response.status, response.body))
    }

    /// As [`Self::request`], with the `Retry-After` header of the response.
    #[doc(hidden)]
    pub async fn request_full(&self, request: Request<Bytes>, timeout: Duration) -> io::Result<FullResponse> {
        let answered = time::timeout(timeout, async {
            // Boxed, because each timeout multiplies the size of the future in it.
            let mut response = Box::pin(self.open(request.map(|body| vec![body]), timeout)).await?;
            let mut body = Vec::new();
            while response.body_mut().read(&mut body, self.largest_answer).await? {}
            Ok(FullResponse { status: response.status().as_u16(), retry_after: retry_after(response.headers()), body })
        });
        answered.await.unwrap_or_else(|_| Err(no_response_in_time()))
    }

    /// As [`Self::request`], for bodies of any length: the request's consists of pieces, and the response's is read as
    /// it comes. `timeout` is the time for the head of the response, and then for each piece of its body.
    ///
    /// # Errors
    /// [`NoResponse`].
    pub async fn open(
        &self,
        request: Request<Vec<Bytes>>,
        timeout: Duration,
    ) -> Result<Response<ReceivedBody>, NoResponse> {
        let answered = time::timeout(timeout, self.exchange(request)).await;
        let (connection, response) = answered.map_err(|_| no_response_in_time())??;
        Ok(ReceivedBody::of(response, connection, self.idle.clone(), timeout))
    }

    /// The path of the server's address, with its query.
    #[must_use]
    pub fn base(&self) -> &str {
        &self.base
    }

    /// Sends a request, and waits for the head of its response.
    async fn exchange(&self, mut request: Request<Vec<Bytes>>) -> Result<(Connection, Response<Incoming>), NoResponse> {
        // hyper writes no length for an empty body. ClickHouse and others answer such a POST or PUT with status 411.
        if [Method::POST, Method::PUT, Method::PATCH].contains(request.method())
            && request.body().iter().all(Bytes::is_empty)
        {
            request.headers_mut().insert(header::CONTENT_LENGTH, HeaderValue::from_static("0"));
        }
        let headers = request.headers_mut();
        headers.insert(header::HOST, self.host_header.clone());
        if let Some(authorization) = &self.authorization
            && !headers.contains_key(header::AUTHORIZATION)
        {
            headers.insert(header::AUTHORIZATION, authorization.parse().map_err(invalid_input)?);
        }
        // The server may close an idle connection while the request is under way. Then the request goes over a new one.
        let mut may_have_arrived = false;
        if let Some(mut connection) = self.idle.take() {
            if let Ok(response) = connection.send(request.clone()).await {
                return Ok((connection, response));
            }
            may_have_arrived = true;
        }
        // A TLS handshake has a large state. Callers' futures would hold it for every request.
        let connected = time::timeout(CONNECT, Box::pin(self.connect())).await;
        let connected = connected.unwrap_or_else(|_| Err(io::Error::new(ErrorKind::TimedOut, "connection timed out")));
        let mut connection = match connected {
            Ok(connection) => connection,
            Err(cause) if may_have_arrived => return Err(cause.into()),
            Err(cause) => return Err(NoResponse::Connect { server: format!("{}:{}", self.host, self.port), cause }),
        };
        let response = connection.send(request).await?;
        Ok((connection, response))
    }

    async fn connect(&self) -> io::Result<Connection> {
        let host = self.host.trim_start_matches('[').trim_end_matches(']');
        let stream = match (&self.proxy, &self.https_proxy) {
            (Some(proxy), _) => proxy.connect(host, self.port).await?,
            (None, Some(proxy)) => proxy.connect(&self.host, self.port).await?,
            (None, None) => net::connect(host, self.port).await?,
        };
        let transport = match &self.ssl {
            Some(ssl) => Transport::connect(stream, Arc::clone(ssl), host).await?,
            None => Transport::from(stream),
        };
        Connection::new(HyperStream::new(transport)).await
    }
}

fn no_response_in_time() -> io::Error {
    io::Error::new(ErrorKind::TimedOut, "timed out waiting for a response")
}

fn invalid_input(error: impl std::error::Error + Send + Sync + 'static) -> io::Error {
    io::Error::new(ErrorKind::InvalidInput, error)
}

/// An address without user and password.
fn bare(url: &str) -> &str {
    url.rsplit_once('@').map_or(url, |(_, rest)| rest)
}

/// The header for `user:password`.
#[must_use]
pub fn basic_authorization(login: &str) -> String {
    format!("Basic {}", STANDARD.encode(login))
}

/// A text as a part of a path.
#[must_use]
pub fn path_segment(text: &str) -> String {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~".contains(&byte);
    text.bytes().map(|byte| if plain(byte) { char::from(byte).to_string() } else { format!("%{byte:02X}") }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_taken_apart() {
        let server = HttpClient::new("http://user:secret@registry:8081/api/", None).unwrap();
        assert_eq!((server.host.as_str(), server.port, server.base()), ("registry", 8081, "/api/"));
        assert_eq!(server.authorization.as_deref(), Some("Basic dXNlcjpzZWNyZXQ="));
        assert!(!format!("{server:?}").contains("Basic"));
        assert_eq!(HttpClient::new("http://[::1]", None).unwrap().port, 80);
        for bad in [
            "registry:8081",
            "ftp://registry",
            "http://",
            "http://a:b",
            "http://a b",
            "http://h/a b",
            "http://h/a\r\nX:",
        ] {
            assert!(HttpClient::new(bad, None).is_err(), "{bad}");
        }
        let refused = HttpClient::new("ftp://user:secret@registry", None).unwrap_err();
        assert!(!refused.to_string().contains("secret"));
        assert_eq!(path_segment("a b/ü"), "a%20b%2F%C3%BC");
    }
}
