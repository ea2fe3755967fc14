//! The answers of DESCRIBE and EXPLAIN as text.

use serde_json::Value;

use super::console::{plain, table};

/// Width of the tables in a description, whose lines are not cut.
const WIDTH: usize = usize::MAX;

/// The text of a `DESCRIBE` or `EXPLAIN` entity; `None` for other entities.
pub(super) fn describe(entity: &Value) -> Option<String> {
    let all = |field: &str, describe: fn(&Value) -> String| {
        entity[field].as_array().into_iter().flatten().map(describe).collect::<Vec<_>>().join("\n")
    };
    match entity["@type"].as_str()? {
        "sourceDescription" => Some(source(&entity["sourceDescription"])),
        "source_descriptions" => Some(all("sourceDescriptions", source)),
        "queryDescription" => Some(query(&entity["queryDescription"])),
        "query_descriptions" => Some(all("queryDescriptions", query)),
        "describe_function" => Some(function(entity)),
        "connector_description" => Some(connector(entity)),
        "executionPlan" => Some(plain(&entity["executionPlan"])),
        _ => None,
    }
}

/// A type, such as `ARRAY<STRUCT<A INTEGER>>`.
pub(super) fn type_text(schema: &Value) -> String {
    let member = || type_text(&schema["memberSchema"]);
    match schema["type"].as_str().unwrap_or("?") {
        "ARRAY" => format!("ARRAY<{}>", member()),
        "MAP" => format!("MAP<STRING, {}>", member()),
        "STRUCT" => {
            let field = |field: &Value| format!("{} {}", plain(&field["name"]), type_text(&field["schema"]));
            let fields: Vec<String> = schema["fields"].as_array().into_iter().flatten().map(field).collect();
            format!("STRUCT<{}>", fields.join(", "))
        }
        "DECIMAL" if schema["parameters"].is_object() => {
            format!("DECIMAL({}, {})", schema["parameters"]["precision"], schema["parameters"]["scale"])
        }
        name => name.to_owned(),
    }
}

/// A line with a name and a value; nothing if there is no value.
fn line(name: &str, value: &Value) -> String {
    match plain(value).as_str() {
        "null" | "" | "{}" => String::new(),
        text => format!("{name:<20} : {text}\n"),
    }
}

/// A title with a line below it.
fn title(text: &str) -> String {
    format!("\n{text}\n{}\n", "-".repeat(text.len()))
}

fn fields(description: &Value, is_table: bool) -> String {
    let field = |field: &Value| {
        let role = match field["type"].as_str() {
            Some("KEY") => {
                let key = if is_table { "(primary key)" } else { "(key)" };
                let window = description["windowType"].as_str().map(|kind| format!(" (Window type: {kind})"));
                key.to_owned() + &window.unwrap_or_default()
            }
            Some("HEADER") => match field["headerKey"].as_str() {
                Some(key) => format!("(header('{key}'))"),
                None => "(headers)".to_owned(),
            },
            _ => String::new(),
        };
        let of = type_text(&field["schema"]);
        vec![plain(&field["name"]), if role.is_empty() { of } else { format!("{of:<16} {role}") }]
    };
    let rows: Vec<Vec<String>> = description["fields"].as_array().into_iter().flatten().map(field).collect();
    if rows.is_empty() { String::new() } else { table(&["Field", "Type"], &rows, WIDTH) }
}

/// A title with a line for each element; nothing without elements.
fn lines(name: &str, elements: &Value, of: fn(&Value) -> String) -> String {
    match elements.as_array() {
        Some(elements) if !elements.is_empty() => {
            title(name) + &elements.iter().map(|element| of(element) + "\n").collect::<String>()
        }
        _ => String::new(),
    }
}

/// `STREAM`, `TABLE` or `MATERIALIZED VIEW`. The API describes a view as a table.
pub(super) fn source_kind(source: &Value) -> String {
    if source["isView"] == true { "MATERIALIZED VIEW".to_owned() } else { plain(&source["type"]) }
}

