//! The way of an active task to its first record: committed offsets, ends of changelogs, stores, processors.
//!
//! ```text
//!   Created ──Preparation──> Restoring ──changelogs read──> Running
//! ```
//!
//! The offsets come first. They are final when the transaction of the last owner is over, and then the changelogs have
//! all that belongs to them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_client::admin::OffsetSpec;
use ottla_client::cluster::{ClusterView, Topics};
use ottla_client::streams_group::Member;
use ottla_client::{Admin, ConsumerRecord, Error, OffsetAndMetadata, TopicPartition, state_topic};
use ottla_env::task;

use super::{StreamThread, abandoned};
use crate::TaskId;
use crate::runtime::application::Application;
use crate::runtime::error::ThreadError;
use crate::runtime::tasks::TaskPhase;
use crate::runtime::{start_offsets, watermark, window_changelogs};

/// What the cluster knows about new tasks.
pub(super) struct Found {
    tasks: BTreeSet<TaskId>,
    /// The topics to which the offsets belong.
    view: Arc<ClusterView>,
    committed: BTreeMap<TopicPartition, OffsetAndMetadata>,
    /// Ends of changelogs.
    ends: BTreeMap<TopicPartition, i64>,
}

/// Finds the offsets of new tasks, while the others go on.
pub(super) type Preparation = task::JoinHandle<Result<Found, Error>>;

/// Waits for the end of a preparation; for ever if there is none.
pub(super) async fn finished(preparation: &mut Option<Preparation>) -> Result<Found, Error> {
    let Some(handle) = preparation else { return std::future::pending().await };
    let found = handle.await.unwrap_or(Err(Error::Closed));
    *preparation = None;
    found
}

async fn find(
    application: Arc<Application>,
    member: Arc<Member>,
    tasks: BTreeSet<TaskId>,
    sources: Vec<TopicPartition>,
    changelogs: Vec<TopicPartition>,
) -> Result<Found, Error> {
    if application.config.is_exactly_once() {
        abandoned::abort(&application).await;
    }
    let admin = Admin::with_cluster(application.cluster.clone());
    for topic in BTreeSet::from_iter(changelogs.iter().map(|tp| &tp.topic)) {
        window_changelogs::retain(&application, &admin, topic).await;
    }
    if application.has_windows && application.config.watermark_enable {
        // After a failure, which the periodic poll reports, tasks assume that they need a watermark.
        let _ = Box::pin(watermark::poll::count_partitions(&application, &admin)).await;
    }
    sources.iter().for_each(|tp| application.cluster.use_topic(&tp.topic));
    let view = Box::pin(application.cluster.refresh(Topics::Used, false)).await?;
    let committed = match sources.is_empty() {
        true => BTreeMap::new(),
        false => member.committed(&sources).await?,
    };
    Box::pin(start_offsets::prepare(&application, &sources, &committed)).await?;
    state_topic::await_confirmed_leaders(&admin, &changelogs).await?;
    // Not only up to the last stable offset: records of a transaction that is being committed count.
    let wanted = changelogs.iter().map(|tp| (tp.clone(), OffsetSpec::Latest)).collect();
    let mut ends = BTreeMap::new();
    for (tp, end) in admin.list_offsets(&wanted).await? {
        ends.insert(tp, end?.offset);
    }
    if application.has_windows {
        let view = Box::pin(application.cluster.refresh(Topics::Used, false)).await?;
        application.window_changelogs.lock().begin(&changelogs, &view);
    }
    Ok(Found { tasks, view, committed, ends })
}

impl StreamThread {
    /// Moves new tasks on. Returns whether one has begun to run.
    pub(super) async fn start_tasks(&mut self) -> Result<bool, ThreadError> {
        if self.preparation.as_ref().is_some_and(Preparation::is_finished) {
            let found = finished(&mut self.preparation).await?;
            self.prepared(found)?;
        }
        if self.preparation.is_none() {
            self.prepare();
        }
        self.check_skipped_offsets();
        let restoring: Vec<TaskId> = self.tasks.in_phase(TaskPhase::Restoring).map(|(id, _)| id).collect();
        let complete = match restoring.is_empty() {
            true => BTreeMap::new(),
            false => self.changelogs.take_complete(restoring),
        };
        let any = !complete.is_empty();
        for (id, restored) in complete {
            if let Some(live) = self.tasks.live.get_mut(&id) {
                live.restored = restored;
            }
            task::blocking_here(|| self.tasks.start(id)).map_err(ThreadError::Fatal)?;
            self.begin_reading(id, |_| true)?;
            tracing::info!(thread = self.number, task = %id, "the task is running");
        }
        Ok(any)
    }

