//! [`Connection`]: packets to and from a broker. It keeps itself alive.

use std::io::{self, ErrorKind};
use std::time::Duration;

use ottla_connect_api::DataError;
use ottla_env::time::{self, Instant};
use ottla_security::Secret;

use super::packet::{self, DISCONNECT, Login, PINGREQ, Packet, Version, take};
use super::settings::{Access, Server};
use super::v5::{self, Limits};
use crate::database::server_error;
use crate::database::socket::connect_with;
use crate::database::wire::Wire;
use crate::login::LoginError;

/// How long a broker may take to take a last message.
const LEAVE: Duration = Duration::from_secs(1);

/// Packets to and from a broker.
#[derive(Debug)]
pub(super) struct Connection {
    wire: Wire,
    pub(super) version: Version,
    pub(super) limits: Limits,
    pub(super) keepalive: Duration,
    /// How long the broker may take to read a MiB: as long as for the login.
    patience: Duration,
    /// When the last packet was sent.
    sent: Instant,
    /// When the last ping was sent, if it is not answered.
    pinged: Option<Instant>,
}

/// Why a broker refuses a login.
fn refusal(code: u8) -> LoginError {
    let cause = match code {
        1 => DataError::needs_operator("the broker does not support MQTT 3.1.1"),
        2 | 0x85 => DataError::needs_operator("the broker rejected the client ID"),
        3 => DataError::retriable("the broker is not available"),
        4 | 0x86 => DataError::needs_operator("the broker rejected the username or password"),
        5 | 0x87 => DataError::needs_operator("the user is not authorized by the broker"),
        v5::FIRST_ERROR.. => v5::error("rejected the connection", code),
        _ => DataError::needs_operator(format!("the broker rejected the connection with code {code}")),
    };
    LoginError { cause, is_authentication: matches!(code, 4 | 5 | 0x86 | 0x87) }
}

impl Connection {
    /// Logs in to the first broker that lets the client in. Returns whether it remembers the client.
    pub(super) async fn open(access: &Access, client_id: &str, is_clean: bool) -> Result<(Self, bool), LoginError> {
        Self::open_with(access, client_id, is_clean, Version::V311).await
    }

    /// As [`Self::open`], with a clean session. Uses MQTT 5 if the broker supports it.
    pub(super) async fn for_publishing(access: &Access, client_id: &str) -> Result<Self, DataError> {
        Ok(Self::open_with(access, client_id, true, Version::V5).await?.0)
    }

    async fn open_with(
        access: &Access,
        client_id: &str,
        is_clean: bool,
        version: Version,
    ) -> Result<(Self, bool), LoginError> {
        let (mut causes, mut is_retriable, mut is_authentication) = (Vec::new(), false, false);
        for server in &access.servers {
            let opened =
                time::timeout(access.connect_timeout, Self::log_in(access, server, client_id, is_clean, version)).await;
            match opened.unwrap_or_else(|_| Err(DataError::retriable("no response").into())) {
                Ok(opened) => return Ok(opened),
                Err(error) => {
                    is_retriable |= error.cause.is_retriable();
                    is_authentication |= error.is_authentication;
                    causes.push(format!("{}:{}: {}", server.host, server.port, error.cause));
                }
            }
        }
        let message = format!("cannot connect to an MQTT broker at {}", causes.join("; "));
        Err(LoginError { cause: server_error(is_retriable, message), is_authentication })
    }