fn source(source: &Value) -> String {
    let kind = source_kind(source);
    let is_table = plain(&source["type"]).eq_ignore_ascii_case("TABLE");
    let kind_line = line("Type", &kind.as_str().into());
    let name = line("Name", &source["name"]);
    if source["extended"] != true {
        let hint = "Add EXTENDED to see the topic, the queries and their statistics.";
        let view = if source["isView"] == true { kind_line.as_str() } else { "" };
        return format!("{name}{view}{}{hint}\n", fields(source, is_table));
    }
    let timestamp = match source["timestamp"].as_str() {
        None | Some("") => "ROWTIME (the record timestamp)".into(),
        Some(column) => column.into(),
    };
    let topic = match source["partitions"].as_i64() {
        None | Some(0) => plain(&source["topic"]),
        Some(partitions) => {
            let replication = &source["replication"];
            format!("{} (partitions: {partitions}, replication: {replication})", plain(&source["topic"]))
        }
    };
    let query = |query: &Value| {
        let text = plain(&query["queryString"]).replace('\n', " ");
        format!("{} ({}) : {text}", plain(&query["id"]), query["state"].as_str().unwrap_or("N/A"))
    };
    [
        name,
        kind_line,
        line("Timestamp field", &timestamp),
        line("Key format", &source["keyFormat"]),
        line("Value format", &source["valueFormat"]),
        line("Kafka topic", &topic.into()),
        line("Statement", &source["statement"]),
        "\n".to_owned(),
        fields(source, is_table),
        lines("Dependent streams and tables", &source["sourceConstraints"], plain),
        lines(&format!("Queries reading this {kind}"), &source["readQueries"], query),
        lines(&format!("Queries writing this {kind}"), &source["writeQueries"], query),
        statistics(source),
        groups(source),
    ]
    .concat()
}

fn statistics(source: &Value) -> String {
    let of_hosts = ["clusterStatistics", "clusterErrorStats"].map(|field| source[field].as_array());
    let metrics: Vec<&Value> = of_hosts.into_iter().flatten().flatten().collect();
    if metrics.is_empty() {
        let [own, errors] = ["statistics", "errorStats"].map(|field| source[field].as_str().unwrap_or_default());
        return format!("{}{own}\n{errors}\n", title("Statistics for this server"));
    }
    let row = |metric: &&Value| {
        let host = format!("{}:{}", plain(&metric["host"]["host"]), metric["host"]["port"]);
        vec![host, plain(&metric["name"]), plain(&metric["value"]), plain(&metric["timestamp"])]
    };
    let mut rows: Vec<Vec<String>> = metrics.iter().map(row).collect();
    rows.sort();
    title("Statistics per server") + &table(&["Host", "Metric", "Value", "Last Message"], &rows, WIDTH)
}

fn groups(source: &Value) -> String {
    let mut text = String::new();
    for group in source["queryOffsetSummaries"].as_array().into_iter().flatten() {
        text.push_str(&format!("\n{}", line("Consumer Group", &group["groupId"])));
        for topic in group["topicSummaries"].as_array().into_iter().flatten() {
            let row = |partition: &Value| {
                let [start, end, offset] = ["logStartOffset", "logEndOffset", "consumerOffset"]
                    .map(|field| partition[field].as_i64().unwrap_or_default());
                let lag = end.saturating_sub(offset);
                [&partition["partition"], &start.into(), &end.into(), &offset.into(), &lag.into()].map(plain).to_vec()
            };
            let rows: Vec<Vec<String>> = topic["offsets"].as_array().into_iter().flatten().map(row).collect();
            text.push_str(&line("Kafka topic", &topic["kafkaTopic"]));
            text.push_str(&table(&["Partition", "Start Offset", "End Offset", "Offset", "Lag"], &rows, WIDTH));
        }
    }
    text
}

