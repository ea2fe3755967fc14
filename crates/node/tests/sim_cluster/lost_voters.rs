//! Most voters lose their disks, and the operator runs `ottla storage recover`. Each test covers both kinds of quorum.

use std::time::Duration;

use ottla_client::TopicPartition;
use ottla_client::admin::ElectionType;
use ottla_controller::recovery::{Plan, Recovery};
use ottla_env::sim::DiskOperation;
use ottla_env::{fs, random, time};

use crate::cluster::{DATA, admin};
use crate::layout::{Layout, Nodes, count, create, endpoint, leadership, node, topic, write};
use crate::process::CLUSTER_ID;
use crate::simulate;
use crate::workload::until;

const ALL: &[i32] = &[1, 2, 3];
const LOG: &str = "__cluster_metadata-0";
/// Where a lost disk remains.
const OLD: &str = "/old";
/// Virtual time for several elections.
const ELECTIONS: Duration = Duration::from_secs(8);

/// Starts a cluster whose topic `t` has five records, and broker 2 as its leader.
async fn start(brokers: &'static [i32], voters: &'static [i32], is_dynamic: bool) -> Nodes {
    let properties = ["", "metadata.log.max.snapshot.interval.ms=1000\n"][random::below(2) as usize];
    let nodes = Layout { brokers, voters, is_dynamic, properties }.start().await;
    create(topic("t", &[2, 3, 1], &[("min.insync.replicas", "2"), ("flush.messages", "1")]), 5).await;
    nodes
}

async fn lose(nodes: &mut Nodes, lost: &[i32]) {
    for id in lost {
        nodes.kill(*id);
        node(*id).enter(|| fs::rename(DATA, OLD).and_then(|()| fs::sync_dir("/"))).expect("renamed");
    }
    time::sleep(ELECTIONS).await;
}

/// Runs the command on a node, with copies of the metadata logs of the nodes `from`.
async fn recover(nodes: &Nodes, id: i32, lost: &[i32], from: &[i32]) -> Result<Plan, String> {
    let copies = from.iter().map(|source| copy(*source, id).into()).collect();
    let (config, lost) = (nodes.layout.config(id), lost.iter().copied().collect());
    let command = node(id).spawn("recover", async move {
        let (cluster_id, endpoint) = (CLUSTER_ID.to_owned(), endpoint(id));
        let recovery = Recovery {
            config: &config,
            cluster_id,
            lost,
            copies,
            endpoint,
            controller_security: None,
            broker_security: None,
        };
        recovery.execute().await.map_err(|error| error.to_string())
    });
    command.await.expect("the command ends")
}

fn copy(from: i32, to: i32) -> String {
    let dir = format!("/copy-{from}");
    node(to).enter(|| fs::create_dir_all(format!("{dir}/{LOG}"))).expect("created");
    let files = node(from).enter(|| fs::read_dir(format!("{DATA}/{LOG}"))).expect("listed");
    for name in files.iter().map(|file| format!("{LOG}/{}", file.name)).chain(["meta.properties".to_owned()]) {
        let bytes = node(from).enter(|| fs::read(format!("{DATA}/{name}"))).expect("read");
        node(to).enter(|| fs::write_atomically(format!("{dir}/{name}"), bytes)).expect("written");
    }
    dir
}

#[track_caller]
fn assert_refused(result: Result<Plan, String>, text: &str) {
    let error = result.map(drop).expect_err(text);
    assert!(error.contains(text), "{error}");
}

/// Formats and starts lost nodes.
async fn replace(nodes: &mut Nodes, ids: &[i32]) {
    for id in ids {
        assert!(matches!(recover(nodes, *id, ids, &[]).await.expect("formatted"), Plan::Format));
        nodes.run(*id);
    }
}

/// Checks that all voters and replicas return, and that `t` has its records and accepts more.
async fn check(nodes: &Nodes) {
    until("all voters have caught up", async || {
        let Ok(quorum) = admin().await.describe_quorum().await else { return false };
        let current = quorum.voters.iter().filter(|voter| voter.log_end_offset >= quorum.high_watermark.max(1));
        current.count() == nodes.layout.voters.len()
    })
    .await;
    until("all replicas are in sync", async || leadership("t").await.is_some_and(|(_, isr)| isr == 3)).await;
    write("t", 1).await;
    assert_eq!(count("t").await, 6);
}

