//! A consumer that tracks its records: no commit passes an unfinished one.

use std::pin::pin;
use std::time::Duration;

use futures_util::{FutureExt, StreamExt, TryStreamExt};
use ottla_client::{CommitHandle, Completion, Consumer, Error, OffsetAndMetadata, TopicPartition};
use ottla_env::polling::eventually;
use ottla_env::{task, time};
use ottla_protocol::ErrorCode;
use ottla_protocol::api::ApiKey;

use crate::consumer::{config, run, simulate};
use crate::support::mock::{Mock, State, TOPIC};

type Properties<'a> = &'a [(&'a str, &'a str)];

const COMMON: Properties<'static> =
    &[("group.id", "g"), ("auto.offset.reset", "earliest"), ("auto.commit.interval.ms", "3600000")];
const EAGER: Properties<'static> = &[("partition.assignment.strategy", "range"), ("heartbeat.interval.ms", "10")];
const CONSUMER_PROTOCOL: Properties<'static> = &[("group.protocol", "consumer")];

fn partition() -> TopicPartition {
    TopicPartition::new(TOPIC, 0)
}

async fn connect(mock: &Mock, records: usize, properties: Properties<'_>) -> (Consumer, CommitHandle) {
    mock.with(|s| s.append((0..records).map(|n| n.to_string()), 1));
    let mut consumer = Consumer::connect(config(mock, &[COMMON, properties].concat())).await.expect("it connects");
    let handle = consumer.commit_handle().expect("there is a group.id");
    (consumer, handle)
}

async fn assigned(mock: &Mock, records: usize, properties: Properties<'_>) -> (Consumer, CommitHandle) {
    let (mut consumer, handle) = connect(mock, records, properties).await;
    consumer.assign([partition()]);
    (consumer, handle)
}

async fn member(mock: &Mock, records: usize, properties: Properties<'_>) -> (Consumer, CommitHandle) {
    let (mut consumer, handle) = connect(mock, records, properties).await;
    consumer.subscribe([TOPIC]).expect("there is a group.id");
    (consumer, handle)
}

async fn receive(consumer: &mut Consumer, offset: i64) -> Completion {
    let (record, completion) = consumer.recv_tracked().await.expect("a record");
    assert_eq!(record.offset, offset);
    completion
}

/// Finishes the records 0 and 2, and returns the completion of record 1.
async fn finish_all_but_the_second(consumer: &mut Consumer) -> Completion {
    receive(consumer, 0).await.finish();
    let second = receive(consumer, 1).await;
    receive(consumer, 2).await.finish();
    second
}

/// Polls for a moment, and finishes a record if there is one.
async fn drive(consumer: &mut Consumer) {
    if let Ok(received) = time::timeout(Duration::from_millis(20), consumer.recv_tracked()).await {
        received.expect("no error").1.finish();
    }
}

/// Makes either protocol revoke the partition.
async fn revoke(mock: &Mock, consumer: &mut Consumer, properties: Properties<'_>) {
    mock.with(|s| match properties.starts_with(EAGER) {
        true => s.heartbeat = Some(ErrorCode::RebalanceInProgress),
        false => s.assigned = (2, Vec::new()),
    });
    while !consumer.assignment().is_empty() {
        drive(consumer).await;
    }
    mock.with(|s| s.heartbeat = None);
}

/// Whether the coordinator may give the revoked partition to another member.
fn is_released(state: &State) -> bool {
    state.count(ApiKey::JoinGroup) > 1 || state.heartbeats.iter().any(|h| h.epoch == 2 && h.owned == Some(Vec::new()))
}

fn commits(mock: &Mock) -> Vec<i64> {
    mock.with(|s| s.commits.iter().map(|(_, _, offset)| *offset).collect())
}

