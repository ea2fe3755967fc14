//! `/connectors`.

use std::sync::Arc;

use ottla_connect_api::config::Config;
use ottla_http::{Answer, StatusCode, path_segment};
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::{Call, Ready, shown};
use crate::runtime::access;
use crate::runtime::change;
use crate::runtime::context::Context;
use crate::runtime::definitions::{self, CLASS, NAME};
use crate::runtime::fault::Fault;
use crate::runtime::given::Given;
use crate::runtime::login;
use crate::runtime::record::{MAX_TASKS, Record};
use crate::runtime::state::{State, Target};
use crate::runtime::units::fence;

/// The body that creates a connector.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Posted {
    #[serde(default)]
    name: String,
    config: Given,
    initial_state: Option<String>,
}

/// Answers below `/connectors`, offsets aside.
pub(super) async fn answer(ready: &Ready, call: &Call<'_>) -> Result<Answer, Fault> {
    let context = &ready.context;
    let path = call.path.get(1..).unwrap_or_default();
    if let Some(refusal) = context.role.borrow().refusal.clone() {
        return Err(Fault::new(500, refusal));
    }
    let state = || context.journal.state();
    match (call.method.as_str(), path) {
        ("GET", []) => list(context, call),
        ("POST", []) => create(context, call).await,
        ("GET", [name]) => shown::info(context, &state(), name).map(Answer::ok),
        ("DELETE", [name]) => {
            let name = (*name).to_owned();
            context.journal.change(move |state| change::delete(state, &name)).await?;
            context.journal.write(state().deleted_statuses()).await;
            Ok(Answer::nothing())
        }
        ("GET", [name, "config"]) => Ok(Answer::ok(json!(config_of(&state(), name)?.0))),
        ("PUT", [name, "config"]) => configure(context, name, named(name, call.read::<Given>()?.into_config())?).await,
        ("PATCH", [name, "config"]) => {
            let patched = change::patched(&state(), name, &call.read::<Given>()?.0)?;
            configure(context, name, named(name, patched)?).await
        }
        ("GET", [name, "status"]) => shown::status(context, &state(), name, &[]).map(Answer::ok),
        ("POST", [name, "restart"]) => restart(context, call, name).await,
        ("PUT", [name, "pause"]) => aim(context, name, Target::Paused).await.map(|()| accepted()),
        ("PUT", [name, "resume"]) => aim(context, name, Target::Started).await.map(|()| accepted()),
        ("PUT", [name, "stop"]) => aim(context, name, Target::Stopped).await.map(|()| Answer::nothing()),
        ("GET", [name, "tasks"]) => tasks(&state(), name),
        // Workers of Apache Kafka send these to the leader of the group.
        ("POST", [name, "tasks"]) if context.config.shares_group => take_tasks(context, name, call.read()?).await,
        ("PUT", [name, "fence"]) if context.config.shares_group => {
            let config = context.providers.resolve(&*config_of(&state(), name)?).await?;
            fence(context, &(*name).into(), &config).await?;
            Ok(Answer::nothing())
        }
        ("GET", [name, "tasks", task, "status"]) => {
            shown::task_status(context, &state(), name, number(task)?).map(Answer::ok)
        }
        ("POST", [name, "tasks", task, "restart"]) => restart_task(context, name, number(task)?).await,
        ("GET", [name, "topics"]) => {
            let topics: Vec<String> = state().topics(name).cloned().collect();
            Ok(Answer::ok(json!({ *name: { "topics": topics } })))
        }
        ("PUT", [name, "topics", "reset"]) => {
            let forget =
                |topic: &String| Record::Topic { connector: (*name).to_owned(), topic: topic.clone(), task: None };
            let records = state().topics(name).map(forget).collect();
            context.journal.write(records).await;
            Ok(accepted())
        }
        (_, [] | [_] | [_, "config" | "status" | "restart" | "pause" | "resume" | "stop" | "tasks" | "topics"]) => {
            Err(Fault::no_method())
        }
        _ => Err(Fault::no_address()),
    }
}

fn number(task: &str) -> Result<usize, Fault> {
    task.parse().map_err(|_| Fault::no_address())
}

fn config_of(state: &State, name: &str) -> Result<Arc<Config>, Fault> {
    state.connector(name).map(|(_, config)| Arc::clone(config)).ok_or_else(|| Fault::no_connector(name))
}

/// A configuration with the name of its connector.
fn named(name: &str, mut config: Config) -> Result<Config, Fault> {
    match config.0.get(NAME.name) {
        Some(other) if other != name => {
            let cause =
                format!("Connector name configuration ({other}) doesn't match connector name in the URL ({name})");
            Err(Fault::new(400, cause))
        }
        _ => {
            config.0.insert(NAME.name.to_owned(), name.to_owned());
            Ok(config)
        }
    }
}

/// Refuses a configuration that cannot be used.
pub(crate) async fn check(context: &Context, config: &Config) -> Result<(), Fault> {
    if !config.0.contains_key(CLASS.name) {
        return Err(Fault::new(400, "Connector config contains no connector type"));
    }
    let checked = definitions::check(context, context.plugins.of(config)?, config, None).await;
    let errors: Vec<&String> = checked.iter().flat_map(|checked| &checked.errors).collect();
    if errors.is_empty() { Ok(()) } else { Err(Fault::invalid(errors.into_iter())) }
}

