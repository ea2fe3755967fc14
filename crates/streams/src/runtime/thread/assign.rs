//! Follows the coordinator: closes tasks that it has revoked, and creates those that it has assigned.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_client::cluster::{ClusterView, Topics};
use ottla_client::streams_group::StatusCode;
use ottla_client::{Error, ErrorCode, TopicPartition};
use ottla_env::task;
use ottla_env::time::{self, Instant};

use super::StreamThread;
use crate::runtime::application::Application;
use crate::runtime::error::{RuntimeError, ThreadError};
use crate::runtime::group::{can_fix_partitions, task_ids};
use crate::runtime::metadata::OffsetTimes;
use crate::runtime::sources::Sources;
use crate::runtime::stale::{self, SyncState};
use crate::runtime::start_offsets;
use crate::runtime::tasks::{LiveTask, TaskPhase};
use crate::store::StoreFailure;
use crate::{StreamsError, Subtopology, Task, TaskId};

/// How often running tasks are compared with the partitions in the cached metadata.
const PARTITIONS_INTERVAL: Duration = Duration::from_millis(500);
/// Follows the coordinator's description of partition counts that do not match.
const REPARTITION_REMEDY: &str = "Joined topics need equal partition counts, and existing state cannot follow keys to other \
    partitions. Rebuild the state with auto.offset.reset=earliest: in SQL, terminate the query and create it again; in a \
    Streams application, use a new application.id";

impl StreamThread {
    pub(super) async fn follow_group(&mut self) -> Result<(), ThreadError> {
        if self.member.take_lost() {
            let removed = || Error::broker("the member", ErrorCode::UnknownMemberId.code(), None);
            return Err(self
                .member
                .take_failure()
                .map_or_else(removed, |error| explained(&self.application, error, self.has_fixed_partitions))
                .into());
        }
        self.heed_status()?;
        if let Some(assigned) = self.member.take_assignment().or(self.unchecked.take()) {
            if let Some(check) = self.application.after_join.as_ref().filter(|_| self.assigned.is_none())
                && !check().await.map_err(|cause| ThreadError::Fatal(RuntimeError::ShutdownRequested(cause)))?
            {
                self.unchecked = Some(assigned);
                return Ok(());
            }
            tracing::info!(thread = self.number, active = ?assigned.active, standby = ?assigned.standby, warmup = ?assigned.warmup, "new assignment");
            (self.assigned, self.is_reconciled) = (Some(assigned), false);
        }
        if !self.is_reconciled {
            self.reconcile().await?;
        }
        if self.partitions_at.elapsed() >= PARTITIONS_INTERVAL {
            self.partitions_at = Instant::now();
            Box::pin(self.add_partitions()).await?;
        }
        Ok(())
    }

    /// Gives running tasks the partitions that were added to their topics. The coordinator does not announce a
    /// partition whose task already exists.
    async fn add_partitions(&mut self) -> Result<(), ThreadError> {
        let (view, mut added) = (self.application.cluster.view(), BTreeMap::new());
        for (id, live) in self.tasks.in_phase(TaskPhase::Running) {
            let partitions = partitions_in(&view, &self.application, id).into_iter();
            added.extend(partitions.filter(|tp| !live.sources.has(tp)).map(|tp| (tp, id)));
        }
        if added.is_empty() {
            return Ok(());
        }
        let partitions = Vec::from_iter(added.keys().cloned());
        let committed = self.member.committed(&partitions).await?;
        start_offsets::prepare(&self.application, &partitions, &committed).await?;
        for (tp, id) in added {
            let Some(live) = self.tasks.live.get_mut(&id) else { continue };
            tracing::info!(task = %id, partition = %tp, "the task reads an added partition");
            if let Some(at) = committed.get(&tp) {
                let partition_ms = OffsetTimes::decode(&at.metadata).partition_ms;
                live.task.resume(&tp.topic, tp.partition, partition_ms, BTreeMap::new());
            }
            live.sources.add(tp.clone(), committed.get(&tp));
            live.sources.identify_by(&view);
            self.begin_reading(id, |source| *source == tp)?;
        }
        Ok(())
    }

