//! [`Nodes`]: routes commands to a standalone server, the primary that Sentinel names, or the nodes of a cluster.
//!
//! The driver's cluster client resends a whole pipeline when one of its commands is redirected, which would duplicate
//! entries of streams and lists. Its cluster and Sentinel clients also open their own sockets.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use ottla_connect_api::DataError;
use ottla_connect_api::connector::Guard;
use ottla_env::time::Instant;
use redis::Cmd;
use redis::cluster_routing::Slot;

use super::access::{Access, Server};
use super::connection::{Connection, Reply, command, error, open, refusal};
use super::sentinels::{self, Sentinels};
use crate::database::server_error;

/// How long `WAIT` is repeated after a write.
const REPLICATION_TIMEOUT: Duration = Duration::from_mins(2);
/// The most open connections. Redis recommends at most 1,000 nodes for a cluster.
const MAX_CONNECTIONS: usize = if cfg!(test) { 2 } else { 1_000 };

/// The servers that have the keys. It finds them at the first use, and again after [`Self::forget`].
#[derive(Debug)]
pub(super) struct Nodes {
    access: Access,
    /// Checks the servers that the configuration does not name, and Sentinels.
    pub(super) guard: Option<Arc<dyn Guard>>,
    /// The primaries. Those of a cluster are asked for the slots when the configured node is down.
    primaries: Vec<Server>,
    /// The index of each slot's primary. Empty without a cluster.
    slots: HashMap<Slot, usize>,
    is_current: bool,
    connections: BTreeMap<Server, Connection>,
    /// The servers that had enough replicas at their last `WAIT`.
    replicated: BTreeSet<Server>,
    sentinels: Sentinels,
    /// Whether all Sentinels have confirmed the primary since it was found.
    pub(super) is_confirmed: bool,
}

/// Reads an element of `CLUSTER SLOTS`: the last slot of a range, and its primary.
fn range(reply: &Reply, asked: &str) -> Option<(u16, Server)> {
    let [_, Reply::Int(last), Reply::Array(node), ..] = reply.as_sequence()? else { return None };
    let [host, Reply::Int(port), ..] = node.as_slice() else { return None };
    let host = match host {
        Reply::BulkString(host) if !host.is_empty() => String::from_utf8_lossy(host).into_owned(),
        // The node does not know its own name.
        _ => asked.to_owned(),
    };
    Some((u16::try_from(*last).ok()?, (host, u16::try_from(*port).ok()?)))
}

/// The target of `ASK SLOT HOST:PORT`.
fn redirection(reply: &Reply, asked: &str) -> Option<Server> {
    let error = error(reply)?;
    let (host, port) = error.strip_prefix("ASK ")?.split_once(' ')?.1.rsplit_once(':')?;
    Some((if host.is_empty() { asked } else { host }.to_owned(), port.parse().ok()?))
}

/// Checks the reply to `WAIT`.
fn check_replicas(reply: Option<&Reply>, wanted: i64) -> Result<(), DataError> {
    match reply {
        Some(Reply::Int(replicas)) if *replicas >= wanted => Ok(()),
        Some(Reply::Int(replicas)) => {
            Err(DataError::retriable(format!("{replicas} of {wanted} replicas are in sync (redis.wait.replicas)")))
        }
        other => Err(refusal(other.and_then(error).unwrap_or("the WAIT reply is not a number".into()))),
    }
}

impl Nodes {
    pub(super) fn new(access: Access, guard: Option<Arc<dyn Guard>>) -> Self {
        let (slots, connections, replicated, sentinels) = Default::default();
        Self {
            access,
            guard,
            primaries: Vec::new(),
            slots,
            is_current: false,
            connections,
            replicated,
            sentinels,
            is_confirmed: false,
        }
    }

