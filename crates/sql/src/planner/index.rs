//! `CREATE INDEX` and `DROP INDEX`. The catalog has only the columns of an index; each server builds its entries.

use std::sync::Arc;

use super::{Plan, Planner, refuse};
use crate::ast::CreateIndex;
use crate::catalog::schema::quoted;
use crate::catalog::{Change, StatementError, ViewIndex};
use crate::parser::presented;
use crate::relational::encoding::is_comparable;

const MAX_INDEXES: usize = 100;
const MAX_COLUMNS: usize = 32;
const MAX_NAME_BYTES: usize = 255;

/// The one of some names that a statement means. PostgreSQL's clients quote names as the catalog presents them.
pub(crate) fn meant<'n>(name: &str, mut names: impl Iterator<Item = &'n String> + Clone) -> Option<&'n String> {
    names.clone().find(|own| *own == name).or_else(|| names.find(|own| presented(own) == presented(name)))
}

impl Planner<'_> {
    pub(super) fn create_index(&self, create: &CreateIndex) -> Result<Plan, StatementError> {
        let (CreateIndex { name, view, .. }, indexes) = (create, self.catalog.indexes());
        let Some(source) = self.catalog.source(view).filter(|source| source.is_view()) else {
            return refuse(format!(
                "{view} is not a materialized view. Only those have indexes: create one that selects from it."
            ));
        };
        if meant(name, indexes.keys()).is_some() {
            let message = format!("The index {} already exists.", quoted(name));
            return if create.if_not_exists { Ok(Plan::message(message)) } else { refuse(message) };
        }
        if indexes.len() >= MAX_INDEXES || create.columns.len() > MAX_COLUMNS || name.len() > MAX_NAME_BYTES {
            return refuse(format!(
                "The service allows at most {MAX_INDEXES} indexes, each with {MAX_COLUMNS} columns and a name of \
                 {MAX_NAME_BYTES} bytes."
            ));
        }
        let (fields, mut columns) = (Vec::from_iter(source.schema.value()), Vec::new());
        for written in &create.columns {
            let found = meant(written, fields.iter().map(|field| &field.name));
            match fields.iter().find(|field| Some(&field.name) == found) {
                None => return refuse(format!("The column {} does not exist in {view}.", quoted(written))),
                Some(field) if !is_comparable(&field.sql_type) => {
                    return refuse(format!("An index on a column of the type {} is not supported.", field.sql_type));
                }
                Some(field) if columns.contains(&field.name) => {
                    return refuse(format!("The index lists the column {} twice.", quoted(written)));
                }
                Some(field) => columns.push(field.name.clone()),
            }
        }
        Ok(Plan::change(Change::AddIndex(Arc::new(ViewIndex { name: name.clone(), view: view.clone(), columns }))))
    }

    pub(super) fn drop_index(&self, name: &str, if_exists: bool) -> Result<Plan, StatementError> {
        let (indexes, missing) = (self.catalog.indexes(), format!("No index has the name {}.", quoted(name)));
        match meant(name, indexes.keys()) {
            Some(name) => Ok(Plan::change(Change::DropIndex(Arc::clone(&indexes[name])))),
            None if if_exists => Ok(Plan::message(missing)),
            None => refuse(missing),
        }
    }
}
