//! [`Connector`]: gives the clients of the crate `object_store` our HTTP client, and retries error responses.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use md5::{Digest as _, Md5};
use object_store::client::{
    ClientConfigKey, HttpClient as AnyClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpRequestBody,
    HttpResponse, HttpResponseBody, HttpService,
};
use object_store::{ClientOptions, Result};
use ottla_env::time::{self, Instant};
use ottla_env::{fs, task};
use ottla_http::{Frame, HttpBody, HttpClient, Method, NoResponse, ReceivedBody, Request, SizeHint, SslConfig, Uri};
use ottla_security::http::HttpsProxy;
use parking_lot::Mutex;

use crate::retry::{RetryPolicy, is_transient};
use crate::{HttpOptions, InvalidObjectStore};

/// Time for the response to a small request, and for each piece of its body.
const TIMEOUT: Duration = Duration::from_secs(30);
/// Bytes a second of an upload that is slow, and not stuck.
const SLOWEST_UPLOAD: u64 = 256 << 10;
/// The part of an error response that is read.
const MAX_ERROR_BYTES: usize = 64 << 10;
/// A request logs a warning after this many attempts.
const WARN_AFTER_ATTEMPTS: u32 = 5;
const CONTENT_MD5: &str = "content-md5";

/// Connections of one object store. Clones share them.
#[derive(Debug, Clone)]
pub(crate) struct Connector(Arc<Servers>);

#[derive(Debug)]
struct Servers {
    options: HttpOptions,
    ssl: SslConfig,
    retries: RetryPolicy,
    https_proxy: Option<HttpsProxy>,
    /// Whether the store has rejected an upload without a checksum, as it does with Object Lock.
    needs_md5: AtomicBool,
    /// By scheme, host and port: the store, and those that give tokens.
    clients: Mutex<BTreeMap<String, HttpClient>>,
}

impl Connector {
    pub(crate) fn new(options: &HttpOptions) -> Result<Self, InvalidObjectStore> {
        Self::with(options, RetryPolicy::new(options), None)
    }

    pub(crate) fn with(
        options: &HttpOptions,
        retries: RetryPolicy,
        https_proxy: Option<HttpsProxy>,
    ) -> Result<Self, InvalidObjectStore> {
        let of_environment = || std::env::var_os("AWS_CA_BUNDLE").filter(|path| !path.is_empty()).map(Into::into);
        let mut ssl = SslConfig::default();
        if let Some(path) = options.ca_file.clone().or_else(of_environment) {
            let pem = ottla_config::text::read(path, fs::read)
                .map_err(|error| InvalidObjectStore::File(error.to_string()))?;
            ssl.trust_store.certificates = Some(pem.into());
        }
        Ok(Self(Arc::new(Servers {
            options: options.clone(),
            ssl,
            retries,
            https_proxy,
            needs_md5: false.into(),
            clients: Mutex::default(),
        })))
    }
}

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> Result<AnyClient> {
        let allows_http = options.get_config_value(&ClientConfigKey::AllowHttp).as_deref() == Some("true");
        Ok(AnyClient::new(Service { servers: Arc::clone(&self.0), allows_http }))
    }
}

#[derive(Debug)]
struct Service {
    servers: Arc<Servers>,
    allows_http: bool,
}

impl HttpService for Service {
    fn call<'s, 'f>(&'s self, request: HttpRequest) -> BoxFuture<'f, Result<HttpResponse, HttpError>>
    where
        's: 'f,
        Self: 'f,
    {
        Box::pin(self.exchange(request))
    }
}

impl Service {
    async fn exchange(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let (mut parts, body) = request.into_parts();
        let client = self.client(&parts.uri)?;
        parts.uri = parts.uri.path_and_query().map_or_else(|| Uri::from_static("/"), |path| path.clone().into());
        let for_upload = Duration::from_secs(body.content_length() as u64 / SLOWEST_UPLOAD);
        let HttpOptions { timeout, retry_timeout, .. } = self.servers.options;
        let timeout = timeout.unwrap_or(TIMEOUT + for_upload).min(retry_timeout.unwrap_or(Duration::MAX));
        self.send(&client, Request::from_parts(parts, pieces(body)), timeout).await
    }

