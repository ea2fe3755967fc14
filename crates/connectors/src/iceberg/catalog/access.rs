//! [`Access`]: the header `Authorization` for a REST catalog.

use std::time::Duration;

use bytes::Bytes;
use ottla_env::time::Instant;
use ottla_http::{HttpClient, Method, Request, header, path_segment};
use serde_json::Value;

use super::CatalogError;

/// Time for the response of a server.
pub(super) const TIMEOUT: Duration = Duration::from_secs(30);
/// A token that does not say how long it is valid.
const LIFETIME: Duration = Duration::from_secs(3_600);

/// The header `Authorization` for a REST catalog.
#[derive(Clone)]
pub(crate) enum Access {
    None,
    /// The same header for all requests.
    Header(String),
    OAuth2(OAuth2),
}

/// Tokens for the credentials of a client (RFC 6749, 4.4).
#[derive(Clone)]
pub(crate) struct OAuth2 {
    /// The address that gives tokens.
    pub(crate) server: String,
    /// The id, if there is one, and the secret.
    pub(crate) credential: (Option<String>, String),
    /// Further parameters of the request, such as `scope`.
    pub(crate) parameters: Vec<(&'static str, String)>,
    /// The last token, and when to ask for the next one.
    pub(crate) token: Option<(String, Instant)>,
}

impl std::fmt::Debug for Access {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::None => "None",
            Self::Header(_) => "Header",
            Self::OAuth2(_) => "OAuth2",
        })
    }
}

impl Access {
    /// The header for the next request.
    pub(super) async fn header(&mut self) -> Result<Option<String>, CatalogError> {
        match self {
            Self::None => Ok(None),
            Self::Header(header) => Ok(Some(header.clone())),
            Self::OAuth2(client) => client.token().await.map(|token| Some(format!("Bearer {token}"))),
        }
    }

    /// The server has refused the header. Returns whether there can be another one.
    pub(super) fn renew(&mut self) -> bool {
        if let Self::OAuth2(client) = self { client.token.take().is_some() } else { false }
    }
}

impl OAuth2 {
    async fn token(&mut self) -> Result<String, CatalogError> {
        if let Some((token, until)) = &self.token
            && Instant::now() < *until
        {
            return Ok(token.clone());
        }
        // The address may have a password.
        let server = self.server.rsplit_once('@').map_or(self.server.as_str(), |(_, server)| server);
        let failed =
            |cause: String| CatalogError::retriable(format!("failed to obtain a token from {server}: {cause}"));
        let client =
            HttpClient::new(&self.server, None).map_err(|error| CatalogError::needs_operator(error.to_string()))?;
        let (id, secret) = &self.credential;
        let mut form = vec![("grant_type", "client_credentials")];
        form.extend(id.as_deref().map(|id| ("client_id", id)));
        form.push(("client_secret", secret));
        form.extend(self.parameters.iter().map(|(name, value)| (*name, value.as_str())));
        let form: Vec<String> = form.iter().map(|(name, value)| format!("{name}={}", path_segment(value))).collect();
        let path = if client.base().is_empty() { "/" } else { client.base() };
        let request = Request::builder()
            .method(Method::POST)
            .uri(path)
            .header(header::CONTENT_TYPE, "application/x-www-form-urlencoded")
            .header(header::ACCEPT, "application/json")
            .body(Bytes::from(form.join("&")))
            .map_err(|error| CatalogError::needs_operator(error.to_string()))?;
        let response =
            Box::pin(client.request_full(request, TIMEOUT)).await.map_err(|error| failed(error.to_string()))?;
        let answer: Value = serde_json::from_slice(&response.body).unwrap_or_default();
        let Some(token) = answer["access_token"].as_str().filter(|_| response.status == 200) else {
            let cause = answer["error_description"].as_str().or_else(|| answer["error"].as_str()).unwrap_or_default();
            let cause = format!("status {} {cause}", response.status);
            return Err(match response.status {
                400.. => CatalogError::Failed(crate::retry::http_error(&response, failed(cause))),
                _ => failed(cause),
            });
        };
        let lifetime = answer["expires_in"].as_u64().map_or(LIFETIME, Duration::from_secs);
        // The last tenth is for requests that take long.
        self.token = Some((token.to_owned(), Instant::now() + lifetime.mul_f64(0.9)));
        Ok(token.to_owned())
    }
}
