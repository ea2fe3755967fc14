//! [`JsonConverter`]: JSON with a schema around it, or without.

mod branch;
mod described;
mod dialect;
mod digits;
mod keys;
mod node;
mod read;
mod schema;
mod write;

use std::collections::HashMap;
use std::sync::Arc;

pub(super) use branch::Unions;
pub(super) use dialect::{ADDITIONAL, Dialect, OMITTED, ONE_OF, UNDECLARED};
pub(super) use node::parse_json;
use ottla_env::cache::Cache;
pub(super) use read::{Registered, ValueReader};
pub(super) use write::ValueWriter;

use self::keys::Keys;
use self::node::Node;
use super::class::{ConverterClass, Role};
use crate::capture::row_schema;
use crate::config::{Config, ConfigKey, ConfigType, Importance, Valid};
use crate::data::{Data, Schema, Value};
use crate::{Converter, DataError, Work};

/// The room that a value gets after its schema, before it needs more.
const VALUE_BYTES: usize = 1 << 10;
/// A schema with a longer text is not cached.
const MAX_CACHED_TEXT: usize = 1 << 16;

const fn key(
    name: &'static str,
    kind: ConfigType,
    default: &'static str,
    valid: Valid,
    doc: &'static str,
) -> ConfigKey {
    ConfigKey { name, kind, default: Some(default), valid, importance: Importance::High, doc }
}

const ENABLE: ConfigKey = key(
    "schemas.enable",
    ConfigType::Boolean,
    "true",
    Valid::Any,
    "Whether each value includes its schema: {\"schema\": …, \"payload\": …}.",
);
const CACHE_SIZE: ConfigKey = key(
    "schemas.cache.size",
    ConfigType::Int,
    "1000",
    Valid::Any,
    "The maximum number of schemas that the converter caches.",
);
const CONTENT: ConfigKey = key(
    "schema.content",
    ConfigType::String,
    "",
    Valid::Any,
    "The schema of all records that are read. If set, records must be JSON without an embedded schema.",
);
const DECIMAL_FORMAT: ConfigKey = ConfigKey {
    importance: Importance::Low,
    ..key(
        "decimal.format",
        ConfigType::String,
        "BASE64",
        Valid::OneOf(&["BASE64", "NUMERIC", "STRING"]),
        "Whether decimal numbers are written as bytes in base64, as numbers, or as strings, which requires schemas.enable=false.",
    )
};
const REPLACE_NULL: ConfigKey = ConfigKey {
    importance: Importance::Low,
    ..key(
        "replace.null.with.default",
        ConfigType::Boolean,
        "false",
        Valid::Any,
        "Whether the null of an optional field is replaced with the field's default value.",
    )
};
const ALLOW_LOSS: ConfigKey = ConfigKey {
    name: "allow.lossy.conversions",
    doc: "Whether a number without a schema is rounded if a double cannot hold its digits, instead of being rejected.",
    ..REPLACE_NULL
};

const SCHEMA_HEADER: ConfigKey = ConfigKey {
    name: "row.schema.header",
    doc: "Whether a change event without a schema has the types of its row in the header __ottla.schema, which SQL needs.",
    ..REPLACE_NULL
};

pub(super) static CLASS: ConverterClass = ConverterClass {
    name: "org.apache.kafka.connect.json.JsonConverter",
    properties: &[ENABLE, CACHE_SIZE, CONTENT, DECIMAL_FORMAT, REPLACE_NULL, ALLOW_LOSS, SCHEMA_HEADER],
    uses_registry: false,
    make: |config, role, _| Ok(Arc::new(JsonConverter { role: Some(role), ..JsonConverter::new(config)? })),
};

/// A schema whose values were written, with its text and the names of its fields.
#[derive(Debug)]
struct Known {
    /// It keeps its address as long as it is here.
    _schema: Arc<Schema>,
    /// Of the whole schema, or of the part that a header describes.
    text: String,
    keys: Option<Keys>,
}

/// JSON with a schema around it, or without.
#[derive(Debug)]
pub struct JsonConverter {
    has_schemas: bool,
    describes_rows: bool,
    rounds: bool,
    /// `None` inside a connector.
    role: Option<Role>,
    /// `schema.content`.
    content: Option<Arc<Schema>>,
    writer: ValueWriter,
    reader: ValueReader,
    max_cached: usize,
    /// The schemas of texts that were read.
    schemas: Cache<Box<str>, Option<Arc<Schema>>>,
    /// The schemas that were written, by address.
    written: Cache<usize, Arc<Known>>,
}

