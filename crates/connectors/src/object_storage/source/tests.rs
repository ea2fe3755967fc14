//! The sink writes files, and the source reads them.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use ottla_connect_api::connector::{
    OffsetReader, Plugin as _, SourceKey, SourceRecord, SourceTask as _, offset_tombstone,
};
use ottla_connect_api::sink::Sink as _;
use ottla_connect_api::{DataError, Work};
use ottla_env::task::Runtime;
use ottla_env::time;
use ottla_object_store::ObjectStoreConfig;
use parking_lot::Mutex;

use super::super::ObjectSource;
use super::super::sink::tests::{record, row, row_schema, task};
use super::progress::{MAX_TOMBSTONES, PAGE_FILES};
use super::{MAX_FILES, ObjectSourceTask, Settings};
use crate::testing::{batch, config};

/// The offsets that a worker has stored.
#[derive(Debug, Default)]
struct Stored(Mutex<Vec<(SourceKey, SourceKey)>>);

impl Stored {
    fn of(records: &[SourceRecord]) -> Arc<Self> {
        let mut offsets = Vec::<(SourceKey, SourceKey)>::new();
        for SourceRecord { source_partition, source_offset, .. } in records {
            offsets.retain(|(partition, _)| partition != source_partition);
            if source_offset != offset_tombstone() {
                offsets.push((source_partition.clone(), source_offset.clone()));
            }
        }
        Arc::new(Self(Mutex::new(offsets)))
    }
}

impl OffsetReader for Stored {
    fn offset<'a>(&'a self, partition: &'a SourceKey) -> Work<'a, Result<Option<SourceKey>, DataError>> {
        let stored = self.0.lock();
        let found = stored.iter().rev().find(|(key, _)| key == partition).map(|(_, offset)| offset.clone());
        Box::pin(std::future::ready(Ok(found)))
    }

    fn stored_partitions(&self) -> Work<'_, Result<Vec<SourceKey>, DataError>> {
        let partitions = Vec::from_iter(self.0.lock().iter().map(|(partition, _)| partition.clone()));
        Box::pin(std::future::ready(Ok(partitions)))
    }
}

fn source(root: &Path, properties: &[(&str, &str)], offsets: Arc<Stored>) -> ObjectSourceTask {
    let basic = [("s3.bucket.name", "b"), ("s3.poll.interval.ms", "10"), ("record.batch.max.size", "2")];
    let config = config(&[&basic, properties].concat());
    assert_eq!(ObjectSource.check(&config), []);
    let mut settings = Settings::new(&config).unwrap();
    settings.store = ObjectStoreConfig::Directory(root.to_owned());
    ObjectSourceTask::new(settings, offsets).unwrap()
}

/// At least so many records.
async fn read(task: &mut ObjectSourceTask, count: usize) -> Vec<SourceRecord> {
    let mut records = Vec::new();
    while records.len() < count {
        records.extend(time::timeout(Duration::from_secs(60), task.poll()).await.unwrap().unwrap());
    }
    records
}

#[test]
fn files_are_read_back_into_their_partitions() {
    for format in [
        &[("format.class", "JsonFormat"), ("s3.compression.type", "gzip"), ("json.decimal.format", "NUMERIC")][..],
        &[("format.class", "AvroFormat"), ("avro.codec", "snappy")],
        &[("format.class", "AvroFormat"), ("avro.codec", "deflate")],
        &[("format.class", "ParquetFormat")],
    ] {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path();
        Runtime::new(2).unwrap().block_on(async {
            let schema = row_schema();
            let items = ottla_connect_api::data::Value::Array(Vec::new());
            let row = |partition, offset| record(partition, offset, row(&schema, offset, items.clone()));
            let mut sink = task(root, &[&[("flush.size", "3")], format].concat());
            let written: Vec<_> =
                (0..6).map(|offset| row(0, offset)).chain((0..3).map(|offset| row(1, offset))).collect();
            sink.put(batch(written.clone())).await.unwrap();

            let read_all = read(&mut source(root, format, Arc::default()), written.len()).await;
            let places: Vec<_> = read_all.iter().map(|record| record.record.partition).collect();
            assert_eq!(places, written.iter().map(|record| Some(record.partition)).collect::<Vec<_>>(), "{format:?}");
            if format[0].1 != "JsonFormat" {
                let values = |value: &ottla_connect_api::data::Data| value.value.clone();
                let expected: Vec<_> = written.iter().map(|record| values(&record.record.value)).collect();
                assert_eq!(read_all.iter().map(|record| values(&record.record.value)).collect::<Vec<_>>(), expected);
            }

            assert_eq!(read_all[0].source_offset["location"].as_str(), Some("b/topics"));

            // Another task goes on after the last record whose offset is stored.
            let mut next = source(root, format, Stored::of(&read_all[..4]));
            assert_eq!(read(&mut next, 5).await, read_all[4..]);
            sink.put(batch((6..9).map(|offset| row(0, offset)))).await.unwrap();
            assert_eq!(read(&mut next, 3).await.len(), 3, "new files are found");
        });
    }
}

