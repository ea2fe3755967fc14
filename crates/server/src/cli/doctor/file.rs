//! Facts of a properties file and of this machine, without a running node.

use std::path::{Path, PathBuf};

use ottla_admin::doctor::collect::certificates;
use ottla_admin::doctor::facts::{Config, Facts, FirstStart, Node, Source, Start};
use ottla_client::config::providers::Providers;
use ottla_config::ConfigError;
use ottla_config::secrets::{Secrets, is_secret};
use ottla_controller::format::{self, DirectoryState};
use ottla_env::diagnostic::Diagnostic;
use ottla_metadata::config::warning::{CONFIGURATION_REMARK, UNKNOWN_PROPERTY};
use ottla_metadata::config::{BrokerConfig, Settings, broker};
use ottla_schema_registry::{Policy, RegistryConfig};

use super::machine;
use crate::config_providers::{Resolved, is_valid};
use crate::serve::founding::Founding;
use crate::{formatting, neighbours, properties_file};

/// The server may have files and environment variables that this command does not have.
fn unresolved(failure: &str) -> Diagnostic {
    let effect = "the value was not checked, and the server starts only if it can resolve it";
    Diagnostic::warning("unresolved_reference", "", format!("{failure}; {effect}"))
}

fn remarks(settings: &Settings) -> Vec<Diagnostic> {
    settings.remarks().iter().map(|remark| Diagnostic::warning(CONFIGURATION_REMARK, "", remark)).collect()
}

/// Reads a properties file, and looks at the directories that it names.
///
/// # Errors
/// When it cannot be read.
pub(super) async fn read(path: &Path) -> anyhow::Result<Facts> {
    let name = path.display().to_string();
    let settings = properties_file::read(path)?;
    if let Some(start) = of_service(&name, &settings, &Providers::of(&settings)?) {
        return Ok(Facts {
            start: Some(start),
            certificates: vec![certificates::of_file(&name, &settings)],
            ..Facts::default()
        });
    }
    let resolved = Resolved::new(settings.clone())?;
    let (mut problems, mut warnings, first) = match resolved.validate() {
        Ok((config, warnings)) => (Vec::new(), warnings, first_start(&config).await),
        Err(refused) => (refused.problems, remarks(&settings), None),
    };
    // A property whose reference cannot be resolved here is not missing.
    for (key, _) in settings.iter().filter(|(key, _)| resolved.settings.get(key).is_none()) {
        problems.retain(|problem| !problem.contains(key));
    }
    warnings.extend(resolved.failures.iter().map(|failure| unresolved(failure)));
    for (key, setting) in settings.iter() {
        // The broker passes these names to the storage manager without checking them.
        if let Some(name) = key.strip_prefix("rsm.config.")
            && ottla_config::nearest(name, ["encryption.enabled"].into_iter()).is_some_and(|meant| meant != name)
        {
            let message = format!("{}: unknown property `{key}`", setting.origin);
            warnings.push(Diagnostic::warning(UNKNOWN_PROPERTY, key, message));
        }
        problems.extend(missing_feature(key).filter(|_| key.ends_with(".listener") && !setting.value.is_empty()));
    }
    let (mut not_checked, mut listeners, mut directories) = (Vec::new(), Vec::new(), Vec::new());
    if problems.is_empty() && resolved.failures.is_empty() {
        match crate::cli::migrate::startup_problems(path).await {
            Ok(found) => [problems, listeners, directories] = found,
            Err(error) => not_checked.push(format!("the node's startup: {error:#}")),
        }
    }
    let mut certificates = certificates::of_file(&name, &resolved.settings);
    certificates.not_checked.extend(not_checked);
    let mut config = effective(&settings);
    // Findings quote values, so they get only the resolved values that DescribeConfigs would also return.
    for (key, setting) in resolved.settings.iter() {
        if is_valid(key, &setting.value) && !is_secret(key, &setting.value) {
            config.0.insert(key.to_owned(), setting.value.clone());
        }
    }
    let key = if config.get("log.dirs").is_some() { "log.dirs" } else { "log.dir" };
    let dirs = config.list(key);
    let running = dirs.iter().find_map(|dir| machine::process_of(&PathBuf::from(dir), name.clone()));
    Ok(Facts {
        disks: dirs.iter().map(|dir| machine::disk(&name, dir)).collect(),
        processes: vec![running.unwrap_or_else(|| machine::process_from_here(&name))],
        kernel: Some(machine::kernel()),
        start: Some(Start { file: name.clone(), problems, warnings, first }),
        certificates: vec![certificates],
        unusable_directories: directories.into_iter().map(|seen| (name.clone(), seen)).collect(),
        unusable_listeners: listeners.into_iter().map(|seen| (name.clone(), seen)).collect(),
        nodes: vec![Node { source: Source::File(name), config }],
        ..Facts::default()
    })
}

