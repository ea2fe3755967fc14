"""Opens the data that each release wrote: `released_data.py DIRECTORY`, which contains `data-COMMIT.tar.zst`."""

import json
import re
import shutil
import sys
import traceback
from collections.abc import Callable, Iterable
from itertools import zip_longest
from pathlib import Path
from typing import Any

from launcher import request, wait_until

from .nodes import OTTLA, Node, require_isolation, run, start_cluster

# The addresses in the samples' properties and metadata.
BROKER, REGISTRY, SQL = "127.0.0.1:44092", "http://127.0.0.1:44081", "http://127.0.0.1:44088"
# The samples age, and must not expire.
RETENTION = {"log.retention.hours": -1, "offsets.retention.minutes": 50_000_000}
# The start of the open window of the table `minutes`.
MINUTE = 1799020800000


def expect(actual: Iterable[object], expected: Iterable[object]) -> None:
    for index, (got, wanted) in enumerate(zip_longest(actual, expected)):
        assert got == wanted, f"item {index} is {got!r}, expected {wanted!r}"


def ottla(command: str, broker: str = BROKER) -> str:
    return run(OTTLA, *command.split(), "--bootstrap-server", broker)


def read(topic: str, layout: str = "%s", *flags: str, broker: str = BROKER) -> list[str]:
    command = ["kcat", "-b", broker, "-Ceq", "-X", "check.crcs=true", "-t", topic, "-f", layout + "\n"]
    return run(*command, *flags).splitlines()


def expect_sequence(topic: str, last: int, broker: str = BROKER) -> None:
    expect(read(topic, "%o %s", broker=broker), (f"{n} {n + 1}" for n in range(last)))


def expect_properties(entity: str, *properties: str) -> None:
    described = ottla(f"kafka-configs --describe {entity}")
    assert set(properties) <= set(described.split()), described


def offsets(group: str, broker: str = BROKER) -> list[tuple[int, int]]:
    """The committed offset and the lag for each partition."""
    rows = [line.split() for line in ottla(f"kafka-consumer-groups --describe --group {group}", broker).splitlines()]
    return [(int(row[3]), int(row[5])) for row in rows if row[:1] == [group]]


def call(url: str, body: object = None) -> Any:
    """Retries while the service is loading its state."""
    method = "GET" if body is None else "POST"
    return wait_until(f"{url} answers", lambda: [request(method, url, body)], retry_on=(OSError,))[0]


def stock() -> dict[str, int]:
    rows = call(f"{SQL}/query", {"ksql": "SELECT * FROM stock;"})
    return dict(row["row"]["columns"] for row in rows if "row" in row)


def records(release: str) -> None:
    expect(sorted(map(int, read("plain"))), sorted([*range(1, 2001)] * 5))
    expect_sequence("small", 200_000)
    expect(read("small", "%s", "-o", "123456", "-c", "1"), ["123457"])
    times = [int(time) for time in read("small", "%T")]
    expect(read("small", "%o", "-o", f"s@{max(times)}", "-c", "1"), [str(times.index(max(times)))])
    expect_properties("--topic small", "segment.bytes=1048576")


def compacted_records(release: str) -> None:
    latest = dict(line.split() for line in read("keyed", "%k %s"))
    prefix = "k" if release == "0e9a028" else ""
    expect(sorted(latest.items()), sorted((f"{prefix}{n % 500}", str(n)) for n in range(149_501, 150_001)))
    expect_properties("--topic keyed", "cleanup.policy=compact")


def group_offsets(release: str) -> None:
    expect(map(sum, zip(*offsets("g1"), strict=True)), [7000, 3000])


def schemas(release: str) -> None:
    stored = call(f"{REGISTRY}/schemas")
    versions = [(entry["subject"], entry["version"], entry["id"]) for entry in stored]
    expect(versions, [("orders-value", 1, 1), ("orders-value", 2, 2), ("p-value", 1, 3)])
    fields = [{"name": "a", "type": "int"}, {"name": "b", "type": "int", "default": 0}]
    if release == "7724af9f":
        fields = [{"name": "id", "type": "long"}, {"name": "n", "type": "int", "default": 0}]
    expect((json.loads(entry["schema"])["fields"] for entry in stored[:2]), [fields[:1], fields])
    assert "int32 a = 1;" in stored[2]["schema"], stored[2]


def sql_table(release: str) -> None:
    """The query continues from its state and offsets: it adds each new row once, and no old row again."""
    other = "milk" if release == "7724af9f" else "jam"
    expect((list(json.loads(row).values()) for row in read("orders")[:3]), [["tea", 2], ["tea", 3], [other, 1]])
    wait_for_stock({"tea": 5, other: 1})
    for change, total in ((100, 105), (-100, 5)):
        request("POST", f"{SQL}/ksql", {"ksql": f"INSERT INTO orders VALUES (9, 'tea', {change});"})
        wait_for_stock({"tea": total, other: 1})


def wait_for_stock(rows: dict[str, int]) -> None:
    wait_until(f"the table contains {rows}", lambda: stock() == rows)


