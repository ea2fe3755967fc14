//! Input and output of a handler.
//!
//! ```text
//!   frame (owned, borrowed by the decoded request) ──> RequestContext ──> handler ──> HandlerResult
//!                                                                             Reply  now
//!                                                                             Later  a future; later requests go on
//!                                                                             Nothing  acks=0
//! ```

mod authorization;
mod close_reason;
mod connection_info;
mod forward;
mod response;

use std::fmt;
use std::ops::{Deref, DerefMut, Range};
use std::sync::Arc;
use std::sync::atomic::AtomicU32;

use bytes::BytesMut;
use ottla_env::memory::Permit;
use ottla_protocol::ErrorCode;
use ottla_protocol::api::ApiKey;
use ottla_protocol::frame;
use ottla_protocol::message::Message;
use ottla_protocol::reader::Reader;
use ottla_protocol::writer::Writer;

use crate::broker::Broker;
use crate::quota::{QuotaKind, ThreadTime};
use crate::server_context::ServerContext;
pub use close_reason::CloseReason;
pub use connection_info::ConnectionInfo;
pub(crate) use connection_info::server_name;
pub(crate) use response::hole_for;
pub use response::{HandlerResult, LaterResponse, RecordSlice, Response};

/// One request, with everything that its handler needs.
pub struct RequestContext {
    /// What all listeners share.
    pub server: Arc<ServerContext>,
    /// None on a listener of a node without a broker.
    pub(crate) broker: Option<Arc<Broker>>,
    /// The connection of the request.
    pub connection: Arc<ConnectionInfo>,
    /// API.
    pub api: ApiKey,
    /// Version. The dispatch table supports it.
    pub version: i16,
    /// The response repeats this id.
    pub correlation_id: i32,
    pub(crate) client_id: Option<Range<usize>>,
    pub(crate) frame: BytesMut,
    pub(crate) body_at: usize,
    pub(crate) permit: Permit,
    /// Measures the request if clients have quotas.
    pub(crate) thread_time: Option<Arc<ThreadTime>>,
    /// The number of operations that were denied.
    pub(crate) denials: AtomicU32,
}

impl fmt::Debug for RequestContext {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} v{} from {}", self.api.name(), self.version, self.connection.peer)
    }
}

impl RequestContext {
    /// The `client.id`.
    #[must_use]
    pub fn client_id(&self) -> Option<&str> {
        let bytes = self.frame.get(self.client_id.clone()?)?;
        std::str::from_utf8(bytes).ok()
    }

    /// The request's body, undecoded.
    #[must_use]
    pub fn body(&self) -> &[u8] {
        self.frame.get(self.body_at..).unwrap_or_default()
    }

    /// Decodes the body. The message borrows from the frame. Its memory counts into the broker's budget until the
    /// request is done.
    ///
    /// # Errors
    /// When the bytes are not that message. The broker then closes the connection.
    pub fn decode<'a, M: Message<'a>>(&'a self) -> Result<M, CloseReason> {
        let mut reader = Reader::new(self.body());
        let message = M::decode(&mut reader, self.version).map_err(CloseReason::Malformed)?;
        self.permit.add(reader.decoded_bytes());
        // Ignore trailing bytes, as Kafka does: librdkafka from 2.11 on sends Metadata v13 for all topics with an array
        // count of four bytes instead of one, which leaves three bytes at the end.
        Ok(message)
    }

    /// The throttle time for the bytes that the client sent or received.
    #[must_use]
    pub fn pause_ms(&self, kind: QuotaKind, bytes: usize) -> i32 {
        let quota = &self.server.quota;
        if quota.is_unlimited() {
            return 0;
        }
        quota.throttle_ms(&self.connection, self.client_id(), kind, bytes as u64)
    }

    /// The throttle time for the bytes that a consumer would receive, and for the thread time of its request. A
    /// throttled consumer gets no records, so these bytes do not count.
    #[must_use]
    pub fn throttle_fetch(&self, bytes: usize) -> i32 {
        let quota = &self.server.quota;
        if quota.is_unlimited() {
            return 0;
        }
        let (client, client_id) = (&self.connection, self.client_id());
        let bytes_ms = quota.throttle_ms(client, client_id, QuotaKind::Fetch, bytes as u64);
        let thread_ns = self.thread_time.as_ref().and_then(|time| time.charge_within_turn());
        let request_ms = thread_ns.map_or(0, |ns| quota.throttle_ms(client, client_id, QuotaKind::Request, ns));
        let throttle_ms = bytes_ms.max(request_ms);
        if throttle_ms > 0 {
            quota.take_back(client, client_id, QuotaKind::Fetch, bytes as u64);
        }
        throttle_ms
    }

    /// The most bytes that a consumer may fetch at once: more would be throttled for ever.
    #[must_use]
    pub fn fetch_burst(&self) -> i32 {
        let quota = &self.server.quota;
        if quota.is_unlimited() {
            return i32::MAX;
        }
        let burst = quota.burst(&self.connection, self.client_id(), QuotaKind::Fetch);
        burst.and_then(|bytes| i32::try_from(bytes).ok()).unwrap_or(i32::MAX)
    }

