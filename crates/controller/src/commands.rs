//! What the event loop of the controller is asked for: requests, news of the brokers' processes, and the end.

use std::sync::Arc;

use ottla_env::time::Instant;
use tokio::sync::OwnedSemaphorePermit;

use crate::mutation_quota::Client;
use crate::pending::Reply;

/// A request from the controller channel.
pub(crate) struct Request {
    /// Name of the listener that received the request.
    pub(crate) listener: String,
    /// The principal that sent it, such as `User:alice`.
    pub(crate) principal: String,
    /// The client that sent it; `None` for a request of a node.
    pub(crate) client: Option<Client>,
    pub(crate) api_key: i16,
    pub(crate) version: i16,
    pub(crate) body: Vec<u8>,
    pub(crate) reply: Reply,
    /// The share of a large request in the memory of all waiting ones. The caller may have gone away.
    pub(crate) permit: Option<Arc<OwnedSemaphorePermit>>,
}

/// A command from [`crate::QuorumController`] to its event loop.
pub(crate) enum Command {
    /// A request, and when it was queued.
    Request(Request, Instant),
    /// The failure detector has a new process, or one has exited.
    CheckFailures,
    Stop,
}

impl std::fmt::Debug for Command {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Request(request, _) => write!(f, "Request({} v{})", request.api_key, request.version),
            Self::CheckFailures => f.write_str("CheckFailures"),
            Self::Stop => f.write_str("Stop"),
        }
    }
}
