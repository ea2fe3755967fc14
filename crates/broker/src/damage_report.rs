//! The damaged replicas of this broker, for `ottla doctor`, which may have no access to the metrics.
//!
//! A DescribeLogDirs request with the tagged field [`TAG`] gets the same field at the top level of the response. It has
//! lines of UTF-8 with words that are separated by spaces. Readers ignore other lines and further words.
//!
//! ```text
//!   metric NAME VALUE
//!   replica TOPIC PARTITION KIND FIRST_OFFSET END_OFFSET
//! ```
//! KIND is `tiered`, `compacted` if DeleteRecords does not apply, or `plain`. The offsets are those of the first
//! unreadable range, or -1 if they are unknown.

use std::ops::Range;

use ottla_storage::Log;

use crate::replica::manager::ReplicaManager;

/// Tag of the field.
pub(crate) const TAG: u32 = 10_002;
/// Most replicas in the field.
const LISTED_MAX: usize = 100;

pub(crate) fn encode(replicas: &ReplicaManager) -> String {
    let logs = replicas.logs();
    let mut damaged = logs.logs();
    damaged.retain(|log| log.dir().check_online().is_ok() && log.is_damaged());
    let metrics = [
        ("ottla_log_damaged_replicas", damaged.len() as u64),
        ("ottla_log_rebuilding_replicas", logs.rebuilding().len() as u64),
        ("ottla_log_damage_found_total", logs.log_dirs().iter().map(|dir| dir.damage_found()).sum()),
        ("ottla_log_lost_offsets_total", replicas.counters().lost_offsets.get()),
    ];
    let metrics = metrics.iter().map(|(name, value)| format!("metric {name} {value}\n"));
    metrics.chain(damaged.iter().take(LISTED_MAX).map(|log| replica(log))).collect()
}

fn replica(log: &Log) -> String {
    let config = log.config();
    let kind = match (config.remote, config.cleanup_policy.delete) {
        (Some(_), _) => "tiered",
        (None, false) => "compacted",
        (None, true) => "plain",
    };
    let (first, end) = join_adjacent(&log.damaged_offsets()).first().map_or((-1, -1), |range| (range.start, range.end));
    format!("replica {} {} {kind} {first} {end}\n", log.topic(), log.partition())
}

/// Joins ascending damaged ranges, such as those of consecutive segments, so that the end of each is readable.
pub(crate) fn join_adjacent(ranges: &[Range<i64>]) -> Vec<Range<i64>> {
    let mut joined: Vec<Range<i64>> = Vec::new();
    for range in ranges.iter().filter(|range| !range.is_empty()) {
        match joined.last_mut() {
            Some(last) if range.start <= last.end => last.end = last.end.max(range.end),
            _ => joined.push(range.clone()),
        }
    }
    joined
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_end_of_a_joined_range_is_readable() {
        assert_eq!(super::join_adjacent(&[1..1, 2..4, 4..6, 7..8, 8..9]), [2..6, 7..9]);
    }
}
