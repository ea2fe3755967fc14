//! Judges whether a group keeps up with its topics. Pure.

#[cfg(test)]
mod tests;

use ottla_client::lag::ALLOWANCE_MS;
use ottla_protocol::group_progress::{Backlog, GroupProgress, Rates, TopicProgress};
use serde::Serialize;

use crate::units::{count, duration};

/// A lag of recent records that needs no evidence of the read rate: two polls with the default `max.poll.records`.
const SMALL_LAG: i64 = 1_000;
/// How much faster than the producers a group must be to count as catching up.
const MIN_SPEEDUP: f64 = 1.02;
/// How long a stall counts as recent.
const RECENT_STALL_MS: i64 = 24 * 3_600_000;

/// Whether a group keeps up, from the best to the worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
#[doc(hidden)]
pub enum Verdict {
    UpToDate,
    /// No backlog is known, but the lag of a partition cannot be measured.
    Unknown,
    CatchingUp,
    /// It has a backlog, and the samples do not show yet whether that shrinks.
    Behind,
    FallingBehind,
    Stalled,
}

impl Verdict {
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::UpToDate => "up to date",
            Self::Unknown => "unknown",
            Self::CatchingUp => "catching up",
            Self::Behind => "behind",
            Self::FallingBehind => "falling behind",
            Self::Stalled => "stalled",
        }
    }
}

/// The verdict for a group, or for one of its topics.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[doc(hidden)]
pub struct Status {
    pub verdict: Verdict,
    /// The evidence, in a few words.
    pub reason: Option<String>,
    pub lag: i64,
    /// Whether there may be more unread records.
    pub is_lag_partial: bool,
    /// Age of the oldest unread record.
    pub lag_ms: Option<i64>,
    pub read_per_s: Option<f64>,
    pub written_per_s: Option<f64>,
    /// The time that a group which is catching up needs at these rates.
    pub catch_up_ms: Option<i64>,
    /// Whether it is stalled, and was not already a day ago.
    #[serde(skip)]
    pub(super) is_recent_stall: bool,
    /// Whether it has a backlog, and has been watched neither until a commit nor for long enough to count as stalled.
    #[serde(skip)]
    pub(super) may_be_stalled: bool,
}

/// A group in one topic.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[doc(hidden)]
pub struct TopicStatus {
    pub topic: String,
    #[serde(flatten)]
    pub status: Status,
}

/// The verdict for a group is the worst of its topics.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[doc(hidden)]
pub struct GroupStatus {
    #[serde(flatten)]
    pub status: Status,
    pub topics: Vec<TopicStatus>,
}

impl Status {
    /// The verdict with its reason, such as `stalled: no members`.
    #[must_use]
    pub fn summary(&self) -> String {
        let name = self.verdict.name();
        self.reason.as_ref().map_or_else(|| name.to_owned(), |reason| format!("{name}: {reason}"))
    }

    /// The lag, with a mark if it is a lower bound.
    #[must_use]
    pub fn lag_text(&self) -> String {
        match (self.is_lag_partial, self.lag) {
            (true, 0) => "-".to_owned(),
            (true, lag) => format!("≥{lag}"),
            (false, lag) => lag.to_string(),
        }
    }

    /// A partial lag is no evidence that a group is up to date.
    fn unless_partial(self, is_partial: bool) -> Self {
        let mut status = Self { is_lag_partial: self.is_lag_partial || is_partial, ..self };
        if is_partial && status.verdict == Verdict::CatchingUp {
            status.reason = status.reason.map(|reason| reason.replacen("about", "at least", 1));
        }
        if !is_partial || status.verdict != Verdict::UpToDate {
            return status;
        }
        let reason = Some("a partition has no committed offset, is unavailable, or may not be described".to_owned());
        Self { verdict: Verdict::Unknown, reason, ..status }
    }

    /// Orders from the best to the worst.
    #[must_use]
    pub fn severity(&self) -> (Verdict, Option<i64>, Option<i64>, i64) {
        (self.verdict, self.catch_up_ms, self.lag_ms, self.lag)
    }
}

