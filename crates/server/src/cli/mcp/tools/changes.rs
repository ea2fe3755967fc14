//! New topics and records.

use std::sync::Arc;

use anyhow::Context as _;
use ottla_actions::{Scope, catalog};
use ottla_records::{NewRecord, Side, Text};
use serde_json::{Value, json};

use super::{Context, Effect, Tool};
use crate::cli::mcp::answer::Answer;
use crate::cli::mcp::parameters::{Arguments, Kind, Parameter, may, must};
use crate::cli::units;

const DRY_RUN: Parameter = may("dry_run", Kind::Flag, "Validate the request without applying it");

/// A record of `produce_records`.
const RECORD: &[Parameter] = &[
    may("key", Kind::Text, "Key"),
    may("value", Kind::Text, "Value; omit it to write a tombstone"),
    may("headers", Kind::Map, "Headers"),
    may("partition", Kind::Number(0, 2_147_483_647), "Partition; chosen by the key if omitted"),
];

pub(super) const TOOLS: &[Tool] = &[
    Tool {
        name: "create_topic",
        title: "Create a topic",
        description: "Creates a topic.",
        parameters: &[
            must("topic", Kind::Text, "Name"),
            may("partitions", Kind::Number(1, 100_000), "Number of partitions; the broker's default if omitted"),
            may("replication_factor", Kind::Number(1, 1000), "Replicas per partition; the broker's default if omitted"),
            may("configs", Kind::Map, "Properties, such as {\"retention.ms\": \"7d\"}"),
            DRY_RUN,
        ],
        effect: Effect::Adds,
        run: |context, arguments| Box::pin(create(context, arguments)),
    },
    Tool {
        name: "produce_records",
        title: "Write records",
        description: "Writes records to an existing topic, in order. Keys, values and headers are written as plain text unless key_schema or value_schema is given.",
        parameters: &[
            must("topic", Kind::Text, "Name"),
            must("records", Kind::Objects(RECORD, 100), "Records"),
            may(
                "key_schema",
                Kind::Text,
                "Subject whose latest schema is used to encode JSON keys, such as orders-key",
            ),
            may(
                "value_schema",
                Kind::Text,
                "Subject whose latest schema is used to encode JSON values, such as orders-value",
            ),
        ],
        effect: Effect::Adds,
        run: |context, arguments| Box::pin(produce(context, arguments)),
    },
];

async fn create(context: Arc<Context>, arguments: Arguments) -> anyhow::Result<Answer> {
    let dry_run = arguments.flag("dry_run");
    let note = if dry_run { "The topic can be created. Nothing was changed." } else { "The topic was created." };
    let scope = Arc::new(Scope::with_records(context.records.clone(), context.servers.clone()));
    let result = catalog::find("create_topic").context("unknown action")?.call(scope, arguments).await?;
    Ok(result
        .as_object()
        .into_iter()
        .flatten()
        .fold(Answer::new(note), |answer, (name, value)| answer.with(name, value)))
}

async fn produce(context: Arc<Context>, arguments: Arguments) -> anyhow::Result<Answer> {
    let (topic, records) = (arguments.required("topic"), &context.records);
    let kind = |name| arguments.text(name).map_or(Text::Plain, Text::Subject);
    let (key_kind, value_kind) = (kind("key_schema"), kind("value_schema"));
    let mut new = Vec::new();
    for record in arguments.objects("records") {
        let headers = record.map("headers").into_iter().map(|(name, value)| (name, Some(value.into_bytes())));
        let mut one = NewRecord { headers: headers.collect(), partition: record.partition(), ..NewRecord::default() };
        if let Some(key) = record.text("key") {
            one.key = Some(records.encode(Side::Key, &key, &key_kind).await?);
        }
        if let Some(value) = record.text("value") {
            one.value = Some(records.encode(Side::Value, &value, &value_kind).await?);
        }
        new.push(one);
    }
    let (places, failure) = records.write(&topic, &new).await?;
    if let Some(failure) = failure {
        let done = format!("{} of {} records were written, then one failed", places.len(), new.len());
        return Err(anyhow::Error::from(failure).context(done));
    }
    let place = |place: &ottla_client::RecordMetadata| json!({ "partition": place.partition, "offset": place.offset });
    let shown: Vec<Value> = places.iter().map(place).collect();
    Ok(Answer::new(format!("Wrote {}.", units::count(shown.len(), "record"))).with("written", shown))
}
