//! [`Document`]: a file whose records are JSON values, or are converted to them.
//!
//! The records of a JSON file are the elements of its arrays, or else its values in any layout.

use std::collections::BTreeMap;
use std::fmt;

use encoding_rs::{Encoding, UTF_8};

use super::error::{Fix, InvalidFile};
use super::options::{Options, argument, quoted};
use super::record::{Check, FileRecord, Summary, TRUNCATED, unambiguous};
use super::rows::{MAX_COLUMNS, MAX_NAME_BYTES};
use super::scanner::{self, Scanner, Value, unquoted};
use super::selection::{Selection, largest_array};
use super::source::Source;
use super::target::Targets;
use super::{avro, encoding, parquet};
use crate::tree::Tree;

/// The types of JSON except null, each with the bytes that can start a value.
const TYPES: [(&str, &str); 5] =
    [("text", "\""), ("number", "-0123456789"), ("boolean", "tf"), ("object", "{"), ("array", "[")];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Format {
    Json,
    Parquet,
    Avro,
}

/// One pass over the values of a file.
enum Values {
    Json(Box<Scanner>),
    Selected(Box<Selection>),
    Parquet(Box<parquet::Reader>),
    Avro(Box<avro::Reader>),
}

impl Values {
    /// `number` is that of the next record, from 1.
    fn read(&mut self, number: u64) -> Result<Option<Value>, InvalidFile> {
        let in_record = |cause: String| InvalidFile::new(format!("record {number}: {cause}"));
        match self {
            Self::Json(scanner) => scanner.read(),
            Self::Selected(selection) => selection.read(),
            Self::Parquet(reader) => reader.read().map_err(in_record),
            Self::Avro(reader) => reader.read().map_err(in_record),
        }
    }
}

/// A validated file.
#[derive(Debug, Clone)]
pub(super) struct Document {
    source: Source,
    format: Format,
    encoding: &'static Encoding,
    splits_arrays: bool,
    options: Options,
    targets: Targets,
}

impl Document {
    /// Whether a file starts with an object or an array. With `has_table_name`, `[id],[name]` is a header.
    pub(super) fn is_json(source: &Source, options: &Options, has_table_name: bool) -> Result<bool, InvalidFile> {
        let start = source.start()?;
        let encoding = encoding::known(&start, options)?.unwrap_or(UTF_8);
        let mut scanner = Scanner::new(source.open(), encoding, true);
        Ok(matches!(scanner.skip_separators()?, Some(b'{' | b'['))
            && (!has_table_name
                || scanner::starts_with_object(&encoding.decode_with_bom_removal(&start).0)
                || scanner.read().is_ok()))
    }

    /// Stops at the first error, because the end of an invalid value is unknown.
    pub(super) fn validate(
        source: &Source,
        format: Format,
        options: &Options,
        targets: &Targets,
        check: &mut Check<'_>,
    ) -> Result<(Self, Summary), InvalidFile> {
        let (source, options, targets) = (source.clone(), options.clone(), targets.clone());
        let mut document = Self { source, format, encoding: UTF_8, splits_arrays: false, options, targets };
        let summary =
            if format == Format::Json { document.validate_json(check) } else { document.validate_binary(check) };
        Ok((document, summary?))
    }

    fn validate_binary(&self, check: &mut Check<'_>) -> Result<Summary, InvalidFile> {
        let (options, format) = (&self.options, self.format);
        if options.has_csv_options() || options.encoding.is_some() || options.records.is_some() {
            return Err(InvalidFile::new(format!("only --key-column applies to {format:?}; remove the other options")));
        }
        let mut values = self.values()?;
        let mut summary = self.check_all(&mut values, check)?;
        summary.notes.insert(0, format!("format {format:?}"));
        let non_finite = match &values {
            Values::Parquet(reader) => reader.non_finite_columns(),
            Values::Avro(reader) => reader.non_finite_columns(),
            Values::Json(_) | Values::Selected(_) => Vec::new(),
        };
        if !non_finite.is_empty() && self.targets.1.is_plain() {
            summary.notes.push(format!(
                "warning: NaN and infinities in {:.500} are written as strings, so SQL infers text; declare the type \
                 DOUBLE in CREATE STREAM to read them as numbers",
                non_finite.join(", ")
            ));
        }
        match values {
            Values::Parquet(reader) => summary.columns = reader.columns(),
            Values::Avro(reader) if !reader.columns().is_empty() => summary.columns = reader.columns(),
            _ => {}
        }
        Ok(summary)
    }

