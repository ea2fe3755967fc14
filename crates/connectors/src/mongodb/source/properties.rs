//! The properties of `MongoSourceConnector`, with the names and defaults of MongoDB's Java connector.

use std::sync::LazyLock;

use ottla_connect_api::config::ConfigType::{Boolean, Class, Int, Long, String as Text};
use ottla_connect_api::config::Importance::{High, Low, Medium};
use ottla_connect_api::config::Valid::{Any, AtLeast, OneOf, Regex};
use ottla_connect_api::config::{ConfigKey, Unserved, key, no_effect};

use crate::mongodb::properties as common;

pub(super) const DATABASE: ConfigKey =
    key("database", Text, Some(""), Any, Medium, "The database whose changes are read. By default all databases are.");
pub(super) const COLLECTION: ConfigKey = key(
    "collection",
    Text,
    Some(""),
    Any,
    Medium,
    "The collection whose changes are read. By default all collections of the database are.",
);
pub(super) const PIPELINE: ConfigKey = key(
    "pipeline",
    Text,
    Some("[]"),
    Any,
    Medium,
    r#"Stages that select and change events: [{"$match": {"operationType": "insert"}}]."#,
);
pub(super) const BATCH: ConfigKey =
    key("batch.size", Int, Some("0"), AtLeast(0), Medium, "The most events of an answer of the server; 0 for 1000.");
pub(super) const DOCUMENT_ONLY: ConfigKey = key(
    "publish.full.document.only",
    Boolean,
    Some("false"),
    Any,
    High,
    "Whether records have the document after a change, and not the event. Records of deletions are left out.",
);
pub(super) const TOMBSTONES: ConfigKey = key(
    "publish.full.document.only.tombstone.on.delete",
    Boolean,
    Some("false"),
    Any,
    Medium,
    "Whether a deletion becomes a record without a value, with publish.full.document.only.",
);
pub(super) const DOCUMENT_KEY: ConfigKey = key(
    "change.stream.document.key.as.key",
    Boolean,
    Some("true"),
    Any,
    Medium,
    "Whether the key of a record is that of the document. Otherwise it is the resume token of the event.",
);
pub(super) const BEFORE: ConfigKey = key(
    "change.stream.full.document.before.change",
    Text,
    Some(""),
    OneOf(&["", "default", "off", "whenAvailable", "required"]),
    High,
    "Whether events have the document before a change, which the collection must keep (changeStreamPreAndPostImages).",
);
pub(super) const AFTER: ConfigKey = key(
    "change.stream.full.document",
    Text,
    Some(""),
    OneOf(&["", "default", "updateLookup", "whenAvailable", "required"]),
    High,
    "Whether events of updates have the whole document: with updateLookup as it is when the event is read.",
);
pub(super) const EXPANDED: ConfigKey = key(
    "change.stream.show.expanded.events",
    Boolean,
    Some("false"),
    Any,
    Medium,
    "Whether there are also events of new collections, of indexes and of shards.",
);
pub(super) const COLLATION: ConfigKey =
    key("collation", Text, Some(""), Any, High, "The collation of the pipeline, as a document in JSON.");
pub(super) const MAX_BATCH: ConfigKey = key(
    "poll.max.batch.size",
    Int,
    Some("1000"),
    AtLeast(1),
    Low,
    "The most records that the task passes on at a time.",
);
pub(super) const WAIT: ConfigKey = key(
    "poll.await.time.ms",
    Long,
    Some("5000"),
    AtLeast(1),
    Low,
    "How long the server waits for events before it answers without any.",
);

pub(super) const TOPIC_MAPPER: ConfigKey = key(
    "topic.mapper",
    Class,
    Some("com.mongodb.kafka.connect.source.topic.mapping.DefaultTopicMapper"),
    Any,
    High,
    "The class that names topics. Only the default is built in.",
);
pub(super) const SEPARATOR: ConfigKey =
    key("topic.separator", Text, Some("."), Any, Low, "What stands between the parts of a topic's name.");
