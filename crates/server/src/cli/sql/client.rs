//! [`Client`]: requests to a ksqlDB server, each on a connection of its own, with TLS if the address wants it. Rows are
//! read as they come.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use bytes::Bytes;
use ottla_admin::endpoints::{Endpoints, SQL, ServiceClient};
use ottla_http::{InvalidServer, Method, NoResponse, ReceivedBody, Request, header};
use serde::de::IgnoredAny;
use serde_json::Value;

use crate::output;

/// Statements may take any time, and Ctrl-C ends them.
const TIMEOUT: Duration = Duration::MAX;
/// Most bytes of a row, and of a response to a statement.
const LINE_MAX: usize = 64 << 20;

/// A server with the way to it.
#[derive(Debug)]
pub(super) struct Client {
    /// `user:password` from the command line.
    login: Option<String>,
    /// The `ssl.*` properties of `--config-file`.
    ssl: BTreeMap<String, String>,
    http: ServiceClient,
}

/// Rejects a URL from the user that contains credentials, which the history and the spool file would keep.
pub(super) fn check_url(url: &str) -> anyhow::Result<()> {
    let has_login = url.split('/').nth(2).is_some_and(|authority| authority.contains('@'));
    ensure!(!has_login, "the server URL must not contain credentials: use --user, or a profile");
    Ok(())
}

impl Client {
    /// A client of the server at `sql.url`. `login` and `ssl` replace those of the endpoints.
    pub(super) fn new(
        mut endpoints: Endpoints,
        login: Option<String>,
        ssl: BTreeMap<String, String>,
    ) -> anyhow::Result<Self> {
        let properties = &mut endpoints.services;
        if let Some(login) = &login {
            let has_login = properties.get("sql.url").is_some_and(|url| check_url(url).is_err());
            ensure!(!has_login, "--user conflicts with the credentials in sql.url");
            properties.remove("sql.bearer.auth.token");
            properties.insert("sql.basic.auth.user.info".to_owned(), login.clone());
        }
        if !ssl.is_empty() {
            properties.retain(|name, _| !name.starts_with("sql.ssl."));
            properties.extend(ssl.iter().map(|(name, value)| (format!("{SQL}{name}"), value.clone())));
        }
        let http = match endpoints.client(SQL) {
            Err(InvalidServer::Address(url)) => {
                bail!("{url} is not a valid URL: expected http://HOST:PORT or https://HOST:PORT")
            }
            client => client?.context("no SQL server is configured")?,
        };
        Ok(Self { login, ssl, http })
    }

    /// A client of another server. It gets the credentials from the command line, but not those of a profile.
    pub(super) fn moved(&self, url: &str) -> anyhow::Result<Self> {
        check_url(url)?;
        Self::new(Endpoints::default().with_url(SQL, Some(url)), self.login.clone(), self.ssl.clone())
    }

    /// The address.
    pub(super) fn url(&self) -> &str {
        self.http.url()
    }

    /// Sends a GET, or with a body a POST, and reads the head of the response.
    pub(super) async fn ask(&self, path: &str, body: Option<&Value>) -> anyhow::Result<Response> {
        let (head, body) = match self.http.open(Self::request(path, body)?, TIMEOUT).await {
            Err(NoResponse::Connect { cause, .. }) if cause.kind() == io::ErrorKind::ConnectionRefused => bail!(
                "cannot reach the SQL server at {}: {cause}. Start one with `ottla server` or `ottla dev --services`, \
                 or specify its URL: ottla sql http://HOST:PORT",
                self.url()
            ),
            Err(NoResponse::Connect { cause, .. }) => {
                return Err(cause).with_context(|| format!("cannot reach the SQL server at {}", self.url()));
            }
            // As a cause, a broken pipe would look like a closed standard output, which is not a failure.
            Err(error) => bail!("no response from {}: {}", self.url(), output::with_causes(&error.into())),
            Ok(response) => response.into_parts(),
        };
        let warning = head.headers.get("ottla-warning").and_then(|text| text.to_str().ok()).map(str::to_owned);
        Ok(Response { status: head.status.as_u16(), warning, body, unread: Vec::new(), searched: 0 })
    }

