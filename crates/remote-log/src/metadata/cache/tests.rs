use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;
use crate::{RemoteLogSegmentId, TopicIdPartition};

fn id(number: u128) -> RemoteLogSegmentId {
    let partition = TopicIdPartition { topic_id: Uuid([7; 16]), topic: "t".into(), partition: 0 };
    RemoteLogSegmentId { partition, id: Uuid(number.to_be_bytes()) }
}

fn number(segment: &Arc<RemoteLogSegmentMetadata>) -> u128 {
    u128::from_be_bytes(segment.id.id.0)
}

fn segment(number: u128, start: i64, end: i64, epochs: &[(i32, i64)]) -> RemoteLogSegmentMetadata {
    RemoteLogSegmentMetadata {
        id: id(number),
        start_offset: start,
        end_offset: end,
        broker_id: 1,
        max_timestamp_ms: -1,
        event_timestamp_ms: 5,
        segment_size_in_bytes: 100,
        segment_leader_epochs: epochs.iter().copied().collect(),
        custom_metadata: None,
        state: CopySegmentStarted,
        is_txn_index_empty: true,
    }
}

fn update(number: u128, state: RemoteLogSegmentState) -> RemoteLogSegmentMetadataUpdate {
    RemoteLogSegmentMetadataUpdate { id: id(number), broker_id: 2, event_timestamp_ms: 6, custom_metadata: None, state }
}

fn copy(cache: &mut RemoteLogMetadataCache, number: u128, start: i64, end: i64, epochs: &[(i32, i64)]) {
    cache.add(segment(number, start, end, epochs)).unwrap();
    cache.update(update(number, CopySegmentFinished)).unwrap();
}

/// What Kafka's `RemoteLogMetadataCache` (4.4.0) answered after each of some random events. A line has an event, or a
/// question and its answer.
#[test]
fn answers_are_those_of_apache_kafka() {
    let states = [CopySegmentStarted, CopySegmentFinished, DeleteSegmentStarted, DeleteSegmentFinished];
    let list = |segments: Vec<Arc<RemoteLogSegmentMetadata>>| {
        let texts: Vec<_> = segments.iter().map(|s| format!("{}:{}", number(s), s.state as i8)).collect();
        Some(texts.join(",")).filter(|text| !text.is_empty())
    };
    let mut cache = RemoteLogMetadataCache::default();
    let mut questions = 0;
    for (at, line) in include_str!("../../../tests/data/kafka_cache.txt").lines().enumerate() {
        let words: Vec<&str> = line.split(' ').collect();
        let int = |at: usize| words[at].parse::<i64>().unwrap();
        let answer = match words[0] {
            "new" => {
                cache = RemoteLogMetadataCache::default();
                continue;
            }
            "add" => {
                let epoch = |text: &str| {
                    let (epoch, offset) = text.split_once(':').unwrap();
                    (epoch.parse().unwrap(), offset.parse().unwrap())
                };
                let epochs: Vec<_> = words[4].split(',').map(epoch).collect();
                let mut segment = segment(int(1) as u128, int(2), int(3), &epochs);
                segment.segment_size_in_bytes = int(5) as i32;
                segment.is_txn_index_empty = words[6] == "true";
                cache.add(segment).unwrap();
                continue;
            }
            "set" => {
                // Kafka logs what the state of the segment does not allow, and goes on.
                let _ = cache.update(update(int(1) as u128, states[int(2) as usize]));
                continue;
            }
            "find" => cache.find(int(1) as i32, int(2)).map(|s| number(s).to_string()),
            "next" => cache.next_with_txn_index(int(1) as i32, int(2)).map(|s| number(s).to_string()),
            "highest" => cache.highest_offset(int(1) as i32).map(|offset| offset.to_string()),
            "epoch" => list(cache.list_epoch(int(1) as i32)),
            "all" => list(cache.list()),
            other => panic!("{other}"),
        };
        questions += 1;
        assert_eq!(answer.as_deref().unwrap_or("-"), *words.last().unwrap(), "line {}: {line}", at + 1);
    }
    assert!(questions > 1000);
}

/// The segments of Kafka's `RemoteLogSegmentLifecycleTest`.
#[test]
fn a_segment_is_found_by_the_leader_epoch_of_the_offset() {
    let mut cache = RemoteLogMetadataCache::default();
    cache.add(segment(0, 0, 100, &[(0, 0), (1, 20), (2, 80)])).unwrap();
    assert_eq!((cache.find(1, 40), cache.highest_offset(1)), (None, None), "it is being copied");
    cache.update(update(0, CopySegmentFinished)).unwrap();
    copy(&mut cache, 1, 101, 200, &[(2, 101)]);
    copy(&mut cache, 2, 201, 300, &[(2, 201), (3, 240)]);
    copy(&mut cache, 3, 250, 400, &[(3, 250), (4, 370)]);
    let found = [(1, 40), (2, 110), (3, 240), (3, 250), (4, 375), (1, 110), (4, 401), (5, 301)]
        .map(|(epoch, offset)| cache.find(epoch, offset).map(number));
    assert_eq!(found, [Some(0), Some(1), Some(2), Some(3), Some(3), None, None, None]);
    for state in [DeleteSegmentStarted, DeleteSegmentFinished] {
        cache.update(update(0, state)).unwrap();
        assert_eq!(cache.find(0, 10), None);
    }
    let highest = [0, 1, 2, 3, 4, 5].map(|epoch| cache.highest_offset(epoch));
    assert_eq!(highest, [Some(19), Some(79), Some(239), Some(369), Some(400), None]);
    assert_eq!(cache.size(3), 200);
}

