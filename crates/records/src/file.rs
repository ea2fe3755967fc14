//! Records in files: JSON lines, which can be written again, and CSV for spreadsheets.

use std::borrow::Cow;
use std::fmt::Write as _;
use std::sync::Arc;

use ottla_client::ConsumerRecord;
use ottla_protocol::hex;

use crate::clock::{self, Scale};
use crate::decoder::{Content, Decoded, Decoder, Part};
use crate::format::Format;
use crate::framing::{SchemaId, SchemaKey, Side, join, verified_schema};
use crate::tree::Tree;
use crate::write::{NewRecord, Text};

/// The columns of [`csv_line`].
pub const CSV_HEADER: &str = "partition,offset,time,key,value,headers\r\n";

/// A line of a file that is not a record.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct InvalidLine(String);

/// A record as one line of JSON. Text is a string, other bytes are `{"hex": …}`, and data of a schema is its JSON
/// beside the id of the schema.
#[must_use]
pub fn json_line(record: &ConsumerRecord, decoded: &Decoded) -> String {
    format!("{}\n", Tree::Object(members(record, decoded)))
}

impl Decoder {
    /// As [`json_line`], with what [`crate::load`] needs to restore the same bytes: the Protobuf message, and the union
    /// branches and the original bytes if encoding the JSON would not give them.
    #[doc(hidden)]
    pub async fn saved_line(&self, record: &ConsumerRecord) -> String {
        let decoded = self.decode(record).await;
        let mut members = members(record, &decoded);
        for (side, part, bytes) in
            [(Side::Key, &decoded.key, &record.key), (Side::Value, &decoded.value, &record.value)]
        {
            let (Content::Tree(tree), Some(_), Some(bytes)) = (&part.content, part.schema, bytes) else { continue };
            let mut add = |suffix: &str, value| members.push((format!("{}_{suffix}", side.name()), value));
            if let Some((id, format, data)) = self.data_of(record, side).await {
                let message = format.message_in(&data);
                if let Some(message) = &message {
                    add("message", Tree::text(message));
                }
                if let (SchemaId::Id(id), Ok(again)) = (id, format.encode_as(tree, message.as_deref()))
                    && again.ambiguity.is_none()
                    && join(id, &again.bytes) == **bytes
                    && record.headers.iter().all(|(name, _)| **name != *side.header().as_bytes())
                {
                    continue;
                }
                let branches = format.branches_in(&data);
                if !branches.is_empty() {
                    add("branches", Tree::Object(branches));
                }
            }
            add("hex", Tree::Text(hex::encode(bytes)));
        }
        format!("{}\n", Tree::Object(members))
    }

    /// The schema of a key or value, and the data after its id.
    pub(crate) async fn data_of<'r>(
        &self,
        record: &'r ConsumerRecord,
        side: Side,
    ) -> Option<(SchemaId, Arc<Format>, Cow<'r, [u8]>)> {
        let bytes = if side == Side::Key { &record.key } else { &record.value };
        let bytes = bytes.as_deref().filter(|_| !Self::is_internal(&record.topic))?;
        let schemas = self.schemas()?;
        let describes = |id| async move {
            let key = SchemaKey::new(id, &record.topic, side);
            let format = schemas.format_of(&key).await;
            format.map(|format| format.is_avro_value(bytes)).or_else(|_| schemas.describes(&key, bytes).ok_or(()))
        };
        let (id, data) = verified_schema(side, bytes, &record.headers, describes).await.ok()??;
        Some((id, schemas.format_of(&SchemaKey::new(id, &record.topic, side)).await.ok()?, data))
    }
}

