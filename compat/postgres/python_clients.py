"""What psycopg, asyncpg and SQLAlchemy get from a server. Each function yields results that both must share."""

import asyncio
import select
import threading
from collections.abc import Callable, Iterator
from contextlib import closing
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from functools import partial
from typing import Any
from uuid import UUID

import asyncpg
import pandas as pd
import psycopg
import sqlalchemy as sa

type Results = Iterator[object]

ITEMS = "SELECT * FROM items ORDER BY id"
# It takes minutes on both servers.
SLOW = "SELECT COUNT(*) FROM events a, events b, events c WHERE a.seq + b.seq + c.seq < 0"
VALUES = [
    *[True, 7, -(2**40), 2**70, 0.1, -1e-300, float("inf"), "it's ${x} $1 \\ ü", "", b"\x00\xff"],
    *map(Decimal, ["0", "0.00", "-0.00001", "10000", "12345678.90120", "1E+8"]),
    *[date(1, 1, 1), time(23, 59, 59, 999000), datetime(1969, 12, 31, 1, 2, 3, 456789)],
    *[datetime(2026, 3, 14, tzinfo=UTC), timedelta(days=-3, microseconds=5), [1, None, 2**40], [Decimal("1.5")]],
]
CONDITIONS: list[tuple[str, list[Any]]] = [
    ("id = %s", [2]),
    ("name = %s", [""]),
    ("name LIKE %s || '%%'", ["tea"]),
    ("price BETWEEN %s AND %s", [Decimal("-0.051"), Decimal("24.499")]),
    ("made > %s", [datetime(2026, 3, 14, 9, 26, 53, 589792)]),
    ("day IN (%s, %s)", [date(2026, 3, 14), None]),
    ("ROUND(price, %s) = 25", [0]),
    ("active = %s AND weight < %s", [True, 0.5]),
    ("%s = ANY (tags)", ["a b"]),
    ("name = ANY (%s)", [["", "x"]]),
    ("POWER(4, %s) = id AND ROUND(%s, 2) = 1.56", [0.5, Decimal("1.555")]),
    ("TIMESTAMP '2026-03-14' + %s::INTERVAL < made - %s * INTERVAL '1 hour'", [timedelta(hours=7), 1.5]),
    ("id > 0 GROUP BY id HAVING COUNT(*) >= %s", [1]),
]
NAMES = """SELECT COUNT(*), 1 + 1, MAX(id)::TEXT, 1 AS "Mixed", 2 AS "UPPER", 3 AS "lower", 4 AS select, COUNT(*),
    1::INT, CASE WHEN TRUE THEN 1 END, (SELECT MIN(seq) FROM events), EXISTS (SELECT 1), ARRAY[1], COALESCE(1, 2)
    FROM items"""
QUERIES = [
    ITEMS,
    NAMES,
    'SELECT public.items.id, "items"."name" FROM "public"."items" ORDER BY 1 LIMIT 1 OFFSET 1',
    r"""SELECT E'a\tb\'c\x41\101\u00fc', 6 & 3, '{1, "2" ,NULL}'::INT[], '{" a", b c }'::TEXT[], 'a' COLLATE "C" """,
    "SELECT 1 = ANY (ARRAY[]::INT[]), 1 > ALL ('{0,NULL}'::INT[]), 1 < ANY ('{NULL,2}'::INT[]), 1 = ANY (NULL::INT[])",
    "SELECT ARRAY(SELECT id FROM items ORDER BY 1 DESC), ARRAY(SELECT id FROM items WHERE FALSE)",
    "SELECT POWER(0.3, -1)::FLOAT8, ' 2020-01-01 23:59:59.9999999'::DATE, INTERVAL '1 day 00:00:00.5'",
    "SELECT 1 OPERATOR(pg_catalog.+) 2 OPERATOR(pg_catalog.*) 3, 'ab' ~~ 'a%', 'ab' !~~* 'A_'",
    "SELECT * FROM totals JOIN cheap ON id = item",
    "SELECT 'items'::REGCLASS::TEXT, TO_REGCLASS('nothing') IS NULL, QUOTE_IDENT('a b'), QUOTE_IDENT('user')",
    """SELECT table_name::TEXT, column_name::TEXT, ordinal_position::INT, data_type::TEXT, is_nullable::TEXT,
        numeric_precision::INT, numeric_scale::INT, udt_name::TEXT FROM information_schema.columns
        WHERE table_schema = 'public' AND table_name <> 'totals' ORDER BY 1, 3""",
    "SHOW TRANSACTION ISOLATION LEVEL",
    "SHOW transaction_read_only",
    """SELECT ('{"a": [1]}'::JSONB)->'a'->>0 AS a, 'ABCDEF00000000000000000000000001'::UUID::TEXT AS b""",
]
ERRORS = [
    *["SELEC 1", "SELECT * FROM nothing", "SELECT nothing FROM items", "SELECT nothing(1)", "SELECT $1"],
    *["SELECT 1 / (id - 2) FROM items", "SELECT 2147483647 + id FROM items", "SELECT 'x'::INT", "SELECT 'x'::DATE"],
    *["SELECT id, COUNT(*) FROM events, items", "SELECT id FROM items a, items b", "CREATE VIEW cheap AS SELECT 1"],
    *["SHOW nothing", "SET statement_timeout = 'soon'", "FETCH 1 FROM nothing", "SAVEPOINT a"],
    "SELECT 'x'::UUID",
    f"SET statement_timeout = 200; {SLOW}",
]


