//! [`Feed`]: the stream of a replication slot. A task reads it ahead, and answers the server also while nobody takes
//! what it has read.
//!
//! ```text
//!   w   position, end of the log, clock, change           k   end of the log, clock, whether it wants an answer
//!   r   positions written, flushed and applied, clock, whether it wants an answer
//! ```

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use ottla_connect_api::DataError;
use ottla_env::task;
use ottla_env::time::{self, Instant};
use postgres_protocol::message::{backend, frontend};
use tokio::sync::{mpsc, watch};

use super::connection::error;
use super::error::CaptureError;
use super::frames::{Frame, Frames};
use super::lsn::Lsn;
use super::moment::EPOCH_US;
use super::reader::{Malformed, Reader};

/// Batches that are read ahead.
const AHEAD: usize = 2;
/// A batch with so many bytes is full.
const MAX_BYTES: usize = 1 << 20;
/// How long the last answer may take.
const PATIENCE: Duration = Duration::from_secs(2);

/// How long the server may leave a question without an answer.
pub(super) const PATIENCE_WITH_SERVER: Duration = Duration::from_secs(40);

/// Whether the server answers: each status on time asks it to.
#[derive(Debug, Default)]
struct Hearing {
    /// Whether nothing has kept messages from being read since the last question.
    is_listening: bool,
    /// When the first question without an answer was asked.
    asked: Option<Instant>,
    /// Bytes of a message that had arrived then.
    pending: usize,
}

impl Hearing {
    /// Notes a question.
    ///
    /// # Errors
    /// When the server has left an earlier one without an answer for too long.
    fn ask(&mut self, now: Instant, pending: usize, patience: Duration) -> Result<(), CaptureError> {
        let is_quiet = std::mem::take(&mut self.is_listening) && pending == self.pending;
        self.pending = pending;
        match self.asked.filter(|_| is_quiet) {
            Some(asked) if now >= asked + patience => Err(CaptureError::Unresponsive),
            asked => {
                self.asked = asked.or(Some(now));
                Ok(())
            }
        }
    }
}

/// What the server sends.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Item {
    /// A message of `pgoutput` with its position.
    Change(Lsn, Bytes),
    /// All changes before a position have been sent.
    Alive(Lsn),
}

type Batch = Result<Vec<Item>, CaptureError>;

/// The stream of a replication slot.
#[derive(Debug)]
pub(super) struct Feed {
    reading: task::AbortOnDrop,
    batches: mpsc::Receiver<Batch>,
    flushed: watch::Sender<Lsn>,
}

impl Feed {
    /// Reads a stream that has started. The server gets an answer at least once in an interval, and may be silent for
    /// as long as the patience lasts.
    pub(super) fn new(frames: Frames, interval: Duration, patience: Duration) -> Self {
        let (sender, batches) = mpsc::channel(AHEAD);
        let (flushed, receiver) = watch::channel(Lsn::default());
        let reading = task::spawn("postgres-stream", async move {
            if let Err(error) = read_all(frames, &sender, receiver, (interval, patience)).await {
                let _ = sender.send(Err(error)).await;
            }
        });
        Self { batches, flushed, reading: reading.abort_on_drop() }
    }

    /// The next items, at least one. Dropping the future loses none.
    pub(super) async fn next(&mut self) -> Batch {
        let ended = || Err(DataError::retriable("the server closed the stream").into());
        self.batches.recv().await.unwrap_or_else(ended)
    }

    /// Whether items have been read ahead.
    pub(super) fn has_next(&self) -> bool {
        !self.batches.is_empty()
    }

    /// Tells the server that it may forget the log up to a position.
    pub(super) fn confirm(&self, lsn: Lsn) {
        self.flushed.send_if_modified(|flushed| {
            let is_later = lsn > *flushed;
            *flushed = lsn.max(*flushed);
            is_later
        });
    }

    /// Ends the stream. The server knows the last confirmed position then.
    pub(super) async fn finish(mut self) {
        let (flushed, _) = watch::channel(Lsn::default());
        drop(std::mem::replace(&mut self.flushed, flushed));
        self.batches.close();
        let _ = time::timeout(PATIENCE, &mut self.reading).await;
    }
}

async fn read_all(
    mut frames: Frames,
    batches: &mpsc::Sender<Batch>,
    mut flushed: watch::Receiver<Lsn>,
    (interval, patience): (Duration, Duration),
) -> Result<(), CaptureError> {
    let mut hearing = Hearing::default();
    let (mut received, mut report_at) = (Lsn::default(), Instant::now() + interval);
    loop {
        let (has_ended, asks) = tokio::select! {
            biased;
            changed = flushed.changed() => (changed.is_err(), false),
            () = time::sleep_until(report_at) => (false, true),
            read = read(&mut frames, batches, &mut received, &mut hearing) => {
                if !read? {
                    continue;
                }
                (false, false)
            }
        };
        if asks {
            hearing.ask(Instant::now(), frames.pending(), patience)?;
        }
        let lsn = *flushed.borrow_and_update();
        frames.send(&status(received, lsn, asks)?).await?;
        report_at = Instant::now() + interval;
        if has_ended {
            let mut done = BytesMut::new();
            frontend::copy_done(&mut done);
            return Ok(frames.send(&done).await?);
        }
    }
}

