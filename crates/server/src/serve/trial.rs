//! `ottla server --try FILE`: the configuration of a node as a cluster of its own, which nothing of the real one meets.
//!
//! ```text
//!   listeners, HTTP servers ─> 127.0.0.1 and free ports, advertised as such
//!   log directories         ─> a temporary one, removed at the end
//!   quorum, replicas        ─> this node alone, with a cluster id of its own
//!   remote storage          ─> off: the bucket is the real one
//! ```

use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail};
use ottla_controller::format::{self, QuorumKind};
use ottla_env::task::Runtime;
use ottla_env::{fs, random, time};
use ottla_metadata::config::{BrokerConfig, Settings};

use super::configuration::Configuration;
use crate::{formatting, free_ports};

/// Where the search for free ports begins without `--port`.
const FIRST_PORT: u16 = 19_092;

const HTTP_SERVERS: [&str; 4] =
    ["ottla.http.listener", "ottla.schema.registry.listener", "ottla.sql.listener", "ottla.rest.listener"];

/// A running trial. Its end removes the data.
#[derive(Debug)]
pub(super) struct Trial {
    dir: PathBuf,
}

impl Drop for Trial {
    fn drop(&mut self) {
        for dir in [&self.dir, &state_of_queries(&self.dir)] {
            if fs::exists(dir)
                && let Err(error) = fs::remove_dir_all(dir)
            {
                tracing::warn!(%error, "failed to remove the trial data");
            }
        }
    }
}

impl Trial {
    /// Makes a trial of a configuration, and formats its directory. `given` are the properties that the command line
    /// has set.
    pub(super) fn begin(
        configuration: Configuration,
        port: Option<u16>,
        given: &[String],
    ) -> anyhow::Result<(Configuration, Self)> {
        let real = &configuration.broker;
        if !real.roles.broker {
            bail!("the node is controller-only and does not accept clients: try a broker's properties file");
        }
        let dir = std::env::temp_dir().join(format!("ottla-try-{}", formatting::random_id()));
        let first = port.unwrap_or(FIRST_PORT);
        let count = real.listeners.len() + HTTP_SERVERS.len() + 2;
        let free = Runtime::new(1)?.block_on(free_ports::in_a_row(first, count as u16));
        let properties = isolated(real, &dir, free.with_context(|| format!("no free ports at or above {first}"))?);
        let mut settings = Settings::clone(&real.settings);
        for (key, value) in &properties {
            if given.iter().any(|flag| flag.split('=').next().is_some_and(|name| name.trim() == *key)) {
                bail!("--set {key}: --try sets this property itself to stay isolated from the real cluster");
            }
            settings.add_flag(&format!("{key}={value}"))?;
        }
        let (broker, _) =
            BrokerConfig::from_settings(&settings).context("the configuration cannot be used with --try")?;
        fs::create_private_dir(&dir)?;
        let trial = Self { dir };
        let options = formatting::options(&broker, &formatting::random_id().to_string(), QuorumKind::Static);
        format::format(&options, time::wall_clock_ms(), &mut random::bytes16)?;
        let clients: Vec<String> = broker.broker_listeners().map(|listener| listener.advertised.to_string()).collect();
        tracing::warn!(
            "this is a trial: the node is isolated from the cluster, clients can connect to {}, and {} is removed on exit",
            clients.join(", "),
            trial.dir.display()
        );
        Ok((Configuration { broker, ..configuration }, trial))
    }
}

/// The directory of the SQL server, beside the log directory.
fn state_of_queries(dir: &Path) -> PathBuf {
    dir.with_extension("sql")
}

