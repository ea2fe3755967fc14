//! Explains a group: who reads what, how far behind, and why the group has rebalanced.

mod rebalance;

use std::collections::{BTreeMap, BTreeSet};

use ottla_client::admin::{ConfigEntry, ConfigResource, DescribedGroup, DescribedMember};
use ottla_client::{Admin, Error, ErrorCode, TopicPartition};
use ottla_env::time;
use serde::Serialize;

use crate::explain::delay::group_purpose;
use crate::report::{self, Group, GroupHistory, GroupPartition, GroupStatus, Retries, Verdict, dead_letters};
use crate::units::duration;
use rebalance::Known;
pub use rebalance::{Rebalance, rebalances};

/// Departures within this time suggest that a member keeps dropping out.
const RECENT_MS: i64 = 15 * 60_000;

/// The group with its members.
#[derive(Debug, Serialize)]
pub struct Explained {
    pub group: String,
    pub state: String,
    /// `classic`, `consumer`, `share` or another; absent if the cluster does not say.
    #[serde(rename = "type")]
    pub group_type: Option<String>,
    pub assignor: String,
    pub total_lag: i64,
    /// Whether `total_lag` is only a lower bound.
    pub is_lag_partial: bool,
    /// Unavailable partitions, which `total_lag` excludes.
    #[doc(hidden)]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unavailable_partitions: Vec<String>,
    /// Age of the oldest record that the group has not read.
    pub lag_ms: Option<i64>,
    pub members: Vec<Member>,
    /// Partitions with a committed offset that no member reads.
    pub unassigned: Vec<Partition>,
    pub coordinator: i32,
    /// Absent if it is not known.
    pub last_rebalance: Option<Rebalance>,
    /// The oldest first.
    pub rebalances: Vec<Rebalance>,
    /// Whether the group keeps up; absent if it reads nothing.
    pub status: Option<GroupStatus>,
    /// Only for a share group with a retry backoff or expiration.
    #[serde(skip_serializing_if = "Option::is_none")]
    retries: Option<Retries>,
    pub explanation: Vec<String>,
}

#[derive(Debug, Serialize)]
pub struct Member {
    pub member_id: String,
    pub instance_id: Option<String>,
    pub client_id: String,
    pub host: String,
    pub lag: i64,
    /// Whether `lag` is only a lower bound.
    pub is_lag_partial: bool,
    pub lag_ms: Option<i64>,
    pub partitions: Vec<Partition>,
}

#[derive(Debug, Clone, Serialize)]
pub struct Partition {
    pub topic: String,
    pub partition: i32,
    pub committed_offset: Option<i64>,
    pub end_offset: Option<i64>,
    pub lag: Option<i64>,
    /// Age of the first unread record.
    pub lag_ms: Option<i64>,
    /// First offset of an open transaction that holds back later records.
    pub open_transaction_offset: Option<i64>,
}

/// Explains a group.
pub async fn of(admin: &Admin, group: &str) -> Result<Explained, Error> {
    let found = report::membership(admin, group).await?;
    let (read, doubts) = Box::pin(report::described_group_within(admin, &found, None)).await?;
    let known = rebalance::find(admin, &found).await?;
    let mut explained = explain(&found, &read, group_type(admin, &found).await, known, time::wall_clock_ms());
    explained.status = report::group_status(admin, &found, &doubts, &GroupHistory::default()).await;
    explained.explanation.splice(0..0, lag_sentences(&explained));
    if found.is_share() {
        explained.retries = report::retries(admin, &read).await?;
        explained.explanation.extend(explained.retries.iter().flat_map(retry_sentences));
        explained.explanation.extend(dead_letter_problem(admin, group).await.ok().flatten());
        explained.explanation.extend(dead_letter_sentences(admin, group).await);
    } else if let Some(purpose) = group_purpose(group) {
        explained.explanation = vec![purpose];
    }
    if !explained.unavailable_partitions.is_empty() {
        let partitions = explained.unavailable_partitions.join(", ");
        explained.explanation.insert(0, format!("the lag is incomplete: no leader responded for {partitions}"));
    }
    Ok(explained)
}

