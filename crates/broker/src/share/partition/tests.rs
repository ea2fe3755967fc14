//! The share partition against a model that has one entry for each offset, and scenarios whose results are those of
//! Apache Kafka 4.4.0.

mod backoff;

use std::collections::BTreeMap;

use super::*;

const LOCK_MS: i64 = 1_000;

fn limits() -> Limits {
    Limits { max_in_flight: 60, max_deliveries: 5, lock_ms: LOCK_MS, has_dead_letters: false, backoff: None }
}

/// Batches of `size` offsets from `first` on.
fn log(first: i64, count: i64, size: i64) -> Vec<FetchedBatch> {
    let batch =
        |n| FetchedBatch { base_offset: first + n * size, last_offset: first + (n + 1) * size - 1, is_skipped: false };
    (0..count).map(batch).collect()
}

fn acquire(
    partition: &mut SharePartition,
    member: &str,
    batches: &[FetchedBatch],
    max_records: i64,
    is_exact: bool,
    now_ms: i64,
) -> Vec<(i64, i64, i16)> {
    let request = Acquire {
        member: &member.into(),
        max_records,
        is_exact,
        batch_size: 500,
        fetch_offset: partition.next_fetch_offset(),
        batches,
        limits: limits(),
        now_ms,
    };
    partition.acquire(&request).into_iter().map(|a| (a.first_offset, a.last_offset, a.deliveries)).collect()
}

fn batch(first_offset: i64, last_offset: i64, kind: AcknowledgeType) -> AcknowledgementBatch {
    AcknowledgementBatch { first_offset, last_offset, types: vec![kind] }
}

fn acknowledge(
    partition: &mut SharePartition,
    member: &str,
    batches: &[AcknowledgementBatch],
) -> Result<(), ErrorCode> {
    let update = partition.acknowledge(member, batches, &limits(), 0).map_err(|refused| refused.error)?;
    if let Some(change) = update.and_then(|update| update.change) {
        partition.stored(change, true);
    }
    Ok(())
}

#[test]
fn whole_batches_are_acquired_and_released_ones_come_again() {
    let mut partition = SharePartition::new(0, &[]);
    let batches = log(0, 3, 10);
    assert_eq!(acquire(&mut partition, "a", &batches, 5, false, 0), [(0, 9, 1)], "the limit is soft");
    assert_eq!(acquire(&mut partition, "b", &batches[1..], 500, false, 0), [(10, 29, 1)]);
    assert_eq!(
        acknowledge(&mut partition, "b", &[batch(0, 9, AcknowledgeType::Accept)]),
        Err(ErrorCode::InvalidRecordState)
    );
    acknowledge(&mut partition, "a", &[batch(0, 3, AcknowledgeType::Accept), batch(4, 9, AcknowledgeType::Release)])
        .unwrap();
    assert_eq!((partition.start_offset(), partition.next_fetch_offset()), (4, 4));
    assert_eq!(acquire(&mut partition, "b", &batches, 500, false, 0), [(4, 9, 2)]);
    let past = acknowledge(&mut partition, "b", &[batch(4, 30, AcknowledgeType::Accept)]);
    assert_eq!(past, Err(ErrorCode::InvalidRequest));
    acknowledge(&mut partition, "b", &[batch(4, 29, AcknowledgeType::Accept)]).unwrap();
    assert_eq!((partition.start_offset(), partition.next_fetch_offset()), (30, 30));
}

#[test]
fn an_exact_limit_splits_a_batch() {
    let mut partition = SharePartition::new(0, &[]);
    let batches = log(0, 2, 10);
    assert_eq!(acquire(&mut partition, "a", &batches, 4, true, 0), [(0, 3, 1)]);
    assert_eq!(acquire(&mut partition, "b", &batches, 4, true, 0), [(4, 7, 1)]);
    assert_eq!(acquire(&mut partition, "a", &batches, 4, true, 0), [(8, 9, 1), (10, 11, 1)]);
}

#[test]
fn a_bad_record_is_delivered_alone_before_it_is_archived() {
    let mut partition = SharePartition::new(0, &[]);
    let batches = log(0, 1, 8);
    let mut sizes = Vec::new();
    for now_ms in (0..).step_by(2_000) {
        let acquired = acquire(&mut partition, "a", &batches, 500, false, now_ms);
        let Some((first, last, deliveries)) = acquired.first().copied() else { break };
        assert_eq!(acquired.len(), 1);
        sizes.push((deliveries, last - first + 1));
        partition.time_out(now_ms + LOCK_MS, &limits());
    }
    assert_eq!(sizes[..5], [(1, 8), (2, 8), (3, 8), (4, 4), (5, 1)]);
    assert_eq!((partition.start_offset(), sizes.iter().filter(|(n, size)| *n == 5 && *size == 1).count()), (8, 8));
}

