//! The properties of both connectors, with the names of the Java connectors.

use ottla_connect_api::config::ConfigType::{Boolean, Int, List, Long, Password, String as Text};
use ottla_connect_api::config::Importance::{High, Low, Medium};
use ottla_connect_api::config::Valid::{Any, AtLeast, Between, NotEmpty, OneOf};
use ottla_connect_api::config::{ConfigKey, Unserved, key, refused};

/// The prefix of Elasticsearch's `ssl.*` properties.
pub(super) const ELASTICSEARCH_SSL: &str = "elastic.https.";
/// The prefix of OpenSearch's `ssl.*` properties.
pub(super) const OPENSEARCH_SSL: &str = "connection.";

pub(super) const URL: ConfigKey = key(
    "connection.url",
    List,
    None,
    NotEmpty,
    High,
    "The node URLs, such as https://search-1:9200. If a node is unreachable, requests are sent to the next one.",
);
pub(super) const USER: ConfigKey =
    key("connection.username", Text, Some(""), Any, Medium, "The username, if the nodes require authentication.");
pub(super) const PASSWORD: ConfigKey =
    key("connection.password", Password, Some(""), Any, Medium, "The user's password.");
pub(super) const API_KEY: ConfigKey = key(
    "connection.api.key",
    Password,
    Some(""),
    Any,
    Medium,
    "An encoded API key, used instead of a username and password.",
);
pub(super) const CONNECT_TIMEOUT: ConfigKey = key(
    "connection.timeout.ms",
    Int,
    Some("1000"),
    AtLeast(0),
    Low,
    "The connection timeout. It is added to the response timeout.",
);
pub(super) const READ_TIMEOUT: ConfigKey =
    key("read.timeout.ms", Int, Some("3000"), AtLeast(0), Low, "The response timeout. It doubles with each retry.");
pub(super) const COMPRESSION: ConfigKey =
    key("connection.compression", Boolean, Some("false"), Any, Low, "Whether requests are compressed with gzip.");

pub(super) const BATCH_SIZE: ConfigKey = key(
    "batch.size",
    Int,
    Some("2000"),
    Between(1, 1_000_000),
    Medium,
    "The maximum number of records in a bulk request.",
);
pub(super) const BULK_SIZE: ConfigKey = key(
    "bulk.size.bytes",
    Long,
    Some("5242880"),
    Between(-1, i32::MAX as i64),
    Low,
    "The size in bytes at which a bulk request is sent; -1 for no limit.",
);
pub(super) const IN_FLIGHT: ConfigKey = key(
    "max.in.flight.requests",
    Int,
    Some("5"),
    Between(1, 1_000),
    Medium,
    "The maximum number of in-flight bulk requests per task. Updates are always sent sequentially.",
);
pub(super) const BUFFERED: ConfigKey = key(
    "max.buffered.records",
    Int,
    Some("20000"),
    AtLeast(1),
    Low,
    "The maximum number of buffered records per task.",
);
pub(super) const LINGER: ConfigKey = key(
    "linger.ms",
    Long,
    Some("1"),
    Between(0, 604_800_000),
    Low,
    "How long a bulk request waits for more records if it is not full.",
);
pub(super) const FLUSH_TIMEOUT: ConfigKey = key(
    "flush.timeout.ms",
    Long,
    Some("180000"),
    AtLeast(1),
    Low,
    "The timeout for flushing all records before their offsets are committed. If it expires, the task fails.",
);
pub(super) const FLUSH_SYNCHRONOUSLY: ConfigKey = key(
    "flush.synchronously",
    Boolean,
    Some("false"),
    Any,
    Low,
    "Has no effect: offset commits always wait until the preceding records are written.",
);
pub(super) const RETRIES: ConfigKey = key(
    "max.retries",
    Int,
    Some("5"),
    AtLeast(0),
    Low,
    "How many times a request is retried while the nodes are unreachable or busy before the task fails.",
);
pub(super) const BACKOFF: ConfigKey = key(
    "retry.backoff.ms",
    Long,
    Some("100"),
    Between(0, 86_400_000),
    Low,
    "The delay before the first retry. It doubles with each retry.",
);

pub(super) const KEY_IGNORE: ConfigKey = key(
    "key.ignore",
    Boolean,
    Some("false"),
    Any,
    High,
    "Whether document IDs are derived from the topic, partition and offset instead of the record key.",
);
pub(super) const TOPIC_KEY_IGNORE: ConfigKey =
    key("topic.key.ignore", List, Some(""), Any, Low, "The topics to which key.ignore=true applies.");
pub(super) const SCHEMA_IGNORE: ConfigKey = key(
    "schema.ignore",
    Boolean,
    Some("false"),
    Any,
    Low,
    "Whether to skip deriving the index mapping from the record schema. Required for records without a schema.",
);
pub(super) const TOPIC_SCHEMA_IGNORE: ConfigKey =
    key("topic.schema.ignore", List, Some(""), Any, Low, "The topics to which schema.ignore=true applies.");