    async fn log_in(
        access: &Access,
        server: &Server,
        client_id: &str,
        is_clean: bool,
        mut version: Version,
    ) -> Result<(Self, bool), LoginError> {
        loop {
            let mut connection = Self::connect(access, server, client_id, is_clean, version).await?;
            // Half of the time remains for MQTT 3.1.1.
            let limit = access.connect_timeout / if version == Version::V5 { 2 } else { 1 };
            let answer = time::timeout(limit, connection.wire.next(take)).await;
            match answer.unwrap_or_else(|_| Err(ErrorKind::TimedOut.into())) {
                Ok(Packet::Connected { code: 0, has_session, limits })
                    if limits.is_some() || version == Version::V311 =>
                {
                    connection.limits = limits.unwrap_or_default();
                    if let Some(seconds) = connection.limits.keepalive_seconds {
                        connection.keepalive = Duration::from_secs(seconds.into());
                    }
                    return Ok((connection, has_session));
                }
                // Some brokers without MQTT 5 close the connection, stay silent, or ignore the version.
                Ok(Packet::Connected { code: ..v5::FIRST_ERROR | v5::UNSUPPORTED_VERSION, .. }) | Err(_)
                    if version == Version::V5 =>
                {
                    version = Version::V311
                }
                Ok(Packet::Connected { code, .. }) => return Err(refusal(code)),
                Ok(_) => {
                    return Err(DataError::needs_operator("the broker did not acknowledge the connection").into());
                }
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// Opens a connection, and sends CONNECT.
    async fn connect(
        access: &Access,
        server: &Server,
        client_id: &str,
        is_clean: bool,
        version: Version,
    ) -> Result<Self, DataError> {
        let tls = access.tls.as_ref().filter(|_| server.is_encrypted);
        let wire = Wire::new(connect_with(&server.host, server.port, tls).await?);
        let (keepalive, patience) = (access.keepalive, access.connect_timeout);
        let mut connection =
            Self { wire, version, limits: Limits::default(), keepalive, patience, sent: Instant::now(), pinged: None };
        let login = Login {
            version,
            client_id,
            is_clean,
            keepalive_seconds: u16::try_from(access.keepalive.as_secs()).unwrap_or(u16::MAX),
            user: access.user.as_deref(),
            password: access.password.as_ref().map(Secret::reveal),
        };
        let mut out = Vec::new();
        packet::connect(&mut out, &login);
        connection.send(&out).await?;
        Ok(connection)
    }

    pub(super) async fn send(&mut self, packets: &[u8]) -> io::Result<()> {
        if !packets.is_empty() {
            self.sent = Instant::now();
            let pieces = u32::try_from(packets.len() >> 20).unwrap_or(u32::MAX).saturating_add(1);
            let sent = time::timeout(self.patience.saturating_mul(pieces), self.wire.send(packets)).await;
            return sent
                .unwrap_or_else(|_| Err(io::Error::new(ErrorKind::TimedOut, "timed out writing to the broker")));
        }
        Ok(())
    }

    /// Ends when the connection has been quiet for so long that the broker wants a sign of life.
    pub(super) async fn quiet(&self) {
        time::sleep(self.keepalive.saturating_sub(self.sent.elapsed())).await;
    }

    /// Whether the connection has been quiet for half of that time.
    pub(super) fn needs_ping(&self) -> bool {
        self.sent.elapsed() >= self.keepalive / 2
    }

    /// Asks the broker for a sign of life.
    async fn ping(&mut self) -> io::Result<()> {
        if self.pinged.is_some_and(|pinged| pinged.elapsed() >= self.keepalive) {
            return Err(io::Error::new(ErrorKind::TimedOut, "the broker is unresponsive"));
        }
        self.pinged.get_or_insert_with(Instant::now);
        self.send(PINGREQ).await
    }

    /// The next packet. Dropping the future loses nothing.
    pub(super) async fn next(&mut self) -> io::Result<Packet> {
        loop {
            let packet = tokio::select! {
                biased;
                packet = self.wire.next(take) => Some(packet?),
                () = time::sleep(self.keepalive.saturating_sub(self.sent.elapsed())) => None,
            };
            match packet {
                None => self.ping().await?,
                Some(Packet::Pong) => self.pinged = None,
                Some(packet) => return Ok(packet),
            }
        }
    }

    /// The next packet, if it has arrived.
    pub(super) fn buffered(&mut self) -> io::Result<Option<Packet>> {
        loop {
            match self.wire.buffered(take)? {
                Some(Packet::Pong) => self.pinged = None,
                packet => return Ok(packet),
            }
        }
    }

    /// Waits until the broker has read all that was sent.
    pub(super) async fn settle(&mut self) -> Result<(), DataError> {
        self.send(PINGREQ).await?;
        loop {
            match self.wire.next(take).await? {
                Packet::Pong => break,
                Packet::Disconnected(code) => return Err(v5::error("closed the connection", code)),
                _ => {}
            }
        }
        self.pinged = None;
        Ok(())
    }

    /// Leaves, so that the broker does not take the client for lost.
    pub(super) async fn close(mut self) {
        let _ = time::timeout(LEAVE, self.send(DISCONNECT)).await;
    }
}

#[cfg(test)]
pub(super) mod tests {
    use ottla_env::net::{TcpListener, TcpStream};
    use ottla_env::task::Runtime;

    use super::*;

    /// A connection, and the end of the broker, which has answered the login.
    pub(in crate::mqtt) async fn connected(keepalive: Duration) -> (Connection, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0".parse().unwrap()).await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let access = Access {
            servers: vec![Server { host: "127.0.0.1".to_owned(), port, is_encrypted: false }],
            user: None,
            password: None,
            tls: None,
            connect_timeout: Duration::from_mins(1),
            keepalive,
            retry_time: Duration::ZERO,
        };
        let broker = async {
            let (stream, _) = listener.accept().await.unwrap();
            // The login of a client with the name "a".
            stream.read_exact(&mut [0; 15]).await.unwrap();
            stream.write_all(&[0x20, 2, 0, 0]).await.unwrap();
            stream
        };
        let (broker, opened) = tokio::join!(broker, Connection::open(&access, "a", true));
        (opened.unwrap().0, broker)
    }

    #[test]
    fn a_broker_that_reads_nothing_holds_nobody() {
        Runtime::new(2).unwrap().block_on(async {
            let (mut connection, _broker) = connected(Duration::from_mins(1)).await;
            connection.patience = Duration::from_millis(1);
            // More than the buffers of both sides.
            let sent = connection.send(&vec![0; 64 << 20]).await;
            assert_eq!(sent.unwrap_err().kind(), ErrorKind::TimedOut);
        });
    }
}
