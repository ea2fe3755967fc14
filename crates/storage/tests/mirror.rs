//! Appends of another cluster's batches.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

#[path = "support/source_log.rs"]
mod source_log;

use std::sync::Arc;

use ottla_protocol::control_record::ControlRecordType;
use ottla_protocol::mirror::{AppendOffsets, PRODUCER_ID_SHIFT};
use ottla_protocol::record_batch::{self, BatchHeader, BatchOptions};
use ottla_storage::inspect::{self, Finding, Watcher};
use ottla_storage::{AppendError, KeyIndexing, Log, LogConfig, LogDir, MirrorBatches, OpenOptions, RemoteConfig};
use source_log::{OPEN_PRODUCER, SourceLog, control, data, of_producer};

use crate::support::{append, batch_by, format, open, small};

fn with_dir(test: impl FnOnce(&Arc<LogDir>)) {
    let temp = tempfile::tempdir().unwrap();
    format(temp.path());
    test(&LogDir::open(temp.path()).unwrap());
}

fn copy(log: &Log, mut batches: Vec<u8>, log_start: i64, end: i64) -> Result<(), AppendError> {
    let offsets = AppendOffsets { expected_end: log.log_end_offset(), log_start, end };
    log.append_as_mirror(MirrorBatches::new(&mut batches, offsets, &log.config())?, 0)
}

/// All batches from an offset, verified as for a consumer.
fn read_all(log: &Log, mut offset: i64) -> Vec<u8> {
    let mut all = Vec::new();
    while offset < log.log_end_offset() {
        let bytes = log.read_verified(offset, 1, i64::MAX, true).unwrap().slice.unwrap().read().unwrap();
        offset = BatchHeader::read(&bytes).unwrap().next_offset();
        all.extend(bytes);
    }
    all
}

fn plain(offset: i64) -> Vec<u8> {
    data(offset, BatchOptions::default())
}

/// Changes bytes of a batch, and corrects its checksum.
fn patched(mut batch: Vec<u8>, at: usize, bytes: &[u8]) -> Vec<u8> {
    batch[at..at + bytes.len()].copy_from_slice(bytes);
    record_batch::set_max_timestamp(&mut batch, 1000);
    batch
}

#[test]
fn a_log_with_gaps_survives_recovery() {
    with_dir(|dir| {
        let config = LogConfig { max_message_bytes: 70, key_index: KeyIndexing::Always, ..(*small(400)).clone() };
        let (config, source) = (Arc::new(config), SourceLog::new(5_000_000_000, 6));
        let log = open(dir, &config, OpenOptions::default());
        copy(&log, source.fetch(0, usize::MAX), source.start, source.end).unwrap();
        let written = read_all(&log, source.start);
        assert!(log.segment_count() > written.len() / 400);
        assert!(record_batch::batches(&written).flatten().all(|(header, _)| header.partition_leader_epoch == 0));
        drop(log);

        let log = open(dir, &config, OpenOptions::default());
        assert_eq!((log.log_start_offset(), log.log_end_offset()), (source.start, source.end));
        assert_eq!(read_all(&log, source.start), written);
        let pending: Vec<_> = log.open_transactions().iter().map(|t| (t.producer_id, t.transaction_start)).collect();
        assert_eq!(pending, [(OPEN_PRODUCER + PRODUCER_ID_SHIFT, Some(source.open_since))]);

        log.close().unwrap();
        drop(log);
        let closed = OpenOptions { clean_shutdown: true, recovery_point: source.end, ..OpenOptions::default() };
        assert_eq!(read_all(&open(dir, &config, closed), source.start), written);
    });
}

#[test]
fn a_new_producer_with_a_copied_id_is_not_a_duplicate() {
    with_dir(|dir| {
        let log = open(dir, &small(400), OpenOptions::default());
        copy(&log, batch_by(of_producer(0, 0), 3, "source"), 0, 0).unwrap();
        let info = append(&log, batch_by(of_producer(0, 0), 3, "target"));
        assert_eq!((info.duplicate, info.first_offset), (false, 3));
    });
}

#[test]
fn the_log_start_offset_enters_a_batch_after_its_append() {
    with_dir(|dir| {
        let log = open(dir, &small(400), OpenOptions::default());
        for (batches, log_start, expected) in
            [(plain(10), 12, (10, 13)), (vec![], 12, (12, 13)), (vec![], 50, (50, 50))]
        {
            copy(&log, batches, log_start, 0).unwrap();
            assert_eq!((log.log_start_offset(), log.log_end_offset()), expected);
        }
    });
}

#[test]
fn only_wide_and_trailing_gaps_get_empty_batches() {
    with_dir(|dir| {
        let (log, far) = (open(dir, &small(1 << 20), OpenOptions::default()), 3_000_000_000);
        copy(&log, [plain(far), plain(far + 10)].concat(), 0, 0).unwrap();
        copy(&log, plain(far + 20), 0, far + 50).unwrap();
        let all = read_all(&log, 0);
        let empty = record_batch::batches(&all).flatten().filter(|(header, _)| header.record_count == 0);
        let empty: Vec<_> = empty.map(|(h, _)| (h.base_offset, h.last_offset_delta, h.max_timestamp)).collect();
        assert_eq!(empty, [(i32::MAX.into(), 0, 999), (far + 49, 0, 999)]);
    });
}

