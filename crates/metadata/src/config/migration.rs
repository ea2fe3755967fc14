//! Finds the stored properties with which Ottla and Apache Kafka would admit different clients.
//!
//! Kafka applies a listener's stores and the connection limits at once. Whether it applies other security properties
//! depends on its release, on its snapshots, and on whether the listener was added dynamically. The metadata does not
//! show the outcome, so these values must agree with the file before a node changes between the two.

use crate::config::broker_config::BrokerConfig;
use crate::config::dynamic::in_effect;
use crate::config::effective::{
    EffectiveConfig, IGNORING, PER_ADDRESS, controlling_access, is_keystore, used_listeners,
};
use crate::config::{Layers, of_listener};
use crate::image::MetadataImage;

/// A stored value that Ottla and Kafka treat differently.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Conflict {
    pub name: String,
    /// `None` for a secret.
    pub value: Option<String>,
    pub is_cluster_wide: bool,
    /// Why Ottla cannot apply the value; `None` if Ottla applies it and Kafka may not.
    pub ignored_because: Option<&'static str>,
    /// The listeners that read the property.
    pub listeners: Vec<String>,
}

impl Conflict {
    /// Describes the conflict, without a secret.
    #[must_use]
    pub fn describe(&self) -> String {
        let value = self.value.as_ref().map(|value| format!("={value}")).unwrap_or_default();
        let reason = self.ignored_because.unwrap_or("Ottla applies it, whereas Apache Kafka may only have stored it");
        format!("the dynamic `{}{value}` differs from the properties file, and {reason}", self.name)
    }
}

/// A node must not start in place of Apache Kafka.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "node {id} could admit other clients than Apache Kafka did: {}. Copy the values that should apply to the \
     properties file. To delete the others with `kafka-configs --delete-config`, start Apache Kafka again. Or copy \
     the dynamic keystore and truststore of the listeners to the file as well, and start Ottla with {IGNORING}={}",
    conflicts.iter().map(Conflict::describe).collect::<Vec<_>>().join("; "),
    listeners(conflicts)
)]
pub struct MigrationError {
    pub id: i32,
    pub conflicts: Vec<Conflict>,
}

fn listeners(conflicts: &[Conflict]) -> String {
    let names: std::collections::BTreeSet<&str> =
        conflicts.iter().flat_map(|conflict| &conflict.listeners).map(String::as_str).collect();
    Vec::from_iter(names).join(",")
}

/// Whether the last registration of this node is from Apache Kafka. With a `metadata.version` below 3.7, a controller
/// has no registration, and cannot have dynamic properties of its own either.
#[must_use]
pub fn replaces_kafka(config: &BrokerConfig, image: &MetadataImage) -> bool {
    match config.roles.broker {
        true => image.cluster.broker(config.node_id).is_some_and(|last| !last.incarnation_id.is_custom()),
        false => image.cluster.controllers.get(&config.node_id).is_some_and(|last| !last.incarnation_id.is_custom()),
    }
}

/// The stored values that differ from the file, except for those that both Ottla and Kafka apply.
#[must_use]
pub fn conflicts(config: &BrokerConfig, image: &MetadataImage) -> Vec<Conflict> {
    let layers = Layers::of_broker(config, &image.configs);
    let (settings, of_file) = (in_effect(config, &layers), EffectiveConfig::of_file(config));
    let mut conflicts = Vec::new();
    for value in controlling_access(config, &layers) {
        let is_store = is_keystore(value.row.name) || value.row.name.starts_with("ssl.truststore.");
        let kafka_applies =
            value.name.starts_with(PER_ADDRESS) || (is_store && of_listener::listener_of(value.name).is_some());
        if (kafka_applies && value.ignored_because.is_none()) || value.is_in_file(config) {
            continue;
        }
        let listeners = used_listeners(config).filter(|listener| value.concerns(listener, &settings));
        let listeners: Vec<String> =
            listeners.map(|listener| listener.name).filter(|name| !of_file.ignores_stored(name)).collect();
        if !listeners.is_empty() {
            conflicts.push(Conflict {
                name: value.name.to_owned(),
                value: (!value.row.is_sensitive()).then(|| value.text.to_owned()),
                is_cluster_wide: value.broker.is_none(),
                ignored_because: value.ignored_because,
                listeners,
            });
        }
    }
    conflicts
}

/// Checks a node before it registers.
///
/// # Errors
/// If it replaces Apache Kafka and has conflicts.
pub fn check(config: &BrokerConfig, image: &MetadataImage) -> Result<(), MigrationError> {
    let conflicts = if replaces_kafka(config, image) { conflicts(config, image) } else { Vec::new() };
    if conflicts.is_empty() { Ok(()) } else { Err(MigrationError { id: config.node_id, conflicts }) }
}

#[cfg(test)]
mod tests {
    use ottla_protocol::Uuid;

