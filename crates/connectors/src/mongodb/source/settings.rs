//! [`Settings`]: what the properties ask for.

use std::time::Duration;

use ottla_connect_api::config::{Config, ConfigKey, InvalidConfig};
use ottla_connect_api::connector::SourceKey;
use ottla_pattern::Budget;
use ottla_pattern::java::Pattern;
use ottla_schemas::json::Json;

use super::avro::adopt;
use super::format::Format;
use super::properties as keys;
use super::topic::Topics;
use crate::mongodb::bson::{Bson, Document, Style, Timestamp};
use crate::mongodb::client::Access;
use crate::mongodb::properties::{TOLERANCE, Tolerance};

/// The schema of an event.
const EVENT: &str = include_str!("event.avsc");
/// The schema of a key with the resume token.
const KEY: &str = r#"{"type": "record", "name": "keySchema", "fields": [{"name": "_id", "type": "string"}]}"#;
/// The events of an answer, if the configuration leaves their number open. The server would send 16 MiB.
const BATCH: i32 = 1_000;
/// The topic of skipped events, as sinks have it.
const DEAD_LETTERS: &str = "errors.deadletterqueue.topic.name";

/// What the properties ask for.
#[derive(Debug, Clone)]
pub(super) struct Settings {
    pub(super) access: Access,
    /// The database; `None` for all.
    pub(super) database: Option<String>,
    pub(super) collection: Option<String>,
    pub(super) stages: Vec<Bson>,
    /// What `$changeStream` has beside the position.
    pub(super) stream: Document,
    pub(super) collation: Option<Document>,
    /// The most events of an answer.
    pub(super) batch: i32,
    pub(super) max_batch: usize,
    pub(super) wait: Duration,
    pub(super) start: Start,
    pub(super) records: Records,
    /// Interval and topic of heartbeats.
    pub(super) heartbeat: Option<(Duration, String)>,
    pub(super) partition: SourceKey,
    /// Whether events that cannot be published, and positions that are lost, are skipped.
    pub(super) is_tolerant: bool,
}

/// How events become records.
#[derive(Debug, Clone)]
pub(super) struct Records {
    pub(super) topics: Topics,
    pub(super) key: Format,
    /// Whether keys have the whole event, of which their schema chooses.
    pub(super) key_of_event: bool,
    pub(super) value: Format,
    pub(super) document_only: bool,
    pub(super) tombstones: bool,
    pub(super) document_key: bool,
    /// The topic of events that cannot be published.
    pub(super) dead_letters: Option<String>,
}

/// Where a connector without a position begins.
#[derive(Debug, Clone)]
pub(super) enum Start {
    Latest,
    At(Timestamp),
    Copy(Existing),
}

/// What is copied.
#[derive(Debug, Clone)]
pub(super) struct Existing {
    pub(super) stages: Vec<Bson>,
    pub(super) names: Option<Box<Pattern>>,
    pub(super) uses_disk: bool,
}

fn optional(text: String) -> Option<String> {
    Some(text).filter(|text| !text.is_empty())
}

/// The stages of a pipeline in JSON. Backslashes that JSON does not know stand for themselves.
fn stages(config: &Config, key: &ConfigKey) -> Result<Vec<Bson>, InvalidConfig> {
    let text = config.string(key)?;
    if text.is_empty() {
        return Ok(Vec::new());
    }
    let value = Bson::from_json(&text).or_else(|_| Bson::from_json(&text.replace('\\', "\\\\")));
    match value {
        Ok(Bson::Array(stages)) if stages.iter().all(|stage| stage.as_document().is_some()) => Ok(stages),
        Ok(_) => Err(config.invalid(key, "a pipeline must be a list of documents")),
        Err(error) => Err(config.invalid(key, error.to_string())),
    }
}

