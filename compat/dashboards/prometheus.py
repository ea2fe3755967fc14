"""A Prometheus server that contains the scrapes of a recording."""

import math
import re
import tempfile
from collections import defaultdict
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

from launcher import HttpError, Process, request, run

from .published import Stack

SAMPLE = re.compile(r"(\w+)(?:\{(.*?),?\})? (\S+)")
STEP_S = 5
# Longer than a round of scrapes, and shorter than a phase.
LOOKBACK_S = 15

type Labels = dict[str, str]


@dataclass(frozen=True)
class Prometheus:
    port: int
    start: float
    # The time of each phase's last scrape.
    phase_ends: dict[str, float]

    def get(self, path: str, parameters: dict[str, object]) -> Any:
        span = {"start": self.start, "end": max(self.phase_ends.values()) + STEP_S}
        return request("GET", f"http://127.0.0.1:{self.port}/api/v1/{path}?{urlencode(span | parameters)}")["data"]

    def label_values(self, label: str, selector: str | None) -> list[str]:
        return list(self.get(f"label/{label}/values", {"match[]": selector} if selector else {}))

    def instant(self, query: str, phase: str) -> list[tuple[Labels, float]]:
        result = self.get("query", {"query": query, "time": self.phase_ends[phase]})["result"]
        return [(series["metric"], float(series["value"][1])) for series in result]

    def has_data(self, query: str) -> bool:
        """Whether a graph of the whole recording has a point. As in Grafana, an invalid query has none."""
        try:
            result = self.get("query_range", {"query": query, "step": STEP_S})["result"]
        except HttpError:
            return False
        return any(not math.isnan(float(value)) for series in result for _, value in series["values"])


def open_metrics(scrapes: list[tuple[float, int, str]], stack: Stack) -> str:
    """Each scrape is a time, a node and a text."""
    series: dict[str, list[str]] = defaultdict(list)
    for seconds, node, text in scrapes:
        targets = [",".join(f'{name}="{value}"' for name, value in it.items()) for it in stack.targets(node)]
        for sample in filter(None, map(SAMPLE.fullmatch, text.splitlines())):
            name, labels, value = sample.groups()
            for target in targets:
                series[f"{name}{{{labels + ',' if labels else ''}{target}}}"].append(f"{value} {seconds}")
    return "".join(f"{name} {point}\n" for name, points in series.items() for point in points) + "# EOF\n"


@contextmanager
def serve(recording: Path, stack: Stack, port: int) -> Iterator[Prometheus]:
    scrapes = []
    phase_ends: dict[str, float] = defaultdict(float)
    for file in (recording / stack.names).glob("*/*.txt"):
        milliseconds, node = map(int, file.stem.split("-"))
        scrapes.append((milliseconds / 1000, node, file.read_text()))
        phase_ends[file.parent.name] = max(phase_ends[file.parent.name], milliseconds / 1000)
    scrapes.sort()
    with tempfile.TemporaryDirectory() as name:
        home = Path(name)
        (home / "samples").write_text(open_metrics(scrapes, stack))
        (home / "prometheus.yml").write_text("")
        run("promtool", "tsdb", "create-blocks-from", "openmetrics", "-q", "samples", "data", cwd=home)
        flags = ["--config.file=prometheus.yml", "--storage.tsdb.path=data", "--storage.tsdb.retention.time=10y"]
        flags += [f"--web.listen-address=127.0.0.1:{port}", f"--query.lookback-delta={LOOKBACK_S}s"]
        with Process(home / "prometheus.log", "prometheus", *flags, cwd=home).serving(port) as server:
            server.wait_for_output("ready to receive web requests")
            yield Prometheus(port, scrapes[0][0], phase_ends)
