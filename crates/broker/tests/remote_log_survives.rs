//! A topic in remote storage survives restarts, `kill -9` and elections, and ends with its records (KIP-405).

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::time::Duration;

use ottla_env::{fs, time};
use ottla_metadata::records::RemoveTopicRecord;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::delete_records_request::{
    DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic,
};
use ottla_protocol::messages::delete_records_response::DeleteRecordsResponse;
use ottla_protocol::record_batch::{BatchBuilder, BatchOptions};
use ottla_remote_log::RemoteLogSegmentState;
use ottla_storage::AppendOrigin;

use crate::support::node::until;
use crate::support::tiered::{numbers, with_tiered};
use crate::support::{TOPIC, TOPIC_ID, decode};

const ALL: i32 = 1 << 20;

#[test]
fn a_restart_keeps_the_whole_log() {
    for is_killed in [false, true] {
        with_tiered(&[], &[], |mut cluster| async move {
            let mut end = 0;
            for round in 1..5 {
                cluster.host(1).append(end..end + 20);
                end += 20;
                // Some segments may be lost locally before all are copied.
                until("segments are copied", || cluster.segments.copied().last().is_some_and(|last| last.1 > end - 12))
                    .await;
                cluster.host(1).delete_local_segments();
                let local = cluster.host(1).partition().log().local_log_start_offset();
                cluster.restart(1, is_killed).await;
                let log = cluster.host(1).partition().log();
                let starts = (log.log_start_offset(), log.local_log_start_offset());
                assert_eq!(starts, (0, local), "restart {round}, killed: {is_killed}");
                assert_eq!(log.epochs().first().map(|first| (first.epoch, first.start_offset)), Some((0, 0)));
                assert_eq!(cluster.host(1).read_from(0, ALL).await, numbers(0..end));
            }
            let copied = cluster.all_copied(1).await;
            assert!(copied.windows(2).all(|pair| pair[0].1 + 1 == pair[1].0), "{copied:?}");
            until("nothing is left of copies that the end of a process cut short", || {
                cluster.store.len() == copied.len()
            })
            .await;
        });
    }
}

#[test]
fn aborted_transactions_stay_hidden() {
    with_tiered(&[], &[], |mut cluster| async move {
        let host = cluster.host(1);
        let options = |producer_id, base_sequence| BatchOptions {
            producer_id,
            producer_epoch: 0,
            base_sequence,
            transactional: true,
            ..BatchOptions::default()
        };
        // One transaction spans segments, and its marker is far behind its records.
        let mut committed = Vec::new();
        for n in 0..40 {
            let producer_id = 1 + n % 2;
            host.append_with(n, options(producer_id, (n / 2) as i32), time::wall_clock_ms());
            if producer_id == 2 {
                committed.push((n, n.to_string()));
            }
        }
        assert_eq!(cluster.segments.copied(), [], "nothing is committed");
        host.end_transaction(1, false);
        host.end_transaction(2, true);
        host.append(42..60);
        committed.extend(numbers(42..60));
        cluster.all_copied(1).await;
        host.delete_local_segments();
        for max_bytes in [1, 600, ALL] {
            assert_eq!(host.read_from(0, max_bytes).await, committed, "{max_bytes} bytes a fetch");
        }
        // A follower takes the producers from remote storage.
        cluster.start(2).await;
        cluster.elect(1, 1, &[1, 2]);
        until("the follower has all records", || cluster.host(2).partition().log().log_end_offset() == 60).await;
        cluster.elect(2, 2, &[1, 2]);
        assert_eq!(cluster.host(2).read_from(0, ALL).await, committed);
        let ids = |id| {
            let mut producers = cluster.host(id).partition().log().active_producers();
            producers.sort_by_key(|producer| producer.producer_id);
            producers.iter().map(|producer| (producer.producer_id, producer.last_sequence)).collect::<Vec<_>>()
        };
        assert_eq!(ids(2), ids(1));
    });
}

