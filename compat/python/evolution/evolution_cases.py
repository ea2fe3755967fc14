"""Generates pairs of compatible schemas with records, and reads the records with each format's own library.

A pair combines several changes, each in a field of its own at a random position. A renamed field ends with `_renamed`,
and a new one with `_added`.
"""

import base64
import io
import json
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from decimal import Decimal
from random import Random
from typing import Annotated, Any, Literal

import fastavro
import jsonschema
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory, struct_pb2, text_format
from pydantic import BaseModel, ConfigDict, Field, create_model

CHANGES_PER_PAIR = 7
ABSENT = object()


@dataclass(frozen=True)
class Change:
    """The old and new type of a field. `values` fit both, `wider` only the new type, and `unfit` no old SQL column."""

    name: str
    old: Any
    new: Any
    values: Sequence[Any]
    wider: Sequence[Any] = ()
    unfit: Sequence[Any] = ()
    is_renamed: bool = False
    # Sinks report such records, and SQL cannot infer columns from them.
    is_recursive: bool = False

    def field(self, index: int, version: int) -> str:
        suffix = "_added" if self.old is ABSENT else "_renamed" if self.is_renamed and version else ""
        return f"f{index}{suffix}"


@dataclass(frozen=True)
class Slot:
    """A changed field in one version: at the top level, in a struct, or in the structs of an array or a map."""

    index: int
    name: str
    type: Any
    position: str


@dataclass(frozen=True)
class Branch:
    """A value of a JSON union, with the indexes of the branches that it is valid for."""

    indexes: list[int]
    value: Any


@dataclass(frozen=True)
class Version:
    text: str
    encode: Callable[[dict[str, Any]], bytes]
    decode: Callable[[bytes], Any]


def logical(name: str) -> dict[str, Any]:
    return {"type": "long", "logicalType": name}


def decimal(precision: int, scale: int) -> dict[str, Any]:
    return {"type": "bytes", "logicalType": "decimal", "precision": precision, "scale": scale}


def record(name: str, **fields: Any) -> dict[str, Any]:
    return {"type": "record", "name": name, "fields": [{"name": n, "type": t} for n, t in fields.items()]}


def enum(*symbols: str) -> dict[str, Any]:
    return {"type": "enum", "name": "TColor", "symbols": list(symbols)}


INTS = [2, -7, 0, 2**31 - 1, -(2**31)]
TEXTS = ["tea", "", 'é"\n']
TIMES = [datetime(2026, 1, 1, 1, 2, 3, 4000, UTC), datetime(1969, 7, 20, tzinfo=UTC)]
AVRO = [
    Change("int to long", "int", "long", INTS, unfit=[2**40]),
    Change("int to double", "int", "double", INTS, unfit=[0.5]),
    Change("float to double", "float", "double", [1.5], [0.1]),
    Change("string to bytes", "string", "bytes", TEXTS, unfit=[b"\xff"]),
    Change("bytes to string", "bytes", "string", TEXTS),
    Change("milliseconds to microseconds", logical("timestamp-millis"), logical("timestamp-micros"), TIMES),
    Change("decimal scale", decimal(9, 2), decimal(11, 4), [Decimal("-1.25")], unfit=[Decimal("1.2567")]),
    Change("alias", "string", "string", TEXTS, is_renamed=True),
    Change("alias and promotion", "int", "long", INTS, is_renamed=True),
    Change("nullable", "int", ["null", "int"], INTS, [None]),
    Change("to union", "int", ["string", "int"], INTS, unfit=["tea"]),
    Change("promotion in union", ["null", "int", "string"], ["null", "string", "long"], [*INTS, "tea", None]),
    Change("record to union", record("TA", a="int"), [record("TB", b="int"), record("TA", a="int")], [{"a": 1}]),
    Change("new symbol", enum("RED"), enum("BLUE", "RED"), ["RED"], ["BLUE"]),
    Change("new field", ABSENT, ["null", "string"], TEXTS),
    Change("removed field", "string", ABSENT, TEXTS),
    Change(
        "new tree",
        ABSENT,
        ["null", record("TTree", next=["null", "TTree"])],
        [{"next": {"next": None}}],
        is_recursive=True,
    ),
]


