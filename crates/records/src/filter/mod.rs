//! [`Filter`]: selects the records of a search.
//!
//! The filter checks a record in its batch, before the record is copied. Most records are excluded by their bytes
//! alone. Data of a schema is decoded first, because its bytes do not contain numbers and symbols as text.
//!
//! ```text
//!   batch ── may_match: bytes, and schemas that are known ──> few records ── matches: all schemas ──> found
//! ```

mod compare;
mod condition;
mod coverage;
mod dates;
mod needle;
mod parse;
mod shadow;

use std::borrow::Cow;
use std::cell::OnceCell;
use std::sync::Arc;

use memchr::memchr;
use ottla_client::{ConsumerRecord, RecordView};
use ottla_protocol::hex;
use ottla_schemas::SchemaType;

use crate::clock::{self, Scale};
use crate::decoder::{Content, Decoder, Part, Raw, content};
use crate::format::Format;
use crate::framing::{SchemaId, SchemaKey, Side, schema_of};
use crate::internal::InternalTopic;
use crate::schemas::{EVICTED, MAX_ATTEMPTS};
use crate::tree::Tree;
use crate::wording::NUMERIC;
use condition::{Condition, Fields, Path, Root};
pub use coverage::Coverage;
use coverage::{Presence, Undecoded};
pub(crate) use needle::Needle;
use needle::{has_fields, is_json};
pub use parse::InvalidCondition;

/// Data of a schema, without the schema's id.
type Framed<'r> = (Arc<Format>, Cow<'r, [u8]>);

/// Selects the records that fulfil all criteria. Without criteria, it selects every record.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Filter {
    /// The whole key: its text, then the other bytes that are shown as this text.
    key: Option<Vec<Vec<u8>>>,
    /// Text or bytes in the key, the value or a header, in any of these forms.
    part: Option<Vec<Needle>>,
    condition: Option<Condition>,
    /// Texts that the condition requires in the value, and in the key.
    texts: [Vec<Needle>; 2],
    bare_names: Vec<shadow::BareName>,
}

/// Why a text cannot be searched for.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidFilter {
    /// Digits after `0x` that are no bytes.
    #[error("{0} is not hexadecimal")]
    NotHexadecimal(String),
    /// A text that is not a condition.
    #[error(transparent)]
    Condition(#[from] InvalidCondition),
}

/// The bytes of a text. Hexadecimal digits follow `0x`.
fn bytes(text: &str) -> Result<Vec<u8>, InvalidFilter> {
    match text.strip_prefix("0x") {
        Some(digits) => from_hex(digits).ok_or_else(|| InvalidFilter::NotHexadecimal(text.to_owned())),
        None => Ok(text.as_bytes().to_vec()),
    }
}

/// Decodes pairs of digits. Spaces between them are allowed.
pub(crate) fn from_hex(text: &str) -> Option<Vec<u8>> {
    hex::decode(&text.split_whitespace().collect::<String>())
}

/// Adds the values of a field: several if it is one of a list's elements.
fn find(tree: &Tree, names: &[String], is_protobuf: bool, found: &mut Vec<Tree>) {
    let Some((name, rest)) = names.split_first() else { return found.push(tree.clone()) };
    match (tree.get(name).or_else(|| is_protobuf.then(|| tree.get(&json_name(name)))?), tree) {
        (Some(inner), _) => find(inner, rest, is_protobuf, found),
        (None, Tree::List(elements)) => elements.iter().for_each(|element| find(element, names, is_protobuf, found)),
        (None, _) => {}
    }
}

/// The name under which a Protobuf field is shown: `orderId` for `order_id`.
fn json_name(name: &str) -> String {
    let mut is_start = false;
    let letters = name.chars().map(|letter| {
        if std::mem::replace(&mut is_start, letter == '_') { letter.to_ascii_uppercase() } else { letter }
    });
    letters.filter(|letter| *letter != '_').collect()
}

/// Adds the values of a field in a key, value or header. Returns false if that needs JSON and the part is not JSON.
fn find_in_part(part: &Part, names: &[String], is_protobuf: bool, found: &mut Vec<Tree>) -> bool {
    match part.tree_with(names.first().map(String::as_str)) {
        Some(tree) => find(&tree, names, is_protobuf, found),
        None if names.is_empty() => {
            let text = part.text();
            found.extend(text.as_deref().filter(|text| text.starts_with('"')).and_then(|text| Tree::parse(text).ok()));
            found.push(text.map_or(Tree::Null, Tree::Text));
            found.extend(part.number().map(Tree::number));
        }
        None => return false,
    }
    true
}

