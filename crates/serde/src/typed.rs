//! [`RegistrySerde`]: chooses the schema of a key or value, and frames its data.

use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;

use ottla_client::ConsumerRecord;
use ottla_connect_api::framing::{self, Located, SchemaId, SchemaKey, Side};
use ottla_env::cache::Cache;
use ottla_schemas::SchemaType;

use crate::config::Selection;
use crate::schema::Parsed;
use crate::{Decode, Encode, Error, ErrorKind, Format, Schema, SchemaRegistry};

/// The limits of a serde's cache of the schemas that it writes with.
const MAX_TOPICS: usize = 10_000;
const WRITER_BYTES: usize = 64 << 20;

/// A schema that records are written with, and its ID.
pub(crate) type Writer = (i32, Arc<Parsed>);

/// Reads and writes the keys or the values of records as `T`, in the format `F`. Clones share their caches.
///
/// Applications use it as [`AvroSerde`](crate::AvroSerde), [`JsonSchemaSerde`](crate::JsonSchemaSerde) or
/// `ProtobufSerde`.
pub struct RegistrySerde<T, F> {
    pub(crate) schemas: Arc<Schemas>,
    types: PhantomData<fn() -> (T, F)>,
}

/// The part of a serde that does not depend on the Rust type.
pub(crate) struct Schemas {
    pub(crate) registry: SchemaRegistry,
    pub(crate) side: Side,
    schema_type: SchemaType,
    own: Option<(Schema, Arc<Parsed>)>,
    record_name: Option<String>,
    /// By topic.
    pub(crate) writers: Cache<String, Writer>,
    #[cfg(feature = "streams")]
    pub(crate) requests: crate::streams::Requests,
}

impl<T, F> Clone for RegistrySerde<T, F> {
    fn clone(&self) -> Self {
        Self { schemas: Arc::clone(&self.schemas), types: PhantomData }
    }
}

impl<T, F> fmt::Debug for RegistrySerde<T, F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Schemas { side, schema_type, .. } = &*self.schemas;
        f.debug_struct("RegistrySerde").field("side", side).field("format", schema_type).finish_non_exhaustive()
    }
}

impl<T, F: Format<T>> RegistrySerde<T, F> {
    /// A serde for the keys of records.
    #[must_use]
    pub fn for_keys(registry: &SchemaRegistry) -> Self {
        Self::build(registry, Side::Key, None)
    }

    /// A serde for the values of records.
    #[must_use]
    pub fn for_values(registry: &SchemaRegistry) -> Self {
        Self::build(registry, Side::Value, None)
    }

    /// Sets the schema of `T`. Writing needs it, unless `use.latest.version` or `use.schema.id` is set.
    /// In Avro it is also the reader's schema, which supplies defaults and aliases.
    ///
    /// # Errors
    /// [`ErrorKind::Config`] when the schema is invalid.
    pub fn with_schema(self, schema: impl Into<Schema>) -> Result<Self, Error> {
        let schema: Schema = schema.into();
        let parsed = schema.parse(F::TYPE).map_err(|cause| Error::config(format!("invalid schema: {cause}")))?;
        Ok(Self::build(&self.schemas.registry, self.schemas.side, Some((schema, Arc::new(parsed)))))
    }

    fn build(registry: &SchemaRegistry, side: Side, own: Option<(Schema, Arc<Parsed>)>) -> Self {
        let schemas = Schemas {
            registry: registry.clone(),
            side,
            schema_type: F::TYPE,
            record_name: F::record_name(own.as_ref().map(|(_, parsed)| &**parsed)),
            own,
            writers: Cache::new(WRITER_BYTES, MAX_TOPICS),
            #[cfg(feature = "streams")]
            requests: crate::streams::Requests::new(),
        };
        Self { schemas: Arc::new(schemas), types: PhantomData }
    }
}

impl<T, F: Encode<T>> RegistrySerde<T, F> {
    /// Returns the bytes of a key or value for a topic. Only the first call for a topic contacts the registry.
    ///
    /// # Errors
    /// When the value does not fit the schema, or the registry is unavailable or rejects the schema.
    pub async fn encode(&self, topic: &str, value: &T) -> Result<Vec<u8>, Error> {
        let writer = match self.schemas.writers.get(topic) {
            Some(writer) => Ok(writer),
            None => Box::pin(self.schemas.load_writer(topic)).await,
        };
        writer.and_then(|writer| self.encode_with(&writer, value)).map_err(|error| error.in_topic(topic))
    }

    pub(crate) fn encode_with(&self, (id, schema): &Writer, value: &T) -> Result<Vec<u8>, Error> {
        let mut out = Vec::with_capacity(128);
        out.push(0);
        out.extend_from_slice(&id.to_be_bytes());
        F::encode(schema, value, self.schemas.registry.config().validates_json, &mut out)?;
        Ok(out)
    }
}

