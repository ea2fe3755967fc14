//! [`Plan`]: the operators of a standard query. A view stores its plan as JSON, so these types are a stored format.
//!
//! Every column has an ID that is unique within its query. An operator that passes a column on keeps its ID.

use serde::{Deserialize, Serialize};

use crate::ast::relational::{Exclusion, FrameUnits};
use crate::ast::{Expression, SortOrder, SourceKind};
use crate::catalog::Source;
use crate::expression::Scope;
use crate::functions::Rules;
use crate::parser::{Types, parse_expression};
use crate::planner::{is_volatile, rewrite};
use crate::types::{Field, SqlType};

/// The fields that follow the columns of a table's record: whether it is a tombstone, its partition and its timestamp.
pub(super) const VERSION_FIELDS: [(&str, SqlType); 3] =
    [("(deleted)", SqlType::Boolean), ("(partition)", SqlType::Integer), ("(timestamp)", SqlType::Bigint)];

/// A query that is ready to run.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Plan {
    /// Each follows its inputs and has one consumer. The last one is the result.
    pub(super) operators: Vec<Operator>,
    /// The names of the result's columns. A pull query has further ones, which are only needed for sorting.
    pub(crate) names: Vec<String>,
    /// In version 1, whether all sources are topics, which had rules of their own.
    #[serde(default, rename = "is_standard", skip_serializing)]
    pub(super) reads_only_topics: bool,
    #[serde(skip)]
    pub(super) is_version_1: bool,
    /// Whether the query selects `*`, and so has to show all fields of its records.
    #[serde(skip)]
    pub(super) has_wildcard: bool,
    /// For each stage, whether all its rows go to one task.
    pub(super) single_stages: Vec<bool>,
    /// The columns by which a pull query is sorted.
    #[serde(skip)]
    pub(crate) order: Vec<(usize, SortOrder)>,
    /// The rows of a pull query's result that are skipped, and the maximum number of those after them.
    #[serde(skip)]
    pub(crate) page: (u64, Option<u64>),
    /// The text of each result column that has a generated name.
    #[serde(skip)]
    pub(crate) labels: Vec<String>,
    /// Whether it contains the time at which it was planned.
    #[serde(skip)]
    pub(crate) reads_clock: bool,
    /// The types of the parameters of a query that is only described, by their index.
    #[serde(skip)]
    pub(crate) parameters: std::collections::BTreeMap<usize, SqlType>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Operator {
    pub(super) kind: Kind,
    pub(super) inputs: Vec<usize>,
    pub(super) columns: Vec<Column>,
    /// Whether it never retracts a row.
    pub(super) is_append_only: bool,
}

/// A column's ID and type.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Column(pub(super) String, #[serde(with = "type_text")] pub(super) SqlType);

/// An expression, which is stored as its text.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub(super) struct Sql(pub(super) Expression);

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) enum Kind {
    /// Reads a field of an input for each column.
    Scan {
        input: usize,
        fields: Vec<String>,
    },
    /// Has no rows.
    Empty,
    /// Turns the records of a table, which end with [`VERSION_FIELDS`], into changes.
    Latest {
        keys: Vec<String>,
    },
    Filter(Sql),
    /// Reports an error for a row in which this column, the number of rows of a scalar subquery, exceeds 1.
    AtMostOne(String),
    /// Computes each column.
    Project(Vec<Sql>),
    /// Repeats a row for each element of its longest set, with that element of each set and optionally its number.
    Unnest {
        sets: Vec<Set>,
        has_ordinality: bool,
    },
    /// Appends the start and end of each window that contains the row.
    Hop {
        time: String,
        size_ms: i64,
        slide_ms: i64,
    },
    /// Has columns of its input, and then the start and end of the row's session.
    Session {
        time: String,
        partition: Vec<String>,
        gap_ms: i64,
        closing: Option<Closing>,
    },
    /// The columns of the inputs correspond by position.
    Union,
    Join(Join),
    /// Buffers the changes of each group, and emits its keys with a partial aggregate.
    Combine(Aggregate),
    /// Has the keys, and then the result of each call. Its input is a `Combine` once the plan is lowered.
    Aggregate(Aggregate),
    /// `Combine` and `Aggregate` in one step, for a pull query.
    Group(Aggregate),
    /// Appends its number to each row of a pull query, up to a limit.
    Number(Option<i64>),
    /// Appends the result of each window function.
    Over(Over),
    /// Keeps the first row of each partition of an input that never retracts, and appends the row number 1.
    First(Over),
    /// Buffers changes, so that those of equal rows cancel out.
    Consolidate,
    /// Sends each row to the task of a stage that its keys determine.
    Exchange {
        keys: Vec<String>,
        stage: usize,
        carries_time: bool,
    },
    /// The columns of the result, which can repeat.
    Output {
        columns: Vec<String>,
        key: OutputKey,
    },
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) enum Set {
    /// A call of a table function.
    Function(Sql),
    /// The start, the end and the step of `GENERATE_SERIES`.
    Series(Vec<Sql>),
}

