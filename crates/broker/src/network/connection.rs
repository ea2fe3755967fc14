//! One connection: reads frames within the memory budget, dispatches them, and sends responses in request order.
//!
//! ```text
//!   readable ─> buffer ─> whole frames ─> dispatch ─┬─ Reply ────────────┐
//!                                                   ├─ Later ── pending ─┤ in_flight, in order ─> send
//!                                                   └─ Nothing           ┘
//! ```
//!
//! The connection handles all complete frames of one read before it sends, so that their responses share a system call.
//! A request that waits (a delayed fetch, a join) delays only the responses of later requests, not their handling.
//! Waiting requests continue while the connection sends, so a client that reads slowly does not block them. An invalid
//! request closes the connection after the responses of the requests before it.
//!
//! A client that closes its side still gets the responses to its requests, as from Apache Kafka. It may also have gone,
//! so its fetches stop waiting for records. The connection notices this even while it reads no further requests.

use std::collections::VecDeque;
use std::future::{pending, poll_fn};
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::{BufMut, BytesMut};
use ottla_env::memory::Ticket;
use ottla_env::net::TcpStream;
use ottla_env::time::{self, Instant};
use ottla_metadata::config::listeners::Listener;
use ottla_protocol::api::ApiKey;
use ottla_security::Transport;

use super::acceptor;
use super::connection_counts::Peers;
use super::handshake::secure;
use super::in_flight::{Backlog, End, InFlight, drive_pending, poll_pending, refused};
use super::memory_waits::headroom;
use super::other_protocol::other_protocol;
use super::read_buffer::ReadBuffer;
use super::reaper::{ConnectionState, Phase};
use super::send::{send_rest, size_bytes, try_send};
use crate::broker::Broker;
use crate::context::{CloseReason, ConnectionInfo, HandlerResult, Response};
use crate::dispatch::{self, Request};
use crate::request_times::Stopwatch;
use crate::security::node_security::HANDSHAKE_TIMEOUT;
use crate::security::sasl_session::Identity;
use crate::server_context::ServerContext;
use crate::topic_clients::{MAX_CLIENT_ID_BYTES, truncated};

/// Largest frame that is copied out of the read buffer.
const SMALL_FRAME: usize = 4 << 10;
/// Space reserved for a read between frames.
const FIRST_READ: usize = 16 << 10;
/// Space reserved for a read between frames while memory is scarce, so that many connections share the rest.
const SCARCE_READ: usize = 2 << 10;
/// Least free space for a read between frames. With less, the buffer grows first.
const LEAST_READ: usize = 4 << 10;
/// The buffer is larger than the previous frames: after a read that fills the buffer, another read is necessary to find
/// the socket empty.
const SPARE: usize = 256;
/// Least space reserved for a read within a frame.
const NEXT_READ: usize = 64 << 10;
/// Largest frame of a client that has not authenticated. With its buffers, such a client holds less than 64 KiB.
const UNAUTHENTICATED_FRAME: usize = 32 << 10;
/// The same for a client that sends a Kerberos ticket: Active Directory writes up to 64 KiB of groups into it.
const TICKET_FRAME: usize = 66 << 10;
/// Most space reserved at once because earlier frames of the connection were large.
const USUAL_FRAME_MAX: usize = 1 << 20;
/// Largest capacity of a list of responses that a connection keeps between sends.
const SPARE_RESPONSES: usize = 4;

struct Connection {
    transport: Transport,
    info: Arc<ConnectionInfo>,
    /// The client ID of the last request that had one, truncated.
    client_id: Box<[u8]>,
    server: Arc<ServerContext>,
    broker: Option<Arc<Broker>>,
    state: Arc<ConnectionState>,
    buffer: ReadBuffer,
    half_read: Option<Ticket>,
    /// Missing bytes of the frame at the front of the buffer.
    missing: usize,
    /// Size of the largest recent frame: space reserved at once for the next one.
    usual_frame: usize,
    /// Time of the last read.
    read_at: Instant,
    /// Whether the client has closed its side, and all that it sent was read.
    is_at_end: bool,
    in_flight: VecDeque<InFlight>,
    /// Empty lists for the responses of one send, which are kept to save their allocation.
    spare: (Vec<Response>, Vec<(Stopwatch, i32)>),
    /// Whether the last request in flight is exclusive: no other is handled until its response is written.
    is_exclusive: bool,
    /// The idle limit of the last response.
    idle_limit: Option<Duration>,
}

