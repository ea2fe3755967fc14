//! [`Mappings`]: columns whose values are shortened or masked, or whose schemas name the type in the database.

use std::collections::BTreeMap;

use ottla_connect_api::DataError;
use ottla_connect_api::config::{Config, InvalidConfig, JavaPatterns};
use ottla_connect_api::data::{Schema, Value};

use super::names::TableId;

/// What a property with a number does.
type Numbered = fn(usize) -> Mapping;
/// Properties with a number: the text before it, the text after it, and what they do.
const NUMBERED: [(&str, &str, Numbered); 2] =
    [("column.truncate.to.", ".chars", Mapping::Truncate), ("column.mask.with.", ".chars", Mapping::Mask)];
const SOURCE_TYPE: &str = "column.propagate.source.type";
const SOURCE_TYPE_OF_TYPES: &str = "datatype.propagate.source.type";

/// The type of a column in its database.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct SourceType {
    pub(crate) name: String,
    pub(crate) length: Option<i32>,
    pub(crate) scale: Option<i32>,
    /// Whether its values are text.
    pub(crate) is_text: bool,
}

/// What happens to a column. The first that a configuration names for it counts, in this order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Mapping {
    /// Values have at most so many letters or bytes.
    Truncate(usize),
    /// So many asterisks take the place of texts.
    Mask(usize),
    /// The schema has the type in the database.
    SourceType,
}

/// Columns whose values are shortened or masked, or whose schemas name the type in the database.
#[derive(Debug, Clone, Default)]
pub(crate) struct Mappings {
    columns: Vec<(JavaPatterns, Mapping)>,
    types: JavaPatterns,
}

impl Mappings {
    pub(crate) fn new(config: &Config) -> Result<Self, InvalidConfig> {
        let mut mappings = Self::default();
        for (name, value) in &config.0 {
            let invalid = |cause| InvalidConfig { name: name.clone(), value: Some(value.clone()), cause };
            let numbered = NUMBERED.iter().find_map(|(start, end, make)| {
                let number = name.strip_prefix(start)?.strip_suffix(end)?;
                Some(
                    number
                        .parse()
                        .map(make)
                        .map_err(|_| invalid(format!("{number} is not a valid number of characters"))),
                )
            });
            let patterns = || JavaPatterns::parse(value).map_err(invalid);
            match numbered.transpose()? {
                Some(mapping) => mappings.columns.push((patterns()?, mapping)),
                None if name == SOURCE_TYPE => mappings.columns.push((patterns()?, Mapping::SourceType)),
                None if name == SOURCE_TYPE_OF_TYPES => mappings.types = patterns()?,
                None => {}
            }
        }
        mappings.columns.sort_by_key(|(_, mapping)| *mapping);
        Ok(mappings)
    }

    /// What happens to a column of a table.
    pub(crate) fn of(&self, id: &TableId, column: &str, origin: &SourceType) -> Result<Option<Mapping>, DataError> {
        let name = format!("{id}.{column}");
        for (patterns, mapping) in &self.columns {
            if patterns.matches(&name)? {
                return Ok(Some(*mapping));
            }
        }
        Ok(self.types.matches(&format!("{id}.{}", origin.name))?.then_some(Mapping::SourceType))
    }
}

impl Mapping {
    /// Notes in a schema what happens to the column.
    pub(crate) fn note(self, schema: &mut Schema, column: &str, origin: &SourceType) {
        let parameters: BTreeMap<&str, String> = match self {
            Self::Truncate(most) => [("truncateLength", most.to_string())].into(),
            Self::Mask(_) => [("masked", true.to_string())].into(),
            Self::SourceType => {
                let numbers = [
                    ("__debezium.source.column.length", origin.length),
                    ("__debezium.source.column.scale", origin.scale),
                ];
                let numbers = numbers.into_iter().filter_map(|(name, number)| Some((name, number?.to_string())));
                let texts = [
                    ("__debezium.source.column.type", origin.name.to_uppercase()),
                    ("__debezium.source.column.name", column.to_owned()),
                ];
                numbers.chain(texts).collect()
            }
        };
        schema.parameters.extend(parameters.into_iter().map(|(name, value)| (name.to_owned(), value)));
    }

    /// The value that records have.
    pub(crate) fn apply(self, value: Value, is_text: bool) -> Value {
        match (self, value) {
            (Self::Mask(length), _) if is_text => Value::String("*".repeat(length)),
            (Self::Truncate(most), Value::String(text)) => Value::String(text.chars().take(most).collect()),
            (Self::Truncate(most), Value::Bytes(bytes)) => Value::Bytes(bytes.slice(..most.min(bytes.len()))),
            (_, value) => value,
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_connect_api::data::Type;

    use super::*;

    #[test]
    fn properties_with_a_number_shorten_and_mask_columns() {
        let config = [
            ("column.truncate.to.3.chars", r"public\.t\.name"),
            ("column.mask.with.2.chars", r"public\.t\.card"),
            ("column.propagate.source.type", ".*"),
        ];
        let mappings = Mappings::new(&Config::from(config)).unwrap();
        let id = TableId { schema: "public".to_owned(), table: "t".to_owned() };
        let origin = SourceType { name: "varchar".to_owned(), length: Some(9), scale: None, is_text: true };
        let of = |column| mappings.of(&id, column, &origin).unwrap().unwrap();
        assert_eq!(of("name").apply(Value::String("größer".to_owned()), true), Value::String("grö".to_owned()));
        assert_eq!(of("card").apply(Value::Null, true), Value::String("**".to_owned()));
        let mut schema = Schema::new(Type::String);
        of("other").note(&mut schema, "other", &origin);
        assert_eq!(schema.parameters["__debezium.source.column.type"], "VARCHAR");
        assert_eq!(schema.parameters["__debezium.source.column.length"], "9");
        let wrong = [("column.truncate.to.x.chars".to_owned(), "a".to_owned())];
        assert!(Mappings::new(&Config(wrong.into())).unwrap_err().cause.contains("not a valid number"));
    }
}