    use super::*;
    use crate::config::dynamic::OVERRIDES;
    use crate::config::effective::tests::{FILE, config, image};
    use crate::records::{RegisterBrokerRecord, RegisterControllerRecord};

    /// Checks node 1 with a stored property of `broker`, after it has run Kafka or Ottla.
    fn checked(file: &str, broker: &str, name: &str, value: &str, was_kafka: bool) -> Result<(), MigrationError> {
        let config = config(file);
        let incarnation_id =
            if was_kafka { Uuid::from_random_bytes([7; 16]) } else { Uuid::custom_from_random_bytes([7; 16]) };
        let registration = match config.roles.broker {
            true => RegisterBrokerRecord { broker_id: 1, incarnation_id, ..Default::default() }.into(),
            false => RegisterControllerRecord { controller_id: 1, incarnation_id, ..Default::default() }.into(),
        };
        check(&config, &image(broker, name, value, Some(registration)))
    }

    #[test]
    fn a_stored_value_must_have_the_same_effect_as_under_kafka() {
        let builder = "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder";
        for (name, refused, accepted) in [
            ("principal.builder.class", "com.example.Builder", builder),
            ("listener.name.b.ssl.engine.factory.class", "com.example.Factory", ""),
            ("sasl.enabled.mechanisms", "SCRAM-SHA-256", "SCRAM-SHA-256, PLAIN"),
            ("listener.name.b.sasl.enabled.mechanisms", "SCRAM-SHA-256", "PLAIN,SCRAM-SHA-256"),
            ("listener.name.b.ssl.client.auth", "required", "none"),
            ("listener.name.b.plain.connections.max.reauth.ms", "60000", "0"),
            ("listener.name.b.ssl.principal.mapping.rules", "RULE:^CN=(.*)$/$1/,DEFAULT", "DEFAULT"),
            ("listener.name.b.ssl.truststore.location", "${env:TRUSTED}", "/etc/trusted.pem"),
            ("listener.name.b.ssl.keystore.location", "${env:OWN}", "/etc/own.pem"),
            ("ssl.truststore.location", "/etc/trusted.pem", ""),
            ("listeners", "B://:2,C://:3", "B://:2,A://:1,C://:3"),
            ("listener.security.protocol.map", "A:SSL,B:SSL,C:SSL", "A:PLAINTEXT,B:SASL_SSL,C:SSL"),
            (OVERRIDES, "${env:BLOCKED}", "10.0.0.5:0,10.0.0.6:-1"),
        ] {
            let error = checked(FILE, "1", name, refused, true).unwrap_err().to_string();
            assert!(error.contains(&format!("`{name}={refused}`")), "{error}");
            assert_eq!(checked(FILE, "1", name, accepted, true), Ok(()));
            assert_eq!(checked(FILE, "2", name, refused, true), Ok(()));
            assert_eq!(checked(FILE, "", name, refused, true).is_err(), name == OVERRIDES);
            assert_eq!(checked(FILE, "1", name, refused, false), Ok(()));
            let ignoring = format!("{FILE}\n{}", error.rsplit(' ').next().unwrap());
            assert_eq!(checked(&ignoring, "1", name, refused, true), Ok(()), "{error}");
        }
        assert_eq!(checked(FILE, "1", "num.network.threads", "7", true), Ok(()));
        assert_eq!(checked(FILE, "1", "listener.name.unused.ssl.client.auth", "required", true), Ok(()));
    }

    #[test]
    fn a_stored_value_is_compared_with_the_most_specific_one_of_the_file() {
        let keys = ["listener.name.b.plain.", "plain.", "listener.name.b.", ""]
            .map(|prefix| format!("{prefix}connections.max.reauth.ms"));
        for first in 0..keys.len() {
            let lines: Vec<String> = (first..keys.len()).map(|level| format!("{}=10{level}", keys[level])).collect();
            let file = format!("{FILE}\n{}", lines.join("\n"));
            for level in 0..keys.len() {
                assert_eq!(
                    checked(&file, "1", &keys[0], &format!("10{level}"), true).is_ok(),
                    level == first,
                    "{file}"
                );
            }
        }
    }

    #[test]
    fn nodes_with_one_role_are_checked() {
        for roles in ["controller\nlisteners=C://:3", "broker\nlisteners=A://:1"] {
            let file = format!("{FILE}\nprocess.roles={roles}");
            let name = "listener.name.c.ssl.truststore.location";
            assert!(checked(&file, "1", name, "${env:TRUSTED}", true).is_err());
            assert_eq!(checked(&file, "1", name, "/etc/trusted.pem", true), Ok(()));
        }
    }

    #[test]
    fn a_secret_is_not_printed() {
        let name = "listener.name.b.plain.sasl.jaas.config";
        let error = checked(FILE, "1", name, "M required user_a=hunter2;", true).unwrap_err().to_string();
        assert!(error.contains(name) && !error.contains("hunter2"), "{error}");
    }
}
