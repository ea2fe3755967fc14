//! The properties of plugins: [`ConfigKey`] describes one, [`Config`] has the values of a plugin.

mod patterns;

use std::collections::BTreeMap;

pub use ottla_config::effect::{self, Unserved, no_effect, refused};
pub use ottla_config::{ConfigType, Importance, Row as ConfigKey, Valid, Value as ConfigValue};

use crate::DataError;
pub use patterns::{JavaPatterns, Patterns};

/// A property with all that is known of it, for tables.
#[must_use]
pub const fn key(
    name: &'static str,
    kind: ConfigType,
    default: Option<&'static str>,
    valid: Valid,
    importance: Importance,
    doc: &'static str,
) -> ConfigKey {
    ConfigKey { name, kind, default, valid, importance, doc }
}

/// The properties of a connector, a task, a converter or a transformation, by name and without a prefix.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Config(pub BTreeMap<String, String>);

/// A property whose value cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("Invalid value {} for configuration {name}: {cause}", .value.as_deref().unwrap_or("null"))]
pub struct InvalidConfig {
    /// Name.
    pub name: String,
    /// Value, if there is one.
    pub value: Option<String>,
    /// What is wrong, in a sentence.
    pub cause: String,
}

impl From<InvalidConfig> for DataError {
    fn from(invalid: InvalidConfig) -> Self {
        Self::needs_operator(invalid)
    }
}

impl<const N: usize> From<[(&str, &str); N]> for Config {
    fn from(properties: [(&str, &str); N]) -> Self {
        Self(properties.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
    }
}

/// Declares a boolean that has no default, because omitting it differs from both values.
#[must_use]
pub const fn optional_boolean(name: &'static str, importance: Importance, doc: &'static str) -> ConfigKey {
    let valid = Valid::OneOf(&["true", "false"]);
    ConfigKey { name, kind: ConfigType::String, default: Some(""), valid, importance, doc }
}

impl Config {
    /// The value of an [`optional_boolean`], or `None` if it is not set.
    ///
    /// # Errors
    /// When it is neither `true` nor `false`.
    pub fn optional_boolean(&self, key: &ConfigKey) -> Result<Option<bool>, InvalidConfig> {
        self.is_set(key)
            .then(|| self.boolean(&ConfigKey { kind: ConfigType::Boolean, valid: Valid::Any, ..*key }))
            .transpose()
    }

    /// The properties whose values cannot be used, in the order of the keys. Defaults are not checked.
    #[must_use]
    pub fn check(&self, keys: &[ConfigKey]) -> Vec<InvalidConfig> {
        let given_or_required = keys.iter().filter(|key| key.default.is_none() || self.is_set(key));
        given_or_required.filter_map(|key| self.value(key).err()).collect()
    }

    /// What is wrong with the properties together, which `read` finds. It reads nothing if a single value is wrong:
    /// [`Self::check`] reports that.
    #[must_use]
    pub fn check_together<T>(
        &self,
        keys: &[ConfigKey],
        read: impl FnOnce(&Self) -> Result<T, InvalidConfig>,
    ) -> Vec<InvalidConfig> {
        if self.check(keys).is_empty() { read(self).err().into_iter().collect() } else { Vec::new() }
    }

    /// The value of a property, or its default, in the property's type.
    ///
    /// # Errors
    /// When there is neither, or the value is not valid.
    pub fn value(&self, key: &ConfigKey) -> Result<ConfigValue, InvalidConfig> {
        let text = self.get(key).ok_or_else(|| self.invalid(key, "the property is required"))?;
        let is_given = self.is_set(key);
        let value = if is_given { key.parse(text) } else { key.parse_type(text) };
        let value = value.map_err(|invalid| self.invalid(key, invalid.why))?;
        let expressions = match &value {
            ConfigValue::Text(text) if is_given && key.valid == Valid::Regex => std::slice::from_ref(text),
            ConfigValue::List(texts) if is_given && key.valid == Valid::Regex => texts,
            _ => &[],
        };
        let mut budget = ottla_pattern::Budget::of_property();
        for text in expressions {
            ottla_pattern::java::Pattern::whole(text, &mut budget)
                .map_err(|error| self.invalid(key, error.to_string()))?;
        }
        Ok(value)
    }

