"""Measures the materialized views of the binary in OTTLA_BIN, and prints Markdown tables.

parts:
  flink    the Nexmark queries in Flink; requires JDK 25 and Maven
  nexmark  the Nexmark queries as views; with Flink's figures, also the ratios of CPU time and memory
  groups   CPU time per change with ten times the rows in a group
  latency  the time until a change is visible, at 10,000 records/s

Requires Linux. Every result is compared with DuckDB's. Exits with status 1 if a query fails or has a wrong result.
"""

import argparse
import os
import signal
import sys
import tempfile
from contextlib import ExitStack
from pathlib import Path

from . import groups, latency, nexmark
from .broker import Broker
from .ottla import SqlServer
from .queries import QUERIES

PARTS = ["flink", "nexmark", "groups", "latency"]


def setting(text: str) -> tuple[str, str]:
    name, value = text.split("=", 1)
    return name, value


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        "cargo xtask bench views", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    add = parser.add_argument
    add("parts", nargs="*", metavar="PART", help="default: all")
    add("--only", type=lambda text: text.split(","), default=[], help=f"such as q4,q5 or {','.join(groups.QUERIES)}")
    add("--scale", type=float, default=1, help=f"of sizes and durations; 1 is {nexmark.EVENTS:,} Nexmark events")
    add("--seed", type=int, default=1)
    add("--save-flink", type=Path, metavar="FILE", help="saves Flink's figures and settings as JSON")
    add("--load-flink", type=Path, metavar="FILE", help="uses saved figures instead of running Flink")
    add("--set", type=setting, action="append", default=[], metavar="NAME=VALUE", help="a property of the SQL server")
    add("--profile", type=Path, metavar="DIR", help="records the SQL server with perf, in a file for each measurement")
    add("--dir", type=Path, help="a new directory for data and logs, which is kept; by default, a temporary one")
    options = parser.parse_intermixed_args()
    if unknown := (set(options.parts) - set(PARTS)) | (set(options.only) - {*QUERIES, *groups.QUERIES}):
        parser.error(f"unknown names: {', '.join(sorted(unknown))}")
    if options.load_flink and ("flink" in options.parts or options.save_flink):
        parser.error("--load-flink replaces the part flink and --save-flink")
    if options.scale < 0.01:
        parser.error("--scale must be at least 0.01")
    if options.dir and options.dir.exists():
        parser.error(f"{options.dir} already exists")
    if not os.access(os.environ.get("OTTLA_BIN", ""), os.X_OK):
        parser.error("set OTTLA_BIN to the path of a release build of ottla")
    options.parts = options.parts or [part for part in PARTS if part != "latency" or not options.only]
    return options


def run(options: argparse.Namespace, stack: ExitStack) -> bool:
    """Returns whether all results are correct."""
    directory = (options.dir or Path(stack.enter_context(tempfile.TemporaryDirectory()))).resolve()
    directory.mkdir(parents=True, exist_ok=True)
    broker = Broker(str(Path(os.environ["OTTLA_BIN"]).resolve()), directory, stack)
    server = SqlServer(broker, dict(options.set), options.profile)
    stack.callback(server.stop)
    correct = True

    names = [name for name in QUERIES if not options.only or name in options.only]
    if names and {"flink", "nexmark"} & set(options.parts):
        events = round(nexmark.EVENTS * options.scale)
        flink = nexmark.load_flink(options.load_flink, events, options.seed) if options.load_flink else {}
        benchmark = nexmark.Nexmark(broker, events, options.seed)
        if "flink" in options.parts and not options.load_flink:
            flink = benchmark.run_flink(names, options.save_flink)
        views = benchmark.run_views(server, names) if "nexmark" in options.parts else {}
        if views and flink:
            nexmark.print_ratios(views, flink)
        correct &= not any(run.fault for run in (*views.values(), *flink.values()))

    names = [name for name in groups.QUERIES if not options.only or name in options.only]
    if names and "groups" in options.parts:
        correct &= groups.run(server, names, options.scale, options.seed)
    if "latency" in options.parts:
        correct &= latency.run(server, options.scale, options.seed)
    return correct


def main() -> None:
    options = parse()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    with ExitStack() as stack:
        sys.exit(0 if run(options, stack) else 1)


if __name__ == "__main__":
    main()
