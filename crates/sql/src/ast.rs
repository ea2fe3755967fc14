//! Statements, as the parser reads them.
//!
//! Names are in the case in which they are compared: upper case, unless the statement has them in backticks. User types
//! of `CREATE TYPE` are replaced by what they mean.

mod expression;
pub mod relational;
mod standard;

use std::collections::BTreeMap;
use std::time::Duration;

pub use expression::{Expression, Operator, TimeUnit};
pub use relational::{CreateIndex, CreateView, StandardQuery};
pub(crate) use standard::cast_target;

use crate::types::SqlType;
use crate::value::Value;

/// A statement with its text.
#[derive(Debug, Clone, PartialEq)]
pub struct Parsed {
    /// What it says.
    pub statement: Statement,
    /// Its text as written, with the semicolon and after the replacement of variables.
    pub text: String,
}

/// The properties of a `WITH` clause, by name in upper case.
pub type Properties = BTreeMap<String, Value>;

/// A stream or a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum SourceKind {
    /// Every record is a fact of its own.
    Stream,
    /// A record replaces the one before with its key.
    Table,
}

/// A statement.
#[derive(Debug, Clone, PartialEq)]
pub enum Statement {
    /// A push query: `SELECT` with `EMIT`, in ksqlDB's dialect.
    Query(Query),
    /// A pull query, in standard SQL.
    Select(StandardQuery),
    /// `CREATE VIEW` or `CREATE MATERIALIZED VIEW`.
    CreateView(CreateView),
    /// `DROP VIEW` or `DROP MATERIALIZED VIEW`.
    DropView {
        /// `MATERIALIZED`.
        is_materialized: bool,
        /// `IF EXISTS`.
        if_exists: bool,
        /// Name.
        name: String,
    },
    /// `CREATE INDEX`.
    CreateIndex(CreateIndex),
    /// `DROP INDEX`.
    DropIndex {
        /// `IF EXISTS`.
        if_exists: bool,
        /// Name.
        name: String,
    },
    /// `CREATE STREAM` or `CREATE TABLE` with columns.
    CreateSource(CreateSource),
    /// `CREATE STREAM … AS SELECT` or `CREATE TABLE … AS SELECT`.
    CreateAs(CreateAs),
    /// `INSERT INTO … SELECT`.
    InsertInto {
        /// Name of the stream.
        target: String,
        /// `WITH`.
        properties: Properties,
        /// What is written.
        query: Query,
    },
    /// `INSERT INTO … VALUES`.
    InsertValues(InsertValues),
    /// `DROP STREAM` or `DROP TABLE`.
    DropSource {
        /// Which of both.
        kind: SourceKind,
        /// `IF EXISTS`.
        if_exists: bool,
        /// Name.
        name: String,
        /// `DELETE TOPIC`.
        delete_topic: bool,
    },
    /// `ALTER STREAM … ADD COLUMN …`.
    AlterSource {
        /// Stream or table.
        kind: SourceKind,
        /// Name.
        name: String,
        /// New columns.
        columns: Vec<(String, SqlType)>,
    },
    /// `CREATE TYPE`.
    CreateType {
        /// `IF NOT EXISTS`.
        if_not_exists: bool,
        /// Name.
        name: String,
        /// What it stands for.
        sql_type: SqlType,
    },
    /// `DROP TYPE`.
    DropType {
        /// `IF EXISTS`.
        if_exists: bool,
        /// Name.
        name: String,
    },
    /// `CREATE SOURCE CONNECTOR` or `CREATE SINK CONNECTOR`.
    CreateConnector {
        /// Whether it reads from topics.
        is_sink: bool,
        /// `IF NOT EXISTS`.
        if_not_exists: bool,
        /// Name.
        name: String,
        /// Configuration, in the case in which it is written.
        config: BTreeMap<String, String>,
    },
    /// `DROP CONNECTOR`.
    DropConnector {
        /// `IF EXISTS`.
        if_exists: bool,
        /// Name.
        name: String,
    },
    /// `SHOW` or `LIST`.
    List {
        /// What.
        subject: Listing,
        /// `EXTENDED`.
        is_extended: bool,
    },
    /// `DESCRIBE`.
    Describe(Description),
    /// `EXPLAIN` with the id of a query.
    ExplainQuery(String),
    /// `EXPLAIN` with a statement.
    ExplainStatement(Box<Parsed>),
    /// `PRINT`.
    Print {
        /// Topic, in the case in which it is written.
        topic: String,
        /// `FROM BEGINNING`.
        from_beginning: bool,
        /// `INTERVAL`: one record of so many.
        interval: u32,
        /// `LIMIT`.
        limit: Option<u64>,
    },
    /// `TERMINATE`, `PAUSE` or `RESUME`.
    ChangeQuery {
        /// Which of them.
        change: QueryChange,
        /// Id of the query; none for `ALL`.
        query: Option<String>,
    },
    /// `SET`, or `ALTER SYSTEM`, which holds for all sessions.
    SetProperty {
        /// Name.
        name: String,
        /// Value.
        value: String,
        /// `ALTER SYSTEM`.
        is_system: bool,
    },
    /// `UNSET`.
    UnsetProperty(String),
    /// `DEFINE`.
    Define {
        /// Name of the variable.
        name: String,
        /// Text that replaces it.
        value: String,
    },
    /// `UNDEFINE`.
    Undefine(String),
    /// `ASSERT`.
    Assert(Assertion),
}

