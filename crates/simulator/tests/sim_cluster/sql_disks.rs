//! Queries that write far more than they read, on three small disks.

use std::sync::atomic::{AtomicU64, Ordering};

use ottla_client::ClientConfig;
use ottla_http::{HttpClient, Request};
use ottla_sql::server::{SqlConfig, start};
use ottla_streams::StreamsBuilder;
use ottla_streams::runtime::{Grant, KafkaStreams, StreamsConfig, Throttle};
use serde_json::{Value, json};

use super::*;

const CAPACITY: u64 = 130 << 20;
pub(super) const SERVERS: [&str; 2] = ["sql-1", "sql-2"];
const SLOWLY: Polling = Polling::millis(1_000, 900_000);
/// Its state has a row for each pair of words.
const PAIRS: &str = "CREATE MATERIALIZED VIEW pairs AS SELECT COUNT(DISTINCT CONCAT(a.word, b.word)) AS n FROM words a CROSS JOIN words b;";

/// Runs a scenario with the topic `words`, which has this many different records of 200 bytes, and with [`TOPIC`].
fn with_words(count: usize, scenario: impl AsyncFn(ClientConfig)) {
    // Retention runs more often than by default only to shorten the run.
    let properties = "min.insync.replicas=2\ndefault.replication.factor=3\noffsets.topic.num.partitions=1\n\
        transaction.state.log.num.partitions=1\nlog.retention.check.interval.ms=10000\n";
    simulate(1, || async {
        let _nodes = started(layout(ALL, ALL, properties)).await;
        ALL.iter().for_each(|id| host_of(*id).set_disk_capacity(CAPACITY));
        create_filled(TOPIC, ALL, &[], 0).await;
        let (admin, producer) = (admin().await, producer(&[]).await);
        create_topic(&admin, new_topic("words", &[&[1, 2, 3], &[2, 3, 1]], &[])).await;
        for word in (0..count).map(|number| format!("{number:0200}")) {
            let record = ProducerRecord::new("words", word.as_bytes()).with_key(word.as_bytes());
            drop(producer.send(record).await.unwrap());
        }
        producer.flush().await;
        scenario(admin.cluster().config().clone()).await;
    });
}

pub(super) fn start_server(name: &str, client: &ClientConfig) {
    let mut config = SqlConfig { client: client.clone(), ..SqlConfig::default() };
    config.set("listeners", &format!("http://{name}:8088")).unwrap();
    host(name).spawn("sql", async move {
        let _server = Box::pin(start(config)).await.unwrap();
        std::future::pending::<()>().await;
    });
}

/// Starts the SQL servers with default limits, and declares the stream `words`.
pub(super) async fn start_servers(client: ClientConfig) {
    SERVERS.iter().for_each(|name| start_server(name, &client));
    let create = "CREATE STREAM IF NOT EXISTS words (word STRING) WITH (KAFKA_TOPIC='words', VALUE_FORMAT='KAFKA');";
    until("the stream exists", async || post("/ksql", create).await.is_ok()).await;
}

pub(super) async fn post(path: &str, sql: &str) -> Result<Value, String> {
    let client = HttpClient::new(&format!("http://{}:8088", SERVERS[0]), None).unwrap();
    let request = Request::post(path).header("accept", "application/json");
    let request = request.body(json!({ "sql": sql }).to_string().into()).unwrap();
    let (status, body) = Box::pin(client.request(request, HEALING)).await.map_err(|error| error.to_string())?;
    let body: Value = serde_json::from_slice(&body).unwrap();
    if status == 200 { Ok(body) } else { Err(body.to_string()) }
}

pub(super) async fn execute(sql: &str) -> Value {
    post("/ksql", sql).await.unwrap_or_else(|error| panic!("{sql} {error}"))
}

/// Whether the only query has a state on all servers, with these words in its cause.
async fn is_in_state(state: &str, cause: &str) -> bool {
    let shown = execute("SHOW QUERIES;").await;
    shown[0]["queries"][0]["serversByState"][state] == SERVERS.len() && has_cause(cause).await
}

async fn has_cause(cause: &str) -> bool {
    execute("SHOW QUERIES EXTENDED;").await.to_string().contains(cause)
}

fn least_free() -> u64 {
    ALL.iter().map(|id| host_of(*id).enter(|| fs::space(DATA).unwrap().available)).min().unwrap()
}

