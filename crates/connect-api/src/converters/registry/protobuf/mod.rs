//! `ProtobufConverter`: Protobuf with the id of its schema in a registry.

mod adopt;
mod codec;
mod declarations;
mod define;
mod options;
mod read;
mod shape;
mod write;

use std::sync::Arc;

use adopt::Adopter;
pub use codec::ProtobufCodec;
use declarations::Declarations;
use define::Definer;
pub(super) use options::Options;
use ottla_schemas::protobuf::{Codec, Schema as ProtobufSchema, read_message_indexes, write_message_indexes};
use ottla_schemas::{Schema as AnySchema, SchemaType};
use shape::Shape;
use write::ValueWriter;

use super::properties::{IGNORE_DEFAULT, with_registry_properties};
use super::{Cache, Format, Registry, Renames, cache, fixed, framed, invalid, memory_bytes, unusable};
use crate::config::Config;
use crate::converters::ConverterClass;
use crate::converters::filling::Filling;
use crate::converters::projection::Target;
use crate::data::{Data, Schema, Value};
use crate::framing::{Headers, SchemaKey};
use crate::{Converter, DataError};

pub(in crate::converters) static CLASS: ConverterClass = ConverterClass {
    name: "io.confluent.connect.protobuf.ProtobufConverter",
    properties: with_registry_properties![
        options::ENHANCED,
        options::SCRUB,
        options::INT_ENUMS,
        options::OPTIONAL,
        options::WRAPPER,
        options::UNION_INDEX,
        options::FLATTEN,
        options::ALLOW_LOSS,
        IGNORE_DEFAULT,
        fixed("wrapper.for.raw.primitives", &["true"]),
        fixed("generate.struct.for.nulls", &["false"]),
        fixed("optional.for.proto2", &["true"]),
    ],
    uses_registry: true,
    make: |config, role, store| converter(config, Registry::new(config, role, store)?),
};

pub(super) fn converter(config: &Config, registry: Registry) -> Result<Arc<dyn Converter>, DataError> {
    let options = Options { is_reader: registry.target.is_some(), ..Options::new(config)? };
    // Without the label `optional`, readers would see a null as zero.
    let adds_labels = registry.may_register && !options.has_wrappers && !config.is_set(&options::OPTIONAL);
    Ok(Arc::new(ProtobufConverter {
        registry,
        options,
        writing: Options { has_labels: options.has_labels || adds_labels, ..options },
        writers: cache(config)?,
        readers: cache(config)?,
    }))
}

/// The schema of Protobuf for one of Connect, and the full name of its message.
pub(super) fn define(options: Options, schema: &Schema) -> Result<(ProtobufSchema, String), DataError> {
    let (text, name) = Definer::define(options, schema)?;
    Ok((ProtobufSchema::parse(&text, &[]).map_err(invalid)?, name))
}

/// Connect's schema of a message.
pub(super) fn adopt(options: Options, protobuf: &ProtobufSchema, full_name: &str) -> Result<Schema, DataError> {
    let declarations = Declarations::new(protobuf, options.has_wrappers);
    let renames = Renames::default();
    let mut adopter = Adopter::new(options, declarations, &renames);
    adopter.defaults = options.is_reader.then(|| Codec::of_fields(protobuf));
    adopter.adopt(full_name, None).map(|(schema, _)| schema)
}

/// A message of a schema.
#[derive(Debug)]
struct Message {
    full_name: String,
    codec: Codec,
    shape: Shape,
    schema: Arc<Schema>,
    memory_bytes: usize,
}

/// A registered schema with the message that the converter writes.
#[derive(Debug)]
struct Writer {
    id: i32,
    /// The path to the message, which is before the data.
    indexes: Vec<u8>,
    message: Message,
    /// Keeps the address of the schema, by which the writer is found.
    _schema: Arc<Schema>,
}

#[derive(Debug)]
struct ProtobufConverter {
    registry: Registry,
    options: Options,
    /// The options for defining schemas and writing values.
    writing: Options,
    /// By topic and address of the schema.
    writers: Cache<(String, usize), Arc<Writer>>,
    /// By id and the path to the message.
    readers: Cache<(SchemaKey, Vec<i32>), Arc<Message>>,
}

impl Message {
    fn new(options: Options, protobuf: &ProtobufSchema, full_name: String) -> Result<Self, DataError> {
        Self::project(options, protobuf, full_name, None, &Renames::default()).map(|(message, _)| message)
    }