fn list(context: &Context, call: &Call<'_>) -> Result<Answer, Fault> {
    let state = context.journal.state();
    let expand: Vec<&str> = call.query.all("expand").collect();
    if expand.is_empty() {
        return Ok(Answer::ok(state.connectors().map(|(name, _)| json!(**name)).collect()));
    }
    let mut all = Map::new();
    for (name, _) in state.connectors() {
        let mut shown = Map::new();
        for part in &expand {
            let value = match *part {
                "info" => shown::info(context, &state, name),
                // A connector that was just created has none yet.
                "status" => shown::status(context, &state, name, &[]).or(Ok(Value::Null)),
                _ => continue,
            };
            shown.insert((*part).to_owned(), value?);
        }
        all.insert(name.to_string(), Value::Object(shown));
    }
    Ok(Answer::ok(Value::Object(all)))
}

async fn create(context: &Context, call: &Call<'_>) -> Result<Answer, Fault> {
    let Posted { name, config, initial_state } = call.read()?;
    let target = match initial_state.map(|state| state.to_ascii_uppercase()).as_deref() {
        None => None,
        Some("RUNNING") => Some(Target::Started),
        Some("PAUSED") => Some(Target::Paused),
        Some("STOPPED") => Some(Target::Stopped),
        Some(other) => return Err(Fault::new(400, format!("{other} is not a valid initial state"))),
    };
    let name = name.trim().to_owned();
    let config = named(&name, config.into_config())?;
    access::check_files(context, &name, &config).await.map_err(|refusal| Fault::new(400, refusal.message))?;
    check(context, &config).await?;
    access::check(context, &name, &config).await?;
    login::check(context, &config).await?;
    let created = name.clone();
    context.journal.change(move |state| change::create(state, &created, &config, target)).await?;
    created_answer(context, &name)
}

/// The worker does it soon.
fn accepted() -> Answer {
    Answer { status: StatusCode::ACCEPTED, ..Answer::default() }
}

/// Where a connector is that was created.
fn created_answer(context: &Context, name: &str) -> Result<Answer, Fault> {
    let location = format!("http://{}/connectors/{}", context.worker_id, path_segment(name));
    let info = shown::info(context, &context.journal.state(), name)?;
    Ok(Answer { status: StatusCode::CREATED, location: Some(location), ..Answer::ok(info) })
}

async fn configure(context: &Context, name: &str, config: Config) -> Result<Answer, Fault> {
    access::check_files(context, name, &config).await.map_err(|refusal| Fault::new(400, refusal.message))?;
    check(context, &config).await?;
    access::check(context, name, &config).await?;
    login::check(context, &config).await?;
    let configured = name.to_owned();
    let is_new = context.journal.change(move |state| change::configure(state, &configured, &config)).await?;
    match is_new {
        true => created_answer(context, name),
        false => shown::info(context, &context.journal.state(), name).map(Answer::ok),
    }
}

async fn aim(context: &Context, name: &str, target: Target) -> Result<(), Fault> {
    let name = name.to_owned();
    context.journal.change(move |state| change::aim(state, &name, target)).await
}

async fn restart(context: &Context, call: &Call<'_>, name: &str) -> Result<Answer, Fault> {
    let (include_tasks, only_failed) = (call.query.is("includeTasks"), call.query.is("onlyFailed"));
    let before = context.journal.state();
    let restarted = name.to_owned();
    context.journal.change(move |state| change::restart(state, &restarted, include_tasks, only_failed)).await?;
    if !include_tasks && !only_failed {
        return Ok(Answer::nothing());
    }
    let units = before.restarted(name, include_tasks, only_failed);
    let status = shown::status(context, &before, name, &units)?;
    Ok(Answer { status: StatusCode::ACCEPTED, ..Answer::ok(status) })
}

/// Takes the configurations of tasks that a connector on a worker of Apache Kafka has made.
async fn take_tasks(context: &Context, name: &str, tasks: Vec<Given>) -> Result<Answer, Fault> {
    let connector = config_of(&context.journal.state(), name)?;
    let tasks: Vec<Config> = tasks.into_iter().map(Given::into_config).collect();
    if tasks.len() > MAX_TASKS {
        return Err(Fault::new(400, format!("{name} generated more than {MAX_TASKS} tasks")));
    }
    for task in &tasks {
        // A task runs with the class of its connector, whichever class its own properties name.
        let mut task = task.clone();
        task.0.insert(CLASS.name.to_owned(), connector.get(&CLASS).unwrap_or_default().to_owned());
        access::check_files(context, name, &task).await.map_err(|refusal| Fault::new(400, refusal.message))?;
        let mut all = Config::clone(&connector);
        all.0.extend(task.0);
        access::check(context, name, &all).await?;
    }
    let name = name.to_owned();
    context.journal.change(move |state| change::tasks(state, &name, &connector, &tasks)).await?;
    Ok(Answer::nothing())
}

fn tasks(state: &State, name: &str) -> Result<Answer, Fault> {
    let (connector, _) = state.connector(name).ok_or_else(|| Fault::no_connector(name))?;
    let shown = connector
        .tasks
        .iter()
        .enumerate()
        .map(|(number, task)| json!({ "id": { "connector": name, "task": number }, "config": task.config.0 }));
    Ok(Answer::ok(shown.collect()))
}

async fn restart_task(context: &Context, name: &str, task: usize) -> Result<Answer, Fault> {
    let name = name.to_owned();
    context.journal.change(move |state| change::restart_task(state, &name, task)).await?;
    Ok(Answer::nothing())
}
