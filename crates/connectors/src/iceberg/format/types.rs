//! [`Type`] and [`Field`]: columns, and their JSON.

use ottla_connect_api::DataError;
use serde_json::{Value, json};

use super::malformed;

/// The most digits of a decimal number.
pub(crate) const MAX_PRECISION: u32 = 38;

/// The type of a column. Dates are days since the Unix epoch, times and moments are microseconds.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Type {
    Boolean,
    Int,
    Long,
    Float,
    Double,
    Decimal {
        precision: u32,
        scale: u32,
    },
    Date,
    Time,
    Timestamp {
        /// Whether it is a moment, and no local time.
        has_zone: bool,
    },
    String,
    Uuid,
    Fixed(usize),
    Binary,
    Struct(Vec<Field>),
    /// The field is the element.
    List(Box<Field>),
    /// The fields are the key and the value.
    Map(Box<Field>, Box<Field>),
}

/// A column, or a part of one.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Field {
    /// Stays when the name changes. 0 until it is assigned.
    pub(crate) id: i32,
    pub(crate) name: String,
    pub(crate) is_required: bool,
    pub(crate) kind: Type,
    pub(crate) doc: Option<String>,
}

impl Field {
    /// A field without an id.
    pub(crate) fn new(name: impl Into<String>, is_required: bool, kind: Type) -> Self {
        Self { id: 0, name: name.into(), is_required, kind, doc: None }
    }

    pub(super) fn from_json(json: &Value) -> Result<Self, DataError> {
        let name = json["name"].as_str().ok_or_else(|| malformed("column name"))?;
        Ok(Self {
            id: id(json, "id")?,
            name: name.to_owned(),
            is_required: json["required"].as_bool().ok_or_else(|| malformed("column"))?,
            kind: Type::from_json(&json["type"]).map_err(|error| error.context(name))?,
            doc: json["doc"].as_str().map(str::to_owned),
        })
    }

    pub(super) fn to_json(&self) -> Value {
        let Self { id, name, is_required, kind, doc } = self;
        let mut json = json!({ "id": id, "name": name, "required": is_required, "type": kind.to_json() });
        if let Some(doc) = doc {
            json["doc"] = json!(doc);
        }
        json
    }

    /// The element, the key or the value of a column.
    fn part(json: &Value, name: &str) -> Result<Box<Self>, DataError> {
        let is_required = name == "key" || json[format!("{name}-required")].as_bool().unwrap_or_default();
        let id = id(json, &format!("{name}-id"))?;
        Ok(Box::new(Self { id, ..Self::new(name, is_required, Type::from_json(&json[name])?) }))
    }
}

pub(super) fn id(json: &Value, name: &str) -> Result<i32, DataError> {
    json[name].as_i64().and_then(|id| i32::try_from(id).ok()).ok_or_else(|| malformed(name))
}

/// The numbers in `name(1, 2)` or `name[1]`.
pub(super) fn arguments<'t>(text: &'t str, name: &str, ends: [char; 2]) -> Option<Vec<&'t str>> {
    let inner = text.strip_prefix(name)?.trim_start().strip_prefix(ends[0])?.strip_suffix(ends[1])?;
    Some(inner.split(',').map(str::trim).collect())
}

impl Type {
    fn from_json(json: &Value) -> Result<Self, DataError> {
        if let Some(text) = json.as_str() {
            return Self::primitive(text)
                .ok_or_else(|| DataError::new(format!("the type {text} is not supported by this connector")));
        }
        match json["type"].as_str() {
            Some("struct") => {
                let fields = json["fields"].as_array().ok_or_else(|| malformed("struct"))?;
                Ok(Self::Struct(fields.iter().map(Field::from_json).collect::<Result<_, _>>()?))
            }
            Some("list") => Ok(Self::List(Field::part(json, "element")?)),
            Some("map") => Ok(Self::Map(Field::part(json, "key")?, Field::part(json, "value")?)),
            _ => Err(malformed("column type")),
        }
    }

    fn primitive(text: &str) -> Option<Self> {
        Some(match text {
            "boolean" => Self::Boolean,
            "int" => Self::Int,
            "long" => Self::Long,
            "float" => Self::Float,
            "double" => Self::Double,
            "date" => Self::Date,
            "time" => Self::Time,
            "timestamp" => Self::Timestamp { has_zone: false },
            "timestamptz" => Self::Timestamp { has_zone: true },
            "string" => Self::String,
            "uuid" => Self::Uuid,
            "binary" => Self::Binary,
            _ => {
                if let Some([len]) = arguments(text, "fixed", ['[', ']']).as_deref() {
                    return Some(Self::Fixed(len.parse().ok()?));
                }
                let numbers = arguments(text, "decimal", ['(', ')'])?;
                let [precision, scale] = numbers.as_slice() else { return None };
                let (precision, scale) = (precision.parse().ok()?, scale.parse().ok()?);
                let is_valid = (1..=MAX_PRECISION).contains(&precision) && scale <= precision;
                return is_valid.then_some(Self::Decimal { precision, scale });
            }
        })
    }

    pub(crate) fn to_json(&self) -> Value {
        match self {
            Self::Struct(fields) => {
                json!({ "type": "struct", "fields": fields.iter().map(Field::to_json).collect::<Vec<_>>() })
            }
            Self::List(element) => json!({
                "type": "list",
                "element-id": element.id,
                "element-required": element.is_required,
                "element": element.kind.to_json(),
            }),
            Self::Map(key, value) => json!({
                "type": "map",
                "key-id": key.id,
                "key": key.kind.to_json(),
                "value-id": value.id,
                "value-required": value.is_required,
                "value": value.kind.to_json(),
            }),
            _ => json!(self.name()),
        }
    }

    /// The name, as errors have it. That of a type without parts is also its JSON.
    pub(crate) fn name(&self) -> String {
        let name = match self {
            Self::Boolean => "boolean",
            Self::Int => "int",
            Self::Long => "long",
            Self::Float => "float",
            Self::Double => "double",
            Self::Decimal { precision, scale } => return format!("decimal({precision}, {scale})"),
            Self::Date => "date",
            Self::Time => "time",
            Self::Timestamp { has_zone: false } => "timestamp",
            Self::Timestamp { has_zone: true } => "timestamptz",
            Self::String => "string",
            Self::Uuid => "uuid",
            Self::Fixed(len) => return format!("fixed[{len}]"),
            Self::Binary => "binary",
            Self::Struct(_) => "struct",
            Self::List(_) => "list",
            Self::Map(..) => "map",
        };
        name.to_owned()
    }

    /// Whether Iceberg has the type: a decimal number can have too many digits.
    pub(crate) fn is_valid(&self) -> bool {
        !matches!(self, Self::Decimal { precision, .. } if *precision > MAX_PRECISION)
    }

    /// The fields directly below.
    pub(crate) fn parts(&self) -> Vec<&Field> {
        match self {
            Self::Struct(fields) => fields.iter().collect(),
            Self::List(element) => vec![element],
            Self::Map(key, value) => vec![key, value],
            _ => Vec::new(),
        }
    }

    pub(super) fn parts_mut(&mut self) -> Vec<&mut Field> {
        match self {
            Self::Struct(fields) => fields.iter_mut().collect(),
            Self::List(element) => vec![element],
            Self::Map(key, value) => vec![key, value],
            _ => Vec::new(),
        }
    }
}
