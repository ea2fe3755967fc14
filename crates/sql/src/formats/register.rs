//! The schemas that a new stream or table registers.

use ottla_connect_api::SchemaStore;
use ottla_env::task;
use ottla_schemas::Schema;

use super::connect::Language;
use super::{FormatError, Layout};

impl Layout {
    /// The schema that ksqlDB registers for the columns. `None` if the format has none in the schema registry.
    ///
    /// # Errors
    /// When the format does not support the columns.
    pub fn schema(&self) -> Result<Option<Schema>, FormatError> {
        if !self.format.name().infers_schema() || self.columns.is_empty() {
            return Ok(None);
        }
        let language = Language::of(&self.format);
        language.map(|language| language.define(&language.schema(self)?)).transpose()
    }

    /// Whether [`Self::register`] would change nothing: the format needs no schema, or its subject exists. The caller
    /// may block.
    ///
    /// # Errors
    /// When the format does not support the columns, or the schema registry cannot be asked.
    pub fn is_registered(&self, topic: &str, registry: &dyn SchemaStore) -> Result<bool, FormatError> {
        if self.format.schema_id().is_none() && self.schema()?.is_none() {
            return Ok(true);
        }
        Ok(task::wait(registry.latest(&self.part.subject(topic)))?.is_some())
    }

    /// Registers the schema of a topic and returns its id: that of the format's schema id, otherwise that of the
    /// columns. A topic of an existing source (`is_new` is false) keeps the schema that it has. The caller may block.
    ///
    /// # Errors
    /// When the format does not support the columns, or the schema registry refuses the schema.
    pub fn register(&self, topic: &str, registry: &dyn SchemaStore, is_new: bool) -> Result<Option<i32>, FormatError> {
        let refused = |cause: &str| FormatError::Registry(format!("Schema registration failed: {cause}"));
        let subject = self.part.subject(topic);
        if let Some(id) = self.format.schema_id() {
            let registered =
                task::wait(registry.register_again(&subject, id)).map_err(|error| refused(&error.message))?;
            if registered != id {
                return Err(FormatError::Registry(format!(
                    "The statement specifies schema {id} for topic {topic}, but subject {subject} has that schema \
                     under ID {registered}."
                )));
            }
            return Ok(Some(id));
        }
        let Some(schema) = self.schema()? else { return Ok(None) };
        if !is_new && let Some((id, _)) = task::wait(registry.latest(&subject))? {
            return Ok(Some(id));
        }
        let id = task::wait(registry.id_of(&subject, schema.schema_type(), &schema.canonical(), true));
        id.map(Some).map_err(|error| refused(&error.message))
    }
}
