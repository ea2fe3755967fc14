"""ClickHouse's engine (chDB) behind the part of its HTTP interface that connectors use.

Arguments: the port, the directory of the data, and the engine for tables that ask for KeeperMap. KeeperMap itself uses ClickHouse's
in-memory test Keeper. EmbeddedRocksDB also has one row for each key, and survives a crash.
The response to every third insert with a token is lost, as if the connection broke.
"""

import base64
import glob
import importlib.util
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qsl, urlsplit

LOGINS = ["Basic " + base64.b64encode(user + b":sharp & short").decode() for user in (b"admin", b"shop")]
OF_HTTP = {"query", "wait_end_of_query"}
LOST = 3
CONFIG = """<clickhouse>
  <zookeeper><implementation>testkeeper</implementation></zookeeper>
  <keeper_map_path_prefix>/tables</keeper_map_path_prefix>
</clickhouse>"""


def engine():
    package = importlib.util.find_spec("chdb").submodule_search_locations[0]
    spec = importlib.util.spec_from_file_location("_chdb", glob.glob(f"{package}/_chdb*.so")[0])
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


Path(f"{sys.argv[2]}.xml").write_text(CONFIG)
CLICKHOUSE = engine().connect(f"{sys.argv[2]}?config-file={sys.argv[2]}.xml")
LOCK = threading.Lock()
INSERTS = [0]


def run(statement):
    result = CLICKHOUSE.query(statement, "TabSeparated")
    return result.bytes() if result else b""


def run_with(settings: dict[str, str], statement: str) -> bytes:
    """As on a server, settings apply to one request only."""
    try:
        for name, value in settings.items():
            run(f"SET {name} = '{value}'")
        return run(statement)
    finally:
        for name in settings:
            run(f"SET {name} = DEFAULT")


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self):
        if "Content-Length" not in self.headers:
            return self.answer(411, b"Code: 381. DB::Exception: no Content-Length. (HTTP_LENGTH_REQUIRED)")
        body = self.rfile.read(int(self.headers["Content-Length"])).decode()
        if self.headers.get("Authorization") not in LOGINS:
            return self.answer(403, b"Code: 516. DB::Exception: Authentication failed. (AUTHENTICATION_FAILED)")
        parameters = dict(parse_qsl(urlsplit(self.path).query))
        query = parameters["query"]
        if "KeeperMap" in query and sys.argv[3] == "EmbeddedRocksDB":
            query = query.split("KeeperMap")[0] + "EmbeddedRocksDB PRIMARY KEY `key`"
        try:
            with LOCK:
                settings = {name: value for name, value in parameters.items() if name not in OF_HTTP}
                answer = run_with(settings, f"{query}\n{body}")
                INSERTS[0] += "insert_deduplication_token" in parameters
                is_lost = "insert_deduplication_token" in parameters and INSERTS[0] % LOST == 0
        except Exception as error:
            return self.answer(500, str(error).encode())
        if is_lost:
            self.close_connection = True
            return None
        return self.answer(200, answer)

    def answer(self, status, body):
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
