//! The definition of a link, its state changes, and its storage in the cluster's metadata.

use std::collections::BTreeSet;

use anyhow::{Context as _, bail, ensure};
use ottla_client::admin::{ConfigChange, ConfigResource};
use ottla_client::{Admin, Error, Uuid};
use ottla_metadata::config::link::{CLIENT, DEFINITION, REVISION, property};
use serde::{Deserialize, Serialize};

use crate::catalog::Selection;
use crate::client_properties::ClientProperties;

/// The version of the stored form. A broker does not run a link with another version.
const VERSION: u64 = 1;

/// What a link copies, and how far it has come. Contains no secrets.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Definition {
    pub(crate) version: u64,
    /// Distinguishes the link from earlier ones with the same name.
    pub id: String,
    /// The bootstrap servers, for display. Brokers use the address that is stored with the credentials, so that
    /// changing the definition cannot send the credentials elsewhere.
    pub source: String,
    /// Recorded at the first connection.
    pub source_cluster_id: Option<String>,
    /// The topics and groups to copy.
    pub selection: Selection,
    /// Whether ACLs are copied.
    pub acls: bool,
    /// Replication factor of new mirror topics; by default that of the source topic.
    pub replication_factor: Option<i16>,
    /// Maximum bytes per second that each broker reads from the source.
    pub throttle: Option<u64>,
    /// Milliseconds between two copies of properties, ACLs and group offsets; by default 5,000.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sync_interval_ms: Option<u64>,
    /// Whether this cluster was the source of a promoted link in the opposite direction.
    #[serde(default)]
    pub is_reversed: bool,
    /// When the link was created, or when the promotion happened that it reverses.
    pub since_ms: i64,
    /// IDs of the mirror topics that were failed over individually.
    pub detached: BTreeSet<String>,
    /// The requested state.
    pub phase: Phase,
}

/// The requested state of a link. The last two are final.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "name", rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Phase {
    /// The link copies.
    Following,
    /// The link copies, and is promoted as soon as that loses nothing.
    Draining {
        /// The request expires at this time on the brokers' clocks.
        expires_ms: i64,
        /// How long the source must have had no writes.
        quiet_ms: i64,
    },
    /// The copy was complete, and the topics become writable.
    Promoted {
        /// The time of the decision.
        at_ms: i64,
    },
    /// The topics become writable regardless of the source.
    FailedOver {
        /// The time of the decision.
        at_ms: i64,
    },
}

impl Phase {
    /// Whether the link has stopped copying permanently.
    #[must_use]
    pub fn is_final(self) -> bool {
        matches!(self, Self::Promoted { .. } | Self::FailedOver { .. })
    }

    /// The phase after an operator's request. A final phase never changes, so every request can be repeated.
    pub(crate) fn after(self, request: Self) -> anyhow::Result<Self> {
        match (self, request) {
            (Self::FailedOver { .. }, Self::Draining { .. }) => bail!("the link has already failed over"),
            _ if self.is_final() => Ok(self),
            _ => Ok(request),
        }
    }
}

impl Default for Definition {
    /// A new link that copies everything.
    fn default() -> Self {
        Self {
            version: VERSION,
            id: format!("{:016x}", ottla_env::random::next_u64()),
            source: String::new(),
            source_cluster_id: None,
            selection: Selection::default(),
            acls: true,
            replication_factor: None,
            throttle: None,
            sync_interval_ms: None,
            is_reversed: false,
            since_ms: ottla_env::time::wall_clock_ms(),
            detached: BTreeSet::new(),
            phase: Phase::Following,
        }
    }
}

impl Definition {
    pub(crate) fn parse(text: &str) -> anyhow::Result<Self> {
        let value: serde_json::Value = serde_json::from_str(text).context("the definition is not JSON")?;
        let version = &value["version"];
        ensure!(*version == VERSION, "the definition has version {version}, but this release supports only {VERSION}");
        serde_json::from_value(value).context("the definition is invalid")
    }

    /// Whether a mirror topic is to become writable.
    pub(crate) fn releases(&self, topic_id: Uuid) -> bool {
        self.phase.is_final() || !self.detached.is_empty() && self.detached.contains(&topic_id.to_string())
    }
}

/// One revision of a link.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Link {
    /// Its name.
    pub name: String,
    /// Incremented by every change.
    pub revision: i64,
    /// Its definition.
    pub definition: Definition,
}

impl Link {
    /// The value of `ottla.mirror.owner` in its mirror topics.
    pub(crate) fn owner(&self) -> String {
        format!("link:{}:{}", self.name, self.definition.id)
    }

    /// Stores the next revision. The controller rejects it unless `self` is the current one.
    pub(crate) async fn revise(
        &self,
        admin: &Admin,
        definition: &Definition,
        client: Option<&ClientProperties>,
    ) -> Result<(), Error> {
        let set = |suffix, value| (property(&self.name, suffix), ConfigChange::Set(value));
        let mut changes = vec![
            set(DEFINITION, serde_json::json!(definition).to_string()),
            set(REVISION, self.revision.saturating_add(1).to_string()),
        ];
        changes.extend(client.map(|client| set(CLIENT, client.encode())));
        admin.alter_configs(&ConfigResource::Broker(None), &changes, false).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_1_remains_readable_and_later_versions_are_rejected() {
        let stored = r#"{"version":1,"id":"1f","source":"a:1","source_cluster_id":"c","selection":{"topics":["t"]},
            "acls":true,"replication_factor":3,"throttle":9,"since_ms":5,"detached":[],
            "phase":{"name":"failed-over","at_ms":7}}"#;
        let definition = Definition::parse(stored).unwrap();
        assert_eq!((definition.phase, definition.throttle), (Phase::FailedOver { at_ms: 7 }, Some(9)));
        let error = Definition::parse(&stored.replace("\"version\":1", "\"version\":2")).unwrap_err();
        assert!(error.to_string().contains("version 2"), "{error}");
        assert!(["", "[]", r#"{"version":1}"#].iter().all(|text| Definition::parse(text).is_err()));
    }

    #[test]
    fn a_final_phase_never_changes() {
        let draining = Phase::Draining { expires_ms: 9, quiet_ms: 1 };
        let (promoted, failed_over) = (Phase::Promoted { at_ms: 1 }, Phase::FailedOver { at_ms: 2 });
        for request in [Phase::Following, draining, Phase::FailedOver { at_ms: 3 }] {
            assert_eq!(draining.after(request).unwrap(), request);
            assert_eq!(promoted.after(request).unwrap(), promoted);
            assert_eq!(failed_over.after(request).ok(), (request != draining).then_some(failed_over));
        }
    }
}