#[test]
fn the_lost_voters_may_start_before_the_survivor() {
    async fn run(is_dynamic: bool) {
        let mut nodes = start(ALL, ALL, is_dynamic).await;
        lose(&mut nodes, &[2, 3]).await;
        assert_refused(recover(&nodes, 1, &[2, 3], &[]).await, "stop it first");
        nodes.stop(1).await;
        assert_refused(recover(&nodes, 1, &[2], &[]).await, "are a majority");
        assert_refused(recover(&nodes, 1, &[1, 2], &[]).await, "has a metadata log");
        recover(&nodes, 1, &[2, 3], &[]).await.expect("recovered");
        replace(&mut nodes, &[2, 3]).await;
        time::sleep(ELECTIONS).await;
        assert!(crate::nodes::known_brokers(2).await.is_empty(), "the empty voters form no cluster");
        nodes.run(1);
        check(&nodes).await;
    }
    simulate(1, || run(false));
    simulate(1, || run(true));
}

#[test]
fn the_newer_metadata_of_a_broker_is_kept() {
    async fn run(is_dynamic: bool) {
        let mut nodes = start(ALL, &[4, 5, 6], is_dynamic).await;
        nodes.kill(4);
        create(topic("late", ALL, &[]), 3).await;
        assert_refused(recover(&nodes, 4, &[5, 6], &[]).await, "is its leader");
        lose(&mut nodes, &[5, 6]).await;
        assert_refused(recover(&nodes, 4, &[5, 6], &[]).await, "has newer metadata");
        assert_refused(recover(&nodes, 4, &[1, 5, 6], &[]).await, "it is running");
        nodes.kill(3);
        assert_refused(recover(&nodes, 4, &[5, 6], &[1]).await, "node 3: ");
        recover(&nodes, 4, &[5, 6], &[1, 3]).await.expect("recovered");
        nodes.run(3);
        nodes.run(4);
        replace(&mut nodes, &[5, 6]).await;
        check(&nodes).await;
        assert_eq!(count("late").await, 3);
    }
    simulate(1, || run(false));
    simulate(1, || run(true));
}

#[test]
fn only_one_of_two_surviving_voters_recovers() {
    async fn run(is_dynamic: bool) {
        let (mut nodes, lost) = (start(ALL, &[1, 2, 3, 4, 5], is_dynamic).await, &[3, 4, 5]);
        nodes.kill(1);
        create(topic("late", &[3, 2], &[]), 3).await;
        lose(&mut nodes, lost).await;
        nodes.kill(2);
        assert_refused(recover(&nodes, 2, lost, &[1]).await, "on node 1");
        nodes.run(2);
        time::sleep(ELECTIONS).await;
        assert_refused(recover(&nodes, 1, lost, &[]).await, "node 2 has newer metadata");
        recover(&nodes, 1, lost, &[2]).await.expect("recovered");
        replace(&mut nodes, lost).await;
        time::sleep(ELECTIONS).await;
        nodes.run(1);
        check(&nodes).await;
        assert_eq!(count("late").await, 3);
    }
    simulate(1, || run(false));
    simulate(1, || run(true));
}

#[test]
fn a_broker_has_the_metadata_if_all_voters_are_lost() {
    async fn run(voters: &'static [i32], is_dynamic: bool) {
        let mut nodes = start(ALL, voters, is_dynamic).await;
        lose(&mut nodes, voters).await;
        recover(&nodes, 4, voters, &[1]).await.expect("recovered");
        nodes.run(4);
        replace(&mut nodes, &voters[1..]).await;
        check(&nodes).await;
    }
    simulate(1, || run(&[4], false));
    simulate(1, || run(&[4, 5, 6], true));
}

#[test]
fn an_interrupted_recovery_can_be_repeated() {
    async fn run(is_dynamic: bool) {
        let mut nodes = start(ALL, ALL, is_dynamic).await;
        lose(&mut nodes, &[2, 3]).await;
        nodes.kill(1);
        let tear_append = || {
            let segment = fs::File::open_rw(format!("{DATA}/{LOG}/{:020}.log", 0))?;
            segment.write_all_at(&[7; 30], segment.len()?)?;
            segment.sync_all()
        };
        node(1).enter(tear_append).expect("written");
        for id in ALL {
            for nth in 1.. {
                node(*id).power_cut();
                node(*id).fail_disk_at(DiskOperation::Sync, nth);
                match recover(&nodes, *id, &[2, 3], &[]).await {
                    Err(error) if !error.contains("needs no recovery") => assert!(nth < 50, "{error}"),
                    _ => break,
                }
            }
            node(*id).fail_disk_at(DiskOperation::Sync, u64::MAX);
            node(*id).power_cut();
        }
        ALL.iter().for_each(|id| nodes.run(*id));
        check(&nodes).await;
    }
    simulate(1, || run(false));
    simulate(1, || run(true));
}

