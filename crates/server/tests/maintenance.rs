//! Routine work: removing a broker, managing moves, restarting safely, and finding a client.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::time::Duration;

use ottla_balance::placement::Move;
use ottla_balance::{reassign, throttle};
use ottla_client::admin::{ConfigResource, NewTopic};
use ottla_client::{Admin, ErrorCode, ProducerRecord, TopicPartition};
use ottla_env::{task, time};
use serde_json::{Value, json};

use crate::cluster::{Cluster, with_cluster};
use crate::command_line::Running;
use crate::mcp::Client;
use crate::support::{Ran, eventually, ottla, with_node};

const ROLES: [&str; 3] = ["broker,controller", "broker", "broker"];

fn words<'a>(line: &'a str, broker: &'a str) -> Vec<&'a str> {
    line.split(' ').chain(["-b", broker]).collect()
}

fn run(line: &str, broker: &str) -> Ran {
    ottla(words(line, broker))
}

#[track_caller]
fn json_of(line: &str, broker: &str) -> Value {
    let ran = run(&format!("{line} -o json"), broker);
    serde_json::from_str(&ran.stdout).unwrap_or_else(|_| panic!("{line}: {}", ran.stderr))
}

async fn moving(admin: &Admin) -> usize {
    admin.list_partition_reassignments().await.unwrap().len()
}

async fn is_throttled(admin: &Admin) -> bool {
    let entries = admin.describe_configs(&ConfigResource::Broker(Some(1))).await.unwrap();
    entries
        .iter()
        .any(|entry| entry.name == "leader.replication.throttled.rate" && entry.source.name().contains("DYNAMIC"))
}

/// A topic of 3 MB on broker 3. A throttle begins after the first fetch, which has 1 MB.
async fn filled(cluster: &Cluster) -> Admin {
    cluster.assign("t", &[&[3]]).await;
    cluster.fill("t", 300).await;
    cluster.admin().await
}

#[test]
fn a_removal_is_canceled_interrupted_and_resumed() {
    with_cluster(ROLES, |mut cluster| async move {
        let (admin, broker) = (filled(&cluster).await, cluster.brokers[0].clone());
        let planned = json_of("cluster remove 3", &broker);
        assert_eq!((planned["steps"].as_array().unwrap().len(), &planned["moves"][0]["from"]), (5, &json!([3])));
        assert!(!admin.is_cordoned(3).await.unwrap(), "a plan changes nothing");
        assert!(run("cluster remove 1", &broker).stderr.contains("controller.quorum.voters"));
        assert!(run("cluster remove 7", &broker).stderr.contains("no broker or voter 7"));

        let slowly = words("cluster remove 3 --execute --throttle 20KB", &broker);
        let mut canceled = Running::start(&slowly);
        canceled.says("1 partition left").await;
        assert_eq!(run("cluster remove 3 --cancel", &broker).code, Some(0));
        assert_eq!(canceled.code().await, Some(1), "{}", canceled.told());
        assert_eq!(cluster.replicas("t").await, [[3]]);
        assert!(!admin.is_cordoned(3).await.unwrap() && !is_throttled(&admin).await);

        let interrupted = Running::start(&slowly);
        interrupted.says("1 partition left").await;
        drop(interrupted);
        cluster.create_topic(NewTopic { name: "new".into(), partitions: Some(9), ..NewTopic::default() }).await;
        assert!(!cluster.replicas("new").await.concat().contains(&3));
        let mut resumed = Running::start(&words("cluster remove 3 --execute --throttle 100MB", &broker));
        resumed.says("stop it now").await;
        cluster.nodes[2].stop().await.unwrap();
        assert_eq!(resumed.code().await, Some(0), "{}", resumed.told());
        eventually("it is unregistered", async || admin.describe_cluster().await.unwrap().brokers.len() == 2).await;
        assert!(!is_throttled(&admin).await);
        assert_eq!(run("consume t --from-beginning -n 300", &broker).code, Some(0));

        cluster.nodes[2].start().await.unwrap();
        let is_open = async || admin.is_cordoned(3).await.is_ok_and(|is_cordoned| !is_cordoned);
        eventually("a new broker with its ID is not cordoned", is_open).await;
    });
}

