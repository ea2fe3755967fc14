//! The ACLs that match other clients in Ottla than in Apache Kafka.
//!
//! A broker does not disclose its patch release, so a host is reported if any supported release treats it differently.

use std::net::IpAddr;

use ottla_metadata::MetadataImage;
use ottla_metadata::acl_hosts::{HostRange, respelled};
use ottla_metadata::config::BrokerConfig;
use ottla_metadata::features::CIDR_ACLS_SINCE;
use ottla_protocol::acl::{AclBinding, Operation, PatternType, PermissionType, ResourceType};

use super::Target;
use super::report::{Effect, Report, quoted};

const CHECK: &str = "acl";
const GROUPS_CLAIM: &str = "ottla.oauthbearer.groups.claim.name";

/// What decides the effect of the ACLs.
#[derive(Debug, Clone, Copy)]
pub(super) struct Change {
    pub(super) target: Target,
    pub(super) metadata_version: i16,
    /// Whether Ottla takes the groups of users from their tokens.
    pub(super) reads_groups: bool,
}

/// Checks the ACLs in the metadata log of a node.
pub(super) fn check_node(target: Target, config: &BrokerConfig, image: &MetadataImage, report: &mut Report) {
    if config.settings.get("authorizer.class.name").is_none_or(|class| class.value.trim().is_empty()) {
        return;
    }
    let reads_groups = config.settings.iter().any(|(name, it)| name.ends_with(GROUPS_CLAIM) && !it.value.is_empty());
    let change = Change { target, metadata_version: image.features.metadata_version(), reads_groups };
    image.acls.iter().for_each(|(_, acl)| change.check(acl, report));
}

impl Change {
    pub(super) fn check(self, acl: &AclBinding, report: &mut Report) {
        let is_denial = acl.permission_type == PermissionType::Deny.code();
        let widens = is_denial == (self.target == Target::Kafka);
        let by_consequence = if widens { Effect::Blocks } else { Effect::Changes };
        let seen = |reason: &str| match self.target {
            Target::Ottla => format!("the ACL \"{acl}\" would take effect: {reason}"),
            Target::Kafka => format!("the ACL \"{acl}\" would lose its effect: {reason}"),
        };
        let remove = command(acl, &acl.host, "--remove --force");
        let range = HostRange::of_acl(&acl.host);
        if acl.host.contains('/') {
            if range.is_some() && self.metadata_version < CIDR_ACLS_SINCE {
                let how = "upgrade the cluster to metadata.version 4.4-IV1, or remove the ACL";
                let seen = seen("before Kafka 4.4, an address range matches no client");
                report.add(by_consequence, CHECK, seen).remedy(how, remove);
            }
        } else if let Some(spelling) = respelled(&acl.host) {
            let seen = seen(&format!("Kafka 4.4.0 and most earlier releases match this address only as {spelling}"));
            let how = "replace it with both commands, or run only the second if it should not apply";
            let add = command(acl, &spelling, "--add");
            report.add(Effect::Blocks, CHECK, seen).remedy(how, format!("{add}\n{remove}"));
        } else if range.is_some_and(|range| matches!(range.address(), IpAddr::V6(it) if it.is_unicast_link_local())) {
            report.add(Effect::Changes, CHECK, seen("Kafka 4.4.0 and most earlier releases also compare the zone"));
        }
        if self.reads_groups && acl.principal.starts_with("Group:") {
            let seen = seen("Apache Kafka does not read the groups of tokens");
            let effect = if self.target == Target::Kafka { by_consequence } else { Effect::Changes };
            report.add(effect, CHECK, seen).remedy("for Apache Kafka, replace it with an ACL for each member", "");
        }
    }
}

/// The command that adds or removes an ACL with this host.
fn command(acl: &AclBinding, host: &str, action: &str) -> String {
    let permission = if acl.permission_type == PermissionType::Deny.code() { "deny" } else { "allow" };
    let named = |flag: &str| format!("--{flag} {}", quoted(&acl.resource_name));
    let resource = match ResourceType::from_code(acl.resource_type) {
        Some(ResourceType::Cluster) => "--cluster".to_owned(),
        Some(ResourceType::Group) => named("group"),
        Some(ResourceType::TransactionalId) => named("transactional-id"),
        Some(ResourceType::DelegationToken) => named("delegation-token"),
        Some(ResourceType::User) => named("user-principal"),
        Some(ResourceType::Topic) | None => named("topic"),
    };
    let is_prefixed = acl.pattern_type == PatternType::Prefixed.code();
    format!(
        "ottla kafka-acls {action} --{permission}-principal {} --{permission}-host {} --operation {} {resource}{}",
        quoted(&acl.principal),
        quoted(host),
        Operation::from_code(acl.operation).map_or("OPERATION", Operation::name),
        if is_prefixed { " --resource-pattern-type prefixed" } else { "" }
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_acl_is_reported_if_its_effect_changes() {
        let (blocks, changes) = (Some(Effect::Blocks), Some(Effect::Changes));
        // A grant and a denial on the way to Ottla, and both on the way back.
        for (principal, host, metadata_version, expected) in [
            ("User:a", "*", 7, [None; 4]),
            ("User:a", "localhost", 7, [None; 4]),
            ("User:a", "10.0.0.1", 7, [None; 4]),
            ("User:a", "2001:db8:0:0:0:0:0:1", 7, [None; 4]),
            ("User:a", "2001:db8::1", CIDR_ACLS_SINCE, [blocks; 4]),
            ("User:a", "010.0.0.1", CIDR_ACLS_SINCE, [blocks; 4]),
            ("User:a", "fe80:0:0:0:0:0:0:1", 7, [changes; 4]),
            ("User:a", "10.0.0.0/8", CIDR_ACLS_SINCE, [None; 4]),
            ("User:a", "10.0.0.0/8", 7, [blocks, changes, changes, blocks]),
            ("Group:a", "*", 7, [changes, changes, changes, blocks]),
        ] {
            let effects = [Target::Ottla, Target::Kafka].map(|target| {
                [PermissionType::Allow, PermissionType::Deny].map(|permission| {
                    let acl = AclBinding {
                        resource_type: ResourceType::Topic.code(),
                        resource_name: "t".to_owned(),
                        pattern_type: PatternType::Literal.code(),
                        principal: principal.to_owned(),
                        host: host.to_owned(),
                        operation: Operation::Read.code(),
                        permission_type: permission.code(),
                    };
                    let mut report = Report::default();
                    Change { target, metadata_version, reads_groups: true }.check(&acl, &mut report);
                    report.findings.first().map(|finding| finding.effect)
                })
            });
            assert_eq!(effects.concat(), expected, "{principal} from {host}");
        }
    }
}