    fn prepare(&mut self) {
        let created: BTreeSet<TaskId> = self.tasks.in_phase(TaskPhase::Created).map(|(id, _)| id).collect();
        if created.is_empty() {
            return;
        }
        let (mut sources, mut changelogs) = (Vec::new(), Vec::new());
        for (id, live) in self.tasks.in_phase(TaskPhase::Created) {
            sources.extend(live.sources.partitions().cloned());
            changelogs.extend(self.changelogs.partitions_of(id).cloned());
        }
        let (application, member) = (Arc::clone(&self.application), Arc::clone(&self.member));
        let found = find(application, member, created, sources, changelogs);
        self.preparation = Some(task::spawn("streams-offsets", found));
    }

    /// Restores the stores of new tasks.
    pub(super) fn prepared(&mut self, found: Found) -> Result<(), ThreadError> {
        for id in found.tasks {
            let is_stale = |tp| found.ends.get(tp).is_some_and(|end| self.changelogs.is_stale(tp, *end));
            if self.changelogs.partitions_of(id).any(is_stale) {
                self.delete_stores(id)?;
                continue;
            }
            let Some(live) = self.tasks.live.get_mut(&id).filter(|live| live.phase == TaskPhase::Created) else {
                continue;
            };
            live.begin(&found.committed);
            live.sources.identify_by(&found.view);
            live.phase = TaskPhase::Restoring;
            for tp in self.changelogs.partitions_of(id).cloned().collect::<Vec<_>>() {
                self.collector.forget_written(&tp);
                self.changelogs.restore_to(&tp, found.ends.get(&tp).copied().unwrap_or(0));
            }
            // The changelog of a table can be its source topic. The task processes again what is not committed.
            let stores = self.application.subtopologies.get(&id.subtopology).map(|found| &found.source_changelogs);
            for (store, topic) in stores.into_iter().flatten() {
                let tp = TopicPartition::new(topic.as_str(), id.partition);
                let end = found.committed.get(&tp).map_or(0, |at| at.offset);
                // A store is ahead if the offsets of the group were reset.
                let from = Some(live.task.store(store)?.offset()).filter(|offset| *offset <= end).unwrap_or(0);
                self.changelogs.add(id, [(tp.clone(), store.clone(), from)])?;
                self.changelogs.restore_to(&tp, end);
            }
        }
        Ok(())
    }

    /// Reads the new sources of a task from their committed offsets on.
    pub(super) fn begin_reading(
        &mut self,
        id: TaskId,
        is_new: impl Fn(&TopicPartition) -> bool,
    ) -> Result<(), ThreadError> {
        self.consumer.assign(self.tasks.running_partitions());
        let Some(live) = self.tasks.live.get_mut(&id) else { return Ok(()) };
        let positions = live.sources.positions().filter(|(tp, _)| is_new(tp));
        for (tp, offset) in Vec::from_iter(positions.map(|(tp, offset)| (tp.clone(), offset))) {
            live.sources.set_initial_partitions(&tp, start_offsets::initial_partitions(&self.application, &tp.topic));
            match offset {
                Some(offset) => self.consumer.seek(&tp, offset)?,
                None => start_offsets::seek(&self.application, &mut self.consumer, &tp).map_err(ThreadError::Fatal)?,
            }
            // The topic can be recreated before the first fetch, for example during a restoration or a pause.
            if let Some((cluster_id, topic_id)) = live.sources.identity(&tp) {
                self.consumer.expect_topic(&tp, cluster_id, *topic_id);
            }
        }
        Ok(())
    }

    /// Reads changelogs.
    pub(super) async fn restore(&mut self, timeout: Duration) -> Result<bool, ThreadError> {
        if self.changelogs.is_empty() {
            return Ok(false);
        }
        let records = self.changelogs.poll(timeout).await?;
        let is_busy = !records.is_empty();
        self.apply_restored(records)?;
        Ok(is_busy)
    }

    pub(super) fn apply_restored(&mut self, records: Vec<ConsumerRecord>) -> Result<(), ThreadError> {
        if records.is_empty() {
            return Ok(());
        }
        self.application.metrics.restored.add(records.len() as u64);
        let (changelogs, tasks, mut partitions) = (&self.changelogs, &mut self.tasks, BTreeSet::new());
        let apply = || {
            let mut records = records.into_iter().peekable();
            while let Some(tp) = records.peek().map(ConsumerRecord::topic_partition) {
                let run = std::iter::from_fn(|| {
                    records.next_if(|next| next.partition == tp.partition && next.topic == tp.topic)
                });
                match changelogs.target(&tp) {
                    Some((task, store, end)) if tasks.live.contains_key(&task) => {
                        tasks.restore(task, store, run.filter(|record| record.offset < end))?;
                    }
                    Some(_) | None => run.for_each(drop),
                }
                partitions.insert(tp);
            }
            tasks.count_memory()
        };
        task::blocking_here(apply).map_err(ThreadError::Fatal)?;
        partitions.iter().for_each(|tp| self.changelogs.tell(tp));
        Ok(())
    }
}
