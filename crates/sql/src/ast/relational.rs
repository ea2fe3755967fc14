//! Queries of standard SQL: pull queries, and those of views.

use std::sync::Arc;

use super::{Expression, JoinKind, Operator, Properties, SelectItem, SortOrder};

/// How the stored text of a materialized view begins.
pub(crate) const CREATE_VIEW: &str = "CREATE MATERIALIZED VIEW ";

/// The query of a statement.
#[derive(Debug, Clone, PartialEq)]
pub struct StandardQuery {
    pub(crate) query: Arc<Query>,
    /// As it was written, with its variables replaced.
    pub text: String,
    /// Whether it has a cast such as `VARCHAR(20)`. The parser accepts that, because a stored view can have one.
    pub(crate) has_type_length: bool,
}

/// `CREATE VIEW` or `CREATE MATERIALIZED VIEW`.
#[derive(Debug, Clone, PartialEq)]
pub struct CreateView {
    /// `MATERIALIZED`.
    pub is_materialized: bool,
    /// `OR REPLACE`.
    pub or_replace: bool,
    /// `IF NOT EXISTS`.
    pub if_not_exists: bool,
    /// Name.
    pub name: String,
    /// New names for the first columns.
    pub columns: Vec<String>,
    /// `WITH`.
    pub properties: Properties,
    /// What follows `AS`.
    pub query: StandardQuery,
}

