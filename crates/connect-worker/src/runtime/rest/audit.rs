//! Describes the requests that change connectors or loggers, for the audit log.

use ottla_audit::Action;
use serde_json::{Value, json};

use super::Call;

/// The change that a request makes, if any.
pub(super) fn action(call: &Call<'_>) -> Option<Action> {
    let body = || call.read::<Value>().unwrap_or_default();
    let (method, name, rest) = match (call.method.as_str(), call.path) {
        ("POST", ["connectors"]) => {
            let body = body();
            let config = field(&body, "config", 1);
            let name = field(&body, "name", 0).as_str().or(config["name"].as_str()).unwrap_or_default();
            return Some(Action::new("CreateConnector", "Connector", name.trim()).with(summary(config)));
        }
        ("PUT", ["admin", "loggers", name]) => {
            let details = json!({ "level": field(&body(), "level", 0).as_str() });
            return Some(Action::new("SetLogLevel", "Logger", name).with(details));
        }
        (method, ["connectors", name, rest @ ..]) => (method, name, rest),
        _ => return None,
    };
    let of = |operation| Action::new(operation, "Connector", name);
    Some(match (method, rest) {
        ("DELETE", []) => of("DeleteConnector"),
        ("PUT" | "PATCH", ["config"]) => of("ConfigureConnector").with(summary(&body())),
        ("PUT", ["pause"]) => of("PauseConnector"),
        ("PUT", ["resume"]) => of("ResumeConnector"),
        ("PUT", ["stop"]) => of("StopConnector"),
        ("POST", ["restart"]) => of("RestartConnector"),
        ("POST", ["tasks", task, "restart"]) => of("RestartTask").with(json!({ "task": task })),
        ("POST", ["tasks"]) => of("ConfigureTasks"),
        ("PUT", ["fence"]) => of("FenceTasks"),
        ("PUT", ["topics", "reset"]) => of("ResetActiveTopics"),
        ("PATCH", ["offsets"]) => of("AlterOffsets"),
        ("DELETE", ["offsets"]) => of("DeleteOffsets"),
        _ => return None,
    })
}

/// A field of a body, which is an object or an array of the fields in order.
fn field<'b>(body: &'b Value, name: &str, position: usize) -> &'b Value {
    body.get(position).unwrap_or(&body[name])
}

/// The class and the property names of a configuration. Any other value can be a secret.
fn summary(config: &Value) -> Value {
    let names: Vec<&String> = config.as_object().into_iter().flat_map(|config| config.keys()).collect();
    match config["connector.class"].as_str() {
        Some(class) => json!({ "connector.class": class, "properties": names }),
        None => json!({ "properties": names }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_array_is_recorded_like_an_object() {
        for (method, path, bodies) in [
            ("POST", &["connectors"][..], [r#"["a",{"b":1},null]"#, r#"{"name":"a","config":{"b":1}}"#]),
            ("PUT", &["admin", "loggers", "root"][..], [r#"["OFF"]"#, r#"{"level":"OFF"}"#]),
        ] {
            let [array, object] = bodies.map(|body| {
                let call =
                    Call { method: method.parse().unwrap(), path, query: Default::default(), body: body.as_bytes() };
                action(&call).unwrap()
            });
            assert_eq!(array, object);
        }
    }
}
