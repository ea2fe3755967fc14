//! The properties of `JsonSchemaConverter`, and the names of its extensions of JSON Schema.

use super::super::key;
use super::super::properties::IGNORE_DEFAULT;
use crate::DataError;
use crate::config::{Config, ConfigKey, ConfigType, Importance, Valid, optional_boolean};

/// The beginning of parameters that are no `connect.parameters`.
pub(super) const NAMESPACE: &str = "io.confluent.connect.json";
/// The parameter of an enum. Its symbols follow it after a dot.
pub(super) const ENUM: &str = "io.confluent.connect.json.Enum";
/// The symbol of a null.
pub(super) const NULL_SYMBOL: &str = "<NULL>";

pub(super) const ADDITIONAL: ConfigKey = key(
    "object.additional.properties",
    ConfigType::Boolean,
    "true",
    "Whether struct schemas allow additional properties.",
);
pub(super) const OPTIONAL: ConfigKey = key(
    "use.optional.for.nonrequired",
    ConfigType::Boolean,
    "false",
    "Whether properties that the schema does not require are optional.",
);
pub(super) const FLATTEN: ConfigKey = key(
    "flatten.singleton.unions",
    ConfigType::Boolean,
    "true",
    "Whether a union with a single schema is flattened to that schema.",
);
pub(super) const PRESERVE: ConfigKey = optional_boolean(
    "preserve.additional.properties",
    Importance::Medium,
    "Whether undeclared properties are read into a map named `__connect_additional_properties__`. \
     They are dropped only if this property is set to `false`, and otherwise make their record invalid.",
);
pub(super) const DECIMAL_FORMAT: ConfigKey = ConfigKey {
    valid: Valid::OneOf(&["BASE64", "NUMERIC"]),
    ..key(
        "decimal.format",
        ConfigType::String,
        "BASE64",
        "Whether decimal numbers are written as bytes in base64, or as numbers.",
    )
};

/// What the configuration asks for.
#[derive(Debug, Clone, Copy)]
#[expect(clippy::struct_excessive_bools, reason = "each is a property")]
pub(in crate::converters) struct Options {
    pub(super) allows_additional: bool,
    pub(super) preserves_additional: bool,
    pub(super) drops_additional: bool,
    pub(super) has_optional_members: bool,
    pub(super) flattens_singletons: bool,
    pub(super) null_is_default: bool,
    pub(super) numeric_decimals: bool,
    /// Whether properties that are neither required nor nullable are marked, so that nulls are omitted.
    pub(in crate::converters) omits_nulls: bool,
}

impl Options {
    pub(in crate::converters) fn new(config: &Config) -> Result<Self, DataError> {
        Ok(Self {
            allows_additional: config.boolean(&ADDITIONAL)?,
            has_optional_members: config.boolean(&OPTIONAL)?,
            flattens_singletons: config.boolean(&FLATTEN)?,
            null_is_default: !config.boolean(&IGNORE_DEFAULT)?,
            numeric_decimals: config.string(&DECIMAL_FORMAT)?.eq_ignore_ascii_case("NUMERIC"),
            preserves_additional: config.optional_boolean(&PRESERVE)? == Some(true),
            drops_additional: config.is_set(&PRESERVE),
            omits_nulls: false,
        })
    }
}
