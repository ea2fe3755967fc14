//! One TCP connection to a broker. Requests leave without waiting for earlier responses; responses arrive in the same
//! order.
//!
//! ```text
//!   send / start ──> queue (in order) ──> writer task ──> socket
//!        │                                                  │
//!     Pending <── in flight (same order) <── reader task <──┘
//! ```
//!
//! Bounds: requests in flight ([`ConnectionOptions::max_in_flight`], a permit held from queueing to the response), size
//! of a response ([`ConnectionOptions::max_response_bytes`]), time of a request, idle time. A buffer grows with the
//! bytes that arrived, never with the length that a peer announced. When the last [`Connection`] handle is dropped,
//! both tasks end and the socket closes.

mod address;
mod authenticate;
mod connect;
mod exclusive;
mod frames;
mod identity;
mod node_info;
mod response;
mod shared;
mod versions;

use std::fmt;
use std::pin::Pin;
use std::sync::atomic::{AtomicI32, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use ottla_env::task::{self, AbortOnDrop};
use ottla_env::time;
use ottla_protocol::writer::Writer;
use ottla_security::{ClientSecurity, Transport};
use parking_lot::Mutex;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, oneshot};

pub use address::Address;
#[doc(hidden)]
pub use exclusive::ExclusiveConnection;
pub(crate) use identity::Identity;
#[doc(hidden)]
pub use node_info::NodeInfo;
use response::ResponseFrame;
pub use response::{Pending, Response};
pub(crate) use shared::OnLost;
pub use versions::ApiVersions;

use crate::error::ConnectionError;
use crate::requests::Request;
use shared::{Ended, InFlight, Outgoing, Queue, Shared, read_loop, write_loop};

/// The bounds of a connection, and its `client.id`.
#[derive(Debug, Clone)]
pub struct ConnectionOptions {
    /// `client.id` of the request header.
    pub client_id: Option<String>,
    /// Time for connecting and ApiVersions, over all addresses of the name.
    pub setup_timeout: Duration,
    /// Time for a request, unless the call sets its own.
    pub request_timeout: Duration,
    /// A connection without requests in flight is closed after this time.
    pub max_idle: Duration,
    /// A response that announces more bytes closes the connection.
    pub max_response_bytes: usize,
    /// Bound on requests that are queued or have no response yet.
    pub max_in_flight: usize,
    /// TLS and SASL; `None` for neither.
    pub security: Option<Arc<ClientSecurity>>,
}

impl Default for ConnectionOptions {
    fn default() -> Self {
        Self {
            client_id: Some("ottla-client".to_owned()),
            setup_timeout: Duration::from_secs(10),
            request_timeout: Duration::from_secs(30),
            max_idle: Duration::from_secs(540),
            max_response_bytes: 100_000_000,
            max_in_flight: 128,
            security: None,
        }
    }
}

/// A future whose code is compiled in this crate alone. The code of an `async fn` is compiled in each crate that waits
/// for it, with all that it waits for.
pub(crate) type Boxed<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// A handle of one connection. Cheap to clone.
#[derive(Clone)]
pub struct Connection {
    inner: Arc<Inner>,
}

/// Ends the tasks when the last handle is dropped.
struct Inner {
    shared: Arc<Shared>,
    tasks: [AbortOnDrop; 2],
    /// Weak, so that the socket closes when the tasks end.
    transport: Weak<Transport>,
    /// Authenticates again before the session ends.
    authenticating: Mutex<Option<AbortOnDrop>>,
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.shared.close("closed by this client", Ended::ByClient);
    }
}

impl fmt::Debug for Connection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connection")
            .field("address", &self.inner.shared.address)
            .field("open", &self.is_open())
            .finish()
    }
}

impl Connection {
    /// Starts the two tasks of a connection over a transport that is connected already.
    fn over(transport: Transport, address: &Address, options: &ConnectionOptions) -> Self {
        let shared = Arc::new(Shared {
            address: address.to_string().into(),
            permits: Arc::new(Semaphore::new(options.max_in_flight)),
            options: options.clone(),
            next_correlation_id: AtomicI32::new(0),
            versions: OnceLock::new(),
            state: Mutex::default(),
            wake_writer: Notify::new(),
            on_lost: OnceLock::new(),
        });
        let transport = Arc::new(transport);
        let tasks = [
            task::spawn("client-reader", read_loop(Arc::clone(&transport), Arc::clone(&shared))).abort_on_drop(),
            task::spawn("client-writer", write_loop(Arc::clone(&transport), Arc::clone(&shared))).abort_on_drop(),
        ];
        let transport = Arc::downgrade(&transport);
        Self { inner: Arc::new(Inner { shared, tasks, transport, authenticating: Mutex::new(None) }) }
    }

