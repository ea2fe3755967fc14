//! What the converters of a schema registry share: subjects, ids, and the five bytes before the data.

pub(super) mod avro;
mod budget;
mod cache;
pub(super) mod json_schema;
mod names;
mod properties;
pub(super) mod protobuf;
mod renames;
mod translator;
mod union_orders;

use std::borrow::Cow;
use std::fmt::{Debug, Display};
use std::sync::Arc;

pub use avro::AvroCodec;
use budget::Budget;
pub use budget::memory_bytes;
use cache::Cache;
use ottla_schemas::{Import, Schema, SchemaType};
pub use properties::{BEARER_TOKEN, CREDENTIALS_SOURCE, IGNORED_RULES, REGISTRY_URL, USER_INFO};
pub(super) use properties::{fixed, key};
pub use protobuf::ProtobufCodec;
use renames::Renames;
pub use translator::SchemaTranslator;

use super::{Role, memory};
use crate::config::Config;
use crate::data::Data;
use crate::framing::{Headers, SchemaId, SchemaKey, Side, is_avro_value, verified_schema};
use crate::{Converter, DataError, SchemaStore, StoreError, StoreErrorKind, StoredSchema, Work, data};

/// The first byte of data with a schema id.
const MAGIC: u8 = 0;

/// Most bytes of each cache of a converter. Records can name any schema, and one schema may take more than 100 MB.
const CACHE_BYTES: usize = 64 << 20;

/// A cache with as many entries as the configuration allows.
fn cache<K: Eq + std::hash::Hash, V: Clone>(config: &Config) -> Result<Cache<K, V>, DataError> {
    Ok(Cache::new(CACHE_BYTES, usize::try_from(config.int(&properties::CACHE_SIZE)?).unwrap_or_default()))
}

/// The part of a registry converter that depends on the schema type.
trait Format: Debug + Send + Sync {
    fn write(&self, topic: &str, data: &Data) -> impl Future<Output = Result<Option<Vec<u8>>, DataError>> + Send;
    fn read(
        &self,
        topic: &str,
        headers: &Headers,
        bytes: &[u8],
    ) -> impl Future<Output = Result<Data, DataError>> + Send;
}

impl<F: Format> Converter for F {
    fn to_bytes<'a>(&'a self, topic: &'a str, data: &'a Data) -> Work<'a, Result<Option<Vec<u8>>, DataError>> {
        Box::pin(self.write(topic, data))
    }

    fn to_data<'a>(&'a self, topic: &'a str, bytes: Option<&'a [u8]>) -> Work<'a, Result<Data, DataError>> {
        self.to_data_with_headers(topic, &[], bytes)
    }

    fn to_data_with_headers<'a>(
        &'a self,
        topic: &'a str,
        headers: &'a Headers,
        bytes: Option<&'a [u8]>,
    ) -> Work<'a, Result<Data, DataError>> {
        Box::pin(async move {
            match bytes {
                Some(bytes) => self.read(topic, headers, bytes).await,
                None => Ok(Data::NULL),
            }
        })
    }
}

/// How a subject is named.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SubjectName {
    /// `topic-value`.
    Topic,
    /// The name of the record.
    Record,
    /// `topic-` and the name of the record.
    TopicRecord,
}

/// A schema registry, as the configuration of a converter uses it.
#[derive(Debug)]
pub(super) struct Registry {
    store: Arc<dyn SchemaStore>,
    role: Role,
    subject_name: SubjectName,
    may_register: bool,
    normalizes: bool,
    uses_latest: bool,
    is_strict: bool,
    /// The id of the schema that data is written with, and whether that schema must be able to read the data.
    schema_id: Option<(i32, bool)>,
    /// The ids of texts, by subject.
    ids: Cache<(String, String), i32>,
    /// The columns that data is read into; see [`super::projection`].
    target: Option<data::Schema>,
    /// The schemas in headers, if they are Avro.
    in_headers: Cache<SchemaKey, Option<Arc<ottla_schemas::avro::Schema>>>,
    /// By subject.
    renames: Cache<String, Arc<Renames>>,
}

