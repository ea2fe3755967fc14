//! Changes of the group coordinator to the state of share partitions. Each change has two records: one before the share
//! coordinators are asked, one after.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_coordinator::group::api::{GroupAction, ShareStateRequest, ShareStateResponse, ShareStateStep, ShareTopics};
use ottla_coordinator::share::api::{ShareOperation, SharePartition, ShareRequest};
use ottla_env::{task, watch};
use ottla_protocol::{ErrorCode, Uuid};

use super::persister::Persister;
use super::session::TopicIdPartition;
use crate::groups::Groups;

/// An error with its message.
pub(crate) type Failure = (ErrorCode, Option<String>);

/// Initializes the state of new partitions, as the group coordinator asks, until the broker stops.
pub(crate) async fn run(groups: Arc<Groups>, persister: Arc<Persister>, mut stopping: watch::Receiver<bool>) {
    loop {
        let action = tokio::select! {
            biased;
            _ = stopping.wait_for(|stop| *stop) => return,
            action = groups.next_action() => action,
        };
        let GroupAction::InitializeShareState { group, epoch, topics } = action;
        let (groups, persister) = (Arc::clone(&groups), Arc::clone(&persister));
        task::spawn("initialize share state", async move {
            let offsets = partitions(&topics).map(|partition| (partition, -1)).collect();
            if let Err((code, _)) = initialize(&groups, &persister, &group, epoch, topics, offsets).await {
                tracing::debug!(%group, %code, "could not initialize the state of share partitions; retrying on a later heartbeat");
            }
        });
    }
}

/// Sets the start offsets of partitions of an empty group, which is created if necessary. Returns a code for each
/// partition.
///
/// # Errors
/// Why the group coordinator refuses.
pub(crate) async fn alter_offsets(
    groups: &Groups,
    persister: &Arc<Persister>,
    group: &str,
    topics: ShareTopics,
    offsets: BTreeMap<TopicIdPartition, i64>,
) -> Result<BTreeMap<TopicIdPartition, ErrorCode>, Failure> {
    let epoch = step(groups, group, ShareStateStep::Alter(topics.clone())).await?.epoch;
    initialize(groups, persister, group, epoch, topics, offsets).await
}

async fn initialize(
    groups: &Groups,
    persister: &Arc<Persister>,
    group: &str,
    state_epoch: i32,
    topics: ShareTopics,
    offsets: BTreeMap<TopicIdPartition, i64>,
) -> Result<BTreeMap<TopicIdPartition, ErrorCode>, Failure> {
    let operations = offsets
        .into_iter()
        .map(|(partition, start_offset)| (partition, ShareOperation::Initialize { state_epoch, start_offset }));
    let codes = ask(persister, group, operations).await;
    let succeeded = codes.values().all(|code| code.is_none());
    step(groups, group, ShareStateStep::Initialized { topics, succeeded }).await?;
    Ok(codes)
}

/// Deletes the state of topics of an empty group; `None` for all. Returns a code for each topic that had state.
///
/// # Errors
/// Why the group coordinator refuses.
pub(crate) async fn delete_state(
    groups: &Groups,
    persister: &Arc<Persister>,
    group: &str,
    topics: Option<Vec<Uuid>>,
) -> Result<BTreeMap<Uuid, ErrorCode>, Failure> {
    let topics = step(groups, group, ShareStateStep::Delete(topics)).await?.topics;
    let mut by_topic: BTreeMap<Uuid, ErrorCode> = topics.keys().map(|id| (*id, ErrorCode::None)).collect();
    let codes = ask(persister, group, partitions(&topics).map(|partition| (partition, ShareOperation::Delete))).await;
    for ((topic, _), code) in codes.into_iter().filter(|(_, code)| !code.is_none()) {
        by_topic.insert(topic, code);
    }
    let deleted: Vec<Uuid> = by_topic.iter().filter(|(_, code)| code.is_none()).map(|(id, _)| *id).collect();
    if !deleted.is_empty() {
        step(groups, group, ShareStateStep::Deleted(deleted)).await?;
    }
    Ok(by_topic)
}

/// Lets the group coordinator take a step.
async fn step(groups: &Groups, group: &str, step: ShareStateStep) -> Result<ShareStateResponse, Failure> {
    let request = ShareStateRequest { group_id: group.to_owned(), step };
    let response = groups.request(group, request).await.map_err(|code| (code, None))?;
    if response.error.is_none() { Ok(response) } else { Err((response.error, response.error_message)) }
}

async fn ask(
    persister: &Arc<Persister>,
    group: &str,
    operations: impl Iterator<Item = (TopicIdPartition, ShareOperation)>,
) -> BTreeMap<TopicIdPartition, ErrorCode> {
    let group: Arc<str> = group.into();
    let (partitions, requests): (Vec<_>, Vec<_>) = operations
        .map(|((topic_id, partition), operation)| {
            let key = SharePartition { group: Arc::clone(&group), topic_id, partition };
            ((topic_id, partition), ShareRequest { partition: key, operation })
        })
        .unzip();
    let answers = persister.ask_all(requests).await;
    partitions.into_iter().zip(answers.into_iter().map(|answer| answer.err().unwrap_or(ErrorCode::None))).collect()
}

fn partitions(topics: &ShareTopics) -> impl Iterator<Item = TopicIdPartition> {
    topics.iter().flat_map(|(id, topic)| topic.partitions.iter().map(|partition| (*id, *partition)))
}
