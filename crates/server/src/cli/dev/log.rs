//! The log file of a node, which receives the standard error of all its runs.

use std::io;
use std::os::fd::{AsFd as _, OwnedFd};
use std::path::Path;

use ottla_env::fs::{self, File};
use rustix::fs::{OFlags, fcntl_setfl};

/// Limits of the excerpt in an error message.
const TAIL_BYTES: usize = 8192;
const TAIL_LINES: usize = 10;
/// The size above which [`Log::rotate`] empties the file.
const ROTATION_BYTES: usize = 1 << 20;

pub(super) struct Log(File);

impl Log {
    /// Creates an empty log in a directory.
    pub(super) fn create(dir: &Path) -> io::Result<Self> {
        let path = dir.join("log.txt");
        // A log of an earlier run would mix with this one.
        if fs::exists(&path) {
            fs::remove_file(&path)?;
        }
        let file = File::create_new(&path)?;
        // After a rotation, a writer must continue at the new end of the file.
        fcntl_setfl(file.as_fd(), OFlags::APPEND)?;
        Ok(Self(file))
    }

    pub(super) fn path(&self) -> &Path {
        self.0.path()
    }

    pub(super) fn writer(&self) -> io::Result<OwnedFd> {
        self.0.as_fd().try_clone_to_owned()
    }

    /// The last lines, each indented on a new line.
    pub(super) fn tail(&self) -> String {
        let bytes = self.last_bytes(TAIL_BYTES).unwrap_or_default();
        let tail = String::from_utf8_lossy(&bytes);
        let skipped = tail.lines().count().saturating_sub(TAIL_LINES);
        tail.lines().skip(skipped).flat_map(|line| ["\n  ", line]).collect()
    }

    /// Empties a file that is too large, and keeps its end in `log.old.txt`. Lines that are written meanwhile are lost.
    pub(super) fn rotate(&self) -> io::Result<()> {
        if self.0.len()? <= ROTATION_BYTES as u64 {
            return Ok(());
        }
        let end = self.last_bytes(ROTATION_BYTES)?;
        self.0.set_len(0)?;
        fs::replace_unsynced(self.path().with_file_name("log.old.txt"), end)
    }

    fn last_bytes(&self, most: usize) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; most];
        let length = self.0.read_full_at(&mut bytes, self.0.len()?.saturating_sub(most as u64))?;
        bytes.truncate(length);
        Ok(bytes)
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    #[test]
    fn a_writer_continues_at_the_start_of_a_rotated_log() {
        let dir = tempfile::tempdir().unwrap();
        let log = Log::create(dir.path()).unwrap();
        let mut writer = std::fs::File::from(log.writer().unwrap());
        writer.write_all(&vec![b'a'; ROTATION_BYTES]).unwrap();
        log.rotate().unwrap();
        assert_eq!(fs::read(log.path()).unwrap().len(), ROTATION_BYTES);
        writer.write_all(b"last\n").unwrap();
        log.rotate().unwrap();
        writer.write_all(b"next\n").unwrap();
        assert_eq!(fs::read_to_string(log.path()).unwrap(), "next\n");
        assert_eq!(log.tail(), "\n  next");
        let old = fs::read(dir.path().join("log.old.txt")).unwrap();
        assert!(old.len() == ROTATION_BYTES && old.ends_with(b"alast\n"));
    }
}