    /// Counts an error code of a response.
    pub fn count_error(&self, code: ErrorCode) {
        if !code.is_none() {
            self.server.counters.error(self.api, code);
            self.connection.meter.error(code);
        }
    }

    /// As [`Self::count_error`], for a code from the controller.
    pub fn count_error_code(&self, code: i16) {
        self.count_error(ErrorCode::from_code(code).unwrap_or(ErrorCode::UnknownServerError));
    }

    /// Encodes a response at the request's version.
    ///
    /// # Errors
    /// When that version cannot hold the response, which is a defect of the handler.
    pub fn answer<'m, M: Message<'m>>(&self, response: &M) -> Result<HandlerResult, CloseReason> {
        self.answer_with_slices(response, Vec::new())
    }

    /// As [`Self::answer`], for a response with holes: hole `index` is filled by `slices[index]`.
    ///
    /// # Errors
    /// As [`Self::answer`].
    pub fn answer_with_slices<'m, M: Message<'m>>(
        &self,
        response: &M,
        slices: Vec<RecordSlice>,
    ) -> Result<HandlerResult, CloseReason> {
        self.answer_at(self.version, response, slices)
    }

    /// As [`Self::answer`], at another version: ApiVersions responds to an unknown version with version 0.
    pub(crate) fn answer_at<'m, M: Message<'m>>(
        &self,
        version: i16,
        response: &M,
        slices: Vec<RecordSlice>,
    ) -> Result<HandlerResult, CloseReason> {
        let mut w = self.response_writer();
        response.encode(&mut w, version).map_err(CloseReason::Unencodable)?;
        Ok(self.finish(w, slices))
    }

    /// Responds with a frame that has no response header.
    #[must_use]
    pub(crate) fn answer_frame(&self, content: &[u8]) -> HandlerResult {
        let mut bytes = Vec::with_capacity(4 + content.len());
        bytes.extend_from_slice(&u32::try_from(content.len()).unwrap_or(u32::MAX).to_be_bytes());
        bytes.extend_from_slice(content);
        HandlerResult::Reply(Response {
            permit: self.server.memory.permit(bytes.len()),
            bytes,
            holes: Vec::new(),
            slices: Vec::new(),
            throttle_time_at: None,
            mute_ms: 0,
            is_exempt: true,
            is_last: false,
            idle_limit: None,
            without_later_request: None,
        })
    }

    /// Responds with a body that the controller encoded at the request's version.
    #[must_use]
    pub fn answer_raw(&self, body: &[u8]) -> HandlerResult {
        let mut w = self.response_writer();
        w.raw(body);
        self.finish(w, Vec::new())
    }

    fn response_writer(&self) -> Writer {
        let mut w = Writer::with_capacity(256);
        frame::begin_response(&mut w, self.correlation_id, self.api as i16, self.version);
        w
    }

    fn finish(&self, mut w: Writer, slices: Vec<RecordSlice>) -> HandlerResult {
        frame::finish_response(&mut w);
        let throttle_time_at = w.throttle_time_at();
        let (bytes, holes) = w.into_parts();
        let in_memory =
            slices.iter().map(|slice| if let RecordSlice::Memory(records) = slice { records.len() } else { 0 });
        let permit = self.server.memory.permit(bytes.len() + in_memory.sum::<usize>());
        HandlerResult::Reply(Response {
            bytes,
            holes,
            slices,
            throttle_time_at,
            mute_ms: 0,
            is_exempt: false,
            is_last: false,
            idle_limit: None,
            without_later_request: None,
            permit,
        })
    }
}

/// A request to a broker. Handlers take this instead of [`RequestContext`] if they use logs, groups or replicas.
pub struct BrokerRequest {
    context: RequestContext,
    /// The broker.
    pub broker: Arc<Broker>,
}

impl fmt::Debug for BrokerRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.context.fmt(f)
    }
}

impl Deref for BrokerRequest {
    type Target = RequestContext;

    fn deref(&self) -> &RequestContext {
        &self.context
    }
}

impl DerefMut for BrokerRequest {
    fn deref_mut(&mut self) -> &mut RequestContext {
        &mut self.context
    }
}

/// The parameter of a handler, made from the context of its request.
pub(crate) trait FromContext: Sized {
    /// Fails if this node does not have what the handler needs.
    fn from_context(context: RequestContext) -> Result<Self, CloseReason>;
}

impl FromContext for RequestContext {
    fn from_context(context: RequestContext) -> Result<Self, CloseReason> {
        Ok(context)
    }
}

impl FromContext for BrokerRequest {
    fn from_context(mut context: RequestContext) -> Result<Self, CloseReason> {
        let broker = context.broker.take().ok_or(CloseReason::UnknownApi(context.api as i16))?;
        Ok(Self { context, broker })
    }
}
