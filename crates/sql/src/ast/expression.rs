//! Expressions, as the parser reads them.

use super::relational::{AggregateCall, Subquery, WindowCall};
use crate::types::SqlType;
use crate::value::Value;

/// An expression.
#[derive(Debug, Clone, PartialEq)]
pub enum Expression {
    /// A literal: null, a boolean, a number or a text.
    Literal(Value),
    /// A column, or a parameter of an enclosing lambda.
    Column {
        /// Name or alias of its source.
        source: Option<String>,
        /// Name.
        name: String,
    },
    /// `base->field`.
    Field(Box<Expression>, String),
    /// `base[index]`.
    Subscript(Box<Expression>, Box<Expression>),
    /// `NOT`.
    Not(Box<Expression>),
    /// `-value`, or `+value`.
    Sign {
        /// Whether the sign is a minus.
        is_minus: bool,
        /// What has it.
        value: Box<Expression>,
    },
    /// An operator between two expressions.
    Binary {
        /// Operator.
        operator: Operator,
        /// Left side.
        left: Box<Expression>,
        /// Right side.
        right: Box<Expression>,
    },
    /// `BETWEEN`. `NOT BETWEEN` is the same within [`Self::Not`], as are `NOT IN` and `NOT LIKE`.
    Between {
        /// What is compared.
        value: Box<Expression>,
        /// Least value.
        low: Box<Expression>,
        /// Greatest value.
        high: Box<Expression>,
    },
    /// `IN`.
    In {
        /// What is compared.
        value: Box<Expression>,
        /// With what.
        list: Vec<Expression>,
    },
    /// `LIKE`.
    Like {
        /// Text.
        value: Box<Expression>,
        /// Pattern.
        pattern: Box<Expression>,
        /// `ESCAPE`.
        escape: Option<char>,
    },
    /// `IS NULL`, or `IS NOT NULL`.
    IsNull {
        /// What may be null.
        value: Box<Expression>,
        /// `NOT`.
        is_negated: bool,
    },
    /// `CASE`.
    Case {
        /// What is compared with the conditions; without it they are true or false by themselves.
        operand: Option<Box<Expression>>,
        /// Conditions, each with its result.
        branches: Vec<(Expression, Expression)>,
        /// `ELSE`.
        otherwise: Option<Box<Expression>>,
    },
    /// `CAST`.
    Cast(Box<Expression>, SqlType),
    /// A call of a scalar, aggregate or table function.
    Call {
        /// Name.
        name: String,
        /// Arguments.
        arguments: Vec<Expression>,
    },
    /// A call of an aggregate function in standard SQL. Before names are resolved, a plain one is a [`Self::Call`].
    Aggregate(Box<AggregateCall>),
    /// A call of a window function.
    Over(Box<WindowCall>),
    /// A subquery.
    Subquery(Box<Subquery>),
    /// The `*` of `COUNT(*)`.
    Star,
    /// `(x, y) => body`.
    Lambda {
        /// Parameters.
        parameters: Vec<String>,
        /// Body.
        body: Box<Expression>,
    },
    /// A unit as an argument, such as `DAYS`.
    Unit(TimeUnit),
    /// `ARRAY[…]`.
    Array(Vec<Expression>),
    /// `MAP(key := value, …)`.
    Map(Vec<(Expression, Expression)>),
    /// `STRUCT(name := value, …)`.
    Struct(Vec<(String, Expression)>),
}

/// An operator between two expressions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operator {
    /// `AND`.
    And,
    /// `OR`.
    Or,
    /// `=`.
    Equal,
    /// `<>`, or `!=`.
    NotEqual,
    /// `<`.
    Less,
    /// `<=`.
    LessOrEqual,
    /// `>`.
    Greater,
    /// `>=`.
    GreaterOrEqual,
    /// `IS DISTINCT FROM`.
    Distinct,
    /// `IS NOT DISTINCT FROM`.
    NotDistinct,
    /// `+`.
    Add,
    /// `-`.
    Subtract,
    /// `*`.
    Multiply,
    /// `/`.
    Divide,
    /// `%`.
    Modulo,
    /// `||`.
    Concatenate,
}

/// A unit of time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TimeUnit {
    /// `MILLISECONDS`.
    Milliseconds,
    /// `SECONDS`.
    Seconds,
    /// `MINUTES`.
    Minutes,
    /// `HOURS`.
    Hours,
    /// `DAYS`.
    Days,
    /// `MONTHS`.
    Months,
    /// `YEARS`.
    Years,
}

impl Expression {
    /// The operand of its casts. In standard SQL, a cast of a column keeps its name.
    pub(crate) fn uncast(&self) -> &Self {
        if let Self::Cast(operand, _) = self { operand.uncast() } else { self }
    }
}