#[test]
fn a_tiered_log_checkpoints_a_jump_of_its_start() {
    with_dir(|dir| {
        let remote = RemoteConfig {
            copy_disable: false,
            local_retention_ms: -1,
            local_retention_bytes: -1,
            copy_lag_ms: 0,
            copy_lag_bytes: 0,
        };
        let log =
            open(dir, &Arc::new(LogConfig { remote: Some(remote), ..LogConfig::default() }), OpenOptions::default());
        copy(&log, Vec::new(), 50, 0).unwrap();
        let checkpoint = ottla_env::fs::read_to_string(log.path().with_file_name("log-start-offset-checkpoint"));
        assert!(checkpoint.unwrap().contains("orders 0 50"));
    });
}

#[test]
fn invalid_batches_leave_the_log_unchanged() {
    let in_transaction = data(20, BatchOptions { transactional: true, ..of_producer(4, 0) });
    let mut flipped = plain(20);
    flipped[65] ^= 1;
    let cases = [
        (flipped, "checksum mismatch"),
        (plain(20)[..70].to_vec(), "incomplete"),
        (patched(plain(20), 16, &[1]), "magic 1"),
        (plain(12), "overlaps"),
        (patched(plain(20), 0, &(-5_i64).to_be_bytes()), "overlaps"),
        (patched(plain(20), 0, &i64::MAX.to_be_bytes()), "limited to 2^62"),
        (plain(1 << 41), "2^40 per append"),
        (patched(plain(20), 23, &(-1_i32).to_be_bytes()), "delta is negative"),
        (patched(plain(20), 23, &1_i32.to_be_bytes()), "delta 2 is out of order"),
        (patched(plain(20), 57, &3_i32.to_be_bytes()), "record 2"),
        (data(20, of_producer(4, -1)), "sequence"),
        (control(20, 4, &ControlRecordType::LeaderChange.key()), "control records"),
        (control(20, 4, &[0, 0, 0, 99]), "control records"),
        (control(20, 4, &[0xff, 0, 0, 1]), "control records"),
        (control(20, -1, &ControlRecordType::Abort.key()), "control records"),
        ([in_transaction, data(23, of_producer(4, 3))].concat(), "outside the open transaction"),
    ];
    with_dir(|dir| {
        let log = open(dir, &small(400), OpenOptions::default());
        for (batch, reason) in cases {
            let error = copy(&log, [plain(10), batch].concat(), 10, 0).unwrap_err().to_string();
            assert!(error.contains(reason), "{reason}: {error}");
        }
        assert!(copy(&log, Vec::new(), i64::MAX, 0).is_err() && copy(&log, Vec::new(), 0, i64::MAX).is_err());
        assert_eq!((log.log_end_offset(), dir.check_online().is_ok()), (0, true));
    });
}

#[test]
fn no_header_value_breaks_the_log() {
    with_dir(|dir| {
        let config = small(1 << 20);
        let log = open(dir, &config, OpenOptions::default());
        // The first four bytes would only widen the gap.
        for (at, value) in (4..record_batch::HEADER_BYTES).flat_map(|at| [0x10, 0x7f, 0x80, 0xff].map(|v| (at, v))) {
            let end = log.log_end_offset();
            let batch = patched(data(end, of_producer(end, 0)), at, &[value]);
            let next = BatchHeader::read(&batch).map_or(end, |header| header.next_offset());
            let expected = if copy(&log, batch, 0, 0).is_ok() { next } else { end };
            assert_eq!((log.log_end_offset(), dir.check_online().is_ok()), (expected, true), "{at}: {value}");
        }
        let written = read_all(&log, 0);
        drop(log);
        assert_eq!(read_all(&open(dir, &config, OpenOptions::default()), 0), written);
    });
}

#[test]
fn a_batch_above_the_current_size_limits_is_copied() {
    with_dir(|dir| {
        let config = Arc::new(LogConfig { max_decompressed_message_bytes: 1, ..(*small(400)).clone() });
        let large = |base_offset| batch_by(BatchOptions { base_offset, ..BatchOptions::default() }, 50, "large");
        let log = open(dir, &config, OpenOptions::default());
        copy(&log, [large(0), plain(50), large(53)].concat(), 0, 0).unwrap();
        let written = read_all(&log, 0);
        assert_eq!(log.log_end_offset(), 103);
        drop(log);
        assert_eq!(read_all(&open(dir, &config, OpenOptions::default()), 0), written);
    });
}

#[test]
fn a_missing_maximum_timestamp_is_computed() {
    with_dir(|dir| {
        let (log, mut batch) = (open(dir, &small(400), OpenOptions::default()), plain(0));
        record_batch::set_max_timestamp(&mut batch, -1);
        copy(&log, batch, 0, 0).unwrap();
        assert_eq!(BatchHeader::read(&read_all(&log, 0)).unwrap().max_timestamp, 1000);
    });
}

#[test]
fn verification_names_a_lost_segment_of_a_log_with_gaps() {
    struct Problems(String);
    impl Watcher for Problems {
        fn begin(&mut self, _: &str) {}
        fn read(&mut self, _: u64) {}
        fn found(&mut self, finding: Finding) {
            self.0 += &finding.problem;
        }
    }
    with_dir(|dir| {
        let (log, mut found) = (open(dir, &small(100), OpenOptions::default()), Problems(String::new()));
        copy(&log, [0, 10, 20].map(plain).concat(), 0, 0).unwrap();
        log.close().unwrap();
        ottla_env::fs::remove_file(log.path().join("00000000000000000003.log")).unwrap();
        inspect::verify(&log.path(), &mut found).unwrap();
        assert!(found.0.contains("offset gaps") && found.0.contains("offsets 3 to 12 are missing"), "{}", found.0);
    });
}
