//! Decides from the samples of other clocks by which time data may expire.

use std::collections::BTreeMap;

/// How long the sample of an unreachable node counts.
const SAMPLE_AGE_MS_MAX: i64 = 3_600_000;
/// How long nothing expires without a sample. The other nodes may never return, and retention must free space.
const SUSPENSION_MS_MAX: i64 = 600_000;

/// The response of another node.
#[derive(Debug, Clone, Copy)]
pub(super) struct Sample {
    /// Its wall clock; `None` if its release does not report one.
    pub(super) wall_ms: Option<i64>,
    /// The local monotonic clock at the response.
    pub(super) at_ms: i64,
    pub(super) is_broker: bool,
}

/// The result of a comparison.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Comparison {
    /// The time according to the cluster.
    Median(i64),
    /// A node that may report its clock has not responded. Nothing expires.
    Pending,
    /// There is no other clock. The local one counts.
    Unavailable,
}

/// The latest sample of each node.
#[derive(Debug, Default)]
pub(super) struct Samples {
    pub(super) by_node: BTreeMap<i32, Sample>,
    /// Since when no other clock is known, by the monotonic clock.
    missing_since_ms: Option<i64>,
}

impl Samples {
    /// Compares the local wall clock `own_ms` with the samples. `expected` are the nodes that may report a clock.
    pub(super) fn compare(&mut self, expected: &[i32], own_ms: i64, now_ms: i64) -> Comparison {
        self.by_node.retain(|_, sample| now_ms - sample.at_ms < SAMPLE_AGE_MS_MAX);
        let clock = |sample: &Sample| Some(sample.wall_ms?.saturating_add(now_ms - sample.at_ms));
        let of_all = median(own_ms, self.by_node.values().filter_map(clock).collect());
        // A controller may share the machine of a broker, so it must not outvote another broker.
        let of_brokers = median(own_ms, self.by_node.values().filter(|s| s.is_broker).filter_map(clock).collect());
        if let Some(median_ms) = of_all.into_iter().chain(of_brokers).min() {
            self.missing_since_ms = None;
            return Comparison::Median(median_ms);
        }
        let may_wait = now_ms - *self.missing_since_ms.get_or_insert(now_ms) < SUSPENSION_MS_MAX;
        let is_missing = expected.iter().any(|id| !self.by_node.contains_key(id));
        if may_wait && is_missing { Comparison::Pending } else { Comparison::Unavailable }
    }
}

/// The median of all clocks, or the earlier of the two middle ones. `None` without other clocks.
fn median(own_ms: i64, mut clocks_ms: Vec<i64>) -> Option<i64> {
    let others = clocks_ms.len();
    clocks_ms.push(own_ms);
    clocks_ms.sort_unstable();
    clocks_ms.get(others / 2).copied().filter(|_| others > 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_clock_never_advances_the_median() {
        assert_eq!(median(900, vec![]), None);
        assert_eq!(median(900, vec![100]), Some(100));
        assert_eq!(median(900, vec![100, 101]), Some(101));
        assert_eq!(median(100, vec![0, 101]), Some(100), "nor does one of three delay it");
    }

    #[test]
    fn only_a_node_that_may_report_its_clock_suspends_expiration() {
        let mut samples = Samples::default();
        assert_eq!(samples.compare(&[], 900, 0), Comparison::Unavailable);
        assert_eq!(samples.compare(&[2], 900, 0), Comparison::Pending);
        samples.by_node.insert(2, Sample { wall_ms: None, at_ms: 0, is_broker: true });
        assert_eq!(samples.compare(&[2], 900, 0), Comparison::Unavailable);
    }

    #[test]
    fn a_controller_does_not_outvote_a_broker() {
        let mut samples = Samples::default();
        samples.by_node.insert(2, Sample { wall_ms: Some(100), at_ms: 0, is_broker: true });
        samples.by_node.insert(3, Sample { wall_ms: Some(900), at_ms: 0, is_broker: false });
        assert_eq!(samples.compare(&[2, 3], 900, 0), Comparison::Median(100));
    }
}
