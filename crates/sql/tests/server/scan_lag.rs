//! Pull queries on streams and tables that persistent queries are still writing.

use serde_json::{Value as Json, json};

use crate::server::scans::{check, response, topic};
use crate::server::support::{Sql, eventually, with_node};

const WAIT: &str = "ottla.sql.query.lag.wait.ms";
const SOURCE: &str = "CREATE STREAM s (n BIGINT) WITH (KAFKA_TOPIC='numbers', VALUE_FORMAT='JSON');";

/// Asserts that a query has this row and no warning.
async fn is_complete(sql: &Sql, query: &str, row: &str) {
    let body = response(sql, query, &json!({ WAIT: 60_000 })).await;
    assert!(body.contains(row) && !body.contains("warnings"), "{query}\n{body}");
}

#[test]
fn an_aggregate_waits_for_a_chain_of_queries_on_all_servers() {
    with_node(async |cluster| {
        let (sql, other) = (cluster.sql(&[]).await, cluster.sql(&[]).await);
        topic(&cluster, "numbers", &Vec::from_iter((0..3_000).map(|n| format!("{{\"n\":{n}}}")))).await;
        sql.execute(SOURCE).await;
        let created = sql
            .execute(
                "CREATE STREAM a AS SELECT * FROM s;
            CREATE TABLE t AS SELECT n % 7 AS k, COUNT(*) AS c FROM a GROUP BY n % 7;",
            )
            .await;
        let first = created[0]["commandStatus"]["queryId"].as_str().unwrap();
        for server in [&other, &sql] {
            is_complete(server, "SUM(c) FROM t", "[3000]").await;
        }
        other.server.stop().await;
        // Until the group has rebalanced, a result warns that the other server is unreachable.
        eventually("a rebalance", async || !response(&sql, "SUM(c) FROM t", &json!({})).await.contains("warnings"))
            .await;

        sql.execute(&format!("PAUSE {first};")).await;
        is_complete(&sql, "SUM(c) FROM t", "[3000]").await;
        let (warning, mut total) = (format!("{first} is in the state PAUSED, with a lag of"), 3_000);
        for query in ["SUM(c) FROM t", "* FROM t", "* FROM a LIMIT 1"] {
            eventually(query, async || {
                sql.execute("INSERT INTO s VALUES (1);").await;
                total += 1;
                response(&sql, query, &json!({})).await.contains(&warning)
            })
            .await;
        }
        assert!(response(&sql, "c FROM t WHERE k = 1", &json!({})).await.contains("in the state PAUSED"));
        sql.execute(&format!("RESUME {first};")).await;
        is_complete(&sql, "SUM(c) FROM t", &format!("[{total}]")).await;
        sql.execute("TERMINATE ALL;").await;
        assert!(response(&sql, "SUM(c) FROM t", &json!({})).await.contains("was terminated"));
        sql.server.stop().await;
    });
}

#[test]
fn a_failed_writer_is_reported_but_markers_and_skipped_history_are_no_lag() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        topic(&cluster, "numbers", &[r#"{"n":9223372036854775807}"#; 2]).await;
        sql.execute(SOURCE).await;
        sql.execute("SET 'auto.offset.reset'='latest'; CREATE STREAM fresh AS SELECT * FROM s;").await;
        is_complete(&sql, "COUNT(*) FROM fresh", "[0]").await;
        sql.execute("SET 'processing.guarantee'='exactly_once_v2'; CREATE STREAM a AS SELECT * FROM s;").await;
        sql.execute("CREATE STREAM b AS SELECT * FROM a;").await;
        is_complete(&sql, "COUNT(*) FROM b", "[2]").await;
        sql.execute("CREATE TABLE t AS SELECT n, SUM(n) AS total FROM s GROUP BY n;").await;
        let body = response(&sql, "COUNT(*) FROM t", &json!({ WAIT: 60_000 })).await;
        assert!(body.contains("is in the state ERROR"), "{body}");
        sql.server.stop().await;
    });
}

#[test]
fn the_wait_is_bounded_shows_progress_and_can_be_canceled() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[("ksql.streams.commit.interval.ms", "600000")]).await;
        topic(&cluster, "numbers", &[r#"{"n":1}"#]).await;
        sql.execute(&format!("{SOURCE} CREATE STREAM a AS SELECT * FROM s;")).await;
        let request = json!({ "ksql": "SELECT SUM(n) FROM a;", "properties": { WAIT: 1_500 } });
        let (_, body) = sql.post("/query?progress=true", &request, "application/vnd.ksql.v1+json").await;
        let items: Vec<Json> = serde_json::from_str(&body).unwrap();
        assert_eq!(items[0]["progress"]["phase"], "waiting");
        assert!(items.last().unwrap().to_string().contains("has not caught up, and has a lag of 1"), "{body}");
        check(&sql, json!({ WAIT: 3_600_001 }), &[("SUM(n) FROM a", "expected 0 to 3600000")]).await;
        let cancel = eventually("the scan is listed", async || {
            let id = sql.execute("SHOW QUERIES;").await[0]["queries"][1]["id"].clone();
            sql.post("/close-query", &json!({ "queryId": id }), "application/json").await.0 == 200
        });
        tokio::join!(check(&sql, json!({ WAIT: 3_600_000 }), &[("SUM(n) FROM a", "was canceled")]), cancel);
        assert_eq!(sql.execute("SHOW QUERIES;").await[0]["queries"][1], Json::Null);
        sql.server.stop().await;
    });
}

#[test]
fn every_server_reports_records_that_were_skipped_upstream() {
    with_node(async |cluster| {
        let (sql, other) = (cluster.sql(&[]).await, cluster.sql(&[]).await);
        topic(&cluster, "numbers", &[r#"{"n":1}"#, "{broken"]).await;
        sql.execute(&format!("{SOURCE} CREATE STREAM a AS SELECT * FROM s;")).await;
        for server in [&sql, &other] {
            eventually("the record is reported", async || {
                response(server, "SUM(n) FROM a", &json!({})).await.contains("1 record was skipped")
            })
            .await;
        }
        tokio::join!(sql.server.stop(), other.server.stop());
    });
}

#[test]
fn the_first_query_of_a_new_table_has_all_existing_input() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        topic(&cluster, "numbers", &Vec::from_iter((0..900).map(|n| format!("{{\"n\":{n}}}")))).await;
        sql.execute(SOURCE).await;
        for (number, filter) in ["", "WHERE k = 0"].into_iter().cycle().take(4).enumerate() {
            let guarantee = if number < 2 { "at_least_once" } else { "exactly_once_v2" };
            sql.execute(&format!(
                "SET 'processing.guarantee'='{guarantee}'; CREATE STREAM a{number} AS SELECT * FROM s WHERE n > 890;
                CREATE TABLE t{number} AS SELECT n / 1000 AS k, COUNT(*) AS c FROM a{number} GROUP BY n / 1000;"
            ))
            .await;
            is_complete(&sql, &format!("* FROM t{number} {filter}"), "[0,9]").await;
        }
        sql.server.stop().await;
    });
}
