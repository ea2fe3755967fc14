//! [`Spec`]: how rows are divided among partitions.

use ottla_connect_api::DataError;
use ottla_connect_api::data::{Moment, Value};
use ottla_protocol::hex;
use serde_json::{Value as Json, json};

use super::malformed;
use super::schema::Schema;
use super::single;
use super::transform::Transform;
use super::types::{Field, Type, id};

/// The ids of the fields of partitions begin here.
const FIRST_ID: i32 = 1_000;
const HOURS_OF_A_DAY: i64 = 24;
const MS_OF_AN_HOUR: i64 = 3_600_000;

/// How rows are divided among partitions.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Spec {
    pub(crate) id: i32,
    pub(crate) fields: Vec<PartitionField>,
}

/// A field of a partition.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct PartitionField {
    source_id: i32,
    id: i32,
    name: String,
    transform: Transform,
}

/// The values of a partition, each in the bytes of a single value. `None` is a null.
pub(crate) type Partition = Vec<Option<Vec<u8>>>;

impl Spec {
    /// Reads a spec with its id, or the fields alone.
    pub(super) fn from_json(json: &Json) -> Result<Self, DataError> {
        let fields =
            json.as_array().or_else(|| json["fields"].as_array()).ok_or_else(|| malformed("partition spec"))?;
        let field = |(json, next): (&Json, i32)| {
            let transform = json["transform"].as_str().ok_or_else(|| malformed("transform"))?;
            Ok(PartitionField {
                source_id: id(json, "source-id")?,
                // Tables of version 1 may have none.
                id: id(json, "field-id").unwrap_or(next),
                name: json["name"].as_str().ok_or_else(|| malformed("partition field name"))?.to_owned(),
                transform: Transform::parse(transform).ok_or_else(|| {
                    DataError::new(format!("the transform {transform} is not supported by this connector"))
                })?,
            })
        };
        let fields = fields.iter().zip(FIRST_ID..).map(field).collect::<Result<_, DataError>>()?;
        Ok(Self { id: id(json, "spec-id").unwrap_or_default(), fields })
    }

    /// Makes the spec of a new table of texts such as `region`, `days(at)` or `bucket(id, 16)`.
    pub(crate) fn new(schema: &Schema, texts: &[String]) -> Result<Self, DataError> {
        let field = |(text, id): (&String, i32)| {
            let invalid = |cause: &str| DataError::new(format!("{text} in partition-by {cause}"));
            let (name, transform, suffix) = parse(text).ok_or_else(|| invalid("uses an unknown transform"))?;
            let (source, _) = schema.find(name).ok_or_else(|| invalid("refers to an unknown column"))?;
            let kind = source.kind.name();
            transform
                .result(&source.kind)
                .ok_or_else(|| invalid(&format!("does not support a column of type {kind}")))?;
            let name = format!("{name}{suffix}");
            if transform != Transform::Identity && schema.find(&name).is_some() {
                return Err(invalid(&format!("requires the name {name}, which a column already uses")));
            }
            Ok(PartitionField { source_id: source.id, id, name, transform })
        };
        let fields = texts.iter().zip(FIRST_ID..).map(field).collect::<Result<Vec<_>, DataError>>()?;
        let mut names = std::collections::BTreeSet::new();
        match fields.iter().find(|field| !names.insert(&field.name)) {
            Some(twice) => Err(DataError::new(format!("partition-by has two fields named {}", twice.name))),
            None => Ok(Self { id: 0, fields }),
        }
    }

    pub(crate) fn to_json(&self) -> Json {
        json!({ "spec-id": self.id, "fields": self.fields_json() })
    }

    pub(super) fn fields_json(&self) -> Json {
        let field = |PartitionField { source_id, id, name, transform }: &PartitionField| json!({ "source-id": source_id, "field-id": id, "name": name, "transform": transform.text() });
        self.fields.iter().map(field).collect()
    }

    pub(super) fn last_id(&self) -> i32 {
        self.fields.iter().map(|field| field.id).max().unwrap_or(FIRST_ID - 1)
    }

