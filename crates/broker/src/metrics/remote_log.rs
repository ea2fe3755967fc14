//! Remote storage: Kafka's `RemoteStorageMetrics`. Only a broker with remote storage has them.

use std::sync::Arc;

use ottla_metrics::{Exposition, Kind, Labels};

use super::MAX_PARTITIONS;
use crate::remote_log::RemoteLogManager;
use crate::replica::partition::Partition;

pub(super) fn write(manager: &RemoteLogManager, online: &[Arc<Partition>], out: &mut Exposition) {
    let counters = &manager.counters;
    for (name, help, counter) in [
        (
            "kafka_server_brokertopicmetrics_remotecopyrequests_total",
            "Attempts to copy a segment to remote storage.",
            &counters.copy_requests,
        ),
        (
            "kafka_server_brokertopicmetrics_remotecopybytes_total",
            "Bytes copied to remote storage.",
            &counters.copy_bytes,
        ),
        (
            "kafka_server_brokertopicmetrics_remotecopyerrors_total",
            "Failed copies of segments to remote storage.",
            &counters.copy_errors,
        ),
        (
            "kafka_server_brokertopicmetrics_remotefetchrequests_total",
            "Reads from remote storage for consumers.",
            &counters.fetch_requests,
        ),
        (
            "kafka_server_brokertopicmetrics_remotefetchbytes_total",
            "Bytes read from remote storage for consumers.",
            &counters.fetch_bytes,
        ),
        (
            "kafka_server_brokertopicmetrics_remotefetcherrors_total",
            "Failed reads from remote storage for consumers.",
            &counters.fetch_errors,
        ),
        (
            "kafka_server_brokertopicmetrics_remotedeleterequests_total",
            "Attempts to delete a segment from remote storage.",
            &counters.delete_requests,
        ),
        (
            "kafka_server_brokertopicmetrics_remotedeleteerrors_total",
            "Failed deletions of segments from remote storage.",
            &counters.delete_errors,
        ),
        (
            "kafka_server_brokertopicmetrics_buildremotelogauxstaterequests_total",
            "Attempts to start a replica after the remote segments of its leader.",
            &counters.build_aux_state_requests,
        ),
        (
            "kafka_server_brokertopicmetrics_buildremotelogauxstateerrors_total",
            "Failed attempts to start a replica after the remote segments of its leader.",
            &counters.build_aux_state_errors,
        ),
    ] {
        out.metric(name, Kind::Counter, help).plain(counter.get());
    }
    let help = "Bytes of segments downloaded from remote storage, including those that no consumer received.";
    out.metric("ottla_remote_log_downloaded_bytes_total", Kind::Counter, help).plain(manager.downloaded_bytes());
    let mut problems = out.metric(
        "ottla_remote_log_problem_partitions",
        Kind::Gauge,
        "Partitions that have a problem with remote storage, by problem.",
    );
    for (problem, count) in manager.problems.counts() {
        problems.with(&Labels::new(&[("problem", &problem)]), count);
    }
    let led = online.iter().filter(|partition| partition.log().is_remote() && partition.check_leader(-1).is_ok());
    let lags: Vec<_> = led.take(MAX_PARTITIONS).map(|partition| (partition, partition.log().copy_lag())).collect();
    let labels = |partition: &Partition| Labels::new(&[("topic", &partition.topic), ("partition", &partition.index)]);
    let mut bytes = out.metric(
        "kafka_server_brokertopicmetrics_remotecopylagbytes",
        Kind::Gauge,
        "Bytes of closed segments that are not in remote storage yet.",
    );
    for (partition, (lag, _)) in &lags {
        bytes.with(&labels(partition), *lag);
    }
    let mut segments = out.metric(
        "kafka_server_brokertopicmetrics_remotecopylagsegments",
        Kind::Gauge,
        "Closed segments that are not in remote storage yet.",
    );
    for (partition, (_, lag)) in &lags {
        segments.with(&labels(partition), *lag);
    }
}
