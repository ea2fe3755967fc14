//! The properties of `ProtobufConverter`, and the names that it gives to schemas and parameters.

use super::super::properties::IGNORE_DEFAULT;
use super::super::{key, names};
use crate::DataError;
use crate::config::{Config, ConfigKey, ConfigType, Importance, optional_boolean};
use crate::data::{Schema, Type};

/// The message of a struct without a name. A number follows.
pub(super) const DEFAULT_NAME: &str = "ConnectDefault";
/// The beginning of the name of a oneof's struct. It has a field for each member.
pub(super) const UNION: &str = "io.confluent.connect.protobuf.Union.";
/// The parameter with the name of an enum. Each constant follows it after a dot, with its number.
pub(super) const ENUM: &str = "io.confluent.connect.protobuf.Enum";
/// The parameter with the number of a field.
pub(super) const TAG: &str = "io.confluent.connect.protobuf.Tag";
/// The parameter with the type of an integer, if it is neither `int32` nor `int64`.
pub(super) const TYPE: &str = "io.confluent.connect.protobuf.Type";
/// The parameter with the precision of a decimal number.
pub(super) const PRECISION: &str = "connect.decimal.precision";
/// What the name of a map's entry ends with.
pub(super) const ENTRY: &str = "Entry";

pub(super) const ENHANCED: ConfigKey =
    key("enhanced.protobuf.schema.support", ConfigType::Boolean, "false", "Whether schema names include the package.");
pub(super) const SCRUB: ConfigKey = key(
    "scrub.invalid.names",
    ConfigType::Boolean,
    "false",
    "Whether characters that Protobuf does not allow in names are replaced.",
);
pub(super) const INT_ENUMS: ConfigKey =
    key("int.for.enums", ConfigType::Boolean, "false", "Whether enum constants are represented as integers.");
pub(super) const OPTIONAL: ConfigKey = optional_boolean(
    "optional.for.nullables",
    Importance::Medium,
    "Whether only fields labeled `optional` are optional. Unless it is set to `false`, the schemas that the \
     converter registers have this label, so that nulls are preserved.",
);
pub(super) const WRAPPER: ConfigKey = key(
    "wrapper.for.nullables",
    ConfigType::Boolean,
    "false",
    "Whether optional scalars use wrapper messages such as google.protobuf.Int32Value.",
);
pub(super) const UNION_INDEX: ConfigKey = key(
    "generate.index.for.unions",
    ConfigType::Boolean,
    "true",
    "Whether the name of a oneof field includes the index of the oneof.",
);
pub(super) const FLATTEN: ConfigKey = key(
    "flatten.unions",
    ConfigType::Boolean,
    "false",
    "Whether the members of a oneof are flattened into the enclosing struct.",
);
pub(super) const ALLOW_LOSS: ConfigKey = key(
    "allow.lossy.conversions",
    ConfigType::Boolean,
    "false",
    "Whether a null array or map is written as an empty one, instead of being rejected.",
);

/// What the configuration asks for.
#[derive(Debug, Clone, Copy)]
#[expect(clippy::struct_excessive_bools, reason = "each is a property")]
pub(in crate::converters) struct Options {
    pub(super) is_enhanced: bool,
    pub(super) scrubs_names: bool,
    pub(super) has_int_enums: bool,
    pub(super) has_labels: bool,
    pub(super) has_wrappers: bool,
    pub(super) has_union_index: bool,
    pub(super) flattens_unions: bool,
    pub(super) null_is_default: bool,
    /// Whether a null array or map becomes an empty one.
    pub(super) allows_loss: bool,
    /// Set by `SchemaTranslator::for_reader`, and in the converter of a SQL query.
    pub(in crate::converters) is_reader: bool,
}

impl Options {
    pub(in crate::converters) fn new(config: &Config) -> Result<Self, DataError> {
        Ok(Self {
            is_enhanced: config.boolean(&ENHANCED)?,
            scrubs_names: config.boolean(&SCRUB)?,
            has_int_enums: config.boolean(&INT_ENUMS)?,
            has_labels: config.optional_boolean(&OPTIONAL)? == Some(true),
            has_wrappers: config.boolean(&WRAPPER)?,
            has_union_index: config.boolean(&UNION_INDEX)?,
            flattens_unions: config.boolean(&FLATTEN)?,
            null_is_default: !config.boolean(&IGNORE_DEFAULT)?,
            allows_loss: config.boolean(&ALLOW_LOSS)?,
            is_reader: false,
        })
    }

    /// A name as Protobuf allows it.
    pub(super) fn name(self, name: &str) -> Result<String, DataError> {
        let is_valid = names::is_valid(name);
        if !self.scrubs_names {
            let name = is_valid.then(|| name.to_owned());
            return name.ok_or_else(|| {
                DataError::new(
                    "the name is invalid in Protobuf; set scrub.invalid.names=true to replace invalid characters",
                )
            });
        }
        let scrubbed = if is_valid { name.to_owned() } else { names::scrubbed(name) };
        Ok(if scrubbed.starts_with('_') { format!("x{scrubbed}") } else { scrubbed })
    }
}

/// Whether a struct stands for a oneof.
pub(super) fn is_union(schema: &Schema) -> bool {
    matches!(schema.kind, Type::Struct(_)) && schema.name.as_ref().is_some_and(|name| name.starts_with(UNION))
}