    /// `host:port` of the peer.
    #[must_use]
    pub fn address(&self) -> &str {
        &self.inner.shared.address
    }

    /// Whether it accepts requests.
    #[must_use]
    pub fn is_open(&self) -> bool {
        self.inner.shared.state.lock().closed.is_none()
    }

    /// Number of requests that are queued or have no response yet.
    #[must_use]
    pub fn in_flight(&self) -> usize {
        let state = self.inner.shared.state.lock();
        state.in_flight.len() + state.outgoing.iter().filter(|o| o.written.is_some()).count()
    }

    /// The versions that the broker supports; none before the handshake is over.
    #[must_use]
    pub fn versions(&self) -> &ApiVersions {
        self.inner.shared.versions.get_or_init(ApiVersions::default)
    }

    /// The highest version of `R` that client and broker support, up to `max`.
    ///
    /// # Errors
    /// When they have no version in common.
    pub fn version_at_most<R: Request>(&self, max: i16) -> Result<i16, ConnectionError> {
        self.common_version(R::KEY, R::NAME, R::MIN_VERSION, R::MAX_VERSION.min(max))
    }

    fn common_version(&self, key: i16, api: &'static str, min: i16, max: i16) -> Result<i16, ConnectionError> {
        self.versions().common(key, min, max).ok_or_else(|| ConnectionError::NoCommonVersion {
            address: self.address().to_owned(),
            api,
            theirs: match self.versions().range(key) {
                Some((first, last)) => format!("versions {first} to {last}"),
                None => "in no version".to_owned(),
            },
            min,
            max,
        })
    }

    /// The highest version of `R` that client and broker support.
    ///
    /// # Errors
    /// When they have no version in common.
    pub fn version<R: Request>(&self) -> Result<i16, ConnectionError> {
        self.version_at_most::<R>(R::MAX_VERSION)
    }

    /// As [`Self::request`], with [`ConnectionOptions::request_timeout`].
    ///
    /// # Errors
    /// As [`Self::request`].
    pub async fn send<R: Request>(&self, request: &R) -> Result<Response<R::Owned>, ConnectionError> {
        self.request(request, self.inner.shared.options.request_timeout).await
    }

    /// Sends a request at the highest common version and returns its response.
    ///
    /// This is the entry point for requests of one broker to another: any API, typed on both sides, with a deadline.
    /// Several requests may be under way at once; the broker answers them in order. `timeout` includes the wait for a
    /// free place among [`ConnectionOptions::max_in_flight`]. A request that is not answered in time closes the
    /// connection. [`Self::send_at`] sends at a chosen version.
    ///
    /// ```no_run
    /// # use std::time::Duration;
    /// use ottla_client::connection::{Address, Connection, ConnectionOptions};
    /// use ottla_protocol::messages::fetch_request::FetchRequest;
    ///
    /// # async fn fetch(address: &Address) -> Result<(), ottla_client::ConnectionError> {
    /// let connection = Connection::connect(address, &ConnectionOptions::default()).await?;
    /// let request = FetchRequest { max_wait_ms: 500, ..Default::default() };
    /// let response = connection.request(&request, Duration::from_secs(30)).await?;
    /// for topic in &response.decode()?.responses {
    ///     for partition in &topic.partitions {
    ///         // `share` keeps the response alive instead of copying the record batches.
    ///         let batches: bytes::Bytes = response.share(partition.records.bytes());
    ///     }
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// When client and broker have no common version, the request has a field that this version lacks, the connection
    /// is lost, or the time is over. After [`ConnectionError::is_retriable`] errors connect again.
    pub async fn request<R: Request>(
        &self,
        request: &R,
        timeout: Duration,
    ) -> Result<Response<R::Owned>, ConnectionError> {
        self.send_at(self.version::<R>()?, request, timeout).await
    }

    /// Sends at `version` and waits at most `timeout` for the response. A late response closes the connection, because
    /// all later ones would be late as well.
    ///
    /// # Errors
    /// When the request cannot be written at that version, the connection is lost, or the time is over.
    pub async fn send_at<R: Request>(
        &self,
        version: i16,
        request: &R,
        timeout: Duration,
    ) -> Result<Response<R::Owned>, ConnectionError> {
        self.send_in(Queue::Ordinary, version, request, timeout).await
    }

