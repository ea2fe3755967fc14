//! The measurements of a [`QuorumMeter`] under the names of Kafka's metrics.

use ottla_env::time;
use ottla_metrics::{Exposition, Kind, Labels};

use super::QuorumMeter;

const APPLIED_LAG: &str = "kafka_server_brokermetadatametrics_last_applied_record_lag_ms";

/// Names of the waiting and the handling time of requests.
const EVENT_TIMES: [(&str, &str); 2] = [
    ("kafka_controller_controllereventmanager_eventqueuetimems", "Milliseconds that requests wait for the controller."),
    (
        "kafka_controller_controllereventmanager_eventqueueprocessingtimems",
        "Milliseconds in which the controller handles a request, without the wait for the commit.",
    ),
];

impl QuorumMeter {
    /// Writes the metrics of the replica, which every node has.
    pub(crate) fn write_replica(&self, is_leader: bool, out: &mut Exposition) {
        let (now_ms, channel) = (time::monotonic_ms(), self.channel.snapshot());
        for (name, help, value) in [
            ("kafka_server_raftchannelmetrics_request_total", "Requests to other replicas.", channel.request_total),
            ("kafka_server_raftchannelmetrics_response_total", "Responses of other replicas.", channel.response_total),
            ("kafka_server_raftchannelmetrics_outgoing_byte_total", "Bytes of requests.", channel.outgoing_byte_total),
            ("kafka_server_raftchannelmetrics_incoming_byte_total", "Bytes of responses.", channel.incoming_byte_total),
        ] {
            out.metric(name, Kind::Counter, help).plain(value);
        }
        let state = self.state.lock();
        let help = "The candidate that this replica voted for in the current epoch; -1 if none.";
        out.metric("kafka_server_raftmetrics_current_vote", Kind::Gauge, help).plain(state.vote.unwrap_or(-1));
        let help = "Records per second that this replica appends as the leader.";
        out.metric("kafka_server_raftmetrics_append_records_rate", Kind::Gauge, help)
            .plain(state.appended.rate(now_ms));
        let help = "Records per second that this replica fetches from the leader.";
        out.metric("kafka_server_raftmetrics_fetch_records_rate", Kind::Gauge, help).plain(state.fetched.rate(now_ms));
        let commit = "Milliseconds from an append to its commit, in the last minute.";
        let election = "Milliseconds from a candidacy of this replica until a leader is known, in the last minute.";
        for (name, help, value) in [
            ("kafka_server_raftmetrics_commit_latency_avg", commit, state.commit_ms.average(now_ms)),
            ("kafka_server_raftmetrics_commit_latency_max", commit, state.commit_ms.max(now_ms)),
            ("kafka_server_raftmetrics_election_latency_avg", election, state.election_ms.average(now_ms)),
            ("kafka_server_raftmetrics_election_latency_max", election, state.election_ms.max(now_ms)),
        ] {
            out.metric(name, Kind::Gauge, help).plain(value);
        }
        if let Some(lag_ms) = state.freshness.lag_ms(is_leader, now_ms) {
            let help = "Milliseconds since this node was last known to have applied all committed metadata.";
            out.metric(APPLIED_LAG, Kind::Gauge, help).plain(lag_ms);
        }
    }

    /// Writes the metrics of a node with the controller role, after those of its replica.
    pub(crate) fn write_controller(&self, out: &mut Exposition) {
        out.repeat(APPLIED_LAG, "kafka_controller_kafkacontroller_lastappliedrecordlagms");
        let help = "Elections of a leader that may lack committed records. Every running controller counts each one.";
        out.metric("kafka_controller_controllerstats_uncleanleaderelections_total", Kind::Counter, help)
            .plain(self.unclean_elections.get());
        let help = "Changes that this controller refused because it generated invalid metadata records.";
        out.metric("kafka_controller_kafkacontroller_metadataerrorcount", Kind::Gauge, help).plain(self.errors.get());
        let (mut state, now_ms) = (self.state.lock(), time::monotonic_ms());
        for (((name, help), times), window) in EVENT_TIMES.iter().zip(&self.event_times).zip(&mut state.event_windows) {
            let all = times.distribution();
            out.metric(name, Kind::Summary, help).milliseconds(&Labels::default(), &window.recent(&all, now_ms), &all);
        }
    }
}
