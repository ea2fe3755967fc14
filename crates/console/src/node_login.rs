//! [`NodeLogin`]: the sessions of a node's console.
//!
//! A session stands for the user's password. Each request gets it as Basic authentication, so browsers and scripts are
//! verified, authorized and revoked in the same way.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use hyper::{Method, StatusCode};
use ottla_audit::Outcome;
use ottla_http::{
    Auditor, Challenge, Incoming, Login, Query, Reply, Request, ValidLogins, basic_authorization, header, header_text,
    redirect,
};

use crate::login_page::{Form, cookie, cookie_attributes, destination, login_before, logout_page, page, with_cookie};
use crate::routes;
use crate::sessions::{Kept, unguessable};

/// The paths that a user needs in order to log in and out.
pub(crate) const PATHS: [&str; 3] = ["/login", "/logout", "/assets/*"];
const LIFETIME: Duration = Duration::from_hours(12);
const NO_PASSWORDS: &str = "<h1>Log in</h1><p>This console does not accept passwords at this address.</p>";

/// Marks a request whose credentials are those of a session, in its extensions.
#[derive(Debug, Clone, Copy)]
pub(crate) struct InSession;

/// The sessions of a node's console.
pub(crate) struct NodeLogin {
    /// `None` if the console accepts no passwords.
    form: Option<Form>,
    sessions: Kept<Login>,
    is_secure: bool,
}

/// Browsers send a cookie to all ports of its host, so the name keeps the nodes on one machine apart.
fn cookie_name(request: &Request<Incoming>) -> String {
    let port = routes::host(request).and_then(|host| host.rsplit_once(':')?.1.parse::<u16>().ok());
    format!("ottla-session-{}", port.unwrap_or_default())
}

impl NodeLogin {
    pub(crate) fn new(logins: Option<Arc<ValidLogins>>, is_secure: bool) -> Self {
        Self { form: logins.map(Form::new), sessions: Kept::new(LIFETIME), is_secure }
    }

    /// Gives a request the password of its session, and decides how its client is asked to log in.
    pub(crate) fn resume(&self, request: &mut Request<Incoming>) -> Challenge {
        let id = cookie(request, &cookie_name(request));
        let (has_cookie, login) = (id.is_some(), id.and_then(|id| self.sessions.get(id)));
        let login = login.map(|Login { user, password }| basic_authorization(&format!("{user}:{password}")));
        if let Some(login) = login.and_then(|login| login.parse().ok()) {
            request.headers_mut().insert(header::AUTHORIZATION, login);
            request.extensions_mut().insert(InSession);
        }
        match self.form {
            Some(_) if is_for_page(request) => Challenge::Page(login_before(request)),
            Some(_) if has_cookie => Challenge::Omitted,
            _ => Challenge::Header,
        }
    }

    /// Answers a request to `/login`.
    pub(crate) async fn enter(&self, peer: IpAddr, request: Request<Incoming>, has_passwords: bool) -> Reply {
        let Some(form) = self.form.as_ref().filter(|_| has_passwords) else {
            return page(StatusCode::FORBIDDEN, NO_PASSWORDS);
        };
        if request.method() != Method::POST {
            return Form::show();
        }
        let to = destination(&Query::parse(request.uri().query()).unwrap_or_default());
        let (name, auditor) = (cookie_name(&request), Auditor::of(&request));
        match form.check(peer, request).await {
            Ok(login) => {
                Auditor { user: Some(login.user.clone()), ..auditor }.login("Form", Outcome::Success);
                let id = unguessable();
                let reply = self.with_session(redirect(&to), &name, &id);
                self.sessions.add(id, login);
                reply
            }
            Err(reply) => {
                if reply.status() == StatusCode::FORBIDDEN {
                    Auditor { user: None, ..auditor }.login("Form", Outcome::Denied);
                }
                reply
            }
        }
    }

    /// Answers a request to `/logout`.
    pub(crate) fn leave(&self, request: &Request<Incoming>) -> Reply {
        let name = cookie_name(request);
        let id = cookie(request, &name).unwrap_or_default();
        if request.method() != Method::POST {
            return logout_page(self.sessions.get(id).is_some());
        }
        self.sessions.take(id);
        // The empty cookie keeps the browser's other tabs from opening the dialog for Basic authentication.
        self.with_session(logout_page(false), &name, "")
    }

    fn with_session(&self, reply: Reply, name: &str, id: &str) -> Reply {
        with_cookie(reply, &format!("{name}={id}; {}", cookie_attributes(self.is_secure)))
    }
}

/// Whether a browser will show the response as a page.
pub(crate) fn is_for_page(request: &Request<Incoming>) -> bool {
    request.method() == Method::GET
        && header_text(request, header::ACCEPT).is_some_and(|types| types.starts_with("text/html"))
        && !routes::is_api(request.uri().path())
        && request.uri().path() != "/metrics"
}
