//! Deletes records of repartition topics that are processed: their topics keep records for ever otherwise.
//! The same holds for expired windows in changelogs.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_client::{Admin, Cluster, Error, OffsetAndMetadata, TopicPartition};
use ottla_env::task;
use ottla_env::time::{self, Instant};
use ottla_protocol::Uuid;

use super::StreamThread;
use crate::runtime::retention::delete_records;
use crate::runtime::tasks::TaskPhase;
use crate::runtime::window_changelogs::delete_expired;

/// The time between two purges while space is scarce.
const URGENT_INTERVAL: Duration = Duration::from_secs(1);

impl StreamThread {
    /// Whether space is scarce, and committed records can be deleted.
    pub(super) fn is_purge_urgent(&self) -> bool {
        self.has_unpurged
            && self.purged_at.elapsed() >= URGENT_INTERVAL
            && self.application.config.throttle.as_ref().is_some_and(|throttle| throttle.rest().is_tight)
    }

    /// Deletes the records before committed offsets, as often as `repartition.purge.interval.ms` says.
    pub(super) fn purge_if_due(&mut self, committed: &BTreeMap<TopicPartition, OffsetAndMetadata>) {
        self.has_unpurged = true;
        if self.purged_at.elapsed() < self.application.config.repartition_purge_interval && !self.is_purge_urgent() {
            return;
        }
        (self.purged_at, self.has_unpurged) = (Instant::now(), false);
        self.purge_changelogs();
        let repartition = self.application.subtopologies.values().flat_map(|found| &found.repartition_source_topics);
        let topics: Vec<&str> = repartition.map(|topic| topic.name.as_str()).collect();
        let processed = committed.iter().filter(|(tp, at)| at.offset > 0 && topics.contains(&&*tp.topic));
        let processed: BTreeMap<_, _> = processed.map(|(tp, at)| (tp.clone(), at.offset)).collect();
        if !processed.is_empty() {
            drop(task::spawn(
                "streams-purge",
                purge(self.application.cluster.clone(), processed, self.consumer.topic_ids()),
            ));
        }
    }

    fn purge_changelogs(&self) {
        let (changelogs, now_ms) = (&self.application.window_changelogs, time::wall_clock_ms());
        let running = self.tasks.in_phase(TaskPhase::Running);
        let expired = BTreeMap::from_iter(
            running
                .flat_map(|(_, live)| changelogs.lock().expired(&live.task, now_ms, |tp| self.collector.written(tp))),
        );
        if !expired.is_empty() {
            let admin = Admin::with_cluster(self.application.cluster.clone());
            drop(task::spawn("streams-purge", delete_expired(admin, changelogs.clone(), expired)));
        }
    }
}

/// A failure costs space until the next time.
async fn purge(cluster: Cluster, processed: BTreeMap<TopicPartition, i64>, read: BTreeMap<TopicPartition, Uuid>) {
    let failed = |error: &Error| tracing::warn!(%error, "cannot delete processed records of a repartition topic");
    match delete_records(&Admin::with_cluster(cluster), processed, &read).await {
        Ok(outcomes) => outcomes.values().filter_map(|outcome| outcome.as_ref().err()).for_each(failed),
        Err(error) => failed(&error),
    }
}
