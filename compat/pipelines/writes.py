"""Generates statements that change rows. A function returns no statements if it does not apply."""

from .history import CAPTURE, REVISION, ROW_ID, Risk
from .model import Model, Table


def write(model: Model, table: Table) -> list[str]:
    rng = model.rng
    columns = rng.sample(table.others, rng.randint(0, len(table.others)))
    match rng.choice(("insert", "insert", "upsert", "update", "update", "update many", "delete")):
        case "insert":
            return [model.insert(table, rng.randint(1, 3))]
        case "upsert" if model.is_postgresql:
            conflict = f"ON CONFLICT ON CONSTRAINT {table.name}_pkey"
            return [f"{model.insert(table)} {conflict} DO UPDATE SET {REVISION} = {next(model.numbers)}"]
        case "upsert":
            return [model.insert(table, verb="REPLACE")]
        case "update":
            return [model.update(table, columns, model.one_row(table))]
        case "update many":
            return [model.update(table, columns[:1], f" WHERE {ROW_ID} % 2 = {rng.randrange(2)}")]
        case _:
            return [model.delete(table)]


def update_key(model: Model, table: Table) -> list[str]:
    return [model.update(table, [model.rng.choice(table.key)], model.one_row(table))]


def update_beside_large(model: Model, table: Table) -> list[str]:
    """Changes that leave a TOASTed value as it is, so that the log does not contain it."""
    if not (columns := [column for column in table.others if column.is_large]):
        return []
    column, insert = model.rng.choice(columns), model.insert(table)
    row = f" WHERE {ROW_ID} = {table.rows[-1]}"
    first, second = (
        model.update(table, [], f", {model.quote(column.name)} = {value}{row}")
        for value in model.rng.sample(column.type.large, 2)
    )
    rekeyed, delete = model.update(table, table.key[-1:], row), f"DELETE FROM {table.name}{row}"
    endings = [[], [second], [delete]]
    if "key-updates" in model.features:
        endings += [[rekeyed], [rekeyed, delete]]
    return [insert, first, model.update(table, [], row), *model.rng.choice(endings)]


def transaction(model: Model, table: Table, other: Table) -> list[str]:
    body = [statement for each in (table, other, table) for statement in write(model, each)]
    return [model.spell("BEGIN", "START TRANSACTION"), *body, "COMMIT"]


def rollback(model: Model, table: Table, extra: tuple[str, ...] = ()) -> list[str]:
    undone = [model.delete(table), *write(model, table), *extra]
    if model.rng.random() < 0.5:
        return ["BEGIN", *undone, "ROLLBACK"]
    back = f"{model.spell('ROLLBACK TO SAVEPOINT', 'ROLLBACK TO', 'ROLLBACK WORK TO')} {model.quote('s1')}"
    return ["BEGIN", *write(model, table), model.spell("SAVEPOINT S1"), *undone, back, *write(model, table), "COMMIT"]


def logged_rollback(model: Model, table: Table) -> list[str]:
    """A rollback that the server writes to the binary log, together with the changes that it undoes."""
    model.risks.append(Risk(table.name, connectors=(CAPTURE,)))
    name = f"scratch{next(model.numbers)}"
    match model.rng.choice(("temporary", "MyISAM", "XA")):
        case "temporary":
            return rollback(model, table, (f"CREATE TEMPORARY TABLE {name} (i int)",))
        case "MyISAM" if not model.settings.gtid_mode:
            create = f"CREATE TABLE {name} (i int) ENGINE=MyISAM"
            return [create, *rollback(model, table, (f"INSERT INTO {name} VALUES (1)",))]
        case _:
            ends = (f"XA {verb} '{name}'" for verb in ("END", "PREPARE", model.rng.choice(("ROLLBACK", "COMMIT"))))
            return [f"XA START '{name}'", model.backfill(table), *ends]


def incomplete_log(model: Model, table: Table) -> list[str]:
    model.risks.append(Risk(table.name, connectors=(CAPTURE,)))
    modes = {"binlog_format": ("STATEMENT", "MIXED"), "binlog_row_image": ("MINIMAL", "NOBLOB")}
    variable = model.rng.choice(list(modes))
    model.session[variable] = model.rng.choice(modes[variable])
    return write(model, table)


def truncate(model: Model, table: Table) -> list[str]:
    model.risks.append(Risk(table.name))
    table.rows.clear()
    return [f"{model.spell('TRUNCATE TABLE', 'TRUNCATE')} {model.table_name(table.name)}"]


def truncate_other(model: Model, table: Table) -> list[str]:
    """Truncates a table that is not captured, and whose name contains that of a captured table."""
    name = model.rng.choice((f"table{table.name}", f"{table.name}_old", f"other.{table.name}"))
    return [f"CREATE TABLE IF NOT EXISTS {name} (i int)", f"TRUNCATE {name}"]