#[test]
fn deleted_records_leave_remote_storage() {
    with_tiered(&[], &[], |mut cluster| async move {
        let host = cluster.remote_only(0..30).await;
        let partition = DeleteRecordsPartition { offset: 10, ..DeleteRecordsPartition::default() };
        let topic = DeleteRecordsTopic { name: TOPIC, partitions: vec![partition], ..DeleteRecordsTopic::default() };
        let client = host.connect().await;
        let request =
            DeleteRecordsRequest { topics: vec![topic], timeout_ms: 10_000, ..DeleteRecordsRequest::default() };
        client.send(2, 1, &request).await;
        let (_, answer) = client.receive().await;
        let response: DeleteRecordsResponse<'_> = decode(&answer, 2, true);
        let deleted = &response.topics[0].partitions[0];
        assert_eq!((deleted.error_code, deleted.low_watermark), (0, 10));
        until("segments without records are deleted", || {
            let copied = cluster.segments.copied();
            copied.first().is_some_and(|first| (first.0..=first.1).contains(&10)) && cluster.store.len() == copied.len()
        })
        .await;
        let below = host.fetch(&client, 9, ALL).await;
        assert_eq!(ErrorCode::from_code(below.error), Some(ErrorCode::OffsetOutOfRange));
        assert_eq!(host.read_from(10, ALL).await, numbers(10..30));
        cluster.restart(1, true).await;
        let log = cluster.host(1).partition().log();
        assert_eq!(log.log_start_offset(), 10, "deleted records do not come back");
    });
}

/// The log start offset lies within a batch. Its other records were skipped.
#[test]
fn a_batch_keeps_the_records_that_were_not_deleted() {
    with_tiered(&[], &[], |cluster| async move {
        let (host, now_ms) = (cluster.host(1), time::wall_clock_ms());
        let mut batch = BatchBuilder::new(BatchOptions::default());
        (0..10).for_each(|n: i64| batch.append(now_ms + n, None, Some(n.to_string().as_bytes()), &[]));
        host.partition().append(&mut batch.build(), false, AppendOrigin::Client, now_ms).unwrap();
        host.append(10..30);
        cluster.all_copied(1).await;
        host.delete_local_segments();
        host.partition().log().delete_records_before(5).unwrap();
        assert_eq!(host.read_from(5, ALL).await, numbers(5..30));
        assert_eq!(host.read_from(5, 1).await, numbers(5..30));
    });
}

/// Segments that were copied before were deleted from remote storage. They counted as copied, and local retention
/// deleted them, too.
#[test]
fn a_topic_returns_to_remote_storage() {
    with_tiered(&["remote.log.manager.task.retry.backoff.max.ms=20"], &[], |mut cluster| async move {
        cluster.host(1).append(0..30);
        let copied = cluster.all_copied(1).await;
        assert_eq!(cluster.host(1).partition().log().local_log_start_offset(), 0);
        cluster.store.faults.lock().deletion_pause = Duration::from_millis(20);
        cluster.configure("remote.log.delete.on.disable", "true");
        cluster.configure("remote.storage.enable", "false");
        until("the deletion begins", || {
            cluster.segments.all().iter().any(|segment| segment.state == RemoteLogSegmentState::DeleteSegmentStarted)
        })
        .await;
        cluster.configure("remote.storage.enable", "true");
        until("the segments are copied again", || {
            let again = cluster.segments.copied();
            again.len() >= copied.len() && cluster.store.len() == again.len()
        })
        .await;
        cluster.host(1).append(30..40);
        let again = cluster.all_copied(1).await;
        assert!(again[0].0 == 0 && again.windows(2).all(|pair| pair[0].1 + 1 == pair[1].0), "{again:?}");
        cluster.host(1).delete_local_segments();
        assert!(cluster.host(1).partition().log().local_log_start_offset() > 30);
        assert_eq!(cluster.host(1).read_from(0, ALL).await, numbers(0..40));
    });
}