def avro(slots: list[Slot]) -> Version:
    schema = record("Row", id="int")
    for slot in slots:
        field = {"name": slot.name, "type": slot.type}
        if slot.name.endswith("_added"):
            field["default"] = None
        if slot.name.endswith("_renamed"):
            field["aliases"] = [slot.name.removesuffix("_renamed")]
        inner = record(f"T{slot.index}", id="int")
        (schema if slot.position == "top" else inner)["fields"] += [] if slot.type is ABSENT else [field]
        outer = {
            "struct": ["null", inner],
            "array": {"type": "array", "items": inner},
            "map": {"type": "map", "values": inner},
        }
        if slot.position != "top":
            schema["fields"].append({"name": f"p{slot.index}", "type": outer[slot.position]})
    parsed = fastavro.parse_schema(schema)

    def encode(row: dict[str, Any]) -> bytes:
        out = io.BytesIO()
        fastavro.schemaless_writer(out, parsed, row)
        return out.getvalue()

    return Version(json.dumps(schema), encode, lambda data: fastavro.schemaless_reader(io.BytesIO(data), parsed, None))


INT32, INT64, STRING = "type: TYPE_INT32", "type: TYPE_INT64", "type: TYPE_STRING"
ONEOF, REPEATED = " oneof_index: 0", " label: LABEL_REPEATED"
PROTOBUF = [
    Change("int32 to int64", INT32, INT64, INTS, unfit=[2**40]),
    Change("int32 to uint32", INT32, "type: TYPE_UINT32", [0, 7], unfit=[2**32 - 1]),
    Change("sint32 to sint64", "type: TYPE_SINT32", "type: TYPE_SINT64", INTS, unfit=[-(2**63)]),
    Change("repeated promotion", INT32 + REPEATED, INT64 + REPEATED, [INTS, []], unfit=[[1, 2**40]]),
    Change("string to bytes", STRING, "type: TYPE_BYTES", TEXTS, unfit=[b"\xff"]),
    Change("rename", STRING, STRING, TEXTS, is_renamed=True),
    Change("rename and promotion", INT32, INT64, INTS, is_renamed=True),
    Change("into oneof", INT32, INT32 + ONEOF, INTS),
    Change("out of oneof", STRING + ONEOF, STRING, TEXTS),
    Change("rename in oneof", STRING + ONEOF, STRING + ONEOF, TEXTS, is_renamed=True),
    Change("new field", ABSENT, STRING, TEXTS),
    Change("removed field", STRING, ABSENT, TEXTS),
    Change(
        "new Struct",
        ABSENT,
        'type: TYPE_MESSAGE type_name: ".google.protobuf.Struct"',
        [{"a": [1]}, None],
        is_recursive=True,
    ),
]


def protobuf(slots: list[Slot]) -> Version:
    file = descriptor_pb2.FileDescriptorProto(
        name="row.proto", syntax="proto3", dependency=[struct_pb2.DESCRIPTOR.name]
    )

    def add(message: Any, name: str, number: int, definition: str) -> Any:
        field = text_format.Merge(definition, message.field.add(name=name, number=number, label="LABEL_OPTIONAL"))
        if field.HasField("oneof_index"):
            field.oneof_index = len(message.oneof_decl)
            message.oneof_decl.add(name=f"oneof{number}")
        return message

    root = add(file.message_type.add(name="Row"), "id", 1, INT32)
    for slot in slots:
        parent, number = root, slot.index + 2
        if slot.position != "top":
            parent = add(file.message_type.add(name=f"T{slot.index}"), "id", 1, INT32)
            outer = f'type: TYPE_MESSAGE type_name: ".{parent.name}"'
            if slot.position == "map":
                entry = root.nested_type.add(name=f"P{slot.index}Entry", options={"map_entry": True})
                add(add(entry, "key", 1, STRING), "value", 2, outer)
                outer = f'type: TYPE_MESSAGE type_name: ".Row.{entry.name}"'
            add(root, f"p{slot.index}", number, outer + ("" if slot.position == "struct" else REPEATED))
        if slot.type is not ABSENT:
            add(parent, slot.name, number, slot.type)
    pool = descriptor_pool.DescriptorPool()
    pool.AddSerializedFile(struct_pb2.DESCRIPTOR.serialized_pb)
    pool.Add(file)
    row_class = message_factory.GetMessageClass(pool.FindMessageTypeByName("Row"))

    def encode(row: dict[str, Any]) -> bytes:
        text = json.dumps(row, default=lambda data: base64.b64encode(data).decode())
        return bytes(json_format.Parse(text, row_class()).SerializeToString())

    return Version(
        base64.b64encode(file.SerializeToString()).decode(), encode, lambda data: plain(row_class.FromString(data))
    )


