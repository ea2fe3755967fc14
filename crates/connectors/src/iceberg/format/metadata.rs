//! [`Metadata`]: the JSON that describes a table.

use std::collections::BTreeMap;

use ottla_connect_api::DataError;
use serde_json::{Value, json};

use super::malformed;
use super::schema::Schema;
use super::spec::Spec;

/// The branch that readers see.
pub(crate) const MAIN: &str = "main";
/// The versions of the format that this connector writes.
const VERSIONS: std::ops::RangeInclusive<i64> = 1..=2;

/// The JSON that describes a table.
#[derive(Debug, Clone)]
pub(crate) struct Metadata {
    pub(super) json: Value,
    pub(crate) version: i64,
    pub(crate) uuid: Option<String>,
    pub(crate) location: String,
    /// The current schema.
    pub(crate) schema: Schema,
    /// The partition spec for new files.
    pub(crate) spec: Spec,
    pub(crate) properties: BTreeMap<String, String>,
}

/// Finds an element of a list by its id.
fn of_id<'j>(json: &'j Value, list: &str, name: &str, id: i64) -> Option<&'j Value> {
    json[list].as_array()?.iter().find(|element| element[name].as_i64() == Some(id))
}

impl Metadata {
    pub(crate) fn new(json: Value) -> Result<Self, DataError> {
        let version = json["format-version"].as_i64().ok_or_else(|| malformed("format-version"))?;
        if !VERSIONS.contains(&version) {
            let cause = format!("the table uses format version {version}; this connector writes versions 1 and 2");
            return Err(DataError::new(cause));
        }
        let schema = json["current-schema-id"].as_i64().and_then(|id| of_id(&json, "schemas", "schema-id", id));
        let spec = json["default-spec-id"].as_i64().and_then(|id| of_id(&json, "partition-specs", "spec-id", id));
        let properties = json["properties"].as_object().into_iter().flatten();
        let properties = properties.filter_map(|(name, value)| Some((name.clone(), value.as_str()?.to_owned())));
        Ok(Self {
            version,
            uuid: json["table-uuid"].as_str().map(str::to_owned),
            location: json["location"].as_str().ok_or_else(|| malformed("location"))?.trim_end_matches('/').to_owned(),
            schema: Schema::from_json(schema.unwrap_or(&json["schema"]))?,
            spec: Spec::from_json(spec.unwrap_or(&json["partition-spec"]))?,
            properties: properties.collect(),
            json,
        })
    }

    pub(crate) fn property(&self, name: &str) -> Option<&str> {
        self.properties.get(name).map(String::as_str)
    }

    fn number(&self, name: &str) -> Option<i64> {
        self.json[name].as_i64()
    }

    /// Whether a partition field, now or once, has this name. Engines do not load a table with a column of that name.
    pub(crate) fn names_partition(&self, name: &str) -> bool {
        let specs = self.json["partition-specs"].as_array().into_iter().flatten();
        let of_version_1 = self.json["partition-spec"].as_array().into_iter().flatten();
        let mut fields = specs.flat_map(|spec| spec["fields"].as_array().into_iter().flatten()).chain(of_version_1);
        fields.any(|field| field["name"] == name)
    }

    /// The highest id that a column ever had.
    pub(crate) fn last_column_id(&self) -> i32 {
        let last = self.number("last-column-id").and_then(|id| i32::try_from(id).ok());
        last.unwrap_or_default().max(self.schema.last_id())
    }

    /// The number of the next snapshot; 0 in version 1.
    pub(crate) fn next_sequence_number(&self) -> i64 {
        if self.version == 1 { 0 } else { self.number("last-sequence-number").unwrap_or_default() + 1 }
    }

    /// The time of the last change.
    pub(crate) fn updated_ms(&self) -> i64 {
        self.number("last-updated-ms").unwrap_or_default()
    }

    pub(crate) fn snapshot(&self, id: i64) -> Option<&Value> {
        of_id(&self.json, "snapshots", "snapshot-id", id)
    }

    /// The reference of a branch or a tag.
    pub(super) fn reference(&self, name: &str) -> Option<&Value> {
        self.json["refs"].get(name)
    }

    /// The id of the last snapshot of a branch.
    pub(crate) fn head(&self, branch: &str) -> Option<i64> {
        let current = || self.number("current-snapshot-id").filter(|id| branch == MAIN && *id >= 0);
        self.reference(branch).and_then(|reference| reference["snapshot-id"].as_i64()).or_else(current)
    }

    /// Whether a name belongs to a tag, which never moves.
    pub(crate) fn is_tag(&self, name: &str) -> bool {
        self.reference(name).is_some_and(|reference| reference["type"] == json!("tag"))
    }

    /// The id of the snapshot that the next one of a branch follows. A new branch begins at that of `main`.
    pub(crate) fn parent(&self, branch: &str) -> Option<i64> {
        self.head(branch).or_else(|| self.head(MAIN))
    }

    /// The snapshots that the next one of a branch follows and that still exist, from the last one on.
    pub(crate) fn history(&self, branch: &str) -> impl Iterator<Item = &Value> {
        let parent = move |snapshot: &&Value| self.snapshot(snapshot["parent-snapshot-id"].as_i64()?);
        let most = self.json["snapshots"].as_array().map_or(0, Vec::len);
        std::iter::successors(self.parent(branch).and_then(|id| self.snapshot(id)), parent).take(most)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_of_version_1_has_one_schema_and_one_spec() {
        let json = json!({
            "format-version": 1, "location": "s3://b/t/", "last-column-id": 4, "current-snapshot-id": -1,
            "schema": { "type": "struct", "fields": [{ "id": 1, "name": "id", "required": true, "type": "long" }] },
            "partition-spec": [{ "name": "id", "transform": "identity", "source-id": 1 }],
        });
        let metadata = Metadata::new(json.clone()).unwrap();
        assert_eq!((metadata.location.as_str(), metadata.last_column_id(), metadata.head(MAIN)), ("s3://b/t", 4, None));
        assert_eq!((metadata.next_sequence_number(), metadata.spec.fields.len()), (0, 1));
        let mut newer = json;
        newer["format-version"] = json!(3);
        assert!(Metadata::new(newer).unwrap_err().message.contains("version 3"));
    }

    #[test]
    fn the_history_of_a_branch_ends_where_snapshots_are_gone() {
        let snapshot = |id: i64, parent: i64| json!({ "snapshot-id": id, "parent-snapshot-id": parent });
        let metadata = Metadata::new(json!({
            "format-version": 2, "location": "/t", "current-snapshot-id": 4, "schema": { "fields": [] }, "partition-spec": [],
            "snapshots": [snapshot(2, 1), snapshot(3, 2), snapshot(4, 3), snapshot(9, 9)],
            "refs": { "audit": { "snapshot-id": 3, "type": "branch" }, "loop": { "snapshot-id": 9, "type": "tag" } },
        }))
        .unwrap();
        let history =
            |branch| metadata.history(branch).map(|one| one["snapshot-id"].as_i64().unwrap()).collect::<Vec<_>>();
        assert_eq!((history(MAIN), history("audit"), history("new")), (vec![4, 3, 2], vec![3, 2], vec![4, 3, 2]));
        assert_eq!((metadata.head("new"), metadata.parent("new")), (None, Some(4)));
        assert_eq!(history("loop").len(), 4);
        assert!(metadata.is_tag("loop") && !metadata.is_tag("audit"));
    }
}