#[test]
fn the_replicas_of_an_unregistered_broker_are_found_and_moved() {
    with_cluster(ROLES, |mut cluster| async move {
        let (admin, broker) = (cluster.admin().await, cluster.brokers[0].clone());
        cluster.assign("t", &[&[1, 3]]).await;
        cluster.assign("solo", &[&[3]]).await;
        cluster.nodes[2].stop().await.unwrap();
        eventually("it is unregistered", async || admin.unregister_broker(3).await.is_ok()).await;
        eventually("it is named", async || run("doctor", &broker).stdout.contains("cluster remove 3 --execute")).await;
        let refused = run("cluster remove 3 --execute", &broker).stderr;
        assert!(refused.contains("no online replica has all records of solo-0"), "{refused}");
        assert_eq!((moving(&admin).await, run("topic delete solo --yes", &broker).code), (0, Some(0)));
        eventually("it is removed", async || run("cluster remove 3 --execute", &broker).code == Some(0)).await;
        assert_eq!(cluster.replicas("t").await, [[1, 2]]);
    });
}

#[test]
fn a_move_that_is_slower_than_the_writes_says_so_and_is_no_under_replication() {
    with_cluster(ROLES, |cluster| async move {
        let (admin, broker) = (filled(&cluster).await, cluster.brokers[0].clone());
        assert!(run("cluster moves --throttle 1MB", &broker).stderr.contains("no reassignment is in progress"));
        let mut reassigning =
            Running::start(&words("cluster reassign t --brokers 1 --execute --throttle 20KB", &broker));
        eventually("the replica moves", async || moving(&admin).await == 1).await;
        let idle = json_of("cluster moves", &broker)["moves"][0].clone();
        assert!(idle["bytes"].as_u64() > Some(3_000_000) && idle["remaining_ms"].as_u64() > Some(30_000), "{idle}");
        assert_eq!(json_of("top --once -i 1", &broker)["partitions"], json!([]));

        let producer = cluster.producer(&[]).await;
        let writes = task::spawn("writes", async move {
            loop {
                producer.send(ProducerRecord::new("t", &[7; 10_000])).await.unwrap().wait().await.unwrap();
                time::sleep(Duration::from_millis(20)).await;
            }
        });
        let writes = writes.abort_on_drop();
        reassigning.says("t-0 cannot complete: slower than the writes").await;
        eventually("doctor reports it", async || run("doctor", &broker).stdout.contains("cannot complete")).await;
        drop(writes);

        assert!(run("cluster moves --cancel", &broker).stderr.contains("add --execute") && moving(&admin).await == 1);
        assert_eq!(json_of("cluster moves t --cancel --execute", &broker)["cancelled"], 1);
        assert_eq!(reassigning.code().await, Some(1), "{}", reassigning.told());
        assert!(reassigning.told().contains("moved 0 partitions"), "{}", reassigning.told());

        let interrupted = Running::start(&words("cluster reassign t --brokers 2 --execute --throttle 1", &broker));
        eventually("the replica moves", async || moving(&admin).await == 1).await;
        drop(interrupted);
        assert_eq!(json_of("cluster moves --throttle 100MB --wait", &broker)["moves"], json!([]));
        eventually("it has arrived", async || cluster.replicas("t").await == [[2]] && !is_throttled(&admin).await)
            .await;

        // A plan from outdated metadata has a replica too many, and its topic's deletion leaves only the rates.
        let stale = [Move { partition: TopicPartition::new("t", 0), from: vec![2, 3], to: vec![2, 1] }];
        throttle::set(&admin, &stale, 1).await.unwrap();
        let refused = reassign::start(&admin, &stale).await.unwrap();
        assert_eq!(refused[0].code(), Some(ErrorCode::InvalidReplicationFactor));
        assert_eq!(run("topic delete t --yes", &broker).code, Some(0));
        assert_eq!(run("cluster moves --wait", &broker).code, Some(0));
        assert!(is_throttled(&admin).await, "rates without topics are removed only on request");
        assert_eq!(run("cluster moves --no-throttle", &broker).code, Some(0));
        eventually("the rates are removed", async || !is_throttled(&admin).await).await;
    });
}