/// Serves a connection until it closes.
pub(super) async fn serve(
    stream: TcpStream,
    peer: SocketAddr,
    listener: Arc<Listener>,
    server: Arc<ServerContext>,
    broker: Option<Arc<Broker>>,
    state: Arc<ConnectionState>,
) {
    let secured = tokio::select! {
        biased;
        () = state.closing() => return,
        secured = secure(stream, peer, listener, &server, Arc::clone(&state.meter)) => secured,
    };
    let Some((transport, info)) = secured else { return };
    let info = Arc::new(info);
    state.identified(&info, &[]);
    state.authentication_awaited((!info.is_authenticated()).then_some(HANDSHAKE_TIMEOUT));
    let buffer = ReadBuffer { bytes: BytesMut::new(), permit: server.memory.permit(0) };
    let mut connection = Connection {
        transport,
        info: Arc::clone(&info),
        client_id: Box::default(),
        server: Arc::clone(&server),
        broker,
        state: Arc::clone(&state),
        buffer,
        half_read: None,
        missing: 0,
        usual_frame: 0,
        read_at: Instant::now(),
        is_at_end: false,
        in_flight: VecDeque::new(),
        spare: Default::default(),
        is_exclusive: false,
        idle_limit: None,
    };
    let end = tokio::select! {
        biased;
        () = state.closing() => Ok(()),
        end = connection.run() => end,
    };
    let by_client = matches!(end, Err(End::Closed | End::Io(_)));
    if by_client && info.listener.is_controller {
        server.controller.on_disconnect(peer);
    }
    if let Some(broker) = &connection.broker {
        broker.heartbeats.ended(&connection.info, by_client, &broker.groups, time::monotonic_ms());
    }
    match end {
        Err(End::Refused { api, version, cause }) => {
            server.counters.refused_requests.add(1);
            info.meter.error(ottla_protocol::ErrorCode::InvalidRequest);
            if let Some(suppressed) = server.connections.invalid_requests.allow(api) {
                tracing::warn!(event = "invalid_request", peer = %info.peer, listener = %info.listener.name, api, version,
                    %cause, suppressed, "closing a connection after an invalid request");
            }
        }
        Err(e) => tracing::debug!(peer = %info.peer, cause = %e, "connection ended"),
        Ok(()) => {}
    }
}

impl Connection {
    async fn run(&mut self) -> Result<(), End> {
        if self.state.peers() == Peers::Reserve {
            Box::pin(self.identify()).await?;
        }
        loop {
            self.handle_frames();
            self.send_ready().await?;
            self.wait().await?;
            if !self.state.resume() {
                return Ok(());
            }
        }
    }

    /// Reads the first request of a connection in the reserve, and waits if it is from a client.
    async fn identify(&mut self) -> Result<(), End> {
        // The first request of a broker is small. A large one must not hold memory while it waits.
        while self.frame_size()?.is_none() && self.missing < SMALL_FRAME {
            self.read().await?;
        }
        // Other connections must not wait for the memory of this one.
        self.half_read = None;
        self.state.frame_not_awaited();
        tokio::select! {
            biased;
            () = acceptor::admit_from_reserve(&self.buffer.bytes, &self.server, &self.state) => Ok(()),
            _ = self.transport.peer_closed() => Err(End::Closed),
        }
    }

