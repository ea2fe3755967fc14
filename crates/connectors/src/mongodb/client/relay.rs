//! [`Relay`]: a SOCKS5 proxy on loopback that opens the connections of the driver.
//!
//! The driver takes no sockets and no TLS configuration from its caller, but it can use a proxy. The relay checks
//! discovered servers against `connector.allowed.urls`, and encrypts with Java's stores and certificate rules.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, Ipv6Addr};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use mongodb::bson::rawdoc;
use mongodb::event::EventHandler;
use mongodb::event::sdam::SdamEvent;
use mongodb::options::{ClientOptions, ServerAddress, Socks5Proxy};
use ottla_connect_api::connector::Guard;
use ottla_env::{random, task, time};
use ottla_security::Transport;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::{Mutex, Semaphore, watch};

use super::address::Host;
use super::{Access, MongoError, PAUSE, execute};
use crate::database::socket::{PIECE, connect_with, receive};

/// The most connections, and the most servers whose errors are kept. The driver opens about three for each server.
const MAX_CONNECTIONS: usize = if cfg!(test) { 64 } else { 512 };
/// Time for the SOCKS5 handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// Time for the driver to close its cursors and sessions after the client is dropped.
const LINGER: Duration = Duration::from_secs(2);
/// SOCKS5 replies (RFC 1928, RFC 1929).
const USE_PASSWORD: [u8; 2] = [5, 2];
const AUTHENTICATED: [u8; 2] = [1, 0];
const CONNECTED: [u8; 10] = [5, 0, 0, 1, 0, 0, 0, 0, 0, 0];

/// Connection errors, which SOCKS5 cannot report to the driver.
#[derive(Debug, Default)]
struct Failures {
    of_hosts: BTreeMap<Host, MongoError>,
    /// The driver connects to Unix sockets without the proxy.
    has_unix_socket: bool,
}

impl Failures {
    fn add(&mut self, host: Host, failure: MongoError) {
        if self.of_hosts.len() >= MAX_CONNECTIONS && !self.of_hosts.contains_key(&host) {
            // The driver retries the servers that it still uses, so their errors return.
            self.of_hosts.clear();
        }
        self.of_hosts.insert(host, failure);
    }
}

/// A SOCKS5 proxy on loopback that opens the connections of the driver.
pub(super) struct Relay {
    access: Access,
    guard: Option<Arc<dyn Guard>>,
    port: u16,
    /// Keeps other processes from using the client certificate.
    password: String,
    failures: watch::Sender<Failures>,
    /// Each notification closes the open connections. True after the client is dropped.
    closing: watch::Sender<bool>,
    /// The address that each configured host last advertised.
    advertised: Mutex<BTreeMap<Host, Host>>,
}

impl Relay {
    /// Starts a relay for a driver with these options. It listens until the driver has dropped them.
    pub(super) fn start(
        access: Access,
        guard: Option<Arc<dyn Guard>>,
        options: &mut ClientOptions,
    ) -> io::Result<Arc<Self>> {
        let socket = TcpSocket::new_v4()?;
        socket.bind((Ipv4Addr::LOCALHOST, 0).into())?;
        let listener = socket.listen(MAX_CONNECTIONS as u32)?;
        let password = format!("{:032x}", u128::from_le_bytes(random::bytes16()));
        let port = listener.local_addr()?.port();
        let (failures, closing, advertised) = Default::default();
        let relay = Arc::new(Self { access, guard, port, password, failures, closing, advertised });
        relay.configure(options);
        task::spawn("mongodb-relay", Arc::clone(&relay).listen(listener));
        Ok(relay)
    }

    fn configure(&self, options: &mut ClientOptions) {
        let mut proxy = Socks5Proxy::builder().host(Ipv4Addr::LOCALHOST.to_string()).build();
        proxy.port = Some(self.port);
        proxy.authentication = Some(("ottla".to_owned(), self.password.clone()));
        options.socks5_proxy = Some(proxy);
        let (failures, receiver) = (self.failures.clone(), self.failures.subscribe());
        options.sdam_event_handler = Some(EventHandler::callback(move |event| {
            // The receiver keeps the port open, so that no other process gets the driver's last connections.
            let _in_use = &receiver;
            if let SdamEvent::ServerOpening(server) = event
                && !matches!(server.address, ServerAddress::Tcp { .. })
            {
                failures.send_modify(|failures| failures.has_unix_socket = true);
            }
        }));
    }

    /// Closes the open connections. The driver opens new ones.
    pub(super) fn disconnect(&self) {
        self.closing.send_modify(|_| {});
    }

    /// Closes open and future connections after [`LINGER`]. The driver never abandons a stalled login.
    pub(super) fn shut_down(&self) {
        self.closing.send_replace(true);
    }

