//! Reads while disks may fail: each returns the right records, or an error that the log or its directory records.

use ottla_env::sim::{is_dying, note};
use ottla_env::{random, time};
use ottla_storage::{KeyQuestion, Log, PickBuffers, ReadError};

use crate::run::Run;
use crate::{batches, chance};

impl Run {
    pub(crate) fn fetch(&self, at: usize) {
        let (part, log) = (&self.parts[at], self.log(at));
        let fetch = part.random_fetch(&log);
        if self.can(&log, || log.read_verified(fetch.offset, fetch.budget, fetch.bound, fetch.at_least_one)) {
            self.with_a_sound_disk(|| part.check_fetch(&log, fetch));
        }
    }

    /// Whether a read succeeds. A disk failure must take the directory offline, or mark a range as unreadable.
    fn can<T>(&self, log: &Log, read: impl FnOnce() -> Result<T, ReadError>) -> bool {
        match read() {
            Err(ReadError::Storage(error)) => {
                note(&format!("failed: {error}"));
                // A look-up by key writes files, and the process may die meanwhile.
                let is_known =
                    self.is_broken() && (log.dir().check_online().is_err() || !log.unreadable_offsets().is_empty());
                assert!(is_known || is_dying(), "{error}, and nobody knows");
                false
            }
            Ok(_) | Err(_) => true,
        }
    }

    pub(crate) fn look_up(&mut self, at: usize) {
        let (part, log) = (&self.parts[at], self.log(at));
        part.check_epochs(&log);
        let any = time::wall_clock_ms() - i64::try_from(random::below(8_000)).expect("small");
        let known = part.visible().nth(chance(8)).map(|batch| batch.header.max_timestamp);
        for timestamp in [any].into_iter().chain(known) {
            if !self.can(&log, || log.offset_for_timestamp(timestamp)) {
                return;
            }
            self.with_a_sound_disk(|| part.check_time(&log, timestamp));
        }
        self.look_up_key(at, &log);
    }

    /// Compares the index by key with the model. A round of the key indexer may come first.
    fn look_up_key(&self, at: usize, log: &Log) {
        if chance(2) == 0 {
            self.manager().visit_key_index(chance(20));
        }
        let key = batches::any_key();
        let mut found = None;
        if self.can(log, || log.offsets_of_key(key.as_bytes(), i64::MAX, usize::MAX).map(|offsets| found = offsets)) {
            let part = &self.parts[at];
            let has_disk = !self.is_full() && !self.is_broken() && !is_dying();
            let is_complete = has_disk && part.rotten.is_empty();
            found.iter().for_each(|found| part.check_key(key.as_bytes(), found, is_complete));
            if has_disk {
                self.read_key(at, log, key.as_bytes());
            }
        }
    }

    /// Reads the newest committed records of a key, and compares them with the model.
    fn read_key(&self, at: usize, log: &Log, key: &[u8]) {
        let (part, below, most) = (&self.parts[at], log.last_stable_offset(), 1 + chance(4));
        if below > part.transactions().last_stable(part.high_watermark) {
            return;
        }
        let room = if chance(2) == 0 { usize::MAX } else { 100 };
        let question = KeyQuestion { key, below, most, committed: true, room };
        let (mut buffers, mut found) = (PickBuffers::default(), None);
        let is_cached =
            self.can(log, || log.records_of_key_cached(&question, &mut buffers).map(|records| found = records));
        found.iter().for_each(|found| part.check_newest(key, (below, most), found));
        if is_cached && self.can(log, || log.records_of_key(&question, &mut buffers).map(|records| found = records)) {
            found.iter().for_each(|found| part.check_newest(key, (below, most), found));
        }
    }
}