fn members(record: &ConsumerRecord, decoded: &Decoded) -> Vec<(String, Tree)> {
    let mut members = vec![
        ("topic".to_owned(), Tree::text(&*record.topic)),
        ("partition".to_owned(), Tree::number(record.partition)),
        ("offset".to_owned(), Tree::number(record.offset)),
        ("timestamp_ms".to_owned(), Tree::number(record.timestamp_ms)),
    ];
    for (name, part) in [("key", &decoded.key), ("value", &decoded.value)] {
        members.push((name.to_owned(), json_of(part)));
        match (&part.content, part.schema) {
            (Content::Tree(_), Some(SchemaId::Id(id))) => members.push((format!("{name}_schema_id"), Tree::number(id))),
            (Content::Tree(_), Some(guid)) => {
                members.push((format!("{name}_schema_guid"), Tree::text(guid.to_string())))
            }
            _ => {}
        }
    }
    let header = |(name, part): &(String, Part)| Tree::List(vec![Tree::text(name), json_of(part)]);
    members.push(("headers".to_owned(), Tree::List(decoded.headers.iter().map(header).collect())));
    members
}

pub(crate) fn json_of(part: &Part) -> Tree {
    match &part.content {
        Content::Null => Tree::Null,
        Content::Tree(tree) => tree.clone(),
        Content::Text(text) => Tree::text(text),
        Content::Bytes(bytes) => Tree::object([("hex", Tree::Text(hex::encode(bytes)))]),
    }
}

/// A key or a value of a file: the text with its encoding.
type Given = Option<(String, Text)>;

/// Reads a line of [`json_line`]: key and value are still texts. Topic, partition and offset are those of the record
/// that was saved, and do not count.
///
/// # Errors
/// When the line is not JSON of that form.
pub fn read_line(line: &str) -> Result<(Given, Given, NewRecord), InvalidLine> {
    let line = parse(line).map_err(InvalidLine)?;
    let part = |side: Side| match (member(&line, side), schema_id(&line, side)?) {
        (Tree::Null, _) => Ok(None),
        (data, Some(SchemaId::Id(id))) => Ok(Some((data.to_string(), Text::Schema(id)))),
        (_, Some(_)) => Err(format!("the schema of the {} has a GUID but no ID, so it cannot be written", side.name())),
        (data, None) => Ok(plain(data)),
    };
    let record = NewRecord { headers: headers(&line).map_err(InvalidLine)?, ..NewRecord::default() };
    Ok((part(Side::Key).map_err(InvalidLine)?, part(Side::Value).map_err(InvalidLine)?, record))
}

/// Parses a line, and checks that it has a value.
pub(crate) fn parse(line: &str) -> Result<Tree, String> {
    let tree = Tree::parse(line).map_err(|error| format!("{error}; each line must be one JSON object"))?;
    let Tree::Object(members) = &tree else {
        return Err("expected an object with key, value and headers".to_owned());
    };
    for known in ["key", "value", "headers"].into_iter().filter(|known| tree.get(known).is_none()) {
        if let Some((name, _)) = members.iter().find(|(name, _)| name.trim().eq_ignore_ascii_case(known)) {
            return Err(format!("unknown field {name:?}: use {known:?}"));
        }
    }
    if is_decoded_by_kcat(&tree) {
        return Err("kcat did not save the bytes of this record: save without -s avro".to_owned());
    }
    match (tree.get("value").or(tree.get("payload")), tree.get("incomplete")) {
        (Some(_), _) => match foreign_field(&tree, members) {
            Some(name) => Err(format!(
                "the field {name:?} would be lost, because the line is not a saved record: import the file instead"
            )),
            None => Ok(tree),
        },
        (None, Some(cause)) => Err(format!("the file is incomplete: {cause}; remove this line to load the others")),
        (None, None) if tree.get("key").is_some() => {
            Err("the field \"value\" is missing; a tombstone has \"value\":null".to_owned())
        }
        (None, None) => Err("the field \"value\" is missing, so the line is not a saved record".to_owned()),
    }
}

