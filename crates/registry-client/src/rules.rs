//! Decides whether Ottla, which executes no rules, may write records with a schema.

use ottla_connect_api::converters::IGNORED_RULES;
use ottla_connect_api::framing::SchemaKey;
use ottla_connect_api::{DataError, StoreError, StoreErrorKind};
use ottla_http::path_segment;
use ottla_schemas::rules;
use serde_json::Value;

use crate::{ENTRY, Registry, Stored};

impl Registry {
    /// Returns and caches why the rules of a schema forbid writing.
    pub(crate) fn remember_rules(&self, key: &SchemaKey, rule_set: &Value) -> Option<String> {
        let refusal = rules::for_writers(rule_set).find(|rule| !self.ignored_rules.contains(rule.name)).map(|rule| {
            let omitted = if rule.is_condition { "check" } else { "encryption or change" };
            format!(
                "schema {} has the rule {rule}, which Ottla cannot execute; write with a serializer that does, or \
                 add {:.100} to {} to store the data without that {omitted}",
                key.id, rule.name, IGNORED_RULES.name
            )
        });
        self.refusals.put(key.clone(), refusal.clone(), ENTRY + refusal.as_ref().map_or(0, String::len));
        refusal
    }

    /// Registers a schema, unless it would inherit a rule that forbids its use. Such a
    /// version could lack the tags of the fields that other clients encrypt.
    pub(crate) async fn register(&self, subject: &str, schema: &Value) -> Result<i32, StoreError> {
        self.check_inherited_rules(subject).await?;
        self.post(subject, &format!("/subjects/{}/versions", path_segment(subject)), schema).await
    }

    pub(crate) async fn check_inherited_rules(&self, subject: &str) -> Result<(), StoreError> {
        let latest =
            match self.ask::<Stored>(&format!("/subjects/{}/versions/latest", path_segment(subject)), None).await {
                Err(error) if error.kind == StoreErrorKind::Unavailable => return Err(error),
                latest => latest.unwrap_or_default(),
            };
        match latest
            .and_then(|latest| self.remember_rules(&SchemaKey::in_subject(latest.id?, subject), &latest.rule_set))
        {
            Some(cause) => Err(DataError::new(cause).into()),
            None => Ok(()),
        }
    }

    /// Why records must not be written with a schema.
    #[doc(hidden)]
    pub async fn refusal(&self, key: &SchemaKey) -> Result<Option<String>, StoreError> {
        if let Some(refusal) = self.refusals.get(key) {
            return Ok(refusal);
        }
        let stored = match self.find(key).await {
            // Another registry may authorize a writer only to register. Its response had no rules.
            Err(StoreError { kind: StoreErrorKind::Denied, .. }) => None,
            outcome => outcome?,
        };
        Ok(self.remember_rules(key, &stored.map(|stored| stored.rule_set).unwrap_or_default()))
    }
}
