//! The checks of one node. They run with its user, environment and working directory.

use std::path::Path;

use ottla_metadata::config::BrokerConfig;
use ottla_metadata::config::settings::{Origin, Settings};
use ottla_storage::meta_properties::MetaProperties;
use serde::{Deserialize, Serialize};

use super::cluster::{self, Cluster};
use super::report::{Effect, Report, listed, quoted};
use super::service::Service;
use super::{Target, acls, back, encoding, java, keys, listeners, peers};
use crate::serve::ServerArgs;
use crate::serve::preflight::{self, Startup};
use crate::{formatting, properties_file};

/// The checks whose findings make `ottla server` exit.
pub(super) const STARTUP: [&str; 3] = ["startup", "feature", "dynamic-property"];
/// The check of directories and logs that the node cannot use.
pub(super) const DIRECTORY: &str = "directory";
/// The check of listeners that cannot use their dynamic properties.
pub(super) const LISTENER: &str = "dynamic-listener";

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Request {
    pub(super) target: Target,
    pub(super) service: Service,
    /// Whether to connect to the other nodes.
    pub(super) connects: bool,
}

pub(super) async fn check(Request { target, service, connects }: &Request) -> Report {
    let mut report = Report { subject: service.file.display().to_string(), ..Report::default() };
    encoding::check(*target, &service.file, &mut report);
    let args = ServerArgs { file: Some(service.file.clone()), set: service.overrides.clone(), ..ServerArgs::default() };
    let startup = match preflight::run(&args).await {
        Ok(startup) => startup,
        Err(error) => {
            let problems = format!("{error:#}");
            report.add_all(Effect::Blocks, "startup", problems.trim_start_matches("invalid configuration: ").lines());
            report.not_checked.push("everything else, until the configuration is valid".to_owned());
            return report;
        }
    };
    let config = &startup.config;
    describe(service, config, &mut report);
    report.cluster_id =
        MetaProperties::read(Path::new(&config.metadata_log_dir)).ok().flatten().map(|it| it.cluster_id);
    match target {
        Target::Ottla => check_for_ottla(service, &startup, &mut report),
        Target::Kafka => back::check(service, &startup, &mut report),
    }
    if let Some(metadata) = &startup.node.metadata {
        acls::check_node(*target, config, &metadata.image, &mut report);
        keys::check(*target, config, &metadata.image, &mut report);
        Cluster::of_log(metadata).add_next_nodes(*target, &mut report);
        if !config.roles.broker && !metadata.image.cluster.controllers.contains_key(&config.node_id) {
            report
                .not_checked
                .push("conflicts of dynamic properties, because the controller has no registration".into());
        }
        if let Some(security) = startup.node.security.as_ref().filter(|_| *connects && *target == Target::Ottla) {
            peers::check(config, security, metadata, &mut report).await;
        }
        if *connects && *target == Target::Ottla {
            super::changed_files::check(service, config, &metadata.image, &mut report).await;
        }
        // The log of a stopped node is outdated.
        if service.process.is_some() {
            cluster::check_stop(metadata, config, &mut report);
        }
    }
    report
}

fn describe(service: &Service, config: &BrokerConfig, report: &mut Report) {
    report.subject = match &service.process {
        Some(process) => {
            let program = if process.java_options.is_some() { "Apache Kafka" } else { "Ottla" };
            let (user, _) = service.account_names().unwrap_or_default();
            format!("node {} ({program}, process {}, user {user})", config.node_id, process.pid)
        }
        None => {
            let subject =
                "the user, arguments and environment of the node, which is not running; the check used its own";
            report.not_checked.push(subject.to_owned());
            format!("node {} (stopped)", config.node_id)
        }
    };
}

fn check_for_ottla(service: &Service, startup: &Startup, report: &mut Report) {
    let Startup { config, warnings, logged, offline, node } = startup;
    for error in &node.errors {
        let finding = report.add(Effect::Blocks, "startup", error);
        if let Some((user, _)) = service.account_names().filter(|_| error.contains(&denied())) {
            finding.remedy(format!("give the user {user} access to that file"), "");
        }
    }
    check_store_types(config, !node.errors.is_empty(), report);
    for cause in offline {
        let finding = report.add(Effect::Blocks, DIRECTORY, format!("the node cannot use {cause}"));
        if let Some((user, group)) = service.account_names().filter(|_| cause.contains(&denied())) {
            let dirs: Vec<String> = formatting::directories(config).iter().map(|dir| quoted(&absolute(dir))).collect();
            finding.run(format!("chown -R -H {user}:{group} {}", dirs.join(" ")));
        }
    }
    cluster::report_features(&node.features, node.metadata.iter().flat_map(|metadata| &metadata.features), report);
    cluster::report_conflicts(&node.conflicts, config, report);
    for (listener, cause) in node.unusable.iter().filter(|_| node.conflicts.is_empty()) {
        let seen = format!("listener {listener} cannot use its dynamic properties: {cause}");
        // Deleting the properties is no remedy, because the values of the file could admit more clients.
        let property = format!("listener.name.{}.PROPERTY=[VALUE]", listener.to_ascii_lowercase());
        let command = format!("{} --add-config {}", cluster::alter_node(config), quoted(&property));
        report.add(Effect::Blocks, LISTENER, seen).remedy("correct their files, or store valid values with", command);
    }
    check_ports(service, &node.ports_in_use, report);
    let warnings = warnings.iter().filter(|warning| is_a_change(&warning.code));
    report.add_all(Effect::Changes, "configuration", warnings.map(ToString::to_string).chain(logged.clone()));
    if let Some(options) = service.java_options() {
        java::check(options, config, report);
        check_sources(service, report);
    }
    if let Some(metadata) = &node.metadata {
        listeners::check(config, &metadata.image, report);
        Cluster::of_log(metadata).check(config, report);
        cluster::check_topics(&metadata.image, report);
    }
    report.not_checked.push(format!("the records: `ottla log verify {}` reads them", config.log_dirs.join(" ")));
    if config.settings.iter().any(|(_, setting)| setting.value.ends_with("EnvVarConfigProvider")) {
        let subject = "whether the unit, and not a start script, sets the variables that the config provider reads";
        report.not_checked.push(subject.to_owned());
    }
}