/// Checks the file of a SQL server, schema registry, Connect worker or REST proxy. Returns `None` for other files.
fn of_service(file: &str, settings: &Settings, providers: &Providers) -> Option<Start> {
    let has = |prefix: &str| settings.iter().any(|(key, _)| key.starts_with(prefix));
    let check = |set: &dyn Fn(&str, &str) -> Result<(), ConfigError>| {
        let mut start = Start { file: file.to_owned(), warnings: remarks(settings), ..Start::default() };
        for (key, setting) in settings.iter() {
            if let Err(error) = providers.resolve(&setting.value, &mut Secrets::default()) {
                start.warnings.push(unresolved(&format!("{}: `{key}`: {error}", setting.origin)));
            } else if let Err(error) = providers.set(key, &setting.value, set) {
                let message = format!("{}: {error}", setting.origin);
                if matches!(error, ConfigError::Unknown { .. }) {
                    start.warnings.push(Diagnostic::warning(UNKNOWN_PROPERTY, key, message));
                } else {
                    start.problems.push(message);
                }
            }
        }
        Some(start)
    };
    let markers = ["process.roles", "node.id", "ksql.", "kafkastore.", "offset.storage.", "bootstrap.servers"];
    match markers.into_iter().find(|marker| has(marker))? {
        #[cfg(feature = "sql")]
        "ksql." => check(&|key, value| ottla_sql::server::SqlConfig::default().set(key, value)),
        "kafkastore." => {
            check(&|key, value| RegistryConfig::default().set_with_policy(&mut Policy::default(), key, value))
        }
        #[cfg(feature = "connect")]
        "offset.storage." => {
            check(&|key, value| ottla_connect_worker::runtime::WorkerConfig::default().set(key, value))
        }
        #[cfg(feature = "rest-proxy")]
        "bootstrap.servers" => check(&|key, value| ottla_rest_proxy::RestConfig::default().set(key, value)),
        marker => Some(Start { file: file.to_owned(), problems: vec![missing_feature(marker)?], ..Start::default() }),
    }
}

/// The problem with a listener, or with the marker of a server's file, if this build does not include the server.
fn missing_feature(key: &str) -> Option<String> {
    let feature = match key {
        "ksql." | "ottla.sql.listener" if !cfg!(feature = "sql") => "sql",
        "offset.storage." if !cfg!(feature = "connect") => "connect",
        "bootstrap.servers" | "ottla.rest.listener" if !cfg!(feature = "rest-proxy") => "rest-proxy",
        _ => return None,
    };
    Some(format!("`{key}` requires the cargo feature `{feature}`, but this binary was built without it"))
}

/// Looks whether all log directories are empty, and asks the other controllers for their cluster.
async fn first_start(config: &BrokerConfig) -> Option<FirstStart> {
    let dirs = formatting::directories(config);
    let is_empty = |dir: &PathBuf| matches!(format::inspect(dir), Ok(DirectoryState::Empty));
    if !dirs.iter().all(is_empty) {
        return None;
    }
    if Founding::is_founder(config).await {
        let warning = "the log directories are not formatted. If this node held data, its disk may not be mounted. A new \
                       node needs `ottla storage format`, except at the first start of the package or the image";
        return Some(FirstStart { warning: warning.to_owned(), is_known: false });
    }
    let neighbours = neighbours::ask(config).await;
    let warning = neighbours::warning(config, &dirs, &neighbours)?;
    Some(FirstStart { warning, is_known: neighbours.iter().any(|neighbour| neighbour.knows_node) })
}

