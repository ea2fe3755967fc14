//! Lasting faults with expectations beyond the laws of the simulator: when a replica is copied again, that a controller
//! fails over without DNS, and that compaction resumes after damage.

use std::time::Duration;

use ottla_env::sim::{host, note};
use ottla_env::{fs, random, time};
use ottla_storage::inspect::{self, Finding, Severity, Watcher};

use crate::cluster::{Cluster, DATA, NODES, Voters, admin};
use crate::config::{index, quorum_leader};
use crate::workload::{TABLE, Workload, until};
use crate::{nodes, simulate};

/// Maintenance that takes days by default happens within seconds.
const PROPERTIES: &str = "# default timeouts\nlog.cleaner.backoff.ms=1000\nlog.retention.check.interval.ms=1000\n\
    log.segment.delete.delay.ms=0\nmetadata.log.max.snapshot.interval.ms=3000\n\
    offsets.topic.num.partitions=3\noffsets.retention.check.interval.ms=1000\nreplica.lag.time.max.ms=1500\n";

/// Time limit of one round of the workload.
const LIMIT: Duration = Duration::from_secs(5);
const DAY_MS: i64 = 86_400_000;
/// Longer than a leader retains tombstones for a follower, with the `replica.lag.time.max.ms` above.
const LONG_ABSENCE: Duration = Duration::from_secs(32);

#[derive(Debug, Clone, Copy)]
enum Fault {
    Absence,
    LongAbsence,
    DnsOutage,
    DamagedSegment,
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
fn the_controller_fails_over_without_dns() {
    simulate(1, || alone(Fault::DnsOutage));
}

#[test]
fn compaction_resumes_after_a_damaged_segment() {
    simulate(1, || alone(Fault::DamagedSegment));
}

async fn alone(fault: Fault) {
    let mut run = Run::start().await;
    run.inject(fault).await;
    run.verify_logs().await;
}

fn any_node() -> usize {
    random::below(NODES as u64) as usize
}

struct Run {
    cluster: Cluster,
    workload: Workload,
}

impl Run {
    async fn start() -> Self {
        let cluster = Cluster::start_with(Voters::Combined, PROPERTIES);
        let workload = Workload::start(admin().await).await;
        let mut run = Self { cluster, workload };
        run.progress(2).await;
        run
    }

    async fn progress(&mut self, rounds: usize) {
        Box::pin(self.workload.check_progress(rounds, LIMIT)).await;
    }

    async fn inject(&mut self, fault: Fault) {
        let node = any_node();
        note(&format!("{fault:?} on node {}", node + 1));
        match fault {
            Fault::Absence => self.absence(node, Duration::ZERO).await,
            Fault::LongAbsence => self.absence(node, LONG_ABSENCE).await,
            Fault::DnsOutage => self.dns_outage().await,
            Fault::DamagedSegment => self.damaged_segment(node).await,
        }
        self.wait_until_in_sync().await;
        self.progress(1).await;
        self.workload.check_agreement().await;
        self.workload.check_deliveries().await;
    }

    async fn wait_until_in_sync(&self) {
        let is_in_sync = async || {
            let topics = self.workload.admin.list_topics().await;
            topics.is_ok_and(|topics| topics.iter().flat_map(|topic| &topic.partitions).all(|p| p.isr.len() == NODES))
        };
        until("all replicas are in sync", is_in_sync).await;
    }

    /// Checks the cluster while a fault lasts.
    async fn check_degraded(&mut self, rounds: usize) {
        self.progress(rounds).await;
        self.workload.check_agreement().await;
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
        self.wait_until_in_sync().await;
        let entries = self.cluster.hosts[node].enter(|| fs::read_dir(DATA)).expect("listed");
        let is_copied = entries.iter().any(|entry| entry.name.ends_with("-stray"));
        self.workload.check_agreement().await;
        assert!(!is_copied || !pause.is_zero(), "leaders retain tombstones during a short absence");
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