#[test]
fn a_view_stops_at_its_limit_while_producers_continue() {
    with_words(2_000, async |client| {
        start_servers(client).await;
        execute(PAIRS).await;
        let has_stopped = async || {
            assert!(least_free() > CAPACITY / 20, "{} bytes are free", least_free());
            assert!(is_written(b"accepted").await);
            is_in_state("ERROR", "Drop the query to delete them, or raise the limit").await
        };
        SLOWLY.until("the view stops", has_stopped).await;
        execute("DROP MATERIALIZED VIEW pairs;").await;
        SLOWLY.until("the space is free again", async || least_free() > CAPACITY * 4 / 5).await;
    });
}

#[test]
fn a_view_waits_for_space_and_can_be_dropped_on_full_disks() {
    const WORDS: usize = 120;
    with_words(WORDS, async |client| {
        start_servers(client).await;
        let leave = |bytes| ALL.iter().for_each(|id| host_of(*id).fill_disk(DATA, bytes));
        leave(Some(CAPACITY / 8 + (3 << 20)));
        execute(PAIRS).await;
        SLOWLY.until("the view waits", async || has_cause("Free disk space").await).await;
        assert!(is_written(b"accepted").await);

        leave(None);
        let is_complete =
            async || post("/query-stream", "SELECT n FROM pairs;").await.is_ok_and(|rows| rows[1][0] == WORDS * WORDS);
        SLOWLY.until("the view has counted each pair once", is_complete).await;

        let copy = execute("CREATE STREAM copy AS SELECT * FROM words;").await;
        let id = copy[0]["commandStatus"]["queryId"].as_str().unwrap();
        execute("INSERT INTO words VALUES ('last');").await;
        leave(Some(CAPACITY / 40));
        until("producers are refused", async || !is_written(b"refused").await).await;
        execute(&format!("PAUSE {id}; TERMINATE {id}; DROP STREAM copy DELETE TOPIC;")).await;
        execute("DROP MATERIALIZED VIEW pairs;").await;
        SLOWLY.until("producers continue", async || is_written(b"accepted").await).await;
    });
}

#[test]
fn a_stage_waits_for_a_reader_in_another_instance() {
    const WORDS: u64 = 400;
    const COPIES: u64 = 200;
    const BACKLOG: u64 = 1 << 20;
    with_words(WORDS as usize, async |client| {
        create_filled("firsts", ALL, &[], 0).await;
        let written = Arc::new(AtomicU64::new(0));
        let instance = || {
            let (builder, written) = (StreamsBuilder::new(), Arc::clone(&written));
            let copies = builder.stream::<String, String>("words").flat_map_values(move |_, _| {
                written.fetch_add(COPIES, Ordering::Relaxed);
                Vec::from_iter((0..COPIES).map(|copy| copy.to_string()))
            });
            let spread = copies.select_key(|key, copy| Some(format!("{key:?}{copy:?}"))).repartition();
            spread.filter(|_, copy| copy.is_some_and(|copy| copy == "0")).to("firsts");
            let mut config = StreamsConfig::new("fan-out");
            config.client = client.clone();
            config.set("processing.guarantee", "exactly_once_v2").unwrap();
            let throttle = Arc::new(Throttle::new(Arc::default()));
            throttle.grant(0, Grant { backlog_bytes: BACKLOG, ..Grant::UNLIMITED });
            config.throttle = Some(throttle);
            let streams = KafkaStreams::new(builder.build().unwrap(), config).unwrap();
            streams.pause();
            streams.start().unwrap();
            streams
        };
        let (fast, stalled) = (instance(), instance());
        let has_both = |streams: &KafkaStreams| {
            BTreeSet::from_iter(streams.tasks().iter().map(|task| task.id.subtopology)).len() == 2
        };
        until("each instance writes and reads", async || has_both(&fast) && has_both(&stalled)).await;
        fast.resume();
        sleep_ms(30_000).await;
        // Half of the records go to the stalled instance, and one slice of work can exceed the limit.
        let (written, most) = (written.load(Ordering::Relaxed), 2 * BACKLOG / 200 + 5_000);
        assert!((1..most).contains(&written) && most < WORDS * COPIES * 2 / 5, "{written} records");
        stalled.resume();
        SLOWLY.until("each word arrives once", async || read_all("firsts").await.len() as u64 == WORDS).await;
    });
}
