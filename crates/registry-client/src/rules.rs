//! Decides whether Ottla, which executes no rules, may write records with a schema.

use ottla_connect_api::converters::IGNORED_RULES;
use ottla_connect_api::framing::SchemaKey;
use ottla_connect_api::{DataError, StoreError, StoreErrorKind};
use ottla_http::path_segment;
use ottla_schemas::rules;
use serde_json::Value;

use crate::{ENTRY, Registry, Stored};

/// The maximum number of rules in a message.
const MAX_NAMED: usize = 10;

/// What the rules of a schema mean for a writer.
#[derive(Debug, Clone, Default)]
pub(crate) struct Verdict {
    refusal: Option<String>,
    /// The conditions that have not been logged yet.
    unchecked: Vec<String>,
}

impl Registry {
    pub(crate) fn remember_rules(&self, key: &SchemaKey, rule_set: &Value) -> Verdict {
        let id = key.id;
        let rules = || rules::for_writers(rule_set).filter(|rule| !self.ignored_rules.contains(rule.name));
        let refusal = rules().find(|rule| !rule.is_condition).map(|rule| {
            format!(
                "schema {id} has the rule {rule}, which Ottla cannot execute; write with a serializer that does, or \
                 add {:.100} to {} to store the data without that encryption or change",
                rule.name, IGNORED_RULES.name
            )
        });
        let is_logged = self.verdicts.get(key).is_some_and(|known| known.unchecked.is_empty());
        let unchecked = rules().filter(|rule| rule.is_condition && !is_logged).take(MAX_NAMED);
        let verdict = Verdict { refusal, unchecked: unchecked.map(|rule| rule.to_string()).collect() };
        self.verdicts.put(key.clone(), verdict.clone(), ENTRY * (3 + verdict.unchecked.len()));
        verdict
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
        match latest.and_then(|latest| {
            self.remember_rules(&SchemaKey::in_subject(latest.id?, subject), &latest.rule_set).refusal
        }) {
            Some(cause) => Err(DataError(cause).into()),
            None => Ok(()),
        }
    }

    /// Why records must not be written with a schema. Logs the conditions that are not checked, once per schema.
    #[doc(hidden)]
    pub async fn refusal(&self, key: &SchemaKey) -> Result<Option<String>, StoreError> {
        let verdict = match self.verdicts.get(key) {
            Some(verdict) => verdict,
            None => match self.find(key).await {
                Ok(stored) => self.remember_rules(key, &stored.map(|stored| stored.rule_set).unwrap_or_default()),
                // Another registry may authorize a writer only to register. Its response had no rules.
                Err(StoreError { kind: StoreErrorKind::Denied, error }) => {
                    Verdict { refusal: None, unchecked: vec![format!("unknown, because {error}")] }
                }
                Err(error) => return Err(error),
            },
        };
        if verdict.refusal.is_none() && !verdict.unchecked.is_empty() {
            let rules = verdict.unchecked.join(", ");
            tracing::warn!(event = "schema_rules_not_checked", schema_id = %key.id, rules, "records are written without checking the schema's conditions");
            self.verdicts.put(key.clone(), Verdict::default(), ENTRY);
        }
        Ok(verdict.refusal)
    }
}
