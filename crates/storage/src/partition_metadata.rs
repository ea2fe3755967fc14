//! `partition.metadata`: the topic id of a partition's directory. Kafka class: `PartitionMetadataFile`.
//!
//! ```text
//! version: 0
//! topic_id: MkU3OEVBNTcwNTJENDM2Qg
//! ```
//! The file is synced before any record in its directory counts as durable ([`crate::log_folder`]).

use std::path::Path;

use ottla_env::fs::{self, File};
use ottla_protocol::Uuid;

use crate::checkpoint::text_of;
use crate::error::StorageError;
use crate::manifest::Manifest;

/// Name of the partition metadata file.
pub(crate) const FILE_NAME: &str = "partition.metadata";

/// Creates the file in `folder`. Call [`sync`] to make it durable.
pub(crate) fn write_unsynced(folder: &Path, topic_id: Uuid) -> Result<(), StorageError> {
    let file = File::create_briefly(folder.join(FILE_NAME)).map_err(StorageError::Open)?;
    file.set_len(0)?;
    Ok(file.write_all_at(format!("version: 0\ntopic_id: {topic_id}\n").as_bytes(), 0)?)
}

/// As [`read`], but restores the file from the manifest if it is unreadable, or if only the manifest has the ID that
/// is `expected` by the cluster metadata.
pub(crate) fn read_or_restore(folder: &Path, expected: Option<Uuid>) -> Result<Option<Uuid>, StorageError> {
    let found = match read(folder) {
        Err(StorageError::Corrupt { .. }) => None,
        found => found?,
    };
    if found.is_some() && (found == expected || expected.is_none()) {
        return Ok(found);
    }
    let listed = Manifest::read(folder)?.map(|manifest| manifest.topic_id);
    let Some(topic_id) = listed.filter(|_| found.is_none() || listed == expected) else { return Ok(found) };
    tracing::warn!(event = "topic_id_restored", path = %folder.display(), %topic_id,
        "partition.metadata is missing or corrupt; restoring it");
    // The name becomes durable with the removal of the manifest at the latest.
    write_unsynced(folder, topic_id)?;
    sync(folder)?;
    Ok(Some(topic_id))
}

/// Syncs the content of the file, if it exists. Syncing its name is up to the directory.
pub(crate) fn sync(folder: &Path) -> Result<(), StorageError> {
    if !fs::try_exists(folder.join(FILE_NAME))? {
        return Ok(());
    }
    Ok(File::open_rw(folder.join(FILE_NAME)).map_err(StorageError::Open)?.sync_all()?)
}

/// Reads the topic id from `folder`. None if the file is missing, empty, zeroed or incomplete: a crash interrupted its
/// creation, or Kafka before 2.8 wrote the directory.
pub(crate) fn read(folder: &Path) -> Result<Option<Uuid>, StorageError> {
    let path = folder.join(FILE_NAME);
    let Some(text) = text_of(&path)? else { return Ok(None) };
    let corrupt = |reason: String| StorageError::Corrupt { path: path.clone(), reason };
    let text = text.map_err(corrupt)?;
    // Blocks that were never written read as zeros.
    let text = text.trim_end_matches('\0');
    if is_half_made(text) {
        return Ok(None);
    }
    let mut version = None;
    let mut topic_id = None;
    for line in text.lines().filter(|line| !line.trim().is_empty()) {
        match line.split_once(':').map(|(key, value)| (key.trim(), value.trim())) {
            Some(("version", value)) => version = Some(value),
            Some(("topic_id", value)) => topic_id = Some(value.parse::<Uuid>().map_err(|e| corrupt(e.to_string()))?),
            Some(_) | None => return Err(corrupt(format!("`{line}` is neither version nor topic_id"))),
        }
    }
    match (version, topic_id) {
        (Some("0"), Some(id)) => Ok(Some(id)),
        (Some("0"), None) => Err(corrupt("topic_id is missing".to_owned())),
        (Some(other), _) => Err(corrupt(format!("version `{other}` is not 0"))),
        (None, _) => Err(corrupt("version is missing".to_owned())),
    }
}

fn is_half_made(text: &str) -> bool {
    const HEAD: &str = "version: 0\ntopic_id: ";
    const ID_CHARS: usize = 22;
    match text.strip_prefix(HEAD) {
        Some(id) => id.len() < ID_CHARS && id.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-' || b == b'_'),
        None => HEAD.starts_with(text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_written_is_read() {
        let dir = tempfile::tempdir().expect("a directory");
        assert_eq!(read(dir.path()).expect("a missing file is None"), None);
        let id = Uuid(*b"0123456789abcdef");
        for lost in [&b""[..], &[0; 44], b"vers", b"version: 0\ntopic_id: AAAA\0\0"] {
            fs::write_atomically(dir.path().join(FILE_NAME), lost).expect("written");
            assert_eq!(read(dir.path()).expect("what was not synced is, too"), None);
        }
        write_unsynced(dir.path(), id).expect("written");
        sync(dir.path()).expect("synced");
        assert_eq!(read(dir.path()).expect("read"), Some(id));
        let texts: [&[u8]; 4] = [
            b"version: 1\ntopic_id: AAAAAAAAAAAAAAAAAAAAAQ\n",
            b"version: 0\n\n",
            b"version: 0\ntopic_id: x\n",
            b"version: 0\ntopic_id: AAAAAAA\xc1AAAAAAAAAAAAAQ\n",
        ];
        for text in texts {
            fs::write_atomically(dir.path().join(FILE_NAME), text).expect("written");
            assert!(matches!(read(dir.path()), Err(StorageError::Corrupt { .. })), "{text:?}");
        }
    }
}
