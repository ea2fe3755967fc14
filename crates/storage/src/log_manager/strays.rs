//! Stray logs: directories of partitions that the metadata does not know. Like Kafka, the broker renames them to
//! `-stray` and never removes them, in case the metadata is wrong.
//!
//! The renames are not synced. If a power failure undoes one, the next start renames the directory again.

use std::path::Path;
use std::sync::Arc;

use ottla_env::fs;
use ottla_protocol::Uuid;

use crate::error::StorageError;
use crate::file_names::{FUTURE_DIR, LOG, STRAY_DIR, partition_dir};
use crate::log::Log;
use crate::log_dir::LogDir;
use crate::partition_metadata;
use crate::removal::{Doubt, Reason};

/// Renames the directory of an open log to `-stray`.
pub(super) fn rename_log(log: &Log) -> Result<(), StorageError> {
    let from = log.path();
    let to = log.rename_to_stray()?;
    tracing::warn!(from = %from.display(), to = %to.display(), topic_id = %log.topic_id(),
        "renamed a stray log: its topic ID is not in the metadata; remove the directory if its records are not needed");
    Ok(())
}

/// Renames unopened directories of a partition to `-stray` if they have another topic id, or records and no topic id. A
/// power failure may have removed the partition.metadata of an earlier topic with the same name.
pub(super) fn rename_unopened(
    dirs: &[Arc<LogDir>],
    topic: &str,
    partition: i32,
    topic_id: Uuid,
) -> Result<(), StorageError> {
    for dir in dirs.iter().filter(|dir| dir.check_online().is_ok()) {
        let path = dir.path().join(partition_dir(topic, partition));
        if !fs::try_exists(&path)? {
            continue;
        }
        let found = match partition_metadata::read_or_restore(&path, Some(topic_id))? {
            Some(found) if found == topic_id => continue,
            Some(found) => found,
            None if has_records(&path)?
                || matches!(partition_metadata::read(&path), Err(StorageError::Corrupt { .. })) =>
            {
                Uuid::ZERO
            }
            None => continue,
        };
        let to = dir.rename(&path, &Doubt::NotInMetadata.dir_name(topic, partition))?;
        tracing::warn!(from = %path.display(), to = %to.display(), topic_id = %found,
            "renamed a stray directory: its topic ID is unreadable or not in the metadata; it may have the only copy of its records");
    }
    Ok(())
}

/// Removes directories of a partition that have neither a topic id nor records. A power failure interrupted the
/// creation of the log, which exists in another directory now.
pub(super) fn remove_unfinished(dirs: &[Arc<LogDir>], topic: &str, partition: i32) -> Result<(), StorageError> {
    for dir in dirs.iter().filter(|dir| dir.check_online().is_ok()) {
        let path = dir.path().join(partition_dir(topic, partition));
        if fs::try_exists(&path)? && partition_metadata::read(&path)?.is_none() && !has_records(&path)? {
            let away = dir.rename(&path, &Reason::EMPTY.dir_name(topic, partition))?;
            dir.remove_later(away, true, 0);
        }
    }
    Ok(())
}

/// Handles a future log without a topic id: removes it if it has no records, renames it to `-stray` otherwise. A power
/// failure interrupted its creation.
pub(super) fn rename_future(dir: &LogDir, path: &Path) -> Result<(), StorageError> {
    if !has_records(path)? {
        dir.remove_later(path.to_owned(), true, 0);
        return Ok(());
    }
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let name = name.strip_suffix(FUTURE_DIR).unwrap_or(&name);
    let to = dir.rename(path, &format!("{name}{STRAY_DIR}"))?;
    tracing::warn!(from = %path.display(), to = %to.display(),
        "renamed a stray future log: it has no partition.metadata; remove the directory if its records are not needed");
    Ok(())
}

pub(super) fn has_records(path: &Path) -> Result<bool, StorageError> {
    Ok(fs::read_dir(path)?.iter().any(|entry| entry.name.ends_with(LOG) && entry.len > 0))
}
