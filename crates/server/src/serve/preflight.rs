//! Runs the checks of `ottla server` without starting the node, for `ottla migrate check` and `ottla doctor FILE`.

use std::io;
use std::sync::Arc;

use ottla_env::diagnostic::Diagnostic;
use ottla_metadata::config::BrokerConfig;
use ottla_node::Preflight;
use parking_lot::Mutex;
use tracing::instrument::WithSubscriber as _;

use super::{ServerArgs, configuration, connect_worker, directories, fit_to_machine, memory};

/// What `ottla server` would find with the same arguments, user, environment and working directory.
#[derive(Debug)]
pub(crate) struct Startup {
    pub(crate) config: BrokerConfig,
    /// The warnings about the properties.
    pub(crate) warnings: Vec<Diagnostic>,
    /// The other warnings that it would log.
    pub(crate) logged: Vec<String>,
    /// The directories that it could not use, with the cause.
    pub(crate) offline: Vec<String>,
    pub(crate) node: Preflight,
}

/// # Errors
/// If the configuration is invalid. Other errors are in [`Preflight::errors`].
pub(crate) async fn run(args: &ServerArgs) -> anyhow::Result<Startup> {
    let (configuration, warnings) = configuration::read(args)?;
    let configuration = fit_to_machine(configuration, memory::limit())?;
    let log = Log::default();
    let writer = log.clone();
    let subscriber = tracing_subscriber::fmt().with_max_level(tracing::Level::WARN).with_writer(move || writer.clone());
    let subscriber = subscriber.without_time().with_level(false).with_target(false).with_ansi(false).finish();
    let mut node = Preflight::run(&configuration.broker).with_subscriber(subscriber).await;
    let offline = connect_worker(&configuration).and_then(|_| directories::check(&configuration));
    let offline = offline.map_err(|error| node.errors.insert(0, format!("{error:#}"))).unwrap_or_default();
    let mut logged: Vec<String> = String::from_utf8_lossy(&log.0.lock()).lines().map(str::to_owned).collect();
    logged.sort();
    logged.dedup();
    Ok(Startup { config: configuration.broker, warnings, logged, offline, node })
}

#[derive(Clone, Default)]
struct Log(Arc<Mutex<Vec<u8>>>);

impl io::Write for Log {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
