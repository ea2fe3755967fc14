//! Creates logs, many at once, and chooses their log directories.
//!
//! ```text
//!   wanted ──> exists? ──> choose a directory (O(directories) each) ──> create files with several threads
//! ```
//! Kafka: `LogManager.getOrCreateLog`, `nextLogDirs`.

use std::sync::Arc;

use ottla_env::fs;
use ottla_protocol::Uuid;

use super::{LogManager, strays};
use crate::config::LogConfig;
use crate::disk_space::{DiskSpace, SpaceUse};
use crate::error::StorageError;
use crate::file_names::partition_dir;
use crate::log::{Log, LogEnd, OpenOptions};
use crate::log_dir::LogDir;
use crate::{parallel, partition_metadata};

/// Disk space of an empty log: a block each for its directory and its `partition.metadata`.
const EMPTY_LOG_BYTES: u64 = 8 << 10;

/// Where to create a log that does not exist yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Placement {
    /// New partition: in the directory with the fewest logs.
    Anywhere,
    /// The metadata assigns no directory, and the log may have existed: as [`Self::Anywhere`], but fails while a
    /// directory is offline.
    Unassigned,
    /// In the directory with this id. If there is none, as [`Self::Anywhere`], but fails while a directory is offline,
    /// because that one may contain the log.
    In(Uuid),
}

/// A log to open or create.
#[derive(Debug, Clone)]
pub struct WantedLog {
    /// Topic.
    pub topic: Arc<str>,
    /// Partition within the topic.
    pub partition: i32,
    /// Id of the topic.
    pub topic_id: Uuid,
    /// Log configuration.
    pub config: Arc<LogConfig>,
    /// Where to create the log if it does not exist.
    pub placement: Placement,
}

type Made = Result<Arc<Log>, StorageError>;

/// A log and the directory to create it in.
struct Job {
    place: usize,
    wanted: WantedLog,
    dir: Arc<LogDir>,
    options: OpenOptions,
}

impl LogManager {
    /// Creates one log as [`Self::create_all`] does, in any directory.
    ///
    /// # Errors
    /// When files cannot be used.
    pub fn create(&self, topic: &str, partition: i32, topic_id: Uuid, config: Arc<LogConfig>) -> Made {
        let placement = Placement::Anywhere;
        let wanted = WantedLog { topic: Arc::from(topic), partition, topic_id, config, placement };
        self.create_all(vec![wanted]).pop().unwrap_or(Err(StorageError::NoDirectory))
    }

    /// Returns a log for each requested partition, in the order of `wanted`, and creates those that do not exist. Loads
    /// directories that startup skipped because they had no partition.metadata. Renames directories to `-stray` if they
    /// have another topic id, or records and no topic id.
    ///
    /// A created log is durable after its first flush. If a power failure removes it before, the broker creates it
    /// again from the metadata.
    pub fn create_all(&self, wanted: Vec<WantedLog>) -> Vec<Made> {
        let _one_at_a_time = self.changing.lock();
        let mut made: Vec<Option<Made>> = Vec::with_capacity(wanted.len());
        // The first call has all replicas that the broker had at startup. Later ones are new.
        let missing = std::mem::take(&mut *self.missing.lock());
        let lost = wanted.iter().filter(|log| missing.contains(&(Arc::clone(&log.topic), log.partition)));
        self.lost.lock().extend(lost.map(|log| (log.topic_id, log.partition)));
        let mut jobs = Vec::new();
        let mut names = self.case_check();
        for (place, wanted) in wanted.into_iter().enumerate() {
            match names.reserve(&wanted).and_then(|()| self.found(&wanted)) {
                Ok(Some(log)) => made.push(Some(Ok(log))),
                Ok(None) => {
                    made.push(None);
                    match self.promote_future_of(&wanted) {
                        Ok(Some(copy)) => set(&mut made, place, Ok(copy)),
                        Ok(None) => match self.placed(place, wanted) {
                            Ok(job) => jobs.push(job),
                            Err(error) => set(&mut made, place, Err(error)),
                        },
                        Err(error) => set(&mut made, place, Err(error)),
                    }
                }
                Err(error) => made.push(Some(Err(error))),
            }
        }
        while !jobs.is_empty() {
            jobs = self.make(jobs, &mut made);
        }
        made.into_iter().map(|made| made.unwrap_or(Err(StorageError::NoDirectory))).collect()
    }

