//! What an operator is told about nodes that are missing, empty, or not what they seem: the sentence that names both
//! sides.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use ottla_client::{OffsetAndMetadata, TopicPartition};
use ottla_env::fs;
use ottla_testkit::process::{ProcessError, Program, Server};
use serde_json::{Value, json};

use crate::cluster::{CLUSTER_ID, Cluster, with_cluster};
use crate::support::{Ran, binary, eventually, ottla, with_node};

const ALL_VOTE: [&str; 3] = ["broker,controller"; 3];

/// Runs a command against the first node.
fn on(cluster: &Cluster, args: &[&str]) -> Ran {
    ottla(args.iter().copied().chain(["-b", &*cluster.brokers[0]]))
}

fn json(ran: &Ran) -> Value {
    serde_json::from_str(&ran.stdout).unwrap_or_else(|e| panic!("{e}: {}{}", ran.stdout, ran.stderr))
}

fn first_line(ran: &Ran) -> &str {
    ran.stdout.lines().next().unwrap_or(&ran.stderr)
}

/// Starts a node that has to end by itself, and returns its log. Its port accepts connections before it has found its
/// cluster.
pub(crate) async fn refused(node: &mut Server) -> String {
    let status = match node.start().await {
        Err(ProcessError::Ended { status, .. }) => status,
        Ok(()) => node.ended().await.unwrap(),
        Err(other) => panic!("{other}"),
    };
    assert_eq!(status.code(), Some(1), "{}", node.log_tail());
    node.log()
}

/// `cluster describe` said that all brokers are active and no partition is offline.
#[test]
fn the_loss_of_the_majority_is_told_first() {
    with_cluster(ALL_VOTE, |mut cluster| async move {
        cluster.assign("t", &[&[1, 2], &[2, 1], &[3, 1]]).await;
        // The coordinator of the group lives on.
        cluster.assign("__consumer_offsets", &[&[1, 2, 3]]).await;
        let read = [(TopicPartition::new("t", 0), OffsetAndMetadata::new(0))].into();
        cluster.admin().await.alter_group_offsets("readers", &read).await.unwrap();
        cluster.node(2).kill().unwrap();
        cluster.node(3).kill().unwrap();
        let described = || json(&on(&cluster, &["cluster", "describe", "-o", "json"]));
        eventually("the loss is seen", async || {
            described()["lost_majority"]["missing"].as_array().is_some_and(|m| m.len() == 2)
        })
        .await;
        let found = described();
        assert_eq!(
            (&found["lost_majority"]["missing"][0]["node_id"], &found["unhealthy"][0]["state"]),
            (&2.into(), &"offline".into())
        );

        let described = on(&cluster, &["cluster", "describe"]);
        let line = first_line(&described);
        assert!(
            line.starts_with("no controller majority: 1 of 3 responding") && line.contains("start node 2 (127.0.0.1:"),
            "{line}"
        );
        assert!(described.stdout.contains("not responding"), "{}", described.stdout);
        let top = on(&cluster, &["top", "--once", "-i", "1"]);
        assert_eq!(first_line(&top), line);
        assert!(top.stdout.contains("readers"), "{}", top.stdout);
        let doctor = on(&cluster, &["doctor"]);
        assert!(
            first_line(&doctor).starts_with("serious: controller 2, controller 3: no controller majority"),
            "{}",
            doctor.stdout
        );
        assert_eq!(doctor.code, Some(8));
        assert!(!doctor.stdout.contains("ss -ltnp"), "{}", doctor.stdout);
    });
}

#[test]
fn a_follower_reports_the_loss_of_the_majority() {
    with_cluster(ALL_VOTE, |mut cluster| async move {
        let leader = cluster.admin().await.describe_quorum().await.unwrap().leader_id;
        let (other, survivor) = (leader % 3 + 1, (leader + 1) % 3 + 1);
        cluster.node(other).kill().unwrap();
        cluster.node(leader).kill().unwrap();
        let broker = &*cluster.brokers[usize::try_from(survivor - 1).unwrap()];
        eventually("the loss is reported", async || {
            let described = ottla(["cluster", "describe", "-b", broker]);
            first_line(&described).starts_with("no controller majority: 1 of 3 responding")
        })
        .await;
    });
}

/// The next morning somebody asks what has happened. The brokers tell it, and so does a directory alone.
#[test]
fn the_timeline_tells_who_went_and_who_took_over() {
    with_cluster(ALL_VOTE, |mut cluster| async move {
        cluster.assign("t", &[&[3, 1], &[3, 2], &[3, 2]]).await;
        cluster.node(3).kill().unwrap();
        let events = || {
            let told = json(&on(&cluster, &["cluster", "describe", "--events", "-o", "json"]));
            told.as_array().unwrap_or_else(|| panic!("{told}")).clone()
        };
        let fenced = |events: Vec<Value>| {
            events.into_iter().rfind(|event| event["change"] == "broker_fenced" && event["node"] == 3)
        };
        eventually("broker 3 is fenced", async || {
            fenced(events()).is_some_and(|event| event["known"].as_object().is_some_and(|known| known.len() == 2))
        })
        .await;
        let mut event = fenced(events()).unwrap();
        assert!(event["cause"].as_str().is_some_and(|cause| cause.contains("refuses connections")), "{event}");
        assert_eq!((&event["leaders"], &event["leaderless"]), (&json!({"1": 1, "2": 2}), &0.into()), "{event}");
        let elected = events().into_iter().rfind(|event| event["change"] == "controller_elected").unwrap();
        assert_eq!((&elected["node"], &elected["epoch"]), (&event["controller"], &event["epoch"]));

        let log = cluster.node(1).data().join("__cluster_metadata-0").display().to_string();
        // The log has no causes.
        (event["known"], event["cause"]) = (json!({}), Value::Null);
        let read = json(&ottla(["cluster", "describe", "--events", "--metadata-log", &*log, "-o", "json"]));
        assert_eq!(fenced(read.as_array().unwrap().clone()), Some(event));
    });
}