#[test]
fn more_directories_than_a_listing_holds_are_read_once() {
    let directory = tempfile::tempdir().unwrap();
    let (root, count) = (directory.path(), 3 * MAX_FILES + 1);
    for hour in 0..count {
        let path = root.join(format!("topics/a/hour={hour}"));
        ottla_env::fs::create_dir_all(&path).unwrap();
        ottla_env::fs::write_atomically(path.join(format!("a+0+{hour}.json")), "{}\n").unwrap();
    }
    let properties = [("format.class", "JsonFormat"), ("s3.poll.interval.ms", "3600000")];
    Runtime::new(2).unwrap().block_on(async {
        let all = read(&mut source(root, &properties, Arc::default()), count).await;
        for (hour, record) in all.iter().enumerate() {
            assert_eq!(record.source_partition["directory"].as_str(), Some(&*format!("a/hour={hour}")));
        }
        let (stored, rest) = all.split_at(2 * MAX_FILES);
        assert_eq!(read(&mut source(root, &properties, Stored::of(stored)), rest.len()).await, rest);
    });
}

#[test]
fn damaged_files_are_errors() {
    for (format, name, bytes) in [
        ("AvroFormat", "a+0+0.avro", &b"Obj\x01\x04"[..]),
        ("AvroFormat", "a+0+0.avro", b"PAR1"),
        ("ParquetFormat", "a+0+0.snappy.parquet", b"PAR1xxxxPAR1"),
        ("JsonFormat", "a+0+0.json", b"{\"a\":\n"),
    ] {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("topics/a/partition=0");
        ottla_env::fs::create_dir_all(&path).unwrap();
        ottla_env::fs::write_atomically(path.join(name), bytes).unwrap();
        let error = Runtime::new(1).unwrap().block_on(async {
            source(directory.path(), &[("format.class", format)], Arc::default()).poll().await.unwrap_err()
        });
        assert!(error.message.contains(name), "{error}");
    }
}

#[test]
fn a_file_that_would_be_skipped_fails_the_task() {
    for (name, text, is_expected) in
        [("y+0+10.json", "{}\n", true), ("y+0+10.json", "1\n2\n", false), ("a.json", "1", false)]
    {
        for skips in ["false", "true"] {
            let directory = tempfile::tempdir().unwrap();
            let files = directory.path().join("topics/y");
            ottla_env::fs::create_dir_all(&files).unwrap();
            ottla_env::fs::write_atomically(files.join("y+0+10.json"), "{}\n").unwrap();
            Runtime::new(2).unwrap().block_on(async {
                let properties = [("format.class", "JsonFormat"), ("skip.unexpected.files", skips)];
                let mut task = source(directory.path(), &properties, Arc::default());
                read(&mut task, 1).await;
                assert_eq!(task.read().await.unwrap(), []);
                // The file system may give all files the same time.
                task.newest_ms = task.newest_ms.map(|ms| ms - 1);
                ottla_env::fs::write_atomically(files.join(name), text).unwrap();
                if is_expected || skips == "true" {
                    assert_eq!(task.look().await, Ok(()));
                } else {
                    assert!(task.poll().await.unwrap_err().message.contains(name) && task.needs_user());
                }
            });
        }
    }
}

