//! Reads the ACLs of a cluster that has an authorizer.

use ottla_client::Admin;
use ottla_protocol::ErrorCode;
use ottla_protocol::acl::AclFilter;

use super::Collected;

pub(super) async fn read(admin: &Admin, collected: &mut Collected) {
    let described = admin.describe_acls(&AclFilter::ALL).await;
    if !described.as_ref().is_err_and(|error| error.code() == Some(ErrorCode::SecurityDisabled)) {
        collected.facts.acls = collected.note("ACLs", described).unwrap_or_default();
    }
}
