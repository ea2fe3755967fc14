//! [`SchemaRegistry`]: the connection to a registry, and the cache of its schemas.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use ottla_connect_api::framing::SchemaKey;
use ottla_connect_api::{SchemaStore as _, StoreError, StoredSchema, Work};
use ottla_env::cache::Cache;
use ottla_env::time;
use ottla_registry_client::{Registration, Registry, Retry};
use ottla_schemas::SchemaType;

use crate::config::{Config, Selection};
use crate::schema::{Parsed, Reference};
use crate::{Error, ErrorKind, InvalidRecordCause, Schema};

/// The memory for parsed schemas.
const CACHE_BYTES: usize = 64 << 20;
/// The time limit of one attempt, including the requests for references.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(60);

/// A client of a Confluent-compatible schema registry. Clones share connections and up to 64 MiB of cached schemas.
///
/// ```
/// use ottla_serde::SchemaRegistry;
///
/// let registry = SchemaRegistry::new([
///     ("schema.registry.url", "http://localhost:8081"),
///     ("basic.auth.user.info", "orders:secret"),
///     ("auto.register.schemas", "false"),
/// ])?;
/// # Ok::<(), ottla_serde::Error>(())
/// ```
///
/// # Properties
///
/// Any other property is an error.
///
/// | Property | Default | Description |
/// |---|---|---|
/// | `schema.registry.url` | required | Comma-separated URLs of one registry |
/// | `basic.auth.user.info` | | `username:password` |
/// | `basic.auth.credentials.source` | | `USER_INFO` with the previous property, otherwise `URL` |
/// | `bearer.auth.token` | | A token |
/// | `bearer.auth.credentials.source` | | Only `STATIC_TOKEN` |
/// | `schema.registry.ssl.*` | | The client's key store, trust store, protocols, ciphers and host name check |
/// | `auto.register.schemas` | `true` | Whether the serde's schema is registered, or only looked up |
/// | `normalize.schemas` | `false` | Whether the registry normalizes that schema |
/// | `use.latest.version` | `false` | Write with the version that is the latest at the first write to a topic |
/// | `use.schema.id` | `-1` | Write with this schema |
/// | `latest.compatibility.strict` | `true` | The latest version must be able to read data of the serde's schema |
/// | `id.compatibility.strict` | `true` | The same for `use.schema.id` |
/// | `key.subject.name.strategy` | `TopicNameStrategy` | Or `RecordNameStrategy`, `TopicRecordNameStrategy` |
/// | `value.subject.name.strategy` | `TopicNameStrategy` | The same; Confluent's full class names also work |
/// | `json.fail.invalid.schema` | `true` | Whether JSON is validated when it is written and read |
/// | `schema.registry.ignored.rules` | | Rules to skip; other rules that check or change data make writes fail |
/// | `max.retries` | `3` | Retries while the registry is unavailable |
/// | `retries.wait.ms` | `1000` | The wait before the first retry, which then doubles |
/// | `retries.max.wait.ms` | `20000` | The longest wait |
///
/// `use.latest.version` and `use.schema.id` require `auto.register.schemas=false`, and do not affect reading.
#[derive(Clone)]
pub struct SchemaRegistry(Arc<Shared>);

struct Shared {
    client: Registry,
    config: Config,
    schemas: Cache<SchemaKey, Arc<Parsed>>,
}

impl fmt::Debug for SchemaRegistry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SchemaRegistry").field("config", &self.0.config).finish_non_exhaustive()
    }
}

impl SchemaRegistry {
    /// Creates a client, which connects when it first needs a schema.
    ///
    /// # Errors
    /// [`ErrorKind::Config`] when a property is missing, invalid or not supported.
    pub fn new(properties: impl IntoIterator<Item = (impl Into<String>, impl Into<String>)>) -> Result<Self, Error> {
        let mut properties: BTreeMap<String, String> =
            properties.into_iter().map(|(name, value)| (name.into(), value.into())).collect();
        let config = Config::take(&mut properties)?;
        let client = Registry::with_properties(properties, Retry::NEVER).map_err(Error::config)?;
        Ok(Self(Arc::new(Shared { client, config, schemas: Cache::new(CACHE_BYTES, usize::MAX) })))
    }

