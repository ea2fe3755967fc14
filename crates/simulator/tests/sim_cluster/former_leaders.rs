//! A broker returns from an outage in which others took over its partitions and groups. Its clients reach it before
//! the metadata does. It acknowledges no record that is lost later, returns no old offset, and keeps no connection.
//!
//! ```text
//!   one node leads ─> all its links are cut ─> records and offsets at the next leaders ─> links of clients heal ─> requests
//!                                                                                      ─> other links heal ─> responses
//! ```
//! The controller runs on a host without faults.

use ottla_client::end_offsets::EndOffsets;
use ottla_client::{ClientConfig, state_topic};
use ottla_protocol::messages::share_fetch_request::{FetchPartition, FetchTopic, ShareFetchRequest};
use ottla_streams::runtime::{Handlers, LocalStreams, StreamsConfig};
use ottla_streams::{StreamsBuilder, TimeWindows};

use super::*;

/// Each broker leads a partition of the offsets topic.
const COORDINATORS: &str = "offsets.topic.num.partitions=3\n";
/// So many groups that each broker coordinates one.
const GROUPS: [&str; 9] =
    ["group-0", "group-1", "group-2", "group-3", "group-4", "group-5", "group-6", "group-7", "group-8"];

/// The value of the records that the former leader gets.
const LATE: u64 = 7;

const TIMEOUT: Duration = Duration::from_secs(10);

#[test]
fn a_former_leader_answers_for_no_partition() {
    simulate(3, run);
}

pub(crate) async fn run() {
    let (cluster, node, topic, [producer, watcher, member, idle]) = prepare().await;
    let began_ms = time::monotonic_ms();
    assert!(!committed(&member).await.expect("a response").is_empty(), "the node coordinates a group");
    assert!(time::monotonic_ms() - began_ms < 50, "an idle cluster confirms its leaders at once");

    cluster.disconnect(node);
    nodes::until_acknowledged(node, topic).await;
    commit(2).await;
    cluster.heal();
    cluster.isolate(node);
    cluster.set_controller_links(node, CUT, CUT);
    let heals = async {
        pause(0, 500).await;
        cluster.heal();
    };
    let produce = nodes::produce(&producer, topic, LATE, 1, false);
    let (produced, ends, offsets, ()) = tokio::join!(produce, ends(&watcher), committed(&member), heals);

    // A closed connection is no wrong response.
    let (produced, ends, offsets) =
        (produced.unwrap_or_default(), ends.unwrap_or_default(), offsets.unwrap_or_default());
    assert!(ends.iter().all(|end| *end > 0), "each partition has a committed record: {ends:?}");
    assert!(offsets.iter().all(|offset| *offset == 2), "each group has committed offset 2: {offsets:?}");
    heal(&cluster).await;
    assert!(!idle.is_open(), "a late request on this connection could undo a later one");
    let found = read_numbers(NUMBERS).await;
    for Produced { partition, error, offset, .. } in produced {
        let is_kept = found.get(&(partition, offset)) == Some(&LATE);
        assert!(is_kept || error != ErrorCode::None, "{NUMBERS}-{partition} lost offset {offset}, with acks=1");
    }
}

/// All other nodes may be down. The leader delays each request that needs the lease, and then goes on without one.
#[test]
fn a_leader_that_hears_no_node_answers_after_a_session() {
    simulate(1, || async {
        let (cluster, node, topic, [producer, watcher, member, sharer]) = prepare().await;
        cluster.isolate(node);
        cluster.set_controller_links(node, CUT, CUT);
        time::sleep(Duration::from_secs(1)).await;

        let produce = || nodes::produce(&producer, topic, LATE, 1, false);
        let times_ms = tokio::join!(
            time_ms(produce()),
            time_ms(ends(&watcher)),
            time_ms(committed(&member)),
            time_ms(share_fetch(&sharer, topic)),
        );
        let times_ms = <[i64; 4]>::from(times_ms);
        assert!(times_ms.iter().all(|ms| (8_900..9_500).contains(ms)), "each request waits for 9 s: {times_ms:?}");
        assert!(time_ms(produce()).await < 50, "later requests do not wait again");
        let ahead = nodes::fetch(&watcher, topic, 1_000, 1, 0).await;
        assert_eq!(ahead.error, ErrorCode::NotLeaderOrFollower, "a successor may have the offset");
    });
}

