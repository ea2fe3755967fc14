//! Logs of an earlier release, which ended transactions of Produce 12 and EndTxn 4 without markers: the next
//! coordinator asks for them.

use std::collections::BTreeSet;

use ottla_coordinator::CoordinatorRecord;
use ottla_coordinator::transaction::overdue::{Decision, Outcome};
use ottla_coordinator::transaction::{Producer, TransactionState};
use ottla_protocol::ErrorCode;
use ottla_protocol::message::Message as _;
use ottla_protocol::messages::transaction_log_key::TransactionLogKey;
use ottla_protocol::messages::transaction_log_value::{PartitionsSchema, TransactionLogValue};
use ottla_protocol::writer::Writer;

use crate::transactions::{Coordinator, ID, done, place, refused};

/// A record as that release wrote it: the epoch does not rise, although the version is 2.
fn record(state: TransactionState, epoch: i16, partitions: &[i32], at_ms: i64) -> CoordinatorRecord {
    let mut key = Writer::new();
    key.i16(0);
    TransactionLogKey { transactional_id: ID, ..Default::default() }.encode(&mut key, 0).expect("short");
    let topic = PartitionsSchema { topic: "orders", partition_ids: partitions.to_vec(), ..Default::default() };
    let value = TransactionLogValue {
        producer_id: 7,
        producer_epoch: epoch,
        transaction_timeout_ms: 60_000,
        transaction_status: state as i8,
        transaction_partitions: Some(if partitions.is_empty() { vec![] } else { vec![topic] }),
        transaction_last_update_timestamp_ms: at_ms,
        transaction_start_timestamp_ms: 1_700_000_000_000,
        client_transaction_version: 2,
        ..Default::default()
    };
    let mut bytes = Writer::new();
    bytes.i16(1);
    value.encode(&mut bytes, 1).expect("short");
    CoordinatorRecord { key: key.into_bytes(), value: Some(bytes.into_bytes()) }
}

/// A transaction with a partition, ended without its marker.
fn faulty(epoch: i16, partition: i32, commit: bool, at_ms: i64) -> Vec<CoordinatorRecord> {
    let (ending, ended) = match commit {
        true => (TransactionState::PrepareCommit, TransactionState::CompleteCommit),
        false => (TransactionState::PrepareAbort, TransactionState::CompleteAbort),
    };
    vec![
        record(TransactionState::Ongoing, epoch, &[partition], at_ms - 10),
        record(ending, epoch, &[partition], at_ms),
        record(ended, epoch, &[], at_ms + 1),
    ]
}

/// A coordinator that reads such a log. It writes no markers yet.
fn reads(log: Vec<CoordinatorRecord>) -> Coordinator {
    let mut before = Coordinator::new();
    before.log = log;
    before.writes_markers = false;
    before.taken_over_as_it_is()
}

fn decision(epoch: i16, commit: bool, decided_ms: i64) -> Decision {
    Decision { producer: Producer { id: 7, epoch }, commit, decided_ms }
}

#[test]
fn a_missing_marker_is_asked_for_before_the_id_is_served_again() {
    let mut c = reads([faulty(5, 0, true, 100), faulty(5, 1, true, 200)].concat());
    assert_eq!(c.markers.len(), 2, "each partition has its past: {:?}", c.markers);
    let first = c.markers[0].clone();
    assert!(first.is_overdue && first.commit && first.transaction_version == 0);
    assert_eq!((first.partitions, first.decisions), (BTreeSet::from([place(0)]), vec![decision(5, true, 100)]));
    let producer = Producer { id: 7, epoch: 5 };
    assert_eq!(c.init_as(None), refused(ErrorCode::ConcurrentTransactions));
    assert_eq!(c.add(producer, 0, 2), refused(ErrorCode::ConcurrentTransactions));
    assert_eq!(c.end(producer, true, 0), refused(ErrorCode::ConcurrentTransactions));
    for partition in [0, 1] {
        let effects = c.shard.markers_written(ID, producer, &BTreeSet::from([place(partition)]), c.now);
        c.carry_out(effects);
    }
    assert_eq!(done(c.end(producer, true, 0)), producer, "a repeat of the commit");
    assert_eq!(c.taken_over_as_it_is().markers, [], "the log says that nothing is missing any more");
}

