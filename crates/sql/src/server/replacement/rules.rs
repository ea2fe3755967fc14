//! Which replacements the metastore accepts, and how their steps change it.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::catalog::schema::quoted;
use crate::catalog::{Change, Source, StatementError};
use crate::formats::FormatName;
use crate::planner::{Plan, QueryPlan, Topics};
use crate::server::metastore::{Metastore, PersistentQuery};
use crate::types::Field;

type Result<T = ()> = std::result::Result<T, StatementError>;

/// How far the query of `CREATE OR REPLACE MATERIALIZED VIEW` has come.
#[derive(Debug, Clone)]
pub(crate) enum Replacement {
    /// It writes its staging topic, and the view still has the rows of the query that it replaces.
    Building { source: Arc<Source>, replaced: Replaced },
    /// Both queries are stopped. Readers use the staging topic, while the view's topic receives the difference.
    Switching { replaced: Replaced },
    /// It writes the view's topic, which had the rows of the staging topic at these end offsets.
    Finished { ends: Vec<i64> },
}

#[derive(Debug, Clone)]
pub(crate) struct Replaced {
    id: String,
    pub(super) application: String,
}

/// A command that advances the replacement with the query of this ID. This is a stored format.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Step {
    Switch { query: String },
    Finish { query: String, ends: Vec<i64> },
}

fn refuse<T>(cause: String) -> Result<T> {
    Err(StatementError(cause))
}

impl PersistentQuery {
    pub(in crate::server) fn staging_topic(&self) -> String {
        format!("{}-staging", self.application())
    }

    /// Whether its rows are in its staging topic.
    pub(in crate::server) fn is_staged(&self) -> bool {
        matches!(self.replacement, Some(Replacement::Building { .. } | Replacement::Switching { .. }))
    }

    pub(in crate::server) fn is_switching(&self) -> bool {
        matches!(self.replacement, Some(Replacement::Switching { .. }))
    }

    /// The ID and the application of the query that it has stopped, whose internal topics still exist.
    pub(in crate::server) fn stopped_query(&self) -> Option<(String, String)> {
        let Some(Replacement::Switching { replaced }) = &self.replacement else { return None };
        Some((replaced.id.clone(), replaced.application.clone()))
    }
}

/// The columns of a view before and after its replacement.
struct Columns<'s> {
    view: &'s str,
    old: Vec<&'s Field>,
    new: Vec<&'s Field>,
}

impl<'s> Columns<'s> {
    fn new(old: &'s Source, new: &'s Source) -> Self {
        Self { view: &old.name, old: old.schema.value().collect(), new: new.schema.value().collect() }
    }

    /// Refuses the removal of a column that a dependent object uses.
    fn check_kept(&self, dependent: &str, uses: impl Fn(&str) -> bool) -> Result {
        match self.old.iter().find(|field| uses(&field.name) && !self.new.contains(field)) {
            Some(field) => refuse(format!(
                "The replacement of {} removes the column {}, which {dependent} uses.",
                self.view,
                quoted(&field.name)
            )),
            None => Ok(()),
        }
    }

    /// For one of ksqlDB's queries, which keeps the columns that it was created with.
    fn check_appended(&self, dependent: &str) -> Result {
        match self.new.starts_with(&self.old) {
            true => Ok(()),
            false => refuse(format!(
                "The replacement of {} can only append columns, because {dependent} reads it.",
                self.view
            )),
        }
    }

    fn check_query(&self, query: &QueryPlan) -> Result {
        let dependent = query.entry.as_ref().and_then(|entry| entry.sink.as_ref()).unwrap_or(&query.id);
        if !query.entry.as_ref().is_some_and(|entry| entry.sources.contains(self.view)) {
            return Ok(());
        }
        let Some(view) = query.materialized_view()? else { return self.check_appended(dependent) };
        let inputs = view.definition.inputs.iter().enumerate().filter(|(_, input)| input.name == self.view);
        let used = Vec::from_iter(inputs.flat_map(|(index, _)| view.definition.plan.fields_of(index)));
        self.check_kept(dependent, |name| used.iter().any(|field| field.name == name))
    }

    fn check_change(&self, change: &Change) -> Result {
        match change {
            Change::AddView(view) if view.reads.contains(self.view) => match self.new == self.old {
                true => Ok(()),
                false => refuse(format!(
                    "The replacement of {} cannot change its columns, because the view {} reads it.",
                    self.view, view.name
                )),
            },
            Change::AddIndex(index) if index.view == self.view => self
                .check_kept(&format!("the index {}", index.name), |name| index.columns.iter().any(|own| own == name)),
            _ => Ok(()),
        }
    }
}

impl Metastore {
    /// The queries that will replace a view, each with the view as it will be.
    pub(in crate::server) fn replacements(&self) -> impl Iterator<Item = (&Arc<PersistentQuery>, &Arc<Source>)> {
        self.queries.values().filter_map(|query| match &query.replacement {
            Some(Replacement::Building { source, .. }) => Some((query, source)),
            _ => None,
        })
    }

