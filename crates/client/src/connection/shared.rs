//! The state that the handles of a connection share with its two tasks, and the tasks.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::sync::OnceLock;
use std::sync::atomic::AtomicI32;

use ottla_env::time;
use ottla_security::Transport;
use parking_lot::Mutex;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, oneshot};

use super::frames::FrameReader;
use super::{ApiVersions, ConnectionOptions};
use crate::error::ConnectionError;
use crate::metrics::{ConnectionMeter, Traffic};

/// The writer joins small frames up to this many bytes into one write.
const JOIN_BYTES: usize = 64 << 10;

/// The state of a connection.
pub(super) struct Shared {
    pub(super) address: Arc<str>,
    pub(super) options: ConnectionOptions,
    pub(super) permits: Arc<Semaphore>,
    pub(super) next_correlation_id: AtomicI32,
    pub(super) versions: OnceLock<ApiVersions>,
    pub(super) state: Mutex<State>,
    pub(super) wake_writer: Notify,
    /// Runs when the connection ends for another reason than idleness or its own client.
    pub(super) on_lost: OnceLock<OnLost>,
}

/// Called when a connection is lost.
pub(crate) type OnLost = Arc<dyn Fn() + Send + Sync>;

/// Who ended a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Ended {
    /// This client, which has no use for it.
    ByClient,
    /// The broker, the network, or a request without a response.
    Lost,
}

/// Frames to write and requests without a response. One lock keeps both in the same order.
#[derive(Default)]
pub(super) struct State {
    pub(super) outgoing: VecDeque<Outgoing>,
    pub(super) in_flight: VecDeque<InFlight>,
    pub(super) closed: Option<Arc<str>>,
    /// Requests that wait while the client authenticates again.
    held: Option<Vec<(Outgoing, Option<InFlight>)>>,
    /// Counts the traffic of an open connection that belongs to a client.
    meter: Option<ConnectionMeter>,
}

/// The place of a request among the others.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Queue {
    /// After the requests before it, and after an authentication that is under way.
    Ordinary,
    /// Part of an authentication.
    Authentication,
}

pub(super) struct Outgoing {
    pub(super) bytes: Vec<u8>,
    /// For a request without a response (produce with acks=0): receives the outcome of the write.
    pub(super) written: Option<(oneshot::Sender<Result<(), ConnectionError>>, OwnedSemaphorePermit)>,
}

pub(super) struct InFlight {
    pub(super) correlation_id: i32,
    pub(super) api: &'static str,
    pub(super) queued_at: time::Instant,
    pub(super) answer: oneshot::Sender<Result<Vec<u8>, ConnectionError>>,
    /// Held until the response arrives.
    pub(super) _permit: OwnedSemaphorePermit,
}

impl Shared {
    pub(super) fn lost(&self, cause: &str) -> ConnectionError {
        ConnectionError::Lost { address: self.address.to_string(), cause: cause.into() }
    }

    /// The error of a request on a connection that is closed.
    pub(super) fn lost_already(&self) -> ConnectionError {
        let cause = self.state.lock().closed.clone();
        self.lost(cause.as_deref().unwrap_or("closed"))
    }

    pub(super) fn push(
        &self,
        queue: Queue,
        outgoing: Outgoing,
        in_flight: Option<InFlight>,
    ) -> Result<(), ConnectionError> {
        let mut state = self.state.lock();
        if let Some(cause) = &state.closed {
            return Err(self.lost(cause));
        }
        if let Some(meter) = &mut state.meter {
            meter.request(outgoing.bytes.len(), in_flight.is_some());
        }
        if let (Queue::Ordinary, Some(held)) = (queue, &mut state.held) {
            held.push((outgoing, in_flight));
            return Ok(());
        }
        state.outgoing.push_back(outgoing);
        state.in_flight.extend(in_flight);
        drop(state);
        self.wake_writer.notify_one();
        Ok(())
    }

    /// Holds ordinary requests back. Brokers accept none between SaslHandshake and the end of an authentication.
    pub(super) fn hold(&self) {
        self.state.lock().held.get_or_insert_default();
    }

    /// Sends the requests that were held back.
    pub(super) fn release(&self) {
        let mut state = self.state.lock();
        for (outgoing, in_flight) in state.held.take().unwrap_or_default() {
            state.outgoing.push_back(outgoing);
            state.in_flight.extend(in_flight);
        }
        drop(state);
        self.wake_writer.notify_one();
    }

