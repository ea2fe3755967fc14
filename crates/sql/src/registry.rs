//! The schema registry that the server's properties name.

mod outage;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_connect_api::config::Config;
use ottla_connect_api::{DataError, SchemaStore};
use ottla_registry_client::{Registry, Retry};

pub(crate) use outage::{QueryRegistry, reading_source};

/// What the properties of the schema registry begin with.
const PREFIX: &str = "ksql.schema.registry.";
/// Requests are repeated for this time while the registry does not answer.
const RETRY: Retry = Retry { timeout: Some(Duration::from_secs(10)), delay_max: Duration::from_secs(2) };

/// A client of the schema registry: `ksql.schema.registry.url`, with `ksql.schema.registry.basic.auth.user.info` or a
/// login in the address. `None` if no address is set.
///
/// # Errors
/// When an address is not `http://HOST:PORT`.
pub fn schema_registry(properties: &BTreeMap<String, String>) -> Result<Option<Arc<dyn SchemaStore>>, DataError> {
    Ok(client(properties)?.map(|registry| Arc::new(registry) as Arc<dyn SchemaStore>))
}

/// As [`schema_registry`], with the concrete type.
pub(crate) fn client(properties: &BTreeMap<String, String>) -> Result<Option<Registry>, DataError> {
    let own = properties.iter().filter_map(|(name, value)| Some((name.strip_prefix(PREFIX)?, value)));
    let mut config = Config(own.map(|(name, value)| (name.to_owned(), value.clone())).collect());
    let Some(url) = config.0.remove("url").filter(|url| !url.trim().is_empty()) else { return Ok(None) };
    config.0.insert("schema.registry.url".to_owned(), url);
    Registry::new(&config, RETRY).map(Some)
}

#[cfg(test)]
mod tests {
    use ottla_env::net::TcpListener;
    use ottla_env::task::{self, Runtime};

    use super::*;

    #[test]
    fn the_server_logs_in_at_its_schema_registry() {
        Runtime::new(2).unwrap().block_on(async {
            let socket = TcpListener::bind("127.0.0.1:0".parse().unwrap()).await.unwrap();
            let url = format!("http://{}", socket.local_addr().unwrap());
            let served = task::spawn("registry", async move {
                let (stream, _) = socket.accept().await.unwrap();
                let mut request = vec![0; 4096];
                let n = stream.read(&mut request).await.unwrap();
                stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n{\"schema\":\"\\\"int\\\"\"}").await.unwrap();
                String::from_utf8_lossy(&request[..n]).into_owned()
            });
            let properties =
                [(format!("{PREFIX}url"), url), (format!("{PREFIX}basic.auth.user.info"), "u:p".to_owned())];
            let registry = schema_registry(&properties.into()).unwrap().unwrap();
            // Stream processing waits like this.
            let schema = task::blocking("row", move || task::wait(registry.schema(7)).unwrap()).await;
            assert_eq!(schema.unwrap().1, "\"int\"");
            let request = served.await.unwrap();
            assert!(request.starts_with("GET /schemas/ids/7 ") && request.contains("Authorization: Basic dTpw\r\n"));
        });
        assert!(schema_registry(&BTreeMap::new()).unwrap().is_none());
        assert!(schema_registry(&[(format!("{PREFIX}url"), "registry".to_owned())].into()).is_err());
    }
}
