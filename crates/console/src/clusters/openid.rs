//! [`OpenId`]: an identity provider logs users in (OpenID Connect, the authorization code flow with PKCE).
//!
//! ```text
//!   browser ── /login ──> begin ── state, nonce, challenge ──> provider
//!   browser ── /login/callback?code ──> finish ── code, verifier ──> provider ── ID token ──> Person
//! ```

use std::io;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use ottla_config::secrets::Secrets;
use ottla_env::log_limit::LogLimit;
use ottla_env::time::{self, Instant};
use ottla_http::{AllowedUrls, HttpClient, Query, Request, basic_authorization, header, path_segment};
use ottla_security::http::NoResponse;
use ottla_security::sasl::jwt::{Jwks, TokenError, TokenPolicy};
use ottla_security::ssl::SslConfig;
use ottla_security::{Secret, sha256};
use parking_lot::Mutex;
use serde_json::Value;

use super::claims::{self, ClaimNames};
use super::config::ConsoleConfig;
use super::roles::Person;
use crate::sessions::{Kept, unguessable};

/// Time limit for a login at the provider.
const PATIENCE: Duration = Duration::from_secs(600);
/// Time for an answer of the provider.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Most bytes of an answer.
const ANSWER_MAX: usize = 1 << 20;
/// Addresses and keys of the provider are read again after this time.
const FRESH: Duration = Duration::from_secs(3_600);
/// A token with an unknown key causes a refresh of the keys, at most once in this time.
const EXPEDITED: Duration = Duration::from_secs(10);
const CLOCK_SKEW_S: i64 = 60;
/// Maximum number of characters of the provider's error text.
const ERROR_MAX: usize = 500;
const GOOGLE: &str = "https://accounts.google.com";

/// An identity provider that logs users in.
pub(super) struct OpenId {
    issuer: String,
    client_id: String,
    client_secret: Secret,
    scopes: String,
    names: ClaimNames,
    /// The trust stores for the certificate of the provider. One of them has to accept it.
    trust: Vec<SslConfig>,
    policy: TokenPolicy,
    /// The addresses that the provider's configuration may name.
    allowed: AllowedUrls,
    provider: Mutex<Option<Arc<Provider>>>,
    /// Logins in progress, by the parameter `state`.
    begun: Kept<Login>,
}

/// The addresses and the keys of the provider.
struct Provider {
    authorization: String,
    token: String,
    user_info: Option<String>,
    keys: Jwks,
    since: Instant,
}

/// A login in progress.
#[derive(Clone)]
struct Login {
    /// The cookie of the browser. Another browser cannot finish this login.
    browser: String,
    nonce: String,
    verifier: String,
    redirect: String,
    to: String,
}

fn text<'v>(value: &'v Value, name: &str) -> Result<&'v str, String> {
    value.get(name).and_then(Value::as_str).ok_or_else(|| format!("the identity provider sent no {name}"))
}

/// Fields of a form or a query.
fn form(fields: &[(&str, &str)]) -> String {
    let field = |(name, value): &(&str, &str)| format!("{name}={}", path_segment(value));
    fields.iter().map(field).collect::<Vec<_>>().join("&")
}

/// `ssl.truststore.*` and `SSL_CERT_FILE` if they are set, and the certificates of the system.
fn trust_stores(config: &ConsoleConfig) -> io::Result<Vec<SslConfig>> {
    let own = |name: &str| config.http.ssl_property(name).filter(|_| name.starts_with("ssl.truststore."));
    let mut stores = vec![SslConfig::read(|name| own(name).map(str::to_owned))];
    stores.retain(|store| *store != SslConfig::default());
    stores.iter().try_for_each(|store| store.client().map(drop)).map_err(io::Error::other)?;
    if let Ok(path) = std::env::var("SSL_CERT_FILE") {
        let store = SslConfig::read(|name| (name == "ssl.truststore.location").then(|| path.clone()));
        match store.client() {
            Ok(_) => stores.push(store),
            Err(error) => tracing::warn!(%error, "the console cannot use SSL_CERT_FILE"),
        }
    }
    stores.push(SslConfig::default());
    Ok(stores)
}

/// Logs a problem that does not prevent a login.
fn warn(problem: &'static str, cause: &str, claims: &Value) {
    static LINES: LogLimit = LogLimit::new();
    if let Some(suppressed) = LINES.allow(problem) {
        let subject = claims["sub"].as_str();
        tracing::warn!(subject, cause, suppressed, "{problem}");
    }
}

