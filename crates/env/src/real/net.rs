//! TCP of the operating system, with tokio's reactor, and sendfile where available.

use std::io::{self, IoSlice};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use bytes::BufMut;
#[cfg(target_os = "linux")]
use nix::sys::socket::sockopt::SetStruct;
#[cfg(target_os = "linux")]
use rustix::io::Errno;
use socket2::{Domain, Protocol, SockRef, Socket, TcpKeepalive, Type};
use tokio::io::Interest;

use super::fs::File;
use crate::net::LISTEN_BACKLOG;
use crate::resolver::Resolver;
use crate::share::{self, Place};

/// SO_RCVLOWAT. Neither rustix nor socket2 knows it.
#[cfg(target_os = "linux")]
#[derive(Clone, Copy)]
struct ReceiveLowWaterMark;

#[cfg(target_os = "linux")]
nix::setsockopt_impl!(ReceiveLowWaterMark, libc::SOL_SOCKET, libc::SO_RCVLOWAT, i32, SetStruct<'_, i32>);

/// SO_RCVLOWAT of a new socket: every byte wakes the reader.
const NO_LOW_WATER_MARK: usize = 1;

/// Interval of the checks in [`TcpStream::peer_closed`] on systems where unread bytes hide the end of the stream.
#[cfg(not(target_os = "linux"))]
const PEER_CLOSED_PERIOD: Duration = Duration::from_secs(1);

/// Maximum time of the lookups in [`host_name`].
const HOST_NAME_PATIENCE: Duration = Duration::from_secs(10);

pub(crate) async fn host_name() -> String {
    let short = rustix::system::uname().nodename().to_string_lossy().into_owned();
    let host = short.clone();
    let lookup = crate::task::blocking("host name", move || canonical_name(&host));
    match crate::time::timeout(HOST_NAME_PATIENCE, lookup).await {
        Ok(Some(name)) => name,
        Ok(None) | Err(crate::time::Elapsed) => short,
    }
}

pub(crate) fn name_of(address: IpAddr) -> Option<String> {
    // Without a name, the lookup returns the address.
    dns_lookup::lookup_addr(&address).ok().filter(|name| name.parse::<IpAddr>().is_err())
}

/// The name of the host's first address, by a reverse lookup; else the canonical name of its forward lookup.
fn canonical_name(host: &str) -> Option<String> {
    /// `AI_CANONNAME` of Linux, the BSDs and macOS.
    const WITH_CANONICAL_NAME: i32 = 2;
    let hints = dns_lookup::AddrInfoHints { flags: WITH_CANONICAL_NAME, ..dns_lookup::AddrInfoHints::default() };
    let first = dns_lookup::getaddrinfo(Some(host), None, Some(hints)).ok()?.find_map(Result::ok)?;
    let address = first.sockaddr.ip();
    // As in Java, the name must resolve to the address.
    let is_valid = |name: &String| dns_lookup::lookup_host(name).is_ok_and(|mut all| all.any(|a| a == address));
    let reverse = dns_lookup::lookup_addr(&address).ok().filter(|name| is_remote(name) && is_valid(name));
    reverse.or(first.canonname.filter(|name| is_remote(name)))
}

/// Whether other hosts may know the name: some systems map the host name to 127.0.0.1, whose name is `localhost`.
fn is_remote(name: &str) -> bool {
    !name.is_empty() && name.split('.').next() != Some("localhost")
}

pub(crate) fn resolver() -> Arc<Resolver> {
    static RESOLVER: LazyLock<Arc<Resolver>> = LazyLock::new(Arc::default);
    Arc::clone(&RESOLVER)
}

pub(crate) async fn resolve(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    match tokio::net::lookup_host((host, port)).await {
        // The module `myhostname` of the C library answers this on some systems, and a static binary cannot load it.
        Err(_) if rustix::system::uname().nodename().to_bytes() == host.as_bytes() => {
            Ok(vec![(Ipv4Addr::LOCALHOST, port).into()])
        }
        found => Ok(found?.collect()),
    }
}

/// A bound socket that accepts connections.
#[derive(Debug)]
pub struct TcpListener(tokio::net::TcpListener);

impl TcpListener {
    /// Binds and listens with SO_REUSEADDR, so that a restart need not wait for old connections, and a backlog of
    /// [`LISTEN_BACKLOG`]. Port 0 selects a free port. `[::]` also accepts IPv4.
    ///
    /// # Errors
    /// Errors of bind(2), with the address.
    pub async fn bind(addr: SocketAddr) -> io::Result<Self> {
        Self::bind_with_receive_buffer(addr, None).await
    }

    /// As [`Self::bind`], and sets the size of the receive buffer that each connection inherits. `None` lets the system
    /// tune it.
    ///
    /// # Errors
    /// As [`Self::bind`].
    #[doc(hidden)]
    pub async fn bind_with_receive_buffer(addr: SocketAddr, size: Option<usize>) -> io::Result<Self> {
        let named = |error: io::Error| io::Error::new(error.kind(), format!("cannot listen on {addr}: {error}"));
        Self::bind_now(addr, size).map_err(named)
    }

    fn bind_now(addr: SocketAddr, receive_buffer: Option<usize>) -> io::Result<Self> {
        let socket = Socket::new(Domain::for_address(addr), Type::STREAM, Some(Protocol::TCP))?;
        socket.set_nonblocking(true)?;
        socket.set_reuse_address(true)?;
        if addr.is_ipv6() {
            socket.set_only_v6(false)?;
        }
        if let Some(size) = receive_buffer {
            // Linux rounds a size to its limits. Other systems may refuse it, and then keep their default.
            let _ = socket.set_recv_buffer_size(size);
        }
        socket.bind(&addr.into())?;
        socket.listen(LISTEN_BACKLOG)?;
        tokio::net::TcpListener::from_std(socket.into()).map(Self)
    }

    /// Accepts a connection, with TCP_NODELAY and SO_KEEPALIVE. Returns it with the peer's address.
    ///
    /// # Errors
    /// Errors of accept(2). A lack of file descriptors is temporary: wait and retry.
    pub async fn accept(&self) -> io::Result<(TcpStream, SocketAddr)> {
        let (stream, peer) = self.0.accept().await?;
        stream.set_nodelay(true)?;
        SockRef::from(&stream).set_keepalive(true)?;
        Ok((TcpStream::new(stream, None), peer))
    }

    /// The bound address, with the port that the system selected.
    ///
    /// # Errors
    /// Errors of getsockname(2).
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.0.local_addr()
    }
}