    /// Finds the primaries, unless they are known.
    pub(super) async fn learn(&mut self) -> Result<(), DataError> {
        if self.is_current {
            return Ok(());
        }
        let mut candidates = self.access.servers.clone();
        if self.access.is_cluster {
            candidates.extend(self.primaries.iter().cloned());
        }
        let mut errors = Vec::new();
        for server in candidates {
            let primaries = match self.access.master.clone() {
                Some(master) => self.ask_sentinel(&server, &master).await.map(|primary| vec![primary]),
                None if self.access.is_cluster => self.read_slots(&server).await,
                None => Ok(vec![server]),
            };
            match primaries {
                Ok(primaries) => {
                    (self.primaries, self.is_current) = (primaries, true);
                    return Ok(());
                }
                Err(error) => errors.push(error),
            }
            self.forget();
        }
        let message = errors.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ");
        Err(server_error(errors.iter().any(DataError::is_retriable), message))
    }

    async fn read_slots(&mut self, server: &Server) -> Result<Vec<Server>, DataError> {
        let mut connection = open(&self.access, self.guard.as_deref(), server).await?;
        let Reply::Array(slots) = connection.run(&[b"CLUSTER", b"SLOTS"]).await? else {
            return Err(DataError::needs_operator("the CLUSTER SLOTS reply contains no slots"));
        };
        let ranges: BTreeMap<u16, Server> = slots.iter().filter_map(|reply| range(reply, &server.0)).collect();
        let mut primaries: Vec<Server> = ranges.values().cloned().collect();
        primaries.sort_unstable();
        primaries.dedup();
        let owner = |slot| Some((Slot::new(slot)?, primaries.binary_search(ranges.range(slot..).next()?.1).ok()?));
        self.slots = (0..).map_while(owner).collect();
        if primaries.is_empty() {
            Err(DataError::retriable("the Redis Cluster has no slots yet"))
        } else {
            Ok(primaries)
        }
    }

    async fn ask_sentinel(&mut self, sentinel: &Server, master: &str) -> Result<Server, DataError> {
        let mut connection = sentinels::connect(&self.access, self.guard.as_deref(), sentinel).await?;
        let sentinels::View { primary, is_failing_over, .. } =
            sentinels::view(&mut connection, sentinel, master).await?;
        if is_failing_over {
            return Err(sentinels::failover(master));
        }
        // A Sentinel may be out of date. A user without permission for ROLE gets READONLY from a replica later.
        let role = self.connection(&primary).await?.ask(vec![command(&[b"ROLE"])]).await?;
        match role.first().and_then(|role| role.as_sequence()?.first()) {
            Some(Reply::BulkString(role)) if role != b"master" => {
                Err(DataError::retriable(format!("{}:{} is no longer the primary", primary.0, primary.1)))
            }
            _ => Ok(primary),
        }
    }

    /// Fails if Sentinel has replaced the primary or is replacing it. The old primary accepts writes for several more
    /// seconds, and then discards them.
    pub(super) async fn confirm_primary(&mut self) -> Result<(), DataError> {
        let used = self.primary(0)?;
        Box::pin(self.sentinels.confirm(&self.access, self.guard.as_deref(), &used)).await?;
        self.is_confirmed = true;
        Ok(())
    }

    /// The index of the primary with a slot.
    pub(super) fn owner(&self, slot: Slot) -> usize {
        self.slots.get(&slot).copied().unwrap_or_default()
    }

    fn primary(&self, node: usize) -> Result<Server, DataError> {
        self.primaries.get(node).cloned().ok_or_else(|| DataError::retriable("the node is no longer known"))
    }

    /// Opens a separate connection to a primary.
    pub(super) async fn open(&mut self, node: usize) -> Result<Connection, DataError> {
        self.learn().await?;
        Ok(open(&self.access, self.guard.as_deref(), &self.primary(node)?).await?)
    }