/// The verdict for a group that does not keep up, and the partition that is furthest behind.
fn lag_sentences(group: &Explained) -> Vec<String> {
    let Some(GroupStatus { status, .. }) = group.status.as_ref().filter(|it| it.status.verdict > Verdict::Unknown)
    else {
        return Vec::new();
    };
    let partitions = group.members.iter().flat_map(|member| member.partitions.iter().map(move |p| (member, p)));
    let oldest =
        partitions.filter_map(|(member, p)| Some((p.lag_ms.filter(|ms| *ms > 0)?, p.committed_offset?, member, p)));
    let oldest = oldest.max_by_key(|(lag_ms, ..)| *lag_ms).map(|(lag_ms, offset, member, p)| {
        let (age, Partition { topic, partition, .. }) = (duration(lag_ms), p);
        format!("{topic}-{partition} is furthest behind: {age}, at offset {offset}, with member {}", member.member_id)
    });
    [format!("the group is {}", status.summary())].into_iter().chain(oldest).collect()
}

async fn dead_letter_sentences(admin: &Admin, group: &str) -> Vec<String> {
    let (found, mut sentences) = (dead_letters::read(admin, &[group.to_owned()]).await, Vec::new());
    for ((_, broker), counts) in &found.counts {
        sentences.extend(dead_letters::dropped(*broker, counts));
        sentences.extend(dead_letters::written(*broker, counts));
    }
    sentences.extend(found.unavailable.iter().map(|id| format!("broker {id} did not report its dead letters")));
    sentences
}

/// Why the brokers drop the dead letters of a share group. The brokers' properties are optional.
pub async fn dead_letter_problem(admin: &Admin, group: &str) -> Result<Option<String>, Error> {
    const ENABLE: &str = "errors.deadletterqueue.group.enable";
    const PREFIX: &str = "errors.deadletterqueue.topic.name.prefix";
    const CREATE: &str = "errors.deadletterqueue.auto.create.topics.enable";
    let value = |entries: &[ConfigEntry], name: &str| entries.iter().find(|entry| entry.name == name)?.value.clone();
    let flag = |entries: &[ConfigEntry], name: &str| value(entries, name).map(|on| on.eq_ignore_ascii_case("true"));
    let entries = admin.describe_configs(&ConfigResource::Group(group.to_owned())).await?;
    let Some(topic) = value(&entries, "errors.deadletterqueue.topic.name").filter(|topic| !topic.is_empty()) else {
        return Ok(None);
    };
    let broker = ConfigResource::Broker(admin.cluster().view().brokers.keys().next().copied());
    let broker = admin.describe_configs(&broker).await.unwrap_or_default();
    let dropped = |cause: &str| format!("topic {topic} {cause}, so dead letters are dropped");
    if let Some(prefix) = value(&broker, PREFIX).filter(|prefix| !topic.starts_with(prefix)) {
        return Ok(Some(dropped(&format!("does not start with {PREFIX}={prefix}"))));
    }
    let views = admin.describe_topics(std::slice::from_ref(&topic)).await?;
    if views.iter().any(|view| view.error == ErrorCode::UnknownTopicOrPartition) {
        let problem = format!("{}, unless the brokers have {CREATE}=true", dropped("does not exist"));
        return Ok((flag(&broker, CREATE) != Some(true)).then_some(problem));
    }
    let entries = admin.describe_configs(&ConfigResource::Topic(topic.clone())).await?;
    Ok((flag(&entries, ENABLE) == Some(false)).then(|| dropped(&format!("lacks {ENABLE}=true"))))
}

fn retry_sentences(retries: &Retries) -> Vec<String> {
    let records = |n: i64, one, many| count(usize::try_from(n).unwrap_or(0), one, many);
    let next = retries.next_retry_in_ms.map(|ms| format!("; the next one is due in {}", duration(ms)));
    let mut told = vec![
        format!(
            "{} waiting for a retry{}",
            records(retries.waiting, "record is", "records are"),
            next.unwrap_or_default()
        ),
        format!(
            "{} expired under the current partition leaders",
            records(retries.expired, "record has", "records have")
        ),
    ];
    if retries.full_partitions > 0 {
        let partitions = count(retries.full_partitions, "partition delivers", "partitions deliver");
        told.push(format!("{partitions} no new records, because too many are waiting for a retry"));
    }
    if retries.unknown_partitions > 0 {
        let partitions = count(retries.unknown_partitions, "partition", "partitions");
        told.push(format!(
            "these counts exclude {partitions} whose leader is unavailable or has not served the group yet"
        ));
    }
    told
}

