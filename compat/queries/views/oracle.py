"""Computes the expected results in PostgreSQL."""

import itertools
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import psycopg
from launcher import free_port, postgresql
from pipelines.runs import scratch_directory

from .data import ROUNDS, DataSet
from .model import NUMBERS, Column, for_postgresql, of_type

Row = tuple[Any, ...]
Connection = psycopg.Connection[Row]
# Expressions over such numbers cannot overflow an INT.
MAX_NUMBER = 1_000_000
# The names of PostgreSQL's types in ksqlDB's REST API, without precision and scale.
TYPE_NAMES = {
    "int4": "INTEGER",
    "int8": "BIGINT",
    "float8": "DOUBLE",
    "numeric": "DECIMAL",
    "text": "STRING",
    "bool": "BOOLEAN",
    "timestamp": "TIMESTAMP",
    "timestamptz": "TIMESTAMP",
}
SCHEMA_NUMBERS = itertools.count()


@dataclass(frozen=True)
class Result:
    names: list[str]
    types: list[str]
    rows: list[Row]


@contextmanager
def connected() -> Iterator[Connection]:
    """Runs a server, and yields a connection with the C collation and UTC."""
    with ExitStack() as cleanup:
        directory, port = Path(cleanup.enter_context(scratch_directory())), free_port(cleanup)
        # The server may run as another user.
        directory.chmod(0o755)
        settings = {"fsync": "off", "jit": "off", "autovacuum": "off", "timezone": "UTC"}
        cleanup.enter_context(postgresql(directory / "postgresql", port, "oracle", settings))
        address = f"host=127.0.0.1 port={port} user=oracle gssencmode=disable client_encoding=UTF8"
        with psycopg.connect(address, dbname="postgres", autocommit=True) as first:
            first.execute("CREATE DATABASE oracle TEMPLATE template0 LOCALE 'C'")
        yield cleanup.enter_context(psycopg.connect(address, autocommit=True, prepare_threshold=None))


def type_name(oid: int) -> str:
    info = psycopg.postgres.types[oid]
    return TYPE_NAMES[info.name] if oid == info.oid else f"ARRAY<{TYPE_NAMES[info.name]}>"


class Oracle:
    """Has a schema for the contents of the sources after each round."""

    def __init__(self, connection: Connection, data: DataSet, reverse: bool = False) -> None:
        self.connection = connection
        self.with_clauses: list[str] = []
        self.schemas = {number: f"schema{next(SCHEMA_NUMBERS)}" for number in range(1, ROUNDS)}
        for number, schema in self.schemas.items():
            connection.execute(f"CREATE SCHEMA {schema}")
            for source in data.sources:
                table, rows = f"{schema}.{source.name}", source.rows(number)
                columns = ", ".join(" ".join(pair) for pair in source.types.items())
                columns = columns.replace("DOUBLE", "DOUBLE PRECISION").replace("STRING", "TEXT")
                connection.execute(f"CREATE UNLOGGED TABLE {table} ({columns})")
                with connection.cursor().copy(f"COPY {table} FROM STDIN") as copy:
                    for row in reversed(rows) if reverse else rows:
                        copy.write_row([row[name] for name in source.types])
                connection.execute(f"ANALYZE {table}")

    def result(self, sql: str, after_round: int = ROUNDS - 1) -> Result:
        cursor = self.connection.execute(f"SET search_path = {self.schemas[after_round]}; {for_postgresql(sql)}")
        cursor.nextset()
        columns = cursor.description or []
        return Result([it.name for it in columns], [type_name(it.type_code) for it in columns], cursor.fetchall())

    def outcome(self, sql: str, after_round: int = ROUNDS - 1) -> Result | psycopg.DataError:
        """Returns an error that the values cause. Any other is a fault of the generator."""
        try:
            return self.result(sql, after_round)
        except psycopg.DataError as error:
            return error

    @contextmanager
    def assuming(self, with_clause: str) -> Iterator[None]:
        """Lets `size` measure queries that use the names of a WITH clause."""
        self.with_clauses.append(with_clause)
        try:
            yield
        finally:
            self.with_clauses.pop()

    def size(self, sql: str, columns: Iterable[Column] = ()) -> int | None:
        """The final number of rows, or None if the numbers are too large or PostgreSQL lacks a feature."""
        largest = "".join(f", MAX(ABS({column.sql}))" for column in of_type(columns, *NUMBERS))
        for with_clause in reversed(self.with_clauses):
            sql = f"{with_clause}SELECT * FROM ({sql}) AS t" if with_clause else sql
        try:
            count, *numbers = self.result(f"SELECT COUNT(*){largest} FROM ({sql}) AS t").rows[0]
        except psycopg.errors.FeatureNotSupported:
            return None
        return None if any(number and number > MAX_NUMBER for number in numbers) else int(count)