/// A TCP connection. Dropping it closes it.
#[derive(Debug)]
pub struct TcpStream {
    socket: tokio::net::TcpStream,
    /// SO_RCVLOWAT of the socket.
    low_water_mark: AtomicUsize,
    /// A connection that this side opened counts in the share of its server.
    _place: Place,
}

impl TcpStream {
    fn new(socket: tokio::net::TcpStream, place: Place) -> Self {
        // With exponential backoff, a request that is lost in an outage of 1.5 s may arrive only after 3 s. This option
        // keeps the first six retransmissions evenly spaced while at most three packets are in flight. Some sandboxed
        // kernels lack it, and the connection works without it.
        #[cfg(target_os = "linux")]
        let _ = SockRef::from(&socket).set_tcp_thin_linear_timeouts(true);
        Self { socket, low_water_mark: AtomicUsize::new(NO_LOW_WATER_MARK), _place: place }
    }

    /// Connects, with TCP_NODELAY.
    ///
    /// # Errors
    /// Errors of connect(2), with the address, and `QuotaExceeded` if the [`Share`](crate::share::Share) of the caller
    /// has no place for a connection. Only the system limits the time: use [`crate::time::timeout`].
    pub async fn connect(addr: SocketAddr) -> io::Result<Self> {
        let named = |error: io::Error| io::Error::new(error.kind(), format!("cannot connect to {addr}: {error}"));
        let place = share::connection().map_err(named)?;
        let stream = tokio::net::TcpStream::connect(addr).await.map_err(named)?;
        stream.set_nodelay(true)?;
        Ok(Self::new(stream, place))
    }

    /// The peer's address.
    ///
    /// # Errors
    /// If the connection is closed.
    pub fn peer_addr(&self) -> io::Result<SocketAddr> {
        self.socket.peer_addr()
    }

