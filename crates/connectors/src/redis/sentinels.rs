//! [`Sentinels`]: asks all Sentinels whether a primary is being replaced.
//!
//! Only the Sentinel that performs a failover knows of it before the promotion. The old primary accepts writes for
//! several more seconds, and then discards them.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_connect_api::DataError;
use ottla_connect_api::connector::Guard;
use ottla_env::time::Instant;
use redis::from_redis_value;

use super::access::{Access, Server};
use super::connection::{Connection, Reply, command, error, open, refusal};

/// Time for a Sentinel to answer.
const TIMEOUT: Duration = Duration::from_secs(5);
/// How often new Sentinels are discovered, and unreachable ones are tried again.
const DISCOVERY_INTERVAL: Duration = Duration::from_secs(30);
/// Unreachable Sentinels block writes for at most one part in this many.
const DISCOVERY_RATIO: u32 = 50;
/// The most Sentinels that are asked in addition to the configured ones.
const MAX_DISCOVERED: usize = if cfg!(test) { 2 } else { 32 };

type Fields = BTreeMap<String, String>;

/// What one Sentinel knows about a master.
#[derive(Debug)]
pub(super) struct View {
    pub(super) primary: Server,
    pub(super) is_failing_over: bool,
    /// Grows with each failover. `None` without permission for `SENTINEL MASTER`.
    epoch: Option<u64>,
}

fn address(fields: &Fields) -> Option<Server> {
    Some((fields.get("ip")?.clone(), fields.get("port")?.parse().ok()?))
}

pub(super) fn failover(master: &str) -> DataError {
    DataError::retriable(format!("a failover of {master} is in progress"))
}

pub(super) async fn connect(
    access: &Access,
    guard: Option<&dyn Guard>,
    sentinel: &Server,
) -> Result<Connection, DataError> {
    let access = Access { database: 0, timeout: access.timeout.min(TIMEOUT), ..access.clone() };
    // The credentials are those of the data nodes. A Sentinel gets them only if it requires a login.
    match open(&Access { password: None, ..access.clone() }, guard, sentinel).await {
        Err(error) if error.is_authentication => Ok(open(&access, guard, sentinel).await?),
        opened => Ok(opened?),
    }
}

pub(super) async fn view(connection: &mut Connection, (host, port): &Server, master: &str) -> Result<View, DataError> {
    // One pipeline, so that the epoch belongs to the address.
    let commands =
        [&b"MASTER"[..], b"GET-MASTER-ADDR-BY-NAME"].map(|verb| command(&[b"SENTINEL", verb, master.as_bytes()]));
    let mut replies = connection.ask(commands.into()).await?.into_iter();
    let state: Fields = replies.next().and_then(|state| from_redis_value(state).ok()).unwrap_or_default();
    let reply = replies.next().unwrap_or(Reply::Nil);
    if let Some(error) = error(&reply) {
        return Err(refusal(error));
    }
    let unknown = |_| DataError::needs_operator(format!("the Sentinel at {host}:{port} has no master named {master}"));
    let primary: Server = from_redis_value(reply).map_err(unknown)?;
    // After the promotion, the state describes the old primary until all replicas are reconfigured.
    let is_failing_over = state.get("flags").is_some_and(|flags| flags.contains("failover_in_progress"))
        && address(&state).as_ref() == Some(&primary);
    Ok(View { primary, is_failing_over, epoch: state.get("config-epoch").and_then(|epoch| epoch.parse().ok()) })
}

/// The configured Sentinels, and those that they know.
#[derive(Debug, Default)]
pub(super) struct Sentinels {
    /// Those that have not failed since the last discovery.
    connections: BTreeMap<Server, Option<Connection>>,
    next_discovery: Option<Instant>,
}

impl Sentinels {
    /// Fails if a Sentinel has replaced the primary, or is replacing it.
    pub(super) async fn confirm(
        &mut self,
        access: &Access,
        guard: Option<&dyn Guard>,
        primary: &Server,
    ) -> Result<(), DataError> {
        let Some(master) = &access.master else { return Ok(()) };
        let began = Instant::now();
        let discovers = self.connections.is_empty() || self.next_discovery.is_none_or(|at| began >= at);
        if discovers {
            self.discover(access, guard, master).await;
        }
        let views = self.views(access, guard, master).await;
        if discovers {
            self.next_discovery = Some(began + DISCOVERY_INTERVAL.max(began.elapsed() * DISCOVERY_RATIO));
        }
        verdict(&views, master, primary)
    }

    async fn discover(&mut self, access: &Access, guard: Option<&dyn Guard>, master: &str) {
        access.servers.iter().for_each(|server| _ = self.connections.entry(server.clone()).or_default());
        let mut is_complete = self.views(access, guard, master).await.iter().all(|view| view.epoch.is_some());
        let mut others: Vec<Fields> = Vec::new();
        if let Some(connection) = self.connections.values_mut().flatten().next() {
            let reply = connection.run(&[b"SENTINEL", b"SENTINELS", master.as_bytes()]).await;
            is_complete &= reply.is_ok();
            others = reply.ok().and_then(|reply| from_redis_value(reply).ok()).unwrap_or_default();
        }
        // Sentinels never forget each other, so the list includes those that were removed long ago.
        others.retain(|other| other.get("flags").is_none_or(|flags| !flags.contains("s_down")));
        others.retain(|other| address(other).is_some_and(|server| !access.servers.contains(&server)));
        if others.len() > MAX_DISCOVERED {
            tracing::warn!(
                master,
                limit = MAX_DISCOVERED,
                "too many Sentinels to discover, so a planned failover can lose records; list them in redis.uri"
            );
        }
        if !is_complete {
            tracing::warn!(
                master,
                "cannot check all Sentinels, so a planned failover can lose records; the user needs permission for \
                 SENTINEL MASTER and SENTINEL SENTINELS"
            );
        }
        others
            .iter()
            .take(MAX_DISCOVERED)
            .filter_map(address)
            .for_each(|server| _ = self.connections.entry(server).or_default());
    }

    async fn views(&mut self, access: &Access, guard: Option<&dyn Guard>, master: &str) -> Vec<View> {
        let ask = |(server, known): (Server, Option<Connection>)| async move {
            let answer = async {
                if let Some(mut connection) = known
                    && let Ok(view) = view(&mut connection, &server, master).await
                {
                    return Ok((view, connection));
                }
                let mut connection = connect(access, guard, &server).await?;
                Ok::<_, DataError>((view(&mut connection, &server, master).await?, connection))
            };
            (answer.await, server)
        };
        let mut views = Vec::new();
        for (answer, server) in join_all(std::mem::take(&mut self.connections).into_iter().map(ask)).await {
            match answer {
                Ok((view, connection)) => {
                    views.push(view);
                    self.connections.insert(server, Some(connection));
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot ask a Sentinel; a failover that it starts can lose records")
                }
            }
        }
        views
    }
}

/// Sentinels that have not learned of the latest failover do not count. Without epochs, all must agree.
fn verdict(views: &[View], master: &str, primary: &Server) -> Result<(), DataError> {
    let latest =
        views.iter().map(|view| view.epoch).max().ok_or_else(|| DataError::retriable("no Sentinel responds"))?;
    let current = || views.iter().filter(|view| view.epoch == latest);
    let agreeing = current().filter(|view| view.primary == *primary).count();
    if current().any(|view| view.is_failing_over) {
        Err(failover(master))
    } else if agreeing == views.len() || latest.is_some() && agreeing > 0 {
        Ok(())
    } else {
        Err(DataError::retriable("the primary has changed"))
    }
}
