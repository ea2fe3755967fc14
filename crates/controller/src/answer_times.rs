//! Computes the time limit for a broker's answer to this controller. Later the broker counts as silent.
//!
//! The limit follows the answer times that this controller sees: those of all brokers, and its own delays. A busy
//! machine, or a busy cluster, answers later and keeps its leaders. A broker that was silent for a moment gets twice
//! the time when it comes back with the same registration, so a machine that pauses repeatedly does not lose its
//! partitions each time. A long silence changes no limit: clients would only wait longer at the next one.

use std::collections::BTreeMap;

use parking_lot::Mutex;

/// Least time for an answer, in milliseconds.
const LEAST_MS: i64 = 300;

/// Least time for an answer if no other broker answers either: the cause may be this controller's network.
const ALONE_MS: i64 = 1_500;

/// Longest time for an answer of a broker that was never silent.
const MOST_MS: i64 = 6_000;

/// The limit is this multiple of the slowest recent answer.
const FACTOR: i64 = 8;

/// A slow answer affects the limit for one to two of these periods.
const PERIOD_MS: i64 = 30_000;

/// A delay of this length is an outage and not load, so it does not affect the limit.
const OUTAGE_MS: i64 = 1_500;

/// Most times that the limit doubles.
const DOUBLINGS_MAX: u32 = 2;

/// Time after which an earlier silence no longer affects the limit.
const SILENCE_COUNTS_MS: i64 = 600_000;

/// The answer times of all watched brokers.
#[derive(Debug, Default)]
pub(crate) struct AnswerTimes(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    brokers: BTreeMap<i32, Answers>,
    /// Delays of this process.
    own: Slowest,
}

/// The answers of one broker.
#[derive(Debug, Default)]
struct Answers {
    slowest: Slowest,
    /// Time of the request that has no answer yet.
    asked_ms: Option<i64>,
    /// Whether the answer to this request is overdue.
    is_silent: bool,
    /// Whether a task sends requests to this broker.
    is_watched: bool,
    silences: Silences,
}

/// The silences of one registration of a broker, since its last long one.
#[derive(Debug, Default)]
struct Silences {
    broker_epoch: i64,
    count: u32,
    /// When the last one was noticed.
    last_ms: i64,
    /// The current silence is long if it lasts beyond this time: no doubled limit would have covered it.
    short_until_ms: Option<i64>,
}

/// The longest delay of the current period and of the one before.
#[derive(Debug, Default, Clone, Copy)]
struct Slowest {
    period: i64,
    current_ms: i64,
    previous_ms: i64,
}

impl Slowest {
    fn at(mut self, now_ms: i64) -> Self {
        let period = now_ms / PERIOD_MS;
        if period != self.period {
            self.previous_ms = if period == self.period + 1 { self.current_ms } else { 0 };
            (self.period, self.current_ms) = (period, 0);
        }
        self
    }

    fn add(&mut self, delay_ms: i64, now_ms: i64) {
        *self = self.at(now_ms);
        if delay_ms < OUTAGE_MS {
            self.current_ms = self.current_ms.max(delay_ms);
        }
    }

    fn ms(self, now_ms: i64) -> i64 {
        let now = self.at(now_ms);
        now.current_ms.max(now.previous_ms)
    }
}

impl AnswerTimes {
    /// A request was sent to a broker.
    pub(crate) fn asked(&self, broker: i32, now_ms: i64) {
        let mut state = self.0.lock();
        let answers = state.brokers.entry(broker).or_default();
        (answers.asked_ms, answers.is_silent, answers.is_watched) = (Some(now_ms), false, true);
    }

    /// Notes an answer of a broker. An answer after a silence does not affect the limits of other brokers.
    pub(crate) fn answered(&self, broker: i32, now_ms: i64) {
        let mut state = self.0.lock();
        let answers = state.brokers.entry(broker).or_default();
        if let Some(asked_ms) = answers.asked_ms.take()
            && !answers.is_silent
        {
            answers.slowest.add(now_ms - asked_ms, now_ms);
        }
        if answers.silences.short_until_ms.take().is_some_and(|until_ms| now_ms > until_ms) {
            answers.silences.count = 0;
        }
    }

