//! Decides how much a persistent query may write to the disks of the brokers. Pure; times are from the monotonic clock.
//!
//! ```text
//!   internal topics above the limit   the query waits for compaction and retention, and stops if they free nothing
//!   little free space                 the query waits until there is more
//!   otherwise                         it may write a part of the remaining room, and then the disks are measured again
//! ```

use ottla_streams::runtime::Grant;

pub(super) const MAX_BYTES: &str = "ottla.sql.state.max.bytes";
/// Without [`MAX_BYTES`], the internal topics of a query may take this part of a disk.
const PART_OF_DISK: u64 = 4;
/// Queries leave this part of a disk free, or these bytes if that is less. Both exceed the margin of a broker.
const RESERVE: (u64, u64) = (8, 512 << 20);
/// A grant is this part of the room, because other servers write, too.
const PART_OF_ROOM: u64 = 8;
/// A smaller grant would approach a limit without reaching it.
const MIN_GRANT: u64 = 256 << 10;
/// The part of the limit for unread records of repartition topics.
const PART_FOR_BACKLOG: u64 = 4;
/// The part of the limit for the active segments, which compaction and retention cannot shrink.
const PART_FOR_SEGMENTS: u64 = 8;
/// How long a query waits for the log cleaner, which looks for work every 15 seconds by default.
const COMPACTION_MS: i64 = 60_000;
/// How long a query waits for the removal of processed records, which takes up to five minutes by default.
const RETENTION_MS: i64 = 420_000;

/// A log directory with an in-sync replica of a topic that a query writes.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Usage {
    pub(super) broker: i32,
    pub(super) total: u64,
    pub(super) free: u64,
    /// The bytes of the query's internal topics in the directory, and the part of them in changelogs.
    pub(super) internal: u64,
    pub(super) changelogs: u64,
    /// The number of their partitions.
    pub(super) partitions: u64,
}

/// What a query does next.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Verdict {
    Write,
    Wait(String),
    Stop(String),
}

#[derive(Debug)]
pub(super) struct Decision {
    pub(super) verdict: Verdict,
    pub(super) grant: Grant,
    /// The `segment.bytes` with which brokers can keep the internal topics small, if these have half of their limit.
    pub(super) segment_bytes: Option<u64>,
}

/// The decisions for one query.
#[derive(Debug, Default)]
pub(super) struct DiskRules {
    /// The bytes beyond the limit, and when they last decreased.
    excess: Option<(u64, i64)>,
}

impl DiskRules {
    /// `max_bytes` is the value of [`MAX_BYTES`], and `queries` the number of queries that share the free space.
    pub(super) fn decide(&mut self, disks: &[Usage], max_bytes: Option<u64>, queries: u64, now_ms: i64) -> Decision {
        let limit = |disk: &Usage| max_bytes.unwrap_or(disk.total / PART_OF_DISK);
        let reserve = |disk: &Usage| (disk.total / RESERVE.0).min(RESERVE.1);
        let excess = |disk: &Usage| disk.internal.saturating_sub(limit(disk));
        let total_excess: u64 = disks.iter().map(excess).sum();
        let since_ms = self.excess.filter(|(before, _)| total_excess >= *before).map_or(now_ms, |(_, since)| since);
        self.excess = (total_excess > 0).then_some((total_excess, since_ms));

        let verdict = if let Some(disk) = disks.iter().filter(|disk| excess(disk) > 0).max_by_key(|disk| excess(disk)) {
            let cause = format!(
                "the internal topics of the query take {} bytes on broker {}, and {MAX_BYTES} allows {}",
                disk.internal,
                disk.broker,
                limit(disk)
            );
            let patience_ms = if disk.changelogs > limit(disk) { COMPACTION_MS } else { RETENTION_MS };
            match now_ms - since_ms >= patience_ms {
                true => Verdict::Stop(cause),
                false => Verdict::Wait(format!("{cause}. It stops unless the broker can remove old records")),
            }
        } else if let Some(disk) = disks.iter().find(|disk| disk.free < reserve(disk)) {
            Verdict::Wait(format!(
                "broker {} has less than {} bytes of free disk space, which queries leave to other producers. Free disk \
                 space, or drop queries with their topics",
                disk.broker,
                reserve(disk)
            ))
        } else {
            Verdict::Write
        };

        let room = |disk: &Usage| {
            let shared = disk.free.saturating_sub(reserve(disk)) / queries.max(1);
            shared.min(limit(disk).saturating_sub(disk.internal))
        };
        let bytes = match (&verdict, disks.iter().map(room).min()) {
            (Verdict::Write, Some(room)) => (room / PART_OF_ROOM).max(MIN_GRANT),
            (Verdict::Write, None) => Grant::FIRST.bytes,
            (Verdict::Wait(_) | Verdict::Stop(_), _) => 0,
        };
        let tight = disks.iter().filter(|disk| disk.internal > limit(disk) / 2);
        let segment_bytes = tight.map(|disk| limit(disk) / PART_FOR_SEGMENTS / disk.partitions.max(1)).min();
        let backlog_bytes = disks.iter().map(limit).min().unwrap_or(u64::MAX) / PART_FOR_BACKLOG;
        Decision { verdict, grant: Grant { bytes, backlog_bytes, is_tight: segment_bytes.is_some() }, segment_bytes }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const MIB: u64 = 1 << 20;

    proptest! {
        #[test]
        fn servers_that_use_all_their_grants_leave_producers_space(
            total in 128 * MIB..1 << 44,
            percent_free in 0_u64..=100,
            max_bytes in prop::option::of(0_u64..1 << 45),
            servers in 1_u64..=8,
            is_internal: bool,
        ) {
            let mut disk = Usage { total, free: total / 100 * percent_free, ..Usage::default() };
            let (floor, mut rules) = (disk.free.min((total / 20).min(256 * MIB)), DiskRules::default());
            loop {
                let bytes = rules.decide(&[disk], max_bytes, 1, 0).grant.bytes * servers;
                if bytes == 0 {
                    break;
                }
                disk.free -= bytes;
                disk.internal += if is_internal { bytes } else { 0 };
            }
            prop_assert!(disk.free >= floor, "{disk:?}");
            prop_assert!(disk.internal <= max_bytes.unwrap_or(total / 4) + servers * MIN_GRANT, "{disk:?}");
        }
    }

    #[test]
    fn a_query_above_its_limit_stops_only_when_brokers_free_nothing() {
        for (changelogs, patience_ms) in [(300 * MIB, COMPACTION_MS), (MIB, RETENTION_MS)] {
            let mut rules = DiskRules::default();
            let mut verdict = |mib, now_ms| {
                let internal = mib * MIB;
                let disk = Usage { total: 1000 * MIB, free: 500 * MIB, internal, changelogs, ..Usage::default() };
                rules.decide(&[disk], None, 1, now_ms).verdict
            };
            assert!(matches!(verdict(400, 0), Verdict::Wait(_)));
            assert_eq!(verdict(250, patience_ms), Verdict::Write);
            assert!(matches!(verdict(400, 2 * patience_ms), Verdict::Wait(_)));
            assert!(matches!(verdict(399, 3 * patience_ms), Verdict::Wait(_)));
            assert!(matches!(verdict(400, 4 * patience_ms - 1), Verdict::Wait(_)));
            assert!(matches!(verdict(400, 4 * patience_ms), Verdict::Stop(cause) if cause.contains(MAX_BYTES)));
        }
    }
}
