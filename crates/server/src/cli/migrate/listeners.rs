//! The differences between Ottla and Apache Kafka in whom a listener admits with the same configuration.

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt as _;

use ottla_broker::security::node_security::{file_modules, ssl_config};
use ottla_metadata::MetadataImage;
use ottla_metadata::config::dynamic::in_effect;
use ottla_metadata::config::listeners::{Listener, SecurityProtocol};
use ottla_metadata::config::{BrokerConfig, Layers, Settings};
use ottla_security::sasl::login_file;
use ottla_security::ssl::ClientAuth;

use super::report::{Effect, Report, listed};
use super::service::Service;

/// A JVM needs longer than this to read its first file.
const JVM_START_MS: i64 = 200;

pub(super) fn has_tls(listener: &Listener) -> bool {
    matches!(listener.protocol, SecurityProtocol::Ssl | SecurityProtocol::SaslSsl)
}

pub(super) fn has_sasl(listener: &Listener) -> bool {
    matches!(listener.protocol, SecurityProtocol::SaslPlaintext | SecurityProtocol::SaslSsl)
}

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
    let allows =
        |name| file.of_listener(&listener.name).get(name).is_some_and(|it| it.trim().eq_ignore_ascii_case("true"));
    names(settings).zip(names(file)).is_some_and(|(new, old)| {
        (new.distinguished_name != old.distinguished_name && !allows("ssl.allow.dn.changes"))
            || (!new.alternative_names.is_superset(&old.alternative_names) && !allows("ssl.allow.san.changes"))
    })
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

pub(super) fn check(service: &Service, config: &BrokerConfig, image: &MetadataImage, report: &mut Report) {
    let settings = in_effect(config, &Layers::of_broker(config, &image.configs));
    check_properties(config, &settings, report);
    let mut files: BTreeSet<String> =
        [service.file.display().to_string()].into_iter().chain(login_file::path()).collect();
    let with_tls: Vec<&Listener> = config.listeners.iter().filter(|listener| has_tls(listener)).collect();
    for listener in &with_tls {
        let (name, tls) = (&listener.name, ssl_config(&settings, &listener.name));
        let has_truststore = tls.trust_store.location.is_some() || tls.trust_store.certificates.is_some();
        if tls.client_auth != ClientAuth::None && !has_truststore {
            let seen =
                format!("listener {name} has no truststore, and would trust the system's authorities, not Java's");
            report.add(Effect::Changes, "truststore", seen).set(prefixed(listener, "ssl.truststore.location=FILE"));
        }
        if has_other_names(listener, &settings, &config.settings) {
            let seen = format!(
                "the dynamic certificate of listener {name} has other names than that of the file. Ottla uses the \
                 dynamic keystore and truststore, whereas Apache Kafka uses those of the file after a restart"
            );
            report.add(Effect::Changes, "certificate-names", seen);
        }
        files.extend(tls.key_store.location.into_iter().chain(tls.trust_store.location));
    }
    if !with_tls.is_empty() {
        let seen = format!(
            "clients of {} need TLS 1.2 or 1.3 with ECDHE and AES-GCM or ChaCha20, and certificates without SHA-1, DSA \
             or RSA keys below 2048 bits; see docs/reference/security.md",
            listed(with_tls.iter().map(|listener| &listener.name))
        );
        report.add(Effect::Changes, "tls", seen);
    }
    let modules = config.listeners.iter().filter(|listener| has_sasl(listener)).flat_map(|it| file_modules(&it.name));
    if modules.flatten().any(|module| module.options().any(|(_, value)| value.reveal().contains("${"))) {
        let seen =
            "the JAAS file refers to a system property that KAFKA_OPTS does not set, so Ottla would use the text";
        report.add(Effect::Blocks, "jaas-file", seen).remedy("replace each ${…} in that file with its value", "");
    }
    if let Some(process) = service.process.as_ref().filter(|process| process.java_options.is_some()) {
        let changed_ms = |file: &str| std::fs::metadata(file).map(|it| it.ctime() * 1000 + it.ctime_nsec() / 1_000_000);
        for file in files.iter().filter(|file| changed_ms(file).is_ok_and(|ms| ms > process.started_ms + JVM_START_MS))
        {
            let seen = format!("{file} has changed since Kafka started, and Ottla would use its current content");
            report.add(Effect::Changes, "changed-file", seen);
        }
    }
}
