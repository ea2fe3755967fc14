//! AlterUserScramCredentials (51), version 0: the controller sets and removes the SCRAM credentials of users (KIP-554).
//!
//! * Alter on the cluster: else CLUSTER_AUTHORIZATION_FAILED for each user.
//! * The controller's errors for a user: UNACCEPTABLE_CREDENTIAL, RESOURCE_NOT_FOUND, DUPLICATE_RESOURCE,
//!   UNSUPPORTED_SASL_MECHANISM.

use std::collections::BTreeSet;

use ottla_metadata::controller_channel::ChannelError;
use ottla_protocol::ErrorCode;
use ottla_protocol::messages::alter_user_scram_credentials_request::AlterUserScramCredentialsRequest;
use ottla_protocol::messages::alter_user_scram_credentials_response::{
    AlterUserScramCredentialsResponse, AlterUserScramCredentialsResult,
};

use crate::context::{CloseReason, HandlerResult, RequestContext};
use crate::security::authorizer::{Operation, Resource};

pub(crate) async fn handle(cx: &RequestContext) -> Result<HandlerResult, CloseReason> {
    let request: AlterUserScramCredentialsRequest<'_> = cx.decode()?;
    if !cx.authorized(Operation::Alter, Resource::Cluster) {
        return refuse(cx, &request, ErrorCode::ClusterAuthorizationFailed);
    }
    match cx.forward(cx.api.code(), cx.version, cx.body().to_vec()).await {
        Ok(body) => Ok(cx.answer_raw(&body)),
        Err(ChannelError::NotController) => refuse(cx, &request, ErrorCode::NotController),
        Err(ChannelError::TimedOut { .. }) => refuse(cx, &request, ErrorCode::RequestTimedOut),
        Err(error) => Err(CloseReason::Controller(error.to_string())),
    }
}

/// The same error for each user.
fn refuse(
    cx: &RequestContext,
    request: &AlterUserScramCredentialsRequest<'_>,
    code: ErrorCode,
) -> Result<HandlerResult, CloseReason> {
    cx.count_error(code);
    let deleted = request.deletions.iter().map(|deletion| deletion.name);
    let users: BTreeSet<&str> = deleted.chain(request.upsertions.iter().map(|upsertion| upsertion.name)).collect();
    let result = |user| AlterUserScramCredentialsResult { user, error_code: code.code(), ..Default::default() };
    let results = users.into_iter().map(result).collect();
    cx.answer(&AlterUserScramCredentialsResponse { results, ..AlterUserScramCredentialsResponse::default() })
}
