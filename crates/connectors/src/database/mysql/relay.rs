//! Encrypts a connection of the MySQL driver, so that the server's certificate is verified by Ottla's rules.
//!
//! The driver takes neither a socket nor a TLS configuration from its caller, and its own verification ignores
//! `keyUsage` and lets every trusted certificate issue others. It therefore connects to a Unix socket of this process,
//! on which it also sends passwords as it would with TLS.
//!
//! ```text
//!   driver              relay                      server
//!          <─ 0 ─                  <─ 0 ─          greeting
//!   login  ─ 1 ─>                  ─ 1 ─>          request for TLS, then the TLS handshake
//!                                  ─ 2 ─>          login
//!          <─ n ─>                 <─ n + 1 ─>     until the server accepts or rejects it
//! ```

use std::io::{self, ErrorKind};
use std::sync::Arc;

use mysql_async::{Conn, DriverError, Error, OptsBuilder};
use ottla_env::{fs, random, task};
use ottla_security::{TlsClientConfig, Transport};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, copy_bidirectional_with_sizes};
use tokio::net::{UnixListener, UnixStream};

use crate::database::socket::{self, PIECE};

/// `CLIENT_SSL`, in the second byte of the capability flags.
const SSL: u8 = 0x08;
/// A request for TLS consists of this many bytes from the start of a login.
const SSL_REQUEST_BYTES: usize = 32;
/// The first bytes of the packets that end a login.
const OK: u8 = 0x00;
const ERROR: u8 = 0xff;
/// With `caching_sha2_password`, the server sends this and then its verdict, without waiting for an answer.
const FAST_AUTH_SUCCESS: [u8; 2] = [1, 3];
/// Linux has socket names without a file, which also work on a read-only file system.
const IS_ABSTRACT: bool = cfg!(target_os = "linux");

/// Connects the driver to a server. Nothing of the login is sent before the certificate is verified.
pub(super) async fn connect(
    options: OptsBuilder,
    host: &str,
    port: u16,
    tls: Arc<TlsClientConfig>,
) -> Result<Conn, Error> {
    let local = LocalSocket::bind()?;
    let secure = async {
        let server = socket::connect(host, port).await?;
        let mut header = [0; 4];
        server.read_exact(&mut header).await?;
        let mut greeting = Packet::with_header(header);
        server.read_exact(&mut greeting.payload).await?;
        let mut driver = local.accept().await?;
        driver.write_all(&greeting.encoded()).await?;
        if greeting.payload.first() == Some(&ERROR) {
            // The driver reports it.
            return Ok(());
        }
        if !offers_tls(&greeting.payload) {
            return Err(Error::from(DriverError::NoClientSslFlagFromServer));
        }
        let mut login = Packet::read(&mut driver).await?;
        let start =
            login.payload.first_chunk_mut::<SSL_REQUEST_BYTES>().ok_or(io::Error::from(ErrorKind::InvalidData))?;
        start[1] |= SSL;
        server.write_all(&Packet { number: login.number, payload: start.to_vec() }.encoded()).await?;
        let (server, carry) = socket::carried(Transport::connect(server, tls, host).await?);
        task::spawn("mysql-connection", async move {
            if let ((), Err(error)) = tokio::join!(carry, forward(login, driver, server)) {
                tracing::debug!(%error, "MySQL connection closed");
            }
        });
        Ok(())
    };
    Ok(tokio::try_join!(secure, Conn::new(options.socket(Some(&local.path))))?.1)
}

/// The capability flags follow the server's version, the connection ID, eight bytes of the nonce and a filler.
fn offers_tls(greeting: &[u8]) -> bool {
    let version_end = greeting.iter().position(|byte| *byte == 0);
    version_end.and_then(|end| greeting.get(end + 15)).is_some_and(|flags| flags & SSL != 0)
}

/// Renumbers the packets of the login, because the driver has not counted the request for TLS. Each later command
/// starts a new sequence.
async fn forward(login: Packet, mut driver: UnixStream, mut server: DuplexStream) -> io::Result<()> {
    server.write_all(&login.renumbered(1)).await?;
    loop {
        let reply = tokio::select! {
            reply = Packet::read(&mut server) => reply?,
            _closed = driver.read_u8() => return Ok(()),
        };
        driver.write_all(&reply.renumbered(-1)).await?;
        if matches!(reply.payload.first(), Some(&(OK | ERROR))) {
            return copy_bidirectional_with_sizes(&mut driver, &mut server, PIECE, PIECE).await.map(drop);
        }
        if reply.payload != FAST_AUTH_SUCCESS {
            server.write_all(&Packet::read(&mut driver).await?.renumbered(1)).await?;
        }
    }
}

/// A packet of the login.
struct Packet {
    number: u8,
    payload: Vec<u8>,
}

impl Packet {
    /// A packet whose payload has yet to be read.
    fn with_header([low, middle, high, number]: [u8; 4]) -> Self {
        Self { number, payload: vec![0; u32::from_le_bytes([low, middle, high, 0]) as usize] }
    }

    async fn read(from: &mut (impl AsyncRead + Unpin)) -> io::Result<Self> {
        let mut packet = Self::with_header(from.read_u32().await?.to_be_bytes());
        from.read_exact(&mut packet.payload).await?;
        Ok(packet)
    }

    fn encoded(&self) -> Vec<u8> {
        self.renumbered(0)
    }

