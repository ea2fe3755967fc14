//! [`Decoder`]: decodes keys, values and headers of records.
//!
//! ```text
//!   an internal topic ── the definitions of its records ────┐
//!   a schema id, before the data or in a header ── Schemas ─┴──> Tree
//!   other data ──> text, else bytes
//! ```

use std::borrow::Cow;
use std::sync::Arc;

use bytes::Bytes;
use ottla_client::ConsumerRecord;
use ottla_protocol::hex;
use serde_json::{Value, json};

use crate::framing::{Located, SchemaId, SchemaKey, Side, verified_schema_of};
use crate::internal::InternalTopic;
use crate::schemas::{EVICTED, MAX_ATTEMPTS, Schemas};
use crate::tree::Tree;

/// Content of a key, a value or a header.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Content {
    /// Null.
    Null,
    /// Data that a schema or the definition of an internal topic has decoded.
    Tree(Tree),
    /// Text, which may be JSON.
    Text(String),
    /// Other bytes.
    Bytes(Bytes),
}

/// A decoded key, value or header.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Part {
    /// The content.
    pub content: Content,
    /// The schema id before the data or in a header.
    pub schema: Option<SchemaId>,
    /// Why the data was not decoded.
    pub problem: Option<String>,
}

/// A record whose parts are decoded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Decoded {
    /// The key.
    pub key: Part,
    /// The value.
    pub value: Part,
    /// Names and values of the headers.
    pub headers: Vec<(String, Part)>,
}

/// The parts of a record before they are copied.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Raw<'r, H> {
    pub(crate) key: Option<&'r [u8]>,
    pub(crate) value: Option<&'r [u8]>,
    pub(crate) headers: H,
}

/// Decodes records. Clones share their cached schemas.
#[derive(Debug, Clone, Default)]
pub struct Decoder {
    schemas: Option<Arc<Schemas>>,
}

impl Decoder {
    /// A decoder with the schemas of a registry, if there is one.
    #[must_use]
    pub fn new(schemas: Option<Arc<Schemas>>) -> Self {
        Self { schemas }
    }

    /// The schemas.
    #[must_use]
    pub fn schemas(&self) -> Option<&Schemas> {
        self.schemas.as_deref()
    }

    /// Whether the records of a topic have definitions of their own, as those of `__consumer_offsets`.
    #[must_use]
    pub fn is_internal(topic: &str) -> bool {
        InternalTopic::named(topic).is_some()
    }

    /// Decodes a record. It requests missing schemas from the registry.
    pub async fn decode(&self, record: &ConsumerRecord) -> Decoded {
        let headers = record.headers.iter().map(|(name, value)| {
            let part = value.as_ref().map_or(Part::plain(Content::Null), |value| Part::plain(content(value)));
            (String::from_utf8_lossy(name).into_owned(), part)
        });
        Decoded {
            key: self.part(record, Side::Key).await,
            value: self.part(record, Side::Value).await,
            headers: headers.collect(),
        }
    }

    /// Decodes a key or a value. It requests a missing schema from the registry.
    pub async fn part(&self, record: &ConsumerRecord, side: Side) -> Part {
        let part = self.load_part(record, side).await;
        if let (Some(cause), Some(_), Some(_)) = (&part.problem, part.schema, &self.schemas)
            && let Some(diagnostics) = ottla_env::diagnostic::Diagnostics::current()
        {
            diagnostics.report("not_decoded", side.name(), |first| {
                let (side, tp, offset) = (side.name(), record.topic_partition(), record.offset);
                first.with_message(format!(
                    "some {side}s are shown undecoded, first at offset {offset} of {tp}: {cause}"
                ))
            });
        }
        part
    }