pub(super) const PREFIX: ConfigKey = key(
    "topic.prefix",
    Text,
    Some(""),
    Any,
    Low,
    "The first part of the names of topics, before database and collection.",
);
pub(super) const SUFFIX: ConfigKey =
    key("topic.suffix", Text, Some(""), Any, Low, "The last part of the names of topics.");
pub(super) const TOPICS: ConfigKey = key(
    "topic.namespace.map",
    Text,
    Some(""),
    Any,
    High,
    r#"Topics of databases and collections: {"shop": "a", "shop.orders": "b", "/shop\\..*": "c{sep_coll}", "*": "d"}."#,
);

const FORMATS: &[&str] = &["json", "bson", "schema"];
pub(super) const KEY_FORMAT: ConfigKey = key(
    "output.format.key",
    Text,
    Some("json"),
    OneOf(FORMATS),
    High,
    "The form of keys: a text in JSON, the bytes of BSON, or a struct with output.schema.key.",
);
pub(super) const VALUE_FORMAT: ConfigKey = common::like(
    KEY_FORMAT,
    "output.format.value",
    "The form of values: a text in JSON, the bytes of BSON, or a struct with output.schema.value.",
);
pub(super) const FORMATTER: ConfigKey = key(
    "output.json.formatter",
    Class,
    Some("com.mongodb.kafka.connect.source.json.formatter.DefaultJson"),
    Any,
    Medium,
    "How JSON shows values that it has no form for: DefaultJson, ExtendedJson, or SimplifiedJson with texts.",
);
pub(super) const INFERS: ConfigKey = key(
    "output.schema.infer.value",
    Boolean,
    Some("false"),
    Any,
    Medium,
    "Whether each value gets the schema of its own fields, with output.format.value=schema.",
);
pub(super) const KEY_SCHEMA: ConfigKey = key(
    "output.schema.key",
    Text,
    Some(""),
    Any,
    High,
    "The schema of keys in Avro, with output.format.key=schema. By default keys have the resume token as _id.",
);
pub(super) const VALUE_SCHEMA: ConfigKey = key(
    "output.schema.value",
    Text,
    Some(""),
    Any,
    High,
    "The schema of values in Avro, with output.format.value=schema. By default it is that of an event.",
);

pub(super) const STARTUP: ConfigKey = key(
    "startup.mode",
    Text,
    Some(""),
    OneOf(&["", "latest", "timestamp", "copy_existing"]),
    Medium,
    "Where a new connector begins: with the next change, at a time, or with all documents that there are.",
);
pub(super) const START_AT: ConfigKey = key(
    "startup.mode.timestamp.start.at.operation.time",
    Text,
    Some(""),
    Any,
    Medium,
    r#"The time for startup.mode=timestamp: seconds since 1970, 2026-12-22T10:11:12Z, or {"$timestamp": {"t": 30, "i": 0}}."#,
);
pub(super) const COPY_PIPELINE: ConfigKey = key(
    "startup.mode.copy.existing.pipeline",
    Text,
    Some(""),
    Any,
    Medium,
    "Stages that select the documents to copy, before those of pipeline.",
);
pub(super) const COPY_NAMES: ConfigKey = key(
    "startup.mode.copy.existing.namespace.regex",
    Text,
    Some(""),
    Regex,
    Medium,
    "Which collections are copied: DATABASE.COLLECTION has a part that matches.",
);
pub(super) const COPY_ON_DISK: ConfigKey = key(
    "startup.mode.copy.existing.allow.disk.use",
    Boolean,
    Some("true"),
    Any,
    Medium,
    "Whether the server may use its disk to select the documents to copy.",
);
pub(super) const OLD_COPY: ConfigKey =
    key("copy.existing", Boolean, Some("false"), Any, Medium, "The old name of startup.mode=copy_existing.");