#[test]
fn an_old_disk_with_a_longer_log_follows_the_recovered_quorum() {
    async fn run(is_dynamic: bool) {
        let mut nodes = start(ALL, ALL, is_dynamic).await;
        nodes.kill(1);
        create(topic("late", &[2, 3], &[]), 3).await;
        lose(&mut nodes, &[2, 3]).await;
        recover(&nodes, 1, &[2, 3], &[]).await.expect("recovered");
        node(2).enter(|| fs::rename(OLD, DATA)).expect("renamed");
        nodes.run(2);
        replace(&mut nodes, &[3]).await;
        time::sleep(ELECTIONS).await;
        nodes.run(1);
        check(&nodes).await;
        let entries = node(2).enter(|| fs::read_dir(DATA)).expect("listed");
        assert!(entries.iter().any(|entry| entry.name.starts_with("late-0") && entry.name.ends_with("-stray")));
    }
    simulate(1, || run(false));
    simulate(1, || run(true));
}

/// The recovered metadata still lists the survivor as in sync.
#[test]
fn records_that_only_a_returning_disk_has_are_served_or_set_aside() {
    simulate(2, || async {
        let mut nodes = start(ALL, ALL, random::below(2) == 0).await;
        nodes.kill(1);
        write("t", 2).await;
        nodes.stop(2).await;
        lose(&mut nodes, &[2, 3]).await;
        recover(&nodes, 1, &[2, 3], &[]).await.expect("recovered");
        node(2).enter(|| fs::rename(OLD, DATA)).expect("renamed");
        nodes.run(1);
        nodes.run(2);
        replace(&mut nodes, &[3]).await;
        until("all replicas are in sync", async || leadership("t").await.is_some_and(|(_, isr)| isr == 3)).await;
        write("t", 1).await;
        assert!(count("t").await == 8 || crate::damage::files::has_strays(&node(2)));
    });
}

#[test]
fn an_unclean_election_prefers_a_surviving_replica_to_an_empty_disk() {
    async fn run(is_dynamic: bool) {
        let mut nodes = start(ALL, &[2, 3, 4], is_dynamic).await;
        create(topic("single", &[2], &[]), 1).await;
        nodes.stop(1).await;
        until("broker 1 has left the ISR", async || leadership("t").await == Some((2, 2))).await;
        lose(&mut nodes, &[2, 3]).await;
        nodes.kill(4);
        let Plan::Recover(quorum) = recover(&nodes, 4, &[2, 3], &[1]).await.expect("recovered") else { panic!() };
        assert_eq!([quorum.partitions.out_of_sync, quorum.partitions.without_replica], [["t-0"], ["single-0"]]);
        nodes.run(4);
        replace(&mut nodes, &[2, 3]).await;
        time::sleep(ELECTIONS).await;
        nodes.run(1);
        until("all brokers are active", async || crate::nodes::known_brokers(1).await.len() == 3).await;
        assert_eq!(leadership("t").await, Some((-1, 0)));
        admin().await.elect_leaders(ElectionType::Unclean, &[TopicPartition::new("t", 0)]).await.expect("elected");
        check(&nodes).await;
        assert_eq!(count("single").await, 0);
    }
    simulate(1, || run(false));
    simulate(1, || run(true));
}

#[test]
fn voters_that_lose_only_their_metadata_logs_keep_their_partitions() {
    async fn run(is_dynamic: bool) {
        let mut nodes = start(ALL, ALL, is_dynamic).await;
        create(topic("theirs", &[2, 3], &[]), 3).await;
        ALL.iter().for_each(|id| nodes.kill(*id));
        for id in [2, 3] {
            node(id).enter(|| fs::remove_dir_all(format!("{DATA}/{LOG}"))).expect("removed");
        }
        recover(&nodes, 1, &[2, 3], &[]).await.expect("recovered");
        nodes.run(1);
        replace(&mut nodes, &[2, 3]).await;
        check(&nodes).await;
        assert_eq!(count("theirs").await, 3);
    }
    simulate(1, || run(false));
    simulate(1, || run(true));
}