impl Registry {
    pub(super) fn new(config: &Config, role: Role, store: Option<Arc<dyn SchemaStore>>) -> Result<Self, DataError> {
        let strategy = match role {
            Role::Key => config.string(&properties::KEY_SUBJECT)?,
            Role::Value => config.string(&properties::VALUE_SUBJECT)?,
            Role::Header => return Err(DataError::new("a schema registry converter cannot convert headers")),
        };
        let subject_name = match strategy.rsplit('.').next() {
            Some("RecordNameStrategy") => SubjectName::Record,
            Some("TopicRecordNameStrategy") => SubjectName::TopicRecord,
            _ => SubjectName::Topic,
        };
        Ok(Self {
            store: store.ok_or_else(|| DataError::new("the converter has no schema registry"))?,
            role,
            subject_name,
            may_register: config.boolean(&properties::AUTO_REGISTER)?,
            normalizes: config.boolean(&properties::NORMALIZE)?,
            uses_latest: config.boolean(&properties::USE_LATEST)?,
            is_strict: config.boolean(&properties::LATEST_STRICT)?,
            schema_id: Some(config.int(&properties::SCHEMA_ID)?)
                .filter(|id| *id >= 0)
                .map(|id| Ok::<_, DataError>((id, config.boolean(&properties::ID_STRICT)?)))
                .transpose()?,
            ids: cache(config)?,
            target: None,
            in_headers: cache(config)?,
            renames: cache(config)?,
        })
    }

    /// The subject of a schema. `record` is the name of the record that the schema describes.
    fn subject(&self, topic: &str, record: Option<&str>) -> Result<String, DataError> {
        let suffix = if self.role == Role::Key { "key" } else { "value" };
        let record = || record.ok_or_else(|| DataError::new("the subject name strategy requires a record schema"));
        Ok(match self.subject_name {
            SubjectName::Topic => format!("{topic}-{suffix}"),
            SubjectName::Record => record()?.to_owned(),
            SubjectName::TopicRecord => format!("{topic}-{}", record()?),
        })
    }

    /// The schema to write data with, and its id: the given one, or the one that the configuration names, by its id or
    /// as the latest of the subject.
    pub(super) async fn writer(
        &self,
        topic: &str,
        record: Option<&str>,
        schema: Schema,
    ) -> Result<(i32, Schema), DataError> {
        let subject = self.subject(topic, record).map_err(unusable)?;
        let (id, schema) = self.choose(subject.clone(), schema).await?;
        self.store.check_rules(SchemaKey::in_subject(id, &subject)).await?;
        Ok((id, schema))
    }

    async fn choose(&self, subject: String, schema: Schema) -> Result<(i32, Schema), DataError> {
        if !self.may_register
            && let Some((id, is_strict)) = self.schema_id
        {
            let stored = self
                .store
                .schema_of_record(SchemaKey::in_subject(id, &subject))
                .await?
                .ok_or_else(|| DataError::needs_operator(missing(&id)))?;
            return Ok((id, registered(stored, is_strict.then_some(&schema), &id)?));
        }
        if self.uses_latest && !self.may_register {
            let (id, latest) = self
                .store
                .resolve_latest(&subject)
                .await?
                .ok_or_else(|| DataError::needs_operator(missing(&subject)))?;
            return Ok((id, registered(latest, self.is_strict.then_some(&schema), &subject)?));
        }
        let text = if self.normalizes { schema.normalized() } else { schema.canonical() };
        let key = (subject, text);
        if let Some(id) = self.ids.get(&key) {
            return Ok((id, schema));
        }
        let id = self.store.resolve_id(&key.0, schema.schema_type(), &key.1, self.may_register).await;
        let id = id.map_err(|failure| match failure.kind {
            // A connector's record has its own schema. That of a query is the same for all of its rows.
            StoreErrorKind::Incompatible if self.target.is_none() => {
                unusable(with_remedy(failure, &key.0, schema.schema_type()))
            }
            StoreErrorKind::Incompatible => {
                DataError::needs_operator(with_remedy(failure, &key.0, schema.schema_type()))
            }
            _ => DataError::from(failure),
        })?;
        let bytes = key.0.len() + key.1.len();
        self.ids.try_put(key, id, bytes);
        Ok((id, schema))
    }