/// Whether a warning with this code describes something that Kafka does differently.
pub(super) fn is_a_change(code: &str) -> bool {
    code != "replication_factor_too_high"
}

/// Ottla recognizes a store by its content, so the declared type of a file matters only if startup fails.
fn check_store_types(config: &BrokerConfig, fails: bool, report: &mut Report) {
    let types =
        config.settings.iter().filter(|(name, _)| name.ends_with("keystore.type") || name.ends_with("truststore.type"));
    for (name, kind) in types.map(|(name, setting)| (name, setting.value.trim().to_ascii_uppercase())) {
        if kind == "PKCS11" {
            report
                .add(
                    Effect::Blocks,
                    "store-type",
                    format!("`{name}` is PKCS11, but Ottla reads stores only from files"),
                )
                .remedy("use a store of the type PKCS12", "");
        } else if fails && !["JKS", "PKCS12", "PEM", ""].contains(&&*kind) {
            let command = format!(
                "keytool -importkeystore -srcstoretype {} -srckeystore STORE -deststoretype PKCS12 -destkeystore NEW_STORE",
                quoted(&kind)
            );
            report
                .add(
                    Effect::Blocks,
                    "store-type",
                    format!("`{name}` is {kind}, but Ottla reads only JKS, PKCS12 and PEM"),
                )
                .remedy("set the type PKCS12 and the location of a converted store", command);
        }
    }
}

/// The text of the error EACCES.
pub(super) fn denied() -> String {
    std::io::Error::from(rustix::io::Errno::ACCESS).to_string()
}

fn absolute(path: &Path) -> String {
    std::path::absolute(path).unwrap_or_else(|_| path.to_owned()).display().to_string()
}

/// The running node releases its own ports.
fn check_ports(service: &Service, in_use: &[(&str, u16)], report: &mut Report) {
    for &(property, port) in in_use {
        let is_own = match service.java_options() {
            Some(options) if property != "listeners" => {
                options.iter().filter_map(|option| java::exporter_address(option)).any(|(_, own)| own == port)
            }
            _ => service.process.is_some(),
        };
        if !is_own {
            report.add(Effect::Blocks, "port", format!("another program uses port {port} of `{property}`"));
        }
    }
}

/// Compares what Ottla would read with what Kafka has read.
fn check_sources(service: &Service, report: &mut Report) {
    let read = |file: &Path| properties_file::read(file).unwrap_or_default();
    let (of_file, mut of_environment) = (read(&service.file), Settings::empty());
    let value = |settings: &Settings, name: &str| settings.get(name).map(|setting| setting.value.trim().to_owned());
    of_environment.add_environment(properties_file::variables(&["KAFKA_"]).unwrap_or_default());
    for (name, setting) in of_environment.iter() {
        if let Origin::Environment { variable } = &setting.origin
            && value(&of_file, name) != value(&of_environment, name)
        {
            let seen = format!("Ottla would take `{name}` from the variable {variable}, which Apache Kafka ignores");
            let how = "set the same value in the properties file, or remove the variable and restart Kafka";
            report.add(Effect::Blocks, "environment", seen).remedy(how, "");
        }
    }
    if let Some(own) = service.process.as_ref().and_then(|process| process.file.as_ref()) {
        let of_kafka = read(own);
        let names = of_file.iter().chain(of_kafka.iter()).map(|(name, _)| name);
        let mut differing: Vec<&str> = names.filter(|name| value(&of_file, name) != value(&of_kafka, name)).collect();
        differing.sort_unstable();
        differing.dedup();
        if !differing.is_empty() {
            let seen = format!("Kafka runs with {}, which differs in {}", own.display(), listed(differing));
            report.add(Effect::Changes, "other-file", seen);
        }
    }
}
