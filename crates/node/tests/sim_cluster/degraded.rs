//! Faults that last. The cluster must make progress while they do, and its in-sync replicas must agree (`workload.rs`).
//!
//! ```text
//!   a lasting fault ─> progress ─> a crash, restart or cut ─> progress, agreement ─> repair ─> all in sync ─> agreement
//! ```
//! Each fault has a test of its own. [`lasting_faults_in_any_order`] combines them by the seed.

use std::time::Duration;

use ottla_env::sim::{host, note};
use ottla_env::{fs, random, time};
use ottla_storage::inspect::{self, Finding, Severity, Watcher};

use crate::cluster::{Cluster, DATA, NODES, Voters, admin};
use crate::config::{index, quorum_leader};
use crate::workload::{RETENTION_MS, TABLE, Workload, until};
use crate::{full_disks, nodes, simulate};

/// Maintenance that takes days by default happens within seconds.
const PROPERTIES: &str = "# default timeouts\nlog.cleaner.backoff.ms=1000\nlog.retention.check.interval.ms=1000\n\
    log.segment.delete.delay.ms=0\nmetadata.log.max.snapshot.interval.ms=3000\n\
    offsets.topic.num.partitions=3\noffsets.retention.check.interval.ms=1000\nreplica.lag.time.max.ms=1500\n";

/// Time limit of one round of the workload.
const LIMIT: Duration = Duration::from_secs(5);
/// The limit if one round may meet a lasting fault and recover from another.
const COMBINED_LIMIT: Duration = Duration::from_secs(20);
const DAY_MS: i64 = 86_400_000;
/// Longer than a leader retains tombstones for a follower, with the `replica.lag.time.max.ms` above.
const LONG_ABSENCE: Duration = Duration::from_secs(32);

#[derive(Debug, Clone, Copy)]
enum Fault {
    FullDisk,
    Absence,
    LongAbsence,
    SlowDisk,
    ClockAhead,
    StaleDns,
    DnsOutage,
    DamagedSegment,
}

#[test]
fn a_full_disk_blocks_no_client() {
    simulate(1, || alone(Fault::FullDisk));
}

#[test]
fn an_absence_revives_no_deleted_or_aborted_record() {
    simulate(1, || alone(Fault::Absence));
}

#[test]
fn a_replica_that_missed_tombstones_copies_its_log_again() {
    simulate(1, || alone(Fault::LongAbsence));
}

#[test]
fn a_slow_disk_blocks_no_client() {
    simulate(1, || alone(Fault::SlowDisk));
}

#[test]
fn a_clock_that_is_ahead_deletes_no_record() {
    simulate(1, || alone(Fault::ClockAhead));
}

#[test]
fn the_cluster_recovers_from_stale_dns_records() {
    simulate(1, || alone(Fault::StaleDns));
}

#[test]
fn the_controller_fails_over_without_dns() {
    simulate(1, || alone(Fault::DnsOutage));
}

#[test]
fn compaction_resumes_after_a_damaged_segment() {
    simulate(1, || alone(Fault::DamagedSegment));
}

#[test]
fn lasting_faults_in_any_order() {
    use Fault::{Absence, ClockAhead, DamagedSegment, DnsOutage, FullDisk, LongAbsence, SlowDisk, StaleDns};
    simulate(1, || async {
        let mut run = Run::start(true).await;
        let faults = [FullDisk, Absence, LongAbsence, SlowDisk, ClockAhead, StaleDns, DnsOutage, DamagedSegment];
        for _ in 0..3 {
            run.inject(faults[random::below(faults.len() as u64) as usize]).await;
        }
        run.verify_logs().await;
    });
}

async fn alone(fault: Fault) {
    let mut run = Run::start(false).await;
    run.inject(fault).await;
    run.verify_logs().await;
}

fn any_node() -> usize {
    random::below(NODES as u64) as usize
}

