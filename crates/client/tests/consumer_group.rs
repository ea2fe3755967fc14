//! A consumer as member of a group: rebalances, commits, and the end of its membership.

use std::collections::BTreeSet;
use std::time::Duration;

use ottla_client::{Cluster, Consumer, OffsetAndMetadata, TopicPartition};
use ottla_env::polling::TEST_TIMEOUT;
use ottla_env::time;
use ottla_protocol::ErrorCode;
use ottla_protocol::api::ApiKey;

use crate::consumer::{config, run};
use crate::support::mock::{Mock, TOPIC};

/// Every poll returns one record, so that the buffer stays full.
const COMMON: [(&str, &str); 4] =
    [("group.id", "g"), ("auto.offset.reset", "earliest"), ("max.poll.records", "1"), ("heartbeat.interval.ms", "5")];

/// A member that has polled its first record of many.
async fn member(mock: &Mock, properties: &[(&str, &str)]) -> Consumer {
    mock.with(|s| s.append((0..1000).map(|n| n.to_string()), 1));
    let properties = [&COMMON[..], properties].concat();
    let mut consumer = Consumer::connect(config(mock, &properties)).await.expect("it connects");
    consumer.subscribe([TOPIC]).expect("there is a group.id");
    poll(&mut consumer).await;
    consumer
}

async fn poll(consumer: &mut Consumer) {
    assert_eq!(consumer.poll(TEST_TIMEOUT).await.expect("a record").len(), 1);
}

/// Lets heartbeats fail, and waits until the consumer has got that error.
async fn fail_heartbeats(mock: &Mock, code: ErrorCode) {
    mock.with(|s| s.heartbeat = Some(code));
    let sent = mock.with(|s| s.count(ApiKey::Heartbeat));
    mock.until("two more heartbeats", |s| s.count(ApiKey::Heartbeat) >= sent + 2).await;
}

#[test]
fn automatic_commits_do_not_wait_for_the_end_of_the_buffer() {
    run(1, |mock| async move {
        let mut consumer = member(&mock, &[("auto.commit.interval.ms", "0")]).await;
        let mut polled = 1;
        while mock.with(|s| s.commits.iter().all(|(_, _, offset)| *offset == 0)) {
            // The application works on the record.
            time::sleep(Duration::from_millis(1)).await;
            poll(&mut consumer).await;
            polled += 1;
        }
        assert!(polled < 1000, "the buffer is not empty");
        let (member, generation, offset) = mock.with(|s| s.commits.last().cloned()).expect("a commit");
        assert_eq!((member.as_str(), generation), ("member", 1));
        assert!(offset < polled, "the last record may not be processed yet");
    });
}

#[test]
fn a_member_with_buffered_records_does_not_hold_up_a_rebalance() {
    run(1, |mock| async move {
        let mut consumer = member(&mock, &[("partition.assignment.strategy", "cooperative-sticky")]).await;
        fail_heartbeats(&mock, ErrorCode::RebalanceInProgress).await;
        poll(&mut consumer).await;
        // Without another poll.
        mock.until("the second generation", |s| s.count(ApiKey::SyncGroup) == 2).await;
        mock.with(|s| s.heartbeat = None);
        poll(&mut consumer).await;
    });
}

#[test]
fn a_consumer_that_the_group_has_removed_does_not_commit() {
    run(1, |mock| async move {
        let mut consumer = member(&mock, &[("enable.auto.commit", "false")]).await;
        mock.with(|s| s.heartbeat = Some(ErrorCode::UnknownMemberId));
        let refused = loop {
            // Accepted while the consumer does not know yet: the coordinator decides then.
            if let Err(e) = consumer.commit().await {
                break e;
            }
        };
        assert_eq!(refused.code(), Some(ErrorCode::UnknownMemberId), "{refused}");
        consumer.close().await.expect("there is nothing to leave");
        assert!(mock.with(|s| s.commits.iter().all(|(member, ..)| member == "member")));
    });
}

#[test]
fn a_member_that_is_removed_during_a_join_does_not_commit_its_old_positions() {
    run(1, |mock| async move {
        let properties = [("enable.auto.commit", "false"), ("partition.assignment.strategy", "cooperative-sticky")];
        let mut consumer = member(&mock, &properties).await;
        fail_heartbeats(&mock, ErrorCode::RebalanceInProgress).await;
        mock.with(|s| {
            (s.heartbeat, s.join_errors, s.delayed_joins) =
                (None, vec![ErrorCode::UnknownMemberId], ["g".into()].into());
        });
        poll(&mut consumer).await;
        mock.with(|s| s.delayed_joins.clear());
        // Without a lease, each heartbeat is followed by another SyncGroup request.
        mock.until("the second generation", |s| s.count(ApiKey::SyncGroup) >= 2).await;
        let sent = mock.with(|s| s.count(ApiKey::Heartbeat));
        mock.until("its heartbeats", |s| s.count(ApiKey::Heartbeat) >= sent + 2).await;
        assert_eq!(consumer.commit().await.expect_err("it has no partition").code(), Some(ErrorCode::UnknownMemberId));
        assert_eq!(consumer.poll(TEST_TIMEOUT).await.expect("a record")[0].offset, 0);
        assert_eq!(mock.with(|s| s.commits.clone()), []);
    });
}

#[test]
fn a_loading_coordinator_does_not_renew_an_expired_lease() {
    run(1, |mock| async move {
        let consumer = member(&mock, &[("session.timeout.ms", "200")]).await;
        let has_lease = || consumer.lease_expiry()().is_some_and(|expiry| expiry > time::Instant::now());
        fail_heartbeats(&mock, ErrorCode::CoordinatorLoadInProgress).await;
        mock.until("the lease expires", |_| !has_lease()).await;
        mock.with(|s| s.is_loading = true);
        fail_heartbeats(&mock, ErrorCode::None).await;
        assert!(!has_lease());
        mock.with(|s| s.is_loading = false);
        mock.until("the lease is renewed", |_| has_lease()).await;
    });
}

