//! [`Connection`]: a connection of the `redis` crate to one server.
//!
//! The driver gets a pipe in memory in place of a socket. Its own TLS does not follow Java's certificate rules, and it
//! limits neither replies nor queued notifications.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::StreamExt as _;
use ottla_connect_api::connector::Guard;
use ottla_connect_api::{DataError, ErrorClass};
use ottla_env::{task, time};
use ottla_security::Transport;
pub(super) use redis::Value as Reply;
use redis::aio::{MultiplexedConnection, PubSub};
use redis::{AsyncConnectionConfig, Cmd, Msg, Pipeline, RedisConnectionInfo, RedisError};
use tokio::io::{AsyncWriteExt as _, DuplexStream, duplex};
use tokio::sync::mpsc;

use super::access::{Access, Server};
use crate::database::server_error;
use crate::database::socket::{PIECE, carry, connect_with};
use crate::login::LoginError;

/// The longest reply. Redis stores strings of up to 512 MiB.
const MAX_REPLY: usize = if cfg!(test) { 1 << 20 } else { 1 << 30 };
/// Notifications that wait to be read. Beyond them, the server buffers.
const MAX_NOTIFICATIONS: usize = 10_000;

/// Begin errors after which the same command may succeed: the server is busy or starting, its disk or its memory is
/// full, or it is a replica since a failover.
const RETRIABLE: [&str; 12] = [
    "BUSY ",
    "CLUSTERDOWN",
    "ERR max number of clients",
    "LOADING",
    "MASTERDOWN",
    "MISCONF",
    "NOGROUP",
    "NOREPLICAS",
    "OOM",
    "READONLY",
    "TRYAGAIN",
    "UNBLOCKED",
];

/// The idle time before a PING, which keeps a connection open and detects a dead one.
pub(super) const KEEPALIVE: Duration = Duration::from_secs(30);

/// Whether the same command may succeed later.
fn is_retriable(error: &str) -> bool {
    RETRIABLE.iter().any(|begin| error.starts_with(begin))
}

/// The error of a server.
pub(super) fn refusal(message: String) -> DataError {
    let is_of_cluster = ["ASK ", "CROSSSLOT", "MOVED"].iter().any(|begin| message.starts_with(begin));
    let advice = if is_of_cluster { ": the server is a Redis Cluster node, so set redis.cluster=true" } else { "" };
    // A permission, a password or a module can be restored, so the task restarts after the other errors.
    let class = if is_retriable(&message) { ErrorClass::Retriable } else { ErrorClass::Unclassified };
    DataError::with_class(class, format!("{message}{advice}"))
}

/// The text of an error reply.
pub(super) fn error(reply: &Reply) -> Option<String> {
    let Reply::ServerError(error) = reply else { return None };
    Some(format!("{} {}", error.code(), error.details().unwrap_or_default()))
}

fn failure(error: RedisError) -> DataError {
    match error.code() {
        Some(code) => refusal(format!("{code} {}", error.detail().unwrap_or_default())),
        None => server_error(error.is_io_error(), error),
    }
}

/// A command with its arguments.
pub(super) fn command(words: &[&[u8]]) -> Cmd {
    let mut command = Cmd::new();
    words.iter().for_each(|word| _ = command.arg(*word));
    command
}

/// The driver sends nothing when it connects: its own login hides the error of the server.
fn no_setup() -> RedisConnectionInfo {
    RedisConnectionInfo::default().set_skip_set_lib_name()
}

async fn within<T, E: From<DataError>>(timeout: Duration, work: impl Future<Output = Result<T, E>>) -> Result<T, E> {
    time::timeout(timeout, work)
        .await
        .unwrap_or_else(|_| Err(DataError::retriable("the server is not responding").into()))
}

/// Copies bytes until an error occurs. The end of the connection is passed to the driver, after the last replies.
async fn transfer(
    server: &Transport,
    pipe: &mut DuplexStream,
    budget: &AtomicUsize,
    is_closed: &mut bool,
) -> DataError {
    match carry(server, pipe, Some(budget)).await {
        Ok(by_server) => *is_closed |= by_server,
        Err(error) => return error.into(),
    }
    // Closing a pipe does not fail.
    let _ = pipe.shutdown().await;
    std::future::pending().await
}

/// Connects to a server that the guard allows.
pub(super) async fn open(
    access: &Access,
    guard: Option<&dyn Guard>,
    server: &Server,
) -> Result<Connection, LoginError> {
    // The worker has checked a configured server, but only the first address of a list of Sentinels.
    if let Some(guard) = guard.filter(|_| access.master.is_some() || !access.servers.contains(server)) {
        guard.check(&server.0, server.1).await.map_err(|refused| DataError::needs_operator(refused.message))?;
    }
    Connection::open(access, server).await
}

/// A connection to one server. It must be dropped after an I/O error, a timeout or a cancelled request.
#[derive(Debug)]
pub(super) struct Connection {
    driver: MultiplexedConnection,
    pipe: DuplexStream,
    transport: Box<Transport>,
    timeout: Duration,
    /// Whether the server has closed the connection.
    is_closed: bool,
}

