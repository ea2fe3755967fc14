//! [`Logins`]: logs users in and out.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use hyper::header::HeaderValue;
use hyper::{Method, StatusCode};
use ottla_audit::{AuditLog, Outcome};
use ottla_env::log_limit::LogLimit;
use ottla_env::time;
use ottla_http::{
    Auditor, Incoming, Login, Query, Reply, Request, UserFile, header, header_text, read_body, reply, text,
};
use tokio::sync::Semaphore;

use super::audit::Audit;
use super::config::ConsoleConfig;
use super::openid::OpenId;
use super::roles::{Person, Rights};
use super::sessions::{Kept, Sessions, unguessable};

/// The cookie of a user who has logged in.
const SESSION: &str = "ottla-session";
/// The cookie of a browser whose user is at the identity provider.
const BEGUN: &str = "ottla-login";
/// Most bytes of the form.
const MAX_FORM: usize = 4 << 10;
/// How long each password takes, and how many are tried at a time.
const GUESS: Duration = Duration::from_millis(200);
const MAX_TRIES: usize = 8;
/// Longest address of a page to which a login leads. Logins that have begun keep it.
const MAX_LINK: usize = 2 << 10;

/// Login pages have one form and no scripts.
const CONTENT_POLICY: &str = "default-src 'none'; style-src 'self'; img-src 'self'; base-uri 'none'; form-action 'self'; \
     frame-ancestors 'none'";
const PAGE: &str = include_str!("../../assets/login.html");
const FORM: &str = r#"<h1>Log in</h1>
<form method="post" class="fields">
<div class="field"><label for="user">User</label><input id="user" name="user" autocomplete="username" autocapitalize="none" required autofocus></div>
<div class="field"><label for="password">Password</label><input id="password" name="password" type="password" autocomplete="current-password" required></div>
<div class="buttons"><button class="main">Log in</button></div>
</form>"#;
const WRONG: &str = r#"<p class="notice error" role="alert">Invalid user name or password.</p>"#;
const LEFT: &str = r#"<h1>You are logged out</h1><p><a href="/">Log in</a></p>"#;
const STILL_IN: &str =
    r#"<h1>You are logged in</h1><form method="post" action="/logout"><button class="main">Log out</button></form>"#;

/// Logs users in and out, and holds their rights.
pub(super) struct Logins {
    way: Way,
    sessions: Sessions,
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
    File(UserFile, Semaphore),
    Provider(Box<OpenId>),
}

