//! Metrics of the process and of this node's replica of the metadata log.

/// Rows of a common prefix, the rest of Strimzi's name, and the rest of another name.
macro_rules! names {
    ($($prefix:literal: $($strimzi:literal => $other:literal),+;)+) => {
        &[$($((concat!($prefix, $strimzi), concat!($prefix, $other)),)+)+]
    };
}

pub(crate) mod confluent;
pub(crate) mod reporter;

use ottla_controller::QuorumController;
use ottla_env::{fs, process, time};
use ottla_metadata::image::BrokerRegistration;
use ottla_metrics::{Exposition, Kind, Labels};

/// The names on which Confluent's rules and the Metrics Reporter agree.
const RAFT_NAMES: &[(&str, &str)] = names! {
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
        "raftmetrics_log_end_offset" => "raft_metrics_log_end_offset";
};

/// Metrics of the process. `idle` is the idle share of the worker threads, which do the work of Kafka's network threads
/// and request handlers.
pub(crate) fn process(idle: f64, out: &mut Exposition) {
    for name in [
        "kafka_network_socketserver_networkprocessoravgidle_percent",
        "kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent",
    ] {
        out.metric(name, Kind::Gauge, "Fraction of the last minute that the worker threads were idle, from 0 to 1.")
            .plain(idle);
    }
    let mut pools = out.metric("ottla_memory_pool_bytes", Kind::Gauge, "Memory reserved in each pool.");
    for (pool, bytes) in ottla_env::memory::usage() {
        pools.with(&Labels::new(&[("pool", &pool)]), bytes);
    }
    let started_ms = time::wall_clock_ms() - time::monotonic_ms();
    out.metric("process_start_time_seconds", Kind::Gauge, "Process start time since the Unix epoch.")
        .plain(started_ms as f64 / 1_000.0);
    let Some(usage) = process::usage() else { return };
    out.metric("process_cpu_seconds_total", Kind::Counter, "CPU time.").plain(usage.cpu.as_secs_f64());
    out.metric("process_resident_memory_bytes", Kind::Gauge, "Resident memory.").plain(usage.resident_bytes);
    out.metric("process_open_fds", Kind::Gauge, "Open file descriptors.").plain(usage.open_files);
    out.metric("process_max_fds", Kind::Gauge, "Maximum number of open file descriptors.")
        .plain(process::descriptor_limit());
    disk_traffic(out);
}

/// Kafka's `BrokerState`. `registration` is `None` until the broker has started.
pub(crate) fn broker_state(registration: Option<&BrokerRegistration>, is_stopping: bool, out: &mut Exposition) {
    let state = match registration {
        Some(broker) if is_stopping && !broker.fenced => 6,
        _ if is_stopping => 7,
        Some(_) => 3,
        None => 1,
    };
    let help = "1 while the broker starts, 3 while it runs, 6 while it transfers leadership, and 7 while it stops.";
    out.metric("kafka_server_kafkaserver_brokerstate", Kind::Gauge, help).plain(state);
}

/// The bytes that the process has read from storage and written to it. Only Linux reports them.
fn disk_traffic(out: &mut Exposition) {
    let Ok(text) = fs::read_to_string("/proc/self/io") else { return };
    for (name, help, field) in [
        ("kafka_server_kafkaserver_linux_disk_read_bytes", "Bytes read from storage.", "read_bytes: "),
        ("kafka_server_kafkaserver_linux_disk_write_bytes", "Bytes written to storage.", "write_bytes: "),
    ] {
        if let Some(bytes) = text.lines().find_map(|line| line.strip_prefix(field)?.parse::<u64>().ok()) {
            out.metric(name, Kind::Counter, help).plain(bytes);
        }
    }
}

/// Kafka's `raft-metrics`, and how far the node has applied the metadata log.
pub(crate) fn quorum(controller: &QuorumController, out: &mut Exposition) {
    let status = controller.status();
    let state = Labels::new(&[("current_state", &status.state())]);
    out.metric("kafka_server_raftmetrics_current_state", Kind::Gauge, "1 for the replica's current state.")
        .with(&state, true);
    for (name, help, value) in [
        (
            "kafka_server_raftmetrics_current_leader",
            "Leader of the quorum; -1 if unknown.",
            i64::from(status.leader_id.unwrap_or(-1)),
        ),
        ("kafka_server_raftmetrics_current_epoch", "Leader epoch.", i64::from(status.epoch)),
        (
            "kafka_server_raftmetrics_high_watermark",
            "High watermark; -1 if unknown.",
            status.high_watermark.unwrap_or(-1),
        ),
        ("kafka_server_raftmetrics_log_end_offset", "Log end offset.", status.log_end_offset),
        (
            "kafka_server_brokermetadatametrics_last_applied_record_offset",
            "Offset of the last metadata record that this node has applied.",
            controller.last_applied_offset(),
        ),
    ] {
        out.metric(name, Kind::Gauge, help).plain(value);
    }
    out.metric(
        "ottla_second_cluster_suspected",
        Kind::Gauge,
        "1 if a node of another cluster expects this controller.",
    )
    .plain(*controller.earlier_cluster().borrow());
    out.metric("ottla_metadata_stalled", Kind::Gauge, "1 if this node has stopped writing or applying metadata.")
        .plain(controller.stall().is_some());
    let times = controller.answer_times().distribution();
    let mut answers = out.metric(
        "ottla_controller_answer_time_ms",
        Kind::Summary,
        "Response time of this node's controller in milliseconds; quantiles cover all requests since startup.",
    );
    let none = Labels::default();
    for quantile in [0.5, 0.99, 0.999] {
        answers.with(&none.and("quantile", &quantile), times.quantile(quantile) / 1_000.0);
    }
    answers.part("_sum", &none, times.sum() as f64 / 1_000.0).part("_count", &none, times.count());
}
