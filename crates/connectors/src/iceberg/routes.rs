//! [`Routes`]: the tables that a record goes to.

use ottla_connect_api::DataError;
use ottla_connect_api::config::{Config, InvalidConfig};
use ottla_connect_api::data::{Data, Schema, Type, Value, java_text};
use ottla_pattern::Budget;
use ottla_pattern::java::Pattern;

use super::catalog::TableName;
use super::properties as keys;
use super::settings::{OF_TABLE, invalid, optional};
use crate::selection::try_filter;

/// The properties of one table.
const OWN: [&str; 4] = ["commit-branch", "id-columns", "partition-by", "route-regex"];

/// The tables that a record goes to.
#[derive(Debug)]
pub(super) enum Routes {
    /// To all of these.
    All(Vec<TableName>),
    /// To those whose expression matches the field.
    Matching { field: String, tables: Vec<(TableName, Pattern)> },
    /// To the one that the field names.
    Named { field: String },
}

/// Checks the properties of single tables.
fn check_own(config: &Config, tables: &[TableName]) -> Result<(), InvalidConfig> {
    for name in config.0.keys().filter(|name| name.starts_with(OF_TABLE)) {
        let own = name.strip_prefix(OF_TABLE).and_then(|rest| rest.rsplit_once('.'));
        let (table, property) = own.unwrap_or_default();
        if !OWN.contains(&property) {
            return Err(invalid(
                name,
                "the supported table properties are commit-branch, id-columns, partition-by and route-regex",
            ));
        }
        if !tables.is_empty() && !tables.iter().any(|listed| listed.to_string() == table) {
            return Err(invalid(name, format!("iceberg.tables does not include {table}")));
        }
    }
    Ok(())
}

impl Routes {
    pub(super) fn new(config: &Config) -> Result<Self, InvalidConfig> {
        let parse = |text: String| {
            TableName::parse(&text)
                .ok_or_else(|| config.invalid(&keys::TABLES, format!("{text:?} is not a valid table name")))
        };
        let tables: Vec<TableName> = config.list(&keys::TABLES)?.into_iter().map(parse).collect::<Result<_, _>>()?;
        check_own(config, &tables)?;
        let expression = |table: &TableName| config.0.get(&format!("{OF_TABLE}{table}.route-regex"));
        match (config.boolean(&keys::DYNAMIC)?, optional(config, &keys::ROUTE_FIELD)?) {
            (true, _) if !tables.is_empty() => {
                Err(config
                    .invalid(&keys::TABLES, "with iceberg.tables.dynamic-enabled=true, records specify their tables"))
            }
            (true, Some(field)) => {
                match config.0.keys().find(|name| name.starts_with(OF_TABLE) && name.ends_with(".route-regex")) {
                    Some(name) => {
                        Err(invalid(name, "with iceberg.tables.dynamic-enabled=true, records specify their tables"))
                    }
                    None => Ok(Self::Named { field }),
                }
            }
            (true, None) => Err(config.invalid(
                &keys::ROUTE_FIELD,
                "iceberg.tables.dynamic-enabled=true requires the field that contains the table name",
            )),
            (false, _) if tables.is_empty() => Err(config.invalid(&keys::TABLES, "the connector requires a table")),
            (false, None) => match tables.iter().find(|table| expression(table).is_some()) {
                Some(table) => {
                    let name = format!("{OF_TABLE}{table}.route-regex");
                    Err(invalid(&name, "it requires iceberg.tables.route-field"))
                }
                None => Ok(Self::All(tables)),
            },
            (false, Some(field)) => {
                let mut budget = Budget::of_property();
                let matching = |table: TableName| {
                    let name = format!("{OF_TABLE}{table}.route-regex");
                    let text = expression(&table).ok_or_else(|| {
                        invalid(&name, "required with iceberg.tables.route-field, or the table receives no records")
                    })?;
                    let regex = Pattern::whole(text, &mut budget).map_err(|error| invalid(&name, error.to_string()))?;
                    Ok::<_, InvalidConfig>((table, regex))
                };
                Ok(Self::Matching { field, tables: tables.into_iter().map(matching).collect::<Result<_, _>>()? })
            }
        }
    }

    /// The tables of a record. Expressions also select records, so they can leave it without a table.
    pub(super) fn tables(&self, data: &Data) -> Result<Vec<TableName>, DataError> {
        Ok(match self {
            Self::All(tables) => tables.clone(),
            Self::Matching { field, tables } => {
                let Some(text) = text(data, field) else { return Ok(Vec::new()) };
                let matching =
                    try_filter(tables, |(_, regex)| regex.is_match(&text)).map_err(DataError::new)?.into_iter();
                matching.map(|(table, _)| table.clone()).collect()
            }
            // As in Java, in small letters.
            Self::Named { field } => {
                let name = text(data, field).and_then(|text| TableName::parse(&text.to_lowercase()));
                vec![name.ok_or_else(|| DataError::new(format!("field {field} does not contain the name of a table")))?]
            }
        })
    }

    /// The tables that the properties name.
    pub(super) fn listed(&self) -> Vec<TableName> {
        match self {
            Self::All(tables) => tables.clone(),
            Self::Matching { tables, .. } => tables.iter().map(|(table, _)| table.clone()).collect(),
            Self::Named { .. } => Vec::new(),
        }
    }

    /// Whether records name their tables, so that a missing table is an error of its record.
    pub(super) fn is_dynamic(&self) -> bool {
        matches!(self, Self::Named { .. })
    }
}

/// The text of a field such as `source.table`.
fn text(data: &Data, path: &str) -> Option<String> {
    let (mut schema, mut value): (Option<&Schema>, &Value) = (data.schema.as_deref(), &data.value);
    for name in path.split('.') {
        (schema, value) = match (schema.map(|schema| &schema.kind), value) {
            (Some(Type::Struct(fields)), Value::Struct(values)) => {
                let place = fields.iter().position(|field| field.name == name)?;
                (Some(&*fields.get(place)?.schema), values.get(place)?)
            }
            (kind, Value::Map(entries)) => {
                let (_, value) = entries.iter().find(|(key, _)| matches!(key, Value::String(key) if key == name))?;
                (if let Some(Type::Map(_, values)) = kind { Some(&**values) } else { None }, value)
            }
            _ => return None,
        };
    }
    if *value == Value::Null { None } else { Some(java_text(schema, value)) }
}
