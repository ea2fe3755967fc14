//! Records one by one: [`Consumer::recv`] and [`Consumer::stream`].

use std::time::Duration;

use futures_util::stream::{self, Stream};
use ottla_env::time::Instant;

use super::assignment::Place;
use super::{Consumer, ConsumerRecord};
use crate::error::Error;

/// [`Consumer::recv`] heartbeats, commits and fetches at this interval; between, it only takes records from the buffer.
const DRIVE_INTERVAL: Duration = Duration::from_millis(50);
/// One wait of [`Consumer::recv`] for a record.
const WAIT: Duration = Duration::from_secs(60);

impl Consumer {
    /// Waits for the next record. As with [`Self::poll`], the future may be dropped without losing a record.
    ///
    /// The position moves by one record, so an automatic commit never covers a record that `recv` has not returned.
    ///
    /// # Errors
    /// As [`Self::poll`].
    pub async fn recv(&mut self) -> Result<ConsumerRecord, Error> {
        self.check_untracked("recv or stream", "recv_tracked or tracked_stream")?;
        self.next_record().await
    }

    pub(super) async fn next_record(&mut self) -> Result<ConsumerRecord, Error> {
        if self.driven_at.elapsed() < DRIVE_INTERVAL
            && let Some(record) = self.take_buffered(1)?.pop()
        {
            return Ok(record);
        }
        loop {
            self.driven_at = Instant::now();
            if let Some(record) = self.poll_up_to(1, WAIT).await?.pop() {
                return Ok(record);
            }
        }
    }

    /// Puts back a record that is too much for now: the next [`Self::recv`] returns it again, and commits do not cover
    /// it. If it is the last record that was returned, it is not fetched again. Otherwise, and in a consumer that
    /// tracks its records, this is a [`Self::seek`].
    ///
    /// # Errors
    /// As [`Self::seek`].
    pub fn put_back(&mut self, record: ConsumerRecord) -> Result<(), Error> {
        let (tp, offset) = (record.topic_partition(), record.offset);
        let front = self.buffer.front_mut().filter(|front| *front.topic_partition() == tp);
        if self.tracking.is_some() || !front.is_some_and(|front| front.put_back(record)) {
            return self.seek(&tp, offset);
        }
        if let Some(state) = self.assignment.get_mut(&tp)
            && let Place::At { position, .. } = &mut state.place
        {
            *position = offset;
            // The epoch of the record before is unknown.
            state.leader_epoch = -1;
        }
        Ok(())
    }

    /// The records as an endless stream. An error does not end it.
    ///
    /// Commits cover every record that the stream has returned. To process records concurrently, or to commit while
    /// the stream exists, use [`Self::tracked_stream`].
    pub fn stream(&mut self) -> impl Stream<Item = Result<ConsumerRecord, Error>> + '_ {
        stream::unfold(self, |consumer| async move { Some((consumer.recv().await, consumer)) })
    }
}
