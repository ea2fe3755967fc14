//! What the user of a request may do with its statements. The server's own client acts for all users, so it asks the
//! cluster's authorizer first.
//!
//! ```text
//!   SELECT, PRINT, what a query reads, a stream or table over a topic        Read on the topic
//!   INSERT, what a query writes; to end, pause, index or drop it             Write on the topic
//!   a new topic                                                              Create on the topic or the cluster
//!   DROP … DELETE TOPIC                                                      Delete on the topic; Write deletes its schemas, too
//!   to see a stream, a table or a query                                      Describe on its topics
//!   ALTER SYSTEM, DROP TYPE, connectors, the end of the service              Alter on the cluster
//! ```
//!
//! A persistent query goes on with the permissions of the server.

use std::collections::BTreeSet;

use ottla_client::rights::{Actor, Operation};

use super::command::CommandId;
use super::fault::Fault;
use super::metastore::{CommandStatus, Metastore};
use crate::ast::{Parsed, Statement};
use crate::catalog::{Change, PlainView, Source};
use crate::parser::{hides_built_in_type, topic_names};
use crate::planner::{Plan, Settings, Topics};
use crate::relational::{Reference, references};
use crate::value::Value;

/// The code of ksqlDB for what the cluster does not allow.
pub(super) const DENIED: u32 = 40301;
/// The number of types from which a new one requires Alter on the cluster.
const MAX_OPEN_TYPES: usize = 1_000;

/// Refuses an operation on topics that the user may not do on all of them.
pub(super) fn check<'t>(
    actor: &Actor,
    operation: Operation,
    topics: impl IntoIterator<Item = &'t str>,
) -> Result<(), Fault> {
    let denied: Vec<&str> = topics.into_iter().filter(|topic| !actor.may(operation, topic)).collect();
    match denied.is_empty() {
        true => Ok(()),
        false => Err(refusal(operation, &denied.join(", "))),
    }
}

fn refusal(operation: Operation, topics: &str) -> Fault {
    Fault::new(DENIED, format!("Permission {operation} is missing for these topics: {topics}"))
}

/// Refuses what concerns all users of the server.
pub(super) fn check_server(actor: &Actor) -> Result<(), Fault> {
    match actor.may_to_cluster(Operation::Alter) {
        true => Ok(()),
        false => Err(Fault::new(DENIED, "Permission Alter is missing for the cluster")),
    }
}

/// Refuses a statement over a topic before anybody looks for the topic's schemas.
pub(super) fn check_source(actor: &Actor, statement: &Statement) -> Result<(), Fault> {
    let Statement::CreateSource(create) = statement else { return Ok(()) };
    match create.properties.get("KAFKA_TOPIC") {
        Some(Value::String(topic)) => check(actor, Operation::Read, [&**topic]),
        _ => Ok(()),
    }
}

/// Refuses a question about a subject of the schema registry. Its topic counts.
pub(super) fn check_subject(actor: &Actor, subject: Option<&str>) -> Result<(), Fault> {
    let Some(subject) = subject else { return check_server(actor) };
    let topic = subject.strip_suffix("-key").or_else(|| subject.strip_suffix("-value")).unwrap_or(subject);
    check(actor, Operation::Read, [topic])
}

/// Whether a list has a stream or table.
pub(super) fn sees(actor: &Actor, source: &Source) -> bool {
    actor.sees(Operation::Describe, &source.topic.name)
}

/// Whether a user may know what became of a command. Everybody sees types; what concerns no topic concerns the server.
pub(super) fn sees_command(actor: &Actor, id: &CommandId, status: &CommandStatus) -> bool {
    let sees_topics = || status.topics.iter().all(|topic| actor.sees(Operation::Describe, topic));
    id.0.starts_with("type/") || !status.topics.is_empty() && sees_topics() || actor.may_to_cluster(Operation::Alter)
}

/// Whether a change can alter the meaning of other users' statements. A new type never replaces an existing one.
fn affects_all_users(change: &Change, types: usize) -> bool {
    match change {
        Change::AddType { name, sql_type } => hides_built_in_type(name, sql_type) || types >= MAX_OPEN_TYPES,
        Change::DropType { .. } => true,
        _ => false,
    }
}

