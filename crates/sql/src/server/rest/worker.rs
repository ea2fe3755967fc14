//! [`Worker`]: the Connect worker at `ksql.connect.url`.

use std::fmt;

use ottla_config::java_properties;
use ottla_env::{fs, task};
use ottla_http::{Call, HttpClient, Method, SslConfig, basic_authorization, path_segment};
use serde_json::Value as Json;

use crate::server::config::SqlConfig;
use crate::server::fault::Fault;

const MEDIA: &str = "application/json";
/// What the properties of the connection begin with. `ssl.*` without it hold as well.
const PREFIX: &str = "ksql.connect.";
/// `FILE` for the login in the file below. Otherwise the worker gets the login of the request.
const CREDENTIALS_SOURCE: &str = "ksql.connect.basic.auth.credentials.source";
/// A file with `username=…` and `password=…`.
const CREDENTIALS_FILE: &str = "ksql.connect.basic.auth.credentials.file";

/// The Connect worker at `ksql.connect.url`.
pub(super) struct Worker(HttpClient);

impl Worker {
    /// `login` is the header `Authorization` of the request.
    pub(super) fn new(config: &SqlConfig, login: Option<&str>) -> Result<Self, Fault> {
        if config.connect_url.is_empty() {
            return Err(Fault::server("Connectors require a Connect worker. Set ksql.connect.url on the server."));
        }
        // Reads files.
        task::blocking_here(|| {
            let own = credentials(config)?;
            // An address may have a login, too.
            let login = own.as_deref().or_else(|| login.filter(|_| !config.connect_url.contains('@')));
            HttpClient::with_ssl(&config.connect_url, login, &ssl(config)).map(Self).map_err(Fault::server)
        })
    }

    pub(super) async fn call(&self, method: Method, path: &str, body: Option<&Json>) -> Result<Json, Fault> {
        let body = body.map(Json::to_string);
        let call = Call { method, path, body: body.as_deref(), media_type: MEDIA };
        let failed = |cause: &dyn fmt::Display| Fault::server(format!("Kafka Connect cannot be reached: {cause}"));
        let (status, body) = self.0.send(&call).await.map_err(|error| failed(&error))?;
        let answer = serde_json::from_slice(&body).unwrap_or(Json::Null);
        if (200..300).contains(&status) {
            return Ok(answer);
        }
        let message = answer["message"].as_str().map_or_else(|| format!("HTTP status {status}"), str::to_owned);
        Err(Fault::new(u32::from(status) * 100, message))
    }

    /// The names of a list or of the members of an object.
    pub(super) async fn names(&self) -> Result<Vec<String>, Fault> {
        let names = self.call(Method::GET, "/connectors", None).await?;
        Ok(names.as_array().into_iter().flatten().filter_map(|name| name.as_str().map(str::to_owned)).collect())
    }

    pub(super) async fn status(&self, name: &str) -> Result<Json, Fault> {
        self.call(Method::GET, &format!("/connectors/{}/status", path_segment(name)), None).await
    }

    pub(super) async fn info(&self, name: &str) -> Result<Json, Fault> {
        self.call(Method::GET, &format!("/connectors/{}", path_segment(name)), None).await
    }
}

fn ssl(config: &SqlConfig) -> SslConfig {
    SslConfig::read(|name| {
        let own = config.properties.get(&format!("{PREFIX}{name}")).map(String::as_str);
        let value = own.or_else(|| config.listener.ssl_property(name))?;
        // ksqlDB has a word for no verification of the host, Kafka has the empty text.
        let is_unverified = name == "ssl.endpoint.identification.algorithm" && value.eq_ignore_ascii_case("none");
        Some(if is_unverified { "" } else { value }.to_owned())
    })
}

/// The header `Authorization` by the properties of the server.
fn credentials(config: &SqlConfig) -> Result<Option<String>, Fault> {
    let text = |name: &str| config.properties.get(name).map(|value| value.trim()).filter(|value| !value.is_empty());
    if !text(CREDENTIALS_SOURCE).is_some_and(|source| source.eq_ignore_ascii_case("FILE")) {
        return Ok(None);
    }
    let path = text(CREDENTIALS_FILE).ok_or_else(|| Fault::server(format!("{CREDENTIALS_FILE} is not set")))?;
    let failed = |error: &dyn fmt::Display| Fault::server(format!("{CREDENTIALS_FILE}: {error}"));
    let file = java_properties::parse(path, &fs::read(path).map_err(|error| failed(&error))?);
    let file = file.map_err(|error| failed(&error))?;
    let value =
        |wanted: &str| file.iter().rfind(|property| property.key == wanted).map(|property| property.value.trim());
    let login = value("username").zip(value("password"));
    let (user, password) =
        login.ok_or_else(|| Fault::server(format!("{CREDENTIALS_FILE}: {path} has no username and password")))?;
    Ok(Some(basic_authorization(&format!("{user}:{password}"))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_properties_of_connect_precede_those_of_the_server() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("credentials");
        fs::write_atomically(&file, "username=ada\npassword = s=cret\n").unwrap();
        let file = file.display().to_string();
        let mut config = SqlConfig::default();
        let properties = [
            ("ssl.truststore.location", "server.jks"),
            ("ssl.keystore.location", "server-key.jks"),
            ("ksql.connect.ssl.truststore.location", "connect.jks"),
            ("ksql.connect.ssl.endpoint.identification.algorithm", "none"),
        ];
        properties.iter().for_each(|(name, value)| config.set(name, value).unwrap());
        let ssl = ssl(&config);
        assert_eq!(ssl.trust_store.location.as_deref(), Some("connect.jks"));
        assert_eq!(ssl.key_store.location.as_deref(), Some("server-key.jks"));
        assert!(!ssl.checks_host);
        assert_eq!(credentials(&config).unwrap(), None);
        config.set(CREDENTIALS_SOURCE, "FILE").unwrap();
        assert!(credentials(&config).unwrap_err().message.contains("is not set"));
        config.set(CREDENTIALS_FILE, &file).unwrap();
        assert_eq!(credentials(&config).unwrap(), Some(basic_authorization("ada:s=cret")));
    }
}
