//! The brokers' index by key as an access path to a topic: `SELECT * FROM orders WHERE key = '4711';`
//!
//! It finds all records of the keys, which are then decoded and filtered like those of a scan. Whenever it might miss
//! one, the topic is scanned instead.

use std::collections::VecDeque;
use std::sync::Arc;

use ottla_client::KeyQuery;
use ottla_env::task;
use ottla_http::Counted;
use ottla_registry_client::lookup::{KeyForms, KeyPlan, Lookup};

use super::keys::keys;
use super::run::Input;
use super::snapshot::Chunk;
use crate::catalog::Source;
use crate::formats::{FormatName, Layout, Part};
use crate::relational::Reading;
use crate::server::engine::Engine;
use crate::topology::Key;
use crate::value::Value;

/// The most keys of a query, and the number of those that are searched together.
const MAX_KEYS: usize = 1_000;
const KEYS_TOGETHER: usize = 64;
/// The most records of a key, and the size of the values of all keys.
const MAX_RECORDS: usize = 1_000;
const MAX_BYTES: usize = 16 << 20;

impl Engine {
    /// The records that can meet the condition of a query, if it names their keys and the index finds them all.
    pub(super) async fn look_up(self: &Arc<Self>, source: &Arc<Source>, reading: &Reading) -> Option<VecDeque<Input>> {
        let (filter, functions, own) = (reading.filter.clone()?, Arc::clone(&self.functions), Arc::clone(source));
        let wanted = task::blocking("lookup keys", move || keys(&filter, &own.schema, &functions)).await;
        let (plan, forms) = Box::pin(self.key_forms(source, wanted.filter(|keys| keys.len() <= MAX_KEYS)?)).await?;
        let query = KeyQuery { most: MAX_RECORDS, bytes: MAX_BYTES / forms.len().max(1), ..KeyQuery::default() };
        let (mut lookup, mut records) = (Lookup::new(&self.keys, &source.topic.name, query, &plan), Vec::new());
        for together in forms.chunks(KEYS_TOGETHER) {
            let found = Box::pin(lookup.search(together)).await.ok().filter(|found| !found.is_truncated)?;
            records.extend(found.complete().ok()?.into_iter().flatten());
        }
        if !plan.types.is_empty() {
            Box::pin(lookup.report())
                .await
                .ok()
                .filter(|report| report.unsearched.is_none() && report.warnings.is_empty())?;
        }
        records.sort_by_key(|record| (record.partition, record.offset));
        records.dedup_by_key(|record| (record.partition, record.offset));
        let mut inputs = VecDeque::new();
        for partition in records.chunk_by(|left, right| left.partition == right.partition) {
            let (mut counted, values) =
                (Counted::default(), partition.iter().filter_map(|record| record.value.as_ref()));
            self.budget.memory().add(&mut counted, values.map(|value| value.len()).sum()).then_some(())?;
            inputs.push_back(Input::Records(Box::new(Chunk::of_records(partition, counted)), 0));
        }
        inputs.push_back(Input::End(None));
        Some(inputs)
    }

    /// The bytes of some keys. `None` for a format in which a key can have bytes that cannot be listed.
    async fn key_forms(self: &Arc<Self>, source: &Source, keys: Vec<Key>) -> Option<(KeyPlan, Vec<KeyForms>)> {
        let (topic, coding) = (source.topic.name.clone(), source.topic.key.clone());
        if coding.format.name() == FormatName::Kafka {
            let form = |key: &Key| match &key[..] {
                [Value::String(text)] => Some(KeyForms::plain(vec![text.as_bytes().to_vec()], true)),
                [Value::Bytes(bytes)] => Some(KeyForms::plain(vec![bytes.to_vec()], true)),
                _ => None,
            };
            return Some((KeyPlan::default(), keys.iter().map(form).collect::<Option<_>>()?));
        }
        let (registry, schemas) =
            (self.registry.as_ref().filter(|_| coding.format.name() == FormatName::Avro)?, self.schemas.clone()?);
        let (sample, subject) = (self.keys.quick_sample(&topic).await, Part::Key.subject(&topic));
        let mut plan = KeyPlan::resolve(registry, &topic, sample.as_ref()).await.ok()?;
        plan.types.truncate(1);
        // Without an ID, the serializer would register a schema of its own for the key.
        let format = coding.format.with_subject(&subject).with_schema_id(schemas.latest(&subject).await.ok()??.0);
        let layout = Layout {
            part: Part::Key,
            format,
            wrapping: coding.wrapping,
            columns: source.schema.key().cloned().collect(),
        };
        let permit = self.registry_permit(true).await.ok()?;
        let encode = move || {
            let (_permit, serde, versions) = (permit, layout.serde(Some(schemas)).ok()?, plan.types.first()?);
            let mut all = Vec::new();
            for key in &keys {
                let (bytes, mut forms) = (serde.serialize(&topic, key).ok()??, KeyForms::default());
                forms.add(versions, std::slice::from_ref(&bytes));
                forms.add_equivalents(&plan, &bytes);
                all.push(forms);
            }
            Some((plan, all))
        };
        task::blocking("lookup keys", encode).await
    }
}
