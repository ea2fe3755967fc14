//! [`Authorization`]: how the connector logs in at the server.

use std::time::Duration;

use ottla_connect_api::DataError;
use ottla_connect_api::config::{Config, InvalidConfig};
use ottla_http::header::{AUTHORIZATION, CONTENT_TYPE, HeaderValue};
use ottla_http::{HttpClient, Method, Request, basic_authorization, path_segment};

use super::properties;
use super::sink::{success, target};

/// How the connector logs in at the server.
#[derive(Debug)]
pub(super) enum Authorization {
    None,
    /// A header that stays the same.
    Static(HeaderValue),
    /// A token of an OAuth 2 server.
    Token(Box<Tokens>),
}

/// Gets tokens for a client id.
#[derive(Debug)]
pub(super) struct Tokens {
    client: HttpClient,
    /// `grant_type=client_credentials`, with what else the server wants.
    form: String,
    /// The member of the response that has the token.
    property: String,
    /// The header with the token, until the server refuses it.
    current: Option<HeaderValue>,
}

/// A header whose value does not show.
fn secret(text: &str) -> Option<HeaderValue> {
    let mut header = HeaderValue::from_str(text).ok()?;
    header.set_sensitive(true);
    Some(header)
}

impl Authorization {
    pub(super) fn new(config: &Config) -> Result<Self, InvalidConfig> {
        let header = config.string(&properties::AUTHORIZATION)?;
        let invalid = |cause: &str| config.invalid(&properties::AUTHORIZATION, cause);
        match config.string(&properties::TYPE)?.to_ascii_lowercase().as_str() {
            "static" if header.is_empty() => Err(invalid("required for the static authorization type")),
            "static" => secret(&header)
                .map(Self::Static)
                .ok_or_else(|| invalid("contains characters that are invalid in a header")),
            _ if !header.is_empty() => Err(invalid("applies only to the static authorization type")),
            "oauth2" => Tokens::new(config).map(Box::new).map(Self::Token),
            _ => Ok(Self::None),
        }
    }

    /// The header of the next request.
    pub(super) async fn header(&mut self, timeout: Duration) -> Result<Option<HeaderValue>, DataError> {
        match self {
            Self::None => Ok(None),
            Self::Static(header) => Ok(Some(header.clone())),
            Self::Token(tokens) => tokens.header(timeout).await.map(Some),
        }
    }

    /// The server has refused the header. Returns whether there will be another.
    pub(super) fn renew(&mut self) -> bool {
        match self {
            Self::None | Self::Static(_) => false,
            Self::Token(tokens) => tokens.current.take().is_some(),
        }
    }
}

impl Tokens {
    fn new(config: &Config) -> Result<Self, InvalidConfig> {
        for key in [properties::TOKEN_URL, properties::CLIENT_ID, properties::CLIENT_SECRET] {
            if config.string(&key)?.is_empty() {
                return Err(config.invalid(&key, "required for the oauth2 authorization type"));
            }
        }
        let (id, secret) = (config.string(&properties::CLIENT_ID)?, config.string(&properties::CLIENT_SECRET)?);
        let mut form = "grant_type=client_credentials".to_owned();
        let mut add = |name: &str, value: &str| form.push_str(&format!("&{name}={}", path_segment(value)));
        let scope = config.string(&properties::SCOPE)?;
        if !scope.is_empty() {
            add("scope", &scope);
        }
        let in_header = config.string(&properties::CLIENT_MODE)?.eq_ignore_ascii_case("HEADER");
        if !in_header {
            add("client_id", &id);
            add("client_secret", &secret);
        }
        let login = in_header.then(|| basic_authorization(&format!("{id}:{secret}")));
        let client = HttpClient::new(&config.string(&properties::TOKEN_URL)?, login.as_deref());
        let client = client.map_err(|error| config.invalid(&properties::TOKEN_URL, error.to_string()))?;
        Ok(Self { client, form, property: config.string(&properties::TOKEN_PROPERTY)?, current: None })
    }

    async fn header(&mut self, timeout: Duration) -> Result<HeaderValue, DataError> {
        if let Some(current) = &self.current {
            return Ok(current.clone());
        }
        let mut request = Request::new(self.form.clone().into());
        *request.method_mut() = Method::POST;
        *request.uri_mut() = target(&self.client).map_err(DataError::needs_operator)?;
        let form = HeaderValue::from_static("application/x-www-form-urlencoded");
        request.headers_mut().insert(CONTENT_TYPE, form);
        let answer = success("the token endpoint", self.client.request_full(request, timeout).await, &[])?;
        let answer: serde_json::Value = serde_json::from_slice(&answer).unwrap_or_default();
        let token = answer.get(&self.property).and_then(serde_json::Value::as_str);
        let header = token.and_then(|token| secret(&format!("Bearer {token}")));
        let header = header.ok_or_else(|| {
            DataError::needs_operator(format!(
                "the token endpoint returned no {} for the {AUTHORIZATION} header",
                self.property
            ))
        })?;
        self.current = Some(header.clone());
        Ok(header)
    }
}