/// The type in the list of groups. The list is incomplete while a broker is down.
async fn group_type(admin: &Admin, group: &DescribedGroup) -> Option<String> {
    let listed = admin.available_groups().await.ok()?.into_iter().find(|listed| listed.id == group.id)?;
    Some(listed.group_type).filter(|name| !name.is_empty()).map(|name| name.to_ascii_lowercase())
}

fn explain(found: &DescribedGroup, read: &Group, group_type: Option<String>, known: Known, now_ms: i64) -> Explained {
    let partition = |p: &GroupPartition| {
        let tp = TopicPartition::new(p.topic.as_str(), p.partition);
        let shown = Partition {
            topic: p.topic.clone(),
            partition: p.partition,
            committed_offset: p.committed_offset,
            end_offset: p.end_offset,
            lag: p.lag,
            lag_ms: p.lag_ms,
            open_transaction_offset: p.open_transaction_offset,
        };
        (tp, shown)
    };
    let partitions: BTreeMap<TopicPartition, Partition> = read.partitions.iter().map(partition).collect();
    let assigned: BTreeSet<&TopicPartition> = found.members.iter().flat_map(|m| &m.assigned).collect();
    let unassigned = partitions.iter().filter(|(tp, _)| !assigned.contains(tp)).map(|(_, p)| p.clone()).collect();
    let mut explained = Explained {
        group: found.id.clone(),
        state: found.state.clone(),
        group_type,
        assignor: found.protocol.clone(),
        total_lag: read.total_lag,
        is_lag_partial: read.is_lag_partial(),
        unavailable_partitions: read.unavailable_partitions(),
        lag_ms: partitions.values().filter_map(|p| p.lag_ms).max(),
        members: found.members.iter().map(|m| member(m, &partitions)).collect(),
        unassigned,
        coordinator: known.coordinator,
        last_rebalance: known.rebalances.iter().flatten().last().cloned(),
        rebalances: known.rebalances.clone().unwrap_or_default(),
        status: None,
        retries: None,
        explanation: Vec::new(),
    };
    explained.explanation = sentences(&explained, found.is_share(), &known, now_ms);
    explained
}

fn member(m: &DescribedMember, partitions: &BTreeMap<TopicPartition, Partition>) -> Member {
    let partitions: Vec<Partition> = m.assigned.iter().filter_map(|tp| partitions.get(tp).cloned()).collect();
    Member {
        member_id: m.id.clone(),
        instance_id: m.instance_id.clone(),
        client_id: m.client_id.clone(),
        host: m.client_host.clone(),
        lag: partitions.iter().filter_map(|p| p.lag).sum(),
        is_lag_partial: partitions.iter().any(|p| p.lag.is_none() && p.end_offset != Some(0)),
        lag_ms: partitions.iter().filter_map(|p| p.lag_ms).max(),
        partitions,
    }
}