impl JsonConverter {
    /// Makes a converter.
    ///
    /// # Errors
    /// When the configuration is not valid.
    pub fn new(config: &Config) -> Result<Self, DataError> {
        let null_is_default = config.boolean(&REPLACE_NULL)?;
        let reader = ValueReader { dialect: Dialect::Kafka, null_is_default };
        let content = config.string(&CONTENT)?;
        let content = if content.is_empty() { None } else { schema::read(reader, &parse_json(&content)?)? };
        let format = config.string(&DECIMAL_FORMAT)?;
        let [numeric_decimals, string_decimals] = ["NUMERIC", "STRING"].map(|name| format.eq_ignore_ascii_case(name));
        if string_decimals && config.boolean(&ENABLE)? {
            // With a schema, readers take a string for Base64.
            return Err(DataError::new("decimal.format=STRING requires schemas.enable=false"));
        }
        let max_cached = usize::try_from(config.int(&CACHE_SIZE)?).unwrap_or_default();
        let max_bytes = max_cached.saturating_mul(MAX_CACHED_TEXT);
        Ok(Self {
            rounds: config.boolean(&ALLOW_LOSS)?,
            role: None,
            has_schemas: config.boolean(&ENABLE)?,
            describes_rows: config.boolean(&SCHEMA_HEADER)? && !config.boolean(&ENABLE)?,
            content,
            writer: ValueWriter { dialect: Dialect::Kafka, null_is_default, numeric_decimals, string_decimals },
            reader,
            max_cached,
            schemas: Cache::new(max_bytes, max_cached),
            written: Cache::new(max_bytes, max_cached),
        })
    }

    /// The JSON of data, as [`Converter::to_bytes`] returns it.
    ///
    /// # Errors
    /// When the value does not fit its schema, or is nested too deeply.
    pub fn write(&self, data: &Data) -> Result<Option<Vec<u8>>, DataError> {
        let (mut out, mut known) = (String::new(), None);
        match &data.schema {
            None if data.value == Value::Null => return Ok(None),
            _ if !self.has_schemas => {}
            None => out.push_str("{\"schema\":null,\"payload\":"),
            Some(schema) => {
                let known = known.insert(self.known(schema)?);
                out.reserve(known.text.len() + VALUE_BYTES);
                out.push_str("{\"schema\":");
                out.push_str(&known.text);
                out.push_str(",\"payload\":");
            }
        }
        let keys = known.as_ref().and_then(|known| known.keys.as_ref());
        self.writer.with_keys(&mut out, (data.schema.as_deref(), keys), &data.value, 0)?;
        if self.has_schemas {
            out.push('}');
        }
        Ok(Some(out.into_bytes()))
    }

    fn known(&self, schema: &Arc<Schema>) -> Result<Arc<Known>, DataError> {
        let address = Arc::as_ptr(schema) as usize;
        if let Some(known) = self.written.get(&address) {
            return Ok(known);
        }
        let mut text = String::new();
        let described = self.describes_rows.then(|| described::event(schema, self.writer.string_decimals));
        schema::write(self.writer, &mut text, described.as_ref().unwrap_or(schema), None, 0)?;
        let known = Arc::new(Known { _schema: Arc::clone(schema), text, keys: Keys::new(schema, 0) });
        self.remember(&self.written, address, Arc::clone(&known), known.text.len());
        Ok(known)
    }

    /// The data of a change event without a schema, given its [header](crate::capture::SCHEMA_HEADER).
    ///
    /// # Errors
    /// When the header is no schema, or the bytes do not fit it.
    #[doc(hidden)]
    pub fn read_described(&self, header: &[u8], bytes: &[u8]) -> Result<Data, DataError> {
        let schema = str::from_utf8(header).ok().and_then(|text| text.strip_prefix(described::PREFIX));
        let schema = self.schema(schema.ok_or_else(|| DataError::new("the header is not a schema"))?)?;
        let text = str::from_utf8(bytes).map_err(|_| DataError::new("the data is not valid UTF-8"))?;
        self.data(schema, Some(&parse_json(text)?))
    }

