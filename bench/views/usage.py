"""CPU time and peak memory of an engine and the broker, from /proc."""

import os
from dataclasses import dataclass
from pathlib import Path


@dataclass
class Usage:
    # Excludes `compiler_s`.
    engine_s: float = 0
    broker_s: float = 0
    # The JVM's compiler threads.
    compiler_s: float = 0
    peak_mib: float = 0

    @property
    def cpu_s(self) -> float:
        return self.engine_s + self.broker_s


def cpu_seconds(task: Path) -> float:
    fields = (task / "stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def compiler_threads(process: Path) -> list[Path]:
    threads = []
    for task in (process / "task").iterdir():
        try:
            if "CompilerThre" in (task / "comm").read_text():
                threads.append(task)
        except FileNotFoundError, ProcessLookupError:
            continue  # The thread has exited.
    return threads


class Meter:
    """Measures from its creation."""

    def __init__(self, engine_pid: int, broker_pid: int) -> None:
        self.engine, self.broker = Path(f"/proc/{engine_pid}"), Path(f"/proc/{broker_pid}")
        self.compilers = compiler_threads(self.engine)
        # Resets the peak to the current resident size.
        (self.engine / "clear_refs").write_text("5")
        self.start = self.totals()

    def totals(self) -> tuple[float, float, float]:
        return cpu_seconds(self.engine), cpu_seconds(self.broker), sum(map(cpu_seconds, self.compilers))

    def read(self) -> Usage:
        engine, broker, compiler = (now - start for now, start in zip(self.totals(), self.start, strict=True))
        peak_kib = int((self.engine / "status").read_text().split("VmHWM:")[1].split()[0])
        return Usage(round(engine - compiler, 2), round(broker, 2), round(compiler, 2), round(peak_kib / 1024))