    async fn connection(&mut self, server: &Server) -> Result<&mut Connection, DataError> {
        // `WAIT` covers only the writes of its own connection, so the connection in use must stay open.
        if self.connections.len() >= MAX_CONNECTIONS && !self.connections.contains_key(server) {
            self.connections.clear();
        }
        Ok(match self.connections.entry(server.clone()) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => entry.insert(open(&self.access, self.guard.as_deref(), server).await?),
        })
    }

    /// Closes all connections. The next ones may lead to other servers.
    pub(super) fn forget(&mut self) {
        (self.is_current, self.is_confirmed) = (false, false);
        self.replicated.clear();
        self.connections.clear();
    }

    /// Sends commands to a primary, and returns a reply for each. `wait` has the arguments of `WAIT`.
    ///
    /// Only commands that get `ASK` are sent to the importing node. A key that has left does not return, so its
    /// commands keep their order.
    pub(super) async fn ask(
        &mut self,
        node: usize,
        commands: &[&Cmd],
        wait: Option<(i64, i64)>,
    ) -> Result<Vec<Reply>, DataError> {
        let server = self.primary(node)?;
        let mut replies = self.send(&server, commands.iter().copied().cloned().collect(), wait).await?;
        let mut redirected: BTreeMap<Server, (Vec<Cmd>, Vec<&mut Reply>)> = BTreeMap::new();
        for (original, reply) in commands.iter().zip(&mut replies) {
            if let Some(target) = redirection(reply, &server.0).filter(|_| self.access.is_cluster) {
                let (commands, replies) = redirected.entry(target).or_default();
                commands.extend([command(&[b"ASKING"]), (*original).clone()]);
                replies.push(reply);
            }
        }
        for (target, (commands, replies)) in redirected {
            match self.send(&target, commands, wait).await {
                Ok(new) => {
                    let mut new = new.into_iter();
                    for reply in replies {
                        let (Some(asking), Some(answer)) = (new.next(), new.next()) else { break };
                        *reply = if error(&asking).is_some() && error(&answer).is_some() { asking } else { answer };
                    }
                }
                // The replies remain ASK, so that the caller retries only these commands.
                Err(error) if error.is_retriable() => tracing::warn!(%error, "a redirected Redis command failed"),
                Err(error) => return Err(error),
            }
        }
        Ok(replies)
    }

    async fn exchange(&mut self, server: &Server, commands: Vec<Cmd>) -> Result<Vec<Reply>, DataError> {
        let replies = self.connection(server).await?.ask(commands).await;
        replies.inspect_err(|_| _ = self.connections.remove(server))
    }

    /// Sends commands, and waits for replicas. A `WAIT` that times out undoes nothing, so only `WAIT` is repeated.
    async fn send(
        &mut self,
        server: &Server,
        mut commands: Vec<Cmd>,
        wait: Option<(i64, i64)>,
    ) -> Result<Vec<Reply>, DataError> {
        let Some((wanted, timeout_ms)) = wait else { return self.exchange(server, commands).await };
        let wait = redis::cmd("WAIT").arg(wanted).arg(timeout_ms).clone();
        if !self.replicated.remove(server) {
            // Otherwise each restart of the task would add a copy of the batch while replicas are missing.
            check_replicas(self.exchange(server, vec![wait.clone()]).await?.last(), wanted)?;
        }
        commands.push(wait.clone());
        let mut replies = self.exchange(server, commands).await?;
        let (mut reply, began) = (replies.pop(), Instant::now());
        while matches!(reply, Some(Reply::Int(replicas)) if replicas < wanted) && began.elapsed() < REPLICATION_TIMEOUT
        {
            tracing::warn!(wanted, "the Redis sink is waiting for replicas");
            reply = self.exchange(server, vec![wait.clone()]).await?.pop();
        }
        check_replicas(reply.as_ref(), wanted)?;
        self.replicated.insert(server.clone());
        Ok(replies)
    }

    /// Runs a command on the node that has the key. An error of the server is returned as one.
    pub(super) async fn run(&mut self, key: &str, words: &[&[u8]]) -> Result<Reply, DataError> {
        let reply = self.reply(key, words).await?;
        error(&reply).map_or(Ok(reply), |error| Err(self.refusal(error)))
    }

    /// As [`Self::run`], but returns an error of the server as a reply.
    pub(super) async fn reply(&mut self, key: &str, words: &[&[u8]]) -> Result<Reply, DataError> {
        self.learn().await?;
        let node = self.owner(Slot::for_key(key));
        Ok(self.ask(node, &[&command(words)], None).await?.pop().unwrap_or(Reply::Nil))
    }

    /// The error of a server. In a cluster, one about the place of a slot passes with [`Self::learn`].
    pub(super) fn refusal(&self, error: String) -> DataError {
        let is_moved = ["ASK ", "MOVED "].iter().any(|begin| error.starts_with(begin));
        if self.access.is_cluster && is_moved { DataError::retriable(error) } else { refusal(error) }
    }
}
