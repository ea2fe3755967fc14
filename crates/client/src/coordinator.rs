//! Finds the coordinator of a group or a `transactional.id`, and caches its address until the broker says that it is
//! not the coordinator.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use ottla_env::time;
use ottla_protocol::messages::find_coordinator_request::FindCoordinatorRequest;
use ottla_protocol::{ErrorCode, Uuid};
use parking_lot::Mutex;

use crate::TopicPartition;
use crate::backoff::Backoff;
use crate::cluster::{Attempts, Cluster, Lane, SLOW_RESPONSE};
use crate::connection::{Address, Connection, Response};
use crate::error::{ConnectionError, Error, check};
use crate::requests::Request;

/// The first version of FindCoordinator for several groups.
pub(crate) const FIRST_VERSION_WITH_KEYS: i16 = 4;

/// The key type of FindCoordinator for a `transactional.id`.
pub(crate) const TRANSACTION: i8 = 1;

/// How long a member repeats its request to leave. The session timeout removes it otherwise.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(5);

/// The connections to a coordinator.
#[derive(Debug)]
pub(crate) struct Coordinator {
    cluster: Cluster,
    /// The same cluster with connections for joins only: the coordinator answers a JoinGroup request when the whole
    /// group has joined, and heartbeats and commits on the same connection would wait as long.
    joins: Cluster,
    key: String,
    key_type: i8,
    known: Mutex<Option<Address>>,
    /// The broker at which a request of a transactional producer last failed; `None` for other clients.
    failed: Option<Arc<Mutex<Option<Address>>>>,
    /// The address of the broker that last accepted this client as a member of the group.
    accepted_by: Mutex<Option<String>>,
    /// The topic IDs with which a consumer has read its partitions. Its commits apply only to these topics.
    pub(crate) topic_ids: Mutex<BTreeMap<TopicPartition, Uuid>>,
    /// Whether a commit could not use these IDs, because of an old broker or a transaction.
    pub(crate) commits_by_name: AtomicBool,
}

impl Coordinator {
    /// Of a group.
    pub(crate) fn new(cluster: Cluster, group: &str) -> Self {
        let (joins, key) = (cluster.with_additional_connections(), group.to_owned());
        Self {
            cluster,
            joins,
            key,
            key_type: 0,
            known: Mutex::new(None),
            failed: None,
            accepted_by: Mutex::new(None),
            topic_ids: Mutex::default(),
            commits_by_name: AtomicBool::new(false),
        }
    }

    /// Of a `transactional.id`.
    pub(crate) fn of_transactions(cluster: Cluster, id: &str) -> Self {
        Self { key_type: TRANSACTION, failed: Some(Arc::default()), ..Self::new(cluster, id) }
    }

    /// The coordinator of a group whose offsets the same producer commits.
    pub(crate) fn for_group(&self, group: &str) -> Self {
        Self { failed: self.failed.clone(), ..Self::new(self.cluster.clone(), group) }
    }

    /// The group id.
    pub(crate) fn group(&self) -> &str {
        &self.key
    }

    fn describe(&self) -> String {
        let kind = if self.key_type == TRANSACTION { "transactional ID" } else { "group" };
        format!("{kind} {}", self.key)
    }

    pub(crate) fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    pub(crate) fn backoff(&self) -> Backoff {
        self.cluster.backoff()
    }

    pub(crate) fn request_timeout(&self) -> Duration {
        self.cluster.config().request_timeout
    }

    /// The connection for quick requests. Finds the coordinator first if its address is unknown.
    pub(crate) async fn connection(&self) -> Result<Connection, Error> {
        self.connection_of(&self.cluster).await
    }

    /// The connection for JoinGroup and SyncGroup.
    pub(crate) async fn join_connection(&self) -> Result<Connection, Error> {
        self.connection_of(&self.joins).await
    }

    /// Closes the connection for JoinGroup and SyncGroup.
    pub(crate) fn close_join_connection(&self) {
        self.joins.close();
    }

    /// The address of the coordinator.
    pub(crate) async fn address(&self) -> Result<Address, Error> {
        let known = self.known.lock().clone();
        Ok(match known {
            Some(address) => address,
            None => {
                let found = self.find().await?;
                *self.known.lock() = Some(found.clone());
                found
            }
        })
    }

    async fn connection_of(&self, cluster: &Cluster) -> Result<Connection, Error> {
        let address = self.address().await?;
        cluster.at(Lane::Group, &address).await.inspect_err(|_| self.forget())
    }

    /// Drops the cached address. The next request finds the coordinator again.
    pub(crate) fn forget(&self) {
        let known = self.known.lock().take();
        if let (Some(failed), Some(address)) = (&self.failed, known) {
            *failed.lock() = Some(address);
        }
    }

    /// Records that a broker has accepted a heartbeat or a SyncGroup request.
    pub(crate) fn note_accepted(&self, connection: &Connection) {
        *self.accepted_by.lock() = Some(connection.address().to_owned());
    }