pub(super) const OLD_COPY_PIPELINE: ConfigKey =
    common::like(COPY_PIPELINE, "copy.existing.pipeline", "The old name of startup.mode.copy.existing.pipeline.");
pub(super) const OLD_COPY_NAMES: ConfigKey = common::like(
    COPY_NAMES,
    "copy.existing.namespace.regex",
    "The old name of startup.mode.copy.existing.namespace.regex.",
);
pub(super) const OLD_COPY_ON_DISK: ConfigKey = common::like(
    COPY_ON_DISK,
    "copy.existing.allow.disk.use",
    "The old name of startup.mode.copy.existing.allow.disk.use.",
);

pub(super) const HEARTBEAT: ConfigKey = key(
    "heartbeat.interval.ms",
    Long,
    Some("0"),
    AtLeast(0),
    Medium,
    "How often a record stores the position while nothing changes; 0 for never.",
);
pub(super) const HEARTBEAT_TOPIC: ConfigKey =
    key("heartbeat.topic.name", Text, Some("__mongodb_heartbeats"), Any, Medium, "The topic of such records.");
pub(super) const PARTITION: ConfigKey = key(
    "offset.partition.name",
    Text,
    Some(""),
    Any,
    Medium,
    "The name under which positions are stored. By default it has hosts, database and collection.",
);
pub(super) const TOLERANCE: ConfigKey = key(
    "mongo.errors.tolerance",
    Text,
    Some(""),
    OneOf(&["", "none", "all"]),
    Medium,
    "As errors.tolerance, for this connector alone. `all` skips events that have no form in the schema, and skips to \
     the present if the server cannot resume at the stored offset. The skipped changes are lost.",
);
pub(super) const DEAD_LETTERS: ConfigKey = key(
    "mongo.errors.deadletterqueue.topic.name",
    Text,
    Some(""),
    Any,
    Medium,
    "The topic of events that are skipped. errors.deadletterqueue.topic.name has the same effect.",
);

const NO_THREADS: &str = "the connector copies one collection after the other";

/// Properties of the Java connector that are refused, or have no effect.
pub(in crate::mongodb) const UNSERVED: &[Unserved] = &[
    common::CUSTOM_AUTH,
    common::PROVIDER,
    no_effect("startup.mode.copy.existing.max.threads", NO_THREADS),
    no_effect("startup.mode.copy.existing.queue.size", NO_THREADS),
    no_effect("copy.existing.max.threads", NO_THREADS),
    no_effect("copy.existing.queue.size", NO_THREADS),
    no_effect("mongo.errors.log.enable", "skipped events are always logged"),
];

/// All properties.
pub(in crate::mongodb) static ALL: LazyLock<Vec<ConfigKey>> = LazyLock::new(|| {
    let own = [
        DATABASE,
        COLLECTION,
        PIPELINE,
        BATCH,
        DOCUMENT_ONLY,
        TOMBSTONES,
        DOCUMENT_KEY,
        BEFORE,
        AFTER,
        EXPANDED,
        COLLATION,
        MAX_BATCH,
        WAIT,
        TOPIC_MAPPER,
        SEPARATOR,
        PREFIX,
        SUFFIX,
        TOPICS,
        KEY_FORMAT,
        VALUE_FORMAT,
        FORMATTER,
        INFERS,
        KEY_SCHEMA,
        VALUE_SCHEMA,
        STARTUP,
        START_AT,
        COPY_PIPELINE,
        COPY_NAMES,
        COPY_ON_DISK,
        OLD_COPY,
        OLD_COPY_PIPELINE,
        OLD_COPY_NAMES,
        OLD_COPY_ON_DISK,
        HEARTBEAT,
        HEARTBEAT_TOPIC,
        PARTITION,
        TOLERANCE,
        DEAD_LETTERS,
    ];
    common::all(&own)
});
