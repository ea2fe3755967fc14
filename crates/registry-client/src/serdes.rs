//! The requests of `ottla-serde`, which has its own caches and acts on the kind of an error.

use ottla_connect_api::framing::SchemaKey;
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
    pub async fn load(&self, key: &SchemaKey) -> Result<Option<StoredSchema>, StoreError> {
        let Some(mut stored) = self.find(key).await? else { return Ok(None) };
        self.remember_rules(key, &stored.rule_set);
        let has_references = stored.references.as_ref().is_some_and(|references| !references.is_empty());
        if let Some(subject) = key.subject.as_deref().filter(|_| has_references && stored.subject.is_none()) {
            let path = format!("{}/versions?subject={}&deleted=true", path_of(key.id), path_segment(subject));
            stored.subject = self.any_subject(&path).await?;
        }
        self.complete(stored).await.map(Some)
    }

    pub(crate) async fn find(&self, key: &SchemaKey) -> Result<Option<Stored>, StoreError> {
        let path = path_of(key.id);
        if let Some(subject) = key.subject.as_deref().map(path_segment)
            && let Some(stored) = self.ask(&format!("{path}?subject={subject}"), None).await?
        {
            return Ok(Some(stored));
        }
        // Not every registry falls back to the default context by itself.
        self.ask(&path, None).await
    }

    /// The first subject in a list of versions. Its prefix reveals the context in which an ID was found.
    async fn any_subject(&self, path: &str) -> Result<Option<String>, StoreError> {
        match self.ask::<Value>(path, None).await {
            Ok(versions) => Ok(versions.and_then(|versions| Some(versions[0]["subject"].as_str()?.to_owned()))),
            Err(failure) if failure.kind == StoreErrorKind::Unavailable => Err(failure),
            // A reader may be authorized to fetch schemas only by ID.
            Err(_) => Ok(None),
        }
    }

    /// Registers or looks up a schema, and returns its ID.
    #[doc(hidden)]
    pub async fn id_in(&self, schema: &Registration<'_>) -> Result<i32, StoreError> {
        if schema.registers {
            self.check_inherited_rules(schema.subject).await?;
        }
        self.post(schema.subject, &schema.path(if schema.registers { "/versions" } else { "" }), &schema.body()).await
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
}
