//! The worker processes, their settings, and requests to them.

use std::sync::Arc;

use anyhow::{Context, ensure};
use ottla_connect_worker::runtime::{self, Mode, Options, Plugins, WorkerConfig};
use ottla_env::{task, time};
use ottla_http::{Call, HttpClient, Method};
use serde_json::Value;

use crate::dice::Dice;
use crate::servers::{Role, Server};
use crate::world::{World, event, seconds};

const FREQUENT_COMPACTION: [(&str, &str); 2] =
    [("max.compaction.lag.ms", "8000"), ("min.cleanable.dirty.ratio", "0.01")];
const SINK_PROTOCOLS: [(&str, &str); 4] = [
    ("consumer.group.protocol", "classic"),
    ("consumer.group.protocol", "consumer"),
    ("consumer.session.timeout.ms", "10000"),
    ("consumer.partition.assignment.strategy", "org.apache.kafka.clients.consumer.CooperativeStickyAssignor"),
];

/// Chooses the settings of all workers, and creates their internal topics.
pub(super) async fn configure(world: &World, plugins: Plugins, dice: &mut Dice) -> Options {
    // The names determine the order in which a worker reads the topics.
    let topics = dice.sample(&["connect-a", "connect-b", "connect-c"], 3);
    let mut configs = vec![("cleanup.policy", "compact")];
    if dice.one_in(2) {
        configs.extend(FREQUENT_COMPACTION);
    }
    for (topic, partitions) in topics.iter().zip([1, 1, 2]) {
        world.create_topic(topic, partitions, &configs).await;
    }
    let chosen = [
        ("config.storage.topic", topics[0]),
        ("offset.storage.topic", topics[1]),
        ("status.storage.topic", topics[2]),
        ("exactly.once.source.support", dice.pick(&["enabled", "disabled"])),
        ("offset.flush.interval.ms", dice.pick(&["3000", "10000", "60000"])),
        dice.pick(&SINK_PROTOCOLS),
        ("rebalance.timeout.ms", dice.pick(&["60000", "60000", "60000", "5000"])),
    ];
    event!("workers: {chosen:?}, {configs:?}");
    let common = [
        ("group.id", "workers"),
        ("key.converter", "org.apache.kafka.connect.storage.StringConverter"),
        ("value.converter", "org.apache.kafka.connect.storage.StringConverter"),
        ("consumer.isolation.level", "read_committed"),
        ("consumer.fetch.max.wait.ms", "2000"),
    ];
    let mut config = WorkerConfig::default();
    config.client = world.client_config();
    common.iter().chain(&chosen).for_each(|(name, value)| config.set(name, value).expect("a property"));
    Options { config, mode: Mode::Distributed, plugins }
}

pub(super) fn add(world: &'static World, options: &Options) {
    let (id, mut options) = (world.servers(Role::Connect).len() as i32 + 1, options.clone());
    event!("connect-{id} is added");
    options.config.set("listeners", &format!("http://connect-{id}:8083")).expect("a listener");
    Server::start(world, Role::Connect, id, move || Box::pin(run(world, options.clone())));
}

async fn run(world: &World, options: Options) -> anyhow::Result<()> {
    let mut terminated = std::pin::pin!(task::signal::terminate());
    let began = time::Instant::now();
    let started = tokio::select! {
        biased;
        _ = &mut terminated => return Ok(()),
        started = runtime::start(options) => started,
    };
    match started {
        // As in Apache Kafka, a worker exits if a request fails while it starts.
        Err(error) if !world.faults.lock().tolerance(Role::Node, began).is_zero() => {
            event!("a worker cannot start: {error}");
            time::sleep(seconds(5)).await;
        }
        started => {
            let worker = started?;
            let _ = terminated.await;
            worker.stop().await;
        }
    }
    Ok(())
}

pub(super) fn healthy(world: &World) -> Vec<Arc<Server>> {
    world.servers(Role::Connect).into_iter().filter(|worker| world.faults.lock().is_healthy(worker)).collect()
}

/// Fails unless the request succeeds, or deletes something that does not exist.
pub(super) async fn request(worker: &str, method: Method, path: &str, body: Option<&str>) -> anyhow::Result<Value> {
    let client = HttpClient::new(&format!("http://{worker}:8083"), None)?;
    let call = Call { method, path, body, media_type: "application/json" };
    let (status, body) = client.send(&call).await.with_context(|| worker.to_owned())?;
    let is_done = status < 300 || status == 404 && call.method == Method::DELETE;
    ensure!(is_done, "{path} on {worker}: {status} {}", String::from_utf8_lossy(&body));
    Ok(serde_json::from_slice(&body).unwrap_or_default())
}
