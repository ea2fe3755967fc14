//! Entries of a stream as records. A consumer group in Redis remembers which are acknowledged.
//!
//! ```text
//!   own entries without acknowledgment ──┐
//!   new entries ─────────────────────────┴──> topic ──settled──> XACK
//! ```

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use futures_util::FutureExt as _;
use ottla_connect_api::DataError;
use ottla_connect_api::connector::{OffsetReader, SourceKey};
use ottla_connect_api::data::{Data, Field, Record, Schema, Type, Value};
use ottla_env::time;
use ottla_schemas::json::Json;

use super::abandoned::{adopt, before_pending};
use super::connection::{Reply, error};
use super::nodes::Nodes;
use super::session::{End, Session, reconnect};
use super::settings::StreamSettings;
use super::text::{BINARY, is_text, refuse};
use super::trimming::Trimming;
use crate::capture_task::Output;
use crate::warnings;

/// The member of stored positions with the id of an entry.
const OFFSET: &str = "offset";
/// The field of stored offsets with the name of the stream. The Java connector does not write it.
pub(super) const NAME: &str = "stream";
/// The field of stored offsets with the number of the database. The Java connector does not write it.
pub(super) const DATABASE: &str = "database";
/// The field of stored offsets with the consumer group.
const GROUP: &str = "group";
/// The group of an offset that names none, which is the Java connector's default.
const SHARED_GROUP: &str = "kafka-consumer-group";

/// An entry of a stream. Without fields, it was deleted before it was acknowledged.
#[derive(Debug, PartialEq, Eq)]
struct Entry {
    id: String,
    fields: Option<Vec<(String, String)>>,
    bytes: usize,
    /// Why a record cannot hold the fields.
    fault: Option<&'static str>,
}

/// Reads a stream for the worker.
struct Reader {
    settings: StreamSettings,
    nodes: Nodes,
    output: Output,
    schemas: Schemas,
    /// The ids of entries that are not acknowledged, in the order in which the worker gets them.
    under_way: VecDeque<String>,
    /// The last id that was acknowledged.
    acknowledged: String,
    /// The other group that the stored offset is from, until the connector's own group exists.
    previous_group: Option<String>,
}

struct Schemas {
    key: Arc<Schema>,
    value: Arc<Schema>,
}

impl Schemas {
    fn new() -> Self {
        let text = || Arc::new(Schema::new(Type::String));
        let field = |name: &str, schema| Field { name: name.to_owned(), schema };
        let body = Arc::new(Schema::new(Type::Map(text(), text())));
        let fields = vec![field("id", text()), field("body", body), field("stream", text())];
        let value = Schema::new(Type::Struct(fields)).named("com.redis.kafka.connect.stream.Value");
        Self { key: text(), value: Arc::new(value) }
    }
}

/// Reads entries until the worker wants no more.
pub(super) async fn run(
    mut settings: StreamSettings,
    offsets: Arc<dyn OffsetReader>,
    output: Output,
) -> Result<(), DataError> {
    let position = offsets.offset(&SourceKey::new()).await?.unwrap_or_default();
    let mut previous_group = None;
    if let Some(Json::String(id)) = position.get(OFFSET) {
        let group = position.get(GROUP).and_then(Json::as_str).unwrap_or(SHARED_GROUP);
        previous_group = (settings.is_default_group && group != settings.group).then(|| group.to_owned());
        if settings.is_alone() || previous_group.is_some() {
            settings.start.clone_from(id);
        }
    }
    let nodes = Nodes::new(settings.access.clone(), output.guard());
    let (under_way, acknowledged) = Default::default();
    reconnect(Reader { nodes, settings, output, schemas: Schemas::new(), under_way, acknowledged, previous_group })
        .await
}

impl Session for Reader {
    fn output(&self) -> &Output {
        &self.output
    }

