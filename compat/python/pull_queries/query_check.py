"""Gives the same generated data and pull queries to Ottla and to DuckDB, and compares the answers.

This covers formats, conditions on offsets and times, and DuckDB's functions; `queries/views` judges the types.
Column names, values and the order of ORDER BY must be equal. The allowances are:

- Averages, interpolated percentiles and variances may differ by 1e-12, relative or absolute.
- Without ORDER BY, rows can have any order, and LIMIT can return any rows of the full result.
- DuckDB runs with PostgreSQL's integer division and order of nulls.
- In DuckDB, ROWTIME, ROWPARTITION and ROWOFFSET are ordinary columns, an ISO time that is compared with ROWTIME is
  converted to milliseconds, and a->b is written a.b.
- DuckDB's ~ must match the whole string, so it gets regexp_matches for PostgreSQL's operators.

It then compares the values of generated expressions between pull queries, and between push and persistent queries.
"""

import argparse
import math
import subprocess
import sys
import tempfile
from collections import Counter
from collections.abc import Sequence
from contextlib import ExitStack
from datetime import date, datetime
from decimal import Decimal
from fractions import Fraction
from functools import partial
from pathlib import Path
from random import Random
from typing import Any

sys.path.append(str(Path(__file__).resolve().parents[2]))
import duckdb
from launcher import Failure
from launcher.sql import SqlNode
from query_data import METADATA, Source, load, sources
from query_generator import Generator, Query
from query_kinds import check_kinds

TOLERANCE = 1e-12
SKIP = {"ottla.sql.query.skip.unreadable.records": True}
Rows = Sequence[Sequence[Any]]


def typed(value: Any, sql_type: str) -> Any:
    """Converts a value of Ottla's JSON to the Python type that DuckDB returns."""
    if isinstance(value, dict):
        return {name.lower(): member for name, member in value.items()}
    readers: dict[str, Any] = {"DOUBLE": float, "DATE": date.fromisoformat, "TIMESTAMP": datetime.fromisoformat}
    return readers[sql_type](value) if value is not None and sql_type in readers else value


def plain(value: Any) -> Any:
    """A number without its type and scale."""
    is_number = isinstance(value, int | float | Decimal) and not isinstance(value, bool)
    return Fraction(str(value)) if is_number else value


def compare(query: Query, actual: Rows, expected: Rows) -> None:
    def exact(row: Sequence[Any]) -> str:
        return repr([plain(value) for at, value in enumerate(row) if at not in query.averages])

    count = len(expected) if query.limit is None else min(query.limit, len(expected))
    ours, theirs = [exact(row) for row in actual], [exact(row) for row in expected]
    extra, missing = Counter(ours) - Counter(theirs), Counter(theirs) - Counter(ours)
    if extra or len(actual) != count:
        raise Failure(f"{len(actual)} rows for {count}; only Ottla: {[*extra][:2]}; only DuckDB: {[*missing][:2]}")
    # The select list includes the group's key, so the exact columns identify a row with averages.
    by_key = dict(zip(theirs, expected, strict=True))
    for index, (key, row) in enumerate(zip(ours, actual, strict=True)):
        if query.is_ordered and key != theirs[index]:
            raise Failure(f"row {index + 1}: Ottla has {key}, DuckDB has {theirs[index]}")
        for a, b in ((row[at], by_key[key][at]) for at in query.averages):
            if a != b and (None in (a, b) or not math.isclose(a, b, rel_tol=TOLERANCE, abs_tol=TOLERANCE)):
                raise Failure(f"average in {key}: Ottla has {a}, DuckDB has {b}")


