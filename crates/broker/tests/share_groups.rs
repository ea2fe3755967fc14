//! Share groups (KIP-932) over sockets and logs, and the properties that govern them.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod idle;

use crate::damaged_records::write_and_flip;
use crate::support;

use std::time::Duration;

use ottla_env::polling::{Polling, TEST_TIMEOUT, eventually};
use ottla_env::time;
use ottla_metadata::records::{ConfigRecord, FeatureLevelRecord, PartitionChangeRecord};
use ottla_metadata::{CommittedBatch, MetadataRecord};
use ottla_protocol::messages as m;
use ottla_protocol::record_batch::{BatchBuilder, BatchOptions};
use ottla_protocol::{ErrorCode, Uuid};
use ottla_storage::AppendOrigin;
use support::{Client, Rig, TOPIC, TOPIC_ID, decode, produce, simulate_broker, topic, with_broker, with_written_logs};

const GROUP_CONFIG: i8 = 32;
const STATES: &str = "__share_group_state";
/// Leader epoch of the topic's partition before an election.
const FIRST_LEADER_EPOCH: i32 = 5;

/// Creates the topics of coordinators, and finalizes `share.version`.
fn prepare(rig: &Rig) {
    let feature = FeatureLevelRecord { name: "share.version".into(), feature_level: 1 };
    let mut records: Vec<MetadataRecord> = vec![feature.into()];
    records.extend(topic("__consumer_offsets", Uuid([8; 16])));
    records.extend(topic(STATES, Uuid([6; 16])));
    load(rig, 20, records);
}

fn load(rig: &Rig, last_offset: i64, records: Vec<MetadataRecord>) {
    rig.loader.load_batches([CommittedBatch { last_offset, epoch: 1, records }]).unwrap();
}

fn set(rig: &Rig, offset: i64, name: &str, value: &str) {
    let (name, value) = (name.to_owned(), Some(value.to_owned()));
    load(
        rig,
        offset,
        vec![ConfigRecord { resource_type: GROUP_CONFIG, resource_name: "g".into(), name, value }.into()],
    );
}

/// Code, member epoch, heartbeat interval, and number of partitions if the assignment changed.
async fn heartbeat(client: &Client, member_id: &str, member_epoch: i32) -> (ErrorCode, i32, i32, Option<usize>) {
    let mut request = m::share_group_heartbeat_request::ShareGroupHeartbeatRequest {
        group_id: "g",
        member_id,
        member_epoch,
        ..Default::default()
    };
    request.subscribed_topic_names = (member_epoch == 0).then(|| vec![TOPIC]);
    loop {
        client.send(1, 1, &request).await;
        let (_, answer) = time::timeout(TEST_TIMEOUT, client.receive()).await.expect("a response");
        let response: m::share_group_heartbeat_response::ShareGroupHeartbeatResponse<'_> = decode(&answer, 1, true);
        let code = ErrorCode::from_code(response.error_code).unwrap();
        if code == ErrorCode::CoordinatorLoadInProgress {
            time::sleep(Duration::from_millis(5)).await;
            continue;
        }
        let partitions = response.assignment.map(|a| a.topic_partitions.iter().map(|t| t.partitions.len()).sum());
        return (code, response.member_epoch, response.heartbeat_interval_ms, partitions);
    }
}

async fn describe(client: &Client) -> (String, usize) {
    let request =
        m::share_group_describe_request::ShareGroupDescribeRequest { group_ids: vec!["g"], ..Default::default() };
    client.send(1, 1, &request).await;
    let (_, answer) = client.receive().await;
    let response: m::share_group_describe_response::ShareGroupDescribeResponse<'_> = decode(&answer, 1, true);
    (response.groups[0].group_state.to_owned(), response.groups[0].members.len())
}

async fn becomes_empty(client: &Client) {
    support::BEFORE_EXPIRY.until("the sessions end", async || describe(client).await.0 == "Empty").await;
}