impl<T, F: Decode<T>> RegistrySerde<T, F> {
    /// Reads the key or value of a record. A null key and a tombstone are `None`.
    /// The schema's ID or GUID can precede the data, or be in a header.
    ///
    /// # Errors
    /// [`ErrorKind::InvalidRecord`] when the record cannot be read as `T`. After any other error, it may be valid.
    pub async fn decode(&self, record: &ConsumerRecord) -> Result<Option<T>, Error> {
        let Schemas { registry, side, .. } = &*self.schemas;
        let bytes = if *side == Side::Key { record.key.as_deref() } else { record.value.as_deref() };
        let Some(bytes) = bytes else { return Ok(None) };
        let key = |id| SchemaKey::new(id, &record.topic, *side);
        let check = move |id: SchemaId| async move { describes(registry.schema(key(id)).await, bytes) };
        let located = framing::verified_schema(*side, bytes, &record.headers, check).await;
        let (id, data) = located.and_then(require_id).map_err(|error| error.at(record))?;
        let writer = registry.schema(key(id)).await;
        writer.and_then(|writer| self.decode_with(&writer, &data)).map(Some).map_err(|error| error.at(record))
    }

    pub(crate) fn decode_with(&self, writer: &Parsed, data: &[u8]) -> Result<T, Error> {
        let reader = self.schemas.own.as_ref().map(|(_, parsed)| &**parsed);
        F::decode(writer, reader, self.schemas.registry.config().validates_json, data)
    }
}

impl Schemas {
    /// Asks the registry for the schema of a topic, and caches it.
    pub(crate) async fn load_writer(&self, topic: &str) -> Result<Writer, Error> {
        let (registry, config) = (&self.registry, self.registry.config());
        let subject = config.subject(topic, self.side, || self.record_name.clone());
        let key = {
            let subject = subject.clone().ok();
            move |id| SchemaKey { id: SchemaId::Id(id), subject: subject.clone() }
        };
        let (id, schema) = match (config.selection, &self.own) {
            (Selection::Latest, _) => registry.latest(&subject?).await?,
            (Selection::Id(id), _) => {
                let unknown = |error: Error| match error.kind() {
                    ErrorKind::InvalidRecord => Error::config(format!("use.schema.id: {error}")),
                    _ => error,
                };
                (id, registry.schema(key(id)).await.map_err(unknown)?)
            }
            (Selection::Register | Selection::LookUp, Some((schema, parsed))) => {
                let id = registry.id_of(&subject?, self.schema_type, schema).await?;
                let may_differ = self.is_later_message(parsed);
                (id, if may_differ { registry.schema(key(id)).await? } else { Arc::clone(parsed) })
            }
            (Selection::Register | Selection::LookUp, None) => {
                return Err(Error::config("the serde has no schema: call with_schema, or set use.latest.version"));
            }
        };
        let is_own = self.own.as_ref().is_some_and(|(_, own)| Arc::ptr_eq(own, &schema));
        if matches!(config.selection, Selection::Latest | Selection::Id(_)) {
            self.check_selected(id, &schema)?;
        }
        registry.check_rules(&key(id)).await?;
        let bytes = 256 + topic.len() + if is_own { 0 } else { schema.memory_bytes };
        self.writers.put(topic.to_owned(), (id, Arc::clone(&schema)), bytes);
        Ok((id, schema))
    }

    /// The indexes of any Protobuf message but the first depend on whether the entries of maps are declared as
    /// messages. The registry can store an equivalent text that differs in this respect, such as the normalized one.
    fn is_later_message(&self, own: &Parsed) -> bool {
        let (ottla_schemas::Schema::Protobuf(file), Some(name)) = (&own.schema, &self.record_name) else {
            return false;
        };
        file.message_indexes(name).is_some_and(|indexes| indexes != [0])
    }

    fn check_selected(&self, id: i32, selected: &Parsed) -> Result<(), Error> {
        let cause = match &self.own {
            _ if selected.schema.schema_type() != self.schema_type => Some(selected.mismatch(self.schema_type)),
            Some((_, own)) if self.registry.config().is_strict => {
                let is_compatible = selected.schema.incompatibilities(&own.schema).is_empty();
                (!is_compatible).then(|| "it cannot read data of the serde's schema".to_owned())
            }
            _ => None,
        };
        cause.map_or(Ok(()), |cause| Err(Error::new(ErrorKind::Registry, format!("cannot use schema {id}: {cause}"))))
    }
}

/// Whether the schema of a header describes bytes that could also start with a schema ID.
pub(crate) fn describes(schema: Result<Arc<Parsed>, Error>, bytes: &[u8]) -> Result<bool, Error> {
    match schema {
        Ok(schema) => Ok(schema.avro().is_some_and(|schema| framing::is_avro_value(schema, bytes))),
        Err(error) if error.kind() == ErrorKind::InvalidRecord => Ok(false),
        Err(error) => Err(error),
    }
}

pub(crate) fn require_id(located: Option<Located<'_>>) -> Result<Located<'_>, Error> {
    located.ok_or_else(|| Error::malformed("there is no schema ID before the data or in a header"))
}