    async fn read(&mut self, has_read: &mut bool) -> Result<End, End> {
        self.nodes.forget();
        self.create_group().await?;
        if self.settings.waits_for_topic {
            if self.settings.is_first()
                && let Err(error) = adopt(&mut self.nodes, &self.settings).await
            {
                if error.is_retriable() {
                    return Err(error.into());
                }
                tracing::warn!(%error, "cannot list the pending entries of earlier tasks");
                warnings::REDIS_PENDING.report(&self.settings.stream);
            }
            // After a lost connection, the group has entries that are on their way.
            let known = self.under_way.iter().cloned().collect();
            let mut after = "0".to_owned();
            while let Some(last) = self.pass_on(&after, &known).await? {
                (after, *has_read) = (last, true);
            }
        }
        let mut trimming = Trimming::new();
        loop {
            self.acknowledge().await?;
            if self.output.closed().now_or_never().is_some() {
                return Ok(End::Closed);
            }
            trimming.check(&mut self.nodes, &self.settings).await?;
            *has_read |= self.pass_on(">", &BTreeSet::new()).await?.is_some();
            self.output.health.working();
        }
    }
}

impl Reader {
    async fn create_group(&mut self) -> Result<(), DataError> {
        if let Some(previous) = &self.previous_group {
            // The stored offset is that of one task. Others may not have written all entries before it.
            self.settings.start = before_pending(&mut self.nodes, &self.settings, previous).await?;
            self.previous_group = None;
        }
        let StreamSettings { stream, group, start, .. } = &self.settings;
        let words = ["XGROUP", "CREATE", stream, group, start, "MKSTREAM"].map(str::as_bytes);
        match self.nodes.reply(stream, &words).await? {
            Reply::ServerError(error) if error.code() == "BUSYGROUP" => Ok(()),
            reply => error(&reply).map_or(Ok(()), |error| Err(self.nodes.refusal(error))),
        }
    }

    /// Passes on the next entries but the known ones: new ones after `>`, else the own ones after an id that are not
    /// acknowledged. Returns the id of the last one.
    async fn pass_on(&mut self, after: &str, known: &BTreeSet<String>) -> Result<Option<String>, End> {
        let settings = &self.settings;
        let (count, block) = (settings.batch_size.to_string(), settings.block.as_millis().to_string());
        let mut words =
            vec!["XREADGROUP", "GROUP", &settings.group, &settings.consumer, "COUNT", &count, "BLOCK", &block];
        words.extend((!settings.waits_for_topic).then_some("NOACK"));
        words.extend(["STREAMS", &settings.stream, after]);
        let reply =
            self.nodes.run(&self.settings.stream, &words.into_iter().map(str::as_bytes).collect::<Vec<_>>()).await?;
        let entries =
            entries(reply).ok_or_else(|| DataError::needs_operator("the server's reply contains no entry list"))?;
        let last = entries.last().map(|entry| entry.id.clone());
        for entry in entries.into_iter().filter(|entry| !known.contains(&entry.id)) {
            self.push(entry).await?;
        }
        self.output.send().await?;
        Ok(last)
    }

    async fn push(&mut self, Entry { id, fields, bytes, fault }: Entry) -> Result<(), End> {
        let database = self.settings.access.database.to_string();
        let position =
            [(OFFSET, &id), (NAME, &self.settings.stream), (DATABASE, &database), (GROUP, &self.settings.group)];
        let position: SourceKey = position.map(|(name, value)| (name.to_owned(), Json::String(value.clone()))).into();
        if self.settings.waits_for_topic {
            self.under_way.push_back(id.clone());
        }
        let Some(fields) = fields else {
            tracing::warn!(
                id,
                stream = self.settings.stream,
                "an entry was deleted before it was written to the topic"
            );
            warnings::REDIS_DELETED.report(&self.settings.stream);
            return Ok(());
        };
        if let Some(fault) = fault {
            self.output.send().await?;
            let refused =
                refuse(&format!("entry {id} of stream {} {fault}", self.settings.stream), self.settings.is_tolerant);
            refused.inspect_err(|_| self.output.need_user())?;
            return Ok(self.output.pass(position).await?);
        }
        let text = Value::String;
        let body = fields.into_iter().map(|(name, value)| (text(name), text(value))).collect();
        let value = Value::Struct(vec![text(id.clone()), Value::Map(body), text(self.settings.stream.clone())]);
        let record = Record {
            topic: self.settings.topic.clone(),
            partition: None,
            key: Data { schema: Some(Arc::clone(&self.schemas.key)), value: text(id) },
            value: Data { schema: Some(Arc::clone(&self.schemas.value)), value },
            timestamp_ms: Some(time::wall_clock_ms()),
            headers: Vec::new(),
        };
        Ok(self.output.push_with(record, position, bytes).await?)
    }

