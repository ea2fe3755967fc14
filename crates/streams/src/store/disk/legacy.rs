//! Converts the `redb` files of earlier releases.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use ottla_env::fs;
use redb::{Database, ReadableDatabase, ReadableTable, TableDefinition, TableError};

use super::files::{LEGACY, ROWS, StoreFiles};
use super::layout::Header;
use super::tree::Tree;
use crate::BoxError;

pub(super) const ROW_TABLE: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new("rows");
pub(super) const CHECKPOINT_TABLE: TableDefinition<'_, (), &[u8]> = TableDefinition::new("checkpoint");
const CACHE_BYTES: usize = 1 << 20;

pub(super) fn exists(files: &StoreFiles) -> bool {
    fs::exists(files.path(LEGACY))
}

/// The checkpoint of the file, without verifying it.
pub(super) fn header(files: &StoreFiles) -> Result<Option<Header>, BoxError> {
    with_database(files, |database| header_of(&database).map_err(|error| failed(files, error)))
}

/// Replaces the tree by the rows of the file, and deletes the file. A crash before that repeats the conversion.
pub(super) fn convert(files: &Arc<StoreFiles>) -> Result<(), BoxError> {
    tracing::info!(path = %files.path(LEGACY).display(), "converting the state store of an earlier release");
    with_database(files, |mut database| {
        // Reads do not verify checksums.
        database.check_integrity().map_err(|error| failed(files, error))?;
        let mut tree = Tree::create(files, ROWS)?;
        // Rows without a checkpoint may be uncommitted.
        let Some(header) = header_of(&database).map_err(|error| failed(files, error))? else { return Ok(()) };
        let transaction = database.begin_read().map_err(|error| failed(files, error))?;
        let table = transaction.open_table(ROW_TABLE).map_err(|error| failed(files, error))?;
        let rows = table.iter().map_err(|error| failed(files, error))?.map(|row| {
            let (key, value) = row.map_err(|error| failed(files, error))?;
            Ok((key.value().to_vec(), Some(value.value().to_vec())))
        });
        tree.write(rows, &header)
    })?;
    files.remove(&[LEGACY]).map_err(|error| files.failed(error))?;
    files.sync_names()
}

fn with_database<T>(files: &StoreFiles, read: impl FnOnce(Database) -> Result<T, BoxError>) -> Result<T, BoxError> {
    let open = || Database::builder().set_cache_size(CACHE_BYTES).open(files.path(LEGACY));
    // The library panics on some corrupt pages.
    catch_unwind(AssertUnwindSafe(|| read(open().map_err(|error| failed(files, error))?)))
        .unwrap_or_else(|_| Err(files.corrupt("invalid page")))
}

fn header_of(database: &Database) -> Result<Option<Header>, redb::Error> {
    match database.begin_read()?.open_table(CHECKPOINT_TABLE) {
        Err(TableError::TableDoesNotExist(_)) => Ok(None),
        table => Ok(table?.get(())?.and_then(|row| Header::decode(row.value()).ok())),
    }
}

fn failed(files: &StoreFiles, error: impl Into<redb::Error>) -> BoxError {
    match error.into() {
        redb::Error::Io(error) => files.failed(error),
        other => files.corrupt(other),
    }
}
