//! The active controller ends, stands still or is busy. What counts is the time until a client of another node has its
//! next topic.

use ottla_protocol::messages::create_topics_request::{CreatableTopic, CreateTopicsRequest};

use super::*;

/// Runs of each fault.
const SEEDS: u64 = 12;

/// A healthy cluster runs for so long before a fault.
const BEFORE: Duration = Duration::from_secs(5);

/// How long a busy cluster is watched.
const BUSY: Duration = Duration::from_secs(120);

/// Longest wait for a processor or a disk on a busy machine, for each message.
const BUSY_LINK: Link = Link { min_latency_ns: 0, max_latency_ns: 500_000_000, cut: false };
const BUSY_DISK: Duration = Duration::from_millis(300);

/// Creates a topic of one partition. Returns whether it exists: the response to an earlier request may be lost.
async fn is_created(connection: &Connection, name: &str) -> bool {
    let topic = CreatableTopic { name, num_partitions: 1, replication_factor: 2, ..CreatableTopic::default() };
    let request = CreateTopicsRequest { topics: vec![topic], ..CreateTopicsRequest::default() };
    let Ok(response) = connection.request(&request, Duration::from_secs(30)).await else { return false };
    response.decode().expect("a response").topics.iter().all(|topic| {
        topic.error_code == ErrorCode::None.code() || topic.error_code == ErrorCode::TopicAlreadyExists.code()
    })
}

/// Checks the time from a fault of the active controller until a topic is created through each of the other nodes.
fn check_wait(fault: fn(&Cluster, usize), most_ms: i64) {
    let wait_ms = |seed| {
        with_seeded_cluster(seed, "", async move |cluster, admin| {
            time::sleep(BEFORE).await;
            let active = index(quorum_leader(admin).await.expect("a leader"));
            let other = (active + 1 + seed as usize % 2) % NODES;
            let connection = nodes::connect(other + 1).await.expect("another node answers");
            assert!(is_created(&connection, "before").await);
            fault(cluster, active);
            wait_for(async || is_created(&connection, "next").await).await
        })
    };
    let waits: Vec<i64> = (1..=SEEDS).map(wait_ms).collect();
    println!("the next topic was created after these milliseconds: {waits:?}");
    assert!(waits.iter().all(|ms| *ms <= most_ms), "{waits:?} ms, at most {most_ms}");
}

#[test]
fn a_topic_is_created_soon_after_the_active_controller_was_killed() {
    check_wait(Cluster::kill, 200);
}

#[test]
fn a_topic_is_created_soon_after_the_active_controller_stopped_answering() {
    check_wait(Cluster::disconnect, 4_000);
}

/// Other controllers remembered the silence, and the next active one fenced the broker at once.
#[test]
fn a_broker_that_answers_again_keeps_its_partitions_in_an_election() {
    with_cluster("", async |cluster, admin| {
        let active = quorum_leader(admin).await.expect("a leader");
        let [next, silent] = [1, 2, 3].into_iter().filter(|id| *id != active).collect::<Vec<_>>()[..] else {
            panic!("there are three nodes");
        };
        let is_listed = async || nodes::known_brokers(index(next) + 1).await.contains(&silent);
        wait_for(is_listed).await;
        time::sleep(BEFORE).await;
        cluster.disconnect(index(silent));
        wait_for(async || !is_listed().await).await;
        cluster.heal();
        wait_for(is_listed).await;
        create(admin, &[silent, next], "1").await;
        wait_for(async || partition(admin).await == Some((silent, 2))).await;
        time::sleep(BEFORE).await;
        cluster.kill(index(active));
        wait_for(async || quorum_leader(admin).await.is_some_and(|id| id != active)).await;
        assert_eq!(quorum_leader(admin).await, Some(next), "the silent broker's own controller would not fence it");
        time::sleep(BEFORE).await;
        assert_eq!(partition(admin).await, Some((silent, 2)));
    });
}

/// Three clients create the same topics at the same time, while all nodes lose power again and again.
#[test]
fn the_id_of_a_topic_never_changes() {
    with_cluster("", async |cluster, examiner| {
        let told = Mutex::new(BTreeMap::new());
        let list = async |admin: &Admin| {
            let topics = admin.list_topics().await.unwrap_or_default();
            BTreeMap::from_iter(topics.iter().map(|topic| (topic.name.to_string(), topic.id)))
        };
        let client = async || {
            let admin = admin().await;
            while time::monotonic_ms() < 20_000 {
                let topic = new_topic(&format!("made-{}", time::monotonic_ms() / 600), &[&[1]], &[]);
                let created = admin.create_topics(&[topic], false).await.unwrap_or_default();
                let created = created.into_iter().filter_map(|(name, result)| Some((name, result.ok()?.id)));
                for (name, id) in created.chain(list(&admin).await) {
                    assert_eq!(*told.lock().entry(name.clone()).or_insert(id), id, "{name}");
                }
                pause(0, 300).await;
            }
        };
        let outages = async {
            for _ in 0..5 {
                pause(2_000, 3_000).await;
                (0..NODES).for_each(|node| cluster.cut_power(node));
                cluster.recover();
            }
        };
        tokio::join!(client(), client(), client(), outages);
        let told = told.into_inner();
        assert!(told.len() > 3, "{told:?}");
        let are_kept = |found: BTreeMap<String, Uuid>| told.iter().all(|(name, id)| found.get(name) == Some(id));
        until("each reported topic exists", async || are_kept(list(examiner).await)).await;
    });
}

/// The newest epoch of the quorum that a voter stores.
fn newest_epoch(cluster: &Cluster) -> i64 {
    cluster.hosts.iter().filter_map(|host| quorum_state(host, DATA)["leaderEpoch"].as_i64()).max().expect("an epoch")
}

/// Nodes and disks answer late, but they answer.
#[test]
fn a_busy_cluster_keeps_its_controller() {
    for seed in 1..=4 {
        with_seeded_cluster(seed, "", async move |cluster, _| {
            time::sleep(BEFORE).await;
            let before = newest_epoch(cluster);
            for node in 0..NODES {
                cluster.hosts[node].set_disk_delay(BUSY_DISK);
                cluster.set_broker_links(node, BUSY_LINK, BUSY_LINK);
            }
            time::sleep(BUSY).await;
            let elections = newest_epoch(cluster) - before;
            assert!(elections <= 1, "seed {seed}: {elections} elections in {BUSY:?}");
        });
    }
}
