//! Describes administrative requests for the audit log. The broker records their parameters, but sees only the proxy's
//! address, and sometimes only its principal.

use ottla_audit::Action;
use serde_json::Value;

use super::Call;

/// The change that a request makes, if any.
pub(super) fn action(call: &Call<'_>) -> Option<Action> {
    let (method @ ("POST" | "PUT" | "PATCH" | "DELETE"), ["v3", "clusters", _, path @ ..]) =
        (call.method.as_str(), call.path)
    else {
        return None;
    };
    let body = || serde_json::from_slice::<Value>(&call.body).unwrap_or_default();
    let (operation, kind, name) = match (method, path) {
        ("POST", ["topics"] | [.., "configs:alter" | "broker-configs:alter"]) if body()["validate_only"] == true => {
            return None;
        }
        ("POST", ["topics"]) => {
            return Some(Action::new("CreateTopics", "Topic", body()["topic_name"].as_str().unwrap_or_default()));
        }
        ("DELETE", ["topics", topic]) => ("DeleteTopics", "Topic", *topic),
        ("PATCH", ["topics", topic]) => ("CreatePartitions", "Topic", *topic),
        (_, ["topics", topic, "configs" | "configs:alter", ..]) => ("IncrementalAlterConfigs", "Topic", *topic),
        (_, ["brokers", broker, "configs" | "configs:alter", ..]) => ("IncrementalAlterConfigs", "Broker", *broker),
        (_, ["broker-configs" | "broker-configs:alter", ..]) => ("IncrementalAlterConfigs", "Broker", ""),
        ("POST", ["acls" | "acls:batch"]) => {
            return Some(Action::new("CreateAcls", "Acl", body()["resource_name"].as_str().unwrap_or_default()));
        }
        ("DELETE", ["acls"]) => ("DeleteAcls", "Acl", call.query.get("resource_name").unwrap_or_default()),
        _ => return None,
    };
    Some(Action::new(operation, kind, name))
}
