//! Connectors of a Connect worker, with the addresses of Kafka Connect.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::join_all;
use hyper::{Method, StatusCode};
use ottla_admin::units::count;
use ottla_client::admin::acl::Operation;
use ottla_config::secrets::{HIDDEN, Passwords, Secrets, plugin_classes};
use ottla_http::{ApiError as _, path_segment};
use serde_json::{Map, Value, json};

use super::action::{Action, CHECK_CONNECTOR, Effect, Server};
use super::configs::DRY_RUN;
use super::preview::{PLAN, Preview};
use super::sink_topics::{self, Cluster};
use super::topics::CONTAINS;
use crate::fault::Fault;
use crate::parameters::{Arguments, Kind, Parameter, may, must};
use crate::scope::Scope;
use crate::servers::Asking;

const CONNECTOR: Parameter = must("connector", Kind::Text, "Connector name");
const CLASS: Parameter = must("class", Kind::Text, "Connector class");
const CONFIG: Parameter = must("config", Kind::Map, "Connector properties");

/// Maximum number of plugins whose types are requested for one connector. The properties of others are hidden.
const MAX_PLUGINS: usize = 16;

const CONNECT: Action = Action { server: Server::Connect, is_listed_command: true, ..Action::READS };

pub(super) const ACTIONS: &[Action] = &[
    Action {
        name: "list_connectors",
        title: "List connectors",
        description: "Connectors with their class, state and task states.",
        parameters: &[CONTAINS],
        route: "GET /connectors",
        command: "ottla connector list --contains={contains}",
        run: Some(|scope, arguments| Box::pin(list(scope, arguments))),
        ..CONNECT
    },
    Action {
        name: "describe_connector",
        title: "Describe a connector",
        description: "State, tasks, recent errors, configuration, topics and offsets of a connector, and the lag of a sink.",
        parameters: &[CONNECTOR],
        route: "GET /connectors/{connector}",
        command: "ottla connector describe {connector}",
        run: Some(|scope, arguments| Box::pin(describe(scope, arguments))),
        ..CONNECT
    },
    Action {
        name: "list_connector_classes",
        title: "List connector classes",
        description: "Classes that the worker can run.",
        parameters: &[may("all", Kind::Flag, "Include converters, transformations and predicates")],
        route: "GET /connector-classes",
        command: "ottla connector list-classes --all={all}",
        run: Some(|scope, arguments| Box::pin(classes(scope, arguments))),
        ..CONNECT
    },
    Action {
        name: CHECK_CONNECTOR,
        title: "Validate a connector configuration",
        description: "Lists each property of a class with its type, default and description, and reports invalid values. Does not create a connector.",
        parameters: &[CLASS, may("config", Kind::Map, "Connector properties")],
        route: "POST /connector-classes/{class}/check",
        command: "ottla connector check {class} --config={config}",
        run: Some(|scope, arguments| Box::pin(check(scope, arguments))),
        ..CONNECT
    },
    Action {
        name: "configure_connector",
        title: "Create a connector, or change its configuration",
        description: "Creates a connector, or replaces the configuration of an existing one.",
        effect: Effect::Destroys,
        parameters: &[
            CONNECTOR,
            CONFIG,
            may("create_only", Kind::Flag, "Fail if the connector already exists"),
            DRY_RUN,
            PLAN,
        ],
        route: "POST /connectors/{connector}",
        command: "ottla connector configure {connector} --config={config} --create-only={create_only}",
        preview: Some(|scope, arguments| Box::pin(preview_configure(scope, arguments))),
        run: Some(|scope, arguments| Box::pin(configure(scope, arguments))),
        ..CONNECT
    },
    Action {
        name: "start_connector",
        title: "Start a connector",
        description: "Starts a connector that is stopped or paused.",
        effect: Effect::Destroys,
        parameters: &[CONNECTOR],
        route: "POST /connectors/{connector}/start",
        command: "ottla connector start {connector}",
        run: Some(|scope, arguments| Box::pin(aim(scope, arguments, "resume"))),
        ..CONNECT
    },
    Action {
        name: "pause_connector",
        title: "Pause a connector",
        description: "Pauses a connector. Its tasks keep their connections.",
        effect: Effect::Destroys,
        parameters: &[CONNECTOR],
        route: "POST /connectors/{connector}/pause",
        command: "ottla connector pause {connector}",
        run: Some(|scope, arguments| Box::pin(aim(scope, arguments, "pause"))),
        ..CONNECT
    },
    Action {
        name: "stop_connector",
        title: "Stop a connector",
        description: "Stops a connector and its tasks. Its offsets can then be changed.",
        effect: Effect::Destroys,
        parameters: &[CONNECTOR],
        route: "POST /connectors/{connector}/stop",
        command: "ottla connector stop {connector}",
        run: Some(|scope, arguments| Box::pin(aim(scope, arguments, "stop"))),
        ..CONNECT
    },
    Action {
        name: "restart_connector",
        title: "Restart a connector",
        description: "Restarts a connector and its tasks, or a single task.",
        effect: Effect::Destroys,
        parameters: &[
            CONNECTOR,
            may("task", Kind::Number(0, 1_000_000), "Only this task"),
            may("only_failed", Kind::Flag, "Restart only failed instances"),
        ],
        route: "POST /connectors/{connector}/restart",
        command: "ottla connector restart {connector} --task={task} --only-failed={only_failed}",
        run: Some(|scope, arguments| Box::pin(restart(scope, arguments))),
        ..CONNECT
    },
    Action {
        name: "alter_connector_offsets",
        title: "Change the offsets of a connector",
        description: "Sets offsets of a stopped connector: a list of objects with `partition` and `offset`, as returned when describing the connector. A null offset deletes the stored offset.",
        effect: Effect::Destroys,
        parameters: &[CONNECTOR, must("offsets", Kind::Document, "List of offsets in JSON"), DRY_RUN, PLAN],
        route: "POST /connectors/{connector}/offsets",
        command: "ottla connector set-offsets {connector} --offsets={offsets}",
        preview: Some(|scope, arguments| Box::pin(preview_offsets(scope, arguments))),
        run: Some(|scope, arguments| Box::pin(alter_offsets(scope, arguments))),
        ..CONNECT
    },
    Action {
        name: "reset_connector_offsets",
        title: "Delete the offsets of a connector",
        description: "Deletes all stored offsets of a stopped connector. It then starts like a new connector.",
        effect: Effect::Destroys,
        parameters: &[CONNECTOR, DRY_RUN, PLAN],
        route: "POST /connectors/{connector}/forget-offsets",
        command: "ottla connector forget-offsets {connector}",
        preview: Some(|scope, arguments| Box::pin(preview_offsets(scope, arguments))),
        run: Some(|scope, arguments| Box::pin(forget_offsets(scope, arguments))),
        ..CONNECT
    },
    Action {
        name: "delete_connector",
        title: "Delete a connector",
        description: "Deletes a connector. Its topics and offsets are kept.",
        effect: Effect::Destroys,
        parameters: &[CONNECTOR, DRY_RUN, PLAN],
        route: "POST /connectors/{connector}/delete",
        command: "ottla connector delete {connector}",
        preview: Some(|scope, arguments| Box::pin(preview_delete(scope, arguments))),
        run: Some(|scope, arguments| Box::pin(delete(scope, arguments))),
        ..CONNECT
    },
];