struct Run {
    cluster: Cluster,
    workload: Workload,
    /// Whether short faults happen during the lasting ones.
    is_combined: bool,
    /// Whether a clock is ahead. It stays so until the end of the run.
    has_wrong_clock: bool,
}

impl Run {
    async fn start(is_combined: bool) -> Self {
        let cluster = Cluster::start_with(Voters::Combined, PROPERTIES);
        let workload = Workload::start(admin().await).await;
        let mut run = Self { cluster, workload, is_combined, has_wrong_clock: false };
        run.progress(2).await;
        run
    }

    async fn progress(&mut self, rounds: usize) {
        let limit = if self.is_combined { COMBINED_LIMIT } else { LIMIT };
        Box::pin(self.workload.check_progress(rounds, limit)).await;
    }

    async fn inject(&mut self, fault: Fault) {
        let node = any_node();
        note(&format!("{fault:?} on node {}", node + 1));
        match fault {
            Fault::FullDisk => self.full_disk(node).await,
            Fault::Absence => self.absence(node, Duration::ZERO).await,
            Fault::LongAbsence => self.absence(node, LONG_ABSENCE).await,
            Fault::SlowDisk => self.slow_disk(node).await,
            Fault::ClockAhead => self.clock_ahead(node).await,
            Fault::StaleDns => self.stale_dns().await,
            Fault::DnsOutage => self.dns_outage().await,
            Fault::DamagedSegment => self.damaged_segment(node).await,
        }
        self.wait_until_in_sync().await;
        self.progress(1).await;
        self.workload.check_agreement().await;
        // Due times are by the clock of the leader of the waiting partition.
        if !self.has_wrong_clock {
            self.workload.check_deliveries().await;
        }
    }

    async fn wait_until_in_sync(&self) {
        let is_in_sync = async || {
            let topics = self.workload.admin.list_topics().await;
            topics.is_ok_and(|topics| topics.iter().flat_map(|topic| &topic.partitions).all(|p| p.isr.len() == NODES))
        };
        until("all replicas are in sync", is_in_sync).await;
    }

    /// Checks the cluster while a fault lasts, in a combined run also after a short fault of any node.
    async fn check_degraded(&mut self, rounds: usize) {
        self.progress(rounds).await;
        let (node, kind) = (any_node(), random::below(3));
        if self.is_combined && self.cluster.is_up(node) {
            note(&format!("short fault {kind} on node {}", node + 1));
            match kind {
                0 => self.cluster.kill(node),
                1 => self.cluster.stop(node).await,
                _ => self.cluster.isolate(node),
            }
            time::sleep(Duration::from_millis(random::below(5_000))).await;
            self.cluster.heal();
            if !self.cluster.is_up(node) {
                self.cluster.run(node);
            }
            self.progress(2).await;
        }
        self.workload.check_agreement().await;
    }

    async fn full_disk(&mut self, node: usize) {
        full_disks::leave_space(&self.cluster.hosts[node], 0);
        self.check_degraded(4).await;
        full_disks::enlarge(&self.cluster.hosts[node]);
    }

    async fn slow_disk(&mut self, node: usize) {
        // The clients read only new records. Only the longer limit of combined faults allows for reads from the disk.
        self.cluster.hosts[node].set_caches_all(!self.is_combined);
        self.cluster.hosts[node].set_disk_delay(Duration::from_secs(2));
        self.check_degraded(3).await;
        self.cluster.hosts[node].set_disk_delay(Duration::ZERO);
        self.cluster.hosts[node].set_caches_all(false);
    }

