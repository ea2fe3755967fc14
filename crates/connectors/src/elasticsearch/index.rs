//! [`Indexes`]: where the documents of a topic go. Missing indexes and data streams are created, and those without a
//! mapping get one.

use std::collections::{BTreeMap, BTreeSet};

use ottla_connect_api::DataError;
use ottla_connect_api::data::{Record, Value};
use ottla_http::{Method, path_segment};
use serde_json::{Value as Json, json};

use super::access::Client;
use super::mapping::mapping;
use super::operation::TIMESTAMP;
use super::settings::{Documents, Target, Template};

/// The longest name of an index, in bytes.
const MAX_INDEX: usize = 255;
/// The longest last part of a data stream's name, in bytes.
const MAX_NAMESPACE: usize = 100;
/// Topics whose indexes the task remembers. A transformation can give each day its own topic.
const MAX_KNOWN: usize = if cfg!(test) { 2 } else { 1_000 };
/// The answer when another task was faster.
const EXISTS: &str = "resource_already_exists_exception";

/// Where the documents of a topic go.
#[derive(Debug, Default)]
pub(super) struct Indexes {
    /// By topic.
    names: BTreeMap<String, String>,
    /// Those that have a mapping, or get none from here.
    mapped: BTreeSet<String>,
}

/// Cuts a text after at most so many bytes.
fn shortened(text: &str, most: usize) -> &str {
    text.get(..text.floor_char_boundary(most)).unwrap_or_default()
}

/// The index of a topic.
fn index_name(topic: &str) -> String {
    let name = topic.to_lowercase().replace(':', "_");
    let name = shortened(&name, MAX_INDEX);
    match name.strip_prefix(['-', '_', '+']).unwrap_or(name) {
        dots @ ("." | "..") => dots.replace('.', "dot"),
        name => name.to_owned(),
    }
}

/// The resource of a topic.
///
/// # Errors
/// When the configuration names none.
fn resource(target: &Target, topic: &str) -> Result<String, DataError> {
    Ok(match target {
        Target::Index => index_name(topic),
        Target::Stream { name, template: None } => {
            let (before, namespace) = name.rsplit_once("${topic}").map_or((name.as_str(), None), |(before, after)| {
                (before, Some(format!("{}{after}", topic.to_lowercase())))
            });
            format!("{before}{}", shortened(&namespace.unwrap_or_default(), MAX_NAMESPACE))
        }
        Target::Stream { name, template: Some(_) } => name.replace("${topic}", &index_name(topic)),
        Target::Existing { resources, .. } => resources
            .get(topic)
            .cloned()
            .ok_or_else(|| DataError::new(format!("no existing resource is configured for topic {topic}")))?,
    })
}

impl Indexes {
    /// The number of topics whose resources are known.
    pub(super) fn count(&self) -> usize {
        self.names.len()
    }

    /// The resource for the document of a record.
    ///
    /// # Errors
    /// When the resource cannot be created.
    pub(super) async fn resource(
        &mut self,
        client: &Client,
        target: &Target,
        topic: &str,
    ) -> Result<String, DataError> {
        if let Some(name) = self.names.get(topic) {
            return Ok(name.clone());
        }
        let name = resource(target, topic)?;
        match target {
            Target::Existing { .. } => {}
            Target::Index => create(client, &format!("/{}", path_segment(&name)), &name).await?,
            Target::Stream { template, .. } => {
                if let Some(template) = template {
                    create_template(client, template, &name).await?;
                }
                create(client, &format!("/_data_stream/{}", path_segment(&name)), &name).await?;
            }
        }
        if self.names.len() >= MAX_KNOWN {
            *self = Self::default();
        }
        self.names.insert(topic.to_owned(), name.clone());
        Ok(name)
    }

