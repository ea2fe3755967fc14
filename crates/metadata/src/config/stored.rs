//! Stored configs that this release does not accept, for example because Kafka has raised a minimum. Their defaults
//! apply.

use std::collections::{BTreeMap, BTreeSet};

use crate::config::alter::row_of;
use crate::config::dynamic::{OVERRIDES, only_at_the_start, parse_overrides};
use crate::config::refusals::REFERENCE;
use crate::config::row::{Row, Scope, Served};
use crate::config::settings::has_reference;
use crate::config::value::InvalidValue;
use crate::config::{link, of_listener, removed};
use crate::image::{ConfigResource, ConfigResourceType, ConfigsImage};

/// The end of the names of a removed limit, for topics and for brokers.
const TIMESTAMP_LIMIT: &str = "timestamp.difference.max.ms";

/// Logs the invalid configs of the changed resources: one warning for each, whenever its resource changes.
pub fn warn_about_invalid(configs: &ConfigsImage, changed: &BTreeSet<ConfigResource>) {
    for resource in changed {
        let kind = resource.kind.name();
        for invalid in invalid(configs, resource) {
            tracing::warn!(kind, name = resource.name, "ignoring an invalid stored config: {invalid}");
        }
        // The other removed properties do not affect which records are accepted.
        let limits = removed(configs, resource).into_iter().filter(|(name, _)| name.ends_with(TIMESTAMP_LIMIT));
        for (property, reason) in unsupported(configs, resource).into_iter().chain(limits) {
            tracing::warn!(kind, name = resource.name, property, reason, "ignoring a stored config; delete it");
        }
        let values = configs.of(resource).into_iter().flat_map(|values| values.iter());
        for (property, _) in values.filter(|(name, text)| has_reference(text) && link::row(name).is_none()) {
            tracing::warn!(
                kind,
                name = resource.name,
                property,
                reason = REFERENCE,
                "a stored config is ignored on nodes with config.providers; delete it"
            );
        }
    }
}

/// The stored properties of a resource that have no effect, each with the reason.
#[must_use]
pub fn ignored<'a>(configs: &'a ConfigsImage, resource: &ConfigResource) -> Vec<(&'a str, String)> {
    let known = unsupported(configs, resource).into_iter().chain(removed(configs, resource));
    let mut ignored: BTreeMap<&str, String> = known.map(|(name, reason)| (name, reason.to_owned())).collect();
    for (name, text) in configs.of(resource).into_iter().flat_map(|values| values.iter()) {
        let reason = match stored_row(resource.kind, name).map(|row| (row, row.parse(text))) {
            _ if has_reference(text) && link::row(name).is_none() => REFERENCE.to_owned(),
            Some((_, Err(invalid))) => invalid.to_string(),
            Some((row, _)) if row.served == Served::Warn && !row.is_default(text) => "it is not supported".to_owned(),
            None if !name.starts_with("ottla.") => "Ottla does not have this property".to_owned(),
            _ => continue,
        };
        ignored.entry(name).or_insert(reason);
    }
    ignored.into_iter().collect()
}

/// The properties that only releases before Kafka 4 apply.
fn removed<'a>(configs: &'a ConfigsImage, resource: &ConfigResource) -> Vec<(&'a str, &'static str)> {
    let list = match resource.kind {
        ConfigResourceType::Topic => removed::TOPIC,
        ConfigResourceType::Broker => removed::BROKER,
        _ => &[],
    };
    let names = configs.of(resource).into_iter().flat_map(|values| values.keys());
    let reason = |name: &str| match name.ends_with(TIMESTAMP_LIMIT) {
        true => "Kafka 4 has replaced it with the limits `before.max.ms` and `after.max.ms`",
        false => "Kafka 4 has removed it",
    };
    names.filter(|name| removed::find(list, name).is_some()).map(|name| (name.as_str(), reason(name))).collect()
}

fn invalid(configs: &ConfigsImage, resource: &ConfigResource) -> Vec<InvalidValue> {
    let values = configs.of(resource).into_iter().flat_map(|values| values.iter());
    values.filter_map(|(name, text)| stored_row(resource.kind, name)?.parse(text).err()).collect()
}

