//! [`Schemas`]: a cache of the schemas in a schema registry.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_connect_api::config::Config;
use ottla_connect_api::{DataError, SchemaStore as _};
use ottla_env::cache::Cache;
use ottla_env::time::{self, Instant};
use ottla_registry_client::{Registry, Retry};
use parking_lot::Mutex;

use crate::format::Format;
use crate::framing::{SchemaId, SchemaKey, Side};

/// Most schemas in the cache.
const MAX_KNOWN: usize = 500;
/// Most bytes of their memory.
const MAX_BYTES: usize = 128 << 20;
/// Failures stay in the cache for this time, so that a page of records does not repeat the request.
const FAILURE_AGE: Duration = Duration::from_secs(10);
/// Timeout of a request to the registry. A user waits for the records.
const PATIENCE: Duration = Duration::from_secs(3);
/// Prefix of the properties of the registry's client.
const PREFIX: &str = "schema.registry.";

/// Attempts to decode a record. It needs up to four schemas, which evict each other if they are very large.
pub(crate) const MAX_ATTEMPTS: usize = 16;
/// The cause after [`MAX_ATTEMPTS`].
pub(crate) const EVICTED: &str = "the schemas of the record do not fit in the schema cache";

/// The format of a schema, or the reason why it cannot be used.
pub(crate) type Known = Result<Arc<Format>, String>;

/// The latest schema of a subject.
#[derive(Debug, Clone)]
pub struct Latest {
    /// The subject, such as `orders-value`.
    pub subject: String,
    /// The version of the subject.
    pub version: i32,
    /// The id of the schema.
    pub id: i32,
    /// The format of its data.
    pub format: Arc<Format>,
}

/// The schemas of records, from a schema registry.
#[derive(Debug)]
pub struct Schemas {
    registry: Registry,
    formats: Cache<SchemaKey, (Instant, Known)>,
    /// The last failure to reach the registry.
    failure: Mutex<Option<(Instant, String)>>,
}

impl Schemas {
    /// Takes the properties `schema.registry.*`: the address, the login and the stores of TLS. `None` if there is no
    /// address.
    ///
    /// # Errors
    /// When the address cannot be used.
    pub fn new(properties: &BTreeMap<String, String>) -> Result<Option<Self>, DataError> {
        if properties.get("schema.registry.url").is_none_or(|url| url.trim().is_empty()) {
            return Ok(None);
        }
        // The client reads the login properties without the prefix.
        let bare = |name: &String| match name.strip_prefix(PREFIX) {
            Some(rest) if !rest.starts_with("ssl.") && rest != "url" => rest.to_owned(),
            _ => name.clone(),
        };
        let config = Config(properties.iter().map(|(name, value)| (bare(name), value.clone())).collect());
        Ok(Some(Self {
            registry: Registry::new(&config, Retry::NEVER)?,
            formats: Cache::new(MAX_BYTES, MAX_KNOWN),
            failure: Mutex::default(),
        }))
    }

    /// The schemas of the registry at an address.
    ///
    /// # Errors
    /// When the address cannot be used.
    pub fn at(url: &str) -> Result<Option<Self>, DataError> {
        Self::new(&BTreeMap::from([("schema.registry.url".to_owned(), url.to_owned())]))
    }

    /// Whether a property is one of the registry's client.
    #[must_use]
    pub fn has(property: &str) -> bool {
        property.starts_with(PREFIX)
    }

    /// The client of the registry.
    #[must_use]
    pub fn registry(&self) -> &Registry {
        &self.registry
    }

    /// The schema or the recent failure from the cache.
    pub(crate) fn known(&self, key: &SchemaKey) -> Option<Known> {
        let known = self.formats.get(key).filter(|(at, known)| known.is_ok() || at.elapsed() < FAILURE_AGE);
        known.map(|(_, known)| known).or_else(|| self.recent_failure().map(Err))
    }

