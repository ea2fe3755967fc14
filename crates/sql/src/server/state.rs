//! [`QueryState`]: where the persistent queries of a server have their state, and how much of it there may be.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use ottla_env::fs::{self, FileLock};
use ottla_streams::store::{StateBudget, StateLimit};
use parking_lot::Mutex;

use super::config::{SqlConfig, StateMax};
use super::disk_rules::MAX_BYTES;
use super::temporary::TemporaryStores;

/// The property with the directory, as queries read it.
const DIRECTORY: &str = "ksql.streams.state.dir";
/// The properties of a node, which errors name.
const OWN_DIRECTORY: &str = "ottla.sql.state.dir";
const MAX_MEMORY: &str = "ottla.sql.state.memory.max.bytes";
/// Ends the name of the file that the server of a service locks. The prefix of the service precedes it.
const LOCK: &str = "lock";
/// Ends the name of the directory with the temporary stores of a service.
const TEMPORARY: &str = "temporary";

/// Where the persistent queries of a server have their state, and how much of it there may be.
#[derive(Debug)]
pub(super) struct QueryState {
    /// `None` if the state is in memory.
    directory: Option<PathBuf>,
    /// What the names of all that is in the directory begin with.
    prefix: String,
    pub(super) budget: StateBudget,
    pub(super) temporary: TemporaryStores,
    /// Held until the queries have ended.
    lock: Mutex<Option<FileLock>>,
}

impl QueryState {
    /// Opens the directory. If it cannot be used, the state is in memory, and `config` has no directory any more.
    pub(super) fn open(config: &mut SqlConfig) -> Self {
        let prefix = format!("_confluent-ksql-{}", config.service_id);
        let wanted = config.properties.get(DIRECTORY).map(PathBuf::from).filter(|path| !path.as_os_str().is_empty());
        let opened = wanted.map(|path| lock(&path, &prefix).map(|lock| (path, lock))).transpose();
        let (directory, lock) = match opened {
            Ok(opened) => opened.unzip(),
            Err(error) => {
                tracing::warn!(
                    %error,
                    "SQL query state is kept in memory because its directory cannot be used: make it writable, or specify another directory in {OWN_DIRECTORY}"
                );
                config.properties.remove(DIRECTORY);
                (None, None)
            }
        };
        let limit = |bytes, property: &str| StateLimit { bytes, property: property.to_owned() };
        let disk = limit(config.state_max.bytes(directory.as_deref()), MAX_BYTES);
        let memory = limit(config.state_memory_max_bytes, MAX_MEMORY);
        ottla_connect_api::converters::memory::reserve_with(ottla_streams::runtime::work_memory::reserve);
        let budget = StateBudget::new(disk, memory, config.state_max_files);
        let temporary = directory.as_ref().map(|directory| directory.join(format!("{prefix}{TEMPORARY}")));
        Self {
            temporary: TemporaryStores::new(temporary, budget.clone()),
            directory,
            prefix,
            budget,
            lock: Mutex::new(lock),
        }
    }

    /// The file that [`Starts`](super::starts::Starts) writes.
    pub(super) fn starts(&self) -> Option<PathBuf> {
        self.directory.as_ref().map(|directory| directory.join(format!("{}starts", self.prefix)))
    }

    /// The directory with the stores of a query.
    pub(super) fn directory_of(&self, application: &str) -> Option<PathBuf> {
        self.directory.as_ref().map(|directory| directory.join(application))
    }

    /// Deletes the state of all queries but these.
    pub(super) fn sweep(&self, applications: &BTreeSet<String>) {
        let Some(directory) = &self.directory else { return };
        let entries = fs::read_dir(directory).unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot scan for the state of terminated queries");
            Vec::new()
        });
        // Another service may have the same directory, and a name that begins like this one: `shop` and `shop_eu`.
        let locks = entries.iter().filter(|entry| !entry.is_dir).filter_map(|entry| entry.name.strip_suffix(LOCK));
        let others: Vec<&str> = locks.filter(|prefix| prefix.len() > self.prefix.len()).collect();
        let is_own = |name: &str| name.starts_with(&self.prefix) && !others.iter().any(|other| name.starts_with(other));
        let is_used = |name: &String| applications.contains(name) || name.strip_prefix(&self.prefix) == Some(TEMPORARY);
        let is_left = |entry: &&fs::DirEntry| entry.is_dir && is_own(&entry.name) && !is_used(&entry.name);
        for entry in entries.iter().filter(is_left) {
            match fs::remove_dir_all(directory.join(&entry.name)) {
                Ok(()) => {
                    tracing::info!(application = entry.name, "deleted the state of a terminated query")
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot delete the state of a terminated query")
                }
            }
        }
    }

    /// Leaves the directory to the next server.
    pub(super) fn release(&self) {
        *self.lock.lock() = None;
    }
}