    /// The local address.
    ///
    /// # Errors
    /// Errors of getsockname(2).
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
    }

    /// Waits until a read may succeed: for bytes, the end of the stream or an error. Cancel-safe.
    ///
    /// # Errors
    /// If the runtime is shutting down.
    pub async fn readable(&self) -> io::Result<()> {
        self.socket.readable().await
    }

    /// A cheaper [`Self::readable`] for a stream with one reader. It wakes only the task that polled it last.
    #[doc(hidden)]
    #[inline]
    pub fn readable_by_one(&self) -> impl Future<Output = io::Result<()>> {
        std::future::poll_fn(move |cx| self.socket.poll_read_ready(cx))
    }

    /// Waits until the peer has closed its side or the connection has failed. Reads nothing, and ignores bytes that
    /// nobody has read yet. Cancel-safe.
    ///
    /// # Errors
    /// If the runtime is shutting down.
    pub async fn peer_closed(&self) -> io::Result<()> {
        // tokio registers no interest in urgent data, so only the end of the stream makes this ready.
        #[cfg(target_os = "linux")]
        self.socket.ready(Interest::PRIORITY).await?;
        #[cfg(not(target_os = "linux"))]
        while !self.socket.ready(Interest::READABLE).await?.is_read_closed() {
            crate::time::sleep(PEER_CLOSED_PERIOD).await;
        }
        Ok(())
    }

    /// Waits until a write may succeed. Cancel-safe.
    ///
    /// # Errors
    /// If the runtime is shutting down.
    pub async fn writable(&self) -> io::Result<()> {
        self.socket.writable().await
    }

    /// Reads available bytes, at most `buf.len()`. Returns 0 if the peer has closed its side.
    ///
    /// # Errors
    /// `WouldBlock` if there are no bytes yet; errors of the connection.
    pub fn try_read(&self, buf: &mut [u8]) -> io::Result<usize> {
        self.read_once(buf.len(), || self.socket.try_read(buf))
    }

    /// Calls `read`, which has space for `room` bytes. A read of fewer bytes has emptied the socket, so the next one
    /// waits for the reactor and needs no system call to find nothing (epoll(7), "Questions and answers", 9).
    fn read_once(&self, room: usize, read: impl FnOnce() -> io::Result<usize>) -> io::Result<usize> {
        // Bytes below a low-water mark are announced by no event, and before Linux 4.18 not when the mark falls either.
        let is_announced = self.low_water_mark.load(Ordering::Relaxed) == NO_LOW_WATER_MARK;
        let mut got = None;
        // tokio forgets that the socket is readable after `WouldBlock`, unless more bytes were announced since the call
        // began. The end of the stream is never forgotten.
        let outcome = self.socket.try_io(Interest::READABLE, || match read() {
            Ok(bytes) if cfg!(target_os = "linux") && is_announced && 0 < bytes && bytes < room => {
                got = Some(bytes);
                Err(io::ErrorKind::WouldBlock.into())
            }
            other => other,
        });
        got.map_or(outcome, Ok)
    }

    /// Appends available bytes to `buf`, at most `max`, and grows it as needed. Returns 0 if the peer has closed its
    /// side or `max` is 0.
    ///
    /// # Errors
    /// `WouldBlock` if there are no bytes yet; errors of the connection.
    pub fn try_read_vec(&self, buf: &mut Vec<u8>, max: usize) -> io::Result<usize> {
        buf.reserve(max);
        self.try_read_buf(&mut buf.limit(max))
    }

    /// Reads available bytes into the unused capacity of `buf`, without zeroing it first. Returns 0 if the peer has
    /// closed its side or `buf` is full.
    ///
    /// # Errors
    /// `WouldBlock` if there are no bytes yet; errors of the connection.
    pub fn try_read_buf<B: BufMut>(&self, buf: &mut B) -> io::Result<usize> {
        let room = buf.chunk_mut().len();
        self.read_once(room, || self.socket.try_read_buf(buf))
    }

    /// Sends as many bytes of `bufs` as the socket accepts. Returns their number.
    ///
    /// # Errors
    /// `WouldBlock` if the socket buffer is full; errors of the connection.
    pub fn try_write_vectored(&self, bufs: &[IoSlice<'_>]) -> io::Result<usize> {
        match bufs {
            // Unlike writev(2), send(2) bypasses the file system layer of the kernel.
            [only] => self.socket.try_write(only),
            _ => self.socket.try_write_vectored(bufs),
        }
    }

    /// Sends up to `len` bytes of a file from `offset` on, without a copy where the system can. Blocks the thread while
    /// pages are read that are not cached: see [`File::is_cached`].
    ///
    /// # Errors
    /// `WouldBlock` if the socket buffer is full; `UnexpectedEof` if the file ends at `offset`; errors of the
    /// connection and of the file.
    pub fn try_send_file(&self, file: &File, offset: u64, len: usize) -> io::Result<usize> {
        let sent = self.socket.try_io(Interest::WRITABLE, || self.send_file_now(file, offset, len))?;
        if sent == 0 && len > 0 {
            let what = format!("{} ends before {offset}", file.path().display());
            return Err(io::Error::new(io::ErrorKind::UnexpectedEof, what));
        }
        Ok(sent)
    }

    fn send_file_now(&self, file: &File, offset: u64, len: usize) -> io::Result<usize> {
        #[cfg(target_os = "linux")]
        {
            let mut position = offset;
            match super::watchdog::watched(|| rustix::fs::sendfile(&self.socket, file, Some(&mut position), len)) {
                // The file system does not support sendfile(2).
                Err(Errno::INVAL | Errno::NOSYS) => {}
                sent => return Ok(sent?),
            }
        }
        self.copy_file_now(file, offset, len)
    }

    fn copy_file_now(&self, file: &File, offset: u64, len: usize) -> io::Result<usize> {
        /// Maximum bytes of one copy: the usual size of a socket buffer.
        const PIECE: usize = 64 * 1024;
        let mut piece = vec![0; len.min(PIECE)];
        let got = file.read_at(&mut piece, offset)?;
        Ok(rustix::io::write(&self.socket, &piece[..got])?)
    }

    /// Enables TCP keepalive: probes after `idle`, then every `interval`; closes the connection after `probes` without
    /// an answer.
    ///
    /// # Errors
    /// Errors of setsockopt(2).
    pub fn set_keepalive(&self, idle: Duration, interval: Duration, probes: u32) -> io::Result<()> {
        let keepalive = TcpKeepalive::new().with_time(idle).with_interval(interval).with_retries(probes);
        SockRef::from(&self.socket).set_tcp_keepalive(&keepalive)
    }

    /// Sets the sizes of the socket buffers; the system rounds and limits them. `None` keeps the system's default, as
    /// -1 does in Kafka.
    ///
    /// The handshake limits the receive window. On Linux 6.1, a larger receive buffer that is set afterward disables
    /// automatic tuning, and leaves the window at 64 KB.
    ///
    /// # Errors
    /// Errors of setsockopt(2).
    pub fn set_buffer_sizes(&self, send: Option<usize>, receive: Option<usize>) -> io::Result<()> {
        let socket = SockRef::from(&self.socket);
        if let Some(size) = send {
            socket.set_send_buffer_size(size)?;
        }
        receive.map_or(Ok(()), |size| socket.set_recv_buffer_size(size))
    }

    /// Sets how many bytes must have arrived before the socket wakes its reader (SO_RCVLOWAT). The end of the stream
    /// and a full buffer always wake it. On a system without the option every byte does.
    ///
    /// # Errors
    /// Errors of setsockopt(2) that leave an earlier mark in place.
    pub fn set_low_water_mark(&self, bytes: usize) -> io::Result<()> {
        let current = self.low_water_mark.load(Ordering::Relaxed);
        if current == bytes {
            return Ok(());
        }
        #[cfg(target_os = "linux")]
        match nix::sys::socket::setsockopt(&self.socket, ReceiveLowWaterMark, &i32::try_from(bytes).unwrap_or(i32::MAX))
        {
            Ok(()) => self.low_water_mark.store(bytes, Ordering::Relaxed),
            Err(_) if current == NO_LOW_WATER_MARK => {}
            Err(error) => return Err(error.into()),
        }
        Ok(())
    }

    /// Holds back partial packets (TCP_CORK) until it is disabled again. A response that needs several writes then uses
    /// as few packets as possible, and wakes its reader once. No effect on systems without this option.
    ///
    /// # Errors
    /// Errors of setsockopt(2).
    pub fn hold_packets(&self, hold: bool) -> io::Result<()> {
        #[cfg(target_os = "linux")]
        rustix::net::sockopt::set_tcp_cork(&self.socket, hold)?;
        #[cfg(not(target_os = "linux"))]
        let _ = hold;
        Ok(())
    }

    /// Closes the write side. Reading remains possible.
    ///
    /// # Errors
    /// If the connection is closed.
    pub fn shut_down_write(&self) -> io::Result<()> {
        SockRef::from(&self.socket).shutdown(std::net::Shutdown::Write)
    }
}

