//! Backups and restores with crashes, damage, missing permissions, and sources that lose records.

use std::process::{Child, Command, Stdio};

use ottla_env::fs;
use rustix::process::{Pid, Signal, kill_process};

use super::*;
use crate::support::binary;

/// A command that is killed with SIGKILL when it is dropped.
struct Running(Child);

impl Running {
    fn new(backup: &Directory, node: &Node, words: &str) -> Self {
        let arguments = backup.arguments(Some(node), words);
        Self(Command::new(binary()).args(arguments).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap())
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

#[test]
fn every_restore_point_is_right_when_the_source_loses_records() {
    with_node(PROPERTIES, |mut node| async move {
        let (backup, mut saved) = (Directory::new(), Vec::new());
        let mut back_up = async |node: &Node, event| {
            backup.exits(0, Some(node), "backup run", event);
            saved.push(read(node, "orders").await);
        };
        node.create("other", &[]).await;
        node.create("orders", &[]).await;
        node.fill("orders", 4, 1).await;
        back_up(&node, "").await;

        // The broker loses two records, and receives others at the same offsets.
        node.server.kill().unwrap();
        let segment = node.server.data().join("orders-0/00000000000000000000.log");
        let batches = fs::read(&segment).unwrap();
        fs::write_atomically(&segment, &batches[..batches.len() / 2]).unwrap();
        node.server.start().await.unwrap();
        node.fill("orders", 2, 2).await;
        back_up(&node, "truncated").await;

        node.fill("orders", 5, 3).await;
        delete_records(&node, "orders", 7).await;
        back_up(&node, "orders-0: the source deleted offsets 4 to 6").await;

        delete_topic(&node, "orders").await;
        node.create("orders", &[]).await;
        node.fill("orders", 12, 4).await;
        back_up(&node, "topic orders was recreated after restore point 3").await;

        for (point, saved) in (1..).zip(saved) {
            backup.run(&node, &format!("restore --point {point} --topic orders=copy-{point}"));
            assert_eq!(read(&node, &format!("copy-{point}")).await, saved);
        }
    });
}

#[test]
fn a_missing_permission_makes_a_restore_point_incomplete() {
    with_node(PROPERTIES, |node| async move {
        let backup = Directory::new();
        for topic in ["open", "hidden", "unreadable"] {
            node.create(topic, &[]).await;
            node.fill(topic, 2, 1).await;
            add_acl(&node, PermissionType::Allow, Operation::All, topic).await;
        }
        backup.run(&node, "backup run");
        add_acl(&node, PermissionType::Deny, Operation::Describe, "hidden").await;
        add_acl(&node, PermissionType::Deny, Operation::Read, "unreadable").await;
        let ran = backup.exits(1, Some(&node), "backup run -X default.api.timeout.ms=4000", "incomplete: unreadable-0");
        assert!(ran.stderr.contains("incomplete: topic hidden"), "{}", ran.stderr);
        assert_eq!(backup.offline("backup status")["last_complete"]["point"], 1);
        backup.exits(1, Some(&node), "restore --topic hidden=a", "is incomplete; --point 1 selects");
        backup.exits(0, Some(&node), "restore --topic unreadable=b --allow-incomplete", "incomplete: unreadable-0");
        assert_eq!(read(&node, "b").await.1.len(), 2);
        backup.run(&node, "restore --topic open=c");

        let (backup, server) = (Directory::new(), node.server.address());
        node.admin().await.alter_group_offsets("billing", &offsets("open", 1)).await.unwrap();
        backup.run(&node, "backup run --topics open");
        for resource in ["--group billing", "--cluster"] {
            let line = format!("kafka-acls --bootstrap-server {server} --add --deny-principal User:* {resource}");
            ottla(line.split(' '));
        }
        let ran = backup.exits(1, Some(&node), "backup run --topics open", "incomplete: group billing");
        assert!(ran.stderr.contains("incomplete: ACLs"), "{}", ran.stderr);
        assert!(
            !backup.exits(1, Some(&node), "backup run --topics open --no-acls", "").stderr.contains("incomplete: ACLs")
        );
        assert_eq!(backup.run(&node, "backup run --topics open --change-selection")["groups"], 0);
    });
}

#[test]
fn damage_is_reported_before_anything_is_written_and_a_full_backup_repairs_it() {
    with_node(PROPERTIES, |node| async move {
        let backup = Directory::new();
        node.create("orders", &[]).await;
        for _ in 0..3 {
            node.fill("orders", 2, 10).await;
            backup.run(&node, "backup run");
        }
        fs::write_atomically(backup.pack(2), fs::read(backup.pack(1)).unwrap()).unwrap();
        let message = "offsets 2 to 3: data/000000000/000000000002 is damaged";
        backup.exits(6, None, "backup verify", message);
        backup.exits(6, Some(&node), "restore --topic orders=copy", message);
        assert_eq!(node.admin().await.list_topics().await.unwrap().len(), 1);
        backup.offline("backup verify --point 1");

        fs::write_atomically(backup.0.path().join("points/000000000/000000000003"), "").unwrap();
        backup.exits(6, None, "backup list", "000000000003 is damaged");
        backup.run(&node, "backup run --full");
        assert_eq!(backup.offline("backup prune --keep 0s")["points"], 3);
        assert!(!backup.pack(2).exists());
        backup.run(&node, "restore --topic orders=copy");
        assert_eq!(read(&node, "copy").await, read(&node, "orders").await);
    });
}

#[test]
fn an_interrupted_restore_resumes_its_own_restore_point_and_keeps_group_offsets() {
    const RESTORE: &str = "restore --topic orders=copy -c segment.bytes=1MiB";
    with_node(PROPERTIES, |node| async move {
        let (backup, admin) = (Directory::new(), node.admin().await);
        node.create("orders", &[("max.message.bytes", "2000000")]).await;
        node.fill("orders", 3, 1).await;
        backup.run(&node, "backup run --topics orders");
        // This record does not fit into a segment of the restored topic.
        let producer = node.producer(&[("max.request.size", "2000000")]).await;
        producer.send(ProducerRecord::new("orders", &vec![b'x'; 1_100_000])).await.unwrap().await.unwrap();
        admin.alter_group_offsets("billing", &offsets("orders", 4)).await.unwrap();
        backup.run(&node, "backup run --topics orders");
        let saved = read(&node, "orders").await;

        // The restore fails when it commits the offsets.
        let acls = |flags: &str| {
            let line = format!("kafka-acls --bootstrap-server {} --group billing {flags}", node.server.address());
            assert_eq!(ottla(line.split(' ')).code, Some(0));
        };
        acls("--add --allow-principal User:* --operation Describe");
        let crashing = Running::new(&backup, &node, RESTORE);
        eventually("the topic exists", async || {
            admin.list_topics().await.unwrap().iter().any(|topic| &*topic.name == "copy")
        })
        .await;
        drop(crashing);
        backup.exits(1, Some(&node), RESTORE, "the restore is unfinished");
        assert_eq!(node.offset("copy", OffsetSpec::Latest).await, 4);
        assert!(property(&node, "copy", "ottla.mirror.owner").await.starts_with("restore:2:"));

        node.fill("orders", 1, 1).await;
        backup.run(&node, "backup run --topics orders");
        assert_eq!(backup.offline("backup prune --keep 0s")["held_point"], 2);
        backup.exits(1, Some(&node), &format!("{RESTORE} --point 3"), "unfinished restore of restore point 2");
        acls("--remove --force");
        eventually("the group is writable", async || {
            admin.alter_group_offsets("billing", &offsets("copy", 1)).await.is_ok()
        })
        .await;
        backup.exits(1, Some(&node), &format!("{RESTORE} --replication-factor 2"), "with 1 replicas");
        backup.exits(0, Some(&node), &format!("{RESTORE} -c segment.ms=5555"), "group billing: keeps the offsets");
        assert_eq!(property(&node, "copy", "segment.ms").await, "5555");
        assert!(read(&node, "copy").await == saved);
        assert_eq!(admin.group_offsets("billing").await.unwrap()[&first("copy")].offset, 1);
        assert_eq!(backup.offline("backup prune --keep 0s")["points"], 1);
    });
}

#[test]
fn a_continuous_backup_survives_crashes_and_saves_the_last_records_at_shutdown() {
    with_node(PROPERTIES, |node| async move {
        let backup = Directory::new();
        let points = || crate::support::names(&backup.0.path().join("points/000000000"), "").len();
        node.create("orders", &[]).await;
        for pack in 1..=3 {
            node.fill("orders", 10, 10).await;
            let _rivals = [(); 2].map(|()| Running::new(&backup, &node, "backup run --continuous --interval 1s"));
            node.fill("orders", 10, 10).await;
            eventually("records are saved", async || {
                node.fill("orders", 1, 10).await;
                backup.pack(pack).exists()
            })
            .await;
        }
        let before = points();
        let mut running = Running::new(&backup, &node, "backup run --continuous --interval 1w");
        eventually("a restore point is written", async || points() > before).await;
        node.fill("orders", 10, 10).await;
        kill_process(Pid::from_child(&running.0), Signal::TERM).unwrap();
        assert_eq!(running.0.wait().unwrap().code(), Some(0));
        backup.offline("backup verify");
        backup.run(&node, "restore --topic orders=copy");
        assert_eq!(read(&node, "copy").await, read(&node, "orders").await);
    });
}

#[test]
fn status_reports_a_missing_object_and_the_loss_of_all_topics() {
    with_node(PROPERTIES, |node| async move {
        let backup = Directory::new();
        node.create("orders", &[]).await;
        for _ in 0..3 {
            node.fill("orders", 2, 10).await;
            backup.run(&node, "backup run");
        }
        fs::remove_file(backup.pack(2)).unwrap();
        backup.exits(6, None, "backup status", "orders-0: data/000000000/000000000002 is missing");
        backup.exits(0, Some(&node), "backup run", "the partition is copied again");
        backup.offline("backup status");

        delete_topic(&node, "orders").await;
        node.create("new", &[]).await;
        for _ in 0..2 {
            backup.exits(1, Some(&node), "backup run --keep 0s", "after restore point 4");
        }
        backup.exits(1, None, "backup status", "--accept-data-loss");
        backup.exits(1, Some(&node), "restore", "--point 4 selects");
        backup.offline("backup verify --point 4");
        backup.run(&node, "backup run --accept-data-loss");
        delete_topic(&node, "new").await;
        backup.exits(0, Some(&node), "restore", "topic orders had been deleted; --point 4");
        backup.offline("backup prune --keep 0s");
        assert!(!backup.exits(1, Some(&node), "restore --topic orders", "does not contain").stderr.contains("--point"));
    });
}
