//! Requests that name the same thing again and again. Kafka describes it each time, so a response could have gigabytes.

use std::collections::{BTreeMap, BTreeSet};

use crate::context::CloseReason;

/// How often a request may name the same thing.
const MAX_TIMES: u8 = 8;

/// In place of the partitions, for a thing that has none.
pub(super) const WHOLE: &[i32] = &[-1];

/// Checks the things of a request, each with its partitions.
///
/// # Errors
/// When a partition of a thing occurs too often.
pub(super) fn check<'r, K: Ord>(named: impl Iterator<Item = (K, &'r [i32])>) -> Result<(), CloseReason> {
    let mut counts: BTreeMap<K, BTreeMap<i32, u8>> = BTreeMap::new();
    for (thing, partitions) in named {
        let counts = counts.entry(thing).or_default();
        for partition in partitions {
            let times = counts.entry(*partition).or_default();
            *times += 1;
            if *times > MAX_TIMES {
                return Err(CloseReason::Repetitive(MAX_TIMES));
            }
        }
    }
    Ok(())
}

/// Each name once, in the order of the request.
pub(super) fn distinct<'r>(names: &[&'r str]) -> Vec<&'r str> {
    let mut seen = BTreeSet::new();
    names.iter().copied().filter(|name| seen.insert(*name)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partition_may_occur_eight_times_in_all_entries_of_its_topic() {
        assert!(check([("a", &[0; 8][..]), ("b", &[0; 8]), ("a", &[1; 8])].into_iter()).is_ok());
        assert!(check([("a", &[0; 8][..]), ("b", &[0]), ("a", &[0])].into_iter()).is_err());
    }

    #[test]
    fn distinct_names_keep_their_order() {
        assert_eq!(distinct(&["b", "", "b", "a"]), ["b", "", "a"]);
    }
}