/// Sets the start offset of the group.
async fn alter_offset(client: &Client, start_offset: i64) {
    use m::alter_share_group_offsets_request as a;
    let partition = a::AlterShareGroupOffsetsRequestPartition { start_offset, ..Default::default() };
    let topic =
        a::AlterShareGroupOffsetsRequestTopic { topic_name: TOPIC, partitions: vec![partition], ..Default::default() };
    let request = a::AlterShareGroupOffsetsRequest { group_id: "g", topics: vec![topic], ..Default::default() };
    let altered = async || {
        client.send(0, 1, &request).await;
        let (_, answer) = client.receive().await;
        let response: m::alter_share_group_offsets_response::AlterShareGroupOffsetsResponse<'_> =
            decode(&answer, 0, true);
        (response.error_code == 0).then(|| response.responses[0].partitions[0].error_code)
    };
    assert_eq!(Polling::DEFAULT.find("the coordinator accepts the request", altered).await, 0);
}

/// Writes a batch of records.
async fn write(client: &Client, count: usize) {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    for _ in 0..count {
        builder.append(time::wall_clock_ms(), None, Some(b"v"), &[]);
    }
    client.send(9, 1, &produce(-1, 10_000, &builder.build())).await;
    client.receive().await;
}

/// Result of a fetch: code, lock timeout, acquired ranges with their delivery counts.
type Fetched = (ErrorCode, i32, Vec<(i64, i64, i16)>);

/// Fetches with acknowledgements of (first offset, last offset, type).
async fn fetch(client: &Client, member: &str, epoch: i32, acknowledged: &[(i64, i64, i8)]) -> Fetched {
    fetch_within(client, member, epoch, (1 << 20, 500), acknowledged).await
}

/// Fetches at most this many bytes and records.
async fn fetch_within(
    client: &Client,
    member: &str,
    epoch: i32,
    (max_bytes, max_records): (i32, i32),
    acknowledged: &[(i64, i64, i8)],
) -> Fetched {
    use m::share_fetch_request as f;
    let batch = |(first_offset, last_offset, kind): &(i64, i64, i8)| f::AcknowledgementBatch {
        first_offset: *first_offset,
        last_offset: *last_offset,
        acknowledge_types: vec![*kind],
        ..Default::default()
    };
    let acknowledgement_batches = acknowledged.iter().map(batch).collect();
    let partition = f::FetchPartition { partition_index: 0, acknowledgement_batches, ..Default::default() };
    let request = f::ShareFetchRequest {
        group_id: Some("g"),
        member_id: Some(member),
        share_session_epoch: epoch,
        max_wait_ms: 300,
        min_bytes: 1,
        max_bytes,
        max_records,
        batch_size: 500,
        topics: vec![f::FetchTopic { topic_id: TOPIC_ID, partitions: vec![partition], ..Default::default() }],
        ..Default::default()
    };
    client.send(2, 1, &request).await;
    let (_, answer) = time::timeout(TEST_TIMEOUT, client.receive()).await.expect("a response");
    let response: m::share_fetch_response::ShareFetchResponse<'_> = decode(&answer, 2, true);
    let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
    let acquired = partitions.flat_map(|partition| {
        assert_eq!((partition.error_code, partition.acknowledge_error_code), (0, 0));
        partition.acquired_records.iter().map(|a| (a.first_offset, a.last_offset, a.delivery_count))
    });
    let acquired = acquired.collect();
    (ErrorCode::from_code(response.error_code).unwrap(), response.acquisition_lock_timeout_ms, acquired)
}

/// Fetches until there are records. Returns them and the next session epoch.
async fn next_records(client: &Client, member: &str, mut epoch: i32) -> (Vec<(i64, i64, i16)>, i32) {
    let next = async || {
        let (code, _, acquired) = fetch(client, member, epoch, &[]).await;
        assert!(code.is_none(), "{code}");
        epoch += 1;
        (!acquired.is_empty()).then_some((acquired, epoch))
    };
    support::BEFORE_EXPIRY.find("records are acquired", next).await
}

