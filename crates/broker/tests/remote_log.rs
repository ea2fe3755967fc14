//! A topic in remote storage, as its clients see it (KIP-405): each property of remote storage has its effect.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use ottla_broker::remote_log::status::{self, RemoteLogStatus};
use ottla_env::fs;
use ottla_env::polling::{Polling, eventually};
use ottla_env::time::{self, Instant};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::describe_log_dirs_request::DescribeLogDirsRequest;
use ottla_protocol::messages::describe_log_dirs_response::DescribeLogDirsResponse;
use ottla_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use ottla_protocol::messages::list_offsets_response::ListOffsetsResponse;
use ottla_protocol::record_batch::{BatchBuilder, BatchOptions};
use ottla_storage::AppendOrigin;

use crate::support::node::until;
use crate::support::tiered::{Cluster, Host, append_to, numbers, simulate_tiered, with_tiered};
use crate::support::{Client, TOPIC, decode};

const ALL: i32 = 1 << 20;

#[test]
fn old_segments_are_read_from_remote_storage() {
    with_tiered(&[], &[], |cluster| async move {
        let host = cluster.host(1);
        host.append(0..30);
        let copied = cluster.all_copied(1).await;
        assert_eq!(copied.first().unwrap().0, 0);
        assert!(copied.windows(2).all(|pair| pair[0].1 + 1 == pair[1].0), "{copied:?}");
        host.delete_local_segments();
        let log = host.partition().log();
        assert_eq!((log.log_start_offset(), log.local_log_start_offset()), (0, copied.last().unwrap().1 + 1));
        for max_bytes in [1, 400, ALL] {
            assert_eq!(host.read_from(0, max_bytes).await, numbers(0..30), "{max_bytes} bytes a fetch");
        }
        assert_eq!(host.read_from(7, ALL).await, numbers(7..30));
        assert!(cluster.store.reads.all.load(SeqCst) > 0);
    });
    simulate_tiered(&[], &[("remote.storage.enable", "false")], |cluster| async move {
        let host = cluster.host(1);
        host.append(0..30);
        time::sleep(Duration::from_millis(100)).await;
        assert_eq!(cluster.store.len(), 0);
    });
}

#[test]
fn a_segment_with_too_much_custom_metadata_is_not_kept() {
    let flags = ["remote.log.metadata.custom.metadata.max.bytes=3"];
    simulate_tiered(&flags, &[], |cluster| async move {
        cluster.store.faults.lock().custom_metadata = Some(vec![1; 4].into());
        let host = cluster.host(1);
        host.append(0..30);
        until("the first copy is deleted", || {
            cluster.store.copies.all.load(SeqCst) == 1 && cluster.store.len() == 0 && cluster.segments.all().is_empty()
        })
        .await;
        time::sleep(Duration::from_millis(100)).await;
        assert_eq!(cluster.store.copies.all.load(SeqCst), 1, "copies of this partition end, as in Kafka");
    });
    simulate_tiered(&flags, &[], |cluster| async move {
        cluster.store.faults.lock().custom_metadata = Some(vec![1; 3].into());
        cluster.host(1).append(0..30);
        cluster.all_copied(1).await;
        assert!(cluster.segments.all().iter().all(|segment| segment.custom_metadata.as_deref() == Some(&[1; 3][..])));
    });
}

/// Number and size of the cached indexes.
fn cached(host: &Host) -> (usize, usize) {
    let dir = host.dir.path().join("remote-log-index-cache");
    let files = fs::read_dir(&dir).unwrap_or_default();
    let sizes = files.iter().filter_map(|file| fs::read(dir.join(&file.name)).ok()).map(|index| index.len());
    sizes.fold((0, 0), |(count, bytes), size| (count + 1, bytes + size))
}

