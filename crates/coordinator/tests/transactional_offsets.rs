//! TxnOffsetCommit (KIP-98): offsets count once the marker of their transaction is committed.

use crate::harness;

use harness::{Driver, GROUP, joining, prompt_config};
use ottla_coordinator::group::api::{GroupRequest, TxnOffsetCommitRequest};
use ottla_coordinator::transaction::Producer;
use ottla_protocol::ErrorCode;

const PRODUCER: Producer = Producer { id: 7, epoch: 0 };

fn commit_in_transaction(driver: &mut Driver, member: &str, generation: i32, offset: i64) -> ErrorCode {
    commit_by(driver, PRODUCER, member, generation, offset)
}

fn commit_by(driver: &mut Driver, producer: Producer, member: &str, generation: i32, offset: i64) -> ErrorCode {
    let offsets = driver.commit_request(member, generation, "t", offset);
    let request = TxnOffsetCommitRequest { producer, offsets };
    let token = driver.send(GroupRequest::TxnOffsetCommit(request));
    driver.commit_code(token)
}

fn end(driver: &mut Driver, commit: bool) {
    end_of(driver, PRODUCER, commit);
}

fn end_of(driver: &mut Driver, producer: Producer, commit: bool) {
    let effects = driver.shard.marker_written(producer.id, commit, driver.now());
    driver.apply(effects);
}

fn is_unstable(driver: &Driver) -> bool {
    let fetched = driver.shard.fetch_offsets(GROUP, &Some(vec![("t".to_owned(), vec![0])]), true);
    fetched[0].partitions[0].error == ErrorCode::UnstableOffsetCommit
}

#[test]
fn an_offset_counts_after_the_commit_marker_only() {
    let mut driver = Driver::new(prompt_config());
    assert_eq!(driver.commit_offset("", -1, "t", 1), ErrorCode::None);
    for (offset, commit, after) in [(5, false, 1), (6, true, 6)] {
        assert_eq!(commit_in_transaction(&mut driver, "", -1, offset), ErrorCode::None);
        assert_eq!((driver.offset("t"), is_unstable(&driver)), (1, true));
        end(&mut driver, commit);
        assert_eq!((driver.offset("t"), is_unstable(&driver)), (after, false));
    }
}

#[test]
fn a_later_commit_outside_the_transaction_wins_unless_it_fails() {
    let mut driver = Driver::new(prompt_config());
    commit_in_transaction(&mut driver, "", -1, 5);
    driver.refuse = Some(ErrorCode::NotEnoughReplicas);
    assert_ne!(driver.commit_offset("", -1, "t", 8), ErrorCode::None);
    driver.refuse = None;
    end(&mut driver, true);
    assert_eq!(driver.offset("t"), 5);
    commit_in_transaction(&mut driver, "", -1, 6);
    assert_eq!(driver.commit_offset("", -1, "t", 9), ErrorCode::None);
    end(&mut driver, true);
    assert_eq!(driver.offset("t"), 9);
}

#[test]
fn an_offset_that_is_not_appended_leaves_the_earlier_one_of_the_transaction() {
    let mut driver = Driver::new(prompt_config());
    commit_in_transaction(&mut driver, "", -1, 5);
    driver.refuse = Some(ErrorCode::NotEnoughReplicas);
    assert_eq!(commit_in_transaction(&mut driver, "", -1, 6), ErrorCode::CoordinatorNotAvailable);
    end(&mut driver, true);
    assert_eq!(driver.offset("t"), 5);
    assert_eq!(commit_in_transaction(&mut driver, "", -1, 7), ErrorCode::CoordinatorNotAvailable);
    assert!(!is_unstable(&driver));
}

/// Producers before KIP-447 do not name the consumer that read the records.
#[test]
fn the_member_is_checked_if_the_producer_names_it() {
    let mut driver = Driver::new(prompt_config());
    let (ids, generation) = driver.stable_group(1);
    assert_eq!(commit_in_transaction(&mut driver, "", -1, 1), ErrorCode::None);
    assert_eq!(commit_in_transaction(&mut driver, &ids[0], generation, 2), ErrorCode::None);
    assert_eq!(commit_in_transaction(&mut driver, &ids[0], generation - 1, 3), ErrorCode::IllegalGeneration);
    assert_eq!(commit_in_transaction(&mut driver, "stranger", generation, 4), ErrorCode::UnknownMemberId);
}

#[test]
fn a_deleted_group_stays_deleted_when_its_transaction_commits() {
    let mut driver = Driver::new(prompt_config());
    commit_in_transaction(&mut driver, "", -1, 5);
    assert_eq!(driver.delete_group(GROUP), ErrorCode::None);
    end(&mut driver, true);
    assert_eq!((driver.offset("t"), driver.state()), (-1, "Dead"));
}

/// The slower transaction took the offset back.
#[test]
fn the_later_of_two_transactions_wins_whichever_ends_first() {
    let other = Producer { id: 8, epoch: 0 };
    for first_ends_first in [true, false] {
        let mut driver = Driver::new(prompt_config());
        commit_by(&mut driver, PRODUCER, "", -1, 100);
        commit_by(&mut driver, other, "", -1, 120);
        let order = if first_ends_first { [PRODUCER, other] } else { [other, PRODUCER] };
        order.into_iter().for_each(|producer| end_of(&mut driver, producer, true));
        assert_eq!(driver.offset("t"), 120, "{first_ends_first}");
    }
}

#[test]
fn a_producer_need_not_name_the_member_of_a_consumer_group() {
    let mut driver = Driver::new(prompt_config());
    assert_eq!(driver.consumer_heartbeat(joining("m", &["t"])).error, ErrorCode::None);
    assert_eq!(commit_in_transaction(&mut driver, "", -1, 1), ErrorCode::None);
    assert_eq!(commit_in_transaction(&mut driver, "stranger", 1, 1), ErrorCode::UnknownMemberId);
}

#[test]
fn older_versions_get_illegal_generation_for_an_unknown_group_or_a_wrong_epoch() {
    let codes = |driver: &mut Driver| {
        [false, true].map(|is_new| {
            let mut offsets = driver.commit_request("a", 9, "t", 1);
            offsets.group_id_not_found_supported = is_new;
            let token =
                driver.send(GroupRequest::TxnOffsetCommit(TxnOffsetCommitRequest { producer: PRODUCER, offsets }));
            driver.commit_code(token)
        })
    };
    let mut driver = Driver::new(prompt_config());
    assert_eq!(codes(&mut driver), [ErrorCode::IllegalGeneration, ErrorCode::GroupIdNotFound]);
    driver.consumer_heartbeat(joining("a", &["t"]));
    assert_eq!(codes(&mut driver), [ErrorCode::IllegalGeneration, ErrorCode::StaleMemberEpoch]);
}
