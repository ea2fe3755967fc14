//! `CREATE VIEW` and `DROP VIEW`. Such a view is only a named query, which each statement that reads it plans again.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::{Plan, Planner, refuse};
use crate::ast::CreateView;
use crate::catalog::{Catalog, Change, PlainView, StatementError};
use crate::relational::references;

const MAX_VIEWS: usize = 1_000;

impl Planner<'_> {
    /// The server has planned the query before, because that can require records.
    pub(super) fn create_plain_view(&self, create: &CreateView) -> Result<Plan, StatementError> {
        let CreateView { name, columns, query, .. } = create;
        let is_view = self.catalog.view(name).is_some();
        if self.catalog.source(name).is_some() || is_view && !create.or_replace {
            let message = format!("Cannot add view {name}: its name is taken.");
            return if create.if_not_exists { Ok(Plan::message(message)) } else { refuse(message) };
        }
        if !is_view && self.catalog.views().len() >= MAX_VIEWS {
            return refuse(format!("The service allows at most {MAX_VIEWS} views that are not materialized."));
        }
        let reads =
            BTreeSet::from_iter(references(query, &Catalog::default()).into_iter().map(|reference| reference.name));
        if self.catalog.reaches(reads.iter().cloned(), name) {
            return refuse(format!("The view {name} cannot read itself, or a topic with its own name."));
        }
        let view = PlainView { name: name.clone(), columns: columns.clone(), query: query.clone(), reads };
        Ok(Plan::change(Change::AddView(Arc::new(view))))
    }

    pub(super) fn drop_plain_view(&self, name: &str, if_exists: bool) -> Result<Plan, StatementError> {
        let missing = format!("View {name} does not exist.");
        match (self.catalog.view(name), self.catalog.source(name)) {
            (Some(_), _) => {
                let change = Change::Drop { name: name.to_owned() };
                self.catalog.clone().apply(&change).map(|_| Plan::change(change))
            }
            (_, Some(source)) if source.is_view() => {
                refuse(format!("{name} is materialized: use DROP MATERIALIZED VIEW."))
            }
            _ if if_exists => Ok(Plan::message(missing)),
            _ => refuse(missing),
        }
    }
}

impl Catalog {
    /// Whether a name is among some names, or is read by a plain view that they lead to.
    pub(crate) fn reaches(&self, names: impl Iterator<Item = String>, wanted: &str) -> bool {
        let (mut pending, mut seen) = (Vec::from_iter(names), BTreeSet::new());
        while let Some(next) = pending.pop() {
            if next == wanted {
                return true;
            }
            pending
                .extend(self.view(&next).filter(|_| seen.insert(next)).into_iter().flat_map(|view| view.reads.clone()));
        }
        false
    }
}