#[test]
fn the_index_cache_is_bounded() {
    // An entry of an offset index has 8 bytes.
    let topic = [("index.interval.bytes", "0")];
    with_tiered(&[], &topic, |cluster| async move {
        let host = cluster.host(1);
        host.append(0..30);
        let copied = cluster.all_copied(1).await.len();
        host.delete_local_segments();
        host.read_from(0, 1).await;
        let reads = cluster.store.index_reads.load(SeqCst);
        assert_eq!((cached(host).0, reads), (copied, copied), "one offset index of each segment");
        host.read_from(0, 1).await;
        assert_eq!(cluster.store.index_reads.load(SeqCst), reads);
    });
    with_tiered(&["remote.log.index.file.cache.total.size.bytes=50"], &topic, |cluster| async move {
        let host = cluster.remote_only(0..30).await;
        host.read_from(0, 1).await;
        let (files, bytes) = cached(host);
        assert!(files > 0 && bytes <= 50, "{files} files, {bytes} bytes");
    });
    with_tiered(&["remote.log.index.file.cache.ttl.ms=50"], &topic, |cluster| async move {
        let host = cluster.remote_only(0..30).await;
        host.read_from(0, 1).await;
        until("unused indexes are removed", || cached(host).0 == 0).await;
    });
}

#[test]
fn copies_and_reads_are_limited() {
    let flags = [
        "remote.log.manager.copier.thread.pool.size=2",
        "remote.log.manager.expiration.thread.pool.size=2",
        "remote.log.reader.threads=2",
        "remote.log.reader.max.pending.tasks=1",
        "remote.fetch.max.wait.ms=200",
    ];
    simulate_tiered(&flags, &[], |mut cluster| async move {
        cluster.store.copies.wait_for.store(2, SeqCst);
        cluster.store.deletions.wait_for.store(2, SeqCst);
        cluster.store.faults.lock().copy_pause = Duration::from_millis(10);
        for index in 1..5 {
            let partition = cluster.add_partition(index);
            (0..10).for_each(|n| append_to(&partition, n, BatchOptions::default(), time::wall_clock_ms()));
        }
        let host = cluster.host(1);
        host.append(0..20);
        cluster.all_copied(1).await;
        until("all partitions are copied", || cluster.store.len() >= 15).await;
        assert_eq!(cluster.store.copies.most.load(SeqCst), 2);

        host.delete_local_segments();
        cluster.store.faults.lock().read_pause = Duration::from_millis(400);
        let before = cluster.store.reads.all.load(SeqCst);
        let read = async |offset| {
            let client = host.connect().await;
            host.fetch(&client, offset, ALL).await
        };
        let found = futures_util::future::join_all((0..5).map(read)).await;
        assert!(found.iter().all(|found| found.error == 0 && found.records.is_empty()), "all wait: {found:?}");
        time::sleep(Duration::from_millis(800)).await;
        let reads = (cluster.store.reads.most.load(SeqCst), cluster.store.reads.all.load(SeqCst) - before);
        assert_eq!(reads, (2, 3), "two at the same time, and one in the queue");

        cluster.store.faults.lock().deletion_pause = Duration::from_millis(10);
        cluster.configure("retention.ms", "1");
        until("segments of all partitions expire", || cluster.store.deletions.all.load(SeqCst) >= 15).await;
        assert_eq!(cluster.store.deletions.most.load(SeqCst), 2);
    });
}

#[test]
fn a_failed_copy_is_deleted_and_repeated() {
    with_tiered(&["remote.log.manager.task.retry.jitter=0.5"], &[], |cluster| async move {
        *cluster.store.faults.lock() =
            crate::support::remote_store::Faults { failing_copies: 3, failing_deletions: 1, ..Default::default() };
        let host = cluster.host(1);
        host.append(0..30);
        let copied = cluster.all_copied(1).await;
        assert!(copied.windows(2).all(|pair| pair[0].1 + 1 == pair[1].0), "{copied:?}");
        until("nothing is left of the failed copies", || {
            cluster.store.len() == copied.len() && cluster.segments.all().len() == copied.len()
        })
        .await;
        let counters = &host.broker.remote_log.get().unwrap().counters;
        assert_eq!((counters.copy_errors.get(), counters.delete_errors.get()), (3, 1));
    });
}

