//! `ottla server`: from settings to a running node, and back down.
//!
//! ```text
//!   settings ─> directories ─> listeners bound ─> controller ─> metadata loaded ─> logs recovered ─> broker registered ─> accepting
//!   signal ──> accepting stops ─> leaderships handed over ─> connections closed ─> controller ─> logs flushed, marked clean
//! ```
//!
//! Every refusal comes before the first client is accepted, with a sentence that says what to do.

pub(crate) mod configuration;
#[cfg(feature = "connect")]
pub(crate) mod connect;
#[cfg(test)]
#[cfg(all(feature = "connect", feature = "rest-proxy", feature = "sql"))]
pub(crate) mod default_tests;
mod directories;
pub(crate) mod founding;
pub(crate) mod memory;
pub(crate) mod mounts;
pub(crate) mod preflight;
mod second_cluster;
mod secrets;
mod stop_requests;
mod trial;
mod unformatted;
mod workers;

use std::io::{self, Write as _};
use std::path::PathBuf;
use std::pin::pin;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use ottla_env::task::Runtime;
use ottla_env::time::{self, Instant};
use ottla_env::{process, supervisor};
use ottla_metadata::config::BrokerConfig;
use ottla_node::{EmbeddedConnect, Node};

use crate::exit::{CUT_SHORT, FAILED};
use configuration::Configuration;
use directories::Identity;
use founding::Founding;
use stop_requests::{ExitOnSignal, StopRequests};
use trial::Trial;

/// Time for a start to finish after a signal. A node that is up stops cleanly; one in the middle of recovery cannot.
const START_PATIENCE: Duration = Duration::from_secs(5);

/// Threads that a node needs at its start beside its workers: for recovery, log directories, cleaners, reads and HTTP
/// servers.
const OTHER_THREADS: usize = 32;

/// Flags of `ottla server`.
#[derive(Debug, Clone, Default, clap::Args)]
pub(crate) struct ServerArgs {
    /// Properties file, such as Kafka's server.properties. If omitted, a development node starts on 127.0.0.1:9092 with
    /// its data in ./ottla-data, and with the console, schema registry, REST proxy, SQL and Connect
    #[arg(value_name = "FILE", conflicts_with_all = ["config", "trial", "port"])]
    pub(crate) file: Option<PathBuf>,
    /// Properties file; same as the FILE argument
    #[arg(long, short = 'c', value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// Test a properties file in an isolated cluster, using free local ports and a temporary directory that is removed
    /// on exit. The cluster configured in the file is not contacted
    #[arg(long = "try", value_name = "FILE", conflicts_with = "config")]
    pub(crate) trial: Option<PathBuf>,
    /// Client port on 127.0.0.1; the controller listens on the next port. With a properties file, set `listeners`
    /// instead. With --try, the search for free ports starts here [default: 9092, or 19092 with --try]
    #[arg(long, short = 'p', value_name = "PORT", conflicts_with = "config")]
    pub(crate) port: Option<u16>,
    /// Shut down when standard input is closed, such as when the parent process exits
    #[arg(long, hide = true)]
    pub(crate) stop_with_stdin: bool,
    /// Print a line to standard output when the node serves clients, regardless of the log level
    #[arg(long, hide = true, value_name = "LINE")]
    pub(crate) print_when_ready: Option<String>,
    /// Set a property, overriding the file and environment variables; repeatable. Alias: `--override`.
    /// `ottla.auto.format.enable=true` lets a node with a properties file format empty log directories
    #[arg(long = "set", alias = "override", value_name = "KEY=VALUE")]
    pub(crate) set: Vec<String>,
}

/// Runs a node until a signal or a failure stops it.
pub(crate) fn run(args: &ServerArgs) -> anyhow::Result<ExitCode> {
    let started = Instant::now();
    let exit_on_signal = ExitOnSignal::install().context("cannot start threads")?;
    let memory_bytes = memory::limit();
    let configuration = fit_to_machine(configuration::load(args)?, memory_bytes)?;
    // Removes its data when the node has stopped.
    let (configuration, _trial) = match &args.trial {
        Some(_) => Trial::begin(configuration, args.port, &args.set).map(|(tried, trial)| (tried, Some(trial)))?,
        None => (configuration, None),
    };
    let connect = connect_worker(&configuration)?;
    let workers = workers::count(&configuration.broker, memory_bytes);
    process::check_threads(workers + OTHER_THREADS).context("cannot start the node")?;
    let runtime =
        Runtime::with_watchdog(workers, workers::max_blocked(memory_bytes)).context("cannot start threads")?;
    let founding = || runtime.block_on(Founding::of(&configuration.broker));
    let identity = directories::prepare(&configuration, founding)?;
    drop(exit_on_signal);
    let config = Arc::new(configuration.broker);
    let code = runtime.block_on(async {
        let stop = StopRequests::listen(args.stop_with_stdin)?;
        tokio::select! {
            biased;
            // A graceful shutdown could wait for the task, or mark half-updated logs as clean.
            cause = supervisor::failed() => {
                tracing::error!("stopping because of a fatal error: {cause}");
                Ok(ExitCode::from(FAILED))
            }
            code = live(&config, &identity, connect.as_deref(), &stop, started, args.print_when_ready.as_deref()) => code,
        }
    });
    runtime.shut_down(Duration::from_secs(1));
    code
}

