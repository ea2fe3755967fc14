//! Quotas, metrics and telemetry.

use crate::config::refusals::PLUGIN;
use crate::config::row::rows;

rows! {
    "client.quota.callback.class": Class = none where Any, Low, ReadOnly,
        Refuse(PLUGIN),
        "Class that computes client quotas.";
    "quota.window.num": Int = "11" where AtLeast(1), Low, ReadOnly,
        yes("server::config_effects::quotas::client_quotas_have_a_window"),
        "Number of samples for client quotas.";
    "quota.window.size.seconds": Int = "1" where AtLeast(1), Low, ReadOnly,
        yes("server::config_effects::quotas::client_quotas_have_a_window"),
        "Duration of each sample for client quotas.";
    "controller.quota.window.num": Int = "11" where AtLeast(1), Low, ReadOnly,
        yes("server::config_effects::quotas::controller_mutation_quotas_have_a_window"),
        "Number of samples for controller mutation quotas.";
    "controller.quota.window.size.seconds": Int = "1" where AtLeast(1), Low, ReadOnly,
        yes("server::config_effects::quotas::controller_mutation_quotas_have_a_window"),
        "Duration of each sample for controller mutation quotas.";
    "replication.quota.window.num": Int = "11" where AtLeast(1), Low, ReadOnly,
        Unneeded("throttles enforce their rate without sampling"),
        "Number of samples for replication quotas.";
    "replication.quota.window.size.seconds": Int = "1" where AtLeast(1), Low, ReadOnly,
        Unneeded("throttles enforce their rate without sampling"),
        "Duration of each sample for replication quotas.";
    "alter.log.dirs.replication.quota.window.num": Int = "11" where AtLeast(1), Low, ReadOnly,
        Unneeded("throttles enforce their rate without sampling"),
        "Number of samples for log directory move quotas.";
    "alter.log.dirs.replication.quota.window.size.seconds": Int = "1" where AtLeast(1), Low, ReadOnly,
        Unneeded("throttles enforce their rate without sampling"),
        "Duration of each sample for log directory move quotas.";
    "metric.reporters": List = "org.apache.kafka.common.metrics.JmxReporter" where Any, Low, ClusterWide,
        Unneeded("Ottla cannot run Java classes; `/metrics` exposes Prometheus metrics"),
        "Classes that report metrics.";
    "metrics.num.samples": Int = "2" where AtLeast(1), Low, ReadOnly,
        Unneeded("`/metrics` exposes counters, from which Prometheus computes rates"),
        "Number of samples for a metric.";
    "metrics.sample.window.ms": Long = "30000" where AtLeast(1), Low, ReadOnly,
        Unneeded("`/metrics` exposes counters, from which Prometheus computes rates"),
        "Duration of each sample for a metric.";
    "metrics.recording.level": String = "INFO" where Any, Low, ReadOnly,
        Unneeded("`/metrics` always exposes all metrics"),
        "Level of detail of metrics.";
    "kafka.metrics.reporters": List = "" where Any, Low, ReadOnly,
        Unneeded("Ottla cannot run Java classes; `/metrics` exposes Prometheus metrics"),
        "Reporter classes for the legacy metrics library.";
    "kafka.metrics.polling.interval.secs": Int = "10" where AtLeast(1), Low, ReadOnly,
        Unneeded("Ottla cannot run Java classes; `/metrics` exposes Prometheus metrics"),
        "Polling interval of `kafka.metrics.reporters`.";
    "telemetry.max.bytes": Int = "1048576" where AtLeast(1), Low, ReadOnly,
        yes("broker::telemetry::a_push_may_be_too_large"),
        "Maximum size of a client's metrics push.";
    "config.providers": List = "" where Any, Low, ClusterWide,
        yes("server::config_providers::a_strimzi_configuration_starts"),
        "Names of providers that resolve `${…}` in values.";
}
