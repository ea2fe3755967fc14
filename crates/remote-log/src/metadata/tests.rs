//! Managers with a cluster that runs as a process.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::slice;

use ottla_client::admin::ConfigResource;
use ottla_env::fs;
use ottla_env::task::{self, AbortOnDrop, Runtime};
use ottla_protocol::Uuid;
use ottla_testkit::fixture::ottla;
use ottla_testkit::process::{Program, Server};

use super::*;
use crate::RemoteLogSegmentId;
use crate::RemoteLogSegmentState::{
    CopySegmentFinished, CopySegmentStarted, DeleteSegmentFinished, DeleteSegmentStarted,
};

/// Properties of a cluster with one broker.
const ONE_BROKER: &[(&str, &str)] = &[("remote.log.metadata.topic.replication.factor", "1")];

/// The directory with Apache Kafka's jars below `server/`.
fn kafka() -> Option<PathBuf> {
    let fetched = || Path::new(env!("CARGO_MANIFEST_DIR")).join("../../target/kafka/server");
    let jars = std::env::var_os("OTTLA_KAFKA_SERVER").map_or_else(fetched, PathBuf::from);
    let home = jars.parent().filter(|_| fs::exists(&jars)).map(Path::to_owned);
    if home.is_none() {
        println!("NOT RUN: no Kafka server in OTTLA_KAFKA_SERVER");
    }
    home
}

/// Runs a scenario with a node.
fn with_node<F: Future<Output = ()>>(program: Option<Program>, scenario: impl FnOnce(Server, ClientConfig) -> F) {
    let Some(program) = program else { return };
    Runtime::new(2).unwrap().block_on(async {
        let server = Server::listening(program, &[("log.retention.bytes", "1048576")]).await;
        let client = server.clients().client();
        scenario(server, client).await;
    });
}

fn config(properties: &[(&str, &str)]) -> RemoteLogMetadataConfig {
    let properties = properties.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
    RemoteLogMetadataConfig::from_properties(&properties.collect()).unwrap()
}

/// The manager of a broker, which ends with this.
struct Broker {
    _running: AbortOnDrop,
    manager: Arc<RemoteLogMetadataManager>,
}

impl Broker {
    fn start(id: i32, client: &ClientConfig) -> Self {
        let client = client.clone();
        let manager = RemoteLogMetadataManager::new(id, config(ONE_BROKER), Box::new(move || Some(client.clone())));
        let running = task::spawn("remote-log-metadata", Arc::clone(&manager).run());
        Self { manager, _running: running.abort_on_drop() }
    }

    fn leads(&self, partition: &TopicIdPartition) {
        self.manager.on_partition_leadership_changes(slice::from_ref(partition), &[]);
    }

    fn follows(&self, partition: &TopicIdPartition) {
        self.manager.on_partition_leadership_changes(&[], slice::from_ref(partition));
    }

    /// Waits until a partition has these states of segments, by start offset.
    async fn has(&self, partition: &TopicIdPartition, states: &[RemoteLogSegmentState]) {
        let states_of = |store: &RemotePartitionMetadataStore| {
            let segments = store.cache(partition).ok()?.list();
            Some(segments.iter().map(|segment| segment.state).collect::<Vec<_>>())
        };
        let reached = self.manager.until(|store| (states_of(store)? == states).then_some(()));
        let reached = time::timeout(Duration::from_secs(60), reached).await;
        assert!(reached.is_ok(), "expected {states:?}, found {:?}", states_of(&self.manager.store.read()));
    }
}

fn partition(number: i32) -> TopicIdPartition {
    TopicIdPartition { topic_id: Uuid([3; 16]), topic: "orders".into(), partition: number }
}

fn segment(partition: &TopicIdPartition, number: u8) -> RemoteLogSegmentMetadata {
    let start = i64::from(number) * 100;
    RemoteLogSegmentMetadata {
        id: RemoteLogSegmentId { partition: partition.clone(), id: Uuid([number; 16]) },
        start_offset: start,
        end_offset: start + 99,
        broker_id: 1,
        max_timestamp_ms: 5,
        event_timestamp_ms: 6,
        segment_size_in_bytes: 1000,
        segment_leader_epochs: [(0, start)].into(),
        custom_metadata: None,
        state: RemoteLogSegmentState::CopySegmentStarted,
        is_txn_index_empty: number == 0,
    }
}

