//! The readers that copy the bytes of records: MirrorMaker, links, backups and delayed delivery.

use std::collections::BTreeSet;

use ottla_client::Admin;
use ottla_testkit::process::{Program, Server};
use serde_json::Value;
use tempfile::TempDir;

use super::input::{Input, id_of, read_topic};
use super::processors::{METADATA_MAX_AGE, Worker};
use super::{Reader, Report};
use crate::support::service::Service;
use crate::support::{Node, binary};

async fn ids_in(admin: &Admin, topic: &str) -> BTreeSet<i32> {
    read_topic(admin, topic).await.iter().map(id_of).collect()
}

#[derive(Default)]
pub(super) struct MirrorMaker(Worker);

impl Reader for MirrorMaker {
    const NAME: &str = "mirror";
    const USES_SCHEMAS: bool = false;

    async fn start(&mut self, input: &Input<'_>) {
        let (broker, topic, bytes) =
            (input.broker(), &input.topic, "org.apache.kafka.connect.converters.ByteArrayConverter");
        let properties = format!(
            "connector.class=org.apache.kafka.connect.mirror.MirrorSourceConnector source.cluster.alias=a \
             target.cluster.alias=b source.cluster.bootstrap.servers={broker} target.cluster.bootstrap.servers={broker} \
             topics={topic} key.converter={bytes} value.converter={bytes} header.converter={bytes} replication.factor=1 \
             refresh.topics.interval.seconds=1 emit.offset-syncs.enabled=false sync.topic.acls.enabled=false \
             consumer.{METADATA_MAX_AGE}"
        );
        self.0.start(input, &properties).await;
    }

    async fn stop(&mut self) {
        self.0.stop().await;
    }

    async fn report(&mut self, input: &Input<'_>) -> Report {
        self.0.report(input, ids_in(&input.cluster.admin, &format!("a.{}", input.topic)).await).await
    }
}

/// A link in a cluster of its own.
#[derive(Default)]
pub(super) struct Link(Option<Node>);

impl Link {
    async fn run(&self, line: &str) -> Service {
        let mut command =
            Service::spawn(format!("link {line} -b {}", self.0.as_ref().unwrap().server.address()).split(' '));
        command.wait().await;
        command
    }
}

impl Reader for Link {
    const NAME: &str = "link";
    const COPIES_DELETIONS: bool = true;
    const USES_SCHEMAS: bool = false;

    async fn start(&mut self, input: &Input<'_>) {
        if let Some(target) = &mut self.0 {
            return target.server.start().await.unwrap();
        }
        let server = Server::new(Program::Ottla(binary()), &[("offsets.topic.num.partitions", "1")]).await.unwrap();
        self.0.insert(Node { server }).server.start().await.unwrap();
        let (source, topic) = (input.broker(), &input.topic);
        let mut created =
            self.run(&format!("create one --source {source} --topics {topic} --no-acls --sync-interval 1s")).await;
        assert!(created.wait().await, "{}", created.log());
    }

    async fn stop(&mut self) {
        self.0.as_mut().unwrap().server.stop().await.unwrap();
    }

    async fn report(&mut self, input: &Input<'_>) -> Report {
        let ids = ids_in(&self.0.as_ref().unwrap().admin().await, &input.topic).await;
        let status: Value = self.run("status one -o json").await.output().parse().unwrap_or_default();
        let has_stopped = status["topics"][0]["state"] == "stopped";
        Report { ids, diagnostics: status.to_string(), has_stopped }
    }
}

/// Each report adds a restore point, and restores it.
#[derive(Default)]
pub(super) struct Backup(Option<TempDir>, usize);

impl Reader for Backup {
    const NAME: &str = "backup";
    const USES_SCHEMAS: bool = false;

    async fn start(&mut self, _: &Input<'_>) {}

    async fn stop(&mut self) {}

    async fn report(&mut self, input: &Input<'_>) -> Report {
        self.1 += 1;
        let directory = self.0.get_or_insert_with(|| TempDir::new().unwrap()).path().display();
        let (topic, copy) = (&input.topic, format!("{}-{}", input.name, self.1));
        let mut backup = input.spawn(&format!("backup run {directory} --topics {topic} --no-acls"));
        let has_stopped = !backup.wait().await;
        input.spawn(&format!("restore {directory} --topic {topic}={copy} --no-groups --no-schemas --yes")).wait().await;
        Report { ids: ids_in(&input.cluster.admin, &copy).await, diagnostics: backup.log(), has_stopped }
    }
}

#[derive(Default)]
pub(super) struct DelayedDelivery(Option<Service>);

impl Reader for DelayedDelivery {
    const NAME: &str = "delay";
    const USES_SCHEMAS: bool = false;
    const INPUT: (&str, &str) = (".later", "delay create --standalone --default-delay 1ms");

    async fn start(&mut self, input: &Input<'_>) {
        self.0 = Some(input.spawn(&format!("delay server --topic {} --set listeners=http://127.0.0.1:0", input.name)));
    }

    async fn stop(&mut self) {
        self.0.take().unwrap().stop().await;
    }

    async fn report(&mut self, input: &Input<'_>) -> Report {
        let (admin, server) = (&input.cluster.admin, self.0.as_mut().unwrap());
        let problems = server.log().lines().filter(|line| !line.contains("INFO")).collect::<Vec<_>>().join("\n");
        Report {
            ids: ids_in(admin, &input.name).await,
            diagnostics: problems,
            has_stopped: server.exit_status().is_some(),
        }
    }
}