pub(super) async fn worker(scope: &Scope, operation: Operation) -> Result<Asking, Fault> {
    let missing = "no Connect worker is configured: use --connect URL, or set ottla.console.connect on the node";
    scope.asking(|servers| servers.connect, operation).await?.ok_or_else(|| Fault::new(StatusCode::NOT_FOUND, missing))
}

fn path(arguments: &Arguments) -> String {
    format!("/connectors/{}", path_segment(&arguments.required(CONNECTOR.name())))
}

/// A connector in a list.
fn listed(name: &str, connector: &Value) -> Value {
    let (info, status) = (&connector["info"], &connector["status"]);
    let tasks = status["tasks"].as_array().cloned().unwrap_or_default();
    let failed = tasks.iter().filter(|task| task["state"] == "FAILED").count();
    let units = tasks.iter().chain([&status["connector"]]);
    json!({
        "connector": name,
        "class": info["config"]["connector.class"],
        "type": info["type"],
        "state": status["connector"]["state"],
        "tasks": tasks.len(),
        "failed_tasks": failed,
        "topics": info["config"].get("topics").cloned(),
        "diagnostics": units.filter_map(|unit| unit["diagnostics"].as_array()).map(Vec::len).sum::<usize>(),
    })
}

/// All connectors with their configurations and states.
pub(super) async fn all(worker: &Asking) -> Result<Map<String, Value>, Fault> {
    let found = worker.get("/connectors?expand=info&expand=status").await?;
    Ok(match found {
        Value::Object(found) => found,
        _ => Map::new(),
    })
}

