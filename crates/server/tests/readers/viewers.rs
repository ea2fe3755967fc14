//! The readers that return records to a user: push and pull queries, the REST proxy, the console and `consume`.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use ottla_http::{HttpClient, Request};
use serde_json::{Value, json};

use super::input::{Input, id_in_data, request, request_json};
use super::processors::{METADATA_MAX_AGE, SqlServer};
use super::{Position, Reader, Report};
use crate::support::service::Service;

/// The report of a command that prints a number or a JSON object per line.
fn printed(command: &mut Service) -> Report {
    let has_stopped = command.exit_status().is_some_and(|status| !status.success());
    let output = command.output();
    let lines = output.split_inclusive('\n').filter(|line| line.ends_with('\n'));
    Report { ids: lines.filter_map(id_in).collect(), diagnostics: command.log(), has_stopped }
}

fn id_in(text: &str) -> Option<i32> {
    let value: Value = text.parse().ok()?;
    Some(value.as_i64().or(value["id"].as_i64()).or(value["value"]["id"].as_i64())? as i32)
}

fn query(server: &SqlServer, statements: &str) -> Service {
    Service::spawn(["sql", &format!("http://{}", server.address()), "-o", "CSV", "-e", statements])
}

#[derive(Default)]
pub(super) struct PushQuery(SqlServer, Option<Service>);

impl Reader for PushQuery {
    const NAME: &str = "push";
    const POSITION: Position = Position::WhileRunning;

    async fn start(&mut self, input: &Input<'_>) {
        self.0.start(input, "").await;
        // The query that replaces a closed one starts at the beginning.
        let start = if self.1.is_some() { "SET 'auto.offset.reset'='earliest';" } else { "" };
        self.1 = Some(query(&self.0, &format!("{start} SELECT id FROM input EMIT CHANGES;")));
    }

    async fn stop(&mut self) {
        self.1.as_mut().unwrap().stop().await;
        self.0.stop().await;
    }

    async fn report(&mut self, _: &Input<'_>) -> Report {
        printed(self.1.as_mut().unwrap())
    }
}

#[derive(Default)]
pub(super) struct PullQuery(SqlServer);

impl Reader for PullQuery {
    const NAME: &str = "pull";
    const POSITION: Position = Position::None;

    async fn start(&mut self, input: &Input<'_>) {
        self.0.start(input, "").await;
    }

    async fn stop(&mut self) {
        self.0.stop().await;
    }

    async fn report(&mut self, _: &Input<'_>) -> Report {
        let mut command = query(&self.0, "SELECT id FROM input;");
        command.wait().await;
        Report { has_stopped: false, ..printed(&mut command) }
    }
}

#[derive(Default)]
pub(super) struct RestProxy(Option<(Service, SocketAddr)>);

impl Reader for RestProxy {
    const NAME: &str = "proxy";
    const STARTS_AT_END: bool = true;

    async fn start(&mut self, input: &Input<'_>) {
        let (broker, registry, group) = (input.broker(), input.gateway_url(), &input.name);
        let line = format!(
            "rest-proxy -b {broker} --set listeners=http://127.0.0.1:0 --set schema.registry.url={registry} \
             --set consumer.{METADATA_MAX_AGE}"
        );
        let address = self.0.insert(Service::start(&line).await).1;
        for (path, body) in [
            ("", json!({ "name": "one", "format": "avro" })),
            ("/instances/one/subscription", json!({ "topics": [input.topic] })),
        ] {
            let line = format!("POST /consumers/{group}{path}");
            let (status, response) = request(address, &line, "application/vnd.kafka.v2+json", &body).await;
            assert!(status < 300, "{response}");
        }
    }

    async fn stop(&mut self) {
        self.0.take().unwrap().0.stop().await;
    }

