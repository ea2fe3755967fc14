//! [`Tables`]: the columns of the target tables, which grow with the records if they may.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use ottla_connect_api::DataError;

use super::super::database::{Database, Violation};
use super::super::dialect::{Dialect, Sql};
use super::super::table::TableName;
use super::catalog::{self, Definition};
use super::layout::{Layout, Target};
use super::settings::Settings;
use crate::warnings::MISSING_FIELD;

/// The table with a name. PostgreSQL takes its database before the schema; no other name has three parts.
pub(super) async fn named(database: &mut Database, name: &str) -> Result<TableName, DataError> {
    let parts = TableName::parts(name);
    let is_known = match parts.as_slice() {
        [_] | [_, _] => true,
        [catalog, _, _] if database.dialect() == Dialect::Postgres => {
            let current = database.texts("SELECT current_database()::text", Vec::new()).await?;
            current.iter().flatten().any(|current| current == catalog)
        }
        _ => false,
    };
    if is_known {
        return Ok(TableName::parse(name));
    }
    let cause = format!(
        "{name} is not a table in this database: specify the schema and table in table.name.format, or rename the topic with the RegexRouter transformation"
    );
    Err(DataError::needs_operator(cause))
}

pub(super) fn missing(table: &TableName) -> DataError {
    DataError::needs_operator(format!("table {table} is missing, and auto.create is false"))
}

/// Fails unless a table that the catalog omits is missing. MySQL's catalog also omits tables without privileges.
pub(super) async fn confirm_missing(database: &mut Database, sql: Sql, table: &TableName) -> Result<(), DataError> {
    if sql.dialect != Dialect::Mysql {
        return Ok(());
    }
    match database.execute_for_record(&format!("DELETE FROM {} WHERE 1 = 0", sql.table(table))).await {
        Err(error) if error.violation == Some(Violation::NoTable) => Ok(()),
        Err(error) => Err(error.cause),
        Ok(()) => Err(DataError::retriable(format!("table {table} was created during the write"))),
    }
}

/// One version of a target table.
#[derive(Debug)]
pub(super) struct Table {
    pub(super) name: TableName,
    pub(super) definition: Definition,
    is_outdated: AtomicBool,
}

impl Table {
    pub(super) fn exists(&self) -> bool {
        !self.definition.columns.is_empty()
    }

    /// Whether a different definition has been read since.
    pub(super) fn is_outdated(&self) -> bool {
        self.is_outdated.load(Ordering::Relaxed)
    }
}

#[derive(Debug)]
struct Cached {
    table: Arc<Table>,
    /// The last batch for which the definition was read.
    batch: u64,
    signature: String,
}

/// The columns of the target tables, which grow with the records if they may. It has at most one entry for each topic.
#[derive(Debug, Default)]
pub(super) struct Tables {
    cached: BTreeMap<TableName, Cached>,
    batch: u64,
}

impl Tables {
    pub(super) fn begin_batch(&mut self) {
        self.batch += 1;
    }

    /// Whether a MySQL table has an unknown storage engine, or one that may not roll back.
    pub(super) fn lacks_transactions(&self, name: &TableName) -> bool {
        let engine = self.cached.get(name).and_then(|cached| cached.signature.split_once("\n) ENGINE="));
        engine.is_none_or(|(_, engine)| !engine.starts_with("InnoDB"))
    }

    /// Reloads those of the tables that have changed.
    pub(super) async fn refresh(
        &mut self,
        database: &mut Database,
        sql: Sql,
        names: BTreeSet<&TableName>,
    ) -> Result<(), DataError> {
        let (signed, mut changed): (Vec<&TableName>, Vec<&TableName>) = names
            .into_iter()
            .partition(|name| self.cached.get(*name).is_some_and(|cached| !cached.signature.is_empty()));
        let has_plain =
            signed.iter().filter_map(|name| self.cached.get(*name)).any(|cached| cached.table.definition.is_plain);
        let signatures = catalog::signatures(database, sql, &signed, has_plain).await?;
        for (index, name) in signed.into_iter().enumerate() {
            if signatures.get(index) != self.cached.get(name).map(|cached| &cached.signature) {
                changed.push(name);
            }
        }
        for name in changed {
            self.load(database, sql, name).await?;
        }
        Ok(())
    }

    /// Whether statements for this version of a table are also correct for the version that was read last.
    pub(super) fn is_valid(&self, table: &Table) -> bool {
        !table.is_outdated()
            || self.cached.get(&table.name).is_some_and(|cached| cached.table.definition.extends(&table.definition))
    }