/// Topics by what happens to them.
#[derive(Debug, Default)]
struct Needs<'p> {
    read: BTreeSet<&'p str>,
    written: BTreeSet<&'p str>,
}

impl<'p> Needs<'p> {
    /// What is needed to create, to change and to drop a stream or table.
    fn own(&mut self, source: &'p Source) {
        let topics = if source.is_query_result { &mut self.written } else { &mut self.read };
        topics.insert(&source.topic.name);
    }
}

impl Metastore {
    /// Plans a statement of a user.
    pub(super) fn plan_for(
        &self,
        actor: &Actor,
        parsed: &Parsed,
        settings: &Settings,
        topics: Option<&Topics>,
        number: u64,
    ) -> Result<Plan, Fault> {
        self.check_view_change(actor, &parsed.statement, topics)?;
        check(actor, Operation::Write, self.changed_view(&parsed.statement).map(|view| view.topic.name.as_str()))?;
        let plan = self.plan(parsed, settings, topics, number)?;
        if plan.change.as_ref().is_some_and(|change| affects_all_users(change, self.catalog.types().len())) {
            check_server(actor)?;
        }
        let sources = plan.query.as_ref().map(|query| query.topics()).unwrap_or_default();
        let mut needs = Needs::default();
        needs.read.extend(sources.iter().map(String::as_str));
        let sink = plan.query.as_ref().and_then(|query| query.entry.as_ref()?.sink.as_ref());
        if let Some(sink) = sink.and_then(|sink| self.catalog.source(sink)) {
            needs.written.insert(&sink.topic.name);
        }
        let (changed, name) = match &plan.change {
            Some(Change::Create { source, .. } | Change::Alter { source } | Change::Replace { source }) => {
                (Some(source), Some(&source.name))
            }
            Some(Change::AddIndex(index) | Change::DropIndex(index)) => (None, Some(&index.view)),
            Some(Change::Drop { name }) => (None, Some(name)),
            _ => (None, None),
        };
        changed.into_iter().for_each(|source| needs.own(source));
        if let Some(replaced) = name.and_then(|name| self.catalog.source(name)) {
            needs.own(replaced);
        }
        check(actor, Operation::Read, needs.read)?;
        check(actor, Operation::Write, needs.written)?;
        check(actor, Operation::Delete, plan.deleted_topic.as_deref())?;
        if let Some(new) = &plan.topic
            && !topics.is_some_and(|topics| topics.contains_key(&new.name))
            && !actor.sees(Operation::Create, &new.name)
            && !actor.may_to_cluster(Operation::Create)
        {
            return Err(refusal(Operation::Create, &new.name));
        }
        Ok(plan)
    }

    /// The materialized view that a statement replaces or indexes. The errors of its plan can name the view's columns.
    pub(super) fn changed_view(&self, statement: &Statement) -> Option<&Source> {
        let name = match statement {
            Statement::CreateView(create) if create.or_replace && create.is_materialized => &create.name,
            Statement::CreateIndex(create) => &create.view,
            _ => return None,
        };
        self.catalog.source(name).map(|source| &**source).filter(|source| source.is_view())
    }

    /// Refuses a change of a query, or of all, by somebody who could not have started them.
    pub(super) fn check_change(&self, actor: &Actor, query: Option<&str>) -> Result<(), Fault> {
        for id in self.queries_of(query)? {
            let (read, written) = self.topics_of(&id);
            match written {
                Some(topic) => check(actor, Operation::Write, [topic])?,
                None => check(actor, Operation::Read, read)?,
            }
        }
        Ok(())
    }

    /// Whether a list has a view that is not materialized.
    pub(super) fn sees_view(&self, actor: &Actor, view: &PlainView) -> bool {
        self.topics_of_view(view).iter().all(|names| names.iter().any(|topic| actor.sees(Operation::Describe, topic)))
    }

    /// For each source of a view, the topics that it can mean. The name of a topic can have been folded to upper case.
    fn topics_of_view(&self, view: &PlainView) -> Vec<Vec<String>> {
        let topics = |Reference { name, text, .. }: &Reference| match self.catalog.source(name) {
            Some(source) => vec![source.topic.name.clone()],
            None => topic_names(name, text),
        };
        references(&view.query, &self.catalog).iter().map(topics).collect()
    }

