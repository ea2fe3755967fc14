//! Consumer instances: their creation, what they read, and their records.

use std::collections::BTreeSet;
use std::future::ready;
use std::time::Duration;

use ottla_client::TopicPartition;
use ottla_env::random;
use ottla_http::Answer;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::config::min_bytes;
use crate::consumers::{Bounds, Instance, Settings, Subscription};
use crate::fault::Fault;
use crate::format::Format;
use crate::proxy::is_topic_name;
use crate::rest::{Call, integer, parse, parse_optional, text};

/// Most topics, or partitions, that an instance names.
const MAX_SUBSCRIBED: usize = 10_000;

/// A request for an instance. Other members are ignored.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Create {
    #[serde(deserialize_with = "text")]
    id: Option<String>,
    #[serde(deserialize_with = "text")]
    name: Option<String>,
    #[serde(deserialize_with = "text")]
    format: Option<String>,
    #[serde(rename = "auto.offset.reset", deserialize_with = "text")]
    auto_offset_reset: Option<String>,
    #[serde(rename = "auto.commit.enable", alias = "enable.auto.commit", deserialize_with = "text")]
    auto_commit: Option<String>,
    #[serde(rename = "fetch.min.bytes", alias = "responseMinBytes", deserialize_with = "integer")]
    min_bytes: Option<i64>,
    #[serde(rename = "consumer.request.timeout.ms", alias = "requestWaitMs", deserialize_with = "integer")]
    request_timeout_ms: Option<u64>,
}

pub(super) fn create(call: &Call<'_>, group: &str) -> Result<Answer, Fault> {
    let proxy = call.proxy;
    let wanted: Create = parse_optional(&call.body)?;
    let format = wanted.format.as_deref().map_or(Some(Format::Binary), Format::parse);
    let format = format.filter(|format| *format != Format::String);
    let least = match wanted.min_bytes {
        None => proxy.config.response_min_bytes,
        Some(bytes) => min_bytes(bytes).ok_or_else(|| {
            Fault::consumer_out_of_bounds(format_args!("fetch.min.bytes={bytes} is not between -1 and 10000000"))
        })?,
    };
    let settings = Settings {
        format: format.ok_or_else(|| Fault::new(422, "the specified format is not supported"))?,
        request_timeout: wanted.request_timeout_ms.map_or(proxy.config.request_timeout, Duration::from_millis),
        min_bytes: least,
    };
    let mut config = proxy.consumers.config();
    let properties = [
        ("group.id", Some(group)),
        ("auto.offset.reset", wanted.auto_offset_reset.as_deref()),
        ("enable.auto.commit", wanted.auto_commit.as_deref()),
    ];
    for (name, value) in properties {
        value.map_or(Ok(()), |value| config.set(name, value)).map_err(Fault::invalid_consumer)?;
    }
    let name = wanted.id.or(wanted.name).unwrap_or_else(|| {
        let id = if proxy.config.id.is_empty() { String::new() } else { format!("{}-", proxy.config.id) };
        format!("rest-consumer-{id}{:032x}", u128::from_be_bytes(random::bytes16()))
    });
    let url = call.links.to(&["consumers", group, "instances", &name]);
    proxy.consumers.create((group.to_owned(), name.clone()), settings, config)?;
    Answer::json(&json!({ "instance_id": name, "base_uri": url }))
}

#[derive(Debug, Deserialize)]
struct Subscribe {
    topics: Option<BTreeSet<String>>,
    topic_pattern: Option<String>,
}

/// Refuses names that no topic has, which would spoil the metadata requests of all consumers, and too many of them.
fn check_topics<'t>(topics: impl ExactSizeIterator<Item = &'t str>) -> Result<(), Fault> {
    if topics.len() > MAX_SUBSCRIBED {
        return Err(Fault::new(422, format!("An instance can read at most {MAX_SUBSCRIBED} topics or partitions.")));
    }
    for topic in topics {
        if !is_topic_name(topic) {
            return Err(Fault::new(
                422,
                format!("Invalid topic: {}", topic.escape_debug().take(250).collect::<String>()),
            ));
        }
    }
    Ok(())
}