    /// Returns the log if it is open. Renames a log with another topic id to `-stray`.
    fn found(&self, wanted: &WantedLog) -> Result<Option<Arc<Log>>, StorageError> {
        let Some(log) = self.get(&wanted.topic, wanted.partition) else { return Ok(None) };
        if log.topic_id() == wanted.topic_id {
            log.set_config_keeping_start(Arc::clone(&wanted.config));
            return Ok(Some(log));
        }
        self.remove_future(&wanted.topic, wanted.partition)?;
        strays::rename_log(&log)?;
        self.forget(&wanted.topic, wanted.partition);
        Ok(None)
    }

    /// Promotes the future log of a partition whose current log does not exist.
    fn promote_future_of(&self, wanted: &WantedLog) -> Result<Option<Arc<Log>>, StorageError> {
        if let Placement::In(_) = wanted.placement
            && let Some(dir) = self.offline_logs.lock().get(&(wanted.topic_id, wanted.partition))
        {
            dir.check_online()?;
        }
        if self.future(&wanted.topic, wanted.partition).is_none() {
            return Ok(None);
        }
        strays::rename_unopened(&self.dirs, &wanted.topic, wanted.partition, wanted.topic_id)?;
        strays::remove_unfinished(&self.dirs, &wanted.topic, wanted.partition)?;
        let name = partition_dir(&wanted.topic, wanted.partition);
        if self.dir_containing(&name)?.is_some() {
            return Ok(None);
        }
        let assigned = if let Placement::In(id) = wanted.placement { Some(id) } else { None };
        let copy = self.promote_abandoned(&wanted.topic, wanted.partition, wanted.topic_id, assigned)?;
        Ok(copy.inspect(|copy| copy.set_config_keeping_start(Arc::clone(&wanted.config))))
    }

    /// Whether the partition has a future log with this topic id.
    fn has_future_of(&self, wanted: &WantedLog) -> bool {
        let copy = self.future(&wanted.topic, wanted.partition);
        copy.is_some_and(|copy| copy.topic_id() == wanted.topic_id)
    }

    /// Chooses the directory. Counts the log there at once, so that the next one goes elsewhere.
    fn placed(&self, place: usize, wanted: WantedLog) -> Result<Job, StorageError> {
        let name = partition_dir(&wanted.topic, wanted.partition);
        strays::rename_unopened(&self.dirs, &wanted.topic, wanted.partition, wanted.topic_id)?;
        let existing = self.dir_containing(&name)?;
        let (dir, options) = match existing {
            Some(dir) => (dir, checkpointed(dir, &wanted, &name)),
            None => {
                let options = OpenOptions { clean_shutdown: true, ..OpenOptions::default() };
                let preferred = self.take_preferred(&wanted.topic, wanted.partition);
                let dir = preferred.map_or_else(|| self.directory_for(wanted.placement), Ok)?;
                dir.claim_space(EMPTY_LOG_BYTES, || SpaceUse::of_topic(&wanted.topic))
                    .inspect_err(|error| dir.request_space(error))?;
                (dir, options)
            }
        };
        // Remove the future log of an earlier topic. A future log of this topic stays until the current log is open.
        if !self.has_future_of(&wanted) {
            self.remove_future(&wanted.topic, wanted.partition)?;
        }
        dir.count_log(1);
        Ok(Job { place, wanted, dir: Arc::clone(dir), options })
    }

    /// The online log directory that has a partition directory with this name.
    fn dir_containing(&self, name: &str) -> Result<Option<&Arc<LogDir>>, StorageError> {
        for dir in self.online() {
            if fs::try_exists(dir.path().join(name))? {
                return Ok(Some(dir));
            }
        }
        Ok(None)
    }

