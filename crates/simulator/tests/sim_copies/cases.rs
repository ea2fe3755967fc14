//! Histories that a random one reaches too rarely, or whose outcome must be exact.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use ottla_client::admin::acl::PermissionType::{Allow, Deny};
use ottla_env::net::{self, TcpListener, TcpStream};
use ottla_env::task;
use ottla_protocol::api::ApiKey;

use super::*;

const EAGER: &str = "cleanup.policy=compact segment.ms=100 min.cleanable.dirty.ratio=0";

/// Runs a scenario on a source with one record with the key `a` in one topic, and an empty target.
fn with_sites(topic: &str, properties: &str, of_target: &str, scenario: impl AsyncFnOnce(Site, Site)) {
    with_seed(1, async {
        let source = Site::start("source", "").await;
        source.create(topic, properties).await;
        source.write(topic, "a", Some("secret")).await;
        scenario(source, Site::start("standby", of_target).await).await;
    });
}

async fn restored(source: &Site) -> Site {
    assert!(back_up(source, BackupOptions::default()).await.complete);
    let target = Site::start("target", "").await;
    restore(&target, Choice::Latest).await.unwrap();
    target
}

#[test]
fn a_key_that_was_erased_during_an_outage_does_not_return() {
    with_sites(STATE, COMPACT, "", async |source, standby| {
        let link = link(&source, &standby, None).await;
        back_up(&source, BackupOptions::default()).await;
        standby.host.kill();
        source.erase(STATE, "a").await;
        standby.run().await;
        let refusal = promote(&link).await.unwrap_err();
        assert!(refusal.contains("offset 0 is only in the target"), "{refusal}");
        assert_eq!(restored(&source).await.count(STATE, "a").await, 0);
    });
}

#[test]
fn a_key_that_is_erased_during_the_first_copy_does_not_return() {
    with_sites(STATE, COMPACT, "", async |source, _| {
        for key in ["b", "c", "d", "e", "f", "g", "h", "i"] {
            source.write(STATE, key, Some("value")).await;
        }
        source.write(STATE, "a", None).await;
        let erasure = async {
            time::sleep(2 * SECOND).await;
            source.erase(STATE, "a").await;
        };
        let slow = BackupOptions { bytes_per_second: Some(30), ..BackupOptions::default() };
        tokio::join!(biased; back_up(&source, slow), erasure);
        let target = restored(&source).await;
        assert_eq!((target.count(STATE, "a").await, target.count(STATE, "i").await), (0, 1));
    });
}

#[test]
fn ordinary_compaction_during_an_outage_stops_nothing_and_a_restore_keeps_expired_tombstones() {
    with_sites(STATE, &format!("{EAGER} delete.retention.ms=15000"), "", async |source, standby| {
        let link = link(&source, &standby, None).await;
        standby.host.kill();
        source.write(STATE, "a", Some("second")).await;
        source.write(STATE, "a", None).await;
        source.compact_until(STATE, "a", 1).await;
        standby.run().await;
        promote(&link).await.unwrap();
        let target = restored(&source).await;
        [source, standby].iter().for_each(|site| site.host.kill());
        time::sleep(15 * SECOND).await;
        assert!(time::timeout(2 * SECOND, target.compact_until(STATE, "a", 0)).await.is_err());
        operator::apply_retention(&target, Choice::Latest).await;
        target.compact_until(STATE, "a", 0).await;
    });
}

#[test]
fn without_delete_retention_a_busy_log_wastes_no_space_and_an_idle_one_is_copied() {
    with_sites(STATE, &format!("{EAGER} delete.retention.ms=0"), "", async |source, standby| {
        for key in ["b", "x", "c", "x", "d", "x"] {
            source.write(STATE, key, Some("value")).await;
        }
        source.compact_until(STATE, "x", 1).await;
        let slow = BackupOptions { bytes_per_second: Some(400), ..BackupOptions::default() };
        let runs = async {
            for _ in 0..3 {
                assert!(!back_up(&source, slow.clone()).await.complete);
                assert!(ottla_backup::prune(&repository().await, 0, false).await.unwrap().bytes > 0);
                assert_eq!(fs::read_dir(format!("{DIRECTORY}/data/000000000")).unwrap().len(), 1);
            }
        };
        tokio::select! { biased; () = runs => {}, () = source.compact_until(STATE, "a", 0) => unreachable!() }
        time::sleep(SECOND).await;
        assert!(back_up(&source, slow).await.complete);
        assert_eq!(ottla_backup::verify(&repository().await, None, &drop).await.unwrap().damage, [""; 0]);
        promote(&link(&source, &standby, Some(400)).await).await.unwrap();
        assert_eq!((standby.count(STATE, "d").await, restored(&source).await.count(STATE, "d").await), (1, 1));
    });
}