#[test]
fn members_get_the_settings_of_the_broker() {
    let flags = [
        "group.share.session.timeout.ms=1000",
        "group.share.min.session.timeout.ms=1000",
        "group.share.heartbeat.interval.ms=70",
        "group.share.min.heartbeat.interval.ms=70",
        "group.share.assignment.interval.ms=0",
        "group.share.max.size=2",
    ];
    simulate_broker(&[1], &flags, |rig| async move {
        prepare(&rig);
        let client = rig.connect().await;
        assert_eq!(heartbeat(&client, "a", 0).await, (ErrorCode::None, 2, 70, Some(0)));
        support::BEFORE_EXPIRY
            .until("the partition is assigned", async || heartbeat(&client, "a", 2).await.3 == Some(1))
            .await;
        assert_eq!(heartbeat(&client, "b", 0).await, (ErrorCode::None, 4, 70, Some(1)), "assigned at once");
        assert_eq!(heartbeat(&client, "c", 0).await.0, ErrorCode::GroupMaxSizeReached);
        assert_eq!(describe(&client).await, ("Stable".into(), 2));
        becomes_empty(&client).await;
    });
}

#[test]
fn a_group_has_settings_within_the_bounds_of_the_broker() {
    let flags = [
        "group.share.min.session.timeout.ms=300",
        "group.share.max.session.timeout.ms=45000",
        "group.share.min.heartbeat.interval.ms=70",
        "group.share.max.heartbeat.interval.ms=6000",
        "group.share.min.assignment.interval.ms=0",
        "group.share.max.assignment.interval.ms=15000",
        "group.share.assignment.interval.ms=15000",
    ];
    simulate_broker(&[1], &flags, |rig| async move {
        prepare(&rig);
        let client = rig.connect().await;
        set(&rig, 30, "share.heartbeat.interval.ms", "100000");
        assert_eq!(heartbeat(&client, "a", 0).await.2, 6000);
        set(&rig, 31, "share.heartbeat.interval.ms", "1");
        assert_eq!(heartbeat(&client, "a", 2).await.2, 70);
        assert_eq!(heartbeat(&client, "b", 0).await.1, 2, "the new assignment is not due");
        set(&rig, 32, "share.assignment.interval.ms", "-1");
        assert!(heartbeat(&client, "c", 0).await.1 > 2);
        set(&rig, 33, "share.session.timeout.ms", "1");
        for member in ["a", "b", "c"] {
            heartbeat(&client, member, 0).await;
        }
        becomes_empty(&client).await;
    });
}

#[test]
fn locks_and_deliveries_have_the_limits_of_the_broker() {
    let flags = [
        "group.share.record.lock.duration.ms=1000",
        "group.share.min.record.lock.duration.ms=1000",
        "group.share.delivery.count.limit=2",
        "group.share.partition.max.record.locks=100",
        "group.share.max.share.sessions=2",
    ];
    simulate_broker(&[1], &flags, |rig| async move {
        prepare(&rig);
        let client = rig.connect().await;
        alter_offset(&client, 0).await;
        for _ in 0..3 {
            write(&client, 60).await;
        }
        let (code, lock_ms, _) = fetch(&client, "a", 0, &[]).await;
        assert_eq!((code, lock_ms), (ErrorCode::None, 1000));
        assert_eq!(fetch(&client, "b", 0, &[]).await.0, ErrorCode::None);
        assert_eq!(fetch(&client, "c", 0, &[]).await.0, ErrorCode::ShareSessionLimitReached);
        // The records that the first fetches did not wait for come with the next, again after their locks, and never a
        // third time.
        let (mut epoch, mut most) = (1, 0);
        let redelivered = async || {
            let (_, _, acquired) = fetch(&client, "a", epoch, &[]).await;
            epoch += 1;
            for (first, last, deliveries) in acquired {
                assert!(last < 120, "{first} to {last}: 100 locks, and the rest of a batch");
                most = most.max(deliveries);
            }
            most >= 2
        };
        support::BEFORE_EXPIRY.until("the locks time out", redelivered).await;
        let (acquired, _) = next_records(&client, "b", 1).await;
        assert_eq!(acquired[0].0, 120, "after two deliveries the first records are archived: {acquired:?}");
    });
}

