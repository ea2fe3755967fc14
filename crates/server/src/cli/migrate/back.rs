//! The checks before a node returns to Apache Kafka.

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use ottla_broker::security::node_security::{file_modules, has_sasl, has_ssl, ssl_config};
use ottla_env::fs;
use ottla_metadata::MetadataImage;
use ottla_metadata::config::dynamic::in_effect;
use ottla_metadata::config::listeners::Listener;
use ottla_metadata::config::settings::Origin;
use ottla_metadata::config::{BrokerConfig, Layers, Settings, broker, extensions, migration};
use ottla_metadata::features::metadata_version_name;
use ottla_protocol::mirror;
use ottla_security::ssl::config::StoreConfig;

use super::listeners::{check_both_ways, has_other_names, only_ottla_checks_certificates, prefixed};
use super::report::{Effect, Report, listed, quoted};
use super::service::{Service, account_name};
use super::{cluster, drop_in};
use crate::formatting;
use crate::serve::preflight::Startup;

pub(super) fn check(service: &Service, startup: &Startup, report: &mut Report) {
    let config = &startup.config;
    formatting::directories(config).iter().for_each(|dir| check_owner(dir, report));
    let names = |matches: &dyn Fn(&str, &Origin) -> bool| -> Vec<&str> {
        config.settings.iter().filter(|(name, setting)| matches(name, &setting.origin)).map(|(name, _)| name).collect()
    };
    let own = names(&|name, _| broker::is_own(name) || name.contains(".ottla."));
    if !own.is_empty() {
        report.add(Effect::Stops, "own-property", format!("what these properties configure: {}", own.join(", ")));
    }
    let outside = names(&|name, origin| matches!(origin, Origin::Environment { .. }) && !own.contains(&name));
    if !outside.is_empty() {
        let seen = format!("Apache Kafka does not read these properties from the environment: {}", outside.join(", "));
        report.add(Effect::Changes, "environment", seen).remedy("check that the properties file has them", "");
    }
    let Some(metadata) = &startup.node.metadata else {
        return report.add_all(Effect::Blocks, "startup", &startup.node.errors);
    };
    let image = &metadata.image;
    cluster::report_conflicts(&migration::conflicts(config, image), config, report);
    let settings = in_effect(config, &Layers::of_broker(config, &image.configs));
    config.listeners.iter().for_each(|listener| check_listener(listener, config, &settings, report));
    check_both_ways(config, image, &settings, report);
    check_extensions(image, report);
    report.not_checked.push(format!(
        "Apache Kafka's own startup. It must support metadata.version {}, and {} must be removed",
        metadata_version_name(image.features.metadata_version()),
        drop_in::path(service)
    ));
}

/// Kafka's user must be able to write everything in a log directory: as its owner, or else as a member of its group.
fn check_owner(dir: &Path, report: &mut Report) {
    const GROUP_WRITES: u32 = 0o020;
    let Ok(own) = std::fs::metadata(dir) else { return };
    let is_of_group = own.uid() == 0 && own.gid() != 0 && own.mode() & GROUP_WRITES != 0;
    let is_foreign = |found: std::fs::Metadata| match is_of_group {
        true => found.uid() == 0 && (found.gid() != own.gid() || found.mode() & GROUP_WRITES == 0),
        false => own.uid() != 0 && found.uid() != own.uid(),
    };
    let entries = |dir: &Path| -> Vec<PathBuf> {
        fs::read_dir(dir).unwrap_or_default().into_iter().map(|entry| dir.join(entry.name)).collect()
    };
    let all = entries(dir).into_iter().filter(|path| !path.ends_with("lost+found"));
    let mut all = all.flat_map(|path| entries(&path).into_iter().chain([path]));
    let Some(path) = all.find(|path| std::fs::symlink_metadata(path).is_ok_and(is_foreign)) else { return };
    let (user, group) = (account_name("/etc/passwd", own.uid()), account_name("/etc/group", own.gid()));
    let (path, dir) = (path.display(), quoted(&dir.to_string_lossy()));
    match is_of_group {
        true => report
            .add(Effect::Blocks, "owner", format!("the group {group} of the log directory cannot write {path}"))
            .remedy("stop the node, and run", format!("chgrp -R -H {group} {dir} && chmod -R g+rwX {dir}")),
        false => report
            .add(Effect::Blocks, "owner", format!("{path} does not belong to {user}, the owner of its log directory"))
            .run(format!("chown -R -H {user}:{group} {dir}")),
    }
}

