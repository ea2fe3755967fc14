//! `ottla get`: the state of a key without reading its topic.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use ottla_client::{KeyPartitions, KeyQuery, KeyReader, ProducerRecord};

use crate::support::{Node, ottla, with_node};

/// Standard output, standard error, and exit code.
fn get(node: &Node, words: &str) -> (String, String, Option<i32>) {
    let server = ["get".to_owned(), "--bootstrap-server".to_owned(), node.server.address().to_string()];
    let ran = ottla([&server[..], &words.split(' ').map(str::to_owned).collect::<Vec<_>>()].concat());
    (ran.stdout, ran.stderr, ran.code)
}

#[test]
fn a_key_has_a_state_a_history_and_a_past() {
    with_node(&[], |node| async move {
        node.create("orders", &[("cleanup.policy", "compact")]).await;
        for (n, state) in ["new", "paid", "sent"].iter().enumerate() {
            for (key, value) in [(b"4711", *state), (b"4712", "other")] {
                let record = ProducerRecord::new("orders", value.as_bytes()).with_key(key);
                node.produce(record.with_timestamp_ms(1_700_000_000_000 + 1_000 * (n as i64 + 1))).await.unwrap();
            }
            let (stdout, stderr, code) = get(&node, "orders 4711");
            assert_eq!((stdout, code), (format!("{state}\n"), Some(0)), "{stderr}");
        }
        assert_eq!(get(&node, "orders 4711 --all").0, "sent\npaid\nnew\n");
        assert_eq!(get(&node, "orders 4711 --all -n 2 --print-offset").0, "4\tsent\n2\tpaid\n");
        assert_eq!(get(&node, "orders 4711 --at 1700000002500").0, "paid\n");
        assert_eq!(get(&node, "orders 4711 4712").0, "sent\nother\n");
        assert_eq!(get(&node, "orders 4711 --all --since 1700000001500 --at 1700000002.5").0, "paid\n");
        assert_eq!(get(&node, "orders 4711 --since 1700000003500").2, Some(1));
        assert_eq!(get(&node, "orders 47 --prefix --print-key").0, "4711\tsent\n4712\tother\n");
        assert_eq!(get(&node, "orders 47 --prefix --since 1700000001 --at 1700000002").0, "paid\nother\n");

        let gone = ProducerRecord { topic: "orders", key: Some(b"4711"), value: None, ..ProducerRecord::default() };
        node.produce(gone).await.unwrap();
        let (stdout, stderr, code) = get(&node, "orders 4711");
        assert_eq!((stdout.as_str(), code), ("", Some(1)));
        assert!(stderr.contains("the key 4711 was deleted at "), "{stderr}");
        let (_, stderr, code) = get(&node, "orders 4713");
        assert!(code == Some(1) && stderr.contains("no record in orders has the key 4713"), "{stderr}");
    });
}

#[test]
fn a_key_is_written_as_it_is_shown() {
    with_node(&[], |node| async move {
        node.create("t", &[]).await;
        for (key, value) in [(&7_i64.to_be_bytes()[..], "long"), (&7_i32.to_be_bytes(), "int"), (b"{\"a\":1}", "json")]
        {
            node.produce(ProducerRecord::new("t", value.as_bytes()).with_key(key)).await.unwrap();
        }
        for (words, value) in [
            ("t 7", "long\n"),
            ("t 0x00000007", "int\n"),
            ("t 00000007 --key-form hex", "int\n"),
            ("t 7 --key-form text", ""),
            ("t {\"a\":1}", "json\n"),
        ] {
            assert_eq!(get(&node, words).0, value, "{words}");
        }
    });
}

#[test]
fn many_keys_are_found_with_a_few_requests() {
    for index in ["always", "never"] {
        with_node(&[], |node| async move {
            node.try_create("t", Some(3), &[("ottla.key.index", index)]).await.unwrap();
            let producer = node.producer(&[]).await;
            let key = |n: usize| format!("key-{n}").into_bytes();
            let mut deliveries = Vec::new();
            // More than fits one response.
            let value = |n: usize| vec![b'v'; 20 * n];
            for n in 0..700 {
                // The producer sends them together.
                deliveries.push(producer.send(ProducerRecord::new("t", &value(n)).with_key(&key(n))).await.unwrap());
            }
            for delivery in deliveries {
                delivery.await.unwrap();
            }
            let admin = node.admin().await;
            let reader = KeyReader::new(admin.cluster());
            // The last ones do not exist.
            let keys: Vec<_> = (0..710).rev().map(key).collect();
            let found = reader.find_many("t", &keys, &KeyQuery::default()).await.unwrap();
            assert_eq!(reader.bytes_read() == 0, index == "always");
            let sizes: Vec<_> =
                found.iter().map(|found| found.first().map(|record| record.value.as_ref().unwrap().len())).collect();
            let expected: Vec<_> = (0..710).rev().map(|n| (n < 700).then_some(20 * n)).collect();
            assert_eq!(sizes, expected, "{index}");
        });
    }
}

#[test]
fn only_committed_records_count_unless_asked_otherwise() {
    with_node(&[], |node| async move {
        node.create("t", &[]).await;
        node.produce(ProducerRecord::new("t", b"kept").with_key(b"k")).await.unwrap();
        let producer = node.producer(&[("transactional.id", "x")]).await;
        producer.init_transactions().await.unwrap();
        producer.begin_transaction().unwrap();
        producer.send(ProducerRecord::new("t", b"aborted").with_key(b"k")).await.unwrap().await.unwrap();
        producer.abort_transaction().await.unwrap();
        assert_eq!(get(&node, "t k").0, "kept\n");
        assert_eq!(get(&node, "t k --read-uncommitted").0, "aborted\n");
        assert_eq!(get(&node, "t k --all").0, "kept\n");
    });
}

#[test]
fn without_an_index_the_topic_is_read_up_to_a_limit() {
    with_node(&[], |node| async move {
        node.create("t", &[("ottla.key.index", "never")]).await;
        for value in [b"1", b"2"] {
            node.produce(ProducerRecord::new("t", value).with_key(b"k")).await.unwrap();
        }
        let admin = node.admin().await;
        let reader = KeyReader::new(admin.cluster());
        let found = reader.latest("t", b"k").await.unwrap().unwrap();
        assert_eq!((found.value.as_deref(), reader.bytes_read() > 0), (Some(&b"2"[..]), true));
        let none = KeyQuery { read_bytes_max: 0, partitions: KeyPartitions::All, ..KeyQuery::default() };
        let refused = reader.find("t", b"k", &none).await.unwrap_err().to_string();
        assert!(refused.contains("the brokers have no key index, and t-0 exceeds the scan limit"), "{refused}");
    });
}