#[test]
fn a_crash_between_decision_and_marker_leaves_an_ordinary_transaction() {
    let mut log = faulty(5, 0, true, 100);
    log.pop();
    let c = reads(log);
    let marker = &c.markers[0];
    assert_eq!((marker.transaction_version, marker.is_overdue, marker.producer.epoch), (0, false, 5));
}

#[test]
fn the_marker_of_a_later_transaction_serves_the_earlier_one_too() {
    let mut c = reads([faulty(5, 0, true, 100), vec![record(TransactionState::Ongoing, 6, &[0], 300)]].concat());
    assert_eq!(c.markers, [], "the open transaction ends first");
    let producer = Producer { id: 7, epoch: 6 };
    done(c.end(producer, true, 2));
    let marker = &c.markers[0];
    assert!(!marker.is_overdue, "both are committed");
    assert_eq!(marker.decisions[0], decision(5, true, 100));
    assert_eq!((marker.decisions[1].producer, marker.decisions[1].commit), (producer, true));
}

/// One marker cannot both commit the earlier records and abort the later ones.
#[test]
fn an_abort_does_not_take_the_earlier_commit_with_it() {
    let mut c = reads([faulty(5, 0, true, 100), vec![record(TransactionState::Ongoing, 6, &[0, 1], 300)]].concat());
    done(c.end(Producer { id: 7, epoch: 6 }, false, 2));
    let told = c.markers.iter().map(|m| (m.partitions.clone(), m.is_overdue, m.decisions.len()));
    let (zero, one) = (BTreeSet::from([place(0)]), BTreeSet::from([place(1)]));
    assert_eq!(told.collect::<Vec<_>>(), [(one, false, 1), (zero, true, 2)]);
}

#[test]
fn a_partition_gets_its_missing_marker_before_it_joins_an_open_transaction() {
    let mut c = reads([faulty(5, 0, true, 100), vec![record(TransactionState::Ongoing, 5, &[1], 300)]].concat());
    let (producer, zero) = (Producer { id: 7, epoch: 5 }, BTreeSet::from([place(0)]));
    done(c.add(producer, 2, 2));
    for _ in 0..2 {
        assert_eq!(c.add(producer, 0, 2), refused(ErrorCode::ConcurrentTransactions));
    }
    let effects = c.shard.markers_written(ID, producer, &zero, c.now);
    c.carry_out(effects);
    done(c.add(producer, 0, 2));
    done(c.end(producer, false, 2));
    let markers: Vec<_> = c.markers.iter().map(|m| (m.partitions.clone(), m.commit, m.is_overdue)).collect();
    assert_eq!(markers, [(zero, true, true), ([0, 1, 2].map(place).into(), false, false)]);
}

#[test]
fn an_id_with_records_of_unknown_outcome_is_served() {
    let mut c = reads(faulty(5, 0, true, 100));
    let effects = c.shard.markers_disputed(ID, &BTreeSet::from([place(0)]), c.now);
    c.carry_out(effects);
    c.writes_markers = true;
    let producer = Producer { id: 7, epoch: 5 };
    done(c.add(producer, 1, 2));
    done(c.end(producer, true, 0));
    assert_eq!(c.markers.len(), 2, "nobody looks at the partition again");
    assert_eq!(c.taken_over_as_it_is().markers.len(), 1, "but the next coordinator does");
}

#[test]
fn records_have_the_outcome_of_the_decision_that_followed_them() {
    let outcome = |decisions: &[Decision], batches: &[(i16, i64)]| {
        let with = |outcome: Outcome, (epoch, at): &(i16, i64)| outcome.with_batch(decisions, *epoch, *at);
        batches.iter().fold(Outcome::default(), with)
    };
    let committed = [decision(5, true, 100), decision(6, true, 300)];
    assert_eq!(outcome(&committed, &[]), Outcome::NoRecords);
    assert_eq!(outcome(&committed, &[(5, 90), (5, 100), (6, 250)]), Outcome::Commit);
    assert_eq!(outcome(&committed, &[(5, 90), (5, 101)]), Outcome::Unknown, "nobody has recorded how these ended");
    assert_eq!(outcome(&committed, &[(4, 90)]), Outcome::Unknown);
    let mixed = [decision(5, true, 100), decision(5, false, 200)];
    assert_eq!(outcome(&mixed, &[(5, 90), (5, 150)]), Outcome::Unknown);
    assert_eq!(outcome(&mixed, &[(5, 150), (5, 999)]), Outcome::Abort, "after an abort nothing was committed");
}
