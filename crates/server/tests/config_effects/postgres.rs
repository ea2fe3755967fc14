//! The listener for PostgreSQL clients: its users and its limits.

use ottla_client::{Producer, ProducerConfig, ProducerRecord};

use crate::config_effects::http_principals::with_alice;
use crate::config_effects::sasl::login;
use crate::support::postgres::{Client, address};
use crate::support::{eventually, with_node};

const LISTENERS: [(&str, &str); 2] =
    [("ottla.sql.listener", "127.0.0.1:0"), ("ottla.sql.postgres.listener", "127.0.0.1:0")];

fn rows(values: &[&str]) -> Result<Vec<String>, String> {
    Ok(values.iter().map(|value| (*value).to_owned()).collect())
}

fn error(state: &str) -> Result<Vec<String>, String> {
    Err(state.to_owned())
}

#[test]
fn postgres_listener() {
    with_node(&LISTENERS, |node| async move {
        eventually("the node is ready", async || node.server.log().contains("ready: ")).await;
        assert!(!node.server.log().contains("started the SQL server"), "nobody has asked for it");
        let mut client = Client::connect(address(&node), "anybody", "").await.unwrap();
        assert_eq!(client.query("SELECT 6 * 7").await, rows(&["42"]));
    });
}

#[test]
fn a_server_without_users_is_closed_beside_an_authorizer() {
    let authorizer = [
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("allow.everyone.if.no.acl.found", "true"),
    ];
    with_node(&[LISTENERS, authorizer].concat(), |node| async move {
        eventually("the node is ready", async || node.server.log().contains("ready: ")).await;
        assert_eq!(Client::connect(address(&node), "anybody", "").await.err().as_deref(), Some("28000"));
    });
}

#[test]
fn a_session_has_the_permissions_of_its_user() {
    with_alice(|node, _| async move {
        let client = login(&node, "PLAIN", "admin", "admin-secret");
        let producer = Producer::connect(ProducerConfig { client, ..Default::default() }).await.unwrap();
        for (topic, value) in [("orders", r#"{"item":"tea"}"#), ("payments", r#"{"card":1}"#)] {
            producer.send(ProducerRecord::new(topic, value.as_bytes())).await.unwrap().await.unwrap();
        }
        for (user, password) in [("alice", "wrong"), ("alice", ""), ("nobody", "alice-secret")] {
            assert_eq!(Client::connect(address(&node), user, password).await.err().as_deref(), Some("28P01"));
        }
        let mut admin = Client::connect(address(&node), "admin", "admin-secret").await.unwrap();
        let created = "CREATE STREAM p (card INT) WITH (KAFKA_TOPIC='payments', VALUE_FORMAT='JSON'); CREATE VIEW cards AS SELECT * FROM p";
        assert_eq!(admin.query(created).await, rows(&[]));
        let mut alice = Client::connect(address(&node), "alice", "alice-secret").await.unwrap();
        for (sql, expected) in [
            ("SELECT current_user", rows(&["alice"])),
            ("SELECT item FROM orders", rows(&["tea"])),
            ("SELECT relname FROM pg_class WHERE relnamespace = 2200", rows(&["orders"])),
            ("SELECT column_name FROM information_schema.columns WHERE table_schema = 'public'", rows(&["item"])),
            ("SELECT to_regclass('p') IS NULL", rows(&["t"])),
            ("SELECT * FROM payments", error("42P01")),
            ("SELECT * FROM cards", error("42501")),
            ("COPY p TO STDOUT", error("42501")),
            ("DROP VIEW cards", error("42501")),
            ("CREATE MATERIALIZED VIEW own AS SELECT * FROM orders", error("42501")),
        ] {
            assert_eq!(alice.query(sql).await, expected, "{sql}");
        }
        let created =
            "CREATE MATERIALIZED VIEW m AS SELECT * FROM p; CREATE INDEX i ON m (card); SELECT * FROM m WHERE card = 1";
        assert_eq!(admin.query(created).await, rows(&["1"]));
        for sql in [
            "SELECT * FROM m WHERE card = 1",
            "CREATE INDEX ON m (nothing)",
            "DROP INDEX i",
            "CREATE OR REPLACE MATERIALIZED VIEW m AS SELECT * FROM orders",
        ] {
            assert_eq!(alice.query(sql).await, error("42501"), "{sql}");
        }
    });
}

#[test]
fn what_a_session_can_grow_is_bounded() {
    with_node(&LISTENERS, |node| async move {
        eventually("the node is ready", async || node.server.log().contains("ready: ")).await;
        let mut client = Client::connect(address(&node), "anybody", "").await.unwrap();
        let repeated = |statement: fn(usize) -> String| {
            format!("ROLLBACK; BEGIN; {}", String::from_iter((0..=100).map(statement)))
        };
        for statement in [(|n| format!("SAVEPOINT s{n};")) as fn(usize) -> String, |n| {
            format!("DECLARE c{n} CURSOR FOR SELECT 1; MOVE ALL c{n};")
        }] {
            assert_eq!(client.query(&repeated(statement)).await, error("54000"));
        }
        assert_eq!(client.query("ROLLBACK").await, rows(&[]));
        for number in 0..=1_000 {
            client.send(b"P", format!("s{number}\0COMMIT\0\0\0").as_bytes()).await;
        }
        client.send(b"S", b"").await;
        assert_eq!(client.results().await, error("54000"));
        client.send(b"B", b"\0s1\0\0\x09").await;
        assert_eq!(client.results().await, error("08P01"), "a truncated message");

        let mut client = Client::connect(address(&node), "anybody", "").await.unwrap();
        client.send_bytes(b"Q\x10\0\0\0").await;
        assert_eq!(client.results().await, error("54000"));
        let mut open = Vec::new();
        while let Ok(client) =
            Client::connect(address(&node), "anybody", "").await.inspect_err(|state| assert_eq!(state, "53300"))
        {
            open.push(client);
            assert!(open.len() <= 100);
        }
        assert_eq!(open[0].query("SELECT 1").await, rows(&["1"]));
    });
}
