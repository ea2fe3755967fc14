//! The names that the JMX exporter gives Kafka's metrics with the rules of Confluent's jmx-monitoring-stacks, where
//! they differ from Strimzi's. They are added, because Ottla's dashboard, alerts and commands read Strimzi's.

use ottla_metrics::Exposition;

/// Rows of a common prefix, the rest of Strimzi's name, and the rest of Confluent's name.
macro_rules! names {
    ($($prefix:literal: $($strimzi:literal => $confluent:literal),+;)+) => {
        &[$($((concat!($prefix, $strimzi), concat!($prefix, $confluent)),)+)+]
    };
}

const NAMES: &[(&str, &str)] = names! {
    "kafka_controller_controllerstats_":
        "uncleanleaderelections_total" => "uncleanleaderelectionspersec";
    "kafka_network_":
        "acceptor_acceptorblockedpercent_count_total" => "acceptor_acceptorblockedpercent",
        "requestmetrics_errors_total" => "requestmetrics_errorspersec",
        "requestmetrics_requests_total" => "requestmetrics_requestspersec",
        "socketserver_networkprocessoravgidle_percent" => "socketserver_networkprocessoravgidlepercent";
    "kafka_server_brokertopicmetrics_":
        "bytesin_total" => "bytesinpersec",
        "bytesout_total" => "bytesoutpersec",
        "failedfetchrequests_total" => "failedfetchrequestspersec",
        "failedproducerequests_total" => "failedproducerequestspersec",
        "messagesin_total" => "messagesinpersec",
        "replicationbytesin_total" => "replicationbytesinpersec",
        "replicationbytesout_total" => "replicationbytesoutpersec",
        "totalfetchrequests_total" => "totalfetchrequestspersec",
        "totalproducerequests_total" => "totalproducerequestspersec";
    "kafka_server_fetchsessioncache_":
        "incrementalfetchsessionevictions_total" => "incrementalfetchsessionevictionspersec";
    "kafka_server_kafkarequesthandlerpool_":
        "requesthandleravgidle_percent" => "requesthandleravgidlepercent_oneminuterate";
    "kafka_server_replicamanager_":
        "isrexpands_total" => "isrexpandspersec",
        "isrshrinks_total" => "isrshrinkspersec";
    "kafka_server_":
        "raftmetrics_append_records_rate" => "raft_metrics_append_records_rate",
        "raftmetrics_commit_latency_avg" => "raft_metrics_commit_latency_avg",
        "raftmetrics_commit_latency_max" => "raft_metrics_commit_latency_max",
        "raftmetrics_current_epoch" => "raft_metrics_current_epoch",
        "raftmetrics_current_leader" => "raft_metrics_current_leader",
        "raftmetrics_current_vote" => "raft_metrics_current_vote",
        "raftmetrics_election_latency_avg" => "raft_metrics_election_latency_avg",
        "raftmetrics_election_latency_max" => "raft_metrics_election_latency_max",
        "raftmetrics_fetch_records_rate" => "raft_metrics_fetch_records_rate",
        "raftmetrics_high_watermark" => "raft_metrics_high_watermark",
        "raftmetrics_log_end_offset" => "raft_metrics_log_end_offset",
        "socket_server_metrics_connection_close_rate" => "socketservermetrics_connection_close_rate",
        "socket_server_metrics_connection_count" => "socketservermetrics_connection_count",
        "socket_server_metrics_connection_creation_rate" => "socketservermetrics_connection_creation_rate";
};

/// Repeats the metrics that are written already under Confluent's names.
pub(crate) fn add_names(out: &mut Exposition) {
    for (strimzi, confluent) in NAMES {
        out.repeat(strimzi, confluent);
    }
}
