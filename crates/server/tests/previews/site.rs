//! [`Site`]: a node whose console previews and confirms actions.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::net::SocketAddr;

use ottla_actions::catalog::{self, OUTDATED};
use serde_json::{Value, json};

use crate::support::http::{Answer, address, get, post};
use crate::support::{Node, eventually};

pub(super) struct Site {
    pub(super) node: Node,
    http: SocketAddr,
    /// The actions whose preview was confirmed after a change.
    crossed: RefCell<BTreeSet<&'static str>>,
}

/// A preview, with the arguments that confirm it.
pub(super) struct Shown {
    action: &'static str,
    confirmation: Value,
    pub(super) result: Value,
}

impl Shown {
    pub(super) fn says(&self, text: &str) -> bool {
        self.result["summary"].to_string().contains(text)
    }
}

impl Site {
    pub(super) async fn start(properties: &[(&str, &str)]) -> Self {
        let node = Node::start(&[&[("ottla.http.listener", "127.0.0.1:0")], properties].concat()).await;
        eventually("the node is ready", async || node.server.log().contains("ready: ")).await;
        Self { http: address(&node).unwrap(), node, crossed: RefCell::default() }
    }

    pub(super) async fn get(&self, path: &str) -> Value {
        get(self.http, &format!("/api{path}")).await.json()
    }

    pub(super) async fn send(&self, action: &str, mut arguments: Value) -> Answer {
        let (_, route) = catalog::find(action).unwrap().method_and_path().unwrap();
        let parts = route.split('/').map(|part| match part.strip_prefix('{') {
            Some(name) => arguments[name.trim_end_matches('}')].take().to_string().replace('"', ""),
            None => part.to_owned(),
        });
        let path = Vec::from_iter(parts).join("/");
        post(self.http, &format!("/api{path}"), &arguments).await
    }

    /// Runs an action without a preview, as a script does.
    pub(super) async fn run(&self, action: &str, arguments: Value) -> Value {
        let answer = self.send(action, arguments).await;
        assert_eq!(answer.status, 200, "{action}: {answer:?}");
        answer.json()
    }

    /// The changes in the audit logs of the console, the broker and the services, except for internal topics.
    pub(super) async fn audited(&self) -> Vec<Value> {
        let mut events = self.get("/audit?hide_routine=1&limit=1000").await["events"].as_array().unwrap().clone();
        events.retain(|event| !event["resource"].as_str().unwrap().starts_with('_'));
        events
    }

    pub(super) async fn preview(&self, action: &'static str, arguments: Value) -> Shown {
        let (before, mut dry_run, mut confirmation) = (self.audited().await, arguments.clone(), arguments);
        dry_run["dry_run"] = true.into();
        let result = self.run(action, dry_run).await;
        assert!(result["executed"] == false && result["summary"][0].is_string(), "{action}: {result}");
        let new = Vec::from_iter(self.audited().await.into_iter().filter(|event| !before.contains(event)));
        assert!(new.is_empty(), "the preview of {action} was audited: {new:?}");
        confirmation["plan"] = result["plan"].clone();
        Shown { action, confirmation, result }
    }

    /// Confirms a preview after a change, which the action must leave alone.
    pub(super) async fn confirm(&self, shown: &Shown) -> Value {
        self.crossed.borrow_mut().insert(shown.action);
        self.run(shown.action, shown.confirmation.clone()).await
    }

    /// Confirms a preview after a change that invalidates it.
    pub(super) async fn refuses(&self, shown: &Shown) {
        self.crossed.borrow_mut().insert(shown.action);
        let answer = self.send(shown.action, shown.confirmation.clone()).await;
        assert_eq!((answer.status, &answer.json()["error"]), (400, &json!(OUTDATED)), "{}", shown.action);
    }

    /// A preview is refused after the change, which leaves what the next preview shows. That one is executed.
    pub(super) async fn cross<T>(&self, action: &'static str, arguments: Value, change: impl Future<Output = T>) {
        let stale = self.preview(action, arguments.clone()).await;
        let _changed = Box::pin(change).await;
        let fresh = self.preview(action, arguments).await;
        self.refuses(&stale).await;
        self.confirm(&fresh).await;
    }

    pub(super) async fn recreate(&self, topic: &str) {
        self.run("delete_topic", json!({ "topic": topic })).await;
        self.node.create(topic, &[]).await;
    }

    pub(super) fn has_crossed(&self, actions: &[&'static str]) {
        assert_eq!(*self.crossed.borrow(), BTreeSet::from_iter(actions.iter().copied()));
    }
}