    /// Hands a response frame to the oldest request in flight.
    fn deliver(&self, frame: Vec<u8>) -> Result<(), String> {
        let found = frame.get(4..8).and_then(|b| b.try_into().ok()).map(i32::from_be_bytes);
        let mut state = self.state.lock();
        let oldest = state.in_flight.pop_front();
        if let (Some(meter), Some(request)) = (&mut state.meter, &oldest) {
            meter.response(request.api, frame.len(), request.queued_at.elapsed());
        }
        drop(state);
        match (found, oldest) {
            (Some(id), Some(request)) if id == request.correlation_id => {
                // The receiver is gone if the caller dropped its future.
                let _ = request.answer.send(Ok(frame));
                Ok(())
            }
            (Some(id), Some(request)) => {
                let expected = request.correlation_id;
                let _ = request.answer.send(Err(self.lost("responses arrived out of order")));
                Err(format!("unexpected correlation ID {id} in a response, expected {expected}"))
            }
            (_, None) => Err("received a response without a request".to_owned()),
            (None, Some(request)) => {
                let _ = request.answer.send(Err(self.lost("a response without a header")));
                Err("a response without a header".to_owned())
            }
        }
    }

    /// Closes the connection once, and fails all its requests.
    pub(super) fn close(&self, cause: &str, ended: Ended) {
        let (outgoing, in_flight) = {
            let mut state = self.state.lock();
            if state.closed.is_some() {
                return;
            }
            state.closed = Some(cause.into());
            state.meter = None;
            for (outgoing, in_flight) in state.held.take().unwrap_or_default() {
                state.outgoing.push_back(outgoing);
                state.in_flight.extend(in_flight);
            }
            (std::mem::take(&mut state.outgoing), std::mem::take(&mut state.in_flight))
        };
        for request in in_flight {
            let _ = request.answer.send(Err(self.lost(cause)));
        }
        for (written, _) in outgoing.into_iter().filter_map(|o| o.written) {
            let _ = written.send(Err(self.lost(cause)));
        }
        self.permits.close();
        self.wake_writer.notify_one();
        if let (Ended::Lost, Some(on_lost)) = (ended, self.on_lost.get()) {
            on_lost();
        }
    }

    /// Sets the function to call when the connection is lost; calls it now if the connection is closed already.
    pub(super) fn watch(&self, on_lost: OnLost) {
        let _ = self.on_lost.set(Arc::clone(&on_lost));
        if self.state.lock().closed.is_some() {
            on_lost();
        }
    }

    /// Counts the connection and its requests from now on, unless it is closed already.
    pub(super) fn count_in(&self, traffic: Arc<Traffic>) {
        let mut state = self.state.lock();
        if state.closed.is_none() {
            state.meter = Some(ConnectionMeter::open(traffic, Arc::clone(&self.address)));
        }
    }

    fn is_idle(&self) -> bool {
        let state = self.state.lock();
        state.in_flight.is_empty() && state.outgoing.is_empty()
    }
}

/// Reads frames until the connection ends.
pub(super) async fn read_loop(transport: Arc<Transport>, shared: Arc<Shared>) {
    let mut frames = FrameReader::new(shared.options.max_response_bytes);
    let (cause, ended) = loop {
        match time::timeout(shared.options.max_idle, frames.next(&transport)).await {
            Ok(Ok(frame)) => {
                if let Err(cause) = shared.deliver(frame) {
                    break (cause, Ended::Lost);
                }
            }
            Ok(Err(cause)) => break (cause, Ended::Lost),
            Err(_) if shared.is_idle() => break ("idle for too long".to_owned(), Ended::ByClient),
            Err(_) => {}
        }
    };
    shared.close(&cause, ended);
}

/// Writes queued frames until the connection is closed.
pub(super) async fn write_loop(transport: Arc<Transport>, shared: Arc<Shared>) {
    let mut joined = Vec::new();
    loop {
        let (queued, closed) = {
            let mut state = shared.state.lock();
            (std::mem::take(&mut state.outgoing), state.closed.is_some())
        };
        if closed {
            return;
        }
        if queued.is_empty() {
            shared.wake_writer.notified().await;
            continue;
        }
        if let Err(e) = write_all(&transport, queued, &mut joined).await {
            shared.close(&format!("writing failed: {e}"), Ended::Lost);
            return;
        }
    }
}

/// Writes frames in order, small ones together. Then completes the requests that have no response.
async fn write_all(transport: &Transport, queued: VecDeque<Outgoing>, joined: &mut Vec<u8>) -> io::Result<()> {
    let mut unanswered = Vec::new();
    for outgoing in queued {
        if joined.len() + outgoing.bytes.len() > JOIN_BYTES {
            transport.write_all(joined).await?;
            joined.clear();
        }
        if outgoing.bytes.len() >= JOIN_BYTES {
            transport.write_all(&outgoing.bytes).await?;
        } else {
            joined.extend_from_slice(&outgoing.bytes);
        }
        unanswered.extend(outgoing.written);
    }
    transport.write_all(joined).await?;
    joined.clear();
    for (written, _) in unanswered {
        let _ = written.send(Ok(()));
    }
    Ok(())
}
