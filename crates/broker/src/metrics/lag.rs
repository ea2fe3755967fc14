//! Lag of the groups that this broker coordinates, in records and in time. A task looks every `INTERVAL`.
//!
//! ```text
//!   committed offsets (this broker's shards) ─┐
//!   high watermarks (from the leaders) ───────┴─> LagReader ──> unread records, and the time of the first
//!        └─> history of each partition: when did it reach an offset? ──> lag in time, where no record was looked at
//! ```
//!
//! The history of a partition begins when a group first commits there. Older times come from ListOffsets by timestamp.

mod coverage;
mod group_lags;
mod history;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use ottla_client::config::IsolationLevel;
use ottla_client::lag::{Lag, LagReader, Position, Sample, Trackers};
use ottla_client::{ClientConfig, Cluster, TopicPartition};
use ottla_env::{task, time, watch};
use ottla_metadata::image::{MetadataImage, NO_LEADER};
use ottla_protocol::group_progress::GroupProgress;
use ottla_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};

use crate::broker::Broker;
use coverage::Coverage;
use group_lags::Measurement;
pub use group_lags::{GroupLag, GroupLags, LagWatch, PartitionLag};
use history::EndOffsets;

/// The client ID with which brokers read records to measure lag.
#[doc(hidden)]
pub const CLIENT_ID: &str = "group-lag";
/// Time between two looks.
const INTERVAL: Duration = Duration::from_secs(10);
/// Most partitions with committed offsets that are watched, over all groups.
const MAX_GROUP_PARTITIONS: usize = 20_000;
/// Timeout of a request to a leader.
const PATIENCE: Duration = Duration::from_secs(5);
/// Points of [`GroupLag::trend`]: half an hour.
const TREND_POINTS: usize = 180;
/// How long the progress of a group in a topic is remembered without a sample, as during an election.
const TRACKED_MS: i64 = 60_000;
/// A sample that takes longer to read the offsets, as during a pause of this broker, would distort the rates.
const MAX_SAMPLE_MS: i64 = 8_000;
/// Timestamp of ListOffsets for the high watermark.
const LATEST: i64 = -1;
/// Timestamp of ListOffsets for the log start offset.
const EARLIEST: i64 = -2;
/// Bytes that a look may fetch to tell records from markers.
const MAX_BYTES: usize = 8 << 20;

/// Watches the lag until `stopping`. `client` says how this broker reaches the cluster, once it can.
pub async fn run(
    broker: Arc<Broker>,
    client: impl Fn(&Broker) -> Option<ClientConfig> + Send + Sync,
    mut stopping: watch::Receiver<bool>,
) {
    let (mut reader, mut histories) = (None, BTreeMap::new());
    let mut trackers = Trackers::default();
    loop {
        let look = async {
            if reader.is_none() {
                let config = client(&broker).map(|config| ClientConfig { request_timeout: PATIENCE, ..config });
                let cluster = config.and_then(|config| Cluster::lazy(&config).ok());
                reader = cluster.map(|cluster| LagReader::new(&cluster, IsolationLevel::ReadCommitted, MAX_BYTES));
            }
            look(&broker, reader.as_ref(), &mut histories, &mut trackers).await;
            time::sleep(INTERVAL).await;
        };
        tokio::select! {
            biased;
            _ = stopping.wait_for(|stop| *stop) => return,
            () = look => {}
        }
    }
}

