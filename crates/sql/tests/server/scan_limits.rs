//! Pull queries at and beyond their limits.

use ottla_client::ProducerRecord;
use ottla_client::admin::NewTopic;
use ottla_env::net::TcpStream;
use serde_json::json;

use crate::server::scans::{check, response, topic};
use crate::server::support::{Node, with_node, with_runtime};

/// Repeats a pattern, with `#` replaced by the numbers from 0.
fn list(pattern: &str, count: usize) -> String {
    Vec::from_iter((0..count).map(|number| pattern.replace('#', &number.to_string()))).join(",")
}

#[test]
fn many_partitions_keys_and_expressions() {
    with_runtime(async || {
        let node = Node::start().await;
        let sql = node.cluster.sql(&[("ksql.schema.registry.url", &node.server.registry().await)]).await;
        node.cluster.create("many", 70).await;
        let (keys, padding) = (Vec::from_iter((0..1_500).map(|key| key.to_string())), "x".repeat(1_000));
        let records = keys.iter().map(|key| (key.as_str(), format!(r#"{{"n":{key},"p":"{padding}"}}"#)));
        node.cluster.produce("many", &Vec::from_iter(records)).await;
        sql.execute("CREATE TABLE t (k STRING PRIMARY KEY, n INT) WITH (KAFKA_TOPIC='many', VALUE_FORMAT='JSON');")
            .await;
        let cases = [
            ("COUNT(*), SUM(n) FROM many", "[1500,1124250]"),
            ("COUNT(*), SUM(n) FROM t", "[1500,1124250]"),
            (&format!("COUNT(*) FROM many WHERE key IN ({})", list("'#'", 1_001)), "[1001]"),
            (&format!("COUNT(*) FROM t GROUP BY {}", list("n + #", 1_001)), "at most 1000 expressions"),
            (&format!("{} FROM t", list("SUM(#)", 1_001)), "at most 1000 aggregates"),
        ];
        check(&sql, json!({ "ottla.sql.query.sample.records": 100 }), &cases).await;
        check(&sql, json!({ "ottla.sql.query.sample.records": 0 }), &[(cases[0].0, "a positive number")]).await;
        assert_eq!(sql.rows("SELECT * FROM many;").await.len(), 1_500);
        assert_eq!(
            sql.rows(&format!("SELECT key FROM many WHERE key IN ({});", list("'#'", 1_000))).await.len(),
            1_000
        );
        sql.server.stop().await;
    });
}

#[test]
fn wide_records_long_names_and_large_samples() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        topic(&cluster, "shop.wide", &[format!("{{{}}}", list(r#""f#":#"#, 2_001))]).await;
        topic(&cluster, "names", &[format!(r#"{{"a":1,"{}":2,"{}":3}}"#, "b".repeat(1_000), "c".repeat(1_001))]).await;
        topic(&cluster, "digits", &[format!(r#"{{"n":0.5{}1}}"#, "0".repeat(1_000))]).await;
        let large = format!(r#"{{"n":1,"p":"{}"}}"#, "x".repeat(4_096));
        topic(&cluster, "large", &[&large, r#"{"n":1.5}"#, &large, &large]).await;
        let cases = [
            ("f1999 FROM shop.wide", "[1999]"),
            ("f2000 FROM shop.wide", "`F49`."),
            ("* FROM shop.wide", "has no column"),
            (&format!("a, {} FROM names", "b".repeat(1_000)), "[1,2]"),
            ("* FROM names", "has no column"),
            ("n > 0.5 FROM digits", "[true]"),
            ("SUM(n) FROM large", "does not fit"),
        ];
        check(&sql, json!({ "ottla.sql.query.sample.records": 2 }), &cases).await;
        let described = sql.ksql("DESCRIBE shop.wide;").await.unwrap_err().to_string();
        assert!(described.contains(r"`F99` BIGINT\n  and 1900 more"), "{described}");
        assert!(!sql.ksql("DESCRIBE nothing;").await.unwrap_err().to_string().contains("is a topic"));
        sql.server.stop().await;
    });
}

#[test]
fn an_error_after_the_held_rows_aborts_the_response() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        topic(
            &cluster,
            "t",
            &Vec::from_iter((0..100).rev().map(|n| format!(r#"{{"n":{n},"p":"{}"}}"#, "x".repeat(100_000)))),
        )
        .await;
        for (column, fails) in [("n", false), ("1 / n", true)] {
            let body = json!({ "sql": format!("SELECT p, {column} FROM t;") }).to_string();
            let head =
                "POST /query-stream HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\nContent-Type: application/json";
            let stream = TcpStream::connect(sql.server.address()).await.unwrap();
            stream
                .write_all(format!("{head}\r\nContent-Length: {}\r\n\r\n{body}", body.len()).as_bytes())
                .await
                .unwrap();
            let (mut received, mut piece) = (String::new(), vec![0; 1 << 16]);
            while let Ok(count @ 1..) = stream.read(&mut piece).await {
                received += &String::from_utf8_lossy(&piece[..count]);
            }
            assert!(received.starts_with("HTTP/1.1 200"), "{received:.500}");
            assert_eq!((received.contains("by zero"), received.ends_with("\r\n0\r\n\r\n")), (fails, !fails));
        }
        sql.server.stop().await;
    });
}

#[test]
fn a_table_scan_that_outlasts_the_tombstones_warns() {
    with_node(async |cluster| {
        let (sql, producer) = (cluster.sql(&[]).await, cluster.producer(&[("transactional.id", "gaps")]).await);
        producer.init_transactions().await.unwrap();
        for (name, retention) in [("brief", "0"), ("lasting", "3600000")] {
            let configs = [("cleanup.policy", "compact"), ("delete.retention.ms", retention)];
            let configs = configs.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
            let new = NewTopic { name: name.to_owned(), partitions: Some(1), configs, ..NewTopic::default() };
            cluster.admin().await.create_topics(&[new], false).await.unwrap();
            // The records need several fetches, and the markers leave gaps as compaction does.
            for key in [b"a", b"b", b"c"] {
                producer.begin_transaction().unwrap();
                producer
                    .send(ProducerRecord::new(name, &vec![b'x'; 600_000]).with_key(key))
                    .await
                    .unwrap()
                    .await
                    .unwrap();
                producer.commit_transaction().await.unwrap();
            }
            sql.execute(&format!(
                "CREATE TABLE {name} (k STRING PRIMARY KEY, v STRING) WITH (KAFKA_TOPIC='{name}', FORMAT='KAFKA');"
            ))
            .await;
            let body = response(&sql, &format!("COUNT(*) FROM {name}"), &json!({})).await;
            assert_eq!(body.contains("may contain deleted rows"), retention == "0", "{body}");
        }
        sql.server.stop().await;
    });
}
