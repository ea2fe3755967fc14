"""Generates scalar expressions in the syntax of PostgreSQL and DuckDB."""

import re
from random import Random

UNITS = ["year", "quarter", "month", "week", "day", "hour", "minute", "second", "millisecond"]
# DuckDB's seconds have no fraction.
PARTS = [*UNITS[:-2], "decade", "dow", "isodow", "doy", "isoyear"]
SPECIFIERS = [*"aAbBdGHIjmMpSuUVwWyYgfxXc", "-d", "-m", "-H"]
# The operands are never null: `||` ignores a null in Ottla, as in ksqlDB, and returns null in DuckDB.
CONCATENATION = "COALESCE(item, '') || COALESCE(region, '')"
REGEX_MATCH = re.compile(rf"\(([a-z]+|{re.escape(CONCATENATION)}) (!?)~(\*?) ('[^']*'|NULL)\)")


def interval(r: Random) -> str:
    count, unit = r.choice([0, 1, 1, 2, 11, 13, 400]), r.choice(UNITS)
    forms = [f"'{count}' {unit}", f"{count} {unit}", f"'-{count} {unit}s 3 hours'", f"(qty) {unit}"]
    if unit != "millisecond":
        forms += [f"'{count}.5' {unit}"]
    return f"INTERVAL {r.choice(forms)}"


def time(r: Random, depth: int = 2) -> str:
    if depth == 0 or r.random() < 0.4:
        with_offset = "STRFTIME(seen, '%Y-%m-%d %H:%M:%S-05')::DATE"
        return r.choice(["due", "seen", "seen::DATE", with_offset, f"(due + {r.randrange(-800, 800)})"])
    inner = time(r, depth - 1)
    shifted = f"({inner} {r.choice('+-')} {interval(r)})"
    # The type of DATE_TRUNC depends on its unit in DuckDB 1.4, and on its argument in Ottla.
    return r.choice([shifted, shifted, f"DATE_TRUNC('{r.choice(UNITS)}', {inner})::TIMESTAMP", f"LAST_DAY({inner})"])


def of_time(r: Random) -> str:
    a, b = time(r), time(r)
    return r.choice(
        [
            a,
            f"EXTRACT({r.choice(PARTS)} FROM {a})",
            f"DATE_PART('{r.choice(PARTS)}', {a})",
            f"{r.choice(['YEAR', 'MONTH', 'WEEK', 'DAYOFWEEK', 'HOUR', 'DAYNAME', 'MONTHNAME', 'epoch_ms'])}({a})",
            f"DATE_DIFF('{r.choice(UNITS)}', {a}, {b})",
            f"({a}::DATE - {b}::DATE)",
            f"EXTRACT({r.choice(['day', 'hour', 'minute'])} FROM {a}::TIMESTAMP - {b}::TIMESTAMP)",
            f"STRFTIME({a}::TIMESTAMP, '{' '.join('%' + one for one in r.sample(SPECIFIERS, 3))}')",
        ]
    )


def text(r: Random, depth: int = 2) -> str:
    if depth == 0 or r.random() < 0.3:
        return r.choice(["item", "region", "big::TEXT"])
    inner, number = text(r, depth - 1), r.choice(["qty", str(r.randint(-4, 4))])
    return r.choice(
        [
            f"{r.choice(['LOWER', 'UPPER', 'LTRIM', 'RTRIM'])}({inner})",
            f"{r.choice(['LEFT', 'RIGHT', 'REPEAT'])}({inner}, {number})",
            f"SUBSTR({inner}, {r.randrange(4)}, {r.randrange(4)})",
            f"SUBSTRING({inner} FROM {r.randint(1, 3)})",
            f"TRIM({r.choice(['LEADING', 'TRAILING', 'BOTH'])} 'ht0' FROM {inner})",
            f"SPLIT_PART({inner}, 't', {r.choice([-2, -1, 1, 2, 3])})",
            f"TRANSLATE({inner}, 'üte', 'u東')",
            f"REGEXP_REPLACE({inner}, '(t)(.)', '\\2\\1', '{r.choice(['', 'g', 'gi'])}')",
            f"CONCAT({inner}, qty)",
        ]
    )


def of_text(r: Random) -> str:
    inner = text(r)
    tests = [f"{name}({inner}, 't')" for name in ["STRPOS", "CONTAINS", "STARTS_WITH"]]
    others = [f"LENGTH({inner})", f"STRLEN({inner})", f"POSITION('d' IN {inner})", "TRY_CAST(item AS INT)"]
    return r.choice([inner, r.choice(tests + others), regex_match(r, r.choice(["item", "region", CONCATENATION]))])


def regex_match(r: Random, operand: str) -> str:
    """Has the form that REGEX_MATCH finds. The operand has no parentheses."""
    pattern = r.choice(["'^t'", "'ea'", "'Ü'", "'[0-9]+'", "'^$'", "'t(ea|h)$'", "NULL"])
    return f"({operand} {r.choice(['~', '~*', '!~', '!~*'])} {pattern})"


def as_regexp_matches(statement: str) -> str:
    """Replaces the results of regex_match for DuckDB."""

    def call(found: re.Match[str]) -> str:
        operand, negation, star, pattern = found.groups()
        return f"({'NOT ' * bool(negation)}regexp_matches({operand}, {pattern}, '{'i' if star else 'c'}'))"

    return REGEX_MATCH.sub(call, statement)


def disputed(r: Random) -> str:
    """An expression that ksqlDB and standard SQL can evaluate differently. It never fails."""
    number = r.choice(["(qty / 2e0)", "(qty * 0.25)", "price", "ratio", "(-qty)"])
    flag, stamp = "CAST(ABS(qty) % 2 AS STRING)", "STRFTIME(seen, '%Y-%m-%d %H:%M:%S+02')"
    value = r.choice(
        [
            f"ROUND({number}{r.choice(['', ', 1', ', -1'])})",
            r.choice([f"{number}::INT", f"CAST({number} AS INT)", f"TRY_CAST({number} AS BIGINT)"]),
            r.choice([f"{flag}::BOOL", f"CAST({flag} AS BOOLEAN)"]),
            f"CAST({stamp} AS DATE)",
            f"TO_DATE({stamp}, 'YYYY/MM/DD')",
            f"({text(r)} || {r.choice(['item', 'qty'])})",
            f"({number} / {r.choice(['7', '3.00', '7000000000'])})",
            "GREATEST(price, total)",
            f"({number} = ratio)",
            "(INTERVAL (qty) MONTH = INTERVAL 30 DAY)",
            "ARRAY[1, 2][ABS(qty)]",
        ]
    )
    # The text shows the scale of a decimal, and COALESCE tells a null from an error.
    return r.choice([f"CAST({value} AS STRING)", f"COALESCE(({value} IS NULL), FALSE)", f"({value})::TEXT"])
