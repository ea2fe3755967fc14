//! [`Command`]: a statement that changes a server, as a record of its command topic. The JSON is that of ksqlDB's
//! servers.

use std::collections::BTreeMap;
use std::fmt;

use ottla_config::secrets::is_secret;
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use super::replacement::Step;
use super::session;
use crate::ast::{QueryChange, SourceKind, Statement};
use crate::catalog::schema::quoted;
use crate::formats::STANDARD_TEXT;
use crate::functions::{EXPRESSION_VERSION, FIRST_VERSION, LATEST_VERSION};
use crate::planner::{FINAL_ACROSS_PARTITIONS, LATEST_DEFAULTS};

/// The version of a record that ksqlDB's servers read.
const VERSION: i32 = 18;
/// Without this property, servers of 0.5 and earlier let the sums of a statement wrap around.
const CHECKED_SUMS: (&str, &str) = ("ksql.ottla.sum.checked", "true");
/// What the properties of a query's application begin with.
pub(crate) const STREAMS: &str = "ksql.streams.";

/// A statement that changes a server, as a record of its command topic.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Command {
    /// Text of the statement.
    pub(crate) statement: String,
    /// Properties of the session.
    #[serde(default)]
    pub(crate) streams_properties: BTreeMap<String, Json>,
    /// Properties of the server that took the statement.
    #[serde(default)]
    pub(crate) original_properties: BTreeMap<String, String>,
    /// What ksqlDB made of the statement. Ottla plans the text again, and keeps the id of the query.
    #[serde(default)]
    plan: Option<KsqlPlan>,
    #[serde(default)]
    version: Option<i32>,
    /// Set in place of a statement by the server that advances the replacement of a view.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) replacement_step: Option<Step>,
}

/// The parts of ksqlDB's plan that count.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct KsqlPlan {
    #[serde(default)]
    query_plan: Option<KsqlQueryPlan>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct KsqlQueryPlan {
    query_id: String,
}

impl Command {
    pub(crate) fn new(
        statement: String,
        session: &BTreeMap<String, String>,
        original_properties: BTreeMap<String, String>,
    ) -> Self {
        // Every server has its own properties of Kafka Streams, and a topic is no place for passwords.
        let is_shared = |name: &str, value: &str| !name.starts_with(STREAMS) && !is_secret(name, value);
        let original_properties =
            original_properties.into_iter().filter(|(name, value)| is_shared(name, value)).collect();
        let streams_properties =
            session.iter().map(|(name, value)| (name.clone(), Json::from(value.as_str()))).collect();
        Self {
            statement,
            streams_properties,
            original_properties,
            plan: None,
            version: Some(VERSION),
            replacement_step: None,
        }
    }

    pub(crate) fn of_step(step: Step) -> Self {
        Self { replacement_step: Some(step), ..Self::new(String::new(), &BTreeMap::new(), BTreeMap::new()) }
    }

    /// Notes that the statement is new, and has the defaults of this release.
    pub(crate) fn with_latest_defaults(mut self) -> Self {
        for (name, value) in [LATEST_DEFAULTS, CHECKED_SUMS, STANDARD_TEXT] {
            self.original_properties.insert(name.to_owned(), value.to_owned());
        }
        for (name, value) in [(EXPRESSION_VERSION, LATEST_VERSION), (FINAL_ACROSS_PARTITIONS, "true")] {
            self.original_properties.entry(name.to_owned()).or_insert_with(|| value.to_owned());
        }
        self
    }

    /// The id that ksqlDB gave the query. It names its group and its internal topics.
    pub(crate) fn query_id(&self) -> Option<&str> {
        Some(&self.plan.as_ref()?.query_plan.as_ref()?.query_id)
    }

    /// The properties that hold for the statement.
    pub(crate) fn properties(&self) -> BTreeMap<String, String> {
        let text = |value: &Json| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        let session = self.streams_properties.iter();
        let session = session.filter_map(|(name, value)| Some((name.clone(), session::stored(name, &text(value))?)));
        let original = self.original_properties.clone().into_iter().filter(|(name, _)| !name.starts_with(STREAMS));
        let defaults = [(EXPRESSION_VERSION, FIRST_VERSION), (FINAL_ACROSS_PARTITIONS, "false")];
        let defaults = defaults.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned()));
        defaults.chain(original).chain(session).collect()
    }
}

/// Names a command: `stream/PAGEVIEWS/create`. The key of its record.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct CommandId(pub(crate) String);

impl fmt::Display for CommandId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Whether the planner plans a statement. The metastore itself executes the others that have a [`CommandId`].
pub(crate) fn is_planned(statement: &Statement) -> bool {
    !matches!(statement, Statement::ChangeQuery { .. } | Statement::SetProperty { .. })
}

