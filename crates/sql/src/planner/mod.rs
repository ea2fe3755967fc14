//! Plans statements. Pure: a statement and the [`Catalog`] go in, a [`Plan`] comes out.
//!
//! ```text
//! statement ── Planner ── Plan ──┬── what changes in the catalog, topics to create, schemas to register
//!                                └── a query: its id and its Steps ── topology ── ottla-streams
//! ```
//!
//! The same statements in the same order give the same ids, steps and names of internal topics, so a server replays its
//! statements after a start.

mod aggregation;
mod begin;
mod build;
mod constants;
mod create;
mod criteria;
mod explain;
mod functions;
mod index;
mod inference;
mod insert_values;
mod join;
mod join_order;
mod join_rules;
mod keys;
mod magic_times;
mod mistakes;
mod names;
mod null_differences;
mod plain_view;
mod projection;
mod query;
mod relations;
mod settings;
mod sink;
mod step;
mod text;
mod tools;
mod upgrade;
mod version_1;
mod view;
mod walk;
mod with;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_connect_api::SchemaStore;

pub(crate) use begin::{BEGIN, Begin, history};
pub(crate) use constants::{is_never_true, is_volatile};
pub(crate) use index::meant;
pub use insert_values::{Data, NewRow};
pub(crate) use magic_times::convert as convert_magic_times;
pub(crate) use mistakes::Mistakes;
pub(crate) use names::GENERATED;
pub use settings::Settings;
pub(crate) use settings::{FINAL_ACROSS_PARTITIONS, LATEST_DEFAULTS};
pub(crate) use step::DEFAULT_GRACE;
pub use step::{Operation, Step};
pub(crate) use tools::{RowScope, accumulator};
pub(crate) use view::{ALLOW_INCOMPLETE, InferredTopics, VIEW_DEFINITION, accepts_incomplete_tables};
pub(crate) use walk::{column, columns, rewrite, try_rewrite, visit};

use crate::ast::{Parsed, Query, SourceKind, Statement};
use crate::catalog::{Catalog, Change, QueryEntry, QueryKind, StatementError, kind_name};
use crate::formats::Layout;
use crate::functions::Registry;
use tools::Tools;

/// A topic of the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TopicDescription {
    /// Partitions.
    pub partitions: i32,
    /// Replicas of each partition.
    pub replicas: i16,
}

/// The topics of the cluster, by name.
pub type Topics = BTreeMap<String, TopicDescription>;

/// A topic that a statement needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewTopic {
    /// Name.
    pub name: String,
    /// Partitions.
    pub partitions: i32,
    /// Replicas; without a number the broker decides.
    pub replicas: Option<i16>,
    /// Configuration, such as `cleanup.policy`.
    pub configs: BTreeMap<String, String>,
}

/// A schema that a statement registers.
#[derive(Debug, Clone, PartialEq)]
pub struct NewSchema {
    /// The topic with the data. The subject is its name with `-key` or `-value`.
    pub topic: String,
    /// Format and columns.
    pub layout: Layout,
    /// Whether a subject that exists stays as it is.
    pub keeps_existing: bool,
}

/// The plan of a persistent query, or of a push query.
#[derive(Debug, Clone, PartialEq)]
pub struct QueryPlan {
    /// Id, such as `CSAS_OUT_3`.
    pub id: String,
    /// What the catalog notes. A push query is not noted.
    pub entry: Option<QueryEntry>,
    /// What happens to rows.
    pub steps: Arc<Step>,
    /// After how many rows a push query ends.
    pub limit: Option<u64>,
}

/// What a statement does.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Plan {
    /// What ksqlDB says if nothing else happens, for instance because of `IF NOT EXISTS`.
    pub message: Option<String>,
    /// Topics to create if they do not exist.
    pub topic: Option<NewTopic>,
    /// A topic to delete.
    pub deleted_topic: Option<String>,
    /// Schemas to register.
    pub schemas: Vec<NewSchema>,
    /// The change of the catalog.
    pub change: Option<Change>,
    /// The query that starts.
    pub query: Option<QueryPlan>,
}

