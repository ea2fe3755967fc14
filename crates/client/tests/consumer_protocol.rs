//! A consumer with `group.protocol=consumer`: heartbeats, the way to a new assignment, and the end of its membership.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::consumer::Rebalance;
use ottla_client::{Consumer, TopicPartition};
use ottla_env::polling::TEST_TIMEOUT;
use ottla_protocol::ErrorCode;
use ottla_protocol::api::ApiKey;
use parking_lot::Mutex;

use crate::consumer::{config, run};
use crate::support::heartbeats::SeenHeartbeat;
use crate::support::mock::{Mock, TOPIC};

const COMMON: [(&str, &str); 4] =
    [("group.id", "g"), ("group.protocol", "consumer"), ("auto.offset.reset", "earliest"), ("max.poll.records", "1")];

async fn connect(mock: &Mock, properties: &[(&str, &str)]) -> Consumer {
    mock.with(|s| s.append((0..1000).map(|n| n.to_string()), 1));
    Consumer::connect(config(mock, &[&COMMON[..], properties].concat())).await.expect("it connects")
}

/// A member that has polled its first record of many.
async fn member(mock: &Mock, properties: &[(&str, &str)]) -> Consumer {
    let mut consumer = connect(mock, properties).await;
    consumer.subscribe([TOPIC]).expect("there is a group.id");
    assert_eq!(consumer.poll(TEST_TIMEOUT).await.expect("a record").len(), 1);
    consumer
}

/// Polls until the coordinator has seen such a heartbeat.
async fn poll_until(mock: &Mock, consumer: &mut Consumer, seen: impl Fn(&SeenHeartbeat) -> bool) {
    while !mock.with(|s| s.heartbeats.iter().any(&seen)) {
        consumer.poll(Duration::from_millis(1)).await.expect("no error");
    }
}

fn partitions(list: &[i32]) -> BTreeSet<TopicPartition> {
    list.iter().map(|partition| TopicPartition::new(TOPIC, *partition)).collect()
}

/// The changes that the consumer reports from now on.
fn changes(consumer: &mut Consumer) -> Arc<Mutex<Vec<Rebalance>>> {
    let changes = Arc::new(Mutex::new(Vec::new()));
    let told = Arc::clone(&changes);
    consumer.on_rebalance(move |change| told.lock().push(change));
    changes
}

#[test]
fn the_first_heartbeat_has_everything_and_later_ones_have_only_changes() {
    run(1, |mock| async move {
        let properties = [("client.rack", "r"), ("group.remote.assignor", "range"), ("max.poll.interval.ms", "50000")];
        let mut consumer = member(&mock, &properties).await;
        poll_until(&mock, &mut consumer, |seen| seen.owned == Some(vec![0])).await;
        let count = mock.with(|s| s.heartbeats.len());
        mock.until("later heartbeats", |s| s.heartbeats.len() > count + 2).await;
        consumer.subscribe([TOPIC, "u"]).expect("there is a group.id");
        mock.until("the subscription", |s| {
            s.heartbeats.iter().any(|h| h.topics.as_ref().is_some_and(|t| t.len() == 2))
        })
        .await;
        let seen = mock.with(|s| s.heartbeats.clone());
        let joined = SeenHeartbeat {
            member_id: seen[0].member_id.clone(),
            epoch: 0,
            instance_id: None,
            rack: Some("r".to_owned()),
            assignor: Some("range".to_owned()),
            rebalance_timeout_ms: 50_000,
            topics: Some(vec![TOPIC.to_owned()]),
            regex: None,
            owned: Some(Vec::new()),
        };
        assert_eq!(seen[0], joined);
        assert!(!joined.member_id.is_empty(), "the member chooses its id");
        let unchanged = SeenHeartbeat {
            epoch: 1,
            rack: None,
            assignor: None,
            rebalance_timeout_ms: -1,
            topics: None,
            owned: None,
            ..joined
        };
        assert_eq!(seen[count], unchanged);
        let acknowledged = seen.iter().filter(|h| h.epoch > 0 && h.owned.is_some()).count();
        assert_eq!(acknowledged, 1, "{seen:?}");
        assert_eq!(mock.with(|s| s.count(ApiKey::JoinGroup) + s.count(ApiKey::Heartbeat)), 0);
    });
}