    async fn report(&mut self, input: &Input<'_>) -> Report {
        let client = HttpClient::new(&format!("http://{}", self.0.as_ref().unwrap().1), None).unwrap();
        let request = Request::get(format!("/consumers/{}/instances/one/records?timeout=200", input.name));
        let request = request.header("Accept", "application/vnd.kafka.avro.v2+json").body(Vec::new()).unwrap();
        let (mut response, mut body) = (client.open(request, Duration::from_secs(60)).await.unwrap(), Vec::new());
        while response.body_mut().read(&mut body, 1 << 20).await.unwrap() {}
        let body: Value = serde_json::from_slice(&body).unwrap();
        let ids = body.as_array().into_iter().flatten().map(|record| record["value"]["id"].as_i64().unwrap() as i32);
        let warnings = Vec::from_iter(response.headers().get_all("ottla-warning"));
        Report { ids: ids.collect(), diagnostics: format!("{warnings:?}\n{}", body["message"]), has_stopped: false }
    }
}

/// Follows a topic as the console's page does.
#[derive(Default)]
pub(super) struct Console {
    running: Option<(Service, SocketAddr)>,
    position: String,
}

impl Reader for Console {
    const NAME: &str = "console";

    async fn start(&mut self, input: &Input<'_>) {
        let line =
            format!("console --listen 127.0.0.1:0 -b {} --schema-registry {}", input.broker(), input.gateway_url());
        self.running = Some(Service::start(&line).await);
    }

    async fn stop(&mut self) {
        self.running.take().unwrap().0.stop().await;
    }

    async fn report(&mut self, input: &Input<'_>) -> Report {
        let line = format!("GET /api/topics/{}/records?from=earliest&limit=500{}", input.topic, self.position);
        let page = request_json(self.running.as_ref().unwrap().1, &line, &Value::Null).await;
        let records = page["records"].as_array().into_iter().flatten();
        let ids: Option<BTreeSet<i32>> = records.map(|record| id_in(record["value"]["text"].as_str()?)).collect();
        let (Some(ids), Some(ends)) = (ids, page["end_offsets"].as_object()) else {
            // The page shows an error, or a record without its schema. Its user reloads it.
            return Report { diagnostics: page.to_string(), ..Report::default() };
        };
        let ends = Vec::from_iter(ends.iter().map(|(partition, end)| format!("{partition}:{end}"))).join(",");
        let topic_id = page["topic_id"].as_str().unwrap_or_default();
        self.position = format!("&place={}&topic_id={topic_id}", page["next"].as_str().unwrap_or(&ends));
        Report { ids, diagnostics: page["warnings"].to_string(), has_stopped: false }
    }
}

#[derive(Default)]
pub(super) struct Consume<const HAS_GROUP: bool>(Option<Service>);

impl<const HAS_GROUP: bool> Reader for Consume<HAS_GROUP> {
    const NAME: &str = if HAS_GROUP { "consume-group" } else { "consume" };
    const POSITION: Position = if HAS_GROUP { Position::Stored } else { Position::WhileRunning };
    const STARTS_AT_END: bool = HAS_GROUP;

    async fn start(&mut self, input: &Input<'_>) {
        let start = match HAS_GROUP {
            true => format!(" --group {}", input.name),
            false => self.0.as_ref().map_or("", |_| " --from-beginning").to_owned(),
        };
        self.0 = Some(input.spawn(&format!(
            "consume {} -o json --schema-registry {}{start}",
            input.topic,
            input.gateway_url()
        )));
    }

    async fn stop(&mut self) {
        self.0.as_mut().unwrap().stop().await;
    }

    async fn report(&mut self, _: &Input<'_>) -> Report {
        let command = self.0.as_mut().unwrap();
        let mut report = printed(command);
        // Without its schema, a record is printed as bytes. That counts only with a warning.
        for line in command.output().lines().filter(|_| report.diagnostics.contains("undecoded")) {
            let record: Value = line.parse().unwrap_or_default();
            let Some(hex) = record["value"]["hex"].as_str() else { continue };
            let bytes = (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap());
            report.ids.insert(id_in_data(&Vec::from_iter(bytes)));
        }
        report
    }
}
