"""Compares what PostgreSQL's clients get from an Ottla binary and from PostgreSQL."""

import argparse
import sys
import tempfile
import traceback
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

from launcher import Failure, postgresql_programs

from . import captured, ottla_only, programs, python_clients, serving, superset
from .servers import Servers, started

type Client = Callable[[str], Iterator[object]]


def compare(client: Client, servers: Servers, _: Path) -> None:
    expected = [repr(result) for result in client(servers.postgresql)]
    pairs = zip(expected, map(repr, client(servers.ottla)), strict=True)
    differences = [f"PostgreSQL: {theirs:.3000}\nOttla:      {ours:.3000}" for theirs, ours in pairs if theirs != ours]
    if differences or not expected:
        raise Failure("\n".join(["the results differ", *differences]))


CHECKS: dict[str, Callable[[Servers, Path], None]] = {
    "psql": partial(compare, programs.psql),
    "psycopg": partial(compare, python_clients.psycopg_results),
    "sessions": partial(compare, python_clients.psycopg_sessions),
    "asyncpg": partial(compare, python_clients.asyncpg_results),
    "sqlalchemy": partial(compare, python_clients.sqlalchemy_results),
    "jdbc": partial(compare, programs.jdbc),
    "node": partial(compare, programs.node),
    "pgx": partial(compare, programs.pgx),
    "refusals": ottla_only.refusals,
    "tls": ottla_only.tls,
    "superset": superset.charts,
    "lookups": serving.lookups,
    "transactions": serving.transactions,
    "replacements": serving.replacements,
    "captured": captured.tables,
    # It adds a topic, so it comes last.
    "topics": ottla_only.topics,
}
# Their installation takes minutes.
ON_REQUEST = ["superset"]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument("checks", nargs="*", choices=CHECKS, help=f"by default, all but {', '.join(ON_REQUEST)}")
    args = parser.parse_args()
    if not postgresql_programs():
        print("NOT RUN: postgres: PostgreSQL is not installed; run `cargo xtask prepare` as root")
        return 0
    names, failed = args.checks or [name for name in CHECKS if name not in ON_REQUEST], 0
    with tempfile.TemporaryDirectory() as directory, started(args.binary, Path(directory)) as servers:
        for name in names:
            try:
                CHECKS[name](servers, Path(directory))
                print(f"postgres {name}: ok")
            except Exception as error:
                print(f"postgres {name}: FAILED\n{''.join(traceback.format_exception(error, limit=3, chain=False))}")
                failed += 1
    print(f"test result: {'FAILED' if failed else 'ok'}. {len(names) - failed} passed; {failed} failed")
    return int(failed > 0)


sys.exit(main())
