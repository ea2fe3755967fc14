//! The functions of `crate::net` on the simulated network.

use std::io::{self, IoSlice};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::task::{Poll, Waker};
use std::time::Duration;

use super::context::Context;
use super::fs::File;
use super::host::address_of;
use super::network::{Refused, WINDOW, Waits};
use super::time::sleep;
use super::world::{State, World};
use crate::net::LISTEN_BACKLOG;
use crate::resolver::Resolver;

/// Number of connection attempts over a cut link.
const CONNECT_PATIENCE: u32 = 60;
const CONNECT_RETRY: Duration = Duration::from_secs(1);
/// Duration of a lookup that no name server answers.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) fn resolver() -> Arc<Resolver> {
    Context::current().with_host(|host, _| Arc::clone(&host.resolver))
}

pub(crate) async fn host_name() -> String {
    Context::current().with_host(|host, _| host.name.clone())
}

/// Resolves host names, addresses and `localhost`.
pub(crate) async fn resolve(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    sleep(Duration::from_micros(200)).await;
    if let Ok(address) = host.parse::<IpAddr>() {
        return Ok(vec![SocketAddr::new(address, port)]);
    }
    if host == "localhost" {
        return Ok(vec![SocketAddr::from(([127, 0, 0, 1], port))]);
    }
    if Context::current().with_host(|own, _| own.is_dns_down && own.name != host) {
        sleep(LOOKUP_TIMEOUT).await;
        return Err(io::Error::other("temporary failure in name resolution"));
    }
    let record = Context::current().with_host(|own, _| own.dns_records.get(host).copied());
    let world = Context::current().world;
    let index = record.or_else(|| world.state.lock().hosts.iter().position(|known| known.name == host));
    Ok(index.map(|index| SocketAddr::new(address_of(index), port)).into_iter().collect())
}

/// A listening port of a simulated host.
#[derive(Debug)]
pub struct TcpListener {
    context: Context,
    address: SocketAddr,
}

impl TcpListener {
    /// Binds and listens. Port 0 selects a free port.
    ///
    /// # Errors
    /// `AddrInUse`; `AddrNotAvailable` for another host's address.
    pub async fn bind(addr: SocketAddr) -> io::Result<Self> {
        let named = |kind: io::ErrorKind| io::Error::new(kind, format!("cannot listen on {addr}: {kind}"));
        let context = Context::current();
        let own = addr.ip().is_unspecified() || addr.ip().is_loopback() || addr.ip() == address_of(context.host);
        if !own {
            return Err(named(io::ErrorKind::AddrNotAvailable));
        }
        let port = context.world.state.lock().network.listen(context.host, addr.port());
        let port = port.ok_or_else(|| named(io::ErrorKind::AddrInUse))?;
        Ok(Self { context, address: SocketAddr::new(addr.ip(), port) })
    }

    /// Accepts a connection. Returns it with the peer's address.
    ///
    /// # Errors
    /// If the host has died.
    pub async fn accept(&self) -> io::Result<(TcpStream, SocketAddr)> {
        let host = self.context.host;
        let connection = std::future::poll_fn(|cx| {
            let state = &mut *self.context.world.state.lock();
            let Some(listener) = state.network.listener(host, self.address.port()) else {
                return Poll::Ready(Err(io::ErrorKind::NotConnected.into()));
            };
            if let Some(connection) = listener.waiting.pop_front() {
                return Poll::Ready(io::Result::Ok(connection));
            }
            listener.wakers.push(cx.waker().clone());
            Poll::Pending
        })
        .await?;
        let stream = TcpStream { world: Arc::clone(&self.context.world), connection, side: 1 };
        let peer = stream.peer_addr()?;
        Ok((stream, peer))
    }

    /// The bound address.
    ///
    /// # Errors
    /// None.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.address)
    }
}

impl Drop for TcpListener {
    fn drop(&mut self) {
        let wakers = {
            let state = &mut *self.context.world.state.lock();
            // The port may belong to a new incarnation of the host.
            if state.hosts[self.context.host].life != self.context.life {
                return;
            }
            state.network.stop_listening(self.context.host, self.address.port())
        };
        wakers.into_iter().for_each(Waker::wake);
    }
}

/// One end of a simulated connection. Dropping it closes it.
#[derive(Debug)]
pub struct TcpStream {
    world: Arc<World>,
    connection: u64,
    side: usize,
}