def check(node: SqlNode, database: duckdb.DuckDBPyConnection, query: Query) -> Counter[str]:
    """Returns what the query covered."""
    relation, result, source = database.sql(query.for_duckdb()), node.query(query.for_ottla(), SKIP), query.source
    if result.names != [name.upper() for name in relation.columns]:
        raise Failure(f"Ottla has the columns {result.names}, DuckDB has {relation.columns}")
    compare(query, [list(map(typed, row, result.types, strict=True)) for row in result.rows], relation.fetchall())
    if not query.has_from:
        return Counter({"rows": len(result.rows)})
    reads_all = query.limit is None and not any(name in query.text.partition(" WHERE ")[2] for name in METADATA)
    if result.skipped > source.malformed or (reads_all and result.skipped < source.malformed):
        raise Failure(f"{result.skipped} records were skipped, but {source.malformed} are malformed")
    is_narrowed = query.limit is None and not source.is_table and result.read < len(source.rows)
    return Counter({"rows": len(result.rows), "empty results": int(not result.rows), "partial scans": int(is_narrowed)})


def check_export(node: SqlNode, database: duckdb.DuckDBPyConnection, source: Source) -> None:
    """DuckDB reads the same values from a Parquet file of `ottla sql`, and its timestamps as instants."""
    file = node.log.with_name("result.parquet")
    query = Query(source, f"SELECT id, big, price, total, ratio, item, paid, due, seen FROM {source.name}")
    subprocess.run([node.binary, "sql", node.sql, "-o", "parquet", "--output-file", file, "-e", query.text], check=True)
    exported = database.read_parquet(str(file))
    if str(exported.types[-1]) != "TIMESTAMP WITH TIME ZONE":
        raise Failure(f"a timestamp was exported as {exported.types[-1]}")
    rows = exported.project("* REPLACE (make_timestamp(epoch_us(seen)) AS seen)").fetchall()
    compare(query, rows, database.sql(query.text).fetchall())


def run(node: SqlNode, seed: int, numbers: Sequence[int], rounds: int) -> int:
    """Returns the number of failures."""
    database = duckdb.connect(config={"threads": 1, "autoinstall_known_extensions": False})
    database.execute("SET integer_division = true; SET default_null_order = 'NULLS_LAST_ON_ASC_FIRST_ON_DESC'")
    all_sources = sources()
    for source in all_sources:
        load(node, database, source, Random(f"{seed} {source.name}"))
        if source.kind == "SOURCE TABLE":
            # A persistent query fills the table's state store in the background.
            scan = Query(source, f"SELECT id, rowtime FROM {source.name}")
            node.retry(f"{source.name} is readable", partial(check, node, database, scan))
    failed, covered = 0, Counter[str]()
    for number in numbers:
        r = Random(f"{seed} {number}")
        query = Generator(r.choices(all_sources, [4 if one.records else 1 for one in all_sources])[0], r).query()
        try:
            covered += check(node, database, query)
        except (Failure, OSError, duckdb.Error) as error:
            failed += 1
            print(f"FAILED --seed {seed} --only {number}\n  {query.for_ottla()};\n  {error}", flush=True)
    totals = "".join(f", {count:,} {name}" for name, count in covered.items())
    print(f"seed {seed}: {len(numbers) - failed} of {len(numbers)} queries agree with DuckDB{totals}")
    if len(numbers) >= 1000 and not covered["partial scans"]:
        raise Failure("no condition on time, partition or offset limited a scan")
    check_export(node, database, all_sources[0])
    named = {source.name: source for source in all_sources}
    return failed + check_kinds(node, named["avro_stream"], named["avro_table"], seed, rounds)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("binary")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--count", type=int, default=1000, help="number of queries")
    parser.add_argument("--rounds", type=int, default=3, help="comparisons between the kinds of query")
    parser.add_argument("--only", type=int, nargs="+", metavar="NUMBER", help="run only these queries")
    parser.add_argument("--port", type=int, default=0, help="first of four ports; by default, any free ones")
    args = parser.parse_args()
    with tempfile.TemporaryDirectory() as directory, ExitStack() as stack:
        node = SqlNode(args.binary, Path(directory), stack, args.port)
        failed = run(node, args.seed, args.only or range(args.count), 0 if args.only else args.rounds)
    sys.exit(1 if failed else 0)


if __name__ == "__main__":
    main()
