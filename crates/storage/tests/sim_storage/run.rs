//! The life of a broker's log directories: processes start and end, and the log manager runs step by step.
//!
//! Each process may be appointed to die before some disk effect, in the middle of any operation, its startup included.
//! The interrupted operation may have happened or not. Everything that was acknowledged before must hold.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use ottla_env::sim::{DiskFaults, crash, die_at_effect, host, is_dying, kill, note, restore_snapshot};
use ottla_env::{fs, random, time};
use ottla_protocol::Uuid;
use ottla_storage::meta_properties::MetaProperties;
use ottla_storage::{
    AppendError, CleanerConfig, Log, LogConfig, LogManager, LogManagerOptions, ReadError, ReplicaAssignment,
    StorageError,
};
use parking_lot::Mutex;

use crate::model::{Batch, Part};
use crate::operations::{Operation, Weights};
use crate::{chance, settings};

pub(crate) const TOPICS: [&str; 3] = ["a", "b-1", "c"];
/// Size of a disk that does not get full.
const PLENTY: u64 = 1 << 40;

/// How a process ended.
#[derive(Copy, Clone, PartialEq, Eq, Debug)]
pub(crate) enum End {
    /// Clean shutdown.
    Clean,
    /// Clean shutdown, then a power failure.
    CleanThenPowerCut,
    /// kill -9: the page cache survives.
    Killed,
    PowerCut,
}

/// Possible effects of an operation without a result.
#[derive(Debug)]
pub(crate) enum InFlight {
    Nothing,
    /// These batches may exist, or the first ones of them.
    Append(Vec<Batch>),
    /// Everything from the offset on may be gone.
    Cut(i64),
    /// Everything may be gone, and the log begin at the offset.
    Anything(i64),
    /// The log start offset may be up to this offset.
    Start(i64),
}

/// Why an operation failed.
#[derive(Debug)]
pub(crate) enum Failure {
    Storage(StorageError),
    Refused(String),
}

impl From<StorageError> for Failure {
    fn from(error: StorageError) -> Self {
        Self::Storage(error)
    }
}

impl From<AppendError> for Failure {
    fn from(error: AppendError) -> Self {
        match error {
            AppendError::Storage(error) => Self::Storage(error),
            other => Self::Refused(other.to_string()),
        }
    }
}

impl From<ReadError> for Failure {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::Storage(error) => Self::Storage(error),
            other => Self::Refused(other.to_string()),
        }
    }
}

type Configs = Arc<Mutex<BTreeMap<&'static str, Arc<LogConfig>>>>;

pub(crate) struct Run {
    pub(crate) dirs: Vec<PathBuf>,
    /// Topics in the metadata.
    pub(crate) parts: Vec<Part>,
    pub(crate) configs: Configs,
    pub(crate) weights: Weights,
    pub(crate) coordinator_epoch: i32,
    cleaner: CleanerConfig,
    topics_made: u64,
    /// Topics whose deletion was acknowledged.
    pub(crate) deleted: BTreeSet<Uuid>,
    broker_epoch: i64,
    /// Broker epochs that a process may find after a kill. None: it must not rely on what was written.
    registered: BTreeSet<Option<i64>>,
    /// A shutdown or start was interrupted: some directories may have a clean shutdown file.
    mark_is_open: bool,
    full: bool,
    /// A file is damaged before the next process starts.
    pub(crate) rot_is_due: bool,
    /// Whether any batch was ever damaged.
    pub(crate) is_damaged: bool,
    /// Partition with damage that was not read yet.
    pub(crate) unseen: Option<usize>,
    /// Directory whose disk operations fail.
    broken: Option<(PathBuf, DiskFaults)>,
    /// None between two processes.
    manager: Option<Arc<LogManager>>,
}

/// Runs one seed, with some operations more often than others.
pub(crate) fn run_with(often: &[Operation]) {
    let mut run = Run::new(Weights::draw(often));
    run.start(None);
    // Faults of compaction show late: in the next pass over compacted segments.
    let length = if run.weights.favours_compaction() { 3 } else { 1 };
    for step in 0..length * (20 + chance(60)) {
        note(&format!("step {step}"));
        run.step();
        if chance(8) == 0 {
            run.register();
            run.after_step();
        }
    }
    run.restart(End::Clean);
    run.check_tidiness();
}

