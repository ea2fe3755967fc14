//! The connector and its tasks on an SQLite file.

use ottla_connect_api::connector::{Connector as _, SourceKey};
use ottla_connect_api::data::Value;
use ottla_env::task::Runtime;

use super::super::credentials;
use super::super::url::DatabaseUrl;
use super::connector::JdbcTables;
use super::*;
use crate::testing;

/// The positions that the worker has stored.
#[derive(Debug, Default)]
struct Stored(Vec<(SourceKey, SourceKey)>);

impl OffsetReader for Stored {
    fn offset<'a>(&'a self, partition: &'a SourceKey) -> Work<'a, Result<Option<SourceKey>, DataError>> {
        let found = self.0.iter().rev().find(|(known, _)| known == partition).map(|(_, offset)| offset.clone());
        Box::pin(async move { Ok(found) })
    }
}

struct Shop {
    directory: tempfile::TempDir,
}

impl Shop {
    async fn new(sql: &[&str]) -> Self {
        let shop = Self { directory: tempfile::tempdir().unwrap() };
        shop.execute(sql).await;
        shop
    }

    fn url(&self) -> String {
        format!("jdbc:sqlite:{}", self.directory.path().join("shop.db").display())
    }

    async fn execute(&self, statements: &[&str]) {
        let url: DatabaseUrl = self.url().parse().unwrap();
        let mut database = Database::connect(&url, &credentials()).await.unwrap();
        for sql in statements {
            database.execute(sql).await.unwrap();
        }
    }

    fn config(&self, properties: &[(&str, &str)]) -> Config {
        let url = self.url();
        let all = [("connection.url", url.as_str()), ("poll.interval.ms", "0"), ("topic.prefix", "shop-")];
        testing::config(&[&all, properties].concat())
    }

    /// A task that goes on after these records.
    fn task(&self, properties: &[(&str, &str)], read: &[SourceRecord]) -> JdbcSourceTask {
        let stored = read.iter().map(|record| (record.source_partition.clone(), record.source_offset.clone()));
        JdbcSourceTask::new(&self.config(properties), Arc::new(Stored(stored.collect()))).unwrap()
    }
}

fn ids(records: &[SourceRecord]) -> Vec<i64> {
    let id = |record: &SourceRecord| match &record.record.value.value {
        Value::Struct(fields) => {
            fields.iter().find_map(|field| if let Value::Int64(id) = field { Some(*id) } else { None })
        }
        _ => None,
    };
    records.iter().filter_map(id).collect()
}

fn run(scenario: impl Future<Output = ()>) {
    Runtime::new(1).unwrap().block_on(scenario);
}

const ORDERS: &str = "CREATE TABLE orders (id INTEGER PRIMARY KEY, state TEXT)";

#[test]
fn rows_with_greater_numbers_are_new() {
    run(async {
        let shop = Shop::new(&[ORDERS, "INSERT INTO orders (state) VALUES ('a'), ('b'), ('c')"]).await;
        let own = [("mode", "incrementing"), ("tables", "orders"), ("batch.max.rows", "2")];
        let mut task = shop.task(&own, &[]);
        let first = task.poll().await.unwrap();
        assert_eq!((ids(&first), first[0].record.topic.as_str()), (vec![1, 2], "shop-orders"));
        assert_eq!(ids(&task.poll().await.unwrap()), [3]);
        assert!(task.poll().await.unwrap().is_empty());
        shop.execute(&["INSERT INTO orders (state) VALUES ('d')"]).await;
        assert_eq!(ids(&task.poll().await.unwrap()), [4]);
        let mut next = shop.task(&own, &first);
        assert_eq!(ids(&next.poll().await.unwrap()), [3, 4]);
    });
}

#[test]
fn a_timestamp_is_passed_when_all_its_rows_are_read() {
    run(async {
        let table = "CREATE TABLE orders (id BIGINT, at TIMESTAMP NOT NULL)";
        let rows = "INSERT INTO orders VALUES (1, '2026-01-01 10:00:00'), (2, '2026-01-01 11:00:00'), (3, 1767265200000), (4, '2999-01-01')";
        let shop = Shop::new(&[table, rows]).await;
        let own = [("mode", "timestamp"), ("timestamp.column.name", "at"), ("tables", "orders")];
        let mut task = shop.task(&own, &[]);
        let all = task.poll().await.unwrap();
        assert_eq!(ids(&all), [1, 2, 3]);
        assert_eq!(all[0].source_offset, all[1].source_offset, "the third row has the timestamp of the second");
        assert_eq!(ids(&shop.task(&own, &all[..2]).poll().await.unwrap()), [2, 3]);
        assert!(shop.task(&own, &all).poll().await.unwrap().is_empty());
        let own =
            [("mode", "timestamp+incrementing"), ("incrementing.column.name", "id"), ("validate.non.null", "false")];
        let own = [&own[..], &[("timestamp.column.name", "at"), ("tables", "orders")]].concat();
        let all = shop.task(&own, &[]).poll().await.unwrap();
        assert_eq!(ids(&shop.task(&own, &all[..2]).poll().await.unwrap()), [3]);
    });
}

