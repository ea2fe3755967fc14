"""The official Python client of the Model Context Protocol with `ottla mcp`. The steps are in ../README.md.

OTTLA is the binary. OTTLA_REGISTRY is the address of a schema registry, if there is one.
"""

import json
import os
from importlib.metadata import version

import anyio
from mcp import Client, MCPError, StdioServerParameters

import scenario
from scenario import BOOTSTRAP, PREFIX, step

OTTLA, REGISTRY = os.environ["OTTLA"], os.environ.get("OTTLA_REGISTRY")
TOPIC, GROUP = f"{PREFIX}-orders", f"{PREFIX}-kitchen"
READS = ["describe_cluster", "check_cluster", "list_acls", "list_topics", "describe_topic", "describe_topic_config",
         "read_records", "get_record", "list_groups", "describe_group"]
SEARCHES = ["search_schemas", "get_schema"]
WRITES = ["create_topic", "alter_topic_config", "produce_records", "delete_topic", "reset_group_offsets"]


def session(use, *flags, mode="auto"):
    """Starts `ottla mcp`, and runs `use` with a client of it."""
    async def run():
        server = StdioServerParameters(command=OTTLA, args=["mcp", "--bootstrap-server", BOOTSTRAP, *flags])
        async with Client(server, mode=mode, read_timeout_seconds=scenario.DEADLINE_S) as client:
            return await use(client)
    return anyio.run(run)


async def call(client, tool, **arguments):
    """Calls a tool that must succeed. The text has the same data as the structured content."""
    result = await client.call_tool(tool, arguments)
    assert not result.is_error, f"{tool}: {result.content[0].text}"
    data = dict(result.structured_content)
    assert "\n".join(data.pop("notes")) == result.content[0].text and json.loads(result.content[1].text) == data
    return result.structured_content


async def confirmed(client, tool, **arguments):
    """Previews a destructive tool, and executes the preview."""
    shown = await call(client, tool, **arguments)
    assert not shown["executed"] and shown["summary"], shown
    return await call(client, tool, **arguments, plan=shown["plan"])


def connect(mode, expected):
    async def use(client):
        tools = (await client.list_tools()).tools
        names = {tool.name for tool in tools}
        assert names >= set(READS) and not names & set(WRITES), names
        assert all(tool.annotations.read_only_hint for tool in tools)
        assert client.protocol_version == expected, client.protocol_version
        assert client.server_info.name == "ottla" and "data" in client.instructions
        return f"{client.protocol_version}, {len(tools)} tools"
    return session(use, mode=mode)


def write():
    async def use(client):
        hints = {tool.name: tool.annotations for tool in (await client.list_tools()).tools}
        assert set(hints) >= set(READS + WRITES), list(hints)
        assert hints["delete_topic"].destructive_hint and not hints["produce_records"].destructive_hint
        await call(client, "create_topic", topic=TOPIC, partitions=2, configs={"retention.ms": "7d"})
        altered = await confirmed(client, "alter_topic_config", topic=TOPIC, set={"max.message.bytes": "2MiB"})
        assert altered["set"] == {"max.message.bytes": "2097152"}, altered
        records = [{"key": f"key-{i}", "value": f"value-{i}", "partition": i % 2} for i in range(50)]
        written = (await call(client, "produce_records", topic=TOPIC, records=records))["written"]
        return f"{len(written)} records"
    return session(use, "--allow-writes")


def read():
    async def use(client):
        described = await call(client, "describe_topic", topic=TOPIC)
        assert [p["end_offset"] for p in described["partitions"]] == [25, 25], described
        assert described["configs"] == {"retention.ms": "604800000", "max.message.bytes": "2097152"}, described
        config = await call(client, "describe_topic_config", topic=TOPIC, contains="retention.ms")
        found = next(p for p in config["properties"] if p["name"] == "retention.ms")
        assert found["synonyms"][0]["source"] == "DYNAMIC_TOPIC_CONFIG", found
        assert TOPIC in [t["name"] for t in (await call(client, "list_topics", contains=PREFIX))["topics"]]
        seen, arguments = [], {"from": "earliest"}
        while arguments:
            page = await call(client, "read_records", topic=TOPIC, limit=20, **arguments)
            seen += [record["value"]["text"] for record in page["records"]]
            arguments = {"next": page["next"]} if page["next"] else None
        assert sorted(seen) == sorted(f"value-{i}" for i in range(50)), seen
        found = await call(client, "read_records", topic=TOPIC, contains="VALUE-17")
        assert [r["key"]["text"] for r in found["records"]] == ["key-17"], found
        return f"{len(seen)} records in pages"
    return session(use)