    /// The schema ID and the data of a key or value.
    async fn unframed<'r>(
        &self,
        topic: &str,
        headers: &'r Headers,
        bytes: &'r [u8],
    ) -> Result<(SchemaKey, Cow<'r, [u8]>), DataError> {
        let side = if self.role == Role::Key { Side::Key } else { Side::Value };
        let key = |id| SchemaKey::new(id, topic, side);
        let found = verified_schema(side, bytes, headers, |id| self.describes(key(id), bytes)).await?;
        let (id, data) =
            found.ok_or_else(|| unusable("the data does not start with a schema ID, and no header has one"))?;
        Ok((key(id), data))
    }

    async fn describes(&self, key: SchemaKey, bytes: &[u8]) -> Result<bool, StoreError> {
        let mut known = self.in_headers.get(&key);
        if known.is_none() {
            let stored = self.store.schema_of_record(key.clone()).await?;
            let parsed = stored.map(|(schema_type, text, imports)| parse_stored(schema_type, &text, &imports));
            let avro = if let Some(Ok(Schema::Avro(avro))) = parsed { Some(Arc::new(avro)) } else { None };
            self.in_headers.try_put(key, avro.clone(), avro.as_ref().map_or(0, |avro| avro.memory_bytes()));
            known = Some(avro);
        }
        Ok(known.flatten().is_some_and(|avro| is_avro_value(&avro, bytes)))
    }

    /// The renamed fields of a topic's subject. They are loaded again for a writer schema that they do not include.
    async fn renames(&self, topic: &str, writer: SchemaId) -> Result<Arc<Renames>, DataError> {
        let subject = self.subject(topic, None).map_err(DataError::needs_operator)?;
        let known = self.renames.get(&subject);
        if let Some(known) = known.filter(|known| known.ids.iter().any(|id| SchemaId::Id(*id) == writer)) {
            return Ok(known);
        }
        let mut versions = self.store.recent_versions(&subject).await?;
        let mut renames = Renames::default();
        for (id, (schema_type, text, imports)) in &versions.schemas {
            renames.ids.push(*id);
            match parse_stored(*schema_type, text, imports) {
                Ok(schema) if renames.memory_bytes < CACHE_BYTES => renames.add(&schema),
                Ok(_) => versions.omission = Some("the versions are too large".to_owned()),
                Err(DataError { message: cause, .. }) => versions.omission = Some(cause),
            }
        }
        if let Some(cause) = versions.omission {
            tracing::warn!(event = "schema_versions_omitted", subject, cause, "columns of renamed fields can be NULL");
            crate::warnings::VERSIONS_OMITTED.report(&subject);
        }
        let renames = Arc::new(renames);
        self.renames.try_put(subject, Arc::clone(&renames), renames.memory_bytes);
        Ok(renames)
    }

    /// The schema with an id.
    pub(super) async fn reader(&self, key: &SchemaKey, expected: SchemaType) -> Result<Schema, DataError> {
        let (id, stored) = (key.id, self.store.schema_of_record(key.clone()).await?);
        let (schema_type, text, imports) = stored.ok_or_else(|| unusable(missing(&id)))?;
        if schema_type != expected {
            return Err(unusable(format!("schema {id} has type {schema_type}, not {expected}")));
        }
        parse_stored(schema_type, &text, &imports).map_err(unusable)
    }
}

/// Creates a converter that reads only the fields of `target`; see [`super::projection`].
///
/// # Errors
/// When the configuration is not valid.
pub fn projecting_converter(
    schema_type: SchemaType,
    config: &Config,
    role: Role,
    store: Arc<dyn SchemaStore>,
    target: data::Schema,
) -> Result<Arc<dyn Converter>, DataError> {
    let registry = Registry { target: Some(target), ..Registry::new(config, role, Some(store))? };
    match schema_type {
        SchemaType::Avro => avro::converter(config, registry),
        SchemaType::Json => json_schema::converter(config, registry),
        SchemaType::Protobuf => protobuf::converter(config, registry),
    }
}

