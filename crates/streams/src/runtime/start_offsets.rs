//! Where a task starts in a partition that has no committed offset.
//!
//! `latest` and `by_duration` skip only what precedes the first start of the application. A partition that was added
//! since, or that belongs to a recreated topic, is read from its beginning. Committed offsets record the initial
//! partition count of their topic, so that other instances and later runs make the same decision.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_client::admin::OffsetSpec;
use ottla_client::cluster::TopicView;
use ottla_client::config::OffsetReset;
use ottla_client::{Admin, Consumer, Error, ErrorCode, OffsetAndMetadata, TopicPartition};
use ottla_env::time;

use super::application::Application;
use super::error::RuntimeError;
use super::initial_topic::InitialTopic;
use super::metadata::{INITIAL_PARTITIONS, OffsetTimes};
use super::sources::seek_to_reset;
use crate::AutoOffsetReset;

/// How long new tasks wait for end offsets. An offline partition must not delay the others for longer.
const END_TIMEOUT: Duration = Duration::from_secs(2);

/// What an instance knows about the first start of its application.
#[derive(Debug, Default)]
pub(crate) struct StartOffsets {
    /// Only the sources that do not start at their beginning.
    topics: BTreeMap<String, InitialTopic>,
    /// A task that restarts before its first commit must not move on to a later end.
    ends: BTreeMap<TopicPartition, i64>,
}

/// The policy of a source's own, if it has one.
fn own_policy(application: &Application, topic: &str) -> Option<AutoOffsetReset> {
    application.subtopologies.values().find_map(|found| found.offset_resets.get(topic)).copied()
}

fn consumer_policy(application: &Application) -> AutoOffsetReset {
    match application.config.main_consumer().map(|config| config.auto_offset_reset) {
        Ok(OffsetReset::Earliest) => AutoOffsetReset::Earliest,
        Ok(OffsetReset::Latest) => AutoOffsetReset::Latest,
        Ok(OffsetReset::None) | Err(_) => AutoOffsetReset::None,
    }
}

fn policy(application: &Application, topic: &str) -> AutoOffsetReset {
    own_policy(application, topic).unwrap_or_else(|| consumer_policy(application))
}

fn skips_records(application: &Application, topic: &str) -> bool {
    matches!(policy(application, topic), AutoOffsetReset::Latest | AutoOffsetReset::ByDuration(_))
}

/// How many partitions of a topic existed at the first start. `planned` is from the configuration.
///
/// Earlier versions and Kafka Streams record no count, and need not have committed every partition that existed.
fn initial_count(
    topic: &TopicView,
    planned: Option<InitialTopic>,
    committed: &BTreeMap<TopicPartition, OffsetAndMetadata>,
) -> i32 {
    let offsets = committed.iter().filter(|(tp, _)| tp.topic == topic.name);
    let recorded = |at: &OffsetAndMetadata| {
        i32::try_from(*OffsetTimes::read(&at.metadata).ok()?.processors.get(INITIAL_PARTITIONS)?).ok()
    };
    let current = i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX);
    offsets
        .filter_map(|(_, at)| recorded(at))
        .min()
        .or(planned.map(|planned| planned.partitions_of(topic.id)))
        .map_or(current, |count| count.min(current))
}

/// Determines the initial partition counts that this instance does not know yet.
pub(super) async fn load(application: &Application) -> Result<(), Error> {
    let sources = application.subtopologies.values().flat_map(|found| &found.source_topics);
    let unknown = sources.filter(|topic| !application.start_offsets.lock().topics.contains_key(*topic));
    let names = Vec::from_iter(unknown.filter(|topic| skips_records(application, topic)).cloned());
    if names.is_empty() {
        return Ok(());
    }
    let (config, admin) = (&application.config, Admin::with_cluster(application.cluster.clone()));
    let topics = application.cluster.describe(&names).await?;
    let committed = admin.group_offsets(&config.application_id).await?;
    for topic in topics {
        if !matches!(topic.error, ErrorCode::None | ErrorCode::UnknownTopicOrPartition) {
            return Err(Error::broker(format!("topic {}", topic.name), topic.error.code(), None));
        }
        let partitions = initial_count(&topic, config.initial_topics.get(&*topic.name).copied(), &committed);
        let initial = InitialTopic { id: Some(topic.id), partitions };
        application.start_offsets.lock().topics.entry(topic.name.to_string()).or_insert(initial);
    }
    Ok(())
}

