//! Finds the records of a key by the brokers' index, without reading the topic.

use ottla_client::{ConsumerRecord, FoundKeys, KeyQuery, KeyReader};
use ottla_registry_client::KeySchemas;
use ottla_registry_client::lookup::{KeyForms, KeyPlan, Lookup};

use crate::error::Error;
use crate::filter::from_hex;
use crate::format::Language;
use crate::framing::{SchemaId, join};
use crate::tree::Tree;
use crate::{Records, Schemas};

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
        let mut forms = Vec::from_iter(keys.iter().copied().map(plain_forms));
        let mut plan = KeyPlan { expects_schemas: true, ..KeyPlan::default() };
        let mut advice = "no schema registry is configured (--schema-registry)";
        if let Some(schemas) = self.decoder().schemas() {
            advice = "specify the key in hex with a 0x prefix, or use `ottla consume --where`";
            match Box::pin(self.plan(schemas, topic, keys, &mut forms)).await {
                Ok(resolved) => plan = resolved,
                Err(cause) => forms.iter_mut().for_each(|forms| forms.omission = Some(cause.clone())),
            }
        }
        let mut lookup = Lookup::new(&self.keys, topic, *query, &plan);
        let mut found = lookup.search(&forms).await?;
        lookup.report_in(&mut found, advice).await;
        Ok(found)
    }

    /// Resolves the schemas of a topic's keys, and adds the forms that each key has in them.
    async fn plan(
        &self,
        schemas: &Schemas,
        topic: &str,
        keys: &[&str],
        forms: &mut [KeyForms],
    ) -> Result<KeyPlan, String> {
        let sample = self.keys.quick_sample(topic).await;
        // Only an outage is remembered, because a user who may not list a subject can still decode values.
        let resolve = async {
            match KeyPlan::resolve(schemas.registry(), topic, sample.as_ref()).await {
                Err(error) if schemas.registry().is_down() => Err(error),
                plan => Ok(plan),
            }
        };
        let mut plan = schemas.in_time(resolve).await?.map_err(|error| error.message)?;
        plan.add_other_subjects(schemas.registry(), topic, sample.as_ref()).await;
        for versions in plan.all_types() {
            for (key, forms) in keys.iter().zip(&mut *forms) {
                // A text needs no quotation marks.
                for value in Tree::parse(key).ok().into_iter().chain([Tree::text(*key)]) {
                    encode(schemas, versions, &value, forms).await?;
                }
            }
        }
        Ok(plan)
    }
}

/// Adds the form that a key, as records show it, has in the newest version that it fits.
async fn encode(schemas: &Schemas, versions: &KeySchemas, key: &Tree, forms: &mut KeyForms) -> Result<(), String> {
    let mut has_tried_protobuf = false;
    for id in versions.ids() {
        let format = schemas.format(SchemaId::Id(id)).await?;
        let encoded: Vec<Vec<u8>> = match &format.0 {
            Language::Avro(schema) => {
                let (all, has_more) = crate::avro::write_all(schema, key, KeySchemas::MAX_FORMS);
                if has_more {
                    forms.exceed_limit(versions);
                }
                all.iter().map(|data| join(id, data)).collect()
            }
            Language::Json(..) => format.encode(key).iter().map(|data| join(id, data)).collect(),
            // One call tries all Protobuf versions.
            Language::Protobuf(..) if std::mem::replace(&mut has_tried_protobuf, true) => continue,
            Language::Protobuf(..) => versions.encode(format.schema_type(), &key.to_string()).unwrap_or_default(),
        };
        if !encoded.is_empty() {
            forms.add(versions, &encoded);
            break;
        }
    }
    Ok(())
}

/// The keys without a schema that are shown as this text.
fn plain_forms(key: &str) -> KeyForms {
    let bytes = key.strip_prefix("0x").and_then(from_hex);
    let is_exact = bytes.is_some();
    KeyForms::plain(bytes.into_iter().chain(KeyReader::forms_of(key)).collect(), is_exact)
}