    /// A property of the type [`ConfigType::Boolean`].
    ///
    /// # Errors
    /// See [`Self::value`].
    pub fn boolean(&self, key: &ConfigKey) -> Result<bool, InvalidConfig> {
        match self.value(key)? {
            ConfigValue::Boolean(value) => Ok(value),
            _ => Err(self.invalid(key, "the property is not a boolean")),
        }
    }

    /// A property of the type [`ConfigType::Int`] or [`ConfigType::Short`].
    ///
    /// # Errors
    /// See [`Self::value`].
    pub fn int(&self, key: &ConfigKey) -> Result<i32, InvalidConfig> {
        i32::try_from(self.long(key)?).map_err(|_| self.invalid(key, "the number does not fit in 32 bits"))
    }

    /// A property of the type [`ConfigType::Long`], or of a shorter one.
    ///
    /// # Errors
    /// See [`Self::value`].
    pub fn long(&self, key: &ConfigKey) -> Result<i64, InvalidConfig> {
        match self.value(key)? {
            ConfigValue::Whole(value) => Ok(value),
            _ => Err(self.invalid(key, "the property is not an integer")),
        }
    }

    /// A property of the type [`ConfigType::Double`].
    ///
    /// # Errors
    /// See [`Self::value`].
    pub fn double(&self, key: &ConfigKey) -> Result<f64, InvalidConfig> {
        match self.value(key)? {
            ConfigValue::Double(value) => Ok(value),
            _ => Err(self.invalid(key, "the property is not a floating-point number")),
        }
    }

    /// A property of the type [`ConfigType::List`].
    ///
    /// # Errors
    /// See [`Self::value`].
    pub fn list(&self, key: &ConfigKey) -> Result<Vec<String>, InvalidConfig> {
        match self.value(key)? {
            ConfigValue::List(value) => Ok(value),
            _ => Err(self.invalid(key, "the property is not a list")),
        }
    }

    /// A property of the type [`ConfigType::String`], [`ConfigType::Class`] or [`ConfigType::Password`], without space
    /// around it.
    ///
    /// # Errors
    /// See [`Self::value`].
    pub fn string(&self, key: &ConfigKey) -> Result<String, InvalidConfig> {
        match self.value(key)? {
            ConfigValue::Text(value) => Ok(value),
            _ => Err(self.invalid(key, "the property is not a string")),
        }
    }

    /// The report that the value of a property cannot be used. Passwords are left out.
    #[must_use]
    pub fn invalid(&self, key: &ConfigKey, cause: impl Into<String>) -> InvalidConfig {
        let value = self.get(key).map(|value| match key.kind {
            ConfigType::Password => "[hidden]".to_owned(),
            _ => value.to_owned(),
        });
        InvalidConfig { name: key.name.to_owned(), value, cause: cause.into() }
    }

    /// Whether a property has a value other than its default. Setting the default must equal omitting the property.
    #[doc(hidden)]
    #[must_use]
    pub fn is_set(&self, key: &ConfigKey) -> bool {
        self.get(key) != key.default
    }

    /// The value of a property, or its default.
    #[must_use]
    pub fn get<'c>(&'c self, key: &ConfigKey) -> Option<&'c str> {
        self.0.get(key.name).map(String::as_str).or(key.default)
    }

    /// The properties whose names begin with a prefix, without it.
    #[must_use]
    pub fn below(&self, prefix: &str) -> Self {
        let stripped =
            self.0.iter().filter_map(|(name, value)| Some((name.strip_prefix(prefix)?.to_owned(), value.clone())));
        Self(stripped.collect())
    }
}
