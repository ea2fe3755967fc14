//! Log directories: free space, file systems, and places that lose data.

use std::path::Path;

use super::super::facts::{Disk, Facts, broker};
use super::super::finding::Finding;
use crate::units::bytes_of;

/// Directories that the system empties, and when.
const TEMPORARY: [(&str, &str); 2] = [
    ("/tmp", "The operating system deletes old files there, and all files at boot."),
    ("/var/tmp", "The operating system may delete files there that have not been accessed for a few weeks."),
];
/// Free bytes that last for a while, however large the disk is.
const AMPLE: u64 = 100 << 30;
/// File systems in memory.
const IN_MEMORY: [&str; 2] = ["tmpfs", "ramfs"];
/// File systems over a network. Their locks and syncs promise less than those of a disk.
const REMOTE: [&str; 6] = ["nfs", "nfs4", "cifs", "smb3", "fuse.sshfs", "9p"];
const UNCLEANABLE: &str = "kafka_log_logcleanermanager_uncleanable_partitions_count";

pub(super) fn check(facts: &Facts) -> Vec<Finding> {
    let disks = facts.disks.iter().flat_map(|disk| [state(disk), space(disk), place(disk), file_system(disk)]);
    let uncleanable = facts.flagged(UNCLEANABLE).map(|on| {
        Finding::serious("compaction", on, "the log cleaner cannot read some partitions")
            .because("They are no longer compacted, and grow until the disk is full.")
            .remedy(
                "find the partitions in the broker's log, under",
                "records_damaged\nrecords_unreadable\ncould not compact a log",
            )
    });
    let strays = facts.flagged("ottla_log_stray_partitions").map(|on| {
        Finding::warning("stray-partitions", on, "a log directory contains partitions that the broker does not use")
            .because("Their records stay on the disk, regardless of retention and of deletions. If the broker has logged committed_records_set_aside, they may be the only copy.")
            .remedy(
                "on the broker, list them with this command, and delete those that you do not need",
                "ottla log info LOG_DIR",
            )
    });
    disks.flatten().chain(uncleanable).chain(strays).chain(damage(facts)).collect()
}

fn damage(facts: &Facts) -> impl Iterator<Item = Finding> {
    // A broker that names its damaged replicas gets a finding for each of them instead.
    let named = || facts.damaged_replicas.iter().chain(&facts.unreadable_replicas);
    let names_none = move |[on]: &[String; 1]| named().all(|replica| broker(replica.broker) != *on);
    let damaged = facts.flagged("ottla_log_damaged_replicas").filter(names_none).map(|on| {
        Finding::serious("damaged-replicas", on, "replicas have missing or corrupt records, and are not being rebuilt")
            .because("A rebuild needs enough other replicas in sync. If none has the records, consumers receive CORRUPT_MESSAGE.")
            .remedy("start any stopped brokers, and find the files in this broker's log, under", "records_damaged\nlog_damaged")
    });
    let rebuilding = facts.flagged("ottla_log_rebuilding_replicas").map(|on| {
        Finding::warning("rebuilding-replicas", on, "damaged or outdated replicas are being copied again")
            .because("Their partitions have one copy less until then.")
            .remedy(
                "before you stop another broker, wait until no partition is under-replicated",
                "ottla cluster describe",
            )
    });
    let found = facts.flagged("ottla_log_damage_found_total").map(|on| {
        Finding::warning("damage-found", on, "missing, corrupt or unreadable records were found since startup")
            .because("The disk may be failing, even if the replicas have been repaired.")
            .remedy("on the broker, check for disk errors", "dmesg --level err,warn | tail -n 30")
    });
    let lost = facts.flagged("ottla_log_lost_offsets_total").map(|on| {
        Finding::warning("records-lost", on, "records that no replica has were found since startup")
            .because("Consumers skip those at the start of a log, and coordinators load the remaining records.")
            .remedy("find the partitions and the offsets in this broker's log, under", "records_lost")
    });
    damaged.chain(rebuilding).chain(lost).chain(found)
}

fn on(disk: &Disk) -> [String; 1] {
    [format!("{} of {}", disk.path, disk.node)]
}

fn state(disk: &Disk) -> Option<Finding> {
    if let Some(point) = &disk.not_mounted {
        let finding = Finding::serious("not-mounted", on(disk), format!("{point} should be mounted but is not"))
            .because("The directory is empty only because its disk is missing. A node started now would write to the system disk.");
        return Some(finding.run(format!("mount {point}")));
    }
    if disk.is_stalled {
        let finding =
            Finding::serious("stalled-disk", on(disk), "a request has been waiting for the disk for more than 5 s")
                .because("Requests for its partitions time out.");
        return Some(finding.remedy("on the broker, check the disk", "iostat -x 1 5"));
    }
    let error = disk.error.as_ref()?;
    let finding = Finding::serious("offline-directory", on(disk), format!("the broker is not using it: {error}"))
        .because("Its replicas are unavailable until the disk is repaired or replaced and the broker is restarted.");
    Some(finding.remedy("on the broker, check for disk errors", "dmesg --level err,warn | tail -n 30"))
}

