//! Statements as text.

use std::fmt;
use std::time::Duration;

use super::{List, Literal, Names, Period, Text, Type};
use crate::ast::{
    Assertion, ColumnDefinition, ColumnRole, CreateAs, CreateSource, Description, InsertValues, Listing, Properties,
    QueryChange, SourceKind, Statement,
};
use crate::ast::{CreateIndex, CreateView};
use crate::parser::Name;

impl fmt::Display for Statement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Query(query) => query.fmt(f),
            Self::Select(query) => f.write_str(&query.text.replace("${", "$${")),
            Self::CreateView(create) => create_view(f, create),
            Self::DropView { is_materialized, if_exists, name } => {
                let (kind, condition) = (when(*is_materialized, "MATERIALIZED "), when(*if_exists, "IF EXISTS "));
                write!(f, "DROP {kind}VIEW {condition}{}", Name(name))
            }
            Self::CreateIndex(CreateIndex { if_not_exists, name, view, columns }) => {
                let condition = when(*if_not_exists, "IF NOT EXISTS ");
                write!(f, "CREATE INDEX {condition}{} ON {} ({})", Name(name), Name(view), Names(columns))
            }
            Self::DropIndex { if_exists, name } => {
                write!(f, "DROP INDEX {}{}", when(*if_exists, "IF EXISTS "), Name(name))
            }
            Self::CreateSource(create) => create_source(f, "CREATE ", create),
            Self::CreateAs(create) => create_as(f, create),
            Self::InsertInto { target, properties, query } => {
                write!(f, "INSERT INTO {}{} {query}", Name(target), With(properties))
            }
            Self::InsertValues(insert) => values(f, "INSERT INTO", insert, "VALUES"),
            Self::DropSource { kind, if_exists, name, delete_topic } => {
                let delete = if *delete_topic { " DELETE TOPIC" } else { "" };
                write!(f, "DROP {kind} {}{}{delete}", when(*if_exists, "IF EXISTS "), Name(name))
            }
            Self::AlterSource { kind, name, columns } => {
                let columns = columns.iter().map(|(name, of)| format!("ADD COLUMN {} {}", Name(name), Type(of)));
                write!(f, "ALTER {kind} {} {}", Name(name), List(&columns.collect::<Vec<_>>()))
            }
            Self::CreateType { if_not_exists, name, sql_type } => {
                let condition = when(*if_not_exists, "IF NOT EXISTS ");
                write!(f, "CREATE TYPE {condition}{} AS {}", Name(name), Type(sql_type))
            }
            Self::DropType { if_exists, name } => {
                write!(f, "DROP TYPE {}{}", when(*if_exists, "IF EXISTS "), Name(name))
            }
            Self::CreateConnector { is_sink, if_not_exists, name, config } => {
                let kind = if *is_sink { "SINK" } else { "SOURCE" };
                let config = config.iter().map(|(name, value)| format!("{}={}", Text(name), Text(value)));
                let condition = when(*if_not_exists, "IF NOT EXISTS ");
                let config = config.collect::<Vec<_>>();
                write!(f, "CREATE {kind} CONNECTOR {condition}{} WITH ({})", Name(name), List(&config))
            }
            Self::DropConnector { if_exists, name } => {
                write!(f, "DROP CONNECTOR {}{}", when(*if_exists, "IF EXISTS "), Name(name))
            }
            Self::List { subject, is_extended } => write!(f, "SHOW {subject}{}", when(*is_extended, " EXTENDED")),
            Self::Describe(description) => write!(f, "DESCRIBE {description}"),
            Self::ExplainQuery(query) => write!(f, "EXPLAIN {}", Name(query)),
            Self::ExplainStatement(parsed) => write!(f, "EXPLAIN {}", parsed.statement),
            Self::Print { topic, from_beginning, interval, limit } => {
                write!(f, "PRINT {}{}", Text(topic), when(*from_beginning, " FROM BEGINNING"))?;
                if *interval != 1 {
                    write!(f, " INTERVAL {interval}")?;
                }
                limit.map_or(Ok(()), |limit| write!(f, " LIMIT {limit}"))
            }
            Self::ChangeQuery { change, query } => {
                let change = match change {
                    QueryChange::Terminate => "TERMINATE",
                    QueryChange::Pause => "PAUSE",
                    QueryChange::Resume => "RESUME",
                };
                let query = query.as_ref().map_or("ALL".to_owned(), |query| Name(query).to_string());
                write!(f, "{change} {query}")
            }
            Self::SetProperty { name, value, is_system } => {
                write!(f, "{} {}={}", if *is_system { "ALTER SYSTEM" } else { "SET" }, Text(name), Text(value))
            }
            Self::UnsetProperty(name) => write!(f, "UNSET {}", Text(name)),
            Self::Define { name, value } => write!(f, "DEFINE {name}={}", Text(value)),
            Self::Undefine(name) => write!(f, "UNDEFINE {name}"),
            Self::Assert(assertion) => write!(f, "ASSERT {assertion}"),
        }
    }
}

