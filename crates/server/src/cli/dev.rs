//! `ottla dev`: runs a cluster of several processes on this machine, for a user at a terminal or for a test.
//!
//! ```text
//!   prompt (typed commands) ──┬── cluster ──┬── plan        reserved ports, properties
//!   control (JSON lines) ─────┘             ├── node        one `ottla server` process each, with its log
//!                                           ├── forwarder   one address for a service, whichever nodes are running
//!                                           └── watchdog    a process that cleans up if this one is killed
//! ```

mod cluster;
mod control;
mod forwarder;
mod log;
mod node;
mod plan;
pub(super) mod prompt;
mod services;
mod temporary;
mod watchdog;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;

use super::interrupts::Interrupts;
use crate::{exit, output};
pub(super) use cluster::Cluster;
use prompt::Prompt;

/// Interval of the checks for nodes that have exited unexpectedly.
const WATCH_INTERVAL: Duration = Duration::from_millis(100);
/// Interval of the checks while a node starts or shuts down.
const POLL_INTERVAL: Duration = Duration::from_millis(2);
/// Timeout of each command, and of the startup with `--json`.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Run a cluster of local processes for development
#[derive(Debug, Args)]
pub(crate) struct DevArgs {
    /// Number of nodes
    #[arg(long, short = 'n', default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=9))]
    nodes: u16,
    /// Client port of the first node; each node uses two consecutive ports. With 0, the system assigns the ports
    /// [default: 9092 or the next free ports; 0 with --json]
    #[arg(long, short = 'p', value_parser = clap::value_parser!(u16).range(0..=65_000))]
    port: Option<u16>,
    /// Keep the data in this directory [default: a temporary directory, removed on exit]
    #[arg(long, short = 'd', value_name = "DIR")]
    data: Option<PathBuf>,
    /// Set a property on all nodes; repeatable
    #[arg(long = "set", value_name = "KEY=VALUE")]
    set: Vec<String>,
    /// Create the topics of these KafkaTopic files or directories, with at most one replica per node; repeatable
    #[arg(long, value_name = "PATH")]
    apply: Vec<PathBuf>,
    /// Also run the console, schema registry, REST proxy, SQL and Connect, as `ottla server` does
    #[arg(long)]
    services: bool,
    /// Print events as JSON lines, and read commands such as {"command":"kill","node":2} until standard input is
    /// closed. Commands: status, kill, stop, start, pause, resume
    #[arg(long)]
    json: bool,
    /// Run as the watchdog of a cluster, with the ID of its temporary directory if it has one
    #[arg(long, hide = true, value_name = "ID")]
    watchdog: Option<Option<u128>>,
    /// Whether the size of the node logs is limited.
    #[arg(skip)]
    rotate_logs: bool,
}

impl DevArgs {
    /// The cluster of `ottla demo`: three temporary nodes with all services.
    pub(super) fn of_demo(port: Option<u16>, set: Vec<String>) -> Self {
        Self {
            nodes: 3,
            port,
            data: None,
            set,
            apply: Vec::new(),
            services: true,
            json: false,
            watchdog: None,
            rotate_logs: true,
        }
    }
}

pub(super) async fn run(args: DevArgs) -> anyhow::Result<ExitCode> {
    if let Some(temporary_id) = args.watchdog {
        return watchdog::run(temporary_id).await.map(|()| ExitCode::SUCCESS);
    }
    let interrupts = Interrupts::listen();
    if args.json {
        return control::run(&args, &interrupts).await;
    }
    let mut cluster = Cluster::create(&args).await?;
    let outcome = tokio::select! {
        () = interrupts.first() => Ok(()),
        outcome = supervise(&mut cluster, args.services) => outcome,
    };
    if let Err(error) = outcome {
        output::note(&format!("the node logs are kept in {}", cluster.directory.display()));
        cluster.keep_directory();
        return Err(error);
    }
    if args.data.is_some() {
        output::note("shutting down; press Ctrl-C again to exit immediately");
    }
    shut_down(cluster, &interrupts).await
}

/// Starts the nodes, and executes typed commands until `quit`. Fails when the last node exits unexpectedly.
async fn supervise(cluster: &mut Cluster, has_services: bool) -> anyhow::Result<()> {
    let count = cluster.nodes.len();
    output::announced(|| format!("{count} nodes to start"), cluster.start()).await?;
    println!("--bootstrap-server {}", cluster.bootstrap_servers());
    output::note(&format!("{count} nodes are running in {}; press Ctrl-C to stop", cluster.directory.display()));
    if has_services {
        output::note(&format!("\n{}", cluster.addresses()));
    } else {
        for (node, services) in cluster.nodes.iter().zip(&cluster.services) {
            for service in services {
                output::note(&format!("node {}: {} {}", node.id, service.kind.name, service.url));
            }
        }
        output::note("`ottla dev --services` adds the console, schema registry, REST proxy, SQL and Connect");
        output::note("`ottla demo` also adds live sample data");
    }
    let mut input = Prompt::if_typed();
    if input.is_enabled() {
        output::note("type `stop 1`, `start 1` or `help` to control the nodes");
    }
    loop {
        let line = input.next_line(cluster).await?;
        match prompt::words(&line).as_slice() {
            ["quit" | "exit"] => return Ok(()),
            ["help"] => println!("{}", prompt::help(&[])),
            words => prompt::respond(prompt::execute(cluster, words).await),
        }
    }
}

/// Shuts the cluster down. A second signal kills the nodes.
pub(super) async fn shut_down(cluster: Cluster, interrupts: &Interrupts) -> anyhow::Result<ExitCode> {
    tokio::select! {
        biased;
        outcome = cluster.shut_down() => outcome.map(|()| ExitCode::SUCCESS),
        () = interrupts.second() => Ok(ExitCode::from(exit::CUT_SHORT)),
    }
}
