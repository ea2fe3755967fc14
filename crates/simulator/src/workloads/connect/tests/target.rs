//! A sink whose target has an adjustable speed, and detects repeated rows and concurrent writers.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ottla_connect_api::config::{Config, ConfigKey};
use ottla_connect_api::connector::{Connector, Direction, NumberedTasks, Offsets, Plugin, SinkRecord};
use ottla_connect_api::sink::{Progress, Sink, SinkBatch, SinkResult};
use ottla_connect_api::{DataError, Work};
use ottla_env::time;
use parking_lot::Mutex;

#[derive(Debug, Default)]
pub(super) struct Target {
    pub(super) per_record: Duration,
    /// Whether tasks write only when they are flushed.
    pub(super) is_buffered: bool,
    /// If set, tasks provide their own offsets, and write only complete files of a partition, after a commit.
    pub(super) file_records: Option<usize>,
    /// The partition and offset of each row.
    pub(super) rows: BTreeSet<(i32, i64)>,
    pub(super) repeated: usize,
    /// The number of task objects.
    pub(super) tasks: usize,
    /// The number of writes that have begun in each partition.
    writes: [u64; 2],
    /// Whether a write has completed after a later one had begun in the same partition.
    pub(super) has_overlap: bool,
}

#[derive(Debug)]
pub(super) struct Class(pub(super) &'static Mutex<Target>);

impl Plugin for Class {
    fn class(&self) -> &'static str {
        "InsertSink"
    }

    fn direction(&self) -> Direction {
        Direction::Sink
    }

    fn properties(&self) -> &'static [ConfigKey] {
        &[]
    }

    fn connector(&self, config: Config) -> Result<Box<dyn Connector>, DataError> {
        Ok(Box::new(NumberedTasks::new(config, "task")))
    }

    fn sink(&self, _: Config) -> Result<Box<dyn Sink>, DataError> {
        self.0.lock().tasks += 1;
        Ok(Box::new(Task { target: self.0, buffer: Vec::new(), files: BTreeMap::new() }))
    }
}

#[derive(Debug)]
struct Task {
    target: &'static Mutex<Target>,
    buffer: Vec<SinkRecord>,
    /// The committable offset and the unwritten records of each partition.
    files: BTreeMap<i32, (i64, Vec<SinkRecord>)>,
}

impl Drop for Task {
    fn drop(&mut self) {
        self.target.lock().tasks -= 1;
    }
}

impl Task {
    /// The partition and size of a complete file.
    fn complete_file(&self) -> Option<(i32, usize)> {
        let size = self.target.lock().file_records?;
        self.files.iter().find(|(_, (_, records))| records.len() >= size).map(|(partition, _)| (*partition, size))
    }
}

impl Sink for Task {
    fn offsets(&self) -> Option<Offsets> {
        self.target.lock().file_records?;
        Some(self.files.iter().map(|(partition, (offset, _))| (("rows".to_owned(), *partition), *offset)).collect())
    }

    fn wants_commit(&self) -> bool {
        self.complete_file().is_some()
    }

    fn finish_commit(&mut self) -> Work<'_, SinkResult> {
        let (partition, size) = self.complete_file().unwrap();
        let (offset, records) = self.files.get_mut(&partition).unwrap();
        *offset += size as i64;
        self.buffer.extend(records.drain(..size));
        self.flush()
    }

    fn close<'a>(&'a mut self, partitions: &'a [(String, i32)]) -> Work<'a, ()> {
        self.files.retain(|open, _| partitions.iter().all(|(_, closed)| closed != open));
        Box::pin(async {})
    }

    fn put(&mut self, batch: SinkBatch) -> Work<'_, SinkResult> {
        if self.target.lock().file_records.is_some() {
            for record in batch.records {
                self.files.entry(record.partition).or_insert((record.offset, Vec::new())).1.push(record);
            }
            return Box::pin(async { Ok(Progress::default()) });
        }
        self.buffer.extend(batch.records);
        if self.target.lock().is_buffered { Box::pin(async { Ok(Progress::default()) }) } else { self.flush() }
    }

    /// A transaction: a canceled write has no effect.
    fn flush(&mut self) -> Work<'_, SinkResult> {
        Box::pin(async {
            let records = std::mem::take(&mut self.buffer);
            let (per_record, writes) = {
                let mut target = self.target.lock();
                records.iter().for_each(|record| target.writes[record.partition as usize] += 1);
                (target.per_record, target.writes)
            };
            time::sleep(per_record * records.len() as u32).await;
            let target = &mut *self.target.lock();
            for SinkRecord { partition, offset, .. } in records {
                target.has_overlap |= target.writes[partition as usize] != writes[partition as usize];
                target.repeated += usize::from(!target.rows.insert((partition, offset)));
            }
            Ok(Progress::default())
        })
    }
}
