"""Generates a table whose keys a target cannot store: in a repeated hour, or with fractional seconds."""

import random
from datetime import UTC, datetime, timedelta

from .history import REVISION, ROW_ID, TIME_KEY, TIME_TABLE, Change, Risk, Settings

# When each zone sets its clocks back: by an hour, or by 30 minutes on Lord Howe Island.
ZONES = {
    "Europe/Berlin": datetime(2026, 10, 25, 1, tzinfo=UTC),
    "America/St_Johns": datetime(2026, 11, 1, 4, 30, tzinfo=UTC),
    "Australia/Lord_Howe": datetime(2026, 4, 4, 15, tzinfo=UTC),
}
# Each kind of key, with the seconds between consecutive keys.
KINDS = {"fractions": 0.25, "repeated-hour": 1800}
ROWS = 6


def key(settings: Settings, row: int) -> str:
    instant = ZONES[settings.time_zone] + timedelta(seconds=KINDS[settings.time_keys] * (row - ROWS // 2))
    if settings.time_keys == "fractions":
        # A local time that repeats would be read from the JDBC target as the later instant.
        instant += timedelta(days=1)
    return str(instant.replace(tzinfo=None))


def create(settings: Settings) -> Change:
    kind = "timestamp(3)" if settings.source == "postgresql" else "datetime(3)"
    statement = f"CREATE TABLE {TIME_TABLE} ({ROW_ID} int, {REVISION} int, {TIME_KEY} {kind} PRIMARY KEY)"
    sink = "clickhouse" if settings.time_keys == "fractions" else "jdbc"
    return Change((TIME_TABLE,), (statement,), (Risk(TIME_TABLE, (TIME_KEY,), (sink,)),))


def writes(rng: random.Random, settings: Settings) -> list[Change]:
    """Changes that are valid in any order."""
    statements = [f"INSERT INTO {TIME_TABLE} VALUES ({row}, 0, '{key(settings, row)}')" for row in range(1, ROWS + 1)]
    statements += [f"UPDATE {TIME_TABLE} SET {REVISION} = {revision}" for revision in (1, 2)]
    statements.append(f"DELETE FROM {TIME_TABLE} WHERE {ROW_ID} = {rng.randint(1, ROWS)}")
    return [Change((TIME_TABLE,), (statement,)) for statement in statements]