    /// Acknowledges the entries that are in their topic or were skipped.
    async fn acknowledge(&mut self) -> Result<(), DataError> {
        let settled = match self.output.settled().borrow().as_ref().and_then(|position| position.get(OFFSET)) {
            Some(Json::String(id)) if *id != self.acknowledged => id.clone(),
            _ => return Ok(()),
        };
        let Some(last) = self.under_way.iter().position(|id| *id == settled) else { return Ok(()) };
        let mut words = vec![&b"XACK"[..], self.settings.stream.as_bytes(), self.settings.group.as_bytes()];
        words.extend(self.under_way.iter().take(last + 1).map(String::as_bytes));
        self.nodes.run(&self.settings.stream, &words).await?;
        self.under_way.drain(..=last);
        self.acknowledged = settled;
        Ok(())
    }
}

/// The entries of the only stream in a reply. `None` if it is no such reply.
fn entries(reply: Reply) -> Option<Vec<Entry>> {
    let streams = match reply {
        Reply::Nil => return Some(Vec::new()),
        Reply::Array(streams) => streams,
        _ => return None,
    };
    let mut all = Vec::new();
    for stream in streams {
        let Reply::Array(stream) = stream else { return None };
        let Ok([_, Reply::Array(entries)]) = <[Reply; 2]>::try_from(stream) else { return None };
        for entry in entries {
            all.push(self::entry(entry)?);
        }
    }
    Some(all)
}

fn entry(reply: Reply) -> Option<Entry> {
    let Reply::Array(parts) = reply else { return None };
    let Ok([Reply::BulkString(id), fields]) = <[Reply; 2]>::try_from(parts) else { return None };
    let id = String::from_utf8_lossy(&id).into_owned();
    let is_text = is_text(&fields);
    let fields = match fields {
        Reply::Nil => return Some(Entry { id, fields: None, bytes: 0, fault: None }),
        Reply::Array(fields) => fields,
        _ => return None,
    };
    let texts: Vec<String> =
        fields
            .into_iter()
            .map(|field| {
                if let Reply::BulkString(text) = field {
                    Some(String::from_utf8_lossy(&text).into_owned())
                } else {
                    None
                }
            })
            .collect::<Option<_>>()?;
    let bytes = texts.iter().map(String::len).sum();
    let mut texts = texts.into_iter();
    let fields: Vec<(String, String)> = std::iter::from_fn(|| texts.next().zip(texts.next())).collect();
    let names: BTreeSet<&String> = fields.iter().map(|(name, _)| name).collect();
    let fault = if is_text {
        (names.len() < fields.len()).then_some("has several fields with the same name")
    } else {
        Some(BINARY)
    };
    Some(Entry { id, fields: Some(fields), bytes, fault })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_are_read_with_deleted_ones() {
        let text = |text: &'static str| Reply::BulkString(text.into());
        let fields = Reply::Array(["a", "1", "b", "2", "a", "3"].map(text).into());
        let both = vec![Reply::Array(vec![text("1-0"), fields]), Reply::Array(vec![text("2-0"), Reply::Nil])];
        let reply = Reply::Array(vec![Reply::Array(vec![text("s"), Reply::Array(both)])]);
        let fields = [("a", "1"), ("b", "2"), ("a", "3")].map(|(name, value)| (name.to_owned(), value.to_owned()));
        let expected = vec![
            Entry {
                id: "1-0".to_owned(),
                fields: Some(fields.into()),
                bytes: 6,
                fault: Some("has several fields with the same name"),
            },
            Entry { id: "2-0".to_owned(), fields: None, bytes: 0, fault: None },
        ];
        assert_eq!(entries(reply), Some(expected));
        assert_eq!(entries(Reply::Nil), Some(Vec::new()));
        assert_eq!(entries(Reply::Array(vec![text("s")])), None);
    }
}
