//! Snappy in both formats that Kafka clients use: raw, and the framing of the xerial library (Java and most clients).
//!
//! ```text
//! xerial   0x82 'SNAPPY' 0x00 | version i32 = 1 | compatible i32 = 1 | (length i32 | raw snappy)*
//! ```

use std::io;

/// Magic of the xerial framing. Raw snappy cannot start with it: a literal would follow 0x82 0x53.
const XERIAL_MAGIC: &[u8; 8] = b"\x82SNAPPY\0";
const XERIAL_VERSION: u32 = 1;
/// Input bytes per block, as in the xerial library.
const BLOCK_BYTES: usize = 32 << 10;
/// Upper limit of the compression ratio: the best case of raw snappy is a copy of 64 bytes in three. A block with a
/// larger announced size is refused before memory is allocated.
const MAX_RATIO: usize = 32;

/// Decompresses either format, block by block.
pub(super) struct SnappyReader<'a> {
    form: Form<'a>,
    block: Vec<u8>,
    at: usize,
}

enum Form<'a> {
    /// The remaining blocks.
    Xerial(&'a [u8]),
    /// The only block, until it is read.
    Raw(Option<&'a [u8]>),
}

impl<'a> SnappyReader<'a> {
    pub(super) fn new(input: &'a [u8]) -> Self {
        // As Kafka's reader, ignore the version fields.
        let form = match after_header(input) {
            Some(blocks) => Form::Xerial(blocks),
            None => Form::Raw(Some(input).filter(|b| !b.is_empty())),
        };
        Self { form, block: Vec::new(), at: 0 }
    }

    pub(super) fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        loop {
            let ready = self.block.get(self.at..).unwrap_or_default();
            if !ready.is_empty() {
                let n = ready.len().min(out.len());
                if let (Some(to), Some(from)) = (out.get_mut(..n), ready.get(..n)) {
                    to.copy_from_slice(from);
                }
                self.at += n;
                return Ok(n);
            }
            let Some(packed) = self.next_block()? else { return Ok(0) };
            unpack(packed, &mut self.block)?;
            self.at = 0;
        }
    }

    fn next_block(&mut self) -> io::Result<Option<&'a [u8]>> {
        let rest = match &mut self.form {
            Form::Raw(block) => return Ok(block.take()),
            Form::Xerial(rest) => rest,
        };
        // If a stream was appended to another one, a header follows between two blocks.
        while let Some(blocks) = after_header(rest) {
            *rest = blocks;
        }
        if rest.is_empty() {
            return Ok(None);
        }
        let (length, after) = rest.split_first_chunk::<4>().ok_or_else(|| broken("missing block length"))?;
        let (block, after) =
            after.split_at_checked(u32::from_be_bytes(*length) as usize).ok_or_else(|| broken("truncated block"))?;
        *rest = after;
        Ok(Some(block))
    }
}

/// The bytes after the header of a xerial stream: its magic and two versions. `None` without such a header.
fn after_header(input: &[u8]) -> Option<&[u8]> {
    input.strip_prefix(XERIAL_MAGIC)?.get(8..)
}

fn unpack(packed: &[u8], out: &mut Vec<u8>) -> io::Result<()> {
    let size = snap::raw::decompress_len(packed).map_err(io::Error::other)?;
    if size > packed.len().saturating_mul(MAX_RATIO) {
        return Err(broken("the declared block size is too large"));
    }
    out.resize(size, 0);
    let n = snap::raw::Decoder::new().decompress(packed, out).map_err(io::Error::other)?;
    out.truncate(n);
    Ok(())
}

fn broken(cause: &'static str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, cause)
}

/// Writes the xerial form piece by piece.
pub(super) struct SnappyWriter {
    pub(super) out: Vec<u8>,
    encoder: snap::raw::Encoder,
    /// Input that does not fill a block yet.
    pending: Vec<u8>,
}