def state(action: Callable[[], object]) -> str | None:
    """The SQLSTATE with which an action fails."""
    try:
        action()
    except psycopg.Error as error:
        return error.sqlstate
    return None


def psycopg_results(url: str) -> Results:
    with psycopg.connect(url, autocommit=True) as connection:
        for binary in (False, True):
            for query in QUERIES:
                cursor = connection.execute(query, binary=binary)
                yield query, [(it.name, it.type_code) for it in cursor.description or []], cursor.fetchall()
            for value in VALUES:
                yield connection.execute("SELECT %b" if binary else "SELECT %t", [value], binary=binary).fetchall()
        for condition, values in CONDITIONS:
            query = f"SELECT id FROM items WHERE {condition} ORDER BY id LIMIT %s"
            yield query, [connection.execute(query, [*values, limit], prepare=True).fetchall() for limit in (1, None)]
        query = "SELECT %t::TEXT, %b::TEXT, '00000000-0000-0000-0000-0000000000ff' = ANY (%t)"
        yield connection.execute(query, [UUID(int=255), UUID(int=255), [UUID(int=255), None]]).fetchall()
        for options in ["", "(FORMAT csv, HEADER)", "WITH CSV DELIMITER ';' NULL 'x' FORCE QUOTE *", "(FORMAT binary)"]:
            with connection.cursor().copy(f"COPY ({ITEMS}) TO STDOUT {options}") as copy:
                yield b"".join(copy)


def psycopg_sessions(url: str) -> Results:
    with psycopg.connect(url, autocommit=True) as connection:
        for statement in ERRORS:
            yield statement, state(partial(connection.execute, statement))
        connection.execute("RESET ALL")
        connection.execute("BEGIN; DECLARE held CURSOR WITH HOLD FOR SELECT 1; ROLLBACK")
        yield state(partial(connection.execute, "FETCH held"))
        done = threading.Event()

        def cancel() -> None:
            # A request that arrives before the statement has no effect.
            while not done.wait(0.2):
                connection.cancel_safe()

        canceler = threading.Thread(target=cancel)
        canceler.start()
        try:
            yield state(partial(connection.execute, SLOW))
        finally:
            done.set()
            canceler.join()
    with psycopg.connect(url, options="-c application_name=first") as connection:

        def application() -> tuple[object, ...]:
            return connection.info.parameter_status("application_name"), connection.info.transaction_status

        yield connection.execute("SET LOCAL application_name = 'local'").statusmessage, application()
        with connection.transaction(force_rollback=True):
            connection.execute("SET application_name = 'inner'")
        yield application(), state(partial(connection.execute, "SELECT 1 / 0")), application()[1]
        yield state(partial(connection.execute, "SELECT 1")), connection.execute("COMMIT").statusmessage, application()
        with connection.cursor("named") as cursor:
            cursor.execute("SELECT seq FROM events WHERE seq >= %s ORDER BY seq", [10])
            yield cursor.fetchmany(3), cursor.fetchone(), len(cursor.fetchall()), cursor.fetchall()
    with closing(psycopg.connect(url, options="-c idle_in_transaction_session_timeout=500")) as connection:
        connection.execute("SELECT 1")
        select.select([connection.fileno()], [], [], 60)
        yield state(partial(connection.execute, "SELECT 1"))


async def asyncpg_list(url: str) -> list[object]:
    connection = await asyncpg.connect(url)
    results: list[object] = [[tuple(row) for row in await connection.fetch(ITEMS)]]
    for condition, values in CONDITIONS:
        numbered = condition % tuple(f"${number}" for number in range(1, len(values) + 1))
        statement = await connection.prepare(f"SELECT id FROM items WHERE {numbered} ORDER BY id")
        results.append((numbered, statement.get_parameters(), await statement.fetch(*values)))
    async with connection.transaction():
        results.append([row[0] async for row in connection.cursor("SELECT seq FROM events ORDER BY 1", prefetch=700)])
    # The driver prepares the query again after each change of its columns.
    for columns in ["1 AS a, 2 AS b", "2 AS b, 1 AS a", "2.5 AS b, 1 AS a"]:
        await connection.execute(f"CREATE VIEW changing AS SELECT {columns}")
        results.append(dict(await connection.fetchrow("SELECT * FROM changing")))
        await connection.execute("DROP VIEW changing")
    await connection.close()
    async with asyncpg.create_pool(url, min_size=1, max_size=1) as pool:
        results.append([await pool.fetchval("SELECT 1") for _ in range(2)])
    return results


def asyncpg_results(url: str) -> Results:
    yield from asyncio.run(asyncpg_list(url))


def sqlalchemy_results(url: str) -> Results:
    engine = sa.create_engine(url.replace("postgresql:", "postgresql+psycopg:"))
    inspector = sa.inspect(engine)
    yield inspector.default_schema_name, inspector.get_schema_names(), sorted(inspector.get_table_names())
    yield inspector.get_view_names(), inspector.get_materialized_view_names(), inspector.has_table("nothing")
    for name in ["items", "events", "cheap", "totals"]:
        yield name, inspector.get_columns(name), inspector.get_pk_constraint(name), inspector.get_indexes(name)
    items = sa.Table("items", sa.MetaData(), autoload_with=engine, schema="public")
    with engine.connect() as connection:
        yield connection.execute(items.select().where(items.c.id.in_([1, 2])).order_by(items.c.id).limit(1)).all()
        for frame in [pd.read_sql_table("events", connection), pd.read_sql(ITEMS, connection)]:
            yield frame.dtypes.to_dict(), frame.sort_values(frame.columns[0]).to_csv(index=False)
    engine.dispose()
