//! [`Connector`]: configurations of a connector and its tasks.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_connect_api::config::Config;

/// What a user wants of a connector.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Target {
    #[default]
    Started,
    /// The tasks wait, and keep their partitions.
    Paused,
    /// There are no tasks.
    Stopped,
}

/// The configurations with which a task runs.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Task {
    /// That of the connector when it made this task.
    pub(crate) connector: Option<Arc<Config>>,
    pub(crate) config: Arc<Config>,
}

/// Configurations of a connector and its tasks.
#[derive(Debug, Clone, Default)]
pub(crate) struct Connector {
    /// None until its record comes: that of the target state may come before.
    pub(crate) config: Option<Arc<Config>>,
    pub(crate) target: Target,
    pub(crate) tasks: Vec<Task>,
    /// Whether the connector's last record follows the commit of its tasks. After compaction, a new worker ignores
    /// that commit, so the tasks must be written again even if they are unchanged.
    is_outdated: bool,
    /// Configurations of tasks that no commit has put into force.
    uncommitted: BTreeMap<usize, Arc<Config>>,
}

impl Connector {
    pub(super) fn configure(&mut self, config: Config) {
        self.config = Some(Arc::new(config));
        self.is_outdated = !self.tasks.is_empty();
    }

    pub(super) fn add_task(&mut self, task: usize, config: Config) {
        self.uncommitted.insert(task, Arc::new(config));
    }

    /// Puts the last configurations of the first `tasks` tasks into force. If compaction has removed one, the connector
    /// makes them again.
    pub(super) fn commit(&mut self, tasks: usize) {
        let mut committed = Vec::new();
        for task in 0..tasks {
            let known = self.uncommitted.remove(&task).or_else(|| self.tasks.get(task).map(|t| Arc::clone(&t.config)));
            let Some(config) = known else {
                committed.clear();
                break;
            };
            committed.push(Task { connector: self.config.clone(), config });
        }
        self.tasks = committed;
        self.is_outdated = false;
        self.uncommitted.clear();
    }

    /// Whether it has tasks that were committed after its configuration.
    pub(crate) fn has_current_tasks(&self) -> bool {
        !self.is_outdated && !self.tasks.is_empty()
    }

    /// Whether the tasks were made with the present configuration, and have these configurations.
    pub(crate) fn has_tasks(&self, configs: &[Config]) -> bool {
        !self.is_outdated && self.tasks.iter().map(|task| &*task.config).eq(configs)
    }
}
