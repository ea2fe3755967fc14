//! LeaveGroup (13), versions 0-5: members leave a classic group, or an administrator removes them.
//!
//! * Up to version 2 the request has one member, whose error is that of the response. Since version 3 it has many, also
//!   static members by instance id (KIP-345), each with an error. Version 5 has reasons (KIP-800), which the group's
//!   list of rebalances shows.

use ottla_audit::{Action, Kind, Outcome};
use ottla_coordinator::group::api::{LeaveRequest, LeaveResponse, LeavingMember};
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::leave_group_request::LeaveGroupRequest;
use ottla_protocol::messages::leave_group_response::{LeaveGroupResponse, MemberResponse};

use crate::context::{BrokerRequest, CloseReason, HandlerResult};
use crate::groups;
use crate::security::authorizer::{Operation, Resource};

pub(crate) async fn handle(cx: &BrokerRequest) -> Result<HandlerResult, CloseReason> {
    let request: LeaveGroupRequest<'_> = cx.decode()?;
    let refused = |error| LeaveResponse { error, members: Vec::new() };
    let LeaveResponse { error, members } = leave(cx, &request).await.unwrap_or_else(refused);
    let code = match members.first() {
        Some((_, of_the_member)) if cx.version < 3 && error.is_none() => *of_the_member,
        _ => error,
    };
    cx.count_error(code);
    if members.iter().any(|(_, code)| code.is_none()) {
        audit(cx, &request);
    }
    let members = if cx.version < 3 { Vec::new() } else { members.iter().map(member_response).collect() };
    cx.answer(&LeaveGroupResponse { error_code: code.code(), members, ..LeaveGroupResponse::default() })
}

/// Admin clients omit the member ID, or give their role as the reason. Other departures are counted as ordinary access.
fn audit(cx: &BrokerRequest, request: &LeaveGroupRequest<'_>) {
    let mut members = request.members.iter();
    let is_removal = members
        .any(|member| member.member_id.is_empty() || member.reason.is_some_and(|reason| reason.contains("admin")));
    let action = Action::new(cx.api.name(), "Group", request.group_id);
    let event = cx.connection.event(if is_removal { Kind::Change } else { Kind::Access }, action);
    cx.server.audit.count(event.with(Outcome::Success, None));
}

fn member_response((member, code): &(LeavingMember, ErrorCode)) -> MemberResponse<'_> {
    MemberResponse {
        member_id: &member.member_id,
        group_instance_id: member.group_instance_id.as_deref(),
        error_code: code.code(),
        ..MemberResponse::default()
    }
}

async fn leave(cx: &BrokerRequest, request: &LeaveGroupRequest<'_>) -> Result<LeaveResponse, ErrorCode> {
    if !cx.authorized(Operation::Read, Resource::Group(request.group_id)) {
        return Err(ErrorCode::GroupAuthorizationFailed);
    }
    if request.group_id.is_empty() {
        return Err(ErrorCode::InvalidGroupId);
    }
    let members = if cx.version < 3 {
        vec![LeavingMember { member_id: request.member_id.to_owned(), group_instance_id: None }]
    } else {
        request
            .members
            .iter()
            .inspect(|m| {
                tracing::debug!(
                    group = request.group_id,
                    member = m.member_id,
                    reason = m.reason,
                    "member is leaving the group"
                )
            })
            .map(|m| LeavingMember {
                member_id: m.member_id.to_owned(),
                group_instance_id: m.group_instance_id.map(str::to_owned),
            })
            .collect()
    };
    let reason = request.members.first().and_then(|member| member.reason).filter(|reason| !reason.is_empty());
    let leave = LeaveRequest { group_id: request.group_id.to_owned(), members, reason: reason.map(str::to_owned) };
    let response = cx.broker.groups.request(request.group_id, leave).await?;
    for (member, _) in response.members.iter().filter(|(_, error)| error.is_none()) {
        groups::left(cx, (request.group_id, &member.member_id));
    }
    Ok(response)
}
