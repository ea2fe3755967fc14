//! [`Candidates`]: the subjects whose schemas the keys of a topic may use, although no sampled key does.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ottla_connect_api::framing::SchemaId;
use ottla_env::share::work_memory::independent_io;
use ottla_env::time::{self, Instant};
use ottla_http::{Call, Method, path_segment};
use serde::Deserialize;

use crate::{Codec, ENTRY, KeySchemas, MEDIA_TYPE, Outcome, Registry, Stored, memory_bytes};

/// Maximum number of versions in a list of the registry.
const MAX_LISTED: usize = if cfg!(test) { 6 } else { 1_000 };
/// Limits for the versions that are searched. Each adds an encoding to the keys that fit it.
const MAX_SCHEMAS: usize = if cfg!(test) { 3 } else { 100 };
const MAX_BYTES: usize = 4 << 20;
/// The memory for the candidates of all topics, and separately for the list that they share.
pub(crate) const CACHE_BYTES: usize = 4 * MAX_BYTES;
const MAX_AGE: Duration = Duration::from_secs(if cfg!(test) { 600 } else { 10 });
const TIMEOUT: Duration = Duration::from_secs(if cfg!(test) { 60 } else { 3 });
const BACKOFF: Duration = Duration::from_millis(10);
const LATE: &str = "the schema registry did not respond in time";

/// The permission to load candidates. One lookup has it at a time, because the registry's list can be large.
struct Permit<'a>(&'a AtomicBool);

impl Drop for Permit<'_> {
    fn drop(&mut self) {
        self.0.store(false, Ordering::Release);
    }
}

#[derive(Debug, Deserialize)]
struct Listed {
    subject: String,
    #[serde(flatten)]
    stored: Stored,
}

/// The versions that the registry lists without a filter. All topics share them.
#[derive(Debug)]
pub(crate) struct Listing {
    at: Instant,
    versions: Result<Vec<Listed>, String>,
    is_truncated: bool,
}

impl Listing {
    async fn recent(registry: &Registry) -> Arc<Self> {
        if let Some(known) = registry.listing.get(&()).filter(|known| known.at.elapsed() < MAX_AGE) {
            return known;
        }
        let mut versions = time::timeout(TIMEOUT, list(registry, "")).await.unwrap_or_else(|_| Err(LATE.to_owned()));
        let (mut is_truncated, mut bytes) = (false, ENTRY);
        if let Ok(versions) = &mut versions {
            // A longer list is complete: Karapace ignores `limit` and `subjectPrefix`.
            is_truncated = versions.len() == MAX_LISTED;
            versions.retain(|listed| rank("", &listed.subject).is_some());
            versions.shrink_to_fit();
            for Listed { subject, stored } in versions {
                stored.rule_set = serde_json::Value::Null;
                let references = stored.references.iter().flatten().map(|to| ENTRY + to.name.len() + to.subject.len());
                bytes += ENTRY + subject.len() + stored.schema.len() + references.sum::<usize>();
                bytes += stored.schema_type.as_ref().map_or(0, String::len);
            }
        }
        let listing = Arc::new(Self { at: Instant::now(), versions, is_truncated });
        registry.listing.put((), Arc::clone(&listing), bytes);
        listing
    }
}

#[derive(Debug, Default)]
pub(crate) struct Candidates {
    /// The versions of each subject, the most likely subject first.
    pub(super) subjects: Vec<Arc<KeySchemas>>,
    /// Why others are missing. It names no subject, because a server's users may have fewer permissions than it has.
    pub(super) omission: Option<String>,
    bytes: usize,
}

/// The order of the search: `TOPIC-RECORD`, `RECORD`, and the keys of other topics. `None` if it is not searched.
fn rank(topic: &str, subject: &str) -> Option<u8> {
    match subject.strip_prefix(topic) {
        // The IDs of another context have other meanings.
        _ if subject.starts_with(":.") || subject.ends_with("-value") => None,
        Some(rest) if rest.starts_with('-') => Some(0),
        _ => Some(1 + u8::from(subject.contains('-'))),
    }
}

