//! A node with quick streams groups, and servers in this process.

use std::ops::Deref;
use std::time::Duration;

use ottla_client::{ConsumerRecord, TopicPartition};
pub(crate) use ottla_env::polling::{TEST_TIMEOUT as PATIENCE, eventually};
use ottla_env::time;
use ottla_http::{Call, HttpClient, Method, Request};
use ottla_sql::server::{SqlConfig, SqlServer, start};
use ottla_testkit::fixture::{Clients, QUICK_STREAMS_GROUPS};
pub(crate) use ottla_testkit::fixture::{binary, with_runtime};
use ottla_testkit::process::{Program, Server};
use serde_json::{Value as Json, json};

/// Runs a scenario with a cluster of one node.
pub(crate) fn with_node<F: Future<Output = ()>>(scenario: impl FnOnce(Cluster) -> F) {
    with_runtime(async || {
        let node = Node::start().await;
        scenario(node.cluster.clone()).await;
    });
}

/// A cluster of one node, which serves a schema registry.
pub(crate) struct Node {
    pub(crate) server: Server,
    pub(crate) cluster: Cluster,
}

impl Node {
    pub(crate) async fn start() -> Self {
        Self::start_with(&[]).await
    }

    pub(crate) async fn start_with(extra: &[(&str, &str)]) -> Self {
        let properties = [&[("ottla.schema.registry.listener", "127.0.0.1:0")], QUICK_STREAMS_GROUPS, extra].concat();
        let server = Server::running(Program::Ottla(binary().unwrap()), &properties).await;
        let cluster = Cluster(server.clients().clone());
        Self { server, cluster }
    }
}

/// Connects clients and SQL servers to a cluster.
#[derive(Clone)]
pub(crate) struct Cluster(Clients);

impl Deref for Cluster {
    type Target = Clients;

    fn deref(&self) -> &Clients {
        &self.0
    }
}

impl Cluster {
    /// Writes records with a key.
    pub(crate) async fn produce(&self, topic: &str, records: &[(&str, String)]) {
        self.0.produce(topic, Vec::from_iter(records.iter().map(|(key, value)| (*key, value.as_str())))).await;
    }

    /// The first records of a topic.
    pub(crate) async fn records(&self, topic: &str, count: usize) -> Vec<ConsumerRecord> {
        let mut consumer = self.reader(&[]).await;
        let partitions = self.admin().await.cluster().topic(topic, false, PATIENCE).await.unwrap().partitions.len();
        consumer.assign((0..partitions).map(|partition| TopicPartition::new(topic, i32::try_from(partition).unwrap())));
        let mut records = Vec::new();
        let read = async {
            while records.len() < count {
                records.extend(consumer.poll(Duration::from_millis(50)).await.unwrap());
            }
        };
        assert!(time::timeout(PATIENCE, read).await.is_ok(), "{topic} has {} records, not {count}", records.len());
        records
    }

    /// The properties of a server that reads sources from their beginning.
    pub(crate) fn config(&self, properties: &[(&str, &str)]) -> SqlConfig {
        let mut config = SqlConfig::default();
        let quick = [
            ("listeners", "http://127.0.0.1:0"),
            ("bootstrap.servers", self.bootstrap.as_str()),
            ("ksql.streams.auto.offset.reset", "earliest"),
            ("ksql.streams.commit.interval.ms", "50"),
            ("ksql.streams.poll.ms", "10"),
            // The default depends on the machine.
            ("ksql.streams.num.stream.threads", "1"),
            // As in ksqlDB's tests: a table shows each of its updates.
            ("ksql.streams.statestore.cache.max.bytes", "0"),
        ];
        quick.iter().chain(properties).for_each(|(name, value)| config.set(name, value).unwrap());
        config
    }

    pub(crate) async fn sql(&self, properties: &[(&str, &str)]) -> Sql {
        let server = start(self.config(properties)).await.unwrap();
        let client = Rest::new(&format!("http://{}", server.address()));
        let is_ready = async || client.get("/healthcheck").await["serverState"] == "READY";
        Box::pin(eventually("the SQL server is ready", is_ready)).await;
        Sql { server, client }
    }
}

/// A client of an HTTP server.
pub(crate) struct Rest(HttpClient);

impl Rest {
    pub(crate) fn new(url: &str) -> Self {
        Self(HttpClient::new(url, None).unwrap())
    }

    /// The client of a server with TLS or users.
    pub(crate) fn with(client: HttpClient) -> Self {
        Self(client)
    }

