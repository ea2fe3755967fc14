//! [`ObjectSourceTask`]: reads the files of the sink back into topics, each record into its partition.
//!
//! ```text
//!   every s3.poll.interval.ms: list ──> files of this task, by topic, partition and offset ──> pieces ──decoder──> records
//! ```
//! The tasks divide the partitions by their numbers. Each directory and partition has its own [`Progress`].

pub(super) mod connector;
mod decode;
mod progress;
pub(super) mod properties;
mod reader;
mod settings;
mod stored;
#[cfg(test)]
mod tests;

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::StreamExt as _;
use ottla_connect_api::config::Config;
use ottla_connect_api::connector::{OffsetReader, SourceRecord, SourceTask};
use ottla_connect_api::{DataError, Health, Work};
use ottla_env::time::{self, Instant};
use ottla_object_store::path::Path;
use ottla_object_store::{ObjectStore, open};

use crate::renamed::{self, Renamed, Stored};
use progress::{LOCATION, PageIndex, Progress, page_index};
use reader::FileReader;
pub(super) use settings::Settings;
use stored::{Place, StoredFile};

/// Files that the task remembers until it reads them.
const MAX_FILES: usize = if cfg!(test) { 3 } else { 10_000 };

/// The store retries a request for minutes before it returns an error, so the wait itself is reported.
const WAITING: &str = "the object store is slow, or is rejecting a request";

/// Reads the files of its partitions, one after the other.
#[derive(Debug)]
pub(super) struct ObjectSourceTask {
    settings: Settings,
    store: Arc<dyn ObjectStore>,
    offsets: Arc<dyn OffsetReader>,
    progress: BTreeMap<Place, Progress>,
    /// The stored offsets that are not in `progress` yet; `None` before the first listing.
    unloaded: Option<PageIndex>,
    files: BTreeSet<StoredFile>,
    reader: Option<FileReader>,
    /// When to look for new files.
    look_at: Instant,
    /// The latest modification time in earlier listings, in milliseconds of the store's clock.
    newest_ms: Option<i64>,
    /// The sizes of the newest files in the last listing. A sink that rewrites a file after a crash keeps its size.
    sizes: BTreeMap<Path, u64>,
    /// Whether the last poll has failed on a file that a restart would skip, or fail on again.
    needs_user: bool,
    health: Health,
}

fn unexpected(path: &Path, cause_and_remedy: &str) -> DataError {
    DataError::needs_operator(format!("{path} {cause_and_remedy}, or set skip.unexpected.files=true"))
}

impl ObjectSourceTask {
    pub(super) fn new(settings: Settings, offsets: Arc<dyn OffsetReader>) -> Result<Self, DataError> {
        let store = open(&settings.store).map_err(|error| DataError::new(error.to_string()))?;
        Ok(Self {
            settings,
            store,
            offsets,
            progress: BTreeMap::new(),
            unloaded: None,
            files: BTreeSet::new(),
            reader: None,
            look_at: Instant::now(),
            newest_ms: None,
            sizes: BTreeMap::new(),
            needs_user: false,
            health: Health::default(),
        })
    }

