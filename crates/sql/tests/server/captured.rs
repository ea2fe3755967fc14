//! Topics of change events as tables. `compat/postgres` compares them with a real database.

use ottla_client::{ProducerRecord, TopicPartition};
use serde_json::{Value as Json, json};

use crate::server::scans::{SKIP, check};
use crate::server::support::{Cluster, with_node};
use crate::server::views::refusal;

const EVENTS: &str = "ottla.sql.query.captured.tables.enabled";

/// Writes the events of a topic, whose rows have the columns `name type [logical type]`.
#[derive(Clone, Copy)]
struct Table<'a>(&'a Cluster, &'a str, &'a [&'a str]);

impl Table<'_> {
    async fn send(self, key: Option<&str>, value: Option<&str>, headers: &[(&str, Option<&[u8]>)]) {
        let (key, value) = (key.map(str::as_bytes), value.map(str::as_bytes));
        let record = ProducerRecord { topic: self.1, key, value, headers, ..ProducerRecord::default() };
        self.0.producer(&[]).await.send(record).await.unwrap().await.unwrap();
    }

    fn header(self) -> String {
        let field = |column: &&str| {
            let words = Vec::from_iter(column.split(' '));
            let name = words.get(2).map(|name| format!("io.debezium.time.{name}"));
            json!({ "field": words[0], "type": words[1], "name": name, "optional": !words[0].starts_with("required") })
        };
        let fields = Vec::from_iter(self.2.iter().map(field));
        let after = json!({ "field": "after", "type": "struct", "optional": true, "fields": fields });
        format!("schema={}", json!({ "type": "struct", "fields": [after, { "field": "op", "type": "string" }] }))
    }

    /// A null row is a delete.
    async fn put(self, key: &str, row: Json) {
        let (header, key) = (self.header(), format!("Struct{{{key}}}"));
        self.send(Some(&key), Some(&event(&row)), &[("__ottla.schema", Some(header.as_bytes()))]).await;
    }
}