#[test]
fn a_group_has_limits_within_the_bounds_of_the_broker() {
    let flags = [
        "group.share.max.record.lock.duration.ms=40000",
        "group.share.min.record.lock.duration.ms=16000",
        "group.share.min.delivery.count.limit=3",
        "group.share.max.delivery.count.limit=6",
        "group.share.min.partition.max.record.locks=200",
        "group.share.max.partition.max.record.locks=2000",
    ];
    with_broker(&[1], &flags, |rig| async move {
        prepare(&rig);
        let client = rig.connect().await;
        set(&rig, 30, "share.record.lock.duration.ms", "90000");
        alter_offset(&client, 0).await;
        assert_eq!(fetch(&client, "a", 0, &[]).await.1, 40_000);
        set(&rig, 31, "share.record.lock.duration.ms", "1");
        set(&rig, 32, "share.delivery.count.limit", "1");
        set(&rig, 33, "share.partition.max.record.locks", "1");
        write(&client, 150).await;
        write(&client, 150).await;
        let (acquired, mut epoch) = next_records(&client, "a", 1).await;
        assert_eq!(acquired, [(0, 299, 1)], "200 locks, and the rest of a batch");
        for deliveries in 2..=3 {
            let (_, lock_ms, acquired) = fetch(&client, "a", epoch, &[(0, 299, 2)]).await;
            assert_eq!((lock_ms, acquired[0].0, acquired[0].2), (16_000, 0, deliveries));
            epoch += 1;
            if deliveries == 3 {
                assert_eq!(acquired, [(0, 0, 3)], "the last delivery is one record");
            }
        }
    });
}

#[test]
fn a_group_starts_where_its_settings_say() {
    for (reset, first) in [("earliest", 0), ("by_duration:PT1H", 0), ("latest", 3)] {
        with_broker(&[1], &[], |rig| async move {
            prepare(&rig);
            set(&rig, 30, "share.auto.offset.reset", reset);
            let client = rig.connect().await;
            write(&client, 3).await;
            alter_offset(&client, -1).await;
            // The first fetch loads the share partition.
            let (_, _, mut acquired) = fetch(&client, "a", 0, &[]).await;
            if acquired.is_empty() {
                write(&client, 1).await;
                acquired = next_records(&client, "b", 0).await.0;
            }
            assert_eq!(acquired[0].0, first, "{reset}");
        });
    }
}

#[test]
fn a_group_that_starts_by_duration_gets_remote_records() {
    support::tiered::simulate_tiered(&[], &[], |mut cluster| async move {
        let feature = FeatureLevelRecord { name: "share.version".into(), feature_level: 1 };
        let (name, value) = ("share.auto.offset.reset".to_owned(), Some("by_duration:PT1H".to_owned()));
        let reset = ConfigRecord { resource_type: GROUP_CONFIG, resource_name: "g".into(), name, value };
        let mut records: Vec<MetadataRecord> = vec![feature.into(), reset.into()];
        records.extend(topic("__consumer_offsets", Uuid([8; 16])));
        records.extend(topic(STATES, Uuid([6; 16])));
        cluster.load(records);
        let two_hours_ago = time::wall_clock_ms() - 7_200_000;
        (0..4).for_each(|n| cluster.host(1).append_with(n, BatchOptions::default(), two_hours_ago));
        let host = cluster.remote_only(4..30).await;
        assert!(host.partition().log().local_log_start_offset() > 4);
        let client = host.connect().await;
        alter_offset(&client, -1).await;
        assert_eq!(next_records(&client, "a", 0).await.0[0].0, 4);
    });
}

/// Begins a new leader epoch.
fn elect_again(rig: &Rig) {
    let election = PartitionChangeRecord { partition_id: 0, topic_id: TOPIC_ID, leader: 1, ..Default::default() };
    load(rig, 40, vec![election.into()]);
}

