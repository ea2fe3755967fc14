//! [`EmbeddedWorker`]: a distributed worker in the process of a broker, on threads of its own.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use ottla_env::backoff::Backoff;
use ottla_env::{task, time, watch};
use ottla_http::{HttpServer, Listening, Service};
use tokio::sync::oneshot;

use super::config::WorkerConfig;
use super::plugins::Plugins;
use super::rest::{Lazy, Rest};
use super::worker::{self, Mode, Options, Running};

/// First and longest pause after a failed start.
const RETRY: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(60));

/// A worker that creates its topics and joins its group only when it is needed.
#[derive(Debug)]
pub struct EmbeddedWorker {
    lazy: Arc<Lazy>,
    stopped: task::JoinHandle<()>,
}

impl Service for EmbeddedWorker {
    const NAME: &'static str = "Connect worker";
    /// The properties, and a flag that starts the worker without a request.
    type Config = (WorkerConfig, watch::Sender<bool>);

    async fn serve((mut config, is_wanted): Self::Config, listening: Listening) -> io::Result<Self> {
        config.is_embedded = true;
        let lazy = Arc::new(Lazy::new(is_wanted));
        let rest = Rest::new(&config.allowed_origin, Some(Arc::clone(&lazy)));
        let (spawned, worker) = oneshot::channel();
        let running = Box::pin(run(config, listening.address().to_string(), Arc::clone(&rest), Arc::clone(&lazy)));
        // The closure runs on the HTTP server's runtime, so connectors never occupy the broker's threads.
        let make = move || {
            let _ = spawned.send(task::spawn("connect-embedded", running));
            Ok(rest)
        };
        let (http, _) = HttpServer::serve("connect", listening, make).await?;
        let worker = worker.await.map_err(io::Error::other)?;
        let stopped = task::spawn("connect-listener", async move {
            if let Err(error) = worker.await {
                tracing::error!(%error, "the embedded Connect worker failed");
            }
            http.stop().await;
        });
        Ok(Self { lazy, stopped })
    }

    async fn end(self) {
        let _ = self.lazy.stopping.set(());
        let _ = self.stopped.await;
    }
}

async fn run(config: WorkerConfig, worker_id: String, rest: Arc<Rest>, lazy: Arc<Lazy>) {
    let running = tokio::select! {
        biased;
        _ = lazy.stopping.wait() => return,
        running = start_when_wanted(config, &worker_id, &rest, &lazy) => running,
    };
    lazy.stopping.wait().await;
    running.stop().await;
}

async fn start_when_wanted(config: WorkerConfig, worker_id: &str, rest: &Rest, lazy: &Lazy) -> Running {
    let _ = lazy.is_wanted.subscribe().wait_for(|is_wanted| *is_wanted).await;
    let mut pause = RETRY;
    loop {
        let options = Options { config: config.clone(), mode: Mode::Distributed, plugins: Plugins::default() };
        match Box::pin(worker::run(options, rest, (worker_id.to_owned(), format!("http://{worker_id}/")))).await {
            Ok(running) => return running,
            Err(error) => {
                tracing::warn!(%error, pause = ?pause.delay(), "cannot start the embedded Connect worker; retrying");
                lazy.failure.send_replace(Some(error.to_string()));
            }
        }
        time::sleep(pause.advance()).await;
    }
}
