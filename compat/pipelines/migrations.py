"""Generates statements that define tables. A function returns no statements if it does not apply."""

import re

from .history import CAPTURE, REVISION, ROW_ID, SINKS, Risk
from .model import ID, Column, Model, Table

# The types whose defaults appear in the schemas of Debezium's records.
POSTGRESQL_SCHEMA_DEFAULTS = re.compile(
    r"(smallint|integer|bigint|real|float8|decimal|boolean|bit|varbit|text|char|varchar|mood|jsonb?|xml|uuid"
    r"|date|time|timestamp|timestamptz|interval)(\(.*\))?"
)


def new_table(model: Model, width: int) -> Table:
    name = f"t{len(model.tables) + 1}"
    key = [Column("id", ID, is_required=True)]
    if model.uses("typed-keys", 0.7):
        typed = model.column(name, is_key=True)
        key = model.rng.choice(([*key, typed], [typed, *key], [typed]))
    table = Table(name, key, [model.column(name) for _ in range(width)], model.rng.random() < 0.25)
    model.tables.append(table)
    return table


def primary_key(model: Model, table: Table) -> str:
    return f"{model.spell('PRIMARY KEY')} ({', '.join(model.quote(column.name) for column in table.key)})"


def alter(model: Model, table: Table, *clauses: str) -> str:
    if model.is_postgresql:
        verb = model.spell("ALTER TABLE", "ALTER TABLE ONLY", "ALTER TABLE IF EXISTS")
    else:
        verb = model.spell("ALTER TABLE", "ALTER\n  TABLE")
        if model.uses("spelling", 0.2):
            clauses += (model.spell("ALGORITHM=COPY", "LOCK = DEFAULT", "ENGINE InnoDB", "COMMENT='ADD x int'"),)
    return f"{verb} {model.table_name(table.name)} {', '.join(clauses)}"


def create(model: Model, table: Table) -> list[str]:
    columns = [model.definition(column) for column in table.key + table.others]
    model.rng.shuffle(columns)
    constraint = model.spell("", f"CONSTRAINT {table.name}_pkey ") + primary_key(model, table)
    body = ", ".join((f"{ROW_ID} int", f"{REVISION} int", *columns, constraint))
    statement = f"{model.spell('CREATE TABLE', 'CREATE TABLE IF NOT EXISTS')} {model.table_name(table.name)} ({body})"
    if not model.is_postgresql:
        return [statement + model.spell("", " ENGINE=InnoDB DEFAULT CHARSET=utf8mb4", " ROW_FORMAT=DYNAMIC")]
    return [statement, alter(model, table, "REPLICA IDENTITY FULL")] if table.logs_old_rows else [statement]


def position(model: Model, table: Table, *moved: Column) -> str:
    names = [ROW_ID, *(column.name for column in table.key + table.others if column not in moved)]
    return model.rng.choice((" FIRST", *(f" {model.spell('AFTER')} {model.quote(name)}" for name in names)))


def modify(model: Model, column: Column) -> str:
    verb = model.spell("MODIFY", "MODIFY COLUMN")
    if model.uses("spelling", 0.3):
        verb = f"CHANGE {model.quote(column.name)}"
    return f"{verb} {model.definition(column, is_new=False)}"


def note_required(model: Model, table: Table, column: Column) -> None:
    """The JDBC sink cannot add a NOT NULL column unless the schema of the record has a default for it."""
    if column.is_added and column.is_required:
        model.risks.append(Risk(table.name, (column.name,), ("jdbc",)))


def addition(model: Model, table: Table) -> tuple[Column, str]:
    column = model.column(table.name)
    column.is_required &= column.default is not None
    if column.default in column.type.expressions and not model.is_postgresql:
        # MySQL refuses to add a column whose default is not deterministic.
        column.default = column.type.values[0]
    column.is_added = True
    has_schema_default = not model.is_postgresql or POSTGRESQL_SCHEMA_DEFAULTS.fullmatch(column.type.name)
    if column.default in column.type.expressions or not has_schema_default:
        note_required(model, table, column)
    table.others.append(column)
    conditional = () if model.settings.source == "mysql" else ("ADD COLUMN IF NOT EXISTS",)
    return column, f"{model.spell('ADD COLUMN', 'ADD', *conditional)} {model.definition(column)}"


def add(model: Model, table: Table) -> list[str]:
    column, clause = addition(model, table)
    if not model.is_postgresql and model.rng.random() < 0.6:
        clause += position(model, table, column)
    return [alter(model, table, clause), *([model.backfill(table)] if column.default else [])]


