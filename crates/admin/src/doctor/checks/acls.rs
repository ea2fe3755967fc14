//! ACLs that brokers accept, but that match no request.

use ottla_metadata::acl_hosts::respelled;
use ottla_protocol::acl::{AclBinding, PermissionType};

use super::super::facts::{Facts, Node};
use super::super::finding::Finding;
use crate::security::acl_warning;

const CHECK: &str = "ineffective-acl";

pub(super) fn check(facts: &Facts) -> Vec<Finding> {
    let is_ottla = |node: &Node| node.config.0.keys().any(|name| name.starts_with("ottla."));
    let has_kafka = !facts.nodes.iter().all(is_ottla);
    let of_kafka = |acl: &AclBinding| {
        let spelling = respelled(&acl.host).filter(|_| has_kafka)?;
        Some(format!("Kafka 4.4.0 and most earlier releases match host {} only as {spelling}", acl.host))
    };
    let ineffective = facts.acls.iter().filter_map(|acl| Some((acl, acl_warning(acl).or_else(|| of_kafka(acl))?)));
    let (denials, grants): (Vec<_>, Vec<_>) =
        ineffective.partition(|(acl, _)| acl.permission_type == PermissionType::Deny.code());
    let describe = |found: &[(&AclBinding, String)]| {
        let (_, cause) = found.first()?;
        let seen =
            if found.len() == 1 { cause.clone() } else { format!("these ACLs match nothing; the first: {cause}") };
        Some((Vec::from_iter(found.iter().map(|(acl, _)| acl.to_string())), seen))
    };
    let findings = [
        describe(&denials).map(|(on, seen)| Finding::warning(CHECK, on, seen).because("The access is not denied.")),
        describe(&grants).map(|(on, seen)| Finding::advice(CHECK, on, seen).because("The access is not granted.")),
    ];
    let remedy = |finding: Finding| finding.remedy("replace or remove each ACL, as listed by", "ottla acl list");
    findings.into_iter().flatten().map(remedy).collect()
}

#[cfg(test)]
mod tests {
    use ottla_protocol::acl::{Operation, PatternType, ResourceType};

    use super::super::super::facts::Source;
    use super::super::node;
    use super::*;

    #[test]
    fn a_host_is_reported_if_a_broker_does_not_match_it() {
        let (ottla, kafka) = (("ottla.metrics.names", "strimzi"), ("num.partitions", "1"));
        for (host, permission, property, expected) in [
            ("10.0.0.0/8", PermissionType::Deny, kafka, None),
            ("::1", PermissionType::Deny, ottla, None),
            ("::1", PermissionType::Deny, kafka, Some("warning")),
            ("localhost", PermissionType::Deny, ottla, Some("warning")),
            ("localhost", PermissionType::Allow, ottla, Some("advice")),
        ] {
            let acl = AclBinding {
                resource_type: ResourceType::Topic.code(),
                resource_name: "t".to_owned(),
                pattern_type: PatternType::Literal.code(),
                principal: "User:a".to_owned(),
                host: host.to_owned(),
                operation: Operation::Read.code(),
                permission_type: permission.code(),
            };
            let facts =
                Facts { acls: vec![acl], nodes: vec![node(Source::Broker(1), &[property])], ..Facts::default() };
            assert_eq!(check(&facts).first().map(|finding| finding.severity.name()), expected, "{host}");
        }
    }
}