/// Bytes as they are shown without a schema.
fn plain(bytes: &[u8]) -> Part {
    Part { content: content(bytes), schema: None, problem: None }
}

/// Whether bytes without a schema contain a text, or are shown as a number that does.
fn shows(bytes: &[u8], text: &Needle) -> bool {
    text.is_in_text(bytes)
        || matches!(bytes.len(), 4 | 8)
            && text.has_only(b"-0123456789")
            && plain(bytes).number().is_some_and(|number| text.is_in(number.to_string().as_bytes()))
}

impl Filter {
    /// Selects records with exactly this key. After `0x` it also stands for bytes in hexadecimal. A number also stands
    /// for the four or eight bytes that Java's serializers write for it.
    ///
    /// # Errors
    /// When the digits are no bytes.
    pub fn with_key(self, key: &str) -> Result<Self, InvalidFilter> {
        let (long, int) = (key.parse::<i64>().ok(), key.parse::<i32>().ok());
        let numbers =
            [long.map(|number| number.to_be_bytes().to_vec()), int.map(|number| number.to_be_bytes().to_vec())];
        let binary = Some(bytes(key)?).filter(|bytes| bytes != key.as_bytes());
        Ok(Self {
            key: Some([Some(key.as_bytes().to_vec()), binary].into_iter().chain(numbers).flatten().collect()),
            ..self
        })
    }

    /// The forms of the whole key that the filter selects. Schemas can write the key in further ways.
    pub(crate) fn keys(&self) -> Option<&[Vec<u8>]> {
        self.key.as_deref()
    }

    /// Selects records whose key, value or headers contain a text, ignoring the case of ASCII letters. After `0x` it
    /// also stands for bytes in hexadecimal.
    ///
    /// # Errors
    /// When the digits are no bytes.
    pub fn with_part(self, part: &str) -> Result<Self, InvalidFilter> {
        // JSON is stored and shown with or without a space after a name.
        let compact = part.replace("\": ", "\":");
        let mut forms = vec![bytes(part)?, part.into(), compact.replace("\":", "\": ").into(), compact.into()];
        forms.sort();
        forms.dedup();
        Ok(Self { part: Some(forms.iter().map(|form| Needle::new(form)).collect()), ..self })
    }

    /// Selects records that fulfil a condition, such as `value.customer.city = 'Rome' AND offset > 100`. The prefix
    /// `value.` is optional, unless the field has the name of a part of the record.
    ///
    /// # Errors
    /// When the text is not a condition.
    pub fn with_condition(self, condition: &str) -> Result<Self, InvalidFilter> {
        let condition = parse::parse(condition)?;
        let texts = [Root::Value, Root::Key].map(|root| condition.texts(root));
        Ok(Self { bare_names: shadow::bare_names(&condition), condition: Some(condition), texts, ..self })
    }

    /// Whether every record matches.
    #[must_use]
    pub fn is_open(&self) -> bool {
        self.key.is_none() && self.part.is_none() && self.condition.is_none()
    }

    /// Whether a record in its batch matches. `None` if the result depends on a schema that is not in the cache.
    pub(crate) fn may_match(
        &self,
        decoder: &Decoder,
        partition: (&str, i32),
        record: &RecordView<'_>,
        coverage: &mut Coverage,
    ) -> Option<bool> {
        let place = (partition.1, record.offset, record.timestamp_ms);
        let raw = Raw { key: record.key, value: record.value, headers: record.headers };
        let seen = Seen::new(decoder, partition.0, place, raw);
        shadow::note(&self.bare_names, &seen, coverage).ok()?;
        self.check(&seen, coverage).ok()
    }

    /// Whether a record matches. It requests missing schemas from the registry.
    pub async fn matches(&self, decoder: &Decoder, record: &ConsumerRecord) -> bool {
        self.matches_with_coverage(decoder, record, &mut Coverage::default()).await
    }

