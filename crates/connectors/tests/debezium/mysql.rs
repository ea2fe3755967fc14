//! Changes of tables in MariaDB and MySQL as records. Debezium 3.7 makes the same records of these statements.

use serde_json::{Value, json};

use super::capture;
use crate::support::{Node, eventually, with_node};
use crate::systems::mysql::{Make, Mysql};

const TOPIC: &str = "server.shop.orders";

/// The events of the topic: operation, row before, and row after. A tombstone is null.
async fn events(node: &Node) -> Vec<Value> {
    let event = |value: Option<bytes::Bytes>| {
        let event: Value = value.map_or(Value::Null, |value| serde_json::from_slice(&value).unwrap());
        if event.is_null() { event } else { json!([event["op"], event["before"], event["after"]]) }
    };
    node.records(TOPIC).await.into_iter().map(|record| event(record.value)).collect()
}

with_both!(
    changes_are_records,
    changes_of_mariadb_are_records_and_go_on_after_a_restart,
    changes_of_mysql_are_records_and_go_on_after_a_restart
);

fn changes_are_records(make: Make) {
    with_node(|node| async move {
        let Some(mysql) = Mysql::start(make).await else { return };
        mysql.run("CREATE TABLE orders (id INT PRIMARY KEY, item VARCHAR(20) CHARACTER SET latin1, state ENUM('new','paid') DEFAULT 'new')");
        mysql.run("INSERT INTO orders (id, item) VALUES (1, 'cup'), (2, 'größe')");
        let row = |id: i32, item: &str, state: &str| json!({ "id": id, "item": item, "state": state });
        let mut expected = vec![json!(["r", null, row(1, "cup", "new")]), json!(["r", null, row(2, "größe", "new")])];
        let worker = capture(&node, &mysql, r"shop\.orders").await;
        eventually("the snapshot is in the topic", async || events(&node).await == expected).await;
        mysql.run("UPDATE orders SET state = 'paid' WHERE id = 2; DELETE FROM orders WHERE id = 1; UPDATE orders SET id = 3 WHERE id = 2");
        expected.extend([
            json!(["u", row(2, "größe", "new"), row(2, "größe", "paid")]),
            json!(["d", row(1, "cup", "new"), null]),
            Value::Null,
            json!(["d", row(2, "größe", "paid"), null]),
            Value::Null,
            json!(["c", null, row(3, "größe", "paid")]),
        ]);
        eventually("the changes are in the topic", async || events(&node).await == expected).await;
        worker.stop().await;
        mysql.run("FLUSH BINARY LOGS");
        // The table has other columns when the log is read.
        mysql.run("INSERT INTO orders VALUES (4, 'pen', 'new'); ALTER TABLE orders DROP COLUMN item, ADD COLUMN size INT; INSERT INTO orders VALUES (5, 'paid', 7)");
        let worker = capture(&node, &mysql, r"shop\.orders").await;
        expected.push(json!(["c", null, row(4, "pen", "new")]));
        expected.push(json!(["c", null, { "id": 5, "state": "paid", "size": 7 }]));
        eventually("the later changes are in the topic", async || events(&node).await.len() >= expected.len()).await;
        assert_eq!(events(&node).await, expected);
        let last = node.records(TOPIC).await.pop().unwrap().value.unwrap();
        let last: Value = serde_json::from_slice(&last).unwrap();
        assert_eq!(last["source"]["file"], "binlog.000002");
        worker.stop().await;
    });
}

