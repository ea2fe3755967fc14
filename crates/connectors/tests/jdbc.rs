//! Records into a table, and its rows into another topic.

mod keys;
mod late_commits;
mod multi_row;
mod queries;
mod rejections;
pub(crate) mod sink;
mod source;
mod unavailable;

use ottla_connect_api::config::Config;
use ottla_connect_worker::runtime::Mode;
use serde_json::{Value, json};

use crate::support::{Node, config, eventually, send, with_node};
use crate::systems::mysql::{Make, Mysql};
use crate::systems::postgres::Postgres;
use crate::systems::sinks::{RestWorker, produce_all};

/// What one connector has written, the other one reads the same in every time zone.
const ZONE: (&str, &str) = ("db.timezone", "Asia/Tokyo");
const JSON: &str = "org.apache.kafka.connect.json.JsonConverter";

/// A record with its schema, as `JsonConverter` reads it.
fn order(fields: &Value, payload: &Value) -> String {
    json!({ "schema": { "type": "struct", "fields": fields, "optional": true }, "payload": payload }).to_string()
}

/// Writes orders into a table, and expects its rows in a topic. The table does not take a record without a value.
async fn orders_go_through_a_table(
    node: &Node,
    access: &[(&str, &str)],
    query: &str,
    fields: &Value,
    orders: &[Value],
) {
    let mut records: Vec<String> = orders.iter().map(|payload| order(fields, payload)).collect();
    records.insert(1, order(fields, &Value::Null));
    node.produce("orders", &records.iter().map(String::as_str).collect::<Vec<_>>()).await;
    let sink = [
        ("name", "sink"),
        ("connector.class", "io.confluent.connect.jdbc.JdbcSinkConnector"),
        ("topics", "orders"),
        ("value.converter", JSON),
        ("auto.create", "true"),
        ("insert.mode", "upsert"),
        ("pk.mode", "record_value"),
        ("pk.fields", "id"),
        ("errors.tolerance", "all"),
        ("errors.deadletterqueue.topic.name", "letters"),
        ("errors.deadletterqueue.context.headers.enable", "true"),
    ];
    let source = [
        ("name", "source"),
        ("connector.class", "JdbcSource"),
        ("topic.prefix", "rows"),
        ("mode", "incrementing"),
        ("incrementing.column.name", "id"),
        ("query", query),
        ("poll.interval.ms", "50"),
        ("connection.backoff.ms", "50"),
        ("value.converter", JSON),
        ("value.converter.schemas.enable", "false"),
        ("value.converter.decimal.format", "NUMERIC"),
    ];
    let offsets = node.path("connect.offsets");
    let properties = [("offset.storage.file.filename", offsets.as_str())];
    let start = async |own: &[(&str, &str)]| {
        let connector = Config(config(&[own, access].concat()));
        node.worker(Mode::Standalone(vec![connector]), &properties).await
    };
    let writer = start(&sink).await;
    eventually("the record without a value is a dead letter", async || node.records("letters").await.len() == 1).await;
    let letters = node.records("letters").await;
    let cause = letters[0].headers.iter().find(|(name, _)| *name == b"__connect.errors.exception.message"[..]);
    let cause = String::from_utf8(cause.unwrap().1.as_ref().unwrap().to_vec()).unwrap();
    assert!(cause.contains("delete.enabled"), "{cause}");
    writer.stop().await;

    let reader = start(&source).await;
    let rows =
        async || node.values("rows").await.iter().map(|row| serde_json::from_str(row).unwrap()).collect::<Vec<Value>>();
    eventually("the rows are in their topic", async || rows().await.len() >= orders.len()).await;
    reader.stop().await;
    assert_eq!(rows().await, orders);
}

#[test]
fn orders_go_through_a_table_of_sqlite() {
    with_node(|node| async move {
        let url = format!("jdbc:sqlite:{}", node.path("shop.db"));
        let fields = json!([
            { "field": "id", "type": "int64" },
            { "field": "item", "type": "string", "optional": true },
            { "field": "weight", "type": "double" },
        ]);
        let orders = [
            json!({ "id": 1, "item": "cup", "weight": 0.5 }),
            json!({ "id": 2, "item": null, "weight": 12.25 }),
            json!({ "id": 3, "item": "it's \"new\"", "weight": 1.0 }),
        ];
        orders_go_through_a_table(&node, &[("connection.url", &url)], "SELECT * FROM orders", &fields, &orders).await;
    });
}

/// Orders with a field of each type, and their fields.
fn orders_of_all_types() -> (Value, [Value; 3]) {
    let logical = |field: &str, kind: &str, name: &str| json!({ "field": field, "type": kind, "name": format!("org.apache.kafka.connect.data.{name}"), "version": 1, "optional": true });
    let mut price = logical("price", "bytes", "Decimal");
    price["parameters"] = json!({ "scale": "2" });
    let fields = json!([
        { "field": "id", "type": "int32" },
        { "field": "item", "type": "string", "optional": true },
        { "field": "small", "type": "int8" },
        { "field": "large", "type": "int64" },
        { "field": "ratio", "type": "float" },
        { "field": "weight", "type": "double" },
        { "field": "paid", "type": "boolean" },
        { "field": "raw", "type": "bytes" },
        price,
        logical("day", "int32", "Date"),
        logical("time", "int32", "Time"),
        logical("at", "int64", "Timestamp"),
    ]);
    let order = |id: i32, item: &str, price: &str| {
        json!({
            "id": id, "item": item, "small": -7, "large": i64::MAX, "ratio": 0.5, "weight": 1e-9, "paid": true, "raw": "AP8=",
            "price": serde_json::from_str::<Value>(price).unwrap(), "day": 20_000, "time": 3_723_004, "at": 1_782_000_000_123_i64,
        })
    };
    let orders = [order(1, "cup", "12.50"), order(2, "it's {\"new\"}", "-0.05"), order(3, "", "0.00")];
    (fields, orders)
}

