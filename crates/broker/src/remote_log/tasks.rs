//! Gives each tiered partition the tasks of its role, and deletes the remote log of a deleted topic.
//!
//! ```text
//!   metadata ──> changed ──> roles of all tiered partitions ──┬─ begins to lead: copies, expiration
//!                                                             ├─ begins to follow: learns how far the leader copied
//!                                                             ├─ its election is deferred: election
//!                                                             ├─ topic deleted: deleted_topics
//!                                                             └─ remote.storage.enable=false with
//!                                                                remote.log.delete.on.disable=true: the leader deletes the
//!                                                                remote segments, and no role begins here before that ended
//! ```

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use futures_util::future::join3;
use ottla_env::log_limit::LogLimit;
use ottla_env::task::{self, JoinHandle};
use ottla_env::{supervisor, time, watch};
use ottla_metadata::MetadataImage;
use ottla_protocol::Uuid;
use ottla_remote_log::{RemoteLogSegmentMetadata, TopicIdPartition};
use ottla_storage::removal::remote::DeleteReason;

use super::copy::millis;
use super::disabled::{self, Obsolete};
use super::leading::Leading;
use super::metadata::id_of;
use super::problems::Problem;
use super::{RemoteLogManager, copy, deleted_topics, election, expiration, keys};
use crate::broker_context::BrokerContext;
use crate::replica::manager::ReplicaManager;
use crate::replica::partition::Partition;

static FAILED: LogLimit = LogLimit::new();

/// Attempts to delete the remote log of a topic that has left remote storage.
const DELETE_ATTEMPTS: u32 = 10;

/// What this broker does for a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Role {
    Leader {
        leader_epoch: i32,
        copies: bool,
    },
    /// The election of this replica is deferred.
    Elected {
        leader_epoch: i32,
    },
    Follower,
    /// It leads a partition whose topic has left remote storage.
    Disabled {
        leader_epoch: i32,
    },
}

impl Role {
    fn is_tiered(self) -> bool {
        !matches!(self, Self::Disabled { .. })
    }
}

/// A tiered partition with the task of its role.
#[derive(Debug)]
struct Tiered {
    role: Role,
    partition: Arc<Partition>,
    stopping: watch::Sender<bool>,
    task: JoinHandle<()>,
}

impl Tiered {
    /// Ends the task. A copy that has begun is finished.
    fn stop(&self) {
        self.stopping.send_replace(true);
    }
}

/// Topic id and number of a partition.
type PartitionId = (Uuid, i32);

/// The tiered partitions of this broker.
#[derive(Debug, Default)]
struct Partitions {
    by_id: BTreeMap<PartitionId, Tiered>,
    /// Remote logs that this broker deletes. Each deletion holds the other reference until its end.
    deletions: BTreeMap<PartitionId, Weak<()>>,
    /// What this broker may delete as the leader, for as long as the topic stays disabled.
    obsolete: BTreeMap<PartitionId, Obsolete>,
}

impl Partitions {
    fn has_task(&self, id: &TopicIdPartition) -> bool {
        let id = (id.topic_id, id.partition);
        self.by_id.contains_key(&id) || self.deletions.contains_key(&id)
    }
}

/// Runs the tasks of all tiered partitions until `stopping`.
pub(crate) async fn run(
    context: Arc<BrokerContext>,
    replicas: Arc<ReplicaManager>,
    manager: Arc<RemoteLogManager>,
    mut stopping: watch::Receiver<bool>,
) {
    let interval = millis(context.config.remote_log_manager_task_interval_ms);
    let mut partitions = Partitions::default();
    supervisor::spawn("remote log files", maintain_files(Arc::clone(&context), Arc::clone(&manager), stopping.clone()));
    // This loop serves all log directories, so it uses no file, and no lock that is held during a file operation.
    loop {
        update(&context, &replicas, &manager, &mut partitions);
        begin_deletions(&context, &manager, &mut partitions, &stopping);
        partitions.by_id.values().for_each(|tiered| report_config(&manager, &tiered.partition));
        manager.problems.expire(|id| partitions.has_task(id));
        manager.reads.expire();
        manager.ahead.expire();
        tokio::select! {
            biased;
            _ = stopping.wait_for(|stop| *stop) => break,
            // Some partitions come online without a change of the metadata.
            _ = time::timeout(interval, manager.changed.woken()) => {}
        }
    }
    partitions.by_id.values().for_each(Tiered::stop);
}

