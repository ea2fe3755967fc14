//! [`Registry`]: a client of a schema registry. Converters know it as a [`SchemaStore`]. [`Codec`] reads and writes
//! data of a schema as JSON.

#![cfg_attr(test, allow(clippy::unwrap_used))]

mod codec;
mod known;
#[doc(hidden)]
pub mod lookup;
mod response;
mod retry;
mod rules;
mod serdes;
mod subjects;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ottla_connect_api::config::Config;
use ottla_connect_api::converters::{BEARER_TOKEN, REGISTRY_URL, USER_INFO};
use ottla_connect_api::framing::{SchemaId, SchemaKey};
use ottla_connect_api::{DataError, SchemaStore, StoreError, StoreErrorKind, StoredSchema, Versions, Work};
use ottla_env::cache::Cache;
use ottla_env::share::work_memory::independent_io;
use ottla_env::time::{self, Instant};
use ottla_http::{Call, HttpClient, Method, SslConfig, basic_authorization, path_segment};
use ottla_schemas::{Import, SchemaType};
use serde::{Deserialize, Serialize};
use serde_json::json;

#[doc(hidden)]
pub use codec::keys::KeySchemas;
pub use codec::{Codec, compact};
#[allow(deprecated)]
pub use known::Known;
use response::Outcome;
pub use retry::Retry;
#[doc(hidden)]
pub use serdes::Registration;

/// Most bytes of the texts that it remembers with their ids, and as many of the schemas that it has asked for.
const MAX_KNOWN: usize = if cfg!(test) { 16 * ENTRY } else { 32 << 20 };
/// Bytes of a remembered schema or import beside its texts.
const ENTRY: usize = 256;
/// Most schemas to which one refers, directly or through others.
const MAX_IMPORTS: usize = 1_000;
/// Maximum number of versions that are searched for renamed fields.
const MAX_VERSIONS: usize = if cfg!(test) { 2 } else { 100 };
/// The cached ID of a text is confirmed after this time, because its subject can be deleted.
const ID_AGE: Duration = if cfg!(test) { Duration::ZERO } else { Duration::from_secs(1) };

/// The media type of requests and responses.
const MEDIA_TYPE: &str = "application/vnd.schemaregistry.v1+json";

/// A client of a schema registry.
#[derive(Debug)]
pub struct Registry {
    /// Addresses of the same registry. The first that answers counts.
    servers: Vec<HttpClient>,
    retry: Retry,
    ids: Cache<(String, String), (i32, Instant)>,
    schemas: Cache<SchemaKey, StoredSchema>,
    keys: Cache<String, Arc<KeySchemas>>,
    candidates: Cache<String, (Instant, Arc<lookup::candidates::Candidates>)>,
    listing: Cache<(), Arc<lookup::candidates::Listing>>,
    /// Whether a lookup is loading candidates.
    is_listing: AtomicBool,
    refusals: Cache<SchemaKey, Option<String>>,
    ignored_rules: BTreeSet<String>,
    /// Whether the last request had no answer, or an error of the server.
    is_down: AtomicBool,
}

