//! [`Metastore`]: what the records of the command topic say. Only replay changes it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_client::ConsumerRecord;
use ottla_journal::Replayed;

use super::command::{Command, CommandId};
use super::replacement::Replacement;
use super::session;
use crate::ast::{Parsed, QueryChange, Statement};
use crate::catalog::{Catalog, StatementError};
use crate::functions::{OF_KSQLDB, Registry};
use crate::parser::{Variables, parse};
use crate::planner::{Planner, QueryPlan, Settings, Topics};
use crate::types::Field;

/// A query that runs until it is terminated.
#[derive(Debug, Clone)]
pub(crate) struct PersistentQuery {
    /// What it does.
    pub(crate) plan: QueryPlan,
    /// Properties that held for its statement.
    pub(crate) settings: Arc<Settings>,
    /// Its statement.
    pub(crate) text: String,
    /// The first unique columns of its materialized view.
    pub(crate) unique_columns: Vec<String>,
    /// Set if it replaces the query of a materialized view.
    pub(crate) replacement: Option<Replacement>,
    /// The columns that its view has had before it.
    pub(crate) former_columns: Vec<Field>,
}

impl PersistentQuery {
    /// The id of its application, which names its group and begins the names of its internal topics.
    pub(crate) fn application(&self) -> String {
        self.settings.application_id(&self.plan.id)
    }
}

/// What became of a command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct CommandStatus {
    pub(crate) is_error: bool,
    pub(crate) message: String,
    /// The query that the command started.
    pub(crate) query: Option<String>,
    /// Offset of the command.
    pub(crate) sequence: i64,
    /// Topics of what the command has changed.
    pub(crate) topics: BTreeSet<String>,
}

/// What the records of the command topic say.
#[derive(Debug, Clone)]
pub(crate) struct Metastore {
    pub(crate) catalog: Catalog,
    /// By id.
    pub(crate) queries: BTreeMap<String, Arc<PersistentQuery>>,
    /// Places in the command topic at which the queries were created, or resumed last.
    pub(crate) since: BTreeMap<String, u64>,
    /// Ids of the queries that are paused.
    pub(crate) paused: BTreeSet<String>,
    /// Application ids of the queries that statements have ended, by the ids of the queries. Others may be missing
    /// because the command topic was deleted, and keep their topics.
    pub(crate) ended: BTreeMap<String, String>,
    /// The last command with each id.
    pub(crate) statuses: BTreeMap<CommandId, Arc<CommandStatus>>,
    /// Properties of `ALTER SYSTEM`.
    pub(crate) system: BTreeMap<String, String>,
    pub(crate) functions: Arc<Registry>,
    /// Ends the id of the next query.
    next_number: u64,
}

impl Metastore {
    pub(crate) fn new(functions: Arc<Registry>) -> Self {
        Self {
            catalog: Catalog::default(),
            queries: BTreeMap::new(),
            since: BTreeMap::new(),
            paused: BTreeSet::new(),
            ended: BTreeMap::new(),
            statuses: BTreeMap::new(),
            system: BTreeMap::new(),
            functions,
            next_number: 0,
        }
    }

    /// Plans a statement without changing anything.
    pub(crate) fn plan(
        &self,
        parsed: &Parsed,
        settings: &Settings,
        topics: Option<&Topics>,
        number: u64,
    ) -> Result<crate::planner::Plan, StatementError> {
        // The expressions of a replacement have the meaning that they had in the replaced query.
        let replaced = match &parsed.statement {
            Statement::CreateAs(create) => self.catalog.writers(&create.name).find_map(|id| self.queries.get(id)),
            _ => None,
        };
        let inherited = replaced.map(|earlier| settings.with_rules_of(&earlier.settings));
        let settings = inherited.as_ref().unwrap_or(settings);
        let plan =
            Planner { catalog: &self.catalog, functions: &self.functions, settings, topics }.plan(parsed, number)?;
        self.check_replacements(&plan, topics).map(|()| plan)
    }

