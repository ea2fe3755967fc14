//! [`Conversions`]: whether a sink may store a value that differs from the record's.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;

use ottla_connect_api::DataError;
use ottla_connect_api::config::ConfigType::Boolean;
use ottla_connect_api::config::Importance::Medium;
use ottla_connect_api::config::Valid::Any;
use ottla_connect_api::config::{Config, ConfigKey, InvalidConfig, key};
use ottla_connect_api::data::{Schema, Value};
use ottla_connect_api::warnings::Warning;
use parking_lot::Mutex;

use super::precision::time_unit;
use crate::warnings;

pub(crate) const REPLACE_NULL: ConfigKey = key(
    "replace.null.with.default",
    Boolean,
    Some("false"),
    Any,
    Medium,
    "Whether the default value of an optional field is written instead of null.",
);
pub(crate) const ALLOW_LOSS: ConfigKey = key(
    "allow.lossy.conversions",
    Boolean,
    Some("false"),
    Any,
    Medium,
    "Whether a record is written if a column would change one of its values, for example by rounding. Otherwise the record is rejected.",
);
pub(crate) const ALLOW_KEY_LOSS: ConfigKey = key(
    "allow.lossy.keys",
    Boolean,
    Some("false"),
    Any,
    Medium,
    "Whether a record is written if the table would change its key, or can confuse it with a different key. Rows can then be overwritten, deleted or duplicated.",
);

/// Names the replacements of the value `auto`, which both properties had.
pub(crate) fn removed_values(config: &Config) -> Vec<InvalidConfig> {
    let advice =
        "auto was removed: remove the property to reject lossy writes, or set it to true; see the upgrade guide";
    let is_auto = |key: &&ConfigKey| config.get(key).is_some_and(|value| value.trim().eq_ignore_ascii_case("auto"));
    [ALLOW_LOSS, ALLOW_KEY_LOSS].iter().filter(is_auto).map(|key| config.invalid(key, advice)).collect()
}

/// The maximum number of tables whose last schema is remembered.
const MAX_SCHEMAS: usize = if cfg!(test) { 2 } else { 10_000 };

/// What a write can lose.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Loss {
    /// A part of a value.
    Value,
    /// The identity of a row, because the table changes its key, compares keys differently from the topic, or has
    /// another unique index.
    Key,
}

/// The conversion settings of a task.
#[derive(Debug, Clone, Default)]
pub(crate) struct Conversions {
    pub(crate) replaces_null: bool,
    allows_loss: bool,
    allows_key_loss: bool,
    /// The schema of the last record for each table.
    schemas: Arc<Mutex<BTreeMap<String, Arc<Schema>>>>,
}

impl Conversions {
    pub(crate) fn new(config: &Config) -> Result<Self, InvalidConfig> {
        Ok(Self {
            replaces_null: config.boolean(&REPLACE_NULL)?,
            allows_loss: config.boolean(&ALLOW_LOSS)?,
            allows_key_loss: config.boolean(&ALLOW_KEY_LOSS)?,
            schemas: Arc::default(),
        })
    }

    /// Whether the user has accepted a loss. Otherwise the record is rejected.
    pub(crate) fn allows(&self, loss: Loss) -> bool {
        match loss {
            Loss::Value => self.allows_loss,
            Loss::Key => self.allows_key_loss,
        }
    }

    /// Fails if a column would mix time units. Only a column that `has_unit` converts them.
    pub(crate) fn check_units(
        &self,
        table: &str,
        schema: Option<&Arc<Schema>>,
        has_unit: impl Fn(&str) -> bool,
    ) -> Result<(), DataError> {
        match self.changed_units(table, schema).into_iter().find(|field| !self.allows_loss && !has_unit(field)) {
            Some(field) => Err(DataError::needs_operator(format!(
                "table {table}, column {field}: the time unit of the field has changed, so the column would mix two \
                 units: convert it to a date or time type with ALTER TABLE, or set {}=true to accept that",
                ALLOW_LOSS.name
            ))),
            None => Ok(()),
        }
    }

    /// The fields whose time unit differs from that in the table's previous record. Warns of those that are gone.
    fn changed_units(&self, table: &str, schema: Option<&Arc<Schema>>) -> Vec<String> {
        let mut changed = Vec::new();
        let Some(schema) = schema else { return changed };
        let mut schemas = self.schemas.lock();
        let Some(last) = schemas.get_mut(table) else {
            if schemas.len() >= MAX_SCHEMAS {
                schemas.pop_first();
            }
            schemas.insert(table.to_owned(), Arc::clone(schema));
            return changed;
        };
        if Arc::ptr_eq(last, schema) {
            return changed;
        }
        let last = std::mem::replace(last, Arc::clone(schema));
        drop(schemas);
        for (index, old) in last.fields().iter().enumerate() {
            // Most fields keep their position.
            match schema.fields().get(index).into_iter().chain(schema.fields()).find(|new| new.name == old.name) {
                None => self.column(table, &old.name).warn(warnings::MISSING_FIELD),
                Some(new) if time_unit(&old.schema).zip(time_unit(&new.schema)).is_some_and(|(a, b)| a != b) => {
                    changed.push(old.name.clone());
                }
                Some(_) => {}
            }
        }
        changed
    }

