#!/usr/bin/env python3
"""Measures Ottla's Connect worker beside Kafka Connect with a warmed-up JVM: CPU time, memory and throughput.

    cargo build --release -p ottla-server --bin ottla
    bench/connect.py --ottla target/release/ottla [ROW...]

The default rows are file-source, file-sink, mirror, capture and jdbc-sink. The rows snapshot and jdbc-sink-1000 run
only on request. Each result is saved in connect_results/ when its row ends, and connect.md is generated from all saved
results.

Requires Linux, JDK 25, Maven, which fetches Kafka Connect and Debezium, and Debian's package postgresql. All servers
run on 127.0.0.1, on PORT and the three ports after it. A row writes about 5 GB.
"""

import argparse
import json
import signal
import sys
import tempfile
from contextlib import ExitStack
from pathlib import Path

from connect_bench import databases, jars, report, servers, streams
from connect_bench.measure import Run, measure
from connect_bench.servers import Failure, Site
from connect_bench.workload import Workload

DEFAULT_ROWS: dict[str, type[Workload]] = {
    "file-source": streams.FileSource,
    "file-sink": streams.FileSink,
    "mirror": streams.Mirror,
    "capture": databases.Capture,
    "jdbc-sink": databases.JdbcSink,
}
ROWS: dict[str, type[Workload]] = {
    **DEFAULT_ROWS,
    "snapshot": databases.Snapshot,
    "jdbc-sink-1000": databases.ManyTables,
}


def run_row(row: str, arguments: argparse.Namespace) -> None:
    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=arguments.dir))).resolve()
        site = Site(arguments.ottla.resolve(), directory, arguments.port)
        workload = ROWS[row](stack.enter_context(servers.broker(site)), arguments.scale, stack)

        def run_worker(class_path: Path | None, profile: Path | None = None) -> Run:
            with servers.worker(site, class_path) as worker:
                return measure(workload, worker, arguments.rounds, arguments.warm_up, profile)

        if arguments.profile:
            arguments.profile.mkdir(parents=True, exist_ok=True)
            run_worker(None, arguments.profile / f"{row}.perf")
            return
        class_path = jars.fetch(workload.pom)
        kafka, ottla = run_worker(class_path), run_worker(None)
        if kafka["digest"] != ottla["digest"]:
            raise Failure("the workers have different output")
        result = report.Result(
            title=workload.title,
            description=workload.description,
            records=workload.records,
            machine=report.machine(site),
            versions=report.versions(site, class_path),
            connector=f"`{workload.artifact}` {jars.version(class_path, workload.artifact)}",
            kafka=kafka,
            ottla=ottla,
        )
    save(row, result, arguments.output)


def save(row: str, result: report.Result, output: Path) -> None:
    results = output / "connect_results"
    results.mkdir(parents=True, exist_ok=True)
    (results / f"{row}.json").write_text(json.dumps(result, indent=1) + "\n")
    paths = [results / f"{name}.json" for name in ROWS]
    saved = [json.loads(path.read_text()) for path in paths if path.exists()]
    (output / "connect.md").write_text(report.markdown(saved))


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("rows", nargs="*", metavar="ROW")
    parser.add_argument("--ottla", type=Path, required=True, metavar="BINARY", help="a release build")
    parser.add_argument("--rounds", type=int, default=3, help="measured batches of each worker (default: 3)")
    parser.add_argument("--scale", type=float, default=1, help="multiplies the records of a batch")
    parser.add_argument("--warm-up", type=float, default=70, metavar="SECONDS", help="limit for a JVM (default: 70)")
    parser.add_argument("--profile", type=Path, metavar="DIR", help="run only Ottla, and save DIR/ROW.perf instead")
    parser.add_argument("--dir", help="for the data of the servers (default: the temporary directory)")
    parser.add_argument("--port", type=int, default=19000)
    parser.add_argument("--output", type=Path, default=Path(__file__).parent, metavar="DIR", help="default: bench")
    arguments = parser.parse_intermixed_args()
    if unknown := [row for row in arguments.rows if row not in ROWS]:
        parser.error(f"unknown row {unknown[0]}; the rows are {', '.join(ROWS)}")
    if arguments.rounds < 1 or arguments.scale <= 0:
        parser.error("--rounds and --scale must be positive")
    if not arguments.ottla.is_file():
        parser.error(f"{arguments.ottla} does not exist")
    return arguments


def main() -> None:
    arguments = parse_arguments()
    # Unwinding ends the servers.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    failed = []
    for row in arguments.rows or DEFAULT_ROWS:
        try:
            run_row(row, arguments)
        except (Failure, OSError) as failure:
            print(f"{row} failed: {failure}", *getattr(failure, "__notes__", []), sep="\n", file=sys.stderr)
            failed.append(row)
    if failed:
        sys.exit(f"failed rows: {', '.join(failed)}")


if __name__ == "__main__":
    main()
