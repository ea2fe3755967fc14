//! [`Schema`]: the text of an application's schema. [`Parsed`]: a schema that is ready for use.

use ottla_connect_api::StoredSchema;
use ottla_schemas::json_schema::Validator;
use ottla_schemas::{Import, InvalidSchema, SchemaType};

/// The text of a schema, with the schemas that it refers to. A schema without references converts from a string.
///
/// ```
/// use ottla_serde::Schema;
///
/// let money = r#"syntax = "proto3"; message Money { int64 cents = 1; }"#;
/// let order = r#"syntax = "proto3"; import "money.proto"; message Order { Money price = 1; }"#;
/// let schema = Schema::new(order).with_reference("money.proto", "money.proto", money);
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Schema {
    pub(crate) text: String,
    pub(crate) references: Vec<Reference>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Reference {
    pub(crate) name: String,
    pub(crate) subject: String,
    pub(crate) schema: Schema,
}

impl Schema {
    /// A schema without references.
    #[must_use]
    pub fn new(text: impl Into<String>) -> Self {
        Self { text: text.into(), references: Vec::new() }
    }

    /// Adds a schema that this one refers to by `name`: a full name in Avro, a URI in JSON Schema, or an import path in
    /// Protobuf. It is registered or looked up under `subject`; Confluent's Protobuf serializers use the import path.
    /// Well-known files such as `google/protobuf/timestamp.proto` need no reference.
    #[must_use]
    pub fn with_reference(
        mut self,
        name: impl Into<String>,
        subject: impl Into<String>,
        schema: impl Into<Self>,
    ) -> Self {
        self.references.push(Reference { name: name.into(), subject: subject.into(), schema: schema.into() });
        self
    }

    pub(crate) fn parse(&self, schema_type: SchemaType) -> Result<Parsed, InvalidSchema> {
        let mut imports = Vec::new();
        self.collect_imports(&mut imports);
        Parsed::new(&(schema_type, self.text.clone(), imports))
    }

    /// Lists each import once, after its own imports.
    fn collect_imports(&self, imports: &mut Vec<Import>) {
        for Reference { name, schema, .. } in &self.references {
            if imports.iter().all(|import| import.name != *name) {
                schema.collect_imports(imports);
                imports.push(Import { name: name.clone(), text: schema.text.clone() });
            }
        }
    }
}

impl From<&str> for Schema {
    fn from(text: &str) -> Self {
        Self::new(text)
    }
}

impl From<&String> for Schema {
    fn from(text: &String) -> Self {
        Self::new(text)
    }
}

impl From<String> for Schema {
    fn from(text: String) -> Self {
        Self::new(text)
    }
}

/// A schema that is ready for use.
#[derive(Debug)]
pub struct Parsed {
    pub(crate) schema: ottla_schemas::Schema,
    /// Present for JSON Schema.
    pub(crate) validator: Option<Validator>,
    /// Present for Protobuf.
    #[cfg(feature = "prost")]
    pub(crate) messages: Option<ottla_schemas::protobuf::Codec>,
    pub(crate) memory_bytes: usize,
}

impl Parsed {
    pub(crate) fn new((schema_type, text, imports): &StoredSchema) -> Result<Self, InvalidSchema> {
        use ottla_schemas::Schema::{Avro, Json, Protobuf};
        let schema = ottla_schemas::Schema::parse(*schema_type, text, imports)?;
        let (validator, memory_bytes) = match &schema {
            Avro(schema) => (None, schema.memory_bytes()),
            Json(schema) => {
                let validator = Validator::new(schema.clone());
                let bytes = schema.memory_bytes() + validator.memory_bytes();
                (Some(validator), bytes)
            }
            Protobuf(schema) => (None, schema.memory_bytes()),
        };
        Ok(Self {
            validator,
            #[cfg(feature = "prost")]
            messages: if let Protobuf(schema) = &schema {
                Some(ottla_schemas::protobuf::Codec::new(schema))
            } else {
                None
            },
            memory_bytes: memory_bytes + size_of::<Self>(),
            schema,
        })
    }

    pub(crate) fn avro(&self) -> Option<&ottla_schemas::avro::Schema> {
        if let ottla_schemas::Schema::Avro(schema) = &self.schema { Some(schema) } else { None }
    }

    /// The message for a schema whose type is not the expected one.
    pub(crate) fn mismatch(&self, expected: SchemaType) -> String {
        format!("the schema has the type {}, but {expected} is expected", self.schema.schema_type())
    }
}
