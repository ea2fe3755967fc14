//! [`Input`]: makes records of the lines of `ottla produce`.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use ottla_client::{Admin, Cluster};
use ottla_config::text;
use ottla_env::diagnostic::Diagnostics;
use ottla_env::time;
use ottla_records::import::Target;
use ottla_records::load::Loader;
use ottla_records::{Decoder, Encoder, Records, SchemaId, Schemas, Side, Text};

use super::{ProduceArgs, hints};
use crate::output;

/// Time to look at the newest records of the topic, for a warning.
const LOOK_PATIENCE: Duration = Duration::from_secs(1);
/// Most partitions whose order is checked.
const MAX_ORIGINS: usize = 100_000;

/// The record of a line.
#[derive(Debug, Default)]
pub(super) struct Line<'l> {
    pub(super) key: Option<Cow<'l, [u8]>>,
    pub(super) value: Option<Cow<'l, [u8]>>,
    pub(super) headers: Vec<(String, Option<Vec<u8>>)>,
    pub(super) partition: Option<i32>,
    pub(super) timestamp_ms: Option<i64>,
}

/// The order of saved records within their partitions.
#[derive(Debug, Default)]
pub(super) struct Order {
    last: BTreeMap<(String, i64), i64>,
    /// Whether an offset was lower than the previous one.
    pub(super) has_descent: bool,
    /// Whether an offset was not lower, or unknown.
    has_other: bool,
}

impl Order {
    fn add(&mut self, origin: Option<((String, i64), i64)>) {
        let origin = origin.filter(|_| self.last.len() < MAX_ORIGINS);
        match origin.map(|(partition, offset)| (self.last.insert(partition, offset), offset)) {
            Some((None, _)) => {}
            Some((Some(last), offset)) if offset < last => self.has_descent = true,
            _ => self.has_other = true,
        }
    }

    pub(super) fn is_newest_first(&self) -> bool {
        self.has_descent && !self.has_other
    }
}

/// Makes records of lines.
#[derive(Debug)]
pub(super) struct Input<'a> {
    args: &'a ProduceArgs,
    key: Encoder,
    value: Encoder,
    loader: Loader,
    pub(super) order: Order,
    diagnostics: Diagnostics,
    /// Whether the first line that is not blank has been read. It can be read twice.
    has_started: bool,
    pub(super) headers: Vec<(String, Option<Vec<u8>>)>,
}

impl<'a> Input<'a> {
    pub(super) async fn new(args: &'a ProduceArgs, cluster: &Cluster) -> anyhow::Result<Self> {
        let url = args.schemas.schema_registry.as_deref();
        let schemas = if args.schemas.schema.is_some() || args.schemas.key_schema.is_some() {
            args.connect.required_schemas(url)?
        } else if args.json {
            args.connect.schemas_or_local(url)?
        } else {
            args.connect.schemas(url)?
        };
        let schemas = schemas.map(Arc::new);
        let subject = |given: &Option<String>, side: Side| match given.as_deref() {
            None => Text::Plain,
            Some("") => Text::Subject(format!("{}-{}", args.topic, side.name())),
            Some(subject) => Text::Subject(subject.to_owned()),
        };
        let (key, value) = (subject(&args.schemas.key_schema, Side::Key), subject(&args.schemas.schema, Side::Value));
        if value == Text::Plain && !args.json {
            warn_of_schema(args, cluster, schemas.clone()).await;
        }
        let mut loader = Loader::new(Decoder::new(schemas.clone()), args.keep_timestamps);
        if args.keep_partitions {
            loader.keep_partitions(&Admin::with_cluster(cluster.clone()), &args.topic).await?;
        }
        Ok(Self {
            args,
            key: Encoder::new(&key, schemas.as_deref()).await?,
            value: Encoder::new(&value, schemas.as_deref()).await?,
            loader,
            order: Order::default(),
            diagnostics: output::diagnostics(),
            has_started: false,
            headers: args
                .headers
                .iter()
                .map(|(name, value)| (name.clone(), Some(value.clone().into_bytes())))
                .collect(),
        })
    }

    /// The formats of keys and values, for a file.
    pub(super) fn targets(&self) -> (Target, Target) {
        let key = Target::new(self.key.clone(), self.args.schemas.key_message.clone());
        (key, Target::new(self.value.clone(), self.args.schemas.message.clone()))
    }

    /// Whether the lines or their values are JSON.
    pub(super) fn is_json(&self) -> bool {
        self.args.json || self.args.schemas.schema.is_some()
    }

    /// Whether a line can be invalid.
    pub(super) fn is_parsed(&self) -> bool {
        self.is_json() || self.args.key_separator.is_some()
    }

    /// Whether a line is blank, and cannot be a record.
    fn skips(&self, line: &[u8]) -> bool {
        self.args.records.is_empty()
            && text::is_blank(line)
            && match &self.args.key_separator {
                Some(separator) => split_once(line, separator.as_bytes()).is_none(),
                None => self.is_json() && !(self.args.null_values && line.is_empty()),
            }
    }

