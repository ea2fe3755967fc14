//! Reads the system tables of a query. The columns of a topic or a plain view are inferred only if their rows can
//! affect the result.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_client::rights::{Actor, Operation};
use ottla_env::diagnostic::Diagnostic;
use ottla_env::task;

use super::relations::{Kind, Relation, relations, visible_columns};
use super::rows::{identity, rows};
use super::tables::SystemTable;
use crate::ast::Expression;
use crate::expression::{Compiled, Scope, compile};
use crate::functions::{Registry, Rules};
use crate::relational::{Plan, ValueSource};
use crate::server::engine::{Engine, Session};
use crate::server::fault::Fault;
use crate::server::readers::NO_PLACE;
use crate::topology::Row;
use crate::types::{Field, SqlType};
use crate::value::Value;

/// The topics and plain views whose columns one query infers.
const MAX_INFERRED: usize = 1_000;

struct Columns<'f>(&'f [Field]);

impl Scope for Columns<'_> {
    fn column(&self, _: Option<&str>, name: &str) -> Option<(usize, SqlType)> {
        let (index, field) = self.0.iter().enumerate().find(|(_, field)| field.name == name)?;
        Some((index, field.sql_type.clone()))
    }

    fn is_analytic(&self) -> bool {
        true
    }
}

/// The system tables among the inputs of a plan.
struct Inputs {
    plan: Plan,
    tables: Vec<Option<&'static SystemTable>>,
    functions: Arc<Registry>,
}

impl Inputs {
    fn compile(&self, condition: &Expression, fields: &[Field]) -> Result<Compiled, Fault> {
        compile(condition, &Columns(fields), self.functions.with_rules(Rules::Standard)).map_err(Fault::server)
    }

    /// Some columns of the rows that meet a condition.
    fn select(
        &self,
        table: &SystemTable,
        fields: &[String],
        filter: Option<&Expression>,
        all: &[Relation],
    ) -> Result<Vec<Row>, Fault> {
        let filter = filter.map(|filter| self.compile(filter, &table.fields)).transpose()?;
        let (positions, mut selected) = (Vec::from_iter(fields.iter().map(|field| table.position(field))), Vec::new());
        for row in rows(table, all) {
            let accepts = |filter: &Compiled| filter.evaluate(&row).map(|truth| truth == Value::Boolean(true));
            if filter.as_ref().map_or(Ok(true), accepts).map_err(Fault::server)? {
                selected.push(positions.iter().map(|at| at.map_or(Value::Null, |at| row[at].clone())).collect());
            }
        }
        Ok(selected)
    }

    /// The values that a join can match; `None` if they are not known before the query runs.
    fn values(&self, ValueSource { input, field, filter }: &ValueSource, all: &[Relation]) -> Option<BTreeSet<Value>> {
        let table =
            self.tables[*input].filter(|table| all.first().is_some_and(|first| identity(table, first).is_none()))?;
        Some(
            self.select(table, std::slice::from_ref(field), filter.as_ref(), all).ok()?.into_iter().flatten().collect(),
        )
    }

    /// The indexes of the relations whose columns an input needs.
    fn described(&self, input: usize, table: &SystemTable, all: &[Relation]) -> Vec<usize> {
        let Some(names) = all.first().and_then(|first| identity(table, first)) else { return Vec::new() };
        let fields =
            Vec::from_iter(names.iter().filter_map(|(name, _)| Some(table.fields[table.position(name)?].clone())));
        let conditions = self.plan.reading(input).conditions();
        let conditions =
            Vec::from_iter(conditions.iter().filter_map(|condition| self.compile(condition, &fields).ok()));
        let joined = fields.last().map(|name| self.plan.value_sources(input, &name.name)).unwrap_or_default();
        let of_scans = Vec::from_iter(
            joined.iter().map(|sources| Vec::from_iter(sources.iter().filter_map(|one| self.values(one, all)))),
        );
        let is_needed = |relation: &Relation| {
            let row = Vec::from_iter(identity(table, relation).into_iter().flatten().map(|(_, value)| value));
            conditions.iter().all(|condition| !matches!(condition.evaluate(&row), Ok(Value::Boolean(false))))
                && of_scans
                    .iter()
                    .any(|sets| sets.iter().all(|values| row.last().is_some_and(|name| values.contains(name))))
        };
        (0..all.len())
            .filter(|index| matches!(all[*index].kind, Kind::Topic | Kind::View(_)) && is_needed(&all[*index]))
            .collect()
    }

