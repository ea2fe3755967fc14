"""Apache Superset browses the tables of both servers, fetches the data of charts, and draws one of a view."""

import json
import os
import secrets
import shutil
from collections.abc import Iterator
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Any

from launcher import ROOT, Process, free_port, request, run

from .ottla_only import expect
from .programs import CACHE, HERE, INSTALL_S
from .servers import Servers

# Superset omits some of its dependencies, and fails with the latest versions of others.
PACKAGES = "apache-superset==6.1.2 psycopg2-binary rich cachetools flask-caching==2.3.1 flask-limiter<4 setuptools<81"
# Superset does not support the project's version of Python.
PYTHON = "python3.11"
TABLES = ["items", "events", "cheap", "totals"]
COUNT = {"expressionType": "SQL", "sqlExpression": "COUNT(*)", "label": "rows"}


def axis(column: str, grain: str) -> dict[str, str]:
    return {"columnType": "BASE_AXIS", "sqlExpression": column, "label": column, "timeGrain": grain}


def total(column: str) -> dict[str, object]:
    return {"expressionType": "SIMPLE", "aggregate": "SUM", "column": {"column_name": column}, "label": "total"}


CHARTS: list[tuple[str, dict[str, object]]] = [
    ("totals", {"columns": ["item"], "metrics": [total("n")], "filters": [{"col": "item", "op": "IN", "val": [1, 2]}]}),
    ("items", {"columns": [axis("made", "P1M"), "active"], "metrics": [total("price"), COUNT]}),
    ("items", {"columns": ["id", "name", "day"], "filters": [{"col": "name", "op": "ILIKE", "val": "%TEA%"}]}),
    ("events", {"columns": [axis("at", "PT5M"), "item"], "metrics": [COUNT], "series_columns": ["item"]}),
    (
        "events",
        {
            **{"columns": [axis("at", "P1W"), "item"], "metrics": [total("seq")]},
            **{"series_columns": ["item"], "series_limit": 2},
            "filters": [{"col": "at", "op": "TEMPORAL_RANGE", "val": "2025-12-01 : 2026-02-01"}],
        },
    ),
]


def start(directory: Path, password: str, cleanup: ExitStack) -> tuple[str, dict[str, str]]:
    """Returns the URL of its API, and the headers of an administrator."""
    if not (program := CACHE / "superset" / "bin" / "superset").exists():
        run(PYTHON, "-m", "venv", program.parents[1])
        run(program.with_name("pip"), "install", "--quiet", *PACKAGES.split(), timeout=INSTALL_S)
    config, port = directory / "superset_config.py", free_port()
    config.write_text(f"SECRET_KEY = '{secrets.token_hex()}'\nWTF_CSRF_ENABLED = False\n")
    env = {**os.environ, "SUPERSET_HOME": str(directory), "SUPERSET_CONFIG_PATH": str(config), "PYTHONPATH": ""}
    admin = f"fab create-admin --username a --firstname a --lastname a --email a@example.com --password {password}"
    for command in ["db upgrade", admin, "init"]:
        run(program, *command.split(), env=env, timeout=INSTALL_S)
    server = Process(directory / "superset.log", program, "run", "--host", "127.0.0.1", "--port", port, env=env)
    cleanup.enter_context(server.serving(port))
    api = f"http://127.0.0.1:{port}/api/v1"
    token = request("POST", f"{api}/security/login", {"username": "a", "password": password, "provider": "db"})
    return api, {"Authorization": f"Bearer {token['access_token']}"}


def results(api: str, headers: dict[str, str], name: str, url: str) -> Iterator[Any]:
    def call(method: str, path: str, body: object = None) -> Any:
        return request(method, f"{api}/{path}", body, headers=headers)

    get, post = partial(call, "GET"), partial(call, "POST")
    database, datasets = post("database/", {"database_name": name, "sqlalchemy_uri": url})["id"], {}
    yield sorted(get(f"database/{database}/schemas/")["result"])
    listed = get(f"database/{database}/tables/?q=(schema_name:public)")["result"]
    yield [(table["value"], table["type"]) for table in listed if table["value"] in TABLES]
    for table in TABLES:
        described = get(f"database/{database}/table_metadata/?name={table}&schema=public")
        yield [described[part] for part in ["columns", "indexes", "primaryKey"]]
        datasets[table] = post("dataset/", {"database": database, "schema": "public", "table_name": table})["id"]
    for table, query in CHARTS:
        chart = post("chart/data", {"datasource": {"id": datasets[table], "type": "table"}, "queries": [query]})
        yield sorted(map(json.dumps, chart["result"][0]["data"])) or ["no rows", name]
    # Superset's own database rejects two datasets with the same name.
    for dataset in datasets.values():
        call("DELETE", f"dataset/{dataset}")


def draw(api: str, headers: dict[str, str], password: str, database: int) -> None:
    """Saves a bar chart of a materialized view, and opens it in a browser."""
    table = {"database": database, "schema": "public", "table_name": "totals"}
    dataset = request("POST", f"{api}/dataset/", table, headers=headers)["id"]
    form = {"viz_type": "echarts_timeseries_bar", "x_axis": "item", "metrics": [total("n")], "row_limit": 100}
    chart = {"slice_name": "Totals", "datasource_id": dataset, "datasource_type": "table", "params": json.dumps(form)}
    saved = request("POST", f"{api}/chart/", chart | {"viz_type": form["viz_type"]}, headers=headers)["id"]
    directory = Path(shutil.copytree(ROOT / "compat" / "console", CACHE / "browser", dirs_exist_ok=True))
    run("npm", "ci", "--no-audit", "--no-fund", "--prefer-offline", cwd=directory, timeout=INSTALL_S)
    env = {**os.environ, "PASSWORD": password, "CHROMIUM": shutil.which("chromium") or "chromium"}
    script, url = shutil.copy(HERE / "chart.js", directory), api.removesuffix("/api/v1")
    run("node", script, url, saved, CACHE / "chart.png", env=env, timeout=INSTALL_S)


def charts(servers: Servers, directory: Path) -> None:
    with ExitStack() as cleanup:
        password = secrets.token_hex()
        api, headers = start(directory, password, cleanup)
        of = partial(results, api, headers)
        expected = list(of("PostgreSQL", servers.postgresql))
        for ours, theirs in zip(of("Ottla", servers.ottla), expected, strict=True):
            expect(ours, theirs)
        databases = request("GET", f"{api}/database/", headers=headers)["result"]
        draw(api, headers, password, next(one["id"] for one in databases if one["database_name"] == "Ottla"))
