//! [`Repository`]: the names of a backup's objects, and access to them.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use anyhow::{Context as _, Result, bail, ensure};
use bytes::Bytes;
use ottla_env::{fs, time};
use ottla_object_store::path::Path;
use ottla_object_store::{
    Error, ListResult, ObjectStore, ObjectStoreConfig, ObjectStoreExt as _, PutMode, PutPayload, proves_absence,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::Location;
use crate::envelope::{self, Prefix, VERSION};

/// Numbered objects per directory. It bounds the cost of finding the newest object, and of deleting a file.
const SHARD: u64 = 1000;
/// Size of the first read of an object, which usually includes the whole header.
const FIRST_READ_BYTES: u64 = 4096;
const IDENTITY: &str = "identity";
const HOLDS: &str = "holds";
/// The error codes of S3 and Azure for an object in archive storage.
const ARCHIVED: [&str; 2] = ["InvalidObjectState", "BlobArchived"];
/// How long an abandoned restore prevents the pruning of its restore point.
const HOLD_MS: i64 = 2 * 86_400_000;

/// An object is missing or corrupt. Unlike a failed request, this is permanent.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Damage(pub(crate) String);

impl Damage {
    pub(crate) fn of(name: &str, cause: impl fmt::Display) -> Self {
        Self(format!("{name} is damaged: {cause}"))
    }

    /// Separates damage from other errors.
    pub(crate) fn catch<T>(outcome: Result<T>) -> Result<Result<T, Self>> {
        outcome.map(Ok).or_else(|error| error.downcast().map(Err))
    }
}

/// Another process has written to the location.
#[derive(Debug, thiserror::Error)]
#[error("another backup is writing to this location; run only one at a time")]
pub struct Conflict;

/// A sequence of numbered objects.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Series {
    Points,
    Packs,
}

impl Series {
    fn directory(self) -> &'static str {
        match self {
            Self::Points => "points",
            Self::Packs => "data",
        }
    }

    pub(crate) fn name(self, number: u64) -> String {
        format!("{}/{:09}/{number:012}", self.directory(), number / SHARD)
    }
}

#[derive(Serialize, Deserialize)]
struct Identity {
    cluster_id: String,
}

/// The objects of one backup. Clones share connections.
#[derive(Debug, Clone)]
pub struct Repository {
    store: Arc<dyn ObjectStore>,
    prefix: Path,
}

impl Repository {
    /// Opens a backup that has at least one restore point.
    ///
    /// # Errors
    /// If the location cannot be read or has no restore point.
    pub async fn open(location: &Location) -> Result<Self> {
        let repository = Self::connect(location)?;
        let newest = repository.last(Series::Points).await.with_context(|| format!("cannot read {location}"))?;
        ensure!(newest.is_some(), "{location} contains no restore point");
        Ok(repository)
    }

    /// Opens the backup of a cluster for writing, and initializes an empty location.
    pub(crate) async fn claim(location: &Location, cluster_id: &str) -> Result<Self> {
        if let ObjectStoreConfig::Directory(directory) = &location.store {
            fs::create_private_dir_durably(directory)?;
        }
        let repository = Self::connect(location)?;
        let identity = PutPayload::from(envelope::encode(&Identity { cluster_id: cluster_id.to_owned() })?);
        let root = repository.list("").await.with_context(|| format!("cannot read {location}"))?;
        if !root.objects.iter().any(|object| object.location.filename() == Some(IDENTITY)) {
            let mut names = root.objects.iter().map(|object| &object.location).chain(&root.common_prefixes);
            // The console of S3 creates a folder as an empty object with the name of the prefix.
            let is_empty = names.all(|name| *name == repository.prefix || name.filename() == Some("lost+found"));
            let has_points = repository.last(Series::Points).await?.is_some();
            ensure!(is_empty || has_points, "{location} is not empty, and contains no backup");
            repository.try_create(IDENTITY, identity.clone()).await?;
        }
        let (Identity { cluster_id: owner }, _) = repository.header(IDENTITY).await?;
        ensure!(
            owner == cluster_id,
            "{location} contains the backup of cluster {owner}, but this is cluster {cluster_id}; use another location"
        );
        ensure!(
            !repository.try_create(IDENTITY, identity).await?,
            "the object store ignores conditional writes (If-None-Match), which protect a backup from a second writer"
        );
        Ok(repository)
    }

    fn connect(location: &Location) -> Result<Self> {
        let store = ottla_object_store::open(&location.store).with_context(|| format!("cannot open {location}"))?;
        Ok(Self { store, prefix: location.prefix.clone() })
    }

    fn path(&self, name: &str) -> Path {
        let name = Path::from(name);
        self.prefix.parts().chain(name.parts()).collect()
    }

    async fn list(&self, directory: &str) -> Result<ListResult> {
        Ok(self.store.list_with_delimiter(Some(&self.path(directory))).await?)
    }

    async fn shards(&self, series: Series) -> Result<Vec<u64>> {
        Ok(sorted_numbers(self.list(series.directory()).await?.common_prefixes))
    }

    async fn shard(&self, series: Series, shard: u64) -> Result<Vec<u64>> {
        let listed = self.list(&format!("{}/{shard:09}", series.directory())).await?;
        let mut numbers = sorted_numbers(listed.objects.into_iter().map(|object| object.location));
        numbers.retain(|number| number / SHARD == shard);
        Ok(numbers)
    }