    async fn send_in<R: Request>(
        &self,
        queue: Queue,
        version: i16,
        request: &R,
        timeout: Duration,
    ) -> Result<Response<R::Owned>, ConnectionError> {
        let started = time::Instant::now();
        let permit = match self.try_permit() {
            Ok(permit) => permit,
            Err(_) => self.permit(R::NAME, timeout).await?,
        };
        self.enqueue(queue, version, request, permit)?.wait(timeout.saturating_sub(started.elapsed())).await
    }

    /// Waits for a free place among the requests in flight. Boxed, so that its code is compiled once, and not with each
    /// request type.
    fn permit(&self, api: &'static str, timeout: Duration) -> Boxed<'_, Result<OwnedSemaphorePermit, ConnectionError>> {
        Box::pin(async move {
            let shared = &self.inner.shared;
            match time::timeout(timeout, Arc::clone(&shared.permits).acquire_owned()).await {
                Ok(permit) => permit.map_err(|_| shared.lost_already()),
                Err(_) => Err(ConnectionError::Timeout { address: self.address().to_owned(), api, after: timeout }),
            }
        })
    }

    /// Queues a request, in the order of calls, and returns without waiting for the response.
    ///
    /// # Errors
    /// [`ConnectionError::Busy`] when too many are in flight; otherwise as [`Self::send_at`].
    pub fn start<R: Request>(&self, version: i16, request: &R) -> Result<Pending<R::Owned>, ConnectionError> {
        let permit = self.try_permit()?;
        self.enqueue(Queue::Ordinary, version, request, permit)
    }

    /// Queues a request without a response (produce with acks=0). The receiver gets the outcome of the write.
    ///
    /// # Errors
    /// As [`Self::start`].
    pub fn start_unanswered<R: Request>(
        &self,
        version: i16,
        request: &R,
    ) -> Result<oneshot::Receiver<Result<(), ConnectionError>>, ConnectionError> {
        let permit = self.try_permit()?;
        let (_, bytes) = self.encode(version, request)?;
        let (sender, receiver) = oneshot::channel();
        self.inner.shared.push(Queue::Ordinary, Outgoing { bytes, written: Some((sender, permit)) }, None)?;
        Ok(receiver)
    }

    fn try_permit(&self) -> Result<OwnedSemaphorePermit, ConnectionError> {
        let shared = &self.inner.shared;
        Arc::clone(&shared.permits).try_acquire_owned().map_err(|_| ConnectionError::Busy {
            address: shared.address.to_string(),
            limit: shared.options.max_in_flight,
        })
    }

    fn enqueue<R: Request>(
        &self,
        queue: Queue,
        version: i16,
        request: &R,
        permit: OwnedSemaphorePermit,
    ) -> Result<Pending<R::Owned>, ConnectionError> {
        let (correlation_id, bytes) = self.encode(version, request)?;
        Ok(Pending::new(self.push(queue, R::NAME, correlation_id, bytes, permit)?, version, self.clone()))
    }

    fn push(
        &self,
        queue: Queue,
        api: &'static str,
        correlation_id: i32,
        bytes: Vec<u8>,
        permit: OwnedSemaphorePermit,
    ) -> Result<ResponseFrame, ConnectionError> {
        let (answer, receiver) = oneshot::channel();
        let in_flight = InFlight { correlation_id, api, queued_at: time::Instant::now(), answer, _permit: permit };
        self.inner.shared.push(queue, Outgoing { bytes, written: None }, Some(in_flight))?;
        Ok(receiver)
    }

    fn encode<R: Request>(&self, version: i16, request: &R) -> Result<(i32, Vec<u8>), ConnectionError> {
        let shared = &self.inner.shared;
        let correlation_id = shared.next_correlation_id.fetch_add(1, Ordering::Relaxed) & i32::MAX;
        let mut w = Writer::new();
        request.encode_frame(&mut w, version, correlation_id, shared.options.client_id.as_deref())?;
        Ok((correlation_id, w.into_bytes()))
    }

    /// Closes the connection. Requests in flight and later ones fail.
    pub fn close(&self) {
        self.inner.shared.close("closed by this client", Ended::ByClient);
    }

    /// Closes it because a response is late.
    fn close_late(&self, cause: &str) {
        self.inner.shared.close(cause, Ended::Lost);
    }
}