    /// The node misses a tombstone and an abort marker. Two weeks pass on all wall clocks, so both expire.
    async fn absence(&mut self, node: usize, pause: Duration) {
        self.workload.abandon_transaction().await;
        self.cluster.stop(node).await;
        self.progress(4).await;
        self.cluster.hosts.iter().chain([&host("main")]).for_each(|host| host.step_clock(14 * DAY_MS));
        // The brokers must compare their clocks before anything expires.
        time::sleep(pause.max(Duration::from_secs(11))).await;
        self.check_degraded(3).await;
        self.cluster.run(node);
        if self.is_combined {
            // The crash may interrupt the new copy.
            time::sleep(Duration::from_millis(random::below(1_000))).await;
            self.cluster.cut_power(node);
            self.cluster.run(node);
        } else {
            self.wait_until_in_sync().await;
            let entries = self.cluster.hosts[node].enter(|| fs::read_dir(DATA)).expect("listed");
            let is_copied = entries.iter().any(|entry| entry.name.ends_with("-stray"));
            self.workload.check_agreement().await;
            assert!(!is_copied || !pause.is_zero(), "leaders retain tombstones during a short absence");
        }
    }

    async fn clock_ahead(&mut self, node: usize) {
        if !std::mem::replace(&mut self.has_wrong_clock, true) {
            self.cluster.hosts[node].step_clock(RETENTION_MS + DAY_MS);
            time::sleep(Duration::from_secs(2)).await;
            self.workload.check_offsets().await;
        }
        self.check_degraded(3).await;
    }

    /// All nodes restart. For ten seconds, the name of each other node leads to its neighbor.
    async fn stale_dns(&mut self) {
        let hosts = self.cluster.hosts.clone();
        let shift_records = |shift: usize| {
            for (node, host) in hosts.iter().enumerate() {
                for other in (0..NODES).filter(|other| *other != node) {
                    host.set_dns_record(&format!("node-{}", other + 1), &hosts[(other + shift) % NODES]);
                }
            }
        };
        (0..NODES).for_each(|node| self.cluster.kill(node));
        shift_records(1);
        (0..NODES).for_each(|node| self.cluster.run(node));
        time::sleep(Duration::from_secs(10)).await;
        shift_records(0);
        self.check_degraded(1).await;
    }

    /// The active controller crashes while no node can resolve a name.
    async fn dns_outage(&mut self) {
        let active = index(quorum_leader(&self.workload.admin).await.expect("a leader"));
        self.cluster.hosts.iter().for_each(|host| host.set_dns_down(true));
        self.cluster.kill(active);
        self.progress(2).await;
        self.workload.check_agreement().await;
        self.cluster.hosts.iter().for_each(|host| host.set_dns_down(false));
        self.cluster.run(active);
    }

    /// One byte of the first record changes on the disk.
    async fn damaged_segment(&mut self, node: usize) {
        let (host, dir) = (self.cluster.hosts[node].clone(), format!("{DATA}/{TABLE}-0"));
        host.rot_file(format!("{dir}/00000000000000000000.log"), 70, &[0xff]).expect("the file is there");
        self.check_degraded(7).await;
        let files = host.enter(|| fs::read_dir(&dir)).expect("listed");
        let segments = files.iter().filter(|file| file.name.ends_with(".log")).count();
        assert!(segments <= 5, "compaction has stopped: {segments} segments");
    }

    /// `ottla log verify` finds nothing in the recovered cluster.
    async fn verify_logs(&mut self) {
        // After a power failure, the ISRs can list a broker that has not registered again.
        for node in 1..=NODES {
            until("the broker runs", async || nodes::known_brokers(node).await.len() == NODES).await;
        }
        self.cluster.stop_all(Duration::ZERO).await;
        for host in &self.cluster.hosts {
            host.enter(|| inspect::verify(DATA.as_ref(), &mut NoFindings)).expect("the directory can be read");
        }
    }
}

struct NoFindings;

impl Watcher for NoFindings {
    fn begin(&mut self, _: &str) {}
    fn read(&mut self, _: u64) {}
    fn found(&mut self, finding: Finding) {
        // Producer snapshots are not synced, so a power failure can tear one that startup does not need.
        let is_torn = finding.severity == Severity::Repairable
            && finding.problem.starts_with("it is corrupt")
            && finding.path.extension().is_some_and(|suffix| suffix == "snapshot");
        assert!(finding.severity <= Severity::Note || is_torn, "{finding:?}");
    }
}
