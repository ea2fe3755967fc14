//! The differences between Ottla and Apache Kafka in whom a listener admits with the same configuration.

use std::collections::BTreeSet;

use ottla_broker::security::node_security::{check_names, file_modules, has_sasl, has_ssl, ssl_config};
use ottla_metadata::MetadataImage;
use ottla_metadata::config::dynamic::in_effect;
use ottla_metadata::config::effective::{EffectiveConfig, IGNORING};
use ottla_metadata::config::listeners::{Listener, SecurityProtocol};
use ottla_metadata::config::{BrokerConfig, Layers, Settings, migration};
use ottla_security::sasl::Mechanism;
use ottla_security::sasl::jaas::JaasConfig;
use ottla_security::ssl::ClientAuth;

use super::report::{Effect, Report, listed};

const PLAIN_MODULE: &str = "org.apache.kafka.common.security.plain.PlainLoginModule";
const REMOVE: &str = "remove from the properties file";

/// The name of a property with the prefix of a listener.
pub(super) fn prefixed(listener: &Listener, property: &str) -> String {
    format!("listener.name.{}.{property}", listener.name.to_ascii_lowercase())
}

/// Whether Ottla checks client certificates on a listener where Kafka does not.
pub(super) fn only_ottla_checks_certificates(listener: &Listener, settings: &Settings) -> bool {
    listener.protocol == SecurityProtocol::SaslSsl
        && ssl_config(settings, &listener.name).client_auth != ClientAuth::None
        && settings.get(&prefixed(listener, "ssl.client.auth")).is_none()
}

/// Whether Kafka would reject the dynamic keystore after a restart, and then use both stores of the file.
pub(super) fn has_other_names(listener: &Listener, settings: &Settings, file: &Settings) -> bool {
    let names = |settings| ssl_config(settings, &listener.name).certificate_names().ok().flatten();
    let properties = file.of_listener(&listener.name);
    names(file).zip(names(settings)).is_some_and(|(old, new)| check_names(&old, &new, &properties).is_err())
}

/// Checks the settings that only one of the two servers applies. Neither direction is safe with them.
pub(super) fn check_both_ways(config: &BrokerConfig, image: &MetadataImage, settings: &Settings, report: &mut Report) {
    let stored = || image.configs.broker(Some(config.node_id)).into_iter().flat_map(|values| values.iter());
    let (of_file, mut reported) = (EffectiveConfig::of_file(config), BTreeSet::new());
    for listener in &config.listeners {
        let name = &listener.name;
        let stores = |settings| Some(ssl_config(settings, name)).map(|tls| (tls.key_store, tls.key, tls.trust_store));
        let is_other_store = |(key, value): (&String, &String)| {
            let property = key.strip_prefix(&prefixed(listener, "")).filter(|property| property.contains("store."));
            property.is_some_and(|property| config.settings.of_listener(name).get(property) != Some(value))
        };
        if has_ssl(listener.protocol) && of_file.ignores_stored(name) && stored().any(is_other_store) {
            let seen =
                format!("Apache Kafka uses the dynamic stores of listener {name}, which {IGNORING} hides from Ottla");
            report.add(Effect::Blocks, "ignored-stores", seen).remedy(REMOVE, IGNORING);
        }
        // Without client authentication, Ottla does not need the truststore.
        let is_dynamic = has_ssl(listener.protocol) && stores(settings) != stores(&config.settings);
        if let Some(error) = is_dynamic.then(|| ssl_config(settings, name).expiries().1.pop()).flatten() {
            let seen =
                format!("Apache Kafka discards all dynamic properties at startup, because on listener {name} {error}");
            report
                .add(Effect::Blocks, "dynamic-store", seen)
                .remedy("correct the file, or delete the dynamic property", "");
        }
        if !has_sasl(listener.protocol) {
            continue;
        }
        // Kafka reads the properties of a mechanism only with the prefix of a listener, and these rules only without
        // that of the mechanism.
        let is_unprefixed = |key: &&str| {
            let is_of_mechanism =
                Mechanism::ALL.iter().any(|it| key.starts_with(&format!("{it}.").to_ascii_lowercase()));
            is_of_mechanism && config.settings.get(&prefixed(listener, key)).is_none()
        };
        let rules = prefixed(listener, "gssapi.sasl.kerberos.principal.to.local.rules");
        for key in config.settings.iter().map(|(key, _)| key).filter(|key| is_unprefixed(key) || *key == rules) {
            if reported.insert(key) {
                let seen = format!("Ottla applies `{key}`, which Apache Kafka ignores with this prefix");
                report
                    .add(Effect::Blocks, "ignored-by-kafka", seen)
                    .remedy(format!("{REMOVE}, or correct its prefix"), key);
            }
        }
        let own = settings.of_listener(name).of_mechanism("PLAIN", "sasl.jaas.config");
        let of_file =
            || file_modules(name).unwrap_or_default().into_iter().filter(|it| it.simple_module() == "PlainLoginModule");
        let modules = own.map_or_else(|| of_file().collect(), |text| Vec::from_iter(JaasConfig::parse(text)));
        if let Some(module) = modules.iter().find(|it| it.module != PLAIN_MODULE && it.users().next().is_some()) {
            let seen =
                format!("on listener {name}, only Ottla takes the users of PLAIN from the class {}", module.module);
            report
                .add(Effect::Blocks, "login-module", seen)
                .remedy("remove those users, or change the class to", PLAIN_MODULE);
        }
    }
}