/// See [`Statement::CreateSource`].
#[derive(Debug, Clone, PartialEq)]
pub struct CreateSource {
    /// Stream or table.
    pub kind: SourceKind,
    /// `OR REPLACE`.
    pub or_replace: bool,
    /// `IF NOT EXISTS`.
    pub if_not_exists: bool,
    /// `SOURCE`: read only.
    pub is_source: bool,
    /// Name.
    pub name: String,
    /// Columns; none if the schema registry has them.
    pub columns: Vec<ColumnDefinition>,
    /// `WITH`.
    pub properties: Properties,
}

/// A column of a `CREATE` statement.
#[derive(Debug, Clone, PartialEq)]
pub struct ColumnDefinition {
    /// Name.
    pub name: String,
    /// Type.
    pub sql_type: SqlType,
    /// Where in a record it lies.
    pub role: ColumnRole,
}

/// Where in a record a column lies.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ColumnRole {
    /// In the value.
    Value,
    /// `KEY`, in the key of a stream's record.
    Key,
    /// `PRIMARY KEY`, in the key of a table's record.
    PrimaryKey,
    /// `HEADERS`: all headers.
    Headers,
    /// `HEADER('name')`: the last header of a name.
    Header(String),
}

/// See [`Statement::CreateAs`].
#[derive(Debug, Clone, PartialEq)]
pub struct CreateAs {
    /// Stream or table.
    pub kind: SourceKind,
    /// `OR REPLACE`.
    pub or_replace: bool,
    /// `IF NOT EXISTS`.
    pub if_not_exists: bool,
    /// Name.
    pub name: String,
    /// `WITH`.
    pub properties: Properties,
    /// The query whose rows the source gets.
    pub query: Query,
}

/// See [`Statement::InsertValues`].
#[derive(Debug, Clone, PartialEq)]
pub struct InsertValues {
    /// Name of the stream or table.
    pub target: String,
    /// Columns that get a value. An empty list stands for all columns.
    pub columns: Vec<String>,
    /// A value for each column.
    pub values: Vec<Expression>,
}

/// What `SHOW` lists.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Listing {
    /// `PROPERTIES`.
    Properties,
    /// `TOPICS`.
    Topics {
        /// `ALL`: internal ones too.
        all: bool,
    },
    /// `STREAMS`.
    Streams,
    /// `TABLES`.
    Tables,
    /// `VIEWS`.
    Views,
    /// `MATERIALIZED VIEWS`.
    MaterializedViews,
    /// `FUNCTIONS`.
    Functions,
    /// `CONNECTORS`, of one direction if it is named.
    Connectors {
        /// `Some(true)` for `SINK`.
        is_sink: Option<bool>,
    },
    /// `CONNECTOR PLUGINS`.
    ConnectorPlugins,
    /// `TYPES`.
    Types,
    /// `VARIABLES`.
    Variables,
    /// `QUERIES`.
    Queries,
}

/// What `DESCRIBE` describes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Description {
    /// A stream or table.
    Source {
        /// Name.
        name: String,
        /// `EXTENDED`.
        is_extended: bool,
    },
    /// `STREAMS` or `TABLES`: all of a kind.
    All {
        /// Which of both.
        kind: SourceKind,
        /// `EXTENDED`.
        is_extended: bool,
    },
    /// `FUNCTION`.
    Function(String),
    /// `CONNECTOR`.
    Connector(String),
}

/// What happens to a running query.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum QueryChange {
    /// `TERMINATE`.
    Terminate,
    /// `PAUSE`.
    Pause,
    /// `RESUME`.
    Resume,
}

