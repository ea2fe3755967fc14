//! The start of a connection: the TLS handshake, and the identity that it proves.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use ottla_audit::Outcome;
use ottla_env::net::TcpStream;
use ottla_env::time;
use ottla_metadata::config::listeners::Listener;
use ottla_security::Transport;

use crate::audit;
use crate::client_traffic::Meter;
use crate::context::ConnectionInfo;
use crate::security::Authentication;
use crate::server_context::ServerContext;

/// Does the TLS handshake if the listener has TLS. Returns `None` if it fails, or if the listener is closed.
pub(super) async fn secure(
    stream: TcpStream,
    peer: SocketAddr,
    listener: Arc<Listener>,
    server: &ServerContext,
    meter: Arc<Meter>,
) -> Option<(Transport, ConnectionInfo)> {
    let security = server.security.listener(&listener.name)?;
    match security.accept(stream).await {
        Ok((transport, principal, authentication)) => {
            if authentication != Authentication::None {
                audit::login(server, peer, &listener, "TLS", Some(&principal), Outcome::Success);
            }
            let sasl = security.sasl.as_ref().map(|_| Arc::default());
            let (software, stream_ended) = (OnceLock::new(), Arc::default());
            let info =
                ConnectionInfo { peer, listener, principal, authentication, software, sasl, stream_ended, meter };
            Some((transport, info))
        }
        Err(cause) if cause.kind() == ErrorKind::ConnectionAborted => {
            tracing::debug!(%peer, "the client sent nothing");
            None
        }
        Err(cause) => {
            server.security.report_failure(&server.counters, peer, &listener.name, "TLS", &cause);
            audit::login(server, peer, &listener, "TLS", None, Outcome::Denied);
            time::sleep(Duration::from_millis(server.config.connection_failed_authentication_delay_ms)).await;
            None
        }
    }
}