    fn directory_for(&self, placement: Placement) -> Result<&Arc<LogDir>, StorageError> {
        if let Placement::In(id) = placement
            && let Some(dir) = self.online().find(|dir| dir.directory_id() == id)
        {
            return Ok(dir);
        }
        if placement != Placement::Anywhere {
            self.all_online()?;
        }
        self.emptiest_dir().ok_or(StorageError::NoDirectory)
    }

    /// Returns the directory with the fewest logs that is not cordoned; the first one if all are cordoned, as in Kafka.
    /// Full directories come last.
    fn emptiest_dir(&self) -> Option<&Arc<LogDir>> {
        let open = self.online().filter(|dir| !dir.is_cordoned());
        open.min_by_key(|dir| (dir.disk_space() == DiskSpace::Full, dir.log_count())).or_else(|| self.online().next())
    }

    /// # Errors
    /// That of a directory which is offline.
    pub(super) fn all_online(&self) -> Result<(), StorageError> {
        self.dirs.iter().try_for_each(|dir| dir.check_online())
    }

    pub(super) fn online(&self) -> impl Iterator<Item = &Arc<LogDir>> {
        self.dirs.iter().filter(|dir| dir.check_online().is_ok())
    }

    /// Creates the logs. Returns the jobs whose directory failed, with another directory.
    fn make(&self, jobs: Vec<Job>, made: &mut [Option<Made>]) -> Vec<Job> {
        let outcomes = parallel::run(self.options.recovery_threads, jobs, |job| {
            let Job { dir, wanted, options, .. } = &job;
            let config = Arc::clone(&wanted.config);
            let opened = Log::open(dir, &wanted.topic, wanted.partition, wanted.topic_id, config, *options);
            match &opened {
                Err(error) if error.is_disk_full() => dir.request_space(error),
                Err(error @ StorageError::Io(_)) if !error.may_pass() => dir.set_offline(&error.to_string()),
                Ok(_) | Err(_) => {}
            }
            (job, opened)
        });
        let mut again = Vec::new();
        for (job, opened) in outcomes {
            match opened {
                Ok(log) if log.dir().check_online().is_ok() => {
                    if self.lost.lock().remove(&(log.topic_id(), log.partition())) {
                        log.set_end_state(LogEnd::Lost);
                    }
                    self.insert(&log);
                    let gone = self.remove_future(&job.wanted.topic, job.wanted.partition);
                    set(made, job.place, gone.map(|()| log));
                }
                outcome => {
                    job.dir.count_log(-1);
                    self.elsewhere(job, outcome, made, &mut again);
                }
            }
        }
        again
    }

    /// Moves the creation of a log to another directory if its directory failed.
    fn elsewhere(&self, job: Job, outcome: Made, made: &mut [Option<Made>], again: &mut Vec<Job>) {
        let error = match (outcome, job.dir.check_online()) {
            (Err(StorageError::Io(_) | StorageError::Offline { .. }) | Ok(_), Err(offline))
                if job.options.clean_shutdown =>
            {
                match self.placed(job.place, job.wanted) {
                    Ok(job) => return again.push(job),
                    Err(_) => offline,
                }
            }
            (Err(error), _) | (Ok(_), Err(error)) => error,
            // Unreachable: a failed directory stays offline until the process ends.
            (Ok(_), Ok(())) => StorageError::NoDirectory,
        };
        set(made, job.place, Err(error));
    }
}

/// Returns the checkpointed offsets of a log that startup skipped.
fn checkpointed(dir: &LogDir, wanted: &WantedLog, name: &str) -> OpenOptions {
    let is_it = partition_metadata::read(&dir.path().join(name)).is_ok_and(|found| found == Some(wanted.topic_id));
    if !is_it {
        // The checkpoints may describe an earlier partition with the same name.
        return OpenOptions::default();
    }
    let [recovery_point, log_start_offset, high_watermark] =
        [&dir.recovery_points, &dir.log_starts, &dir.high_watermarks]
            .map(|notes| notes.get(&wanted.topic, wanted.partition).unwrap_or(0));
    OpenOptions { recovery_point, log_start_offset, high_watermark, clean_shutdown: false, is_written: false }
}

fn set(made: &mut [Option<Made>], place: usize, outcome: Made) {
    if let Some(slot) = made.get_mut(place) {
        *slot = Some(outcome);
    }
}
