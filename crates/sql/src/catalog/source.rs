//! [`Source`]: a stream or a table over a topic.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use super::schema::{Column, Schema, is_window_bound, quoted};
use crate::ast::SourceKind;
use crate::formats::{Format, Wrapping};

/// How a key or a value becomes bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Coding {
    /// Format.
    pub format: Format,
    /// Whether a single column lies in a record.
    pub wrapping: Wrapping,
}

impl fmt::Display for Coding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.format.name())?;
        match self.wrapping {
            Wrapping::Default => Ok(()),
            wrapping => write!(f, " ({wrapping:?})"),
        }
    }
}

/// The form of the windows in a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WindowType {
    /// `TUMBLING`.
    Tumbling,
    /// `HOPPING`.
    Hopping,
    /// `SESSION`.
    Session,
}

impl fmt::Display for WindowType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Tumbling => "TUMBLING",
            Self::Hopping => "HOPPING",
            Self::Session => "SESSION",
        })
    }
}

/// The windows in the keys of a topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WindowInfo {
    /// Form.
    pub kind: WindowType,
    /// Size; sessions have none.
    pub size: Option<Duration>,
    /// Whether the topic has only the results of closed windows.
    pub is_final: bool,
}

/// A topic with the formats of its records.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Topic {
    /// Name.
    pub name: String,
    /// Keys.
    pub key: Coding,
    /// Values.
    pub value: Coding,
    /// Windows in the keys.
    pub window: Option<WindowInfo>,
}

impl Topic {
    /// Whether keys or values have schemas in the schema registry.
    pub(crate) fn uses_registry(&self) -> bool {
        self.key.format.name().infers_schema() || self.value.format.name().infers_schema()
    }
}

impl fmt::Display for Topic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "'{}', key format {}, value format {}", self.name, self.key, self.value)?;
        match &self.window {
            Some(window) => write!(f, ", {} windows", window.kind),
            None => Ok(()),
        }
    }
}

/// The column that has the timestamp of a record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TimestampColumn {
    /// Name of the column.
    pub name: String,
    /// Pattern of a `STRING` column, as `java.time` has it.
    pub format: Option<String>,
}

/// A stream or a table over a topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Source {
    /// Name.
    pub name: String,
    /// Stream or table.
    pub kind: SourceKind,
    /// Columns.
    pub schema: Schema,
    /// Topic.
    pub topic: Topic,
    /// The column with the timestamp; without it the record's own counts.
    pub timestamp: Option<TimestampColumn>,
    /// Whether `CREATE … AS SELECT` made it.
    pub is_query_result: bool,
    /// `SOURCE`: nothing can be written.
    pub is_read_only: bool,
    /// The statements that made it.
    pub text: String,
}

/// "stream" or "table".
#[must_use]
pub fn kind_name(kind: SourceKind) -> &'static str {
    match kind {
        SourceKind::Stream => "stream",
        SourceKind::Table => "table",
    }
}

impl Source {
    /// Whether the keys have windows.
    #[must_use]
    pub fn is_windowed(&self) -> bool {
        self.topic.window.is_some()
    }

    /// The source as a standard query reads it: with microseconds, and with `NUMERIC` and `TIMESTAMPTZ` where its
    /// statement names them.
    pub(crate) fn in_standard_sql(&self) -> Self {
        Self { schema: self.schema.in_standard_sql(), ..self.clone() }
    }

    /// Orders the columns of `*`. As in ksqlDB, the key comes first, and the bounds of a window follow it.
    pub(crate) fn column_rank(&self, name: &str) -> (bool, bool) {
        (!self.schema.is_key(name), !self.is_windowed() || !is_window_bound(name))
    }

    /// Whether it is a materialized view.
    pub(crate) fn is_view(&self) -> bool {
        self.is_query_result && self.text.starts_with(crate::ast::relational::CREATE_VIEW)
    }

    /// Why `CREATE OR REPLACE` cannot put another source in the place of this one. New columns at the end of the value
    /// are the only change.
    #[must_use]
    pub fn upgrade_problem(&self, new: &Self) -> Option<String> {
        let mut problems = Vec::new();
        let mut refuse = |what: &str, old: String, new: String, more: String| {
            problems.push(format!("{} would change its {what} from {old} to {new}{more}", quoted(&self.name)));
        };
        if self.kind != new.kind {
            refuse("type", kind_name(self.kind).into(), kind_name(new.kind).into(), String::new());
        }
        if self.topic != new.topic {
            refuse("topic", self.topic.to_string(), new.topic.to_string(), String::new());
        }
        if self.timestamp != new.timestamp {
            let text = |column: &Option<TimestampColumn>| {
                column.as_ref().map_or_else(|| "none".to_owned(), |column| quoted(&column.name))
            };
            refuse("TIMESTAMP column", text(&self.timestamp), text(&new.timestamp), String::new());
        }
        if let Some(difference) = lost_columns(&self.schema, &new.schema) {
            refuse("schema", self.schema.to_string(), new.schema.to_string(), format!(". {difference}"));
        }
        (!problems.is_empty()).then(|| problems.join("; "))
    }
}

/// The columns of the old schema that the new one does not have at their place.
fn lost_columns(old: &Schema, new: &Schema) -> Option<String> {
    /// A column with its position among those of its place.
    fn positions(schema: &Schema) -> Vec<(usize, &Column)> {
        let columns = schema.columns();
        let position = |index: usize, column: &Column| {
            columns.iter().take(index).filter(|other| other.place == column.place).count()
        };
        columns.iter().enumerate().map(|(index, column)| (position(index, column), column)).collect()
    }
    let lost = |is_counted: fn(&Column) -> bool| {
        let new: BTreeSet<String> =
            positions(new).into_iter().map(|(position, column)| format!("{position} {column}")).collect();
        let lost: Vec<String> = positions(old)
            .into_iter()
            .filter(|(position, column)| is_counted(column) && !new.contains(&format!("{position} {column}")))
            .map(|(_, column)| column.to_string())
            .collect();
        (!lost.is_empty()).then(|| lost.join(", "))
    };
    if let Some(lost) = lost(|column| column.place == super::schema::Place::Key) {
        return Some(format!("These key columns must keep their name, type and position: {lost}"));
    }
    lost(|_| true).map(|lost| format!("These columns must keep their name, type and position: {lost}"))
}
