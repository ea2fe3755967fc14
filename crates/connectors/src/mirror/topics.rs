//! Topics of the target: MirrorMaker's own, and the copies of the source's with their properties and ACLs.

use std::collections::BTreeMap;

use ottla_client::Admin;
use ottla_client::admin::acl::{AclBinding, Operation, PatternType, PermissionType, ResourceType};
use ottla_client::admin::{ConfigChange, ConfigEntry, ConfigSource, NewTopic};
use ottla_connect_api::DataError;

use super::failure::{class_of, classify};
use super::filter::Filter;
use super::settings::{Side, failed};
use crate::selection::try_filter;

/// Topics with their numbers of partitions.
pub(super) type Partitions = BTreeMap<String, i32>;

/// The topics of a cluster that have partitions.
pub(super) async fn list(admin: &Admin, side: Side) -> Result<Partitions, DataError> {
    let topics = admin.list_topics().await.map_err(|e| classify(side, &e))?;
    let counted =
        topics.iter().map(|topic| (topic.name.to_string(), i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX)));
    Ok(counted.filter(|(_, count)| *count > 0).collect())
}

/// Creates a compacted topic with one partition, if it is missing.
pub(super) async fn create_compacted(admin: &Admin, side: Side, name: &str, replicas: i32) -> Result<(), DataError> {
    let topic = NewTopic {
        name: name.to_owned(),
        partitions: Some(1),
        replication_factor: i16::try_from(replicas).ok(),
        configs: BTreeMap::from([("cleanup.policy".to_owned(), "compact".to_owned())]),
        ..NewTopic::default()
    };
    let created = admin.create_topic_if_missing(topic, false).await;
    created.map_err(|e| {
        DataError::with_class(class_of(&e), failed(side, format!("cannot create the compacted topic {name}: {e}")))
    })
}

/// How topic properties of the source become those of the target.
#[derive(Debug, Clone)]
pub(super) struct ConfigRules {
    /// Selects names.
    pub(super) names: Filter,
    /// Whether a default of the source is set in the target.
    pub(super) with_defaults: bool,
}

impl ConfigRules {
    /// The properties of a topic that is created.
    pub(super) fn of_new(&self, source: &[ConfigEntry]) -> Result<BTreeMap<String, String>, DataError> {
        let changes = self.changes(source)?.into_iter();
        Ok(changes
            .filter_map(|(name, change)| if let ConfigChange::Set(value) = change { Some((name, value)) } else { None })
            .collect())
    }

    /// The changes that make a topic like that of the source. A property that is not set there is reset.
    pub(super) fn changes(&self, source: &[ConfigEntry]) -> Result<Vec<(String, ConfigChange)>, DataError> {
        let is_copied = |entry: &&ConfigEntry| {
            let is_topics = !entry.is_read_only && !entry.is_sensitive && entry.source != ConfigSource::StaticBroker;
            // The copy of a link's mirror topic must accept this connector's records.
            let is_link_state = entry.name.starts_with(ottla_protocol::mirror::PREFIX);
            if is_topics && !is_link_state { self.names.selects(&entry.name) } else { Ok(false) }
        };
        let change = |entry: &ConfigEntry| match &entry.value {
            _ if entry.source == ConfigSource::Default && !self.with_defaults => Some(ConfigChange::Delete),
            value => value.clone().map(ConfigChange::Set),
        };
        Ok(try_filter(source, is_copied)?
            .into_iter()
            .filter_map(|entry| Some((entry.name.clone(), change(entry)?)))
            .collect())
    }
}

/// The ACL in the target for one of the source. Only MirrorMaker writes to the copy of a topic.
pub(super) fn remote_acl(acl: &AclBinding, remote_name: impl FnOnce(&str) -> Option<String>) -> Option<AclBinding> {
    let is_allowed =
        |operation: Operation| acl.permission_type == PermissionType::Allow.code() && acl.operation == operation.code();
    let is_of_topic =
        acl.resource_type == ResourceType::Topic.code() && acl.pattern_type == PatternType::Literal.code();
    if !is_of_topic || is_allowed(Operation::Write) {
        return None;
    }
    let operation = if is_allowed(Operation::All) { Operation::Read.code() } else { acl.operation };
    Some(AclBinding { resource_name: remote_name(&acl.resource_name)?, operation, ..acl.clone() })
}

#[cfg(test)]
mod tests {
    use ottla_connect_api::config::Config;

    use super::super::properties as p;
    use super::*;

    fn entry(name: &str, value: &str, source: ConfigSource) -> ConfigEntry {
        ConfigEntry {
            name: name.to_owned(),
            value: Some(value.to_owned()),
            source,
            is_read_only: false,
            is_sensitive: false,
        }
    }

    #[test]
    fn properties_of_the_topic_are_copied_and_others_are_reset() {
        let source = [
            entry("retention.ms", "5", ConfigSource::Topic),
            entry("segment.ms", "6", ConfigSource::Default),
            entry("segment.bytes", "7", ConfigSource::StaticBroker),
            entry("min.insync.replicas", "2", ConfigSource::Topic),
            entry("ottla.mirror.owner", "link:east", ConfigSource::Topic),
        ];
        let names = Filter::all_but(&Config::default(), &p::CONFIGS_EXCLUDE).unwrap();
        let mut rules = ConfigRules { names, with_defaults: false };
        let set = |name: &str, value: &str| (name.to_owned(), ConfigChange::Set(value.to_owned()));
        assert_eq!(
            rules.changes(&source).unwrap(),
            [set("retention.ms", "5"), ("segment.ms".to_owned(), ConfigChange::Delete)]
        );
        assert_eq!(rules.of_new(&source).unwrap(), BTreeMap::from([("retention.ms".to_owned(), "5".to_owned())]));
        rules.with_defaults = true;
        assert_eq!(rules.changes(&source).unwrap(), [set("retention.ms", "5"), set("segment.ms", "6")]);
    }

    #[test]
    fn acls_of_the_copy_let_nobody_write() {
        let acl = |operation: Operation, permission: PermissionType, pattern: PatternType| AclBinding {
            resource_type: ResourceType::Topic.code(),
            resource_name: "orders".to_owned(),
            pattern_type: pattern.code(),
            principal: "User:a".to_owned(),
            host: "*".to_owned(),
            operation: operation.code(),
            permission_type: permission.code(),
        };
        use {Operation as O, PatternType as T, PermissionType as P};
        let cases = [
            (acl(O::Read, P::Allow, T::Literal), Some(O::Read)),
            (acl(O::All, P::Allow, T::Literal), Some(O::Read)),
            (acl(O::Write, P::Allow, T::Literal), None),
            (acl(O::Write, P::Deny, T::Literal), Some(O::Write)),
            (acl(O::All, P::Deny, T::Literal), Some(O::All)),
            (acl(O::Read, P::Allow, T::Prefixed), None),
        ];
        for (source, expected) in cases {
            let remote = remote_acl(&source, |topic| Some(format!("A.{topic}")));
            assert!(remote.iter().all(|acl| acl.resource_name == "A.orders"));
            assert_eq!(remote.map(|acl| acl.operation), expected.map(Operation::code), "{source}");
        }
    }
}
