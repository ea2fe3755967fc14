//! `AvroConverter`: Avro with the id of its schema in a registry.

mod adopt;
mod codec;
mod define;
mod options;
mod project;
mod read;
mod write;

use std::sync::Arc;

use crate::converters::filling::Filling;
use adopt::Adopter;
pub use codec::AvroCodec;
use define::Definer;
use options::ANYTHING;
pub(super) use options::Options;
use ottla_schemas::avro::types::{Definition, Kind, Primitive};
use ottla_schemas::avro::{Schema as AvroSchema, decode, encode};
use ottla_schemas::{Schema as AnySchema, SchemaType};
use read::ValueReader;
use write::ValueWriter;

use super::properties::{IGNORE_DEFAULT, with_registry_properties};
use super::{Cache, Format, Registry, Renames, cache, fixed, framed, invalid, memory_bytes, unusable};
use crate::config::Config;
use crate::converters::ConverterClass;
use crate::data::{Data, Schema, Value};
use crate::framing::{Headers, SchemaKey};
use crate::{Converter, DataError};

/// The schema of a value without a schema.
const ANYTHING_TEXT: &str = include_str!("anything.avsc");

pub(in crate::converters) static CLASS: ConverterClass = ConverterClass {
    name: "io.confluent.connect.avro.AvroConverter",
    properties: with_registry_properties![
        options::ENHANCED,
        options::META_DATA,
        options::SCRUB,
        options::OPTIONAL_KEYS,
        options::FLATTEN,
        IGNORE_DEFAULT,
        fixed("discard.type.doc.default", &["false"]),
    ],
    uses_registry: true,
    make: |config, role, store| converter(config, Registry::new(config, role, store)?),
};

pub(super) fn converter(config: &Config, registry: Registry) -> Result<Arc<dyn Converter>, DataError> {
    Ok(Arc::new(AvroConverter {
        registry,
        options: Options::new(config)?,
        writers: cache(config)?,
        readers: cache(config)?,
    }))
}

/// Avro's schema of one of Connect.
pub(super) fn define(options: Options, schema: &Schema) -> Result<AvroSchema, DataError> {
    let avro = AvroSchema::parse(&Definer::define(options, schema)?.to_string(), &[]).map_err(invalid)?;
    avro.check_new().map_err(invalid)?;
    Ok(avro)
}

/// The schema of values without a schema.
fn anything() -> Result<AvroSchema, DataError> {
    AvroSchema::parse(ANYTHING_TEXT, &[]).map_err(invalid)
}

fn is_anything(avro: &AvroSchema) -> bool {
    matches!(&avro.root().kind, Kind::Named(id) if avro.named_type(*id).name.to_string() == ANYTHING)
}

/// Connect's schema of one in Avro.
pub(super) fn adopt(options: Options, avro: &AvroSchema) -> Result<Schema, DataError> {
    Adopter::adopt(options, avro)
}

/// A schema to write data with.
#[derive(Debug)]
struct Writer {
    id: i32,
    avro: AvroSchema,
    /// Keeps the address of the schema, by which the writer is found.
    _schema: Option<Arc<Schema>>,
}

/// A schema of data, with the one that Connect has for it, if any.
#[derive(Debug)]
struct Reader {
    avro: AvroSchema,
    schema: Option<Arc<Schema>>,
}

impl Reader {
    fn new(options: Options, avro: AvroSchema) -> Result<Self, DataError> {
        let schema = if is_anything(&avro) { None } else { Some(adopt(options, &avro)?.into()) };
        Ok(Self { avro, schema })
    }

    /// Reads a value from the front of the data.
    fn read(&self, data: &mut &[u8]) -> Result<Data, DataError> {
        let json = decode(&self.avro, data).map_err(invalid)?;
        let value = match &self.schema {
            None => read::anything(&json)?,
            Some(schema) => {
                let filling = Filling::default();
                let values = ValueReader { avro: &self.avro, filling: &filling };
                values.value(self.avro.root(), schema, &json).ok_or_else(|| filling.refusal())?
            }
        };
        Ok(Data { schema: self.schema.clone().filter(|_| value != Value::Null), value })
    }
}

