//! The start of a connection: TLS, a request to cancel a statement, or a login.

use std::sync::Arc;

use ottla_http::{Identity, Login, Peer, Rejection};
use pgwire::messages::response::{GssEncResponse, SslResponse};
use pgwire::messages::startup::{Authentication, BackendKeyData, NegotiateProtocolVersion, SecretKey, Startup};
use pgwire::messages::{PgWireFrontendMessage as Frontend, SslNegotiationMetaMessage as Negotiation};

use super::connections::Connections;
use super::error::{NOT_SUPPORTED, PROTOCOL_VIOLATION, PgError, Result};
use super::session::Session;
use super::wire::Wire;
use crate::server::engine::Engine;
use crate::server::fault::Fault;

const ALPN: &[u8] = b"postgresql";
/// Version 3.0 of the protocol.
const PROTOCOL: i32 = 3 << 16;
/// Begins the name of an extension of the protocol.
pub(super) const EXTENSION: &str = "_pq_.";
const NOT_AUTHORIZED: &str = "28000";

/// Serves a connection until it ends.
pub(in crate::server) async fn serve(engine: &Arc<Engine>, connections: &Connections, peer: Peer) {
    let Some(mut wire) = negotiate(Wire::new(peer)).await else { return };
    if let Err(error) = Box::pin(run(engine, connections, &mut wire)).await {
        tracing::debug!(error = error.message, "PostgreSQL connection closed");
        // The client may have gone.
        if wire.send_error(&error.fatal()).is_ok() {
            let _ = wire.flush().await;
        }
    }
}

/// Answers the requests for encryption. `None` if the connection has failed.
async fn negotiate(mut wire: Wire) -> Option<Wire> {
    // A client can ask for GSSAPI, and then for TLS.
    for _ in 0..2 {
        match wire.receive().await.ok()? {
            Frontend::SslNegotiation(Negotiation::PostgresGss(_)) => wire.send(&GssEncResponse::Refuse).ok()?,
            Frontend::SslNegotiation(Negotiation::PostgresSsl(_)) if wire.peer.needs_tls() => {
                // Bytes before the handshake could have been inserted by someone else.
                (!wire.has_input()).then(|| wire.send(&SslResponse::Accept))?.ok()?;
                wire.flush().await.ok()?;
                wire = Wire::new(wire.peer.start_tls(ALPN).await.ok()?);
                break;
            }
            Frontend::SslNegotiation(Negotiation::PostgresSsl(_)) => wire.send(&SslResponse::Refuse).ok()?,
            _ => break,
        }
    }
    wire.context.awaiting_frontend_ssl = false;
    Some(wire)
}

async fn run(engine: &Arc<Engine>, connections: &Connections, wire: &mut Wire) -> Result<()> {
    let startup = match wire.receive().await? {
        Frontend::Startup(startup) => startup,
        Frontend::CancelRequest(request) if let SecretKey::I32(secret) = request.secret_key => {
            connections.cancel((request.pid, secret));
            return Ok(());
        }
        _ => return Ok(()),
    };
    wire.context.awaiting_frontend_startup = false;
    let extensions = Vec::from_iter(startup.parameters.keys().filter(|name| name.starts_with(EXTENSION)).cloned());
    if startup.protocol_number_minor > 0 || !extensions.is_empty() {
        wire.send(&NegotiateProtocolVersion::new(PROTOCOL, extensions))?;
    }
    let identity = log_in(wire, &startup).await?;
    if engine.config.queries_file.is_some() {
        return Err(PgError::new(
            NOT_SUPPORTED,
            "The server runs the statements in ksql.queries.file and accepts no others",
        ));
    }
    let registration = connections.register(wire.peer.max_connections());
    let registration = registration.map_err(|most| PgError::new("53300", format!("All {most} sessions are in use")))?;
    // A server that has just started does not know the statements of the others yet.
    if !engine.is_ready() {
        engine.journal.refresh().await.map_err(Fault::from)?;
    }
    wire.send(&Authentication::Ok)?;
    wire.send(&BackendKeyData::new(registration.key.0, SecretKey::I32(registration.key.1)))?;
    let revoked = identity.revoked();
    let session =
        Session::new(Arc::clone(engine), wire, identity, Arc::clone(&registration.cancellation), &startup.parameters)?;
    tokio::select! {
        biased;
        () = revoked => Err(PgError::new(NOT_AUTHORIZED, "The login is no longer valid")),
        ended = Box::pin(session.run()) => ended,
    }
}

async fn log_in(wire: &mut Wire, startup: &Startup) -> Result<Identity> {
    let user = startup.parameters.get("user").cloned().unwrap_or_default();
    if wire.peer.needs_tls() {
        return Err(PgError::new(NOT_AUTHORIZED, "The server requires TLS: set sslmode=verify-full"));
    }
    let mut login = None;
    if wire.peer.needs_password() {
        if !wire.peer.is_private() {
            let message = "The server accepts a password from another machine only with TLS: give it an https listener";
            return Err(PgError::new(NOT_AUTHORIZED, message));
        }
        wire.send(&Authentication::CleartextPassword)?;
        wire.context.authentication_in_progress = true;
        let Frontend::PasswordMessageFamily(message) = wire.receive().await? else {
            return Err(PgError::new(PROTOCOL_VIOLATION, "The client has sent no password"));
        };
        wire.context.authentication_in_progress = false;
        login = Some(Login { user: user.clone(), password: message.into_password()?.password });
    }
    wire.peer.admit(login).await.map_err(|rejection| match rejection {
        Rejection::Invalid => PgError::new("28P01", format!("password authentication failed for user \"{user}\"")),
        Rejection::Unavailable(reason) => PgError::new(NOT_AUTHORIZED, reason),
    })
}