fn update(id: &RemoteLogSegmentId, state: RemoteLogSegmentState) -> RemoteLogSegmentMetadataUpdate {
    RemoteLogSegmentMetadataUpdate { id: id.clone(), broker_id: 1, event_timestamp_ms: 7, custom_metadata: None, state }
}

async fn copy(broker: &Broker, segment: &RemoteLogSegmentMetadata) {
    broker.manager.add_remote_log_segment_metadata(segment.clone()).await.unwrap();
    let mut finished = update(&segment.id, RemoteLogSegmentState::CopySegmentFinished);
    finished.custom_metadata = Some("key".into());
    broker.manager.update_remote_log_segment_metadata(finished).await.unwrap();
}

#[test]
fn every_broker_with_a_replica_knows_the_segments_that_the_leader_copied() {
    with_node(ottla(), |mut server, client| async move {
        let (leader, follower) = (Broker::start(1, &client), Broker::start(2, &client));
        let (copied, other) = (partition(0), partition(1));
        leader.leads(&copied);
        leader.manager.ready(&copied).await;
        let segments = [segment(&copied, 0), segment(&copied, 1)];
        copy(&leader, &segments[0]).await;
        let waiting = {
            let (manager, copied) = (Arc::clone(&follower.manager), copied.clone());
            task::spawn("ready", async move { manager.ready(&copied).await })
        };
        follower.follows(&copied);
        waiting.await.unwrap();
        follower.has(&copied, &[CopySegmentFinished]).await;
        copy(&leader, &segments[1]).await;
        follower.has(&copied, &[CopySegmentFinished; 2]).await;
        let found = follower.manager.remote_log_segment_metadata(&copied, 0, 150).unwrap().unwrap();
        assert_eq!((found.id.id, found.custom_metadata.as_deref()), (segments[1].id.id, Some(&b"key"[..])));
        assert_eq!(follower.manager.highest_offset_for_epoch(&copied, 0).unwrap(), Some(199));
        assert_eq!(follower.manager.remote_log_size(&copied, 0).unwrap(), 2000);

        // The broker restarts, and what its clients waited for goes on.
        server.stop().await.unwrap();
        server.start().await.unwrap();
        for state in [DeleteSegmentStarted, DeleteSegmentFinished] {
            let update = update(&segments[0].id, state);
            leader.manager.update_remote_log_segment_metadata(update).await.unwrap();
        }
        let adding = [2, 3, 4].map(|number| {
            let (manager, segment) = (Arc::clone(&leader.manager), segment(&copied, number));
            task::spawn("add", async move { manager.add_remote_log_segment_metadata(segment).await })
        });
        for added in adding {
            added.await.unwrap().unwrap();
        }
        let states = [CopySegmentFinished, CopySegmentStarted, CopySegmentStarted, CopySegmentStarted];
        follower.has(&copied, &states).await;

        // A broker that starts, or gets another partition, reads all of it.
        let restarted = Broker::start(2, &client);
        restarted.leads(&other);
        restarted.follows(&copied);
        restarted.has(&copied, &states).await;
        restarted.has(&other, &[]).await;
        restarted.manager.on_stop_partitions(slice::from_ref(&copied));
        assert!(restarted.manager.list_remote_log_segments(&copied).is_err());
    });
}

#[test]
fn the_topic_has_kafkas_settings_and_one_with_others_is_reported() {
    with_node(ottla(), |server, client| async move {
        let _running = server;
        let admin = Admin::connect(&client).await.unwrap();
        topic::prepare(&admin, &config(ONE_BROKER)).await.unwrap();
        topic::prepare(&admin, &config(ONE_BROKER)).await.unwrap();
        let entries = admin.describe_configs(&ConfigResource::Topic(TOPIC.to_owned())).await.unwrap();
        let value = |name: &str| entries.iter().find(|entry| entry.name == name).unwrap().value.clone().unwrap();
        let names =
            ["cleanup.policy", "retention.ms", "retention.bytes", "min.insync.replicas", "remote.storage.enable"];
        assert_eq!(names.map(value), ["delete", "-1", "-1", "2", "false"]);

        let fewer = config(&[("remote.log.metadata.topic.num.partitions", "5")]);
        let error = topic::prepare(&admin, &fewer).await.unwrap_err();
        assert!(matches!(error, TopicError::Partitions { found: 50, expected: 5 }), "{error}");

        admin.delete_topics(&[TOPIC.to_owned()]).await.unwrap();
        let compacted = ottla_client::admin::NewTopic {
            name: TOPIC.to_owned(),
            partitions: Some(50),
            replication_factor: Some(1),
            configs: [("cleanup.policy".to_owned(), "compact".to_owned())].into(),
            ..Default::default()
        };
        for outcome in admin.create_topics(&[compacted], false).await.unwrap().into_values() {
            outcome.unwrap();
        }
        let error = topic::prepare(&admin, &config(ONE_BROKER)).await.unwrap_err();
        assert!(matches!(&error, TopicError::Policy(policy) if policy == "compact"), "{error}");
    });
}