    /// Gives an index the mapping of a record's schema, if it has none.
    ///
    /// # Errors
    /// The outer one when the nodes cannot be asked, the inner one when the record gives no mapping.
    pub(super) async fn map(
        &mut self,
        client: &Client,
        documents: &Documents,
        resource: &str,
        record: &Record,
    ) -> Result<Result<(), DataError>, DataError> {
        let is_done = self.mapped.contains(resource);
        if is_done || documents.ignores_schema(&record.topic) || record.value.value == Value::Null {
            return Ok(Ok(()));
        }
        let path = format!("/{}/_mapping", path_segment(resource));
        let answer = client.expect(Method::GET, &path, Vec::new()).await?;
        let answer: Json = serde_json::from_slice(&answer).unwrap_or_default();
        // An alias or a data stream has the mappings of its indexes. Each data stream has a timestamp.
        let mut indexes = answer.as_object().into_iter().flat_map(|indexes| indexes.values());
        let has_fields = |index: &Json| {
            let fields = index.pointer("/mappings/properties").and_then(Json::as_object);
            fields.is_some_and(|fields| fields.keys().any(|name| name != TIMESTAMP))
        };
        if !indexes.any(has_fields) {
            let mapping = match mapping(record.value.schema.as_deref(), documents.compact_maps) {
                Ok(mapping) => mapping,
                Err(invalid) => return Ok(Err(invalid)),
            };
            client.expect(Method::PUT, &path, mapping.to_string().into_bytes()).await?;
        }
        self.mapped.insert(resource.to_owned());
        Ok(Ok(()))
    }
}

async fn exists(client: &Client, path: &str) -> Result<bool, DataError> {
    match client.ask(Method::HEAD, path, "", Vec::new()).await?.0 {
        200..=299 => Ok(true),
        404 => Ok(false),
        status => Err(DataError::new(format!("HEAD {path} returned status {status}"))),
    }
}

/// Creates an index or a data stream, unless it exists.
async fn create(client: &Client, path: &str, name: &str) -> Result<(), DataError> {
    if exists(client, &format!("/{}", path_segment(name))).await? {
        return Ok(());
    }
    tracing::info!("creating {name}");
    match client.ask(Method::PUT, path, "", Vec::new()).await? {
        (200..=299, _) => Ok(()),
        (_, answer) if String::from_utf8_lossy(&answer).contains(EXISTS) => Ok(()),
        (status, answer) => {
            let cause: String = String::from_utf8_lossy(&answer).chars().take(500).collect();
            Err(DataError::new(format!("{name} cannot be created, status {status}: {cause}")))
        }
    }
}

/// Creates the index template that a data stream needs, unless it exists.
async fn create_template(client: &Client, template: &Template, stream: &str) -> Result<(), DataError> {
    let name = template.name.clone().unwrap_or_else(|| format!("{stream}-connector-data-stream-template"));
    let path = format!("/_index_template/{}", path_segment(&name));
    if exists(client, &path).await? {
        return Ok(());
    }
    let times = if template.timestamp == TIMESTAMP {
        json!({})
    } else {
        json!({"timestamp_field": {"name": template.timestamp}})
    };
    let template = json!({"index_patterns": [stream], "priority": 200, "data_stream": times});
    client.expect(Method::PUT, &path, template.to_string().into_bytes()).await.map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topics_have_names_that_indexes_can_have() {
        for (topic, index) in
            [("Orders", "orders"), ("_internal", "internal"), ("-a", "a"), ("..", "dotdot"), ("a.b_c-1", "a.b_c-1")]
        {
            assert_eq!(index_name(topic), index);
        }
        assert_eq!(index_name(&"a".repeat(300)).len(), 255);
        let stream = |name: &str, template| Target::Stream { name: name.to_owned(), template };
        assert_eq!(resource(&stream("logs-shop-${topic}", None), "Orders").unwrap(), "logs-shop-orders");
        let long = resource(&stream("logs-shop-${topic}", None), &"a".repeat(200)).unwrap();
        assert_eq!(long.len(), "logs-shop-".len() + 100);
        assert_eq!(resource(&stream("logs-shop-all", None), "Orders").unwrap(), "logs-shop-all");
        let template = Template { name: None, timestamp: TIMESTAMP.to_owned() };
        let of_topic = stream("shop-${topic}", Some(template));
        assert_eq!(resource(&of_topic, "_Orders").unwrap(), "shop-orders");
        let existing = Target::Existing { resources: [("a".to_owned(), "b".to_owned())].into(), are_streams: false };
        assert_eq!(resource(&existing, "a").unwrap(), "b");
        assert!(resource(&existing, "c").unwrap_err().message.contains("topic c"));
    }
}
