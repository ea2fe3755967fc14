"""The files in the repositories of Strimzi and of Confluent's jmx-monitoring-stacks, and the labels they expect."""

import re
import textwrap
from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True)
class Stack:
    """Dashboards and alerts for one value of `ottla.metrics.names`."""

    names: str
    dashboards: list[Path]
    alerts: list[Path]
    # The configuration of the JMX exporter; None for the Metrics Reporter.
    rules: str | None

    def targets(self, node: int) -> list[dict[str, str]]:
        """The labels that Prometheus adds. Confluent scrapes brokers and controllers in separate jobs."""
        if self.names == "confluent":
            host = {"env": "dev", "hostname": f"kafka{node}", "instance": f"kafka{node}:1234"}
            return [host | {"job": job} for job in ("kafka-broker", "kafka-controller")]
        pod = {"namespace": "kafka", "kubernetes_pod_name": f"main-pool-{node}", "instance": f"10.0.0.{node}:9404"}
        return [pod | {"strimzi_io_cluster": "main", "strimzi_io_name": "main-kafka"}]


def stacks(strimzi: Path, confluent: Path) -> list[Stack]:
    examples, assets = strimzi / "examples/metrics", confluent / "jmxexporter-prometheus-grafana/assets"
    config_map = (examples / "kafka-metrics.yaml").read_text().partition("kafka-metrics-config.yml: |\n")[2]
    broker_rules = (confluent / "shared-assets/jmx-exporter/kafka_broker.yml").read_text()
    of_confluent = ["kafka-cluster", "kafka-cluster-kraft", "kafka-topics", "kafka-topics-kraft", "kraft"]
    of_confluent += ["kafka-quotas", "kafka-transaction-coordinator", "confluent-platform-kraft", "tiered-storage"]
    of_strimzi = ["kafka", "kraft", "kafka-exporter", "extra-metrics"]
    return [
        Stack(
            "strimzi",
            [examples / f"grafana-dashboards/strimzi-{name}.json" for name in of_strimzi],
            [examples / "prometheus-install/prometheus-rules/prometheus-kafka-rules.yaml"],
            textwrap.dedent(config_map),
        ),
        Stack(
            "strimzi-reporter",
            [examples / f"strimzi-metrics-reporter/grafana-dashboards/strimzi-{name}.json" for name in of_strimzi[:2]],
            [],
            None,
        ),
        Stack(
            "confluent",
            [assets / f"grafana/provisioning/dashboards/{name}.json" for name in of_confluent],
            [assets / "prometheus/prometheus-alerts/broker-alerts.yml"],
            re.sub(r"startDelaySeconds:.*", "", broker_rules),
        ),
    ]