/// Checks what does not depend on files, so that it also works with what a broker discloses.
pub(super) fn check_properties(config: &BrokerConfig, settings: &Settings, report: &mut Report) {
    for listener in config.listeners.iter().filter(|listener| only_ottla_checks_certificates(listener, settings)) {
        let seen = format!(
            "Ottla would apply `ssl.client.auth` to the SASL_SSL listener {} of node {}, where Apache Kafka ignores it",
            listener.name, config.node_id
        );
        report.add(Effect::Blocks, "client-auth", seen).set(prefixed(listener, "ssl.client.auth=none"));
    }
}

pub(super) fn check(config: &BrokerConfig, image: &MetadataImage, report: &mut Report) {
    let settings = in_effect(config, &Layers::of_broker(config, &image.configs));
    check_properties(config, &settings, report);
    if migration::replaces_kafka(config, image) {
        check_both_ways(config, image, &settings, report);
    }
    let with_tls: Vec<&Listener> = config.listeners.iter().filter(|listener| has_ssl(listener.protocol)).collect();
    for listener in &with_tls {
        let (name, tls) = (&listener.name, ssl_config(&settings, &listener.name));
        let has_truststore = tls.trust_store.location.is_some() || tls.trust_store.certificates.is_some();
        if tls.client_auth != ClientAuth::None && !has_truststore {
            let seen =
                format!("listener {name} has no truststore, and would trust the system's authorities, not Java's");
            report.add(Effect::Blocks, "truststore", seen).set(prefixed(listener, "ssl.truststore.location=FILE"));
        }
        if has_other_names(listener, &settings, &config.settings) {
            let seen = format!(
                "the dynamic certificate of listener {name} has other names than that of the file. Ottla uses the \
                 dynamic keystore and truststore, whereas Apache Kafka uses those of the file after a restart"
            );
            report.add(Effect::Changes, "certificate-names", seen);
        }
    }
    if !with_tls.is_empty() {
        let seen = format!(
            "clients of {} need TLS 1.2 or 1.3 with ECDHE and AES-GCM or ChaCha20, and certificates without SHA-1, DSA \
             or RSA keys below 2048 bits; see docs/operate/security.md",
            listed(with_tls.iter().map(|listener| &listener.name))
        );
        report.add(Effect::Changes, "tls", seen);
    }
    let modules =
        config.listeners.iter().filter(|listener| has_sasl(listener.protocol)).flat_map(|it| file_modules(&it.name));
    if modules.flatten().any(|module| module.options().any(|(_, value)| value.reveal().contains("${"))) {
        let seen =
            "the JAAS file refers to a system property that KAFKA_OPTS cannot pass on, so Ottla would use the text";
        report.add(Effect::Blocks, "jaas-file", seen).remedy("replace each ${…} in that file with its value", "");
    }
    let has_scram = |listener: &Listener| {
        let mechanisms = settings.of_listener(&listener.name).get("sasl.enabled.mechanisms");
        has_sasl(listener.protocol) && mechanisms.is_some_and(|names| names.contains("SCRAM"))
    };
    if config.listeners.iter().any(has_scram) {
        let seen = "Ottla accepts valid SCRAM passwords from librdkafka before 2.6.1, which Kafka 4 rejects";
        report.add(Effect::Changes, "scram", seen);
    }
}