    fn each(&self) -> impl Iterator<Item = (usize, &'static SystemTable)> {
        self.tables
            .iter()
            .enumerate()
            .filter_map(|(input, table)| Some((input, table.filter(|_| self.plan.reads(input))?)))
    }
}

impl Engine {
    /// The rows of each input that is a system table. The caller holds a reader's place.
    pub(in crate::server) async fn system_rows(
        self: &Arc<Self>,
        (plan, tables): (&Plan, Vec<Option<&'static SystemTable>>),
        (session, actor): (&Session, &Actor),
        warnings: &mut Vec<Diagnostic>,
    ) -> Result<Vec<(usize, Vec<Row>)>, Fault> {
        if tables.iter().all(Option::is_none) {
            return Ok(Vec::new());
        }
        // Another server may just have created a relation.
        self.has_news_since(&self.journal.state()).await;
        let (topics, state, user) = (self.topics().await?, self.journal.state(), actor.clone());
        let inputs = Inputs { plan: plan.clone(), tables, functions: Arc::clone(&self.functions) };
        let (inputs, mut all, described) = task::blocking("system tables", move || {
            let all = relations(&state, topics.keys(), &user);
            let described =
                BTreeSet::from_iter(inputs.each().flat_map(|(input, table)| inputs.described(input, table, &all)));
            (inputs, all, described)
        })
        .await;
        if described.len() > MAX_INFERRED {
            return Err(Fault::statement(format!(
                "The query needs the columns of more than {MAX_INFERRED} topics and views. Name the relations in its WHERE clause."
            )));
        }
        for index in described {
            match Box::pin(self.columns_of(&all[index], session, actor)).await {
                Ok(columns) => all[index].columns = columns,
                // Such a relation cannot be queried either, and must not hide the others.
                Err(fault) if fault.code < 50_000 && fault.code != NO_PLACE => {
                    let message = format!("The columns of {} are not listed: {fault}", all[index].name);
                    warnings.push(Diagnostic::warning("no_columns_inferred", &all[index].name, message));
                }
                Err(fault) => return Err(fault),
            }
        }
        let select = move || {
            let of_input = |(input, table)| {
                let reading = inputs.plan.reading(input);
                Ok((input, inputs.select(table, &reading.fields, reading.filter.as_ref(), &all)?))
            };
            inputs.each().map(of_input).collect()
        };
        task::blocking("system tables", select).await
    }

    async fn columns_of(
        self: &Arc<Self>,
        relation: &Relation,
        session: &Session,
        actor: &Actor,
    ) -> Result<Vec<Field>, Fault> {
        let Kind::View(name) = &relation.kind else {
            // The names of JSON fields are record data.
            if !actor.sees(Operation::Read, &relation.name) {
                return Ok(Vec::new());
            }
            self.validate_access(Operation::Read, BTreeSet::from([relation.name.clone()])).await?;
            actor.record(Operation::Read, [relation.name.as_str()]);
            let found = self.infer_topic(&relation.name, &relation.name, &self.settings(session)).await?;
            return Ok(visible_columns(&found.input));
        };
        let Some(view) = self.journal.state().catalog.view(name).cloned() else { return Ok(Vec::new()) };
        Ok(self.view_columns(&view, session, actor).await?.into_iter().map(|column| column.field).collect())
    }
}
