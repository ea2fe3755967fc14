//! [`Site`]: a cluster of one node, and what its users do.

use ottla_client::admin::acl::AclFilter;
use ottla_client::{AcknowledgeType, Admin, ClientConfig, ConsumerConfig, ConsumerRecord};
use ottla_client::{Producer, ProducerConfig, RangeReader, ShareConsumer};
use ottla_env::polling::Polling;
use ottla_env::sim::{Host, host};

use super::*;

pub(crate) const SECOND: Duration = Duration::from_secs(1);
const COMMON: &str = "process.roles=broker,controller\nnode.id=1\nauto.create.topics.enable=false\n\
    offsets.topic.replication.factor=1\noffsets.topic.num.partitions=1\ntransaction.state.log.replication.factor=1\n\
    transaction.state.log.min.isr=1\ntransaction.state.log.num.partitions=1\nlog.cleaner.backoff.ms=200\n\
    share.coordinator.state.topic.num.partitions=1\nshare.coordinator.state.topic.replication.factor=1\n\
    share.coordinator.state.topic.min.isr=1\ngroup.share.min.heartbeat.interval.ms=500\n\
    group.share.heartbeat.interval.ms=500\nsuper.users=User:ANONYMOUS\n\
    authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n";

pub(crate) struct Site {
    pub(crate) host: Host,
    pub(crate) address: String,
    name: String,
    properties: String,
}

pub(crate) async fn until(what: &str, mut is_done: impl AsyncFnMut() -> bool) {
    Polling::millis(200, 90_000).until(what, async || Box::pin(is_done()).await).await;
}

/// Parses `name=value` pairs. A name alone deletes the property.
fn pairs(text: &str) -> Vec<(&str, &str)> {
    text.split_whitespace().map(|pair| pair.split_once('=').unwrap_or((pair, ""))).collect()
}

pub(crate) fn first(topic: &str) -> TopicPartition {
    TopicPartition::new(topic, 0)
}

impl Site {
    pub(crate) async fn start(name: &str, own: &str) -> Self {
        let listeners = format!("listeners=PLAINTEXT://{name}:9092,CONTROLLER://{name}:9093");
        let properties = format!("{COMMON}{own}controller.quorum.voters=1@{name}:9093\n{listeners}\n");
        let site = Self { host: host(name), address: format!("{name}:9092"), name: name.to_owned(), properties };
        site.run().await;
        site
    }

    pub(crate) async fn run(&self) {
        start_node(&self.name, parse(&self.properties));
        until("the node leads its partitions", async || {
            let Ok(admin) = Admin::connect(&self.client()).await else { return false };
            let topics = admin.list_topics().await;
            topics.is_ok_and(|all| all.iter().flat_map(|topic| &topic.partitions).all(|p| p.leader == 1))
        })
        .await;
    }

    /// The cluster returns with the same ID.
    pub(crate) async fn lose_everything(&self) {
        self.host.kill();
        self.host.enter(|| fs::remove_dir_all("/data")).unwrap();
        self.run().await;
    }

    fn client(&self) -> ClientConfig {
        ClientConfig { bootstrap_servers: vec![self.address.clone()], ..ClientConfig::default() }
    }

    pub(crate) async fn admin(&self) -> Admin {
        Box::pin(Admin::connect(&self.client())).await.unwrap()
    }

    pub(crate) async fn create(&self, topic: &str, properties: &str) {
        create_topic(&self.admin().await, new_topic(topic, &[], &pairs(properties))).await;
    }

    pub(crate) async fn delete(&self, topic: &str) {
        self.admin().await.delete_topics(&[topic.to_owned()]).await.unwrap().remove(topic).unwrap().unwrap();
    }

    pub(crate) async fn alter(&self, resource: ConfigResource, properties: &str) {
        alter(&self.admin().await, resource, &pairs(properties)).await.unwrap();
    }

    pub(crate) async fn producer(&self, transactional_id: Option<String>) -> Producer {
        let config = ProducerConfig { client: self.client(), transactional_id, ..ProducerConfig::default() };
        Box::pin(Producer::connect(config)).await.unwrap()
    }

