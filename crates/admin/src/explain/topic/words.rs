//! From the facts of a topic to sentences.

use std::collections::BTreeMap;

use ottla_metadata::config::topic;

use super::{Facts, HOUR_MS, Paragraph, Partition};
use crate::configs::{Place, Property};
use crate::units::{bytes_of, duration, moment};

/// Sentences of one kind before the rest is only counted.
const SENTENCES_MAX: usize = 8;

/// Explains a topic.
pub(super) fn explain(facts: &Facts) -> Vec<Paragraph> {
    let paragraph = |about, sentences: Vec<String>| Paragraph { about, sentences: shortened(sentences) };
    let paragraphs = [
        paragraph("Mirror", mirror(facts)),
        paragraph("Partitions", leaders(facts)),
        paragraph("Replicas", replicas(facts)),
        paragraph("Content", content(facts)),
        paragraph("What is deleted next", deletion(facts)),
        paragraph("What compaction removes", compaction(facts)),
        paragraph("Configuration", configuration(facts)),
        paragraph("Readers of committed records", readers(facts)),
    ];
    paragraphs.into_iter().filter(|paragraph| !paragraph.sentences.is_empty()).collect()
}

fn shortened(mut sentences: Vec<String>) -> Vec<String> {
    let more = sentences.len().saturating_sub(SENTENCES_MAX);
    if more > 1 {
        sentences.truncate(SENTENCES_MAX);
        sentences.push(format!("And {more} more."));
    }
    sentences
}

/// Numbers with ranges, such as `0-3, 7`.
fn ranges(numbers: &[i32]) -> String {
    let mut ranges: Vec<(i32, i32)> = Vec::new();
    for n in numbers {
        match ranges.last_mut() {
            Some((_, last)) if *last + 1 == *n => *last = *n,
            _ => ranges.push((*n, *n)),
        }
    }
    let range = |(first, last): &(i32, i32)| if first == last { first.to_string() } else { format!("{first}-{last}") };
    ranges.iter().map(range).collect::<Vec<_>>().join(", ")
}

/// `partition 3`, `partitions 0-3`.
fn partitions(numbers: &[i32]) -> String {
    format!("partition{} {}", if numbers.len() == 1 { "" } else { "s" }, ranges(numbers))
}

/// `1,234,567`.
fn with_commas(n: u64) -> String {
    if n < 1000 { n.to_string() } else { format!("{},{:03}", with_commas(n / 1000), n % 1000) }
}

fn plural(n: usize, one: &str) -> String {
    format!("{} {one}{}", with_commas(n as u64), if n == 1 { "" } else { "s" })
}

fn records(n: i64) -> String {
    plural(usize::try_from(n).unwrap_or_default(), "record")
}

fn mirror(facts: &Facts) -> Vec<String> {
    let owner = facts.property(ottla_protocol::mirror::OWNER).filter(|owner| !owner.is_empty());
    Vec::from_iter(owner.map(|owner| match owner.strip_prefix("link:").and_then(|rest| rest.split(':').next()) {
        Some(link) => format!("It is a read-only mirror topic of link {link}. See `ottla link status {link}`."),
        None => format!("It is a read-only mirror topic until {owner} completes."),
    }))
}

fn leaders(facts: &Facts) -> Vec<String> {
    let mut by_leader: BTreeMap<i32, Vec<i32>> = BTreeMap::new();
    for p in &facts.partitions {
        by_leader.entry(p.leader).or_default().push(p.number);
    }
    let factor = facts.partitions.iter().map(|p| p.replicas.len()).max().unwrap_or_default();
    let head = format!("{} with {} each.", plural(facts.partitions.len(), "partition"), plural(factor, "replica"));
    let led = by_leader.iter().map(|(leader, numbers)| match leader {
        ..0 => format!("No leader for {}: reads and writes are unavailable.", partitions(numbers)),
        _ => format!("Broker {leader} leads {}.", partitions(numbers)),
    });
    std::iter::once(head).chain(led).collect()
}

fn replicas(facts: &Facts) -> Vec<String> {
    // Partitions by broker and reason: a broker that is down lacks all of them.
    let mut missing: BTreeMap<(i32, String), Vec<i32>> = BTreeMap::new();
    for p in &facts.partitions {
        for id in p.replicas.iter().filter(|id| !p.in_sync.contains(id)) {
            missing.entry((*id, why_behind(facts, p, *id))).or_default().push(p.number);
        }
    }
    if missing.is_empty() {
        return vec!["All are in sync.".to_owned()];
    }
    missing
        .iter()
        .map(|((id, why), numbers)| format!("Broker {id} is out of sync for {}: {why}.", partitions(numbers)))
        .collect()
}

