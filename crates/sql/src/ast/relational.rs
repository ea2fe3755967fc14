//! Queries of standard SQL with several sources, as materialized views and relational pull queries have them.
//!
//! The variants of [`Statement`] and [`Expression`] are a stable interface. So a [`super::Query`] only carries the text
//! of such a query, and an expression refers to its subqueries and windows through a [`Marker`].

use super::{CreateAs, Expression, JoinKind, Relation, SelectItem, SortOrder, Statement};
use crate::value::Value;

/// The source of a [`super::Query`] that carries the text of a relational query.
const RELATIONAL: &str = "(relational)";
/// How the stored text of a materialized view begins.
pub(crate) const CREATE_VIEW: &str = "CREATE MATERIALIZED VIEW ";

/// A whole query with the parts that its expressions refer to.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Syntax {
    pub(crate) query: Query,
    pub(crate) parts: Parts,
}

#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Parts {
    pub(crate) subqueries: Vec<Query>,
    pub(crate) windows: Vec<Window>,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Query {
    pub(crate) with: Vec<(Alias, Query)>,
    pub(crate) body: Body,
    /// [`Expression::Star`] stands for `ALL`.
    pub(crate) order_by: Vec<(Expression, SortOrder)>,
    pub(crate) limit: Option<u64>,
    pub(crate) offset: u64,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Body {
    Select(Box<Select>),
    /// Queries in a union, or one in parentheses. Duplicates are removed from the first `distinct` of them together.
    Union {
        parts: Vec<Query>,
        distinct: usize,
    },
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Select {
    pub(crate) is_distinct: bool,
    pub(crate) items: Vec<SelectItem>,
    /// The text of each item that gets a generated name.
    pub(crate) labels: Vec<String>,
    pub(crate) from: Option<Table>,
    pub(crate) filter: Option<Expression>,
    /// [`Expression::Star`] stands for `ALL`.
    pub(crate) group_by: Vec<Expression>,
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
    /// `RANGE`, as opposed to `ROWS`.
    pub(crate) is_range: bool,
    pub(crate) start: FrameBound,
    pub(crate) end: FrameBound,
}

/// An offset of `None` is `UNBOUNDED`.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum FrameBound {
    Preceding(Option<Expression>),
    Current,
    Following(Option<Expression>),
}

/// A part of an expression that is represented as a call. Its first argument is an index into [`Parts`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Marker {
    Scalar,
    Exists,
    /// The second argument is the value to look for.
    In,
    /// The second argument is the call of the window function.
    Over,
}

impl Marker {
    const NAMES: [(Self, &str); 4] = [
        (Self::Scalar, "(scalar subquery)"),
        (Self::Exists, "(EXISTS subquery)"),
        (Self::In, "(IN subquery)"),
        (Self::Over, "(window function)"),
    ];

    pub(crate) fn call(self, index: usize, operands: impl IntoIterator<Item = Expression>) -> Expression {
        let index = Expression::Literal(Value::Bigint(index as i64));
        let name = Self::NAMES[self as usize].1.to_owned();
        Expression::Call { name, arguments: std::iter::once(index).chain(operands).collect() }
    }

    /// Whether a call with this name is a marker. The parser refuses it, because it could refer to its own subquery.
    pub(crate) fn is_name(name: &str) -> bool {
        Self::NAMES.iter().any(|(_, known)| *known == name)
    }

    /// The inverse of [`Self::call`].
    pub(crate) fn of(expression: &Expression) -> Option<(Self, usize, &[Expression])> {
        let Expression::Call { name, arguments } = expression else { return None };
        let (marker, _) = Self::NAMES.into_iter().find(|(_, known)| known == name)?;
        let [Expression::Literal(Value::Bigint(index)), operands @ ..] = arguments.as_slice() else { return None };
        Some((marker, usize::try_from(*index).ok()?, operands))
    }
}

impl super::Query {
    /// Stands for a relational query, whose text has no semicolon.
    pub(crate) fn relational(text: &str) -> Self {
        Self {
            select: vec![SelectItem::Single { expression: Expression::Literal(Value::string(text)), alias: None }],
            from: Relation { source: RELATIONAL.to_owned(), alias: RELATIONAL.to_owned() },
            joins: Vec::new(),
            window: None,
            filter: None,
            group_by: Vec::new(),
            partition_by: Vec::new(),
            having: None,
            emit: None,
            limit: None,
        }
    }

    /// The inverse of [`Self::relational`].
    pub(crate) fn relational_text(&self) -> Option<&str> {
        match self.select.as_slice() {
            [SelectItem::Single { expression: Expression::Literal(Value::String(text)), .. }] => {
                (self.from.source == RELATIONAL).then_some(text)
            }
            _ => None,
        }
    }
}

impl Statement {
    /// The statement and the text of its query, if it is `CREATE MATERIALIZED VIEW`.
    pub(crate) fn as_view(&self) -> Option<(&CreateAs, &str)> {
        let Self::CreateAs(create) = self else { return None };
        Some((create, create.query.relational_text()?))
    }
}