    async fn load_part(&self, record: &ConsumerRecord, side: Side) -> Part {
        let headers = record.headers.iter().map(|(name, value)| (&**name, value.as_deref()));
        let raw = Raw { key: record.key.as_deref(), value: record.value.as_deref(), headers };
        for _ in 0..MAX_ATTEMPTS {
            match self.known_part(&record.topic, side, raw.clone()) {
                Ok(part) => return part,
                // The next iteration finds the schema or the failure in the cache.
                Err(missing) => match &self.schemas {
                    Some(schemas) => {
                        if let Err(cause) = schemas.format_of(&missing).await
                            && schemas.known(&missing).is_none()
                        {
                            return Part { schema: Some(missing.id), problem: Some(cause), ..raw.plain(side) };
                        }
                    }
                    None => return raw.plain(side),
                },
            }
        }
        Part { problem: Some(EVICTED.to_owned()), ..raw.plain(side) }
    }

    /// The schema ID and the data of a key or value. The error is a header's schema that is not in the cache.
    pub(crate) fn locate<'r>(
        &self,
        topic: &str,
        side: Side,
        bytes: &'r [u8],
        headers: impl Iterator<Item = (&'r [u8], Option<&'r [u8]>)>,
    ) -> Result<Option<Located<'r>>, SchemaKey> {
        let describes = |id| {
            let key = SchemaKey::new(id, topic, side);
            self.schemas().map_or(Ok(true), |schemas| schemas.describes(&key, bytes).ok_or(key))
        };
        verified_schema_of(side, bytes, headers, describes)
    }

    /// Decodes a key or a value without waiting.
    ///
    /// # Errors
    /// When the schema is not in the cache. Returns its id.
    pub(crate) fn known_part<'r, H>(&self, topic: &str, side: Side, raw: Raw<'r, H>) -> Result<Part, SchemaKey>
    where
        H: Iterator<Item = (&'r [u8], Option<&'r [u8]>)> + Clone,
    {
        let Some(bytes) = raw.side(side) else { return Ok(Part::plain(Content::Null)) };
        if let Some(internal) = InternalTopic::named(topic) {
            let read = if side == Side::Key { internal.key(bytes) } else { internal.value(raw.key, bytes) };
            return Ok(match read {
                Ok(tree) => Part::plain(Content::Tree(tree)),
                Err(cause) => Part { problem: Some(cause), ..raw.plain(side) },
            });
        }
        let Some((id, data)) = self.locate(topic, side, bytes, raw.headers.clone())? else {
            return Ok(raw.plain(side));
        };
        // Numbers of eight bytes begin like data with the id 0, which no registry gives.
        if id == SchemaId::Id(0) {
            return Ok(raw.plain(side));
        }
        let key = SchemaKey::new(id, topic, side);
        let decoded = match &self.schemas {
            Some(schemas) => schemas.known(&key).ok_or(key)?.and_then(|format| format.decode(&data)),
            None => Err("no schema registry is configured".to_owned()),
        };
        Ok(match decoded {
            Ok(tree) => Part { content: Content::Tree(tree), schema: Some(id), problem: None },
            Err(cause) => Part { schema: Some(id), problem: Some(cause), ..raw.plain(side) },
        })
    }
}

impl<'r, H> Raw<'r, H> {
    pub(crate) fn side(&self, side: Side) -> Option<&'r [u8]> {
        if side == Side::Key { self.key } else { self.value }
    }

    /// The part without a schema.
    fn plain(&self, side: Side) -> Part {
        Part::plain(self.side(side).map_or(Content::Null, content))
    }
}

/// Text or bytes.
pub(crate) fn content(bytes: &[u8]) -> Content {
    let Ok(text) = std::str::from_utf8(bytes) else { return Content::Bytes(Bytes::copy_from_slice(bytes)) };
    // Text may contain escape characters, because log lines have colours.
    let is_foreign = |byte: &u8| byte.is_ascii_control() && !matches!(byte, b'\t' | b'\n' | b'\r' | 0x1b);
    // A loop without an early exit compiles to SIMD instructions.
    let has_control = bytes.iter().fold(false, |any, byte| any | (*byte < b' ') | (*byte == 0x7f));
    match has_control && bytes.iter().any(is_foreign) {
        true => Content::Bytes(Bytes::copy_from_slice(bytes)),
        false => Content::Text(text.to_owned()),
    }
}

impl Part {
    fn plain(content: Content) -> Self {
        Self { content, schema: None, problem: None }
    }