#[test]
fn a_drained_queue_stays_empty_and_an_unused_one_gets_its_jobs() {
    with_sites(JOBS, "", "", async |source, standby| {
        for queue in ["drained", "unused"] {
            source.alter(ConfigResource::Group(queue.into()), "share.auto.offset.reset=earliest").await;
        }
        assert_eq!(source.work("drained", JOBS, false).await, [0].into());
        promote(&link(&source, &standby, None).await).await.unwrap();
        for copy in [standby, restored(&source).await] {
            assert_eq!(copy.work("drained", JOBS, false).await.len(), 0);
            assert_eq!(copy.work("unused", JOBS, false).await.len(), 1);
        }
    });
}

#[test]
fn a_following_link_has_the_offsets_and_a_failover_restarts_their_retention() {
    let short_retention = "offsets.retention.minutes=1\noffsets.retention.check.interval.ms=1000\n";
    with_sites(EVENTS, "", short_retention, async |source, standby| {
        source.commit("g", EVENTS, 1).await;
        let link = link(&source, &standby, None).await;
        source.host.kill();
        time::sleep(50 * SECOND).await;
        link.failover().await.unwrap();
        time::sleep(20 * SECOND).await;
        assert_eq!(standby.admin().await.group_offsets("g").await.unwrap()[&first(EVENTS)].offset, 1);
    });
}

#[test]
fn the_copy_of_a_deleted_topic_keeps_its_acls() {
    with_sites(EVENTS, "", "", async |source, standby| {
        source.create(JOBS, "").await;
        let acls = [acl("alice", Allow, EVENTS), acl("bob", Allow, "*"), acl("eve", Deny, "ev.")];
        source.admin().await.create_acls(&acls).await.unwrap();
        let link = link(&source, &standby, None).await;
        source.delete(EVENTS).await;
        for acl in acls.iter().cloned().chain([acl("mallory", Allow, EVENTS)]) {
            source.toggle(acl).await;
        }
        link.alter(|_| (), None).await.unwrap();
        let mut kept = standby.acls().await;
        kept.sort_by(|a, b| a.principal.cmp(&b.principal));
        assert_eq!(kept, [acls[0].clone(), acl("bob", Allow, EVENTS), acl("eve", Deny, EVENTS)]);

        source.toggle(acl("eve", Deny, "*")).await;
        link.alter(|_| (), None).await.unwrap();
        source.lose_everything().await;
        link.failover_topics(&[EVENTS.into(), JOBS.into()]).await.unwrap();
        assert!(link.alter(|_| (), None).await.unwrap().pass.problems.concat().contains("may have lost its data"));
        assert!(standby.acls().await.contains(&acl("eve", Deny, "*")));
    });
}

#[test]
fn a_reversed_link_revokes_what_was_revoked_after_the_promotion() {
    with_sites(EVENTS, "", "", async |old, new| {
        old.toggle(acl("alice", Allow, EVENTS)).await;
        promote(&link(&old, &new, None).await).await.unwrap();
        new.toggle(acl("alice", Allow, EVENTS)).await;
        old.toggle(acl("bob", Allow, EVENTS)).await;
        let back = Control::new(old.admin().await, "l").unwrap();
        back.reverse(&operator::client(&new), |_| (), |_| Ok(())).await.unwrap();
        let status = back.wait(|status| status.state == State::Following).await.unwrap();
        until("only the ACL that was never copied remains", async || old.acls().await == [acl("bob", Allow, EVENTS)])
            .await;
        assert!(status.pass.notes.concat().contains("User:bob"), "{status:?}");
    });
}

#[test]
fn a_failover_lists_the_offsets_that_the_source_has_deleted() {
    with_sites(EVENTS, "", "", async |source, standby| {
        source.commit("g", EVENTS, 1).await;
        let link = link(&source, &standby, None).await;
        source.admin().await.delete_group("g").await.unwrap();
        link.alter(|_| (), None).await.unwrap();
        assert!(link.failover().await.unwrap().pass.notes.concat().contains("group g: has an offset for events-0"));
    });
}