/// Isolates the leader until its successors have records, and until it answers without a lease. Also returns the
/// leader's index, and a client that has its metadata from that broker.
async fn with_stale_ends() -> (Cluster, usize, Admin) {
    let (cluster, node, topic, [watcher, ..]) = prepare().await;
    cluster.isolate(node);
    cluster.set_controller_links(node, CUT, CUT);
    nodes::until_acknowledged(node, topic).await;
    assert_eq!(ends(&watcher).await, Some(vec![0, 0]), "consumers still get an end offset");
    let mut config = ClientConfig::default();
    config.set("bootstrap.servers", &format!("node-{}:9092", node + 1)).expect("an address");
    (cluster, node, Admin::connect(&config).await.expect("connected"))
}

fn numbers() -> Vec<TopicPartition> {
    (0..PARTITIONS).map(|partition| TopicPartition::new(NUMBERS, partition)).collect()
}

/// Watermarks depend on these end offsets.
#[test]
fn polled_end_offsets_come_from_the_successor_of_an_isolated_leader() {
    simulate(2, || async {
        let (_cluster, _, admin) = with_stale_ends().await;
        let mut end_offsets = EndOffsets::default();
        until("the successors answer", async || {
            let found = end_offsets.poll(admin.cluster(), &numbers()).await;
            assert!(found.values().flatten().all(|end| end.offset > 0), "{found:?}");
            found.values().all(Result::is_ok)
        })
        .await;
    });
}

/// Partition 1 is empty at the isolated leader. If it counted as idle, the record of partition 0 would close its
/// window.
#[test]
fn a_push_query_that_reaches_only_an_isolated_leader_keeps_its_windows_open() {
    const MINUTE: Duration = Duration::from_secs(60);
    simulate(2, || async {
        let (cluster, node, topic, [watcher, ..]) = prepare().await;
        let ahead = ProducerRecord::new(NUMBERS, &b"1"[..]).with_key(&b"k"[..]).with_partition(0);
        send(&producer(&[]).await, ahead.with_timestamp_ms(time::wall_clock_ms() + 600_000))
            .await
            .expect("acknowledged");
        cluster.isolate(node);
        cluster.set_controller_links(node, CUT, CUT);
        nodes::until_acknowledged(node, topic).await;
        assert_eq!(ends(&watcher).await, Some(vec![1, 0]));
        let others = || cluster.hosts.iter().filter(|other| other.address() != cluster.hosts[node].address());
        others().for_each(|other| host("main").partition(other));

        let builder = StreamsBuilder::new();
        let grouped = builder.stream::<String, String>(NUMBERS).group_by(|_, _| Some(String::new()));
        let _ = grouped.windowed_by(TimeWindows::of_size(MINUTE).with_grace(MINUTE)).count();
        let (mut config, mut client) = (StreamsConfig::new("push"), ClientConfig::default());
        config.set("watermark.enable", "true").expect("a property");
        config.set("watermark.idle.ms", "1000").expect("a property");
        client.set("bootstrap.servers", &format!("node-{}:9092", node + 1)).expect("an address");
        let (admin, topology) = (Admin::connect(&client).await.expect("connected"), builder.build().expect("valid"));
        let mut query =
            LocalStreams::open(&topology, &config, &Handlers::default(), admin.cluster()).await.expect("open");
        let step = async |query: &mut LocalStreams| {
            let _ = query.poll(Duration::from_millis(100)).await;
            query.process(&|| false).expect("processed");
        };
        let began = time::Instant::now();
        while began.elapsed() < TIMEOUT * 2 {
            step(&mut query).await;
        }
        assert!(query.has_reached(&[(numbers().remove(0), 1)].into()), "the isolated leader serves its record");

        cluster.heal();
        others().for_each(|other| host("main").heal(other));
        let ends = BTreeMap::from_iter(numbers().into_iter().zip([2, 1]));
        let reading = async {
            while !query.has_reached(&ends) {
                step(&mut query).await;
            }
        };
        within("the query reads from the successors", reading).await;
        assert_eq!(query.record_counts().late, 0);
    });
}