/// Keeps the index cache and the list of pending deletions up to date, which are in the first log directory.
async fn maintain_files(
    context: Arc<BrokerContext>,
    manager: Arc<RemoteLogManager>,
    mut stopping: watch::Receiver<bool>,
) {
    let interval = millis(context.config.remote_log_manager_task_interval_ms);
    loop {
        let max_bytes = context.dynamic_config.load().remote_log_index_file_cache_total_size_bytes;
        let manager = Arc::clone(&manager);
        let work = move || {
            manager.indexes.expire(max_bytes);
            manager.deleted_topics.save();
        };
        task::blocking("remote log files", work).await;
        if time::timeout(interval, stopping.wait_for(|stop| *stop)).await.is_ok() {
            return;
        }
    }
}

/// Starts a task for each partition of a deleted topic whose other tasks have ended.
fn begin_deletions(
    context: &Arc<BrokerContext>,
    manager: &Arc<RemoteLogManager>,
    partitions: &mut Partitions,
    stopping: &watch::Receiver<bool>,
) {
    for (id, last_leader) in manager.deleted_topics.pending() {
        if context.image().topics.by_id(id.topic_id).is_some() {
            tracing::warn!(topic = %id.topic, partition = id.partition,
                "a deleted topic is in the cluster metadata again; keeping its remaining remote segments");
            manager.deleted_topics.remove(&id);
        } else if !partitions.has_task(&id) {
            let running = Arc::new(());
            partitions.deletions.insert((id.topic_id, id.partition), Arc::downgrade(&running));
            let (context, manager, mut stopping) = (Arc::clone(context), Arc::clone(manager), stopping.clone());
            task::spawn("delete a remote log", async move {
                tokio::select! {
                    biased;
                    _ = stopping.wait_for(|stop| *stop) => {}
                    () = deleted_topics::run(&context, &manager, &id, last_leader) => {}
                }
                drop(running);
            });
        }
    }
}

/// Reports the remote part of a log whose topic is not tiered.
fn report_config(manager: &RemoteLogManager, partition: &Partition) {
    let log = partition.log();
    let offsets = || format!("offsets {} to {}", log.log_start_offset(), log.local_log_start_offset() - 1);
    manager.problems.set(&id_of(partition), Problem::NotEnabled, log.lacks_remote_config().then(offsets));
}

fn role_of(image: &MetadataImage, partition: &Partition) -> Option<Role> {
    if let Some(leader_epoch) = partition.deferred_epoch() {
        return Some(Role::Elected { leader_epoch });
    }
    let log = partition.log();
    if !log.is_remote() {
        let leader_epoch = partition.epoch_as_leader().filter(|_| disabled::is_disabled(image, &partition.topic))?;
        return Some(Role::Disabled { leader_epoch });
    }
    let copies = log.config().remote.is_some_and(|remote| !remote.copy_disable);
    Some(partition.epoch_as_leader().map_or(Role::Follower, |leader_epoch| Role::Leader { leader_epoch, copies }))
}

/// Compares the roles with the running tasks.
fn update(
    context: &Arc<BrokerContext>,
    replicas: &Arc<ReplicaManager>,
    manager: &Arc<RemoteLogManager>,
    partitions: &mut Partitions,
) {
    let Partitions { by_id, deletions, obsolete } = partitions;
    let (online, image) = (replicas.online(), context.image());
    let mut wanted: BTreeMap<_, _> = online.iter().filter_map(|p| Some((p.id(), (p, role_of(&image, p)?)))).collect();
    obsolete
        .retain(|(id, _), _| image.topics.by_id(*id).is_some_and(|topic| disabled::is_disabled(&image, &topic.name)));
    let is_gone = |id: &PartitionId, old: &mut Tiered| {
        wanted.get(id).is_none_or(|(_, role)| old.role.is_tiered() && !role.is_tiered())
    };
    for (id, tiered) in by_id.extract_if(.., is_gone) {
        tiered.stop();
        if let Some(deletion) = end(context, replicas, manager, tiered, obsolete) {
            deletions.insert(id, deletion);
        }
    }
    deletions.retain(|_, deletion| deletion.strong_count() > 0);
    // A topic may use remote storage again before its old segments are deleted.
    wanted.retain(|id, _| !deletions.contains_key(id));
    let (mut leaders, mut followers) = (Vec::new(), Vec::new());
    for (id, (partition, role)) in wanted {
        let known = by_id.get(&id);
        if known.is_some_and(|known| known.role == role && Arc::ptr_eq(&known.partition, partition)) {
            continue;
        }
        known.inspect(|known| known.stop());
        manager.problems.clear(&id_of(partition));
        if matches!(role, Role::Elected { .. }) {
            // Load the metadata again: a replica that was cut off may not know the last segments.
            manager.metadata.on_stop_partitions(&[id_of(partition)]);
        }
        if role == Role::Follower { &mut followers } else { &mut leaders }.push(id_of(partition));
        let obsolete = obsolete.get(&id).cloned().unwrap_or_default();
        by_id.insert(id, begin(context, replicas, manager, partition, role, obsolete));
    }
    if !leaders.is_empty() || !followers.is_empty() {
        manager.metadata.on_partition_leadership_changes(&leaders, &followers);
    }
}