    fn request(path: &str, body: Option<&Value>) -> anyhow::Result<Request<Vec<Bytes>>> {
        let mut request = Request::get(path)
            .header(header::ACCEPT, "application/vnd.ksql.v1+json, application/json")
            // A request that fails on a reused connection is sent again, which could execute a statement twice.
            .header(header::CONNECTION, "close");
        if body.is_some() {
            request = request.method(Method::POST).header(header::CONTENT_TYPE, "application/json");
        }
        Ok(request.body(body.iter().map(|body| body.to_string().into()).collect())?)
    }
}

/// A response, whose body is read line by line or as a whole.
#[derive(Debug)]
pub(super) struct Response {
    status: u16,
    /// The header `Ottla-Warning`.
    pub(super) warning: Option<String>,
    body: ReceivedBody,
    /// Bytes that were received.
    unread: Vec<u8>,
    /// How many of them were searched for a line feed.
    searched: usize,
}

impl Response {
    /// The HTTP status.
    pub(super) fn status(&self) -> u16 {
        self.status
    }

    /// Reads once. Returns false at the end.
    async fn read(&mut self) -> io::Result<bool> {
        self.body.read(&mut self.unread, LINE_MAX).await.map_err(|error| match error.kind() {
            io::ErrorKind::FileTooLarge => error,
            _ => io::Error::other("the connection to the SQL server was lost"),
        })
    }

    /// The next lines, as many as have arrived; `None` at the end. A dropped future loses nothing.
    ///
    /// With `is_json`, a complete object also ends a line, because its separator may only arrive with the next row.
    pub(super) async fn lines(&mut self, is_json: bool) -> io::Result<Option<String>> {
        let end = loop {
            let fresh = self.unread.get(self.searched..).unwrap_or_default();
            if let Some(at) = fresh.iter().rposition(|byte| *byte == b'\n') {
                break self.searched + at + 1;
            }
            self.searched = self.unread.len();
            let row = self.unread.strip_prefix(b"[").unwrap_or(&self.unread);
            let is_complete = is_json && row.ends_with(b"}") && serde_json::from_slice::<IgnoredAny>(row).is_ok();
            if is_complete || !self.read().await? {
                break self.unread.len();
            }
        };
        let rest = self.unread.split_off(end);
        self.searched = rest.len();
        let lines = String::from_utf8(std::mem::replace(&mut self.unread, rest));
        let lines = lines.map_err(|_| io::Error::other("the SQL server sent invalid UTF-8"))?;
        Ok((end > 0).then_some(lines))
    }

    /// The whole body as JSON. A body that is no JSON becomes a string.
    pub(super) async fn json(mut self) -> io::Result<Value> {
        while self.read().await? {}
        let text = || Value::String(String::from_utf8_lossy(&self.unread).trim().to_owned());
        Ok(serde_json::from_slice(&self.unread).unwrap_or_else(|_| text()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_taken_apart() {
        let endpoints = Endpoints::default().with_url(SQL, Some("http://localhost:8088/"));
        let local = Client::new(endpoints, Some("ada:secret".to_owned()), BTreeMap::new()).unwrap();
        let request = Client::request("/ksql", Some(&serde_json::json!({}))).unwrap();
        assert_eq!((local.url(), request.uri().path()), ("http://localhost:8088", "/ksql"));
        assert_eq!(request.body().concat(), b"{}");
        assert_eq!(local.moved("http://[::1]/sql").unwrap().url(), "http://[::1]/sql");
        for bad in ["localhost:8088", "ftp://a", "http://", "http://a:b", "http://u:p@a", "http://a b"] {
            assert!(local.moved(bad).is_err(), "{bad}");
        }
    }
}