#[cfg(test)]
mod tests {
    use std::future::Future;
    use std::io::{Read, Write};
    use std::pin::pin;
    use std::task::{Context, Waker};

    use super::*;

    #[cfg(target_os = "linux")]
    #[test]
    fn a_short_read_needs_no_second_one_to_find_the_socket_empty() {
        // A reactor on another thread could deliver a late event between a read and its assertion.
        let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build().expect("a runtime");
        runtime.block_on(async {
            let listener = TcpListener::bind(([127, 0, 0, 1], 0).into()).await.expect("bound");
            let mut client = std::net::TcpStream::connect(listener.local_addr().expect("known")).expect("connected");
            client.write_all(b"01234").expect("sent");
            let (server, _) = listener.accept().await.expect("accepted");
            let is_readable = || pin!(server.readable()).poll(&mut Context::from_waker(Waker::noop())).is_ready();
            let mut buf = [0; 5];
            server.readable().await.expect("readable");
            assert_eq!(server.try_read(&mut buf[..3]).expect("read"), 3);
            assert!(is_readable(), "a full buffer may leave bytes behind");
            assert_eq!(server.try_read(&mut buf).expect("read"), 2);
            assert!(!is_readable());
            client.write_all(b"567").expect("sent");
            server.readable().await.expect("readable");
            let mut bytes = Vec::new();
            assert_eq!(server.try_read_vec(&mut bytes, 100).expect("read"), 3);
            assert_eq!(bytes, b"567");
            assert!(!is_readable());
            drop(client);
            server.readable().await.expect("readable");
            assert_eq!(server.try_read(&mut buf).expect("the end"), 0);
            assert!(is_readable(), "the end of the stream stays");
        });
    }