fn why_behind(facts: &Facts, p: &Partition, id: i32) -> String {
    let progress = match p.sizes.get(&id) {
        Some(bytes) => format!("it has {} of {}", bytes_of(*bytes), bytes_of(p.local_bytes())),
        None => "it does not have the log yet".to_owned(),
    };
    if !facts.active.contains(&id) {
        "it is not running".to_owned()
    } else if p.adding.contains(&id) {
        format!("a reassignment is copying the log, and {progress}")
    } else if p.leader < 0 {
        "there is no leader to replicate from".to_owned()
    } else if p.sizes.contains_key(&id) {
        format!("it is running but lagging, and {progress}")
    } else {
        "it is running but does not have the replica, so its log directory may be offline; check the broker's log"
            .to_owned()
    }
}

fn content(facts: &Facts) -> Vec<String> {
    let sum = |of: fn(&Partition) -> i64| facts.partitions.iter().map(of).sum::<i64>();
    let count = sum(Partition::records);
    let without_leader: Vec<i32> = facts.partitions.iter().filter(|p| p.leader < 0).map(|p| p.number).collect();
    let not_known = format!("The contents of {} are unknown because there is no leader.", partitions(&without_leader));
    let not_known = (!without_leader.is_empty()).then_some(not_known);
    if count == 0 {
        return vec![not_known.unwrap_or_else(|| "It has no records.".to_owned())];
    }
    let bytes: u64 = facts.partitions.iter().map(Partition::bytes).sum();
    let copies: u64 = facts.partitions.iter().flat_map(|p| p.sizes.values()).sum();
    let everywhere = if is_tiered(facts) {
        format!(", {} of it on broker disks", bytes_of(copies))
    } else if copies > bytes {
        format!(", {} across all replicas", bytes_of(copies))
    } else {
        String::new()
    };
    // Only users who may describe the cluster get the sizes.
    let size = if bytes == 0 { ", of unknown size".to_owned() } else { format!(" in {}{everywhere}", bytes_of(bytes)) };
    let mut sentences = vec![format!("At most {}{size}.", records(count))];
    sentences.extend(not_known);
    let newest = facts.partitions.iter().filter_map(|p| p.offsets.newest_ms).max();
    let recent = sum(Partition::last_hour);
    sentences.push(match newest {
        _ if recent > 0 && bytes == 0 => format!("{} arrived in the last hour.", records(recent)),
        _ if recent > 0 => {
            let grown: u64 = facts.partitions.iter().map(|p| p.bytes_of(p.last_hour())).sum();
            format!("{} arrived in the last hour, about {}.", records(recent), bytes_of(grown))
        }
        Some(ms) => format!("No records arrived in the last hour. The latest record is from {}.", moment(ms)),
        None => "No records arrived in the last hour.".to_owned(),
    });
    let largest = facts.partitions.iter().max_by_key(|p| p.records()).filter(|p| p.records() * 2 > count);
    if let Some(p) = largest.filter(|_| facts.partitions.len() > 2) {
        sentences.push(format!(
            "Partition {} has more than half of the records, so its leader and its consumer do most of the work.",
            p.number
        ));
    }
    sentences
}

fn has_policy(facts: &Facts, policy: &str) -> bool {
    facts.property("cleanup.policy").is_some_and(|policies| policies.split(',').any(|p| p.trim() == policy))
}

/// Whether closed segments are copied to remote storage.
fn is_tiered(facts: &Facts) -> bool {
    let is = |name, value| facts.property(name) == Some(value);
    is("remote.storage.enable", "true") && !is("remote.log.copy.disable", "true")
}

