//! [`HandlerResult`]: the output of a handler.

use std::fmt;
use std::future::Future;
use std::ops::Range;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_env::memory::Permit;
use ottla_protocol::message::Records;
use ottla_protocol::writer::Hole;
use ottla_storage::FileSlice;

use super::CloseReason;

/// Record batches that fill a hole of a response.
#[derive(Debug, Clone)]
pub enum RecordSlice {
    /// Of a local segment. They go from the file to the socket.
    File(FileSlice),
    /// From remote storage.
    Memory(Bytes),
}

impl RecordSlice {
    /// Number of bytes.
    #[must_use]
    pub fn size_bytes(&self) -> u32 {
        match self {
            Self::File(slice) => slice.len,
            Self::Memory(bytes) => u32::try_from(bytes.len()).unwrap_or(u32::MAX),
        }
    }

    /// A range of the bytes.
    pub(crate) fn part(&self, range: Range<u32>) -> Self {
        let end = range.end.min(self.size_bytes());
        let begin = range.start.min(end);
        match self {
            Self::File(FileSlice { file, position, .. }) => {
                let position = position + u64::from(begin);
                Self::File(FileSlice { file: Arc::clone(file), position, len: end - begin })
            }
            Self::Memory(bytes) => Self::Memory(bytes.slice(begin as usize..end as usize)),
        }
    }
}

/// Adds a slice to a response, and returns the hole for it.
pub(crate) fn hole_for<'a>(slice: Option<RecordSlice>, slices: &mut Vec<RecordSlice>) -> Records<'a> {
    // Empty instead of null: librdkafka treats a null record set as an error.
    let Some(slice) = slice else { return Records::Bytes(&[]) };
    let len = slice.size_bytes();
    slices.push(slice);
    Records::Hole { len, index: slices.len() as u32 - 1 }
}

/// An encoded response.
#[derive(Debug)]
pub struct Response {
    pub(crate) bytes: Vec<u8>,
    pub(crate) holes: Vec<Hole>,
    pub(crate) slices: Vec<RecordSlice>,
    /// Position of `throttle_time_ms` in `bytes`, if the version has that field.
    pub(super) throttle_time_at: Option<usize>,
    /// How long the connection is muted after the response (KIP-219).
    pub(crate) mute_ms: i32,
    /// Whether the request quota ignores it. It does for requests between brokers and controllers.
    pub(crate) is_exempt: bool,
    /// Whether the connection closes after the response.
    pub(crate) is_last: bool,
    /// The connection closes if the client sends no request but AddPartitionsToTxn for so long.
    pub(crate) idle_limit: Option<Duration>,
    /// The connection sends this response instead, if the client has sent no later request.
    pub(crate) without_later_request: Option<Box<Response>>,
    #[expect(dead_code, reason = "held until the response is sent: its bytes count into the memory budget")]
    pub(crate) permit: Permit,
}

impl Response {
    /// Sets `throttle_time_ms`, if the version has it, and mutes the connection for that time after the response. The
    /// longest of several throttle times counts.
    fn throttle(&mut self, ms: i32) {
        if let Some(other) = &mut self.without_later_request {
            other.throttle(ms);
        }
        if ms > self.mute_ms {
            self.mute_ms = ms;
            let field = self.throttle_time_at.and_then(|at| self.bytes.get_mut(at..at + 4));
            if let Some(field) = field {
                field.copy_from_slice(&ms.to_be_bytes());
            }
        }
    }
}

/// A response that is not ready yet.
pub type LaterResponse = Pin<Box<dyn Future<Output = Result<HandlerResult, CloseReason>> + Send>>;

/// Result of a handler.
pub enum HandlerResult {
    /// A response to send now.
    Reply(Response),
    /// A response to send later. The connection handles its next requests meanwhile, and sends their responses
    /// afterwards.
    Later(LaterResponse),
    /// As `Later`, but the connection handles no later request until the response is written.
    Exclusive(LaterResponse),
    /// No response: a produce request with acks=0.
    Nothing {
        /// How long the connection is muted.
        mute_ms: i32,
    },
}

impl HandlerResult {
    /// Waits until the handler has finished. The result is `Reply` or `Nothing`.
    pub(crate) async fn finished(mut self) -> Result<Self, CloseReason> {
        while let Self::Later(later) | Self::Exclusive(later) = self {
            self = later.await?;
        }
        Ok(self)
    }

    /// Throttles the client: see [`crate::quota`].
    #[must_use]
    pub fn throttled(mut self, ms: i32) -> Self {
        match &mut self {
            Self::Reply(response) => response.throttle(ms),
            Self::Nothing { mute_ms } => *mute_ms = ms.max(*mute_ms),
            Self::Later(_) | Self::Exclusive(_) => {}
        }
        self
    }

    /// Closes the connection after the response.
    #[must_use]
    pub(crate) fn last(mut self) -> Self {
        if let Self::Reply(response) = &mut self {
            response.is_last = true;
        }
        self
    }

    /// Closes the connection if it stays idle for this time after the response.
    #[must_use]
    pub(crate) fn with_idle_limit(mut self, limit: Option<Duration>) -> Self {
        if let Self::Reply(response) = &mut self {
            response.idle_limit = limit;
        }
        self
    }

    /// Sends `other` instead, if the client has sent no later request. Only for an exclusive request: the connection
    /// handles no other one meanwhile.
    #[must_use]
    pub(crate) fn without_later_request(mut self, other: Self) -> Self {
        if let (Self::Reply(response), Self::Reply(other)) = (&mut self, other) {
            response.without_later_request = Some(Box::new(other));
        }
        self
    }

    /// Exempts the response from the request quota.
    #[must_use]
    pub fn exempt(mut self) -> Self {
        if let Self::Reply(response) = &mut self {
            response.is_exempt = true;
        }
        self
    }
}

impl fmt::Debug for HandlerResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Reply(_) => "Reply",
            Self::Later(_) => "Later",
            Self::Exclusive(_) => "Exclusive",
            Self::Nothing { .. } => "Nothing",
        })
    }
}