    pub(crate) async fn get(&self, path: &str) -> Json {
        let call = Call { method: Method::GET, path, body: None, media_type: "application/json" };
        // The stack of a test has no room for the connection in each of the futures above.
        let (status, body) = Box::pin(self.0.send(&call)).await.unwrap();
        assert_eq!(status, 200, "{path}: {}", String::from_utf8_lossy(&body));
        serde_json::from_slice(&body).unwrap()
    }

    pub(crate) async fn post(&self, path: &str, body: &str, media_type: &str) -> (u16, String) {
        self.send(Method::POST, path, body, media_type).await
    }

    pub(crate) async fn send(&self, method: Method, path: &str, body: &str, media_type: &str) -> (u16, String) {
        let request = Request::builder().method(method).uri(path).header("content-type", media_type);
        let request = request.header("accept", format!("{media_type}, application/json"));
        let request = request.body(body.to_owned().into()).unwrap();
        // Statements that exceed a limit take seconds of CPU time in a debug build, while other tests run.
        let (status, body) = Box::pin(self.0.request(request, 2 * PATIENCE)).await.unwrap();
        (status, String::from_utf8(body).unwrap())
    }
}

/// A server with its client.
pub(crate) struct Sql {
    pub(crate) server: SqlServer,
    pub(crate) client: Rest,
}

impl Sql {
    pub(crate) async fn post(&self, path: &str, body: &Json, media_type: &str) -> (u16, String) {
        self.client.post(path, &body.to_string(), media_type).await
    }

    /// Waits until every persistent query has its partitions.
    pub(crate) async fn has_tasks(&self) {
        eventually("all queries have tasks", async || {
            let queries = self.execute("SHOW QUERIES;").await[0]["queries"].clone();
            let persistent =
                queries.as_array().unwrap().iter().filter(|query| query["queryType"] == "PERSISTENT").count();
            let status = self.client.get("/clusterStatus").await["clusterStatus"].clone();
            let tasks = status.as_object().unwrap().values().flat_map(|host| {
                host["activeStandbyPerQuery"]
                    .as_object()
                    .unwrap()
                    .values()
                    .map(|query| query["activePartitions"].as_array().unwrap().len())
            });
            tasks.filter(|count| *count > 0).count() == persistent
        })
        .await;
    }

    /// Waits until a push query runs.
    pub(crate) async fn has_push_query(&self) {
        eventually("a push query runs", async || {
            let answers = self.execute("SHOW QUERIES;").await;
            answers[0]["queries"].as_array().unwrap().iter().any(|query| query["queryType"] == "PUSH")
        })
        .await;
    }

    /// The answers to statements, or the error.
    pub(crate) async fn ksql(&self, text: &str) -> Result<Vec<Json>, Json> {
        let (status, body) = self.post("/ksql", &json!({ "ksql": text }), "application/json").await;
        let body: Json = serde_json::from_str(&body).unwrap();
        match status {
            200 => Ok(body.as_array().unwrap().clone()),
            _ => Err(body),
        }
    }

    /// Executes statements that must succeed.
    pub(crate) async fn execute(&self, text: &str) -> Vec<Json> {
        self.ksql(text).await.unwrap_or_else(|error| panic!("{text}\n{error:#}"))
    }

    /// The lines of `/query-stream`: the header, then the rows.
    pub(crate) async fn stream(&self, sql: &str) -> Vec<Json> {
        let (status, body) =
            self.post("/query-stream", &json!({ "sql": sql }), "application/vnd.ksqlapi.delimited.v1").await;
        assert_eq!(status, 200, "{sql}\n{body}");
        body.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    }

    /// The rows of a query.
    pub(crate) async fn rows(&self, sql: &str) -> Vec<Json> {
        self.stream(sql).await.split_off(1)
    }

    /// The response of `/query`.
    pub(crate) async fn query(&self, sql: &str) -> (u16, Json) {
        let (status, body) = self.post("/query", &json!({ "ksql": sql }), "application/vnd.ksql.v1+json").await;
        (status, serde_json::from_str(&body).unwrap_or_else(|error| panic!("{error}: {body}")))
    }

    /// Waits until a query has these rows.
    pub(crate) async fn has(&self, sql: &str, expected: &[Json]) {
        let mut last = Vec::new();
        let until = async {
            while last != expected {
                time::sleep(Duration::from_millis(20)).await;
                last = match self.query(sql).await {
                    (200, _) => self.rows(sql).await,
                    (_, error) => vec![error],
                };
            }
        };
        assert!(time::timeout(PATIENCE, until).await.is_ok(), "{sql}\nhas {last:?}\nnot {expected:?}");
    }
}
