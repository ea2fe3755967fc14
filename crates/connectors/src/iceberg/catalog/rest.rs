//! [`RestCatalog`]: a server with the REST interface of Apache Iceberg.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use ottla_http::{FullResponse, HttpClient, Method, Request, header, path_segment};
use serde_json::{Value, json};

use super::access::{Access, TIMEOUT};
use super::{CatalogError, NewTable, Table, TableName};
use crate::iceberg::files::{Files, MAX_METADATA};
use crate::iceberg::format::metadata::Metadata;
use crate::iceberg::format::update::Update;
use crate::retry;

/// Between the levels of a namespace, unless the server says otherwise.
const SEPARATOR: &str = "%1F";

/// How the server is reached.
#[derive(Debug, Clone)]
pub(crate) struct RestOptions {
    pub(crate) uri: String,
    /// The name of the warehouse, for servers with several.
    pub(crate) warehouse: Option<String>,
    /// The part of paths before `namespaces`, unless the server says otherwise.
    pub(crate) prefix: Option<String>,
    /// Further headers.
    pub(crate) headers: Vec<(String, String)>,
    pub(crate) access: Access,
}

/// A server with the REST interface of Apache Iceberg.
#[derive(Debug)]
pub(crate) struct RestCatalog {
    options: RestOptions,
    files: Files,
    /// What the server has said of itself.
    server: Option<Server>,
}

#[derive(Debug, Clone)]
struct Server {
    client: HttpClient,
    prefix: String,
    separator: String,
    /// The client for `iceberg.catalog.uri`, and the configuration that it received.
    origin: (HttpClient, Arc<Value>),
}

fn client(uri: &str) -> Result<HttpClient, CatalogError> {
    let client = HttpClient::new(uri, None).map_err(|error| CatalogError::needs_operator(error.to_string()))?;
    Ok(client.with_largest_answer(usize::try_from(MAX_METADATA).unwrap_or(usize::MAX)))
}

fn strings(json: &Value) -> BTreeMap<String, String> {
    let members = json.as_object().into_iter().flatten();
    members.filter_map(|(name, value)| Some((name.clone(), value.as_str()?.to_owned()))).collect()
}

impl RestCatalog {
    pub(in super::super) fn new(options: RestOptions, files: Files) -> Self {
        Self { options, files, server: None }
    }

    /// Asks the server for its configuration, unless that is cached.
    async fn server(&mut self) -> Result<Server, CatalogError> {
        if let Some(server) = &self.server {
            return Ok(server.clone());
        }
        self.read_config(client(&self.options.uri)?).await
    }

    async fn read_config(&mut self, first: HttpClient) -> Result<Server, CatalogError> {
        let query = self.options.warehouse.as_ref().map(|name| format!("?warehouse={}", path_segment(name)));
        let path = format!("/v1/config{}", query.unwrap_or_default());
        let answer = self.send(&first, Method::GET, &path, None).await.map_err(|error| match error {
            CatalogError::Missing => {
                CatalogError::needs_operator("no catalog with this name exists at iceberg.catalog.uri".to_owned())
            }
            error => error,
        })?;
        if let Some(unchanged) = self.server.as_ref().filter(|known| *known.origin.1 == answer) {
            return Ok(unchanged.clone());
        }
        let (defaults, overrides) = (strings(&answer["defaults"]), strings(&answer["overrides"]));
        // The server's defaults come before our own properties, and its overrides after them.
        let get =
            |name: &str, own: Option<&String>| overrides.get(name).or(own).or_else(|| defaults.get(name)).cloned();
        let client = match overrides.get("uri") {
            Some(uri) => client(uri)?,
            None => first.clone(),
        };
        let server = Server {
            client,
            prefix: get("prefix", self.options.prefix.as_ref()).map(|prefix| format!("/{prefix}")).unwrap_or_default(),
            separator: get("namespace-separator", None).unwrap_or_else(|| SEPARATOR.to_owned()),
            origin: (first, Arc::new(answer)),
        };
        self.files = self.files.with(&defaults, &overrides);
        Ok(self.server.insert(server).clone())
    }

