//! The pages on which users log in and out, and their cookies.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use hyper::StatusCode;
use hyper::header::HeaderValue;
use ottla_env::log_limit::LogLimit;
use ottla_env::time;
use ottla_http::{Incoming, Login, Query, Reply, Request, ValidLogins, header, path_segment, read_body, reply, text};
use tokio::sync::Semaphore;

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
const PAGE: &str = include_str!("../assets/login.html");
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

const UNAVAILABLE: &str =
    r#"<p class="notice error" role="alert">Passwords cannot be verified now. The server's log has the cause.</p>"#;

/// The form for a user and a password.
pub(crate) struct Form {
    pub(crate) logins: Arc<ValidLogins>,
    tries: Semaphore,
}

impl Form {
    pub(crate) fn new(logins: Arc<ValidLogins>) -> Self {
        Self { logins, tries: Semaphore::new(MAX_TRIES) }
    }

    pub(crate) fn show() -> Reply {
        page(StatusCode::OK, FORM)
    }

    /// Verifies a submitted form. The error is the response, and has status 403 if the login is invalid.
    #[expect(clippy::result_large_err, reason = "the error is a response, and is sent at once")]
    pub(crate) async fn check(&self, peer: IpAddr, request: Request<Incoming>) -> Result<Login, Reply> {
        let body = read_body(request.into_body(), MAX_FORM).await;
        let body = body.map_err(|error| text(error.status, format!("{error}\n")))?;
        let form = Query::parse(std::str::from_utf8(&body).ok()).unwrap_or_default();
        let field = |name: &str| form.get(name).unwrap_or_default().to_owned();
        let login = Login { user: field("user"), password: field("password") };
        // Each wrong password occupies a place for some time. A right one does so, too: otherwise a missing answer
        // would tell at once that the password is wrong.
        let _place = self.tries.acquire().await;
        time::sleep(GUESS).await;
        let (status, notice, cause) = match self.logins.groups(&login).await {
            Ok(Some(_)) => return Ok(login),
            Ok(None) => (StatusCode::FORBIDDEN, WRONG, "invalid user name or password".to_owned()),
            Err(cause) => (StatusCode::SERVICE_UNAVAILABLE, UNAVAILABLE, cause),
        };
        log_refusal(peer, &cause);
        Err(page(status, &format!("{notice}{FORM}")))
    }
}

/// The page `/logout`.
pub(crate) fn logout_page(is_logged_in: bool) -> Reply {
    page(StatusCode::OK, if is_logged_in { STILL_IN } else { LEFT })
}

/// The address of the login page that leads back to the page of a request.
pub(crate) fn login_before(request: &Request<Incoming>) -> String {
    format!("/login?to={}", path_segment(request.uri().path_and_query().map_or("/", |wanted| wanted.as_str())))
}

/// The page to which a login leads. It is within the console, also for links to other sites.
pub(crate) fn destination(query: &Query) -> String {
    let to = query.get("to").unwrap_or_default();
    let is_path = to.starts_with('/') && !to[1..].starts_with(['/', '\\']);
    let is_own = to.len() <= MAX_LINK && is_path && to.bytes().all(|byte| byte.is_ascii_graphic());
    if is_own { to.to_owned() } else { "/".to_owned() }
}

/// The attributes of a cookie that scripts cannot read, and that browsers do not send with requests of other sites.
pub(crate) fn cookie_attributes(is_secure: bool) -> &'static str {
    if is_secure { "Path=/; HttpOnly; SameSite=Lax; Secure" } else { "Path=/; HttpOnly; SameSite=Lax" }
}

pub(crate) fn cookie<'r>(request: &'r Request<Incoming>, name: &str) -> Option<&'r str> {
    let all = request.headers().get_all(header::COOKIE).iter().filter_map(|value| value.to_str().ok());
    let mut pairs = all.flat_map(|cookies| cookies.split(';')).filter_map(|pair| pair.trim().split_once('='));
    pairs.find(|(of, _)| *of == name).map(|(_, value)| value)
}

pub(crate) fn with_cookie(mut reply: Reply, cookie: &str) -> Reply {
    if let Ok(cookie) = HeaderValue::from_str(cookie) {
        reply.headers_mut().append(header::SET_COOKIE, cookie);
    }
    reply
}

/// A page of logins with this content.
pub(crate) fn page(status: StatusCode, content: &str) -> Reply {
    let mut reply = reply(status, "text/html; charset=utf-8", PAGE.replace("<!-- content -->", content));
    let headers = reply.headers_mut();
    headers.insert(header::CONTENT_SECURITY_POLICY, HeaderValue::from_static(CONTENT_POLICY));
    // With `no-referrer`, browsers also omit the origin of the form, which the guard checks.
    headers.insert(header::REFERRER_POLICY, HeaderValue::from_static("same-origin"));
    reply
}

pub(crate) fn log_refusal(peer: IpAddr, cause: &str) {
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
        let within = |to: &str| destination(&Query::parse(Some(&format!("to={}", path_segment(to)))).unwrap());
        assert_eq!(within("/clusters/prod/topics?a=b"), "/clusters/prod/topics?a=b");
        assert_eq!(within(&format!("/clusters/{}", "a".repeat(MAX_LINK))), "/");
        for strange in ["", "https://evil.example", "//evil.example", "/\\evil.example", "/\t/evil", "/a\r\nX: y"] {
            assert_eq!(within(strange), "/", "{strange}");
        }
    }
}