fn source(kind: SourceKind) -> &'static str {
    match kind {
        SourceKind::Stream => "stream",
        SourceKind::Table => "table",
    }
}

/// To ksqlDB's clients, a materialized view is a table.
fn view(is_materialized: bool) -> &'static str {
    if is_materialized { "table" } else { "view" }
}

impl CommandId {
    /// The id of a statement; `None` if it changes nothing. `unique` names a change of a property.
    pub(crate) fn of(statement: &Statement, unique: impl FnOnce() -> String) -> Option<Self> {
        let (kind, entity, action) = match statement {
            Statement::CreateSource(create) => (source(create.kind), quoted(&create.name), "create"),
            Statement::CreateAs(create) => (source(create.kind), quoted(&create.name), "create"),
            Statement::CreateView(create) => (view(create.is_materialized), quoted(&create.name), "create"),
            Statement::DropView { is_materialized, name, .. } => (view(*is_materialized), name.clone(), "drop"),
            Statement::CreateIndex(create) => ("index", quoted(&create.name), "create"),
            Statement::DropIndex { name, .. } => ("index", name.clone(), "drop"),
            Statement::InsertInto { target, .. } => ("stream", quoted(target), "create"),
            Statement::DropSource { kind, name, .. } => (source(*kind), name.clone(), "drop"),
            Statement::AlterSource { kind, name, .. } => (source(*kind), name.clone(), "alter"),
            Statement::CreateType { name, .. } => ("type", name.clone(), "create"),
            Statement::DropType { name, .. } => ("type", name.clone(), "drop"),
            Statement::SetProperty { is_system: true, .. } => ("cluster", unique(), "alter"),
            Statement::ChangeQuery { change, query } => {
                let kind = match change {
                    QueryChange::Terminate => "terminate",
                    QueryChange::Pause => "pause",
                    QueryChange::Resume => "resume",
                };
                (kind, query.clone().unwrap_or_else(|| "ALL".to_owned()), "execute")
            }
            _ => return None,
        };
        Some(Self(format!("{kind}/{entity}/{action}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_of_ksqldb_is_read() {
        let text = r#"{"statement":"CREATE STREAM A AS SELECT * FROM B;","streamsProperties":{"auto.offset.reset":"earliest","linger.ms":0},
            "originalProperties":{"ksql.service.id":"x_"},"plan":{"@type":"ksqlPlanV1","statementText":"","queryPlan":{"sources":["B"],"queryId":"CSAS_A_5"}},"version":17}"#;
        let command: Command = serde_json::from_str(text).unwrap();
        assert_eq!(command.properties()["auto.offset.reset"], "earliest");
        assert_eq!(
            (command.properties()["linger.ms"].as_str(), command.properties()["ksql.service.id"].as_str()),
            ("0", "x_")
        );
        assert_eq!(command.query_id(), Some("CSAS_A_5"));
        assert_eq!(command.properties()[EXPRESSION_VERSION], FIRST_VERSION);
        assert_eq!(command.with_latest_defaults().properties()[EXPRESSION_VERSION], LATEST_VERSION);
    }

    #[test]
    fn a_record_has_no_secrets_and_nothing_of_one_server() {
        let names = ["ksql.schema.registry.basic.auth.user.info", "ksql.streams.state.dir", "ksql.service.id"];
        let mut original: BTreeMap<String, String> = names.map(|name| (name.to_owned(), "x".to_owned())).into();
        original.insert("ksql.schema.registry.url".to_owned(), "http://user:secret@registry:8081".to_owned());
        original.insert("ksql.schema.registry.bearer.auth.token".to_owned(), "x".to_owned());
        let command = Command::new("SHOW TYPES;".to_owned(), &BTreeMap::new(), original);
        assert_eq!(command.original_properties.into_keys().collect::<Vec<_>>(), ["ksql.service.id"]);
    }

    #[test]
    fn a_command_has_the_name_of_ksqldb() {
        let id = |statement| CommandId::of(&statement, || "u".to_owned()).map(|id| id.0);
        let drop =
            Statement::DropSource { kind: SourceKind::Table, if_exists: false, name: "T".into(), delete_topic: false };
        assert_eq!(id(drop).as_deref(), Some("table/T/drop"));
        let all = Statement::ChangeQuery { change: QueryChange::Pause, query: None };
        assert_eq!(id(all).as_deref(), Some("pause/ALL/execute"));
        assert_eq!(id(Statement::Undefine("x".into())), None);
    }
}
