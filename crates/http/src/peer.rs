//! [`Peer`]: a connection in another protocol than HTTP, which has the certificate, the users and the limits of an HTTP
//! server.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;

use hyper::header::{AUTHORIZATION, HeaderMap, HeaderValue};
use ottla_audit::Outcome;
use ottla_security::Transport;
use ottla_security::http::basic_authorization;

use crate::admission::{Gate, Refused, Users};
use crate::auditor::Auditor;
use crate::budget::Budget;
use crate::caller::{Caller, User};
use crate::failed_login::login_failed;
use crate::idle::Work;
use crate::login::Login;
use crate::logins::Verified;
use crate::places::Place;
use crate::tls::Tls;

/// A connection to [the listener for another protocol](crate::Sockets::with_other_protocol). Until it has been
/// admitted, it counts as idle, and can be closed.
#[derive(Debug)]
pub struct Peer {
    pub(crate) transport: Transport,
    pub(crate) local: IpAddr,
    pub(crate) tls: Option<Arc<Tls>>,
    pub(crate) users: Option<Arc<Users>>,
    pub(crate) gate: Option<Gate>,
    pub(crate) budget: Arc<Budget>,
    pub(crate) auditor: Auditor,
    pub(crate) place: Place,
}

/// An admitted client. Its connection stays open while this exists.
#[derive(Debug)]
pub struct Identity {
    /// Who it is.
    pub caller: Caller,
    /// Its groups.
    pub groups: Arc<[String]>,
    /// Records its changes.
    pub auditor: Auditor,
    /// Its login as the header `Authorization`, for requests to other servers.
    pub authorization: Option<String>,
    verified: Verified,
    _work: Work,
}

/// Why a client is not admitted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Rejection {
    /// Its credentials are wrong.
    Invalid,
    /// The server cannot admit it, for this reason.
    Unavailable(String),
}

impl Identity {
    /// Completes when its login is no longer valid.
    pub fn revoked(&self) -> impl Future<Output = ()> + use<> {
        self.verified.clone().revoked()
    }
}

impl Peer {
    /// The connection.
    #[must_use]
    pub fn transport(&self) -> &Transport {
        &self.transport
    }

    /// Whether the server has TLS, and the connection does not use it yet.
    #[must_use]
    pub fn needs_tls(&self) -> bool {
        self.tls.is_some() && matches!(self.transport, Transport::Plaintext(_))
    }

    /// Whether nobody else can read the connection: it has TLS, or stays on this machine.
    #[must_use]
    pub fn is_private(&self) -> bool {
        !matches!(self.transport, Transport::Plaintext(_)) || self.auditor.address.is_loopback()
    }

    /// Whether [`Self::admit`] requires a login.
    #[must_use]
    pub fn needs_password(&self) -> bool {
        self.users.as_ref().is_some_and(|users| users.logins().is_some())
    }

    /// The number of connections that the server allows on all its listeners.
    #[must_use]
    pub fn max_connections(&self) -> usize {
        self.budget.places.count().1
    }

    /// Does the TLS handshake, with the name of the protocol for ALPN.
    ///
    /// # Errors
    /// When the handshake fails, or the connection [needs none](Self::needs_tls).
    pub async fn start_tls(self, protocol: &[u8]) -> io::Result<Self> {
        let (Transport::Plaintext(stream), Some(tls)) = (self.transport, &self.tls) else {
            return Err(io::ErrorKind::Unsupported.into());
        };
        let accepted = tls.accept_protocol(stream, protocol).await;
        Ok(Self { transport: accepted.inspect_err(|error| self.auditor.tls_failed(error))?, ..self })
    }

    /// Identifies the client by its login, or by its certificate if the server has no users.
    ///
    /// # Errors
    /// When it may not use the server.
    pub async fn admit(&self, login: Option<Login>) -> Result<Identity, Rejection> {
        let (address, verified, work) = (self.auditor.address, Verified::default(), self.place.work());
        if self.place.is_spare() {
            return Err(Rejection::Unavailable(format!("all {} connections are in use", self.max_connections())));
        }
        let closed = self.gate.as_ref().and_then(|gate| gate.users(self.local));
        let authorization = login.map(|login| basic_authorization(&format!("{}:{}", login.user, login.password)));
        let (caller, groups, mechanism) = match closed.as_ref().or(self.users.as_deref()) {
            Some(users) if users.logins().is_none() => return Err(Rejection::Unavailable(users.without_passwords())),
            Some(users) => {
                let given = authorization.as_deref().and_then(|value| HeaderValue::from_str(value).ok());
                let headers = HeaderMap::from_iter(given.map(|value| (AUTHORIZATION, value)));
                match users.admit_login(address, &headers, &verified).await {
                    Ok(admitted) => (admitted.caller, admitted.groups, admitted.mechanism),
                    Err(Refused { failure: Some(failure), .. }) => {
                        login_failed(&self.budget, self.auditor.clone(), failure).await;
                        return Err(Rejection::Invalid);
                    }
                    Err(_) => return Err(Rejection::Unavailable("the password cannot be verified now".to_owned())),
                }
            }
            None => match self.tls.as_ref().map_or(Ok(None), |tls| tls.user(&self.transport)) {
                Ok(Some(name)) => (Caller::User(User { name, address, password: None }), Arc::default(), Some("TLS")),
                Ok(None) => (Caller::Anybody(address), Arc::default(), None),
                Err(error) => {
                    self.auditor.tls_failed(&error);
                    return Err(Rejection::Invalid);
                }
            },
        };
        let user = caller.client().and_then(|(user, _)| user).map(str::to_owned);
        let auditor = Auditor { user, ..self.auditor.clone() };
        mechanism.into_iter().for_each(|mechanism| auditor.login(mechanism, Outcome::Success));
        Ok(Identity { caller, groups, auditor, authorization, verified, _work: work })
    }
}
