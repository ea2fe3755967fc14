//! [`Logins`]: logs users in and out.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use hyper::{Method, StatusCode};
use ottla_audit::{AuditLog, Outcome};
use ottla_http::{Auditor, Incoming, Login, Query, Reply, Request, UserFile, ValidLogins, Verified, redirect, text};

use super::audit::Audit;
use super::config::ConsoleConfig;
use super::openid::OpenId;
use super::roles::{Person, Rights};
use crate::login_page::{Form, cookie, cookie_attributes, destination, log_refusal, logout_page, with_cookie};
use crate::routes;
use crate::sessions::{Kept, unguessable};

/// The cookie of a user who has logged in.
const SESSION: &str = "ottla-session";
/// The cookie of a browser whose user is at the identity provider.
const BEGUN: &str = "ottla-login";

/// Logs users in and out, and holds their rights.
pub(super) struct Logins {
    way: Way,
    sessions: Kept<Session>,
    lifetime: Duration,
    /// `advertised.url`, if it is set.
    url: Option<String>,
    is_secure: bool,
    pub(super) rights: Rights,
    pub(super) audit: Audit,
    /// The audit logs of all clusters.
    logs: Vec<AuditLog>,
}

enum Way {
    /// The console needs no login.
    Open,
    File(Form),
    Provider(Box<OpenId>),
}

#[derive(Clone)]
enum Session {
    /// The user file decides with each request whether it is still valid, and which groups it has.
    Password(Login),
    Provider(Arc<Person>),
}

impl Logins {
    pub(super) fn new(config: &ConsoleConfig, logs: Vec<AuditLog>) -> io::Result<Self> {
        let way = if !config.user_file.is_empty() {
            Way::File(Form::new(ValidLogins::of_file(UserFile::open(&config.user_file)?)))
        } else if !config.issuer.is_empty() {
            Way::Provider(Box::new(OpenId::new(config)?))
        } else {
            Way::Open
        };
        let url = Some(config.url.trim_end_matches('/').to_owned()).filter(|url| !url.is_empty());
        let is_secure = url.as_ref().map_or(config.http.is_secure, |url| url.starts_with("https://"));
        let rights = Rights::new(config.has_logins().then(|| config.roles.values().cloned().collect()));
        let (lifetime, audit) = (config.session_lifetime, Audit::open(config)?);
        Ok(Self { way, sessions: Kept::new(lifetime), lifetime, url, is_secure, rights, audit, logs })
    }

    /// The user of a request; `None` if the user has to log in first, `Some(None)` if the console needs no login.
    pub(super) async fn person(&self, request: &Request<Incoming>) -> Option<Option<Arc<Person>>> {
        let session = cookie(request, SESSION).and_then(|id| self.sessions.get(id));
        match (&self.way, session) {
            (Way::Open, _) => Some(None),
            (Way::Provider(_), Some(Session::Provider(person))) => Some(Some(person)),
            (Way::File(form), Some(Session::Password(login))) => {
                let groups = form.logins.groups(&login).await.ok()??;
                Verified::of(request).set(&form.logins, &login);
                Some(Some(Arc::new(Person { name: login.user, groups: groups.to_vec() })))
            }
            _ => None,
        }
    }

    /// Answers a request to `/login`, `/login/callback` or `/logout`.
    pub(super) async fn answer(&self, peer: IpAddr, request: Request<Incoming>) -> Reply {
        let (path, is_post) = (request.uri().path().to_owned(), *request.method() == Method::POST);
        let query = Query::parse(request.uri().query()).unwrap_or_default();
        let to = destination(&query);
        match (&self.way, path.as_str()) {
            (_, "/logout") => self.leave(&request, is_post),
            (Way::Open, _) => redirect(&to),
            (Way::File(form), "/login") if is_post => match form.check(peer, request).await {
                Ok(login) => self.enter(peer, Session::Password(login), &to),
                Err(reply) => {
                    if reply.status() == StatusCode::FORBIDDEN {
                        self.count(peer, None, Outcome::Denied);
                    }
                    reply
                }
            },
            (Way::File(_), "/login") => Form::show(),
            (Way::Provider(provider), "/login") => match provider.begin(self.callback(&request), to).await {
                Ok((page, browser)) => with_cookie(redirect(&page), &self.cookie(BEGUN, &browser, 600)),
                Err(cause) => refused(peer, &cause),
            },
            (Way::Provider(provider), "/login/callback") => {
                match provider.finish(&query, cookie(&request, BEGUN)).await {
                    Ok((person, to)) => with_cookie(
                        self.enter(peer, Session::Provider(Arc::new(person)), &to),
                        &self.cookie(BEGUN, "", 0),
                    ),
                    Err(cause) => {
                        self.count(peer, None, Outcome::Denied);
                        refused(peer, &cause)
                    }
                }
            }
            _ => text(StatusCode::NOT_FOUND, "no such page\n"),
        }
    }

    /// Counts a login in the audit log of each cluster.
    fn count(&self, address: IpAddr, user: Option<&String>, outcome: Outcome) {
        let mechanism = if matches!(self.way, Way::Provider(_)) { "OpenID Connect" } else { "Form" };
        for log in &self.logs {
            Auditor { log: log.clone(), server: "console", user: user.cloned(), address }.login(mechanism, outcome);
        }
    }

    /// Begins a session, and redirects to the page that the user has requested.
    fn enter(&self, peer: IpAddr, session: Session, to: &str) -> Reply {
        let name = match &session {
            Session::Password(login) => &login.user,
            Session::Provider(person) => &person.name,
        };
        self.count(peer, Some(name), Outcome::Success);
        let id = unguessable();
        let cookie = self.cookie(SESSION, &id, self.lifetime.as_secs());
        self.sessions.add(id, session);
        with_cookie(redirect(to), &cookie)
    }

    fn leave(&self, request: &Request<Incoming>, is_post: bool) -> Reply {
        let session = cookie(request, SESSION).unwrap_or_default();
        if !is_post {
            return logout_page(self.sessions.get(session).is_some());
        }
        self.sessions.take(session);
        with_cookie(logout_page(false), &self.cookie(SESSION, "", 0))
    }

    fn cookie(&self, name: &str, value: &str, seconds: u64) -> String {
        format!("{name}={value}; Max-Age={seconds}; {}", cookie_attributes(self.is_secure))
    }

    /// The address to which the identity provider sends the browser back. The guard has checked the host.
    fn callback(&self, request: &Request<Incoming>) -> String {
        let host = routes::host(request).unwrap_or("localhost");
        let scheme = if self.is_secure { "https" } else { "http" };
        let url = self.url.clone().unwrap_or_else(|| format!("{scheme}://{host}"));
        format!("{url}/login/callback")
    }
}

fn refused(peer: IpAddr, cause: &str) -> Reply {
    log_refusal(peer, cause);
    text(StatusCode::FORBIDDEN, format!("Login failed: {cause}.\nReopen the console to try again.\n"))
}
