//! A log with lost records moves to another log directory. The loss stays known, and nothing else is lost.

use std::path::PathBuf;
use std::sync::Arc;

use ottla_env::sim::calls::Errno;
use ottla_env::sim::{Sim, crash, die_at_effect, host, kill, seeds};
use ottla_env::{fs, random, task};
use ottla_protocol::record_batch::{BatchBuilder, BatchOptions};
use ottla_storage::{
    AppendOrigin, CleanupPolicy, Copied, CopyError, Log, LogConfig, LogManager, Placement, ReadError, SegmentRepair,
    WantedLog,
};

use crate::stories::{NOW, TOPIC, begin_move, format, process_of, record};
use crate::{batches, chance, many};

const RECORDS: i64 = 12;
/// The offsets of the second segment. A leader epoch begins among them.
const LOST: std::ops::Range<i64> = 3..6;

fn transactional_record() -> Vec<u8> {
    let producer = BatchOptions { producer_id: 7, producer_epoch: 0, base_sequence: 0, ..BatchOptions::default() };
    let mut builder = BatchBuilder::new(BatchOptions { transactional: true, ..producer });
    builder.append(NOW, Some(b"key"), Some(&[b'v'; 30]), &[]);
    builder.build()
}

struct Broker {
    manager: Arc<LogManager>,
    config: LogConfig,
}

impl Broker {
    fn start(config: LogConfig) -> Self {
        Self { manager: process_of(&["/data", "/other"], config.clone()), config }
    }

    /// A log of four segments, and the file of the second. That has the abort marker for the record before it.
    fn written() -> (Self, PathBuf) {
        format("/data", 1);
        format("/other", 2);
        let compact = chance(2) == 0;
        let cleanup_policy = CleanupPolicy { compact, delete: !compact };
        let broker =
            Self::start(LogConfig { cleanup_policy, segment_bytes: 350, segment_ms: i64::MAX, ..LogConfig::default() });
        let log = broker.manager.create(TOPIC.0, 0, TOPIC.1, Arc::new(broker.config.clone())).expect("created");
        for offset in 0..RECORDS {
            let (mut batch, origin) = match offset - LOST.start {
                -1 => (transactional_record(), AppendOrigin::Client),
                0 => (batches::marker(7, 0, 0, false), AppendOrigin::Coordinator),
                _ => (record(NOW, 30), AppendOrigin::Client),
            };
            log.append_as_leader(&mut batch, i32::from(offset > LOST.start), origin, NOW).expect("appended");
        }
        log.set_high_watermark(RECORDS);
        let path = log.path().join(format!("{:020}.log", LOST.start));
        (broker, path)
    }

    fn log(&self) -> Arc<Log> {
        self.manager.get(TOPIC.0, 0).expect("open")
    }

    fn restart(self, meanwhile: impl FnOnce()) -> Self {
        self.manager.stop(1).expect("stopped");
        self.restart_after(|| {
            kill();
            meanwhile();
        })
    }

    fn restart_after(self, end: impl FnOnce()) -> Self {
        drop(self.manager);
        end();
        Self::start(self.config)
    }

    /// Continues the move, or begins it.
    fn copy(&self) -> Result<(), CopyError> {
        let log = self.log();
        let future = self.manager.future(TOPIC.0, 0).unwrap_or_else(|| begin_move(&self.manager, &log));
        while future.copy_from(&log, 150)? != Copied::CaughtUp {}
        Ok(())
    }

    fn finish_move(&self) -> Result<(), CopyError> {
        self.copy()?;
        self.manager.promotion(TOPIC.0, 0).expect("both logs").finish()?.expect("caught up");
        Ok(())
    }

    fn assert_unreadable(&self, expected: &[i64]) {
        let log = self.log();
        let is_damaged =
            |offset: &i64| matches!(log.read_verified(*offset, 1, i64::MAX, true), Err(ReadError::Damaged { .. }));
        assert_eq!(Vec::from_iter((0..RECORDS).filter(is_damaged)), expected);
        assert_eq!(log.log_end_offset(), RECORDS);
        assert_eq!(log.aborted_transactions(0, LOST.start).expect("read").len(), 1);
    }
}

/// Also returns the lost batches.
fn with_confirmed_loss() -> (Broker, Vec<u8>) {
    let (broker, path) = Broker::written();
    let bytes = fs::read(&path).expect("read");
    let broker = broker.restart(|| fs::remove_file(&path).expect("removed"));
    fs::sync_dir(broker.log().path()).expect("synced");
    broker.manager.visit_checkpoints();
    assert!(matches!(broker.copy(), Err(CopyError::Read(ReadError::Damaged { .. }))), "a replica may have them");
    broker.log().confirm_loss(&[LOST]);
    (broker, bytes)
}

