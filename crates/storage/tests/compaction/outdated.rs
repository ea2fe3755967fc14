//! A follower either receives every tombstone that it needs, or learns that it must copy the log again.

use std::collections::BTreeMap;

use ottla_env::sim::seeds;

use super::store::{Store, eager, names};
use crate::support::NOW;

/// Applies one response of the leader. Returns whether the follower has replaced its log instead.
fn fetch(follower: &Store, leader: &Store) -> bool {
    let (log, source) = (follower.log(), leader.log());
    let Some(slice) = source.read(log.log_end_offset(), 1, source.log_end_offset(), true).unwrap().slice else {
        return false;
    };
    if !log.may_continue_from(source.compacted_after(log.log_end_offset()).unwrap_or_default(), 0).unwrap() {
        follower.manager().begin_rebuild(&log, || Some(())).unwrap();
        return true;
    }
    log.append_as_follower(&slice.read().unwrap()).unwrap();
    log.set_high_watermark(i64::MAX);
    false
}

/// Returns how often the follower has replaced its log.
fn catch_up(follower: &Store, leader: &Store) -> usize {
    let mut copies = 0;
    while follower.log().log_end_offset() < leader.log().log_end_offset() {
        copies += usize::from(fetch(follower, leader));
        assert!(copies <= 1, "a new copy must finish");
    }
    copies
}

fn state(store: &Store) -> BTreeMap<String, Option<String>> {
    let mut state: BTreeMap<_, _> = store.records().into_iter().map(|(_, key, value)| (key, value)).collect();
    state.retain(|_, value| value.is_some());
    state
}

#[test]
fn a_follower_copies_the_log_again_only_if_it_has_missed_a_tombstone() {
    for (value, is_retained, copies) in [(None, false, 1), (None, true, 0), (Some("new"), false, 0)] {
        let (mut leader, mut follower) = (Store::new(eager(200)), Store::new(eager(200)));
        leader.put("k", Some("old"));
        catch_up(&follower, &leader);
        leader.log().retain_tombstones_from(is_retained.then_some(1));
        leader.put("k", value);
        for now_ms in [NOW, NOW + 1_000] {
            for _ in 0..6 {
                leader.put("filler", Some("x"));
            }
            leader.clean(now_ms).expect("due");
        }
        leader.reopen(true);
        if copies > 0 {
            assert!(fetch(&follower, &leader));
            follower.reopen(false);
            follower
                .manager()
                .cancel_rebuild(&follower.log(), true, || Some(()))
                .unwrap()
                .expect("the old log is longer");
            assert_eq!(state(&follower)["k"].as_deref(), Some("old"), "an unclean election restores the old log");
        }
        assert_eq!(catch_up(&follower, &leader), copies);
        assert_eq!(state(&follower), state(&leader));
        assert_eq!(names(follower.temp.path(), "-stray").len(), copies, "the old log is kept");
    }
}

/// Two replicas stay in sync and compact at different times. A third fetches slowly from either, and restarts.
#[test]
fn a_slow_follower_ends_with_the_state_of_its_leaders() {
    for seed in seeds(2) {
        let mut random = seed;
        let mut below = |limit: u64| {
            random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (random >> 33) % limit
        };
        let mut replicas = [(); 3].map(|()| Store::new(eager(400)));
        for step in 0..120 {
            replicas[0].put(&format!("k{}", step / 4 + below(4)), (below(2) == 0).then_some("v"));
            assert_eq!(catch_up(&replicas[1], &replicas[0]), 0, "an in-sync replica keeps its log");
            match below(12) {
                0..4 => drop(replicas[below(3) as usize].clean(NOW + step as i64 * 200)),
                4 => replicas[2].reopen(true),
                _ => drop(fetch(&replicas[2], &replicas[below(2) as usize])),
            }
        }
        catch_up(&replicas[2], &replicas[below(2) as usize]);
        assert_eq!(state(&replicas[2]), state(&replicas[0]), "seed {seed}");
    }
}