    /// Waits for missing topics as long as for anything else in the cluster, and fails where waiting does not help.
    fn heed_status(&mut self) -> Result<(), ThreadError> {
        let status = self.member.status();
        let mut missing = None;
        for status in status.iter() {
            match status.code {
                StatusCode::ShutdownApplication => {
                    return Err(ThreadError::Fatal(RuntimeError::ShutdownRequested(status.detail.clone())));
                }
                StatusCode::IncorrectlyPartitionedTopics
                    if !self.has_fixed_partitions && can_fix_partitions(&self.application) =>
                {
                    tracing::info!(
                        thread = self.number,
                        detail = status.detail,
                        "joining again with fixed partition counts"
                    );
                    self.needs_fixed_partitions = true;
                }
                StatusCode::IncorrectlyPartitionedTopics => {
                    let cause = format!("{}. {REPARTITION_REMEDY}", status.detail.trim_end_matches('.'));
                    return Err(ThreadError::Fatal(RuntimeError::Topics(cause)));
                }
                StatusCode::PolicyViolation => {
                    return Err(ThreadError::Fatal(RuntimeError::Topics(status.detail.clone())));
                }
                StatusCode::MissingSourceTopics | StatusCode::MissingInternalTopics => missing = Some(&status.detail),
                _ => {}
            }
        }
        let Some(detail) = missing else {
            self.incomplete_since = None;
            return Ok(());
        };
        let since = *self.incomplete_since.get_or_insert_with(|| {
            tracing::warn!(thread = self.number, detail, "the application is waiting for topics");
            Instant::now()
        });
        match since.elapsed() < self.application.config.task_timeout {
            true => Ok(()),
            false => Err(ThreadError::Fatal(RuntimeError::Topics(detail.clone()))),
        }
    }

    /// Makes the tasks those of the assignment. What a task did is committed before another member gets it.
    async fn reconcile(&mut self) -> Result<(), ThreadError> {
        let Some(assigned) = self.assigned.clone() else { return Ok(()) };
        let active = task_ids(&assigned.active);
        let copies: BTreeSet<TaskId> = &task_ids(&assigned.standby) | &task_ids(&assigned.warmup);
        let stays = |id: &TaskId, live: &LiveTask| match live.phase {
            TaskPhase::Standby => active.contains(id) || copies.contains(id),
            TaskPhase::Created | TaskPhase::Restoring | TaskPhase::Running => active.contains(id),
        };
        let revoked: BTreeSet<TaskId> =
            self.tasks.live.iter().filter(|(id, live)| !stays(id, live)).map(|(id, _)| *id).collect();
        if !revoked.is_empty() {
            self.commit_and_checkpoint(&revoked).await?;
            // The coordinator does not take the offsets now. It cannot give the tasks to others either.
            if self.tasks.is_dirty {
                return Ok(());
            }
        }
        task::blocking_here(|| self.tasks.close(&revoked));
        self.changelogs.remove(&revoked);
        // A thread that was busy for too long has lost tasks, and does not know yet: it still has their stores open.
        let disk = self.application.disk.as_ref();
        let is_taken = |id: &TaskId| !self.tasks.live.contains_key(id) && disk.is_some_and(|disk| disk.is_open(*id));
        if active.union(&copies).any(is_taken) {
            return Ok(());
        }
        // One that is under way may have read the offsets of an earlier owner.
        self.preparation = None;
        for (ids, phase) in [(&active, TaskPhase::Created), (&copies, TaskPhase::Standby)] {
            for id in ids {
                self.create(*id, phase).await?;
            }
        }
        self.consumer.assign(self.tasks.running_partitions());
        self.member.acknowledge(assigned);
        self.is_reconciled = true;
        Ok(())
    }

    /// Creates a task, or makes a standby task an active one. Its stores stay.
    async fn create(&mut self, id: TaskId, phase: TaskPhase) -> Result<(), ThreadError> {
        if let Some(live) = self.tasks.live.get_mut(&id) {
            if (live.phase, phase) == (TaskPhase::Standby, TaskPhase::Created) {
                live.phase = TaskPhase::Created;
            }
            return Ok(());
        }
        let sources =
            Sources::new(source_partitions(&self.application, id).await?, self.application.config.max_task_idle);
        let (mut task, state) = open(&self.application, id).await?;
        task.configure(self.application.config.time_settings(self.application.has_windows));
        self.synced.insert(id, state);
        let logged = task.stores().iter().filter_map(|store| {
            let changelog = TopicPartition::new(Arc::clone(store.changelog()?), id.partition);
            Some((changelog, store.name().to_owned(), store.offset()))
        });
        self.changelogs.add(id, logged.collect::<Vec<_>>())?;
        self.tasks.live.insert(id, LiveTask { task, phase, sources, restored: BTreeMap::new() });
        Ok(())
    }
}

