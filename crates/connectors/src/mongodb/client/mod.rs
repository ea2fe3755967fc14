//! [`Client`]: commands and cursors on MongoDB's driver.
//!
//! The driver discovers and selects servers, and authenticates. The connectors send it raw commands: its typed writes
//! are retried only once, and its bulk write needs MongoDB 8.0.

mod address;
mod error;
mod relay;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use mongodb::ClientSession;
use mongodb::action::RunCommand;
use mongodb::bson::{RawDocumentBuf, cstr, rawdoc};
use mongodb::options::{ReadPreference, RunCursorCommandOptions};
use mongodb::raw_batch_cursor::RawBatchCursor;
use ottla_connect_api::Work;
use ottla_connect_api::connector::Guard;
use ottla_env::time::{self, Instant};

pub(super) use address::Access;
pub(super) use error::MongoError;
use relay::Relay;

use super::bson::{Bson, Document};

/// The wait before a retry.
const PAUSE: Duration = Duration::from_millis(500);
/// Default time for the reply of a change stream, in addition to the time that the server waits for changes.
const STREAM_TIMEOUT: Duration = Duration::from_secs(45);

/// The limits of a server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Limits {
    /// Bytes of a document. A command may have 16 KiB more.
    pub(super) document: usize,
    /// Statements of a write command.
    pub(super) batch: usize,
    has_retryable_writes: bool,
}

/// Sends commands to a replica set, a sharded cluster or a standalone server.
pub(super) struct Client {
    access: Access,
    /// Checks the servers that the connection string does not name.
    pub(super) guard: Option<Arc<dyn Guard>>,
    driver: Option<(mongodb::Client, Arc<Relay>)>,
    /// `None` until a server is selected, and after an error.
    limits: Option<Limits>,
    /// Servers recognize a retried write by its session and its number.
    session: Option<ClientSession>,
    writes: i64,
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").field("access", &self.access).finish_non_exhaustive()
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        if let Some((_, relay)) = &self.driver {
            relay.shut_down();
        }
    }
}

