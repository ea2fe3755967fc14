//! Finds the records of a key by the brokers' index, without reading the topic.

use std::sync::Arc;

use ottla_client::Error::IllegalState;
use ottla_client::{ConsumerRecord, FoundKeys, KeyQuery, KeyReader};
use ottla_registry_client::KeySchemas;

use crate::Records;
use crate::error::Error;
use crate::filter::from_hex;
use crate::format::Language;
use crate::framing::{SchemaId, Side, join};
use crate::tree::Tree;

impl Records {
    /// The reader that looks up keys.
    #[must_use]
    pub fn keys(&self) -> &KeyReader {
        &self.keys
    }

    /// The records of a key, the newest first. The key has one of the forms in which records are shown: text, a number
    /// that Java's serializers have written, data of any version of the topic's key schema, or hexadecimal digits after
    /// `0x`. The first form with a record is used; hexadecimal digits are tried first.
    ///
    /// # Errors
    /// As [`KeyReader::find`].
    pub async fn of_key(&self, topic: &str, key: &str, query: &KeyQuery) -> Result<Vec<ConsumerRecord>, Error> {
        Ok(self.of_keys(topic, &[key], query).await?.pop().unwrap_or_default())
    }

    /// As [`Self::of_key`] for several keys, in their order.
    ///
    /// # Errors
    /// As [`KeyReader::find`].
    pub async fn of_keys<K: AsRef<str> + Sync>(
        &self,
        topic: &str,
        keys: &[K],
        query: &KeyQuery,
    ) -> Result<Vec<Vec<ConsumerRecord>>, Error> {
        let keys: Vec<&str> = keys.iter().map(AsRef::as_ref).collect();
        Ok(self.look_up(topic, &keys, query).await?.complete()?)
    }

    /// As [`Self::of_keys`], but returns what it has found if parts of the topic cannot be searched.
    ///
    /// # Errors
    /// As [`KeyReader::search`].
    pub async fn look_up(&self, topic: &str, keys: &[&str], query: &KeyQuery) -> Result<FoundKeys, Error> {
        let forms: Vec<_> = keys.iter().copied().map(plain_forms).collect();
        let mut found = self.keys.search_first(topic, &forms, query).await?;
        let mut missing = Vec::new();
        for (index, (key, records)) in keys.iter().zip(&found.records).enumerate() {
            if records.is_empty() {
                // A text needs no quotation marks.
                missing.extend(Tree::parse(key).ok().map(|value| (index, value)));
                missing.push((index, Tree::text(*key)));
            }
        }
        let mut encodings = vec![Vec::new(); missing.len()];
        let versions = Box::pin(self.by_schema(topic, &missing, &mut encodings)).await.unwrap_or_else(|cause| {
            found.gaps.push(IllegalState(format!("keys with a schema were not searched: {cause}")));
            None
        });
        let more = self.keys.search(topic, &encodings, query).await?;
        found.gaps.extend(more.gaps);
        found.is_truncated |= more.is_truncated;
        for ((index, _), records) in missing.iter().zip(more.records) {
            if let Some(known) = found.records.get_mut(*index).filter(|known| known.is_empty()) {
                *known = records;
            }
        }
        let mut results = keys.iter().zip(&found.records);
        let absent = results.find(|(key, records)| records.is_empty() && !key.starts_with("0x"));
        if let Some((key, _)) = absent.filter(|_| found.gaps.is_empty()) {
            let is_long = key.parse::<i64>().is_ok();
            let is_searched = |key: &[u8]| {
                (is_long && key.len() == size_of::<i64>()) || versions.as_ref().is_some_and(|all| all.has(key))
            };
            let cause = self.keys.unsearched_schema(topic, &is_searched).await;
            let advice = match versions {
                Some(_) => "specify the key in hex with a 0x prefix, or use `ottla consume --where`",
                None => "no schema registry is configured (--schema-registry)",
            };
            found.gaps.extend(match cause {
                Ok(cause) => cause.map(|cause| IllegalState(format!("{cause}: {advice}"))),
                Err(error) => Some(error),
            });
        }
        Ok(found)
    }

    /// A warning for records that [`Self::look_up`] has found, if their keys or recent keys of the topic have a schema.
    /// The same key can then have newer records with a schema of another subject.
    #[doc(hidden)]
    pub async fn scope_warning(&self, topic: &str, found: &[ConsumerRecord]) -> Option<String> {
        self.decoder().schemas()?;
        let key = self.decoder().part(found.first()?, Side::Key).await;
        // A Java long may look like a key with a schema ID.
        let is_long = |key: &[u8]| key.len() == size_of::<i64>();
        let has_schema = key.schema.is_some() && key.problem.is_none();
        (has_schema || self.keys.may_have_unsearched_schema(topic, &is_long).await).then(|| {
            let searched =
                if has_schema { format!("the schemas of {topic}-key") } else { "keys without a schema".into() };
            format!("Only {searched} were searched, so the key may have other records.")
        })
    }

    /// Fills `all` with the bytes of each key in all versions of the key schema, and returns these versions. The newest
    /// version that a key fits interprets it. After an error, `all` is incomplete.
    async fn by_schema(
        &self,
        topic: &str,
        keys: &[(usize, Tree)],
        all: &mut [Vec<Vec<u8>>],
    ) -> Result<Option<Arc<KeySchemas>>, String> {
        let Some(schemas) = self.decoder().schemas().filter(|_| !keys.is_empty()) else { return Ok(None) };
        let versions = schemas.in_time(schemas.registry().key_schemas(topic)).await?;
        let (max, mut is_incomplete, mut has_tried_protobuf) = (KeySchemas::MAX_FORMS, false, false);
        for id in versions.ids() {
            let format = schemas.format(SchemaId::Id(id)).await?;
            // One call of `KeySchemas::encode` tries all Protobuf versions.
            if matches!(format.0, Language::Protobuf(..)) && std::mem::replace(&mut has_tried_protobuf, true) {
                continue;
            }
            for ((_, key), encodings) in keys.iter().zip(&mut *all).filter(|(_, encodings)| encodings.is_empty()) {
                let forms: Vec<Vec<u8>> = match &format.0 {
                    Language::Avro(schema) => {
                        let (forms, has_more) = crate::avro::write_all(schema, key, max);
                        is_incomplete |= has_more;
                        forms.iter().map(|data| join(id, data)).collect()
                    }
                    Language::Json(..) => format.encode(key).iter().map(|data| join(id, data)).collect(),
                    Language::Protobuf(..) => {
                        versions.encode(format.schema_type(), &key.to_string()).unwrap_or_default()
                    }
                };
                is_incomplete |= forms.len() > max;
                *encodings = forms.iter().flat_map(|form| versions.encodings(form)).collect();
            }
        }
        if is_incomplete {
            return Err(format!(
                "the key matches more than {max} messages or combinations of union branches; specify its branches, \
                 or give it in hex with a 0x prefix"
            ));
        }
        Ok(Some(versions))
    }
}

/// The keys without a schema that are shown as this text.
fn plain_forms(key: &str) -> Vec<Vec<u8>> {
    key.strip_prefix("0x").and_then(from_hex).into_iter().chain(KeyReader::forms_of(key)).collect()
}