    /// As [`Self::matches`], and notes what the filter could not evaluate.
    #[doc(hidden)]
    pub async fn matches_with_coverage(
        &self,
        decoder: &Decoder,
        record: &ConsumerRecord,
        coverage: &mut Coverage,
    ) -> bool {
        let seen = || {
            let headers = record.headers.iter().map(|(name, value)| (&**name, value.as_deref()));
            let raw = Raw { key: record.key.as_deref(), value: record.value.as_deref(), headers };
            Seen::new(decoder, &record.topic, (record.partition, record.offset, record.timestamp_ms), raw)
        };
        // This schema serves only a warning, so a failure does not affect the result.
        let missing = shadow::note(&self.bare_names, &seen(), coverage).err();
        if let Some((missing, schemas)) = missing.zip(decoder.schemas()) {
            let is_fetched = schemas.format_of(&missing).await.is_ok();
            if !is_fetched || shadow::note(&self.bare_names, &seen(), coverage).is_err() {
                coverage.shadow_checks = shadow::MAX_DECODED;
            }
        }
        for _ in 0..MAX_ATTEMPTS {
            let missing = match self.check(&seen(), coverage) {
                Ok(is_match) => return is_match,
                Err(missing) => missing,
            };
            let Some(schemas) = decoder.schemas() else { return false };
            // The next iteration finds the schema or the failure in the cache.
            if let Err(cause) = schemas.format_of(&missing).await
                && schemas.known(&missing).is_none()
            {
                coverage.add_undecoded(&Undecoded::Schema(cause));
                return false;
            }
        }
        coverage.add_undecoded(&Undecoded::Schema(EVICTED.to_owned()));
        false
    }

    /// Whether a record matches.
    ///
    /// # Errors
    /// When the result depends on a schema that is not in the cache. Returns its id.
    fn check<'r, H>(&self, seen: &Seen<'r, '_, H>, coverage: &mut Coverage) -> Result<bool, SchemaKey>
    where
        H: Iterator<Item = (&'r [u8], Option<&'r [u8]>)> + Clone,
    {
        let mut is_match = self.has_key_and_part(seen)?;
        if is_match && let Some(condition) = &self.condition {
            is_match = seen.fulfils(condition, &self.texts)?;
            seen.note_fields(condition, &mut coverage.fields)?;
        }
        if let Some(cause) = seen.problem.get() {
            coverage.add_undecoded(cause);
        }
        if let Some(path) = seen.mixed_times.get() {
            coverage.mixed_times.get_or_insert_with(|| path.clone());
        }
        if let Some(path) = seen.text_dates.get() {
            coverage.text_dates.get_or_insert_with(|| path.clone());
        }
        Ok(is_match)
    }