/// What DescribeLogDirs says of the partition in remote storage, if the request asks for it.
async fn status(client: &Client, asks: bool) -> Option<RemoteLogStatus> {
    let mut request = DescribeLogDirsRequest { topics: None, ..DescribeLogDirsRequest::default() };
    if asks {
        assert!(request.unknown_tagged_fields.push(status::TAG, &[]));
    }
    client.send(5, 1, &request).await;
    let (_, answer) = client.receive().await;
    let response: DescribeLogDirsResponse<'_> = decode(&answer, 5, true);
    let topic = response.results[0].topics.iter().find(|topic| topic.name == TOPIC).unwrap();
    topic.partitions[0].unknown_tagged_fields.get(status::TAG).and_then(RemoteLogStatus::decode)
}

#[test]
fn the_leader_says_how_large_its_log_is_and_why_copies_fail() {
    with_tiered(&[], &[], |cluster| async move {
        let host = cluster.host(1);
        let client = host.connect().await;
        cluster.store.faults.lock().failing_copies = usize::MAX;
        host.append(0..30);
        let failure =
            Polling::DEFAULT.find("the failure is reported", async || status(&client, true).await?.failure).await;
        assert_eq!((&*failure.storage, failure.since_ms > 0), ("remote storage", true));
        assert!(failure.cause.ends_with("as the test wants"), "{failure:?}");
        assert_eq!(status(&client, false).await, None, "other clients get the response of Apache Kafka");
        cluster.store.faults.lock().failing_copies = 0;
        cluster.all_copied(1).await;
        let size_bytes = host.partition().log().size_bytes();
        host.delete_local_segments();
        assert!(host.partition().log().size_bytes() < size_bytes);
        eventually("the size includes remote segments", async || {
            status(&client, true).await == Some(RemoteLogStatus { size_bytes, failure: None })
        })
        .await;
    });
}

/// Waits until DescribeLogDirs lists exactly these problems.
async fn has_problems(host: &Host, expected: &str) {
    const TAG: u32 = 10_001;
    let client = host.connect().await;
    let mut request = DescribeLogDirsRequest::default();
    assert!(request.unknown_tagged_fields.push(TAG, &[]));
    eventually(&format!("the problems {expected:?}"), async || {
        client.send(5, 1, &request).await;
        let (_, answer) = client.receive().await;
        let response: DescribeLogDirsResponse<'_> = decode(&answer, 5, true);
        let found = String::from_utf8_lossy(response.unknown_tagged_fields.get(TAG).unwrap());
        found == expected
    })
    .await;
}

#[test]
fn segments_of_another_history_are_reported_and_stay_until_they_expire() {
    with_tiered(&[], &[], |mut cluster| async move {
        cluster.host(1).append(0..30);
        let copied = cluster.all_copied(1).await;
        // The empty replica counts as in sync, so it begins at offset 0, as a leader of Apache Kafka would.
        cluster.start(2).await;
        cluster.elect(2, 1, &[2, 3]);
        cluster.host(2).append(0..2);
        cluster.restart(2, false).await;
        let problem = format!("unknown-segments\t{TOPIC}-0\toffsets 0 to {}\n", copied.last().unwrap().1);
        has_problems(cluster.host(2), &problem).await;
        assert_eq!(cluster.segments.copied(), copied);
        cluster.configure("retention.ms", "1");
        until("the segments expire", || cluster.store.len() == 0).await;
        has_problems(cluster.host(2), "").await;
    });
}

#[test]
fn failed_copies_are_repeated_after_a_growing_pause() {
    let flags = [
        "remote.log.manager.task.retry.backoff.ms=200",
        "remote.log.manager.task.retry.backoff.max.ms=300",
        "remote.log.manager.task.retry.jitter=0",
    ];
    simulate_tiered(&flags, &[], |cluster| async move {
        cluster.store.faults.lock().failing_copies = 3;
        let began = Instant::now();
        cluster.host(1).append(0..30);
        until("a segment is copied", || !cluster.segments.copied().is_empty()).await;
        let pauses = Duration::from_millis(200 + 300 + 300);
        assert!(began.elapsed() >= pauses && began.elapsed() < pauses * 4, "{:?}", began.elapsed());
    });
}

