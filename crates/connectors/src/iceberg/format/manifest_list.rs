//! [`ManifestList`]: the manifests of a snapshot.

use std::collections::BTreeMap;

use ottla_connect_api::DataError;
use ottla_schemas::json::Json;
use serde_json::{Value, json};

use super::avro::{self, bytes, field, number, record, some};
use super::manifest::DataFile;
use super::schema::Schema;
use super::single;
use super::spec::Spec;

/// The members of an entry: id, name, type, and whether they may be null in version 1 and in version 2. `None` is for a
/// member that a version does not have.
type Member = (i32, &'static str, &'static str, Option<bool>, Option<bool>);

const MEMBERS: [Member; 15] = [
    (500, "manifest_path", "string", Some(false), Some(false)),
    (501, "manifest_length", "long", Some(false), Some(false)),
    (502, "partition_spec_id", "int", Some(false), Some(false)),
    (517, "content", "int", None, Some(false)),
    (515, "sequence_number", "long", None, Some(false)),
    (516, "min_sequence_number", "long", None, Some(false)),
    (503, "added_snapshot_id", "long", Some(false), Some(false)),
    (504, "added_files_count", "int", Some(true), Some(false)),
    (505, "existing_files_count", "int", Some(true), Some(false)),
    (506, "deleted_files_count", "int", Some(true), Some(false)),
    (512, "added_rows_count", "long", Some(true), Some(false)),
    (513, "existing_rows_count", "long", Some(true), Some(false)),
    (514, "deleted_rows_count", "long", Some(true), Some(false)),
    (507, "partitions", "array", Some(true), Some(true)),
    (519, "key_metadata", "bytes", Some(true), Some(true)),
];

/// An entry: its members by their ids, without the branches of unions. Those that are null are left out.
type Entry = BTreeMap<i32, Json>;

/// The manifests of a snapshot.
#[derive(Debug, Clone, Default)]
pub(crate) struct ManifestList(Vec<Entry>);

/// A manifest with new files.
#[derive(Debug)]
pub(crate) struct NewManifest<'f> {
    pub(crate) location: String,
    pub(crate) bytes: i64,
    pub(crate) snapshot_id: i64,
    pub(crate) sequence_number: i64,
    pub(crate) files: &'f [DataFile],
}

fn summary_schema() -> Value {
    let fields = [
        field(509, "contains_null", json!("boolean"), false),
        field(518, "contains_nan", json!("boolean"), true),
        field(510, "lower_bound", json!("bytes"), true),
        field(511, "upper_bound", json!("bytes"), true),
    ];
    json!({ "type": "array", "element-id": 508, "items": { "type": "record", "name": "r508", "fields": fields } })
}

fn members(version: i64) -> impl Iterator<Item = (i32, &'static str, &'static str, bool)> {
    MEMBERS.into_iter().filter_map(move |(id, name, kind, first, second)| {
        Some((id, name, kind, if version > 1 { second } else { first }?))
    })
}

fn schema(version: i64) -> Value {
    let member = |(id, name, kind, is_optional): (i32, &str, &str, bool)| {
        let kind = if kind == "array" { summary_schema() } else { json!(kind) };
        field(id, name, kind, is_optional)
    };
    json!({ "type": "record", "name": "manifest_file", "fields": members(version).map(member).collect::<Vec<_>>() })
}

/// The value within the branch of a union. `None` for null.
fn plain(value: &Json, is_union: bool) -> Option<Json> {
    match value {
        Json::Null => None,
        Json::Object(members) if is_union => members.first().map(|(_, value)| value.clone()),
        value => Some(value.clone()),
    }
}

/// What the partitions of new files have in common, for each field.
fn summaries(spec: &Spec, schema: &Schema, files: &[DataFile]) -> Result<Json, DataError> {
    let summary = |(place, column): (usize, super::types::Field)| {
        let kind = &column.kind;
        let values = || files.iter().map(move |file| file.partition.get(place).and_then(Option::as_deref));
        let numbers = || values().flatten().filter(move |value| !single::is_nan(kind, value));
        let bound = |value: Option<&[u8]>| value.map_or(Json::Null, |value| some("bytes", bytes(value)));
        record(vec![
            ("contains_null", Json::Bool(values().any(|value| value.is_none()))),
            ("contains_nan", some("boolean", Json::Bool(values().flatten().any(|value| single::is_nan(kind, value))))),
            ("lower_bound", bound(numbers().min_by(|one, other| single::compare(kind, one, other)))),
            ("upper_bound", bound(numbers().max_by(|one, other| single::compare(kind, one, other)))),
        ])
    };
    Ok(Json::Array(spec.columns(schema)?.into_iter().enumerate().map(summary).collect()))
}