    /// The data of JSON, as [`Converter::to_data`] returns it.
    ///
    /// # Errors
    /// When the bytes are no such JSON.
    pub fn read(&self, bytes: &[u8]) -> Result<Data, DataError> {
        let text = std::str::from_utf8(bytes).map_err(|_| DataError::new("the data is not valid UTF-8"))?;
        let text = text.strip_prefix('\u{feff}').unwrap_or(text);
        let (schema, payload) = match &self.content {
            _ if !self.has_schemas => (None, text),
            Some(schema) => (Some(schema.clone()), text),
            None => {
                if let Some((schema, node)) = self.known_envelope(text) {
                    return self.data(schema, Some(&node));
                }
                let (schema, payload) = envelope(text)?;
                (self.schema(schema)?, payload)
            }
        };
        if schema.is_none()
            && let Some(value) = node::direct::read(payload)
        {
            return Ok(Data { schema, value });
        }
        let is_null = !self.has_schemas && payload.trim().is_empty();
        let node = if is_null { None } else { Some(parse_json(payload)?) };
        self.data(schema, node.as_ref())
    }

    fn data(&self, schema: Option<Arc<Schema>>, node: Option<&Node<'_>>) -> Result<Data, DataError> {
        node.filter(|_| schema.is_none() && !self.rounds).map_or(Ok(()), |node| digits::check(node, self.role))?;
        let value = self.reader.value(schema.as_deref(), node)?;
        Ok(Data { schema, value })
    }

    /// The parts of an envelope in the form that converters write, if its schema is cached. The schema is not scanned:
    /// a cached text is one JSON value, so the split is correct if the payload is one too.
    fn known_envelope<'t>(&self, text: &'t str) -> Option<(Option<Arc<Schema>>, Node<'t>)> {
        let (schema, payload) = text.strip_prefix("{\"schema\":")?.strip_suffix('}')?.rsplit_once(",\"payload\":")?;
        Some((self.schemas.get(schema)?, parse_json(payload).ok()?))
    }

    fn schema(&self, text: &str) -> Result<Option<Arc<Schema>>, DataError> {
        if let Some(schema) = self.schemas.get(text) {
            return Ok(schema);
        }
        let schema = schema::read(self.reader, &parse_json(text)?)?;
        self.remember(&self.schemas, text.into(), schema.clone(), text.len());
        Ok(schema)
    }

    /// Caches a schema whose text has this length, unless it is large.
    fn remember<K: std::hash::Hash + Eq, V: Clone>(&self, cache: &Cache<K, V>, key: K, value: V, length: usize) {
        if length <= MAX_CACHED_TEXT && self.max_cached > 0 {
            cache.put(key, value, length);
        }
    }
}

/// The texts of schema and value.
fn envelope(text: &str) -> Result<(&str, &str), DataError> {
    let members: HashMap<_, _> = node::members(text).unwrap_or_default().into_iter().collect();
    let parts = members.get("schema").zip(members.get("payload")).filter(|_| members.len() == 2);
    parts.map(|(schema, payload)| (*schema, *payload)).ok_or_else(|| {
        DataError::new(
            "the data is not an object with schema and payload fields; set schemas.enable to false for JSON without a schema",
        )
    })
}

impl Converter for JsonConverter {
    fn to_bytes<'a>(&'a self, _: &'a str, data: &'a Data) -> Work<'a, Result<Option<Vec<u8>>, DataError>> {
        Box::pin(std::future::ready(self.write(data)))
    }

    fn bytes_now(&self, data: &Data) -> Option<Result<Option<Vec<u8>>, DataError>> {
        Some(self.write(data))
    }

    fn schema_header(&self, value: &Data) -> Result<Option<String>, DataError> {
        let event = value.schema.as_ref().filter(|schema| self.describes_rows && row_schema(schema).is_some());
        event.map(|schema| Ok([described::PREFIX, &self.known(schema)?.text].concat())).transpose()
    }

    fn to_data<'a>(&'a self, _: &'a str, bytes: Option<&'a [u8]>) -> Work<'a, Result<Data, DataError>> {
        Box::pin(std::future::ready(bytes.map_or(Ok(Data::NULL), |bytes| self.read(bytes))))
    }

    fn data_now(&self, bytes: Option<&[u8]>) -> Option<Result<Data, DataError>> {
        Some(bytes.map_or(Ok(Data::NULL), |bytes| self.read(bytes)))
    }
}
