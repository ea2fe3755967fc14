//! The properties of all converters with a schema registry.

use crate::config::{ConfigKey, ConfigType, Importance, Valid};

pub(in crate::converters) const fn key(
    name: &'static str,
    kind: ConfigType,
    default: &'static str,
    doc: &'static str,
) -> ConfigKey {
    ConfigKey { name, kind, default: Some(default), valid: Valid::Any, importance: Importance::Low, doc }
}

/// The addresses of the schema registry.
pub const REGISTRY_URL: ConfigKey = ConfigKey {
    name: "schema.registry.url",
    kind: ConfigType::List,
    default: None,
    valid: Valid::NotEmpty,
    importance: Importance::High,
    doc: "The URLs of the schema registry.",
};
/// Where the client finds the name and the password for the schema registry.
pub const CREDENTIALS_SOURCE: ConfigKey = ConfigKey {
    valid: Valid::OneOf(&["URL", "USER_INFO"]),
    ..key(
        "basic.auth.credentials.source",
        ConfigType::String,
        "URL",
        "The source of the username and password: URL for the registry URL, USER_INFO for basic.auth.user.info.",
    )
};
/// The name and the password for the schema registry.
pub const USER_INFO: ConfigKey = key(
    "basic.auth.user.info",
    ConfigType::Password,
    "",
    "The credentials for the schema registry, as username:password.",
);
/// The token for the schema registry.
pub const BEARER_TOKEN: ConfigKey =
    key("bearer.auth.token", ConfigType::Password, "", "The token for the schema registry.");
#[doc(hidden)]
pub const IGNORED_RULES: ConfigKey = key(
    "schema.registry.ignored.rules",
    ConfigType::List,
    "",
    "Names of schema rules that writers skip. Otherwise, a rule that checks, encrypts or changes data makes writes fail.",
);

const TOPIC_NAME: &str = "io.confluent.kafka.serializers.subject.TopicNameStrategy";
const STRATEGIES: Valid = Valid::OneOf(&[
    TOPIC_NAME,
    "io.confluent.kafka.serializers.subject.RecordNameStrategy",
    "io.confluent.kafka.serializers.subject.TopicRecordNameStrategy",
]);

pub(super) const KEY_SUBJECT: ConfigKey = ConfigKey {
    valid: STRATEGIES,
    ..key("key.subject.name.strategy", ConfigType::Class, TOPIC_NAME, "The subject name strategy for keys.")
};
pub(super) const VALUE_SUBJECT: ConfigKey = ConfigKey {
    valid: STRATEGIES,
    ..key("value.subject.name.strategy", ConfigType::Class, TOPIC_NAME, "The subject name strategy for values.")
};
pub(super) const AUTO_REGISTER: ConfigKey = ConfigKey {
    importance: Importance::Medium,
    ..key("auto.register.schemas", ConfigType::Boolean, "true", "Whether the converter registers new schemas.")
};
pub(super) const NORMALIZE: ConfigKey =
    key("normalize.schemas", ConfigType::Boolean, "false", "Whether schemas are normalized when they are registered.");
pub(super) const USE_LATEST: ConfigKey = key(
    "use.latest.version",
    ConfigType::Boolean,
    "false",
    "Whether data is written with the latest schema of the subject. Requires auto.register.schemas=false.",
);
pub(super) const LATEST_STRICT: ConfigKey = key(
    "latest.compatibility.strict",
    ConfigType::Boolean,
    "true",
    "Whether the latest schema of the subject must be able to read the data.",
);
/// A property that the converter knows in one value only. It refuses others, rather than writing other data than
/// Confluent's.
pub(in crate::converters) const fn fixed(name: &'static str, only: &'static [&'static str; 1]) -> ConfigKey {
    ConfigKey {
        valid: Valid::OneOf(only),
        ..key(name, ConfigType::Boolean, only[0], "Other values are not supported.")
    }
}

pub(super) const SUM_TYPES: ConfigKey = fixed("generalized.sum.type.support", &["false"]);
pub(super) const SCHEMA_ID: ConfigKey = ConfigKey {
    valid: Valid::Between(-1, i32::MAX as i64),
    ..key(
        "use.schema.id",
        ConfigType::Int,
        "-1",
        "The ID of the schema used to write data. Requires auto.register.schemas=false.",
    )
};
pub(super) const ID_STRICT: ConfigKey = key(
    "id.compatibility.strict",
    ConfigType::Boolean,
    "true",
    "Whether the schema of use.schema.id must be able to read the data.",
);
pub(super) const IGNORE_DEFAULT: ConfigKey = key(
    "ignore.default.for.nullables",
    ConfigType::Boolean,
    "true",
    "Whether null is preserved in optional fields that have a default value.",
);
pub(in crate::converters) const CACHE_SIZE: ConfigKey =
    key("schemas.cache.config", ConfigType::Int, "1000", "The maximum number of schemas that the converter caches.");

/// The properties of all converters with a schema registry, followed by those of one of them.
macro_rules! with_registry_properties {
    ($($own:expr),* $(,)?) => {
        &[
            $crate::converters::registry::properties::REGISTRY_URL,
            $crate::converters::registry::properties::CREDENTIALS_SOURCE,
            $crate::converters::registry::properties::USER_INFO,
            $crate::converters::registry::properties::BEARER_TOKEN,
            $crate::converters::registry::properties::KEY_SUBJECT,
            $crate::converters::registry::properties::VALUE_SUBJECT,
            $crate::converters::registry::properties::AUTO_REGISTER,
            $crate::converters::registry::properties::NORMALIZE,
            $crate::converters::registry::properties::USE_LATEST,
            $crate::converters::registry::properties::LATEST_STRICT,
            $crate::converters::registry::properties::CACHE_SIZE,
            $crate::converters::registry::properties::SUM_TYPES,
            $crate::converters::registry::properties::SCHEMA_ID,
            $crate::converters::registry::properties::ID_STRICT,
            $crate::converters::registry::properties::IGNORED_RULES,
            $($own),*
        ]
    };
}
pub(in crate::converters) use with_registry_properties;
