//! Segments that are copied, read and deleted through every storage manager.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use ottla_env::fs;
use ottla_env::task::{self, Runtime};
use ottla_protocol::Uuid;
use tempfile::TempDir;

use super::tiered::rsa::tests::new_key_pair;
use crate::{
    IndexType, LogSegmentData, RemoteLogSegmentId, RemoteLogSegmentMetadata, RemoteLogSegmentState, RemoteStorageError,
    RemoteStorageManager, TopicIdPartition, remote_storage_manager,
};

const TIERED: &str = "io.aiven.kafka.tieredstorage.RemoteStorageManager";
const LOCAL: &str = "org.apache.kafka.server.log.remote.storage.LocalTieredStorage";
const FILE_SYSTEM: &str = "io.aiven.kafka.tieredstorage.storage.filesystem.FileSystemStorage";

/// A directory with the files of a segment, and one for remote storage.
struct Files {
    dir: TempDir,
    log: Vec<u8>,
}

impl Files {
    fn new() -> Self {
        let dir = TempDir::new().unwrap();
        // The head of a batch in format 2 without compression, and text that compresses well.
        let mut log = vec![0; 61];
        log[16] = 2;
        (0..2000).for_each(|n| log.extend_from_slice(format!("record {n} ").as_bytes()));
        let files = Self { dir, log };
        fs::write_atomically(files.path("log"), &files.log).unwrap();
        for (name, content) in [("index", "offsets"), ("timeindex", "times"), ("snapshot", ""), ("txnindex", "aborted")]
        {
            fs::write_atomically(files.path(name), content).unwrap();
        }
        fs::create_dir_all(files.remote()).unwrap();
        files
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn remote(&self) -> PathBuf {
        self.path("remote")
    }

    fn data(&self) -> LogSegmentData {
        LogSegmentData {
            log: self.path("log"),
            offset_index: self.path("index"),
            time_index: self.path("timeindex"),
            transaction_index: Some(self.path("txnindex")),
            producer_snapshot: self.path("snapshot"),
            leader_epoch_index: Bytes::from_static(b"0\n1\n0 0\n"),
            key_index: Some(Bytes::from_static(b"keys")),
        }
    }

    fn metadata(&self) -> RemoteLogSegmentMetadata {
        let partition = TopicIdPartition { topic_id: Uuid([1; 16]), topic: "orders".into(), partition: 3 };
        RemoteLogSegmentMetadata {
            id: RemoteLogSegmentId { partition, id: Uuid([2; 16]) },
            start_offset: 23,
            end_offset: 2022,
            broker_id: 1,
            max_timestamp_ms: 5,
            event_timestamp_ms: 6,
            segment_size_in_bytes: self.log.len().try_into().unwrap(),
            segment_leader_epochs: BTreeMap::from([(0, 23)]),
            custom_metadata: None,
            state: RemoteLogSegmentState::CopySegmentStarted,
            is_txn_index_empty: false,
        }
    }

    fn tiered(&self, properties: &[(&str, &str)]) -> BTreeMap<String, String> {
        let remote = self.remote().display().to_string();
        let common = [("storage.backend.class", FILE_SYSTEM), ("storage.root", &remote), ("chunk.size", "1000")];
        common.iter().chain(properties).map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    /// Properties with a new key pair, whose files are written.
    fn encrypted(&self) -> BTreeMap<String, String> {
        // It takes a second to make one.
        static KEYS: OnceLock<(String, String)> = OnceLock::new();
        let (public, private) = KEYS.get_or_init(|| {
            let (public, private, _) = new_key_pair();
            (public, private)
        });
        fs::write_atomically(self.path("public.pem"), public).unwrap();
        fs::write_atomically(self.path("private.pem"), private).unwrap();
        let [public, private] = ["public.pem", "private.pem"].map(|name| self.path(name).display().to_string());
        self.tiered(&[
            ("encryption.enabled", "true"),
            ("encryption.key.pair.id", "k1"),
            ("encryption.key.pairs", "k1"),
            ("encryption.key.pairs.k1.public.key.file", &public),
            ("encryption.key.pairs.k1.private.key.file", &private),
        ])
    }

    /// Names of all files in remote storage.
    fn names(&self) -> BTreeSet<String> {
        let mut directories = vec![(self.remote(), String::new())];
        let mut names = BTreeSet::new();
        while let Some((path, prefix)) = directories.pop() {
            for entry in fs::read_dir(&path).unwrap() {
                let name = format!("{prefix}{}", entry.name);
                if entry.is_dir {
                    directories.push((path.join(&entry.name), name + "/"));
                } else {
                    names.insert(name);
                }
            }
        }
        names
    }

    /// Copies the segment, reads all of it in several ways, and deletes it.
    async fn exercise(&self, manager: &Arc<dyn RemoteStorageManager>, names: &[&str]) -> Option<Bytes> {
        let mut metadata = self.metadata();
        let custom = manager.copy_log_segment_data(&metadata, &self.data()).await.unwrap();
        metadata.custom_metadata.clone_from(&custom);
        assert_eq!(self.names(), names.iter().map(|name| (*name).to_owned()).collect());

        let len = self.log.len();
        for (position, max) in [(0, len), (0, 10), (999, 2), (1000, 1000), (1500, 7000), (len - 1, 100), (len, 1)] {
            let fetched = manager.fetch_log_segment(&metadata, position as u64, max).await.unwrap();
            assert_eq!(fetched, self.log[position..len.min(position + max)], "{max} bytes from {position}");
        }
        for (index, content) in [
            (IndexType::Offset, "offsets"),
            (IndexType::Timestamp, "times"),
            (IndexType::ProducerSnapshot, ""),
            (IndexType::Transaction, "aborted"),
            (IndexType::LeaderEpoch, "0\n1\n0 0\n"),
            (IndexType::Keys, "keys"),
        ] {
            assert_eq!(manager.fetch_index(&metadata, index).await.unwrap(), content, "{index:?}");
        }
        for _ in 0..2 {
            manager.delete_log_segment_data(&metadata).await.unwrap();
            assert!(self.names().is_empty());
        }
        custom
    }
}

fn run(test: impl AsyncFnOnce()) {
    Runtime::new(2).unwrap().block_on(test());
}

const OBJECTS: [&str; 3] = [
    "orders-AQEBAQEBAQEBAQEBAQEBAQ/3/00000000000000000023-AgICAgICAgICAgICAgICAg.indexes",
    "orders-AQEBAQEBAQEBAQEBAQEBAQ/3/00000000000000000023-AgICAgICAgICAgICAgICAg.log",
    "orders-AQEBAQEBAQEBAQEBAQEBAQ/3/00000000000000000023-AgICAgICAgICAgICAgICAg.rsm-manifest",
];

#[test]
fn local_tiered_storage_keeps_the_files() {
    run(async || {
        let files = Files::new();
        let properties = BTreeMap::from([("dir".to_owned(), files.remote().display().to_string())]);
        let manager = remote_storage_manager(LOCAL, &properties).unwrap();
        let name = |suffix: &str| {
            format!(
                "kafka-tiered-storage/orders-3-AQEBAQEBAQEBAQEBAQEBAQ/00000000000000000023-AgICAgICAgICAgICAgICAg.{suffix}"
            )
        };
        let names = ["log", "index", "timeindex", "txnindex", "snapshot", "leader_epoch_checkpoint", "keys"].map(name);
        let custom = files.exercise(&manager, &names.each_ref().map(String::as_str)).await;
        assert_eq!(custom, None);
        let missing = manager.fetch_index(&files.metadata(), IndexType::Transaction).await;
        assert!(matches!(missing, Err(RemoteStorageError::NotFound(_))));
    });
}

#[test]
fn chunks_are_read_as_they_were_written() {
    run(async || {
        let files = Files::new();
        for mut properties in [files.tiered(&[]), files.encrypted()] {
            for compression in ["false", "true"] {
                properties.insert("compression.enabled".to_owned(), compression.to_owned());
                let manager = remote_storage_manager(TIERED, &properties).unwrap();
                assert_eq!(files.exercise(&manager, &OBJECTS).await, None);
            }
        }
    });
}

#[test]
fn plain_segments_are_read_in_ranges_unless_a_chunk_cache_is_configured() {
    run(async || {
        let files = Files::new();
        for (properties, downloaded) in [(&[][..], 20), (&[("fetch.chunk.cache.size", "10000")], 2000)] {
            let manager = remote_storage_manager(TIERED, &files.tiered(properties)).unwrap();
            manager.copy_log_segment_data(&files.metadata(), &files.data()).await.unwrap();
            for _ in 0..2 {
                assert_eq!(manager.fetch_log_segment(&files.metadata(), 990, 20).await.unwrap(), files.log[990..1010]);
            }
            assert_eq!(manager.downloaded_bytes(), downloaded);
        }
    });
}

#[test]
fn a_segment_may_have_no_index_by_key() {
    run(async || {
        let files = Files::new();
        let manager = remote_storage_manager(TIERED, &files.tiered(&[])).unwrap();
        let without = LogSegmentData { key_index: None, ..files.data() };
        manager.copy_log_segment_data(&files.metadata(), &without).await.unwrap();
        let missing = manager.fetch_index(&files.metadata(), IndexType::Keys).await;
        assert!(matches!(missing, Err(RemoteStorageError::NotFound(_))), "{missing:?}");
    });
}

#[test]
fn a_manifest_has_the_bytes_of_the_java_plugin() {
    run(async || {
        let files = Files::new();
        let manager = remote_storage_manager(TIERED, &files.tiered(&[])).unwrap();
        manager.copy_log_segment_data(&files.metadata(), &files.data()).await.unwrap();
        let manifest = fs::read_to_string(files.remote().join(OBJECTS[2])).unwrap();
        let of_java = concat!(
            r#"{"version":"1","chunkIndex":{"type":"fixed","originalChunkSize":1000,"originalFileSize":22951,"#,
            r#""transformedChunkSize":1000,"finalTransformedChunkSize":951},"segmentIndexes":{"#,
            r#""offset":{"position":0,"size":7},"timestamp":{"position":7,"size":5},"#,
            r#""producerSnapshot":{"position":12,"size":0},"leaderEpoch":{"position":12,"size":8},"#,
            r#""transaction":{"position":20,"size":7}},"compression":false,"#,
            r#""remoteLogSegmentMetadata":{"remoteLogSegmentId":{"topicIdPartition":{"#,
            r#""topicId":"AQEBAQEBAQEBAQEBAQEBAQ","topicPartition":{"topic":"orders","partition":3}},"#,
            r#""id":"AgICAgICAgICAgICAgICAg"},"startOffset":23,"endOffset":2022,"maxTimestampMs":5,"brokerId":1,"#,
            r#""eventTimestampMs":6,"segmentLeaderEpochs":{"0":23},"txnIdxEmpty":false}}"#,
        );
        assert_eq!(manifest, of_java);
    });
}

#[test]
fn chunks_on_disk_are_prefetched() {
    run(async || {
        let files = Files::new();
        let cache = files.path("cache").display().to_string();
        let manager = remote_storage_manager(
            TIERED,
            &files.tiered(&[
                ("fetch.chunk.cache.class", "io.aiven.kafka.tieredstorage.fetch.cache.DiskChunkCache"),
                ("fetch.chunk.cache.path", &cache),
                ("fetch.chunk.cache.size", "3000"),
                ("fetch.chunk.cache.prefetch.max.size", "1500"),
            ]),
        );
        let manager = manager.unwrap();
        let cached = || fs::read_dir(Path::new(&cache).join("cache")).unwrap().len();
        manager.copy_log_segment_data(&files.metadata(), &files.data()).await.unwrap();
        manager.fetch_log_segment(&files.metadata(), 0, 1).await.unwrap();
        // The chunk itself, and two chunks with the 1500 bytes after it.
        while cached() < 3 {
            task::yield_now().await;
        }
        manager.delete_log_segment_data(&files.metadata()).await.unwrap();
        assert_eq!(manager.fetch_log_segment(&files.metadata(), 1500, 1000).await.unwrap(), files.log[1500..2500]);

        files.exercise(&manager, &OBJECTS).await;
        assert!(cached() <= 3);
    });
}

#[test]
fn custom_metadata_finds_objects_after_the_prefix_has_changed() {
    run(async || {
        let files = Files::new();
        let fields = ("custom.metadata.fields.include", "REMOTE_SIZE, OBJECT_PREFIX,");
        let old = remote_storage_manager(TIERED, &files.tiered(&[fields, ("key.prefix", "old/")])).unwrap();
        let new = remote_storage_manager(TIERED, &files.tiered(&[("key.prefix", "new/")])).unwrap();
        let mut metadata = files.metadata();
        metadata.custom_metadata = old.copy_log_segment_data(&metadata, &files.data()).await.unwrap();
        assert_eq!(metadata.custom_metadata.as_deref().unwrap()[..2], [2, 0], "two fields, the first is the size");
        assert_eq!(new.fetch_log_segment(&metadata, 5, 3).await.unwrap(), files.log[5..8]);
        new.delete_log_segment_data(&metadata).await.unwrap();
        assert!(files.names().is_empty());
    });
}

#[test]
fn a_missing_directory_is_unavailable_until_it_returns() {
    run(async || {
        for class in [LOCAL, TIERED] {
            let files = Files::new();
            let local = BTreeMap::from([("dir".to_owned(), files.remote().display().to_string())]);
            let properties = if class == LOCAL { local } else { files.tiered(&[]) };
            let (manager, segment) = (remote_storage_manager(class, &properties).unwrap(), files.metadata());
            manager.copy_log_segment_data(&segment, &files.data()).await.unwrap();

            fs::rename(files.remote(), files.path("away")).unwrap();
            for error in [
                manager.copy_log_segment_data(&segment, &files.data()).await.err(),
                manager.delete_log_segment_data(&segment).await.err(),
                manager.fetch_index(&segment, IndexType::Transaction).await.err(),
            ] {
                assert!(matches!(error, Some(RemoteStorageError::Unavailable(_))), "{class}: {error:?}");
            }
            assert!(!fs::exists(files.remote()));

            fs::rename(files.path("away"), files.remote()).unwrap();
            manager.delete_log_segment_data(&segment).await.unwrap();
            assert!(files.names().is_empty());
        }
    });
}

#[test]
fn status_404_alone_does_not_prove_that_an_object_is_missing() {
    for (response, is_missing) in [
        ("<Error><Code>NoSuchKey</Code></Error>", true),
        ("<Error><Code>BlobNotFound</Code></Error>", true),
        ("The specified blob does not exist.", true),
        ("<Error><Code>NoSuchBucket</Code></Error>", false),
        ("The specified container does not exist.", false),
        ("<html>404 Not Found</html>", false),
    ] {
        let error = ottla_object_store::Error::NotFound { path: "a".to_owned(), source: response.into() };
        assert_eq!(matches!(error.into(), RemoteStorageError::NotFound(_)), is_missing, "{response}");
    }
}

#[test]
fn a_segment_that_cannot_be_copied_leaves_nothing() {
    run(async || {
        let files = Files::new();
        let manager = remote_storage_manager(TIERED, &files.tiered(&[])).unwrap();
        let missing = LogSegmentData { time_index: files.path("missing"), ..files.data() };
        assert!(manager.copy_log_segment_data(&files.metadata(), &missing).await.is_err());
        let mut longer = files.metadata();
        longer.segment_size_in_bytes += 1;
        assert!(manager.copy_log_segment_data(&longer, &files.data()).await.is_err());
        assert!(files.names().is_empty());
        let read = manager.fetch_log_segment(&files.metadata(), 0, 1).await;
        assert!(matches!(read, Err(RemoteStorageError::NotFound(_))), "{read:?}");
    });
}

#[test]
fn damaged_objects_are_errors() {
    run(async || {
        let files = Files::new();
        let properties = files.encrypted();
        let (log, manifest) = (files.remote().join(OBJECTS[1]), files.remote().join(OBJECTS[2]));
        let open = || remote_storage_manager(TIERED, &properties).unwrap();
        open().copy_log_segment_data(&files.metadata(), &files.data()).await.unwrap();
        let (good_log, good_manifest) = (fs::read(&log).unwrap(), fs::read_to_string(&manifest).unwrap());

        let mut damaged = good_log.clone();
        damaged[500] ^= 1;
        fs::write_atomically(&log, &damaged).unwrap();
        let manager = open();
        let metadata = files.metadata();
        assert!(matches!(manager.fetch_log_segment(&metadata, 0, 9).await, Err(RemoteStorageError::Invalid(_))));
        assert!(manager.fetch_log_segment(&metadata, 1000, 9).await.is_ok(), "another chunk");

        for (from, to) in
            [("\"version\":\"1\"", "\"version\":\"2\""), ("k1:", "k2:"), ("{", "["), ("1000", "0"), ("1000", "1")]
        {
            fs::write_atomically(&manifest, good_manifest.replace(from, to)).unwrap();
            let read = open().fetch_log_segment(&metadata, 0, 5000).await;
            assert!(read.is_err(), "{from} {to}");
        }
        let plain = remote_storage_manager(TIERED, &files.tiered(&[])).unwrap();
        fs::write_atomically(&manifest, &good_manifest).unwrap();
        let refused = plain.fetch_log_segment(&metadata, 0, 9).await.unwrap_err().to_string();
        assert!(refused.contains("encryption.enabled"), "{refused}");
    });
}

#[test]
fn what_cannot_be_served_is_refused() {
    let files = Files::new();
    let refused =
        |class: &str, properties: &BTreeMap<String, String>| remote_storage_manager(class, properties).unwrap_err();
    assert!(refused("com.example.Mine", &BTreeMap::new()).contains("com.example.Mine"));
    assert!(refused(LOCAL, &BTreeMap::new()).contains("dir"));
    for (name, value) in [
        ("segment.format", "iceberg"),
        ("chunk.size", "0"),
        ("chunk.size", "many"),
        ("storage.backend.class", "com.example.Store"),
        ("storage.root", "/does/not/exist"),
        ("key.prefix", "/a"),
        ("compression.heuristic.enabled", "true"),
        ("encryption.enabled", "true"),
        ("custom.metadata.fields.include", "COLOUR"),
        ("fetch.chunk.cache.class", "com.example.Cache"),
        ("upload.rate.limit.bytes.per.second", "1"),
    ] {
        let reason = refused(TIERED, &files.tiered(&[(name, value)]));
        let named = [name, "encryption.key.pair.id", "fetch.chunk.cache.size", "object store"];
        assert!(named.iter().any(|name| reason.contains(name)), "{name}={value}: {reason}");
    }
}