/// The next leader finds the start offset that `latest` meant for the first one.
#[test]
fn a_new_leader_goes_on_where_the_group_began() {
    with_broker(&[1], &[], |rig| async move {
        prepare(&rig);
        let client = rig.connect().await;
        write(&client, 3).await;
        alter_offset(&client, -1).await;
        fetch(&client, "a", 0, &[]).await;
        eventually("the start offset is stored", async || described_offset(&client).await.0 == 3).await;
        write(&client, 2).await;
        elect_again(&rig);
        let (acquired, _) = next_records(&client, "b", 0).await;
        assert_eq!(acquired[0].0, 3);
    });
}

/// The state is that of a leader whose log had 100 records or more. The next leader has 50 of them.
#[test]
fn a_group_gets_new_records_at_the_offsets_of_lost_ones() {
    let cases = [
        // Start offset, range that is done, new records before the first fetch.
        (100, None, 10),
        (100, Some((100, 104)), 10),
        (100, Some((100, 104)), 80),
        (40, Some((40, 99)), 10),
        (45, Some((47, 52)), 10),
    ];
    for (start_offset, done, new) in cases {
        with_broker(&[1], &[], |rig| async move {
            prepare(&rig);
            let client = rig.connect().await;
            alter_offset(&client, 0).await;
            write(&client, 50).await;
            assert_eq!(write_state(&client, start_offset, done).await, ErrorCode::None);
            elect_again(&rig);
            write(&client, new).await;
            let (acquired, epoch) = next_records(&client, "a", 0).await;
            let first = if start_offset == 45 { 45 } else { 50 };
            assert_eq!(acquired[0].0, first, "{start_offset} {done:?}");
            let last = acquired.last().unwrap().1;
            assert_eq!(last, 49 + i64::try_from(new).unwrap());
            let ranges: Vec<_> = acquired.iter().map(|(first, last, _)| (*first, *last, 1)).collect();
            fetch(&client, "a", epoch, &ranges).await;
            write(&client, 1).await;
            fetch(&client, "a", -1, &[]).await;
            let (acquired, _) = next_records(&client, "b", 0).await;
            assert_eq!(acquired, [(last + 1, last + 1, 1)], "the stored state is that of the new log");
        });
    }
}

/// Apache Kafka 4.4 answers the same.
#[test]
fn a_fetch_of_no_bytes_or_no_records_returns_at_once_without_records() {
    with_broker(&[1], &[], |rig| async move {
        prepare(&rig);
        let client = rig.connect().await;
        alter_offset(&client, 0).await;
        write(&client, 3).await;
        for (epoch, limits) in [(0, (0, 500)), (1, (1 << 20, 0))] {
            let answer = fetch_within(&client, "a", epoch, limits, &[]).await;
            assert_eq!((answer.0, answer.2), (ErrorCode::None, vec![]), "{limits:?}");
        }
        let (acquired, epoch) = next_records(&client, "a", 2).await;
        assert_eq!(acquired, [(0, 2, 1)]);
        fetch_within(&client, "a", epoch, (0, 500), &[(0, 2, 1)]).await;
        assert_eq!(described_offset(&client).await, (0, 0), "acknowledgements count");
    });
}

#[test]
fn a_group_skips_records_that_no_replica_has_whole() {
    with_written_logs(write_and_flip, |rig| async move {
        prepare(&rig);
        let client = rig.connect().await;
        alter_offset(&client, 0).await;
        let (acquired, epoch) = next_records(&client, "a", 0).await;
        assert_eq!(acquired, [(0, 0, 1)], "up to the damage");
        let (acquired, _) = next_records(&client, "a", epoch).await;
        assert_eq!(acquired, [(2, 2, 1)], "after the damaged batch");
    });
}

