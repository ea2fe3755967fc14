//! [`OnDemand`]: bound listeners whose server starts with its first use. Until then it costs a socket and a task.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use ottla_env::backoff::Backoff;
use ottla_env::task::{self, JoinHandle};
use ottla_env::time;
use ottla_security::Secret;
use tokio::sync::oneshot;

use crate::config::Sockets;
use crate::listening::{Bound, Listening, urls};

/// Pause while the configuration is not known, or after a failed accept.
const PAUSE: Duration = Duration::from_millis(100);
/// First and longest pause after a failed start.
const TRY_AGAIN: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(60));

/// A server that can start when somebody needs it.
pub trait Service: Sized + Send + 'static {
    /// Its name in log lines, such as `SQL server`.
    const NAME: &'static str;
    /// Paths whose requests need no login.
    const OPEN_PATHS: &'static [&'static str] = &[];
    /// Its properties.
    type Config: Send + 'static;

    /// Serves listeners that are bound already.
    fn serve(config: Self::Config, listening: Listening) -> impl Future<Output = io::Result<Self>> + Send;

    /// Ends the server.
    fn end(self) -> impl Future<Output = ()> + Send;
}

/// Bound listeners whose server starts with its first use.
#[derive(Debug)]
pub struct OnDemand {
    name: &'static str,
    bound: Vec<Bound>,
    other: Option<SocketAddr>,
    own_url: Secret,
    stop: oneshot::Sender<()>,
    running: JoinHandle<()>,
}

impl OnDemand {
    /// Binds the listeners. Their server starts with the first connection, or when `wanted` ends: then it has other
    /// work to do. `config` is asked until it returns the properties.
    ///
    /// # Errors
    /// When an address cannot be bound.
    pub async fn listen<S: Service>(
        listen: Sockets,
        config: impl Fn() -> Option<S::Config> + Send + Sync + 'static,
        wanted: impl Future<Output = ()> + Send + 'static,
    ) -> io::Result<Self> {
        let sockets = listen.with_open_paths(S::OPEN_PATHS);
        let listening = Listening::bind(sockets.clone()).await?;
        let (bound, (stop, stopped)) = (listening.bound().to_vec(), oneshot::channel());
        let (own_url, other) = (listening.addresses.own_url.clone(), listening.addresses.other);
        let sockets = sockets.bound_to(&bound);
        let running = task::spawn("http on demand", run::<S>(listening, sockets, config, wanted, stopped));
        Ok(Self { name: S::NAME, bound, other, own_url, stop, running })
    }

    /// The addresses of the listeners.
    #[must_use]
    pub fn bound(&self) -> &[Bound] {
        &self.bound
    }

    /// The address of the listener for another protocol.
    #[doc(hidden)]
    #[must_use]
    pub fn other_address(&self) -> Option<SocketAddr> {
        self.other
    }

    /// The URL for clients in this process, as [`HttpServer::own_url`](crate::HttpServer::own_url).
    #[must_use]
    pub fn own_url(&self) -> &str {
        self.own_url.reveal()
    }

    /// The URLs of the listeners, for people.
    #[must_use]
    pub fn urls(&self) -> String {
        urls(&self.bound)
    }

    /// Ends the server, if it was started.
    pub async fn stop(self) {
        let _ = self.stop.send(());
        if let Err(error) = self.running.await {
            tracing::warn!(%error, "the {} did not shut down cleanly", self.name);
        }
    }
}

async fn run<S: Service>(
    mut listening: Listening,
    sockets: Sockets,
    config: impl Fn() -> Option<S::Config> + Send + Sync,
    wanted: impl Future<Output = ()> + Send,
    mut stopped: oneshot::Receiver<()>,
) {
    let connected = async {
        while listening.connected().await.is_err() {
            time::sleep(PAUSE).await;
        }
    };
    tokio::select! {
        biased;
        _ = &mut stopped => return,
        () = connected => {}
        () = wanted => {}
    }
    let mut pause = TRY_AGAIN;
    let server = loop {
        let config = tokio::select! {
            biased;
            _ = &mut stopped => return,
            config = known(&config) => config,
        };
        match S::serve(config, listening).await {
            Ok(server) => break server,
            // The system may refuse threads for a moment.
            Err(error) => tracing::error!(%error, pause = ?pause.delay(), "cannot start the {}; retrying", S::NAME),
        }
        listening = tokio::select! {
            biased;
            _ = &mut stopped => return,
            listening = bind_again(&sockets, &mut pause) => listening,
        };
    };
    tracing::info!("started the {}", S::NAME);
    let _ = stopped.await;
    server.end().await;
}

/// Waits for the properties.
async fn known<C>(config: impl Fn() -> Option<C>) -> C {
    loop {
        match config() {
            Some(config) => return config,
            None => time::sleep(PAUSE).await,
        }
    }
}

/// Binds the listeners of a server that could not start, after a pause that grows.
async fn bind_again(sockets: &Sockets, pause: &mut Backoff) -> Listening {
    loop {
        time::sleep(pause.advance()).await;
        match Listening::bind(sockets.clone()).await {
            Ok(listening) => return listening,
            Err(error) => tracing::warn!(%error, "cannot reopen the listener"),
        }
    }
}