def plain(value: Any) -> Any:
    """A Protobuf value as dictionaries and lists."""
    if hasattr(value, "DESCRIPTOR"):
        if value.DESCRIPTOR.name == "Struct":
            return json_format.MessageToDict(value)
        fields = [
            field.name for field in value.DESCRIPTOR.fields if not field.has_presence or value.HasField(field.name)
        ]
        return {name: plain(getattr(value, name)) for name in fields}
    if hasattr(value, "items"):
        return {key: plain(item) for key, item in value.items()}
    return value if isinstance(value, int | str | bytes) else [plain(item) for item in value]


class Closed(BaseModel):
    # A new property is compatible only in a closed object.
    model_config = ConfigDict(extra="forbid")


class Paid(Closed):
    k: Literal["paid"]
    n: int


class Refund(Closed):
    k: Literal["refund"]
    n: float


class Voided(Closed):
    k: Literal["voided"]
    reason: str


class Tree(Closed):
    children: list[Tree]


EVENTS = [{"k": "refund", "n": 9}, {"k": "refund", "n": 9.75}, {"k": "paid", "n": 9}]
BY_KIND = Field(discriminator="k")
PYDANTIC = [
    Change("int to float", int, float, INTS, unfit=[0.5]),
    Change("optional", int, int | None, INTS, [None]),
    Change("to union", int, str | int, INTS, unfit=["tea"]),
    Change("to Any", int, Any, INTS, unfit=[{"a": 1}]),
    Change("reordered union", int | str, str | int, [7, "tea"]),
    Change("optional enumeration", Literal["a", "b"], Literal["a", "b"] | None, ["a", "b"], [None]),
    Change("literal gains a value", Literal["a"], Literal["a", "b"], ["a"], ["b"]),
    Change("dictionary", dict[str, int], dict[str, float], [{"a": 1, "b": 2}], unfit=[{"a": 0.5}]),
    Change("dictionary of Any", dict[str, Any], dict[str, Any] | None, [{"a": 1, "b": [True], "c": "tea"}]),
    Change("dictionary of models", dict[str, Paid], dict[str, Paid | None], [{"a": EVENTS[2]}]),
    Change("discriminator", Annotated[Paid | Refund, BY_KIND], Annotated[Paid | Refund | Voided, BY_KIND], EVENTS),
    Change("new first branch", Paid | Refund, Voided | Paid | Refund, EVENTS),
    Change("model to union", Refund, Paid | Refund, EVENTS[:2]),
    Change("new Any", ABSENT, Any, [1, {"a": [2**70]}, "tea"]),
    Change("new list", ABSENT, list, [[1, "tea"]]),
    Change("new tuple", ABSENT, tuple[int, str], [[1, "tea"]]),
    Change("new tree", ABSENT, Tree, [{"children": [{"children": []}]}]),
]


def pydantic(slots: list[Slot]) -> Version:
    fields: dict[str, Any] = {"id": (int, ...)}
    for slot in slots:
        default = None if slot.name.endswith("_added") else ...
        own: dict[str, Any] = {} if slot.type is ABSENT else {slot.name: (slot.type, default)}
        inner: Any = create_model(f"T{slot.index}", __base__=Closed, id=(int, ...), **own)
        outer = {"struct": inner | None, "array": list[inner], "map": dict[str, inner]}
        fields |= own if slot.position == "top" else {f"p{slot.index}": (outer[slot.position], ...)}
    schema = create_model("Row", __base__=Closed, **fields).model_json_schema()

    def decode(data: bytes) -> Any:
        jsonschema.Draft202012Validator(schema).validate(json.loads(data))
        return json.loads(data)

    return Version(json.dumps(schema), lambda row: json.dumps(row).encode(), decode)


