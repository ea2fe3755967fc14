//! [`TableSink::commit`]: adds the files of a task to their table, in one snapshot with the offsets of their records.
//!
//! ```text
//!   files ──> manifest, once ──> read the table ──> are the offsets as the task knows them? ──> manifest list ──> catalog
//!                                    ↑                                                                             │
//!                                    └──────────────── others have changed it, or the outcome is open ─────────────┘
//! ```

use std::time::Duration;

use ottla_connect_api::connector::Offsets;
use ottla_connect_api::{DataError, Health};
use ottla_env::backoff::Backoff;
use ottla_env::time::Instant;
use ottla_env::{random, time};
use uuid::Uuid;

use super::catalog::{Catalog, CatalogError, Table};
use super::error::TableError;
use super::format::manifest::manifest;
use super::format::manifest_list::{ManifestList, NewManifest};
use super::format::snapshot::Append;
use super::format::update::Update;
use super::settings::Settings;
use super::table_sink::{Group, TableSink};

/// The wait after a first failure. It doubles up to the longest.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(50), Duration::from_secs(5));

/// A commit that has begun.
#[derive(Debug)]
pub(super) struct Pending {
    /// The id of the snapshot, by which the task finds out whether the table has it.
    snapshot_id: i64,
    groups: Vec<Group>,
    /// Location and length of the manifest of each group, once it is written.
    manifests: Vec<(String, i64)>,
    /// The locations of the manifest lists of all attempts. An attempt that seemed to fail may be the one that the
    /// table has.
    lists: Vec<String>,
    /// The offsets after the records.
    moved: Offsets,
}

impl Pending {
    fn new(groups: Vec<Group>, moved: Offsets) -> Self {
        let snapshot_id = i64::try_from(random::next_u64() >> 1).unwrap_or(1);
        Self { snapshot_id, groups, manifests: Vec::new(), lists: Vec::new(), moved }
    }
}

/// The directory for manifests.
fn metadata_directory(table: &Table) -> String {
    let path = table.metadata.property("write.metadata.path").map(|path| path.trim_end_matches('/').to_owned());
    path.unwrap_or_else(|| format!("{}/metadata", table.metadata.location))
}

impl TableSink {
    /// Adds the files of a task to their table, in one snapshot with the offsets of their records. Returns when the
    /// table has all records, or after the time for a commit.
    pub(super) async fn commit(
        &mut self,
        catalog: &mut Catalog,
        settings: &Settings,
        health: &Health,
    ) -> Result<(), TableError> {
        let until = Instant::now() + settings.timeout;
        while self.is_dirty() {
            if self.pending.is_none() {
                let (groups, moved) = self.take().await.map_err(|failure| match failure {
                    TableError::Failed(error) if error.is_retriable() => TableError::RowsLost(error),
                    failure => failure,
                })?;
                self.pending = Some(Pending::new(groups, moved));
            }
            let mut backoff = BACKOFF;
            while let Err(failure) = self.attempt(catalog, settings).await {
                let cause = match failure {
                    TableError::Failed(error) if error.is_retriable() => {
                        crate::retry::obey_retry_after(health, error).await
                    }
                    failure => return Err(failure),
                };
                tracing::debug!("retrying a commit to {}: {cause}", self.name);
                let wait = backoff.advance();
                if Instant::now() + wait >= until {
                    return Err(cause.into());
                }
                // Several tasks do not meet again at once.
                let jitter = Duration::from_millis(random::below(u64::try_from(wait.as_millis()).unwrap_or(1).max(1)));
                time::sleep(wait / 2 + jitter / 2).await;
            }
        }
        Ok(())
    }

    /// Tries the pending commit once, on the newest state of the table.
    async fn attempt(&mut self, catalog: &mut Catalog, settings: &Settings) -> Result<(), TableError> {
        let table = catalog.load(&self.name).await?;
        // The pending commit leaves its place when the table has it.
        let Some(mut pending) = self.pending.take() else { return Ok(()) };
        let outcome = match table.metadata.snapshot(pending.snapshot_id) {
            // An earlier attempt has succeeded, although its response was lost.
            Some(_) => Ok(()),
            None => self.append(catalog, settings, &table, &mut pending).await,
        };
        if let Err(failure) = outcome {
            self.pending = Some(pending);
            return Err(failure);
        }
        let kept = match table.metadata.snapshot(pending.snapshot_id) {
            Some(snapshot) => snapshot["manifest-list"].as_str().map(str::to_owned),
            None => pending.lists.last().cloned(),
        };
        table.files.remove(pending.lists.drain(..).filter(|list| kept.as_ref() != Some(list))).await;
        let records: i64 = pending.groups.iter().flat_map(|group| &group.files).map(|file| file.records).sum();
        tracing::info!("{}: committed {records} records in snapshot {}", self.name, pending.snapshot_id);
        self.known.extend(pending.moved.into_iter().map(|(id, offset)| (id, Some(offset))));
        Ok(())
    }