/// The checkpoint of leader epochs is lost, and batches show only those of local segments. Without copies, nothing
/// restored the others, and their segments looked useless. Consumers got OFFSET_OUT_OF_RANGE until then, and began
/// elsewhere.
#[test]
fn lost_leader_epochs_are_restored_before_segments_expire_or_are_read() {
    with_tiered(&[], &[], |mut cluster| async move {
        cluster.host(1).append(0..20);
        cluster.all_copied(1).await;
        cluster.elect(1, 1, &[1]);
        cluster.host(1).append(20..50);
        until("segments of both epochs are copied", || {
            cluster.segments.copied().last().is_some_and(|last| last.1 > 40)
        })
        .await;
        cluster.host(1).delete_local_segments();
        assert!(cluster.host(1).partition().log().local_log_start_offset() > 25);
        cluster.configure("remote.log.copy.disable", "true");
        fs::remove_file(cluster.host(1).partition().log().path().join("leader-epoch-checkpoint")).unwrap();
        cluster.store.faults.lock().failing_indexes = true;
        cluster.restart(1, true).await;
        until("the replica leads", || cluster.host(1).partition().check_leader(-1).is_ok()).await;
        let client = cluster.host(1).connect().await;
        let early = cluster.host(1).fetch(&client, 0, ALL).await;
        assert_eq!((early.error, early.records), (0, vec![]), "remote storage does not answer yet");
        cluster.store.faults.lock().failing_indexes = false;
        let log = cluster.host(1).partition().log();
        until("the epochs are restored", || log.epochs().first().is_some_and(|first| first.epoch == 0)).await;
        assert_eq!(cluster.host(1).read_from(0, ALL).await, numbers(0..50));
    });
}

#[test]
fn old_remote_segments_expire() {
    with_tiered(&[], &[], |mut cluster| async move {
        let (host, now_ms) = (cluster.host(1), time::wall_clock_ms());
        let timestamp = |n| if n < 15 { now_ms - 7_000_000 } else { now_ms };
        (0..30).for_each(|n| host.append_with(n, BatchOptions::default(), timestamp(n)));
        let copied = cluster.all_copied(1).await;
        host.delete_local_segments();
        cluster.configure("retention.ms", "3600000");
        let log = cluster.host(1).partition().log();
        let start = copied.iter().find(|(_, end)| *end >= 15).unwrap().0;
        until("old segments are deleted", || {
            let left = cluster.segments.copied();
            left.first().is_some_and(|first| first.0 == start) && cluster.store.len() == left.len()
        })
        .await;
        assert_eq!(log.log_start_offset(), start);
        cluster.configure("retention.bytes", "1200");
        until("the log has its size", || cluster.store.len() <= 3).await;
        let start = log.log_start_offset();
        assert!(start > 15, "{start}");
        assert_eq!(cluster.host(1).read_from(start, ALL).await, numbers(start..30));
    });
}

#[test]
fn a_deleted_topic_leaves_nothing() {
    with_tiered(&[], &[], |mut cluster| async move {
        cluster.host(1).append(0..30);
        cluster.all_copied(1).await;
        cluster.load(vec![RemoveTopicRecord { topic_id: TOPIC_ID }.into()]);
        until("all segments are deleted", || cluster.store.len() == 0 && cluster.segments.all().is_empty()).await;
    });
}

#[test]
fn damaged_remote_records_are_not_served() {
    with_tiered(&[], &[], |cluster| async move {
        let host = cluster.remote_only(0..30).await;
        cluster.store.damage();
        let client = host.connect().await;
        let mut codes = Vec::new();
        for offset in 0..3 {
            codes.push(host.fetch(&client, offset, 1).await.error);
        }
        assert!(codes.contains(&ErrorCode::CorruptMessage.code()), "{codes:?}");
    });
}

/// Each leader copies what it has, also while the other replica is away.
#[test]
fn leaders_take_turns() {
    with_tiered(&[], &[], |mut cluster| async move {
        cluster.start(2).await;
        let mut end = 0;
        for epoch in 1..8 {
            let (leader, follower) = if epoch % 2 == 0 { (1, 2) } else { (2, 1) };
            cluster.elect(leader, epoch, &[1, 2]);
            cluster.host(leader).append(end..end + 17);
            end += 17;
            until("the follower has all records", || {
                let logs = [leader, follower].map(|id| cluster.host(id).partition().log());
                logs[1].log_end_offset() == end && logs[0].high_watermark() == end
            })
            .await;
            if epoch % 3 == 0 {
                cluster.restart(follower, true).await;
            } else {
                time::sleep(Duration::from_millis(30)).await;
            }
            cluster.host(leader).delete_local_segments();
            cluster.host(follower).delete_local_segments();
        }
        cluster.all_copied(2).await;
        cluster.host(2).delete_local_segments();
        let log = cluster.host(2).partition().log();
        assert!(log.log_start_offset() == 0 && log.local_log_start_offset() > end - 20);
        for max_bytes in [1, ALL] {
            assert_eq!(cluster.host(2).read_from(0, max_bytes).await, numbers(0..end));
        }
    });
}