async fn list(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let part = arguments.text(CONTAINS.name()).map(|part| part.to_lowercase());
    let found = all(&worker(&scope, Operation::Describe).await?).await?;
    let wanted = found.iter().filter(|(name, _)| part.as_deref().is_none_or(|part| name.to_lowercase().contains(part)));
    Ok(wanted.map(|(name, connector)| listed(name, connector)).collect())
}

/// Whether the user may configure connectors, and so see the passwords in their configurations.
async fn sees_secrets(scope: &Scope) -> Result<bool, Fault> {
    if scope.is_read_only() || !scope.configures_connectors() {
        return Ok(false);
    }
    match worker(scope, Operation::Alter).await {
        Ok(_) => Ok(true),
        Err(fault) if fault.status() == StatusCode::FORBIDDEN => Ok(false),
        // Users who may change the configuration must not get it without its passwords.
        Err(fault) => Err(fault),
    }
}

fn texts(config: &Value) -> BTreeMap<String, String> {
    let properties = config.as_object().into_iter().flatten();
    properties.map(|(name, value)| (name.clone(), value.as_str().unwrap_or_default().to_owned())).collect()
}

/// The secrets of a configuration, and the plugins whose property types the worker did not return.
async fn secrets(worker: Option<&Asking>, config: &BTreeMap<String, String>) -> (Secrets, Vec<String>) {
    let classes: Vec<String> = plugin_classes(config).into_iter().map(str::to_owned).collect();
    let requests: Vec<_> = classes
        .iter()
        .take(MAX_PLUGINS)
        .cloned()
        .map(|class| async move {
            let keys = worker?.get(&format!("/connector-plugins/{}/config", path_segment(&class))).await.ok()?;
            let keys = keys.as_array()?.iter().filter(|key| key["type"] == "PASSWORD");
            Some((class, keys.filter_map(|key| key["name"].as_str().map(str::to_owned)).collect()))
        })
        .collect();
    let passwords: Passwords = join_all(requests).await.into_iter().flatten().collect();
    let unknown = classes.into_iter().filter(|class| !passwords.contains_key(class)).collect();
    (Secrets::of_connector(config, &passwords), unknown)
}

/// The secrets among the arguments of a change. The worker is asked only for users who may configure connectors.
pub async fn given_secrets(scope: &Scope, action: &Action, arguments: Option<&Arguments>) -> Secrets {
    let config: BTreeMap<_, _> = arguments.into_iter().flat_map(|arguments| arguments.map(CONFIG.name())).collect();
    if action.server != Server::Connect || action.effect == Effect::Reads || config.is_empty() {
        return Secrets::default();
    }
    let worker = if scope.configures_connectors() { worker(scope, Operation::Describe).await.ok() } else { None };
    secrets(worker.as_ref(), &config).await.0
}

/// The configuration of a connector for those who may read it, and not change it.
pub fn without_secrets(config: &Value, secrets: &Secrets) -> Value {
    let one = |(name, value): (&String, &Value)| {
        (name.clone(), if secrets.names.contains(name) { json!(HIDDEN) } else { value.clone() })
    };
    Value::Object(config.as_object().into_iter().flatten().map(one).collect())
}

/// Removes secrets from all texts of a status or of offsets.
fn redact(value: &mut Value, secrets: &Secrets) {
    match value {
        Value::String(text) => *text = secrets.redact(text),
        Value::Array(values) => values.iter_mut().for_each(|value| redact(value, secrets)),
        Value::Object(fields) => {
            let texts = fields.iter_mut().filter(|(name, _)| !["state", "worker_id"].contains(&name.as_str()));
            texts.for_each(|(_, value)| redact(value, secrets));
        }
        _ => {}
    }
}

