//! The records of a producer, and their deliveries.

use std::future::{Future, IntoFuture};
use std::pin::Pin;
use std::sync::Arc;

use super::batch::{Acknowledged, End, OutcomeReceiver};
use crate::error::Error;
use crate::trace::SendSpan;

/// A record to write. It borrows its data; `send` copies them into a batch.
#[derive(Debug, Clone, Copy, Default)]
pub struct ProducerRecord<'a> {
    /// Topic.
    pub topic: &'a str,
    /// Partition; chosen by the key, or by the producer, when there is none.
    pub partition: Option<i32>,
    /// Key.
    pub key: Option<&'a [u8]>,
    /// Value; `None` is a tombstone on a compacted topic.
    pub value: Option<&'a [u8]>,
    /// Headers in order; a key may occur twice.
    pub headers: &'a [(&'a str, Option<&'a [u8]>)],
    /// Milliseconds since the Unix epoch; now when there is none.
    pub timestamp_ms: Option<i64>,
}

impl<'a> ProducerRecord<'a> {
    /// A record with a value and nothing else.
    #[must_use]
    pub fn new(topic: &'a str, value: &'a [u8]) -> Self {
        Self { topic, value: Some(value), ..Self::default() }
    }

    /// Sets the key.
    #[must_use]
    pub fn with_key(mut self, key: &'a [u8]) -> Self {
        self.key = Some(key);
        self
    }

    /// Sets the partition.
    #[must_use]
    pub fn with_partition(mut self, partition: i32) -> Self {
        self.partition = Some(partition);
        self
    }

    /// Sets the headers.
    #[must_use]
    pub fn with_headers(mut self, headers: &'a [(&'a str, Option<&'a [u8]>)]) -> Self {
        self.headers = headers;
        self
    }

    /// Sets the timestamp, in milliseconds since the Unix epoch.
    #[must_use]
    pub fn with_timestamp_ms(mut self, timestamp_ms: i64) -> Self {
        self.timestamp_ms = Some(timestamp_ms);
        self
    }

    /// The most bytes it can take in a batch, the batch's own header aside.
    #[doc(hidden)]
    #[must_use]
    pub fn size_at_most(&self) -> usize {
        // Lengths and deltas are varints of at most ten bytes.
        const PER_RECORD: usize = 36;
        const PER_HEADER: usize = 10;
        let len = |bytes: Option<&[u8]>| bytes.map_or(0, <[u8]>::len);
        let headers: usize = self.headers.iter().map(|(k, v)| PER_HEADER + k.len() + len(*v)).sum();
        PER_RECORD + len(self.key) + len(self.value) + headers
    }
}

/// Where a record was written.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordMetadata {
    /// Topic.
    pub topic: Arc<str>,
    /// Partition.
    pub partition: i32,
    /// Offset; -1 when unknown: with acks=0, or for a duplicate whose offset the broker no longer has.
    pub offset: i64,
    /// Timestamp of the record; that of the broker if the topic uses LogAppendTime.
    pub timestamp_ms: i64,
}

/// A record that the producer sends. Await it for the outcome, or drop it: the producer sends the record in any case.
#[derive(Debug)]
#[must_use = "a delivery reports whether the record was written"]
pub struct Delivery {
    pub(super) topic: Arc<str>,
    pub(super) partition: i32,
    /// The number of the earliest record within the batch: see [`Self::absorb`].
    pub(super) first: i32,
    pub(super) index: i32,
    pub(super) timestamp_ms: i64,
    pub(super) outcome: OutcomeReceiver,
    /// The span of a traced record, which ends with this delivery.
    pub(super) span: Option<Box<SendSpan>>,
}

impl Delivery {
    /// The partition that was chosen.
    #[must_use]
    pub fn partition(&self) -> i32 {
        self.partition
    }

    /// Whether [`Self::wait`] returns at once.
    #[must_use]
    pub fn is_known(&self) -> bool {
        self.outcome.borrow().is_some() || self.outcome.has_changed().is_err()
    }