    fn has_key_and_part<'r, H>(&self, seen: &Seen<'r, '_, H>) -> Result<bool, SchemaKey>
    where
        H: Iterator<Item = (&'r [u8], Option<&'r [u8]>)> + Clone,
    {
        if let Some(keys) = &self.key
            && !keys.iter().any(|key| seen.raw.key == Some(key.as_slice()))
        {
            let text = keys.first().and_then(|key| str::from_utf8(key).ok()).unwrap_or_default();
            let tree = seen.decoded(Side::Key)?.and_then(Part::tree);
            if !tree.is_some_and(|tree| tree.scalar() == Some(text) || Tree::parse(text).is_ok_and(|key| key == *tree))
            {
                return Ok(false);
            }
        }
        let Some(forms) = &self.part else { return Ok(true) };
        for part in forms {
            let headers = seen.raw.headers.clone().flat_map(|(name, value)| [Some(name), value]);
            let mut raw = [seen.raw.value, seen.raw.key].into_iter().chain(headers).flatten();
            if raw.any(|bytes| shows(bytes, part))
                || seen.is_decoded(Side::Value, part)?
                || seen.is_decoded(Side::Key, part)?
            {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// The record to check. Its parts are decoded on demand.
struct Seen<'r, 'd, H> {
    decoder: &'d Decoder,
    topic: &'d str,
    partition: i32,
    offset: i64,
    timestamp_ms: i64,
    raw: Raw<'r, H>,
    key: OnceCell<Result<Part, SchemaKey>>,
    value: OnceCell<Result<Part, SchemaKey>>,
    /// Why a part that the filter needed could not be decoded.
    problem: OnceCell<Undecoded>,
    /// The first field in which a time was ordered against something else.
    mixed_times: OnceCell<String>,
    /// The first field whose dates were ordered as text.
    text_dates: OnceCell<String>,
}

impl<'r, 'd, H> Seen<'r, 'd, H>
where
    H: Iterator<Item = (&'r [u8], Option<&'r [u8]>)> + Clone,
{
    fn new(decoder: &'d Decoder, topic: &'d str, place: (i32, i64, i64), raw: Raw<'r, H>) -> Self {
        let (partition, offset, timestamp_ms) = place;
        let (key, value) = (OnceCell::new(), OnceCell::new());
        let (problem, mixed_times, text_dates) = (OnceCell::new(), OnceCell::new(), OnceCell::new());
        Self { decoder, topic, partition, offset, timestamp_ms, raw, key, value, problem, mixed_times, text_dates }
    }

    fn part(&self, side: Side) -> Result<&Part, SchemaKey> {
        let cell = if side == Side::Key { &self.key } else { &self.value };
        let part = cell.get_or_init(|| self.decoder.known_part(self.topic, side, self.raw.clone()));
        if let Ok(Part { problem: Some(cause), .. }) = part {
            self.problem.get_or_init(|| Undecoded::Schema(cause.clone()));
        }
        part.as_ref().map_err(Clone::clone)
    }

    /// Whether text of the part may be missing in its bytes.
    fn is_encoded(&self, side: Side) -> bool {
        let bytes = self.raw.side(side);
        let has_schema = |bytes| schema_of(side, bytes, self.raw.headers.clone()).is_some();
        InternalTopic::named(self.topic).is_some() || bytes.is_some_and(has_schema)
    }

    /// The part if its text may be missing in its bytes.
    fn decoded(&self, side: Side) -> Result<Option<&Part>, SchemaKey> {
        if self.is_encoded(side) { self.part(side).map(Some) } else { Ok(None) }
    }

    /// The schema of a part that is in the cache, and the data after its id. `None` for data without a schema.
    fn schema(&self, side: Side) -> Result<Option<Framed<'r>>, SchemaKey> {
        let Some(bytes) = self.raw.side(side) else { return Ok(None) };
        let framed = self.decoder.locate(self.topic, side, bytes, self.raw.headers.clone())?;
        // Numbers of eight bytes begin like data with the id 0.
        let Some((id, data)) = framed.filter(|(id, _)| *id != SchemaId::Id(0)) else { return Ok(None) };
        let key = SchemaKey::new(id, self.topic, side);
        match self.decoder.schemas().map(|schemas| schemas.known(&key).ok_or(key)).transpose()? {
            Some(Ok(format)) => Ok(Some((format, data))),
            // The attempt to decode notes the cause.
            _ => self.part(side).map(|_| None),
        }
    }

    /// Whether the decoded part has a text that its bytes do not have.
    fn is_decoded(&self, side: Side, text: &Needle) -> Result<bool, SchemaKey> {
        let may_be = InternalTopic::named(self.topic).is_some()
            || self.schema(side)?.is_some_and(|(format, data)| format.may_add(text, &data));
        Ok(may_be
            && matches!(&self.part(side)?.content, Content::Tree(tree) if text.is_in_text(tree.to_string().as_bytes())))
    }

    /// Whether a part without a text cannot fulfil a condition that requires the text.
    fn is_missing(&self, side: Side, bytes: &[u8], text: &Needle) -> Result<bool, SchemaKey> {
        if InternalTopic::named(self.topic).is_some() {
            return Ok(false);
        }
        Ok(match self.schema(side)? {
            Some((format, data)) => !format.may_add(text, &data),
            // JSON can write every character as an escape, which begins with a backslash.
            None if is_json(bytes) && memchr(b'\\', bytes).is_some() => false,
            // JSON in another character set may have the text.
            None if !text.is_ascii() && has_fields(bytes) && str::from_utf8(bytes).is_err() => false,
            // Binary data may begin like JSON. It is shown after `0x`, and up to eight bytes also as a number.
            None if is_json(bytes) && bytes.len() > 8 && !text.has_hex_prefix() => true,
            // Bytes are shown as digits, and other text as it is.
            None => !text.has_only(NUMERIC),
        })
    }

    /// Whether the record fulfils a condition. `texts` are those that the condition requires in the value and in the
    /// key.
    fn fulfils(&self, condition: &Condition, [values, keys]: &[Vec<Needle>; 2]) -> Result<bool, SchemaKey> {
        for (side, root, texts) in [(Side::Value, Root::Value, values), (Side::Key, Root::Key, keys)] {
            if !condition.reads(root) {
                continue;
            }
            let bytes = self.raw.side(side).unwrap_or_default();
            for text in texts.iter().filter(|text| !text.is_in(bytes)) {
                if self.is_missing(side, bytes, text)? {
                    return Ok(false);
                }
            }
            self.part(side)?;
        }
        Ok(condition.holds(self))
    }

    /// Notes which fields of a condition the record has. Once a field was found, it causes no further decoding.
    fn note_fields(&self, condition: &Condition, fields: &mut Vec<Presence>) -> Result<(), SchemaKey> {
        if self.problem.get().is_some() || fields.iter().min() == Some(&Presence::Usable) {
            return Ok(());
        }
        let tests = condition.tests();
        fields.resize(tests.len(), Presence::Missing);
        for ((path, test), presence) in tests.into_iter().zip(fields).filter(|(_, known)| **known != Presence::Usable) {
            if matches!(path.root, Root::Key | Root::Value) {
                let side = if path.root == Root::Key { Side::Key } else { Side::Value };
                let bytes = self.raw.side(side).unwrap_or_default();
                if let Some(name) = &path.last_name
                    && !name.is_in(bytes)
                    && self.is_missing(side, bytes, name)?
                {
                    continue;
                }
                self.part(side)?;
            }
            *presence = test.presence(&self.values(path)).max(*presence);
        }
        Ok(())
    }
}

impl<'r, H> Fields for Seen<'r, '_, H>
where
    H: Iterator<Item = (&'r [u8], Option<&'r [u8]>)> + Clone,
{
    fn note_mixed_times(&self, path: &Path) {
        self.mixed_times.get_or_init(|| path.to_string());
    }

    fn note_text_dates(&self, path: &Path) {
        self.text_dates.get_or_init(|| path.to_string());
    }

    fn values(&self, path: &Path) -> Vec<Tree> {
        let mut values = Vec::new();
        match path.root {
            Root::Offset => values.push(Tree::number(self.offset)),
            Root::Partition => values.push(Tree::number(self.partition)),
            Root::Topic => values.push(Tree::text(self.topic)),
            // A literal is compared with the number or with the text.
            Root::Timestamp => {
                let time = clock::date_time(self.timestamp_ms, Scale { nanos: 1_000_000 });
                values.push(Tree::number(self.timestamp_ms));
                values.extend(time.map(|time| Tree::Text(format!("{time}Z"))));
            }
            Root::Headers => {
                // `headers.a.b` is the header `a.b`, or the field `b` of JSON in the header `a`.
                let whole = path.names.join(".");
                for (name, value) in self.raw.headers.clone() {
                    let names = match path.names.split_first() {
                        Some((first, rest)) if first.as_bytes() == name => rest,
                        Some(_) if whole.as_bytes() != name => continue,
                        _ => &[],
                    };
                    if names.is_empty() {
                        values.push(value.map_or(Tree::Null, |value| Tree::text(String::from_utf8_lossy(value))));
                    }
                    if let Some(value) = value
                        && !find_in_part(&plain(value), names, false, &mut values)
                        && has_fields(value)
                    {
                        self.problem.get_or_init(|| Undecoded::InvalidJson);
                    }
                }
            }
            Root::Key | Root::Value => {
                let side = if path.root == Root::Key { Side::Key } else { Side::Value };
                let Ok(part) = self.part(side) else { return values };
                let is_protobuf = path.names.iter().any(|name| name.contains('_'))
                    && matches!(self.schema(side), Ok(Some((format, _))) if format.schema_type() == SchemaType::Protobuf);
                if !find_in_part(part, &path.names, is_protobuf, &mut values)
                    && self.raw.side(side).is_some_and(has_fields)
                {
                    self.problem.get_or_init(|| Undecoded::InvalidJson);
                }
            }
        }
        values
    }
}

#[cfg(test)]
mod tests;
