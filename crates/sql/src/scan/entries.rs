//! [`Entries`]: a queue of a table's records in large blocks, which need no allocation for each.

use std::collections::VecDeque;

use crate::relational::encoding::{Reader, put_int, put_slice};

/// A larger entry has a block of its own.
const BLOCK_BYTES: usize = 64 << 10;
/// An upper bound of the size of an entry beside its key and its contents.
const MAX_OVERHEAD: usize = 48;
/// The first byte of an entry.
const PRESENT: u8 = 0;
const REMOVED: u8 = 1;

#[derive(Default)]
pub(super) struct Entry<'e> {
    pub(super) key: &'e [u8],
    pub(super) contents: &'e [u8],
    pub(super) partition: i32,
    pub(super) offset: i64,
    pub(super) timestamp_ms: i64,
}

/// The number of a block, and a position in it. It is valid until the first [`Entries::pop`].
#[derive(Clone, Copy)]
pub(super) struct Place(u32, u32);

#[derive(Default)]
pub(super) struct Entries {
    blocks: VecDeque<Vec<u8>>,
    /// The position of the next entry in the first block.
    first: usize,
    /// The memory of the entries that have not been popped, and of the removed ones among them.
    bytes: usize,
    removed_bytes: usize,
}

/// The entry at the start of some bytes, and its size.
fn read(bytes: &[u8]) -> (Entry<'_>, usize) {
    let mut reader = Reader(&bytes[1..]);
    let mut fields = || {
        let (key, contents, partition) = (reader.slice().ok()?, reader.slice().ok()?, reader.int().ok()? as i32);
        Some(Entry { key, contents, partition, offset: reader.int().ok()?, timestamp_ms: reader.int().ok()? })
    };
    (fields().unwrap_or_default(), bytes.len() - reader.0.len())
}

impl Entries {
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn removed_bytes(&self) -> usize {
        self.removed_bytes
    }

    pub(super) fn push(&mut self, entry: &Entry<'_>) -> Place {
        let size = entry.key.len() + entry.contents.len() + MAX_OVERHEAD;
        if self.blocks.back().is_none_or(|last| last.capacity() - last.len() < size) {
            self.blocks.back_mut().into_iter().for_each(Vec::shrink_to_fit);
            self.blocks.push_back(Vec::with_capacity(size.max(BLOCK_BYTES)));
        }
        let number = self.blocks.len() - 1;
        let block = &mut self.blocks[number];
        let start = block.len();
        block.push(PRESENT);
        [entry.key, entry.contents].into_iter().for_each(|bytes| put_slice(block, bytes));
        [entry.partition.into(), entry.offset, entry.timestamp_ms]
            .into_iter()
            .for_each(|number| put_int(block, number));
        self.bytes += block.len() - start;
        Place(number as u32, start as u32)
    }

    pub(super) fn get(&self, Place(block, start): Place) -> Entry<'_> {
        read(&self.blocks[block as usize][start as usize..]).0
    }

    pub(super) fn remove(&mut self, Place(block, start): Place) {
        let bytes = &mut self.blocks[block as usize][start as usize..];
        bytes[0] = REMOVED;
        self.removed_bytes += read(bytes).1;
    }

    /// The oldest entry that has not been removed. Each block is freed after its last one.
    pub(super) fn pop(&mut self) -> Option<Entry<'_>> {
        loop {
            if self.first == self.blocks.front()?.len() {
                (_, self.first) = (self.blocks.pop_front(), 0);
                continue;
            }
            let (start, size) = (self.first, read(&self.blocks[0][self.first..]).1);
            (self.first, self.bytes) = (start + size, self.bytes - size);
            match self.blocks[0][start] {
                PRESENT => return Some(read(&self.blocks[0][start..]).0),
                _ => self.removed_bytes -= size,
            }
        }
    }
}
