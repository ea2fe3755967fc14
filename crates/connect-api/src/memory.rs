//! [`MemorySchemaStore`]: a schema registry in memory.

use std::sync::atomic::{AtomicUsize, Ordering};

use ottla_schemas::{Import, InvalidSchema, Schema, SchemaType};
use parking_lot::Mutex;

use crate::{DataError, SchemaStore, StoredSchema, Versions, Work};

/// A schema registry in memory. It checks no compatibility, and forgets nothing. Tests use it, and whatever tries a
/// statement
/// without its effects.
#[derive(Debug, Default)]
pub struct MemorySchemaStore {
    /// Subject, id and schema, in the order of registration.
    schemas: Mutex<Vec<(String, i32, StoredSchema)>>,
    requests: AtomicUsize,
}

impl MemorySchemaStore {
    /// Registers a schema with the next free id.
    ///
    /// # Errors
    /// When the text is not a schema.
    pub fn add(&self, subject: &str, schema_type: SchemaType, text: &str) -> Result<i32, InvalidSchema> {
        let id = self.schemas.lock().iter().map(|(_, id, _)| *id).max().unwrap_or_default() + 1;
        self.add_with_id(subject, id, schema_type, text, Vec::new())?;
        Ok(id)
    }

    /// Registers a schema with an id, and with the schemas that it refers to.
    ///
    /// # Errors
    /// When the text is not a schema.
    pub fn add_with_id(
        &self,
        subject: &str,
        id: i32,
        schema_type: SchemaType,
        text: &str,
        imports: Vec<Import>,
    ) -> Result<(), InvalidSchema> {
        let text = Schema::parse(schema_type, text, &imports)?.canonical();
        self.schemas.lock().push((subject.to_owned(), id, (schema_type, text, imports)));
        Ok(())
    }

    /// Subject and text of the latest schema.
    #[must_use]
    pub fn last(&self) -> Option<(String, String)> {
        self.schemas.lock().last().map(|(subject, _, (_, text, _))| (subject.clone(), text.clone()))
    }

    /// How often the registry was asked.
    #[must_use]
    pub fn requests(&self) -> usize {
        self.requests.load(Ordering::Relaxed)
    }

    fn find(&self, is_it: impl Fn(&str, i32, &StoredSchema) -> bool) -> Option<(i32, StoredSchema)> {
        self.requests.fetch_add(1, Ordering::Relaxed);
        let schemas = self.schemas.lock();
        let found = schemas.iter().rev().find(|(subject, id, schema)| is_it(subject, *id, schema));
        found.map(|(_, id, schema)| (*id, schema.clone()))
    }

    fn id_of_text(
        &self,
        subject: &str,
        schema_type: SchemaType,
        text: &str,
        may_register: bool,
    ) -> Result<i32, DataError> {
        if let Some((id, _)) = self.find(|known, _, schema| known == subject && schema.1 == text) {
            return Ok(id);
        }
        if !may_register {
            return Err(DataError::new(format!("the subject {subject} has no such schema")));
        }
        // A schema has one id in all subjects.
        let known = self.find(|_, _, schema| schema.0 == schema_type && schema.1 == text);
        let added = match known {
            Some((id, _)) => self.add_with_id(subject, id, schema_type, text, Vec::new()).map(|()| id),
            None => self.add(subject, schema_type, text),
        };
        added.map_err(|error| DataError::new(error.to_string()))
    }
}

impl SchemaStore for MemorySchemaStore {
    fn id_of<'a>(
        &'a self,
        subject: &'a str,
        schema_type: SchemaType,
        text: &'a str,
        may_register: bool,
    ) -> Work<'a, Result<i32, DataError>> {
        Box::pin(std::future::ready(self.id_of_text(subject, schema_type, text, may_register)))
    }

    fn schema(&self, id: i32) -> Work<'_, Result<Option<StoredSchema>, DataError>> {
        let found = self.find(|_, known, _| known == id);
        Box::pin(std::future::ready(Ok(found.map(|(_, schema)| schema))))
    }

    fn latest<'a>(&'a self, subject: &'a str) -> Work<'a, Result<Option<(i32, StoredSchema)>, DataError>> {
        Box::pin(std::future::ready(Ok(self.find(|known, _, _| known == subject))))
    }

    fn recent_versions<'a>(&'a self, subject: &'a str) -> Work<'a, Result<Versions, crate::StoreError>> {
        let all = self.schemas.lock();
        let schemas =
            all.iter().rev().filter(|(known, ..)| known == subject).map(|(_, id, schema)| (*id, schema.clone()));
        Box::pin(std::future::ready(Ok(Versions { schemas: schemas.collect(), omission: None })))
    }

    fn register_again<'a>(&'a self, subject: &'a str, id: i32) -> Work<'a, Result<i32, DataError>> {
        let found = self.find(|_, known, _| known == id);
        let registered = found.map(|(id, schema)| {
            self.schemas.lock().push((subject.to_owned(), id, schema));
            id
        });
        let missing = || DataError::new(format!("schema {id} does not exist"));
        Box::pin(std::future::ready(registered.ok_or_else(missing)))
    }
}