impl Run {
    fn new(weights: Weights) -> Self {
        let dirs: Vec<_> = (0..=chance(3)).map(|n| PathBuf::from(format!("/d{n}"))).collect();
        for (n, dir) in (0u8..).zip(&dirs) {
            fs::create_dir_all(dir).expect("created");
            let directory_id = Some(Uuid([n + 1; 16]));
            let meta = MetaProperties { version: 1, cluster_id: "c".to_owned(), node_id: 1, directory_id };
            meta.write(dir).expect("formatted");
        }
        fs::sync_dir("/").expect("synced");
        Self {
            dirs,
            parts: Vec::new(),
            configs: Configs::default(),
            weights,
            coordinator_epoch: 0,
            cleaner: settings::draw_cleaner(),
            topics_made: 0,
            deleted: BTreeSet::new(),
            broker_epoch: 0,
            registered: BTreeSet::from([None]),
            mark_is_open: false,
            full: false,
            rot_is_due: false,
            is_damaged: false,
            unseen: None,
            broken: None,
            manager: None,
        }
    }

    pub(crate) fn manager(&self) -> &Arc<LogManager> {
        self.manager.as_ref().expect("a process runs")
    }

    pub(crate) fn log(&self, at: usize) -> Arc<Log> {
        let part = &self.parts[at];
        self.manager().get(part.topic, part.partition).expect("the log is open")
    }

    /// Draws a partition in an online directory.
    pub(crate) fn any_part(&self) -> Option<usize> {
        let works = |at: &usize| self.parts[*at].exists && self.log(*at).dir().check_online().is_ok();
        let usable: Vec<_> = (0..self.parts.len()).filter(works).collect();
        (!usable.is_empty()).then(|| usable[chance(usable.len() as u64)])
    }

    pub(crate) fn config(&self, topic: &'static str) -> Arc<LogConfig> {
        let draw = if self.weights.favours_compaction() { settings::draw_compacted } else { settings::draw };
        Arc::clone(self.configs.lock().entry(topic).or_insert_with(draw))
    }

    pub(crate) fn new_topic_id(&mut self) -> Uuid {
        self.topics_made += 1;
        let mut id = *b"topic id........";
        id[8..].copy_from_slice(&self.topics_made.to_be_bytes());
        Uuid(id)
    }

    /// Evaluates the result of an operation on a partition. Returns its value if the operation succeeded.
    pub(crate) fn settle<T>(&mut self, at: usize, result: Result<T, impl Into<Failure>>, open: InFlight) -> Option<T> {
        if is_dying() {
            self.leave_open(at, open);
            self.die();
            return None;
        }
        match result.map_err(Into::into) {
            Ok(value) => Some(value),
            Err(Failure::Storage(error)) => {
                note(&format!("failed: {error}"));
                if self.log(at).dir().check_online().is_err() {
                    assert!(self.is_broken(), "nothing is broken, but the directory went offline: {error}");
                    self.leave_open(at, open);
                } else {
                    assert!(
                        self.full || matches!(error, StorageError::Open(_)),
                        "{error}, but the directory is online"
                    );
                }
                None
            }
            Err(Failure::Refused(reason)) => panic!("refused: {reason}"),
        }
    }

    fn leave_open(&mut self, at: usize, open: InFlight) {
        let part = &mut self.parts[at];
        match open {
            InFlight::Nothing => {}
            InFlight::Append(batches) => part.add_ghosts(batches),
            InFlight::Cut(offset) => part.may_be_cut_at(offset),
            InFlight::Anything(offset) => part.may_be_anything(offset),
            InFlight::Start(offset) => part.start = part.start.max(offset),
        }
    }

    /// Durability that a log reports counts from then on.
    pub(crate) fn hear_promises(&mut self, at: usize) {
        let flushed = self.log(at).flushed_offset();
        // A log without records reports none.
        if flushed > self.parts[at].start {
            self.parts[at].promised(flushed);
        }
    }