    /// The message with the fields that have columns, and whether other versions could provide more of them.
    fn project(
        options: Options,
        protobuf: &ProtobufSchema,
        full_name: String,
        target: Target<'_>,
        renames: &Renames,
    ) -> Result<(Self, bool), DataError> {
        let mut adopter = Adopter::new(options, Declarations::new(protobuf, options.has_wrappers), renames);
        let (schema, shape) = adopter.adopt(&full_name, target)?;
        let mut codec = Codec::of_fields(protobuf);
        for (message, numbers) in &adopter.projected {
            codec.retain_fields(message, |number| numbers.contains(&number));
        }
        // The shape repeats the names of the schema.
        let memory_bytes = protobuf.memory_bytes() + 2 * memory_bytes(&schema);
        Ok((Self { full_name, codec, shape, schema: schema.into(), memory_bytes }, adopter.needs_renames))
    }

    /// The bytes of a value with Connect's schema. `None` is a null.
    fn encode(&self, options: Options, schema: &Schema, value: &Value) -> Result<Option<Vec<u8>>, DataError> {
        match (ValueWriter { options }).value(&self.shape, schema, value)? {
            None => Ok(None),
            Some(json) => self.codec.encode(&self.full_name, &json).map(Some).map_err(invalid),
        }
    }

    fn decode(&self, data: &[u8]) -> Result<Value, DataError> {
        let json = self.codec.decode(&self.full_name, data).map_err(invalid)?;
        let filling = Filling::default();
        read::value(&self.shape, &self.schema, Some(&json), &filling).ok_or_else(|| filling.refusal())
    }
}

impl ProtobufConverter {
    async fn writer(&self, topic: &str, schema: &Arc<Schema>) -> Result<Arc<Writer>, DataError> {
        let key = (topic.to_owned(), Arc::as_ptr(schema) as usize);
        if let Some(writer) = self.writers.get(&key) {
            return Ok(writer);
        }
        let (own, name) = define(self.writing, schema).map_err(unusable)?;
        let own = AnySchema::Protobuf(own);
        let (id, AnySchema::Protobuf(protobuf)) = self.registry.writer(topic, Some(&name), own).await? else {
            return Err(DataError::needs_operator("the latest schema of the subject is not a Protobuf schema"));
        };
        let indexes = protobuf.message_indexes(&name);
        let indexes = indexes.ok_or_else(|| unusable(format!("the latest schema has no message {name}")))?;
        let message = Message::new(self.writing, &protobuf, name).map_err(unusable)?;
        let writer = Writer { id, indexes: write_message_indexes(&indexes), message, _schema: schema.clone() };
        let writer = Arc::new(writer);
        self.writers.try_put(key, writer.clone(), writer.message.memory_bytes);
        Ok(writer)
    }

    async fn load_reader(&self, topic: &str, key: (SchemaKey, Vec<i32>)) -> Result<Arc<Message>, DataError> {
        let id = key.0.id;
        let AnySchema::Protobuf(protobuf) = self.registry.reader(&key.0, SchemaType::Protobuf).await? else {
            return Err(unusable(format!("schema {id} is not a Protobuf schema")));
        };
        let name = protobuf.message_name(&key.1);
        let name = name.ok_or_else(|| unusable(format!("schema {id} has no message at {:?}", key.1)))?;
        let target = self.registry.target.as_ref();
        let (mut message, needs_renames) =
            Message::project(self.options, &protobuf, name, target, &Renames::default()).map_err(unusable)?;
        if needs_renames {
            let renames = self.registry.renames(topic, id).await?;
            (message, _) =
                Message::project(self.options, &protobuf, message.full_name, target, &renames).map_err(unusable)?;
        }
        let message = Arc::new(message);
        self.readers.try_put(key, message.clone(), message.memory_bytes);
        Ok(message)
    }
}

impl Format for ProtobufConverter {
    async fn write(&self, topic: &str, data: &Data) -> Result<Option<Vec<u8>>, DataError> {
        let schema = match (&data.schema, &data.value) {
            (_, Value::Null) => return Ok(None),
            (None, _) => return Err(unusable("ProtobufConverter requires a schema")),
            (Some(schema), _) => schema,
        };
        let writer = self.writer(topic, schema).await?;
        let encoded = writer.message.encode(self.writing, schema, &data.value).map_err(unusable)?;
        Ok(encoded.map(|encoded| framed(writer.id, &[writer.indexes.as_slice(), &encoded].concat())))
    }

    async fn read(&self, topic: &str, headers: &Headers, bytes: &[u8]) -> Result<Data, DataError> {
        let (schema, data) = self.registry.unframed(topic, headers, bytes).await?;
        let mut data = &*data;
        let indexes =
            read_message_indexes(&mut data).ok_or_else(|| unusable("the data does not identify a message type"))?;
        let key = (schema, indexes);
        let message = match self.readers.get(&key) {
            Some(message) => message,
            None => Box::pin(self.load_reader(topic, key)).await?,
        };
        Ok(Data { schema: Some(message.schema.clone()), value: message.decode(data).map_err(unusable)? })
    }
}