pub(super) const COMPACT_MAPS: ConfigKey = key(
    "compact.map.entries",
    Boolean,
    Some("true"),
    Any,
    Low,
    "Whether a map with string keys is written as an object instead of a list of key-value objects.",
);
pub(super) const DROP_INVALID: ConfigKey = key(
    "drop.invalid.message",
    Boolean,
    Some("false"),
    Any,
    Low,
    "Whether to skip records that cannot be converted to a document.",
);

pub(super) const NULL_VALUES: ConfigKey = key(
    "behavior.on.null.values",
    Text,
    Some("delete"),
    OneOf(&["ignore", "delete", "fail"]),
    Low,
    "How to handle a tombstone: ignore it, delete the document with its key, or fail.",
);
pub(super) const MALFORMED: ConfigKey = key(
    "behavior.on.malformed.documents",
    Text,
    Some("fail"),
    OneOf(&["ignore", "warn", "fail"]),
    Low,
    "How to handle a document that the nodes reject, for example because it does not match the mapping.",
);
pub(super) const VERSION_HEADER: ConfigKey = key(
    "external.version.header",
    Text,
    Some(""),
    Any,
    Low,
    "The header that contains the document version. By default, it is derived from the record's partition and offset.",
);
pub(super) const WRITE_METHOD: ConfigKey = key(
    "write.method",
    Text,
    Some("insert"),
    OneOf(&["insert", "upsert"]),
    Low,
    "Whether a record replaces the document with the same ID or updates only the fields that it contains.",
);
pub(super) const GENERATED_IDS: ConfigKey = key(
    "use.autogenerated.ids",
    Boolean,
    Some("false"),
    Any,
    Low,
    "Whether the nodes generate document IDs. Redelivered records then create duplicate documents.",
);

pub(super) const STREAM_TYPE: ConfigKey = key(
    "data.stream.type",
    Text,
    Some("none"),
    OneOf(&["logs", "metrics", "none"]),
    Low,
    "The type of the data streams to write to: the first part of their names.",
);
pub(super) const STREAM_DATASET: ConfigKey =
    key("data.stream.dataset", Text, Some(""), Any, Low, "The second part of data stream names.");
pub(super) const STREAM_NAMESPACE: ConfigKey = key(
    "data.stream.namespace",
    Text,
    Some("${topic}"),
    NotEmpty,
    Low,
    "The last part of data stream names. ${topic} is replaced with the topic name.",
);
pub(super) const STREAM_TIMESTAMPS: ConfigKey = key(
    "data.stream.timestamp.field",
    List,
    Some(""),
    Any,
    Low,
    "The fields to use for @timestamp. The first one present in a document is used. By default, a document without @timestamp gets the record timestamp.",
);
pub(super) const RESOURCE_USAGE: ConfigKey = key(
    "external.resource.usage",
    Text,
    Some("disabled"),
    OneOf(&["index", "datastream", "alias_index", "alias_datastream", "disabled"]),
    High,
    "The type of existing resource to write to. By default, the connector creates an index for each topic.",
);
pub(super) const RESOURCES: ConfigKey = key(
    "topic.to.external.resource.mapping",
    List,
    Some(""),
    Any,
    High,
    "Maps each topic to an existing resource, as TOPIC:RESOURCE.",
);
pub(super) const SECURITY_PROTOCOL: ConfigKey = key(
    "elastic.security.protocol",
    Text,
    Some("PLAINTEXT"),
    OneOf(&["PLAINTEXT", "SSL"]),
    Medium,
    "Whether the properties prefixed with elastic.https. apply.",
);

pub(super) const INDEX_WRITE_METHOD: ConfigKey = ConfigKey { name: "index.write.method", ..WRITE_METHOD };
pub(super) const ID_STRATEGY: ConfigKey = key(
    "key.ignore.id.strategy",
    Text,
    Some("topic.partition.offset"),
    OneOf(&["none", "record.key", "topic.partition.offset"]),
    Low,
    "How document IDs are generated with key.ignore=true.",
);
const ON_REFUSAL: &[&str] = &["ignore", "warn", "report", "fail"];
pub(super) const OPENSEARCH_MALFORMED: ConfigKey = ConfigKey { valid: OneOf(ON_REFUSAL), ..MALFORMED };
pub(super) const CONFLICTS: ConfigKey = key(
    "behavior.on.version.conflict",
    Text,
    Some("fail"),
    OneOf(ON_REFUSAL),
    Low,
    "How to handle a version conflict that is not a redelivery: discard the record, also log it, reject it as invalid, or fail the task.",
);
pub(super) const ROUTING: ConfigKey = key(
    "routing.type",
    Text,
    Some("none"),
    OneOf(&["none", "key", "value"]),
    Low,
    "Whether documents are routed to shards by the record key or by part of the value.",
);
pub(super) const ROUTING_PATH: ConfigKey = key(
    "routing.type.record.value.path",
    Text,
    Some(""),
    Any,
    Low,
    "The part of the value used for shard routing, as a JSON pointer.",
);
pub(super) const STREAMS: ConfigKey =
    key("data.stream.enabled", Boolean, Some("false"), Any, Medium, "Whether records are written to data streams.");