impl Logins {
    pub(super) fn new(config: &ConsoleConfig, logs: Vec<AuditLog>) -> io::Result<Self> {
        let way = if !config.user_file.is_empty() {
            Way::File(UserFile::read(&config.user_file)?, Semaphore::new(MAX_TRIES))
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
    pub(super) fn person(&self, request: &Request<Incoming>) -> Option<Option<Arc<Person>>> {
        match self.way {
            Way::Open => Some(None),
            _ => self.sessions.get(cookie(request, SESSION)?).map(Some),
        }
    }

    /// Answers a request to `/login`, `/login/callback` or `/logout`.
    pub(super) async fn answer(&self, peer: IpAddr, request: Request<Incoming>) -> Reply {
        let (path, is_post) = (request.uri().path().to_owned(), *request.method() == Method::POST);
        let query = Query::parse(request.uri().query()).unwrap_or_default();
        let to = within(query.get("to").unwrap_or_default());
        match (&self.way, path.as_str()) {
            (_, "/logout") => self.leave(&request, is_post),
            (Way::Open, _) => redirect(&to),
            (Way::File(users, tries), "/login") if is_post => self.check(users, tries, peer, &to, request).await,
            (Way::File(..), "/login") => page(StatusCode::OK, FORM),
            (Way::Provider(provider), "/login") => match provider.begin(self.callback(&request), to).await {
                Ok((page, browser)) => with_cookie(redirect(&page), &self.cookie(BEGUN, &browser, 600)),
                Err(cause) => refused(peer, &cause),
            },
            (Way::Provider(provider), "/login/callback") => {
                match provider.finish(&query, cookie(&request, BEGUN)).await {
                    Ok((person, to)) => with_cookie(self.enter(peer, person, &to), &self.cookie(BEGUN, "", 0)),
                    Err(cause) => {
                        self.count(peer, None, Outcome::Denied);
                        refused(peer, &cause)
                    }
                }
            }
            _ => text(StatusCode::NOT_FOUND, "no such page\n"),
        }
    }

    /// Checks the user and the password of a form.
    async fn check(
        &self,
        users: &UserFile,
        tries: &Semaphore,
        peer: IpAddr,
        to: &str,
        request: Request<Incoming>,
    ) -> Reply {
        let form = match read_body(request.into_body(), MAX_FORM).await {
            Ok(body) => Query::parse(std::str::from_utf8(&body).ok()).unwrap_or_default(),
            Err(error) => return text(error.status, format!("{error}\n")),
        };
        let field = |name: &str| form.get(name).unwrap_or_default().to_owned();
        let login = Login { user: field("user"), password: field("password") };
        // Each wrong password occupies a place for some time. A right one does so, too: otherwise a missing answer
        // would tell at once that the password is wrong.
        let Ok(_place) = tries.acquire().await else { return page(StatusCode::SERVICE_UNAVAILABLE, FORM) };
        time::sleep(GUESS).await;
        if let Some(groups) = users.groups(&login) {
            return self.enter(peer, Person { name: login.user.clone(), groups: groups.to_vec() }, to);
        }
        self.count(peer, None, Outcome::Denied);
        log_refusal(peer, "invalid user name or password");
        page(StatusCode::FORBIDDEN, &format!("{WRONG}{FORM}"))
    }

    /// Counts a login in the audit log of each cluster.
    fn count(&self, address: IpAddr, user: Option<&String>, outcome: Outcome) {
        let mechanism = if matches!(self.way, Way::Provider(_)) { "OpenID Connect" } else { "Form" };
        for log in &self.logs {
            Auditor { log: log.clone(), server: "console", user: user.cloned(), address }.login(mechanism, outcome);
        }
    }

    /// Begins a session, and redirects to the page that the user has requested.
    fn enter(&self, peer: IpAddr, person: Person, to: &str) -> Reply {
        self.count(peer, Some(&person.name), Outcome::Success);
        let id = unguessable();
        let cookie = self.cookie(SESSION, &id, self.lifetime.as_secs());
        self.sessions.add(id, Arc::new(person));
        with_cookie(redirect(to), &cookie)
    }

    fn leave(&self, request: &Request<Incoming>, is_post: bool) -> Reply {
        let session = cookie(request, SESSION);
        if !is_post {
            let is_in = session.is_some_and(|id| self.sessions.get(id).is_some());
            return page(StatusCode::OK, if is_in { STILL_IN } else { LEFT });
        }
        if let Some(id) = session {
            self.sessions.take(id);
        }
        with_cookie(page(StatusCode::OK, LEFT), &self.cookie(SESSION, "", 0))
    }

    /// A cookie that scripts cannot read, and that browsers do not send with requests of other sites.
    fn cookie(&self, name: &str, value: &str, seconds: u64) -> String {
        let secure = if self.is_secure { "; Secure" } else { "" };
        format!("{name}={value}; Path=/; Max-Age={seconds}; HttpOnly; SameSite=Lax{secure}")
    }

    /// The address to which the identity provider sends the browser back. The guard has checked the host.
    fn callback(&self, request: &Request<Incoming>) -> String {
        let of_uri = || request.uri().authority().map(|authority| authority.as_str());
        let host = header_text(request, header::HOST).or_else(of_uri).unwrap_or("localhost");
        let scheme = if self.is_secure { "https" } else { "http" };
        let url = self.url.clone().unwrap_or_else(|| format!("{scheme}://{host}"));
        format!("{url}/login/callback")
    }
}

/// Returns an address within the console, also for links to other sites.
fn within(to: &str) -> String {
    let is_own = to.len() <= MAX_LINK && to.starts_with("/clusters/") && to.bytes().all(|byte| byte.is_ascii_graphic());
    if is_own { to.to_owned() } else { "/".to_owned() }
}

fn cookie<'r>(request: &'r Request<Incoming>, name: &str) -> Option<&'r str> {
    let all = request.headers().get_all(header::COOKIE).iter().filter_map(|value| value.to_str().ok());
    let mut pairs = all.flat_map(|cookies| cookies.split(';')).filter_map(|pair| pair.trim().split_once('='));
    pairs.find(|(of, _)| *of == name).map(|(_, value)| value)
}

fn with_cookie(mut reply: Reply, cookie: &str) -> Reply {
    if let Ok(cookie) = HeaderValue::from_str(cookie) {
        reply.headers_mut().append(header::SET_COOKIE, cookie);
    }
    reply
}

/// Redirects the browser to another page.
pub(super) fn redirect(to: &str) -> Reply {
    let mut reply = text(StatusCode::SEE_OTHER, "");
    let to = HeaderValue::from_str(to).unwrap_or_else(|_| HeaderValue::from_static("/"));
    reply.headers_mut().insert(header::LOCATION, to);
    reply
}

/// A page of logins with this content.
fn page(status: StatusCode, content: &str) -> Reply {
    let mut reply = reply(status, "text/html; charset=utf-8", PAGE.replace("<!-- content -->", content));
    let headers = reply.headers_mut();
    headers.insert(header::CONTENT_SECURITY_POLICY, HeaderValue::from_static(CONTENT_POLICY));
    // With `no-referrer`, browsers also omit the origin of the form, which the guard checks.
    headers.insert(header::REFERRER_POLICY, HeaderValue::from_static("same-origin"));
    reply
}

fn refused(peer: IpAddr, cause: &str) -> Reply {
    log_refusal(peer, cause);
    text(StatusCode::FORBIDDEN, format!("Login failed: {cause}.\nReopen the console to try again.\n"))
}

fn log_refusal(peer: IpAddr, cause: &str) {
    static LINES: LogLimit = LogLimit::new();
    if let Some(suppressed) = LINES.allow("login") {
        tracing::warn!(event = "console_login_failed", %peer, cause, suppressed, "console login failed");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_leads_to_no_other_site() {
        assert_eq!(within("/clusters/prod/topics?a=b"), "/clusters/prod/topics?a=b");
        assert_eq!(within(&format!("/clusters/{}", "a".repeat(MAX_LINK))), "/");
        for strange in ["", "https://evil.example", "//evil.example", "/\\evil.example", "/clusters/a\r\nX: y"] {
            assert_eq!(within(strange), "/", "{strange}");
        }
    }
}