    pub(crate) fn config(&self) -> &Config {
        &self.0.config
    }

    pub(crate) fn cached(&self, key: &SchemaKey) -> Option<Arc<Parsed>> {
        self.0.schemas.get(key)
    }

    /// The schema of a record.
    pub(crate) async fn schema(&self, key: SchemaKey) -> Result<Arc<Parsed>, Error> {
        if let Some(schema) = self.cached(&key) {
            return Ok(schema);
        }
        let stored = self.retrying(|| Box::pin(self.0.client.load(&key))).await?;
        let unknown = || {
            Error::record(InvalidRecordCause::UnknownSchema, format!("the schema registry has no schema {}", key.id))
        };
        let stored = stored.ok_or_else(unknown)?;
        self.parse(key, &stored)
    }

    /// The latest version of a subject.
    pub(crate) async fn latest(&self, subject: &str) -> Result<(i32, Arc<Parsed>), Error> {
        let latest = self.retrying(|| self.0.client.resolve_latest(subject)).await?;
        let missing = || Error::new(ErrorKind::Registry, format!("the schema registry has no subject {subject}"));
        let (id, stored) = latest.ok_or_else(missing)?;
        Ok((id, self.parse(SchemaKey::in_subject(id, subject), &stored)?))
    }

    /// The ID of a schema in a subject.
    pub(crate) async fn id_of(&self, subject: &str, schema_type: SchemaType, schema: &Schema) -> Result<i32, Error> {
        let attempt = || -> Work<'_, Result<i32, StoreError>> {
            Box::pin(async move { self.0.client.id_in(&self.registration(subject, schema_type, schema).await?).await })
        };
        self.retrying(attempt).await
    }

    /// Fails if the schema has a rule that writers must execute.
    pub(crate) async fn check_rules(&self, key: &SchemaKey) -> Result<(), Error> {
        self.retrying(|| self.0.client.check_rules(key.clone())).await
    }

    /// Resolves the references of a schema to versions.
    fn registration<'a>(
        &'a self,
        subject: &'a str,
        schema_type: SchemaType,
        schema: &'a Schema,
    ) -> Work<'a, Result<Registration<'a>, StoreError>> {
        Box::pin(async move {
            let mut references = Vec::new();
            for Reference { name, subject, schema } in &schema.references {
                let referenced = self.registration(subject, schema_type, schema).await?;
                references.push((name.as_str(), subject.as_str(), self.0.client.version_in(&referenced).await?));
            }
            let (registers, normalizes) = (self.0.config.selection == Selection::Register, self.0.config.normalizes);
            Ok(Registration { subject, schema_type, text: &schema.text, references, registers, normalizes })
        })
    }

    fn parse(&self, key: SchemaKey, stored: &StoredSchema) -> Result<Arc<Parsed>, Error> {
        let id = key.id;
        let invalid = |cause| Error::new(ErrorKind::Registry, format!("schema {id} cannot be parsed: {cause}"));
        let parsed = Arc::new(Parsed::new(stored).map_err(invalid)?);
        if parsed.memory_bytes > CACHE_BYTES / 2 {
            return Err(Error::new(ErrorKind::Registry, format!("schema {id} is too large for the cache")));
        }
        self.0.schemas.put(key, Arc::clone(&parsed), parsed.memory_bytes);
        Ok(parsed)
    }

    async fn retrying<'a, T>(&self, attempt: impl Fn() -> Work<'a, Result<T, StoreError>>) -> Result<T, Error> {
        let config = &self.0.config;
        let (mut retries, mut wait) = (0, config.retry_wait);
        loop {
            let error = match time::timeout(ATTEMPT_TIMEOUT, attempt()).await {
                Ok(Ok(found)) => return Ok(found),
                Ok(Err(failure)) => Error::request(failure),
                Err(_) => Error::new(ErrorKind::Unavailable, "the schema registry does not respond"),
            };
            if !error.is_retriable() || retries == config.max_retries {
                return Err(error);
            }
            time::sleep(wait.min(config.max_retry_wait)).await;
            (retries, wait) = (retries + 1, wait.saturating_mul(2));
        }
    }
}
