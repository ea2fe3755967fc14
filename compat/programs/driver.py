"""Programs that watch or administer Kafka clusters, as their users run them: driver.py PROGRAM.

Each step prints what the program printed, without what differs from run to run. It must be the same with Apache Kafka.
Only the standard library, because the programs bring packages of their own.
"""

import json
import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))
from launcher import Process

BOOTSTRAP = os.environ["OTTLA_BOOTSTRAP"]
BIN = Path(os.environ["OTTLA_PROGRAM"])
DEADLINE_S = 40

failed = False


# Ottla changes these with a restart (docs/start/differences-from-kafka.md).
READ_ONLY = (
    "config.providers",
    "listeners",
    "listener.security.protocol.map",
    "num.network.threads",
    "sasl.kerberos.kinit.cmd",
)


def normal(value):
    """Sorts lists that brokers return in any order, and leaves out what differs on purpose."""
    if isinstance(value, dict):
        # librdkafka names the connection that answered.
        ignored = {"broker_name"} | ({"readOnly"} if value.get("name") in READ_ONLY else set())
        return {key: normal(one) for key, one in value.items() if key not in ignored}
    if isinstance(value, list):
        items = [normal(one) for one in value]
        items = [one for one in items if not (isinstance(one, dict) and str(one.get("name")).startswith("ottla."))]
        return sorted(items, key=lambda one: json.dumps(one, sort_keys=True))
    return value


def line(text):
    """One line of output, without ports, times, ids and directories."""
    try:
        text = json.dumps(normal(json.loads(text)), sort_keys=True, ensure_ascii=False)
    except ValueError:
        text = " ".join(text.split())
    text = re.sub(r"[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}", "UUID", text)
    text = re.sub(r"\b1\d{12}\b|\b\d{4}-\d\d-\d\dT[\d:.]+Z", "TIME", text)
    text = re.sub(r"\b(127\.0\.0\.1:)?\d{5}\b", "PORT", text)
    return re.sub(r"/[^\s\"',]*/data\b", "DATA", text)


def shown(text, keep=None):
    # librdkafka logs this if a program ends before it has read all events.
    text = "\n".join(one for one in text.splitlines() if "|BGQUEUE|" not in one)
    try:
        return line(json.dumps(json.loads(text)))
    except ValueError:
        pass
    wanted = [one for one in text.splitlines() if one.strip(" ─━┃│┏┓┗┛┡┩└┘┳┻╇┴┬") and (not keep or re.search(keep, one))]
    lines = [line(one) for one in wanted]
    return " ⏎ ".join(sorted(lines))


def run(*args, program=BIN, stdin="", env=None, code=0, **how):
    """Runs the program to its end. Any exit code but the expected one fails the step, with both brokers, too."""
    # Node.js warns about a negative timeout of KafkaJS, with the process ID and the time.
    plain = {"NO_COLOR": "1", "COLUMNS": "200", "TERM": "dumb", "NODE_NO_WARNINGS": "1"}
    ran = subprocess.run(
        [str(program), *args],
        input=stdin, capture_output=True, text=True, timeout=DEADLINE_S, env={**os.environ, **plain, **(env or {})})
    output = f"{shown(ran.stdout + ran.stderr, **how)} ({ran.returncode})"
    if ran.returncode != code:
        raise RuntimeError(f"exit code {ran.returncode}, not {code}: {output}")
    return output


def step(name, action):
    global failed
    try:
        ok, detail = True, action()
    except Exception as e:  # the suite goes on with the next step
        ok, detail = False, f"{type(e).__name__}: {e}".replace("\n", " ")
        failed = True
    print(f"STEP {name} {'ok' if ok else 'fail'} {detail}", flush=True)


def kafka_console():
    """A command line on KafkaJS."""
    def console(*args, **how):
        return run("-b", BOOTSTRAP, *args, **how)

    print("CLIENT kafka-console", console("--version").split()[0])
    records = "".join(json.dumps({"key": str(n), "value": {"n": n}, "headers": {"h": "x"}}) + "\n" for n in range(30))
    step("create", lambda: console("topic:create", "orders", "-p", "3"))
    step("create-again", lambda: console("topic:create", "orders", "-p", "3", code=1, keep="(?i)exists|error"))
    step("produce", lambda: console("produce", "orders", stdin=records))
    step("consume", lambda: console("consume", "orders", "--snapshot", "-g", "console"))
    step("offsets", lambda: console("topic:offsets", "orders"))
    step("offsets-by-time", lambda: console("topic:offsets", "orders", "0"))
    step("offsets-of-group", lambda: console("topic:offsets", "orders", "--group", "console"))
    step("copy", lambda: console("topic:create", "copied", "-p", "1") + console("topic:copy", "orders", "copied"))
    step("list", lambda: console("ls", "--all"))
    step("metadata", lambda: console("metadata"))
    step("topic-config", lambda: console("config", "-r", "topic", "-n", "orders"))
    step("broker-config", lambda: console("config", "-r", "broker", "-n", "1"))
    step("delete", lambda: console("topic:delete", "copied") + console("ls"))


