//! Fences the tasks that a source connector had before it made others (KIP-618): they cannot write any more, even if
//! their worker does not know yet that it has lost them.
//!
//! The worker of the connector does it, and tasks wait for the record that says so. Kafka's workers read and write the
//! same record, but ask the leader of their group to fence. So does this worker while they share a group.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use ottla_client::{Cluster, Producer};
use ottla_connect_api::DataError;
use ottla_connect_api::config::Config;
use ottla_env::{time, watch};
use ottla_http::{Call, HttpClient, Method, path_segment};

use super::task_error::TaskError;
use crate::runtime::change;
use crate::runtime::context::Context;
use crate::runtime::fault::Fault;
use crate::runtime::group::Fencer;
use crate::runtime::state::{State, Unit, UnitState};

/// How long a task waits before it looks whether its connector has failed.
const PATIENCE: Duration = Duration::from_secs(30);
/// Most tasks that are fenced at once.
const CONCURRENT: usize = 16;

/// Fences earlier tasks whenever the connector has made others. Returns only an error.
pub(super) async fn keep_fenced(context: &Context, unit: &Unit, connector: &Config) -> Result<Infallible, TaskError> {
    let mut state = context.journal.subscribe();
    loop {
        let is_pending = |state: &Arc<State>| state.generation(&unit.connector).is_pending;
        if !context.config.is_exactly_once || state.wait_for(is_pending).await.is_err() {
            return std::future::pending().await;
        }
        // The worker that has left a group with others begins again.
        if context.role.borrow().fencer != Fencer::OfConnector {
            return std::future::pending().await;
        }
        let fenced = fence(context, &unit.connector, connector).await;
        fenced.map_err(|fault| DataError::new(fault.message))?;
    }
}

/// Waits until no earlier task of a connector can write. The tasks of this generation may begin then.
pub(super) async fn fenced(
    context: &Context,
    name: &Arc<str>,
    connector: &Config,
    generation: u64,
) -> Result<(), Fault> {
    let fencer = context.role.borrow().fencer.clone();
    match fencer {
        Fencer::Here => fence(context, name, connector).await,
        Fencer::Leader(url) => ask_leader(&url, name).await,
        Fencer::OfConnector => by_connector(context.journal.subscribe(), name, generation, PATIENCE).await,
    }
}

/// Waits until the worker of the connector has fenced. The worker of a failed connector may never fence.
async fn by_connector(
    mut states: watch::Receiver<Arc<State>>,
    name: &Arc<str>,
    generation: u64,
    patience: Duration,
) -> Result<(), Fault> {
    let is_fenced = |state: &Arc<State>| {
        let known = state.generation(name);
        known.number != generation || !known.is_pending
    };
    let connector = Unit::connector(Arc::clone(name));
    loop {
        if let Ok(fenced) = time::timeout(patience, states.wait_for(is_fenced)).await {
            return fenced.map(drop).map_err(|_| Fault::stops());
        }
        if states.borrow().status(&connector).is_some_and(|status| status.state == UnitState::Failed) {
            let cause = "the task is waiting for its connector to fence earlier tasks, but the connector has failed: restart it";
            return Err(Fault::new(500, cause));
        }
    }
}

async fn ask_leader(url: &str, name: &str) -> Result<(), Fault> {
    let failed = |cause: String| Fault::new(500, format!("the leader at {url} failed to fence earlier tasks: {cause}"));
    let leader = HttpClient::new(url, None).map_err(|error| failed(error.to_string()))?;
    let path = format!("/connectors/{}/fence", path_segment(name));
    let call = Call { method: Method::PUT, path: &path, body: Some("{}"), media_type: "application/json" };
    match leader.send(&call).await {
        Ok((200..=299, _)) => Ok(()),
        Ok((status, body)) => Err(failed(format!("status {status}: {}", String::from_utf8_lossy(&body)))),
        Err(error) => Err(failed(error.to_string())),
    }
}

/// Fences the tasks that a source connector had before the present ones, unless that has happened.
pub(crate) async fn fence(context: &Context, name: &Arc<str>, connector: &Config) -> Result<(), Fault> {
    loop {
        let state = context.journal.state();
        let (generation, tasks) = (state.generation(name), state.connector(name).map_or(0, |(c, _)| c.tasks.len()));
        if !generation.is_pending {
            return Ok(());
        }
        let earlier = generation.fenced.unwrap_or_default();
        // A single task fences the one before by itself: both have the same transactional id.
        if earlier > 0 && (earlier, tasks) != (1, 1) {
            wait_for_end(context, name).await;
            fence_tasks(context, name, connector, earlier).await?;
        }
        let (name, number) = (Arc::clone(name), generation.number);
        if context.journal.change(move |state| change::fenced(state, &name, number)).await? {
            return Ok(());
        }
    }
}

/// Waits a while until the earlier tasks have committed what they have.
async fn wait_for_end(context: &Context, name: &str) {
    let mut state = context.journal.subscribe();
    let ended = state.wait_for(|state| !state.task_statuses(name).any(|(_, status)| status.is_active()));
    let _ = time::timeout(context.config.shutdown_timeout, ended).await;
}

/// Takes the transactional ids of the first tasks away from their producers, and aborts their transactions.
async fn fence_tasks(context: &Context, name: &Arc<str>, connector: &Config, tasks: usize) -> Result<(), Fault> {
    let producer = |task| context.config.transactional_producer(connector, &Unit::task(Arc::clone(name), task), None);
    let first = producer(0).map_err(ottla_client::Error::from)?;
    let cluster = Cluster::connect(&first.client).await?;
    let fence = |task| {
        let (config, cluster) = (producer(task), cluster.clone());
        async move { Producer::with_cluster(config?, cluster)?.init_transactions().await }
    };
    stream::iter(0..tasks).map(fence).buffer_unordered(CONCURRENT).try_collect::<()>().await?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use ottla_env::task::Runtime;

    use super::*;
    use crate::runtime::record::Record;
    use crate::runtime::state::Status;

    #[test]
    fn a_task_does_not_wait_for_a_connector_that_has_failed() {
        let name = "a".to_owned();
        let mut state = State::default();
        state.replay(Record::Connector { name: name.clone(), config: Some(Config::default()) });
        state.replay(Record::Task { name: name.clone(), task: 0, config: Config::default() });
        state.replay(Record::Commit { name: name.clone(), tasks: 1 });
        let (generation, connector) = (state.generation(&name).number, Arc::from(name.as_str()));
        let status = Status {
            state: UnitState::Failed,
            trace: None,
            worker_id: String::new(),
            generation: 0,
            version: None,
            failures: None,
            diagnostics: Vec::new(),
            stalled: None,
        };
        let failed = Record::Status { unit: Unit::connector(Arc::clone(&connector)), status: Some(status) };
        Runtime::new(1).unwrap().block_on(async {
            let (states, hears) = watch::channel(Arc::new(state.clone()));
            let waiting = by_connector(hears.clone(), &connector, generation, Duration::from_millis(1));
            assert!(time::timeout(Duration::from_millis(20), waiting).await.is_err(), "it may fence soon");
            state.replay(failed);
            states.send_replace(Arc::new(state.clone()));
            let waiting = by_connector(hears.clone(), &connector, generation, Duration::from_millis(1));
            assert!(waiting.await.unwrap_err().message.contains("has failed"));
            state.replay(Record::Fenced { name, tasks: 1 });
            states.send_replace(Arc::new(state));
            assert!(by_connector(hears, &connector, generation, Duration::from_millis(1)).await.is_ok());
        });
    }
}
