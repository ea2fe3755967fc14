//! [`Conversions`]: whether a sink may store a value that differs from the record's, and the warnings when it does.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;

use ottla_connect_api::DataError;
use ottla_connect_api::config::ConfigType::{Boolean, String as Text};
use ottla_connect_api::config::Importance::Medium;
use ottla_connect_api::config::Valid::{Any, OneOf};
use ottla_connect_api::config::{Config, ConfigKey, InvalidConfig, key};
use ottla_connect_api::data::{Schema, Value};
use ottla_connect_api::warnings::Warning;
use parking_lot::Mutex;

use super::precision::time_unit;
use crate::warnings;

pub(crate) const REPLACE_NULL: ConfigKey = key(
    "replace.null.with.default",
    Boolean,
    Some("true"),
    Any,
    Medium,
    "Whether a field's default value is written instead of null.",
);
pub(crate) const ALLOW_LOSS: ConfigKey = key(
    "allow.lossy.conversions",
    Text,
    Some("auto"),
    OneOf(&["auto", "true", "false"]),
    Medium,
    "Whether a record is written if that changes a value or overwrites a row with another key. true writes it and reports a diagnostic, and false rejects it. auto accepts only dropped fractional seconds and rounded floating-point values, but equals true if errors.tolerance=all is set without a dead letter queue, which would discard the whole record.",
);
pub(crate) const ALLOW_KEY_LOSS: ConfigKey = key(
    "allow.lossy.keys",
    Text,
    Some("auto"),
    OneOf(&["auto", "true", "false"]),
    Medium,
    "Whether a record is written if the table can merge its key with a different key. true writes it and reports a diagnostic, and false rejects it. auto follows allow.lossy.conversions and, unless that accepts every loss, also rejects a key that selects the row of a different key, or collides with a recent key of the same worker. In a JDBC key column without a time zone, false also rejects a constant UTC offset that differs from db.timezone.",
);

/// The maximum number of tables whose last schema is remembered.
const MAX_SCHEMAS: usize = if cfg!(test) { 2 } else { 10_000 };

/// The values of `allow.lossy.conversions` and `allow.lossy.keys`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum AllowLoss {
    Never,
    #[default]
    Auto,
    Always,
}

/// What a write can lose.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Loss {
    /// Fractional seconds, or the last digits of a floating-point value.
    Rounding,
    /// Any other part of a value.
    Value,
    /// The identity of a row, because the table compares keys differently from the topic, or has another unique index.
    Key,
    /// Digits of a key, which merges rows only if another key differs in nothing else.
    KeyRounding,
    /// Like `KeyRounding`, for a part of a key that `allow.lossy.conversions=false` does not protect.
    KeyDetail,
}

/// The conversion settings of a task.
#[derive(Debug, Clone, Default)]
pub(crate) struct Conversions {
    pub(crate) replaces_null: bool,
    allow_loss: AllowLoss,
    allow_key_loss: AllowLoss,
    /// The schema of the last record for each table.
    schemas: Arc<Mutex<BTreeMap<String, Arc<Schema>>>>,
}

impl Conversions {
    pub(crate) fn new(config: &Config) -> Result<Self, InvalidConfig> {
        let text = |name: &str| config.0.get(name).map_or("", |value| value.trim());
        let discards = text("errors.tolerance").eq_ignore_ascii_case("all")
            && text("errors.deadletterqueue.topic.name").is_empty();
        Ok(Self {
            replaces_null: config.boolean(&REPLACE_NULL)?,
            allow_loss: match config.string(&ALLOW_LOSS)?.to_ascii_lowercase().as_str() {
                "false" => AllowLoss::Never,
                "auto" if !discards => AllowLoss::Auto,
                _ => AllowLoss::Always,
            },
            allow_key_loss: match config.string(&ALLOW_KEY_LOSS)?.to_ascii_lowercase().as_str() {
                "false" => AllowLoss::Never,
                "auto" => AllowLoss::Auto,
                _ => AllowLoss::Always,
            },
            schemas: Arc::default(),
        })
    }

