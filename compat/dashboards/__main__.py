"""Records Apache Kafka and Ottla in the same situations, and evaluates the published dashboards against both."""

import argparse
import json
import shutil
import sys
import tempfile
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from launcher import ROOT

from . import clusters, grafana, prometheus, published, scenario, values
from .prometheus import Prometheus

REQUIRED_SHARE = 0.95
# These read kafka_exporter, which is not run. All their queries are expected to have data.
WITHOUT_REFERENCE = ("strimzi-kafka-exporter", "strimzi-extra-metrics")


def record(build: Callable[[Path], clusters.Cluster], binary: Path, recording: Path) -> None:
    """A failed run leaves no recording."""
    with tempfile.TemporaryDirectory() as name:
        home = Path(name)
        scenario.record(build(home), binary, home, home / "scrapes")
        shutil.copytree(home / "scrapes", recording, dirs_exist_ok=True)


def with_data(path: Path, server: Prometheus) -> list[grafana.Query]:
    dashboard = json.loads(path.read_text())
    variables = grafana.variables(dashboard, server)
    return [it for it in grafana.queries(dashboard) if server.has_data(grafana.interpolate(it.text, variables))]


def check_dashboard(path: Path, kafka: Prometheus, ottla: Prometheus) -> bool:
    published_queries = list(grafana.queries(json.loads(path.read_text())))
    expected = published_queries if path.stem in WITHOUT_REFERENCE else with_data(path, kafka)
    actual = with_data(path, ottla)
    missing = [query for query in expected if query not in actual]
    is_enough = bool(expected) and len(missing) <= len(expected) * (1 - REQUIRED_SHARE)
    counts = f"{len(expected) - len(missing)} of {len(expected)} queries; the dashboard has {len(published_queries)}"
    print(f"{'ok' if is_enough else 'FAILED'} {path.stem}: {counts}")
    for query in missing:
        print(f"    no data in {query.panel}: {' '.join(query.text.split())}")
    return is_enough


def main() -> int:
    parser = argparse.ArgumentParser(prog="dashboards", description=__doc__)
    parser.add_argument("ottla", type=Path, help="the binary")
    parser.add_argument("strimzi", type=Path, help="a checkout of strimzi/strimzi-kafka-operator")
    parser.add_argument("confluent", type=Path, help="a checkout of confluentinc/jmx-monitoring-stacks")
    parser.add_argument("--work", type=Path, default=ROOT / "target/compat/dashboards", help="for jars and recordings")
    parser.add_argument("--port", type=int, default=22000, help="the first of 100 free ports")
    parser.add_argument("--reuse", action="store_true", help="evaluate the last recording of Ottla again")
    options = parser.parse_args()
    binary, work, port = options.ottla.resolve(), options.work.resolve(), options.port
    stacks = published.stacks(options.strimzi, options.confluent)
    if not (work / "kafka").exists():
        record(partial(clusters.kafka, work / "jars", port, stacks), binary, work / "kafka")
    if not options.reuse:
        shutil.rmtree(work / "ottla", ignore_errors=True)
        builds = [partial(clusters.ottla, binary, port + clusters.PORTS * at, it) for at, it in enumerate(stacks, 1)]
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda build: record(build, binary, work / "ottla"), builds))
    results = []
    for stack in stacks:
        print(f"ottla.metrics.names={stack.names}")
        with (
            prometheus.serve(work / "kafka", stack, port + 98) as kafka,
            prometheus.serve(work / "ottla", stack, port + 99) as ottla,
        ):
            results += [check_dashboard(path, kafka, ottla) for path in stack.dashboards]
            compared = list(values.compare(stack, kafka, ottla))
        differences = [line for is_equal, line in compared if not is_equal]
        print(f"{'FAILED' if differences else 'ok'} values: {len(compared) - len(differences)} of {len(compared)}")
        for line in differences:
            print(f"    {line}")
        results.append(not differences)
    return 0 if all(results) else 1


sys.exit(main())