/// The message asked for `storage format`, which can lose topics of the whole cluster.
#[test]
fn a_node_whose_disk_is_missing_is_not_sent_to_format_it() {
    with_cluster(ALL_VOTE, |mut cluster| async move {
        let node = cluster.node(3);
        node.stop().await.unwrap();
        fs::remove_dir_all(node.data()).unwrap();
        let said = refused(node).await;
        let known = format!("node 3 has been a controller of cluster {CLUSTER_ID}");
        let (disk, format_it) = (said.find("may not be mounted").unwrap(), said.find("storage format").unwrap());
        assert!(said.contains(&known) && disk < format_it, "{said}");
        assert!(said.contains("the cluster can lose topics"), "{said}");

        let file = node.properties_file().display().to_string();
        let doctor = ottla(["doctor", &file, "-o", "json"]);
        let findings = json(&doctor)["findings"].as_array().unwrap().clone();
        let empty = findings.iter().find(|finding| finding["check"] == "empty-node").unwrap();
        assert_eq!(empty["severity"], "serious");
        let formatted = node.format(CLUSTER_ID, &[]);
        assert!(formatted.contains(&known), "{formatted}");
    });
}

/// The node waited for ever, and logged "error code 104".
#[test]
fn a_node_of_another_cluster_ends_with_both_ids() {
    with_node(&[], |node| async move {
        let own = node.admin().await.describe_cluster().await.unwrap().cluster_id;
        let voters = format!("1@{}", node.server.controller_address());
        let mut other = broker(2, &voters).await;
        let formatted = other.format(CLUSTER_ID, &[]);
        assert!(formatted.contains(&own) && formatted.contains("it cannot join"), "{formatted}");
        let said = refused(&mut other).await;
        assert!(said.contains(&format!("this node belongs to cluster {CLUSTER_ID}, but controller 1 at ")), "{said}");
        assert!(said.contains(&format!("to cluster {own}")), "{said}");
    });
}

/// The second node ended after a minute, with the name of an error code.
#[test]
fn a_node_id_that_another_broker_has_is_named_at_once() {
    with_cluster(["broker,controller", "broker", "broker"], |mut cluster| async move {
        let voters = format!("1@{}", cluster.node(1).controller_address());
        let mut twin = broker(2, &voters).await;
        twin.format(CLUSTER_ID, &[]);
        let said = refused(&mut twin).await;
        assert!(
            said.contains(&format!("another broker is running with node.id=2 at {}", cluster.brokers[1])),
            "{said}"
        );
    });
}

#[test]
fn a_broker_is_unregistered_once_it_is_stopped() {
    with_cluster(["broker,controller", "broker", "broker"], |mut cluster| async move {
        let server = cluster.brokers[0].clone();
        let unregister = || ottla(["kafka-cluster", "unregister", "--bootstrap-server", &*server, "--id", "3"]);
        let refused = unregister();
        assert_eq!(refused.code, Some(1), "{}", refused.stdout);
        assert!(
            refused.stderr.contains("Broker 3 is running at ") && refused.stderr.contains("stop it"),
            "{}",
            refused.stderr
        );
        cluster.node(3).stop().await.unwrap();
        let done = unregister();
        assert_eq!(done.code, Some(0), "{}", done.stderr);
    });
}

/// A broker beside these controllers. It is not formatted.
async fn broker(id: i32, voters: &str) -> Server {
    let broker = Server::member(Program::Ottla(binary()), id, "broker", &[]).await;
    broker.set_voters(voters);
    broker
}

#[test]
fn a_stopped_broker_is_uncordoned_through_a_controller() {
    with_cluster(["broker,controller", "broker", "broker"], |mut cluster| async move {
        let configs = |flags: String| {
            let ran = ottla(format!("kafka-configs --entity-type brokers --entity-name 3 {flags}").split(' '));
            assert_eq!(ran.code, Some(0), "{}", ran.stderr);
            ran.stdout
        };
        let (broker, controller) = (cluster.node(3).address(), cluster.node(1).controller_address());
        configs(format!("--bootstrap-server {broker} --alter --add-config cordoned.log.dirs=*"));
        let is_cordoned =
            async || configs(format!("--bootstrap-server {broker} --describe")).contains("cordoned.log.dirs=");
        eventually("the broker is cordoned", is_cordoned).await;
        cluster.node(3).stop().await.unwrap();
        configs(format!("--bootstrap-controller {controller} --alter --delete-config cordoned.log.dirs"));
        cluster.node(3).start().await.unwrap();
        let described = configs(format!("--bootstrap-server {broker} --describe"));
        assert!(!described.contains("cordoned"), "{described}");
    });
}