fn deletion(facts: &Facts) -> Vec<String> {
    let is_unlimited = ["retention.ms", "retention.bytes"].iter().all(|name| facts.number(name) == Some(-1));
    if is_unlimited && ottla_delay::Names::of_waiting(&facts.name).is_some() {
        return vec!["Nothing by retention. Delayed delivery deletes old records that no longer wait.".to_owned()];
    }
    if !mirror(facts).is_empty() {
        return vec!["Only records that the source deletes. Retention applies once the topic is writable.".to_owned()];
    }
    if !facts.mismatches.is_empty() {
        let effect =
            "It depends on the leader: records that it deletes are deleted on all replicas. Run `ottla doctor`.";
        return [effect.to_owned()]
            .into_iter()
            .chain(facts.mismatches.iter().map(|found| format!("{found}.")))
            .collect();
    }
    if !has_policy(facts, "delete") {
        return Vec::new();
    }
    let by_age = facts.number("retention.ms").filter(|ms| *ms >= 0);
    let by_size = facts.number("retention.bytes").filter(|bytes| *bytes >= 0);
    let mut sentences = failed_copies(facts);
    if by_age.is_none() && by_size.is_none() {
        let scope = if facts.not_compared.is_empty() { ", ever" } else { " on the brokers that responded" };
        sentences.push(format!("Nothing{scope}: retention.ms and retention.bytes are -1."));
    } else {
        sentences.extend(by_age.map(|ms| by_time(facts, ms)));
        sentences.extend(by_size.map(|bytes| by_bytes(facts, bytes, by_age)));
        let size = facts.number("segment.bytes").and_then(|n| u64::try_from(n).ok()).map(bytes_of).unwrap_or_default();
        let time = facts.number("segment.ms").map(duration).unwrap_or_default();
        sentences.push(format!("Deletion removes whole segments, each covering up to {time} or {size}."));
    }
    sentences.extend(facts.not_compared.iter().map(|id| format!("The retention on broker {id} is unknown.")));
    sentences.extend(is_tiered(facts).then(|| local_deletion(facts)));
    sentences
}

/// Partitions that remote storage does not take, with what it said about one of them.
fn failed_copies(facts: &Facts) -> Vec<String> {
    let mut failures: BTreeMap<&str, (i64, &str, Vec<i32>)> = BTreeMap::new();
    for p in &facts.partitions {
        if let Some(failure) = p.remote.as_ref().and_then(|remote| remote.failure.as_ref()) {
            let new = || (failure.since_ms, &*failure.cause, Vec::new());
            let (since_ms, _, numbers) = failures.entry(&failure.storage).or_insert_with(new);
            *since_ms = failure.since_ms.min(*since_ms);
            numbers.push(p.number);
        }
    }
    let told = |(storage, (since_ms, cause, numbers)): (&&str, &(i64, &str, Vec<i32>))| {
        let (numbers, since) = (partitions(numbers), moment(*since_ms));
        format!(
            "Copies of {numbers} to {storage} have failed since {since}: {cause}. Segments are kept until they are copied."
        )
    };
    failures.iter().map(told).collect()
}

/// What brokers delete of a log that remote storage has, too.
fn local_deletion(facts: &Facts) -> String {
    // -2 stands for the limit of the whole log.
    let limit = |local: &str, whole: &str| match facts.number(local) {
        Some(-2) | None => facts.number(whole),
        own => own,
    };
    let by_age = limit("local.retention.ms", "retention.ms").filter(|ms| *ms >= 0);
    let by_size = limit("local.retention.bytes", "retention.bytes").and_then(|bytes| u64::try_from(bytes).ok());
    let by_age = by_age.map(|ms| format!("when they are older than {} (local.retention.ms)", duration(ms)));
    let by_size = by_size.map(|bytes| format!("when they exceed {} (local.retention.bytes)", bytes_of(bytes)));
    let limits: Vec<String> = by_age.into_iter().chain(by_size).collect();
    if limits.is_empty() {
        return "Brokers keep their local copies of remote segments.".to_owned();
    }
    format!("Brokers delete their local copies of remote segments {}.", limits.join(", or "))
}

fn by_time(facts: &Facts, retention_ms: i64) -> String {
    let rule = format!("Records older than {} (retention.ms)", duration(retention_ms));
    let expired = |p: &Partition| (p.offsets.kept - p.offsets.start).max(0);
    let is_stuck = |p: &&Partition| p.remote.as_ref().is_some_and(|remote| remote.failure.is_some());
    let all: i64 = facts.partitions.iter().map(expired).sum();
    let stuck: i64 = facts.partitions.iter().filter(is_stuck).map(expired).sum();
    let oldest = facts.partitions.iter().filter_map(|p| p.offsets.oldest_ms).min();
    let then = if stuck > 0 {
        "They are deleted after being copied to remote storage."
    } else if is_tiered(facts) {
        "They are deleted once their entire segment has expired and has been copied to remote storage."
    } else {
        "They are deleted once their entire segment has expired."
    };
    match oldest {
        _ if all > 0 => {
            let already = if all == 1 { "1 is".to_owned() } else { format!("{} are", with_commas(all.unsigned_abs())) };
            format!("{rule}: {already} already expired. {then}")
        }
        Some(ms) => {
            let due_ms = ms.saturating_add(retention_ms);
            let wait = duration(due_ms - facts.now_ms);
            format!("{rule}: the oldest is from {}, so none expire before {}, in {wait}.", moment(ms), moment(due_ms))
        }
        None if facts.partitions.iter().any(|p| p.leader < 0) => format!("{rule}."),
        None => format!("{rule}: there are none."),
    }
}

