"""What Ottla does differently from PostgreSQL on purpose."""

import json
from functools import partial
from pathlib import Path

import psycopg
from launcher import Failure, free_port, run
from launcher.sql import SqlServer
from psycopg.rows import dict_row

from .python_clients import state
from .servers import Servers

REFUSED = [
    *["INSERT INTO items (id) VALUES (4)", "DELETE FROM items", "COPY items FROM STDIN", "COPY items TO '/tmp/items'"],
    *["BEGIN ISOLATION LEVEL REPEATABLE READ", "SET TIME ZONE 'Europe/Oslo'", "SELECT * FROM items EMIT CHANGES"],
    *["SELECT '{}'::JSONB = '{ }'::JSONB", "SELECT name::UUID FROM items", "SELECT STRUCT(a := 1)::TEXT"],
]


def expect(actual: object, expected: object) -> None:
    if actual != expected:
        raise Failure(f"expected {expected!r}, got {actual!r}")


def refusals(servers: Servers, _: Path) -> None:
    with psycopg.connect(servers.ottla, autocommit=True) as connection:
        for statement in REFUSED:
            expect((statement, state(partial(connection.execute, statement))), (statement, "0A000"))
        expect(state(partial(connection.execute, "BEGIN; DROP VIEW cheap")), "25001")


def topics(servers: Servers, _: Path) -> None:
    """Nested values are JSON, warnings are notices, and a prepared statement notices other columns."""
    produce = partial(run, *servers.node.command("produce", "nested-events"))
    user = {"firstName": "a", "ids": [[1]], "at": "2026-01-01T08:00:00+00:00"}
    produce(stdin=json.dumps({"n": 1, "user": user, "id": 2, "ID": 3}))
    with psycopg.connect(servers.ottla, autocommit=True) as connection:
        codes: list[str] = []
        connection.add_notice_handler(lambda notice: codes.append(str(notice.message_primary).split()[-1]))
        rows = connection.cursor(row_factory=dict_row).execute('SELECT * FROM "nested-events"').fetchall()
        expect(rows, [{"n": 1, "user": user, "id": 2, "ID": 3}])
        expect(connection.execute("""SELECT "user"::JSONB->>'firstName' FROM "nested-events" """).fetchall(), [("a",)])
        text = """('{"a":"x\\u0000"}'->>'a')"""
        expect(state(partial(connection.execute, f"SELECT {text}")), "22021")
        expect(connection.execute(rf"SELECT REGEXP_REPLACE({text}, '\x00', '', 'g')").fetchall(), [("x",)])
        connection.pgconn.prepare(b"s", b'SELECT n FROM "nested-events"')
        connection.pgconn.describe_prepared(b"s")
        produce(stdin='{"n":0.5}\n{broken\n')
        expect(connection.pgconn.exec_prepared(b"s", []).error_field(ord("C")), b"0A000")
        expect(state(partial(connection.execute, 'SELECT n FROM "nested-events"')), "22000")
        connection.execute("SET ottla.sql.query.skip.unreadable.records = true")
        expect((connection.execute('SELECT n FROM "nested-events"').rowcount, codes), (2, ["(records_skipped)"]))


def tls(servers: Servers, directory: Path) -> None:
    """A standalone server with an HTTPS listener requires TLS."""
    key, certificate, port = directory / "key.pem", directory / "certificate.pem", free_port()
    names = [
        "-subj",
        "/CN=localhost",
        "-addext",
        "subjectAltName=DNS:localhost",
        "-addext",
        "basicConstraints=CA:FALSE",
    ]
    run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-noenc", "-keyout", key, "-out", certificate, *names)
    key.write_text(key.read_text() + certificate.read_text())
    own = {"ottla.sql.postgres.listener": f"127.0.0.1:{port}", "ssl.keystore.type": "PEM", "ssl.keystore.location": key}
    server = SqlServer(directory / "secure", servers.node.binary, servers.node, own | {"ksql.service.id": "secure"})
    server.properties = {**server.properties, "listeners": f"{server.url},https://127.0.0.1:{free_port()}"}
    server.start()
    try:
        address = f"host=localhost hostaddr=127.0.0.1 port={port} sslrootcert={certificate}"
        with psycopg.connect(address, sslmode="verify-full") as connection:
            expect(connection.execute("SELECT MAX(item) FROM events").fetchall(), [(3,)])
        try:
            psycopg.connect(address, sslmode="disable").close()
        except psycopg.OperationalError as error:
            expect("requires TLS" in str(error), True)
        else:
            raise Failure("a client without TLS was admitted")
    finally:
        server.end()