#[derive(Debug)]
struct AvroConverter {
    registry: Registry,
    options: Options,
    /// By topic and address of the schema.
    writers: Cache<(String, usize), Arc<Writer>>,
    readers: Cache<SchemaKey, Arc<Reader>>,
}

impl AvroConverter {
    async fn writer(&self, topic: &str, schema: Option<&Arc<Schema>>) -> Result<Arc<Writer>, DataError> {
        let key = (topic.to_owned(), schema.map_or(0, |schema| Arc::as_ptr(schema) as usize));
        if let Some(writer) = self.writers.get(&key) {
            return Ok(writer);
        }
        let avro = match schema {
            Some(schema) => define(self.options, schema).map_err(unusable)?,
            None => anything().map_err(DataError::needs_operator)?,
        };
        let record = match &avro.root().kind {
            Kind::Named(id) => Some(avro.named_type(*id)),
            _ => None,
        };
        let record = record.filter(|named| matches!(named.definition, Definition::Record { .. }));
        let record = record.map(|named| named.name.to_string());
        let (id, schema_of_id) = self.registry.writer(topic, record.as_deref(), AnySchema::Avro(avro)).await?;
        let AnySchema::Avro(avro) = schema_of_id else {
            return Err(DataError::needs_operator("the latest schema of the subject is not an Avro schema"));
        };
        let writer = Arc::new(Writer { id, avro, _schema: schema.cloned() });
        self.writers.try_put(key, writer.clone(), writer.avro.memory_bytes());
        Ok(writer)
    }

    async fn load_reader(&self, topic: &str, key: SchemaKey) -> Result<Arc<Reader>, DataError> {
        let AnySchema::Avro(avro) = self.registry.reader(&key, SchemaType::Avro).await? else {
            return Err(unusable(format!("schema {} is not an Avro schema", key.id)));
        };
        let reader = Arc::new(match self.registry.target.as_ref().filter(|_| !is_anything(&avro)) {
            None => Reader::new(self.options, avro).map_err(unusable)?,
            Some(target) => {
                let (mut schema, needs_renames) =
                    Adopter::project(self.options, &avro, target, &Renames::default()).map_err(unusable)?;
                if needs_renames {
                    let renames = self.registry.renames(topic, key.id).await?;
                    (schema, _) = Adopter::project(self.options, &avro, target, &renames).map_err(unusable)?;
                }
                Reader { avro, schema: Some(schema.into()) }
            }
        });
        let bytes = reader.avro.memory_bytes() + reader.schema.as_deref().map_or(0, memory_bytes);
        self.readers.try_put(key, reader.clone(), bytes);
        Ok(reader)
    }
}

impl Format for AvroConverter {
    async fn write(&self, topic: &str, data: &Data) -> Result<Option<Vec<u8>>, DataError> {
        if data.value == Value::Null {
            return match &data.schema {
                Some(schema) if !schema.is_optional => Err(unusable("a required value is null")),
                _ => Ok(None),
            };
        }
        let writer = self.writer(topic, data.schema.as_ref()).await?;
        let root = writer.avro.root();
        let values = ValueWriter { options: self.options, avro: &writer.avro };
        // Bytes alone have no length before them.
        if let (Kind::Primitive(Primitive::Bytes), Value::Bytes(bytes)) = (&root.kind, &data.value) {
            let rescaled = values.rescaled(root, data.schema.as_deref(), bytes).map_err(unusable)?;
            return Ok(Some(framed(writer.id, rescaled.as_deref().unwrap_or(bytes))));
        }
        let json = values.value(root, data.schema.as_deref(), &data.value).map_err(unusable)?;
        encode(&writer.avro, &json).map(|bytes| Some(framed(writer.id, &bytes))).map_err(unusable)
    }

    async fn read(&self, topic: &str, headers: &Headers, bytes: &[u8]) -> Result<Data, DataError> {
        let (key, data) = self.registry.unframed(topic, headers, bytes).await?;
        let reader = match self.readers.get(&key) {
            Some(reader) => reader,
            None => Box::pin(self.load_reader(topic, key)).await?,
        };
        let root = reader.avro.root();
        if root.kind == Kind::Primitive(Primitive::Bytes) {
            return Ok(Data { schema: reader.schema.clone(), value: Value::Bytes(data.to_vec().into()) });
        }
        reader.read(&mut &*data).map_err(unusable)
    }
}
