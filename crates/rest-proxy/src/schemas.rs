//! [`Schemas`]: the schemas that requests name and records have, from the schema registry.

use std::borrow::Cow;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::ConsumerRecord;
use ottla_connect_api::config::Config;
use ottla_connect_api::framing::{SchemaId, SchemaKey, Side, verified_schema};
use ottla_connect_api::{DataError, SchemaStore as _};
use ottla_env::cache::Cache;
use ottla_env::time::Instant;
use ottla_registry_client::{Codec, Registry, Retry};
use ottla_schemas::SchemaType;
use serde::Deserialize;
use serde_json::value::RawValue;

use crate::config::RestConfig;
use crate::fault::Fault;
use crate::format::Format;

/// Requests are repeated for this time while the registry does not answer.
const RETRY: Retry = Retry { timeout: Some(Duration::from_secs(10)), delay_max: Duration::from_secs(2) };
/// Most bytes of memory for schemas that are remembered.
const MAX_KNOWN: usize = if cfg!(test) { 3 * ENTRY } else { 64 << 20 };
/// The same where each user has schemas of his own.
const MAX_KNOWN_OF_USER: usize = 16 << 20;
/// Bytes of a remembered schema besides its codec.
const ENTRY: usize = 16 << 10;
/// A writer's schema is confirmed after this time, because versions can be added and deleted.
const MAX_AGE: Duration = Duration::from_secs(1);
/// The time until the next attempt if the registry is unavailable.
const OUTAGE_AGE: Duration = Duration::from_secs(10);
/// The first byte of data with a schema id.
const MAGIC: u8 = 0;

/// How the subject of a schema is named.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Deserialize)]
pub(crate) enum SubjectName {
    /// `topic-value`.
    #[default]
    #[serde(rename = "TOPIC_NAME")]
    Topic,
    /// The name of the record.
    #[serde(rename = "RECORD_NAME")]
    Record,
    /// `topic-` and the name of the record.
    #[serde(rename = "TOPIC_RECORD_NAME")]
    TopicRecord,
}

/// The subject of a schema.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) enum Subject {
    Named(String),
    Of { topic: String, is_key: bool, name: SubjectName },
}

impl Subject {
    /// The name, where that of the record may be needed.
    fn resolve(&self, record: impl FnOnce() -> Option<String>) -> Result<String, Fault> {
        let needed = || {
            let cause =
                "the subject is named after a record: a schema or schema ID is required, and it must describe a record";
            record().ok_or_else(|| Fault::bad_request(cause))
        };
        Ok(match self {
            Self::Named(name) => name.clone(),
            Self::Of { topic, is_key, name: SubjectName::Topic } => {
                format!("{topic}-{}", if *is_key { "key" } else { "value" })
            }
            Self::Of { name: SubjectName::Record, .. } => needed()?,
            Self::Of { topic, name: SubjectName::TopicRecord, .. } => format!("{topic}-{}", needed()?),
        })
    }
}

/// Which schema of a subject a request names.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) enum Wanted {
    /// That with an id.
    Id(i32),
    /// A version.
    Version(i32),
    /// The latest version.
    Latest,
    /// This text, which is registered if it is new.
    Text(SchemaType, String),
}

/// A registered schema.
#[derive(Debug)]
pub(crate) struct Registered {
    pub(crate) subject: String,
    pub(crate) id: i32,
    pub(crate) version: i32,
    codec: Codec,
    /// The Protobuf message that the subject is named after. Without one, records have the first message.
    message: Option<String>,
}

impl Registered {
    fn new(subject: String, id: i32, version: i32, codec: Codec) -> Self {
        // The subject is `RECORD` or `TOPIC-RECORD`, unless it is `TOPIC-key` or `TOPIC-value`.
        let record = subject.rsplit('-').next().filter(|last| !["key", "value"].contains(last));
        let message = codec.message_names().find(|name| Some(name.as_str()) == record);
        Self { subject, id, version, codec, message }
    }

    /// The first Protobuf message, if the schema has other top-level messages and the subject selects none.
    fn assumed_message(&self) -> Option<String> {
        let mut names = self.codec.message_names();
        let first = names.next().filter(|_| self.message.is_none())?;
        let nested = format!("{first}.");
        names.any(|name| !name.starts_with(&nested)).then_some(first)
    }