#[test]
fn a_null_is_not_replaced_with_its_default() {
    use ottla_connect_api::data::{Data, Schema, Type, Value};

    use crate::testing::{field, object};
    let optional = Schema { default: Some(Value::Int32(7)), ..Schema::new(Type::Int32).optional() };
    let schema = Some(Arc::new(Schema::new(Type::Struct(vec![field("n", optional)])).named("Row")));
    let row = Value::Struct(vec![Value::Null]);
    for (format, expected) in
        [("JsonFormat", &object(&[("n", Value::Null)]).value), ("AvroFormat", &row), ("ParquetFormat", &row)]
    {
        let directory = tempfile::tempdir().unwrap();
        Runtime::new(2).unwrap().block_on(async {
            let mut sink = task(directory.path(), &[("format.class", format), ("flush.size", "1")]);
            sink.put(batch([record(0, 0, Data { schema: schema.clone(), value: row.clone() })])).await.unwrap();
            let records = read(&mut source(directory.path(), &[("format.class", format)], Arc::default()), 1).await;
            assert_eq!(&records[0].record.value.value, expected, "{format}");
        });
    }
}

#[test]
fn late_files_are_read_once_wherever_the_task_restarts() {
    let directory = tempfile::tempdir().unwrap();
    let root = directory.path();
    ottla_env::fs::create_dir_all(root.join("topics/y")).unwrap();
    let write = |offset: usize| {
        let lines = format!("{offset}\n{}\n", offset + 1);
        ottla_env::fs::write_atomically(root.join(format!("topics/y/y+0+{offset}.json")), lines).unwrap();
    };
    let values = |records: &[SourceRecord]| {
        let mut values: Vec<_> = records
            .iter()
            .filter(|record| !record.record.topic.is_empty())
            .map(|record| format!("{:?}", record.record.value.value))
            .collect();
        values.sort();
        values
    };
    let start = |stored: &[SourceRecord]| source(root, &[("format.class", "JsonFormat")], Stored::of(stored));
    Runtime::new(2).unwrap().block_on(async {
        (1..=PAGE_FILES + 2).for_each(|file| write(file * 10));
        let mut task = start(&[]);
        let mut all = drain(&mut task).await;
        [0, 15].into_iter().for_each(write);
        all.extend(drain(&mut task).await);
        assert_eq!(values(&all).len(), 2 * (PAGE_FILES + 4));
        for stored in (2 * PAGE_FILES - 1..=all.len()).chain([1]) {
            assert_eq!(values(&drain(&mut start(&all[..stored])).await), values(&all[stored..]), "{stored}");
        }
        // An offset of release 0.2.0 has no list, and covers all files before its own.
        let mut old = all[4].clone();
        old.source_offset.retain(|name, _| ["offset", "records"].contains(&name.as_str()));
        assert_eq!(values(&drain(&mut start(&[old])).await), values(&all[5..all.len() - 4]));
    });
}

#[test]
fn a_file_can_exceed_the_size_limit_of_a_record() {
    use ottla_connect_api::data::{Data, Schema, Type, Value};
    let text = |len| Data { schema: Some(Arc::new(Schema::new(Type::String))), value: Value::String("x".repeat(len)) };
    for format in ["JsonFormat", "AvroFormat"].map(|class| ("format.class", class)) {
        let directory = tempfile::tempdir().unwrap();
        Runtime::new(2).unwrap().block_on(async {
            let mut sink = task(directory.path(), &[format, ("flush.size", "20")]);
            sink.put(batch((0..20).map(|offset| record(0, offset, text(1_000))))).await.unwrap();
            let mut source = source(directory.path(), &[format], Arc::default());
            assert!(read(&mut source, 20).await.iter().all(|read| read.record.value.value == text(1_000).value));
            sink.put(batch((20..40).map(|offset| record(0, offset, text(20_000))))).await.unwrap();
            let error = loop {
                match source.poll().await {
                    Ok(records) => assert_eq!(records, []),
                    Err(error) => break error,
                }
            };
            assert!(error.message.contains("t+0+0000000020"), "{error}");
        });
    }
}

