//! [`Encodings`]: the forms of a key that a lookup searches for, and what it says about the others.

use std::sync::Arc;

use ottla_client::{ConsumerRecord, KeyQuery, KeyReader};
use ottla_env::diagnostic::Diagnostic;
use ottla_registry_client::KeySchemas;

use crate::formats::{FormatError, RowSerde};
use crate::server::fault::Fault;
use crate::topology::Key;
use crate::value::Value;

/// Serializes a key with the latest schema, or with an earlier one if its decimals do not fit.
pub(super) struct KeySerdes {
    pub(super) latest: RowSerde,
    pub(super) earlier: Vec<RowSerde>,
}

impl KeySerdes {
    fn serialize(&self, topic: &str, key: &[Value]) -> Result<Option<Vec<u8>>, FormatError> {
        let earlier = |error| self.earlier.iter().find_map(|serde| serde.serialize(topic, key).ok()).ok_or(error);
        self.latest.serialize(topic, key).or_else(earlier)
    }
}

pub(super) enum Encodings {
    /// Text, and the integers of Java's serializers.
    Text,
    /// All versions of the topic's key subject.
    Subject(Box<KeySerdes>, Arc<KeySchemas>),
}

/// How many of its keys a lookup did not find. One that has reached its `LIMIT` misses none.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Missing {
    None,
    Some,
    All,
}

impl Encodings {
    /// The newest record of each key. Fails if a part of the topic cannot be searched.
    pub(super) async fn newest(
        &self,
        reader: &KeyReader,
        topic: &str,
        keys: &[Key],
    ) -> Result<Vec<Vec<ConsumerRecord>>, Fault> {
        let query = KeyQuery::default();
        let Self::Subject(serde, versions) = self else {
            let texts: Vec<&str> = keys.iter().map(|key| text_of(key)).collect();
            return Ok(reader.find_texts(topic, &texts, &query).await?);
        };
        let mut bytes: Vec<Vec<Vec<u8>>> = Vec::new();
        for key in keys {
            let key =
                serde.serialize(topic, key).map_err(|error| Fault::statement(error.to_string()))?.unwrap_or_default();
            // NULL also stands for a member that a JSON key does not have.
            let forms = [versions.without_nulls(&key), Some(key)];
            bytes.push(forms.iter().flatten().flat_map(|key| versions.encodings(key)).collect());
        }
        Ok(reader.search(topic, &bytes, &query).await?.complete()?)
    }

    /// Whether a key that starts with these bytes has one of the encodings.
    fn include(&self, key: &[u8]) -> bool {
        match self {
            // A Java long may look like a key with a schema ID.
            Self::Text => key.len() == size_of::<i64>(),
            Self::Subject(_, versions) => versions.has(key) && !versions.is_later_message(key),
        }
    }

    /// Fails if missing keys probably have another encoding.
    pub(super) async fn check(&self, reader: &KeyReader, topic: &str, missing: Missing) -> Result<(), Fault> {
        if matches!((self, missing), (_, Missing::All) | (Self::Subject(..), Missing::Some))
            && let Some(cause) = reader.unsearched_schema(topic, &|key| self.include(key)).await?
        {
            return Err(Fault::statement(format!(
                "A key was not found, but {cause}. SQL uses only the subject {topic}-key, and in Protobuf its first message"
            )));
        }
        Ok(())
    }

    /// States what was searched, because [`Self::check`] sees only recent keys, and a key that was found can have newer
    /// records in another encoding.
    pub(super) async fn warning(&self, reader: &KeyReader, topic: &str, missing: Missing) -> Option<Diagnostic> {
        let outside = || format!("Keys with a schema outside the subject {topic}-key were not searched.");
        let scope = match (self, missing) {
            (Self::Subject(..), _) => outside(),
            (Self::Text, Missing::None) => {
                reader.may_have_unsearched_schema(topic, &|key| self.include(key)).await.then(outside)?
            }
            (Self::Text, _) => "Keys were compared as text and as integers.".to_owned(),
        };
        let effect = if missing == Missing::None { "A key may have newer records" } else { "A key was not found" };
        Some(Diagnostic::warning("key_encodings", topic, format!("{effect}. {scope}")))
    }
}

/// The text of a key without a schema.
fn text_of(key: &[Value]) -> &str {
    match key {
        [Value::String(text)] => text,
        _ => "",
    }
}
