//! SaslHandshake (17), versions 0-1, chooses the mechanism; SaslAuthenticate (36), versions 0-2, carries its messages.
//!
//! * On a listener without SASL, and at the wrong time: ILLEGAL_SASL_STATE. Clients report that the listener has no
//!   SASL. Without a response they would reconnect forever.
//! * An unknown mechanism: UNSUPPORTED_SASL_MECHANISM with those of the listener.
//! * Wrong credentials: SASL_AUTHENTICATION_FAILED, after `connection.failed.authentication.delay.ms`. The connection
//!   closes.
//! * A refused token: `{"status":"invalid_token"}`, and SASL_AUTHENTICATION_FAILED after the client has acknowledged
//!   it. The log has the reason.
//! * A Kerberos ticket that is not valid yet, or was seen before: the connection closes, and the client tries again.
//! * A client that authenticates again (KIP-368) must keep its mechanism and principal.
//! * After version 0 of SaslHandshake, messages have no request headers, and a failure only closes the connection.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use ottla_audit::Outcome;
use ottla_env::{task, time};
use ottla_metadata::image::MetadataImage;
use ottla_protocol::ErrorCode;
use ottla_protocol::api::ApiKey;
use ottla_protocol::messages::sasl_authenticate_request::SaslAuthenticateRequest;
use ottla_protocol::messages::sasl_authenticate_response::SaslAuthenticateResponse;
use ottla_protocol::messages::sasl_handshake_request::SaslHandshakeRequest;
use ottla_protocol::messages::sasl_handshake_response::SaslHandshakeResponse;
use ottla_security::Secret;
use ottla_security::sasl::jwt::{TokenError, TokenIdentity};
use ottla_security::sasl::scram::{ScramCredential, ScramMechanism};
use ottla_security::sasl::{Authenticated, Credentials, Mechanism, SaslError, SaslServer, Step, TokenCredential};

use crate::audit;
use crate::context::{CloseReason, HandlerResult, RequestContext};
use crate::dispatch::RAW_SASL_VERSION;
use crate::security::listener_security::ListenerSasl;
use crate::security::node_security::NodeSecurity;
use crate::security::sasl_session::{Exchange, Identity, SaslSession};
use crate::security::{Authentication, Principal, groups};

pub(crate) async fn handle(cx: &RequestContext) -> Result<HandlerResult, CloseReason> {
    let listener = cx.server.security.listener(&cx.connection.listener.name).ok_or(CloseReason::NotAuthenticated)?;
    let (Some(session), Some(sasl)) = (&cx.connection.sasl, listener.sasl.as_ref()) else {
        return illegal_state(cx, "the listener does not use SASL; use security.protocol=PLAINTEXT or SSL");
    };
    match cx.api {
        ApiKey::SaslHandshake => handshake(cx, session, sasl).await,
        _ => authenticate(cx, session, sasl).await,
    }
}

fn illegal_state(cx: &RequestContext, message: &str) -> Result<HandlerResult, CloseReason> {
    let code = ErrorCode::IllegalSaslState;
    cx.count_error(code);
    if cx.api == ApiKey::SaslHandshake {
        return cx.answer(&SaslHandshakeResponse { error_code: code.code(), ..SaslHandshakeResponse::default() });
    }
    refusal(cx, code, message)
}

fn refusal(cx: &RequestContext, code: ErrorCode, message: &str) -> Result<HandlerResult, CloseReason> {
    cx.answer(&SaslAuthenticateResponse {
        error_code: code.code(),
        error_message: Some(message),
        ..SaslAuthenticateResponse::default()
    })
}

