"""hardware.json, which has the last complete measurement of each row, and the page that is generated from it."""

import json
import os
import platform
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any, Literal

from launcher import ROOT

RESULTS = ROOT / "bench/hardware.json"
HEADER = "| measure | figure | reference | ratio | target | met |\n|---|---|---|---|---|---|"
INTRODUCTION = """# Results on emulated hardware

**The disks, the networks and the object store were emulated,** on a machine that also ran all brokers and clients.
Counts therefore carry over to real hardware better than times.
Kafka is Apache Kafka 4.4.0.
`cargo xtask bench hardware` writes this page from `hardware.json`; the [notes](NOTES.md#emulated-hardware) describe \
the method.
"""


@dataclass(frozen=True)
class Figure:
    """A value beside its reference. `rule` says what `limit` applies to; without a rule there is no target."""

    measure: str
    unit: str
    value: float
    reference: float
    reference_name: str = "Kafka"
    rule: Literal["max ratio", "min ratio", "max value", "max excess"] | None = None
    limit: float = 0

    def target(self) -> tuple[str, bool] | None:
        """The target in words, and whether it is met."""
        match self.rule:
            case "max ratio":
                return f"ratio at most {self.limit:g}", self.value <= self.limit * self.reference
            case "min ratio":
                return f"ratio at least {self.limit:g}", self.value >= self.limit * self.reference
            case "max value":
                return f"at most {self.limit:g}", self.value <= self.limit
            case "max excess":
                return f"at most {self.limit:g} more", self.value <= self.reference + self.limit
            case None:
                return None

    def is_missed(self) -> bool:
        target = self.target()
        return target is not None and not target[1]

    def line(self) -> str:
        target = self.target()
        cells = [
            self.measure,
            f"**{self.quantity(self.value)}**",
            f"{self.quantity(self.reference)} ({self.reference_name})",
            f"{self.value / self.reference:.2f}" if self.reference else "undefined",
            *([target[0], "yes" if target[1] else "**no**"] if target else ["none", "n/a"]),
        ]
        return f"| {' | '.join(cells)} |"

    def quantity(self, value: float) -> str:
        return f"{value:,.0f} {self.unit}".strip() if value >= 100 else f"{value:.3g} {self.unit}".strip()


@dataclass(frozen=True)
class Outcome:
    # Sentences that state the size of the workload.
    description: list[str]
    figures: list[Figure]
    # Further measurements, for the JSON file only.
    details: dict[str, Any] = field(default_factory=dict)

    @staticmethod
    def from_json(row: Mapping[str, Any]) -> Outcome:
        return Outcome(row["description"], [Figure(**figure) for figure in row["figures"]], row["details"])

    def to_json(self) -> dict[str, Any]:
        return asdict(self)

    def text(self) -> str:
        return "\n".join([*self.description, "", HEADER, *(figure.line() for figure in self.figures)])


def machine() -> str:
    models = [line for line in Path("/proc/cpuinfo").read_text().splitlines() if line.startswith("model name")]
    model = models[0].split(":", 1)[1].strip() if models else platform.machine()
    gib = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") >> 30
    return f"{os.cpu_count()} × {model}, {gib} GiB, Linux {platform.release()}"


def read(path: Path) -> dict[str, Any]:
    return dict(json.loads(path.read_text())) if path.exists() else {}


def save(path: Path, name: str, row: Mapping[str, Any]) -> None:
    temporary = path.with_suffix(".tmp")
    temporary.write_text(json.dumps({**read(path), name: row}, indent=1, ensure_ascii=False) + "\n")
    temporary.replace(path)


def write_page(path: Path, titles: Mapping[str, str]) -> None:
    """Writes the page beside the JSON file, with the rows in the order of `titles`."""
    saved = read(path)
    rows = {name: saved[name] for name in titles if name in saved}
    runs: dict[str, list[str]] = {}
    for name, row in rows.items():
        runs.setdefault(f"{row['date']} | {row['build']} | {row['machine']}", []).append(f"`{name}`")
    sections = [f"## {titles[name]}\n\n{Outcome.from_json(row).text()}\n" for name, row in rows.items()]
    lines = "".join(f"| {', '.join(names)} | {origin} |\n" for origin, names in runs.items())
    if lines:
        sections.append(f"## Builds\n\n| rows | date | build of Ottla | machine |\n|---|---|---|---|\n{lines}")
    path.with_suffix(".md").write_text("\n".join([INTRODUCTION, *(sections or ["No row has been measured.\n"])]))
