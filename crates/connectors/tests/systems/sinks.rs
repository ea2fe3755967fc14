//! What the tests of sink connectors share: records in bulk, and a worker that is operated through its REST API.

use ottla_client::{Producer, ProducerConfig, ProducerRecord};
use ottla_connect_worker::runtime::{Mode, Worker};
use serde_json::{Value, json};

use crate::support::{Answer, Node, ask, config, eventually, get, is_in_state, send};

/// Lets the group remove a killed worker soon.
pub(crate) const SHORT_SESSION: (&str, &str) = ("consumer.override.session.timeout.ms", "10000");
/// Sends refused records to the topic `letters`.
pub(crate) const DEAD_LETTERS: [(&str, &str); 2] =
    [("errors.tolerance", "all"), ("errors.deadletterqueue.topic.name", "letters")];

/// Writes keys and values in batches.
pub(crate) async fn produce_all(bootstrap: &str, topic: &str, records: impl Iterator<Item = (String, String)>) {
    let mut config = ProducerConfig::default();
    config.client.set("bootstrap.servers", bootstrap).unwrap();
    let producer = Producer::connect(config).await.unwrap();
    let mut deliveries = Vec::new();
    for (key, value) in records {
        let record = ProducerRecord { key: Some(key.as_bytes()), ..ProducerRecord::new(topic, value.as_bytes()) };
        deliveries.push(producer.send(record).await.unwrap());
    }
    for delivery in deliveries {
        delivery.wait().await.unwrap();
    }
}

/// Deletes a topic. The next consumer or producer creates it again.
pub(crate) async fn delete(node: &Node, topic: &str) {
    node.admin().await.delete_topics(&[topic.to_owned()]).await.unwrap().remove(topic).unwrap().unwrap();
}

/// A standalone worker for JSON without schemas.
pub(crate) struct RestWorker(Worker);

impl RestWorker {
    pub(crate) async fn start(node: &Node) -> Self {
        let offsets = node.path("rest-worker.offsets");
        let properties = [
            ("offset.storage.file.filename", offsets.as_str()),
            ("value.converter", "org.apache.kafka.connect.json.JsonConverter"),
            ("value.converter.schemas.enable", "false"),
        ];
        Self(node.worker(Mode::Standalone(Vec::new()), &properties).await)
    }

    pub(crate) async fn stop(self) {
        self.0.stop().await;
    }

    /// Creates or changes a connector. Of two properties with the same name, the later one applies.
    pub(crate) async fn try_put(&self, name: &str, shared: &[(&str, &str)], own: &[(&str, &str)]) -> Answer {
        let properties = config(&[shared, own, &[("name", name)]].concat());
        send(self.0.address(), &format!("PUT /connectors/{name}/config"), &json!(properties)).await
    }

    pub(crate) async fn put(&self, name: &str, shared: &[(&str, &str)], own: &[(&str, &str)]) {
        let answer = self.try_put(name, shared, own).await;
        assert!(answer.status < 300, "{}", answer.text);
    }

    pub(crate) async fn task(&self, name: &str) -> Value {
        get(self.0.address(), &format!("/connectors/{name}/status")).await.body["tasks"][0].clone()
    }

    pub(crate) async fn runs(&self, name: &str) {
        is_in_state(self.0.address(), name, "RUNNING", 1).await;
    }

    /// Waits until the task of a connector fails. Returns the error.
    pub(crate) async fn failure(&self, name: &str) -> String {
        let mut task = Value::Null;
        eventually(&format!("{name} fails"), async || {
            task = self.task(name).await;
            task["state"] == "FAILED"
        })
        .await;
        task["trace"].as_str().unwrap().to_owned()
    }

    /// Waits until a connector has committed so many records. Its task must not fail.
    pub(crate) async fn commits(&self, name: &str, count: i64) {
        eventually(&format!("{name} commits {count} records"), async || {
            let task = self.task(name).await;
            assert_ne!(task["state"], "FAILED", "{task}");
            let body = get(self.0.address(), &format!("/connectors/{name}/offsets")).await.body;
            let offsets = body["offsets"].as_array().into_iter().flatten();
            offsets.filter_map(|entry| entry["offset"]["kafka_offset"].as_i64()).sum::<i64>() == count
        })
        .await;
    }

    /// Stops a connector, sets its offset in partition 0 of a topic, and resumes it.
    pub(crate) async fn seek(&self, name: &str, topic: &str, offset: i64) {
        let address = self.0.address();
        ask(address, &format!("PUT /connectors/{name}/stop"), "", "").await;
        is_in_state(address, name, "STOPPED", 0).await;
        let partition = json!({"kafka_topic": topic, "kafka_partition": 0});
        let offsets = json!({"offsets": [{"partition": partition, "offset": {"kafka_offset": offset}}]});
        let request = format!("PATCH /connectors/{name}/offsets");
        eventually("the offset is set", async || send(address, &request, &offsets).await.status == 200).await;
        ask(address, &format!("PUT /connectors/{name}/resume"), "", "").await;
    }
}
