"""Runs generated views and ad hoc queries on the binary in OTTLA_BIN, and compares them with PostgreSQL."""

import argparse
import itertools
import os
import re
import shutil
import signal
import sys
import textwrap
import time
import traceback
from collections import defaultdict
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path

from launcher import postgresql_programs
from pipelines.runs import scratch_directory, seed_range

from ..cluster import Cluster
from ..generate import Disruption, Setup
from .data import ROUNDS, DataSet, data_set
from .execute import Options, Run, execute, execute_ad_hoc
from .generate import Case, cluster_of, events_of, generate
from .oracle import Oracle, connected
from .writer import encoded

NO_DISRUPTIONS = (Disruption.NONE, Disruption.NONE)


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser("cargo xtask compat views", description=__doc__)
    add = parser.add_argument
    add("seeds", nargs="*", type=seed_range, default=[range(1, 101)], help="such as 7 or 1-100 (the default)")
    add("--timeout", type=float, default=120, metavar="SECONDS", help="how long the views may take to catch up")
    add("--logs", type=Path, help="keep the server logs and the input of failed seeds in this directory")
    add("--only", choices=["views", "ad-hoc"], help="run each query in only one of the two ways")
    add("--ad-hoc", action="store_true", help="run only the ad hoc queries, once and on one node; this is fast")
    add("--calm", action="store_true", help="use one server, and do not disrupt it")
    add("--print", action="store_true", help="print the statements and the input without running them")
    return parser.parse_args()


def describe(data: DataSet) -> str:
    lines = [f"-- the views are created before round {data.first_live_round}"]
    for source in data.sources:
        lines.append(f"{source.statement()} -- {source.name} has {source.partitions} partitions".strip())
        for record in source.records:
            fields = {"round": record.round, "partition": record.partition, "time": record.time_ms, "id": record.key}
            place = " ".join(f"{name}={value}" for name, value in fields.items() if value is not None)
            value = (encoded(record, omit_nulls=False) or b"tombstone").decode()
            lines.append(f"-- {source.name} {place} {value}{' aborted' * record.aborted}")
    return "\n".join(lines)


def report_failure(run: Run, data: DataSet, directory: Path, args: argparse.Namespace) -> None:
    seed, logs = run.case.seed, args.logs
    text = f"{run.failure}\n{run.statements}\nto replay: cargo xtask compat views {seed}{' --ad-hoc' * args.ad_hoc}"
    print(f"seed {seed} FAILED: " + textwrap.indent(text, "    ").lstrip(), flush=True)
    if logs:
        ignore = shutil.ignore_patterns("node", "*.state")
        shutil.copytree(directory, logs / str(seed), ignore=ignore, dirs_exist_ok=True)
        (logs / str(seed) / "failure.txt").write_text(f"{text}\n")
        (logs / str(seed) / "input.sql").write_text(f"{describe(data)}\n")


def summary(failures: dict[int, str]) -> str:
    """Groups the seeds by the first line of their failure, without its numbers, names and quoted text."""
    groups = defaultdict(list)
    for seed, failure in failures.items():
        line = re.sub(r"^after round \d, ", "", failure.splitlines()[0])
        line = re.sub(r"(instead of \S+) in \w+$", r"\1", line)
        groups[re.sub(r"`.*?`|\B'.*?'\B|[\w.]*\d[\w.]*", "_", line)[:140]].append(seed)
    return "\n".join(
        f"{len(seeds):5} x {line}; seeds {' '.join(map(str, seeds[:8]))}{' ...' * (len(seeds) > 8)}"
        for line, seeds in sorted(groups.items(), key=lambda group: -len(group[1]))
    )


def start_cluster(setup: Setup, cleanup: ExitStack) -> Cluster:
    directory = Path(cleanup.enter_context(scratch_directory()))
    return Cluster(Path(os.environ["OTTLA_BIN"]).absolute(), directory, setup, cleanup)


def run_seeds(
    cases: Sequence[Case], data: DataSet, oracle: Oracle, args: argparse.Namespace, shared: Cluster | None
) -> dict[int, str]:
    """Runs the seeds of one data set, on their own cluster unless one is shared. Returns the failures."""
    start, number, is_calm = time.monotonic(), cluster_of(cases[0].seed), args.calm or args.ad_hoc
    events = () if is_calm else events_of(number)
    options = Options(args.timeout, views=args.only != "ad-hoc", ad_hoc=args.only != "views")
    if shared:
        options = Options(args.timeout, views=False, ad_hoc=True, rounds=range(ROUNDS - 1, ROUNDS))
    servers = 2 if events or (number % 5 == 3 and not is_calm) else 1
    setup = shared.setup if shared else Setup(servers, number % 4 != 2, NO_DISRUPTIONS)
    runs = [Run(case, oracle, options) for case in cases]
    with ExitStack() as cleanup:
        cluster = shared or start_cluster(setup, cleanup)
        try:
            if shared:
                execute_ad_hoc(runs, cluster, data)
            else:
                execute(runs, cluster, data, events, options)
        except Exception as error:  # These seeds fail, and those of other clusters still run.
            for run in runs:
                run.failure = run.failure or f"the cluster failed: {error!r:.100}\n{traceback.format_exc(-3)}"
        for run in runs:
            if run.failure:
                report_failure(run, data, cluster.directory, args)
    failures = {run.case.seed: run.failure for run in runs if run.failure}
    print(
        f"seeds {cases[0].seed}-{cases[-1].seed}: {len(runs) - len(failures)} of {len(runs)} agree; "
        f"servers: {servers}; state {'on disk' if setup.state_on_disk else 'in memory'}; "
        f"disruptions: {', '.join(event.value for event in events) or 'none'}; {time.monotonic() - start:.0f} s",
        flush=True,
    )
    return failures


def main() -> int:
    args = arguments()
    if not postgresql_programs():
        print("NOT RUN: views: PostgreSQL is not installed; run `cargo xtask prepare` as root")
        return 0
    seeds = sorted(set(itertools.chain(*args.seeds)))
    failures: dict[int, str] = {}
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with connected() as connection, ExitStack() as cleanup:
        shared = None
        for number, group in itertools.groupby(seeds, cluster_of):
            data = data_set(number)
            oracle = Oracle(connection, data)
            cases = [generate(seed, data, oracle) for seed in group]
            if args.print:
                print(describe(data), *(f"-- seed {case.seed}\n{case}" for case in cases), sep="\n")
                continue
            if args.ad_hoc and not shared:
                shared = start_cluster(Setup(1, False, NO_DISRUPTIONS), cleanup)
            failures |= run_seeds(cases, data, oracle, args, shared)
        if failures:
            print(summary(failures))
        if shared:
            shared.require_no_panic()
    if args.print:
        return 0
    print(f"test result: {'FAILED' if failures else 'ok'}. {len(seeds) - len(failures)} passed; {len(failures)} failed")
    return int(bool(failures))


if __name__ == "__main__":
    sys.exit(main())
