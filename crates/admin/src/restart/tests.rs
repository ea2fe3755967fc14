use ottla_client::admin::QuorumReplica;

use super::*;

/// Brokers 1 to 4, voters 1, 2 and 9, and a partition on the first three brokers.
fn healthy() -> Facts {
    let mut facts = Facts {
        brokers: (1..=4).map(|id| (id, Broker::Active(Outages::default()))).collect(),
        voters: [1, 2, 9].map(|id| (id, true)).into(),
        min_isr: [("t".to_owned(), 2)].into(),
        ..Facts::default()
    };
    facts.add(TopicPartition::new("t", 0), partition(&[1, 2, 3], &[1, 2, 3]));
    facts
}

fn partition(replicas: &[i32], in_sync: &[i32]) -> Partition {
    Partition { replicas: replicas.to_vec(), in_sync: in_sync.to_vec(), ..Partition::default() }
}

fn first(facts: &mut Facts) -> &mut Partition {
    facts.partitions.values_mut().next().unwrap()
}

fn of(node: i32) -> Question {
    Question { node: Some(node), ..Question::default() }
}

fn may_stop(facts: &Facts) -> Vec<i32> {
    [1, 2, 3, 4, 9].into_iter().filter(|node| decide(facts, of(*node)).unwrap().may_stop).collect()
}

#[test]
fn a_fault_of_a_broker_keeps_the_other_brokers_running() {
    assert_eq!(may_stop(&healthy()), [1, 2, 3, 4, 9]);
    type Fault = fn(&mut Facts);
    let faults: [(Fault, &str); 5] = [
        (|facts| drop(facts.brokers.insert(3, Broker::Fenced)), "broker 3 is fenced"),
        (|facts| drop(facts.brokers.insert(3, Broker::Silent("refused".into()))), "broker 3 does not respond"),
        (|facts| facts.add(TopicPartition::new("t", 0), partition(&[1, 2, 3], &[1, 2])), "not in sync for t-0"),
        (|facts| first(facts).damaged = vec![3], "broker 3 awaits a repair of t-0"),
        (
            |facts| {
                let outages = Outages { closed_listeners: vec!["SSL".into()], ..Outages::default() };
                facts.brokers.insert(3, Broker::Active(outages));
            },
            "closed listeners: SSL",
        ),
    ];
    for (fault, reason) in faults {
        let mut facts = healthy();
        fault(&mut facts);
        assert_eq!(may_stop(&facts), [3, 9], "{reason}");
        for question in [of(1), Question::default()] {
            let decision = decide(&facts, question).unwrap();
            assert!(decision.may_change && decision.reasons().contains(reason), "{decision:?}");
        }
    }
}

#[test]
fn a_missing_voter_keeps_the_other_voters_running() {
    let mut facts = healthy();
    facts.voters.insert(9, false);
    assert_eq!(may_stop(&facts), [3, 4, 9]);
    for node in [4, 7] {
        assert!(!decide(&facts, Question { is_rolling: true, ..of(node) }).unwrap().may_stop);
    }
    // Voter 9 may only have paused, and the quorum needs it.
    facts.voters.insert(2, false);
    assert_eq!(may_stop(&facts), [3, 4]);
}

#[test]
fn a_new_replica_or_an_empty_broker_is_not_missing() {
    let mut facts = healthy();
    *first(&mut facts) = Partition { adding: vec![4], ..partition(&[1, 2, 3, 4], &[1, 2, 3]) };
    facts.brokers.insert(5, Broker::Fenced);
    assert_eq!(may_stop(&facts), [1, 2, 3, 4, 9]);
    assert!(!decide(&facts, Question::default()).unwrap().may_stop);
}

#[test]
fn a_node_that_is_down_may_stop_unless_the_others_follow() {
    let mut facts = healthy();
    facts.brokers.extend([(2, Broker::Fenced), (3, Broker::Fenced)]);
    assert!(decide(&facts, of(3)).unwrap().may_stop);
    assert!(matches!(decide(&facts, of(7)), Err(AdminError::NotFound(_))));
    for node in [3, 7] {
        assert!(!decide(&facts, Question { is_rolling: true, ..of(node) }).unwrap().may_stop);
    }
}

#[test]
fn downtime_must_be_allowed() {
    for (replicas, voters, effect) in [
        (&[1][..], 3, "1 partition would be offline: t-0"),
        (&[1, 2], 3, "1 partition would reject writes with acks=all (min.insync.replicas): t-0"),
        (&[1, 2, 3], 2, "the quorum of 2 voters would have no leader"),
    ] {
        let mut facts = Facts { voters: (1..=voters).map(|id| (id, true)).collect(), ..healthy() };
        *first(&mut facts) = partition(replicas, replicas);
        let refused = decide(&facts, of(1)).unwrap();
        assert_eq!((refused.may_stop, refused.may_change, refused.reasons().as_str()), (false, false, effect));
        let allowed = decide(&facts, Question { allows_downtime: true, ..of(1) }).unwrap();
        assert_eq!((allowed.may_stop, allowed.downtime), (true, refused.downtime));
    }
}

/// Voter 1 leads. The pairs are the end offset and the last fetch of voters 2 and 3.
fn quorum(high_watermark: i64, followers: [(i64, i64); 2]) -> QuorumDescription {
    let voter = |(id, (log_end_offset, last_fetch_ms))| QuorumReplica {
        id,
        directory_id: Default::default(),
        log_end_offset,
        last_fetch_ms,
        last_caught_up_ms: last_fetch_ms,
    };
    let voters = (1..).zip([(high_watermark, -1)].into_iter().chain(followers)).map(voter).collect();
    QuorumDescription { leader_id: 1, leader_epoch: 1, high_watermark, voters, observers: Vec::new(), listener: None }
}

#[test]
fn a_voter_must_be_alive_and_have_the_committed_records() {
    let before = quorum(10, [(10, 100), (10, 100)]);
    let caught_up = |now| Vec::from_iter(voters(&before, &now).into_values());
    assert_eq!(caught_up(quorum(12, [(10, 200), (12, 200)])), [true; 3]);
    for third in [(10, 100), (9, 200), (-1, -1)] {
        assert_eq!(caught_up(quorum(10, [(10, 200), third])), [true, true, false]);
    }
}