    /// Makes this the delivery of a later record as well, if both are in the same batch: it then fails if one of them
    /// does, and else returns where the later one was written. Of many records this keeps one delivery for each batch.
    ///
    /// # Errors
    /// The delivery of the later record, if that is in another batch.
    pub fn absorb(&mut self, later: Self) -> Result<(), Self> {
        if !self.outcome.same_channel(&later.outcome) || later.first < self.index {
            return Err(later);
        }
        *self = Self { first: self.first, ..later };
        Ok(())
    }

    /// Waits for the outcome, at most `delivery.timeout.ms` since `send` returned.
    ///
    /// # Errors
    /// When the broker has not written the record. After a timeout or a lost connection it may have written it.
    pub async fn wait(mut self) -> Result<RecordMetadata, Error> {
        let acknowledged = match self.acknowledged().await {
            Ok(acknowledged) => acknowledged,
            Err(error) => {
                if let Some(span) = &self.span {
                    span.failed(&error);
                }
                return Err(error);
            }
        };
        let known = acknowledged.base_offset >= 0;
        let offset = if known { acknowledged.base_offset + i64::from(self.index) } else { -1 };
        if let Some(span) = &self.span {
            span.written(offset);
        }
        Ok(RecordMetadata {
            topic: self.topic,
            partition: self.partition,
            offset,
            timestamp_ms: match acknowledged.log_append_time_ms {
                -1 => self.timestamp_ms,
                broker_time => broker_time,
            },
        })
    }

    /// Waits for the outcome of the batch, and follows the record into the parts of a batch that is split.
    async fn acknowledged(&mut self) -> Result<Acknowledged, Error> {
        loop {
            let end = self.outcome.wait_for(Option::is_some).await.map_err(|_| Error::Closed)?.clone();
            match end.ok_or(Error::Closed)? {
                End::Outcome(outcome) => return outcome,
                End::Split { at, parts: [first, _] } if self.index < at => self.outcome = first,
                End::Split { at, parts: [first, second] } => {
                    if self.first < at {
                        let topic = Arc::clone(&self.topic);
                        let earlier = Self { topic, index: at - 1, outcome: first, span: None, ..*self };
                        earlier.await?;
                    }
                    (self.first, self.index, self.outcome) = ((self.first - at).max(0), self.index - at, second);
                }
            }
        }
    }
}

impl IntoFuture for Delivery {
    type Output = Result<RecordMetadata, Error>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + Send>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.wait())
    }
}

#[cfg(test)]
mod tests {
    use ottla_env::task::Runtime;
    use ottla_env::watch;

    use super::*;

    // Applications can pass a delivery, or a reference to it, to `catch_unwind`.
    const _: () = {
        const fn is_unwind_safe<T: std::panic::UnwindSafe>() {}
        is_unwind_safe::<(Delivery, &Delivery)>();
    };

    #[test]
    fn a_delivery_of_several_records_fails_with_the_earliest_of_them() {
        let (batch, outcome) = watch::channel(None);
        let delivery = |index| Delivery {
            topic: "t".into(),
            partition: 0,
            first: index,
            index,
            timestamp_ms: 0,
            outcome: outcome.clone(),
            span: None,
        };
        let mut all = delivery(0);
        assert!(all.absorb(delivery(3)).is_ok());
        let (_next, other) = watch::channel(None);
        assert!(all.absorb(Delivery { outcome: other, ..delivery(4) }).is_err(), "it is in another batch");
        // The batch was too large, and only its second half is written.
        let half = |outcome| watch::channel(Some(End::Outcome(outcome))).1;
        let written = Acknowledged { base_offset: 10, log_append_time_ms: -1 };
        let parts = [half(Err(Error::Closed)), half(Ok(written))];
        batch.send_replace(Some(End::Split { at: 2, parts }));
        Runtime::new(1).expect("a runtime").block_on(async {
            assert!(all.wait().await.is_err());
            assert_eq!(delivery(3).wait().await.map(|written| written.offset).ok(), Some(11));
        });
    }
}