def add_computed(model: Model, table: Table) -> list[str]:
    """Adds a column whose values the server provides."""
    name = f"g{next(model.numbers)}"
    if model.is_postgresql:
        clauses = [f"ADD {name} float8 DEFAULT random()", f"ADD {name} int DEFAULT 1 + 2"]
    else:
        clauses = [
            f"ADD {name} bigint GENERATED ALWAYS AS ({ROW_ID} * 2) STORED FIRST",
            f"ADD {name} varchar(30) AS (concat({ROW_ID}, ',)')) VIRTUAL AFTER {ROW_ID}",
            f"ADD {name} int DEFAULT -5 INVISIBLE FIRST",
            f"ADD ({name} double DEFAULT 1e3, {name}b varchar(9) DEFAULT _utf8mb4'a' 'b')",
        ]
    return [alter(model, table, model.rng.choice(clauses)), model.backfill(table)]


def move(model: Model, table: Table) -> list[str]:
    if model.is_postgresql or not table.others:
        return []
    moved = model.rng.sample(table.others, min(len(table.others), model.rng.randint(1, 2)))
    clauses = [modify(model, column) + position(model, table, *moved[at:]) for at, column in enumerate(moved)]
    if model.rng.random() < 0.6:
        return [alter(model, table, *clauses)]
    _, clause = addition(model, table)
    return [alter(model, table, f"{clause} AFTER {model.quote(moved[0].name)}", *clauses), model.backfill(table)]


def removable(model: Model, table: Table) -> Column | None:
    """Chooses a column that records can stop providing. A target may reject this for a NOT NULL column."""
    others = [column for column in table.others if not column.is_large]
    required = [column for column in others if column.is_required and "required" in model.features]
    columns = required or [column for column in others if not column.is_required]
    if not columns:
        return None
    column = model.rng.choice(columns)
    if column.is_required:
        model.risks.append(Risk(table.name, (column.name,), SINKS))
    return column


def drop(model: Model, table: Table) -> list[str]:
    if not (column := removable(model, table)):
        return []
    table.others.remove(column)
    return [alter(model, table, f"{model.spell('DROP COLUMN', 'DROP')} {model.quote(column.name)}")]


def renaming(model: Model, table: Table, column: Column) -> str:
    old, column.name = model.quote(column.name), model.column_name(column.type)
    column.is_added = True
    if column.is_required:
        model.risks.append(Risk(table.name, (column.name,), SINKS))
    if model.limited_type:
        model.risks.append(Risk(table.name, (column.name,)))
    if model.is_postgresql or model.rng.random() < 0.5:
        return alter(model, table, f"{model.spell('RENAME COLUMN')} {old} TO {model.quote(column.name)}")
    return alter(model, table, f"CHANGE COLUMN {old} {model.definition(column, is_new=False)}")


def rename(model: Model, table: Table) -> list[str]:
    column = removable(model, table)
    return [renaming(model, table, column), model.backfill(table)] if column else []


def change_type(model: Model, table: Table, choices: list[tuple[Column, str]]) -> list[str]:
    choices = [(column, name) for column, name in choices if name in model.types and not column.is_large]
    if not choices:
        return []
    column, name = model.rng.choice(choices)
    changes_field = name in column.type.retyped
    column.type, column.default = model.types[name], None
    note_required(model, table, column)
    prefix = f"ALTER COLUMN {model.quote(column.name)}"
    clauses = [f"{prefix} DROP DEFAULT", f"{prefix} {model.spell('TYPE', 'SET DATA TYPE')} {name}"]
    statement = alter(model, table, *(clauses if model.is_postgresql else [modify(model, column)]))
    return [statement, *([model.backfill(table)] if changes_field else []), model.insert(table, 3)]


def widen(model: Model, table: Table) -> list[str]:
    return change_type(model, table, [(column, name) for column in table.others for name in column.type.wider])


def retype(model: Model, table: Table) -> list[str]:
    """Declares no risk: each target decides in `Sink.follow` whether its task may fail."""
    return change_type(model, table, [(column, name) for column in table.others for name in column.type.retyped])


def set_default(model: Model, table: Table) -> list[str]:
    columns = [column for column in table.others if column.type.has_default and column.type.values]
    if not columns or "defaults" not in model.features:
        return []
    column = model.rng.choice(columns)
    column.default = None if column.default else column.type.values[0]
    note_required(model, table, column)
    action = f"SET DEFAULT {column.default}" if column.default else "DROP DEFAULT"
    return [alter(model, table, f"{model.spell('ALTER COLUMN', 'ALTER')} {model.quote(column.name)} {action}")]


def change_nullability(model: Model, table: Table) -> list[str]:
    if not (column := removable(model, table)):
        return []
    column.is_required = not column.is_required
    note_required(model, table, column)
    name = model.quote(column.name)
    clause = f"ALTER {name} {'SET' if column.is_required else 'DROP'} NOT NULL"
    statement = alter(model, table, clause if model.is_postgresql else modify(model, column))
    if column.is_required:
        return [model.update(table, [column], f" WHERE {name} IS NULL"), statement]
    return [statement, model.insert(table, 3)]


