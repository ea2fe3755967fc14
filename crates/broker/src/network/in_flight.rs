//! The requests of a connection that have no sent response yet, in their order.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::io;
use std::task::{Context, Poll};

use ottla_protocol::api::ApiKey;

use crate::context::{CloseReason, HandlerResult, LaterResponse, Response};
use crate::dispatch::Request;
use crate::request_times::Stopwatch;

/// Bytes of responses that a connection collects before it sends them. Above it, later requests wait.
const MAX_UNSENT: usize = 1 << 20;
/// Most requests of a connection without a response. The connection reads no further until one is answered.
const MAX_IN_FLIGHT: usize = 64;
/// Most fetches of a connection that wait for records. Each append wakes all that wait for the partition, and clients
/// send one at a time.
const MAX_WAITING_FETCHES: usize = 4;

/// Why a connection ends.
#[derive(Debug, thiserror::Error)]
pub(super) enum End {
    #[error("closed by the client")]
    Closed,
    #[error("{0}")]
    Io(#[from] io::Error),
    #[error("{api} v{version}: {cause}")]
    Refused { api: &'static str, version: i16, cause: CloseReason },
    #[error("the client is too old")]
    TooOld,
    #[error("authentication failed")]
    NotAuthenticated,
    #[error("the client may be waiting for a coordinator that has left the cluster")]
    LostCoordinator,
    #[error("the client stopped sending a request while others were waiting for memory")]
    Silent,
}

/// A request without a sent response.
pub(super) enum InFlight {
    Ready(Response, Stopwatch),
    Pending {
        request: Request,
        later: LaterResponse,
        stopwatch: Stopwatch,
    },
    Nothing {
        mute_ms: i32,
    },
    /// The connection closes after the earlier responses are sent.
    End(End),
}

impl InFlight {
    /// Milliseconds for which the connection is muted after the response.
    pub(super) fn mute_ms(&self) -> i32 {
        match self {
            Self::Ready(response, _) => response.mute_ms,
            Self::Nothing { mute_ms } => *mute_ms,
            Self::Pending { .. } | Self::End(_) => 0,
        }
    }

    pub(super) fn is_waiting_fetch(&self) -> bool {
        matches!(self, Self::Pending { request, .. } if matches!(request.api, ApiKey::Fetch | ApiKey::ShareFetch))
    }

    /// Whether the client can repeat the request safely if the connection closes. A ShareFetch may acknowledge records.
    pub(super) fn is_repeatable(&self) -> bool {
        matches!(self, Self::Pending { request, .. } if request.api == ApiKey::Fetch)
    }

    /// Bytes in memory that wait to be sent.
    pub(super) fn unsent_bytes(&self) -> usize {
        match self {
            Self::Ready(response, _) => response.bytes.len(),
            Self::Pending { .. } | Self::Nothing { .. } | Self::End(_) => 0,
        }
    }
}

/// Totals of the requests in flight, so that a pipelined request is admitted without a scan of the earlier ones.
#[derive(Clone, Copy, Default)]
pub(super) struct Backlog {
    requests: usize,
    waiting_fetches: usize,
    unsent_bytes: usize,
}

impl Backlog {
    pub(super) fn of(in_flight: &VecDeque<InFlight>) -> Self {
        in_flight.iter().fold(Self::default(), Self::with)
    }

    pub(super) fn with(self, request: &InFlight) -> Self {
        Self {
            requests: self.requests + 1,
            waiting_fetches: self.waiting_fetches + usize::from(request.is_waiting_fetch()),
            unsent_bytes: self.unsent_bytes + request.unsent_bytes(),
        }
    }

    /// Whether the client has as many requests in flight as it may have. The connection reads no further then.
    pub(super) fn is_full(self) -> bool {
        self.requests >= MAX_IN_FLIGHT || self.waiting_fetches >= MAX_WAITING_FETCHES
    }

    /// Whether all limits allow another request.
    pub(super) fn has_room(self) -> bool {
        !self.is_full() && self.unsent_bytes < MAX_UNSENT
    }
}

pub(super) fn refused(request: &Request, cause: CloseReason) -> End {
    End::Refused { api: request.api.name(), version: request.version, cause }
}

/// Polls every waiting request. Never ready: runs beside another future.
pub(super) fn drive_pending(in_flight: &mut VecDeque<InFlight>, cx: &mut Context<'_>) -> Poll<Infallible> {
    let (mut unsent, mut earlier_waits) = (0, false);
    for slot in in_flight.iter_mut() {
        if unsent >= MAX_UNSENT {
            // Later requests continue once these responses are sent.
            break;
        }
        let InFlight::Pending { request, later, stopwatch } = slot else {
            unsent += slot.unsent_bytes();
            continue;
        };
        // The response would wait for the earlier one, and could name a leader that was replaced meanwhile.
        if earlier_waits && matches!(request.api, ApiKey::Metadata | ApiKey::FindCoordinator) {
            continue;
        }
        match stopwatch.poll(|| later.as_mut().poll(cx)) {
            Poll::Pending => {}
            Poll::Ready(Ok(HandlerResult::Reply(response))) => *slot = InFlight::Ready(response, *stopwatch),
            Poll::Ready(Ok(HandlerResult::Later(more) | HandlerResult::Exclusive(more))) => {
                *later = more;
                cx.waker().wake_by_ref();
            }
            Poll::Ready(Ok(HandlerResult::Nothing { mute_ms })) => *slot = InFlight::Nothing { mute_ms },
            Poll::Ready(Err(cause)) => *slot = InFlight::End(refused(request, cause)),
        }
        earlier_waits |= matches!(slot, InFlight::Pending { .. });
        unsent += slot.unsent_bytes();
    }
    Poll::Pending
}

/// Polls every waiting request. Ready when the first response is ready.
pub(super) fn poll_pending(in_flight: &mut VecDeque<InFlight>, cx: &mut Context<'_>) -> Poll<()> {
    let _ = drive_pending(in_flight, cx);
    match in_flight.front() {
        Some(InFlight::Pending { .. }) => Poll::Pending,
        _ => Poll::Ready(()),
    }
}
