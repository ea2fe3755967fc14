//! Checks a node's dynamic properties before it starts in place of Apache Kafka.
//!
//! Kafka applies those without a prefix at startup, and those of a listener when it adds that listener dynamically.
//! Ignoring one could admit clients that Kafka rejected. The metadata does not show whether Kafka has applied a value,
//! so the operator decides.

use std::collections::{BTreeMap, BTreeSet};

use crate::config::broker_config::BrokerConfig;
use crate::config::dynamic::in_effect;
use crate::config::row::{ConfigType, Row};
use crate::config::stored::{is_malformed, refusal, stored_row};
use crate::config::{Layers, Settings, of_listener};
use crate::image::{ConfigResourceType, MetadataImage};

/// The lists that define the listeners. Their order does not affect access.
const LISTS: [&str; 3] = ["listeners", "listener.security.protocol.map", "sasl.enabled.mechanisms"];

/// The prefix of the connection limits that can block an address.
const PER_ADDRESS: &str = "max.connections.per.ip";

/// A dynamic property that controls access would have no effect.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum MigrationError {
    /// The properties name Java classes.
    #[error(
        "node {id} has dynamic properties with Java classes that Ottla cannot load, so clients could get other \
         permissions. Start this node with Apache Kafka, replace the classes, and run `kafka-configs.sh \
         {bootstrap} HOST:PORT --alter --entity-type brokers --entity-name {id} --delete-config {names}`"
    )]
    Plugins {
        /// `node.id`.
        id: i32,
        /// The option of `kafka-configs.sh` that reaches a node with this role.
        bootstrap: &'static str,
        /// Separated by commas.
        names: String,
    },
    /// The properties are read only from the file, or refer to a config provider.
    #[error(
        "node {id} has dynamic properties that control access, and that Ottla would ignore: `{}`. Apache Kafka may \
         not have applied them all. Set those that should apply in the properties file, and delete the dynamic values \
         under Kafka with `kafka-configs.sh --delete-config` (add `--bootstrap-controller` for a controller-only node)",
        lines.join("`, `")
    )]
    Ignored {
        /// `node.id`.
        id: i32,
        /// Each as `name=value`, or only the name of a secret.
        lines: Vec<String>,
    },
}

/// Whether this node may be starting in place of Apache Kafka. A controller without a registration is not: with a
/// `metadata.version` below 3.7 it never gets one, and then cannot have dynamic properties of its own either.
#[must_use]
pub fn is_first_startup(config: &BrokerConfig, image: &MetadataImage) -> bool {
    match config.roles.broker {
        true => image.cluster.broker(config.node_id).is_none_or(|last| !last.incarnation_id.is_custom()),
        false => image.cluster.controllers.get(&config.node_id).is_some_and(|last| !last.incarnation_id.is_custom()),
    }
}

/// Checks a node before it registers. One whose last registration is from Ottla already runs without these
/// properties, and may start again.
///
/// # Errors
/// [`MigrationError`].
pub fn check(config: &BrokerConfig, image: &MetadataImage) -> Result<(), MigrationError> {
    let id = config.node_id;
    if !is_first_startup(config, image) {
        return Ok(());
    }
    let settings = in_effect(config, &Layers::of_broker(config, &image.configs));
    let (mut plugins, mut lines) = (Vec::new(), Vec::new());
    let stored = |id| image.configs.broker(id).into_iter().flat_map(|values| values.iter());
    // Apache Kafka ignores cluster-wide TLS and SASL properties.
    let cluster_wide = stored(None).filter(|(name, _)| name.starts_with(PER_ADDRESS));
    for (name, text) in cluster_wide.chain(stored(Some(id))).collect::<BTreeMap<_, _>>() {
        let Some(row) = stored_row(ConfigResourceType::Broker, name) else { continue };
        if row.kind == ConfigType::Class && (row.parse(text).is_err() || refusal(row, text).is_some()) {
            plugins.push(name.as_str());
        } else if controls_access(row, name) && !applies(&settings, row, name, text) {
            lines.push(if row.is_sensitive() { name.clone() } else { format!("{name}={text}") });
        }
    }
    if !plugins.is_empty() {
        let bootstrap = if config.roles.broker { "--bootstrap-server" } else { "--bootstrap-controller" };
        return Err(MigrationError::Plugins { id, bootstrap, names: plugins.join(",") });
    }
    if lines.is_empty() { Ok(()) } else { Err(MigrationError::Ignored { id, lines }) }
}

