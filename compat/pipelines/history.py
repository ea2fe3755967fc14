"""A history: the settings of a pipeline, and the steps that run against its source database and its worker."""

from dataclasses import dataclass, field
from enum import Enum

SOURCES = ("postgresql", "mariadb", "mysql")
SINKS = ("jdbc", "iceberg", "clickhouse")
CAPTURE = "capture"
# Every table has these two columns. Together they identify one version of a row, whatever its primary key is.
ROW_ID, REVISION = "uid", "rev"
# The table and the key column of the hazard "time-keys".
TIME_TABLE, TIME_KEY = "t0", "seen"

FEATURES = {
    "defaults": "column defaults",
    "typed-keys": "primary keys that are composite or not integers",
    "key-updates": "updates of primary key values",
    "rollbacks": "rollbacks of transactions and to savepoints",
    "truncation": "TRUNCATE of captured and other tables",
    "alter": "columns that are added, dropped, moved, renamed and widened",
    "spelling": "comments, quoting, letter case, SQL modes and client character sets",
    "tools": "table rebuilds as online schema change tools run them, failed migrations and maintenance",
    "names": "column names that need quotes",
    "restarts": "graceful restarts of the worker",
    "kills": "SIGKILL of the worker",
    "interrupted-snapshots": "rows that are deleted between an interrupted initial snapshot and its repetition",
    "many-tables": "300 tables, in every 50th seed",
}
TARGET_FEATURES = {
    "time-zones": "db.timezone in the JDBC sink, and ClickHouse columns in that zone",
    "sorting-keys": "ClickHouse tables that replace rows by the primary key of the source",
    "queries": "a JDBC source with query and query.suffix, beside change capture",
}
# These may fail a task, which ends its part in the test. A history therefore has at most one of them.
HAZARDS = {
    "limits": "values and types that a record or a target may be unable to represent",
    "retype": "type changes that the target needs to follow",
    "rekey": "changes to the definition of the primary key",
    "required": "NOT NULL columns that are dropped, renamed or made nullable",
    "incomplete-log": "changes that are logged as statements or with partial row images",
    "logged-rollbacks": "rollbacks that the binary log contains",
    "time-keys": "keys whose UTC offset or fractional seconds a target drops",
}


class Control(Enum):
    """A step that acts on the worker."""

    START = "start the worker"
    STOP = "stop the worker"
    KILL = "kill the worker"
    FIRST_RECORD = "wait for the first record"
    BACKLOG = "run only the source connector until it has caught up, and stop the worker"
    CHECK = "wait for the pipeline, and compare"


@dataclass(frozen=True)
class Risk:
    """Permits tasks to fail, provided that the error names the table, one of the columns if any, and a remedy."""

    table: str
    columns: tuple[str, ...] = ()
    connectors: tuple[str, ...] = (CAPTURE, *SINKS)


@dataclass(frozen=True)
class Change:
    """Statements that shrinking keeps or removes together. If one is rejected, the rest are skipped."""

    tables: tuple[str, ...]
    statements: tuple[str, ...]
    risks: tuple[Risk, ...] = ()
    session: dict[str, str] = field(default_factory=dict)
    truncates: bool = False

    def __str__(self) -> str:
        before = [f"SET {name} = {value}" for name, value in self.session.items()]
        after = [f"SET {name} = DEFAULT" for name in self.session]
        return "\n".join(f"{statement};" for statement in (*before, *self.statements, *after))


Step = Change | Control


@dataclass(frozen=True)
class Polling:
    """The properties of the JDBC source."""

    mode: str
    query: str
    suffix: str


@dataclass(frozen=True)
class Settings:
    source: str
    converter: str
    sinks: tuple[str, ...]
    jdbc_target: str
    # Whether JDBC target columns are widened before the first wider value is written.
    migrates_target: bool
    time_mode: str
    decimal_mode: str
    binary_mode: str
    row_metadata: str
    gtid_mode: bool
    offset_flush_ms: int
    time_zone: str = "UTC"
    sorts_by_key: bool = False
    # One of `time_keys.KINDS`, if the history has that hazard.
    time_keys: str = ""
    polling: Polling | None = None

    @property
    def servers(self) -> set[str]:
        return {self.source, self.jdbc_target, *self.sinks} & {*SOURCES, "clickhouse"}


@dataclass(frozen=True)
class History:
    settings: Settings
    steps: tuple[Step, ...]
    # Columns that a transformation removes for sinks that do not support structs or arrays.
    structs: tuple[str, ...]
    arrays: tuple[str, ...]

    @property
    def tables(self) -> list[str]:
        return sorted({table for step in self.steps if isinstance(step, Change) for table in step.tables})

    def __str__(self) -> str:
        steps = (f"-- {step.value}" if isinstance(step, Control) else str(step) for step in self.steps)
        return "\n".join((f"-- {self.settings}", *steps))