/// What the table does not show at first sight.
fn sentences(group: &Explained, is_share: bool, known: &Known, now_ms: i64) -> Vec<String> {
    let mut told = Vec::new();
    let idle = group.members.iter().filter(|m| m.partitions.is_empty()).count();
    let is_stable = group.state == "Stable";
    if is_stable && idle > 0 && idle < group.members.len() {
        told.push(format!(
            "{} idle: the subscribed topics have too few partitions",
            count(idle, "member is", "members are")
        ));
    }
    if !group.unassigned.is_empty() {
        let cause = match group.members.is_empty() {
            true => "the group has no members",
            false if is_stable => "no member is currently subscribed",
            false => "the members have no assignment yet",
        };
        told.push(format!("no member is consuming {}: {cause}", owned(&group.unassigned)));
    }
    for member in group.members.iter().filter(|_| !is_share) {
        let lacks_commit = |p: &&Partition| p.committed_offset.is_none() && p.lag.is_none() && p.end_offset > Some(0);
        let uncommitted = Vec::from_iter(member.partitions.iter().filter(lacks_commit).cloned());
        told.extend((!uncommitted.is_empty()).then(|| {
            format!(
                "the lag omits {}, where the group has never committed: member {} has started at the end, has not \
                 reached these records, or fails on them",
                owned(&uncommitted),
                member.member_id
            )
        }));
    }
    let partitions = group.members.iter().flat_map(|m| &m.partitions).chain(&group.unassigned);
    let held = partitions.filter(|p| p.lag == Some(0)).filter_map(|p| Some((p, p.open_transaction_offset?)));
    told.extend(held.map(|(p, offset)| {
        format!(
            "{}-{} has an open transaction starting at offset {offset}: later records do not count as lag until it ends (ottla txn explain)",
            p.topic, p.partition
        )
    }));
    told.push(match known.rebalances.as_ref().map(|all| all.last()) {
        _ if is_share => "members of a share group share partitions, so the group does not rebalance".to_owned(),
        Err(cause) => format!("the last rebalance is unknown: {cause}"),
        Ok(None) => format!("the group has not rebalanced since node {} became its coordinator", known.coordinator),
        Ok(Some(last)) => last_rebalance(last, now_ms),
    });
    // Only Java clients of the classic protocol say why they leave.
    let recent = group.rebalances.iter().filter(|one| now_ms - one.started_ms < RECENT_MS);
    let is_unexplained = |part: &str| part.ends_with(" left") || part.contains("poll timeout");
    if let departures @ 2.. = recent.filter(|one| one.reason.split("; ").any(is_unexplained)).count()
        && !group.members.is_empty()
    {
        told.push(format!(
            "members left {departures} times in {}: unless they were restarted, they exceed max.poll.interval.ms \
             between two polls",
            duration(RECENT_MS)
        ));
    }
    told
}

fn last_rebalance(last: &Rebalance, now_ms: i64) -> String {
    let since = duration(now_ms - last.started_ms);
    match last.duration_ms {
        Some(ms) => format!("the group last rebalanced {since} ago, which took {} ms: {}", ms.max(0), last.reason),
        None => format!("the group has been rebalancing for {since}: {}", last.reason),
    }
}

fn count(n: usize, one: &str, many: &str) -> String {
    format!("{n} {}", if n == 1 { one } else { many })
}

/// Partitions in short, such as `orders-0..3,7 refunds-1`.
pub fn owned(partitions: &[Partition]) -> String {
    let mut text = String::new();
    let mut rest = partitions;
    let mut topic = "";
    while let [first, ..] = rest {
        let same = |(p, n): &(&Partition, i32)| p.topic == first.topic && p.partition == *n;
        let run = rest.iter().zip(first.partition..).take_while(same).count().max(1);
        match first.topic == topic {
            true => text.push(','),
            false => text.push_str(&format!("{}{}-", if topic.is_empty() { "" } else { " " }, first.topic)),
        }
        text.push_str(&first.partition.to_string());
        let (of_run, others) = rest.split_at(run);
        if let [_, .., last] = of_run {
            text.push_str(&format!("..{}", last.partition));
        }
        (topic, rest) = (&first.topic, others);
    }
    text
}

