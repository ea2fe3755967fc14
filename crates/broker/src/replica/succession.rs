//! Decides whether a leader must resign because another replica has records that it lacks. Pure.
//!
//! | The leader | Successors |
//! |---|---|
//! | has lost the end of its log, and has committed nothing since its election | the follower with the longest log |
//! | has damaged records | the in-sync followers that report no damage |
//!
//! Without a successor, the leader serves what it can read.

use ottla_storage::LogEnd;

/// How long after its election a leader with a known loss waits for replicas that have not fetched yet.
pub(super) const WAIT_FOR_REPLICAS_MS: i64 = 20_000;
/// How long a damaged leader waits until its in-sync followers have the records that it acknowledged with `acks=1`.
const DRAIN_MS: i64 = 1_000;

/// The leader epoch of the last record, and the log end offset. A greater one is more recent.
pub(super) type Position = (i32, i64);

#[derive(Debug, Clone, Copy)]
pub(super) struct Leader {
    pub(super) end_state: LogEnd,
    /// The end of the log at the election.
    pub(super) elected_at: Position,
    /// The end of the readable records before that offset.
    pub(super) readable_end: i64,
    /// The end of the last damaged range, if the log is damaged.
    pub(super) damage_end: Option<i64>,
    pub(super) high_watermark: i64,
    pub(super) log_end_offset: i64,
    pub(super) is_unclean: bool,
    pub(super) elected_ms_ago: i64,
    pub(super) waited_ms: i64,
}

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Follower {
    pub(super) id: i32,
    /// The fetch offset, if the follower's log is a prefix of the leader's.
    pub(super) matched: Option<i64>,
    /// The end of a log that is not.
    pub(super) diverged: Option<Position>,
    /// It would have to truncate committed records.
    pub(super) objects: bool,
    pub(super) is_damaged: bool,
    /// Its last offsets are unreadable, so its position overstates what it has.
    pub(super) has_damaged_end: bool,
    /// It has records that the leader has deleted.
    pub(super) starts_earlier: bool,
    /// Its broker is neither fenced nor shutting down.
    pub(super) is_active: bool,
    pub(super) is_in_isr: bool,
    pub(super) is_in_elr: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Decision {
    Lead,
    /// Serve no clients, and let no follower truncate its log or join the ISR.
    AwaitLongerLog,
    YieldToLongerLog(i32),
    /// Serve no clients.
    AwaitIntactReplica,
    YieldToIntactReplicas(Vec<i32>),
}

pub(super) fn decide(leader: &Leader, followers: &[Follower]) -> Decision {
    for_lost_end(leader, followers).or_else(|| for_damage(leader, followers)).unwrap_or(Decision::Lead)
}

fn for_lost_end(leader: &Leader, followers: &[Follower]) -> Option<Decision> {
    if leader.is_unclean || leader.high_watermark > leader.elected_at.1 {
        return None;
    }
    let longer = followers.iter().filter_map(|follower| Some((longer_log(leader, follower)?, follower)));
    let longest =
        longer.max_by_key(|(position, f)| (*position, f.is_active, !f.is_damaged)).map(|(_, follower)| follower);
    let is_awaited = |f: &Follower| {
        let may_have_more = leader.end_state >= LogEnd::Doubtful || longest.is_some() && f.is_active;
        may_have_more && f.matched.is_none() && f.diverged.is_none()
    };
    let has_all = longest.is_some_and(|follower| follower.is_in_isr || follower.is_in_elr);
    if !has_all && leader.elected_ms_ago < WAIT_FOR_REPLICAS_MS && followers.iter().any(is_awaited) {
        return Some(Decision::AwaitLongerLog);
    }
    match longest? {
        follower if follower.is_active => Some(Decision::YieldToLongerLog(follower.id)),
        // A broker that has just started can fetch before this one learns that it is unfenced.
        _ => (leader.waited_ms < WAIT_FOR_REPLICAS_MS).then_some(Decision::AwaitLongerLog),
    }
}

/// The position of a follower that has records which the leader has lost, or may have lost.
fn longer_log(leader: &Leader, follower: &Follower) -> Option<Position> {
    let (epoch, end) = leader.elected_at;
    let position = match follower.matched {
        // The follower cannot catch up, because the records that it needs are unreadable.
        Some(offset) => {
            Some((epoch, offset)).filter(|_| (leader.readable_end..end).contains(&offset) && !follower.is_damaged)
        }
        None => follower.diverged.filter(|position| {
            // Without proof of a loss, a change of the leader must neither drop a record nor bring one back.
            // A clean election could choose an eligible follower anyway, with its log start offset.
            let revives = follower.starts_earlier && !follower.is_in_isr && !follower.is_in_elr;
            let extends = (position.0 == epoch || end == 0) && leader.log_end_offset == end && !revives;
            let is_proven = follower.objects || leader.end_state == LogEnd::Lost;
            *position > leader.elected_at && (is_proven || extends && leader.end_state != LogEnd::Complete)
        }),
    };
    position.filter(|(_, offset)| *offset >= leader.high_watermark && !follower.has_damaged_end)
}

fn for_damage(leader: &Leader, followers: &[Follower]) -> Option<Decision> {
    let damage_end = leader.damage_end?;
    let mut intact = followers.iter().filter(|follower| !follower.is_damaged);
    let mut in_sync = intact.clone().filter(|follower| follower.is_in_isr && follower.is_active);
    let successors: Vec<_> =
        in_sync.clone().filter(|f| f.matched >= Some(leader.high_watermark)).map(|f| f.id).collect();
    if successors.is_empty() {
        let may_join = intact.any(|follower| follower.matched.is_none_or(|offset| offset >= damage_end));
        return (may_join && leader.elected_ms_ago < WAIT_FOR_REPLICAS_MS).then_some(Decision::AwaitIntactReplica);
    }
    let is_drained = leader.waited_ms >= DRAIN_MS || in_sync.all(|f| f.matched >= Some(leader.log_end_offset));
    Some(if is_drained { Decision::YieldToIntactReplicas(successors) } else { Decision::AwaitIntactReplica })
}

#[cfg(test)]
mod tests {
    use super::Decision::*;
    use super::*;

    const HEALTHY: Leader = Leader {
        end_state: LogEnd::Complete,
        elected_at: (3, 100),
        readable_end: 100,
        damage_end: None,
        high_watermark: 90,
        log_end_offset: 100,
        is_unclean: false,
        elected_ms_ago: 0,
        waited_ms: 0,
    };

    fn diverged(id: i32, position: Position) -> Follower {
        Follower { id, diverged: Some(position), is_active: true, ..Follower::default() }
    }

    #[test]
    fn a_longer_log_takes_over_only_if_the_leader_may_have_lost_records() {
        let (longer, later) = (diverged(2, (3, 110)), diverged(2, (4, 95)));
        let crashed = Leader { end_state: LogEnd::Unconfirmed, ..HEALTHY };
        assert_eq!(decide(&HEALTHY, &[longer]), Lead);
        assert_eq!(decide(&HEALTHY, &[Follower { objects: true, ..longer }]), YieldToLongerLog(2));
        assert_eq!(decide(&crashed, &[longer]), YieldToLongerLog(2));
        assert_eq!(decide(&crashed, &[later]), Lead, "offsets 95 to 99 may be committed");
        assert_eq!(decide(&Leader { log_end_offset: 101, ..crashed }, &[longer]), Lead);
        assert_eq!(decide(&crashed, &[Follower { starts_earlier: true, ..longer }]), Lead);
        assert_eq!(decide(&Leader { elected_at: (-1, 100), ..crashed }, &[longer]), Lead, "it may be another history");
        assert_eq!(decide(&crashed, &[Follower { has_damaged_end: true, ..longer }]), Lead, "it would yield back");
        assert_eq!(
            decide(&crashed, &[Follower { starts_earlier: true, is_in_elr: true, ..longer }]),
            YieldToLongerLog(2)
        );
        assert_eq!(decide(&HEALTHY, &[Follower { objects: true, ..later }]), YieldToLongerLog(2));
        assert_eq!(decide(&Leader { is_unclean: true, ..crashed }, &[longer]), Lead);
    }

    #[test]
    fn a_leader_with_a_lost_end_waits_for_the_longest_log() {
        let lost = Leader { end_state: LogEnd::Lost, ..HEALTHY };
        let (longer, absent) = (diverged(2, (3, 110)), Follower::default());
        assert_eq!(decide(&lost, &[longer, absent]), AwaitLongerLog);
        assert_eq!(decide(&lost, &[longer, diverged(3, (3, 111))]), YieldToLongerLog(3));
        assert_eq!(decide(&lost, &[Follower { is_in_elr: true, ..longer }, absent]), YieldToLongerLog(2));
        assert_eq!(decide(&Leader { elected_ms_ago: WAIT_FOR_REPLICAS_MS, ..lost }, &[absent]), Lead);
        assert_eq!(decide(&Leader { high_watermark: 101, log_end_offset: 101, ..lost }, &[longer]), Lead);
    }

    #[test]
    fn a_damaged_leader_yields_only_to_intact_replicas() {
        let damaged = Leader { damage_end: Some(10), ..HEALTHY };
        let intact = Follower { id: 2, matched: Some(100), is_active: true, is_in_isr: true, ..Follower::default() };
        assert_eq!(decide(&damaged, &[intact]), YieldToIntactReplicas(vec![2]));
        assert_eq!(decide(&damaged, &[Follower { matched: Some(99), ..intact }]), AwaitIntactReplica);
        assert_eq!(decide(&damaged, &[Follower { is_damaged: true, ..intact }]), Lead);
        assert_eq!(decide(&damaged, &[Follower { matched: Some(5), ..intact }]), Lead);
        assert_eq!(decide(&damaged, &[]), Lead);
    }
}