fn by_bytes(facts: &Facts, limit: i64, retention_ms: Option<i64>) -> String {
    let limit = limit.unsigned_abs();
    let rule = format!("The oldest records of a partition larger than {} (retention.bytes)", bytes_of(limit));
    let Some(largest) = facts.partitions.iter().max_by_key(|p| p.bytes()) else { return format!("{rule}.") };
    let (number, bytes, hourly) = (largest.number, largest.bytes(), largest.bytes_of(largest.last_hour()));
    if bytes > limit {
        return format!(
            "{rule}: partition {number} has {} and can exceed the limit by at most one segment.",
            bytes_of(bytes)
        );
    }
    let hours = (limit - bytes).checked_div(hourly).and_then(|hours| i64::try_from(hours).ok());
    let when = match hours {
        // Retention by time deletes as much as comes, from then on.
        Some(hours) if retention_ms.is_some_and(|ms| ms / HOUR_MS <= hours) => {
            "and will not reach the limit at the last hour's rate: retention.ms applies first".to_owned()
        }
        Some(hours) => {
            format!("and will reach the limit in {} at the last hour's rate", duration(hours.saturating_mul(HOUR_MS)))
        }
        None => "and is not growing".to_owned(),
    };
    format!("{rule}: the largest, partition {number}, has {}, {when}.", bytes_of(bytes))
}

fn compaction(facts: &Facts) -> Vec<String> {
    if !has_policy(facts, "compact") {
        return Vec::new();
    }
    let ratio = facts.property("min.cleanable.dirty.ratio").and_then(|ratio| ratio.parse::<f64>().ok()).unwrap_or(0.5);
    let time = |name: &str| facts.number(name).map(duration).unwrap_or_default();
    let latest = match facts.number("max.compaction.lag.ms").filter(|ms| *ms < i64::MAX) {
        Some(ms) => {
            format!(", or after {} if the partition keeps receiving records (max.compaction.lag.ms)", duration(ms))
        }
        None => String::new(),
    };
    vec![
        format!(
            "Records superseded by a newer record with the same key, once {:.0} % of a log is uncompacted (min.cleanable.dirty.ratio){latest}.",
            ratio * 100.0
        ),
        format!(
            "The active segment is not compacted: duplicates up to {} old (segment.ms) are normal.",
            time("segment.ms")
        ),
        format!(
            "Tombstones are kept for another {} so that all consumers see them (delete.retention.ms).",
            time("delete.retention.ms")
        ),
    ]
}

/// Properties that have another value than Kafka's default, or are set on the topic.
fn configuration(facts: &Facts) -> Vec<String> {
    let sentences: Vec<String> = facts.properties.iter().filter_map(difference).collect();
    match sentences.is_empty() {
        true => vec!["All properties have their default values.".to_owned()],
        false => sentences,
    }
}

const OF_TOPIC: i8 = 1;
const DEFAULT: i8 = 5;

fn difference(property: &Property) -> Option<String> {
    let row = topic::rows().find(|row| row.name == property.name);
    let defaults = property.places.iter().filter(|place| place.source == DEFAULT);
    let default = defaults.filter_map(|place| place.value.as_deref()).next().or(row.and_then(|row| row.default));
    let (value, set) = (property.value.as_deref()?, property.places.iter().find(|place| place.source != DEFAULT));
    let origin = match set {
        Some(place) if place.source == OF_TOPIC => "set on the topic".to_owned(),
        _ if default.is_none_or(|default| default == value) => return None,
        Some(place) => origin(place),
        // Brokers do not name a property with another unit, such as log.retention.hours for retention.ms.
        None => {
            let names: Vec<&str> = row.map_or(&[][..], |row| row.synonyms).iter().map(|synonym| synonym.name).collect();
            format!("from the broker's {}", names.join(" or "))
        }
    };
    let default = default.unwrap_or("none");
    Some(format!("{}={value}, {origin}. The default is {default}.", property.name))
}

