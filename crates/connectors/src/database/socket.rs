//! Connections to databases: [`connect`] makes a socket, and [`Tls`] encrypts that of the PostgreSQL driver as
//! `sslmode` wants it.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use ottla_env::fs;
use ottla_env::net::{self, TcpStream};
use ottla_security::ssl::SslConfig;
use ottla_security::ssl::config::StoreConfig;
use ottla_security::{Secret, TlsClientConfig, Transport};
use tokio::io::{AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, DuplexStream, duplex};

/// Most bytes on their way in one direction.
pub(crate) const PIECE: usize = 64 << 10;
/// Quiet connections are probed, so that no firewall forgets them, and a lost one ends within a minute.
const KEEPALIVE_IDLE: Duration = Duration::from_secs(30);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(10);
const KEEPALIVE_PROBES: u32 = 3;
/// The request for TLS: its length and its code.
const SSL_REQUEST: [u8; 8] = [0, 0, 0, 8, 4, 210, 22, 47];
/// The server's consent.
const YES: u8 = b'S';

/// Connects to the first address of a host that answers.
pub(crate) async fn connect(host: &str, port: u16) -> io::Result<TcpStream> {
    let stream = net::connect(host, port).await?;
    stream.set_keepalive(KEEPALIVE_IDLE, KEEPALIVE_INTERVAL, KEEPALIVE_PROBES)?;
    Ok(stream)
}

/// `sslmode`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SslMode {
    /// Without TLS.
    Disable,
    /// With TLS if the server has it.
    Prefer,
    /// TLS without a check of the server's certificate.
    Require,
    /// The certificate must be trusted.
    VerifyCa,
    /// The certificate must also have the name of the host.
    VerifyFull,
}

fn invalid(cause: impl ToString) -> io::Error {
    io::Error::new(ErrorKind::InvalidInput, cause.to_string())
}

/// TLS of the parameters of a URL.
#[derive(Debug)]
pub(crate) struct Tls {
    mode: SslMode,
    config: SslConfig,
}

impl Tls {
    /// Reads `ssl`, `sslmode`, `sslrootcert`, `sslcert` and `sslkey`.
    pub(crate) fn new(parameters: &BTreeMap<String, String>) -> io::Result<Self> {
        let ssl = parameters.get("ssl").is_some_and(|ssl| ssl.is_empty() || ssl.eq_ignore_ascii_case("true"));
        let mode = match parameters.get("sslmode").map(String::as_str) {
            None if ssl => SslMode::VerifyFull,
            None | Some("prefer" | "allow") => SslMode::Prefer,
            Some("disable") => SslMode::Disable,
            Some("require") => SslMode::Require,
            Some("verify-ca") => SslMode::VerifyCa,
            Some("verify-full") => SslMode::VerifyFull,
            Some(other) => return Err(invalid(format!("unknown sslmode {other}"))),
        };
        let pem = |name: &str| {
            parameters.get(name).map(|path| ottla_config::text::read(path, fs::read).map(Secret::from)).transpose()
        };
        let config = SslConfig {
            key_store: StoreConfig { certificates: pem("sslcert")?, ..StoreConfig::default() },
            key: pem("sslkey")?,
            trust_store: StoreConfig { certificates: pem("sslrootcert")?, ..StoreConfig::default() },
            checks_host: mode == SslMode::VerifyFull,
            ..SslConfig::default()
        };
        Ok(Self { mode, config })
    }

    fn client(&self) -> io::Result<Arc<TlsClientConfig>> {
        let verifies = matches!(self.mode, SslMode::VerifyCa | SslMode::VerifyFull);
        let config = if verifies { self.config.client() } else { self.config.client_of_any_server() };
        config.map_err(invalid)
    }

    /// Connects to a host.
    pub(crate) async fn connect(&self, host: &str, port: u16) -> io::Result<Transport> {
        self.secure(connect(host, port).await?, host).await
    }

    async fn secure(&self, stream: TcpStream, host: &str) -> io::Result<Transport> {
        if self.mode == SslMode::Disable {
            return Ok(stream.into());
        }
        stream.write_all(&SSL_REQUEST).await?;
        let mut answer = [0];
        stream.read_exact(&mut answer).await?;
        match answer {
            [YES] => Transport::connect(stream, self.client()?, host).await,
            _ if self.mode == SslMode::Prefer => Ok(stream.into()),
            _ => Err(invalid("the server does not support TLS")),
        }
    }
}

/// Connects to a host. With a configuration, TLS begins with the first byte.
pub(crate) async fn connect_with(host: &str, port: u16, tls: Option<&Arc<TlsClientConfig>>) -> io::Result<Transport> {
    let stream = connect(host, port).await?;
    match tls {
        None => Ok(stream.into()),
        Some(config) => Transport::connect(stream, Arc::clone(config), host).await,
    }
}

/// The end of a connection that a driver of tokio reads and writes, and the work that carries the bytes. The work ends
/// with either side.
pub(crate) fn carried(transport: Transport) -> (DuplexStream, impl Future<Output = ()> + Send) {
    let (own, mut other) = duplex(PIECE);
    let work = async move {
        if let Err(error) = carry(&transport, &mut other, None).await {
            tracing::debug!(%error, "database connection closed");
        }
    };
    (own, work)
}

/// Copies bytes in both directions until either side closes. Returns whether the server did.
/// See [`receive`] for `budget`.
pub(crate) async fn carry(
    server: &Transport,
    driver: &mut DuplexStream,
    budget: Option<&AtomicUsize>,
) -> io::Result<bool> {
    let (mut reader, mut writer) = tokio::io::split(driver);
    let send = async {
        let mut bytes = Vec::with_capacity(PIECE);
        while reader.read_buf(&mut bytes).await? > 0 {
            server.write_all(&bytes).await?;
            bytes.clear();
        }
        Ok(false)
    };
    tokio::select! {
        ended = send => ended,
        ended = receive(server, &mut writer, budget) => ended.map(|()| true),
    }
}

/// Copies bytes from a server until it closes the connection. Subtracts them from `budget`, and fails beyond it.
pub(crate) async fn receive(
    server: &Transport,
    driver: &mut (dyn AsyncWrite + Send + Unpin),
    budget: Option<&AtomicUsize>,
) -> io::Result<()> {
    let mut bytes = Vec::with_capacity(PIECE);
    loop {
        server.readable().await?;
        bytes.clear();
        match server.try_read_vec(&mut bytes, PIECE) {
            Ok(0) => return Ok(()),
            Ok(length) if budget.is_some_and(|budget| budget.fetch_sub(length, Ordering::Relaxed) < length) => {
                return Err(io::Error::new(ErrorKind::InvalidData, "the server's response is too long"));
            }
            Ok(_) => driver.write_all(&bytes).await?,
            Err(error) if error.kind() == ErrorKind::WouldBlock => {}
            Err(error) => return Err(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_env::task::Runtime;

    use super::*;

    #[test]
    fn a_server_cannot_exceed_its_budget() {
        Runtime::new(1).unwrap().block_on(async {
            let listener = net::TcpListener::bind("127.0.0.1:0".parse().unwrap()).await.unwrap();
            for (budget, fits) in [(100, true), (99, false)] {
                let server = connect_with("127.0.0.1", listener.local_addr().unwrap().port(), None).await.unwrap();
                listener.accept().await.unwrap().0.write_all(&[0; 100]).await.unwrap();
                assert_eq!(receive(&server, &mut Vec::new(), Some(&budget.into())).await.is_ok(), fits);
            }
        });
    }
}