/// The properties that separate a trial from the real node. It listens on ports from `port` on.
fn isolated(real: &BrokerConfig, dir: &Path, port: u16) -> Vec<(&'static str, String)> {
    let mut ports = port..;
    let mut address = || format!("127.0.0.1:{}", ports.next().unwrap_or_default());
    let of_brokers: Vec<String> =
        real.broker_listeners().map(|listener| format!("{}://{}", listener.name, address())).collect();
    // The real node may be a broker without a controller.
    let controller = real.controller_listener_names.first().map_or("CONTROLLER", String::as_str);
    let voter = address();
    let mut properties = vec![
        ("process.roles", "broker,controller".to_owned()),
        ("listeners", format!("{},{controller}://{voter}", of_brokers.join(","))),
        ("advertised.listeners", of_brokers.join(",")),
        ("controller.listener.names", controller.to_owned()),
        ("early.start.listeners", controller.to_owned()),
        ("controller.quorum.voters", format!("{}@{voter}", real.node_id)),
        ("controller.quorum.auto.join.enable", "false".to_owned()),
        ("log.dirs", dir.display().to_string()),
        ("metadata.log.dir", dir.display().to_string()),
        ("ottla.sql.state.dir", state_of_queries(dir).display().to_string()),
        ("remote.log.storage.system.enable", "false".to_owned()),
    ];
    let alone = [
        "default.replication.factor",
        "min.insync.replicas",
        "offsets.topic.replication.factor",
        "transaction.state.log.replication.factor",
        "transaction.state.log.min.isr",
        "share.coordinator.state.topic.replication.factor",
        "share.coordinator.state.topic.min.isr",
    ];
    properties.extend(alone.map(|name| (name, "1".to_owned())));
    for name in HTTP_SERVERS {
        let is_built = (cfg!(feature = "sql") || name != "ottla.sql.listener")
            && (cfg!(feature = "rest-proxy") || name != "ottla.rest.listener");
        if is_built && let Some(setting) = real.settings.get(name).filter(|setting| !setting.value.trim().is_empty()) {
            let scheme = if setting.value.trim().starts_with("https") { "https" } else { "http" };
            properties.push((name, format!("{scheme}://{}", address())));
        }
    }
    if real.ottla_sql_postgres_listener.is_some() && real.ottla_sql_listener.is_some() {
        properties.push(("ottla.sql.postgres.listener", address()));
    }
    properties
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tried(file: &str) -> BrokerConfig {
        let mut settings = Settings::empty();
        settings.add_file("f", file.as_bytes()).unwrap();
        let (real, _) = BrokerConfig::from_settings(&settings).unwrap();
        for (key, value) in isolated(&real, Path::new("/t"), 100) {
            settings.add_flag(&format!("{key}={value}")).unwrap();
        }
        BrokerConfig::from_settings(&settings).unwrap().0
    }

    /// Kafka's own file advertises localhost:9092: clients of a trial went to the real broker.
    #[test]
    fn a_trial_advertises_itself() {
        let config = tried(
            "process.roles=broker,controller\nnode.id=7\ncontroller.quorum.bootstrap.servers=c1:9093,c2:9093\n\
             listeners=PLAINTEXT://:9092,CONTROLLER://:9093\ninter.broker.listener.name=PLAINTEXT\n\
             advertised.listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093\n\
             controller.listener.names=CONTROLLER\nlog.dirs=/a,/b\nottla.http.listener=0.0.0.0:8080\n",
        );
        let listeners =
            config.listeners.iter().map(|l| (l.name.as_str(), l.bind.to_string(), l.advertised.to_string()));
        let own = |port: u16| format!("127.0.0.1:{port}");
        assert_eq!(
            listeners.collect::<Vec<_>>(),
            [("PLAINTEXT", own(100), own(100)), ("CONTROLLER", own(101), own(101))]
        );
        assert_eq!((config.log_dirs, config.metadata_log_dir.as_str()), (vec!["/t".to_owned()], "/t"));
        assert_eq!(config.ottla_http_listener.unwrap().bind.to_string(), own(102));
    }

    #[test]
    fn a_broker_of_a_cluster_is_tried_alone() {
        let config = tried(
            "process.roles=broker\nnode.id=7\ncontroller.quorum.voters=1@c1:9093,2@c2:9093,3@c3:9093\n\
             listeners=IN://:9092,OUT://:9094\nlistener.security.protocol.map=IN:PLAINTEXT,OUT:PLAINTEXT,C:PLAINTEXT\n\
             inter.broker.listener.name=IN\ncontroller.listener.names=C\nlog.dirs=/a\nmin.insync.replicas=2\n",
        );
        assert!(config.roles.controller && config.roles.broker);
        assert_eq!(config.listeners.last().map(|l| (l.name.as_str(), l.bind.port)), Some(("C", 102)));
        assert_eq!((config.min_insync_replicas, config.offsets_topic_replication_factor), (1, 1));
    }
}
