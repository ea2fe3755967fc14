//! Clients whose requests may fail, and what has been acknowledged to them.

use super::*;

/// Its first records exceed the retention time.
const EXPIRING: &str = "expiring";
const TIERED: &str = "tiered";
pub(super) const TOPICS: [&str; 4] = [EVENTS, TABLE, EXPIRING, TIERED];
const GROUP: &str = "group";
/// The offset below which the records of [`EVENTS`] are deleted.
const DELETED: i64 = 7;
/// The longest wait for a step while calls fail.
const PATIENCE: Duration = Duration::from_secs(8);

pub(super) struct History {
    pub(super) admin: Admin,
    replicas: &'static [i32],
    /// `None` after a failure.
    producer: Option<Producer>,
    rounds: i64,
    /// The ID of each topic, and the offset of each committed key.
    topics: BTreeMap<&'static str, (Uuid, nodes::Keys)>,
    group_offset: Option<i64>,
    /// The `retention.bytes` of [`EXPIRING`], which stands for any change of the metadata.
    property: Option<i64>,
}

impl History {
    /// Creates the topics, and writes the first records.
    pub(super) async fn start(replicas: &'static [i32]) -> Self {
        let admin = admin().await;
        until("all brokers are active", async || active_brokers(&admin).await == replicas.len()).await;
        let mut topics = BTreeMap::new();
        for (name, configs) in [
            (EVENTS, &[][..]),
            (TABLE, &[("cleanup.policy", "compact"), ("ottla.key.index", "always")]),
            (EXPIRING, &[("retention.ms", "3600000")]),
            (TIERED, &[("remote.storage.enable", "true"), ("local.retention.ms", "1000")]),
        ] {
            let id = create_topic(&admin, new_topic(name, &[replicas], configs)).await;
            topics.insert(name, (id, nodes::Keys::new()));
        }
        let mut history =
            Self { admin, replicas, producer: None, rounds: 0, topics, group_offset: None, property: None };
        eventually(async || history.write_once().await).await;
        history
    }

    /// Tries to write once per second.
    pub(super) async fn write(&mut self, rounds: usize) {
        for _ in 0..rounds {
            let _ = self.write_once().await;
            sleep_ms(1_000).await;
        }
    }

    /// Aborts a transaction, commits one, commits an offset, and changes a property.
    pub(super) async fn write_once(&mut self) -> Result<(), String> {
        self.rounds += 1;
        let written = time::timeout(PATIENCE, self.transactions()).await;
        let committed = time::timeout(PATIENCE, commit_offset(&self.admin, GROUP, EVENTS, self.rounds)).await;
        let bytes = 1 << 40 | self.rounds;
        let value = bytes.to_string();
        let altered = time::timeout(PATIENCE, alter_topic(&self.admin, EXPIRING, &[("retention.bytes", &value)])).await;
        if matches!(committed, Ok(Ok(()))) {
            self.group_offset = Some(self.rounds);
        }
        if matches!(altered, Ok(Ok(()))) {
            self.property = Some(bytes);
        }
        match (written, committed, altered) {
            (Ok(Ok(())), Ok(Ok(())), Ok(Ok(()))) => Ok(()),
            other => Err(format!("a write has failed: {other:?}")),
        }
    }

    async fn transactions(&mut self) -> Result<(), Error> {
        let producer = match self.producer.take() {
            Some(producer) => producer,
            None => {
                let producer = producer(&[("transactional.id", "history"), ("linger.ms", "0")]).await;
                producer.init_transactions().await?;
                producer
            }
        };
        for outcome in ["aborted", "committed"] {
            producer.begin_transaction()?;
            let mut written = Vec::new();
            for topic in TOPICS {
                let has_expired = topic == EXPIRING && self.rounds <= 2;
                let timestamp_ms = time::wall_clock_ms() - if has_expired { 7_200_000 } else { 0 };
                for key in [format!("{outcome} {}", self.rounds), format!("{outcome} again")] {
                    let record = ProducerRecord::new(topic, &[7; 100]).with_timestamp_ms(timestamp_ms);
                    let offset = send(&producer, record.with_key(key.as_bytes())).await?;
                    written.extend((!has_expired).then_some((topic, key, offset)));
                }
            }
            if outcome == "aborted" {
                producer.abort_transaction().await?;
                continue;
            }
            producer.commit_transaction().await?;
            for (topic, key, offset) in written {
                self.topics.get_mut(topic).expect("created").1.insert(key, offset);
            }
        }
        self.producer = Some(producer);
        Ok(())
    }