    /// Refuses a replacement that would break a dependent object, and an object that a replacement would break.
    pub(in crate::server) fn check_replacements(&self, plan: &Plan, topics: Option<&Topics>) -> Result {
        for (_, new) in self.replacements() {
            let Some(old) = self.catalog.source(&new.name) else { continue };
            let columns = Columns::new(old, new);
            plan.query.iter().try_for_each(|query| columns.check_query(query))?;
            plan.change.iter().try_for_each(|change| columns.check_change(change))?;
        }
        let (Some(Change::Replace { source: new }), Some(query)) = (&plan.change, &plan.query) else { return Ok(()) };
        let name = &new.name;
        let (Some(old), Some(current)) = (self.catalog.source(name), self.view_query(name)) else {
            return refuse(format!("The query of {name} was terminated. Drop the view, and create it again."));
        };
        self.check_not_switching(&current.plan.id)?;
        if old.topic != new.topic {
            return refuse(format!("A replacement must keep the topic of {name} and its formats: {}.", old.topic));
        }
        let partitions = |plan: &QueryPlan| Some(plan.materialized_view().ok()??.definition.partitions);
        if partitions(&current.plan) != partitions(query)
            || topics.is_some_and(|all| !all.contains_key(&old.topic.name))
        {
            return refuse(format!(
                "The topic of {name} was deleted or has gained partitions. Drop the view, and create it again."
            ));
        }
        if self.depends_on(query, &old.topic.name) {
            return refuse(format!("The replacement of {name} would read its own rows."));
        }
        let columns = Columns::new(old, new);
        if old.topic.value.format.name() == FormatName::Protobuf && !columns.new.starts_with(&columns.old) {
            return refuse(format!(
                "The replacement of {name} can only append columns, which Protobuf numbers by position."
            ));
        }
        // The topic keeps superseded records, which readers would decode with the new type.
        let is_retyped =
            |old: &&Field| columns.new.iter().any(|new| new.name.eq_ignore_ascii_case(&old.name) && new != old);
        if let Some(Field { name, sql_type }) = self.former_columns(plan).iter().find(is_retyped) {
            return refuse(format!(
                "A replacement cannot change the column {} from {sql_type}. Cast it, or give it another name.",
                quoted(name)
            ));
        }
        self.queries.values().try_for_each(|reader| columns.check_query(&reader.plan))?;
        let indexes = self.catalog.indexes().values().cloned().map(Change::AddIndex);
        let mut objects = indexes.chain(self.catalog.views().values().cloned().map(Change::AddView));
        objects.try_for_each(|object| columns.check_change(&object))
    }

    /// All columns that a view has had before the replacement of a plan.
    pub(in crate::server) fn former_columns(&self, plan: &Plan) -> Vec<Field> {
        let Some(Change::Replace { source }) = &plan.change else { return Vec::new() };
        let mut all = self.view_query(&source.name).map(|query| query.former_columns.clone()).unwrap_or_default();
        let current = self.catalog.source(&source.name).into_iter().flat_map(|view| view.schema.value());
        all.extend(Vec::from_iter(current.filter(|field| !all.contains(field)).cloned()));
        all
    }

    /// Whether a query reads a topic, directly or through other queries or their replacements.
    fn depends_on(&self, query: &QueryPlan, wanted: &str) -> bool {
        let (mut pending, mut seen) = (Vec::from_iter(query.topics()), BTreeSet::new());
        while let Some(topic) = pending.pop() {
            if seen.insert(topic.clone()) {
                let writers = self.queries.iter().filter(|(id, _)| self.topics_of(id).1 == Some(&topic));
                pending.extend(writers.flat_map(|(_, writer)| writer.plan.topics()));
            }
        }
        seen.contains(wanted)
    }

    /// Whether a view is switching from this query to another one.
    pub(in crate::server) fn is_being_replaced(&self, id: &str) -> bool {
        !self.queries.contains_key(id)
            && self.queries.values().filter_map(|query| query.stopped_query()).any(|(own, _)| own == id)
    }

    /// Refuses to end a query while the topic of its view has a part of each result.
    pub(in crate::server) fn check_not_switching(&self, id: &str) -> Result {
        match self.queries.get(id).is_some_and(|query| query.is_switching()) {
            true => refuse(format!("A view is switching to the query {id}. Try again when it has finished.")),
            false => Ok(()),
        }
    }

    /// The state in which the query of a plan begins, if it replaces a view.
    pub(in crate::server) fn replacement_of(&self, plan: &Plan) -> Option<Replacement> {
        let Some(Change::Replace { source }) = &plan.change else { return None };
        let current = self.view_query(&source.name)?;
        let replaced = Replaced { id: current.plan.id.clone(), application: current.application() };
        Some(Replacement::Building { source: Arc::new((**source).clone()), replaced })
    }

    pub(in crate::server) fn advance(&mut self, step: &Step) -> Result<(String, Option<String>)> {
        let (Step::Switch { query: id } | Step::Finish { query: id, .. }) = step;
        let ended = || StatementError(format!("The replacement with the query {id} has ended."));
        let query = Arc::clone(self.queries.get(id).ok_or_else(ended)?);
        let next = match (step, &query.replacement) {
            (Step::Switch { .. }, Some(Replacement::Building { source, replaced })) => {
                self.catalog.switch_view(id, source);
                self.queries.remove(&replaced.id);
                self.paused.remove(&replaced.id);
                self.since.remove(&replaced.id);
                Replacement::Switching { replaced: replaced.clone() }
            }
            (Step::Finish { ends, .. }, Some(Replacement::Switching { .. })) => {
                self.ended.extend(query.stopped_query());
                Replacement::Finished { ends: ends.clone() }
            }
            _ => return Err(ended()),
        };
        self.queries.insert(id.clone(), Arc::new(PersistentQuery { replacement: Some(next), ..(*query).clone() }));
        Ok((format!("The view has switched to the query {id}."), None))
    }
}