fn query(query: &Value) -> String {
    let part = |name: &str, field: &str| match query[field].as_str() {
        None | Some("") => String::new(),
        Some(text) => format!("{}{text}\n", title(name)),
    };
    let properties = query["overriddenProperties"].as_object().into_iter().flatten();
    let properties: Vec<Vec<String>> = properties.map(|(name, value)| vec![name.clone(), plain(value)]).collect();
    let error = |error: &Value| format!("{} : {}", plain(&error["type"]), plain(&error["errorMessage"]));
    [
        line("ID", &query["id"]),
        line("Query Type", &query["queryType"]),
        line("SQL", &query["statementText"]),
        line("Host Query Status", &query["ksqlHostQueryStatus"]),
        event_time(&query["eventTime"]),
        "\n".to_owned(),
        fields(query, false),
        lines("Inputs:", &query["sources"], plain),
        lines("Outputs:", &query["sinks"], plain),
        part("Execution plan", "executionPlan"),
        part("Processing topology", "topology"),
        match properties.as_slice() {
            [] => String::new(),
            rows => title("Overridden Properties") + &table(&["Property", "Value"], rows, WIDTH),
        },
        lines("Errors", &query["queryErrors"], error),
    ]
    .concat()
}

fn event_time(time: &Value) -> String {
    let held_by = &time["heldBy"];
    let partition = held_by["topic"].as_str().map(|topic| format!("{topic}-{}", held_by["partition"]));
    [
        line("Late Records", &time["lateRecords"]),
        line("Future Records", &time["futureRecords"]),
        line("Watermark", &time["watermark"].as_i64().map(ottla_admin::units::moment).into()),
        line("Watermark Held By", &partition.into()),
    ]
    .concat()
}

fn function(entity: &Value) -> String {
    let name = plain(&entity["name"]).to_uppercase();
    let part = |indent: &str, name: &str, value: &Value| match value.as_str().map(str::trim) {
        None | Some("") => String::new(),
        Some(text) => format!("{indent}{name:<12}: {text}\n"),
    };
    let mut text = part("", "Name", &name.clone().into());
    for (label, field) in [("Author", "author"), ("Version", "version"), ("Overview", "description"), ("Type", "type")]
    {
        text.push_str(&part("", label, &entity[field]));
    }
    for variation in entity["functions"].as_array().into_iter().flatten() {
        let arguments: Vec<&Value> = variation["arguments"].as_array().into_iter().flatten().collect();
        let argument = |argument: &&Value| {
            let repeats = if argument["isVariadic"] == true { "[]" } else { "" };
            format!("{} {}{repeats}", plain(&argument["name"]), plain(&argument["type"])).trim_start().to_owned()
        };
        let listed: Vec<String> = arguments.iter().map(argument).collect();
        text.push_str(&format!("\n\t{:<12}: {name}({})\n", "Variation", listed.join(", ")));
        text.push_str(&part("\t", "Returns", &variation["returnType"]));
        text.push_str(&part("\t", "Description", &variation["description"]));
        for argument in arguments {
            text.push_str(&part("\t", &plain(&argument["name"]), &argument["description"]));
        }
    }
    text
}

fn connector(entity: &Value) -> String {
    let status = &entity["status"];
    let task = |task: &Value| ["id", "state", "trace"].map(|field| task[field].clone()).iter().map(cell).collect();
    let tasks: Vec<Vec<String>> = status["tasks"].as_array().into_iter().flatten().map(task).collect();
    [
        line("Name", &status["name"]),
        line("Class", &entity["connectorClass"]),
        line("Type", &status["type"]),
        line("State", &status["connector"]["state"]),
        line("WorkerId", &status["connector"]["worker_id"]),
        line("Trace", &status["connector"]["trace"]),
        if tasks.is_empty() {
            String::new()
        } else {
            "\n".to_owned() + &table(&["Task ID", "State", "Error Trace"], &tasks, WIDTH)
        },
        lines("Related Topics", &entity["topics"], plain),
    ]
    .concat()
}

/// A value in a table, where null is nothing.
fn cell(value: &Value) -> String {
    if value.is_null() { String::new() } else { plain(value) }
}
