//! A node with quick streams groups, a word count, and what it wrote.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::time::Duration;

use ottla_client::TopicPartition;
use ottla_client::admin::OffsetSpec;
pub(crate) use ottla_env::polling::{TEST_TIMEOUT as PATIENCE, eventually};
use ottla_env::time;
use ottla_streams::runtime::{Handlers, KafkaStreams, State, StreamsConfig};
use ottla_streams::{Materialized, StreamsBuilder, Topology};
use ottla_testkit::fixture::{self, Clients, QUICK_STREAMS_GROUPS};
use ottla_testkit::process::Server;

/// Runs a scenario with a cluster of one node.
pub(crate) fn with_node<F: Future<Output = ()>>(scenario: impl FnOnce(Cluster) -> F) {
    with_configured_node(&[], scenario);
}

/// As [`with_node`], with more properties of the node.
pub(crate) fn with_configured_node<F: Future<Output = ()>>(
    extra: &[(&str, &str)],
    scenario: impl FnOnce(Cluster) -> F,
) {
    with_server(extra, |server| async move { scenario(Cluster::of(&server)).await });
}

/// Passes the running node to a scenario.
pub(crate) fn with_server<F: Future<Output = ()>>(extra: &[(&str, &str)], scenario: impl FnOnce(Server) -> F) {
    fixture::with_server(&[QUICK_STREAMS_GROUPS, extra].concat(), scenario);
}

/// Connects clients and applications to a cluster.
#[derive(Clone)]
pub(crate) struct Cluster(pub(crate) Clients);

impl Deref for Cluster {
    type Target = Clients;

    fn deref(&self) -> &Clients {
        &self.0
    }
}

impl Cluster {
    pub(crate) fn of(server: &Server) -> Self {
        Self(server.clients().clone())
    }

    /// Values of the counts topic for each word, in order, as a consumer reads them that sees only committed records.
    pub(crate) async fn counts(&self, topic: &str) -> BTreeMap<String, Vec<i64>> {
        let admin = self.admin().await;
        let partitions = admin.cluster().topic(topic, false, PATIENCE).await.unwrap().partitions.len() as i32;
        let wanted: BTreeMap<_, _> =
            (0..partitions).map(|p| (TopicPartition::new(topic, p), OffsetSpec::Latest)).collect();
        let ends = admin.list_offsets(&wanted).await.unwrap();
        let mut consumer = self.reader(&[("isolation.level", "read_committed")]).await;
        consumer.assign(wanted.into_keys());
        let mut counts: BTreeMap<String, Vec<i64>> = BTreeMap::new();
        for (tp, end) in ends {
            let end = end.unwrap().offset;
            while end > 0 && consumer.position(&tp).is_none_or(|position| position < end) {
                for record in consumer.poll(Duration::from_millis(50)).await.unwrap() {
                    let word = String::from_utf8(record.key.unwrap().to_vec()).unwrap();
                    let count = i64::from_be_bytes(record.value.unwrap()[..].try_into().unwrap());
                    counts.entry(word).or_default().push(count);
                }
            }
        }
        counts
    }

    pub(crate) fn config(&self, application_id: &str, properties: &[(&str, &str)]) -> StreamsConfig {
        let mut config = StreamsConfig::new(application_id);
        let quick = [("bootstrap.servers", self.bootstrap.as_str()), ("commit.interval.ms", "50"), ("poll.ms", "10")];
        for (name, value) in quick.iter().chain(properties) {
            config.set(name, value).unwrap();
        }
        config
    }

    /// Starts the word count, and waits until it runs.
    pub(crate) async fn start(&self, properties: &[(&str, &str)], handlers: Handlers) -> KafkaStreams {
        run(word_count(), self.config("word-count", properties), handlers).await
    }
}

/// Starts a topology, and waits until it runs.
pub(crate) async fn run(topology: Topology, config: StreamsConfig, handlers: Handlers) -> KafkaStreams {
    let streams = KafkaStreams::with_handlers(topology, config, handlers).unwrap();
    streams.start().unwrap();
    let state = time::timeout(PATIENCE, streams.wait_for(State::Running)).await.expect("it runs in time");
    assert_eq!(state, State::Running, "{:?}", streams.error());
    streams
}

/// Counts the words of `lines` in the store `counts`, and writes the changes to the topic `counts`.
pub(crate) fn word_count() -> Topology {
    let builder = StreamsBuilder::new();
    let lines = builder.stream::<String, String>("lines");
    let words = lines.flat_map_values(|_, line| {
        line.map(|line| line.split_whitespace().map(str::to_owned).collect()).unwrap_or_default()
    });
    let counts = words.group_by(|_, word| word.cloned()).count_with(Materialized::in_store("counts"));
    counts.to_stream().to("counts");
    builder.build().unwrap()
}