/// Lists and reads until no file is left.
async fn drain(task: &mut ObjectSourceTask) -> Vec<SourceRecord> {
    let mut records = Vec::new();
    loop {
        task.look().await.unwrap();
        let tombstones = task.expire(time::Instant::now());
        assert!(tombstones.len() <= MAX_TOMBSTONES);
        if task.files.is_empty() && tombstones.is_empty() {
            return records;
        }
        records.extend(tombstones);
        while !task.files.is_empty() {
            records.extend(task.open_next().await.unwrap());
            while task.reader.is_some() {
                records.extend(task.read().await.unwrap());
            }
        }
    }
}

fn write_file(root: &Path, directory: usize, offset: usize) -> std::path::PathBuf {
    let path = root.join(format!("topics/y/{directory}/y+0+{offset}.json"));
    ottla_env::fs::create_dir_all(path.parent().unwrap()).unwrap();
    ottla_env::fs::File::create(&path).unwrap().write_all_at(b"1\n", 0).unwrap();
    path
}

#[test]
fn each_file_is_read_once_through_deletions_restarts_and_lost_tombstones() {
    let properties = [("format.class", "JsonFormat"), ("s3.offsets.retention.ms", "0")];
    for mut seed in 0..4_u64 {
        let mut below = |end: usize| {
            seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (seed >> 33) as usize % end
        };
        let directory = tempfile::tempdir().unwrap();
        let start = |stored: &[SourceRecord]| source(directory.path(), &properties, Stored::of(stored));
        Runtime::new(2).unwrap().block_on(async {
            let (mut task, mut stored, mut files) = (start(&[]), Vec::new(), Vec::new());
            for round in 0..10 {
                // Some rounds write lower offsets than earlier ones.
                let offsets = Vec::from_iter((0..below(2 * PAGE_FILES)).map(|file| round * 7 % 10 * 100 + file));
                let place = below(4) / 3;
                files.extend(offsets.iter().map(|offset| write_file(directory.path(), place, *offset)));
                let mut records = drain(&mut task).await;
                let read = records.iter().filter_map(|record| record.source_offset.get("offset"));
                assert_eq!(Vec::from_iter(read.map(|offset| offset.to_string().parse::<usize>().unwrap())), offsets);
                let crashes = below(2) == 0;
                records.retain(|record| !crashes || record.source_offset != *offset_tombstone() || below(2) == 0);
                stored.extend(records);
                if crashes {
                    task = start(&stored);
                }
                files.drain(..below(files.len() + 1)).for_each(|path| ottla_env::fs::remove_file(path).unwrap());
            }
            files.iter().for_each(|path| ottla_env::fs::remove_file(path).unwrap());
            stored.extend(drain(&mut task).await);
            assert!(task.progress.is_empty() && Stored::of(&stored).stored_partitions().await.unwrap().is_empty());
        });
    }
}

#[test]
fn an_offset_expires_only_after_its_file_was_missing_for_the_whole_retention() {
    let directory = tempfile::tempdir().unwrap();
    let (root, json) = (directory.path(), ("format.class", "JsonFormat"));
    Runtime::new(2).unwrap().block_on(async {
        let path = write_file(root, 0, 5);
        let stored = Stored::of(&drain(&mut source(root, &[json], Arc::default())).await);
        let other_format =
            [("format.class", "AvroFormat"), ("s3.offsets.retention.ms", "0"), ("skip.unexpected.files", "true")];
        assert_eq!(drain(&mut source(root, &other_format, Arc::clone(&stored))).await, []);
        let mut task = source(root, &[json, ("s3.offsets.retention.ms", "10000")], Arc::clone(&stored));
        let began = time::Instant::now();
        for (seconds, exists, removed) in [(0, false, 0), (9, true, 0), (20, false, 0), (29, false, 0), (30, false, 1)]
        {
            write_file(root, 0, 5);
            if !exists {
                ottla_env::fs::remove_file(&path).unwrap();
            }
            task.look().await.unwrap();
            assert_eq!(task.expire(began + Duration::from_secs(seconds)).len(), removed, "{seconds}");
        }
        let other_task = [json, ("s3.offsets.retention.ms", "0"), ("task.index", "1"), ("task.count", "2")];
        for properties in [&[json][..], &other_task] {
            assert_eq!(drain(&mut source(root, properties, Arc::clone(&stored))).await, []);
        }
    });
}
