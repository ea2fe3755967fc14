//! Splits the incoming bytes into response frames.

use std::io;

use ottla_security::Transport;

/// Bytes of one read at least, so that several small responses cost one read.
const READ_BYTES: usize = 16 << 10;
/// The buffer grows by at most this much before more bytes arrive, or by twice the size of the last frame.
const GROW_BYTES: usize = 1 << 20;
/// Bytes of the length prefix of a frame.
const PREFIX_BYTES: usize = 4;
/// The content type and major version with which a TLS alert begins.
const TLS_ALERT: [u8; 2] = [21, 3];
/// Space for more bytes than the last frame had: a read that fills the buffer would be followed by one that finds
/// nothing.
const SPARE_BYTES: usize = 256;
/// A recycled buffer is freed once it is this many times as large as the recent frames.
const OVERSIZE: usize = 8;

/// Collects bytes until a frame is complete.
pub(super) struct FrameReader {
    buffer: Vec<u8>,
    max_frame_bytes: usize,
    /// Size of the last frame: the next one is probably as large, and then needs one read and no copy.
    last_frame: usize,
    /// Size of the largest recent frame, if the caller recycles its frames.
    usual_frame: Option<usize>,
}

impl FrameReader {
    pub(super) fn new(max_frame_bytes: usize) -> Self {
        Self { buffer: Vec::new(), max_frame_bytes, last_frame: 0, usual_frame: None }
    }

    /// Returns the next frame with its length prefix. The future may be dropped: the buffer keeps the bytes read so
    /// far.
    ///
    /// # Errors
    /// A sentence when the peer closed the connection, a read failed, or the frame is too long.
    pub(super) async fn next(&mut self, transport: &Transport) -> Result<Vec<u8>, String> {
        loop {
            let spare = self.buffer.capacity() - self.buffer.len();
            let wanted = match self.whole_len()? {
                Some(whole) if self.buffer.len() >= whole => {
                    return Ok(self.take(whole));
                }
                Some(whole) => {
                    let missing = whole - self.buffer.len();
                    // Growing copies the buffer, so the read of a frame's last bytes must not require it.
                    if spare >= missing {
                        spare.min(missing + READ_BYTES)
                    } else {
                        missing.clamp(READ_BYTES, GROW_BYTES.max(2 * self.last_frame))
                    }
                }
                None if self.usual_frame.is_some() => spare.max(READ_BYTES),
                // The start of a large frame is copied when the buffer grows to its size.
                None if self.last_frame > GROW_BYTES => READ_BYTES,
                None => (self.last_frame + SPARE_BYTES).clamp(READ_BYTES, GROW_BYTES),
            };
            transport.readable().await.map_err(|e| format!("reading failed: {e}"))?;
            match transport.try_read_vec(&mut self.buffer, wanted) {
                Ok(0) if self.buffer.is_empty() => return Err("the broker closed it".to_owned()),
                Ok(0) => return Err("the broker closed it in the middle of a response".to_owned()),
                Ok(_) => {}
                Err(e) if matches!(e.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted) => {}
                Err(e) => return Err(format!("reading failed: {e}")),
            }
        }
    }

    /// Reads the next frame into the memory of an earlier one. Only a series of much smaller frames frees that memory,
    /// because the sizes of fetch responses vary widely, and each new buffer costs a copy and page faults.
    pub(super) fn recycle(&mut self, mut frame: Vec<u8>) {
        let usual = self.usual_frame.map_or(0, |usual| usual - usual / 16).max(frame.len()).max(READ_BYTES);
        self.usual_frame = Some(usual);
        if self.buffer.is_empty() && frame.capacity() / OVERSIZE <= usual {
            frame.clear();
            self.buffer = frame;
        }
    }

    /// Removes the first frame, which has `whole` bytes.
    fn take(&mut self, whole: usize) -> Vec<u8> {
        let rest = self.buffer.split_off(whole);
        let mut frame = std::mem::replace(&mut self.buffer, rest);
        if whole < self.last_frame / 2 && self.usual_frame.is_none() {
            // The caller may keep it for long.
            frame.shrink_to_fit();
        }
        self.last_frame = whole;
        frame
    }

    /// Returns the length of the first frame, prefix included; `None` before the prefix has arrived.
    fn whole_len(&self) -> Result<Option<usize>, String> {
        let Some(prefix) = self.buffer.first_chunk::<PREFIX_BYTES>() else { return Ok(None) };
        let announced = i32::from_be_bytes(*prefix);
        match usize::try_from(announced) {
            Ok(len) if len >= 4 && len <= self.max_frame_bytes => Ok(Some(PREFIX_BYTES + len)),
            _ if prefix.starts_with(&TLS_ALERT) => {
                Err("the listener requires TLS: set `security.protocol` to SSL or SASL_SSL".to_owned())
            }
            _ => Err(format!(
                "a response declares {announced} bytes, expected 4 to {}: is this a Kafka listener, and does \
                 `security.protocol` match it?",
                self.max_frame_bytes
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frame_is_whole_when_its_bytes_are_there_and_never_longer_than_allowed() {
        let mut reader = FrameReader::new(100);
        assert_eq!(reader.whole_len(), Ok(None));
        reader.buffer.extend_from_slice(&[0, 0, 0, 8]);
        assert_eq!(reader.whole_len(), Ok(Some(12)));
        for wrong in [101i32, 3, -1, i32::from_be_bytes(*b"HTTP")] {
            reader.buffer = wrong.to_be_bytes().to_vec();
            assert!(reader.whole_len().is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_small_frame_after_a_large_one_keeps_no_space_for_a_large_one() {
        let mut reader = FrameReader::new(1 << 20);
        reader.buffer = vec![1; 100_000];
        assert_eq!(reader.take(100_000).len(), 100_000);
        reader.buffer.reserve(100_000);
        reader.buffer.extend_from_slice(&[2; 70]);
        let frame = reader.take(50);
        assert_eq!((frame, &reader.buffer[..]), (vec![2; 50], &[2; 20][..]));
        reader.buffer.reserve(100_000);
        reader.last_frame = 100_000;
        assert!(reader.take(20).capacity() < 1_000);
    }

    #[test]
    fn a_recycled_buffer_is_freed_only_after_a_series_of_small_frames() {
        let mut reader = FrameReader::new(1 << 20);
        let mut capacity_after = |size| {
            reader.buffer.resize(size, 1);
            let frame = reader.take(size);
            reader.recycle(frame);
            reader.buffer.capacity()
        };
        for size in [1 << 20, 50, 20_000, 50, 500_000].repeat(20) {
            assert_eq!(capacity_after(size), 1 << 20);
        }
        assert!((0..40).any(|_| capacity_after(50) < READ_BYTES));
    }
}
