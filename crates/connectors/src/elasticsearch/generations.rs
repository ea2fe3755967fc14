//! [`Generations`]: orders the topics that have had the same name.
//!
//! Offsets restart when a topic is recreated, so they cannot be the whole version of a document. The `_meta` field of
//! the index's mapping lists the IDs of each topic, oldest first. The last position is the current generation. An ID
//! that returns after a failback is added again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_connect_api::DataError;
use ottla_connect_api::connector::Origin;
use ottla_connect_api::sink::SinkError;
use ottla_env::time::{self, Instant};
use ottla_http::{Method, path_segment};
use serde_json::{Map, Value as Json, json};

use super::access::Client;

/// The member of `_meta` for a topic is this prefix and its name.
const PREFIX: &str = "ottla_topic_ids:";
/// The versions of later generations would exceed 63 bits.
const MAX_GENERATIONS: usize = if cfg!(test) { 3 } else { 9_000 };
/// Indexes that the task remembers.
const MAX_KNOWN: usize = if cfg!(test) { 2 } else { 1_000 };
/// The server replaces `_meta` as a whole, so a task for another topic can undo an update.
const MAX_UPDATES: usize = 5;

/// The known topic IDs by index and topic.
#[derive(Debug, Default)]
pub(super) struct Generations {
    known: BTreeMap<String, BTreeMap<Arc<str>, Vec<String>>>,
    /// The known entries that are compared with the mapping when they are next used.
    expired: BTreeMap<String, BTreeSet<Arc<str>>>,
}

impl Generations {
    /// Makes the task store its IDs again in indexes that have lost them.
    pub(super) fn expire(&mut self) {
        self.expired =
            self.known.iter().map(|(index, topics)| (index.clone(), topics.keys().cloned().collect())).collect();
    }

    /// The generation of a topic in an index, alias or data stream.
    pub(super) async fn of(&mut self, client: &Client, resource: &str, origin: &Origin) -> Result<i64, SinkError> {
        let Origin { topic, topic_id: Some(id), .. } = origin else { return Ok(0) };
        let position =
            |ids: &[String]| (0..).zip(ids).last().filter(|(_, known)| *known == id).map(|(position, _)| position);
        let known = self.known.get(resource).and_then(|topics| topics.get(topic)).map_or(&[][..], Vec::as_slice);
        if let Some(generation) = position(known) {
            if self.expired.get_mut(resource).is_some_and(|topics| topics.remove(topic))
                && let Err(cause) =
                    register(client, resource, &format!("{PREFIX}{topic}"), None, &mut known.to_vec()).await?
                && generation > 0
            {
                tracing::warn!(%topic, index = resource, cause, "cannot verify the topic IDs in the mapping");
            }
            return Ok(generation);
        }
        let mut ids = known.to_vec();
        if let Err(cause) = register(client, resource, &format!("{PREFIX}{topic}"), Some(id), &mut ids).await? {
            if ids.iter().any(|known| known != id) {
                // Only this task knows that the topic was recreated.
                return Err(SinkError::Permanent(DataError::new(format!(
                    "topic {topic} was recreated, and its ID cannot be stored in the mapping of {resource}: {cause}; \
                     use a new index"
                ))));
            }
            tracing::warn!(%topic, index = resource, cause, "cannot store the topic ID in the mapping; a recreated topic will need a new index");
            ids = vec![id.clone()];
        }
        if self.known.len() >= MAX_KNOWN {
            self.known.clear();
        }
        let generation = position(&ids).unwrap_or_default();
        self.known.entry(resource.to_owned()).or_default().insert(Arc::clone(topic), ids);
        Ok(generation)
    }
}

/// Updates `ids` from the mapping, and adds `id` to both. The inner error says why the mapping lacks it.
/// Without `id`, it only restores a missing or outdated list: another task may have stored a newer ID.
async fn register(
    client: &Client,
    resource: &str,
    member: &str,
    id: Option<&String>,
    ids: &mut Vec<String>,
) -> Result<Result<(), String>, DataError> {
    let path = |index: &str| format!("/{}/_mapping", path_segment(index));
    let meta = |index: &Json| index.pointer("/mappings/_meta").and_then(Json::as_object).cloned().unwrap_or_default();
    let listed = |index: &Json| serde_json::from_value::<Vec<String>>(meta(index).remove(member)?).ok();
    for _ in 0..MAX_UPDATES {
        let (status, answer) = client.ask(Method::GET, &path(resource), "application/json", Vec::new()).await?;
        let indexes: Map<String, Json> = serde_json::from_slice(&answer).unwrap_or_default();
        // The index with the highest name is the newest of an alias or a data stream, and is deleted last.
        let Some((name, newest)) = indexes.iter().max_by_key(|(name, _)| *name).filter(|_| status == 200) else {
            return Ok(Err(format!("reading the mapping returned status {status}")));
        };
        if let Some(stored) = indexes.values().filter_map(listed).max_by_key(Vec::len)
            && (id.is_some() || !ids.starts_with(&stored))
        {
            *ids = stored;
        }
        if let Some(id) = id.filter(|id| ids.last() != Some(*id)) {
            ids.push(id.clone());
        }
        if ids.len() > MAX_GENERATIONS {
            return Ok(Err(format!("it lists {MAX_GENERATIONS} IDs already; use a new index")));
        }
        if listed(newest).as_ref() == Some(ids) {
            return Ok(Ok(()));
        }
        let mut updated = meta(newest);
        updated.insert(member.to_owned(), json!(ids));
        let body = json!({ "_meta": updated }).to_string().into_bytes();
        if id.is_some() && ids.len() > 1 {
            tracing::warn!(
                index = name,
                member,
                id,
                "the topic has a new ID; its records supersede existing documents"
            );
        }
        let began = Instant::now();
        let (status, _) = client.ask(Method::PUT, &path(name), "application/json", body).await?;
        if status != 200 {
            return Ok(Err(format!("updating the mapping returned status {status}")));
        }
        // A concurrent update takes about as long, and must have finished before this one is verified.
        time::sleep(began.elapsed()).await;
    }
    Ok(Err("the server did not keep the update".to_owned()))
}
