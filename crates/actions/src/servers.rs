//! [`Servers`]: the servers beside a cluster: schema registry, Connect worker, SQL server.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hyper::{Method, Request, Response, StatusCode, header};
use ottla_admin::endpoints::{CONNECT, Endpoints, SCHEMA_REGISTRY, SQL, ServiceClient, without_credentials};
use ottla_http::{HttpClient, InvalidServer, ReceivedBody, url_for_member};
use serde_json::Value;

use crate::fault::Fault;

/// Kafka's name of a user without authentication.
pub const ANONYMOUS: &str = "ANONYMOUS";
/// Time for a request with its response.
const TIMEOUT: Duration = Duration::from_secs(20);
/// Time between two pieces of a response that comes row by row. Servers send an empty line while there is no row.
const SILENCE: Duration = Duration::from_secs(600);

/// The servers beside a cluster whose addresses are known.
#[derive(Debug, Clone, Default)]
pub struct Servers {
    /// The schema registry.
    pub schema_registry: Option<Neighbour>,
    /// A worker of Kafka Connect.
    pub connect: Option<Neighbour>,
    /// The SQL server.
    pub sql: Option<Neighbour>,
}

impl Servers {
    /// The services that have a URL.
    #[doc(hidden)]
    pub fn of(endpoints: &Endpoints) -> Result<Self, InvalidServer> {
        let server = |prefix: &str| Ok::<_, InvalidServer>(endpoints.client(prefix)?.map(Neighbour::other));
        Ok(Self { schema_registry: server(SCHEMA_REGISTRY)?, connect: server(CONNECT)?, sql: server(SQL)? })
    }
}

/// A server beside a cluster.
#[derive(Clone)]
pub struct Neighbour {
    url: String,
    way: Way,
    /// Set for a server that starts with its first request.
    is_in_use: Option<Arc<dyn Fn() -> bool + Send + Sync>>,
}

#[derive(Clone)]
enum Way {
    /// A server of this process, by its internal address. Requests carry the name of the user.
    Own(String),
    /// Another server, with one login for all users.
    Other(ServiceClient),
}

impl fmt::Debug for Neighbour {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Neighbour").field("url", &self.url).finish_non_exhaustive()
    }
}

impl Neighbour {
    /// A server by its address, such as `http://localhost:8081`. A login stands before the host: `USER:PASSWORD@`.
    ///
    /// # Errors
    /// When the address is invalid.
    pub fn new(url: &str) -> Result<Self, InvalidServer> {
        Ok(Self::other(ServiceClient::new(without_credentials(url), HttpClient::new(url, None)?)))
    }

    fn other(client: ServiceClient) -> Self {
        Self { url: client.url().to_owned(), way: Way::Other(client), is_in_use: None }
    }

    /// A server of this process. `url` is for people, `own_url` for clients within the process.
    #[must_use]
    pub fn within(url: String, own_url: String) -> Self {
        Self { url, way: Way::Own(own_url), is_in_use: None }
    }

    /// Marks a server that starts with its first request. `is_in_use` says whether the cluster has work for it.
    #[doc(hidden)]
    #[must_use]
    pub fn on_demand(self, is_in_use: impl Fn() -> bool + Send + Sync + 'static) -> Self {
        Self { is_in_use: Some(Arc::new(is_in_use)), ..self }
    }

    /// Whether the cluster has work for a server that starts with its first request; `None` for other servers.
    pub(crate) fn is_in_use(&self) -> Option<bool> {
        self.is_in_use.as_ref().map(|is_in_use| is_in_use())
    }

    /// The address, without a login.
    #[must_use]
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Whether the server decides by the name of a user.
    pub(crate) fn wants_name(&self) -> bool {
        matches!(self.way, Way::Own(_))
    }

    /// Asks the server in the name of a user.
    pub(crate) fn asking(&self, user: Option<(&str, &[String])>) -> Result<Asking, Fault> {
        let (user, groups) = user.unwrap_or((ANONYMOUS, &[]));
        let client = match &self.way {
            Way::Other(client) => client.clone(),
            Way::Own(own_url) => HttpClient::new(&url_for_member(own_url, user, groups), None)
                .map(|client| ServiceClient::new(self.url.clone(), client))
                .map_err(|error| Fault::invalid(error.to_string()))?,
        };
        Ok(Asking { client })
    }
}