#[test]
fn a_value_is_exact_or_stops_the_task_for_good() {
    run(async {
        let shop = Shop::new(&[]).await;
        for (kind, value, expected) in [
            ("TIMESTAMP", "'1970-01-01 00:00:01.000999'", Some(1_000_999)),
            ("TIMESTAMP", "'1970-01-01 00:00:01.000000001'", None),
            ("DATE", "'1970-01-01 10:00'", None),
            ("TIME", "90000000", None),
            ("BOOLEAN", "2", None),
        ] {
            let (table, row) = (format!("CREATE TABLE t (v {kind})"), format!("INSERT INTO t VALUES ({value})"));
            shop.execute(&["DROP TABLE IF EXISTS t", &table, &row]).await;
            let mut task =
                shop.task(&[("mode", "bulk"), ("tables", "t"), ("timestamp.granularity", "micros_long")], &[]);
            let read = task.poll().await.ok().map(|records| ids(&records)[0]);
            assert_eq!((read, task.needs_user()), (expected, expected.is_none()), "{value}");
        }
        let mut task = shop.task(&[("mode", "incrementing"), ("tables", "missing")], &[]);
        assert!(task.poll().await.is_err() && !task.needs_user());
    });
}

#[test]
fn a_row_is_not_read_while_others_can_get_its_time() {
    run(async {
        let shop = Shop::new(&["CREATE TABLE t (id BIGINT, at TIMESTAMP NOT NULL DEFAULT CURRENT_TIMESTAMP)"]).await;
        let mut task = shop.task(&[("mode", "timestamp"), ("timestamp.column.name", "at"), ("tables", "t")], &[]);
        let mut read = Vec::new();
        for id in 1..=3 {
            shop.execute(&[&format!("INSERT INTO t (id) VALUES ({id})")]).await;
            read.extend(ids(&task.poll().await.unwrap()));
        }
        ottla_env::polling::eventually("all rows are read", async || {
            read.extend(ids(&task.poll().await.unwrap()));
            read == [1, 2, 3]
        })
        .await;
    });
}

#[test]
fn a_query_has_its_own_topic_and_bulk_reads_all_again() {
    run(async {
        let shop = Shop::new(&[ORDERS, "INSERT INTO orders (state) VALUES ('a'), ('b')"]).await;
        let own = [
            ("mode", "bulk"),
            ("query", "SELECT id, count(*) AS n FROM orders GROUP BY id"),
            ("topic.prefix", "counts"),
        ];
        let mut task = shop.task(&own, &[]);
        for _ in 0..2 {
            let records = task.poll().await.unwrap();
            assert_eq!((ids(&records), records[0].record.topic.as_str()), (vec![1, 2], "counts"));
            assert_eq!(records[0].record.value.value, Value::Struct(vec![Value::Int64(1), Value::Int64(1)]));
        }
    });
}

#[test]
fn columns_that_may_be_null_are_no_position() {
    run(async {
        let shop = Shop::new(&["CREATE TABLE orders (nr INT)", "CREATE TABLE other (at TIMESTAMP)"]).await;
        let cases: [(&[(&str, &str)], &str); 4] = [
            (&[("mode", "incrementing"), ("tables", "orders")], "incrementing.column.name"),
            (
                &[("mode", "incrementing"), ("tables", "orders"), ("incrementing.column.name", "nr")],
                "validate.non.null",
            ),
            (&[("mode", "incrementing"), ("tables", "orders"), ("incrementing.column.name", "id")], "no column id"),
            (&[("mode", "timestamp"), ("tables", "other"), ("timestamp.column.name", "at")], "validate.non.null"),
        ];
        for (properties, cause) in cases {
            let error = shop.task(properties, &[]).poll().await.unwrap_err();
            assert!(error.to_string().contains(cause), "{cause}: {error}");
        }
    });
}