fn origin(place: &Place) -> String {
    let value = place.value.as_deref().unwrap_or_default();
    match place.source {
        2 => format!("from {}={value}, set dynamically on the broker", place.name),
        3 => format!("from {}={value}, set dynamically for all brokers", place.name),
        4 => format!("from {}={value} in the broker's properties file", place.name),
        other => format!("from source {other}"),
    }
}

fn readers(facts: &Facts) -> Vec<String> {
    if let Some(error) = &facts.open_error {
        return vec![format!("Whether a transaction is open is unknown: {error}")];
    }
    if facts.open.is_empty() {
        return vec!["No transaction is open: all records are visible.".to_owned()];
    }
    let wait = |open: &crate::transactions::Open| {
        format!("Blocked at offset {} of partition {}: {}.", open.first_offset, open.partition, open.explanation)
    };
    facts.open.iter().map(wait).collect()
}

#[cfg(test)]
mod tests {
    use ottla_protocol::remote_log_status::{CopyFailure, RemoteLogStatus};

    use super::super::Offsets;
    use super::*;

    const DAY_MS: i64 = 86_400_000;

    fn property(name: &str, value: &str) -> Property {
        let place = Place { name: name.to_owned(), value: Some(value.to_owned()), source: DEFAULT };
        Property { name: name.to_owned(), value: Some(value.to_owned()), places: vec![place], ..Property::default() }
    }

    /// Ten records of 100 bytes, written ten days ago, but for two of the last hour.
    fn facts(properties: &[(&str, &str)]) -> Facts {
        let now_ms = 1_798_761_600_000;
        let offsets = Offsets {
            start: 0,
            end: 10,
            hour_ago: 8,
            kept: 0,
            oldest_ms: Some(now_ms - 10 * DAY_MS),
            newest_ms: Some(now_ms),
        };
        let partition = Partition {
            leader: 1,
            replicas: vec![1, 2],
            in_sync: vec![1, 2],
            offsets,
            sizes: [(1, 1000), (2, 1000)].into(),
            ..Partition::default()
        };
        let segment = [property("segment.ms", "604800000"), property("segment.bytes", "1073741824")];
        Facts {
            name: "t".into(),
            partitions: vec![partition],
            active: vec![1, 2],
            properties: properties.iter().map(|(name, value)| property(name, value)).chain(segment).collect(),
            now_ms,
            ..Facts::default()
        }
    }

    #[test]
    fn leaders_are_told_by_broker() {
        let mut facts = facts(&[]);
        facts.partitions = [(0, 1), (1, 1), (2, 1), (3, -1), (5, 2)]
            .map(|(number, leader)| Partition { number, leader, replicas: vec![1], ..Partition::default() })
            .into();
        let told = leaders(&facts);
        assert_eq!(
            told,
            [
                "5 partitions with 1 replica each.",
                "No leader for partition 3: reads and writes are unavailable.",
                "Broker 1 leads partitions 0-2.",
                "Broker 2 leads partition 5.",
            ]
        );
    }

    #[test]
    fn a_replica_that_lags_has_a_reason() {
        let mut facts = facts(&[]);
        assert_eq!(replicas(&facts), ["All are in sync."]);
        facts.partitions[0].in_sync = vec![1];
        facts.partitions[0].sizes.insert(2, 500);
        let lags = "Broker 2 is out of sync for partition 0: it is running but lagging, and it has 500 B of 1000 B.";
        assert_eq!(replicas(&facts), [lags]);
        facts.partitions[0].adding = vec![2];
        assert!(replicas(&facts)[0].contains("a reassignment is copying the log"));
        facts.active = vec![1];
        assert_eq!(replicas(&facts), ["Broker 2 is out of sync for partition 0: it is not running."]);
    }

    #[test]
    fn content_is_counted_with_its_growth() {
        let told = content(&facts(&[]));
        assert_eq!(told[0], "At most 10 records in 1000 B, 1.95 KiB across all replicas.");
        assert_eq!(told[1], "2 records arrived in the last hour, about 200 B.");
        let mut hidden = facts(&[]);
        hidden.partitions[0].sizes.clear();
        assert_eq!(
            content(&hidden)[..2],
            ["At most 10 records, of unknown size.", "2 records arrived in the last hour."]
        );
    }

