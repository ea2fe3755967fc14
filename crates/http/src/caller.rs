//! [`Caller`]: who has sent a request. The server puts it into the extensions of the request before the handler gets
//! it.

use std::net::{IpAddr, Ipv6Addr};

use hyper::Request;
use ottla_security::Secret;

/// The user of a client in this process that sends requests for itself.
pub(crate) const OWN_USER: &str = "node";
/// Begins the user of a client in this process that sends requests in the name of somebody else. The name follows in
/// hexadecimal digits, and then each group in the same form after a hyphen.
const FOR_USER: &str = "user-";

/// Who has sent a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Caller {
    /// A client in this process ([`Sockets::with_own_clients`](crate::Sockets::with_own_clients)), for itself.
    Process,
    /// A client without a login and without a certificate.
    Anybody(IpAddr),
    /// A user.
    User(User),
}

/// A client that has proven who it is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct User {
    /// The name of the login, or the one that the rules of `ssl.principal.mapping.rules` make of the certificate.
    pub name: String,
    /// The client's address.
    pub address: IpAddr,
    /// The password, if [`Logins`](crate::Logins) have checked it: then it is valid there as well.
    pub password: Option<Secret>,
}

/// The address of this machine at which a request arrived, in its extensions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LocalAddress(pub IpAddr);

impl LocalAddress {
    /// The address of a request.
    #[must_use]
    pub fn of<B>(request: &Request<B>) -> IpAddr {
        request.extensions().get::<Self>().map_or(Ipv6Addr::UNSPECIFIED.into(), |local| local.0)
    }
}

impl Caller {
    /// The sender of a request.
    #[must_use]
    pub fn of<B>(request: &Request<B>) -> Self {
        // A request that came from no server has no rights.
        request.extensions().get::<Self>().cloned().unwrap_or(Self::Anybody(Ipv6Addr::UNSPECIFIED.into()))
    }

    /// The name and the address of a client. It has no name without a login. `None` for this process itself.
    #[must_use]
    pub fn client(&self) -> Option<(Option<&str>, IpAddr)> {
        match self {
            Self::Process => None,
            Self::Anybody(address) => Some((None, *address)),
            Self::User(user) => Some((Some(&user.name), user.address)),
        }
    }

    /// The sender of a request with a user of this process's own clients; `None` for another user.
    pub(crate) fn of_process(user: &str, address: IpAddr) -> Option<Self> {
        if user == OWN_USER {
            return Some(Self::Process);
        }
        Some(Self::User(User { name: names_in(user)?.into_iter().next()?, address, password: None }))
    }
}

/// The user and the groups in a login that [`url_for_member`] has created.
pub(crate) fn names_in(login: &str) -> Option<Vec<String>> {
    let byte =
        |pair: &[u8]| u8::from_str_radix(std::str::from_utf8(pair).ok().filter(|pair| pair.len() == 2)?, 16).ok();
    let name = |digits: &str| String::from_utf8(digits.as_bytes().chunks(2).map(byte).collect::<Option<_>>()?).ok();
    login.strip_prefix(FOR_USER)?.split('-').map(name).collect()
}

/// The URL for requests to a server of this process in the name of a user. `own` is its
/// [`own_url`](crate::HttpServer::own_url). A server that lets in everybody gets them without a name.
#[must_use]
pub fn url_for_user(own: &str, user: &str) -> String {
    url_for_member(own, user, &[])
}

/// As [`url_for_user`], for a user with groups.
#[must_use]
pub fn url_for_member(own: &str, user: &str, groups: &[String]) -> String {
    let digits = |name: &str| name.bytes().map(|byte| format!("{byte:02x}")).collect::<String>();
    let names: Vec<String> = std::iter::once(user).chain(groups.iter().map(String::as_str)).map(digits).collect();
    own.replacen(&format!("://{OWN_USER}:"), &format!("://{FOR_USER}{}:", names.join("-")), 1)
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    #[test]
    fn a_client_of_the_process_can_send_requests_for_every_user() {
        let address = Ipv4Addr::LOCALHOST.into();
        for name in ["alice", "node", "CN=a:b,O=é", ""] {
            let url = url_for_user("http://node:secret@127.0.0.1:8081", name);
            let user = url.strip_prefix("http://").unwrap().strip_suffix(":secret@127.0.0.1:8081").unwrap();
            let caller = Caller::of_process(user, address).unwrap();
            assert_eq!(caller, Caller::User(User { name: name.to_owned(), address, password: None }));
        }
        assert_eq!(Caller::of_process("node", address), Some(Caller::Process));
        assert!(
            ["alice", "user-6", "user-é1", "user-ff"].iter().all(|user| Caller::of_process(user, address).is_none())
        );
        assert_eq!(url_for_user("http://127.0.0.1:8081", "alice"), "http://127.0.0.1:8081");
    }
}