impl OpenId {
    pub(super) fn new(config: &ConsoleConfig) -> io::Result<Self> {
        if config.issuer == GOOGLE && config.roles.values().flat_map(|role| &role.members).any(|one| one == "User:*") {
            tracing::warn!("User:* can include every Google account: use oidc.groups.claim=hd and Group:DOMAIN");
        }
        // Without the scope `openid`, providers send no ID token.
        let scopes = config.scopes.iter().filter(|scope| *scope != "openid");
        let mut allowed = config.allowed_urls.clone();
        let (scheme, rest) = config.issuer.split_once("://").unwrap_or_default();
        allowed.add(&format!("{scheme}://{}/", rest.split('/').next().unwrap_or_default()));
        let policy = TokenPolicy {
            audiences: vec![config.client_id.clone()],
            issuer: Some(config.issuer.clone()),
            subject_claim: "sub".to_owned(),
            scope_claim: "scope".to_owned(),
            clock_skew_s: CLOCK_SKEW_S,
        };
        Ok(Self {
            issuer: config.issuer.clone(),
            client_id: config.client_id.clone(),
            client_secret: config.client_secret.clone(),
            scopes: scopes.fold("openid".to_owned(), |all, scope| format!("{all} {scope}")),
            names: ClaimNames { user: config.user_claim.clone(), groups: config.groups_claim.clone() },
            trust: trust_stores(config)?,
            policy,
            allowed,
            provider: Mutex::default(),
            begun: Kept::new(PATIENCE),
        })
    }

    /// Begins a login. Returns the address of the provider's page, and the cookie of the browser.
    pub(super) async fn begin(&self, redirect: String, to: String) -> Result<(String, String), String> {
        let provider = self.provider(FRESH).await?;
        let [state, browser, nonce, verifier] = [(); 4].map(|()| unguessable());
        let challenge = URL_SAFE_NO_PAD.encode(sha256(verifier.as_bytes()));
        let query = form(&[
            ("response_type", "code"),
            ("client_id", &self.client_id),
            ("redirect_uri", &redirect),
            ("scope", &self.scopes),
            ("state", &state),
            ("nonce", &nonce),
            ("code_challenge", &challenge),
            ("code_challenge_method", "S256"),
        ]);
        let mark = if provider.authorization.contains('?') { '&' } else { '?' };
        let page = format!("{}{mark}{query}", provider.authorization);
        self.begun.add(state, Login { browser: browser.clone(), nonce, verifier, redirect, to });
        Ok((page, browser))
    }

    /// Finishes a login with the query that the provider sends the browser back with. Returns who has logged in, and
    /// the page that the person wanted.
    pub(super) async fn finish(&self, query: &Query, browser: Option<&str>) -> Result<(Person, String), String> {
        let login = query.get("state").and_then(|state| self.begun.take(state));
        let login = login.filter(|login| browser == Some(login.browser.as_str()));
        let login = login.ok_or("this login was started in another browser, or has expired")?;
        let code = query.get("code").ok_or_else(|| {
            let cause = ["error", "error_description"].map(|name| query.get(name).unwrap_or_default()).join(" ");
            format!("the identity provider rejected the login: {}", self.error_text(&cause, None))
        })?;
        let provider = self.provider(FRESH).await?;
        let mut fields = vec![
            ("grant_type", "authorization_code"),
            ("code", code),
            ("redirect_uri", &login.redirect),
            ("code_verifier", &login.verifier),
        ];
        let secret = self.client_secret.reveal();
        let authorization = (!secret.is_empty())
            .then(|| basic_authorization(&format!("{}:{}", path_segment(&self.client_id), path_segment(secret))));
        if authorization.is_none() {
            fields.push(("client_id", &self.client_id));
        }
        let answer = self.ask(&provider.token, Some(form(&fields)), authorization).await?;
        let claims = self.verify(&provider, text(&answer, "id_token")?, &login.nonce).await?;
        Ok((self.person(&provider, claims, answer["access_token"].as_str()).await?, login.to))
    }

    /// Verifies an ID token, and returns its claims.
    async fn verify(&self, provider: &Provider, token: &str, nonce: &str) -> Result<Value, String> {
        let now = time::wall_clock_ms();
        let verified = match self.policy.verify_with_claims(token, &provider.keys, now) {
            Err(TokenError::UnknownKey) => {
                let provider = self.provider(EXPEDITED).await?;
                self.policy.verify_with_claims(token, &provider.keys, now)
            }
            verified => verified,
        };
        let (_, claims) = verified.map_err(|error| error.to_string())?;
        let claim = |name: &str| claims.get(name).and_then(Value::as_str);
        if claim("nonce") != Some(nonce) {
            return Err("the token belongs to another login".to_owned());
        }
        if claim("azp").is_some_and(|client| client != self.client_id) {
            return Err("the token belongs to another client".to_owned());
        }
        Ok(claims)
    }

