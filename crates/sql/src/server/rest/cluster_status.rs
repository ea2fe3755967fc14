//! `/clusterStatus`: the servers of the service with their tasks.

use ottla_client::rights::{Actor, Operation};
use ottla_env::diagnostic::Diagnostic;
use ottla_env::time;
use serde_json::{Map, Value as Json, json};

use super::describe;
use super::form::WITH_DIAGNOSTICS;
use crate::server::access;
use crate::server::engine::Engine;
use crate::server::fault::Fault;
use crate::server::reports::{QUERIES, QUERY_FAILED};
use crate::server::warnings::{lists, objects};

/// The query of a request that wants this server alone.
pub(super) const OWN: &str = "own";

/// Describes this server with the queries that a user sees, and with `is_for_all` asks the others. One that does not
/// answer is not alive.
pub(super) async fn answer(engine: &Engine, actor: &Actor, is_for_all: bool, login: Option<&str>) -> Json {
    let mut own = own(engine, actor);
    own[QUERIES] = json!(engine.query_reports(actor).await);
    let mut answer = json!({ "clusterStatus": { engine.config.host(): own } });
    if is_for_all {
        let (others, warning) = Box::pin(engine.statuses_of_others(login)).await;
        for (host, status) in others {
            answer["clusterStatus"][host] = status.unwrap_or_else(|_| server(false, Map::new()));
        }
        if warning.is_some() {
            answer["warnings"] = objects(warning).into();
        }
    }
    answer
}

/// The warnings that this server's tasks add to a pull query of another server. `keeper` materializes the topic.
pub(super) fn warnings(
    engine: &Engine,
    actor: &Actor,
    topic: &str,
    keeper: Option<&str>,
    query: Option<&str>,
) -> Result<Json, Fault> {
    access::check(actor, Operation::Read, [topic])?;
    let state = engine.journal.state();
    let keeper = keeper.filter(|id| state.queries.contains_key(*id) && state.sees_query(actor, id));
    let mut warnings = engine.upstream_warnings(keeper, topic, actor);
    warnings.extend(
        engine.check_valid(topic, actor).err().map(|fault| Diagnostic::warning(QUERY_FAILED, "", fault.message)),
    );
    let mut lists = lists(&warnings);
    Ok(if query == Some(WITH_DIAGNOSTICS) { lists } else { lists["warnings"].take() })
}

fn own(engine: &Engine, actor: &Actor) -> Json {
    let state = engine.journal.state();
    let tasks = |id: &String| engine.queries.get(id).map(|running| (id.clone(), describe::tasks(&running)));
    server(true, state.queries.keys().filter(|id| state.sees_query(actor, id)).filter_map(tasks).collect())
}

fn server(is_alive: bool, queries: Map<String, Json>) -> Json {
    json!({
        "hostAlive": is_alive, "lastStatusUpdateMs": time::wall_clock_ms(), "activeStandbyPerQuery": queries,
        "hostStoreLags": { "stateStoreLags": {}, "updateTimeMs": 0 },
    })
}
