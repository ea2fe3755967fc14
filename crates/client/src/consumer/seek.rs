//! Positions as the application sets and reads them: seek, pause, resume.

use super::Consumer;
use super::assignment::{Place, ResetTo};
use crate::TopicPartition;
use crate::error::Error;

impl Consumer {
    /// Continues at an offset.
    ///
    /// # Errors
    /// When the partition is not assigned, or has an [unfinished record](Self::commit_handle) before the offset.
    pub fn seek(&mut self, tp: &TopicPartition, offset: i64) -> Result<(), Error> {
        // A rewind refers to records that were read, even if their topic has been recreated in the meantime.
        let rewinds = self.position(tp).is_some_and(|position| (1..=position).contains(&offset));
        // Without a reset policy, a seek is the application's response to the recreation.
        let is_response = ResetTo::of(self.config.auto_offset_reset).is_none() && self.seems_recreated(tp);
        let state = self.assignment.get(tp).filter(|_| rewinds && !is_response);
        let identity = state.and_then(|state| state.identity.clone());
        self.move_to(tp, Place::At { position: offset, fetch: offset })?;
        if let Some(state) = self.assignment.get_mut(tp) {
            state.identity = identity;
        }
        Ok(())
    }

    /// Continues at the log start offset.
    ///
    /// # Errors
    /// When the partition is not assigned.
    pub fn seek_to_beginning(&mut self, tp: &TopicPartition) -> Result<(), Error> {
        self.move_to(tp, Place::Reset(ResetTo::Earliest))
    }

    /// Continues at the end of the partition.
    ///
    /// # Errors
    /// When the partition is not assigned, or has an [unfinished record](Self::commit_handle).
    pub fn seek_to_end(&mut self, tp: &TopicPartition) -> Result<(), Error> {
        self.move_to(tp, Place::Reset(ResetTo::Latest))
    }

    /// Continues at the first record with this timestamp or a later one, or at the end if there is none.
    ///
    /// # Errors
    /// When the partition is not assigned, or has an [unfinished record](Self::commit_handle).
    pub fn seek_to_timestamp(&mut self, tp: &TopicPartition, timestamp_ms: i64) -> Result<(), Error> {
        self.move_to(tp, Place::Reset(ResetTo::Timestamp(timestamp_ms.max(0))))
    }

    fn move_to(&mut self, tp: &TopicPartition, place: Place) -> Result<(), Error> {
        if let Some(tracking) = &self.tracking {
            tracking.check_seek(tp, place)?;
        }
        self.buffer.retain(|buffered| buffered != tp);
        if !self.assignment.move_to(tp, place) {
            return Err(Error::IllegalState(format!("{tp} is not assigned to this consumer")));
        }
        self.update_tracker();
        Ok(())
    }

    /// The offset of the next record of a partition; `None` while it is not known.
    #[must_use]
    pub fn position(&self, tp: &TopicPartition) -> Option<i64> {
        self.assignment.position(tp)
    }

    /// The end of what this consumer may read of a partition, as of the last fetch: the high watermark, or the last
    /// stable offset with `isolation.level=read_committed`.
    #[must_use]
    pub fn high_watermark(&self, tp: &TopicPartition) -> Option<i64> {
        self.assignment.get(tp)?.high_watermark
    }

    /// Stops returning records of a partition until [`Self::resume`].
    pub fn pause(&mut self, tp: &TopicPartition) {
        self.set_paused(tp, true);
    }

    /// Returns records of a paused partition again.
    pub fn resume(&mut self, tp: &TopicPartition) {
        self.set_paused(tp, false);
    }

    fn set_paused(&mut self, tp: &TopicPartition, paused: bool) {
        let Some(state) = self.assignment.get_mut(tp).filter(|state| state.paused != paused) else { return };
        state.paused = paused;
        match paused {
            true => self.buffer.park(tp),
            false => self.buffer.unpark(tp),
        }
    }
}