impl TcpStream {
    /// Connects.
    ///
    /// # Errors
    /// `ConnectionRefused` without a listener; `TimedOut` if the link stays cut.
    pub async fn connect(addr: SocketAddr) -> io::Result<Self> {
        let named = |kind: io::ErrorKind| io::Error::new(kind, format!("cannot connect to {addr}: {kind}"));
        let context = Context::current();
        let world = context.world;
        for _ in 0..CONNECT_PATIENCE {
            let (target, latency, cut) = {
                let state = &mut *world.state.lock();
                let target = if addr.ip().is_loopback() {
                    Some(context.host)
                } else {
                    (0..state.hosts.len()).find(|&index| address_of(index) == addr.ip())
                };
                let target = target.ok_or_else(|| named(io::ErrorKind::HostUnreachable))?;
                let there = state.network.link(context.host, target);
                let back = state.network.link(target, context.host);
                (target, there.max_latency_ns + back.max_latency_ns, there.cut || back.cut)
            };
            if cut {
                sleep(CONNECT_RETRY).await;
                continue;
            }
            sleep(Duration::from_nanos(latency)).await;
            if world.state.lock().network.refused.contains(&(context.host, target, addr.port())) {
                return Err(named(io::ErrorKind::ConnectionRefused));
            }
            let (connection, wakers) = establish(&mut world.state.lock(), context.host, target, addr).map_err(named)?;
            wakers.into_iter().for_each(Waker::wake);
            return Ok(Self { world, connection, side: 0 });
        }
        Err(named(io::ErrorKind::TimedOut))
    }

    /// The peer's address.
    ///
    /// # Errors
    /// If the connection is closed.
    pub fn peer_addr(&self) -> io::Result<SocketAddr> {
        self.address(1 - self.side)
    }

    /// The local address.
    ///
    /// # Errors
    /// If the connection is closed.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.address(self.side)
    }

    fn address(&self, side: usize) -> io::Result<SocketAddr> {
        let state = self.world.state.lock();
        let end = state.network.end(self.connection, side);
        end.map(|end| end.address).ok_or_else(|| io::ErrorKind::NotConnected.into())
    }

    /// Waits until a read may succeed: for bytes, the end of the stream or an error.
    ///
    /// # Errors
    /// None.
    pub async fn readable(&self) -> io::Result<()> {
        self.wait(|state| state.network.waits_to_read(self.connection, self.side, state.now_ns)).await
    }

    /// Waits until the peer has closed its side or the connection has failed. Reads nothing.
    ///
    /// # Errors
    /// None.
    pub async fn peer_closed(&self) -> io::Result<()> {
        self.wait(|state| state.network.waits_for_end(self.connection, self.side, state.now_ns)).await
    }

    /// Waits until a write may succeed.
    ///
    /// # Errors
    /// None.
    pub async fn writable(&self) -> io::Result<()> {
        self.wait(|state| state.network.waits_to_write(self.connection, self.side)).await
    }

    async fn wait(&self, look: impl Fn(&State) -> Waits) -> io::Result<()> {
        std::future::poll_fn(|cx| {
            let state = &mut *self.world.state.lock();
            match look(state) {
                Waits::No => return Poll::Ready(Ok(())),
                Waits::Until(at_ns) => {
                    state.next_timer += 1;
                    state.timers.insert((at_ns, state.next_timer), cx.waker().clone());
                }
                Waits::Forever => {}
            }
            state.network.wait_at(self.connection, self.side, cx.waker().clone());
            Poll::Pending
        })
        .await
    }

    /// Reads available bytes, at most `buf.len()`. Returns 0 if the peer has closed its side.
    ///
    /// # Errors
    /// `WouldBlock` if there are no bytes yet; `ConnectionReset`.
    pub fn try_read(&self, buf: &mut [u8]) -> io::Result<usize> {
        let (max, mut at) = (buf.len(), 0);
        self.read_with(max, |bytes| {
            buf[at..at + bytes.len()].copy_from_slice(bytes);
            at += bytes.len();
        })
    }

    /// Appends available bytes to `buf`, at most `max`. Returns 0 if the peer has closed its side or `max` is 0.
    ///
    /// # Errors
    /// As [`TcpStream::try_read`].
    pub fn try_read_vec(&self, buf: &mut Vec<u8>, max: usize) -> io::Result<usize> {
        self.read_with(max, |bytes| buf.extend_from_slice(bytes))
    }

    /// Reads available bytes into the unused capacity of `buf`. Returns 0 if the peer has closed its side or `buf` is
    /// full.
    ///
    /// # Errors
    /// As [`TcpStream::try_read`].
    pub fn try_read_buf<B: bytes::BufMut>(&self, buf: &mut B) -> io::Result<usize> {
        // A Vec grows on demand, so use the length of its next chunk.
        self.read_with(buf.chunk_mut().len(), |bytes| buf.put_slice(bytes))
    }

    fn read_with(&self, max: usize, take: impl FnMut(&[u8])) -> io::Result<usize> {
        let (got, wakers) = {
            let state = &mut *self.world.state.lock();
            let outcome = state.network.read(self.connection, self.side, max, state.now_ns, take);
            state.note(format_args!("receive {} {}", self.connection, summary(&outcome)));
            outcome.map_err(to_error)?
        };
        wakers.into_iter().for_each(Waker::wake);
        Ok(got)
    }

    /// Sends as many bytes of `bufs` as the socket accepts. Returns their number.
    ///
    /// # Errors
    /// `WouldBlock` if the socket buffer is full; `ConnectionReset`, `BrokenPipe`.
    pub fn try_write_vectored(&self, bufs: &[IoSlice<'_>]) -> io::Result<usize> {
        // One byte more than the window takes shows that the write is short.
        let mut bytes = Vec::new();
        for buf in bufs {
            bytes.extend_from_slice(&buf[..buf.len().min(WINDOW + 1 - bytes.len())]);
        }
        let (sent, wakers) = {
            let state = &mut *self.world.state.lock();
            let outcome = state.network.write(self.connection, self.side, &bytes, state.now_ns, &mut state.rng);
            if let (Ok((sent, _)), Some(end)) = (&outcome, state.network.end(self.connection, self.side)) {
                let usage = &mut state.hosts[end.host].usage;
                usage.messages += u64::from(*sent == bytes.len());
                usage.sent_bytes += *sent as u64;
            }
            state.note(format_args!("send {} {}", self.connection, summary(&outcome)));
            outcome.map_err(to_error)?
        };
        wakers.into_iter().for_each(Waker::wake);
        Ok(sent)
    }

    /// Sends up to `len` bytes of a file from `offset` on.
    ///
    /// # Errors
    /// `UnexpectedEof` if the file ends at `offset`; otherwise as [`TcpStream::try_write_vectored`] and reading.
    pub fn try_send_file(&self, file: &File, offset: u64, len: usize) -> io::Result<usize> {
        /// Maximum bytes of one write.
        const PIECE: usize = 64 * 1024;
        let mut piece = vec![0; len.min(PIECE)];
        let got = file.read_at(&mut piece, offset)?;
        if got == 0 && len > 0 {
            let what = format!("{} ends before {offset}", file.path().display());
            return Err(io::Error::new(io::ErrorKind::UnexpectedEof, what));
        }
        self.try_write_vectored(&[IoSlice::new(&piece[..got])])
    }

    /// No effect: simulated connections need no keepalive.
    ///
    /// # Errors
    /// None.
    pub fn set_keepalive(&self, _idle: Duration, _interval: Duration, _probes: u32) -> io::Result<()> {
        Ok(())
    }

    /// No effect: the window is fixed.
    ///
    /// # Errors
    /// None.
    pub fn set_buffer_sizes(&self, _send: Option<usize>, _receive: Option<usize>) -> io::Result<()> {
        Ok(())
    }

    /// No effect: every byte wakes the reader.
    ///
    /// # Errors
    /// None.
    pub fn set_low_water_mark(&self, _bytes: usize) -> io::Result<()> {
        Ok(())
    }

    /// No effect: there are no packets.
    ///
    /// # Errors
    /// None.
    pub fn hold_packets(&self, _hold: bool) -> io::Result<()> {
        Ok(())
    }

    /// Closes the write side. Reading remains possible.
    ///
    /// # Errors
    /// None.
    pub fn shut_down_write(&self) -> io::Result<()> {
        let wakers = {
            let state = &mut *self.world.state.lock();
            state.network.finish(self.connection, self.side, state.now_ns, &mut state.rng)
        };
        wakers.into_iter().for_each(Waker::wake);
        Ok(())
    }
}

