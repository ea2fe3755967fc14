//! What clients do to the SQL server of a node.

use std::future::pending;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_client::Admin;
use ottla_client::admin::NewTopic;
use ottla_env::time;
use serde_json::{Value, json};

use super::call::{Answer, ask, crowd, post, request};
use super::host::{Guest, LARGE};
use super::kafka::number;

const COPY: &str = "CREATE STREAM copies AS SELECT * FROM rows EMIT CHANGES;";
/// Time for a decision of the controller.
const SHORT: Duration = Duration::from_secs(5);

/// Runs statements with properties of the session.
async fn with_properties(guest: &Guest, statements: &str, properties: Value) -> Result<Answer, String> {
    post(guest.sql, "/ksql", &json!({ "ksql": statements, "streamsProperties": properties })).await
}

fn refused(what: &str, answer: &Answer) -> Result<(), String> {
    if answer.status >= 400 { Ok(()) } else { Err(format!("the SQL server takes {what}")) }
}

/// A query with as many threads as a session may choose. More are refused.
pub(super) async fn stream_threads(guest: Guest, count: usize) -> Result<(), String> {
    let threads = |count: usize| with_properties(&guest, COPY, json!({ "num.stream.threads": count.to_string() }));
    refused("20,000 threads", &threads(20_000).await?)?;
    threads(count).await?;
    pending().await
}

/// An expression whose value has 60 GB.
pub(super) async fn large_value(guest: Guest, _: usize) -> Result<(), String> {
    let value = "ARRAY_JOIN(TRANSFORM(GENERATE_SERIES(1, 1000), x => RPAD('x', 60000000, 'x')), ',')";
    refused("a value of 60 GB", &guest.sql(&format!("INSERT INTO rows VALUES ({value}, 'v');")).await?)
}

/// A session that sends the login of the server elsewhere: here to the node itself.
pub(super) async fn foreign_login(guest: Guest, _: usize) -> Result<(), String> {
    let url = format!("http://{}/token", guest.console);
    let properties = json!({ "sasl.oauthbearer.token.endpoint.url": url });
    refused("an address for its login", &with_properties(&guest, COPY, properties).await?)
}

/// Statements that need schemas, while a crowd has the registry. The controller decides all the same.
pub(super) async fn statements_without_a_registry(guest: Guest, count: usize) -> Result<(), String> {
    let _held = crowd(guest.registry, 600, b"").await;
    let one = async || {
        let name = format!("guest{}", number());
        guest.sql(&format!("CREATE STREAM {name} WITH (KAFKA_TOPIC='rows', VALUE_FORMAT='AVRO');")).await
    };
    let decided = async {
        let admin = Admin::connect(&guest.client()).await?;
        let name = format!("guest-{}", number());
        let new = NewTopic { name: name.clone(), partitions: Some(1), ..NewTopic::default() };
        admin.create_topics(&[new], false).await?;
        admin.delete_topics(&[name]).await
    };
    let (_, decided) = tokio::join!(join_all((0..count).map(|_| one())), time::timeout(SHORT, decided));
    decided.map_err(|_| format!("a topic took more than {SHORT:?}"))?.map(drop).map_err(|error| error.to_string())
}

/// A table with a row for each record.
pub(super) async fn groups_with_many_keys(guest: Guest, _: usize) -> Result<(), String> {
    let table = "CREATE TABLE counts AS SELECT k, COUNT(*) AS n FROM rows GROUP BY k EMIT CHANGES;";
    with_properties(&guest, table, json!({ "auto.offset.reset": "earliest" })).await?;
    pending().await
}

fn query(guest: &Guest, sql: &str) -> String {
    let body = json!({ "sql": sql, "properties": { "auto.offset.reset": "earliest" } }).to_string();
    request(guest.sql, "POST /query-stream", &[("Content-Type", "application/json")], &body)
}

/// Queries of all rows, whose responses nobody reads.
pub(super) async fn unread_results(guest: Guest, count: usize) -> Result<(), String> {
    let _held = crowd(guest.sql, count, query(&guest, "SELECT * FROM rows LIMIT 1000000;").as_bytes()).await;
    pending().await
}

