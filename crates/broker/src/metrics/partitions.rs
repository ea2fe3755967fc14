//! Partitions of this broker, their logs, and the log directories.

use std::sync::Arc;

use ottla_env::time;
use ottla_metrics::{Exposition, Kind, Labels};

use super::{MAX_PARTITIONS, Omitted};
use crate::broker::Broker;
use crate::replica::partition::{Partition, PartitionStatus};

/// Time beyond `transaction.max.timeout.ms` after which an open transaction is late. Kafka:
/// `LATE_TRANSACTION_BUFFER_MS`.
const LATE_TRANSACTION_MS: i64 = 5 * 60 * 1000;

struct Row {
    labels: Labels,
    status: PartitionStatus,
    /// Whether this broker leads, and a replica is out of sync or lacks records although it is in the ISR.
    is_under_replicated: bool,
    /// Whether this broker leads, and replicas are being added or removed.
    is_reassigning: bool,
}

/// Name, help, and value of a metric with a sample for each partition; `None` leaves the sample out.
type OfPartition = (&'static str, &'static str, fn(&PartitionStatus) -> Option<i64>);

/// Every replica of this broker.
const OF_REPLICAS: [OfPartition; 4] = [
    ("kafka_log_log_size", "Log size in bytes.", |p| Some(p.size_bytes)),
    ("kafka_log_log_numlogsegments", "Number of log segments.", |p| Some(p.segments)),
    ("kafka_log_log_logstartoffset", "Log start offset.", |p| Some(p.log_start_offset)),
    ("kafka_log_log_logendoffset", "Log end offset.", |p| Some(p.log_end_offset)),
];

/// Partitions that this broker leads.
const OF_LEADERS: [OfPartition; 10] = [
    ("kafka_cluster_partition_replicascount", "Replication factor.", |p| p.led(|l| l.replicas)),
    ("kafka_cluster_partition_insyncreplicascount", "Number of in-sync replicas.", |p| p.led(|l| l.isr)),
    ("kafka_cluster_partition_underminisr", "1 if acks=all is rejected.", |p| {
        p.led(|l| usize::from(l.isr < l.min_isr))
    }),
    ("kafka_cluster_partition_atminisr", "1 if losing one more replica would cause acks=all to be rejected.", |p| {
        p.led(|l| usize::from(l.isr == l.min_isr))
    }),
    ("kafka_topic_partition_current_offset", "High watermark.", |p| p.led(|_| 0).map(|_| p.high_watermark)),
    ("kafka_topic_partition_oldest_offset", "Log start offset.", |p| p.led(|_| 0).map(|_| p.log_start_offset)),
    ("kafka_topic_partition_leader", "ID of the leader.", |p| p.led(|_| 0).map(|_| i64::from(p.node_id))),
    ("kafka_topic_partition_replicas", "Replication factor.", |p| p.led(|l| l.replicas)),
    ("kafka_topic_partition_in_sync_replica", "Number of in-sync replicas.", |p| p.led(|l| l.isr)),
    ("kafka_topic_partition_leader_is_preferred", "1 if the preferred replica is the leader.", |p| {
        p.led(|l| usize::from(l.is_preferred))
    }),
];

const UNDER_REPLICATED: [&str; 2] =
    ["kafka_cluster_partition_underreplicated", "kafka_topic_partition_under_replicated_partition"];

/// `online` is ordered by topic and partition.
pub(super) fn write(broker: &Broker, online: &[Arc<Partition>], omitted: &mut Omitted, out: &mut Exposition) {
    omitted.partitions += online.len().saturating_sub(MAX_PARTITIONS);
    let image = broker.image();
    let rows: Vec<Row> = online
        .iter()
        .map(|partition| {
            let status = partition.status();
            let led = status.leader.and_then(|_| image.topics.partition(&partition.topic, partition.index));
            Row {
                labels: Labels::new(&[("topic", &partition.topic), ("partition", &partition.index)]),
                status,
                is_under_replicated: status
                    .leader
                    .is_some_and(|l| l.is_under_replicated() || partition.has_incomplete_isr()),
                is_reassigning: led
                    .is_some_and(|it| !it.adding_replicas.is_empty() || !it.removing_replicas.is_empty()),
            }
        })
        .collect();
    totals(broker, &rows, out);
    late_transactions(broker, online.iter().zip(&rows), out);
    for (name, help, value) in OF_REPLICAS.iter().chain(&OF_LEADERS) {
        let mut metric = out.metric(name, Kind::Gauge, help);
        for row in rows.iter().take(MAX_PARTITIONS) {
            if let Some(value) = value(&row.status) {
                metric.with(&row.labels, value);
            }
        }
    }
    for name in UNDER_REPLICATED {
        let mut metric = out.metric(name, Kind::Gauge, "1 if a replica is not in sync.");
        for row in rows.iter().take(MAX_PARTITIONS).filter(|row| row.status.leader.is_some()) {
            metric.with(&row.labels, i64::from(row.is_under_replicated));
        }
    }
    directories(broker, out);
}