async fn describe(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let (worker, path, name) =
        (worker(&scope, Operation::Describe).await?, path(&arguments), arguments.required(CONNECTOR.name()));
    let info = worker.get(&path).await?;
    // A connector that was just created has no status yet.
    let mut status = worker.find(&format!("{path}/status")).await?.unwrap_or_default();
    let topics = worker.find(&format!("{path}/topics")).await?.unwrap_or_default();
    // Older workers do not return offsets.
    let mut offsets =
        worker.get(&format!("{path}/offsets")).await.map(|found| found["offsets"].clone()).unwrap_or_default();
    let group = info["config"].get("consumer.override.group.id").and_then(Value::as_str);
    let group = group.map_or_else(|| format!("connect-{name}"), str::to_owned);
    let is_sink = info["type"] == "sink";
    let mut config = info["config"].clone();
    let (mut lag, mut warnings) = (None, Vec::new());
    if is_sink {
        match sink_topics::cluster(&scope, &worker, &config).await {
            Cluster::Same(existing) => {
                lag = sink_topics::lag(&scope, &group, &config, &existing).await;
                // A sink that has received records probably has the right topics.
                if topics[name.as_str()]["topics"][0].is_null() {
                    warnings = sink_topics::warnings(&config, &existing);
                }
            }
            Cluster::Other(warning) => warnings.push(warning),
            Cluster::Unknown => {}
        }
    }
    let (secrets, unknown_plugins) = secrets(Some(&worker), &texts(&config)).await;
    redact(&mut status, &secrets);
    if !sees_secrets(&scope).await? {
        config = without_secrets(&config, &secrets);
        redact(&mut offsets, &secrets);
    }
    Ok(json!({
        "connector": name,
        "type": info["type"],
        "config": config,
        "secret_properties": secrets.names,
        "plugins_without_types": unknown_plugins,
        "state": status["connector"],
        "tasks": status["tasks"],
        "topics": topics[name.as_str()]["topics"],
        "offsets": offsets,
        "group": is_sink.then_some(group),
        "lag": lag,
        "warnings": warnings,
    }))
}

async fn classes(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let path = if arguments.flag("all") { "/connector-plugins?connectorsOnly=false" } else { "/connector-plugins" };
    worker(&scope, Operation::Describe).await?.get(path).await
}

async fn check(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let class = arguments.required(CLASS.name());
    let mut config: Map<String, Value> = arguments.map("config").into_iter().map(|(k, v)| (k, v.into())).collect();
    config.insert("connector.class".to_owned(), class.clone().into());
    // Workers require a name, which a check does not need.
    config.entry("name").or_insert_with(|| "check".into());
    // The name of a class may be short, but a worker wants the same one in both places.
    let path = format!("/connector-plugins/{}/config/validate", path_segment(&class));
    // The worker connects to the addresses in the configuration.
    let checked =
        worker(&scope, Operation::Alter).await?.send(Method::PUT, &path, Some(&Value::Object(config))).await?;
    let property = |property: &Value| {
        let (definition, value) = (&property["definition"], &property["value"]);
        json!({
            "name": definition["name"],
            "type": definition["type"],
            "required": definition["required"],
            "default": definition["default_value"],
            "importance": definition["importance"],
            "doc": definition["documentation"],
            "group": definition["group"],
            "label": definition["display_name"],
            "value": value["value"],
            "choices": value["recommended_values"],
            "errors": value["errors"],
            "visible": value["visible"],
        })
    };
    let properties: Vec<Value> = checked["configs"].as_array().into_iter().flatten().map(property).collect();
    Ok(json!({ "class": class, "errors": checked["error_count"], "properties": properties }))
}

/// The stored configuration of a connector without its secrets, and those secrets.
async fn stored(worker: &Asking, arguments: &Arguments) -> Result<(Value, Secrets), Fault> {
    let info = worker.get(&path(arguments)).await?;
    let (secrets, _) = secrets(Some(worker), &texts(&info["config"])).await;
    Ok((without_secrets(&info["config"], &secrets), secrets))
}

async fn preview_configure(scope: Arc<Scope>, arguments: Arguments) -> Result<Preview, Fault> {
    let (worker, name) = (worker(&scope, Operation::Alter).await?, arguments.required(CONNECTOR.name()));
    let config = match stored(&worker, &arguments).await {
        Err(fault) if fault.is_missing() => {
            return Ok(Preview::default().saying([format!("Creates connector {name}.")]));
        }
        found => found?.0,
    };
    if arguments.flag("create_only") {
        return Err(Fault::new(StatusCode::CONFLICT, format!("connector {name} already exists: choose another name")));
    }
    let new = BTreeMap::from_iter(arguments.map(CONFIG.name()));
    let removed = Vec::from_iter(texts(&config).into_keys().filter(|key| key != "name" && !new.contains_key(key)));
    Ok(Preview::of(config)
        .saying([format!("Replaces the configuration of connector {name}.")])
        .saying((!removed.is_empty()).then(|| format!("Removes {}.", removed.join(", ")))))
}