#[test]
fn positions_of_revoked_partitions_are_committed_before_the_coordinator_hears_of_it() {
    run(1, |mock| async move {
        mock.with(|s| s.leaders = vec![(1, 1), (1, 1)]);
        let mut consumer = member(&mock, &[]).await;
        let changes = changes(&mut consumer);
        let position = consumer.position(&TopicPartition::new(TOPIC, 0)).expect("a position");
        mock.with(|s| s.assigned = (2, vec![1]));
        while consumer.assignment() != partitions(&[1]) {
            consumer.poll(Duration::ZERO).await.expect("no error");
        }
        poll_until(&mock, &mut consumer, |seen| seen.owned == Some(vec![1])).await;
        let revoked = changes.lock().clone();
        assert_eq!(revoked, [Rebalance::Revoked(partitions(&[0])), Rebalance::Assigned(partitions(&[1]))]);
        let (commits, requests) = mock.with(|s| (s.commits.clone(), s.requests.clone()));
        assert!(commits[0].2 >= position, "{commits:?}");
        let committed = requests.iter().position(|(_, api)| *api == ApiKey::OffsetCommit).expect("a commit");
        // The n-th heartbeat acknowledged.
        let acknowledged = mock.with(|s| s.heartbeats.iter().position(|h| h.owned == Some(vec![1]))).expect("one did");
        let heartbeats = requests.iter().enumerate().filter(|(_, (_, api))| *api == ApiKey::ConsumerGroupHeartbeat);
        assert!(heartbeats.map(|(at, _)| at).nth(acknowledged) > Some(committed));
    });
}

#[test]
fn the_offsets_of_on_revoke_are_committed_with_the_member_epoch() {
    run(1, |mock| async move {
        let mut consumer = member(&mock, &[("enable.auto.commit", "false")]).await;
        consumer.on_revoke(|positions| async move { positions });
        mock.with(|s| {
            s.assigned = (2, Vec::new());
            // The heartbeat that raised the epoch was answered after the commit had left.
            s.commit_errors = vec![ErrorCode::StaleMemberEpoch];
        });
        poll_until(&mock, &mut consumer, |seen| seen.epoch > 0 && seen.owned == Some(Vec::new())).await;
        let (member, epoch, offset) = mock.with(|s| s.commits.clone()).pop().expect("a commit");
        assert_eq!((epoch, offset > 0), (2, true));
        assert_eq!(member, mock.with(|s| s.heartbeats[0].member_id.clone()));
        assert_eq!(consumer.group_metadata().expect("a member").generation, 2);
    });
}

#[test]
fn a_member_that_the_coordinator_has_fenced_loses_its_partitions_and_joins_again() {
    run(1, |mock| async move {
        let mut consumer = member(&mock, &[("enable.auto.commit", "false")]).await;
        let changes = changes(&mut consumer);
        mock.with(|s| s.heartbeat = Some(ErrorCode::FencedMemberEpoch));
        while changes.lock().is_empty() {
            consumer.poll(Duration::from_millis(1)).await.expect("no error");
        }
        let refused =
            consumer.commit_offsets([(TopicPartition::new(TOPIC, 0), ottla_client::OffsetAndMetadata::new(1))].into());
        assert!(refused.await.is_err(), "other members may read the partitions");
        mock.with(|s| {
            s.heartbeat = None;
            s.assigned = (9, vec![0]);
        });
        while changes.lock().len() < 2 {
            consumer.poll(Duration::from_millis(1)).await.expect("no error");
        }
        assert_eq!(*changes.lock(), [Rebalance::Lost(partitions(&[0])), Rebalance::Assigned(partitions(&[0]))]);
        let joins = mock.with(|s| s.heartbeats.iter().filter(|h| h.epoch == 0).cloned().collect::<Vec<_>>());
        assert!(joins.len() > 1 && joins.iter().all(|join| join.owned == Some(Vec::new())), "{joins:?}");
        assert!(mock.with(|s| s.commits.is_empty()));
    });
}

/// Both would take the partitions from each other for ever.
#[test]
fn a_consumer_whose_instance_id_is_taken_fails_and_does_not_join_again() {
    run(1, |mock| async move {
        let mut consumer = member(&mock, &[("group.instance.id", "i")]).await;
        mock.with(|s| s.heartbeat = Some(ErrorCode::FencedInstanceId));
        for _ in 0..2 {
            let fenced = loop {
                if let Err(e) = consumer.poll(Duration::from_millis(5)).await {
                    break e;
                }
            };
            assert_eq!(fenced.code(), Some(ErrorCode::FencedInstanceId), "{fenced}");
        }
        assert_eq!(mock.with(|s| s.heartbeats.iter().filter(|h| h.epoch == 0).count()), 1);
    });
}