#[test]
fn a_change_counts_once_it_is_stored() {
    let mut partition = SharePartition::new(0, &[]);
    acquire(&mut partition, "a", &log(0, 1, 10), 500, false, 0);
    let accept = [batch(0, 9, AcknowledgeType::Accept)];
    let update = partition.acknowledge("a", &accept, &limits(), 0).unwrap().unwrap();
    assert_eq!((update.start_offset, update.delivery_complete_count, update.batches.len()), (0, 10, 1));
    assert_eq!(partition.start_offset(), 0);
    assert_eq!(
        partition.acknowledge("a", &accept, &limits(), 0).map_err(|r| r.error),
        Err(ErrorCode::InvalidRecordState)
    );
    assert_eq!(partition.time_out(5_000, &limits()), None, "it is under way");
    partition.stored(update.change.unwrap(), false);
    assert!(partition.time_out(5_000, &limits()).is_some());
    assert_eq!(partition.next_fetch_offset(), 0);
}

#[test]
fn compacted_offsets_between_markers_are_not_acquired() {
    let mut partition = SharePartition::new(0, &[]);
    let batches = [5, 10, 15, 20].map(|at| FetchedBatch { base_offset: at, last_offset: at, is_skipped: at != 15 });
    assert_eq!(acquire(&mut partition, "a", &batches, 500, false, 0), [(15, 15, 1)]);
    assert_eq!((partition.start_offset(), partition.progress().delivery_complete_count), (15, 5));
}

#[test]
fn gaps_and_aborted_transactions_are_passed() {
    let mut partition = SharePartition::new(3, &[]);
    let mut batches = log(5, 3, 5);
    batches[1].is_skipped = true;
    assert_eq!(acquire(&mut partition, "a", &batches, 500, false, 0), [(5, 9, 1), (15, 19, 1)]);
    assert_eq!(partition.start_offset(), 5);
    acknowledge(&mut partition, "a", &[batch(5, 9, AcknowledgeType::Release)]).unwrap();
    // Compaction has removed the released batch.
    assert_eq!(acquire(&mut partition, "a", &log(20, 1, 5), 500, false, 0), [(20, 24, 1)]);
    assert_eq!(partition.start_offset(), 15);
    partition.log_starts_at(22);
    assert_eq!(partition.start_offset(), 22);
    acknowledge(&mut partition, "a", &[batch(20, 24, AcknowledgeType::Accept)]).unwrap();
    assert_eq!((partition.start_offset(), partition.next_fetch_offset()), (25, 25));
}

#[test]
fn rejected_records_are_archived_once_the_dead_letter_topic_has_them() {
    let limits = Limits { max_deliveries: 2, has_dead_letters: true, ..limits() };
    let mut partition = SharePartition::new(0, &[]);
    acquire(&mut partition, "a", &log(0, 1, 4), 500, false, 0);
    let batches = [batch(0, 0, AcknowledgeType::Reject), batch(1, 2, AcknowledgeType::Accept)];
    let update = partition.acknowledge("a", &batches, &limits, 0).unwrap().unwrap();
    assert_eq!(update.batches[0].delivery_state, 3);
    assert_eq!((update.delivery_complete_count, partition.dead_letters(&limits)), (2, vec![]), "it is not stored yet");
    partition.stored(update.change.unwrap(), true);
    let rejected = DeadLetters { first_offset: 0, last_offset: 0, deliveries: 1, cause: Cause::Rejected };
    assert_eq!((partition.start_offset(), partition.dead_letters(&limits)), (0, vec![rejected]));
    assert_eq!(partition.dead_letters(&limits), []);
    // The next leader sends the record again.
    let mut next = SharePartition::new(0, &update.batches);
    assert_eq!(next.dead_letters(&limits), [rejected]);
    let buried = partition.buried(&[rejected]).unwrap();
    assert_eq!((buried.start_offset, buried.delivery_complete_count, buried.batches[0].delivery_state), (0, 3, 4));
    assert_eq!((partition.start_offset(), partition.buried(&[rejected])), (3, None));
    // A record that is delivered too often follows.
    partition.time_out(LOCK_MS, &limits);
    acquire(&mut partition, "b", &log(0, 1, 4), 500, false, LOCK_MS);
    partition.time_out(2 * LOCK_MS, &limits);
    let exceeded = DeadLetters { first_offset: 3, last_offset: 3, deliveries: 2, cause: Cause::DeliveryLimit };
    assert_eq!(partition.dead_letters(&limits), [exceeded]);
    assert!(partition.has_dead_letters() && partition.next_fetch_offset() == 4);
}

/// A small random generator (xorshift) with a seed.
struct Dice(u64);

impl Dice {
    fn roll(&mut self, sides: u64) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0 % sides
    }

    fn offset(&mut self, sides: i64) -> i64 {
        self.roll(sides.unsigned_abs()).cast_signed()
    }
}

/// The model: one entry for each offset that a member has had.
#[derive(Default)]
struct Model {
    deliveries: BTreeMap<i64, i16>,
    /// Holder of an acquired offset, and the end of its lock.
    held: BTreeMap<i64, (usize, i64)>,
    finished: std::collections::BTreeSet<i64>,
}

/// The stored state: the last one of each offset.
fn store(stored: &mut BTreeMap<i64, StateBatch>, update: &StateUpdate) {
    for batch in &update.batches {
        stored.extend((batch.first_offset..=batch.last_offset).map(|offset| (offset, *batch)));
    }
}