    pub(crate) fn format(&self) -> Format {
        Format::of(self.codec.schema_type())
    }

    /// The bytes of a key or value.
    pub(crate) fn write(&self, data: &RawValue) -> Result<Vec<u8>, Fault> {
        let data = self.codec.encode_as(self.message.as_deref(), data).map_err(Fault::bad_request)?;
        let mut bytes = Vec::with_capacity(data.len() + 5);
        bytes.push(MAGIC);
        bytes.extend(self.id.to_be_bytes());
        bytes.extend(data);
        Ok(bytes)
    }
}

/// The schemas that requests name and records have, from the schema registry.
#[derive(Debug)]
pub(crate) struct Schemas {
    /// `None` if `schema.registry.url` is empty.
    registry: Option<Registry>,
    /// Schemas of writers, with the time at which they expire.
    written: Cache<(Subject, Wanted), (Instant, Arc<Registered>)>,
    /// Schemas of records, by id.
    read: Cache<SchemaKey, Arc<Codec>>,
}

impl Schemas {
    pub(crate) fn new(config: &RestConfig) -> Result<Self, DataError> {
        let has_url = config.registry.get("schema.registry.url").is_some_and(|url| !url.is_empty());
        // The client knows the login without the prefix.
        let bare = |name: &String| match name.strip_prefix("schema.registry.") {
            Some(rest) if !rest.starts_with("ssl.") && rest != "url" => rest.to_owned(),
            _ => name.clone(),
        };
        let properties = config.registry.iter().map(|(name, value)| (bare(name), value.clone()));
        let registry = has_url.then(|| Registry::new(&Config(properties.collect()), RETRY)).transpose()?;
        let most = if config.users.is_some() { MAX_KNOWN_OF_USER } else { MAX_KNOWN };
        Ok(Self { registry, written: Cache::new(most, usize::MAX), read: Cache::new(most, usize::MAX) })
    }

    pub(crate) fn registry(&self) -> Result<&Registry, Fault> {
        let missing =
            || Fault::invalid_payload("This format requires a schema registry. Set schema.registry.url on the proxy.");
        self.registry.as_ref().ok_or_else(missing)
    }

    /// The schema that a request writes with, unless its rules forbid that.
    pub(crate) async fn for_writing(&self, subject: Subject, wanted: Wanted) -> Result<Arc<Registered>, Fault> {
        let found = self.find(subject, wanted).await?;
        self.registry()?
            .check_rules(SchemaKey::in_subject(found.id, &found.subject))
            .await
            .map_err(|failure| Fault::registry("Cannot write", &failure.error))?;
        Ok(found)
    }

    /// The schema that a request names.
    pub(crate) async fn find(&self, subject: Subject, wanted: Wanted) -> Result<Arc<Registered>, Fault> {
        let key = (subject, wanted);
        let known = self.written.get(&key);
        match &known {
            Some((expiry, known)) if Instant::now() < *expiry => return Ok(Arc::clone(known)),
            Some((_, known)) if key.1 != Wanted::Latest => {
                match self.registry()?.is_current(&known.subject, known.id, Some(known.version)).await {
                    Some(true) => return Ok(self.keep(key, Arc::clone(known), MAX_AGE)),
                    None => return Ok(self.keep(key, Arc::clone(known), OUTAGE_AGE)),
                    Some(false) => self.written.retain(|other, _| *other != key),
                }
            }
            _ => {}
        }
        let found = Arc::new(self.ask(&key.0, &key.1).await?);
        if known.is_none_or(|(_, previous)| previous.id != found.id)
            && let Some(first) = found.assumed_message()
        {
            tracing::warn!(
                event = "protobuf_message_assumed",
                subject = found.subject,
                schema_id = found.id,
                first,
                "writing the first of the schema's messages; for another, use a subject that is named after it"
            );
        }
        Ok(self.keep(key, found, MAX_AGE))
    }

    fn keep(&self, key: (Subject, Wanted), found: Arc<Registered>, age: Duration) -> Arc<Registered> {
        let text = if let Wanted::Text(_, text) = &key.1 { text.len() } else { 0 };
        self.written.put(key, (Instant::now() + age, Arc::clone(&found)), ENTRY + found.codec.memory_bytes() + text);
        found
    }