impl Connection {
    /// Connects and logs in.
    pub(super) async fn open(access: &Access, (host, port): &Server) -> Result<Self, LoginError> {
        let opening = async {
            let transport = Box::new(connect_with(host, *port, access.tls.as_ref()).await?);
            let (pipe, other) = duplex(PIECE);
            let config = AsyncConnectionConfig::new().set_response_timeout(None);
            let (driver, work) =
                MultiplexedConnection::new_with_config(&no_setup(), other, config).await.map_err(failure)?;
            // The task ends with the pipe.
            task::spawn("redis-connection", work);
            let mut connection = Self { driver, pipe, transport, timeout: access.timeout, is_closed: false };
            connection.log_in(access).await?;
            Ok(connection)
        };
        // The state of a TLS handshake is too large for the futures of all callers.
        within(access.timeout, Box::pin(opening)).await.map_err(|mut error: LoginError| {
            error.cause.message = format!("cannot connect to Redis at {host}:{port}: {}", error.cause);
            error
        })
    }

    async fn log_in(&mut self, access: &Access) -> Result<(), LoginError> {
        let user = access.user.as_ref().map(String::as_bytes);
        if let Some(password) = &access.password {
            let words: Vec<&[u8]> =
                [Some(&b"AUTH"[..]), user, Some(password.reveal().as_bytes())].into_iter().flatten().collect();
            self.set_up(&words, &[]).await?;
        }
        if access.database != 0 {
            self.set_up(&[b"SELECT", access.database.to_string().as_bytes()], &[]).await?;
        }
        // Servers and proxies may not know it.
        self.set_up(&[b"CLIENT", b"SETNAME", access.client_name.as_bytes()], &["ERR", "NOPERM"]).await
    }

    /// Runs a command of the login, and ignores errors whose code begins with one of the prefixes.
    async fn set_up(&mut self, words: &[&[u8]], ignored: &[&str]) -> Result<(), LoginError> {
        let reply = self.ask(vec![command(words)]).await?.pop().unwrap_or(Reply::Nil);
        match &reply {
            Reply::ServerError(sent) if !ignored.iter().any(|prefix| sent.code().starts_with(prefix)) => {
                Err(LoginError {
                    cause: refusal(error(&reply).unwrap_or_default()),
                    is_authentication: sent.code() == "NOAUTH" || matches!(words, [b"AUTH", ..]),
                })
            }
            _ => Ok(()),
        }
    }

    /// Sends commands in a pipeline, and returns a reply for each. Nothing is retried.
    pub(super) async fn ask(&mut self, commands: Vec<Cmd>) -> Result<Vec<Reply>, DataError> {
        if commands.is_empty() {
            return Ok(Vec::new());
        }
        let mut pipeline = Pipeline::new();
        commands.into_iter().for_each(|command| _ = pipeline.add_command(command));
        let budget = AtomicUsize::new(MAX_REPLY.saturating_mul(pipeline.len()));
        let asking = async {
            let replies = tokio::select! {
                biased;
                replies = self.driver.send_packed_commands(&pipeline, 0, pipeline.len()) => replies,
                error = transfer(&self.transport, &mut self.pipe, &budget, &mut self.is_closed) => return Err(error),
            };
            // The driver reports both as a broken pipe.
            let cause = if self.is_closed { "closed the connection" } else { "sent an invalid Redis reply" };
            replies.map_err(|_| server_error(self.is_closed, format!("the server {cause}")))
        };
        within(self.timeout, asking).await
    }

    /// Runs a command. An error of the server is returned as one.
    pub(super) async fn run(&mut self, words: &[&[u8]]) -> Result<Reply, DataError> {
        let reply = self.ask(vec![command(words)]).await?.pop().unwrap_or(Reply::Nil);
        error(&reply).map_or(Ok(reply), |error| Err(refusal(error)))
    }

    /// Subscribes to channels. The receiver closes when the connection is lost.
    pub(super) async fn subscribe(self, pattern: &str) -> Result<mpsc::Receiver<Msg>, DataError> {
        let Self { transport, timeout, mut is_closed, .. } = self;
        let (mut pipe, other) = duplex(PIECE);
        let (mut requests, mut messages) = PubSub::new(&no_setup(), other).await.map_err(failure)?.split();
        let (sender, receiver) = mpsc::channel(MAX_NOTIFICATIONS);
        // The driver ends the subscription without a handle for requests.
        let handle = requests.clone();
        task::spawn("redis-subscription", async move {
            let (mut handle, budget) = (handle, AtomicUsize::new(MAX_REPLY));
            let mut transfer = std::pin::pin!(transfer(&transport, &mut pipe, &budget, &mut is_closed));
            // The socket is read only while the driver's unbounded queue is empty.
            while let Ok(permit) = sender.reserve().await {
                let unresponsive = async {
                    loop {
                        time::sleep(KEEPALIVE).await;
                        // An error reply, such as NOPERM, also shows that the connection works.
                        if time::timeout(timeout, handle.ping::<Reply>()).await.is_err() {
                            return;
                        }
                    }
                };
                let message = tokio::select! {
                    biased;
                    message = messages.next() => message,
                    () = sender.closed() => None,
                    _ = &mut transfer => None,
                    () = unresponsive => None,
                };
                let Some(message) = message else { return };
                budget.store(MAX_REPLY, Ordering::Relaxed);
                permit.send(message);
            }
        });
        within(timeout, async { requests.psubscribe(pattern).await.map_err(failure) }).await?;
        Ok(receiver)
    }
}