/// Apache Kafka's own manager reads and changes what this one wrote, and the other way round.
#[test]
#[ignore = "deep: starts a JVM"]
fn apache_kafkas_manager_shares_the_topic() {
    let Some(home) = kafka() else { return };
    with_node(ottla(), |server, client| async move {
        let (broker, partition) = (Broker::start(1, &client), partition(7));
        broker.leads(&partition);
        broker.manager.ready(&partition).await;
        for number in [0, 1] {
            copy(&broker, &segment(&partition, number)).await;
        }
        let (address, topic_id) = (server.address().to_string(), partition.topic_id.to_string());
        let source = concat!(env!("CARGO_MANIFEST_DIR"), "/../../compat/java/tools/RemoteLogMetadata.java");
        let mut java = Command::new("java");
        java.arg("-cp").arg(home.join("server/*")).args([source, &address, &topic_id, "orders", "7"]);
        let ran = task::blocking("java", move || java.output()).await.unwrap();
        let (out, err) = (String::from_utf8_lossy(&ran.stdout), String::from_utf8_lossy(&ran.stderr));
        let segments: Vec<_> = out.lines().filter(|line| line.starts_with("RemoteLogSegmentMetadata{")).collect();
        let expected = [0, 1].map(|number| {
            let RemoteLogSegmentMetadata { id, start_offset, end_offset, .. } = segment(&partition, number);
            format!(
                "RemoteLogSegmentMetadata{{remoteLogSegmentId=RemoteLogSegmentId{{topicIdPartition={topic_id}:orders-7, id={}}}, \
                 startOffset={start_offset}, endOffset={end_offset}, brokerId=1, maxTimestampMs=5, eventTimestampMs=7, \
                 segmentLeaderEpochs={{0={start_offset}}}, segmentSizeInBytes=1000, \
                 customMetadata=Optional[CustomMetadata{{3 bytes}}], state=COPY_SEGMENT_FINISHED, txnIdxEmpty={}}}",
                id.id,
                number == 0,
            )
        });
        assert_eq!(segments, expected, "{out}\n{err}");

        broker.has(&partition, &[DeleteSegmentStarted, CopySegmentFinished, CopySegmentFinished]).await;
        let added = broker.manager.remote_log_segment_metadata(&partition, 4, 1999).unwrap().unwrap();
        let expected = RemoteLogSegmentMetadata {
            id: added.id.clone(),
            start_offset: 1000,
            end_offset: 1999,
            broker_id: 9,
            max_timestamp_ms: 5,
            event_timestamp_ms: 8,
            segment_size_in_bytes: 4096,
            segment_leader_epochs: [(3, 1000), (4, 1500)].into(),
            custom_metadata: Some(vec![1, 2].into()),
            state: CopySegmentFinished,
            is_txn_index_empty: true,
        };
        assert_eq!(*added, expected);
    });
}

/// Apache Kafka's broker has the topic, as in a cluster where brokers are replaced one by one.
#[test]
#[ignore = "deep: starts a JVM"]
fn apache_kafkas_broker_keeps_the_topic() {
    with_node(kafka().map(Program::Kafka), |server, client| async move {
        let _running = server;
        let (broker, partition) = (Broker::start(1, &client), partition(0));
        broker.leads(&partition);
        broker.manager.ready(&partition).await;
        copy(&broker, &segment(&partition, 0)).await;
        let follower = Broker::start(2, &client);
        follower.follows(&partition);
        follower.has(&partition, &[CopySegmentFinished]).await;
    });
}
