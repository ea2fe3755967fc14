//! Chooses partitions: by key exactly as Kafka's producer, so that both write a key to the same partition; without a
//! key one partition until a batch is full (KIP-480, KIP-794).

use crate::config::Partitioner;

/// Kafka's variant of MurmurHash2, seed `0x9747b28c` (`org.apache.kafka.common.utils.Utils.murmur2`).
#[must_use]
pub fn murmur2(data: &[u8]) -> i32 {
    const SEED: u32 = 0x9747_b28c;
    const M: u32 = 0x5bd1_e995;
    const R: u32 = 24;
    let mut h = SEED ^ data.len() as u32;
    let (chunks, rest) = data.as_chunks::<4>();
    for chunk in chunks {
        let mut k = u32::from_le_bytes(*chunk).wrapping_mul(M);
        k ^= k >> R;
        h = h.wrapping_mul(M) ^ k.wrapping_mul(M);
    }
    if !rest.is_empty() {
        h ^= rest.iter().rev().fold(0u32, |k, b| (k << 8) | u32::from(*b));
        h = h.wrapping_mul(M);
    }
    h ^= h >> 13;
    h = h.wrapping_mul(M);
    (h ^ (h >> 15)) as i32
}

/// The partition of a key among `partitions`, which must be above 0.
#[must_use]
pub fn partition_of_key(key: &[u8], partitions: i32) -> i32 {
    (murmur2(key) & i32::MAX) % partitions.max(1)
}

/// The partition that a partitioner requires for a key. `None` if it allows any.
pub(super) fn required_partition(partitioner: Partitioner, key: Option<&[u8]>, partitions: i32) -> Option<i32> {
    let (bytes, count) = (key.unwrap_or_default(), partitions.max(1).unsigned_abs());
    let hash = match partitioner {
        Partitioner::Random => return None,
        Partitioner::Murmur2Random | Partitioner::Fnv1aRandom if key.is_none() => return None,
        Partitioner::ConsistentRandom if bytes.is_empty() => return None,
        Partitioner::Murmur2 | Partitioner::Murmur2Random => return Some(partition_of_key(bytes, partitions)),
        Partitioner::Consistent | Partitioner::ConsistentRandom => {
            crc_fast::checksum(crc_fast::CrcAlgorithm::Crc32IsoHdlc, bytes) as u32
        }
        Partitioner::Fnv1a | Partitioner::Fnv1aRandom => {
            let hash =
                bytes.iter().fold(0x811c_9dc5_u32, |hash, byte| (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193));
            // librdkafka follows Sarama, which treats the hash as a signed number.
            hash.cast_signed().unsigned_abs()
        }
    };
    Some((hash % count).cast_signed())
}

/// The current partition of records without a key.
#[derive(Debug, Default)]
pub(super) struct Sticky {
    current: Option<i32>,
    bytes: usize,
}

impl Sticky {
    /// The partition for a record of `bytes`; changes after `batch_size` bytes. `pick` chooses the next one.
    pub(super) fn partition(&mut self, bytes: usize, batch_size: usize, pick: impl FnOnce() -> i32) -> i32 {
        let partition = match self.current {
            Some(partition) if self.bytes < batch_size => partition,
            _ => {
                self.bytes = 0;
                pick()
            }
        };
        self.current = Some(partition);
        self.bytes += bytes;
        partition
    }

    /// Leaves the current partition because it has no leader.
    pub(super) fn leave(&mut self) {
        self.current = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hash_is_java_s() {
        // The vectors of Kafka's own UtilsTest.
        for (text, hash) in [
            ("21", -973_932_308),
            ("foobar", -790_332_482),
            ("a-little-bit-long-string", -985_981_536),
            ("a-little-bit-longer-string", -1_486_304_829),
            ("lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8", -58_897_971),
            ("abc", 479_470_107),
        ] {
            assert_eq!(murmur2(text.as_bytes()), hash, "{text}");
        }
        assert!((0..12).contains(&partition_of_key(b"foobar", 12)));
        assert_eq!(partition_of_key(b"foobar", 12), (-790_332_482i32 & 0x7fff_ffff) % 12);
    }

    #[test]
    fn the_partitions_are_those_of_librdkafka() {
        use Partitioner::{Consistent, ConsistentRandom, Fnv1a, Fnv1aRandom, Murmur2, Murmur2Random, Random};
        // The results of librdkafka 2.16 for 1,009 partitions.
        let keys = ["", "a", "order-4711", "Zürich", "12345678"];
        for (fixed, random, expected) in [
            (Consistent, ConsistentRandom, [0, 137, 254, 232, 61]),
            (Murmur2, Murmur2Random, [998, 496, 1006, 626, 309]),
            (Fnv1a, Fnv1aRandom, [457, 38, 998, 30, 110]),
        ] {
            for (key, expected) in keys.into_iter().zip(expected) {
                let partition = |partitioner| required_partition(partitioner, Some(key.as_bytes()), 1009);
                assert_eq!(partition(fixed), Some(expected));
                assert_eq!(partition(random), (random != ConsistentRandom || !key.is_empty()).then_some(expected));
                assert_eq!(partition(Random), None);
            }
            assert_eq!([fixed, random].map(|which| required_partition(which, None, 1009)), [Some(expected[0]), None]);
        }
    }

    #[test]
    fn records_without_a_key_stay_until_a_batch_is_full() {
        let mut sticky = Sticky::default();
        let mut next = 0..;
        let partitions: Vec<i32> =
            (0..6).map(|_| sticky.partition(40, 100, || next.next().expect("endless"))).collect();
        assert_eq!(partitions, [0, 0, 0, 1, 1, 1]);
        sticky.leave();
        assert_eq!(sticky.partition(1, 100, || 9), 9);
    }
}
