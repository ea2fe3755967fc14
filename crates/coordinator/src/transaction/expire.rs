//! Removes transactional ids that nobody used for `transactional.id.expiration.ms`.

use std::ops::Bound;
use std::sync::Arc;

use super::records;
use super::shard::{Context, Entry, Timer, TransactionShard, TransactionWrite};
use super::state::TransactionState;

/// Most ids that one step looks at, since requests wait for it.
const IDS_PER_STEP: usize = 10_000;
/// Bytes of ids in one write of tombstones, up to one id more: well below the largest batch of the topic.
const BYTES_PER_WRITE: usize = 256 * 1024;
/// Pause between two steps, in which requests are handled.
const STEP_MS: i64 = 1;

impl TransactionShard {
    /// Writes the tombstones of some ids that have expired, as one batch. The timer goes on with the others.
    pub(super) fn expire(&mut self, cx: &mut Context<'_>) {
        let oldest_ms = cx.expiration_ms.saturating_sub(cx.config.id_expiration_ms);
        let (mut expired, mut tombstones, mut bytes) = (Vec::new(), Vec::new(), 0);
        let start = self.expire_from.take().map_or(Bound::Unbounded, Bound::Included);
        for (checked, (id, entry)) in self.entries.range::<Arc<str>, _>((start, Bound::Unbounded)).enumerate() {
            if checked >= IDS_PER_STEP || bytes >= BYTES_PER_WRITE {
                self.expire_from = Some(Arc::clone(id));
                break;
            }
            // An id is kept as long as a partition lacks its marker: the log of the coordinator alone knows how that
            // transaction ended.
            if !is_expired(entry, oldest_ms) || self.overdue.of(id).next().is_some() {
                continue;
            }
            // Requests with longer names than a record can have are refused.
            if let Ok(tombstone) = records::encode(id, None) {
                bytes += id.len();
                tombstones.push(tombstone);
                expired.push(Arc::clone(id));
            }
        }
        if !expired.is_empty() {
            expired.iter().for_each(|id| self.set_writing(id, true));
            cx.append(None, tombstones, TransactionWrite::Expired(expired));
        }
        let interval_ms = cx.config.expiration_check_interval_ms;
        cx.schedule(Timer::ExpireIds, if self.expire_from.is_some() { STEP_MS } else { interval_ms });
    }

    /// Tombstones could not be written: the ids expire later.
    pub(super) fn keep(&mut self, ids: &[Arc<str>]) {
        ids.iter().for_each(|id| self.set_writing(id, false));
    }

    fn set_writing(&mut self, id: &str, is_writing: bool) {
        if let Some(entry) = self.entries.get_mut(id) {
            entry.is_writing = is_writing;
        }
    }
}

fn is_expired(entry: &Entry, oldest_ms: i64) -> bool {
    let transaction = entry.transaction.as_ref().filter(|_| !entry.is_writing);
    transaction
        .is_some_and(|t| t.state != TransactionState::Ongoing && !t.state.is_ending() && t.last_update_ms < oldest_ms)
}
