//! The properties of the connector for PostgreSQL, beside those of all connectors.

use std::sync::LazyLock;

use ottla_connect_api::config::ConfigType::{Boolean, Int, String as Text};
use ottla_connect_api::config::Importance::{High, Low, Medium};
use ottla_connect_api::config::Valid::{Any, AtLeast, Between, NotEmpty, OneOf};
use ottla_connect_api::config::{ConfigKey, Unserved, key, no_effect, optional_boolean};

pub(super) use super::super::properties::{HOST, INITIAL_STATEMENTS, PASSWORD};
use super::super::properties::{SCHEMA_EXCLUDE, SCHEMA_INCLUDE, TIME_MODE, all};

pub(super) const PORT: ConfigKey =
    key("database.port", Int, Some("5432"), Between(1, 65_535), High, "The port of the database server.");
pub(super) const USER: ConfigKey = key(
    "database.user",
    Text,
    None,
    NotEmpty,
    High,
    "The database user. Requires the LOGIN and REPLICATION attributes.",
);
pub(super) const DATABASE: ConfigKey =
    key("database.dbname", Text, None, NotEmpty, High, "The database whose changes are captured.");
pub(super) const SSL_MODE: ConfigKey = key(
    "database.sslmode",
    Text,
    Some("prefer"),
    OneOf(&["disable", "allow", "prefer", "require", "verify-ca", "verify-full"]),
    Medium,
    "Whether the connection uses TLS, and how the server certificate is verified.",
);
pub(super) const SSL_ROOT_CERT: ConfigKey =
    key("database.sslrootcert", Text, Some(""), Any, Medium, "The PEM file with the certificates to trust.");
pub(super) const SSL_CERT: ConfigKey =
    key("database.sslcert", Text, Some(""), Any, Medium, "The PEM file with the client's certificate.");
pub(super) const SSL_KEY: ConfigKey =
    key("database.sslkey", Text, Some(""), Any, Medium, "The PEM file with the client's private key.");
pub(super) const PLUGIN: ConfigKey = key(
    "plugin.name",
    Text,
    Some("pgoutput"),
    OneOf(&["pgoutput"]),
    Medium,
    "The logical decoding plugin. It is included in PostgreSQL.",
);
pub(super) const SLOT: ConfigKey = key(
    "slot.name",
    Text,
    Some("debezium"),
    NotEmpty,
    Medium,
    "The replication slot. It is created if it does not exist.",
);
pub(super) const SLOT_DROP: ConfigKey = key(
    "slot.drop.on.stop",
    Boolean,
    Some("false"),
    Any,
    Medium,
    "Whether the slot is dropped when the connector stops. If so, changes made before the next start are lost.",
);
pub(super) const SLOT_FAILOVER: ConfigKey = key(
    "slot.failover",
    Boolean,
    Some("false"),
    Any,
    Medium,
    "Whether the slot is synchronized to standby servers (PostgreSQL 17 and later).",
);
pub(super) const SLOT_PARAMETERS: ConfigKey =
    key("slot.stream.params", Text, Some(""), Any, Low, "Additional plugin parameters, as name=value;name=value.");