fn lock(directory: &Path, prefix: &str) -> io::Result<FileLock> {
    fs::create_private_dir_durably(directory)?;
    let busy =
        || io::Error::new(io::ErrorKind::ResourceBusy, format!("another server is using {}", directory.display()));
    fs::lock(directory.join(format!("{prefix}{LOCK}")))?.ok_or_else(busy)
}

impl StateMax {
    /// The bytes, for a directory that exists.
    fn bytes(self, directory: Option<&Path>) -> u64 {
        match (self, directory) {
            (Self::Bytes(bytes), _) => bytes,
            (Self::PartOfDisk(part), Some(directory)) => {
                fs::space(directory).map_or(u64::MAX, |space| space.total / part.max(1))
            }
            (Self::Unlimited, _) | (Self::PartOfDisk(_), None) => u64::MAX,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(directory: &Path) -> SqlConfig {
        let mut config = SqlConfig::default();
        config.set(OWN_DIRECTORY, &directory.display().to_string()).unwrap();
        config
    }

    #[test]
    fn one_server_of_a_service_has_the_directory() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("new/state");
        let first = QueryState::open(&mut config(&path));
        let mut second = config(&path);
        assert_eq!(QueryState::open(&mut second).starts(), None);
        assert!(!second.properties.contains_key(DIRECTORY), "its queries use no directory either");
        first.release();
        assert!(QueryState::open(&mut config(&path)).starts().unwrap().starts_with(&path));
        let mut unusable = config(&path.join("_confluent-ksql-default_lock/x"));
        assert_eq!(QueryState::open(&mut unusable).starts(), None, "a file is no directory");
    }

    #[test]
    fn only_the_state_of_running_queries_stays() {
        let directory = tempfile::tempdir().unwrap();
        let state = QueryState::open(&mut config(directory.path()));
        let applications = ["_confluent-ksql-default_query_A_1", "_confluent-ksql-default_query_B_2", "word-count"];
        applications.iter().for_each(|name| fs::create_dir_all(directory.path().join(name)).unwrap());
        state.sweep(&[applications[0].to_owned()].into());
        let left = fs::read_dir(directory.path()).unwrap().into_iter().filter(|entry| entry.is_dir);
        assert_eq!(left.map(|entry| entry.name).collect::<Vec<_>>(), [applications[0], applications[2]]);
    }

    #[test]
    fn services_in_one_directory_keep_their_state() {
        let directory = tempfile::tempdir().unwrap();
        let [shop, branch] = ["shop", "shop_eu"].map(|service| {
            let mut config = config(directory.path());
            config.set("ksql.service.id", service).unwrap();
            QueryState::open(&mut config)
        });
        let names = ["_confluent-ksql-shopquery_A_1", "_confluent-ksql-shop_euquery_A_1"];
        let paths = names.map(|name| directory.path().join(name));
        paths.iter().for_each(|path| fs::create_dir_all(path).unwrap());
        shop.sweep(&BTreeSet::new());
        assert_eq!(paths.each_ref().map(fs::exists), [false, true]);
        branch.sweep(&BTreeSet::new());
        assert!(!fs::exists(&paths[1]));
    }

    #[test]
    fn a_node_gives_its_queries_a_part_of_the_disk() {
        let directory = tempfile::tempdir().unwrap();
        let mut config = config(directory.path());
        assert_eq!(QueryState::open(&mut config).budget.disk().1, u64::MAX, "a server has its disk to itself");
        config.state_max = StateMax::PartOfDisk(10);
        let total = fs::space(directory.path()).unwrap().total;
        assert_eq!(QueryState::open(&mut config).budget.disk().1, total / 10);
        config.set(MAX_BYTES, "1000").unwrap();
        assert_eq!(QueryState::open(&mut config).budget.disk().1, 1000);
    }
}