    /// Notes a delay of this process. Brokers do not answer late during this time.
    pub(crate) fn woke_late(&self, broker: i32, late_ms: i64, now_ms: i64) {
        if late_ms <= 0 {
            return;
        }
        let mut state = self.0.lock();
        state.own.add(late_ms, now_ms);
        if let Some(asked_ms) = state.brokers.get_mut(&broker).and_then(|answers| answers.asked_ms.as_mut()) {
            *asked_ms += late_ms;
        }
    }

    /// No task sends requests to this broker any more.
    pub(crate) fn forget(&self, broker: i32) {
        if let Some(answers) = self.0.lock().brokers.get_mut(&broker) {
            (answers.asked_ms, answers.is_watched) = (None, false);
        }
    }

    /// Number of brokers that get requests.
    pub(crate) fn watched(&self) -> u32 {
        let watched = self.0.lock().brokers.values().filter(|answers| answers.is_watched).count();
        u32::try_from(watched).unwrap_or(u32::MAX)
    }

    /// Since when a broker is silent; `None` while it has time to answer.
    pub(crate) fn silent_since(&self, broker: i32, epoch: i64, now_ms: i64) -> Option<i64> {
        let mut state = self.0.lock();
        let limit_ms = state.limit_ms(broker, epoch, now_ms);
        let answers = state.brokers.get_mut(&broker)?;
        let asked_ms = answers.asked_ms?;
        if !answers.is_silent && now_ms - asked_ms >= limit_ms {
            answers.is_silent = true;
            let before = answers.silences.count_at(epoch, now_ms);
            answers.silences = Silences {
                broker_epoch: epoch,
                count: before.saturating_add(1),
                last_ms: now_ms,
                short_until_ms: Some(asked_ms + (limit_ms << DOUBLINGS_MAX.saturating_sub(before))),
            };
        }
        answers.is_silent.then_some(asked_ms)
    }
}

impl Silences {
    fn count_at(&self, epoch: i64, now_ms: i64) -> u32 {
        if self.broker_epoch == epoch && now_ms - self.last_ms < SILENCE_COUNTS_MS { self.count } else { 0 }
    }
}

impl State {
    fn limit_ms(&self, broker: i32, epoch: i64, now_ms: i64) -> i64 {
        let silences = self.brokers.get(&broker).map_or(0, |answers| answers.silences.count_at(epoch, now_ms));
        self.first_limit_ms(broker, now_ms) << silences.min(DOUBLINGS_MAX)
    }

