//! [`User`]: the user of a request to the console, and the identity with which it reaches the cluster.

use std::net::IpAddr;
use std::sync::Arc;

use hyper::StatusCode;
use ottla_actions::Fault;
use ottla_client::ClientConfig;
use ottla_http::{Bearer, Caller, Groups, LocalAddress, Login, Request, header, header_text};

use crate::node::{Admission, Entrance, Node};
use crate::node_login::InSession;

/// The user of a request to the console.
#[derive(Debug, Clone)]
pub(crate) struct User {
    /// The verified name.
    pub(crate) name: Option<String>,
    pub(crate) groups: Arc<[String]>,
    /// The address of the client.
    pub(crate) address: IpAddr,
    pub(crate) admission: Admission,
    /// Whether the user has logged in on the login page.
    pub(crate) has_session: bool,
    /// An error affects only the actions that send Kafka requests.
    route: Result<Route, (StatusCode, String)>,
}

/// How the requests of a user reach the cluster.
#[derive(Debug, Clone)]
pub(crate) enum Route {
    /// A listener of the node, with a password or without authentication.
    Listener(Entrance, Option<Login>),
    /// A token of the user, or the credentials of a standalone console.
    Client(Box<ClientConfig>),
}

impl PartialEq for Route {
    fn eq(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Listener(entrance, login), Self::Listener(other, of_other)) => {
                entrance == other && login == of_other
            }
            (Self::Client(client), Self::Client(other)) => client.security == other.security,
            _ => false,
        }
    }
}

impl User {
    /// Chooses the identity of a request. With an authorizer, a user who has logged in never gets another one.
    pub(crate) async fn of<B: Sync>(request: &Request<B>, node: &dyn Node) -> Self {
        let (caller, admission) = (Caller::of(request), node.admission(LocalAddress::of(request)));
        let address = caller.client().map_or(LocalAddress::of(request), |(_, address)| address);
        let known = if let Caller::User(user) = caller { Some(user) } else { None };
        let token = request.extensions().get::<Bearer>();
        let is_admitted = admission.anonymous || known.is_some();
        let anonymous = node.entrance().filter(|entrance| is_admitted && entrance.mechanism.is_none());
        let has_session = request.extensions().get::<InSession>().is_some();
        // Without ACLs, a password may be meant for a user file or a proxy instead of the cluster.
        let is_for_cluster =
            node.has_authorizer() || anonymous.is_none() || known.as_ref().is_some_and(|user| user.password.is_some());
        let login = header_text(request, header::AUTHORIZATION).and_then(Login::from_header);
        let login = login.filter(|login| is_for_cluster && login.is_complete());
        let login = login.filter(|_| admission.passwords || known.is_some());
        let by_password = login.as_ref().and_then(|login| node.entrance_of(&login.user));
        // A password takes precedence over a certificate.
        let known =
            known.filter(|user| by_password.is_none() || login.as_ref().is_some_and(|login| login.user == user.name));
        let by_token = match &known {
            Some(user) if token.is_some() || node.has_authorizer() && user.password.is_none() => {
                Some(node.connect_as(user, token).await)
            }
            _ => None,
        };
        let name = known.map(|user| user.name);
        let route = match (node.client().map(Ok).or(by_token), by_password) {
            (Some(Ok(client)), _) => Ok(Route::Client(Box::new(client))),
            (_, Some(entrance)) => Ok(Route::Listener(entrance, login)),
            (Some(Err(cause)), None) => {
                let name = name.as_deref().unwrap_or_default();
                Err((
                    StatusCode::UNAUTHORIZED,
                    format!("log in as a Kafka user: the console cannot connect as {name}: {cause}"),
                ))
            }
            (None, None) => {
                let anonymous = anonymous.filter(|_| name.is_none() || !node.has_authorizer());
                anonymous.map(|entrance| Route::Listener(entrance, None)).ok_or_else(|| no_listener(node))
            }
        };
        Self { name, groups: Groups::of(request), address, admission, has_session, route }
    }

    pub(crate) fn route(&self) -> Result<&Route, Fault> {
        self.route.as_ref().map_err(|(status, message)| Fault::new(*status, message))
    }

    /// A login that the cluster has to verify.
    pub(crate) fn claimed_login(&self) -> Option<&Login> {
        if let (None, Ok(Route::Listener(_, login))) = (&self.name, &self.route) { login.as_ref() } else { None }
    }
}

fn no_listener(node: &dyn Node) -> (StatusCode, String) {
    if node.entrance().is_some() {
        return (StatusCode::UNAUTHORIZED, "log in as a Kafka user".to_owned());
    }
    let reason = "no Kafka listener is available to the console yet: it requires a running broker on this node \
                  that accepts passwords (SCRAM or PLAIN) or unauthenticated clients. If the listeners accept only \
                  Kerberos or client certificates, run `ottla console --command-config FILE` with those credentials";
    (StatusCode::SERVICE_UNAVAILABLE, reason.to_owned())
}
