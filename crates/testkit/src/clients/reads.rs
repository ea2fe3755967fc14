//! Consumers see the log as it is, in its order, and offsets never go back.
//!
//! ```text
//!   read(o, v):                      log[o] = v, for each v that is not aborted                  A1, A22
//!   one consumer reads o, then p:    o < p, and the log has no record between them               A9 to A12
//!   acked(o) before latest is asked: latest > o;  latest does not decrease                       A19
//!   committed(o) before it is asked: the group has o or more                                     A23
//! ```
//! The name of a consumer changes with each assignment, because other members may read the partition meanwhile. The
//! members of a group commit increasing offsets.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use super::operations::{Offset, Operations, Place};
use super::violation;
use crate::checker::Violation;

pub(super) fn changed(operations: &Operations) -> Vec<Violation> {
    let mut violations = Vec::new();
    for read in &operations.reads {
        let (topic, partition) = &read.place;
        let Some(log) = operations.log.get(&read.place) else { continue };
        let found = log.get(&read.offset);
        if found != Some(&read.value) {
            let (consumer, offset) = (&read.consumer, read.offset);
            let what =
                format!("{consumer} read {:?} at {topic}-{partition} {offset}, the log has {found:?}", read.value);
            violations.push(violation("changed", what));
        }
    }
    violations
}

pub(super) fn skipped(operations: &Operations) -> Vec<Violation> {
    let mut last: BTreeMap<(&Arc<str>, &Place), i64> = BTreeMap::new();
    let mut violations = Vec::new();
    for read in &operations.reads {
        let ((topic, partition), consumer, offset) = (&read.place, &read.consumer, read.offset);
        let Some(before) = last.insert((consumer, &read.place), offset) else { continue };
        if offset <= before {
            let what = format!("{consumer} read {topic}-{partition} {offset} after {before}");
            violations.push(violation("skipped", what));
            continue;
        }
        let between = (Bound::Excluded(before), Bound::Excluded(offset));
        let missed = operations.log.get(&read.place).and_then(|log| log.range(between).next());
        if let Some((missed, value)) = missed {
            let what =
                format!("{consumer} read {topic}-{partition} {before}, then {offset}, and not {missed}: {value:?}");
            violations.push(violation("skipped", what));
        }
    }
    violations
}

pub(super) fn gone_back(operations: &Operations) -> Vec<Violation> {
    let acked = operations.sent.values().filter_map(|sent| {
        let (at_us, offset) = sent.acked.filter(|(_, offset)| *offset >= 0)?;
        Some(Offset { asked_us: at_us, at_us, group: None, place: sent.place.clone(), offset: offset + 1 })
    });
    // What was returned once must be returned later.
    let known = acked.chain(operations.latest.iter().cloned());
    let mut violations = lower_than_known(known, &backdated(operations, &operations.latest), "the high watermark");
    let committed = operations.committed.iter().cloned();
    // Members fetch stable offsets, which an isolated coordinator must not return.
    violations.extend(lower_than_known(committed, &operations.found, "the committed offset"));
    violations
}

/// Backdates ListOffsets requests that an isolated leader may have answered to the start of its isolation. It delays
/// them only for `broker.session.timeout.ms`, because all other nodes may be down, and then responds from its log.
fn backdated(operations: &Operations, returned: &[Offset]) -> Vec<Offset> {
    const SESSION_TIMEOUT_US: i64 = 9_000_000;
    const RECONNECT_US: i64 = 5_000_000;
    let mut returned = returned.to_vec();
    for (isolation, heartbeat_us) in
        operations.isolations.iter().filter(|(times, at)| times.end - at > SESSION_TIMEOUT_US)
    {
        let stale = heartbeat_us + SESSION_TIMEOUT_US..isolation.end + RECONNECT_US;
        for offset in returned.iter_mut().filter(|offset| stale.contains(&offset.at_us)) {
            offset.asked_us = offset.asked_us.min(isolation.start);
        }
    }
    returned
}

/// Compares each returned offset with the highest one that was known when it was asked for.
fn lower_than_known(known: impl Iterator<Item = Offset>, returned: &[Offset], what: &str) -> Vec<Violation> {
    let mut highest = BTreeMap::<_, Vec<(i64, i64)>>::new();
    for Offset { at_us, group, place, offset, .. } in known {
        highest.entry((group, place)).or_default().push((at_us, offset));
    }
    for known in highest.values_mut() {
        known.sort_unstable();
        let mut most = i64::MIN;
        for (_, offset) in known {
            most = most.max(*offset);
            *offset = most;
        }
    }
    let mut violations = Vec::new();
    for Offset { asked_us, group, place, offset, .. } in returned {
        let Some(known) = highest.get(&(group.clone(), place.clone())) else { continue };
        let before = known.partition_point(|(at_us, _)| at_us < asked_us);
        let Some((_, least)) = before.checked_sub(1).and_then(|last| known.get(last)) else { continue };
        if offset < least {
            let (topic, partition) = place;
            let what = format!("{what} of {topic}-{partition} is {offset}, and was {least} before");
            violations.push(violation("gone_back", what));
        }
    }
    violations
}
