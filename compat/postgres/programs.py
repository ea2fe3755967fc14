"""The output of psql, and of the programs that use pgJDBC, node-postgres and pgx."""

import shutil
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import urlsplit

from launcher import ROOT, run

HERE = Path(__file__).parent
CACHE = ROOT / "target" / "compat" / "postgres"
JDBC_VERSION = "42.7.15"
# The time for a first download or build.
INSTALL_S = 600
PSQL = [
    *[r"\dt", r"\d", r"\dv", r"\dm", r"\di", r"\d items", r"\d events", r"\d cheap", r"\d totals", r"\dt ite*"],
    r"\copy (SELECT * FROM items ORDER BY id) TO STDOUT CSV HEADER",
    r"\copy events (item, seq) TO STDOUT",
    "SELECT * FROM items ORDER BY id; ; SELECT COUNT(*) FROM events",
]


def psql(url: str) -> Iterator[object]:
    for command in PSQL:
        yield command, run("psql", "--no-psqlrc", "--command", command, url)


def jdbc(url: str) -> Iterator[object]:
    jar = CACHE / f"postgresql-{JDBC_VERSION}.jar"
    if not jar.exists():
        artifact = f"-Dartifact=org.postgresql:postgresql:{JDBC_VERSION}"
        run("mvn", "-q", "dependency:copy", artifact, f"-DoutputDirectory={CACHE}", timeout=INSTALL_S)
    address = f"jdbc:postgresql://127.0.0.1:{urlsplit(url).port}/ottla?user=ottla"
    yield from run("java", "-Duser.timezone=UTC", "-cp", jar, HERE / "JdbcClient.java", address).splitlines()


def node(url: str) -> Iterator[object]:
    directory = Path(shutil.copytree(HERE / "node", CACHE / "node", dirs_exist_ok=True))
    run("npm", "install", "--no-audit", "--no-fund", "--prefer-offline", cwd=directory, timeout=INSTALL_S)
    yield from run("node", directory / "client.js", url).splitlines()


def pgx(url: str) -> Iterator[object]:
    run("go", "build", "-o", CACHE / "pgx", ".", cwd=HERE / "go", timeout=INSTALL_S)
    yield from run(CACHE / "pgx", url).splitlines()