    /// Waits until a connection that opens now has to close.
    async fn closed(&self) {
        let mut closing = self.closing.subscribe();
        if !*closing.borrow() {
            // The sender outlives this call.
            let _ = closing.changed().await;
        }
        if *closing.borrow() {
            time::sleep(LINGER).await;
        }
    }

    /// The last error of each server that cannot be reached.
    pub(super) fn causes(&self) -> String {
        self.failures.borrow().of_hosts.iter().map(|(host, failure)| format!("{host}: {failure}; ")).collect()
    }

    /// Waits for an error that retries do not resolve, such as untrusted certificates of all configured hosts.
    pub(super) async fn failed(&self) -> MongoError {
        let hosts = &self.access.address.hosts;
        let is_permanent = |failures: &Failures| {
            let has_failed =
                |host| failures.of_hosts.get(host).is_some_and(|failure: &MongoError| !failure.is_retriable());
            failures.has_unix_socket || !hosts.is_empty() && hosts.iter().all(has_failed)
        };
        if self.failures.subscribe().wait_for(is_permanent).await.is_ok_and(|failures| failures.has_unix_socket) {
            return MongoError::needs_operator(
                "the replica set lists a Unix socket as a member, which is not supported",
            );
        }
        MongoError::needs_operator(self.causes().trim_end_matches("; "))
    }

    async fn listen(self: Arc<Self>, listener: TcpListener) {
        let permits = Arc::new(Semaphore::new(MAX_CONNECTIONS));
        loop {
            let accepted = tokio::select! {
                () = self.failures.closed() => return,
                accepted = listener.accept() => accepted,
            };
            let (Ok((mut driver, _)), Ok(permit)) = (accepted, Arc::clone(&permits).try_acquire_owned()) else {
                time::sleep(PAUSE).await;
                continue;
            };
            let relay = Arc::clone(&self);
            task::spawn("mongodb-connection", async move {
                let _permit = permit;
                if let Ok(Ok(host)) = time::timeout(HANDSHAKE_TIMEOUT, relay.handshake(&mut driver)).await
                    && let Err(failure) = relay.forward(&mut driver, &host).await
                {
                    relay.failures.send_modify(|failures| failures.add(host, failure));
                }
            });
        }
    }

    /// Authenticates the driver, and returns the server that it asks for.
    async fn handshake(&self, driver: &mut TcpStream) -> io::Result<Host> {
        driver.set_nodelay(true)?;
        let (_version, _methods) = (driver.read_u8().await?, field(driver).await?);
        driver.write_all(&USE_PASSWORD).await?;
        let (_version, _user, password) = (driver.read_u8().await?, field(driver).await?, field(driver).await?);
        // Compares in constant time.
        let difference = password.iter().zip(self.password.bytes()).fold(0, |sum, (a, b)| sum | (a ^ b));
        if difference != 0 || password.len() != self.password.len() {
            return Err(ErrorKind::PermissionDenied.into());
        }
        driver.write_all(&AUTHENTICATED).await?;
        // Version, CONNECT, a reserved byte and the type of the address.
        let name = match driver.read_u32().await?.to_be_bytes() {
            [5, 1, 0, 1] => Ipv4Addr::from(driver.read_u32().await?).to_string(),
            [5, 1, 0, 3] => String::from_utf8_lossy(&field(driver).await?).into_owned(),
            [5, 1, 0, 4] => format!("[{}]", Ipv6Addr::from(driver.read_u128().await?)),
            _ => return Err(ErrorKind::InvalidData.into()),
        };
        Host::parse(&format!("{name}:{}", driver.read_u16().await?)).map_err(io::Error::other)
    }

    async fn forward(&self, driver: &mut TcpStream, host: &Host) -> Result<(), MongoError> {
        let server = tokio::select! {
            server = self.reach(host) => server?,
            _closed = driver.read_u8() => return Err(MongoError::retriable("the connection timed out")),
        };
        self.failures.send_if_modified(|failures| failures.of_hosts.remove(host).is_some());
        driver.write_all(&CONNECTED).await?;
        let (mut reader, mut writer) = driver.split();
        let send = async {
            let mut bytes = Vec::with_capacity(PIECE);
            while reader.read_buf(&mut bytes).await? > 0 {
                // The driver does not set TCP_NODELAY toward a proxy: a delayed ACK would stall a write for 40 ms.
                #[cfg(target_os = "linux")]
                reader.as_ref().set_quickack(true)?;
                server.write_all(&bytes).await?;
                bytes.clear();
            }
            Ok(())
        };
        tokio::select! {
            () = self.closed() => Ok(()),
            sent = send => sent,
            received = receive(&server, &mut writer, None) => Ok(received?),
        }
    }