/// The name of a choice as the server writes it; `None` for its default.
fn choice(config: &Config, key: &ConfigKey) -> Result<Option<&'static str>, InvalidConfig> {
    let text = config.string(key)?;
    let names = ["updateLookup", "whenAvailable", "required", "off"];
    Ok(names.into_iter().find(|name| name.eq_ignore_ascii_case(&text)))
}

/// The property with the newer name, if it is given, or else the older one.
fn newest<'k>(config: &Config, new: &'k ConfigKey, old: &'k ConfigKey) -> &'k ConfigKey {
    if config.is_set(new) { new } else { old }
}

fn start(config: &Config) -> Result<Start, InvalidConfig> {
    let mode = config.string(&keys::STARTUP)?.to_ascii_lowercase();
    let copies = mode == "copy_existing" || mode.is_empty() && config.boolean(&keys::OLD_COPY)?;
    if copies {
        let names = config.string(newest(config, &keys::COPY_NAMES, &keys::OLD_COPY_NAMES))?;
        let regex = |text: String| {
            Pattern::new(&text, &mut Budget::of_property())
                .map(Box::new)
                .map_err(|error| config.invalid(&keys::COPY_NAMES, error.to_string()))
        };
        return Ok(Start::Copy(Existing {
            stages: stages(config, newest(config, &keys::COPY_PIPELINE, &keys::OLD_COPY_PIPELINE))?,
            names: optional(names).map(regex).transpose()?,
            uses_disk: config.boolean(newest(config, &keys::COPY_ON_DISK, &keys::OLD_COPY_ON_DISK))?,
        }));
    }
    let at = config.string(&keys::START_AT)?;
    if mode != "timestamp" || at.is_empty() {
        return Ok(Start::Latest);
    }
    let seconds = at.parse().ok().or_else(|| match Bson::date_of(&at)? {
        Bson::DateTime(ms) => u32::try_from(ms.div_euclid(1_000)).ok(),
        _ => None,
    });
    match (seconds, Bson::from_json(&at)) {
        (Some(seconds), _) => Ok(Start::At(Timestamp { seconds, increment: 0 })),
        (None, Ok(Bson::Timestamp(timestamp))) => Ok(Start::At(timestamp)),
        _ => Err(config.invalid(&keys::START_AT, "not a timestamp in any of the three supported formats")),
    }
}

fn formats(config: &Config) -> Result<(Format, Format), InvalidConfig> {
    let class = config.string(&keys::FORMATTER)?;
    let style = match class.strip_prefix("com.mongodb.kafka.connect.source.json.formatter.") {
        Some("DefaultJson") => Style::Legacy,
        Some("ExtendedJson") => Style::Canonical,
        Some("SimplifiedJson") => Style::Simplified,
        _ => {
            let cause = "Java classes cannot be loaded: DefaultJson, ExtendedJson and SimplifiedJson are built in";
            return Err(config.invalid(&keys::FORMATTER, cause));
        }
    };
    let format = |kind: &ConfigKey, schema: &ConfigKey, default: &str, infers: bool| {
        Ok::<_, InvalidConfig>(match config.string(kind)?.to_ascii_lowercase().as_str() {
            "bson" => Format::bson(),
            "schema" if infers => Format::Inferred(Vec::new(), style),
            "schema" => {
                let text = optional(config.string(schema)?).unwrap_or_else(|| default.to_owned());
                let schema = adopt(&text).map_err(|error| config.invalid(schema, error.message))?;
                Format::Struct(schema.into(), style)
            }
            _ => Format::json(style),
        })
    };
    let key = format(&keys::KEY_FORMAT, &keys::KEY_SCHEMA, KEY, false)?;
    Ok((key, format(&keys::VALUE_FORMAT, &keys::VALUE_SCHEMA, EVENT, config.boolean(&keys::INFERS)?)?))
}

