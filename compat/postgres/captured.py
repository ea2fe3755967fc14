"""Captures tables in each format, and compares pull queries and views of their topics with PostgreSQL's rows."""

import random
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from urllib.parse import urlsplit

import psycopg
from launcher import Failure, free_port, request
from launcher.sql import SqlNode

from .servers import Servers

type Connection = psycopg.Connection[tuple[object, ...]]

TABLES = """
    CREATE TABLE customers (id uuid PRIMARY KEY, name text DEFAULT 'unknown', notes text);
    ALTER TABLE customers ALTER notes SET STORAGE EXTERNAL;
    CREATE TABLE orders (id bigint PRIMARY KEY, customer uuid, amount numeric(20,8) DEFAULT 1, ratio numeric,
        small smallint, weight real, exact float8, paid boolean, day date, opens time, made timestamp,
        rounded timestamp(3), "shippedAt" timestamptz, took interval, details jsonb, raw bytea, tags text[],
        prices numeric(9,2)[], days date[]);
    CREATE TABLE rates (code text, day date, at timestamp, tier numeric, rate int, PRIMARY KEY (code, day, at, tier))"""
# The log has no rows for these statements, so the connectors take new snapshots.
ALTERATIONS = """
    ALTER TABLE customers RENAME name TO swapped; ALTER TABLE customers RENAME notes TO name;
    ALTER TABLE customers RENAME swapped TO notes;
    ALTER TABLE orders ALTER amount TYPE numeric(20,8) USING amount / 2, DROP paid, ADD paid boolean DEFAULT true;
    ALTER TABLE orders ALTER paid DROP DEFAULT"""
CUSTOMER = "md5(%(customer)s::text)::uuid"
# The choices for each column of an order, beside null.
VALUES = {
    "amount": ["19.9", "-0.00000001", "123456789012.12345678"],
    "ratio": ["0.000001", "-12345678901234567890.5", "100"],
    "small": ["-32768"],
    "weight": ["19.99", "NaN"],
    "exact": ["1e300", "-Infinity"],
    "paid": ["t", "f"],
    "day": ["0001-01-01", "2026-03-14"],
    "opens": ["00:00", "23:59:59.999"],
    "made": ["1969-12-31 23:59:59.999999", "9999-12-31 09:26:53.589793"],
    "rounded": ["2026-03-14 09:26:53.589"],
    '"shippedAt"': ["2026-03-14 09:26:53.000001+09", "1900-01-01Z"],
    "took": ["3 days 04:05:06.000007", "-1 second"],
    "details": ['{"channel": "web", "n": [1.50]}'],
    "raw": ["", r"\x00ff"],
    "tags": ["{}", '{"a b",NULL,ü}'],
    "prices": ["{1.5,NULL}"],
    "days": ["{1969-12-31}"],
}
QUERIES = [
    "SELECT CAST(id AS text) AS id, name, notes FROM {customers}",
    """SELECT id, amount, ratio, small, CAST(weight AS text) AS weight, exact, paid, day, opens, made, rounded,
        "shippedAt", made - took AS started, details->>'channel' AS channel, raw, tags, prices, days
        FROM {orders} WHERE made IS NULL OR took IS NULL OR made < '3000-01-01'""",
    "SELECT * FROM {rates}",
    """SELECT c.name, COUNT(o.id) AS n, SUM(o.amount) AS total, MAX(o."shippedAt") AS latest, MAX(o.ratio * 2) AS most
        FROM {customers} c LEFT JOIN {orders} o ON o.customer = c.id GROUP BY c.name""",
]


def formats(registry: str) -> dict[str, dict[str, str]]:
    def converters(name: str, *parts: str) -> dict[str, str]:
        own = {"": name, ".schema.registry.url": registry}
        return {f"{part}.converter{suffix}": value for part in parts for suffix, value in own.items()}

    return {
        "plain": {},
        "iso": {"time.precision.mode": "isostring"},
        "json": converters("org.apache.kafka.connect.json.JsonConverter", "key", "value"),
        "avro": converters("io.confluent.connect.avro.AvroConverter", "key", "value"),
        "registered": converters("io.confluent.connect.json.JsonSchemaConverter", "value"),
    }