impl Drop for TcpStream {
    fn drop(&mut self) {
        let wakers = {
            let state = &mut *self.world.state.lock();
            let mut wakers = state.network.finish(self.connection, self.side, state.now_ns, &mut state.rng);
            wakers.append(&mut state.network.close(self.connection, self.side, false));
            wakers
        };
        wakers.into_iter().for_each(Waker::wake);
    }
}

/// Establishes a connection, if there is a listener with room for it.
fn establish(state: &mut State, from: usize, to: usize, addr: SocketAddr) -> Result<(u64, Vec<Waker>), io::ErrorKind> {
    let own = if addr.ip().is_loopback() { addr.ip() } else { address_of(from) };
    let own = SocketAddr::new(own, state.network.free_port());
    let backlog = LISTEN_BACKLOG as usize;
    let room = state.network.listener(to, addr.port()).map(|listener| listener.waiting.len() < backlog);
    if room != Some(true) {
        return Err(io::ErrorKind::ConnectionRefused);
    }
    let connection = state.network.connect((from, own), (to, addr));
    state.note(format_args!("connect {connection} {own} to {addr}"));
    let listener = state.network.listener(to, addr.port()).ok_or(io::ErrorKind::ConnectionRefused)?;
    listener.waiting.push_back(connection);
    Ok((connection, std::mem::take(&mut listener.wakers)))
}

fn summary<T>(outcome: &Result<(usize, T), Refused>) -> impl std::fmt::Display {
    match outcome {
        Ok((bytes, _)) => format!("{bytes} bytes"),
        Err(refused) => format!("{refused:?}"),
    }
}

fn to_error(refused: Refused) -> io::Error {
    let kind = match refused {
        Refused::WouldBlock => io::ErrorKind::WouldBlock,
        Refused::Reset => io::ErrorKind::ConnectionReset,
        Refused::BrokenPipe => io::ErrorKind::BrokenPipe,
    };
    kind.into()
}