fn fit_to_machine(mut configuration: Configuration, memory_bytes: Option<u64>) -> anyhow::Result<Configuration> {
    configuration.broker = memory::fit(configuration.broker, memory_bytes)?;
    configuration.broker = workers::scale_fetchers(configuration.broker, workers::cpus(), memory_bytes)?;
    Ok(configuration)
}

fn connect_worker(configuration: &Configuration) -> anyhow::Result<Option<Box<dyn EmbeddedConnect>>> {
    #[cfg(feature = "connect")]
    return connect::worker(configuration);
    #[cfg(not(feature = "connect"))]
    match configuration.connect.iter().find(|(_, value)| !value.is_empty()) {
        Some((name, _)) => {
            anyhow::bail!("ottla.connect.{name} is set, but this binary was built without the cargo feature `connect`")
        }
        None => Ok(None),
    }
}

async fn live(
    config: &Arc<BrokerConfig>,
    identity: &Identity,
    connect: Option<&dyn EmbeddedConnect>,
    stop: &StopRequests,
    started: Instant,
    ready_line: Option<&str>,
) -> anyhow::Result<ExitCode> {
    let Some((mut node, is_stopping)) = start(config, identity, connect, stop).await? else {
        tracing::warn!("stopped before startup completed; the logs will be recovered at the next startup");
        return Ok(ExitCode::from(CUT_SHORT));
    };
    tracing::info!(
        "ready: listening on {}, data in {}, cluster {}, started in {} ms",
        node.listening(),
        config.log_dirs.join(", "),
        identity.cluster_id,
        started.elapsed().as_millis()
    );
    if let Some(line) = ready_line.filter(|_| !is_stopping) {
        // A closed standard output must not stop the node.
        let _ = writeln!(io::stdout(), "{line}");
    }
    let second_cluster = second_cluster::detected(config, identity.is_first_start, node.earlier_cluster());
    let failure = if is_stopping { None } else { ended(&mut node, stop, second_cluster).await };
    if let Some(cause) = &failure {
        tracing::error!("stopping because of a fatal error: {cause}");
    }
    let stopped = tokio::select! {
        biased;
        stopped = node.stop() => stopped,
        () = stop.next() => {
            tracing::warn!("stopping immediately after a second signal; the logs will be recovered at the next startup");
            return Ok(ExitCode::from(CUT_SHORT));
        }
    };
    match (failure, stopped) {
        (None, stopped) => stopped.map(|()| ExitCode::SUCCESS),
        (Some(_), stopped) => {
            if let Err(cause) = stopped {
                tracing::error!("shutdown failed: {cause:#}");
            }
            Ok(ExitCode::from(FAILED))
        }
    }
}

/// Starts the node, and returns whether a signal came meanwhile. `None` if the start did not finish soon after the
/// signal.
async fn start(
    config: &Arc<BrokerConfig>,
    identity: &Identity,
    connect: Option<&dyn EmbeddedConnect>,
    stop: &StopRequests,
) -> anyhow::Result<Option<(Node, bool)>> {
    let mut starting = pin!(Node::start_with_connect(config, &identity.cluster_id, connect));
    tokio::select! {
        biased;
        // Listened to from the first poll on: process 1 of a container gets no signal without a handler.
        () = stop.next() => tracing::info!("stopping once startup completes, or in {} s", START_PATIENCE.as_secs()),
        node = &mut starting => return Ok(Some((node?, false))),
    }
    tokio::select! {
        biased;
        node = time::timeout(START_PATIENCE, starting) => match node {
            Ok(node) => Ok(Some((node?, true))),
            Err(_) => Ok(None),
        },
        () = stop.next() => Ok(None),
    }
}

/// Waits for the end of a running node: `None` after a signal, else the cause of the failure.
async fn ended(node: &mut Node, stop: &StopRequests, second_cluster: impl Future<Output = String>) -> Option<String> {
    tokio::select! {
        () = stop.next() => None,
        cause = node.failed() => Some(cause),
        cause = second_cluster => Some(cause),
    }
}