/// What `ASSERT` wants to be true.
#[derive(Debug, Clone, PartialEq)]
pub enum Assertion {
    /// `ASSERT TOPIC`.
    Topic {
        /// `NOT EXISTS`.
        is_absent: bool,
        /// Name.
        name: String,
        /// `WITH`: partitions and replicas.
        properties: Properties,
        /// `TIMEOUT`.
        timeout: Option<Duration>,
    },
    /// `ASSERT SCHEMA`.
    Schema {
        /// `NOT EXISTS`.
        is_absent: bool,
        /// `SUBJECT`.
        subject: Option<String>,
        /// `ID`.
        id: Option<i32>,
        /// `TIMEOUT`.
        timeout: Option<Duration>,
    },
    /// `ASSERT VALUES`, in tests: the next record.
    Values(InsertValues),
    /// `ASSERT NULL VALUES`, in tests: the next record is a tombstone.
    Tombstone(InsertValues),
    /// `ASSERT STREAM` or `ASSERT TABLE`, in tests.
    Source(CreateSource),
}

/// The `SELECT` of a push or persistent query, in ksqlDB's dialect.
#[derive(Debug, Clone, PartialEq)]
pub struct Query {
    /// What is selected.
    pub select: Vec<SelectItem>,
    /// The first source.
    pub from: Relation,
    /// The sources that are joined to it, in order.
    pub joins: Vec<Join>,
    /// `WINDOW`.
    pub window: Option<Window>,
    /// `WHERE`.
    pub filter: Option<Expression>,
    /// `GROUP BY`; none without the clause.
    pub group_by: Vec<Expression>,
    /// `PARTITION BY`; none without the clause.
    pub partition_by: Vec<Expression>,
    /// `HAVING`.
    pub having: Option<Expression>,
    /// `EMIT`. The query of a `CREATE` or an `INSERT` has [`Emit::Changes`] without the clause.
    pub emit: Option<Emit>,
    /// `LIMIT`.
    pub limit: Option<u64>,
}

/// The direction of an `ORDER BY` expression.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(crate) struct SortOrder {
    pub(crate) is_descending: bool,
    pub(crate) nulls_first: bool,
}

impl Statement {
    /// Whether it starts a persistent query with a `SELECT`.
    pub(crate) fn starts_query(&self) -> bool {
        matches!(self, Self::CreateAs(_) | Self::InsertInto { .. }) || self.as_materialized_view().is_some()
    }

    pub(crate) fn as_materialized_view(&self) -> Option<&CreateView> {
        if let Self::CreateView(create @ CreateView { is_materialized: true, .. }) = self { Some(create) } else { None }
    }
}

impl Query {
    /// The expressions of the `SELECT` list and of `WHERE`.
    pub(crate) fn select_and_filter(&self) -> impl Iterator<Item = &Expression> {
        let selected = self.select.iter().filter_map(|item| match item {
            SelectItem::Single { expression, .. } | SelectItem::AllFields(expression) => Some(expression),
            SelectItem::All { .. } => None,
        });
        selected.chain(&self.filter)
    }
}

/// When a push query or a persistent query has results.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Emit {
    /// With every change.
    Changes,
    /// When a window closes.
    Final,
}

/// An element of a `SELECT` list.
#[derive(Debug, Clone, PartialEq)]
pub enum SelectItem {
    /// `*`, or `source.*`.
    All {
        /// Name or alias of the source.
        source: Option<String>,
    },
    /// `expression->*`.
    AllFields(Expression),
    /// An expression.
    Single {
        /// What is computed.
        expression: Expression,
        /// `AS`.
        alias: Option<String>,
    },
}

/// A source in a `FROM` clause.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Relation {
    /// Name of a stream or table.
    pub source: String,
    /// Alias, or else the name.
    pub alias: String,
}

/// A join.
#[derive(Debug, Clone, PartialEq)]
pub struct Join {
    /// Which records without a partner stay.
    pub kind: JoinKind,
    /// The source on the right.
    pub relation: Relation,
    /// `WITHIN`, between two streams.
    pub within: Option<Within>,
    /// `ON`.
    pub on: Expression,
}

/// The kind of a join.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum JoinKind {
    /// `INNER`.
    Inner,
    /// `LEFT`.
    Left,
    /// `RIGHT`.
    Right,
    /// `FULL`.
    Outer,
}

/// How far the timestamps of joined records may lie apart.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Within {
    /// The record on the right may be so much older.
    pub before: Duration,
    /// The record on the right may be so much younger.
    pub after: Duration,
    /// `GRACE PERIOD`.
    pub grace: Option<Duration>,
}

/// A `WINDOW` clause.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Window {
    /// The form.
    pub kind: WindowKind,
    /// `RETENTION`.
    pub retention: Option<Duration>,
    /// `GRACE PERIOD`.
    pub grace: Option<Duration>,
}

/// The form of windows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WindowKind {
    /// `TUMBLING`.
    Tumbling {
        /// `SIZE`.
        size: Duration,
    },
    /// `HOPPING`.
    Hopping {
        /// `SIZE`.
        size: Duration,
        /// `ADVANCE BY`.
        advance: Duration,
    },
    /// `SESSION`.
    Session {
        /// A longer pause ends a session.
        gap: Duration,
    },
}
