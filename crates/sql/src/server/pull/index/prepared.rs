//! [`PreparedLookup`]: runs a prepared statement without planning it again.
//!
//! It applies if a query reads one view, and each parameter is compared with a column in an operand of `AND`. The query
//! is planned without these comparisons, and receives only the rows that meet them. In any case that is not quick and
//! successful, the caller runs the statement like any other.

use std::ops::ControlFlow;
use std::sync::{Arc, Weak};

use ottla_client::rights::Operation;
use ottla_env::diagnostic::Diagnostic;

use super::choice::choose;
use super::entries::prefix;
use super::registry::{Index, fields_of};
use crate::ast::relational::{Body, Table};
use crate::ast::{Expression, Operator, StandardQuery};
use crate::catalog::Source;
use crate::parser::parameter_index;
use crate::planner::meant;
use crate::relational::encoding::is_comparable;
use crate::relational::{Batch, chain, operands};
use crate::scan::{RowFilter, weight};
use crate::server::engine::Engine;
use crate::server::metastore::Metastore;
use crate::server::pull::Asked;
use crate::server::pull::keys::indexed_values;
use crate::server::pull::plan::Planned;
use crate::server::pull::sample::Progress;
use crate::topology::Row;
use crate::types::{Field, SqlType};
use crate::value::Value;

/// A lookup that reads more rows runs on the blocking pool.
const MAX_ROWS: usize = 200;
/// So does one whose rows, groups or sorted rows need more memory.
const MAX_BYTES: usize = 256 << 10;

pub(in crate::server) struct PreparedLookup {
    /// The state for which it was planned.
    state: Weak<Metastore>,
    view: Arc<Source>,
    index: Weak<Index>,
    planned: Planned,
    filter: RowFilter,
    /// The position of a column and the index of the parameter that it must equal.
    equalities: Vec<(usize, usize)>,
    /// The values of the first indexed columns.
    key: Vec<Operand>,
}

enum Operand {
    Parameter(usize),
    Constant(Value),
}

/// Whether values of two types are equal exactly if their [`prefix`] is.
fn is_compared_by_bytes(column: &SqlType, parameter: &SqlType) -> bool {
    is_comparable(column)
        && (column == parameter
            || column.is_integer() && parameter.is_integer()
            || column.is_decimal() && parameter.is_decimal())
}

/// The position of the column and the index of the parameter in `column = $1`.
fn equality(condition: &Expression, fields: &[Field]) -> Option<(usize, usize)> {
    let Expression::Binary { operator: Operator::Equal, left, right } = condition else { return None };
    let ((Expression::Column { name, .. }, Expression::Cast(value, sql_type))
    | (Expression::Cast(value, sql_type), Expression::Column { name, .. })) = (&**left, &**right)
    else {
        return None;
    };
    // SQLAlchemy repeats the type of a parameter.
    let value = match &**value {
        Expression::Cast(inner, own) if own == sql_type => inner,
        _ => value,
    };
    let name = meant(name, fields.iter().map(|field| &field.name))?;
    let position = fields.iter().position(|field| field.name == *name)?;
    is_compared_by_bytes(&fields[position].sql_type, sql_type).then_some((position, parameter_index(value)?))
}

