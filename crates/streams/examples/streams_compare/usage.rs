//! The resources that a program has used, from `/proc`.

use std::path::Path;
use std::process::{Child, Command};

use crate::AnyError;

/// Ticks per second.
const TICKS: f64 = 100.0;
/// The positions of the user time of a process, and of its terminated children, after its name. System time follows.
const OWN_TIME: usize = 11;
const CHILDREN_TIME: usize = 13;

#[derive(Default)]
pub(crate) struct Usage {
    pub(crate) cpu_seconds: f64,
    pub(crate) disk_bytes: f64,
}

impl Usage {
    pub(crate) fn of(program: &Child) -> Result<Self, AnyError> {
        Self::read(program.id(), OWN_TIME)
    }

    /// Stops a program gracefully, and returns its total, which the kernel adds to that of its parent.
    pub(crate) fn until_exit(program: &mut Child) -> Result<Self, AnyError> {
        Command::new("kill").arg(program.id().to_string()).status()?;
        let before = Self::read(std::process::id(), CHILDREN_TIME)?;
        program.wait()?;
        Ok(Self::read(std::process::id(), CHILDREN_TIME)? - before)
    }

    fn read(process: u32, time_at: usize) -> Result<Self, AnyError> {
        let stat = std::fs::read_to_string(format!("/proc/{process}/stat"))?;
        let values = stat.rsplit(") ").next().unwrap_or_default().split(' ').skip(time_at).take(2);
        let ticks: f64 = values.filter_map(|value| value.parse::<f64>().ok()).sum();
        Ok(Self { cpu_seconds: ticks / TICKS, disk_bytes: field(process, "io", "write_bytes:")? })
    }
}

impl std::ops::Sub for Usage {
    type Output = Self;

    fn sub(self, earlier: Self) -> Self {
        Self { cpu_seconds: self.cpu_seconds - earlier.cpu_seconds, disk_bytes: self.disk_bytes - earlier.disk_bytes }
    }
}

/// The largest resident set.
pub(crate) fn peak_mib(program: &Child) -> Result<f64, AnyError> {
    Ok(field(program.id(), "status", "VmHWM:")? / 1024.0)
}

/// The bytes of a file, or of all files below a directory.
pub(crate) fn size(path: &Path) -> u64 {
    match std::fs::read_dir(path) {
        Ok(entries) => entries.flatten().map(|entry| size(&entry.path())).sum(),
        Err(_) => path.metadata().map_or(0, |file| file.len()),
    }
}

fn field(process: u32, file: &str, name: &str) -> Result<f64, AnyError> {
    let text = std::fs::read_to_string(format!("/proc/{process}/{file}"))?;
    Ok(text.lines().find_map(|line| line.strip_prefix(name)?.split_whitespace().next()).ok_or(name)?.parse()?)
}
