//! [`Preview`]: what a destructive action will do, and the `plan` that holds the action to it.
//!
//! ```text
//!   dry_run ── preview ──> summary, plan = digest(state) + digest(arguments, bounds) + bounds
//!   plan ───── preview ──> the same digest? ── yes: run within the bounds
//!                                           └─ no: refuse
//! ```
//!
//! A dry run that gets the plan of an earlier one fails if the state has changed since. A form that opens with the
//! current values uses this to refuse an edit that someone else has overtaken.
//!
//! A plan is stored nowhere, so any node can execute it. It is no credential: the action needs the same permissions
//! with a plan as without one.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hasher as _};
use std::pin::Pin;
use std::sync::Arc;

use hyper::StatusCode;
use ottla_admin::date_time::Utc;
use ottla_client::Admin;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};

use super::action::Action;
use super::configs::DRY_RUN;
use crate::fault::Fault;
use crate::parameters::{Arguments, Kind, Parameter, may};
use crate::scope::Scope;

pub(super) const PLAN: Parameter =
    may("plan", Kind::Text, "The `plan` of a dry run: do only what the dry run showed, or fail");
/// The parameter with a time.
const TIME: &str = "time";
/// The error if a plan no longer applies.
pub const OUTDATED: &str =
    "nothing was changed, because the cluster or the request differs from the preview: preview again";

const OVERTAKEN: &str =
    "nothing was changed, because someone else has changed or deleted this in the meantime: start again";

/// The preview of an action.
pub(super) type Previewing = Pin<Box<dyn Future<Output = Result<Preview, Fault>> + Send>>;

/// What a destructive action will do.
#[derive(Debug, Default)]
pub(super) struct Preview {
    summary: Vec<String>,
    fields: Map<String, Value>,
    state: Value,
    bounds: Value,
}

impl Preview {
    /// `state` has the facts that must not change before the action runs. It must not contain secrets.
    pub(super) fn of(state: impl Serialize) -> Self {
        Self { state: json!(state), ..Self::default() }
    }

    /// Adds sentences for the user.
    pub(super) fn saying(mut self, sentences: impl IntoIterator<Item = String>) -> Self {
        self.summary.extend(sentences);
        self
    }

    /// Adds the fields of an object to the result of the dry run.
    pub(super) fn showing(mut self, fields: Value) -> Self {
        if let Value::Object(fields) = fields {
            self.fields.extend(fields);
        }
        self
    }

    /// Limits an action on something that keeps changing, such as the end of a log. The action reads the limits with
    /// [`bounds`].
    pub(super) fn within(self, bounds: impl Serialize) -> Self {
        Self { bounds: json!(bounds), ..self }
    }
}

/// The bounds of the preview that is being confirmed; `None` without a plan.
pub(super) fn bounds<T: DeserializeOwned>(arguments: &Arguments) -> Result<Option<T>, Fault> {
    let read = |plan: String| serde_json::from_str(plan.split_once(':')?.1).ok();
    arguments.text(PLAN.name()).map(|plan| read(plan).ok_or_else(outdated)).transpose()
}

pub(super) fn outdated() -> Fault {
    Fault::invalid(OUTDATED)
}

/// The argument `time` as it was understood, in ISO 8601.
pub(super) fn understood_time(arguments: &Arguments) -> Option<String> {
    arguments.number(TIME).map(|ms| Utc(ms).to_string())
}

/// The IDs of topics, which distinguish a topic from an earlier one with its name.
///
/// # Errors
/// When no broker answers.
pub async fn topic_ids(admin: &Admin, mut names: Vec<String>) -> Result<BTreeMap<String, String>, Fault> {
    names.sort_unstable();
    names.dedup();
    let topics = if names.is_empty() { Vec::new() } else { admin.describe_topics(&names).await? };
    Ok(topics.iter().map(|topic| (topic.name.to_string(), topic.id.to_string())).collect())
}

impl Action {
    /// Whether the action has the parameters `dry_run` and `plan`.
    #[must_use]
    pub fn has_preview(&self) -> bool {
        self.preview.is_some()
    }

    /// Whether a call with these arguments changes nothing, although the action can.
    #[must_use]
    pub fn is_dry_run(&self, arguments: &Arguments) -> bool {
        arguments.flag(DRY_RUN.name()) || self.requires_plan && arguments.text(PLAN.name()).is_none()
    }

    /// Runs the action. An action with a preview returns the preview for a dry run, and executes only the preview if
    /// it gets a `plan`.
    ///
    /// # Errors
    /// When the cluster refuses the action, the plan no longer applies, or the action has no function in the list.
    pub async fn call(&self, scope: Arc<Scope>, arguments: Arguments) -> Result<Value, Fault> {
        let run =
            self.run.ok_or_else(|| Fault::invalid(format!("{} has no function in the list of actions", self.name)))?;
        let Some(preview) = self.preview else { return run(scope, arguments).await };
        if self.is_dry_run(&arguments) {
            let Preview { summary, mut fields, state, bounds } =
                preview(scope, self.for_dry_run(&arguments, None)?).await?;
            if arguments.text(PLAN.name()).is_some_and(|earlier| !earlier.starts_with(&digest(&state))) {
                return Err(Fault::new(StatusCode::CONFLICT, OVERTAKEN));
            }
            fields.insert("summary".to_owned(), summary.into());
            fields.insert(PLAN.name().to_owned(), self.plan(&arguments, &state, &bounds.to_string()).into());
            fields.insert("executed".to_owned(), false.into());
            return Ok(fields.into());
        }
        if let Some(plan) = arguments.text(PLAN.name()) {
            let (_, bounds) = plan.split_once(':').ok_or_else(outdated)?;
            let current = preview(Arc::clone(&scope), self.for_dry_run(&arguments, Some(&plan))?).await?;
            if self.plan(&arguments, &current.state, bounds) != plan {
                return Err(outdated());
            }
        }
        run(scope, arguments).await
    }

    fn for_dry_run(&self, arguments: &Arguments, plan: Option<&str>) -> Result<Arguments, Fault> {
        let mut values = arguments.values().clone();
        // A front end may add parameters, such as those for paging.
        values.retain(|name, _| self.parameters.iter().any(|parameter| parameter.name() == name));
        values.insert(DRY_RUN.name().to_owned(), true.into());
        values.insert(PLAN.name().to_owned(), plan.into());
        Arguments::read(self.parameters, &values.into()).map_err(Fault::invalid)
    }

    fn plan(&self, arguments: &Arguments, state: &Value, bounds: &str) -> String {
        // A relative time is another instant in each call. The bounds have the offsets that it stood for.
        let is_compared = |parameter: &&Parameter| {
            ![DRY_RUN.name(), PLAN.name(), TIME].contains(&parameter.name())
                && !matches!(parameter.kind(), Kind::Secret)
        };
        let given =
            self.parameters.iter().filter(is_compared).map(|parameter| arguments.values().get(parameter.name()));
        format!("{}{}:{bounds}", digest(state), digest(&json!([self.name, Vec::from_iter(given), bounds])))
    }
}

fn digest(value: &Value) -> String {
    let mut hasher = DefaultHasher::new();
    hasher.write(value.to_string().as_bytes());
    format!("{:016x}", hasher.finish())
}