#[test]
fn expressions_choose_tables_and_their_columns() {
    run(async {
        let shop = Shop::new(&["CREATE TABLE orders (nr BIGINT NOT NULL)", "CREATE TABLE users (id BIGINT)"]).await;
        shop.execute(&["INSERT INTO orders VALUES (7)"]).await;
        let own =
            [("mode", "incrementing"), ("table.include.list", "ord.*"), ("incrementing.column.mapping", "orders:nr")];
        let tasks = JdbcTables::new(shop.config(&own)).unwrap().task_configs(9).await.unwrap();
        let [config] = &tasks[..] else { panic!("{tasks:?}") };
        let mut task = JdbcSourceTask::new(config, Arc::new(Stored::default())).unwrap();
        assert_eq!(ids(&task.poll().await.unwrap()), [7]);
    });
}

#[test]
fn a_masked_query_is_one_that_errors_do_not_show() {
    run(async {
        let shop = Shop::new(&[ORDERS, "INSERT INTO orders (state) VALUES ('a')"]).await;
        let own = [("mode", "bulk"), ("query.masked", "SELECT id FROM orders")];
        assert_eq!(ids(&shop.task(&own, &[]).poll().await.unwrap()), [1]);
        for other in [("query", "SELECT 2"), ("table.include.list", "orders")] {
            let invalid = settings::check(&shop.config(&[own[0], own[1], other]));
            let shown = invalid.iter().map(|invalid| (invalid.name.as_str(), invalid.value.as_deref()));
            assert_eq!(shown.collect::<Vec<_>>(), [("query.masked", Some("[hidden]"))], "{other:?}");
        }
    });
}

#[test]
fn the_tables_are_divided_among_tasks() {
    run(async {
        let tables = ["a", "b", "c", "d"].map(|name| format!("CREATE TABLE {name} (id INT)"));
        let shop = Shop::new(&tables.each_ref().map(String::as_str)).await;
        let config = shop.config(&[("mode", "bulk"), ("table.blacklist", "c"), ("table.poll.interval.ms", "1")]);
        let mut connector = JdbcTables::new(config).unwrap();
        let tasks = connector.task_configs(2).await.unwrap();
        let tables: Vec<_> = tasks.iter().map(|task| task.0["tables"].as_str()).collect();
        assert_eq!(tables, ["\"a\",\"b\"", "\"d\""]);
        shop.execute(&["CREATE TABLE e (id INT)"]).await;
        connector.changed().await;
        assert_eq!(connector.task_configs(1).await.unwrap()[0].0["tables"].matches(',').count(), 3);
    });
}

#[test]
fn an_outage_lasts_until_the_query_succeeds() {
    Runtime::new(2).unwrap().block_on(async {
        let shop = Shop::new(&["CREATE TABLE t (id INTEGER)"]).await;
        let mut task =
            shop.task(&[("mode", "bulk"), ("query", "SELECT id FROM t"), ("connection.backoff.ms", "0")], &[]);
        let reader = task.idle.remove(0);
        task.postpone(reader, DataError::retriable("connection refused")).unwrap();
        assert!(task.health().outage().unwrap().1.contains("connection refused"));
        assert_eq!(task.poll().await, Ok(Vec::new()));
        assert_eq!((task.health().outage(), task.health().awaited()), (None, None));
    });
}

#[test]
fn records_follow_columns_that_change_between_queries() {
    run(async {
        let shop = Shop::new(&[ORDERS]).await;
        let mut task = shop.task(&[("mode", "incrementing"), ("tables", "orders")], &[]);
        let text = || Value::String("7".to_owned());
        for (id, changes, name, value) in [
            (1, &[][..], "state", text()),
            (2, &["RENAME state TO phase"], "phase", text()),
            (3, &["DROP phase", "ADD phase BIGINT"], "phase", Value::Int64(7)),
        ] {
            for change in changes {
                shop.execute(&[&format!("ALTER TABLE orders {change}")]).await;
            }
            shop.execute(&[&format!("INSERT INTO orders VALUES ({id}, 7)")]).await;
            let data = task.poll().await.unwrap().remove(0).record.value;
            assert_eq!(data.schema.unwrap().fields()[1].name, name);
            assert_eq!(data.value, Value::Struct(vec![Value::Int64(id), value]));
        }
    });
}

#[test]
fn a_row_that_is_not_after_the_position_fails_the_task() {
    run(async {
        let shop = Shop::new(&[ORDERS, "INSERT INTO orders (state) VALUES ('a'), ('b')"]).await;
        // The condition refers to the constant, and the position to the first column.
        let query = ("query", "SELECT id AS \"o.id\" FROM orders o, (SELECT 9 AS \"o.id\")");
        let mut task = shop.task(&[("mode", "incrementing"), ("incrementing.column.name", "o.id"), query], &[]);
        assert_eq!(ids(&task.poll().await.unwrap()), [1, 2]);
        assert!(task.poll().await.unwrap_err().message.contains("a second time"));
    });
}
