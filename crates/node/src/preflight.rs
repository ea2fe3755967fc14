//! Runs the checks of a node's startup without starting it. No file is changed or locked, so the node may be running.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::sync::Arc;

use ottla_broker::security::node_security::NodeSecurity;
use ottla_controller::features;
use ottla_controller::recovery::LocalMetadata;
use ottla_metadata::config::dynamic::in_effect;
use ottla_metadata::config::migration::{self, Conflict};
use ottla_metadata::config::{BrokerConfig, Layers};

use crate::{cargo_features, http_config, listeners, remote_log, stored_security};

/// What a startup would find.
#[derive(Debug, Default)]
pub struct Preflight {
    /// Errors with which the node would exit, apart from `features` and `conflicts`.
    pub errors: Vec<String>,
    /// Feature levels that this release does not support.
    pub features: Vec<String>,
    /// The stored properties with which the node would refuse to replace Apache Kafka.
    pub conflicts: Vec<Conflict>,
    /// The listeners that could not use their stored properties, with the cause.
    pub unusable: BTreeMap<String, String>,
    /// The ports that another process has, each with the property that names it.
    pub ports_in_use: Vec<(&'static str, u16)>,
    /// TLS and SASL of the node, if it can use all their properties.
    pub security: Option<Arc<NodeSecurity>>,
    /// `None` if it cannot be read.
    pub metadata: Option<LocalMetadata>,
}

impl Preflight {
    /// Checks a node with the user, the environment and the working directory of this process.
    pub async fn run(config: &BrokerConfig) -> Self {
        let mut found = Self::default();
        found.note(cargo_features::check(config));
        found.note(remote_log::storage(config));
        let security = found.note(NodeSecurity::new(config).map_err(Into::into));
        for listener in &config.listeners {
            found.note_port("listeners", listener.bind.port, listeners::bind_one(listener, None).await.map(drop));
        }
        let metadata = found.note(read_metadata(config));
        let stored = metadata.as_ref().map(|it| in_effect(config, &Layers::of_broker(config, &it.image.configs)));
        let has_bearer = stored.iter().chain([&*config.settings]).any(|it| http_config::offers_bearer(config, it));
        for (key, listener) in http_config::chosen(config) {
            found.note_port(key, listener.bind.port, http_config::check(config, key, listener, has_bearer).await);
        }
        let Some(metadata) = metadata else { return found };
        let image = &metadata.image;
        found.features = features::unsupported(metadata.features.iter().map(|(name, level)| (name.as_str(), *level)));
        if config.roles.broker {
            found.note(remote_log::check_topics(config, image));
        }
        found.conflicts = migration::check(config, image).err().map(|error| error.conflicts).unwrap_or_default();
        if let Some(security) = security {
            let effective = stored_security::effective(config, image);
            found.unusable = security.failures_with(effective.clone());
            if found.unusable.is_empty() && found.conflicts.is_empty() {
                security.start_with(effective);
                found.security = Some(security);
            }
        }
        Self { metadata: Some(metadata), ..found }
    }

    fn note<T>(&mut self, outcome: anyhow::Result<T>) -> Option<T> {
        outcome.map_err(|error| self.errors.push(format!("{error:#}"))).ok()
    }

    fn note_port(&mut self, key: &'static str, port: u16, outcome: anyhow::Result<()>) {
        let kind = outcome.as_ref().err().and_then(|error| error.downcast_ref::<io::Error>()).map(io::Error::kind);
        match kind {
            Some(ErrorKind::AddrInUse) => self.ports_in_use.push((key, port)),
            _ => drop(self.note(outcome)),
        }
    }
}

/// A running node may replace a snapshot or delete a segment between two reads.
fn read_metadata(config: &BrokerConfig) -> anyhow::Result<LocalMetadata> {
    let read = |_| LocalMetadata::read(config);
    Ok(LocalMetadata::read(config).or_else(read).or_else(read)?)
}
