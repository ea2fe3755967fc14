//! Topics: their list, their partitions, their configuration.

use std::sync::Arc;

use ottla_admin::report;
use ottla_client::TopicPartition;
use ottla_client::admin::ConfigSource;
use serde_json::{Value, json};

use super::{Context, Effect, Tool, contains};
use crate::cli::configs::{self, Place, Property, TOPIC};
use crate::cli::mcp::answer::{Answer, LIMIT, SKIP};
use crate::cli::mcp::parameters::{Arguments, Kind, may, must};
use crate::cli::units::count;

pub(super) const TOOLS: &[Tool] = &[
    Tool {
        name: "list_topics",
        title: "List topics",
        description: "Topics with their partitions, replicas, record counts and sizes in bytes. The number of records is an upper bound.",
        parameters: &[
            may("contains", Kind::Text, "Only names that contain this text"),
            may("internal", Kind::Flag, "Include internal topics"),
            SKIP,
            LIMIT,
        ],
        effect: Effect::Reads,
        run: |context, arguments| Box::pin(list(context, arguments)),
    },
    Tool {
        name: "describe_topic",
        title: "Describe a topic",
        description: "A topic's partitions with their leader, replicas, start and end offsets and size, and the properties set on the topic.",
        parameters: &[must("topic", Kind::Text, "Name"), SKIP, LIMIT],
        effect: Effect::Reads,
        run: |context, arguments| Box::pin(describe(context, arguments)),
    },
    Tool {
        name: "describe_topic_config",
        title: "Describe the configuration of a topic",
        description: "All topic properties with their effective values and synonyms (every source that sets a value, in order of precedence).",
        parameters: &[
            must("topic", Kind::Text, "Name"),
            may("contains", Kind::Text, "Only properties whose names contain this text"),
            SKIP,
            LIMIT,
        ],
        effect: Effect::Reads,
        run: |context, arguments| Box::pin(config(context, arguments)),
    },
];

async fn list(context: Arc<Context>, arguments: Arguments) -> anyhow::Result<Answer> {
    let part = arguments.text("contains");
    let mut topics = report::topics(&context.admin).await?;
    topics.retain(|topic| contains(&topic.name, part.as_deref()) && (arguments.flag("internal") || !topic.internal));
    Ok(Answer::new(format!("Found {}.", count(topics.len(), "topic"))).list("topics", &topics, &arguments))
}

async fn describe(context: Arc<Context>, arguments: Arguments) -> anyhow::Result<Answer> {
    let name = arguments.required("topic");
    let mut view = report::view(&context.admin, &name).await?;
    let incomplete = report::IncompleteReplicas::of_topics(&context.admin, std::slice::from_ref(&view)).await;
    incomplete.remove_from(std::slice::from_mut(&mut view));
    let (topic, configs_error) = report::visible_topic(&context.admin, &view, false).await?;
    let sizes = report::sizes(&context.admin, std::slice::from_ref(&view)).await;
    let size = |partition: i32| sizes.as_ref()?.get(&TopicPartition::new(name.as_str(), partition)).copied();
    let partitions: Vec<Value> = topic
        .partitions
        .iter()
        .map(|partition| {
            let mut shown = json!(partition);
            shown["size_bytes"] = json!(size(partition.partition));
            shown
        })
        .collect();
    let total = sizes.is_some().then(|| topic.partitions.iter().filter_map(|p| size(p.partition)).sum::<i64>());
    let answer = Answer::new(format!("The topic has {}.", count(partitions.len(), "partition")));
    let answer = match incomplete.warning() {
        Some(warning) => answer.note(format!("Warning: {warning}.")),
        None => answer,
    };
    let answer =
        if total.is_none() { answer.note("The user is not authorized to see partition sizes.") } else { answer };
    let answer = if configs_error.is_some() {
        answer.note("The user is not authorized to see the topic's properties.")
    } else {
        answer
    };
    Ok(answer
        .with("name", topic.name)
        .with("topic_id", topic.topic_id)
        .with("internal", topic.internal)
        .with("size_bytes", total)
        .with("configs", topic.configs)
        .list("partitions", &partitions, &arguments))
}

async fn config(context: Arc<Context>, arguments: Arguments) -> anyhow::Result<Answer> {
    let (name, part) = (arguments.required("topic"), arguments.text("contains"));
    let properties = configs::of_resource(&context.admin, None, TOPIC, &name).await?;
    let shown = properties.iter().filter(|property| contains(&property.name, part.as_deref())).map(property);
    let shown: Vec<Value> = shown.collect();
    Ok(Answer::new("The source of a value is the first of its synonyms.").list("properties", &shown, &arguments))
}

fn property(property: &Property) -> Value {
    let source = |place: &Place| ConfigSource::from_code(place.source).name();
    let synonym = |place: &Place| json!({ "name": place.name, "value": place.value, "source": source(place) });
    json!({
        "name": property.name,
        "value": property.value,
        "source": property.places.first().map(source),
        "synonyms": property.places.iter().map(synonym).collect::<Vec<_>>(),
    })
}
