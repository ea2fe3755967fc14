//! [`Relations`]: the streams and tables of a `FROM` clause, and the columns that expressions find in them.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::names;
use super::text::or_list;
use super::walk::{columns, rewrite, visit};

use crate::ast::{Expression, Query, Relation};
use crate::catalog::schema::{is_pseudo_column, is_window_bound};
use crate::catalog::{Catalog, Schema, Source, StatementError};
use crate::functions::WITHOUT_PARENTHESES;
use crate::size;
use crate::types::Field;

/// A source with its alias.
#[derive(Debug, Clone)]
pub(super) struct Aliased {
    pub(super) alias: String,
    pub(super) source: Arc<Source>,
}

impl Aliased {
    fn has(&self, column: &str) -> bool {
        is_pseudo_column(column)
            || self.source.is_windowed() && is_window_bound(column)
            || self.source.schema.find(column).is_some()
    }
}

/// The streams and tables of a `FROM` clause, and the columns that expressions find in them. The first one is that
/// after `FROM`.
#[derive(Debug)]
pub(super) struct Relations(Vec<Aliased>);

/// A clause, as refusals name it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Clause {
    Select,
    Where,
    GroupBy,
    PartitionBy,
    Having,
    JoinOn,
}

impl Clause {
    fn name(self) -> &'static str {
        match self {
            Self::Select => "SELECT",
            Self::Where => "WHERE",
            Self::GroupBy => "GROUP BY",
            Self::PartitionBy => "PARTITION BY",
            Self::Having => "HAVING",
            Self::JoinOn => "JOIN ON",
        }
    }
}

impl Relations {
    pub(super) fn new(query: &Query, catalog: &Catalog) -> Result<Self, StatementError> {
        let mut relations = Vec::new();
        for Relation { source: name, alias } in
            std::iter::once(&query.from).chain(query.joins.iter().map(|join| &join.relation))
        {
            let source = catalog.source(name).ok_or_else(|| {
                StatementError::new(format!("{name} does not exist.{}", catalog.alternatives(name, None)))
            })?;
            if relations.iter().any(|known: &Aliased| known.source.name == *name) {
                return Err(StatementError::new(if relations.len() > 1 {
                    format!(
                        "'{name}' appears more than once in the join: create a separate stream or table from it for the second use."
                    )
                } else {
                    format!(
                        "'{name}' cannot be joined with itself: create a separate stream or table from it for the second use."
                    )
                }));
            }
            relations.push(Aliased { alias: alias.clone(), source: Arc::clone(source) });
        }
        let relations = Self(relations);
        if relations.plan_bytes(query) > size::MAX_PLAN {
            return Err(StatementError::new(
                "The query has too many columns for its number of joins and the length of its aliases.",
            ));
        }
        Ok(relations)
    }

    /// An upper bound for what the plan copies: each join has the columns of those before it, and each name of a column
    /// in the query gets an alias.
    fn plan_bytes(&self, query: &Query) -> usize {
        let columns = |relation: &Aliased| {
            let schema = &relation.source.schema;
            let copied = |field: &Field| size::NODE + relation.alias.len() + field.name.len();
            schema.key().chain(schema.value()).map(copied).sum::<usize>()
        };
        let longest = self.0.iter().map(|relation| relation.alias.len()).max().unwrap_or(0);
        // No statement has enough names to exceed the limit with a short alias.
        let names = if longest > size::NODE { query.to_string().len() / 2 } else { 0 };
        self.0.iter().map(columns).sum::<usize>() * query.joins.len() + longest * names
    }

    pub(super) fn all(&self) -> &[Aliased] {
        &self.0
    }

    pub(super) fn is_join(&self) -> bool {
        self.0.len() > 1
    }

    pub(super) fn schemas(&self) -> impl Iterator<Item = &Schema> {
        self.0.iter().map(|relation| &relation.source.schema)
    }

    pub(super) fn by_alias(&self, alias: &str) -> Option<&Aliased> {
        self.0.iter().find(|relation| relation.alias == alias)
    }

    /// Whether more than one source has a column of this name.
    pub(super) fn clashes(&self, column: &str) -> bool {
        self.is_join()
            && (is_pseudo_column(column) || self.schemas().filter(|schema| schema.find(column).is_some()).count() > 1)
    }

