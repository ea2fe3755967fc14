//! Checks whether ACLs hide transactions from the user. Coordinators omit such transactions without an error.

use std::collections::BTreeSet;

use ottla_client::admin::Coordinators;
use ottla_client::admin::acl::{AclFilter, PatternType, ResourceType};
use ottla_client::{Admin, Error, ErrorCode};
use ottla_env::random;
use ottla_protocol::messages::describe_transactions_request::DescribeTransactionsRequest;

const TRANSACTIONS: &str = Coordinators::TRANSACTIONS.topic;

/// Fails unless the user may describe the coordinators and every transactional ID. It tries an ID for each pattern that
/// has an ACL, and one that only a wildcard matches.
pub(super) async fn check(admin: &Admin) -> Result<(), Error> {
    if Coordinators::TRANSACTIONS.are_hidden(admin).await? {
        let cause = format!("this user lacks Describe on {TRANSACTIONS}, which shows whether a coordinator is offline");
        return Err(incomplete(ErrorCode::TopicAuthorizationFailed, &cause));
    }
    let filter = AclFilter { resource_type: ResourceType::TransactionalId.code(), ..AclFilter::ALL };
    let acls = match admin.describe_acls(&filter).await {
        Err(error) if error.code() == Some(ErrorCode::SecurityDisabled) => return Ok(()),
        Err(error) if error.code() == Some(ErrorCode::ClusterAuthorizationFailed) => {
            let cause = "this user lacks Describe on the cluster, whose ACLs show whether transactional IDs are hidden";
            return Err(incomplete(ErrorCode::ClusterAuthorizationFailed, cause));
        }
        acls => acls?,
    };
    let unused = format!("{:016x}", random::next_u64());
    let mut ids = BTreeSet::from([unused.clone()]);
    for acl in acls {
        let is_prefix = acl.pattern_type == PatternType::Prefixed.code();
        ids.insert(if is_prefix { acl.resource_name + &unused } else { acl.resource_name });
    }
    let transactional_ids = ids.iter().map(String::as_str).collect();
    let request = DescribeTransactionsRequest { transactional_ids, ..Default::default() };
    // A broker checks the permission before it checks whether it is the coordinator.
    let response = admin.cluster().any_broker().await?.send(&request).await?;
    let denied = ErrorCode::TransactionalIdAuthorizationFailed;
    match response.decode()?.transaction_states.iter().any(|state| state.error_code == denied.code()) {
        true => Err(incomplete(denied, "this user lacks Describe on some transactional IDs")),
        false => Ok(()),
    }
}

fn incomplete(code: ErrorCode, cause: &str) -> Error {
    Error::broker("the list of transactions may be incomplete", code.code(), Some(cause))
}
