//! Changes of tables in PostgreSQL become records.

use ottla_connect_api::config::Config;
use ottla_connect_worker::runtime::Mode;
use serde_json::{Value, json};

use crate::support::{Node, config, eventually, with_node};
use crate::systems::postgres::Postgres;

/// Keys and values of a topic, as `[key, operation, before, after]`.
async fn changes(node: &Node, topic: &str) -> Vec<Value> {
    let parsed = |bytes: &[u8]| serde_json::from_slice::<Value>(bytes).unwrap();
    let change = |record: &ottla_client::ConsumerRecord| {
        let key = record.key.as_deref().map_or(Value::Null, parsed);
        let Some(value) = record.value.as_deref().map(parsed) else { return json!([key]) };
        json!([key, value["op"], value["before"], value["after"]])
    };
    node.records(topic).await.iter().map(change).collect()
}

#[test]
#[ignore = "deep: starts PostgreSQL"]
fn a_connector_that_starts_again_goes_on_with_the_next_change() {
    with_node(|node| async move {
        let Some(postgres) = Postgres::start().await else { return };
        let offsets = node.path("connect.offsets");
        let json = "org.apache.kafka.connect.json.JsonConverter";
        let properties = [
            ("offset.storage.file.filename", offsets.as_str()),
            ("key.converter", json),
            ("value.converter", json),
            ("key.converter.schemas.enable", "false"),
            ("value.converter.schemas.enable", "false"),
        ];
        let mut connector = config(&[
            ("name", "changes"),
            ("connector.class", "io.debezium.connector.postgresql.PostgresConnector"),
            ("topic.prefix", "shop"),
            ("publication.autocreate.mode", "filtered"),
            ("table.include.list", "public.orders"),
        ]);
        connector.extend(postgres.debezium().map(|(name, value)| (name.to_owned(), value)));
        let start = async || node.worker(Mode::Standalone(vec![Config(connector.clone())]), &properties).await;
        let has = async |what: &str, expected: &[Value]| {
            eventually(what, async || changes(&node, "shop.public.orders").await.len() >= expected.len()).await;
            assert_eq!(changes(&node, "shop.public.orders").await, expected);
        };

        postgres.run("CREATE TABLE orders (id int PRIMARY KEY, item text); INSERT INTO orders VALUES (1, 'cup')");
        let (one, two) = (json!({ "id": 1 }), json!({ "id": 2 }));
        let cup = |id: i32| json!({ "id": id, "item": "cup" });
        let mut expected = vec![json!([one, "r", null, cup(1)])];
        let worker = start().await;
        has("the snapshot is there", &expected).await;
        postgres.run("UPDATE orders SET id = 2");
        let old = json!({ "id": 1, "item": null });
        expected.extend([json!([one, "d", old, null]), json!([one]), json!([two, "c", null, cup(2)])]);
        has("a changed key is a delete and a create", &expected).await;
        worker.stop().await;

        postgres
            .run("BEGIN; INSERT INTO orders VALUES (1, 'cup'); UPDATE orders SET item = 'jug' WHERE id = 2; COMMIT");
        let worker = start().await;
        expected.extend([json!([one, "c", null, cup(1)]), json!([two, "u", null, json!({ "id": 2, "item": "jug" })])]);
        has("changes between are there once", &expected).await;

        postgres.run("ALTER TABLE orders ALTER item SET STORAGE EXTERNAL");
        postgres.run("UPDATE orders SET item = repeat('x', 3000) WHERE id = 1; UPDATE orders SET id = 3 WHERE id = 1");
        let (three, unchanged) = (json!({ "id": 3 }), json!({ "id": 3, "item": "x".repeat(3_000) }));
        expected.extend([
            json!([one, "u", null, json!({ "id": 1, "item": "x".repeat(3_000) })]),
            json!([one, "d", old, null]),
            json!([one]),
            json!([three, "c", null, unchanged]),
        ]);
        has("a changed key keeps its TOASTed value", &expected).await;
        worker.stop().await;
    });
}
