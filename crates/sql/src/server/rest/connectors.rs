//! Statements about connectors, which a worker of Kafka Connect at `ksql.connect.url` executes.

use ottla_config::secrets::{Passwords, Secrets};
use ottla_env::diagnostic::Diagnostic;
use ottla_http::{Method, path_segment};
use serde_json::{Value as Json, json};

use super::statements::{Request, entity};
use super::worker::Worker;
use crate::ast::{Description, Listing, Parsed, Statement};
use crate::server::access;
use crate::server::engine::Engine;
use crate::server::fault::Fault;
use crate::server::warnings::object;

/// Removes all values of the plugins' properties from traces and diagnostics, because SQL shows no configuration
/// of a connector.
fn redact_traces(status: &mut Json, config: &Json) {
    let config = config.as_object().into_iter().flatten();
    let config = config.filter_map(|(name, value)| Some((name.clone(), value.as_str()?.to_owned()))).collect();
    let secrets = Secrets::of_connector(&config, &Passwords::new());
    let length = |list: &Json| list.as_array().map_or(0, Vec::len);
    let mut paths = Vec::new();
    for unit in (0..length(&status["tasks"])).map(|task| format!("/tasks/{task}")).chain(["/connector".to_owned()]) {
        paths.push(format!("{unit}/trace"));
        for index in 0..status.pointer(&format!("{unit}/diagnostics")).map_or(0, length) {
            paths.extend(["subject", "message", "remedy"].map(|name| format!("{unit}/diagnostics/{index}/{name}")));
        }
    }
    for path in paths {
        if let Some(Json::String(text)) = status.pointer_mut(&path) {
            *text = secrets.redact(text);
        }
    }
}

/// Executes a statement about connectors. The worker gets the login of the request.
pub(super) async fn answer(engine: &Engine, parsed: &Parsed, request: &Request) -> Result<Json, Fault> {
    access::check_server(&request.actor)?;
    let worker = Worker::new(&engine.config, request.login.as_deref())?;
    match &parsed.statement {
        Statement::CreateConnector { is_sink: _, if_not_exists, name, config } => {
            if *if_not_exists && worker.names().await?.contains(name) {
                // ksqlDB's Java client recognizes this warning by "already exists".
                let message = format!("Connector {name} already exists");
                return Ok(entity(
                    "warning_entity",
                    parsed,
                    object(&Diagnostic::warning("connector_exists", name, message)),
                ));
            }
            let body = json!({ "name": name, "config": config });
            let info = worker.call(Method::POST, "/connectors", Some(&body)).await?;
            Ok(entity("connector_info", parsed, json!({ "info": info })))
        }
        Statement::DropConnector { if_exists, name } => {
            if *if_exists && !worker.names().await?.contains(name) {
                // ksqlDB's Java client recognizes this warning by "not exist".
                let message = format!("Connector '{name}' does not exist.");
                return Ok(entity(
                    "warning_entity",
                    parsed,
                    object(&Diagnostic::warning("connector_missing", name, message)),
                ));
            }
            worker.call(Method::DELETE, &format!("/connectors/{}", path_segment(name)), None).await?;
            Ok(entity("drop_connector", parsed, json!({ "connectorName": name })))
        }
        Statement::Describe(Description::Connector(name)) => {
            let (info, mut status) = (worker.info(name).await?, worker.status(name).await?);
            redact_traces(&mut status, &info["config"]);
            let topics = worker.call(Method::GET, &format!("/connectors/{}/topics", path_segment(name)), None).await;
            let topics = topics.map(|topics| topics[name]["topics"].clone()).unwrap_or_else(|_| json!([]));
            let members = json!({
                "connectorClass": info["config"]["connector.class"], "status": status, "sources": [], "topics": topics,
            });
            Ok(entity("connector_description", parsed, members))
        }
        Statement::List { subject: Listing::ConnectorPlugins, .. } => {
            let plugins = worker.call(Method::GET, "/connector-plugins", None).await?;
            let plugin = |plugin: &Json| json!({ "className": plugin["class"], "type": plugin["type"].as_str().map(str::to_uppercase), "version": plugin["version"] });
            let plugins: Vec<Json> = plugins.as_array().into_iter().flatten().map(plugin).collect();
            Ok(entity("connector_plugins_list", parsed, json!({ "connectorsPlugins": plugins })))
        }
        Statement::List { subject: Listing::Connectors { is_sink }, .. } => {
            let mut connectors = Vec::new();
            for name in worker.names().await? {
                let (info, status) = (worker.info(&name).await?, worker.status(&name).await?);
                let kind = status["type"].as_str().unwrap_or_default().to_owned();
                if is_sink.is_none_or(|is_sink| (kind == "sink") == is_sink) {
                    let (class, state) = (&info["config"]["connector.class"], listed_state(&status));
                    connectors.push(json!({ "name": name, "type": kind, "className": class, "state": state }));
                }
            }
            Ok(entity("connector_list", parsed, json!({ "connectors": connectors })))
        }
        _ => Err(Fault::statement("The statement is not a connector statement")),
    }
}

/// The state of a connector in a list. A worker reports it as running even when its tasks have failed.
fn listed_state(status: &Json) -> Json {
    let tasks = status["tasks"].as_array().map(Vec::as_slice).unwrap_or_default();
    let count = |state: &str| tasks.iter().filter(|task| task["state"] == state).count();
    let state = &status["connector"]["state"];
    if *state == "RUNNING" && count("FAILED") > 0 {
        return Json::from(format!("WARNING ({}/{} tasks RUNNING)", count("RUNNING"), tasks.len()));
    }
    state.clone()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_status_shows_no_property_values() {
        let diagnostic = json!({ "code": "rounded", "subject": "salaries_2026", "message": "in salaries_2026" });
        let mut status = json!({ "tasks": [{ "trace": "no salaries_2026", "diagnostics": [diagnostic] }] });
        redact_traces(&mut status, &json!({ "table.name.format": "salaries_2026" }));
        assert!(!status.to_string().contains("salaries") && status.to_string().contains("rounded"), "{status}");
    }

    #[test]
    fn a_list_shows_failed_tasks() {
        for (task, expected) in [("RUNNING", "RUNNING"), ("FAILED", "WARNING (0/1 tasks RUNNING)")] {
            let status = json!({ "connector": { "state": "RUNNING" }, "tasks": [{ "state": task }] });
            assert_eq!(listed_state(&status), expected);
        }
    }
}
