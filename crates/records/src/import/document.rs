//! [`Document`]: a JSON file. Its records are the elements of its arrays, or else its values in any layout.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;

use encoding_rs::{Encoding, UTF_8};

use super::encoding;
use super::error::InvalidFile;
use super::header::MAX_NAME_BYTES;
use super::options::{Options, quoted};
use super::record::{Check, FileRecord, Summary, TRUNCATED, unambiguous};
use super::rows::MAX_COLUMNS;
use super::scanner::{self, Scanner, Value};
use super::source::Source;
use super::target::Target;
use crate::tree::Tree;

/// The types of JSON except null, each with the bytes that can start a value.
const TYPES: [(&str, &str); 5] =
    [("text", "\""), ("number", "-0123456789"), ("boolean", "tf"), ("object", "{"), ("array", "[")];

/// A validated JSON file.
#[derive(Debug)]
pub(super) struct Document {
    source: Source,
    encoding: &'static Encoding,
    splits_arrays: bool,
    key_column: Option<String>,
    /// The formats of keys and values.
    targets: (Target, Target),
}

impl Document {
    /// Whether a file starts with an object or an array.
    pub(super) fn is_json(source: &Source, options: &Options) -> Result<bool, InvalidFile> {
        let encoding = encoding::known(&source.start()?, options)?.unwrap_or(UTF_8);
        Ok(matches!(Scanner::new(source.open(), encoding, false).skip_separators()?, Some(b'{' | b'[')))
    }

    /// Stops at the first error, because the end of an invalid value is unknown.
    pub(super) fn validate(
        source: Source,
        options: &Options,
        targets: (Target, Target),
        check: &mut Check<'_>,
    ) -> Result<(Self, Summary), InvalidFile> {
        let others = Options { is_import: false, format: None, key_column: None, encoding: None, ..options.clone() };
        if others != Options::default() {
            return Err(InvalidFile::new(
                "only --key-column and --encoding apply to JSON; remove the other options, or use --format csv",
            ));
        }
        let start = source.start()?;
        let encoding = encoding::known(&start, options)?.unwrap_or(UTF_8);
        let splits_arrays = splits_arrays(Scanner::new(source.open(), encoding, true))?;
        let document = Self { source, encoding, splits_arrays, key_column: options.key_column.clone(), targets };
        let mut summary = Summary { is_json: true, ..Summary::default() };
        let (mut values, mut fields) = (document.scanner(), Fields::default());
        loop {
            let value = match values.read() {
                Ok(Some(value)) => value,
                Ok(None) => break,
                Err(error)
                    if values.line == 1
                        && !scanner::starts_with_object(&encoding.decode_with_bom_removal(&start).0) =>
                {
                    return Err(InvalidFile::new(format!("{error}; if the file is CSV, use --format csv")));
                }
                Err(error) => return Err(error),
            };
            summary.rows += 1;
            summary.is_export |= summary.rows == 1 && is_saved_record(&value);
            fields.add(&value);
            let record = document.record(summary.rows, value)?;
            check(&record).map_err(|cause| document.invalid(summary.rows, record.line, cause))?;
        }
        let layout = match (splits_arrays, values.top_values) {
            (_, 0) => return Err(InvalidFile::new("the file is empty")),
            (true, 1) => "a JSON array, with a record for each element".to_owned(),
            (true, arrays) => format!("{arrays} JSON arrays, with a record for each element"),
            (false, 1) => "one JSON value, which becomes one record".to_owned(),
            (false, _) => "JSON values, with a record for each".to_owned(),
        };
        summary.notes.push(format!("encoding {}, {layout}", encoding.name()));
        fields.describe(&mut summary);
        Ok((document, summary))
    }

    /// `count` is the number of validated records.
    pub(super) fn records(&self, count: u64) -> impl Iterator<Item = Result<FileRecord, InvalidFile>> + Send {
        let mut values = self.scanner();
        (1..=count).map(move |number| self.record(number, values.read()?.ok_or_else(|| InvalidFile::new(TRUNCATED))?))
    }

    fn scanner(&self) -> Scanner {
        Scanner::new(self.source.open(), self.encoding, self.splits_arrays)
    }

    /// `number` counts records from 1.
    fn record(&self, number: u64, value: Value) -> Result<FileRecord, InvalidFile> {
        let line = value.line;
        let key = self.key_column.as_deref().map(|name| self.key(&value, name.trim())).transpose();
        let key = key.map_err(|cause| self.invalid(number, line, cause))?;
        let encoded = self.targets.1.encode(&value.json).and_then(unambiguous);
        let encoded = encoded.map_err(|misfit| self.invalid(number, line, misfit))?;
        Ok(FileRecord { line, key, value: encoded, json: value.json })
    }