def transactions(release: str) -> None:
    committed, written = list("0123456789") * 5, list("0123456789") * 10
    if release == "7724af9f":
        committed = written = [f"{transaction}-{n}" for transaction in range(0, 10, 2) for n in range(10)]
    expect(read("eo", "%s", "-X", "isolation.level=read_committed"), committed)
    expect(read("eo", "%s", "-X", "isolation.level=read_uncommitted"), written)


def tiered_records(release: str) -> None:
    expect_sequence("tiered", 300_000)
    expect_properties("--topic tiered", "remote.storage.enable=true")


def user_and_quota(release: str) -> None:
    expect_properties("--user ann", "producer_byte_rate=20000.0", "SCRAM-SHA-512=iterations=4096")


def key_index(release: str) -> None:
    expect(read("indexed", "%k %s"), (f"k{n} {n}" for n in range(1, 150_001)))
    expect((int(ottla(f"get indexed k{n}")) for n in (1, 4711, 150_000)), (1, 4711, 150_000))
    expect_properties("--topic indexed", "ottla.key.index=always")


def delayed_records(release: str) -> None:
    expect(read("timed.later", "%k %s"), ["a far", "b soon"])
    wait_until("the overdue record is delivered", lambda: read("timed"))
    waiting = r"timed +1 +0 +2035-03-16T12:52:08"
    wait_until("only the other record waits", lambda: re.search(waiting, ottla("delay list")))
    expect(read("timed", "%k %s"), ["b soon"])
    expect(read("timed.later.dlq"), [])


def audit_log(release: str) -> None:
    events = json.loads(ottla("audit gone --output json"))["events"]
    found = sorted((event["time_ms"], event["operation"], event["principal"], event["outcome"]) for event in events)
    changes = [(1798693345360, "CreateTopics"), (1798693345411, "DeleteTopics")]
    expect(found, ((*change, "User:ANONYMOUS", "success") for change in changes))
    assert "gone" not in ottla("kafka-topics --list").split()


def with_profile(release: str, *arguments: str) -> str:
    return run("env", f"XDG_CONFIG_HOME={Path(release, 'config').absolute()}", OTTLA, *arguments, "--profile", "old")


def profile(release: str) -> None:
    """Only the profile has the addresses of the broker and the SQL server."""
    expect(with_profile(release, "get", "indexed", "k4711").split(), ["4711"])
    assert "STOCK" in with_profile(release, "sql", "-e", "SHOW TABLES;")


def topic_query(release: str) -> None:
    expect(read("fares"), ['{"city":"Oslo","fare":1.50}', '{"city":"Oslo","fare":2.25}'])
    rows = call(f"{SQL}/query", {"ksql": "SELECT SUM(fare), 7/2 FROM fares;"})
    expect((row["row"]["columns"] for row in rows if "row" in row), [[3.75, 3]])


def pull(query: str) -> list[list[Any]]:
    return [row["row"]["columns"] for row in call(f"{SQL}/query", {"ksql": query}) if "row" in row]


def insert(target: str, *values: object) -> None:
    request("POST", f"{SQL}/ksql", {"ksql": f"INSERT INTO {target} VALUES {values!r};"})


def wait_for_rows(query: str, *rows: list[object]) -> None:
    wait_until(f"{query} returns {rows}", lambda: sorted(pull(query)) == list(rows))


def open_window(release: str) -> None:
    """The stored window accepts more records, and counts each of them once."""
    query, start = "SELECT windowstart, n FROM hourly WHERE page = 'home';", 1798761600000
    visits = len(read("visits"))
    expect(pull(query), [[start, visits]])
    for key in range(4):
        insert("visits", key, "home", start + 1000 * key)
    wait_for_rows(query, [start, visits + 4])
    wait_until("the topic has the new count", lambda: json.loads(read("HOURLY")[-1]) == {"N": visits + 4})


def foreign_key_join(release: str) -> None:
    """A change on either side finds the stored row of the other side. The check ends with the original result."""
    query = "SELECT * FROM owned;"
    expect(pull(query), [[7, "first"]])
    insert("pets", 8, 1)
    wait_for_rows(query, [7, "first"], [8, "first"])
    insert("owners", 1, "renamed")
    wait_for_rows(query, [7, "renamed"], [8, "renamed"])
    insert("pets", 7, 2)
    insert("pets", 8, 2)
    wait_for_rows(query)
    wait_until("the topic has both tombstones", lambda: read("OWNED", "%S")[-2:] == ["-1", "-1"])
    insert("owners", 1, "first")
    insert("pets", 7, 1)
    wait_for_rows(query, [7, "first"])


def stored_null_rules(release: str) -> None:
    """The stored query keeps a null with NOT IN, as it did when it was created. A pull query does not."""

    def nulls(topic: str) -> int:
        return sum(json.loads(value)["LINE"] is None for value in read(topic))

    before = nulls("calls")
    expect([nulls("OTHERS")], [before])
    for line in ("'x'", "NULL"):
        request("POST", f"{SQL}/ksql", {"ksql": f"INSERT INTO calls VALUES (1, {line}, {MINUTE + 4000});"})
    wait_until("the query keeps the new null", lambda: nulls("OTHERS") == before + 1)
    expect(pull("SELECT line FROM others WHERE line = 'x';"), [])
    expect(pull("SELECT line FROM calls WHERE line NOT IN ('x', 'a', 'later');"), [])


