//! Stored configs that this release does not accept, for example because Kafka has raised a minimum. Their defaults
//! apply, but a broker does not take Apache Kafka's place without a Java class that is stored for it.

use std::collections::BTreeSet;

use crate::config::alter::row_of;
use crate::config::refusals::REFERENCE;
use crate::config::row::{ConfigType, Row, Served};
use crate::config::settings::has_reference;
use crate::config::value::InvalidValue;
use crate::config::{link, of_listener};
use crate::image::{ConfigResource, ConfigResourceType, ConfigsImage, MetadataImage};

/// Java classes are stored for a broker that is about to run Ottla for the first time.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "broker {id} has dynamic properties with Java classes that Ottla cannot load: {properties}. Without them, clients \
     could get other permissions. Start this broker with Apache Kafka, replace the classes, and delete the properties \
     with `kafka-configs.sh --alter --entity-type brokers --entity-name {id} --delete-config {properties}`"
)]
pub struct StoredPlugins {
    id: i32,
    properties: String,
}

/// Checks a broker's dynamic properties before it registers. Apache Kafka loads stored classes, such as a principal
/// builder, at startup. A broker whose last registration is from Ottla already runs without them, and may start again.
///
/// # Errors
/// [`StoredPlugins`].
pub fn check_plugins(image: &MetadataImage, id: i32) -> Result<(), StoredPlugins> {
    if image.cluster.broker(id).is_some_and(|last| last.incarnation_id.is_custom()) {
        return Ok(());
    }
    let is_plugin = |(name, text): &(&String, &String)| {
        let row = stored_row(ConfigResourceType::Broker, name).filter(|row| row.kind == ConfigType::Class);
        row.is_some_and(|row| row.parse(text).is_err() || refusal(row, text).is_some())
    };
    let values = image.configs.broker(Some(id)).into_iter().flat_map(|values| values.iter());
    let names: Vec<&str> = values.filter(is_plugin).map(|(name, _)| name.as_str()).collect();
    if names.is_empty() { Ok(()) } else { Err(StoredPlugins { id, properties: names.join(",") }) }
}

/// Logs the invalid configs of the changed resources: one warning for each, whenever its resource changes.
pub(crate) fn warn_about_invalid(configs: &ConfigsImage, changed: &BTreeSet<ConfigResource>) {
    for resource in changed {
        let kind = resource.kind.name();
        for invalid in invalid(configs, resource) {
            tracing::warn!(kind, name = resource.name, "ignoring an invalid stored config: {invalid}");
        }
        for (property, reason) in unsupported(configs, resource) {
            tracing::warn!(kind, name = resource.name, property, reason, "ignoring an unsupported stored config");
        }
        let values = configs.of(resource).into_iter().flat_map(|values| values.iter());
        for (property, _) in values.filter(|(name, text)| has_reference(text) && link::row(name).is_none()) {
            tracing::warn!(
                kind,
                name = resource.name,
                property,
                reason = REFERENCE,
                "a stored config is ignored on nodes with config.providers"
            );
        }
    }
}

fn invalid(configs: &ConfigsImage, resource: &ConfigResource) -> Vec<InvalidValue> {
    let values = configs.of(resource).into_iter().flat_map(|values| values.iter());
    values.filter_map(|(name, text)| stored_row(resource.kind, name)?.parse(text).err()).collect()
}

/// The broker properties that only Apache Kafka can have stored, such as Java classes, each with the reason.
fn unsupported<'a>(configs: &'a ConfigsImage, resource: &ConfigResource) -> Vec<(&'a str, &'static str)> {
    let values = configs.of(resource).filter(|_| resource.kind == ConfigResourceType::Broker);
    let refused =
        |(name, text): (&'a String, &String)| Some((name.as_str(), refusal(stored_row(resource.kind, name)?, text)?));
    values.into_iter().flat_map(|values| values.iter()).filter_map(refused).collect()
}

/// Why a value would be refused in a properties file.
fn refusal(row: &Row, text: &str) -> Option<&'static str> {
    let Served::Refuse(reason) = row.served else { return None };
    (!row.is_default(text)).then_some(reason)
}

/// The row of a property, which for a broker may have the prefix of a listener.
fn stored_row(kind: ConfigResourceType, name: &str) -> Option<&'static Row> {
    let of_listener = || of_listener::row(name).filter(|_| kind == ConfigResourceType::Broker);
    row_of(kind, name).or_else(of_listener)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use ottla_protocol::Uuid;

    use super::*;
    use crate::config::refusals::PLUGIN;
    use crate::delta::MetadataDelta;
    use crate::records::{ConfigRecord, RegisterBrokerRecord};

    const CUSTOM: [&str; 3] =
        ["listener.name.a.principal.builder.class", "principal.builder.class", "ssl.engine.factory.class"];
    const HANDLER: &str = "listener.name.a.oauthbearer.sasl.server.callback.handler.class";

    /// An image in which broker 1 has Java classes among its dynamic properties, and the given registration.
    fn with_classes(incarnation_id: Option<Uuid>) -> MetadataImage {
        let default = "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder";
        let supported = [("listener.name.b.principal.builder.class", default), ("max.connections", "5")];
        let mut delta = MetadataDelta::new(Arc::new(MetadataImage::default()));
        let classes = CUSTOM.into_iter().chain([HANDLER]).map(|name| (name, "com.example.Plugin"));
        for (name, value) in classes.chain(supported) {
            let (name, value) = (name.into(), Some(value.into()));
            delta.replay(&ConfigRecord { resource_type: 4, resource_name: "1".into(), name, value }.into()).unwrap();
        }
        if let Some(incarnation_id) = incarnation_id {
            delta.replay(&RegisterBrokerRecord { broker_id: 1, incarnation_id, ..Default::default() }.into()).unwrap();
        }
        delta.apply(0, 0)
    }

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
    fn a_stored_java_class_is_reported() {
        let broker = ConfigResource { kind: ConfigResourceType::Broker, name: "1".into() };
        let image = with_classes(None);
        assert_eq!(unsupported(&image.configs, &broker), CUSTOM.map(|name| (name, PLUGIN)));
        let sentences: Vec<String> = invalid(&image.configs, &broker).iter().map(ToString::to_string).collect();
        assert!(matches!(&sentences[..], [one] if one.contains("sasl.server.callback.handler.class")), "{sentences:?}");
    }

    /// Apache Kafka 4.4 builds principals with a stored `principal.builder.class` after a restart from a metadata
    /// snapshot. It accepts the property only for a single broker.
    #[test]
    fn a_broker_with_stored_java_classes_starts_only_if_it_already_ran_ottla() {
        let properties = format!("{HANDLER},{}", CUSTOM.join(","));
        for not_ottla in [None, Some(Uuid::from_random_bytes([7; 16]))] {
            let image = with_classes(not_ottla);
            assert_eq!(check_plugins(&image, 1), Err(StoredPlugins { id: 1, properties: properties.clone() }));
            assert_eq!(check_plugins(&image, 2), Ok(()));
        }
        assert_eq!(check_plugins(&with_classes(Some(Uuid::custom_from_random_bytes([7; 16]))), 1), Ok(()));
    }
}
