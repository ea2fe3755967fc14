//! [`divide`]: the units of a cluster among its workers. Pure.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use crate::runtime::state::Unit;

/// A worker's share.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Share {
    pub(super) units: BTreeSet<Unit>,
    /// Whether it ends units that another worker gets in the next round.
    pub(super) gives_up: bool,
}

/// Balances connectors and tasks separately, as Kafka does. Workers keep what they run as far as that allows. A unit
/// that moves is unassigned until its worker has stopped it.
pub(super) fn divide(units: &BTreeSet<Unit>, members: &BTreeMap<String, BTreeSet<Unit>>) -> BTreeMap<String, Share> {
    let (connectors, tasks) = units.iter().partition(|unit| unit.task.is_none());
    let mut shares: Vec<_> = members.iter().map(|(id, owned)| (id, owned, Share::default())).collect();
    for kind in [connectors, tasks] {
        balance(kind, &mut shares);
    }
    let finish = |(id, owned, mut share): (&String, &BTreeSet<Unit>, Share)| {
        share.gives_up = owned.intersection(units).any(|unit| !share.units.contains(unit));
        (id.clone(), share)
    };
    shares.into_iter().map(finish).collect()
}

/// Adds units of one kind to the shares. Units with adjacent names tend to have similar loads, so each worker releases
/// and receives units from the whole range of names.
fn balance(mut free: BTreeSet<&Unit>, shares: &mut [(&String, &BTreeSet<Unit>, Share)]) {
    let (total, workers) = (free.len(), shares.len());
    // The remainder goes to the workers that already have the most, which avoids moves.
    shares.sort_by_cached_key(|(_, owned, share)| {
        (Reverse(owned.iter().filter(|unit| free.contains(*unit)).count()), share.units.len())
    });
    let mut vacancies = Vec::new();
    for (worker, (_, owned, share)) in shares.iter_mut().enumerate() {
        let quota = total / workers + usize::from(worker < total % workers);
        let owned: Vec<_> = owned.iter().filter(|unit| free.remove(*unit)).collect();
        let (kept, missing) = (quota.min(owned.len()), quota.saturating_sub(owned.len()));
        share.units.extend((0..kept).filter_map(|index| owned.get(index * owned.len() / kept).copied().cloned()));
        vacancies.extend((0..missing).map(|index| (index * total / missing, worker)));
    }
    vacancies.sort_unstable();
    for (unit, (_, worker)) in free.into_iter().zip(vacancies) {
        if let Some((_, _, share)) = shares.get_mut(worker) {
            share.units.insert(unit.clone());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn units(numbers: std::ops::Range<usize>) -> BTreeSet<Unit> {
        numbers.map(|task| Unit::task("a", task)).collect()
    }

    fn members(owned: &[(&str, BTreeSet<Unit>)]) -> BTreeMap<String, BTreeSet<Unit>> {
        owned.iter().map(|(name, owned)| ((*name).to_owned(), owned.clone())).collect()
    }

    fn sizes(shares: &BTreeMap<String, Share>) -> Vec<usize> {
        shares.values().map(|share| share.units.len()).collect()
    }

    #[test]
    fn a_new_worker_gets_units_after_the_others_have_ended_them() {
        let all = units(0..5);
        let first = divide(&all, &members(&[("a", all.clone()), ("b", BTreeSet::new())]));
        assert_eq!(sizes(&first), [3, 0]);
        assert!(first["a"].gives_up && !first["b"].gives_up);
        let second = divide(&all, &members(&[("a", first["a"].units.clone()), ("b", BTreeSet::new())]));
        assert_eq!(sizes(&second), [3, 2]);
        assert_eq!(second["a"], Share { units: first["a"].units.clone(), gives_up: false });
    }

    #[test]
    fn the_units_of_a_lost_worker_go_to_the_others_at_once() {
        let shares = divide(&units(0..6), &members(&[("a", units(0..2)), ("b", units(2..4))]));
        assert_eq!(sizes(&shares), [3, 3]);
        assert!(shares["a"].units.is_superset(&units(0..2)) && shares["b"].units.is_superset(&units(2..4)));
    }

    #[test]
    fn every_worker_gets_tasks() {
        let units = ["a", "b", "c", "d"].into_iter().flat_map(|name| [Unit::connector(name), Unit::task(name, 0)]);
        let shares = divide(&units.collect(), &members(&[("a", BTreeSet::new()), ("b", BTreeSet::new())]));
        let tasks = |share: &Share| share.units.iter().filter(|unit| unit.task.is_some()).count();
        assert_eq!(shares.values().map(tasks).collect::<Vec<_>>(), [2, 2]);
    }

    #[test]
    fn connectors_that_are_created_one_by_one_have_balanced_tasks() {
        let (mut all, mut owned) = (BTreeSet::new(), members(&[("a", units(0..0)), ("b", units(0..0))]));
        for unit in (0..6).flat_map(|n| [Unit::connector(n.to_string()), Unit::task(n.to_string(), 0)]) {
            all.insert(unit);
            owned = divide(&all, &owned).into_iter().map(|(id, share)| (id, share.units)).collect();
        }
        let tasks = owned.values().map(|units| units.iter().filter(|unit| unit.task.is_some()).count());
        assert_eq!(tasks.collect::<Vec<_>>(), [3, 3]);
    }

    #[test]
    fn a_worker_releases_units_from_the_whole_range_of_names() {
        let shares = divide(&units(0..6), &members(&[("a", units(0..6)), ("b", BTreeSet::new())]));
        assert_eq!(shares["a"].units, [0, 2, 4].map(|task| Unit::task("a", task)).into());
    }

    #[test]
    fn every_unit_is_of_one_worker_at_most() {
        for (count, workers) in [(0, 1), (1, 3), (7, 3), (100, 7)] {
            let all = units(0..count);
            let names: Vec<String> = (0..workers).map(|n: usize| n.to_string()).collect();
            // All claim the same.
            let claimed = names.iter().map(|name| (name.clone(), all.clone())).collect();
            let shares = divide(&all, &claimed);
            let given: Vec<&Unit> = shares.values().flat_map(|share| &share.units).collect();
            assert_eq!(given.len(), given.iter().collect::<BTreeSet<_>>().len());
            let fresh = names.iter().map(|name| (name.clone(), BTreeSet::new())).collect();
            let sizes = sizes(&divide(&all, &fresh));
            assert_eq!(sizes.iter().sum::<usize>(), count);
            assert!(sizes.iter().max().unwrap() - sizes.iter().min().unwrap() <= 1);
        }
    }
}
