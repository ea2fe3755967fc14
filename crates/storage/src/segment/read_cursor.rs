//! Where sequential readers continue. A read ends before the first batch that does not fit, and has read that batch's
//! header to find out. The next fetch begins with the same batch, so keeping the header saves an index lookup and a
//! scan. Followers and consumers at the log end continue with the next appended batch.

use ottla_env::fs::File;
use ottla_protocol::record_batch::HEADER_BYTES;

use super::Segment;
use crate::access::Access;
use crate::batch_scan::{BatchAt, read_head};

/// The cursor of a segment.
#[derive(Debug, Default)]
pub(super) struct ReadCursor {
    next: Option<BatchAt>,
    /// The first batch of the last append.
    appended: Option<BatchAt>,
    /// Number of truncations of the segment.
    cuts: u64,
}

/// Whether the file still has the header that a cursor stores. The file may have been damaged since. A consumer must
/// then get CORRUPT_MESSAGE, because it cannot recover from bytes that are no batch.
pub(super) fn is_unchanged(file: &File, at: &BatchAt, access: Access) -> bool {
    let mut head = [0; HEADER_BYTES];
    access.read(file, &mut head, at.position).is_ok() && read_head(&head).is_ok_and(|header| header == at.header)
}

impl Segment {
    /// The batch at `offset`, if the last slice ended before it, or the last append began with it.
    pub(super) fn read_cursor(&self, offset: i64, size: u64) -> Option<BatchAt> {
        let is_there = |at: &BatchAt| at.header.base_offset == offset && at.end() <= size;
        let read_cursor = self.read_cursor.lock();
        let found = read_cursor.next.filter(is_there).or_else(|| read_cursor.appended.filter(is_there));
        drop(read_cursor);
        found.filter(|_| !self.integrity.is_damaged())
    }

    /// Stores the first of the batches that were appended at `position`. The caller holds the lock of the log, as for a
    /// truncation.
    pub(super) fn set_appended(&self, position: u64, batches: &[u8]) {
        let appended = read_head(batches).ok().map(|header| BatchAt { position, header });
        self.read_cursor.lock().appended = appended;
    }

    /// Number of truncations. A search reads it before the segment's size, and passes it to [`Self::set_cursor`].
    pub(crate) fn cuts(&self) -> u64 {
        self.read_cursor.lock().cuts
    }

    /// Stores the batch after a slice, unless the segment was truncated since the search began.
    pub(super) fn set_cursor(&self, next: BatchAt, cuts: u64) {
        let mut read_cursor = self.read_cursor.lock();
        if cuts == read_cursor.cuts {
            read_cursor.next = Some(next);
        }
    }

    /// Drops the cursor after a truncation.
    pub(super) fn reset_cursor(&self) {
        let mut read_cursor = self.read_cursor.lock();
        read_cursor.appended = None;
        (read_cursor.next, read_cursor.cuts) = (None, read_cursor.cuts + 1);
    }
}

#[cfg(test)]
mod tests {
    use ottla_protocol::record_batch::{BatchBuilder, BatchOptions};

    use crate::entry_file::tests::folder;
    use crate::segment::{Segment, SegmentFiles};

    fn batch(base_offset: i64, bytes: usize) -> Vec<u8> {
        let mut batch = BatchBuilder::new(BatchOptions::default());
        batch.append(1, None, Some(&vec![7; bytes]), &[]);
        let mut batch = batch.build();
        batch[..8].copy_from_slice(&base_offset.to_be_bytes());
        batch
    }

    #[test]
    fn a_reader_at_the_end_finds_the_next_append_without_the_index() {
        let dir = tempfile::tempdir().expect("a directory");
        let segment = Segment::new(folder(dir.path()), 0, 0, SegmentFiles::default(), 0, 0);
        segment.create_files().expect("created");
        let (first, second) = (batch(0, 10), [batch(1, 20), batch(2, 30)].concat());
        segment.append(&first, 4096).expect("appended");
        segment.append(&second, 4096).expect("appended");
        let size = segment.size();
        let found = segment.read_cursor(1, size).expect("the last append");
        assert_eq!((found.position, found.header.base_offset), (first.len() as u64, 1));
        assert!(segment.read_cursor(2, size).is_none(), "only its first batch");
        assert!(segment.read_cursor(1, first.len() as u64).is_none(), "the size was read before the append");
        segment.truncate_to(1).expect("truncated");
        assert!(segment.read_cursor(1, size).is_none());
    }
}