    pub(crate) async fn write(&self, topic: &str, key: &str, value: Option<&str>) {
        let record = ProducerRecord::new(topic, &[]).with_key(key.as_bytes()).with_partition(0);
        send(&self.producer(None).await, ProducerRecord { value: value.map(str::as_bytes), ..record }).await.unwrap();
    }

    /// Deletes a key, and lowers `delete.retention.ms` until compaction has also removed the tombstone.
    pub(crate) async fn erase(&self, topic: &str, key: &str) {
        self.write(topic, key, None).await;
        let alter = |properties| self.alter(ConfigResource::Topic(topic.into()), properties);
        alter("delete.retention.ms=100 segment.ms=100 min.cleanable.dirty.ratio=0").await;
        self.compact_until(topic, key, 0).await;
        alter("delete.retention.ms segment.ms min.cleanable.dirty.ratio").await;
    }

    /// Writes other records until at most `count` have this key.
    pub(crate) async fn compact_until(&self, topic: &str, key: &str, count: usize) {
        until("the log is compacted", async || {
            self.write(topic, "filler", Some("")).await;
            self.count(topic, key).await <= count
        })
        .await;
    }

    pub(crate) async fn count(&self, topic: &str, key: &str) -> usize {
        self.read(&first(topic)).await.iter().filter(|record| record.key.as_deref() == Some(key.as_bytes())).count()
    }

    pub(crate) async fn offset(&self, at: &TopicPartition, spec: OffsetSpec) -> i64 {
        self.admin().await.list_offsets(&[(at.clone(), spec)].into()).await.unwrap().remove(at).unwrap().unwrap().offset
    }

    /// The committed records.
    pub(crate) async fn read(&self, at: &TopicPartition) -> Vec<ConsumerRecord> {
        let mut range = self.offset(at, OffsetSpec::Earliest).await..self.offset(at, OffsetSpec::Latest).await;
        let (reader, mut records) = (RangeReader::committed(self.admin().await.cluster()), Vec::new());
        while !range.is_empty() {
            let piece = Box::pin(reader.read(at, range.clone(), 1 << 20, |_| true)).await.unwrap();
            range = piece.next_offset..range.end.min(piece.end);
            records.extend(piece.records);
        }
        records
    }

    pub(crate) async fn commit(&self, group: &str, topic: &str, offset: i64) {
        let committed = OffsetAndMetadata { metadata: format!("at {offset}"), ..OffsetAndMetadata::new(offset) };
        self.admin().await.alter_group_offsets(group, &[(first(topic), committed)].into()).await.unwrap();
    }

    /// Runs a member of a share group, and returns the offsets that it received. With `gives_up`, it releases its first
    /// record and leaves.
    pub(crate) async fn work(&self, group: &str, topic: &str, gives_up: bool) -> BTreeSet<i64> {
        let config = ConsumerConfig { client: self.client(), group_id: Some(group.to_owned()), ..Default::default() };
        let mut worker = Box::pin(ShareConsumer::connect(config, [topic])).await.unwrap();
        let (mut received, began) = (BTreeSet::new(), time::Instant::now());
        while began.elapsed() < 3 * SECOND {
            let jobs = Box::pin(worker.poll(SECOND / 2)).await.unwrap();
            received.extend(jobs.iter().map(|job| job.record.offset));
            if let Some(job) = jobs.first().filter(|_| gives_up) {
                worker.acknowledge(&job.record, AcknowledgeType::Release);
                break;
            }
        }
        Box::pin(worker.commit()).await.unwrap();
        Box::pin(worker.close()).await.unwrap();
        received
    }

    pub(crate) async fn acls(&self) -> Vec<AclBinding> {
        self.admin().await.describe_acls(&AclFilter::ALL).await.unwrap()
    }

    /// Deletes an ACL if it exists, and otherwise creates it.
    pub(crate) async fn toggle(&self, acl: AclBinding) {
        let admin = self.admin().await;
        if admin.delete_acls(&acl.to_filter()).await.unwrap().is_empty() {
            admin.create_acls(&[acl]).await.unwrap().remove(0).unwrap();
        }
    }
}