/// How the rows of a result get their record keys.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) enum OutputKey {
    /// A pull query needs none.
    None,
    /// Rows are never retracted, and are numbered.
    Sequence,
    /// These columns are unique, and a row is always retracted before the next one with its key is added.
    Ordered(Vec<String>),
    /// These columns are unique once all changes have arrived.
    Unique(Vec<String>),
    /// A hash of the row, and the number of its copy.
    Hash,
}

/// An event time column. No row is expected whose value plus `lag_ms` is earlier than the clock, which is the
/// watermark minus the grace period.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Closing {
    pub(super) column: String,
    pub(super) lag_ms: i64,
}

/// Has the columns of the left input, and then those of the right one or the mark.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Join {
    pub(super) kind: JoinKind,
    /// Columns of the left and the right input that must be equal. Both have the same representation.
    pub(super) keys: Vec<[String; 2]>,
    pub(super) conditions: Vec<Sql>,
    pub(super) time: Option<TimeRange>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum JoinKind {
    Inner,
    Left,
    Right,
    Full,
    /// Each left row once, with whether it has a match.
    Mark,
}

/// In matching rows, the left time minus the right time is within these bounds. Both times include their lag.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct TimeRange {
    pub(super) columns: [Closing; 2],
    pub(super) min_ms: i64,
    pub(super) max_ms: i64,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Aggregate {
    pub(super) keys: Vec<String>,
    pub(super) calls: Vec<Call>,
    /// Whether rows can be retracted from its groups.
    pub(super) has_retractions: bool,
    pub(super) closing: Option<Closing>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Call {
    pub(super) function: Function,
    /// `None` counts rows.
    pub(super) argument: Option<Column>,
    pub(super) is_distinct: bool,
    /// The arguments after the first one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) others: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) constants: Vec<Sql>,
    /// The order in which the function gets its rows.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) order: Vec<(String, SortOrder)>,
    /// It gets only the rows in which this column is true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) filter: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Function {
    Count,
    Sum,
    Avg,
    Min,
    Max,
    /// The value of a scalar subquery. It is null if there is more than one row.
    Only,
    /// With `is_root`, the standard deviation.
    Variance {
        is_sample: bool,
        is_root: bool,
    },
    BitAnd,
    BitOr,
    BitXor,
    ArrayAgg,
    StringAgg,
    PercentileCont,
    PercentileDisc,
    Mode,
    /// One of ksqlDB's functions, by its name.
    Registered(String),
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Over {
    pub(super) partition: Vec<String>,
    pub(super) order: Vec<(String, SortOrder)>,
    pub(super) functions: Vec<WindowFunction>,
    /// Only rows for which the ranking function with this index is at most this value are needed.
    pub(super) limit: Option<(usize, i64)>,
    pub(super) closing: Option<Closing>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) enum WindowFunction {
    RowNumber,
    Rank,
    DenseRank,
    /// `LEAD`, or `LAG` with a negative offset.
    Offset {
        column: String,
        offset: i64,
        default: Option<String>,
    },
    Aggregate(Call, Frame),
    /// The value in a row of the frame, by its position from 1 on, or else in the last one.
    Value {
        column: String,
        position: Option<i64>,
        frame: Frame,
    },
    Ntile(i64),
    PercentRank,
    CumeDist,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Frame {
    Partition,
    /// Offsets from the current row. Without `start`, the frame begins with the partition.
    Rows {
        start: Option<i64>,
        end: i64,
    },
    /// Ends with the peers of the current row, and begins with the partition or this far before its sort value.
    Range {
        preceding: Option<i64>,
    },
    /// Any other frame. Its bounds are offsets from the current row; `None` is unbounded.
    General {
        units: FrameUnits,
        start: Option<i64>,
        end: Option<i64>,
        exclusion: Option<Exclusion>,
    },
}

impl JoinKind {
    /// Whether the rows of an input appear in the result even without a match.
    pub(super) fn preserves(self, side: usize) -> bool {
        matches!((self, side), (Self::Full, _) | (Self::Left | Self::Mark, 0) | (Self::Right, 1))
    }
}

impl WindowFunction {
    pub(super) fn is_ranking(&self) -> bool {
        matches!(self, Self::RowNumber | Self::Rank | Self::DenseRank)
    }

    /// Whether its result can differ between rows with equal sort keys.
    pub(super) fn counts_rows(&self) -> bool {
        !matches!(self, Self::Rank | Self::DenseRank | Self::Aggregate(_, Frame::Partition | Frame::Range { .. }))
    }
}

impl Over {
    /// Whether its functions are computed from whole partitions, instead of from the rows near a change.
    pub(super) fn reads_partitions(&self) -> bool {
        self.functions.iter().any(|function| match function {
            WindowFunction::Aggregate(call, frame) => {
                call.function.needs_values() || matches!(frame, Frame::General { .. })
            }
            WindowFunction::Offset { .. } => false,
            other => !other.is_ranking(),
        })
    }
}

impl Function {
    /// Whether it has no accumulator, and is computed from all values of its group.
    pub(super) fn needs_values(&self) -> bool {
        !matches!(self, Self::Count | Self::Sum | Self::Avg | Self::Variance { .. }) && !self.is_extreme()
    }

    pub(super) fn is_extreme(&self) -> bool {
        matches!(self, Self::Min | Self::Max | Self::Only)
    }

    pub(super) fn depends_on_order(&self) -> bool {
        matches!(self, Self::ArrayAgg | Self::StringAgg | Self::Registered(_))
    }
}

impl Call {
    pub(super) fn new(function: Function, argument: Option<Column>) -> Self {
        let (others, constants, order) = Default::default();
        Self { function, argument, is_distinct: false, others, constants, order, filter: None }
    }

    /// The IDs of the columns that it reads.
    pub(super) fn ids(&self) -> impl Iterator<Item = &String> {
        let arguments = self.argument.iter().map(|argument| &argument.0).chain(&self.others);
        arguments.chain(self.order.iter().map(|(id, _)| id)).chain(&self.filter)
    }
}

impl Kind {
    /// The expressions that it evaluates for a row.
    pub(super) fn expressions(&self) -> Vec<&Sql> {
        match self {
            Self::Filter(condition) => vec![condition],
            Self::Project(all) | Self::Join(Join { conditions: all, .. }) => all.iter().collect(),
            Self::Unnest { sets, .. } => Vec::from_iter(sets.iter().flat_map(|set| match set {
                Set::Function(call) => std::slice::from_ref(call),
                Set::Series(all) => all,
            })),
            _ => Vec::new(),
        }
    }

    pub(super) fn is_volatile(&self) -> bool {
        self.expressions().iter().any(|sql| is_volatile(&sql.0))
    }

    /// Whether it releases its state by the watermark.
    pub(super) fn closes(&self) -> bool {
        match self {
            Self::Aggregate(Aggregate { closing, .. })
            | Self::Over(Over { closing, .. })
            | Self::First(Over { closing, .. })
            | Self::Session { closing, .. } => closing.is_some(),
            Self::Join(join) => join.time.is_some(),
            _ => false,
        }
    }
}

impl Plan {
    /// The meaning of its expressions. A view computes a row again to retract it, so that must never change.
    pub(crate) fn rules(&self) -> Rules {
        match (self.is_version_1, self.reads_only_topics) {
            (false, _) => Rules::Standard,
            (true, false) => Rules::StoredView,
            (true, true) => Rules::StoredTopicView,
        }
    }

    /// Whether it is that of a pull query.
    pub(super) fn is_batch(&self) -> bool {
        matches!(self.operators.last(), Some(Operator { kind: Kind::Output { key: OutputKey::None, .. }, .. }))
    }

    /// Gives `TIMESTAMP`, which is stored as text, its meaning in standard SQL.
    pub(super) fn standardize(&mut self) {
        fn casts(expression: &Expression) -> Expression {
            rewrite(expression, &mut |part| match part {
                Expression::Cast(value, to) => Some(Expression::Cast(Box::new(casts(value)), to.in_standard_sql())),
                _ => None,
            })
        }
        for Operator { kind, columns, .. } in &mut self.operators {
            let (mut expressions, mut calls) = (&mut [][..], Vec::new());
            match kind {
                Kind::Filter(condition) => expressions = std::slice::from_mut(condition),
                Kind::Project(all) | Kind::Join(Join { conditions: all, .. }) => expressions = all,
                Kind::Combine(aggregate) | Kind::Aggregate(aggregate) => calls.extend(&mut aggregate.calls),
                Kind::Over(over) => calls.extend(over.functions.iter_mut().filter_map(|function| match function {
                    WindowFunction::Aggregate(call, _) => Some(call),
                    _ => None,
                })),
                _ => {}
            }
            expressions.iter_mut().for_each(|sql| sql.0 = casts(&sql.0));
            let arguments = calls.into_iter().filter_map(|call| call.argument.as_mut());
            columns.iter_mut().chain(arguments).for_each(|column| column.1 = column.1.in_standard_sql());
        }
    }

    /// A source with the types that the plan reads.
    pub(crate) fn typed(&self, source: &Source) -> Source {
        if self.is_version_1 { source.clone() } else { source.in_standard_sql() }
    }

    /// The columns of the result.
    pub(crate) fn fields(&self) -> Vec<Field> {
        let columns = self.operators.last().into_iter().flat_map(|output| &output.columns);
        self.names
            .iter()
            .zip(columns)
            .map(|(name, column)| Field { name: name.clone(), sql_type: column.1.clone() })
            .collect()
    }

    /// Whether the result never retracts a row.
    pub(crate) fn is_append_only(&self) -> bool {
        self.operators.last().is_some_and(|output| output.is_append_only)
    }

    /// Whether any operator reads an input.
    pub(crate) fn reads(&self, wanted: usize) -> bool {
        self.operators.iter().any(|operator| matches!(operator.kind, Kind::Scan { input, .. } if input == wanted))
    }

    /// The fields of an input that any operator reads, with their types.
    pub(crate) fn fields_of(&self, wanted: usize) -> Vec<Field> {
        let mut all = Vec::<Field>::new();
        for operator in &self.operators {
            let Kind::Scan { input, fields } = &operator.kind else { continue };
            for (name, column) in fields.iter().zip(&operator.columns).filter(|_| *input == wanted) {
                if all.iter().all(|known| known.name != *name) {
                    all.push(Field { name: name.clone(), sql_type: column.1.clone() });
                }
            }
        }
        all
    }

    /// Whether a source has what the plan of a view reads from an input.
    pub(crate) fn fits(&self, input: usize, source: &Source) -> bool {
        let (all, mut used) = (self.typed(source).schema.for_query(source.is_windowed()), self.fields_of(input));
        let versions = used.extract_if(.., |field| VERSION_FIELDS.iter().any(|(name, _)| *name == field.name)).count();
        // A source of a WITH query that is never used has no scan.
        (used.is_empty() || (versions > 0) == (source.kind == SourceKind::Table))
            && used.iter().all(|field| all.value().any(|own| own == field))
    }

    /// The operator that reads each one, and which of its inputs that is.
    pub(super) fn consumers(&self) -> Vec<Option<(usize, usize)>> {
        let mut consumers = vec![None; self.operators.len()];
        for (index, operator) in self.operators.iter().enumerate() {
            for (side, input) in operator.inputs.iter().enumerate() {
                consumers.get_mut(*input).into_iter().for_each(|slot| *slot = Some((index, side)));
            }
        }
        consumers
    }
}

/// The columns of a row.
pub(super) struct Columns<'a>(pub(super) &'a [Column]);

impl Scope for Columns<'_> {
    fn column(&self, _: Option<&str>, name: &str) -> Option<(usize, SqlType)> {
        self.0.iter().enumerate().find(|(_, column)| column.0 == name).map(|(index, column)| (index, column.1.clone()))
    }

    fn is_analytic(&self) -> bool {
        true
    }
}

impl From<Sql> for String {
    fn from(sql: Sql) -> Self {
        sql.0.to_string()
    }
}

impl TryFrom<String> for Sql {
    type Error = crate::parser::ParseError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        parse_expression(&text, &Types::new()).map(Self)
    }
}

/// Stores a type as its text.
mod type_text {
    use serde::de::Error as _;
    use serde::{Deserialize as _, Deserializer, Serializer};

    use crate::parser::parse_type;
    use crate::types::SqlType;

    pub(super) fn serialize<S: Serializer>(sql_type: &SqlType, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(sql_type)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<SqlType, D::Error> {
        parse_type(&String::deserialize(deserializer)?).map_err(D::Error::custom)
    }
}