/// `CREATE INDEX`.
#[derive(Debug, Clone, PartialEq)]
pub struct CreateIndex {
    /// `IF NOT EXISTS`.
    pub if_not_exists: bool,
    /// Name.
    pub name: String,
    /// The name of a materialized view.
    pub view: String,
    /// The names of its columns.
    pub columns: Vec<String>,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Query {
    pub(crate) with: Vec<(Alias, Arc<Query>)>,
    pub(crate) body: Body,
    /// [`Expression::Star`] stands for `ALL`.
    pub(crate) order_by: Vec<(Expression, SortOrder)>,
    pub(crate) limit: Option<u64>,
    pub(crate) offset: u64,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Body {
    Select(Box<Select>),
    Values(Vec<Vec<Expression>>),
    Parenthesized(Box<Query>),
    /// The same operation between each of two or more queries and the result so far.
    Set {
        operation: SetOperation,
        keeps_duplicates: bool,
        parts: Vec<Query>,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SetOperation {
    Union,
    Intersect,
    Except,
}

#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Select {
    pub(crate) is_distinct: bool,
    pub(crate) distinct_on: Vec<Expression>,
    pub(crate) items: Vec<SelectItem>,
    /// The text of each item that gets a generated name.
    pub(crate) labels: Vec<String>,
    pub(crate) from: Option<Table>,
    pub(crate) filter: Option<Expression>,
    /// The grouping sets; none without `GROUP BY`. [`Expression::Star`] stands for `ALL`.
    pub(crate) group_by: Vec<Vec<Expression>>,
    pub(crate) having: Option<Expression>,
    pub(crate) windows: Vec<(String, Window)>,
    pub(crate) qualify: Option<Expression>,
}

/// A name for a table, and new names for its first columns.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Alias {
    pub(crate) name: String,
    pub(crate) columns: Vec<String>,
}

/// An element of `FROM`.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Table {
    /// A stream, a table, a view, a topic or a `WITH` query.
    Named(String),
    Query(Box<Query>),
    /// A subquery that can use the columns of the tables before it.
    Lateral(Box<Query>),
    /// Calls of set-returning functions, whose rows are read in step. They can use the tables before them too.
    Functions {
        calls: Vec<Expression>,
        has_ordinality: bool,
    },
    Aliased(Box<Table>, Alias),
    TimeWindows(Box<TimeWindows>),
    Join {
        kind: JoinKind,
        sides: Box<[Table; 2]>,
        on: JoinCondition,
    },
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum JoinCondition {
    None,
    On(Expression),
    Using(Vec<String>),
    Natural,
}

/// `TUMBLE`, `HOP` or `SESSION`.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct TimeWindows {
    pub(crate) function: &'static str,
    pub(crate) input: Table,
    pub(crate) partition_by: Vec<String>,
    pub(crate) time: String,
    pub(crate) intervals: Vec<Expression>,
}

/// A query in an expression.
#[derive(Debug, Clone, PartialEq)]
pub struct Subquery {
    pub(crate) usage: Usage,
    pub(crate) query: Arc<Query>,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Usage {
    Scalar,
    Exists,
    /// `value = ANY (…)`, or `IN`. `ALL` is the negation of `ANY` with the opposite operator.
    Any(Expression, Operator),
}

/// A call of an aggregate or window function with the clauses that only these have.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct AggregateCall {
    pub(crate) name: String,
    pub(crate) arguments: Vec<Expression>,
    pub(crate) is_distinct: bool,
    /// `ORDER BY` among the arguments, or in `WITHIN GROUP`.
    pub(crate) order_by: Vec<(Expression, SortOrder)>,
    pub(crate) filter: Option<Expression>,
}

/// A call with `OVER`.
#[derive(Debug, Clone, PartialEq)]
pub struct WindowCall {
    pub(crate) call: AggregateCall,
    pub(crate) window: Window,
}

/// What follows `OVER`.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Window {
    /// The window of the `WINDOW` clause that this one extends.
    pub(crate) base: Option<String>,
    pub(crate) partition_by: Vec<Expression>,
    pub(crate) order_by: Vec<(Expression, SortOrder)>,
    pub(crate) frame: Option<Frame>,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Frame {
    pub(crate) units: FrameUnits,
    pub(crate) start: FrameBound,
    pub(crate) end: FrameBound,
    pub(crate) exclusion: Option<Exclusion>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(crate) enum FrameUnits {
    Rows,
    Range,
    Groups,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(crate) enum Exclusion {
    CurrentRow,
    Group,
    Ties,
}

/// An offset of `None` is `UNBOUNDED`.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum FrameBound {
    Preceding(Option<Expression>),
    Current,
    Following(Option<Expression>),
}

impl From<Body> for Query {
    fn from(body: Body) -> Self {
        Self { with: Vec::new(), body, order_by: Vec::new(), limit: None, offset: 0 }
    }
}

impl Query {
    /// The name of its first column, if its text shows that.
    pub(crate) fn first_name(&self) -> Option<String> {
        let Body::Select(select) = &self.body else { return None };
        match select.items.first()? {
            SelectItem::Single { alias: Some(name), .. } => Some(name.clone()),
            SelectItem::Single { expression, .. } if let Expression::Column { name, .. } = expression.uncast() => {
                Some(name.clone())
            }
            _ => None,
        }
    }
}

type Change<'c> = &'c mut dyn FnMut(&Expression) -> Expression;

fn map_order(keys: &[(Expression, SortOrder)], change: Change<'_>) -> Vec<(Expression, SortOrder)> {
    keys.iter().map(|(by, order)| (change(by), *order)).collect()
}

impl AggregateCall {
    pub(crate) fn operands(&self) -> impl Iterator<Item = &Expression> {
        self.arguments.iter().chain(self.order_by.iter().map(|(by, _)| by)).chain(&self.filter)
    }

    /// The same call with other [`Self::operands`].
    pub(crate) fn map(&self, change: Change<'_>) -> Self {
        Self {
            name: self.name.clone(),
            arguments: self.arguments.iter().map(&mut *change).collect(),
            is_distinct: self.is_distinct,
            order_by: map_order(&self.order_by, change),
            filter: self.filter.as_ref().map(change),
        }
    }
}

impl Window {
    /// Its expressions, other than the offsets of its frame, which are constants.
    pub(crate) fn operands(&self) -> impl Iterator<Item = &Expression> {
        self.partition_by.iter().chain(self.order_by.iter().map(|(by, _)| by))
    }

    /// The same window with other [`Self::operands`].
    pub(crate) fn map(&self, change: Change<'_>) -> Self {
        Self {
            base: self.base.clone(),
            partition_by: self.partition_by.iter().map(&mut *change).collect(),
            order_by: map_order(&self.order_by, change),
            frame: self.frame.clone(),
        }
    }
}