impl ManifestList {
    /// Reads a file of any writer.
    pub(crate) fn read(bytes: &[u8]) -> Result<Self, DataError> {
        let (schema, records) = avro::read(bytes)?;
        // Names differ between versions of writers, and ids do not.
        let fields = schema["fields"].as_array().cloned().unwrap_or_default();
        let fields = fields.iter().filter_map(|field| {
            let id = i32::try_from(field["field-id"].as_i64()?).ok()?;
            Some((id, field["name"].as_str()?, field["type"].is_array()))
        });
        let fields: Vec<(i32, &str, bool)> = fields.collect();
        let entry = |record: &Json| {
            let member = |(id, name, is_union): &(i32, &str, bool)| Some((*id, plain(record.get(name)?, *is_union)?));
            fields.iter().filter_map(member).collect()
        };
        Ok(Self(records.iter().map(entry).collect()))
    }

    /// Adds a manifest with new files of a partition spec.
    pub(crate) fn add(&mut self, spec: &Spec, schema: &Schema, new: &NewManifest<'_>) -> Result<(), DataError> {
        let rows: i64 = new.files.iter().map(|file| file.records).sum();
        let entry = [
            (500, Json::String(new.location.clone())),
            (501, number(new.bytes)),
            (502, number(spec.id)),
            (515, number(new.sequence_number)),
            (516, number(new.sequence_number)),
            (503, number(new.snapshot_id)),
            (504, number(new.files.len())),
            (505, number(0)),
            (506, number(0)),
            (512, number(rows)),
            (513, number(0)),
            (514, number(0)),
            (507, summaries(spec, schema, new.files)?),
        ];
        self.0.insert(0, entry.into());
        Ok(())
    }

    /// The bytes of the file of a snapshot.
    pub(crate) fn write(&self, version: i64, metadata: &[(&str, &str)]) -> Result<Vec<u8>, DataError> {
        let entry = |entry: &Entry| {
            let member = |(id, name, kind, is_optional): (i32, &str, &str, bool)| {
                let value = match entry.get(&id) {
                    Some(value) if is_optional => some(kind, value.clone()),
                    Some(value) => value.clone(),
                    None if is_optional => Json::Null,
                    // Manifests of version 1 have data, from before all numbers.
                    None if [515, 516, 517].contains(&id) => number(0),
                    None => {
                        let cause = format!("a manifest of the table has no {name}: rewrite its manifests first");
                        return Err(DataError::new(cause));
                    }
                };
                Ok((name.to_owned(), value))
            };
            members(version).map(member).collect::<Result<_, _>>().map(Json::Object)
        };
        let entries: Vec<Json> = self.0.iter().map(entry).collect::<Result<_, _>>()?;
        avro::write(&schema(version), metadata, &entries)
    }

    /// The locations of the manifests.
    #[cfg(test)]
    pub(crate) fn locations(&self) -> Vec<String> {
        self.0.iter().map(|entry| entry[&500].as_str().unwrap().to_owned()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::types::{Field, Type};
    use super::*;

    #[test]
    fn a_list_keeps_the_manifests_of_older_versions() {
        let schema = Schema::new(vec![Field::new("n", false, Type::Double)], &[]).unwrap();
        let spec = Spec::new(&schema, &["n".to_owned()]).unwrap();
        let file = |value: Option<f64>| DataFile {
            partition: vec![value.map(|value| value.to_le_bytes().to_vec())],
            records: 2,
            ..DataFile::default()
        };
        let files = [file(Some(2.0)), file(None), file(Some(-1.0)), file(Some(f64::NAN))];
        let new = |snapshot_id| NewManifest {
            location: format!("m{snapshot_id}"),
            bytes: 10,
            snapshot_id,
            sequence_number: snapshot_id,
            files: &files,
        };
        let mut list = ManifestList::default();
        list.add(&spec, &schema, &new(1)).unwrap();
        let mut list = ManifestList::read(&list.write(1, &[]).unwrap()).unwrap();
        assert_eq!(list.0[0].get(&515), None);
        list.add(&spec, &schema, &new(2)).unwrap();
        let list = ManifestList::read(&list.write(2, &[]).unwrap()).unwrap();
        let numbers = list.0.iter().map(|entry| (entry[&515].clone(), entry[&512].clone()));
        assert_eq!(numbers.collect::<Vec<_>>(), [(number(2), number(8)), (number(0), number(8))]);
        let Json::Array(summaries) = &list.0[1][&507] else { panic!("no summaries") };
        assert_eq!(summaries[0].get("contains_null"), Some(&Json::Bool(true)));
        assert_eq!(summaries[0].get("lower_bound"), Some(&some("bytes", bytes(&(-1.0_f64).to_le_bytes()))));
        assert_eq!(summaries[0].get("upper_bound"), Some(&some("bytes", bytes(&2.0_f64.to_le_bytes()))));
    }

    #[test]
    fn names_of_older_writers_are_known_by_their_ids() {
        let schema = json!({ "type": "record", "name": "m", "fields": [
            field(504, "added_data_files_count", json!("int"), true),
            field(500, "manifest_path", json!("string"), false),
        ]});
        let old = record(vec![
            ("added_data_files_count", some("int", number(3))),
            ("manifest_path", Json::String("m".to_owned())),
        ]);
        let list = ManifestList::read(&avro::write(&schema, &[], &[old]).unwrap()).unwrap();
        assert_eq!(list.0[0][&504], number(3));
        assert!(list.write(2, &[]).unwrap_err().message.contains("has no manifest_length"));
    }
}
