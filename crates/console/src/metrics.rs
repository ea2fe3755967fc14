//! `/metrics`: all series if the operator has opened them, and otherwise those that the ACLs of the user allow.

use std::borrow::Cow;

use hyper::StatusCode;
use ottla_actions::Fault;
use ottla_client::rights::{Operation, ResourceType};
use ottla_env::collections::HashMap;
use ottla_http::{ApiError as _, Bearer, Caller, Incoming, Reply, Request, reply};

use crate::server::Console;

/// The labels whose values are protected, and the permission that shows a series with one.
const PROTECTED: [(&str, Operation, ResourceType); 6] = [
    ("topic", Operation::Describe, ResourceType::Topic),
    ("group", Operation::Describe, ResourceType::Group),
    ("consumergroup", Operation::Describe, ResourceType::Group),
    ("query", Operation::DescribeConfigs, ResourceType::Cluster),
    ("user", Operation::DescribeConfigs, ResourceType::Cluster),
    ("client_id", Operation::DescribeConfigs, ResourceType::Cluster),
];

pub(crate) async fn answer(console: &Console, request: &Request<Incoming>) -> Reply {
    match permitted(console, request).await {
        Ok(text) => reply(StatusCode::OK, "text/plain; version=0.0.4; charset=utf-8", text),
        Err(fault) => {
            let remedy =
                "to serve the metrics to everybody, set ottla.http.listener.authentication.skip.paths=/metrics";
            Fault::new(fault.status(), format!("{fault}; {remedy}")).reply("application/json")
        }
    }
}

async fn permitted(console: &Console, request: &Request<Incoming>) -> Result<String, Fault> {
    // A listener with users has let an anonymous request pass only because of `authentication.skip.paths`.
    let is_skipped = console.has_users && matches!(Caller::of(request), Caller::Anybody(_));
    let is_in_user_file = console.has_user_file && request.extensions().get::<Bearer>().is_none();
    if is_skipped || is_in_user_file || console.node.has_public_metrics() {
        return Ok(console.node.metrics());
    }
    let actor = console.cluster.observer(&console.cluster.identify(request).await?)?;
    let text = console.node.metrics();
    Ok(match console.node.has_authorizer() {
        true => filter(&text, |operation, resource_type, name| actor.sees_resource(operation, resource_type, name)),
        false => text,
    })
}

/// Omits the series with a label that the user may not see.
fn filter<'t>(text: &'t str, sees: impl Fn(Operation, ResourceType, &str) -> bool) -> String {
    let mut known = HashMap::default();
    let mut is_visible = |label: &'t str, value: &'t str| {
        let Some((_, operation, resource_type)) = PROTECTED.into_iter().find(|(name, ..)| *name == label) else {
            return true;
        };
        // A total has an empty label.
        *known
            .entry((label, value))
            .or_insert_with(|| value.is_empty() || sees(operation, resource_type, &unescape(value)))
    };
    let lines = text.split_inclusive('\n');
    lines.filter(|line| line.starts_with('#') || labels(line).all(|(label, value)| is_visible(label, value))).collect()
}

/// The names and the escaped values of the labels in a line.
fn labels(line: &str) -> impl Iterator<Item = (&str, &str)> {
    let mut rest = line.split_once('{').map_or("", |(_, rest)| rest);
    std::iter::from_fn(move || {
        let (name, quoted) = rest.trim_start_matches(',').split_once("=\"")?;
        let mut is_escaped = false;
        let end = quoted.bytes().position(|byte| {
            let is_end = byte == b'"' && !is_escaped;
            is_escaped = byte == b'\\' && !is_escaped;
            is_end
        })?;
        rest = &quoted[end + 1..];
        Some((name, &quoted[..end]))
    })
}

fn unescape(value: &str) -> Cow<'_, str> {
    if !value.contains('\\') {
        return value.into();
    }
    Vec::from_iter(value.split("\\\\").map(|part| part.replace("\\n", "\n").replace("\\\"", "\""))).join("\\").into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_series_needs_the_permissions_for_all_its_labels() {
        let lines = [
            ("# HELP a By {topic=\"secret\"}.", true),
            ("a 1", true),
            (r#"a{topic=""} 1"#, true),
            (r#"a{topic="orders",partition="0"} 1"#, true),
            (r#"a{partition="0",topic="secret"} 1"#, false),
            (r#"a{group="g\"\\n\n",topic="orders"} 1"#, true),
            (r#"a{consumergroup="g\"\\n\n",topic="secret"} 1"#, false),
            (r#"a{log_dir="\\",group="x\",topic=\"orders"} 1"#, false),
            (r#"a{user="bob"} 1"#, false),
        ];
        let sees = |_, resource_type, name: &str| {
            [(ResourceType::Topic, "orders"), (ResourceType::Group, "g\"\\n\n")].contains(&(resource_type, name))
        };
        for (line, is_visible) in lines {
            assert_eq!(filter(line, sees), if is_visible { line } else { "" });
        }
    }
}