async fn handshake(
    cx: &RequestContext,
    session: &SaslSession,
    sasl: &ListenerSasl,
) -> Result<HandlerResult, CloseReason> {
    let request: SaslHandshakeRequest<'_> = cx.decode()?;
    if !session.may_begin(time::monotonic_ms()) {
        return illegal_state(cx, "");
    }
    let current = session.identity().map(|identity| identity.mechanism);
    let chosen = Mechanism::from_name(request.mechanism).filter(|mechanism| sasl.mechanisms.contains(mechanism));
    let chosen = chosen.filter(|chosen| current.is_none_or(|current| current == *chosen));
    let mechanisms = sasl.mechanisms.iter().map(|mechanism| mechanism.name()).collect();
    let Some(mechanism) = chosen else {
        let code = ErrorCode::UnsupportedSaslMechanism;
        cx.count_error(code);
        report(cx, "unknown", None, &"the client chose a mechanism that the listener does not accept");
        delay(cx).await;
        let response = SaslHandshakeResponse { error_code: code.code(), mechanisms, ..Default::default() };
        return cx.answer(&response).map(HandlerResult::last);
    };
    let kerberos = if mechanism == Mechanism::Gssapi { sasl.kerberos.clone() } else { None };
    let server = kerberos.map_or_else(|| SaslServer::new(mechanism), |service| SaslServer::kerberos(&service));
    session.begin(Exchange { server, is_raw: cx.version == 0 && current.is_none(), user: None });
    cx.answer(&SaslHandshakeResponse { mechanisms, ..SaslHandshakeResponse::default() })
}

async fn authenticate(
    cx: &RequestContext,
    session: &SaslSession,
    sasl: &ListenerSasl,
) -> Result<HandlerResult, CloseReason> {
    let request = match cx.version {
        RAW_SASL_VERSION => SaslAuthenticateRequest { auth_bytes: cx.body(), ..SaslAuthenticateRequest::default() },
        _ => cx.decode()?,
    };
    let Some(mut exchange) = session.take_exchange() else {
        return illegal_state(cx, "SaslAuthenticate request received after successful authentication");
    };
    let mechanism = exchange.server.mechanism();
    let credentials = KnownUsers {
        sasl,
        image: cx.server.image(),
        security: &cx.server.security,
        user: OnceLock::new(),
        groups: OnceLock::new(),
    };
    let step = respond(&mut exchange.server, request.auth_bytes, &credentials).await;
    exchange.user = exchange.user.or(credentials.user.into_inner());
    let groups = credentials.groups.into_inner().unwrap_or_default();
    let error = match step {
        Ok(Step::Continue(reply)) => {
            session.begin(exchange);
            return answer(cx, &reply, 0);
        }
        Ok(Step::Refused { reply, cause }) => {
            report(cx, mechanism.name(), None, &cause.explain_message(request.auth_bytes));
            session.begin(exchange);
            return answer(cx, &reply, 0);
        }
        Ok(Step::Done(done)) => match complete(cx, session, sasl, mechanism, &done, &groups) {
            Ok(lifetime_ms) => return answer(cx, &done.reply, lifetime_ms),
            Err(cause) => SaslError::Refused(cause.to_owned()),
        },
        Err(error) => error,
    };
    cx.count_error(ErrorCode::SaslAuthenticationFailed);
    // The log has the refusal of a token with its reason.
    if error != SaslError::InvalidToken {
        report(cx, mechanism.name(), exchange.user.as_deref(), &error);
    }
    delay(cx).await;
    // As Apache Kafka, it does not tell a client whose next ticket may be accepted that its credentials are wrong.
    if cx.version == RAW_SASL_VERSION || matches!(error, SaslError::Kerberos { is_transient: true, .. }) {
        return Err(CloseReason::NotAuthenticated);
    }
    refusal(cx, ErrorCode::SaslAuthenticationFailed, &error.for_client(mechanism, session.identity().is_some()))
        .map(HandlerResult::last)
}

/// Answers a message of the client. GSSAPI reads files, so another thread does that.
async fn respond(server: &mut SaslServer, message: &[u8], credentials: &KnownUsers<'_>) -> Result<Step, SaslError> {
    let Some(mut kerberos) = server.kerberos.take() else { return server.respond(message, credentials) };
    let (message, turn) = (message.to_vec(), Arc::clone(&kerberos.turn).lock_owned().await);
    let answering = task::blocking("kerberos", move || {
        let answer = kerberos.respond(&message);
        drop(turn);
        (kerberos, answer)
    });
    let (kerberos, answer) = answering.await;
    server.kerberos = Some(kerberos);
    answer
}

/// Counts and logs a failed authentication.
fn report(cx: &RequestContext, mechanism: &'static str, user: Option<&str>, cause: &dyn std::fmt::Display) {
    let (server, connection) = (&cx.server, &cx.connection);
    server.security.report_failure(&server.counters, connection.peer, &connection.listener.name, mechanism, cause);
    audit::login(
        server,
        connection.peer,
        &connection.listener,
        mechanism,
        user.map(Principal::user).as_ref(),
        Outcome::Denied,
    );
}

