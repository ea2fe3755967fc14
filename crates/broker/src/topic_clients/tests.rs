use ottla_metadata::config::listeners::{Address, Listener, SecurityProtocol};

use super::*;
use crate::security::Authentication;

/// Topics of one shard.
fn topic(n: u16) -> Uuid {
    let mut bytes = [0; 16];
    bytes[..2].copy_from_slice(&n.to_be_bytes());
    Uuid(bytes)
}

fn connection(user: &str, host: u16) -> Arc<ConnectionInfo> {
    let ([high, low], address) = (host.to_be_bytes(), Address { host: String::new(), port: 9092 });
    let listener = Listener {
        name: "PLAINTEXT".into(),
        protocol: SecurityProtocol::Plaintext,
        bind: address.clone(),
        advertised: address,
        is_controller: false,
    };
    Arc::new(ConnectionInfo {
        peer: ([10, 0, high, low], 1).into(),
        listener: Arc::new(listener),
        principal: Principal { kind: "User".into(), name: user.into() },
        authentication: Authentication::None,
        software: ("lib".to_owned(), "1.0".to_owned()).into(),
        sasl: None,
        stream_ended: Arc::default(),
        meter: Arc::default(),
    })
}

fn write(table: &TopicClients, topic: Uuid, client_id: &str, host: u16, now_ms: i64) {
    let used = Use { topic, role: Role::Writer, records: 10, bytes: 1_000 };
    table.count(Identity::new(client_id.as_bytes(), &connection("ann", host)), used, now_ms);
}

fn list(table: &TopicClients, topic: Uuid, now_ms: i64) -> field::TopicClients {
    table.describe(&[topic], now_ms).remove(&topic).unwrap()
}

fn has(list: &field::TopicClients, client_id: &str) -> bool {
    list.clients.iter().any(|client| client.client_id == client_id)
}

#[test]
fn the_counts_cover_the_last_minute_and_an_entry_is_kept_for_a_week() {
    let table = TopicClients::new(0, |_| true);
    for second in 0..300 {
        write(&table, topic(1), "a", 1, second * 1_000);
        let records = list(&table, topic(1), second * 1_000 + 999).clients[0].recent_records;
        assert_eq!(records, 10 * (second + 1).min(60), "second {second}");
    }
    let expected = Client {
        is_writer: true,
        client_id: "a".into(),
        user: "User:ann".into(),
        host: "10.0.0.1".into(),
        software: "lib 1.0".into(),
        first_age_ms: 360_000,
        last_age_ms: 61_000,
        recent_records: 0,
        recent_bytes: 0,
    };
    let later = list(&table, topic(1), 360_000);
    assert_eq!((later.period_ms, later.clients), (360_000, vec![expected]));
    let expired = list(&table, topic(1), PERIOD_MS + 300_000);
    assert_eq!((expired.period_ms, expired.clients.len()), (PERIOD_MS, 0));
}

#[test]
fn a_client_that_invents_ids_displaces_only_its_own_entries() {
    let table = TopicClients::new(0, |_| true);
    write(&table, topic(1), "same topic", 1, 0);
    write(&table, topic(2), "same host", 2, 0);
    let long = "x".repeat(30_000);
    (1..=10_000).for_each(|n| write(&table, topic(1), &format!("{n}{long}"), 2, n));
    let (flooded, other) = (list(&table, topic(1), 10_000), list(&table, topic(2), 10_000));
    assert!(flooded.clients.len() < MAX_ENTRIES && flooded.omitted_age_ms.is_some());
    assert!(flooded.clients.iter().all(|client| client.client_id.len() <= MAX_CLIENT_ID_BYTES));
    assert!(has(&flooded, "same topic") && has(&other, "same host"));
    assert_eq!((other.period_ms, other.omitted_age_ms), (10_000, None));
}

#[test]
fn a_topic_with_many_hosts_does_not_displace_the_clients_of_others() {
    let table = TopicClients::new(0, |_| true);
    write(&table, topic(2), "nightly job", 1, 0);
    (1..=5_000).for_each(|host| write(&table, topic(1), "sensor", host, host.into()));
    assert!(has(&list(&table, topic(2), 5_000), "nightly job"));
}

#[test]
fn no_use_within_the_reported_period_is_missing_without_a_notice() {
    let table = TopicClients::new(0, |_| true);
    (0..10_000).for_each(|n| write(&table, topic(n), "a", 1, n.into()));
    assert!(table.shards[0].lock().omitted_ms.len() <= MAX_ENTRIES);
    let topics: Vec<Uuid> = (0..10_000).map(topic).collect();
    let lists = table.describe(&topics, 10_000);
    for (used_ms, topic) in (0..).zip(&topics) {
        let list = &lists[topic];
        let is_outside = 10_000 - used_ms >= list.period_ms;
        assert!(has(list, "a") || list.omitted_age_ms == Some(10_000 - used_ms) || is_outside, "{used_ms}: {list:?}");
    }
}

#[test]
fn requests_that_share_a_hint_count_for_their_own_client() {
    let (table, connections) = (TopicClients::new(0, |_| true), ["ann", "ann", "bob"].map(|user| connection(user, 1)));
    // These topics differ only in bytes that the hint ignores.
    let topics = [1, 2].map(|n| Uuid([0, 0, n, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0]));
    let mut expected: BTreeMap<_, i64> = BTreeMap::new();
    for n in (0..1_000_usize).map(|n| n * n / 7 % 24) {
        let (connection, topic, client_id) = (&connections[n % 3], topics[n / 3 % 2], ["a", "b"][n / 6 % 2]);
        let role = [Role::Writer, Role::Reader][n / 12];
        table.count(Identity::new(client_id.as_bytes(), connection), Use { topic, role, records: 0, bytes: 1 }, 0);
        let key = (topic, role == Role::Writer, client_id.to_owned(), connection.principal.to_string());
        *expected.entry(key).or_default() += 1;
    }
    let mut counted = BTreeMap::new();
    for (topic, list) in table.describe(&topics, 0) {
        counted.extend(list.clients.into_iter().map(|c| ((topic, c.is_writer, c.client_id, c.user), c.recent_bytes)));
    }
    assert_eq!(counted, expected);
}

#[test]
fn the_entries_of_deleted_topics_are_evicted_first() {
    let table = TopicClients::new(0, |id| id == topic(0));
    ["a", "b"].into_iter().for_each(|client_id| write(&table, topic(0), client_id, 1, 0));
    (1..=MAX_ENTRIES as u16).for_each(|n| write(&table, topic(n), "a", 1, 1));
    let kept = list(&table, topic(0), 1);
    assert_eq!((kept.clients.len(), kept.omitted_age_ms), (2, None));
}
