//! Sends responses: one vectored write for several responses, and record bytes by sendfile. Few records are copied, and
//! leave with the same write.

use std::cell::RefCell;
use std::io::{self, ErrorKind, IoSlice};
use std::sync::Arc;

use ottla_env::fs::File;
use ottla_security::Transport;
use ottla_storage::FileSlice;

use super::reaper::ConnectionState;
use crate::context::{RecordSlice, Response};

/// Most buffers of one vectored write.
const GATHER: usize = 32;
/// Most bytes of responses whose records are copied. The copy costs less than the five system calls around sendfile: a
/// follower of a leader with a moderate load fetches one batch at a time.
const AT_ONCE: usize = 20 << 10;

thread_local! {
    /// Responses with the copies of their records, [`AT_ONCE`] bytes. Each use begins and ends within one call.
    static SCRATCH: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
}

enum Part<'a> {
    Bytes(&'a [u8]),
    File(&'a FileSlice),
}

impl Part<'_> {
    fn len(&self) -> usize {
        match self {
            Self::Bytes(bytes) => bytes.len(),
            Self::File(slice) => slice.len as usize,
        }
    }
}

/// Sends what one write can, without waiting. Returns `None` if nothing is left for [`send_rest`], and otherwise the
/// number of bytes that the connection accepted.
pub(super) fn try_send(transport: &Transport, responses: &[Response]) -> io::Result<Option<usize>> {
    let len = size_bytes(responses);
    let sent = if let [only] = responses
        && only.holes.is_empty()
    {
        try_write(transport, &[IoSlice::new(&only.bytes)])?
    } else if len <= AT_ONCE {
        send_at_once(transport, responses)?
    } else {
        0
    };
    // TLS may still hold encrypted bytes.
    let is_complete = sent == len && matches!(transport, Transport::Plaintext(_));
    Ok((!is_complete).then_some(sent))
}

pub(super) fn size_bytes(responses: &[Response]) -> usize {
    let records = |response: &Response| response.holes.iter().map(|hole| hole.len as usize).sum::<usize>();
    responses.iter().map(|response| response.bytes.len() + records(response)).sum()
}