fn event(row: &Json) -> String {
    let op = if row.is_null() { "d" } else { "u" };
    format!(r#"{{"before":{{}},"after":{row},"source":{{"connector":"postgresql"}},"op":"{op}"}}"#)
}

#[test]
fn events_are_the_rows_of_a_table_in_queries_and_in_a_view_that_survives_a_restart() {
    with_node(async |cluster| {
        let (sql, table) = (cluster.sql(&[]).await, Table(&cluster, "t", &["id int32", "at int64 MicroTimestamp"]));
        cluster.create("t", 1).await;
        for id in 1..=5 {
            table.put(&format!("id={id}"), json!({ "id": id, "at": id })).await;
        }
        sql.execute("CREATE MATERIALIZED VIEW v AS SELECT SUM(id) AS ids FROM t WHERE at < '1971-01-01';").await;
        sql.has("SELECT * FROM v;", &[json!([15])]).await;
        sql.server.stop().await;

        table.put("id=1", json!({ "id": 1, "at": 1_773_480_413_589_793_i64 })).await;
        table.put("id=2", Json::Null).await;
        table.send(Some("Struct{id=3}"), None, &[]).await;
        let header = table.header();
        let headers = [("__ottla.schema", Some(header.as_bytes())), ("__ottla.superseded", Some(&b"true"[..]))];
        table.send(Some("Struct{id=4}"), Some(&event(&json!({ "id": 4, "at": 4 }))), &headers).await;
        let sql = cluster.sql(&[]).await;
        sql.has("SELECT * FROM v;", &[json!([5])]).await;
        let cases = [
            ("id, CAST(at AS STRING) FROM t WHERE id < 5", r#"[1,"2026-03-14 09:26:53.589793"]"#),
            ("COUNT(*) FROM t", "[2]"),
            ("after->id FROM t", EVENTS),
        ];
        check(&sql, json!({}), &cases).await;
        check(&sql, json!({ EVENTS: false }), &[("COUNT(*) FROM t WHERE op = 'u'", "[7]")]).await;

        cluster.admin().await.delete_records(&[(TopicPartition::new("t", 0), 1)].into()).await.unwrap();
        let message = refusal(&sql, "CREATE MATERIALIZED VIEW w AS SELECT id FROM t;").await;
        assert!(message.contains("may have lost rows"), "{message}");
        sql.server.stop().await;
    });
}

#[test]
fn a_row_has_only_the_values_that_its_event_proves() {
    with_node(async |cluster| {
        let sql = cluster.sql(&[]).await;
        cluster.create("t", 1).await;
        let old = Table(&cluster, "t", &["id int32", "n int32", "kind int32", "big string"]);
        old.put("id=1", json!({ "id": 1, "n": 1, "kind": 1, "big": "__debezium_unavailable_value" })).await;
        let columns = [
            "id int64",
            "n int64",
            "kind string",
            "big string",
            "added int32",
            "required int32",
            "opens int64 MicroTime",
            "day int32 Date",
        ];
        let new = Table(&cluster, "t", &columns);
        // The sample ends before the newest event, because these are large.
        for _ in 0..4 {
            old.put("id=2", json!({ "id": 2, "big": "x".repeat(20_000) })).await;
        }
        new.put("id=2", json!({ "id": 2, "n": 2, "added": 2, "required": 2, "opens": 1, "day": i32::MAX })).await;
        let cases = [
            ("id, n, added FROM t ORDER BY id", "[1,1,null][2,2,2]"),
            ("kind FROM t", "was captured with INTEGER"),
            ("big FROM t", "REPLICA IDENTITY FULL"),
            ("required FROM t", "before the column REQUIRED was added"),
            ("opens FROM t", "only milliseconds"),
            ("day FROM t", "years 1 to 9999"),
        ];
        check(&sql, json!({ "ottla.sql.query.sample.records": 2 }), &cases).await;
        new.put("id=1", json!({ "id": 1, "required": 1 })).await;
        check(&sql, json!({}), &[("SUM(required), MAX(big) FROM t", "[3,null]")]).await;
        Table(&cluster, "t", &["id int64", "renamed int64"]).put("id=1", json!({ "id": 1 })).await;
        check(&sql, json!({}), &[("renamed FROM t", "added or renamed")]).await;
        sql.server.stop().await;
    });
}

#[test]
fn events_without_a_schema_or_a_usable_key_are_refused() {
    with_node(async |cluster| {
        let (sql, columns) = (cluster.sql(&[]).await, ["a string", "b string"]);
        let [bare, keyless, pairs, other, twins] =
            ["bare", "keyless", "pairs", "other", "twins"].map(|name| Table(&cluster, name, &columns));
        for table in [bare, keyless, pairs, other, twins] {
            cluster.create(table.1, 1).await;
        }
        let row = json!({ "a": "x,b=y", "b": "z" });
        bare.send(Some("Struct{a=1}"), Some(&event(&row)), &[]).await;
        keyless.send(None, Some(&event(&Json::Null)), &[]).await;
        keyless.put("a=x,b=y", row.clone()).await;
        pairs.put("a=x,b=y,b=z", row.clone()).await;
        other.put("a=1", row).await;
        Table(&cluster, "twins", &["a string", "A string"]).put("a=1", json!({ "a": "1" })).await;
        let cases = [
            ("* FROM bare", "row.schema.header=true"),
            ("* FROM keyless", "has no key"),
            ("* FROM pairs", "key.converter="),
            ("* FROM other", "differs from the column A"),
            ("* FROM twins", "only by case"),
        ];
        check(&sql, json!({}), &cases).await;
        check(&sql, json!({ SKIP: true }), &[("* FROM keyless", r#"["x,b=y","z"]"#)]).await;
        assert!(refusal(&sql, "CREATE MATERIALIZED VIEW v AS SELECT * FROM bare;").await.contains("has no schema"));
        sql.server.stop().await;
    });
}