    async fn ask(&self, subject: &Subject, wanted: &Wanted) -> Result<Registered, Fault> {
        let registry = self.registry()?;
        let missing = || DataError::new("not found in the schema registry");
        match wanted {
            Wanted::Id(id) => {
                let what = || format!("Cannot load schema {id}");
                let stored = registry.schema(*id).await.and_then(|stored| stored.ok_or_else(missing));
                let stored = stored.map_err(|error| Fault::registry(what(), &error))?;
                let codec = Codec::new(&stored).map_err(Fault::invalid_schema)?;
                let subject = subject.resolve(|| codec.record_name())?;
                let what = || format!("Cannot find schema {id} among the versions of subject {subject}");
                let version =
                    registry.version_with(&subject, *id).await.and_then(|version| version.ok_or_else(missing));
                let version = version.map_err(|error| Fault::registry(what(), &error))?;
                Ok(Registered::new(subject, *id, version, codec))
            }
            Wanted::Text(schema_type, text) => {
                let given = (*schema_type, text.clone(), Vec::new());
                let codec = Codec::new(&given).map_err(Fault::invalid_schema)?;
                let subject = subject.resolve(|| codec.record_name())?;
                let found = match registry.id_of(&subject, *schema_type, text, false).await {
                    Err(_) => registry.id_of(&subject, *schema_type, text, true).await,
                    found => found,
                };
                let what = || format!("Cannot add the {schema_type} schema to subject {subject}");
                let id = found.map_err(|error| Fault::registry(what(), &error))?;
                let version = registry.version_with(&subject, id).await.and_then(|version| version.ok_or_else(missing));
                let version = version.map_err(|error| Fault::registry(what(), &error))?;
                Ok(Registered::new(subject, id, version, codec))
            }
            Wanted::Version(_) | Wanted::Latest => {
                let number = if let Wanted::Version(number) = wanted { Some(*number) } else { None };
                let subject = subject.resolve(|| None)?;
                let what = || match number {
                    Some(number) => format!("Cannot load version {number} of subject {subject}"),
                    None => format!("Cannot load the newest version of subject {subject}"),
                };
                let found = registry.version(&subject, number).await.and_then(|found| found.ok_or_else(missing));
                let found = found.map_err(|error| Fault::registry(what(), &error))?;
                let codec = Codec::new(&found.schema).map_err(Fault::invalid_schema)?;
                Ok(Registered::new(subject, found.id, found.number, codec))
            }
        }
    }

    /// Writes the bytes of a record's key or value as JSON.
    pub(crate) async fn read(
        &self,
        format: Format,
        record: &ConsumerRecord,
        side: Side,
        json: &mut Vec<u8>,
    ) -> Result<(), Fault> {
        let bytes = bytes_of(record, side);
        let (Some(expected), Some(_)) = (format.schema_type(), bytes) else { return format.read(bytes, json) };
        let Some((id, data)) = self.locate(record, side).await else {
            return Err(Fault::unreadable("the data does not begin with a schema ID, and no header has one"));
        };
        let codec = self.codec(SchemaKey::new(id, &record.topic, side)).await?;
        if codec.schema_type() != expected {
            return Err(unreadable(id, &format!("its type is {}, not {expected}", codec.schema_type())));
        }
        codec.decode(&data, json).map_err(|error| unreadable(id, &error))
    }

