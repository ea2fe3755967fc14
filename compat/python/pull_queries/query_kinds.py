"""Checks that a generated expression has the same values in all pull queries, and in push and persistent queries."""

import json
import math
from decimal import Decimal
from random import Random
from typing import Any

from launcher import Failure, fetch
from launcher.sql import SqlNode
from query_data import Source
from query_generator import Generator, Query
from query_spellings import disputed

EXPRESSIONS_PER_ROUND = 30
PROPERTIES = {"auto.offset.reset": "earliest", "commit.interval.ms": 100}
AGGREGATES = ["COUNT", "SUM", "AVG", "MIN", "MAX", "STDDEV", "STDDEV_SAMP", "STDDEV_SAMPLE", "VAR_POP", "VARIANCE"]
# How a pull query gets the result that an aggregate has in ksqlDB.
AS_IN_KSQLDB = {
    "SUM": "COALESCE(SUM({}), 0)",
    "AVG": "COALESCE(AVG({}), 0)",
    "STDDEV_SAMP": "COALESCE(STDDEV({}), 0)",
    "STDDEV_SAMPLE": "COALESCE(STDDEV({}), 0)",
    "CORRELATION": "COALESCE(CORR({}), 'NaN'::DOUBLE)",
}
Rows = list[list[Any]]


def push(node: SqlNode, select: str, count: int) -> Rows:
    body = fetch(
        "POST", f"{node.sql}/query-stream", {"sql": f"{select} EMIT CHANGES LIMIT {count};", "properties": PROPERTIES}
    )
    return [json.loads(line, parse_float=Decimal) for line in body.splitlines() if line.startswith(b"[")]


def persistent(node: SqlNode, kind: str, name: str, select: str) -> Rows:
    statement = f"CREATE {kind} {name} WITH (VALUE_FORMAT='AVRO') AS {select};"
    fetch("POST", f"{node.sql}/ksql", {"ksql": statement, "streamsProperties": PROPERTIES})
    rows = node.query(f"SELECT * FROM {name} ORDER BY 1", {"ottla.sql.query.lag.wait.ms": 100_000}).rows
    node.execute(f"DROP {kind} {name};")
    return rows


def differences(items: list[str], results: dict[str, Rows], is_exact: bool) -> dict[str, str]:
    """Compares each kind of query with the first one. The first column identifies a row."""

    def agree(a: Any, b: Any) -> bool:
        if is_exact or not (isinstance(a, Decimal) and isinstance(b, Decimal)):
            return bool(a == b)
        return math.isclose(a, b, rel_tol=1e-9, abs_tol=1e-9)

    (first, expected), *others = ((kind, {row[0]: row[1:] for row in rows}) for kind, rows in results.items())
    found: dict[str, str] = {}
    for kind, actual in others:
        if not actual or actual.keys() != expected.keys():
            raise Failure(f"{first} has {len(expected)} rows, and {kind} has {len(actual)}")
        for key, row in actual.items():
            for item, a, b in zip(items, expected[key], row, strict=True):
                if not agree(a, b):
                    found.setdefault(item, f"{item}\n  row {key}: {a} in {first}, but {b} in {kind}")
    return found


def select_list(items: list[str]) -> str:
    return ", ".join(f"{item} AS c{index}" for index, item in enumerate(items))


def check_scalars(node: SqlNode, source: Source, name: str, r: Random) -> list[str]:
    generator = Generator(source, r, pull_only=False)
    # Outside WHERE, only a scan compares ROWTIME with a string.
    generator.metadata = ["id"]
    makers = [generator.expression, generator.condition, lambda: disputed(r)]
    items = [Query(source, r.choice(makers)()).for_ottla() for _ in range(EXPRESSIONS_PER_ROUND)]
    # A persistent query can select its key only once.
    items = [item for item in items if item != "id"]
    select = f"SELECT id, {select_list(items)} FROM {source.name}"
    results = {
        "a pull query": node.query(select).rows,
        "a sorted scan": node.query(f"{select} ORDER BY id").rows,
        "a grouped scan": node.query(f"{select} GROUP BY ALL").rows,
        "a subquery": node.query(f"SELECT id, {select_list(items)} FROM (SELECT * FROM {source.name})").rows,
    }
    streaming = {"a persistent query": persistent(node, "TABLE" if source.is_table else "STREAM", name, select)}
    if source.is_table:
        keys = ", ".join(str(row["id"]) for row in source.rows)
        results["a key lookup"] = node.query(f"{select} WHERE id IN ({keys})").rows
    else:
        streaming["a push query"] = push(node, select, len(source.rows))
    return [text for same in (results, streaming) for text in differences(items, same, is_exact=True).values()]


def check_aggregates(node: SqlNode, stream: Source, name: str, r: Random) -> list[str]:
    """The groups are small, so that some have one value or none."""
    arguments = ["qty", "ratio", "qty / 2", "CASE WHEN qty <= 2 THEN ratio END"]
    calls = [(function, r.choice(arguments)) for function in AGGREGATES]
    calls += [("AVG", "price"), ("CORR", "id, id + qty * 9"), ("CORRELATION", "id, id + qty * 9")]
    items = [f"{function}({argument})" for function, argument in calls]
    scanned = [AS_IN_KSQLDB.get(function, function + "({})").format(argument) for function, argument in calls]
    key = f"id / {r.randint(2, 4)}"
    select, scan = (
        f"SELECT {key} AS k, {select_list(one)} FROM {stream.name} GROUP BY {key}" for one in (items, scanned)
    )
    results = {"a scan": node.query(scan).rows, "a persistent query": persistent(node, "TABLE", name, select)}
    return list(differences(items, results, is_exact=False).values())


def check_kinds(node: SqlNode, stream: Source, table: Source, seed: int, rounds: int) -> int:
    """Returns the number of expressions whose value depends on the kind of query."""
    failed = 0
    for number in range(rounds):
        r = Random(f"{seed} kinds {number}")
        found = check_scalars(node, stream, f"stream_{number}", r) + check_scalars(node, table, f"table_{number}", r)
        for difference in found + check_aggregates(node, stream, f"groups_{number}", r):
            failed += 1
            print(f"FAILED --seed {seed} --count 0 --rounds {number + 1}\n  {difference}", flush=True)
    print(f"seed {seed}: in {rounds} rounds, {failed} expressions depend on the kind of query")
    return failed