    /// The columns of partitions: optional fields with the ids of the spec.
    pub(super) fn columns(&self, schema: &Schema) -> Result<Vec<Field>, DataError> {
        let column = |field: &PartitionField| {
            let source = schema.field(field.source_id);
            // The column of a void transform may be gone.
            let kind = match (field.transform, source) {
                (Transform::Void, None) => Some(Type::Int),
                (_, None) => None,
                (transform, Some(source)) => transform.result(&source.kind),
            };
            let kind = kind.ok_or_else(|| malformed(&format!("column for the partition field {}", field.name)))?;
            Ok(Field { id: field.id, ..Field::new(&field.name, false, kind) })
        };
        self.fields.iter().map(column).collect()
    }

    /// What finds the partition of a row.
    pub(crate) fn partitioner(&self, schema: &Schema) -> Result<Partitioner, DataError> {
        let columns = self.columns(schema)?;
        let part = |(field, column): (&PartitionField, Field)| {
            let place = schema.place(field.source_id).unwrap_or_default();
            let source = schema.field(field.source_id).map_or(Type::Int, |source| source.kind.clone());
            Part { name: column.name, transform: field.transform, source, result: column.kind, place }
        };
        Ok(Partitioner(self.fields.iter().zip(columns).map(part).collect()))
    }
}

/// Takes `bucket(id, 16)` apart: the column, the transform, and what follows the column's name in that of the
/// partition.
fn parse(text: &str) -> Option<(&str, Transform, String)> {
    let Some((function, rest)) = text.trim().split_once('(') else {
        return Some((text.trim(), Transform::Identity, String::new()));
    };
    let inside = rest.strip_suffix(')')?;
    let with_number = || {
        let (name, number) = inside.rsplit_once(',')?;
        Some((name.trim(), number.trim()))
    };
    let (name, transform, suffix) = match function.trim() {
        "year" | "years" => (inside.trim(), Transform::Year, "_year"),
        "month" | "months" => (inside.trim(), Transform::Month, "_month"),
        "day" | "days" => (inside.trim(), Transform::Day, "_day"),
        "hour" | "hours" => (inside.trim(), Transform::Hour, "_hour"),
        "bucket" => {
            let (name, count) = with_number()?;
            (name, Transform::parse(&format!("bucket[{count}]"))?, "_bucket")
        }
        "truncate" => {
            let (name, width) = with_number()?;
            (name, Transform::parse(&format!("truncate[{width}]"))?, "_trunc")
        }
        _ => return None,
    };
    Some((name, transform, suffix.to_owned()))
}

/// Finds the partitions of rows.
#[derive(Debug)]
pub(crate) struct Partitioner(Vec<Part>);

#[derive(Debug)]
struct Part {
    name: String,
    transform: Transform,
    source: Type,
    result: Type,
    /// Where the column is in a row.
    place: Vec<usize>,
}

fn at<'r>(row: &'r Value, place: &[usize]) -> &'r Value {
    place.iter().fold(row, |value, place| match value {
        Value::Struct(values) => values.get(*place).unwrap_or(&Value::Null),
        _ => &Value::Null,
    })
}

impl Partitioner {
    pub(crate) fn partition(&self, row: &Value) -> Partition {
        let value =
            |part: &Part| single::to_bytes(&part.result, &part.transform.apply(&part.source, at(row, &part.place)));
        self.0.iter().map(value).collect()
    }

    /// The directory of a partition, such as `at_day=2026-12-22/`. Readers do not look at it.
    pub(crate) fn directory(&self, partition: &Partition) -> String {
        let level = |(part, value): (&Part, &Option<Vec<u8>>)| {
            let value = value.as_ref().map_or_else(|| "null".to_owned(), |bytes| part.text(bytes));
            format!("{}={}/", plain(&part.name), plain(&value))
        };
        self.0.iter().zip(partition).map(level).collect()
    }
}

/// Only characters that every store and every reader takes as they are.
fn plain(text: &str) -> String {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "-_.".contains(letter);
    text.chars().take(100).map(|letter| if is_plain(letter) { letter } else { '_' }).collect()
}