fn controls_access(row: &Row, name: &str) -> bool {
    LISTS.contains(&row.name)
        || name.starts_with(PER_ADDRESS)
        || name.starts_with("ssl.")
        || name.starts_with("sasl.")
        || of_listener::row(name).is_some()
}

/// Whether a stored value is in effect, because Ottla applies it or because the properties file has the same.
fn applies(settings: &Settings, row: &Row, name: &str, stored: &str) -> bool {
    if is_malformed(row, stored) {
        return false;
    }
    let setting = of_listener::with_fallbacks(name, row.name).iter().find_map(|key| settings.get(key));
    let own = setting.map(|setting| setting.value.as_str()).or(row.default).unwrap_or_default();
    let items = |list| str::split(list, ',').map(str::trim).collect::<BTreeSet<_>>();
    if LISTS.contains(&row.name) { items(own) == items(stored) } else { own.trim() == stored.trim() }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use ottla_protocol::Uuid;

    use super::*;
    use crate::config::dynamic::OVERRIDES;
    use crate::delta::MetadataDelta;
    use crate::records::{ConfigRecord, RegisterBrokerRecord, RegisterControllerRecord};

    const FILE: &str = "process.roles=broker\nnode.id=1\nlisteners=A://:1,B://:2\ninter.broker.listener.name=A\n\
        controller.listener.names=C\ncontroller.quorum.bootstrap.servers=h:3\n\
        listener.security.protocol.map=A:PLAINTEXT,B:SASL_PLAINTEXT,C:PLAINTEXT\n\
        config.providers=env\nconfig.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider\n\
        sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256";

    /// Checks broker 1 with a stored property of `broker`, and with the given last registration.
    fn checked(broker: &str, name: &str, value: &str, incarnation_id: Option<Uuid>) -> Result<(), MigrationError> {
        checked_with(FILE, broker, name, value, incarnation_id)
    }

    fn checked_with(
        file: &str,
        broker: &str,
        name: &str,
        value: &str,
        incarnation_id: Option<Uuid>,
    ) -> Result<(), MigrationError> {
        let mut settings = Settings::empty();
        settings.add_file("server.properties", file.as_bytes()).unwrap();
        let (config, _) = BrokerConfig::from_settings(&settings).unwrap();
        let mut delta = MetadataDelta::new(Arc::new(MetadataImage::default()));
        let (resource_name, name, value) = (broker.into(), name.into(), Some(value.into()));
        delta.replay(&ConfigRecord { resource_type: 4, resource_name, name, value }.into()).unwrap();
        if let Some(incarnation_id) = incarnation_id {
            let registration = match config.roles.broker {
                true => RegisterBrokerRecord { broker_id: 1, incarnation_id, ..Default::default() }.into(),
                false => RegisterControllerRecord { controller_id: 1, incarnation_id, ..Default::default() }.into(),
            };
            delta.replay(&registration).unwrap();
        }
        check(&config, &delta.apply(0, 0))
    }

    fn assert_refused_only_in_place_of_kafka(name: &str, value: &str, error: &MigrationError) {
        for last in [None, Some(Uuid::from_random_bytes([7; 16]))] {
            assert_eq!(checked("1", name, value, last).as_ref(), Err(error));
            assert_eq!(checked("2", name, value, last), Ok(()));
        }
        assert_eq!(checked("1", name, value, Some(Uuid::custom_from_random_bytes([7; 16]))), Ok(()));
    }

    #[test]
    fn a_stored_java_class_must_be_deleted() {
        for name in [
            "principal.builder.class",
            "listener.name.b.principal.builder.class",
            "listener.name.b.ssl.engine.factory.class",
            "listener.name.b.plain.sasl.server.callback.handler.class",
        ] {
            let error = MigrationError::Plugins { id: 1, bootstrap: "--bootstrap-server", names: name.into() };
            assert_refused_only_in_place_of_kafka(name, "com.example.Plugin", &error);
        }
        let default = "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder";
        assert_eq!(checked("1", "principal.builder.class", default, None), Ok(()));
    }

    /// With this file and the first of these values, Apache Kafka 4.4 offers only SCRAM after a restart.
    #[test]
    fn a_stored_value_that_controls_access_must_be_in_effect() {
        for (name, other, same) in [
            ("sasl.enabled.mechanisms", "SCRAM-SHA-256", "SCRAM-SHA-256, PLAIN"),
            ("listener.name.b.sasl.enabled.mechanisms", "SCRAM-SHA-256", "PLAIN,SCRAM-SHA-256"),
            ("listener.name.b.plain.connections.max.reauth.ms", "60000", "0"),
            ("listener.name.b.ssl.principal.mapping.rules", "RULE:^CN=(.*)$/$1/,DEFAULT", "DEFAULT"),
            ("listener.name.b.ssl.truststore.location", "${env:TRUSTED}", "/etc/trusted.pem"),
            ("ssl.truststore.location", "${env:TRUSTED}", "/etc/trusted.pem"),
            ("listeners", "B://:2", "B://:2,A://:1"),
            ("listener.security.protocol.map", "A:SSL,B:SSL,C:PLAINTEXT", "A:PLAINTEXT,B:SASL_PLAINTEXT,C:PLAINTEXT"),
        ] {
            let error = MigrationError::Ignored { id: 1, lines: vec![format!("{name}={other}")] };
            assert_refused_only_in_place_of_kafka(name, other, &error);
            assert_eq!(checked("1", name, same, None), Ok(()));
        }
        assert_eq!(checked("1", "num.network.threads", "7", None), Ok(()));
        assert_eq!(checked("1", "listener.name.b.ssl.client.auth", "required", None), Ok(()));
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
                    checked_with(&file, "1", &keys[0], &format!("10{level}"), None).is_ok(),
                    level == first,
                    "{file}"
                );
            }
        }
    }

    #[test]
    fn blocked_addresses_must_stay_blocked() {
        for broker in ["", "1"] {
            for (name, value, is_ok) in [
                (OVERRIDES, "10.0.0.5:0,::1:7", true),
                (OVERRIDES, "10.0.0.5:0,10.0.0.6:-1", false),
                (OVERRIDES, "${env:BLOCKED}", false),
                (PER_ADDRESS, "0", true),
                (PER_ADDRESS, "${env:LIMIT}", false),
            ] {
                assert_eq!(checked(broker, name, value, None).is_ok(), is_ok, "{name}={value}");
            }
        }
    }

    #[test]
    fn a_controller_is_checked_only_in_place_of_kafka() {
        let file = "process.roles=controller\nnode.id=1\nlisteners=C://:3\ncontroller.listener.names=C\n\
            controller.quorum.bootstrap.servers=h:3\nlistener.security.protocol.map=C:PLAINTEXT\n\
            config.providers=env\n\
            config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider";
        for (broker, name, value, is_ok) in [
            ("1", "listener.name.c.ssl.truststore.location", "/etc/trusted.pem", true),
            ("1", "listener.name.c.ssl.truststore.location", "${env:TRUSTED}", false),
            ("1", "ssl.client.auth", "required", false),
            ("", OVERRIDES, "10.0.0.5:0", true),
            ("", OVERRIDES, "10.0.0.5:-1", false),
        ] {
            let after = |last| checked_with(file, broker, name, value, Some(last)).is_ok();
            assert_eq!(after(Uuid::from_random_bytes([7; 16])), is_ok, "{name}={value}");
            assert!(after(Uuid::custom_from_random_bytes([7; 16])));
            assert_eq!(checked_with(file, broker, name, value, None), Ok(()));
        }
    }

    #[test]
    fn a_secret_is_not_printed() {
        let name = "listener.name.b.sasl.oauthbearer.client.credentials.client.secret";
        let error = MigrationError::Ignored { id: 1, lines: vec![name.into()] };
        assert_eq!(checked("1", name, "hunter2", None), Err(error));
    }
}
