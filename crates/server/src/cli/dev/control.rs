//! `ottla dev --json`: commands on standard input, events on standard output. `docs/use/testing.md` has the protocol.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, anyhow, bail, ensure};
use ottla_env::{task, time};
use serde::Deserialize;
use serde_json::{Map, Value, json};
use tokio::sync::mpsc::{self, Receiver, Sender};

use super::cluster::{Action, Cluster};
use super::node::Node;
use super::{DevArgs, TIMEOUT, WATCH_INTERVAL};
use crate::cli::interrupts::Interrupts;
use crate::cli::json_lines::{self, LINE_MAX, Line};
use crate::output;

/// Number of events that are queued for a caller that does not read.
const EVENTS_AHEAD: usize = 8;
/// Time to write the queued events on exit.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);
/// Overriding one of these properties would invalidate the reported IDs and addresses, or the cleanup.
const MANAGED: [&str; 6] =
    ["node.id", "process.roles", "listeners", "controller.quorum.voters", "log.dirs", "metadata.log.dir"];
const INPUT_CLOSED: &str = "standard input was closed before all commands completed";

#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Command {
    Status,
    Kill,
    Stop,
    Start,
    Pause,
    Resume,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Request {
    command: Command,
    node: Option<Value>,
}

impl Request {
    fn parse(line: &Line) -> anyhow::Result<Self> {
        let Line::Whole(bytes) = line else { bail!("the line is longer than {LINE_MAX} bytes") };
        let object: Map<String, Value> =
            serde_json::from_slice(bytes).context(r#"expected a JSON object such as {"command":"kill","node":2}"#)?;
        serde_json::from_value(object.into()).context("invalid command")
    }
}

pub(super) async fn run(args: &DevArgs, interrupts: &Interrupts) -> anyhow::Result<ExitCode> {
    let (events, queued) = mpsc::channel(EVENTS_AHEAD);
    let writer = task::spawn("events", json_lines::output(queued));
    let outcome = run_cluster(args, interrupts, &events).await;
    if let Err(error) = &outcome {
        let _ = events.try_send(error_event(error));
    }
    drop(events);
    let _ = time::timeout(FLUSH_TIMEOUT, writer).await;
    outcome
}

async fn run_cluster(args: &DevArgs, interrupts: &Interrupts, events: &Sender<Value>) -> anyhow::Result<ExitCode> {
    for (name, _) in args.set.iter().filter_map(|property| property.split_once('=')) {
        ensure!(!MANAGED.contains(&name.trim()), "`{name}` is managed by `ottla dev --json` and cannot be set");
    }
    let input = json_lines::input()?;
    let mut cluster = Cluster::create(args).await?;
    tokio::select! {
        () = interrupts.first() => {}
        outcome = serve(&mut cluster, input, events) => outcome?,
    }
    super::shut_down(cluster, interrupts).await
}

/// Starts the cluster, and executes commands until standard input or standard output is closed.
async fn serve(cluster: &mut Cluster, mut input: Receiver<Line>, events: &Sender<Value>) -> anyhow::Result<()> {
    let Some(started) = attempt(cluster, &input, Cluster::start).await else {
        ensure!(input.is_empty(), INPUT_CLOSED);
        return Ok(());
    };
    started.context("the cluster failed to start")?;
    // A failed send closes `events`, which ends the loop.
    let emit = async |event: Value| drop(events.send(event).await);
    emit(state_event("ready", cluster)).await;
    while !events.is_closed() {
        let received = time::timeout(WATCH_INTERVAL, input.recv()).await;
        for (node, message) in cluster.check()? {
            emit(json!({"event": "exited", "node": node, "message": message})).await;
        }
        let line = match received {
            Ok(Some(line)) => line,
            Ok(None) => break,
            Err(time::Elapsed) => continue,
        };
        match attempt(cluster, &input, async |cluster| execute(cluster, Request::parse(&line)?).await).await {
            Some(Ok(())) => emit(state_event("ok", cluster)).await,
            Some(Err(error)) => emit(error_event(&error)).await,
            None => bail!(INPUT_CLOSED),
        }
    }
    Ok(())
}

/// Runs an operation with a timeout. Returns `None` if standard input is closed first: the caller may have crashed.
async fn attempt(
    cluster: &mut Cluster,
    input: &Receiver<Line>,
    operation: impl AsyncFnOnce(&mut Cluster) -> anyhow::Result<()>,
) -> Option<anyhow::Result<()>> {
    let closed = async {
        while !input.is_closed() {
            time::sleep(WATCH_INTERVAL).await;
        }
    };
    let outcome = tokio::select! {
        biased;
        outcome = time::timeout(TIMEOUT, operation(cluster)) => outcome,
        () = closed => return None,
    };
    Some(outcome.unwrap_or_else(|time::Elapsed| {
        let log = |node: &Node| format!("\nthe log of node {} ends with:{}", node.id, node.log.tail());
        Err(anyhow!("timed out after {} s{}", TIMEOUT.as_secs(), cluster.nodes.iter().map(log).collect::<String>()))
    }))
}

async fn execute(cluster: &mut Cluster, request: Request) -> anyhow::Result<()> {
    if matches!(request, Request { command: Command::Status, node: None }) {
        return Ok(());
    }
    let count = cluster.nodes.len();
    let id = request.node.and_then(|node| (1..=count).find(|id| node == *id));
    let id = id.with_context(|| format!("`node` must be an integer from 1 to {count}"))?;
    let action = match request.command {
        Command::Status => bail!("`status` does not take a `node`"),
        Command::Kill => Action::Kill,
        Command::Stop => Action::Stop,
        Command::Start => Action::Start,
        Command::Pause => Action::Pause,
        Command::Resume => Action::Resume,
    };
    cluster.act(action, id).await
}

fn state_event(event: &str, cluster: &Cluster) -> Value {
    let describe = |node: &Node| {
        let mut urls = Map::new();
        for service in &cluster.services[node.id - 1] {
            urls.insert(service.kind.name.to_owned(), service.url.as_str().into());
        }
        json!({
            "id": node.id,
            "state": node.state().name(),
            "address": cluster.plan.address(node.id),
            "controller_address": cluster.plan.controller_address(node.id),
            "urls": urls,
            "pid": node.pid(),
            "log": node.log.path().to_string_lossy(),
        })
    };
    let mut urls = Map::new();
    for (kind, forwarder) in &cluster.forwarders {
        urls.insert(kind.name.to_owned(), kind.url(forwarder.address()).into());
    }
    json!({
        "event": event,
        "bootstrap_servers": cluster.bootstrap_servers(),
        "cluster_id": cluster.id,
        "directory": cluster.directory.to_string_lossy(),
        "urls": urls,
        "nodes": cluster.nodes.iter().map(describe).collect::<Value>(),
    })
}

fn error_event(error: &anyhow::Error) -> Value {
    json!({"event": "error", "message": output::with_causes(error)})
}