/// Reads what [`seek`] needs for the source partitions of new tasks.
pub(super) async fn prepare(
    application: &Application,
    sources: &[TopicPartition],
    committed: &BTreeMap<TopicPartition, OffsetAndMetadata>,
) -> Result<(), Error> {
    load(application).await?;
    let uncommitted = sources.iter().filter(|tp| !committed.contains_key(tp));
    let needs_end = |tp: &&TopicPartition| {
        policy(application, &tp.topic) == AutoOffsetReset::Latest
            && !is_new(application, tp)
            && known_end(application, tp).is_none()
    };
    let wanted = BTreeMap::from_iter(uncommitted.filter(needs_end).map(|tp| (tp.clone(), OffsetSpec::Latest)));
    if wanted.is_empty() {
        return Ok(());
    }
    let (admin, isolation) =
        (Admin::with_cluster(application.cluster.clone()), application.config.main_consumer()?.isolation_level);
    // Otherwise, the consumer looks for the ends.
    if let Ok(Ok(found)) = time::timeout(END_TIMEOUT, admin.list_offsets_with(&wanted, isolation)).await {
        let ends = found.into_iter().filter_map(|(tp, end)| Some((tp, end.ok()?.offset)));
        application.start_offsets.lock().ends.extend(ends.filter(|(_, end)| *end >= 0));
    }
    Ok(())
}

/// How many of its current partitions a source had at the first start, unless it starts at its beginning anyway.
pub(super) fn initial_partitions(application: &Application, topic: &str) -> Option<i32> {
    let initial = application.start_offsets.lock().topics.get(topic).copied()?;
    let view = application.cluster.view();
    let current = view.topic(topic).filter(|current| !current.id.is_zero());
    Some(current.map_or(initial.partitions, |current| initial.partitions_of(current.id)))
}

/// Whether a partition is newer than the first start, as those of repartition topics are.
fn is_new(application: &Application, tp: &TopicPartition) -> bool {
    tp.partition >= initial_partitions(application, &tp.topic).unwrap_or(0)
}

fn known_end(application: &Application, tp: &TopicPartition) -> Option<i64> {
    let planned = application.config.latest_offsets.get(tp).copied();
    planned.or_else(|| application.start_offsets.lock().ends.get(tp).copied())
}

/// Moves a consumer to the start of a partition that has no committed offset.
pub(super) fn seek(
    application: &Application,
    consumer: &mut Consumer,
    tp: &TopicPartition,
) -> Result<(), RuntimeError> {
    let (own, is_latest) =
        (own_policy(application, &tp.topic), policy(application, &tp.topic) == AutoOffsetReset::Latest);
    let is_complete = own == Some(AutoOffsetReset::Earliest) && application.complete_topics.lock().contains(&*tp.topic);
    if is_complete || skips_records(application, &tp.topic) && is_new(application, tp) {
        return Ok(match consumer_policy(application) {
            // If this offset was deleted, the consumer reports that and continues at the log start.
            AutoOffsetReset::Earliest => consumer.seek(tp, 0),
            _ => consumer.seek_to_beginning(tp),
        }?);
    }
    match known_end(application, tp).filter(|_| is_latest) {
        Some(end) => Ok(consumer.seek(tp, end)?),
        None => seek_to_reset(consumer, tp, own.as_ref()),
    }
}

#[cfg(test)]
mod tests {
    use ottla_client::Uuid;
    use ottla_client::cluster::PartitionView;

    use super::*;

    #[test]
    fn the_initial_partition_count_comes_from_the_best_evidence() {
        let partition = |partition| PartitionView {
            partition,
            leader: 1,
            leader_epoch: 0,
            replicas: Vec::new(),
            isr: Vec::new(),
            offline_replicas: Vec::new(),
        };
        let (id, partitions) = (Uuid([1; 16]), (0..5).map(partition).collect());
        let topic = TopicView { name: "t".into(), id, is_internal: false, error: ErrorCode::None, partitions };
        let planned = |id| Some(InitialTopic { id, partitions: 3 });
        let commit = |count: Option<i64>| {
            let processors = count.map(|count| (INITIAL_PARTITIONS.to_owned(), count)).into_iter().collect();
            let metadata = OffsetTimes { processors, ..OffsetTimes::default() }.encode();
            BTreeMap::from([(TopicPartition::new("t", 1), OffsetAndMetadata { metadata, ..OffsetAndMetadata::new(7) })])
        };
        for (planned, committed, expected) in [
            (None, BTreeMap::new(), 5),
            (None, commit(None), 5),
            (None, commit(Some(4)), 4),
            (planned(None), commit(None), 3),
            (planned(Some(id)), commit(Some(1)), 1),
            (planned(Some(Uuid([2; 16]))), BTreeMap::new(), 0),
        ] {
            assert_eq!(initial_count(&topic, planned, &committed), expected, "{planned:?}, {committed:?}");
        }
    }
}