    pub(crate) fn column<'c>(&'c self, table: &'c str, column: &'c str) -> Destination<'c> {
        Destination { conversions: self, table, column, is_key: false }
    }
}

/// The column that a value is written to.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Destination<'c> {
    conversions: &'c Conversions,
    table: &'c str,
    column: &'c str,
    /// Whether the value selects the row to change, so that any change to it can overwrite another row.
    pub(crate) is_key: bool,
}

impl Destination<'_> {
    /// Counts a warning for this column.
    pub(crate) fn warn(self, warning: Warning) {
        warning.report(&[self.table, self.column].join("."));
    }

    /// Applies `replace.null.with.default`.
    pub(crate) fn or_default<'v>(self, schema: Option<&'v Schema>, value: &'v Value) -> &'v Value {
        match (value, schema) {
            (Value::Null, Some(schema)) if self.conversions.replaces_null || !schema.is_optional => {
                schema.default.as_ref().unwrap_or(value)
            }
            _ => value,
        }
    }

    /// Rejects a changed value unless the settings allow it. The caller adds the table and the column to the error.
    pub(crate) fn lose(self, cause_and_remedy: impl Display) -> Result<(), DataError> {
        let (loss, property) =
            if self.is_key { (Loss::Key, ALLOW_KEY_LOSS.name) } else { (Loss::Value, ALLOW_LOSS.name) };
        if self.conversions.allows(loss) {
            return Ok(());
        }
        Err(DataError::new(format!("{cause_and_remedy}, or set {property}=true to accept the loss")))
    }
}

#[cfg(test)]
mod tests {
    use ottla_connect_api::data::{Field, Type};
    use ottla_env::diagnostic::Diagnostics;

    use super::*;

    fn conversions(properties: &[(&str, &str)]) -> Conversions {
        Conversions::new(&Config(properties.iter().map(|&(name, value)| (name.into(), value.into())).collect()))
            .unwrap()
    }

    #[test]
    fn only_its_own_property_allows_a_loss() {
        for (property, expected) in [
            (("errors.tolerance", "all"), [false, false]),
            ((ALLOW_LOSS.name, "true"), [true, false]),
            ((ALLOW_KEY_LOSS.name, "true"), [false, true]),
        ] {
            let conversions = conversions(&[property]);
            assert_eq!([Loss::Value, Loss::Key].map(|loss| conversions.allows(loss)), expected, "{property:?}");
        }
    }

    #[test]
    fn a_null_is_replaced_only_on_request() {
        let mut schema = Schema::new(Type::Int32).optional();
        schema.default = Some(Value::Int32(5));
        for (properties, expected) in [(&[][..], Value::Null), (&[(REPLACE_NULL.name, "true")], Value::Int32(5))] {
            assert_eq!(conversions(properties).column("t", "c").or_default(Some(&schema), &Value::Null), &expected);
        }
    }

    #[test]
    fn a_changed_unit_fails_and_a_missing_field_is_reported() {
        let (conversions, task) = (conversions(&[]), Diagnostics::default());
        for (table, name, kind, warnings) in [
            ("a", "at", "Timestamp", 0),
            ("b", "at", "Timestamp", 0),
            ("c", "at", "Timestamp", 0),
            ("a", "at", "Timestamp", 0),
            ("a", "at", "Timestamp", 0),
            ("a", "at", "MicroTimestamp", 0),
            ("a", "renamed", "MicroTimestamp", 1),
        ] {
            let mut time = Schema::new(Type::Int64);
            time.name = Some(format!("io.debezium.time.{kind}"));
            let fields = vec![Field { name: name.to_owned(), schema: Arc::new(time) }];
            let schema = Arc::new(Schema::new(Type::Struct(fields)));
            let checked = task.sync_scope(|| conversions.check_units(table, Some(&schema), |_| false));
            assert_eq!(checked.is_err(), (name, kind) == ("at", "MicroTimestamp"));
            assert_eq!(task.list().len(), warnings);
        }
        assert_eq!(conversions.schemas.lock().len(), MAX_SCHEMAS);
    }
}