fn try_write(transport: &Transport, buffers: &[IoSlice<'_>]) -> io::Result<usize> {
    match transport.try_write_vectored(buffers) {
        Err(e) if matches!(e.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => Ok(0),
        sent => sent,
    }
}

/// Sends the responses in order, after [`try_send`] has sent their first `sent` bytes.
pub(super) async fn send_rest(
    transport: &Transport,
    state: &ConnectionState,
    responses: &[Response],
    sent: usize,
) -> io::Result<()> {
    if sent == size_bytes(responses) {
        return transport.flush().await;
    }
    if responses.iter().all(|response| response.holes.is_empty()) {
        send_parts(transport, state, responses, sent).await?;
        return transport.flush().await;
    }
    // Merges the few bytes between record sets with the records. Otherwise each piece is a packet that wakes the
    // client.
    transport.hold_packets(true)?;
    send_parts(transport, state, responses, sent).await?;
    transport.hold_packets(false)?;
    transport.flush().await
}

/// Sends responses of at most [`AT_ONCE`] bytes with one write. Returns the number of bytes that the connection
/// accepted: 0 also if records are not in the page cache.
fn send_at_once(transport: &Transport, responses: &[Response]) -> io::Result<usize> {
    SCRATCH.with_borrow_mut(|scratch| {
        scratch.resize(AT_ONCE, 0);
        let mut len = 0;
        for part in responses.iter().flat_map(parts) {
            let Some(room) = scratch.get_mut(len..len + part.len()) else { return Ok(0) };
            len += room.len();
            match part {
                Part::Bytes(bytes) => room.copy_from_slice(bytes),
                Part::File(slice) => {
                    let is_read =
                        slice.file.is_open() && slice.file.open()?.read_cached_at(room, slice.position).is_ok();
                    if !is_read {
                        return Ok(0);
                    }
                }
            }
        }
        try_write(transport, &[IoSlice::new(scratch.get(..len).unwrap_or_default())])
    })
}

/// Sends the responses without their first `sent` bytes.
async fn send_parts(
    transport: &Transport,
    state: &ConnectionState,
    responses: &[Response],
    mut sent: usize,
) -> io::Result<()> {
    let mut gathered: Vec<&[u8]> = Vec::with_capacity(responses.len());
    for part in responses.iter().flat_map(parts) {
        let begin = sent.min(part.len());
        sent -= begin;
        match part {
            Part::Bytes(bytes) => gathered.push(bytes.get(begin..).unwrap_or_default()),
            Part::File(slice) if begin == slice.len as usize => {}
            Part::File(slice) => {
                send_bytes(transport, state, &gathered).await?;
                gathered.clear();
                send_file(transport, state, slice, begin as u64).await?;
            }
        }
    }
    send_bytes(transport, state, &gathered).await
}

/// Parts of a response in wire order: its bytes, with record batches at the holes.
fn parts(response: &Response) -> impl Iterator<Item = Part<'_>> {
    let mut at = 0;
    let filled = response.holes.iter().flat_map(move |hole| {
        let before = response.bytes.get(at..hole.at).unwrap_or_default();
        at = hole.at;
        let records = response.slices.get(hole.index as usize).map(|slice| match slice {
            RecordSlice::File(slice) => Part::File(slice),
            RecordSlice::Memory(records) => Part::Bytes(records),
        });
        [Some(Part::Bytes(before)), records]
    });
    let tail = response.holes.last().map_or(0, |hole| hole.at);
    filled.flatten().chain(std::iter::once(Part::Bytes(response.bytes.get(tail..).unwrap_or_default())))
}

async fn send_bytes(transport: &Transport, state: &ConnectionState, pieces: &[&[u8]]) -> io::Result<()> {
    for group in pieces.chunks(GATHER) {
        let mut slices = [IoSlice::new(&[]); GATHER];
        for (slot, piece) in slices.iter_mut().zip(group) {
            *slot = IoSlice::new(piece);
        }
        let mut rest = slices.get_mut(..group.len()).unwrap_or_default();
        IoSlice::advance_slices(&mut rest, 0);
        while !rest.is_empty() {
            match transport.try_write_vectored(rest) {
                Ok(0) => return Err(ErrorKind::WriteZero.into()),
                Ok(n) => IoSlice::advance_slices(&mut rest, n),
                Err(e) if e.kind() == ErrorKind::WouldBlock => {
                    transport.writable().await?;
                    state.progress();
                }
                Err(e) if e.kind() == ErrorKind::Interrupted => {}
                Err(e) => return Err(e),
            }
        }
    }
    Ok(())
}

/// Sends a slice from its byte `begin` on.
async fn send_file(transport: &Transport, state: &ConnectionState, slice: &FileSlice, begin: u64) -> io::Result<()> {
    let file = open(slice).await?;
    warm(&file, slice).await?;
    let (mut at, end) = (slice.position + begin, slice.position + u64::from(slice.len));
    while at < end {
        match transport.try_send_file(&file, at, usize::try_from(end - at).unwrap_or(usize::MAX)) {
            // The file is shorter than its index says. The client expects the announced length, so close the
            // connection.
            Ok(0) => return Err(ErrorKind::UnexpectedEof.into()),
            Ok(n) => {
                at += n as u64;
                state.progress();
            }
            Err(e) if e.kind() == ErrorKind::WouldBlock => {
                transport.writable().await?;
                state.progress();
            }
            Err(e) if e.kind() == ErrorKind::Interrupted => {}
            Err(e) => {
                if ottla_env::fs::is_device_failure(&e) {
                    slice.file.report_failed_read();
                }
                return Err(e);
            }
        }
    }
    Ok(())
}

/// Returns the file of the slice. Reopens a closed file on the blocking pool.
async fn open(slice: &FileSlice) -> io::Result<Arc<File>> {
    if slice.file.is_open() {
        return slice.file.open();
    }
    let file = Arc::clone(&slice.file);
    slice.file.dir().reads.run("open", move || file.open()).await
}

/// Loads the slice into the page cache on the blocking pool, because sendfile would block this network thread on the
/// disk.
async fn warm(file: &File, slice: &FileSlice) -> io::Result<()> {
    let (position, len) = (slice.position, u64::from(slice.len));
    if !slice.file.continues_cold_read(position) && file.is_cached(position, len) {
        return Ok(());
    }
    let file = Arc::clone(&slice.file);
    slice.file.dir().reads.run("warm", move || file.load(position, len)).await
}