    /// A table as it was at some point after the batch began.
    pub(super) async fn current(
        &mut self,
        database: &mut Database,
        sql: Sql,
        name: &TableName,
    ) -> Result<Arc<Table>, DataError> {
        match self.cached.get(name) {
            Some(cached) if cached.batch == self.batch => Ok(Arc::clone(&cached.table)),
            _ => self.load(database, sql, name).await,
        }
    }

    async fn load(&mut self, database: &mut Database, sql: Sql, name: &TableName) -> Result<Arc<Table>, DataError> {
        let (definition, signature) = Definition::read(database, sql, name).await?;
        let table = match self.cached.remove(name) {
            Some(cached) if cached.table.definition == definition => cached.table,
            previous => {
                if let Some(previous) = previous {
                    previous.table.is_outdated.store(true, Ordering::Relaxed);
                    if previous.table.exists() {
                        database.invalidate(&sql.table(name));
                    }
                }
                Arc::new(Table { name: name.clone(), definition, is_outdated: AtomicBool::new(false) })
            }
        };
        let cached = Cached { table: Arc::clone(&table), batch: self.batch, signature };
        self.cached.insert(name.clone(), cached);
        Ok(table)
    }

    /// Makes sure that a table has the columns of a record.
    pub(super) async fn fit(
        &mut self,
        database: &mut Database,
        settings: &Settings,
        table: &TableName,
        layout: &Layout,
    ) -> Result<Arc<Table>, DataError> {
        let sql = Sql { dialect: database.dialect(), quotes: settings.access.quotes };
        let mut current = self.current(database, sql, table).await?;
        if !current.exists() {
            current = self.create(database, settings, sql, table, layout).await?;
        }
        let all = layout.keys.iter().chain(&layout.others);
        let missing: Vec<&Target> =
            all.filter(|target| current.definition.column(sql, &target.name).is_none()).collect();
        if missing.is_empty() {
            return Ok(current);
        }
        let names = missing.iter().map(|target| target.name.as_str()).collect::<Vec<_>>().join(", ");
        let remedy = "add or rename the column with ALTER TABLE";
        if !settings.evolves {
            let cause = format!("table {table} has no column {names}, and auto.evolve is false: {remedy}");
            return Err(DataError::invalid_record(cause));
        }
        if let Some(required) = missing.iter().find(|t| !t.schema.is_optional && t.schema.default.is_none()) {
            let name = &required.name;
            let cause = format!(
                "cannot add column {name} to table {table}: the field is not optional and has no default: {remedy}"
            );
            return Err(DataError::invalid_record(cause));
        }
        // A new field in place of an old one suggests a rename, even if this task has not seen the old schema.
        for column in &current.definition.columns {
            if !layout.keys.iter().chain(&layout.others).any(|target| target.name.eq_ignore_ascii_case(&column.name)) {
                settings.conversions.column(&table.to_string(), &column.name).warn(MISSING_FIELD);
            }
        }
        for target in missing {
            let statement = sql
                .add(table, &target.name, &target.schema)
                .map_err(|cause| DataError::invalid_record(format!("table {table}, {cause}")))?;
            tracing::info!(statement, "adding a column");
            let is_added = |table: &Table| table.definition.column(sql, &target.name).is_some();
            current = self.change(database, sql, table, &statement, is_added).await?;
        }
        Ok(current)
    }

    async fn create(
        &mut self,
        database: &mut Database,
        settings: &Settings,
        sql: Sql,
        table: &TableName,
        layout: &Layout,
    ) -> Result<Arc<Table>, DataError> {
        if !settings.creates {
            return Err(missing(table));
        }
        let collation = catalog::key_collation(database).await?;
        let columns: Vec<_> = layout.keys.iter().chain(&layout.others).map(|t| (t.name.as_str(), &*t.schema)).collect();
        let statement = sql.create(table, &columns, &layout.names().0, collation.as_deref());
        let statement = statement.map_err(|cause| DataError::invalid_record(format!("table {table}, {cause}")))?;
        tracing::info!(statement, "creating a table");
        self.change(database, sql, table, &statement, Table::exists).await
    }

    /// Changes a table. Another task may have made the same change meanwhile, which `is_done` recognizes by the
    /// columns.
    async fn change(
        &mut self,
        database: &mut Database,
        sql: Sql,
        table: &TableName,
        statement: &str,
        is_done: impl Fn(&Table) -> bool,
    ) -> Result<Arc<Table>, DataError> {
        let outcome = database.execute_for_record(statement).await.map_err(|error| error.cause);
        let changed = self.load(database, sql, table).await?;
        match outcome {
            Err(error) if !is_done(&changed) => {
                let message =
                    format!("table {table}: {error}: create or alter the table manually instead of: {statement}");
                Err(if error.is_retriable() { error } else { DataError { message, ..error } })
            }
            _ => Ok(changed),
        }
    }
}
