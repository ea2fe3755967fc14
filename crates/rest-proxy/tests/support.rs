//! A node, a proxy in this process, and a client.

use ottla_env::polling::TEST_TIMEOUT;
use ottla_env::time;
use ottla_http::{Call, HttpClient, Method};
use ottla_rest_proxy::{RestConfig, RestProxy, start};
use ottla_testkit::fixture::with_server;
use ottla_testkit::process::Server;
use serde_json::{Value, json};

pub(crate) const V2: &str = "application/vnd.kafka.v2+json";
pub(crate) const BINARY: &str = "application/vnd.kafka.binary.v2+json";
pub(crate) const JSON: &str = "application/vnd.kafka.json.v2+json";

const PROPERTIES: [(&str, &str); 4] = [
    ("ottla.schema.registry.listener", "127.0.0.1:0"),
    ("group.initial.rebalance.delay.ms", "0"),
    ("offsets.topic.num.partitions", "1"),
    ("auto.create.topics.enable", "false"),
];

/// A proxy with its cluster.
pub(crate) struct Proxy {
    client: HttpClient,
    pub(crate) registry: HttpClient,
    proxy: RestProxy,
    _node: Server,
}

/// Runs a scenario with a proxy for a cluster of one node.
pub(crate) fn with_proxy(properties: &[(&str, &str)], scenario: impl AsyncFnOnce(&Proxy)) {
    with_server(&PROPERTIES, |node| async move {
        let registry = node.registry().await;
        let mut config = RestConfig::default();
        let own = [
            ("listeners", "http://127.0.0.1:0"),
            ("bootstrap.servers", &node.address().to_string()),
            ("schema.registry.url", &registry),
            ("producer.linger.ms", "0"),
            ("fetch.min.bytes", "0"),
            ("consumer.request.timeout.ms", "10000"),
        ];
        own.iter().chain(properties).for_each(|(name, value)| config.set(name, value).unwrap());
        let proxy = start(config).await.unwrap();
        let client = HttpClient::new(&format!("http://{}", proxy.address()), None).unwrap();
        let proxy = Proxy { client, registry: HttpClient::new(&registry, None).unwrap(), proxy, _node: node };
        scenario(&proxy).await;
        proxy.proxy.stop().await;
    });
}

impl Proxy {
    pub(crate) async fn send(&self, method: Method, path: &str, body: Option<&str>, media_type: &str) -> (u16, Value) {
        let call = Call { method, path, body, media_type };
        // The stack of a test has no room for the connection in each of the futures above.
        let (status, body) = Box::pin(self.client.send(&call)).await.unwrap();
        (status, serde_json::from_slice(&body).unwrap_or_else(|_| String::from_utf8(body).unwrap().into()))
    }

    pub(crate) async fn get(&self, path: &str) -> (u16, Value) {
        self.send(Method::GET, path, None, "application/json").await
    }

    /// A response that must succeed.
    pub(crate) async fn found(&self, path: &str) -> Value {
        let (status, body) = self.get(path).await;
        assert_eq!(status, 200, "{path}: {body}");
        body
    }

    pub(crate) async fn post(&self, path: &str, body: &Value, media_type: &str) -> (u16, Value) {
        self.send(Method::POST, path, Some(&body.to_string()), media_type).await
    }

    /// Creates a topic, and returns the path of the cluster.
    pub(crate) async fn create(&self, topic: &str, partitions: i32) -> String {
        let clusters = self.found("/v3/clusters").await;
        let cluster = format!("/v3/clusters/{}", clusters["data"][0]["cluster_id"].as_str().unwrap());
        let body = json!({ "topic_name": topic, "partitions_count": partitions });
        let (status, created) = self.post(&format!("{cluster}/topics"), &body, "application/json").await;
        assert_eq!((status, &created["partitions_count"]), (201, &json!(partitions)), "{created}");
        cluster
    }

    /// Creates an instance that reads from the beginning, and returns its path.
    pub(crate) async fn consumer(&self, group: &str, format: &str, properties: &Value) -> String {
        let mut body = json!({ "format": format, "auto.offset.reset": "earliest" });
        body.as_object_mut().unwrap().extend(properties.as_object().unwrap().clone());
        let (status, created) = self.post(&format!("/consumers/{group}"), &body, V2).await;
        assert_eq!(status, 200, "{created}");
        let instance = created["instance_id"].as_str().unwrap();
        let path = format!("/consumers/{group}/instances/{instance}");
        assert!(created["base_uri"].as_str().unwrap().ends_with(&path), "{created}");
        path
    }

    /// Reads records until there are as many as this.
    pub(crate) async fn records(&self, instance: &str, count: usize, media_type: &str) -> Vec<Value> {
        let mut records = Vec::new();
        let read = async {
            while records.len() < count {
                let (status, body) = self.send(Method::GET, &format!("{instance}/records"), None, media_type).await;
                assert_eq!(status, 200, "{body}");
                records.extend(body.as_array().unwrap().iter().cloned());
            }
        };
        time::timeout(TEST_TIMEOUT, read).await.unwrap();
        records
    }
}