#[test]
fn every_kind_of_commit_stops_at_the_first_unfinished_record() {
    simulate(1, |mock| async move {
        let (mut consumer, handle) = assigned(&mock, 3, &[("auto.commit.interval.ms", "100")]).await;
        let second = finish_all_but_the_second(&mut consumer).await;
        mock.until("an automatic commit without a poll", |s| s.commits.iter().any(|commit| commit.2 > 0)).await;
        handle.commit().await.expect("it commits");
        consumer.commit().await.expect("it commits");
        let stuck = &handle.unfinished()[&partition()];
        assert_eq!((stuck.offset, stuck.is_dropped), (1, false));
        consumer.close().await.expect("it gives up waiting");
        second.finish();
        assert_eq!(commits(&mock).into_iter().max(), Some(1));
        assert!(matches!(handle.commit().await, Err(Error::Closed)));
    });
}

#[test]
fn close_waits_for_records_in_progress() {
    for is_member in [false, true] {
        simulate(1, |mock| async move {
            let (mut consumer, _) =
                if is_member { member(&mock, 3, EAGER).await } else { assigned(&mock, 3, &[]).await };
            let second = finish_all_but_the_second(&mut consumer).await;
            let mut close = Box::pin(consumer.close());
            assert!(time::timeout(Duration::from_millis(200), &mut close).await.is_err());
            second.finish();
            close.await.expect("it commits");
            assert_eq!(commits(&mock), [3]);
        });
    }
}

#[test]
fn tasks_of_a_full_stream_can_wait_for_commits() {
    run(1, |mock| async move {
        let (mut consumer, handle) = member(&mock, 40, &[("enable.auto.commit", "false")]).await;
        let handle = &handle;
        let work = consumer.tracked_stream().take(40).try_for_each_concurrent(2, |(_, completion)| async move {
            completion.finish();
            handle.commit().await
        });
        work.await.expect("no error");
        assert!(commits(&mock).is_sorted());
        assert_eq!(commits(&mock).last(), Some(&40));
    });
}

/// As in `buffer_unordered`, whose futures are not polled while the body of the loop runs.
#[test]
fn a_commit_that_is_not_polled_does_not_block_another() {
    simulate(1, |mock| async move {
        let (mut consumer, handle) = assigned(&mock, 3, &[]).await;
        let second = finish_all_but_the_second(&mut consumer).await;
        let mut abandoned = pin!(handle.commit());
        assert!(abandoned.as_mut().now_or_never().is_none());
        second.finish();
        handle.commit().await.expect("it commits");
        abandoned.await.expect("it commits");
        assert_eq!(commits(&mock).last(), Some(&3));
    });
}

#[test]
fn a_commit_is_retried_during_a_rebalance() {
    simulate(1, |mock| async move {
        let (mut consumer, handle) = member(&mock, 1, EAGER).await;
        receive(&mut consumer, 0).await.finish();
        mock.with(|s| s.commit_errors = vec![ErrorCode::RebalanceInProgress, ErrorCode::IllegalGeneration]);
        handle.commit().await.expect("the third attempt succeeds");
        mock.with(|s| s.commit_errors = vec![ErrorCode::GroupAuthorizationFailed]);
        assert_eq!(handle.commit().await.expect_err("it is denied").code(), Some(ErrorCode::GroupAuthorizationFailed));
        assert_eq!(commits(&mock), [1]);
    });
}

#[test]
fn dropping_the_consumer_fails_a_commit_in_flight_and_later_ones() {
    simulate(1, |mock| async move {
        let (mut consumer, handle) = assigned(&mock, 1, &[]).await;
        receive(&mut consumer, 0).await.finish();
        mock.with(|s| s.silent.insert((1, ApiKey::OffsetCommit)));
        let clone = handle.clone();
        let in_flight = task::spawn("commit", async move { clone.commit().await });
        mock.until("the request", |s| s.count(ApiKey::OffsetCommit) == 1).await;
        drop(consumer);
        assert!(matches!(in_flight.await, Ok(Err(Error::Closed))));
        assert!(matches!(handle.commit().await, Err(Error::Closed)));
    });
}

