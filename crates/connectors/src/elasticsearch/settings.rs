//! [`Settings`]: what the properties of either connector ask for.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ottla_connect_api::config::{Config, ConfigKey, InvalidConfig};

use super::DocumentSink;
use super::access::Access;
use super::properties as keys;

/// The property of all connectors that says whether records may fail.
const TOLERANCE: &str = "errors.tolerance";

/// What the properties of either connector ask for.
#[derive(Debug, Clone)]
pub(super) struct Settings {
    pub(super) access: Access,
    pub(super) batches: Batches,
    pub(super) target: Target,
    pub(super) documents: Documents,
    /// Records that no document can be made of.
    pub(super) on_invalid: OnRefusal,
    /// Documents that the nodes refuse.
    pub(super) on_malformed: OnRefusal,
    /// Records whose version conflict is not a redelivery. `None` fails the task.
    pub(super) on_conflict: Option<OnRefusal>,
}

/// How records are gathered for requests.
#[derive(Debug, Clone)]
pub(super) struct Batches {
    pub(super) max_records: usize,
    pub(super) max_bytes: usize,
    pub(super) max_in_flight: usize,
    pub(super) max_buffered: usize,
    pub(super) linger: Duration,
    pub(super) flush_timeout: Duration,
}

/// What documents are written to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Target {
    /// An index for each topic.
    Index,
    /// A data stream for each topic.
    Stream {
        /// The name, in which `${topic}` stands for the topic.
        name: String,
        /// The index template to create, if the nodes have none for the stream.
        template: Option<Template>,
    },
    /// Existing indexes, aliases or data streams, by topic.
    Existing { resources: BTreeMap<String, String>, are_streams: bool },
}

/// The index template of data streams.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Template {
    /// By default each stream has its own.
    pub(super) name: Option<String>,
    /// The field with the time of a document.
    pub(super) timestamp: String,
}

/// How records become documents.
#[derive(Debug, Clone)]
pub(super) struct Documents {
    pub(super) on_null: OnNull,
    pub(super) updates: bool,
    /// The ids of documents where keys are ignored.
    pub(super) id_without_key: Id,
    ignores_key: Topics,
    ignores_schema: Topics,
    pub(super) compact_maps: bool,
    /// The header with the version. By default the partition and the offset determine it.
    pub(super) version_header: Option<String>,
    pub(super) routing: Routing,
    /// If documents need `@timestamp`: the fields of which the first present one gives it. Without any, a document that
    /// lacks it gets the record's timestamp.
    pub(super) timestamp_fields: Option<Vec<String>>,
}