def with_branches(root: Any, schema: Any, value: Any) -> Any:
    """Marks the values of unions with the branches that `jsonschema` accepts them for."""
    if not isinstance(schema, dict) or value is None:
        return value
    if "$ref" in schema:
        return with_branches(root, root["$defs"][schema["$ref"].rsplit("/", 1)[1]], value)
    branches = [branch for branch in schema.get("anyOf", []) + schema.get("oneOf", []) if branch != {"type": "null"}]
    if len(branches) == 1:
        return with_branches(root, branches[0], value)
    if branches:
        validator = jsonschema.Draft202012Validator(root)
        return Branch(
            [i for i, branch in enumerate(branches) if validator.evolve(schema=branch).is_valid(value)], value
        )
    if isinstance(value, dict):
        properties, rest = schema.get("properties", {}), schema.get("additionalProperties")
        return {name: with_branches(root, properties.get(name, rest), item) for name, item in value.items()}
    return [with_branches(root, schema.get("items"), item) for item in value] if isinstance(value, list) else value


FORMATS = {"AVRO": (AVRO, avro), "PROTOBUF": (PROTOBUF, protobuf), "JSON": (PYDANTIC, pydantic)}


@dataclass(frozen=True)
class Record:
    """Its `id` field is its offset."""

    version: int
    data: bytes
    framing: str
    is_unfit: bool


class Case:
    """Two versions and their records. `sql_version` is the latest version when the stream is created."""

    def __init__(self, seed: int, only: int | None = None) -> None:
        self.format, self.sql_version = list(FORMATS)[seed % 3], seed // 3 % 2
        self.random = Random(seed)
        catalog, define = FORMATS[self.format]
        catalog = [change for change in catalog if not (change.is_recursive and self.sql_version)]
        changes = self.random.sample(catalog, CHANGES_PER_PAIR)
        self.changes = [(change, self.random.choice(["top", "top", "struct", "array", "map"])) for change in changes]
        if only is not None:
            self.changes = [self.changes[only]]
        self.versions = [define(self.slots(version)) for version in (0, 1)]
        unfit = [(1, index) for index, (change, _) in enumerate(self.changes) if change.unfit]
        # Producers of the old version continue after the change.
        plan = [(0, -1)] * 3 + [(1, -1)] * 4 + unfit + [(0, -1)]
        self.records = [self.record(offset, *step) for offset, step in enumerate(plan)]

    def slots(self, version: int) -> list[Slot]:
        return [
            Slot(index, change.field(index, version), change.new if version else change.old, position)
            for index, (change, position) in enumerate(self.changes)
        ]

    def record(self, offset: int, version: int, unfit: int) -> Record:
        row: dict[str, Any] = {"id": offset}
        for slot, (change, _) in zip(self.slots(version), self.changes, strict=True):
            values = change.unfit if slot.index == unfit else [*change.values, *(change.wider if version else [])]
            value = self.random.choice(values)
            if slot.type in ("bytes", "type: TYPE_BYTES") and isinstance(value, str):
                value = value.encode()
            own = {} if slot.type is ABSENT else {slot.name: value}
            inner = {"id": offset} | own
            outer = {"struct": inner, "array": [inner, inner], "map": {"key": inner}}
            row |= own if slot.position == "top" else {f"p{slot.index}": outer[slot.position]}
        framing = self.random.choice(["prefix", "ID header", "GUID header"]) if offset in (1, 4, 5) else "prefix"
        return Record(version, self.versions[version].encode(row), framing, unfit >= 0)

    def expected(self, record: Record, union_version: int | None) -> Any:
        """What the library reads. JSON unions have the branches of `union_version`."""
        value = self.versions[record.version].decode(record.data)
        if self.format != "JSON" or union_version is None:
            return value
        schema = json.loads(self.versions[union_version].text)
        return with_branches(schema, schema, value)

    def __str__(self) -> str:
        changes = ", ".join(f"f{i}: {change.name} ({position})" for i, (change, position) in enumerate(self.changes))
        return f"{self.format}, stream on version {self.sql_version + 1}; {changes}"
