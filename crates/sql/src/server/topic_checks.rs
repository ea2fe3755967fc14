//! [`TopicChecks`]: caches what pull queries have found out about topics.

use std::time::Duration;

use ottla_env::cache::Cache;
use ottla_env::time::Instant;

use super::pull::SampleCache;

const MAX_TOPICS: usize = 256;
const MAX_AGE: Duration = Duration::from_secs(1);

/// The recent outcomes of one check, by topic.
pub(super) struct Outcomes<T>(Cache<String, (Instant, T)>);

impl<T: Clone> Default for Outcomes<T> {
    fn default() -> Self {
        Self(Cache::new(MAX_TOPICS, MAX_TOPICS))
    }
}

impl<T: Clone> Outcomes<T> {
    pub(super) fn get(&self, topic: &str, now: Instant) -> Option<T> {
        self.0.get(topic).filter(|(expiry, _)| now < *expiry).map(|(_, outcome)| outcome)
    }

    pub(super) fn put(&self, topic: &str, outcome: T, now: Instant) {
        self.0.put(topic.to_owned(), (now + MAX_AGE, outcome), 1);
    }
}

#[derive(Default)]
pub(super) struct TopicChecks {
    pub(super) is_compacted: Outcomes<bool>,
    pub(super) samples: SampleCache,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outcomes_expire_and_are_bounded() {
        let (outcomes, now) = (Outcomes::default(), Instant::now());
        outcomes.put("t", true, now);
        assert_eq!([now, now + MAX_AGE].map(|at| outcomes.get("t", at)), [Some(true), None]);
        (0..2 * MAX_TOPICS).for_each(|number| outcomes.put(&number.to_string(), false, now));
        assert!(outcomes.0.entry_count() <= MAX_TOPICS);
    }
}
