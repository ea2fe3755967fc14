//! CreateDelegationToken (38), versions 1-3, RenewDelegationToken (39) and ExpireDelegationToken (40), versions 1-2,
//! and DescribeDelegationToken (41), versions 1-3 (KIP-48, KIP-373). The controller changes tokens; every node
//! describes them.
//!
//! * A client that has not authenticated, or with a token itself: DELEGATION_TOKEN_REQUEST_NOT_ALLOWED.
//! * CreateTokens on a user for a token of another user: else DELEGATION_TOKEN_AUTHORIZATION_FAILED.
//! * DescribeDelegationToken omits tokens of others, without Describe on the token or DescribeTokens on its owner.
//! * Without `delegation.token.secret.key`: DELEGATION_TOKEN_AUTH_DISABLED.
//! * The controller's errors: DELEGATION_TOKEN_NOT_FOUND, DELEGATION_TOKEN_EXPIRED, DELEGATION_TOKEN_OWNER_MISMATCH,
//!   INVALID_PRINCIPAL_TYPE, POLICY_VIOLATION for too many tokens. No response from it: REQUEST_TIMED_OUT.

use ottla_metadata::image::DelegationToken;
use ottla_protocol::ErrorCode;
use ottla_protocol::api::ApiKey;
use ottla_protocol::message::Message;
use ottla_protocol::messages::create_delegation_token_request::CreateDelegationTokenRequest;
use ottla_protocol::messages::create_delegation_token_response::CreateDelegationTokenResponse;
use ottla_protocol::messages::describe_delegation_token_request::DescribeDelegationTokenRequest;
use ottla_protocol::messages::describe_delegation_token_response::{
    DescribeDelegationTokenResponse, DescribedDelegationToken, DescribedDelegationTokenRenewer,
};
use ottla_protocol::messages::expire_delegation_token_request::ExpireDelegationTokenRequest;
use ottla_protocol::messages::expire_delegation_token_response::ExpireDelegationTokenResponse;
use ottla_protocol::messages::renew_delegation_token_request::RenewDelegationTokenRequest;
use ottla_protocol::messages::renew_delegation_token_response::RenewDelegationTokenResponse;

use super::controller_errors::ask;
use crate::context::{CloseReason, HandlerResult, RequestContext};
use crate::forward;
use crate::security::authorizer::{Operation, Resource};
use crate::security::{Authentication, groups};

/// First version of CreateDelegationToken and DescribeDelegationToken whose response names the requester (KIP-373).
const REQUESTER_SINCE: i16 = 3;

/// The timestamps of a response to a refused request.
const NO_TIMESTAMP: i64 = -1;

pub(crate) async fn handle(cx: &RequestContext) -> Result<HandlerResult, CloseReason> {
    match cx.api {
        ApiKey::CreateDelegationToken => create(cx).await,
        ApiKey::RenewDelegationToken => renew(cx).await,
        ApiKey::ExpireDelegationToken => expire(cx).await,
        _ => describe(cx),
    }
}

/// Whether the client may manage tokens.
fn check_client(cx: &RequestContext) -> Result<(), ErrorCode> {
    match cx.connection.authentication {
        Authentication::Credentials => Ok(()),
        Authentication::None | Authentication::DelegationToken => Err(ErrorCode::DelegationTokenRequestNotAllowed),
    }
}

async fn create(cx: &RequestContext) -> Result<HandlerResult, CloseReason> {
    let request: CreateDelegationTokenRequest<'_> = cx.decode()?;
    let requester = &cx.connection.principal;
    let owner = match request.owner_principal_name.filter(|name| !name.is_empty()) {
        Some(name) => (request.owner_principal_type.unwrap_or_default(), name),
        None => (&*requester.kind, &*requester.name),
    };
    let allowed = check_client(cx).and_then(|()| {
        let is_own = owner == (&*requester.kind, &*requester.name);
        let user = format!("{}:{}", owner.0, owner.1);
        // A delegation token has no groups, so it would bypass an ACL that denies one of them.
        if is_own && cx.connection.with_groups(|own| groups::is_any_denied(&cx.server.image(), own)) {
            return Err(ErrorCode::DelegationTokenAuthorizationFailed);
        }
        match is_own || cx.authorized(Operation::CreateTokens, Resource::User(&user)) {
            true => Ok(()),
            false => Err(ErrorCode::DelegationTokenAuthorizationFailed),
        }
    });
    match ask_if(cx, allowed, &request).await {
        Ok(body) => {
            let response: CreateDelegationTokenResponse<'_> = decode(cx, &body)?;
            cx.count_error_code(response.error_code);
            cx.answer(&response)
        }
        Err(code) => {
            cx.count_error(code);
            let named = (cx.version >= REQUESTER_SINCE).then_some(requester);
            cx.answer(&CreateDelegationTokenResponse {
                error_code: code.code(),
                principal_type: owner.0,
                principal_name: owner.1,
                token_requester_principal_type: named.map_or("", |requester| &requester.kind),
                token_requester_principal_name: named.map_or("", |requester| &requester.name),
                issue_timestamp_ms: NO_TIMESTAMP,
                expiry_timestamp_ms: NO_TIMESTAMP,
                max_timestamp_ms: NO_TIMESTAMP,
                ..CreateDelegationTokenResponse::default()
            })
        }
    }
}