/// The broker properties without effect, such as Java classes that Apache Kafka has stored, each with the reason.
fn unsupported<'a>(configs: &'a ConfigsImage, resource: &ConfigResource) -> Vec<(&'a str, &'static str)> {
    let values = configs.of(resource).filter(|_| resource.kind == ConfigResourceType::Broker);
    let refused = |(name, text): (&'a String, &String)| {
        let row = stored_row(resource.kind, name).filter(|row| row.parse(text).is_ok())?;
        let read_only = || is_read_only_of_listener(name).then_some("it can be set only in the properties file");
        let malformed = || is_malformed(row, text).then_some("each item must be a host and a limit");
        let reason = only_at_the_start(row.name).or_else(|| refusal(row, text)).or_else(read_only).or_else(malformed);
        Some((name.as_str(), reason?))
    };
    values.into_iter().flat_map(|values| values.iter()).filter_map(refused).collect()
}

/// Why a value would be refused in a properties file.
pub(super) fn refusal(row: &Row, text: &str) -> Option<&'static str> {
    let Served::Refuse(reason) = row.served else { return None };
    (!row.is_default(text)).then_some(reason)
}

/// Whether a value is a list of connection limits that Ottla cannot parse.
pub(super) fn is_malformed(row: &Row, text: &str) -> bool {
    row.name == OVERRIDES && !has_reference(text) && parse_overrides(text).is_err()
}

/// Whether a property is read only at startup, but has a prefix, with which Apache Kafka stores it nevertheless.
fn is_read_only_of_listener(name: &str) -> bool {
    of_listener::row(name).is_some_and(|row| row.scope == Scope::ReadOnly)
}

/// The row of a property, which for a broker may have the prefix of a listener.
pub(super) fn stored_row(kind: ConfigResourceType, name: &str) -> Option<&'static Row> {
    let of_listener = || of_listener::row(name).filter(|_| kind == ConfigResourceType::Broker);
    row_of(kind, name).or_else(of_listener)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::config::refusals::PLUGIN;
    use crate::delta::MetadataDelta;
    use crate::image::MetadataImage;
    use crate::records::ConfigRecord;

    #[test]
    fn each_invalid_value_is_reported_once() {
        let mut delta = MetadataDelta::new(Arc::new(MetadataImage::default()));
        for (name, value) in [("segment.bytes", "104857"), ("retention.ms", "5"), ("message.format.version", "2.8")] {
            let record = ConfigRecord {
                resource_type: 2,
                resource_name: "shop".into(),
                name: name.into(),
                value: Some(value.into()),
            };
            delta.replay(&record.into()).unwrap();
        }
        let invalid = invalid(&delta.apply(0, 0).configs, &ConfigResource::topic("shop"));
        let sentences: Vec<String> = invalid.iter().map(ToString::to_string).collect();
        let sentence = "Invalid value 104857 for configuration segment.bytes: Value must be at least 1048576";
        assert_eq!(sentences, [sentence]);
    }

    #[test]
    fn stored_properties_without_effect_are_reported() {
        let default = "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder";
        let custom = ["listener.name.a.principal.builder.class", "principal.builder.class", "ssl.engine.factory.class"];
        let supported = [("listener.name.b.principal.builder.class", default), ("max.connections", "5")];
        let lifetime = "listener.name.a.connections.max.reauth.ms";
        let handler = "listener.name.a.oauthbearer.sasl.server.callback.handler.class";
        let mut delta = MetadataDelta::new(Arc::new(MetadataImage::default()));
        let classes = custom.into_iter().chain([handler]).map(|name| (name, "com.example.Plugin"));
        for (name, value) in classes.chain(supported).chain([("listeners", "A://:1"), (lifetime, "5")]) {
            let (name, value) = (name.into(), Some(value.into()));
            delta.replay(&ConfigRecord { resource_type: 4, resource_name: "1".into(), name, value }.into()).unwrap();
        }
        let broker = ConfigResource { kind: ConfigResourceType::Broker, name: "1".into() };
        let image = delta.apply(0, 0);
        let mut expected = custom.map(|name| (name, PLUGIN)).to_vec();
        expected.insert(1, ("listeners", only_at_the_start("listeners").unwrap()));
        expected.insert(0, (lifetime, "it can be set only in the properties file"));
        assert_eq!(unsupported(&image.configs, &broker), expected);
        let sentences: Vec<String> = invalid(&image.configs, &broker).iter().map(ToString::to_string).collect();
        assert!(matches!(&sentences[..], [one] if one.contains("sasl.server.callback.handler.class")), "{sentences:?}");
    }
}