/// Start offset and lag of the partition, as `kafka-share-groups --describe --offsets` prints them.
async fn described_offset(client: &Client) -> (i64, i64) {
    use m::describe_share_group_offsets_request as d;
    let group = d::DescribeShareGroupOffsetsRequestGroup { group_id: "g", topics: None, ..Default::default() };
    let request = d::DescribeShareGroupOffsetsRequest { groups: vec![group], ..Default::default() };
    client.send(1, 1, &request).await;
    let (_, answer) = client.receive().await;
    let response: m::describe_share_group_offsets_response::DescribeShareGroupOffsetsResponse<'_> =
        decode(&answer, 1, true);
    let partition = &response.groups[0].topics[0].partitions[0];
    assert_eq!(partition.error_code, 0);
    (partition.start_offset, partition.lag)
}

/// Apache Kafka 4.4 answered the same steps with these start offsets and lags.
#[test]
fn the_described_start_offset_moves_with_the_next_acknowledgement() {
    with_broker(&[1], &[], |rig| async move {
        prepare(&rig);
        let client = rig.connect().await;
        alter_offset(&client, 0).await;
        write(&client, 100).await;
        assert_eq!(described_offset(&client).await, (0, 100));
        let (acquired, epoch) = next_records(&client, "a", 0).await;
        assert_eq!(acquired, [(0, 99, 1)]);
        let (_, _, acquired) = fetch(&client, "a", epoch, &[(0, 99, 1)]).await;
        assert_eq!(acquired, []);
        assert_eq!(described_offset(&client).await, (0, 0), "the records count as delivered behind the start offset");

        write(&client, 50).await;
        assert_eq!(described_offset(&client).await, (0, 50));
        let (_, epoch) = next_records(&client, "a", epoch + 1).await;
        fetch(&client, "a", epoch, &[(100, 149, 1)]).await;
        assert_eq!(described_offset(&client).await, (100, 0));
        fetch(&client, "a", -1, &[]).await;
        assert_eq!(described_offset(&client).await, (100, 0), "the member has left");
    });
}

#[test]
fn locks_can_be_renewed_unless_the_group_forbids_it() {
    use m::share_acknowledge_request as a;
    with_broker(&[1], &[], |rig| async move {
        prepare(&rig);
        let client = rig.connect().await;
        alter_offset(&client, 0).await;
        write(&client, 1).await;
        let (_, mut epoch) = next_records(&client, "a", 0).await;
        for (is_enabled, code) in [("true", ErrorCode::None), ("false", ErrorCode::InvalidRequest)] {
            set(&rig, 30 + i64::from(epoch), "share.renew.acknowledge.enable", is_enabled);
            let batch = a::AcknowledgementBatch { acknowledge_types: vec![4], ..Default::default() };
            let partition = a::AcknowledgePartition { acknowledgement_batches: vec![batch], ..Default::default() };
            let request = a::ShareAcknowledgeRequest {
                group_id: Some("g"),
                member_id: Some("a"),
                share_session_epoch: epoch,
                is_renew_ack: true,
                topics: vec![a::AcknowledgeTopic {
                    topic_id: TOPIC_ID,
                    partitions: vec![partition],
                    ..Default::default()
                }],
                ..Default::default()
            };
            client.send(2, 1, &request).await;
            let (_, answer) = client.receive().await;
            let response: m::share_acknowledge_response::ShareAcknowledgeResponse<'_> = decode(&answer, 2, true);
            assert_eq!(response.error_code, code.code());
            epoch += 1;
        }
    });
}

#[test]
fn aborted_records_are_not_delivered_to_a_group_that_reads_committed_ones() {
    use m::write_txn_markers_request as w;
    for (level, acquired) in [("read_committed", &[(2, 2, 1)][..]), ("read_uncommitted", &[(0, 0, 1), (2, 2, 1)][..])] {
        with_broker(&[1], &[], |rig| async move {
            prepare(&rig);
            set(&rig, 30, "share.isolation.level", level);
            let client = rig.connect().await;
            alter_offset(&client, 0).await;
            let options = BatchOptions { producer_id: 7, producer_epoch: 0, transactional: true, ..Default::default() };
            let mut batch = BatchBuilder::new(options);
            let now_ms = time::wall_clock_ms();
            batch.append(now_ms, None, Some(b"v"), &[]);
            let partition = rig.broker.replicas.find(TOPIC, 0).unwrap();
            partition.append(&mut batch.build(), true, AppendOrigin::Coordinator, now_ms).unwrap();
            let topics =
                vec![w::WritableTxnMarkerTopic { name: TOPIC, partition_indexes: vec![0], ..Default::default() }];
            let markers = vec![w::WritableTxnMarker { producer_id: 7, topics, ..Default::default() }];
            client.send(1, 1, &w::WriteTxnMarkersRequest { markers, ..Default::default() }).await;
            client.receive().await;
            write(&client, 1).await;
            // The marker at offset 1 is never acquired.
            assert_eq!(next_records(&client, "a", 0).await.0, acquired, "{level}");
        });
    }
}