#[test]
fn a_change_that_the_state_does_not_allow_is_refused() {
    let mut cache = RemoteLogMetadataCache::default();
    let mut finished = segment(1, 10, 100, &[(5, 10)]);
    finished.state = CopySegmentFinished;
    assert_eq!(cache.add(finished), Err(Refusal::Transition { from: None, to: CopySegmentFinished }));
    assert_eq!(cache.update(update(1, CopySegmentFinished)), Err(Refusal::Unknown));
    cache.add(segment(1, 10, 100, &[(5, 10)])).unwrap();
    let changes = [
        (DeleteSegmentFinished, CopySegmentStarted),
        (CopySegmentFinished, CopySegmentFinished),
        (DeleteSegmentFinished, CopySegmentFinished),
        (CopySegmentStarted, CopySegmentFinished),
        (DeleteSegmentStarted, DeleteSegmentStarted),
        (CopySegmentFinished, DeleteSegmentStarted),
        (CopySegmentStarted, DeleteSegmentStarted),
    ];
    for (to, state) in changes {
        let from = cache.segment(id(1).id).unwrap().state;
        let refusal = Refusal::Transition { from: Some(from), to };
        assert_eq!(cache.update(update(1, to)), if to == state { Ok(()) } else { Err(refusal) });
        assert_eq!(cache.list_epoch(5).iter().map(|s| s.state).collect::<Vec<_>>(), [state]);
    }
    cache.update(update(1, DeleteSegmentFinished)).unwrap();
    assert!(cache.list().is_empty());
}

#[test]
fn an_update_without_custom_metadata_keeps_that_of_the_segment() {
    let mut cache = RemoteLogMetadataCache::default();
    cache.add(segment(1, 0, 9, &[(0, 0)])).unwrap();
    cache
        .update(RemoteLogSegmentMetadataUpdate {
            custom_metadata: Some("key".into()),
            ..update(1, CopySegmentFinished)
        })
        .unwrap();
    cache.update(update(1, DeleteSegmentStarted)).unwrap();
    let segment = cache.segment(id(1).id).unwrap();
    assert_eq!((segment.custom_metadata.as_deref(), segment.broker_id), (Some(&b"key"[..]), 2));
}

/// Apache Kafka loses the offsets 101 to 200 here until the segment is copied once more.
#[test]
fn a_copy_of_a_former_leader_that_ends_late_hides_no_records() {
    let mut cache = RemoteLogMetadataCache::default();
    cache.add(segment(1, 50, 100, &[(0, 50)])).unwrap();
    copy(&mut cache, 2, 0, 200, &[(0, 0)]);
    cache.update(update(1, CopySegmentFinished)).unwrap();
    assert_eq!([60, 150].map(|offset| cache.find(0, offset).map(number)), [Some(2); 2]);
    assert_eq!(cache.list_epoch(0).len(), 2, "retention deletes both");
}

#[test]
fn the_deletion_of_a_redundant_copy_hides_no_records() {
    let mut cache = RemoteLogMetadataCache::default();
    copy(&mut cache, 1, 17, 25, &[(0, 17)]);
    copy(&mut cache, 2, 17, 25, &[(0, 17)]);
    cache.update(update(2, DeleteSegmentStarted)).unwrap();
    assert_eq!(cache.find(0, 17).map(number), Some(1));
}

#[test]
fn the_last_possible_offset_ends_the_search_for_a_transaction_index() {
    let mut cache = RemoteLogMetadataCache::default();
    copy(&mut cache, 1, 0, i64::MAX, &[(0, 0)]);
    assert_eq!(cache.next_with_txn_index(0, 5), None);
}

/// Epoch 1 begins at this offset.
const SECOND_EPOCH: i64 = 20;

proptest! {
    #![proptest_config(ProptestConfig {
        rng_seed: RngSeed::Fixed(405), failure_persistence: None, ..ProptestConfig::with_cases(300)
    })]

    #[test]
    fn every_copied_offset_is_found_whatever_the_order_of_the_copies(
        copies in proptest::collection::vec((0..40i64, 0..15i64, 0..24u128), 1..12)
    ) {
        let mut cache = RemoteLogMetadataCache::default();
        let mut copied = Vec::new();
        for (number, (start, length, deleted)) in (0u128..).zip(copies) {
            let end = start + length;
            let first = (start < SECOND_EPOCH).then_some((0, start));
            let second = (end >= SECOND_EPOCH).then_some((1, start.max(SECOND_EPOCH)));
            copy(&mut cache, number, start, end, &Vec::from_iter(first.into_iter().chain(second)));
            copied.push((number, start..=end));
            if deleted <= number {
                cache.update(update(deleted, DeleteSegmentStarted)).unwrap();
                copied.retain(|(number, _)| *number != deleted);
            }
            for offset in 0..60 {
                let found = cache.find(i32::from(offset >= SECOND_EPOCH), offset).map(self::number);
                let with_offset: Vec<_> = copied.iter().filter(|copy| copy.1.contains(&offset)).map(|c| c.0).collect();
                prop_assert!(found.map_or(with_offset.is_empty(), |found| with_offset.contains(&found)), "{offset}");
            }
        }
    }
}
