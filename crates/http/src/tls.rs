//! [`Tls`]: the certificate of a server, and the clients that may connect. A changed key store counts without a
//! restart.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use ottla_env::log_limit::LogLimit;
use ottla_env::net::TcpStream;
use ottla_env::{task, time};
use ottla_security::ssl::expiry::Expiries;
use ottla_security::ssl::renewal::{LoadedStores, Verifiers};
use ottla_security::ssl::{PrincipalMapper, SslConfig, SslError};
use ottla_security::{TlsServerConfig, Transport};
use parking_lot::Mutex;

/// The versions of HTTP that a client can choose during the handshake (ALPN), the best one first.
const VERSIONS: [&[u8]; 2] = [b"h2", b"http/1.1"];
/// Time for the handshake.
const PATIENCE: Duration = Duration::from_secs(10);
/// Time between two looks at the files.
const RELOAD: Duration = Duration::from_secs(10);

/// The certificate of a server, and the clients that may connect.
#[derive(Debug)]
pub(crate) struct Tls {
    ssl: SslConfig,
    /// Of the files that `current` was read from.
    fingerprint: Mutex<[u8; 32]>,
    /// The content of those files.
    stores: Mutex<LoadedStores>,
    verifiers: Verifiers,
    /// The names of users in their certificates.
    rules: PrincipalMapper,
    current: Mutex<Arc<TlsServerConfig>>,
    expiries: Mutex<Arc<Expiries>>,
}

fn expiries(ssl: &SslConfig) -> Arc<Expiries> {
    let expiries = Expiries::register("https", ssl.expiries().0);
    expiries.warn();
    expiries
}

/// Logs a rejected handshake or certificate, but not a closed connection.
fn report(peer: io::Result<SocketAddr>, cause: &io::Error) {
    static LINES: LogLimit = LogLimit::new();
    if cause.kind() == io::ErrorKind::InvalidData
        && let Some(suppressed) = LINES.allow("handshake")
    {
        let peer = peer.ok().map(tracing::field::display);
        tracing::warn!(peer, %cause, suppressed, "the TLS handshake with an HTTP client failed");
    }
}

fn read(ssl: &SslConfig) -> Result<Arc<TlsServerConfig>, SslError> {
    let mut config = TlsServerConfig::clone(&*ssl.server()?);
    config.alpn_protocols = VERSIONS.map(<[u8]>::to_vec).to_vec();
    Ok(Arc::new(config))
}

impl Tls {
    pub(crate) fn new(ssl: SslConfig, rules: PrincipalMapper, verifiers: Verifiers) -> Result<Self, SslError> {
        let unsupported = ssl.unsupported().join(", ");
        if !unsupported.is_empty() {
            tracing::warn!(unsupported, "ignoring unsupported TLS versions and cipher suites");
        }
        let fingerprint = Mutex::new(ssl.fingerprint());
        let stores = LoadedStores::read(&ssl)?;
        let (current, expiries) = (Mutex::new(read(stores.config())?), Mutex::new(expiries(stores.config())));
        Ok(Self { ssl, fingerprint, stores: Mutex::new(stores), verifiers, rules, current, expiries })
    }

    /// Does the handshake with a client.
    pub(crate) async fn accept(&self, stream: TcpStream) -> io::Result<Transport> {
        let config = Arc::clone(&self.current.lock());
        Self::handshake(stream, config).await
    }

    /// The same for another protocol than HTTP.
    pub(crate) async fn accept_protocol(&self, stream: TcpStream, protocol: &[u8]) -> io::Result<Transport> {
        let mut config = TlsServerConfig::clone(&self.current.lock());
        config.alpn_protocols = vec![protocol.to_vec()];
        Self::handshake(stream, Arc::new(config)).await
    }

    async fn handshake(stream: TcpStream, config: Arc<TlsServerConfig>) -> io::Result<Transport> {
        let peer = stream.peer_addr();
        let accepted = time::timeout(PATIENCE, Transport::accept(stream, config)).await;
        accepted.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())).inspect_err(|cause| report(peer, cause))
    }

    /// The name of the user whose certificate a client has shown; `None` without one.
    pub(crate) fn user(&self, client: &Transport) -> io::Result<Option<String>> {
        let name = client.peer_certificate().map(|certificate| self.rules.name_of(&certificate));
        name.transpose()
            .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
            .inspect_err(|cause| report(client.peer_addr(), cause))
    }

    /// Reads the files again whenever they have changed. A failed attempt is repeated, and each new cause is logged.
    pub(crate) async fn follow_files(self: Arc<Self>) {
        let mut logged = None;
        loop {
            time::sleep(RELOAD).await;
            self.expiries.lock().warn();
            let tls = Arc::clone(&self);
            let outcome = task::blocking("http certificate", move || tls.reload_if_changed()).await;
            let failure = outcome.err().map(|cause| cause.to_string());
            if let Some(cause) = failure.as_ref().filter(|_| failure != logged) {
                tracing::error!(
                    %cause,
                    "failed to reload the HTTP server's keystore; new connections use the previous one"
                );
            }
            logged = failure;
        }
    }

    pub(crate) fn reload_if_changed(&self) -> Result<(), SslError> {
        let fingerprint = self.ssl.fingerprint();
        if fingerprint == *self.fingerprint.lock() {
            return Ok(());
        }
        let stores = LoadedStores::read(&self.ssl)?;
        let current = self.stores.lock().clone();
        (stores
            .check_replaces(&current, &self.verifiers)
            .and_then(|()| stores.check_accepts(&current, &self.verifiers)))
        .map_err(|cause| SslError::Invalid { property: "ssl.keystore.location", cause })?;
        *self.current.lock() = read(stores.config())?;
        *self.expiries.lock() = expiries(stores.config());
        *self.stores.lock() = stores;
        *self.fingerprint.lock() = fingerprint;
        tracing::info!("reloaded the HTTP server's keystore for new connections");
        Ok(())
    }
}