    /// Waits until the client sent bytes or closed its side, or the first response is ready.
    async fn wait(&mut self) -> Result<(), End> {
        let idle_limit = self.idle_limit.filter(|_| self.half_read.is_none());
        let backlog = Backlog::of(&self.in_flight);
        self.state.enter(match (&self.half_read, self.in_flight.is_empty()) {
            (_, false) if backlog.is_full() || self.info.has_stream_ended() => Phase::Full,
            (None, false) if self.in_flight.iter().all(InFlight::is_repeatable) => Phase::Fetching,
            (_, false) => Phase::Working,
            (Some(_), _) => Phase::Reading,
            // An earlier end of the connection would not help the client, and the next one would have no timeout.
            (None, true) if idle_limit.is_some() => Phase::Working,
            (None, true) => Phase::Idle,
        });
        if self.in_flight.is_empty() {
            let Some(limit) = idle_limit else { return self.read().await };
            return time::timeout(limit, self.read()).await.unwrap_or(Err(End::LostCoordinator));
        }
        let may_read = !self.is_at_end && self.may_handle(backlog);
        let state = (!may_read && self.half_read.is_some()).then(|| Arc::clone(&self.state));
        let _paused = state.as_ref().map(|state| state.pause_frame_deadline());
        let mut in_flight = std::mem::take(&mut self.in_flight);
        let outcome = tokio::select! {
            biased;
            () = poll_fn(|cx| poll_pending(&mut in_flight, cx)) => Ok(()),
            heard = self.hear(may_read) => heard,
        };
        self.in_flight = in_flight;
        if !matches!(outcome, Err(End::Closed)) {
            return outcome;
        }
        self.info.end_stream();
        self.is_at_end = may_read;
        Ok(())
    }

    /// Reads if the connection may read. Otherwise waits only for the end of the stream, even behind unread requests.
    async fn hear(&mut self, may_read: bool) -> Result<(), End> {
        if may_read {
            return self.read().await;
        }
        if self.info.has_stream_ended() {
            return pending().await;
        }
        self.transport.peer_closed().await?;
        Err(End::Closed)
    }

    /// Whether the connection may handle another request: the requests in flight are within the limits, and none of
    /// them is exclusive or closes the connection.
    fn may_handle(&self, backlog: Backlog) -> bool {
        let Some(last) = self.in_flight.back() else { return true };
        backlog.has_room() && !self.is_exclusive && !matches!(last, InFlight::End(_))
    }

    async fn read(&mut self) -> Result<(), End> {
        if self.buffer.bytes.is_empty() {
            self.state.parked.park(&mut self.buffer);
            self.transport.readable_in_bulk(self.missing).await?;
        } else {
            let connections = &self.server.connections;
            let waits = if self.is_oversized() { &connections.oversized_waits } else { &connections.memory_waits };
            if !waits.readable(&self.transport, self.missing).await? {
                return Err(End::Silent);
            }
        }
        self.read_available().await
    }