    /// Whether the schema in a header applies to these bytes; `None` if it must be requested first.
    /// During an outage of the registry it applies, so that the record is reported instead of misread.
    pub(crate) fn describes(&self, key: &SchemaKey, bytes: &[u8]) -> Option<bool> {
        Some(self.known(key)?.map_or_else(|_| self.recent_failure().is_some(), |format| format.is_avro_value(bytes)))
    }

    fn remember(&self, key: SchemaKey, known: &Known) {
        let bytes = known.as_ref().map_or_else(String::len, |format| format.memory_bytes());
        // Decoders expect the newest schema in the cache, whatever its size.
        self.formats.put(key, (Instant::now(), known.clone()), bytes.min(MAX_BYTES));
    }

    fn recent_failure(&self) -> Option<String> {
        self.failure.lock().as_ref().filter(|(at, _)| at.elapsed() < FAILURE_AGE).map(|(_, cause)| cause.clone())
    }

    /// Requests a schema from the registry, unless it is in the cache.
    ///
    /// # Errors
    /// When the schema cannot be used, with the reason in a sentence. The failure stays in the cache for some seconds.
    pub async fn format(&self, id: SchemaId) -> Result<Arc<Format>, String> {
        self.format_of(&id.into()).await
    }

    /// As [`Self::format`], in the context of a subject.
    pub(crate) async fn format_of(&self, key: &SchemaKey) -> Result<Arc<Format>, String> {
        if let Some(known) = self.known(key) {
            return known;
        }
        let found = self.in_time(async { Ok(self.registry.schema_of_record(key.clone()).await?) }).await?;
        let known = match found {
            Some(stored) => Format::new(&stored).map(Arc::new).map_err(|error| error.to_string()),
            None => Err(format!("the schema registry has no schema {}", key.id)),
        };
        self.remember(key.clone(), &known);
        known
    }

    /// The latest schema for keys or values of a topic: that of the subject `TOPIC-key` or `TOPIC-value`.
    ///
    /// # Errors
    /// When the registry does not answer, or the schema is not valid.
    pub async fn latest(&self, topic: &str, side: Side) -> Result<Option<Latest>, String> {
        self.version(&format!("{topic}-{}", side.name()), None).await
    }

    /// A version of a subject, or its latest one.
    ///
    /// # Errors
    /// As [`Self::latest`].
    pub async fn version(&self, subject: &str, number: Option<i32>) -> Result<Option<Latest>, String> {
        let Some(found) = self.in_time(self.registry.version(subject, number)).await? else { return Ok(None) };
        let key = SchemaKey::in_subject(found.id, subject);
        let format = match self.known(&key) {
            Some(Ok(format)) => format,
            _ => {
                let known = Format::new(&found.schema).map(Arc::new).map_err(|error| error.to_string());
                self.remember(key, &known);
                known?
            }
        };
        Ok(Some(Latest { subject: subject.to_owned(), version: found.number, id: found.id, format }))
    }

    /// Fails if the rules of a schema forbid Ottla to write records with it.
    pub(crate) async fn check_rules(&self, key: &SchemaKey) -> Result<(), String> {
        self.in_time(Box::pin(async { Ok(self.registry.refusal(key).await?) })).await?.map_or(Ok(()), Err)
    }

    /// Waits for the registry for a short time, and caches a timeout as a failure.
    pub(crate) async fn in_time<T>(&self, asked: impl Future<Output = Result<T, DataError>>) -> Result<T, String> {
        if let Some(cause) = self.recent_failure() {
            return Err(cause);
        }
        let late = |_| DataError::new(format!("the schema registry did not respond within {} s", PATIENCE.as_secs()));
        let answer = time::timeout(PATIENCE, asked).await.map_err(late).flatten();
        answer.map_err(|error| {
            let cause = error.to_string();
            *self.failure.lock() = Some((Instant::now(), cause.clone()));
            cause
        })
    }
}