/// Waits before the answer to a failed authentication. Guessing passwords takes longer that way.
async fn delay(cx: &RequestContext) {
    time::sleep(Duration::from_millis(cx.server.config.connection_failed_authentication_delay_ms)).await;
}

fn answer(cx: &RequestContext, auth_bytes: &[u8], session_lifetime_ms: i64) -> Result<HandlerResult, CloseReason> {
    if cx.version == RAW_SASL_VERSION {
        return Ok(cx.answer_frame(auth_bytes));
    }
    let error_message = Some("");
    cx.answer(&SaslAuthenticateResponse { error_message, auth_bytes, session_lifetime_ms, ..Default::default() })
}

/// Notes who the client is. Returns the lifetime of the session in milliseconds, 0 for no limit.
fn complete(
    cx: &RequestContext,
    session: &SaslSession,
    sasl: &ListenerSasl,
    mechanism: Mechanism,
    done: &Authenticated,
    groups: &[String],
) -> Result<i64, &'static str> {
    let principal = Principal::user(&done.user);
    if session.identity().is_some_and(|identity| identity.principal != principal) {
        return Err("Cannot change principals during re-authentication");
    }
    let limit_ms = sasl.max_reauth_ms.get(&mechanism).copied().filter(|ms| *ms > 0);
    let credential_ms = done.expires_ms.map(|expires_ms| (expires_ms - time::wall_clock_ms()).max(1));
    let lifetime_ms = limit_ms.into_iter().chain(credential_ms).min();
    let since_ms = time::monotonic_ms();
    audit::login(
        &cx.server,
        cx.connection.peer,
        &cx.connection.listener,
        mechanism.name(),
        Some(&principal),
        Outcome::Success,
    );
    session.set_groups(groups);
    if let Some(groups) = session.groups() {
        groups::warn_if_unenforced(&cx.server.image(), &groups);
    }
    session.complete(Identity {
        principal,
        authentication: if done.is_token { Authentication::DelegationToken } else { Authentication::Credentials },
        mechanism,
        since_ms,
        until_ms: lifetime_ms.map(|ms| since_ms.saturating_add(ms)),
    });
    cx.server.counters.successful_authentications.add(1);
    tracing::debug!(event = "authenticated", peer = %cx.connection.peer, listener = %cx.connection.listener.name, %mechanism,
        user = done.user, "a client authenticated");
    Ok(lifetime_ms.unwrap_or(0))
}

/// Users of PLAIN from the login module, those of SCRAM and delegation tokens from the cluster's metadata.
struct KnownUsers<'a> {
    sasl: &'a ListenerSasl,
    image: Arc<MetadataImage>,
    security: &'a NodeSecurity,
    /// Receives the user that the client names, if it exists.
    user: OnceLock<String>,
    /// Receives the groups of a valid token.
    groups: OnceLock<Arc<[String]>>,
}

impl Credentials for KnownUsers<'_> {
    fn is_password(&self, user: &str, password: &Secret) -> bool {
        // Compare with something for an unknown user too, so that it takes as long.
        let expected = self.sasl.users.get(user);
        let matches = *password == *expected.unwrap_or(&Secret::default());
        if expected.is_some() {
            let _ = self.user.set(user.to_owned());
        }
        matches && expected.is_some()
    }

    fn scram(&self, mechanism: ScramMechanism, user: &str) -> Option<ScramCredential> {
        let stored = self.image.scram.get(mechanism.code(), user)?;
        let _ = self.user.set(user.to_owned());
        Some(ScramCredential {
            salt: stored.salt.clone(),
            stored_key: stored.stored_key.clone(),
            server_key: stored.server_key.clone(),
            iterations: stored.iterations,
        })
    }

    fn token(&self, mechanism: ScramMechanism, id: &str) -> Option<TokenCredential> {
        let tokens = &self.image.delegation_tokens;
        self.security.tokens.find(tokens, mechanism, id, self.server_secret(), time::wall_clock_ms())
    }

    fn bearer(&self, token: &str) -> Result<TokenIdentity, TokenError> {
        let (identity, groups) = self.sasl.bearer.as_ref().ok_or(TokenError::UnknownKey)?.verifier.verify(token)?;
        let _ = self.groups.set(groups);
        Ok(identity)
    }

    fn server_secret(&self) -> &[u8] {
        &self.security.server_secret
    }
}
