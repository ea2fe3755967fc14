//! The shop's topics, connector and queries, which are created through the same APIs as a user's.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use bytes::Bytes;
use ottla_admin::apply::{Declared, Topic};
use ottla_admin::endpoints::{CONNECT, Endpoints, SQL, ServiceClient};
use ottla_env::time::{self, Instant};
use ottla_http::{Method, Request, header};
use serde_json::{Value, json};

use crate::cli::dev::Cluster;

pub(super) const ORDERS: &str = "orders";

/// A segment per minute gives the console several to show. `retention.bytes` applies only if users add records.
const ORDERS_CONFIGS: [(&str, &str); 3] =
    [("segment.ms", "60000"), ("retention.ms", "1800000"), ("retention.bytes", "2097152")];

/// The orders are JSON, which every client can read. The totals are Avro, so the schema registry has a subject.
/// The view's state is a row for each product. The statements can be repeated after a lost response.
const STATEMENTS: &str = "\
CREATE STREAM IF NOT EXISTS orders (id BIGINT, customer VARCHAR, product VARCHAR, quantity INT, amount INT)
  WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON');
CREATE TABLE IF NOT EXISTS sales
  WITH (KAFKA_TOPIC='sales', VALUE_FORMAT='AVRO', PARTITIONS=3, RETENTION_MS=3600000) AS
  SELECT product, COUNT(*) AS orders, SUM(amount) AS revenue
  FROM orders
  WINDOW TUMBLING (SIZE 1 MINUTE, RETENTION 1 HOUR, GRACE PERIOD 1 MINUTE)
  GROUP BY product
  EMIT CHANGES;
CREATE MATERIALIZED VIEW IF NOT EXISTS best_sellers
  WITH (KAFKA_TOPIC='best_sellers', VALUE_FORMAT='JSON', PARTITIONS=1) AS
  SELECT ROW_NUMBER() OVER (ORDER BY SUM(amount) DESC, product) AS place, product, SUM(amount) AS revenue
  FROM orders
  GROUP BY product
  QUALIFY place <= 3;";

/// How long a request is repeated while its service starts.
const TIMEOUT: Duration = Duration::from_secs(60);
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

pub(super) fn topics() -> Declared {
    let configs = ORDERS_CONFIGS.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    let orders = Topic { partitions: Some(6), replicas: Some(3), configs };
    // A topic that the view creates itself would have larger segments than the nodes' default.
    let configs = [("cleanup.policy".to_owned(), "compact".to_owned())].into();
    let best_sellers = Topic { partitions: Some(1), replicas: Some(3), configs };
    let topics = [(ORDERS, orders), ("best_sellers", best_sellers)];
    Declared {
        topics: topics.map(|(name, topic)| (name.to_owned(), (topic, "ottla demo".to_owned()))).into(),
        users: BTreeMap::new(),
    }
}

/// Creates the connector and the queries, and waits until the table has a row.
pub(super) async fn start(cluster: &Cluster) -> anyhow::Result<()> {
    let (connect, sql) = (client(cluster, CONNECT)?, client(cluster, SQL)?);
    let connector = json!({
        "connector.class": "io.confluent.kafka.connect.datagen.DatagenConnector",
        "kafka.topic": ORDERS,
        "schema.string": include_str!("order.avsc"),
        "schema.keyfield": "customer",
        "max.interval": "400",
    });
    let created = send(&connect, Method::PUT, "/connectors/orders/config", &connector, "").await;
    created.context("cannot create the connector")?;
    let properties = json!({
        "ksql.streams.auto.offset.reset": "earliest",
        "ksql.streams.commit.interval.ms": "1000",
        "ksql.streams.num.stream.threads": "1",
        "ksql.streams.request.timeout.ms": "5000",
        // A repartition topic does not inherit the segment size of the brokers.
        "ksql.streams.topic.segment.bytes": "1048576",
    });
    let statements = json!({"ksql": STATEMENTS, "streamsProperties": properties});
    send(&sql, Method::POST, "/ksql", &statements, "").await.context("cannot create the queries")?;
    let query = json!({"ksql": "SELECT * FROM sales LIMIT 1;"});
    send(&sql, Method::POST, "/query", &query, r#""row""#).await.context("the query has no result")
}

fn client(cluster: &Cluster, prefix: &str) -> anyhow::Result<ServiceClient> {
    let client = Endpoints::default().with_url(prefix, cluster.url(prefix).as_deref()).client(prefix)?;
    client.with_context(|| format!("the shop requires ottla.{prefix}listener"))
}

/// Repeats a request until it succeeds with a response that contains `expected`.
async fn send(client: &ServiceClient, method: Method, path: &str, body: &Value, expected: &str) -> anyhow::Result<()> {
    let request = Request::builder()
        .method(method)
        .uri(path)
        .header(header::CONTENT_TYPE, "application/json")
        .header(header::ACCEPT, "application/json")
        .body(Bytes::from(body.to_string()))?;
    let started = Instant::now();
    loop {
        let failure = match Box::pin(client.request(request.clone(), TIMEOUT)).await {
            Ok((status, response)) => {
                let response = String::from_utf8_lossy(&response);
                if (200..300).contains(&status) && response.contains(expected) {
                    return Ok(());
                }
                format!("status {status}: {response}")
            }
            Err(error) => error.to_string(),
        };
        ensure!(started.elapsed() < TIMEOUT, "{failure}");
        time::sleep(RETRY_INTERVAL).await;
    }
}
