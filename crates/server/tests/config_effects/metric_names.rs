//! Metrics under the names of Strimzi's and Confluent's rules for the JMX exporter, with the values that Kafka gives.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use ottla_client::admin::ElectionType;
use ottla_client::{ProducerRecord, TopicPartition};
use ottla_env::fs;
use ottla_testkit::process::free_port;

use crate::cluster::{Cluster, with_cluster};
use crate::support::http::{address, get};
use crate::support::{eventually, with_node};

const UNCLEAN: &str = "kafka_controller_controllerstats_uncleanleaderelections_total";

/// The value of each series, by its name and labels.
async fn scrape(http: SocketAddr) -> BTreeMap<String, f64> {
    let (text, mut all) = (get(http, "/metrics").await.body, BTreeMap::new());
    for (series, value) in text.lines().filter(|line| !line.starts_with('#')).filter_map(|line| line.rsplit_once(' ')) {
        assert!(all.insert(series.to_owned(), value.parse().unwrap()).is_none(), "{series} is written twice");
    }
    all
}

async fn reaches(http: SocketAddr, series: &str, value: f64) {
    eventually(series, async || scrape(http).await.get(series) == Some(&value)).await;
}

#[test]
fn confluent_names_are_added() {
    for (names, client_label) in [("strimzi", "clientId"), ("confluent", "clientid")] {
        with_node(&[("ottla.http.listener", "127.0.0.1:0"), ("ottla.metrics.names", names)], |node| async move {
            eventually("the address is logged", async || address(&node).is_some()).await;
            let http = address(&node).unwrap();
            node.create("orders", &[]).await;
            for _ in 0..3 {
                node.produce(ProducerRecord::new("orders", b"tea")).await.unwrap();
            }
            let all = scrape(http).await;
            for (strimzi, confluent, value) in [
                (
                    r#"kafka_server_brokertopicmetrics_messagesin_total{topic="orders"}"#,
                    r#"kafka_server_brokertopicmetrics_messagesinpersec{topic="orders"}"#,
                    3.0,
                ),
                (
                    r#"kafka_server_brokertopicmetrics_totalproducerequests_total{topic="orders"}"#,
                    r#"kafka_server_brokertopicmetrics_totalproducerequestspersec{topic="orders"}"#,
                    3.0,
                ),
                (
                    r#"kafka_network_requestmetrics_requests_total{request="Produce"}"#,
                    r#"kafka_network_requestmetrics_requestspersec{request="Produce"}"#,
                    3.0,
                ),
                (UNCLEAN, "kafka_controller_controllerstats_uncleanleaderelectionspersec", 0.0),
                ("kafka_server_raftmetrics_current_vote", "kafka_server_raft_metrics_current_vote", 1.0),
            ] {
                assert_eq!(all.get(strimzi), Some(&value), "{strimzi}");
                assert_eq!(all.get(confluent), (names == "confluent").then_some(&value), "{confluent}");
            }
            let connections = all.get(r#"kafka_server_socketservermetrics_connection_count{listener="CONTROLLER"}"#);
            assert_eq!(connections, (names == "confluent").then_some(&0.0));
            assert_eq!(all[&format!("kafka_server_replicafetchermanager_maxlag{{{client_label}=\"Replica\"}}")], 0.0);
            if cfg!(target_os = "linux") && fs::exists("/proc/self/io") {
                assert_eq!(all["kafka_server_kafkaserver_linux_disk_write_bytes"] % 512.0, 0.0, "whole sectors");
            }
        });
    }
}

#[test]
fn the_names_of_the_metrics_reporter_and_of_dashboard_variables_exist() {
    with_node(
        &[("ottla.http.listener", "127.0.0.1:0"), ("ottla.metrics.names", "strimzi-reporter")],
        |node| async move {
            eventually("the address is logged", async || address(&node).is_some()).await;
            let http = address(&node).unwrap();
            node.try_create("orders", Some(2), &[]).await.unwrap();
            node.produce(ProducerRecord::new("orders", b"tea")).await.unwrap();
            reaches(http, "kafka_server_kafkaserver_brokerstate", 3.0).await;
            let all = scrape(http).await;
            for (series, value) in [
                (&*format!(r#"kafka_broker_info{{id="1",address="{}"}}"#, node.server.address()), 1.0),
                (r#"kafka_topic_partitions{topic="orders"}"#, 2.0),
                (r#"kafka_server_brokertopicmetrics_messagesinpersec_total{topic="orders"}"#, 1.0),
                (r#"kafka_server_raft_metrics_current_state_info{current_state="leader"}"#, 1.0),
                ("kafka_server_raft_metrics_current_leader", 1.0),
                ("kafka_server_replicamanager_failedisrupdatespersec_total", 0.0),
            ] {
                assert_eq!(all.get(series), Some(&value), "{series}");
            }
            assert!((0.0..1.0).contains(&all["kafka_network_requestchannel_requestqueuesize"]));
            let idle = "kafka_server_kafkarequesthandlerpool_requesthandleravgidlepercent_total";
            eventually("the idle time grows", async || scrape(http).await[idle] > all[idle]).await;
        },
    );
}

#[test]
fn coordinators_report_their_records_groups_and_loads() {
    let properties = [("ottla.http.listener", "127.0.0.1:0"), ("transaction.state.log.num.partitions", "1")];
    with_node(&properties, |node| async move {
        eventually("the address is logged", async || address(&node).is_some()).await;
        let http = address(&node).unwrap();
        let load_time = "kafka_server_transaction_coordinator_metrics_partition_load_time_max";
        assert!(scrape(http).await[load_time].is_nan());
        node.create("orders", &[]).await;
        let producer = node.producer(&[("transactional.id", "t")]).await;
        producer.init_transactions().await.unwrap();
        assert!((0.0..60_000.0).contains(&scrape(http).await[load_time]));
        producer.begin_transaction().unwrap();
        producer.send(ProducerRecord::new("orders", b"tea")).await.unwrap().wait().await.unwrap();
        producer.commit_transaction().await.unwrap();
        // The record and its marker; the states Empty, Ongoing, PrepareCommit and CompleteCommit.
        reaches(http, r#"kafka_server_brokertopicmetrics_messagesin_total{topic="orders"}"#, 2.0).await;
        reaches(http, r#"kafka_server_brokertopicmetrics_messagesin_total{topic="__transaction_state"}"#, 4.0).await;
        let all = scrape(http).await;
        assert_eq!(all["kafka_server_brokertopicmetrics_messagesin_total"], 6.0);
        assert_eq!(
            all[r#"kafka_server_brokertopicmetrics_bytesin_total{topic="orders"}"#],
            all[r#"kafka_log_log_size{topic="orders",partition="0"}"#]
        );

        let mut consumers = Vec::new();
        for protocol in ["classic", "consumer"] {
            let mut consumer = node.consumer(protocol, &[("group.protocol", protocol)]).await;
            consumer.subscribe(["orders"]).unwrap();
            consumers.push(consumer);
        }
        let groups = |state| format!("kafka_coordinator_group_groupmetadatamanager_numgroups{state}");
        eventually("both groups are stable", async || {
            for consumer in &mut consumers {
                consumer.poll(std::time::Duration::from_millis(10)).await.unwrap();
            }
            let all = scrape(http).await;
            all.contains_key(r#"kafka_consumergroup_members{consumergroup="consumer"}"#)
                && all[&groups("stable")] == 1.0
        })
        .await;
        let all = scrape(http).await;
        assert_eq!((all[&groups("")], all[&groups("empty")]), (1.0, 0.0), "only classic groups count");
    });
}

/// Starts a stopped node with an HTTP listener.
async fn start_with_http(cluster: &mut Cluster, id: i32) -> SocketAddr {
    let http = SocketAddr::from(([127, 0, 0, 1], free_port().await.unwrap()));
    let file = cluster.node(id).properties_file();
    let properties = format!("{}\nottla.http.listener={http}\n", fs::read_to_string(&file).unwrap());
    fs::write_atomically(&file, properties).unwrap();
    cluster.node(id).start().await.unwrap();
    let node = &*cluster.node(id);
    eventually("the node has started", async || node.log().contains(&format!("http://{http}"))).await;
    eventually("the node is ready", async || get(http, "/readyz").await.status == 200).await;
    http
}

#[test]
fn a_move_is_not_under_replication() {
    with_cluster(["controller", "broker", "broker"], |mut cluster| async move {
        cluster.node(1).stop().await.unwrap();
        let controller = start_with_http(&mut cluster, 1).await;
        cluster.node(2).stop().await.unwrap();
        let broker = start_with_http(&mut cluster, 2).await;
        for (topic, replicas) in [("moved", &[2][..]), ("degraded", &[2, 3]), ("offline", &[3])] {
            cluster.assign(topic, &[replicas]).await;
        }
        // The move cannot finish while its target is down.
        cluster.node(3).stop().await.unwrap();
        let moves = [(TopicPartition::new("moved", 0), Some(vec![2, 3]))].into();
        let outcomes = cluster.admin().await.alter_partition_reassignments(&moves).await.unwrap();
        assert!(outcomes.values().all(Result::is_ok), "{outcomes:?}");
        let reassigning = "kafka_server_replicamanager_reassigningpartitions";
        let under_replicated = "kafka_server_replicamanager_underreplicatedpartitions";
        reaches(broker, reassigning, 1.0).await;
        reaches(broker, under_replicated, 1.0).await;
        let all = scrape(broker).await;
        for (name, values) in [
            ("kafka_cluster_partition_underreplicated", [0.0, 1.0]),
            ("kafka_topic_partition_under_replicated_partition", [0.0, 1.0]),
            ("kafka_cluster_partition_replicascount", [1.0, 2.0]),
            ("kafka_topic_partition_replicas", [1.0, 2.0]),
        ] {
            let of = |topic| all[&format!(r#"{name}{{topic="{topic}",partition="0"}}"#)];
            assert_eq!(["moved", "degraded"].map(of), values, "{name}");
        }
        reaches(controller, "kafka_controller_kafkacontroller_preferredreplicaimbalancecount", 1.0).await;
        reaches(controller, r#"kafka_topic_partitions{topic="offline"}"#, 1.0).await;
        assert!(!all.keys().any(|series| series.starts_with("kafka_topic_partitions")));

        cluster.node(3).start().await.unwrap();
        reaches(broker, reassigning, 0.0).await;
        reaches(broker, under_replicated, 0.0).await;
        reaches(broker, r#"kafka_cluster_partition_replicascount{topic="moved",partition="0"}"#, 2.0).await;
    });
}

#[test]
fn an_unclean_election_is_counted_until_the_controller_restarts() {
    with_cluster(["controller", "broker", "broker"], |mut cluster| async move {
        cluster.node(1).stop().await.unwrap();
        let controller = start_with_http(&mut cluster, 1).await;
        cluster.assign("t", &[&[3, 2]]).await;
        cluster.node(3).stop().await.unwrap();
        cluster.fill("t", 1).await;
        cluster.node(2).stop().await.unwrap();
        let broker = start_with_http(&mut cluster, 3).await;
        reaches(controller, "kafka_controller_kafkacontroller_offlinepartitionscount", 1.0).await;
        assert_eq!(scrape(controller).await[UNCLEAN], 0.0, "broker 2 was elected from the ISR");

        let partitions = [TopicPartition::new("t", 0)];
        cluster.admin().await.elect_leaders(ElectionType::Unclean, &partitions).await.unwrap();
        reaches(broker, "kafka_server_replicamanager_leadercount", 1.0).await;
        reaches(controller, UNCLEAN, 1.0).await;

        let (leader, observer) = (scrape(controller).await, scrape(broker).await);
        let raft = |name| [&leader, &observer].map(|all| all[&format!("kafka_server_raft{name}")]);
        assert!(!observer.contains_key(UNCLEAN));
        assert_eq!(raft("metrics_current_vote"), [1.0, -1.0]);
        assert_eq!(raft("metrics_append_records_rate").map(|rate| rate > 0.0), [true, false]);
        assert_eq!(raft("metrics_fetch_records_rate").map(|rate| rate > 0.0), [false, true]);
        assert_eq!(raft("metrics_commit_latency_avg").map(|ms| ms > 0.0), [true, false]);
        let [of_leader, requests] = raft("channelmetrics_request_total");
        assert!(of_leader == 0.0 && requests > 0.0 && requests - raft("channelmetrics_response_total")[1] <= 1.0);
        assert!(raft("channelmetrics_outgoing_byte_total")[1] > 50.0 * requests);
        assert!(leader["kafka_controller_controllereventmanager_eventqueueprocessingtimems_count"] >= 4.0);
        reaches(controller, "kafka_controller_kafkacontroller_lastappliedrecordlagms", 0.0).await;

        cluster.node(1).kill().unwrap();
        let lag = "kafka_server_brokermetadatametrics_last_applied_record_lag_ms";
        eventually("the lag grows without a leader", async || scrape(broker).await[lag] > 2_000.0).await;
        let controller = start_with_http(&mut cluster, 1).await;
        let restarted = scrape(controller).await;
        assert_eq!(restarted[UNCLEAN], 0.0, "a replayed election does not count");
        assert!((0.0..60_000.0).contains(&restarted["kafka_server_raftmetrics_election_latency_max"]));
        eventually("the broker has caught up", async || scrape(broker).await[lag] < 2_000.0).await;
    });
}
