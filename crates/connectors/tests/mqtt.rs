//! Messages of an MQTT broker as records and back, while broker and worker are stopped and killed.

use std::collections::BTreeSet;
use std::ops::Range;

use ottla_connect_api::config::Config;
use ottla_connect_api::connector::SinkRecord;
use ottla_connect_api::data::{Data, Value};
use ottla_connect_worker::runtime::Mode;
use ottla_connectors::mqtt::MqttSink;
use ottla_env::task::Runtime;

use crate::support::{Node, config, eventually, get, with_node};
use crate::systems::mosquitto::Mosquitto;
use crate::systems::with_access;
use crate::systems::worker::KilledWorker;
use crate::testing::{self, batch, open};

const BYTES: &str = "org.apache.kafka.connect.converters.ByteArrayConverter";

fn texts(numbers: Range<i32>) -> impl Iterator<Item = String> {
    numbers.map(|number| number.to_string())
}

/// The numbers in a topic.
async fn numbers(node: &Node, topic: &str) -> BTreeSet<i32> {
    node.values(topic).await.iter().filter_map(|value| value.parse().ok()).collect()
}

fn source(qos: &str) -> [(&str, &str); 7] {
    [
        ("name", "source"),
        ("connector.class", "io.confluent.connect.mqtt.MqttSourceConnector"),
        ("mqtt.topics", "shop/#"),
        ("kafka.topic", "messages"),
        ("mqtt.qos", qos),
        ("mqtt.clean.session.enabled", "false"),
        ("value.converter", BYTES),
    ]
}

fn each_message_reaches_the_topic(qos: &'static str) {
    with_node(|node| async move {
        let Some(mut broker) = Mosquitto::start().await else { return };
        let access = broker.access();
        let properties = with_access(&source(qos), &access);
        let has = async |count: i32| {
            eventually(&format!("{count} messages are in the topic"), async || {
                numbers(&node, "messages").await == (0..count).collect()
            })
            .await;
        };
        broker.retain("shop/hello", "hello");
        let worker = KilledWorker::start(&node, &properties);
        // The broker keeps messages once it knows the connector.
        eventually("the connector reads", async || !node.values("messages").await.is_empty()).await;
        broker.publish("shop/orders", texts(0..1_000));
        eventually("some messages are in the topic", async || numbers(&node, "messages").await.len() > 10).await;
        drop(worker);
        broker.publish("shop/orders", texts(1_000..1_500));
        let worker = KilledWorker::start(&node, &properties);
        has(1_500).await;
        broker.stop();
        broker.run_again().await;
        broker.publish("shop/orders", texts(1_500..2_000));
        has(2_000).await;
        drop(worker);
    });
}

#[test]
#[ignore = "deep: starts Mosquitto"]
fn each_message_reaches_the_topic_though_the_worker_is_killed() {
    each_message_reaches_the_topic("1");
}

#[test]
#[ignore = "deep: starts Mosquitto"]
fn each_message_of_qos_2_reaches_the_topic() {
    each_message_reaches_the_topic("2");
}

#[test]
#[ignore = "deep: starts Mosquitto"]
fn a_record_has_what_the_message_has() {
    with_node(|node| async move {
        let Some(broker) = Mosquitto::start().await else { return };
        let access = broker.access();
        let connector = Config(config(&with_access(&source("1"), &access)));
        let offsets = node.path("connect.offsets");
        let worker =
            node.worker(Mode::Standalone(vec![connector]), &[("offset.storage.file.filename", &offsets)]).await;
        eventually("a message is in the topic", async || {
            broker.publish("shop/a/b", ["cup".to_owned()].into_iter());
            !node.values("messages").await.is_empty()
        })
        .await;
        let record = node.records("messages").await.remove(0);
        assert_eq!((record.key.as_deref(), record.value.as_deref()), (Some(&b"shop/a/b"[..]), Some(&b"cup"[..])));
        let header = |name: &str| {
            let header = record.headers.iter().find(|(known, _)| *known == *name.as_bytes()).unwrap();
            String::from_utf8(header.1.as_ref().unwrap().to_vec()).unwrap()
        };
        assert_eq!(["mqtt.qos", "mqtt.retained", "mqtt.duplicate"].map(header), ["1", "false", "false"]);
        assert!(header("mqtt.message.id").parse::<u16>().unwrap() > 0);
        worker.stop().await;
    });
}

