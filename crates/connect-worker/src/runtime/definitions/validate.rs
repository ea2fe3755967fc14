//! [`check`]: all properties of a connector's configuration, with what is wrong with each.

use ottla_config::secrets::HIDDEN;
use ottla_connect_api::config::{Config, ConfigKey, ConfigType, InvalidConfig, Valid};
use ottla_connect_api::connector::{Direction, Plugin};
use ottla_pattern::Budget;
use ottla_pattern::java::Pattern;
use serde::{Serialize, Serializer};
use serde_json::json;

use super::parts::{errors, parts};
use super::transactions::transactions;
use super::unserved::refused_properties;
use super::{DEAD_LETTERS, HEADER_CONVERTER, KEY_CONVERTER, Shown, TOPICS, TOPICS_REGEX, VALUE_CONVERTER, common};
use crate::runtime::config::{OVERRIDES, WorkerConfig};
use crate::runtime::context::Context;
use crate::runtime::files::Refusal;
use crate::runtime::secrets;

/// A property with its value.
#[derive(Debug, Clone)]
pub(crate) struct Checked {
    pub(crate) definition: Shown,
    value: Option<String>,
    /// The valid values of a connector's own property, if they are a fixed set.
    choices: &'static [&'static str],
    /// What is wrong with it, a sentence each.
    pub(crate) errors: Vec<String>,
}

impl Serialize for Checked {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let value = json!({
            "name": self.definition.name,
            "value": self.value,
            "recommended_values": self.choices,
            "errors": self.errors,
            "visible": true,
        });
        json!({ "definition": self.definition, "value": value }).serialize(serializer)
    }
}

impl Checked {
    /// Checks a property by itself.
    fn new(definition: Shown, key: &ConfigKey, config: &Config) -> Self {
        let errors = config.check(std::slice::from_ref(key)).iter().map(describe_builtin).collect();
        Self { errors, ..Self::unchecked(definition, key, config) }
    }

    /// A property that is checked with others. `config` has it without the prefix that the definition may have.
    pub(super) fn unchecked(definition: Shown, key: &ConfigKey, config: &Config) -> Self {
        let given = config.0.get(key.name).map(String::as_str);
        let value = given.or(definition.default()).map(str::to_owned);
        let value = value.map(|value| if key.kind == ConfigType::Password { HIDDEN.to_owned() } else { value });
        Self { errors: Vec::new(), value, choices: &[], definition }
    }

    /// A property that belongs to no definition.
    fn unexpected(name: &str, error: String) -> Self {
        let key = ConfigKey { name: "", default: Some(""), doc: "", ..super::NAME };
        let definition = Shown::of(&key).below(name, "", -1);
        Self { definition, value: None, choices: &[], errors: vec![error] }
    }
}

/// What is wrong with a property, in a sentence.
pub(crate) fn describe(error: &InvalidConfig) -> String {
    match &error.value {
        // A connector omits a value that may contain a password.
        None => format!("Invalid configuration {}: {}", error.name, error.cause),
        Some(_) => error.to_string(),
    }
}

/// Like [`describe`], for the checks of single properties, transformations and converters. Their errors lack a value
/// only if the property has none.
fn describe_builtin(error: &InvalidConfig) -> String {
    match &error.value {
        None => format!("Missing required configuration \"{}\" which has no default value.", error.name),
        Some(_) => error.to_string(),
    }
}

/// Like [`describe`], but recognizes a required property of `keys` that the configuration lacks.
fn describe_in(keys: &[ConfigKey], config: &Config, error: &InvalidConfig) -> String {
    let is_missing = keys.iter().any(|key| key.name == error.name && config.get(key).is_none());
    if is_missing { describe_builtin(error) } else { describe(error) }
}

/// Checks a configuration with the values that it refers to. The result has the references instead.
/// With a `refusal`, it skips the checks of plugins, which may open the refused file.
pub(crate) async fn check(
    context: &Context,
    plugin: &dyn Plugin,
    config: &Config,
    refusal: Option<Refusal>,
) -> Vec<Checked> {
    let resolved = match context.providers.resolve(config).await {
        Ok(resolved) => resolved,
        Err(error) => return vec![Checked::unexpected("config.providers", error.to_string())],
    };
    let mut all = check_each(plugin, &resolved, &context.config);
    if refusal.is_none() {
        add_errors(&mut all, check_together(plugin, &resolved, &context.config));
    }
    let secrets = secrets::of(context.plugins, config, &resolved);
    for checked in &mut all {
        // Errors of other properties may name a word that happens to be a password.
        if secrets.names.contains(&checked.definition.name) {
            checked.errors.iter_mut().for_each(|error| *error = secrets.redact(error));
        }
        let name = &checked.definition.name;
        if let Some(reference) = config.0.get(name).filter(|value| resolved.0.get(name) != Some(value)) {
            checked.value = Some(reference.clone());
            // The errors may have the value.
            checked
                .errors
                .iter_mut()
                .for_each(|error| *error = format!("The value that {reference} resolves to is invalid"));
        }
    }
    add_errors(&mut all, refusal.map(|refusal| (refusal.property, refusal.message)));
    all
}