/// The values of a file on top of the defaults.
fn effective(settings: &Settings) -> Config {
    let defaults = broker::rows().filter_map(|row| Some((row.name.to_owned(), row.default?.to_owned())));
    let set = settings.iter().map(|(key, setting)| (key.to_owned(), setting.value.clone()));
    Config(defaults.chain(set).collect())
}

#[cfg(test)]
mod tests {
    use ottla_env::{fs, task};

    use super::*;

    #[test]
    #[cfg(all(feature = "sql", feature = "connect", feature = "rest-proxy"))]
    fn a_misspelled_protective_property_is_serious_and_does_not_prevent_the_start() {
        use ottla_admin::doctor::checks;

        use crate::cli::doctor::Severity;

        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("any.properties");
        let node = format!(
            "process.roles=broker,controller\nnode.id=1\nlog.dirs={}\ncontroller.listener.names=CONTROLLER\n\
             listeners=PLAINTEXT://127.0.0.1:1,CONTROLLER://127.0.0.1:2\ncontroller.quorum.voters=1@127.0.0.1:2",
            dir.path().join("logs").display()
        );
        for (base, written, meant) in [
            (&*node, "authoriser.class.name", Some("authorizer.class.name")),
            (&node, "listener.name.a.ssl.client.auht", Some("ssl.client.auth")),
            (&node, "ottla.sql.listener.authentication.metod", Some("authentication.method")),
            (&node, "authorizer.class", Some("authorizer.class.name")),
            (&node, "log.retention.hour", Some("log.retention.hours")),
            (&node, "rsm.config.encryption.enable", Some("rsm.config.encryption.enabled")),
            (&node, "num.partition", None),
            (&node, "confluent.metrics.reporter.security.protocol", None),
            ("ksql.hidden.topics=a", "ksql.read.only.topics", Some("ksql.readonly.topics")),
            ("kafkastore.topic=a\nmode.mutability=false", "leader.eligibilty", Some("leader.eligibility")),
            ("offset.storage.topic=a", "rest.extension.class", Some("rest.extension.classes")),
            ("offset.storage.topic=a", "listener.https.ssl.client.auth", Some("ssl.client.auth")),
            ("kafkastore.topic=a", "kafkastor.security.protocol", Some("security.protocol")),
            ("kafkastore.topic=a", "master.eligibilty", Some("master.eligibility")),
            ("ksql.hidden.topics=a", "ksql.stream.processing.guarantee", Some("processing.guarantee")),
            ("ksql.hidden.topics=a", "ksql.authentication.method", Some("authentication.method")),
            ("bootstrap.servers=a:1", "authentification.method", Some("authentication.method")),
        ] {
            fs::write_atomically(&file, format!("{base}\n{written}=x\n")).unwrap();
            let facts = task::Runtime::new(1).unwrap().block_on(read(&file)).unwrap();
            let finding = checks::run(&facts).into_iter().find(|finding| finding.seen.contains(written)).unwrap();
            assert_eq!(finding.severity == Severity::Serious, meant.is_some(), "{finding:?}");
            assert!(meant.is_none_or(|meant| finding.why.contains(&format!("`{meant}`"))), "{finding:?}");
            assert_eq!(facts.start.unwrap().problems, Vec::<String>::new());
        }
    }

    #[test]
    fn a_file_is_judged_with_the_defaults_and_the_machine() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("server.properties");
        fs::write_atomically(&file, format!("node.id=1\nlog.dirs={}\nnum.partition=3\n", dir.path().display()))
            .unwrap();
        let read = |file: &Path| task::Runtime::new(1).unwrap().block_on(read(file));
        let facts = read(&file).unwrap();
        assert!(facts.nodes[0].config.is("auto.create.topics.enable", "true"), "a default");
        assert!(facts.disks[0].total.is_some_and(|bytes| bytes > 0));
        let start = facts.start.unwrap();
        assert!(start.problems.iter().any(|problem| problem.contains("process.roles")), "{start:?}");
        assert!(read(Path::new("/nowhere")).is_err());
    }
}
