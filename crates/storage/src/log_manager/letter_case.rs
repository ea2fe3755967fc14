//! Topic names that differ only in case. On a file system that ignores case, their partitions have the same path.
//!
//! The controller refuses the second topic if a broker has registered [`LogManager::IGNORES_CASE_FEATURE`]. A broker
//! can still be assigned both: by an Apache Kafka controller, or because the topics are older than its registration.

use std::collections::BTreeMap;
use std::io;

use ottla_env::fs;

use super::{CLUSTER_METADATA, LogManager, WantedLog};
use crate::error::StorageError;
use crate::file_names::{DirKind, parse_partition_dir};
use crate::meta_properties;

/// The topic that uses a directory name, by the topic name in lowercase and the partition.
type Owners = BTreeMap<(String, i32), String>;

/// Checks the names of the logs that one call creates.
pub(super) struct CaseCheck<'a> {
    logs: &'a LogManager,
    /// Probed at the first check.
    ignores_case: Option<bool>,
    /// Listed at the first check, if case is ignored.
    owners: Option<Owners>,
}

impl LogManager {
    /// A broker that [ignores case](Self::ignores_case) lists this feature in its registration. It is never enabled.
    #[doc(hidden)]
    pub const IGNORES_CASE_FEATURE: &'static str = "ottla.case.insensitive.log.dirs";

    /// Whether the file system of any log directory ignores the case of names.
    #[doc(hidden)]
    #[must_use]
    pub fn ignores_case(&self) -> bool {
        self.online().any(|dir| fs::exists(dir.path().join(meta_properties::FILE_NAME.to_ascii_uppercase())))
    }

    pub(super) fn case_check(&self) -> CaseCheck<'_> {
        CaseCheck { logs: self, ignores_case: None, owners: None }
    }

    /// Lists all log directories, because a log can move between them. Omits what remains of deleted topics.
    fn directory_owners(&self) -> Result<Owners, StorageError> {
        let mut owners = Owners::from([((CLUSTER_METADATA.to_owned(), 0), CLUSTER_METADATA.to_owned())]);
        for dir in self.online() {
            for entry in fs::read_dir(dir.path())? {
                if let DirKind::Partition { topic, partition } | DirKind::Future { topic, partition } =
                    parse_partition_dir(&entry.name)
                    && (self.get(topic, partition).is_some()
                        || (self.options.assignment_of)(topic, partition).is_some())
                {
                    owners.insert((topic.to_ascii_lowercase(), partition), topic.to_owned());
                }
            }
        }
        Ok(owners)
    }
}

impl CaseCheck<'_> {
    /// Reserves the directory name of a log that is not open. Fails if another topic uses that name.
    pub(super) fn reserve(&mut self, wanted: &WantedLog) -> Result<(), StorageError> {
        let (topic, partition) = (&*wanted.topic, wanted.partition);
        if self.logs.get(topic, partition).is_some()
            || !*self.ignores_case.get_or_insert_with(|| self.logs.ignores_case())
        {
            return Ok(());
        }
        let owners = match &mut self.owners {
            Some(owners) => owners,
            None => self.owners.insert(self.logs.directory_owners()?),
        };
        let owner = owners.entry((topic.to_ascii_lowercase(), partition)).or_insert_with(|| topic.to_owned());
        if owner == topic {
            return Ok(());
        }
        let reason = format!(
            "topic {topic} collides with topic {owner}, because the file system ignores case; delete or reassign one \
             of them"
        );
        Err(io::Error::new(io::ErrorKind::AlreadyExists, reason).into())
    }
}