    /// The same expression, where columns name their source. Unknown columns stay as they are.
    pub(super) fn qualify(&self, expression: &Expression) -> Result<Expression, StatementError> {
        self.check_lambdas(expression, &BTreeSet::new())?;
        let known: BTreeSet<String> =
            columns(expression).into_iter().filter(|(source, _)| source.is_none()).map(|(_, name)| name).collect();
        let mut problem = None;
        let qualified = rewrite(expression, &mut |part| match part {
            Expression::Column { source: Some(source), .. } if self.by_alias(source).is_none() => {
                problem.get_or_insert_with(|| format!("'{source}' is not a source or alias in the query."));
                None
            }
            Expression::Column { source: None, name } if known.contains(name) => {
                let owners: Vec<&str> = self
                    .0
                    .iter()
                    .filter(|relation| relation.has(name))
                    .map(|relation| relation.alias.as_str())
                    .collect();
                match owners.as_slice() {
                    [] => WITHOUT_PARENTHESES
                        .contains(&name.as_str())
                        .then(|| Expression::Call { name: name.clone(), arguments: Vec::new() }),
                    [owner] => Some(Expression::Column { source: Some((*owner).to_owned()), name: name.clone() }),
                    several => {
                        let mut choices: Vec<String> = several.iter().map(|owner| format!("{owner}.{name}")).collect();
                        choices.sort();
                        problem.get_or_insert_with(|| {
                            format!("More than one source has a column '{name}'. Write {}.", or_list(&choices))
                        });
                        None
                    }
                }
            }
            _ => None,
        });
        problem.map_or(Ok(qualified), |problem| Err(StatementError::new(problem)))
    }

    /// Refuses parameters of lambdas that hide a column or another parameter.
    fn check_lambdas(&self, expression: &Expression, outer: &BTreeSet<String>) -> Result<(), StatementError> {
        let mut result = Ok(());
        visit(expression, &mut |part| {
            let Expression::Lambda { parameters, body } = part else { return result.is_ok() };
            let mut inner = outer.clone();
            for parameter in parameters {
                if self.schemas().any(|schema| schema.find(parameter).is_some()) {
                    result =
                        Err(StatementError::new(format!("Lambda argument {parameter} has the same name as a column.")));
                    return false;
                }
                if !inner.insert(parameter.clone()) {
                    result = Err(StatementError::new(
                        "A nested lambda must use different argument names than the enclosing lambda.",
                    ));
                    return false;
                }
            }
            result = self.check_lambdas(body, &inner);
            false
        });
        result
    }

    /// The same expression over the rows of a query, in which a column has one name: within a join, that of its source
    /// precedes it.
    pub(super) fn unqualify(&self, expression: &Expression) -> Expression {
        rewrite(expression, &mut |part| match part {
            Expression::Column { source: Some(source), name } => Some(Expression::Column {
                source: None,
                name: if self.is_join() { names::joined(source, name) } else { name.clone() },
            }),
            _ => None,
        })
    }

    /// Refuses unknown columns. Returns the aliases of the sources that the expression refers to.
    pub(super) fn check(
        &self,
        clause: Clause,
        expression: &Expression,
        scope: Scope,
    ) -> Result<BTreeSet<String>, StatementError> {
        let mut found = BTreeSet::new();
        for (source, name) in columns(expression) {
            let has = |relation: &&Aliased| {
                source.as_ref().is_none_or(|source| *source == relation.alias)
                    && (relation.has(&name) || scope.has_windows && is_window_bound(&name))
            };
            let mut owners = self.0.iter().filter(has);
            match (owners.next(), owners.next()) {
                (Some(owner), None) => {
                    found.insert(owner.alias.clone());
                }
                _ if self.is_join()
                    && scope.has_synthetic_keys
                    && clause == Clause::Select
                    && source.is_none()
                    && names::may_be_synthetic_key(&name) => {}
                _ => {
                    let column = source.map_or_else(|| name.clone(), |source| format!("{source}.{name}"));
                    let more = if clause == Clause::PartitionBy {
                        format!(" PARTITION BY is evaluated before SELECT, so '{column}' cannot be an alias.")
                    } else {
                        String::new()
                    };
                    let clause = clause.name();
                    return Err(StatementError::new(format!(
                        "{clause} refers to column '{column}', which does not exist in any source.{more}"
                    )));
                }
            }
        }
        Ok(found)
    }
}

/// What expressions can refer to beside the columns of sources.
#[derive(Debug, Clone, Copy)]
pub(super) struct Scope {
    /// The bounds of the windows that `GROUP BY` makes.
    pub(super) has_windows: bool,
    /// The key of a join whose criteria match no column.
    pub(super) has_synthetic_keys: bool,
}