#[test]
#[ignore = "deep: starts Mosquitto"]
fn records_are_messages_in_order_though_the_broker_stops() {
    for qos in ["0", "1", "2"] {
        with_node(|node| async move {
            let Some(mut broker) = Mosquitto::start().await else { return };
            broker.keep("orders");
            let access = broker.access();
            let own = [
                ("name", "sink"),
                ("connector.class", "io.confluent.connect.mqtt.MqttSinkConnector"),
                ("topics", "orders"),
                ("mqtt.qos", qos),
                ("mqtt.retained.enabled", "true"),
                ("value.converter", BYTES),
            ];
            let properties = with_access(&own, &access);
            let produce = async |numbers: Range<i32>| {
                let values: Vec<String> = texts(numbers).collect();
                node.produce("orders", &values.iter().map(String::as_str).collect::<Vec<_>>()).await;
            };
            let mut messages: Vec<i32> = Vec::new();
            let mut has = async |broker: &Mosquitto, count: i32| {
                eventually(&format!("{count} messages are there"), async || {
                    messages.extend(broker.kept("orders").iter().map(|message| message.parse::<i32>().unwrap()));
                    messages.iter().copied().collect::<BTreeSet<_>>() == (0..count).collect()
                })
                .await;
                // A message that comes again is followed by those after it.
                assert!(messages.windows(2).all(|pair| pair[1] <= pair[0] + 1), "{messages:?}");
            };
            produce(0..300).await;
            let worker = KilledWorker::start(&node, &properties);
            // The subscription is of QoS 1, so the broker keeps no message of QoS 0 while nobody reads.
            if qos == "0" {
                eventually("the last message is retained", async || broker.retained("orders") == "299").await;
                return;
            }
            has(&broker, 300).await;
            broker.stop();
            produce(300..600).await;
            broker.run_again().await;
            has(&broker, 600).await;
            drop(worker);
            produce(600..700).await;
            let _worker = KilledWorker::start(&node, &properties);
            has(&broker, 700).await;
            assert_eq!(broker.retained("orders"), "699");
        });
    }
}

#[test]
#[ignore = "deep: starts Mosquitto"]
fn a_wrong_password_fails_the_task() {
    with_node(|node| async move {
        let Some(broker) = Mosquitto::start().await else { return };
        let mut access = broker.access();
        access[2].1 = "wrong".to_owned();
        let connector = Config(config(&with_access(&source("1"), &access)));
        let offsets = node.path("connect.offsets");
        let worker =
            node.worker(Mode::Standalone(vec![connector]), &[("offset.storage.file.filename", &offsets)]).await;
        eventually("the task has failed", async || {
            let status = get(worker.address(), "/connectors/source/status").await.body;
            status["tasks"][0]["trace"].as_str().is_some_and(|trace| {
                trace.contains("user is not authorized") || trace.contains("rejected the username")
            })
        })
        .await;
        worker.stop().await;
    });
}

#[test]
#[ignore = "deep: starts Mosquitto"]
fn a_batch_of_several_mebibytes_is_published_in_order() {
    Runtime::new(1).unwrap().block_on(async {
        let Some(broker) = Mosquitto::start().await else { return };
        broker.keep("orders");
        let values = [("a", 600_000), ("b", 600_000), ("c", 1_100_000), ("d", 1)].map(|(text, n)| text.repeat(n));
        let record = |(offset, text): (i64, &String)| {
            let value = Data { schema: None, value: Value::String(text.clone()) };
            SinkRecord { record: testing::record("orders", Data::NULL, value), partition: 0, offset }
        };
        for qos in ["1", "2"] {
            let properties = broker.access().into_iter().chain([("mqtt.qos", qos.to_owned())]);
            let properties = Config(properties.map(|(name, value)| (name.to_owned(), value)).collect());
            open(&MqttSink, properties).put(batch((0..).zip(&values).map(record))).await.unwrap();
            let mut messages = Vec::new();
            eventually("all messages arrive", async || {
                messages.extend(broker.kept("orders"));
                messages.len() >= values.len()
            })
            .await;
            assert!(messages == values, "QoS {qos}");
        }
    });
}
