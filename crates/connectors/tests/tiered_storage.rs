//! A broker's tiered storage against the object stores that the tests of connectors start.

use std::ops::Range;
use std::time::Duration;

use ottla_client::admin::{NewTopic, OffsetSpec};
use ottla_client::{Admin, Consumer, ConsumerConfig, TopicPartition};
use ottla_env::task::Runtime;
use ottla_object_store::path::Path;
use ottla_object_store::{Error, ObjectStoreExt as _, object_size, open, proves_absence};
use ottla_testkit::process::{Program, Server};

use crate::support::{binary, config, eventually};
use crate::systems::object_stores::{ACCOUNT, BUCKET, SECRET, Store, sas_token};
use crate::systems::sinks::produce_all;

const TOPIC: &str = "orders";
const TIERING: [(&str, &str); 11] = [
    ("remote.log.storage.system.enable", "true"),
    ("remote.log.storage.manager.class.name", "io.aiven.kafka.tieredstorage.RemoteStorageManager"),
    ("remote.log.metadata.manager.listener.name", "PLAINTEXT"),
    ("remote.log.manager.task.interval.ms", "200"),
    ("log.retention.check.interval.ms", "200"),
    ("log.initial.task.delay.ms", "0"),
    ("rlmm.config.remote.log.metadata.topic.num.partitions", "1"),
    ("rlmm.config.remote.log.metadata.topic.replication.factor", "1"),
    ("rlmm.config.remote.log.metadata.topic.min.isr", "1"),
    ("rsm.config.chunk.size", "262144"),
    ("rsm.config.key.prefix", "segments/"),
];

/// About 100 values fill a segment.
fn value(number: i64) -> String {
    format!("{number:010}").repeat(1000)
}

/// A broker with one tiered topic.
struct Broker {
    server: Server,
    config: ConsumerConfig,
}

impl Broker {
    async fn start(backend: &[(&str, &str)]) -> Self {
        let program = Program::Ottla(binary().expect("the binary `ottla` is built"));
        let mut server = Server::new(program, &[&TIERING[..], backend].concat()).await.unwrap();
        server.start().await.unwrap();
        let mut broker = Self { server, config: ConsumerConfig::default() };
        broker.config.client.set("bootstrap.servers", &broker.server.address().to_string()).unwrap();
        broker.config.set("auto.offset.reset", "earliest").unwrap();
        let configs =
            config(&[("remote.storage.enable", "true"), ("segment.bytes", "1048576"), ("local.retention.ms", "1")]);
        let topic = NewTopic { name: TOPIC.to_owned(), partitions: Some(1), configs, ..NewTopic::default() };
        broker.admin().await.create_topics(&[topic], false).await.unwrap().remove(TOPIC).unwrap().unwrap();
        broker
    }

    async fn admin(&self) -> Admin {
        Admin::connect(&self.config.client).await.unwrap()
    }

    async fn produce(&self, numbers: Range<i64>) {
        let records = numbers.map(|number| (String::new(), value(number)));
        produce_all(&self.server.address().to_string(), TOPIC, records).await;
    }

    /// Waits until only the store has the records below an offset.
    async fn moves(&self, offset: i64) {
        let (admin, partition) = (self.admin().await, TopicPartition::new(TOPIC, 0));
        eventually("local segments are deleted", async || {
            let starts = admin.list_offsets(&[(partition.clone(), OffsetSpec::EarliestLocal)].into()).await.unwrap();
            starts[&partition].as_ref().is_ok_and(|start| start.offset >= offset)
        })
        .await;
    }

    /// Kills the broker, and reads all records after its restart.
    async fn recovers(&mut self, count: i64) {
        self.server.kill().unwrap();
        self.server.start().await.unwrap();
        self.moves(count - 110).await;
        let mut consumer = Consumer::connect(self.config.clone()).await.unwrap();
        consumer.assign([TopicPartition::new(TOPIC, 0)]);
        let mut next = 0;
        eventually("all records are read", async || {
            for record in consumer.poll(Duration::from_millis(100)).await.unwrap() {
                assert!(record.value.unwrap() == value(next).as_bytes(), "offset {next}");
                next += 1;
            }
            next == count
        })
        .await;
    }

    async fn deletes_all(&self, store: &Store) {
        assert!(!store.list("segments").await.is_empty());
        self.admin().await.delete_topics(&[TOPIC.to_owned()]).await.unwrap().remove(TOPIC).unwrap().unwrap();
        eventually("all objects are deleted", async || store.list("segments").await.is_empty()).await;
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        if std::thread::panicking() {
            println!("{}", self.server.log_tail());
        }
    }
}

async fn a_missing_bucket_is_not_a_missing_object(store: &Store) {
    let is_absent = |error: &Error| matches!(error, Error::NotFound { source, .. } if proves_absence(&**source));
    let object = Path::from("missing");
    for (name, expected) in [(BUCKET, true), ("other", false)] {
        let bucket = open(&store.config(name)).unwrap();
        for error in
            [bucket.get_range(&object, 0..1).await.unwrap_err(), object_size(&*bucket, &object).await.unwrap_err()]
        {
            assert_eq!(is_absent(&error), expected, "{name}: {error}");
        }
        let deleted = bucket.delete(&object).await;
        assert_eq!(deleted.as_ref().err().is_none_or(is_absent), expected, "{name}: {deleted:?}");
    }
}

#[test]
#[ignore = "deep: starts SeaweedFS"]
fn segments_in_s3_survive_crashes_of_broker_and_store() {
    Runtime::new(2).unwrap().block_on(async {
        let Some(mut store) = Store::seaweedfs().await else { return };
        a_missing_bucket_is_not_a_missing_object(&store).await;
        let backend = [
            ("rsm.config.storage.backend.class", "io.aiven.kafka.tieredstorage.storage.s3.S3Storage"),
            ("rsm.config.storage.s3.endpoint.url", &store.url),
            ("rsm.config.storage.s3.bucket.name", BUCKET),
            ("rsm.config.storage.s3.region", "us-east-1"),
            ("rsm.config.storage.aws.access.key.id", "broker"),
            ("rsm.config.storage.aws.secret.access.key", SECRET),
        ];
        let mut broker = Broker::start(&backend).await;
        broker.produce(0..300).await;
        broker.moves(100).await;
        store.process.kill();
        broker.produce(300..600).await;
        store.process.restart().await;
        broker.recovers(600).await;
        broker.deletes_all(&store).await;
    });
}

/// Azurite saves its metadata only periodically, so it is not killed.
#[test]
#[ignore = "deep: starts Azurite"]
fn segments_in_azure_survive_a_crash_of_the_broker() {
    Runtime::new(2).unwrap().block_on(async {
        let Some(store) = Store::azurite().await else { return };
        let token = sas_token("rwd");
        for login in [("rsm.config.storage.azure.account.key", SECRET), ("rsm.config.storage.azure.sas.token", &token)]
        {
            let backend = [
                ("rsm.config.storage.backend.class", "io.aiven.kafka.tieredstorage.storage.azure.AzureBlobStorage"),
                ("rsm.config.storage.azure.endpoint.url", &store.url),
                ("rsm.config.storage.azure.account.name", ACCOUNT),
                ("rsm.config.storage.azure.container.name", BUCKET),
                ("rsm.config.storage.azure.upload.block.size", "524288"),
                login,
            ];
            let mut broker = Broker::start(&backend).await;
            broker.produce(0..400).await;
            broker.moves(100).await;
            broker.recovers(400).await;
            broker.deletes_all(&store).await;
        }
        a_missing_bucket_is_not_a_missing_object(&store).await;
    });
}
