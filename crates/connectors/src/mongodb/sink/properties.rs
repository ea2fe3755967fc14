//! The properties of `MongoSinkConnector`, with the names and defaults of MongoDB's Java connector.

use std::sync::LazyLock;

use ottla_connect_api::config::ConfigType::{Boolean, Class, Int, List, Long, String as Text};
use ottla_connect_api::config::Importance::{High, Low, Medium};
use ottla_connect_api::config::Valid::{Any, AtLeast, NotEmpty, OneOf};
use ottla_connect_api::config::{ConfigKey, Unserved, key, no_effect, optional_boolean, refused};

use crate::mongodb::properties as common;

pub(super) const DATABASE: ConfigKey =
    key("database", Text, None, NotEmpty, High, "The database that documents are written to.");
pub(super) const COLLECTION: ConfigKey =
    key("collection", Text, Some(""), Any, High, "The collection to write to. Defaults to the topic name.");
pub(super) const MAPPER: ConfigKey = key(
    "namespace.mapper",
    Class,
    Some("com.mongodb.kafka.connect.sink.namespace.mapping.DefaultNamespaceMapper"),
    Any,
    High,
    "How the database and collection are selected: DefaultNamespaceMapper, or FieldPathNamespaceMapper to use record fields.",
);
const NAME_DOC: &str = "The string field that provides the name, for FieldPathNamespaceMapper.";
pub(super) const KEY_DATABASE: ConfigKey =
    key("namespace.mapper.key.database.field", Text, Some(""), Any, High, NAME_DOC);
pub(super) const KEY_COLLECTION: ConfigKey =
    ConfigKey { name: "namespace.mapper.key.collection.field", ..KEY_DATABASE };
pub(super) const VALUE_DATABASE: ConfigKey =
    ConfigKey { name: "namespace.mapper.value.database.field", ..KEY_DATABASE };
pub(super) const VALUE_COLLECTION: ConfigKey =
    ConfigKey { name: "namespace.mapper.value.collection.field", ..KEY_DATABASE };
pub(super) const MAPPER_FAILS: ConfigKey = key(
    "namespace.mapper.error.if.invalid",
    Boolean,
    Some("false"),
    Any,
    High,
    "Whether records without the mapped field are rejected. Otherwise the database and collection properties apply.",
);

pub(super) const DELETES: ConfigKey = optional_boolean(
    "delete.on.null.values",
    Medium,
    "Whether a tombstone deletes the document with its key. If not set, it does if document.id.strategy reads the key. Otherwise it is rejected.",
);
pub(super) const STRATEGY: ConfigKey = key(
    "writemodel.strategy",
    Class,
    Some("com.mongodb.kafka.connect.sink.writemodel.strategy.DefaultWriteModelStrategy"),
    Any,
    Low,
    "How a record is written. By default, it replaces the document with the same _id.",
);
pub(super) const DELETE_STRATEGY: ConfigKey = key(
    "delete.writemodel.strategy",
    Class,
    Some("com.mongodb.kafka.connect.sink.writemodel.strategy.DeleteOneDefaultStrategy"),
    Any,
    Low,
    "How a tombstone identifies the document to delete.",
);
pub(super) const BATCH_SIZE: ConfigKey = key(
    "max.batch.size",
    Int,
    Some("0"),
    AtLeast(0),
    Medium,
    "The maximum number of records per command; 0 for no limit.",
);
pub(super) const ORDERED: ConfigKey = key(
    "bulk.write.ordered",
    Boolean,
    Some("true"),
    Any,
    Medium,
    "Whether the documents of a command are written in order. A rejected document does not stop the others.",
);
pub(super) const PAUSE: ConfigKey = key(
    "rate.limiting.timeout",
    Int,
    Some("0"),
    AtLeast(0),
    Low,
    "How many milliseconds the task waits after rate.limiting.every.n batches.",
);
pub(super) const PAUSE_EVERY: ConfigKey = key(
    "rate.limiting.every.n",
    Int,
    Some("0"),
    AtLeast(0),
    Low,
    "The number of batches between rate-limiting pauses; 0 disables rate limiting.",
);

