//! Holds tasks while the application may write no more, or while the readers of their repartition topics are behind.
//!
//! The thread of a held task still commits, follows its group and answers queries.

use std::collections::BTreeSet;

use ottla_env::share::{Room, Share};

use super::StreamThread;
use crate::OutputRecord;
use crate::runtime::sources::Hold;

impl StreamThread {
    pub(super) fn hold_tasks(&mut self) {
        let Some(throttle) = &self.application.config.throttle else { return };
        let (grant, mut waiting) = (throttle.rest(), BTreeSet::new());
        if grant.bytes > 0 {
            let is_due;
            (waiting, is_due) = self.application.backlogs.lock().waiting(grant.backlog_bytes);
            if is_due {
                self.application.wants_backlogs.notify_one();
            }
        }
        // A held task keeps its decompressed batch, for whose memory the readers that it waits for would wait.
        if !waiting.is_empty() && Share::current().as_ref().and_then(Share::room).is_some_and(Room::is_full) {
            waiting.clear();
        }
        for (id, live) in &mut self.tasks.live {
            live.sources.hold = match (grant.bytes == 0 || waiting.contains(&id.subtopology), live.sources.hold) {
                (false, _) => Hold::None,
                (true, Hold::None) => Hold::New,
                (true, hold) => hold,
            };
        }
    }

    /// Counts records that are about to be written.
    pub(super) fn count_output(&self, records: &[OutputRecord]) {
        if let Some(throttle) = self.application.config.throttle.as_ref().filter(|_| !records.is_empty()) {
            let bytes = self.application.backlogs.lock().count(records);
            throttle.count(bytes);
        }
    }
}
