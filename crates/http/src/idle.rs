//! [`Use`]: whether a connection is idle.
//!
//! ```text
//!   request ── the server works ── a frame of the response ── the client reads it ── the server works ── …
//! ```
//!
//! A connection is idle while the server works on none of its requests: the client has sent none, or does not read the
//! response. A response that takes long to make or to download does not make it idle.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicUsize, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use hyper::body::{Body, Frame, SizeHint};
use ottla_env::time;
use tokio::sync::Notify;

use crate::logins::Verified;
use crate::reply::ReplyBody;

/// A connection that is idle for this long is closed.
const IDLE_MS: i64 = 60_000;

/// When the server last worked for a connection.
#[derive(Debug)]
pub(crate) struct Use {
    /// Requests on which the server works.
    working: AtomicUsize,
    /// Requests whose response is not complete.
    unfinished: AtomicUsize,
    has_had_request: AtomicBool,
    last_ms: AtomicI64,
    /// Told when another connection needs the place of this one.
    ended: Notify,
}

impl Use {
    pub(crate) fn new() -> Arc<Self> {
        Arc::new(Self {
            working: AtomicUsize::new(0),
            unfinished: AtomicUsize::new(0),
            has_had_request: AtomicBool::new(false),
            last_ms: AtomicI64::new(time::monotonic_ms()),
            ended: Notify::new(),
        })
    }

    /// How long the connection has been idle; `None` while the server works for it.
    pub(crate) fn idle_ms(&self, now_ms: i64) -> Option<i64> {
        (self.working.load(Ordering::Relaxed) == 0).then(|| now_ms - self.last_ms.load(Ordering::Relaxed))
    }

    /// Whether the server has not read a request yet.
    pub(crate) fn is_new(&self) -> bool {
        !self.has_had_request.load(Ordering::Acquire)
    }

    /// Whether the connection has had requests, and all their responses are complete.
    pub(crate) fn is_between_requests(&self) -> bool {
        !self.is_new() && self.unfinished.load(Ordering::Relaxed) == 0
    }

    /// Gives the place of an idle connection to another one.
    pub(crate) fn end(&self) {
        self.ended.notify_one();
    }

    /// Ends when the connection is idle for too long, or has lost its place.
    pub(crate) async fn idle(&self) {
        loop {
            let idle_ms = self.idle_ms(time::monotonic_ms()).unwrap_or_default();
            if idle_ms >= IDLE_MS {
                return;
            }
            let left_ms = (IDLE_MS - idle_ms).max(1_000);
            tokio::select! {
                biased;
                () = self.ended.notified() => return,
                () = time::sleep(Duration::from_millis(left_ms.unsigned_abs())) => {}
            }
        }
    }
}

/// The work of the server on a request.
#[derive(Debug)]
pub(crate) struct Work {
    used: Arc<Use>,
    is_paused: bool,
}

impl Work {
    pub(crate) fn start(used: &Arc<Use>) -> Self {
        let mut work = Self { used: Arc::clone(used), is_paused: true };
        work.resume();
        used.unfinished.fetch_add(1, Ordering::Relaxed);
        used.has_had_request.store(true, Ordering::Release);
        work
    }

    fn resume(&mut self) {
        if std::mem::replace(&mut self.is_paused, false) {
            self.used.working.fetch_add(1, Ordering::Relaxed);
        }
    }

    fn pause(&mut self) {
        if !std::mem::replace(&mut self.is_paused, true) {
            self.used.last_ms.store(time::monotonic_ms(), Ordering::Relaxed);
            self.used.working.fetch_sub(1, Ordering::Relaxed);
        }
    }
}

impl Drop for Work {
    fn drop(&mut self) {
        self.pause();
        self.used.unfinished.fetch_sub(1, Ordering::Relaxed);
    }
}

/// The body of a response. The work pauses while the client reads a frame.
pub(crate) struct Sending {
    body: ReplyBody,
    work: Work,
    /// Aborts a streamed body.
    revoked: Option<Pin<Box<dyn Future<Output = ()> + Send>>>,
}

impl Sending {
    pub(crate) fn new(body: ReplyBody, work: Work, login: Verified) -> Self {
        Self { revoked: body.is_streamed().then(|| Box::pin(login.revoked()) as _), body, work }
    }
}

impl Body for Sending {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Self::Data>, Self::Error>>> {
        if self.revoked.as_mut().is_some_and(|revoked| revoked.as_mut().poll(cx).is_ready()) {
            self.revoked = None;
            return Poll::Ready(Some(Err(io::Error::other("the login is no longer valid"))));
        }
        self.work.resume();
        let polled = Pin::new(&mut self.body).poll_frame(cx);
        if polled.is_ready() {
            self.work.pause();
        }
        polled.map(|frame| match frame {
            Some(Ok(frame)) => Some(Ok(frame)),
            Some(Err(never)) => match never {},
            None => self.body.has_failed().then(|| Err(io::Error::other("the response was aborted"))),
        })
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use std::task::Waker;

    use tokio::sync::mpsc;

    use super::*;
    use crate::stream;

    #[test]
    fn the_server_works_until_the_client_has_to_read() {
        let used = Use::new();
        let working = || used.working.load(Ordering::Relaxed);
        let (pieces, body) = mpsc::channel(1);
        let mut sending = Sending::new(stream("text/plain", body).into_body(), Work::start(&used), Verified::default());
        let mut poll = || Pin::new(&mut sending).poll_frame(&mut Context::from_waker(Waker::noop())).is_ready();
        assert!(!poll() && working() == 1, "the client waits for the server");
        pieces.try_send(Bytes::from("piece")).unwrap();
        assert!(poll() && working() == 0, "the server waits for the client");
        assert!(!poll() && working() == 1);
        drop(sending);
        assert_eq!(working(), 0);
    }

    #[test]
    fn a_large_body_leaves_in_frames() {
        let mut body = ReplyBody::from(Bytes::from(vec![7; 150_000]));
        assert_eq!(body.size_hint().exact(), Some(150_000));
        let mut next = || match Pin::new(&mut body).poll_frame(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(frame) => frame.map(|frame| frame.unwrap().into_data().unwrap().len()),
            Poll::Pending => panic!("the body is there"),
        };
        assert_eq!([next(), next(), next(), next()], [Some(65_536), Some(65_536), Some(18_928), None]);
    }
}
