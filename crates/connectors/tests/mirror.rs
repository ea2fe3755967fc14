//! MirrorMaker's connectors between two brokers. The test does what the worker does: it polls a task, writes its
//! records into the target, and reports their offsets.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use ottla_client::admin::acl::{AclBinding, Operation, PatternType, PermissionType, ResourceType};
use ottla_client::admin::{ConfigChange, ConfigResource, NewTopic};
use ottla_client::{
    Admin, Consumer, ConsumerConfig, ConsumerRecord, OffsetAndMetadata, Producer, ProducerConfig, ProducerRecord,
    TopicPartition,
};
use ottla_connect_api::config::Config;
use ottla_connect_api::connector::{Plugin as _, SourceKey, SourceRecord, SourceTask};
use ottla_connect_api::data::{Data, Value};
use ottla_connect_worker::runtime::{Mode, start};
use ottla_connectors::mirror::Mirror;
use ottla_env::diagnostic::Diagnostics;
use ottla_env::net::TcpListener;
use ottla_env::polling::TEST_TIMEOUT;
use ottla_env::task::{self, Runtime};
use ottla_env::time;
use ottla_testkit::process::{Program, Server};
use serde_json::json;

use crate::support::{binary, eventually, get, options};
use crate::testing::Stored;

/// Two clusters, `A` and `B`, with clients.
struct Clusters {
    servers: [Server; 2],
    admins: [Admin; 2],
    producers: [Producer; 2],
}

impl Clusters {
    async fn start(program: Program, source: &[(&str, &str)]) -> Self {
        let mut servers =
            [Server::new(program.clone(), source).await.unwrap(), Server::new(program, &[]).await.unwrap()];
        let (mut admins, mut producers) = (Vec::new(), Vec::new());
        for server in &mut servers {
            server.start().await.unwrap();
            let mut config = ProducerConfig::default();
            config.set("bootstrap.servers", &server.address().to_string()).unwrap();
            admins.push(Admin::connect(&config.client).await.unwrap());
            producers.push(Producer::connect(config).await.unwrap());
        }
        Self { servers, admins: admins.try_into().unwrap(), producers: producers.try_into().ok().unwrap() }
    }