def kafka_util():
    """A command line on librdkafka, with the name `kafka`."""
    home = tempfile.mkdtemp()
    config = Path(home, ".kafka-cli/config.yaml")
    config.parent.mkdir()
    config.write_text(json.dumps({
        "organizations": {"o": {"name": "o", "clusters": {"c": {"bootstrap_servers": BOOTSTRAP}}}},
        "default": {"organization": "o", "cluster": "c"},
    }))

    def kafka(*args, **how):
        return run(*args, env={"HOME": home}, **how)

    print("CLIENT kafka-util", kafka("--version").split()[-2])
    step("test", lambda: kafka("config", "test"))
    step("cluster", lambda: kafka("cluster", "info") + kafka("cluster", "health") + kafka("cluster", "brokers"))
    step("create", lambda: kafka("topic", "create", "refunds", "-p", "2", "-r", "1", "--retention", "7d", "-y"))
    step("create-invalid", lambda: kafka("topic", "create", "refunds", "-r", "5", "-y", code=1))
    step("alter", lambda: kafka("topic", "alter", "refunds", "-p", "4", "--config", "max.message.bytes=2000"))
    step("alter-invalid", lambda: kafka("topic", "alter", "refunds", "--config", "retention.ms=x", code=1))
    step("describe", lambda: kafka("topic", "describe", "refunds"))
    step("list", lambda: kafka("topic", "list"))
    step("produce", lambda: kafka("produce", "refunds", "-V", "one", "-k", "k", "-H", "a:b", "-p", "0"))
    step("consume", lambda: kafka("consume", "refunds", "-b", "-l", "1", "-g", "util", "-O", "json"))
    step("groups", lambda: kafka("group", "list"))
    step("group", lambda: kafka("group", "describe", "console"))
    step("reset-plan", lambda: kafka("group", "reset-offsets", "console", "-t", "orders", "--to-offset", "2"))
    step("reset", lambda: kafka("group", "reset-offsets", "console", "-t", "orders", "--to-offset", "2", "--execute"))
    step("group-after-reset", lambda: kafka("group", "describe", "console"))
    step("offsets", lambda: kafka("topic", "consume-offsets", "orders"))
    step("delete-group", lambda: kafka("group", "delete", "util", "-y") + kafka("group", "list"))
    step("delete", lambda: kafka("topic", "delete", "refunds", "-y") + kafka("topic", "list"))


def kafkatop():
    """A lag monitor."""
    def top(*args, **how):
        return run("--kafka-broker", BOOTSTRAP, "--text", "--poll-period", "1", "--poll-iterations", "1", *args, **how)

    print("CLIENT kafkatop", top("--version").split()[-2])
    step("groups", lambda: top("--summary-json", "--all"))
    step("lag", lambda: top("--all", keep="orders"))
    step("topics", lambda: top("--topicinfo-parts"))
    step("status", lambda: top("--status"))


def collector():
    """The OpenTelemetry Collector with the receiver for Kafka clusters: brokers, topics, partitions and groups."""
    print("CLIENT OpenTelemetry Collector", run("--version").split()[-2])
    directory = Path(tempfile.mkdtemp())
    config, log = directory / "config.yaml", directory / "log"
    config.write_text(json.dumps({
        "receivers": {"kafkametrics": {
            "brokers": [BOOTSTRAP], "scrapers": ["brokers", "topics", "consumers"], "collection_interval": "1s"}},
        "exporters": {"debug": {"verbosity": "detailed"}},
        "service": {
            "telemetry": {"metrics": {"level": "none"}},
            "pipelines": {"metrics": {"receivers": ["kafkametrics"], "exporters": ["debug"]}}},
    }))
    with Process(log, BIN, "--config", f"file:{config}") as process:
        text = process.wait_until("metrics of groups", lambda: complete(log.read_text()), seconds=DEADLINE_S, pause=0.2)
    for metric in ("kafka.brokers", "kafka.topic", "kafka.partition", "kafka.consumer_group"):
        step(metric.replace("kafka.", ""), lambda: points(text, metric))


def nestjs():
    """A framework that sends requests over topics."""
    script = Path(__file__).parents[1] / "node/nestjs/ask.js"
    print("CLIENT NestJS", json.loads((BIN / "@nestjs/microservices/package.json").read_text())["version"])
    step("ask", lambda: run(script, program="node", env={"NODE_PATH": str(BIN)}))


def complete(log):
    """The log, once it has two rounds of metrics about groups: the first may lack some."""
    return log if log.count("kafka.consumer_group.lag_sum") >= 2 else None


def points(log, prefix):
    """The last value of each time series whose name begins so."""
    found, name, labels = {}, None, []
    for one in log.splitlines():
        one = one.strip()
        if one.startswith("-> Name: "):
            name = one.removeprefix("-> Name: ")
        elif one.startswith("NumberDataPoints"):
            labels = []
        elif one.startswith("-> ") and ": Str(" in one or ": Int(" in one:
            labels.append(one.removeprefix("-> "))
        elif one.startswith("Value: ") and name.startswith(prefix):
            found[f"{name}{{{','.join(labels)}}}"] = one.removeprefix("Value: ")
    if not found:
        raise ValueError(f"no metric {prefix}")
    return line(" ".join(f"{series}={value}" for series, value in sorted(found.items())))


PROGRAMS = {
    "kafka-console": kafka_console, "kafka-util": kafka_util, "kafkatop": kafkatop, "collector": collector,
    "nestjs": nestjs}
PROGRAMS[sys.argv[1]]()
sys.exit(failed)