    fn validate_json(&mut self, check: &mut Check<'_>) -> Result<Summary, InvalidFile> {
        if self.options.has_csv_options() {
            return Err(InvalidFile::new(
                "only --key-column, --records and --encoding apply to JSON; remove the other options, or use --format csv",
            ));
        }
        let start = self.source.start()?;
        self.encoding = encoding::known(&start, &self.options)?.unwrap_or(UTF_8);
        self.splits_arrays =
            self.options.records.is_none() && splits_arrays(Scanner::new(self.source.open(), self.encoding, true))?;
        let mut values = self.values()?;
        let mut summary = match (self.check_all(&mut values, check), &values) {
            (Ok(summary), _) => summary,
            (Err(error), Values::Json(scanner)) if scanner.top_values == 1 && !self.splits_arrays => {
                return Err(self.propose_records(error, check));
            }
            (Err(error), _) => return Err(error),
        };
        let layout = match values {
            Values::Selected(selection) => {
                let path = argument(self.options.records.as_deref().unwrap_or_default());
                if selection.arrays == 0 {
                    let found =
                        largest_array(self.scanner()).map(|(path, _)| format!("; it has one at {}", argument(&path)));
                    let found = found.unwrap_or_default();
                    return Err(InvalidFile::new(format!(
                        "--records {path}: the file has no array at this path{found}"
                    )));
                }
                if let Some(line) = selection.missing {
                    let cause = format!(
                        "the value has no array at --records {path}; remove the value, or import whole values without \
                         --records"
                    );
                    return Err(InvalidFile::in_line(line, cause));
                }
                summary.notes.splice(..0, selection.note());
                format!("JSON, with a record for each element of {path}")
            }
            Values::Json(scanner) => match (self.splits_arrays, scanner.top_values) {
                (_, 0) => return Err(InvalidFile::new("the file is empty")),
                (true, 1) => "a JSON array, with a record for each element".to_owned(),
                (true, arrays) => format!("{arrays} JSON arrays, with a record for each element"),
                (false, 1) => {
                    summary.nested_records = largest_array(self.scanner());
                    "one JSON value, which becomes one record".to_owned()
                }
                (false, _) => "JSON values, with a record for each".to_owned(),
            },
            Values::Parquet(_) | Values::Avro(_) => String::new(),
        };
        summary.notes.insert(0, format!("encoding {}, {layout}", self.encoding.name()));
        Ok(summary)
    }

    /// Adds `--records` to the error of the first value, if the file is valid with that option.
    fn propose_records(&self, mut error: InvalidFile, check: &mut Check<'_>) -> InvalidFile {
        let Some((path, _)) = largest_array(self.scanner()) else { return error };
        let (mut selected, fix) = (self.clone(), Fix::Records(path));
        fix.apply(&mut selected.options);
        if let Ok(summary) = selected.validate_json(check) {
            error.propose(fix, summary.rows, "record");
        }
        error
    }

    fn check_all(&self, values: &mut Values, check: &mut Check<'_>) -> Result<Summary, InvalidFile> {
        let (mut summary, mut fields) = (Summary { is_json: true, ..Summary::default() }, Fields::default());
        while let Some(value) = values.read(summary.rows + 1).map_err(|error| self.with_csv_hint(error, values))? {
            summary.rows += 1;
            summary.is_export |= summary.rows == 1 && self.format == Format::Json && is_saved_record(&value);
            fields.add(&value);
            let record = self.record(summary.rows, value)?;
            check(&record).map_err(|cause| self.invalid(summary.rows, record.line, cause))?;
        }
        fields.describe(&mut summary);
        Ok(summary)
    }

    fn with_csv_hint(&self, error: InvalidFile, values: &Values) -> InvalidFile {
        let is_object = |start: Vec<u8>| scanner::starts_with_object(&self.encoding.decode_with_bom_removal(&start).0);
        match values {
            Values::Json(scanner) if scanner.line == 1 && !self.source.start().is_ok_and(is_object) => {
                InvalidFile::new(format!("{error}; if the file is CSV, use --format csv"))
            }
            _ => error,
        }
    }

    /// `count` is the number of validated records.
    pub(super) fn records(&self, count: u64) -> impl Iterator<Item = Result<FileRecord, InvalidFile>> + Send {
        let mut values = self.values();
        (1..=count).map(move |number| {
            let value = values.as_mut().map_err(|error| error.clone())?.read(number)?;
            self.record(number, value.ok_or_else(|| InvalidFile::new(TRUNCATED))?)
        })
    }

    fn values(&self) -> Result<Values, InvalidFile> {
        let Self { source, options, .. } = self;
        let values = match (self.format, &options.records) {
            (Format::Json, None) => Ok(Values::Json(Box::new(self.scanner()))),
            (Format::Json, Some(path)) => Ok(Values::Selected(Box::new(Selection::new(self.scanner(), path)))),
            (Format::Parquet, _) => parquet::Reader::open(source, options).map(Box::new).map(Values::Parquet),
            (Format::Avro, _) => avro::Reader::open(source, options).map(Box::new).map(Values::Avro),
        };
        values.map_err(InvalidFile::new)
    }

    fn scanner(&self) -> Scanner {
        Scanner::new(self.source.open(), self.encoding, self.splits_arrays)
    }

    /// `number` counts records from 1.
    fn record(&self, number: u64, value: Value) -> Result<FileRecord, InvalidFile> {
        let line = value.line;
        let key = self.options.key_column.as_deref().map(|name| self.key(&value, name.trim())).transpose();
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
        match self.splits_arrays || self.options.records.is_some() {
            _ if line == 0 => InvalidFile::new(format!("record {number}: {cause}")),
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
            let types = TYPES.map(|(_, starts)| starts.bytes().any(|start| json.as_bytes().first() == Some(&start)));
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
            let first = if line == 0 { String::new() } else { format!(", the first in line {line}") };
            let note = format!("warning: records that are not objects have no columns ({count}{first})");
            summary.notes.push(note);
        }
    }
}
