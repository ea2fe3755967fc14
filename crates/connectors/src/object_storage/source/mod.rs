//! [`ObjectSourceTask`]: reads the files of the sink back into topics, each record into its partition.
//!
//! ```text
//!   every s3.poll.interval.ms: list ──> files of this task, by topic, partition and offset ──> pieces ──decoder──> records
//! ```
//! The tasks divide the partitions by their numbers. The position in the source is a file and the records that were
//! read of it, for each directory and partition.

pub(super) mod connector;
mod decode;
pub(super) mod properties;
mod reader;
mod settings;
mod stored;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::StreamExt as _;
use ottla_connect_api::config::Config;
use ottla_connect_api::connector::{OffsetReader, SourceKey, SourceRecord, SourceTask};
use ottla_connect_api::data::{Data, Record};
use ottla_connect_api::{DataError, Work};
use ottla_env::time::{self, Instant};
use ottla_object_store::path::Path;
use ottla_object_store::{ObjectStore, open};
use ottla_schemas::json::Json;

use crate::renamed::{self, Renamed, Stored};
use reader::FileReader;
pub(super) use settings::Settings;
use stored::StoredFile;

/// Files that the task remembers until it reads them.
const MAX_FILES: usize = if cfg!(test) { 3 } else { 10_000 };

const DIRECTORY: &str = "directory";
const PARTITION: &str = "partition";
const OFFSET: &str = "offset";
const RECORDS: &str = "records";
const LOCATION: &str = "location";

/// How far a directory is read for a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Position {
    /// The offset in the name of a file.
    offset: i64,
    /// Records of the file.
    records: u64,
}

/// Reads the files of its partitions, one after the other.
#[derive(Debug)]
pub(super) struct ObjectSourceTask {
    settings: Settings,
    store: Arc<dyn ObjectStore>,
    offsets: Arc<dyn OffsetReader>,
    /// By directory and partition.
    positions: BTreeMap<(String, i32), Option<Position>>,
    files: BTreeSet<StoredFile>,
    reader: Option<FileReader>,
    /// When to look for new files.
    look_at: Instant,
    /// The latest modification time in earlier listings, in milliseconds of the store's clock.
    newest_ms: Option<i64>,
}

/// New files of a listing that the task does not read: one example for each cause.
#[derive(Debug, Default, PartialEq, Eq)]
struct Skipped {
    unrecognized: Option<String>,
    late: Option<String>,
}

impl Skipped {
    fn warn(self) {
        if let Some(example) = self.unrecognized {
            tracing::warn!(
                example,
                "skipped files whose names do not match format.class, s3.compression.type and file.delim"
            );
        }
        if let Some(example) = self.late {
            tracing::warn!(example, "skipped files that were written after a file with a higher offset was read");
        }
    }
}

fn number(number: impl Into<serde_json::Number>) -> Json {
    Json::Number(number.into())
}

fn source_partition(directory: &str, partition: i32) -> SourceKey {
    [(DIRECTORY.to_owned(), Json::String(directory.to_owned())), (PARTITION.to_owned(), number(partition))].into()
}

impl Position {
    /// The position after the last record of a file.
    fn end_of(file: &StoredFile) -> Self {
        Self { offset: file.offset, records: u64::MAX }
    }

    fn read(offset: &SourceKey) -> Option<Self> {
        let number = |name: &str| if let Json::Number(number) = offset.get(name)? { number.as_i64() } else { None };
        Some(Self { offset: number(OFFSET)?, records: u64::try_from(number(RECORDS)?).ok()? })
    }
}

impl ObjectSourceTask {
    pub(super) fn new(settings: Settings, offsets: Arc<dyn OffsetReader>) -> Result<Self, DataError> {
        let store = open(&settings.store).map_err(|error| DataError::new(error.to_string()))?;
        Ok(Self {
            settings,
            store,
            offsets,
            positions: BTreeMap::new(),
            files: BTreeSet::new(),
            reader: None,
            look_at: Instant::now(),
            newest_ms: None,
        })
    }