/// Reads a request whose members have other types than texts.
fn parse_subscription(body: &[u8]) -> Result<Subscription, Fault> {
    let wanted: Subscribe = parse(body).map_err(|fault| Fault::new(422, fault.message))?;
    match (wanted.topics, wanted.topic_pattern) {
        (Some(_), Some(_)) => Err(Fault::illegal_state("topics and topic_pattern are mutually exclusive")),
        (Some(topics), None) => {
            check_topics(topics.iter().map(String::as_str))?;
            Ok(Subscription::Topics(topics))
        }
        (None, Some(pattern)) => Subscription::pattern(&pattern),
        (None, None) => Err(Fault::new(422, "topics or topic_pattern is required")),
    }
}

pub(super) async fn subscribe(call: &Call<'_>, instance: &Instance) -> Result<Answer, Fault> {
    let wanted = parse_subscription(&call.body)?;
    instance.ask(move |member| Box::pin(member.subscribe(wanted))).await?;
    Ok(Answer::nothing())
}

pub(super) async fn subscription(call: &Call<'_>, instance: &Instance) -> Result<Answer, Fault> {
    let subscription = instance.ask(|member| Box::pin(ready(Ok(member.subscription())))).await?;
    Answer::json(&json!({ "topics": subscription.topics(&call.proxy.admin).await? }))
}

pub(super) async fn unsubscribe(instance: &Instance) -> Result<Answer, Fault> {
    instance.ask(|member| Box::pin(member.unsubscribe())).await?;
    Ok(Answer::nothing())
}

/// A partition in a request.
#[derive(Debug, Deserialize)]
pub(super) struct Partition {
    topic: String,
    partition: i32,
}

impl From<Partition> for TopicPartition {
    fn from(Partition { topic, partition }: Partition) -> Self {
        Self::new(topic, partition)
    }
}

/// A list of partitions in a request.
#[derive(Debug, Default, Deserialize)]
pub(super) struct Partitions {
    pub(super) partitions: Vec<Partition>,
}

pub(super) async fn assign(call: &Call<'_>, instance: &Instance) -> Result<Answer, Fault> {
    let Partitions { partitions } = parse(&call.body)?;
    check_topics(partitions.iter().map(|partition| &*partition.topic))?;
    let wanted = Subscription::Partitions(partitions.into_iter().map(TopicPartition::from).collect());
    instance.ask(move |member| Box::pin(member.subscribe(wanted))).await?;
    Ok(Answer::nothing())
}

pub(super) async fn assignments(instance: &Instance) -> Result<Answer, Fault> {
    let assigned = instance.ask(|member| Box::pin(ready(Ok(member.assignment())))).await?;
    let partition = |tp: &TopicPartition| json!({ "topic": &*tp.topic, "partition": tp.partition });
    Answer::json(&json!({ "partitions": assigned.iter().map(partition).collect::<Vec<Value>>() }))
}

pub(super) async fn records(call: &Call<'_>, instance: &Instance) -> Result<Answer, Fault> {
    let settings = &instance.settings;
    let media = call.accepted.records(settings.format).ok_or_else(Fault::other_format)?;
    let timeout = call.query.parsed::<i64>("timeout")?.and_then(|ms| u64::try_from(ms).ok()).filter(|ms| *ms > 0);
    let max_bytes = call.query.parsed::<i64>("max_bytes")?.and_then(|n| usize::try_from(n).ok()).filter(|n| *n > 0);
    let most = call.proxy.config.response_max_bytes;
    let (format, bounds) = (
        settings.format,
        Bounds {
            timeout: timeout
                .map_or(settings.request_timeout, |ms| settings.request_timeout.min(Duration::from_millis(ms))),
            min_bytes: settings.min_bytes,
            max_bytes: max_bytes.map_or(most, |bytes| bytes.min(most)),
        },
    );
    let records = instance.read(format, bounds, call.diagnostics.clone()).await?;
    call.proxy.traffic.fetched.add(records.count);
    Ok(Answer { body: records.json, content_type: Some(media), memory: records.memory, ..Answer::default() })
}
