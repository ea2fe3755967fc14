//! The console's API with the systems around it: other clusters, workers, registries and clients with certificates.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod certificates;
mod clusters;
mod dead_letters;
mod registry;

use std::net::SocketAddr;

use serde_json::{Value, json};

use crate::support::http::{get, post};
use crate::support::service::Service;
use crate::support::{Node, eventually};

/// A standalone console.
struct Console {
    address: SocketAddr,
    _process: Service,
}

impl Console {
    /// `flags` name the servers beside the cluster.
    async fn start(node: &Node, flags: &str) -> Self {
        let arguments = format!("console --listen 127.0.0.1:0 -b {} {flags}", node.server.address());
        let (process, address) = Service::start(arguments.trim_end()).await;
        Self { address, _process: process }
    }

    async fn get(&self, path: &str) -> Value {
        let answer = get(self.address, &format!("/api{path}")).await;
        assert_eq!(answer.status, 200, "{path}: {answer:?}");
        answer.json()
    }

    async fn post(&self, path: &str, body: Value) -> Value {
        let answer = post(self.address, &format!("/api{path}"), &body).await;
        assert_eq!(answer.status, 200, "{path} {body}: {answer:?}");
        answer.json()
    }

    /// Previews an action and executes its plan, as a dialog does. Returns the preview.
    async fn confirm(&self, path: &str, arguments: Value) -> Value {
        let (mut previewed, mut planned) = (arguments.clone(), arguments);
        previewed["dry_run"] = json!(true);
        let preview = self.post(path, previewed).await;
        planned["plan"] = preview["plan"].clone();
        self.post(path, planned).await;
        preview
    }

    /// Waits until the JSON at a path has a value at a pointer.
    async fn shows(&self, path: &str, pointer: &str, value: Value) {
        eventually(&format!("{path} has {value} at {pointer}"), async || {
            let answer = get(self.address, &format!("/api{path}")).await;
            answer.status == 200 && answer.json().pointer(pointer) == Some(&value)
        })
        .await;
    }

    /// The texts of a topic's values, from the oldest on.
    async fn values(&self, topic: &str) -> Value {
        let page = self.get(&format!("/topics/{topic}/records?from=earliest")).await;
        page["records"].as_array().unwrap().iter().map(|record| record["value"]["text"].clone()).collect()
    }
}
