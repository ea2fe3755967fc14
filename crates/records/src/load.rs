//! [`Loader`]: makes records of saved JSON lines, for the command line and the console.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_client::admin::ConfigResource;
use ottla_client::{Admin, ErrorCode, ProducerConfig, ProducerRecord};
use ottla_config::text;
use ottla_env::time;
use ottla_protocol::compression::Compression;
use ottla_protocol::messages::create_topics_request::{CreatableTopic, CreateTopicsRequest};
use ottla_protocol::{hex, record_batch, varint};

use crate::avro::branches;
use crate::file::{self, Header, attribute};
use crate::framing::{join, schema_of, verified_schema_of};
use crate::{Decoder, Encoded, Error, Format, NewRecord, SchemaId, Side, Tree};

/// Timeout for reading the configuration of a topic.
const CONFIG_TIMEOUT: Duration = Duration::from_secs(2);

/// The record of a line.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Loaded {
    pub record: NewRecord,
    /// The saved timestamp, if timestamps are kept.
    pub timestamp_ms: Option<i64>,
    /// The topic and partition that the record was saved from, and its offset there.
    pub origin: Option<((String, i64), i64)>,
    /// See [`Encoded::ambiguity`].
    pub ambiguity: Option<String>,
}

/// Makes records of saved lines.
#[derive(Debug)]
pub struct Loader {
    decoder: Decoder,
    keeps_timestamps: bool,
    /// The number of partitions of the target topic, if partitions are kept.
    partitions: Option<usize>,
}

impl Loader {
    #[must_use]
    pub fn new(decoder: Decoder, keeps_timestamps: bool) -> Self {
        Self { decoder, keeps_timestamps, partitions: None }
    }

    /// Keeps the saved partitions, which `topic` must have.
    pub async fn keep_partitions(&mut self, admin: &Admin, topic: &str) -> Result<(), Error> {
        self.partitions = Some(crate::topic::view(admin, topic).await?.partitions.len());
        Ok(())
    }

    /// Reads a line that is not blank.
    pub async fn read(&self, line: &[u8]) -> Result<Loaded, String> {
        let line = &match text::utf_8(line) {
            Ok(line) => file::parse(line)?,
            Err(error) => binary_kcat_line(line).ok_or_else(|| error.to_string())?,
        };
        let number = |name: &str| line.get(name)?.scalar()?.parse::<i64>().ok();
        let topic = line.get("topic").and_then(Tree::scalar).unwrap_or_default().to_owned();
        let mut loaded =
            Loaded { origin: Some(topic).zip(number("partition")).zip(number("offset")), ..Loaded::default() };
        if self.keeps_timestamps {
            let saved = number("timestamp_ms").or(number("ts"));
            loaded.timestamp_ms = Some(saved.ok_or("timestamp_ms is missing or not an integer")?);
        }
        if let Some(count) = self.partitions {
            let saved = number("partition").ok_or("partition is missing or not an integer")?;
            let existing = i32::try_from(saved).ok().filter(|_| (0..count as i64).contains(&saved));
            loaded.record.partition = Some(existing.ok_or_else(|| format!("the topic has no partition {saved}"))?);
        }
        loaded.record.headers = file::headers(line)?;
        for (side, bytes) in [(Side::Key, &mut loaded.record.key), (Side::Value, &mut loaded.record.value)] {
            let part = self.part(line, side, &loaded.record.headers).await;
            if let Some(encoded) = part.map_err(|cause| format!("{}: {cause}", side.name()))? {
                *bytes = Some(encoded.bytes);
                loaded.ambiguity = loaded.ambiguity.or(encoded.ambiguity);
            }
        }
        Ok(loaded)
    }

    async fn part(&self, line: &Tree, side: Side, headers: &[Header]) -> Result<Option<Encoded>, String> {
        let Some(id) = file::schema_id(line, side)? else {
            return Ok(file::plain_bytes(file::member(line, side))?.map(Encoded::exact));
        };
        let schemas = self.decoder.schemas().ok_or("no schema registry is configured (--schema-registry)")?;
        // The ID belongs to the context of the topic from which the record was saved.
        let topic = line.get("topic").and_then(Tree::scalar).unwrap_or_default();
        let key = if topic.is_empty() { id.into() } else { crate::framing::SchemaKey::new(id, topic, side) };
        let format = schemas.format_of(&key).await?;
        schemas.check_rules(&key).await?;
        with_schema(line, side, headers, id, &format)
    }
}