    /// The record of a line, unless the line is skipped. `number` counts lines from 1.
    pub(super) async fn record<'l>(&mut self, number: u64, line: &'l [u8]) -> anyhow::Result<Option<Line<'l>>>
    where
        'a: 'l,
    {
        let place = || format!("line {number}");
        if !self.has_started && !text::is_blank(line) {
            self.has_started = true;
            if let Some(warning) = hints::for_first_line(self.args, number, line) {
                output::note(&format!("warning: {warning}"));
            }
        }
        if self.skips(line) {
            return Ok(None);
        }
        if self.args.json {
            return self.record_of_file(number, line).await.map(Some).with_context(place);
        }
        let (key, value) = match &self.args.key_separator {
            None => (self.args.key.as_ref().map(String::as_bytes), line),
            Some(separator) => {
                let split = split_once(line, separator.as_bytes());
                let (key, value) =
                    split.with_context(|| format!("line {number} has no key separator `{separator}`"))?;
                (Some(key), value)
            }
        };
        let value = (!(self.args.null_values && value.is_empty())).then_some(value);
        let key = key
            .map(|key| self.encoded(number, Side::Key, key).with_context(|| format!("{}: key", place())))
            .transpose()?;
        let value = value.map(|value| self.encoded(number, Side::Value, value).with_context(place)).transpose()?;
        Ok(Some(Line { key, value, headers: self.headers.clone(), ..Line::default() }))
    }

    async fn record_of_file<'l>(&mut self, number: u64, line: &[u8]) -> anyhow::Result<Line<'l>> {
        let loaded = self.loader.read(line).await.map_err(anyhow::Error::msg)?;
        self.order.add(loaded.origin);
        self.warn(number, loaded.ambiguity);
        Ok(Line {
            key: loaded.record.key.map(Cow::Owned),
            value: loaded.record.value.map(Cow::Owned),
            headers: self.headers.iter().cloned().chain(loaded.record.headers).collect(),
            partition: loaded.record.partition,
            timestamp_ms: loaded.timestamp_ms,
        })
    }

    /// The bytes of a key or a value. Without a schema they are those of the line.
    fn encoded<'l>(&self, number: u64, side: Side, bytes: &'l [u8]) -> anyhow::Result<Cow<'l, [u8]>> {
        let (encoder, message) = match side {
            Side::Key => (&self.key, &self.args.schemas.key_message),
            Side::Value => (&self.value, &self.args.schemas.message),
        };
        if matches!(encoder, Encoder::Plain) {
            return Ok(Cow::Borrowed(bytes));
        }
        let encoded = encoder.encode_as(text::utf_8(bytes)?, message.as_deref())?;
        self.warn(number, encoded.ambiguity);
        Ok(Cow::Owned(encoded.bytes))
    }

    /// Reports the first value that fits several union branches or messages.
    fn warn(&self, number: u64, ambiguity: Option<String>) {
        if let Some(cause) = ambiguity {
            self.diagnostics.report("ambiguous_value", "", |first| {
                first.with_message(format!("line {number}: {cause}; the first is used"))
            });
        }
    }
}

/// Prints a warning if the newest records have a schema, because their consumers stop at text. Users without Read on
/// the topic get no warning.
async fn warn_of_schema(args: &ProduceArgs, cluster: &Cluster, schemas: Option<Arc<Schemas>>) {
    let records = Records::new(&Admin::with_cluster(cluster.clone()), Decoder::new(schemas));
    let newest = time::timeout(LOOK_PATIENCE, records.newest_schema(&args.topic, Side::Value)).await;
    let Ok(Ok(Some(schema))) = newest else { return };
    let schema = match schema {
        SchemaId::Id(id) => format!("schema {id}"),
        guid @ SchemaId::Guid(_) => format!("schema {guid}"),
    };
    output::note(&format!(
        "warning: the latest records in {} use {schema}, and consumers that expect it will fail on plain text; use \
         --schema to encode JSON with a schema",
        args.topic
    ));
}

fn split_once<'a>(line: &'a [u8], separator: &[u8]) -> Option<(&'a [u8], &'a [u8])> {
    let at = line.windows(separator.len().max(1)).position(|w| w == separator)?;
    Some((line.get(..at)?, line.get(at + separator.len()..)?))
}

#[cfg(test)]
mod tests {
    use super::split_once;

    #[test]
    fn a_line_is_split_at_the_first_separator() {
        assert_eq!(split_once(b"a:b:c", b":"), Some((&b"a"[..], &b"b:c"[..])));
        assert_eq!(split_once(b"a=>b", b"=>"), Some((&b"a"[..], &b"b"[..])));
        assert_eq!(split_once(b":b", b":"), Some((&b""[..], &b"b"[..])));
        assert_eq!(split_once(b"ab", b":"), None);
        assert_eq!(split_once(b"", b":"), None);
    }
}