/// The only place where the driver's code for commands is instantiated.
fn execute(command: RunCommand<'_>) -> Work<'_, mongodb::error::Result<RawDocumentBuf>> {
    Box::pin(command.as_raw())
}

/// Waits for an operation of the driver, which has no timeout for replies.
async fn wait<T>(
    relay: &Relay,
    timeout: Option<Duration>,
    operation: Work<'_, mongodb::error::Result<T>>,
) -> Result<T, MongoError> {
    let limit = timeout.unwrap_or_default();
    tokio::select! {
        biased;
        failure = relay.failed() => Err(failure),
        outcome = operation => outcome.map_err(|error| MongoError::of_driver(&error, &relay.causes())),
        () = time::sleep(limit), if timeout.is_some() => {
            relay.disconnect();
            Err(MongoError::retriable(format!("the server did not respond within {} ms", limit.as_millis())))
        }
    }
}

impl Client {
    pub(super) fn new(access: Access) -> Self {
        Self { access, guard: None, driver: None, limits: None, session: None, writes: 0 }
    }

    /// A client that uses the primary regardless of `readPreference`.
    pub(super) fn for_writes(mut access: Access) -> Self {
        access.address.preference = ReadPreference::Primary;
        Self::new(access)
    }

    /// Starts the driver if necessary.
    async fn driver(&mut self) -> Result<(mongodb::Client, Arc<Relay>), MongoError> {
        if let Some(driver) = &self.driver {
            return Ok(driver.clone());
        }
        let mut options = self.access.address.resolve().await?;
        let relay = Relay::start(self.access.clone(), self.guard.clone(), &mut options)?;
        Ok(self.driver.insert((mongodb::Client::with_options(options)?, relay)).clone())
    }

    /// Selects a server and logs in, so that the timeout of the next command does not include an election.
    pub(super) async fn limits(&mut self) -> Result<Limits, MongoError> {
        let until = self.deadline();
        loop {
            if let Some(limits) = self.limits {
                return Ok(limits);
            }
            match self.hello().await {
                Ok(limits) => self.limits = Some(limits),
                Err(failure) => self.before_retry(failure, until).await?,
            }
        }
    }

    async fn hello(&mut self) -> Result<Limits, MongoError> {
        let timeout = self.access.address.selection_timeout() + self.access.address.connect_timeout;
        let hello = self.send("admin", rawdoc! { "hello": 1 }, false, Some(timeout)).await?;
        let number = |name: &str| usize::try_from(hello.get(name)?.as_i64()?).ok();
        let is_router = hello.get("msg").and_then(Bson::as_str) == Some("isdbgrid");
        Ok(Limits {
            document: number("maxBsonObjectSize").unwrap_or(16 << 20),
            batch: number("maxWriteBatchSize").unwrap_or(100_000).max(1),
            has_retryable_writes: hello.has("logicalSessionTimeoutMinutes") && (hello.has("setName") || is_router),
        })
    }

    /// Sends a command once.
    async fn send(
        &mut self,
        database: &str,
        mut command: RawDocumentBuf,
        is_numbered: bool,
        timeout: Option<Duration>,
    ) -> Result<Document, MongoError> {
        let (driver, relay) = self.driver().await?;
        if is_numbered {
            command.append(cstr!("txnNumber"), self.writes);
            if self.session.is_none() {
                self.session = Some(driver.start_session().causal_consistency(false).await?);
            }
        }
        let database = driver.database(database);
        let preference = self.access.address.preference.clone();
        let mut command = database.run_raw_command(command).selection_criteria(preference.into());
        if let Some(session) = self.session.as_mut().filter(|_| is_numbered) {
            command = command.session(session);
        }
        Ok(Document::from_bytes(wait(&relay, timeout, execute(command)).await?.as_bytes())?)
    }

    /// Runs an idempotent command, with retries after transient errors.
    pub(super) async fn read(&mut self, database: &str, command: &Document) -> Result<Document, MongoError> {
        let until = self.deadline();
        loop {
            self.limits().await?;
            match self.send(database, command.to_raw(0)?, false, self.access.address.socket_timeout).await {
                Ok(answer) => return Ok(answer),
                Err(failure) => self.before_retry(failure, until).await?,
            }
        }
    }

    /// Whether the server reports the results of writes.
    pub(super) fn is_acknowledged(&self) -> bool {
        self.access.address.write_concern.get("w").and_then(Bson::as_i64) != Some(0)
    }

    /// Runs a write command. It is retried only where the server applies it once.
    pub(super) async fn write(&mut self, database: &str, mut command: RawDocumentBuf) -> Result<Document, MongoError> {
        let until = self.deadline();
        self.writes += 1;
        if !self.access.address.write_concern.is_empty() {
            command.append(cstr!("writeConcern"), self.access.address.write_concern.to_raw(0)?);
        }
        loop {
            let repeats = self.limits().await?.has_retryable_writes && self.access.address.retries_writes;
            let answer = self.send(database, command.clone(), repeats, Some(self.access.address.write_timeout())).await;
            // The primary has written, and the other members have not confirmed it.
            let unconfirmed = |answer: &Document| answer.get("writeConcernError")?.as_document().map(MongoError::told);
            match answer.and_then(|answer| unconfirmed(&answer).map_or(Ok(answer), Err)) {
                Err(failure) if repeats => self.before_retry(failure, until).await?,
                answer => return answer,
            }
        }
    }

    /// Runs a command that returns a cursor, with retries after transient errors. The server waits up to `max_wait`
    /// for each further batch of a change stream.
    pub(super) async fn open(
        &mut self,
        database: &str,
        command: &Document,
        batch: i32,
        max_wait: Option<Duration>,
    ) -> Result<Cursor, MongoError> {
        let (until, timeout) = (self.deadline(), self.access.address.socket_timeout);
        let mut options = RunCursorCommandOptions::default();
        options.selection_criteria = Some(self.access.address.preference.clone().into());
        options.batch_size = Some(batch.unsigned_abs());
        options.max_time = max_wait;
        loop {
            self.limits().await?;
            let (driver, relay) = self.driver().await?;
            let database = driver.database(database);
            let command = database.run_raw_cursor_command(command.to_raw(0)?).with_options(options.clone());
            match wait(&relay, timeout, Box::pin(command.batch())).await {
                Ok(batches) => {
                    let timeout = max_wait.map(|wait| wait + timeout.unwrap_or(STREAM_TIMEOUT)).or(timeout);
                    return Ok(Cursor { batches, relay, timeout });
                }
                Err(failure) => self.before_retry(failure, until).await?,
            }
        }
    }

    /// The end of retries that begin now.
    fn deadline(&self) -> Instant {
        Instant::now() + self.access.address.patience
    }

    /// Pauses after a transient error, or returns the error.
    async fn before_retry(&mut self, failure: MongoError, until: Instant) -> Result<(), MongoError> {
        self.limits = None;
        // The driver keeps its pool after an error reply, but a proxy may lead to another server by now.
        if let Some((_, relay)) = self.driver.as_ref().filter(|_| failure.is_retriable() && failure.code != 0) {
            relay.disconnect();
        }
        if !failure.is_retriable() || Instant::now() >= until {
            return Err(failure);
        }
        tracing::warn!(%failure, "retrying a MongoDB command");
        time::sleep(PAUSE).await;
        Ok(())
    }
}

/// A cursor of the server. Dropping it closes it on a primary; on a secondary, it remains until it times out.
pub(super) struct Cursor {
    batches: RawBatchCursor,
    relay: Arc<Relay>,
    timeout: Option<Duration>,
}

/// The documents of one reply.
#[derive(Debug)]
pub(super) struct Batch {
    pub(super) documents: Vec<Document>,
    /// The resume token after them, in a change stream.
    pub(super) token: Option<Document>,
}

impl Cursor {
    /// The time for a reply.
    pub(super) fn timeout(&mut self) -> &mut Duration {
        self.timeout.get_or_insert(STREAM_TIMEOUT)
    }

    /// The next batch; `None` after the last. The cursor must not be used after an error.
    pub(super) async fn next(&mut self) -> Result<Option<Batch>, MongoError> {
        let next = Box::pin(async { self.batches.next().await.transpose() });
        let Some(reply) = wait(&self.relay, self.timeout, next).await? else { return Ok(None) };
        let parse = |document: &mongodb::bson::RawDocument| Document::from_bytes(document.as_bytes());
        let mut documents = Vec::new();
        for document in reply.doc_slices()? {
            let document = document.ok().and_then(|document| document.as_document());
            documents
                .push(parse(document.ok_or_else(|| MongoError::needs_operator("the server sent a malformed batch"))?)?);
        }
        let cursor = reply.as_raw_document().get_document("cursor");
        let token = cursor.and_then(|cursor| cursor.get_document("postBatchResumeToken")).ok();
        Ok(Some(Batch { documents, token: token.map(parse).transpose()? }))
    }
}

#[cfg(test)]
mod tests {
    use ottla_connect_api::config::Config;
    use ottla_env::net::TcpListener;
    use ottla_env::task::{self, Runtime};
    use tokio::sync::watch;

    use super::*;

    /// Runs a test with a mock that answers only the first request of each connection. The test gets the number of
    /// open connections that have begun a login.
    fn with_mock<T>(options: &str, hello: &str, test: impl AsyncFnOnce(Client, watch::Receiver<i32>) -> T) -> T {
        let hello = Document::from_json(hello).unwrap().with("ok", 1).with("ismaster", true);
        let hello = hello.with("minWireVersion", 0).with("maxWireVersion", 21);
        let hello = hello.with("maxBsonObjectSize", 1 << 24).with("maxMessageSizeBytes", 1 << 25).to_bytes().unwrap();
        Runtime::new(2).unwrap().block_on(async {
            let listener = TcpListener::bind("127.0.0.1:0".parse().unwrap()).await.unwrap();
            let host = listener.local_addr().unwrap();
            let (logins, count) = watch::channel(0);
            task::spawn("mock", async move {
                while let Ok((stream, _)) = listener.accept().await {
                    let mut header = [0; 8];
                    stream.read_exact(&mut header).await.unwrap();
                    let mut request = vec![0; u32::from_le_bytes(header[..4].try_into().unwrap()) as usize - 8];
                    stream.read_exact(&mut request).await.unwrap();
                    let login = i32::from(String::from_utf8_lossy(&request).contains("saslSupportedMechs"));
                    let id = u32::from_le_bytes(header[4..].try_into().unwrap());
                    let header = [21 + hello.len() as u32, 1, id, 2_013, 0].map(u32::to_le_bytes).concat();
                    stream.write_all(&[&header[..], &[0], &hello].concat()).await.unwrap();
                    let logins = logins.clone();
                    task::spawn("mock-connection", async move {
                        logins.send_modify(|count| *count += login);
                        while stream.read_exact(&mut [0]).await.is_ok() {}
                        logins.send_modify(|count| *count -= login);
                    });
                }
            });
            let config = Config([("connection.uri".to_owned(), format!("mongodb://me:x@{host}/?{options}"))].into());
            let test = Box::pin(test(Client::new(Access::new(&config).unwrap()), count));
            time::timeout(Duration::from_mins(1), test).await.unwrap()
        })
    }

    fn failure(options: &str, hello: &str) -> MongoError {
        with_mock(options, hello, async |mut client, _| client.limits().await.unwrap_err())
    }

    #[test]
    fn a_stalled_login_is_closed_after_a_timeout_and_with_the_client() {
        with_mock("connectTimeoutMS=1000&serverSelectionTimeoutMS=0", "{}", async |mut client, mut logins| {
            client.limits().await.unwrap_err();
            logins.wait_for(|count| *count == 0).await.unwrap();
        });
        with_mock("", "{}", async |mut client, mut logins| {
            tokio::select! {
                outcome = client.limits() => panic!("{outcome:?}"),
                _ = logins.wait_for(|count| *count > 0) => {}
            }
            drop(client);
            logins.wait_for(|count| *count == 0).await.unwrap();
        });
    }

    #[test]
    fn a_server_that_does_not_answer_the_login_is_left() {
        let failure = failure("connectTimeoutMS=1000&serverSelectionTimeoutMS=0", "{}");
        assert!(failure.is_retriable(), "{failure}");
    }

    #[test]
    fn a_member_on_a_unix_socket_is_refused() {
        let directory = tempfile::tempdir().unwrap();
        let hello = format!("{{setName: 'rs', hosts: ['{}/member.sock']}}", directory.path().display());
        let failure = failure("replicaSet=rs", &hello);
        assert!(failure.cause.message.contains("Unix socket"), "{failure}");
    }
}
