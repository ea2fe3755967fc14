//! A short history with transactions, compaction, deleted records and a group, and the checks of what clients get.

use super::*;

pub(crate) const EVENTS: &str = "events";
/// Compacted, with a key index and `min.insync.replicas=1`, so that only its last leader is eligible.
pub(crate) const TABLE: &str = "table";
pub(crate) const TOPICS: [&str; 4] = [EVENTS, TABLE, "__consumer_offsets", "__transaction_state"];
/// The log start offset of [`EVENTS`], within its first segment.
const DELETED: i64 = 2;

pub(crate) struct History {
    pub(crate) admin: Admin,
    producer: Producer,
    rounds: i64,
    topics: BTreeMap<&'static str, (Uuid, nodes::Keys)>,
}

impl History {
    /// Creates the topics, and writes the first round.
    pub(crate) async fn start() -> Self {
        let admin = admin().await;
        all_active(&admin).await;
        let compacted = [("cleanup.policy", "compact"), ("min.insync.replicas", "1"), ("ottla.key.index", "always")];
        let mut topics = BTreeMap::new();
        for (name, configs) in [(EVENTS, &[][..]), (TABLE, &compacted)] {
            let topic = NewTopic { partitions: Some(1), ..new_topic(name, &[], configs) };
            topics.insert(name, (create_topic(&admin, topic).await, nodes::Keys::new()));
        }
        let producer = producer(&[("transactional.id", "history")]).await;
        producer.init_transactions().await.expect("a healthy cluster");
        let mut history = Self { admin, producer, rounds: 0, topics };
        history.round().await;
        delete_records(&history.admin, [(TopicPartition::new(EVENTS, 0), DELETED)]).await;
        history.topics.get_mut(EVENTS).expect("created").1.retain(|_, offset| *offset >= DELETED);
        history
    }

    /// Aborts a transaction, commits one, and commits the offset of a new group. The producer never initializes again,
    /// so it fails if its coordinator or a leader has lost its state.
    pub(crate) async fn round(&mut self) {
        self.rounds += 1;
        for commits in [false, true] {
            self.producer.begin_transaction().expect("no transaction is open");
            for (topic, (_, records)) in &mut self.topics {
                let repeated = if *topic == TABLE { 0 } else { -self.rounds };
                for key in [self.rounds, repeated].map(|n| format!("{commits} {n}")) {
                    let record = ProducerRecord::new(topic, &[7; 40]).with_key(key.as_bytes());
                    let offset = send(&self.producer, record).await.expect("written");
                    records.extend(commits.then_some((key, offset)));
                }
            }
            let producer = &self.producer;
            let ended = if commits { producer.commit_transaction().await } else { producer.abort_transaction().await };
            ended.expect("the transaction ends");
        }
        let group = self.rounds.to_string();
        until("the commit", async || commit_offset(&self.admin, &group, EVENTS, self.rounds).await.is_ok()).await;
    }

    /// The leader and the size of the ISR of each partition.
    pub(crate) async fn leaders(&self) -> Vec<(i32, usize)> {
        let topics = self.admin.describe_topics(&TOPICS.map(str::to_owned)).await.unwrap_or_default();
        let in_order = TOPICS.iter().filter_map(|name| topics.iter().find(|topic| *topic.name == **name));
        in_order.flat_map(|topic| &topic.partitions).map(|p| (p.leader, p.isr.len())).collect()
    }

    /// Waits until a broker leads all partitions, and all replicas are in sync.
    pub(crate) async fn elect(&self, leader: i32) {
        let partitions = TOPICS.map(|topic| TopicPartition::new(topic, 0));
        let replicas: Vec<i32> = (0..3).map(|n| (leader - 1 + n) % 3 + 1).collect();
        let wanted = partitions.iter().map(|partition| (partition.clone(), Some(replicas.clone()))).collect();
        let leads = async || {
            let _ = self.admin.alter_partition_reassignments(&wanted).await;
            let _ = self.admin.elect_leaders(ElectionType::Preferred, &partitions).await;
            self.leaders().await == [(leader, NODES); TOPICS.len()]
        };
        until("the broker leads, and all replicas are in sync", leads).await;
    }

    /// Elects any replica for those of the topics that have no leader.
    pub(crate) async fn elect_uncleanly(&self, topics: &[&str]) {
        let partitions: Vec<_> = topics.iter().map(|topic| TopicPartition::new(*topic, 0)).collect();
        let are_online = async || {
            let _ = self.admin.elect_leaders(ElectionType::Unclean, &partitions).await;
            self.leaders().await.iter().filter(|(_, isr)| *isr > 1).count() == TOPICS.len()
        };
        until("all partitions are online", are_online).await;
    }

    /// Whether the leaders and coordinators return everything. Panics on a wrong answer.
    pub(crate) async fn is_served(&self) -> bool {
        let mut is_served = true;
        for (topic, (_, expected)) in &self.topics {
            let mut is_read = false;
            for node in 1..=NODES {
                let Some((start, end)) = listed(node, topic, -2).await.zip(listed(node, topic, -1).await) else {
                    continue;
                };
                assert_eq!(start, start_of(topic), "the log start offset of {topic} on node {node}");
                assert!(expected.values().all(|offset| *offset < end), "{topic} ends at {end} on node {node}");
                is_read |= self.is_complete(node, topic).await;
            }
            is_served &= is_read;
        }
        for round in 1..=self.rounds {
            let group = round.to_string();
            let Ok(Ok(offsets)) = time::timeout(Duration::from_millis(500), self.admin.group_offsets(&group)).await
            else {
                return false;
            };
            assert_eq!(offsets.values().map(|o| o.offset).collect::<Vec<_>>(), [round], "the offset of a group");
        }
        is_served
    }

    /// Waits until each of these brokers returns all records, as a leader or a follower.
    pub(crate) async fn check_replicas(&self, nodes: impl IntoIterator<Item = usize>) {
        for node in nodes {
            for topic in [EVENTS, TABLE] {
                until(&format!("node {node} has all of {topic}"), async || self.is_complete(node, topic).await).await;
            }
        }
    }

    async fn is_complete(&self, node: usize, topic: &str) -> bool {
        let expected = &self.topics[topic].1;
        match self.read(node, topic).await {
            Ok((found, end)) if expected.values().all(|offset| *offset < end) => {
                assert_eq!(&found, expected, "the records of {topic} on node {node}");
                true
            }
            Err(ErrorCode::CorruptMessage) => panic!("CORRUPT_MESSAGE for {topic} on node {node}"),
            Ok(_) | Err(_) => false,
        }
    }

    /// Reads a replica with `read_committed`. Also returns the offset that the read has reached.
    pub(crate) async fn read(&self, node: usize, topic: &str) -> Result<(nodes::Keys, i64), ErrorCode> {
        nodes::read_keys(node, self.topics[topic].0, start_of(topic)).await
    }
}

fn start_of(topic: &str) -> i64 {
    if topic == EVENTS { DELETED } else { 0 }
}

/// The result of ListOffsets, if the broker leads the partition and answers.
async fn listed(node: usize, name: &str, timestamp: i64) -> Option<i64> {
    nodes::list_offsets(&nodes::connect(node).await?, (name, 1), timestamp, nodes::TIMEOUT).await?.pop()
}
