//! TCP: listeners, streams and name resolution. All methods take `&self`, so that one task can read while another
//! writes.

use std::io::{self, IoSlice};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use crate::fs::File;
use crate::platform::net as platform;
pub use crate::platform::net::{TcpListener, TcpStream};
#[doc(hidden)]
pub use crate::real::port::ReservedPort;
use crate::resolver::Lookup;
use crate::{task, time};

/// Maximum number of connections that wait in the kernel to be accepted.
pub const LISTEN_BACKLOG: i32 = 1024;

/// Time for an address to accept before [`connect`] tries the next one.
const ACCEPT: Duration = Duration::from_secs(3);

/// Age of a lookup after which [`resolve_or_last`] stops waiting for it.
const SLOW_LOOKUP_MS: i64 = 250;

/// Resolves a host name, or parses an IP address.
///
/// # Errors
/// If the name is unknown or has no address.
pub async fn resolve(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    // An IPv6 address beside a port has brackets: "[::1]".
    let host = host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(host);
    if host == "localhost" || host.parse::<IpAddr>().is_ok() {
        return look_up(host, port).await;
    }
    loop {
        if let Some(found) = result_of(shared_lookup(host), port).await {
            return found;
        }
    }
}

/// As [`resolve`], but returns the last addresses of the name and the cause if the lookup fails or is slow. Those
/// addresses may belong to another host by now.
///
/// # Errors
/// As [`resolve`], if no earlier call has resolved the name.
#[doc(hidden)]
pub async fn resolve_or_last(host: &str, port: u16) -> io::Result<(Vec<SocketAddr>, Option<io::Error>)> {
    let last = platform::resolver().last_addresses(host);
    if last.is_empty() {
        return Ok((resolve(host, port).await?, None));
    }
    let lookup = shared_lookup(host);
    let left_ms = u64::try_from(lookup.began_ms + SLOW_LOOKUP_MS - time::monotonic_ms()).unwrap_or(0);
    let cause = match time::timeout(Duration::from_millis(left_ms), result_of(lookup, port)).await {
        Ok(Some(Ok(addresses))) => return Ok((addresses, None)),
        Ok(Some(Err(error))) => error,
        Ok(None) | Err(_) => io::Error::new(io::ErrorKind::TimedOut, "the name server has not responded"),
    };
    Ok((with_port(last, port), Some(cause)))
}

/// The lookup that is in flight for a name. Starts one if necessary, which outlives its callers.
fn shared_lookup(host: &str) -> Lookup {
    let resolver = platform::resolver();
    let (lookup, sender) = resolver.join(host, time::monotonic_ms());
    if let Some(sender) = sender {
        let host = host.to_owned();
        task::spawn("name lookup", async move {
            let found = look_up(&host, 0).await.inspect(|addresses| resolver.found(&host, addresses));
            sender.send_replace(Some(found.map_err(Arc::new)));
        });
    }
    lookup
}

/// Waits for a lookup; `None` if the runtime that performed it has shut down.
async fn result_of(mut lookup: Lookup, port: u16) -> Option<io::Result<Vec<SocketAddr>>> {
    let found = lookup.outcome.wait_for(Option::is_some).await.ok()?.clone()?;
    Some(found.map(|addresses| with_port(addresses, port)).map_err(|error| io::Error::new(error.kind(), error)))
}

fn with_port(mut addresses: Vec<SocketAddr>, port: u16) -> Vec<SocketAddr> {
    addresses.iter_mut().for_each(|address| address.set_port(port));
    addresses
}

async fn look_up(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    let addresses = platform::resolve(host, port).await?;
    if addresses.is_empty() {
        return Err(io::Error::new(io::ErrorKind::NotFound, format!("{host} has no address")));
    }
    Ok(addresses)
}

/// Connects to the first address of a host that accepts. `localhost` is often `::1` and `127.0.0.1`, and a server may
/// listen on one of them.
///
/// Only the system limits the time for the last address: use [`crate::time::timeout`].
///
/// # Errors
/// Errors of [`resolve`], and that of the last address.
pub async fn connect(host: &str, port: u16) -> io::Result<TcpStream> {
    connect_to_one(&resolve(host, port).await?).await
}

async fn connect_to_one(addresses: &[SocketAddr]) -> io::Result<TcpStream> {
    let mut addresses = addresses.iter().copied().peekable();
    let mut failure = io::Error::from(io::ErrorKind::NotFound);
    while let Some(address) = addresses.next() {
        let connecting = TcpStream::connect(address);
        let connected = match addresses.peek() {
            Some(_) => time::timeout(ACCEPT, connecting).await.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())),
            None => connecting.await,
        };
        match connected {
            Ok(stream) => return Ok(stream),
            Err(error) => failure = error,
        }
    }
    Err(failure)
}

/// The name of this machine for other hosts: its fully qualified name if there is one, as in Java's
/// `InetAddress.getCanonicalHostName`. The short name of a Kubernetes pod is unknown to other pods.
pub async fn host_name() -> String {
    platform::host_name().await
}

/// The name of an address, by a reverse lookup. Blocks until the name server has answered.
#[must_use]
pub fn name_of(address: IpAddr) -> Option<String> {
    platform::name_of(address)
}

impl TcpStream {
    /// Waits for bytes and reads them. Returns their number; 0 if the peer has closed its side.
    ///
    /// # Errors
    /// Errors of the connection.
    pub async fn read(&self, buf: &mut [u8]) -> io::Result<usize> {
        loop {
            self.readable().await?;
            match self.try_read(buf) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                other => return other,
            }
        }
    }

    /// Fills `buf`.
    ///
    /// # Errors
    /// Errors of the connection, and `UnexpectedEof` if the peer closes its side first.
    pub async fn read_exact(&self, buf: &mut [u8]) -> io::Result<()> {
        let mut filled = 0;
        while filled < buf.len() {
            match self.read(&mut buf[filled..]).await? {
                0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                n => filled += n,
            }
        }
        Ok(())
    }

    /// Sends all of `buf`. If the future is dropped, a part of `buf` may have been sent.
    ///
    /// # Errors
    /// Errors of the connection.
    pub async fn write_all(&self, buf: &[u8]) -> io::Result<()> {
        let mut sent = 0;
        while sent < buf.len() {
            match self.try_write_vectored(&[IoSlice::new(&buf[sent..])]) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(n) => sent += n,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => self.writable().await?,
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Sends `len` bytes of a file from `offset`; see [`TcpStream::try_send_file`].
    ///
    /// # Errors
    /// Errors of the connection and of the file; `UnexpectedEof` if the file is too short.
    pub async fn send_file_all(&self, file: &File, offset: u64, len: u64) -> io::Result<()> {
        let mut sent = 0;
        while sent < len {
            let piece = usize::try_from(len - sent).unwrap_or(usize::MAX);
            match self.try_send_file(file, offset + sent, piece) {
                Ok(n) => sent += n as u64,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => self.writable().await?,
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