    /// How far a directory and partition is read: by this task, or by an earlier one.
    async fn progress(&mut self, place: Place) -> Result<&mut Progress, DataError> {
        Ok(match self.progress.entry(place) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => {
                let unloaded = self.unloaded.get_or_insert_default();
                let pages = unloaded.get(new.key()).cloned().unwrap_or_default();
                let loaded = Progress::load(&*self.offsets, new.key(), &pages).await?;
                unloaded.remove(new.key());
                new.insert(loaded)
            }
        })
    }

    /// Finds the task's stored offsets. If they can expire, loads them all, because no listing has a deleted directory.
    async fn load(&mut self) -> Result<(), DataError> {
        if self.unloaded.is_none() {
            let mut index = page_index(&self.offsets.stored_partitions().await?);
            index.retain(|(_, partition), _| self.settings.has(*partition));
            self.unloaded = Some(index);
        }
        while self.settings.offsets_retention.is_some()
            && let Some(place) = self.unloaded.as_ref().and_then(|index| index.keys().next().cloned())
        {
            self.progress(place).await?;
        }
        Ok(())
    }

    /// Keeps the offsets that a file may have from another `format.class` or `file.delim`.
    fn mark_unrecognized(&mut self, path: &Path) {
        let Some((directory, name)) = stored::split(path, &self.settings.topics_dir) else { return };
        for (_, progress) in
            self.progress.range_mut((directory.to_owned(), i32::MIN)..=(directory.to_owned(), i32::MAX))
        {
            let numbers = name.split(|letter: char| !letter.is_ascii_digit()).filter_map(|digits| digits.parse().ok());
            numbers.for_each(|offset| progress.mark_listed(offset));
        }
    }

    /// Returns tombstones for the offsets of deleted files. Each call must follow a complete listing.
    fn expire(&mut self, now: Instant) -> Vec<SourceRecord> {
        let mut tombstones = Vec::new();
        if let Some(retention) = self.settings.offsets_retention {
            self.progress.retain(|place, progress| progress.expire(place, now, retention, &mut tombstones));
        }
        tombstones
    }

    /// Finds files that are not read yet.
    async fn look(&mut self) -> Result<(), DataError> {
        self.load().await?;
        let expires = self.settings.offsets_retention.is_some();
        let (mut newest, mut newest_ms) = (BTreeSet::new(), self.newest_ms);
        // The worker can drop this future, and a partial listing may lack an interrupted file.
        let mut files = BTreeSet::new();
        let extension = self.settings.format.extension();
        let root = Path::parse(&self.settings.topics_dir).map_err(|error| DataError::new(error.to_string()))?;
        let mut listed = self.store.list(Some(&root).filter(|root| !root.is_root()));
        self.health.blocked(WAITING);
        while let Some(found) = listed.next().await {
            // Each entry restarts the timeout.
            self.health.working();
            self.health.blocked(WAITING);
            let found = found.map_err(|error| DataError::new(format!("the files cannot be listed: {error}")))?;
            let modified_ms = Some(found.last_modified.timestamp_millis());
            newest_ms = newest_ms.max(modified_ms);
            // Empty objects include the markers of directories.
            let is_checked = found.size > 0 && !self.settings.skips_unexpected;
            let Settings { topics_dir, file_delim, .. } = &self.settings;
            let file = StoredFile::parse(found.location.clone(), found.size, topics_dir, file_delim, &extension);
            if is_checked && file.is_none() {
                let cause = "does not have the name of a file with values, and keys and headers are not restored: \
                             correct format.class, s3.compression.type or file.delim, move the file";
                return Err(unexpected(&found.location, cause));
            }
            if expires && file.is_none() {
                self.mark_unrecognized(&found.location);
            }
            let Some(file) = file.filter(|file| self.settings.has(file.partition)) else { continue };
            let has_changed = self.newest_ms.is_some()
                && modified_ms > self.newest_ms
                && self.sizes.get(&file.path) != Some(&file.size);
            let progress = self.progress(file.place()).await?;
            if expires {
                progress.mark_listed(file.offset);
            }
            if !progress.has_read(&file) {
                if progress.resumes(&file).is_some() {
                    progress.interrupted = Some(Box::new(file.clone()));
                }
                files.insert(file);
            } else if is_checked && has_changed {
                let cause = "has changed after it was read, or is below the start offset: copy its unread records to a \
                             file with an unused offset in its name and restart the task";
                return Err(unexpected(&found.location, cause));
            }
            newest.insert((modified_ms, found.location, found.size));
            if newest.len() > MAX_FILES {
                newest.pop_first();
            }
            if files.len() > MAX_FILES {
                files.pop_last();
            }
        }
        (self.files, self.newest_ms) = (files, newest_ms);
        self.sizes = newest.into_iter().map(|(_, path, size)| (path, size)).collect();
        self.health.working();
        Ok(())
    }

    /// Opens the next file, if there is one. Returns a record that only stores progress, if that is needed.
    async fn open_next(&mut self) -> Result<Option<SourceRecord>, DataError> {
        let Some(first) = self.files.first().cloned() else { return Ok(None) };
        let progress = self.progress.entry(first.place()).or_default();
        let file = progress.interrupted.as_deref().cloned().unwrap_or(first);
        let mut page = None;
        if !progress.has_read(&file) {
            let skip = progress.resumes(&file).unwrap_or_default();
            self.reader = Some(FileReader::open(Arc::clone(&self.store), &self.settings, file.clone(), skip).await?);
            page = progress.begin(&file);
        }
        self.files.remove(&file);
        Ok(page)
    }

    /// Waits for the next records.
    async fn next(&mut self) -> Result<Vec<SourceRecord>, DataError> {
        loop {
            let records = self.read().await?;
            if !records.is_empty() {
                return Ok(records);
            }
            if self.files.is_empty() {
                time::sleep_until(self.look_at).await;
                self.look().await?;
                // A full list may have omitted files, so the next listing does not wait.
                if self.files.len() < MAX_FILES {
                    self.look_at = Instant::now() + self.settings.poll_interval;
                }
                let tombstones = self.expire(Instant::now());
                if !tombstones.is_empty() {
                    return Ok(tombstones);
                }
            }
            if let Some(page) = self.open_next().await? {
                return Ok(vec![page]);
            }
        }
    }

    /// The records of the current file, or none at its end.
    async fn read(&mut self) -> Result<Vec<SourceRecord>, DataError> {
        let Some(reader) = &mut self.reader else { return Ok(Vec::new()) };
        let before = reader.records;
        self.health.blocked(WAITING);
        let values = reader.next(self.settings.batch_size).await?;
        self.health.working();
        let file = &reader.file;
        let progress = self.progress.entry(file.place()).or_default();
        let records = progress.records(&self.settings.location, file, before, values);
        if records.is_empty() {
            progress.finish(before);
            self.reader = None;
        }
        Ok(records)
    }
}

/// Fails if an offset belongs to another bucket or `topics.dir`. The task would skip the files before that offset.
pub(super) fn check_offsets(config: &Config, stored: &Stored) -> Result<(), DataError> {
    let location = Settings::new(config)?.location;
    let advice = Renamed {
        resume: "restore s3.bucket.name and topics.dir",
        reset: "all files in the new location are read, and unread files in the old one are skipped",
    };
    advice.check(&location, renamed::names(stored, LOCATION).filter(|other| *other != location))
}

impl SourceTask for ObjectSourceTask {
    fn health(&self) -> Health {
        self.health.clone()
    }

    fn poll(&mut self) -> Work<'_, Result<Vec<SourceRecord>, DataError>> {
        Box::pin(async move {
            let records = self.next().await;
            self.needs_user = records.as_ref().is_err_and(|error| !error.allows_restart());
            records
        })
    }

    fn needs_user(&self) -> bool {
        self.needs_user
    }
}
