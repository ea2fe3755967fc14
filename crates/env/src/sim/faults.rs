//! Faults of a simulated disk: random ones, scheduled ones, and the effect before which the host stops.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use rustix::io::Errno;

use super::rng::Rng;

/// Types of disk operations that can fail.
#[derive(Copy, Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum DiskOperation {
    /// Reading content.
    Read,
    /// Writing, truncating and preallocating.
    Write,
    /// Syncing a file or directory. Pending data may be lost, although reads still return it.
    Sync,
    /// Creating, renaming and removing.
    Name,
}

/// Fault rates per million operations; zero by default.
#[derive(Copy, Clone, PartialEq, Eq, Debug, Default)]
pub struct DiskFaults {
    /// Reads that fail with EIO.
    pub read_errors: u32,
    /// Reads that return fewer bytes than available.
    pub short_reads: u32,
    /// Reads that first flip a bit of the requested range permanently.
    pub bit_rot: u32,
    /// Writes that fail with EIO after a part was written.
    pub write_errors: u32,
    /// Writes that are split into several effects.
    pub short_writes: u32,
    /// Syncs that fail with EIO.
    pub sync_errors: u32,
    /// Creations, renames and removals that fail with EIO.
    pub name_errors: u32,
}

impl DiskFaults {
    fn rate(&self, operation: DiskOperation) -> u32 {
        match operation {
            DiskOperation::Read => self.read_errors,
            DiskOperation::Write => self.write_errors,
            DiskOperation::Sync => self.sync_errors,
            DiskOperation::Name => self.name_errors,
        }
    }
}

/// The faults of a disk. An *effect* is a change of the disk: a write, a change of length or name, or a sync. The disk
/// can stop at a scheduled effect; then all operations fail until the host restarts.
#[derive(Debug, Default)]
pub(super) struct Faults {
    rates: DiskFaults,
    /// Directory with faults; `None` for the whole disk.
    below: Option<PathBuf>,
    /// Whether the current operation is in that directory.
    here: bool,
    /// A directory on a device that hangs, and the virtual time at which it recovers.
    pub(super) hung: Option<(PathBuf, u64)>,
    /// Whether the current operation is in that directory.
    is_on_hung: bool,
    /// Number of effects in that directory.
    pub(super) hung_effects: u64,
    /// Scheduled failures: remaining operations by type.
    appointments: BTreeMap<DiskOperation, u64>,
    /// The scenario has decided that the current operation fails.
    pub(super) is_failing: bool,
    /// Files that are not opened for want of a descriptor.
    refused_files: u64,
    effects: u64,
    stop_at: Option<u64>,
    /// Remaining directory syncs before the disk stops.
    dir_syncs_left: Option<u64>,
    stopped: bool,
}

impl Faults {
    pub(super) fn set(&mut self, rates: DiskFaults, below: Option<&Path>) {
        self.rates = rates;
        self.below = below.map(Path::to_owned);
    }

    /// Begins an operation on `path`.
    pub(super) fn begin(&mut self, path: &Path) -> Result<(), Errno> {
        self.here = self.below.as_ref().is_none_or(|below| path.starts_with(below));
        self.is_on_hung = self.hung.as_ref().is_some_and(|(dir, _)| path.starts_with(dir));
        if self.stopped { Err(Errno::IO) } else { Ok(()) }
    }

    /// Fault rates of the current operation.
    pub(super) fn rates(&self) -> DiskFaults {
        if self.here { self.rates } else { DiskFaults::default() }
    }

    /// Counts an effect. Fails if the disk stops here.
    pub(super) fn effect(&mut self) -> Result<(), Errno> {
        self.effects += 1;
        self.hung_effects += u64::from(self.is_on_hung);
        self.stopped |= self.stop_at.is_some_and(|at| self.effects >= at);
        if self.stopped { Err(Errno::IO) } else { Ok(()) }
    }

    /// Whether the current operation fails, by schedule or at random.
    pub(super) fn fails(&mut self, operation: DiskOperation, rng: &mut Rng) -> bool {
        if let Some(left) = self.appointments.get_mut(&operation) {
            *left -= 1;
            if *left == 0 {
                self.appointments.remove(&operation);
                return true;
            }
        }
        self.is_failing || rng.per_million(self.rates().rate(operation))
    }

    pub(super) fn fail_at(&mut self, operation: DiskOperation, nth: u64) {
        self.appointments.insert(operation, nth.max(1));
    }

    pub(super) fn refuse_files(&mut self, count: u64) {
        self.refused_files = count;
    }

    /// Fails while the process has no file descriptor.
    pub(super) fn descriptor(&mut self) -> Result<(), Errno> {
        let left = self.refused_files.checked_sub(1);
        self.refused_files = left.unwrap_or_default();
        if left.is_some() { Err(Errno::MFILE) } else { Ok(()) }
    }

    pub(super) fn stop_at(&mut self, nth: u64) {
        self.stop_at = Some(self.effects + nth.max(1));
    }

    pub(super) fn stop_at_dir_sync(&mut self, nth: u64) {
        self.dir_syncs_left = Some(nth.max(1));
    }

    /// Counts a sync of a directory.
    pub(super) fn pass_dir_sync(&mut self) {
        if let Some(left) = &mut self.dir_syncs_left {
            *left -= 1;
            if *left == 0 {
                self.dir_syncs_left = None;
                self.stop_at(1);
            }
        }
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.stopped
    }

    pub(super) fn effects(&self) -> u64 {
        self.effects
    }

    /// Restarts a stopped disk.
    pub(super) fn restart(&mut self) {
        (self.stop_at, self.dir_syncs_left, self.stopped) = (None, None, false);
    }
}