fn records(config: &Config) -> Result<Records, InvalidConfig> {
    if config.get(&keys::TOPIC_MAPPER) != keys::TOPIC_MAPPER.default {
        let cause = "Java classes cannot be loaded: use topic.namespace.map, or the RegexRouter transformation";
        return Err(config.invalid(&keys::TOPIC_MAPPER, cause));
    }
    let topics = Topics::new(&config.string(&keys::TOPICS)?);
    let mut topics = topics.map_err(|cause| config.invalid(&keys::TOPICS, cause))?;
    topics.separator = config.string(&keys::SEPARATOR)?;
    topics.prefix = config.string(&keys::PREFIX)?;
    topics.suffix = config.string(&keys::SUFFIX)?;
    let (key, value) = formats(config)?;
    let document_only = config.boolean(&keys::DOCUMENT_ONLY)?;
    let dead_letters = optional(config.string(&keys::DEAD_LETTERS)?)
        .or_else(|| config.0.get(DEAD_LETTERS).cloned().and_then(optional));
    Ok(Records {
        topics,
        key_of_event: matches!(key, Format::Struct(..)),
        key,
        value,
        document_only,
        tombstones: document_only && config.boolean(&keys::TOMBSTONES)?,
        document_key: config.boolean(&keys::DOCUMENT_KEY)?,
        dead_letters: dead_letters.filter(|topic| !topic.trim().is_empty()),
    })
}

impl Settings {
    pub(super) fn new(config: &Config) -> Result<Self, InvalidConfig> {
        let access = Access::new(config)?;
        let (database, collection) = (config.string(&keys::DATABASE)?, config.string(&keys::COLLECTION)?);
        if database.is_empty() && !collection.is_empty() {
            return Err(config.invalid(&keys::COLLECTION, "it requires the property database"));
        }
        let records = records(config)?;
        let mut stream = Document::default();
        let after = if records.document_only { Some("updateLookup") } else { choice(config, &keys::AFTER)? };
        for (name, value) in [("fullDocument", after), ("fullDocumentBeforeChange", choice(config, &keys::BEFORE)?)] {
            if let Some(value) = value {
                stream.set(name, value);
            }
        }
        if config.boolean(&keys::EXPANDED)? {
            stream.set("showExpandedEvents", true);
        }
        let collation = optional(config.string(&keys::COLLATION)?).map(|text| Document::from_json(&text)).transpose();
        let heartbeat = config.long(&keys::HEARTBEAT)?.unsigned_abs();
        let heartbeat_topic = config.string(&keys::HEARTBEAT_TOPIC)?;
        let is_tolerant = match Tolerance::new(config, &keys::TOLERANCE)? {
            Tolerance::Worker => config.0.get(TOLERANCE).is_some_and(|all| all.trim().eq_ignore_ascii_case("all")),
            own => own == Tolerance::All,
        };
        let name = optional(config.string(&keys::PARTITION)?).unwrap_or_else(|| {
            let collection = if collection.is_empty() { String::new() } else { format!(".{collection}") };
            let scheme = if access.address.is_srv { "mongodb+srv" } else { "mongodb" };
            format!("{scheme}://{}/{database}{collection}", access.address.names.join(","))
        });
        Ok(Self {
            access,
            database: optional(database),
            collection: optional(collection),
            stages: stages(config, &keys::PIPELINE)?,
            stream,
            collation: collation.map_err(|error| config.invalid(&keys::COLLATION, error.to_string()))?,
            batch: Some(config.int(&keys::BATCH)?).filter(|batch| *batch > 0).unwrap_or(BATCH),
            max_batch: usize::try_from(config.int(&keys::MAX_BATCH)?).unwrap_or(1).max(1),
            wait: Duration::from_millis(config.long(&keys::WAIT)?.unsigned_abs()),
            start: start(config)?,
            records,
            heartbeat: (heartbeat > 0).then(|| (Duration::from_millis(heartbeat), heartbeat_topic)),
            partition: [("ns".to_owned(), Json::String(name))].into(),
            is_tolerant,
        })
    }
}