async fn look(
    broker: &Broker,
    reader: Option<&LagReader>,
    histories: &mut BTreeMap<TopicPartition, EndOffsets>,
    trackers: &mut Trackers,
) {
    let at_ms = time::monotonic_ms();
    let (mut found, mut coverage) = committed(broker).await;
    let positions: BTreeSet<Position> =
        found.groups.iter().flat_map(|group| &group.partitions).map(PartitionLag::position).collect();
    let mut places: Vec<TopicPartition> = positions.iter().map(|(tp, _)| tp.clone()).collect();
    places.dedup();
    histories.retain(|place, _| places.binary_search(place).is_ok());
    let all = BTreeSet::from_iter(places.iter().chain(coverage.partitions()).cloned());
    let ends = offsets(broker, &Vec::from_iter(all), LATEST).await;
    let (now_ms, is_prompt) = (time::wall_clock_ms(), time::monotonic_ms() - at_ms <= MAX_SAMPLE_MS);
    for (place, end) in ends.iter().filter(|(place, _)| places.binary_search(place).is_ok()) {
        histories.entry(place.clone()).or_default().add(now_ms, *end);
    }
    let (lags, starts) = match reader {
        Some(reader) => reader.read_with_starts(positions, &ends).await,
        None => Default::default(),
    };
    learn_the_past(broker, &lags, histories, now_ms).await;
    for partition in found.groups.iter_mut().flat_map(|group| &mut group.partitions) {
        let position = partition.position();
        let Some(lag) = lags.get(&position) else { continue };
        partition.lag = Some(lag.records);
        partition.lag_ms = histories.get(&position.0).and_then(|history| age_ms(lag, position.1, history, now_ms));
    }
    let before = broker.group_lags.current();
    for group in &mut found.groups {
        let known = before.groups.binary_search_by(|other| other.group.cmp(&group.group));
        if let Some(known) = known.ok().and_then(|i| before.groups.get(i)) {
            group.trend.clone_from(&known.trend);
        }
        extend_trend(&mut group.trend, now_ms, group.partitions.iter().filter_map(|p| p.lag).sum());
    }
    let written = BTreeSet::from_iter(coverage.partitions().filter(|tp| ends.get(*tp) > Some(&0)).cloned());
    coverage.omit_emptied(&offsets(broker, &Vec::from_iter(written), EARLIEST).await, &ends);
    let partial = coverage.partial_groups(&found.groups, &ends);
    let sample = |p: &PartitionLag| {
        let position = p.position();
        let (lag, (partition, committed)) = (lags.get(&position)?, position);
        let offsets = (starts.get(&partition).copied().unwrap_or(0), *ends.get(&partition)?);
        Some(Sample::new(partition, committed, offsets, lag, p.lag_ms).without_future_age(lag, now_ms))
    };
    let mut progress = track(trackers, &found.groups, &coverage, sample, is_prompt.then_some(at_ms));
    for (group, topic) in coverage.partial_topics(&found.groups, &ends) {
        progress.get_mut(group).into_iter().for_each(|progress| progress.mark_partial(topic));
    }
    broker.group_lags.set(Measurement { lags: Arc::new(found), partial, progress, at_ms });
}

/// Returns the progress of each group. With the time of the samples, they are first added to the trackers.
fn track(
    trackers: &mut Trackers,
    groups: &[GroupLag],
    coverage: &Coverage,
    sample: impl Fn(&PartitionLag) -> Option<Sample>,
    at_ms: Option<i64>,
) -> BTreeMap<Arc<str>, GroupProgress> {
    let mut progress = BTreeMap::new();
    // Clients read the offsets of a group without progress themselves.
    let is_tracked =
        |g: &&GroupLag| !g.protocol.eq_ignore_ascii_case("share") && !coverage.truncated.contains(&g.group);
    for GroupLag { group, members, partitions, .. } in groups.iter().filter(is_tracked) {
        let samples: Vec<Sample> = partitions.iter().filter_map(&sample).collect();
        at_ms.into_iter().for_each(|at_ms| trackers.add(group, *members > 0, &samples, at_ms));
        let mut topics = trackers.progress(group, &samples);
        topics.shrink_to_fit();
        for topic in &mut topics {
            topic.is_unsubscribed = coverage.unsubscribed.contains(&(Arc::clone(group), topic.topic.as_str().into()));
        }
        let is_partial = coverage.unchecked.contains(group);
        progress.insert(Arc::clone(group), GroupProgress { age_ms: 0, is_partial, topics });
    }
    at_ms.into_iter().for_each(|at_ms| trackers.forget_before(at_ms - TRACKED_MS));
    progress
}