impl Candidates {
    /// The recent candidates of a topic. Failures are cached too, so that they delay few lookups.
    pub(super) async fn of(registry: &Registry, topic: &str) -> Arc<Self> {
        let arrived = Instant::now();
        let _permit = loop {
            if let Some((_, known)) = registry.candidates.get(topic).filter(|(at, _)| at.elapsed() < MAX_AGE) {
                return known;
            } else if arrived.elapsed() > TIMEOUT {
                return Arc::new(Self { omission: Some(LATE.to_owned()), ..Self::default() });
            } else if !registry.is_listing.swap(true, Ordering::Acquire) {
                break Permit(&registry.is_listing);
            }
            time::sleep(BACKOFF).await;
        };
        let (mut found, began) = (Self::default(), Instant::now());
        let listing = Box::pin(Listing::recent(registry)).await;
        let remaining = TIMEOUT.saturating_sub(began.elapsed());
        let loaded = time::timeout(remaining, Box::pin(found.load(registry, topic, &listing))).await;
        if let Err(cause) = loaded.unwrap_or_else(|_| Err(LATE.to_owned())) {
            found.omission = Some(cause);
        }
        let found = Arc::new(found);
        registry.candidates.put(topic.to_owned(), (listing.at, Arc::clone(&found)), 2 * ENTRY + found.bytes);
        found
    }

    async fn load(&mut self, registry: &Registry, topic: &str, listing: &Listing) -> Result<(), String> {
        let (shared, mut listed) = (listing.versions.as_ref().map_err(String::clone)?, Vec::new());
        if listing.is_truncated {
            self.omission = Some(format!("only {MAX_LISTED} versions of the schema registry were examined"));
            listed.extend(list(registry, &format!("&subjectPrefix={}-", path_segment(topic))).await?);
        }
        let mut subjects = BTreeMap::<_, BTreeMap<_, _>>::new();
        for Listed { subject, stored } in shared.iter().chain(&listed) {
            if let (Some(rank), Some(id)) = (rank(topic, subject), stored.id) {
                subjects.entry((rank, subject)).or_default().insert((stored.version, id), stored);
            }
        }
        let (mut ids, mut count) = (BTreeSet::new(), 0);
        for versions in subjects.into_values() {
            if versions.keys().all(|(_, id)| ids.contains(id)) {
                continue;
            }
            let mut codecs = Vec::new();
            for ((_, id), stored) in versions.into_iter().rev() {
                if count == MAX_SCHEMAS || self.bytes > MAX_BYTES {
                    self.omission = Some(format!("the search is limited to {count} schemas"));
                    break;
                }
                count += 1;
                ids.insert(id);
                codecs.extend(self.parse(registry, id, stored.clone()).await.map(|codec| (id, Arc::new(codec))));
            }
            self.subjects.extend((!codecs.is_empty()).then(|| Arc::new(KeySchemas::candidate(codecs))));
        }
        Ok(())
    }

    async fn parse(&mut self, registry: &Registry, id: i32, stored: Stored) -> Option<Codec> {
        let schema = registry.complete(stored).await.ok();
        let Some((codec, schema)) = schema.and_then(|schema| Some((Codec::new(&schema).ok()?, schema))) else {
            self.omission = Some(format!("schema {id} cannot be loaded"));
            return None;
        };
        self.bytes += ENTRY + codec.memory_bytes();
        // Some interfaces encode keys themselves, and would request each schema again.
        let bytes = memory_bytes(&schema);
        registry.schemas.put(SchemaId::Id(id).into(), schema, bytes);
        Some(codec)
    }
}

/// The request is not retried, and its failure is no outage, because a registry may lack the route.
async fn list(registry: &Registry, filter: &str) -> Result<Vec<Listed>, String> {
    let path = &format!("/schemas?deleted=true&limit={MAX_LISTED}{filter}");
    let call = Call { method: Method::GET, path, body: None, media_type: MEDIA_TYPE };
    match independent_io(Box::pin(registry.ask_once(&call))).await {
        Ok((Outcome::Success, _, body)) => {
            serde_json::from_slice(&body).map_err(|_| "the schema registry's list cannot be read".to_owned())
        }
        Ok((_, status, _)) => Err(format!("the schema registry responded to GET /schemas with status {status}")),
        Err(error) => Err(format!("the schema registry cannot be reached: {error}")),
    }
}
