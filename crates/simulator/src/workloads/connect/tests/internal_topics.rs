//! Workers whose topics cannot be read, or cannot be created with all replicas yet.

use ottla_client::{Admin, ProducerRecord};
use ottla_connect_api::config::Config;
use ottla_connect_worker::runtime::Mode;
use ottla_env::sim::host;
use ottla_env::time;
use ottla_http::{Call, HttpClient, Method};

use super::pipeline::{Pipeline, client, start_broker, start_cluster, start_worker, within};
use super::simulate;
use crate::clients;
use crate::world::seconds;

async fn has_session(worker: usize) -> bool {
    let client = HttpClient::new(&format!("http://worker-{worker}:8083"), None).unwrap();
    let call = Call { method: Method::GET, path: "/health", body: None, media_type: "application/json" };
    client.send(&call).await.unwrap().0 == 200
}

async fn in_sync_replicas(admin: &Admin, topic: &str) -> Vec<i32> {
    let topics = admin.describe_topics(&[topic.to_owned()]).await.unwrap();
    topics.iter().flat_map(|topic| topic.partitions.iter()).flat_map(|partition| partition.isr.clone()).collect()
}

#[test]
fn workers_keep_their_sessions_in_a_rebalance_while_none_can_read_the_config_topic() {
    simulate(async |_, protocol| {
        let pipeline = Pipeline::start(3, 3, &[protocol]).await;
        // An open transaction blocks the readers of its partition.
        let properties = [("transactional.id", "open"), ("transaction.timeout.ms", "600000")];
        let producer = clients::producer(client(0), &properties).await;
        producer.init_transactions().await.unwrap();
        producer.begin_transaction().unwrap();
        clients::send(&producer, ProducerRecord::new("configs", b"").with_key(b"open")).await.unwrap();
        host("worker-2").kill();
        for tick in 0..320 {
            assert!(has_session(0).await && has_session(1).await, "after {} s", tick / 4);
            time::sleep(seconds(1) / 4).await;
        }
        assert_eq!(pipeline.target.lock().tasks, 2);
        producer.abort_transaction().await.unwrap();
        within(seconds(30), "the task has moved", async || pipeline.target.lock().tasks == 3).await;
    });
}

#[test]
fn a_worker_that_can_read_the_config_topic_replaces_a_leader_that_cannot() {
    simulate(async |_, protocol| {
        let pipeline = Pipeline::start(3, 3, &[protocol]).await;
        let admin = start_broker(&pipeline.cluster, 1).await;
        clients::reassign(&admin, "configs", 0, &[2]).await.unwrap();
        within(seconds(30), "the topic has moved", async || in_sync_replicas(&admin, "configs").await == [2]).await;
        host("worker-0").partition(&host("node-2"));
        host("worker-2").kill();
        within(seconds(5), "a task has stopped", async || pipeline.target.lock().tasks == 2).await;
        within(seconds(120), "the task has moved", async || pipeline.target.lock().tasks >= 3).await;
    });
}

#[test]
fn a_dead_letter_topic_waits_for_the_brokers_of_a_new_cluster() {
    simulate(async |_, protocol| {
        let (cluster, _) = start_cluster(2).await;
        let sink = [
            ("name", "sink"),
            ("connector.class", "InsertSink"),
            ("topics", "rows"),
            ("errors.deadletterqueue.topic.name", "letters"),
        ];
        let mode = Mode::Standalone(vec![Config(sink.map(|(name, value)| (name.to_owned(), value.to_owned())).into())]);
        start_worker(0, mode, Box::leak(Box::default()), &[protocol, ("offset.storage.file.filename", "/offsets")])
            .await;
        time::sleep(seconds(25)).await;
        let admin = start_broker(&cluster, 1).await;
        within(seconds(30), "two replicas", async || in_sync_replicas(&admin, "letters").await.len() == 2).await;
    });
}