    /// After each operation: the process may have died, or a directory gone offline.
    pub(crate) fn after_step(&mut self) {
        if is_dying() {
            return self.die();
        }
        for at in (0..self.parts.len()).filter(|at| self.parts[*at].exists).collect::<Vec<_>>() {
            if self.log(at).dir().check_online().is_ok() {
                self.hear_promises(at);
                self.parts[at].check_offsets(&self.log(at));
            }
        }
    }

    /// Whether a disk has failed. Only a reboot then shows what it has.
    pub(crate) fn must_reboot(&self) -> bool {
        self.manager().log_dirs().iter().any(|dir| dir.check_online().is_err())
    }

    /// From now until the next start some disk operations fail, in all directories or in one.
    pub(crate) fn break_disk(&mut self) {
        let rate = || u32::try_from(chance(2)).expect("0 or 1") * 100_000;
        let faults = DiskFaults {
            write_errors: rate(),
            sync_errors: rate(),
            name_errors: rate(),
            read_errors: rate() / 4,
            short_reads: 100_000,
            short_writes: 200_000,
            ..DiskFaults::default()
        };
        let dir = &self.dirs[chance(self.dirs.len() as u64)];
        note(&format!("the device of {} fails: {faults:?}", dir.display()));
        self.broken = Some((dir.clone(), faults));
        host("main").set_disk_faults_below(dir, faults);
    }

    pub(crate) fn is_broken(&self) -> bool {
        self.broken.is_some()
    }

    /// Runs an action without disk faults, for checks of the model.
    pub(crate) fn with_a_sound_disk<T>(&self, act: impl FnOnce() -> T) -> T {
        host("main").set_disk_faults(DiskFaults::default());
        let done = act();
        if let Some((dir, faults)) = &self.broken {
            host("main").set_disk_faults_below(dir, *faults);
        }
        done
    }

    pub(crate) fn is_full(&self) -> bool {
        self.full
    }

    fn heal_disk(&mut self) {
        host("main").set_disk_faults(DiskFaults::default());
        host("main").set_disk_capacity(PLENTY);
        (self.full, self.broken) = (false, None);
    }

    /// Fills the disk, or frees space.
    pub(crate) fn fill_or_free_disk(&mut self) {
        self.full = !self.full;
        host("main").set_disk_capacity(PLENTY);
        if self.full {
            // Only a disk with a capacity counts its usage.
            host("main").set_disk_capacity(PLENTY - 1);
            let space = fs::space("/").expect("known");
            host("main").set_disk_capacity(space.total - space.available + random::below(2_000));
        }
        note(if self.full { "the disk is nearly full" } else { "there is room again" });
    }

    /// The process dies at its appointed time.
    pub(crate) fn die(&mut self) {
        let end = if self.must_reboot() || chance(2) == 0 { End::PowerCut } else { End::Killed };
        self.end_process(end);
        self.start(Some(end));
    }

    pub(crate) fn restart(&mut self, end: End) {
        let mut end = if self.must_reboot() { End::PowerCut } else { end };
        if matches!(end, End::Clean | End::CleanThenPowerCut) {
            let stays_full = self.full && !self.is_broken() && chance(2) == 0;
            if !stays_full {
                self.heal_disk();
            }
            self.broker_epoch += 1;
            self.parts.iter_mut().for_each(Part::may_note);
            let stopped = self.manager().stop(self.broker_epoch);
            if is_dying() {
                self.mark_is_open = true;
                return self.die();
            }
            match stopped {
                Ok(()) => {
                    for part in &mut self.parts {
                        part.durable = if part.exists { part.end } else { part.durable };
                    }
                }
                Err(error) if stays_full && error.may_pass() => {
                    note(&format!("the stop is not clean: {error}"));
                    // Some directories may have stopped cleanly, and others not. Their epochs differ then.
                    self.registered.extend([None, Some(self.broker_epoch)]);
                    end = if chance(2) == 0 { End::PowerCut } else { End::Killed };
                }
                Err(error) => panic!("nothing hinders a clean stop: {error}"),
            }
        }
        self.end_process(end);
        self.start(Some(end));
    }

