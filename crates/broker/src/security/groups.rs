//! Rules that keep an ACL that denies a group from being bypassed.

use ottla_env::log_limit::LogLimit;
use ottla_metadata::image::MetadataImage;
use ottla_protocol::acl::PermissionType;

use super::Principal;

/// The property with the claim that lists the groups of a user.
pub(crate) const CLAIM: &str = "ottla.oauthbearer.groups.claim.name";
/// A broker that reads the groups of tokens lists this feature in its registration. It is never enabled.
pub(crate) const FEATURE: (&str, i16, i16) = ("ottla.token.groups", 0, 1);

/// The group that an ACL denies, if any.
pub(crate) fn denied_group(principal: &str, permission_type: i8) -> Option<&str> {
    principal.strip_prefix("Group:").filter(|_| permission_type == PermissionType::Deny.code())
}

/// Whether any ACL denies one of these groups.
pub(crate) fn is_any_denied(image: &MetadataImage, groups: &[Principal]) -> bool {
    let mut denied = image.acls.iter().filter_map(|(_, acl)| denied_group(&acl.principal, acl.permission_type));
    !groups.is_empty() && denied.any(|name| groups.iter().any(|group| *group.name == *name))
}

/// A broker that ignores groups while others read them. A fenced broker counts, because it can return.
pub(crate) fn broker_without_groups(image: &MetadataImage) -> Option<i32> {
    let find = |reads| image.cluster.brokers.values().find(|broker| broker.features.contains_key(FEATURE.0) == reads);
    find(true).and_then(|_| find(false)).map(|broker| broker.id)
}

/// Warns if a broker that joined after an ACL was created ignores the denial of one of these groups.
pub(crate) fn warn_if_unenforced(image: &MetadataImage, groups: &[Principal]) {
    static LINES: LogLimit = LogLimit::new();
    if let Some(broker) = broker_without_groups(image)
        && is_any_denied(image, groups)
        && LINES.allow("groups").is_some()
    {
        tracing::warn!(
            event = "group_acls_ignored",
            broker,
            property = CLAIM,
            "a broker ignores ACLs that deny groups; run Ottla with the property on every broker"
        );
    }
}