pub(super) const STREAM_PREFIX: ConfigKey = key(
    "data.stream.prefix",
    Text,
    Some(""),
    Any,
    Medium,
    "The prefix for data stream names. It is followed by a hyphen and the topic name.",
);
pub(super) const STREAM_TIMESTAMP: ConfigKey = key(
    "data.stream.timestamp.field",
    Text,
    Some("@timestamp"),
    NotEmpty,
    Medium,
    "The timestamp field of a document. If it is missing, the record timestamp is used as @timestamp.",
);
pub(super) const STREAM_TEMPLATE: ConfigKey = key(
    "data.streams.existing.index.template.name",
    Text,
    Some(""),
    Any,
    Medium,
    "The index template of the data streams. It is created if it is missing.",
);
pub(super) const EXISTING_TYPE: ConfigKey = key(
    "existing.resource.type",
    Text,
    Some("none"),
    OneOf(&["index", "index_alias", "data_stream", "none"]),
    Low,
    "The type of existing resource to write to. By default, the connector creates an index for each topic.",
);
pub(super) const EXISTING: ConfigKey = ConfigKey { name: "topic.to.existing.resource.mapping", ..RESOURCES };

/// Properties of the Java connectors that are refused.
pub(super) const UNSERVED: &[Unserved] = &[
    refused("aws.access_key_id", &[], "remove it: AWS request signing is not supported. Specify a username"),
    refused(
        "connection.trust.all.certificates",
        &["false"],
        "remove it, and specify the CA certificate in ssl.truststore.location",
    ),
    refused("kerberos.", &[], "remove it: Kerberos authentication is not supported. Specify a username or an API key"),
    refused("proxy.host", &[], "remove it: the connector does not support proxies"),
];

/// A table with the `ssl.*` properties below a prefix.
macro_rules! with_ssl {
    ($prefix:literal: $($key:expr),* $(,)?) => {
        &[
            $($key,)*
            key(concat!($prefix, "ssl.truststore.location"), Text, Some(""), Any, High, "The truststore: PEM, PKCS12 or JKS."),
            key(concat!($prefix, "ssl.truststore.password"), Password, Some(""), Any, High, "The truststore password."),
            key(concat!($prefix, "ssl.keystore.location"), Text, Some(""), Any, High, "The keystore that contains the connector's certificate."),
            key(concat!($prefix, "ssl.keystore.password"), Password, Some(""), Any, High, "The keystore password."),
            key(concat!($prefix, "ssl.key.password"), Password, Some(""), Any, High, "The password of the private key in the keystore."),
            key(
                concat!($prefix, "ssl.endpoint.identification.algorithm"),
                Text,
                Some("https"),
                Any,
                Low,
                "Whether the server hostname is verified against its certificate. An empty value disables verification.",
            ),
        ]
    };
}

/// The properties of `ElasticsearchSinkConnector`.
pub(super) const ELASTICSEARCH: &[ConfigKey] = with_ssl!["elastic.https.":
    URL,
    USER,
    PASSWORD,
    API_KEY,
    RESOURCE_USAGE,
    RESOURCES,
    STREAM_TYPE,
    STREAM_DATASET,
    STREAM_NAMESPACE,
    STREAM_TIMESTAMPS,
    BATCH_SIZE,
    BULK_SIZE,
    IN_FLIGHT,
    BUFFERED,
    LINGER,
    FLUSH_TIMEOUT,
    FLUSH_SYNCHRONOUSLY,
    RETRIES,
    BACKOFF,
    COMPRESSION,
    CONNECT_TIMEOUT,
    READ_TIMEOUT,
    KEY_IGNORE,
    TOPIC_KEY_IGNORE,
    SCHEMA_IGNORE,
    TOPIC_SCHEMA_IGNORE,
    COMPACT_MAPS,
    DROP_INVALID,
    NULL_VALUES,
    MALFORMED,
    CONFLICTS,
    VERSION_HEADER,
    WRITE_METHOD,
    GENERATED_IDS,
    SECURITY_PROTOCOL,
];

/// The properties of `OpensearchSinkConnector`.
pub(super) const OPENSEARCH: &[ConfigKey] = with_ssl!["connection.":
    URL,
    USER,
    PASSWORD,
    API_KEY,
    BATCH_SIZE,
    IN_FLIGHT,
    BUFFERED,
    LINGER,
    FLUSH_TIMEOUT,
    RETRIES,
    BACKOFF,
    CONNECT_TIMEOUT,
    READ_TIMEOUT,
    INDEX_WRITE_METHOD,
    KEY_IGNORE,
    ID_STRATEGY,
    TOPIC_KEY_IGNORE,
    SCHEMA_IGNORE,
    TOPIC_SCHEMA_IGNORE,
    COMPACT_MAPS,
    DROP_INVALID,
    NULL_VALUES,
    OPENSEARCH_MALFORMED,
    CONFLICTS,
    ROUTING,
    ROUTING_PATH,
    STREAMS,
    STREAM_PREFIX,
    STREAM_TIMESTAMP,
    STREAM_TEMPLATE,
    EXISTING_TYPE,
    EXISTING,
];