fn run(seed: u64) {
    let (mut dice, mut now_ms) = (Dice(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1), 0);
    let (mut partition, mut model, mut stored) = (SharePartition::new(0, &[]), Model::default(), BTreeMap::new());
    let members = ["a", "b", "c"];
    let end = 400;
    let log = log(0, 100, 4);
    for step in 0..600 {
        let member = usize::try_from(dice.roll(3)).unwrap();
        let is_settling = step >= 400;
        match dice.roll(if is_settling { 6 } else { 10 }) {
            0..=2 => {
                let from = partition.next_fetch_offset();
                let first = usize::try_from(from / 4).unwrap();
                let batches = &log[first.min(100)..(first + 1 + dice.roll(6) as usize).min(100)];
                let (max, is_exact) = (1 + dice.offset(12), dice.roll(2) == 0);
                let acquired = acquire(&mut partition, members[member], batches, max, is_exact, now_ms);
                let mut count = 0;
                for (first, last, deliveries) in acquired {
                    for offset in first..=last {
                        count += 1;
                        assert!(!model.finished.contains(&offset), "{seed}: {offset} is finished");
                        assert!(
                            model.held.insert(offset, (member, now_ms + LOCK_MS)).is_none(),
                            "{seed}: {offset} is held"
                        );
                        let known = model.deliveries.entry(offset).or_default();
                        *known += 1;
                        assert_eq!(*known, deliveries, "{seed}: {offset}");
                        assert!(deliveries <= limits().max_deliveries, "{seed}: {offset}");
                    }
                }
                assert!(!is_exact || count <= max, "{seed}: {count} instead of {max}");
            }
            3..=5 => {
                let mine = |(_, (holder, _)): &(&i64, &(usize, i64))| *holder == member;
                let Some(first) = model.held.iter().find(mine).map(|(offset, _)| *offset) else { continue };
                let last = first + dice.offset(6);
                let kinds =
                    [AcknowledgeType::Accept, AcknowledgeType::Reject, AcknowledgeType::Release, AcknowledgeType::Gap];
                let kind = if is_settling { AcknowledgeType::Accept } else { kinds[dice.roll(4) as usize] };
                let is_mine = (first..=last).all(|offset| model.held.get(&offset).is_some_and(|(m, _)| *m == member));
                let outcome = partition.acknowledge(members[member], &[batch(first, last, kind)], &limits(), now_ms);
                assert_eq!(outcome.is_ok(), is_mine, "{seed}: {first} to {last} of {member}");
                let Ok(Some(update)) = outcome else { continue };
                let succeeded = is_settling || dice.roll(8) > 0;
                partition.stored(update.change.unwrap(), succeeded);
                if succeeded {
                    store(&mut stored, &update);
                    for offset in first..=last {
                        model.held.remove(&offset);
                        let is_last = model.deliveries[&offset] >= limits().max_deliveries;
                        if kind != AcknowledgeType::Release || is_last {
                            model.finished.insert(offset);
                        }
                    }
                }
            }
            6 => {
                now_ms += dice.offset(2_000);
                if let Some(update) = partition.time_out(now_ms, &limits()) {
                    store(&mut stored, &update);
                }
                let late: Vec<i64> = model.held.iter().filter(|(_, (_, at))| *at <= now_ms).map(|(o, _)| *o).collect();
                for offset in late {
                    model.held.remove(&offset);
                    if model.deliveries[&offset] >= limits().max_deliveries {
                        model.finished.insert(offset);
                    }
                }
            }
            7 => {
                let Some(update) = partition.release(members[member], &limits()) else { continue };
                partition.stored(update.change.unwrap(), true);
                store(&mut stored, &update);
                let mine: Vec<i64> = model.held.iter().filter(|(_, (m, _))| *m == member).map(|(o, _)| *o).collect();
                for offset in mine {
                    model.held.remove(&offset);
                    if model.deliveries[&offset] >= limits().max_deliveries {
                        model.finished.insert(offset);
                    }
                }
            }
            // Another leader loads the stored state.
            _ => {
                let start = partition.start_offset();
                let batches: Vec<StateBatch> = stored
                    .range(start..)
                    .map(|(offset, b)| StateBatch { first_offset: *offset, last_offset: *offset, ..*b })
                    .collect();
                partition = SharePartition::new(start, &batches);
                model.held.clear();
                for (offset, deliveries) in &mut model.deliveries {
                    *deliveries = stored.get(offset).map_or(0, |batch| batch.delivery_count);
                }
            }
        }
        let first_open = (0..end).find(|offset| !model.finished.contains(offset)).unwrap_or(end);
        assert_eq!(partition.start_offset(), first_open, "{seed}: step {step}");
        let timeout = model.held.values().map(|(_, at)| *at).min().unwrap_or(i64::MAX);
        assert_eq!(partition.next_timeout_ms(), timeout, "{seed}: step {step}");
    }
}

#[test]
fn each_record_has_one_holder_and_none_is_lost() {
    (0..300).for_each(run);
}
