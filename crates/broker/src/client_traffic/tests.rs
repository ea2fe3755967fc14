use ottla_protocol::api::ApiKey;
use serde_json::Value;

use super::*;

fn table() -> ClientTraffic {
    ClientTraffic { entries: BTreeMap::new(), started_ms: 0 }
}

fn meter(id: &str, host: u32, requests: usize) -> Arc<Meter> {
    let (meter, host) = (Meter::default(), Some(host.to_be_bytes().into()));
    meter.identify(Client { id: Some(id.into()), user: Some("User:ann".into()), host, software: None }, true);
    (0..requests).for_each(|_| meter.request(ApiKey::Metadata, 10));
    Arc::new(meter)
}

fn rows(table: &mut ClientTraffic, open: &[Arc<Meter>], now_ms: i64) -> Vec<Value> {
    table.describe(open, now_ms).iter().map(|row| serde_json::from_str(row).unwrap()).collect()
}

#[test]
fn the_connections_of_a_client_are_summed_for_a_minute() {
    let (mut table, closed, open, follower) = (table(), meter("a", 1, 2), meter("a", 1, 3), meter("b", 1, 9));
    closed.error(ErrorCode::TopicAuthorizationFailed);
    table.collect(&closed, 1_000);
    open.sent(7);
    open.throttled(250);
    follower.of_follower();
    let open = [open, follower];
    let expected = json!({
        "client_id": "a", "user": "User:ann", "host": "0.0.0.1", "software": null, "connections": 1, "period_ms": 2_000,
        "requests": { "Metadata": 5 }, "bytes_in": 50, "bytes_out": 7, "errors": 1,
        "last_error": "TOPIC_AUTHORIZATION_FAILED", "throttled_ms": 250,
    });
    assert_eq!(rows(&mut table, &open, 2_000), [expected]);
    let idle = rows(&mut table, &open, 70_000).remove(0);
    assert_eq!((&idle["requests"], &idle["connections"], &idle["last_error"]), (&json!({}), &json!(1), &Value::Null));
    assert!(rows(&mut table, &[], 70_000).is_empty());
}

#[test]
fn a_full_table_keeps_the_totals_and_the_active_clients() {
    for hosts in [1, 10_000] {
        let mut table = table();
        table.collect(&meter("early", 0, 50), 0);
        for n in 0..10_000 {
            table.collect(&meter(&n.to_string(), 1 + n % hosts, 1), 0);
            assert!(table.entries.len() <= MAX_ENTRIES);
        }
        let mut open = Vec::from_iter((0..3_000).map(|n| meter(&format!("idle {n}"), 0, 0)));
        open.push(meter("late", 0, 50));
        let rows = rows(&mut table, &open, 1);
        let total = |count: fn(&Value) -> &Value| rows.iter().filter_map(|row| count(row).as_u64()).sum::<u64>();
        assert_eq!((total(|row| &row["requests"]["Metadata"]), total(|row| &row["connections"])), (10_100, 3_001));
        assert!(rows.len() <= MAX_ENTRIES + 1);
        assert!(["early", "late"].iter().all(|id| rows.iter().any(|row| row["client_id"] == *id)));
        let busiest = rows.iter().max_by_key(|row| row["bytes_in"].as_u64()).unwrap();
        assert_eq!((&busiest["client_id"], busiest["host"] == "0.0.0.1"), (&Value::Null, hosts == 1));
    }
}