    async fn append(
        &mut self,
        catalog: &mut Catalog,
        settings: &Settings,
        table: &Table,
        pending: &mut Pending,
    ) -> Result<(), TableError> {
        self.check(settings, table, &pending.moved)?;
        write_manifests(table, pending).await?;
        let list = manifest_list(table, &self.branch, pending).await?;
        pending.lists.push(list.clone());
        let files = pending.groups.iter().flat_map(|group| group.files.iter().cloned()).collect::<Vec<_>>();
        let mut properties = settings.ledger.write(&table.metadata, &self.branch, &pending.moved, &self.written)?;
        properties.insert("kafka.connect.task-id".to_owned(), settings.task.clone());
        properties.insert("kafka.connect.commit-id".to_owned(), Uuid::from_bytes(random::uuid_v4()).to_string());
        properties.insert("engine-name".to_owned(), "ottla".to_owned());
        let append = Append {
            id: pending.snapshot_id,
            branch: &self.branch,
            timestamp_ms: time::wall_clock_ms().max(table.metadata.updated_ms()),
            manifest_list: list,
            files: &files,
            properties,
        };
        Ok(catalog.commit(&self.name, table, &Update::append(&table.metadata, &append)).await?)
    }

    /// Whether the records are still new to the table.
    fn check(&self, settings: &Settings, table: &Table, moved: &Offsets) -> Result<(), TableError> {
        if table.metadata.uuid != self.table.metadata.uuid {
            return Err(TableError::Overtaken("the table was replaced by another table with the same name".to_owned()));
        }
        if table.metadata.is_tag(&self.branch) {
            return Err(DataError::new(format!("{} is a tag, not a branch", self.branch)).into());
        }
        let offsets = settings.ledger.read(&table.metadata, &self.branch)?;
        for id in moved.keys() {
            if offsets.get(id).copied() != self.known.get(id).copied().flatten() {
                return Err(TableError::Overtaken(format!("another task has written records of {}-{}", id.0, id.1)));
            }
        }
        Ok(())
    }
}

/// Writes the manifests that are missing. They fit every attempt.
async fn write_manifests(table: &Table, pending: &mut Pending) -> Result<(), TableError> {
    for group in pending.groups.iter().skip(pending.manifests.len()) {
        let version = table.metadata.version;
        let bytes = manifest(version, &group.schema, &group.spec, pending.snapshot_id, &group.files)?;
        let len = i64::try_from(bytes.len()).unwrap_or(i64::MAX);
        let location = format!("{}/{}-m0.avro", metadata_directory(table), Uuid::from_bytes(random::uuid_v4()));
        table.files.write(&location, bytes, false).await.map_err(CatalogError::from)?;
        pending.manifests.push((location, len));
    }
    Ok(())
}

/// Writes the list of the table's manifests and the new ones. Returns its location.
async fn manifest_list(table: &Table, branch: &str, pending: &Pending) -> Result<String, TableError> {
    let metadata = &table.metadata;
    let parent = metadata.parent(branch);
    let mut list = match parent.and_then(|id| metadata.snapshot(id)) {
        Some(snapshot) => {
            let location = snapshot["manifest-list"].as_str().ok_or_else(|| {
                DataError::new("the last snapshot has no manifest list: another engine must write one first")
            })?;
            ManifestList::read(&table.files.read(location).await.map_err(CatalogError::from)?)?
        }
        None => ManifestList::default(),
    };
    let sequence_number = metadata.next_sequence_number();
    for (group, (location, bytes)) in pending.groups.iter().zip(&pending.manifests) {
        let new = NewManifest {
            location: location.clone(),
            bytes: *bytes,
            snapshot_id: pending.snapshot_id,
            sequence_number,
            files: &group.files,
        };
        list.add(&group.spec, &group.schema, &new)?;
    }
    let entries = [
        ("snapshot-id", pending.snapshot_id.to_string()),
        ("parent-snapshot-id", parent.map_or_else(|| "null".to_owned(), |id| id.to_string())),
        ("sequence-number", sequence_number.to_string()),
        ("format-version", metadata.version.to_string()),
    ];
    let entries: Vec<(&str, &str)> = entries.iter().map(|(name, value)| (*name, value.as_str())).collect();
    let unique = Uuid::from_bytes(random::uuid_v4());
    let location = format!("{}/snap-{}-{unique}.avro", metadata_directory(table), pending.snapshot_id);
    let bytes = list.write(metadata.version, &entries)?;
    table.files.write(&location, bytes, false).await.map_err(CatalogError::from)?;
    Ok(location)
}