#[test]
fn a_confirmed_loss_moves_with_its_log() {
    many::all(&seeds(10), || {
        let broker = with_confirmed_loss().0;
        let dir = broker.log().directory_id();
        broker.finish_move().expect("moved");
        assert!(broker.log().directory_id() != dir && broker.log().is_loss_confirmed());
        broker.assert_unreadable(&Vec::from_iter(LOST));
        let broker = broker.restart(|| {});
        assert!(broker.log().is_loss_confirmed());
        broker.assert_unreadable(&Vec::from_iter(LOST));
    });
}

#[test]
fn a_crash_during_the_move_does_not_hide_the_loss() {
    many::all(&seeds(200), || {
        let broker = with_confirmed_loss().0;
        let dir = broker.log().directory_id();
        die_at_effect(1 + random::below(150));
        let _ = broker.finish_move();
        let broker = broker.restart_after(crash);
        if broker.log().directory_id() == dir {
            broker.log().confirm_loss(&[LOST]);
            broker.finish_move().expect("moved");
        }
        broker.assert_unreadable(&Vec::from_iter(LOST));
    });
}

#[test]
fn records_that_are_repaired_during_the_move_are_copied() {
    many::all(&seeds(10), || {
        let (broker, bytes) = with_confirmed_loss();
        broker.copy().expect("copied");
        let log = broker.log();
        let mut repair = SegmentRepair::begin(&log, LOST.end).expect("begun");
        assert_eq!(repair.next_wanted().expect("copied"), Some(LOST));
        repair.append(&bytes, Some(log.compacted_offsets())).expect("appended");
        repair.finish().expect("repaired");
        let promoted = broker.manager.promotion(TOPIC.0, 0).expect("both logs").finish().expect("no error");
        assert!(promoted.is_none(), "the future log lacks the records");
        broker.finish_move().expect("moved");
        broker.assert_unreadable(&[]);
    });
}

#[test]
fn a_gap_before_a_lost_end_stays_a_gap() {
    many::all(&seeds(6), || {
        let broker = Broker::written().0;
        let path = broker.log().path();
        let remove = |name: String| fs::remove_file(path.join(name)).expect("removed");
        let broker = broker.restart(|| {
            ["log", "index", "timeindex"].into_iter().for_each(|suffix| remove(format!("{:020}.{suffix}", 6)));
            remove(".ottla-manifest.deleted".to_owned());
            fs::remove_file(path.with_file_name(".ottla-inventory")).expect("removed");
        });
        let broker = broker.restart(|| remove(format!("{:020}.log", 9)));
        broker.log().confirm_loss(&broker.log().damaged_offsets());
        broker.finish_move().expect("moved");
        let log = broker.restart(|| {}).log();
        assert_eq!(Vec::from_iter(log.damaged_offsets().into_iter().flatten()), [9, 10, 11]);
        assert!(log.is_loss_confirmed() && log.log_end_offset() == RECORDS);
    });
}

#[test]
fn corrupt_bytes_outlive_the_move() {
    many::all(&seeds(4), || {
        let (broker, path) = Broker::written();
        let last = fs::file_len(&path).expect("there") - 5;
        let broker = broker.restart(|| host("main").rot_file(&path, last, &[0x55]).expect("a segment"));
        let corrupt = fs::read(&path).expect("read");
        broker.assert_unreadable(&[LOST.end - 1]);
        broker.log().confirm_loss(&broker.log().damaged_offsets());
        broker.finish_move().expect("moved");
        broker.assert_unreadable(&[LOST.end - 1]);
        let dir = broker.log().dir().path().to_owned();
        let stray = fs::read_dir(&dir).expect("listed").into_iter().find(|entry| entry.name.ends_with("-stray"));
        let copy = dir.join(stray.expect("a copy").name).join(path.file_name().expect("a name"));
        assert_eq!(fs::read(copy).expect("read"), corrupt);
    });
}

#[test]
fn no_empty_log_is_created_in_the_source_after_the_target_has_failed() {
    for is_renamed in [false, true] {
        Sim::new(1).run(async {
            let broker = Broker::written().0;
            let placement = Placement::In(broker.log().directory_id());
            broker.copy().expect("copied");
            let target = Arc::clone(broker.manager.future(TOPIC.0, 0).expect("a future log").dir());
            host("main").intercept_calls(move |call| {
                let is_last_rename = call.operation == "rename" && call.path.to_string_lossy().ends_with("-future");
                (is_last_rename && !is_renamed).then_some(Errno::IO)
            });
            let manager = Arc::clone(&broker.manager);
            let promote = move || manager.promotion(TOPIC.0, 0).expect("both logs").finish().is_ok();
            assert_eq!(task::blocking("promote", promote).await, is_renamed);
            target.set_offline("it has failed");
            broker.manager.handle_log_dir_failure(&target);
            let config = Arc::new(broker.config.clone());
            let wanted = WantedLog { topic: Arc::from(TOPIC.0), partition: 0, topic_id: TOPIC.1, config, placement };
            assert!(broker.manager.create_all(vec![wanted])[0].is_err(), "the only copy is offline");
            broker.restart_after(kill).assert_unreadable(&[]);
        });
    }
}
