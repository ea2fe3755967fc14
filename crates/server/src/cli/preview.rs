//! Questions about destructive changes. The cluster can change while a command waits for the answer, so the command
//! checks afterwards that its question is still true.

use std::sync::Arc;

use anyhow::{Context as _, ensure};
use ottla_actions::catalog::{self, Action, OUTDATED};
use ottla_actions::parameters::Arguments;
use ottla_actions::{Fault, Scope, Servers};
use ottla_client::Admin;
use ottla_http::ApiError as _;
use serde_json::{Value, json};

use super::connect::ConnectArgs;
use crate::output::visible;

/// The result of an action's dry run.
pub(super) struct Previewed(pub(super) Value);

impl Previewed {
    pub(super) async fn of(action: &Action, scope: &Arc<Scope>, arguments: &Arguments) -> Result<Self, Fault> {
        action.call(Arc::clone(scope), with(action, arguments, "dry_run", true.into())?).await.map(Self)
    }

    /// The sentences of the preview, each with a line break.
    pub(super) fn summary(&self) -> String {
        let sentences = self.0["summary"].as_array().into_iter().flatten().filter_map(Value::as_str);
        sentences.map(|sentence| format!("{}\n", visible(sentence))).collect()
    }

    /// The arguments that execute this preview.
    pub(super) fn confirmed(&self, action: &Action, arguments: &Arguments) -> Result<Arguments, Fault> {
        with(action, arguments, "plan", self.0["plan"].clone())
    }
}

fn with(action: &Action, arguments: &Arguments, name: &str, value: Value) -> Result<Arguments, Fault> {
    let mut values = arguments.values().clone();
    values.insert(name.to_owned(), value);
    Arguments::read(action.parameters, &values.into()).map_err(Fault::invalid)
}

/// An action that uses only the brokers, with its scope and arguments.
pub(super) fn call_of(
    admin: &Admin,
    name: &str,
    given: &Value,
) -> anyhow::Result<(&'static Action, Arc<Scope>, Arguments)> {
    let action = catalog::find(name).context("unknown action")?;
    let arguments = Arguments::read(action.parameters, given).map_err(anyhow::Error::msg)?;
    Ok((action, Arc::new(Scope::new(admin.clone(), Servers::default())), arguments))
}

/// Asks a question about `shown`, and fails if `current` then differs from it.
pub(super) async fn confirm_unchanged<T: PartialEq>(
    connect: &ConnectArgs,
    question: &str,
    shown: &T,
    current: impl Future<Output = anyhow::Result<T>>,
) -> anyhow::Result<()> {
    connect.confirm_at_terminal(question, false)?;
    ensure!(current.await? == *shown, OUTDATED);
    Ok(())
}

/// Asks about an action for each of several targets, for a command that then makes the changes itself.
pub(super) async fn confirm_each(
    connect: &ConnectArgs,
    admin: &Admin,
    action: &str,
    targets: impl IntoIterator<Item = Value>,
    question: &str,
) -> anyhow::Result<()> {
    let targets = Vec::from_iter(targets);
    let (summary, plans) = preview_each(admin, action, &targets).await?;
    let current = async { preview_each(admin, action, &targets).await.map(|(_, plans)| plans) };
    confirm_unchanged(connect, &format!("{summary}{question}"), &plans, current).await
}

/// A target that is missing or refused does not stop the others, but it has to remain so.
async fn preview_each(admin: &Admin, name: &str, targets: &[Value]) -> anyhow::Result<(String, Vec<Value>)> {
    let (mut summary, mut plans) = (String::new(), Vec::new());
    for target in targets {
        let (action, scope, arguments) = call_of(admin, name, target)?;
        let (sentences, plan) = match Previewed::of(action, &scope, &arguments).await {
            Ok(previewed) => (previewed.summary(), previewed.0["plan"].clone()),
            Err(fault) if fault.status().is_client_error() => {
                (format!("Warning: {}\n", visible(&fault.to_string())), json!(fault.error_code()))
            }
            Err(fault) => return Err(fault.into()),
        };
        summary.push_str(&sentences);
        plans.push(plan);
    }
    Ok((summary, plans))
}
