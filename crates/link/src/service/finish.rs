//! Makes mirror topics writable after a promotion or failover. Does not use the source.
//!
//! The final status of a partition is stored after its copy is fenced and before its transactions are aborted. It is
//! never replaced, so the report is the same however often the steps are repeated.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::Context as _;
use ottla_env::time;
use ottla_metadata::image::{NO_LEADER, TopicImage};

use super::coordinator::{Coordinator, note};
use super::mirrors;
use super::store::{Key, Value};
use crate::catalog::{self, Note, NoteKind};
use crate::status::{AbortedTransaction, PartitionStatus, Status};
use crate::target::{MirrorPartition, PRODUCER_ID_SHIFT, PartitionState, Target};

/// How long unavailable group coordinators may delay a failover.
const RENEWAL_TIMEOUT: Duration = Duration::from_secs(10);
const NOT_RENEWED: &str =
    "not all offsets could be committed again, so some may expire before offsets.retention.minutes has passed";

pub(super) async fn release_topics(coordinator: &Coordinator<'_>, notes: &mut Vec<Note>) -> anyhow::Result<()> {
    let image = coordinator.running.image();
    let mut topics = mirrors(&image, &coordinator.running.owner);
    topics.retain(|topic| coordinator.link.definition.releases(topic.id));
    for topic in topics.extract_if(.., |topic| topic.partitions.values().any(|p| p.leader == NO_LEADER)) {
        notes.push(note(NoteKind::Failed, &topic.name, "becomes writable when all its partitions have a leader"));
    }
    if topics.is_empty() {
        return Ok(());
    }
    if !matches!(time::timeout(RENEWAL_TIMEOUT, Box::pin(renew_offsets(coordinator, &topics))).await, Ok(Ok(()))) {
        let (running, note) = (coordinator.running, Note::skipped("groups", NOT_RENEWED));
        let mut stored = running.store.notes(&running.id);
        stored.retain(|known| *known != note);
        stored.insert(0, note);
        running.store.put(vec![(Key::Notes(running.id.clone()), Value::Notes(stored))]).await?;
    }
    let status = coordinator.status().await?;
    if release(coordinator, &topics, &status).await.is_err() {
        // A topic without enough replicas must not keep the others read-only.
        for topic in topics {
            if let Err(error) = release(coordinator, &[topic], &status).await {
                notes.push(note(NoteKind::Failed, &topic.name, format!("cannot make it writable: {error:#}")));
            }
        }
    }
    Ok(())
}

/// Gives the offsets in these topics a full retention period, as if their consumers had just stopped.
async fn renew_offsets(coordinator: &Coordinator<'_>, topics: &[&TopicImage]) -> anyhow::Result<()> {
    let names: BTreeSet<&str> = topics.iter().map(|topic| &*topic.name).collect();
    let (filter, mut notes) = (coordinator.link.definition.selection.compile()?, Vec::new());
    let mut groups = catalog::read_groups(&coordinator.target, &filter, &mut notes).await?;
    groups.iter_mut().for_each(|group| group.offsets.retain(|at| names.contains(at.topic.as_str())));
    catalog::renew_offsets(&coordinator.target, &groups).await?;
    anyhow::ensure!(notes.iter().all(|note| note.kind != NoteKind::Failed), "a group is unavailable");
    Ok(())
}

async fn release(coordinator: &Coordinator<'_>, topics: &[&TopicImage], status: &Status) -> anyhow::Result<()> {
    let running = coordinator.running;
    let target = Target::new(coordinator.target.cluster().clone(), &running.owner);
    let names: Vec<String> = topics.iter().map(|topic| topic.name.to_string()).collect();
    let logs = target.fence(&names).await?;
    running.store.refresh().await?;
    let (image, mut records) = (running.image(), Vec::new());
    for (partition, log) in logs {
        let topic_id = image.topics.by_name(&partition.topic).context("the topic was deleted")?.id;
        let index = partition.partition;
        if running.store.final_status(&running.id, topic_id, index).is_none() {
            let reported = status.topic(&partition.topic).and_then(|topic| topic.partitions.get(index as usize));
            let reported = reported.filter(|reported| reported.source_end.is_some()).cloned();
            let last = reported.unwrap_or_else(|| running.partition_status(&MirrorPartition { topic_id, partition }));
            let key = Key::Final(running.id.clone(), topic_id.to_string(), index);
            records.push((key, Value::Final(final_status(last, &log))));
        }
    }
    running.store.put(records).await?;
    target.finish(&names).await?;
    tracing::info!(event = "link_topics_writable", link = running.name, topics = names.len(), "made topics writable");
    Ok(())
}

fn final_status(last: PartitionStatus, log: &PartitionState) -> PartitionStatus {
    let aborted = log.open_transactions.iter().map(|open| AbortedTransaction {
        producer_id: open.producer_id - PRODUCER_ID_SHIFT,
        first_offset: open.first_offset,
    });
    PartitionStatus { copied: Some(log.log_end), aborted: aborted.collect(), quiet_ms: None, error: None, ..last }
}