def change(source: Connection, chance: random.Random, count: int) -> None:
    columns = ", ".join(VALUES)
    places = ", ".join(f"%(v{number})s" for number in range(len(VALUES)))
    statements = [
        f"INSERT INTO customers VALUES ({CUSTOMER}, %(name)s, repeat(%(code)s, 5000)) ON CONFLICT DO NOTHING",
        f"INSERT INTO orders (id, customer, {columns}) VALUES (%(id)s, {CUSTOMER}, {places}) ON CONFLICT DO NOTHING",
        """INSERT INTO rates VALUES (%(code)s, '1969-12-31', '2026-03-14 09:26:53.589793', %(customer)s * 0.25 + 0.01,
            %(id)s) ON CONFLICT (code, day, at, tier) DO UPDATE SET rate = EXCLUDED.rate""",
    ] * 3 + [
        # The log omits the notes, which are TOASTed.
        f"UPDATE customers SET name = %(name)s WHERE id = {CUSTOMER}",
        f"UPDATE orders SET (customer, {columns}) = ({CUSTOMER}, {places}) WHERE id = %(id)s",
        "UPDATE orders SET id = -id WHERE id = %(id)s AND -id NOT IN (SELECT id FROM orders)",
        f"DELETE FROM customers WHERE id = {CUSTOMER}",
        "DELETE FROM orders WHERE id = %(id)s",
        "DELETE FROM rates WHERE code = %(code)s",
    ]
    for _ in range(count):
        values: dict[str, object] = {f"v{n}": chance.choice([None, *all_]) for n, all_ in enumerate(VALUES.values())}
        values |= {"id": chance.randrange(20), "customer": chance.randrange(6)}
        values |= {"name": chance.choice([None, "", "Ada"]), "code": chance.choice(["a", "b,rate=1", "}ü="])}
        source.execute(chance.choice(statements), values)


def rows(connection: Connection, query: str) -> list[str]:
    return sorted(map(repr, connection.execute(query).fetchall()))


def await_equal(node: SqlNode, ottla: Connection, query: str, expected: list[str]) -> None:
    try:
        node.wait_until(query, lambda: rows(ottla, query) == expected, retry_on=(psycopg.Error,))
    except Exception:
        found = rows(ottla, query)
        only = [[row for row in one if row not in other] for one, other in ((expected, found), (found, expected))]
        raise Failure(f"{query}\nPostgreSQL: {only[0]!s:.3000}\nOttla:      {only[1]!s:.3000}") from None


def tables(servers: Servers, directory: Path) -> None:
    with ExitStack() as cleanup:

        def connect(url: str) -> Connection:
            return cleanup.enter_context(psycopg.connect(url, autocommit=True, cursor_factory=psycopg.ClientCursor))

        connect(servers.postgresql).execute("CREATE DATABASE captured")
        source, chance = connect(f"{servers.postgresql.rpartition('/')[0]}/captured"), random.Random(1)
        source.execute(f"{TABLES}; CREATE PUBLICATION dbz_publication FOR ALL TABLES")
        change(source, chance, 60)
        worker = f"127.0.0.1:{free_port(cleanup)}"
        listeners = {"ottla.sql.postgres.listener": "127.0.0.1:0", "ottla.connect.listener": worker}
        node = SqlNode(servers.node.binary, directory / "captured", cleanup, extra=listeners)
        ottla = connect(node.urls["postgresql"].replace("//", "//ottla@"))
        database = {"hostname": "127.0.0.1", "port": urlsplit(servers.postgresql).port, "user": "ottla"}
        common = {f"database.{name}": str(value) for name, value in (database | {"dbname": "captured"}).items()}
        common["connector.class"] = "io.debezium.connector.postgresql.PostgresConnector"
        pairs, names = [], ("customers", "orders", "rates")
        for prefix, own in formats(node.urls["schema_registry"]).items():
            properties = common | own | {"topic.prefix": prefix, "slot.name": prefix}
            node.retry(prefix, partial(request, "PUT", f"http://{worker}/connectors/{prefix}/config", properties))
            topics = {name: f'"{prefix}.public.{name}"' for name in names}
            for number, query in enumerate(QUERIES):
                original, pull = query.format(**{name: name for name in names}), query.format(**topics)
                await_equal(node, ottla, pull, rows(source, original))
                pairs.append((original, pull))
                if prefix in ("plain", "avro"):
                    ottla.execute(f"CREATE MATERIALIZED VIEW {prefix}_{number} AS {pull}")
                    pairs.append((original, f"SELECT * FROM {prefix}_{number}"))
        for _ in range(2):
            change(source, chance, 200)
            for original, query in pairs:
                await_equal(node, ottla, query, rows(source, original))
        # Compaction does not prevent a replacement, because a table needs only the last event of each row.
        changed = f"{QUERIES[2]} WHERE code <> 'a'"
        ottla.execute("CREATE OR REPLACE MATERIALIZED VIEW plain_2 AS " + changed.format(rates='"plain.public.rates"'))
        await_equal(node, ottla, "SELECT * FROM plain_2", rows(source, changed.format(rates="rates")))
        source.execute(ALTERATIONS)
        for original, query in pairs:
            if "rates" not in original:
                await_equal(node, ottla, query, rows(source, original))