/// Requests to a server beside a cluster.
#[derive(Debug)]
pub(crate) struct Asking {
    client: ServiceClient,
}

impl Asking {
    /// Reads an address.
    pub(crate) async fn get(&self, path: &str) -> Result<Value, Fault> {
        self.send(Method::GET, path, None).await
    }

    /// Reads an address that may not exist.
    pub(crate) async fn find(&self, path: &str) -> Result<Option<Value>, Fault> {
        match self.get(path).await {
            Err(fault) if fault.is_missing() => Ok(None),
            outcome => outcome.map(Some),
        }
    }

    /// Sends a request with a body of JSON. An empty response is null.
    pub(crate) async fn send(&self, method: Method, path: &str, body: Option<&Value>) -> Result<Value, Fault> {
        let request = self.request(method, path, body)?.map(Bytes::from);
        // The state of a request is large, and every caller would have it in its own.
        let answered = Box::pin(self.client.request(request, TIMEOUT)).await;
        let (status, body) = answered.map_err(|error| self.silent(&error))?;
        match status {
            200..300 if body.is_empty() => Ok(Value::Null),
            200..300 => serde_json::from_slice(&body).map_err(|error| self.silent(&error)),
            // A proxy's page does not say which server is down.
            502..=504 if serde_json::from_slice::<Value>(&body).is_err() => Err(self.silent(&refusal(status, &body))),
            _ => Err(refusal(status, &body)),
        }
    }

    /// Sends a request whose response comes piece by piece, in the type that `accept` names.
    pub(crate) async fn open(
        &self,
        path: &str,
        body: &Value,
        accept: &'static str,
    ) -> Result<Response<ReceivedBody>, Fault> {
        let mut request = self.request(Method::POST, path, Some(body))?.map(|body| vec![Bytes::from(body)]);
        request.headers_mut().insert(header::ACCEPT, header::HeaderValue::from_static(accept));
        Box::pin(self.client.open(request, SILENCE)).await.map_err(|error| self.silent(&error))
    }

    fn request(&self, method: Method, path: &str, body: Option<&Value>) -> Result<Request<String>, Fault> {
        let request = Request::builder().method(method).uri(path).header(header::ACCEPT, "application/json");
        let request = match body {
            Some(_) => request.header(header::CONTENT_TYPE, "application/json"),
            None => request,
        };
        let body = body.map(Value::to_string).unwrap_or_default();
        request.body(body).map_err(|error| Fault::invalid(error.to_string()))
    }

    fn silent(&self, cause: &dyn fmt::Display) -> Fault {
        Fault::new(StatusCode::BAD_GATEWAY, format!("{} is not responding: {cause}", self.client.url()))
    }
}

/// The error of a server, in its own words.
pub(crate) fn refusal(status: u16, body: &[u8]) -> Fault {
    let message =
        serde_json::from_slice::<Value>(body).ok().and_then(|body| Some(body.get("message")?.as_str()?.to_owned()));
    let text = || String::from_utf8_lossy(body.get(..1 << 10).unwrap_or(body)).trim().to_owned();
    let message = message.unwrap_or_else(text);
    let message = if message.is_empty() { format!("status {status}") } else { message };
    let status = match status {
        // The browser must not ask for another login, because its login is for the cluster.
        401 => StatusCode::FORBIDDEN,
        400..500 => StatusCode::from_u16(status).unwrap_or(StatusCode::BAD_REQUEST),
        _ => StatusCode::BAD_GATEWAY,
    };
    Fault::new(status, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_shown_without_its_login() {
        let server = Neighbour::new("http://ada:secret@registry:8081/api/").unwrap();
        assert_eq!((server.url(), server.wants_name()), ("http://registry:8081/api", false));
        assert!(!format!("{server:?}").contains("secret") && Neighbour::new("registry").is_err());
        let own = Neighbour::within("http://a:1".to_owned(), "http://node:pw@b:2".to_owned());
        assert!(own.wants_name() && !format!("{own:?}").contains("pw"));
    }

    #[test]
    fn the_words_of_a_server_are_kept() {
        let fault = refusal(422, br#"{"error_code": 42201, "message": "no"}"#);
        assert_eq!((fault.to_string().as_str(), fault.is_missing()), ("no", false));
        assert_eq!(refusal(500, b"").to_string(), "status 500");
        assert!(refusal(404, b"Not Found").is_missing());
    }
}