#[test]
fn a_rebalance_waits_for_records_in_progress_and_commits_them() {
    for properties in [EAGER, CONSUMER_PROTOCOL] {
        simulate(1, |mock| async move {
            let (mut consumer, _) = member(&mock, 3, properties).await;
            let second = finish_all_but_the_second(&mut consumer).await;
            revoke(&mock, &mut consumer, properties).await;
            for _ in 0..10 {
                drive(&mut consumer).await;
            }
            assert!(!mock.with(|s| is_released(s)));
            second.finish();
            while !mock.with(|s| is_released(s)) {
                drive(&mut consumer).await;
            }
            assert_eq!(commits(&mock), [3]);
        });
    }
}

#[test]
fn a_completion_from_before_an_eager_rebalance_does_not_count_after_it() {
    simulate(1, |mock| async move {
        let properties = [EAGER, &[("max.poll.interval.ms", "3000")]].concat();
        let (mut consumer, handle) = member(&mock, 3, &properties).await;
        let old = finish_all_but_the_second(&mut consumer).await;
        revoke(&mock, &mut consumer, &properties).await;
        // These brokers do not return committed offsets, so the partition starts again.
        let new = finish_all_but_the_second(&mut consumer).await;
        old.finish();
        handle.commit().await.expect("it commits");
        new.finish();
        handle.commit().await.expect("it commits");
        assert_eq!(commits(&mock), [1, 1, 3]);
    });
}

#[test]
fn without_automatic_commits_only_a_listener_makes_a_rebalance_commit() {
    for has_listener in [false, true] {
        simulate(1, |mock| async move {
            let properties = [CONSUMER_PROTOCOL, &[("enable.auto.commit", "false")]].concat();
            let (mut consumer, _) = member(&mock, 3, &properties).await;
            if has_listener {
                consumer.on_revoke(|mut offsets| async move {
                    offsets.insert(partition(), OffsetAndMetadata::new(3));
                    offsets
                });
            }
            let _second = finish_all_but_the_second(&mut consumer).await;
            revoke(&mock, &mut consumer, &properties).await;
            while !mock.with(|s| is_released(s)) {
                drive(&mut consumer).await;
            }
            assert_eq!(commits(&mock), Vec::from_iter(has_listener.then_some(1_i64)));
        });
    }
}

#[test]
fn a_removed_member_does_not_commit_its_old_records() {
    for properties in [EAGER, CONSUMER_PROTOCOL] {
        simulate(1, |mock| async move {
            let (mut consumer, handle) = member(&mock, 1, properties).await;
            let old = receive(&mut consumer, 0).await;
            mock.with(|s| s.heartbeat = Some(ErrorCode::UnknownMemberId));
            eventually("the member knows", async || handle.commit().await.is_err()).await;
            mock.with(|s| s.heartbeat = None);
            let _new = receive(&mut consumer, 0).await;
            old.finish();
            handle.commit().await.expect("it is a member again");
            assert_eq!(commits(&mock).into_iter().max(), Some(0));
        });
    }
}

#[test]
fn the_record_of_a_task_that_panics_is_reported_and_can_be_read_again() {
    run(1, |mock| async move {
        let (mut consumer, handle) = assigned(&mock, 3, &[]).await;
        let second = finish_all_but_the_second(&mut consumer).await;
        let failing = task::spawn("failing", async move {
            assert!(format!("{second:?}").is_empty(), "processing fails");
            second.finish();
        });
        assert!(failing.await.is_err());
        let error = consumer.recv_tracked().await.expect_err("it reports the record");
        assert!(error.to_string().starts_with("t-0: the record at offset 1 was dropped"), "{error}");
        assert!(handle.unfinished()[&partition()].is_dropped);
        handle.commit().await.expect("it commits");

        assert!(consumer.seek(&partition(), 2).is_err() && consumer.seek_to_end(&partition()).is_err());
        consumer.seek(&partition(), 1).expect("it skips nothing");
        receive(&mut consumer, 1).await.finish();
        handle.commit().await.expect("it commits");
        assert_eq!(commits(&mock), [1, 2]);
    });
}

