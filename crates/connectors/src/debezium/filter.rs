//! [`TableFilter`], [`ColumnFilter`] and [`KeyColumns`]: what a configuration selects by regular expressions.

use ottla_connect_api::DataError;
use ottla_connect_api::config::{Config, ConfigKey, InvalidConfig, JavaPatterns};

use super::names::TableId;
use super::properties::{COLUMN_EXCLUDE, COLUMN_INCLUDE, KEY_COLUMNS, TABLE_EXCLUDE, TABLE_INCLUDE};

/// The expressions of a property.
pub(crate) fn patterns(config: &Config, key: &ConfigKey) -> Result<JavaPatterns, InvalidConfig> {
    JavaPatterns::parse(&config.string(key)?).map_err(|cause| config.invalid(key, cause))
}

/// The names that one property includes, or all that another does not exclude.
#[derive(Debug, Clone, Default)]
pub(crate) struct Selection {
    included: JavaPatterns,
    excluded: JavaPatterns,
}

impl Selection {
    pub(crate) fn new(config: &Config, included: &ConfigKey, excluded: &ConfigKey) -> Result<Self, InvalidConfig> {
        let selection = Self { included: patterns(config, included)?, excluded: patterns(config, excluded)? };
        if !selection.included.is_empty() && !selection.excluded.is_empty() {
            return Err(config.invalid(excluded, format!("{} is already specified", included.name)));
        }
        Ok(selection)
    }

    pub(crate) fn has(&self, name: &str) -> Result<bool, DataError> {
        Ok(if self.included.is_empty() { !self.excluded.matches(name)? } else { self.included.matches(name)? })
    }
}

/// The tables whose changes are captured.
#[derive(Debug, Clone)]
pub(crate) struct TableFilter {
    schemas: Selection,
    tables: Selection,
}

impl TableFilter {
    /// The filter of a configuration. `schemas` are the properties that include and exclude schemas, or databases.
    pub(crate) fn new(config: &Config, schemas: [&ConfigKey; 2]) -> Result<Self, InvalidConfig> {
        let [included, excluded] = schemas;
        Ok(Self {
            schemas: Selection::new(config, included, excluded)?,
            tables: Selection::new(config, &TABLE_INCLUDE, &TABLE_EXCLUDE)?,
        })
    }

    /// Whether a schema may have such tables.
    pub(crate) fn has_schema(&self, name: &str) -> Result<bool, DataError> {
        self.schemas.has(name)
    }

    pub(crate) fn has(&self, id: &TableId) -> Result<bool, DataError> {
        Ok(self.schemas.has(&id.schema)? && self.tables.has(&id.to_string())?)
    }

    /// Whether `table.include.list` selects the tables.
    pub(crate) fn is_explicit(&self) -> bool {
        !self.tables.included.is_empty()
    }

    /// The place of a table in a snapshot: `table.include.list` gives the order.
    pub(crate) fn place(&self, id: &TableId) -> Result<usize, DataError> {
        Ok(self.tables.included.position(&id.to_string())?.unwrap_or_default())
    }
}

/// The columns that records have.
#[derive(Debug, Clone)]
pub(crate) struct ColumnFilter(Selection);

impl ColumnFilter {
    pub(crate) fn new(config: &Config) -> Result<Self, InvalidConfig> {
        Selection::new(config, &COLUMN_INCLUDE, &COLUMN_EXCLUDE).map(Self)
    }

    pub(crate) fn has(&self, id: &TableId, column: &str) -> Result<bool, DataError> {
        self.0.has(&format!("{id}.{column}"))
    }
}

/// `message.key.columns`: the columns of keys, where they are not those of the primary key.
#[derive(Debug, Clone, Default)]
pub(crate) struct KeyColumns(Vec<JavaPatterns>);