    /// Replacing or dropping a plain view changes what its readers get, as writing its sources would. So it takes Write
    /// on the topics of that view and of all that read it, or else Alter on the cluster.
    pub(super) fn check_view_change(
        &self,
        actor: &Actor,
        statement: &Statement,
        topics: Option<&Topics>,
    ) -> Result<(), Fault> {
        let name = match statement {
            Statement::CreateView(create) if create.or_replace => &create.name,
            Statement::DropView { name, .. } => name,
            _ => return Ok(()),
        };
        let exists = |topic: &&String| topics.is_none_or(|topics| topics.contains_key(*topic));
        let may_write =
            |names: &Vec<String>| names.iter().find(exists).is_some_and(|topic| actor.sees(Operation::Write, topic));
        let may_change = |view: &PlainView| {
            let sources = self.topics_of_view(view);
            !sources.is_empty() && sources.iter().all(may_write)
        };
        let mut affected =
            self.catalog.views().values().filter(|view| self.catalog.reaches([view.name.clone()].into_iter(), name));
        match self.catalog.view(name).is_none()
            || affected.all(|view| may_change(view))
            || actor.may_to_cluster(Operation::Alter)
        {
            true => Ok(()),
            false => Err(Fault::new(
                DENIED,
                "Permission Write is missing for the topics of the view, or of a view that reads it",
            )),
        }
    }

    /// Whether a list has a query.
    pub(super) fn sees_query(&self, actor: &Actor, id: &str) -> bool {
        let (read, written) = self.topics_of(id);
        read.into_iter().chain(written).all(|topic| actor.sees(Operation::Describe, topic))
    }

    /// The topics of the stream, the table or the queries that the id of a command names.
    pub(super) fn topics_of_command(&self, command: &CommandId) -> BTreeSet<String> {
        let named = command.0.split_once('/').and_then(|(kind, rest)| Some((kind, rest.rsplit_once('/')?.0)));
        match named {
            Some(("stream" | "table", name)) => {
                let unquoted = name.strip_prefix('`').and_then(|name| name.strip_suffix('`'));
                let name = unquoted.map_or_else(|| name.to_owned(), |name| name.replace("``", "`"));
                self.catalog.source(&name).map(|source| source.topic.name.clone()).into_iter().collect()
            }
            Some(("terminate" | "pause" | "resume", query)) => {
                let queries = self.queries_of(Some(query).filter(|query| *query != "ALL")).unwrap_or_default();
                let topics = queries.iter().map(|id| self.topics_of(id));
                topics.flat_map(|(read, written)| read.into_iter().chain(written)).map(str::to_owned).collect()
            }
            _ => BTreeSet::new(),
        }
    }

    /// The topics that a query reads, and the one that it writes.
    pub(super) fn topics_of(&self, id: &str) -> (Vec<&str>, Option<&str>) {
        let topic = |name: &String| self.catalog.source(name).map(|source| source.topic.name.as_str());
        let Some(query) = self.catalog.queries().get(id) else { return (Vec::new(), None) };
        // A view can also read topics that the catalog does not have.
        let of_view = self.queries.get(id).filter(|own| own.plan.is_view()).map(|own| own.plan.read_sources());
        let read = of_view.map_or_else(
            || query.sources.iter().filter_map(topic).collect(),
            |sources| sources.into_iter().map(|source| source.topic.name.as_str()).collect(),
        );
        (read, query.sink.as_ref().and_then(topic))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn users_without_permissions_can_create_a_limited_number_of_types() {
        let change = Change::AddType { name: "AMOUNT".to_owned(), sql_type: crate::types::SqlType::Integer };
        assert_eq!([MAX_OPEN_TYPES - 1, MAX_OPEN_TYPES].map(|types| affects_all_users(&change, types)), [false, true]);
    }

    #[test]
    fn users_without_permissions_can_define_an_alias_only_as_it_is_built_in() {
        let change = |name: &str| Change::AddType { name: name.to_owned(), sql_type: crate::types::SqlType::String };
        assert_eq!(["TEXT", "BOOL"].map(|name| affects_all_users(&change(name), 0)), [false, true]);
    }
}