#[test]
fn a_completion_from_before_a_seek_does_not_count_after_it() {
    simulate(1, |mock| async move {
        let (mut consumer, handle) = assigned(&mock, 3, &[]).await;
        let (record, old) = consumer.recv_tracked().await.expect("a record");
        consumer.put_back(record).expect("it is assigned");
        let _new = receive(&mut consumer, 0).await;
        old.finish();
        handle.commit().await.expect("it commits");
        assert_eq!(commits(&mock), [0]);
    });
}

#[test]
fn a_truncation_does_not_skip_an_unfinished_record_before_it() {
    simulate(1, |mock| async move {
        let (mut consumer, handle) = assigned(&mock, 3, &[]).await;
        let _old = finish_all_but_the_second(&mut consumer).await;
        mock.with(|s| {
            s.log.truncate(2);
            s.append(["new".to_owned()], 2);
        });
        let _new = receive(&mut consumer, 1).await;
        handle.commit().await.expect("it commits");
        assert_eq!(commits(&mock), [1]);
    });
}

#[test]
fn an_offset_reset_does_not_skip_an_unfinished_record() {
    simulate(1, |mock| async move {
        let (mut consumer, handle) = assigned(&mock, 3, &[("auto.offset.reset", "latest")]).await;
        consumer.seek(&partition(), 0).expect("it is assigned");
        let _old = finish_all_but_the_second(&mut consumer).await;
        mock.with(|s| s.fetch_errors.insert(1, ErrorCode::OffsetOutOfRange));
        let _new = receive(&mut consumer, 1).await;
        handle.commit().await.expect("it commits");
        assert_eq!(commits(&mock), [1]);
    });
}

#[test]
fn a_commit_fails_if_its_partition_is_given_up_before_a_retry() {
    simulate(1, |mock| async move {
        let (mut consumer, handle) = assigned(&mock, 1, &[]).await;
        receive(&mut consumer, 0).await.finish();
        mock.with(|s| s.commit_errors = vec![ErrorCode::RebalanceInProgress]);
        let give_up = async {
            mock.until("the commit is refused", |s| s.commit_errors.is_empty()).await;
            consumer.assign([]);
        };
        let (outcome, ()) = tokio::join!(handle.commit(), give_up);
        assert_eq!(outcome.expect_err("nothing was stored").code(), Some(ErrorCode::RebalanceInProgress));
        assert!(commits(&mock).is_empty());
    });
}

#[test]
fn a_commit_from_before_a_seek_does_not_count_for_a_later_call() {
    simulate(1, |mock| async move {
        let (mut consumer, handle) = assigned(&mock, 2, &[]).await;
        for offset in 0..2 {
            receive(&mut consumer, offset).await.finish();
        }
        handle.commit().await.expect("it commits");
        consumer.seek(&partition(), 0).expect("it is assigned");
        receive(&mut consumer, 0).await.finish();
        mock.with(|s| s.commit_errors = vec![ErrorCode::RebalanceInProgress]);
        let give_up = async {
            mock.until("the commit is refused", |s| s.commit_errors.is_empty()).await;
            consumer.assign([]);
        };
        let (outcome, ()) = tokio::join!(handle.commit(), give_up);
        assert_eq!(outcome.expect_err("offset 1 was not stored").code(), Some(ErrorCode::RebalanceInProgress));
        assert_eq!(commits(&mock), [2]);
    });
}

#[test]
fn calls_that_would_bypass_the_tracking_are_refused() {
    simulate(1, |mock| async move {
        let (mut consumer, _) = assigned(&mock, 1, &[]).await;
        assert!(matches!(consumer.recv().await, Err(Error::IllegalState(_))));
        assert!(matches!(consumer.poll(Duration::ZERO).await, Err(Error::IllegalState(_))));
        let offsets = [(partition(), OffsetAndMetadata::new(1))].into();
        assert!(matches!(consumer.commit_offsets(offsets).await, Err(Error::IllegalState(_))));
        let mut without_group = Consumer::connect(config(&mock, &[])).await.expect("it connects");
        assert!(matches!(without_group.commit_handle(), Err(Error::IllegalState(_))));
    });
}
