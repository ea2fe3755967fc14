"""Compares a result of Ottla with PostgreSQL's: its rows as a multiset, and the names and types of its columns."""

import math
import re
from collections import Counter, defaultdict
from collections.abc import Sequence
from contextlib import suppress
from datetime import UTC, datetime
from decimal import Decimal
from typing import Any

import psycopg

from .model import Column, Type
from .oracle import Result, Row

SHOWN_ROWS = 4
# What Ottla's message must contain, by PostgreSQL's SQLSTATE. A refusal of the statement is not the same failure.
ERROR_PATTERNS = {"22003": r"overflow|underflow|out of range|not fit|too large", "22012": r"by zero"}


def parsed(parts: Sequence[Any]) -> Result:
    """The result in a response from `/query`."""
    schema = next(part["header"]["schema"] for part in parts if "header" in part)
    columns = re.findall(r"`(.*?)` ([A-Z<>]+)", re.sub(r"\(\d+, \d+\)", "", schema))
    rows = [tuple(part["row"]["columns"]) for part in parts if "row" in part]
    return Result([name.lower() for name, _ in columns], [of for _, of in columns], rows)


def normalized(value: Any, of: str) -> Any:
    """Gives a value from PostgreSQL the same form as one from JSON. A value of the wrong type equals no right one."""
    if value is None:
        return None
    if isinstance(value, list):
        return tuple(normalized(element, of.removeprefix("ARRAY<").removesuffix(">")) for element in value)
    if isinstance(value, bool) != (of == "BOOLEAN"):
        return f"{value!r} of the wrong type"
    if isinstance(value, str) and of == "TIMESTAMP":
        with suppress(ValueError):
            value = datetime.fromisoformat(value)
    if isinstance(value, datetime):
        return (value.astimezone(UTC).replace(tzinfo=None) if value.tzinfo else value).isoformat()
    return float(value) if of == "DOUBLE" and isinstance(value, int | Decimal) else value


def shown(value: Any) -> str:
    if isinstance(value, tuple):
        return f"({', '.join(map(shown, value))})"
    return "NULL" if value is None else str(value) if isinstance(value, Decimal) else repr(value)


def is_close(left: Any, right: Any) -> bool:
    if isinstance(left, float) and isinstance(right, float):
        return math.isclose(left, right, rel_tol=1e-9, abs_tol=1e-9)
    return bool(left == right)


def unmatched(types: Sequence[Type], got: Sequence[Row], wanted: Sequence[Row]) -> tuple[Counter[Row], Counter[Row]]:
    """The missing rows and the extra ones."""

    def exact_part(row: Row) -> Row:
        return tuple(value for value, of in zip(row, types, strict=True) if of != Type.APPROXIMATE)

    missing, extra = Counter(wanted) - Counter(got), Counter(got) - Counter(wanted)
    candidates = defaultdict(list)
    for row in missing:
        candidates[exact_part(row)].append(row)
    for row in extra:
        for other in candidates[exact_part(row)]:
            if all(map(is_close, row, other, strict=True)):
                matched = min(extra[row], missing[other])
                extra[row] -= matched
                missing[other] -= matched
    return +missing, +extra


def row_difference(columns: Sequence[Column], actual: Result, expected: Result, is_ordered: bool) -> list[str]:
    types = [column.type for column in columns]
    got, wanted = (
        [tuple(map(normalized, row, expected.types, strict=True)) for row in result.rows]
        for result in (actual, expected)
    )
    missing, extra = unmatched(types, got, wanted)
    if not missing and not extra:
        pairs = enumerate(zip(got, wanted, strict=True), 1) if is_ordered else ()
        misplaced = [f"row {number} is {shown(a)} instead of {shown(b)}" for number, (a, b) in pairs if a != b]
        return ["has the wrong order", misplaced[0]] if misplaced else []
    lines = [f"has {'wrong values' if len(got) == len(wanted) else 'the wrong number of rows'}"]
    lines.append(f"{len(got)} rows, and {len(wanted)} in PostgreSQL; columns: {', '.join(expected.names)}")
    if len(got) == len(wanted):
        names = [
            name
            for index, name in enumerate(expected.names)
            if any(unmatched([types[index]], *([(row[index],) for row in rows] for rows in (got, wanted))))
        ]
        lines[-1] += f"; different: {', '.join(names) or 'only their combination'}"
    for label, rows in (("missing", missing), ("extra", extra)):
        lines += [f"{label}: {rows[row]} x {shown(row)}" for row in sorted(rows, key=shown)[:SHOWN_ROWS]]
        lines += [f"{label}: {len(rows) - SHOWN_ROWS} more distinct rows"] * (len(rows) > SHOWN_ROWS)
    return lines


def difference(columns: Sequence[Column], actual: Result, expected: Result, is_ordered: bool = False) -> str:
    """Empty if the results agree. The first line names the kind of difference."""
    if actual.names != expected.names or any(len(row) != len(expected.names) for row in actual.rows):
        return f"has the wrong columns\n{', '.join(actual.names)} instead of {', '.join(expected.names)}"
    lines = row_difference(columns, actual, expected, is_ordered)
    for name, got, wanted in zip(expected.names, actual.types, expected.types, strict=True):
        lines += [f"has the type {got} instead of {wanted} in {name}"] * (got != wanted)
    return "\n".join(lines)


def is_same_error(message: str, expected: psycopg.DataError) -> bool:
    return bool(re.search(ERROR_PATTERNS[expected.sqlstate or ""], message, re.IGNORECASE))