    /// Encodes the packet with a shifted sequence number.
    fn renumbered(&self, shift: i8) -> Vec<u8> {
        let [low, middle, high, ..] = self.payload.len().to_le_bytes();
        [&[low, middle, high, self.number.wrapping_add_signed(shift)][..], &self.payload].concat()
    }
}

/// The Unix socket for one connection of the driver.
struct LocalSocket {
    listener: UnixListener,
    path: String,
}

impl LocalSocket {
    fn bind() -> io::Result<Self> {
        let name = format!("ottla-{:032x}", u128::from_le_bytes(random::bytes16()));
        let path =
            if IS_ABSTRACT { format!("\0{name}") } else { std::env::temp_dir().join(name).display().to_string() };
        Ok(Self { listener: UnixListener::bind(&path)?, path })
    }

    /// Admits only this process, so that no other can use the client certificate.
    async fn accept(&self) -> io::Result<UnixStream> {
        loop {
            let (stream, _) = self.listener.accept().await?;
            if stream.peer_cred().is_ok_and(|peer| peer.pid() == Some(std::process::id().cast_signed())) {
                return Ok(stream);
            }
        }
    }
}

impl Drop for LocalSocket {
    fn drop(&mut self) {
        if !IS_ABSTRACT {
            let _ = fs::remove_file(&self.path);
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_env::net::TcpListener;
    use ottla_env::task::Runtime;
    use ottla_security::ssl::SslConfig;
    use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, KeyUsagePurpose};

    use super::super::{Login, SslMode, cause, is_retriable};
    use super::*;

    const DENIED: &[u8] = b"\xff\x15\x04#28000the login arrived";

    /// A server that switches the authentication method once, and then rejects the user.
    async fn serve(listener: &TcpListener, keystore: &str) -> io::Result<()> {
        let stream = listener.accept().await?.0;
        let greeting =
            b"\x0a8.0.0\0\x01\0\0\0abcdefgh\0\xff\xff\x21\x02\0\x0f\0\x15\0\0\0\0\0\0\0\0\0\0ijklmnopqrst\0x\0";
        stream.write_all(&Packet { number: 0, payload: greeting.to_vec() }.encoded()).await?;
        stream.read_exact(&mut [0; 4 + SSL_REQUEST_BYTES]).await?;
        let tls = SslConfig::read(|name| (name == "ssl.keystore.key").then(|| keystore.to_owned())).server().unwrap();
        let (mut client, carry) = socket::carried(Transport::accept(stream, tls).await?);
        let answer = async move {
            for (number, reply) in [(3, &b"\xfemysql_native_password\0abcdefghijklmnopqrst\0"[..]), (5, DENIED)] {
                assert_eq!(Packet::read(&mut client).await?.number, number - 1);
                client.write_all(&Packet { number, payload: reply.to_vec() }.encoded()).await?;
            }
            Ok(())
        };
        tokio::join!(carry, answer).1
    }

    type Issued = CertifiedIssuer<'static, KeyPair>;

    fn certificate(name: &str, is_authority: bool, usages: &[KeyUsagePurpose], issuer: Option<&Issued>) -> Issued {
        let (mut params, key) =
            (CertificateParams::new(["127.0.0.1".to_owned()]).unwrap(), KeyPair::generate().unwrap());
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = if is_authority { IsCa::Ca(BasicConstraints::Unconstrained) } else { IsCa::ExplicitNoCa };
        params.key_usages = usages.to_vec();
        match issuer {
            Some(issuer) => CertifiedIssuer::signed_by(params, key, issuer).unwrap(),
            None => CertifiedIssuer::self_signed(params, key).unwrap(),
        }
    }

    #[test]
    fn the_login_is_sent_only_to_a_server_with_a_valid_chain() {
        let (root, pinned) = (certificate("root", true, &[], None), certificate("pinned", false, &[], None));
        let unfit = certificate("unfit", true, &[KeyUsagePurpose::DigitalSignature], Some(&root));
        let server = |usages, issuer: &Issued| {
            let own = certificate("server", false, usages, Some(issuer));
            own.key().serialize_pem() + &own.pem() + &issuer.pem()
        };
        let directory = tempfile::tempdir().unwrap();
        let trusted = directory.path().join("trusted.pem").display().to_string();
        fs::write_atomically(&trusted, root.pem() + &pinned.pem()).unwrap();
        Runtime::new(1).unwrap().block_on(async {
            let listener = TcpListener::bind("127.0.0.1:0".parse().unwrap()).await.unwrap();
            for (keystore, expected) in [
                (server(&[], &root), "the login arrived"),
                (pinned.key().serialize_pem() + &pinned.pem(), "the login arrived"),
                (server(&[], &pinned), "`CN=pinned` may not issue"),
                (server(&[], &unfit), "`CN=unfit` may not issue"),
                (server(&[KeyUsagePurpose::CrlSign], &root), "keyUsage"),
            ] {
                for ssl_mode in [SslMode::VerifyCa, SslMode::VerifyIdentity] {
                    let login = Login { ssl_mode, trusted: Some(trusted.clone()), ..Login::default() };
                    let connect = login.connect("127.0.0.1", listener.local_addr().unwrap().port());
                    let (served, connected) = tokio::join!(serve(&listener, &keystore), connect);
                    let error = connected.unwrap_err();
                    assert!(cause(&error).contains(expected) && !is_retriable(&error), "{expected}: {error}");
                    assert_eq!(served.is_ok(), expected == "the login arrived");
                }
            }
        });
    }
}
