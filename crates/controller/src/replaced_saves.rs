//! Omits writes of `quorum-state` that nothing depends on.

use crate::raft::Effect;

/// Drops each [`Effect::SaveQuorumState`] that another one follows before anything leaves this replica or changes its
/// log. An election often saves the epoch and then its leader, and each save waits twice for the disk.
pub(crate) fn without_replaced_saves(effects: Vec<Effect>) -> Vec<Effect> {
    let mut kept: Vec<Effect> = Vec::with_capacity(effects.len());
    for effect in effects {
        if matches!(effect, Effect::SaveQuorumState(_)) {
            let is_inner = |e: &Effect| matches!(e, Effect::SaveQuorumState(_) | Effect::LeaderChanged { .. });
            let from = kept.iter().rposition(|e| !is_inner(e)).map_or(0, |last| last + 1);
            if let Some(replaced) = kept.iter().skip(from).position(|e| matches!(e, Effect::SaveQuorumState(_))) {
                kept.remove(from + replaced);
            }
        }
        kept.push(effect);
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::ElectionState;

    #[test]
    fn a_save_is_replaced_only_while_nothing_depends_on_it() {
        let save = |epoch| Effect::SaveQuorumState(ElectionState { epoch, leader_id: None, voted: None });
        let changed = || Effect::LeaderChanged { leader_id: None, epoch: 1 };
        let effects = vec![save(1), changed(), save(2), Effect::HighWatermark(7), save(3), save(4)];
        let kept = without_replaced_saves(effects);
        let epochs = kept.iter().filter_map(|effect| match effect {
            Effect::SaveQuorumState(state) => Some(state.epoch),
            _ => None,
        });
        assert_eq!(epochs.collect::<Vec<_>>(), [2, 4]);
        assert_eq!(kept.len(), 4, "all other effects stay");
    }
}
