//! The names that Strimzi's Metrics Reporter gives Kafka's metrics, where they differ from those of its JMX exporter.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use ottla_env::time;
use ottla_metrics::{Exposition, Kind};

use super::RAFT_NAMES;

const NAMES: &[(&str, &str)] = names! {
    "kafka_controller_controllerstats_":
        "uncleanleaderelections_total" => "uncleanleaderelectionspersec_total";
    "kafka_network_":
        "requestmetrics_errors_total" => "requestmetrics_errorspersec_total",
        "requestmetrics_requests_total" => "requestmetrics_requestspersec_total",
        "socketserver_networkprocessoravgidle_percent" => "socketserver_networkprocessoravgidlepercent";
    "kafka_server_brokertopicmetrics_":
        "bytesin_total" => "bytesinpersec_total",
        "bytesout_total" => "bytesoutpersec_total",
        "failedfetchrequests_total" => "failedfetchrequestspersec_total",
        "failedproducerequests_total" => "failedproducerequestspersec_total",
        "messagesin_total" => "messagesinpersec_total",
        "replicationbytesin_total" => "replicationbytesinpersec_total",
        "replicationbytesout_total" => "replicationbytesoutpersec_total",
        "totalfetchrequests_total" => "totalfetchrequestspersec_total",
        "totalproducerequests_total" => "totalproducerequestspersec_total";
    "kafka_server_replicamanager_":
        "failedisrupdates_total" => "failedisrupdatespersec_total",
        "isrexpands_total" => "isrexpandspersec_total",
        "isrshrinks_total" => "isrshrinkspersec_total";
    "kafka_server_":
        "raftchannelmetrics_incoming_byte_total" => "raft_channel_metrics_incoming_byte",
        "raftchannelmetrics_outgoing_byte_total" => "raft_channel_metrics_outgoing_byte",
        "raftchannelmetrics_request_total" => "raft_channel_metrics_request",
        "raftchannelmetrics_response_total" => "raft_channel_metrics_response",
        "raftmetrics_current_state" => "raft_metrics_current_state_info";
};

/// The state of the metrics that only the Metrics Reporter has.
#[derive(Debug, Default)]
pub(crate) struct Reporter {
    idle_ns: AtomicU64,
}

impl Reporter {
    /// Repeats the metrics that are written already. `busy` is the total of all `workers` since startup.
    pub(crate) fn add_names(&self, (workers, busy): (usize, Duration), out: &mut Exposition) {
        for (exporter, reporter) in NAMES.iter().chain(RAFT_NAMES) {
            out.repeat(exporter, reporter);
        }
        let running = Duration::from_millis(time::monotonic_ms().unsigned_abs());
        let idle = running.saturating_sub(busy.div_f64(workers.max(1) as f64));
        let idle_ns = u64::try_from(idle.as_nanos()).unwrap_or(u64::MAX);
        // Workers report their busy time late, and Prometheus would read any decrease as a restart.
        let idle_ns = self.idle_ns.fetch_max(idle_ns, Ordering::Relaxed).max(idle_ns);
        let name = "kafka_server_kafkarequesthandlerpool_requesthandleravgidlepercent_total";
        out.metric(name, Kind::Counter, "Nanoseconds for which the average worker thread was idle.").plain(idle_ns);
    }
}
