//! [`Listening`]: bound addresses, before and while a server has them.

use std::fmt;
use std::future::poll_fn;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::task::Poll;

use ottla_audit::AuditLog;
use ottla_env::net::{TcpListener, TcpStream};
use ottla_env::random;
use ottla_env::task::{self, AbortOnDrop};
use ottla_security::Secret;

use crate::admission::{Gate, Users};
use crate::budget::Budget;
use crate::caller::OWN_USER;
use crate::config::{OtherListener, Sockets};
use crate::hosts::Hosts;
use crate::tls::Tls;

/// Bound addresses, before and while a server has them.
#[derive(Debug)]
pub struct Listening {
    pub(crate) addresses: Addresses,
    pub(crate) sockets: Vec<Socket>,
    pub(crate) tls: Option<Arc<Tls>>,
    /// Reloads the keystore, also while a server that starts on demand has not started.
    pub(crate) reloading: Option<AbortOnDrop>,
    pub(crate) hosts: Hosts,
    pub(crate) budget: Arc<Budget>,
    pub(crate) audit: AuditLog,
}

/// Where a server is reached.
#[derive(Debug, Clone)]
pub(crate) struct Addresses {
    pub(crate) first: SocketAddr,
    /// Those of all listeners for others.
    pub(crate) bound: Vec<Bound>,
    /// That of the listener for another protocol.
    pub(crate) other: Option<SocketAddr>,
    /// For clients in this process, with user and password.
    pub(crate) own_url: Secret,
}

/// The address of a listener.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bound {
    /// Whether it has TLS.
    pub is_secure: bool,
    /// Its address.
    pub address: SocketAddr,
}

impl fmt::Display for Bound {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}://{}", if self.is_secure { "https" } else { "http" }, self.address)
    }
}

/// The URLs of listeners, for people.
pub(crate) fn urls(bound: &[Bound]) -> String {
    bound.iter().map(Bound::to_string).collect::<Vec<_>>().join(", ")
}

/// The socket of a listener.
#[derive(Debug)]
pub(crate) struct Socket {
    pub(crate) bound: Bound,
    /// Who may send requests.
    pub(crate) users: Option<Arc<Users>>,
    pub(crate) gate: Option<Gate>,
    pub(crate) is_http: bool,
    listener: TcpListener,
    /// A connection that [`Listening::connected`] has seen.
    first: Option<(TcpStream, SocketAddr)>,
}

impl Listening {
    /// Binds the listeners, each to the first of its addresses that the system has.
    ///
    /// # Errors
    /// When an address cannot be bound.
    pub async fn bind(listen: impl Into<Sockets>) -> io::Result<Self> {
        let Sockets { listeners, other, tls, users, gate, has_own, hosts, budget, audit } = listen.into();
        let mut sockets = Vec::new();
        for (addresses, is_secure) in &listeners {
            sockets.push(Socket { gate: gate.clone(), ..Socket::bind(addresses, *is_secure, users.clone()).await? });
        }
        let bound: Vec<Bound> = sockets.iter().map(|socket| socket.bound).collect();
        let first = *bound.first().ok_or(io::ErrorKind::AddrNotAvailable)?;
        if let Some(OtherListener { addresses, key, is_optional }) = other {
            match Socket::bind(&addresses, tls.is_some(), users).await {
                Ok(socket) => sockets.push(Socket { gate, is_http: false, ..socket }),
                Err(error) if is_optional && error.kind() == io::ErrorKind::AddrInUse => {
                    tracing::warn!(
                        "{key} disabled: its port is already in use; choose another with --set {key}=127.0.0.1:PORT"
                    );
                }
                // The kind would make a node start without the whole server.
                Err(error) => return Err(io::Error::other(format!("{key}: {error}"))),
            }
        }
        let other = sockets.iter().find(|socket| !socket.is_http).map(|socket| socket.bound.address);
        let mut own_url = first.to_string();
        if has_own {
            let password = format!("{:032x}", u128::from_be_bytes(random::bytes16()));
            let users = Users::of_process(Secret::from(password.as_str()));
            let socket = Socket::bind(&[(Ipv4Addr::LOCALHOST, 0).into()], false, Some(Arc::new(users))).await?;
            own_url = format!("http://{OWN_USER}:{password}@{}", socket.bound.address);
            sockets.push(socket);
        }
        let addresses = Addresses { first: first.address, bound, other, own_url: own_url.into() };
        let reloading = tls.clone().map(|tls| task::spawn("http certificate", tls.follow_files()).abort_on_drop());
        Ok(Self { addresses, sockets, tls, reloading, hosts, budget, audit })
    }

    /// The address of the first listener.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.addresses.first
    }

    /// What the server may use.
    #[must_use]
    pub fn budget(&self) -> &Arc<Budget> {
        &self.budget
    }

    /// The addresses of all listeners.
    #[must_use]
    pub fn bound(&self) -> &[Bound] {
        &self.addresses.bound
    }

    /// Waits for the first connection. The server gets it when it starts.
    ///
    /// # Errors
    /// When the system cannot accept connections now.
    pub async fn connected(&mut self) -> io::Result<()> {
        let mut waiting: Vec<_> = self.sockets.iter_mut().map(|socket| Box::pin(socket.connected())).collect();
        poll_fn(|cx| {
            let outcomes = waiting.iter_mut().map(|socket| socket.as_mut().poll(cx));
            outcomes.into_iter().find(Poll::is_ready).unwrap_or(Poll::Pending)
        })
        .await
    }
}

impl Socket {
    async fn bind(addresses: &[SocketAddr], is_secure: bool, users: Option<Arc<Users>>) -> io::Result<Self> {
        let mut outcome = Err(io::Error::from(io::ErrorKind::AddrNotAvailable));
        for address in addresses {
            let named = |error: io::Error| io::Error::new(error.kind(), format!("cannot listen on {address}: {error}"));
            outcome = TcpListener::bind(*address).await.map_err(named);
            match &outcome {
                // A system without IPv6 refuses such an address with one of several errors.
                Err(error) if !matches!(error.kind(), io::ErrorKind::AddrInUse | io::ErrorKind::PermissionDenied) => {}
                _ => break,
            }
        }
        let listener = outcome?;
        Ok(Self {
            bound: Bound { is_secure, address: listener.local_addr()? },
            users,
            gate: None,
            is_http: true,
            listener,
            first: None,
        })
    }

    async fn connected(&mut self) -> io::Result<()> {
        if self.first.is_none() {
            self.first = Some(self.listener.accept().await?);
        }
        Ok(())
    }

    /// The next connection.
    pub(crate) async fn next(&mut self) -> io::Result<(TcpStream, SocketAddr)> {
        match self.first.take() {
            Some(first) => Ok(first),
            None => self.listener.accept().await,
        }
    }
}