    pub(super) async fn delete_records(&mut self) {
        self.topics.get_mut(EVENTS).expect("created").1.retain(|_, offset| *offset >= DELETED);
        let before = [(TopicPartition::new(EVENTS, 0), DELETED)].into();
        let _ = time::timeout(PATIENCE, self.admin.delete_records(&before)).await;
    }

    /// Asks the first broker to move each of its replicas of [`TOPICS`] to the other log directory.
    pub(super) async fn move_replicas(&self) {
        let request = async {
            let dirs = self.admin.describe_log_dirs(1).await?;
            let target = |partition: TopicPartition| {
                let is_in_data = dirs.iter().any(|dir| dir.path == DATA && dir.replicas.contains_key(&partition));
                (partition, if is_in_data { OTHER_DIR } else { DATA }.to_owned())
            };
            self.admin.alter_replica_log_dirs(1, &TOPICS.map(|name| target(TopicPartition::new(name, 0))).into()).await
        };
        let _ = time::timeout(PATIENCE, request).await;
    }

    /// Waits for a while until the first broker leads all topics.
    pub(super) async fn await_leader(&self) {
        let elected = async {
            for topic in TOPICS {
                while elect(&self.admin, topic, ElectionType::Preferred).await.is_none_or(|(leader, _)| leader != 1) {
                    sleep_ms(500).await;
                }
            }
        };
        let _ = time::timeout(2 * PATIENCE, elected).await;
    }

    /// Reads from the first broker. That may fail, but must not return a wrong result.
    pub(super) async fn read(&self) {
        for topic in TOPICS {
            let _ = time::timeout(PATIENCE, self.check_replica(1, topic)).await;
            if let Some(connection) = nodes::connect(1).await {
                let timestamp_ms = time::wall_clock_ms() - 4_000;
                nodes::list_offsets(&connection, (topic, 1), timestamp_ms, nodes::TIMEOUT).await;
            }
        }
    }

    /// Succeeds if everything that was acknowledged is served, and each replica has all records.
    pub(super) async fn check(&self) -> Result<(), String> {
        for topic in TOPICS {
            for id in self.replicas {
                self.check_replica(*id, topic).await?;
            }
        }
        let offsets = self.admin.group_offsets(GROUP).await.map_err(|error| error.to_string())?;
        let offset = offsets.values().next().map(|committed| committed.offset);
        assert!(offset >= self.group_offset, "the group's offset is {offset:?}, not {:?}", self.group_offset);
        let resource = ConfigResource::Topic(EXPIRING.to_owned());
        let configs = self.admin.describe_configs(&resource).await.map_err(|error| error.to_string())?;
        let property = configs.iter().find(|config| config.name == "retention.bytes");
        let property = property.and_then(|config| config.value.as_ref()?.parse().ok());
        if property >= self.property { Ok(()) } else { Err(format!("retention.bytes is {property:?}")) }
    }

    /// Panics if a replica skips a committed record, or returns an aborted one.
    async fn check_replica(&self, id: i32, topic: &str) -> Result<(), String> {
        let failed = |cause: &str| format!("{topic} on node {id}: {cause}");
        let (leader, _) = leadership(&self.admin, topic).await.ok_or_else(|| failed("no metadata"))?;
        let to_leader = nodes::connect(leader as usize).await.ok_or_else(|| failed("no leader"))?;
        let starts = nodes::list_offsets(&to_leader, (topic, 1), -2, nodes::TIMEOUT).await.unwrap_or_default();
        let start = *starts.first().ok_or_else(|| failed("no log start offset"))?;
        let (topic_id, expected) = &self.topics[topic];
        // Only the leader reads remote storage.
        let node = if topic == TIERED { leader } else { id };
        let read = nodes::read_keys(node as usize, *topic_id, start).await;
        let (found, end) = read.map_err(|code| failed(&code.to_string()))?;
        assert!(!found.keys().any(|key| key.starts_with("aborted")), "{}", failed("an aborted record is visible"));
        for (key, &offset) in expected {
            // A commit without a response may have replaced the repeated key.
            let is_repeated = key.ends_with("again");
            if found.get(key).is_none_or(|found| *found != offset && !(is_repeated && *found > offset)) {
                let missing = failed(&format!("{key} at {offset} is not in {start}..{end}"));
                assert!(offset >= end || is_repeated, "{missing}");
                return Err(missing);
            }
        }
        Ok(())
    }
}
