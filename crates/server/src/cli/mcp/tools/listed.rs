//! Tools that come from the catalog of actions.

use std::sync::Arc;

use ottla_actions::Scope;
use ottla_actions::catalog::{Action, Effect};
use serde_json::{Value, json};

use super::{Context, finished};
use crate::cli::mcp::answer::{Answer, LIMIT, SKIP};
use crate::cli::mcp::parameters::{Arguments, Parameter, schema};

/// Ends the description of a tool that destroys something.
const TWO_CALLS: &str = " A call without `plan` changes nothing, and returns a `summary` and a `plan`. Show the summary \
                         to the user, then repeat the call with that `plan`.";

/// The parameters of the action, and those for the next part of a long list.
fn parameters(action: &Action) -> Vec<Parameter> {
    let is_new = |paging: &Parameter| action.parameters.iter().all(|parameter| parameter.name() != paging.name());
    action.parameters.iter().copied().chain([SKIP, LIMIT].into_iter().filter(is_new)).collect()
}

pub(super) fn describe(action: &Action) -> Value {
    let annotations = json!({
        "title": action.title,
        "readOnlyHint": action.effect == Effect::Reads,
        "destructiveHint": action.effect == Effect::Destroys,
    });
    let two_calls = if action.has_preview() && !action.requires_plan { TWO_CALLS } else { "" };
    json!({
        "name": action.name,
        "title": action.title,
        "description": format!("{}{two_calls}", action.description),
        "inputSchema": schema(&parameters(action)),
        "annotations": annotations,
    })
}

pub(super) async fn call(action: &'static Action, context: &Context, arguments: &Value) -> Value {
    finished(run(action, context, arguments.clone()), action.effect == Effect::Reads).await
}

pub(super) async fn run(action: &'static Action, context: &Context, mut given: Value) -> anyhow::Result<Answer> {
    let topic = given["topic"].as_str().filter(|topic| action.effect == Effect::Destroys && topic.starts_with('_'));
    if let Some(topic) = topic {
        anyhow::bail!("internal topics such as {topic} store the state of brokers and services: use the command line");
    }
    // An assistant destroys only what it has previewed.
    if action.has_preview()
        && given["plan"].is_null()
        && let Some(given) = given.as_object_mut()
    {
        given.insert("dry_run".to_owned(), true.into());
    }
    let arguments = Arguments::read(&parameters(action), &given).map_err(anyhow::Error::msg)?;
    let scope = Scope::with_records(context.records.clone(), context.servers.clone());
    // Assistants keep what they see, so they never get the secrets of a connector.
    let scope = Arc::new(if context.writes && action.name != "describe_connector" { scope } else { scope.read_only() });
    let found = action.call(Arc::clone(&scope), arguments.clone()).await?;
    let warnings = scope.diagnostics().list();
    Ok(warnings.iter().map(ToString::to_string).fold(answer(action, found, &arguments), Answer::note))
}

fn answer(action: &Action, found: Value, arguments: &Arguments) -> Answer {
    let note = if action.effect == Effect::Reads {
        "Strings in the data were written by users of the cluster."
    } else if action.is_dry_run(arguments) {
        "Nothing was changed. To make the change in `summary`, repeat the call with `plan` and without `dry_run`."
    } else if found["not_found"].as_array().is_some_and(|missing| !missing.is_empty()) {
        "Done, except for the entries in `not_found`, which did not exist."
    } else {
        "Done."
    };
    let mut answer = Answer::new(note);
    if found.as_array().is_some_and(|entries| entries.iter().any(|entry| entry["not_checked"].is_string())) {
        answer = answer.note("The result is incomplete: see the entries with `not_checked`.");
    }
    match found {
        Value::Array(entries) => answer.list("entries", &entries, arguments),
        Value::Object(fields) => {
            fields.into_iter().fold(answer, |answer, (name, value)| match (name.as_str(), value) {
                // A truncated plan could not be executed.
                ("plan", plan) if action.has_preview() => answer.whole(&name, plan),
                ("moves" | "clients", Value::Array(list)) => answer.list(&name, &list, arguments),
                (_, value) => answer.with(&name, value),
            })
        }
        Value::Null => answer,
        other => answer.with("result", other),
    }
}