fn space(disk: &Disk) -> Option<Finding> {
    let (total, available) = disk.total.zip(disk.available).filter(|(total, _)| *total > 0)?;
    let percent = available.saturating_mul(100) / total;
    let seen = format!("{} of {} free ({percent} %)", bytes_of(available), bytes_of(total));
    let finding = match (percent, available) {
        (0..5, ..AMPLE) => Finding::serious("disk-space", on(disk), seen),
        (0..15, _) => Finding::warning("disk-space", on(disk), seen),
        _ => return None,
    };
    let why = "When the disk is full, writes are rejected, and Apache Kafka shuts down. retention.bytes applies per partition, not per disk.";
    Some(finding.because(why).remedy(
        "find the largest topics (press s to sort), then enlarge the disk, or add a broker and move replicas to it",
        "ottla top\nottla cluster reassign",
    ))
}

fn place(disk: &Disk) -> Option<Finding> {
    let (_, why) = TEMPORARY.iter().find(|(dir, _)| Path::new(&disk.path).starts_with(dir))?;
    let finding = Finding::serious("temporary-directory", on(disk), "the log directory is temporary")
        .because(format!("{why} Records, offsets and metadata would be lost."));
    Some(finding.remedy(
        "stop the node, move the directory, and set the new path in server.properties",
        "log.dirs=/var/lib/ottla/data",
    ))
}

fn file_system(disk: &Disk) -> Option<Finding> {
    let kind = disk.file_system.as_deref()?;
    let seen = format!("the file system is {kind}");
    let finding = if IN_MEMORY.contains(&kind) {
        Finding::serious("file-system", on(disk), seen).because("All records are lost when the machine stops.")
    } else if kind == "overlay" {
        Finding::serious("file-system", on(disk), seen)
            .because("The records are in the writable layer of a container, and are lost with the container.")
    } else if REMOTE.contains(&kind) {
        Finding::warning("file-system", on(disk), seen)
            .because("A lost connection to the file server takes the log directory offline, and syncs are slow.")
    } else {
        return None;
    };
    Some(finding.remedy(
        "mount a dedicated xfs or ext4 disk and configure it in server.properties",
        "log.dirs=/var/lib/ottla/data",
    ))
}

#[cfg(test)]
mod tests {
    use super::super::told;
    use super::*;

    fn found(disk: Disk) -> String {
        let disk = Disk { node: "b".into(), path: if disk.path.is_empty() { "/d".into() } else { disk.path }, ..disk };
        told(&check(&Facts { disks: vec![disk], ..Facts::default() })).join(", ")
    }

    #[test]
    fn free_space_is_judged_by_its_share() {
        let free = |available: u64| {
            found(Disk { total: Some(100 << 30), available: Some(available << 30), ..Disk::default() })
        };
        assert_eq!(free(50), "");
        assert_eq!(free(10), "warning disk-space on /d of b");
        assert_eq!(free(4), "serious disk-space on /d of b");
        let large = Disk { total: Some(10 << 40), available: Some(300 << 30), ..Disk::default() };
        assert_eq!(found(large), "warning disk-space on /d of b", "300 GiB are 2 %");
        assert_eq!(found(Disk { total: Some(0), available: Some(0), ..Disk::default() }), "");
    }

    #[test]
    fn stopped_compaction_is_serious() {
        let facts = Facts { flags: [(2, [UNCLEANABLE.to_owned()].into())].into(), ..Facts::default() };
        assert_eq!(told(&check(&facts)), ["serious compaction on broker 2"]);
    }

    #[test]
    fn damage_is_serious_until_its_rebuild_begins() {
        let flag = |name: &str| [format!("ottla_log_{name}_replicas")].into();
        let facts = Facts { flags: [(1, flag("damaged")), (2, flag("rebuilding"))].into(), ..Facts::default() };
        assert_eq!(
            told(&check(&facts)),
            ["serious damaged-replicas on broker 1", "warning rebuilding-replicas on broker 2"]
        );
    }

    #[test]
    fn places_that_lose_data_are_serious() {
        let at = |path: &str| found(Disk { path: path.into(), ..Disk::default() });
        assert_eq!(at("/tmp/kafka-logs"), "serious temporary-directory on /tmp/kafka-logs of b");
        assert_eq!(at("/tmpfoo"), "", "names are compared whole");
        let of = |kind: &str| found(Disk { file_system: Some(kind.into()), ..Disk::default() });
        assert_eq!((of("xfs"), of("tmpfs")), (String::new(), "serious file-system on /d of b".into()));
        assert_eq!(
            (of("overlay"), of("nfs4")),
            ("serious file-system on /d of b".into(), "warning file-system on /d of b".into())
        );
    }

    #[test]
    fn a_directory_that_is_not_there_is_serious() {
        assert_eq!(
            found(Disk { error: Some("EIO".into()), ..Disk::default() }),
            "serious offline-directory on /d of b"
        );
        assert_eq!(found(Disk { not_mounted: Some("/d".into()), ..Disk::default() }), "serious not-mounted on /d of b");
    }
}