/// The end of the connection wakes the broker, which looks for closed ones by itself only every 30 s.
#[test]
fn records_of_a_closed_connection_go_to_another_member() {
    simulate_broker(&[1], &[], |rig| async move {
        prepare(&rig);
        let (client, other) = (rig.connect().await, rig.connect().await);
        alter_offset(&client, 0).await;
        write(&client, 2).await;
        assert_eq!(next_records(&client, "a", 0).await.0, [(0, 1, 1)]);
        drop(client);
        assert_eq!(next_records(&other, "b", 0).await.0, [(0, 1, 2)]);
    });
}

/// Sends WriteShareGroupState of the first leader, with a range of records that are done.
async fn write_state(client: &Client, start_offset: i64, done: Option<(i64, i64)>) -> ErrorCode {
    use m::write_share_group_state_request as w;
    let batch = |(first_offset, last_offset)| w::StateBatch {
        first_offset,
        last_offset,
        delivery_state: 2,
        delivery_count: 1,
        ..Default::default()
    };
    let state_batches = done.into_iter().map(batch).collect();
    let leader_epoch = FIRST_LEADER_EPOCH;
    let partition =
        w::PartitionData { state_epoch: 1, leader_epoch, start_offset, state_batches, ..Default::default() };
    let topics = vec![w::WriteStateData { topic_id: TOPIC_ID, partitions: vec![partition], ..Default::default() }];
    client.send(1, 1, &w::WriteShareGroupStateRequest { group_id: "g", topics, ..Default::default() }).await;
    let (_, answer) = client.receive().await;
    let response: m::write_share_group_state_response::WriteShareGroupStateResponse<'_> = decode(&answer, 1, true);
    ErrorCode::from_code(response.results[0].partitions[0].error_code).unwrap()
}

#[test]
fn the_share_coordinator_deletes_records_before_its_snapshots() {
    let flags = [
        "share.coordinator.snapshot.update.records.per.snapshot=10",
        "share.coordinator.state.topic.prune.interval.ms=20",
    ];
    with_broker(&[1], &flags, |rig| async move {
        prepare(&rig);
        let client = rig.connect().await;
        alter_offset(&client, 0).await;
        for offset in 0..25 {
            assert_eq!(write_state(&client, offset, None).await, ErrorCode::None);
        }
        let log = rig.broker.replicas.find(STATES, 0).unwrap().log();
        eventually("old records are deleted", async || log.log_start_offset() >= 20).await;
    });
}

#[test]
fn a_write_without_the_follower_times_out() {
    simulate_broker(&[1], &["share.coordinator.write.timeout.ms=200"], |rig| async move {
        prepare(&rig);
        let client = rig.connect().await;
        alter_offset(&client, 0).await;
        let topic_id = Uuid([6; 16]);
        let (replicas, isr) = (Some(vec![1, 2]), Some(vec![1, 2]));
        let directories = Some(vec![Uuid([9; 16]); 2]);
        let change =
            PartitionChangeRecord { partition_id: 0, topic_id, replicas, isr, directories, ..Default::default() };
        load(&rig, 40, vec![change.into()]);
        let code = time::timeout(TEST_TIMEOUT, write_state(&client, 1, None)).await.expect("a response");
        assert_eq!(code, ErrorCode::CoordinatorNotAvailable);
    });
}