impl GroupStatus {
    /// Judges a group. `has_lost_members` says that it once had members, and has none. Returns `None` for a group that
    /// reads nothing, such as that of Connect workers.
    pub(super) fn of(progress: &GroupProgress, has_lost_members: bool) -> Option<Self> {
        if progress.topics.is_empty() && !progress.is_partial {
            return None;
        }
        let mut topics = Vec::new();
        for topic in &progress.topics {
            let status = judge(topic, has_lost_members).unless_partial(topic.is_partial || progress.is_partial);
            topics.push(TopicStatus { topic: topic.topic.clone(), status });
        }
        let statuses = || topics.iter().map(|topic| &topic.status);
        // The offsets of a topic that the group has left remain for a week.
        let counts = |(status, topic): &(&Status, &TopicProgress)| !topic.is_unsubscribed || status.is_recent_stall;
        let worst = statuses().zip(&progress.topics).filter(counts).map(|(status, _)| status);
        let worst = worst.max_by_key(|status| status.severity());
        let status = Status {
            verdict: worst.map_or(Verdict::UpToDate, |worst| worst.verdict),
            reason: worst.and_then(|worst| worst.reason.clone()),
            lag: statuses().map(|status| status.lag).sum(),
            is_lag_partial: statuses().any(|status| status.is_lag_partial),
            lag_ms: statuses().filter_map(|status| status.lag_ms).max(),
            read_per_s: statuses().map(|status| status.read_per_s).sum::<Option<f64>>().filter(|_| worst.is_some()),
            written_per_s: statuses()
                .map(|status| status.written_per_s)
                .sum::<Option<f64>>()
                .filter(|_| worst.is_some()),
            catch_up_ms: worst.and_then(|worst| worst.catch_up_ms),
            is_recent_stall: statuses().any(|status| status.is_recent_stall),
            may_be_stalled: statuses().any(|status| status.may_be_stalled),
        };
        Some(Self { status: status.unless_partial(progress.is_partial), topics })
    }

    /// The status in one topic.
    #[must_use]
    pub fn in_topic(&self, topic: &str) -> Option<Status> {
        Some(self.topics.iter().find(|other| other.topic == topic)?.status.clone())
    }
}

fn judge(topic: &TopicProgress, has_lost_members: bool) -> Status {
    let has_stopped = has_lost_members && !topic.commits_without_members;
    let stalled = partitions(&topic.topic, &topic.stalled, topic.stalled_partitions);
    let (is_idle, waited) = (topic.lag == 0 && topic.held_back == 0, duration(topic.waiting_ms));
    let (verdict, reason, catch_up_ms) = if is_idle && topic.has_lost_records {
        let verdict = if has_stopped || topic.is_unsubscribed { Verdict::Stalled } else { Verdict::Behind };
        (verdict, Some("its unread records were deleted".to_owned()), None)
    } else if is_idle && !topic.is_beyond_end {
        (Verdict::UpToDate, None, None)
    } else if has_stopped && !is_idle {
        (Verdict::Stalled, Some("no members".to_owned()), None)
    } else if topic.is_unsubscribed && (topic.stalled_partitions > 0 || !is_up_to_date(topic)) {
        (Verdict::Stalled, Some(format!("no member reads {}", topic.topic)), None)
    } else if topic.stalled_partitions > 0 && topic.is_busy && topic.held_back == 0 {
        let (verdict, reason, catch_up_ms) = trend(topic.lag, topic.rates);
        (verdict, reason.map(|reason| format!("{reason}; no commit in {stalled} for at least {waited}")), catch_up_ms)
    } else if topic.stalled_partitions > 0 {
        let cause = if topic.held_back > 0 { ", and an open transaction holds back records" } else { "" };
        (Verdict::Stalled, Some(format!("no commit in {stalled} for at least {waited}{cause}")), None)
    } else if !is_up_to_date(topic) && !only_seems_to_catch_up(topic) {
        trend(topic.lag, topic.rates)
    } else if topic.backlog.partitions > 0 {
        let (verdict, reason, catch_up_ms) = trend(topic.backlog.lag, topic.backlog.rates);
        let behind = partitions(&topic.topic, &topic.backlog.named, topic.backlog.partitions);
        (verdict, reason.map(|reason| format!("{reason} in {behind}")), catch_up_ms)
    } else if topic.is_beyond_end {
        (Verdict::Unknown, Some("a committed offset is beyond the end of its partition".to_owned()), None)
    } else if topic.held_back > 0 && (!topic.has_committed || topic.waiting_ms > topic.commit_interval_ms) {
        // Without a recent commit, the transaction may be hanging.
        (Verdict::Unknown, Some("an open transaction holds back newer records".to_owned()), None)
    } else {
        (Verdict::UpToDate, None, None)
    };
    // Without an observed commit, a group without members has probably stopped at its first unread record.
    let stalled_ms = match topic.lag_ms {
        Some(lag_ms) if (has_lost_members || topic.is_unsubscribed) && !topic.has_committed => lag_ms,
        _ => topic.waiting_ms,
    };
    Status {
        verdict,
        reason,
        lag: topic.lag,
        is_lag_partial: topic.is_beyond_end || topic.held_back > 0 && verdict != Verdict::UpToDate,
        lag_ms: topic.lag_ms,
        read_per_s: topic.rates.map(|rates| if has_stopped { 0.0 } else { rates.read }),
        written_per_s: topic.rates.map(|rates| rates.written),
        catch_up_ms,
        is_recent_stall: verdict == Verdict::Stalled && !is_idle && stalled_ms < RECENT_STALL_MS,
        may_be_stalled: matches!(verdict, Verdict::Behind | Verdict::FallingBehind) && !is_idle && !topic.has_committed,
    }
}

