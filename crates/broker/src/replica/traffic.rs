//! Counters of the replicas on this broker: traffic of each topic, and changes of ISRs.

use std::sync::{Arc, Weak};

use ottla_env::collections::HashMap;
use ottla_metrics::Counter;
use parking_lot::Mutex;

use super::partition::Partition;

/// Traffic of one topic on this broker. All its partitions here share it, and it ends with the last of them.
#[derive(Debug, Default)]
pub struct TopicTraffic {
    /// Records that producers wrote.
    pub messages_in: Counter,
    /// Bytes of these records.
    pub bytes_in: Counter,
    /// Bytes of records that consumers fetched.
    pub bytes_out: Counter,
    /// Appends of producers that failed.
    pub failed_produce_requests: Counter,
}

/// Appends and reads of partitions, of one topic or of all. Kafka calls each of them a request.
#[derive(Debug, Default)]
pub(crate) struct Accesses {
    pub(crate) appends: Counter,
    pub(crate) reads: Counter,
    /// Reads that found damaged records.
    pub(crate) failed_reads: Counter,
    /// Records of coordinators, and transaction markers.
    pub(crate) internal_messages: Counter,
    /// Bytes of these records.
    pub(crate) internal_bytes: Counter,
}

/// The counters that the partitions of each topic share.
#[derive(Debug, Default)]
pub(super) struct ByTopic<T>(Mutex<HashMap<Arc<str>, Weak<T>>>);

/// Counters of all replicas.
#[derive(Debug, Default)]
pub struct ReplicaCounters {
    pub(super) traffic: ByTopic<TopicTraffic>,
    pub(super) accesses: ByTopic<Accesses>,
    pub(crate) all_accesses: Accesses,
    /// Bytes of records fetched from leaders.
    pub replication_bytes_in: Counter,
    /// Proposals to remove followers from an ISR.
    pub isr_shrinks: Counter,
    /// Proposals to add a follower to an ISR.
    pub isr_expands: Counter,
    /// Proposals that the controller rejected.
    pub(crate) failed_isr_updates: Counter,
    /// Segments that were repaired from other replicas.
    pub(crate) repaired_segments: Counter,
    /// Damaged offsets that no replica has.
    pub(crate) lost_offsets: Counter,
}

impl Partition {
    /// Adds to a counter of the topic, and to the same counter of the broker.
    #[inline]
    pub(crate) fn count(&self, counter: impl Fn(&Accesses) -> &Counter, n: u64) {
        counter(&self.accesses).add(n);
        counter(&self.context.counters.all_accesses).add(n);
    }
}

impl<T: Default> ByTopic<T> {
    /// The counters of a topic, for a new partition. Takes a lock.
    pub(super) fn of_topic(&self, topic: &Arc<str>) -> Arc<T> {
        let mut topics = self.0.lock();
        if let Some(known) = topics.get(topic).and_then(Weak::upgrade) {
            return known;
        }
        // Forget topics without partitions when the map would grow.
        if topics.len() == topics.capacity() {
            topics.retain(|_, traffic| traffic.strong_count() > 0);
        }
        let traffic = Arc::default();
        topics.insert(Arc::clone(topic), Arc::downgrade(&traffic));
        traffic
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_of_a_topic_share_its_traffic_until_the_last_one_ends() {
        let (counters, topic) = (ReplicaCounters::default().traffic, Arc::from("orders"));
        let (first, second) = (counters.of_topic(&topic), counters.of_topic(&topic));
        first.messages_in.add(3);
        assert_eq!(second.messages_in.get(), 3);
        drop((first, second));
        assert_eq!(counters.of_topic(&topic).messages_in.get(), 0);
    }
}
