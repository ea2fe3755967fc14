//! [`Partition`]: the open files of a partition, which end together.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use ottla_connect_api::DataError;
use ottla_connect_api::connector::SinkRecord;
use ottla_connect_api::data::Value;

use super::file::{OpenFile, Target, UploadError};
use super::overlaps::Overlaps;
use super::rotation::Span;
use super::settings::OnNull;

/// Files that end at the same time.
const AT_ONCE: usize = if cfg!(test) { 2 } else { 8 };

/// The open files of a partition, which end together.
#[derive(Debug, Default)]
pub(super) struct Partition {
    /// By directory.
    files: BTreeMap<String, OpenFile>,
    span: Span,
    /// The offset of the first record in the open files.
    first_offset: Option<i64>,
    /// The offset after the last record, in a file or not.
    next_offset: i64,
    /// All records before this offset are in finished files, or in none.
    committable: Option<i64>,
    pub(super) overlaps: Overlaps,
}

impl Partition {
    /// The offset to commit.
    pub(super) fn committable(&self) -> Option<i64> {
        self.committable.or(self.first_offset)
    }

    /// Whether the scheduled time of the open files is over.
    pub(super) fn is_due(&self, target: &Target, now_ms: i64) -> bool {
        target.settings.rotation.is_due(&self.span, now_ms)
    }

    /// Adds a record to the file of its directory. The inner error says why no file can have it.
    pub(super) async fn write(
        &mut self,
        target: &Target,
        record: &SinkRecord,
        now_ms: i64,
    ) -> Result<Result<(), DataError>, UploadError> {
        let settings = &target.settings;
        let (directory, timestamp) = match directory(target, record, now_ms) {
            Ok(found) => found,
            Err(refused) => return Ok(Err(refused)),
        };
        // Records without a value do not end the files of others.
        let counted = (record.record.value.value != Value::Null).then_some(directory.as_str());
        let is_over = settings.rotation.ends_before(&self.span, counted, timestamp);
        let fits = match self.files.get(&directory) {
            Some(file) => file.fits(record),
            None => settings.rotation.allows_file(self.files.len()),
        };
        if is_over || !fits {
            self.finish(target).await?;
        }
        if let Err(refused) = self.stage(target, record, &directory) {
            return Ok(Err(refused));
        }
        self.first_offset.get_or_insert(record.offset);
        if let Some(file) = self.files.get_mut(&directory) {
            file.keep().await?;
        }
        self.next_offset = record.offset + 1;
        if settings.rotation.count(&mut self.span, counted, timestamp, now_ms) {
            self.finish(target).await?;
        }
        Ok(Ok(()))
    }

    /// Lets the file of a directory take a record. Begins the file if it is missing.
    fn stage(&mut self, target: &Target, record: &SinkRecord, directory: &str) -> Result<(), DataError> {
        if let Some(file) = self.files.get_mut(directory) {
            return file.stage(record);
        }
        let name = target.settings.names.file(&record.record.topic, record.partition, directory, record.offset);
        self.files.insert(directory.to_owned(), OpenFile::new(target, &name, record)?);
        Ok(())
    }

    /// Leaves a record out.
    pub(super) fn skip(&mut self, offset: i64) {
        self.next_offset = offset + 1;
        if self.files.is_empty() {
            self.committable = Some(self.next_offset);
        }
    }

    /// Ends all files. Their records need not be read again.
    pub(super) async fn finish(&mut self, target: &Target) -> Result<(), UploadError> {
        let extents: Vec<_> = self.files.values().map(|file| file.extent.clone()).collect();
        while !self.files.is_empty() {
            let some = std::iter::from_fn(|| self.files.pop_first()).take(AT_ONCE);
            let outcomes = join_all(some.map(|(_, file)| file.finish())).await;
            outcomes.into_iter().collect::<Result<(), _>>()?;
        }
        self.span = Span::default();
        self.first_offset = None;
        self.committable = Some(self.next_offset);
        extents.into_iter().for_each(|extent| self.overlaps.add(extent));
        self.overlaps.check(&*target.store, &target.listings).await;
        Ok(())
    }

    /// Gives all files up. Returns the offset from which their records must be read again.
    pub(super) async fn abort(&mut self) -> i64 {
        while let Some((_, file)) = self.files.pop_first() {
            file.abort().await;
        }
        self.span = Span::default();
        self.first_offset.take().unwrap_or(self.next_offset)
    }
}

/// The directory and the time of a record. Records without a value can have a directory of their own.
fn directory(target: &Target, record: &SinkRecord, now_ms: i64) -> Result<(String, Option<i64>), DataError> {
    let settings = &target.settings;
    if let OnNull::Write(directory) = &settings.on_null
        && record.record.value.value == Value::Null
    {
        return Ok((directory.clone(), None));
    }
    let timestamp = settings.partitioner.timestamp(record, now_ms)?;
    Ok((settings.partitioner.directory(record, timestamp)?, timestamp))
}