/// A field that shows a line to be data that happens to have a field `value`. A line with the place of a record is
/// a saved one, whatever else its tool has added.
fn foreign_field<'l>(line: &Tree, members: &'l [(String, Tree)]) -> Option<&'l str> {
    const OF_RECORD: [&str; 8] = ["topic", "partition", "offset", "timestamp_ms", "headers", "ts", "tstype", "broker"];
    const SUFFIXES: [&str; 7] = ["", "_schema_id", "_schema_guid", "_message", "_hex", "_branches", "_error"];
    let is_known = |name: &str| {
        let mut suffixes = ["key", "value", "payload"].into_iter().filter_map(|side| name.strip_prefix(side));
        OF_RECORD.contains(&name) || suffixes.any(|suffix| SUFFIXES.contains(&suffix))
    };
    let has_place = line.get("partition").is_some() && line.get("offset").is_some();
    members.iter().map(|(name, _)| name.as_str()).find(|name| !has_place && !is_known(name))
}

/// Whether kcat replaced the key or value: with Avro's JSON encoding, or with null after a failure to decode it.
fn is_decoded_by_kcat(line: &Tree) -> bool {
    let has = |name: &str| line.get(name).is_some_and(|found| *found != Tree::Null);
    let is_json = |name: &str| !matches!(line.get(name), None | Some(Tree::Null | Tree::Text(_)));
    line.get("payload").is_some()
        && line.get("value").is_none()
        && (["payload_error", "key_error", "value_schema_id", "key_schema_id"].into_iter().any(has)
            || has("tstype") && (is_json("key") || is_json("payload")))
}

/// The key or value of a line. kcat calls the value `payload`.
pub(crate) fn member(line: &Tree, side: Side) -> &Tree {
    line.get(side.name()).or(line.get("payload").filter(|_| side == Side::Value)).unwrap_or(&Tree::Null)
}

/// A member that describes the key or value, such as `value_schema_id`.
pub(crate) fn attribute<'l>(line: &'l Tree, side: Side, suffix: &str) -> Option<&'l Tree> {
    line.get(&format!("{}_{suffix}", side.name())).filter(|found| **found != Tree::Null)
}

pub(crate) fn schema_id(line: &Tree, side: Side) -> Result<Option<SchemaId>, String> {
    let text = |suffix| attribute(line, side, suffix).map(|found| found.scalar().unwrap_or_default());
    if let Some(guid) = text("schema_guid") {
        let guid = hex::decode(&guid.replace('-', "")).and_then(|guid| guid.try_into().ok());
        return Ok(Some(SchemaId::Guid(guid.ok_or_else(|| format!("{}_schema_guid is not a GUID", side.name()))?)));
    }
    let id = text("schema_id").map(|id| id.parse().map(SchemaId::Id));
    id.transpose().map_err(|_| format!("{}_schema_id is not a number", side.name()))
}

/// A key, value or header without a schema.
fn plain(data: &Tree) -> Given {
    match (data, data.get("hex")) {
        (Tree::Null, _) => None,
        (Tree::Text(text), _) => Some((text.clone(), Text::Plain)),
        (Tree::Object(members), Some(Tree::Text(digits))) if members.len() == 1 => Some((digits.clone(), Text::Hex)),
        (other, _) => Some((other.to_string(), Text::Plain)),
    }
}

pub(crate) fn plain_bytes(data: &Tree) -> Result<Option<Vec<u8>>, String> {
    let bytes = |(text, kind): (String, Text)| match kind {
        Text::Hex => crate::Encoder::Hex.encode(&text).map_err(|misfit| misfit.cause),
        _ => Ok(text.into_bytes()),
    };
    plain(data).map(bytes).transpose()
}

pub(crate) type Header = (String, Option<Vec<u8>>);

/// Reads headers: a list of pairs, or kcat's list of alternating names and values.
pub(crate) fn headers(line: &Tree) -> Result<Vec<Header>, String> {
    let expected = || "headers must be a list such as [[\"name\",\"value\"]]".to_owned();
    let header = |name: Option<&Tree>, value: Option<&Tree>| {
        let name = name.and_then(Tree::scalar).ok_or_else(expected)?;
        Ok((name.to_owned(), plain_bytes(value.unwrap_or(&Tree::Null))?))
    };
    match line.get("headers") {
        None | Some(Tree::Null) => Ok(Vec::new()),
        Some(Tree::List(all)) if matches!(all.first(), Some(Tree::Text(_))) && all.len() % 2 == 0 => {
            all.chunks(2).map(|pair| header(pair.first(), pair.get(1))).collect()
        }
        Some(Tree::List(pairs)) => pairs.iter().map(|pair| header(pair.get("0"), pair.get("1"))).collect(),
        Some(_) => Err(expected()),
    }
}