def groups():
    async def use(client):
        moves = {"group": GROUP, "topics": [TOPIC], "to": "offset", "offset": 20}
        shown = await call(client, "reset_group_offsets", **moves)
        assert not shown["executed"] and [m["to"] for m in shown["moves"]] == [20, 20], shown
        wrong = await client.call_tool("reset_group_offsets", moves | {"plan": "0"})
        assert wrong.is_error, "a plan that was not shown was carried out"
        assert (await call(client, "reset_group_offsets", **moves, plan=shown["plan"]))["executed"]
        group = await call(client, "describe_group", group=GROUP)
        assert group["total_lag"] == 10 and group["lag_seconds"] is not None, group
        assert GROUP in [g["group"] for g in (await call(client, "list_groups", contains=PREFIX))["groups"]]
        return f"lag {group['total_lag']} records, {group['lag_seconds']} s"
    return session(use, "--allow-writes")


def cluster():
    async def use(client):
        described = await call(client, "describe_cluster")
        assert described["offline"] == 0 and len(described["brokers"]) == 1, described
        findings = (await call(client, "check_cluster"))["findings"]
        assert all(finding["remedy"]["how"] for finding in findings), findings
        return f"{len(findings)} findings"
    return session(use)


def errors():
    async def use(client):
        unknown = await client.call_tool("describe_topic", {"topic": f"{PREFIX}-none"})
        assert unknown.structured_content["error"]["code"] == "UNKNOWN_TOPIC_OR_PARTITION", unknown
        acls = await client.call_tool("list_acls", {})
        assert acls.structured_content["error"]["code"] == "SECURITY_DISABLED", acls
        assert (await client.call_tool("read_records", {"topic": TOPIC, "limit": 0})).is_error
        try:
            await client.call_tool("delete_topic", {"topic": TOPIC})
        except MCPError as error:
            return f"without --allow-writes: {error}"
        raise AssertionError("a tool that was not offered was called")
    return session(use)


def schemas():
    from confluent_kafka import Producer
    from confluent_kafka.schema_registry import SchemaRegistryClient
    from confluent_kafka.schema_registry.avro import AvroSerializer
    from confluent_kafka.serialization import MessageField, SerializationContext

    fields = [{"name": "id", "type": "long"}, {"name": "city", "type": "string"}]
    schema = json.dumps({"type": "record", "name": "Order", "fields": fields})
    serialize = AvroSerializer(SchemaRegistryClient({"url": REGISTRY}), schema)
    order = {"id": 7, "city": "Genoa"}
    producer = Producer({"bootstrap.servers": BOOTSTRAP})
    producer.produce(TOPIC, serialize(order, SerializationContext(TOPIC, MessageField.VALUE)), partition=0)
    assert producer.flush(scenario.DEADLINE_S) == 0

    async def use(client):
        assert {tool.name for tool in (await client.list_tools()).tools} >= set(READS + SEARCHES)
        read = (await call(client, "read_records", topic=TOPIC, limit=1, contains="genoa"))["records"]
        assert read[0]["value"]["json"] == order, read
        assert (await call(client, "search_schemas", contains=TOPIC))["subjects"] == [f"{TOPIC}-value"]
        found = await call(client, "get_schema", subject=f"{TOPIC}-value")
        assert json.loads(found["schema"])["name"] == "Order" and found["type"] == "AVRO", found
        return f"id {read[0]['value']['schema_id']}"
    return session(use, "--schema-registry", REGISTRY)


def delete():
    async def use(client):
        await confirmed(client, "delete_topic", topic=TOPIC)
        assert (await client.call_tool("describe_topic", {"topic": TOPIC})).is_error
    return session(use, "--allow-writes")


def main():
    scenario.client("mcp (Python)", version("mcp"))
    step("mcp-stateless", lambda: connect("auto", "2026-07-28"))
    step("mcp-initialize", lambda: connect("legacy", "2025-11-25"))
    step("mcp-write", write)
    step("mcp-read", read)
    step("mcp-groups", groups)
    step("mcp-cluster", cluster)
    step("mcp-errors", errors)
    if REGISTRY:
        step("mcp-schemas", schemas)
    step("mcp-delete", delete)
    scenario.finish()


main()