    /// Reads what has arrived, if anything has.
    async fn read_available(&mut self) -> Result<(), End> {
        self.state.parked.unpark(&mut self.buffer);
        self.make_room().await;
        let most = self.most_to_read();
        match self.transport.try_read_buf(&mut (&mut self.buffer.bytes).limit(most)) {
            Ok(0) => Err(End::Closed),
            Ok(_) => {
                self.read_at = Instant::now();
                Ok(())
            }
            Err(e) if matches!(e.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => Ok(()),
            Err(e) => Err(e.into()),
        }
    }

    /// Most bytes of the next read. The read of a large frame stops at its end, because bytes of the next frame would
    /// have to be copied into the next buffer.
    fn most_to_read(&self) -> usize {
        let is_large = self.buffer.bytes.len() + self.missing > NEXT_READ;
        if self.missing > 0 && is_large { self.missing } else { NEXT_READ }
    }

    /// Reserves space for the next read. The buffer grows with the bytes received, not with the announced size of a
    /// frame: only sizes that this connection sent before are reserved at once.
    async fn make_room(&mut self) {
        let is_oversized = self.is_oversized();
        let ReadBuffer { bytes, permit } = &mut self.buffer;
        let mut wanted = match self.missing {
            0 if self.server.memory.is_scarce() => SCARCE_READ,
            0 => FIRST_READ.max(self.usual_frame + SPARE),
            missing => missing.min(bytes.len().max(NEXT_READ).max(self.usual_frame)),
        };
        // Return to the start of the buffer, so that small requests touch only its first page.
        if wanted == FIRST_READ && bytes.is_empty() && bytes.try_reclaim(FIRST_READ) {
            permit.add(FIRST_READ.saturating_sub(permit.bytes()));
        }
        let spare = bytes.capacity() - bytes.len();
        // A frame that does not fit takes a second read, and a copy of its first part.
        let too_little = if self.missing > 0 { wanted } else { wanted.min(LEAST_READ.max(self.usual_frame + SPARE)) };
        if spare < too_little {
            let (memory, half_read) = (&self.server.memory, self.half_read.as_ref());
            let (waits, headroom) =
                (&self.server.connections.memory_waits, headroom(memory, bytes.len() + self.missing));
            if self.info.listener.is_controller && bytes.len() + wanted <= FIRST_READ {
                // Heartbeats and requests of the quorum must not wait for memory that clients hold.
                permit.add(wanted);
            } else if is_oversized {
                let _paused = self.state.pause_frame_deadline();
                // The empty pool admits only its oldest ticket. The frame counts toward the budget once it is complete.
                let turns = &self.server.connections.oversized_waits;
                turns.track(self.server.oversized.grow(&self.server.oversized.permit(0), 1, half_read)).await;
                // Wait until the previous frame of this size has left the budget.
                waits.track(memory.grow(permit, 0, None)).await;
            } else if !permit.try_add_within(wanted, memory.limit() - headroom) {
                // The deadline of the frame does not run while the broker waits for memory.
                let _paused = self.state.pause_frame_deadline();
                if bytes.len() >= NEXT_READ {
                    // Freed memory should complete a few frames. Spread over all of them, it would complete none.
                    wanted = wanted.max(self.missing.min(USUAL_FRAME_MAX));
                }
                waits.track(memory.grow(permit, wanted + headroom, half_read)).await;
                permit.shrink_to(permit.bytes() - headroom);
            }
            bytes.reserve(wanted);
            permit.shrink_to(bytes.capacity());
        }
    }

    /// Whether the incomplete frame would take most of a budget that was reduced to fit the memory of the node.
    fn is_oversized(&self) -> bool {
        let limit = self.server.memory.limit();
        self.missing > 0
            && self.buffer.bytes.len() + self.missing > limit / 2
            && self.server.config.settings.is_default("queued.max.request.bytes")
    }

    /// Handles every complete frame in the buffer, within the limits of [`Backlog`].
    fn handle_frames(&mut self) {
        let mut backlog = Backlog::of(&self.in_flight);
        while self.may_handle(backlog) {
            let answer = match self.frame_size() {
                Ok(Some(size)) => self.handle_frame(size),
                Ok(None) => break,
                Err(end) => Some(InFlight::End(end)),
            };
            if let Some(answer) = answer {
                backlog = backlog.with(&answer);
                self.in_flight.push_back(answer);
            }
        }
        self.buffer.permit.shrink_to(self.buffer.bytes.capacity());
    }

    /// Handles the frame of `size` bytes at the front of the buffer. Returns `None` if it gets no response.
    fn handle_frame(&mut self, size: usize) -> Option<InFlight> {
        self.state.asked();
        let mut frame = self.buffer.bytes.split_to(size);
        self.usual_frame = size.max(self.usual_frame - self.usual_frame / 8).min(USUAL_FRAME_MAX);
        if self.half_read.take().is_some() {
            self.state.frame_not_awaited();
        }
        self.missing = 0;
        let read = match &self.info.sasl {
            None => dispatch::read(&self.info, &frame),
            Some(session) if session.expects_raw() => Ok(Request::raw_sasl_message()),
            Some(_) => self.read_of_client(&frame),
        };
        let request = match read {
            Ok(request) => request,
            Err((_, _, cause)) if self.server.connections.old_clients.tell(&self.info, &frame, &cause) => {
                self.server.counters.refused_requests.add(1);
                return Some(InFlight::End(End::TooOld));
            }
            Err((api, version, cause)) => return Some(InFlight::End(End::Refused { api, version, cause })),
        };
        let client_id = request.client_id.clone().and_then(|range| frame.get(range));
        if let Some(id) = client_id.map(|id| truncated(id, MAX_CLIENT_ID_BYTES)).filter(|id| **id != *self.client_id) {
            self.change_client_id(id);
        }
        self.info.meter.request(request.api, size);
        // A small frame of a request that waits must not keep the whole read buffer. Produce frees its frame itself.
        if size <= SMALL_FRAME && request.api != ApiKey::Produce {
            frame = BytesMut::from(&frame[..]);
        }
        let permit = self.server.memory.permit(size);
        let mut stopwatch = Stopwatch::start(request.api, self.read_at);
        if request.api != ApiKey::AddPartitionsToTxn {
            self.idle_limit = None;
        }
        let (server, broker, info) = (&self.server, self.broker.as_ref(), &self.info);
        let result = stopwatch.first(|| dispatch::handle(server, broker, info, &request, frame, permit));
        if request.api == ApiKey::ApiVersions {
            self.state.identified(info, &self.client_id);
        }
        self.is_exclusive = matches!(result, Ok(HandlerResult::Exclusive(_)));
        match result {
            Ok(HandlerResult::Reply(response)) => Some(InFlight::Ready(response, stopwatch)),
            Ok(HandlerResult::Later(later) | HandlerResult::Exclusive(later)) => {
                Some(InFlight::Pending { request, later, stopwatch })
            }
            Ok(HandlerResult::Nothing { mute_ms: ..=0 }) => None,
            Ok(HandlerResult::Nothing { mute_ms }) => Some(InFlight::Nothing { mute_ms }),
            Err(cause) => Some(InFlight::End(refused(&request, cause))),
        }
    }

    #[cold]
    fn change_client_id(&mut self, client_id: &[u8]) {
        self.server.connections.collect(&self.info.meter);
        self.client_id = client_id.into();
        self.state.identified(&self.info, client_id);
    }

    /// Reads the header of a request on a listener with SASL, if the client may send it.
    fn read_of_client(&mut self, frame: &[u8]) -> Result<Request, (&'static str, i16, CloseReason)> {
        let request = dispatch::read(&self.info, frame)?;
        let Some(session) = &self.info.sasl else { return Ok(request) };
        let admitted = session.admit(request.api, time::monotonic_ms());
        admitted.map_err(|cause| (request.api.name(), request.version, cause))?;
        let is_new = |identity: &Identity| {
            identity.principal != self.info.principal || identity.authentication != self.info.authentication
        };
        let identity = session.identity().filter(is_new);
        if let Some(identity) = identity {
            self.state.authentication_awaited(None);
            let ConnectionInfo { peer, listener, software, sasl, stream_ended, meter, .. } = &*self.info;
            self.info = Arc::new(ConnectionInfo {
                peer: *peer,
                listener: Arc::clone(listener),
                principal: identity.principal,
                authentication: identity.authentication,
                software: software.clone(),
                sasl: sasl.clone(),
                stream_ended: Arc::clone(stream_ended),
                meter: Arc::clone(meter),
            });
            self.state.identified(&self.info, &self.client_id);
        }
        Ok(request)
    }

    /// Size of the frame at the front with its length prefix, once all of it arrived.
    fn frame_size(&mut self) -> Result<Option<usize>, End> {
        let Some(prefix) = self.buffer.bytes.first_chunk::<4>() else { return Ok(None) };
        let announced = i32::from_be_bytes(*prefix);
        let max = match self.info.is_authenticated() {
            true => self.server.config.socket_request_max_bytes,
            false if self.server.config.settings.is_explicit("sasl.server.max.receive.size") => {
                self.server.config.sasl_server_max_receive_size
            }
            false => {
                let has_ticket = self.info.sasl.as_ref().is_some_and(|session| session.expects_ticket());
                if has_ticket { TICKET_FRAME } else { UNAUTHENTICATED_FRAME }
            }
        };
        let size = usize::try_from(announced).ok().filter(|size| *size <= max).ok_or_else(|| End::Refused {
            api: "frame",
            version: 0,
            cause: match other_protocol(prefix) {
                Some(protocol) => CloseReason::OtherProtocol(protocol),
                None => CloseReason::FrameTooLarge { size: i64::from(announced), max },
            },
        })? + 4;
        self.missing = size.saturating_sub(self.buffer.bytes.len());
        if self.missing == 0 {
            return Ok(Some(size));
        }
        if self.half_read.is_none() {
            self.half_read =
                Some(if self.is_oversized() { &self.server.oversized } else { &self.server.memory }.ticket());
            self.state.frame_awaited(self.missing);
        }
        Ok(None)
    }

    /// Sends the responses that are ready, up to the first that is not.
    async fn send_ready(&mut self) -> Result<(), End> {
        while !self.in_flight.is_empty() {
            let ((mut ready, mut stopwatches), mut mute_ms) = (std::mem::take(&mut self.spare), 0);
            let before = self.in_flight.len();
            while let Some(known) =
                self.in_flight.pop_front_if(|slot| matches!(slot, InFlight::Ready(..) | InFlight::Nothing { .. }))
            {
                mute_ms = mute_ms.max(known.mute_ms());
                if let InFlight::Ready(response, stopwatch) = known {
                    self.idle_limit = response.idle_limit.or(self.idle_limit);
                    stopwatches.push((stopwatch.answered(response.is_exempt), response.mute_ms));
                    ready.push(response);
                }
            }
            if let Some(response) = ready.last_mut()
                && let Some(other) = response.without_later_request.take()
                && !self.has_later_request().await
            {
                *response = *other;
            }
            if !ready.is_empty() {
                let sending = Instant::now();
                self.info.meter.sent(size_bytes(&ready));
                if let Some(sent) = try_send(&self.transport, &ready)? {
                    self.send_rest(&ready, sent).await?;
                }
                if self.info.sasl.as_ref().is_some_and(|session| session.identity().is_some()) {
                    // The client may wait with its first request.
                    self.state.authentication_awaited(None);
                }
                let times = (sending, Instant::now());
                for &(stopwatch, throttle_ms) in &stopwatches {
                    stopwatch.record(&self.server.counters.times, times, throttle_ms);
                }
                if ready.iter().any(|response| response.is_exempt) {
                    self.state.of_node();
                }
                if ready.iter().any(|response| response.is_last) {
                    return Err(End::NotAuthenticated);
                }
            }
            if ready.capacity() <= SPARE_RESPONSES {
                ready.clear();
                stopwatches.clear();
                self.spare = (ready, stopwatches);
            }
            if self.in_flight.len() < before {
                self.mute(mute_ms).await;
                // Handles frames that the limit of requests in flight held back.
                if !self.buffer.bytes.is_empty() {
                    self.handle_frames();
                }
                continue;
            }
            return match self.in_flight.pop_front_if(|slot| matches!(slot, InFlight::End(_))) {
                Some(InFlight::End(end)) => Err(end),
                _ => Ok(()),
            };
        }
        Ok(())
    }

    /// Whether the client may have sent another request behind the last one that was handled. While memory is scarce,
    /// the response does not wait for a buffer to find out.
    async fn has_later_request(&mut self) -> bool {
        let is_known = !self.in_flight.is_empty() || !self.buffer.bytes.is_empty();
        is_known
            || self.server.memory.is_scarce()
            || self.read_available().await.is_err()
            || !self.buffer.bytes.is_empty()
    }

    async fn send_rest(&mut self, ready: &[Response], sent: usize) -> Result<(), End> {
        self.state.enter(Phase::Writing);
        let _paused = self.half_read.as_ref().map(|_| self.state.pause_frame_deadline());
        let in_flight = &mut self.in_flight;
        tokio::select! {
            biased;
            result = send_rest(&self.transport, &self.state, ready, sent) => result?,
            never = poll_fn(|cx| drive_pending(in_flight, cx)) => match never {},
        }
        Ok(())
    }

    /// Mutes the connection for a quota (KIP-219). Waiting requests continue.
    async fn mute(&mut self, ms: i32) {
        let Ok(ms @ 1..) = u64::try_from(ms) else { return };
        self.info.meter.throttled(ms);
        self.state.enter(Phase::Working);
        // Drop the place of a half-read frame among those that wait for memory: others must not wait for this client.
        let _paused = self.half_read.take().map(|_| self.state.pause_frame_deadline());
        let in_flight = &mut self.in_flight;
        tokio::select! {
            biased;
            () = time::sleep(Duration::from_millis(ms)) => {}
            never = poll_fn(|cx| drive_pending(in_flight, cx)) => match never {},
        }
    }
}