    /// Sends a request until the response is not a transient error.
    async fn send(
        &self,
        client: &HttpClient,
        mut request: Request<Vec<Bytes>>,
        timeout: Duration,
    ) -> Result<HttpResponse, HttpError> {
        let Servers { retries, needs_md5, .. } = &*self.servers;
        let lacks_md5 =
            |request: &Request<_>| request.method() == Method::PUT && !request.headers().contains_key(CONTENT_MD5);
        let (began, mut attempts) = (Instant::now(), 0);
        loop {
            if needs_md5.load(Ordering::Relaxed) && lacks_md5(&request) {
                add_md5(&mut request).await?;
            }
            let mut response = client.open(request.clone(), timeout).await.map_err(no_response)?;
            let status = response.status().as_u16();
            if status < 400 {
                return Ok(response.map(|body| HttpResponseBody::new(Received(body))));
            }
            let mut body = Vec::new();
            while let Ok(true) = response.body_mut().read(&mut body, MAX_ERROR_BYTES).await {}
            let body = String::from_utf8_lossy(&body).into_owned();
            if status == 400 && lacks_md5(&request) && asks_for_md5(&body) {
                needs_md5.store(true, Ordering::Relaxed);
                continue;
            }
            if status == 403 && body.contains("HeadersNotSigned") && needs_md5.swap(false, Ordering::Relaxed) {
                let cause = "the store requires a signed checksum: set AWS_REQUEST_CHECKSUM_CALCULATION=when_supported";
                return Err(HttpError::new(HttpErrorKind::Unknown, io::Error::other(cause)));
            }
            if !is_transient(status, &body) {
                return Ok(response.map(|_| body.into()));
            }
            attempts += 1;
            let requested = ottla_http::retry_after(response.headers()).unwrap_or_default();
            let Some(backoff) = retries.backoff(attempts, began.elapsed(), requested) else {
                if attempts < retries.max_attempts {
                    time::sleep(requested.min(retries.timeout.saturating_sub(began.elapsed()))).await;
                }
                // The caller does not retry this kind. It would report status 409 as an object that already exists.
                let cause = format!("status {} after {attempts} attempts: {body}", response.status());
                return Err(HttpError::new(HttpErrorKind::Unknown, io::Error::other(cause)));
            };
            if attempts == WARN_AFTER_ATTEMPTS {
                tracing::warn!(status, attempts, timeout = ?retries.timeout, "retrying a request to the object store");
            }
            time::sleep(backoff).await;
        }
    }

    fn client(&self, uri: &Uri) -> Result<HttpClient, HttpError> {
        let invalid =
            |what: String| HttpError::new(HttpErrorKind::Unknown, io::Error::new(ErrorKind::InvalidInput, what));
        let (Some(scheme), Some(authority)) = (uri.scheme_str(), uri.authority()) else {
            return Err(invalid("the address has no host".to_owned()));
        };
        if scheme == "http" && !self.allows_http {
            return Err(invalid(format!("{authority} requires https")));
        }
        let Servers { options, ssl, clients, https_proxy, .. } = &*self.servers;
        let server = format!("{scheme}://{authority}");
        if let Some(client) = clients.lock().get(&server) {
            return Ok(client.clone());
        }
        let tls = || if options.trusts_any_server { ssl.client_of_any_server() } else { ssl.client() };
        let client = HttpClient::with_tls(&server, None, tls).map_err(|error| invalid(error.to_string()))?;
        let proxy = options.proxy.iter().filter(|_| !is_metadata_server(authority.host()));
        let client =
            proxy.fold(client.with_https_proxy(https_proxy.clone()), |client, proxy| client.through(proxy.clone()));
        Ok(clients.lock().entry(server).or_insert(client).clone())
    }
}

fn asks_for_md5(error: &str) -> bool {
    error.to_ascii_lowercase().replace('-', "").contains("contentmd5")
}

/// The request is signed already, so this header is not. Amazon S3 would reject it, and gets SHA-256 instead.
async fn add_md5(request: &mut Request<Vec<Bytes>>) -> Result<(), HttpError> {
    let body = request.body().clone();
    let digest = move || STANDARD.encode(body.iter().fold(Md5::new(), Md5::chain_update).finalize());
    let value = task::blocking("object checksum", digest).await.parse();
    request.headers_mut().insert(CONTENT_MD5, value.map_err(|cause| HttpError::new(HttpErrorKind::Unknown, cause))?);
    Ok(())
}

/// Whether a host is the one that gives an instance its credentials. No proxy can reach it.
fn is_metadata_server(host: &str) -> bool {
    host.starts_with("169.254.") || host == "metadata.google.internal"
}

/// The pieces of a body, which are all in memory.
fn pieces(mut body: HttpRequestBody) -> Vec<Bytes> {
    let mut pieces = Vec::new();
    let mut cx = Context::from_waker(Waker::noop());
    while let Poll::Ready(Some(Ok(frame))) = Pin::new(&mut body).poll_frame(&mut cx) {
        pieces.extend(frame.into_data());
    }
    pieces
}

fn no_response(error: NoResponse) -> HttpError {
    match error {
        NoResponse::Connect { .. } => HttpError::new(HttpErrorKind::Connect, error),
        NoResponse::Exchange(cause) => broken(cause),
    }
}

fn broken(cause: io::Error) -> HttpError {
    let is_late = cause.kind() == ErrorKind::TimedOut;
    HttpError::new(if is_late { HttpErrorKind::Timeout } else { HttpErrorKind::Interrupted }, cause)
}

struct Received(ReceivedBody);

impl HttpBody for Received {
    type Data = Bytes;
    type Error = HttpError;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, HttpError>>> {
        Pin::new(&mut self.get_mut().0).poll_frame(cx).map_err(broken)
    }

    fn size_hint(&self) -> SizeHint {
        self.0.size_hint()
    }
}
