//! Names of the loggers: each crate that writes log lines, and its modules.

use std::sync::LazyLock;

pub(crate) use ottla_broker::security::decision::LOGGER as AUTHORIZER;
#[cfg(feature = "connect")]
use ottla_connect_worker::connectors::LOGGERS as OF_CONNECTORS;

#[cfg(not(feature = "connect"))]
const OF_CONNECTORS: &[&str] = &[];

/// Every logger that `kafka-configs --entity-type broker-loggers` lists. Levels can be set for these.
pub(crate) static LOGGERS: LazyLock<Vec<&str>> =
    LazyLock::new(|| [&[AUTHORIZER], OF_MODULES, RETIRED, OF_CONNECTORS].concat());

/// Loggers whose lines have moved to other loggers. Scripts may still set their levels.
const RETIRED: &[&str] = &[
    "ottla_broker.context",
    "ottla_node.rights",
    "ottla_broker.hand_over",
    "ottla_broker.leader_lease",
    "ottla_broker.lost_leaders",
    "ottla_broker.silent_brokers",
    "ottla_connect",
    "ottla_connect.runtime",
    "ottla_connect_api.transforms",
    "ottla_console.actions",
];

/// The loggers of all but the connectors.
const OF_MODULES: &[&str] = &[
    "ottla",
    "ottla.cli",
    "ottla.serve",
    "ottla_actions",
    "ottla_actions.catalog",
    "ottla_admin",
    "ottla_admin.explain",
    "ottla_audit",
    "ottla_audit.log",
    "ottla_audit.queue",
    "ottla_broker",
    "ottla_broker.auto_topics",
    "ottla_broker.clocks",
    "ottla_broker.coordinator_driver",
    "ottla_broker.dynamic_config",
    "ottla_broker.failover",
    "ottla_broker.handlers",
    "ottla_broker.hung_disks",
    "ottla_broker.lifecycle",
    "ottla_broker.log_dirs",
    "ottla_broker.metrics",
    "ottla_broker.network",
    "ottla_broker.producer_ids",
    "ottla_broker.remote_log",
    "ottla_broker.replica",
    "ottla_broker.security",
    "ottla_broker.share",
    "ottla_broker.transactions",
    "ottla_client",
    "ottla_client.admin",
    "ottla_client.cluster",
    "ottla_client.config",
    "ottla_client.connection",
    "ottla_client.consumer",
    "ottla_client.lag",
    "ottla_client.offsets",
    "ottla_client.producer",
    "ottla_client.state_topic",
    "ottla_client.streams_group",
    "ottla_config",
    "ottla_config.effect",
    "ottla_connect_api",
    "ottla_connect_api.converters",
    "ottla_connect_api.warnings",
    "ottla_connect_worker",
    "ottla_connect_worker.runtime",
    "ottla_connectors",
    "ottla_connectors.database",
    "ottla_connectors.retry",
    "ottla_console",
    "ottla_console.api",
    "ottla_console.cluster",
    "ottla_console.clusters",
    "ottla_console.login_page",
    "ottla_controller",
    "ottla_controller.brokers",
    "ottla_controller.configs",
    "ottla_controller.event_loop",
    "ottla_controller.extensions",
    "ottla_controller.leaderless",
    "ottla_controller.log_check",
    "ottla_controller.membership",
    "ottla_controller.periodic_elections",
    "ottla_controller.quorum_controller",
    "ottla_controller.quorum_store",
    "ottla_controller.quorum_transport",
    "ottla_controller.raft_driver",
    "ottla_controller.update_features",
    "ottla_coordinator",
    "ottla_coordinator.group",
    "ottla_coordinator.transaction",
    "ottla_delay",
    "ottla_delay.server",
    "ottla_delay.service",
    "ottla_delay.session",
    "ottla_delay.worker",
    "ottla_http",
    "ottla_http.config",
    "ottla_http.failed_login",
    "ottla_http.listening",
    "ottla_http.logins",
    "ottla_http.on_demand",
    "ottla_http.server",
    "ottla_http.tls",
    "ottla_http.user_file",
    "ottla_http.websocket",
    "ottla_journal",
    "ottla_journal.keeper",
    "ottla_link",
    "ottla_link.service",
    "ottla_metadata",
    "ottla_metadata.config",
    "ottla_metadata.loader",
    "ottla_node",
    "ottla_node.admission",
    "ottla_node.balance",
    "ottla_node.broker",
    "ottla_node.config_mismatch",
    "ottla_node.delay",
    "ottla_node.http_config",
    "ottla_node.node",
    "ottla_node.schema_subjects",
    "ottla_node.sql",
    "ottla_node.stored_security",
    "ottla_node.users",
    "ottla_object_store",
    "ottla_object_store.connector",
    "ottla_object_store.credentials",
    "ottla_object_store.s3",
    "ottla_object_store.writer",
    "ottla_remote_log",
    "ottla_remote_log.metadata",
    "ottla_remote_log.storage",
    "ottla_rest_proxy",
    "ottla_rest_proxy.consumers",
    "ottla_rest_proxy.schemas",
    "ottla_schema_registry",
    "ottla_schema_registry.registry",
    "ottla_schema_registry.rest",
    "ottla_schema_registry.state",
    "ottla_security",
    "ottla_security.aws",
    "ottla_security.http",
    "ottla_security.renewing",
    "ottla_security.sasl",
    "ottla_security.ssl",
    "ottla_sql",
    "ottla_sql.server",
    "ottla_storage",
    "ottla_storage.checkpoint",
    "ottla_storage.cleaner",
    "ottla_storage.inventory",
    "ottla_storage.key_index",
    "ottla_storage.loader",
    "ottla_storage.log",
    "ottla_storage.log_dir",
    "ottla_storage.log_manager",
    "ottla_storage.manifest",
    "ottla_storage.open_files",
    "ottla_storage.parallel",
    "ottla_storage.partition_metadata",
    "ottla_storage.recovery",
    "ottla_storage.removal",
    "ottla_storage.scrubber",
    "ottla_storage.segment",
    "ottla_storage.snapshot_files",
    "ottla_storage.swap_files",
    "ottla_streams",
    "ottla_streams.runtime",
    "ottla_streams.state",
    "ottla_streams.store",
    "ottla_streams.task",
];

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::path::Path;

    use ottla_env::fs;

    use super::{LOGGERS, OF_MODULES};

    /// Adds the logger of a source file that writes log lines, and of its crate.
    fn add(loggers: &mut BTreeSet<String>, package: &str, file: &Path, source: &Path) {
        let text = fs::read_to_string(file).unwrap();
        let macros = ["error", "warn", "info", "debug", "trace"].map(|level| format!("tracing::{level}!("));
        if !macros.iter().any(|name| text.contains(name)) && !text.contains(concat!("log_diagnostic", "!(")) {
            return;
        }
        let name =
            if package == "server" { "ottla".to_owned() } else { format!("ottla_{}", package.replace('-', "_")) };
        let module = file.strip_prefix(source).unwrap().iter().next().unwrap().to_str().unwrap();
        let module = module.trim_end_matches(".rs");
        if !["lib", "main"].contains(&module) {
            loggers.insert(format!("{name}.{module}"));
        }
        loggers.insert(name);
    }

    fn walk(loggers: &mut BTreeSet<String>, package: &str, directory: &Path, source: &Path) {
        for entry in fs::read_dir(directory).unwrap() {
            let path = directory.join(&entry.name);
            if entry.is_dir {
                walk(loggers, package, &path, source);
            } else if path.extension().is_some_and(|extension| extension == "rs") {
                add(loggers, package, &path, source);
            }
        }
    }

    #[test]
    fn every_module_that_writes_log_lines_has_a_logger() {
        let crates = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
        let mut loggers = BTreeSet::new();
        for package in fs::read_dir(crates).unwrap() {
            // The first three are not part of the program. The macro of `env` logs as its caller.
            if !["testkit", "simulator", "serde", "env"].iter().any(|name| package.name == *name) {
                let source = crates.join(&package.name).join("src");
                walk(&mut loggers, &package.name, &source, &source);
            }
        }
        let names = |listed: &[&str]| listed.iter().map(|logger| (*logger).to_owned()).collect::<BTreeSet<String>>();
        assert_eq!(loggers.difference(&names(&LOGGERS)).next(), None, "is not listed");
        assert_eq!(names(OF_MODULES).difference(&loggers).next(), None, "writes no log lines");
    }
}
