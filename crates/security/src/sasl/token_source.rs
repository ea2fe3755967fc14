//! [`TokenSource`]: where a client gets its tokens for OAUTHBEARER: a file, or the identity provider's token endpoint.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use ottla_env::time;
use serde_json::Value;

use crate::TlsClientConfig;
use crate::http::basic_authorization;
use crate::provider_request::{ProviderRequest, TIMEOUT, read_token, unverified_claims};
use crate::renewing::{Fetch, Fetched, Renewing, TRANSIENT};
use crate::secret::Secret;

/// Where a client gets its tokens for OAUTHBEARER.
#[derive(Debug)]
pub struct TokenSource {
    /// `sasl.oauthbearer.token.endpoint.url`: `file:`, `http:` or `https:`.
    pub url: String,
    /// `sasl.oauthbearer.client.credentials.client.id`.
    pub client_id: String,
    /// `sasl.oauthbearer.client.credentials.client.secret`.
    pub client_secret: Secret,
    /// `sasl.oauthbearer.scope`.
    pub scope: Option<String>,
    /// TLS for `https:`.
    pub ssl: Option<Arc<TlsClientConfig>>,
    pub(crate) options: Box<TokenOptions>,
    cached: Renewing<Secret>,
}

/// How a client authenticates at the token endpoint.
#[doc(hidden)]
#[derive(Debug, PartialEq, Eq)]
pub enum Grant {
    /// With its id and secret (RFC 6749, 4.4), which are form-encoded first or not.
    ClientSecret { is_encoded: bool },
    /// With the JWT in this file in place of a secret (RFC 7523, 2.2).
    ClientAssertion(String),
    /// With the JWT in this file as the grant (RFC 7523, 2.1).
    JwtBearer(String),
    /// As the managed identity of an Azure virtual machine.
    AzureMetadata,
}

/// Further settings of a [`TokenSource`].
#[doc(hidden)]
#[derive(Debug)]
pub struct TokenOptions {
    pub grant: Grant,
    /// SASL extensions (KIP-342).
    pub extensions: BTreeMap<String, Secret>,
    pub timeout: Duration,
    pub backoff_ms: i64,
    pub max_backoff_ms: i64,
    /// Replaces the token endpoint.
    pub callback: Option<TokenCallback>,
}

type PendingToken = std::pin::Pin<Box<dyn Future<Output = Result<String, String>> + Send>>;

/// An application's own source of tokens.
#[doc(hidden)]
#[derive(Clone)]
pub struct TokenCallback(pub Arc<dyn Fn() -> PendingToken + Send + Sync>);

impl std::fmt::Debug for TokenCallback {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("TokenCallback")
    }
}

impl PartialEq for TokenCallback {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for TokenCallback {}

// The client never reads state that a panic of the callback could have left inconsistent.
impl std::panic::UnwindSafe for TokenCallback {}
impl std::panic::RefUnwindSafe for TokenCallback {}

impl Default for TokenOptions {
    fn default() -> Self {
        let grant = Grant::ClientSecret { is_encoded: false };
        Self {
            grant,
            extensions: BTreeMap::new(),
            timeout: TIMEOUT,
            backoff_ms: 100,
            max_backoff_ms: 10_000,
            callback: None,
        }
    }
}

impl TokenSource {
    /// A source without a token yet.
    #[must_use]
    pub fn new(
        url: String,
        client_id: String,
        client_secret: Secret,
        scope: Option<String>,
        ssl: Option<Arc<TlsClientConfig>>,
    ) -> Self {
        let options = Box::<TokenOptions>::default();
        let cached = Renewing::new(options.backoff_ms, options.max_backoff_ms);
        Self { url, client_id, client_secret, scope, ssl, options, cached }
    }

    /// Replaces the default options.
    #[doc(hidden)]
    #[must_use]
    pub fn with_options(self, options: TokenOptions) -> Self {
        Self { cached: Renewing::new(options.backoff_ms, options.max_backoff_ms), options: Box::new(options), ..self }
    }

    /// Returns a token that is valid for some time.
    ///
    /// # Errors
    /// When the file cannot be read, or the provider refuses. The message has no secret. The kind is `HostUnreachable`
    /// if a retry may succeed.
    pub async fn token(&self) -> io::Result<Secret> {
        self.cached.get(|| self.fetch()).await
    }