#[test]
fn copies_keep_to_their_quota() {
    let flags = [
        "remote.log.manager.copy.max.bytes.per.second=2000",
        "remote.log.manager.copy.quota.window.num=1",
        "remote.log.manager.copy.quota.window.size.seconds=1",
    ];
    simulate_tiered(&flags, &[], |cluster| async move {
        let began = Instant::now();
        cluster.host(1).append(0..40);
        cluster.all_copied(1).await;
        // About 5600 bytes, of which a second's worth may go at once.
        assert!(began.elapsed() > Duration::from_millis(1_200), "{:?}", began.elapsed());
    });
}

#[test]
fn remote_reads_keep_to_their_quota() {
    let flags = [
        "remote.log.manager.fetch.max.bytes.per.second=2000",
        "remote.log.manager.fetch.quota.window.num=1",
        "remote.log.manager.fetch.quota.window.size.seconds=1",
    ];
    simulate_tiered(&flags, &[], |cluster| async move {
        let host = cluster.remote_only(0..40).await;
        let began = Instant::now();
        assert_eq!(host.read_from(0, 500).await, numbers(0..40));
        assert!(began.elapsed() > Duration::from_millis(1_200), "{:?}", began.elapsed());
    });
}

#[test]
fn a_slow_remote_read_is_continued_by_the_next_fetch() {
    simulate_tiered(&["remote.fetch.max.wait.ms=50"], &[], |cluster| async move {
        let host = cluster.remote_only(0..30).await;
        cluster.store.faults.lock().read_pause = Duration::from_millis(300);
        let client = host.connect().await;
        let began = Instant::now();
        let found = host.fetch(&client, 0, 300).await;
        assert_eq!((found.error, found.records.len()), (0, 0));
        assert!(began.elapsed() < Duration::from_millis(250), "{:?}", began.elapsed());
        let mut records = Vec::new();
        while records.is_empty() {
            records = host.fetch(&client, 0, 300).await.records;
        }
        assert_eq!(records.first().unwrap().0, 0);
        assert_eq!(cluster.store.reads.all.load(SeqCst), 1);
    });
}

#[test]
fn a_sequential_consumer_does_not_wait_for_each_remote_read() {
    simulate_tiered(&[], &[("internal.segment.bytes", "2000000")], |cluster| async move {
        let (host, value) = (cluster.host(1), vec![b'1'; 100_000]);
        for _ in 0..120 {
            let (mut builder, now_ms) = (BatchBuilder::new(BatchOptions::default()), time::wall_clock_ms());
            builder.append(now_ms, None, Some(&value), &[]);
            host.partition().append(&mut builder.build(), false, AppendOrigin::Client, now_ms).unwrap();
        }
        cluster.all_copied(1).await;
        host.delete_local_segments();
        assert!(host.partition().log().local_log_start_offset() > 100);
        let pause = Duration::from_millis(200);
        cluster.store.faults.lock().read_pause = pause;
        let began = Instant::now();
        let offsets = host.read_from(0, ALL).await.into_iter().map(|(offset, _)| offset);
        assert_eq!(Vec::from_iter(offsets), Vec::from_iter(0..120));
        assert!(began.elapsed() < 6 * pause, "twelve reads took {:?}", began.elapsed());
    });
}

#[test]
fn a_remote_read_leaves_memory_for_requests() {
    simulate_tiered(&["remote.fetch.max.wait.ms=50"], &[], |cluster| async move {
        let host = cluster.remote_only(0..30).await;
        cluster.store.faults.lock().read_pause = Duration::from_millis(300);
        let client = host.connect().await;
        assert_eq!(host.fetch(&client, 0, i32::MAX).await.records, []);
        let memory = &host.broker.server.memory;
        assert!(memory.used() < 9 << 20, "{} bytes", memory.used());
        until("only the result is left", || memory.used() < 64 << 10).await;
    });
}

/// Error, offset and timestamp for a timestamp.
pub(crate) async fn offset(client: &Client, timestamp: i64) -> (i16, i64, i64) {
    offset_within(client, timestamp, 10_000).await
}

