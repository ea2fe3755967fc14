//! Describes the changes and the topic accesses of statements, for the audit log.

use ottla_audit::{Action, Kind, Outcome};
use ottla_client::rights::{Operation, Recorder};
use ottla_config::secrets::Secrets;
use ottla_http::Auditor;
use serde_json::json;

use crate::ast::{CreateAs, CreateSource, Parsed, Statement};
use crate::catalog::Catalog;

/// Attributes the server's use of topics to the authenticated user of a request.
#[derive(Debug)]
pub(super) struct TopicUse(pub(super) Auditor);

impl Recorder for TopicUse {
    fn record(&self, operation: Operation, topic: &str) {
        let Self(auditor) = self;
        let (kind, name) = match operation {
            _ if auditor.user.is_none() => return,
            Operation::Create => (Kind::Change, "CreateTopics"),
            _ => (Kind::Access, operation.name()),
        };
        auditor.log.record(auditor.event(kind, Action::new(name, "Topic", topic)).with(Outcome::Success, None));
    }
}

/// The changes that a statement makes. The text is omitted for connectors and properties, which can contain secrets.
pub(super) fn actions(parsed: &Parsed, catalog: &Catalog) -> Vec<Action> {
    let with_text = |verb: &str, kind: &str, name: &str| {
        let details = json!({ "statement": Secrets::default().redact(&parsed.text) });
        Action::new(&format!("{verb}{kind}"), kind, name).with(details)
    };
    let drop = |kind: &str, name: &str, deletes_topic: bool| {
        let drop = with_text("Drop", kind, name);
        // The broker attributes the deletion to the principal of the server.
        let source = catalog.source(name).filter(|_| deletes_topic);
        let deletion =
            source.map(|source| Action::new("DeleteTopics", "Topic", &source.topic.name).with(drop.details.clone()));
        [drop].into_iter().chain(deletion).collect()
    };
    let action = match &parsed.statement {
        Statement::CreateSource(CreateSource { kind, name, .. }) | Statement::CreateAs(CreateAs { kind, name, .. }) => {
            with_text("Create", &format!("{kind:?}"), name)
        }
        Statement::AlterSource { kind, name, .. } => with_text("Alter", &format!("{kind:?}"), name),
        Statement::CreateView(create) => {
            with_text("Create", if create.is_materialized { "Table" } else { "View" }, &create.name)
        }
        Statement::DropSource { kind, name, delete_topic, .. } => {
            return drop(&format!("{kind:?}"), name, *delete_topic);
        }
        Statement::DropView { is_materialized: true, name, .. } => return drop("Table", name, true),
        Statement::DropView { name, .. } => with_text("Drop", "View", name),
        Statement::CreateIndex(create) => with_text("Create", "Index", &create.name),
        Statement::DropIndex { name, .. } => with_text("Drop", "Index", name),
        Statement::InsertInto { target, .. } => with_text("InsertInto", "Stream", target),
        Statement::CreateType { name, .. } => with_text("Create", "Type", name),
        Statement::DropType { name, .. } => with_text("Drop", "Type", name),
        Statement::ChangeQuery { change, query } => {
            with_text(&format!("{change:?}"), "Query", query.as_deref().unwrap_or("ALL"))
        }
        Statement::CreateConnector { name, .. } => Action::new("CreateConnector", "Connector", name),
        Statement::DropConnector { name, .. } => Action::new("DeleteConnector", "Connector", name),
        Statement::SetProperty { name, is_system: true, .. } => Action::new("AlterSystem", "Property", name),
        Statement::Query(_)
        | Statement::Select(_)
        | Statement::InsertValues(_)
        | Statement::List { .. }
        | Statement::Describe(_)
        | Statement::ExplainQuery(_)
        | Statement::ExplainStatement(_)
        | Statement::Print { .. }
        | Statement::SetProperty { is_system: false, .. }
        | Statement::UnsetProperty(_)
        | Statement::Define { .. }
        | Statement::Undefine(_)
        | Statement::Assert(_) => return Vec::new(),
    };
    vec![action]
}
