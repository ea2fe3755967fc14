"""Runs generated histories against the binary in OTTLA_BIN. OTTLA_MYSQL is the path of MySQL's mysqld."""

import argparse
import os
import re
import shlex
import shutil
import signal
import sys
import tempfile
import time
import traceback
from contextlib import ExitStack
from pathlib import Path

from .generate import Options, generate, source_of, worker_of
from .history import FEATURES, HAZARDS, SINKS, SOURCES, TARGET_FEATURES, WORKERS, History
from .oracle import Fault
from .pipeline import Outcome, Pipeline
from .runs import scratch_directory, seed_range
from .servers import Servers, program_of
from .shrink import shrink

MAX_PRINTED_FAULTS = 40


def names(text: str) -> list[str]:
    if unknown := set(text.split(",")) - {*FEATURES, *TARGET_FEATURES, *HAZARDS, *SINKS, *SOURCES, *WORKERS, "sqlite"}:
        raise argparse.ArgumentTypeError(f"unknown names: {', '.join(sorted(unknown))}")
    return text.split(",")


def arguments() -> argparse.Namespace:
    lists = (
        f"{title}:\n" + "".join(f"  {name:23}{text}\n" for name, text in entries.items())
        for title, entries in (("features", FEATURES | TARGET_FEATURES), ("hazards", HAZARDS))
    )
    parser = argparse.ArgumentParser(
        "cargo xtask compat pipelines",
        description=__doc__,
        epilog="\n".join(lists),
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    add = parser.add_argument
    add("seeds", nargs="*", type=seed_range, default=[range(1, 201)], help="such as 7 or 1-200 (the default)")
    add(
        "--without",
        type=names,
        action="extend",
        default=[],
        help="features, hazards, sinks, databases and workers to omit",
    )
    add("--hazard", choices=HAZARDS, help="use this hazard in every history whose source has it")
    add("--types", type=re.compile, default="", help="use only column types that match this regular expression")
    add("--shrink", type=float, default=60, metavar="SECONDS", help="time limit for shortening each failed history")
    add("--logs", type=Path, help="keep the history, configuration and logs of failed seeds in this directory")
    add("--print", action="store_true", help="print the histories without running them")
    return parser.parse_args()


def replay_command(seed: int, options: Options) -> str:
    flags = {"without": ",".join(sorted(options.without)), "hazard": options.hazard, "types": options.types.pattern}
    words = [str(seed), *(f"--{flag}={value}" for flag, value in flags.items() if value)]
    return f"cargo xtask compat pipelines {shlex.join(words)}"


def run(history: History, servers: Servers, logs: Path | None = None) -> Outcome:
    binary = Path(os.environ["OTTLA_BIN"]).absolute()
    with ExitStack() as cleanup:
        directory = Path(cleanup.enter_context(tempfile.TemporaryDirectory(dir=servers.directory)))
        try:
            outcome = Pipeline(history, binary, servers, directory, cleanup).run()
        except Exception as error:  # The seed fails, and the remaining seeds still run.
            outcome = Outcome([Fault("test", type(error).__name__, detail=traceback.format_exc(-4))])
        if logs and outcome.faults:
            shutil.copytree(
                directory, logs, ignore=shutil.ignore_patterns("ottla-data*", "warehouse"), dirs_exist_ok=True
            )
            (logs / "history.sql").write_text(f"{history}\n")
        return outcome


def passes(seed: int, history: History, servers: Servers, options: Options, args: argparse.Namespace) -> bool:
    servers.wait_for(history.settings.servers)
    start, settings = time.monotonic(), history.settings
    outcome = run(history, servers, args.logs and args.logs / str(seed))
    print(
        f"seed {seed} {'FAILED' if outcome.faults else 'ok'}: {settings.source}, {settings.worker}, "
        f"{settings.converter}, JDBC to {settings.jdbc_target}, {len(history.tables)} tables, {outcome.events} events, "
        f"{time.monotonic() - start:.1f} s{''.join(f', {name} stopped' for name in outcome.failures)}",
        flush=True,
    )
    if not outcome.faults:
        return True
    for fault in outcome.faults[:MAX_PRINTED_FAULTS]:
        print(f"    {fault}")
    print(f"    faults: {len(outcome.faults)}; to replay: {replay_command(seed, options)}", flush=True)
    if args.shrink:
        first = outcome.faults[0]

        def reproduces(candidate: History) -> bool:
            faults = run(candidate, servers).faults
            return first in faults and not any(fault.connector == "generator" and fault != first for fault in faults)

        short = shrink(history, first, reproduces, args.shrink)
        print(f"-- {len(short.steps)} of {len(history.steps)} steps show the first fault\n{short}", flush=True)
    return False


def main() -> int:
    args = arguments()
    missing = [kind for kind in SOURCES if kind not in args.without and not args.print and not program_of(kind)]
    for kind in missing:
        print(f"NOT RUN: pipelines with {kind}: the server is not installed; run `cargo xtask prepare` as root")
    options = Options(frozenset(args.without + missing), args.hazard, args.types)
    seeds = [seed for seeds in args.seeds for seed in seeds if not {source_of(seed), worker_of(seed)} & options.without]
    histories = {seed: generate(seed, options) for seed in seeds}
    if args.print:
        print("\n\n".join(f"-- seed {seed}\n{history}" for seed, history in histories.items()))
        return 0
    used = {kind for history in histories.values() for kind in history.settings.servers}
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with ExitStack() as cleanup:
        directory = Path(cleanup.enter_context(scratch_directory()))
        # PostgreSQL may run as another user.
        directory.chmod(0o755)
        servers = Servers(directory, cleanup, used)
        failed = sum(not passes(seed, history, servers, options, args) for seed, history in histories.items())
    print(f"test result: {'FAILED' if failed else 'ok'}. {len(histories) - failed} passed; {failed} failed")
    return int(failed > 0)


if __name__ == "__main__":
    sys.exit(main())