#[derive(Deserialize)]
struct Id {
    id: i32,
    #[serde(rename = "ruleSet")]
    rule_set: Option<serde_json::Value>,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Stored {
    /// Missing where the request names it.
    id: Option<i32>,
    /// Missing where the request names the id.
    version: Option<i32>,
    /// Missing where the request names the id.
    subject: Option<String>,
    schema: String,
    schema_type: Option<String>,
    references: Option<Vec<Reference>>,
    #[serde(default)]
    rule_set: serde_json::Value,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Reference {
    name: String,
    subject: String,
    version: i32,
}

/// A version of a subject.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Version {
    /// The id of its schema.
    pub id: i32,
    /// Its number.
    pub number: i32,
    /// Its schema.
    pub schema: StoredSchema,
}

impl Registry {
    /// A client with the properties of a converter: `schema.registry.url`, `basic.auth.user.info`, `bearer.auth.token`,
    /// and for an address with `https://` the stores of `schema.registry.ssl.*`.
    ///
    /// # Errors
    /// When there is no usable address.
    pub fn new(config: &Config, retry: Retry) -> Result<Self, DataError> {
        let urls = config.list(&REGISTRY_URL)?;
        let text = |name: &str| config.0.get(name).map(|value| value.trim()).filter(|value| !value.is_empty());
        let authorization = match (text(BEARER_TOKEN.name), text(USER_INFO.name)) {
            (Some(token), _) => Some(format!("Bearer {token}")),
            (None, login) => login.map(basic_authorization),
        };
        // Kafka Connect writes the prefix, ksqlDB has taken it away.
        let either =
            |name: &str| config.0.get(&format!("schema.registry.{name}")).or_else(|| config.0.get(name)).cloned();
        let (ssl, ignored_rules) = (SslConfig::read(either), either("ignored.rules").unwrap_or_default());
        let server = |url: &String| HttpClient::with_ssl(url, authorization.as_deref(), &ssl);
        let servers: Result<_, _> = urls.iter().map(server).collect();
        let servers = servers.map_err(|error| DataError::new(format!("{}: {error}", REGISTRY_URL.name)))?;
        Ok(Self {
            servers,
            retry,
            ids: Cache::new(MAX_KNOWN, usize::MAX),
            schemas: Cache::new(MAX_KNOWN, usize::MAX),
            keys: Cache::new(MAX_KNOWN, usize::MAX),
            candidates: Cache::new(lookup::candidates::CACHE_BYTES, usize::MAX),
            listing: Cache::new(lookup::candidates::CACHE_BYTES, usize::MAX),
            is_listing: AtomicBool::new(false),
            refusals: Cache::new(MAX_KNOWN / 4, usize::MAX),
            ignored_rules: ignored_rules.split([',', ' ']).filter(|name| !name.is_empty()).map(str::to_owned).collect(),
            is_down: AtomicBool::new(false),
        })
    }

    /// As [`Self::new`], with the properties by their names.
    ///
    /// # Errors
    /// As [`Self::new`].
    pub fn with_properties(properties: BTreeMap<String, String>, retry: Retry) -> Result<Self, DataError> {
        Self::new(&Config(properties), retry)
    }

    /// Whether the registry could not answer the last request, so that the same one may succeed later.
    #[must_use]
    pub fn is_down(&self) -> bool {
        self.is_down.load(Ordering::Relaxed)
    }

    /// A version of a subject, or its latest one. `None` if it does not exist.
    ///
    /// # Errors
    /// When the registry does not answer, or its answer cannot be read.
    pub async fn version(&self, subject: &str, number: Option<i32>) -> Result<Option<Version>, DataError> {
        let number = number.map_or_else(|| "latest".to_owned(), |number| number.to_string());
        let path = format!("/subjects/{}/versions/{number}", path_segment(subject));
        let Some(stored) = self.ask::<Stored>(&path, None).await? else { return Ok(None) };
        let (Some(id), Some(number)) = (stored.id, stored.version) else {
            return Err(DataError::new("the schema registry's response has no ID or no version"));
        };
        self.remember_rules(&SchemaKey::in_subject(id, subject), &stored.rule_set);
        Ok(Some(Version { id, number, schema: self.complete(stored).await? }))
    }

    /// The schema with a guid, which is the same in every registry. `None` if this one does not have it.
    ///
    /// # Errors
    /// As [`Self::version`].
    pub async fn schema_with_guid(&self, guid: &str) -> Result<Option<StoredSchema>, DataError> {
        let stored = self.ask::<Stored>(&format!("/schemas/guids/{}", path_segment(guid)), None).await?;
        match stored {
            Some(stored) => Ok(Some(self.complete(stored).await?)),
            None => Ok(None),
        }
    }

    /// The names of all subjects.
    ///
    /// # Errors
    /// As [`Self::version`].
    pub async fn subjects(&self) -> Result<Vec<String>, DataError> {
        Ok(self.get("/subjects").await?)
    }