impl NewSchema {
    /// Whether [`Self::register`] would change nothing. The caller may block.
    pub fn is_registered(&self, registry: &dyn SchemaStore) -> Result<bool, StatementError> {
        Ok(self.layout.is_registered(&self.topic, registry)?)
    }

    /// Registers the schema, and returns its id. The caller may block.
    pub fn register(&self, registry: &dyn SchemaStore) -> Result<Option<i32>, StatementError> {
        Ok(self.layout.register(&self.topic, registry, !self.keeps_existing)?)
    }
}

impl QueryPlan {
    /// The formats of all keys, and of the values in sources and sink. Internal topics use no others with schemas.
    fn formats(&self) -> Vec<&crate::formats::Format> {
        let (mut formats, mut steps) = (Vec::new(), vec![&*self.steps]);
        while let Some(step) = steps.pop() {
            formats.push(&step.key.format);
            match &step.operation {
                Operation::Source(source) => formats.push(&source.topic.value.format),
                Operation::Sink { topic, .. } => formats.extend([&topic.key.format, &topic.value.format]),
                _ => {}
            }
            steps.extend(step.inputs());
        }
        formats
    }

    /// Whether the query has a format with schemas in the schema registry.
    pub(crate) fn uses_registry(&self) -> bool {
        self.formats().iter().any(|format| format.name().infers_schema())
    }

    /// The schemas that are fetched to build the topology.
    pub(crate) fn schema_ids(&self) -> BTreeSet<i32> {
        self.formats().iter().filter_map(|format| format.schema_id()).collect()
    }

    /// The topics that the query reads.
    #[must_use]
    pub fn topics(&self) -> BTreeSet<String> {
        self.read_sources().iter().map(|source| source.topic.name.clone()).collect()
    }

    /// The streams and tables that the query reads, as they were when it was planned.
    pub(crate) fn read_sources(&self) -> Vec<&crate::catalog::Source> {
        let mut sources = Vec::new();
        let mut steps = vec![&*self.steps];
        while let Some(step) = steps.pop() {
            if let Operation::Source(source) = &step.operation {
                sources.push(&**source);
            }
            steps.extend(step.inputs());
        }
        sources
    }
}

impl Plan {
    fn change(change: Change) -> Self {
        Self { change: Some(change), ..Self::default() }
    }

    fn message(message: impl Into<String>) -> Self {
        Self { message: Some(message.into()), ..Self::default() }
    }

    /// Notes in the catalog what the plan changes, and returns what ksqlDB says about it.
    pub fn apply(&self, catalog: &mut Catalog) -> Result<String, StatementError> {
        let mut answer = self.message.clone().unwrap_or_default();
        if let Some(change) = &self.change {
            answer = catalog.apply(change)?;
        }
        if let Some(QueryPlan { id, entry: Some(entry), .. }) = &self.query {
            catalog.start_query(id, entry.clone());
            answer = format!("Query {id} created");
        }
        Ok(answer)
    }
}

/// Plans the statements of a session.
#[derive(Debug, Clone, Copy)]
pub struct Planner<'a> {
    /// Streams, tables, types and queries.
    pub catalog: &'a Catalog,
    /// Functions.
    pub functions: &'a Registry,
    /// Properties.
    pub settings: &'a Settings,
    /// The topics of the cluster. None while statements are replayed, which were checked when they were new.
    pub topics: Option<&'a Topics>,
}

fn refuse<T>(cause: impl Into<String>) -> Result<T, StatementError> {
    Err(StatementError::new(cause))
}

