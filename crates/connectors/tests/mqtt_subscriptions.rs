//! When the MQTT source subscribes, and what it does without an answer.

use futures_util::FutureExt as _;
use ottla_connect_api::config::Config;
use ottla_connect_api::connector::Plugin as _;
use ottla_connect_api::data::Value;
use ottla_connectors::mqtt::MqttSource;
use ottla_env::diagnostic::Diagnostics;
use ottla_env::net::TcpListener;
use ottla_env::task::Runtime;

use crate::support::eventually;
use crate::systems::mosquitto::Mosquitto;
use crate::systems::with_access;
use crate::tasks::{poll, source};

#[test]
fn an_unanswered_subscription_fails_the_task() {
    Runtime::new(2).unwrap().block_on(async {
        let listener = TcpListener::bind("127.0.0.1:0".parse().unwrap()).await.unwrap();
        let uri = format!("tcp://{}", listener.local_addr().unwrap());
        let properties = [("mqtt.server.uri", &*uri), ("mqtt.topics", "a"), ("mqtt.connect.timeout.seconds", "1")];
        let mut task = source(&MqttSource, &properties, None);
        let mut connections = Vec::new();
        let refused = loop {
            tokio::select! {
                polled = poll(&mut *task) => break polled.unwrap_err(),
                Ok((stream, _)) = listener.accept() => {
                    // CONNACK, and nothing after it.
                    stream.write_all(&[0x20, 2, 0, 0]).await.unwrap();
                    connections.push(stream);
                }
            }
        };
        assert!(refused.message.contains("did not acknowledge the subscription"), "{refused}");
    });
}

#[test]
#[ignore = "deep: starts Mosquitto"]
fn retained_messages_are_not_repeated_in_a_resumed_session() {
    Runtime::new(2).unwrap().block_on(async {
        let Some(mut broker) = Mosquitto::start().await else { return };
        broker.retain("a", "retained");
        // With QoS 0, the broker does not redeliver the message for lack of an acknowledgment.
        let own = [("mqtt.topics", "a"), ("mqtt.qos", "0"), ("mqtt.clean.session.enabled", "false")];
        let mut task = source(&MqttSource, &with_access(&own, &broker.access()), None);
        assert_eq!(poll(&mut *task).await.unwrap()[0].record.value.value, Value::Bytes("retained".into()));
        broker.stop();
        broker.run_again().await;
        let mut values = Vec::new();
        eventually("messages arrive again", async || {
            broker.publish("a", ["new".to_owned()].into_iter());
            let records = task.poll().now_or_never().transpose().unwrap().unwrap_or_default();
            values.extend(records.into_iter().map(|record| record.record.value.value));
            values.len() > 2
        })
        .await;
        assert!(values.iter().all(|value| *value == Value::Bytes("new".into())), "{values:?}");
    });
}

/// Sends the same packets to each client until a future ends.
async fn answering<T>(listener: &TcpListener, packets: &[u8], client: impl Future<Output = T>) -> T {
    let (mut client, mut connections) = (std::pin::pin!(client), Vec::new());
    loop {
        tokio::select! {
            outcome = &mut client => return outcome,
            Ok((stream, _)) = listener.accept() => {
                stream.write_all(packets).await.unwrap();
                connections.push(stream);
            }
        }
    }
}

#[test]
fn a_restart_without_a_session_is_reported() {
    Runtime::new(2).unwrap().block_on(async {
        for (clean, has_offset, has_session, losses) in
            [("false", false, 0, 0), ("false", true, 1, 0), ("false", true, 0, 1), ("true", true, 0, 1)]
        {
            let listener = TcpListener::bind("127.0.0.1:0".parse().unwrap()).await.unwrap();
            let uri = format!("tcp://{}", listener.local_addr().unwrap());
            let own = [
                ("mqtt.server.uri", &*uri),
                ("mqtt.topics", "a"),
                ("mqtt.qos", "1"),
                ("mqtt.clean.session.enabled", clean),
            ];
            let (mut task, reported) =
                (source(&MqttSource, &own, has_offset.then(Default::default)), Diagnostics::default());
            // CONNACK and PUBLISH.
            let packets = [0x20, 2, has_session, 0, 0x30, 3, 0, 1, b'a'];
            answering(&listener, &packets, reported.scope(poll(&mut *task))).await.unwrap();
            assert_eq!(reported.count("messages_missing"), losses, "{clean} {has_offset} {has_session}");
        }
    });
}

#[test]
fn the_return_code_selects_the_invalid_property() {
    Runtime::new(2).unwrap().block_on(async {
        let listener = TcpListener::bind("127.0.0.1:0".parse().unwrap()).await.unwrap();
        let uri = format!("tcp://{}", listener.local_addr().unwrap());
        let config = Config(crate::support::config(&[("mqtt.server.uri", &*uri)]));
        for (code, property) in [(2, "mqtt.server.uri"), (4, "mqtt.password"), (5, "mqtt.password")] {
            assert_eq!(answering(&listener, &[0x20, 2, 0, code], MqttSource.login(&config)).await[0].name, property);
        }
    });
}
