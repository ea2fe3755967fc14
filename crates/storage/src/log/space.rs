//! Disk space reserved for a busy log ([`crate::Reserve::WhileBusy`]), and released when the log is idle.
//!
//! The flusher reserves the space just before a sync. The file system may have to read its allocation tables, and a
//! concurrent append waits for that: half a second after a queue of writes, below a millisecond otherwise.

use ottla_env::time;

use super::Log;
use crate::config::Reserve;
use crate::error::StorageError;

/// A log is busy if this many bytes were appended since the flusher last visited it.
pub(super) const BUSY_BYTES: u64 = 1 << 20;
/// The flusher reserves this multiple of the bytes appended since its last run, since the next run may be late.
const AHEAD: u64 = 4;

impl Log {
    /// Reserves space for a busy log's appends until the next call.
    pub(crate) fn reserve_space(&self) {
        let config = self.config();
        let Reserve::WhileBusy(max) = config.reserve else { return };
        let appended = if config.flush_messages == 1 { self.bytes_since_checkpoint() } else { self.unflushed_bytes() };
        if appended < BUSY_BYTES {
            return;
        }
        let _no_cut = self.flushing.lock();
        let active = self.segments.read().active().cloned();
        if let Some(segment) = active.filter(|_| self.check_usable().is_ok()) {
            let rest = (config.segment_bytes as u64).saturating_sub(segment.size());
            segment.reserve_for_a_while((AHEAD * appended).min(max).min(rest), time::wall_clock_ms());
        }
    }

    /// Releases the reserved space if the log was not busy for `idle_ms`.
    ///
    /// # Errors
    /// When the file cannot be truncated; its directory is offline then.
    pub(crate) fn release_idle_space(&self, idle_ms: i64) -> Result<(), StorageError> {
        let now_ms = time::wall_clock_ms();
        let idle = || {
            let active = self.segments.read().active().cloned();
            active.filter(|segment| segment.holds_idle_space(now_ms, idle_ms))
        };
        if !matches!(self.config().reserve, Reserve::WhileBusy(_)) || idle().is_none() {
            return Ok(());
        }
        let _no_append = self.appender.lock();
        self.check_usable()?;
        idle().map_or(Ok(()), |segment| self.or_offline_unless_full(segment.release_reserve()))
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::os::unix::fs::MetadataExt;
    use std::path::Path;
    use std::sync::Arc;

    use ottla_protocol::Uuid;
    use ottla_protocol::record_batch::{BatchBuilder, BatchOptions};

    use super::*;
    use crate::log_dir::LogDir;
    use crate::meta_properties::MetaProperties;
    use crate::{AppendOrigin, LogConfig, OpenOptions};

    const RESERVE: u64 = 4 << 20;

    fn open(dir: &Arc<LogDir>, clean_shutdown: bool) -> Arc<Log> {
        let config = LogConfig { reserve: Reserve::WhileBusy(RESERVE), ..LogConfig::default() };
        let options = OpenOptions { clean_shutdown, ..OpenOptions::default() };
        Log::open(dir, "busy", 0, Uuid([8; 16]), Arc::new(config), options).expect("opened")
    }

    fn append(log: &Log, bytes: usize) {
        let mut batch = BatchBuilder::new(BatchOptions::default());
        batch.append(0, None, Some(&vec![7; bytes]), &[]);
        log.append_as_leader(&mut batch.build(), 0, AppendOrigin::Client, time::wall_clock_ms()).expect("appended");
    }

    /// Bytes of disk space allocated to the log's file beyond its length.
    fn held(dir: &Path) -> u64 {
        let file = std::fs::metadata(dir.join("busy-0/00000000000000000000.log")).expect("there");
        (file.blocks() * 512).saturating_sub(file.len())
    }

    fn formatted() -> (tempfile::TempDir, Arc<LogDir>) {
        let at = tempfile::tempdir().expect("a directory");
        let meta = MetaProperties { version: 1, cluster_id: "c".to_owned(), node_id: 1, directory_id: None };
        meta.write(at.path()).expect("formatted");
        let dir = LogDir::open(at.path()).expect("locked");
        (at, dir)
    }

    #[test]
    fn what_a_closed_segment_held_is_given_back_by_a_flush_or_a_start() {
        for is_killed in [false, true] {
            let (at, dir) = formatted();
            let log = open(&dir, true);
            (0..3).for_each(|_| append(&log, 900_000));
            log.reserve_space();
            log.set_config(Arc::new(LogConfig { segment_bytes: 1_000_000, ..LogConfig::clone(&log.config()) }));
            append(&log, 900_000);
            assert!(held(at.path()) >= RESERVE, "a roll frees nothing: {} held", held(at.path()));
            if is_killed {
                drop(log);
                open(&dir, false);
            } else {
                log.flush().expect("flushed");
            }
            assert!(held(at.path()) < RESERVE / 8, "{} held, killed: {is_killed}", held(at.path()));
        }
    }

    #[test]
    fn a_busy_log_reserves_space_and_an_idle_one_gives_it_back() {
        let (at, dir) = formatted();
        let log = open(&dir, true);
        append(&log, 1000);
        assert!(held(at.path()) < RESERVE / 8, "a single record reserves nothing");
        log.reserve_space();
        assert!(held(at.path()) < RESERVE / 8, "nor does a little");
        (0..10).for_each(|_| append(&log, 900_000));
        assert!(held(at.path()) < RESERVE / 8, "nor do appends");
        log.reserve_space();
        assert!(held(at.path()) >= RESERVE, "{} held", held(at.path()));

        log.release_idle_space(60_000).expect("looked at");
        assert!(held(at.path()) >= RESERVE, "it is still busy: {} held", held(at.path()));
        log.release_idle_space(0).expect("given back");
        assert!(held(at.path()) < RESERVE / 8, "{} held", held(at.path()));

        append(&log, 900_000);
        log.reserve_space();
        assert!(held(at.path()) >= RESERVE, "and reserves again");
        let (end, size) = (log.log_end_offset(), log.size_bytes());
        // Drop the log without closing it, as a kill does.
        drop(log);
        let log = open(&dir, false);
        assert_eq!((log.log_end_offset(), log.size_bytes()), (end, size));
        assert!(held(at.path()) < RESERVE / 8, "a start gives back what the last process had reserved");
    }
}
