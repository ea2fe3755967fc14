//! Finds topics, groups, subjects, connectors and queries by name.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_client::admin::acl::Operation;
use ottla_env::time;
use serde_json::{Value, json};

use super::action::Action;
use super::{connectors, schemas, sql};
use crate::fault::Fault;
use crate::parameters::{Arguments, Kind, may, must};
use crate::scope::Scope;
use crate::servers::Neighbour;

/// Time limit for one kind of resource.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Names returned for each kind, unless the request has a limit.
const DEFAULT_LIMIT: usize = 10;
const MAX_LIMIT: i64 = 100;
/// Suffix of the topic in which a SQL server stores its statements.
const COMMAND_TOPIC_SUFFIX: &str = "_command_topic";

pub(super) const ACTIONS: &[Action] = &[Action {
    name: "search_names",
    title: "Search by name",
    description: "Topics, groups, schema subjects, connectors and persistent queries whose names contain a text, \
                  best matches first. A kind that could not be searched has the reason in `not_searched`.",
    parameters: &[
        must("contains", Kind::Text, "Text to find, in any case"),
        may("kind", Kind::OneOf(&["topics", "groups", "schemas", "connectors", "queries"]), "Search only this kind"),
        may("limit", Kind::Number(1, MAX_LIMIT), "Maximum number of names of each kind; 10 by default"),
    ],
    route: "GET /search",
    run: Some(|scope, arguments| Box::pin(search(scope, arguments))),
    ..Action::READS
}];

#[derive(Debug, Clone, Copy)]
enum Resource {
    Topics,
    Groups,
    Schemas,
    Connectors,
    Queries,
}

/// Each kind with its name, and the action that the user's roles must allow.
const KINDS: [(Resource, &str, &str); 5] = [
    (Resource::Topics, "topics", "list_topics"),
    (Resource::Groups, "groups", "list_groups"),
    (Resource::Schemas, "schemas", "search_schemas"),
    (Resource::Connectors, "connectors", "list_connectors"),
    (Resource::Queries, "queries", "list_queries"),
];

/// The names of one kind that the user may list.
#[derive(Debug, Default)]
struct Listed {
    names: Vec<String>,
    /// Why names may be missing.
    warning: Option<String>,
}

impl FromIterator<String> for Listed {
    fn from_iter<I: IntoIterator<Item = String>>(names: I) -> Self {
        Self { names: names.into_iter().collect(), warning: None }
    }
}

async fn search(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let (text, only) = (arguments.required("contains").to_lowercase(), arguments.text("kind"));
    let limit = arguments.count("limit", DEFAULT_LIMIT);
    let mut searches = Vec::new();
    for (resource, kind, action) in KINDS {
        if only.as_deref().is_none_or(|only| only == kind) {
            searches.push(search_kind(&scope, (resource, kind, action), &text, limit));
        }
    }
    Ok(json!({ "results": join_all(searches).await }))
}

async fn search_kind(
    scope: &Scope,
    (resource, kind, action): (Resource, &str, &str),
    text: &str,
    limit: usize,
) -> Value {
    let listed = if scope.allows(action) {
        match time::timeout(TIMEOUT, Box::pin(list(scope, resource))).await {
            Ok(listed) => listed.map_err(|fault| fault.to_string()),
            Err(_) => Err(format!("no response within {} s", TIMEOUT.as_secs())),
        }
    } else {
        Err("your roles do not allow it".to_owned())
    };
    let not_searched = listed.as_ref().err().cloned();
    let Listed { mut names, warning } = listed.unwrap_or_default();
    keep_matches(&mut names, text);
    let total = names.len();
    names.truncate(limit);
    json!({ "kind": kind, "total": total, "names": names, "warning": warning, "not_searched": not_searched })
}

/// Keeps the names that contain a lowercase text, and sorts them: an equal name first, then those that start with the
/// text, and internal names last.
fn keep_matches(names: &mut Vec<String>, text: &str) {
    names.retain(|name| name.to_lowercase().contains(text));
    names.sort_by_cached_key(|name| {
        let lower = name.to_lowercase();
        (lower != text, !lower.starts_with(text), lower.starts_with('_'), lower)
    });
}

async fn list(scope: &Scope, resource: Resource) -> Result<Listed, Fault> {
    match resource {
        Resource::Topics => topics(scope).await,
        Resource::Groups => groups(scope).await,
        Resource::Schemas => subjects(scope).await,
        Resource::Connectors => connector_names(scope).await,
        Resource::Queries => queries(scope).await,
    }
}

async fn topics(scope: &Scope) -> Result<Listed, Fault> {
    let topics = scope.admin()?.list_topics().await?;
    let mut listed: Listed =
        topics.iter().filter(|topic| scope.shows_topic(&topic.name)).map(|topic| topic.name.to_string()).collect();
    if listed.names.len() < topics.len() {
        listed.warning = Some("your roles exclude some topics".to_owned());
    }
    Ok(listed)
}

async fn groups(scope: &Scope) -> Result<Listed, Fault> {
    let listing = scope.admin()?.group_listing().await?;
    let warning = super::groups::warning(&listing);
    Ok(Listed { names: listing.items.into_iter().map(|group| group.id).collect(), warning })
}

fn configured(server: Option<Neighbour>, what: &str) -> Result<Neighbour, Fault> {
    server.ok_or_else(|| Fault::invalid(format!("no {what} is configured")))
}

async fn subjects(scope: &Scope) -> Result<Listed, Fault> {
    configured(scope.servers().schema_registry, "schema registry")?;
    let registry = schemas::registry(scope, Operation::Describe).await?;
    Ok(schemas::subjects(&registry, None).await?.into_iter().collect())
}

async fn connector_names(scope: &Scope) -> Result<Listed, Fault> {
    // A request would start an embedded worker.
    if configured(scope.servers().connect, "Connect worker")?.is_in_use() == Some(false) {
        return Ok(Listed::default());
    }
    let names = connectors::worker(scope, Operation::Describe).await?.get("/connectors").await?;
    Ok(names.as_array().into_iter().flatten().filter_map(Value::as_str).map(str::to_owned).collect())
}

async fn queries(scope: &Scope) -> Result<Listed, Fault> {
    // A request would start an embedded server, and a server of another process may be embedded in a node too.
    match configured(scope.servers().sql, "SQL server")?.is_in_use() {
        Some(true) => {}
        Some(false) => return Ok(Listed::default()),
        None => {
            let topics = scope.admin()?.list_topics().await?;
            if !topics.iter().any(|topic| topic.name.ends_with(COMMAND_TOPIC_SUFFIX)) {
                return Err(Fault::invalid("the cluster has no SQL command topic that you may describe"));
            }
        }
    }
    let queries = sql::queries(&sql::server(scope, Operation::Describe).await?).await?;
    let persistent = queries.iter().filter(|query| query["queryType"] != "PUSH");
    Ok(persistent.filter_map(|query| query["id"].as_str()).map(str::to_owned).collect())
}
