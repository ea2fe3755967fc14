"""Translates the Nexmark queries. The engines differ in a few scalar functions, and DuckDB has no window tables."""

import re

CHANNEL_ID = "'[?&]channel_id=([^&]*)'"
FOLDERS = {f"folder{depth}": f"SPLIT_PART(url, '/', {depth + 3})" for depth in (1, 2, 3)}
OTTLA = {
    "day": "FORMAT_TIMESTAMP(ts, 'yyyy-MM-dd')",
    "minute": "FORMAT_TIMESTAMP(ts, 'HH:mm')",
    "channel_id": f"REGEXP_EXTRACT({CHANNEL_ID}, url, 1)",
    **FOLDERS,
}
FLINK = {
    "day": "DATE_FORMAT(ts, 'yyyy-MM-dd')",
    "minute": "DATE_FORMAT(ts, 'HH:mm')",
    "channel_id": f"REGEXP_EXTRACT(url, {CHANNEL_ID}, 1)",
    **{f"folder{depth}": f"SPLIT_INDEX(url, '/', {depth + 2})" for depth in (1, 2, 3)},
}
DUCKDB = {
    "day": "strftime(ts, '%Y-%m-%d')",
    "minute": "strftime(ts, '%H:%M')",
    "channel_id": f"NULLIF(regexp_extract(url, {CHANNEL_ID}, 1), '')",
    **FOLDERS,
}

TIME = r"DESCRIPTOR\((?P<time>\w+)\)"
SIZE = r"INTERVAL '(?P<size>\d+)' SECOND"
# Each window table, and its definition in plain SQL.
WINDOWS = {
    rf"TABLE\(TUMBLE\(TABLE (?P<source>\w+), {TIME}, {SIZE}\)\)": """(
        SELECT *, time_bucket(INTERVAL {size} SECOND, {time}, TIMESTAMP '1970-01-01') AS window_start,
            window_start + INTERVAL {size} SECOND AS window_end
        FROM {source})""",
    rf"TABLE\(HOP\(TABLE (?P<source>\w+), {TIME}, INTERVAL '(?P<slide>\d+)' SECOND, {SIZE}\)\)": """(
        SELECT *, time_bucket(INTERVAL {slide} SECOND, {time}, TIMESTAMP '1970-01-01') - to_seconds(back)
                AS window_start,
            window_start + INTERVAL {size} SECOND AS window_end
        FROM {source}, range(0, {size}, {slide}) AS steps(back))""",
    rf"TABLE\(SESSION\(TABLE (?P<source>\w+) PARTITION BY (?P<key>\w+), {TIME}, {SIZE}\)\)": """(
        SELECT *, MIN({time}) OVER visit AS window_start,
            MAX({time}) OVER visit + INTERVAL {size} SECOND AS window_end
        FROM (
            SELECT *, COUNT(*) FILTER (WHERE pause > INTERVAL {size} SECOND)
                OVER (PARTITION BY {key} ORDER BY {time}) AS pauses
            FROM (SELECT *, {time} - LAG({time}) OVER (PARTITION BY {key} ORDER BY {time}) AS pause FROM {source}))
        WINDOW visit AS (PARTITION BY {key}, pauses))""",
}


def for_ottla(sql: str) -> str:
    return sql.format_map(OTTLA)


def for_flink(sql: str) -> str:
    return sql.format_map(FLINK)


def for_duckdb(sql: str) -> str:
    sql = sql.format_map(DUCKDB)
    for pattern, definition in WINDOWS.items():
        while window := re.search(pattern, sql):
            sql = sql.replace(window[0], definition.format_map(window.groupdict()))
    return sql