/// The limits of a producer and a topic for the size of a record.
#[derive(Debug)]
pub struct SizeLimits {
    request: usize,
    buffer: usize,
    /// The topic's limit, or why it cannot be checked.
    batch: Result<usize, &'static str>,
    /// Whether the topic is known to be compacted.
    pub(crate) is_compacted: bool,
}

impl SizeLimits {
    /// The topic's limit is omitted if it cannot be read, or if the producer compresses. A missing topic has the limit
    /// with which it would be created.
    pub async fn new(admin: &Admin, topic: &str, config: &ProducerConfig) -> Self {
        let entries =
            time::timeout(CONFIG_TIMEOUT, topic_config(admin, topic)).await.ok().flatten().unwrap_or_default();
        let is_compacted = entries.get("cleanup.policy").is_some_and(|policy| policy.contains("compact"));
        let limit = entries.get("max.message.bytes").and_then(|bytes| bytes.parse::<usize>().ok());
        let batch = match config.compression {
            Compression::None => limit.ok_or("the topic's configuration could not be read"),
            _ => Err("it applies to the compressed records"),
        };
        Self { request: config.max_request_size, buffer: config.buffer_memory, batch, is_compacted }
    }

    /// A warning if [`Self::check`] omits the topic's limit.
    pub fn warning(&self) -> Option<String> {
        let cause = self.batch.err()?;
        Some(format!(
            "warning: max.message.bytes was not checked, because {cause}; the broker can still reject a record"
        ))
    }

    /// Checks a record as the producer does, and as the broker does for a batch of this record alone.
    pub fn check(&self, key: Option<&[u8]>, value: Option<&[u8]>, headers: &[Header]) -> Result<(), String> {
        let headers: Vec<_> = headers.iter().map(|(name, value)| (name.as_str(), value.as_deref())).collect();
        let estimate = ProducerRecord { key, value, headers: &headers, ..ProducerRecord::default() }.size_at_most();
        let with_length = |bytes: usize| varint::len(bytes as i64) + bytes;
        let parts = headers.iter().flat_map(|(name, value)| [Some(name.as_bytes()), *value]).chain([key, value]);
        let parts: usize = parts.map(|part| with_length(part.map_or(0, <[u8]>::len))).sum();
        // The attributes, the timestamp delta and the offset delta take one byte each.
        let batch = record_batch::HEADER_BYTES + with_length(3 + varint::len(headers.len() as i64) + parts);
        for (property, limit, bytes) in [
            ("max.request.size", self.request, estimate),
            ("buffer.memory", self.buffer, estimate),
            ("max.message.bytes", self.batch.unwrap_or(usize::MAX), batch),
        ] {
            if bytes > limit {
                return Err(format!("the record is {bytes} bytes, but {property} is {limit}"));
            }
        }
        Ok(())
    }
}

/// The configuration of a topic, whether or not it exists yet.
async fn topic_config(admin: &Admin, topic: &str) -> Option<BTreeMap<String, String>> {
    match crate::topic::view(admin, topic).await.err() {
        None => {
            let entries = admin.describe_configs(&ConfigResource::Topic(topic.to_owned())).await.ok()?;
            Some(entries.into_iter().filter_map(|entry| Some((entry.name, entry.value?))).collect())
        }
        Some(Error::Client(error)) if error.code() == Some(ErrorCode::UnknownTopicOrPartition) => {
            new_topic_config(admin, topic).await
        }
        Some(_) => None,
    }
}

/// The configuration that a new topic would get. Unlike reading a broker's, this needs no permission on the cluster.
async fn new_topic_config(admin: &Admin, name: &str) -> Option<BTreeMap<String, String>> {
    let topic = CreatableTopic { name, num_partitions: -1, replication_factor: -1, ..Default::default() };
    let timeout_ms = CONFIG_TIMEOUT.as_millis() as i32;
    let request = CreateTopicsRequest { topics: vec![topic], timeout_ms, validate_only: true, ..Default::default() };
    let connection = admin.cluster().any_broker().await.ok()?;
    let response = connection.send(&request).await.ok()?;
    let decoded = response.decode().ok()?;
    let entries = decoded.topics.first()?.configs.as_ref()?;
    Some(entries.iter().filter_map(|entry| Some((entry.name.to_owned(), entry.value?.to_owned()))).collect())
}

/// Describes a value that fits the first Protobuf message of its schema, if it also fits another.
fn ambiguous_message(format: &Format, value: &Tree, side: Side) -> Option<String> {
    let mut messages = format.messages().into_iter();
    let first = messages.next()?;
    let other = messages.find(|name| format.encode_as(value, Some(name)).is_ok())?;
    Some(format!("the {0} matches both {first} and {other}: specify its message type in {0}_message", side.name()))
}