    /// Reads the user from the claims of an ID token. Missing claims are requested from the UserInfo endpoint.
    async fn person(&self, provider: &Provider, mut claims: Value, token: Option<&str>) -> Result<Person, String> {
        let names = &self.names;
        let is_uncertain = names.user(&claims).is_err() || names.lacks_verification(&claims);
        if (is_uncertain || names.groups(&claims).is_err())
            && let Some((url, token)) = provider.user_info.as_ref().zip(token)
        {
            let info = self.ask(url, None, Some(format!("Bearer {token}"))).await;
            match info.and_then(|info| claims::merge(&mut claims, info)) {
                Ok(()) => {}
                // An outage of the endpoint must not let in an unverified address.
                Err(cause) if is_uncertain && self.check(url).is_ok() => return Err(cause),
                Err(cause) => warn("the console cannot read the UserInfo endpoint", &cause, &claims),
            }
        }
        let name = names.user(&claims)?;
        if names.lacks_verification(&claims) {
            warn("the email address of a user may be unverified", "no claim email_verified or xms_edov", &claims);
        }
        let groups = names.groups(&claims).inspect_err(|cause| warn("a user logged in without groups", cause, &claims));
        Ok(Person { name, groups: groups.unwrap_or_default() })
    }

    /// The addresses and keys of the provider, at most so old.
    async fn provider(&self, age: Duration) -> Result<Arc<Provider>, String> {
        let known = self.provider.lock().clone();
        if let Some(known) = known.filter(|known| known.since.elapsed() < age) {
            return Ok(known);
        }
        let issuer = self.issuer.trim_end_matches('/');
        let described = self.ask(&format!("{issuer}/.well-known/openid-configuration"), None, None).await?;
        if text(&described, "issuer")? != self.issuer {
            let found = self.error_text(text(&described, "issuer")?, None);
            return Err(format!("the identity provider's issuer does not match oidc.issuer: {found}"));
        }
        let keys = self.ask(text(&described, "jwks_uri")?, None, None).await?;
        let authorization = text(&described, "authorization_endpoint")?.to_owned();
        self.check(&authorization)?;
        let provider = Arc::new(Provider {
            authorization,
            token: text(&described, "token_endpoint")?.to_owned(),
            user_info: text(&described, "userinfo_endpoint").ok().map(str::to_owned),
            keys: Jwks::parse(keys.to_string().as_bytes()).ok_or("the identity provider has no keys")?,
            since: Instant::now(),
        });
        *self.provider.lock() = Some(Arc::clone(&provider));
        Ok(provider)
    }

    /// Refuses an address that belongs neither to the issuer nor to `oidc.allowed.urls`.
    fn check(&self, url: &str) -> Result<(), String> {
        match self.allowed.refused(url) {
            Some(address) => {
                Err(format!("{address} does not belong to oidc.issuer and is not listed in oidc.allowed.urls"))
            }
            None => Ok(()),
        }
    }

    /// An error text of the provider on one line, without the credentials of the request.
    fn error_text(&self, text: &str, authorization: Option<&str>) -> String {
        let mut secrets = Secrets::default();
        secrets.add("oidc.client.secret", self.client_secret.reveal());
        secrets.add("header", authorization.unwrap_or_default());
        secrets.redact(text).replace(char::is_control, " ").trim().chars().take(ERROR_MAX).collect()
    }

    /// Reads JSON from the provider. With a form it is a POST.
    async fn ask(&self, url: &str, form: Option<String>, authorization: Option<String>) -> Result<Value, String> {
        self.check(url)?;
        let silent = |cause: &dyn std::fmt::Display| format!("the identity provider is not responding: {cause}");
        let mut failure = None;
        for trust in &self.trust {
            let client = HttpClient::with_ssl(url, None, trust);
            let client = client.map_err(|error| failure.take().unwrap_or_else(|| silent(&error)))?;
            let client = client.with_largest_answer(ANSWER_MAX);
            let path = if client.base().is_empty() { "/" } else { client.base() };
            let mut request = Request::builder().uri(path).header(header::ACCEPT, "application/json");
            if form.is_some() {
                request = request.method("POST").header(header::CONTENT_TYPE, "application/x-www-form-urlencoded");
            }
            if let Some(authorization) = &authorization {
                request = request.header(header::AUTHORIZATION, authorization);
            }
            let request =
                request.body(Bytes::from(form.clone().unwrap_or_default())).map_err(|error| silent(&error))?;
            match Box::pin(client.request(request, TIMEOUT)).await {
                Ok((200, body)) => {
                    return serde_json::from_slice(&body)
                        .map_err(|error| format!("{url} returned invalid JSON: {error}"));
                }
                Ok((status, body)) => {
                    let cause = self.error_text(&String::from_utf8_lossy(&body), authorization.as_deref());
                    return Err(format!("{url} returned status {status}: {cause}"));
                }
                // The connection or its handshake failed, so the request was not sent.
                Err(error) if error.get_ref().is_some_and(|cause| cause.is::<NoResponse>()) => {
                    failure = failure.or_else(|| Some(silent(&error)));
                }
                Err(error) => return Err(silent(&error)),
            }
        }
        Err(failure.unwrap_or_default())
    }
}