async fn renew(cx: &RequestContext) -> Result<HandlerResult, CloseReason> {
    let request: RenewDelegationTokenRequest<'_> = cx.decode()?;
    match ask_if(cx, check_client(cx), &request).await {
        Ok(body) => {
            let response: RenewDelegationTokenResponse<'_> = decode(cx, &body)?;
            cx.count_error_code(response.error_code);
            cx.answer(&response)
        }
        Err(code) => {
            cx.count_error(code);
            let (error_code, expiry_timestamp_ms) = (code.code(), NO_TIMESTAMP);
            cx.answer(&RenewDelegationTokenResponse { error_code, expiry_timestamp_ms, ..Default::default() })
        }
    }
}

async fn expire(cx: &RequestContext) -> Result<HandlerResult, CloseReason> {
    let request: ExpireDelegationTokenRequest<'_> = cx.decode()?;
    match ask_if(cx, check_client(cx), &request).await {
        Ok(body) => {
            let response: ExpireDelegationTokenResponse<'_> = decode(cx, &body)?;
            cx.count_error_code(response.error_code);
            cx.answer(&response)
        }
        Err(code) => {
            cx.count_error(code);
            let (error_code, expiry_timestamp_ms) = (code.code(), NO_TIMESTAMP);
            cx.answer(&ExpireDelegationTokenResponse { error_code, expiry_timestamp_ms, ..Default::default() })
        }
    }
}

/// Sends an allowed request to the controller.
async fn ask_if<'m, M: Message<'m>>(
    cx: &RequestContext,
    allowed: Result<(), ErrorCode>,
    request: &M,
) -> Result<Vec<u8>, ErrorCode> {
    allowed?;
    ask(cx, request).await
}

fn decode<'a, M: Message<'a>>(cx: &RequestContext, body: &'a [u8]) -> Result<M, CloseReason> {
    forward::decode(body, cx.version).map_err(CloseReason::Malformed)
}

fn describe(cx: &RequestContext) -> Result<HandlerResult, CloseReason> {
    let request: DescribeDelegationTokenRequest<'_> = cx.decode()?;
    let key = cx.server.security.tokens.key.as_ref().ok_or(ErrorCode::DelegationTokenAuthDisabled);
    let key = match check_client(cx).and(key) {
        Ok(key) => key,
        Err(code) => {
            cx.count_error(code);
            let error_code = code.code();
            return cx.answer(&DescribeDelegationTokenResponse { error_code, ..Default::default() });
        }
    };
    let wanted: Option<Vec<String>> = request.owners.map(|owners| {
        owners.iter().map(|owner| format!("{}:{}", owner.principal_type, owner.principal_name)).collect()
    });
    let client = cx.connection.principal.to_string();
    let is_visible = |token: &&DelegationToken| {
        wanted.as_ref().is_none_or(|wanted| wanted.iter().any(|principal| concerns(token, principal)))
            && (concerns(token, &client)
                || cx.permits(Operation::Describe, Resource::DelegationToken(&token.token_id))
                || cx.permits(Operation::DescribeTokens, Resource::User(&token.owner)))
    };
    let image = cx.server.image();
    let visible: Vec<_> = image.delegation_tokens.iter().filter(is_visible).collect();
    let hmacs: Vec<_> = visible.iter().map(|token| key.hmac(&token.token_id)).collect();
    let tokens = visible.iter().zip(&hmacs).map(|(token, hmac)| described(token, hmac.reveal(), cx.version)).collect();
    cx.answer(&DescribeDelegationTokenResponse { tokens, ..DescribeDelegationTokenResponse::default() })
}

/// Whether a principal owns, requested or may renew a token.
fn concerns(token: &DelegationToken, principal: &str) -> bool {
    token.owner == principal
        || token.requester == principal
        || token.renewers.iter().any(|renewer| renewer == principal)
}

fn described<'a>(token: &'a DelegationToken, hmac: &'a [u8], version: i16) -> DescribedDelegationToken<'a> {
    let split = |principal: &'a str| principal.split_once(':').unwrap_or(("", principal));
    let (principal_type, principal_name) = split(&token.owner);
    let (token_requester_principal_type, token_requester_principal_name) =
        if version >= REQUESTER_SINCE { split(&token.requester) } else { ("", "") };
    let renewer = |principal: &'a String| {
        let (principal_type, principal_name) = split(principal);
        DescribedDelegationTokenRenewer { principal_type, principal_name, ..Default::default() }
    };
    DescribedDelegationToken {
        principal_type,
        principal_name,
        token_requester_principal_type,
        token_requester_principal_name,
        issue_timestamp: token.issue_timestamp,
        expiry_timestamp: token.expiration_timestamp,
        max_timestamp: token.max_timestamp,
        token_id: &token.token_id,
        hmac,
        renewers: token.renewers.iter().map(renewer).collect(),
        ..DescribedDelegationToken::default()
    }
}