    /// Executes a command. Returns what ksqlDB says about it, and the query that it starts.
    pub(crate) fn execute(&mut self, command: &Command) -> Result<(String, Option<String>), StatementError> {
        if let Some(step) = &command.replacement_step {
            return self.advance(step);
        }
        let parsed = parse(&command.statement, self.catalog.types(), &Variables::new());
        let parsed = parsed.map_err(|error| StatementError::new(error.to_string()))?;
        let [parsed] = parsed.as_slice() else {
            return Err(StatementError::new("a command must contain exactly one statement"));
        };
        match &parsed.statement {
            Statement::ChangeQuery { change, query } => self.change_query(*change, query.as_deref()),
            Statement::SetProperty { name, value, is_system: true } => {
                // An earlier release stored more than a session may set today.
                self.system.extend(session::stored(name, value).map(|value| (name.clone(), value)));
                let exception = if name == session::OPEN_WINDOWS { " Servers before 0.5 ignore it." } else { "" };
                Ok((format!("{name} is now {value} for the whole service.{exception}"), None))
            }
            _ => self.execute_plan(command, parsed),
        }
    }

    fn execute_plan(&mut self, command: &Command, parsed: &Parsed) -> Result<(String, Option<String>), StatementError> {
        // A command has no properties of Kafka Streams but those of its session.
        let system = self.system.clone().into_iter();
        let of_ksqldb = command.query_id().map(|_| (OF_KSQLDB.to_owned(), "true".to_owned()));
        let settings: Arc<Settings> = Arc::new(system.chain(command.properties()).chain(of_ksqldb).collect());
        let mut plan = self.plan(parsed, &settings, None, self.next_number)?;
        if let Some((query, id)) = plan.query.as_mut().zip(command.query_id()) {
            id.clone_into(&mut query.id);
        }
        let replaced = plan.query.as_ref().and_then(|query| self.queries.get(&query.id));
        let settings = replaced.map_or(Arc::clone(&settings), |earlier| {
            // The new query takes over the group and the internal topics.
            Arc::new(settings.with_defaults_of(&earlier.settings))
        });
        let view = plan.query.as_ref().map(QueryPlan::materialized_view).transpose()?.flatten();
        let unique_columns = view.map(|view| view.definition.plan.unique_columns()).unwrap_or_default();
        let (replacement, former_columns) = (self.replacement_of(&plan), self.former_columns(&plan));
        let message = plan.apply(&mut self.catalog)?;
        let started = plan.query.map(|plan| {
            let id = plan.id.clone();
            let text = parsed.text.clone();
            self.ended.remove(&id);
            self.since.insert(id.clone(), self.next_number);
            self.queries.insert(
                id.clone(),
                Arc::new(PersistentQuery { plan, settings, text, unique_columns, replacement, former_columns }),
            );
            id
        });
        // A dropped stream ends the query that wrote it.
        let known = self.catalog.queries();
        let ended = self.queries.extract_if(.., |id, _| !known.contains_key(id));
        self.ended
            .extend(ended.flat_map(|(id, query)| query.stopped_query().into_iter().chain([(id, query.application())])));
        self.paused.retain(|id| known.contains_key(id));
        self.since.retain(|id, _| known.contains_key(id));
        Ok((message, started))
    }

    /// The query of a materialized view, unless it has been terminated.
    pub(crate) fn view_query(&self, name: &str) -> Option<&Arc<PersistentQuery>> {
        self.catalog.writers(name).filter_map(|id| self.queries.get(id)).find(|query| query.plan.is_view())
    }

    /// The ids of the queries that a statement names: one, or all.
    pub(crate) fn queries_of(&self, query: Option<&str>) -> Result<Vec<String>, StatementError> {
        match query {
            None => Ok(self.queries.keys().cloned().collect()),
            Some(id) if self.queries.contains_key(id) => Ok(vec![id.to_owned()]),
            Some(id) => Err(StatementError::new(format!("No query has the ID {id}. SHOW QUERIES lists the IDs."))),
        }
    }

    /// As [`Self::queries_of`], unless one of them does not allow the change.
    pub(crate) fn changed_queries(
        &self,
        change: QueryChange,
        query: Option<&str>,
    ) -> Result<Vec<String>, StatementError> {
        let ids = self.queries_of(query)?;
        ids.iter().filter(|_| change == QueryChange::Terminate).try_for_each(|id| self.check_not_switching(id))?;
        Ok(ids)
    }

