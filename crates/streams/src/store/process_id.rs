//! The id of a process, kept beside its stores.

use std::io;

use ottla_env::fs;

use super::DiskStores;

/// The file with the id of the process.
const PROCESS_ID: &str = "process-id";
/// The longest one that is taken from the file.
const PROCESS_ID_MAX: usize = 100;

impl DiskStores {
    /// Names the process that has the directory open, also after it was started again.
    ///
    /// # Errors
    /// When the directory cannot be read or written.
    pub(crate) fn process_id(&self, new: impl FnOnce() -> String) -> io::Result<String> {
        let path = self.directory.join(PROCESS_ID);
        let known = if fs::try_exists(&path)? { fs::read_to_string(&path)?.trim().to_owned() } else { String::new() };
        // Names of transactions begin with it.
        if (1..=PROCESS_ID_MAX).contains(&known.len()) && known.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Ok(known);
        }
        let id = new();
        fs::write_atomically(&path, &id)?;
        Ok(id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_keeps_its_id() {
        let directory = tempfile::tempdir().unwrap();
        let id = |new: &str| DiskStores::open(directory.path()).unwrap().process_id(|| new.to_owned()).unwrap();
        assert_eq!((id("one"), id("two")), ("one".to_owned(), "one".to_owned()));
        fs::write_atomically(directory.path().join(PROCESS_ID), "").unwrap();
        assert_eq!(id("three"), "three", "the file was damaged");
    }
}