#[test]
#[ignore = "deep: starts MariaDB"]
fn earlier_rows_of_a_versioned_table_make_no_records() {
    with_node(|node| async move {
        let Some(mysql) = Mysql::start(Make::MariaDb).await else { return };
        mysql.run("CREATE TABLE orders (id INT PRIMARY KEY, item VARCHAR(9)) WITH SYSTEM VERSIONING");
        mysql.run("INSERT INTO orders VALUES (1, 'cup'), (2, 'pen'); UPDATE orders SET item = 'ink' WHERE id = 2");
        let row = |id: i32, item: &str| json!({ "id": id, "item": item });
        let mut expected = vec![json!(["r", null, row(1, "cup")]), json!(["r", null, row(2, "ink")])];
        let worker = capture(&node, &mysql, r"shop\.orders").await;
        eventually("the snapshot is in the topic", async || events(&node).await == expected).await;
        mysql.run("UPDATE orders SET item = 'jug' WHERE id = 1; DELETE FROM orders WHERE id = 2");
        mysql.run("ALTER TABLE orders DROP SYSTEM VERSIONING; INSERT INTO orders VALUES (3, 'bag')");
        mysql.run("ALTER TABLE orders ADD SYSTEM VERSIONING; UPDATE orders SET item = 'box' WHERE id = 3");
        expected.extend([
            json!(["u", row(1, "cup"), row(1, "jug")]),
            json!(["d", row(2, "ink"), null]),
            Value::Null,
            json!(["c", null, row(3, "bag")]),
            json!(["u", row(3, "bag"), row(3, "box")]),
        ]);
        eventually("the changes are in the topic", async || events(&node).await.len() >= expected.len()).await;
        assert_eq!(events(&node).await, expected);
        worker.stop().await;
    });
}

with_both!(text_has_all_character_sets, text_of_mariadb_has_all_character_sets, text_of_mysql_has_all_character_sets);

/// Compares the text of changes with that of a snapshot, which the server makes.
fn text_has_all_character_sets(make: Make) {
    with_node(|node| async move {
        let Some(mysql) = Mysql::start(make).await else { return };
        let mut texts = vec![
            ("big5", "中文，a"),
            ("cp932", "テスト～ｱ"),
            ("eucjpms", "テスト～髙"),
            ("euckr", "한국어"),
            ("gb2312", "中文"),
            ("gbk", "中文丂"),
            ("sjis", "テスト〜ｱ"),
            ("ujis", "テスト〜丂"),
            ("swe7", "Åke"),
            ("greek", "Ελλάδα"),
            ("cp1251", "Привет"),
            ("utf16le", "größe🦀"),
        ];
        if make == Make::Mysql {
            // It takes seconds to tell the letters of a set, and these are of all kinds.
            texts.retain(|(name, _)| ["greek", "sjis"].contains(name));
            texts.push(("gb18030", "中文ḿ🦀"));
        }
        let columns = texts.iter().map(|(name, _)| format!("{name} VARCHAR(20) CHARACTER SET {name}"));
        mysql.run(&format!("CREATE TABLE orders (id INT PRIMARY KEY, {})", columns.collect::<Vec<_>>().join(", ")));
        let values = texts.iter().map(|(_, text)| format!("'{text}'")).collect::<Vec<_>>().join(", ");
        mysql.run(&format!("INSERT INTO orders VALUES (1, {values})"));
        let worker = capture(&node, &mysql, r"shop\.orders").await;
        eventually("the snapshot is in the topic", async || events(&node).await.len() == 1).await;
        mysql.run(&format!("INSERT INTO orders VALUES (1, {values}) ON DUPLICATE KEY UPDATE id = 2"));
        eventually("the change is in the topic", async || events(&node).await.len() == 4).await;
        let events = events(&node).await;
        for (name, text) in texts {
            assert_eq!((&events[0][2][name], &events[3][2][name]), (&json!(text), &json!(text)), "{name}");
        }
        worker.stop().await;
    });
}

#[test]
#[ignore = "deep: starts MariaDB"]
fn a_repeated_create_database_keeps_the_character_set() {
    with_node(|node| async move {
        let Some(mysql) = Mysql::start(Make::MariaDb).await else { return };
        mysql.run("SET GLOBAL character_set_server = latin1; ALTER DATABASE shop CHARACTER SET utf8mb4");
        mysql.run("CREATE TABLE orders (id INT PRIMARY KEY); INSERT INTO orders VALUES (1)");
        let worker = capture(&node, &mysql, r"shop\.orders").await;
        eventually("the snapshot is in the topic", async || events(&node).await.len() == 1).await;
        mysql.run("CREATE DATABASE IF NOT EXISTS shop; ALTER DATABASE shop COMMENT 'a'; DROP TABLE orders");
        mysql.run("CREATE TABLE orders (item VARCHAR(9) PRIMARY KEY); INSERT INTO orders VALUES ('Größe')");
        eventually("the change is in the topic", async || events(&node).await.len() == 2).await;
        assert_eq!(events(&node).await[1], json!(["c", null, { "item": "Größe" }]));
        worker.stop().await;
    });
}