/// Queries with rows of 20 MB, whose responses nobody reads.
pub(super) async fn unread_large_rows(guest: Guest, count: usize) -> Result<(), String> {
    let large = "SELECT REPLACE(RPAD('x', 1000, 'x'), 'x', RPAD('y', 20000, 'y')) FROM rows EMIT CHANGES;";
    let _held = crowd(guest.sql, count, query(&guest, large).as_bytes()).await;
    pending().await
}

/// Queries that all make a value of 60 MB for each row, and keep none.
pub(super) async fn large_rows_at_once(guest: Guest, count: usize) -> Result<(), String> {
    let large = "SELECT LEN(REPLACE(RPAD('x', 1000, 'x'), 'x', RPAD('y', 60000, 'y'))) FROM rows EMIT CHANGES;";
    let _held = crowd(guest.sql, count, query(&guest, large).as_bytes()).await;
    pending().await
}

/// Short expressions with results of gigabytes: by parts, shared values, escapes and regular expressions.
pub(super) async fn growing_values(guest: Guest, _: usize) -> Result<(), String> {
    let shared = "TRANSFORM(ARRAY[RPAD('x', 1000000, 'x')], s => TRANSFORM(GENERATE_SERIES(1, 5000), x => s))";
    for value in [
        &format!("TO_JSON_STRING({shared})"),
        &format!("TO_JSON_STRING({}1{})", "MAP(".repeat(40), " := 1)".repeat(40)),
        r"REGEXP_EXTRACT('(a\g<1>?\g<1>?\g<1>?)', 'a')",
        "REGEXP_REPLACE(RPAD('x', 1000000, 'x'), 'x+', RPAD('$0', 20000, '$0'))",
        "SPLIT(REPLACE(RPAD('x', 1000, 'x'), 'x', RPAD('y', 60000, 'y')), '')[1]",
    ] {
        refused(value, &guest.sql(&format!("INSERT INTO rows VALUES ({value}, 'v');")).await?)?;
    }
    Ok(())
}

/// WebSockets with large records, which nobody reads. The server stays healthy meanwhile.
pub(super) async fn unread_websockets(guest: Guest, count: usize) -> Result<(), String> {
    let statement = format!("%7B%22ksql%22%3A%22PRINT%20{LARGE}%20FROM%20BEGINNING%3B%22%7D");
    let head = format!(
        "GET /ws/query?request={statement} HTTP/1.1\r\nHost: {}\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\
         Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n",
        guest.sql
    );
    let _held = crowd(guest.sql, count, head.as_bytes()).await;
    loop {
        time::sleep(Duration::from_millis(100)).await;
        // A crowd may take the place of a new connection.
        if let Ok(answer) = ask(guest.sql, "GET /healthcheck", &[], "").await
            && answer.body.contains(r#""isHealthy":false"#)
        {
            return Err(format!("/healthcheck: {}", answer.body));
        }
    }
}

/// Queries that compute for long, whose clients leave.
pub(super) async fn abandoned_work(guest: Guest, count: usize) -> Result<(), String> {
    let sum = "SELECT REDUCE(GENERATE_SERIES(1, 1000000), CAST(0 AS BIGINT), (a, b) => a + b) FROM rows EMIT CHANGES;";
    let held = crowd(guest.sql, count, query(&guest, sum).as_bytes()).await;
    time::sleep(Duration::from_millis(200)).await;
    drop(held);
    Ok(())
}

/// Numbers with 300 million digits.
pub(super) async fn wide_decimal(guest: Guest, count: usize) -> Result<(), String> {
    let insert = "INSERT INTO rows VALUES (CAST(CAST(1 AS DECIMAL(300000000, 299999999)) AS VARCHAR), 'v');";
    for answer in join_all((0..count).map(|_| guest.sql(insert))).await {
        refused("a number with 300 million digits", &answer?)?;
    }
    Ok(())
}