async fn offset_within(client: &Client, timestamp: i64, timeout_ms: i32) -> (i16, i64, i64) {
    let partition = ListOffsetsPartition { timestamp, ..ListOffsetsPartition::default() };
    let topic = ListOffsetsTopic { name: TOPIC, partitions: vec![partition], ..ListOffsetsTopic::default() };
    let request =
        ListOffsetsRequest { replica_id: -1, topics: vec![topic], timeout_ms, ..ListOffsetsRequest::default() };
    client.send(11, 1, &request).await;
    let (_, answer) = client.receive().await;
    let response: ListOffsetsResponse<'_> = decode(&answer, 11, true);
    let found = &response.topics[0].partitions[0];
    (found.error_code, found.offset, found.timestamp)
}

#[test]
fn list_offsets_finds_remote_records() {
    with_tiered(&["remote.list.offsets.request.timeout.ms=50"], &[], |cluster| async move {
        let host = cluster.remote_only(0..30).await;
        let client = host.connect().await;
        cluster.store.faults.lock().index_pause = Duration::from_secs(60);
        let (code, _, _) = offset_within(&client, 1, 0).await;
        assert_eq!(ErrorCode::from_code(code), Some(ErrorCode::RequestTimedOut));
    });
    with_tiered(&[], &[], |cluster| async move {
        let (host, now_ms) = (cluster.host(1), time::wall_clock_ms() - 1_000_000);
        let client = host.connect().await;
        assert_eq!(offset(&client, -5).await, (0, -1, -1), "nothing is copied");
        let timestamp = |n: i64| now_ms + if n == 12 { 900 } else { n * 10 };
        (0..30).for_each(|n| host.append_with(n, BatchOptions::default(), timestamp(n)));
        cluster.all_copied(1).await;
        host.delete_local_segments();
        // The active segment was old enough to be closed.
        let last = cluster.all_copied(1).await.last().unwrap().1;
        let local = host.partition().log().local_log_start_offset();
        assert!(local > 20, "{local}");
        let special = [(-1, 30), (-2, 0), (-4, local), (-5, last), (-6, last + 1)];
        for (wanted, expected) in special {
            assert_eq!(offset(&client, wanted).await, (0, expected, -1), "{wanted}");
        }
        assert_eq!(offset(&client, -3).await, (0, 12, now_ms + 900), "the largest timestamp is a remote one");
        for (after_ms, expected) in [(0, 0), (31, 4), (50, 5), (111, 12), (200, 12), (901, -1)] {
            assert_eq!(offset(&client, now_ms + after_ms).await.1, expected, "{after_ms}");
        }
        cluster.store.damage();
        let (code, _, _) = offset(&client, now_ms + 50).await;
        assert_eq!(ErrorCode::from_code(code), Some(ErrorCode::KafkaStorageError));
    });
}

#[test]
fn local_retention_leaves_the_log_start_offset() {
    // The log start offset and the first local one after the local retention.
    let starts = |flags: &[&str], topic: &[(&str, &str)]| {
        let mut found = (0, 0);
        with_tiered(flags, topic, |cluster| {
            let found = &mut found;
            async move {
                let host = cluster.remote_only(0..30).await;
                let log = host.partition().log();
                *found = (log.log_start_offset(), log.local_log_start_offset());
            }
        });
        found
    };
    let (none, far) = (("local.retention.ms", "-2"), "3600000");
    assert_eq!(starts(&[], &[none]), (0, 0), "as retention.ms");
    let by_bytes = starts(&[], &[none, ("local.retention.bytes", "1500")]);
    assert!(by_bytes.0 == 0 && (15..24).contains(&by_bytes.1), "{by_bytes:?}");
    let by_time = starts(&[], &[("local.retention.ms", "1")]);
    assert!(by_time.0 == 0 && by_time.1 > 24, "{by_time:?}");
    assert_eq!(starts(&[], &[("local.retention.ms", far)]), (0, 0));
    with_tiered(&[], &[], |cluster| async move {
        cluster.store.faults.lock().failing_copies = usize::MAX;
        let host = cluster.host(1);
        host.append(0..30);
        until("copies fail", || cluster.store.copies.all.load(SeqCst) > 3).await;
        host.delete_local_segments();
        assert_eq!(host.partition().log().local_log_start_offset(), 0, "no segment is deleted before it is copied");
    });
}