def rekey(model: Model, table: Table) -> list[str]:
    """Renames a key column, or extends the key and inserts rows that differ only in the new column."""
    old = [column.name for column in table.key]
    if model.rng.random() < 0.5:
        renamed = renaming(model, table, table.key[-1])
        statements = ["BEGIN", model.delete(table), renamed, "COMMIT", model.backfill(table)]
    else:
        names = ", ".join(model.quote(column.name) for column in table.key + table.others)
        added = Column(model.column_name(ID), ID, is_required=True, default="0")
        table.key.append(added)
        remove = f"DROP CONSTRAINT {table.name}_pkey" if model.is_postgresql else "DROP PRIMARY KEY"
        statements = [
            alter(model, table, f"ADD {model.definition(added)}", remove, f"ADD {primary_key(model, table)}"),
            model.backfill(table),
            f"INSERT INTO {table.name} ({ROW_ID}, {REVISION}, {model.quote(added.name)}, {names}) "
            f"SELECT {next(model.numbers)}, 0, 1, {names} FROM {table.name} ORDER BY {ROW_ID} LIMIT 1",
        ]
    # With REPLICA IDENTITY FULL, PostgreSQL's log does not identify the key that a change had.
    connectors = (
        (CAPTURE, *SINKS) if model.is_postgresql and (table.logs_old_rows or "tools" in model.features) else SINKS
    )
    model.risks.append(Risk(table.name, (*old, table.key[-1].name), connectors))
    return statements


def rebuild(model: Model, table: Table) -> list[str]:
    """Alters a copy of the table and swaps the two, as gh-ost and pt-online-schema-change do."""
    if model.is_postgresql:
        return [model.rng.choice((f"VACUUM FULL {table.name}", f"CLUSTER {table.name} USING {table.name}_pkey"))]
    names = ", ".join((ROW_ID, REVISION, *(model.quote(column.name) for column in table.key + table.others)))
    current, new, old = (model.table_name(name) for name in (table.name, f"_{table.name}_new", f"_{table.name}_old"))
    column, clause = addition(model, table)
    return [
        f"DROP TABLE IF EXISTS {new}, {old}",
        f"CREATE TABLE {new} LIKE {current}",
        f"ALTER TABLE {new} {clause}{position(model, table, column)}",
        f"INSERT INTO {new} ({names}) SELECT {names} FROM {current} LOCK IN SHARE MODE",
        f"{model.spell('RENAME TABLE', 'RENAME TABLES')} {current} TO {old}, {new} TO {current}",
        model.backfill(table),
    ]


def failed_migration(model: Model, table: Table) -> list[str]:
    if model.is_postgresql:
        return ["BEGIN", alter(model, table, "ADD abandoned int DEFAULT 1"), model.backfill(table), "ROLLBACK"]
    if model.settings.source == "mariadb":
        model.session["binlog_alter_two_phase"] = "1"
    # The two new rows have the same revision, so the server rejects the index.
    return [model.insert(table, 2), alter(model, table, f"MODIFY {REVISION} int FIRST", f"ADD UNIQUE ({REVISION})")]


def maintain(model: Model, table: Table) -> list[str]:
    """Statements that leave the columns of a table unchanged."""
    name, target = f"x{next(model.numbers)}", model.table_name(table.name)
    choices = [
        f"CREATE INDEX {name} ON {target} ({ROW_ID} DESC)",
        alter(model, table, f"ADD CONSTRAINT {name} CHECK ({ROW_ID} > 0 OR {ROW_ID} IN (-1, -2))"),
        f"CREATE VIEW {name} AS SELECT {ROW_ID} FROM {target}",
        f"CREATE TABLE {name} AS SELECT {ROW_ID} FROM {target}",
    ]
    if model.is_postgresql:
        choices += [alter(model, table, "REPLICA IDENTITY FULL"), f"ALTER TYPE mood ADD VALUE '{name}' BEFORE 'new'"]
    else:
        choices += [
            f"RENAME TABLE {target} TO other.{name}, other.{name} TO {target}",
            f"OPTIMIZE TABLE {target}",
            "FLUSH BINARY LOGS",
            f"CREATE PROCEDURE {name}() BEGIN DELETE FROM {target}; TRUNCATE {target}; DROP TABLE {target}; END",
            alter(model, table, f"ADD UNIQUE KEY {name} ({ROW_ID}) USING HASH"),
            alter(model, table, f"ADD INDEX {name} (({ROW_ID} + 1))" if model.settings.source == "mysql" else "FORCE"),
        ]
    return [model.rng.choice(choices)]
