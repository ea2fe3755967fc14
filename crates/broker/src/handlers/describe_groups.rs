//! DescribeGroups (15), versions 0-6: state and members of classic groups.
//!
//! * An unknown group has state `Dead`, and since version 6 the error GROUP_ID_NOT_FOUND (KIP-1043).
//! * Since version 3 the response has the authorized operations on request.
//! * A request with the tagged field of [`rebalance_field`] gets the rebalances of each group, whatever its type.

use ottla_coordinator::group::api::{DescribedGroup as Group, DescribedMember};
use ottla_coordinator::group::rebalance_field;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::describe_groups_request::DescribeGroupsRequest;
use ottla_protocol::messages::describe_groups_response::{
    DescribeGroupsResponse, DescribedGroup, DescribedGroupMember,
};

use super::{authorized_operations, repeats};
use crate::context::{BrokerRequest, CloseReason, HandlerResult};
use crate::security::authorizer::{Operation, Resource};

pub(crate) async fn handle(cx: &BrokerRequest) -> Result<HandlerResult, CloseReason> {
    let request: DescribeGroupsRequest<'_> = cx.decode()?;
    let ids = repeats::distinct(&request.groups);
    let wants_rebalances = request.unknown_tagged_fields.get(rebalance_field::TAG).is_some();
    let described: Vec<_> = ids.iter().map(|id| describe(cx, id, wants_rebalances)).collect();
    let groups = ids.iter().zip(&described).map(|(id, described)| match described {
        Ok(Described { group, rebalances }) => {
            let mut response = group_response(cx, group);
            if let Some(field) = rebalances {
                // The first field of the struct, so its tag cannot be out of order.
                let _ = response.unknown_tagged_fields.push(rebalance_field::TAG, field);
            }
            if request.include_authorized_operations && response.error_code == 0 {
                response.authorized_operations = authorized_operations::on_group(cx, id);
            }
            response
        }
        Err(code) => {
            cx.count_error(*code);
            DescribedGroup { group_id: id, error_code: code.code(), ..DescribedGroup::default() }
        }
    });
    cx.answer(&DescribeGroupsResponse { groups: groups.collect(), ..DescribeGroupsResponse::default() })
}

struct Described {
    group: Group,
    /// The field of [`rebalance_field`]. Only a request that asks for it gets it, so that other responses are those of
    /// Apache Kafka.
    rebalances: Option<Vec<u8>>,
}

fn describe(cx: &BrokerRequest, id: &str, wants_rebalances: bool) -> Result<Described, ErrorCode> {
    if !cx.authorized(Operation::Describe, Resource::Group(id)) {
        return Err(ErrorCode::GroupAuthorizationFailed);
    }
    cx.broker.groups.slot_of(id)?.read(|shard| Described {
        group: shard.describe(id),
        rebalances: wants_rebalances.then(|| rebalance_field::encode(&shard.rebalances(id))),
    })
}

fn group_response<'a>(cx: &BrokerRequest, group: &'a Group) -> DescribedGroup<'a> {
    let error = if cx.version >= 6 { group.error } else { ErrorCode::None };
    cx.count_error(error);
    DescribedGroup {
        error_code: error.code(),
        error_message: group.error_message.as_deref().filter(|_| cx.version >= 6),
        group_id: &group.group_id,
        group_state: group.state,
        protocol_type: &group.protocol_type,
        protocol_data: &group.protocol_name,
        members: group.members.iter().map(member_response).collect(),
        ..DescribedGroup::default()
    }
}

fn member_response(member: &DescribedMember) -> DescribedGroupMember<'_> {
    DescribedGroupMember {
        member_id: &member.member_id,
        group_instance_id: member.group_instance_id.as_deref(),
        client_id: &member.client_id,
        client_host: &member.client_host,
        member_metadata: &member.metadata,
        member_assignment: &member.assignment,
        ..DescribedGroupMember::default()
    }
}