    /// How far the directory of a file is read: by this task, or by an earlier one.
    async fn position(&mut self, file: &StoredFile) -> Result<Option<Position>, DataError> {
        let key = (file.directory.clone(), file.partition);
        if let Some(known) = self.positions.get(&key) {
            return Ok(*known);
        }
        let stored = self.offsets.offset(&source_partition(&file.directory, file.partition)).await?;
        let position = stored.as_ref().and_then(Position::read);
        self.positions.insert(key, position);
        Ok(position)
    }

    /// Finds files that are not read yet.
    async fn look(&mut self) -> Result<Skipped, DataError> {
        let (mut skipped, mut newest_ms) = (Skipped::default(), self.newest_ms);
        let extension = self.settings.format.extension();
        let root = Path::parse(&self.settings.topics_dir).map_err(|error| DataError::new(error.to_string()))?;
        let mut listed = self.store.list(Some(&root).filter(|root| !root.is_root()));
        while let Some(found) = listed.next().await {
            let found = found.map_err(|error| DataError::new(format!("the files cannot be listed: {error}")))?;
            let modified_ms = Some(found.last_modified.timestamp_millis());
            newest_ms = newest_ms.max(modified_ms);
            // Empty objects include the markers of directories.
            let is_new = modified_ms > self.newest_ms && found.size > 0;
            let Settings { topics_dir, file_delim, .. } = &self.settings;
            let file = StoredFile::parse(found.location.clone(), found.size, topics_dir, file_delim, &extension);
            if is_new && file.is_none() {
                skipped.unrecognized = Some(found.location.to_string());
            }
            let Some(file) = file.filter(|file| self.settings.has(file.partition)) else { continue };
            let (position, end) = (self.position(&file).await?, Some(Position::end_of(&file)));
            if position < end {
                self.files.insert(file);
            } else if position > end && is_new && self.newest_ms.is_some() {
                skipped.late = Some(found.location.to_string());
            }
            if self.files.len() > MAX_FILES {
                self.files.pop_last();
            }
        }
        self.newest_ms = newest_ms;
        Ok(skipped)
    }

    /// Opens the next file, if there is one.
    async fn open_next(&mut self) -> Result<(), DataError> {
        let Some(file) = self.files.first().cloned() else { return Ok(()) };
        let read = self.position(&file).await?.filter(|position| position.offset == file.offset);
        let skip = read.map_or(0, |position| position.records);
        if skip < u64::MAX {
            self.reader = Some(FileReader::open(Arc::clone(&self.store), &self.settings, file, skip).await?);
        }
        self.files.pop_first();
        Ok(())
    }

    /// The records of the current file, or none at its end.
    async fn read(&mut self) -> Result<Vec<SourceRecord>, DataError> {
        let Some(reader) = &mut self.reader else { return Ok(Vec::new()) };
        let first = reader.records + 1;
        let values = reader.next(self.settings.batch_size).await?;
        let file = &reader.file;
        let records = (first..)
            .zip(values)
            .map(|(number, value)| source_record(&self.settings.location, file, number, value))
            .collect::<Vec<_>>();
        if records.is_empty() {
            self.positions.insert((file.directory.clone(), file.partition), Some(Position::end_of(file)));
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

fn source_record(location: &str, file: &StoredFile, count: u64, value: Data) -> SourceRecord {
    let offset =
        [(OFFSET, number(file.offset)), (RECORDS, number(count)), (LOCATION, Json::String(location.to_owned()))];
    SourceRecord {
        source_partition: source_partition(&file.directory, file.partition),
        source_offset: offset.map(|(name, value)| (name.to_owned(), value)).into(),
        record: Record {
            topic: file.topic.clone(),
            partition: Some(file.partition),
            key: Data::NULL,
            value,
            timestamp_ms: None,
            headers: Vec::new(),
        },
    }
}

impl SourceTask for ObjectSourceTask {
    fn poll(&mut self) -> Work<'_, Result<Vec<SourceRecord>, DataError>> {
        Box::pin(async move {
            loop {
                let records = self.read().await?;
                if !records.is_empty() {
                    return Ok(records);
                }
                if self.files.is_empty() {
                    time::sleep_until(self.look_at).await;
                    self.look().await?.warn();
                    // A full list may have omitted files, so the next listing does not wait.
                    if self.files.len() < MAX_FILES {
                        self.look_at = Instant::now() + self.settings.poll_interval;
                    }
                }
                self.open_next().await?;
            }
        })
    }
}