#[test]
#[ignore = "deep: starts MariaDB"]
fn values_of_all_types_go_through_a_table_of_mariadb() {
    values_of_all_types_go_through_a_table_of(Make::MariaDb);
}

#[test]
#[ignore = "deep: starts MySQL"]
fn values_of_all_types_go_through_a_table_of_mysql() {
    values_of_all_types_go_through_a_table_of(Make::Mysql);
}

fn values_of_all_types_go_through_a_table_of(make: Make) {
    with_node(|node| async move {
        let Some(mysql) = Mysql::start(make).await else { return };
        let (mut fields, mut orders) = orders_of_all_types();
        // MySQL's booleans are numbers.
        fields.as_array_mut().unwrap().retain(|field| field["field"] != "paid");
        orders.iter_mut().for_each(|order| drop(order.as_object_mut().unwrap().remove("paid")));
        let url = mysql.url();
        let access = [&[("connection.url", url.as_str()), ZONE], &mysql.login()[..]].concat();
        orders_go_through_a_table(&node, &access, "SELECT * FROM orders", &fields, &orders).await;
    });
}

#[test]
#[ignore = "deep: starts PostgreSQL"]
fn values_of_all_types_go_through_a_table_of_postgresql() {
    with_node(|node| async move {
        let Some(postgres) = Postgres::start().await else { return };
        let (fields, orders) = orders_of_all_types();
        let query =
            "SELECT id, item, small, large, ratio, weight, paid, raw, price::numeric(9,2), day, time, at FROM orders";
        let url = postgres.url();
        let access = [&[("connection.url", url.as_str()), ZONE], &postgres.login()[..]].concat();
        orders_go_through_a_table(&node, &access, query, &fields, &orders).await;
    });
}

/// A connection caches 2,048 statements. Each record has its own set of columns, and therefore its own statement.
#[test]
#[ignore = "deep: starts PostgreSQL"]
fn every_row_is_written_when_statements_outnumber_the_cache() {
    with_node(|node| async move {
        let Some(postgres) = Postgres::start().await else { return };
        let columns: String = (0..100).map(|id| format!(", c{id} int")).collect();
        postgres.run(&format!("CREATE TABLE orders (id int PRIMARY KEY{columns})"));
        let records = (0..5_000).map(|id| {
            let (column, other) = (format!("c{}", id % 50), format!("c{}", 50 + id / 50 % 50));
            let fields = json!([{ "field": "id", "type": "int32" }, { "field": column, "type": "int32" }, { "field": other, "type": "int32" }]);
            (id.to_string(), order(&fields, &json!({ "id": id, column: 1, other: 1 })))
        });
        produce_all(&node.bootstrap(), "orders", records).await;
        let url = postgres.url();
        let sink = [
            ("connector.class", "JdbcSink"),
            ("topics", "orders"),
            ("connection.url", url.as_str()),
            ("value.converter", JSON),
            ("value.converter.schemas.enable", "true"),
        ];
        let worker = RestWorker::start(&node).await;
        worker.put("sink", &sink, &postgres.login()).await;
        worker.commits("sink", 5_000).await;
        worker.stop().await;
        postgres.run("DO $$ BEGIN ASSERT (SELECT count(*) FROM orders) = 5000, 'rows are missing'; END $$");
    });
}

/// Confluent's connectors take a configuration whose database is out of reach, and Debezium's do not.
#[test]
#[ignore = "deep: starts PostgreSQL"]
fn a_wrong_password_is_refused_when_the_configuration_is_sent() {
    with_node(|node| async move {
        let Some(postgres) = Postgres::start().await else { return };
        let offsets = node.path("connect.offsets");
        let worker = node.worker(Mode::Standalone(Vec::new()), &[("offset.storage.file.filename", &offsets)]).await;
        let owned = |(name, value): (&str, String)| (name.to_owned(), value);
        let mut jdbc = config(&[("connector.class", "JdbcSink"), ("topics", "orders")]);
        jdbc.extend(postgres.login().map(|(name, value)| owned((name, value.to_owned()))));
        jdbc.insert("connection.url".to_owned(), postgres.url());
        let mut debezium = config(&[
            ("connector.class", "io.debezium.connector.postgresql.PostgresConnector"),
            ("topic.prefix", "shop"),
            ("plugin.name", "pgoutput"),
        ]);
        debezium.extend(postgres.debezium().map(owned));
        let put = async |name: &str, properties: &_, changed: (&str, &str)| {
            let mut properties = std::collections::BTreeMap::clone(properties);
            properties.insert(changed.0.to_owned(), changed.1.to_owned());
            send(worker.address(), &format!("PUT /connectors/{name}/config"), &json!(properties)).await
        };
        for (name, properties, password) in
            [("jdbc", &jdbc, "connection.password"), ("debezium", &debezium, "database.password")]
        {
            let refused = put(name, properties, (password, "wrong")).await;
            assert_eq!(refused.status, 400, "{refused:?}");
            assert!(refused.text.contains("password authentication failed") && !refused.text.contains("wrong"));
            assert_eq!(put(name, properties, ("tasks.max", "1")).await.status, 201, "{name}");
        }
        drop(postgres);
        assert_eq!(put("jdbc-2", &jdbc, ("tasks.max", "1")).await.status, 201);
        assert_eq!(put("debezium-2", &debezium, ("tasks.max", "1")).await.status, 400);
        worker.stop().await;
    });
}