def final_window(release: str) -> None:
    """The stored window counts one more record, and is emitted once when it closes, also across a restart."""

    def counts() -> list[int]:
        # The key ends with the window start in binary, so only the value is read.
        return [json.loads(value)["N"] for value in read("MINUTES")]

    if not any(json.loads(value)["LINE"] == "later" for value in read("calls")):
        expect(counts(), [])
        insert("calls", 1, "a", MINUTE + 5000)
        # The watermark follows the slowest partition.
        for partition in "01":
            later = json.dumps({"LINE": "later", "TS": MINUTE + 300_000})
            run("kcat", "-b", BROKER, "-P", "-t", "calls", "-p", partition, stdin=later + "\n")
    wait_until("the window is emitted", lambda: 4 in counts())
    # The other row is that of the line x, which stored_null_rules has added.
    wait_until("each closed window is emitted once", lambda: sorted(counts()) == [1, 4])
    expect(pull("SELECT windowstart, n FROM minutes WHERE line = 'a';"), [[MINUTE, 4]])


def schema_context(release: str) -> None:
    """ID 1 is another schema in the context than outside it."""
    stored = call(f"{REGISTRY}/subjects/:.east:pay-value/versions/1")
    expect((stored["subject"], stored["id"]), (":.east:pay-value", 1))
    for query, is_same in (("?subject=:.east:pay-value", True), ("", False)):
        schema = json.loads(call(f"{REGISTRY}/schemas/ids/1{query}")["schema"])
        assert (schema == json.loads(stored["schema"])) == is_same, schema
    expect(json.loads(stored["schema"])["fields"], [{"name": "payee", "type": "int"}])


def views(release: str) -> None:
    takings = [("cup", 5.75), ("jar", 1.0), ("pot", 9.0)]
    expect(sorted((row[0], float(row[1])) for row in pull("SELECT * FROM takings;")), takings)
    expect([len(pull("SELECT * FROM podium;")), len(read("lines"))], [2, 100])


def appends(release: str) -> None:
    run("kcat", "-b", BROKER, "-P", "-t", "small", stdin="200001\n")
    expect_sequence("small", 200_001)


def backup(release: str) -> None:
    location, broker = f"{release}/backup", "127.0.0.1:25011"
    run(OTTLA, "backup", "verify", location)
    [node] = start_cluster(1, {"listeners": f"PLAINTEXT://{broker}", **RETENTION})
    try:
        ottla(f"restore {location}", broker)
        expect_sequence("saved", 1000, broker)
        expect(offsets("gs", broker), [(200, 800)])
    finally:
        node.stop()
        shutil.rmtree(node.directory)


# The commit of each release, and what its sample contains in addition to those before it.
RELEASES: dict[str, list[Callable[[str], None]]] = {
    "0e9a028": [records, compacted_records, group_offsets],
    "7724af9f": [schemas, sql_table, transactions, tiered_records, user_and_quota],
    "9c7db9cf": [key_index],
    "dc9df425": [delayed_records],
    "7e6ff98f": [audit_log, profile, topic_query],
    "ba7f1b76": [open_window, foreign_key_join],
    "1bde49d5": [stored_null_rules, final_window, schema_context],
    "cb05c31d": [views],
}


def passes(release: str, context: str, check: Callable[[str], None]) -> bool:
    try:
        check(release)
    except Exception:
        print(f"    FAILED {release} {context}: {check.__name__}\n{traceback.format_exc()}", flush=True)
        return False
    print(f"    ok     {release} {context}: {check.__name__}", flush=True)
    return True


def main(samples: Path) -> int:
    require_isolation()
    archives = {release: samples / f"data-{release}.tar.zst" for release in RELEASES}
    if different := set(archives.values()) ^ set(samples.glob("data-*.tar.zst")):
        sys.exit(f"samples that are missing or not listed in RELEASES: {', '.join(sorted(map(str, different)))}")
    checks, results = [], []
    for release, added in RELEASES.items():
        checks += added
        node = Node(release)
        node.directory.mkdir()
        run("tar", "--no-same-owner", "-xf", str(archives[release]), cwd=node.directory)
        node.configure(RETENTION)
        for context, selected in (("opened", checks), ("restarted", [*checks, appends])):
            node.start()
            results += [passes(release, context, check) for check in selected]
            node.stop()
        errors = re.findall(r".*(?: ERROR |panicked).*", node.log.read_text())
        if errors:
            print(f"    FAILED {release}: the node logged {errors[0]}")
            results.append(False)
        if Path(release, "backup").exists():
            results.append(passes(release, "restored", backup))
    print(f"test result: {'ok' if all(results) else 'FAILED'}. {sum(results)} passed; {results.count(False)} failed")
    return int(not all(results))


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1])))
