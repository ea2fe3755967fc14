//! What members tell the leader of the group, and what it tells them. JSON.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::divide::{Share, divide};
use crate::runtime::record::MAX_TASKS;
use crate::runtime::state::Unit;

/// The protocol type of Kafka's workers.
pub(super) const TYPE: &str = "connect";
/// The protocol.
pub(super) const NAME: &str = "ottla-1";

/// A connector, or one of its tasks.
#[derive(Debug, Serialize, Deserialize)]
struct Named(String, Option<usize>);

/// The units of a member: those that it runs, or shall run.
#[derive(Debug, Serialize, Deserialize)]
struct Units {
    units: Vec<Named>,
    /// Whether it shall end some that it runs.
    #[serde(default)]
    gives_up: bool,
    /// The storage of the member, or in an assignment that of the group. Ottla 0.2.0 and earlier omit it.
    #[serde(default)]
    storage: Option<Storage>,
    /// Whether the member had read the config topic to its end when it joined. Ottla 0.3.0 and earlier omit it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    is_current: Option<bool>,
}

/// The internal topics of a worker.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Storage {
    /// The config, offset and status topics.
    pub(super) topics: [String; 3],
    /// Whether the group has accepted the worker before.
    pub(super) is_accepted: bool,
}

pub(super) fn storage(bytes: &[u8]) -> Option<Storage> {
    serde_json::from_slice::<Units>(bytes).ok()?.storage
}

/// Whether a member other than the leader can read the config topic. `None` if only members of earlier releases might.
pub(super) fn has_successor(members: &[(String, Vec<u8>)], leader: &str) -> Option<bool> {
    let others = members.iter().filter(|(id, _)| id != leader);
    let answers = Vec::from_iter(others.map(|(_, bytes)| serde_json::from_slice::<Units>(bytes).ok()?.is_current));
    if answers.contains(&Some(true)) { Some(true) } else { (!answers.contains(&None)).then_some(false) }
}

/// The leader's assignments. Only members with the group's internal topics get units. These are the topics of most
/// previously accepted members, then those of most members, and then the leader's. Without `units`, each member
/// keeps what it has.
pub(super) fn assign(
    members: &[(String, Vec<u8>)],
    units: Option<&BTreeSet<Unit>>,
    leader: &Storage,
) -> Vec<(String, Vec<u8>)> {
    let storages: Vec<_> = members.iter().map(|(_, metadata)| storage(metadata)).collect();
    let support = |candidate: &&Storage| {
        let same = storages.iter().flatten().filter(|other| other.topics == candidate.topics);
        (same.clone().filter(|other| other.is_accepted).count(), same.count(), candidate.topics == leader.topics)
    };
    let chosen = storages.iter().flatten().max_by_key(support).unwrap_or(leader);
    let accepted =
        members.iter().zip(&storages).filter(|(_, own)| own.as_ref().is_none_or(|own| own.topics == chosen.topics));
    let owned: BTreeMap<_, _> = accepted.map(|((id, metadata), _)| (id.clone(), decode(metadata).0)).collect();
    let mut shares = if let Some(units) = units.filter(|_| chosen.topics == leader.topics) {
        divide(units, &owned)
    } else {
        // This leader does not know the group's connectors. It leaves or rejoins, which starts another rebalance.
        owned.into_iter().map(|(id, units)| (id, Share { units, gives_up: false })).collect()
    };
    let assignment = |(id, _): &(String, _)| {
        let share = shares.remove(id).unwrap_or_default();
        (id.clone(), encode(&share.units, share.gives_up, chosen))
    };
    members.iter().map(assignment).collect()
}

impl Units {
    fn new(units: &BTreeSet<Unit>, storage: &Storage) -> Self {
        let units = units.iter().map(|unit| Named(unit.connector.to_string(), unit.task)).collect();
        Self { units, gives_up: false, storage: Some(storage.clone()), is_current: None }
    }
}

fn encode(units: &BTreeSet<Unit>, gives_up: bool, storage: &Storage) -> Vec<u8> {
    serde_json::to_vec(&Units { gives_up, ..Units::new(units, storage) }).unwrap_or_default()
}

pub(super) fn encode_member(owned: &BTreeSet<Unit>, is_current: bool, storage: &Storage) -> Vec<u8> {
    serde_json::to_vec(&Units { is_current: Some(is_current), ..Units::new(owned, storage) }).unwrap_or_default()
}

/// Nothing for bytes of another protocol.
pub(super) fn decode(bytes: &[u8]) -> (BTreeSet<Unit>, bool) {
    let Ok(Units { units, gives_up, .. }) = serde_json::from_slice(bytes) else { return (BTreeSet::new(), false) };
    let is_valid = |named: &Named| named.1.is_none_or(|task| task < MAX_TASKS);
    let units = units.into_iter().filter(is_valid).map(|Named(name, task)| Unit { connector: name.into(), task });
    (units.collect(), gives_up)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn topics(name: &str, is_accepted: bool) -> Storage {
        Storage { topics: [name; 3].map(str::to_owned), is_accepted }
    }

    #[test]
    fn new_members_with_other_topics_get_no_units_even_if_one_is_the_leader() {
        let (units, none) = (BTreeSet::from([Unit::task("a", 0), Unit::task("a", 1)]), BTreeSet::new());
        let (right, wrong) = (topics("right", true), topics("wrong", false));
        let members = [("a", &none, &wrong), ("b", &units, &right), ("c", &none, &wrong)];
        let members = members.map(|(id, owned, storage)| (id.to_owned(), encode(owned, false, storage)));
        for assignments in [
            assign(&members, Some(&units), &right),
            assign(&members, Some(&none), &wrong),
            assign(&members, None, &right),
        ] {
            assert_eq!(assignments.iter().map(|(_, bytes)| decode(bytes).0.len()).collect::<Vec<_>>(), [0, 2, 0]);
            assert_eq!(storage(&assignments[0].1).as_ref(), Some(&right));
        }
        let earlier_release = [("a".to_owned(), br#"{"units":[]}"#.to_vec())];
        assert_eq!(decode(&assign(&earlier_release, Some(&units), &right)[0].1).0, units);
    }

    #[test]
    fn a_member_of_an_earlier_release_may_be_a_successor() {
        let member = |is_current| encode_member(&BTreeSet::new(), is_current, &topics("a", true));
        let mut members = Vec::new();
        for (id, metadata, expected) in [
            ("leader", member(true), Some(false)),
            ("behind", member(false), Some(false)),
            ("earlier", br#"{"units":[]}"#.to_vec(), None),
            ("current", member(true), Some(true)),
        ] {
            members.push((id.to_owned(), metadata));
            assert_eq!(has_successor(&members, "leader"), expected, "{id}");
        }
    }

    #[test]
    fn units_come_back() {
        let units = BTreeSet::from([Unit::connector("a"), Unit::task("a", 3)]);
        assert_eq!(decode(&encode(&units, true, &topics("a", true))), (units, true));
        assert_eq!(decode(b"\0\0"), (BTreeSet::new(), false));
    }
}