/// One line with the type, state, size and lag of a group.
pub fn summary(group: &Explained) -> String {
    let kind = group.group_type.as_ref().map_or_else(String::new, |kind| format!("{kind} "));
    let assignor = if group.assignor.is_empty() { String::new() } else { format!(", assignor {}", group.assignor) };
    let bound = if group.is_lag_partial { "at least " } else { "" };
    format!(
        "{kind}group {}, {}, {}{assignor}, {bound}{} behind",
        group.group,
        group.state,
        count(group.members.len(), "member", "members"),
        count(usize::try_from(group.total_lag).unwrap_or(0), "record", "records"),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn group(members: Vec<DescribedMember>) -> DescribedGroup {
        DescribedGroup {
            id: "g".to_owned(),
            state: "Stable".to_owned(),
            protocol_type: "consumer".to_owned(),
            protocol: "uniform".to_owned(),
            members,
        }
    }

    fn described(id: &str, partitions: &[i32]) -> DescribedMember {
        DescribedMember {
            id: id.to_owned(),
            instance_id: None,
            client_id: "c".to_owned(),
            client_host: "10.0.0.1".to_owned(),
            assigned: partitions.iter().map(|p| TopicPartition::new("t", *p)).collect(),
        }
    }

    /// Partitions with their lag, in records and in milliseconds.
    fn read(lags: &[(i32, i64, i64)]) -> Group {
        let partition = |(partition, lag, lag_ms): &(i32, i64, i64)| GroupPartition {
            topic: "t".to_owned(),
            partition: *partition,
            committed_offset: Some(10),
            end_offset: Some(10 + lag),
            lag: Some(*lag),
            lag_ms: Some(*lag_ms),
            open_transaction_offset: None,
            member_id: None,
            client_id: None,
            host: None,
        };
        Group {
            group: "g".to_owned(),
            state: "Stable".to_owned(),
            assignor: String::new(),
            members: 0,
            total_lag: lags.iter().map(|(_, lag, _)| lag).sum(),
            partitions: lags.iter().map(partition).collect(),
        }
    }

    #[test]
    fn each_member_has_its_partitions_and_its_lag() {
        let rebalance = Rebalance { started_ms: 1_000, duration_ms: Some(250), reason: "member b joined".to_owned() };
        let known = Known { coordinator: 1, rebalances: Ok(vec![rebalance]) };
        let members = vec![described("a", &[0, 1, 2, 4]), described("b", &[])];
        let read = read(&[(0, 0, 0), (1, 7, 5_000), (2, 0, 0), (3, 1, 1), (4, 0, 0)]);
        let explained = explain(&group(members), &read, Some("consumer".to_owned()), known, 61_000);
        assert_eq!((explained.members[0].lag, explained.members[0].lag_ms), (7, Some(5_000)));
        assert_eq!(summary(&explained), "consumer group g, Stable, 2 members, assignor uniform, 8 records behind");
        assert_eq!(owned(&explained.members[0].partitions), "t-0..2,4");
        assert_eq!(
            explained.explanation,
            [
                "1 member is idle: the subscribed topics have too few partitions",
                "no member is consuming t-3: no member is currently subscribed",
                "the group last rebalanced 60 s ago, which took 250 ms: member b joined",
            ]
        );
    }

    #[test]
    fn a_partition_without_a_commit_is_named_with_its_member() {
        let mut read = read(&[(0, 0, 0), (1, 3, 9)]);
        (read.partitions[1].committed_offset, read.partitions[1].lag) = (None, None);
        let known = Known { coordinator: 1, rebalances: Ok(Vec::new()) };
        let told = explain(&group(vec![described("a", &[0, 1])]), &read, None, known, 0).explanation;
        assert!(told[0].starts_with("the lag omits t-1, where the group has never committed: member a "), "{told:?}");
    }

    #[test]
    fn an_open_transaction_that_holds_back_records_is_named() {
        let mut read = read(&[(0, 0, 0), (1, 3, 9)]);
        read.partitions.iter_mut().for_each(|p| p.open_transaction_offset = Some(17));
        let known = Known { coordinator: 1, rebalances: Ok(Vec::new()) };
        let told = explain(&group(vec![described("a", &[0, 1])]), &read, None, known, 0).explanation;
        let held = "t-0 has an open transaction starting at offset 17: later records do not count as lag until it ends (ottla txn explain)";
        assert_eq!(told, [held, "the group has not rebalanced since node 1 became its coordinator"]);
    }

    #[test]
    fn what_only_the_coordinator_knows_is_not_invented() {
        let told = |rebalances| {
            let known = Known { coordinator: 3, rebalances };
            explain(&group(Vec::new()), &read(&[]), None, known, 90_000).explanation
        };
        assert_eq!(told(Err("no console".to_owned())), ["the last rebalance is unknown: no console"]);
        assert_eq!(told(Ok(Vec::new())), ["the group has not rebalanced since node 3 became its coordinator"]);
        let running = Rebalance { started_ms: 80_000, duration_ms: None, reason: "member a left".to_owned() };
        assert_eq!(told(Ok(vec![running])), ["the group has been rebalancing for 10 s: member a left"]);
    }
}