impl<'a> Planner<'a> {
    fn tools(&self) -> Tools<'a> {
        Tools { functions: self.functions, settings: self.settings, topics: self.topics }
    }

    /// Plans a statement that changes the catalog or starts a query. `number` is unique for a statement: ids of queries
    /// end with it.
    pub fn plan(&self, parsed: &Parsed, number: u64) -> Result<Plan, StatementError> {
        self.protect_views(&parsed.statement)?;
        match &*version_1::statement(&parsed.statement, self.settings) {
            Statement::CreateSource(create) => create::plan(self, create, &parsed.text, number),
            Statement::CreateAs(create) => {
                self.protect_view_topics(sink::create_as(self, create, &parsed.text, number)?)
            }
            Statement::InsertInto { target, properties, query } => {
                self.protect_view_topics(sink::insert_into(self, target, properties, query, number)?)
            }
            Statement::CreateView(create) if create.is_materialized => self.create_view(create, number),
            Statement::CreateView(create) => self.create_plain_view(create),
            Statement::DropView { is_materialized: true, if_exists, name } => self.drop_view(name, *if_exists),
            Statement::DropView { if_exists, name, .. } => self.drop_plain_view(name, *if_exists),
            Statement::CreateIndex(create) => self.create_index(create),
            Statement::DropIndex { if_exists, name } => self.drop_index(name, *if_exists),
            Statement::Query(query) => self.push_query(query, number),
            Statement::DropSource { kind, if_exists, name, delete_topic } => {
                self.protect_view_topics(self.drop_source(*kind, *if_exists, name, *delete_topic)?)
            }
            Statement::AlterSource { kind, name, columns } => create::alter(self, *kind, name, columns, &parsed.text),
            Statement::CreateType { if_not_exists, name, sql_type } => match self.catalog.types().get(name) {
                Some(known) if !if_not_exists => refuse(format!("The type '{name}' already exists: {known}")),
                _ => Ok(Plan::change(Change::AddType { name: name.clone(), sql_type: sql_type.clone() })),
            },
            Statement::DropType { if_exists, name } => {
                if !if_exists && !self.catalog.types().contains_key(name) {
                    return refuse(format!("Type {name} does not exist."));
                }
                Ok(Plan::change(Change::DropType { name: name.clone() }))
            }
            _ => refuse("The statement does not change any stored state."),
        }
    }

    fn push_query(&self, query: &Query, number: u64) -> Result<Plan, StatementError> {
        let tools = self.tools();
        let analysis = query::Analysis::new(&tools, self.catalog, query, None)?;
        let steps = Arc::new(analysis.steps()?);
        let id = format!("transient_{}_{number}", query.from.alias);
        let query = QueryPlan { id, entry: None, steps, limit: query.limit };
        Ok(Plan { query: Some(query), ..Plan::default() })
    }

    fn drop_source(
        &self,
        kind: SourceKind,
        if_exists: bool,
        name: &str,
        delete_topic: bool,
    ) -> Result<Plan, StatementError> {
        let wanted = kind_name(kind);
        let Some(source) = self.catalog.source(name) else {
            if if_exists {
                return Ok(Plan::message(format!(
                    "Stream or table {} does not exist.",
                    crate::catalog::schema::quoted(name)
                )));
            }
            let capital = if kind == SourceKind::Stream { "Stream" } else { "Table" };
            let hint = self.catalog.alternatives(name, Some(kind));
            return refuse(format!("{capital} {name} does not exist.{hint}"));
        };
        if source.is_view() {
            return refuse(format!("{name} is a materialized view: use DROP MATERIALIZED VIEW."));
        }
        if source.kind != kind {
            let (found, wanted) = (kind_name(source.kind).to_uppercase(), wanted.to_uppercase());
            return refuse(format!("{name} is a {found}: use DROP {found} instead of DROP {wanted}."));
        }
        if source.is_read_only && delete_topic {
            return refuse(format!(
                "{name} was created with SOURCE, so its topic cannot be deleted: remove DELETE TOPIC."
            ));
        }
        let change = Change::Drop { name: name.to_owned() };
        self.catalog.clone().apply(&change)?;
        Ok(Plan { deleted_topic: delete_topic.then(|| source.topic.name.clone()), ..Plan::change(change) })
    }
}

impl QueryEntry {
    fn new(kind: QueryKind, sources: BTreeSet<String>, sink: Option<&str>, steps: &Arc<Step>) -> Self {
        Self { kind, sources, sink: sink.map(str::to_owned), steps: Arc::clone(steps) }
    }
}