pub(super) const MISMATCH: ConfigKey = key(
    "offset.mismatch.strategy",
    Text,
    Some("no_validation"),
    OneOf(&["no_validation", "trust_offset", "trust_slot", "trust_greater_lsn"]),
    Low,
    "Whether the connector continues (trust_slot, trust_greater_lsn) when the slot no longer retains all changes since the stored offset. Those changes are lost.",
);
pub(super) const PUBLICATION: ConfigKey = key(
    "publication.name",
    Text,
    Some("dbz_publication"),
    NotEmpty,
    Medium,
    "The publication that contains the captured tables.",
);
pub(super) const AUTOCREATE: ConfigKey = key(
    "publication.autocreate.mode",
    Text,
    Some("all_tables"),
    OneOf(&["disabled", "all_tables", "filtered", "no_tables"]),
    Medium,
    "Whether a missing publication is created, and for which tables.",
);
pub(super) const VIA_ROOT: ConfigKey = key(
    "publish.via.partition.root",
    Boolean,
    Some("false"),
    Any,
    Low,
    "Whether a newly created publication reports changes to partitions as changes to their root table.",
);
pub(super) const REPLICA_IDENTITY: ConfigKey = key(
    "replica.identity.autoset.values",
    Text,
    Some(""),
    Any,
    Medium,
    "The replica identity of tables, as table:FULL,table:DEFAULT. The connector alters the tables accordingly.",
);
pub(super) const SNAPSHOT_MODE: ConfigKey = key(
    "snapshot.mode",
    Text,
    Some("initial"),
    OneOf(&["always", "initial", "initial_only", "no_data", "when_needed"]),
    Medium,
    "When the connector takes a snapshot.",
);
pub(super) const SNAPSHOT_LOCKING: ConfigKey = key(
    "snapshot.locking.mode",
    Text,
    Some("none"),
    OneOf(&["none", "shared"]),
    Low,
    "Whether a snapshot locks tables to prevent schema changes.",
);
pub(super) const MESSAGE_INCLUDE: ConfigKey = key(
    "message.prefix.include.list",
    Text,
    Some(""),
    Any,
    Medium,
    "Regular expressions for the prefixes of logical decoding messages to capture.",
);
pub(super) const MESSAGE_EXCLUDE: ConfigKey = ConfigKey {
    name: "message.prefix.exclude.list",
    doc: "Regular expressions for the prefixes of logical decoding messages to exclude.",
    ..MESSAGE_INCLUDE
};
pub(super) const HSTORE_MODE: ConfigKey = key(
    "hstore.handling.mode",
    Text,
    Some("json"),
    OneOf(&["json", "map"]),
    Low,
    "How hstore columns are represented.",
);
pub(super) const INTERVAL_MODE: ConfigKey = key(
    "interval.handling.mode",
    Text,
    Some(""),
    OneOf(&["numeric", "string"]),
    Low,
    "How intervals are represented: as microseconds or as strings. If not set, they are microseconds, and one with months or years stops the task; numeric uses an average month length.",
);
pub(super) const MONEY_DIGITS: ConfigKey = key(
    "money.fraction.digits",
    Int,
    Some("2"),
    Between(0, 18),
    Low,
    "The number of fractional digits in precise money values.",
);
pub(super) const UNKNOWN_TYPES: ConfigKey = optional_boolean(
    "include.unknown.datatypes",
    Low,
    "Whether columns of unsupported types are included, as the bytes of their text representation. Such a column stops the task if this is not set, and is omitted with false.",
);
pub(super) const STATUS_INTERVAL: ConfigKey = key(
    "status.update.interval.ms",
    Int,
    Some("10000"),
    AtLeast(1),
    Low,
    "The maximum interval between status updates sent to the database server.",
);
pub(super) const FLUSH_MODE: ConfigKey = key(
    "lsn.flush.mode",
    Text,
    Some(""),
    OneOf(&["connector", "manual", "connector_and_driver"]),
    Low,
    "Which WAL the server may discard: changes that are stored (connector), also changes that affect no captured table (connector_and_driver), or none (manual). If empty, flush.lsn.source selects connector or manual.",
);
pub(super) const FLUSH: ConfigKey = key(
    "flush.lsn.source",
    Boolean,
    Some("true"),
    Any,
    Low,
    "The former name of lsn.flush.mode. false is equivalent to manual.",
);

/// All properties.
pub(super) static ALL: LazyLock<Vec<ConfigKey>> = LazyLock::new(|| {
    let own = [
        HOST,
        PORT,
        USER,
        PASSWORD,
        DATABASE,
        SSL_MODE,
        SSL_ROOT_CERT,
        SSL_CERT,
        SSL_KEY,
        INITIAL_STATEMENTS,
        PLUGIN,
        SLOT,
        SLOT_DROP,
        SLOT_FAILOVER,
        SLOT_PARAMETERS,
        MISMATCH,
        PUBLICATION,
        AUTOCREATE,
        VIA_ROOT,
        REPLICA_IDENTITY,
        SNAPSHOT_MODE,
        SNAPSHOT_LOCKING,
        MESSAGE_INCLUDE,
        MESSAGE_EXCLUDE,
        HSTORE_MODE,
        INTERVAL_MODE,
        MONEY_DIGITS,
        UNKNOWN_TYPES,
        STATUS_INTERVAL,
        FLUSH_MODE,
        FLUSH,
        SCHEMA_INCLUDE,
        SCHEMA_EXCLUDE,
    ];
    all(&own, TIME_MODE)
});

/// Properties of Debezium that are refused, or have no effect.
pub(super) static UNSERVED: LazyLock<Vec<Unserved>> = LazyLock::new(|| {
    let own = no_effect("event.processing.failure.handling.mode", "an unreadable event always fails the task");
    super::super::properties::UNSERVED.iter().copied().chain([own]).collect()
});