    /// Sends a request, once more with another token if the server has refused the first.
    async fn send(
        &mut self,
        client: &HttpClient,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<Value, CatalogError> {
        let path = format!("{}{path}", client.base().trim_end_matches('/'));
        let mut may_renew = true;
        loop {
            let mut request =
                Request::builder().method(method.clone()).uri(&path).header(header::ACCEPT, "application/json");
            for (name, value) in &self.options.headers {
                request = request.header(name, value);
            }
            if let Some(authorization) = self.options.access.header().await? {
                request = request.header(header::AUTHORIZATION, authorization);
            }
            if body.is_some() {
                request = request.header(header::CONTENT_TYPE, "application/json");
            }
            let content = body.map(|body| Bytes::from(body.to_string())).unwrap_or_default();
            let request = request.body(content).map_err(|error| CatalogError::needs_operator(error.to_string()))?;
            let answer = Box::pin(client.request_full(request, TIMEOUT)).await;
            let response = answer.map_err(|error| match error.kind() {
                io::ErrorKind::FileTooLarge => CatalogError::needs_operator(format!(
                    "{error}: use a query engine to expire snapshots of the table"
                )),
                _ => CatalogError::retriable(error.to_string()),
            })?;
            if matches!(response.status, 401 | 419) && std::mem::take(&mut may_renew) && self.options.access.renew() {
                continue;
            }
            return judge(&response);
        }
    }

    fn namespace(server: &Server, name: &TableName) -> String {
        let levels: Vec<String> = name.namespace.iter().map(|level| path_segment(level)).collect();
        format!("/v1{}/namespaces/{}", server.prefix, levels.join(&server.separator))
    }

    fn table(&self, answer: &mut Value) -> Result<Table, CatalogError> {
        let mut properties = strings(&answer["config"]);
        let metadata = Metadata::new(answer["metadata"].take())?;
        // Of several credentials, the one with the longest location counts.
        let credentials = answer["storage-credentials"].as_array().map(Vec::as_slice).unwrap_or_default();
        let prefix = |credential: &&Value| credential["prefix"].as_str().unwrap_or_default().to_owned();
        let of_table = credentials.iter().filter(|credential| metadata.location.starts_with(&prefix(credential)));
        if let Some(credential) = of_table.max_by_key(|credential| prefix(credential).len()) {
            properties.extend(strings(&credential["config"]));
        }
        let signs = properties.get("s3.remote-signing-enabled").is_some_and(|value| value == "true");
        if signs && !properties.contains_key("s3.access-key-id") {
            let cause = "the catalog requires remote signing of S3 requests, which this connector does not support";
            return Err(CatalogError::needs_operator(cause.to_owned()));
        }
        Ok(Table { metadata, files: self.files.with(&BTreeMap::new(), &properties), version: 0 })
    }

    pub(super) async fn load(&mut self, name: &TableName) -> Result<Table, CatalogError> {
        let cached = self.server.as_ref().map(|server| server.origin.clone());
        let loaded = Box::pin(self.load_once(name)).await;
        // An outdated prefix also causes status 404, and the records of a missing table may be skipped.
        if matches!(loaded, Err(CatalogError::Missing))
            && let Some((client, config)) = cached
            && Box::pin(self.read_config(client)).await?.origin.1 != config
        {
            return Box::pin(self.load_once(name)).await;
        }
        loaded
    }

    async fn load_once(&mut self, name: &TableName) -> Result<Table, CatalogError> {
        let server = self.server().await?;
        let path = format!("{}/tables/{}", Self::namespace(&server, name), path_segment(&name.name));
        let mut answer = self.send(&server.client, Method::GET, &path, None).await?;
        self.table(&mut answer)
    }

    pub(super) async fn create(&mut self, name: &TableName, new: &NewTable<'_>) -> Result<Table, CatalogError> {
        let server = self.server().await?;
        for levels in 1..=name.namespace.len() {
            let namespace = json!({ "namespace": name.namespace.get(..levels), "properties": {} });
            let path = format!("/v1{}/namespaces", server.prefix);
            match self.send(&server.client, Method::POST, &path, Some(&namespace)).await {
                // It exists, or belongs to others, who made it.
                Ok(_) | Err(CatalogError::Conflict(_)) => {}
                Err(CatalogError::Failed(error)) if !error.is_retriable() => {}
                Err(error) => return Err(error),
            }
        }
        let body = json!({
            "name": name.name,
            "schema": new.schema.to_json(),
            "partition-spec": new.spec.to_json(),
            "properties": new.properties,
            "stage-create": false,
        });
        let path = format!("{}/tables", Self::namespace(&server, name));
        match self.send(&server.client, Method::POST, &path, Some(&body)).await {
            Ok(mut answer) => self.table(&mut answer),
            Err(CatalogError::Conflict(_)) => Err(CatalogError::Exists),
            Err(error) => Err(error),
        }
    }

    pub(super) async fn commit(&mut self, name: &TableName, update: &Update) -> Result<(), CatalogError> {
        let server = self.server().await?;
        let path = format!("{}/tables/{}", Self::namespace(&server, name), path_segment(&name.name));
        let body = json!({
            "identifier": { "namespace": name.namespace, "name": name.name },
            "requirements": update.requirements,
            "updates": update.updates,
        });
        self.send(&server.client, Method::POST, &path, Some(&body)).await.map(drop)
    }
}

/// What a response means.
fn judge(response: &FullResponse) -> Result<Value, CatalogError> {
    let (status, body) = (response.status, &response.body);
    if (200..300).contains(&status) {
        if body.is_empty() {
            return Ok(Value::Null);
        }
        // Only a server that is another one answers so.
        return serde_json::from_slice(body)
            .map_err(|error| CatalogError::needs_operator(format!("the catalog response is not valid JSON: {error}")));
    }
    let answer: Value = serde_json::from_slice(body).unwrap_or_default();
    let cause = answer["error"]["message"].as_str().unwrap_or_default();
    let cause = format!("the catalog returned status {status}: {cause}");
    Err(match status {
        // Catalogs differ in the types of their errors, but a response without the error object comes from a proxy.
        404 if answer["error"].is_object() => CatalogError::Missing,
        409 => CatalogError::Conflict(cause),
        _ => CatalogError::Failed(retry::http_error(response, cause)),
    })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use ottla_connect_api::ErrorClass::{NeedsOperator, Retriable};

    use super::*;

    #[test]
    fn only_the_catalog_can_report_that_a_table_is_missing() {
        let retry_after = Some(Duration::from_secs(7));
        let error = |status, body: &str| judge(&FullResponse { status, retry_after, body: body.into() }).unwrap_err();
        assert_eq!(error(404, r#"{"error":{"type":"NoSuchTableException"}}"#), CatalogError::Missing);
        for body in [r#"{"message":"no route"}"#, r#"{"status":404,"error":"Not Found"}"#] {
            assert!(matches!(error(404, body), CatalogError::Failed(_)), "{body}");
        }
        for (status, class) in [
            (404, NeedsOperator),
            (400, NeedsOperator),
            (403, NeedsOperator),
            (408, Retriable),
            (429, Retriable),
            (503, Retriable),
        ] {
            let CatalogError::Failed(error) = error(status, "<html>") else { panic!("{status}") };
            assert_eq!((error.class, error.retry_after), (class, retry_after), "{status}");
        }
    }
}
