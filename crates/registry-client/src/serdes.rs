//! The requests of `ottla-serde`, which has its own caches and acts on the kind of an error.

use ottla_connect_api::framing::SchemaId;
use ottla_connect_api::{DataError, StoreError, StoreErrorKind, StoredSchema};
use ottla_http::path_segment;
use ottla_schemas::SchemaType;
use serde_json::{Value, json};

use crate::{Registry, Stored, path_of};

/// A schema in a subject.
#[derive(Debug)]
pub struct Registration<'a> {
    /// The subject.
    pub subject: &'a str,
    /// The language.
    pub schema_type: SchemaType,
    /// The schema.
    pub text: &'a str,
    /// The name, subject and version of each reference.
    pub references: Vec<(&'a str, &'a str, i32)>,
    /// Whether the schema is registered if the subject lacks it.
    pub registers: bool,
    /// Whether the registry normalizes it.
    pub normalizes: bool,
}

impl Registration<'_> {
    fn path(&self, suffix: &str) -> String {
        let query = if self.normalizes { "?normalize=true" } else { "" };
        format!("/subjects/{}{suffix}{query}", path_segment(self.subject))
    }

    fn body(&self) -> Value {
        let references = self.references.iter();
        let references: Vec<Value> = references
            .map(|(name, subject, version)| json!({ "name": name, "subject": subject, "version": version }))
            .collect();
        json!({ "schema": self.text, "schemaType": self.schema_type.name(), "references": references })
    }
}

impl Registry {
    /// The schema with an ID, without caching it. `None` if the registry does not have it.
    #[doc(hidden)]
    pub async fn load(&self, id: SchemaId) -> Result<Option<StoredSchema>, StoreError> {
        let Some(stored) = self.ask::<Stored>(&path_of(id), None).await? else { return Ok(None) };
        self.remember_rules(id, &stored.rule_set);
        self.complete(stored).await.map(Some)
    }

    /// The ID and the schema of a subject's latest version. `None` if there is no such subject.
    #[doc(hidden)]
    pub async fn load_latest(&self, subject: &str) -> Result<Option<(i32, StoredSchema)>, StoreError> {
        let path = format!("/subjects/{}/versions/latest", path_segment(subject));
        let Some(stored) = self.ask::<Stored>(&path, None).await? else { return Ok(None) };
        let id = stored.id.ok_or_else(|| DataError::new("the schema registry's response has no ID"))?;
        self.remember_rules(SchemaId::Id(id), &stored.rule_set);
        Ok(Some((id, self.complete(stored).await?)))
    }

    /// Registers or looks up a schema, and returns its ID.
    #[doc(hidden)]
    pub async fn id_in(&self, schema: &Registration<'_>) -> Result<i32, StoreError> {
        if schema.registers {
            self.check_inherited_rules(&format!("/subjects/{}", path_segment(schema.subject))).await?;
        }
        self.post(&schema.path(if schema.registers { "/versions" } else { "" }), &schema.body()).await
    }

    /// As [`Self::id_in`], but returns the version.
    #[doc(hidden)]
    pub async fn version_in(&self, schema: &Registration<'_>) -> Result<i32, StoreError> {
        if schema.registers {
            self.id_in(schema).await?;
        }
        let (path, body) = (schema.path(""), schema.body().to_string());
        let stored = self.ask::<Stored>(&path, Some(&body)).await?;
        let version = stored.and_then(|stored| stored.version);
        version.ok_or_else(|| DataError::new("the schema registry's response has no version").into())
    }

    /// Fails if a schema has a rule that writers must execute.
    #[doc(hidden)]
    pub async fn check_writable(&self, id: i32) -> Result<(), StoreError> {
        let id = SchemaId::Id(id);
        // Unlike `refusal`, this request keeps the kind of its error. `refusal` tolerates a lack of permission.
        if self.verdicts.get(&id).is_none() {
            match self.load(id).await {
                Err(failure) if failure.kind != StoreErrorKind::Denied => return Err(failure),
                _ => {}
            }
        }
        match self.refusal(id).await? {
            Some(cause) => Err(self.refuse(cause).into()),
            None => Ok(()),
        }
    }
}