    /// Fails with a retriable error until a broker has accepted this member. An isolated broker still names itself as
    /// the coordinator, but rejects the members and generations that its successor has added.
    pub(crate) fn check_accepted(&self, connection: &Connection) -> Result<(), Error> {
        if self.accepted_by.lock().as_deref() == Some(connection.address()) {
            return Ok(());
        }
        let cause = "the coordinator has changed, and has not accepted a heartbeat yet";
        Err(Error::broker(self.describe(), ErrorCode::CoordinatorNotAvailable.code(), Some(cause)))
    }

    /// A request on its connection failed.
    pub(crate) fn lost(&self, e: ConnectionError) -> Error {
        self.forget();
        Error::Connection(e)
    }

    /// `Ok` for code 0. Drops the cached address if the broker is not the coordinator.
    pub(crate) fn check(&self, code: i16) -> Result<(), Error> {
        self.check_with(code, None)
    }

    /// As [`Self::check`], with the broker's message.
    pub(crate) fn check_with(&self, code: i16, message: Option<&str>) -> Result<(), Error> {
        if [ErrorCode::CoordinatorNotAvailable, ErrorCode::NotCoordinator].map(ErrorCode::code).contains(&code) {
            self.forget();
        }
        check(code, || self.describe(), message)
    }

    /// Repeats `attempt` until it succeeds, fails with an error that is not retriable, or `default.api.timeout.ms` is
    /// over.
    pub(crate) async fn retrying<T, F: Future<Output = Result<T, Error>>>(
        &self,
        what: &str,
        attempt: impl Fn() -> F,
    ) -> Result<T, Error> {
        repeat(Attempts::new(&self.cluster, what), attempt).await
    }

    /// Repeats a request to leave the group: after an election the partitions of a member that stays wait for its
    /// session timeout.
    pub(crate) async fn leaving<F: Future<Output = Result<(), Error>>>(
        &self,
        attempt: impl Fn() -> F,
    ) -> Result<(), Error> {
        let what = format!("leaving {}", self.describe());
        match repeat(Attempts::within(&self.cluster, what, LEAVE_TIMEOUT), attempt).await {
            // The coordinator has removed the member, or never got its join.
            Err(e) if matches!(e.code(), Some(ErrorCode::UnknownMemberId | ErrorCode::GroupIdNotFound)) => Ok(()),
            outcome => outcome,
        }
    }

    /// Sends a request, and repeats it until `read` accepts the response or returns an error that is not retriable.
    pub(crate) async fn ask<R: Request, T>(
        &self,
        what: &str,
        request: &R,
        read: impl Fn(&Response<R::Owned>) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let attempt = || async {
            let response = self.connection().await?.send(request).await;
            read(&response.map_err(|e| self.lost(e))?)
        };
        self.retrying(what, attempt).await
    }

    async fn find(&self) -> Result<Address, Error> {
        let first = self.cluster.any_broker().await?;
        let found = self.cluster.ask_with_fallback(first, |to| Box::pin(self.find_at(to))).await?;
        let Some(failed) = self.failed.as_ref().filter(|failed| failed.lock().as_ref() == Some(&found)) else {
            return Ok(found);
        };
        // An isolated broker keeps naming itself, and may be the only one to which a connection is open.
        let address = found.to_string();
        let second = async { self.find_at(self.cluster.other_broker(&address).await?).await.ok() };
        match time::timeout(SLOW_RESPONSE, Box::pin(second)).await {
            Ok(Some(successor)) if successor != found => Ok(successor),
            _ => {
                *failed.lock() = None;
                Ok(found)
            }
        }
    }

    async fn find_at(&self, connection: Connection) -> Result<Address, Error> {
        let version = connection.version::<FindCoordinatorRequest<'_>>()?;
        let request = if version >= FIRST_VERSION_WITH_KEYS {
            FindCoordinatorRequest { coordinator_keys: vec![&self.key], key_type: self.key_type, ..Default::default() }
        } else {
            FindCoordinatorRequest { key: &self.key, key_type: self.key_type, ..Default::default() }
        };
        let response = connection.send_at(version, &request, self.request_timeout()).await?;
        let decoded = response.decode()?;
        let context = || format!("the coordinator of {}", self.describe());
        let (code, message, host, port) = match decoded.coordinators.first() {
            Some(c) => (c.error_code, c.error_message, c.host, c.port),
            None => (decoded.error_code, decoded.error_message, decoded.host, decoded.port),
        };
        check(code, context, message)?;
        let unusable = || Error::broker(context(), ErrorCode::CoordinatorNotAvailable.code(), None);
        let port = u16::try_from(port).map_err(|_| unusable())?;
        Ok(Address { host: host.to_owned(), port })
    }
}

/// Repeats `attempt` until it succeeds, fails with an error that is not retriable, or the time is over.
async fn repeat<T, F: Future<Output = Result<T, Error>>>(
    mut attempts: Attempts,
    attempt: impl Fn() -> F,
) -> Result<T, Error> {
    loop {
        match attempts.run(attempt()).await {
            Ok(value) => return Ok(value),
            Err(e) => attempts.wait_after(e).await?,
        }
    }
}
