//! Decides whether a restoration may continue from the stores on disk.
//!
//! Compaction removes a tombstone after `delete.retention.ms`. A store that has not applied it by then would keep the
//! deleted row. A checkpoint therefore records when the store was last known to be up to date, not when it was written.

use std::collections::BTreeMap;

use ottla_client::admin::{ConfigResource, OffsetSpec};
use ottla_client::{Admin, Error, TopicPartition, state_topic};
use ottla_env::time;

use super::application::Application;
use crate::store::Checkpoint;
use crate::{Task, TaskId};

/// The checkpoints of a task's stores, with the partitions from which the stores are restored.
pub(super) fn checkpoints(application: &Application, task: &Task) -> Vec<(TopicPartition, Checkpoint)> {
    let sources = application.subtopologies.get(&task.id().subtopology).map(|found| &found.source_changelogs);
    let found = task.stores().iter().filter_map(|store| {
        let topic = store.changelog().map(|topic| &**topic).or_else(|| Some(sources?.get(store.name())?.as_str()))?;
        Some((TopicPartition::new(topic, task.id().partition), store.bytes.checkpoint()?))
    });
    found.collect()
}

/// Whether a changelog may have lost a tombstone that follows the checkpoint of its store.
pub(super) async fn may_miss_tombstones(
    application: &Application,
    checkpoints: &[(TopicPartition, Checkpoint)],
) -> Result<bool, Error> {
    let admin = Admin::with_cluster(application.cluster.clone());
    for (changelog, checkpoint) in checkpoints {
        let age_ms = time::wall_clock_ms().abs_diff(checkpoint.written_ms);
        // The other half of the retention is left for the restoration.
        if retention_ms(&admin, &changelog.topic).await?.is_some_and(|retention_ms| age_ms < retention_ms / 2) {
            continue;
        }
        // A transaction marker follows the last record that a task has written.
        let marker = i64::from(application.config.is_exactly_once());
        if state_topic::offset(&admin, changelog, OffsetSpec::Latest).await? > checkpoint.offset + marker {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The effective `delete.retention.ms` of a topic, or `None` if the brokers refuse to describe it.
async fn retention_ms(admin: &Admin, topic: &str) -> Result<Option<u64>, Error> {
    match admin.describe_configs(&ConfigResource::Topic(topic.to_owned())).await {
        Ok(configs) => {
            let found = configs.into_iter().find(|config| config.name == "delete.retention.ms");
            Ok(found.and_then(|config| config.value?.parse().ok()))
        }
        Err(error) if error.is_retriable() => Err(error),
        Err(error) => {
            tracing::warn!(topic, %error, "cannot read delete.retention.ms of a changelog; a store that is behind it is restored in full");
            Ok(None)
        }
    }
}

/// When the stores of each task were last known to be up to date, in milliseconds since the Unix epoch.
#[derive(Debug, Default)]
pub(super) struct SyncTimes {
    times: BTreeMap<TaskId, i64>,
    /// The sum of the changelog positions of each task that does not run.
    positions: BTreeMap<TaskId, i64>,
}

impl SyncTimes {
    pub(super) fn get(&self, task: TaskId) -> i64 {
        self.times.get(&task).copied().unwrap_or_default()
    }

    pub(super) fn set(&mut self, task: TaskId, time_ms: i64) {
        self.times.insert(task, time_ms);
        self.positions.remove(&task);
    }

    /// Records how far a task has read its changelogs. Without progress, `end` may be from before a disconnection.
    pub(super) fn follow(&mut self, task: TaskId, position: i64, end: i64, now_ms: i64) {
        if self.positions.insert(task, position).is_some_and(|before| before < position) && position >= end {
            self.times.insert(task, now_ms);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_standby_task_is_up_to_date_only_when_it_reaches_the_end() {
        let (mut times, task) = (SyncTimes::default(), TaskId { subtopology: 0, partition: 0 });
        times.set(task, 1);
        let seen = [(5, 5, 10), (7, 9, 20), (9, 9, 30), (9, 9, 40)].map(|(position, end, now_ms)| {
            times.follow(task, position, end, now_ms);
            times.get(task)
        });
        assert_eq!(seen, [1, 1, 30, 30]);
    }
}