    fn end_process(&mut self, end: End) {
        note(&format!("the process ends: {end:?}"));
        self.manager = None;
        match end {
            End::Clean => {}
            End::Killed => kill(),
            End::PowerCut | End::CleanThenPowerCut => {
                self.registered = BTreeSet::from([None]);
                // A restored snapshot has lost as much, but the machine has not rebooted.
                if chance(3) == 0 { restore_snapshot() } else { crash() }
            }
        }
        self.heal_disk();
    }

    /// Starts a process on the directories of the last one. It may die during startup.
    fn start(&mut self, end: Option<End>) {
        if std::mem::take(&mut self.rot_is_due) {
            self.rot(end);
        }
        let mut end = end;
        let mut power_cut = end != Some(End::Killed) && end != Some(End::Clean);
        loop {
            // A created log is durable after its first flush.
            let stays = |part: &Part| part.exists && (!power_cut || part.durable > part.start);
            let before: Vec<bool> = self.parts.iter().map(stays).collect();
            if chance(4) == 0 {
                die_at_effect(1 + random::below(30));
            }
            self.lose_checkpoints(end);
            let opened = LogManager::open(self.options());
            let died = match opened {
                Ok(manager) => {
                    self.manager = Some(manager);
                    !self.meet_metadata(&before)
                }
                Err(_) if is_dying() => true,
                Err(error) => panic!("log directories can always be opened: {error}"),
            };
            if !died {
                break;
            }
            self.mark_is_open |= matches!(end, Some(End::Clean | End::CleanThenPowerCut));
            let again = if chance(2) == 0 { End::PowerCut } else { End::Killed };
            self.end_process(again);
            power_cut |= again == End::PowerCut;
            end = match end {
                // The log lost records that a kill must not lose, unless the last start lost them already.
                Some(End::Killed) if again == End::PowerCut => Some(End::PowerCut),
                Some(End::Clean | End::CleanThenPowerCut) => Some(End::Killed),
                other => other,
            };
        }
        self.compare(end);
        // Appoint the death of this process: never, soon, or later.
        match chance(4) {
            0 => die_at_effect(u64::MAX / 2),
            1 => die_at_effect(1 + random::below(20)),
            _ => die_at_effect(1 + random::below(300)),
        }
    }

    /// Records a registration. The next process then relies on everything that was written before a kill.
    fn register(&mut self) {
        self.broker_epoch += 1;
        self.manager().record_registration(self.broker_epoch);
        if is_dying() || self.full || self.is_broken() {
            self.registered.insert(None);
        } else {
            self.registered.clear();
        }
        self.registered.insert(Some(self.broker_epoch));
    }

    fn options(&self) -> LogManagerOptions {
        let configs = Arc::clone(&self.configs);
        let known: Vec<_> = self.parts.iter().map(|part| (part.topic, part.partition, part.id)).collect();
        LogManagerOptions {
            dirs: self.dirs.clone(),
            assignment_of: Box::new(move |topic, partition| {
                let (.., topic_id) = *known.iter().find(|part| (part.0, part.1) == (topic, partition))?;
                Some(ReplicaAssignment { topic_id, directory: Uuid::UNASSIGNED_DIRECTORY })
            }),
            config_of: Box::new(move |topic| {
                let configs = configs.lock();
                configs.get(topic).map_or_else(|| Arc::new(LogConfig::default()), Arc::clone)
            }),
            recovery_threads: 1,
            cleaner: self.cleaner.clone(),
            ..LogManagerOptions::default()
        }
    }

    /// Removes checkpoints at times: they only save recovery work.
    fn lose_checkpoints(&mut self, end: Option<End>) {
        // Without a recovery point, damage would look like an interrupted append.
        let is_sound = self.parts.iter().all(|part| part.rotten.is_empty());
        if matches!(end, Some(End::Killed | End::PowerCut)) && chance(6) == 0 && is_sound {
            let path = self.dirs[0].join("recovery-point-offset-checkpoint");
            if fs::exists(&path) && !is_dying() {
                note("the recovery points are lost");
                let _dying = fs::remove_file(path).and_then(|()| fs::sync_dir(&self.dirs[0]));
            }
        }
    }