    /// The schema ID and the data of a key or value.
    async fn locate<'r>(&self, record: &'r ConsumerRecord, side: Side) -> Option<(SchemaId, Cow<'r, [u8]>)> {
        let bytes = bytes_of(record, side)?;
        let describes = |id| async move {
            let key = SchemaKey::new(id, &record.topic, side);
            Ok::<_, Infallible>(match self.codec(key.clone()).await {
                Ok(codec) => codec.is_avro_value(bytes),
                // If the registry fails, the header applies, so that the record is reported instead of misread.
                Err(_) => match self.registry() {
                    Ok(registry) => registry.schema_of_record(key).await.is_err(),
                    Err(_) => false,
                },
            })
        };
        verified_schema(side, bytes, &record.headers, describes).await.ok()?
    }

    /// The schema of a record.
    async fn codec(&self, key: SchemaKey) -> Result<Arc<Codec>, Fault> {
        let id = key.id;
        if let Some(codec) = self.read.get(&key) {
            return Ok(codec);
        }
        let stored =
            self.registry()?.schema_of_record(key.clone()).await.map_err(|failure| unreadable(id, &failure.error))?;
        let stored = stored.ok_or_else(|| unreadable(id, &"not found in the schema registry"))?;
        let codec = Arc::new(Codec::new(&stored).map_err(|error| unreadable(id, &error))?);
        self.read.put(key, Arc::clone(&codec), ENTRY + codec.memory_bytes());
        Ok(codec)
    }

    /// Writes bytes as readable JSON, and returns their format: that of their schema, JSON for objects and lists, text,
    /// or binary.
    pub(crate) async fn read_any(&self, record: &ConsumerRecord, side: Side, json: &mut Vec<u8>) -> Format {
        let (bytes, length) = (bytes_of(record, side), json.len());
        if let Some((id, data)) = self.locate(record, side).await
            && let Ok(codec) = self.codec(SchemaKey::new(id, &record.topic, side)).await
        {
            if codec.decode(&data, json).is_ok() {
                return Format::of(codec.schema_type());
            }
            json.truncate(length);
        }
        let text = bytes.and_then(|bytes| std::str::from_utf8(bytes).ok());
        let format = match text.filter(|text| !text.contains('\0')) {
            Some(text) if text.trim_start().starts_with(['{', '[']) && Format::Json.read(bytes, json).is_ok() => {
                return Format::Json;
            }
            Some(text) => {
                json.extend(serde_json::Value::from(text).to_string().into_bytes());
                return Format::String;
            }
            None => Format::Binary,
        };
        // Base64 has every value, also null.
        let _ = format.read(bytes, json);
        format
    }
}

fn bytes_of(record: &ConsumerRecord, side: Side) -> Option<&[u8]> {
    if side == Side::Key { record.key.as_deref() } else { record.value.as_deref() }
}

fn unreadable(id: SchemaId, cause: &dyn std::fmt::Display) -> Fault {
    Fault::unreadable(format_args!("data of schema {id}: {cause}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subjects_follow_their_strategy() {
        let subject = |name, is_key| Subject::Of { topic: "orders".to_owned(), is_key, name };
        let record = || Some("shop.Order".to_owned());
        assert_eq!(subject(SubjectName::Topic, true).resolve(record).unwrap(), "orders-key");
        assert_eq!(subject(SubjectName::Record, false).resolve(record).unwrap(), "shop.Order");
        assert_eq!(subject(SubjectName::TopicRecord, false).resolve(record).unwrap(), "orders-shop.Order");
        assert_eq!(subject(SubjectName::Record, false).resolve(|| None).unwrap_err().code, 400);
        assert_eq!(Subject::Named("s".to_owned()).resolve(|| None).unwrap(), "s");
    }

    fn registered(subject: &str, schema_type: SchemaType, schema: &str) -> Registered {
        Registered::new(subject.to_owned(), 1, 1, Codec::new(&(schema_type, schema.to_owned(), Vec::new())).unwrap())
    }

    #[test]
    fn a_subject_selects_its_protobuf_message() {
        let schema = r#"syntax = "proto3"; package a; message Charge { int32 n = 1; } message Refund { int32 n = 2; }"#;
        for (subject, expected, assumed) in [
            ("a.Refund", &[2, 2, 16, 7][..], None),
            ("my-orders-a.Refund", &[2, 2, 16, 7], None),
            ("orders-value", &[0, 8, 7], Some("a.Charge")),
        ] {
            let found = registered(subject, SchemaType::Protobuf, schema);
            assert_eq!(&found.write(serde_json::from_str(r#"{"n":7}"#).unwrap()).unwrap()[5..], expected);
            assert_eq!(found.assumed_message().as_deref(), assumed);
        }
    }

    #[test]
    fn a_long_is_never_rounded() {
        let long = registered("orders-value", SchemaType::Avro, r#""long""#);
        let write = |text| long.write(serde_json::from_str(text).unwrap());
        assert_eq!(write("9007199254740991.0").unwrap(), write("9007199254740991").unwrap());
        assert!(write("9007199254740993").is_ok());
        for text in ["9007199254740993.0", "-9.007199254740993e15", "-9223372036854775809"] {
            assert!(write(text).is_err(), "{text}");
        }
    }
}