/// A record as one line of CSV. Spreadsheets do not read a cell as a formula.
#[must_use]
pub fn csv_line(record: &ConsumerRecord, decoded: &Decoded) -> String {
    CsvColumns::default().line(record, decoded)
}

/// The columns of [`csv_line`], with fields of the value before the whole value.
#[derive(Debug, Default)]
pub struct CsvColumns {
    /// The names that lead to each field.
    fields: Vec<Vec<String>>,
}

impl CsvColumns {
    /// Reads fields as JSON pointers, such as `/customer/city`; `None` if one is something else.
    pub fn new<'p>(pointers: impl Iterator<Item = &'p str>) -> Option<Self> {
        let unescaped = |name: &str| name.replace("~1", "/").replace("~0", "~");
        let names = |pointer: &str| Some(pointer.strip_prefix('/')?.split('/').map(unescaped).collect::<Vec<_>>());
        Some(Self { fields: pointers.map(names).collect::<Option<_>>()? })
    }

    /// The line with the names of the columns.
    #[must_use]
    pub fn header(&self) -> String {
        let names = self.fields.iter().map(|names| cell(&format!("value.{}", names.join("."))) + ",");
        CSV_HEADER.replace("value,", &(names.collect::<String>() + "value,"))
    }

    /// The line of a record.
    #[must_use]
    pub fn line(&self, record: &ConsumerRecord, decoded: &Decoded) -> String {
        let time =
            clock::date_time(record.timestamp_ms, Scale { nanos: 1_000_000 }).filter(|_| record.timestamp_ms >= 0);
        let headers = decoded.headers.iter().map(|(name, part)| (name.clone(), json_of(part))).collect::<Vec<_>>();
        let headers = if headers.is_empty() { String::new() } else { Tree::Object(headers).to_string() };
        let value = if self.fields.is_empty() { None } else { decoded.value.tree() };
        let fields = self.fields.iter().map(|names| {
            let found = names.iter().try_fold(value.as_deref()?, |tree, name| tree.get(name))?;
            (*found != Tree::Null).then(|| found.scalar().map_or_else(|| found.to_string(), str::to_owned))
        });
        let mut line =
            format!("{},{},{}", record.partition, record.offset, time.map_or(String::new(), |time| time + "Z"));
        for text in [decoded.key.text()].into_iter().chain(fields).chain([decoded.value.text(), Some(headers)]) {
            // Writing to a string cannot fail.
            let _ = write!(line, ",{}", text.map_or_else(String::new, |text| cell(&text)));
        }
        line + "\r\n"
    }
}

/// A quoted cell. One that a spreadsheet would calculate begins with an apostrophe.
fn cell(text: &str) -> String {
    let is_formula = text.trim_start().starts_with(['=', '+', '-', '@', '＝', '＋', '－', '＠'])
        || text.starts_with(['\t', '\r', '\n', '|', '%']);
    let apostrophe = if is_formula && text.parse::<f64>().is_err() { "'" } else { "" };
    format!("\"{apostrophe}{}\"", text.replace('"', "\"\""))
}

#[cfg(test)]
mod tests {
    use ottla_client::TimestampType;
    use ottla_env::task::Runtime;

    use super::*;

    fn record(value: &'static [u8]) -> (ConsumerRecord, Decoded) {
        let record = ConsumerRecord {
            topic: Arc::from("t"),
            partition: 2,
            offset: 7,
            leader_epoch: 0,
            timestamp_ms: 1_797_940_859_000,
            timestamp_type: TimestampType::CreateTime,
            key: None,
            value: Some(value.into()),
            headers: vec![(b"h".as_slice().into(), Some(b"1".as_slice().into())), (b"i".as_slice().into(), None)],
        };
        let decoded = Runtime::new(1).unwrap().block_on(Decoder::default().decode(&record));
        (record, decoded)
    }

