//! [`Dialect`]: in what the JSON of Kafka and that of the schema registry differ.

use crate::data::{Schema, Type};

/// The struct of a union in JSON Schema. It has a field for each branch but `null`.
pub(in crate::converters) const ONE_OF: &str = "io.confluent.connect.json.OneOf";

/// The parameter of a property that may be absent, but not null. A null is written by omitting the property.
pub(in crate::converters) const OMITTED: &str = "io.confluent.connect.json.OmittedIfNull";

/// The last field of a struct under `preserve.additional.properties`: a map of the properties without a field.
pub(in crate::converters) const ADDITIONAL: &str = "__connect_additional_properties__";

/// The parameter of a field that is named after a SQL column, because the schema does not declare its property.
pub(in crate::converters) const UNDECLARED: &str = "ottla.Undeclared";

/// The differences between the JSON of Kafka and that of the schema registry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::converters) enum Dialect {
    /// That of `JsonConverter`. An entry of a map whose keys are no strings is an array of key and value.
    Kafka,
    /// That of `JsonSchemaConverter`. Such an entry is an object with `key` and `value`, and a union is the value of
    /// its branch.
    Registry,
}

impl Dialect {
    /// Whether a map with these keys is an object.
    pub(in crate::converters) fn is_object(self, keys: &Schema) -> bool {
        keys.kind == Type::String && (self == Self::Kafka || !keys.is_optional)
    }

    pub(in crate::converters) fn is_union(self, schema: &Schema) -> bool {
        self == Self::Registry && schema.name.as_deref() == Some(ONE_OF)
    }
}