    /// As for a CSV column, the case of the name does not matter, unless it distinguishes two fields.
    fn key(&self, value: &Value, name: &str) -> Result<Vec<u8>, String> {
        let similar = value.members().filter(|(own, _)| unquoted(own).eq_ignore_ascii_case(name));
        let (_, json) = similar
            .max_by_key(|(own, _)| unquoted(own) == name)
            .ok_or_else(|| format!("the record has no field {} for its key", quoted(name)))?;
        let key = Tree::parse(json).ok().filter(|key| key.scalar().is_some());
        let key = key.ok_or_else(|| format!("the key {} must be text, a number or a boolean", quoted(name)))?;
        self.targets.0.encode_key(&key).and_then(unambiguous).map_err(|misfit| format!("key: {misfit}"))
    }

    /// An array is often a single line, so its elements are numbered.
    fn invalid(&self, number: u64, line: u64, cause: impl fmt::Display) -> InvalidFile {
        match self.splits_arrays {
            true => InvalidFile::new(format!("line {line}, record {number}: {cause}")),
            false => InvalidFile::in_line(line, cause),
        }
    }
}

/// Whether the file is one array, or starts with an array of objects, as concatenated pages of a result do. In other
/// files an array is a record, such as `[1,2]` in JSON Lines. Errors are left to the validation.
fn splits_arrays(mut elements: Scanner) -> Result<bool, InvalidFile> {
    if elements.skip_separators()? != Some(b'[') {
        return Ok(false);
    }
    if !matches!(elements.read(), Ok(Some(first)) if !first.json.starts_with('{')) {
        return Ok(true);
    }
    while elements.top_values == 1 && matches!(elements.read(), Ok(Some(_))) {}
    Ok(elements.top_values == 1)
}

/// The text of a JSON string.
fn unquoted(json: &str) -> Cow<'_, str> {
    let text = &json[1..json.len() - 1];
    if text.contains('\\') { serde_json::from_str::<String>(json).map_or(text.into(), Cow::Owned) } else { text.into() }
}

/// Whether a value was written by `ottla consume -o json` or `kcat -J`.
fn is_saved_record(value: &Value) -> bool {
    let has = |name: &str| value.members().any(|(own, _)| unquoted(own) == name);
    has("partition") && has("offset") && (has("value") || has("payload"))
}

/// The top-level fields of all records, for the summary.
#[derive(Default)]
struct Fields {
    /// For each name, its position in order of appearance, and which of [`TYPES`] it has had.
    found: BTreeMap<String, (usize, [bool; TYPES.len()])>,
    is_incomplete: bool,
    /// The number of records that are not objects, and the line of the first.
    others: Option<(u64, u64)>,
}

impl Fields {
    fn add(&mut self, value: &Value) {
        if !value.json.starts_with('{') {
            self.others.get_or_insert((0, value.line)).0 += 1;
        }
        for (name, json) in value.members() {
            let (name, position) = (unquoted(name), self.found.len());
            let types = TYPES.map(|(_, starts)| json.starts_with(|first: char| starts.contains(first)));
            if let Some((_, known)) = self.found.get_mut(&*name) {
                known.iter_mut().zip(types).for_each(|(known, is_present)| *known |= is_present);
            } else if position < MAX_COLUMNS && name.len() <= MAX_NAME_BYTES {
                self.found.insert(name.into_owned(), (position, types));
            } else {
                self.is_incomplete = true;
            }
        }
    }

    fn describe(self, summary: &mut Summary) {
        let mut found = Vec::from_iter(self.found);
        found.sort_by_key(|(_, (position, _))| *position);
        for (name, (_, types)) in found {
            let present = TYPES.iter().zip(types).filter(|(_, is_present)| *is_present);
            let names = Vec::from_iter(present.map(|((name, _), _)| *name));
            summary.columns.push((name, if names.is_empty() { "empty".to_owned() } else { names.join(" or ") }));
        }
        if self.is_incomplete {
            summary
                .notes
                .push("all fields are imported, but the list omits some because of their number or length".to_owned());
        }
        if let Some((count, line)) = self.others {
            let note =
                format!("warning: records that are not objects have no columns ({count}, the first in line {line})");
            summary.notes.push(note);
        }
    }
}