    /// Applies the metadata as a broker does at startup: renames stray logs, opens or creates the others. Returns false
    /// if the process died meanwhile.
    fn meet_metadata(&mut self, existed: &[bool]) -> bool {
        let manager = Arc::clone(self.manager());
        let known: Vec<_> = self.parts.iter().map(|part| (part.topic, part.partition, part.id)).collect();
        let opened = |part: &Part| manager.get(part.topic, part.partition).is_some();
        let opened: Vec<bool> = self.parts.iter().map(opened).collect();
        manager.rename_strays(|log| {
            assert!(!self.deleted.contains(&log.topic_id()), "{} was deleted, and is back", log.path().display());
            !known.contains(&(log.topic(), log.partition(), log.topic_id()))
        });
        for (at, existed) in existed.iter().enumerate() {
            let part = &self.parts[at];
            assert!(!existed || opened[at] || is_dying(), "{}-{} is not there", part.topic, part.partition);
            let made = manager.create(part.topic, part.partition, part.id, Arc::clone(&part.config));
            if is_dying() {
                return false;
            }
            made.expect("created");
            self.parts[at].exists = true;
        }
        !is_dying()
    }

    /// Compares every log with the model.
    fn compare(&mut self, end: Option<End>) {
        let clean = matches!(end, Some(End::Clean | End::CleanThenPowerCut));
        let mark = self.manager().previous_broker_epoch();
        // A log that is known to be too short voids the claim that nothing was lost.
        self.mark_is_open |= self.manager().logs().iter().any(|log| log.end_state() == ottla_storage::LogEnd::Lost);
        if clean && !self.mark_is_open {
            assert_eq!(mark, Some(self.broker_epoch), "broker epoch of the clean stop");
        }
        if !clean && !self.mark_is_open {
            assert!(self.registered.contains(&mark), "{mark:?} is none of {:?}", self.registered);
        }
        self.mark_is_open = false;
        let unseen = self.unseen.take().filter(|_| clean && chance(2) == 0);
        for at in 0..self.parts.len() {
            let log = self.log(at);
            assert!(!log.is_damaged() || !log.damaged().is_empty(), "the manifest contradicts an intact log");
            let part = &mut self.parts[at];
            note(&format!("{}-{}: {}..{}", part.topic, part.partition, log.log_start_offset(), log.log_end_offset()));
            if unseen == Some(at) {
                // The first read finds the damage.
                part.restarted(&log);
                let next = part.random_fetch(&log);
                part.check_fetch(&log, next);
            } else if clean {
                part.check_whole(&log);
                let scanned = log.recovery_report().bytes_scanned;
                assert!(scanned == 0 || !part.rotten.is_empty(), "a clean start scans nothing, but {scanned} bytes");
                part.check_times(&log);
                part.restarted(&log);
            } else {
                part.adopt(&log, end != Some(End::Killed));
                part.check_epochs(&log);
            }
            // Leadership ends with the process.
            part.epoch += 1;
            part.check_offsets(&log);
            if unseen != Some(at) {
                part.check_all_committed(&log);
            }
            let is_called_off =
                !self.parts[at].may_move && self.manager().future(log.topic(), log.partition()).is_some();
            assert!(!is_called_off, "{}-{} moves, but nobody wants that", log.topic(), log.partition());
            self.hear_promises(at);
            self.probe_producers(at);
        }
    }

    /// After a clean start without pending work, checks that the directories have no leftover files.
    fn check_tidiness(&mut self) {
        // The last start may have followed a crash. Appoint no more deaths.
        die_at_effect(u64::MAX / 2);
        time::sleep_thread(std::time::Duration::from_secs(600));
        self.manager().visit_idle(time::wall_clock_ms());
        for dir in &self.dirs {
            let removed = |name: &str| name.ends_with("-delete");
            assert!(
                !fs::read_dir(dir).expect("listed").iter().any(|entry| removed(&entry.name)),
                "deleted logs are left"
            );
        }
        for at in 0..self.parts.len() {
            for file in fs::read_dir(self.log(at).path()).expect("listed") {
                let leftover =
                    [".deleted", ".cleaned", ".swap", ".tmp"].iter().any(|suffix| file.name.ends_with(suffix));
                assert!(!leftover || file.name == ".ottla-manifest.deleted", "{} is left", file.name);
            }
        }
    }
}
