//! Which tables a source reads ([`Choice`]), and by which columns it knows their new rows ([`Mapping`]).

use ottla_connect_api::DataError;
use ottla_connect_api::config::{Config, ConfigKey, InvalidConfig, JavaPatterns};

use super::super::properties::{TABLE_BLACKLIST, TABLE_EXCLUDE, TABLE_INCLUDE, TABLE_WHITELIST};
use super::super::table::TableName;
use crate::selection::try_filter;

/// The tables that names or regular expressions choose.
#[derive(Debug)]
pub(super) struct Choice {
    named: Vec<TableName>,
    excepted: Vec<TableName>,
    included: JavaPatterns,
    excluded: JavaPatterns,
}

impl Choice {
    /// Reads the properties.
    ///
    /// # Errors
    /// When a text is no regular expression.
    pub(super) fn new(config: &Config) -> Result<Self, InvalidConfig> {
        let names = |key: &ConfigKey| {
            let names = config.list(key)?;
            Ok::<_, InvalidConfig>(names.iter().map(|name| TableName::parse(name)).collect())
        };
        Ok(Self {
            named: names(&TABLE_WHITELIST)?,
            excepted: names(&TABLE_BLACKLIST)?,
            included: patterns(config, &TABLE_INCLUDE)?,
            excluded: patterns(config, &TABLE_EXCLUDE)?,
        })
    }

    /// Whether the source reads a table.
    pub(super) fn has(&self, table: &TableName) -> Result<bool, DataError> {
        let has = |names: &[TableName]| {
            let is_it = |name: &TableName| name.schema.is_none() || name.schema == table.schema;
            names.iter().any(|name| name.name == table.name && is_it(name))
        };
        let text = table.to_string();
        Ok((self.named.is_empty() || has(&self.named))
            && !has(&self.excepted)
            && (self.included.is_empty() || self.included.matches(&text)?)
            && !self.excluded.matches(&text)?)
    }
}

fn patterns(config: &Config, key: &ConfigKey) -> Result<JavaPatterns, InvalidConfig> {
    JavaPatterns::exact(&config.list(key)?).map_err(|cause| config.invalid(key, cause))
}

/// The columns of tables, such as `shop\..*:[changed|created]`.
#[derive(Debug, Default)]
pub(super) struct Mapping {
    property: &'static str,
    columns: Vec<(JavaPatterns, Vec<String>)>,
}

impl Mapping {
    /// Reads a property.
    ///
    /// # Errors
    /// When an entry has no column, or no regular expression.
    pub(super) fn new(config: &Config, key: &ConfigKey) -> Result<Self, InvalidConfig> {
        let entry = |text: String| -> Result<(JavaPatterns, Vec<String>), String> {
            let (tables, columns) =
                text.rsplit_once(':').ok_or("an entry is missing the colon between tables and columns")?;
            let columns = columns.trim().trim_start_matches('[').trim_end_matches(']').split('|').map(str::trim);
            let columns: Vec<String> = columns.filter(|name| !name.is_empty()).map(str::to_owned).collect();
            if columns.is_empty() {
                return Err("an entry does not specify a column".to_owned());
            }
            Ok((JavaPatterns::exact(&[tables.trim().to_owned()])?, columns))
        };
        let columns = config.list(key)?.into_iter().map(entry).collect::<Result<_, _>>();
        Ok(Self { property: key.name, columns: columns.map_err(|cause| config.invalid(key, cause))? })
    }

    /// The columns of a table; none if the property is not set.
    ///
    /// # Errors
    /// When no entry is about the table, or several ones are.
    pub(super) fn of(&self, table: &TableName) -> Result<&[String], DataError> {
        let name = table.to_string();
        let mut found = try_filter(&self.columns, |(tables, _)| tables.matches(&name))?.into_iter();
        match (found.next(), found.next()) {
            (Some((_, columns)), None) => Ok(columns),
            (None, _) if self.columns.is_empty() => Ok(&[]),
            (None, _) => Err(DataError::new(format!("{} has no entry for table {name}", self.property))),
            (Some(_), Some(_)) => {
                Err(DataError::new(format!("{} has multiple entries for table {name}", self.property)))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::super::properties::TIMESTAMP_MAPPING;
    use super::*;
    use crate::testing::config;

    #[test]
    fn expressions_choose_tables_by_their_whole_names() {
        let choice = config(&[("table.include.list", r"public\..*,shop\.orders"), ("table.exclude.list", ".*users")]);
        let choice = Choice::new(&choice).unwrap();
        let has = |name| choice.has(&TableName::parse(name)).unwrap();
        assert!(has("public.orders") && has("shop.orders") && !has("public.users"));
        assert!(!has("Public.orders") && !has("shop.orders2") && !has("orders"));
        assert!(Choice::new(&config(&[("table.include.list", "(")])).is_err());
    }

    #[test]
    fn a_table_has_the_columns_of_one_entry() {
        let mapping = |text: &str| Mapping::new(&config(&[(TIMESTAMP_MAPPING.name, text)]), &TIMESTAMP_MAPPING);
        let columns = |text: &str| {
            let columns = mapping(text).unwrap().of(&TableName::parse("shop.orders")).map(<[String]>::to_vec);
            columns.map(|columns| columns.join(" ")).map_err(|error| error.message)
        };
        assert_eq!(columns(r"shop\..*:[changed|created]").as_deref(), Ok("changed created"));
        assert_eq!(columns("other:x, shop.orders:at").as_deref(), Ok("at"));
        assert_eq!(columns("").as_deref(), Ok(""));
        assert!(columns("other:x").unwrap_err().contains("no entry for table shop.orders"));
        assert!(columns(".*:x,shop.*:y").unwrap_err().contains("multiple entries"));
        assert!(mapping("orders").is_err() && mapping("orders:[]").is_err());
    }
}
