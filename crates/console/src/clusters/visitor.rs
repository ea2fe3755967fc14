//! [`Visitor`]: the user and the cluster of a request. Every action passes [`Visitor::admit`] before it begins.

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use ottla_actions::Fault;
use ottla_actions::catalog::{self, Action, Effect};
use ottla_actions::parameters::Arguments;
use ottla_config::secrets::{HIDDEN, Secrets};
use ottla_env::time;
use serde_json::{Map, Value, json};

use super::audit::{private_part_at, shown};
use super::logins::Logins;
use super::roles::Person;

/// An action in the audit log whose outcome is not written yet.
pub(crate) struct Entry {
    fields: Value,
    /// The secrets that an error may quote; `None` if they are unknown.
    secrets: Option<Secrets>,
}

/// The user and the cluster of a request.
pub(crate) struct Visitor {
    logins: Arc<Logins>,
    person: Option<Arc<Person>>,
    cluster: String,
    clusters: Vec<String>,
    address: IpAddr,
}

impl fmt::Debug for Visitor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Visitor").field("person", &self.person).field("cluster", &self.cluster).finish_non_exhaustive()
    }
}

impl Visitor {
    pub(super) fn new(
        logins: Arc<Logins>,
        person: Option<Arc<Person>>,
        cluster: String,
        clusters: Vec<String>,
        address: IpAddr,
    ) -> Self {
        Self { logins, person, cluster, clusters, address }
    }

    /// The cluster of the request.
    pub(crate) fn cluster(&self) -> &str {
        &self.cluster
    }

    /// The clusters that the user may see.
    pub(crate) fn clusters(&self) -> &[String] {
        &self.clusters
    }

    /// The name of the user; `None` in a console without logins.
    pub(crate) fn user(&self) -> Option<&str> {
        self.person.as_ref().map(|person| person.name.as_str())
    }

    /// Whether a role of the user applies to a topic.
    pub(crate) fn shows_topic(&self, topic: &str) -> bool {
        self.logins.rights.shows_topic(self.person.as_deref(), &self.cluster, topic)
    }

    /// Whether a role of the user allows the action with this name, for a topic if one is given.
    pub(crate) fn allows(&self, action: &str, topic: Option<&str>) -> bool {
        let check = |action| self.logins.rights.check(self.person.as_deref(), &self.cluster, action, topic);
        catalog::find(action).is_some_and(|action| check(action).is_ok())
    }

    /// Whether a role of the user may configure connectors.
    pub(crate) fn configures_connectors(&self) -> bool {
        self.logins.rights.configures_connectors(self.person.as_deref(), &self.cluster)
    }

    /// The actions that the roles of the user allow; `None` in a console without roles.
    pub(crate) fn allowed(&self) -> Option<Map<String, Value>> {
        self.logins.rights.allowed(self.person.as_deref(), &self.cluster)
    }

    /// Checks the roles of the user, and writes an action that may change something to the audit log. Returns the
    /// arguments, and the entry for [`Self::end`].
    pub(crate) async fn admit(
        &self,
        action: &Action,
        arguments: Result<Arguments, Fault>,
        secrets: Secrets,
    ) -> Result<(Arguments, Option<Entry>), Fault> {
        let topic = arguments.as_ref().ok().and_then(|arguments| arguments.text("topic"));
        let may = self.logins.rights.check(self.person.as_deref(), &self.cluster, action, topic.as_deref());
        let is_dry_run = may.is_ok() && arguments.as_ref().is_ok_and(|arguments| action.is_dry_run(arguments));
        if action.effect == Effect::Reads || is_dry_run {
            return may.and(arguments).map(|arguments| (arguments, None));
        }
        let parameters = arguments.as_ref().map_or(Value::Null, |arguments| shown(action, arguments, &secrets));
        let fields = json!({
            "user": self.person.as_ref().map(|person| &person.name),
            "address": self.address,
            "cluster": self.cluster,
            "action": action.name,
            "parameters": parameters,
        });
        if let Err(refusal) = may {
            self.end(Entry { fields, secrets: Some(Secrets::default()) }, Some(refusal.to_string())).await;
            return Err(refusal);
        }
        let arguments = arguments?;
        self.logins.audit.write(&line(&fields, "begun", None)).await?;
        let is_private = arguments.text("statements").is_some_and(|text| private_part_at(&text).is_some())
            || !arguments.map("variables").is_empty();
        Ok((arguments, Some(Entry { fields, secrets: (!is_private).then_some(secrets) })))
    }

    /// Writes the outcome of an action to the audit log.
    pub(crate) async fn end(&self, entry: Entry, failure: Option<String>) {
        let Entry { fields: entry, secrets } = entry;
        let failure = failure.map(|text| secrets.map_or_else(|| HIDDEN.to_owned(), |secrets| secrets.redact(&text)));
        let outcome = if failure.is_some() { "failed" } else { "done" };
        if let Err(error) = self.logins.audit.write(&line(&entry, outcome, failure)).await {
            tracing::error!(%error, action = %entry["action"], outcome, "the console cannot write the outcome of an action to the audit log");
        }
    }
}

/// A line of the audit log.
fn line(entry: &Value, outcome: &str, failure: Option<String>) -> Value {
    let mut line = json!({ "time_ms": time::wall_clock_ms() });
    for (name, value) in entry.as_object().into_iter().flatten() {
        line[name] = value.clone();
    }
    line["outcome"] = json!(outcome);
    if let Some(failure) = failure {
        line["error"] = json!(failure);
    }
    line
}