#[test]
fn segments_are_copied_after_their_lag() {
    let topic = [("remote.copy.lag.ms", "3600000"), ("remote.copy.lag.bytes", "1000")];
    simulate_tiered(&[], &topic, |mut cluster| async move {
        let host = cluster.host(1);
        host.append(0..30);
        until("old segments are copied", || cluster.segments.copied().last().is_some_and(|last| last.1 >= 20)).await;
        time::sleep(Duration::from_millis(100)).await;
        let last = cluster.segments.copied().last().unwrap().1;
        assert!(last < 24, "1000 bytes are not copied: {last}");
        cluster.configure("remote.copy.lag.ms", "1");
        assert!(cluster.all_copied(1).await.last().unwrap().1 > last);
    });
}

#[test]
fn a_topic_stops_copying_and_leaves_remote_storage() {
    simulate_tiered(&[], &[], |mut cluster| async move {
        cluster.host(1).append(0..20);
        cluster.all_copied(1).await;
        cluster.host(1).delete_local_segments();
        let start = cluster.host(1).partition().log().local_log_start_offset();
        assert!(start > 0);
        cluster.configure("remote.log.copy.disable", "true");
        cluster.host(1).append(20..40);
        time::sleep(Duration::from_millis(100)).await;
        // A round that had begun may have copied the segment that ended when the local ones were deleted.
        let copied = cluster.segments.copied();
        assert!(copied.last().unwrap().1 < 20, "{copied:?}");
        assert_eq!(cluster.host(1).read_from(0, ALL).await, numbers(0..40));
        cluster.configure("remote.log.delete.on.disable", "true");
        cluster.configure("remote.storage.enable", "false");
        until("the remote segments are deleted", || cluster.store.len() == 0).await;
        let host = cluster.host(1);
        let log = host.partition().log();
        assert_eq!(log.log_start_offset(), start);
        assert_eq!(host.read_from(start, ALL).await, numbers(start..40));
        let client = host.connect().await;
        let below = host.fetch(&client, 0, ALL).await.error;
        assert_eq!(ErrorCode::from_code(below), Some(ErrorCode::OffsetOutOfRange));
    });
}

#[test]
fn a_new_follower_starts_after_the_remote_segments() {
    // First local offset of the leader, and of a follower that joined after it.
    let starts = |flags: &[&str], deletes: bool| {
        let mut found = (0, 0);
        with_tiered(flags, &[], |mut cluster| {
            let found = &mut found;
            async move {
                cluster.host(1).append(0..30);
                let copied = cluster.all_copied(1).await;
                if deletes {
                    cluster.host(1).delete_local_segments();
                    // The deletion closes the active segment. A copy that runs during an election can be repeated.
                    cluster.all_copied(1).await;
                }
                cluster.start(2).await;
                cluster.elect(1, 1, &[1, 2]);
                until("the follower has all records", || cluster.host(2).partition().log().log_end_offset() == 30)
                    .await;
                let logs = [1, 2].map(|id| cluster.host(id).partition().log());
                assert_eq!(logs[1].log_start_offset(), 0);
                assert_eq!(logs[0].epochs().first(), logs[1].epochs().first());
                *found = (logs[0].local_log_start_offset(), logs[1].local_log_start_offset());

                cluster.elect(2, 2, &[1, 2]);
                cluster.host(2).append(30..60);
                let now = cluster.all_copied(2).await;
                assert!(now.starts_with(&copied) && now.windows(2).all(|pair| pair[0].1 + 1 == pair[1].0), "{now:?}");
                cluster.host(2).delete_local_segments();
                until("the old leader follows", || cluster.host(1).partition().log().log_end_offset() == 60).await;
                assert_eq!(cluster.host(2).read_from(0, ALL).await, numbers(0..60));
            }
        });
        found
    };
    let after_deletion = starts(&[], true);
    assert!(after_deletion.0 > 20 && after_deletion.0 == after_deletion.1, "{after_deletion:?}");
    assert_eq!(starts(&[], false), (0, 0), "the leader has all records");
    let (leader, follower) = starts(&["follower.fetch.last.tiered.offset.enable=true"], false);
    assert!(leader == 0 && follower > 20, "{leader} and {follower}");
}