#[test]
fn offsets_of_revoked_partitions_are_committed_before_the_next_generation() {
    run(1, |mock| async move {
        let properties = [("enable.auto.commit", "false"), ("partition.assignment.strategy", "range")];
        let mut consumer = member(&mock, &properties).await;
        consumer.on_revoke(|positions| async move { positions });
        fail_heartbeats(&mock, ErrorCode::RebalanceInProgress).await;
        mock.with(|s| s.heartbeat = None);
        poll(&mut consumer).await;
        let (commits, order) = mock.with(|s| (s.commits.clone(), s.requests.clone()));
        assert_eq!(commits, [("member".to_owned(), 1, 1)]);
        let at = |api| order.iter().rposition(|(_, seen)| *seen == api);
        assert!(at(ApiKey::OffsetCommit) < at(ApiKey::JoinGroup));
    });
}

/// Both would take the partitions from each other for ever.
#[test]
fn a_fenced_consumer_fails_and_does_not_join_again() {
    run(1, |mock| async move {
        let mut consumer = member(&mock, &[("group.instance.id", "i")]).await;
        mock.with(|s| s.heartbeat = Some(ErrorCode::FencedInstanceId));
        let fenced = loop {
            if let Err(e) = consumer.poll(Duration::from_millis(5)).await {
                break e;
            }
        };
        assert_eq!(fenced.code(), Some(ErrorCode::FencedInstanceId), "{fenced}");
        let again = consumer.poll(Duration::from_millis(5)).await.expect_err("it stays fenced");
        assert_eq!(again.code(), Some(ErrorCode::FencedInstanceId));
        assert_eq!(mock.with(|s| s.count(ApiKey::JoinGroup)), 1);
    });
}

#[test]
fn consumers_of_one_cluster_handle_do_not_wait_for_each_other() {
    run(1, |mock| async move {
        mock.with(|s| {
            s.append(["a".to_owned()], 1);
            s.delayed_joins = BTreeSet::from(["slow".to_owned()]);
        });
        let cluster = Cluster::connect(&config(&mock, &[]).client).await.expect("it connects");
        let member = |group| {
            let config = config(&mock, &[("group.id", group), ("auto.offset.reset", "earliest")]);
            let mut consumer = Consumer::with_cluster(config, cluster.clone());
            consumer.subscribe([TOPIC]).expect("there is a group.id");
            consumer
        };
        let (mut slow, mut quick) = (member("slow"), member("quick"));
        assert!(slow.poll(Duration::from_millis(1)).await.expect("no error").is_empty());
        mock.until("the slow join", |s| s.count(ApiKey::JoinGroup) == 1).await;
        poll(&mut quick).await;
    });
}

#[test]
fn a_consumer_can_unsubscribe_during_a_join_and_subscribe_again() {
    run(1, |mock| async move {
        mock.with(|s| {
            s.append(["a".to_owned()], 1);
            s.delayed_joins = BTreeSet::from(["g".to_owned()]);
        });
        let mut consumer = Consumer::connect(config(&mock, &COMMON)).await.expect("it connects");
        consumer.subscribe([TOPIC]).expect("there is a group.id");
        assert!(consumer.poll(Duration::from_millis(1)).await.expect("no error").is_empty());
        mock.until("the join", |s| s.count(ApiKey::JoinGroup) == 1).await;
        consumer.unsubscribe().await.expect("it leaves");
        mock.with(|s| s.delayed_joins.clear());
        consumer.subscribe_matching(|topic| topic.starts_with(TOPIC)).expect("there is a group.id");
        poll(&mut consumer).await;
        mock.until("heartbeats of the new membership", |s| s.count(ApiKey::Heartbeat) > 1).await;
    });
}

#[test]
fn a_static_leader_that_comes_back_notices_new_partitions() {
    run(1, |mock| async move {
        let properties = [("group.instance.id", "i"), ("metadata.max.age.ms", "20")];
        drop(member(&mock, &properties).await);
        mock.with(|s| s.skip_assignment = true);
        let mut consumer = member(&mock, &properties).await;
        assert_eq!(mock.with(|s| s.count(ApiKey::JoinGroup)), 2);
        mock.with(|s| {
            s.leaders.push((1, 1));
            s.skip_assignment = false;
        });
        while consumer.assignment().len() < 2 {
            consumer.poll(Duration::from_millis(5)).await.expect("no error");
        }
    });
}

#[test]
fn offsets_of_partitions_that_an_eager_join_has_revoked_are_not_committed_later() {
    run(1, |mock| async move {
        let properties = [("enable.auto.commit", "false"), ("partition.assignment.strategy", "range")];
        let mut consumer = member(&mock, &properties).await;
        fail_heartbeats(&mock, ErrorCode::RebalanceInProgress).await;
        mock.with(|s| s.delayed_joins = BTreeSet::from(["g".to_owned()]));
        assert!(consumer.poll(Duration::from_millis(1)).await.expect("no error").is_empty());
        let offsets = [(TopicPartition::new(TOPIC, 0), OffsetAndMetadata::new(1))].into();
        let refused = consumer.commit_offsets(offsets).await.expect_err("another member may have committed more");
        assert_eq!(refused.code(), Some(ErrorCode::RebalanceInProgress), "{refused}");
        assert!(mock.with(|s| s.commits.is_empty()));
    });
}