    /// A connection has the buffer from its handshake on only if it inherits it from the listening socket.
    #[test]
    fn connections_inherit_the_receive_buffer_of_their_listener() {
        let runtime = crate::real::task::Runtime::new(1).expect("a runtime");
        runtime.block_on(async {
            for size in [40_000, 150_000] {
                let address = ([127, 0, 0, 1], 0).into();
                let listener = TcpListener::bind_with_receive_buffer(address, Some(size)).await.expect("bound");
                let _client = std::net::TcpStream::connect(listener.local_addr().expect("known")).expect("connected");
                let (server, _) = listener.accept().await.expect("accepted");
                let of_listener = SockRef::from(&listener.0).recv_buffer_size().expect("known");
                let of_connection = SockRef::from(&server.socket).recv_buffer_size().expect("known");
                // Linux doubles the size, and macOS rounds that of a connection to whole packets.
                assert!((size..=2 * size).contains(&of_listener), "{of_listener} for {size}");
                assert!((size..=2 * size).contains(&of_connection), "{of_connection} for {size}");
            }
        });
    }

    #[test]
    fn a_file_is_copied_where_sendfile_is_not_supported() {
        let runtime = crate::real::task::Runtime::new(1).expect("a runtime");
        runtime.block_on(async {
            let dir = tempfile::tempdir().expect("a temporary directory");
            let file = File::create(dir.path().join("log")).expect("created");
            file.write_all_at(b"0123456789", 0).expect("written");
            let listener = TcpListener::bind(([127, 0, 0, 1], 0).into()).await.expect("bound");
            let mut client = std::net::TcpStream::connect(listener.local_addr().expect("known")).expect("connected");
            let (server, _) = listener.accept().await.expect("accepted");
            assert_eq!(server.copy_file_now(&file, 2, 5).expect("sent"), 5);
            assert_eq!(server.copy_file_now(&file, 9, 5).expect("sent"), 1);
            let mut received = [0; 6];
            client.read_exact(&mut received).expect("received");
            assert_eq!(&received, b"234569");
        });
    }

    #[test]
    fn localhost_is_no_name_for_other_hosts() {
        assert!(["broker-0.kafka.default.svc.cluster.local", "pluto", "localhost-7"].into_iter().all(is_remote));
        assert!(!["localhost", "localhost.localdomain", ""].into_iter().any(is_remote));
    }
}