    fn change_query(
        &mut self,
        change: QueryChange,
        query: Option<&str>,
    ) -> Result<(String, Option<String>), StatementError> {
        for id in self.changed_queries(change, query)? {
            match change {
                QueryChange::Terminate => {
                    let query = self.queries.remove(&id);
                    self.paused.remove(&id);
                    self.since.remove(&id);
                    self.catalog.end_query(&id);
                    self.ended.extend(query.map(|query| (id, query.application())));
                }
                QueryChange::Pause => drop(self.paused.insert(id)),
                QueryChange::Resume => {
                    self.paused.remove(&id);
                    self.since.insert(id, self.next_number);
                }
            }
        }
        let done = match change {
            QueryChange::Terminate => "terminated",
            QueryChange::Pause => "paused",
            QueryChange::Resume => "resumed",
        };
        Ok((format!("Query {done}."), None))
    }
}

impl Metastore {
    /// The place of the next command in the command topic.
    pub(crate) fn end(&self) -> u64 {
        self.next_number
    }

    /// The statements that come next give their queries another number.
    pub(crate) fn count(&mut self) {
        self.next_number += 1;
    }
}

impl Replayed for Metastore {
    /// The queries in a mirror of the command topic still run in the source cluster.
    const READS_MIRROR: bool = false;

    fn replay(&mut self, record: &ConsumerRecord) {
        let id = record.key.as_deref().and_then(|key| serde_json::from_slice::<CommandId>(key).ok());
        let Some((id, value)) = id.zip(record.value.as_deref()) else { return };
        // A stream that is dropped is known before, and a new one afterwards.
        let mut topics = self.topics_of_command(&id);
        let outcome = match serde_json::from_slice::<Command>(value) {
            Ok(command) => self.execute(&command),
            Err(error) => Err(StatementError::new(format!("the command cannot be read: {error}"))),
        };
        self.next_number = u64::try_from(record.offset).unwrap_or_default() + 1;
        let (is_error, message, query) = match outcome {
            Ok((message, query)) => (false, message, query),
            Err(error) => {
                tracing::warn!(%error, command = %id, offset = record.offset, "ignoring a command in the command topic");
                (true, error.to_string(), None)
            }
        };
        topics.extend(self.topics_of_command(&id));
        let status = CommandStatus { is_error, message, query, sequence: record.offset, topics };
        self.statuses.insert(id, Arc::new(status));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_query_keeps_its_defaults_when_its_statement_is_replaced() {
        let mut state = Metastore::new(Arc::new(Registry::standard().unwrap()));
        let mut execute = |text: &str, is_new: bool| {
            let command = Command::new(text.to_owned(), &BTreeMap::new(), BTreeMap::new());
            let command = if is_new { command.with_latest_defaults() } else { command };
            let (_, query) = state.execute(&command).unwrap();
            state.count();
            let settings = &state.queries[&query?].settings;
            assert_eq!(settings.closes_across_partitions(), settings.has_latest_defaults(), "{text}");
            Some(settings.has_latest_defaults())
        };
        execute("CREATE STREAM a (id INT KEY, v INT) WITH (KAFKA_TOPIC='a', VALUE_FORMAT='JSON');", true);
        assert_eq!(execute("CREATE STREAM b AS SELECT * FROM a;", false), Some(false), "a statement of 0.1.0");
        assert_eq!(execute("CREATE OR REPLACE STREAM b AS SELECT * FROM a;", true), Some(false));
        assert_eq!(execute("CREATE STREAM c AS SELECT * FROM a;", true), Some(true));
        assert_eq!(execute("CREATE OR REPLACE STREAM c AS SELECT * FROM a;", true), Some(true));
        for (name, is_new) in [("d", false), ("e", true)] {
            let text =
                format!("CREATE OR REPLACE TABLE {name} AS SELECT v::BIGINT, COUNT(*) FROM a GROUP BY v::BIGINT;");
            assert_eq!(execute(&text, is_new), execute(&text, !is_new), "the meaning of :: is inherited");
        }
    }
}