/// The saved bytes if they still decode to what the line shows, or else the encoded JSON.
fn with_schema(
    line: &Tree,
    side: Side,
    headers: &[Header],
    id: SchemaId,
    format: &Format,
) -> Result<Option<Encoded>, String> {
    let (name, value) = (side.name(), file::member(line, side));
    let headers = || headers.iter().map(|(name, value)| (name.as_bytes(), value.as_deref()));
    let message = attribute(line, side, "message").map(|message| message.scalar().unwrap_or_default());
    let listed = match attribute(line, side, "branches") {
        Some(Tree::Object(listed)) => listed.as_slice(),
        Some(_) => return Err(format!("{name}_branches is not an object")),
        None => &[],
    };
    let digits = |digits: &Tree| digits.scalar().and_then(hex::decode).ok_or(format!("{name}_hex is not hexadecimal"));
    let saved = attribute(line, side, "hex").map(digits).transpose()?;
    let mut original = None;
    let located = saved.as_deref().and_then(|saved| {
        // Earlier releases saved what the header's schema decoded, even if the header was stale.
        let is_shown = || format.decode(saved).is_ok_and(|decoded| decoded == *value);
        let describes = |of| Ok::<_, ()>(of == id && (format.is_avro_value(saved) || is_shown()));
        verified_schema_of(side, saved, headers(), describes).ok()?
    });
    if let Some((_, data)) = located.filter(|(of, _)| *of == id) {
        let decoded =
            format.decode(&data).map_err(|cause| format!("{name}_hex does not match schema {id}: {cause}"))?;
        let of_data = format.message_in(&data);
        if decoded == *value && of_data.as_deref() == message && format.branches_in(&data) == listed {
            return Ok(saved.clone().map(Encoded::exact));
        }
        let is_complete =
            || format.encode_as(&decoded, of_data.as_deref()).is_ok_and(|again| again.bytes.len() >= data.len());
        if of_data.is_some() && *value != Tree::Null && !is_complete() {
            return Err(format!(
                "it was edited and may contain fields that are not in the schema: remove {name}_hex to drop them"
            ));
        }
        original = Some(decoded);
    }
    let named = branches::named(value, original.as_ref().unwrap_or(value), listed);
    let Encoded { bytes, mut ambiguity } = match format.encode_as(&named, message) {
        Ok(Encoded { ambiguity: Some(cause), .. }) if saved.is_some() => return Err(cause),
        Ok(encoded) => encoded,
        // Null is data only if the schema allows it.
        Err(_) if *value == Tree::Null => return Ok(None),
        Err(misfit) => return Err(misfit.to_string()),
    };
    let of_header = schema_of(side, &[], headers());
    if message.is_none() && of_header.is_none() {
        ambiguity = ambiguity.or_else(|| ambiguous_message(format, value, side));
    }
    let bytes = match (of_header, id) {
        (Some((in_header, indexes)), _) => {
            let data = bytes.strip_prefix(&*indexes).filter(|_| in_header == id);
            data.ok_or_else(|| format!("the header {} specifies a different schema or message", side.header()))?
                .to_vec()
        }
        (None, SchemaId::Id(id)) => join(id, &bytes),
        (None, SchemaId::Guid(guid)) => [&[1], &guid[..], &bytes].concat(),
    };
    Ok(Some(Encoded { bytes, ambiguity }))
}

/// Parses a line of `kcat -J` that is not UTF-8: kcat copies binary data into JSON strings byte by byte.
fn binary_kcat_line(line: &[u8]) -> Option<Tree> {
    fn restore(tree: &mut Tree) -> Option<()> {
        match tree {
            Tree::Text(text) => {
                let bytes = text.chars().map(|c| u8::try_from(c).ok()).collect::<Option<Vec<u8>>>()?;
                *tree = match String::from_utf8(bytes) {
                    Ok(text) => Tree::Text(text),
                    Err(error) => Tree::object([("hex", Tree::Text(hex::encode(error.as_bytes())))]),
                };
            }
            Tree::List(elements) => elements.iter_mut().try_for_each(restore)?,
            Tree::Object(_) => return None,
            _ => {}
        }
        Some(())
    }
    let line = file::parse(&line.iter().map(|byte| char::from(*byte)).collect::<String>()).ok()?;
    line.get("payload")?;
    let Tree::Object(mut members) = line else { return None };
    members.iter_mut().try_for_each(|(_, member)| restore(member))?;
    Some(Tree::Object(members))
}