fn begin(
    context: &Arc<BrokerContext>,
    replicas: &Arc<ReplicaManager>,
    manager: &Arc<RemoteLogManager>,
    partition: &Arc<Partition>,
    role: Role,
    obsolete: Obsolete,
) -> Tiered {
    let (stopping, stopped) = watch::channel(false);
    let (context, manager, id) = (Arc::clone(context), Arc::clone(manager), id_of(partition));
    let partition = Arc::clone(partition);
    let task = match role {
        Role::Leader { leader_epoch, copies } => {
            let partition = Arc::clone(&partition);
            let leading = Leading { context, manager, partition, id, leader_epoch, stopped, known: None };
            supervisor::spawn("remote log leader", lead(leading, copies))
        }
        Role::Elected { leader_epoch } => {
            let partition = Arc::clone(&partition);
            let leading = Leading { context, manager, partition, id, leader_epoch, stopped, known: None };
            supervisor::spawn("remote log election", election::run(leading, Arc::clone(replicas)))
        }
        Role::Disabled { leader_epoch } => {
            let partition = Arc::clone(&partition);
            let leading = Leading { context, manager, partition, id, leader_epoch, stopped, known: None };
            supervisor::spawn("delete a remote log", disabled::run(leading, obsolete))
        }
        Role::Follower => {
            supervisor::spawn("remote log follower", follow(context, manager, Arc::clone(&partition), id, stopped))
        }
    };
    Tiered { role, partition, stopping, task }
}

/// Takes over the log of a partition that this broker leads. Then copies its segments, and deletes those that expire.
async fn lead(mut leading: Leading, copies: bool) {
    election::checkpoint(&leading).await;
    if !leading.is_ready().await {
        return;
    }
    let mut failures = 0;
    // Without the leader epochs of the remote part, its segments would not count as part of the log.
    while let Err(cause) = leading.log().await {
        leading.manager.note_copies(&leading.id, Some(&cause));
        if let Some(suppressed) = FAILED.allow("take over") {
            tracing::warn!(topic = %leading.id.topic, partition = leading.id.partition, %cause, suppressed,
                "could not take over the remote log; retrying");
        }
        let pause = copy::retry_pause(&leading.context.config, failures);
        if leading.ends_within(pause).await {
            return;
        }
        failures += 1;
    }
    let (copying, manager, id) = (leading.clone(), Arc::clone(&leading.manager), leading.id.clone());
    manager.note_copies(&id, None);
    let copying = async move {
        if copies {
            copy::run(copying).await;
        }
    };
    join3(copying, keys::run(leading.clone()), expiration::run(leading)).await;
    manager.problems.clear(&id);
}

/// Lets local retention of a follower delete what its leader has copied. Kafka class: `RLMFollowerTask`.
async fn follow(
    context: Arc<BrokerContext>,
    manager: Arc<RemoteLogManager>,
    partition: Arc<Partition>,
    id: TopicIdPartition,
    mut stopped: watch::Receiver<bool>,
) {
    let interval = millis(context.config.remote_log_manager_task_interval_ms);
    let following = async {
        manager.metadata.ready(&id).await;
        loop {
            if let Err(cause) = manager.follow_copies(&id, &partition.log()) {
                tracing::debug!(topic = %id.topic, partition = id.partition, %cause, "could not follow the remote log");
            }
            time::sleep(interval).await;
        }
    };
    tokio::select! {
        biased;
        _ = stopped.wait_for(|stop| *stop) => {}
        () = following => {}
    }
}