/// A clause, if the statement has it.
fn when(has_clause: bool, clause: &'static str) -> &'static str {
    if has_clause { clause } else { "" }
}

fn create_source(f: &mut fmt::Formatter<'_>, verb: &str, create: &CreateSource) -> fmt::Result {
    let CreateSource { kind, or_replace, if_not_exists, is_source, name, columns, properties } = create;
    let (replace, source) = (when(*or_replace, "OR REPLACE "), when(*is_source, "SOURCE "));
    write!(f, "{verb}{replace}{source}{kind} {}{}", when(*if_not_exists, "IF NOT EXISTS "), Name(name))?;
    if !columns.is_empty() {
        write!(f, " ({})", List(columns))?;
    }
    write!(f, "{}", With(properties))
}

fn create_as(f: &mut fmt::Formatter<'_>, create: &CreateAs) -> fmt::Result {
    let CreateAs { kind, or_replace, if_not_exists, name, properties, query } = create;
    let (replace, condition) = (when(*or_replace, "OR REPLACE "), when(*if_not_exists, "IF NOT EXISTS "));
    write!(f, "CREATE {replace}{kind} {condition}{}{} AS {query}", Name(name), With(properties))
}

fn create_view(f: &mut fmt::Formatter<'_>, create: &CreateView) -> fmt::Result {
    let CreateView { is_materialized, or_replace, if_not_exists, name, columns, properties, query } = create;
    let (replace, kind) = (when(*or_replace, "OR REPLACE "), when(*is_materialized, "MATERIALIZED "));
    write!(f, "CREATE {replace}{kind}VIEW {}{}", when(*if_not_exists, "IF NOT EXISTS "), Name(name))?;
    if !columns.is_empty() {
        write!(f, " ({})", Names(columns))?;
    }
    write!(f, "{} AS {}", With(properties), query.text.replace("${", "$${"))
}

fn values(f: &mut fmt::Formatter<'_>, verb: &str, insert: &InsertValues, word: &str) -> fmt::Result {
    write!(f, "{verb} {} ", Name(&insert.target))?;
    if !insert.columns.is_empty() {
        write!(f, "({}) ", Names(&insert.columns))?;
    }
    write!(f, "{word} ({})", List(&insert.values))
}

/// A `WITH` clause after a space, or nothing.
struct With<'a>(&'a Properties);

impl fmt::Display for With<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_empty() {
            return Ok(());
        }
        let properties = self.0.iter().map(|(name, value)| format!("{}={}", Name(name), Literal(value)));
        write!(f, " WITH ({})", List(&properties.collect::<Vec<_>>()))
    }
}

impl fmt::Display for SourceKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if *self == Self::Stream { "STREAM" } else { "TABLE" })
    }
}

impl fmt::Display for ColumnDefinition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", Name(&self.name), Type(&self.sql_type))?;
        match &self.role {
            ColumnRole::Value => Ok(()),
            ColumnRole::Key => f.write_str(" KEY"),
            ColumnRole::PrimaryKey => f.write_str(" PRIMARY KEY"),
            ColumnRole::Headers => f.write_str(" HEADERS"),
            ColumnRole::Header(name) => write!(f, " HEADER({})", Text(name)),
        }
    }
}

impl fmt::Display for Listing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Properties => "PROPERTIES",
            Self::Topics { all: true } => "ALL TOPICS",
            Self::Topics { all: false } => "TOPICS",
            Self::Streams => "STREAMS",
            Self::Tables => "TABLES",
            Self::Views => "VIEWS",
            Self::MaterializedViews => "MATERIALIZED VIEWS",
            Self::Functions => "FUNCTIONS",
            Self::Connectors { is_sink: None } => "CONNECTORS",
            Self::Connectors { is_sink: Some(true) } => "SINK CONNECTORS",
            Self::Connectors { is_sink: Some(false) } => "SOURCE CONNECTORS",
            Self::ConnectorPlugins => "CONNECTOR PLUGINS",
            Self::Types => "TYPES",
            Self::Variables => "VARIABLES",
            Self::Queries => "QUERIES",
        })
    }
}

impl fmt::Display for Description {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            // Without backticks, TABLES are all tables.
            Self::Source { name, is_extended } if name == "TABLES" => {
                write!(f, "`TABLES`{}", when(*is_extended, " EXTENDED"))
            }
            Self::Source { name, is_extended } => write!(f, "{}{}", Name(name), when(*is_extended, " EXTENDED")),
            Self::All { kind, is_extended } => write!(f, "{kind}S{}", when(*is_extended, " EXTENDED")),
            Self::Function(name) => write!(f, "FUNCTION {}", Name(name)),
            Self::Connector(name) => write!(f, "CONNECTOR {}", Name(name)),
        }
    }
}

impl fmt::Display for Assertion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Topic { is_absent, name, properties, timeout } => {
                write!(f, "{}TOPIC {}{}", when(*is_absent, "NOT EXISTS "), Text(name), With(properties))?;
                print_timeout(f, *timeout)
            }
            Self::Schema { is_absent, subject, id, timeout } => {
                write!(f, "{}SCHEMA", when(*is_absent, "NOT EXISTS "))?;
                if let Some(subject) = subject {
                    write!(f, " SUBJECT {}", Text(subject))?;
                }
                if let Some(id) = id {
                    write!(f, " ID {id}")?;
                }
                print_timeout(f, *timeout)
            }
            Self::Values(insert) => values(f, "VALUES", insert, "VALUES"),
            Self::Tombstone(insert) => values(f, "NULL VALUES", insert, "KEY"),
            Self::Source(source) => create_source(f, "", source),
        }
    }
}

fn print_timeout(f: &mut fmt::Formatter<'_>, timeout: Option<Duration>) -> fmt::Result {
    timeout.map_or(Ok(()), |timeout| write!(f, " TIMEOUT {}", Period(timeout)))
}