    /// The latest versions of a subject, including soft-deleted ones.
    async fn load_versions(&self, subject: &str) -> Result<Versions, StoreError> {
        let path = format!("/subjects/{}/versions", path_segment(subject));
        let mut numbers: Vec<i32> = self.ask(&format!("{path}?deleted=true"), None).await?.unwrap_or_default();
        numbers.sort_unstable();
        let (mut versions, mut bytes) = (Versions::default(), 0);
        for (count, number) in numbers.iter().rev().enumerate() {
            if count == MAX_VERSIONS || bytes > MAX_KNOWN {
                versions.omission = Some(format!("only the latest {count} versions are searched"));
                break;
            }
            let Some(stored) = self.ask::<Stored>(&format!("{path}/{number}?deleted=true"), None).await? else {
                continue;
            };
            let (id, schema) = (stored.id.unwrap_or_default(), self.complete(stored).await?);
            bytes += memory_bytes(&schema);
            versions.schemas.push((id, schema));
        }
        Ok(versions)
    }

    /// Reads something that must be there.
    async fn get<T: for<'d> Deserialize<'d>>(&self, path: &str) -> Result<T, StoreError> {
        let found = self.ask(path, None).await?;
        found.ok_or_else(|| DataError::new(format!("the schema registry has no {path}")).into())
    }

    /// Sends a request, again while the registry cannot answer it: a GET, or with a body a POST. `None`: it does not
    /// have the path.
    async fn ask<T: for<'d> Deserialize<'d>>(&self, path: &str, body: Option<&str>) -> Result<Option<T>, StoreError> {
        self.request(if body.is_some() { Method::POST } else { Method::GET }, path, body).await
    }

    /// Sends a request as [`Self::ask`] does, with any method.
    async fn request<T: for<'d> Deserialize<'d>>(
        &self,
        method: Method,
        path: &str,
        body: Option<&str>,
    ) -> Result<Option<T>, StoreError> {
        let call = &Call { method, path, body, media_type: MEDIA_TYPE };
        let mut attempts = self.retry.begin();
        loop {
            // A SQL query may hold a memory reservation while it waits for the registry.
            let answer = independent_io(Box::pin(self.ask_once(call))).await;
            self.is_down.store(matches!(answer, Err(_) | Ok((Outcome::Unavailable, ..))), Ordering::Relaxed);
            let failure = match answer {
                Ok((Outcome::Success, _, body)) => {
                    let cause = |error| format!("the schema registry's response cannot be read: {error}");
                    return serde_json::from_slice(&body)
                        .map(Some)
                        .map_err(|error| DataError::new(cause(error)).into());
                }
                Ok((Outcome::NotFound, ..)) if call.body.is_none() => return Ok(None),
                Ok((Outcome::Unavailable, status @ (200 | 404), body)) => DataError::new(format!(
                    "the schema registry cannot be reached: status {status} without {}; check its URL and any proxy: \
                     {:.200}",
                    if status == 200 { "JSON" } else { "a registry's error code" },
                    String::from_utf8_lossy(&body).trim()
                )),
                Ok((outcome, status, body)) => {
                    let body = String::from_utf8_lossy(&body);
                    let error = DataError::new(format!("the schema registry responded with status {status}: {body}"));
                    if outcome != Outcome::Unavailable {
                        return Err(StoreError { kind: kind_of(status), error });
                    }
                    error
                }
                Err(error) => DataError::new(format!("the schema registry cannot be reached: {error}")),
            };
            match attempts.next() {
                Some(delay) => independent_io(time::sleep(delay)).await,
                None => return Err(StoreError { kind: StoreErrorKind::Unavailable, error: failure }),
            }
        }
    }

    /// Sends a schema, and returns its id.
    async fn post(&self, subject: &str, path: &str, schema: &serde_json::Value) -> Result<i32, StoreError> {
        let answer: Option<Id> = self.ask(path, Some(&schema.to_string())).await?;
        let Id { id, rule_set } = answer.ok_or_else(|| DataError::new("the schema registry's response has no ID"))?;
        if let Some(rule_set) = rule_set {
            self.remember_rules(&SchemaKey::in_subject(id, subject), &rule_set);
        }
        Ok(id)
    }

