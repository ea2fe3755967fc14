//! Subscribed topics: their hash, which tells that they changed, and the regular expressions that select them.

use std::collections::BTreeSet;

use ottla_metadata::image::{MetadataImage, TopicImage};
use ottla_pattern::Regex;
use twox_hash::XxHash3_64;

use crate::group::config::MAX_STRING_BYTES;

/// Version of the hashed fields (Kafka's `TOPIC_HASH_MAGIC_BYTE`).
const HASH_VERSION: u8 = 0;

/// Hash of topics, ascending by name (KIP-1101). It is equal to Kafka's, so that a change of the broker causes no
/// rebalance. Topics that do not exist do not count.
pub(crate) fn metadata_hash<'a>(topics: impl IntoIterator<Item = &'a str>, image: &MetadataImage) -> i64 {
    let known = topics.into_iter().filter_map(|name| image.topics.by_name(name));
    let hashes: Vec<u8> = known.flat_map(|topic| topic_hash(topic, image).to_le_bytes()).collect();
    if hashes.is_empty() { 0 } else { XxHash3_64::oneshot(&hashes).cast_signed() }
}

/// Hash of a topic's id, name, number of partitions, and racks of their replicas.
fn topic_hash(topic: &TopicImage, image: &MetadataImage) -> u64 {
    let mut bytes = vec![HASH_VERSION];
    let (high, low) = topic.id.0.split_at(8);
    bytes.extend(high.iter().rev());
    bytes.extend(low.iter().rev());
    put_string(&mut bytes, &topic.name);
    put_length(&mut bytes, topic.partitions.len());
    for (index, partition) in &topic.partitions {
        bytes.extend(index.to_le_bytes());
        let brokers = partition.replicas.iter().filter_map(|id| image.cluster.broker(*id));
        let mut racks: Vec<&str> = brokers.filter_map(|broker| broker.rack.as_deref()).collect();
        racks.sort_unstable();
        for rack in racks {
            put_length(&mut bytes, rack.encode_utf16().count());
            put_string(&mut bytes, rack);
        }
    }
    XxHash3_64::oneshot(&bytes)
}

/// Appends the UTF-16 units of a string, then their number.
fn put_string(bytes: &mut Vec<u8>, text: &str) {
    let before = bytes.len();
    bytes.extend(text.encode_utf16().flat_map(u16::to_le_bytes));
    put_length(bytes, (bytes.len() - before) / 2);
}

fn put_length(bytes: &mut Vec<u8>, length: usize) {
    bytes.extend(i32::try_from(length).unwrap_or(i32::MAX).to_le_bytes());
}

/// Compiles a regular expression that must match whole topic names. Matching takes linear time, as with Kafka's RE2.
///
/// # Errors
/// The reason, if the expression is invalid or too large.
pub(crate) fn compile(pattern: &str) -> Result<Regex, String> {
    if pattern.len() > MAX_STRING_BYTES {
        return Err(format!("longer than {MAX_STRING_BYTES} bytes"));
    }
    ottla_pattern::whole(pattern)
        .map_err(|cause| cause.to_string().lines().last().unwrap_or_default().trim_start_matches("error: ").to_owned())
}

/// The topics whose whole names match.
pub(crate) fn matching_topics(pattern: &str, image: &MetadataImage) -> BTreeSet<String> {
    let Ok(regex) = compile(pattern) else { return BTreeSet::new() };
    let names = image.topics.iter().map(|topic| &*topic.name);
    names.filter(|name| regex.is_match(name)).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use ottla_metadata::MetadataDelta;
    use ottla_metadata::records::{PartitionRecord, TopicRecord};
    use ottla_protocol::Uuid;
    use proptest::prelude::*;

    use super::*;
    use crate::edited::{cases, edited_text, in_time};

    proptest! {
        #![proptest_config(cases(400))]

        #[test]
        fn any_pattern_matches_in_time_or_is_refused(pattern in edited_text(&["(a|b)*c{2,30}", "^orders-[a-z0-9_]+$", "(?i)\\w{9}|.+?"])) {
            in_time(&pattern, || compile(&pattern).is_ok_and(|regex| regex.is_match(&"ab".repeat(120))));
        }
    }

    fn image(topics: &[(&str, u128, i32)]) -> MetadataImage {
        let mut delta = MetadataDelta::new(std::sync::Arc::new(MetadataImage::default()));
        for (name, id, partitions) in topics {
            let topic_id = Uuid(id.to_be_bytes());
            delta.replay(&TopicRecord { name: (*name).into(), topic_id }.into()).expect("a new topic");
            for partition_id in 0..*partitions {
                let partition =
                    PartitionRecord { partition_id, topic_id, replicas: vec![1], isr: vec![1], ..Default::default() };
                delta.replay(&partition.into()).expect("a partition of the topic");
            }
        }
        delta.apply(1, 1)
    }

    /// Hashes from the records of Apache Kafka 4.4.0.
    #[test]
    fn the_hash_is_kafkas() {
        let (t, u) = (0x60a1_4027_5e4e_4e65_8037_7778_21c6_fcdc, 0xbe52_c91f_385e_4e15_89e8_a772_ae1a_129f);
        let image = image(&[("raw-t", t, 4), ("raw-u", u, 2)]);
        assert_eq!(metadata_hash(["raw-t"], &image), 0x6fee_4abd_cef4_3d2e);
        assert_eq!(metadata_hash(["gone", "raw-t", "raw-u"], &image), 0x0ff9_8ec6_4aff_8665);
        assert_eq!(metadata_hash(["gone"], &image), 0);
    }

    #[test]
    fn a_regular_expression_matches_whole_names() {
        let image = image(&[("orders", 1, 1), ("orders-eu", 2, 1), ("old-orders", 3, 1)]);
        assert_eq!(matching_topics("orders", &image), BTreeSet::from(["orders".to_owned()]));
        assert_eq!(matching_topics("orders.*|x", &image).len(), 2);
        assert_eq!(matching_topics(r"\w{1,200}-\w{2}", &image), BTreeSet::from(["orders-eu".to_owned()]));
        for bad in ["(", ")(", "a{1000}{1000}{1000}", "[", "(?=a)", "\\1"] {
            assert!(compile(bad).is_err(), "{bad}");
        }
    }
}