async fn configure(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let config: Map<String, Value> = arguments.map(CONFIG.name()).into_iter().map(|(k, v)| (k, v.into())).collect();
    if let Some((name, _)) = config.iter().find(|(_, value)| **value == HIDDEN) {
        return Err(Fault::invalid(format!("{name} contains the placeholder {HIDDEN}: enter the real value")));
    }
    let (worker, mut config) = (worker(&scope, Operation::Alter).await?, Value::Object(config));
    // A properties file keeps trailing spaces, and the worker compares both names exactly.
    if let Some(Value::String(name)) = config.get_mut("name") {
        *name = name.trim().to_owned();
    }
    // The topics are listed first, because the sink's consumer may create a missing one.
    let cluster = sink_topics::cluster(&scope, &worker, &config).await;
    let mut stored = if arguments.flag("create_only") {
        let request = json!({ "name": arguments.required(CONNECTOR.name()), "config": config });
        worker.send(Method::POST, "/connectors", Some(&request)).await?
    } else {
        worker.send(Method::PUT, &format!("{}/config", path(&arguments)), Some(&config)).await?
    };
    match cluster {
        Cluster::Same(topics) if stored["type"] == "sink" => {
            stored["warnings"] = json!(sink_topics::warnings(&config, &topics));
        }
        Cluster::Other(warning) if stored.is_object() => stored["warnings"] = json!([warning]),
        _ => {}
    }
    Ok(stored)
}

async fn aim(scope: Arc<Scope>, arguments: Arguments, how: &str) -> Result<Value, Fault> {
    worker(&scope, Operation::Alter).await?.send(Method::PUT, &format!("{}/{how}", path(&arguments)), None).await?;
    Ok(json!({ "connector": arguments.required(CONNECTOR.name()), "done": how }))
}

async fn restart(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let path = match arguments.number("task") {
        Some(task) => format!("{}/tasks/{task}/restart", path(&arguments)),
        None => format!("{}/restart?includeTasks=true&onlyFailed={}", path(&arguments), arguments.flag("only_failed")),
    };
    worker(&scope, Operation::Alter).await?.send(Method::POST, &path, None).await?;
    Ok(json!({ "connector": arguments.required(CONNECTOR.name()), "done": "restart" }))
}

async fn preview_offsets(scope: Arc<Scope>, arguments: Arguments) -> Result<Preview, Fault> {
    let (worker, name) = (worker(&scope, Operation::Alter).await?, arguments.required(CONNECTOR.name()));
    let (config, secrets) = stored(&worker, &arguments).await?;
    let mut found = worker.get(&format!("{}/offsets", path(&arguments))).await?;
    redact(&mut found, &secrets);
    // Workers return the offsets in any order.
    let mut offsets = found["offsets"].as_array().cloned().unwrap_or_default();
    offsets.sort_by_cached_key(Value::to_string);
    let partitions = count(offsets.len(), "partition");
    let sentence = match arguments.text("offsets") {
        Some(_) => format!("Sets the given offsets of connector {name}, which has offsets in {partitions}."),
        None => format!("Deletes the offsets of connector {name} in {partitions}."),
    };
    Ok(Preview::of((config, offsets)).saying([sentence]))
}

async fn alter_offsets(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    let offsets: Value = serde_json::from_str(&arguments.required("offsets"))
        .map_err(|error| Fault::invalid(format!("the offsets are not valid JSON: {error}")))?;
    let path = format!("{}/offsets", path(&arguments));
    worker(&scope, Operation::Alter).await?.send(Method::PATCH, &path, Some(&json!({ "offsets": offsets }))).await
}

async fn forget_offsets(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    worker(&scope, Operation::Alter).await?.send(Method::DELETE, &format!("{}/offsets", path(&arguments)), None).await
}

async fn preview_delete(scope: Arc<Scope>, arguments: Arguments) -> Result<Preview, Fault> {
    let (config, _) = stored(&worker(&scope, Operation::Alter).await?, &arguments).await?;
    let (name, class) = (arguments.required(CONNECTOR.name()), config["connector.class"].as_str().unwrap_or_default());
    Ok(Preview::of(&config).saying([format!("Deletes connector {name} of class {class}, and its configuration.")]))
}

async fn delete(scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
    worker(&scope, Operation::Alter).await?.send(Method::DELETE, &path(&arguments), None).await?;
    Ok(json!({ "connector": arguments.required(CONNECTOR.name()), "deleted": true }))
}
