//! [`CatalogServer`]: a server with the paths, requirements and updates of Iceberg's REST interface that the connector
//! uses. Its tables are in a directory.

use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;
use std::sync::Arc;

use ottla_env::time;
use ottla_http::{Handler, HttpServer, Incoming, Reply, Request, StatusCode, read_body, segments, text};
use parking_lot::Mutex;
use serde_json::{Value, json};

use crate::iceberg::format::metadata::Metadata;
use crate::iceberg::format::schema::Schema;
use crate::iceberg::format::spec::Spec;
use crate::iceberg::format::update::{apply, new_table};
use crate::testing::serve;

/// What happens to the next commit.
#[derive(Debug, Clone, Copy)]
pub(super) enum Fault {
    /// Nothing, and nobody knows.
    Busy,
    /// It succeeds, but the response says something else.
    LostResponse,
    /// Another writer is faster.
    Conflict,
}

/// A server with the paths, requirements and updates of Iceberg's REST interface that the connector uses.
#[derive(Debug, Default)]
pub(super) struct CatalogServer {
    root: String,
    /// By namespace and name.
    pub(super) tables: Mutex<BTreeMap<String, Value>>,
    /// Replaces the path prefix `w`.
    pub(super) prefix: Mutex<Option<&'static str>>,
    pub(super) faults: Mutex<VecDeque<Fault>>,
    /// The number of the only valid token.
    pub(super) token: Mutex<u32>,
    /// Method and path of each request.
    pub(super) seen: Mutex<Vec<String>>,
}

type Answer = Result<Value, (u16, String)>;

impl CatalogServer {
    pub(super) async fn start(root: &str) -> (Arc<Self>, HttpServer, String) {
        let server = Arc::new(Self { root: root.to_owned(), ..Self::default() });
        let http = serve(Arc::clone(&server)).await;
        let uri = format!("http://{}/lake/", http.address());
        (server, http, uri)
    }

    pub(super) fn table(&self, name: &str) -> Metadata {
        Metadata::new(self.tables.lock()[name].clone()).unwrap()
    }

    fn create(&self, namespace: &str, body: &Value) -> Answer {
        let name = format!("{namespace}.{}", body["name"].as_str().unwrap());
        let mut tables = self.tables.lock();
        if tables.contains_key(&name) {
            return Err((409, "Table already exists".to_owned()));
        }
        let schema = Schema::from_json(&body["schema"]).unwrap();
        let texts: Vec<String> = Vec::new();
        let spec = Spec::new(&schema, &texts).unwrap();
        let properties = serde_json::from_value(body["properties"].clone()).unwrap();
        let location = format!("{}/{name}", self.root);
        let metadata =
            new_table((&format!("uuid-{}", tables.len()), &location), &schema, &spec, &properties, 1).unwrap();
        tables.insert(name.clone(), metadata.clone());
        Ok(json!({ "metadata": metadata, "config": {} }))
    }

    fn commit(&self, name: &str, body: &Value) -> Answer {
        let fault = self.faults.lock().pop_front();
        match fault {
            Some(Fault::Busy) => return Err((503, "busy".to_owned())),
            Some(Fault::Conflict) => return Err((409, "Requirement failed: branch main has changed".to_owned())),
            _ => {}
        }
        let mut tables = self.tables.lock();
        let table = Metadata::new(tables[name].clone()).unwrap();
        for requirement in body["requirements"].as_array().unwrap() {
            let is_met = match requirement["type"].as_str().unwrap() {
                "assert-table-uuid" => requirement["uuid"].as_str() == table.uuid.as_deref(),
                "assert-ref-snapshot-id" => {
                    requirement["snapshot-id"].as_i64() == table.head(requirement["ref"].as_str().unwrap())
                }
                "assert-current-schema-id" => requirement["current-schema-id"].as_i64() == Some(table.schema.id.into()),
                "assert-last-assigned-field-id" => {
                    requirement["last-assigned-field-id"].as_i64() == Some(table.last_column_id().into())
                }
                other => panic!("the requirement {other}"),
            };
            if !is_met {
                return Err((409, format!("Requirement failed: {requirement}")));
            }
        }
        let updates = body["updates"].as_array().unwrap();
        let metadata = apply(&table, updates, "old.json", time::wall_clock_ms()).unwrap();
        tables.insert(name.to_owned(), metadata.clone());
        match fault {
            Some(Fault::LostResponse) => Err((504, "the gateway was faster".to_owned())),
            _ => Ok(json!({ "metadata": metadata, "metadata-location": "new.json" })),
        }
    }

    fn answer(&self, method: &str, path: &[&str], authorization: Option<&str>, body: &[u8]) -> Answer {
        if let ("POST", ["lake", "v1", "oauth", "tokens"]) = (method, path) {
            let form = std::str::from_utf8(body).unwrap();
            assert_eq!(form, "grant_type=client_credentials&client_id=me&client_secret=s%3Ax&scope=catalog");
            return Ok(
                json!({ "access_token": format!("t-{}", self.token.lock()), "expires_in": 3600, "token_type": "bearer" }),
            );
        }
        if authorization != Some(&format!("Bearer t-{}", self.token.lock())) {
            return Err((401, "Not authorized".to_owned()));
        }
        let body: Value = serde_json::from_slice(body).unwrap_or_default();
        let prefix = self.prefix.lock().unwrap_or("w");
        match (method, path) {
            ("GET", ["lake", "v1", "config"]) => Ok(json!({ "defaults": {}, "overrides": { "prefix": prefix } })),
            (_, ["lake", "v1", other, ..]) if *other != prefix => Err((404, "Warehouse does not exist".to_owned())),
            ("POST", ["lake", "v1", _, "namespaces"]) => Err((409, "Namespace already exists".to_owned())),
            ("POST", ["lake", "v1", _, "namespaces", namespace, "tables"]) => self.create(namespace, &body),
            (_, ["lake", "v1", _, "namespaces", namespace, "tables", table]) => {
                let name = format!("{namespace}.{table}");
                let metadata = self.tables.lock().get(&name).cloned();
                match (method, metadata) {
                    (_, None) => Err((404, "Table does not exist".to_owned())),
                    ("GET", Some(metadata)) => Ok(json!({ "metadata": metadata, "config": {} })),
                    _ => self.commit(&name, &body),
                }
            }
            _ => Err((400, format!("{method} {path:?}"))),
        }
    }
}

impl Handler for CatalogServer {
    async fn handle(&self, _: IpAddr, request: Request<Incoming>) -> Reply {
        let method = request.method().to_string();
        let path = segments(request.uri().path()).unwrap();
        self.seen.lock().push(format!("{method} {}", request.uri()));
        let authorization = request.headers().get("authorization").map(|value| value.to_str().unwrap().to_owned());
        let body = read_body(request.into_body(), 1_000_000).await.unwrap();
        let path: Vec<&str> = path.iter().map(String::as_str).collect();
        match self.answer(&method, &path, authorization.as_deref(), &body) {
            Ok(answer) => text(StatusCode::OK, answer.to_string()),
            Err((status, message)) => {
                let error = json!({ "error": { "message": message, "type": "Error", "code": status } });
                text(StatusCode::from_u16(status).unwrap(), error.to_string())
            }
        }
    }
}
