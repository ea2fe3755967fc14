//! The private keys that Ottla reads and Apache Kafka does not.

use ottla_broker::security::node_security::{has_ssl, ssl_config};
use ottla_metadata::MetadataImage;
use ottla_metadata::config::dynamic::in_effect;
use ottla_metadata::config::{BrokerConfig, Layers};
use ottla_security::ssl::kafka_keys::{self, UnreadableKey};

use super::Target;
use super::report::{Effect, Report, quoted};

/// Checks the keys of the file and the dynamic ones, because Kafka loads both at startup.
pub(super) fn check(target: Target, config: &BrokerConfig, image: &MetadataImage, report: &mut Report) {
    let own = config.listeners.iter().map(|listener| (&listener.name, listener.protocol));
    let of_controllers = config.controller_listener_names.first().filter(|_| !config.roles.controller);
    let listeners = own.chain(of_controllers.map(|name| (name, config.controller_protocol)));
    let dynamic = in_effect(config, &Layers::of_broker(config, &image.configs));
    for (name, _) in listeners.filter(|(_, protocol)| has_ssl(*protocol)) {
        let mut all = vec![ssl_config(&config.settings, name), ssl_config(&dynamic, name)];
        all.dedup_by(|a, b| (&a.key_store, &a.key, &a.key_password) == (&b.key_store, &b.key, &b.key_password));
        for tls in all {
            let file = tls.key_store.location.as_deref().filter(|_| tls.key.is_none());
            for problem in kafka_keys::unreadable(&tls) {
                let source = file.unwrap_or("`ssl.keystore.key`");
                let seen = format!("Apache Kafka cannot read the key of listener {name} in {source}: {problem}");
                let finding = match target {
                    Target::Kafka => report.add(Effect::Blocks, "key", seen),
                    Target::Ottla => {
                        report.add(Effect::Changes, "key", format!("{seen}, so the node could not return"))
                    }
                };
                let (how, command) = remedy(problem, &quoted(file.unwrap_or("KEY_FILE")));
                finding.remedy(how, command);
            }
        }
    }
}

fn remedy(problem: UnreadableKey, file: &str) -> (&'static str, String) {
    let how = match problem {
        UnreadableKey::NotPkcs8 | UnreadableKey::SeveralKeys => {
            let command = format!("openssl pkcs8 -topk8 -nocrypt -in {file}");
            return ("replace the keys, but not the certificates, with the output of", command);
        }
        UnreadableKey::Ed25519 => "use an RSA or EC key, or a PKCS12 keystore",
        UnreadableKey::NeedlessPassword => "remove `ssl.key.password`",
        UnreadableKey::TwoSources => "remove `ssl.keystore.location`",
        UnreadableKey::Incomplete => "set both properties, or only `ssl.keystore.location`",
        UnreadableKey::NoStorePassword => "set `ssl.keystore.password`",
    };
    (how, String::new())
}