/// Passes on what has arrived, or waits for it. Returns whether the server wants an answer. Dropping the future loses
/// nothing.
async fn read(
    frames: &mut Frames,
    batches: &mpsc::Sender<Batch>,
    received: &mut Lsn,
    hearing: &mut Hearing,
) -> Result<bool, DataError> {
    let Ok(place) = batches.reserve().await else { return std::future::pending().await };
    hearing.is_listening = true;
    let mut next = Some(frames.next().await?);
    *hearing = Hearing::default();
    let (mut items, mut bytes, mut wants_answer) = (Vec::new(), 0, false);
    while let Some(frame) = next {
        bytes += frame.body.len();
        if let Some((item, wants)) = item(frame)? {
            let (Item::Change(lsn, _) | Item::Alive(lsn)) = &item;
            *received = (*received).max(*lsn);
            items.push(item);
            wants_answer |= wants;
        }
        next = if bytes < MAX_BYTES { frames.buffered()? } else { None };
    }
    if !items.is_empty() {
        place.send(Ok(items));
    }
    Ok(wants_answer)
}

/// What a message says, and whether the server wants an answer. `None` for a message that matters to nobody.
fn item(frame: Frame) -> Result<Option<(Item, bool)>, DataError> {
    let mut body = Reader(frame.body);
    match frame.tag {
        backend::COPY_DATA_TAG => {}
        backend::ERROR_RESPONSE_TAG => return Err(error(body)),
        backend::COPY_DONE_TAG => return Err(DataError::retriable("the server is closing the stream")),
        _ => return Ok(None),
    }
    let (kind, position) = (body.u8()?, Lsn(body.u64()?));
    match kind {
        b'w' => {
            body.take(size_of::<u64>() * 2)?;
            Ok(Some((Item::Change(position, body.0), false)))
        }
        b'k' => {
            body.u64()?;
            Ok(Some((Item::Alive(position), body.u8()? != 0)))
        }
        _ => Err(Malformed.into()),
    }
}

/// The answer to the server, which may ask for one in turn.
fn status(received: Lsn, flushed: Lsn, asks: bool) -> std::io::Result<BytesMut> {
    let mut data = vec![b'r'];
    for lsn in [received.max(flushed), flushed, flushed] {
        data.extend_from_slice(&lsn.0.to_be_bytes());
    }
    data.extend_from_slice(&(time::wall_clock_ms() * 1_000 - EPOCH_US).to_be_bytes());
    data.push(asks.into());
    let mut message = BytesMut::new();
    frontend::CopyData::new(Bytes::from(data))?.write(&mut message);
    Ok(message)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(tag: u8, body: &[u8]) -> Result<Option<(Item, bool)>, DataError> {
        item(Frame { tag, body: Bytes::copy_from_slice(body) })
    }

    #[test]
    fn changes_and_signs_of_life_are_told_apart() {
        let change = [b"w\0\0\0\0\0\0\0\x05".as_slice(), &[0; 16], b"B"].concat();
        assert_eq!(read(b'd', &change), Ok(Some((Item::Change(Lsn(5), Bytes::from_static(b"B")), false))));
        let alive = [b"k\0\0\0\0\0\0\0\x07".as_slice(), &[0; 8], &[1]].concat();
        assert_eq!(read(b'd', &alive), Ok(Some((Item::Alive(Lsn(7)), true))));
        assert_eq!(read(b'N', b"x"), Ok(None));
        for message in [change, alive] {
            assert!((0..17).all(|length| read(b'd', &message[..length]).is_err()));
        }
        assert!(read(b'c', b"").unwrap_err().is_retriable());
        assert!(read(b'd', &[b'?'; 40]).is_err());
    }

    #[test]
    fn an_answer_has_three_positions() {
        let message = status(Lsn(9), Lsn(7), true).unwrap();
        assert_eq!((message[0], message.len()), (b'd', 39));
        assert_eq!([message[13], message[21], message[29]], [9, 7, 7]);
        assert_eq!(message.last(), Some(&1), "the server is asked for an answer");
    }

    #[test]
    fn a_server_is_silent_only_while_it_is_listened_to() {
        let (start, patience) = (Instant::now(), Duration::from_secs(40));
        let mut hearing = Hearing::default();
        let mut ask = |seconds, is_listening, pending| {
            hearing.is_listening = is_listening;
            hearing.ask(start + Duration::from_secs(seconds), pending, patience).is_ok()
        };
        assert!(ask(10, true, 0) && ask(49, true, 0));
        assert!(ask(60, false, 0), "the worker takes no records");
        assert!(ask(99, true, 0) && ask(100, true, 5), "a part of a message has arrived");
        assert!(ask(139, true, 5) && !ask(140, true, 5));
    }
}