    /// The limit for a broker that was not silent before.
    fn first_limit_ms(&self, broker: i32, now_ms: i64) -> i64 {
        let waits_ms = |answers: &Answers| answers.asked_ms.map_or(0, |asked_ms| now_ms - asked_ms);
        let others = || self.brokers.iter().filter(|(id, answers)| **id != broker && answers.is_watched);
        let answering = others().filter(|(_, answers)| waits_ms(answers) < LEAST_MS).count();
        let slowest = self.brokers.values().map(|answers| answers.slowest.ms(now_ms)).max().unwrap_or(0);
        let waiting = others().map(|(_, answers)| waits_ms(answers)).max().unwrap_or(0);
        let seen_ms = slowest.max(waiting).max(self.own.ms(now_ms));
        let least_ms = if answering * 2 > others().count() { LEAST_MS } else { ALONE_MS };
        seen_ms.saturating_mul(FACTOR).clamp(least_ms, MOST_MS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Brokers 1 to 3, which answer after so many milliseconds each.
    fn after(answer_ms: [i64; 3]) -> AnswerTimes {
        let times = AnswerTimes::default();
        for (broker, answer_ms) in (1..).zip(answer_ms) {
            times.asked(broker, 0);
            times.answered(broker, answer_ms);
        }
        times
    }

    fn limit_ms(times: &AnswerTimes, broker: i32, now_ms: i64) -> i64 {
        times.0.lock().limit_ms(broker, 7, now_ms)
    }

    #[test]
    fn a_broker_is_silent_while_others_answer() {
        let times = after([1, 2, 1]);
        times.asked(1, 1_000);
        assert_eq!(times.silent_since(1, 7, 999 + LEAST_MS), None);
        assert_eq!(times.silent_since(1, 7, 1_000 + LEAST_MS), Some(1_000));
        assert_eq!(times.silent_since(1, 7, 1_100 + LEAST_MS), Some(1_000), "until it answers");
        times.answered(1, 9_000);
        assert_eq!(times.silent_since(1, 7, 9_000), None);
        assert_eq!(limit_ms(&times, 2, 9_000), LEAST_MS, "the others answer as fast as before");
    }

    #[test]
    fn a_busy_cluster_has_more_time() {
        let times = after([1, 90, 1]);
        assert_eq!(limit_ms(&times, 1, 1_000), 90 * FACTOR, "another broker answers after 90 ms");
        times.asked(1, 1_000);
        times.woke_late(1, 200, 1_200);
        assert_eq!(limit_ms(&times, 1, 1_200), 200 * FACTOR, "this controller is late");
        assert_eq!(times.silent_since(1, 7, 1_199 + 200 * FACTOR), None, "it asked later");
        times.answered(1, 1_201);
        assert_eq!(limit_ms(&times, 1, 100_000), LEAST_MS, "it is quiet again");
    }

    #[test]
    fn silence_of_all_may_be_the_network_of_this_controller() {
        let times = after([1, 1, 1]);
        (1..=3).for_each(|broker| times.asked(broker, 1_000));
        assert!(limit_ms(&times, 1, 1_000 + LEAST_MS) >= ALONE_MS);
        times.forget(2);
        times.forget(3);
        assert_eq!(limit_ms(&times, 1, 1_000 + LEAST_MS), ALONE_MS, "there is no other broker");
    }

    /// A machine that pauses for a second each minute moved its partitions each time.
    #[test]
    fn a_broker_that_comes_back_has_twice_the_time() {
        let times = after([1, 1, 1]);
        let mut asked_ms = 1_000;
        let mut silence = |limit_ms| {
            times.asked(1, asked_ms);
            assert_eq!(times.silent_since(1, 7, asked_ms + limit_ms - 1), None);
            assert_eq!(times.silent_since(1, 7, asked_ms + limit_ms), Some(asked_ms));
            times.answered(1, asked_ms + limit_ms);
            asked_ms += limit_ms;
        };
        (0..=DOUBLINGS_MAX).for_each(|doublings| silence(LEAST_MS << doublings));
        silence(LEAST_MS << DOUBLINGS_MAX);
        assert_eq!(times.0.lock().limit_ms(1, 8, asked_ms), LEAST_MS, "its next process");
    }

    /// After four outages of a broker, its clients waited 4.8 s at the fifth.
    #[test]
    fn a_long_silence_gives_no_more_time() {
        let times = after([1, 1, 1]);
        for (asked_ms, lasts_ms, next_limit_ms) in [(1_000, 1_000, 2 * LEAST_MS), (5_000, 2_000, LEAST_MS)] {
            times.asked(1, asked_ms);
            assert_eq!(times.silent_since(1, 7, asked_ms + 900), Some(asked_ms));
            // The watch ends when the broker is fenced. The next one begins when it is unfenced.
            times.forget(1);
            times.answered(1, asked_ms + lasts_ms);
            assert_eq!(limit_ms(&times, 1, asked_ms + lasts_ms), next_limit_ms);
        }
    }

    /// A controller that had been cut off or paused gave all brokers 6 s for the next minute.
    #[test]
    fn an_outage_of_this_controller_is_no_load() {
        let times = after([1, 1, 1]);
        (1..=3).for_each(|broker| times.asked(broker, 1_000));
        assert_eq!(times.silent_since(1, 7, 3_000), None);
        (1..=3).for_each(|broker| times.answered(broker, 3_000));
        times.woke_late(1, 2_000, 6_000);
        assert_eq!(limit_ms(&times, 1, 6_000), LEAST_MS);
    }
}
