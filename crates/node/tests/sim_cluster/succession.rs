//! Leaders follow one another while links between the brokers are slow or cut, so that replicas and metadata are
//! seconds behind. A record that any leader acknowledged, or returned to a consumer, stays.
//!
//! ```text
//!   all in sync ─> slow and cut links ─> an election ─> one node alone is left ─> the others return ─> … ─> all in sync ─> check
//! ```
//! The controller runs on a host without faults, so that it acts at once.

use std::time::Duration;

use ottla_client::admin::{ElectionType, NewTopic};
use ottla_client::{Admin, TopicPartition};
use ottla_env::sim::{Link, note};
use ottla_env::{random, task, time};
use tokio::sync::watch;

use crate::cluster::{CUT, Cluster, NODES, Voters, admin};
use crate::direct::{self, Committed};
use crate::load::{self, NUMBERS, PARTITIONS};
use crate::new_producers::{self, Duplicates};
use crate::nodes::{self, Ends};
use crate::{metadata, replicas, within};

/// Times at which all replicas are in sync.
const TRUCES: usize = 3;

/// Successions between two of these times.
const ROUNDS: usize = 3;

/// Idempotent producers at a time.
const NEW_PRODUCERS: usize = 2;

/// Longest wait for an election.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(3);

/// A follower that lags leaves the ISR soon.
pub(crate) const PROPERTIES: &str = "replica.lag.time.max.ms=1500\n";

pub(crate) async fn run() {
    while_records_are_committed(async |cluster, admin, committed| {
        for _ in 0..TRUCES {
            // Acknowledged records are in memory of two nodes at least, so one may lose its own.
            let weak = random::below(NODES as u64) as usize;
            for _ in 0..ROUNDS {
                succeed(cluster, admin, weak).await;
            }
            metadata::heal(cluster);
            within("all replicas are in sync", in_sync(admin)).await;
        }
        goes_on(cluster, committed).await;
    })
    .await;
}

/// Runs these faults in a cluster whose nodes have clients meanwhile, then checks the records that were committed.
pub(crate) async fn while_records_are_committed(faults: impl AsyncFnOnce(&mut Cluster, &Admin, &Committed)) {
    let cluster = Cluster::start_with(Voters::Apart, PROPERTIES);
    let cluster = commit_during(cluster, &[], faults).await;
    replicas::wait_until_equal(&cluster).await;
}

/// As [`while_records_are_committed`], with a topic of this configuration, whose replicas may differ.
pub(crate) async fn commit_during(
    mut cluster: Cluster,
    topic_config: &[(&str, &str)],
    faults: impl AsyncFnOnce(&mut Cluster, &Admin, &Committed),
) -> Cluster {
    let admin = admin().await;
    create_topic_with(&admin, topic_config).await;
    let topic_id = admin.describe_topics(&[NUMBERS.to_owned()]).await.expect("a broker answers")[0].id;
    let (committed, ends, (stopping, stopped)) = (Committed::default(), Ends::default(), watch::channel(false));
    let mut clients = Vec::new();
    for node in 1..=NODES {
        let ends = nodes::watch_ends_at(node, ends.clone(), stopped.clone());
        clients.push(task::spawn("end offsets of a node", ends));
        let producer = direct::produce_to(node, topic_id, committed.clone(), stopped.clone());
        clients.push(task::spawn("producer", producer));
        clients.push(task::spawn("consumer", direct::read_from(node, topic_id, committed.clone(), stopped.clone())));
    }
    let duplicates = Duplicates::default();
    for _ in 0..NEW_PRODUCERS {
        let producers = new_producers::produce(committed.clone(), duplicates.clone(), stopped.clone());
        clients.push(task::spawn("new producers", producers));
    }
    faults(&mut cluster, &admin, &committed).await;
    within("all replicas are in sync", in_sync(&admin)).await;
    stopping.send_replace(true);
    for client in clients {
        client.await.expect("a client ends without a panic");
    }
    let found = within("the topic can be read to its end", async {
        load::all(NUMBERS, &crate::ends(&admin, NUMBERS).await).await
    });
    let (found, committed) = (found.await, committed.records());
    for (place, value) in &committed {
        assert_eq!(found.get(place), Some(value), "{NUMBERS} {place:?} was committed as {value}");
    }
    new_producers::check(&duplicates, &found);
    note(&format!("{} records were committed", committed.len()));
    cluster
}

