//! Results of statements: a list becomes a table, a description becomes text. The fields are those of ksqlDB's REST
//! API.

use anyhow::Context as _;
use serde_json::Value;

use super::console::{Console, plain};
use super::{OutputFormat, descriptions};

/// A list: the type and the field of its entity, and the columns with the fields of an element.
type List = (&'static str, &'static str, &'static [(&'static str, &'static str)]);

const LISTS: [List; 11] = [
    ("streams", "streams", SOURCES_OF_STREAMS),
    ("tables", "tables", SOURCES_OF_TABLES),
    ("views", "views", &[("View Name", "name"), ("Query", "query")]),
    (
        "queries",
        "queries",
        &[
            ("Query ID", "id"),
            ("Query Type", "queryType"),
            ("Status", "state"),
            ("Sink Name", "sinks"),
            ("Sink Kafka Topic", "sinkKafkaTopics"),
            ("Query String", "queryString"),
        ],
    ),
    (
        "kafka_topics",
        "topics",
        &[("Kafka Topic", "name"), ("Partitions", "/partitions"), ("Partition Replicas", "replicaInfo")],
    ),
    (
        "kafka_topics_extended",
        "topics",
        &[
            ("Kafka Topic", "name"),
            ("Partitions", "/partitions"),
            ("Partition Replicas", "replicaInfo"),
            ("Consumers", "consumerCount"),
            ("ConsumerGroups", "consumerGroupCount"),
        ],
    ),
    ("function_names", "functions", &[("Function Name", "name"), ("Category", "category")]),
    ("variables", "variables", &[("Variable Name", "name"), ("Value", "value")]),
    (
        "connector_list",
        "connectors",
        &[("Connector Name", "name"), ("Type", "type"), ("Class", "className"), ("Status", "state")],
    ),
    (
        "connector_plugins_list",
        "connectorsPlugins",
        &[("Class", "className"), ("Type", "type"), ("Version", "version")],
    ),
    (
        "properties",
        "properties",
        &[("Property", "name"), ("Scope", "scope"), ("Default override", "/override"), ("Effective Value", "value")],
    ),
];

const SOURCES_OF_STREAMS: &[(&str, &str)] = &[
    ("Stream Name", "name"),
    ("Kafka Topic", "topic"),
    ("Key Format", "keyFormat"),
    ("Value Format", "valueFormat"),
    ("Windowed", "isWindowed"),
];
const SOURCES_OF_TABLES: &[(&str, &str)] = &[
    ("Table Name", "name"),
    ("Kafka Topic", "topic"),
    ("Key Format", "keyFormat"),
    ("Value Format", "valueFormat"),
    ("Windowed", "isWindowed"),
];

/// Prints the results of a request.
pub(super) fn print(console: &mut Console, entities: &[Value]) -> anyhow::Result<()> {
    if console.format == OutputFormat::Json {
        return Ok(console.print(&serde_json::to_string_pretty(entities)?)?);
    }
    for entity in entities {
        console.print("")?;
        if entities.len() > 1 {
            console.print(&plain(&entity["statementText"]))?;
        }
        entity_text(console, entity).with_context(|| format!("cannot print {}", entity["@type"]))?;
        for warning in entity["warnings"].as_array().into_iter().flatten() {
            console.warn(plain(&warning["message"]))?;
        }
    }
    Ok(())
}

fn entity_text(console: &mut Console, entity: &Value) -> anyhow::Result<()> {
    let kind = entity["@type"].as_str().unwrap_or_default();
    if let Some((_, field, columns)) = LISTS.into_iter().find(|(known, ..)| *known == kind) {
        let elements = entity[field].as_array().into_iter().flatten();
        // Without views, the columns are those of ksqlDB.
        let has_views = elements.clone().any(|element| element["isView"] == true);
        let columns = [columns, if has_views { &[("Type", "/kind")] } else { &[] }].concat();
        let head: Vec<&str> = columns.iter().map(|(name, _)| *name).collect();
        let row = |element| columns.iter().map(|(_, field)| cell(entity, element, field)).collect();
        let mut rows: Vec<Vec<String>> = elements.map(row).collect();
        if !matches!(kind, "queries" | "kafka_topics" | "kafka_topics_extended") {
            rows.sort();
        }
        if kind == "function_names" {
            rows.sort_by(|left, right| left.last().cmp(&right.last()));
        }
        console.table(&head, &rows)?;
    }
    let message = |text: String| vec![vec![text]];
    match kind {
        "queries" => console.print("EXPLAIN followed by a query ID shows its plan and state.")?,
        "function_names" => {
            console.print("DESCRIBE FUNCTION followed by a name shows its signatures.")?;
        }
        "streams" | "tables" if entity[kind].as_array().is_some_and(Vec::is_empty) => {
            console.print("Only what CREATE has declared is listed. SHOW TOPICS lists the topics.")?;
        }
        _ if LISTS.iter().any(|(known, ..)| *known == kind) => {}
        "type_list" => {
            let types = entity["types"].as_object().into_iter().flatten();
            let rows: Vec<Vec<String>> =
                types.map(|(name, of)| vec![name.clone(), descriptions::type_text(of)]).collect();
            console.table(&["Type Name", "Schema"], &rows)?;
        }
        "currentStatus" => {
            let text = plain(&entity["commandStatus"]["message"]);
            console.table(&["Message"], &message(text.lines().next().unwrap_or_default().to_owned()))?;
        }
        "connector_info" => {
            console.table(&["Message"], &message(format!("Created connector {}", plain(&entity["info"]["name"]))))?;
        }
        "drop_connector" => {
            console.table(&["Message"], &message(format!("Dropped connector {}", entity["connectorName"])))?;
        }
        "terminate_query" => {
            console.table(&["Message"], &message(format!("Terminated query {}", entity["queryId"])))?;
        }
        "warning_entity" => console.table(&["Message"], &message(plain(&entity["message"])))?,
        "assert_topic" | "assert_schema" => console.print(&assertion(entity))?,
        _ => match descriptions::describe(entity) {
            Some(text) => console.print(&text)?,
            None => console.print(&serde_json::to_string_pretty(entity)?)?,
        },
    }
    Ok(())
}

/// A cell of a list. A field with a slash is computed.
fn cell(entity: &Value, element: &Value, field: &str) -> String {
    let is_in = |list: &str| entity[list].as_array().is_some_and(|names| names.contains(&element["name"]));
    match (field, &element[field.trim_start_matches('/')]) {
        ("/partitions", _) => element["replicaInfo"].as_array().map_or(0, Vec::len).to_string(),
        ("/kind", _) => descriptions::source_kind(element),
        ("/override", _) if is_in("overwrittenProperties") => "SESSION".to_owned(),
        ("/override", _) if is_in("defaultProperties") => String::new(),
        ("/override", _) => "SERVER".to_owned(),
        ("replicaInfo", Value::Array(replicas)) => match replicas.as_slice() {
            [] => "0".to_owned(),
            [first, others @ ..] if others.iter().all(|other| other == first) => plain(first),
            replicas => joined(replicas, ", "),
        },
        (_, Value::Array(names)) => joined(names, ","),
        ("queryString", text) => plain(text).replace('\n', " "),
        ("value", Value::Null) => "NULL".to_owned(),
        (_, Value::Null) => String::new(),
        (_, value) => plain(value),
    }
}

fn joined(values: &[Value], separator: &str) -> String {
    values.iter().map(plain).collect::<Vec<_>>().join(separator)
}

fn assertion(entity: &Value) -> String {
    let exists = if entity["exists"] == true { "exists" } else { "does not exist" };
    if entity["@type"] == "assert_topic" {
        return format!("Topic {} {exists}.", plain(&entity["topicName"]));
    }
    let named = |field: &str| match &entity[field] {
        Value::Null => String::new(),
        value => format!(" {field} {}", plain(value)),
    };
    format!("Schema with{}{} {exists}.", named("subject"), named("id"))
}