fn totals(broker: &Broker, rows: &[Row], out: &mut Exposition) {
    let count = |is: fn(&PartitionStatus) -> bool| rows.iter().filter(|row| is(&row.status)).count();
    let offline = broker.replicas.offline_count();
    for (name, help, value) in [
        ("kafka_server_replicamanager_partitioncount", "Replicas on this broker.", rows.len() + offline),
        (
            "kafka_server_replicamanager_leadercount",
            "Partitions that this broker leads.",
            count(|p| p.leader.is_some()),
        ),
        ("kafka_server_replicamanager_offlinereplicacount", "Replicas whose log cannot be used.", offline),
        (
            "kafka_server_replicamanager_underreplicatedpartitions",
            "Under-replicated partitions led by this broker.",
            rows.iter().filter(|row| row.is_under_replicated).count(),
        ),
        (
            "kafka_server_replicamanager_reassigningpartitions",
            "Partitions led by this broker that are being reassigned.",
            rows.iter().filter(|row| row.is_reassigning).count(),
        ),
        (
            "kafka_server_replicamanager_underminisrpartitioncount",
            "Partitions led by this broker that reject acks=all.",
            count(|p| p.leader.as_ref().is_some_and(|l| l.isr < l.min_isr)),
        ),
        (
            "kafka_server_replicamanager_atminisrpartitioncount",
            "Partitions led by this broker that would reject acks=all after losing one more replica.",
            count(|p| p.leader.as_ref().is_some_and(|l| l.isr == l.min_isr)),
        ),
    ] {
        out.metric(name, Kind::Gauge, help).plain(value);
    }
}

/// Readers of committed records wait for the end of an open transaction, and their lag does not show it.
fn late_transactions<'p>(
    broker: &Broker,
    online: impl Iterator<Item = (&'p Arc<Partition>, &'p Row)>,
    out: &mut Exposition,
) {
    let latest_ms = time::wall_clock_ms() - i64::from(broker.config.transaction_max_timeout_ms) - LATE_TRANSACTION_MS;
    let is_late = |partition: &Partition| {
        let log = partition.log();
        // Few partitions have an open transaction, and only theirs need the lock of the producer state.
        log.last_stable_offset() < log.high_watermark()
            && log.active_producers().iter().any(|p| p.transaction_start.is_some() && p.last_timestamp < latest_ms)
    };
    let late = online.filter(|(partition, row)| row.status.leader.is_some() && is_late(partition)).count();
    let name = "kafka_server_replicamanager_partitionswithlatetransactionscount";
    out.metric(name, Kind::Gauge, "Partitions led by this broker that have an overdue transaction.").plain(late);
}

fn directories(broker: &Broker, out: &mut Exposition) {
    let logs = broker.replicas.logs();
    let dirs = logs.dirs();
    let offline = dirs.iter().filter(|dir| dir.error.is_some()).count();
    out.metric("kafka_log_logmanager_offlinelogdirectorycount", Kind::Gauge, "Log directories that failed.")
        .plain(offline);
    let labels: Vec<Labels> = dirs.iter().map(|dir| Labels::new(&[("log_dir", &dir.path.display())])).collect();
    let mut total = out.metric("ottla_log_dir_total_bytes", Kind::Gauge, "Size of the file system of a log directory.");
    for (dir, labels) in dirs.iter().zip(&labels).filter(|(dir, _)| dir.total_bytes >= 0) {
        total.with(labels, dir.total_bytes);
    }
    let mut usable =
        out.metric("ottla_log_dir_usable_bytes", Kind::Gauge, "Free bytes on the file system of a log directory.");
    for (dir, labels) in dirs.iter().zip(&labels).filter(|(dir, _)| dir.usable_bytes >= 0) {
        usable.with(labels, dir.usable_bytes);
    }
    let mut flushes = out.metric(
        "kafka_log_logflushstats_logflushrateandtimems",
        Kind::Summary,
        "Flush time in milliseconds; quantiles cover all flushes since startup.",
    );
    for dir in logs.log_dirs() {
        let (labels, times) = (Labels::new(&[("log_dir", &dir.path().display())]), dir.flush_times.distribution());
        for quantile in [0.5, 0.99, 0.999] {
            flushes.with(&labels.and("quantile", &quantile), times.quantile(quantile) / 1_000.0);
        }
        flushes.part("_sum", &labels, times.sum() as f64 / 1_000.0).part("_count", &labels, times.count());
    }
    let cleaner = logs.cleaner_stats();
    for (name, help, value) in [
        (
            "kafka_log_logcleanermanager_uncleanable_partitions_count",
            "Logs excluded from compaction.",
            cleaner.uncleanable_partitions,
        ),
        (
            "kafka_log_logcleanermanager_uncleanable_bytes",
            "Size of the logs excluded from compaction, in bytes.",
            cleaner.uncleanable_bytes,
        ),
    ] {
        out.metric(name, Kind::Gauge, help).plain(value);
    }
}
