//! A sink whose writes take longer than `max.poll.interval.ms`.

use std::time::Duration;

use ottla_connect_api::config::{Config, ConfigKey};
use ottla_connect_api::connector::{Connector, Direction, NumberedTasks, Plugin};
use ottla_connect_api::sink::{Progress, Sink, SinkBatch, SinkResult};
use ottla_connect_api::{DataError, Work};
use ottla_connect_worker::runtime::{Mode, Plugins};
use ottla_env::time;
use serde_json::json;

use crate::support::{eventually, send, with_configured_node};

#[derive(Debug)]
struct Slow;

impl Plugin for Slow {
    fn class(&self) -> &'static str {
        "Slow"
    }

    fn direction(&self) -> Direction {
        Direction::Sink
    }

    fn properties(&self) -> &'static [ConfigKey] {
        &[]
    }

    fn connector(&self, config: Config) -> Result<Box<dyn Connector>, DataError> {
        Ok(Box::new(NumberedTasks::new(config, "task")))
    }

    fn sink(&self, _: Config) -> Result<Box<dyn Sink>, DataError> {
        Ok(Box::new(Self))
    }
}

impl Sink for Slow {
    fn put(&mut self, _: SinkBatch) -> Work<'_, SinkResult> {
        Box::pin(async {
            time::sleep(Duration::from_secs(3)).await;
            Ok(Progress::default())
        })
    }

    fn flush(&mut self) -> Work<'_, SinkResult> {
        Box::pin(async { Ok(Progress::default()) })
    }
}

#[test]
fn the_only_task_completes_its_write_and_commits() {
    let heartbeats =
        [("group.consumer.heartbeat.interval.ms", "500"), ("group.consumer.min.heartbeat.interval.ms", "500")];
    with_configured_node(&heartbeats, |node| async move {
        node.create("t", 1).await;
        node.produce("t", &["x"]).await;
        let offsets = node.path("connect.offsets");
        let properties =
            [("offset.storage.file.filename", offsets.as_str()), ("consumer.max.poll.interval.ms", "2000")];
        let worker = node.worker_with(Plugins(&[&Slow]), Mode::Standalone(Vec::new()), &properties).await;
        for (name, property, value) in
            [("classic", "heartbeat.interval.ms", "500"), ("consumer", "group.protocol", "consumer")]
        {
            let mut config = json!({ "connector.class": "Slow", "topics": "t" });
            config[format!("consumer.override.{property}")] = value.into();
            assert_eq!(send(worker.address(), &format!("PUT /connectors/{name}/config"), &config).await.status, 201);
        }
        let admin = node.admin().await;
        for group in ["connect-classic", "connect-consumer"] {
            eventually(group, async || {
                admin.group_offsets(group).await.is_ok_and(|all| all.values().any(|at| at.offset == 1))
            })
            .await;
        }
        worker.stop().await;
    });
}