/// Ends the remote log of a partition that left this broker, or that does not use remote storage any more. Returns what
/// lives as long as the deletion of its remote segments.
fn end(
    context: &Arc<BrokerContext>,
    replicas: &ReplicaManager,
    manager: &Arc<RemoteLogManager>,
    tiered: Tiered,
    obsolete: &mut BTreeMap<PartitionId, Obsolete>,
) -> Option<Weak<()>> {
    let Tiered { role, partition, task, .. } = tiered;
    let (id, image) = (id_of(&partition), context.image());
    let is_here = replicas.find(&id.topic, id.partition).is_ok_and(|now| Arc::ptr_eq(&now, &partition));
    let is_disabled = is_here && disabled::is_disabled(&image, &id.topic);
    if is_disabled && role.is_tiered() {
        let segments = manager.metadata.list_remote_log_segments(&id).unwrap_or_default();
        obsolete.insert(partition.id(), Arc::new(segments.iter().map(|segment| segment.id.id).collect()));
    }
    let is_deleted = image.topics.by_id(id.topic_id).is_none();
    let (Role::Leader { leader_epoch, .. } | Role::Elected { leader_epoch }) = role else {
        manager.metadata.on_stop_partitions(&[id]);
        return None;
    };
    if !is_deleted && !is_disabled {
        manager.metadata.on_stop_partitions(&[id]);
        return None;
    }
    let (_, stopped) = watch::channel(false);
    let (context, manager) = (Arc::clone(context), Arc::clone(manager));
    let leading = Leading { context, manager, partition, id, leader_epoch, stopped, known: None };
    let reason = DeleteReason::Disabled { delete_on_disable: is_disabled };
    let running = Arc::new(());
    let deletion = Arc::downgrade(&running);
    task::spawn("delete a remote log", async move {
        // Only segments that exist now: another leader may copy new ones soon, if the topic uses remote storage again.
        // `deleted_topics` deletes those of a deleted topic after this task.
        let segments = if is_deleted { Vec::new() } else { mark_deleted(&leading, reason).await };
        // A copy that has begun ends before its segment is deleted.
        let _ended = task.await;
        if !is_deleted {
            delete_all(&leading, segments, reason).await;
        }
        leading.manager.metadata.on_stop_partitions(std::slice::from_ref(&leading.id));
        drop(running);
        leading.manager.changed.wake();
    });
    Some(deletion)
}

/// Marks the segments of a partition as deleted, and returns them.
async fn mark_deleted(leading: &Leading, reason: DeleteReason) -> Vec<Arc<RemoteLogSegmentMetadata>> {
    let Leading { manager, id, .. } = leading;
    manager.metadata.ready(id).await;
    let segments = manager.metadata.list_remote_log_segments(id).unwrap_or_default();
    // No replica may rely on these segments any more, however long their deletion takes.
    disabled::mark(manager, &segments, reason).await;
    segments
}

/// Deletes segments. [`disabled::run`] deletes what is left after the last attempt, or after this broker has stopped.
async fn delete_all(leading: &Leading, mut left: Vec<Arc<RemoteLogSegmentMetadata>>, reason: DeleteReason) {
    let Leading { id, context, .. } = leading;
    for attempt in 1..=DELETE_ATTEMPTS {
        let mut failed = Vec::new();
        for segment in left {
            if let Err(cause) = leading.manager.delete_and_report(&segment, reason).await {
                if let Some(suppressed) = FAILED.allow("delete") {
                    tracing::warn!(topic = %id.topic, partition = id.partition, segment = %segment.id.id, attempt, %cause, suppressed,
                        "could not delete a segment of a topic that has left remote storage");
                }
                failed.push(segment);
            }
        }
        if failed.is_empty() {
            tracing::info!(topic = %id.topic, partition = id.partition, "deleted the remote log");
            return;
        }
        left = failed;
        time::sleep(millis(context.config.remote_log_manager_task_retry_backoff_max_ms)).await;
    }
}
