//! [`Registry`]: a schema registry in memory.

use std::collections::BTreeMap;

use ottla_connect_api::{DataError, SchemaStore, StoredSchema, Work};
use ottla_schemas::{Import, Schema, SchemaType};
use parking_lot::Mutex;

#[derive(Debug, Default)]
struct State {
    /// By id.
    schemas: BTreeMap<i32, StoredSchema>,
    /// The ids of each subject, the latest last.
    subjects: BTreeMap<String, Vec<i32>>,
}

/// A schema registry in memory.
#[derive(Debug, Default)]
pub(crate) struct Registry(Mutex<State>);

impl Registry {
    /// Registers a schema, under an id if one is wanted.
    pub(crate) fn register(&self, subject: &str, schema: StoredSchema, id: Option<i32>) -> Result<i32, String> {
        let (schema_type, text, imports) = schema;
        let parsed = Schema::parse(schema_type, &text, &imports).map_err(|error| error.to_string())?;
        let schema = (schema_type, parsed.canonical(), imports);
        let mut state = self.0.lock();
        let known = state.schemas.iter().find(|(_, known)| **known == schema).map(|(id, _)| *id);
        let next = state.schemas.keys().max().map_or(1, |id| id + 1);
        let id = id.or(known).unwrap_or(next);
        state.schemas.insert(id, schema);
        let versions = state.subjects.entry(subject.to_owned()).or_default();
        versions.retain(|version| *version != id);
        versions.push(id);
        Ok(id)
    }

    pub(crate) fn latest(&self, subject: &str) -> Option<(i32, StoredSchema)> {
        let state = self.0.lock();
        let id = *state.subjects.get(subject)?.last()?;
        Some((id, state.schemas.get(&id)?.clone()))
    }

    pub(crate) fn by_id(&self, id: i32) -> Option<StoredSchema> {
        self.0.lock().schemas.get(&id).cloned()
    }
}

impl SchemaStore for Registry {
    fn id_of<'a>(
        &'a self,
        subject: &'a str,
        schema_type: SchemaType,
        text: &'a str,
        may_register: bool,
    ) -> Work<'a, Result<i32, DataError>> {
        let schema = (schema_type, text.to_owned(), Vec::<Import>::new());
        let id = if may_register {
            self.register(subject, schema, None).map_err(DataError::new)
        } else {
            self.latest(subject)
                .map(|(id, _)| id)
                .ok_or_else(|| DataError::new(format!("The registry has no subject '{subject}'.")))
        };
        Box::pin(std::future::ready(id))
    }

    fn schema(&self, id: i32) -> Work<'_, Result<Option<StoredSchema>, DataError>> {
        Box::pin(std::future::ready(Ok(self.by_id(id))))
    }

    fn latest<'a>(&'a self, subject: &'a str) -> Work<'a, Result<Option<(i32, StoredSchema)>, DataError>> {
        Box::pin(std::future::ready(Ok(Self::latest(self, subject))))
    }

    fn register_again<'a>(&'a self, subject: &'a str, id: i32) -> Work<'a, Result<i32, DataError>> {
        let schema = self.by_id(id).ok_or_else(|| DataError::new(format!("The registry has no schema with id {id}")));
        let id = schema.and_then(|schema| self.register(subject, schema, Some(id)).map_err(DataError::new));
        Box::pin(std::future::ready(id))
    }
}
