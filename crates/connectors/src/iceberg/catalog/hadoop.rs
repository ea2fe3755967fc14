//! [`HadoopCatalog`]: a directory or a bucket with tables. The newest metadata file of a table is the one with the
//! highest number.
//!
//! ```text
//!   warehouse/shop/orders/metadata/v1.metadata.json, v2.metadata.json, version-hint.text
//! ```

use ottla_env::{random, time};
use ottla_object_store::Error;

use super::{CatalogError, NewTable, Table, TableName};
use crate::iceberg::files::Files;
use crate::iceberg::format::metadata::Metadata;
use crate::iceberg::format::update::{Update, apply, new_table};

/// A directory or a bucket with tables.
#[derive(Debug)]
pub(crate) struct HadoopCatalog {
    warehouse: String,
    files: Files,
}

/// The number in `v12.metadata.json`.
fn version(name: &str) -> Option<u64> {
    name.strip_prefix('v')?.strip_suffix(".metadata.json")?.parse().ok()
}

impl HadoopCatalog {
    pub(in super::super) fn new(warehouse: &str, files: Files) -> Self {
        Self { warehouse: warehouse.trim_end_matches('/').to_owned(), files }
    }

    fn location(&self, name: &TableName) -> String {
        let levels = name.namespace.iter().chain([&name.name]);
        levels.fold(self.warehouse.clone(), |path, level| format!("{path}/{level}"))
    }

    fn file(&self, name: &TableName, version: u64) -> String {
        format!("{}/metadata/v{version}.metadata.json", self.location(name))
    }

    async fn read(&self, name: &TableName, version: u64) -> Result<Option<Table>, CatalogError> {
        let bytes = match self.files.read(&self.file(name, version)).await {
            Ok(bytes) => bytes,
            Err(Error::NotFound { .. }) => return Ok(None),
            Err(error) => return Err(error.into()),
        };
        let json = serde_json::from_slice(&bytes);
        let json =
            json.map_err(|error| CatalogError::needs_operator(format!("{}: {error}", self.file(name, version))))?;
        Ok(Some(Table { metadata: Metadata::new(json)?, files: self.files.clone(), version }))
    }

    /// A version that is not much older than the newest.
    async fn hint(&self, name: &TableName) -> Result<u64, CatalogError> {
        let directory = format!("{}/metadata", self.location(name));
        match self.files.read(&format!("{directory}/version-hint.text")).await {
            Ok(text) => {
                let version = std::str::from_utf8(&text).ok().and_then(|text| text.trim().parse().ok());
                if let Some(version) = version {
                    return Ok(version);
                }
            }
            Err(Error::NotFound { .. }) => {}
            Err(error) => return Err(error.into()),
        }
        let names = self.files.names(&directory).await?;
        names.iter().filter_map(|name| version(name)).max().ok_or(CatalogError::Missing)
    }

    pub(super) async fn load(&self, name: &TableName) -> Result<Table, CatalogError> {
        let hint = self.hint(name).await?;
        let mut newest = self.read(name, hint).await?.ok_or_else(|| {
            CatalogError::needs_operator(format!(
                "{} is missing, although version-hint.text refers to it",
                self.file(name, hint)
            ))
        })?;
        while let Some(newer) = self.read(name, newest.version + 1).await? {
            newest = newer;
        }
        // Other writers would give their next file a name that does not conflict with ours.
        if newest.metadata.property("write.metadata.compression-codec").is_some_and(|codec| codec != "none") {
            let cause = "write.metadata.compression-codec of the table must be none in a catalog of type hadoop";
            return Err(CatalogError::needs_operator(cause.to_owned()));
        }
        Ok(newest)
    }

    pub(super) async fn create(&self, name: &TableName, new: &NewTable<'_>) -> Result<Table, CatalogError> {
        let uuid = uuid::Uuid::from_bytes(random::uuid_v4()).to_string();
        let now_ms = time::wall_clock_ms();
        let json = new_table((&uuid, &self.location(name)), new.schema, new.spec, new.properties, now_ms)?;
        self.write(name, 1, &json).await.map_err(|error| match error {
            CatalogError::Conflict(_) => CatalogError::Exists,
            error => error,
        })?;
        self.load(name).await
    }

    pub(super) async fn commit(&self, name: &TableName, table: &Table, update: &Update) -> Result<(), CatalogError> {
        let now_ms = time::wall_clock_ms();
        let json = apply(&table.metadata, &update.updates, &self.file(name, table.version), now_ms)?;
        self.write(name, table.version + 1, &json).await
    }

    /// Writes the next version, unless another writer has done so.
    async fn write(&self, name: &TableName, version: u64, json: &serde_json::Value) -> Result<(), CatalogError> {
        match self.files.write(&self.file(name, version), json.to_string().into_bytes(), true).await {
            Ok(()) => {}
            Err(Error::AlreadyExists { .. } | Error::Precondition { .. }) => {
                return Err(CatalogError::Conflict(format!("another writer created version {version} of the table")));
            }
            Err(error) => return Err(error.into()),
        }
        let hint = format!("{}/metadata/version-hint.text", self.location(name));
        if let Err(cause) = self.files.write(&hint, version.to_string().into_bytes(), false).await {
            // Readers look for newer versions from there on.
            tracing::warn!(%cause, "{hint} is older than the table");
        }
        Ok(())
    }
}