/// Expects new committed records while two brokers cannot reach each other, and while one has ended or hangs.
async fn goes_on(cluster: &mut Cluster, committed: &Committed) {
    let has_more = async || {
        let before = committed.count();
        while (0..PARTITIONS as usize).any(|partition| committed.count()[partition] < before[partition] + 20) {
            time::sleep(Duration::from_millis(100)).await;
        }
    };
    // Each broker is in one of these pairs, so each leader loses a follower.
    for (node, other) in [(0, 1), (1, 2)] {
        cluster.separate(node, other);
        within("a follower out of reach leaves the ISR", has_more()).await;
        cluster.heal();
    }
    for node in 0..NODES {
        // A node that hangs closes no connections: its session has to end.
        if random::below(2) == 0 {
            cluster.kill(node);
        } else {
            cluster.pause(node);
        }
        within("another broker leads", has_more()).await;
        metadata::heal(cluster);
    }
}

/// Disturbs the replication, lets a leader be elected, and leaves one node alone for a while. `weak` loses its power in
/// place of a kill.
pub(crate) async fn succeed(cluster: &mut Cluster, admin: &Admin, weak: usize) {
    (0..NODES).for_each(|node| disturb(cluster, node));
    time::sleep(Duration::from_millis(random::below(4000))).await;
    // What the links held back arrives late, and what follows does not.
    disturb(cluster, random::below(NODES as u64) as usize);
    time::sleep(Duration::from_millis(random::below(1000))).await;
    if random::below(2) == 0 {
        let partition = random::below(PARTITIONS as u64) as i32;
        elect(admin, partition, random::below(NODES as u64) as usize).await;
        time::sleep(Duration::from_millis(random::below(1000))).await;
    }
    let left = random::below(NODES as u64) as usize;
    note(&format!("node {} is left", left + 1));
    for node in (0..NODES).filter(|node| *node != left) {
        if node == weak {
            cluster.cut_power(node);
        } else {
            cluster.kill(node);
        }
        time::sleep(Duration::from_millis(random::below(2) * random::below(1000))).await;
    }
    time::sleep(Duration::from_millis(random::below(2000))).await;
    if random::below(2) == 0 {
        cluster.heal();
    }
    for node in 0..NODES {
        if !cluster.is_up(node) {
            cluster.run(node);
            time::sleep(Duration::from_millis(random::below(2) * random::below(2000))).await;
        }
    }
}

/// Gives each link of a node, to the other brokers and to the controller, a state of its own. A cut link holds back
/// what is on its way.
fn disturb(cluster: &Cluster, node: usize) {
    for other in (0..NODES).filter(|other| *other != node) {
        cluster.set_link(node, other, any_link());
        cluster.set_link(other, node, any_link());
    }
    cluster.set_controller_links(node, any_link(), any_link());
}

fn any_link() -> Link {
    match random::below(4) {
        0 => CUT,
        1 => Link { min_latency_ns: 100_000_000, max_latency_ns: 1_000_000_000, cut: false },
        _ => Link::default(),
    }
}

/// Makes a node the preferred leader of a partition, and elects it if it is in sync.
pub(crate) async fn elect(admin: &Admin, partition: i32, node: usize) {
    let partition = TopicPartition::new(NUMBERS, partition);
    let mut replicas: Vec<i32> = (1..=NODES as i32).collect();
    replicas.rotate_left(node);
    note(&format!("electing node {} for {partition}", node + 1));
    let elect = async {
        // A request that fails changes nothing, or its change is as good.
        let _ = admin.alter_partition_reassignments(&[(partition.clone(), Some(replicas))].into()).await;
        let _ = admin.elect_leaders(ElectionType::Preferred, &[partition]).await;
    };
    // No broker answers while the links to the controller are cut, and nodes that start give up after a minute.
    let _ = time::timeout(ELECTION_TIMEOUT, elect).await;
}

/// Creates the topic `numbers`.
pub(crate) async fn create_topic(admin: &Admin) {
    create_topic_with(admin, &[]).await;
}

pub(crate) async fn create_topic_with(admin: &Admin, configs: &[(&str, &str)]) {
    let configs = configs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
    let topic = NewTopic { name: NUMBERS.to_owned(), partitions: Some(PARTITIONS), configs, ..NewTopic::default() };
    while !is_in_sync(admin).await {
        let _ = admin.create_topics(std::slice::from_ref(&topic), false).await;
        time::sleep(Duration::from_millis(100)).await;
    }
}

/// Waits until all replicas are in sync.
pub(crate) async fn in_sync(admin: &Admin) {
    // Until then a node that was cut off may answer from old metadata.
    time::sleep(Duration::from_millis(3000)).await;
    while !is_in_sync(admin).await {
        time::sleep(Duration::from_millis(200)).await;
    }
}

async fn is_in_sync(admin: &Admin) -> bool {
    let topics = admin.list_topics().await.unwrap_or_default();
    let exists = topics.iter().any(|topic| &*topic.name == NUMBERS && !topic.partitions.is_empty());
    exists && topics.iter().flat_map(|topic| &topic.partitions).all(|p| p.isr.len() == NODES)
}