impl KeyColumns {
    pub(crate) fn new(config: &Config) -> Result<Self, InvalidConfig> {
        let text = config.string(&KEY_COLUMNS)?;
        let mut columns = Vec::new();
        for entry in text.split(';').filter(|entry| !entry.trim().is_empty()) {
            let (tables, names) = entry.split_once(':').ok_or_else(|| {
                config.invalid(&KEY_COLUMNS, format!("{entry} is not of the form schema.table:column,column"))
            })?;
            for name in names.split(',') {
                let pattern = JavaPatterns::parse(&format!("{}.{}", tables.trim(), name.trim()).replace(',', "\\,"));
                columns.push(pattern.map_err(|cause| config.invalid(&KEY_COLUMNS, cause))?);
            }
        }
        Ok(Self(columns))
    }

    /// The places of a table's columns that the property names, in its order.
    pub(crate) fn places<'c>(
        &self,
        id: &TableId,
        columns: impl Iterator<Item = &'c str> + Clone,
    ) -> Result<Vec<usize>, DataError> {
        let mut places = Vec::new();
        for pattern in &self.0 {
            for (place, name) in columns.clone().enumerate() {
                places.extend(pattern.matches(&format!("{id}.{name}"))?.then_some(place));
            }
        }
        Ok(places)
    }

    /// The names of the columns in the keys of a table's records.
    pub(crate) fn names<'c>(
        &self,
        id: &TableId,
        columns: &[&'c str],
        primary_key: Vec<&'c str>,
    ) -> Result<Vec<&'c str>, DataError> {
        let places = self.places(id, columns.iter().copied())?;
        let named = Vec::from_iter(places.into_iter().filter_map(|place| columns.get(place).copied()));
        Ok(if named.is_empty() { primary_key } else { named })
    }
}

#[cfg(test)]
mod tests {
    use super::super::properties::{SCHEMA_EXCLUDE, SCHEMA_INCLUDE};
    use super::*;
    use crate::testing::config;

    fn table(schema: &str, table: &str) -> TableId {
        TableId { schema: schema.to_owned(), table: table.to_owned() }
    }

    #[test]
    fn tables_and_columns_are_selected_by_whole_names() {
        let schemas = [&SCHEMA_INCLUDE, &SCHEMA_EXCLUDE];
        let included = config(&[("schema.exclude.list", "old"), ("table.include.list", r"public\.b,.*\.a")]);
        let filter = TableFilter::new(&included, schemas).unwrap();
        assert!(filter.has(&table("public", "b")).unwrap() && filter.has(&table("public", "a")).unwrap());
        assert!(!filter.has(&table("public", "bb")).unwrap() && !filter.has(&table("old", "a")).unwrap());
        assert!(filter.place(&table("public", "b")).unwrap() < filter.place(&table("public", "a")).unwrap());
        let both = config(&[("table.include.list", "a"), ("table.exclude.list", "b")]);
        assert!(TableFilter::new(&both, schemas).unwrap_err().cause.contains("table.include.list"));
        let columns = ColumnFilter::new(&config(&[("column.exclude.list", r"public\.b\.secret")])).unwrap();
        assert!(
            columns.has(&table("public", "b"), "id").unwrap() && !columns.has(&table("public", "b"), "secret").unwrap()
        );
    }

    #[test]
    fn a_column_is_not_published_when_its_exclusion_cannot_be_evaluated() {
        let columns =
            ColumnFilter::new(&config(&[("column.exclude.list", r"s\.t\.(?!id$).*,s\.u\.(a|aa)+\1(?<!a)")])).unwrap();
        assert_eq!(["id", "secret"].map(|name| columns.has(&table("s", "t"), name)), [Ok(true), Ok(false)]);
        assert!(columns.has(&table("s", "u"), &"a".repeat(60)).unwrap_err().message.contains("backtracking"));
    }

    #[test]
    fn keys_have_the_columns_of_the_property_in_its_order() {
        let keys = KeyColumns::new(&config(&[("message.key.columns", "public.a:y,x;(.*).b:id")])).unwrap();
        let columns = ["id", "x", "y"];
        assert_eq!(keys.places(&table("public", "a"), columns.into_iter()).unwrap(), [2, 1]);
        assert_eq!(keys.places(&table("other", "b"), columns.into_iter()).unwrap(), [0]);
        assert!(keys.places(&table("public", "c"), columns.into_iter()).unwrap().is_empty());
        assert!(KeyColumns::new(&config(&[("message.key.columns", "public.a")])).is_err());
    }
}