impl Part {
    fn text(&self, bytes: &[u8]) -> String {
        let number = || match bytes.len() {
            4 => bytes.try_into().map(i32::from_le_bytes).map(i64::from).unwrap_or_default(),
            _ => bytes.try_into().map(i64::from_le_bytes).unwrap_or_default(),
        };
        let month = |months: i64| Moment { year: 1_970 + months.div_euclid(12), month: 1, day: 1, ms: 0 };
        let hour = |hours: i64| Moment::from_ms(hours * MS_OF_AN_HOUR).date();
        match (self.transform, &self.result) {
            (Transform::Year, _) => (1_970 + number()).to_string(),
            (Transform::Month, _) => {
                format!("{:04}-{:02}", month(number()).year, number().rem_euclid(12) + 1)
            }
            (Transform::Hour, _) => format!("{}-{:02}", hour(number()), number().rem_euclid(HOURS_OF_A_DAY)),
            (_, Type::Date) => hour(number() * HOURS_OF_A_DAY),
            (_, Type::Int | Type::Long | Type::Time | Type::Timestamp { .. }) => number().to_string(),
            (_, Type::Boolean) => (bytes == [1]).to_string(),
            (_, Type::String) => String::from_utf8_lossy(bytes).into_owned(),
            _ => hex::encode(bytes),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn schema() -> Schema {
        let inner = Type::Struct(vec![Field::new("region", false, Type::String)]);
        let moment = Type::Timestamp { has_zone: true };
        let fields =
            vec![Field::new("id", true, Type::Long), Field::new("at", false, moment), Field::new("a", false, inner)];
        Schema::new(fields, &[]).unwrap()
    }

    #[test]
    fn a_partition_field_has_a_name_of_its_own() {
        let mut schema = schema();
        let refused = |schema: &Schema, texts: &[&str]| {
            let texts: Vec<String> = texts.iter().map(|text| (*text).to_owned()).collect();
            Spec::new(schema, &texts).err().map(|error| error.message)
        };
        let twice = refused(&schema, &["bucket(id, 4)", "bucket(id, 8)"]);
        assert_eq!(twice.as_deref(), Some("partition-by has two fields named id_bucket"));
        assert_eq!(refused(&schema, &["id", "days(at)"]), None);
        schema.fields.push(Field::new("at_day", false, Type::Date));
        assert!(refused(&schema, &["days(at)"]).unwrap().contains("at_day"));
    }

    #[test]
    fn rows_find_their_partitions() {
        let texts = ["a.region", "days(at)", "bucket(id, 16)", "hour(at)", "months(at)", "truncate(a.region, 1)"];
        let spec = Spec::new(&schema(), &texts.map(str::to_owned)).unwrap();
        assert_eq!(Spec::from_json(&spec.to_json()).unwrap(), spec);
        assert_eq!(Spec::from_json(&spec.fields_json()).unwrap(), spec);
        let partitioner = spec.partitioner(&schema()).unwrap();
        let row = |region: Value| {
            Value::Struct(vec![Value::Int64(34), Value::Int64(1_510_871_468_000_000), Value::Struct(vec![region])])
        };
        let partition = partitioner.partition(&row(Value::String("e/u".to_owned())));
        assert_eq!(
            partitioner.directory(&partition),
            "a.region=e_u/at_day=2017-11-16/id_bucket=3/at_hour=2017-11-16-22/at_month=2017-11/a.region_trunc=e/"
        );
        let partition = partitioner.partition(&row(Value::Null));
        assert_eq!((&partition[0], &partition[5]), (&None, &None));
        assert!(partitioner.directory(&partition).starts_with("a.region=null/"));
    }

    #[test]
    fn a_partition_that_no_column_has_is_refused() {
        let cases = [
            ("no", "refers to an unknown column"),
            ("hours(id)", "does not support a column of type long"),
            ("week(at)", "uses an unknown transform"),
            ("bucket(id)", "uses an unknown transform"),
            ("a", "does not support a column of type struct"),
        ];
        for (text, cause) in cases {
            let refused = Spec::new(&schema(), &[text.to_owned()]).unwrap_err();
            assert!(refused.message.contains(cause), "{refused}");
        }
    }
}