/// Adds a point. A constant lag keeps only its first and last point, so that idle groups need little memory.
fn extend_trend(trend: &mut VecDeque<(i64, i64)>, now_ms: i64, lag: i64) {
    if trend.len() >= 2 && trend.iter().rev().take(2).all(|(_, earlier)| *earlier == lag) {
        trend.pop_back();
    }
    trend.push_back((now_ms, lag));
    let start_ms = now_ms - INTERVAL.as_millis() as i64 * TREND_POINTS as i64;
    while trend.len() > TREND_POINTS || trend.get(1).is_some_and(|(at_ms, _)| *at_ms <= start_ms) {
        trend.pop_front();
    }
    if let Some((at_ms, _)) = trend.front_mut() {
        *at_ms = start_ms.max(*at_ms);
    }
}

/// Age of the first unread record. A record that was copied from elsewhere with an old timestamp is as old as its place
/// in this log.
fn age_ms(lag: &Lag, committed: i64, history: &EndOffsets, now_ms: i64) -> Option<i64> {
    let offset = lag.first.map_or(committed, |first| first.offset);
    match lag.age_ms(now_ms) {
        Some(age_ms) => Some(history.at_most_ms(offset, now_ms).map_or(age_ms, |most| age_ms.min(most))),
        None => history.age_ms(offset, now_ms),
    }
}

/// Asks for the offsets of earlier times where the first unread record was not looked at, and is older than the
/// history.
async fn learn_the_past(
    broker: &Broker,
    lags: &BTreeMap<Position, Lag>,
    histories: &mut BTreeMap<TopicPartition, EndOffsets>,
    now_ms: i64,
) {
    let without_age = lags.iter().filter(|(_, lag)| lag.age_ms(now_ms).is_none());
    let mut unknown: Vec<TopicPartition> = without_age
        .filter(|((place, committed), _)| histories.get(place).is_some_and(|history| history.lacks_past(*committed)))
        .map(|((place, _), _)| place.clone())
        .collect();
    unknown.dedup();
    if unknown.is_empty() {
        return;
    }
    for age_ms in history::PAST_MS {
        let then_ms = now_ms - age_ms;
        let offsets = offsets(broker, &unknown, then_ms).await;
        for (place, offset) in offsets {
            if let Some(history) = histories.get_mut(&place) {
                history.add_past(then_ms, offset);
            }
        }
    }
    for place in unknown {
        if let Some(history) = histories.get_mut(&place) {
            history.past_is_known();
        }
    }
}

/// The committed offsets of all groups that this broker coordinates.
async fn committed(broker: &Broker) -> (GroupLags, Coverage) {
    let (mut found, mut coverage) = (GroupLags::default(), Coverage::default());
    let mut watched = 0;
    let (mut with_members, mut without) = (Vec::new(), Vec::new());
    for slot in broker.groups.slots() {
        let listed = slot.read(|shard| shard.list(&[], &[])).unwrap_or_default();
        let (active, empty): (Vec<_>, Vec<_>) = listed.into_iter().partition(|group| group.members > 0);
        with_members.push((Arc::clone(&slot), active));
        without.push((slot, empty));
        task::yield_now().await;
    }
    // Abandoned groups keep their offsets for a week, and must not displace groups with members.
    for (slot, listed) in with_members.into_iter().chain(without) {
        for group in listed {
            let topics = slot.read(|shard| shard.fetch_offsets(&group.group_id, &None, false)).unwrap_or_default();
            let (mut partitions, omitted_before) = (Vec::new(), found.omitted);
            for topic in topics {
                let name: Arc<str> = Arc::from(topic.name);
                for offset in topic.partitions.into_iter().filter(|offset| offset.offset >= 0) {
                    watched += 1;
                    if watched > MAX_GROUP_PARTITIONS {
                        found.omitted += 1;
                        continue;
                    }
                    let (topic, partition, committed) = (Arc::clone(&name), offset.partition, offset.offset);
                    partitions.push(PartitionLag { topic, partition, committed, lag: None, lag_ms: None });
                }
            }
            let group = GroupLag {
                group: Arc::from(group.group_id),
                state: group.state,
                protocol: group.group_type,
                members: group.members,
                partitions,
                trend: VecDeque::new(),
            };
            if found.omitted > omitted_before {
                coverage.truncated.insert(Arc::clone(&group.group));
            } else if group.members > 0 {
                let subscribed = slot.read(|shard| shard.subscribed_topics(&group.group)).unwrap_or_default();
                coverage.add(&group, partitions_of(&broker.image(), &subscribed));
                coverage.add_unsubscribed(&group, &subscribed);
            }
            found.groups.push(group);
        }
        // Thousands of groups must not hold up the other tasks of this thread.
        task::yield_now().await;
    }
    found.groups.sort_by(|a, b| a.group.cmp(&b.group));
    (found, coverage)
}