pub(super) const PROCESSORS: ConfigKey = key(
    "post.processor.chain",
    List,
    Some("com.mongodb.kafka.connect.sink.processor.DocumentIdAdder"),
    Any,
    Low,
    "The post-processors that modify a document before it is written: DocumentIdAdder, KafkaMetaAdder, \
     NullFieldValueRemover, AllowListKeyProjector, AllowListValueProjector, BlockListKeyProjector, \
     BlockListValueProjector, RenameByMapping, RenameByRegExp.",
);
const PROJECTIONS: &[&str] = &["none", "allowlist", "blocklist", "whitelist", "blacklist"];
const OTHER_PROJECTIONS: &[&str] = &["", "none", "allowlist", "blocklist", "whitelist", "blacklist"];
pub(super) const KEY_PROJECTION: ConfigKey = key(
    "key.projection.type",
    Text,
    Some("none"),
    OneOf(PROJECTIONS),
    Low,
    "Whether key.projection.list specifies the fields to include or to exclude.",
);
pub(super) const KEY_FIELDS: ConfigKey = key(
    "key.projection.list",
    Text,
    Some(""),
    Any,
    Low,
    "A comma-separated list of key fields. `a.b` is nested in a, `*` matches any name, and `a.**` matches everything below a.",
);
pub(super) const VALUE_PROJECTION: ConfigKey = common::like(
    KEY_PROJECTION,
    "value.projection.type",
    "Whether value.projection.list specifies the fields to include or to exclude.",
);
pub(super) const VALUE_FIELDS: ConfigKey =
    common::like(KEY_FIELDS, "value.projection.list", "A list of value fields, in the format of key.projection.list.");
pub(super) const RENAMES: ConfigKey = key(
    "field.renamer.mapping",
    Text,
    Some("[]"),
    Any,
    Low,
    r#"Field renames for RenameByMapping: [{"oldName":"value.a","newName":"b"}]."#,
);
pub(super) const RENAMES_BY_REGEX: ConfigKey = key(
    "field.renamer.regexp",
    Text,
    Some("[]"),
    Any,
    Low,
    r#"Field renames for RenameByRegExp: [{"regexp":"^value\\..*my.*$","pattern":"my","replace":""}]."#,
);

pub(super) const ID_STRATEGY: ConfigKey = key(
    "document.id.strategy",
    Class,
    Some("com.mongodb.kafka.connect.sink.processor.id.strategy.BsonOidStrategy"),
    Any,
    High,
    "The source of _id. BsonOidStrategy and UuidStrategy generate a new ID, so a redelivered record creates a \
     duplicate document. KafkaMetaDataStrategy, FullKeyStrategy, PartialKeyStrategy, PartialValueStrategy, \
     ProvidedInKeyStrategy, ProvidedInValueStrategy, UuidProvidedInKeyStrategy and UuidProvidedInValueStrategy \
     derive it from the record.",
);
pub(super) const OVERWRITES_ID: ConfigKey = key(
    "document.id.strategy.overwrite.existing",
    Boolean,
    Some("false"),
    Any,
    Low,
    "Whether the strategy also applies to documents that already have an _id.",
);
pub(super) const UUID_FORMAT: ConfigKey = key(
    "document.id.strategy.uuid.format",
    Text,
    Some("string"),
    OneOf(&["string", "binary"]),
    High,
    "The format of _id with UuidStrategy.",
);
pub(super) const ID_KEY_PROJECTION: ConfigKey = key(
    "document.id.strategy.partial.key.projection.type",
    Text,
    Some(""),
    OneOf(OTHER_PROJECTIONS),
    Low,
    "Like key.projection.type, but only for PartialKeyStrategy.",
);
pub(super) const ID_KEY_FIELDS: ConfigKey = common::like(
    KEY_FIELDS,
    "document.id.strategy.partial.key.projection.list",
    "Like key.projection.list, but only for PartialKeyStrategy.",
);
pub(super) const ID_VALUE_PROJECTION: ConfigKey = common::like(
    ID_KEY_PROJECTION,
    "document.id.strategy.partial.value.projection.type",
    "Like value.projection.type, but only for PartialValueStrategy.",
);
pub(super) const ID_VALUE_FIELDS: ConfigKey = common::like(
    KEY_FIELDS,
    "document.id.strategy.partial.value.projection.list",
    "Like value.projection.list, but only for PartialValueStrategy.",
);

pub(super) const CAPTURE: ConfigKey = key(
    "change.data.capture.handler",
    Class,
    Some(""),
    Any,
    High,
    "The handler for change events: com.mongodb.kafka.connect.sink.cdc.mongodb.ChangeStreamHandler, or one of these \
     in com.mongodb.kafka.connect.sink.cdc.debezium: mongodb.ChangeStreamHandler, mongodb.MongoDbHandler, \
     rdbms.RdbmsHandler, rdbms.mysql.MysqlHandler, rdbms.postgres.PostgresHandler. If set, ID strategies, write \
     strategies and post-processors do not apply.",
);
pub(super) const CAPTURE_WITHOUT_NULLS: ConfigKey = key(
    "change.data.capture.handler.remove.null.values",
    Boolean,
    Some("false"),
    Any,
    Low,
    "Whether null fields are omitted when change events are written.",
);