/// Reads a schema of the registry. It may become large, so a query in a node reserves memory first.
#[doc(hidden)]
pub fn parse_stored(schema_type: SchemaType, text: &str, imports: &[Import]) -> Result<Schema, DataError> {
    memory::reserve_maximum();
    let schema = Schema::parse(schema_type, text, imports).map_err(invalid)?;
    memory::reserve_for(match &schema {
        Schema::Avro(schema) => schema.memory_bytes(),
        Schema::Json(schema) => schema.memory_bytes(),
        Schema::Protobuf(schema) => schema.memory_bytes(),
    });
    Ok(schema)
}

/// Adds a remedy to the registry's rejection of an incompatible schema.
fn with_remedy(failure: StoreError, subject: &str, schema_type: SchemaType) -> DataError {
    let StoreError { kind, error: cause } = failure;
    if kind != StoreErrorKind::Incompatible {
        return cause;
    }
    let hint = match schema_type {
        SchemaType::Json => {
            " (adding a field is only FORWARD compatible, and removing one only BACKWARD compatible; the reverse holds \
             if all versions have object.additional.properties=false)"
        }
        SchemaType::Avro => {
            " (adding a field without a default is only FORWARD compatible, and removing one only BACKWARD compatible)"
        }
        SchemaType::Protobuf => "",
    };
    DataError::new(format!(
        "the record's schema is incompatible with subject {subject}{hint}; set its compatibility level to one that \
         allows the change, or to NONE, and restart the task: {cause}"
    ))
}

fn missing(name: &dyn Display) -> DataError {
    DataError::new(format!("the schema registry has no schema {name}"))
}

/// A schema of the registry. It must be able to read data of `writer`. `name` is its id or its subject.
fn registered(stored: StoredSchema, writer: Option<&Schema>, name: &dyn Display) -> Result<Schema, DataError> {
    let (schema_type, text, imports) = stored;
    let schema = parse_stored(schema_type, &text, &imports).map_err(DataError::needs_operator)?;
    match writer.is_some_and(|writer| !schema.incompatibilities(writer).is_empty()) {
        true => Err(unusable(format!("the registered schema {name} cannot read the data"))),
        false => Ok(schema),
    }
}

/// The error for a record whose own data or schema cannot be converted.
pub(super) fn unusable(cause: impl Display) -> DataError {
    DataError::invalid_record(cause)
}

pub(super) fn invalid(error: impl Display) -> DataError {
    DataError::new(error.to_string())
}

/// Puts the id of the schema before the data.
pub(super) fn framed(id: i32, data: &[u8]) -> Vec<u8> {
    let mut framed = Vec::with_capacity(data.len() + 5);
    framed.push(MAGIC);
    framed.extend(id.to_be_bytes());
    framed.extend(data);
    framed
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_remedy_for_an_incompatible_schema_covers_added_and_removed_fields() {
        let schema = |fields: &str, is_open: bool| {
            let text = format!(r#"{{"type":"object","properties":{{{fields}}},"additionalProperties":{is_open}}}"#);
            Schema::parse(SchemaType::Json, &text, &[]).unwrap()
        };
        for is_open in [true, false] {
            let (narrow, wide) = (schema("", is_open), schema(r#""a":{"type":"integer"}"#, is_open));
            assert_eq!(narrow.incompatibilities(&wide).is_empty(), is_open);
            assert_eq!(wide.incompatibilities(&narrow).is_empty(), !is_open);
        }
        let error = DataError::new("with status 409");
        assert_eq!(with_remedy(error.clone().into(), "t-value", SchemaType::Json), error);
        let failure = StoreError { kind: StoreErrorKind::Incompatible, error };
        let message = with_remedy(failure, "t-value", SchemaType::Json).message;
        assert!(message.contains("only FORWARD compatible, and removing one only BACKWARD"), "{message}");
    }
}