impl SnappyWriter {
    /// Appends to `out`.
    pub(super) fn new(mut out: Vec<u8>) -> Self {
        out.extend_from_slice(XERIAL_MAGIC);
        out.extend_from_slice(&XERIAL_VERSION.to_be_bytes());
        out.extend_from_slice(&XERIAL_VERSION.to_be_bytes());
        Self { out, encoder: snap::raw::Encoder::new(), pending: Vec::new() }
    }

    pub(super) fn write(&mut self, piece: &[u8]) -> Result<(), snap::Error> {
        let mut rest = piece;
        if !self.pending.is_empty() {
            let (fills, after) = rest.split_at(rest.len().min(BLOCK_BYTES - self.pending.len()));
            self.pending.extend_from_slice(fills);
            rest = after;
            if self.pending.len() < BLOCK_BYTES {
                return Ok(());
            }
            let block = std::mem::take(&mut self.pending);
            self.write_block(&block)?;
        }
        let (blocks, remainder) = rest.as_chunks::<BLOCK_BYTES>();
        self.pending.extend_from_slice(remainder);
        blocks.iter().try_for_each(|block| self.write_block(block))
    }

    fn write_block(&mut self, block: &[u8]) -> Result<(), snap::Error> {
        let length_at = self.out.len();
        let start = length_at + 4;
        self.out.resize(start + snap::raw::max_compress_len(block.len()), 0);
        let n = self.encoder.compress(block, self.out.get_mut(start..).unwrap_or_default())?;
        self.out.truncate(start + n);
        if let Some(length) = self.out.get_mut(length_at..start) {
            length.copy_from_slice(&(n as u32).to_be_bytes());
        }
        Ok(())
    }

    /// Writes the last block, and returns the output.
    pub(super) fn finish(mut self) -> Result<Vec<u8>, snap::Error> {
        let block = std::mem::take(&mut self.pending);
        if !block.is_empty() {
            self.write_block(&block)?;
        }
        Ok(self.out)
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Compression, compress, decompress};
    use super::*;

    #[test]
    fn raw_snappy_is_read_too() {
        let input = b"raw snappy, as some clients write it, raw snappy".repeat(100);
        let packed = snap::raw::Encoder::new().compress_vec(&input).unwrap();
        let mut out = Vec::new();
        decompress(Compression::Snappy, &packed, &mut out, input.len()).unwrap();
        assert_eq!(out, input);
    }

    #[test]
    fn two_xerial_streams_one_after_the_other_are_one() {
        let mut packed = Vec::new();
        for input in [b"one", b"two"] {
            compress(Compression::Snappy, None, input, &mut packed).unwrap();
        }
        let mut out = Vec::new();
        decompress(Compression::Snappy, &packed, &mut out, 6).unwrap();
        assert_eq!(out, b"onetwo");
    }

    #[test]
    fn many_empty_streams_take_no_stack() {
        let (mut empty, mut out) = (Vec::new(), Vec::new());
        compress(Compression::Snappy, None, b"", &mut empty).unwrap();
        let mut packed = empty.repeat(200_000);
        compress(Compression::Snappy, None, b"one", &mut packed).unwrap();
        decompress(Compression::Snappy, &packed, &mut out, 3).unwrap();
        assert_eq!(out, b"one");
    }

    #[test]
    fn a_block_that_lies_about_its_size_takes_no_memory() {
        let mut packed = XERIAL_MAGIC.to_vec();
        packed.extend_from_slice(&[0, 0, 0, 1, 0, 0, 0, 1]);
        packed.extend_from_slice(&6u32.to_be_bytes());
        packed.extend_from_slice(&[0xff, 0xff, 0xff, 0xff, 0x0f, 0]); // announces four gigabytes
        let mut out = Vec::new();
        let e = decompress(Compression::Snappy, &packed, &mut out, 1 << 30).unwrap_err();
        assert!(e.to_string().contains("the declared block size"), "{e}");
    }
}