    fn config(&self, others: &[(&str, &str)]) -> Config {
        let addresses = self.servers.each_ref().map(|server| server.address().to_string());
        let mut config = BTreeMap::from([
            ("name", "mirror"),
            ("source.cluster.alias", "A"),
            ("target.cluster.alias", "B"),
            ("source.cluster.bootstrap.servers", &addresses[0]),
            ("target.cluster.bootstrap.servers", &addresses[1]),
            ("replication.factor", "1"),
            ("offset-syncs.topic.replication.factor", "1"),
            ("checkpoints.topic.replication.factor", "1"),
            ("heartbeats.topic.replication.factor", "1"),
            ("consumer.poll.timeout.ms", "100"),
        ]);
        config.extend(others.iter().copied());
        Config(config.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
    }

    /// Writes the records of a task into the target until there are `count`.
    async fn carry(&self, task: &mut dyn SourceTask, count: usize) -> Vec<SourceRecord> {
        let mut carried = Vec::new();
        while carried.len() < count {
            let records = task.poll().await.unwrap();
            for record in &records {
                let headers: Vec<_> =
                    record.record.headers.iter().map(|(name, value)| (name.as_str(), bytes(value))).collect();
                let written = ProducerRecord {
                    topic: &record.record.topic,
                    partition: record.record.partition,
                    key: bytes(&record.record.key),
                    value: bytes(&record.record.value),
                    headers: &headers,
                    timestamp_ms: record.record.timestamp_ms,
                };
                let written = self.producers[1].send(written).await.unwrap().await.unwrap();
                task.written(&record.source_partition, &record.source_offset, written.offset);
            }
            task.committed().await.unwrap();
            carried.extend(records);
        }
        carried
    }

    async fn read(&self, cluster: usize, topic: &str, count: usize) -> Vec<ConsumerRecord> {
        let mut config = ConsumerConfig::default();
        config.set("bootstrap.servers", &self.servers[cluster].address().to_string()).unwrap();
        config.set("auto.offset.reset", "earliest").unwrap();
        let mut consumer = Consumer::connect(config).await.unwrap();
        consumer.assign([TopicPartition::new(topic, 0)]);
        let mut records = Vec::new();
        while records.len() < count {
            records.extend(consumer.poll(Duration::from_secs(1)).await.unwrap());
        }
        records
    }
}

fn bytes(data: &Data) -> Option<&[u8]> {
    if let Value::Bytes(bytes) = &data.value { Some(bytes) } else { None }
}

fn run<F: Future<Output = ()>>(scenario: impl FnOnce(Clusters) -> F) {
    run_with(&[], scenario);
}

/// Like [`run`], with additional properties for the source's broker.
fn run_with<F: Future<Output = ()>>(source: &[(&str, &str)], scenario: impl FnOnce(Clusters) -> F) {
    let Some(binary) = binary() else {
        println!("NOT RUN: the binary `ottla` is not built; build it, or name it in OTTLA_BIN");
        return;
    };
    Runtime::new(2).unwrap().block_on(async {
        let clusters = Clusters::start(Program::Ottla(binary), source).await;
        time::timeout(TEST_TIMEOUT, scenario(clusters)).await.expect("it comes to an end");
    });
}

#[test]
fn topics_and_groups_go_on_in_the_other_cluster() {
    run(|clusters| async move {
        let [source, target] = &clusters.admins;
        let orders = NewTopic {
            name: "orders".to_owned(),
            partitions: Some(1),
            replication_factor: Some(1),
            configs: BTreeMap::from([("retention.ms".to_owned(), "86400000".to_owned())]),
            ..NewTopic::default()
        };
        source.create_topics(&[orders], false).await.unwrap()["orders"].as_ref().unwrap();
        for n in 0..250 {
            let value = n.to_string();
            let headers = [("n", Some(value.as_bytes())), ("none", None)];
            let value = (n != 7).then_some(value.as_bytes());
            let record = ProducerRecord {
                topic: "orders",
                key: Some(b"k"),
                value,
                headers: &headers,
                timestamp_ms: Some(1000 + n),
                partition: None,
            };
            drop(clusters.producers[0].send(record).await.unwrap());
        }

        // The copy has a record before the others.
        let config = clusters.config(&[]);
        let mut connector = Mirror::Source.connector(config).unwrap();
        let tasks = connector.task_configs(4).await.unwrap();
        assert_eq!(tasks.len(), 1);
        assert_eq!(tasks[0].0["task.assigned.partitions"], "orders-0");
        clusters.producers[1].send(ProducerRecord::new("A.orders", b"first")).await.unwrap().await.unwrap();
        let mut task = Mirror::Source.source_task(tasks[0].clone(), Arc::new(Stored(None))).unwrap();
        let carried = clusters.carry(&mut *task, 250).await;

        let copies = clusters.read(1, "A.orders", 251).await;
        assert_eq!((copies[8].value.as_deref(), copies[9].value.as_deref()), (None, Some(b"8".as_slice())));
        assert_eq!((copies[9].key.as_deref(), copies[9].timestamp_ms), (Some(b"k".as_slice()), 1008));
        assert_eq!(copies[9].headers, [("n".into(), Some("8".into())), ("none".into(), None)]);
        let copy = target.describe_configs(&ConfigResource::Topic("A.orders".to_owned())).await.unwrap();
        assert!(copy.iter().any(|entry| entry.name == "retention.ms" && entry.value.as_deref() == Some("86400000")));

        // Another task goes on after the stored offset.
        let stored = Stored(Some(carried[199].source_offset.clone()));
        let mut next = Mirror::Source.source_task(tasks[0].clone(), Arc::new(stored)).unwrap();
        let again = loop {
            let records = next.poll().await.unwrap();
            if !records.is_empty() {
                break records;
            }
        };
        assert_eq!(bytes(&again[0].record.value), Some(b"200".as_slice()));

        // A group at offset 101 of the source can go on at 102 of the target.
        let place = |topic: &str| TopicPartition::new(topic, 0);
        let committed = BTreeMap::from([(place("orders"), OffsetAndMetadata::new(102))]);
        source.alter_group_offsets("kitchen", &committed).await.unwrap();
        let config =
            clusters.config(&[("sync.group.offsets.enabled", "true"), ("emit.checkpoints.interval.seconds", "1")]);
        let mut connector = Mirror::Checkpoint.connector(config).unwrap();
        let tasks = connector.task_configs(4).await.unwrap();
        assert_eq!(tasks.len(), 1);
        assert_eq!(tasks[0].0["task.assigned.groups"], "kitchen");
        let mut task = Mirror::Checkpoint.source_task(tasks[0].clone(), Arc::new(Stored(None))).unwrap();
        clusters.carry(&mut *task, 1).await;
        let checkpoint = clusters.read(1, "A.checkpoints.internal", 1).await.remove(0);
        assert_eq!(checkpoint.key.unwrap(), b"\0\x07kitchen\0\x08A.orders\0\0\0\0".as_slice());
        let offsets = [0, 0, 0, 0, 0, 0, 0, 0, 0, 102, 0, 0, 0, 0, 0, 0, 0, 103, 0, 0];
        assert_eq!(checkpoint.value.unwrap(), offsets.as_slice());
        while target.group_offsets("kitchen").await.unwrap().get(&place("A.orders")).is_none_or(|at| at.offset != 103) {
            assert!(task.poll().await.unwrap().is_empty());
        }

        // Another task does not write the checkpoint again.
        let mut next = Mirror::Checkpoint.source_task(tasks[0].clone(), Arc::new(Stored(None))).unwrap();
        assert!(next.poll().await.unwrap().is_empty());
    });
}

#[test]
fn a_worker_replicates_records_groups_and_heartbeats() {
    run(|clusters| async move {
        let [source, target] = &clusters.admins;
        let headers = [("n", Some(b"7".as_slice()))];
        let record = ProducerRecord { headers: &headers, ..ProducerRecord::new("orders", &[0xff, 0]) };
        for _ in 0..3 {
            clusters.producers[0].send(record).await.unwrap().await.unwrap();
        }
        let orders = TopicPartition::new("orders", 0);
        let committed = BTreeMap::from([(orders, OffsetAndMetadata::new(2))]);
        source.alter_group_offsets("kitchen", &committed).await.unwrap();

        let connector = |class: &str| {
            clusters.config(&[
                ("name", class),
                ("connector.class", class),
                ("emit.checkpoints.interval.seconds", "1"),
                ("sync.group.offsets.enabled", "true"),
                ("sync.group.offsets.interval.seconds", "1"),
            ])
        };
        let connectors =
            ["MirrorSourceConnector", "MirrorCheckpointConnector", "MirrorHeartbeatConnector"].map(connector);
        let directory = tempfile::tempdir().unwrap();
        let offsets = directory.path().join("connect.offsets");
        let bootstrap = clusters.servers[1].address().to_string();
        let properties =
            [("bootstrap.servers", bootstrap.as_str()), ("offset.storage.file.filename", offsets.to_str().unwrap())];
        let worker = start(options(Mode::Standalone(connectors.to_vec()), &properties)).await.unwrap();

        let copies = clusters.read(1, "A.orders", 3).await;
        assert_eq!(copies[2].value.as_deref(), Some([0xff, 0].as_slice()));
        assert_eq!(copies[2].headers, [("n".into(), Some("7".into()))]);
        let copy = TopicPartition::new("A.orders", 0);
        eventually("the group can go on in the target", async || {
            target.group_offsets("kitchen").await.unwrap().get(&copy).is_some_and(|at| at.offset == 2)
        })
        .await;
        assert_eq!(clusters.read(1, "heartbeats", 1).await[0].key.as_deref(), Some(b"\0\x01A\0\x01B".as_slice()));
        let topic_id = source.describe_topics(&["orders".to_owned()]).await.unwrap()[0].id;
        let source_id = format!("{topic_id}@{}", source.cluster().view().cluster_id.as_ref().unwrap());
        let partition = json!({ "cluster": "A", "partition": 0, "topic": "orders" });
        let position = json!([{ "partition": partition, "offset": { "offset": 2, "source_id": source_id } }]);
        eventually("the position is stored", async || {
            get(worker.address(), "/connectors/MirrorSourceConnector/offsets").await.body["offsets"] == position
        })
        .await;
        worker.stop().await;
    });
}

#[test]
fn new_partitions_and_properties_reach_the_copy_while_the_connector_runs() {
    run(|clusters| async move {
        let [source, target] = &clusters.admins;
        let topic = |name: &str| NewTopic {
            name: name.to_owned(),
            partitions: Some(1),
            replication_factor: Some(1),
            ..NewTopic::default()
        };
        source.create_topics(&[topic("orders"), topic("B.theirs"), topic("x.replica")], false).await.unwrap();
        let config =
            clusters.config(&[("refresh.topics.interval.seconds", "1"), ("sync.topic.configs.interval.seconds", "1")]);
        let mut connector = Mirror::Source.connector(config).unwrap();
        assert_eq!(connector.task_configs(9).await.unwrap().len(), 1);

        source.create_partitions(&BTreeMap::from([("orders".to_owned(), 3)])).await.unwrap();
        let retention = [("retention.ms".to_owned(), ConfigChange::Set("5000000".to_owned()))];
        source.alter_configs(&ConfigResource::Topic("orders".to_owned()), &retention, false).await.unwrap();
        connector.changed().await;
        let tasks = connector.task_configs(2).await.unwrap();
        let assigned = tasks.iter().map(|task| task.0["task.assigned.partitions"].as_str());
        assert_eq!(assigned.collect::<Vec<_>>(), ["orders-0,orders-2", "orders-1"]);
        let copies = target.describe_topics(&["A.orders".to_owned()]).await.unwrap();
        assert_eq!(copies[0].partitions.len(), 3);
        let of_copy = ConfigResource::Topic("A.orders".to_owned());
        let is_set = |value: &Option<String>| value.as_deref() == Some("5000000");
        while !target.describe_configs(&of_copy).await.unwrap().iter().any(|entry| is_set(&entry.value)) {
            let _ = time::timeout(Duration::from_millis(500), connector.changed()).await;
        }
    });
}

#[test]
fn heartbeats_have_a_topic_of_their_own() {
    run(|clusters| async move {
        let mut connector = Mirror::Heartbeat.connector(clusters.config(&[])).unwrap();
        let tasks = connector.task_configs(4).await.unwrap();
        assert_eq!(tasks.len(), 1);
        let mut task = Mirror::Heartbeat.source_task(tasks[0].clone(), Arc::new(Stored(None))).unwrap();
        clusters.carry(&mut *task, 2).await;
        let beats = clusters.read(1, "heartbeats", 2).await;
        assert_eq!(beats[0].key.as_deref(), Some(b"\0\x01A\0\x01B".as_slice()));
        assert!(beats[1].timestamp_ms - beats[0].timestamp_ms >= 900);
    });
}

#[test]
fn a_source_that_does_not_answer_fails_no_connector_or_task() {
    Runtime::new(2).unwrap().block_on(async {
        let listener = TcpListener::bind(SocketAddr::from((Ipv4Addr::LOCALHOST, 0))).await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let closing = task::spawn("closes-connections", async move { while listener.accept().await.is_ok() {} });
        let config = [
            ("source.cluster.alias", "A"),
            ("source.cluster.bootstrap.servers", &address),
            ("target.cluster.bootstrap.servers", &address),
            ("admin.timeout.ms", "100"),
            ("source.cluster.default.api.timeout.ms", "100"),
        ];
        let config = Config(config.map(|(name, value)| (name.to_owned(), value.to_owned())).into());
        for plugin in [Mirror::Source, Mirror::Checkpoint] {
            let mut connector = plugin.connector(config.clone()).unwrap();
            assert_eq!(connector.task_configs(1).await, Ok(Vec::new()));
        }
        for plugin in [Mirror::Source, Mirror::Checkpoint] {
            let mut task = plugin.source_task(config.clone(), Arc::new(Stored(None))).unwrap();
            assert_eq!(task.poll().await, Ok(Vec::new()));
            assert!(task.health().outage().is_some(), "{plugin:?}");
        }
        closing.abort();
    });
}

#[test]
fn a_recreated_topic_is_replicated_from_its_first_record() {
    run(|clusters| async move {
        let source = &clusters.admins[0];
        let create = async |count| {
            let orders = NewTopic { name: "orders".to_owned(), ..NewTopic::default() };
            source.create_topics(&[orders], false).await.unwrap()["orders"].as_ref().unwrap();
            let mut config = ProducerConfig::default();
            config.client.clone_from(source.cluster().config());
            let producer = Producer::connect(config).await.unwrap();
            for n in 0..count {
                let record = ProducerRecord::new("orders", b"v").with_timestamp_ms(n);
                producer.send(record).await.unwrap().await.unwrap();
            }
        };
        create(3).await;
        let config = clusters.config(&[("task.assigned.partitions", "orders-0")]);
        let start = |stored| Mirror::Source.source_task(config.clone(), Arc::new(Stored(stored))).unwrap();
        let mut task = start(None);
        let mut carried = clusters.carry(&mut *task, 3).await;
        for (count, restarts) in [(5, false), (2, false), (4, true)] {
            source.delete_topics(&["orders".to_owned()]).await.unwrap();
            create(count).await;
            if restarts {
                task = start(carried.pop().map(|last| last.source_offset));
            }
            carried = clusters.carry(&mut *task, count as usize).await;
            assert!(carried.iter().map(|copy| copy.record.timestamp_ms.unwrap()).eq(0..count));
        }
    });
}

#[test]
fn deleted_records_and_a_recreated_topic_are_reported() {
    run(|clusters| async move {
        let topic = NewTopic { name: "t".to_owned(), partitions: Some(1), ..NewTopic::default() };
        clusters.admins[0].create_topics(&[topic], false).await.unwrap()["t"].as_ref().unwrap();
        for _ in 0..10 {
            clusters.producers[0].send(ProducerRecord::new("t", b"v")).await.unwrap().await.unwrap();
        }
        let config = clusters.config(&[("task.assigned.partitions", "t-0")]);
        let resume = async |stored: Option<SourceKey>| {
            let mut task = Mirror::Source.source_task(config.clone(), Arc::new(Stored(stored))).unwrap();
            let reported = Diagnostics::default();
            let first = reported.scope(crate::tasks::poll(&mut *task)).await.unwrap().remove(0);
            (first.source_offset, ["records_deleted", "source_replaced"].map(|code| reported.count(code)))
        };
        let (mut first, _) = resume(None).await;
        assert_eq!(resume(Some(first.clone())).await.1, [0, 0]);
        clusters.admins[0].delete_records(&[(TopicPartition::new("t", 0), 7)].into()).await.unwrap();
        assert_eq!(resume(Some(first.clone())).await.1, [6, 0]);
        let (_, cluster) = first["source_id"].as_str().unwrap().split_once('@').unwrap();
        let other = ottla_schemas::json::Json::String(format!("b3RoZXIgdG9waWMgaGVyZQ@{cluster}"));
        first.insert("source_id".to_owned(), other);
        assert_eq!(resume(Some(first)).await.1[1], 1);
    });
}

#[test]
fn acls_and_properties_that_the_target_rejects_are_in_the_status() {
    let authorizer = ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer");
    run_with(&[authorizer, ("super.users", "User:ANONYMOUS")], |clusters| async move {
        let [source, target] = &clusters.admins;
        // The source's minimum exceeds the target's maximum, which is not replicated.
        for (admin, name, property, value) in
            [(source, "t", "min.compaction.lag.ms", "2000"), (target, "A.t", "max.compaction.lag.ms", "1000")]
        {
            let configs = [(property.to_owned(), value.to_owned())].into();
            let topic = NewTopic { name: name.to_owned(), configs, ..NewTopic::default() };
            admin.create_topic_if_missing(topic, false).await.unwrap();
        }
        let denial = AclBinding {
            resource_type: ResourceType::Topic.code(),
            resource_name: "t".to_owned(),
            pattern_type: PatternType::Literal.code(),
            principal: "User:ana".to_owned(),
            host: "*".to_owned(),
            operation: Operation::Read.code(),
            permission_type: PermissionType::Deny.code(),
        };
        source.create_acls(&[denial]).await.unwrap().remove(0).unwrap();
        let connector = clusters.config(&[
            ("connector.class", "MirrorSourceConnector"),
            ("config.properties.exclude", "max.compaction.lag.ms"),
            ("refresh.topics.interval.seconds", "1"),
            ("sync.topic.acls.interval.seconds", "1"),
            ("sync.topic.configs.interval.seconds", "1"),
        ]);
        let directory = tempfile::tempdir().unwrap();
        let (offsets, bootstrap) = (directory.path().join("offsets"), clusters.servers[1].address().to_string());
        let properties =
            [("bootstrap.servers", bootstrap.as_str()), ("offset.storage.file.filename", offsets.to_str().unwrap())];
        let worker = start(options(Mode::Standalone(vec![connector]), &properties)).await.unwrap();
        for code in ["properties_not_replicated", "acls_not_replicated"] {
            eventually(code, async || get(worker.address(), "/connectors/mirror/status").await.text.contains(code))
                .await;
        }
        worker.stop().await;
    });
}

#[test]
fn a_topic_that_the_target_cannot_create_is_not_left_to_automatic_creation() {
    run(|clusters| async move {
        clusters.producers[0].send(ProducerRecord::new("orders", b"1")).await.unwrap().await.unwrap();
        let mut connector = Mirror::Source.connector(clusters.config(&[("replication.factor", "2")])).unwrap();
        let error = connector.task_configs(1).await.unwrap_err();
        assert!(error.message.contains("replication.factor"), "{error}");
    });
}