impl Engine {
    /// Plans a query whose typed parameters occur `uses` times, and which has just run with `state`.
    pub(in crate::server) async fn prepare_lookup(
        self: &Arc<Self>,
        asked: Asked<'_>,
        uses: usize,
        state: &Arc<Metastore>,
    ) -> Option<PreparedLookup> {
        let mut query = (*asked.query.query).clone();
        let Body::Select(select) = &mut query.body else { return None };
        let name = match select.from.as_ref().filter(|_| query.with.is_empty())? {
            Table::Aliased(table, alias) if alias.columns.is_empty() => &**table,
            table => table,
        };
        let Table::Named(name) = name else { return None };
        let view = state.catalog.source(name).filter(|source| source.is_view())?;
        let (typed, mut conditions) = (view.in_standard_sql(), operands(select.filter.take()?, Operator::And));
        let (fields, mut equalities) = (fields_of(&typed), Vec::new());
        conditions.retain(|condition| equality(condition, &fields).map(|found| equalities.push(found)).is_none());
        select.filter = chain(Operator::And, conditions);
        let query = StandardQuery { query: Arc::new(query), ..asked.query.clone() };
        let asked = (equalities.len() == uses).then_some(Asked { query: &query, ..asked })?;
        let sources = Box::pin(self.sources_of(asked)).await.ok()?;
        let planned = Box::pin(self.plan_pull(asked, sources, &Progress::default())).await.ok()?;
        (planned.plan.is_linear() && !planned.plan.reads_clock && planned.inputs.len() == 1).then_some(())?;
        let reading = planned.plan.reading(0);
        let operand = |column: &&Field| match equalities.iter().find(|(at, _)| fields[*at].name == column.name) {
            Some((_, parameter)) => Some(Operand::Parameter(*parameter)),
            None => match &mut indexed_values(reading.filter.as_ref()?, &[column], &self.functions)?[..] {
                [only] => only.pop().map(Operand::Constant),
                _ => None,
            },
        };
        let choice = choose(state, &typed, &reading, |columns| columns.iter().map(operand).collect())?;
        Some(PreparedLookup {
            state: Arc::downgrade(state),
            view: Arc::clone(view),
            index: Arc::downgrade(&self.indexes.open(&choice.key, view, false)?),
            filter: RowFilter::new(&reading, &fields, &self.functions, &planned.program.checks).ok()?,
            planned,
            equalities,
            key: choice.values,
        })
    }
}

impl PreparedLookup {
    /// Whether it can still be used.
    pub(in crate::server) fn has_index(&self) -> bool {
        self.index.strong_count() > 0
    }

    /// The rows and the warnings of the statement, if they are available at once.
    pub(in crate::server) fn run(
        &self,
        engine: &Arc<Engine>,
        asked: Asked<'_>,
        parameters: &[Value],
    ) -> Option<(Vec<Row>, Vec<Diagnostic>)> {
        let (index, topic) = (self.index.upgrade()?, self.view.topic.name.as_str());
        let check =
            engine.recent_check(asked, &self.view, &index).filter(|_| asked.actor.may(Operation::Read, topic))?;
        let key = prefix(self.key.iter().map(|operand| match operand {
            Operand::Parameter(index) => &parameters[*index],
            Operand::Constant(value) => value,
        }));
        let is_equal =
            |own: &Value, wanted: &Value| !own.is_null() && (own == wanted || prefix([own]) == prefix([wanted]));
        let (mut rows, mut bytes) = (Vec::new(), 0);
        let mut take = |row: Row| {
            bytes += weight(&row);
            rows.push(row);
            if rows.len() > MAX_ROWS || bytes > MAX_BYTES { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        };
        check
            .usable(&index, &*index.entries.try_read()?)?
            .visit((&key, self.key.len() == index.indexed.len()), index.fields.len(), &mut take)
            .ok()?
            .continue_value()?;
        rows.retain(|row| self.equalities.iter().all(|(at, parameter)| is_equal(&row[*at], &parameters[*parameter])));
        let rows = self.result(rows).ok().filter(|_| self.state.as_ptr() == Arc::as_ptr(&engine.journal.state()))??;
        asked.actor.record(Operation::Read, [topic]);
        Some((rows, [self.planned.warnings.clone(), check.warnings, self.planned.program.checks.take()].concat()))
    }

    /// Runs the operators. `None` if the result is large.
    fn result(&self, rows: Vec<Row>) -> Result<Option<Vec<Row>>, String> {
        let mut batch = Batch::new(&self.planned.plan, Arc::clone(&self.planned.program));
        let settle = |batch: &mut Batch| {
            while !batch.is_full() && batch.work()? {}
            Ok::<_, String>(!batch.is_full() && batch.state_bytes().0 < MAX_BYTES)
        };
        for row in rows {
            if !settle(&mut batch)? {
                return Ok(None);
            }
            if let Some(mut row) = self.filter.apply(row)?.filter(|_| batch.needs_input(0)) {
                batch.add(0, &mut row)?;
            }
        }
        if !settle(&mut batch)? {
            return Ok(None);
        }
        batch.end_input(0);
        if !settle(&mut batch)? {
            return Ok(None);
        }
        batch.finish()?;
        Ok(settle(&mut batch)?.then(|| batch.take_rows().into()))
    }
}
