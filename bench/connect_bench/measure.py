"""Runs the batches of a workload in a worker."""

import signal
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import TypedDict

from .servers import KAFKA, Failure, Worker
from .workload import Workload

# A JVM has settled when neither of its last two batches was cheaper than all earlier ones by more than LEAST_GAIN,
# and its compiler threads took at most MOST_COMPILING of the CPU time of the last one.
LEAST_GAIN, MOST_COMPILING = 0.03, 0.05


class Batch(TypedDict):
    records_per_s: float
    cpu_us_per_record: float
    compiler_share: float


class Run(TypedDict):
    warm_up: list[Batch]
    rounds: list[Batch]
    peak_mib: float
    latency_ms: dict[str, float]
    digest: str


def has_settled(batches: list[Batch]) -> bool:
    costs = [batch["cpu_us_per_record"] for batch in batches]
    if len(costs) < 4:
        return False
    return min(costs[-2:]) >= min(costs[:-2]) * (1 - LEAST_GAIN) and batches[-1]["compiler_share"] <= MOST_COMPILING


def run_batch(workload: Workload, worker: Worker, label: str) -> Batch:
    with worker.suspended():
        workload.feed()
        compiling, cpu, began = worker.compiler_seconds(), worker.cpu_seconds(), time.monotonic()
    try:
        workload.drain(worker)
    except Failure, TimeoutError:
        # The trace of a failed task says more than a timeout.
        worker.is_running(workload.connector)
        raise
    seconds, cpu = time.monotonic() - began, worker.cpu_seconds() - cpu
    rate, cost = workload.records / seconds, cpu * 1e6 / workload.records
    share = max(0.0, worker.compiler_seconds() - compiling) / cpu
    note = f", {share:.0%} of it compiling" if worker.system == KAFKA else ""
    print(f"{workload.title}, {worker.system}, {label}: {rate:,.0f} records/s, {cost:.2f} µs each{note}", flush=True)
    return Batch(records_per_s=round(rate), cpu_us_per_record=round(cost, 3), compiler_share=round(share, 3))


@contextmanager
def profiled(worker: Worker, path: Path | None) -> Iterator[None]:
    if not path:
        yield
        return
    with subprocess.Popen(["perf", "record", "-q", "-F", "1999", "-o", str(path), "-p", str(worker.pid)]) as perf:
        try:
            yield
        finally:
            perf.send_signal(signal.SIGINT)


def measure(workload: Workload, worker: Worker, rounds: int, warm_up_s: float, profile: Path | None) -> Run:
    workload.start(worker)
    deadline = time.monotonic() + warm_up_s
    warm_up = [run_batch(workload, worker, "warm-up")]
    while worker.system == KAFKA and not has_settled(warm_up) and time.monotonic() < deadline:
        warm_up.append(run_batch(workload, worker, "warm-up"))
    measured, digests = [], set()
    with profiled(worker, profile):
        for number in range(1, rounds + 1):
            measured.append(run_batch(workload, worker, f"round {number}"))
            digests.add(workload.verify())
    if len(digests) != 1:
        raise Failure("the rounds have different output")
    peak_mib = round(worker.peak_mib(), 1)
    print(f"{workload.title}, {worker.system}: at most {peak_mib} MiB", flush=True)
    latency_ms = workload.latency_ms()
    return Run(warm_up=warm_up, rounds=measured, peak_mib=peak_mib, latency_ms=latency_ms, digest=digests.pop())