    fn fetch(&self) -> Fetch<Secret> {
        if let Some(TokenCallback(callback)) = &self.options.callback {
            let (pending, timeout) = (callback(), self.options.timeout);
            return Box::pin(async move {
                let token = time::timeout(timeout, pending).await.unwrap_or_else(|_| Err("timed out".to_owned()));
                let token =
                    token.map_err(|cause| io::Error::new(TRANSIENT, format!("the token callback failed: {cause}")))?;
                Ok((Secret::from(token.as_str()), expiry_ms(&token)))
            });
        }
        if let Some(path) = file_path(&self.url) {
            let token = read_token(path).map(|token| (Secret::from(token.as_str()), expiry_ms(&token)));
            return Box::pin(std::future::ready(token));
        }
        let request = self.request();
        Box::pin(async move { parse_response(&request?.send().await?, time::wall_clock_ms()) })
    }

    fn request(&self) -> io::Result<ProviderRequest> {
        let mut request = ProviderRequest::get(&self.url, self.ssl.clone()).header("accept", "application/json");
        request.timeout = self.options.timeout;
        let scope = ("scope", self.scope.as_deref().unwrap_or_default());
        let client_credentials = ("grant_type", "client_credentials");
        Ok(match &self.options.grant {
            Grant::ClientSecret { is_encoded } => {
                let encode = |text: &str| if *is_encoded { form_encoded(text) } else { text.to_owned() };
                let secret = encode(self.client_secret.reveal());
                let header = basic_authorization(&format!("{}:{secret}", encode(&self.client_id)));
                let request = request
                    .hiding(self.client_secret.reveal())
                    .hiding(&secret)
                    .hiding(header.trim_start_matches("Basic "));
                request.header("authorization", &header).form(&[client_credentials, scope])
            }
            Grant::ClientAssertion(path) => {
                let assertion = read_token(path)?;
                request.hiding(&assertion).form(&[
                    ("client_assertion_type", "urn:ietf:params:oauth:client-assertion-type:jwt-bearer"),
                    ("client_assertion", &assertion),
                    client_credentials,
                    ("client_id", &self.client_id),
                    scope,
                ])
            }
            Grant::JwtBearer(path) => {
                let assertion = read_token(path)?;
                let grant = ("grant_type", "urn:ietf:params:oauth:grant-type:jwt-bearer");
                request.hiding(&assertion).form(&[grant, ("assertion", &assertion), scope])
            }
            Grant::AzureMetadata => request.header("metadata", "true"),
        })
    }
}

fn parse_response(body: &str, now_ms: i64) -> Fetched<Secret> {
    let response: Value = serde_json::from_str(body).map_err(|_| io::Error::other("the response is not JSON"))?;
    // Google responds to the JWT bearer grant with an ID token.
    let token = ["access_token", "id_token"].iter().find_map(|name| response.get(name)?.as_str());
    let token = token.ok_or_else(|| io::Error::other("the response has no `access_token`"))?;
    let announced = || response.get("expires_in")?.as_i64()?.checked_mul(1000)?.checked_add(now_ms);
    Ok((token.into(), expiry_ms(token).or_else(announced)))
}

/// The path of a `file:` URL.
pub(crate) fn file_path(url: &str) -> Option<&str> {
    let rest = url.strip_prefix("file:")?;
    Some(rest.strip_prefix("//").unwrap_or(rest))
}

/// Expiry of a token in milliseconds since 1970.
fn expiry_ms(token: &str) -> Option<i64> {
    unverified_claims(token)?.get("exp")?.as_i64()?.checked_mul(1000)
}

/// Encodes as Java's `URLEncoder` does.
fn form_encoded(text: &str) -> String {
    crate::http::path_segment(text).replace("%20", "+").replace("%2A", "*").replace('~', "%7E")
}

#[cfg(test)]
mod tests {
    use base64::Engine as _;
    use base64::engine::general_purpose::URL_SAFE_NO_PAD;

    use super::*;

    #[test]
    fn expiry_and_paths_are_read() {
        let token = format!("x.{}.y", URL_SAFE_NO_PAD.encode(r#"{"exp":5}"#));
        assert_eq!((expiry_ms(&token), expiry_ms("x")), (Some(5000), None));
        assert_eq!(
            (file_path("file:///a/b"), file_path("file:/a"), file_path("https://a")),
            (Some("/a/b"), Some("/a"), None)
        );
        assert_eq!(form_encoded("a b:c~*"), "a+b%3Ac%7E*");
        assert_eq!(parse_response(r#"{"access_token":"x","expires_in":2}"#, 7).unwrap(), ("x".into(), Some(2007)));
    }
}