    /// Connects to a server. A member in the connection string is reached at that address: behind a tunnel or in a
    /// container, the address that it advertises may be unreachable or belong to another server.
    async fn reach(&self, host: &Host) -> Result<Box<Transport>, MongoError> {
        let address = &self.access.address;
        if address.hosts.contains(host) {
            return self.connect(host).await;
        }
        let timeout = HANDSHAKE_TIMEOUT.min(address.connect_timeout / 4);
        let names = join_all(address.hosts.iter().map(|seed| time::timeout(timeout, self.advertised_by(seed)))).await;
        let seed = {
            let mut advertised = self.advertised.lock().await;
            advertised
                .extend(address.hosts.iter().zip(names).filter_map(|(seed, name)| Some((seed.clone(), name.ok()??))));
            advertised.iter().find(|(_, name)| *name == host).map(|(seed, _)| seed.clone())
        };
        if let (None, Some(guard)) = (&seed, &self.guard) {
            guard.check(&host.name, host.port).await.map_err(|refused| MongoError::needs_operator(refused.message))?;
        }
        self.connect(seed.as_ref().unwrap_or(host)).await
    }

    async fn connect(&self, host: &Host) -> Result<Box<Transport>, MongoError> {
        Ok(Box::new(Box::pin(connect_with(&host.name, host.port, self.access.tls()?.as_ref())).await?))
    }

    /// The address of a configured host in its replica set.
    async fn advertised_by(&self, seed: &Host) -> Option<Host> {
        // The driver would wait for a host that is down.
        self.connect(seed).await.ok()?;
        let mut options = ClientOptions::default();
        options.hosts = vec![seed.into()];
        options.direct_connection = Some(true);
        options.server_api.clone_from(&self.access.address.options.server_api);
        self.configure(&mut options);
        let admin = mongodb::Client::with_options(options).ok()?.database("admin");
        let hello = execute(admin.run_raw_command(rawdoc! { "hello": 1 })).await.ok()?;
        Host::parse(hello.get_str("me").ok()?).ok()
    }
}

/// Reads a length byte and that many bytes.
async fn field(driver: &mut TcpStream) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; driver.read_u8().await?.into()];
    driver.read_exact(&mut bytes).await?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use ottla_connect_api::config::Config;
    use ottla_env::net;
    use ottla_env::task::Runtime;

    use super::*;

    #[test]
    fn the_relay_requires_its_password_and_ends_with_the_driver() {
        Runtime::new(1).unwrap().block_on(async {
            let mut options = ClientOptions::default();
            let relay = Relay::start(Access::new(&Config::default()).unwrap(), None, &mut options).unwrap();
            for (password, is_accepted) in [("", false), (&"0".repeat(32), false), (&relay.password, true)] {
                let stream = net::connect("127.0.0.1", relay.port).await.unwrap();
                let login = [&[5, 1, 2, 1, 0, password.len() as u8], password.as_bytes()].concat();
                stream.write_all(&login).await.unwrap();
                assert_eq!(stream.read_exact(&mut [0; 4]).await.is_ok(), is_accepted);
            }
            drop(options);
            while Arc::strong_count(&relay) > 1 {
                time::sleep(Duration::from_millis(10)).await;
            }
        });
    }

    #[test]
    fn connections_beyond_the_limit_are_closed_until_another_one_ends() {
        Runtime::new(1).unwrap().block_on(async {
            let mut options = ClientOptions::default();
            let relay = Relay::start(Access::new(&Config::default()).unwrap(), None, &mut options).unwrap();
            let greet = async || {
                let stream = net::connect("127.0.0.1", relay.port).await?;
                stream.write_all(&[5, 1, 2]).await?;
                stream.read_exact(&mut [0; 2]).await?;
                io::Result::Ok(stream)
            };
            let mut open = join_all((0..MAX_CONNECTIONS).map(|_| greet())).await;
            assert!(open.iter().all(Result::is_ok) && greet().await.is_err());
            open.pop();
            time::timeout(Duration::from_secs(60), async { while greet().await.is_err() {} }).await.unwrap();
        });
    }

    #[test]
    fn the_latest_error_is_kept_when_more_servers_fail_than_are_remembered() {
        let mut failures = Failures::default();
        for number in 0..=MAX_CONNECTIONS {
            let host = Host::parse(&format!("member{number}:1")).unwrap();
            failures.add(host.clone(), MongoError::retriable("timeout"));
            failures.add(host.clone(), MongoError::needs_operator("untrusted certificate"));
            assert!(!failures.of_hosts[&host].is_retriable() && failures.of_hosts.len() <= MAX_CONNECTIONS);
        }
    }
}
