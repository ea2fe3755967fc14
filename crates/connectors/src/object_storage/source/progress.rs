//! [`Progress`]: which files of one directory and partition have been read.
//!
//! Files can appear in any order, so the source offset lists the finished ones by the offsets in their names. A full
//! list moves to a source partition of its own, a page, which keeps each offset small.

use std::collections::BTreeSet;

use ottla_connect_api::DataError;
use ottla_connect_api::connector::{OffsetReader, SourceKey, SourceRecord};
use ottla_connect_api::data::{Data, Record};
use ottla_schemas::json::Json;

use super::stored::StoredFile;

/// The files of a page.
pub(super) const PAGE_FILES: usize = 32;

const DIRECTORY: &str = "directory";
const PARTITION: &str = "partition";
const PAGE: &str = "page";
const OFFSET: &str = "offset";
const RECORDS: &str = "records";
const FILES: &str = "files";
const PAGES: &str = "pages";
const START: &str = "start";
pub(super) const LOCATION: &str = "location";

#[derive(Debug, Default)]
pub(super) struct Progress {
    /// All files below this offset count as read. It comes from a source offset without a list.
    start: i64,
    /// The file that was opened last.
    current: Option<i64>,
    /// The records of the current file that an earlier task has read.
    skip: u64,
    /// The lowest offset that can follow the last finished file.
    end: i64,
    finished: BTreeSet<i64>,
    /// The files before the current one that are in no page.
    recent: Vec<i64>,
    pages: i64,
    /// The current file of an earlier task. It is read first, because an offset has only one unfinished file.
    pub(super) interrupted: Option<Box<StoredFile>>,
}

fn number(number: impl Into<serde_json::Number>) -> Json {
    Json::Number(number.into())
}

fn key<const N: usize>(members: [(&str, Json); N]) -> SourceKey {
    members.map(|(name, value)| (name.to_owned(), value)).into()
}

/// Connect allows no arrays in offsets.
fn list(files: &[i64]) -> Json {
    Json::String(files.iter().map(i64::to_string).collect::<Vec<_>>().join(","))
}

fn files(offset: &SourceKey) -> Vec<i64> {
    let list = offset.get(FILES).and_then(Json::as_str).unwrap_or_default();
    list.split(',').filter_map(|file| file.parse().ok()).collect()
}

fn source_partition(file: &StoredFile, page: Option<i64>) -> SourceKey {
    let mut partition = key([(DIRECTORY, Json::String(file.directory.clone())), (PARTITION, number(file.partition))]);
    partition.extend(page.map(|page| (PAGE.to_owned(), number(page))));
    partition
}

fn record(topic: String, partition: i32, value: Data) -> Record {
    Record { topic, partition: Some(partition), key: Data::NULL, value, timestamp_ms: None, headers: Vec::new() }
}

impl Progress {
    /// Reads the stored progress in the directory and partition of a file.
    pub(super) async fn load(offsets: &dyn OffsetReader, file: &StoredFile) -> Result<Self, DataError> {
        let stored = offsets.offset(&source_partition(file, None)).await?.unwrap_or_default();
        let get = |name: &str| if let Json::Number(number) = stored.get(name)? { number.as_i64() } else { None };
        let (Some(current), Some(records @ 0..)) = (get(OFFSET), get(RECORDS)) else { return Ok(Self::default()) };
        let (recent, mut pages) = (files(&stored), 0);
        let mut finished = BTreeSet::from_iter(recent.clone());
        // A crash can lose the last page. Its files are then read again.
        while Some(pages) < get(PAGES)
            && let Some(page) = offsets.offset(&source_partition(file, Some(pages))).await?
        {
            finished.extend(files(&page));
            pages += 1;
        }
        let (start, skip) = (get(START).unwrap_or(current), records.unsigned_abs());
        Ok(Self { start, current: Some(current), skip, end: 0, finished, recent, pages, interrupted: None })
    }

    pub(super) fn has_read(&self, file: &StoredFile) -> bool {
        file.offset < self.start || self.finished.contains(&file.offset)
    }

    /// The records to skip, if an earlier task has begun the file.
    pub(super) fn resumes(&self, file: &StoredFile) -> Option<u64> {
        (self.current == Some(file.offset)).then_some(self.skip)
    }

    /// Makes a file the current one. Returns a record without a topic if a page must be stored.
    pub(super) fn begin(&mut self, file: &StoredFile) -> Option<SourceRecord> {
        self.interrupted = None;
        let previous = self.current.replace(file.offset).filter(|previous| *previous != file.offset)?;
        if file.offset < previous {
            tracing::warn!(file = %file.path, "reading a file that arrived late; its records are out of order");
        } else if file.offset < self.end {
            tracing::warn!(file = %file.path, "a file overlaps the previous one; its records may be duplicates");
        }
        // An interrupted file that is missing from the listing is read again if it returns.
        if !self.finished.contains(&previous) {
            return None;
        }
        self.recent.push(previous);
        if self.recent.len() < PAGE_FILES {
            return None;
        }
        self.pages += 1;
        Some(SourceRecord {
            source_partition: source_partition(file, Some(self.pages - 1)),
            source_offset: key([(FILES, list(&std::mem::take(&mut self.recent)))]),
            record: record(String::new(), file.partition, Data::NULL),
        })
    }

    pub(super) fn finish(&mut self, records: u64) {
        self.end = self.current.unwrap_or_default().saturating_add_unsigned(records);
        self.finished.extend(self.current);
    }

    /// The records of the current file, of which `before` have been read.
    pub(super) fn records(
        &self,
        location: &str,
        file: &StoredFile,
        before: u64,
        values: Vec<Data>,
    ) -> Vec<SourceRecord> {
        let files = list(&self.recent);
        let convert = |(count, value): (u64, Data)| SourceRecord {
            source_partition: source_partition(file, None),
            source_offset: key([
                (OFFSET, number(file.offset)),
                (RECORDS, number(count)),
                (LOCATION, Json::String(location.to_owned())),
                (START, number(self.start)),
                (FILES, files.clone()),
                (PAGES, number(self.pages)),
            ]),
            record: record(file.topic.clone(), file.partition, value),
        };
        (before + 1..).zip(values).map(convert).collect()
    }
}