/// Checks each property of a connector's configuration against its definition.
fn check_each(plugin: &dyn Plugin, config: &Config, worker: &WorkerConfig) -> Vec<Checked> {
    let mut all: Vec<Checked> = common(plugin.direction())
        .map(|common| {
            let definition = Shown::of_common(common);
            let converters = [KEY_CONVERTER.name, VALUE_CONVERTER.name, HEADER_CONVERTER.name];
            let definition = match converters.contains(&common.key.name) {
                true => definition.with_default(worker.converters.0.get(common.key.name).map(String::as_str)),
                false => definition,
            };
            Checked::new(definition, &common.key, config)
        })
        .collect();
    all.extend(parts(config));
    all.extend(plugin.properties().iter().map(|key| {
        let choices = if let Valid::OneOf(values) | Valid::ExactlyOneOf(values) = key.valid { values } else { &[] };
        Checked { choices, ..Checked::new(Shown::of(key), key, config) }
    }));
    all
}

/// The errors that the plugins and the worker find in the whole configuration, by property.
fn check_together(plugin: &dyn Plugin, config: &Config, worker: &WorkerConfig) -> Vec<(String, String)> {
    let refused = refused_properties(plugin, config).into_iter();
    let invalid = refused.chain(plugin.check(config));
    let mut others =
        Vec::from_iter(invalid.map(|error| (error.name.clone(), describe_in(plugin.properties(), config, &error))));
    others.extend(errors(config, worker).iter().map(|error| (error.name.clone(), describe_builtin(error))));
    others.extend(match plugin.direction() {
        Direction::Sink => topics(config),
        Direction::Source => transactions(plugin, config, worker),
    });
    others.extend(overrides(config, worker));
    others
}

/// Adds errors to the properties with these names.
pub(crate) fn add_errors(all: &mut Vec<Checked>, errors: impl IntoIterator<Item = (String, String)>) {
    for (name, error) in errors {
        match all.iter_mut().find(|checked| checked.definition.name == name) {
            Some(checked) => checked.errors.push(error),
            None => all.push(Checked::unexpected(&name, error)),
        }
    }
}

/// A sink connector reads topics by their names, or by a regular expression.
fn topics(config: &Config) -> Vec<(String, String)> {
    let text = |key: &ConfigKey| config.get(key).map(str::trim).unwrap_or_default();
    let (names, regex, dead_letters) = (text(&TOPICS), text(&TOPICS_REGEX), text(&DEAD_LETTERS));
    let on_both = |error: &str| [TOPICS, TOPICS_REGEX].map(|key| (key.name.to_owned(), error.to_owned())).to_vec();
    match (names.is_empty(), regex.is_empty()) {
        (true, true) => on_both("Must configure one of topics or topics.regex"),
        (false, false) => on_both("topics and topics.regex are mutually exclusive options, but both are set."),
        _ => {
            // The check of the property itself reports an invalid expression.
            let is_read = match Pattern::whole(regex, &mut Budget::of_property()) {
                _ if dead_letters.is_empty() => false,
                Ok(pattern) if names.is_empty() => match pattern.is_match(dead_letters) {
                    Ok(is_match) => is_match,
                    Err(error) => return vec![(TOPICS_REGEX.name.to_owned(), error.into())],
                },
                _ => names.split(',').any(|name| name.trim() == dead_letters),
            };
            let error = || format!("The connector would consume its own dead letter queue {dead_letters}");
            is_read.then(|| (DEAD_LETTERS.name.to_owned(), error())).into_iter().collect()
        }
    }
}

/// The worker may refuse properties of clients.
fn overrides<'c>(config: &'c Config, worker: &'c WorkerConfig) -> impl Iterator<Item = (String, String)> + 'c {
    config.0.keys().filter_map(|name| {
        let property = OVERRIDES.iter().find_map(|prefix| name.strip_prefix(prefix))?;
        let policy = worker.override_policy;
        let error = || format!("The worker's client override policy ({policy:?}) does not allow {name}");
        (!policy.allows(property)).then(|| (name.clone(), error()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_omitted_value_is_not_reported_as_missing() {
        let hidden = InvalidConfig { name: "uri".into(), value: None, cause: "w=0 is not supported".into() };
        let keys = ["uri", "topics"].map(|name| ConfigKey { name, default: None, ..TOPICS });
        let config = Config([("uri".to_owned(), "secret".to_owned())].into());
        assert_eq!(describe_in(&keys, &config, &hidden), "Invalid configuration uri: w=0 is not supported");
        let missing = config.check(&keys);
        assert!(describe_in(&keys, &config, &missing[0]).starts_with("Missing required configuration \"topics\""));
    }
}