#[test]
fn a_new_leader_finds_keys_in_segments_that_it_never_had() {
    with_tiered(&[], &[], |mut cluster| async move {
        // The first look-up turns the index on, and the segments are copied with their part of it.
        let offsets = |cluster: &Cluster, id: i32| {
            let log = cluster.host(id).partition().log();
            log.offsets_of_key(b"key", i64::MAX, 100).unwrap().unwrap()
        };
        let append = |host: &Host| {
            let mut batch = BatchBuilder::new(BatchOptions::default());
            batch.append(time::wall_clock_ms(), Some(b"key"), Some(&[0; 80]), &[]);
            let appended =
                host.partition().append(&mut batch.build(), false, AppendOrigin::Client, time::wall_clock_ms());
            appended.unwrap();
        };
        append(cluster.host(1));
        assert_eq!(offsets(&cluster, 1).offsets, [0]);
        (1..30).for_each(|_| append(cluster.host(1)));
        cluster.all_copied(1).await;
        cluster.host(1).delete_local_segments();
        cluster.start(2).await;
        cluster.elect(1, 1, &[1, 2]);
        until("the follower has all records", || cluster.host(2).partition().log().log_end_offset() == 30).await;
        assert!(cluster.host(2).partition().log().local_log_start_offset() > 20);

        cluster.elect(2, 2, &[1, 2]);
        let of_follower = offsets(&cluster, 2);
        assert!(of_follower.searched_from > 20, "{of_follower:?}");
        until("the new leader has the index", || offsets(&cluster, 2).searched_from == 0).await;
        assert_eq!(offsets(&cluster, 2).offsets, (0..30).rev().collect::<Vec<i64>>());
        assert_eq!(offsets(&cluster, 1).offsets, (0..30).rev().collect::<Vec<i64>>(), "it kept its own");
    });
}

#[test]
fn a_new_follower_waits_for_the_metadata_of_remote_segments() {
    with_tiered(&["follower.fetch.last.tiered.offset.enable=true"], &[], |mut cluster| async move {
        cluster.host(1).append(0..30);
        cluster.all_copied(1).await;
        cluster.segments.set_unready(3);
        cluster.start(2).await;
        cluster.elect(1, 1, &[1, 2]);
        until("the follower has all records", || cluster.host(2).partition().log().log_end_offset() == 30).await;
        let start = cluster.host(2).partition().log().local_log_start_offset();
        assert!(start > 20, "{start}");
    });
}

#[test]
fn slow_remote_storage_delays_only_the_replicas_that_need_it() {
    with_tiered(&[], &[], |mut cluster| async move {
        cluster.host(1).append(0..30);
        cluster.all_copied(1).await;
        cluster.host(1).delete_local_segments();
        let other = cluster.add_partition(1);
        cluster.start(2).await;
        cluster.store.faults.lock().index_pause = Duration::from_secs(60);
        cluster.elect(1, 1, &[1, 2]);
        until("the first replica asks remote storage", || {
            cluster.host(2).broker.remote_log.get().unwrap().counters.build_aux_state_requests.get() > 0
        })
        .await;
        cluster.assign(1, 1, 1, &[1, 2]);
        append_to(&other, 0, BatchOptions::default(), time::wall_clock_ms());
        until("the second replica has its record", || {
            cluster.host(2).broker.replicas.find(TOPIC, 1).is_ok_and(|other| other.log().log_end_offset() == 1)
        })
        .await;
        assert_eq!(cluster.host(2).partition().log().log_end_offset(), 0);
    });
}
