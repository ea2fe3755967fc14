//! Tracks when the stores of a thread's tasks were last up to date, also while no records arrive.

use std::collections::BTreeMap;

use ottla_client::admin::OffsetSpec;
use ottla_client::{Admin, TopicPartition};
use ottla_env::task;
use ottla_env::time::{self, Instant};
use tokio::sync::oneshot::{self, error::TryRecvError};

use super::StreamThread;
use crate::runtime::tasks::TaskPhase;

/// The end offsets of changelogs, each with the time before its request in milliseconds since the Unix epoch.
type Ends = BTreeMap<TopicPartition, (i64, i64)>;

/// The ends of the changelogs of standby tasks. The consumer's high watermarks may be from before a disconnection.
#[derive(Default)]
pub(super) struct StandbyEnds {
    /// An end stays until its task reaches it, so that a task with a constant lag advances, too.
    ends: Ends,
    request: Option<(oneshot::Receiver<Ends>, task::AbortOnDrop)>,
    requested_at: Option<Instant>,
}

impl StreamThread {
    /// To be called before a task starts to run, and before its time advances or is written to a checkpoint.
    pub(super) fn check_skipped_offsets(&mut self) {
        for (id, skipped) in self.changelogs.skipped() {
            self.synced.record_skipped(id, skipped, time::wall_clock_ms());
        }
    }

    pub(super) fn advance_sync_times(&mut self) {
        self.check_skipped_offsets();
        let confirmed_ms = self.member.confirmed_ms();
        self.tasks.in_phase(TaskPhase::Running).for_each(|(id, _)| self.synced.advance(id, confirmed_ms));
        self.refresh_standby_ends();
        let (changelogs, ends) = (&self.changelogs, &mut self.standby.ends);
        for (id, _) in self.tasks.in_phase(TaskPhase::Standby) {
            // A standby task does not follow the stores that are restored from a source topic.
            if self.application.subtopologies.get(&id.subtopology).is_some_and(|own| !own.source_changelogs.is_empty())
            {
                continue;
            }
            let reached = |tp| ends.get(tp).filter(|(end, _)| changelogs.position(tp) >= Some(*end)).map(|(_, at)| *at);
            // `None` is the minimum if any changelog is behind.
            if let Some(time_ms) = changelogs.partitions_of(id).map(reached).min().flatten() {
                self.synced.advance(id, time_ms);
                for tp in changelogs.partitions_of(id) {
                    ends.remove(tp);
                }
            }
        }
    }

    fn refresh_standby_ends(&mut self) {
        if let Some((response, _)) = &mut self.standby.request {
            let mut ends = match response.try_recv() {
                Err(TryRecvError::Empty) => return,
                ends => ends.unwrap_or_default(),
            };
            ends.append(&mut self.standby.ends);
            (self.standby.ends, self.standby.request) = (ends, None);
        }
        let tasks = || self.tasks.in_phase(TaskPhase::Standby).map(|(id, _)| id);
        let is_due = |id| self.standby.requested_at.is_none_or(|at| at.elapsed() >= self.synced.check_interval(id));
        if !tasks().any(is_due) {
            return;
        }
        let partitions = tasks().flat_map(|id| self.changelogs.partitions_of(id));
        let wanted = BTreeMap::from_iter(partitions.map(|tp| (tp.clone(), OffsetSpec::Latest)));
        self.standby.ends.retain(|tp, _| wanted.contains_key(tp));
        let (admin, (sender, response)) = (Admin::with_cluster(self.application.cluster.clone()), oneshot::channel());
        let request = task::spawn("streams-standby-ends", async move {
            let now_ms = time::wall_clock_ms();
            // After a failure, the times do not advance until the next request.
            let found = admin.list_offsets(&wanted).await.into_iter().flatten();
            let _ = sender.send(found.filter_map(|(tp, end)| Some((tp, (end.ok()?.offset, now_ms)))).collect());
        });
        self.standby.request = Some((response, request.abort_on_drop()));
        self.standby.requested_at = Some(Instant::now());
    }
}