/// The session of an earlier process with the same name ends some time.
#[test]
fn each_poll_tries_again_to_take_an_instance_id() {
    run(1, |mock| async move {
        mock.with(|s| s.heartbeat = Some(ErrorCode::UnreleasedInstanceId));
        let mut consumer = connect(&mock, &[("group.instance.id", "i")]).await;
        consumer.subscribe([TOPIC]).expect("there is a group.id");
        let refused = consumer.poll(TEST_TIMEOUT).await.expect_err("another process has the name");
        assert_eq!(refused.code(), Some(ErrorCode::UnreleasedInstanceId));
        mock.with(|s| s.heartbeat = None);
        assert_eq!(consumer.poll(TEST_TIMEOUT).await.expect("a record").len(), 1);
    });
}

#[test]
fn a_consumer_commits_and_leaves_when_it_closes() {
    run(1, |mock| async move {
        for (properties, epoch) in [(&[][..], -1), (&[("group.instance.id", "i")][..], -2)] {
            member(&mock, properties).await.close().await.expect("it leaves");
            let last = mock.with(|s| s.heartbeats.last().cloned()).expect("a heartbeat");
            assert_eq!((last.epoch, last.topics, last.owned), (epoch, None, None));
            assert_eq!(mock.with(|s| s.commits.pop()).expect("a commit").2, 1);
        }
    });
}

#[test]
fn a_consumer_that_does_not_poll_leaves_the_group_and_comes_back() {
    crate::support::simulated(async {
        let mock = Mock::start(1).await;
        let mut consumer = member(&mock, &[("max.poll.interval.ms", "50")]).await;
        let changes = changes(&mut consumer);
        mock.until("it leaves", |s| s.heartbeats.last().is_some_and(|h| h.epoch == -1)).await;
        while changes.lock().len() < 2 {
            consumer.poll(Duration::from_millis(1)).await.expect("no error");
        }
        assert_eq!(changes.lock()[0], Rebalance::Lost(partitions(&[0])));
    });
}

/// Otherwise the group would wait for its session timeout.
#[test]
fn a_member_leaves_at_the_new_coordinator() {
    run(1, |mock| async move {
        for protocol in ["classic", "consumer"] {
            let consumer = member(&mock, &[("group.protocol", protocol)]).await;
            mock.with(|s| s.leave_errors = vec![ErrorCode::UnknownMemberId, ErrorCode::NotCoordinator]);
            consumer.close().await.expect("the second coordinator does not know the member any more");
            assert_eq!(mock.with(|s| s.leave_errors.len()), 0, "{protocol}");
        }
    });
}

#[test]
fn the_coordinator_gets_regular_expressions_and_their_end() {
    run(1, |mock| async move {
        let mut consumer = connect(&mock, &[]).await;
        consumer.subscribe_regex("t.*").expect("there is a group.id");
        assert_eq!(consumer.poll(TEST_TIMEOUT).await.expect("a record").len(), 1);
        consumer.subscribe([TOPIC]).expect("there is a group.id");
        poll_until(&mock, &mut consumer, |seen| seen.regex.as_deref() == Some("")).await;
        let first = mock.with(|s| s.heartbeats[0].clone());
        assert_eq!((first.regex.as_deref(), first.topics), (Some("t.*"), Some(Vec::new())));

        let mut classic = Consumer::connect(config(&mock, &[("group.id", "g")])).await.expect("it connects");
        assert!(classic.subscribe_regex("t.*").is_err(), "no coordinator evaluates it");
    });
}

#[test]
fn properties_of_the_classic_protocol_are_refused() {
    run(1, |mock| async move {
        let config = config(&mock, &[&COMMON[..], &[("session.timeout.ms", "9000")]].concat());
        assert!(Consumer::connect(config).await.is_err());
    });
}

#[test]
fn a_consumer_closes_without_a_coordinator_that_knows_it() {
    run(1, |mock| async move {
        mock.with(|s| s.heartbeat = Some(ErrorCode::NotCoordinator));
        let mut consumer = connect(&mock, &[]).await;
        consumer.subscribe([TOPIC]).expect("there is a group.id");
        assert!(consumer.poll(Duration::from_millis(20)).await.expect("no error").is_empty());
        mock.with(|s| s.leave_errors = vec![ErrorCode::NotCoordinator]);
        consumer.close().await.expect("there is nothing to leave");
    });
}