    /// The numbers of all objects, in ascending order.
    pub(crate) async fn numbers(&self, series: Series) -> Result<Vec<u64>> {
        let mut numbers = Vec::new();
        for shard in self.shards(series).await? {
            numbers.extend(self.shard(series, shard).await?);
        }
        Ok(numbers)
    }

    pub(crate) async fn last(&self, series: Series) -> Result<Option<u64>> {
        for shard in self.shards(series).await?.into_iter().rev() {
            if let Some(number) = self.shard(series, shard).await?.pop() {
                return Ok(Some(number));
            }
        }
        Ok(None)
    }

    /// Whether a restore point is older than all that still exist.
    pub(crate) async fn is_pruned(&self, point: u64) -> Result<bool> {
        Ok(self.numbers(Series::Points).await?.first().is_some_and(|oldest| point < *oldest))
    }

    /// Reads a range of an object, or less if the object ends earlier.
    pub(crate) async fn read(&self, name: &str, range: Range<u64>) -> Result<Bytes> {
        if range.is_empty() {
            return Ok(Bytes::new());
        }
        let path = self.path(name);
        match self.store.get_range(&path, range.clone()).await {
            Ok(bytes) => Ok(bytes),
            Err(Error::NotFound { source, .. }) if proves_absence(&*source) => {
                bail!(Damage(format!("{name} is missing")))
            }
            Err(error) if ARCHIVED.iter().any(|code| error.to_string().contains(code)) => {
                bail!(Damage(format!("{name} is in archive storage, and cannot be read until it is retrieved")))
            }
            // Stores reject a range that starts beyond the end of the object.
            Err(error) => match self.store.head(&path).await {
                Ok(object) if object.size <= range.start => Ok(Bytes::new()),
                _ => Err(error).with_context(|| format!("cannot read {name}")),
            },
        }
    }

    /// Returns the header of an object and the position of its body.
    pub(crate) async fn header<T: DeserializeOwned>(&self, name: &str) -> Result<(T, u64)> {
        let mut start = self.read(name, 0..FIRST_READ_BYTES).await?;
        let prefix = Prefix::read(&start).map_err(|cause| Damage::of(name, cause))?;
        ensure!(
            prefix.version == VERSION,
            "{name} has format version {}, which requires a newer Ottla",
            prefix.version
        );
        if prefix.body_start > start.len() {
            start = self.read(name, 0..prefix.body_start as u64).await?;
        }
        Ok((prefix.header(&start).map_err(|cause| Damage::of(name, cause))?, prefix.body_start as u64))
    }

    /// Writes a new object, or returns `false` if the name is taken.
    async fn try_create(&self, name: &str, content: PutPayload) -> Result<bool> {
        match self.store.put_opts(&self.path(name), content, PutMode::Create.into()).await {
            Ok(_) => Ok(true),
            Err(Error::AlreadyExists { .. }) => Ok(false),
            Err(error) => Err(error).with_context(|| format!("cannot write {name}")),
        }
    }

    /// Writes a new object atomically and durably. Fails with [`Conflict`] if the name has other content.
    pub(crate) async fn create(&self, name: &str, content: Bytes) -> Result<()> {
        // If a response was lost, the retried request finds the object that the first one wrote. S3 also rejects
        // a write while another one is in progress, and the object is then still missing.
        let is_ours = self.try_create(name, content.clone().into()).await?
            || Damage::catch(self.read(name, 0..content.len() as u64).await)?.is_ok_and(|found| found == content);
        ensure!(is_ours, Conflict);
        Ok(())
    }

    pub(crate) async fn replace(&self, name: &str, content: Bytes) -> Result<()> {
        self.store.put(&self.path(name), content.into()).await.map(drop).with_context(|| format!("cannot write {name}"))
    }

    pub(crate) async fn delete(&self, name: &str) -> Result<()> {
        match self.store.delete(&self.path(name)).await {
            Ok(()) | Err(Error::NotFound { .. }) => Ok(()),
            Err(error) => Err(error).with_context(|| format!("cannot delete {name}")),
        }
    }

    /// Prevents the pruning of a restore point. Returns `None` if the location is read-only.
    pub(crate) async fn hold(&self, point: u64, holder: u32) -> Result<Option<String>> {
        let name = format!("{HOLDS}/{point}-{holder:08x}");
        let hold = self.replace(&name, Bytes::new()).await.is_ok().then_some(name);
        if self.is_pruned(point).await? {
            self.release(hold).await;
            bail!("restore point {point} has just been pruned");
        }
        Ok(hold)
    }

    pub(crate) async fn release(&self, hold: Option<String>) {
        let Some(hold) = hold else { return };
        // A hold that cannot be deleted expires.
        let _ = self.delete(&hold).await;
    }

    pub(crate) async fn oldest_held_point(&self) -> Result<Option<u64>> {
        let mut holds = self.list(HOLDS).await?.objects;
        holds.retain(|hold| time::wall_clock_ms() - hold.last_modified.timestamp_millis() < HOLD_MS);
        Ok(holds.iter().filter_map(|hold| hold.location.filename()?.split_once('-')?.0.parse().ok()).min())
    }
}

fn sorted_numbers(paths: impl IntoIterator<Item = Path>) -> Vec<u64> {
    let mut numbers: Vec<u64> = paths.into_iter().filter_map(|path| path.filename()?.parse().ok()).collect();
    numbers.sort_unstable();
    numbers.dedup();
    numbers
}