    /// Whether a loss is accepted and reported. Otherwise the record is rejected.
    pub(crate) fn allows(&self, loss: Loss) -> bool {
        match (self.allow_loss, loss) {
            (_, Loss::KeyDetail) => self.allow_key_loss != AllowLoss::Never,
            (_, Loss::Key | Loss::KeyRounding) if self.allow_key_loss != AllowLoss::Auto => {
                self.allow_key_loss == AllowLoss::Always
            }
            (AllowLoss::Always, _) | (AllowLoss::Auto, Loss::Rounding | Loss::KeyRounding) => true,
            (AllowLoss::Never, _) | (AllowLoss::Auto, Loss::Value | Loss::Key) => false,
        }
    }

    /// Whether a changed key is written only if it collides with no earlier key.
    pub(crate) fn checks_collisions(&self) -> bool {
        self.allow_key_loss == AllowLoss::Auto && self.allow_loss != AllowLoss::Always
    }

    /// Warns of schema changes that affect a table's existing rows, which no check of a single value can detect.
    pub(crate) fn observe(&self, table: &str, schema: Option<&Arc<Schema>>) {
        let Some(schema) = schema else { return };
        let mut schemas = self.schemas.lock();
        let Some(last) = schemas.get_mut(table) else {
            if schemas.len() >= MAX_SCHEMAS {
                schemas.pop_first();
            }
            schemas.insert(table.to_owned(), Arc::clone(schema));
            return;
        };
        if Arc::ptr_eq(last, schema) {
            return;
        }
        let last = std::mem::replace(last, Arc::clone(schema));
        drop(schemas);
        for (index, old) in last.fields().iter().enumerate() {
            let column = self.column(table, &old.name);
            // Most fields keep their position.
            match schema.fields().get(index).into_iter().chain(schema.fields()).find(|new| new.name == old.name) {
                None => column.warn(warnings::MISSING_FIELD),
                Some(new) if time_unit(&old.schema) != time_unit(&new.schema) => column.warn(warnings::UNIT_CHANGED),
                Some(_) => {}
            }
        }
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

    /// Reports a change that the settings allow.
    fn accept(self, warning: Warning) {
        self.warn(warning);
        if self.is_key {
            self.warn(warnings::KEY_CHANGED);
        }
    }

    /// Applies `replace.null.with.default`.
    pub(crate) fn or_default<'v>(self, schema: Option<&'v Schema>, value: &'v Value) -> &'v Value {
        match (value, schema.and_then(|schema| schema.default.as_ref())) {
            (Value::Null, Some(default)) if self.conversions.replaces_null && *default != Value::Null => {
                self.warn(warnings::NULL_REPLACED);
                default
            }
            _ => value,
        }
    }

    /// Reports rounding in a table without keys: the digits are an artifact of the format, or no time type has them.
    pub(crate) fn round(self) {
        self.warn(warnings::DIGITS_DROPPED);
    }

    pub(crate) fn rejects_key(self, loss: Loss) -> bool {
        self.is_key && !self.conversions.allows(loss)
    }

    /// Reports a change that is rejected only in a key, where it counts as `loss`.
    pub(crate) fn adjust(self, warning: Warning, loss: Loss) -> Result<(), DataError> {
        if self.rejects_key(loss) {
            return self.lose(format_args!("the column cannot store the key exactly: {}", warning.remedy));
        }
        self.accept(warning);
        Ok(())
    }

    /// Whether fractional seconds and floating-point values may be rounded. Reports it if so.
    pub(crate) fn accepts_rounding(self) -> bool {
        let is_allowed = self.conversions.allows(if self.is_key { Loss::Key } else { Loss::Rounding });
        if is_allowed {
            self.accept(warnings::VALUE_ROUNDED);
        }
        is_allowed
    }

    /// Rejects a changed value unless the settings allow it. The caller adds the table and the column to the error.
    pub(crate) fn lose(self, cause_and_remedy: impl Display) -> Result<(), DataError> {
        let (loss, property) =
            if self.is_key { (Loss::Key, ALLOW_KEY_LOSS.name) } else { (Loss::Value, ALLOW_LOSS.name) };
        if !self.conversions.allows(loss) {
            return Err(DataError::new(format!("{cause_and_remedy}, or set {property}=true to accept the loss")));
        }
        self.accept(warnings::VALUE_CHANGED);
        Ok(())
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
    fn each_setting_allows_its_kinds_of_loss() {
        let (all, some, none) = ([true; 4], [true, true, false, false], [false; 4]);
        let errors = [("errors.tolerance", "all"), ("errors.deadletterqueue.topic.name", "letters")];
        for (value, expected) in [
            (None, [some, all, some]),
            (Some("auto"), [some, all, some]),
            (Some("true"), [all; 3]),
            (Some(" FALSE "), [none; 3]),
        ] {
            let allowed = [0, 1, 2].map(|count| {
                let own = value.map(|value| (ALLOW_LOSS.name, value));
                let conversions = conversions(&[&errors[..count], own.as_slice()].concat());
                [Loss::Rounding, Loss::KeyRounding, Loss::Value, Loss::Key].map(|loss| conversions.allows(loss))
            });
            assert_eq!(allowed, expected, "{value:?}");
        }
    }

    #[test]
    fn the_setting_for_keys_does_not_affect_values() {
        for (keys, values, expected) in [
            ("true", "auto", [true, true, true, false]),
            ("true", "false", [true, true, true, false]),
            ("auto", "auto", [false, true, true, false]),
            ("auto", "false", [false, false, true, false]),
            ("false", "true", [false, false, false, true]),
        ] {
            let conversions = conversions(&[(ALLOW_KEY_LOSS.name, keys), (ALLOW_LOSS.name, values)]);
            let losses = [Loss::Key, Loss::KeyRounding, Loss::KeyDetail, Loss::Value];
            assert_eq!(losses.map(|loss| conversions.allows(loss)), expected);
        }
    }

    #[test]
    fn replaced_nulls_are_counted_for_each_column() {
        let (conversions, mut schema) = (conversions(&[]), Schema::new(Type::Int32).optional());
        schema.default = Some(Value::Int32(5));
        let task = Diagnostics::default();
        for column in ["a", "a", "b"] {
            let written = task.sync_scope(|| conversions.column("t", column).or_default(Some(&schema), &Value::Null));
            assert_eq!(written, &Value::Int32(5));
        }
        let counts = Vec::from_iter(task.list().into_iter().map(|entry| (entry.subject, entry.count)));
        assert_eq!(counts, [("t.a".to_owned(), 2), ("t.b".to_owned(), 1)]);
    }

    #[test]
    fn changed_units_and_missing_fields_are_logged() {
        let (conversions, task) = (conversions(&[]), Diagnostics::default());
        for (table, name, kind, warnings) in [
            ("a", "at", "Timestamp", 0),
            ("b", "at", "Timestamp", 0),
            ("c", "at", "Timestamp", 0),
            ("a", "at", "Timestamp", 0),
            ("a", "at", "Timestamp", 0),
            ("a", "at", "MicroTimestamp", 1),
            ("a", "renamed", "MicroTimestamp", 2),
        ] {
            let mut time = Schema::new(Type::Int64);
            time.name = Some(format!("io.debezium.time.{kind}"));
            let fields = vec![Field { name: name.to_owned(), schema: Arc::new(time) }];
            task.sync_scope(|| conversions.observe(table, Some(&Arc::new(Schema::new(Type::Struct(fields))))));
            assert_eq!(task.list().len(), warnings);
        }
        assert_eq!(conversions.schemas.lock().len(), MAX_SCHEMAS);
    }
}