#[test]
fn only_one_node_may_stop_at_a_time() {
    with_cluster(["broker,controller"; 3], |mut cluster| async move {
        let broker = cluster.brokers[0].clone();
        cluster.assign("t", &[&[1, 2, 3]]).await;
        cluster.assign("single", &[&[2]]).await;
        assert_eq!(run("cluster can-stop 3 --wait", &broker).stdout, "node 3 may stop\n");
        let refused = run("cluster can-stop 2 --wait", &broker);
        assert!(refused.code == Some(8) && refused.stdout.contains("would be offline: single-0"), "{}", refused.stdout);
        assert_eq!(run("cluster can-stop 2 --wait --allow-downtime", &broker).code, Some(0));

        // The metadata still lists the broker as healthy.
        cluster.nodes[2].kill().unwrap();
        let refused = Client::start(&broker, &[]).get("check_node_stop", json!({ "node": 1 }));
        assert!(refused["may_stop"] == false && refused["obstacles"][0].is_string(), "{refused}");
        let mut waiting = Running::start(&words("cluster can-stop 1 --wait", &broker));
        waiting.says("broker 3 is fenced").await;
        assert_eq!(run("cluster can-stop 3 --wait", &broker).code, Some(0));
        cluster.nodes[2].start().await.unwrap();
        assert_eq!(waiting.code().await, Some(0), "{}", waiting.told());
    });
}

#[test]
fn clients_are_listed_with_their_requests_errors_and_throttle_time() {
    with_node(&[], |node| async move {
        let broker = node.server.address().to_string();
        node.create("t", &[]).await;
        assert_eq!(run("quota set --client-id greedy producer_byte_rate=10000", &broker).code, Some(0));
        let mut config = node.client();
        config.set("client.id", "chatty").unwrap();
        let chatty = Admin::connect(&config).await.unwrap();
        for _ in 0..200 {
            chatty.describe_topics(&["missing".to_owned()]).await.unwrap();
        }
        drop(chatty);
        let greedy = node.producer(&[("client.id", "greedy")]).await;
        greedy.send(ProducerRecord::new("t", &vec![7; 200_000])).await.unwrap().wait().await.unwrap();

        let mut assistant = Client::start(&broker, &[]);
        for listed in [
            json_of("cluster clients", &broker),
            json_of("top --once -i 1", &broker),
            assistant.get("list_clients", json!({})),
        ] {
            let clients = listed["clients"].as_array().unwrap();
            let (chatty, greedy) = (&clients[0], clients.iter().find(|one| one["client_id"] == "greedy").unwrap());
            assert!(
                chatty["client_id"] == "chatty" && chatty["requests"]["Metadata"].as_u64() >= Some(200),
                "{chatty}"
            );
            assert_eq!((&chatty["errors"], &chatty["last_error"]), (&json!(200), &json!("UNKNOWN_TOPIC_OR_PARTITION")));
            assert!(
                greedy["throttled_ms"].as_u64() > Some(1_000) && greedy["connections"].as_u64() > Some(0),
                "{greedy}"
            );
        }
        assert!(run("cluster clients --sort throttled", &broker).stdout.lines().nth(2).unwrap().starts_with("greedy"));
    });
}

#[test]
fn an_emptied_topic_without_a_commit_leaves_a_group_up_to_date() {
    with_node(
        &[("ottla.http.listener", "127.0.0.1:0"), ("group.initial.rebalance.delay.ms", "0")],
        |node| async move {
            let broker = node.server.address().to_string();
            for topic in ["busy", "emptied"] {
                node.create(topic, &[]).await;
                node.fill(topic, 1, 1).await;
            }
            let admin = node.admin().await;
            admin.delete_records(&[(TopicPartition::new("emptied", 0), -1)].into()).await.unwrap();
            let mut consumer =
                node.consumer("g", &[("auto.offset.reset", "earliest"), ("enable.auto.commit", "false")]).await;
            consumer.subscribe(["busy", "emptied"]).unwrap();
            consumer.recv().await.unwrap();
            let offsets = [(TopicPartition::new("busy", 0), ottla_client::OffsetAndMetadata::new(1))].into();
            consumer.commit_offsets(offsets).await.unwrap();
            let explained = json_of("group explain g", &broker);
            assert_eq!(
                (&explained["status"]["verdict"], &explained["is_lag_partial"]),
                (&json!("up_to_date"), &json!(false))
            );
            assert_eq!(json_of("top --once -i 1", &broker)["groups"][0]["is_lag_partial"], false);
            let http = crate::support::http::address(&node).unwrap();
            eventually("the coordinator agrees", async || {
                crate::support::http::get(http, "/metrics")
                    .await
                    .body
                    .contains("ottla_consumergroup_lag_partial{consumergroup=\"g\"} 0")
            })
            .await;
        },
    );
}