/// All topics, or some.
#[derive(Debug, Clone)]
struct Topics {
    all: bool,
    some: BTreeSet<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum OnNull {
    Ignore,
    Delete,
    Fail,
}

/// What happens to a record that cannot be written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum OnRefusal {
    /// The task skips it.
    Ignore,
    /// The task logs and skips it.
    Warn,
    /// The worker skips it or fails the task, as `errors.tolerance` says.
    Report,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Id {
    /// The nodes choose one.
    Generated,
    Key,
    /// Topic, partition and offset.
    Place,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Routing {
    None,
    Key,
    /// A JSON pointer into the document.
    Value(String),
}

impl Documents {
    /// The ids of a topic's documents.
    pub(super) fn id(&self, topic: &str) -> Id {
        if self.ignores_key.has(topic) { self.id_without_key } else { Id::Key }
    }

    pub(super) fn ignores_schema(&self, topic: &str) -> bool {
        self.ignores_schema.has(topic)
    }
}

impl Topics {
    fn has(&self, topic: &str) -> bool {
        self.all || self.some.contains(topic)
    }
}

impl Target {
    pub(super) fn is_stream(&self) -> bool {
        matches!(self, Self::Stream { .. } | Self::Existing { are_streams: true, .. })
    }
}

/// A choice of a property, in lower case.
fn choice(config: &Config, key: &ConfigKey) -> Result<String, InvalidConfig> {
    Ok(config.string(key)?.to_ascii_lowercase())
}

fn millis(config: &Config, key: &ConfigKey) -> Result<Duration, InvalidConfig> {
    Ok(Duration::from_millis(config.long(key)?.unsigned_abs()))
}

fn size(config: &Config, key: &ConfigKey) -> Result<usize, InvalidConfig> {
    Ok(usize::try_from(config.int(key)?).unwrap_or(1).max(1))
}

impl Settings {
    pub(super) fn new(sink: DocumentSink, config: &Config) -> Result<Self, InvalidConfig> {
        let settings = if sink == DocumentSink::Elasticsearch { elasticsearch(config)? } else { opensearch(config)? };
        settings.contradiction(config).map_or(Ok(settings), Err)
    }

    fn contradiction(&self, config: &Config) -> Option<InvalidConfig> {
        let Self { documents, target, .. } = self;
        if target.is_stream() && documents.updates {
            let names = [keys::WRITE_METHOD, keys::INDEX_WRITE_METHOD];
            let given = names.iter().find(|key| config.is_set(key)).unwrap_or(&keys::WRITE_METHOD);
            return Some(config.invalid(given, "data streams do not support updates"));
        }
        if documents.updates && documents.ignores_key.all && documents.id_without_key != Id::Key {
            return Some(config.invalid(&keys::KEY_IGNORE, "updates require the record key to identify the document"));
        }
        None
    }
}

fn batches(config: &Config) -> Result<Batches, InvalidConfig> {
    Ok(Batches {
        max_records: size(config, &keys::BATCH_SIZE)?,
        max_bytes: usize::try_from(config.long(&keys::BULK_SIZE)?).unwrap_or(usize::MAX),
        max_in_flight: size(config, &keys::IN_FLIGHT)?,
        max_buffered: size(config, &keys::BUFFERED)?,
        linger: millis(config, &keys::LINGER)?,
        flush_timeout: millis(config, &keys::FLUSH_TIMEOUT)?,
    })
}

fn topics(config: &Config, all: &ConfigKey, some: &ConfigKey) -> Result<Topics, InvalidConfig> {
    Ok(Topics { all: config.boolean(all)?, some: config.list(some)?.into_iter().collect() })
}

fn on_null(config: &Config) -> Result<OnNull, InvalidConfig> {
    Ok(match choice(config, &keys::NULL_VALUES)?.as_str() {
        "ignore" => OnNull::Ignore,
        "delete" => OnNull::Delete,
        _ => OnNull::Fail,
    })
}

fn on_refusal(config: &Config, key: &ConfigKey) -> Result<OnRefusal, InvalidConfig> {
    Ok(match choice(config, key)?.as_str() {
        "ignore" => OnRefusal::Ignore,
        "warn" => OnRefusal::Warn,
        _ => OnRefusal::Report,
    })
}

fn on_conflict(config: &Config) -> Result<Option<OnRefusal>, InvalidConfig> {
    (choice(config, &keys::CONFLICTS)? != "fail").then(|| on_refusal(config, &keys::CONFLICTS)).transpose()
}

fn on_invalid(config: &Config) -> Result<OnRefusal, InvalidConfig> {
    Ok(if config.boolean(&keys::DROP_INVALID)? { OnRefusal::Warn } else { OnRefusal::Report })
}

/// The existing resource of each topic.
fn resources(config: &Config, key: &ConfigKey) -> Result<BTreeMap<String, String>, InvalidConfig> {
    let mut resources = BTreeMap::new();
    for pair in config.list(key)? {
        let parts = pair.split_once(':').map(|(topic, resource)| (topic.trim(), resource.trim()));
        let (topic, resource) = parts
            .filter(|(topic, resource)| !topic.is_empty() && !resource.is_empty() && !resource.contains(':'))
            .ok_or_else(|| config.invalid(key, "each entry must have the form TOPIC:RESOURCE"))?;
        if resources.values().any(|known| known == resource)
            || resources.insert(topic.to_owned(), resource.to_owned()).is_some()
        {
            return Err(config.invalid(key, format!("{pair} repeats a topic or a resource")));
        }
    }
    if resources.is_empty() { Err(config.invalid(key, "the property is required")) } else { Ok(resources) }
}

fn optional(text: String) -> Option<String> {
    Some(text).filter(|text| !text.is_empty())
}

fn elasticsearch(config: &Config) -> Result<Settings, InvalidConfig> {
    let is_tolerant = config.0.get(TOLERANCE).is_some_and(|all| all.trim().eq_ignore_ascii_case("all"));
    let usage = choice(config, &keys::RESOURCE_USAGE)?;
    let stream_type = choice(config, &keys::STREAM_TYPE)?;
    let dataset = config.string(&keys::STREAM_DATASET)?;
    if dataset.is_empty() != (stream_type == "none") {
        return Err(
            config.invalid(&keys::STREAM_DATASET, "data streams require both data.stream.type and data.stream.dataset")
        );
    }
    let target = match usage.as_str() {
        "disabled" if dataset.is_empty() => Target::Index,
        "disabled" => {
            let name = format!("{stream_type}-{dataset}-{}", config.string(&keys::STREAM_NAMESPACE)?);
            Target::Stream { name, template: None }
        }
        _ if !dataset.is_empty() => {
            let cause = "data stream names have no effect on existing resources";
            return Err(config.invalid(&keys::STREAM_DATASET, cause));
        }
        usage => Target::Existing {
            resources: resources(config, &keys::RESOURCES)?,
            are_streams: usage.ends_with("datastream"),
        },
    };
    let fields = config.list(&keys::STREAM_TIMESTAMPS)?;
    if !fields.is_empty() && !target.is_stream() {
        return Err(config.invalid(&keys::STREAM_TIMESTAMPS, "@timestamp applies only to data streams"));
    }
    let updates = choice(config, &keys::WRITE_METHOD)? == "upsert";
    let generates_ids = config.boolean(&keys::GENERATED_IDS)? && !updates;
    let mut ignores_key = topics(config, &keys::KEY_IGNORE, &keys::TOPIC_KEY_IGNORE)?;
    ignores_key.all |= generates_ids;
    // With a dead letter queue, it gets the documents that are ignored.
    let on_malformed = if is_tolerant { OnRefusal::Report } else { on_refusal(config, &keys::MALFORMED)? };
    Ok(Settings {
        access: Access::new(config, keys::ELASTICSEARCH_SSL, choice(config, &keys::SECURITY_PROTOCOL)? == "ssl")?,
        batches: batches(config)?,
        documents: Documents {
            on_null: on_null(config)?,
            updates,
            id_without_key: if generates_ids { Id::Generated } else { Id::Place },
            ignores_key,
            ignores_schema: topics(config, &keys::SCHEMA_IGNORE, &keys::TOPIC_SCHEMA_IGNORE)?,
            compact_maps: config.boolean(&keys::COMPACT_MAPS)?,
            version_header: optional(config.string(&keys::VERSION_HEADER)?),
            routing: Routing::None,
            timestamp_fields: target.is_stream().then_some(fields),
        },
        target,
        on_invalid: on_invalid(config)?,
        on_malformed,
        on_conflict: on_conflict(config)?,
    })
}

fn opensearch(config: &Config) -> Result<Settings, InvalidConfig> {
    let existing = choice(config, &keys::EXISTING_TYPE)?;
    let target = if existing != "none" {
        Target::Existing { resources: resources(config, &keys::EXISTING)?, are_streams: existing == "data_stream" }
    } else if config.boolean(&keys::STREAMS)? {
        let prefix = optional(config.string(&keys::STREAM_PREFIX)?);
        let name = optional(config.string(&keys::STREAM_TEMPLATE)?);
        let template = Template { name, timestamp: config.string(&keys::STREAM_TIMESTAMP)? };
        Target::Stream {
            name: prefix.map_or_else(|| "${topic}".to_owned(), |prefix| format!("{prefix}-${{topic}}")),
            template: Some(template),
        }
    } else {
        Target::Index
    };
    let routing = match choice(config, &keys::ROUTING)?.as_str() {
        "key" => Routing::Key,
        "value" => match config.string(&keys::ROUTING_PATH)? {
            path if path.starts_with('/') => Routing::Value(path),
            _ => return Err(config.invalid(&keys::ROUTING_PATH, "a JSON pointer must start with a slash")),
        },
        _ => Routing::None,
    };
    // A document with another field for its time needs no @timestamp.
    let has_timestamp = config.string(&keys::STREAM_TIMESTAMP)? == "@timestamp";
    let timestamp_fields = (target.is_stream() && has_timestamp).then(Vec::new);
    Ok(Settings {
        access: Access::new(config, keys::OPENSEARCH_SSL, true)?,
        batches: batches(config)?,
        documents: Documents {
            on_null: on_null(config)?,
            updates: choice(config, &keys::INDEX_WRITE_METHOD)? == "upsert",
            id_without_key: match choice(config, &keys::ID_STRATEGY)?.as_str() {
                "none" => Id::Generated,
                "record.key" => Id::Key,
                _ => Id::Place,
            },
            ignores_key: topics(config, &keys::KEY_IGNORE, &keys::TOPIC_KEY_IGNORE)?,
            ignores_schema: topics(config, &keys::SCHEMA_IGNORE, &keys::TOPIC_SCHEMA_IGNORE)?,
            compact_maps: config.boolean(&keys::COMPACT_MAPS)?,
            version_header: None,
            routing,
            timestamp_fields,
        },
        target,
        on_invalid: on_invalid(config)?,
        on_malformed: on_refusal(config, &keys::OPENSEARCH_MALFORMED)?,
        on_conflict: on_conflict(config)?,
    })
}