    #[test]
    fn a_saved_record_can_be_written_again() {
        for (value, json, text, kind) in [
            (&b"<b>\n"[..], r#""<b>\n""#, "<b>\n", Text::Plain),
            (&[0, 0xff], r#"{"hex":"00ff"}"#, "00ff", Text::Hex),
            (b"{\"a\": 1.10}", r#""{\"a\": 1.10}""#, "{\"a\": 1.10}", Text::Plain),
        ] {
            let (record, decoded) = record(value);
            let line = json_line(&record, &decoded);
            let whole = format!(
                "{{\"topic\":\"t\",\"partition\":2,\"offset\":7,\"timestamp_ms\":1797940859000,\"key\":null,\"value\":{json},\
                 \"headers\":[[\"h\",\"1\"],[\"i\",null]]}}\n"
            );
            assert_eq!(line, whole);
            let (key, value, rest) = read_line(&line).unwrap();
            assert_eq!((key, value), (None, Some((text.to_owned(), kind))));
            assert_eq!(rest.headers, [("h".to_owned(), Some(b"1".to_vec())), ("i".to_owned(), None)]);
        }
        let schema = read_line(r#"{"value":{"amount":339.58},"value_schema_id":7}"#).unwrap().1;
        assert_eq!(schema, Some((r#"{"amount":339.58}"#.to_owned(), Text::Schema(7))));
        for wrong in [
            "",
            "[1]",
            r#"{"headers":{}}"#,
            r#"{"value":1,"headers":{}}"#,
            r#"{"id":1}"#,
            r#"{"id":1,"value":10,"unit":"kg"}"#,
            r#"{"key":"k","payload":null,"payload_error":"x"}"#,
            r#"{"key":null,"key_error":"x","payload":"v"}"#,
            r#"{"payload":"12","value_schema_id":1}"#,
            r#"{"key":"12","key_schema_id":1,"payload":null}"#,
            r#"{"tstype":"create","payload":{"a":1}}"#,
            r#"{"key":"k","Value":"v"}"#,
            r#"{"Key":"k","value":"v"}"#,
            r#"{"value":1,"value_schema_id":"x"}"#,
            r#"{"value":1,"key":1,"key_schema_guid":"x"}"#,
        ] {
            assert!(read_line(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn fields_get_columns_of_their_own() {
        let (record, decoded) = record(br#"{"a":{"b/c":"=1"},"n":1.10,"z":null}"#);
        let columns = CsvColumns::new(["/a/b~1c", "/n", "/z", "/missing"].into_iter()).unwrap();
        let names = r#"key,"value.a.b/c","value.n","value.z","value.missing",value,"#;
        assert!(columns.header().contains(names), "{}", columns.header());
        assert!(columns.line(&record, &decoded).contains(r#"Z,,"'=1","1.10",,,"{"#));
        assert!(CsvColumns::new(["a"].into_iter()).is_none());
    }

    #[test]
    fn spreadsheets_calculate_nothing() {
        let (record, decoded) = record(b"=HYPERLINK(\"http://x\",\"y\")");
        let line = csv_line(&record, &decoded);
        assert_eq!(
            line,
            "2,7,2026-12-22T12:00:59Z,,\"'=HYPERLINK(\"\"http://x\"\",\"\"y\"\")\",\"{\"\"h\"\":\"\"1\"\",\"\"i\"\":null}\"\r\n"
        );
        for (text, shown) in [
            ("-5.5", "\"-5.5\""),
            ("-5+1", "\"'-5+1\""),
            ("@SUM(A1)", "\"'@SUM(A1)\""),
            ("  =1", "\"'  =1\""),
            ("\t=1", "\"'\t=1\""),
            ("＝1", "\"'＝1\""),
            ("a=1", "\"a=1\""),
        ] {
            assert_eq!(cell(text), shown);
        }
    }
}
