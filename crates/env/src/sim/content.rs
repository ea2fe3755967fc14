//! The bytes of a simulated file, in copy-on-write pages. Replicas of a log can share their memory.

use std::collections::BTreeSet;
use std::sync::Arc;

const PAGE_BYTES: usize = 32 * 1024;
static ZEROS: [u8; PAGE_BYTES] = [0; PAGE_BYTES];

type Page = Arc<Vec<u8>>;

/// Full pages that the files of all hosts share.
pub(super) type SharedPages = BTreeSet<Page>;

/// All pages but the last are full, and none is empty.
#[derive(Debug, Default, Clone)]
pub(super) struct Content(Vec<Page>);

impl Content {
    pub(super) fn len(&self) -> usize {
        self.0.split_last().map_or(0, |(last, full)| full.len() * PAGE_BYTES + last.len())
    }

    /// Truncates the content, or extends it with zeros.
    pub(super) fn resize(&mut self, len: usize) {
        let unchanged = len.min(self.len()) / PAGE_BYTES;
        self.0.resize_with(len.div_ceil(PAGE_BYTES), Page::default);
        for (index, page) in self.0.iter_mut().enumerate().skip(unchanged) {
            let (page, len) = (Arc::make_mut(page), PAGE_BYTES.min(len - index * PAGE_BYTES));
            // In a debug build, `Vec::resize` writes one byte at a time.
            page.truncate(len);
            page.extend_from_slice(&ZEROS[page.len()..len]);
        }
    }

    /// Fills `buf` from a range within the content.
    pub(super) fn read(&self, offset: usize, buf: &mut [u8]) {
        let mut done = 0;
        while done < buf.len() {
            let (index, at) = ((offset + done) / PAGE_BYTES, (offset + done) % PAGE_BYTES);
            let len = (PAGE_BYTES - at).min(buf.len() - done);
            buf[done..done + len].copy_from_slice(&self.0[index][at..at + len]);
            done += len;
        }
    }

    /// Fills a gap before `offset` with zeros.
    pub(super) fn write(&mut self, mut offset: usize, mut bytes: &[u8]) {
        self.resize(self.len().max(offset + bytes.len()));
        while !bytes.is_empty() {
            let room = &mut Arc::make_mut(&mut self.0[offset / PAGE_BYTES])[offset % PAGE_BYTES..];
            let (piece, rest) = bytes.split_at(room.len().min(bytes.len()));
            room[..piece.len()].copy_from_slice(piece);
            (offset, bytes) = (offset + piece.len(), rest);
        }
    }

    pub(super) fn get_mut(&mut self, offset: usize) -> Option<&mut u8> {
        Arc::make_mut(self.0.get_mut(offset / PAGE_BYTES)?).get_mut(offset % PAGE_BYTES)
    }

    /// Replaces full pages by equal ones of other files.
    pub(super) fn share(&mut self, shared: &mut SharedPages) {
        for page in self.0.iter_mut().filter(|page| page.len() == PAGE_BYTES && Arc::strong_count(page) == 1) {
            match shared.get(page) {
                Some(equal) => *page = Arc::clone(equal),
                None => drop(shared.insert(Arc::clone(page))),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sim::rng::Rng;

    #[test]
    fn files_that_share_pages_behave_like_separate_vectors() {
        let (mut rng, mut shared) = (Rng::new(1), SharedPages::new());
        let mut files: [(Content, Vec<u8>); 2] = Default::default();
        for _ in 0..200 {
            let [offset, len] = [(); 2].map(|()| (rng.index(5) * PAGE_BYTES / 2 + rng.index(3)).saturating_sub(1));
            let (content, model) = &mut files[rng.index(2)];
            if rng.coin() {
                let bytes = vec![u8::from(rng.coin()); len];
                content.write(offset, &bytes);
                model.resize(model.len().max(offset + len), 0);
                model[offset..offset + len].copy_from_slice(&bytes);
            } else {
                content.resize(len);
                model.resize(len, 0);
            }
            content.share(&mut shared);
            for (content, model) in &files {
                let from = offset.min(content.len());
                let mut read = vec![9; content.len() - from];
                content.read(from, &mut read);
                assert!(read == model[from..]);
            }
        }
    }
}
