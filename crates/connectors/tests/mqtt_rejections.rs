//! The MQTT sink with brokers that reject messages or MQTT 5.

use ottla_connect_api::data::Value;
use ottla_connect_api::sink::SinkResult;
use ottla_connectors::mqtt::MqttSink;
use ottla_env::net::{TcpListener, TcpStream};
use ottla_env::task::Runtime;

use crate::redis_failover::records;
use crate::systems::mosquitto::Mosquitto;
use crate::systems::with_access;
use crate::testing::{batch, config, open, places};

async fn publish(properties: &[(&str, &str)], topic: &str, count: i64) -> SinkResult {
    let mut records = records(&[topic], 0..count);
    records.iter_mut().for_each(|record| record.record.value.value = Value::String("x".to_owned()));
    open(&MqttSink, config(properties)).put(batch(records)).await
}

#[test]
#[ignore = "deep: starts Mosquitto"]
fn a_message_that_the_acl_denies_fails_the_task() {
    Runtime::new(2).unwrap().block_on(async {
        let Some(broker) = Mosquitto::start().await else { return };
        let access = broker.access();
        for qos in ["1", "2"] {
            let properties = with_access(&[("mqtt.qos", qos)], &access);
            publish(&properties, "allowed", 200).await.unwrap();
            let error = publish(&properties, "denied", 1).await.unwrap_err();
            assert!(error.cause().message.contains("topic denied: not authorized"), "{error}");
        }
    });
}

#[test]
fn a_broker_without_mqtt_5_gets_the_older_protocol() {
    let exchange = async |stream: &TcpStream, response: &[u8]| {
        let mut head = [0; 2];
        stream.read_exact(&mut head).await.unwrap();
        let mut body = vec![0; head[1].into()];
        stream.read_exact(&mut body).await.unwrap();
        stream.write_all(response).await.unwrap();
        body
    };
    Runtime::new(2).unwrap().block_on(async {
        let listener = TcpListener::bind("127.0.0.1:0".parse().unwrap()).await.unwrap();
        let uri = format!("tcp://{}", listener.local_addr().unwrap());
        let properties = [("mqtt.server.uri", &*uri), ("mqtt.qos", "1")];
        for refusal in [&[0x20, 2, 0, 1][..], &[0x20, 2, 0, 0], &[]] {
            let broker = async {
                assert_eq!(exchange(&listener.accept().await.unwrap().0, refusal).await[6], 5);
                let (stream, _) = listener.accept().await.unwrap();
                assert_eq!(exchange(&stream, &[0x20, 2, 0, 0]).await[6], 4);
                assert_eq!(exchange(&stream, &[0x40, 2, 0, 1]).await, b"\0\x01t\0\x01x");
            };
            tokio::join!(publish(&properties, "t", 1), broker).0.unwrap();
        }
    });
}

#[test]
fn a_tolerant_task_skips_only_the_messages_that_are_too_large_or_invalid() {
    let read = async |stream: &TcpStream| {
        let mut head = [0; 2];
        stream.read_exact(&mut head).await.unwrap();
        let mut body = vec![0; head[1].into()];
        stream.read_exact(&mut body).await.unwrap();
        body
    };
    Runtime::new(2).unwrap().block_on(async {
        let listener = TcpListener::bind("127.0.0.1:0".parse().unwrap()).await.unwrap();
        let uri = format!("tcp://{}", listener.local_addr().unwrap());
        let properties = [("mqtt.server.uri", &*uri), ("mqtt.qos", "1"), ("errors.tolerance", "all")];
        let mut records = records(&["t"], 0..4);
        for (record, text) in records.iter_mut().zip(["a", &"b".repeat(60), "c", "d"]) {
            record.record.value.value = Value::String(text.to_owned());
        }
        let broker = async {
            let (stream, _) = listener.accept().await.unwrap();
            read(&stream).await;
            // CONNACK with a maximum packet size of 50.
            stream.write_all(&[0x20, 8, 0, 0, 5, 0x27, 0, 0, 0, 50]).await.unwrap();
            for (payload, code) in [(b'a', 0), (b'c', 0x99), (b'd', 0)] {
                let body = read(&stream).await;
                assert_eq!(body.last(), Some(&payload));
                stream.write_all(&[0x40, 3, body[3], body[4], code]).await.unwrap();
            }
            stream
        };
        let mut task = open(&MqttSink, config(&properties));
        let progress = tokio::join!(task.put(batch(records)), broker).0.unwrap();
        assert_eq!(places(&progress.rejected), [1, 2]);
    });
}