fn check_listener(listener: &Listener, config: &BrokerConfig, settings: &Settings, report: &mut Report) {
    let (name, own) = (&listener.name, settings.of_listener(&listener.name));
    if only_ottla_checks_certificates(listener, settings) {
        let value = own.get("ssl.client.auth").unwrap_or_default();
        let seen = format!("Apache Kafka would not check client certificates on listener {name}");
        report.add(Effect::Blocks, "client-auth", seen).set(prefixed(listener, &format!("ssl.client.auth={value}")));
    }
    if has_ssl(listener.protocol) {
        if has_other_names(listener, settings, &config.settings) {
            let seen =
                format!("Apache Kafka would use the stores of the file for listener {name}, not the dynamic ones");
            report.add(Effect::Blocks, "certificate-names", seen).remedy("copy the dynamic values to the file", "");
        }
        let of_file = wrong_types(listener, &config.settings);
        for (seen, lines) in &of_file {
            report.add(Effect::Blocks, "store-type", seen).remedy("in the properties file", lines);
        }
        for (seen, lines) in wrong_types(listener, settings).into_iter().filter(|_| of_file.is_empty()) {
            let how = "convert the dynamic store to the format of the file's store, delete it, or set dynamically";
            report.add(Effect::Blocks, "store-type", seen).remedy(how, lines);
        }
    }
    if has_sasl(listener.protocol) && file_modules(name).is_ok_and(|modules| modules.is_empty()) {
        let mechanisms = own.or_default("sasl.enabled.mechanisms").unwrap_or_default().split(',').map(str::trim);
        for mechanism in mechanisms.filter(|mechanism| own.of_mechanism(mechanism, "sasl.jaas.config").is_none()) {
            let module = match mechanism {
                "OAUTHBEARER" => "oauthbearer.OAuthBearerLoginModule",
                _ => "scram.ScramLoginModule",
            };
            let mechanism = mechanism.to_ascii_lowercase();
            let line = format!("{mechanism}.sasl.jaas.config=org.apache.kafka.common.security.{module} required;");
            let seen = format!("Apache Kafka needs a login module for {mechanism} on listener {name}");
            report.add(Effect::Blocks, "login-module", seen).set(prefixed(listener, &line));
        }
    }
}

/// The stores whose format Kafka would not read, each with the correct property. Ottla detects the format.
fn wrong_types(listener: &Listener, settings: &Settings) -> Vec<(String, String)> {
    let (name, tls) = (&listener.name, ssl_config(settings, &listener.name));
    let wrong = |(store, kind): (StoreConfig, &str)| {
        let content = store.location.as_ref().and_then(|path| fs::read(path).ok());
        let is_pem = store.certificates.is_some() || content?.windows(10).any(|bytes| bytes == b"-----BEGIN");
        let property = format!("ssl.{kind}.type");
        let is_declared_pem = settings.of_listener(name).get(&property).is_some_and(|format| format.trim() == "PEM");
        if is_pem && store.password.is_some() {
            let seen = format!("Apache Kafka rejects a password for the PEM {kind} of listener {name}");
            return Some((seen, format!("# remove ssl.{kind}.password\n{}=PEM", prefixed(listener, &property))));
        }
        let format = if is_pem { "PEM" } else { "PKCS12" };
        let seen = format!("Apache Kafka does not detect the format of the {kind} of listener {name}");
        (is_pem != is_declared_pem).then(|| (seen, format!("{}={format}", prefixed(listener, &property))))
    };
    [(tls.key_store, "keystore"), (tls.trust_store, "truststore")].into_iter().filter_map(wrong).collect()
}

fn check_extensions(image: &MetadataImage, report: &mut Report) {
    let in_use = extensions::in_use(&image.configs);
    let mirrors: BTreeSet<&str> =
        in_use.filter(|(_, name)| name.starts_with(mirror::PREFIX)).map(|(topic, _)| topic.name.as_str()).collect();
    if !mirrors.is_empty() {
        let seen = format!("Apache Kafka cannot register while the cluster has mirror topics: {}", listed(mirrors));
        report.add(Effect::Blocks, "mirror-topics", seen).remedy("promote or delete them; see", "ottla link --help");
    }
    let stored = image.configs.iter().flat_map(|(_, values)| values.keys().map(String::as_str));
    let own: BTreeSet<&str> = stored.filter(|name| broker::is_own(name) && !name.starts_with(mirror::PREFIX)).collect();
    if !own.is_empty() {
        let seen =
            format!("what these dynamic properties configure, and Apache Kafka may delete them: {}", listed(own));
        report.add(Effect::Stops, "own-property", seen);
    }
}