    /// The response of the first server that is available, with its status and body.
    async fn ask_once(&self, call: &Call<'_>) -> std::io::Result<(Outcome, u16, Vec<u8>)> {
        let mut answer = Err(std::io::ErrorKind::AddrNotAvailable.into());
        for server in &self.servers {
            // The state of a request has some 100 KB, which every caller would have on its stack.
            let response = Box::pin(server.send(call)).await;
            answer = response.map(|(status, body)| (Outcome::of(call, status, &body), status, body));
            if !matches!(answer, Err(_) | Ok((Outcome::Unavailable, ..))) {
                break;
            }
        }
        answer
    }

    /// A schema with those to which it refers.
    async fn complete(&self, stored: Stored) -> Result<StoredSchema, StoreError> {
        let schema_type = stored.schema_type.as_deref().map_or(Ok(SchemaType::Avro), str::parse);
        let schema_type = schema_type.map_err(|error| DataError::new(format!("{error}")))?;
        let references = in_context_of(stored.subject.as_deref(), stored.references);
        Ok((schema_type, stored.schema, self.imports(references).await?))
    }

    /// The schemas to which one refers, each after its own.
    async fn imports(&self, references: Vec<Reference>) -> Result<Vec<Import>, StoreError> {
        let (mut imports, mut seen) = (Vec::new(), BTreeSet::new());
        // Entries whose own references are read wait below them for their turn.
        let mut waiting: Vec<(Reference, Option<String>)> = references.into_iter().rev().map(|r| (r, None)).collect();
        while let Some((reference, text)) = waiting.pop() {
            if let Some(text) = text {
                imports.push(Import { name: reference.name, text });
                continue;
            }
            if !seen.insert(reference.name.clone()) {
                continue;
            }
            if seen.len() > MAX_IMPORTS {
                return Err(DataError::new(format!("a schema refers to more than {MAX_IMPORTS} others")).into());
            }
            // Records outlive a soft deletion of their schemas.
            let path =
                format!("/subjects/{}/versions/{}?deleted=true", path_segment(&reference.subject), reference.version);
            let stored: Stored = self.get(&path).await?;
            let own = in_context_of(Some(&reference.subject), stored.references);
            waiting.push((reference, Some(stored.schema)));
            waiting.extend(own.into_iter().rev().map(|reference| (reference, None)));
        }
        Ok(imports)
    }
}

/// A reference without a context belongs to the context of the subject that contains it.
fn in_context_of(subject: Option<&str>, references: Option<Vec<Reference>>) -> Vec<Reference> {
    let mut references = references.unwrap_or_default();
    if let Some((context, _)) = subject.and_then(|subject| subject.strip_prefix(":.")?.split_once(':')) {
        for reference in references.iter_mut().filter(|reference| !reference.subject.starts_with(":.")) {
            reference.subject = format!(":.{context}:{}", reference.subject);
        }
    }
    references
}

fn kind_of(status: u16) -> StoreErrorKind {
    match status {
        401 | 403 => StoreErrorKind::Denied,
        409 => StoreErrorKind::Incompatible,
        _ => StoreErrorKind::Other,
    }
}

fn path_of(id: SchemaId) -> String {
    format!("/schemas/{}/{id}", if matches!(id, SchemaId::Id(_)) { "ids" } else { "guids" })
}

fn memory_bytes((_, text, imports): &StoredSchema) -> usize {
    ENTRY + text.len() + imports.iter().map(|import| ENTRY + import.name.len() + import.text.len()).sum::<usize>()
}

impl SchemaStore for Registry {
    fn id_of<'a>(
        &'a self,
        subject: &'a str,
        schema_type: SchemaType,
        text: &'a str,
        may_register: bool,
    ) -> Work<'a, Result<i32, DataError>> {
        Box::pin(
            async move { self.resolve_id(subject, schema_type, text, may_register).await.map_err(DataError::from) },
        )
    }

    fn resolve_id<'a>(
        &'a self,
        subject: &'a str,
        schema_type: SchemaType,
        text: &'a str,
        may_register: bool,
    ) -> Work<'a, Result<i32, StoreError>> {
        Box::pin(async move {
            let key = (subject.to_owned(), text.to_owned());
            let known = self.ids.get(&key);
            if let Some((id, _)) = known.filter(|(_, confirmed)| confirmed.elapsed() < ID_AGE) {
                return Ok(id);
            }
            let path = format!("/subjects/{}", path_segment(subject));
            let body = json!({ "schema": text, "schemaType": schema_type.name() });
            let id = match known {
                Some((id, _)) if self.is_current(subject, id, None).await != Some(false) => id,
                _ if may_register => Box::pin(self.register(subject, &body)).await?,
                _ => self.post(subject, &path, &body).await?,
            };
            self.ids.put(key, (id, Instant::now()), ENTRY + subject.len() + text.len());
            Ok(id)
        })
    }

    fn schema(&self, id: i32) -> Work<'_, Result<Option<StoredSchema>, DataError>> {
        Box::pin(async move { Ok(self.schema_of_record(SchemaId::Id(id).into()).await?) })
    }

    fn schema_of_record(&self, key: SchemaKey) -> Work<'_, Result<Option<StoredSchema>, StoreError>> {
        Box::pin(async move {
            if let Some(found) = self.schemas.get(&key) {
                return Ok(Some(found));
            }
            let Some(found) = self.load(&key).await? else { return Ok(None) };
            self.schemas.put(key, found.clone(), memory_bytes(&found));
            Ok(Some(found))
        })
    }

    fn check_rules(&self, key: SchemaKey) -> Work<'_, Result<(), StoreError>> {
        Box::pin(async move { self.refusal(&key).await?.map_or(Ok(()), |cause| Err(DataError::new(cause).into())) })
    }

    fn recent_versions<'a>(&'a self, subject: &'a str) -> Work<'a, Result<Versions, StoreError>> {
        Box::pin(async move {
            match self.load_versions(subject).await {
                // A reader may be authorized to fetch schemas only by ID.
                Err(StoreError { kind: StoreErrorKind::Denied, error }) => {
                    Ok(Versions { schemas: Vec::new(), omission: Some(error.message) })
                }
                loaded => loaded,
            }
        })
    }

    fn resolve_latest<'a>(&'a self, subject: &'a str) -> Work<'a, Result<Option<(i32, StoredSchema)>, StoreError>> {
        Box::pin(async move {
            let path = format!("/subjects/{}/versions/latest", path_segment(subject));
            let Some(stored) = self.ask::<Stored>(&path, None).await? else { return Ok(None) };
            let id = stored.id.ok_or_else(|| DataError::new("the schema registry's response has no ID"))?;
            self.remember_rules(&SchemaKey::in_subject(id, subject), &stored.rule_set);
            Ok(Some((id, self.complete(stored).await?)))
        })
    }

    fn latest<'a>(&'a self, subject: &'a str) -> Work<'a, Result<Option<(i32, StoredSchema)>, DataError>> {
        Box::pin(async move { Ok(self.resolve_latest(subject).await?) })
    }

    fn register_again<'a>(&'a self, subject: &'a str, id: i32) -> Work<'a, Result<i32, DataError>> {
        Box::pin(async move {
            let Stored { schema, schema_type, references, rule_set, .. } = self.get(&path_of(SchemaId::Id(id))).await?;
            let schema_type = schema_type.unwrap_or_else(|| SchemaType::Avro.name().to_owned());
            let references = references.unwrap_or_default();
            let mut body = json!({ "schema": schema, "schemaType": schema_type, "references": references });
            if !rule_set.is_null() {
                body["ruleSet"] = rule_set;
            }
            self.post(subject, &format!("/subjects/{}/versions", path_segment(subject)), &body)
                .await
                .map_err(DataError::from)
        })
    }

    fn delete<'a>(&'a self, subject: &'a str) -> Work<'a, Result<(), DataError>> {
        Box::pin(async move {
            // The answer has the numbers of the deleted versions.
            let path = format!("/subjects/{}", path_segment(subject));
            self.request::<Vec<i32>>(Method::DELETE, &path, None).await?;
            self.ids.retain(|(known, _), _| known != subject);
            Ok(())
        })
    }
}

#[cfg(test)]
mod tests;