pub(super) const TOLERANCE: ConfigKey = key(
    "mongo.errors.tolerance",
    Text,
    Some(""),
    OneOf(&["", "none", "data", "all"]),
    Medium,
    "Like errors.tolerance, but only for this connector. Both `data` and `all` skip records.",
);

pub(super) const TIME_FIELD: ConfigKey = key(
    "timeseries.timefield",
    Text,
    Some(""),
    Any,
    Medium,
    "The time field of a document. If set, the connector creates time series collections.",
);
pub(super) const META_FIELD: ConfigKey =
    key("timeseries.metafield", Text, Some(""), Any, Medium, "The field that identifies a series.");
pub(super) const EXPIRY: ConfigKey = key(
    "timeseries.expire.after.seconds",
    Long,
    Some("0"),
    AtLeast(0),
    Low,
    "The number of seconds after which the server deletes time series documents; 0 disables expiration.",
);
pub(super) const GRANULARITY: ConfigKey = key(
    "timeseries.granularity",
    Text,
    Some(""),
    OneOf(&["", "seconds", "minutes", "hours"]),
    Low,
    "The expected interval between documents in a series.",
);
pub(super) const CONVERTS_TIME: ConfigKey = key(
    "timeseries.timefield.auto.convert",
    Boolean,
    Some("false"),
    Any,
    Low,
    "Whether a number of milliseconds or a string such as 2026-12-22T10:11:12Z in timeseries.timefield is converted to a date.",
);

/// The beginning of properties that count for one topic: `topic.override.TOPIC.PROPERTY`.
pub(in crate::mongodb) const OVERRIDE: &str = "topic.override.";

/// Properties of the Java connector that are refused, or have no effect.
pub(in crate::mongodb) const UNSERVED: &[Unserved] = &[
    common::CUSTOM_AUTH,
    common::PROVIDER,
    refused(
        "csfle.",
        &["false"],
        "remove it: the connector does not encrypt fields. MongoDB's Java connector with csfle.enabled does",
    ),
    refused(
        "field.value.transformer",
        &[],
        "remove it: Java classes cannot be loaded. Use a transformation (transforms)",
    ),
    no_effect("field.value.transformer.fields", "field.value.transformer is not supported"),
    refused(
        "timeseries.timefield.auto.convert.",
        &[
            "yyyy-MM-dd[['T'][ ]][HH:mm:ss[[.][SSSSSS][SSS]][ ]VV[ ]'['VV']'][HH:mm:ss[[.][SSSSSS][SSS]][ ]X][HH:mm:ss[[.][SSSSSS][SSS]]]",
        ],
        "remove it: only strings such as 2026-12-22T10:11:12Z are converted. Use the TimestampConverter \
         transformation for other patterns",
    ),
    no_effect("max.num.retries", "writes are retried until the serverSelectionTimeoutMS in connection.uri expires"),
    no_effect(
        "retries.defer.timeout",
        "writes are retried until the serverSelectionTimeoutMS in connection.uri expires",
    ),
    no_effect("mongo.errors.log.enable", "the common property errors.log.enable applies"),
];

/// All properties.
pub(in crate::mongodb) static ALL: LazyLock<Vec<ConfigKey>> = LazyLock::new(|| {
    let own = [
        DATABASE,
        COLLECTION,
        MAPPER,
        KEY_DATABASE,
        KEY_COLLECTION,
        VALUE_DATABASE,
        VALUE_COLLECTION,
        MAPPER_FAILS,
        DELETES,
        STRATEGY,
        DELETE_STRATEGY,
        BATCH_SIZE,
        ORDERED,
        PAUSE,
        PAUSE_EVERY,
        PROCESSORS,
        KEY_PROJECTION,
        KEY_FIELDS,
        VALUE_PROJECTION,
        VALUE_FIELDS,
        RENAMES,
        RENAMES_BY_REGEX,
        ID_STRATEGY,
        OVERWRITES_ID,
        UUID_FORMAT,
        ID_KEY_PROJECTION,
        ID_KEY_FIELDS,
        ID_VALUE_PROJECTION,
        ID_VALUE_FIELDS,
        CAPTURE,
        CAPTURE_WITHOUT_NULLS,
        TOLERANCE,
        TIME_FIELD,
        META_FIELD,
        EXPIRY,
        GRANULARITY,
        CONVERTS_TIME,
    ];
    common::all(&own)
});
