//! Decompresses piece by piece, with a limit on the total size.

use std::io::{self, Read};

use lz4_flex::frame::FrameDecoder;

use super::{Compression, CompressionError, lz4_frame, snappy::SnappyReader, zstd::ZstdReader};

/// Minimum growth of the output buffer.
const GROWTH_BYTES: usize = 16 << 10;

/// Decompresses a block piece by piece.
///
/// The state is small for gzip, snappy and lz4 blocks. A zstd frame can request a window of up to 128 MiB, but only its
/// used part becomes resident.
pub struct Decompressor<'a> {
    codec: Compression,
    inner: Inner<'a>,
    limit: usize,
    left: usize,
}

enum Inner<'a> {
    Plain(&'a [u8]),
    Gzip(Box<flate2::bufread::MultiGzDecoder<&'a [u8]>>),
    Snappy(SnappyReader<'a>),
    Lz4(Box<FrameDecoder<&'a [u8]>>),
    Zstd(ZstdReader<'a>),
}

impl std::fmt::Debug for Decompressor<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Decompressor").field("codec", &self.codec).field("left", &self.left).finish_non_exhaustive()
    }
}

impl<'a> Decompressor<'a> {
    /// Creates a decompressor for `input` with a limit of `limit` bytes of output.
    ///
    /// # Errors
    /// If the codec cannot create its state.
    pub fn new(codec: Compression, input: &'a [u8], limit: usize) -> Result<Self, CompressionError> {
        let inner = match codec {
            Compression::None => Inner::Plain(input),
            Compression::Gzip => Inner::Gzip(Box::new(flate2::bufread::MultiGzDecoder::new(input))),
            Compression::Snappy => Inner::Snappy(SnappyReader::new(input)),
            Compression::Lz4 => Inner::Lz4(Box::new(FrameDecoder::new(lz4_frame::without_trailer(input)))),
            Compression::Zstd => {
                Inner::Zstd(ZstdReader::new(input).map_err(|cause| CompressionError::Encoder { codec, cause })?)
            }
        };
        Ok(Self { codec, inner, limit, left: limit })
    }

    /// Decompresses into `out`, which must not be empty. Returns the number of bytes; 0 at the end.
    ///
    /// # Errors
    /// If the data is corrupt or larger than the limit.
    pub fn read(&mut self, out: &mut [u8]) -> Result<usize, CompressionError> {
        loop {
            let result = match &mut self.inner {
                Inner::Plain(bytes) => read_some(bytes, out),
                Inner::Gzip(r) => read_some(r.as_mut(), out),
                Inner::Snappy(r) => r.read(out),
                Inner::Lz4(r) => read_lz4(r, out),
                Inner::Zstd(r) => r.read(out),
            };
            match result {
                Ok(n) => {
                    self.left = self.left.checked_sub(n).ok_or(CompressionError::TooLarge { limit: self.limit })?;
                    return Ok(n);
                }
                Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
                Err(e) => return Err(CompressionError::Corrupt { codec: self.codec, cause: e.to_string() }),
            }
        }
    }

    /// Appends the remaining data to `out`. The buffer grows with the actual data, not with the size in a header.
    ///
    /// # Errors
    /// As [`Self::read`].
    pub(crate) fn read_to_end(&mut self, out: &mut Vec<u8>) -> Result<(), CompressionError> {
        if let Inner::Plain(bytes) = &self.inner {
            if bytes.len() > self.left {
                return Err(CompressionError::TooLarge { limit: self.limit });
            }
            out.extend_from_slice(bytes);
            return Ok(());
        }
        let mut filled = out.len();
        loop {
            // One byte above the limit is enough to detect that there is more data.
            let room = (out.capacity() - filled).max(filled.max(GROWTH_BYTES)).min(self.left.saturating_add(1));
            out.resize(filled + room, 0);
            let spare = out.get_mut(filled..).unwrap_or_default();
            let n = match self.read(spare) {
                Ok(n) => n,
                Err(e) => {
                    out.truncate(filled);
                    return Err(e);
                }
            };
            filled += n;
            if n == 0 {
                out.truncate(filled);
                return Ok(());
            }
        }
    }
}

/// The decoder of lz4 also returns no bytes for an empty block, and between two frames.
fn read_lz4(decoder: &mut FrameDecoder<&[u8]>, out: &mut [u8]) -> io::Result<usize> {
    loop {
        let left = decoder.get_ref().len();
        let n = read_some(decoder, out)?;
        if n > 0 || decoder.get_ref().len() == left {
            return Ok(n);
        }
    }
}

/// Reads once with the codec's reader. A short read is fine, since the callers loop.
#[allow(clippy::disallowed_methods, reason = "a short read is fine")]
pub(super) fn read_some(reader: &mut impl Read, out: &mut [u8]) -> io::Result<usize> {
    reader.read(out)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pieces_of_any_size_add_up() {
        let input: Vec<u8> = (0..100_000u32).map(|i| (i.wrapping_mul(i) >> 9) as u8).collect();
        for codec in Compression::ALL {
            let mut packed = Vec::new();
            super::super::compress(codec, None, &input, &mut packed).unwrap();
            for piece in [1usize, 7, 4096, 1 << 20] {
                let mut reader = Decompressor::new(codec, &packed, input.len()).unwrap();
                let (mut out, mut buffer) = (Vec::new(), vec![0; piece]);
                loop {
                    let n = reader.read(&mut buffer).unwrap();
                    if n == 0 {
                        break;
                    }
                    out.extend_from_slice(&buffer[..n]);
                }
                assert_eq!(out, input, "{codec:?} by {piece}");
            }
        }
    }

    #[test]
    fn a_bomb_is_stopped_while_it_goes_off() {
        let zeros = vec![0u8; 8 << 20];
        for codec in [Compression::Gzip, Compression::Lz4, Compression::Zstd, Compression::Snappy] {
            let (mut packed, mut out) = (Vec::new(), Vec::new());
            super::super::compress(codec, None, &zeros, &mut packed).unwrap();
            let limit = 1 << 20;
            let mut reader = Decompressor::new(codec, &packed, limit).unwrap();
            assert_eq!(reader.read_to_end(&mut out), Err(CompressionError::TooLarge { limit }), "{codec:?}");
            assert!(out.capacity() <= 4 << 20, "{codec:?} took {}", out.capacity());
        }
    }
}