    #[test]
    fn retention_says_what_goes_next_and_when() {
        let with = |ms: &str, bytes: &str| {
            facts(&[("cleanup.policy", "delete"), ("retention.ms", ms), ("retention.bytes", bytes)])
        };
        assert_eq!(deletion(&with("-1", "-1")), ["Nothing, ever: retention.ms and retention.bytes are -1."]);
        let told = deletion(&with("1209600000", "-1"));
        assert_eq!(
            told[0],
            "Records older than 14 d (retention.ms): the oldest is from 2026-12-22 00:00 UTC, so none expire before \
             2027-01-05 00:00 UTC, in 4 d."
        );
        assert_eq!(told[1], "Deletion removes whole segments, each covering up to 7 d or 1.00 GiB.");
        let mut expired = with("604800000", "-1");
        expired.partitions[0].offsets.kept = 8;
        assert!(deletion(&expired)[0].contains(": 8 are already expired."), "{:?}", deletion(&expired));
        let told = deletion(&with("-1", "2000"));
        assert!(
            told[0].ends_with("partition 0, has 1000 B, and will reach the limit in 5 h at the last hour's rate."),
            "{told:?}"
        );
        assert!(deletion(&with("-1", "500"))[0].contains("exceed the limit by at most one segment"));
    }

    #[test]
    fn a_limit_that_time_does_not_let_a_partition_reach_has_no_date() {
        let told = deletion(&facts(&[
            ("cleanup.policy", "delete"),
            ("retention.ms", "14400000"),
            ("retention.bytes", "2000"),
        ]));
        assert!(told[1].ends_with(
            "has 1000 B, and will not reach the limit at the last hour's rate: retention.ms applies first."
        ));
    }

    #[test]
    fn remote_storage_that_refuses_copies_is_named() {
        let properties =
            [("cleanup.policy", "delete"), ("retention.ms", "604800000"), ("remote.storage.enable", "true")];
        let mut facts = facts(&[&properties[..], &[("local.retention.ms", "3600000")]].concat());
        facts.partitions[0].offsets.kept = 8;
        facts.partitions[0].remote = Some(RemoteLogStatus { size_bytes: 5000, failure: None });
        assert!(deletion(&facts)[0].ends_with(
            "8 are already expired. They are deleted once their entire segment has expired and has been copied to remote storage."
        ));
        assert_eq!(content(&facts)[0], "At most 10 records in 4.88 KiB, 1.95 KiB of it on broker disks.");
        let local = "Brokers delete their local copies of remote segments when they are older than 60 min (local.retention.ms).";
        assert_eq!(deletion(&facts).last().map(String::as_str), Some(local));
        let failure = CopyFailure { since_ms: facts.now_ms, storage: "s3://archive".into(), cause: "read-only".into() };
        facts.partitions[0].remote = Some(RemoteLogStatus { size_bytes: 5000, failure: Some(failure) });
        let told = deletion(&facts);
        let named = "Copies of partition 0 to s3://archive have failed since 2027-01-01 00:00 UTC: read-only. Segments are kept until they are copied.";
        assert_eq!(told[0], named);
        assert!(
            told[1].ends_with("8 are already expired. They are deleted after being copied to remote storage."),
            "{told:?}"
        );
    }

    #[test]
    fn partitions_without_a_leader_are_not_said_to_be_empty() {
        let mut facts = facts(&[("cleanup.policy", "delete"), ("retention.ms", "1000")]);
        facts.partitions[0] = Partition { leader: -1, ..Partition::default() };
        assert_eq!(content(&facts), ["The contents of partition 0 are unknown because there is no leader."]);
        assert_eq!(deletion(&facts)[0], "Records older than 1 s (retention.ms).");
    }

    #[test]
    fn compaction_is_told_for_compacted_topics() {
        assert!(compaction(&facts(&[("cleanup.policy", "delete")])).is_empty());
        let told = compaction(&facts(&[("cleanup.policy", "compact"), ("delete.retention.ms", "86400000")]));
        assert!(told[0].contains("50 %") && told[2].contains("24 h"), "{told:?}");
    }

    #[test]
    fn properties_name_the_place_of_their_value() {
        let mut facts = facts(&[("retention.ms", "604800000")]);
        assert_eq!(configuration(&facts), ["All properties have their default values."]);
        facts.properties[0].value = Some("86400000".into());
        facts.properties[0].places.clear();
        let hours = "from the broker's log.retention.ms or log.retention.minutes or log.retention.hours";
        assert_eq!(configuration(&facts), [format!("retention.ms=86400000, {hours}. The default is 604800000.")]);
        facts.properties[0].places =
            vec![Place { name: "log.retention.ms".into(), value: Some("86400000".into()), source: 4 }];
        let file = "from log.retention.ms=86400000 in the broker's properties file";
        assert_eq!(configuration(&facts), [format!("retention.ms=86400000, {file}. The default is 604800000.")]);
    }
}
