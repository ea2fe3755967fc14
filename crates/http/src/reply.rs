//! [`Reply`] is a response, with its body in memory or as it comes.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use hyper::body::{Body, Frame, SizeHint};
use hyper::header::{self, HeaderValue};
use hyper::{Response, StatusCode};
use serde::Serialize;
use tokio::sync::mpsc;

/// The content type of JSON.
pub(crate) const JSON: &str = "application/json";
/// Most bytes of a frame. A connection counts as idle when the client takes long to read one.
const FRAME_MAX: usize = 64 << 10;

/// A response.
pub type Reply = Response<ReplyBody>;

/// The body of a response.
pub struct ReplyBody {
    kind: Kind,
    /// Values that live until the body has been sent.
    until_sent: Option<Box<dyn Send + Sync>>,
    has_failed: Option<Arc<AtomicBool>>,
}

impl std::fmt::Debug for ReplyBody {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.kind.fmt(f)
    }
}

impl From<Bytes> for ReplyBody {
    fn from(bytes: Bytes) -> Self {
        Self { kind: Kind::Whole(Some(bytes).filter(|bytes| !bytes.is_empty())), until_sent: None, has_failed: None }
    }
}

impl From<Vec<Bytes>> for ReplyBody {
    fn from(pieces: Vec<Bytes>) -> Self {
        Bytes::from(pieces.concat()).into()
    }
}

impl ReplyBody {
    /// If the flag is set when a streamed body ends, the server resets the HTTP/2 stream, or closes the HTTP/1
    /// connection without the last chunk. Data that it has not written yet is lost.
    #[doc(hidden)]
    #[must_use]
    pub fn aborting_if(self, has_failed: Arc<AtomicBool>) -> Self {
        Self { has_failed: Some(has_failed), ..self }
    }

    pub(crate) fn is_streamed(&self) -> bool {
        matches!(self.kind, Kind::Pieces(_))
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.has_failed.as_ref().is_some_and(|flag| flag.load(Ordering::Acquire))
    }

    /// Keeps a value until the body has been sent.
    #[must_use]
    pub fn with(mut self, value: impl Send + Sync + 'static) -> Self {
        self.until_sent = Some(match self.until_sent.take() {
            Some(earlier) => Box::new((earlier, value)),
            None => Box::new(value),
        });
        self
    }
}

#[derive(Debug)]
enum Kind {
    /// In memory.
    Whole(Option<Bytes>),
    /// Piece by piece.
    Pieces(mpsc::Receiver<Bytes>),
}

impl Body for ReplyBody {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Self::Data>, Self::Error>>> {
        let piece = match &mut self.kind {
            Kind::Whole(bytes) => match bytes {
                Some(left) if left.len() > FRAME_MAX => Some(left.split_to(FRAME_MAX)),
                last => last.take(),
            },
            Kind::Pieces(pieces) => ready!(pieces.poll_recv(cx)),
        };
        Poll::Ready(piece.map(|bytes| Ok(Frame::data(bytes))))
    }

    fn is_end_stream(&self) -> bool {
        match &self.kind {
            Kind::Whole(bytes) => bytes.is_none(),
            Kind::Pieces(_) => false,
        }
    }

    fn size_hint(&self) -> SizeHint {
        match &self.kind {
            Kind::Whole(bytes) => SizeHint::with_exact(bytes.as_ref().map_or(0, |bytes| bytes.len() as u64)),
            Kind::Pieces(_) => SizeHint::default(),
        }
    }
}

/// A response with this status, type and body.
#[must_use]
pub fn reply(status: StatusCode, content_type: &'static str, body: impl Into<Bytes>) -> Reply {
    with_headers(status, content_type, body.into().into())
}

/// A response whose body is sent as it comes, and ends when all senders are dropped. Sending fails once the client has
/// gone.
#[must_use]
pub fn stream(content_type: &'static str, pieces: mpsc::Receiver<Bytes>) -> Reply {
    with_headers(
        StatusCode::OK,
        content_type,
        ReplyBody { kind: Kind::Pieces(pieces), until_sent: None, has_failed: None },
    )
}

fn with_headers(status: StatusCode, content_type: &'static str, body: ReplyBody) -> Reply {
    let mut reply = Response::new(body);
    *reply.status_mut() = status;
    let headers = reply.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    reply
}

/// A response in plain text.
#[must_use]
pub fn text(status: StatusCode, text: impl Into<String>) -> Reply {
    reply(status, "text/plain; charset=utf-8", text.into())
}

/// A response in JSON.
#[must_use]
pub fn json(status: StatusCode, value: &impl Serialize) -> Reply {
    match serde_json::to_vec(value) {
        Ok(body) => reply(status, JSON, body),
        Err(error) => text(StatusCode::INTERNAL_SERVER_ERROR, format!("cannot write the response: {error}\n")),
    }
}

/// Redirects a browser to another page.
#[must_use]
pub fn redirect(to: &str) -> Reply {
    let mut reply = text(StatusCode::SEE_OTHER, "");
    let to = HeaderValue::from_str(to).unwrap_or_else(|_| HeaderValue::from_static("/"));
    reply.headers_mut().insert(header::LOCATION, to);
    reply
}