#[test]
fn a_job_for_a_drained_queue_during_an_outage_does_not_prevent_the_promotion() {
    with_sites(JOBS, "", "", async |source, standby| {
        source.alter(ConfigResource::Group("q".into()), "share.auto.offset.reset=earliest").await;
        source.work("q", JOBS, false).await;
        let link = link(&source, &standby, None).await;
        standby.host.kill();
        source.write(JOBS, "b", Some("")).await;
        standby.run().await;
        let is_listed =
            promote(&link).await.unwrap().pass.notes.concat().contains("up to 1 records are delivered again");
        assert!(standby.work("q", JOBS, false).await.into_iter().eq(i64::from(!is_listed)..2));
    });
}

/// Forwards frames. While `hides` is set, it limits ListGroups requests to groups with members.
async fn forward(from: &TcpStream, to: &TcpStream, hides: &AtomicBool) -> std::io::Result<()> {
    loop {
        let mut size = [0; 4];
        from.read_exact(&mut size).await?;
        let mut frame = vec![0; u32::from_be_bytes(size) as usize];
        from.read_exact(&mut frame).await?;
        if hides.load(Ordering::Relaxed) && frame.starts_with(&ApiKey::ListGroups.code().to_be_bytes()) {
            frame = [frame.strip_suffix(&[1, 1, 0]).unwrap(), b"\x02\x07Stable\x01\x00"].concat();
        }
        to.write_all(&[&(frame.len() as u32).to_be_bytes(), &frame[..]].concat()).await?;
    }
}

async fn proxy(hides: Arc<AtomicBool>) {
    let listener = TcpListener::bind((sim::host("proxy").address(), 9092).into()).await.unwrap();
    while let Ok((client, _)) = listener.accept().await {
        let (hides, never) = (Arc::clone(&hides), AtomicBool::new(false));
        drop(task::spawn("proxy", async move {
            let broker = net::connect("source", 9092).await?;
            futures_util::future::try_join(forward(&client, &broker, &hides), forward(&broker, &client, &never)).await
        }));
    }
}

#[test]
fn a_group_that_is_no_longer_listed_keeps_its_current_offsets() {
    with_seed(1, async {
        let hides = Arc::new(AtomicBool::new(false));
        let _proxy = sim::host("proxy").spawn("proxy", proxy(Arc::clone(&hides)));
        let source = Site::start("source", "advertised.listeners=PLAINTEXT://proxy:9092\n").await;
        let standby = Site::start("standby", "").await;
        source.create(EVENTS, "").await;
        source.write(EVENTS, "a", Some("")).await;
        source.commit("seen", EVENTS, 0).await;
        let link = link(&source, &standby, None).await;
        back_up(&source, BackupOptions::default()).await;
        standby.host.kill();
        hides.store(true, Ordering::Relaxed);
        for group in ["seen", "named"] {
            source.commit(group, EVENTS, 1).await;
        }
        assert_eq!(source.admin().await.list_groups().await.unwrap(), []);
        standby.run().await;
        link.alter(|link| link.selection.groups = vec![".*".into(), "named".into()], None).await.unwrap();
        promote(&link).await.unwrap();
        for (copy, group) in [(&standby, "seen"), (&standby, "named"), (&restored(&source).await, "seen")] {
            assert_eq!(copy.admin().await.group_offsets(group).await.unwrap()[&first(EVENTS)].offset, 1, "{group}");
        }
    });
}

#[test]
fn a_tombstone_whose_abort_marker_was_compacted_away_deletes_nothing() {
    with_sites(STATE, COMPACT, "", async |source, standby| {
        let producer = source.producer(Some("writer".to_owned())).await;
        producer.init_transactions().await.unwrap();
        let delete = async |key: &str| {
            producer.begin_transaction().unwrap();
            let tombstone = ProducerRecord { value: None, ..ProducerRecord::new(STATE, b"") };
            producer.send(tombstone.with_key(key.as_bytes()).with_partition(0)).await.unwrap().await.unwrap();
        };
        delete("a").await;
        let link = link(&source, &standby, None).await;
        standby.host.kill();
        producer.abort_transaction().await.unwrap();
        for _ in 0..3 {
            source.erase(STATE, "b").await;
        }
        // In the copy, this commit also applies to the first tombstone.
        delete("c").await;
        producer.commit_transaction().await.unwrap();
        standby.run().await;
        let refusal = promote(&link).await.unwrap_err();
        assert!(refusal.contains("offset 1 is only in the target"), "{refusal}");
    });
}
