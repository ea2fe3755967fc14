"""Runs generated materialized views and ad hoc queries on the binary in OTTLA_BIN, and compares them with DuckDB."""

import argparse
import itertools
import os
import shutil
import signal
import sys
import textwrap
import time
import traceback
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path

from pipelines.runs import scratch_directory, seed_range

from ..cluster import Cluster
from ..generate import Disruption, Setup
from .data import DataSet, data_set
from .execute import Options, Run, execute
from .generate import Case, cluster_of, events_of, generate
from .oracle import Oracle
from .writer import encoded


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser("cargo xtask compat views", description=__doc__)
    add = parser.add_argument
    add("seeds", nargs="*", type=seed_range, default=[range(1, 101)], help="such as 7 or 1-100 (the default)")
    add("--timeout", type=float, default=120, metavar="SECONDS", help="how long the views may take to catch up")
    add("--logs", type=Path, help="keep the server logs and the input of failed seeds in this directory")
    add("--only", choices=["views", "ad-hoc"], help="run each query in only one of the two ways")
    add("--calm", action="store_true", help="use one server, and do not disrupt it")
    add("--print", action="store_true", help="print the statements and the input without running them")
    return parser.parse_args()


def describe(data: DataSet) -> str:
    lines = [f"-- the views are created before round {data.first_live_round}"]
    for source in data.sources:
        lines.append(f"{source.statement()} -- {source.name} has {source.partitions} partitions".strip())
        for record in source.records:
            place = f"partition={record.partition}" if record.key is None else f"id={record.key}"
            value = "tombstone" if record.values is None else encoded(record.values, omit_nulls=False).decode()
            lines.append(f"-- {source.name} round={record.round} {place} {value}{' aborted' * record.aborted}")
    return "\n".join(lines)


def report_failure(run: Run, data: DataSet, directory: Path, logs: Path | None) -> None:
    seed = run.case.seed
    text = f"{run.failure}\n{run.case}\nto replay: cargo xtask compat views {seed}"
    print(f"seed {seed} FAILED: " + textwrap.indent(text, "    ").lstrip(), flush=True)
    if logs:
        ignore = shutil.ignore_patterns("node", "*.state")
        shutil.copytree(directory, logs / str(seed), ignore=ignore, dirs_exist_ok=True)
        (logs / str(seed) / "failure.txt").write_text(f"{text}\n")
        (logs / str(seed) / "input.sql").write_text(f"{describe(data)}\n")


def run_cluster(cases: Sequence[Case], data: DataSet, oracle: Oracle, args: argparse.Namespace) -> int:
    """Returns the number of seeds that passed."""
    start, number = time.monotonic(), cluster_of(cases[0].seed)
    events = () if args.calm else events_of(number)
    options = Options(args.timeout, views=args.only != "ad-hoc", ad_hoc=args.only != "views")
    servers = 2 if events or (number % 5 == 3 and not args.calm) else 1
    setup = Setup(servers, number % 4 != 2, (Disruption.NONE, Disruption.NONE))
    runs = [Run(case, oracle, options) for case in cases]
    with ExitStack() as cleanup:
        directory = Path(cleanup.enter_context(scratch_directory()))
        cluster = Cluster(Path(os.environ["OTTLA_BIN"]).absolute(), directory, setup, cleanup)
        try:
            execute(runs, cluster, data, events, options)
        except Exception:  # These seeds fail, and those of other clusters still run.
            for run in runs:
                run.failure = run.failure or traceback.format_exc(-3)
        for run in runs:
            if run.failure:
                report_failure(run, data, directory, args.logs)
    passed = sum(not run.failure for run in runs)
    print(
        f"seeds {cases[0].seed}-{cases[-1].seed}: {passed} of {len(runs)} agree; servers: {servers}; "
        f"state {'on disk' if setup.state_on_disk else 'in memory'}; "
        f"disruptions: {', '.join(event.value for event in events) or 'none'}; {time.monotonic() - start:.0f} s",
        flush=True,
    )
    return passed


def main() -> int:
    args, passed = arguments(), 0
    seeds = sorted(set(itertools.chain(*args.seeds)))
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    for number, group in itertools.groupby(seeds, cluster_of):
        data = data_set(number)
        oracle = Oracle(data)
        cases = [generate(seed, data, oracle) for seed in group]
        if args.print:
            print(describe(data), *(f"-- seed {case.seed}\n{case}" for case in cases), sep="\n")
        else:
            passed += run_cluster(cases, data, oracle, args)
    if args.print:
        return 0
    failed = len(seeds) - passed
    print(f"test result: {'FAILED' if failed else 'ok'}. {passed} passed; {failed} failed")
    return int(failed > 0)


if __name__ == "__main__":
    sys.exit(main())