#[test]
fn a_reader_of_state_that_reaches_only_an_isolated_leader_waits() {
    simulate(1, || async {
        let (cluster, node, admin) = with_stale_ends().await;
        let others = || cluster.hosts.iter().filter(|other| other.address() != cluster.hosts[node].address());
        others().for_each(|other| host("main").partition(other));
        let error = state_topic::await_confirmed_leaders(&admin, &numbers()).await.expect_err("the ends are stale");
        assert!(error.is_retriable(), "{error}");

        others().for_each(|other| host("main").heal(other));
        state_topic::await_confirmed_leaders(&admin, &numbers()).await.expect("confirmed");
        assert!(state_topic::offset(&admin, &numbers()[0], OffsetSpec::Latest).await.expect("an end") > 0);
    });
}

#[test]
fn a_reader_of_state_that_reaches_only_a_healthy_leader_continues() {
    simulate(1, || async {
        let (cluster, node, ..) = prepare().await;
        let admin = admin().await;
        let others = cluster.hosts.iter().filter(|other| other.address() != cluster.hosts[node].address());
        others.for_each(|other| host("main").partition(other));
        until("the reader continues", async || state_topic::await_confirmed_leaders(&admin, &numbers()).await.is_ok())
            .await;
    });
}

/// Starts a cluster in which a random node leads the topic and coordinates groups. Also returns the node, the topic,
/// and connections to the node.
async fn prepare() -> (Cluster, usize, Uuid, [Connection; 4]) {
    let (cluster, admin) = (Voters::Apart.start(COORDINATORS), &admin().await);
    create_numbers(admin, &[]).await;
    let topic = id_of(admin, NUMBERS).await;
    let node = random::below(NODES as u64) as usize;
    nodes::lead(admin, node).await;
    commit(1).await;
    heal(&cluster).await;
    let connect = async || nodes::connect(node + 1).await.expect("the node runs");
    (cluster, node, topic, [connect().await, connect().await, connect().await, connect().await])
}

/// Milliseconds until a request has its response.
async fn time_ms<T>(request: impl Future<Output = Option<T>>) -> i64 {
    let began_ms = time::monotonic_ms();
    assert!(request.await.is_some(), "the connection stays open");
    time::monotonic_ms() - began_ms
}

async fn ends(connection: &Connection) -> Option<Vec<i64>> {
    nodes::list_offsets(connection, (NUMBERS, PARTITIONS), -1, TIMEOUT).await
}

/// Begins a share session with all partitions.
async fn share_fetch(connection: &Connection, topic_id: Uuid) -> Option<()> {
    let partition = |partition_index| FetchPartition { partition_index, ..FetchPartition::default() };
    let topic = FetchTopic { topic_id, partitions: (0..PARTITIONS).map(partition).collect(), ..FetchTopic::default() };
    let request = ShareFetchRequest {
        group_id: Some("sharers"),
        member_id: Some("member"),
        max_bytes: 1 << 20,
        max_records: 1,
        topics: vec![topic],
        ..ShareFetchRequest::default()
    };
    connection.request(&request, TIMEOUT).await.ok().map(drop)
}

/// Commits an offset for each group.
async fn commit(offset: i64) {
    let admin = admin().await;
    for group in GROUPS {
        until("the group commits", async || commit_offset(&admin, group, NUMBERS, offset).await.is_ok()).await;
    }
}

/// The committed offsets of the groups for which a broker responds without an error.
async fn committed(connection: &Connection) -> Option<Vec<i64>> {
    let offsets = nodes::group_offsets(connection, &GROUPS, false, TIMEOUT).await?;
    Some(offsets.into_iter().flatten().collect())
}