/// Adds the likely cause to a heartbeat error. Apache Kafka 4.4 reports no status if an internal topic has too few
/// partitions, but UNKNOWN_SERVER_ERROR.
/// It refuses fixed partition counts with `INVALID_REQUEST`, as do brokers of 0.4.0.
fn explained(application: &Application, error: Error, has_fixed_partitions: bool) -> Error {
    if has_fixed_partitions && error.code() == Some(ErrorCode::InvalidRequest) {
        let cause = format!("{error}; a source may have gained partitions. {REPARTITION_REMEDY}");
        return Error::broker("fixing the partition counts", ErrorCode::InvalidRequest.code(), Some(&cause));
    }
    let has_internal_topics =
        |found: &Subtopology| !found.changelog_topics.is_empty() || !found.repartition_source_topics.is_empty();
    if error.code() != Some(ErrorCode::UnknownServerError)
        || !application.subtopologies.values().any(has_internal_topics)
    {
        return error;
    }
    let cause = format!("this can mean that a source has gained partitions. {REPARTITION_REMEDY}");
    let group = format!("group {}", application.config.application_id);
    Error::broker(group, ErrorCode::UnknownServerError.code(), Some(&cause))
}

/// Opens the stores of a task, and deletes stale ones on disk. Also returns when they were last up to date.
async fn open(application: &Application, id: TaskId) -> Result<(Task, SyncState), ThreadError> {
    let now_ms = time::wall_clock_ms();
    let new = || {
        let (config, globals) = (Arc::clone(&application.task_config), Arc::clone(&application.globals));
        task::blocking_here(|| Task::new(&application.topology, id, config, globals, now_ms))
    };
    identify_sources(application, id).await?;
    let opened = match new() {
        // Some stores read their rows at once. Opening a corrupt one again deletes it.
        Err(StreamsError::Start { cause, .. }) if cause.is::<StoreFailure>() => new(),
        opened => opened,
    }?;
    let stores = stale::logged_stores(application, &opened);
    let (stale, state) = Box::pin(stale::check(application, stores)).await?;
    let Some(disk) = application.disk.as_ref().filter(|_| !stale.is_empty()) else { return Ok((opened, state)) };
    tracing::info!(task = %id, stores = ?stale, "the on-disk stores are stale and will be restored");
    let removed = task::blocking_here(|| {
        drop(opened);
        stale.iter().try_for_each(|store| disk.remove_store(id, store))
    });
    removed.map_err(|error| ThreadError::Fatal(RuntimeError::StateDirectory(Arc::new(error))))?;
    Ok((new()?, state))
}

/// Deletes the stores whose changelog is a source topic that was deleted and created again.
async fn identify_sources(application: &Application, id: TaskId) -> Result<(), ThreadError> {
    let (Some(disk), Some(found)) = (&application.disk, application.subtopologies.get(&id.subtopology)) else {
        return Ok(());
    };
    for (store, topic) in &found.source_changelogs {
        application.cluster.refresh(Topics::Used, false).await?;
        let view = application.cluster.topic(topic, false, application.cluster.config().default_api_timeout).await?;
        let recorded = task::blocking_here(|| disk.set_source(id, store, &view.id.to_string()));
        recorded.map_err(|error| ThreadError::Fatal(RuntimeError::StateDirectory(Arc::new(error))))?;
    }
    Ok(())
}

/// The source and repartition topics that a task reads.
fn input_topics(application: &Application, id: TaskId) -> impl Iterator<Item = &String> {
    application.subtopologies.get(&id.subtopology).into_iter().flat_map(|found| {
        found.source_topics.iter().chain(found.repartition_source_topics.iter().map(|topic| &topic.name))
    })
}

/// The source partitions of a task. Topics that are not joined may have fewer partitions than there are tasks.
fn partitions_in(view: &ClusterView, application: &Application, id: TaskId) -> Vec<TopicPartition> {
    let topics = input_topics(application, id).filter_map(|topic| view.topic(topic));
    let topics = topics.filter(|topic| topic.partition(id.partition).is_some());
    topics.map(|topic| TopicPartition::new(Arc::clone(&topic.name), id.partition)).collect()
}

/// The source partitions of a new task.
async fn source_partitions(application: &Application, id: TaskId) -> Result<Vec<TopicPartition>, ThreadError> {
    let (cluster, mut partitions) = (&application.cluster, Vec::new());
    // The coordinator can know an added partition before this instance does.
    if partitions_in(&cluster.view(), application, id).is_empty() {
        input_topics(application, id).for_each(|topic| cluster.use_topic(topic));
        cluster.refresh(Topics::Used, false).await?;
    }
    for topic in input_topics(application, id) {
        let view = cluster.topic(topic, false, cluster.config().default_api_timeout).await?;
        if view.partition(id.partition).is_some() {
            partitions.push(TopicPartition::new(Arc::clone(&view.name), id.partition));
        }
    }
    Ok(partitions)
}