/// Names the first of `all` partitions, as in `orders-0, orders-4 and 2 more partitions`.
fn partitions(topic: &str, first: &[i32], all: i64) -> String {
    let all = usize::try_from(all).unwrap_or(0);
    let named = Vec::from_iter(first.iter().take(all).map(|partition| format!("{topic}-{partition}")));
    match all - named.len() {
        0 => named.join(", "),
        more => format!("{} and {}", named.join(", "), count(more, "more partition")),
    }
}

/// The verdict for a backlog, its reason, and the time to catch up.
fn trend(lag: i64, rates: Option<Rates>) -> (Verdict, Option<String>, Option<i64>) {
    match rates {
        Some(Rates { read, written }) if read > written * MIN_SPEEDUP => {
            let needed_ms = ((lag as f64 / (read - written)).ceil() * 1_000.0) as i64;
            (Verdict::CatchingUp, Some(format!("about {} left", duration(needed_ms))), Some(needed_ms))
        }
        Some(Rates { read, written }) if written > 0.0 => {
            (Verdict::FallingBehind, Some(format!("reads {} of {} records/s", rate(read), rate(written))), None)
        }
        Some(_) => (Verdict::Behind, Some("no recent commit".to_owned()), None),
        None => (Verdict::Behind, Some("the trend is not known yet".to_owned()), None),
    }
}

/// Whether the total lag shrinks, although no record was seen to be read in the partitions that have the backlog.
fn only_seems_to_catch_up(topic: &TopicProgress) -> bool {
    let Backlog { partitions, rates, .. } = topic.backlog;
    let is_read = topic.is_busy || topic.waiting_ms == 0 || rates.is_some_and(|rates| rates.read > 0.0);
    partitions > 0 && !is_read && trend(topic.lag, topic.rates).0 == Verdict::CatchingUp
}

/// Whether the lag is only what accumulates between two commits.
fn is_up_to_date(topic: &TopicProgress) -> bool {
    let allowed_ms = topic.commit_interval_ms + ALLOWANCE_MS;
    let is_recent = topic.lag == 0 || topic.lag_ms.is_some_and(|lag_ms| lag_ms <= allowed_ms);
    let Some(rates) = topic.rates else { return is_recent };
    let is_within = |per_s: f64| topic.lag as f64 <= per_s * allowed_ms as f64 / 1_000.0;
    // Timestamps can be old although the records are new, so the write rate can show that too.
    is_recent && topic.lag <= SMALL_LAG || is_within(rates.read) && (is_recent || is_within(rates.written))
}

/// Formats a rate with a decimal only if it is small.
#[doc(hidden)]
#[must_use]
pub fn rate(per_s: f64) -> String {
    match per_s {
        0.0 => "0".to_owned(),
        ..0.095 => format!("{per_s:.2}"),
        ..9.95 => format!("{per_s:.1}"),
        _ => format!("{per_s:.0}"),
    }
}

/// Adds what the coordinator knows from its earlier samples to a newer one.
pub(super) fn add_history(newer: &mut [TopicProgress], reported: &GroupProgress) {
    for topic in newer {
        let earlier = reported.topics.iter().find(|earlier| earlier.topic == topic.topic);
        let Some(earlier) = earlier else { continue };
        // The sums of the committed offsets may cover different partitions.
        let advance =
            if earlier.is_partial == topic.is_partial { topic.committed.wrapping_sub(earlier.committed) } else { 0 };
        // After a reset to earlier offsets, the history describes other records.
        if advance < 0 {
            continue;
        }
        // The coordinator knows when records arrived, whatever their timestamps say.
        let at_most_ms = earlier.lag_ms.filter(|_| !earlier.is_partial).map(|lag_ms| lag_ms + reported.age_ms);
        topic.lag_ms = topic.lag_ms.into_iter().chain(at_most_ms).min();
        topic.commit_interval_ms = earlier.commit_interval_ms;
        topic.commits_without_members = earlier.commits_without_members;
        let has_committed = advance > 0;
        topic.has_committed = earlier.has_committed || has_committed;
        topic.rates = earlier.rates.filter(|rates| rates.read > 0.0 || !has_committed || earlier.lag == 0);
        topic.is_busy = earlier.is_busy;
        topic.backlog = Backlog {
            partitions: earlier.backlog.partitions.min(topic.lagging_partitions),
            lag: earlier.backlog.lag.min(topic.lag),
            ..earlier.backlog.clone()
        };
        let has_resumed = has_committed && earlier.stalled_partitions == earlier.lagging_partitions;
        if !has_resumed {
            topic.stalled_partitions = earlier.stalled_partitions.min(topic.lagging_partitions);
            topic.stalled.clone_from(&earlier.stalled);
            topic.waiting_ms = earlier.waiting_ms;
        }
    }
}