fn partitions_of(image: &MetadataImage, topics: &[String]) -> impl Iterator<Item = TopicPartition> {
    topics.iter().flat_map(move |name| {
        let count = image.topics.by_name(name).map_or(0, |topic| topic.partitions.len());
        let name: Arc<str> = Arc::from(name.as_str());
        (0..).take(count).map(move |partition| TopicPartition::new(Arc::clone(&name), partition))
    })
}

/// Offsets at a timestamp, from the leaders. Partitions whose leader does not answer are missing.
async fn offsets(broker: &Broker, places: &[TopicPartition], timestamp: i64) -> BTreeMap<TopicPartition, i64> {
    let mut found = BTreeMap::new();
    for (leader, places) in by_leader(&broker.image(), places) {
        let mut topics: Vec<ListOffsetsTopic<'_>> = Vec::new();
        for TopicPartition { topic, partition } in places {
            let partition_index = *partition;
            let partition = ListOffsetsPartition { partition_index, timestamp, ..Default::default() };
            match topics.last_mut() {
                Some(last) if last.name == &**topic => last.partitions.push(partition),
                _ => topics.push(ListOffsetsTopic { name: topic, partitions: vec![partition], ..Default::default() }),
            }
        }
        let request = ListOffsetsRequest { replica_id: -1, topics, ..Default::default() };
        let response = match broker.context.peers.request(leader, &request, PATIENCE).await {
            Ok(response) => response,
            Err(cause) => {
                tracing::debug!(leader, %cause, "cannot fetch offsets to compute group lag");
                continue;
            }
        };
        let Ok(response) = response.decode() else { continue };
        for topic in &response.topics {
            let name: Arc<str> = Arc::from(topic.name);
            let known = topic.partitions.iter().filter(|p| p.error_code == 0 && p.offset >= 0);
            found.extend(known.map(|p| (TopicPartition::new(Arc::clone(&name), p.partition_index), p.offset)));
        }
    }
    found
}

fn by_leader<'p>(image: &MetadataImage, places: &'p [TopicPartition]) -> BTreeMap<i32, Vec<&'p TopicPartition>> {
    let mut leaders: BTreeMap<i32, Vec<&TopicPartition>> = BTreeMap::new();
    for place in places {
        match image.topics.partition(&place.topic, place.partition) {
            Some(partition) if partition.leader != NO_LEADER => {
                leaders.entry(partition.leader).or_default().push(place)
            }
            Some(_) | None => {}
        }
    }
    leaders
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_with_offsets_that_are_not_watched_has_no_progress() {
        let groups = ["all", "some"].map(|name| GroupLag { group: name.into(), ..GroupLag::default() });
        let mut coverage = Coverage::default();
        coverage.truncated.insert("some".into());
        let progress = track(&mut Trackers::default(), &groups, &coverage, |_| None, Some(0));
        assert_eq!(Vec::from_iter(progress.keys().map(|group| &**group)), ["all"]);
    }

    #[test]
    fn a_trend_covers_half_an_hour_with_two_points_for_a_constant_lag() {
        let mut trend = VecDeque::new();
        (0..500).for_each(|n| extend_trend(&mut trend, n * 10_000, n));
        assert_eq!(trend.len(), TREND_POINTS);
        (500..=1_000).for_each(|n| extend_trend(&mut trend, n * 10_000, 7));
        assert_eq!(trend, [(8_200_000, 7), (10_000_000, 7)]);
    }
}
