//! The names that the JMX exporter gives Kafka's metrics with the rules of Confluent's jmx-monitoring-stacks, where
//! they differ from Strimzi's. They are added, because Ottla's dashboard, alerts and commands read Strimzi's.

use ottla_metrics::Exposition;

use super::RAFT_NAMES;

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
        "failedisrupdates_total" => "failedisrupdatespersec",
        "isrexpands_total" => "isrexpandspersec",
        "isrshrinks_total" => "isrshrinkspersec";
    "kafka_server_":
        "socket_server_metrics_connection_close_rate" => "socketservermetrics_connection_close_rate",
        "socket_server_metrics_connection_count" => "socketservermetrics_connection_count",
        "socket_server_metrics_connection_creation_rate" => "socketservermetrics_connection_creation_rate";
};

/// Repeats the metrics that are written already under Confluent's names.
pub(crate) fn add_names(out: &mut Exposition) {
    for (strimzi, confluent) in NAMES.iter().chain(RAFT_NAMES) {
        out.repeat(strimzi, confluent);
    }
}