    /// The part as one text: compact JSON, the text itself, or hexadecimal digits after `0x`. `None` for null.
    #[must_use]
    pub fn text(&self) -> Option<String> {
        match &self.content {
            Content::Null => None,
            Content::Tree(tree) => Some(tree.to_string()),
            Content::Text(text) => Some(text.clone()),
            Content::Bytes(bytes) => Some(format!("0x{}", hex::encode(bytes))),
        }
    }

    /// The value as a tree: data of a schema, or JSON. `None` for other text, for bytes and for null.
    #[must_use]
    pub fn tree(&self) -> Option<Cow<'_, Tree>> {
        self.tree_with(None)
    }

    /// As [`Self::tree`], but a JSON object may lack all members but one.
    pub(crate) fn tree_with(&self, member: Option<&str>) -> Option<Cow<'_, Tree>> {
        match &self.content {
            Content::Tree(tree) => Some(Cow::Borrowed(tree)),
            Content::Text(text) => {
                let text = text.strip_prefix('\u{feff}').unwrap_or(text);
                match (text.trim_start().as_bytes().first()?, member) {
                    (b'{', Some(name)) => Tree::parse_member(text, name),
                    (b'{' | b'[', _) => Tree::parse(text).ok(),
                    _ => None,
                }
                .map(Cow::Owned)
            }
            _ => None,
        }
    }

    /// The number in four or eight bytes, as Java's serializers write it.
    #[must_use]
    pub fn number(&self) -> Option<i64> {
        let Content::Bytes(bytes) = &self.content else { return None };
        match bytes.len() {
            4 => bytes.first_chunk().map(|bytes| i32::from_be_bytes(*bytes).into()),
            8 => bytes.first_chunk().map(|bytes| i64::from_be_bytes(*bytes)),
            _ => None,
        }
    }

    /// `{"text": …}` or `{"hex": …}`, with the schema or what is wrong with it. Null for null. It has the first `most`
    /// bytes, and the size if that is not all.
    #[must_use]
    pub fn to_json(&self, most: usize) -> Value {
        let cut = |text: &str| match text.len() > most {
            true => {
                let shown = text.get(..text.floor_char_boundary(most)).unwrap_or_default();
                json!({ "text": shown, "size": text.len() })
            }
            false => json!({ "text": text }),
        };
        let mut shown = match &self.content {
            Content::Null => return Value::Null,
            Content::Tree(tree) => cut(&tree.to_string()),
            Content::Text(text) => cut(text),
            Content::Bytes(bytes) if bytes.len() > most => {
                json!({ "hex": hex::encode(bytes.get(..most).unwrap_or_default()), "size": bytes.len() })
            }
            Content::Bytes(bytes) => json!({ "hex": hex::encode(bytes) }),
        };
        if let Some(number) = self.number() {
            // JavaScript would round long numbers.
            shown["number"] = json!(number.to_string());
        }
        match self.schema {
            Some(SchemaId::Id(id)) => shown["schema_id"] = json!(id),
            Some(guid @ SchemaId::Guid(_)) => shown["schema_guid"] = json!(guid.to_string()),
            None => {}
        }
        if let Some(problem) = &self.problem {
            shown["schema_error"] = json!(problem);
        }
        shown
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(bytes: &'static [u8], most: usize) -> Value {
        Part::plain(content(bytes)).to_json(most)
    }

    #[test]
    fn bytes_are_text_where_they_can_be() {
        assert_eq!(Part::plain(Content::Null).to_json(9), Value::Null);
        assert_eq!(shown("<b>é\t\u{1b}[1m".as_bytes(), 99), json!({ "text": "<b>é\t\u{1b}[1m" }));
        assert_eq!(shown(&[0xff, 0], 9), json!({ "hex": "ff00" }));
        assert_eq!(shown(&[0, 1], 1), json!({ "hex": "00", "size": 2 }), "control characters are no text");
        assert_eq!(shown("aé".as_bytes(), 2), json!({ "text": "a", "size": 3 }), "the cut is between characters");
        assert_eq!(shown(&[0, 0, 0, 0, 0, 0, 0, 42], 9), json!({ "hex": "000000000000002a", "number": "42" }));
    }
}
